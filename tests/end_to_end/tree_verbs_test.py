#!/usr/bin/env python3
"""An operator's verb acts on a job together with its bodies (B1). A file records the effects."""

import json
import sys

from case import case, main, require, require_in, shown, step, submit, wait_for, wait_for_state
from recorder import Recorder
from trees import WITH, effects, require_paused_tree_stands_still, undoable, why_has
from witness_plugin import VISIT, hold_visits

NOW = ("--reason", "a test")


def refusal(daemon, *arguments):
    ended = daemon.stepctl("job", *arguments, check=False)
    require(ended.returncode != 0, f"{arguments} is accepted")
    return ended.stderr


def bodies(daemon, state):
    return daemon.get(f"/v1/jobs?state={state}&child=true")["jobs"]


@case("B1: a paused tree starts no call and goes on after a kill and a resume", **WITH)
def _(daemon):
    def restart():
        daemon.kill()
        daemon.start()

    require_paused_tree_stands_still(daemon, [daemon], daemon.start, restart)


@case("B1: a cancel stops a loop in a loop whose iterations wait for workers", **WITH)
def _(daemon):
    daemon.start()
    inner = {"id": "inner", "for_each": "args.all", "parallel": 20, "steps": [
        undoable("first", "first"), step("work", "demo.sleep", {"milliseconds": 300}),
        undoable("it", "it")]}
    job = submit(daemon, {"expressions": True, "args": {"all": list(range(20))}, "steps": [
        {"id": "outer", "for_each": "args.all", "as": "row", "parallel": 20, "steps": [inner]}]})
    wait_for("a first effect", lambda: effects(daemon, "did"))

    daemon.stepctl("job", "cancel", job)

    # Calls that have started may still take effect (C3), and hundreds of quick ones can be queued.
    # The slots bound only the sleeps, and with them the last step.
    before = effects(daemon).count("did it")
    wait_for_state(daemon, job, "cancelled")
    done, undone = effects(daemon, "did"), effects(daemon, "undid")
    late = done.count("did it") - before
    require(late <= 40, f"{late} of 400 iterations finished after the cancel")
    require(len(undone) >= len(done), f"{len(done)} effects, and {len(undone)} compensations")


@case("B1: a skipped step finishes its calls and starts none and is undone in a rollback", **WITH)
def _(daemon):
    witness = hold_visits(daemon)
    daemon.start()
    body = [undoable("first", "first"), step("slow", *VISIT), undoable("charge", "charge")]
    job = submit(daemon, {"steps": [
        {"id": "pay", "steps": [{"id": "inner", "steps": body}]},
        undoable("ship", "ship"), step("no", "demo.refuse")]})
    wait_for("the call runs", witness.calls)
    why_has(daemon, job, "step slow")

    daemon.stepctl("job", "skip", job, "pay", *NOW)
    submit(daemon, ("demo.noop",), "--wait")
    require(effects(daemon) == ["did first"], "a later step has not waited for the call")
    witness.release(daemon)

    wait_for_state(daemon, job, "compensated")
    found = effects(daemon)
    require(found == ["did first", "did ship", "undid ship", "undid first"], found)


@case("B1: retry and priority reach the bodies and an idle retry is refused", ("http", "wait"))
def _(daemon):
    daemon.start()
    partner = Recorder()
    partner.script = [(503, {}, b"later")] * 2
    charge = step("charge", "http.request", {"method": "POST", "url": partner.url},
                  retry={"initial": "4m"}, catch={"output": "declined"})
    job = submit(daemon, {"expressions": True, "steps": [
        {"id": "all", "for_each": "[1, 2]", "parallel": 2,
         "steps": [charge, step("wait", "wait.event", {"key": "k"})]}]})
    wait_for("both calls back off", lambda: sum(
        shown(daemon, body["id"])["steps"][0]["state"] == "retrying"
        for body in daemon.get("/v1/jobs?child=true")["jobs"]) == 2)

    daemon.stepctl("job", "priority", job, "7")
    priorities = [shown(daemon, body["id"])["priority"]
                  for body in daemon.get("/v1/jobs?child=true")["jobs"]]
    request = json.dumps({"request_id": "once"})
    answers = [daemon.ask("POST", f"/v1/jobs/{job}:retry", request) for _ in range(2)]

    require(priorities == [7] * 4, priorities)
    require([status for status, _ in answers] == [200, 200], answers)
    wait_for("both calls succeed", lambda: len(bodies(daemon, "succeeded")) == 2)
    require_in("no step that is parked or in a backoff", refusal(daemon, "retry", job))
    require_in("no body with a step", refusal(daemon, "retry", job, "all"))


@case("B1: a path names a step in a body and a wrong one is refused with its remedy", **WITH)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"expressions": True, "steps": [
        step("pivot", "demo.noop", pivot=True),
        step("pay", "demo.refuse", catch={"codes": ["other"], "output": 0}),
        {"id": "reserve", "for_each": "[1, 2]", "parallel": 2,
         "steps": [undoable("note", "note"), step("hold", "demo.refuse")]}]})
    why_has(daemon, job, "parked")
    daemon.stepctl("job", "resolve", job, "pay", "--output", '{}', *NOW)
    wait_for("both iterations park", lambda: len(bodies(daemon, "parked")) == 2)

    for path, words in (("reserve.hold", "reserve[0]"), ("reserve[1]", "reserve[1].hold"),
                        ("reserve[2].hold", "has not started"), ("reserve[1].nope", "no step"),
                        ("pay[0]", "is no loop"), ("nope[1].hold", "no step")):
        require_in([job, words], refusal(daemon, "skip", job, path, *NOW))
    first = bodies(daemon, "succeeded")[0]["id"]
    require_in([job, "cancel"], refusal(daemon, "undo", first))
    daemon.stepctl("job", "skip", job, "reserve[1].hold", *NOW)
    daemon.stepctl("job", "skip", job, "reserve[0].hold", *NOW)

    require(wait_for_state(daemon, job, "succeeded")["steps"][1]["output"] == {}, job)


@case("B1: skipping the compensation of a loop ends its undos", **WITH)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"expressions": True, "steps": [
        {"id": "all", "for_each": "[1, 2]", "steps": [undoable("it", "it")]},
        step("wait", "wait.event", {"key": "never"})]})
    why_has(daemon, job, "never")
    (daemon.place / "deeds").unlink()
    (daemon.place / "deeds").mkdir()  # The compensation cannot write its line.
    daemon.stepctl("job", "cancel", job)
    why_has(daemon, job, "a retry is scheduled")

    daemon.stepctl("job", "skip", job, "all", *NOW)

    require(wait_for_state(daemon, job, "failed")["steps"][0]["state"] == "left", job)


@case("B1: a bulk pause leaves the bodies to their job so that one resume is enough", **WITH)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"steps": [{"id": "all", "steps": [
        step("wait", "wait.event", {"key": "go"})]}]})
    wait_for("both jobs wait", lambda: len(daemon.get("/v1/jobs?state=waiting")["jobs"]) == 2)

    daemon.stepctl("job", "pause", "--state", "waiting", "--yes")
    daemon.stepctl("event", "send", "go")
    wait_for("the body is paused", lambda: bodies(daemon, "paused"))
    daemon.stepctl("job", "resume", job)

    wait_for_state(daemon, job, "succeeded")


@case("B1 O1: a repeated retry leaves alone what has parked since", **WITH)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"expressions": True, "steps": [
        step("pivot", "demo.noop", pivot=True),
        {"id": "all", "for_each": "[1, 2]", "steps": [step("hold", "demo.refuse")]}]})
    first = wait_for("a body parks", lambda: bodies(daemon, "parked"))[0]["id"]
    request = json.dumps({"request_id": "once"})
    daemon.ask("POST", f"/v1/jobs/{job}:retry", request)
    wait_for("it parks again", lambda: "operator_acted" in json.dumps(daemon.journal(first))
             and shown(daemon, first)["state"] == "parked")
    daemon.stepctl("job", "skip", job, "all[0]", *NOW)
    second = wait_for("the next parks", lambda: [
        body["id"] for body in bodies(daemon, "parked") if body["id"] != first])[0]

    status, answer = daemon.ask("POST", f"/v1/jobs/{job}:retry", request)

    require(status == 200, answer)
    require("operator_acted" not in json.dumps(daemon.journal(second)), daemon.journal(second))


@case("B5: a handler sees the details of the error", ("http",))
def _(daemon):
    daemon.start()
    partner = Recorder()
    partner.script = [(422, {}, b"sold out")]

    job = submit(daemon, {"steps": [step("order", "http.request", {"url": partner.url},
                                         catch={"output": {"$ref": "/error/details"}})]})

    require_in("sold out", json.dumps(wait_for_state(daemon, job, "succeeded")["output"]))


@case("B1 O1: a repeated resolve of a body leaves alone its step that has parked since", **WITH)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"expressions": True, "args": {"zero": 0}, "steps": [
        step("pivot", "demo.noop", pivot=True),
        step("pay", "demo.refuse", output={"$cel": "1 / args.zero"})]})
    wait_for("the body parks", lambda: bodies(daemon, "parked"))
    resolve = ("job", "resolve", job, "pay", "--output", "{}", "--request-id", "once", *NOW)
    daemon.stepctl(*resolve)
    wait_for_state(daemon, job, "parked")

    daemon.stepctl(*resolve)

    require("operator_acted" not in json.dumps(daemon.journal(job)), daemon.journal(job))


if __name__ == "__main__":
    sys.exit(main())
