#!/usr/bin/env python3
"""The daemon's side of workflow functions, with a scripted worker in place of an SDK."""

import json
import sys

from case import case, main, require, require_in, shown, step, submit, wait_for, wait_for_state
from raw_worker_support import SOON, join, require_fields

FUNCTION = "shop.order"
FLOW = {FUNCTION: {"workflow": True, **SOON}}
STEPS = {"shop.hold": {"compensate": True, **SOON}, "shop.mail": SOON, "shop.refund": SOON}
PLUGINS = ("demo", "wait")
REASON = ("--reason", "a test")


def operation(name, kind="shop.hold", **more):
    return {"name": name, "digest": "d", "step": kind, "args": {"name": name}, **more}


class Shop:
    """One worker runs the function, and another its steps."""

    def __init__(self, daemon):
        self.daemon = daemon
        daemon.start()
        self.flow = join(daemon, FLOW)
        self.steps = join(daemon, STEPS, slots=8)

    def begin(self, *operations, job=None):
        """Submits a job, and answers the function's first turn."""
        self.job = submit(self.daemon, job or {"steps": [step("order", FUNCTION)]})
        self.go_on(self.turn(), *operations)

    def turn(self, *expected):
        """Takes turns until they have brought these results, as (operation, state)."""
        got = []
        while True:
            call = self.flow.take("call")
            got += [(each["operation"], each["state"]) for each in call["workflow"]["results"]]
            if len(got) >= len(expected):
                require(got == list(expected), f"the results are {got}, not {expected}")
                return call
            self.go_on(call)

    def go_on(self, call, *operations, **more):
        self.flow.answer(call, "suspended", workflow={"start": operations, **more})

    def calls(self, count, phase="execute"):
        calls = [self.steps.take("call") for _ in range(count)]
        require({call["phase"] for call in calls} == {phase}, f"not all are {phase}: {calls}")
        return {call["args"]["name"]: call for call in calls}

    def serve(self, name, outcome="succeeded", phase="execute", **fields):
        call = self.calls(1, phase)[name]
        self.steps.answer(call, outcome, **fields)
        return call

    def history(self, call):
        self.flow.send("ask", call=call["call"], ask=1, history=True)
        return self.flow.take("answer")["history"]

    def wait_for_why(self, *parts):
        wait_for(f"why says {parts}", lambda: all(
            part in self.daemon.stepctl("job", "why", self.job).stdout for part in parts))

    def ends(self, state):
        job = wait_for_state(self.daemon, self.job, state)
        require(not self.steps.inbox and not self.flow.inbox, (self.steps.inbox, self.flow.inbox))
        return job


@case("H1 H2 H4: results come in settling order and parallel steps are undone together", PLUGINS)
def _(daemon):
    shop = Shop(daemon)
    data = {"name": "b", "a": [{"$ref": "/args", "$secret": "x"}], "n": 12345678901234567890}
    shop.begin(operation("a"), operation("b", args=data), operation("c"))
    calls = shop.calls(3)
    require(calls["b"]["args"] == data, calls["b"])
    for name, number in (("c", 2), ("a", 0)):
        shop.steps.answer(calls[name], output=name)
        shop.go_on(shop.turn((number, "succeeded")), patches=["p"], cache=name)
    shop.wait_for_why('operation "b"', "is running")
    shop.steps.answer(calls["b"], output="b")
    call = shop.turn((1, "succeeded"))

    require_fields(call["workflow"], operations=3, patches=["p"], cache="a")
    history = shop.history(call)
    require([each["name"] for each in history["operations"]] == ["a", "b", "c"], history)
    require([each["output"] for each in history["results"]] == ["c", "a"], history)
    exported = json.loads(daemon.stepctl("job", "operations", shop.job).stdout)
    require_fields(exported, step_type=FUNCTION, idempotency_key=call["idempotency_key"])
    require(exported["workflow"]["history"] == history, exported)
    shop.go_on(call, operation("d", "shop.mail", retry={"attempts_max": 1}), operation("e"))
    calls = shop.calls(2)
    shop.steps.answer(calls["d"], "effect_unknown", code="lost_mail")
    shop.go_on(shop.turn((3, "in_doubt")))
    shop.steps.answer(calls["e"], "refused", code="declined", details={"why": 1})
    call = shop.turn((4, "failed"))
    require_fields(call["workflow"]["results"][0]["error"], code="declined", details={"why": 1})
    shop.flow.answer(call, "failed", code="declined", workflow={"failed": 4})
    shop.flow.leave()  # The rollback does not need the function.

    undos = shop.calls(3, "compensate")
    shop.wait_for_why("undo of operation")
    for name in "bac":
        require(undos[name]["output"] == name, name)
        if name == "c":
            shop.wait_for_why('undo of operation "c"')
        shop.steps.answer(undos[name])
    shop.ends("compensated")
    tree = daemon.get(f"/v1/jobs/{shop.job}/tree")["steps"][0]
    require([body["operation"] for body in tree["bodies"]] == list("abcde"), tree)
    listed = daemon.get("/v1/jobs?tag=failed_step%3Dshop.hold")["jobs"]
    require(shop.job in [job["id"] for job in listed], listed)


@case("G3 H4: a discarded operation is cancelled or undone before the step succeeds", PLUGINS)
def _(daemon):
    shop = Shop(daemon)
    sleep = operation("sleep", "wait.sleep", args={"time": "1h"})
    shop.begin(operation("won"), operation("plain", "shop.mail"), operation("slow"), sleep)
    calls = shop.calls(3)
    for number, name in enumerate(("won", "plain")):
        shop.steps.answer(calls[name])
        shop.go_on(shop.turn((number, "succeeded")), discard=[1] * number)
    shop.go_on(shop.turn((1, "undone")), discard=[3])
    shop.go_on(shop.turn((3, "cancelled")), operation("never"), discard=[4])
    shop.go_on(shop.turn((4, "cancelled")), discard=[0])
    shop.serve("won", phase="compensate")
    call = shop.turn((0, "undone"))
    discarded = [each["discarded"] for each in shop.history(call)["operations"]]
    require(discarded == [True, True, False, True, True], discarded)

    shop.flow.answer(call, output="done")
    shop.flow.leave()  # The host finishes a function that has returned.

    require_fields(shop.steps.take("stop"), call=calls["slow"]["call"])
    shop.steps.answer(calls["slow"])
    undo = shop.calls(1, "compensate")["slow"]
    require(shown(daemon, shop.job)["steps"][0]["state"] == "suspended", "it has not waited")
    shop.steps.answer(undo)
    require_fields(shop.ends("succeeded"), output="done")
    undo = daemon.stepctl("-q", "job", "undo", shop.job).stdout.strip()
    wait_for_state(daemon, undo, "compensated")
    require(not shop.steps.inbox, f"an operation is undone twice: {shop.steps.inbox}")

    shop.flow = join(daemon, FLOW)
    shop.begin(operation("late"))
    shop.serve("late")
    shop.steps.leave()
    shop.flow.answer(shop.turn((0, "succeeded")), workflow={"discard": [0]})
    shop.wait_for_why('undo of operation "late"')
    daemon.kill()
    daemon.start()
    shop.steps = join(daemon, STEPS)
    shop.serve("late", phase="compensate")
    require_fields(shop.ends("succeeded"), output=None)


@case("G1: an operation's compensate runs as a body that parks and can be skipped", PLUGINS)
def _(daemon):
    shop = Shop(daemon)

    def mail(name):
        return operation(name, "shop.mail",
                         compensate={"step": "shop.refund", "args": {"name": f"un{name}"}})

    shop.begin(mail("a"))
    shop.serve("a")
    shop.go_on(shop.turn((0, "succeeded")), mail("refused"))
    shop.serve("refused", "refused", code="no")
    shop.go_on(shop.turn((1, "failed")), mail("doubt"))
    shop.serve("doubt", "failed", code="half")
    shop.serve("undoubt")
    shop.go_on(shop.turn((2, "failed")), operation("wait", "wait.event", args={"key": "never"}))
    shop.wait_for_why('operation "wait"', "never")

    daemon.stepctl("job", "cancel", shop.job)

    first = shop.serve("una", "refused", code="closed")
    shop.wait_for_why("compensation", "parked", "order[0].mail.refund")
    require_fields(shown(daemon, shop.job)["trouble"], path="order[0].mail.refund")
    daemon.stepctl("job", "retry", shop.job)
    again = shop.serve("una", "refused", code="closed")
    require(again["idempotency_key"] == first["idempotency_key"], (first, again))
    shop.wait_for_why("parked")
    require_in('"compensation":true', daemon.ask("GET", f"/v1/jobs/{shop.job}/tree")[1])
    daemon.stepctl("job", "skip", shop.job, "order[0].mail.refund", *REASON)
    require_fields(shop.ends("failed"), left=["order"])


@case("H3 U9: a changed function goes to another build and parks if none fits", PLUGINS)
def _(daemon):
    shop = Shop(daemon)
    shop.begin(operation("a"))
    first, twin = shop.flow, join(daemon, FLOW)
    for number, (name, following) in enumerate(zip("abc", "bcd")):
        shop.serve(name)
        shop.go_on(shop.turn((number, "succeeded")), operation(following))
    require(not twin.inbox, f"a turn has left its worker: {twin.inbox}")
    twin.leave()
    shop.serve("d")

    def is_changed(worker):
        shop.flow = worker
        worker.answer(shop.turn((3, "succeeded")), "retry", code="workflow_changed", message="x, y")

    call = shop.turn((3, "succeeded"))
    second = join(daemon, FLOW, build="second")
    first.answer(call, "retry", code="workflow_changed")
    is_changed(second)
    job = wait_for_state(daemon, shop.job, "parked")
    require_fields(job["steps"][0], park_reason="workflow_changed", attempts=0)
    shop.wait_for_why("x, y", "a deploy of code that fits")
    refused = daemon.stepctl("job", "resolve", shop.job, "order", "--none", *REASON, check=False)
    require_in("abandon it to compensate", refused.stderr)
    first.leave()
    daemon.stepctl("job", "retry", shop.job)
    is_changed(second)
    wait_for_state(daemon, shop.job, "parked")
    shop.flow = join(daemon, FLOW, build="third")
    shop.flow.answer(shop.turn((3, "succeeded")))
    shop.ends("succeeded")


@case("H4 H5: a bug is retried without a rollback and a bound parks", PLUGINS,
      config='limits.args_bytes_max = 1048576\n'
             '[secret.bank]\nfile = "bank.key"\nsteps = ["shop.mail"]')
def _(daemon):
    (daemon.place / "bank.key").write_text("very secret value")
    (daemon.place / "bank.key").chmod(0o600)
    shop = Shop(daemon)
    daemon.stepctl("apply", "-", given=json.dumps({
        "kind": "workflow", "name": "final", "steps": [step("it", "demo.noop", pivot=True)]}))
    secret = operation("a", "shop.mail", args={"name": "a", "key": None}, secrets={"/key": "bank"})
    shop.begin(secret, operation("b"))
    calls = shop.calls(2)
    require_fields(calls["a"]["args"], key="very secret value")
    shop.steps.answer(calls["a"])
    shop.go_on(shop.turn((0, "succeeded")))
    shop.steps.answer(calls["b"])

    call = shop.turn((1, "succeeded"))
    for start, says in (
            ([operation("x", "shop.hlod")], ('"x"', "shop.hlod", "correct the name")),
            ([operation("x", "demo.greet", args={"nmae": 1})], ('"x"', "nmae")),
            ([operation("x", compensate={"step": "shop.no"})], ('"x"', "shop.no")),
            ([operation("x", secrets={"/no": "bank"})], ('"x"', "/no")),
            ([operation("x", args={"n": 10 ** 400})], ("cannot be recorded",)),
            ([{"name": "x", "digest": "d", "workflow": "final"}], ('"x"', "pivot")),
            ([{"name": "x", "digest": "d", "workflow": FUNCTION, "args": {"a": "a" * 2 ** 20}}],
             ('"x"', "1048576 bytes")),
            ([{"name": "x", "digest": "d", "workflow": "nowhere"}], ('"x"', "nowhere")),
            ([operation("")], ("needs a digest",)), ([], ("without an open operation",))):
        shop.go_on(call, *start)
        call = shop.turn((1, "succeeded"))
        require_in(says, shown(daemon, shop.job)["steps"][0]["error"]["message"])
    require_fields(shown(daemon, shop.job), attention=True)
    shop.flow.answer(call, "retry", code="exception", after_ms=3_600_000)
    shop.wait_for_why("deploy a fix, or cancel the job")
    daemon.stepctl("job", "retry", shop.job)
    call = shop.turn((1, "succeeded"))
    shop.go_on(call, operation("c"))
    held = shop.calls(1)["c"]
    require_fields(shown(daemon, shop.job), attention=False)
    shop.steps.answer(held)
    shop.go_on(shop.turn((2, "succeeded")), *[operation("x")] * 9998)
    wait_for_state(daemon, shop.job, "parked")
    shop.wait_for_why("workflow_too_long", "10000", "flow.submit")
    daemon.stepctl("job", "abandon", shop.job, "order", *REASON)
    for name in "cb":
        shop.serve(name, phase="compensate")
    shop.ends("compensated")

    data = {"a": {"$secret": "bank"}}
    daemon.stepctl("apply", "-", given=json.dumps({
        "kind": "workflow", "name": "echo", "steps": [{"id": "it", "output": {"$ref": "/args"}}]}))
    shop.begin({"name": "x", "digest": "d", "workflow": "echo", "args": data},
               job={"pin": "latest", "steps": [step("order", FUNCTION)]})
    call = shop.turn((0, "succeeded"))
    require_fields(call["workflow"]["results"][0], output=data)
    body = daemon.get(f"/v1/jobs/{shop.job}/children")["children"][0]
    require_fields(body, operation="x", discarded=False)
    require_fields(shown(daemon, body["id"]), pin="latest")
    shop.flow.answer(call)
    shop.ends("succeeded")

    shop.begin(operation("inner", FUNCTION))
    for _ in range(8):
        shop.go_on(shop.turn(), operation("inner", FUNCTION))
    shop.wait_for_why("too_deep", "8 bodies")
    daemon.stepctl("job", "cancel", shop.job)
    shop.ends("cancelled")


@case("B1 H4: verbs reach a function's operations and a pivot keeps it going forward", PLUGINS)
def _(daemon):
    shop = Shop(daemon)
    event = operation("wait", "wait.event", args={"key": "go"})
    shop.begin(event)
    shop.wait_for_why('"go"')
    daemon.stepctl("job", "pause", shop.job)
    daemon.stepctl("event", "send", "go", "--job", shop.job)
    daemon.stepctl("job", "priority", shop.job, "7")
    shop.flow.sync()
    require(not shop.flow.inbox, f"a paused function is called: {shop.flow.inbox}")
    daemon.stepctl("job", "resume", shop.job)
    shop.go_on(shop.turn((0, "succeeded")), operation("a"))
    shop.serve("a", "bad_answer")
    shop.wait_for_why("parked", "order[1]")
    daemon.stepctl("job", "resolve", shop.job, "order[1]", "--output", '"stated"',
                   *REASON)
    call = shop.turn((1, "succeeded"))
    require_fields(call["workflow"]["results"][0], output="stated")
    shop.go_on(call, event | {"name": "again"})
    shop.wait_for_why('operation "again"')
    body = daemon.get(f"/v1/jobs/{shop.job}/children")["children"][2]["id"]
    require_fields(shown(daemon, body), priority=7)
    daemon.stepctl("job", "cancel", body)
    shop.serve("a", phase="compensate")
    shop.ends("compensated")

    shop.begin(operation("a"))
    shop.serve("a", "refused", code="no")
    shop.flow.answer(shop.turn((0, "failed")), "failed", code="no", message="no")
    require_fields(shop.ends("failed")["steps"][0], effect="none")
    listed = daemon.stepctl("job", "list").stdout
    require("order: no" in listed and "no: no" not in listed, listed)

    shop.begin(operation("nap", "wait.sleep", args={"time": "1h"}))
    shop.wait_for_why('operation "nap"', "wake-up time")
    daemon.stepctl("job", "skip", shop.job, "order[0]", *REASON)
    shop.go_on(shop.turn((0, "succeeded")), event)
    shop.wait_for_why('"go"')
    daemon.stepctl("job", "skip", shop.job, "order", *REASON)
    shop.ends("succeeded")

    shop.begin(operation("a"), job={"steps": [step("pivot", "demo.noop", pivot=True),
                                              step("order", FUNCTION)]})
    shop.serve("a", "failed", code="half")
    shop.serve("a", phase="compensate")
    shop.flow.answer(shop.turn((0, "failed")), "failed", code="half")
    require_fields(wait_for_state(daemon, shop.job, "parked")["steps"][1], park_reason="past_pivot")
    refused = daemon.stepctl("job", "resolve", shop.job, "order", "--none", *REASON, check=False)
    require_in("retry or skip it", refused.stderr)
    daemon.stepctl("job", "retry", shop.job)
    shop.flow.answer(shop.turn((0, "failed")))
    shop.ends("succeeded")


@case("H4: a function gets a notice at 80 percent of its operations", PLUGINS)
def _(daemon):
    shop = Shop(daemon)
    shop.job = submit(daemon, {"steps": [step("order", FUNCTION)]})
    call = shop.turn()
    for portion in range(8):
        require(not daemon.notices(shop.job), "a notice below 80 %")
        shop.go_on(call, *(operation(f"{portion}-{at}") for at in range(1000)), more=True)
        call = shop.turn()

    require_in("80 % of its 10000 operations", daemon.stepctl("job", "show", shop.job).stdout)


if __name__ == "__main__":
    sys.exit(main())
