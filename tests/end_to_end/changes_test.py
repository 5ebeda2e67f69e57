#!/usr/bin/env python3
"""A corrected step or workflow reaches the jobs that are under way."""

import contextlib
import json
import sys

from case import (case, main, require, require_in, step, submit, wait_for, wait_for_state,
                  wait_for_step)
from daemon import UnixConnection
from held_calls import apply
from keyed_service import FAILS_AFTER_EFFECT, REFUSES, KeyedService
from ordinary_partner import OrdinaryPartner
from raw_worker import RawWorker
from raw_worker_support import SOON, TYPE, called, complete, join, require_error, require_fields


def why(daemon, job):
    return daemon.stepctl("job", "why", job).stdout


def resume(daemon, job, *flags):
    return daemon.stepctl("-q", "job", "rerun", job, "--failed", *flags).stdout.strip()


def redeploy(daemon, worker, **description):
    worker.leave()
    return join(daemon, {TYPE: SOON | description}, build=json.dumps(description)[-40:])


@case("A5: a raised timeout reaches an old job, and a lowered one does not", ())
def _(daemon):
    daemon.start()
    worker = join(daemon, {TYPE: {"timeout_ms": 50, "retry": {"initial_ms": 3_600_000}}})
    jobs = []
    for settings in {}, {"timeout": "60ms"}:
        call = called(daemon, worker, **settings)
        worker.take("stop")
        worker.answer(call, "cancelled")
        jobs.append(call["job"])
    wait_for("why advises a deploy", lambda: "raise its timeout" in why(daemon, jobs[0]))
    wait_for("why advises none", lambda: "sets this timeout itself" in why(daemon, jobs[1]))

    worker = redeploy(daemon, worker, timeout_ms=90_000)
    for job, timeout in zip(jobs, (90_000, 60)):
        daemon.stepctl("job", "retry", job)
        call = worker.take("call")
        require(timeout - 5000 < call["time_left_ms"] <= timeout, call)
        complete(daemon, worker, call)

    later = submit(daemon, {"delay": "1h", "steps": [step("it", TYPE)]})
    worker = redeploy(daemon, worker, timeout_ms=10)
    daemon.stepctl("job", "retry", later)
    require(worker.take("call")["time_left_ms"] > 80_000, "the job has lost its timeout")


@case("J17: job.first_id and addressed events survive two resumes", ("http", "wait"))
def _(daemon):
    daemon.start()
    with OrdinaryPartner() as partner:
        service = KeyedService(partner)
        service.statuses = {"note": REFUSES}
        first = submit(daemon, {"expressions": True, "steps": [
            service.post("ask", "ask-${job.first_id}"), service.post("note"),
            step("early", "wait.event", {"key": "early"}),
            step("answer", "wait.event", {"key": {"$text": "approval/${job.first_id}"}}),
            {"id": "each", "for_each": [0], "steps": [service.post("end", "end-${job.first_id}")]},
        ], "delay": "1h"})
        daemon.stepctl("event", "send", "early", "--job", first)
        daemon.stepctl("job", "retry", first)
        wait_for_state(daemon, first, "failed")
        second = resume(daemon, first)
        wait_for_state(daemon, second, "failed")
        service.statuses = {}
        answer = daemon.stepctl("job", "rerun", second, "--failed")
        require("warning" not in answer.stdout + answer.stderr, answer)
        third, = (job["id"] for job in daemon.get("/v1/jobs")["jobs"]
                  if job["id"] not in (first, second))
        for _ in range(2):  # The sender repeats its request after the job has ended.
            daemon.stepctl("event", "send", f"approval/{first}", "--job", first, "--id", "yes")
            require(wait_for_state(daemon, third, "succeeded")["first_id"] == first, "another id")
        service.require_effects(f"ask-{first} note end-{first}")

        again = daemon.stepctl("-q", "job", "rerun", "--again", third).stdout.strip()
        wait_for("a whole rerun has its own id", lambda: service.sent(f"ask-{again}"))

        service.statuses = {"note": REFUSES}
        job = submit(daemon, {"expressions": True, "steps": [
            service.post("ask", "${job.id}"), service.post("note"),
            service.post("end", "${job.id}")]})
        wait_for_state(daemon, job, "failed")
        service.statuses = {}
        resumed = daemon.stepctl("-q", "job", "rerun", job).stdout.strip()
        wait_for_state(daemon, resumed, "succeeded")
        require(len(service.sent(job)) == 2 and not service.sent(resumed), "job.id has changed")


@case("J18: a resume with the corrected workflow repeats nothing that stands", ("http",))
def _(daemon):
    def define(*steps, before="open", inside="pay${item}"):
        apply(daemon, {"kind": "workflow", "name": "bill", "steps": [
            service.post("open", before), {"id": "each", "for_each": [0, 1], "steps": [
                service.post("pay", inside), *steps]}, service.post("close")]})

    def refusal(job):
        answer = daemon.stepctl("job", "rerun", job, "--failed", "--latest", check=False)
        require(answer.returncode == 1, f"it was not refused: {answer}")
        require("--latest" not in why(daemon, job), "why advises what is refused")
        return answer.stderr

    def failed():
        return wait_for_state(daemon, submit(daemon, {"workflow": "bill"}), "failed")["id"]

    daemon.start()
    with OrdinaryPartner() as partner:
        service = KeyedService(partner)
        book = service.post("book", "book${item}")
        define(service.post("book", "book${item.typo}"))
        job = failed()
        require("--latest" not in why(daemon, job), "why advises a version that does not exist")
        define(book, before="other")
        require_in('"open" stands', refusal(job))
        define(book, inside="other")
        require_in('"each[0].pay" stands', refusal(job))

        define(book, service.post("mail", "mail${item}"))
        require_in(f"job rerun {job} --failed --latest", why(daemon, job))
        require_in("open, each[0].pay\n", daemon.stepctl(
            "job", "rerun", job, "--failed", "--latest", "--dry-run").stdout)
        done = wait_for_state(daemon, resume(daemon, job, "--latest"), "succeeded")
        require(done["workflow"]["version"] == 4, done)
        service.require_effects("open pay0 book0 mail0 pay1 book1 mail1 close")

        define(book)
        service.statuses = {"book0": FAILS_AFTER_EFFECT}
        doubtful = failed()
        define(service.post("book", "other"))
        require_in('"each[0].book" stands or may stand', refusal(doubtful))


@case("J18: a corrected condition runs its step, and doubtful work keeps its version", ())
def _(daemon):
    def define(condition):
        apply(daemon, {"kind": "workflow", "name": "order", "steps": [
            step("doubtful", TYPE, retry={"attempts_max": 1}),
            step("optional", TYPE, after=[], **{"if": condition})]})

    daemon.start()
    worker = join(daemon)
    define("false")
    job = submit(daemon, {"workflow": "order"})
    first = worker.take("call")
    worker.answer(first, "effect_unknown")
    wait_for_state(daemon, job, "failed")
    worker = redeploy(daemon, worker, version=2, accepts_from=1)
    define("true")

    resumed = resume(daemon, job, "--latest")
    calls = {call["step"]: call for call in (worker.take("call"), worker.take("call"))}
    require_fields(calls["doubtful"], idempotency_key=first["idempotency_key"])
    versions = [each["version"] for each in daemon.get(f"/v1/jobs/{resumed}")["steps"]]
    require(versions == [1, 2], versions)


@case("U4 H6: a job of newer code waits for its worker, and a check names stranded steps", ())
def _(daemon):
    def schema(*names):
        return {"type": "object", "properties": {name: {"minimum": 1} for name in names},
                "additionalProperties": False}

    def submit_checked(job):
        with contextlib.closing(UnixConnection(daemon.socket, 30)) as connection:
            connection.request("POST", "/v1/jobs", json.dumps(job),
                               {"Content-Type": "application/json", "X-Stepd-Checked": "true"})
            return json.load(connection.getresponse())

    def stranded(**request):
        status, text = daemon.ask("POST", "/v1/step-types:check", json.dumps(request))
        require(status == 200, text)
        return [(each["job"], each["schedule"]) for each in json.loads(text)["problems"]]

    daemon.start()
    worker = join(daemon, {TYPE: SOON | {"args_schema": schema("user")}})
    job = {"delay": "1h", "steps": [step("it", TYPE, {"user": 1, "site": 2})]}
    require(daemon.ask("POST", "/v1/jobs", json.dumps(job))[0] == 422, "a typo is accepted")
    newer = submit_checked(job)["id"]
    invalid = submit_checked({"steps": [step("it", TYPE, {"user": 0, "site": 2})]})
    require_in("out_of_range", json.dumps(invalid))
    apply(daemon, {"kind": "schedule", "name": "nightly", "cron": "0 3 * * *", "job": {
        "steps": [step("it", TYPE, {"user": 1})]}})

    require(stranded(steps={TYPE: {"args_schema": schema("user", "site")}}) == [], "it objects")
    require(stranded(steps={TYPE: {"args_schema": schema("user")}}) == [(newer, None)], "the job")
    renamed = {TYPE + "_again": {"args_schema": schema("user")}}
    require(stranded(steps=renamed) == [(None, "nightly"), (newer, None)], "the only type may go")
    for new in {TYPE + "_too": {}}, renamed | {TYPE + "_too": {}}:
        require(stranded(steps=new) == [], "a new application replaces this one")
    require(stranded(steps={}, removed=[TYPE]) == [(None, "nightly"), (newer, None)], "not both")

    worker = redeploy(daemon, worker, args_schema=schema("user", "site"))
    daemon.stepctl("job", "retry", newer)
    call = worker.take("call")
    require_fields(call, args={"user": 1, "site": 2})
    complete(daemon, worker, call)

    daemon.stepctl("schedule", "delete", "nightly")
    worker = redeploy(daemon, worker, compensate=True)
    waiting = submit(daemon, {"steps": [step("it", TYPE), step("next", "other.it")]})
    worker.answer(worker.take("call"))
    wait_for_step(daemon, waiting, "it", "succeeded")
    require(stranded(steps={TYPE: {"compensate": True}}) == [], "it objects")
    require(stranded(steps={TYPE: {}}) == [(waiting, None)], "the compensation may go")
    require(stranded(steps={"other.new": {}}) == [(waiting, None)], "the step type may go")


@case("W3: jobs that are saved with a checkpoint start once", ())
def _(daemon):
    def save(page, *names):
        jobs = {name: {"name": "mail", "delay": "1h", "steps": [step("it", TYPE)]}
                for name in names}
        worker.send("ask", call=call["call"], ask=page, checkpoint=page, jobs=jobs)

    def mails():
        return len(daemon.get("/v1/jobs?name=mail")["jobs"])

    daemon.start()
    worker = join(daemon)
    call = called(daemon, worker, retry={"attempts_max": 3})
    save(1, "a", "b")
    require_fields(worker.take("answer"), saved=True)
    worker.answer(call, "retry")
    call = worker.take("call")
    require_fields(call, checkpoint=1, last_attempt=None)
    save(2, "b", "c")
    require_fields(worker.take("answer"), saved=True)
    wait_for("three jobs exist", lambda: mails() == 3)

    worker.answer(call, "retry", checkpoint=3)
    call = worker.take("call")
    require_fields(call, checkpoint=3, last_attempt=True)
    complete(daemon, worker, call)
    require(mails() == 3, f"{mails()} jobs exist")

    call = called(daemon, worker)
    save(1, "")
    require_fields(worker.take("answer"), saved=False)
    worker.answer(call)
    require_in("1 to 150 bytes", str(wait_for_state(daemon, call["job"], "parked")))


@case("U19: a worker's limit and queue follow its deploys, unless an operator applies one", ())
def _(daemon):
    def concurrency(kind):
        status, text = daemon.ask("GET", f"/v1/{kind}/{TYPE}")
        return json.loads(text)["definition"]["concurrency"] if status == 200 else None

    daemon.start()
    worker = join(daemon, {TYPE: SOON | {"limit": {"concurrency": 1}, "queue": {"concurrency": 2}}})
    first = called(daemon, worker)
    second = submit(daemon, {"queue": TYPE, "steps": [step("it", TYPE)]})
    wait_for("the limit holds the second job", lambda: "limit" in why(daemon, second))
    complete(daemon, worker, first)
    complete(daemon, worker, worker.take("call"))

    apply(daemon, {"kind": "queue", "name": TYPE, "concurrency": 7})
    worker = redeploy(daemon, worker, queue={"concurrency": 3}, limit={"concurrency": 4})
    require((concurrency("limits"), concurrency("queues")) == (4, 7), "another one is in force")
    daemon.stepctl("queue", "delete", TYPE)
    wait_for("the declared queue is back", lambda: concurrency("queues") == 3)
    worker = redeploy(daemon, worker)
    wait_for("the limit is removed", lambda: concurrency("limits") is None)

    invalid = RawWorker(daemon.socket, {TYPE: {"limit": {"rate": "often"}}})
    require_error(invalid.connect(), "no_step_types", "the limit of", "/rate")


if __name__ == "__main__":
    sys.exit(main())
