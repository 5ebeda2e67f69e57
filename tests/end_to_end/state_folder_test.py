#!/usr/bin/env python3
"""State folders that a daemon must not open."""

import json
import sqlite3
import subprocess
import sys

from case import (
    case, main, require, require_in, require_sqlite, step, submit, wait_for_state, wait_for_step,
)
from daemon import Daemon


def refusal_to_start(daemon):
    """What it says when it ends at once, which it must, with exit code 1."""
    before = len(daemon.log.read_text(encoding="utf-8")) if daemon.log.exists() else 0
    daemon.launch()
    code = daemon.exit_code()
    said = daemon.log.read_text(encoding="utf-8")[before:]
    require(code == 1, f"it ended with {code}, not 1, and said: {said}")
    return said


@case("D3: a second daemon on a state folder is refused and the first is unharmed")
def _(daemon):
    daemon.start()
    second = Daemon(daemon.build, daemon.place, daemon.command[-2:], daemon.place / "plugins")
    second.log = daemon.place / "second.log"

    require_in(str(daemon.state), refusal_to_start(second))

    wait_for_state(daemon, submit(daemon, ("demo.noop",)), "succeeded")
    require(daemon.stop() == 0, "the first did not end in good order")


@case("D7: a copied state folder with open jobs is refused until its original is given up")
def _(daemon):
    require_sqlite("the SQLite file")
    daemon.start()
    job = submit(daemon, ("demo.suspend", {"milliseconds": 600_000}))
    wait_for_step(daemon, job, "it", "suspended")
    daemon.stop()
    copied = Daemon(daemon.build, daemon.place / "copied", daemon.command[-2:],
                    daemon.place / "plugins")
    copied.place.mkdir()
    subprocess.run(["cp", "-a", daemon.state, copied.state], check=True)
    way_on = f"stepd --moved --state-dir {copied.state}"
    try:
        require_in(["is a copy", "(1)", way_on], refusal_to_start(copied))
        checked = subprocess.run([*copied.command, "--check-config"], capture_output=True,
                                 text=True, check=False)
        require_in("is a copy", checked.stderr)
        daemon.start()
        daemon.stop()

        subprocess.run([daemon.build / "bin/stepd", *way_on.split()[1:]], check=True,
                       capture_output=True)

        copied.start()
        copied.stepctl("job", "cancel", job)
        wait_for_state(copied, job, "cancelled")
    finally:
        copied.kill()


@case("D7: a copied state folder is refused while it has an active schedule")
def _(daemon):
    require_sqlite("the SQLite file")

    def copy(name):
        daemon.stop()
        copied = Daemon(daemon.build, daemon.place / name, daemon.command[-2:],
                        daemon.place / "plugins")
        copied.place.mkdir()
        subprocess.run(["cp", "-a", daemon.state, copied.state], check=True)
        daemon.start()
        return copied

    daemon.start()
    daemon.stepctl("apply", "-", given=json.dumps(
        {"kind": "schedule", "name": "bill", "cron": "0 0 1 1 *",
         "job": {"steps": [step("it", "demo.noop")]}}))
    require_in(["is a copy", "active schedules (1)", "--moved"], refusal_to_start(copy("active")))

    daemon.stepctl("schedule", "pause", "bill")
    paused = copy("paused")
    try:
        paused.start()
    finally:
        paused.kill()


EVERY_DISK_IS_NFS = """
#include <linux/magic.h>
int statfs(const char* path, long* type) { *type = NFS_SUPER_MAGIC; return 0; }
int statfs64(const char* path, long* type) { return statfs(path, type); }
"""


@case("D11: a state folder on NFS is refused before a store is created", ())
def _(daemon):
    require_sqlite("the SQLite file")
    library = daemon.place / "nfs.so"
    subprocess.run(["gcc", "-shared", "-fPIC", "-xc", "-", "-o", library], input=EVERY_DISK_IS_NFS,
                   text=True, check=True)
    daemon.command[:0] = ["env", f"LD_PRELOAD={library}", "ASAN_OPTIONS=verify_asan_link_order=0"]

    require_in([str(daemon.state), "is on NFS", "local disk"], refusal_to_start(daemon))

    require(not (daemon.state / "stepd.db").exists(), "a store was created")


@case("a damaged database is refused by name and left as it is")
def _(daemon):
    require_sqlite("the SQLite file")
    daemon.start()
    submit(daemon, ("demo.noop",), "--wait")
    daemon.stop()
    database = daemon.state / "stepd.db"
    damaged = b"\x00" * 100 + database.read_bytes()[100:]
    database.write_bytes(damaged)

    said = refusal_to_start(daemon)

    require_in([str(database), "damaged"], said)
    require(database.read_bytes() == damaged, "it wrote to the file that it refused")


@case("a database damaged behind its first page is given up with its name")
def _(daemon):
    require_sqlite("the SQLite file")
    daemon.start()
    jobs = "\n".join(json.dumps({"name": "n", "args": {"ballast": "A" * 2000}, "steps": [
        step("it", "demo.suspend", {"milliseconds": 600_000})]}) for _ in range(100))
    daemon.stepctl("job", "submit", "-", given=jobs)
    daemon.stop()
    database = daemon.state / "stepd.db"
    damaged = bytearray(database.read_bytes())
    for page in range(1, len(damaged) // 4096):
        damaged[page * 4096:page * 4096 + 64] = b"\xff" * 64
    database.write_bytes(damaged)

    require_in([str(database), "damaged"], refusal_to_start(daemon))


@case("a database of a newer schema is refused with both versions and left as it is")
def _(daemon):
    require_sqlite("the SQLite file")
    daemon.start()
    daemon.stop()
    database = sqlite3.connect(daemon.state / "stepd.db")
    (known,) = database.execute("PRAGMA user_version").fetchone()
    database.execute(f"PRAGMA user_version = {known + 1}")
    database.close()

    said = refusal_to_start(daemon)

    require_in([str(daemon.state / "stepd.db"), str(known), str(known + 1)], said)
    database = sqlite3.connect(daemon.state / "stepd.db")
    require(database.execute("PRAGMA user_version").fetchone() == (known + 1,), "it was changed")
    database.close()


if __name__ == "__main__":
    sys.exit(main())
