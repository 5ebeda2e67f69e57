#!/usr/bin/env python3
"""Submits that wait for their job, and thousands of connections at once."""

import contextlib
import http.client
import json
import os
import resource
import socket
import sys

from case import (
    Skip, case, deeds, listen_on_port, main, require, require_in, shown, step, wait_for,
)
from postgres import Cluster

GREETING = [step("it", "demo.greet", {"name": "Ada"})]
TOKEN = "a-token-of-the-administrator-0123456789"
THREADS_MAX = 330  # of the HTTP server, whatever its clients do


def held(key):
    """A job that settles once the event `key` is sent."""
    return {"key": key, "steps": [step("it", "wait.event", {"key": key})]}


def release(daemon, key):
    status, text = daemon.ask("POST", "/v1/events", json.dumps({"key": key, "data": 7}))
    require(status in (200, 201), text)


def post(daemon, job, wait="5m"):
    status, text = daemon.ask("POST", f"/v1/jobs?wait={wait}", json.dumps(job), timeout=120)
    return status, json.loads(text)


def connect(daemon, port=None):
    if port:
        return socket.create_connection(("127.0.0.1", port), timeout=120)
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(str(daemon.socket))
    connection.settimeout(120)
    return connection


def begin(daemon, target, body=None, port=None, length=None, token=TOKEN):
    """A connection on which the request has been sent."""
    text = body if isinstance(body, str) else json.dumps(body) if body else ""
    fields = f"Host: localhost:{port}\r\nAuthorization: Bearer {token}\r\n" if port else ""
    connection = connect(daemon, port)
    connection.sendall(f"{target} HTTP/1.1\r\n{fields}Content-Length: {length or len(text)}\r\n\r\n"
                       f"{text}".encode())
    return connection


def response(connection):
    with connection:
        answer = http.client.HTTPResponse(connection)
        answer.begin()
        return answer.status, json.loads(answer.read())


def read_until(connection, marker):
    seen = b""
    while marker not in seen:
        piece = connection.recv(65536)
        require(piece, f"closed before {marker}: {seen}")
        seen += piece


def metric(daemon, name):
    lines = daemon.ask("GET", "/metrics", timeout=120)[1].splitlines()
    return next(int(line.split()[-1]) for line in lines if line.startswith(f"stepd_http_{name} "))


def wait_for_metric(daemon, name, value):
    wait_for(f"{name} is {value}", lambda: metric(daemon, name) == value, 120, 0.1)


def threads(daemon):
    return len(os.listdir(f"/proc/{daemon.process_id()}/task"))


@case("J12: a submit with wait answers with the settled job or the job as it is", ("demo", "wait"),
      '[audit]\nsubmits = true\n[database.shop]\ndriver = "sqlite"\nfile = "PLACE/shop.db"\n')
def _(daemon):
    daemon.start()
    job = {"key": "first", "steps": GREETING}
    status, answer = post(daemon, job)
    require(status == 201 and answer["output"] == {"text": "hello Ada"}, answer)
    require(answer == {**shown(daemon, answer["id"]), "existing": False, "warnings": []}, answer)
    require(post(daemon, job) == (200, {**answer, "existing": True}), "the repeat differs")
    audited = {(deed["object"], deed["outcome"]) for deed in deeds(daemon, "submit_job")}
    require(audited == {(answer["id"], "done")}, audited)

    daemon.stepctl("apply", "-", given=json.dumps(
        {"kind": "workflow", "name": "greet", "steps": GREETING}))
    require(post(daemon, {"workflow": "greet"})[1]["output"] == answer["output"], "by name")
    status, late = post(daemon, held("late"), "100ms")
    require(status == 201 and late["settled_at"] is None, late)
    status, prepared = post(daemon, {"transaction": {"database": "shop"}, "steps": GREETING})
    require(status == 201 and prepared["state"] == "prepared" and prepared["execute_key"], prepared)

    before = len(daemon.get("/v1/jobs")["jobs"])
    for wait in ("soon", "30", "11m", "-1s", ""):
        status, problem = post(daemon, {"steps": GREETING}, wait)
        require(status == 400 and "up to 10m" in problem["detail"], problem)
    status, text = daemon.ask("POST", "/v1/jobs:batch?wait=1s", json.dumps({"steps": GREETING}))
    require(status == 400 and len(daemon.get("/v1/jobs")["jobs"]) == before, text)

    staying, leaving = (begin(daemon, "POST /v1/jobs?wait=5m", held("late")) for _ in range(2))
    wait_for_metric(daemon, "waiting_requests", 2)
    leaving.close()
    wait_for_metric(daemon, "waiting_requests", 1)
    release(daemon, "late")
    status, answer = response(staying)
    require((status, answer["id"], answer["output"]["data"]) == (200, late["id"], 7), answer)

    cut_short = begin(daemon, "POST /v1/jobs?wait=5m", held("never"))
    wait_for_metric(daemon, "waiting_requests", 1)
    require(daemon.stop() == 0, "it did not end in order")
    status, answer = response(cut_short)
    require(status == 201 and answer["settled_at"] is None, answer)


@case("J12 X7: a submit with wait does not show its job to a revoked token", ("wait",))
def _(daemon):
    port = listen_on_port(daemon)
    token = daemon.stepctl("token", "add", "ann", "--role", "submit").stdout.strip()
    waiting = begin(daemon, "POST /v1/jobs?wait=5m", held("late"), port, token=token)
    wait_for_metric(daemon, "waiting_requests", 1)

    daemon.stepctl("token", "revoke", daemon.stepctl("-q", "token", "list").stdout.strip())
    release(daemon, "late")

    status, answer = response(waiting)
    require(status == 201 and answer["state"] is None and "output" not in answer, answer)


@case("J12: a submit with wait says that its job has been removed",
      config='[retention]\nsucceeded = "1s"\n')
def _(daemon):
    daemon.start()
    job = {"key": "first", "steps": GREETING}
    first = post(daemon, job, "0s")[1]["id"]
    wait_for("the job is removed", lambda: daemon.ask("GET", f"/v1/jobs/{first}")[0] == 404,
             120, 0.1)

    expected = {"id": first, "state": None, "removed": True, "existing": True, "warnings": []}
    require(post(daemon, job) == (200, expected), post(daemon, job))


@case("J12 N1: a submit with wait is answered when another host has run the job", ("wait",))
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        first, second = cluster.start()
        first.stepctl("host", "drain", "host1")
        waiting = begin(first, "POST /v1/jobs?wait=5m", held("far"))
        wait_for("the job is stored", lambda: second.get("/v1/jobs")["jobs"])

        release(second, "far")

        status, answer = response(waiting)
        require(status == 201 and answer["output"]["data"] == 7, answer)


def is_open(connection):
    connection.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        connection.recv(1)
        connection.close()
        return False
    return True


def refusal_at_limit(daemon, port):
    """Fills the rest with idle connections, of which the daemon closes each after 10 s."""
    idle = []

    def refusal():
        idle[:] = filter(is_open, idle)
        idle.extend(connect(daemon, port) for _ in range(1000 - len(idle)))
        if metric(daemon, "connections") != 10_001:  # with the one that asks
            return None
        status, problem = response(begin(daemon, "GET /v1/status", port=port))
        return (problem, threads(daemon), idle) if status == 503 else None

    return wait_for("a connection is refused", refusal, 120, 0.1)


@case("X45: ten thousand connections hold no threads and one more is refused", ("wait",),
      'token_file = "token"\n')
def _(daemon):
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < 12_000:
        raise Skip(f"a process may open only {hard} files here")
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    (daemon.place / "token").touch(0o600)
    (daemon.place / "token").write_text(TOKEN)
    port = listen_on_port(daemon)
    job = post(daemon, held("all"), "0s")[1]["id"]
    before = threads(daemon)

    def crowd(count, target, body=None):
        return [begin(daemon, target, body, port) for _ in range(count)]

    streams = []
    for _ in range(7):  # within the backlog of the port
        streams += crowd(1000, "GET /v1/jobs:watch")
        wait_for_metric(daemon, "streams", len(streams))
    streams += crowd(1000, f"GET /v1/jobs/{job}:watch")
    waiting = crowd(1000, "POST /v1/jobs?wait=10m", held("all"))
    wait_for_metric(daemon, "streams", 8000)
    wait_for_metric(daemon, "waiting_requests", 1000)
    problem, used, idle = refusal_at_limit(daemon, port)

    require(problem["code"] == "too_many_connections", problem)
    require_in(["10000", "connections_max"], problem["detail"])
    require(used <= before + THREADS_MAX, f"{used} threads, {before} before")
    require(metric(daemon, 'refused_total{code="too_many_connections"}') >= 1, "not counted")
    release(daemon, "all")
    for connection in waiting:
        status, answer = response(connection)
        require(status == 200 and answer["state"] == "succeeded", answer)
    for connection in streams:
        read_until(connection, b"event: settled")
    require(daemon.stop() == 0, f"it did not end in order with {len(idle)} idle connections")


@case("X45: a low limit of open files lowers connections_max with a warning")
def _(daemon):
    daemon.command = ["prlimit", "--nofile=2000", *daemon.command]
    daemon.start()

    limit = metric(daemon, "connections_limit")
    require(256 < limit < 2000, limit)
    require_in(f"connections_max lowered to={limit} ", daemon.log.read_text("utf-8"))


@case("X45: slow uploads and unread downloads keep no other request out")
def _(daemon):
    daemon.start()
    large = json.dumps({"args": {"ballast": "A" * 300_000}, "steps": GREETING})
    require(post(daemon, json.loads(large))[1]["state"] == "succeeded", "it did not run")
    line = json.dumps({"steps": GREETING})
    for target, body in (("POST /v1/jobs", large), ("POST /v1/jobs:batch", line),
                         ("POST /v1/jobs:import", line), ("GET /v1/jobs:export", "")):
        slow = [begin(daemon, target, body[:10], length=len(body) and 500_000) for _ in range(270)]

        require(post(daemon, {"steps": GREETING})[1]["state"] == "succeeded", target)
        require(metric(daemon, "connections") > 256, f"{target}: they were closed first")
        for connection in slow:
            connection.close()
    wait_for_metric(daemon, "connections", 1)


if __name__ == "__main__":
    sys.exit(main())
