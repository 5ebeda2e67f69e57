#!/usr/bin/env python3
"""Failing jobs leave their places in a queue to other keys, and several limits hold together."""

import sys

from case import (case, main, require, require_in, run_stepd, step, submit, wait_for_state,
                  wait_for_step)
from held_calls import (PLUGINS, apply, call, reason, start_with_service, wait_for_all,
                        wait_for_counts)
from raw_worker_support import SOON, TYPE, join

EXPORTS = {"kind": "queue", "name": "exports", "concurrency": 1,
           "per_key": {"key": "args.customer", "concurrency": 1}}
LONG_WAIT = {"retry": {"initial": "1h", "max": "1h"}}


def export(daemon, name, is_loop=False):
    """The name begins with its customer."""
    work = call(name) | LONG_WAIT
    steps = [{"id": "each", "for_each": [1], "steps": [work]}] if is_loop else [work]
    return submit(daemon, {"queue": "exports", "args": {"customer": name[0]}, "steps": steps})


def start_with_failing_export(daemon, queue=EXPORTS, is_loop=False):
    service = start_with_service(daemon)
    apply(daemon, queue)
    service.outcome = lambda name: "retry" if name == "a1" else "succeeded"
    job = export(daemon, "a1", is_loop)
    reason(daemon, job, "retrying")
    service.outcome = lambda name: "succeeded"
    return service, job


def check_that_other_keys_run(daemon, is_loop):
    service, failing = start_with_failing_export(daemon, is_loop=is_loop)
    service.hold("b1")

    later, other = export(daemon, "a2"), export(daemon, "b1")

    service.wait_for_active("b1")
    require(daemon.get("/v1/queues/exports")["retrying"] == 1, daemon.get("/v1/queues/exports"))
    daemon.stepctl("job", "retry", "--retrying", "--yes")
    require_in("exports", reason(daemon, failing, "waiting_for_queue")["message"])
    service.release()
    wait_for_all(daemon, [failing, later, other])
    require(service.names() == ["a1", "b1", "a1", "a2"] and service.peak() == 1, service.calls)
    require(not wait_for_counts(daemon, "queues/exports", 0, 0).get("retrying"), "a place is lost")


@case("Q19: a job that waits for a retry leaves its overall place and keeps its key's", PLUGINS)
def _(daemon):
    check_that_other_keys_run(daemon, is_loop=False)


@case("Q19: a body that waits for a retry leaves the place of its job", PLUGINS)
def _(daemon):
    check_that_other_keys_run(daemon, is_loop=True)


@case("Q19 D17: a vacant place outlasts a kill and a downgrade and a cancel", PLUGINS)
def _(daemon):
    service, failing = start_with_failing_export(daemon)
    daemon.kill()
    daemon.start()
    wait_for_state(daemon, export(daemon, "b1"), "succeeded")
    daemon.stop()
    require(run_stepd(daemon, "--downgrade").returncode == 0, daemon.last_words())
    daemon.start()
    later = export(daemon, "a2")

    daemon.stepctl("job", "cancel", failing)

    wait_for_state(daemon, later, "succeeded")
    require(service.names() == ["a1", "b1", "undo a1", "a2"], service.calls)
    wait_for_counts(daemon, "queues/exports", 0, 0)


@case("Q1 Q19: a queue without keys is a lock that a job holds through its retries", PLUGINS)
def _(daemon):
    service, failing = start_with_failing_export(
        daemon, {"kind": "queue", "name": "exports", "concurrency": 1})

    other = export(daemon, "b1")

    wait_for_counts(daemon, "queues/exports", 1, 1)
    daemon.stepctl("job", "retry", failing)
    wait_for_state(daemon, other, "succeeded")
    require(service.names() == ["a1", "a1", "b1"], service.calls)


@case("L1 U19: the operator's limit holds beside a declared one and a longer pattern's rate")
def _(daemon):
    daemon.start()
    apply(daemon, {"kind": "limit", "name": "shop", "step": "shop.*", "concurrency": 1},
          {"kind": "limit", "name": "pace", "step": TYPE, "rate": "1000/s"})
    worker = join(daemon, {TYPE: SOON | {"limit": {"concurrency": 3}}})
    wait_for_counts(daemon, f"limits/{TYPE}", 0, 0)

    jobs = [submit(daemon, {"steps": [step("it", TYPE)]}) for _ in range(4)]

    for waiting in (2, 2, 1, 0):
        running = worker.take("call")
        wait_for_counts(daemon, "limits/shop", 1, waiting)
        require(not worker.inbox, f"{worker.inbox} runs beside {running}")
        if running["job"] == jobs[0]:
            require_in("limit shop", reason(daemon, jobs[1], "waiting_for_limit")["message"])
        worker.answer(running)
        wait_for_step(daemon, running["job"], "it", "succeeded")
    for name in (TYPE, "pace", "shop"):
        wait_for_counts(daemon, f"limits/{name}", 0, 0)


@case("L1: calls that wait for their key hold no permit of another limit", PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    apply(daemon, {"kind": "limit", "name": "all", "step": "api.call", "concurrency": 2},
          {"kind": "limit", "name": "each", "step": "api.*",
           "per_key": {"key": "args.customer", "concurrency": 1}})
    service.hold("a1", "b1")

    jobs = [submit(daemon, {"steps": [call(name, customer=name[0])]})
            for name in ("a1", "a2", "a3", "b1", "c1")]

    service.wait_for_active("a1", "b1")
    service.release()
    wait_for_all(daemon, jobs)
    require(service.peak() == 2 and service.peak("a") == 1, service.calls)


if __name__ == "__main__":
    sys.exit(main())
