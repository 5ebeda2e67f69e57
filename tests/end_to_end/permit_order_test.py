#!/usr/bin/env python3
"""Which waiter of a queue or limit goes next, judged by the called server."""

import json
import sqlite3
import sys

from case import case, main, require, require_in, step, submit, wait_for, wait_for_state
from held_calls import (
    PLUGINS, apply, call, reason, start_with_service, submit_all, wait_for_all, wait_for_counts,
)
from stores import edit_store

LIMIT = {"kind": "limit", "name": "partner", "step": "api.*"}
QUEUE = {"kind": "queue", "name": "accounts"}
OUTBOX = '[database.shop]\ndriver = "sqlite"\nfile = "shop.db"\noutbox = true\n'


def submit_keyed(daemon, names, **fields):
    """One job for each name, whose key for a queue and a limit is the name's first letter."""
    return submit_all(daemon, {
        name: {"args": {"key": name[0]}, "steps": [call(name, key=name[0])], **fields}
        for name in names.split()})


def check_turns(daemon, owner, per_key, expected, **fields):
    path = f"{owner['kind']}s/{owner['name']}"
    service = start_with_service(daemon)
    apply(daemon, {**owner, "concurrency": 1,
                   "per_key": {"key": "args.key", "concurrency": per_key}})
    service.hold("a0")
    jobs = submit_keyed(daemon, "a0", **fields)
    service.wait_for_active("a0")
    for count, name in enumerate("a1 a2 a3 b0 b1 b2 b3 c0".split(), start=1):
        jobs |= submit_keyed(daemon, name, **fields)
        wait_for_counts(daemon, path, running=1, waiting=count)
    code = f"waiting_for_{owner['kind']}"
    require_in("keys take turns", reason(daemon, jobs["c0"], code)["message"])
    service.release()
    wait_for_all(daemon, jobs.values())
    require(service.names() == expected.split(), service.names())


@case("Q9: the keys of a full queue take turns", PLUGINS)
def _(daemon):
    check_turns(daemon, QUEUE, 1, "a0 b0 c0 a1 b1 a2 b2 a3 b3", queue="accounts")


@case("Q9: the keys of a full limit take turns although each key has room", PLUGINS)
def _(daemon):
    check_turns(daemon, LIMIT, 100, "a0 a1 a2 b0 c0 a3 b1 b2 b3")


@case("Q2 Q9: one point of priority passes a backlog of an hour and the turns of keys", PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    apply(daemon, {**QUEUE, "concurrency": 1, "per_key": {"key": "args.key", "concurrency": 1}})
    daemon.stepctl("queue", "pause", "accounts")
    jobs = submit_keyed(daemon, "a0 a1 b0 b1", queue="accounts")
    wait_for_counts(daemon, "queues/accounts", running=0, waiting=4)
    daemon.kill()
    edit_store(daemon, "UPDATE permit SET since = since - 3600000000, turn = turn - 3600000000")
    daemon.start()
    jobs |= submit_keyed(daemon, "b2 b3", queue="accounts", priority=1)
    wait_for_counts(daemon, "queues/accounts", running=0, waiting=6)
    require_in("a higher priority goes first",
               reason(daemon, jobs["a0"], "waiting_for_queue")["message"])
    daemon.stepctl("queue", "resume", "accounts")
    wait_for_all(daemon, jobs.values())
    require(service.names() == "b2 b3 a0 b0 a1 b1".split(), service.names())


@case("Q5: calls that have failed before do not take the trial from a new call", PLUGINS)
def _(daemon):
    def with_pause(pause):
        return {**LIMIT, "breaker": {"failures": 5, "pause": pause}}

    service = start_with_service(daemon)
    apply(daemon, with_pause("1h"))
    service.outcome = lambda name: "retry" if name[0] == "b" else "succeeded"
    bad = [f"b{number}" for number in range(5)]
    service.hold(*bad)
    submit_all(daemon, {name: {"steps": [call(name) | {"retry": {"attempts_max": 1000}}]}
                        for name in bad})
    service.wait_for_active(*bad)
    service.release()
    wait_for("the breaker opens", lambda: daemon.get("/v1/limits/partner")["breaker"]["open"])
    wait_for_counts(daemon, "limits/partner", running=0, waiting=5)
    good = submit_keyed(daemon, "good")["good"]
    wait_for_counts(daemon, "limits/partner", running=0, waiting=6)
    before = len(service.calls)
    apply(daemon, with_pause("10ms"))
    wait_for_state(daemon, good, "succeeded")
    require(service.names()[before] == "good", service.names())


@case("Q1: a key that an earlier release has spelled 42.0 stays one key while it is busy", PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    apply(daemon, {**QUEUE, "per_key": {"key": "args.key", "concurrency": 1}})
    steps = [step("await", "wait.event", {"key": "go"})]
    holder = submit(daemon, {"queue": "accounts", "args": {"key": "42.0"}, "steps": steps})
    wait_for_counts(daemon, "queues/accounts", running=1, waiting=0)

    job = submit(daemon, {"queue": "accounts", "args": {"key": 42.0}, "steps": [call("next")]})

    require_in(holder, reason(daemon, job, "waiting_for_queue")["message"])
    daemon.stepctl("event", "send", "go")
    wait_for_state(daemon, job, "succeeded")
    require(service.names() == ["next"], service.names())


@case("L1: a paused limit stops neither the outbox nor a database command",
      ("demo", "sqlite"), OUTBOX)
def _(daemon):
    daemon.start()
    apply(daemon, {"kind": "limit", "name": "database", "step": "sqlite.*", "concurrency": 1})
    daemon.stepctl("limit", "pause", "database")
    shop = sqlite3.connect(daemon.place / "shop.db", isolation_level=None)
    shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
    users = submit(daemon, {"name": "outbox", "steps": [
        step("it", "sqlite.sql", {"database": "shop", "statements": [{"sql": "SELECT 1"}]})]})
    reason(daemon, users, "waiting_for_limit")
    daemon.kill()
    daemon.start()
    shop.execute("INSERT INTO stepd_outbox (id, kind, content) VALUES ('1', 'job', ?)",
                 (json.dumps({"name": "mail", "steps": [step("it", "demo.noop")]}),))
    wait_for("the row's job succeeds",
             lambda: daemon.get("/v1/jobs?name=mail&state=succeeded")["jobs"])
    wait_for_counts(daemon, "limits/database", running=0, waiting=1)


if __name__ == "__main__":
    sys.exit(main())
