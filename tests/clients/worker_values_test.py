#!/usr/bin/env python3
"""Large arguments, outputs and histories cross the socket of every kind of worker."""

import contextlib
import subprocess
import sys

sys.dont_write_bytecode = True
from every_worker import KINDS, start_workers  # noqa: E402
from applications import HERE, PYTHON, TREE, environment_of, require_node_modules  # noqa: E402
from case import (  # noqa: E402
    case, main, require, require_in, require_in_time, step, wait_for, wait_for_state,
)
from go_programs import RACE_OPTIONS, program, toolchain  # noqa: E402
from harness import Scenario, listed_workers, submit  # noqa: E402
from raw_worker_support import TYPE, join  # noqa: E402

UNIT = "é😀x"  # Its seven bytes put the ends of fragments inside characters.
PYTHON_WORKER = [PYTHON, "-B", "-m", "stepd", "worker", "large_functions"]
NODE_WORKER = ["node", TREE / "sdk/node/bin/stepd-node.js", "worker", "large_functions.cjs"]


@contextlib.contextmanager
def working(daemon, command):
    environment = environment_of(daemon) | {
        "NODE_PATH": str(HERE / "node_modules"), "PYTHONPATH": str(TREE / "sdk/python/src"),
        "GORACE": RACE_OPTIONS}
    with subprocess.Popen(command, env=environment, cwd=HERE) as worker:
        try:
            wait_for("the worker has connected", lambda: listed_workers(daemon))
            yield
        finally:
            worker.terminate()
    wait_for("the worker has left", lambda: not listed_workers(daemon))


def relay(daemon, times, reader):
    """A function passes a text through a step and returns it, and the reader gets it."""
    return submit(daemon, {"steps": [
        step("relay", "large.relay", {"times": times}),
        step("read", reader, {"text": {"$ref": "/steps/relay/output/text"}})]})


def pass_on(daemon, kind, text):
    """The second step gets the output of the first."""
    once = {"runs_on": kind, "retry": {"attempts_max": 1}}
    return submit(daemon, {"steps": [
        step("first", "check.plain", {"text": text}, **once),
        step("second", "check.plain", {"text": {"$ref": "/steps/first/output"}}, **once)]})


def call_with(test, job, text):
    call = test.next_call(job)
    require(call["args"] == {"text": text}, f"{call} has another text")
    return call


@case("Z5 Z7: every worker gets and returns over 1 MiB and parks an output past the limit", (),
      "[limits]\noutput_bytes_max = 3100000\n")
def _(daemon):
    daemon.start()
    text = UNIT * 160_000
    with Scenario(daemon) as test:
        start_workers(test)
        for kind in KINDS:
            job = pass_on(daemon, kind, text)

            call_with(test, job, text).end(output=text[::-1])
            call_with(test, job, text[::-1]).end(output="x" * 3_200_000)

            error = test.ends(job, "parked", "succeeded", "bad_answer")["steps"][1]["error"]
            require(error["code"] == "output_too_large", (kind, error))
            require_in(("3200002", "3100000", "effect", "resolve"), error["message"])


@case("Z5: a function in each language passes 2 MB through a step and its history", ())
def _(daemon):
    daemon.start()
    require_node_modules()
    go_worker = [[program("functions"), "large", "0"]] if toolchain() else []
    for command in PYTHON_WORKER, NODE_WORKER, *go_worker:
        with working(daemon, command):
            job = wait_for_state(daemon, relay(daemon, 300_000, "large.count"), "succeeded")
            require(job["output"] == 300_000, (command, job["output"]))


@case("Z7: a value of 35 MB crosses in fragments and parks on a worker that has none", ())
def _(daemon):
    daemon.start()
    with working(daemon, PYTHON_WORKER):
        old = join(daemon, name="old")

        job = wait_for_state(daemon, relay(daemon, 5_000_000, TYPE), "parked")

        first, second = job["steps"]
        require(first["state"] == "succeeded", first["state"])
        require_in(("35000", "the worker old", "upgrade"), second["error"]["message"])
        require(old.welcome["output_bytes_max"] == 30 << 20, old.welcome)
        old.leave()


@case("U8 Z6: a slow link that breaks twice carries 2 MB each way and costs no lease", (),
      'worker_lease = "8s"\n')
def _(daemon):
    daemon.start()
    text = "x" * 2_000_000
    with Scenario(daemon) as test:
        link = test.proxy()
        start_workers(test, proxy=link)
        link.slow_down(rate=500_000)  # Sent whole, the text would hold up pings for half a lease.

        jobs = [submit(daemon, {"steps": [step("it", "check.plain", {"text": text}, runs_on=kind,
                                               retry={"attempts_max": 1})]}) for kind in KINDS]
        wait_for("all calls are on their way",
                 lambda: all(each["calls"] for each in listed_workers(daemon).values()))
        link.cut()
        for call in [call_with(test, job, text) for job in jobs]:
            call.end(output=text)
        link.cut()

        for job in jobs:
            test.ends(job, "succeeded", "succeeded")
        resumed = daemon.log.read_text().count("worker resumed")
        require_in_time(resumed <= 2 * len(KINDS), f"the workers have resumed {resumed} times")


if __name__ == "__main__":
    sys.exit(main())
