#!/usr/bin/env python3
"""Plugins get and return values of several megabytes with no setting."""

import subprocess
import sys
from pathlib import Path
from typing import Any

from case import case, main, require, step, submit, wait_for, wait_for_state
from connector import output_of
from daemon import Daemon
from recorder import Recorder

HERE = Path(__file__).resolve().parent
NAME = "".join(f"{number:07}," for number in range(250_000))  # It has 2 MB.
GREETING = {"text": f"hello {NAME}"}


def start_with_relay(daemon: Daemon) -> None:
    subprocess.run(["cc", "-shared", "-fPIC", f"-I{HERE}/../../sdk/include",
                    HERE / "modules/large_relay.c", "-o", daemon.place / "plugins/relay.so"],
                   check=True)
    daemon.start()


def result_of(daemon: Daemon, *steps: object) -> Any:
    job = submit(daemon, {"steps": steps})
    ended = wait_for_state(daemon, job, "succeeded", "failed", "parked")
    require(ended["state"] == "succeeded", [each["error"] for each in ended["steps"]])
    return ended["output"]


@case("Z5: a plugin reads the whole output of an earlier step", ("demo",))
def _(daemon: Daemon) -> None:
    start_with_relay(daemon)

    found = result_of(daemon, step("make", "demo.greet", {"name": NAME}),
                      step("read", "relay.earlier"))

    require(found == GREETING, "the output has changed")


@case("Z2 Z5: a plugin's checkpoint starts and submits large jobs", ("demo",))
def _(daemon: Daemon) -> None:
    start_with_relay(daemon)
    job = {"name": "greeting", "steps": [step("it", "demo.greet", {"name": NAME})]}

    child = result_of(daemon, step("start", "relay.start", job))

    require(child["output"] == GREETING, "the child's output has changed")
    listed = wait_for("the submitted job has succeeded", lambda: [
        each for each in daemon.get("/v1/jobs?name=greeting&state=succeeded")["jobs"]
        if each["id"] != child["job"]])
    require(daemon.get(f"/v1/jobs/{listed[0]['id']}")["output"] == GREETING, "it has changed")


@case("Z1: a response and a program's output of 5 MB need no setting", ("http", "program"),
      "[plugin.program]\nany_command = true\n")
def _(daemon: Daemon) -> None:
    daemon.start()
    text = "".join(f"{number}\n" for number in range(1, 750_001))
    server = Recorder()
    server.script = [(200, {}, text.encode())]

    response = output_of(daemon, "http.request", {"url": server.url})
    printed = output_of(daemon, "program.run", {"command": "seq", "arguments": ["750000"]})

    require(response["body"] == text, "the response has changed")
    require(printed.split() == text.split(), "the program's output has changed")


if __name__ == "__main__":
    sys.exit(main())
