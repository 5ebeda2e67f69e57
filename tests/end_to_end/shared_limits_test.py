#!/usr/bin/env python3
"""The tenant `default` fails or is at its quota, and `calm`, which shares its limit, goes on."""

import sys

from case import case, main, require, require_in, step, submit, wait_for, wait_for_state
from held_calls import (
    PLUGINS, apply, call, reason, start_with_service, submit_all, wait_for_all, wait_for_counts,
)
from postgres import Cluster
from raw_worker import RawWorker

LIMIT = {"kind": "limit", "name": "partner", "step": "api.*"}
PATH = "limits/partner"
CALM = ("--tenant", "calm")
ONE_CALL = "[quotas.tenants.default]\ncalls_max = 1\n"


def job(name, kind="api.call", **fields):
    return {"steps": [call(name, kind) | {"retry": {"attempts_max": 1000}}], **fields}


def fill_quota(daemon, service):
    service.hold("busy")
    submit(daemon, job("busy", "free.call"))
    service.wait_for_active("busy")


def require_calm_is_called(daemon, service, name):
    submit(daemon, job(name), *CALM)
    wait_for(f"{name} is called", lambda: name in service.names())


@case("Q17: a breaker that one tenant has opened holds up no other tenant", PLUGINS)
def _(daemon):
    def wait_until_blocked(waiting):
        wait_for("the breaker is open", lambda: wait_for_counts(
            daemon, PATH, running=0, waiting=waiting)["open_breakers"])

    breaker = {"breaker": {"failures": 2, "pause": "1h"}}
    service = start_with_service(daemon)
    service.outcome = lambda name: "retry" if name.startswith("bad") else "succeeded"
    apply(daemon, {**LIMIT, **breaker, "per_key": {"key": "'host'", **breaker}})
    submit(daemon, job("bad"))
    wait_until_blocked(1)
    daemon.kill()
    daemon.start()

    require_calm_is_called(daemon, service, "in the pause")
    wait_until_blocked(1)
    service.hold("bad")
    daemon.stepctl("limit", "try", "partner")
    service.wait_for_active("bad")
    require_calm_is_called(daemon, service, "beside the trial")
    service.release()
    wait_until_blocked(1)

    # Once a second tenant has failed, the partner counts as down.
    require_calm_is_called(daemon, service, "bad too")
    wait_until_blocked(2)
    submit(daemon, job("third"), "--tenant", "third")
    wait_until_blocked(3)
    require(service.names("bad too") + service.names("third") == ["bad too"], service.names())


@case("Q12 L1: a step that waits for its quota holds no permit of a limit", PLUGINS, ONE_CALL)
def _(daemon):
    service = start_with_service(daemon)
    apply(daemon, {**LIMIT, "concurrency": 1})
    daemon.stepctl("limit", "pause", "partner")
    jobs = submit_all(daemon, {f"early {n}": job(f"early {n}") for n in range(6)})
    wait_for_counts(daemon, PATH, running=0, waiting=6)
    fill_quota(daemon, service)
    jobs |= submit_all(daemon, {f"late {n}": job(f"late {n}") for n in range(3)})

    daemon.stepctl("limit", "resume", "partner")

    require_calm_is_called(daemon, service, "calm")
    wait_for_counts(daemon, PATH, running=0, waiting=0)
    reason(daemon, jobs["early 5"], "waiting_for_quota")
    service.release()
    wait_for_all(daemon, jobs.values())
    require(service.names("early") == list(jobs)[:6], service.names())


@case("Q12 L1: a step starts although its quota and its limit are always busy", PLUGINS, ONE_CALL)
def _(daemon):
    service = start_with_service(daemon)
    apply(daemon, {**LIMIT, "concurrency": 1})
    service.hold("calm 1", "calm 2", "calm 3", "later")
    require_calm_is_called(daemon, service, "calm 1")
    limited = submit(daemon, job("limited"))
    submit_all(daemon, {n: job(f"calm {n}") for n in (2, 3)}, *CALM)
    wait_for_counts(daemon, PATH, running=1, waiting=3)
    service.hold("busy")
    submit_all(daemon, {name: job(name, "free.call") for name in ("busy", "later")})
    service.wait_for_active("busy", "calm 1")
    service.release("calm 1")
    service.wait_for_active("busy", "calm 2")

    service.release("busy")
    wait_for_counts(daemon, PATH, running=1, waiting=2)
    service.release("calm 2")

    service.wait_for_active("later", "calm 3")
    require("limited" in service.names(), service.names())
    wait_for_state(daemon, limited, "succeeded")
    service.release()


@case("Q12 N8: a host passes the jobs in a backlog that need another host", PLUGINS, ONE_CALL)
def _(daemon):
    service = start_with_service(daemon)
    daemon.stop()
    with Cluster(daemon) as cluster:
        cluster.add(plugins=("remote",))
        cluster.add(plugins=("demo",), config=ONE_CALL)
        blocked, free = cluster.start()
        fill_quota(blocked, service)
        older = submit_all(blocked, {n: job("older") for n in range(3)})

        newer = submit_all(free, {n: {"steps": [step("it", "demo.noop")]} for n in range(8)})

        wait_for_all(free, newer.values())
        require(not free.get("/v1/workers")["backlogs"], "the jobs seem to wait for a step type")
        service.release()
        wait_for_all(free, older.values())


@case("Q12 L1: a step of a worker returns its permit at the quota too", PLUGINS, ONE_CALL)
def _(daemon):
    service = start_with_service(daemon)
    worker = RawWorker(daemon.socket, {"shop.it": {"timeout_ms": 600_000}}, slots=3).join()
    apply(daemon, {**LIMIT, "step": "shop.it", "concurrency": 1})
    daemon.stepctl("limit", "pause", "partner")
    jobs = submit_all(daemon, {n: {"steps": [step("it", "shop.it", {"n": n})]} for n in range(5)})
    wait_for_counts(daemon, PATH, running=0, waiting=5)
    fill_quota(daemon, service)

    daemon.stepctl("limit", "resume", "partner")
    submit(daemon, ("shop.it", {"n": "calm"}), *CALM)

    calm = worker.take("call")
    require(calm["args"]["n"] == "calm", calm)
    worker.answer(calm)
    service.release()
    for _ in jobs:
        worker.answer(worker.take("call"))
    wait_for_all(daemon, jobs.values())


@case("Q12 A5: a job that waits for its quota meets its deadline", PLUGINS, ONE_CALL)
def _(daemon):
    service = start_with_service(daemon)
    apply(daemon, {"kind": "queue", "name": "mail", "concurrency": 5})
    fill_quota(daemon, service)
    backlog = submit_all(daemon, {n: job("backlog") for n in range(4)}
                         | {"queued": job("backlog", queue="mail", deadline="1h")})

    hurried = submit_all(daemon, {
        "plain": job("late", deadline="300ms"),
        "queued": job("late", deadline="300ms", queue="mail"),
        "delayed": job("late", deadline="300ms", delay="100ms")})

    for ended in wait_for_all(daemon, hurried.values(), "failed"):
        require_in("deadline", ended["reason"])
    mail = daemon.get("/v1/queues/mail")
    require((mail["granted"], mail["running"]) == (1, 0), mail)
    wait_for_state(daemon, backlog[3], "queued")
    reason(daemon, backlog["queued"], "waiting_for_quota")
    require(not daemon.get("/v1/workers")["backlogs"], "the jobs seem to wait for a step type")

    service.kill(daemon)
    config = daemon.place / "stepd.toml"
    config.write_text(config.read_text("utf-8").replace(ONE_CALL, ""), "utf-8")
    daemon.start()
    wait_for_all(daemon, backlog.values())
    service.release()


if __name__ == "__main__":
    sys.exit(main())
