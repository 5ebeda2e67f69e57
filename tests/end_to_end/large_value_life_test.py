#!/usr/bin/env python3
"""Large values live and die with their job: retention, erasure, backups, moves and downgrades."""

import json
import sys

from case import (case, main, require, require_in, require_sqlite, run_stepd, shown, step, submit,
                  wait_for, wait_for_state)
from postgres import Cluster
import stores

PLUGINS = ("demo", "wait")
HERS, HIS = "917355017", "828466018"


def long_text(marker):
    """Returns 200 kB, of which no two pieces are alike."""
    return " ".join(f"{marker}-{number}" for number in range(13_000))


def greeting(marker, *before, **more):
    """The job's arguments and its output are both large."""
    return {"args": {"name": long_text(marker)}, **more, "steps": [
        *before, step("greet", "demo.greet", {"name": {"$ref": "/args/name"}})]}


def waiting(daemon):
    job = submit(daemon, greeting(HERS, step("go", "wait.event", {"key": "go"})))
    wait_for_state(daemon, job, "waiting")
    return job


def require_greeted(daemon, job, marker=HERS):
    output = wait_for_state(daemon, job, "succeeded")["steps"][-1]["output"]
    require(long_text(marker) in json.dumps(output), f"the output is {output!r:.200}")


def finish(daemon, job):
    daemon.start()
    daemon.stepctl("event", "send", "go")
    require_greeted(daemon, job)


def rows_of_values(daemon):
    return sum(stores.count_in_store(daemon, table)
               for table in ("piece", "piece_owner", "piece_link"))


@case("Z3 D5: a rerun outlives its origin and retention leaves no piece", PLUGINS)
def _(daemon):
    daemon.start()
    origin = submit(daemon, greeting(HERS, step("first", "demo.greet", {"name": long_text(HIS)})))
    require_greeted(daemon, origin)
    rerun = daemon.stepctl("-q", "job", "rerun", origin, "--from", "greet").stdout.strip()
    require_greeted(daemon, rerun)

    daemon.stepctl("job", "delete", origin)
    wait_for("the sweep is over",
             lambda: not stores.count_in_store(daemon, "piece_owner WHERE released"))

    require_greeted(daemon, rerun)
    require(long_text(HIS) in json.dumps(shown(daemon, rerun)["steps"][0]["output"]),
            "the output that the rerun has kept is gone")
    require(rows_of_values(daemon) > 0, "no value was stored in pieces")

    daemon.stop()
    (daemon.place / "stepd.toml").write_text('[retention]\nsucceeded = "1s"\n', encoding="utf-8")
    daemon.start()

    wait_for("no piece is left", lambda: rows_of_values(daemon) == 0)


@case("Z3 D15: an erasure leaves nothing of a large value and keeps another's", PLUGINS)
def _(daemon):
    daemon.start()
    hers, his = (submit(daemon, greeting(marker, tags={"customer": name}))
                 for marker, name in ((HERS, "C-17"), (HIS, "C-18")))
    require_greeted(daemon, hers)
    require_greeted(daemon, daemon.stepctl("-q", "job", "rerun", hers, "--again").stdout.strip())
    require_greeted(daemon, his, HIS)
    require(HERS.encode() in stores.store_contents(daemon), "the search finds nothing")

    daemon.stepctl("erase", "--yes", "--tag", "customer=C-17")

    if stores.on_postgres():
        stores.edit_store(daemon, "VACUUM FULL")
    require(HERS.encode() not in stores.store_contents(daemon), "her value is still there")
    require_greeted(daemon, his, HIS)


@case("Z3 X38: a restored job has its large value and a damaged piece is found", PLUGINS)
def _(daemon):
    daemon.start()
    job = waiting(daemon)
    backup = stores.back_up(daemon)
    daemon.stop()

    stores.restore(daemon, backup)
    if not stores.on_postgres():
        require(run_stepd(daemon, "--compact").returncode == 0, "it cannot be compacted")

    finish(daemon, job)
    daemon.stop()
    stores.edit_store(daemon, "UPDATE piece SET checksum = checksum + 1")
    examined = run_stepd(daemon, "--doctor", "--deep")
    require_in(f"job {job}: a stored value of", examined.stdout + examined.stderr)


@case("Z3: a large value moves to PostgreSQL with its job and goes with it there", PLUGINS)
def _(daemon):
    require_sqlite("the move from SQLite")
    daemon.start()
    job = waiting(daemon)
    daemon.kill()

    with Cluster(daemon) as cluster:
        moved = run_stepd(daemon, "--move-jobs", cluster.server.url)
        require(moved.returncode == 0, moved.stdout + moved.stderr)
        daemon.command += ["--store", cluster.server.url]

        finish(daemon, job)
        daemon.stepctl("job", "delete", job)
        wait_for("no piece is left",
                 lambda: cluster.server.sql("SELECT count(*) FROM piece") == "0")


@case("Z3 D17: a job with a large value bars the way back until it is deleted", PLUGINS)
def _(daemon):
    daemon.start()
    job = submit(daemon, greeting(HERS, name="letter"))
    require_greeted(daemon, job)
    daemon.stop()

    refused = run_stepd(daemon, "--downgrade")

    require(refused.returncode == 1, refused.stdout)
    require_in(['jobs "letter" of tenant default: a value of 32 KiB or more', job,
                "stepctl job delete"], refused.stdout + refused.stderr)
    daemon.start()
    require_greeted(daemon, job)
    daemon.stepctl("job", "delete", job)
    daemon.stop()
    gone_back = run_stepd(daemon, "--downgrade")
    require(gone_back.returncode == 0, gone_back.stdout + gone_back.stderr)


if __name__ == "__main__":
    sys.exit(main())
