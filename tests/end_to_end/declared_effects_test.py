#!/usr/bin/env python3
"""Calls that declare that they had no effect, costly conditions, and the rollback of a loop."""

import json
import sys
from typing import Any

from case import case, main, require, step, submit, wait_for, wait_for_state
from connector import start_with
from daemon import Daemon
from recorder import Recorder
from step_server_support import (
    Steps, reserved_port, running, tables, url_of, wait_for_types, web_server,
)
from stepd.steps import Failed, Refused, Retry

TWICE = {"attempts_max": 2, "initial": "1ms"}
NODE_SERVER = """
const { Failed, Retry, Steps } = require("stepd/steps");
new Steps()
  .step("js.query", { readOnly: { mode: ["read"] }, execute() { throw new Failed("torn"); } })
  .step("js.busy", ({ sure }) => { throw new Retry("busy", "", { noEffect: sure }); })
  .listen(Number(process.argv[2]));
"""


def is_caught(daemon: Daemon, kind: str, args: dict[str, Any]) -> bool:
    """Whether a catch without in_doubt takes the failure of this step."""
    job = submit(daemon, {"steps": [step("it", kind, args, retry=TWICE, catch={"output": 0})]})
    return wait_for_state(daemon, job, "succeeded", "failed")["state"] == "succeeded"


@case("B7: catch takes a failed wait or GET and a request that was never processed",
      ("http", "wait"))
def _(daemon: Daemon) -> None:
    server = Recorder()
    daemon.start()

    require(is_caught(daemon, "wait.event", {"key": "never", "timeout": "10ms"}), "wait.event")
    for method, statuses, caught in (({}, (503, 404), True),
                                     ({"method": "POST"}, (429, 404), True),
                                     ({"method": "POST"}, (429, 429), True),
                                     ({"method": "POST"}, (503, 404), False),
                                     ({"method": "POST"}, (503, 429), False)):
        server.script = [(status, {}, b"") for status in statuses]
        require(is_caught(daemon, "http.request", {"url": server.url, **method}) == caught,
                (method, statuses))
    with reserved_port() as port:
        require(is_caught(daemon, "http.request", {"method": "POST", "url": url_of(port)}),
                "no connection")
    require(daemon.get("/v1/step-types/http.request")["read_only"] == {"method": ["GET", "HEAD"]},
            "GET")
    require(daemon.get("/v1/step-types/wait.send")["read_only"] is False, "wait.send")


@case("B7: steps in Python and Node.js and steps configured by hand declare no effect", ("remote",))
def _(daemon: Daemon) -> None:
    steps = Steps(token=False)

    @steps.step("py.query", read_only={"mode": ["read"]})
    def query(mode: str) -> None:
        raise Failed("torn", mode)

    @steps.step("py.busy")
    def busy(sure: bool) -> None:
        raise Retry("busy", no_effect=sure)

    by_hand = Recorder()
    by_hand.status = 500
    with (web_server(steps.wsgi) as url, reserved_port() as port,
          running(daemon, "steps.js", NODE_SERVER, port)):
        start_with(daemon, tables(py=url, js=url_of(port)) + f"""
            [plugin.remote.steps]
            "hand.read" = {{url = "{by_hand.url}", read_only = true}}
            "hand.query" = {{url = "{by_hand.url}", read_only = {{mode = ["read"]}}}}""")
        wait_for_types(daemon, "py.query", "py.busy", "js.query", "js.busy", "hand.read",
                       "hand.query")

        require(is_caught(daemon, "hand.read", {}), "hand.read")
        for kind in ("py.query", "js.query", "hand.query"):
            require(is_caught(daemon, kind, {"mode": "read"}), kind)
            require(not is_caught(daemon, kind, {"mode": "write"}), kind)
        for kind in ("py.busy", "js.busy"):
            require(is_caught(daemon, kind, {"sure": True}), kind)
            require(not is_caught(daemon, kind, {"sure": False}), kind)


@case("B8: a job whose conditions take many turns runs exactly the steps for which they hold")
def _(daemon: Daemon) -> None:
    daemon.start()
    steps = [step(f"s{index}", "demo.noop", after=[],
                  **{"if": f"size(args.text) > 0 && {index} % 2 == 0"}) for index in range(12)]

    job = submit(daemon, {"args": {"text": "x" * 400_000}, "steps": steps})

    states = [each["state"] for each in wait_for_state(daemon, job, "succeeded")["steps"]]
    require(states == ["succeeded", "skipped"] * 6, states)


@case("B6: a parked undo holds one place while the others are undone", ("remote",))
def _(daemon: Daemon) -> None:
    steps = Steps(token=False)
    stuck, undone = {4}, []

    @steps.step("py.book")
    def book(seat: int) -> int:
        return seat

    @book.compensate
    def release(seat: int) -> None:
        if seat in stuck:
            raise Refused("stuck")
        undone.append(seat)

    with web_server(steps.wsgi) as url:
        start_with(daemon, tables(py=url))
        wait_for_types(daemon, "py.book")
        job = submit(daemon, {"steps": [
            step("book", "py.book", {"seat": {"$ref": "/item"}}, for_each="[0, 1, 2, 3, 4]",
                 parallel=2),
            {"id": "pay", "fail": {"code": "declined"}}]})

        wait_for("the other seats are released", lambda: undone == [3, 2, 1, 0])
        parked = wait_for("the undo is parked", lambda: [
            each for each in daemon.get("/v1/jobs?state=parked")["jobs"] if each["id"] != job])
        require(len(parked) == 1, json.dumps(parked))
        stuck.clear()
        daemon.stepctl("job", "retry", parked[0]["id"])

        wait_for_state(daemon, job, "compensated")
        require(undone == [3, 2, 1, 0, 4], undone)


if __name__ == "__main__":
    sys.exit(main())
