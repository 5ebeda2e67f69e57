#!/usr/bin/env python3
"""Plugins that start slowly, hold a device and cannot be asked to stop."""

import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from case import (
    Daemon, case, lives, main, require, require_in, run_stepd, step, submit, wait_for,
    wait_for_state, wait_for_step,
)
from deployed_plugin import TREE, compile_library

DEVICE = '[process.heavy]\nvariables = { DEVICE = "PLACE/device{process}" }\n'
# A call that waits for a process or was interrupted must not wait for this backoff.
LATE = {"initial": "1h", "max": "1h"}
SOON = {"initial": "1ms"}


class Note(NamedTuple):
    name: str
    process: str
    version: str
    device: str


def build(daemon: Daemon, version: str = "1.0.0", folder: str = "plugins") -> Path:
    (daemon.place / "notes").touch()
    return compile_library(
        daemon.place / folder / "heavy.so",
        (TREE / "tests/end_to_end/modules/heavy.c").read_text("utf-8"), f"-I{TREE}",
        f"-I{TREE}/sdk/include", f'-DPLACE="{daemon.place}"', f'-DVERSION="{version}"')


def notes(daemon: Daemon, name: str, at_least: int = 0) -> list[Note]:
    def read() -> list[Note]:
        lines = (daemon.place / "notes").read_text("utf-8").splitlines()
        return [Note(*line.split()) for line in lines if line.startswith(f"{name} ")]
    wait_for(f"{name} has begun {at_least} times", lambda: len(read()) >= at_least)
    return read()


def solve(daemon: Daemon, name: str, **fields: object) -> str:
    return submit(daemon, {"steps": [step(name, "heavy.solve", **{"retry": LATE, **fields})]})


def held(daemon: Daemon, name: str, count: int = 1) -> list[str]:
    (daemon.place / f"hold-{name}").touch()
    jobs = [solve(daemon, name) for _ in range(count)]
    notes(daemon, name, count)
    return jobs


def release(daemon: Daemon, name: str, jobs: list[str]) -> None:
    (daemon.place / f"hold-{name}").unlink()
    for job in jobs:
        wait_for_state(daemon, job, "succeeded")


def cancel_a_call(daemon: Daemon, name: str) -> None:
    job, = held(daemon, name)
    daemon.stepctl("job", "cancel", job)
    wait_for_state(daemon, job, "cancelled", "failed")


def wait_for_why(daemon: Daemon, job: str, words: str) -> None:
    wait_for(f"why says {words}", lambda: words in daemon.stepctl("job", "why", job).stdout)


def saga_at_rest(daemon: Daemon) -> str:
    job = submit(daemon, {"steps": [step("store", "heavy.store"),
                                    step("rest", "wait.event", {"key": "never"})]})
    wait_for_step(daemon, job, "store", "succeeded")
    return job


def undo(daemon: Daemon, job: str) -> Note:
    daemon.stepctl("job", "cancel", job)
    wait_for_state(daemon, job, "cancelled")
    return notes(daemon, "undo")[-1]


def wait_for_drain(daemon: Daemon) -> str:
    """Returns a job that waits because a deploy has closed the running process to new calls."""
    def waiting_job() -> str | None:
        job = solve(daemon, "probe")
        ended = wait_for("its call has ended", lambda: [
            entry for entry in daemon.journal(job) if entry["type"] == "call_ended"])
        return job if "another build's process must end" in str(ended) else None
    return wait_for("the old process takes no calls", waiting_job)


@case("A7: neighbours interrupt a call once and eight such calls go on side by side", plugins=(),
      config='kill_after = "1h"\n[process.heavy]\nkill_after = "50ms"')
def _(daemon: Daemon) -> None:
    build(daemon)
    daemon.start()
    jobs = held(daemon, "good", 9)

    cancel_a_call(daemon, "first")
    notes(daemon, "good", 17)
    cancel_a_call(daemon, "second")

    again = [note.process for note in notes(daemon, "good")[9:]]
    require(len(again) == len(set(again)) == 8 and all(map(lives, again)), again)
    release(daemon, "good", jobs)
    require(len(notes(daemon, "good")) == 18, notes(daemon, "good"))
    wait_for("the extra processes end", lambda: not any(map(lives, again)))


@case("A13: with one call in each process a kill or crash touches nobody else", plugins=(),
      config=DEVICE + 'processes = 2\nconcurrency = 1\nkill_after = "50ms"')
def _(daemon: Daemon) -> None:
    build(daemon)
    daemon.start()
    require({note.device[-1] for note in notes(daemon, "init", 2)} == {"0", "1"}, "same device")
    good = held(daemon, "good")

    cancel_a_call(daemon, "cancelled")
    wait_for_state(daemon, solve(daemon, "crash", retry=SOON), "succeeded")
    other = held(daemon, "other")
    waiting = solve(daemon, "waiting")
    wait_for_why(daemon, waiting, "raise processes or concurrency")

    release(daemon, "other", [*other, waiting])
    release(daemon, "good", good)
    require(len(notes(daemon, "good")) == 1 and not notes(daemon, "refused"), "a call suffered")


def crash_beside_a_call(daemon: Daemon) -> None:
    build(daemon)
    daemon.start()
    good = held(daemon, "good")
    crash = solve(daemon, "crash", retry=SOON)
    notes(daemon, "good", 2)
    release(daemon, "good", [*good, crash, solve(daemon, "later")])
    require(len(notes(daemon, "good")) == 2, notes(daemon, "good"))


@case("A13: the suspects of an exclusive plugin take turns in its process", plugins=(),
      config=DEVICE + "exclusive = true")
def _(daemon: Daemon) -> None:
    crash_beside_a_call(daemon)
    require(not notes(daemon, "refused"), "two processes wanted the device")


@case("A13: suspects use the ordinary process if no other can start", plugins=(), config=DEVICE)
def _(daemon: Daemon) -> None:
    crash_beside_a_call(daemon)


@case("A13: an exclusive deploy waits for calls and a refused one restarts the old build",
      plugins=("wait",), config=DEVICE + "exclusive = true")
def _(daemon: Daemon) -> None:
    build(daemon)
    daemon.start()
    saga, running = saga_at_rest(daemon), held(daemon, "long")
    with ThreadPoolExecutor() as threads:
        deploy = threads.submit(daemon.stepctl, "plugin", "deploy", build(daemon, "2.0.0", "new"))
        release(daemon, "long", [*running, wait_for_drain(daemon)])
        deploy.result()
    require(len(notes(daemon, "long")) == 1, "the deploy interrupted a call")
    require(undo(daemon, saga).version == "1.0.0", "another build compensated")
    wait_for_state(daemon, solve(daemon, "new"), "succeeded")
    require(not notes(daemon, "refused"), "two processes wanted the device")

    (daemon.place / "refuse-3.0.0").touch()
    starts = len(notes(daemon, "init"))
    refused = daemon.stepctl("plugin", "deploy", build(daemon, "3.0.0", "new"), check=False)
    require_in("the device is busy", refused.stderr)
    require(notes(daemon, "init", starts + 1)[-1].version == "2.0.0", "it has not restarted")


@case("A13: a deploy that waits for a call does not hold up a stop", plugins=(),
      config='stop_grace = "2s"\n' + DEVICE + "exclusive = true")
def _(daemon: Daemon) -> None:
    build(daemon)
    daemon.start()
    held(daemon, "long")
    build(daemon, "2.0.0", "new").rename(daemon.place / "plugins/heavy.so")
    wait_for_drain(daemon)

    daemon.signal(signal.SIGTERM)

    wait_for("the deploy is refused", lambda: "stepd is stopping" in daemon.log.read_text("utf-8"))
    release(daemon, "long", [])
    daemon.exit_code()


@case("A13: a replaced build compensates without another start", plugins=("wait",))
def _(daemon: Daemon) -> None:
    build(daemon)
    daemon.start()
    saga = saga_at_rest(daemon)

    daemon.stepctl("plugin", "deploy", build(daemon, "2.0.0", "new"))

    require(undo(daemon, saga).process == notes(daemon, "store")[0].process, "it started again")


@case("A13: a failed start is retried and why says so", plugins=(),
      config='[process.heavy]\nstart_limit = "1s"')
def _(daemon: Daemon) -> None:
    build(daemon)
    (daemon.place / "hold-init").touch()
    daemon.start()
    job = solve(daemon, "first")
    wait_for_why(daemon, job, "plugin heavy has failed to start, and stepd retries")
    require_in(["within 1000 ms", "raise start_limit"], daemon.stepctl("plugin", "list").stdout)
    release(daemon, "init", [job])
    require("refused" not in daemon.stepctl("plugin", "list").stdout, "it is still refused")

    (daemon.place / "refuse-1.0.0").touch()
    job = solve(daemon, "crash", retry=SOON)
    wait_for_why(daemon, job, "the device is busy; stepd retries the start")
    (daemon.place / "refuse-1.0.0").unlink()
    wait_for_state(daemon, job, "succeeded")


@case("A13: a slow start does not use up the timeout of a call", plugins=(),
      config='[process.heavy]\nstart_limit = "5m"')
def _(daemon: Daemon) -> None:
    build(daemon)
    daemon.start()
    (daemon.place / "hold-init").touch()
    process = notes(daemon, "init")[0].process
    os.kill(int(process), signal.SIGKILL)
    wait_for("the process has ended", lambda: not lives(process))

    job = solve(daemon, "it", timeout="3s")

    wait_for_why(daemon, job, "a process of plugin heavy is starting")
    release(daemon, "init", [job])


@case("A13: the settings of processes are checked and printed as they are read", plugins=(),
      config='[process]\nvariables = { B = 2, A = "" }\n' + DEVICE + 'start_limit = "2m"')
def _(daemon: Daemon) -> None:
    printed = run_stepd(daemon, "--check-config").stdout
    require_in('start_limit = "2m"\nvariables."A" = ""\nvariables."B" = "2"\nvariables."D', printed)
    (daemon.place / "stepd.toml").write_text(printed, "utf-8")
    require(run_stepd(daemon, "--check-config").stdout == printed, "it reads back differently")

    (daemon.place / "stepd.toml").write_text(
        "[process.heavy]\nprocesses = 0\nconcurrency = 0\nvariables = { A = [] }", "utf-8")
    require_in(["heavy.processes", "heavy.concurrency", "heavy.variables.A"],
               run_stepd(daemon, "--check-config").stderr)


@case("A13: a series of deploys does not pile up the processes of replaced builds", plugins=())
def _(daemon: Daemon) -> None:
    daemon.start()
    for version in "1.0.0", "1.1.0", "1.2.0":
        daemon.stepctl("plugin", "deploy", build(daemon, version, "out"))
        wait_for_state(daemon, solve(daemon, "it"), "succeeded")

    first, second, _ = (Path("/proc", note.process) for note in notes(daemon, "it"))
    wait_for("the first build's process has ended", lambda: not first.exists(), patience=20)
    require(second.exists(), "the process of the build that was replaced last has ended")


if __name__ == "__main__":
    sys.exit(main())
