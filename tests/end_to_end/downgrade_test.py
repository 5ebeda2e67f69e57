#!/usr/bin/env python3
"""stepd --downgrade: what the previous release gets back, and what stands in its way."""

import contextlib
import json
import os
import pty
import shutil
import sqlite3
import subprocess
import sys

import every_record
import stores
from case import (
    CASES, case, main, require, require_in, require_sqlite, run_stepd, small_disk, step, submit,
    wait_for, wait_for_state,
)
from released_test import kept
from transactions_test import CONFIG, MAILS, orders_of, prepare

CASES.clear()  # These were the cases of the imported files.

SQLITE_SCHEMA, POSTGRES_SCHEMA = 26, 13


def downgrade(daemon, *flags):
    ended = run_stepd(daemon, "--downgrade", *flags)
    require(ended.returncode == 0, ended.stdout + ended.stderr)
    require_in("stepd 1.3 can read all", ended.stdout)
    return ended.stdout


def refusal(daemon, *flags):
    ended = run_stepd(daemon, "--downgrade", *flags)
    require(ended.returncode == 1, f"it ended with {ended.returncode}: {ended.stdout}")
    return ended.stdout + ended.stderr


def sqlite_schema(file):
    with contextlib.closing(sqlite3.connect(file)) as database:
        return {*database.execute("SELECT sql FROM sqlite_schema"),
                *database.execute("PRAGMA user_version")}


def require_released_schema(daemon):
    if stores.on_postgres():
        server = stores.postgres_server()
        server.new_database("released")
        server.sql(kept(f"postgres/{POSTGRES_SCHEMA}.sql.xz").decode(), "released", "stepd")
        pairs = [[stores.postgres_schema(server, name) for name in ("stepd", "released")]]
        version = server.sql("SELECT schema_version FROM store")
        require(version == str(POSTGRES_SCHEMA), f"the schema has version {version}")
    else:
        files = ("stepd.db", "access.db")
        for name in files:
            (daemon.place / name).write_bytes(kept(f"{SQLITE_SCHEMA}/{name}.xz"))
        pairs = [[sqlite_schema(folder / name) for folder in (daemon.state, daemon.place)]
                 for name in files]
    for now, released in pairs:
        require(now == released, f"the schema differs from the released one: {now ^ released}")


@case("D17: every kind of record goes back in the released schema", **every_record.WITH)
def _(daemon):
    jobs = every_record.fill(daemon)
    require_in("Nothing was changed", downgrade(daemon, "--dry-run"))
    require_in("is in use by", refusal(daemon))
    daemon.kill()
    if stores.on_postgres():
        require_in("wait until its lease ends", refusal(daemon))
        stores.edit_store(daemon, "UPDATE host SET beat_at = beat_at - 2 * lease")

    for _ in range(2):
        require_in("Install and start stepd 1.3", downgrade(daemon))

    require_released_schema(daemon)
    if stores.on_postgres():
        require(stores.count_in_store(daemon, "host") == 0, "the killed host is still on record")
    daemon.start()
    every_record.finish(daemon, jobs)


@case("D17: a job with a new feature is named and nothing changes until it is gone",
      ("demo", "sqlite"), CONFIG)
def _(daemon):
    daemon.start()
    plain = prepare(daemon, MAILS | {"key": "cart-2"})["id"]
    newer = prepare(daemon, MAILS | {"idempotency": "key"})["id"]
    daemon.stop()
    before = stores.dump(daemon)

    for flags in ((), ("--dry-run",)):
        said = refusal(daemon, *flags)
        require_in([newer, '"mails"', '"idempotency": "key" with a transaction', "1 unsettled",
                    "was not changed", "stepctl job delete"], said)
        require(plain not in said, said)

    require(stores.dump(daemon) == before, "a refused downgrade has changed the store")
    daemon.start()
    orders_of(daemon)
    daemon.stepctl("job", "check", newer, "--wait", "20s")
    wait_for_state(daemon, newer, "discarded")
    require_in([newer, "0 unsettled, 1 settled"], refusal(daemon, "--dry-run"))
    daemon.stepctl("job", "delete", newer)
    daemon.stop()
    downgrade(daemon)


@case("D17: an outage is named in a body and in a workflow", ("demo",))
def _(daemon):
    daemon.start()
    steps = [{"id": "all", "steps": [{"id": "it", "step": "demo.noop", "outage": "10s"}]}]
    every_record.apply(daemon, {"kind": "workflow", "name": "export", "steps": steps})
    job = submit(daemon, {"steps": steps})
    wait_for_state(daemon, job, "succeeded")
    daemon.stop()

    said = refusal(daemon)

    require_in([job, 'workflow export', '"outage" beside a step'], said)
    require("format 22" not in said, said)


@case("D17: a publish with bytes or with a number as its key is named", ("kafka",))
def _(daemon):
    daemon.start()
    for name, args in {"bytes": {"body_encoding": "base64"}, "number": {"key": 7},
                       "usual": {"key": "7"}}.items():
        every_record.apply(daemon, {"kind": "workflow", "name": name, "steps": [
            step("it", "kafka.publish", {"broker": "b", "topic": "t", "body": "", **args})]})
    daemon.stop()

    said = refusal(daemon)

    require_in(["workflow bytes@1", '"body_encoding"', "workflow number@1", "Kafka's key"], said)
    require("usual" not in said, said)


@case("D17: steps that read files are named in jobs and bodies and workflows", ("sqlite",))
def _(daemon):
    daemon.start()
    load = {"database": "shop", "statements": [{"table": "t", "file": "a.csv"}]}
    export = {"database": "shop", "sql": "SELECT 1", "file": "a.csv"}
    for name, one in {"reads": step("it", "file_rows.read", {"file": "a.csv"}),
                      "marks": step("it", "sqlite.query", export | {"byte_order_mark": True}),
                      "exports": step("it", "sqlite.query", export)}.items():
        every_record.apply(daemon, {"kind": "workflow", "name": name,
                                    "steps": [{"id": "all", "steps": [one]}]})
    job = submit(daemon, ("sqlite.sql", load))
    daemon.stop()

    said = refusal(daemon)

    require_in([job, '"file" in an SQL statement', "workflow reads@1", "the step file_rows.read",
                "workflow marks@1", '"byte_order_mark"'], said)
    require("exports" not in said, said)


@case("D17 A15: defaults is removed from definitions and its programs are named", ("demo", "wait"))
def _(daemon):
    shutil.copy(daemon.build / "tests/readme_trip.so", daemon.place / "plugins")
    daemon.start()
    pay = step("pay", "demo.flaky", {"failures": 7}, compensate={"step": "demo.noop"},
               retry={"initial": "1ms"})
    job = {"name": "order", "defaults": "1.4",
           "steps": [step("go", "wait.event", {"key": "go"}), pay]}
    every_record.apply(daemon, job | {"kind": "workflow"},
                       {"kind": "schedule", "name": "yearly", "cron": "0 0 1 1 *", "job": job},
                       {"kind": "subscription", "name": "heard", "type": "shop.paid", "job": job})
    waiting = submit(daemon, {"workflow": "order"})
    wait_for_state(daemon, waiting, "waiting")
    daemon.stop()
    before = stores.dump(daemon)
    named = ["workflow order@1", "schedule yearly", "subscription heard", "has submitted jobs",
             "cannot load the plugin trip 1.0.0, because it states plugin.defaults. Replace"]

    require_in([*named, "will be removed"], downgrade(daemon, "--dry-run"))
    require(stores.dump(daemon) == before, "the dry run has changed the store")
    require_in([*named, "was removed"], downgrade(daemon))

    require("was removed" not in downgrade(daemon), "a definition still states defaults")
    require_released_schema(daemon)
    daemon.start()
    daemon.stepctl("event", "send", "go")
    wait_for_state(daemon, waiting, "succeeded")
    for command in (("job", "submit", "--workflow", "order"), ("schedule", "run", "yearly")):
        later = daemon.stepctl("-q", *command).stdout.strip()
        daemon.stepctl("event", "send", "go")
        wait_for_state(daemon, later, "compensated")


@case("D17: newer formats are found in journals and checkpoints and subscriptions",
      ("demo", "wait"))
def _(daemon):
    daemon.start()
    every_record.apply(daemon, *every_record.DEFINITIONS[:2])
    loop = submit(daemon, {"workflow": "loop"})
    settled = submit(daemon, ("demo.noop",))
    wait_for_state(daemon, loop, "waiting")
    wait_for_state(daemon, settled, "succeeded")
    daemon.stop()
    downgrade(daemon)

    # A record without a checksum is valid, and its first byte is its format.
    stores.edit_store(
        daemon,
        "UPDATE step_blob SET bytes = x'7e', checksum = NULL;"
        "UPDATE job SET first_row = x'7d' WHERE word = 7; UPDATE subscription SET workflow = x'7c'",
        r"UPDATE step_blob SET bytes = '\x7e', checksum = NULL;"
        r"UPDATE journal SET bytes = '\x7d' WHERE number = 1 AND job IN"
        r" (SELECT id FROM job WHERE word = 7); UPDATE subscription SET workflow = '\x7c'")

    require_in([loop, "checkpoint format 126", settled, "journal format 125",
                "subscription heard of tenant default: definition format 124"], refusal(daemon))


@case("D17: a missing or older store is refused and not migrated")
def _(daemon):
    require_in("holds no store" if stores.on_postgres() else "there are no jobs", refusal(daemon))
    daemon.start()
    daemon.stop()
    stores.edit_store(daemon, *stores.UNDO_LAST_MIGRATION)
    before = stores.dump(daemon)

    require_in(["already older than stepd 1.3", "start the stepd that"], refusal(daemon))

    require(stores.dump(daemon) == before, "the older store has changed")
    require(run_stepd(daemon, "--dry-run").returncode == 2, "--dry-run is accepted alone")


@case("D17: a downgrade on a full disk is refused until there is room")
def _(daemon):
    require_sqlite("the disk of the SQLite file")
    with small_disk(daemon, daemon.state):
        daemon.start()
        job = submit(daemon, ("demo.noop",), "--wait").split()[0]
        daemon.stop()
        with contextlib.suppress(OSError), (daemon.state / "filler").open("wb") as filler:
            filler.write(bytes(64 << 20))

        require_in("make room", refusal(daemon))

        (daemon.state / "filler").unlink()
        downgrade(daemon)
        daemon.start()
        wait_for_state(daemon, job, "succeeded")


@case("D17: a terminal sees the progress of a downgrade")
def _(daemon):
    daemon.start()
    job = json.dumps({"steps": [step("it", "demo.noop")], "delay": "1d"})
    daemon.ask("POST", "/v1/jobs:batch", "\n".join([job] * 1200), "application/x-ndjson")
    daemon.stop()
    screen, terminal = pty.openpty()

    subprocess.run([*daemon.command, "--downgrade"], stderr=terminal, stdout=subprocess.DEVNULL,
                   check=True, timeout=60)

    require_in("[#########################.....] 1000 of 1200 jobs", os.read(screen, 4096).decode())


@case("D17: the previous release can load every bundled plugin", ())
def _(daemon):
    files = [shutil.copy(file, daemon.place / "plugins")
             for file in daemon.build.glob("plugins/*.so")]
    daemon.command = ["env", f"XDG_DATA_HOME={daemon.place}", *daemon.command]
    daemon.start()
    wait_for("all plugins are on record",
             lambda: len(list(daemon.state.glob("modules/*.json"))) == len(files))
    daemon.stop()

    said = downgrade(daemon)

    require("cannot load the plugin" not in said, said)


if __name__ == "__main__":
    sys.exit(main())
