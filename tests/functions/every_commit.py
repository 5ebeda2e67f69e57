#!/usr/bin/env python3
"""Runs each scenario on each SDK with a crash after each of its commits. See README.md."""

import contextlib
import itertools
import random
import socket
import statistics
import sys
import time
from collections import defaultdict

sys.dont_write_bytecode = True
from idle import wait_until_idle  # noqa: E402
from programs import SCENARIOS  # noqa: E402
from rig import WORKERS, parser_of, require, rig_of  # noqa: E402
from case import require_in_time  # noqa: E402
from store_states import StoreStates  # noqa: E402

PATIENCE = 300  # seconds without a commit, or without one that changes a job
CRASHES_MAX = 100
AGES_MAX = 12  # of one state; a job stays in its last state for ever
JOBS_MAX = 200  # With more, their changes do not fit into one commit, and the lockstep is lost.
# A call that waits for a slot gets a journal row of its own, which changes all later states.
SETTINGS = f"workers = {2 * JOBS_MAX}\n"


class Case:
    """A scenario on one variant."""

    def __init__(self, name, variant):
        self.program = (name, variant, SCENARIOS[name])
        self.traces = []  # for each run without a crash, the first ages that it had in each state
        self.crashed = set()  # the states in which a crash has found a job

    def trace(self):
        """The run that is closest to having had a crash in each of its states."""
        return min(reversed(self.traces), key=lambda trace: len(trace.keys() - self.crashed))

    def missing(self):
        return {state: ages for state, ages in self.trace().items() if state not in self.crashed}


@contextlib.contextmanager
def gate_at(path):
    """While it listens, commit_gate.c holds each commit until its connection is closed."""
    with socket.socket(socket.AF_UNIX) as gate:
        gate.bind(str(path))
        gate.listen(64)
        gate.settimeout(PATIENCE)
        try:
            yield gate
        finally:
            path.unlink()


class Sweep:
    def __init__(self, rig, options):
        self.rig, self.victim, self.host = rig, options.kill, rig.hosts[0]
        self.cases = [Case(name, variant) for name in options.scenarios for variant in rig.variants]
        self.chance = random.Random(options.seed)
        self.store = StoreStates(rig)
        self.gate = rig.place / "gate"
        self.host.command[:0] = ["env", f"LD_PRELOAD={self.host.build}/tests/commit_gate.so",
                                 f"COMMIT_GATE={self.gate}"]
        self.jobs = {}  # the Case of each job of this round, by key
        self.drifts = []  # (age without a crash, how much older a job was in that state at one)

    def submit(self, cases):
        runs = self.rig.submit([case.program for case in cases])
        self.jobs |= {run.ledger.name: case for run, case in zip(runs, cases, strict=True)}

    def commits(self, plan):
        """Runs the jobs in lockstep, and yields the number of each commit while it is held.

        `plan` has the cases to start at each number. A commit is held until all processes are
        idle, and an event keeps a further one pending. So the state of a job depends on little but
        its *age*, the number of commits since its start.
        """
        with gate_at(self.gate) as gate:
            self.rig.cause_commit()
            for number in itertools.count():
                with gate.accept()[0]:
                    self.rig.cause_commit()
                    if number in plan:
                        self.submit(plan[number])
                    wait_until_idle()
                    if self.rig.tend():
                        wait_until_idle()
                    yield number

    def run_without_crash(self, cases):
        traces, changed_at = defaultdict(dict), time.monotonic()
        with contextlib.closing(self.commits({0: cases})) as commits:
            for age in commits:
                states = self.store.read()
                for key, (state, _) in states.items():
                    ages = traces[key].setdefault(state, [])
                    if len(ages) < AGES_MAX:
                        ages.append(age)
                        changed_at = time.monotonic()
                unsettled = [key for key in self.jobs if not states.get(key, (None, False))[1]]
                if not unsettled:
                    break
                require_in_time(time.monotonic() < changed_at + PATIENCE,
                                f"{unsettled} make no progress")
        for run in self.rig.open_runs:
            trace = traces[run.ledger.name]
            self.jobs[run.ledger.name].traces.append(trace)
            # Otherwise the gate does not hold every commit, or the store is read wrongly. The job
            # and each call have two commits, which calls that run together may share (B9).
            # On a worker, a call's result may share its commit with the next call (H16).
            calls = sum(line["phase"] != "begin" for line in run.lines())
            shared = sum(len(node["of"]) - 1 for node in run.body if node["do"] == "all")
            require(len(trace) >= 2 + (calls - shared) * (1 if run.variant in WORKERS else 2),
                    f"too few commits of {run.ledger} were seen")
            if run.name == "sequence" and run.variant in WORKERS:
                begins, cache = len(run.lines()) - calls, WORKERS[run.variant][1]
                require((begins <= len(run.body)) == (cache > 0),
                        f"{run.ledger} has begun {begins} times with a cache of {cache}")
        self.end_round()

    def age_for(self, ages):
        """Guesses when a job is in the state that had these ages, judging by the last crash."""
        age = self.chance.triangular(ages[0], ages[-1])
        nearest = sorted(self.drifts,
                         key=lambda drift: abs(drift[0] - age) + self.chance.random())
        return age + (self.chance.choice(nearest[:10])[1] if nearest else 0)

    def run_with_crash(self):
        """Starts a job for each missing state, and more if there is room, and then crashes."""
        missing = [(case, ages) for case in self.cases for ages in case.missing().values()]
        wanted = dict.fromkeys(
            (case, max(round(self.age_for(ages) + more * len(ages) / 2), 1))
            for more in (0, 1, -1, 2, -2, 3, -3) for case, ages in missing[:JOBS_MAX])
        wanted, plan = list(wanted)[:JOBS_MAX], defaultdict(list)
        wanted.sort(key=lambda each: -each[1])  # This is the order of their starts.
        last = wanted[0][1]
        for case, age in wanted:
            plan[last - age].append(case)
        with contextlib.closing(self.commits(plan)) as commits:
            next(itertools.islice(commits, last, None))
            if self.victim == "host":
                self.host.kill()
            else:
                self.rig.kill_workers()
            states, self.drifts = self.store.read(), []
        for (key, case), (_, age) in zip(self.jobs.items(), wanted, strict=True):
            if key in states:
                state, has_settled = states[key]
                case.crashed.add(state)
                if not has_settled and (ages := case.trace().get(state)):
                    self.drifts.append((statistics.mean(ages), age - statistics.mean(ages)))
        if self.victim == "host":
            self.host.start()
        self.end_round()

    def end_round(self):
        self.rig.finish()
        self.rig.wait_for_workers()
        self.store.read()
        self.store.forget()
        self.jobs = {}

    def open_cases(self):
        return [case for case in self.cases if case.missing()]

    def missing_count(self):
        return sum(len(case.missing()) for case in self.cases)

    def report(self, crashes):
        commits = sum(len(case.trace()) for case in self.cases)
        covered = commits - self.missing_count()
        print(f"{crashes} crashes have hit {covered} of {commits} commits of {len(self.cases)} "
              f"cases; {self.rig.judged} jobs agree with their plain runs", flush=True)


def main():
    parser = parser_of(__doc__)
    parser.add_argument("--scenarios", nargs="+", choices=SCENARIOS, default=list(SCENARIOS))
    parser.add_argument("--kill", choices=("host", "workers"), default="host")
    options = parser.parse_args()
    print(f"seed {options.seed}", flush=True)
    if options.kill == "workers":
        options.variants = [variant for variant in options.variants if variant in WORKERS]
    with rig_of(options, settings=SETTINGS) as rig:
        sweep = Sweep(rig, options)
        rig.start()
        sweep.run_without_crash(sweep.cases)
        for crashes in range(1, CRASHES_MAX + 1):
            before = sweep.missing_count()
            sweep.run_with_crash()
            if sweep.missing_count() > max(before / 2, before - 10):
                # What is left may need a rare order of concurrent events, so try other orders.
                sweep.run_without_crash(sweep.open_cases())
            sweep.report(crashes)
            if not sweep.open_cases():
                return
        require(False, "these cases have a commit without a crash: "
                f"{[case.program[:2] for case in sweep.open_cases()]}")


if __name__ == "__main__":
    main()
