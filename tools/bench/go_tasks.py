#!/usr/bin/env python3
"""Measures three Go steps against `stepd worker`, and one Go task on PostgreSQL against a peer."""

import argparse
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

sys.dont_write_bytecode = True
TREE = Path(__file__).resolve().parents[2]
sys.path += [str(TREE / "tools"), str(TREE / "tests/clients")]
from cluster import NOOP, Bench, folder_with_plugins, require_built  # noqa: E402
from daemon import Trouble, wait_for  # noqa: E402
from figures import Figure, print_figures  # noqa: E402
from go_programs import toolchain  # type: ignore # noqa: E402
from peers import running, servers_of  # noqa: E402
from workers import JOBS, SLOTS, rate, with_plugin_worker  # noqa: E402
from workloads import new_daemon, three_of  # noqa: E402

TASK_SLOTS = 1000
# Each load has its numbers of tasks, of submitting goroutines and of tasks in a request.
LOADS = {"one by one": (10_000, 32, 1), "in batches": (40_000, 2, 1000)}


def build_program(folder: Path) -> str:
    if not (go := toolchain()):
        raise Trouble("Go is missing or too old; run tools/setup tests")
    subprocess.run([go, "build", "-o", folder, Path(__file__).resolve().with_suffix(".go")],
                   cwd=TREE / "sdk/go", check=True)
    return str(folder / "go_tasks")


def three_steps(bench: Bench, program: str) -> Figure:
    jobs = bench.scaled(JOBS["plain"])
    with with_plugin_worker(bench) as daemon:
        plugin = rate(daemon, NOOP, jobs)
    with (new_daemon(bench, "wait", "") as daemon,
          running([program, "0", str(SLOTS), "0", "0"], bench.folder,
                  {"STEPD_SERVER": daemon.server})):
        wait_for("the Go worker connects",
                 lambda: daemon.ask("GET", "/v1/step-types/bench.call")[0] == 200)
        go = rate(daemon, three_of({"step": "bench.call"}), jobs)
    return Figure("three steps", go, "jobs/s", plugin)


def one_task(bench: Bench, program: str, system: str, load: str) -> float:
    """Each run has a new PostgreSQL server with the same settings."""
    tasks, submitters, batch = LOADS[load]
    numbers = map(str, (bench.scaled(tasks), TASK_SLOTS, submitters, batch))
    with (folder_with_plugins(bench.build) as folder,
          servers_of(f"{system}-postgres", bench.build, folder) as settings):
        ran = subprocess.run([program, *numbers], env=os.environ | settings, text=True,
                             capture_output=True, timeout=600, check=False)
    if ran.returncode != 0:
        raise Trouble(f"{program} has failed:\n{ran.stderr}")
    return float(ran.stdout)


def measure(bench: Bench, peer: str | None) -> Iterator[Figure]:
    program = build_program(bench.folder)
    for _ in range(bench.rounds):
        yield three_steps(bench, program)
        for load in LOADS:
            yield Figure(f"one task, {load}", one_task(bench, program, "stepd", load), "jobs/s",
                         one_task(bench, peer, "peer", load) if peer else 0)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a build folder, such as build/release")
    parser.add_argument("--peer", metavar="PROGRAM", help="does what go_tasks.go does, with "
                        "another queue on the database in $URL")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the numbers of jobs")
    parser.add_argument("--rounds", type=int, default=3, help="runs of each measurement")
    asked = parser.parse_args()
    if asked.scale <= 0 or asked.rounds < 1:
        parser.error("--scale and --rounds must be above 0")
    require_built(asked.build)
    with tempfile.TemporaryDirectory(prefix="stepd-bench-") as folder:
        bench = Bench(asked.build.resolve(), Path(folder), "", asked.scale, asked.rounds)
        print_figures(measure(bench, asked.peer))


if __name__ == "__main__":
    try:
        main()
    except Trouble as trouble:
        sys.exit(f"go_tasks.py: {trouble}")
