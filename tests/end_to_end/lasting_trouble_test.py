#!/usr/bin/env python3
"""Work that hangs or keeps failing asks for attention, and no default ends a healthy call."""

import sys

from case import (SETTLED, case, main, require, require_in, shown, step, submit, wait_for,
                  wait_for_state, wait_for_step)
from held_calls import apply, reason
from raw_worker_support import TYPE, called, join, outcomes, wait_for_log


def wait_for_attention(daemon, job, is_wanted=True):
    wait_for(f"the attention of {job} is {is_wanted}",
             lambda: shown(daemon, job)["attention"] == is_wanted)


@case("A4: a silent call asks for attention and is not stopped")
def _(daemon):
    # This build takes 3 s for the hour.
    daemon.command = ["env", "STEPD_PLANTED_BUG=none", daemon.build / "bin/stepd-planted",
                      *daemon.command[1:]]
    daemon.start()
    worker = join(daemon, {TYPE: {}})
    bounded, beating = called(daemon, worker, timeout="1h"), called(daemon, worker)
    in_plugin = submit(daemon, ("demo.sleep", {"milliseconds": 3_600_000}))
    silent = called(daemon, worker)

    def beats_until_flagged():
        worker.send("beat", call=beating["call"])
        return all(shown(daemon, job)["attention"] for job in (silent["job"], in_plugin))
    wait_for("the silent calls ask for attention", beats_until_flagged, interval=0.1)

    require(daemon.get("/v1/status")["attention"] == 2, daemon.get("/v1/jobs?attention=true"))
    require_in("no sign of life", reason(daemon, silent["job"], "running")["message"])
    wait_for_log(daemon, "job needs a person", silent["job"])
    for each in (bounded, beating, silent):
        worker.answer(each)
        require(not wait_for_state(daemon, each["job"], "succeeded")["attention"], each)
        require(outcomes(daemon, each) == ["succeeded"], outcomes(daemon, each))
    require(not worker.inbox, worker.inbox)


@case("A4 O2: any step asks for attention after ten failures")
def _(daemon):
    daemon.start()
    worker = join(daemon, {TYPE: {"retry": {"initial_ms": 1, "max_ms": 1}}})
    call = called(daemon, worker)

    for failures in range(10):
        require(not shown(daemon, call["job"])["attention"], f"after {failures} failures")
        worker.answer(call, "retry", code="down", message="the partner is down")
        call = worker.take("call")

    wait_for_attention(daemon, call["job"])
    require_in("attention", daemon.stepctl("status", check=False).stdout)
    worker.answer(call)
    require(not wait_for_state(daemon, call["job"], "succeeded")["attention"], "it is flagged")


@case("K9: a failed job whose period no later firing covers asks for attention", ("demo", "wait"))
def _(daemon):
    daemon.start()
    steps = [step("it", "wait.event", {"key": "go", "timeout": "50ms"})]
    for name, args in (("plain", {}), ("periodic", {"since": {"$cel": "previous_run_at"}})):
        apply(daemon, {"kind": "schedule", "name": name, "every": "1s",
                       "job": {"name": name, "args": args, "steps": steps}})
    plain, periodic = (wait_for("it has failed", lambda name=name: daemon.get(
        f"/v1/jobs?name={name}&state=failed")["jobs"])[0]["id"] for name in ("plain", "periodic"))
    for name in ("plain", "periodic"):
        daemon.stepctl("schedule", "pause", name)
    wait_for("all have settled", lambda: all(
        job["state"] in SETTLED for job in daemon.get("/v1/jobs")["jobs"]))

    require_in("rerun", reason(daemon, periodic, "period_open")["message"])

    require(shown(daemon, periodic)["attention"] and not shown(daemon, plain)["attention"], plain)
    daemon.stepctl("event", "send", "go")
    wait_for_step(daemon, daemon.stepctl("-q", "job", "rerun", periodic).stdout.strip(), "it",
                  "succeeded")
    wait_for_attention(daemon, periodic, False)


if __name__ == "__main__":
    sys.exit(main())
