#!/usr/bin/env python3
"""Hosts with different plugins, and with neighbouring versions of one, on one PostgreSQL."""

import contextlib
import json
import sys

from case import case, main, require, require_in, shown, step, submit, wait_for, wait_for_state
from notes_plugin import CONFIG, all_notes, publish
from postgres import Cluster, bury


@contextlib.contextmanager
def two_hosts(daemon):
    """Their leases are long, so that a busy machine costs no call."""
    with Cluster(daemon) as cluster:
        for _ in range(2):
            cluster.add(lease=120)
        yield cluster


def install(host, file, *versions):
    """Installs a test plugin; `versions` are the one it was built with and the one it gets."""
    whole = (host.build / "tests" / file).read_bytes()
    staged = host.place / "staged"
    staged.write_bytes(whole.replace(*versions) if versions else whole)
    staged.rename(host.place / "plugins" / file.split("/")[-1])


def install_versions(host, number):
    install(host, "plugin/modules/versions.so", b"1.000000.0", b"1.%06d.0" % number)


def wait_for_type(host, name):
    wait_for(f"{host.name} knows {name}",
             lambda: host.ask("GET", f"/v1/step-types/{name}")[0] == 200)


def wait_for_reasons(host, job, *codes):
    def reasons():
        found = host.get(f"/v1/jobs/{job}/why")["reasons"]
        return found if [reason["code"] for reason in found] == list(codes) else None

    return wait_for(f"job {job} is {codes}", reasons)


def calls(host, job):
    return [(entry["step"], entry["phase"], entry["module"]) for entry in host.journal(job)
            if entry["type"] == "call_started"]


def plugin(host, name, state="loaded"):
    return wait_for(f"{name} is {state} on {host.name}", lambda: [
        each for each in host.get("/v1/plugins")["plugins"]
        if each["id"] == name and each["state"] == state])[0]


def on_both(what):
    """Two chains side by side, each of which changes hosts after its first step."""
    return {"name": "both", "steps": [
        step("a", "versions.book", after=[]), step("b", "notes.act", {"what": what}, after=[]),
        step("c", "notes.act", {"what": what}, after=["a"]),
        step("d", "versions.book", after=["b"])]}


def rests_while_limits_are_paused(cluster):
    first = cluster.hosts[0]
    for name in ("notes", "versions"):
        first.stepctl("apply", "-", given=json.dumps(
            {"kind": "limit", "name": name, "step": f"{name}.*", "concurrency": 1}))
        first.stepctl("limit", "pause", name)
    job = submit(first, on_both("limited"))
    wait_for_reasons(first, job, "waiting_for_limit", "waiting_for_limit")
    before = int(cluster.server.sql("SELECT max(number) FROM commit_log"))
    beats = int(cluster.server.sql("SELECT sum(beat) FROM host"))
    wait_for("a second of heartbeats",
             lambda: int(cluster.server.sql("SELECT sum(beat) FROM host")) > beats + 4,
             interval=0.5)
    writes = int(cluster.server.sql("SELECT max(number) FROM commit_log")) - before
    require(writes < 8, f"{writes} writes for a job that cannot go on")
    for name in ("notes", "versions"):
        first.stepctl("limit", "resume", name)
    wait_for_state(first, job, "succeeded")


@case("N8: each step runs on the host that has its type and waits while none has", (), CONFIG)
def _(daemon):
    with two_hosts(daemon) as cluster:
        install_versions(cluster.hosts[0], 1)
        install(cluster.hosts[1], "notes.so")
        first, second = cluster.start()
        wait_for_type(first, "notes.act")
        wait_for_type(second, "versions.book")

        jobs = [submit(host, on_both("both"), "--strict") for host in cluster.hosts * 3]
        for job in jobs:
            wait_for_state(first, job, "succeeded")
            made = calls(first, job)
            require(sorted(call[0] for call in made) == list("abcd"), made)
        require(len(all_notes(daemon)) == 2 * len(jobs), all_notes(daemon))
        tested = first.stepctl("--output", "json", "job", "test", "-", given=json.dumps(
            {"steps": [step("it", "notes.act", {"what": "played"})]}))
        require_in('"succeeded"', tested.stdout)
        rests_while_limits_are_paused(cluster)

        second.kill()
        job = submit(first, ("notes.act", {"what": "late"}))
        reason = wait_for_reasons(first, job, "waiting_for_host")[0]
        require_in(["notes.act", "notes 9.55.1", "host2"], reason["message"])
        bury(first, "host2")
        wait_for_reasons(first, job, "waiting_for_type")
        wait_for_state(first, job, "waiting")
        second.start()
        wait_for_state(first, job, "succeeded")
        require(len(calls(first, job)) == 1, calls(first, job))


@case("N8: a compensation goes to the build that executed unless its host drains", (), CONFIG)
def _(daemon):
    with two_hosts(daemon) as cluster:
        first, second = cluster.hosts
        install_versions(first, 1)
        install(first, "plugin/modules/good.so")
        install_versions(second, 2)
        install(second, "notes.so")
        install(second, "plugin/modules/same_type.so")
        first.start()
        moved = submit(first, {"name": "moved", "steps": [
            step("one", "versions.book"), step("move", "notes.act", {"what": "move"}),
            step("two", "versions.book"), step("end", "versions.refuse")]})
        stuck = submit(first, {"name": "stuck", "steps": [
            step("one", "versions.book"), step("never", "absent.type")]})
        for job in (moved, stuck):
            wait_for_reasons(first, job, "waiting_for_type")

        second.start()
        old, new = (plugin(host, "test.versions")["module"] for host in cluster.hosts)
        wait_for_state(second, moved, "compensated")
        require([call for call in calls(second, moved) if call[0] != "move"] == [
            ("one", "execute", old), ("two", "execute", new), ("end", "execute", new),
            ("two", "compensate", new), ("one", "compensate", old)], calls(second, moved))
        require_in(["good.echo", "test.good 1.2.0", "host1"],
                   json.dumps(plugin(second, "test.same_type", "refused")))

        first.stepctl("host", "drain", "host1")
        wait_for("host1 is drained",
                 lambda: second.get("/v1/hosts/host1")["state"] == "drained")
        plugin(second, "test.same_type")
        wait_for("host2 no longer counts host1", lambda: second.get(
            "/v1/step-types/good.echo")["plugin"].startswith("test.same_type"))
        second.stepctl("job", "cancel", stuck)
        wait_for_state(second, stuck, "cancelled")
        require(calls(second, stuck) == [("one", "execute", old), ("one", "compensate", new)],
                calls(second, stuck))


@case("N8: the highest version of a plugin subscribes and gets what only it can handle", (), CONFIG)
def _(daemon):
    def subscribed(host):
        return "notes.approve" in {each["type"]
                                   for each in host.get("/v1/subscriptions")["subscriptions"]}

    with two_hosts(daemon) as cluster:
        older, newer = cluster.hosts
        install(older, "notes.so", b"9.55.1", b"9.55.4")  # this build knows no notes.approve
        install(newer, "notes.so", b"9.55.1", b"9.56.1")
        newer.start()
        wait_for("the newer build has subscribed", lambda: subscribed(newer))
        older.start()

        for name in "abcdef":
            publish(older, "notes.start", correlation=name)
        jobs = [older.get(f"/v1/sagas/notes.saga?correlation={name}")["job"] for name in "abcdef"]
        for name in "abcdef":
            publish(older, "notes.approve", correlation=name)
        for job in jobs:
            wait_for_state(older, job, "succeeded")
            require(calls(older, job)[-1][2] == plugin(newer, "notes")["module"], shown(older, job))

        older.stepctl("host", "drain", "host2")
        wait_for("the older build decides while the newer drains", lambda: not subscribed(older))
        older.stepctl("host", "resume", "host2")
        wait_for("the newer build decides again", lambda: subscribed(older))
        newer.stop()
        wait_for("the rollback has taken effect", lambda: not subscribed(older))


@case("N8 N9: a job that was set aside for a draining host goes on when that resumes", (), CONFIG)
def _(daemon):
    with two_hosts(daemon) as cluster:
        install(cluster.hosts[1], "notes.so")
        first, second = cluster.start()
        first.stepctl("host", "drain", "host2", "--wait")
        wait_for("host1 has lost the type",
                 lambda: first.ask("GET", "/v1/step-types/notes.act")[0] == 404)
        job = submit(first, {"steps": [step("a", "notes.act", {"what": "late"})]})
        wait_for_state(first, job, "waiting")
        first.stop()

        second.stepctl("host", "resume", "host2")

        wait_for_state(second, job, "succeeded")


@case("Q8: a plugin that hangs on all hosts leaves their spare slots to others", ("hash",),
      'worker_lease = "2s"')
def _(daemon):
    note = daemon.place / "note"
    note.touch()
    hung = {"steps": [step("it", "leaky.work", {"note": str(note), "then": "wait"})]}
    delayed = {"delay": "1ms", "steps": [step("it", "hash.file", {"path": "/etc/passwd"})]}
    with two_hosts(daemon) as cluster:
        for host in cluster.hosts:
            install(host, "leaky.so")
        first, second = cluster.start()
        first.stepctl("job", "submit", "-", given=f"{json.dumps(hung)}\n" * 300)
        wait_for("every slot is taken", lambda: all(
            host.get("/v1/status")["calls_running"] >= 64 for host in cluster.hosts))

        wait_for_state(second, submit(second, delayed), "succeeded")

        note.unlink()
        wait_for("the backlog is done", lambda: first.get("/v1/status")["jobs"]["succeeded"] == 301)


@case("A13: a restart reaches the plugin on another host", ())
def _(daemon):
    def process() -> int:
        job = submit(first, ("leaky.work", {"note": "", "then": ""}))
        return wait_for_state(first, job, "succeeded")["output"]

    with two_hosts(daemon) as cluster:
        install(cluster.hosts[1], "leaky.so")
        first, second = cluster.start()
        wait_for_type(first, "leaky.work")
        before = process()

        require_in("these hosts were asked", first.stepctl("plugin", "restart", "leaky").stdout)

        wait_for("the other host restarts it",
                 lambda: "plugin restarted" in second.log.read_text(encoding="utf-8"))
        require(process() != before, "the process was not replaced")


if __name__ == "__main__":
    sys.exit(main())
