#!/usr/bin/env python3
"""Moving a SQLite store into PostgreSQL: whole, interrupted, refused and taken back."""

import contextlib
import json
import sqlite3
import subprocess
import sys

import every_record
import notes_plugin
import stores
from case import (CASES, case, main, require, require_in, require_in_time, run_stepd, shown, step,
                  submit, wait_for, wait_for_state)
from postgres import PASSWORD, Cluster, Proxy
from released_states import top_up, wallet_worker
from released_test import WITH, open_whole

CASES.clear()  # those of released_test


def succeed(daemon, *flags):
    ended = run_stepd(daemon, *flags)
    require(ended.returncode == 0, ended.stdout + ended.stderr)
    require(PASSWORD not in ended.stdout + ended.stderr, "it shows the password")


def refused(daemon, parts, *flags):
    ended = run_stepd(daemon, *flags)
    require(ended.returncode != 0, f"{flags} is accepted")
    require_in(parts, ended.stdout + ended.stderr)
    require(PASSWORD not in ended.stdout + ended.stderr, "it shows the password")


def in_sqlite(daemon, query):
    with contextlib.closing(sqlite3.connect(daemon.state / "stepd.db")) as store:
        return store.execute(query).fetchone()[0]


def is_marked(daemon):
    return in_sqlite(daemon, "SELECT count(*) FROM sqlite_schema WHERE name = 'move_mark'") == 1


def objects_in(server):
    return int(server.sql("SELECT (SELECT count(*) FROM pg_class WHERE relnamespace = n) +"
                          "(SELECT count(*) FROM pg_proc WHERE pronamespace = n)"
                          "FROM (SELECT 'public'::regnamespace AS n) AS schema"))


def move_released(daemon, version):
    """All that released_test.py asks of the folder, with a move before the start."""
    with Cluster(daemon) as cluster:
        start = daemon.start

        def move_and_start():
            succeed(daemon, "--move-jobs", cluster.server.url)
            daemon.command += ["--store", cluster.server.url]
            start()

        daemon.start = move_and_start
        open_whole(daemon, version)
        require_in("postgresql", daemon.get("/v1/status")["storage"]["backend"])


@case("move: a folder of schema version 6 goes on in PostgreSQL", **WITH)
def _(daemon):
    move_released(daemon, 6)


@case("move: a folder of schema version 15 goes on with sagas and permits and schedules", **WITH)
def _(daemon):
    move_released(daemon, 15)


def everything_listed(daemon):
    lists = ("jobs?limit=1000", "messages", "events", "dead-letters", "sagas", "subscriptions",
             "tenants", "tokens")
    return {path: daemon.get(f"/v1/{path}") for path in lists}


@case("A11: a killed store moves with its keys and goes on", ("demo",), notes_plugin.CONFIG)
def _(daemon):
    notes_plugin.start(daemon)
    parent = submit(daemon, ("notes.act", {"what": "parent"}))
    for kind, what in (("notes.start", None), ("notes.say", "refuse")):
        notes_plugin.publish(daemon, kind, what)
    notes_plugin.dead_letters(daemon, 1)
    needy = submit(daemon, {"name": "needy", "steps": [
        step("a", "wait.event", {"key": "other"}, after=[]), step("b", "no.such", after=[])]})
    large = submit(daemon, ("demo.greet", {"name": "x" * 100_000}), "--wait").split()[0]
    submit(daemon, ("demo.noop", {}), "--tenant", "acme", "--wait")
    daemon.stepctl("message", "publish", "nobody.hears", "{}", "--correlation", "c" * 200)
    for number in range(5):  # more than one statement carries
        daemon.ask("POST", "/v1/events", json.dumps({"key": "big", "data": str(number) * 900_000}))
    daemon.stepctl("token", "add", "ann", "--role", "read", "--tenant", "acme")
    noop = json.dumps({"name": "many", "steps": [step("it", "demo.noop")]})
    daemon.ask("POST", "/v1/jobs:batch", "\n".join([noop] * 510), "application/x-ndjson")
    wait_for("more than a page of jobs", lambda: len(
        daemon.get("/v1/jobs?name=many&state=succeeded&limit=1000")["jobs"]) == 510, interval=0.5)
    for job in (parent, needy):
        wait_for_state(daemon, job, "waiting")
    before = everything_listed(daemon) | {"large": shown(daemon, large)}
    daemon.kill()

    with Cluster(daemon) as cluster:
        server = cluster.server
        succeed(daemon, "--move-jobs", server.url)
        epoch, lineage = (in_sqlite(daemon, f"SELECT {name} FROM host")
                          for name in ("epoch", "lineage"))
        require(server.sql(f"SELECT min(number) > {epoch} FROM commit_log") == "t", "tokens fall")
        daemon.command += ["--store", server.url]
        daemon.start()

        after = everything_listed(daemon) | {"large": shown(daemon, large)}
        for path, listed in before.items():
            require(after[path] == listed, f"{path}: {listed!r:.2000} is now {after[path]!r:.2000}")
        require(server.sql("SELECT lineage FROM store") == str(lineage), "another lineage")
        daemon.stepctl("event", "send", "go")
        wait_for_state(daemon, parent, "succeeded")
        keys = {note["key"] for note in notes_plugin.noted(daemon, "parent", 2)}
        require(len(keys) == 1, f"the idempotency key has changed: {keys}")
        daemon.stepctl("audit", "verify")


# These rows are left by the expiry of large jobs and message ids, or by a saga that observes.
# large_value_life_test.py moves real pieces.
RARE_ROWS = """
INSERT INTO removed_parent VALUES (1); INSERT INTO removed_body_parent VALUES (2);
INSERT INTO expired_id VALUES (3, 1);
INSERT INTO piece VALUES (4, zeroblob(32), 0, x'00');
INSERT INTO piece_owner VALUES (4, 'default', NULL, 0); INSERT INTO piece_link VALUES (5, 4);
INSERT INTO observed SELECT saga, 'site.bye', 'ann', tenant, job FROM instance"""


@case("move: every kind of record and definition goes on in PostgreSQL", **every_record.WITH)
def _(daemon):
    jobs = every_record.fill(daemon)
    kinds = {*daemon.get("/v1/definition.schema.json")["properties"]["kind"]["enum"],
             "function", "worker", "instance"}
    with wallet_worker(daemon):
        wait_for_state(daemon, top_up(daemon, "ann", 5), "succeeded")
    before = everything_listed(daemon)
    daemon.kill()
    stores.edit_store(daemon, RARE_ROWS)
    tables = in_sqlite(daemon, "SELECT group_concat(name) FROM sqlite_schema WHERE type = 'table'")
    empty = {name for name in tables.split(",") if not stores.count_in_store(daemon, name)}
    # The folder of schema version 15 has bundles.
    require(empty <= {"bundle", "unfiled"}, f"every_record.py leaves these tables empty: {empty}")
    stored = in_sqlite(daemon, "SELECT group_concat(DISTINCT kind) FROM definition")
    require(set(stored.split(",")) == kinds, stored)

    with Cluster(daemon) as cluster:
        succeed(daemon, "--move-jobs", cluster.server.url)

        require(cluster.server.sql("SELECT count(DISTINCT kind) FROM definition")
                == str(len(kinds)), "a kind of definition is lost")
        daemon.command += ["--store", cluster.server.url]
        daemon.start()
        require(everything_listed(daemon) == before, "the lists differ")
        every_record.finish(daemon, jobs)


def waiting_job(daemon):
    daemon.start()
    daemon.stepctl("token", "add", "ann", "--role", "read")
    job = submit(daemon, ("wait.event", {"key": "go"}))
    wait_for_state(daemon, job, "waiting")
    daemon.stop()
    return job


def finish(daemon, job):
    daemon.start()
    daemon.stepctl("event", "send", "go")
    wait_for_state(daemon, job, "succeeded")


@case("move: cut off at any statement it leaves one store and can be repeated", ("wait",))
def _(daemon):
    job = waiting_job(daemon)
    with Cluster(daemon) as cluster:
        server = cluster.server
        proxy = cluster.enter(Proxy(server))

        def cut_off(command, statement, deliver=False):
            sprung = proxy.cut_at(statement, deliver)
            refused(daemon, "PostgreSQL", command, proxy.url)
            require_in_time(sprung.wait(10), f"{command} sends no {statement}")

        cut_off("--move-jobs", b"BEGIN")
        require(not is_marked(daemon), "it is marked for a database that was never reached")
        for statement in (b"CREATE TABLE", b"INTO journal", b"INTO audit", b"INTO commit_log",
                          b"FROM subscription", b"COMMIT\0"):
            cut_off("--move-jobs", statement)
            require(is_marked(daemon) and objects_in(server) == 0, f"after {statement}")
        refused(daemon, ["being moved", "--move-jobs"])
        refused(daemon, "--move-jobs", "--store", server.url)
        require(objects_in(server) == 0, "a host has created an empty store")

        cut_off("--move-jobs", b"COMMIT\0", deliver=True)
        wait_for("the commit", lambda: objects_in(server) > 0)
        cut_off("--take-back-jobs", b"DROP ")
        cut_off("--take-back-jobs", b"COMMIT\0")
        require(is_marked(daemon) and objects_in(server) > 0, "it is half taken back")
        cut_off("--take-back-jobs", b"COMMIT\0", deliver=True)
        wait_for("the commit", lambda: objects_in(server) == 0)
        require(is_marked(daemon), "the mark has gone before the answer")
        succeed(daemon, "--take-back-jobs", server.url)

        with subprocess.Popen([*daemon.command, "--move-jobs", server.url],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as mover:
            wait_for("the mark", lambda: is_marked(daemon))
            mover.kill()
        for _ in range(2):
            succeed(daemon, "--move-jobs", server.url)
        daemon.command += ["--store", server.url]
        finish(daemon, job)


@case("move: it is taken back until a host has joined and refuses wrong targets", ("wait",))
def _(daemon):
    with Cluster(daemon) as cluster:
        server = cluster.server
        url, other = server.url, server.new_database("other")
        refused(daemon, "no jobs", "--move-jobs", url)
        job = waiting_job(daemon)
        refused(daemon, "password", "--move-jobs", server.url_of(password="wrong"))
        succeed(daemon, "--move-jobs", url)
        refused(daemon, ["were moved to PostgreSQL", "--store", "--take-back-jobs"])
        for command in ("--move-jobs", "--take-back-jobs", "--store"):
            refused(daemon, "/stepd", command, other)

        succeed(daemon, "--take-back-jobs", url)
        require(objects_in(server) == 0, "the schema is not empty")
        finish(daemon, job)
        refused(daemon, "in use", "--move-jobs", url)
        daemon.stop()

        stranger = cluster.add(url=other)
        stranger.start()
        refused(daemon, "already holds", "--move-jobs", other)
        require(not is_marked(daemon), "a refused move has marked the folder")

        miscount = "UPDATE word SET jobs = jobs + {} WHERE code = 7"
        stores.edit_store(daemon, miscount.format(1))
        refused(daemon, ["differs", "numbers of jobs"], "--move-jobs", url)
        require(objects_in(server) == 0, "a copy that differs is stored")
        stores.edit_store(daemon, miscount.format(-1))

        succeed(daemon, "--move-jobs", url)
        host = cluster.add()
        host.start()
        require(shown(host, job)["state"] == "succeeded", "another host does not see the job")
        host.stop()
        refused(daemon, "has joined", "--take-back-jobs", url)
        server.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public AUTHORIZATION stepd")
        for command in ("--move-jobs", "--take-back-jobs"):
            refused(daemon, "no longer holds", command, url)


if __name__ == "__main__":
    sys.exit(main())
