#!/usr/bin/env python3
"""Messages with one correlation id are handled one after the other."""

import collections
import json
import shutil
import sys

from broker_servers import Redis
from case import case, main, require, require_in, shown, step, wait_for, wait_for_state
from postgres import Cluster
from recorder import Recorder

# Each job waits for the event that is named like its message.
HELD = [step("it", "wait.event", {"key": {"$ref": "/args/id"}})]


def apply(daemon, *definitions):
    daemon.stepctl("apply", "-", given=json.dumps(definitions))


def subscription(message_type, workflow="sync", **fields):
    return {"kind": "subscription", "name": f"{workflow}-{message_type}", "type": message_type,
            "job": {"workflow": workflow}, **fields}


def workflow(name="sync", steps=HELD, **fields):
    return {"kind": "workflow", "name": name, "steps": steps, **fields}


def publish(daemon, message_type, name, correlation="order-7"):
    """Returns the job of the message's first delivery."""
    daemon.stepctl("message", "publish", message_type, "{}", "--id", name,
                   *(("--correlation", correlation) if correlation else ()))
    return daemon.get(f"/v1/messages/{name}")["letters"][0]["job"]


def reason(daemon, job):
    return daemon.get(f"/v1/jobs/{job}/why")["reasons"][0]


def wait_until_called(daemon, *jobs):
    for job in jobs:
        wait_for(f"{job} has begun",
                 lambda job=job: reason(daemon, job)["code"] == "waiting_for_event")


def require_behind(daemon, first, *jobs):
    wait_until_called(daemon, first)
    for job in jobs:
        found = reason(daemon, job)
        require(found["code"] == "waiting_for_predecessor" and first in found["message"], found)
        require(shown(daemon, job)["state"] == "waiting", shown(daemon, job))


def finish(daemon, job, name):
    daemon.stepctl("event", "send", name)
    wait_for_state(daemon, job, "succeeded")


@case("M34: subscriptions of one workflow share the order through a kill and a priority", ("wait",))
def _(daemon):
    daemon.start()
    apply(daemon, workflow(), subscription("order.created"), subscription("order.cancelled"))
    created = publish(daemon, "order.created", "created")
    changed = publish(daemon, "order.created", "changed")
    cancelled = publish(daemon, "order.cancelled", "cancelled")
    wait_until_called(daemon, publish(daemon, "order.created", "other", "order-8"))
    daemon.stepctl("job", "priority", cancelled, "50")
    daemon.stepctl("job", "pause", changed)
    daemon.kill()
    daemon.start()

    require_behind(daemon, created, cancelled)
    require_in([f"job {created} goes first", f"job why {created}"],
               daemon.stepctl("job", "why", cancelled).stdout)
    finish(daemon, created, "created")
    require_in(f"job {changed} goes first, and is paused", reason(daemon, cancelled)["message"])
    daemon.stepctl("job", "resume", changed)
    require_behind(daemon, changed, cancelled)
    finish(daemon, changed, "changed")
    finish(daemon, cancelled, "cancelled")


@case("M34: a dead letter holds up no message and its replay goes before the waiting ones",
      ("wait",))
def _(daemon):
    daemon.start()
    apply(daemon, workflow(), subscription("order.changed"))
    jobs = [publish(daemon, "order.changed", name) for name in "abcd"]
    wait_until_called(daemon, jobs[0])
    for job in (jobs[1], jobs[0]):
        daemon.stepctl("job", "cancel", job)
        wait_for_state(daemon, job, "cancelled")
    require_behind(daemon, jobs[2], jobs[3])

    daemon.stepctl("message", "replay-all", "--even-if-cancelled", "--expect", "2")

    first, second = (daemon.get(f"/v1/messages/{name}")["letters"][0]["job"] for name in "ab")
    line = [(jobs[2], "c"), (first, "a"), (second, "b"), (jobs[3], "d")]
    while line:
        require_behind(daemon, *(job for job, _ in line))
        finish(daemon, *line.pop(0))


@case("M34: a retry and a parked job hold up their successor until its deadline", ("http", "wait"))
def _(daemon):
    partner = Recorder()
    partner.script = [(503, {}, b""), (503, {}, b""), (400, {}, b"")]
    daemon.start()
    steps = [step("pivot", "wait.sleep", {"time": "1ms"}, pivot=True),
             step("it", "http.request",
                  {"method": "PUT", "url": partner.url, "json": {"$ref": "/args"}},
                  retry={"initial": "50ms"})]
    apply(daemon, workflow(steps=steps), subscription("order.changed"),
          subscription("order.urgent", job={"workflow": "sync", "deadline": "1s"}))
    first, second = (publish(daemon, "order.changed", name) for name in "ab")
    wait_for_state(daemon, first, "parked")

    require_in(f"job {first} goes first, and is parked", reason(daemon, second)["message"])
    wait_for_state(daemon, publish(daemon, "order.urgent", "late"), "failed", "cancelled")
    daemon.stepctl("job", "retry", first)
    wait_for_state(daemon, second, "succeeded")
    sent = [json.loads(request.body)["id"] for request in partner.requests]
    require(sent == [*"aaaab"], sent)


@case("M34: inherited ids and queues and unordered subscriptions run in parallel",
      ("wait", "message"))
def _(daemon):
    shutil.copy(daemon.build / "tests/routing.so", daemon.place / "plugins")
    daemon.start()
    fan_out = [step(name, "message.publish", {"type": "order.part"}) for name in "ab"]
    apply(daemon, {"kind": "queue", "name": "wide", "concurrency": 9}, workflow(),
          workflow("queued", queue="wide"), workflow("split", fan_out),
          subscription("order.part"), subscription("order.queued", "queued"),
          subscription("order.loose", ordered=False), subscription("order.split", "split"))
    daemon.stepctl("subscription", "add", "order.added", "--unordered", "--workflow", "-",
                   given=json.dumps({"name": "added", "workflow": "sync"}))
    wait_until_called(daemon, publish(daemon, "order.part", "first"))

    wait_for_state(daemon, publish(daemon, "order.split", "split"), "succeeded")
    parts = [each["id"] for each in daemon.get("/v1/jobs?name=sync-order.part")["jobs"]]
    require(len(parts) == 3, parts)
    wait_until_called(daemon, *parts, *(publish(daemon, f"order.{kind}", f"{kind}-{number}")
                                        for kind in ("queued", "loose", "added")
                                        for number in range(2)))

    unordered = {each["subscriber"] for each in daemon.get("/v1/subscriptions")["subscriptions"]
                 if not each["ordered"]}
    require(unordered == {"sync-order.loose", "added", "routing.listener"}, unordered)
    require_in("workflow, unordered", daemon.stepctl("subscription", "list").stdout)
    require_in("must be true or false", daemon.stepctl(
        "apply", "-", given=json.dumps(subscription("a.b", ordered="no")), check=False).stderr)


def require_order_through_kills(redis, hosts, count, orders):
    """Each job counts its message in a Redis stream. A repeated call has the same id there."""
    def entries():
        return [dict(zip(fields[::2], fields[1::2]))
                for _, fields in json.loads(redis.ask("XRANGE", "out", "-", "+"))]

    def handled():
        return json.loads(redis.ask("XLEN", "out"))

    redis.ask(given="".join(
        f"XADD in * correlation order-{n % orders} kind {'created' if n < orders else 'changed'} "
        f"body '{{\"n\": {n}}}'\n" for n in range(count)))
    send = step("it", "redis.publish",
                {"broker": "b", "stream": "out", "body": {"$ref": "/args/body"}})
    apply(hosts[0], workflow(steps=[send]), subscription("order.created"),
          subscription("order.changed"))
    for part, host in enumerate((hosts[0], hosts[-1]), 1):
        wait_for("some are handled", lambda part=part: handled() >= part * count // 4, 600)
        host.kill()
        host.start()
    wait_for("all are handled", lambda: sum(
        hosts[0].get(f"/v1/jobs:count?name=sync-order.{kind}")["states"]["succeeded"]
        for kind in ("created", "changed")) == count, 600, interval=0.5)

    by_order = collections.defaultdict(list)
    for entry in entries():
        number = json.loads(entry["body"])["n"]
        calls = by_order[number % orders]
        if not calls or calls[-1] != (number, entry["id"]):
            calls.append((number, entry["id"]))
    for order in range(orders):
        numbers = [number for number, _ in by_order[order]]
        require(numbers == list(range(order, count, orders)), numbers)
    require(hosts[0].get("/v1/status")["dead_letters"] == 0, "there are dead letters")


REDIS = """
[broker.b]
driver = "redis"
url = "redis://localhost?socket=PLACE/redis/socket"
receive.in = "order.${headers.fields.kind}"
"""


def on_one_host(daemon, count, orders):
    with Redis(daemon.place) as redis:
        daemon.start()
        require_order_through_kills(redis, [daemon], count, orders)


def on_two_hosts(daemon, count, orders):
    with Redis(daemon.place) as redis, Cluster(daemon) as cluster:
        for _ in range(2):
            cluster.add()
        require_order_through_kills(redis, cluster.start(), count, orders)


@case("M34 M35: a broker's messages arrive once and in order through kills", ("redis",), REDIS)
def _(daemon):
    on_one_host(daemon, 1200, 60)


@case("M34 M35: two hosts keep the order of a broker's messages through kills", ("redis",), REDIS)
def _(daemon):
    on_two_hosts(daemon, 1200, 60)


@case("M34: 20000 messages for 500 orders keep their order on one host", ("redis",), REDIS)
def _(daemon):
    on_one_host(daemon, 20_000, 500)


@case("M34: 20000 messages for 500 orders keep their order on two hosts", ("redis",), REDIS)
def _(daemon):
    on_two_hosts(daemon, 20_000, 500)


if __name__ == "__main__":
    sys.exit(main())
