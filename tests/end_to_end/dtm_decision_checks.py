"""The part of dtm_checks.py that is about TCC, XA and workflows."""

import base64
import json
import threading

from case import require, wait_for, wait_for_state
from dtm_client import HOUR, same

CHECKS = []


def check(function):
    CHECKS.append(function)
    return function


@check
def tcc_and_xa(scene):
    for trans_type, order, ops in (("tcc", ["0101", "02", "01"], ("cancel", "confirm")),
                                   ("xa", ["01", "02", "0101"], ("rollback", "commit"))):
        for forward, method in enumerate(("abort", "submit")):
            each = scene.transaction(trans_type, f"{trans_type}-{method}", wait_result=True,
                                     timeout_to_fail=HOUR)
            scene.register(each, "01", "failure")
            scene.expect("success", "prepare", each)
            scene.expect("success", "prepare", each)
            data = '{"seat": 1}' if trans_type == "tcc" else ""
            for number in ("01", "02", "0101"):
                scene.register(each, number, data=data)
            scene.register(each, "02", "error", data=data)
            rows = [(number, op) for number in ("01", "02", "0101") for op in ops]
            same(scene.rows(each), [(*row, "prepared") for row in rows])

            scene.expect("success", method, each, rollback_reason="no seat " * 200)

            same(scene.heard(each), [f"{number} {ops[forward]}" for number in order])
            same({call.payload for call in scene.calls_of(each)}, {data.encode()})
            same(scene.rows(each), [(*row, "succeed" if row[1] == ops[forward] else "prepared")
                                    for row in rows])
            facts = scene.facts(each)
            same((facts["status"], facts.get("rollback_reason")),
                 ("succeed", None) if forward else ("failed", "no seat " * 200))
            scene.register(each, "03", "failure")
            for again in ("prepare", "submit", "abort"):
                scene.expect("failure", again, each)


@check
def tcc_results(scene):
    for kind in ("ongoing", "error", "failure"):
        scene.answers = {"Confirm": [kind]}
        tcc = scene.transaction("tcc", kind, retry_interval=HOUR, timeout_to_fail=HOUR)
        scene.expect("success", "prepare", tcc)
        scene.register(tcc, "01")

        scene.expect("error" if kind == "error" else "ongoing", "submit", tcc, wait_result=True,
                     branch_headers={"Late": "yes"})

        scene.expect("failure", "abort", tcc)
        scene.register(tcc, "02", "failure")
        scene.expect("success", "submit", tcc, wait_result=True)
        same([call.headers["late"] for call in scene.calls_of(tcc)], ["yes", "yes"])
    # An abort waits only if the prepare has asked for that, and may be repeated.
    scene.answers = {"Cancel": "error"}
    tcc = scene.transaction("tcc", "aborted", retry_interval=HOUR, timeout_to_fail=HOUR)
    scene.expect("success", "prepare", tcc)
    scene.register(tcc, "01")
    for _ in range(2):
        scene.expect("success", "abort", tcc, wait_result=True)
        same(scene.facts(tcc)["status"], "aborting")
    scene.expect("failure", "submit", tcc)
    scene.expect("success", "submit", scene.transaction("tcc", "unprepared", wait_result=True))


@check
def tcc_timeout(scene):
    for seconds in (1, 4, 20):  # a busy machine may be too late to register
        tcc = scene.transaction("tcc", seconds, timeout_to_fail=seconds)
        scene.expect("success", "prepare", tcc)
        answer = scene.wire.call("registerBranch", gid=tcc["gid"], trans_type="tcc", branch_id="01",
                                 confirm=scene.url("Confirm"), cancel=scene.url("Cancel"))
        scene.reaches(tcc, "failed")
        same(scene.heard(tcc), ["01 cancel"] if answer.kind == "success" else [])
        same(scene.facts(tcc)["rollback_reason"], f"Timeout after {seconds} seconds")
        if answer.kind == "success":
            return
    require(False, "no branch was registered in time")


@check
def tcc_races(scene):
    """Exactly the branches that were acknowledged are told, whatever ends the registration."""
    def register(tcc, first, acknowledged):
        for number in range(first, first + 100):
            answer = scene.wire.call("registerBranch", gid=tcc["gid"], trans_type="tcc",
                                     branch_id=str(number), confirm=scene.url("Confirm"),
                                     cancel=scene.url("Cancel"))
            if answer.kind != "success":
                return
            acknowledged.append(str(number))

    for end, op in (("submit", "confirm"), ("abort", "cancel"), ("cancel", "cancel")):
        tcc = scene.transaction("tcc", end, timeout_to_fail=HOUR)
        scene.expect("success", "prepare", tcc)
        job, acknowledged = scene.job(tcc), []
        wait_for_state(scene.daemon, job, "waiting")
        threads = [threading.Thread(target=register, args=(tcc, first, acknowledged))
                   for first in (100, 200, 300)]
        for thread in threads:
            thread.start()
        wait_for("some are registered", lambda: len(acknowledged) > 5, interval=0.001)

        if end == "cancel":
            same(scene.daemon.ask("POST", f"/v1/jobs/{job}:cancel", "{}")[0] // 100, 2)
        else:
            scene.expect("success", end, tcc)

        for thread in threads:
            thread.join()
        scene.reaches(tcc, "succeed" if end == "submit" else "failed")
        same(sorted(set(scene.heard(tcc))), [f"{number} {op}" for number in sorted(acknowledged)])


@check
def tcc_large(scene):
    for method, op in (("submit", "confirm"), ("abort", "cancel")):
        tcc = scene.transaction("tcc", method, timeout_to_fail=HOUR)
        scene.expect("success", "prepare", tcc)
        for number in range(5):
            scene.register(tcc, f"0{number}", data="x" * 300_000)
        scene.register(tcc, "big", "error", data="x" * 1_100_000)
        scene.register(tcc, "b" * 129, "error")

        scene.expect("success", method, tcc)

        scene.reaches(tcc, "succeed" if method == "submit" else "failed")
        same([(call.op, len(call.payload)) for call in scene.calls_of(tcc)], [(op, 300_000)] * 5)


@check
def workflow(scene):
    data = b"\x00\xffcups"
    wanted = scene.transaction(
        "workflow", "a", query_prepared=scene.url("Resume"), retry_interval=1, timeout_to_fail=HOUR,
        custom_data=json.dumps({"name": "pay order", "data": base64.b64encode(data).decode()}))
    end = {"gid": wanted["gid"], "trans_type": "workflow"}
    scene.expect("error", "submit", end, req_extra={"status": "succeed"})
    first = scene.expect("success", "prepareWorkflow", wanted).body
    same((first["transaction"]["status"], first["progresses"]), ("prepared", []))
    scene.register(wanted, "01", op="action", status="succeed", data="paid")
    scene.register(wanted, "01", "error", op="action", status="failed", data="other")

    scene.called(wanted, 2)

    call = scene.calls[0]
    same((call.trans_type, call.branch_id, call.op, call.payload),
         ("workflow", "00", "pay order", data if scene.wire.name == "http" else b"\x0a\x06" + data))
    (progress,) = scene.expect("success", "prepareWorkflow", wanted).body["progresses"]
    same([progress[name] for name in ("branch_id", "op", "status", "bin_data")],
         ["01", "action", "succeed", "cGFpZA=="])
    same(scene.rows(wanted), [("01", "action", "succeed")])
    scene.expect("failure", "abort", wanted)
    scene.expect("success", "submit", end, req_extra={"status": "succeed", "result": "b2s="})
    after = scene.expect("success", "prepareWorkflow", wanted).body["transaction"]
    same((after["status"], after["result"]), ("succeed", "b2s="))
    scene.register(wanted, "02", "failure", op="action", status="succeed")
    wait_for_state(scene.daemon, scene.job(wanted), "succeeded")

    other = wanted | {"gid": wanted["gid"] + "/progress", "retry_interval": HOUR}
    same(scene.expect("success", "prepareWorkflow", other).body["progresses"], [])
    wait_for("a reset resumes it", lambda: scene.operate("resetNextCronTime", other) == 200
             and scene.calls_of(other), interval=0.2)
    scene.expect("success", "submit", end, gid=other["gid"],
                 req_extra={"status": "failed", "rollback_reason": "sold out"})
    after = scene.expect("success", "prepareWorkflow", other).body["transaction"]
    same((after["status"], after["rollback_reason"]), ("failed", "sold out"))
