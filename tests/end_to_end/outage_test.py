#!/usr/bin/env python3
"""Trouble shows while it lasts: retrying jobs, messages for failed jobs, and inner progress."""

import contextlib
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from case import (Daemon, case, main, require, require_in, shown, step, submit, wait_for,
                  wait_for_state)
from recorder import Recorder

HERE = Path(__file__).resolve().parent
PACKAGE = str(HERE.parents[1] / "sdk/python/src")
sys.path.insert(0, PACKAGE)
from stepd import Client  # noqa: E402

PLUGINS = ("http", "wait", "message")
FAIL = {"id": "check", "fail": {"code": "no_stock", "message": "sold out"}}


@contextlib.contextmanager
def started_with_worker(daemon: Daemon) -> Iterator[None]:
    daemon.start()
    environment = os.environ | {"STEPD_SERVER": daemon.server, "PYTHONPATH": PACKAGE}
    with subprocess.Popen([sys.executable, "-B", HERE / "outage_app.py"], env=environment) as app:
        try:
            wait_for("the worker has connected", lambda: daemon.get("/v1/workers")["workers"])
            yield
        finally:
            app.kill()


def request_to(partner: Recorder, **more: object) -> object:
    return step("pay", "http.request", {"url": partner.url},
                retry={"initial": "1h", "max": "1h"}, **more)


def retrying(daemon: Daemon, *flags: str) -> set[str]:
    return set(daemon.stepctl("-q", "job", "list", "--retrying", *flags).stdout.split())


@case("R10: an outage is found by its last error and ended by one retry", PLUGINS)
def _(daemon: Daemon) -> None:
    bank, post = Recorder(), Recorder()
    bank.status, post.status = 503, 502
    with started_with_worker(daemon):
        daemon.stepctl("apply", "-", given=json.dumps(
            {"kind": "workflow", "name": "payment", "steps": [request_to(bank)]}))
        nap = step("nap", "wait.sleep", {"time": "1h"}, after=[])
        paths = {submit(daemon, {"steps": [each, nap]}): path for path, each in (
            ("pay", request_to(bank)), ("pay[0]", request_to(bank, for_each=[1, 2])),
            ("sub.pay", {"id": "sub", "workflow": "payment"}),
            ("it[0]", step("it", "app.order", {"url": bank.url})))}
        other = submit(daemon, {"steps": [request_to(post)]})
        wait_for("all are retrying", lambda: retrying(daemon) == {*paths, other})

        found = Client(daemon.server).search(retrying=True, error="http_503")
        require({job["id"]: job["error"]["step"] for job in found} == paths, paths)
        require_in("pay[0]: http_503", daemon.stepctl("job", "list", "--no-bodies").stdout)
        require(daemon.stepctl("-q", "job", "count", "--retrying").stdout == "5\n", "wrong count")
        groups = daemon.stepctl("job", "failures", "--retrying").stdout.split()[4:]
        require(groups == ["4", "http.request", "http_503", "1", "http.request", "http_502"],
                groups)
        require(not retrying(daemon, "--tag", "failed_step=wait.sleep"), "another type matches")

        bank.status, post.status = 200, 504
        daemon.stepctl("job", "retry", "--retrying", "--error", "http_503", "--yes")

        wait_for("the bank's jobs have recovered",
                 lambda: len(bank.taken) == 5 and retrying(daemon) == {other})
        require(len(post.requests) == 1, "a job with another error was retried")
        require(all(shown(daemon, job)["steps"][1]["calls"] == 1 for job in paths), "a nap ended")
        for expect, status in ((0, 409), (5, 200)):
            answer = daemon.ask("POST", "/v1/jobs:act", json.dumps(
                {"verb": "retry", "filter": {"retrying": True}, "expect": expect}))
            require(answer[0] == status, answer)
        wait_for("the last error counts", lambda: retrying(daemon, "--error", "http_504"))
        require(not retrying(daemon, "--error", "http_502"), "an earlier error matches")
        require(daemon.ask("GET", "/v1/jobs?retrying=false")[0] == 400, "false is accepted")


@case("R10: a job is still retrying during its next attempt", PLUGINS)
def _(daemon: Daemon) -> None:
    with started_with_worker(daemon):
        job = submit(daemon, {"steps": [step("it", "app.stall", retry={"initial": "10ms"})]})
        wait_for("the second call runs", lambda: shown(daemon, job)["steps"][0]["calls"] == 2)

        require(retrying(daemon) == {job}, "the job is not found")
        require_in("accepted: 1 job", daemon.stepctl("job", "retry", "--retrying", "--yes").stderr)
        daemon.stepctl("job", "cancel", "--retrying", "--yes")

        wait_for_state(daemon, job, "cancelled")
        require(not retrying(daemon), "a settled job is found")


@case("B4: progress from a loop or a function reaches the submitted job", PLUGINS)
def _(daemon: Daemon) -> None:
    with started_with_worker(daemon):
        for kind, path in (("app.encode", "cut[0]"), ("app.film", "cut[0].cut[0]")):
            job = submit(daemon, {"steps": [step("cut", kind, for_each=[1])]})

            updates = Client(daemon.server).follow(job, timeout=60)
            heard = next(each.data for each in updates if each.kind == "progress")

            require(heard == {"step": "cut", "path": path, "permille": 500, "note": "half"}, heard)
            daemon.stepctl("job", "cancel", job)
            wait_for_state(daemon, job, "cancelled")


def failure_messages(daemon: Daemon) -> Any:
    return daemon.get("/v1/messages?type=stepd.job_failed")["messages"]


@case("M22: one subscription hears of each failed job of its tenant once", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    pager = Recorder()
    wait_for_state(daemon, submit(daemon, {"steps": [FAIL]}), "failed")
    daemon.stepctl("subscription", "add", "stepd.job_failed", "--post", pager.url)
    at_once = {"key": "k", "expressions": True, "args": {"n": 0},
               "steps": [step("it", "wait.sleep", {"time": {"$cel": "string(1 / args.n)"}})]}
    undone = request_to(Recorder(), compensate={"step": "wait.sleep", "args": {"time": "1ms"}})

    looped = submit(daemon, {"name": "order", "tags": {"shop": "berlin"},
                             "steps": [undone, {"id": "each", "for_each": [1], "steps": [FAIL]}]})
    first_row, = {submit(daemon, at_once), submit(daemon, at_once)}
    cancelled = submit(daemon, {"steps": [step("it", "wait.event", {"key": "never"})]})
    daemon.stepctl("job", "cancel", cancelled)
    wait_for_state(daemon, cancelled, "cancelled")
    daemon.ask("POST", "/v1/jobs?wait=20s", json.dumps({"steps": [FAIL]}), tenant="acme")

    wait_for("both are reported", lambda: len(pager.taken) >= 2)
    bodies = {body["job"]: body for body in (json.loads(each[2])["body"] for each in pager.taken)}
    require(set(bodies) == {looped, first_row} and len(failure_messages(daemon)) == 2, bodies)
    require_in("sold out", bodies[looped]["error"].pop("message"))
    require(bodies[looped] == {
        "job": looped, "name": "order", "key": "", "workflow": "", "state": "compensated",
        "tags": {"shop": "berlin"}, "error": {"code": "no_stock", "step": "each"}}, bodies)


@case("M22: a handler of failures is not started by its own work", PLUGINS)
def _(daemon: Daemon) -> None:
    with started_with_worker(daemon):
        handler = [step("tell", "message.publish", {"type": "ops.alert"}),
                   step("page", "app.escalate"), FAIL]
        for kind, name, steps in (("stepd.job_failed", "handler", handler),
                                  ("ops.alert", "chat", [FAIL])):
            daemon.stepctl("subscription", "add", kind, "--workflow", "-",
                           given=json.dumps({"name": name, "steps": steps}))

        submit(daemon, {"name": "order", "steps": [FAIL]})

        failed = "/v1/jobs?body=false&state=failed&state=compensated"
        wait_for("all have failed", lambda: {"order", "handler", "chat", "page"} == {
            job["name"] for job in daemon.get(failed)["jobs"]})
        require(len(failure_messages(daemon)) == 1, failure_messages(daemon))


if __name__ == "__main__":
    sys.exit(main())
