#!/usr/bin/env python3
"""The jobs that a call submits with its result, with a scripted worker in place of an SDK."""

import json
import sys

import notes_plugin
from case import case, main, require, require_in, shown, step, submit, wait_for, wait_for_state
from raw_worker_support import SOON, TYPE, called, join, outcomes

SECRET = f'[secret.bank]\nfile = "bank.key"\nsteps = ["{TYPE}"]'


def job(name, **more):
    return {"name": name, "steps": [step("it", "demo.noop")], **more}


def named(daemon, name):
    return daemon.get(f"/v1/jobs?name={name}")["jobs"]


def parked(daemon, count):
    wait_for("the children park", lambda: len(daemon.get("/v1/jobs?state=parked")["jobs"]) == count)
    children = [shown(daemon, each["id"]) for each in daemon.get("/v1/jobs?state=parked")["jobs"]]
    return {child["steps"][0]["error"]["code"]: child["id"] for child in children}


def add_queue(daemon):
    status, answer = daemon.ask("POST", "/v1/definitions:apply", json.dumps(
        {"documents": [{"kind": "queue", "name": "late", "concurrency": 1}]}))
    require(status == 200, answer)


@case("H8: only a call that succeeds submits its jobs and they are detached")
def _(daemon):
    daemon.start()
    worker = join(daemon)
    worker.answer(called(daemon, worker), "retry", jobs=[job("never")])
    call = worker.take("call")

    worker.answer(call, jobs=[job("next", delay="1h")] * 2)

    first = wait_for_state(daemon, call["job"], "succeeded")
    made = [shown(daemon, each["id"]) for each in named(daemon, "next")]
    require([each["submitted_by"] for each in made] == [f"job:{call['job']}"] * 2, made)
    require(len(first["submitted"]) == 2 and not named(daemon, "never"), first)


@case("W3: a checkpoint commits the jobs before it once")
def _(daemon):
    def batch(after, *names):
        return {"after": after, "jobs": [job(name) for name in names], "messages": []}

    daemon.start()
    worker = join(daemon)
    call = called(daemon, worker)
    for number, pending in enumerate(([batch(0, "always")], [batch(0, "always"), batch(1, "row")])):
        worker.send("ask", call=call["call"], ask=number + 1, checkpoint=number, pending=pending)
        require(worker.take("answer")["saved"], "the checkpoint is refused")
    worker.answer(call, "retry", checkpoint=2, pending=[batch(1, "row"), batch(2, "row")],
                  jobs=[job("never")])

    worker.answer(worker.take("call"), jobs=[job("always"), job("last")])

    wait_for_state(daemon, call["job"], "succeeded")
    counts = [len(named(daemon, name)) for name in ("always", "row", "never", "last")]
    require(counts == [1, 2, 0, 1], counts)


@case("W3: a plugin's checkpoint commits its children and jobs and messages", (),
      notes_plugin.CONFIG)
def _(daemon):
    notes_plugin.start(daemon)

    done = wait_for_state(daemon, submit(daemon, ("notes.act", {"what": "pages"})), "succeeded")

    wait_for("all have run", lambda: all(
        each["state"] == "succeeded" for each in daemon.get("/v1/jobs")["jobs"]))
    counts = [len(notes_plugin.noted(daemon, f"page {page}", 4)) for page in range(3)]
    require(counts == [4, 4, 4], (counts, done))
    require(len(done["submitted"]) == 3, done)


@case("H8: a refused job of a call parks its child and outlasts a restart")
def _(daemon):
    daemon.start()
    submit(daemon, job("other", key="taken"))
    worker = join(daemon)
    call = called(daemon, worker)

    worker.answer(call, jobs=[job("next", queue="late"), job("next", key="taken"), job("next")])

    children = parked(daemon, 2)
    worker.leave()
    daemon.stop()
    daemon.start()
    add_queue(daemon)
    daemon.stepctl("job", "retry", children["job_refused"])
    daemon.stepctl("job", "cancel", children["key_taken"])
    wait_for_state(daemon, call["job"], "succeeded")
    require(len(named(daemon, "next")) == 2, named(daemon, "next"))
    require(outcomes(daemon, call) == ["succeeded"], outcomes(daemon, call))


@case("H8: a rollback leaves the jobs of a call alone and its compensation submits too")
def _(daemon):
    daemon.start()
    worker = join(daemon, {TYPE: {"compensate": True, **SOON}})
    first = submit(daemon, {"deadline": "1h",
                            "steps": [step("it", TYPE), step("last", "demo.refuse")]})
    worker.answer(worker.take("call"), jobs=[job("next", queue="late")])
    child = parked(daemon, 1)["job_refused"]
    wait_for("the job rolls back", lambda: shown(daemon, first)["error"])
    require(shown(daemon, child)["deadline"] is None, shown(daemon, child))

    add_queue(daemon)
    daemon.stepctl("job", "retry", child)
    worker.answer(worker.take("call"), jobs=[job("next")])

    wait_for_state(daemon, first, "compensated")
    require(len(named(daemon, "next")) == 2, named(daemon, "next"))


@case("H8: calls submit from a loop and from the compensation that their job gives them")
def _(daemon):
    daemon.start()
    join(daemon, serve=lambda _: {"jobs": [job("next")]})

    first = submit(daemon, {"steps": [
        step("one", TYPE, compensate={"step": TYPE}),
        {"id": "each", "for_each": [1, 2], "steps": [step("it", TYPE, compensate={"step": TYPE})]},
        step("last", "demo.refuse")]})

    wait_for_state(daemon, first, "compensated")
    require(len(named(daemon, "next")) == 6, named(daemon, "next"))


@case("H8 A10: jobs of a call that cannot be recorded park its step", ("demo",), SECRET)
def _(daemon):
    (daemon.place / "bank.key").write_text("a made-up key", "utf-8")
    daemon.start()
    worker = join(daemon)
    for jobs, words in (({}, "a list"), ([7], "objects"), ([{}] * 10_001, "10000"),
                        ([job("next", args={"n": 2**70})], "cannot be submitted"),
                        ([job("next", args={"key": "a made-up key"})], "a secret")):
        call = called(daemon, worker, args={"key": {"$secret": "bank"}})

        worker.answer(call, jobs=jobs)

        error = wait_for_state(daemon, call["job"], "parked")["steps"][0]["error"]
        require_in(words, error["message"])
    require(not named(daemon, "stepd.submit"), "a child was started")


if __name__ == "__main__":
    sys.exit(main())
