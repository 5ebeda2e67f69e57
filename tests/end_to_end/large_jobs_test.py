#!/usr/bin/env python3
"""Large jobs stay on disk and still finish. The cases count jobs, which no sanitizer distorts."""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from case import case, main, require, require_in, step, wait_for, wait_for_state
from daemon import Daemon
from raw_worker import RawWorker
from witness_plugin import hold_visits

MEGABYTE = "d" * 1_000_000
JOBS = 120
VISIT = step("visit", "witness.visit", {"stubborn": False})
GREET = step("greet", "demo.greet", {"name": "n" * 990, "times": 1000})  # It returns 1 MB.


def reading(value: str) -> dict[str, object]:
    """A job with these fields keeps the value in its record, and so in memory (Z4)."""
    return {"expressions": True, "output": {"$cel": f"size({value})"}}


def post(daemon: Daemon, path: str, body: object, tenant: str | None = None) -> Any:
    status, text = daemon.ask("POST", path, json.dumps(body), timeout=120, tenant=tenant)
    require(status in (200, 201), f"{path} answered {status}: {text[:500]}")
    return json.loads(text)


def wait_for_memory(daemon: Daemon, least: int, most: int) -> None:
    wait_for(f"{least} to {most} jobs are in memory",
             lambda: least <= daemon.get("/v1/status")["jobs_in_memory"] <= most)


def wait_for_successes(daemon: Daemon, jobs: int) -> None:
    wait_for(f"{jobs} jobs succeed",
             lambda: daemon.get("/v1/status")["jobs"] == {"succeeded": jobs}, patience=120)


@case("D13 D14: large jobs wait on disk through a restart and a bulk verb", config="workers = 2\n")
def _(daemon: Daemon) -> None:
    witness = hold_visits(daemon)
    daemon.start()
    for _ in range(JOBS):
        post(daemon, "/v1/jobs", {"name": "large", "args": {"text": MEGABYTE}, "steps": [VISIT],
                                  **reading("args.text")})
    wait_for_memory(daemon, 50, 72)

    daemon.stop()
    daemon.start()
    wait_for_memory(daemon, 50, 72)
    acted = post(daemon, "/v1/jobs:act",
                 {"verb": "priority", "priority": 1, "filter": {"name": "large"}, "expect": JOBS})
    require(acted["accepted"] == JOBS, acted)
    wait_for_memory(daemon, 50, 90)

    before = len(witness.calls())
    other = post(daemon, "/v1/jobs", {"priority": 1, "steps": [VISIT]}, "other")["id"]
    witness.release(daemon)
    wait_for_successes(daemon, JOBS + 1)
    place = [call["job"] for call in witness.calls()[before:]].index(other)
    require(place < 12, f"the other tenant has waited for {place} large jobs")


@case("D13: jobs that grow in memory go back to disk and finish", config="workers = 2\n")
def _(daemon: Daemon) -> None:
    witness = hold_visits(daemon)
    daemon.start()
    worker = RawWorker(daemon.socket, {"shop.fetch": {"timeout_ms": 600_000}}, slots=JOBS).join()
    job = {"steps": [step("fetch", "shop.fetch"), VISIT], **reading("steps.fetch.output")}
    jobs = [post(daemon, "/v1/jobs", job)["id"] for _ in range(JOBS)]

    for call in [worker.take("call") for _ in jobs]:
        worker.answer(call, output=MEGABYTE)
        worker.sync()

    wait_for_memory(daemon, 50, 90)
    witness.release(daemon)
    wait_for_successes(daemon, JOBS)
    require(sorted(call["job"] for call in witness.calls()) == jobs, "each job makes one visit")


@case("D13 Q12: large jobs that wait for their quota leave the window to other tenants",
      config="workers = 26\n[quotas]\ncalls_max = 20\n")
def _(daemon: Daemon) -> None:
    witness = hold_visits(daemon)
    daemon.start()
    for _ in range(40):
        post(daemon, "/v1/jobs",
             {"args": {"text": MEGABYTE}, "steps": [VISIT], **reading("args.text")})

    wait_for_memory(daemon, 21, 30)

    witness.release(daemon)
    wait_for_successes(daemon, 40)


@case("D13: large bodies in long calls take all slots and keep no job out",
      config="workers = 81\n")
def _(daemon: Daemon) -> None:
    witness = hold_visits(daemon)
    daemon.start()
    loop = {"id": "each", "for_each": list(range(80)), "parallel": 80,
            "steps": [VISIT, step("read", "demo.noop", **{"if": "false && args.text == ''"})]}
    job = post(daemon, "/v1/jobs", {"args": {"text": MEGABYTE}, "steps": [loop]})["id"]

    wait_for("all bodies are in their calls", lambda: len(witness.calls()) == 80)

    small = post(daemon, "/v1/jobs", {"steps": [step("it", "demo.noop")]})["id"]
    wait_for_state(daemon, small, "succeeded")
    witness.release(daemon)
    wait_for_state(daemon, job, "succeeded")


@case("D14: a wide loop of large bodies is listed and undone in portions")
def _(daemon: Daemon) -> None:
    daemon.start()
    loop = {"id": "each", "for_each": list(range(12)), "parallel": 12,
            "steps": [step("do", "demo.undoable", {"note": "x"}), GREET]}
    job = post(daemon, "/v1/jobs", {"steps": [loop]})["id"]
    wait_for_state(daemon, job, "succeeded")

    first = daemon.get(f"/v1/jobs/{job}/children?step=each")
    rest = daemon.get(f"/v1/jobs/{job}/children?step=each&after_step=each&after_key=8")
    undo = post(daemon, f"/v1/jobs/{job}:undo", {})["job"]

    keys = [child["key"] for child in first["children"] + rest["children"]]
    require(first["more"] and not rest["more"] and keys == list(map(str, range(12))), keys)
    wait_for_state(daemon, undo, "compensated")
    require(daemon.get("/v1/status")["jobs"]["compensated"] == 13, "each body is undone")


@case("D14: the pages of events and messages have each line once")
def _(daemon: Daemon) -> None:
    daemon.start()
    names = [str(number) for number in range(45)]
    for name in reversed(names):
        post(daemon, "/v1/events",
             {"id": name, "key": "k", "data": MEGABYTE if int(name) < 9 else 0})
        post(daemon, "/v1/messages", {"id": name, "type": "shop.sold"})

    first = daemon.get("/v1/events?limit=40")
    rest = daemon.get(f"/v1/events?limit=40&before={first['next']}")
    messages = daemon.get("/v1/messages?limit=40")

    require([event["id"] for event in first["events"]] == names[:9], "a page ends at 8 MiB")
    require([event["id"] for event in rest["events"]] == names[9:] and not rest["next"], rest)
    require([each["id"] for each in messages["messages"]] == names[:40] and messages["next"],
            messages)


@case("F4 J9: a job says that the output of its last loop was left out",
      config="limits.output_bytes_max = 4096\n")
def _(daemon: Daemon) -> None:
    daemon.start()
    loop = step("pages", "demo.greet", {"name": "n" * 3000}, for_each=[1, 2])
    late = step("late", "demo.suspend", {"milliseconds": 600_000})

    for last in (loop, {"id": "block", "steps": [loop]}, {"id": "first", "race": [loop, late]},
                 {"id": "outer", "for_each": [1], "steps": [loop]}):
        job = wait_for_state(daemon, post(daemon, "/v1/jobs", {"steps": [last]})["id"], "succeeded")
        require(job["output"] is None and job["output_error"]["code"] == "output_left_out", job)
        require_in("output_left_out", daemon.stepctl("job", "show", job["id"]).stdout)

    middle = post(daemon, "/v1/jobs", {"steps": [loop, step("end", "demo.greet", {"name": "A"})]})
    job = wait_for_state(daemon, middle["id"], "succeeded")
    require(job["output"] == {"text": "hello A"} and job["output_error"] is None, job)
    require(job["steps"][0]["error"]["code"] == "output_left_out", job)

    alarm = step("alarm", "demo.suspend", {"milliseconds": 600_000},
                 **{"if": "outcome.error != null"})
    cleaned = post(daemon, "/v1/jobs", {"steps": [loop], "finally": {"steps": [alarm]}})
    wait_for_state(daemon, cleaned["id"], "succeeded")


@case("A10: an error says that its details were too large",
      config="limits.output_bytes_max = 4096\n")
def _(daemon: Daemon) -> None:
    daemon.start()
    worker = RawWorker(daemon.socket, {"shop.fetch": {}}).join()
    job = post(daemon, "/v1/jobs", {"steps": [step("fetch", "shop.fetch")]})["id"]

    worker.answer(worker.take("call"), "refused", code="no", details={"text": "d" * 5000})

    error = wait_for_state(daemon, job, "failed")["steps"][0]["error"]
    require(error["code"] == "no" and error["details"]["bytes_left_out"] > 5000, error)


@case("D14: a plugin gets a whole list of children that the daemon sends in portions", ("demo",))
def _(daemon: Daemon) -> None:
    here = Path(__file__).resolve().parent
    subprocess.run(["cc", "-shared", "-fPIC", f"-I{here}/../../sdk/include",
                    f'-DNAME="{"n" * 990}"', here / "modules/large_children.c",
                    "-o", daemon.place / "plugins/large.so"], check=True)
    daemon.start()

    job = post(daemon, "/v1/jobs", {"steps": [step("it", "large.count")]})["id"]

    require(wait_for_state(daemon, job, "succeeded")["output"] == 10, "children are missing")


@case("D14: DTM branches that arrive together keep their transaction within its size", ("dtm",))
def _(daemon: Daemon) -> None:
    def register(number: int) -> str:
        branch = {**transaction, "branch_id": str(number), "data": MEGABYTE[:750_000],
                  "op": "action", "status": "succeed"}
        return str(daemon.ask("POST", "/api/dtmsvr/registerBranch", json.dumps(branch),
                              timeout=300)[1])

    daemon.start()
    transaction = {"gid": "large", "trans_type": "workflow"}
    post(daemon, "/api/dtmsvr/prepareWorkflow", {**transaction, "retry_interval": 3600})

    with ThreadPoolExecutor(18) as pool:
        answers = list(pool.map(register, range(18)))

    require(sum("send less data" in answer for answer in answers) == 2, answers)


if __name__ == "__main__":
    sys.exit(main())
