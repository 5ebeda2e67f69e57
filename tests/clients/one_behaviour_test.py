#!/usr/bin/env python3
"""What a program gets if it states nothing (A15), and the projects of `stepctl init`."""

import contextlib
import json
import re
import select
import shutil
import socket
import socketserver
import sqlite3
import sys
import threading
import time
from collections.abc import Iterator
from datetime import datetime
from typing import Any

sys.dont_write_bytecode = True
from applications import HERE, TREE, Application  # noqa: E402

sys.path.insert(0, str(TREE / "tests/manual"))
from case import (  # noqa: E402
    Daemon, case, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
    wait_for_step,
)
from examples import blocks_of, install_node_package, shell, use_go, worker  # noqa: E402
from private_daemon import dev  # noqa: E402

Json = dict[str, Any]
SHORT_WAITS = '[retry.saga]\ninitial = "1ms"\nmax = "2ms"\n'
OUTBOX = '[database.shop]\ndriver = "sqlite"\nfile = "PLACE/shop.db"\noutbox = true\n'
STATED = {"defaults": "1.4"}
PYTHON_WORKER = "python3 -m stepd worker plain_shop:worker"
NODE_WORKER = "node_modules/.bin/stepd-node worker ./plain_shop.mjs"


def failing(failures: int = 99, **retry: Any) -> Json:
    """Returns a saga step that fails so often."""
    return step("pay", "demo.flaky", {"failures": failures}, compensate={"step": "demo.noop"},
                retry={"initial": "1ms"} | retry)


def last_attempt(daemon: Daemon, job: str) -> int:
    message = wait_for_state(daemon, job, "compensated", "failed")["error"]["message"]
    return int(re.search(r"attempt (\d+)", message)[1])


def asks_for_attention(daemon: Daemon, job: str) -> bool:
    return "job needs a person" in "".join(
        line for line in daemon.log.read_text("utf-8").splitlines() if job in line)


@case("A15 O2: a saga step has 20 attempts and asks for attention after ten", ("demo",),
      SHORT_WAITS)
def _(daemon: Daemon) -> None:
    daemon.start()
    daemon.stepctl("apply", "-", given=json.dumps(
        {"kind": "workflow", "name": "order", "steps": [failing()]}))
    for job, attempts in (
            ({"steps": [failing()]}, 20), ({"workflow": "order"}, 20),
            ({"steps": [{"id": "each", "for_each": "[1]", "steps": [failing()]}]}, 20),
            ({"steps": [{"id": "inner", "workflow": "order"}]}, 20),
            ({"steps": [failing(attempts_max=3)]}, 3)):
        found = last_attempt(daemon, submit(daemon, job))
        require(found == attempts, f"{job}: {found}")

    for saga_step, is_flagged in ((failing(9), False), (failing(10), True)):
        job_id = submit(daemon, {"steps": [saga_step]})
        require(not wait_for_state(daemon, job_id, "succeeded")["attention"], "it is still flagged")
        require(asks_for_attention(daemon, job_id) == is_flagged, saga_step)


@case("A15 J3: a job may state defaults, which changes nothing", ("demo",), SHORT_WAITS)
def _(daemon: Daemon) -> None:
    daemon.start()
    daemon.stepctl("apply", "-", given=json.dumps(
        {"kind": "workflow", "name": "order", "steps": [failing()]} | STATED))
    for job in ({"steps": [failing()]} | STATED, {"workflow": "order"}):
        job_id = submit(daemon, job)
        require(last_attempt(daemon, job_id) == 20 and "defaults" not in shown(daemon, job_id), job)

    for key, first, second in (("added", {}, STATED), ("removed", STATED, {})):
        keyed = {"key": key, "steps": [failing(0)]}
        require(submit(daemon, keyed | first) == submit(daemon, keyed | second),
                f"the key {key} has two jobs")
    for value in ("1.5", 1.4):
        refused = daemon.stepctl("job", "submit", "-", check=False,
                                 given=json.dumps({"steps": [failing()], "defaults": value}))
        require(refused.returncode != 0, f"{value!r} is accepted")
        require_in(["defaults", "remove"], refused.stderr)


@case("A15: the operator's attempts replace the 20", ("demo",), SHORT_WAITS + "attempts_max = 5\n")
def _(daemon: Daemon) -> None:
    daemon.start()
    for fields in ({}, STATED):
        require(last_attempt(daemon, submit(daemon, {"steps": [failing()]} | fields)) == 5, fields)


@case("A15 O2: why says when a step gives up and a retry or a deadline ends its wait")
def _(daemon: Daemon) -> None:
    daemon.start()
    slow = failing(1, initial="10m", max="10m", jitter=0)
    job = submit(daemon, {"steps": [slow]})
    wait_for_step(daemon, job, "pay", "retrying")

    reason, = daemon.get(f"/v1/jobs/{job}/why")["reasons"]
    left = datetime.fromisoformat(reason["gives_up_at"]).timestamp() - time.time()
    require(18 * 600 < left <= 19 * 600, reason)
    require_in(["attempt 1 of 20", "it gives up in 3h", "job retry --retrying"],
               daemon.stepctl("job", "why", job).stdout)

    # A retry counts the attempts from zero, so this step fails once more.
    daemon.stepctl("job", "retry", "--retrying", "--yes")
    wait_for("the step is called again", lambda: shown(daemon, job)["steps"][0]["calls"] == 2)
    checkout = submit(daemon, {"steps": [slow], "deadline": "500ms"})
    require_in("deadline", wait_for_state(daemon, checkout, "compensated", "failed")["reason"])

    loop = {"id": "each", "for_each": "[1]", "steps": [slow]}
    nested = submit(daemon, {"steps": [loop], "deadline": "15m"})
    end, = wait_for("the body is retrying", lambda: [
        each["gives_up_at"] for each in daemon.get(f"/v1/jobs/{nested}/why")["reasons"]
        if each.get("gives_up_at")])
    require(800 < datetime.fromisoformat(end).timestamp() - time.time() <= 900, end)


@case("A15 J3: the client of each language marks its keys and ignores defaults")
def _(daemon: Daemon) -> None:
    daemon.start()
    job = {"steps": [failing(0)]}
    first = submit(daemon, job | {"key": "order-1"})
    for language in ("c++", "python", "node"):
        with Application(daemon, language) as application:
            for fields in ({}, STATED):
                application.ask("connect", **fields)
                key = shown(daemon, application.ask("submit", job=job)["id"])["key"]
                require(re.fullmatch("auto~[0-9a-f]{32}", key), f"{language}: {key}")
                for repeated in (job, job | STATED):
                    found = application.ask("submit", job=repeated | {"key": "order-1"})
                    require(found["id"] == first, f"{language}: the key has two jobs")


@case("A14: the job builder of C++ states idempotency")
def _(daemon: Daemon) -> None:
    daemon.start()
    job = {"steps": [failing(0)]}
    with Application(daemon, "c++") as application:
        application.ask("connect")
        application.fails("Refused", "key_needed", "submit", job=job, idempotency="key")
        made = application.ask("submit", job=job | {"key": "order-1"}, idempotency="key")
        wait_for_state(daemon, made["id"], "succeeded")


def check_package(daemon: Daemon, file: str, serve: str, check: str) -> None:
    shutil.copy(HERE / file, daemon.place)
    daemon.start()
    early = submit(daemon, ("shop.pay", {}))
    daemon.kill()
    daemon.start()
    with worker(daemon, serve):
        require(last_attempt(daemon, early) == 20, "a late step type lacks 20 attempts")
        repeat = daemon.get("/v1/step-types/shop.repeat")
        require(repeat.get("outage") == "10s", f"the type's outage is lost: {repeat}")
        for name in ("shop.pay", "shop.order", "shop.relay"):
            require(last_attempt(daemon, submit(daemon, (name, {}))) == 20, name)
        shell(daemon, check)
        fired = daemon.stepctl("-q", "schedule", "run", "yearly").stdout.strip()
        require(last_attempt(daemon, fired) == 20, "the schedule's job lacks 20 attempts")


@case("A15: Python's worker and client and kits need no option", ("demo",), SHORT_WAITS)
def _(daemon: Daemon) -> None:
    check_package(daemon, "plain_shop.py", PYTHON_WORKER, "python3 plain_shop.py")


@case("A15: the worker and client and kits of Node.js need no option", ("demo",), SHORT_WAITS)
def _(daemon: Daemon) -> None:
    install_node_package(daemon.place)
    check_package(daemon, "plain_shop.mjs", NODE_WORKER, "node plain_shop.mjs check")


@case("A15: a bundled saga step has 20 attempts in a job of an outbox or a function or a call",
      ("demo", "sqlite"), SHORT_WAITS + OUTBOX)
def _(daemon: Daemon) -> None:
    shutil.copy(HERE / "plain_shop.py", daemon.place)
    sqlite3.connect(daemon.place / "shop.db").close()
    daemon.start()

    with worker(daemon, PYTHON_WORKER):
        for name in ("shop.from_outbox", "shop.from_flow", "shop.from_call"):
            job = {"name": f"child of {name}", "steps": [failing()]}
            wait_for_state(daemon, submit(daemon, (name, {"job": {"$literal": job}})), "succeeded")

            child, = wait_for(f"{name} has submitted its job", lambda: [
                each["id"] for each in daemon.get("/v1/jobs")["jobs"]
                if each["name"] == job["name"]])
            require(last_attempt(daemon, child) == 20, name)


@contextlib.contextmanager
def without_announcement(daemon: Daemon) -> Iterator[str]:
    """Yields the address of a relay to the daemon that takes "1.5" out of its `welcome`."""
    class Relay(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.socket(socket.AF_UNIX) as host, contextlib.suppress(ConnectionError):
                host.connect(str(daemon.socket))
                while True:
                    source = select.select([host, self.request], [], [])[0][0]
                    if not (data := source.recv(65536)):
                        return
                    if source is host:
                        self.request.sendall(data.replace(b'"1.5"', b'"___"'))
                    else:
                        host.sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"tcp:127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


@case("A15: a worker refuses a daemon that does not announce 1.5", ())
def _(daemon: Daemon) -> None:
    install_node_package(daemon.place)
    for file in ("plain_shop.py", "plain_shop.mjs"):
        shutil.copy(HERE / file, daemon.place)
    daemon.start()
    job = submit(daemon, ("shop.repeat", {"text": "x", "times": 1}))

    with without_announcement(daemon) as address:
        for command in (PYTHON_WORKER, NODE_WORKER,
                        "python3 -c 'from plain_shop import worker; worker.run()'"):
            require_in(["bad_hello", "stepd 1.5"],
                       shell(daemon, f"! STEPD_SERVER={address} {command} 2>&1"))

    require(shown(daemon, job)["state"] != "succeeded", "a worker has run the job")


def follow_new_project(daemon: Daemon, flags: str) -> None:
    """Runs the commands of the project's README, apart from those of pip and npm."""
    printed = shell(daemon, f"stepctl init shop {flags} && mv shop/* . && rmdir shop")
    *install, test, start, orders = (each.text.strip()
                                     for each in blocks_of(daemon.place / "README.md"))
    succeeds, is_refunded = orders.splitlines()
    require_in([test, start, succeeds], printed)
    if test.startswith("go "):
        shell(daemon, *install)
    require(re.search(r"(?s)Ran 2 tests|pass 2|(--- PASS.*){2}", shell(daemon, test, timeout=600)),
            "the unit tests have not run")
    with dev(daemon, start) as (_, wait_for_output):
        wait_for_output("connected to stepd|stepd: connected")
        wait_for("the function is known", lambda: daemon.get("/v1/workflows")["workflows"])
        require_in("receipt for cup", shell(daemon, succeeds))
        require_in("receipt for", shell(daemon, wait_for_output(r"Run shop\.\w+: +(.*)\n")[1]))
        require_in(["compensated", "sold_out"], shell(daemon, f"! {is_refunded}"))
        require(daemon.get("/v1/step-types/shop.charge")["retry"]["attempts_max"] == 20,
                "the project's saga step lacks 20 attempts")


@case("init writes a Python project whose README works", ())
def _(daemon: Daemon) -> None:
    for words, refusal in (("stepd", "reserved by stepd"), ("My-Shop", "lowercase letters"),
                           ("shop --language cobol", "python")):
        require_in(refusal, shell(daemon, f"! stepctl init {words}"))
    follow_new_project(daemon, "")


@case("init writes a Node.js project whose README works", ())
def _(daemon: Daemon) -> None:
    install_node_package(daemon.place)
    follow_new_project(daemon, "--language node")


@case("init writes a Go project whose README works", ())
def _(daemon: Daemon) -> None:
    use_go()
    follow_new_project(daemon, "--language go")


if __name__ == "__main__":
    sys.exit(main())
