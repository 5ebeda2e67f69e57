#!/usr/bin/env python3
"""The real previous release beside today's daemon, before it and after it; and its recipes.

Only `tools/test --full` runs these cases. Run tests/released/build_previous first.
"""

import contextlib
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from case import (
    SETTLED, Daemon, case, main, require, require_in, require_sqlite, run_stepd, step, submit,
    wait_for, wait_for_state,
)
from postgres import Cluster, Postgres, bury
from raw_worker import Message, RawWorker
from released_flows import ARCHIVES, CONFIG, TREE, calls_in
from released_functions import PLUGINS, PYTHON, environment_of, workers
from released_programs import BUILD, RECIPES_IN_CI, STAMP, ReleasedTests, unpack_release
from released_wallets import FAILING

sys.path.insert(0, str(ARCHIVES))
from freezing import compile_plugin  # noqa: E402

# These are the notes that python.whole of upgrade/functions.py writes before and after its event.
BEFORE_EVENT = ["first", "named", "right", "caught", "before_inner", "inner", "patched"]
WHOLE = [*BEFORE_EVENT, "last"]
#: Each job's name maps to its id, its final state, and the notes that it must do and undo.
Work = dict[str, tuple[str, str, list[str], list[str]]]


def install(host: Daemon, build: Path) -> None:
    """Gives a stopped host this build's programs and bundled plugins, and the ledger."""
    require(STAMP.exists(), "the previous release is missing: run tests/released/build_previous")
    host.build = build
    host.command[0] = str(build / "bin/stepd")
    for name in PLUGINS:
        shutil.copy(build / f"plugins/{name}.so", host.place / "plugins")
    compile_plugin("ledger", host.place / "plugins")


def step_types(host: Daemon) -> set[str]:
    return set(host.stepctl("-q", "step", "list").stdout.split())


def write(name: str, note: str, hold: str = "") -> Message:
    return step(note, "ledger.write", {"note": f"{name} {note}", "hold": hold})


def has_written(daemon: Daemon, name: str, note: str) -> bool:
    return any(args["note"] == f"{name} {note}" for _, _, args in calls_in(daemon).get(name, []))


def begin_work(daemon: Daemon, host: Daemon, prefix: str) -> Work:
    """Submits sagas and functions, and returns once each has come to the event of its name."""
    work: Work = {}
    for end, state in (("return", "succeeded"), ("fail", "compensated")):
        fails = end == "fail"
        name = f"{prefix}-saga-{end}"
        timeout = [step("late", "wait.event", {"key": "never", "timeout": "1ms"})] if fails else []
        job = submit(host, {"steps": [write(name, "first"), step("go", "wait.event", {"key": name}),
                                      write(name, "last"), *timeout]})
        work[name] = (job, state, ["first", "last"], ["last", "first"] if fails else [])
        wait_for(f"{name} has begun", lambda name=name: has_written(daemon, name, "first"))

        name = f"{prefix}-function-{end}"
        job = submit(host, ("python.whole", {"name": name, "stop": "", "phase": "", "end": end}))
        # The function gives `named` the compensation `revert`, which the ledger records as done.
        undone = [note for note in reversed(WHOLE) if note != "named"]
        work[name] = (job, state, [*WHOLE, "revert"], undone) if fails else (job, state, WHOLE, [])
        wait_for(f"{name} has begun", lambda name=name: has_written(daemon, name, "patched"))
    return work


def finish_work(daemon: Daemon, host: Daemon, work: Work) -> None:
    """The ledger must have each effect in order. A repeated call counts once if it has its key."""
    for name in work:
        host.stepctl("event", "send", name, "--data", '"go"')
    for name, (job, state, done, undone) in work.items():
        ended = wait_for_state(host, job, "parked", *SETTLED)
        require(ended["state"] == state, f"{name} is {ended}")
        calls = calls_in(daemon)[name]
        effects = {key: (phase, args["note"].split()[1]) for phase, key, args in calls}
        found = [[note for phase, note in effects.values() if phase == wanted]
                 for wanted in ("execute", "compensate")]
        require(found == [done, undone], f"{name} has made these calls: {calls}")


@contextlib.contextmanager
def holding(host: Daemon) -> Iterator[None]:
    """A host that starts in this block keeps the ledger's calls with the argument `hold` open."""
    file = host.place / "stepd.toml"
    config = file.read_text("utf-8")
    file.write_text(config.replace("[plugin.ledger]", '[plugin.ledger]\nholds = "yes"'), "utf-8")
    yield
    file.write_text(config, "utf-8")


def hold_saga(daemon: Daemon, host: Daemon, name: str) -> str:
    """Returns a job whose open call keeps it on this host."""
    job = submit(host, {"steps": [write(name, "first"), write(name, "held", hold="execute"),
                                  write(name, "last")]})
    wait_for(f"{name} is in its call", lambda: has_written(daemon, name, "held"))
    return job


def forward_and_kill(daemon: Daemon, victim: Daemon, survivor: Daemon, release: Path) -> None:
    """The survivor forwards verbs to the victim, and finishes its jobs after the kill."""
    victim.stop()
    with holding(victim):
        victim.start()
    with workers(survivor, ["python"], release):
        wait_for("the victim knows the worker's function",
                 lambda: "python.whole" in step_types(victim))
        work = begin_work(daemon, victim, f"{victim.name}-victim")
        work |= begin_work(daemon, survivor, f"{survivor.name}-survivor")
        names = [f"{victim.name}-{fate}" for fate in ("cancelled", "moved")]
        cancelled, moved = (hold_saga(daemon, victim, name) for name in names)
        work[names[0]] = (cancelled, "cancelled", ["first", "held"], ["held", "first"])
        work[names[1]] = (moved, "succeeded", ["first", "held", "last"], [])

        for verb, job in (("cancel", cancelled), ("pause", moved), ("resume", moved)):
            survivor.stepctl("job", verb, job)
        wait_for_state(survivor, cancelled, "cancelled")
        require(not has_written(daemon, names[1], "last"), "the held call has returned")
        victim.kill()
        bury(survivor, victim.name)

        finish_work(daemon, survivor, work)
    notes = [args["note"] for _, _, args in calls_in(daemon)[names[1]]]
    require(notes.count(f"{names[1]} held") == 2, f"the held call was not repeated once: {notes}")
    victim.start()


@contextlib.contextmanager
def side_by_side(daemon: Daemon) -> Iterator[tuple[Daemon, Daemon]]:
    """Yields a host of the previous release and one of today, both running on one PostgreSQL."""
    with Cluster(daemon, 2) as cluster:
        old, new = cluster.hosts
        install(old, BUILD)
        install(new, daemon.build)
        shutil.copy(daemon.build / "plugins/demo.so", new.place / "plugins")
        old.start()
        alone = cluster.add(cluster.server.new_database("alone"))
        alone.start()
        alone.stop()
        schemas = [cluster.server.sql("SELECT schema_version FROM store", database=name)
                   for name in ("stepd", "alone")]
        require(schemas[0] == schemas[1],
                f"The previous release has schema {schemas[0]}, and today's is {schemas[1]}, so "
                "they cannot share a store. Delete the cases that use side_by_side, and say in "
                "docs/operating/upgrading.md that all hosts must stop for this upgrade. The cases "
                "that use there_and_back cover the upgrade.")
        new.start()
        yield old, new


@case("N3 N7: release 1.4.0 and today's daemon share a PostgreSQL and take over each other's jobs",
      (), CONFIG)
def _(daemon):
    require_sqlite("a cluster of its own")
    release = unpack_release(daemon)
    with side_by_side(daemon) as (old, new):
        forward_and_kill(daemon, old, new, release)
        forward_and_kill(daemon, new, old, release)


@case("N8: a host of release 1.4.0 gives 20 attempts to a saga step that only today's host has",
      (), CONFIG)
def _(daemon):
    require_sqlite("a cluster of its own")
    phases = []

    def serve(call: Message) -> Message:
        phases.append(call["phase"])
        return {"outcome": "retry", "code": "busy"} if call["phase"] == "execute" else {}

    with side_by_side(daemon) as (old, new):
        RawWorker(new.socket, {"shop.charge": {"compensate": True}}, serve=serve).join()
        wait_for("the old host knows the worker's type", lambda: "shop.charge" in step_types(old))

        wait_for_state(old, submit(old, FAILING), "compensated")

        require(phases == ["execute"] * 20 + ["compensate"], phases)
        of_plugin = old.get("/v1/step-types/demo.undoable_many")
        require(of_plugin["retry"]["attempts_max"] == 20, of_plugin)


def there_and_back(daemon: Daemon) -> None:
    """Each daemon finishes work that the other has begun, with a worker of the release."""
    today, release = daemon.build, unpack_release(daemon)

    @contextlib.contextmanager
    def running(build: Path) -> Iterator[None]:
        install(daemon, build)
        daemon.start()
        with workers(daemon, ["python"], release) as (worker,):
            yield
            worker.terminate()
            worker.wait(60)
        require(daemon.stop() == 0, daemon.last_words())

    with running(BUILD):
        for_today = begin_work(daemon, daemon, "upgraded")
        for_later = begin_work(daemon, daemon, "returned")
    with running(today):
        for_later |= begin_work(daemon, daemon, "downgraded")
        finish_work(daemon, daemon, for_today)
    ended = run_stepd(daemon, "--downgrade")
    require(ended.returncode == 0, ended.stdout + ended.stderr)
    with running(BUILD):
        finish_work(daemon, daemon, for_later | for_today)


@case("D17: work goes on through an upgrade from release 1.4.0 and a downgrade to it", (), CONFIG)
def _(daemon):
    require_sqlite("a SQLite file")
    there_and_back(daemon)


@case("D17: work on PostgreSQL goes on through an upgrade from release 1.4.0 and back", (), CONFIG)
def _(daemon):
    require_sqlite("a server of its own")
    with Postgres(daemon.build) as server:
        daemon.command += ["--store", server.url]
        there_and_back(daemon)


@case("U1: today's Python package stops at release 1.4.0 and says that it needs stepd 1.5", ())
def _(daemon):
    install(daemon, BUILD)
    daemon.start()

    client = "import stepd; stepd.Client().submit({'steps': [{'id': 'a', 'step': 'demo.noop'}]})"

    for program, remedy in (([ARCHIVES / "wallets.py"], "needs stepd 1.5"),
                            (["-c", client], "needs_stepd_1.5")):
        ended = subprocess.run(
            [PYTHON, "-B", *program], capture_output=True, text=True, check=False, timeout=60,
            env=environment_of(daemon) | {"PYTHONPATH": str(TREE / "sdk/python/src")})
        require(ended.returncode != 0, ended.stderr)
        require_in(remedy, ended.stderr)

    require(daemon.get("/v1/jobs")["jobs"] == [], "the old daemon has accepted the job")


SIGN_UP, WITH_WORKERS = "sign-up", "model-pipeline|subscription|django|nestjs"


@case("the sign-up recipe of release 1.4.0 runs", ())
def _(daemon):
    ReleasedTests(daemon).run_recipes(SIGN_UP)


@case("the recipes of release 1.4.0 that have workers run", ())
def _(daemon):
    ReleasedTests(daemon).run_recipes(WITH_WORKERS)


@case("the Go recipe of release 1.4.0 runs", ())
def _(daemon):
    ReleasedTests(daemon).run_recipes("in Go")


@case("the agent-loop recipe of release 1.4.0 runs", ())
def _(daemon):
    name = "I1: the chat survives a reload, a deploy and a restart in mid-answer"
    ReleasedTests(daemon).run("manual/chat_test.py", name)


@case("the other recipes of release 1.4.0 run", ())
def _(daemon):
    ReleasedTests(daemon).run_recipes(f"^(?!.*({RECIPES_IN_CI}|{SIGN_UP}|{WITH_WORKERS}|in Go))")


if __name__ == "__main__":
    sys.exit(main())
