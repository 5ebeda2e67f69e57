#!/usr/bin/env python3
"""Runs fuzzers, generated stories and storms in turn, with fresh seeds.

After MINUTES, the tests that are running may finish. Each of the three kinds gets at least one
turn. `tools/test --soak MINUTES` builds what they need. The exit status is 1 if a test has failed.
"""

import argparse
import contextlib
import ctypes
import math
import os
import random
import shlex
import signal
import sys
import time
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1] / "tests"
SEED = "{seed}"  # Each run replaces this in its command.
SKIPPED = 77
FUZZ_SECONDS = 30
RUN_SECONDS_MAX = 1200
CLEANUP_SECONDS = 3
PR_SET_CHILD_SUBREAPER = 36
STOP_SIGNALS = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP}

# These are scripts in tests/ with their arguments. They run on the release build.
STORMS = {
    "kills": "crash/kill_storm.py --kills 60",
    "power_cuts": "crash/power_cuts.py",
    "replacements": "crash/replacement_storm.py --replacements 40",
    "messages": "crash/message_storm.py --messages 3000",
    "orders": "crash/order_storm.py --orders 300",
    "orders_mongodb": "crash/order_storm.py --orders 120 --databases mongodb",
    "orders_mysql": "crash/order_storm.py --orders 120 --databases mysql",
    "cluster": "crash/cluster_storm.py",
    "workers": "crash/worker_storm.py",
    "workers_cluster": "crash/worker_storm.py --hosts 3",
    "bad_jobs_python": "crash/bad_job_storm.py python --rounds 3 --restarts",
    "bad_jobs_node": "crash/bad_job_storm.py node --rounds 3 --restarts",
    "bad_jobs_cluster": "crash/bad_job_storm.py python --hosts 2",
    "dtm_grpc": "end_to_end/dtm_grpc_storm_test.py",
}
PROGRAMS = {
    "functions": "functions/random_programs.py --programs 30 --depth 3 --kills 2",
    "functions_cluster": "functions/random_programs.py --store postgres --hosts 2 --kills 2",
    "deploys": "functions/deploys.py --programs 20 --depth 3",
    "deploys_postgres": "functions/deploys.py --store postgres",
    "guarantees": "guarantees/stories.py sqlite",
    "guarantees_cluster": "guarantees/stories.py two_hosts",
}
# Each has a program of the dev build, a pattern for its cases, and the number of seeds in a run.
STORIES = {
    "jobs_sanitized": ("simulation_test", "D2: no story*", 100),
    "flows": ("flow_test", "F7 F8: random*", 100),
    "verbs": ("flow_test", "B1: random verbs*", 20),
    "limits": ("limits_test", "*random stories keep*", 100),
    "limits_sqlite": ("limits_test", "*random stories hold*", 20),
    "cluster": ("cluster_test", "*random stories of*", 24),
    "sagas": ("sagas_test", "*a saga keeps its promises whatever*", 500),
    "unfiled_rows": ("storage_test", "*rows that wait to be filed are read*", 12),
    "damaged_plugins": ("hostile_test", "plugins that were cut short*,plugins with *", 1),
}


@dataclass
class Test:
    name: str
    command: list[str]  # These are arguments for env(1), so variables may come first.
    corpus: Path | None = None  # Only a fuzzer has one.
    passes: int = 0
    seconds: float = 0
    ending: str = ""  # A test that has failed, was skipped or was interrupted does not run again.


@dataclass
class Run:
    test: Test
    command: list[str]
    log: Path
    started_at: float
    has_timed_out: bool = False

    def repeat_command(self) -> str:
        """A fuzzer's corpus changes, so its failure is repeated from the input that it saved."""
        saved = self.log.with_suffix(".input")
        if saved.exists():
            return shlex.join([*self.test.command, str(saved)])
        return shlex.join(self.command)


def tests_by_kind(dev: Path, release: Path) -> list[list[Test]]:
    def script(name: str, line: str) -> Test:
        path, *arguments = line.split()
        return Test(name, [f"STEPD_SEED={SEED}", sys.executable, str(TESTS / path), str(release),
                           *arguments])

    fuzzers = [Test(f"fuzz/{name}", [str(dev / f"bin/fuzz_{name}"), "-timeout=60"],
                    dev / "soak/corpus" / name) for name in os.listdir(TESTS / "fuzz/seeds")]
    # Only Catch2 2 has this header, and passes by default when a name matches no test case.
    must_match = ["-w", "NoTests"] if Path("/usr/include/catch2/catch.hpp").exists() else []
    stories = [Test(f"story/{name}", [f"STEPD_SEED={SEED}", f"STEPD_SEEDS={count}",
                                      str(dev / "bin" / program), *must_match, cases])
               for name, (program, cases, count) in STORIES.items()]
    # From 2,000 seeds on, `simulate` also fails if the stories happen to miss a rare situation.
    simulate = [str(release / "bin/simulate"), "--from", SEED, "--seeds", "1900"]
    stories += [Test("story/jobs", simulate), Test("story/orders", [*simulate, "--orders"])]
    stories += [script(f"story/{name}", line) for name, line in PROGRAMS.items()]
    return [fuzzers, stories, [script(f"storm/{name}", line) for name, line in STORMS.items()]]


def turns(kinds: list[list[Test]], deadline: float) -> Iterator[Test]:
    """Alternates the kinds. Their tests are shuffled, so that short soaks differ."""
    queues = [deque(random.sample(kind, len(kind))) for kind in kinds]
    is_first_round = True
    while any(queues):
        for queue in queues:
            if not is_first_round and time.monotonic() >= deadline:
                return
            while queue and queue[0].ending:
                queue.popleft()
            if queue:
                yield queue[0]
                queue.rotate(-1)
        is_first_round = False


def signal_group(leader: int, number: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(leader, number)


def child_processes() -> Iterator[int]:
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            if int(stat.read_bytes().rpartition(b")")[2].split()[1]) == os.getpid():
                yield int(stat.parent.name)


class Soak:
    """Runs each test in its own process group, and adopts the processes that tests leave."""

    def __init__(self, logs: Path, seconds: float) -> None:
        self.logs = logs
        self.deadline = time.monotonic() + seconds
        self.fuzz_seconds = max(1, round(min(FUZZ_SECONDS, seconds / 12)))
        self.running: dict[int, Run] = {}
        self.failures: list[str] = []

    def run(self, kinds: list[list[Test]], jobs: int) -> int:
        """Returns the number of the signal that has stopped the soak, or zero."""
        self.logs.mkdir(parents=True, exist_ok=True)
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1)
        # Under nohup, SIGHUP must stay ignored.
        awaited = {signal.SIGCHLD,
                   *(each for each in STOP_SIGNALS if signal.getsignal(each) != signal.SIG_IGN)}
        signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
        waiting = turns(kinds, self.deadline)
        try:
            while True:
                while len(self.running) < jobs and (test := next(waiting, None)):
                    self.start(test)
                if not self.running:
                    return 0
                received = signal.sigtimedwait(awaited, 1)
                for run, status in self.ended_runs():
                    self.record(run, status)
                if received and received.si_signo in STOP_SIGNALS:
                    return received.si_signo
                self.kill_overdue_runs()
        finally:
            self.stop()

    def start(self, test: Test) -> None:
        seed = random.randrange(10**6, 2**31)
        log = self.logs / f"{test.name.replace('/', '-')}-{seed}.log"
        command = [word.replace(SEED, str(seed)) for word in test.command]
        if test.corpus:
            test.corpus.mkdir(parents=True, exist_ok=True)
            command += [f"-seed={seed}", f"-max_total_time={self.fuzz_seconds}", "-max_len=4096",
                        "-print_funcs=0", f"-artifact_prefix={self.logs}/",
                        f"-exact_artifact_path={log.with_suffix('.input')}",
                        str(test.corpus), str(TESTS / "fuzz/seeds" / test.corpus.name)]
        log.write_text(shlex.join(command) + "\n", encoding="utf-8")
        # Not every build of Python has the option `setsid`.
        process = os.posix_spawnp(
            "setsid", ["setsid", "env", *command], {**os.environ, "PYTHONUNBUFFERED": "1"},
            setsigmask=(), setsigdef=(*STOP_SIGNALS, signal.SIGPIPE, signal.SIGXFSZ),
            file_actions=[(os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
                          (os.POSIX_SPAWN_OPEN, 1, log, os.O_WRONLY | os.O_APPEND, 0),
                          (os.POSIX_SPAWN_DUP2, 1, 2)])
        self.running[process] = Run(test, command, log, time.monotonic())

    def ended_runs(self) -> Iterator[tuple[Run, int]]:
        while self.running:
            process, status = os.waitpid(-1, os.WNOHANG)
            if process == 0:
                return
            if process in self.running:
                signal_group(process, signal.SIGKILL)
                yield self.running.pop(process), os.waitstatus_to_exitcode(status)

    def kill_overdue_runs(self) -> None:
        for process, run in self.running.items():
            if time.monotonic() - run.started_at > RUN_SECONDS_MAX:
                run.has_timed_out = True
                signal_group(process, signal.SIGKILL)

    def record(self, run: Run, status: int) -> None:
        test, seconds = run.test, time.monotonic() - run.started_at
        test.seconds += seconds
        if status == 0:
            test.passes += 1
            run.log.unlink()
            print(f"passed {test.name} in {seconds:.0f} s", flush=True)
        elif status == SKIPPED and sys.executable in test.command:  # libFuzzer fails with 77.
            test.ending = test.ending or f"skipped (see {run.log})"
        else:
            test.ending = "FAILED"
            reason = "timed out" if run.has_timed_out else f"exit status {status}"
            self.failures.append(f"FAILED {test.name} after {seconds:.0f} s: {reason}\n"
                                 f"  log: {run.log}\n  repeat: {run.repeat_command()}")
            print(self.failures[-1], flush=True)

    def stop(self) -> None:
        """Gives the tests a moment to stop their servers, and then kills all descendants."""
        for process, run in self.running.items():
            run.test.ending = run.test.ending or f"interrupted (see {run.log})"
            run.test.seconds += time.monotonic() - run.started_at
            signal_group(process, signal.SIGINT)
        deadline = time.monotonic() + CLEANUP_SECONDS
        while self.running and time.monotonic() < deadline:
            signal.sigtimedwait({signal.SIGCHLD}, 0.1)
            list(self.ended_runs())
        while children := list(child_processes()):
            for child in children:
                os.kill(child, signal.SIGKILL)
                os.waitpid(child, 0)


def print_summary(tests: list[Test], failures: list[str]) -> None:
    print(f"\n{'test':24} passed seconds")
    for test in tests:
        if test.passes or test.ending:
            print(f"{test.name:24} {test.passes:6} {test.seconds:7.0f}  {test.ending}".rstrip())
    if left_out := [test.name for test in tests if not test.passes and not test.ending]:
        print("did not get a turn:", ", ".join(left_out))
    print(*failures, f"soak: {sum(test.passes for test in tests)} passed, {len(failures)} failed",
          sep="\n")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("minutes", type=float, metavar="MINUTES")
    parser.add_argument("--jobs", type=int, default=1, metavar="N",
                        help="how many tests run at once (default: 1)")
    for build, folder in (("dev", "dev"), ("release", "release-fast")):
        parser.add_argument(f"--{build}", type=Path, default=TESTS.parent / "build" / folder,
                            metavar="FOLDER", help=f"the {build} build (default: build/{folder})")
    parser.add_argument("--only", nargs="+", default=[""], metavar="TEXT",
                        help="run the tests whose names contain one of these, such as fuzz/")
    options = parser.parse_args()
    if not 0 <= options.minutes < math.inf or options.jobs < 1:
        parser.error("MINUTES must be 0 or more, and --jobs 1 or more")
    kinds = [[test for test in kind if any(text in test.name for text in options.only)]
             for kind in tests_by_kind(options.dev.resolve(), options.release.resolve())]
    if not any(kinds):
        parser.error("--only matches no test; names begin with fuzz/, story/ or storm/")
    soak = Soak(options.dev.resolve() / "soak/logs", options.minutes * 60)
    stopped_by = soak.run(kinds, options.jobs)
    print_summary([test for kind in kinds for test in kind], soak.failures)
    if soak.failures:
        return 1
    return 128 + stopped_by if stopped_by else 0


if __name__ == "__main__":
    sys.exit(main())
