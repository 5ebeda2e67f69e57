#!/usr/bin/env python3
"""Debounce, jitter, the nth weekday and moving a delayed job, on one host and on two."""

import json
import sys
import time
from datetime import datetime, timedelta

from case import case, main, require, require_in, shown, step, submit, wait_for, wait_for_state
from held_calls import apply, reason, submit_all
from postgres import Cluster
from trees import effects

NOOP = {"steps": [step("it", "demo.noop")]}
PLUGINS = ("demo", "wait")


def instant(text):
    return datetime.fromisoformat(text)


def refused(daemon, *arguments):
    answer = daemon.stepctl(*arguments, check=False)
    require(answer.returncode != 0, f"{arguments} was not refused: {answer}")
    return answer.stderr


def debounced(quiet, max_wait):
    return {"kind": "queue", "name": "index", "overlap": "debounce", "per_key": {"key": "args.doc"},
            "debounce": {"quiet": quiet, "max_wait": max_wait}}


def edit_of(doc):
    return {**NOOP, "queue": "index", "args": {"doc": doc}}


def require_debounce(first, second, restart):
    """`restart` ends `first`; `second` is the same daemon or another host."""
    apply(first, debounced("1h", "1h"))
    jobs = submit_all(first, {name: edit_of(name[0]) for name in ("a1", "a2", "b1")})
    jobs["a3"] = submit(second, edit_of("a"))
    for name in ("a1", "a2"):
        require_in("overlap", wait_for_state(second, jobs[name], "cancelled")["reason"])
    restart()

    why = reason(second, jobs["a3"], "waiting_for_queue")
    require_in(["debounced", "for 1h", "1h after the first job"], why["message"])
    began = instant(shown(second, jobs["a1"])["created_at"])
    arrived = instant(shown(second, jobs["a3"])["created_at"])
    require(began <= instant(why["until"]) - timedelta(hours=1) < arrived, why)
    require(second.get("/v1/queues/index")["keys"][0]["next_at"] == why["until"], why)
    require_in(["args.doc: debounce 1h", "max_wait"],
               second.stepctl("queue", "show", "index").stdout)
    require_in("a retry does not bypass", refused(second, "job", "retry", jobs["a3"]))

    apply(second, debounced("300ms", "1h"))
    for name in ("a3", "b1"):
        wait_for_state(second, jobs[name], "succeeded")
    alone = wait_for_state(second, submit(second, edit_of("a")), "succeeded")
    took = instant(alone["settled_at"]) - instant(alone["created_at"])
    require(took >= timedelta(milliseconds=300), alone)


@case("G8 Q10: the newest job of a key runs after its quiet period across a kill", PLUGINS)
def _(daemon):
    def restart():
        daemon.kill()
        daemon.start()

    daemon.start()
    require_debounce(daemon, daemon, restart)


@case("G8 K5 O1: a delayed job is moved once for each request and keeps its new time", PLUGINS)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"name": "remind", "delay": "1h", "deadline": "30m", "steps": [
        step("it", "wait.event", {"key": "go"})]})
    move = ("job", "reschedule", job)
    daemon.stepctl(*move, "--delay", "1h", "--request-id", "r-1", "--reason", "snoozed")
    start = shown(daemon, job)["run_at"]
    daemon.kill()
    daemon.start()
    daemon.stepctl(*move, "--delay", "1h", "--request-id", "r-1", "--reason", "snoozed")
    require(reason(daemon, job, "delayed")["until"] == start, "the repeat has moved it")
    require_in(["snoozed", "starts in 1h"], daemon.stepctl("job", "show", job, "--journal").stdout)
    require_in(["reschedule_job", "delay=1h"], json.dumps(daemon.get("/v1/audit")))
    for flags, words in (
            (("--delay", "2h", "--request-id", "r-1", "--reason", "snoozed"), "other content"),
            ((), "--run-at TIME or --delay SPAN"), (("--delay", "-5m"), "must be a duration"),
            (("--run-at", "2040-01-01T09:00:00"), "has no time zone"),
            (("--run-at", "2300-01-01T09:00:00Z"), "1970 to 2199")):
        require_in(words, refused(daemon, *move, *flags))
    for body in ({}, {"delay": "1h", "run_at": "2040-01-01T09:00:00Z"}, {"delay": 5}):
        answer = daemon.ask("POST", f"/v1/jobs/{job}:reschedule", json.dumps(body))
        require(answer[0] == 422, answer)

    later = "2090-01-01T09:00:00+01:00"
    daemon.stepctl("job", "reschedule", "--name", "remind", "--run-at", later, "--yes")
    require(instant(shown(daemon, job)["run_at"]) == instant(later), shown(daemon, job))
    require_in("nothing changed", daemon.stepctl(*move, "--run-at", later).stdout)

    daemon.stepctl(*move, "--run-at", "2001-01-01T00:00:00Z")
    wait_for("it starts", lambda: shown(daemon, job)["steps"][0]["state"] == "suspended")
    started = shown(daemon, job)
    require(instant(started["deadline"]) > instant(start) - timedelta(minutes=30), started)
    require_in("does not wait for a start time", refused(daemon, *move, "--delay", "1h"))


@case("G8 K2 K6: jitter delays the job of an instant but not a backfill", PLUGINS)
def _(daemon):
    daemon.start()
    first = datetime.fromtimestamp(int(time.time()) + 2).astimezone()
    spread = {"kind": "schedule", "name": "spread", "every": "3650d", "jitter": "3650d",
              "job": NOOP}
    monthly = {"kind": "schedule", "name": "monthly", "cron": "0 9 * * MON#1", "jitter": "10m",
               "job": NOOP}
    apply(daemon, monthly, {**spread, "start": first.isoformat()})
    plan = daemon.get("/v1/schedules/monthly")
    for at, start in zip(map(instant, plan["next"]), plan["next_starts"], strict=True):
        require(at.weekday() == 0 and at.day <= 7, plan)
        require(at <= instant(start) < at + timedelta(minutes=10), plan)
    require_in(["jitter 10m", f"starts {plan['next_starts'][0]}"],
               daemon.stepctl("schedule", "show", "monthly").stdout)
    now = datetime.now().astimezone()
    daemon.stepctl("schedule", "backfill", "monthly", "--to", now.isoformat(),
                   "--from", (now - timedelta(days=36)).isoformat())
    filled = daemon.get("/v1/jobs?tag=schedule%3Dmonthly")["jobs"][0]["id"]
    require("run_at" not in wait_for_state(daemon, filled, "succeeded"), "a backfill has jitter")

    def has_fired():
        nonlocal first
        state = daemon.get("/v1/schedules/spread")
        if not state["last_job"] and instant(state["next_at"]) != first:  # It was applied too late.
            first = datetime.fromtimestamp(int(time.time()) + 3).astimezone()
            apply(daemon, {**spread, "start": first.isoformat()})
        return state["last_job"]

    job = shown(daemon, wait_for("the schedule fires", has_fired))
    require(instant(job["schedule"]["scheduled_at"]) == first, job)
    require(reason(daemon, job["id"], "delayed")["until"] == job["run_at"], job)
    daemon.stepctl("job", "reschedule", job["id"], "--delay", "0s")
    wait_for_state(daemon, job["id"], "succeeded")


@case("K6: a firing whose jitter ended in an outage runs before the later ones", PLUGINS,
      '[plugin.demo]\nundoable_file = "PLACE/deeds"\n')
def _(daemon):
    daemon.start()
    names = [f"s{number}" for number in range(6)]
    apply(daemon, *({"kind": "schedule", "name": name, "every": "2s", "jitter": "2s",
                     "overlap": "queue_all", "catch_up": "all", "job": {
                         "expressions": True, "args": {"at": {"$cel": "scheduled_at"}},
                         "steps": [step("it", "demo.undoable",
                                        {"note": {"$text": name + " ${args.at}"}})]}}
                    for name in names))
    wait_for("a schedule fires", lambda: daemon.get("/v1/schedules/s0")["last_job"])
    # After the outage, this backlog fills the host's memory before the old firings are claimed.
    backlog = json.dumps({**NOOP, "priority": 100, "delay": "4s"}) + "\n"
    for _ in range(3):
        daemon.ask("POST", "/v1/jobs:batch", backlog * 1000, "application/x-ndjson")
    daemon.stop()
    stopped = time.time()
    wait_for("two instants pass", lambda: time.time() > stopped + 4)
    daemon.start()

    def instants(name):
        times = [instant(each.split()[2]).timestamp() for each in effects(daemon, f"did {name} ")]
        return list(dict.fromkeys(times))

    for name in names:
        wait_for("it catches up", lambda: max(instants(name), default=0) > stopped)
        ran = instants(name)
        require(all(later - earlier == 2 for earlier, later in zip(ran, ran[1:])), ran)


@case("G8 N7: two hosts debounce one key and move a job that the other holds", PLUGINS)
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        first, second = cluster.start()
        job = submit(first, {**NOOP, "delay": "1h"})
        # A host keeps a job in memory shortly after a verb, so the other one may have to forward.
        for host, year in ((first, 2091), (second, 2092), (first, 2093)):
            host.stepctl("job", "reschedule", job, "--run-at", f"{year}-01-01T00:00:00Z")
            require(shown(second, job)["run_at"].startswith(str(year)), shown(second, job))
        require_debounce(first, second, first.stop)
        second.stepctl("job", "reschedule", job, "--delay", "10ms")
        wait_for_state(second, job, "succeeded")


if __name__ == "__main__":
    sys.exit(main())
