#!/usr/bin/env python3
"""Requests across an orderly stop, under a step's timeout, and when they are in doubt."""

import json
import math
import os
import shutil
import signal
import socket
import sys
import threading
import time
from datetime import datetime
from typing import Any

import dtm_client
from case import SETTLED, case, main, require, require_in, step, wait_for, wait_for_state
from connector_jobs import (
    BROKERS, DATABASES, ONCE, PATIENT, UNDONE, Json, booking, connectors_at, doubts, rest_api, run,
)
from daemon import Daemon
from held_calls import Service, apply, call, reason, start_with_service
from recorder import Recorder

PLUGINS = ("demo", "http", "program", "remote")
SCRIPTS = "[plugin.program]\nany_command = true\n"
FAST = {"initial": "1ms"}
IN_USE: tuple[int, Json, bytes] = (409, {}, b"")


def post(url: str, **more: Any) -> Json:
    return {"id": "it", "step": "http.request", "args": {"method": "POST", "url": url}, **more}


def script(text: str, **more: Any) -> Json:
    return {"id": "it", "step": "program.run",
            "args": {"command": "sh", "arguments": ["-c", text]}, **more}


def outcomes(daemon: Daemon, job: str) -> list[str]:
    return [entry["outcome"] for entry in daemon.journal(job) if entry["type"] == "call_ended"]


@case("A12: an orderly stop lets requests and scripts finish and starts nothing", PLUGINS, SCRIPTS)
def _(daemon: Daemon) -> None:
    service = start_with_service(daemon)
    service.outcome = lambda name: "refused" if name == "refused" else "succeeded"
    api, gate, runs = rest_api(service), daemon.place / "gate", daemon.place / "runs"
    os.mkfifo(gate)
    names = ("plain", "nested", "refused", "cancelled")
    service.hold(*names)
    cancelled = run(daemon, booking(f"{api}/cancelled"))
    jobs = {run(daemon, post(f"{api}/plain"), post(f"{api}/next", id="next")): "succeeded",
            run(daemon, post(f"{api}/nested", for_each=[1])): "succeeded",
            run(daemon, script(f"echo >> {runs}; cat {gate}")): "succeeded",
            run(daemon, call("refused")): "failed", cancelled: "cancelled"}
    service.wait_for_active(*names)
    wait_for("the script runs", runs.exists)
    daemon.stepctl("job", "cancel", cancelled)

    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}/"
        run(daemon, step("it", "http.request", {"url": url}))
        with silent.accept()[0] as reader:
            daemon.signal(signal.SIGTERM)
            reader.makefile("rb").read()  # The stop hangs up on a GET at once.
    service.release()
    os.close(os.open(gate, os.O_WRONLY | os.O_NONBLOCK))

    require(daemon.exit_code() == 0, daemon.last_words())
    require(sorted(service.names()) == sorted(names), service.calls)
    daemon.start()
    for job, state in jobs.items():
        wait_for_state(daemon, job, state)
        require(not doubts(daemon, job), doubts(daemon, job))
    require(sorted(service.names()) == sorted([*names, "next", "undo cancelled"]), service.calls)
    require(runs.read_text() == "\n", "the script has run twice")


@case("A12: an orderly stop lets a DTM branch finish", ("dtm", "http"))
def _(daemon: Daemon) -> None:
    def answer(_request: Any, path: str, *_: Any) -> tuple[int, str]:
        calls.append(path)
        released.wait(60)
        return 200, "{}"

    calls: list[str] = []
    released, bank = threading.Event(), dtm_client.Participant()
    bank.answer = answer
    daemon.start()
    saga = dtm_client.saga(bank, "g", "/in", request_timeout=60)
    require(dtm_client.ask(daemon, "POST", "submit", saga)[0] == 200, "it is not submitted")
    wait_for("the branch is called", lambda: calls)

    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}/"
        run(daemon, step("it", "http.request", {"url": url}))
        with silent.accept()[0] as reader:
            daemon.signal(signal.SIGTERM)
            reader.makefile("rb").read()
    released.set()

    require(daemon.exit_code() == 0, daemon.last_words())
    daemon.start()
    dtm_client.wait_for_status(daemon, "g", "succeed")
    require(calls == ["/in"], calls)


@case("A12: a request that outlasts the grace is repeated with a notice", PLUGINS,
      'stop_grace = "2s"\n')
def _(daemon: Daemon) -> None:
    daemon.start()
    service = Service()
    service.hold("slow")
    job = run(daemon, post(f"{rest_api(service)}/slow", retry=ONCE))
    service.wait_for_active("slow")

    require(daemon.stop() == 0, daemon.last_words())
    service.release()
    daemon.start()

    wait_for_state(daemon, job, "succeeded")
    require(service.names() == ["slow", "slow"], service.calls)
    require_in(job, daemon.stepctl("-q", "job", "list", "--notice", "repeated_in_doubt").stdout)


@case("A12: a script submits a job during a stop", PLUGINS, SCRIPTS)
def _(daemon: Daemon) -> None:
    daemon.start()
    gate, runs, file = (daemon.place / name for name in ("gate", "runs", "late.yaml"))
    os.mkfifo(gate)
    file.write_text("{name: late, steps: [{id: it, step: demo.noop}]}")
    submit = f"{daemon.build}/bin/stepctl --server {daemon.server} job submit {file}"
    job = run(daemon, script(f"echo >> {runs}; cat {gate}; {submit}"))
    wait_for("the script runs", runs.exists)

    daemon.signal(signal.SIGTERM)
    wait_for("stepd is not ready", lambda: daemon.ask("GET", "/v1/health/ready")[0] == 503)
    gate.write_text("")

    require(daemon.exit_code() == 0, daemon.last_words())
    daemon.start()
    late, = daemon.get("/v1/jobs?name=late")["jobs"]
    for each in (job, late["id"]):
        wait_for_state(daemon, each, "succeeded")
    require(runs.read_text() == "\n", "the script has run twice")


@case("A5 C8: a timeout beside a step replaces the default but not the argument", PLUGINS,
      SCRIPTS + 'timeout = "1ms"\n[plugin.http]\ntimeout = "1ms"\n')
def _(daemon: Daemon) -> None:
    daemon.start()
    service, lossy = Service(), Recorder()
    api = rest_api(service)
    service.hold("long", "short")
    lossy.script = [None]
    long = [run(daemon, it | {"timeout": "1h", "retry": ONCE})
            for it in (post(f"{api}/long"), script("sleep 0.1"))]
    service.wait_for_active("long")
    argument = post(f"{api}/short", timeout="1h")
    argument["args"]["timeout"] = "50ms"

    for it in argument, post(f"{api}/short"), post(f"{api}/short", timeout="50ms"):
        ended = wait_for_state(daemon, run(daemon, it | {"retry": ONCE}), "failed")
        require(ended["error"]["code"] == "timed_out", ended)
    service.release()

    for job in long:
        wait_for_state(daemon, job, "succeeded")
    lost = run(daemon, booking(lossy.url) | {"timeout": "3h", "retry": ONCE})
    require_in("3h", reason(daemon, lost, "request_in_doubt")["message"])


@case("C8: a user's plugin declares its requests",
      config='plugin.features.extra_step = "features.extra"')
def _(daemon: Daemon) -> None:
    shutil.copy(daemon.build / "tests/features.so", daemon.place / "plugins")
    daemon.start()

    job = run(daemon, step("it", "features.request", retry=ONCE) | UNDONE)

    require_in("2h", reason(daemon, job, "request_in_doubt")["message"])
    require_in(["request time-out", "2h"],
               daemon.stepctl("step", "show", "features.request").stdout)


@case("B7: no connector has an effect without a connection",
      (*PLUGINS, "grpc", "long_request", "mail", "sms", *BROKERS, *DATABASES))
def _(daemon: Daemon) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        calls = connectors_at(daemon, closed.getsockname()[1])
        jobs = [run(daemon, step("it", kind, args, retry=ONCE) | UNDONE)
                for kind, args in calls.items()]

        for job in jobs:
            ended = wait_for_state(daemon, job, *SETTLED)
            require(ended["steps"][0]["effect"] == "none", ended)
            require(outcomes(daemon, job) == ["retry"], ended)


@case("B7: a timeout during the handshake leaves no effect", (*PLUGINS, "grpc", "mail"))
def _(daemon: Daemon) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = silent.getsockname()[1]
        calls = connectors_at(daemon, port)
        steps = [step("it", kind, calls[kind]) for kind in ("grpc.call", "mail.send", "by.grpc")]
        jobs = [run(daemon, it | {"timeout": "4s", "retry": ONCE})
                for it in (*steps, post(f"https://127.0.0.1:{port}/"))]

        for job in jobs:
            ended = wait_for_state(daemon, job, "failed")
            # A gRPC call to a step server has the step's own deadline, so either can fire first.
            is_server = ended["steps"][0]["type"] == "by.grpc"
            codes = ("timed_out", "grpc_deadline_exceeded") if is_server else ("timed_out",)
            require(ended["error"]["code"] in codes, ended)
            require(ended["steps"][0]["effect"] == "none", ended)


@case("C8: a 409 is retried only while an unanswered request may run", PLUGINS,
      '[plugin.http]\ntimeout = "2s"\n')
def _(daemon: Daemon) -> None:
    daemon.start()
    busy, answered, conflict = Recorder(), Recorder(), Recorder()
    busy.script = [None, IN_USE, IN_USE]
    answered.script = [(503, {}, b""), IN_USE]
    conflict.script, conflict.status = [None], 409

    job = run(daemon, post(busy.url, timeout="1h", retry=FAST | {"attempts_max": 2}))
    refused = [run(daemon, post(server.url, retry=FAST)) for server in (answered, conflict)]

    wait_for_state(daemon, job, "succeeded")
    require(outcomes(daemon, job) == ["effect_unknown", "retry", "retry", "succeeded"],
            outcomes(daemon, job))
    for each in refused:
        require(wait_for_state(daemon, each, "failed")["error"]["code"] == "http_409", each)


@case("C8: after a 502 and a successful retry a long timeout delays only the undo",
      ("demo", "http"))
def _(daemon: Daemon) -> None:
    def request(*statuses: int, **more: Any) -> Json:
        server = Recorder()
        server.script = [(status, {}, b"") for status in statuses]
        return post(server.url, retry=FAST) | {"timeout": "10m"} | more

    def minutes_of_wait(job: str) -> int:
        until = datetime.fromisoformat(reason(daemon, job, "request_in_doubt")["until"])
        return math.ceil((until.timestamp() - time.time()) / 60)

    daemon.start()
    apply(daemon, {"kind": "queue", "name": "serial", "concurrency": 1})
    cleanup = {"finally": {"step": "demo.noop"}}
    with_argument = request(502)
    with_argument["args"]["timeout"] = "10m"

    short = [run(daemon, request(502, 503, 502), **cleanup),
             run(daemon, request(502, for_each=[1]), **cleanup),
             run(daemon, request(502), queue="serial")]
    require([minutes_of_wait(job) for job in short] == [1, 1, 1], short)
    following = run(daemon, request(), queue="serial")
    long = [run(daemon, each, **cleanup) for each in (
        request(504), request(504, 502), request(502, 504), request(502, retry=ONCE),
        with_argument)]
    long.append(run(daemon, request(502, compensate={"step": "demo.noop"}),
                    step("no", "demo.refuse")))
    for job in long:
        reason(daemon, job, "request_in_doubt")
    daemon.stop()
    daemon.start()

    for job in *short, following:
        wait_for_state(daemon, job, "succeeded")
    for job in long:
        require(minutes_of_wait(job) > 5, f"{job} does not wait for its timeout")


@case("C8: a finally whose if is false neither waits nor warns", PLUGINS, PATIENT)
def _(daemon: Daemon) -> None:
    def start(condition: str, **more: Any) -> str:
        server = Recorder()
        server.script = [(502, {}, b"")]
        return run(daemon, post(server.url, retry=FAST) | more,
                   **{"finally": {"if": condition, "step": "demo.noop"}})

    daemon.start()
    failed, succeeded = "outcome.state != 'succeeded'", "outcome.state == 'succeeded'"

    quiet = {start(failed): "succeeded", start(failed, for_each=[1]): "succeeded",
             start(failed, retry=ONCE, catch={"in_doubt": True, "output": 0}): "succeeded",
             start(succeeded, retry=ONCE): "failed"}
    waiting = [start(succeeded), start(failed, retry=ONCE), start("has(steps.it.output)"),
               start("now > timestamp('2200-01-01T00:00:00Z')")]

    for job, state in quiet.items():
        wait_for_state(daemon, job, state)
        require(not doubts(daemon, job), doubts(daemon, job))
    for job in waiting:
        reason(daemon, job, "request_in_doubt")


@case("J13: a catch of an error that is retried without end is refused", PLUGINS)
def _(daemon: Daemon) -> None:
    def said(code: str, **more: Any) -> str:
        job = {"steps": [post(server.url, catch={"codes": [code], "output": 0}, **more)]}
        return str(daemon.stepctl("job", "submit", "-", given=json.dumps(job), check=False).stderr)

    daemon.start()
    server = Recorder()

    require_in(["refused", "http_503", "attempts_max"], said("http_503"))
    for text in said("http_503", retry=ONCE), said("http_404"), said("http_501"):
        require("attempts_max" not in text, text)


if __name__ == "__main__":
    sys.exit(main())
