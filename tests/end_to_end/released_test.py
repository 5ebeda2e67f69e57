#!/usr/bin/env python3
"""What a released stepd has left behind, with today's: its state folder."""

import json
import lzma
import platform
import re
import shutil
import sqlite3
import subprocess
import sys
from pathlib import Path

from case import (
    SETTLED, Skip, case, main, require, require_sqlite, shown, step, submit, wait_for,
    wait_for_state,
)
from released_flows import require_way_back
from released_states import check_wallet

RELEASED = Path(__file__).resolve().parents[1] / "released"
FROZEN = "v1_0.plain_c"
TICK = '{"by":1}'
CONFIG = f"""[plugin."{FROZEN}"]
greeting = "hello"
[database.shop]
driver = "sqlite"
file = "shop.db"
[secret.name]
file = "name.key"
steps = ["demo.greet"]
[audit]
kept = "36500d"
[retention]
succeeded = "36500d"
events = "36500d"
keys = "36500d"
messages = "36500d"
dead_letters = "36500d"
"""
WITH = {"plugins": ("demo", "factor", "hash", "sqlite", "wait"), "config": CONFIG}


def kept(name):
    return lzma.decompress((RELEASED / name).read_bytes())


def require_alike(before, now, where):
    """Demands that all that was told before is told today; more may be."""
    if isinstance(before, dict):
        for name, value in before.items():
            require(name in now, f"{where}/{name} is gone")
            require_alike(value, now[name], f"{where}/{name}")
    elif isinstance(before, list):
        require(len(before) <= len(now), f"{where} had {len(before)} entries and has {len(now)}")
        for at, value in enumerate(before):
            require_alike(value, now[at], f"{where}/{at}")
    else:
        require(before == now, f"{where} was {before} and is {now}")


def require_whole(daemon, told):
    for job, before in told["shown"].items():
        if before["job"]["state"] in SETTLED:
            now = shown(daemon, job)
            if before["job"]["origin"]:
                del before["job"]["key"]  # a rerun has that of its origin
            had_reason = bool(before["job"].pop("reason"))  # a sentence, worded as today
            require(had_reason == bool(now["reason"]), f"{job} has the reason {now['reason']}")
            require_alike(before["job"], now, job)
        rows = daemon.get(f"/v1/jobs/{job}/journal?limit=1000")["rows"]
        require_alike(before["journal"], rows, f"{job}/journal")
        children = daemon.get(f"/v1/jobs/{job}/children")["children"]
        were, are = ([(one["key"], one["id"]) for one in some]
                     for some in (before["children"], children))
        require(were == are, f"the children of {job} were {were} and are {are}")
    events = {event["id"]: event for event in daemon.get("/v1/events?limit=1000")["events"]}
    for event in told["events"]:
        require_alike(event, events.get(event["id"], {}), f"event {event['id']}")


def check_keys(daemon, jobs, version):
    """Keys of jobs name the last reruns, and idempotency keys are what they were."""
    for name, latest, is_done in (("order-1", "order-1 at last", True),
                                  ("order-2", "order-2 again", False)):
        path = shown(daemon, jobs[name])["steps"][0]["args"]["path"]
        order = {"name": "order", "key": name, "steps": [step("read", "hash.file", {"path": path})]}
        require(submit(daemon, order) == jobs[latest], f"{name} is not its latest rerun")
        again = submit(daemon, order | {"on_settled": "rerun_unsuccessful"})
        require((again == jobs[latest]) == is_done, f"{name} became {again}")
        listed = daemon.stepctl("-q", "job", "list", "--key", name).stdout.split()
        require({jobs[name], jobs[latest], again} <= set(listed), f"{name} lists {listed}")

    send(daemon, "tell", "e-tell")
    new = submit(daemon, (f"{FROZEN}.wait",))
    for job in (jobs["tells_key"], new):
        wait_for_state(daemon, job, "succeeded")
    keys = [event["id"] for event in daemon.get("/v1/events?limit=1000")["events"]]
    named = "" if version == 6 else "~[0-9a-f]{16}"  # the names of stores came with 7
    old_key = jobs["tells_key"] + named + "/last/execute"
    require(any(re.fullmatch(old_key, key) for key in keys), f"the old job has another key: {keys}")
    require(any(re.fullmatch(new + "~[0-9a-f]{16}/it/execute", key) for key in keys),
            f"the new job's key has no name of the store: {keys}")


def send(daemon, key, event):
    body = json.dumps({"key": key, "id": event, "data": {"by": "bob"}}, separators=(",", ":"))
    status, text = daemon.ask("POST", "/v1/events", body)
    require(status < 300, text)


def check_messages(daemon):
    """What was published is known, and its subscribers go on from where they were."""
    again = daemon.stepctl("message", "publish", "demo.tick", TICK, "--correlation", "old", "--id",
                           "tick-1").stdout
    require("sent before" in again, f"tick-1 is new: {again}")
    daemon.stepctl("message", "publish", "demo.tick", TICK, "--correlation", "old")
    path = "/v1/sagas/demo.counter?correlation=old"
    wait_for("the saga to go on", lambda: daemon.get(path)["saved"] == {"total": 3})
    dead = daemon.stepctl("-q", "message", "dead", "--subscriber", "site.nobody").stdout.split()
    require(len(dead) == 1, f"the dead letters are {dead}")
    daemon.stepctl("message", "publish", "site.registered", '{"name":"bob"}', "--id", "m-bob")
    letters = daemon.get("/v1/messages/m-bob")["letters"]
    greeted = wait_for_state(daemon, letters[0]["job"], "succeeded")
    require("bob" in greeted["output"]["text"], f"it greeted {greeted['output']}")


def check_transactions(daemon, jobs):
    """A job that was prepared waits for its transaction, and runs with what that made."""
    require(shown(daemon, jobs["prepared"])["state"] == "prepared", "it is not prepared any more")
    job = {"name": "mails", "key": "prepared",
           "transaction": {"database": "shop", "check_after": "100d"},
           "steps": [{"id": "greet", "step": "demo.greet",
                      "args": {"name": {"$ref": "/steps/transaction/output/who"}}}]}
    key = json.loads(daemon.ask("POST", "/v1/jobs", json.dumps(job))[1])["execute_key"]
    # Once the folder is 100 days old, check-backs run. They must not see the table without the
    # row, or decide before the submit has brought the output.
    daemon.stepctl("job", "committed", jobs["prepared"], "--output", '{"who":"ann"}')
    with sqlite3.connect(daemon.place / "shop.db", timeout=60) as shop:
        shop.executescript("BEGIN;" + daemon.stepctl("database", "table", "shop").stdout)
        shop.execute("INSERT INTO stepd_once VALUES (?, '', 'done', NULL, ?, 0, 0)",
                     (key, jobs["prepared"]))
    greeted = wait_for_state(daemon, jobs["prepared"], "succeeded")
    require("ann" in greeted["output"]["text"], f"it greeted {greeted['output']}")


def check_access(daemon, job, token):
    (daemon.place / "ann.token").write_text(token)
    (daemon.place / "name.key").write_text("Rumpelstiltskin")
    send(daemon, "entrusted", "e-entrusted")
    require("[secret]" in json.dumps(wait_for_state(daemon, job, "succeeded")), "it got no secret")
    said = daemon.stepctl("--token-file", daemon.place / "ann.token", "job", "show", job).stdout
    require("token:ann" in said, said)
    listed = daemon.stepctl("audit", "list", "--verb", "add_token").stdout
    require("ann" in listed, f"the audit is gone: {listed}")
    daemon.stepctl("audit", "verify")


def check_bundles(daemon):
    """Each of the many who had subscribed gets its job, with the message in it."""
    def letters():
        found = daemon.get("/v1/messages/news")["letters"]
        return found if len({letter["subscriber"] for letter in found}) == 300 else None

    last = wait_for("all letters", letters, interval=0.25)[-1]
    greeted = wait_for_state(daemon, last["job"], "succeeded")
    require((greeted["name"], greeted["output"]) == ("reader299", {"text": "hello all"}), greeted)


def check_workflows(daemon, job):
    """The loop goes on, and the workflow and its job's tag are still there."""
    send(daemon, "loop b", "e-loop")
    require(wait_for_state(daemon, job, "succeeded")["output"] == ["ann", "bob"], job)
    again = submit(daemon, {"workflow": "loop@1", "args": {"items": []}})
    found = daemon.stepctl("-q", "job", "list", "--tag", "shop=berlin").stdout.split()
    require(found == [again, job], f"the tag finds {found}")


def check_limits(daemon, jobs):
    """Permits, the breaker, the start time and the schedule's firings are still in force."""
    queue = daemon.get("/v1/queues/accounts")
    require(([each["job"] for each in queue["holders"]], queue["waiting"]) == ([jobs["holder"]], 1),
            queue)
    require(daemon.get("/v1/limits/flaky")["breaker"]["open"], "the breaker has closed")
    require(shown(daemon, jobs["delayed"])["state"] == "waiting", "the delayed job has started")
    send(daemon, "holder", "e-holder")
    daemon.stepctl("job", "retry", jobs["delayed"])
    daemon.stepctl("job", "cancel", jobs["failing"])
    daemon.stepctl("apply", "-", given=json.dumps({
        "kind": "limit", "name": "flaky", "step": "demo.flaky",
        "breaker": {"failures": 1, "pause": "1s"}}))
    for job in (jobs["waiter"], jobs["delayed"], submit(daemon, ("demo.flaky", {"failures": 0}))):
        wait_for_state(daemon, job, "succeeded")
    require(not daemon.get("/v1/limits/flaky")["breaker"]["open"], "the breaker stays open")

    coming = daemon.get("/v1/schedules/yearly")["next"]
    require(len(coming) == 5 and all("-01-01T02:30:00" in at for at in coming), coming)
    filled = json.loads(daemon.stepctl(
        "--output", "json", "schedule", "backfill", "yearly", "--from", "2023-06-01T00:00:00Z",
        "--to", "2025-06-01T00:00:00Z", "--force").stdout)
    require((filled["submitted"], filled["skipped"]) == (1, 1), filled)


def check_logs(daemon, job):
    said = [(line["path"], line["text"]) for line in daemon.get(f"/v1/jobs/{job}/logs")["lines"]]
    require(len(said) == 1 and said[0][0].startswith("it[") and said[0][1] == "did tea", said)


def check_large_value(daemon):
    """It also deletes the job, which bars the way back."""
    (job,) = daemon.stepctl("-q", "job", "list", "--name", "large").stdout.split()
    greeting = "hello " + "n" * 40_000
    require(shown(daemon, job)["output"] == {"text": f"{greeting}, {greeting}"}, "it has changed")
    daemon.stepctl("job", "delete", job)


def open_whole(daemon, version, has_large_value=False, has_wallet=False):
    require_sqlite("a released SQLite file")
    if platform.machine() != "x86_64":
        raise Skip("the plugin that undoes what it did is built for x86_64")
    shutil.copy(RELEASED.parent / "abi/1.0/plain_c.so", daemon.place / f"plugins/{FROZEN}.so")
    daemon.state.mkdir()
    for file in RELEASED.glob(f"{version}/*.db.xz"):
        (daemon.state / file.stem).write_bytes(kept(file))
    told = json.loads(kept(f"{version}/told.json.xz"))
    jobs = told["jobs"]

    subprocess.run([*daemon.command, "--moved"], check=True, capture_output=True)
    daemon.start()

    require_whole(daemon, told)
    send(daemon, "waits", "e-waits")
    for number in range(8):  # some of these came before it died
        send(daemon, f"given {number}", f"e-{number}")
    daemon.stepctl("job", "resume", jobs["paused_child"])
    daemon.stepctl("job", "cancel", jobs["to_cancel"])
    for name in ("sleeps", "waits", "parent", *(f"given {number}" for number in range(8))):
        wait_for_state(daemon, jobs[name], "succeeded")
    cancelled = wait_for_state(daemon, jobs["to_cancel"], "cancelled")
    require(cancelled["steps"][0]["state"] == "compensated", f"it left {cancelled['steps'][0]}")
    factored = shown(daemon, jobs["parent"])["output"]["factored"]
    require(factored[1] == {"number": "15", "factors": ["3", "5"]}, f"it factored {factored}")
    check_keys(daemon, jobs, version)
    late = submit(daemon, ("wait.event", {"key": "kept"}), "--wait").split()[0]
    require(shown(daemon, late)["output"]["data"] == {"by": "ann"}, "the event was not kept")
    undo = daemon.stepctl("-q", "job", "undo", jobs["to_undo"], "--request-id",
                          f"undo {jobs['to_undo']}").stdout.strip()
    require(undo == jobs["undo"], "it was undone once more")
    if version >= 12:
        check_messages(daemon)
        check_transactions(daemon, jobs)
        check_access(daemon, jobs["entrusted"], told["token"])
        check_bundles(daemon)
    if version >= 15:
        check_workflows(daemon, jobs["loop"])
        check_limits(daemon, jobs)
    if version >= 21:
        check_logs(daemon, jobs["logged"])
    if has_large_value:
        check_large_value(daemon)
    if has_wallet:
        check_wallet(daemon)
    require_way_back(daemon)


@case("a state folder of schema version 6 opens whole and what was open goes on", **WITH)
def _(daemon):
    open_whole(daemon, 6)


@case("a state folder of schema version 12 opens whole and what was open goes on", **WITH)
def _(daemon):
    open_whole(daemon, 12)


@case("a state folder of schema version 15 opens whole and what was open goes on", **WITH)
def _(daemon):
    open_whole(daemon, 15)


@case("a state folder of schema version 21 opens whole and what was open goes on", **WITH)
def _(daemon):
    open_whole(daemon, 21)


@case("a state folder of schema version 24 opens whole and what was open goes on", **WITH)
def _(daemon):
    open_whole(daemon, 24)


@case("a state folder of schema version 25 opens whole and what was open goes on", **WITH)
def _(daemon):
    open_whole(daemon, 25)


@case("a state folder of schema version 26 opens whole and what was open goes on", **WITH)
def _(daemon):
    open_whole(daemon, 26)


@case("a state folder of schema version 27 opens whole and what was open goes on", **WITH)
def _(daemon):
    open_whole(daemon, 27)


@case("a state folder of schema version 28 opens whole and what was open goes on", **WITH)
def _(daemon):
    open_whole(daemon, 28, has_large_value=True)


@case("a state folder of schema version 29 opens whole and what was open goes on", **WITH)
def _(daemon):
    open_whole(daemon, 29, has_large_value=True, has_wallet=True)


if __name__ == "__main__":
    sys.exit(main())
