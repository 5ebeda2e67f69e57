#!/usr/bin/env python3
"""Workflow functions meet deploys, time limits and absent workers, with a scripted worker."""

import json
import sys

from case import (Daemon, case, main, require, require_in, shown, step, submit, wait_for,
                  wait_for_state, wait_for_step)
from functions_test import FLOW, FUNCTION, PLUGINS, REASON, STEPS, Shop, operation
from raw_worker import Message
from raw_worker_support import LEASE, SOON, join, require_fields


def event(name, **more):
    return operation(name, "wait.event", args={"key": name}, **more)


def log_of(shop):
    return shop.daemon.stepctl("job", "logs", shop.job).stdout


def flagged(daemon):
    return [job["id"] for job in daemon.get("/v1/jobs?attention=true")["jobs"]]


@case("H3: a build that misses a patch yields and goes on only if no other reaches it", PLUGINS,
      config=f'worker_lease = "{2 * LEASE}s"\n')
def _(daemon):
    shop = Shop(daemon)
    shop.begin(operation("0"))
    shop.serve("0")
    shop.go_on(shop.turn((0, "succeeded")), operation("1"), patches=["fee"], missed_patches=[])
    workers = [shop.flow, join(daemon, FLOW, build="second")]

    def called():
        for worker in workers:
            worker.sync()
        return next((worker for worker in workers if worker.inbox), None)

    def take_turns(number, *answers):
        """The two pools must alternate, and only the last answer may start its operation."""
        shop.serve(str(number))
        shop.flow = wait_for("a pool has the turn", called)
        for place, answer in enumerate(answers, 1):
            call = shop.turn((number, "succeeded"))
            require_fields(call, attempt=1)
            name = str(number + 1) if place == len(answers) else "wrong"
            shop.flow.answer(call, answer.get("outcome", "suspended"), code=answer.get("code"),
                             workflow={"start": [operation(name)], **answer})
            shop.flow = workers[1 - workers.index(shop.flow)]

    missed, reached, of_1_0 = {"missed_patches": ["fee"]}, {"missed_patches": []}, {}
    take_turns(1, missed, reached)
    take_turns(2, of_1_0, reached)
    take_turns(3, missed | {"outcome": "succeeded"}, reached)
    take_turns(4, missed | {"outcome": "refused", "code": "no"}, reached)
    require("fee" not in log_of(shop), log_of(shop))
    take_turns(5, missed, {"outcome": "retry", "code": "workflow_changed"}, missed)
    # That turn is repeated as long as further pools may connect.
    while wait_for("the job goes on", lambda: called() or shop.steps.inbox) in workers:
        shop.flow = called()
        shop.go_on(shop.turn((5, "succeeded")), operation("6"), **missed)
    take_turns(6, missed, missed)
    take_turns(7, reached | {"outcome": "succeeded"})
    shop.ends("succeeded")
    require("fee" not in log_of(shop), log_of(shop))


@case("H3: after a restart a patched job waits for its pool if the old one is first", PLUGINS)
def _(daemon):
    shop = Shop(daemon)
    shop.job = submit(daemon, {"steps": [step("order", FUNCTION)]})
    shop.go_on(shop.turn(), event("go"), patches=["fee"], missed_patches=[])
    shop.wait_for_why('event "go"')
    daemon.kill()
    daemon.start()
    daemon.stepctl("event", "send", "go")
    old = join(daemon, FLOW, build="old")
    old.answer(old.take("call"), output="old", workflow={"missed_patches": ["fee"]})
    again = old.take("call")
    new = join(daemon, FLOW)
    old.answer(again, output="old", workflow={"missed_patches": ["fee"]})
    new.answer(new.take("call"), output="new", workflow={"missed_patches": []})
    require_fields(shop.ends("succeeded"), output="new")
    require("fee" not in log_of(shop), log_of(shop))


@case("H9: an event returns if the timeout of its operation fails the function", PLUGINS)
def _(daemon):
    shop = Shop(daemon)
    waits = [step(key, "wait.event", after=[]) | {"args": {"key": key}} for key in "ab"]
    daemon.stepctl("apply", "-", given=json.dumps(
        {"kind": "workflow", "name": "both", "version": 1, "steps": waits}))
    daemon.stepctl("event", "send", "a")
    shop.begin({"name": "both", "digest": "d", "workflow": "both", "within": "1s"})
    shop.flow.answer(shop.turn((0, "failed")), "failed", code="timed_out")
    shop.ends("failed")
    shop.job = submit(daemon, {"steps": waits[:1]})
    shop.ends("succeeded")


def throw(shop: Shop, call: Message, pause_ms: int = 1) -> None:
    shop.flow.answer(call, "retry", code="exception", after_ms=pause_ms)


def turn_with_three_events(shop: Shop) -> Message:
    """The events arrive in the order c, b, a, but their waits settle in the order a, b, c."""
    for key in "cba":
        shop.daemon.stepctl("event", "send", key, "--data", '"old"')
    shop.job = submit(shop.daemon, {"steps": [step("order", FUNCTION)]})
    call = shop.turn()
    for count, key in enumerate("abc", 1):
        shop.go_on(call, event(key), more=True)
        call = shop.turn()
        wait_for("the wait settles",
                 lambda count=count: shown(shop.daemon, shop.job)["children"]["settled"] == count)
    shop.go_on(call)
    return shop.turn(*((number, "succeeded") for number in (2, 1, 0)))


def throw_and_cancel(shop: Shop, call: Message) -> None:
    throw(shop, call, 3_600_000)
    wait_for_step(shop.daemon, shop.job, "order", "retrying")
    shop.daemon.stepctl("job", "cancel", shop.job)
    shop.ends("cancelled")


def take_returned_events(daemon: Daemon) -> str:
    """Returns the keys whose events are available, and leaves none."""
    waits = [step(key, "wait.event", {"key": key, "timeout": "1ms", "on_timeout": "go_on"})
             for key in "abc"]
    job = wait_for_state(daemon, submit(daemon, {"steps": waits}), "succeeded")
    return "".join(each["id"] for each in job["steps"] if each["output"].get("data") == "old")


@case("E12 H2: after a throw results come singly and only unseen events return", PLUGINS)
def _(daemon):
    shop = Shop(daemon)
    for ending in "cancelled", "failed", "succeeded":
        call = turn_with_three_events(shop)
        together = call["workflow"]["results"]
        throw(shop, call)
        shop.go_on(shop.turn())
        shop.go_on(shop.turn((2, "succeeded")))
        throw(shop, shop.turn((1, "succeeded")))
        call = shop.turn((1, "succeeded"))
        require(shop.history(call)["results"] + call["workflow"]["results"] == together[:2], call)
        if ending == "cancelled":
            throw_and_cancel(shop, call)
        else:
            shop.flow.answer(call, ending)
            shop.ends(ending)
        require(take_returned_events(daemon) == "a", ending)
        require("available again" not in log_of(shop), log_of(shop))
        require(("stays used up" in log_of(shop)) == (ending == "cancelled"), log_of(shop))

    # The cause stays unknown after only one throw, and if the replay itself throws.
    for throws_in_replay in False, True:
        call = turn_with_three_events(shop)
        if throws_in_replay:
            throw(shop, call)
            call = shop.turn()
        throw_and_cancel(shop, call)
        require(take_returned_events(daemon) == "abc", throws_in_replay)
        require_in("their events are available again", log_of(shop))


def turn_with_one_event(shop: Shop, *others: Message) -> Message:
    shop.daemon.stepctl("event", "send", "a", "--data", '"old"')
    shop.begin(event("a"), *others)
    return shop.turn((0, "succeeded"))


@case("E12: a single new event is used up only if it has made the function throw", PLUGINS)
def _(daemon):
    shop = Shop(daemon)
    for cause in "unknown", "replay", "event":
        call = turn_with_one_event(shop)
        if cause != "unknown":
            shop.flow.answer(call, "retry", code="bad_result")
            call = shop.turn()
        if cause == "event":
            shop.go_on(call)
            call = shop.turn((0, "succeeded"))
        throw_and_cancel(shop, call)
        require(take_returned_events(daemon) == ("" if cause == "event" else "a"), cause)
        require_in("stays used up" if cause == "event" else "available again", log_of(shop))


@case("E12: why names the unseen event of a function that is skipped or resolved", PLUGINS)
def _(daemon):
    shop = Shop(daemon)
    for verb in "skip", "resolve", None:
        call = turn_with_one_event(shop)
        if verb:
            shop.flow.answer(call, "retry", code="workflow_changed")
            wait_for_state(daemon, shop.job, "parked")
            daemon.stepctl("job", verb, shop.job, "order", "--output", "1", *REASON)
        else:
            shop.flow.answer(call)
        shop.ends("succeeded")
        why = daemon.stepctl("job", "why", shop.job).stdout
        require(("the event of a, which stays used up" in why) == bool(verb), why)

    daemon.stepctl("event", "send", "a")
    shop.begin(event("a"), job={"steps": [step("each", FUNCTION, for_each=[1])]})
    throw(shop, call := shop.turn((0, "succeeded")), 3_600_000)
    wait_for_state(daemon, call["job"], "waiting")
    daemon.stepctl("job", "skip", shop.job, "each", "--output", "null", *REASON)
    shop.wait_for_why(call["job"], "the event of a, which stays used up")

    call = turn_with_one_event(shop, operation("book"))
    shop.serve("book")
    wait_for("both settle", lambda: shown(daemon, shop.job)["children"]["settled"] == 2)
    throw(shop, call, 3_600_000)
    wait_for_step(daemon, shop.job, "order", "retrying")
    daemon.stepctl("job", "cancel", shop.job)
    shop.serve("book", "failed", phase="compensate")
    daemon.stepctl("job", "skip", shop.job, "order", *REASON)
    shop.wait_for_why("the event of a, which stays used up; send it again")


def turn_with_unread_event(shop: Shop) -> Message:
    shop.go_on(turn_with_one_event(shop, event("b")), operation("book"), unread=[0])
    shop.wait_for_why("holds the event of a, which it has not read")
    shop.serve("book", "refused")
    return shop.turn((2, "failed"))


@case("E12: an unread event returns however its function ends, or the job says why not", PLUGINS)
def _(daemon):
    def require_end(returned, warning=None):
        require(take_returned_events(daemon) == returned, shown(daemon, shop.job))
        log = log_of(shop)
        require(log.count(warning) == 1 if warning else "event" not in log, log)

    shop = Shop(daemon)
    for ending in "succeeded", "failed":
        for unread in [0], []:
            shop.flow.answer(turn_with_unread_event(shop), ending,
                             workflow={"discard": [1], "unread": unread})
            shop.ends(ending)
            require_end("a" * len(unread))

    # The function returns or goes on while its job is being cancelled.
    for outcome, others in ("succeeded", []), ("succeeded", ["b"]), ("suspended", ["b"]):
        call = turn_with_one_event(shop, *map(event, others))
        daemon.stepctl("job", "cancel", shop.job)
        shop.flow.take("stop")
        shop.flow.answer(call, outcome, workflow={"unread": [0]})
        shop.ends("cancelled")
        require_end("a")

    throw_and_cancel(shop, turn_with_unread_event(shop))
    require_end("a", "available again")
    throw(shop, turn_with_unread_event(shop))
    shop.go_on(shop.turn(), unread=[0])
    throw_and_cancel(shop, shop.turn((2, "failed")))
    require_end("", "may have read the result of a")

    # An SDK of 1.0 sends no list, and a later one cannot take back what that may have read.
    shop.go_on(turn_with_one_event(shop, event("b"), event("c")))
    daemon.stepctl("event", "send", "b", "--data", '"old"')
    shop.go_on(shop.turn((1, "succeeded")))
    daemon.stepctl("event", "send", "c", "--data", '"old"')
    shop.flow.answer(shop.turn((2, "succeeded")), workflow={"unread": [0, 1, 2, 9]})
    shop.ends("succeeded")
    require_end("c")

    shop.flow.answer(turn_with_unread_event(shop), "retry", code="workflow_changed")
    wait_for_state(daemon, shop.job, "parked")
    daemon.stepctl("job", "skip", shop.job, "order", "--output", "1", *REASON)
    shop.wait_for_why("the event of a, which stays used up")


@case("E12: a function that fails returns the events that it has not taken", PLUGINS)
def _(daemon):
    shop = Shop(daemon)
    for outcome, untaken, returned in (("failed", [0, 1], "ab"), ("refused", [0, 7], "a"),
                                       ("failed", [], ""), ("failed", None, "")):
        fields = {} if untaken is None else {"discard": untaken}  # An SDK of 1.0 sends no list.
        shop.flow.answer(turn_with_three_events(shop), outcome, workflow=fields)
        shop.ends("failed")
        require(take_returned_events(daemon) == returned, (outcome, untaken))

    # This event arrives during the failing turn.
    call = turn_with_one_event(shop, event("b"))
    daemon.stepctl("event", "send", "b", "--data", '"old"')
    wait_for("both settle", lambda: shown(daemon, shop.job)["children"]["settled"] == 2)
    shop.flow.answer(call, "failed")
    shop.ends("failed")
    first = shop.job
    shop.job = daemon.stepctl("-q", "job", "rerun", first, "--from", "order[0]").stdout.strip()
    shop.flow.answer(shop.turn(), workflow={"origins": True})
    shop.ends("succeeded")
    require(take_returned_events(daemon) == "b", log_of(shop))
    refusal = daemon.ask("POST", f"/v1/jobs/{first}:rerun", '{"from": "order[0]"}')[1]
    require_in("its effect stands", refusal)

    # The function is not called for an error that it cannot catch.
    daemon.stepctl("event", "send", "a", "--data", '"old"')
    shop.job = submit(daemon, {"steps": [step("order", FUNCTION)]})
    shop.go_on(shop.turn(), event("a"), operation("fatal"), more=True)
    call = shop.turn()
    shop.serve("fatal", "refused", code="deadline")
    wait_for("both settle", lambda: shown(daemon, shop.job)["children"]["settled"] == 2)
    shop.go_on(call)
    shop.ends("failed")
    require(take_returned_events(daemon) == "a", log_of(shop))


@case("H3 H5: a function has its memo and its arguments and answers in portions", PLUGINS)
def _(daemon):
    shop = Shop(daemon)
    data = {"name": "a", "list": [{"$literal": 1}, {"$ref": "/args"}]}
    shop.begin(operation("a", args=data))
    shop.serve("a")
    shop.go_on(shop.turn((0, "succeeded")), operation("b"), more=True, memo={"x": 1, "y": 2})
    call = shop.turn()
    require_fields(call["workflow"], more=True, operations=2, memo={"x": 1, "y": 2})
    body = shop.serve("b")["job"]
    wait_for("the first portion has ended", lambda: shown(daemon, body)["settled_at"])
    shop.go_on(call, event("c"), more=True, memo={"x": None, "z": 3})
    for answer, says in (({"more": True}, "starts none"), ({"memo": {"m": "m" * 2**20}}, "1 MiB")):
        shop.go_on(shop.turn(), **answer)
        wait_for(says, lambda says=says: says in str(shown(daemon, shop.job)["steps"][0]["error"]))
    shop.go_on(shop.turn(), event("d"))
    call = shop.turn((1, "succeeded"))
    require_fields(call["workflow"], more=None, operations=4, memo={"y": 2, "z": 3})

    shop.flow.send("ask", call=call["call"], ask=1, history=True, arguments=[0, 99, "x", 1])
    expected = [{"operation": 0, "args": data}, {"operation": 1, "args": {"name": "b"}}]
    require_fields(shop.flow.take("answer")["history"], arguments=expected)
    exported = json.loads(daemon.stepctl("job", "operations", shop.job).stdout)["workflow"]
    require(exported["arguments"][:2] == expected and exported["memo"], exported)
    shop.flow.answer(call)
    shop.ends("succeeded")


@case("H4 H9: an absent worker is no bug and within tells a timeout from doubt", PLUGINS)
def _(daemon):
    shop = Shop(daemon)
    shop.begin(operation("a", "shop.away"))
    # The turn is repeated at growing intervals, in case that a deploy has corrected the name.
    while "waiting_for_type" not in daemon.ask("GET", f"/v1/jobs/{shop.job}/why")[1]:
        shop.flow.sync()
        if shop.flow.inbox:
            shop.go_on(shop.turn(), operation("a", "shop.away"))
    away = join(daemon, {"shop.away": SOON})
    call = shop.turn()
    require_fields(call, attempt=1)
    shop.go_on(call, operation("a", "shop.away", within="1h"))
    away.answer(away.take("call"))
    call = shop.turn((0, "succeeded"))

    for number, each in enumerate((operation("b", "shop.nobody", within="50ms"),
                                   operation("c", "shop.mail", within="0s"),
                                   event("d", within="50ms")), 1):
        shop.go_on(call, each)
        call = shop.turn((number, "failed"))
        require_fields(call["workflow"]["results"][0]["error"], code="timed_out")
    require_in("shop.nobody", log_of(shop))

    shop.go_on(call, operation("late", "shop.mail", within="5s"),
               operation("stopped", "shop.mail", within="5s"), operation("undone", within="5s"))
    calls = shop.calls(3)
    for _ in calls:
        shop.steps.take("stop")
    shop.steps.answer(calls["late"])
    shop.go_on(shop.turn((4, "in_doubt")))
    shop.steps.answer(calls["stopped"], "cancelled")
    shop.go_on(shop.turn((5, "in_doubt")))
    shop.steps.answer(calls["undone"])
    shop.serve("undone", phase="compensate")
    call = shop.turn((6, "failed"))
    require_fields(shop.history(call)["results"][4], state="in_doubt")
    shop.flow.answer(call)
    require_fields(shop.ends("succeeded"), attention=False)


@case("H9: a timer that hides an effect flags the job until an operator has looked", PLUGINS)
def _(daemon):
    shop = Shop(daemon)

    def doubt(job=None):
        shop.begin(operation("charge", "shop.mail"), job=job)
        shop.serve("charge", "failed", code="response_lost")
        return shop.turn((0, "in_doubt"))

    shop.go_on(doubt(), operation("clean"), lost=[0])
    shop.serve("clean", "failed", code="half")
    shop.serve("clean", phase="compensate")
    shop.go_on(shop.turn((1, "failed")), operation("notify", "shop.mail"), lost_to_timer=[1])
    shop.serve("notify", "failed", code="response_lost")
    shop.flow.answer(shop.turn((2, "in_doubt")), workflow={"lost": [2]})
    require_fields(shop.ends("succeeded"), attention=False)
    require_in(["charge", "notify"], log_of(shop))
    require(log_of(shop).count("(loser_in_doubt)") == 2, log_of(shop))

    loop = {"steps": [step("each", FUNCTION, for_each=[1])]}
    for job, path in (None, "order"), (loop, "each[0]"):
        shop.go_on(doubt(job), operation("next"), lost_to_timer=[0])
        following = shop.calls(1)["next"]
        shop.wait_for_why('"charge"', "to a timer", "resolve")
        require(shown(daemon, shop.job)["attention"] and shop.job in flagged(daemon), "no flag")
        daemon.stepctl("job", "resolve", shop.job, path, *REASON)
        require(not shown(daemon, shop.job)["attention"] and not flagged(daemon), "a flag")
        shop.steps.answer(following)
        shop.flow.answer(shop.turn((1, "succeeded")))
        require_fields(shop.ends("succeeded"), attention=False)

        shop.flow.answer(doubt(job), output=7, workflow={"lost_to_timer": [0]})
        require_fields(shop.ends("succeeded"), attention=True, output=[7] if job else 7)
        require(flagged(daemon) == [shop.job], flagged(daemon))
        shop.wait_for_why('"charge"', "delete the job")
        require_in("hidden_effect", daemon.stepctl("job", "list", "--attention").stdout)
        daemon.stepctl("job", "delete", shop.job)
        require(not flagged(daemon), flagged(daemon))


@case("H9: a new try waits for the undo of the discarded one over a crash", PLUGINS)
def _(daemon):
    shop = Shop(daemon)

    def retry():
        shop.begin(operation("first"))
        shop.serve("first")
        shop.steps.leave()
        shop.go_on(shop.turn((0, "succeeded")), operation("second"), operation("dropped"),
                   operation("other", "demo.noop", args={}), discard=[0])
        call = shop.turn((3, "succeeded"))
        names = [each["name"] for each in shop.history(call)["operations"]]
        require(names == ["first", "second", "dropped", "other"], names)
        shop.go_on(call, discard=[2])
        shop.go_on(shop.turn((2, "cancelled")))
        shop.wait_for_why('undo of operation "first"', "operation 1 starts when")
        require_in("other", daemon.stepctl("job", "show", shop.job).stdout)

    retry()
    daemon.kill()
    job, shop = shop.job, Shop(daemon)
    shop.job = job
    shop.serve("first", phase="compensate")
    call = shop.turn((0, "undone"))
    shop.steps.sync()
    require(not shop.steps.inbox, shop.steps.inbox)
    shop.go_on(call)
    shop.serve("second")
    shop.flow.answer(shop.turn((1, "succeeded")))
    shop.ends("succeeded")

    retry()
    daemon.stepctl("job", "cancel", shop.job)
    shop.steps = join(daemon, STEPS)
    shop.serve("first", phase="compensate")
    require_fields(shop.ends("cancelled")["steps"][0]["iterations"], started=4, finished=4)
    require_in("other", daemon.stepctl("job", "show", shop.job).stdout)


if __name__ == "__main__":
    sys.exit(main())
