#!/usr/bin/env python3
"""Limits and circuit breakers, through stepctl and the daemon, judged by the called server."""

import sys
import time

from case import (
    case, main, require, require_in, shown, step, submit, wait_for, wait_for_state, wait_for_step,
)
from held_calls import (
    PLUGINS, apply, call, reason, require_rate, start_with_service, submit_all, wait_for_all,
    wait_for_counts,
)

LIMIT = {"kind": "limit", "name": "partner", "step": "api.*"}
PATH = "limits/partner"


def submit_calls(daemon, names, *flags, **fields):
    """One job for each name, with one call to the host that is the name's first letter."""
    return submit_all(daemon, {name: {"steps": [call(name, host=name[0]) | fields]}
                               for name in names.split()}, *flags)


@case("L1 Q2 Q3: concurrency holds overall and per key across tenants and a kill", PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    apply(daemon, {**LIMIT, "concurrency": 3, "per_key": {"key": "args.host", "concurrency": 2}})
    names = "a0 a1 a2 a3 b0 b1 b2"
    service.hold(*names.split(), "c0", "c1")
    jobs = submit_calls(daemon, "a0 a1")
    service.wait_for_active("a0", "a1")
    jobs |= submit_calls(daemon, "a2 a3 b0")
    service.wait_for_active("a0", "a1", "b0")
    jobs |= submit_calls(daemon, "b1 b2")
    submit_calls(daemon, "c0 c1", "--tenant", "acme")
    limit = wait_for_counts(daemon, PATH, running=3, waiting=6)
    require({(each["job"], each["step"], each["key"]) for each in limit["holders"]} ==
            {(jobs[name], "it", name[0]) for name in ("a0", "a1", "b0")}, limit)
    require_in(["limit partner", '"a"', jobs["a0"], jobs["a1"]],
               daemon.stepctl("job", "why", jobs["a2"]).stdout)
    require_in(jobs["b0"], reason(daemon, jobs["b1"], "waiting_for_limit")["message"])
    waiter = wait_for_state(daemon, jobs["a2"], "waiting")["steps"][0]
    require((waiter["calls"], waiter["attempts"]) == (0, 0), waiter)
    submit(daemon, {"steps": [call("free", "free.call", host="a")]}, "--wait")

    service.kill(daemon)
    daemon.start()
    wait_for_counts(daemon, PATH, running=3, waiting=6)
    for left in range(9, 0, -1):  # each freed permit is used again at once
        wait_for(f"{left} calls are left", lambda: len(service.active()) >= min(left, 2))
        ended = service.active()[0]
        service.release(ended)
        wait_for(f"{ended} ends", lambda: ended not in service.active())
    wait_for_all(daemon, jobs.values())
    calls = [one for one in service.calls if one.name != "free"]
    require(max(len(one.active) for one in calls) == 3, calls)
    require(max(service.peak(host) for host in "abc") == 2, calls)
    require(wait_for_counts(daemon, PATH, 0, 0)["keys"] == [], "a key is left")


@case("Q4 Q7: a rate holds across a kill and a limit changes with a backlog", PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    apply(daemon, {**LIMIT, "rate": "1/d", "burst": 3,
                   "per_key": {"key": "args.host", "rate": "1/h", "burst": 2}})
    jobs = submit_calls(daemon, "a0 a1")
    wait_for_all(daemon, jobs.values())
    daemon.kill()
    daemon.start()
    jobs |= submit_calls(daemon, "a2 b0")
    wait_for_state(daemon, jobs["b0"], "succeeded")
    jobs |= submit_calls(daemon, "b1 c0 c1 d0 d1 e0 e1")
    limit = wait_for_counts(daemon, PATH, running=0, waiting=8)
    at_key, overall = (reason(daemon, jobs[name], "waiting_for_limit")["until"]
                       for name in ("a2", "b1"))
    require(at_key < overall == limit["next_at"], f"{at_key}, {overall}, {limit}")
    late = submit(daemon, {"deadline": "200ms", "steps": [call("late", host="l")]})
    require_in("deadline", wait_for_state(daemon, late, "failed", "compensated")["reason"])

    daemon.stepctl("limit", "pause", "partner")
    apply(daemon, {**LIMIT, "rate": "20/s", "burst": 2})
    daemon.kill()
    daemon.start()
    require(wait_for_counts(daemon, PATH, 0, 8)["paused"], "it is not paused")
    require_in("paused", daemon.stepctl("job", "why", jobs["a2"]).stdout)
    require(sorted(service.names()) == ["a0", "a1", "b0"], service.names())
    resumed_at = time.monotonic()
    daemon.stepctl("limit", "resume", "partner")
    wait_for_all(daemon, jobs.values())
    require_rate(service.calls[3:], resumed_at, per_second=20, burst=2)

    apply(daemon, {**LIMIT, "concurrency": 1})
    service.hold("f0", "f1", "f2", "f3")
    jobs = submit_calls(daemon, "f0 f1 f2 f3")
    service.wait_for_active("f0")
    apply(daemon, {**LIMIT, "concurrency": 2})
    service.wait_for_active("f0", "f1")
    daemon.stepctl("limit", "delete", "partner")
    service.wait_for_active("f0", "f1", "f2", "f3")
    service.release()
    wait_for_all(daemon, jobs.values())


@case("Q5: a breaker stops the calls to a dead host and charges no waiter and closes by itself",
      PLUGINS)
def _(daemon):
    def with_pause(pause):
        return {**LIMIT, "per_key": {"key": "args.host", "concurrency": 1,
                                     "breaker": {"failures": 3, "pause": pause}}}

    service = start_with_service(daemon)
    apply(daemon, with_pause("1h"))
    service.outcome = lambda name: {"d": "retry", "r": "refused"}.get(name[0], "succeeded")
    storm = submit_calls(daemon, "d0", retry={"attempts_max": 1000})
    wait_for("the breaker opens", lambda: daemon.get(f"/v1/{PATH}")["open_breakers"] == 1)
    waiters = submit_calls(daemon, "d1 d2 d3", retry={"attempts_max": 1})
    wait_for_counts(daemon, PATH, running=0, waiting=4)
    daemon.kill()
    daemon.start()

    # Other hosts are called, and refusals do not open their breakers.
    wait_for_all(daemon, submit_calls(daemon, "r0 r1 r2 r3").values(), "failed")
    wait_for_all(daemon, submit_calls(daemon, "u0").values())
    limit = wait_for_counts(daemon, PATH, running=0, waiting=4)
    breaker = daemon.get(f"/v1/{PATH}?key=d")["keys"][0]["breaker"]
    require(limit["attention"] and (breaker["open"], breaker["failures"]) == (True, 3), limit)
    why = reason(daemon, waiters["d1"], "waiting_for_limit")
    require("breaker" in why["message"] and why["until"] == breaker["retry_at"], why)
    require(service.names("d") == ["d0"] * 3, service.names())

    # While the host is down, one call follows each pause.
    for job in waiters.values():
        daemon.stepctl("job", "pause", job)
    apply(daemon, with_pause("200ms"))
    wait_for("three trial calls", lambda: len(service.names("d")) >= 6)
    times = [one.at for one in service.calls if one.name == "d0"][2:]
    require(all(later - earlier >= 0.199 for earlier, later in zip(times, times[1:])), times)
    service.outcome = lambda name: "succeeded"
    for job in waiters.values():
        daemon.stepctl("job", "resume", job)
    wait_for_all(daemon, (storm | waiters).values())  # a waiter had only one attempt
    limit = wait_for_counts(daemon, PATH, running=0, waiting=0)
    require(not limit["attention"] and limit["open_breakers"] == 0, limit)


@case("L1 Q4: compensations go first and ignore the rate but not the concurrency", PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    apply(daemon, {**LIMIT, "concurrency": 1, "rate": "1/d", "burst": 4})
    sagas = submit_all(daemon, {
        name: {"steps": [call(name), step("gate", "wait.event", {"key": "never"})]}
        for name in ("s0", "s1")})
    for job in sagas.values():
        wait_for_step(daemon, job, "gate", "suspended")  # a job that waits holds no call permit
    service.hold("a0")
    jobs = submit_calls(daemon, "a0 a1 a2")
    service.wait_for_active("a0")
    daemon.stepctl("job", "cancel", sagas["s0"])
    wait_for_counts(daemon, PATH, running=1, waiting=3)
    require_in(jobs["a0"], reason(daemon, sagas["s0"], "waiting_for_limit")["message"])
    service.release()
    wait_for_state(daemon, jobs["a1"], "succeeded")

    # The rate is used up now.
    daemon.stepctl("job", "cancel", sagas["s1"])
    wait_for_all(daemon, sagas.values(), "cancelled")
    wait_for_counts(daemon, PATH, running=0, waiting=1)
    require(service.names()[2:] == ["a0", "undo s0", "a1", "undo s1"] and service.peak() == 1,
            service.calls)


@case("L1: the most specific limit applies to each call and also in a loop of a queued job",
      PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    limits = {"all": {"step": "*"}, "api": {}, "hooks": {"if": "args.url.contains('/hooks/')"},
              "other": {"step": "api.other"}, "other2": {"step": "api.other"}}
    apply(daemon, {"kind": "queue", "name": "serial", "concurrency": 1},
          *({**LIMIT, "name": name, "concurrency": 1, **more} for name, more in limits.items()))
    service.hold("all", "api", "hooks", "other")
    jobs = submit_all(daemon, {
        "all": {"steps": [call("all", "free.call")]},
        "api": {"steps": [call("api")]},  # without `url`, the condition counts as false
        "hooks": {"args": {"url": "/hooks/1"}, "steps": [call("hooks", url={"$ref": "/args/url"})]},
        "other": {"steps": [call("other", "api.other", url="/hooks/2")]}})
    service.wait_for_active(*jobs)
    for name in limits:
        holders = [each["job"] for each in daemon.get(f"/v1/limits/{name}")["holders"]]
        require(holders == ([jobs[name]] if name in jobs else []), f"{name} has {holders}")

    # The limit "all" is full, and does not hold up the loop's own step.
    loop = submit(daemon, {"queue": "serial", "steps": [
        call({"$ref": "/item"}) | {"for_each": "['x0', 'x1', 'x2']", "parallel": 3}]})
    wait_for_counts(daemon, "limits/api", running=1, waiting=3)
    require_in(["limit api", jobs["api"]], reason(daemon, loop, "waiting_for_limit")["message"])
    service.release()
    wait_for_all(daemon, (loop, *jobs.values()))
    require(service.peak("x") == 1 and shown(daemon, loop)["queue"] == "serial", service.calls)


if __name__ == "__main__":
    sys.exit(main())
