#!/usr/bin/env python3
"""Work reaches a queue in the order in which it was committed, judged by the called server."""

import json
import sqlite3
import sys

from case import case, main, require, require_in, step, submit, wait_for, wait_for_state
from held_calls import (
    PLUGINS, apply, call, start_with_service, submit_all, wait_for_all, wait_for_counts,
)
from postgres import Cluster

SHOP = '[database.shop]\ndriver = "sqlite"\nfile = "shop.db"\n'
NAMED = [call({"$ref": "/args/name"})]
# These of five versions run if all arrive while their queue is paused.
SURVIVORS = {"queue_all": "01234", "queue_one": "01", "skip": "0", "cancel": "4", "debounce": "4"}


def queue(overlap, **numbers):
    quiet = {"debounce": {"quiet": "10ms"}} if overlap == "debounce" else {}
    return {"kind": "queue", "name": overlap, "overlap": overlap, **quiet,
            **(numbers or {"per_key": {"key": "args.doc", "concurrency": 1}})}


def version(overlap, name, doc=0, **fields):
    return {"queue": overlap, "args": {"doc": doc, "name": name}, "steps": NAMED, **fields}


def post(daemon, path, body=None):
    status, text = daemon.ask("POST", f"/v1/{path}", json.dumps(body or {}))
    require(status < 300, text)
    return json.loads(text)


def pause_queues(daemon, *overlaps):
    apply(daemon, *map(queue, overlaps))
    for overlap in overlaps:
        post(daemon, f"queues/{overlap}:pause")


def drain(daemon, overlap):
    post(daemon, f"queues/{overlap}:resume")
    wait_for_counts(daemon, f"queues/{overlap}", running=0, waiting=0)


def require_dropped(daemon, job):
    require_in("overlap", wait_for_state(daemon, job, "cancelled")["reason"])


def open_shop(daemon):
    shop = sqlite3.connect(daemon.place / "shop.db", timeout=60)
    shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
    return shop


def share_keys_with_clients(daemon, shop, service):
    def job(key, name=None, **fields):
        return {"key": key, "args": {"name": name or key}, "steps": NAMED, **fields}

    def needing_attention():
        jobs = daemon.get("/v1/jobs?attention=true")["jobs"]
        return {each["name"]: each["id"] for each in jobs}

    submit(daemon, job("unique client"))
    rows = [job("unique client"), job("unique row"), job("unique row", "unique other"),
            job("unique mended", deadline="soon")]
    with shop:
        shop.executemany("INSERT INTO stepd_outbox (id, kind, content) VALUES (?, 'job', ?)",
                         [(f"unique-{at}", json.dumps(row)) for at, row in enumerate(rows)])
    wait_for("two rows are refused", lambda: len(needing_attention()) == 2)
    held = needing_attention()
    require_in("key_taken", daemon.stepctl("job", "why", held["stepd.submit"]).stdout)
    daemon.stepctl("job", "cancel", held.pop("stepd.submit"))
    require(post(daemon, "jobs", job("unique row"))["existing"], "the row has not taken its key")
    service.outcome = lambda name: "refused" if name == "unique mended" else "succeeded"
    daemon.stepctl("job", "resolve", *held.values(), "job", "--reason", "mended",
                   "--output", json.dumps(job("unique mended") | {"name": "mended"}))
    wait_for("the failure of a committed job needs attention (P16)",
             lambda: [*needing_attention()] == ["mended"])
    ran = sorted(service.names("unique"))
    require(ran == ["unique client", "unique mended", "unique row"], ran)


@case("Q16: the jobs of an outbox keep their order under every overlap policy",
      (*PLUGINS, "sqlite"), SHOP + "outbox = true\n")
def _(daemon):
    def write_rows():
        with shop:
            shop.executemany("INSERT INTO stepd_outbox (id, kind, content) VALUES (?, 'job', ?)",
                             [(f"row-{at}", json.dumps(row)) for at, row in enumerate(rows)])
        wait_for("the rows are fetched",
                 lambda: not shop.execute("SELECT 1 FROM stepd_outbox").fetchall())

    service = start_with_service(daemon)
    pause_queues(daemon, *SURVIVORS)
    apply(daemon, {"kind": "workflow", "name": "index", "queue": "queue_all", "steps": NAMED})
    rows = [version("debounce", "refused", deadline="soon")]
    rows += [version(overlap, f"{overlap} {doc} {number}", doc)
             for overlap in SURVIVORS for doc in range(3) for number in range(5)]
    rows[2] = {"workflow": "index", "args": rows[2]["args"]}
    for at in range(1, len(rows), 2):
        rows[at]["key"] = f"key-{at}"
    rows += rows[1::2]  # A key that is repeated starts nothing (P15).
    shop = open_shop(daemon)
    write_rows()
    daemon.kill()
    daemon.start()
    write_rows()  # The application's database has been restored.

    held, = wait_for("a row is refused", lambda: daemon.get("/v1/jobs?attention=true")["jobs"])
    daemon.stepctl("job", "resolve", held["id"], "job", "--reason", "mended",
                   "--output", json.dumps(version("debounce", "mended")))
    wait_for_state(daemon, held["id"], "succeeded")
    for overlap, numbers in SURVIVORS.items():
        drain(daemon, overlap)
        for doc in range(3):
            ran = "".join(name[-1] for name in service.names(f"{overlap} {doc}"))
            require(ran == numbers, f"{overlap} ran the versions {ran} of document {doc}")
    path = "/v1/jobs?name=sqlite.start&state=succeeded&limit=200"
    wait_for("all deliveries end", lambda: len(daemon.get(path)["jobs"]) == len(rows))
    share_keys_with_clients(daemon, shop, service)


@case("Q16: a prepared job takes its place at its submit or else at its acceptance",
      (*PLUGINS, "sqlite"), SHOP)
def _(daemon):
    service = start_with_service(daemon)
    shop = open_shop(daemon)
    for overlap, expected in (("debounce", ["slow"]), ("cancel", ["slow"]),
                              ("queue_all", ["silent", "quick", "slow"])):
        apply(daemon, queue(overlap, concurrency=1))
        post(daemon, f"queues/{overlap}:pause")
        silent, slow, quick = (
            post(daemon, "jobs", version(overlap, name,
                                         transaction={"database": "shop", "check_after": "1h"}))
            for name in ("silent", "slow", "quick"))
        with shop:
            shop.execute("INSERT INTO stepd_once VALUES (?, '', 'done', NULL, ?, 0, 0)",
                         (silent["execute_key"], silent["id"]))

        for job in quick, slow:
            post(daemon, f"jobs/{job['id']}:submit", {"verified": True})
        daemon.stepctl("job", "check", silent["id"], "--wait", "50s")

        service.calls.clear()
        drain(daemon, overlap)
        require(service.names() == expected, f"{overlap} ran {service.names()}")


@case("Q16 A11: a replay or rerun replaces no newer job and says if it has new keys", PLUGINS)
def _(daemon):
    def publish(overlap, name):
        post(daemon, "messages", {"type": f"doc.{overlap}", "body": {"doc": 0, "name": name}})

    def fail(overlap, *names):
        for count, name in enumerate(names, start=1):
            publish(overlap, name)
            wait_for("it is dead", lambda: daemon.get("/v1/dead-letters")["total"] == count)
        return daemon.get("/v1/dead-letters")["letters"][::-1]

    service = start_with_service(daemon)
    for overlap in "debounce", "cancel":
        apply(daemon, queue(overlap),
              {"kind": "workflow", "name": overlap, "queue": overlap, "steps": NAMED},
              {"kind": "subscription", "name": overlap, "type": f"doc.{overlap}",
               "job": {"workflow": overlap, "args": {"$ref": "/args/body"}}})
        service.outcome = lambda name: "refused"
        first, second = fail(overlap, "v1", "v2")
        service.outcome = lambda name: "succeeded"
        service.calls.clear()
        service.hold("v3")
        post(daemon, f"queues/{overlap}:pause")
        publish(overlap, "v3")

        replay = post(daemon, f"dead-letters/{first['number']}:replay")
        require_dropped(daemon, replay["job"])
        anew = post(daemon, f"dead-letters/{second['number']}:replay", {"latest": True})
        require(not replay["new_keys"] and not anew["new_keys"], [replay, anew])
        post(daemon, f"queues/{overlap}:resume")
        service.wait_for_active("v3")
        again = daemon.stepctl("job", "rerun", "--again", first["job"])
        require_in("new idempotency keys", again.stderr)
        require_dropped(daemon, again.stdout.strip())
        service.release()
        drain(daemon, overlap)
        require(service.names() == ["v3"], service.names())

    # These jobs are compensated. Of their replays, the newest work stays.
    service.outcome = lambda name: "succeeded" if name.startswith("undo") else "failed"
    first, *_ = fail("debounce", "v4", "v5", "v6")
    service.outcome = lambda name: "succeeded"
    service.calls.clear()
    post(daemon, "queues/debounce:pause")
    require_in("keys", daemon.stepctl("message", "replay", first["number"], "--latest").stderr)
    require_in("new idempotency keys repeat the effects of 2 jobs",
               daemon.stepctl("message", "replay-all", "--expect", "2").stderr)
    drain(daemon, "debounce")
    require(service.names() == ["v6"], service.names())


@case("Q16: a bulk resume or rerun sends the oldest job to its queue first", PLUGINS)
def _(daemon):
    def act(verb, **more):
        return post(daemon, "jobs:act", {"verb": verb, "filter": {}, "expect": 4, **more})["jobs"]

    service = start_with_service(daemon)
    pause_queues(daemon, "queue_all")
    jobs = submit_all(daemon, {name: version("queue_all", name) for name in "abcd"})
    act("pause")
    post(daemon, "queues/queue_all:resume")

    act("resume")
    wait_for_all(daemon, jobs.values())
    reruns = act("rerun", again=True)
    wait_for_all(daemon, [each["job"] for each in reruns])

    require("".join(service.names()) == "abcdabcd", service.names())
    require([(each["id"], each["new_keys"]) for each in reruns]
            == [(jobs[name], True) for name in "dcba"], reruns)


@case("Q16 N2: the newest job stays whichever host accepts it or reruns an older one", ("demo",))
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        hosts = cluster.start()
        for overlap in "debounce", "cancel":
            pause_queues(hosts[0], overlap)
            job = version(overlap, "it", steps=[step("it", "demo.noop")])
            *older, newest = (submit(hosts[number % 2], job) for number in range(3))
            for host, each in zip(reversed(hosts), older):
                require_dropped(host, each)
                require_dropped(host, post(host, f"jobs/{each}:rerun")["job"])
            drain(hosts[1], overlap)
            wait_for_state(hosts[1], newest, "succeeded")


if __name__ == "__main__":
    sys.exit(main())
