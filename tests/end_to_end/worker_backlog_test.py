#!/usr/bin/env python3
"""Jobs that wait for the slots of workers, beside verbs, limits, loops, restarts and hosts."""

import sys

from case import case, main, require, shown, step, submit, wait_for, wait_for_state
from held_calls import apply, reason
from postgres import Cluster
from raw_worker import RawWorker

STEPS = {"shop.pack": {"compensate": True, "timeout_ms": 600_000}}


def pack(daemon, number, **fields):
    return submit(daemon, {"steps": [step("pack", "shop.pack", {"n": number})], **fields})


def finish(worker, count):
    """Answers so many calls one by one, and returns their numbers."""
    numbers = []
    for _ in range(count):
        call = worker.take("call")
        numbers.append(call["args"]["n"])
        worker.answer(call)
    return numbers


@case("U3: a backlog obeys verbs and deadlines and holds up no other type")
def _(daemon):
    daemon.start()
    worker = RawWorker(daemon.socket, STEPS, slots=1).join()
    jobs = [pack(daemon, number) for number in range(6)]
    first = worker.take("call")
    reason(daemon, jobs[1], "waiting_for_slot")
    require(shown(daemon, jobs[1])["state"] == "waiting", shown(daemon, jobs[1]))

    wait_for_state(daemon, submit(daemon, ("demo.greet", {"name": "Ada"})), "succeeded")
    wait_for_state(daemon, pack(daemon, 6, deadline="200ms"), "failed")
    daemon.stepctl("job", "cancel", jobs[1])
    wait_for_state(daemon, jobs[1], "cancelled")
    daemon.stepctl("job", "pause", jobs[2])
    daemon.stepctl("job", "priority", jobs[5], "100")
    worker.answer(first)

    order = finish(worker, 3)
    require(order == [5, 3, 4], order)
    daemon.stepctl("job", "resume", jobs[2])
    require(finish(worker, 1) == [2], "the resumed job runs last")


@case("U3: a backlog outlives its worker and a kill and runs in order")
def _(daemon):
    daemon.start()
    RawWorker(daemon.socket, STEPS).join().leave()
    jobs = [pack(daemon, number) for number in range(1, 4)]
    reason(daemon, jobs[-1], "waiting_for_worker")

    daemon.kill()
    daemon.start()
    order = finish(RawWorker(daemon.socket, STEPS, slots=1).join(), 3)

    require(order == [1, 2, 3], order)


@case("U3 L1: a loop wider than its slots and its limit runs and rolls back")
def _(daemon):
    daemon.start()
    calls = []

    def serve(call):
        calls.append((call["phase"], call["args"]["n"]))
        return {}

    RawWorker(daemon.socket, STEPS, slots=2, serve=serve).join()
    apply(daemon, {"kind": "limit", "name": "packing", "step": "shop.*", "concurrency": 3})
    job = submit(daemon, {"expressions": True, "args": {"all": list(range(40))}, "steps": [
        step("pack", "shop.pack", {"n": {"$cel": "item"}}, for_each="args.all", parallel=20),
        {"id": "stop", "fail": {"code": "sold_out", "message": "nothing is left"}}]})

    wait_for_state(daemon, job, "compensated")
    expected = [(phase, number) for phase in ("compensate", "execute") for number in range(40)]
    require(sorted(calls) == expected, calls)


@case("U3: the host with a free slot takes the backlog of another")
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        busy, free = cluster.start()
        holder = RawWorker(busy.socket, STEPS, slots=1).join()
        pack(busy, 0)
        holder.take("call")
        jobs = [pack(busy, 1)]
        worker = RawWorker(free.socket, STEPS, slots=1).join()
        require(finish(worker, 1) == [1], "a new worker finds the backlog")
        wait_for_state(busy, jobs[0], "succeeded")

        jobs += [pack(busy, number) for number in (2, 3)]

        require(finish(worker, 2) == [2, 3], "an idle host hears of a new backlog")
        wait_for("all have succeeded",
                 lambda: all(shown(busy, job)["state"] == "succeeded" for job in jobs))


if __name__ == "__main__":
    sys.exit(main())
