#!/usr/bin/env python3
"""An abandon that is accepted during a call takes effect, however the call ends."""

import re
import sys

from case import Daemon, case, main, require, require_in, step, submit, wait_for_state
from raw_worker_support import SOON, TYPE, called, join

STEPS = {TYPE: {**SOON, "compensate": True}, "shop.plain": SOON,
         "shop.probed": {**SOON, "probe": True}, "shop.order": {"workflow": True}}


def abandon(daemon, worker, job, path="it"):
    daemon.stepctl("job", "abandon", job, path, "--reason", "a test")
    worker.take("stop")


@case("O1: a job rolls back although its abandoned call succeeds, or says why not", ())
def _(daemon):
    daemon.start()
    worker = join(daemon, STEPS)

    call = called(daemon, worker)
    abandon(daemon, worker, call["job"])
    worker.answer(call, messages=[{"type": "shop.paid", "body": {}}])
    worker.answer(undo := worker.take("call"))
    require(undo["phase"] == "compensate", undo)
    wait_for_state(daemon, call["job"], "compensated")
    require(not daemon.get("/v1/messages?type=shop.paid")["messages"], "the success is published")
    require_in("its call succeeded after that", daemon.stepctl("job", "why", call["job"]).stdout)

    worker.answer(called(daemon, worker, "shop.probed"), "effect_unknown")
    probe = worker.take("call")
    abandon(daemon, worker, probe["job"])
    worker.answer(probe, "no_effect")
    wait_for_state(daemon, probe["job"], "failed")

    call = called(daemon, worker, pivot=True)
    abandon(daemon, worker, call["job"])
    worker.answer(call)
    wait_for_state(daemon, call["job"], "succeeded")
    require_in("the abandon came too late", daemon.stepctl("job", "logs", call["job"]).stdout)
    journal = daemon.journal(call["job"])
    require(any(entry.get("code") == "abandon_too_late" for entry in journal), journal)
    timeline = daemon.stepctl("job", "show", call["job"], "--journal").stdout
    require(re.search(r" it +the abandon came too late: the call has", timeline), timeline)


@case("O1: a function learns whether the effect of an abandoned operation may stand", ())
def _(daemon):
    daemon.start()
    worker = join(daemon, STEPS)
    for kind, state in (TYPE, "failed"), ("shop.plain", "in_doubt"):
        job = submit(daemon, {"steps": [step("it", "shop.order")]})
        operation = {"name": "pay", "digest": "d", "step": kind, "args": {}}
        worker.answer(worker.take("call"), "suspended", workflow={"start": [operation]})
        call = worker.take("call")

        abandon(daemon, worker, job, "it[0]")
        worker.answer(call)

        if kind == TYPE:
            worker.answer(worker.take("call"))
        turn = worker.take("call")
        require([each["state"] for each in turn["workflow"]["results"]] == [state], turn)
        worker.answer(turn)
        wait_for_state(daemon, job, "succeeded")


@case("O1: a sub-workflow that is abandoned in its last turn rolls back and keeps its doubt", ())
def _(daemon: Daemon) -> None:
    def start(**operation: str) -> None:
        worker.answer(worker.take("call"), "suspended",
                      workflow={"start": [{"name": "it", "digest": "d", "args": {}, **operation}]})

    daemon.start()
    worker = join(daemon, STEPS)
    for kind, outcome, state in (("shop.plain", "failed", "in_doubt"),
                                 ("shop.plain", "refused", "failed"),
                                 (TYPE, "succeeded", "failed")):
        job = submit(daemon, {"steps": [step("it", "shop.order")]})
        start(workflow="shop.order")
        start(step=kind)
        worker.answer(worker.take("call"), outcome)
        last_turn = worker.take("call")

        abandon(daemon, worker, job, "it[0]")
        worker.answer(last_turn)

        if kind == TYPE:
            worker.answer(undo := worker.take("call"))
            require(undo["phase"] == "compensate", undo)
        turn = worker.take("call")
        [result] = turn["workflow"]["results"]
        require(turn["job"] == job and result["state"] == state, turn)
        require_in("its call succeeded after that", result["error"]["message"])
        worker.answer(turn)
        wait_for_state(daemon, job, "succeeded")


if __name__ == "__main__":
    sys.exit(main())
