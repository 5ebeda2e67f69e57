#!/usr/bin/env python3
"""Random programs meet two versions side by side, a revert, a restore and a rerun.

The old version of an interpreter knows no patch, and the new one knows all. A job must end as a
plain run does in which each function has one answer for each patch, or park until its code is back.
No idempotency key may serve two steps. --seed or STEPD_SEED selects the programs.
"""

import contextlib
import itertools
import json
import os
import random
import shlex
import sys
from collections.abc import Iterable, Iterator
from typing import Any

sys.dont_write_bytecode = True
from oracle import faults_of  # noqa: E402
from programs import Generator, attempt, patch, step, together, workflow  # noqa: E402
from rig import LIBRARIES, WORKERS, Rig, Run, parser_of, rig_of  # noqa: E402
from applications import environment_of, require_node_modules  # noqa: E402
from case import SETTLED, require, shown, wait_for, wait_for_state  # noqa: E402
from harness import Worker  # noqa: E402
from stores import back_up, chosen_store, restore  # noqa: E402

Node = dict[str, Any]
HOLD = {"do": "hold"}
BLOCKS = ("body", "of", "old", "new")
# Both versions fit this history, so only the recorded patch keeps a job from mixing them.
TWO_PLACES = [patch("p", [step("a") | {"id": "fee"}], [step("b") | {"id": "fee"}]),
              step("c"), HOLD, step("d"), patch("p", [step("e")], [step("f")])]
NEW_STEP = [patch("p", [], [step("a")]), HOLD, step("b")]


def steps_in(body: Iterable[Node]) -> Iterator[Node]:
    for node in body:
        if node["do"] == "step":
            yield node
        for block in BLOCKS:
            yield from steps_in(node.get(block, ()))


def versions_of(body: list[Node], called: set[str],
                patches: dict[str, bool]) -> Iterator[tuple[list[Node], dict[str, bool]]]:
    """Yields the programs without patches and holds that may have called these steps."""
    if not body:
        yield [], patches
        return
    node, *rest = body
    if node["do"] == "patch":
        for is_new, taken, other in (False, "old", "new"), (True, "new", "old"):
            if (patches.get(node["name"], is_new) == is_new
                    and not any(each["name"] in called for each in steps_in(node[other]))):
                yield from versions_of([*node[taken], *rest], called,
                                       patches | {node["name"]: is_new})
        return
    block, is_function = "of" if "of" in node else "body", node["do"] == "workflow"
    for inner, after in versions_of(node.get(block, []), called, {} if is_function else patches):
        head = [] if node == HOLD else [node | {block: inner}]
        for tail, at_end in versions_of(rest, called, patches if is_function else after):
            yield head + tail, at_end


def random_program(seed: int, depth: int, after_hold: Iterable[Node] = ()) -> list[Node]:
    """Returns two generated blocks with a hold between them, of which the second may fail."""
    generator = Generator(seed)
    before = generator.block(depth, fails=False, caught=False, alone=True)
    after = [node for node in generator.program(depth) if node.get("outcome") != "deploy"]
    # A sub-workflow that fails after it has caught a doubt is in doubt itself.
    return [attempt(*before, catch="in_doubt"), HOLD, *after_hold, *after]


def with_branches(seed: int, depth: int) -> list[Node]:
    """Adds parallel branches of one function. A step either has an id or does not use the time."""
    branches = together(*(workflow(*(step(f"{name}{number}") for number in range(3)))
                          | {"inline": True} for name in "xyz"))
    body, chance = random_program(seed, depth, [branches]), random.Random(seed)
    for node in steps_in(body):
        node.update(chance.choice([{"id": node["name"]}, {"nonce": "none"}]))
    return body


class Stories:
    def __init__(self, rig: Rig, seeds: range, depth: int) -> None:
        self.rig, self.host, self.seeds, self.depth = rig, rig.hosts[0], seeds, depth
        self.builds = itertools.count(1)
        self.names = itertools.count()

    def deploy(self, version: str) -> None:
        """Adds workers of this version, and makes it the plugin's newest build."""
        for variant in set(self.rig.variants) & set(WORKERS):
            command, cache = WORKERS[variant]
            self.rig.workers[version, variant] = Worker(
                shlex.join(map(str, [*command, variant, cache])), variant,
                self.host.place / f"{variant}-{version}.log",
                environment_of(self.host) | LIBRARIES | {"STEPD_BUILD": version})
        if "cpp" in self.rig.variants:
            number = f"77.{next(self.builds)}.{int(version == 'new')}"
            file = self.host.place / "interpreter.so"
            built = (self.host.build / "tests" / file.name).read_bytes()
            file.write_bytes(built.replace(b"77.0.0", number.encode()))
            self.host.stepctl("plugin", "deploy", file, timeout=120)
        self.wait_for_workers()

    def withdraw(self, version: str) -> None:
        for key in [key for key in self.rig.workers if key[0] == version]:
            worker = self.rig.workers[key]
            worker.process.terminate()
            worker.exit_code()
            del self.rig.workers[key]
        self.wait_for_workers()

    def wait_for_workers(self) -> None:
        wait_for("the workers have changed", lambda: len(self.rig.workers) == len(
            self.host.get("/v1/workers")["workers"]), patience=120, interval=0.05)

    def submit(self, programs: Iterable[list[Node]]) -> list[Run]:
        """Returns when each job waits at its hold."""
        runs = [Run("", variant, body, self.rig.place / "ledgers" / f"{next(self.names)}-{variant}")
                for body in programs for variant in self.rig.variants]
        for run in runs:
            run.job = json.loads(self.post("/v1/jobs", run.document()))["id"]
        for run in runs:
            wait_for(f"{run.ledger} is at its hold", lambda: 'event \\"hold' in json.dumps(
                self.host.get(f"/v1/jobs/{run.job}/why")), patience=300, interval=0.05)
        return runs

    def post(self, path: str, body: str) -> str:
        status, text = self.host.ask("POST", path, body, timeout=300)
        require(status < 300, f"{path} is answered with {status}: {text}")
        return str(text)

    def release(self, runs: list[Run]) -> None:
        for run in runs:
            self.post("/v1/events", json.dumps({"key": "hold", "job": run.job}))

    def finish(self, runs: list[Run], may_park: bool = False) -> list[Run]:
        """Judges the jobs once they have settled, and returns those that have parked instead."""
        def has_ended() -> bool:
            if run.wants_cancel():
                run.is_cancelled = bool(self.post(f"/v1/jobs/{run.job}:cancel", "{}"))
            state = shown(self.host, run.job)["state"]
            return bool(state in SETTLED or (may_park and state == "parked"))

        parked = []
        for run in runs:
            wait_for(f"{run.ledger}, job {run.job}, ends", has_ended, patience=300, interval=0.05)
            job = shown(self.host, run.job)
            if job["state"] in SETTLED:
                self.judge(run, job)
            else:
                require("workflow_changed" in json.dumps(self.host.journal(run.job)), job)
                parked.append(run)
        return parked

    def judge(self, run: Run, job: Node) -> None:
        lines = run.lines()
        faults = ["it has mixed two versions"]
        for body, _ in versions_of(run.body, {line.get("name") for line in lines}, {}):
            if not (faults := faults_of(body, job, lines)):
                break
        require(not faults, "\n".join([f"{run.ledger}, job {run.job}:", *faults, run.document()]))
        self.rig.judged += 1

    def programs(self) -> list[list[Node]]:
        return [random_program(seed, self.depth) for seed in self.seeds]

    def side_by_side(self) -> None:
        """Jobs begin on the old version or on both, and finish on both."""
        self.deploy("old")
        runs = self.submit(self.programs())
        self.deploy("new")
        runs += self.submit([*self.programs(), *[TWO_PLACES] * 2])
        self.release(runs)
        self.finish(runs)

    def revert(self) -> None:
        """Jobs begin on the new version. It is replaced by the old one, and later comes back."""
        self.withdraw("old")
        runs = self.submit([*self.programs(), NEW_STEP, TWO_PLACES])
        rolling = self.submit([TWO_PLACES] * 2)
        self.deploy("old")
        self.release(rolling)
        # On one host, a plugin's build replaces the one before at once.
        self.finish([run for run in rolling if run.variant != "cpp"])
        parked = self.finish([run for run in rolling if run.variant == "cpp"], may_park=True)
        self.withdraw("new")
        self.release(runs)
        parked += self.finish(runs, may_park=True)
        require(all(run in parked for run in runs if run.body == NEW_STEP and run.variant != "cpp"),
                "a job has gone on without its code")
        self.deploy("new")
        self.finish(parked)
        self.withdraw("old")

    def rerun(self) -> None:
        """The arguments of the kept steps have times and random draws."""
        runs = self.submit([[step("a", undo=""), HOLD, step("b", undo=""), step("c"), step("d")]])
        self.release(runs)
        self.finish(runs)
        for run in runs:
            again = json.loads(self.post(f"/v1/jobs/{run.job}:rerun", '{"from": "it[3]"}'))["job"]
            require(wait_for_state(self.host, again, "succeeded")["output"] == "a.b.c.d.", again)
            names = {line["key"]: line["name"] for line in run.lines() if "key" in line}
            require("".join(names.values()) == "abcdcd", f"{run.ledger}: {names}")

    def restore(self) -> None:
        """Jobs finish twice from one backup. What was fast at first is slow the second time."""
        runs = self.submit(with_branches(seed, self.depth) for seed in self.seeds)
        backup = back_up(self.host)
        ledgers = {run: run.ledger.read_bytes() for run in runs}
        calls = self.finish_in_order(runs, 0)
        self.withdraw("new")
        self.host.stop()
        restore(self.host, backup)
        for run in runs:
            run.ledger.write_bytes(ledgers[run])
            run.is_cancelled = False
        self.host.start()
        self.deploy("new")
        calls += self.finish_in_order(runs, 1)
        steps: dict[str, object] = {}
        keys: dict[object, str] = {}
        for run, call in calls:
            name, key = (run.ledger, call["name"]), call["key"]
            require(steps.setdefault(key, name) == name, f"{name} has the key of {steps[key]}")
            # After another winner of a race, a step has other arguments, and is other work.
            require(keys.setdefault((name, call["seen"]), key) == key, f"{name} has two keys")

    def finish_in_order(self, runs: list[Run], order: int) -> list[tuple[Run, Node]]:
        with contextlib.ExitStack() as marks:
            for run in runs:
                for node in list(steps_in(run.body))[order::2]:
                    mark = run.ledger.with_suffix(f".{node['name']}.slow")
                    mark.touch()
                    marks.callback(mark.unlink)
            self.release(runs)
            self.finish(runs)
        return [(run, line) for run in runs for line in run.lines() if line["phase"] == "execute"]


def main() -> None:
    parser = parser_of(__doc__)
    parser.add_argument("--programs", type=int, default=10)
    parser.add_argument("--depth", type=int, default=2)
    parser.set_defaults(lease=60)
    options = parser.parse_args()
    print(f"seed {options.seed}", flush=True)
    require_node_modules()
    # The store comes from stores.py, which can restore it, and not from the rig's cluster.
    os.environ["STEPD_TEST_STORE"], options.store = options.store, "sqlite"
    with chosen_store(options.build.resolve(), options.build), rig_of(options) as rig:
        rig.hosts[0].start()
        stories = Stories(rig, range(options.seed, options.seed + options.programs), options.depth)
        for story in stories.side_by_side, stories.revert, stories.rerun, stories.restore:
            story()
            print(f"{story.__name__}: {rig.judged} jobs so far agree with plain runs", flush=True)


if __name__ == "__main__":
    main()
