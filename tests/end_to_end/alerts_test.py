#!/usr/bin/env python3
"""What a team alerts on: failing workflows and schedules, long waits, and open breakers."""

import json
import re
import sys
import time

from alert_figures import ages, apply, flaky_job, samples, settled_counts, wait_until_blocked
from case import (
    case, deeds, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
    wait_for_step,
)
from step_server_support import configure, reserved_port, tables, url_of


def workflow(name, *steps):
    return {"kind": "workflow", "name": name, "steps": list(steps)}


def said(daemon, *words):
    """Both streams of a command, with one blank between columns."""
    answer = daemon.stepctl(*words)
    return re.sub(" +", " ", answer.stdout + answer.stderr)


def made_by(daemon, *words):
    return json.loads(daemon.stepctl("--output", "json", *words).stdout)["job"]


@case("X60: settled jobs are counted by workflow from zero and without their bodies")
def _(daemon):
    daemon.start()
    apply(daemon, workflow("pack", step("it", "demo.undoable", {"note": "pack"})),
          workflow("order", {"id": "each", "for_each": "[1, 2, 3]", "step": "demo.noop"},
                   {"id": "pack", "workflow": "pack"},
                   step("pay", "demo.refuse", **{"if": "has(args.declined)"})))
    before = samples(daemon, "jobs_settled_total")
    require(before['workflow="order",state="failed"'] == 0 and len(before) == 4 * 5, before)

    good = submit(daemon, {"workflow": "order"})
    bad = submit(daemon, {"workflow": "order", "args": {"declined": True}})
    delayed = submit(daemon, {"workflow": "order"}, "--delay", "2h")
    daemon.stepctl("job", "cancel", delayed)
    unnamed = submit(daemon, ("demo.refuse",))
    for job, state in ((good, "succeeded"), (bad, "compensated"), (delayed, "cancelled"),
                       (unnamed, "failed")):
        wait_for_state(daemon, job, state)
    wait_for_state(daemon, made_by(daemon, "job", "undo", good), "compensated")
    wait_for_state(daemon, made_by(daemon, "job", "rerun", unnamed), "failed")
    daemon.stepctl("job", "delete", delayed)

    wanted = {("order", "succeeded"): 1, ("order", "compensated"): 1, ("order", "cancelled"): 1,
              ("pack", "succeeded"): 2, ("(none)", "failed"): 2}
    wait_for(f"the counts are {wanted}", lambda: settled_counts(daemon) == wanted)
    require(samples(daemon, "job_duration_seconds_bucket")['workflow="order",le="3600"'] == 3
            and 0 < samples(daemon, "job_duration_seconds_sum")['workflow="order"'] < 3600,
            "the durations of the orders")

    apply(daemon, *(workflow(f"w{n:03}", step("it", "demo.noop")) for n in range(210)))
    require(len(samples(daemon, "job_duration_seconds_count")) == 202, "the names are bounded")
    submit(daemon, {"workflow": "w209"}, "--wait")
    wait_for("a further name is counted as another",
             lambda: settled_counts(daemon) == wanted | {("(others)", "succeeded"): 1})


@case("X61: only a job that could run counts as waiting", plugins=("demo", "wait", "remote"))
def _(daemon):
    with reserved_port() as port:
        configure(daemon, "workers = 1\n" + tables(shop=url_of(port)))
        daemon.start()
        apply(daemon, {"kind": "queue", "name": "narrow", "concurrency": 1},
              {"kind": "limit", "name": "slow", "step": "demo.greet", "rate": "1/h"})
        holder = submit(daemon, ("wait.event", {"key": "go"}), "--queue", "narrow")
        sleeper = submit(daemon, ("demo.suspend", {"milliseconds": 600_000}))
        submit(daemon, ("demo.noop",), "--delay", "2h")
        submit(daemon, ("demo.greet", {"name": "Ann"}), "--wait")
        for job in (holder, sleeper):
            wait_for_step(daemon, job, "it", "suspended")
        runner = submit(daemon, ("demo.sleep", {"milliseconds": 600_000}))
        wait_for("the only slot is taken", lambda: daemon.get("/v1/status")["calls_running"] == 1
                 and shown(daemon, runner)["steps"][0]["state"] == "running")
        require(not ages(daemon), ages(daemon))

        submitted = time.time()
        unserved = submit(daemon, ("shop.charge",), "--delay", "1s")
        crowded = submit(daemon, ("demo.sleep", {"milliseconds": 1}))
        submit(daemon, ("demo.noop",), "--queue", "narrow")
        submit(daemon, ("demo.greet", {"name": "Bo"}))
        wait_for("four jobs wait", lambda: len(ages(daemon)) == 4)
        require(ages(daemon)["step_type"] <= time.time() - submitted - 1, "the delay has counted")
        require(samples(daemon, "backlog_jobs") == {'type="shop.charge",waits_for="type"': 1},
                "the type of the step server that is down is named")

        for words in (("job", "pause", crowded), ("job", "cancel", unserved),
                      ("queue", "pause", "narrow"), ("limit", "pause", "slow")):
            daemon.stepctl(*words)
        wait_for("no job waits", lambda: not ages(daemon))


@case("K7: a schedule says that its latest jobs have failed")
def _(daemon):
    daemon.start()
    schedule = {"kind": "schedule", "name": "export", "every": "1d", "overlap": "allow",
                "start": "2090-01-01T00:00:00Z"}

    def run(kind, *states, **args):
        apply(daemon, schedule | {"job": {"steps": [step("it", kind, args)]}}, tenant="acme")
        job = made_by(daemon, "--tenant", "acme", "schedule", "run", "export")
        if states:
            wait_for(f"{job} settles", lambda: json.loads(daemon.ask(
                "GET", f"/v1/jobs/{job}", tenant="acme")[1])["state"] in states)
        return job

    def acme(*words):
        return said(daemon, "--tenant", "acme", *words)

    done = run("demo.undoable", "succeeded", note="export")
    acme("job", "undo", done, "--wait")
    require_in("export active in ", acme("schedule", "list"))
    run("demo.refuse", "failed")
    failed = run("demo.refuse", "failed")
    acme("job", "cancel", run("missing.step"))
    run("missing.step")

    line = json.loads(daemon.ask("GET", "/v1/schedules", tenant="acme")[1])["schedules"][0]
    require((line["consecutive_failures"], line["last_failed_job"], line["attention"])
            == (2, failed, False), line)
    require_in("export active (last 2 jobs failed) in ", acme("schedule", "list"))
    require_in([f"failed job {failed} (failed)\nreason ", "refused_as_asked"],
               acme("schedule", "show", "export"))
    require_in(["the last job of 1 schedule failed",
                "see: stepctl --tenant acme schedule show export"], said(daemon, "status"))
    require(samples(daemon, "schedule_consecutive_failures") == {'schedule="export"': 2}, "metric")

    acme("schedule", "pause", "export")
    require_in("export paused (last 2 jobs failed)", acme("schedule", "list"))
    require(not samples(daemon, "schedule_consecutive_failures"), "a paused schedule is reported")
    acme("schedule", "resume", "export")
    run("demo.noop", "succeeded")
    require(daemon.get("/v1/status")["schedules_with_failed_jobs"] == 0, "a success ends it")


@case("K7: a failure does not return when retention removes the later successes",
      config='[retention]\nsucceeded = "1s"\nunsuccessful = "1d"\n')
def _(daemon):
    daemon.start()
    schedule = {"kind": "schedule", "name": "often", "every": "1s"}

    def failures():
        return daemon.get("/v1/schedules/often")["consecutive_failures"]

    apply(daemon, schedule | {"job": {"steps": [step("it", "demo.refuse")]}})
    wait_for("a job fails", failures)
    apply(daemon, schedule | {"job": {"steps": [step("it", "demo.noop")]}})
    wait_for("a job succeeds", lambda: not failures())
    daemon.stepctl("schedule", "pause", "often")
    wait_for("the successful jobs are removed", lambda: all(
        job["state"] in ("failed", "cancelled", "waiting")
        for job in daemon.get("/v1/jobs")["jobs"]))

    require(not failures(), "the old failure is reported again")


@case("Q11: an open breaker leads to its errors and can be tried now")
def _(daemon):
    daemon.start()
    apply(daemon, {"kind": "limit", "name": "partner", "step": "demo.flaky",
                   "per_key": {"key": "tenant", "breaker": {"failures": 2, "pause": "1h"}}})
    require_in("no breaker is open", said(daemon, "limit", "try", "partner"))
    own = flaky_job(daemon, 3)
    wait_until_blocked(daemon, own)
    foreign = flaky_job(daemon, 2, "--tenant", "acme")
    wait_until_blocked(daemon, own, foreign)
    fresh = flaky_job(daemon, 1)
    limit = wait_until_blocked(daemon, own, foreign, fresh)

    require([(call["job"], call["tenant"], call["step"], call["error"]["message"])
             for call in limit["failed_calls"]]
            == [(foreign, "acme", "call", "attempt 2 of 2 that fail"),
                (own, "default", "call", "attempt 2 of 3 that fail")], limit)
    of_key = daemon.get("/v1/limits/partner?key=acme")
    require([call["job"] for call in of_key["failed_calls"] + of_key["blocked"]] == [foreign] * 2,
            of_key)
    require_in(["last error flaky: attempt 2 of 2 that fail", f"{fresh} default call\n",
                "stepctl limit try partner", "job list --all-tenants --tag failed_limit=partner"],
               said(daemon, "limit", "show", "partner"))
    listed = said(daemon, "-q", "job", "list", "--all-tenants", "--tag", "failed_limit=partner")
    require(listed.split() == [foreign, own], listed)
    require_in([f"last error, in job {own} at ", "attempt 2 of 3 that fail",
                "stepctl limit try partner"], said(daemon, "job", "why", fresh))

    require_in(["neither calls nor a breaker", "nobody"],
               daemon.stepctl("limit", "try", "partner", "--key", "nobody", check=False).stderr)
    require_in("ended the pause of 1 breaker",
               said(daemon, "limit", "try", "partner", "--key", "acme", "--reason", "it is back"))
    wait_for("the key's breaker closes", lambda: daemon.get("/v1/status")["breakers_open"] == 1)
    deed = deeds(daemon, "try_limit")[0]
    require((deed["object"], deed["reason"], deed["details"])
            == ("partner", "it is back", "key=acme"), deed)

    daemon.stepctl("job", "cancel", own)
    daemon.stepctl("limit", "try", "partner")
    wait_for("the trial call fails", lambda: daemon.get(
        "/v1/limits/partner?key=default")["keys"][0]["breaker"]["failures"] == 3)
    require(wait_until_blocked(daemon, fresh)["failed_calls"][0]["job"] == fresh, "its error")
    daemon.stepctl("limit", "pause", "partner")
    for path, body, status, text in (("partner", "{}", 409, "resume it first"),
                                     ("partner", '{"key": 7}', 422, "/key"),
                                     ("other", "{}", 404, "no_such_limit")):
        answer = daemon.ask("POST", f"/v1/limits/{path}:try", body)
        require(answer[0] == status and text in answer[1], answer)
    daemon.stepctl("limit", "resume", "partner")
    daemon.stepctl("limit", "try", "partner")
    wait_for_state(daemon, fresh, "succeeded")
    require(daemon.get("/v1/limits/partner")["failed_calls"] == [], "a closed breaker has errors")


if __name__ == "__main__":
    sys.exit(main())
