#!/usr/bin/env python3
"""Measures steps on workers against the same steps in a plugin of the daemon."""

import argparse
import contextlib
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Collection, Iterator
from pathlib import Path

sys.dont_write_bytecode = True
TREE = Path(__file__).resolve().parents[2]
sys.path += [str(TREE / "tools"), str(TREE / "tests/clients")]
from applications import NODE_MODULES, PYTHON, require_node_modules  # type: ignore # noqa: E402
from cluster import NOOP, Bench, folder_with_plugins, require_built, submit  # noqa: E402
from daemon import Daemon, Trouble, wait_for  # noqa: E402
from figures import Figure, print_figures  # noqa: E402
from workloads import new_daemon, three_of  # noqa: E402

SCENARIOS = ("node", "python", "running", "backlog", "function", "long_function", "plugin",
             "absent_label")
JOBS = {"plain": 40_000, "node": 30_000, "python": 12_000, "function": 5000}
ALONE = 300
RUNNING = 10_000
WAITING = 100_000
LABELLED = 30_000
OPERATIONS = 10_000
SLOTS = 8
HELD = {"name": "held", "steps": [{"id": "a", "step": "bench.hold"}]}
COMMANDS = {"node": ["node", str(TREE / "sdk/node/bin/stepd-node.js"), "worker", "steps.cjs"],
            "python": [PYTHON, "-B", "-m", "stepd", "worker", "steps"]}
EMBEDDED = {"node": ["node", "steps.cjs"], "python": [PYTHON, "-B", "steps.py"]}
MODULES = {
    "steps.cjs": f"""
const {{ Worker }} = require({json.dumps(str(TREE / "sdk/node/lib/worker.js"))});
const worker = module.exports = new Worker();
worker.workflow("bench.function", async (flow, {{ operations }}) => {{
  for (let done = 0; done < operations; done += 1) await flow.run("bench.call");
}});
worker
  .step("bench.call", async () => {{}})
  .step("bench.hold", {{ timeoutMs: 3_600_000, execute: () => new Promise(() => {{}}) }});
if (require.main === module) worker.run();
""",
    "steps.py": """
import stepd
worker = stepd.Worker()
@worker.step("bench.call")
def call() -> None:
    pass
@worker.workflow("bench.function")
async def function(flow: stepd.Flow, operations: int) -> None:
    for _ in range(operations):
        await flow.run(call)
if __name__ == "__main__":
    worker.run()
""",
}


def sizes_of(bench: Bench) -> dict[str, int]:
    short = max(min(bench.scaled(OPERATIONS), OPERATIONS) // 10, 1)
    return {"running": min(bench.scaled(RUNNING), RUNNING), "waiting": bench.scaled(WAITING),
            "short_function": short, "long_function": 10 * short,
            "labelled": bench.scaled(LABELLED)}


@contextlib.contextmanager
def with_worker(bench: Bench, language: str, slots: int | None) -> Iterator[Daemon]:
    """Runs the worker command. Without `slots`, it runs an embedded worker with the default."""
    command = [*COMMANDS[language], f"--concurrency={slots}"] if slots else EMBEDDED[language]
    with (new_daemon(bench, "demo", "") as daemon, daemon.log.open("ab") as log,
          tempfile.TemporaryDirectory(prefix="stepd-bench-") as folder):
        for name, text in MODULES.items():
            Path(folder, name).write_text(text, encoding="utf-8")
        environment = os.environ | {"STEPD_SERVER": daemon.server, "NODE_PATH": str(NODE_MODULES),
                                    "PYTHONPATH": str(TREE / "sdk/python/src")}
        with subprocess.Popen(command, cwd=folder, env=environment, stderr=log) as worker:
            try:
                wait_for(f"the {language} worker connects", lambda: worker.poll() is not None
                         or daemon.ask("GET", "/v1/step-types/bench.call")[0] == 200)
                if worker.poll() is not None:
                    raise Trouble(f"the {language} worker has ended:\n{daemon.last_words()}")
                yield daemon
            finally:
                worker.kill()


@contextlib.contextmanager
def with_plugin_worker(bench: Bench) -> Iterator[Daemon]:
    """`stepd worker` has the plugin `demo`, and the daemon lacks it."""
    with (new_daemon(bench, "wait", "") as daemon, daemon.log.open("ab") as log,
          folder_with_plugins(bench.build, "demo") as place,
          subprocess.Popen([bench.build / "bin/stepd", "worker", "--server", daemon.server,
                            "--state-dir", place], stderr=log) as worker):
        try:
            wait_for("stepd worker connects",
                     lambda: daemon.ask("GET", "/v1/step-types/demo.noop")[0] == 200)
            yield daemon
        finally:
            worker.kill()


def succeeded(daemon: Daemon) -> int:
    return int(daemon.get("/v1/status")["jobs"].get("succeeded", 0))


def rate(daemon: Daemon, job: object, jobs: int, operations: int = 0) -> float:
    """Jobs a second, from the first submit to the last success, after a tenth as a warm-up."""
    records = 1 + operations  # The daemon's status counts each operation as a job too.
    for count in (jobs // 10, jobs):
        before, began = succeeded(daemon), time.monotonic()
        submit(daemon, job, count)
        wait_for("all jobs succeed", lambda: succeeded(daemon) >= before + count * records,
                 patience=300, interval=0.01)
    seconds = time.monotonic() - began
    if (more := succeeded(daemon) - before) != jobs * records:
        raise Trouble(f"{jobs} jobs have left {more} records, not {records} each: {job}")
    return jobs / seconds


def microseconds_alone(daemon: Daemon, job: object) -> float:
    body, began = json.dumps(job), time.monotonic()
    _, text = daemon.ask("POST", "/v1/jobs?wait=25s", body)
    seconds = time.monotonic() - began
    if json.loads(text).get("state") != "succeeded":
        raise Trouble(f"a job has not succeeded: {text}")
    return seconds * 1e6


def speed(bench: Bench, language: str, plain: float) -> Iterator[Figure]:
    job = three_of({"step": "bench.call"})
    with with_worker(bench, language, SLOTS) as daemon:
        jobs = rate(daemon, job, bench.scaled(JOBS[language]))
        pairs = [(microseconds_alone(daemon, job), microseconds_alone(daemon, NOOP))
                 for _ in range(bench.scaled(ALONE))]
    worker, plugin = (statistics.median(times) for times in zip(*pairs))
    yield Figure(f"worker, {language}", jobs, "jobs/s", plain)
    with with_worker(bench, language, None) as daemon:
        embedded = rate(daemon, job, bench.scaled(JOBS[language]))
    yield Figure(f"supervised, {language}", jobs, "jobs/s", embedded)
    yield Figure(f"alone on a worker, {language}", worker, "us", plugin)


def function_of(operations: int) -> dict[str, object]:
    return {"name": "function", "steps": [
        {"id": "function", "step": "bench.function", "args": {"operations": operations}}]}


def function_speed(bench: Bench, language: str) -> Figure:
    with with_worker(bench, language, SLOTS) as daemon:
        steps = rate(daemon, three_of({"step": "bench.call"}), bench.scaled(JOBS[language]))
    with with_worker(bench, language, SLOTS) as daemon:
        functions = rate(daemon, function_of(3), bench.scaled(JOBS["function"]), 3)
    return Figure(f"function, {language}", functions, "jobs/s", steps)


def seconds_of_function(daemon: Daemon, operations: int) -> float:
    body = json.dumps(function_of(operations) | {"key": str(time.monotonic_ns())})
    began = time.monotonic()
    while time.monotonic() - began < 600:
        job = json.loads(daemon.ask("POST", "/v1/jobs?wait=5s", body)[1])
        if job.get("state") == "succeeded":
            return time.monotonic() - began
        if job.get("settled_at") or job.get("attention", True):
            break
    raise Trouble(f"a function of {operations} operations has not succeeded: {job}")


def long_function(bench: Bench) -> Figure:
    """The first short function is a warm-up."""
    sizes = sizes_of(bench)
    with with_worker(bench, "node", SLOTS) as daemon:
        _, short, long = (seconds_of_function(daemon, sizes[name])
                          for name in ("short_function", "short_function", "long_function"))
    return Figure("long function", long * 1e6, "us", short * 1e6)


@contextlib.contextmanager
def occupied(bench: Bench, slots: int, waiting: int) -> Iterator[Daemon]:
    """Every slot has a call that never ends, and `waiting` more jobs need one."""
    with with_worker(bench, "node", slots) as daemon:
        submit(daemon, HELD, slots + waiting)
        wait_for("all slots are taken",
                 lambda: daemon.get("/v1/workers")["workers"][0]["calls"] >= slots)
        yield daemon


def plugin_worker(bench: Bench, only: Collection[str], plain: float) -> Iterator[Figure]:
    """The jobs for the absent label have the same step type as those that are measured."""
    jobs = bench.scaled(JOBS["plain"])
    with with_plugin_worker(bench) as daemon:
        alone = rate(daemon, NOOP, jobs)
    if "plugin" in only:
        yield Figure("worker, plugin", alone, "jobs/s", plain)
    if "absent_label" in only:
        with with_plugin_worker(bench) as daemon:
            waiting = sizes_of(bench)["labelled"]
            submit(daemon, NOOP | {"runs_on": "absent"}, waiting)
            wait_for("the jobs wait for their label", lambda: waiting == sum(
                each["jobs"] for each in daemon.get("/v1/workers")["backlogs"]))
            yield Figure("beside an absent label", rate(daemon, NOOP, jobs), "jobs/s", alone)


def measure(bench: Bench, only: Collection[str]) -> Iterator[Figure]:
    require_node_modules()  # The package `ws` is among those of the tests.
    sizes, jobs = sizes_of(bench), bench.scaled(JOBS["plain"])
    for _ in range(bench.rounds):
        with new_daemon(bench, "demo", "") as daemon:
            plain = rate(daemon, NOOP, jobs)
        for language in COMMANDS:
            if language in only:
                yield from speed(bench, language, plain)
            if "function" in only:
                yield function_speed(bench, language)
        if "plugin" in only or "absent_label" in only:
            yield from plugin_worker(bench, only, plain)
        if "long_function" in only:
            yield long_function(bench)
        if "backlog" in only:
            with occupied(bench, SLOTS, sizes["waiting"]) as daemon:
                yield Figure("beside a worker's backlog", rate(daemon, NOOP, jobs), "jobs/s", plain)
        if "running" in only:
            with occupied(bench, sizes["running"], 0) as daemon:
                pages = int(Path(f"/proc/{daemon.process_id()}/statm").read_bytes().split()[1])
            megabytes = pages * os.sysconf("SC_PAGE_SIZE") / 1e6
            yield Figure("resident with running calls", megabytes, "MB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a build folder, such as build/release")
    parser.add_argument("--only", nargs="+", choices=SCENARIOS, default=SCENARIOS)
    parser.add_argument("--scale", type=float, default=1, help="multiplies the numbers of jobs")
    parser.add_argument("--rounds", type=int, default=3, help="runs of each measurement")
    asked = parser.parse_args()
    if asked.scale <= 0 or asked.rounds < 1:
        parser.error("--scale and --rounds must be above 0")
    require_built(asked.build)
    bench = Bench(asked.build.resolve(), Path(), "", asked.scale, asked.rounds)
    print_figures(measure(bench, asked.only))


if __name__ == "__main__":
    try:
        main()
    except Trouble as trouble:
        sys.exit(f"workers.py: {trouble}")
