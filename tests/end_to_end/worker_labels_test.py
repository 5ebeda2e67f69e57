#!/usr/bin/env python3
"""`runs_on` sends calls to the workers that have a label."""

import json
import sys
from typing import Any

from case import (Daemon, case, main, require, require_in, shown, step, submit, wait_for,
                  wait_for_state)
from raw_worker import RawWorker
from raw_worker_support import SOON, TYPE, called, complete, join, require_fields

STEPS = {TYPE: {**SOON, "compensate": True}}


def worker_with(daemon: Daemon, *labels: str) -> RawWorker:
    return join(daemon, STEPS, labels=labels, name="-".join(("worker", *labels)))


def wait_for_label(daemon: Daemon, job: str, label: str) -> None:
    wait_for(f"the job asks for {label}", lambda: f"start one with --label {label}" in " ".join(
        daemon.stepctl("job", "why", job).stdout.split()))


def leave(daemon: Daemon, *workers: RawWorker) -> None:
    for worker in workers:
        worker.leave()
    wait_for("all have left", lambda: not daemon.get("/v1/workers")["workers"])


def serve(worker: RawWorker, name: str, outcome: str = "succeeded", phase: str = "execute",
          **result: Any) -> None:
    require_fields(call := worker.take("call"), step=name, phase=phase)
    worker.answer(call, outcome, **result)


@case("U13: jobs wait for their label over a restart and hold up no others", ())
def _(daemon: Daemon) -> None:
    daemon.start()
    plain = worker_with(daemon)
    jobs = [submit(daemon, {"steps": [step("it", TYPE, runs_on="gpu")]}),
            submit(daemon, {"runs_on": "gpu", "pin": "exact", "steps": [step("it", TYPE)]})]

    complete(daemon, plain, called(daemon, plain))
    for job in jobs:
        wait_for_label(daemon, job, "gpu")
    wait_for("the backlog has both", lambda: [
        (each.get("label"), each["waits_for"], each["jobs"])
        for each in daemon.get("/v1/workers")["backlogs"]] == [("gpu", "worker", 2)])
    wait_for("the metric has both", lambda: 'label="gpu"} 2' in daemon.ask("GET", "/metrics")[1])
    require_in(f"{TYPE} [gpu]", daemon.stepctl("worker", "list").stdout)
    leave(daemon, plain)
    daemon.stop()
    daemon.start()
    gpu = worker_with(daemon, "gpu")

    for _ in jobs:
        complete(daemon, gpu, gpu.take("call"))
    complete(daemon, gpu, called(daemon, gpu))


@case("U13: bodies inherit a computed label and the daemon keeps its own steps")
def _(daemon: Daemon) -> None:
    daemon.start()
    east, west = worker_with(daemon, "east"), worker_with(daemon, "west")
    body = {"runs_on": {"$ref": "/args/at"}, "args": {"at": "east", "two": [1, 2]}, "steps": [
        step("own", "demo.noop"), step("pick", TYPE),
        {"id": "block", "runs_on": {"$ref": "/steps/pick/output"},
         "finally": {"steps": [step("tidy", TYPE)]},
         "steps": [{"id": "loop", "for_each": "args.two", "steps": [step("item", TYPE)]},
                   step("back", TYPE, runs_on="east")]},
        {"id": "last", "steps": [step("inner", TYPE)]}]}

    daemon.stepctl("job", "test", "-", "--path", "all_well", given=json.dumps(body))
    job = submit(daemon, body)

    serve(east, "pick", output="west")
    for worker, name in ((west, "item"), (west, "item"), (east, "back"), (west, "tidy"),
                         (east, "inner")):
        serve(worker, name)
    wait_for_state(daemon, job, "succeeded")


@case("U13: an undo waits for the machine that has run its step", ())
def _(daemon: Daemon) -> None:
    daemon.start()
    box, other = worker_with(daemon, "box7"), worker_with(daemon, "box8")
    job = submit(daemon, {"steps": [
        step("pick", TYPE, runs_on="box8"), step("a", TYPE, runs_on={"$ref": "/steps/pick/output"}),
        step("b", TYPE, runs_on="absent")]})
    serve(other, "pick", output="box7")
    serve(box, "a")
    wait_for_label(daemon, job, "absent")
    leave(daemon, box, other)
    daemon.stop()
    daemon.start()
    other = worker_with(daemon, "box8")

    daemon.stepctl("job", "cancel", job)

    wait_for_label(daemon, job, "box7")
    require_fields(shown(daemon, job)["steps"][1], runs_on="box7")
    require_in("box7", daemon.stepctl("job", "show", job, "--journal").stdout)
    serve(worker_with(daemon, "box7"), "a", phase="compensate")
    serve(other, "pick", phase="compensate")
    wait_for_state(daemon, job, "cancelled")


@case("U13: a wrong runs_on is refused with its remedy")
def _(daemon: Daemon) -> None:
    daemon.start()
    worker = worker_with(daemon)
    for kind, label, says in ((TYPE, "big gpu", "letters, digits"), (TYPE, ["gpu"], "label"),
                              (TYPE, {"$ref": "/steps/none/output"}, "none"),
                              ("demo.noop", "gpu", "remove runs_on")):
        status, text = daemon.ask("POST", "/v1/jobs",
                                  json.dumps({"steps": [step("it", kind, runs_on=label)]}))
        require(status == 422, f"{status}: {text}")
        require_in(["/steps/0/runs_on", says], text)

    job = submit(daemon, {"steps": [step("a", TYPE),
                                    step("b", TYPE, runs_on={"$ref": "/steps/a/output"})]})
    serve(worker, "a", output=7)
    serve(worker, "a", phase="compensate")
    require_in("runs_on yields 7", str(wait_for_state(daemon, job, "compensated")))


if __name__ == "__main__":
    sys.exit(main())
