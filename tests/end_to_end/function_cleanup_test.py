#!/usr/bin/env python3
"""The daemon's part in a function's clean-up, its parallel rollback and its maps.

../clients/plain_functions_test.py has what each SDK does.
"""

import contextlib
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from case import SETTLED, Daemon, case, main, require, require_in, require_in_time, shown
from case import run_stepd, step, wait_for, wait_for_state
from held_calls import add_service, start_with_service
from postgres import Cluster
from raw_worker_support import SOON, join
from released_flows import TREE, export
from released_programs import COMMIT
from served_functions import PLUGINS, Stories

APP = Path(__file__).resolve().with_name("function_cleanup_app.py")
RELEASED, HELD = "lock unlock -lock", "lock -lock"
#: A forced cancel stops the clean-up's open step, which rolls itself back like any operation.
CUT_SHORT = "lock unlock -unlock -lock"
DEVICES = [f"undo device{number}" for number in range(20)]


@contextlib.contextmanager
def working(daemon: Daemon, tree: Path = TREE) -> Iterator[None]:
    environment = os.environ | {"STEPD_SERVER": daemon.server,
                                "PYTHONPATH": str(tree / "sdk/python/src")}
    with subprocess.Popen([sys.executable, "-B", APP], cwd=daemon.place, env=environment) as worker:
        try:
            wait_for("the worker has connected", lambda: daemon.get("/v1/workers")["workers"])
            yield
        finally:
            worker.terminate()


def cancel_until_unlock(test: Stories, function: str) -> str:
    """Returns a cancelled job whose clean-up is held in its step."""
    job = test.until(test.start(function))
    test.service.hold("unlock")
    test.cancel(job)
    test.service.wait_for_active("unlock")
    return job


@case("H17: a cancel says that it waits for a clean-up and can be forced", PLUGINS)
def _(daemon: Daemon) -> None:
    test = Stories(daemon, start_with_service(daemon))
    with working(daemon):
        daemon.stepctl("job", "cancel", job := test.until(test.start("app.outer")), "--force")
        test.ends(job, "cancelled", HELD)

        for function in ("app.locked", "app.outer"):
            job = cancel_until_unlock(test, function)
            require_in(["cleaning_up", "app.locked", "--force"], test.why(job))
            test.cancel(job)  # A second cancel changes nothing unless it is forced.
            skipped = daemon.stepctl("job", "skip", job, "it", "--reason", "stuck", check=False)
            require_in(["compensations", "--force"], skipped.stderr)
            require(test.service.active() == ["unlock"], test.calls())
            test.cancel(job, force=True)
            test.release_once_stopped(job)
            test.ends(job, "cancelled", CUT_SHORT)

        jobs = [test.until(test.start(name)) for name in ("app.locked", "app.outer", "app.outer")]
        test.service.calls.clear()

    test.cancel(jobs[0], force=True)
    test.ends(jobs[0], "cancelled", "-lock")
    for job in jobs[1:]:
        test.cancel(job)
        test.until(job, "cleaning_up")
    require_in(["app.locked", "worker", "--force"], daemon.stepctl("job", "why", jobs[1]).stdout)
    daemon.stepctl("job", "cancel", jobs[1], "--force")
    test.ends(jobs[1], "cancelled", "-lock")
    with working(daemon):
        test.ends(jobs[2], "cancelled", "unlock -lock close")


def cancel_a_parked_function(test: Stories) -> None:
    job = test.until(test.start("app.locked"))
    (test.daemon.place / "deployed").touch()
    test.send(job, "go")
    wait_for_state(test.daemon, job, "parked")
    (test.daemon.place / "deployed").unlink()  # The code would fit again, and release the lock.
    test.cancel(job)
    wait_for_state(test.daemon, job, *SETTLED)
    test.ends(job, "cancelled", HELD)


def cancel_during_a_turn(test: Stories) -> None:
    def open_pipe() -> int | None:
        with contextlib.suppress(OSError):  # It has no reader yet.
            return os.open(hold, os.O_WRONLY | os.O_NONBLOCK)
        return None

    job = test.start("app.slow_turn")
    wait_for("the function waits", lambda: test.has_begun(job, "wait.event#2"))
    os.mkfifo(hold := test.daemon.place / "hold")
    test.send(job, "go")
    pipe = wait_for("the turn runs", open_pipe)
    hold.unlink()
    test.cancel(job)
    os.close(pipe)
    test.ends(job, "cancelled", RELEASED)
    require_in("api.call#2", test.daemon.stepctl("job", "operations", job).stdout)


def fail_in_a_cleanup(test: Stories) -> None:
    for function, args, calls, words in (
            ("app.locked", {}, RELEASED, "http_200"),
            ("app.locked", {"has_bug": True}, HELD, "owner"),
            ("app.outer", {}, f"{RELEASED} close", "http_200")):
        test.refuse("unlock")
        test.cancel(job := test.until(test.start(function, args)))
        test.ends(job, "cancelled", calls, attention=True)
        require_in(["hidden_effect", "the clean-up of app.locked has failed", words], test.why(job))


def retry_after_a_kill(test: Stories) -> None:
    test.service.outcome = lambda name: "retry" if name == "unlock" else "succeeded"
    test.cancel(job := test.until(test.start("app.outer")))
    test.until(job, "a retry is scheduled")
    test.daemon.kill()
    test.daemon.start()
    test.refuse()
    test.daemon.stepctl("job", "retry", job)
    test.ends(job, "cancelled", "lock unlock unlock -lock close")


def run_again(test: Stories) -> None:
    def rerun(job: str, *flags: str) -> str:
        return test.until(test.daemon.stepctl("-q", "job", "rerun", job, *flags).stdout.strip())

    job = test.until(test.start("app.locked"))
    for flags in ([], ["--from", "it[0]"]):
        test.cancel(job)
        test.ends(job, "cancelled", RELEASED)
        job = rerun(job, *flags)
    test.send(job, "go")
    test.ends(job, "succeeded", "lock unlock")

    # A failing sibling stops the function. A resume keeps the committed step, whose lock the
    # clean-up has released, so it asks first.
    test.refuse("pay")
    job = test.post("/v1/jobs", {"steps": [
        step("it", "app.locked", {"commits": True}),
        step("due", "wait.event", {"key": "due"}, after=[]),
        step("pay", "api.call", {"name": "pay"}, after=["due"])]})["id"]
    wait_for("the function waits", lambda: test.has_begun(job, "wait.event#1"))
    test.send(job, "due")
    test.ends(job, "failed", "lock pay unlock")
    asked = test.daemon.stepctl("job", "rerun", job, "--failed", check=False)
    require_in(["the clean-up of it", "--yes"], asked.stderr)
    job = rerun(job, "--failed", "--yes")
    wait_for("it has paid", test.calls)
    test.send(job, "go")
    test.ends(job, "succeeded", "pay unlock")


def stop_a_subfunction(test: Stories) -> None:
    test.send(job := test.until(test.start("app.raced")), "stop")
    test.ends(job, "succeeded", RELEASED)

    for within in ("1s", "4s", "20s"):
        job = test.start("app.outer", {"within": within})
        wait_for_state(test.daemon, job, *SETTLED)
        if test.has_begun(job, "wait.event#1"):
            test.ends(job, "succeeded", f"{RELEASED} timed_out close")
            return
        test.service.calls.clear()
    require_in_time(False, "the function has not reached its wait within its time")


@case("H17: a clean-up meets failures and verbs and races and a kill", PLUGINS)
def _(daemon: Daemon) -> None:
    test = Stories(daemon, start_with_service(daemon))
    with working(daemon):
        for story in (cancel_a_parked_function, cancel_during_a_turn, fail_in_a_cleanup, run_again,
                      stop_a_subfunction, retry_after_a_kill):
            story(test)


@case("H17: a worker of the previous release is cancelled without a clean-up", PLUGINS)
def _(daemon: Daemon) -> None:
    export(COMMIT, daemon.place / "release", "sdk/python/src")
    test = Stories(daemon, start_with_service(daemon))
    with working(daemon, daemon.place / "release"):
        test.cancel(job := test.until(test.start("app.outer")))
        test.ends(job, "cancelled", HELD)
        job = test.until(test.start("app.locked"))

    test.cancel(job)
    test.ends(job, "cancelled", HELD)


@case("D17: a running map or clean-up bars a downgrade until its function has ended", PLUGINS)
def _(daemon: Daemon) -> None:
    def dry_run() -> str:
        return str(run_stepd(daemon, "--downgrade", "--dry-run").stdout)

    test = Stories(daemon, start_with_service(daemon))
    with working(daemon):
        test.service.hold("device0")
        mapping = test.start("app.roll_out", {"parallel": 1})
        test.service.wait_for_active("device0")
        cleaning = test.until(test.start("app.locked"))
    test.cancel(cleaning)
    test.until(cleaning, "cleaning_up")

    require_in(["flow.map in a running function", "a function that is being cancelled"], dry_run())

    test.service.release()
    with working(daemon):
        for job in (mapping, cleaning):
            wait_for_state(daemon, job, *SETTLED)
    require_in("stepd 1.4 can read all", dry_run())


@case("H17 N7: another host cancels a function and forces the end of its clean-up", PLUGINS)
def _(daemon: Daemon) -> None:
    service = add_service(daemon)
    with Cluster(daemon, 2) as cluster:
        here, there = (Stories(host, service) for host in cluster.start())
        with working(here.daemon):
            there.cancel(job := here.until(here.start("app.outer")))
            there.ends(job, "cancelled", f"{RELEASED} close")

            # The held call keeps the clean-up on its host, so the other host forwards the verb.
            job = cancel_until_unlock(here, "app.outer")
            there.until(job, "cleaning_up")
            there.daemon.stepctl("job", "cancel", job, "--force")
            there.release_once_stopped(job)
            there.ends(job, "cancelled", CUT_SHORT)


def roll_back(test: Stories, parallel: int) -> None:
    """The first device to be undone stays offline until all others are undone."""
    test.service.hold("undo announce", *DEVICES)
    job = test.start("app.roll_out", {"parallel": parallel})
    test.service.wait_for_active("undo announce")
    test.service.release("undo announce")
    test.service.wait_for_active(*DEVICES[-(parallel or 20):])
    test.service.release(*DEVICES[:-1])
    wait_for("the other devices are undone", lambda: len(test.service.names("undo device")) == 20)
    test.service.wait_for_active(DEVICES[-1])
    test.until(job, "running")
    test.service.release()
    wait_for_state(test.daemon, job, *SETTLED)

    first, *middle, last = (call for call in test.service.calls if call.name.startswith("undo"))
    require((first.active, last.active) == (["undo announce"], ["undo drain"]), test.calls())
    require(all(set(call.active) <= set(DEVICES) for call in middle), middle)
    require((len(middle), test.service.peak("undo")) == (20, parallel or 20), middle)
    test.ends(job, "compensated", None)


def refuse_maps(test: Stories) -> None:
    """A scripted worker sends what the SDKs would refuse themselves."""
    worker = join(test.daemon, {"raw.flow": {"workflow": True, **SOON}})
    job = test.start("raw.flow")
    turn = worker.take("call")
    for change, words in (
            ({"compensate": {"step": "api.other"}}, "compensate"),
            ({"secrets": {"/items/0/name": "bank"}}, "secrets"),
            ({"map": {"parallel": 0}}, "parallel"), ({"map": {"parallel": 1001}}, "parallel"),
            ({"args": {"items": {}}}, "pass a list"), ({"args": {"items": [{}, 7]}}, "item 1"),
            ({"args": {"items": [{}] * 100_001}}, "more than 100000 items"),
            ({"step": "wait.sleep"}, "item 0"),
            ({"step": "api.clal"}, "api.clal")):
        worker.answer(turn, "suspended", workflow={"start": [
            {"name": "fan", "digest": "d", "step": "api.call", "map": {"parallel": 2},
             "args": {"items": [{"name": "a"}]}} | change]})
        turn = worker.take("call")
        require(turn["workflow"]["operations"] == 0, f"a map with {words} is recorded")
        require_in(['"fan"', words], shown(test.daemon, job)["steps"][0]["error"]["message"])
    worker.answer(turn)
    test.ends(job, "succeeded", "")


@case("H4 H18: what ran together is undone together and a map is one operation", PLUGINS)
def _(daemon: Daemon) -> None:
    test = Stories(daemon, start_with_service(daemon))
    refuse_maps(test)
    with working(daemon):
        for parallel in (0, 3):
            roll_back(test, parallel)

        job = test.start("app.squares", {"count": 2000})
        output = test.ends(job, "succeeded", "")["output"]
        require(output == [number * number for number in range(2000)], output[:20])
        turn = json.loads(daemon.stepctl("job", "operations", job).stdout)["workflow"]
        require([each["name"] for each in turn["history"]["operations"]] == ["map app.square#1"],
                turn["history"]["operations"])


if __name__ == "__main__":
    sys.exit(main())
