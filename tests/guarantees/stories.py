#!/usr/bin/env python3
"""Runs generated workflows with and without delays, and judges them as README.md describes.

usage: [STEPD_SEED=FIRST] [STEPD_SEEDS=COUNT] stories.py BUILD [sqlite | postgres | two_hosts]
"""

import itertools
import json
import os
import shlex
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.dont_write_bytecode = True
HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "workers"))
from harness import Worker  # noqa: E402
from applications import (NODE_MODULES, PYTHON, TREE, environment_of,  # noqa: E402
                          require_node_modules)
from case import (OutOfTime, Trouble, Unreachable, case, main, require,  # noqa: E402
                  require_in_time, wait_for)
from generator import INSTANTS, Generator  # noqa: E402
from go_programs import program  # noqa: E402
from judge import CLOCK_ERROR, changed_winners, faults_of, have_same_story  # noqa: E402
from ordinary_partner import OrdinaryPartner  # noqa: E402
from postgres import Cluster  # noqa: E402
from runs import Backlog, ScheduleRun, StoryRun  # noqa: E402

PLUGINS = ("http", "wait")
CONFIG = f"""log_level = "warn"
worker_lease = "8s"
worker_outage = "6s"
[plugin.http]
timeout = "15s"
[quotas.tenants.backlog]
calls_max = {Backlog.CALLS_MAX}
"""
COMMANDS = {"python": [PYTHON, "-B", HERE / "function.py"], "node": ["node", HERE / "function.mjs"],
            "go": [program("stories")]}
LIBRARIES = {"PYTHONPATH": str(TREE / "sdk/python/src"), "NODE_PATH": str(NODE_MODULES)}
# These are seconds between two instants. The next is tried if too many events came too late.
PERIODS = (2, 5, 12)
SHOWN_MAX = 8


def wait_for_instant(instant):
    wait_for("the instant has come", lambda: time.time() >= instant, interval=0.02)


def for_all(runs, action):
    with ThreadPoolExecutor(32) as threads:
        list(threads.map(action, runs))


class Stage:
    """The hosts, the workers and the partner. Only `ask` may be called by other threads."""

    def __init__(self, hosts, partner):
        self.hosts, self.partner = hosts, partner
        self.workers = {}
        self._turns = itertools.cycle(hosts)

    def ask(self, tenant, path, document=None, accepted=()):
        """Asks the hosts in turn, until one answers."""
        def answered():
            method, body = ("GET", None) if document is None else ("POST", json.dumps(document))
            try:
                answer = next(self._turns).ask(method, path, body, timeout=120, tenant=tenant)
            except Unreachable:
                return None
            return answer[0] != 503 and answer

        status, text = wait_for(f"{path} is answered", answered)
        require(status < 300 or status in accepted, f"{path} answered {status}: {text}")
        return json.loads(text)

    @staticmethod
    def function(language, delay):
        return f"{language}.{'absent' if delay == 'absent' else 'present'}"

    def start_workers(self):
        """Starts those that do not run. A worker exits if it loses its lease in a call."""
        for (language, command), host in zip(COMMANDS.items(), itertools.cycle(self.hosts)):
            for name in (self.function(language, delay) for delay in ("none", "absent")):
                if name not in self.workers or not self.workers[name].runs():
                    self.workers[name] = Worker(
                        shlex.join(map(str, [*command, name])), name, host.place / f"{name}.log",
                        environment_of(host) | LIBRARIES)

    def begin(self, runs, period):
        """Returns the instants, of which number 0 is the start."""
        now = round(time.time(), 3)
        instants = [now + number * period for number in range(INSTANTS + 1)]
        for_all(runs, lambda run: run.start(instants))
        return instants

    def send_events(self, runs, instants, number):
        wait_for_instant(instants[number] + 1.5 * CLOCK_ERROR)
        for_all(runs, lambda run: run.send_events(number))

    def play_with_delays(self, runs, schedules, period):
        """The delays begin by the first or second instant, and end after the last events."""
        backlog = Backlog(self)
        self.ask("queue", "/v1/queues/held:pause", {})
        instants = self.begin([*runs, *schedules], period)
        wait_for_instant(instants[1] - period / 4)
        backlog.begin()
        for language in COMMANDS:
            self.workers[self.function(language, "absent")].process.terminate()
        for number in range(1, INSTANTS + 1):
            self.send_events(runs, instants, number)
        backlog.released.set()
        self.ask("queue", "/v1/queues/held:resume", {})
        for_all([run for run in runs if run.delay == "pause"], lambda run: run.command("resume"))
        self.finish([*runs, *schedules])

    def play_with_restart(self, runs, schedules, period):
        """A host is killed while it handles events, and stays down until the next instant."""
        instants = self.begin([*runs, *schedules], period)
        for number in range(1, INSTANTS):
            self.send_events(runs, instants, number)
        self.hosts[0].kill()
        wait_for_instant(instants[-1])
        self.hosts[0].start()
        self.send_events(runs, instants, INSTANTS)
        self.finish([*runs, *schedules])

    def finish(self, runs):
        for run in runs:
            try:
                wait_for("it ends", lambda run=run: self.start_workers() or run.has_ended(),
                         patience=180, interval=0.2)
            except OutOfTime:
                raise Trouble(f"this does not end: {run}") from None


def play(stage, seeds, period):
    """Fails on a breach. Returns whether enough runs kept to their story's times."""
    stories = [Generator(seed).story() for seed in seeds]
    plain = {story: StoryRun(stage, "none", story) for story in stories}
    delayed = [StoryRun(stage, delay, story) for story in stories for delay in
               ("pause", "backlog", "queue" if story.language == "yaml" else "absent")]
    restarted = [StoryRun(stage, "restart", story) for story in stories]
    schedules = [ScheduleRun(stage, ("none", "restart", "backlog", "restart")[seed % 4], seed)
                 for seed in seeds]
    stage.play_with_delays([*plain.values(), *delayed],
                           [run for run in schedules if run.delay != "restart"], period)
    stage.play_with_restart(restarted, [run for run in schedules if run.delay == "restart"], period)
    runs = [*plain.values(), *delayed, *restarted]
    for_all(runs, StoryRun.collect_events)

    faults = {run: list(faults_of(run)) for run in runs}
    faults |= {run: [*run.faults, *run.lost_instants()] for run in schedules}
    exact = [run for run in delayed + restarted if run.story.is_exact]
    compared = [run for run in exact if have_same_story(plain[run.story], run)]
    for run in compared:
        faults[run] += changed_winners(plain[run.story], run)
    print(f"{len(runs)} runs with {sum(len(run.reports) for run in runs)} choices, and "
          f"{len(schedules)} schedules; compared with a plain run: "
          f"{dict(Counter(run.delay for run in compared))} of {len(exact)}")
    wrong = [run for run in faults if faults[run]]
    require(not wrong, "\n".join([
        *(f"{str(run).splitlines()[0]}: {fault}" for run in wrong for fault in faults[run]),
        *map(str, wrong[:SHOWN_MAX])]))
    return 2 * len(compared) >= len(exact)


def run_stories(hosts, first, count):
    first = int(os.environ.get("STEPD_SEED", first))
    seeds = range(first, first + int(os.environ.get("STEPD_SEEDS", count)))
    print(f"seeds {seeds[0]} to {seeds[-1]}", flush=True)
    require_node_modules()
    with OrdinaryPartner() as partner:
        stage = Stage(hosts, partner)
        try:
            stage.start_workers()
            stage.ask("queue", "/v1/definitions:apply",
                      {"documents": [{"kind": "queue", "name": "held", "concurrency": 1000}]})
            wait_for("the workers have connected", lambda: all(
                len(host.get("/v1/workers")["workers"]) == len(stage.workers) for host in hosts))
            require_in_time(any(play(stage, seeds, period) for period in PERIODS),
                            "too few events were sent in their periods")
        finally:
            for worker in stage.workers.values():
                worker.kill()


@case("sqlite", PLUGINS, CONFIG)
def _(daemon):
    daemon.start()
    run_stories([daemon], first=0, count=30)


@case("postgres", PLUGINS, CONFIG)
def _(daemon):
    with Cluster(daemon, 1) as cluster:
        run_stories(cluster.start(), first=100, count=10)


@case("two_hosts", PLUGINS, CONFIG)
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        run_stories(cluster.start(), first=200, count=10)


if __name__ == "__main__":
    sys.exit(main())
