#!/usr/bin/env python3
"""What ends the wait for the calls of a dead worker, and what every host says about it."""

import sys
import time
from datetime import datetime
from typing import Any

from case import Daemon, case, main, require, require_in, step, submit, wait_for
from held_calls import reason
from postgres import Cluster, bury
from raw_worker import Message, RawWorker
from raw_worker_support import (LEASE, SHORT_LEASE, SOON, TYPE, called, complete, join, outcomes,
                                require_fields)

# Unless something shortens it, the wait for a call outlasts the case.
CONFIG = f'{SHORT_LEASE}worker_outage = "10m"\nstop_grace = "2s"\n'
WHOLE_LEASE = 600 + LEASE / 2


def worker_on(host: Daemon, name: str, steps: Any = None, **more: Any) -> RawWorker:
    return join(host, steps, name=name, keeps_calls=True, call_leases=True, **more)


def return_to(host: Daemon, worker: RawWorker, last_call: int, *calls: Message) -> None:
    """Names these calls to a host that does not have the worker's session."""
    worker.address, received, worker.received = host.socket, worker.received, 0
    named = [{"call": call["call"], "ticket": call["ticket"]} for call in calls]
    welcome = worker.connect(session=worker.welcome["session"], received=received,
                             last_call=last_call, calls=named)
    require_fields(welcome, type="welcome", adopted=[call["call"] for call in calls])
    worker.sync()


def lease_end(host: Daemon, call: Message) -> float:
    until = wait_for("why has a time", lambda: reason(host, call["job"], "running")["until"])
    return datetime.fromisoformat(until).timestamp()


def printed(host: Daemon, *command: str) -> str:
    return " ".join(host.stepctl(*command).stdout.split())


def awaited(host: Daemon) -> dict[str, int]:
    return {each["name"]: each["calls"] for each in host.get("/v1/workers")["awaited"]}


def refusal(host: Daemon, name: str) -> str:
    status, body = host.ask("POST", f"/v1/workers/{name}:bury", "{}")
    return f"{status} {body}"


@case("U15: the outage of a step goes before that of its type", (), CONFIG)
def _(daemon: Daemon) -> None:
    daemon.start()
    worker = worker_on(daemon, "box", {TYPE: SOON | {"outage_ms": 30_000}, "shop.plain": SOON},
                       slots=8)
    body = {"id": "all", "steps": [step("it", TYPE, outage="0s")]}

    calls = [called(daemon, worker), called(daemon, worker, outage="1m"),
             called(daemon, worker, outage="1h"), called(daemon, worker, timeout="10s"),
             called(daemon, worker, "shop.plain")]
    submit(daemon, {"steps": [body]})
    shortest = worker.take("call")

    leases = [call.get("lease_ms", 0) / 1000 for call in (*calls, shortest)]
    require(leases == [32, 62, WHOLE_LEASE, 12, WHOLE_LEASE, 0], leases)
    require_in("30s", daemon.stepctl("step", "show", TYPE).stdout)


@case("U25: an operator buries a dead worker but no connected one", (), CONFIG)
def _(daemon: Daemon) -> None:
    daemon.start()
    dead = worker_on(daemon, "box")
    call = called(daemon, dead, retry={"attempts_max": 1})
    require_in(["409", "worker_connected"], refusal(daemon, "box"))

    dead.cut()
    wait_for("status shows the wait", lambda: "worker bury box" in printed(daemon, "status"))
    require_in("worker bury box", printed(daemon, "job", "why", call["job"]))
    require_in("stepctl worker bury box", printed(daemon, "worker", "list"))
    require_in("stepd_worker_awaited_calls 1\n", daemon.ask("GET", "/metrics")[1])
    require_in(["404", "calls wait for", "box"], refusal(daemon, "bax"))
    elder = worker_on(daemon, "box", age_ms=60_000)
    require_in("worker_connected", refusal(daemon, "box"))
    elder.leave()
    successor = worker_on(daemon, "box")

    require_in("1 call ended", daemon.stepctl("worker", "bury", "box").stderr)

    complete(daemon, successor, successor.take("call"))
    require(outcomes(daemon, call) == ["lost", "succeeded"], outcomes(daemon, call))
    require(not awaited(daemon) and not daemon.get("/v1/status")["problems"], "a wait is left")
    require_in("bury_worker", str(daemon.get("/v1/audit")))


@case("U25: why advises a burial that works for a worker with the default name", (), CONFIG)
def _(daemon: Daemon) -> None:
    daemon.start()
    dead = worker_on(daemon, "box:7")
    call = called(daemon, dead)

    dead.cut()

    wait_for("why has the command", lambda: "-> stepctl worker bury box:7" in printed(
        daemon, "job", "why", call["job"]))
    method, path = reason(daemon, call["job"], "running")["next"][0].split()
    require(daemon.ask(method, path, "{}")[0] == 200, f"{path} is refused")


@case("U25 U26: restarts do not lengthen a wait until an adoption or a crash voids its end", (),
      CONFIG)
def _(daemon: Daemon) -> None:
    daemon.start()
    worker = worker_on(daemon, "box")
    call = called(daemon, worker)
    worker.cut()
    first_end = lease_end(daemon, call)
    wait_for("the wait is old", lambda: daemon.get("/v1/status")["problems"])

    for _ in range(2):
        daemon.stop()
        daemon.start()
        require(abs(lease_end(daemon, call) - first_end) < 1, "the end has moved")

    return_to(daemon, worker, 1, call)
    daemon.kill()
    killed_at = time.time()
    daemon.start()
    require(lease_end(daemon, call) > killed_at + WHOLE_LEASE, "an old end still counts")

    require_in("worker bury unknown", printed(daemon, "job", "why", call["job"]))
    wait_for("healthy workers have had time to return",
             lambda: "try again in" not in refusal(daemon, "unknown"))
    require(time.time() > killed_at + LEASE / 2, "the calls of returning workers were buried")
    require(outcomes(daemon, call) == ["lost"], outcomes(daemon, call))


@case("U25 U26: every host shows a wait over a rolling restart and can end it", (), CONFIG)
def _(daemon: Daemon) -> None:
    with Cluster(daemon, 2) as cluster:
        first, second = cluster.start()
        worker = worker_on(first, "box")
        call = called(first, worker)
        worker.cut()
        end = lease_end(first, call)
        require(abs(lease_end(second, call) - end) < 1.5, "the hosts disagree")
        wait_for("the other host has the problem", lambda: "worker_awaited" in [
            each["kind"] for each in second.get("/v1/status")["problems"]])

        for host, other in (first, second), (second, first):
            host.stop()
            wait_for("the other host holds the job", lambda other=other: other.name == (
                other.get(f"/v1/jobs/{call['job']}/why")["holder"] or {}).get("name"))
            host.start()
            for each in host, other:
                wait_for("the worker is named", lambda each=each: awaited(each) == {"box": 1})
                require(abs(lease_end(each, call) - end) < 1.5, "the end has moved")

        second.stepctl("worker", "bury", "box")

        require(outcomes(second, call) == ["lost"], outcomes(second, call))
        wait_for("no host shows a wait", lambda: not awaited(first) and not awaited(second))


@case("U24: after a crash a call that no worker names is repeated once all have returned", (),
      CONFIG)
def _(daemon: Daemon) -> None:
    with Cluster(daemon, 3) as cluster:
        dead, second, third = cluster.start()
        one = worker_on(dead, "one", slots=1)
        running = called(dead, one)
        two = worker_on(dead, "two", slots=1)
        unreceived = called(dead, two)
        dead.kill()
        bury(second, dead.name)
        require(lease_end(second, running) > time.time() + WHOLE_LEASE / 2, "a short lease")

        return_to(second, two, 0)
        require(lease_end(second, unreceived) > time.time() + WHOLE_LEASE / 2,
                "the other worker may have the call")
        holder = third.get(f"/v1/jobs/{running['job']}/why")["holder"]["name"]
        return_to(third if holder == third.name else second, one, 1, running)

        complete(second, two, two.take("call"))
        complete(second, one, running)
        require(outcomes(second, unreceived) == ["lost", "succeeded"], outcomes(second, unreceived))
        require(outcomes(second, running) == ["succeeded"], outcomes(second, running))


@case("U24: a call that its worker does not name on another host is soon repeated", (), CONFIG)
def _(daemon: Daemon) -> None:
    with Cluster(daemon, 2) as cluster:
        first, second = cluster.start()
        worker = worker_on(first, "box")
        unreceived = called(first, worker)
        worker.cut()
        require(lease_end(first, unreceived) > time.time() + WHOLE_LEASE / 2, "a short lease")

        return_to(second, worker, 0)

        complete(second, worker, worker.take("call"))
        require(outcomes(second, unreceived) == ["lost", "succeeded"], outcomes(second, unreceived))


@case("U24: an ended session gives up only the calls above the worker's last one", (), CONFIG)
def _(daemon: Daemon) -> None:
    daemon.start()
    worker = worker_on(daemon, "box")
    received, unreceived = called(daemon, worker), called(daemon, worker)
    worker.send_text("no message")
    worker.take("error")

    worker.received = 0
    worker.connect(session=worker.welcome["session"], received=1, last_call=1)

    complete(daemon, worker, worker.take("call"))
    require(outcomes(daemon, unreceived) == ["succeeded"], outcomes(daemon, unreceived))
    require(lease_end(daemon, received) > time.time() + WHOLE_LEASE / 2, "it may still run")


if __name__ == "__main__":
    sys.exit(main())
