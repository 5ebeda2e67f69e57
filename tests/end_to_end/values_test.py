#!/usr/bin/env python3
"""Numbers that are used as names, and the correlation id of what an undo publishes."""

import json
import shutil
import sys

from case import case, main, require, step, wait_for, wait_for_state
from held_calls import PLUGINS, apply, call, start_with_service, wait_for_all, wait_for_counts
from stores import edit_store


def start_with_carts(daemon):
    shutil.copy(daemon.build / "tests/carts.so", daemon.place / "plugins")
    daemon.start()


def publish(daemon, kind, table, *flags, check=True):
    """`table` is JSON text, so that it keeps its spelling."""
    return daemon.stepctl("message", "publish", f"tabs.{kind}", f'{{"table": {table}}}', *flags,
                          check=check)


def wait_for_tab(daemon, name, served=0, rung=0):
    def has_counted():
        saved = daemon.get(f"/v1/sagas/carts.tab?correlation={name}")["saved"]
        return saved and (saved["served"], saved["rung"]) == (served, rung)

    wait_for(f"tab {name} was served {served} times and rung {rung} times", has_counted)


def require_tabs(daemon, *names):
    found = daemon.stepctl("--output", "json", "saga", "list").stdout
    require(sorted(each["correlation"] for each in json.loads(found)["sagas"]) == sorted(names),
            found)


def dead_letters(daemon):
    return daemon.get("/v1/dead-letters")["letters"]


@case("M2 M6 M7: all spellings of a number name one saga instance", ())
def _(daemon):
    start_with_carts(daemon)
    spellings = {"42": ("42.0", "42", "4.2e1"), "100": ("100", "1e2", "1000E-1"),
                 "0": ("-0.0", "0", "0e5"), "-0.025": ("-2.5e-2", "-0.025", "-0.0250"),
                 "12.5": ("12.50", "12.5", "125e-1"), "1e300": ("1E+300", "10e299", "1.0e300")}

    for name, (first, second, third) in spellings.items():
        publish(daemon, "served", third)
        publish(daemon, "opened", first)
        publish(daemon, "served", second)
        wait_for_tab(daemon, name, served=2)
        publish(daemon, "rung", third)
        wait_for_tab(daemon, name, served=2, rung=1)

    require_tabs(daemon, *spellings)
    require(dead_letters(daemon) == [], dead_letters(daemon))
    publish(daemon, "rung", "9007199254740993", "--id", "once")
    publish(daemon, "rung", "9007199254740993.0", "--id", "once")
    other = publish(daemon, "rung", "9007199254740992.0", "--id", "once", check=False)
    require(other.returncode != 0, "another number passed as a repeat")


@case("M6 M7 M16: what a release stored under the spelling of a number is still found", ())
def _(daemon):
    start_with_carts(daemon)
    for name in ("42.0", "7e0"):  # A release gave these names to the numbers.
        daemon.stepctl("message", "publish", "tabs.named", "{}", "--correlation", name)
    publish(daemon, "opened", "5.0")
    publish(daemon, "served", "9.0")
    wait_for_tab(daemon, "5")
    daemon.stop()
    script = ("UPDATE observed SET value = '5.0' WHERE value = '5';"
              "UPDATE letter SET awaits = '9.0' WHERE awaits = '9';")
    edit_store(daemon, script, script.replace("observed", "observation"))
    daemon.start()

    for table in ("42.0", "42", "7e0"):
        publish(daemon, "served", table)
    publish(daemon, "rung", "5.0")
    publish(daemon, "opened", "9")
    publish(daemon, "opened", "42.0")
    second, = dead_letters(daemon)
    daemon.stepctl("message", "replay", str(second["number"]), check=False)

    wait_for_tab(daemon, "42.0", served=2)
    wait_for_tab(daemon, "7e0", served=1)
    wait_for_tab(daemon, "5", rung=1)
    wait_for_tab(daemon, "9", served=1)
    require_tabs(daemon, "42.0", "7e0", "5", "9")
    require([each["reason"] for each in dead_letters(daemon)] == ["already_started"],
            dead_letters(daemon))


def submit_with(daemon, job, value):
    """Submits the job with the JSON text `value` in place of the string "VALUE"."""
    status, text = daemon.ask("POST", "/v1/jobs", json.dumps(job).replace('"VALUE"', value))
    require(status == 201, text)
    return json.loads(text)["id"]


@case("Q2 L1: all spellings of a number are one key but strings stay apart", PLUGINS)
def _(daemon):
    service = start_with_service(daemon)
    per_key = {"key": "args.account", "concurrency": 1}
    apply(daemon, {"kind": "queue", "name": "accounts", "per_key": per_key},
          {"kind": "limit", "name": "accounts", "step": "api.other", "per_key": per_key})
    accounts = ("100", "1e2", "100.0", '"2"', '"2.0"', "7.0", "0.7e1", "7")
    service.hold("it")

    jobs = [submit_with(daemon, job, account) for account in accounts for job in (
        {"queue": "accounts", "args": {"account": "VALUE"}, "steps": [call("it")]},
        {"steps": [call("it", "api.other", account="VALUE")]})]

    for path in ("queues/accounts", "limits/accounts"):
        wait_for_counts(daemon, path, running=4, waiting=4)
    service.release()
    wait_for_all(daemon, jobs)


@case("R1: all spellings of a number give one tag but strings stay apart")
def _(daemon):
    daemon.start()
    job = {"args": {"order": "VALUE"}, "tags": {"order": {"$ref": "/args/order"}},
           "steps": [step("it", "demo.noop")]}

    *numbers, text = (submit_with(daemon, job, order) for order in ("2", "2.0", "20e-1", '"2.0"'))

    for tag, jobs in (("2", numbers), ("2.0", [text])):
        found = daemon.stepctl("-q", "job", "list", "--tag", f"order={tag}").stdout.split()
        require(sorted(found) == sorted(jobs), (tag, found, jobs))


@case("M4: what an undo publishes has the correlation id of its job's message", ())
def _(daemon):
    start_with_carts(daemon)
    reserve = step("reserve", "carts.reserve", {})
    workflow = {"name": "reserve", "steps": [reserve, {"id": "body", "steps": [reserve]}]}
    daemon.stepctl("subscription", "add", "shop.ordered", "--workflow", "-",
                   given=json.dumps(workflow))
    daemon.stepctl("message", "publish", "shop.ordered", "{}", "--id", "m", "--correlation", "o-42")
    job = daemon.get("/v1/messages/m")["letters"][0]["job"]
    wait_for_state(daemon, job, "succeeded")

    undo = daemon.stepctl("-q", "job", "undo", job, "--reason", "returned").stdout.strip()

    wait_for_state(daemon, undo, "compensated")
    messages = [(each["type"], each["correlation"])
                for each in daemon.get("/v1/messages")["messages"] if each["id"] != "m"]
    require(messages == [("carts.released", "o-42")] * 2, messages)
    require(dead_letters(daemon) == [], "the undo counts as a failed delivery")


if __name__ == "__main__":
    sys.exit(main())
