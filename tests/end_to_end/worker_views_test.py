#!/usr/bin/env python3
"""Who may connect as a worker, and what operators see of workers and their backlogs."""

import contextlib
import http.client
import json
import sys
from typing import Any

from case import (case, deeds, listen_on_port, main, require, require_in, step, submit, wait_for,
                  wait_for_state)
from daemon import Daemon, UnixConnection
from postgres import Cluster
from raw_worker import RawWorker

HANDSHAKE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
             "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ=="}


def add_token(daemon: Daemon, role: str, *flags: str) -> str:
    return daemon.stepctl("token", "add", "shop", "--role", role, *flags).stdout.strip()


def ask(connection: http.client.HTTPConnection, token: str | None, headers: dict[str, str],
        route: str = "GET /v1/workers:connect") -> str:
    """Returns the status and the body."""
    with contextlib.closing(connection):
        bearer = {"Authorization": f"Bearer {token}"} if token else {}
        connection.request(*route.split(), headers=headers | bearer)
        response = connection.getresponse()
        return f"{response.status} {response.read().decode()}"


def submit_each(daemon: Daemon, types: list[str]) -> None:
    jobs = "".join(json.dumps({"steps": [step("it", name)]}) + "\n" for name in types)
    status, text = daemon.ask("POST", "/v1/jobs:batch", jobs, kind="application/x-ndjson")
    require(status == 200, text)


def wait_for_backlogs(daemon: Daemon, *expected: tuple[str, str, int]) -> None:
    wait_for(f"the backlogs are {expected}", lambda: list(expected) == [
        (each["type"], each["waits_for"], each["jobs"])
        for each in daemon.get("/v1/workers")["backlogs"]])


def plugin_findings(daemon: Daemon) -> list[dict[str, Any]]:
    return [each for each in daemon.get("/v1/doctor")["findings"]
            if each["check"] == "plugins" and each["state"] != "ok"]


@case("U1: only the socket and a token of the role work open a worker's connection")
def _(daemon: Daemon) -> None:
    port = http.client.HTTPConnection("127.0.0.1", listen_on_port(daemon), timeout=60)
    local = UnixConnection(daemon.socket, 60)
    work = add_token(daemon, "work", "--steps", "shop.")
    administer = add_token(daemon, "administer")
    session = json.loads(ask(port, administer, {}, "POST /v1/session")[4:])["secret"]
    page = HANDSHAKE | {"Origin": "http://shop.example"}

    for connection, token, headers, expected in (
            (port, work, HANDSHAKE, ["101 "]),
            (local, None, HANDSHAKE, ["101 "]),
            (local, work, HANDSHAKE, ["101 "]),
            (port, None, HANDSHAKE, ["401 ", "--role work --steps"]),
            (port, work + "0", HANDSHAKE, ["401 ", "is wrong"]),
            (port, administer, HANDSHAKE, ["403 ", "has the role administer", "--role work"]),
            (local, administer, HANDSHAKE, ["403 ", "role_needed"]),
            (port, session, HANDSHAKE, ["403 ", "role_needed"]),
            (port, work, page, ["403 ", "foreign_origin"]),
            (local, None, page, ["403 ", "foreign_origin"]),
            (port, work, {}, ["400 ", "websocket_needed", "proxy"]),
            (port, work, HANDSHAKE | {"Sec-WebSocket-Key": "short"}, ["400 ", "16 bytes"]),
            (port, work, HANDSHAKE | {"Sec-WebSocket-Version": "8"}, ["426 ", "must be 13"])):
        require_in(expected, ask(connection, token, headers))
    require_in('route="connect_worker",code="1xx"} 3', daemon.ask("GET", "/metrics")[1])


@case("U1: the prefixes of a work token are checked and listed and outlive a restart")
def _(daemon: Daemon) -> None:
    daemon.start()
    for flags, complaint in ((["work"], "is required for the role work"),
                             (["work", "--steps", "shop.*"], "letters, digits"),
                             (["work", "--steps", "a b"], "letters, digits"),
                             (["work", "--steps", "a.", "--tenant", "acme"], "whole daemon"),
                             (["read", "--steps", "shop."], "only the role work")):
        require_in(complaint,
                   daemon.stepctl("token", "add", "shop", "--role", *flags, check=False).stderr)
    token = add_token(daemon, "work", "--steps", "shop.", "--steps", "post.")
    daemon.stop()
    port = listen_on_port(daemon)

    RawWorker(port, {"shop.a": {}, "post.a": {}, "shopping.a": {}}, token).join()

    require_in("work (shop., post.)", daemon.stepctl("token", "list").stdout)
    require_in('steps=["shop.","post."]', deeds(daemon, "add_token")[0]["details"])
    (listed,) = daemon.get("/v1/workers")["workers"]
    require(sorted(listed["step_types"]) == ["post.a", "shop.a"], listed)
    printed = daemon.stepctl("worker", "list")
    require_in("token:shop at 127.0.0.1", printed.stdout)
    require_in(["warning: worker raw", "shopping.a"], printed.stderr)


@case("U3: lists and metrics and the doctor tell busy workers from missing ones", plugins=())
def _(daemon: Daemon) -> None:
    daemon.start()
    require_in("no workers", daemon.stepctl("worker", "list").stderr)
    worker = RawWorker(daemon.socket, {"shop.a": {}}, name="web-1", build="v7", slots=2).join()
    submit_each(daemon, ["shop.a"] * 1202)
    worker.take("call")
    worker.take("call")

    wait_for_backlogs(daemon, ("shop.a", "slot", 1200))
    require_in(["web-1 connected 2 2", "(v7) serving 1 2 2", "shop.a 1200", "a free slot"],
               " ".join(daemon.stepctl("worker", "list").stdout.split()))
    require(daemon.stepctl("-q", "worker", "list").stdout == "web-1\n", "more than the name")
    require_in(['stepd_workers{state="connected"} 1\n', "stepd_worker_slots 2\n",
                "stepd_worker_calls 2\n", 'stepd_backlog_jobs{type="shop.a",waits_for="slot"} '],
               daemon.ask("GET", "/metrics")[1])
    require(daemon.get("/v1/step-types/shop.a")["workers"], "workers do not serve the type")
    require_in("worker", daemon.stepctl("step", "list").stdout)
    require(plugin_findings(daemon) == [], plugin_findings(daemon))
    require(daemon.get("/v1/status")["attention"] == 0, "a backlog asks for attention")

    worker.send("drain")
    submit(daemon, ("shop.typo",), "--tenant", "acme")

    wait_for_backlogs(daemon, ("shop.a", "worker", 1200), ("shop.typo", "type", 1))
    require_in(["draining", "vacant"], daemon.stepctl("worker", "list").stdout)
    require_in("no worker takes calls", daemon.stepctl("step", "show", "shop.a").stdout)
    findings = plugin_findings(daemon)
    # The worker may only be restarting (O5).
    require([each["code"] for each in findings] == ["step_type_missing"], findings)
    require_in("start its worker", findings[0]["remedy"])


@case("X27: only the largest backlogs have labels of their own")
def _(daemon: Daemon) -> None:
    daemon.start()
    submit_each(daemon, [f"shop.t{number}" for number in range(204)] + ["shop.z"] * 2)
    wait_for("all jobs wait", lambda: 206 == sum(
        each["jobs"] for each in daemon.get("/v1/workers")["backlogs"]))

    page = daemon.ask("GET", "/metrics")[1]

    require(page.count("stepd_backlog_jobs{") == 201, page)
    require_in(['"shop.z",waits_for="type"} 2\n', '"(others)",waits_for="type"} 5\n'], page)


@case("U2: job test simulates a worker's steps and refuses to call them",
      config="[rehearsal]\nreal_steps = true\n")
def _(daemon: Daemon) -> None:
    daemon.start()
    worker = RawWorker(daemon.socket, {"shop.a": {}}, serve=lambda call: {"output": 1}).join()
    wait_for_state(daemon, submit(daemon, ("shop.a",)), "succeeded")
    plain = json.dumps({"steps": [step("a", "shop.a")]})
    branch = json.dumps({"steps": [step("a", "shop.a", **{"if": "1 < 2"})]})

    for job in (plain, branch):
        printed = daemon.stepctl("--output", "json", "job", "test", "-", given=job)
        tested = json.loads(printed.stdout)
        require(tested["results"][0]["ended"] == "succeeded", tested)
        require({each["verdict"] for each in tested["results"]} <= {"ok", "effect_stays"}, tested)
    refused = daemon.stepctl("job", "test", "-", "--real", "--yes", given=plain, check=False)

    require_in("workers serve the step type shop.a", refused.stderr)
    worker.sync()
    require(worker.received == 1, "the test has called the worker")


@case("U2: every host lists the workers and pools of all hosts")
def _(daemon: Daemon) -> None:
    with Cluster(daemon) as cluster:
        one, two = cluster.add(), cluster.add()
        one.start()
        two.start()
        token = add_token(one, "work", "--steps", "shop.")
        for host, name, build in ((one, "a", "old"), (two, "b", "old"), (two, "c", "new")):
            RawWorker(host.socket, {"shop.a": {}}, token, name=name, build=build, slots=3).join()

        for host in (one, two):
            wait_for("both pools are listed", lambda host=host: [("new", 1, 3), ("old", 2, 6)] == [
                (pool["build"], pool["workers"], pool["slots"])
                for pool in host.get("/v1/workers")["pools"]])
            listed = host.get("/v1/workers")["workers"]
            require([each["host"] for each in listed] == ["host1", "host2", "host2"], listed)
        codes = [each["code"] for each in one.get("/v1/doctor")["findings"]]
        require("step_type_clash" not in codes, codes)


if __name__ == "__main__":
    sys.exit(main())
