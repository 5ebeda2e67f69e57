#!/usr/bin/env python3
"""Installing another stepd, or another build of its plugins, while jobs are under way."""

import hashlib
import json
import re
import shutil
import sqlite3
import subprocess
import sys
import uuid

import released_flows as flows
import released_functions as functions
import released_instances as instances
import released_wallets as wallets
from case import (
    case, main, require, require_in, require_sqlite, submit, wait_for, wait_for_state,
)

BUNDLED = ("demo", "plain_c", "sqlite")
CONFIG = """[database.shop]
driver = "sqlite"
file = "shop.db"
outbox = true
[retention]
keys = "36500d"
messages = "36500d"
"""


def count_through_outbox(daemon, total):
    """Sends the counter saga one tick through the outbox, and waits until it has that total."""
    with sqlite3.connect(daemon.place / "shop.db", timeout=30) as shop:
        shop.execute("INSERT INTO stepd_outbox (id, kind, type, correlation, content) VALUES"
                     " (?, 'message', 'demo.tick', 'old', '{\"by\":1}')", (str(uuid.uuid4()),))

    def counted():
        status, text = daemon.ask("GET", "/v1/sagas/demo.counter?correlation=old")
        saga = json.loads(text)
        return status == 200 and saga["saved"] == {"total": total} and saga["job"]

    return wait_for(f"the counter is at {total}", counted)


def builds(daemon, state):
    lines = daemon.get("/v1/plugins")["plugins"]
    return {line["id"]: line for line in lines if line["state"] == state}


def require_loaded(daemon, file):
    """The plugin in this file takes new calls, and no file is refused."""
    require(not builds(daemon, "refused"), builds(daemon, "refused"))
    loaded = builds(daemon, "loaded")[file.stem]
    require(loaded["sha256"] == hashlib.sha256(file.read_bytes()).hexdigest(), loaded)


def last_call_is_on_loaded_build(daemon, job, plugin):
    calls = [entry for entry in daemon.journal(job) if entry["type"] == "call_started"]
    return calls and calls[-1]["module"] == builds(daemon, "loaded")[plugin]["module"]


def upgrade_from(daemon, commit):
    require_sqlite("a released SQLite file")
    flows.unpack(flows.ARCHIVES / f"{commit}.tar.xz", daemon.place)
    told = json.loads((daemon.place / "told.json").read_text(encoding="utf-8"))
    subprocess.run([*daemon.command, "--moved"], check=True, capture_output=True)

    daemon.start()

    for name in BUNDLED:
        require_loaded(daemon, daemon.place / f"plugins/{name}.so")
    require(set(builds(daemon, "replaced")) == set(BUNDLED), "the old builds were not on record")
    counter = count_through_outbox(daemon, 2)
    require(last_call_is_on_loaded_build(daemon, counter, "demo"), "the saga is on the old build")
    for job in daemon.get("/v1/jobs?name=outbox")["jobs"]:
        wait_for("the outbox is read by the new build",
                 lambda job=job: last_call_is_on_loaded_build(daemon, job["id"], "sqlite"))
    daemon.stepctl("job", "resume", told["witness"])
    keys = flows.seen_keys(daemon, 3)
    require(keys == told["keys"], f"the keys were {told['keys']} and are {keys}")
    flows.require_way_back(daemon)


@case("A11: an upgrade from a7f0a74 runs the new bundled plugins and sagas and outbox go on",
      BUNDLED, CONFIG)
def _(daemon):
    upgrade_from(daemon, "a7f0a74")


@case("A11: an upgrade from 16cae557 runs the new bundled plugins and sagas and outbox go on",
      BUNDLED, CONFIG)
def _(daemon):
    upgrade_from(daemon, "16cae557")


@case("A11: an upgrade from 4543852f runs the new bundled plugins and sagas and outbox go on",
      BUNDLED, CONFIG)
def _(daemon):
    upgrade_from(daemon, "4543852f")


@case("A11: loops and catches and rollbacks that 16cae557 began end with their keys",
      flows.PLUGINS, flows.CONFIG)
def _(daemon):
    require_sqlite("a released SQLite file")
    flows.require_same_end(daemon, "16cae557")


@case("A11: loops and catches and rollbacks that 4543852f began end with their keys",
      flows.PLUGINS, flows.CONFIG)
def _(daemon):
    require_sqlite("a released SQLite file")
    flows.require_same_end(daemon, "4543852f")


@case("H2: C++ functions that 4543852f began end with their keys on today's SDK",
      functions.PLUGINS, flows.CONFIG)
def _(daemon):
    functions.require_same_end(daemon, "4543852f", ["cpp"])


@case("H2: C++ functions that 4543852f began end with their keys on its own plugin",
      functions.PLUGINS, flows.CONFIG)
def _(daemon):
    functions.require_same_end(daemon, "4543852f", ["cpp"], released_plugin=True)


@case("H2: Python functions that 4543852f began end with their keys on today's SDK",
      functions.PLUGINS, flows.CONFIG)
def _(daemon):
    functions.require_same_end(daemon, "4543852f", ["python"])


@case("H2: Node functions that 4543852f began end with their keys on today's SDK",
      functions.PLUGINS, flows.CONFIG)
def _(daemon):
    functions.require_same_end(daemon, "4543852f", ["node"])


@case("H2: functions that release 1.1.0 began end with their keys on today's SDKs",
      functions.PLUGINS, flows.CONFIG)
def _(daemon):
    functions.require_same_end(daemon, "55901eba", functions.LANGUAGES)


@case("H2: functions that release 1.2.0 began end with their keys on today's SDKs",
      functions.PLUGINS, flows.CONFIG)
def _(daemon):
    functions.require_same_end(daemon, "26200009", functions.LANGUAGES)


@case("H2: functions that release 1.3.0 began end with their keys on today's SDKs",
      functions.PLUGINS, flows.CONFIG)
def _(daemon):
    functions.require_same_end(daemon, "ab4c4858", functions.LANGUAGES)


@case("I1: an instance of release 1.3.0 keeps its events and replies and stream", flows.PLUGINS,
      flows.CONFIG)
def _(daemon):
    instances.require_conversation_goes_on(daemon, "ab4c4858")


@case("H2: functions that release 1.4.0 began end with their keys on today's SDKs",
      functions.PLUGINS, flows.CONFIG)
def _(daemon):
    functions.require_same_end(daemon, "0cf3ae95", functions.with_go(*functions.LANGUAGES))


@case("H2: functions that release 1.4.0 began end with their keys on its own SDKs",
      functions.PLUGINS, flows.CONFIG)
def _(daemon):
    functions.require_same_end(daemon, "0cf3ae95", functions.with_go(*functions.LANGUAGES),
                               released_plugin=True, released_packages=True)


@case("H15 I7: commits and batches and defaults and keys of release 1.4.0 still hold",
      flows.PLUGINS, flows.CONFIG)
def _(daemon):
    wallets.require_same_end(daemon, "0cf3ae95")


@case("A15: a step that release 1.4.0 accepted keeps its five attempts and a new one gets 20", ())
def _(daemon):
    wallets.require_stored_attempts(daemon)


def rebuild_under_a_waiting_job(daemon, file):
    """Leaves the daemon stopped, and other bytes of the same version in the file."""
    daemon.start()
    job = submit(daemon, ("demo.suspend", {"milliseconds": 3_600_000}))
    wait_for_state(daemon, job, "waiting")
    daemon.stop()
    file.write_bytes(file.read_bytes() + b"rebuilt")


@case("a build that was accepted with --dev is not refused after a restart without it")
def _(daemon):
    file = daemon.place / "plugins/demo.so"
    rebuild_under_a_waiting_job(daemon, file)
    daemon.start()
    require_in("is another build of demo", builds(daemon, "refused")["demo"]["refused"])
    daemon.stop()
    daemon.command.append("--dev")
    daemon.start()
    daemon.stop()
    daemon.command.pop()

    daemon.start()

    require_loaded(daemon, file)


@case("a rebuilt package's plugins run although their versions are the same", ())
def _(daemon):
    cache = (daemon.build / "CMakeCache.txt").read_text(encoding="utf-8")
    folders = dict(re.findall(r"^CMAKE_INSTALL_(\w+):PATH=(.*)", cache, re.MULTILINE))
    prefix = daemon.place / "usr"
    plugins = prefix / folders["LIBDIR"] / "stepd/plugins"
    for folder, file in ((prefix / "bin", "bin/stepd"), (plugins, "plugins/demo.so")):
        folder.mkdir(parents=True)
        shutil.copy(daemon.build / file, folder)
    (prefix / folders["LIBEXECDIR"]).symlink_to(daemon.build / folders["LIBEXECDIR"])
    daemon.command = [str(prefix / "bin/stepd"), "--state-dir", str(daemon.state),
                      *daemon.store_flags]
    rebuild_under_a_waiting_job(daemon, plugins / "demo.so")

    daemon.start()

    require_loaded(daemon, plugins / "demo.so")
    require("demo" in builds(daemon, "replaced"), "the old build is not kept for its jobs")


if __name__ == "__main__":
    sys.exit(main())
