#!/usr/bin/env python3
"""The real previous release before and after today's daemon, and its recipes.

Only `tools/test --full` runs these cases. Run tests/released/build_previous first.
"""

import contextlib
import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from case import (
    SETTLED, Daemon, case, main, require, require_in, require_sqlite, run_stepd, step, submit,
    wait_for, wait_for_state,
)
from postgres import Postgres
from raw_worker import Message
from recorder import Recorder
from released_flows import ARCHIVES, CONFIG, TREE, calls_in
from released_functions import PLUGINS, PYTHON, environment_of, workers
from released_programs import BUILD, RECIPES_IN_CI, STAMP, ReleasedTests, unpack_release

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


def write(name: str, note: str) -> Message:
    return step(note, "ledger.write", {"note": f"{name} {note}", "hold": ""})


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


def publish_in_order(daemon: Daemon, *names: str) -> dict[str, str]:
    """Returns the job of each message. It waits for the event of that name."""
    for name in names:
        daemon.stepctl("message", "publish", "order.changed", "{}", "--id", name,
                       "--correlation", "order-7")
    jobs = {name: daemon.get(f"/v1/messages/{name}")["letters"][0]["job"] for name in names}
    for name in names[1:]:
        require_in(f"job {jobs[names[0]]} goes first",
                   daemon.stepctl("job", "why", jobs[name]).stdout)
    return jobs


def finish_deliveries(daemon: Daemon, jobs: dict[str, str]) -> None:
    for name, job in jobs.items():
        daemon.stepctl("event", "send", name)
        wait_for_state(daemon, job, "succeeded")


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
        daemon.stepctl("subscription", "add", "order.changed", "--workflow", "-", given=json.dumps(
            {"name": "sync", "steps": [step("it", "wait.event", {"key": {"$ref": "/args/id"}})]}))
        deliveries = publish_in_order(daemon, "created", "paid", "cancelled")
    ended = run_stepd(daemon, "--downgrade")
    require(ended.returncode == 0, ended.stdout + ended.stderr)
    with running(BUILD):
        finish_work(daemon, daemon, for_later | for_today)
        finish_deliveries(daemon, deliveries)
    with running(today):
        finish_deliveries(daemon, publish_in_order(daemon, "reopened", "closed"))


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


@case("F10 D17: jobs keep the meaning that release 1.4.0 or today's daemon has accepted", ())
def _(daemon):
    require_sqlite("a SQLite file")
    server, today = Recorder(), daemon.build
    (daemon.place / "stepd.toml").write_text("[plugin.program]\nany_command = true")
    get = {"step": "http.request", "args": {"url": {"$text": server.url + "/${args.path}/x"}}}
    prints = [step("go", "wait.event", {"key": "go"}),
              step("print", "program.run", {"command": "echo", "arguments": ["42"]})]

    def restart(build):
        install(daemon, build)
        for name in "http", "program":
            shutil.copy(build / f"plugins/{name}.so", daemon.place / "plugins")
        daemon.start()

    def output_of(job):
        daemon.stepctl("event", "send", "go")
        return wait_for_state(daemon, job, "succeeded")["output"]

    restart(BUILD)
    old = submit(daemon, {"expressions": True, "args": {"path": "a/b"}, "steps": [
        prints[0], {"id": "each", "for_each": [1], **get, "compensate": get}, prints[1]]})
    daemon.stop()
    restart(today)
    require(output_of(old) == 42, "an accepted job gets another output")
    wait_for_state(daemon, daemon.stepctl("-q", "job", "undo", old).stdout.strip(), *SETTLED)
    require([each.path for each in server.requests] == ["/a/b/x"] * 2, server.requests)

    escaping = submit(daemon, {"args": {"path": "a"}, "steps": [{"id": "get", **get}]})
    wait_for_state(daemon, escaping, "succeeded")
    require_in("escaped where it is inserted", str(run_stepd(daemon, "--downgrade", "--dry-run")))
    daemon.stepctl("job", "delete", escaping)
    marked = submit(daemon, {"steps": [{"id": "a", "output": {"$cel": "html_escape('<')"}}]})
    wait_for_state(daemon, marked, "succeeded")
    require_in("html_escape()", str(run_stepd(daemon, "--downgrade", "--dry-run")))
    daemon.stepctl("job", "delete", marked)
    new = submit(daemon, {"steps": prints})
    daemon.stop()
    ended = run_stepd(daemon, "--downgrade")
    require(ended.returncode == 0, ended.stdout + ended.stderr)
    restart(BUILD)
    require(output_of(new) == "42", "a job gets another output after the downgrade")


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
