#!/usr/bin/env python3
"""A dump of a released PostgreSQL schema, restored and opened by today's stepd."""

import shutil
import sys

import released_flows as flows
import released_functions as functions
import released_instances as instances
import released_wallets as wallets
from case import CASES, case, main, require, require_in, run_stepd
from postgres import Cluster
from released_test import WITH, kept, open_whole
from stores import postgres_schema

CASES.clear()  # those of released_test


def open_dump(daemon, version):
    with Cluster(daemon) as cluster:
        server = cluster.server
        start = daemon.start

        def restore_and_start():
            """The dump was made from the state folder that open_whole has laid out."""
            shutil.rmtree(daemon.state)
            server.sql(kept(f"postgres/{version}.sql.xz").decode(), role="stepd")
            daemon.command += ["--store", server.url]
            refused = run_stepd(daemon)
            require_in(["is a copy", "--moved"], refused.stdout + refused.stderr)
            require(run_stepd(daemon, "--moved", "--keep-tokens").returncode == 0, "it is refused")
            start()

        daemon.start = restore_and_start
        open_whole(daemon, 15, has_large_value=version >= 15, has_wallet=version >= 16)

        # A change of a schema needs a new version, with a migration.
        fresh = cluster.add(server.new_database("fresh"))
        fresh.start()
        now, then = (postgres_schema(server, name) for name in ("fresh", "stepd"))
        require(now == then, f"a new store differs from the restored one: {now ^ then}")


@case("D7: a dump of PostgreSQL schema 1 opens whole after --moved and goes on", **WITH)
def _(daemon):
    open_dump(daemon, 1)


@case("D7: a dump of PostgreSQL schema 7 opens whole after --moved and goes on", **WITH)
def _(daemon):
    open_dump(daemon, 7)


@case("D7: a dump of PostgreSQL schema 10 opens whole after --moved and goes on", **WITH)
def _(daemon):
    open_dump(daemon, 10)


@case("D7: a dump of PostgreSQL schema 11 opens whole after --moved and goes on", **WITH)
def _(daemon):
    open_dump(daemon, 11)


@case("D7: a dump of PostgreSQL schema 13 opens whole after --moved and goes on", **WITH)
def _(daemon):
    open_dump(daemon, 13)


@case("D7: a dump of PostgreSQL schema 14 opens whole after --moved and goes on", **WITH)
def _(daemon):
    open_dump(daemon, 14)


@case("D7: a dump of PostgreSQL schema 15 opens whole after --moved and goes on", **WITH)
def _(daemon):
    open_dump(daemon, 15)


@case("D7: a dump of PostgreSQL schema 16 opens whole after --moved and goes on", **WITH)
def _(daemon):
    open_dump(daemon, 16)


# These cases keep each release's plugin binary, and upgrade_test.py replaces it with today's.
@case("H2: functions that release 1.0.0 began on PostgreSQL end with their keys",
      functions.PLUGINS, flows.CONFIG)
def _(daemon):
    with Cluster(daemon) as cluster:
        functions.require_same_end(daemon, "4543852f", functions.LANGUAGES, cluster.server,
                                   released_plugin=True)


@case("H2: functions that release 1.1.0 began on PostgreSQL end with their keys",
      functions.PLUGINS, flows.CONFIG)
def _(daemon):
    with Cluster(daemon) as cluster:
        functions.require_same_end(daemon, "55901eba", functions.LANGUAGES, cluster.server,
                                   released_plugin=True)


@case("H2: functions that release 1.2.0 began on PostgreSQL end with their keys",
      functions.PLUGINS, flows.CONFIG)
def _(daemon):
    with Cluster(daemon) as cluster:
        functions.require_same_end(daemon, "26200009", functions.LANGUAGES, cluster.server,
                                   released_plugin=True)


@case("H2: functions that release 1.3.0 began on PostgreSQL end with their keys",
      functions.PLUGINS, flows.CONFIG)
def _(daemon):
    with Cluster(daemon) as cluster:
        functions.require_same_end(daemon, "ab4c4858", functions.LANGUAGES, cluster.server,
                                   released_plugin=True)


@case("I1: an instance of release 1.3.0 on PostgreSQL keeps its events and replies and stream",
      flows.PLUGINS, flows.CONFIG)
def _(daemon):
    with Cluster(daemon) as cluster:
        instances.require_conversation_goes_on(daemon, "ab4c4858", cluster.server)


@case("H2: functions that release 1.4.0 began on PostgreSQL end with their keys",
      functions.PLUGINS, flows.CONFIG)
def _(daemon):
    with Cluster(daemon) as cluster:
        functions.require_same_end(daemon, "0cf3ae95", functions.with_go(*functions.LANGUAGES),
                                   cluster.server, released_plugin=True)


@case("H15 I7: commits and batches and defaults and keys of release 1.4.0 hold on PostgreSQL",
      flows.PLUGINS, flows.CONFIG)
def _(daemon):
    with Cluster(daemon) as cluster:
        wallets.require_same_end(daemon, "0cf3ae95", cluster.server)


@case("A15: a step that release 1.4.0 accepted on PostgreSQL keeps its five attempts", ())
def _(daemon):
    with Cluster(daemon) as cluster:
        wallets.require_stored_attempts(daemon, cluster.server)


@case("A11: loops and catches and rollbacks that 16cae557 began on PostgreSQL end with their keys",
      flows.PLUGINS, flows.CONFIG)
def _(daemon):
    with Cluster(daemon) as cluster:
        flows.require_same_end(daemon, "16cae557", cluster.server)


@case("A11: loops and catches and rollbacks that 4543852f began on PostgreSQL end with their keys",
      flows.PLUGINS, flows.CONFIG)
def _(daemon):
    with Cluster(daemon) as cluster:
        flows.require_same_end(daemon, "4543852f", cluster.server)


if __name__ == "__main__":
    sys.exit(main())
