#!/usr/bin/env python3
"""Backups of a daemon that runs, what comes of putting them back, and the doctor."""

import contextlib
import json
import shutil
import sqlite3
import subprocess
import sys

from case import (
    Daemon, case, deeds, main, require, require_in, require_sqlite, run_stepd, small_disk, step,
    submit, wait_for, wait_for_state, wait_for_step,
)


def elsewhere(daemon, name):
    (daemon.place / name).mkdir()
    return Daemon(daemon.build, daemon.place / name, [], daemon.place / "plugins")


def change(file, sql):
    with contextlib.closing(sqlite3.connect(file, isolation_level=None)) as database:
        return database.execute(sql).fetchall()


@case("X37 X38: a backup made amid work goes on elsewhere once somebody says so",
      plugins=("demo", "wait"))
def _(daemon):
    require_sqlite("SQLite backups")
    daemon.start()
    daemon.stepctl("token", "add", "ann", "--role", "read")
    saga = submit(daemon, {"steps": [step("do", "demo.undoable", {"note": "it"}),
                                     step("ask", "wait.event", {"key": "never"})]})
    wait_for_step(daemon, saga, "ask", "suspended")
    busy = {"steps": [step(f"s{number}", "wait.sleep", {"time": "100ms"}) for number in range(20)]}
    daemon.stepctl("job", "submit", "-", given=(json.dumps(busy) + "\n") * 30)
    backup = daemon.place / "backup"
    daemon.stepctl("backup", backup)
    submit(daemon, ("demo.noop",))
    require_in("the last backup was made at", daemon.stepctl("doctor").stdout)
    require(backup.stat().st_mode & 0o077 == 0, "others may read the backup")
    daemon.kill()

    (daemon.place / "plugins/demo.so").unlink()  # its build is in the backup
    copy = elsewhere(daemon, "copy")
    require_in("stepd --moved", run_stepd(copy, "--restore", backup).stdout)
    require_in("would run twice", run_stepd(copy).stderr)
    require(change(copy.state / "stepd.db", "SELECT epoch > 1e6 FROM host") == [(1,)], "old epoch")
    require(run_stepd(copy, "--moved").returncode == 0, "it cannot be taken over")
    try:
        copy.start()
        copy.stepctl("job", "cancel", saga)
        wait_for_state(copy, saga, "cancelled")
        require_in("undid it", copy.log.read_text())
        wait_for("all are done", lambda: copy.get("/v1/status")["jobs"] == {
            "succeeded": 30, "cancelled": 1})
        require_in("revoked", copy.stepctl("token", "list").stdout)
        require(deeds(copy, "add_token") and deeds(copy, "restore"), "the audit is not whole")
        copy.stepctl("doctor")
    finally:
        copy.kill()


@case("X38: what is no whole backup is refused and nothing is written over")
def _(daemon):
    require_sqlite("SQLite backups")
    daemon.start()
    backup, bad = daemon.place / "backup", daemon.place / "bad"
    daemon.stepctl("backup", backup)
    whole = backup.read_bytes()

    require_in("already exists", daemon.stepctl("backup", backup, check=False).stderr)
    require_in("is in use", run_stepd(daemon, "--restore", backup).stderr)
    daemon.stop()
    require_in("is not overwritten", run_stepd(daemon, "--restore", backup).stderr)
    copy = elsewhere(daemon, "copy")
    for content in (b"", whole[:-4096], whole[:9000] + bytes([whole[9000] ^ 1]) + whole[9001:]):
        bad.write_bytes(content)
        require_in("is cut off, damaged or no backup", run_stepd(copy, "--restore", bad).stderr)
        require([each.name for each in copy.state.iterdir()] == ["stepd.lock"], "something is left")
    shutil.copy(backup, copy.state / "stepd.db")
    require_in("is a backup", run_stepd(copy).stderr)


@case("X38: a backup is put back from a pipe")
def _(daemon):
    require_sqlite("SQLite backups")
    daemon.start()
    submit(daemon, ("demo.noop",), "--wait")
    backup, copy = daemon.place / "backup", elsewhere(daemon, "copy")
    daemon.stepctl("backup", backup)

    subprocess.run([*copy.command, "--restore", "-"], input=backup.read_bytes(), check=True)

    require(change(copy.state / "stepd.db", "SELECT count(*) FROM job") == [(1,)], "no job")


@case("X37: a backup has nothing of a job that was removed")
def _(daemon):
    require_sqlite("SQLite backups")
    daemon.start()
    job = submit(daemon, {"args": {"note": "forget me " * 9000}, "steps": [step("a", "demo.noop")]})
    wait_for_state(daemon, job, "succeeded")
    daemon.stepctl("backup", daemon.place / "with")
    daemon.ask("DELETE", f"/v1/jobs/{job}")

    daemon.stepctl("backup", daemon.place / "without")

    require([b"forget me" in (daemon.place / name).read_bytes() for name in ("with", "without")]
            == [True, False], "it is not in the first alone")


@case("X37: a backup to a full disk says so and leaves nothing but a line in the audit")
def _(daemon):
    require_sqlite("SQLite backups")
    with small_disk(daemon, daemon.place / "small", "64k"):
        daemon.start()
        refused = daemon.stepctl("backup", daemon.place / "small/backup", check=False)

        require(refused.returncode == 1, "it says that it went well")
        require_in("make room there", refused.stderr)
        require(not list((daemon.place / "small").iterdir()), "half a backup is left")
        require(deeds(daemon, "back_up")[0]["outcome"] == "no_room_for_backup", "not in the audit")
        with open("/dev/full", "wb") as full:
            subprocess.run([daemon.build / "bin/stepctl", "--server", f"unix:{daemon.socket}",
                            "backup", "-"], stdout=full, stderr=subprocess.DEVNULL, check=False)
        require(len(deeds(daemon, "back_up")) == 2, "it was not asked for")
        require_in("no backup has been made", daemon.stepctl("doctor").stdout)


@case("X39: the doctor finds each ill that is planted and none in a healthy folder")
def _(daemon):
    require_sqlite("the SQLite file")
    daemon.start()
    submit(daemon, ("demo.noop",), "--wait")
    wait_for_state(daemon, submit(daemon, ("image.resize",)), "waiting")
    require_in("jobs wait for the step type image.resize", daemon.stepctl("doctor").stdout)
    (daemon.place / "plugins/broken.so").write_text("no plugin")
    wait_for("it is found", lambda: "broken.so" in daemon.stepctl("doctor", check=False).stdout,
             interval=0.5)
    require(daemon.stepctl("--output", "json", "doctor", check=False).returncode == 1, "no fault")
    daemon.stop()
    require(run_stepd(daemon, "--doctor").returncode == 0, "a healthy folder has a fault")

    for number, (file, sql, says) in enumerate((
            ("stepd.db", "DELETE FROM job WHERE word = 7", "counted as succeeded, and 0 are"),
            ("stepd.db", "DELETE FROM backlog", "lists 0 of the 1 waits for a step type"),
            ("stepd.db", "UPDATE job SET first_row = x'ff' WHERE word < 7", "is damaged"),
            ("stepd.db", "UPDATE job SET first_row = x'7e' WHERE word < 7", "cannot be read"),
            ("stepd.db", "UPDATE job SET accepted_at = accepted_at + 3600000000", "NTP"),
            ("access.db", "UPDATE audit SET actor = 'bob'", "has been changed"),
            ("stepd.db", None, "stepd --restore"))):
        ill = elsewhere(daemon, f"ill-{number}")
        shutil.copytree(daemon.state, ill.state)
        if sql:
            change(ill.state / file, sql)
        else:
            with (ill.state / file).open("r+b") as pages:
                pages.seek(-4096, 2)
                pages.write(b"\xff" * 4096)
        found = run_stepd(ill, "--doctor")
        require(found.returncode == 1 and says in found.stdout, f"{sql}: {found}")
    (daemon.place / "plugins").chmod(0o777)
    require_in("chmod go-w", run_stepd(daemon, "--doctor").stdout)


if __name__ == "__main__":
    sys.exit(main())
