"""Finishes the instances and jobs that tests/released/upgrade/make_wallets has left under way.

make_wallets calls `finish` with the release itself, and records the result for the tests.
"""

import json
from pathlib import Path
from typing import Any

import released_flows as flows
from case import (
    SETTLED, Daemon, require, require_in, require_sqlite, run_stepd, shown, step, submit, wait_for,
    wait_for_state,
)
from postgres import Postgres
from raw_worker import RawWorker
from released_instances import TREE, worker

QUICKLY = {"initial": "1ms", "max": "1ms"}
# Neither this job nor its worker states `defaults` or a number of attempts.
FAILING = {"name": "failing", "steps": [
    step("charge", "shop.charge", {"failures": 100}, retry=QUICKLY)]}


def send(daemon: Daemon, name: str, key: str, item: str) -> None:
    daemon.stepctl("instance", "send", "shop.wallet", name, key, "--data", json.dumps(item),
                   "--id", f"{name}-{item}")


def reply(daemon: Daemon, name: str, item: str) -> str:
    return daemon.stepctl("message", "reply", f"{name}-{item}", "--wait", "1m").stdout


def exporter(daemon: Daemon) -> RawWorker:
    """No SDK shows a call's lease, in which the step's `outage` takes effect."""
    return RawWorker(daemon.socket, {"files.export": {}}, keeps_calls=True, call_leases=True).join()


def order(key: str) -> dict[str, Any]:
    return {"key": key, "idempotency": "key", "steps": [
        step("go", "wait.event", {"key": key}), step("write", "ledger.write", {"note": key})]}


def finish(daemon: Daemon, tree: Path, server: Postgres | None) -> dict[str, Any]:
    """Starts the daemon on the unpacked store, and returns what each job does from then on.

    Both wallets have bought a lamp, continued as new, refused a yacht, committed a table and only
    reserved a rug. Bob's has not read three more events, and his parcel has three of five items.
    """
    flows.start_restored(daemon, server)
    jobs = json.loads((daemon.place / "jobs.json").read_text("utf-8"))
    refused = daemon.stepctl("message", "reply", "ann-yacht", check=False)
    require(refused.returncode != 0 and "no yacht left" in refused.stderr, refused)
    # No worker runs yet, so only the stored commit can protect the table.
    daemon.stepctl("job", "cancel", jobs["ann"])
    wait_for_state(daemon, jobs["ann"], "cancelled")
    undone = [(phase, args["note"]) for phase, _, args in flows.calls_in(daemon)["ann"]]
    require(undone == [("compensate", "ann rug")], undone)

    raw = exporter(daemon)
    daemon.stepctl("event", "send", "outage")
    call = raw.take("call")
    require(call["lease_ms"] == 27_000, f"the lease is not the outage of 17 s plus 10 s: {call}")
    raw.answer(call)
    raw.leave()

    require(submit(daemon, order("order-17")) == jobs["order-17"], "the key has made another job")
    # This job is new to the store, as after a restore. Its keys must be those of the release.
    jobs["order-18"] = submit(daemon, order("order-18"))
    with worker(daemon, tree, "wallets.py"):
        for key in ("attempts", "order-17", "order-18"):
            daemon.stepctl("event", "send", key)
        require_in("lamp table rug vase bed", reply(daemon, "bob", "bed"))
        outcomes = {name: flows.outcome_of(daemon, job) for name, job in jobs.items()}

    require(outcomes["parcel"]["output"] == ["lamp", "table", "rug", "vase", "bed"], outcomes)
    charge = shown(daemon, jobs["attempts"])["steps"][-1]
    require(charge["attempts"] == 20, charge)
    return {"outcomes": outcomes, "calls": flows.calls_in(daemon)}


def require_same_end(daemon: Daemon, commit: str, server: Postgres | None = None) -> None:
    """The jobs end as with the release, after the same calls with the same idempotency keys."""
    if not server:
        require_sqlite("a released SQLite file")
    flows.unpack(flows.ARCHIVES / f"{commit}-wallets.tar.xz", daemon.place,
                 "postgres" if server else "sqlite")
    told = json.loads((daemon.place / "told.json").read_text("utf-8"))

    flows.require_same_jobs(finish(daemon, TREE, server), told)
    # The release would start Ann's cancelled wallet without its balance (I17).
    refused = run_stepd(daemon, "--downgrade", "--dry-run")
    require_in("a wait for a resume (1)", refused.stdout + refused.stderr)
    daemon.stepctl("instance", "reset", "shop.wallet", "ann")
    flows.require_way_back(daemon)


def require_stored_attempts(daemon: Daemon, server: Postgres | None = None) -> None:
    """Starts the job that make_attempts has left delayed, and submits the same job again."""
    if not server:
        require_sqlite("a released SQLite file")
    flows.unpack(flows.ARCHIVES / "f56e7377-attempts.tar.xz", daemon.place,
                 "postgres" if server else "sqlite")
    flows.start_restored(daemon, server)
    stored, = daemon.stepctl("-q", "job", "list", "--name", "failing").stdout.split()

    with worker(daemon, TREE, "wallets.py"):
        wait_for("the worker has connected", lambda: daemon.get("/v1/workers")["workers"])
        daemon.stepctl("job", "retry", stored)
        attempts = [wait_for_state(daemon, job, *SETTLED)["steps"][0]["attempts"]
                    for job in (stored, submit(daemon, FAILING))]

    require(attempts == [5, 20], f"the stored and the new job have made {attempts} attempts")
    flows.require_way_back(daemon)
