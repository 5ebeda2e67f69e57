#!/usr/bin/env python3
"""One bit of a stored record flips while the daemon is stopped: 1250000 becomes 9250000."""

import contextlib
import json
import sqlite3
import sys

from case import (
    case, main, require, require_in, require_sqlite, run_stepd, shown, step, submit, wait_for,
    wait_for_state, wait_for_step,
)
from held_calls import apply
from notes_plugin import CONFIG, all_notes, dead_letters, instance, noted, publish, start
from stores import edit_store, on_postgres
from trees import undoable

RIGHT, WRONG = 1250000, 9250000
PLUGINS = ("demo", "wait")
AWAIT = step("await", "wait.event", {"key": "go"})
SUM = {"id": "sum", "output": {"$cel": "1250 * 1000"}}
PAY = {"id": "pay", "output": {"$ref": "/args/cents"}}


def flip(daemon, table, column, on_shared_store=None, rows_there="true"):
    """Stops the daemon, damages each value of the column that has the amount, and starts it."""
    daemon.stop()
    if on_postgres():
        table, column = on_shared_store or (table, column)
        place = f"position('{RIGHT}'::bytea IN {column})"
        edit_store(daemon, f"UPDATE {table} SET {column} = set_byte({column}, {place} - 1, 57) "
                           f"WHERE {place} > 0 AND {rows_there}")
    else:
        with contextlib.closing(sqlite3.connect(daemon.state / "stepd.db")) as store, store:
            store.create_function("flipped", 1, lambda value: value.replace(
                *((str(RIGHT), str(WRONG)) if isinstance(value, str)
                  else (b"%d" % RIGHT, b"%d" % WRONG)), 1))
            changed = store.execute(f"UPDATE {table} SET {column} = flipped({column}) "
                                    f"WHERE instr(CAST({column} AS BLOB), CAST(? AS BLOB))",
                                    (str(RIGHT),)).rowcount
        require(changed, f"no row of {table} has the amount")
    daemon.start()


def flip_definition(daemon):
    flip(daemon, "job", "definition", ("journal", "bytes"), "number = 0")


def faults(daemon, *flags):
    said = daemon.stepctl("--output", "json", "doctor", *flags, check=False)
    return [each["fact"] for each in json.loads(said.stdout)["findings"]
            if each["check"] == "store" and each["state"] == "fault"]


def require_faults(daemon, count, *flags):
    found = faults(daemon, *flags)
    require(len(found) == count, found)


def refusal(daemon, *command, given=None):
    said = daemon.stepctl(*command, check=False, given=given)
    require(said.returncode != 0, f"{command} is accepted: {said.stdout}")
    return said.stderr


def wait_until_parked(daemon, job):
    wait_for(f"job {job} is parked", lambda: job in daemon.stepctl(
        "-q", "job", "list", "--with-bodies", "--state", "parked", "--attention").stdout,
        interval=0.3)


def waiting_body(daemon, job):
    body = wait_for("the body starts",
                    lambda: daemon.get(f"/v1/jobs/{job}/children")["children"])[0]["id"]
    wait_for_step(daemon, body, "await", "suspended")
    return body


def require_parked_step(daemon, job, name, words):
    parked = wait_for_step(daemon, job, name, "parked")
    require(parked["park_reason"] == "record_damaged", parked)
    require_in(words, daemon.stepctl("job", "why", job).stdout)


@case("D10: a damaged job parks by name and keeps its queue key until it is written off", PLUGINS)
def _(daemon):
    daemon.start()
    apply(daemon, {"kind": "queue", "name": "accounts", "concurrency": 1})
    job = submit(daemon, {"queue": "accounts", "args": {"cents": RIGHT}, "steps": [AWAIT, PAY]})
    wait_for_step(daemon, job, "await", "suspended")
    behind = submit(daemon, {"queue": "accounts", "args": {"cents": 5}, "steps": [PAY]})
    require_in("is not damaged", refusal(daemon, "job", "write-off", job))
    flip_definition(daemon)

    daemon.stepctl("event", "send", "go")

    wait_until_parked(daemon, job)
    wait_for_state(daemon, submit(daemon, ("demo.noop",)), "succeeded")
    require_in(job, faults(daemon)[0])
    for verb in ("show", "why", "retry", "cancel"):
        require_in([f"job {job} is damaged", "job write-off"], refusal(daemon, "job", verb, job))
    require(shown(daemon, behind)["state"] != "succeeded", "the queue has let the next job go")

    daemon.stepctl("job", "write-off", job, "--reason", "refunded by hand")

    wait_for_state(daemon, job, "failed")
    wait_for_state(daemon, behind, "succeeded")
    require_in("refunded by hand", json.dumps(daemon.journal(job)))
    require_in("written off", refusal(daemon, "job", "rerun", job))
    require_faults(daemon, 0, "--deep")


@case("D10: a deep doctor finds a damaged job that has settled and that can be deleted", PLUGINS)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"args": {"cents": RIGHT}, "steps": [PAY]}, "--wait")
    require(not faults(daemon, "--deep"), "the store is damaged from the start")
    flip_definition(daemon)

    require(not faults(daemon), "the ordinary doctor reads settled jobs")
    require_in(job, faults(daemon, "--deep")[0])
    require_in(f"job {job} is damaged", run_stepd(daemon, "--doctor", "--deep").stdout)
    require_in("damaged", refusal(daemon, "job", "rerun", job))
    daemon.stepctl("job", "delete", job)
    require(not faults(daemon, "--deep"), "the job is still there")


@case("D10: a damaged journal row stops its job before the next step", PLUGINS)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"expressions": True, "steps": [
        SUM, AWAIT, {"id": "pay", "output": {"$ref": "/steps/sum/output"}}]})
    wait_for_step(daemon, job, "await", "suspended")
    flip(daemon, "journal", "entries", ("journal", "bytes"))

    daemon.stepctl("event", "send", "go")

    wait_until_parked(daemon, job)
    require_in("of its journal", faults(daemon)[0])


@case("D10: a job whose body is written off does not claim to be compensated", PLUGINS)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"expressions": True, "steps": [
        undoable("first", "first"),
        {"id": "each", "for_each": "[1250 * 1000]",
         "steps": [undoable("book", "book"), AWAIT, {"id": "pay", "output": {"$cel": "item"}}]}]})
    body = waiting_body(daemon, job)
    flip_definition(daemon)
    daemon.stepctl("event", "send", "go")
    wait_until_parked(daemon, body)
    require_in(body, daemon.stepctl("job", "why", job).stdout)
    daemon.stepctl("job", "show", job)

    daemon.stepctl("job", "write-off", body)

    states = [each["state"] for each in wait_for_state(daemon, job, "failed")["steps"]]
    require(states == ["compensated", "left"], states)


@case("D10: a job that is written off rolls its paused body back before it frees its key", PLUGINS)
def _(daemon):
    daemon.start()
    apply(daemon, {"kind": "queue", "name": "accounts", "concurrency": 1})
    job = submit(daemon, {"queue": "accounts", "output": RIGHT, "steps": [
        step("first", "demo.noop"), {"id": "body", "steps": [undoable("book", "book"), AWAIT]}]})
    body = waiting_body(daemon, job)
    daemon.stepctl("job", "pause", job)
    behind = submit(daemon, {"queue": "accounts", "steps": [step("it", "demo.noop")]})
    flip_definition(daemon)

    daemon.stepctl("job", "write-off", job)

    ends = [wait_for_state(daemon, *each)["settled_at"]
            for each in ((body, "cancelled"), (job, "failed"), (behind, "succeeded"))]
    require(ends == sorted(ends), ends)
    require(shown(daemon, body)["steps"][0]["state"] == "compensated", shown(daemon, body))


@case("D10: a damaged result of an iteration parks the loop", PLUGINS)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"expressions": True, "steps": [
        {"id": "each", "for_each": "[1, 2]", "steps": [AWAIT | {"if": "item == 2"}, SUM]}]})
    wait_for("the second body starts",
             lambda: len(daemon.get(f"/v1/jobs/{job}/children")["children"]) == 2)
    flip(daemon, "child", "output")
    require_in("result of child job", faults(daemon, "--deep")[0])

    daemon.stepctl("event", "send", "go")

    require_parked_step(daemon, job, "each", "result of child job")


@case("D10: a damaged event parks the step that gets it until it is sent again", PLUGINS)
def _(daemon):
    daemon.start()
    daemon.stepctl("event", "send", "go", "--data", RIGHT, "--id", "first")
    flip(daemon, "event", "data")
    require_in('event "first"', faults(daemon, "--deep")[0])

    job = submit(daemon, {"steps": [AWAIT]})

    require_parked_step(daemon, job, "await", 'event "first" is damaged')
    daemon.stepctl("event", "send", "go", "--data", RIGHT, "--id", "second")
    daemon.stepctl("job", "retry", job)
    require(wait_for_state(daemon, job, "succeeded")["output"]["data"] == RIGHT, shown(daemon, job))


@case("D10: a saga is not called with a damaged state and can be written off", (), CONFIG)
def _(daemon):
    start(daemon)
    publish(daemon, "notes.start")
    job = instance(daemon, 1)["job"]
    daemon.stop()
    edit_store(daemon, "UPDATE step_blob SET bytes = CAST(replace(bytes, '1', '9') AS BLOB)",
               "UPDATE step_blob SET bytes = replace(encode(bytes, 'escape'), '1', '9')::bytea")
    daemon.start()
    require_in(f"saga state of job {job}", faults(daemon, "--deep")[0])

    publish(daemon, "notes.say", "hello")

    require_parked_step(daemon, job, "handle", "saga state")
    require(all(note["what"] != "hello" for note in all_notes(daemon)), all_notes(daemon))
    daemon.stop()
    edit_store(daemon, "UPDATE job SET definition = substr(definition, 1, 20)",
               "UPDATE journal SET bytes = substr(bytes, 1, 20) WHERE number = 0")
    daemon.start()
    daemon.stepctl("job", "write-off", job)
    require(daemon.get("/v1/sagas/notes.saga?correlation=a")["ended_at"], "the saga goes on")


@case("D10: a damaged message for a saga becomes a dead letter and the saga goes on", (), CONFIG)
def _(daemon):
    start(daemon)
    publish(daemon, "notes.start")
    job = instance(daemon, 1)["job"]
    daemon.stepctl("job", "pause", job)
    publish(daemon, "notes.say", str(RIGHT), id="bad")
    publish(daemon, "notes.say", "hello")
    flip(daemon, "message", "body")
    require_in('message "bad"', faults(daemon, "--deep")[0])

    daemon.stepctl("job", "resume", job)

    noted(daemon, "hello")
    letter, = dead_letters(daemon, 1)
    require(letter["error"]["code"] == "record_damaged", letter)
    require_in("is damaged", refusal(daemon, "message", "replay", letter["number"]))
    require(all(note["what"] != str(WRONG) for note in all_notes(daemon)), all_notes(daemon))


@case("D10: a subscriber's damaged job leaves a dead letter that can be replayed", PLUGINS)
def _(daemon):
    daemon.start()
    daemon.stepctl("subscription", "add", "shop.ordered", "--workflow", "-", given=json.dumps(
        {"name": "pay", "steps": [AWAIT, {"id": "pay", "output": {"$ref": "/args/body/cents"}}]}))
    daemon.stepctl("message", "publish", "shop.ordered", json.dumps({"cents": RIGHT}), "--id", "m")
    job = wait_for("a job", lambda: daemon.get("/v1/messages/m")["letters"][0]["job"])
    wait_for_step(daemon, job, "await", "suspended")
    flip_definition(daemon)

    daemon.stepctl("job", "write-off", job)

    letter, = dead_letters(daemon, 1)
    daemon.stepctl("event", "send", "go")
    daemon.stepctl("message", "replay", letter["number"])
    again, = wait_for("the replay succeeds", lambda: daemon.stepctl(
        "-q", "job", "list", "--state", "succeeded").stdout.split())
    require(shown(daemon, again)["output"] == RIGHT, shown(daemon, again))


@case("D10: a damaged limit parks the calls that it may be meant for", PLUGINS)
def _(daemon):
    limit = {"kind": "limit", "name": "partner", "step": "demo.greet", "concurrency": 1,
             "if": f"args.name == '{RIGHT}'"}
    greeting = {"steps": [step("it", "demo.greet", {"name": str(RIGHT)})]}
    daemon.start()
    apply(daemon, limit)
    flip(daemon, "definition", "content")
    jobs = [submit(daemon, greeting)]
    wait_until_parked(daemon, jobs[0])
    wait_for_state(daemon, submit(daemon, ("demo.noop",)), "succeeded")

    # Nothing tells any more which calls it is for.
    daemon.stop()
    edit_store(daemon, "UPDATE definition SET content = substr(content, 2)")
    daemon.start()
    jobs.append(submit(daemon, ("demo.noop",)))
    wait_until_parked(daemon, jobs[1])

    apply(daemon, limit)
    for job in jobs:
        require_in('limit "partner" is damaged', daemon.stepctl("job", "why", job).stdout)
        daemon.stepctl("job", "retry", job)
        wait_for_state(daemon, job, "succeeded")


@case("D10: damaged definitions make no jobs until they are applied again", PLUGINS)
def _(daemon):
    steps = [{"id": "pay", "output": RIGHT}]
    documents = (
        {"kind": "workflow", "name": "pay", "version": 1, "steps": steps},
        {"kind": "queue", "name": "accounts", "concurrency": 1, "description": str(RIGHT)},
        {"kind": "schedule", "name": "often", "every": "1s", "job": {"steps": steps}},
        {"kind": "subscription", "name": "orders", "type": "shop.ordered", "job": {"steps": steps}})
    jobs = ({"workflow": "pay"}, {"queue": "accounts", "steps": steps})
    daemon.start()
    apply(daemon, *documents)
    delayed = submit(daemon, jobs[1] | {"delay": "1h"})
    flip(daemon, "definition", "content")
    flip(daemon, "subscription", "workflow")

    require_in(["record damaged", 'queue \\"accounts\\"'], daemon.log.read_text(encoding="utf-8"))
    require_faults(daemon, 5)
    for job in jobs:
        require_in("is damaged", refusal(daemon, "job", "submit", "-", given=json.dumps(job)))
    wait_for("the schedule says so",
             lambda: "is damaged" in daemon.stepctl("schedule", "show", "often").stdout,
             interval=0.5)
    require_in("is damaged", refusal(daemon, "schedule", "run", "often"))
    daemon.stepctl("job", "retry", delayed)
    require_parked_step(daemon, delayed, "pay", 'queue "accounts" is damaged')
    daemon.stepctl("message", "publish", "shop.ordered", "{}")
    letter, = dead_letters(daemon, 1)

    apply(daemon, *documents)

    require_faults(daemon, 0)
    daemon.stepctl("message", "replay", letter["number"])
    daemon.stepctl("job", "retry", delayed)
    wait_for_state(daemon, delayed, "succeeded")
    for job in jobs:
        submit(daemon, job, "--wait")
    for job in daemon.stepctl("-q", "job", "list", "--state", "succeeded").stdout.split():
        require(shown(daemon, job)["output"] == RIGHT, shown(daemon, job))


@case("D10: a log that ends before the last acknowledged commit is reported")
def _(daemon):
    require_sqlite("SQLite's log")
    daemon.start()
    daemon.stop()
    # A reader keeps the commits in the log, as a busy daemon does.
    with contextlib.closing(sqlite3.connect(f"file:{daemon.state}/stepd.db?mode=ro", uri=True,
                                            isolation_level=None)) as reader:
        daemon.start()
        reader.execute("BEGIN")
        reader.execute("SELECT 1 FROM host").fetchall()
        for cents in (RIGHT, 1, 2):
            submit(daemon, {"args": {"cents": cents}, "steps": [PAY]})
        daemon.kill()
    log = daemon.state / "stepd.db-wal"
    log.write_bytes(log.read_bytes().replace(b"%d" % RIGHT, b"%d" % WRONG, 1))

    for _ in range(2):
        daemon.start()
        require_in("acknowledged commits are missing", faults(daemon)[0])
        daemon.stop()
    require(daemon.log.read_text(encoding="utf-8").count("commits are missing") == 1, "the log")


@case("X37: a backup warns of the damaged records that it has copied", PLUGINS)
def _(daemon):
    require_sqlite("stepctl backup")
    daemon.start()
    wait_for_state(daemon, submit(daemon, {"args": {"cents": RIGHT}, "steps": [PAY]}), "succeeded")
    require("damaged" not in daemon.stepctl("backup", daemon.place / "good").stderr.replace(
        str(daemon.place), ""), "a good backup has a warning")
    flip_definition(daemon)

    made = daemon.stepctl("--output", "json", "backup", daemon.place / "bad")

    require_in("the backup has damaged records (1)", made.stderr)
    require(json.loads(made.stdout)["damaged_records"] == 1, made.stdout)
    require_in("the last backup has damaged records", daemon.stepctl("doctor", check=False).stdout)


if __name__ == "__main__":
    sys.exit(main())
