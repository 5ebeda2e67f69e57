#!/usr/bin/env python3
"""Backups at an interval, their targets, and what stepd says when one is overdue."""

import contextlib
import json
import shutil
import subprocess
import sys

from case import (
    Skip, case, main, require, require_in, require_sqlite, small_disk, submit, wait_for,
    wait_for_state,
)
from stores import restore

BESIDE = "on the same device as the store"


@contextlib.contextmanager
def repeated_backups(daemon, folder, every="1s"):
    """Yields a function that returns what the command has said so far."""
    log = daemon.place / "backups.log"
    command = [daemon.build / "bin/stepctl", "--server", daemon.server, "backup", "--every", every,
               "--keep", "2", folder]
    with log.open("wb") as output, subprocess.Popen(command, stderr=output) as process:
        try:
            yield lambda: log.read_text("utf-8")
            require(process.poll() is None, f"it has ended: {log.read_text('utf-8')}")
        finally:
            process.kill()


def problems(daemon):
    return [each["kind"] for each in daemon.get("/v1/status")["problems"]]


def more_backups(said, count):
    wanted = said().count("wrote ") + count
    wait_for(f"{count} more backups", lambda: said().count("wrote ") >= wanted)


@case("X40: repeated backups outlast a restart and save the jobs of a lost disk")
def _(daemon):
    require_sqlite("SQLite backups")
    folder = daemon.place / "backups"
    folder.mkdir()

    with repeated_backups(daemon, folder) as said:
        wait_for("it waits for stepd", lambda: "no stepd answers" in said())
        daemon.start()
        wait_for("the first backup gets a warning", lambda: BESIDE in said())
        daemon.kill()
        daemon.start()
        job = submit(daemon, ("demo.noop",), "--wait").split()[0]
        more_backups(said, 2)
        daemon.kill()
        wait_for("two are kept", lambda: len(list(folder.iterdir())) == 2)

    require(said().count(BESIDE) == 1, said())
    with repeated_backups(daemon, folder, "1h") as said:
        wait_for("a restart keeps the interval", lambda: "the next backup is due in" in said())
    restore(daemon, max(folder.iterdir()))
    daemon.start()
    wait_for_state(daemon, job, "succeeded")


@case("X40 O5: an overdue backup is a problem once backups are scheduled")
def _(daemon):
    require_sqlite("SQLite backups")
    daemon.start()
    backup = ["backup", "--keep", "1", daemon.place]
    daemon.stepctl(*backup)
    daemon.stepctl(*backup, "--every", "1h", "--once")
    require(problems(daemon) == [], problems(daemon))

    daemon.stepctl(*backup, "--every", "100ms", "--once")
    daemon.stepctl(*backup)
    daemon.stop()
    daemon.start()

    wait_for("it is overdue", lambda: problems(daemon) == ["backup_overdue"])
    require_in("a backup is due every 100ms", daemon.stepctl("status", check=False).stdout)
    require_in('stepd_problems{kind="backup_overdue"} 1', daemon.ask("GET", "/metrics")[1])
    findings = json.loads(daemon.stepctl("--output", "json", "doctor").stdout)["findings"]
    require([it["code"] for it in findings if it["check"] == "backup"] == ["backup_overdue"],
            findings)
    daemon.stepctl(*backup, "--every", "0s")
    require(problems(daemon) == [], "the schedule has not ended")


@case("X40: a backup is not written below a share that has gone")
def _(daemon):
    require_sqlite("SQLite backups")
    share = daemon.place / "share"
    with small_disk(daemon, share):
        daemon.start()
        require_in(BESIDE, daemon.stepctl("backup", daemon.place / "near").stderr)
        with repeated_backups(daemon, share) as said:
            more_backups(said, 1)
            daemon.stop()
            subprocess.run(["umount", "--lazy", share], check=True)
            try:
                daemon.start()
                wait_for("it is noticed", lambda: f"{share} is not mounted" in said())
                require(not list(share.iterdir()), "a backup lies below the mount point")
            finally:
                subprocess.run(["mount", "-t", "tmpfs", "tmpfs", share], check=True)
            more_backups(said, 1)
        require(BESIDE not in said(), said())


@case("X40: a scheduled backup refuses a target that is missing or not mounted")
def _(daemon):
    require_sqlite("SQLite backups")
    daemon.start()
    share, table = daemon.place / "share", daemon.place / "fstab"
    for words, says in ((["--every", "1h", share], "--keep"),
                        (["--every", "hourly", "--keep", "1", share], "not a duration"),
                        (["--once", share], "--every"),
                        (["--every", "1h", "--keep", "1", share], "mount or create it")):
        refused = daemon.stepctl("backup", *words, check=False)
        require(refused.returncode != 0 and says in refused.stderr, refused)
    require(daemon.ask("POST", "/v1/backups/a:confirm?every=often")[0] == 400, "a bad interval")

    share.mkdir()
    table.write_text(f"nas:/backups {share} nfs nofail 0 0\n", "utf-8")
    # The command gets a table of its own, in a private mount namespace.
    with_table = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/fstab && "$@"', table]
    if not shutil.which("unshare") or subprocess.run([*with_table, "true"], check=False).returncode:
        raise Skip("this user may not make a mount namespace")
    for flags in ([], ["--once"]):
        refused = subprocess.run(
            [*with_table, daemon.build / "bin/stepctl", "--server", daemon.server, "backup",
             "--every", "1h", "--keep", "1", share, *flags],
            capture_output=True, text=True, check=False, timeout=60)
        require(refused.returncode == 1 and not list(share.iterdir()), refused)
        require_in(f"{share} is not mounted", refused.stderr)


if __name__ == "__main__":
    sys.exit(main())
