#!/usr/bin/env python3
"""Plugins that hang, leak and leave files, in the daemon and on `stepd worker`."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from case import (
    CONTAINER, Daemon, Skip, case, children_of, lives, main, require, require_in, shown, step,
    submit, wait_for, wait_for_state,
)
from deployed_plugin import build as build_tiny

HASH = ("hash.file", {"path": "/etc/passwd"})


def install(daemon: Daemon) -> None:
    shutil.copy(daemon.build / "tests/leaky.so", daemon.place / "plugins")


def work(daemon: Daemon, attempts: int = 2, note: Path | str = "", then: str = "") -> str:
    retry = {"initial": "1ms", "attempts_max": attempts}
    job = {"steps": [step("it", "leaky.work", {"note": str(note), "then": then}, retry=retry)]}
    return json.loads(daemon.ask("POST", "/v1/jobs", json.dumps(job))[1])["id"]


def process_of(daemon: Daemon, job: str) -> int:
    return wait_for_state(daemon, job, "succeeded")["output"]


def scratch_in(note: Path) -> Path:
    written = wait_for("the call has a folder", lambda: note.exists() and note.read_text())
    return Path(written.strip())


def hang(daemon: Daemon, name: str = "note") -> str:
    """The call ends when its note is deleted."""
    job = work(daemon, note=daemon.place / name, then="hang")
    scratch_in(daemon.place / name)
    return job


def finish(daemon: Daemon, job: str) -> int:
    (daemon.place / "note").unlink()
    process = process_of(daemon, job)
    calls = [entry for entry in daemon.journal(job) if entry["type"] == "call_ended"]
    require(len(calls) == 1, f"the running call was disturbed: {calls}")
    wait_for("the replaced process ends", lambda: not lives(process))
    return process


def problems(daemon: Daemon) -> list[str]:
    return [problem["kind"] for problem in daemon.get("/v1/status")["problems"]]


@contextlib.contextmanager
def worker(daemon: Daemon, plugin: Path, *flags: str,
           under: tuple[str, ...] = ()) -> Iterator[subprocess.Popen[bytes]]:
    folder = daemon.place / "worker"
    (folder / "plugins").mkdir(parents=True)
    shutil.copy(plugin, folder / "plugins")
    with (folder / "log").open("wb") as log, subprocess.Popen(
            [*under, daemon.build / "bin/stepd", "worker", "--state-dir", folder, "--server",
             daemon.server, "--name", "box", *flags], stdout=log, stderr=log) as process:
        try:
            wait_for("the worker connects", lambda: daemon.get("/v1/workers")["workers"])
            yield process
        finally:
            process.kill()


@case("Q8: hung calls and their backlog leave spare slots to other plugins", ("hash",),
      'worker_lease = "2s"')
def _(daemon: Daemon) -> None:
    install(daemon)
    daemon.start()
    note = daemon.place / "note"
    note.touch()
    backlog = {"steps": [step("it", "leaky.work", {"note": str(note), "then": "wait"})]}
    daemon.stepctl("job", "submit", "-", given=f"{json.dumps(backlog)}\n" * 1700)
    wait_for("every slot is taken", lambda: daemon.get("/v1/status")["calls_running"] == 64)

    wait_for_state(daemon, submit(daemon, HASH), "succeeded")
    # A delayed job comes from the store, like a retry or the job of a schedule.
    wait_for_state(daemon, submit(daemon, {"delay": "1ms", "steps": [step("it", *HASH)]}),
                   "succeeded")

    note.unlink()
    wait_for("the backlog is done", lambda: daemon.get("/v1/status")["jobs"]["succeeded"] == 1702)


def start_on_one_core(daemon: Daemon) -> None:
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, [min(cores)])
    try:
        daemon.start()
    finally:
        os.sched_setaffinity(0, cores)


@case("Q20: a plugin's computing steps wait for a core, and its others and other plugins do not",
      ("hash",), 'worker_lease = "2s"')
def _(daemon: Daemon) -> None:
    def submit_many(count: int, kind: str, until_gone: Path) -> list[str]:
        until_gone.touch()
        job = {"steps": [step("it", kind, {"note": str(until_gone), "then": "wait"}, timeout="1h")]}
        lines = f"{json.dumps(job)}\n" * count
        return daemon.stepctl("-q", "job", "submit", "-", given=lines).stdout.split()

    def calls_of(job: str) -> list[str]:
        return [entry["outcome"] for entry in daemon.journal(job) if entry["type"] == "call_ended"]

    def status() -> dict[str, Any]:
        return daemon.get("/v1/status")

    install(daemon)
    start_on_one_core(daemon)
    note, other_note = daemon.place / "note", daemon.place / "other note"
    *computing, cancelled = submit_many(96, "leaky.compute", note)

    wait_for_state(daemon, submit(daemon, HASH), "succeeded")
    # A call that was caught at a slow page fault may have let a few more start.
    wait_for("the steps wait", lambda: status()["steps_waiting_for_cores"] >= 88)
    wait_for("why says so", lambda: "free core" in daemon.stepctl("job", "why", cancelled).stdout)
    wait_for("status says so", lambda: "all busy" in daemon.stepctl("status").stdout)
    metric = r'stepd_steps_waiting_for_cores{type="leaky.compute"} [89]\d\n'
    wait_for("the metric counts them", lambda: re.search(metric, daemon.ask("GET", "/metrics")[1]))
    daemon.stepctl("job", "cancel", cancelled)
    wait_for_state(daemon, cancelled, "cancelled")
    require(not calls_of(cancelled), "a waiting step was called")

    # The calls that a stop interrupts are repeated, and the waiting steps are left as they were.
    daemon.stop()
    start_on_one_core(daemon)
    submit_many(63, "leaky.work", other_note)
    wait_for("every slot is taken", lambda: status()["calls_running"] == 64)
    other_note.unlink()
    wait_for("only computing calls are left", lambda: status()["calls_running"] <= 8)

    # These two must overtake a backlog that is larger than the window.
    submit_many(1600, "leaky.compute", note)
    for job in HASH, {"delay": "1ms", "steps": [step("it", *HASH)]}:
        wait_for_state(daemon, submit(daemon, job), "succeeded")
    require(status()["calls_running"] <= 8, status())

    note.unlink()
    wait_for("the backlog is done", lambda: status()["jobs"]["succeeded"] == 95 + 63 + 1600 + 3)
    repeated = [job for job in computing if calls_of(job) != ["succeeded"]]
    require(len(repeated) <= 8, f"steps have used a call while they waited: {repeated}")


@case("O5: silent calls that hold every slot are a problem", (),
      'call_slots = 1\nworker_lease = "2s"')
def _(daemon: Daemon) -> None:
    install(daemon)
    daemon.start()
    hang(daemon)
    waiting = work(daemon)

    wait_for("the problem is reported", lambda: problems(daemon) == ["slots_held"], interval=1)

    status = " ".join(daemon.stepctl("status", check=False).stdout.split())
    require_in(["calls (1)", "30s", "leaky.work"], status)
    daemon.stepctl("job", "cancel", waiting)
    require(not problems(daemon), "a long call is a problem although no work waits")
    daemon.kill()


@case("Q8: a stated number of slots is exact", ("hash",), "call_slots = 1")
def _(daemon: Daemon) -> None:
    install(daemon)
    daemon.start()
    hung = hang(daemon)

    other = submit(daemon, HASH)

    require(not [entry for entry in daemon.journal(other) if entry["type"] == "call_started"],
            "a call has started beyond the slots")
    require(not problems(daemon), "a young call is a problem")
    (daemon.place / "note").unlink()
    for job in hung, other:
        wait_for_state(daemon, job, "succeeded")


@case("A13: a process that runs out of memory is replaced beside its running call", ())
def _(daemon: Daemon) -> None:
    install(daemon)
    daemon.start()
    running = hang(daemon)

    fresh = process_of(daemon, work(daemon, then="lack"))

    require(finish(daemon, running) != fresh, "the retry ran in the same process")
    require(process_of(daemon, work(daemon)) == fresh, "a healthy process was replaced")
    require_in("has run out of memory", daemon.log.read_text("utf-8"))


@case("A13: the successor of an exclusive process waits for its calls", (),
      "[process.leaky]\nexclusive = true")
def _(daemon: Daemon) -> None:
    install(daemon)
    daemon.start()
    running = hang(daemon)

    waiting = work(daemon, then="lack")

    wait_for("why names the wait", lambda: "must finish its calls first"
             in " ".join(daemon.stepctl("job", "why", waiting).stdout.split()))
    require(finish(daemon, running) != process_of(daemon, waiting), "the process was not replaced")


@case("A13: calls_max bounds the calls of a process, and concurrency spans its successor", (),
      "[process]\ncalls_max = 3\nconcurrency = 1")
def _(daemon: Daemon) -> None:
    install(daemon)
    daemon.start()
    first = {process_of(daemon, work(daemon)) for _ in range(2)}
    running = hang(daemon)

    waiting = [work(daemon) for _ in range(6)]

    wait_for("a call waits", lambda: "concurrency" in str(shown(daemon, waiting[0])))
    require({finish(daemon, running)} == first, "the process was replaced early")
    later = [process_of(daemon, job) for job in waiting]
    require([later.count(each) for each in set(later)] == [3, 3], later)


@case("A13: quick calls go on while twelve replaced processes finish long ones", (),
      "[process]\ncalls_max = 1")
def _(daemon: Daemon) -> None:
    install(daemon)
    daemon.start()
    running = [hang(daemon, f"note{number}") for number in range(12)]

    process_of(daemon, work(daemon))

    require(all(shown(daemon, job)["state"] == "running" for job in running), "a call has ended")


@case("A13: a restart lets running calls finish, and keeps the process if it fails", (),
      'secret.key = {file = "PLACE/key"}\nplugin.leaky.key = {"$secret" = "key"}')
def _(daemon: Daemon) -> None:
    install(daemon)
    key = daemon.place / "key"
    key.write_text("sesame-sesame")
    key.chmod(0o600)
    daemon.start()
    running = hang(daemon)

    require_in("plugin leaky is restarted", daemon.stepctl("plugin", "restart", "leaky").stdout)

    fresh = process_of(daemon, work(daemon))
    require(finish(daemon, running) != fresh, "the process was not replaced")
    key.unlink()
    for name, refusal in ("leaky", "old processes go on"), ("absent", "no host or worker runs"):
        require_in(refusal, daemon.stepctl("plugin", "restart", name, check=False).stderr)
    require(process_of(daemon, work(daemon)) == fresh, "a failed restart has ended the process")


@case("A13: a worker replaces a process at its size and on request", ())
def _(daemon: Daemon) -> None:
    daemon.start()
    with worker(daemon, daemon.build / "tests/leaky.so", "--memory-max", "140MB"):
        leaking = process_of(daemon, work(daemon, then="leak"))
        running = hang(daemon)

        require_in("box", daemon.stepctl("plugin", "restart", "leaky").stdout)

        log = daemon.place / "worker/log"
        wait_for("the worker restarts it", lambda: "plugin restarted" in log.read_text("utf-8"))
        fresh = process_of(daemon, work(daemon))
        require(len({leaking, fresh, finish(daemon, running)}) == 3, "a process was not replaced")


@case("A13: a scratch folder is deleted however its call ends", (),
      '[process]\nkill_after = "10ms"\nwrites = ["PLACE/notes"]')
def _(daemon: Daemon) -> None:
    notes = daemon.place / "notes"
    notes.mkdir()
    install(daemon)
    daemon.start()

    process_of(daemon, work(daemon, note=notes / "success"))
    require(not scratch_in(notes / "success").exists(), "a finished call has left its folder")

    work(daemon, attempts=1, note=notes / "crash", then="crash")
    wait_for("the crash is cleaned up", lambda: not scratch_in(notes / "crash").exists())

    killed = hang(daemon, "notes/kill")
    require((scratch_in(notes / "kill") / "unpacked/image").exists(), "the file is missing")
    daemon.stepctl("job", "cancel", killed)
    wait_for("the kill is cleaned up", lambda: not scratch_in(notes / "kill").exists())

    hang(daemon, "notes/outage")
    left = scratch_in(notes / "outage")
    daemon.kill()
    daemon.start()
    require(not left.exists(), "the start has left the folder")
    daemon.kill()


@case("J15: a deploy says that it takes a step type from a worker", ())
def _(daemon: Daemon) -> None:
    daemon.start()
    plugin = build_tiny(daemon, 1)
    with worker(daemon, plugin):
        require_in("would take these step types from workers: tiny.work",
                   daemon.stepctl("plugin", "deploy", plugin, "--dry-run").stderr)
        require(not daemon.get("/v1/plugins")["plugins"], "a dry run has deployed the build")
        require_in("takes these step types from workers: tiny.work",
                   daemon.stepctl("plugin", "deploy", plugin).stderr)
        require(not daemon.stepctl("plugin", "deploy", build_tiny(daemon, 2)).stderr, "said twice")


@case("U14: the first process of a container runs the worker in a child that a timer can kill", (),
      'worker_lease = "2s"\nworker_outage = "0s"')
def _(daemon: Daemon) -> None:
    if subprocess.run([*CONTAINER, "true"], check=False).returncode != 0:
        raise Skip("no pid namespace can be made here")
    daemon.start()
    with worker(daemon, daemon.build / "tests/leaky.so", under=CONTAINER) as outer:
        hang(daemon)
        first, = children_of(outer.pid)
        child, = children_of(first)

        os.kill(int(child), signal.SIGSTOP)

        require(outer.wait(timeout=60) == 128 + signal.SIGKILL, "the worker was not killed")


if __name__ == "__main__":
    sys.exit(main())
