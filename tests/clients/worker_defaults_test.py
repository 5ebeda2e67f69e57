#!/usr/bin/env python3
"""What holds for the steps of every kind of worker, although their jobs state nothing."""

import json
import sys

sys.dont_write_bytecode = True
from every_worker import EMBEDDED, KINDS, begin_each, start_workers  # noqa: E402
from case import case, main, require, require_in, shown, step, wait_for  # noqa: E402
from harness import Scenario, submit  # noqa: E402
from held_calls import apply  # noqa: E402

SECRET = "made-up-bank-key"


def published(daemon, job):
    return sorted(message["id"].removeprefix(job)
                  for message in daemon.get("/v1/messages?limit=1000")["messages"]
                  if message["id"].startswith(job))


def publish(call, name):
    call.ask("publish", type="check.done", body={}, id=call["job"] + name)


@case("W3 A4: a checkpoint commits what precedes it in every worker and no step has a timeout", ())
def _(daemon):
    daemon.start()
    with Scenario(daemon) as test:
        start_workers(test)
        for kind in KINDS:
            job = submit(daemon, {"steps": [
                step("it", "check.plain", runs_on=kind, retry={"initial": "1ms"})]})
            call = test.next_call(job)
            publish(call, "a")
            call.ask("save", checkpoint=1)
            require(published(daemon, job) == ["a"], (kind, published(daemon, job)))
            for number, name in enumerate("bc", start=2):
                publish(call, name)
                call.ask("beat", progress=0.5, note="", checkpoint=number)
            publish(call, "dropped")

            call.end("raise", outcome="retry", code="away", message="the database is away")

            call = test.next_call(job, checkpoint=3)
            publish(call, "d")
            call.end()
            test.ends(job, "succeeded", "retry", "succeeded")
            require(published(daemon, job) == list("abcd"), (kind, published(daemon, job)))
        require(not daemon.get("/v1/step-types/check.plain").get("timeout"),
                daemon.get("/v1/step-types/check.plain"))


@case("U19: the settings of a worker's step hold however its job is submitted", ())
def _(daemon):
    def settings(job):
        return [shown(daemon, job).get(name) for name in ("queue", "priority")]

    daemon.start()
    kinds = {language: command for language, command in EMBEDDED.items() if language in KINDS}
    with Scenario(daemon) as test:
        workers = start_workers(test, kinds)
        for kind in (f"check.queued_{language}" for language in kinds):
            wait_for("the queue is defined", lambda kind=kind: daemon.ask(
                "GET", f"/v1/queues/{kind}")[0] == 200)
        for worker in workers:
            worker.kill()
    daemon.stop()
    daemon.start()

    for kind in (f"check.queued_{language}" for language in kinds):
        job = {"name": kind, "steps": [step("it", kind, {"account": "ada"})]}
        apply(daemon, {"kind": "schedule", "name": kind, "cron": "0 0 1 1 *", "job": job},
              {"kind": "subscription", "name": kind, "type": kind, "job": job})
        submit(daemon, job)
        daemon.stepctl("schedule", "run", kind)
        daemon.stepctl("message", "publish", kind, "{}")
        started = wait_for("three jobs exist", lambda kind=kind: len(
            jobs := daemon.get(f"/v1/jobs?name={kind}")["jobs"]) == 3 and jobs)
        for each in started:
            require(settings(each["id"]) == [kind, 5], shown(daemon, each["id"]))
        wait_for("two wait for the first", lambda kind=kind: daemon.get(
            f"/v1/queues/{kind}")["waiting"] == 2)
        require(settings(submit(daemon, job | {"queue": None, "priority": 1})) == [None, 1], kind)
        daemon.stepctl("--tenant", "acme", "subscription", "add", kind, "--step", kind)
        daemon.stepctl("--tenant", "acme", "message", "publish", kind, '{"account": "ada"}')
        wait_for("a tenant without the queue gets a dead letter", lambda kind=kind: (
            f"the queue {kind}" in daemon.ask("GET", "/v1/dead-letters", tenant="acme")[1]))


@case("X35: a worker's own log has no secret of a call", (),
      '[secret.bank]\nfile = "bank.key"\nsteps = ["check.plain"]')
def _(daemon):
    (daemon.place / "bank.key").write_text(SECRET, "utf-8")
    daemon.start()
    with Scenario(daemon) as test:
        start_workers(test)
        for kind in KINDS:
            job = submit(daemon, {"steps": [step("it", "check.plain", {"key": {"$secret": "bank"}},
                                                 runs_on=kind, retry={"attempts_max": 1})]})
            call = test.next_call(job, args={"key": SECRET})

            call.ask("log", message=f"using {SECRET}")
            call.end("throw", message=f"401 for {SECRET}")

            require_in("401 for [secret]", json.dumps(test.ends(job, "failed", "retry")))
            require(SECRET not in call.worker.output(), f"{kind}: {call.worker.output()}")
        for call in begin_each(test, {kind: KINDS[kind] for kind in EMBEDDED if kind in KINDS}):
            call.end("throw", message="out of paper")
            wait_for("other errors are logged", lambda call=call: "paper" in call.worker.output())


if __name__ == "__main__":
    sys.exit(main())
