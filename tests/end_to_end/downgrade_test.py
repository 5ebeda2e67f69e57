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

CASES.clear()  # These were the cases of the imported files.

SQLITE_SCHEMA, POSTGRES_SCHEMA = 26, 13


def downgrade(daemon, *flags):
    ended = run_stepd(daemon, "--downgrade", *flags)
    require(ended.returncode == 0, ended.stdout + ended.stderr)
    require_in("stepd 1.4 can read all", ended.stdout)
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

    require_in("Install and start stepd 1.4", downgrade(daemon))
    require_in("Install and start stepd 1.4", run_stepd(daemon, "--downgrade").stdout)

    require_released_schema(daemon)
    if stores.on_postgres():
        require(stores.count_in_store(daemon, "host") == 0, "the killed host is still on record")
    daemon.start()
    every_record.finish(daemon, jobs)


@contextlib.contextmanager
def as_next_release(daemon):
    """Within this block, the daemon's program has three more migrations (see tests/next_schema)."""
    today = daemon.command
    daemon.command = [daemon.build / "bin/stepd-next-schema", *today[1:]]
    yield
    daemon.command = today


def schema_version(daemon):
    if stores.on_postgres():
        return int(stores.postgres_server().sql("SELECT schema_version FROM store"))
    with contextlib.closing(sqlite3.connect(daemon.state / "stepd.db")) as database:
        return database.execute("PRAGMA user_version").fetchone()[0]


@case("D17 N10: a newer schema is refused until its own release reverts it", **every_record.WITH)
def _(daemon):
    released = POSTGRES_SCHEMA if stores.on_postgres() else SQLITE_SCHEMA
    with as_next_release(daemon):
        jobs = every_record.fill(daemon)
        daemon.stop()
    newer = schema_version(daemon)

    for flags in ((), ("--downgrade",)):
        ended = run_stepd(daemon, *flags)
        require(ended.returncode == 1, f"it ended with {ended.returncode}: {ended.stdout}")
        require_in([f"schema version {newer}", "its `stepd --downgrade`"], ended.stderr)

    with as_next_release(daemon):
        require_in(f"will go back from version {newer} to {released}",
                   downgrade(daemon, "--dry-run"))
        require(schema_version(daemon) == newer, "the dry run has changed the schema")
        require_in(f"has gone back from version {newer} to {released}", downgrade(daemon))
        again = run_stepd(daemon, "--downgrade")
        require(again.returncode == 0 and "which is that of stepd 1.4" in again.stdout, again)

    require_released_schema(daemon)
    daemon.start()
    every_record.finish(daemon, jobs)


@case("D17 N10: a reverse step that fails leaves the store as it was")
def _(daemon):
    with as_next_release(daemon):
        daemon.start()
        job = submit(daemon, ("demo.noop",), "--wait").split()[0]
        daemon.stop()
        newer = schema_version(daemon)
        # The first reverse step drops the column, and the second misses its index.
        stores.edit_store(daemon, "INSERT INTO later VALUES (1, 'kept'); DROP INDEX later_id")

        require_in("later_id", refusal(daemon))

        require(schema_version(daemon) == newer, "the version has changed")
        require(stores.count_in_store(daemon, "later WHERE note = 'kept'") == 1, "the row is gone")
        daemon.start()
        wait_for_state(daemon, job, "succeeded")
        daemon.stop()
        stores.edit_store(daemon, f"PRAGMA user_version = {newer - 1}",
                          f"UPDATE store SET schema_version = {newer - 1}")
        require_in(["which no release has", "start this stepd once"], refusal(daemon))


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
    downgrade(daemon, "--dry-run")

    # A record without a checksum is valid, and its first byte is its format.
    stores.edit_store(
        daemon,
        "UPDATE step_blob SET bytes = x'7e', checksum = NULL;"
        "UPDATE job SET first_row = x'7d' WHERE word = 7; UPDATE subscription SET workflow = x'7c'",
        r"UPDATE step_blob SET bytes = '\x7e', checksum = NULL;"
        r"UPDATE journal SET bytes = '\x7d' WHERE number = 1 AND job IN"
        r" (SELECT id FROM job WHERE word = 7); UPDATE subscription SET workflow = '\x7c'")
    before = stores.dump(daemon)

    for flags in ((), ("--dry-run",)):
        require_in([loop, "checkpoint format 126 (1 unsettled", settled, "journal format 125",
                    "subscription heard of tenant default: definition format 124",
                    "was not changed", "stepctl job delete"], refusal(daemon, *flags))

    require(stores.dump(daemon) == before, "a refused downgrade has changed the store")


@case("D17: a missing or older store is refused and not migrated")
def _(daemon):
    require_in("holds no store" if stores.on_postgres() else "there are no jobs", refusal(daemon))
    daemon.start()
    daemon.stop()
    stores.edit_store(daemon, *stores.UNDO_LAST_MIGRATION)
    before = stores.dump(daemon)

    require_in(["already older than stepd 1.4", "start the stepd that"], refusal(daemon))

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
