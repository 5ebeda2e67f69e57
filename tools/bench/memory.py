#!/usr/bin/env python3
"""Measures the daemon's peak memory with a backlog of 1 MB jobs, and again after a kill.

It prints the table of docs/reference/performance.md, and fails if a peak reaches 300 MB.
"""

import argparse
import contextlib
import json
import sys
import time
from collections.abc import Iterator
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from cluster import Bench, private_server, require_built, submit  # noqa: E402
from daemon import Daemon, Trouble, wait_for  # noqa: E402
from workloads import new_daemon  # noqa: E402

MEGABYTES_MAX = 300
SLOTS = 64  # This is the default of `workers`.
LARGE = {"name": "bench", "args": {"document": "d" * 1_000_000},
         "steps": [{"id": "a", "step": "demo.sleep", "args": {"milliseconds": 3_600_000}}]}


def peak_megabytes(daemon: Daemon, jobs: int) -> float:
    """Returns the peak once all slots are taken and the daemon has stopped loading jobs."""
    wait_for("all slots are taken",
             lambda: daemon.get("/v1/status")["calls_running"] == min(jobs, SLOTS))
    before = -1
    while (loaded := daemon.get("/v1/status")["jobs_in_memory"]) != before:
        before = loaded
        time.sleep(2)
    status = Path(f"/proc/{daemon.process_id()}/status").read_text(encoding="utf-8")
    return int(status.split("VmHWM:")[1].split()[0]) * 1024 / 1e6


def measure(daemon: Daemon, sizes: list[int]) -> Iterator[tuple[int, float, float]]:
    """Grows one backlog to each size, and yields the size and the peaks before and after a kill."""
    for before, jobs in zip([0, *sizes], sizes):
        for _ in range(jobs - before):
            submit(daemon, LARGE, 1)
        arriving = peak_megabytes(daemon, jobs)
        daemon.kill()
        daemon.start()
        yield jobs, arriving, peak_megabytes(daemon, jobs)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a build folder, such as build/release")
    parser.add_argument("--jobs", type=int, nargs="+", default=[2000, 6000],
                        help="the sizes of the backlog; each job needs 1 MB of disk")
    parser.add_argument("--postgres", action="store_true", help="use a private PostgreSQL")
    asked = parser.parse_args()
    if min(asked.jobs) < 1:
        parser.error("--jobs must be above 0")
    require_built(asked.build)
    highest = 0.0
    with contextlib.ExitStack() as stack:
        url = stack.enter_context(private_server()) if asked.postgres else ""
        bench = Bench(asked.build.resolve(), Path(), url, scale=1, rounds=1)
        config = f"store.url = {json.dumps(url)}" if url else ""
        daemon = stack.enter_context(new_daemon(bench, "demo", config))
        print("| Jobs of 1 MB | Peak as they arrive | Peak after a restart |\n|---|---|---|")
        for jobs, arriving, restarted in measure(daemon, sorted(asked.jobs)):
            print(f"| {jobs:,} | {arriving:.0f} MB | {restarted:.0f} MB |", flush=True)
            highest = max(highest, arriving, restarted)
    if highest >= MEGABYTES_MAX:
        raise Trouble(f"the daemon has used {highest:.0f} MB; the limit is {MEGABYTES_MAX} MB")


if __name__ == "__main__":
    try:
        main()
    except Trouble as trouble:
        sys.exit(f"memory.py: {trouble}")
