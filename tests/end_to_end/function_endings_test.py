#!/usr/bin/env python3
"""Deferred steps, reruns from an operation, and the keys of operations after a restore."""

import contextlib
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from case import Daemon, case, main, require, require_in, shown, step, submit, wait_for
from case import wait_for_state
from stores import back_up, restore
from trees import why_has

HERE = Path(__file__).resolve().parent
PLUGINS = ("wait",)
WHY = ("--reason", "a test")
LOCKED, ROLLED_BACK = "book unlock notice", "book unbook unlock notice"


@contextlib.contextmanager
def running(daemon: Daemon) -> Iterator[None]:
    daemon.start()
    environment = os.environ | {"STEPD_SERVER": daemon.server,
                                "PYTHONPATH": str(HERE.parents[1] / "sdk/python/src")}
    (daemon.place / "ledger").touch()
    with subprocess.Popen([sys.executable, "-B", HERE / "function_endings_app.py"],
                          cwd=daemon.place, env=environment) as worker:
        try:
            wait_for("the worker has connected", lambda: daemon.get("/v1/workers")["workers"])
            yield
        finally:
            worker.terminate()


@contextlib.contextmanager
def refusing(daemon: Daemon, what: str) -> Iterator[None]:
    (daemon.place / f"refuse-{what}").touch()
    yield
    (daemon.place / f"refuse-{what}").unlink()


def calls(daemon: Daemon) -> list[Any]:
    return list(map(json.loads, (daemon.place / "ledger").read_text("utf-8").split("\n")[:-1]))


def ends(daemon: Daemon, job: str, state: str, effects: str) -> list[Any]:
    """Returns the calls since the last job ended, each of which must have a key of its own."""
    wait_for_state(daemon, job, state)
    made = calls(daemon)
    (daemon.place / "ledger").write_bytes(b"")
    require([call["what"] for call in made] == effects.split(), f"not {effects}: {made}")
    require(len({call["key"] for call in made}) == len(made), made)
    return made


def start(daemon: Daemon, function: str, **args: Any) -> str:
    return str(submit(daemon, {"steps": [step("it", f"app.{function}", args)]}))


def between_steps(daemon: Daemon, end: str, pivot: bool = False) -> str:
    return str(submit(daemon, {"steps": [
        step("before", "app.book", {"what": "before"}, pivot=pivot),
        step("it", "app.locked", {"end": end}), step("after", "app.act", {"what": "after"})]}))


def made_by(daemon: Daemon, *command: str) -> str:
    return str(daemon.stepctl("-q", "job", *command).stdout.strip())


def refusal(daemon: Daemon, *command: str) -> str:
    return str(daemon.stepctl("job", *command, check=False).stderr)


@case("H11: deferred steps run once however the function ends", PLUGINS)
def _(daemon: Daemon) -> None:
    with running(daemon):
        job = start(daemon, "locked", end="return")
        ends(daemon, job, "succeeded", LOCKED)
        require(shown(daemon, job)["output"] == "return", "the output is not the function's")
        require_in(("it[2]", "deferred app.act#1"), daemon.stepctl("job", "show", job).stdout)
        ends(daemon, made_by(daemon, "undo", job, *WHY), "compensated", "unbook")
        ends(daemon, start(daemon, "locked", end="fail"), "compensated", ROLLED_BACK)
        ends(daemon, between_steps(daemon, "at_once"), "compensated", "before notice unbefore")
        ends(daemon, start(daemon, "outer"), "compensated", f"{LOCKED} next unbook")
        for verb, state, effects in (("cancel", "cancelled", f"{ROLLED_BACK} unbefore"),
                                     ("abandon", "compensated", f"{ROLLED_BACK} unbefore"),
                                     ("skip", "succeeded", f"{LOCKED} after")):
            job = between_steps(daemon, "wait")
            why_has(daemon, job, 'event "go"')
            daemon.stepctl("job", verb, job, *([] if verb == "cancel" else ["it"]), *WHY)
            ends(daemon, job, state, f"before {effects}")

        # The turn that has failed is repeated by other code.
        job = between_steps(daemon, "fail", pivot=True)
        for verb in ("retry", job), ("resolve", job, "it", "--output", '"given"', *WHY):
            wait_for_state(daemon, job, "parked")
            (daemon.place / "deployed").touch()
            daemon.stepctl("job", *verb)
        ends(daemon, job, "succeeded", "before book added unlock notice after")
        (daemon.place / "deployed").unlink()
        wait_for("the change is logged", lambda: "differs from a recorded one"
                 in daemon.stepctl("job", "logs", job).stdout)

        with refusing(daemon, "unbook"):
            job = start(daemon, "locked", end="fail")
            why_has(daemon, job, "parked")
            daemon.stepctl("job", "skip", job, "it", *WHY)
            ends(daemon, job, "failed", LOCKED)


@case("H11 B1 B2: a deferred step outlasts a deploy and a kill and takes the verbs", PLUGINS)
def _(daemon: Daemon) -> None:
    with running(daemon), refusing(daemon, "unlock"):
        job = start(daemon, "locked", end="wait")
        why_has(daemon, job, 'event "go"')
        (daemon.place / "deployed").touch()
        daemon.stepctl("event", "send", "go")
        why_has(daemon, job, "parked")
        require_in(("it[3]", "deferred app.book#1"), daemon.stepctl("job", "why", job).stdout)
        require(shown(daemon, job)["attention"], "the job asks for no attention")
        require_in("only runs its deferred steps", refusal(daemon, "cancel", job))
    daemon.kill()
    with running(daemon), refusing(daemon, "notice"):
        for verb in "pause", "retry", "resume":
            daemon.stepctl("job", verb, job)
        why_has(daemon, job, "it[4]")
        why_has(daemon, job, "parked")
        daemon.stepctl("job", "skip", job, "it[4]", *WHY)
        made = ends(daemon, job, "succeeded", "book added unlock")
        require(made[-1]["data"] == "False", "the deploy has changed a recorded step")


@case("H12: a rerun from an operation keeps results and patches and times and draws", PLUGINS)
def _(daemon: Daemon) -> None:
    with running(daemon):
        with refusing(daemon, "c"):
            first = start(daemon, "agent")
            made = ends(daemon, first, "failed", "think a b notice")[1:3]
        (daemon.place / "deployed").touch()
        with refusing(daemon, "d"):
            second = made_by(daemon, "rerun", first, "--from", "it[5]")
            made += ends(daemon, second, "failed", "c notice")[:1]
        third = made_by(daemon, "rerun", second, "--from", "it[6]")
        made += ends(daemon, third, "succeeded", "d notice")[:1]
        output = shown(daemon, third)["output"]
        require(output == [call["data"] for call in made], (output, made))
        require([each.split()[-2:] for each in output]
                == [[first, "False"]] * 4, output)
        require_in(("6 kept", "it[7]", second), daemon.stepctl("job", "show", third).stdout)

        earlier = made_by(daemon, "rerun", third, "--from", "it[3]")
        for old, new in zip(made, ends(daemon, earlier, "succeeded", "a b c d notice")):
            require(old["key"] != new["key"] and old["data"][:36] != new["data"][:36], (old, new))
        ends(daemon, made_by(daemon, "rerun", "--again", third), "succeeded",
             "think a b c d notice")

        daemon.stepctl("job", "delete", first)
        turn = json.loads(daemon.stepctl("job", "operations", third).stdout)["workflow"]
        require((len(turn["history"]["operations"]), len(turn["origins"])) == (7, 3), turn)
        for path, words in (("it[7]", "7 operations"), ("it[0][0]", "rerun from it[NUMBER]"),
                            ("no[1]", 'no step "no"'), ("it[4]", "has been removed")):
            require_in(words, refusal(daemon, "rerun", third, "--from", path))


@case("H12 J5: a rerun from an operation neither repeats nor loses an effect", PLUGINS)
def _(daemon: Daemon) -> None:
    with running(daemon):
        with refusing(daemon, "last"):
            stands = start(daemon, "overlap", beside="app.act")
            ends(daemon, stands, "failed", "first second beside")
            undone = start(daemon, "overlap", beside="app.book")
            ends(daemon, undone, "compensated", "first second beside unbeside")
        require_in('"app.act#3" (it[3]) overlaps',
                   refusal(daemon, "rerun", stands, "--from", "it[4]"))
        job = made_by(daemon, "rerun", undone, "--from", "it[4]")
        why_has(daemon, job, 'event "go"')
        require_in("has not settled", refusal(daemon, "rerun", job, "--from", "it[4]"))
        require_in("(it[4])", daemon.stepctl("job", "show", job).stdout)
        require_in(job, refusal(daemon, "delete", undone))
        daemon.stepctl("event", "send", "go", "--job", job)
        wait_for_state(daemon, job, "succeeded")
        is_last_first = calls(daemon)[0]["what"] == "last"
        ends(daemon, job, "succeeded", "last beside" if is_last_first else "beside last")

        first = start(daemon, "locked", end="wait")
        daemon.stepctl("event", "send", "go")
        ends(daemon, first, "succeeded", LOCKED)
        job = made_by(daemon, "rerun", first, "--from", "it[1]")
        why_has(daemon, job, 'event "go"')
        require_in(job, refusal(daemon, "undo", first, *WHY))
        daemon.stepctl("job", "cancel", job)
        ends(daemon, job, "cancelled", "unlock notice")
        ends(daemon, made_by(daemon, "undo", first, *WHY), "compensated", "unbook")
        require_in('"app.book#1" (it[0]) comes before it and was undone',
                   refusal(daemon, "rerun", first, "--from", "it[1]"))


@case("H10 A11: parallel branches keep their keys after a restore", PLUGINS)
def _(daemon: Daemon) -> None:
    def pay(one: str, other: str) -> list[str]:
        daemon.stepctl("event", "send", one)
        wait_for(f"{one} is paid", lambda: len(calls(daemon)) == 3)
        daemon.stepctl("event", "send", other)
        made = ends(daemon, job, "succeeded", f"{one} " * 3 + f"{other} " * 3)
        return [call["key"] for call in sorted(made, key=lambda call: call["what"])]

    with running(daemon):
        job = submit(daemon, {"steps": [step("it", "app.payroll", for_each=[1])]})
        why_has(daemon, job, "waiting for event")
        backup = back_up(daemon)
        before = pay("ann", "bob")
        require(not daemon.get("/v1/status")["warnings"], "nothing was restored yet")
    daemon.stop()
    restore(daemon, backup)
    with running(daemon):
        require(pay("bob", "ann") == before, "the keys have changed")
        for command in "status", "doctor":
            require_in("the store was restored", daemon.stepctl(command, check=False).stdout)
        require(not daemon.get(f"/v1/jobs/{job}/logs")["lines"], "the job has a warning")


@case("H3 H11: a reverted patch parks its job and a removed defer replaces no other", PLUGINS)
def _(daemon: Daemon) -> None:
    with running(daemon):
        jobs = {change: start(daemon, "changed", change=change)
                for change in ("defer", "drop", "random", "revert")}
        for job in jobs.values():
            why_has(daemon, job, "waiting for event")
        (daemon.place / "ledger").write_bytes(b"")
        (daemon.place / "deployed").touch()
        for change, job in jobs.items():
            daemon.stepctl("event", "send", change)
            if change == "revert":
                wait_for_state(daemon, job, "parked")
                why_has(daemon, job, "would mix two versions")
                daemon.stepctl("job", "retry", job)
            ends(daemon, job, "succeeded", "later removed" if change == "defer" else "later")
        wait_for("the removed defer is logged", lambda: "both will run"
                 in daemon.stepctl("job", "logs", jobs["defer"]).stdout)


if __name__ == "__main__":
    sys.exit(main())
