#!/usr/bin/env python3
"""The sessions of workers on several hosts of one PostgreSQL."""

import json
import shutil
import sys

from case import case, main, require, step, submit, wait_for, wait_for_state
from postgres import Cluster, bury
from raw_worker import RawWorker
from raw_worker_support import (SOON, TYPE, called, complete, join, outcomes, require_error,
                                require_fields, states)


@case("U2 U7 N9: jobs follow a worker from a draining host to another", plugins=())
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        one, two = cluster.start()
        worker = join(one, {TYPE: SOON, "demo.noop": {}})
        wait_for("host2 lists the worker", lambda: states(two) == {"raw": "connected"})
        require_fields(*two.get("/v1/workers")["workers"], host="host1")
        call = called(two, worker)
        shutil.copy(daemon.build / "plugins/demo.so", two.place)
        (two.place / "demo.so").rename(two.place / "plugins/demo.so")
        wait_for("a plugin wins", lambda: "demo" in one.get("/v1/step-types/demo.noop")["plugin"])
        wait_for_state(one, submit(one, ("demo.noop", {})), "succeeded")

        two.stepctl("host", "drain", "host1")
        worker.take("drain")
        newcomer = RawWorker(one.socket, {TYPE: SOON})
        require_error(newcomer.connect(), "unavailable", "draining")
        worker.cut()
        worker.address = two.socket
        require_error(worker.resume(), "unknown_session")
        worker.address = one.socket
        require_fields(worker.resume(), resumed=True)
        complete(two, worker, call)
        worker.leave()

        moved = join(two)
        complete(one, moved, called(one, moved))
        moved.leave()
        two.stepctl("host", "resume", "host1")
        wait_for("host1 admits workers", lambda: newcomer.connect()["type"] == "welcome")
        complete(two, newcomer, called(two, newcomer))


@case("U2: a replaced schema does not return when the host of the new workers stops",
      plugins=(), config='worker_lease = "10m"')
def _(daemon):
    def offered():
        return sorted(pool["step_types"] for pool in one.get("/v1/workers")["pools"])

    old = {TYPE: {"args_schema": {"type": "object", "additionalProperties": False}}, "a.kept": {}}
    new_job = json.dumps({"steps": [step("it", TYPE, {"coupon": 1})]})
    with Cluster(daemon, 2) as cluster:
        one, two = cluster.start()
        join(one, old, build="1").leave()
        require(one.ask("POST", "/v1/jobs", new_job)[0] == 422, "the old schema applies")
        new = join(two, build="2")
        wait_for("the old pool loses the type", lambda: offered() == [["a.kept"], [TYPE]])

        new.leave()
        two.stop()
        wait_for("the new pool is gone", lambda: offered() == [["a.kept"]])
        submit(one, (TYPE, {"coupon": 1}))

        join(one, old, build="1")
        require(one.ask("POST", "/v1/jobs", new_job)[0] == 422, "a revert restores the schema")


@case("U6 N4: a host without its lease stops a worker's calls and is not killed for them",
      plugins=(), config='worker_lease = "10m"')
def _(daemon):
    with Cluster(daemon) as cluster:
        host = cluster.add_behind_proxy(lease=9)
        cluster.start()
        worker = join(host)
        worker.pings = False
        call = called(host, worker)

        host.proxy.cut(refuse=True)
        require_fields(worker.take("stop"), call=call["call"], reason="shutdown")
        worker.send("ping", ping=1, received=0)
        worker.send("ask", call=call["call"], ask=1, checkpoint=1)
        require_fields(worker.take("answer"), saved=False)
        require(worker.ponged == 0, "the host has renewed the worker's lease without its own")
        require_error(RawWorker(host.socket, {TYPE: {}}).connect(), "unavailable", "lease")
        require(not host.ended(within=2.5), "the host was killed")
        worker.answer(call, "cancelled", checkpoint=2)
        host.proxy.restore()

        again = worker.take("call")
        require_fields(again, job=call["job"], attempt=1, checkpoint=2)
        complete(host, worker, again)
        require(outcomes(host, call) == ["lost", "succeeded"], outcomes(host, call))


@case("U12: only the host that holds a job adopts its call", plugins=(),
      config='worker_lease = "10m"')
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        one, two = cluster.start()
        worker = join(one, keeps_calls=True)
        wait_for("host2 lists the worker", lambda: states(two) == {"raw": "connected"})
        call = called(one, worker)
        worker.cut()
        worker.address = two.socket
        worker.hello.update(calls=[{"call": call["call"], "ticket": call["ticket"]}],
                            last_call=call["call"])
        require_error(worker.resume(), "unknown_session")

        one.kill()
        bury(two, "host1")
        worker.received = 0
        wait_for("host2 takes over", lambda: worker.resume()["type"] == "welcome", interval=0.5)

        require_fields(worker.welcome, adopted=[call["call"]])
        complete(two, worker, call)
        require(outcomes(two, call) == ["succeeded"], outcomes(two, call))


if __name__ == "__main__":
    sys.exit(main())
