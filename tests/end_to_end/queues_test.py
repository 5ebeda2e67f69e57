#!/usr/bin/env python3
"""Queues and delayed starts, through stepctl and the daemon, judged by the called server."""

import json
import sqlite3
import sys
import time
from datetime import datetime, timedelta, timezone

from case import (
    Daemon, case, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
    wait_for_step,
)
from held_calls import (
    PLUGINS, apply, call, end_waits, reason, require_rate, start_with_service, submit_all,
    wait_for_all, wait_for_counts,
)
from stores import back_up, restore

PER_ACCOUNT = {"key": "args.account", "concurrency": 1}
ACCOUNTS = {"kind": "queue", "name": "accounts", "per_key": PER_ACCOUNT}
SHOP = '[database.shop]\ndriver = "sqlite"\nfile = "shop.db"\n'


def queued(name, *steps, queue="accounts", **more):
    """A job of the account that is the first letter of `name`; by default it makes one call."""
    return {"name": name, "queue": queue, "args": {"account": name[0]},
            "steps": list(steps) or [call(name)], **more}


def submit_queued(daemon, names, *flags, **more):
    return submit_all(daemon, {name: queued(name, **more) for name in names.split()}, *flags)


def gate(key):
    return step("gate", "wait.event", {"key": key})


def instant(text):
    return datetime.fromisoformat(text.replace("Z", "+00:00"))


@case("Q1 Q2 Q3: jobs of an account run one at a time and in order across a kill", PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    apply(daemon, {**ACCOUNTS, "concurrency": 2})
    service.hold("a0 end", "b0 end")
    jobs = submit_all(daemon, {
        name: queued(name, call(f"{name} begin", step_id="begin"), call(f"{name} end"))
        for name in "a0 a1 a2 a3 b0 c0 b1 c1 b2 c2".split()})

    # The backlog of account a takes no place from b, and c waits for a place.
    for is_restarted in (False, True):
        if is_restarted:
            service.kill(daemon)
            daemon.start()
        service.wait_for_active("a0 end", "b0 end")
        queue = wait_for_counts(daemon, "queues/accounts", running=2, waiting=8)
        require({(each["job"], each["key"]) for each in queue["holders"]} ==
                {(jobs["a0"], "a"), (jobs["b0"], "b")}, queue)
        require({name[:2] for name in service.names()} == {"a0", "b0"}, service.names())
    waiter = shown(daemon, jobs["a1"])
    require((waiter["state"], waiter["queue"], waiter["steps"][0]["attempts"]) ==
            ("waiting", "accounts", 0), waiter)
    why = daemon.stepctl("job", "why", jobs["a1"]).stdout
    require_in(["queue accounts", '"a"', jobs["a0"]], why)
    require(jobs["b0"] not in why, f"another account's job is named: {why}")
    require_in([jobs["a0"], jobs["b0"]], reason(daemon, jobs["c0"], "waiting_for_queue")["message"])
    require_in(jobs["b0"], daemon.stepctl("queue", "show", "accounts").stdout)
    tagged = daemon.stepctl("-q", "job", "list", "--tag", "queue=accounts").stdout.split()
    require(set(tagged) == set(jobs.values()), tagged)

    daemon.stepctl("job", "cancel", jobs["a1"])
    wait_for_state(daemon, jobs.pop("a1"), "cancelled")
    daemon.stepctl("job", "priority", jobs["a3"], "100")
    service.release()
    end_waits(daemon, jobs["a0"], jobs["b0"])
    wait_for_all(daemon, jobs.values())

    for account, order in (("a", "0 3 2"), ("b", "0 1 2"), ("c", "0 1 2")):
        expected = [f"{account}{n} {part}" for n in order.split() for part in ("begin", "end")]
        if account != "c":
            expected.insert(1, f"{account}0 end")  # the call that the kill interrupted
        require(service.names(account) == expected, service.names(account))
    begun = set()
    for name, part in map(str.split, service.names()):
        (begun.add if part == "begin" else begun.discard)(name)
        require(len(begun) <= 2 and service.peak() == 2, service.names())
    require(wait_for_counts(daemon, "queues/accounts", 0, 0)["keys"] == [], "a key is left")


@case("Q4 Q7: a queue keeps its rate and pause across a kill and changes with a backlog", PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    queue = {"kind": "queue", "name": "accounts"}
    apply(daemon, {**queue, "rate": "1/d", "burst": 3,
                   "per_key": {"key": "args.account", "rate": "1/h", "burst": 2}})
    first = submit_queued(daemon, "a0 a1 a2 b0 b1")
    wait_for_all(daemon, (first[name] for name in ("a0", "a1", "b0")))
    daemon.kill()
    daemon.start()
    first |= submit_queued(daemon, "c0")
    wait_for_counts(daemon, "queues/accounts", running=0, waiting=3)
    for name, span in (("a2", timedelta(hours=1)), ("b1", timedelta(days=1))):
        until = instant(reason(daemon, first[name], "waiting_for_queue")["until"])
        wait = until - instant(shown(daemon, first["a0"])["created_at"])
        require(span <= wait < span + timedelta(minutes=5), f"{name} waits for {wait}")
    require(sorted(service.names()) == ["a0", "a1", "b0"], service.names())

    # Neither apply nor a restart ends a pause.
    daemon.stepctl("queue", "pause", "accounts")
    apply(daemon, {**queue, "rate": "20/s", "burst": 2})
    more = submit_queued(daemon, "d0 d1 d2 d3 d4")
    daemon.kill()
    daemon.start()
    require(wait_for_counts(daemon, "queues/accounts", 0, 8)["paused"], "it is not paused")
    require_in("paused", daemon.stepctl("job", "why", more["d0"]).stdout)
    require(len(service.calls) == 3, service.names())
    resumed_at = time.monotonic()
    daemon.stepctl("queue", "resume", "accounts")
    wait_for_all(daemon, (first | more).values())
    require_rate(service.calls[3:], resumed_at, per_second=20, burst=2)

    apply(daemon, {**queue, "concurrency": 1})
    service.hold(*"e0 e1 e2 e3 e4 e5".split())
    last = submit_queued(daemon, "e0 e1 e2 e3 e4 e5")
    service.wait_for_active("e0")
    apply(daemon, {**queue, "concurrency": 3})
    service.wait_for_active("e0", "e1", "e2")
    apply(daemon, {**queue, "concurrency": 2})
    service.release("e0")
    wait_for_state(daemon, last["e0"], "succeeded")
    wait_for_counts(daemon, "queues/accounts", running=2, waiting=3)
    service.release("e1")
    service.wait_for_active("e2", "e3")
    daemon.stepctl("queue", "delete", "accounts", "--force")
    service.wait_for_active("e2", "e3", "e4", "e5")
    service.release()
    wait_for_all(daemon, last.values())


@case("Q6: each overlap policy decides about the jobs that find their key full", PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    outcomes = {"queue_all": ["succeeded", "succeeded", "succeeded"],
                "queue_one": ["succeeded", "succeeded", "cancelled"],
                "skip": ["succeeded", "cancelled", "cancelled"],
                "cancel": ["cancelled", "cancelled", "succeeded"]}
    apply(daemon, *({**ACCOUNTS, "name": name, "overlap": name} for name in outcomes))
    service.hold("undo cancel 0")
    jobs = {name: [submit(daemon, queued("a", call(f"{name} 0"), gate(name), queue=name))]
            for name in outcomes}
    for name, ids in jobs.items():
        wait_for_step(daemon, ids[0], "gate", "suspended")
        ids += [submit(daemon, queued("a", call(f"{name} {n}"), queue=name)) for n in (1, 2)]
        wait_for_state(daemon, submit(daemon, queued("b", queue=name)), "succeeded")

    # The newest job starts only once the one that it replaces is rolled back.
    service.wait_for_active("undo cancel 0")
    service.kill(daemon)
    daemon.start()
    reason(daemon, jobs["cancel"][0], "request_in_doubt")
    daemon.stepctl("job", "retry", jobs["cancel"][0], "it")
    service.wait_for_active("undo cancel 0")
    for name, waiting in (("queue_all", 2), ("queue_one", 1), ("skip", 0), ("cancel", 1)):
        wait_for_counts(daemon, f"queues/{name}", running=1, waiting=waiting)
        require(service.names(name) == [f"{name} 0"], service.names())
    service.release()
    for name, states in outcomes.items():
        daemon.stepctl("event", "send", name)
        for number, (job, state) in enumerate(zip(jobs[name], states)):
            ended = wait_for_state(daemon, job, state)
            require(state == "succeeded" or "overlap" in ended["reason"], ended)
            has_run = number == 0 or state == "succeeded"
            require((f"{name} {number}" in service.names()) == has_run, service.names())

    # A dropped sub-workflow is an error that its parent can catch.
    apply(daemon, {"kind": "workflow", "name": "part", "queue": "skip", "steps": [gate("part")]})
    part = {"workflow": "part", "args": {"account": "s"}}
    wait_for_step(daemon, submit(daemon, part), "gate", "suspended")
    parent = submit(daemon, {"steps": [
        {"id": "it", **part, "catch": {"output": {"$ref": "/error/code"}}}]})
    caught = wait_for_state(daemon, parent, "succeeded")["output"]
    require(caught == "overlap", caught)

    # A job past its pivot cannot be cancelled. It keeps its key while it is parked.
    parked = submit(daemon, queued("p", call("p0") | {"pivot": True}, step("no", "demo.refuse"),
                                   queue="cancel"))
    wait_for_state(daemon, parked, "parked")
    newer = submit(daemon, queued("p1", queue="cancel"))
    require_in(parked, reason(daemon, newer, "waiting_for_queue")["message"])
    daemon.stepctl("job", "skip", parked, "no", "--reason", "done by hand")
    wait_for_all(daemon, (parked, newer))


@case("K1: a delayed job starts at its time across a kill and its deadline counts from then",
      PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    apply(daemon, ACCOUNTS)
    submitted_at = time.monotonic()
    run_at = datetime.now(timezone(timedelta(hours=5, minutes=30))) + timedelta(seconds=2)
    # If the kill hits its call, a job of the serial queue would wait out that request.
    apply(daemon, {"kind": "queue", "name": "paced", "rate": "100/s"})
    soon = [submit(daemon, queued("delay", queue="paced"), "--delay", "2s"),
            submit(daemon, {"steps": [call("run_at")]}, "--run-at", run_at.isoformat())]
    late = submit_all(daemon, {
        "retried": queued("a0", delay="30d", deadline="1h"),
        "cancelled": queued("a1", run_at="2100-01-01T00:00:00+01:00"),
        "expires": {"delay": "1s", "deadline": "500ms", "steps": [gate("never")]},
        "past": queued("a2", run_at="2001-01-01T00:00:00Z", deadline="1h")})
    wait_for_state(daemon, late["past"], "succeeded")  # the delayed jobs do not hold its key
    daemon.kill()
    daemon.start()

    wait_for_all(daemon, soon)
    require(all(one.at - submitted_at >= 1.99 for one in service.calls if one.name != "a2"),
            f"submitted at {submitted_at}: {service.calls}")
    require(instant(shown(daemon, soon[1])["run_at"]) == run_at, shown(daemon, soon[1]))
    expired = wait_for_state(daemon, late["expires"], "failed", "compensated")
    lifetime = instant(expired["settled_at"]) - instant(expired["created_at"])
    require("deadline" in expired["reason"] and lifetime.total_seconds() >= 1.499, expired)
    until = reason(daemon, late["cancelled"], "delayed")["until"]
    require(instant(until) == instant("2099-12-31T23:00:00Z"), until)
    require(shown(daemon, late["retried"])["state"] == "waiting", "it does not wait")

    daemon.stepctl("job", "retry", late["retried"])
    wait_for_state(daemon, late["retried"], "succeeded")
    daemon.stepctl("job", "cancel", late["cancelled"])
    wait_for_state(daemon, late["cancelled"], "cancelled")
    require("a1" not in service.names(), service.names())
    daemon.stepctl("job", "rerun", late["cancelled"], "--wait")
    daemon.stepctl("job", "undo", late["retried"], "--wait")
    require(service.names()[-2:] == ["a1", "undo a0"], service.names())


@case("Q1 F7: bodies and sub-workflows share the permit of their job and take no other", PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    inner = {"kind": "workflow", "name": "inner", "queue": "accounts",
             "steps": [call({"$ref": "/args/name"})]}
    outer = {"kind": "workflow", "name": "outer", "queue": "accounts", "steps": [
        {"id": "each", "for_each": "args.names", "parallel": 2, "workflow": "inner",
         "args": {"account": {"$ref": "/args/inner_account"}, "name": {"$ref": "/item"}}}]}
    apply(daemon, ACCOUNTS, {**ACCOUNTS, "name": "other"}, inner, outer)

    def submit_outer(account, inner_account, *names):
        return submit(daemon, {"workflow": "outer", "args": {
            "account": account, "inner_account": inner_account, "names": names}})

    service.hold("a0", "a1")
    holder = submit_outer("a", "a", "a0", "a1")
    service.wait_for_active("a0", "a1")
    waiter = submit(daemon, {"workflow": "inner", "args": {"account": "a", "name": "a2"}})
    wait_for_counts(daemon, "queues/accounts", running=1, waiting=1)
    daemon.stepctl("job", "submit", "--workflow", "inner", "--queue", "other", "--wait",
                   "--args", '{"account": "a", "name": "elsewhere"}')
    nested = wait_for_state(daemon, submit_outer("b", "a", "b0"), "failed", "compensated")
    require_in("nested_queue", json.dumps(nested))
    refused = daemon.stepctl("apply", "-", given=json.dumps({**inner, "queue": "other"}),
                             check=False)
    require(refused.returncode == 1 and "nest" in refused.stderr, refused)
    service.release()
    wait_for_all(daemon, (holder, waiter))
    require(service.names("b") == [] and service.calls[-1].active == ["a2"], service.calls)

    # Without a queue of its own, a job's sub-workflows each take a permit, also to be undone.
    service.hold("c0")
    loop = {**outer["steps"][0], "args": {"account": "c", "name": {"$ref": "/item"}}}
    free = submit(daemon, {"args": {"names": ["c0", "c1"]},
                           "steps": [loop, step("no", "demo.refuse")]})
    wait_for_counts(daemon, "queues/accounts", running=1, waiting=1)
    first, second = (each["id"] for each in daemon.get(f"/v1/jobs/{free}/children")["children"])
    require_in(first, reason(daemon, second, "waiting_for_queue")["message"])
    service.release()
    wait_for_state(daemon, free, "compensated")
    require(service.peak("c") == service.peak("undo c") == 1, service.calls)
    daemon.stepctl("job", "undo", holder, "--wait")
    require(sorted(service.names("undo")) == ["undo a0", "undo a1", "undo c0", "undo c1"],
            service.names())
    wait_for_counts(daemon, "queues/accounts", running=0, waiting=0)


@case("Q1 V6: deliveries and prepared jobs and reruns and undos wait in the queue",
      (*PLUGINS, "sqlite"), SHOP)
def _(daemon):
    service = start_with_service(daemon)
    apply(daemon, ACCOUNTS,
          {"kind": "workflow", "name": "book", "queue": "accounts",
           "steps": [call({"$ref": "/args/name"})]},
          {"kind": "subscription", "name": "bookings", "type": "shop.booked",
           "job": {"workflow": "book", "args": {"$ref": "/args/body"}}})
    names = [f"m{number}" for number in range(12)]
    service.hold("m0")
    for body in [{"name": "no account"}, *({"account": "m", "name": name} for name in names)]:
        daemon.ask("POST", "/v1/messages", json.dumps({"type": "shop.booked", "body": body}))
    service.wait_for_active("m0")
    service.kill(daemon)
    daemon.start()
    service.wait_for_active("m0")
    service.release()
    end_waits(daemon, daemon.get("/v1/queues/accounts")["holders"][0]["job"])
    wait_for("all are delivered", lambda: len(service.calls) >= 13)
    require(service.names() == ["m0", *names] and service.peak() == 1, service.calls)
    dead = wait_for("a dead letter", lambda: daemon.get("/v1/dead-letters")["letters"])
    require([each["error"]["code"] for each in dead] == ["bad_arguments"], dead)

    with sqlite3.connect(daemon.place / "shop.db") as shop:
        shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
    prepared = submit(daemon, queued("a2", transaction={"database": "shop", "check_after": "1h"}))
    done = submit_queued(daemon, "a0 a1")
    wait_for_all(daemon, done.values())  # a prepared job does not hold its key
    holder = submit(daemon, queued("a", gate("go")))
    wait_for_step(daemon, holder, "gate", "suspended")
    daemon.ask("POST", f"/v1/jobs/{prepared}:submit", '{"verified": true}')
    wait_for_counts(daemon, "queues/accounts", running=1, waiting=1)
    rerun, undo = (daemon.stepctl("-q", "job", *verb, done[name]).stdout.strip()
                   for verb, name in ((["rerun", "--again"], "a0"), (["undo"], "a1")))
    wait_for_counts(daemon, "queues/accounts", running=1, waiting=3)
    require(service.names()[13:] == ["a0", "a1"], service.names())
    daemon.stepctl("event", "send", "go")
    wait_for_all(daemon, (prepared, rerun))
    wait_for_state(daemon, undo, "compensated")
    require(service.names()[15:] == ["undo a1", "a2", "a0"], service.names())


@case("Q1 Q2 D5: each tenant's queue keeps its holders and waiters through retention and a restore",
      PLUGINS, '[retention]\nsucceeded = "1s"\nunsuccessful = "1s"\n')
def _(daemon):
    service = start_with_service(daemon)
    acme = ("--tenant", "acme")
    apply(daemon, ACCOUNTS)
    apply(daemon, {**ACCOUNTS, "per_key": {**PER_ACCOUNT, "concurrency": 2}}, flags=acme)
    service.hold("a1", "acme0", "acme1")
    jobs = submit_queued(daemon, "a0 a1 a2 a3 a4")
    jobs |= submit_queued(daemon, "acme0 acme1 acme2", *acme)
    service.wait_for_active("a1", "acme0", "acme1")
    daemon.stepctl(*acme, "queue", "pause", "accounts")
    daemon.stepctl("job", "cancel", jobs["a2"])
    for name in ("a0", "a2"):
        wait_for(f"{name} is removed",
                 lambda: daemon.ask("GET", f"/v1/jobs/{jobs[name]}")[0] == 404)
    backup = back_up(daemon)
    service.kill(daemon)

    (daemon.place / "copy").mkdir()
    copy = Daemon(daemon.build, daemon.place / "copy", ["--config", daemon.place / "stepd.toml"],
                  daemon.place / "plugins")
    restore(copy, backup)
    try:
        copy.start()
        service.wait_for_active("a1", "acme0", "acme1")
        require(not wait_for_counts(copy, "queues/accounts", 1, 2)["paused"], "it is paused")
        wait_for_counts(copy, "queues/accounts", 2, 1, tenant="acme")
        service.release()
        end_waits(copy, jobs["a1"])
        end_waits(copy, jobs["acme0"], jobs["acme1"], flags=acme)
        wait_for_counts(copy, "queues/accounts", 0, 0)
        require([name for name in service.names() if len(name) == 2] ==
                ["a0", "a1", "a1", "a3", "a4"], service.names())
        copy.stepctl("queue", "delete", "accounts")
        wait_for_counts(copy, "queues/accounts", 0, 1, tenant="acme")
        copy.stepctl(*acme, "queue", "resume", "accounts")
        wait_for_counts(copy, "queues/accounts", 0, 0, tenant="acme")
        require(service.names()[-1] == "acme2", service.names())
    finally:
        copy.kill()


@case("Q6: a subscription's job that overlap drops is no dead letter", PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    apply(daemon, {**ACCOUNTS, "overlap": "skip"},
          {"kind": "workflow", "name": "book", "queue": "accounts", "steps": [call("book")]},
          {"kind": "subscription", "name": "bookings", "type": "shop.booked",
           "job": {"workflow": "book", "args": {"$ref": "/args/body"}}})
    service.hold("book")
    for _ in range(2):
        daemon.ask("POST", "/v1/messages", '{"type": "shop.booked", "body": {"account": "a"}}')
    wait_for("one is dropped", lambda: daemon.get("/v1/jobs?state=cancelled")["jobs"])
    require(daemon.get("/v1/dead-letters")["letters"] == [], "the drop made a dead letter")
    types = {each["type"] for each in daemon.get("/v1/messages")["messages"]}
    require(types == {"shop.booked"}, types)
    service.release()


if __name__ == "__main__":
    sys.exit(main())
