#!/usr/bin/env python3
"""Counts, history and failures of jobs, and the lists that lead from a failure to its cause."""

import functools
import json
import re
import sys
import time

from case import case, deeds, main, require, require_in, step, submit, wait_for, wait_for_state
from notes_plugin import CONFIG, noted, start
from past_jobs import copy_job

MINUTE = 60_000
HOUR = 60 * MINUTE
STATES = {"submitted": "", "succeeded": "&state=succeeded",
          "failed": "&state=failed&state=compensated",
          "cancelled": "&state=cancelled&state=discarded",
          "unsettled": "&state=queued&state=running&state=waiting&state=parked"}


@functools.cache
def openapi(daemon):
    return daemon.get("/v1/openapi.json")


def require_documented(document, schema, value):
    """Objects have the fields that the schema requires, and no others than it allows."""
    while "$ref" in schema:
        schema = document["components"]["schemas"][schema["$ref"].split("/")[-1]]
    if isinstance(value, dict) and schema.get("additionalProperties") is False:
        require(set(schema.get("required", ())) <= set(value) <= set(schema["properties"]), value)
        for name, field in value.items():
            require_documented(document, schema["properties"][name], field)
    for item in value if isinstance(value, list) and "items" in schema else ():
        require_documented(document, schema["items"], item)


def ask(daemon, path, body=None, tenant=None, status=200):
    method, sent = ("GET", None) if body is None else ("POST", json.dumps(body))
    answered, text = daemon.ask(method, f"/v1/{path}", sent, tenant=tenant, timeout=120)
    require(answered == status, f"{path} answered {answered}: {text}")
    for route, methods in openapi(daemon)["paths"].items() if status == 200 else ():
        if re.fullmatch(re.sub("{.*}", "[^/:]+", route), f"/v1/{path}".split("?")[0]):
            content = methods[method.lower()]["responses"]["200"]["content"]["application/json"]
            require_documented(openapi(daemon), content["schema"], json.loads(text))
    return json.loads(text)


def listed(daemon, path, field="jobs", cursor="before", tenant=None):
    """All pages of a list."""
    page = ask(daemon, path, tenant=tenant)
    lines = page[field]
    while page["next"]:
        page = ask(daemon, f"{path}&{cursor}={page['next']}", tenant=tenant)
        lines += page[field]
    return lines


def same(found, expected):
    require(found == expected, f"{found} is not {expected}")


def text_of(milliseconds):
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(milliseconds // 1000)) + (
        f".{milliseconds % 1000:03}000Z")


def run(daemon, name, state, *steps, tenant="default", **more):
    job = ask(daemon, "jobs", {"name": name, "steps": steps, **more}, tenant, 201)["id"]
    wait_for(f"{name} is {state}",
             lambda: ask(daemon, f"jobs/{job}", tenant=tenant)["state"] == state)
    return job


def refusing(code):
    return step("pay", "demo.refuse", {"code": code})


def limited_to(daemon, *tenants):
    file = daemon.place / "ann.token"
    flags = [word for tenant in tenants for word in ("--tenant", tenant)]
    file.write_text(daemon.stepctl("token", "add", "ann", "--role", "read", *flags).stdout)
    return lambda *words: json.loads(
        daemon.stepctl("--token-file", file, "--output", "json", *words).stdout)


def yesterday():
    return (int(time.time() * 1000) - 24 * HOUR) // HOUR * HOUR


@case("R4 R6: figures of yesterday equal their lists and lists show errors",
      config="[limits]\noutput_bytes_max = 150\n")
def _(daemon):
    daemon.start()
    run(daemon, "ship order", "succeeded", step("it", "demo.noop"), key="order-17")
    failed = run(daemon, "charge", "failed", refusing("declined"))
    run(daemon, "charge", "compensated", step("hold", "demo.undoable", {"note": "n"}),
        refusing("expired"))
    run(daemon, "foreign", "failed", refusing("declined"), tenant="acme")
    run(daemon, "hidden", "failed", refusing("secret"), tenant="beta")
    run(daemon, "greet", "parked", step("it", "demo.greet", {"name": "A" * 200}))
    run(daemon, "long", "failed", step("it", "demo.refuse", {"code": "no", "message": "é" * 2000}))
    run(daemon, "nap", "waiting", step("it", "demo.suspend", {"milliseconds": HOUR}))
    daemon.stop()
    begin = yesterday()
    copy_job(daemon, "ship order", 19, begin + MINUTE, latency_ms=100)
    copy_job(daemon, "ship order", 1, begin + 2 * MINUTE, latency_ms=2 * HOUR)
    copy_job(daemon, "ship order", 1, begin - 5 * HOUR, latency_ms=6 * HOUR)
    copy_job(daemon, "charge", 3, begin + HOUR - 2)
    daemon.start()

    period = f"since={text_of(begin + 5)}&until={text_of(begin + 3 * HOUR - 5)}"
    history = ask(daemon, f"jobs:history?{period}&interval=1h")
    same((history["since"], history["until"]), (text_of(begin), text_of(begin + 3 * HOUR)))
    same([(each["submitted"], each["succeeded"], each["failed"], each["backlog"])
          for each in history["buckets"]], [(22, 20, 2, 4), (1, 0, 1, 1), (0, 0, 0, 0)])
    same(history["buckets"][0]["latency_ms"], {"p50": 112, "p95": 112, "max": 7 * 2**20})
    for time_ms, backlog in ((begin + HOUR, 4), (begin + 2 * HOUR, 1), (begin + 3 * HOUR, 0),
                             (begin + 2 * MINUTE + 1, 2)):
        at = f"unsettled_at={text_of(time_ms)}"
        same((len(listed(daemon, f"jobs?{at}")), ask(daemon, f"jobs:count?{at}")["total"]),
             (backlog, backlog))
    same(len(daemon.stepctl("-q", "job", "list", "--unsettled-at", "0s").stdout.split()), 2)
    history = ask(daemon, "jobs:history?since=2d")
    same((history["interval"], history["buckets"][-1]["backlog"]), ("30m", 2))
    same(history["totals"],
         {"submitted": 30, "succeeded": 22, "failed": 6, "cancelled": 0, "unsettled": 2})
    for bucket in filter(lambda each: each["submitted"], history["buckets"]):
        link = f"jobs?since={bucket['since']}&until={bucket['until']}"
        same({name: len(listed(daemon, link + states)) for name, states in STATES.items()},
             {name: bucket[name] for name in STATES})

    for scope, groups in (("since=2d", 4), ("since=1h&state=failed", 2), ("all_tenants=true", 5)):
        failures = ask(daemon, f"jobs:failures?{scope}")["failures"]
        same(len(failures), groups)
        for group in failures:
            link = f"jobs?{scope}&error={group['error']}&tag=failed_step={group['step_type']}"
            same(len(listed(daemon, link + "&limit=2")), group["jobs"])
    require_in("4     demo.refuse  expired", daemon.stepctl("job", "failures").stdout)
    for scope, total in (("child=false", 30), ("prefix=ship", 22), ("prefix=order-1", 1),
                         ("prefix=hip", 0), ("attention=true", 1), ("step=demo.undoable", 4),
                         ("error=declined&all_tenants=true", 2), ("name=charge&since=1h", 2)):
        counts = ask(daemon, f"jobs:count?{scope}&quick=true")
        same((counts["total"], counts["complete"], len(listed(daemon, f"jobs?{scope}"))),
             (total, True, total))
    same(daemon.stepctl("job", "count").stdout.split(),
         "total 30 active 1 parked 1 succeeded 22 compensated 4 failed 2 attention 1".split())
    require_in(["BACKLOG", "112ms"], daemon.stepctl("job", "history", "--since", "2d").stdout)

    ann = limited_to(daemon, "acme", "other")
    same(ann("job", "count", "--all-tenants")["total"], 1)
    same(ann("job", "count", "--all-tenants", "--prefix", "h")["total"], 0)
    same(ann("job", "history", "--all-tenants")["totals"]["submitted"], 1)
    same(ann("job", "failures", "--all-tenants")["failures"],
         [{"error": "declined", "step_type": "demo.refuse", "jobs": 1}])

    lines = listed(daemon, "jobs?since=1h&all_tenants=true")
    errors = {(line["name"], line["state"]): line["error"] for line in lines}
    same([errors["ship order", "succeeded"], errors["nap", "waiting"]], [None, None])
    same([errors["charge", "compensated"][name] for name in ("code", "step", "step_type")],
         ["expired", "pay", "demo.refuse"])
    same([errors["long", "failed"][name] for name in ("message", "truncated")],
         ["é" * 250 + "…", True])
    parked, = (line for line in lines if line["state"] == "parked")
    same((parked["park_reason"], parked["error"]["code"]), ("bad_answer", "output_too_large"))
    require_in("pay: declined", daemon.stepctl("job", "list", "--state", "failed").stdout)
    daemon.stepctl("job", "delete", "--prefix", "cha", "--state", "failed", "--yes")
    ask(daemon, f"jobs/{failed}", status=404)
    same(ask(daemon, "jobs:count?error=declined")["total"], 0)

    for path, words in (("jobs:history?interval=90s", "whole number of minutes"),
                        ("jobs:history?since=30d&interval=1m", "at most 1000"),
                        ("jobs:failures?state=running", "parked"), ("jobs?prefix=", "is empty")):
        require_in(words, ask(daemon, path, status=400)["detail"])


@case("R6: a list shows the error of a retrying job and an export takes a prefix")
def _(daemon):
    daemon.start()
    run(daemon, "ship order", "succeeded", step("it", "demo.noop"))
    run(daemon, "charge", "waiting",
        step("it", "demo.flaky", {"failures": 1}, retry={"initial": "1h", "max": "1h"}))

    line, = listed(daemon, "jobs?name=charge")
    same((line["waits_code"], line["error"]["code"], line["error"]["step"]),
         ("retrying", "flaky", "it"))
    exported = daemon.stepctl("job", "export", "--prefix", "ship").stdout.splitlines()
    same([json.loads(each)["job"]["name"] for each in exported[:-1]], ["ship order"])


@case("R5: quick figures of a large store come from a summary that is renewed")
def _(daemon):
    daemon.start()
    run(daemon, "good", "succeeded", step("it", "demo.noop"))
    run(daemon, "bad", "failed", refusing("declined"))
    run(daemon, "foreign", "failed", refusing("declined"), tenant="acme")
    daemon.stop()
    begin = yesterday()
    copy_job(daemon, "good", 13_000, begin, every_ms=100)
    copy_job(daemon, "bad", 130, begin, every_ms=10_000, ordinal=1)
    copy_job(daemon, "foreign", 13, begin, every_ms=100_000, ordinal=2)
    daemon.start()

    def quick(path):
        return ask(daemon, f"{path}&quick=true")

    def until(what, fact):
        wait_for(what, fact, patience=180, interval=0.5)

    first = quick("jobs:count?child=false")
    require(not first["complete"] and 9000 < first["total"] <= 10_001, first)
    until("there is a summary", lambda: quick("jobs:count?child=false")["complete"])
    # Both ends of this period lie within blocks of the summary.
    period = f"since={text_of(begin + 12_345)}&until={text_of(begin + 1_234_567)}"
    for path in (f"jobs:count?{period}", f"jobs:count?{period}&error=declined&all_tenants=true",
                 f"jobs:failures?{period}", f"jobs:history?{period}"):
        summarized = quick(path)
        require(summarized["counted_at"], summarized)
        same(summarized | {"counted_at": None}, ask(daemon, path))
    states = quick(f"jobs:count?{period}")["states"]
    same((states["succeeded"], states["failed"]), (12_222, 122))
    small = ask(daemon, "jobs:count?quick=true", tenant="acme")
    same((small["total"], small["counted_at"]), (14, None))
    bounded = quick("jobs:count?prefix=go")
    same((bounded["total"], bounded["complete"]), (1000, False))
    same(ask(daemon, "jobs:count?prefix=ba")["total"], 131)

    run(daemon, "bad", "failed", refusing("declined"))
    same(quick("jobs:count?error=declined")["total"], 132)
    daemon.stepctl("job", "delete", "--error", "declined", "--until", text_of(begin + MINUTE), "-y")
    until("the deletion shows", lambda: quick("jobs:count?error=declined")["total"] == 126)
    same(daemon.stop(), 0)


FLOW = {"name": "fulfil", "steps": [{
    "id": "lines", "for_each": str(list(range(12))), "parallel": 12,
    "steps": [step("it", "demo.noop")]}, step("many", "demo.split", {"subtasks": 2})]}
BROKER = """[broker.events]
driver = "redis"
url = "redis://localhost?socket=PLACE/none"
tenants = ["beta", "acme"]
"""


def publish(daemon, tenant, kind, correlation, what=None, **more):
    ask(daemon, "messages", {"type": kind, "correlation": correlation,
                             "body": {"what": what} if what else {}, **more}, tenant, 201)


@case("R7 M21: an operator follows messages across tenants and replays many",
      config=CONFIG + BROKER)
def _(daemon):
    start(daemon)
    for tenant, correlation in (("acme", "a/1"), ("acme", "b"), ("beta", "a/1")):
        publish(daemon, tenant, "notes.start", correlation, id=f"start-{correlation[0]}")
    publish(daemon, "acme", "notes.say", "b", "remind")
    publish(daemon, "acme", "notes.say", "typo", "early")
    for tenant, correlation in (("acme", "x"), ("acme", "x"), ("beta", "x"), ("acme", "y")):
        publish(daemon, tenant, "notes.work", correlation, "refuse")
    publish(daemon, "acme", "notes.start", "z", to="nobody")
    wait_for("they are dead", lambda: ask(daemon, "status")["dead_letters"] == 5)

    def across(path, field, name, cursor="before"):
        return [(line["tenant"], line[name])
                for line in listed(daemon, f"{path}&all_tenants=true&limit=1", field, cursor)]

    same(across("messages?id=start-a", "messages", "correlation"),
         [("beta", "a/1"), ("acme", "a/1")])
    same(across("messages?type=notes.work", "messages", "correlation"),
         [("acme", "y"), ("beta", "x"), ("acme", "x"), ("acme", "x")])
    same(across("sagas?live=true", "sagas", "correlation", "after"),
         [("acme", "a/1"), ("acme", "b"), ("beta", "a/1")])
    same(across("sagas?correlation=a/1", "sagas", "name", "after"),
         [("acme", "notes.saga"), ("beta", "notes.saga")])
    same(across("dead-letters?early=true", "letters", "correlation"), [("acme", "typo")])
    same(across("dead-letters?type=notes.work&correlation=x", "letters", "reason"),
         [("beta", "gave_up"), ("acme", "gave_up"), ("acme", "gave_up")])
    same(ask(daemon, "dead-letters?all_tenants=true&early=false&limit=1")["total"], 5)
    require_in(["TENANT", "beta"], daemon.stepctl("message", "dead", "--all-tenants").stdout)
    ann = limited_to(daemon, "beta", "other")
    for command, field in (("message list", "messages"), ("message dead", "letters"),
                           ("saga list", "sagas")):
        same({line["tenant"] for line in ann(*command.split(), "--all-tenants")[field]}, {"beta"})
    same(ann("broker", "list")["brokers"], [
        {"name": "events", "driver": "redis", "loaded": False, "tenants": ["beta"], "sources": []}])
    same(limited_to(daemon, "other")("broker", "list")["brokers"], [])

    def acme(*words, code=0):
        ran = daemon.stepctl("--tenant", "acme", *words, check=False)
        require(ran.returncode == code, ran)
        return ran.stdout + ran.stderr

    noted(daemon, "remind")
    instance = "sagas/notes.saga?correlation=b"
    wait_for("the time-out is set", lambda: ask(daemon, instance, tenant="acme")["timeouts"])
    saga = ask(daemon, instance, tenant="acme")
    same([timeout["name"] for timeout in saga["timeouts"]], ["due"])
    require_in("time-out", acme("saga", "show", "notes.saga", "b"))
    same(acme("-q", "job", "message", saga["job"]), "start-b\n")

    replay = ("message", "replay-all", "--subscriber", "notes.worker")
    require_in("found 3 dead letters; to replay, add --expect 3", acme(*replay))
    require_in("is 3, not 2", acme(*replay, "--expect", "2", code=1))
    require_in("is empty", ask(daemon, "dead-letters:replay", {"type": ""}, status=422)["detail"])
    same(len(noted(daemon, "refuse")), 4)
    done = ask(daemon, "dead-letters:replay", {"correlation": "x", "expect": 2}, "acme")
    numbers = [letter["number"] for letter in done["letters"]]
    same((done["accepted"], numbers), (2, sorted(numbers)))
    noted(daemon, "refuse", 6)
    require_in("correlation=x", deeds(daemon, "replay_letters")[0]["details"])
    rerun = done["letters"][0]["job"]
    same(ask(daemon, f"jobs/{rerun}/message", tenant="acme")["message"]["type"], "notes.work")
    require_in("replayed 1 of 1 dead letter; 1 failed again",
               acme("message", "replay-all", "--early", "--expect", "1"))
    require_in(["nobody does not subscribe", "replayed 0 of 1"],
               acme("message", "replay-all", "--correlation", "z", "--expect", "1", code=1))

    for _ in range(260):  # more than one turn of the replay takes
        publish(daemon, "many", "notes.say", "typo", "early")
    done = ask(daemon, "dead-letters:replay", {"early": True, "expect": 260}, "many")
    same((done["accepted"], done["left"], len({each["number"] for each in done["letters"]})),
         (260, 0, 260))

    ask(daemon, "subscriptions", {"type": "shop.ordered", "workflow": FLOW}, status=201)
    publish(daemon, None, "shop.ordered", "4711", id="order-1")
    parent = ask(daemon, "messages/order-1")["letters"][0]["job"]
    wait_for_state(daemon, parent, "succeeded")
    children = f"jobs/{parent}/children"
    page = ask(daemon, f"{children}?order=numeric&after_step=lines&after_key=8&limit=4")
    same([(each["step"], each["key"], each["word"]) for each in page["children"][:3]],
         [("lines", key, "succeeded") for key in ("9", "10", "11")])
    same((page["children"][3]["step"], page["more"]), ("many", True))
    same([(each["step"], each["started"]) for each in page["steps"]], [("lines", 12), ("many", 2)])
    same(ask(daemon, f"{children}?unsuccessful=true")["children"], [])
    same(len(daemon.stepctl("-q", "job", "children", parent, "--step", "many").stdout.split()), 2)
    rows = daemon.stepctl("job", "children", parent).stdout.splitlines()[1:13]
    same([row.split()[1] for row in rows], [str(key) for key in range(12)])
    same(ask(daemon, f"jobs/{page['children'][0]['id']}/message")["message"],
         {"id": "order-1", "type": "shop.ordered", "correlation": "4711", "subscriber": "fulfil",
          "job": parent})
    same(ask(daemon, f"jobs/{submit(daemon, ('demo.noop', {}))}/message"), {"message": None})


if __name__ == "__main__":
    sys.exit(main())
