"""What DTM's clients and participants see over any protocol. Each check is a function of a Scene.

An interval of an hour keeps a transaction still until the check hurries it with resetNextCronTime.
"""

import base64
import json
import threading
import time

from case import require, require_in, wait_for, wait_for_state
from dtm_client import HOUR, same
from dtm_decision_checks import CHECKS, check  # noqa: F401


def hurry(scene, transaction, status):
    wait_for(f"{transaction['gid']} is {status}",
             lambda: scene.operate("resetNextCronTime", transaction) == 200
             and scene.facts(transaction)["status"] == status, interval=0.2)


@check
def saga_in_order(scene):
    gids = {scene.expect("success", "newGid", {}).body["gid"] for _ in range(2)}
    same([(len(gid), gid.isalnum()) for gid in gids], [(22, True)] * 2)
    saga = scene.transaction("saga", "a", "Out", "In", wait_result=True, concurrent=True,
                             branch_headers={"X-Shop": "north"}, retry_interval=HOUR)
    saga["gid"] += "é" * (128 - len(saga["gid"])) if scene.wire.name == "http" else ""
    saga["steps"].append({"action": "", "compensate": ""})
    saga["payloads"].append("")

    scene.expect("success", "submit", saga)

    same([call[:6] for call in scene.calls],
         [("Out", saga["gid"], "saga", "01", "action", b'{"step": 0}'),
          ("In", saga["gid"], "saga", "02", "action", b'{"step": 1}')])
    same(scene.calls[0].headers["x-shop"], "north")
    told = scene.query(saga)
    facts, row = told["transaction"], told["branches"][1]
    same([facts[name] for name in ("gid", "trans_type", "status", "protocol", "steps")],
         [saga["gid"], "saga", "succeed", scene.wire.name, saga["steps"]])
    same([json.loads(facts["options"])["retry_interval"], facts["next_cron_interval"]], [HOUR] * 2)
    require({"create_time", "update_time", "finish_time", "next_cron_time"} <= set(facts), facts)
    require(not {"rollback_time", "rollback_reason", "result", "custom_data"} & set(facts), facts)
    same(scene.rows(saga), [(f"0{number}", op, status) for number in (1, 2, 3)
                            for op, status in (("compensate", "prepared"), ("action", "succeed"))])
    same((row["gid"], row["url"], base64.b64decode(row["bin_data"])),
         (saga["gid"], scene.url("Out"), b'{"step": 0}'))
    require("finish_time" in row and "finish_time" not in told["branches"][0], told)
    for again in ({}, {"payloads": ["500", "500", ""]}, {"trans_type": "msg"}):
        require_in("'succeed'", scene.expect("failure", "submit", saga, **again).message)
    scene.expect("failure", "prepare", saga)
    scene.expect("failure", "abort", saga)
    same(len(scene.calls), 2)


@check
def saga_refused(scene):
    scene.answers = {"In": "failure", "OutUndo": ["failure", "error"]}
    saga = scene.transaction("saga", "a", "Out", "In", "Later", wait_result=True,
                             retry_interval=HOUR)

    answer = scene.expect("failure", "submit", saga)

    require_in(f"url:{scene.url('In')} return failed: ", answer.message)
    same(scene.facts(saga)["status"], "aborting")
    scene.expect("failure", "submit", saga)
    hurry(scene, saga, "failed")
    same(scene.heard(saga), ["01 action", "02 action", "02 compensate", *["01 compensate"] * 3])
    same([status for _, _, status in scene.rows(saga)],
         ["succeed", "succeed", "succeed", "failed", "prepared", "prepared"])
    facts = scene.facts(saga)
    same(facts["rollback_reason"], answer.message)
    require("rollback_time" in facts and "finish_time" not in facts, facts)


@check
def saga_busy_or_broken(scene):
    for kind in ("ongoing", "error"):
        scene.answers = {"In": [kind]}
        saga = scene.transaction("saga", kind, "Out", "In", wait_result=True, retry_interval=HOUR)

        scene.expect("ongoing", "submit", saga)

        same(scene.facts(saga)["status"], "submitted")
        scene.expect("failure", "abort", saga)
        # A resubmit runs the stored branches, and repeats none that has succeeded.
        scene.expect("success", "submit", saga, payloads=["other", "other"])
        same(scene.heard(saga), ["01 action", "02 action", "02 action"])
        same(scene.calls[-1].payload, b'{"step": 1}')


@check
def saga_concurrent(scene):
    both = threading.Barrier(2, timeout=50)

    def meet():
        both.wait()
        return "success"

    scene.answers = {"A": meet, "B": meet, "C": "failure"}
    saga = scene.transaction("saga", "a", "A", "B", "C", wait_result=True,
                             custom_data='{"concurrent": true, "orders": {"2": [0, 1]}}')

    scene.expect("failure", "submit", saga)

    heard = scene.heard(saga)
    same((sorted(heard[:2]), heard[2:4], sorted(heard[4:])),
         (["01 action", "02 action"], ["03 action", "03 compensate"],
          ["01 compensate", "02 compensate"]))

    scene.answers = {"Busy": "ongoing", "No": ["error", "failure"]}
    saga = scene.transaction("saga", "b", "Busy", "No", wait_result=True, retry_interval=HOUR,
                             custom_data='{"concurrent": true}')
    scene.expect("ongoing", "submit", saga)
    hurry(scene, saga, "failed")
    same([status for _, op, status in scene.rows(saga) if op == "action"], ["prepared", "failed"])


@check
def saga_limits(scene):
    scene.answers = {"Busy": "ongoing", "Mixed": ["ongoing", "error", "ongoing"]}
    limited = scene.transaction("saga", "limit", "Mixed", retry_limit=2, retry_interval=1)
    late = scene.transaction("saga", "late", "Busy", timeout_to_fail=2)
    for saga in (limited, late):
        scene.expect("success", "submit", saga)

    scene.reaches(limited, "failed")
    scene.reaches(late, "failed")

    same(scene.heard(limited), ["01 action"] * 3 + ["01 compensate"])
    same(scene.rows(limited), [("01", "compensate", "succeed"), ("01", "action", "prepared")])
    same(scene.facts(limited)["rollback_reason"],
         "RetryCount is greater than RetryLimit, RetryLimit: 2")
    same(scene.facts(late)["rollback_reason"], "Timeout after 2 seconds")
    # Neither a resubmit nor a reset restarts the count, or the backoff.
    scene.answers = {"Down": "error"}
    again = scene.transaction("saga", "again", "Down", retry_limit=2, retry_interval=60)
    for seconds in (120, 240):
        scene.expect("ongoing", "submit", again, wait_result=True)
        same(scene.facts(again)["next_cron_interval"], seconds)
    hurry(scene, again, "failed")
    same(scene.heard(again), ["01 action"] * 3 + ["01 compensate"])


@check
def saga_recovers_within_its_limit(scene):
    scene.answers = {"Flaky": ["error"]}
    saga = scene.transaction("saga", "a", "Flaky", retry_limit=3, retry_interval=1)

    scene.expect("success", "submit", saga, wait_result=True)

    same(scene.heard(saga), ["01 action"] * 2)


@check
def backoff(scene):
    """Errors double the interval before the wait, ONGOING keeps it, and success resets it."""
    scene.answers = {"Confirm": ["error", "ongoing", "error", "success", "ongoing"]}
    tcc = scene.transaction("tcc", "a", retry_interval=1, timeout_to_fail=HOUR)
    scene.expect("success", "prepare", tcc)
    scene.register(tcc, "01")
    scene.register(tcc, "02")

    scene.expect("success", "submit", tcc)
    scene.reaches(tcc, "succeed")

    times = scene.times_of(tcc)
    gaps = [later - earlier for earlier, later in zip(times, times[1:])]
    require(all(gap > least - 0.1 for gap, least in zip(gaps, (2, 2, 4, 0, 1))), gaps)
    scene.answers = {"In": "error", "Busy": "ongoing"}
    for name, seconds in (("In", 20), ("Busy", 10)):
        saga = scene.transaction("saga", name, name, wait_result=True)
        scene.expect("ongoing", "submit", saga)
        same(scene.facts(saga)["next_cron_interval"], seconds)


@check
def slow_participant(scene):
    def answer_late():
        over.wait(50)
        return "success"

    over = threading.Event()
    scene.answers = {"Slow": answer_late}
    message = scene.transaction("msg", "a", "Slow", request_timeout=1, wait_result=True)
    try:
        scene.expect("error", "submit", message)
    finally:
        over.set()


@check
def saga_prepared(scene):
    saga = scene.transaction("saga", "a", "Out", wait_result=True)
    never = scene.transaction("saga", "never", "Out", timeout_to_fail=1)
    for each in (saga, saga, never):
        scene.expect("success", "prepare", each)
    same(scene.operate("resetNextCronTime", saga), 200)
    scene.expect("failure", "abort", saga)
    scene.reaches(never, "failed")
    same((scene.facts(saga)["status"], scene.calls), ("prepared", []))

    scene.expect("success", "submit", saga)

    same(scene.heard(saga), ["01 action"])


@check
def message_options_at_submit(scene):
    message = scene.transaction("msg", "a", "Mail", query_prepared=scene.url("Asked"),
                                timeout_to_fail=HOUR, branch_headers={"A": "1", "B": "1"})
    scene.expect("success", "prepare", message)
    scene.expect("success", "prepare", message)
    same(scene.rows(message), [("01", "action", "prepared")])
    start = time.monotonic()

    scene.expect("success", "submit", message, custom_data='{"delay": 2}', payloads=["other"],
                 branch_headers={"B": "2"})

    hurry(scene, message, "succeed")
    (call,) = scene.calls
    same((call.trans_type, call.payload, call.headers["a"], call.headers["b"]),
         ("msg", b'{"step": 0}', "1", "2"))
    require(scene.times[0] - start > 1.9, "it has come early")
    delayed = scene.transaction("msg", "b", "Mail", custom_data='{"delay": 3600}', concurrent=True)
    scene.expect("ongoing", "submit", delayed, wait_result=True)
    same((scene.facts(delayed)["status"], scene.heard(delayed)), ("submitted", []))


@check
def message_aborted(scene):
    message = scene.transaction("msg", "a", "Mail", query_prepared=scene.url("Asked"),
                                timeout_to_fail=HOUR)
    scene.expect("error", "abort", message)
    scene.expect("success", "prepare", message)

    scene.expect("success", "abort", message)

    same(scene.facts(message)["status"], "failed")
    for method in ("abort", "submit", "prepare"):
        scene.expect("failure", method, message)
    same(scene.calls, [])


@check
def message_back_check(scene):
    scene.answers = {"Yes": ["ongoing", "error"], "No": "failure"}
    yes, no, empty = (
        scene.transaction("msg", name, "Mail", query_prepared=url, timeout_to_fail=1,
                          branch_headers={"Database": "shop"})
        for name, url in (("yes", scene.url("Yes")), ("no", scene.url("No")), ("empty", "")))
    for message in (yes, no, empty):
        scene.expect("success", "prepare", message)

    for message, status in ((yes, "succeed"), (no, "failed"), (empty, "succeed")):
        scene.reaches(message, status)

    same([scene.heard(each) for each in (yes, no, empty)],
         [["00 msg"] * 3 + ["01 action"], ["00 msg"], ["01 action"]])
    asked = scene.calls_of(yes)[0]
    same((asked.payload, asked.headers["database"]), (b"", "shop"))


@check
def message_results(scene):
    for kind, answer in (("ongoing", "ongoing"), ("failure", "ongoing"), ("error", "error")):
        scene.answers = {"Mail": [kind]}
        message = scene.transaction("msg", kind, "Mail", "Stock", wait_result=True,
                                    retry_interval=HOUR, retry_limit=1)

        scene.expect(answer, "submit", message)

        hurry(scene, message, "succeed")
        same(scene.heard(message), ["01 action", "01 action", "02 action"])
    scene.answers = {"Mail": "error"}
    both = scene.transaction("msg", "both", "Mail", "Stock", concurrent=True, retry_interval=HOUR)
    if scene.wire.name == "http":  # gRPC has no such option
        scene.expect("error", "submit", both, wait_result=True)
        same(sorted(scene.heard(both)), ["01 action", "02 action"])


@check
def topics(scene):
    topic, single = "order paid " + "x" * 100, "single"
    message = scene.transaction("msg", "a", f"topic://{topic}", f"topic://{single}", "Last",
                                wait_result=True)
    scene.expect("error", "submit", message)
    long_name = "Stock" + "k" * 250
    for name, subscriber in ((topic, "Mail"), (topic, long_name), (single, "Mail")):
        scene.expect("success", "subscribe", {"topic": name, "url": scene.url(subscriber)})
    mail = {"topic": topic, "url": scene.url("Mail")}
    for method, fields in (("subscribe", mail), ("subscribe", mail | {"url": ""}),
                           ("subscribe", mail | {"topic": ""}), ("deleteTopic", {"topic": "no"}),
                           ("unsubscribe", mail | {"url": scene.url("Other")}),
                           ("unsubscribe", mail | {"topic": "no"})):
        scene.expect("error", method, fields)

    scene.expect("success", "submit", message)

    same([(call.name, call.branch_id, json.loads(call.payload)["step"]) for call in scene.calls],
         [("Mail", "01-01", 0), (long_name, "01-02", 0), ("Mail", "02", 1), ("Last", "03", 2)])
    same(scene.facts(message)["steps"], message["steps"])
    scene.expect("success", "unsubscribe", mail | {"topic": single})
    scene.expect("error", "submit", message, gid=message["gid"] + "2")
    for name in (topic, single):
        scene.expect("success", "deleteTopic", {"topic": name})
        scene.expect("error", "deleteTopic", {"topic": name})


@check
def force_stop(scene):
    scene.answers = {"Stuck": "error", "No": "failure", "KeptUndo": "error", "Confirm": "error"}
    options = {"retry_interval": HOUR, "timeout_to_fail": HOUR, "wait_result": True}
    forward = scene.transaction("saga", "forward", "Out", "Stuck", **options)
    back = scene.transaction("saga", "back", "Out", "Kept", "No", **options)
    message = scene.transaction("msg", "msg", "Mail", query_prepared=scene.url("Asked"), **options)
    open_tcc, submitted = (scene.transaction("tcc", name, **options) for name in ("open", "sent"))
    flow = scene.transaction("workflow", "flow", query_prepared=scene.url("Resume"), **options)
    same(scene.operate("forceStop", forward), 500)
    same(scene.operate("resetNextCronTime", forward), 500)
    scene.expect("ongoing", "submit", forward)
    scene.expect("failure", "submit", back)
    for each in (message, open_tcc, submitted, flow):
        scene.expect("success", "prepare", each)
    for tcc in (open_tcc, submitted):
        scene.register(tcc, "01")
    scene.expect("error", "submit", submitted)
    calls = len(scene.calls)

    for each in (forward, back, message, open_tcc, submitted, flow):
        same(scene.operate("forceStop", each), 200)

        same(scene.facts(each)["status"], "failed")
        same(scene.operate("forceStop", each), 409)
        wait_for_state(scene.daemon, scene.job(each), "failed", "discarded")
    same(len(scene.calls), calls)


@check
def stopped_during_a_call(scene):
    def answer_late():
        over.wait(50)
        return "success"

    over = threading.Event()
    scene.answers = {"Slow": answer_late}
    saga = scene.transaction("saga", "a", "Out", "Slow")
    message = scene.transaction("msg", "b", "Mail", query_prepared=scene.url("Slow"),
                                retry_interval=HOUR, timeout_to_fail=1)
    try:
        scene.expect("success", "submit", saga)
        scene.called(saga, 2)
        same(scene.operate("forceStop", saga), 200)
        scene.expect("success", "prepare", message)
        scene.called(message, 1)
        scene.expect("success", "abort", message)
        same(scene.facts(message)["status"], "failed")
        scene.expect("failure", "submit", message)
    finally:
        over.set()

    wait_for_state(scene.daemon, scene.job(message), "discarded")
    same([(scene.facts(each)["status"], scene.heard(each)) for each in (saga, message)],
         [("failed", ["01 action", "02 action"]), ("failed", ["00 msg"])])


@check
def malformed(scene):
    saga = scene.transaction("saga", "a", "Out")
    for fields, part in (({"gid": ""}, "gid"), ({"gid": "g" * 129}, "gid"),
                         ({"trans_type": "magic"}, "trans_type"), ({"steps": [1]}, "steps"),
                         ({"steps": [{"action": 1}]}, "action"), ({"payloads": []}, "payloads"),
                         ({"custom_data": "{"}, "custom_data"), ({"retry_limit": -1}, "limit"),
                         ({"custom_data": '{"concurrent": true, "orders": {"0": [5]}}'}, "orders"),
                         ({"branch_headers": {"A": "x\r\nB: y"}}, "branch_headers")):
        require_in(part, scene.expect("error", "submit", saga, **fields).message)
    scene.register(saga | {"trans_type": "magic"}, "01", "error")
    large = scene.transaction("saga", "a", *["Out"] * 1000, branch_headers={"A": "x" * 200_000})
    require_in("the limit is", scene.expect("error", "submit", large).message)
    same(scene.query(saga), {"transaction": None, "branches": []})
