#!/usr/bin/env python3
"""Measures jobs with a loop, a catch, or Node.js or Python steps against plain jobs.

Every job makes three calls that do nothing.
"""

import argparse
import contextlib
import json
import os
import subprocess
import sys
import time
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from cluster import (  # noqa: E402
    NOOP, Bench, empty_store, folder_with_plugins, private_server, require_built, submit,
    wait_until_done,
)
from daemon import Daemon, Trouble  # noqa: E402
from figures import Figure, print_figures  # noqa: E402

TREE = Path(__file__).resolve().parents[2]
# The numbers of jobs differ so that each measurement takes a second or two.
JOBS = {"sqlite": {"plain": 40_000, "for_each": 6000, "catch": 12_000},
        "postgres": {"plain": 8000, "for_each": 500, "catch": 1200},
        "node": {"steps": 2000}, "python": {"steps": 1000}}
FOR_EACH = {"name": "bench", "args": {"note": "n" * 100, "items": [1, 2, 3]},
            "steps": [{"id": "each", "for_each": "args.items", "step": "demo.noop"}]}
CATCH = NOOP | {"steps": [{"id": "a", "step": "demo.noop"},
                          {"id": "b", "step": "demo.noop", "catch": {"step": "demo.noop"}},
                          {"id": "c", "step": "demo.noop"}]}
SERVERS = {
    "python": [sys.executable, "-B", "-c", """
import threading
from stepd.steps import Steps
steps = Steps()
@steps.step("bench.call")
def call() -> None:
    pass
print(steps.start(0).url, flush=True)
threading.Event().wait()
"""],
    "node": ["node", "-e", f"""
const {{ Steps }} = require({json.dumps(str(TREE / "sdk/node/lib/steps.js"))});
new Steps().step("bench.call", () => null).listen(0)
  .then((server) => console.log(server.url));
"""],
}


def same_request(url: str) -> dict[str, Any]:
    """A step that sends what the remote plugin does."""
    job = "019b46b2-5a10-7000-8000-000000000000"
    key = f"{job}~k3x9/call/execute"
    body = {"phase": "execute", "step_type": "bench.call", "tenant": "default", "job": job,
            "step": "call", "attempt": 1, "outcome_unknown": False, "idempotency_key": key,
            "execute_key": key, "time_left_ms": 30000, "args": {}}
    return {"step": "http.request", "args": {"method": "POST", "url": url, "json": body}}


def three_of(step: dict[str, Any]) -> object:
    return NOOP | {"steps": [{"id": name, **step} for name in "abc"]}


@contextlib.contextmanager
def new_daemon(bench: Bench, plugin: str, config: str) -> Iterator[Daemon]:
    with folder_with_plugins(bench.build, plugin) as place:
        (place / "stepd.toml").write_text(f'log_level = "warn"\n{config}\n', encoding="utf-8")
        daemon = Daemon(bench.build, place, ["--config", place / "stepd.toml"], place / "plugins")
        try:
            daemon.start()
            yield daemon
        finally:
            daemon.kill()


def jobs_per_second(bench: Bench, job: Any, count: int, plugin: str, config: str) -> float:
    """Times the jobs on a new daemon, from the first submit until the last job has succeeded."""
    jobs, warm_up = bench.scaled(count), bench.scaled(100)
    with new_daemon(bench, plugin, config) as daemon:
        submit(daemon, job, warm_up)
        wait_until_done(daemon, warm_up)
        began = time.monotonic()
        submit(daemon, job, jobs)
        wait_until_done(daemon, warm_up + jobs)
        seconds = time.monotonic() - began
        calls = sum(usage["calls"] for usage in daemon.get("/v1/step-types:usage")["step_types"]
                    if usage["type"] == job["steps"][0]["step"])
    if calls < 3 * (warm_up + jobs):
        raise Trouble(f"{warm_up + jobs} jobs made {calls} calls, not three each: {job}")
    return jobs / seconds


def plugin_rate(bench: Bench, store: str, shape: str) -> float:
    job = {"plain": NOOP, "for_each": FOR_EACH, "catch": CATCH}[shape]
    if store == "sqlite":
        return jobs_per_second(bench, job, JOBS[store][shape], "demo", "")
    with empty_store(bench) as url:
        return jobs_per_second(bench, job, JOBS[store][shape], "demo",
                               f"store.url = {json.dumps(url)}")


def control_flow(bench: Bench, store: str, plain: float) -> Iterator[Figure]:
    for shape in ("for_each", "catch"):
        yield Figure(f"{shape}, {store}", plugin_rate(bench, store, shape), "jobs/s", plain)


def step_server(bench: Bench, language: str, plain: float) -> Iterator[Figure]:
    environment = os.environ | {"PYTHONPATH": str(TREE / "sdk/python/src")}
    jobs = JOBS[language]["steps"]
    with subprocess.Popen(SERVERS[language], env=environment, stdout=subprocess.PIPE,
                          text=True) as server:
        try:
            url = server.stdout.readline().strip() if server.stdout else ""
            if not url:
                raise Trouble(f"the {language} server has not started")
            # The first run only warms the server up, which both later runs then benefit from.
            _, steps = (jobs_per_second(bench, three_of({"step": "bench.call"}), count, "remote",
                                        f'plugin.remote.servers.bench.url = "{url}"')
                        for count in (jobs // 4, jobs))
            requests = jobs_per_second(bench, three_of(same_request(url)), jobs, "http", "")
        finally:
            server.kill()
    yield Figure(f"step server, {language}", steps, "jobs/s", plain)
    yield Figure(f"step server against http.request, {language}", steps, "jobs/s", requests)


def measure(bench: Bench, only: Collection[str]) -> Iterator[Figure]:
    """Each round measures the plain job again, just before what is compared with it."""
    for _ in range(bench.rounds):
        if set(only) != {"postgres"}:
            plain = plugin_rate(bench, "sqlite", "plain")
            if "sqlite" in only:
                yield from control_flow(bench, "sqlite", plain)
            for language in SERVERS:
                if language in only:
                    yield from step_server(bench, language, plain)
        if "postgres" in only:
            yield from control_flow(bench, "postgres", plugin_rate(bench, "postgres", "plain"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a build folder, such as build/release")
    parser.add_argument("--only", nargs="+", choices=JOBS, default=list(JOBS))
    parser.add_argument("--scale", type=float, default=1, help="multiplies the numbers of jobs")
    parser.add_argument("--rounds", type=int, default=3, help="runs of each measurement")
    asked = parser.parse_args()
    if asked.scale <= 0 or asked.rounds < 1:
        parser.error("--scale and --rounds must be above 0")
    if SERVERS.keys() & asked.only:
        require_built(asked.build, "plugins/http.so", "plugins/remote.so")
    require_built(asked.build)
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(folder_with_plugins(asked.build))
        url = stack.enter_context(private_server()) if "postgres" in asked.only else ""
        bench = Bench(asked.build.resolve(), folder, url, asked.scale, asked.rounds)
        print_figures(measure(bench, asked.only))


if __name__ == "__main__":
    try:
        main()
    except Trouble as trouble:
        sys.exit(f"workloads.py: {trouble}")
