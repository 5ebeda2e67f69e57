#!/usr/bin/env python3
"""The job's log reports ignored options, changed arguments and events that lose to a timer."""

import contextlib
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

from case import (Daemon, case, main, require, require_in, require_in_time, step, submit, wait_for,
                  wait_for_state, wait_for_step)
from raw_worker import Message, RawWorker
from raw_worker_support import SOON, TYPE, join
from recorder import Recorder

HERE = Path(__file__).resolve().parent
PLUGINS = ("wait",)
SCRIPTED_STEPS = {TYPE: SOON, "shop.order": {"workflow": True}}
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


def race_with_gated_timer(daemon: Daemon, duration: str) -> str:
    """Races a scripted function against a timer that starts with the event `gate`."""
    timer = [step("gate", "wait.event", {"key": "gate"}),
             step("sleep", "wait.sleep", {"time": duration})]
    return str(submit(daemon, {"steps": [{"id": "it", "race": [
        step("order", "shop.order"), {"id": "late", "steps": timer}]}]}))


def start_operations(worker: RawWorker, kind: str, args: Message, count: int = 1) -> str:
    """Answers the function's next turn, and returns the id of its job."""
    operations = [{"name": f"{kind}#{number + 1}", "digest": "d", "step": kind, "args": args}
                  for number in range(count)]
    worker.answer(turn := worker.take("call"), "suspended", workflow={"start": operations})
    return str(turn["job"])


@case("J13: an operation's option without effect is logged once", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    unchecked = json.dumps({"steps": [step("it", "app.absent", timeout="1m")]})
    require_in("not checked", daemon.stepctl("job", "submit", "-", given=unchecked).stderr)
    send(daemon, "go")

    with deployed(daemon):
        job = start(daemon, "options")
        wait_for_state(daemon, job, "succeeded")

    logs(daemon, job, "use the option within")
    lines = all_logged(daemon, "setting_ignored")
    options = sorted(line.split("the option ")[1].split()[0] for line in lines)
    require(options == ["compensate.retry.initial", "heartbeat", "retry.initial", "timeout",
                        "timeout"], lines)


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


@case("E13: a racer that loses to a timer before it starts its wait is logged", PLUGINS)
def _(daemon: Daemon) -> None:
    def race(*steps: object) -> str:
        job = submit(daemon, {"steps": [{"id": "it", "race": [
            {"id": "approval", "steps": steps}, step("late", "wait.sleep", {"time": "1ms"})]}]})
        wait_for_state(daemon, job, "succeeded")
        return str(job)

    daemon.start()
    without_worker = step("ask", "app.approval", {"key": "go"})
    race(without_worker)
    send(daemon, "go")

    race(step("ask", "wait.event", {"key": "other"}))
    delayed = race(without_worker)

    logs(daemon, delayed, "may have missed a timely event")
    lines = all_logged(daemon, "has lost to a timer")
    require(len(lines) == 1, lines)


@case("E13: a function that loses to a timer while its turn is overdue is logged", PLUGINS)
def _(daemon: Daemon) -> None:
    def lose_during_turn(job: str) -> None:
        turn = worker.take("call")
        send(daemon, "gate")
        logs(daemon, job, "may have missed a timely event: it had not got to start its next wait")
        worker.take("stop")
        worker.answer(turn, "not_started")
        wait_for_state(daemon, job, "succeeded")

    daemon.start()
    worker = join(daemon, SCRIPTED_STEPS)
    send(daemon, "available")

    after_work = race_with_gated_timer(daemon, "1250ms")
    start_operations(worker, TYPE, {})
    worker.answer(worker.take("call"))
    lose_during_turn(after_work)

    # The delay after a function's own timer counts from when that timer was due.
    after_timer = race_with_gated_timer(daemon, "1ms")
    start_operations(worker, "wait.until", {"time": "2020-01-01T00:00:00Z"})
    lose_during_turn(after_timer)

    punctual = race_with_gated_timer(daemon, "1250ms")
    start_operations(worker, TYPE, {})
    worker.answer(worker.take("call"))
    start_operations(worker, "wait.event", {"key": "never"})
    wait_for("the next wait has begun", lambda: awaits(daemon, punctual, "never"))
    send(daemon, "gate")
    wait_for_state(daemon, punctual, "succeeded")

    lines = all_logged(daemon, "has lost to a timer")
    require(len(lines) == 2, lines)


@case("E13: a loser that has too many jobs to search is logged", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    worker = join(daemon, SCRIPTED_STEPS)
    send(daemon, "available")
    job = race_with_gated_timer(daemon, "1ms")
    loser = start_operations(worker, "wait.event", {"key": "never"}, count=1000)
    wait_for_step(daemon, loser, "order", "suspended")

    send(daemon, "gate")

    logs(daemon, job, "may have missed a timely event: only its first 1,000 jobs were searched")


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


@case("H3: a deploy that changes the arguments under an id is logged once", PLUGINS)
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

    logs(daemon, jobs["id"], "keeps its original arguments")
    logs(daemon, jobs["defer"], "differs from a recorded one")
    lines = all_logged(daemon, "keeps its original arguments")
    require(len(lines) == 1, lines)


if __name__ == "__main__":
    sys.exit(main())
