#!/usr/bin/env python3
"""Sick and drained workers, and blocks that stay on one of several machines."""

import json
import sys
from collections import Counter

from case import (case, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
                  wait_for_step)
from postgres import Cluster
from raw_worker_support import (SOON, TYPE, called, complete, endings, join, require_fields,
                                states)

BAD_DISK = {"outcome": "retry", "code": "bad_disk", "message": "no space"}
TWICE = {"attempts_max": 2}


def why(daemon, job):
    return " ".join(daemon.stepctl("job", "why", job).stdout.split())


def line_of(daemon, name):
    return next(each for each in daemon.get("/v1/workers")["workers"] if each["name"] == name)


def ran_on(daemon, job):
    return [entry["worker"] for entry in endings(daemon, {"job": job})]


def calls_of(worker):
    worker.sync()
    return [message for message in worker.inbox if message["type"] == "call"]


def box(daemon, name, **more):
    return join(daemon, name=name, labels=["cpu", name], slots=1, **more)


@case("U20: a last attempt waits for a busy worker, and other calls pass it", ())
def _(daemon):
    daemon.start()
    busy = join(daemon, name="busy", slots=1)
    held = called(daemon, busy)
    sick = join(daemon, name="sick", slots=1)
    first = called(daemon, sick, retry=TWICE)
    require_in("on worker sick", why(daemon, first["job"]))
    require_fields(shown(daemon, first["job"])["steps"][0], worker="sick")
    require_fields(*line_of(daemon, "sick")["running"], job=first["job"], step="it")

    sick.answer(first, **BAD_DISK)
    wait_for("the retry waits", lambda: "last call ran on sick" in why(daemon, first["job"]))
    complete(daemon, sick, called(daemon, sick))
    busy.answer(held)
    complete(daemon, busy, busy.take("call"))

    ended = [each for each in daemon.journal(first["job"]) if each["type"] == "call_ended"]
    require([each["worker"] for each in ended] == ["sick", "busy"], ended)
    require_fields(*line_of(daemon, "sick")["failures"], job=first["job"], code="bad_disk")
    require_in("on sick", daemon.stepctl("job", "show", first["job"], "--journal").stdout)
    require_in([first["job"], "bad_disk"], daemon.stepctl("worker", "list").stdout)


@case("U20: a retry with attempts to spare returns to its worker while the other stays busy", ())
def _(daemon):
    daemon.start()
    busy = join(daemon, name="busy", slots=1)
    called(daemon, busy)
    gone = join(daemon, name="gone", slots=1)
    first = called(daemon, gone, retry={"attempts_max": 4})
    free = join(daemon, name="free", slots=1)
    gone.answer(first, **BAD_DISK)
    second = free.take("call")
    gone.leave()

    free.answer(second, **BAD_DISK)
    complete(daemon, free, free.take("call"))

    require("avoidance_ended" in [each["type"] for each in daemon.journal(first["job"])], "early")


@case("U20: no attempt waits for a busy worker for more than a quarter of the deadline's rest", ())
def _(daemon):
    daemon.start()
    busy = join(daemon, name="busy", slots=1)
    called(daemon, busy)
    free = join(daemon, name="free", slots=1)
    job = submit(daemon, {"deadline": "12s", "steps": [step("it", TYPE, retry=TWICE)]})

    free.answer(free.take("call"), **BAD_DISK)
    wait_for("the retry waits", lambda: "last call ran on free" in why(daemon, job))

    complete(daemon, free, free.take("call"))


@case("U20 A7: a step that crashes on the youngest pool gets the same build elsewhere", ())
def _(daemon):
    daemon.start()
    old = box(daemon, "box1", age_ms=60_000)
    held = called(daemon, old)
    young = box(daemon, "box2")
    first = called(daemon, young)

    young.answer(first, "crashed")
    wait_for("the retry waits", lambda: "last call ran on box2" in why(daemon, first["job"]))
    old.answer(held)
    complete(daemon, old, old.take("call"))

    require(ran_on(daemon, first["job"]) == ["box2", "box1"], ran_on(daemon, first["job"]))


@case("U21: a worker rests after three steps, and returns after a trial", ())
def _(daemon):
    daemon.start()
    good = join(daemon, name="good", slots=1)
    held = called(daemon, good)
    sick = join(daemon, name="sick", slots=2)
    for _ in range(3):
        sick.answer(called(daemon, sick, retry=TWICE), **BAD_DISK)
    wait_for("it rests", lambda: line_of(daemon, "sick")["resting"] == [TYPE])
    require_in('stepd_problems{kind="worker_resting"} 1', daemon.ask("GET", "/metrics")[1])
    require_in("worker sick keeps failing", daemon.stepctl("status").stdout)
    require_in("resting", daemon.stepctl("worker", "list").stdout)
    fresh = [submit(daemon, (TYPE,)) for _ in range(3)]

    trial = sick.take("call")
    require(trial["job"] in fresh and not calls_of(sick), f"{trial} and {sick.inbox}")
    complete(daemon, sick, trial)

    for _ in range(2):
        complete(daemon, sick, sick.take("call"))
    require(line_of(daemon, "sick")["resting"] == [], "it still rests")
    for _ in range(3):
        sick.answer(called(daemon, sick, retry=TWICE), **BAD_DISK)
    sick.sync()
    require(line_of(daemon, "sick")["resting"] == [], "a false alarm has not raised the threshold")
    good.answer(held)
    for _ in range(6):
        complete(daemon, good, good.take("call"))


@case("U21: a worker goes on resting while the healthy one restarts, but not for ever",
      config='worker_lease = "2s"')
def _(daemon):
    daemon.start()
    good = join(daemon, name="good", slots=1)
    called(daemon, good)
    sick = join(daemon, name="sick", serve=lambda _: BAD_DISK)
    jobs = [submit(daemon, {"steps": [step("it", TYPE, retry=TWICE)]}) for _ in range(3)]
    wait_for("it rests", lambda: line_of(daemon, "sick")["resting"] == [TYPE])
    # The engine learns of a worker's health some milliseconds later, or together with a new type.
    other = join(daemon, {"shop.other": SOON}, name="other")
    complete(daemon, other, called(daemon, other, "shop.other"))

    good.leave()
    # The engine runs this job after it has learnt that the worker has left.
    wait_for_state(daemon, submit(daemon, ("demo.noop", {})), "succeeded")
    sick.sync()
    calls = [shown(daemon, job)["steps"][0]["calls"] for job in jobs]
    require(calls == [1, 1, 1], f"the resting worker has got retries: {calls}")
    good.serve = lambda call: {} if call["job"] in jobs[:2] else None
    good.hello["slots"] = 4
    good.join()
    for job in jobs[:2]:
        wait_for_state(daemon, job, "succeeded")
    good.leave()

    wait_for_state(daemon, jobs[2], "failed")


@case("U21: no worker rests while all of them fail", ())
def _(daemon):
    daemon.start()
    workers = [join(daemon, name=name, serve=lambda _: BAD_DISK) for name in ("one", "two")]
    jobs = [submit(daemon, {"steps": [step("it", TYPE, retry={"attempts_max": 4})]})
            for _ in range(8)]

    for job in jobs:
        wait_for_state(daemon, job, "failed")

    require([line_of(daemon, name)["resting"] for name in ("one", "two")] == [[], []], "one rests")
    for worker in workers:
        worker.serve = None
    for _ in range(8):
        submit(daemon, (TYPE,))
    wait_for("both are full", lambda: [len(calls_of(each)) for each in workers] == [4, 4])


@case("U20 U21 U22: jobs leave the host of a sick worker, and a drain holds on every host", ())
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        one, two = cluster.start()
        good = join(two, name="good", slots=1)
        held = called(two, good)
        sick = join(one, name="sick", slots=4, serve=lambda _: BAD_DISK)
        wait_for("each host knows both", lambda: len(states(one)) == len(states(two)) == 2)
        both = [step(name, TYPE, retry=TWICE) for name in ("first", "second")]
        jobs = [submit(one, {"steps": both}) for _ in range(12)]
        wait_for("it rests", lambda: line_of(two, "sick")["resting"] == [TYPE])
        wait_for("host1 names the worker", lambda: "on worker good" in why(one, held["job"]))

        good.serve = lambda _: {}
        good.answer(held)
        for job in jobs:
            wait_for_state(one, job, "succeeded")

        sick.serve = None
        one.stepctl("worker", "drain", "good", "--wait")
        call = called(two, sick)
        two.stepctl("worker", "resume", "good")
        wait_for("host1 knows of it", lambda: states(one)["good"] == "connected")
        sick.answer(call, **BAD_DISK)
        wait_for_state(one, call["job"], "succeeded")


@case("U22: a drained worker finishes its calls and stays drained over a restart", ())
def _(daemon):
    name = "web-1:4711"
    daemon.start()
    worker = join(daemon, name=name)
    call = called(daemon, worker)

    late = daemon.stepctl("worker", "drain", name, "--wait", "--timeout", "50ms", check=False)
    require_in("still has 1 call", late.stderr)
    waiting = submit(daemon, (TYPE,))
    complete(daemon, worker, call)
    daemon.stepctl("worker", "drain", name, "--wait")
    require_in(f"stepctl worker resume {name}", why(daemon, waiting))
    require(not calls_of(worker), worker.inbox)
    worker.leave()
    daemon.stop()
    daemon.start()
    require_in(f"{name} is drained and not connected", daemon.stepctl("worker", "list").stderr)
    worker = join(daemon, name=name)
    require_fields(line_of(daemon, name), state="draining", drained=True, calls=0)

    daemon.stepctl("worker", "resume", name)

    complete(daemon, worker, worker.take("call"))
    require(daemon.get("/v1/workers")["drained"] == [], "the drain is still stored")
    require_in(["drain_worker", "resume_worker"], json.dumps(daemon.get("/v1/audit")))
    for verb in ("drain", "resume"):
        unknown = daemon.stepctl("worker", verb, "web-1:4712", check=False).stderr
        require_in([f'did you mean "{name}"', "stepctl worker list"], " ".join(unknown.split()))


def upload(number):
    args = {"n": number}
    return {"steps": [{"id": "local", "runs_on": {"one_of": "box*"},
                       "steps": [step("fetch", TYPE, args), step("own", "demo.noop"),
                                 {"id": "inner", "steps": [step("encode", TYPE, args)]}],
                       "finally": {"steps": [step("tidy", TYPE, args)]}}]}


@case("U23: blocks wait for a matching label, and spread over the machines that come")
def _(daemon):
    def serve_on(name):
        def serve(call):
            served.append((call["args"], name))
            return {}
        return serve

    served = []
    daemon.start()
    join(daemon, name="other", labels=["gpu"])
    join(daemon, {"shop.other": SOON}, name="box0", labels=["box0"])
    daemon.stepctl("job", "test", "-", "--path", "all_well", given=json.dumps(upload(0)))
    jobs = [submit(daemon, upload(number)) for number in range(9)]
    wait_for("why names the pattern", lambda: "label that matches box*" in why(daemon, jobs[0]))
    wait_for("the backlog names it", lambda: [
        (each.get("label"), each["waits_for"], each["jobs"])
        for each in daemon.get("/v1/workers")["backlogs"]] == [("box*", "worker", 9)])

    boxes = [box(daemon, name) for name in ("box1", "box2", "box3")]
    first = [each.take("call") for each in boxes]
    for each, call in zip(boxes, first, strict=True):
        each.serve = serve_on(each.hello["name"])
        each.answer(call, **each.serve(call))
    for job in jobs:
        wait_for_state(daemon, job, "succeeded")

    blocks = {(args["n"], name) for args, name in served}
    require(len(served) == 27 and len(blocks) == 9, f"a block has changed its machine: {served}")
    counts = Counter(name for _, name in blocks)
    require(len(counts) == 3 and max(counts.values()) <= 5, counts)


@case("U23: a block leaves a sick or drained machine only before its first success", ())
def _(daemon):
    block = {"runs_on": {"one_of": "box*"},
             "steps": [step("fetch", TYPE, retry=TWICE), step("encode", TYPE)]}
    daemon.start()
    sick = box(daemon, "box1")
    job = submit(daemon, block)
    call = sick.take("call")
    queued = submit(daemon, block)
    good = box(daemon, "box2")
    daemon.stepctl("worker", "drain", "box1")
    for name in ("fetch", "encode"):
        require_fields(moved := good.take("call"), job=queued, step=name)
        good.answer(moved)
    daemon.stepctl("worker", "resume", "box1")

    sick.answer(call, **BAD_DISK)
    require_fields(moved := good.take("call"), job=job, step="fetch")
    daemon.stepctl("worker", "drain", "box2")
    good.answer(moved)
    wait_for_step(daemon, job, "encode", "ready")
    require_in("worker box2 offers it, but is drained", why(daemon, job))
    daemon.stepctl("worker", "resume", "box2")

    complete(daemon, good, good.take("call"))
    require(ran_on(daemon, job) == ["box1", "box2", "box2"], ran_on(daemon, job))


@case("U23: a block takes only a machine with its version, and leaves one that dies", (),
      config='worker_lease = "2s"')
def _(daemon):
    daemon.start()
    box(daemon, "box1", age_ms=60_000)
    dying, spare = (join(daemon, {TYPE: {**SOON, "version": 2, "accepts_from": 2}}, name=name,
                         labels=[name]) for name in ("box2", "box3"))
    call = called(daemon, dying, runs_on={"one_of": "box*"})

    dying.cut()

    complete(daemon, spare, spare.take("call"))
    require(ran_on(daemon, call["job"]) == ["box2", "box3"], ran_on(daemon, call["job"]))


@case("U23 J5: a resume chooses again, and a cleanup without workers' steps needs no label")
def _(daemon):
    block = {"runs_on": {"one_of": "box*"}, "finally": {"steps": [step("tidy", "demo.noop")]},
             "steps": [step("own", "demo.noop"), step("it", TYPE)]}
    daemon.start()
    unmatched = submit(daemon, block)
    wait_for_step(daemon, unmatched, "it", "ready")
    daemon.stepctl("job", "cancel", unmatched)
    wait_for_state(daemon, unmatched, "cancelled")
    first = box(daemon, "box1")
    job = submit(daemon, block)
    first.answer(first.take("call"), "refused", code="no", message="no")
    wait_for_state(daemon, job, "failed")
    first.leave()
    second = box(daemon, "box2")

    daemon.stepctl("job", "rerun", job, "--failed", "--yes")

    complete(daemon, second, second.take("call"))


@case("U21 U23: a block waits for the healthy machine while that restarts")
def _(daemon):
    daemon.start()
    good, sick = box(daemon, "box1"), box(daemon, "box2")
    for _ in range(3):
        sick.answer(called(daemon, sick, runs_on="box2", retry={"attempts_max": 1}), **BAD_DISK)
    wait_for("it rests", lambda: line_of(daemon, "box2")["resting"] == [TYPE])
    wait_for_state(daemon, submit(daemon, ("demo.noop", {})), "succeeded")

    good.leave()
    job = submit(daemon, {"steps": [step("it", TYPE, runs_on={"one_of": "box*"})]})
    wait_for_state(daemon, submit(daemon, ("demo.noop", {})), "succeeded")
    require(shown(daemon, job)["steps"][0].get("runs_on") != "box2", "it has the sick machine")

    complete(daemon, good, good.join().take("call"))


@case("U23: a malformed one_of is refused", ())
def _(daemon):
    daemon.start()
    for runs_on in ({"one_of": ["box1"]}, {"one_of": ""}, {"one_of": "box?"},
                    {"one_of": "box*", "else": "cpu"}, {"any_of": "box*"}):
        job = json.dumps({"steps": [step("it", TYPE, runs_on=runs_on)]})
        status, answer = daemon.ask("POST", "/v1/jobs", job)[:2]
        require(status == 422, f"{runs_on}: {answer}")
        require_in(["/steps/0/runs_on", "one_of"], answer)


if __name__ == "__main__":
    sys.exit(main())
