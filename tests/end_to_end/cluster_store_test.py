#!/usr/bin/env python3
"""A PostgreSQL store in a database that others change, and hosts whose machines differ."""

import json
import shutil
import sys

from case import CASES, case, main, require, shown, step, submit, wait_for_state
from postgres import Cluster
from remembered_store_test import PAYMENT, require_refused
from schedule_changes_test import start_with_zones
from schedules_test import NOOP, apply, jobs, schedule

CASES.clear()  # those of the imported files


@case("D9: a host refuses another database and a schema that hides its store")
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        server = cluster.server
        first, second = cluster.start()
        job = submit(first, PAYMENT)
        second.stop()
        stranger = cluster.add(other := server.new_database("other"))

        require_refused(second, ["holds no jobs", "--forget-store"], "--store", other)
        require(server.sql("SELECT to_regclass('job') IS NULL", database="other") == "t",
                "the refusal has made a store")
        stranger.start()
        require_refused(second, ["holds another store"], "--store", other)
        require_refused(second, ["fault", "holds another store"], "--store", other, "--doctor")

        server.sql("CREATE SCHEMA stepd AUTHORIZATION stepd")
        require_refused(second, ["hides the store in the schema public"])
        shutil.rmtree(second.state)
        require_refused(second, ["hides the store in the schema public"])
        wait_for_state(first, submit(first, {"steps": PAYMENT["steps"]}), "succeeded")

        server.sql("ALTER ROLE stepd SET search_path = public")
        second.start()
        require(shown(second, job)["key"] == "payment-1", "the host has not found its jobs")


@case("N10: jobs run and hosts start while the database publishes all tables")
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        server = cluster.server
        server.restart(wal_level="logical")
        server.sql("CREATE PUBLICATION everything FOR ALL TABLES")
        first, second = cluster.start()

        first.stepctl("apply", "-", given=json.dumps({"kind": "queue", "name": "q",
                                                      "concurrency": 1}))
        job = submit(second, {"queue": "q", "key": "k", "tags": {"a": "b"},
                              "steps": [step("it", "demo.split", {"subtasks": 3})]})
        wait_for_state(second, job, "succeeded")
        second.stepctl("job", "delete", job)

        without = server.sql("""
            SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace
              AND relkind = 'r' AND relreplident = 'd'
              AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = pg_class.oid AND indisprimary)
            """)
        require(without == "", f"these tables have no replica identity: {without}")


@case("S1: a host without the zone does not stop a schedule on the others")
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        whole, lacking = cluster.hosts
        whole.start()
        apply(whole, tick={"every": "1s", "zone": "Asia/Tokyo", "catch_up": "all",
                           "overlap": "allow",
                           "job": NOOP | {"args": {"at": {"$cel": "scheduled_at"}}}})
        start_with_zones(lacking, daemon.place)

        count = len(jobs(whole, "tick"))
        last = jobs(whole, "tick", count + 3)[-1]

        require(schedule(lacking, "tick")["error"] is None, schedule(lacking, "tick"))
        require(shown(lacking, last["id"])["schedule"]["name"] == "tick", last)


if __name__ == "__main__":
    sys.exit(main())
