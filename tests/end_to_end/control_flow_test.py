#!/usr/bin/env python3
"""Conditions, loops and handlers through the real daemon, and where they meet other features."""

import json
import re
import sys
from pathlib import Path

from case import (
    case, main, require, require_in, shown, step, submit, wait_for, wait_for_state, wait_for_step,
)

DEEDS = '[plugin.demo]\nundoable_file = "PLACE/deeds"\n'
GUIDE = Path(__file__).resolve().parents[2] / "docs/guides/control-flow.md"


def deeds(daemon):
    file = daemon.place / "deeds"
    lines = file.read_text(encoding="utf-8").splitlines() if file.exists() else []
    return [line.split(" job=")[0] for line in lines]


def undoable(name, note, **more):
    return step(name, "demo.undoable", {"note": note}, **more)


def children(daemon, job):
    return {one["key"]: one for one in daemon.get(f"/v1/jobs/{job}/children?limit=200")["children"]}


def child(daemon, job, key):
    return wait_for(f"job {job} has the child {key}", lambda: children(daemon, job).get(key))["id"]


def output_of(job, name):
    return next(one for one in job["steps"] if one["id"] == name).get("output")


@case("F2 F4 F5 F6: the examples of the guide give their results", config=DEEDS)
def _(daemon):
    daemon.start()
    blocks = re.findall(r"(?ms)^```yaml\n(.*?)^```", GUIDE.read_text(encoding="utf-8"))
    for number, block in enumerate(blocks):
        (daemon.place / f"{number}.yaml").write_text(block, encoding="utf-8")
    ids = [daemon.stepctl("-q", "job", "submit", daemon.place / f"{number}.yaml").stdout.strip()
           for number in range(len(blocks))]

    conditions, loops, handlers, pivots = (wait_for_state(daemon, job, "succeeded") for job in ids)

    require_in("dear Ann", output_of(conditions, "vip")["text"])
    require(conditions["output"] == {"gift": "none"}, conditions)
    require([one["state"] for one in conditions["steps"]] == ["succeeded", "skipped"], conditions)
    greetings = output_of(loops, "greet")
    require(len(greetings) == 3 and "Bob" in greetings[1] and loops["output"] == 128, loops)
    require(handlers["output"] == {"failed_with": "declined"}, handlers)
    require([each for each in deeds(daemon) if "hold" in each] == ["did hold", "undid hold"],
            deeds(daemon))
    require(pivots["output"] == "customer collects", pivots)
    require([each for each in deeds(daemon) if "hold" not in each] == [
        "did reserve", "did authorize", "did label", "undid label"], deeds(daemon))


@case("F7: a loop goes on after a kill and is undone last first", ("demo", "wait"), DEEDS)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"expressions": True, "priority": 7, "args": {"notes": list("abc")},
                          "steps": [{"id": "each", "for_each": "args.notes", "steps": [
                              undoable("do", {"$text": "${item}${index}"}),
                              step("hold", "wait.event", {"key": "go"}, **{"if": "index == 1"})]}]})
    second = child(daemon, job, "1")
    wait_for_step(daemon, second, "hold", "suspended")
    daemon.kill()
    daemon.start()
    require(shown(daemon, second)["priority"] == 7, shown(daemon, second))

    daemon.stepctl("event", "send", "go", "--job", job)
    wait_for_state(daemon, job, "succeeded")
    wait_for_state(daemon, daemon.stepctl("-q", "job", "undo", job).stdout.strip(), "compensated")

    require(deeds(daemon) == ["did a0", "did b1", "did c2", "undid c2", "undid b1", "undid a0"],
            deeds(daemon))


@case("F7: a cancel reaches a nested body and a rerun starts new children", ("demo", "wait"), DEEDS)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"steps": [undoable("first", "first"), {"id": "outer", "steps": [
        {"id": "inner", "steps": [undoable("do", "deep"),
                                  step("hold", "wait.event", {"key": "go"})]}]}]})
    wait_for_step(daemon, child(daemon, child(daemon, job, "body"), "body"), "hold", "suspended")

    daemon.stepctl("job", "cancel", job)
    wait_for_state(daemon, job, "cancelled")
    alone = daemon.stepctl("job", "rerun", child(daemon, job, "body"), check=False)
    require_in(["cannot be rerun alone", job], alone.stderr)
    daemon.stepctl("event", "send", "go")
    wait_for_state(daemon, daemon.stepctl("-q", "job", "rerun", job).stdout.strip(), "succeeded")

    require(deeds(daemon) == ["did first", "did deep", "undid deep", "undid first", "did first",
                              "did deep"], deeds(daemon))


@case("F8: past the pivot a body parks unless its error is caught", config=DEEDS)
def _(daemon):
    daemon.start()

    def body(note):
        return [undoable("do", note), step("no", "demo.refuse", {"code": note})]

    handler = {"codes": ["known"], "output": "handled"}
    job = submit(daemon, {"steps": [step("pivot", "demo.noop", pivot=True),
                                    {"id": "caught", "steps": body("known"), "catch": handler},
                                    {"id": "stuck", "steps": body("other"), "catch": handler}]})
    parked = wait_for("a child parks", lambda: daemon.get("/v1/jobs?state=parked")["jobs"])[0]["id"]
    require(parked != job, "the parent is parked")
    require_in(parked, daemon.stepctl("job", "why", job).stdout)

    daemon.stepctl("job", "skip", parked, "no", "--reason", "handled by hand")

    require(output_of(wait_for_state(daemon, job, "succeeded"), "caught") == "handled", job)
    require(deeds(daemon) == ["did known", "undid known", "did other"], deeds(daemon))


@case("F1 F9: expressions are exact and count only where they are switched on", ("demo", "message"))
def _(daemon):
    daemon.start()
    job = {"args": {"id": 2**63 - 2}, "steps": [step("it", "demo.noop")],
           "output": {"$cel": "args.id + 1"}}
    overflow = {**job, "steps": [step("it", "demo.noop", **{"if": "args.id + 2 > 0"})]}

    status, refused = daemon.ask("POST", "/v1/jobs", json.dumps(job))
    _, accepted = daemon.ask("POST", "/v1/jobs", json.dumps({**job, "expressions": False}))
    evaluated = submit(daemon, {**job, "expressions": True})
    failed = submit(daemon, {**overflow, "expressions": True})

    require(status == 422 and "expressions_off" in refused, refused)
    require("expressions_off" not in accepted, accepted)
    data = wait_for_state(daemon, json.loads(accepted)["id"], "succeeded")
    require(data["output"] == job["output"], data)
    require(wait_for_state(daemon, evaluated, "succeeded")["output"] == 2**63 - 1, evaluated)
    require_in(["bad_arguments", "overflow"], json.dumps(wait_for_state(daemon, failed, "failed")))


@case("F7: a body of a subscribed job publishes with its correlation id", ("demo", "message"))
def _(daemon):
    daemon.start()
    workflow = {"name": "split", "steps": [
        step("tell", "message.publish", {"type": "shop.line", "body": {"$ref": "/item"}},
             for_each="args.body.lines")]}
    status, answer = daemon.ask("POST", "/v1/subscriptions",
                                json.dumps({"type": "shop.order", "workflow": workflow}))
    require(status == 201, answer)

    daemon.ask("POST", "/v1/messages", json.dumps(
        {"type": "shop.order", "correlation": "o-1", "body": {"lines": [{"n": 1}, {"n": 2}]}}))

    def lines():
        return daemon.get("/v1/messages?type=shop.line")["messages"]

    wait_for("both lines are published", lambda: len(lines()) == 2)
    require([line["correlation"] for line in lines()] == ["o-1", "o-1"], lines())


@case("R1 V6: a failed loop is found by its step type and a subscription has no job id")
def _(daemon):
    daemon.start()
    flows, shared = daemon.place / "flows", daemon.place / "shared"
    for folder in (flows, shared):
        folder.mkdir()
    (flows / "linked").symlink_to(shared)
    (shared / "loop.json").write_text(json.dumps(
        {"kind": "workflow", "name": "loop", "steps": [step("it", "demo.refuse", for_each="[1]")]}))
    daemon.stepctl("apply", flows)

    job = submit(daemon, {"workflow": "loop"})
    refused = daemon.stepctl("apply", "-", check=False, given=json.dumps(
        {"kind": "subscription", "name": "each", "type": "shop.order",
         "job": {"workflow": "loop", "args": {"id": {"$cel": "job.id"}}}}))

    wait_for_state(daemon, job, "failed")
    found = daemon.stepctl("-q", "job", "list", "--no-children", "--tag", "failed_step=demo.refuse")
    require(found.stdout.split() == [job], found.stdout)
    require_in(["job.id", "the variables here are"], refused.stderr)


@case("F1 F5 F6: loops end at their limits and handlers leave doubts alone")
def _(daemon):
    daemon.start()
    flaky = step("it", "demo.flaky", {"failures": 9}, retry={"attempts_max": 1})
    failing = {
        "times_max_reached": {"id": "it", "until": "false", "times_max": 2, "step": "demo.noop"},
        "not caught": {**flaky, "catch": {"output": 1}},
        "rethrown": step("it", "demo.refuse", {"code": "rethrown"},
                         catch={"fail": {"$ref": "/error"}}),
        "100 levels": {"id": "it", "until": "false", "times_max": 999,
                       "output": [{"$ref": "/previous"}]}}
    for reason, one in failing.items():
        failed = wait_for_state(daemon, submit(daemon, {"steps": [one]}), "failed")
        require_in(reason, failed["reason"])
    text = "${url_host('https://a.example/x')} ${format_time('2030-01-02T03:04:05Z', '%F')}"
    job = submit(daemon, {"expressions": True, "steps": [
        {**flaky, "catch": {"in_doubt": True, "output": {"$text": text}}}]})
    require(wait_for_state(daemon, job, "succeeded")["output"] == "a.example 2030-01-02", job)


if __name__ == "__main__":
    sys.exit(main())
