#!/usr/bin/env python3
"""Waits for several keys and for batches of events, and sends from functions."""

import contextlib
import itertools
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from case import (SETTLED, Daemon, case, main, require, shown, step, submit,
                  wait_for, wait_for_state)
from commit_crashes import crashes_after, hold_commits
from postgres import Cluster, bury

HERE = Path(__file__).resolve().parent
SOURCE = HERE.parents[1] / "sdk/python/src"
sys.path.insert(0, str(SOURCE))
sys.path.insert(0, str(HERE.parent / "clients"))
import stepd  # noqa: E402
from applications import NODE_MODULES, PYTHON, require_node_modules  # noqa: E402
from go_programs import RACE_OPTIONS, program as go_program  # noqa: E402

Json = dict[str, Any]
PLUGINS = ("wait",)
APPS = {"python": [PYTHON, "-B", HERE / "multi_waits_app.py"],
        "node": ["node", HERE / "multi_waits_app.mjs"]}
ENVIRONMENT = os.environ | {"PYTHONPATH": str(SOURCE), "NODE_PATH": str(NODE_MODULES),
                            "GORACE": RACE_OPTIONS}


@contextlib.contextmanager
def working(daemon: Daemon, host: Daemon | None = None, language: str = "python",
            **variables: str) -> Iterator[stepd.Client]:
    host = host or daemon
    command = [go_program("functions"), "events", "100"] if language == "go" else APPS[language]
    with subprocess.Popen(command, cwd=daemon.place,
                          env=ENVIRONMENT | {"STEPD_SERVER": host.server} | variables) as worker:
        try:
            wait_for("the functions have names",
                     lambda: host.ask("GET", f"/v1/workflows/{language}.play")[0] == 200)
            yield stepd.Client(host.server)
        finally:
            worker.send_signal(signal.SIGKILL if host.ended(within=0) else signal.SIGTERM)


def node(action: str, *keys: str, **fields: Any) -> Json:
    return {"do": action, "keys": list(keys), **fields}


def start(daemon: Daemon, *body: Json, language: str = "python", **fields: Any) -> str:
    return submit(daemon, {"steps": [step("it", f"{language}.play", {"body": body})], **fields})


def output(daemon: Daemon, *body: Json, language: str = "python") -> Any:
    return wait_for_state(daemon, start(daemon, *body, language=language), "succeeded")["output"]


def send(daemon: Daemon, *events: tuple[str, Any]) -> None:
    for key, data in events:
        status, text = daemon.ask("POST", "/v1/events", json.dumps({"key": key, "data": data}))
        require(status < 300, text)


def wait_for_why(daemon: Daemon, job: str, words: str) -> None:
    wait_for(f"why says {words}", lambda: words in daemon.stepctl("job", "why", job).stdout)


def require_equal(found: Any, expected: Any) -> None:
    require(found == expected, f"found {found}, but expected {expected}")


def used_by(daemon: Daemon, instance: str) -> list[Any]:
    """Returns the rows that the jobs of a batcher have used, once all have settled."""
    def settled() -> Any:
        jobs = daemon.get(f"/v1/jobs?tag=instance%3D{instance}&child=false&limit=1000")["jobs"]
        return all(job["state"] in SETTLED for job in jobs) and jobs

    jobs = [shown(daemon, job["id"]) for job in reversed(wait_for("the jobs settle", settled))]
    require(not any(daemon.notices(job["id"]) or job["attention"] for job in jobs), jobs)
    return [row for job in jobs if isinstance(job["output"], list) for row in job["output"]]


def dead(daemon: Daemon) -> set[str]:
    return {letter["message"] for letter in daemon.get("/v1/dead-letters?limit=1000")["letters"]}


EARLY = list(zip("bacabbab", range(8), strict=True))
BODY = [node("any", "a", "b"), node("any", "c", "a"), node("events", "a", "b", limit=2),
        node("race", "a", "b", limit=9, linger="50ms", sleep="1h"),
        node("any", "a", "b", timeout="10ms"), node("events", "a", limit=9, timeout="0s"),
        node("race", "a", limit=2, sleep="10ms"), node("events", "c", limit=9, timeout="0s"),
        node("send", "ping", to="python.echo", instance="ann", data={"n": 1})]
RESULTS = [["b", 0], ["a", 1], [3, 4], [5, 6, 7], None, [], "timer", [2], True]


def take_events(daemon: Daemon, language: str) -> None:
    send(daemon, *EARLY)
    require_equal(output(daemon, *BODY, language=language), RESULTS)
    racer = start(daemon, node("race", "r", limit=2, linger="1h", sleep="1s"), language=language)
    send(daemon, ("r", 1))
    wait_for("the timer has ended", lambda: any(
        child["state"] == "succeeded"
        for child in daemon.get(f"/v1/jobs/{racer}/children")["children"]))
    send(daemon, ("r", 2))
    require_equal(wait_for_state(daemon, racer, "succeeded")["output"], [[1, 2]])


@case("E15 E12 I8: Go takes the same events, and returns a batch that it has not read", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    with working(daemon), working(daemon, language="go"):
        take_events(daemon, "go")
        wait_for("the echo replies",
                 lambda: daemon.get("/v1/messages?type=stepd.reply")["messages"])
        send(daemon, ("a", 1), ("a", 2))
        output(daemon, node("ignore", "a", limit=2, sleep="100ms"), language="go")
        require_equal(output(daemon, node("events", "a", limit=9), language="go"), [[1, 2]])
        wait_for_why(daemon, start(daemon, node("any"), language="go"), "1 to 100")


@case("E15 I8 H6: the three SDKs and their kits take the same events", PLUGINS)
def _(daemon: Daemon) -> None:
    require_node_modules()
    sent = [{"function": "python.echo", "instance": "ann", "key": "ping", "data": {"n": 1}}]
    timed = [["a", 1, "10s"], ["b", 2, "12s"], ["a", 3, "14s"], ["a", 4, "30s"]]
    in_kit = [
        (BODY, [[*event, "0s"] for event in EARLY], RESULTS, 0),
        ([node("events", "a", "b", limit=9, linger="5s", timeout="11s")], timed, [[1, 2, 3]], 15),
        ([node("events", "a", limit=2, linger="1m")], timed, [[1, 3]], 14),
        ([node("race", "a", limit=9, linger="5s", sleep="11s")], timed, [[1, 3]], 15),
        ([node("ignore", "a", limit=9, linger="1m", sleep="11s")], timed, [None], 11),
        ([node("any", "a", "b")] * 5, timed, "stopped", 86400)]
    tests = [{"body": program, "events": events} for program, events, _, _ in in_kit]
    expected = [{"output": end, "seconds": seconds, "sent": sent if program is BODY else []}
                for program, _, end, seconds in in_kit]

    shutil.copy(daemon.build / "tests/multi_waits.so", daemon.place / "plugins")
    daemon.start()
    with working(daemon), working(daemon, language="node"):
        for language in ("python", "node", "cpp"):
            take_events(daemon, language)
        replies = daemon.get("/v1/messages?type=stepd.reply")["messages"]
        require_equal(len(replies), 3)
    for command in APPS.values():
        done = subprocess.run([*command, "kit"], input=json.dumps(tests), text=True,
                              capture_output=True, env=ENVIRONMENT, check=False)
        require(done.returncode == 0 and not done.stderr, done.stderr)
        require_equal(json.loads(done.stdout), expected)
    jobs = [submit(daemon, {"steps": [step("kit", "cpp.kit", test)]}) for test in tests]
    require_equal([wait_for_state(daemon, job, "succeeded")["output"] for job in jobs], expected)


@case("E15 E12: a batch that nobody has read returns whole and in order", PLUGINS)
def _(daemon: Daemon) -> None:
    rows = [("a", 1), ("b", 2), ("a", 3)]
    lingering = node("events", "a", "b", limit=9, linger="1h")

    def require_returned() -> None:
        require_equal(output(daemon, node("events", "b", "a", limit=9, timeout="0s")), [[1, 2, 3]])

    daemon.start()
    with working(daemon):
        job = start(daemon, lingering)
        wait_for_why(daemon, job, 'waiting for event "a" or "b"')
        send(daemon, *rows)
        wait_for_why(daemon, job, "a batch of 3")
        daemon.stepctl("job", "cancel", job)
        wait_for_state(daemon, job, "cancelled")
        require_returned()

        for program, fields, state in (
                (lingering, {"deadline": "500ms"}, "failed"),
                (lingering | {"within": "100ms"}, {}, "failed"),
                (lingering | {"do": "ignore", "sleep": "100ms"}, {}, "succeeded"),
                (node("ignore", "a", "b", limit=3, sleep="100ms"), {}, "succeeded")):
            send(daemon, *rows)
            wait_for_state(daemon, start(daemon, program, **fields), state)
            require_returned()

        # The wait has had a place in the line of each key, and has left them all.
        older = start(daemon, node("any", "a", "b"))
        wait_for_why(daemon, older, "waiting for event")
        newer = start(daemon, node("events", "b", "a", limit=2, linger="1h"))
        wait_for_why(daemon, newer, "waiting for event")
        send(daemon, *rows)
        require_equal(wait_for_state(daemon, older, "succeeded")["output"], [["a", 1]])
        require_equal(wait_for_state(daemon, newer, "succeeded")["output"], [[2, 3]])


@case("E15: a batch stays within the output limit", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    with working(daemon):
        large = [str(number) * 400_000 for number in range(5)]
        send(daemon, *(("big", data) for data in large))
        batch = node("events", "big", limit=9, linger="10ms")
        batches = [[data[0] for data in output(daemon, batch)[0]] for _ in range(3)]
        require_equal(batches, [["0", "1"], ["2", "3"], ["4"]])


@case("E15 I3 I4 H3: a batcher loses no event to a failure, a resume or a deploy", PLUGINS)
def _(daemon: Daemon) -> None:
    def send_rows(*names: str) -> str:
        return [client.send("python.batcher", "ann", "last" if name == "z" else "row", name,
                            id=name)["job"] for name in names][-1]

    daemon.start()
    for mark in ("hold-a", "refuse-a"):
        (daemon.place / mark).touch()
    with working(daemon, LINGER="1h") as client:
        job = send_rows(*"abcdefg")
        wait_for("the second batch is unread", lambda: "stepd.events#2" in
                 daemon.stepctl("job", "why", job).stdout)
        (daemon.place / "hold-a").unlink()
        wait_for_state(daemon, job, "failed")
        require_equal(dead(daemon), set("defg"))
        (daemon.place / "refuse-a").unlink()
        job = daemon.stepctl("-q", "job", "rerun", job, "--failed").stdout.strip()
        require_equal([client.reply(name, wait=60) for name in "abcdef"], list("abcdef"))
        wait_for_why(daemon, job, "a batch of 1")
    with working(daemon, LINGER="2h") as client:
        send_rows("h", "z")
        require_equal(wait_for_state(daemon, job, "succeeded")["output"], list("abcdefghz"))
        require_equal(dead(daemon), set())


@case("E15 I8: a wait or send that cannot work is a bug", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    with working(daemon):
        for program, words in (
                (node("any"), "1 to 100"), (node("events", "a", limit=1001), "1 to 1000"),
                (node("send", "ping", to="python.ecco", instance="ann", data=1), "python.ecco"),
                (node("send", "ping", to="python.play", instance="ann", data=1), "body"),
                (node("send", "ping", to="python.echo", instance="", data=1), "unusable instance")):
            wait_for_why(daemon, start(daemon, program), words)
        output(daemon, node("any", "a", timeout="0s"),
               node("send", "ping", to="python.echo", instance="ann", data=1))


@case("E15 I3 I7 N2: a batcher on two hosts uses each event once and in order", PLUGINS)
def _(daemon: Daemon) -> None:
    def send_rows(sender: int) -> list[str]:
        names = [f"{sender}-{number:02}" for number in range(30)]
        for number, name in enumerate(names):
            key = {4: "continue", 9: "last"}.get(number % 10, "row")
            clients[number % 2].send("python.batcher", "ann", key, name, id=name)
        return [clients[0].reply(name, wait=60) for name in names]

    with Cluster(daemon, 2) as cluster:
        hosts = cluster.start()
        with working(daemon, hosts[0]) as one, working(daemon, hosts[1]) as other:
            clients = one, other
            with ThreadPoolExecutor(3) as threads:
                sent = list(threads.map(send_rows, range(3)))
            used = used_by(hosts[0], "ann")
        for sender, names in enumerate(sent):
            require_equal([name for name in used if name.startswith(f"{sender}-")], names)
        require_equal(dead(hosts[0]), set())


@case("E15 E14: an event after the timeout returns, although no host has ended the wait", PLUGINS)
def _(daemon: Daemon) -> None:
    with Cluster(daemon, 2) as cluster:
        first, second = cluster.start()
        with working(daemon, first):
            job = start(first, node("events", "a", "b", limit=2, timeout="2s"))
            wait_for("the wait has begun",
                     lambda: first.get(f"/v1/jobs/{job}/children")["children"])
            first.kill()
        timeout = time.monotonic() + 2
        wait_for("the timeout has passed", lambda: time.monotonic() > timeout)
        send(second, ("b", 1))
        bury(second, "host1")
        with working(daemon, second):
            require_equal(wait_for_state(second, job, "succeeded")["output"], [[]])
            require_equal(output(second, node("any", "a", "b")), [["b", 1]])


@case("E15 I3 I7 I8: each event of a batch is used once, with a crash at every commit", PLUGINS,
      config='worker_lease = "3s"')
def _(daemon: Daemon) -> None:
    def story(instance: str) -> None:
        """A function's send starts the batcher, whose unread rows go to its successors."""
        first = node("send", "row", to="python.batcher", instance=instance, data="a")
        client.run({"workflow": "python.play", "args": {"body": [first]}, "key": instance})
        for row, key in zip("bcdef", ("continue", "row", "last", "row", "last"), strict=True):
            client.send("python.batcher", instance, key, row, id=instance + row)
        client.reply(f"{instance}f", wait=120)

    hold_commits(daemon)
    daemon.start()
    with working(daemon) as client, ThreadPoolExecutor(1) as thread:
        for commits in itertools.count():
            future, has_crashed = crashes_after(
                daemon, commits, lambda name=f"i{commits}": thread.submit(story, name))
            if has_crashed:
                daemon.start()
            future.result()
            require_equal(used_by(daemon, f"i{commits}"), list("abcdef"))
            if not has_crashed:
                break
    require(commits > 10, f"only {commits} commits were held")
    require_equal(dead(daemon), set())


if __name__ == "__main__":
    sys.exit(main())
