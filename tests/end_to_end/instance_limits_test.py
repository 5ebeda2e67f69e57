#!/usr/bin/env python3
"""Requests to instances meet operators, races, timeouts and damage."""

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from case import SETTLED, Daemon, case, main, require, require_in, shown, wait_for, wait_for_state
from held_calls import start_with_service
from served_functions import PLUGINS
from served_instances import Instances
from stores import edit_store

HERE = Path(__file__).resolve().parent


@contextlib.contextmanager
def working(daemon: Daemon) -> Iterator[None]:
    environment = os.environ | {
        "STEPD_SERVER": daemon.server, "VERSION": "1",
        "PYTHONPATH": f"{HERE.parents[1] / 'sdk/python/src'}:{HERE.parent / 'clients'}"}
    with subprocess.Popen([sys.executable, "-B", str(HERE / "instance_limits_app.py")],
                          env=environment) as worker:
        try:
            wait_for("the functions have names",
                     lambda: daemon.ask("GET", "/v1/workflows/shop.hurry")[0] == 200)
            yield
        finally:
            worker.terminate()


def requests_of(test: Instances, name: str) -> list[str]:
    """Returns the instance's jobs, the oldest first."""
    return sorted(job["id"] for job in test.daemon.get(f"/v1/jobs?tag=instance={name}")["jobs"])


def call_behind_purchase(test: Instances, function: str, name: str, **args: object) -> str:
    """The wallet has 500, and is busy spending 100. Returns a job whose call waits behind that."""
    test.value(test.request(f"wallet/{name}", "top_up", cents=500))
    test.service.hold("cup")
    test.request(f"wallet/{name}", "buy", item="cup", cents=100)
    test.service.wait_for_active("cup")
    return test.until(test.start(function, {"wallet": name, **args}), "waiting for the reply")


def set_the_state_during_a_turn(test: Instances) -> None:
    test.replies(test.request("safe/ada", "add", cents=1), 1)
    stepctl = [f"{test.daemon.build}/bin/stepctl"]
    test.replies(test.request("safe/ada", "meet_operator", stepctl=stepctl), 9010)
    test.holds("safe/ada", {"balance": 9010})


def return_with_an_open_operation(test: Instances) -> None:
    test.replies(test.request("safe/bob", "leave_open"), None)
    test.holds("safe/bob", {"balance": 1})
    test.reaches("wallet/bob", 5)
    test.has_called("open")


def pass_values_through_a_call(test: Instances) -> None:
    for note in ({"$secret": "key", "more": [{"$ref": "/args"}]}, ["x" * 200_000]):
        job = test.post("/v1/jobs", {"workflow": "shop.echo", "args": {"note": note}})["id"]
        require(test.ends(job, "succeeded", "")["output"] == note, "the reply differs")


def pause_a_timer(test: Instances) -> None:
    test.value(test.request("wallet/cy", "promise", cents=7, millis=3_600_000))
    timer = requests_of(test, "cy")[-1]
    test.daemon.stepctl("job", "pause", timer)
    test.daemon.stepctl("job", "retry", timer)
    test.replies(test.request("wallet/cy", "top_up", cents=1), 1)
    test.daemon.stepctl("job", "resume", timer)
    test.reaches("wallet/cy", 8)


def refuse_without_an_alarm(test: Instances) -> None:
    test.daemon.stepctl("subscription", "add", "stepd.job_failed", "--step", "api.call")
    test.refuses(test.request("safe/dan", "add", cents=-1), "no_funds")
    messages = test.daemon.get("/v1/messages?type=stepd.job_failed")["messages"]
    require(not messages, messages)


@case("I10 I11 I12 I16: a request outlasts an operator, and a refusal is no alarm", PLUGINS)
def _(daemon: Daemon) -> None:
    test = Instances(daemon, start_with_service(daemon))
    with working(daemon):
        for story in (set_the_state_during_a_turn, return_with_an_open_operation,
                      pass_values_through_a_call, pause_a_timer, refuse_without_an_alarm):
            story(test)


def end_the_call_itself(test: Instances) -> None:
    job = call_behind_purchase(test, "shop.order", "ada", cents=300)
    body = test.daemon.get(f"/v1/jobs/{job}/children")["children"][0]["id"]
    for verb in (["cancel", body], ["abandon", body, "call"], ["skip", body, "call"]):
        answer = test.daemon.stepctl("job", *verb, "--reason", "stuck", check=False)
        require_in("cancel that request", answer.stderr)
    test.cancel(requests_of(test, "ada")[-1])
    test.ends(job, "failed", "cup")


def stop_waiting_for_a_call(test: Instances) -> None:
    for name, races, output in (("bob", True, "lost"), ("cy", False, "timed_out")):
        job = call_behind_purchase(test, "shop.hurry", name, races=races)
        if races:
            test.send(job, "stop")
        else:
            body = test.daemon.get(f"/v1/jobs/{job}/children")["children"][0]["id"]
            wait_for_state(test.daemon, body, "compensating")
        require(shown(test.daemon, job)["state"] not in SETTLED, "the job has not waited")
        test.service.release()
        require(test.ends(job, "succeeded", "cup lamp")["output"] == output, name)
        test.holds(f"wallet/{name}", {"balance": 400, "items": ["cup", "lamp"]})


def resume_a_caller(test: Instances) -> None:
    """The first run is refused, and the second is refunded. Each resume buys anew."""
    job = test.start("shop.order", {"wallet": "dan", "cents": 300})
    test.ends(job, "failed", "lamp -lamp")
    test.value(test.request("wallet/dan", "top_up", cents=500))
    test.refuse("ship")
    for state, balance in (("compensated", 500), ("succeeded", 200)):
        job = test.daemon.stepctl("-q", "job", "rerun", job, "--failed").stdout.strip()
        test.ends(job, state, "lamp ship")
        test.reaches("wallet/dan", balance)


def retry_a_refused_compensation(test: Instances) -> None:
    job = test.until(test.start("shop.regret"), "no_funds")
    test.replies(test.request("safe/eve", "add", cents=5), 10)
    test.daemon.stepctl("job", "retry", job)
    wait_for_state(test.daemon, job, "compensated")
    test.holds("safe/eve", {"balance": 0})


@case("I13: no verb or race or timeout separates a call from its compensation", PLUGINS)
def _(daemon: Daemon) -> None:
    test = Instances(daemon, start_with_service(daemon))
    with working(daemon):
        for story in (end_the_call_itself, stop_waiting_for_a_call, resume_a_caller,
                      retry_a_refused_compensation):
            story(test)


def edit_additions(daemon: Daemon, sqlite: str, postgres: str) -> None:
    daemon.stop()
    edit_store(daemon,
               f"UPDATE job SET definition = {sqlite} WHERE name = 'shop.safe.add'",
               f"UPDATE journal SET bytes = {postgres} WHERE number = 0 AND job IN "
               "(SELECT id FROM job WHERE name = 'shop.safe.add')")
    daemon.start()


@case("I10 I13 D10: a damaged request runs beside no other and ends its call", PLUGINS)
def _(daemon: Daemon) -> None:
    damage = ("CAST(definition || 'x' AS BLOB)", "bytes || 'x'::bytea")
    test = Instances(daemon, start_with_service(daemon))
    with working(daemon):
        test.until(test.request("safe/echo", "stay")["job"])
        job = test.until(test.start("shop.echo", {"note": 1}), "waiting for the reply")
        request = requests_of(test, "echo")[-1]

        edit_additions(daemon, *damage)
        require_in("damaged", daemon.stepctl("job", "pause", request, check=False).stderr)
        edit_additions(daemon, "substr(definition, 1, length(definition) - 1)",
                       "substr(bytes, 1, length(bytes) - 1)")
        daemon.stepctl("job", "resume", request)
        test.until(request, "earlier requests")

        edit_additions(daemon, *damage)
        daemon.stepctl("job", "write-off", request)
        test.ends(job, "failed", "")


if __name__ == "__main__":
    sys.exit(main())
