"""Workflow functions in Go, as far as the suites of all languages do not cover them."""

import contextlib
import json
import subprocess
import sys

sys.dont_write_bytecode = True
from applications import environment_of  # noqa: E402
from case import (  # noqa: E402
    SETTLED, case, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
)
from go_programs import RACE_OPTIONS, program  # noqa: E402

SECRET = '[secret.bank]\nfile = "bank.token"\nsteps = ["shop.length"]\n'
STORED = {"kind": "workflow", "name": "stored-note", "output": {"$ref": "/steps/echo/output"},
          "steps": [step("echo", "shop.echo", {"text": {"$ref": "/args/text"}})]}
BUGS = {"panic": "index out of range [7]", "plain_error": "no such customer",
        "bad_output": "the function's output cannot be encoded as JSON",
        "bad_argument": "the arguments of shop.echo cannot be encoded as JSON",
        "wrong_type": "the result of shop.length#1 does not fit its type",
        "missing_field": "output.text is missing", "wrong_option": "read_only",
        "large_value": "64 KiB",
        "partial_secret": "as a whole string", "wrong_successor": "pass a main.task",
        "goroutines": "another goroutine"}


@contextlib.contextmanager
def working(daemon, cache=100, change=""):
    environment = environment_of(daemon) | {"GORACE": RACE_OPTIONS, "SHOP_CHANGE": change,
                                            "STEPD_BUILD": change}
    with subprocess.Popen([program("functions"), "shop", str(cache)], cwd=daemon.place,
                          env=environment) as worker:
        try:
            wait_for("the worker has connected", lambda: daemon.get("/v1/workers")["workers"])
            yield
        finally:
            worker.terminate()
    require(worker.returncode == 0, f"the worker has ended with {worker.returncode}")


def start(daemon, task):
    return submit(daemon, {"steps": [step("it", "shop.run", {"do": task})]})


def take_ledger(daemon):
    lines = (daemon.place / "ledger").read_text("utf-8").splitlines()
    (daemon.place / "ledger").unlink()
    return lines


def why(daemon, job):
    return daemon.stepctl("job", "why", job).stdout


def logs(daemon, job):
    return daemon.stepctl("job", "logs", job).stdout


@case("H1 H7 H8 H11: a Go function uses each kind of operation", ("wait", "message"), SECRET)
def _(daemon):
    (daemon.place / "bank.token").write_text("0123456789", "utf-8")
    (daemon.place / "bank.token").chmod(0o600)
    daemon.start()
    for cache in 100, 0:
        with working(daemon, cache):
            status, text = daemon.ask("POST", "/v1/definitions:apply",
                                      json.dumps({"documents": [STORED]}))
            require(status < 300, text)
            job = wait_for_state(daemon, start(daemon, "order"), "succeeded")
            output = job["output"]
            require(wait_for_state(daemon, output.pop("job"), "succeeded")["output"] == "done", job)
            require(output == {
                "secret": 10, "literal": {"$ref": "/args", "big": 2**63 - 1}, "cancelled": True,
                "stored": {"text": "stored"}, "message": "ordered-7", "slept": True,
                "late": "shop.stall#2 timed_out", "self": [job["id"], job["id"], "default"],
            }, output)
            require([*job["values"]] == ["dice"] and not daemon.notices(job["id"]), job)
            require(take_ledger(daemon) == ["first", "last"], "the deferred steps differ")
            log = logs(daemon, job["id"])
            require(len(log.splitlines()) == 1 and "begins" in log and "order=7" in log, log)

            job = wait_for_state(daemon, start(daemon, "unapproved"), "compensated")
            require_in(["timed_out", "approve"], job["reason"])
            require(take_ledger(daemon) == ["reserve", "undo reserve", "unlock"], job)


@case("H4: a bug in a Go function is named and affects only its job", ("wait",))
def _(daemon):
    daemon.start()
    with working(daemon):
        jobs = {task: start(daemon, task) for task in BUGS}
        for task, job in jobs.items():
            wait_for(f"why explains {task}", lambda: BUGS[task] in why(daemon, job))
            require(shown(daemon, job)["state"] not in SETTLED, shown(daemon, job))
        for task in "panic", "wrong_option", "goroutines":
            require_in("shop.go:", logs(daemon, jobs[task]))

        job = start(daemon, "forgetful")
        wait_for("its step has failed",
                 lambda: (shown(daemon, job)["children"] or {}).get("settled"))
        daemon.stepctl("event", "send", "go")
        ended = wait_for_state(daemon, job, *SETTLED)
        require(ended["error"]["code"] == "timed_out", ended)


@case("H3 H6: a Go function's replay check foretells what a deploy does", ("wait",))
def _(daemon):
    def replay(job, change):
        history = daemon.stepctl("job", "operations", job).stdout if job else ""
        return subprocess.run([program("functions"), "replay", "0"], text=True, capture_output=True,
                              input=history, check=False,
                              env=environment_of(daemon) | {"SHOP_CHANGE": change})

    changes = {"harmless": None, "arguments": "args.cents was 5, now 7",
               "step": "starts shop.length#1, where the history has shop.echo#1",
               "draw": "draws 2 times"}
    daemon.start()
    with working(daemon):
        jobs = {change: start(daemon, "deployed") for change in changes}
        outer = submit(daemon, ("shop.outer", {"do": "deployed"}))
        for job in *jobs.values(), outer:
            wait_for("it waits", lambda: "waiting for event" in why(daemon, job))
        later = submit(daemon, {"delay": "1h", "steps": [step("it", "shop.remind")]})
        for change, words in ("field", "Locale"), ("removed", "lacks the step type"):
            checked = replay(None, change)
            require(checked.stdout == "6 true\n", checked)
            require_in([f"shop.remind of job {later}", words], checked.stderr)
    require(replay(None, "harmless").stdout == "6 false\n", replay(None, "harmless"))
    checked = replay(None, "step")
    require(checked.stdout == "6 true\n" and checked.stderr.count(changes["step"]) == 5, checked)
    for change, words in changes.items():
        job, checked = jobs[change], replay(jobs[change], change)
        require((checked.returncode == 0) == (words is None), checked)
        with working(daemon, change=change):
            daemon.stepctl("event", "send", "go", "--job", job)
            if words:
                wait_for_state(daemon, job, "parked")
                require_in(words, checked.stderr)
                require_in(words, why(daemon, job))
            if change == "arguments":
                daemon.stepctl("job", "retry", job, "--accept-arguments")
            if change in ("harmless", "arguments"):
                require(wait_for_state(daemon, job, "succeeded")["output"] == 5, change)


@case("H5: a Go function starts 1010 operations in portions", ())
def _(daemon):
    daemon.start()
    with working(daemon):
        output = wait_for_state(daemon, start(daemon, "fan_out"), "succeeded")["output"]
    require(output == [900_000] * 10 + [1] * 1000, output)


if __name__ == "__main__":
    sys.exit(main())
