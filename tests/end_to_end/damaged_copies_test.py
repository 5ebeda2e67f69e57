#!/usr/bin/env python3
"""Copies, dumps and backups that are damaged, and the checks that keep them from being served."""

import hashlib
import shutil
import subprocess
import sys

from case import (
    Skip, case, main, require, require_in, require_sqlite, run_stepd, step, submit, wait_for_state,
)
from postgres import postgres_program
import stores

PLUGINS = ("demo", "wait")
WAITING = {"args": {"cents": 1250000}, "steps": [step("it", "wait.event", {"key": "go"})]}
PAGE = 4096


def store_with(daemon, job=WAITING, state="waiting"):
    daemon.start()
    job = submit(daemon, job)
    wait_for_state(daemon, job, state)
    backup = stores.back_up(daemon)
    daemon.stop()
    return job, backup


def replace_by_copy(daemon):
    daemon.state.rename(daemon.place / "original")
    shutil.copytree(daemon.place / "original", daemon.state, ignore=lambda *_: ["stepd.sock"])
    return daemon.state / "stepd.db"


def with_broken_index(database):
    """Wipes the page that has the jobs' keys, which no start reads."""
    at = database.rindex(b"order-17") // PAGE * PAGE
    return database[:at] + bytes(PAGE) + database[at + PAGE:]


def with_sha256(database):
    return database + hashlib.sha256(database).hexdigest().encode()


def require_refused(daemon, says, *flags):
    ended = run_stepd(daemon, *flags)
    require(ended.returncode == 1, f"{flags} is accepted: {ended.stderr}")
    require_in([*says, "is damaged", "--accept-damage"], ended.stderr)


def require_accepted_with_warning(daemon, *flags):
    ended = run_stepd(daemon, *flags)
    require(ended.returncode == 0, ended.stderr)
    require_in("the store has damage", ended.stderr)


@case("D18: a copy with a damaged page is not taken over or started", PLUGINS)
def _(daemon):
    require_sqlite("the pages of the SQLite file")
    store_with(daemon, {"key": "order-17", "steps": [step("it", "demo.noop")]}, "succeeded")
    file = replace_by_copy(daemon)
    intact = file.read_bytes()
    file.write_bytes(with_broken_index(intact))

    require_refused(daemon, [], "--moved")
    require_refused(daemon, [str(daemon.state)])

    require(file.read_bytes() == with_broken_index(intact), "the refused copy has changed")
    file.write_bytes(intact)
    daemon.start()


@case("D18: a copy that lacks its newest commits or its tokens is not taken over", PLUGINS)
def _(daemon):
    require_sqlite("the files of a state folder")
    store_with(daemon)
    daemon.start()
    submit(daemon, WAITING)
    daemon.kill()
    replace_by_copy(daemon)

    (daemon.state / "stepd.db-wal").unlink()
    require_refused(daemon, ["commits are missing"], "--moved")

    for name in ("stepd.db", "stepd.db-wal"):
        shutil.copy(daemon.place / "original" / name, daemon.state)
    for file in daemon.state.glob("access.db*"):
        file.write_bytes(b"")
    require_refused(daemon, ["access.db: it is empty"], "--moved")


@case("D18: a copy with a damaged record is taken over only on request", PLUGINS)
def _(daemon):
    job, backup = store_with(daemon)
    if stores.on_postgres():
        stores.restore_dump(daemon, backup)
        stores.edit_store(daemon, "UPDATE journal SET bytes = set_byte(bytes, 1, "
                                  "get_byte(bytes, 1) # 1) WHERE number = 0")
    else:
        file = replace_by_copy(daemon)
        file.write_bytes(file.read_bytes().replace(b"1250000", b"9250000"))

    require_refused(daemon, [job], "--moved")

    require_in("--moved", run_stepd(daemon).stderr)
    require_accepted_with_warning(daemon, "--moved", "--accept-damage")
    daemon.start()
    require_in(job, daemon.stepctl("doctor", check=False).stdout)


@case("D18: a backup with a damaged page is refused and one with a damaged record warns", PLUGINS)
def _(daemon):
    require_sqlite("SQLite backups")
    _, backup = store_with(daemon, WAITING | {"key": "order-17"})
    database = backup.read_bytes()[:-64]
    stores.remove_store(daemon)

    backup.write_bytes(with_sha256(with_broken_index(database)))
    require_refused(daemon, [], "--restore", backup)
    require([each.name for each in daemon.state.iterdir()] == ["stepd.lock"], "something is left")

    backup.write_bytes(with_sha256(database.replace(b"1250000", b"9250000")))
    require_accepted_with_warning(daemon, "--restore", backup)
    require(run_stepd(daemon, "--moved").returncode == 0, "the restored backup is refused")


@case("D18: a dump that was restored in part is not taken over", PLUGINS)
def _(daemon):
    if not stores.on_postgres():
        raise Skip("not on SQLite: it is about pg_restore")
    job, dump = store_with(daemon)
    stores.restore_dump(daemon, dump, "--section=pre-data", "--section=data")
    require_refused(daemon, ["is missing, as after an interrupted restore"], "--moved")
    subprocess.run([postgres_program("pg_restore"), "--section=post-data", "--dbname",
                    stores.postgres_server().url, dump], check=True)
    stores.edit_store(daemon, "DELETE FROM job")
    require_refused(daemon, ["1 jobs are counted, and 0 are there"], "--moved")
    stores.edit_store(daemon, "DROP INDEX job_key_name")
    require_refused(daemon, ["the index job_key_name is missing"], "--moved")

    stores.restore(daemon, dump)

    daemon.start()
    wait_for_state(daemon, job, "waiting")


if __name__ == "__main__":
    sys.exit(main())
