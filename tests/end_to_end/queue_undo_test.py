#!/usr/bin/env python3
"""An operator's undo of a child borrows the permit of an ancestor that waits for it (Q1)."""

import json
import sys

import notes_plugin
from case import case, main, require, shown, step, submit, wait_for, wait_for_state, wait_for_step
from held_calls import PLUGINS, apply, call, start_with_service, wait_for_counts

SINGLE = {"kind": "queue", "name": "single", "concurrency": 1}
INNER = {"kind": "workflow", "name": "inner", "queue": "single", "steps": [call("it")]}


def undo(daemon, job):
    return daemon.stepctl("-q", "job", "undo", job).stdout.strip()


def child_of(daemon, job):
    return daemon.get(f"/v1/jobs/{job}/children")["children"][0]["id"]


def start_parent(daemon, is_nested=False):
    """Returns the service, a job that holds the queue and waits, and its succeeded child."""
    notes_plugin.install(daemon)
    service = start_with_service(daemon)
    apply(daemon, SINGLE)
    child = json.dumps({"queue": "single", "steps": [call("it")]})
    if is_nested:
        child = json.dumps({"steps": [step("start", "notes.parent", {"what": child})]})
    job = submit(daemon, {"queue": "single", "steps": [
        step("start", "notes.parent", {"what": child}), step("hold", "wait.event", {"key": "go"})]})
    wait_for_step(daemon, job, "hold", "suspended")
    return service, job, child_of(daemon, job)


@case("Q1: a job that rolls back lends its permit to the undo of its child", PLUGINS)
def _(daemon):
    service, job, child = start_parent(daemon)
    of_child = undo(daemon, child)
    wait_for_counts(daemon, "queues/single", running=1, waiting=1)

    daemon.stepctl("job", "cancel", job)

    wait_for_state(daemon, of_child, "compensated")
    wait_for_state(daemon, job, "cancelled")
    require(service.names("undo") == ["undo it"], service.names())
    wait_for_counts(daemon, "queues/single", running=0, waiting=0)


@case("Q1: a failed undo is rerun with the permit of the parent that is parked for it", PLUGINS)
def _(daemon):
    service, job, child = start_parent(daemon)
    service.outcome = lambda name: "refused"
    daemon.stepctl("job", "cancel", job)
    failed = wait_for("the child's undo", lambda: shown(daemon, child)["undo"])["job"]
    wait_for_step(daemon, failed, "it", "parked")
    daemon.stepctl("job", "skip", failed, "it", "--reason", "leave it")
    wait_for_step(daemon, job, "start", "parked")
    service.outcome = lambda name: "succeeded"

    again = daemon.stepctl("-q", "job", "rerun", failed).stdout.strip()

    wait_for_state(daemon, again, "compensated")
    daemon.stepctl("job", "retry", job, "start")
    wait_for_state(daemon, job, "cancelled")


@case("Q1: failed undos two levels below the holder are rerun in bulk with its permit", PLUGINS)
def _(daemon):
    service, job, child = start_parent(daemon, is_nested=True)
    service.outcome = lambda name: "refused"
    daemon.stepctl("job", "cancel", job)
    lowest = child_of(daemon, child)
    failed = wait_for("the lowest undo", lambda: shown(daemon, lowest)["undo"])["job"]
    wait_for_step(daemon, failed, "it", "parked")
    daemon.stepctl("job", "skip", failed, "it", "--reason", "leave it")
    between = shown(daemon, child)["undo"]["job"]
    wait_for_step(daemon, between, "start", "parked")
    service.outcome = lambda name: "succeeded"
    wait_for_state(daemon, submit(daemon, ("demo.refuse", {})), "failed")

    answer = daemon.stepctl("--output", "json", "job", "rerun", "--state", "failed", "--yes").stdout

    reruns = {each["id"]: each["job"] for each in json.loads(answer)["jobs"]}
    require(len(reruns) == 2, reruns)
    wait_for_state(daemon, reruns[failed], "compensated")
    daemon.stepctl("job", "retry", between, "start")
    wait_for_state(daemon, job, "cancelled")


@case("Q1: the undo of a job lends its permit to the undo of a body that waits behind it", PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    apply(daemon, SINGLE, INNER)
    job = submit(daemon, {"queue": "single", "steps": [
        {"id": "block", "steps": [{"id": "sub", "workflow": "inner"}]}]})
    wait_for_state(daemon, job, "succeeded")
    block = child_of(daemon, job)
    other = submit(daemon, {"queue": "single", "steps": [step("it", "wait.event", {"key": "go"})]})
    wait_for_step(daemon, other, "it", "suspended")
    of_job = undo(daemon, job)
    alone = daemon.stepctl("job", "undo", block, check=False)
    require("cannot be undone alone" in alone.stderr, alone)
    wait_for_counts(daemon, "queues/single", running=1, waiting=1)
    require(service.names("undo") == [], "an undo runs beside the holder of the queue")

    daemon.stepctl("event", "send", "go")

    wait_for_state(daemon, of_job, "compensated")
    require(service.names("undo") == ["undo it"], service.names())
    wait_for_counts(daemon, "queues/single", running=0, waiting=0)


if __name__ == "__main__":
    sys.exit(main())
