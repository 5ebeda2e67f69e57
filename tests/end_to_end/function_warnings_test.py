#!/usr/bin/env python3
"""Notices report doubts, ignored options, deferred steps and events that lose to a timer."""

import contextlib
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

from case import (Daemon, case, main, require, require_in, require_in_time, step, submit, wait_for,
                  wait_for_state)
from recorder import Recorder

HERE = Path(__file__).resolve().parent
PLUGINS = ("wait",)
# stepd rounds its time, and on PostgreSQL estimates it (N11).
CLOCK_ERROR = timedelta(seconds=0.25)


@contextlib.contextmanager
def deployed(daemon: Daemon, price: int = 100, cache: int = 10) -> Iterator[None]:
    environment = os.environ | {"STEPD_SERVER": daemon.server,
                                "PYTHONPATH": str(HERE.parents[1] / "sdk/python/src")}
    command = [sys.executable, "-B", str(HERE / "function_warnings_app.py"), str(price), str(cache)]
    with subprocess.Popen(command, env=environment) as worker:
        try:
            wait_for("the worker has connected", lambda: daemon.get("/v1/workers")["workers"])
            yield
        finally:
            worker.terminate()


def start(daemon: Daemon, function: str, **args: str) -> str:
    return str(submit(daemon, {"steps": [step("it", f"app.{function}", args)]}))


def send(daemon: Daemon, key: str) -> None:
    daemon.ask("POST", "/v1/events", json.dumps({"key": key}))


def awaits(daemon: Daemon, job: str, key: str) -> bool:
    reasons = daemon.get(f"/v1/jobs/{job}/why")["reasons"]
    return any(f'event "{key}"' in each["message"] for each in reasons)


def logs(daemon: Daemon, job: str, words: str) -> None:
    wait_for(f"the log says {words}", lambda: words in daemon.stepctl("job", "logs", job).stdout)


def all_logged(daemon: Daemon, words: str) -> list[str]:
    """Stops the daemon, so that its log is complete."""
    daemon.stop()
    return [line for line in daemon.log.read_text("utf-8").splitlines() if words in line]


@case("O4: an operator lists and counts the jobs that ended in doubt", ("wait", "http", "demo"),
      '[plugin.http]\ntimeout = "1s"\n')
def _(daemon: Daemon) -> None:
    def booking() -> dict[str, object]:
        lossy = Recorder()
        lossy.script = [None]
        return dict(step("hotel", "http.request", {"method": "POST", "url": lossy.url},
                         retry={"attempts_max": 1}, compensate={"step": "demo.noop"}))

    def listed(code: str) -> set[str]:
        command = "-q", "job", "list", "--no-bodies", "--notice", code
        return set(daemon.stepctl(*command).stdout.split())

    def steps_in_doubt(job: str) -> list[str]:
        reasons = daemon.get(f"/v1/jobs/{job}/why")["reasons"]
        return [each["step"] for each in reasons if each["code"] == "compensated_in_doubt"]

    daemon.start()
    plain = submit(daemon, {"steps": [booking()]})
    trip = {"id": "trip", "steps": [{"id": "inner", "steps": [booking()]}],
            "catch": {"in_doubt": True, "step": "demo.noop"}}
    nested = submit(daemon, {"steps": [trip, step("rest", "wait.event", {"key": "go"})]})
    wait_for_state(daemon, submit(daemon, {"steps": [step("no", "demo.refuse")]}), "failed")
    require(not wait_for_state(daemon, plain, "compensated")["attention"], "it is flagged")
    wait_for("the failure is caught", lambda: awaits(daemon, nested, "go"))

    counts = dict(re.findall(r'stepd_notices_total{code="(\w+)"} (\d+)',
                             daemon.ask("GET", "/metrics")[1]))
    page = (HERE.parents[1] / "docs/reference/notices.md").read_text("utf-8")
    documented = dict.fromkeys(re.findall(r"\n\| `(\w+)`", page), "0")
    require(counts == documented | {"compensated_in_doubt": "2"}, counts)
    require(steps_in_doubt(nested) == ["trip"], steps_in_doubt(nested))
    require(len(all_logged(daemon, "job has a notice")) == 2, "each notice is logged once")

    daemon.start()
    send(daemon, "go")
    wait_for_state(daemon, nested, "succeeded")
    require(listed("compensated_in_doubt") == listed("in_doubt") == {plain, nested}, "the list")
    require(not listed("abandoned_in_doubt"), "another code is listed")
    require_in("not one of", daemon.stepctl("job", "list", "--notice", "x", check=False).stderr)
    for job, name in (plain, "hotel"), (nested, "trip"):
        require(steps_in_doubt(job) == [name], steps_in_doubt(job))
        logs(daemon, job, "(compensated_in_doubt)")
    notices = daemon.notices(plain)
    require(notices == ["compensated_in_doubt"], notices)
    require_in("never answered", daemon.stepctl("job", "show", plain, "--journal").stdout)


@case("J13: an operation's option without effect is logged once", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    unchecked = json.dumps({"steps": [step("it", "app.absent", timeout="1m")]})
    require_in("not checked", daemon.stepctl("job", "submit", "-", given=unchecked).stderr)
    send(daemon, "go")

    with deployed(daemon):
        for kind in "defer", "compensate", "retry", "event", "workflow":
            wait_for_state(daemon, job := start(daemon, "options", kind=kind), "succeeded")

    logs(daemon, job, "use the option within")
    lines = all_logged(daemon, "setting_ignored")
    options = sorted(line.split("the option ")[1].split()[0] for line in lines)
    require(options == ["compensate.retry.initial", "heartbeat", "retry.initial", "timeout"], lines)


@case("E13: a timely event that a delay lets lose to a timer is logged", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    with deployed(daemon):
        limit = datetime.now(UTC) + timedelta(seconds=12)
        jobs = {key: start(daemon, "limited", key=key, time=limit.isoformat())
                for key in ("early", "tardy", "seen")}
        jobs["raced"] = submit(daemon, {"steps": [{"id": "it", "race": [
            step("approval", "app.approval", {"key": "raced"}),
            step("late", "wait.until", {"time": limit.isoformat()})]}]})

        def is_in_time() -> bool:
            require_in_time(datetime.now(UTC) < limit - CLOCK_ERROR, "the early events are late")
            return True

        send(daemon, "seen")
        for key, job in jobs.items():
            awaited = "seen-again" if key == "seen" else key
            wait_for(f"{awaited} is awaited", lambda: is_in_time() and awaits(daemon, job, awaited))
            daemon.ask("POST", f"/v1/jobs/{job}:pause", "{}")
        send(daemon, "early")
        send(daemon, "raced")
        is_in_time()

        wait_for("the timers are due", lambda: datetime.now(UTC) > limit + CLOCK_ERROR)
        send(daemon, "tardy")
        for job in jobs.values():
            daemon.ask("POST", f"/v1/jobs/{job}:resume", "{}")
        for job in jobs.values():
            wait_for_state(daemon, job, "succeeded")

    for key in ("early", "raced"):
        logs(daemon, jobs[key], f'its event "{key}" arrived before')
    lines = all_logged(daemon, "has lost to a timer")
    require(len(lines) == 2, lines)


@case("C8: a deferred step reports an earlier operation's unanswered request", ("wait", "http"),
      '[plugin.http]\ntimeout = "1s"\n')
def _(daemon: Daemon) -> None:
    daemon.start()
    lossy = Recorder()
    lossy.script = [None]

    with deployed(daemon):
        daemon.stepctl("apply", "-", given='{"kind": "queue", "name": "q", "rate": "100/s"}')
        job = submit(daemon, {"queue": "q", "steps": [step("it", "app.posts", {"url": lossy.url})]})
        wait_for_state(daemon, job, "succeeded")

    logs(daemon, job, "in doubt: a request")


@case("H12: a rerun warns that the old job's deferred steps have run", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    with deployed(daemon):
        wait_for_state(daemon, job := start(daemon, "locks"), "succeeded")
        for operation in "it[1]", "it[2]":
            rerun = daemon.stepctl("-q", "job", "rerun", job, "--from", operation).stdout.strip()
            wait_for_state(daemon, rerun, "succeeded")

    logs(daemon, rerun, "is not taken again")
    lines = all_logged(daemon, "is not taken again")
    require(len(lines) == 1, lines)


@case("why says when it has not searched all bodies", ("wait", "demo"))
def _(daemon: Daemon) -> None:
    def why(job: str) -> str:
        return str(daemon.stepctl("job", "why", job).stdout)

    daemon.start()
    wait = step("ask", "wait.event", {"key": "go"})
    for count in 2, 1001:
        send(daemon, "go")
        loop = step("each", "demo.noop", for_each=[0] * count, parallel=50)
        job = submit(daemon, {"steps": [loop, wait, step("no", "demo.refuse")]})
        wait_for_state(daemon, job, "failed")
        require_in('keeps the event "go"', why(job))
        require(("not all bodies were searched" in why(job)) == (count > 1000), why(job))
        codes = [reason["code"] for reason in daemon.get(f"/v1/jobs/{job}/why")["reasons"]]
        require(("search_incomplete" in codes) == (count > 1000), codes)

    with deployed(daemon):
        wait_for_state(daemon, job := start(daemon, "polls"), "succeeded")
    require("searched" not in why(job), why(job))

    wide = submit(daemon, {"steps": [wait | {"for_each": [0] * 51, "parallel": 51}]})
    wait_for("why reports its bound", lambda: "not all child jobs were searched" in why(wide))


@case("H3: a changed deferred step is a notice and changed arguments under an id are not", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    with deployed(daemon):
        jobs = {key: start(daemon, "priced", change=key) for key in ("id", "defer", "none")}
        for key, job in jobs.items():
            wait_for(f"{key} is awaited", lambda: awaits(daemon, job, key))

    with deployed(daemon, price=120, cache=0):
        for key, job in jobs.items():
            send(daemon, key)
            require(wait_for_state(daemon, job, "succeeded")["output"] == 100, key)

    logs(daemon, jobs["defer"], "differs from a recorded one")
    lines = all_logged(daemon, "job has a notice")
    require(len(lines) == 1, lines)


if __name__ == "__main__":
    sys.exit(main())
