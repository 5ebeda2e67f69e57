#!/usr/bin/env python3
"""compensate, finally, race and timeouts through the real programs (G1 to G4)."""

import json
import re
import sys
from pathlib import Path

from case import case, main, require, require_in, shown, step, submit, wait_for, wait_for_state
from recorder import Recorder
from trees import WITH, effects, undoable, waits_for, why_has

GUIDE = Path(__file__).resolve().parents[2] / "docs/guides/cleanup.md"
NOW = ("--reason", "a test")
WITH_HTTP = {**WITH, "plugins": ("demo", "wait", "http")}


def gate(key):
    return step(key, "wait.event", {"key": key})


def note(text):
    return {"step": "demo.undoable", "args": {"note": {"$text": text}}}


def refusal(daemon, *arguments):
    ended = daemon.stepctl(*arguments, check=False)
    require(ended.returncode != 0, f"{arguments} is accepted")
    return ended.stderr


@case("G1 G2 G3 G4: the examples of the guide give their results", **WITH)
def _(daemon):
    daemon.start()
    found = []
    for block in re.findall(r"(?ms)^```yaml\n(.*?)^```", GUIDE.read_text(encoding="utf-8")):
        (daemon.place / "job.yaml").write_text(block, encoding="utf-8")
        job = daemon.stepctl("-q", "job", "submit", daemon.place / "job.yaml").stdout.strip()
        ended = wait_for_state(daemon, job, "succeeded", "compensated", "failed")
        found.append((ended["state"], ended.get("output")))

    require(found == [("compensated", None), ("compensated", None), ("succeeded", "late"),
                      ("succeeded", "too late")], found)
    done = effects(daemon)
    require("hotel" in done[0] and done[1:4] == [
        "did start", "undid start", "did compensated by broken"], done)
    # On a slow machine, the timeout may come before the seat is held.
    require(done[4:] in (["did seat", "undid seat"], ["undid seat"], []), done)


@case("G1 G2 G3 G4: a kill in a race and in a compensation and in finally loses nothing", **WITH)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"expressions": True, "args": {"limit": "1h"}, "steps": [
        step("book", "demo.noop", compensate={"steps": [gate("undo"), undoable("it", "unbook")]}),
        {"id": "first", "timeout": {"$ref": "/args/limit"}, "race": [
            {"id": "slow", "steps": [undoable("hold", "hold"), gate("never")]}, gate("win")]},
        {"id": "stop", "fail": {"code": {"$ref": "/steps/first/output/winner"}}}],
        "finally": {"steps": [gate("end"), {"id": "tell", **note("${outcome.error.code}")}]}})
    wait_for("the loser has an effect", lambda: effects(daemon))

    for key, words in (("win", "never"), ("undo", '"undo"'), ("end", "runs its finally")):
        why_has(daemon, job, words)
        daemon.kill()
        daemon.start()
        daemon.stepctl("event", "send", key)

    wait_for_state(daemon, job, "compensated")
    found = list(dict.fromkeys(effects(daemon)))
    require(found == ["did hold", "undid hold", "did unbook", "did win"], effects(daemon))


@case("G1: a call in doubt is undone by its key or parks until it is resolved", **WITH_HTTP)
def _(daemon):
    daemon.start()
    partner = Recorder()

    def book(path, **more):
        partner.script = [None]
        undo = {"method": "DELETE", "url": {"$text": f"{partner.url}/{path}"}}
        return submit(daemon, {"expressions": True, "steps": [step(
            "book", "http.request", {"method": "POST", "url": partner.url},
            retry={"attempts_max": 1}, compensate={"step": "http.request", "args": undo, **more})]})

    def finish(job):
        why_has(daemon, job, "got no answer")
        daemon.stepctl("job", "retry", job, "book")
        wait_for_state(daemon, job, "compensated")

    finish(book("${execute_key}"))
    made, undone = partner.requests
    require(undone.path == "/" + made.fields["Idempotency-Key"], partner.requests)

    job = book("${output.json.id}", only_if_done=True)
    wait_for_state(daemon, job, "parked")
    why_has(daemon, job, "needs its output")
    output = json.dumps({"status": 201, "headers": {}, "json": {"id": 7}})
    daemon.stepctl("job", "resolve", job, "book", "--output", output, *NOW)
    finish(job)
    require([each.path for each in partner.requests[2:]] == ["/", "/7"], partner.requests)


@case("G2: a stuck finally needs attention and refuses a cancel and can be skipped", **WITH)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"steps": [undoable("it", "it")], "finally": {"step": "demo.refuse"}})
    wait_for("the job needs attention", lambda: shown(daemon, job).get("trouble"))

    require_in("will settle as succeeded", refusal(daemon, "job", "cancel", job))
    daemon.stepctl("job", "skip", job, "finally", *NOW)

    wait_for_state(daemon, job, "succeeded")
    daemon.stepctl("job", "undo", job, *NOW)
    wait_for("the undo ends without finally", lambda: daemon.get(
        "/v1/jobs?state=compensated")["jobs"])
    require(effects(daemon) == ["did it", "undid it"], effects(daemon))


@case("G3 G4: a race keeps its time limit and a timeout that cannot apply is reported", **WITH)
def _(daemon):
    daemon.start()
    late = step("late", "wait.until", {"time": {"$cel": "timestamp(args.time)"}})
    broken = submit(daemon, {"expressions": True, "args": {"time": "2030-01-01T00:00:00"},
                             "steps": [{"id": "it", "race": [gate("never"), late]}]})
    require_in('step \\"late', json.dumps(wait_for_state(daemon, broken, "failed")))

    job = submit(daemon, {"expressions": True, "steps": [
        {"id": "past", "timeout": {"$cel": "timestamp(0) - now"}, "steps": [gate("never")],
         "catch": {"codes": ["timed_out"], "output": 1}},
        {"id": "it", "race": [gate("one"), gate("two")], "catch": {"output": 2}}]})
    waits_for(daemon, "one", "two")
    output = '{"timed_out": false, "id": "e", "data": null}'
    daemon.stepctl("job", "skip", job, "it[0]", "--output", output, *NOW)
    require(wait_for_state(daemon, job, "succeeded")["output"]["winner"] == "one", job)

    plan = daemon.stepctl("job", "plan", "-", given=json.dumps({
        "steps": [gate("it")], "finally": {"timeout": "1s", "steps": [gate("never")]}}),
        check=False)
    require_in(["refused", "unless a catch takes timed_out"], plan.stderr)


@case("G1 G3: bad definitions are refused with file and line and remedy", **WITH)
def _(daemon):
    daemon.start()
    head = "kind: workflow\nname: bad\nsteps:\n  - id: it\n"
    for text, line, remedy in (
            ("    step: demo.noop\n    compensate:\n      step: demo.greet\n"
             "      args: {name: {$ref: /output/id}}\n", 8, "only_if_done"),
            ("    race:\n      - {id: a, step: demo.noop}\n"
             "      - {id: b, step: demo.noop, pivot: true}\n", 7, "after the race"),
            ("    step: demo.noop\nfinally:\n  output: {$ref: /outcome/error/code}\n", 7,
             "may be null")):
        (daemon.place / "bad.yaml").write_text(head + text, encoding="utf-8")
        said = refusal(daemon, "apply", daemon.place / "bad.yaml")
        require_in([f"bad.yaml:{line}", remedy], said)
    require("bad" not in json.dumps(daemon.get("/v1/workflows")), "the workflow is stored")


if __name__ == "__main__":
    sys.exit(main())
