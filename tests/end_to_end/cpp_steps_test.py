#!/usr/bin/env python3
"""What ABI 1.7 offers to a C++ step, in the daemon and on `stepd worker`: modules/imaging.cpp."""

import contextlib
import json
import os
import re
import shutil
import stat
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from case import (Daemon, case, main, require, require_in, run_stepd, shown, step, submit, wait_for,
                  wait_for_state)
from stores import on_postgres

FILES = 'files = "PLACE"'


def install(daemon: Daemon, folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    shutil.copy(daemon.build / "tests/imaging.so", folder)


@contextlib.contextmanager
def worker(daemon: Daemon, *flags: str) -> Iterator[Callable[[], str]]:
    """Yields a function that returns the worker's log."""
    state, log = daemon.place / "box", daemon.place / "box.log"
    install(daemon, state / "plugins")
    command = [daemon.build / "bin/stepd", "worker", "--state-dir", state, "--server",
               daemon.server, *flags]
    with log.open("wb") as output, subprocess.Popen(command, stderr=output) as process:
        try:
            yield lambda: log.read_text(encoding="utf-8")
        finally:
            process.terminate()


def jobs_named(daemon: Daemon, name: str) -> list[dict[str, Any]]:
    lines = daemon.get(f"/v1/jobs?name={name}&body=false")["jobs"]
    return [wait_for_state(daemon, line["id"], "succeeded") for line in lines]


def settings_of(job: dict[str, Any]) -> tuple[Any, ...]:
    tags = {name: value for name, value in job["tags"].items() if name not in ("queue", "workflow")}
    return job.get("queue"), job["priority"], tags


def start_study(daemon: Daemon, name: str) -> str:
    return str(submit(daemon, {"workflow": "imaging.study", "args": {"name": name}}))


def check_files(daemon: Daemon) -> None:
    first = start_study(daemon, "gated")
    folder = daemon.place / "default/stepd-jobs" / first
    wait_for_state(daemon, first, "failed", "compensated")
    (folder / "open").touch()

    resumed = daemon.stepctl("-q", "job", "rerun", first, "--failed").stdout.strip()
    require(wait_for_state(daemon, resumed, "succeeded")["output"] == f"{first} {folder}", resumed)
    require((folder / "private/gated").read_text(encoding="utf-8") == "pixels", "the file")

    plain = submit(daemon, ("imaging.write", {"name": "plain"}))
    wait_for_state(daemon, plain, "succeeded")
    for job in (resumed, plain):
        undo = daemon.stepctl("-q", "job", "undo", job).stdout.strip()
        wait_for_state(daemon, undo, "compensated")
    names = {job["output"]["name"] for job in jobs_named(daemon, "imaging.thumbnail")}
    require({"removed gated", "removed plain"} <= names, names)


def check_submits_and_settings(daemon: Daemon) -> None:
    job = wait_for_state(daemon, submit(daemon, ("imaging.fan_out", {})), "succeeded")
    require(job["output"] == 1, f"the memo of the first attempt is lost: {job}")

    [thumbnail] = jobs_named(daemon, "imaging.thumbnail")
    [study] = jobs_named(daemon, "imaging.study")
    require(thumbnail["output"] == {"name": "$ref"}, thumbnail)
    require(settings_of(thumbnail) == ("imaging.thumbnail", 0, {"team": "imaging"}), thumbnail)
    own = submit(daemon, {"tags": {"by": "hand"},
                          "steps": [step("it", "imaging.thumbnail", {"name": "a"})]})
    require(settings_of(wait_for_state(daemon, own, "succeeded"))
            == ("imaging.thumbnail", 5, {"team": "imaging", "by": "hand"}), shown(daemon, own))
    for each in (study, wait_for_state(daemon, start_study(daemon, "named"), "succeeded")):
        require(settings_of(each) == (None, 7, {"kind": "study"}), each)
    require_in("imaging.thumbnail", daemon.stepctl("limit", "list").stdout)


def check_function_is_kept(daemon: Daemon) -> None:
    """The function has 101 turns. It is kept from the 21st, and evicted every 2 s."""
    job = submit(daemon, {"workflow": "imaging.series", "args": {"name": "abc"}})
    total, starts = wait_for_state(daemon, job, "succeeded")["output"]
    require(total == 300 and 20 < starts < 60, f"the sum is {total} after {starts} starts")
    require_in("the series is measured", daemon.stepctl("job", "logs", job).stdout)


@case("J22 U19 H2 H8: a C++ step has files and settings, and a function is kept", (), FILES)
def _(daemon: Daemon) -> None:
    install(daemon, daemon.place / "plugins")
    daemon.start()

    check_submits_and_settings(daemon)
    check_files(daemon)
    check_function_is_kept(daemon)

    types = {name: json.dumps(daemon.get(f"/v1/step-types/imaging.{name}"))
             for name in ("write", "gate", "fan_out", "study")}
    require([name for name, text in types.items() if '"7m"' in text] == ["write", "fan_out"], types)
    require_in(['"attempts_max": 3', '"20ms"'], types["fan_out"])
    require('"20ms"' not in types["study"], types["study"])
    daemon.stop()
    require(run_stepd(daemon, "--downgrade", "--dry-run").returncode == 0, "it bars a downgrade")


@case("J22 U14 U19: a step on `stepd worker` has them too, and memos", (),
      f"{FILES}\nfiles_groups.default = {os.getegid()}")
def _(daemon: Daemon) -> None:
    daemon.start()
    with worker(daemon) as log:
        wait_for("the worker connects", lambda: "connected" in log())
        placed = [submit(daemon, ("imaging.thumbnail", {"name": "a"})), start_study(daemon, "a")]
        for job in placed:
            wait_for("it waits for the label", lambda job=job: "gpu" in daemon.stepctl(
                "job", "why", job, check=False).stdout)
    with worker(daemon, "--label", "gpu"):
        for job in placed:
            wait_for_state(daemon, job, "succeeded")
            daemon.stepctl("job", "delete", job, "--yes")

        check_submits_and_settings(daemon)
        check_files(daemon)
        check_function_is_kept(daemon)

        modes = {(stat.S_IMODE(each.stat().st_mode),
                  "system.posix_acl_access" in os.listxattr(each))
                 for each in daemon.place.glob("default/stepd-jobs/*/private")}
        require(modes == {(0o770, True)}, f"stepd may be unable to empty the folders: {modes}")
    daemon.stop()


@case("J22 H8: in a job test, a step's code has files and may submit", (),
      "rehearsal.real_steps = true")
def _(daemon: Daemon) -> None:
    install(daemon, daemon.place / "plugins")
    daemon.start()
    job = {"steps": [step("write", "imaging.write", {"name": "a"}),
                     step("gate", "imaging.gate", {"name": "a"})]}

    tested = daemon.stepctl("--output", "json", "job", "test", "-", "--real", "--yes", "--path",
                            "gate:refused", given=json.dumps(job))

    [path] = json.loads(tested.stdout)["results"]
    require(path["ended"] == "compensated", path)
    require(not daemon.get("/v1/jobs")["jobs"], "the test has submitted a job")


@case("J19 J22: files need a setting only on PostgreSQL, where a step waits for it", ())
def _(daemon: Daemon) -> None:
    install(daemon, daemon.place / "plugins")
    daemon.start()

    job = submit(daemon, ("imaging.write", {"name": "a"}))

    if not on_postgres():
        wait_for_state(daemon, job, "succeeded")
        require((daemon.state / "files/default/stepd-jobs" / job).is_dir(), "the job has no folder")
        return
    error = wait_for("it fails", lambda: shown(daemon, job)["steps"][0]["error"])
    require(error["code"] == "no_files_folder", error)
    require_in("set files at the top", error["message"])
    daemon.stop()


@case("U14: `stepd worker --health` is live without stepd, and ready with it", ())
def _(daemon: Daemon) -> None:
    def answer(path: str) -> tuple[int, str]:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://{address[1]}{path}", timeout=30) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    with worker(daemon, "--health", "127.0.0.1:0") as log:
        address = wait_for("it listens", lambda: re.search(r"tcp:(127.0.0.1:\d+)", log()))
        wait_for("it has loaded", lambda: answer("/ready") == (
            503, "the plugin imaging is not connected to stepd\n"))
        require(answer("/live") == (200, "ok\n"), "it is not live")
        require(answer("/health") == (404, "use /live or /ready\n"), "another path is answered")

        daemon.start()
        wait_for("it is ready", lambda: answer("/ready")[0] == 200)
        daemon.kill()
        wait_for("it is not ready", lambda: answer("/ready")[0] == 503)


if __name__ == "__main__":
    sys.exit(main())
