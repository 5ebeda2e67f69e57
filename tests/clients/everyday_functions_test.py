"""Deploys, long-lived functions and mistakes, under the worker commands of Python and Node.js."""

import contextlib
import json
import subprocess
import sys

sys.dont_write_bytecode = True
from applications import HERE, PYTHON, TREE, environment_of, require_node_modules  # noqa: E402
from case import (  # noqa: E402
    case, main, require, require_in, shown, submit, wait_for, wait_for_state,
)
from raw_worker_support import join  # noqa: E402

COMMANDS = {
    "python": [PYTHON, "-B", "-m", "stepd", "everyday_functions"],
    "node": ["node", "--expose-gc", TREE / "sdk/node/bin/stepd-node.js", "everyday_functions.cjs"],
}
CONFIG = 'secret.token = {file = "PLACE/token", steps = ["app.invite"]}'


def launch(daemon, language, verb, version, **options):
    require_node_modules()
    *program, target = COMMANDS[language]
    environment = environment_of(daemon) | {
        "VERSION": version, "STEPD_BUILD": version, "NODE_PATH": str(HERE / "node_modules"),
        "PYTHONPATH": str(TREE / "sdk/python/src")}
    return subprocess.Popen([*program, verb, target], env=environment, cwd=HERE, **options)


@contextlib.contextmanager
def deployed(daemon, language, version="1"):
    with launch(daemon, language, "worker", version) as worker:
        try:
            wait_for("the worker has connected", lambda: daemon.get("/v1/workers")["workers"])
            yield
        finally:
            worker.terminate()


def would_park(daemon, language, version):
    with launch(daemon, language, "replay", version, stdout=subprocess.PIPE, text=True) as replay:
        lines = dict(line.split(" ", 1) for line in replay.stdout)
    require(replay.returncode == bool(lines), f"the status is {replay.returncode} with {lines}")
    return lines


def why(daemon, job):
    return " ".join(each["message"] for each in daemon.get(f"/v1/jobs/{job}/why")["reasons"])


def reaches(daemon, job, wait=1):
    wait_for(f"job {job} is at wait {wait}", lambda: f"wait.event#{wait}" in daemon.ask(
        "GET", f"/v1/jobs/{job}/tree")[1], interval=0.1)
    return job


def send(daemon, key, **fields):
    daemon.ask("POST", "/v1/events", json.dumps({"key": key, **fields}))


def noticed(daemon, code):
    return {job["id"] for job in daemon.get(f"/v1/jobs?notice={code}")["jobs"]}


def require_bug(daemon, job, words):
    wait_for("it asks for attention", lambda: shown(daemon, job)["attention"])
    wait_for("the log has the stack",
             lambda: "everyday_functions." in daemon.stepctl("job", "logs", job).stdout)
    require_in(words, why(daemon, job))


def deploy_twice(daemon, language):
    with deployed(daemon, language):
        invite, outer, swap = (reaches(daemon, submit(daemon, each)) for each in (
            ("app.invite", {"token": {"$secret": "token"}}), ("app.outer",), ("app.swap",)))
    listed = would_park(daemon, language, "2")
    require(listed.keys() == {invite, swap}, listed)
    require_in(["wait.sleep#1 with other", "wait.sleep#2 with other", "now absent"], listed[swap])
    daemon.stepctl("job", "cancel", swap, "--force")

    with deployed(daemon, language, "2"):
        send(daemon, invite)
        send(daemon, outer)
        wait_for_state(daemon, invite, "parked")
        require_in(['args.what was "text 1", now "text 2"', "--accept-arguments"],
                   why(daemon, invite))
        wait_for("stepd logs it", lambda: "workflow_changed" in daemon.log.read_text("utf-8"))
        require("text 1" not in daemon.log.read_text("utf-8"), "D15: the log has an argument")
        daemon.stepctl("job", "retry", "--state", "parked", "--error", "workflow_changed",
                       "--accept-arguments", "--yes")
        reaches(daemon, invite, 2)
        reaches(daemon, outer, 2)
    require(not would_park(daemon, language, "2"), "the deployed code does not fit")

    with deployed(daemon, language, "3"):
        send(daemon, invite)
        send(daemon, outer)
        wait_for_state(daemon, outer, "succeeded")
        wait_for_state(daemon, invite, "parked")
        daemon.stepctl("job", "retry", invite, "--accept-arguments")
        require(wait_for_state(daemon, invite, "succeeded")["output"] == "text 1", "it ran again")
    require(noticed(daemon, "arguments_accepted") & {invite, outer} == {invite}, "the notices")


@case("H3 H6: a deploy may change a timeout and an operator accepts a text", ("wait",), CONFIG)
def _(daemon):
    (daemon.place / "token").write_text("k7Qx-93mf", "utf-8")
    (daemon.place / "token").chmod(0o600)
    daemon.start()
    for language in COMMANDS:
        deploy_twice(daemon, language)


@case("H6: replay lists the jobs of a removed function unless another application has it",
      ("wait",))
def _(daemon):
    daemon.start()
    with deployed(daemon, "python"):
        job = reaches(daemon, submit(daemon, ("app.retired",)))
        reaches(daemon, submit(daemon, {"steps": [
            {"id": "each", "for_each": "[1]", "steps": [{"id": "it", "step": "app.retired"}]}]}))
        for language in COMMANDS:
            listed = would_park(daemon, language, "2")
            require_in("lacks the step type", listed[job])
            require(sum("lacks the step type" in line for line in listed.values()) == 2,
                    f"{language} omits the function in a loop's body: {listed}")
        join(daemon, {"app.retired": {"workflow": True}, "app.say": {}})
        for language in COMMANDS:
            require(not would_park(daemon, language, "2"), "a served function is listed")


def count_votes(daemon):
    job = submit(daemon, ("app.count",))
    for _ in range(6):
        send(daemon, "vote", job=job)
    ended = wait_for_state(daemon, job, "succeeded")
    require(ended["output"] == [False, True, 6], ended["output"])
    require(list(ended["values"]) == ["vote 6"], list(ended["values"]))
    require(not daemon.get(f"/v1/jobs/{job}/logs")["lines"], "a right program has a warning")


def leave_work_and_events(daemon):
    def cached():
        job = submit(daemon, ("app.say", {"what": "ballast"}))
        return wait_for_state(daemon, job, "succeeded")["steps"][0]["output"]

    cancelled, returning = (reaches(daemon, submit(daemon, ("app.hold",))) for _ in range(2))
    require(cached() == "2", "the functions are not cached")
    daemon.stepctl("job", "cancel", cancelled)
    wait_for("the cancelled function is freed", lambda: cached() == "1", interval=0.2)
    send(daemon, "misspelt", job=returning)
    send(daemon, returning)
    wait_for_state(daemon, returning, "succeeded")
    require_in(['"misspelt"', '"app.say#1"'], why(daemon, returning))
    require(returning in noticed(daemon, "events_unused") & noticed(daemon, "cancelled_by_return"),
            "a notice is missing")


@case("H2 H4 H7 H13: a function awaits a condition and reports what it leaves", ("wait",))
def _(daemon):
    daemon.start()
    for language in COMMANDS:
        with deployed(daemon, language):
            count_votes(daemon)
            leave_work_and_events(daemon)
            once = {"id": "it", "step": "app.throw", "retry": {"initial": "1h", "max": "1h"}}
            require_bug(daemon, submit(daemon, {"steps": [once]}), "name")


@case("H4: a Node function reports a foreign await and goes on after the fix", ("wait",))
def _(daemon):
    daemon.start()
    with deployed(daemon, "node"):
        stray, refused = (submit(daemon, (name,)) for name in ("app.stray", "app.any"))
        require_bug(daemon, stray, "between two turns")
        require(wait_for_state(daemon, refused, "failed")["error"]["code"] == "no_route", refused)
    with deployed(daemon, "node", "2"):
        require(wait_for_state(daemon, stray, "succeeded")["output"] == ["a\ufffd"] * 2, stray)


if __name__ == "__main__":
    sys.exit(main())
