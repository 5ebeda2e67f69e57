#!/usr/bin/env python3
"""What the daemon does so that a loop keeps its state: resumes, deploys, hand-overs and events."""

import contextlib
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

from case import case, main, require, require_in, require_sqlite, shown, wait_for, wait_for_state

HERE = Path(__file__).resolve().parent
SOURCE = HERE.parents[1] / "sdk/python/src"
sys.path.insert(0, str(SOURCE))
sys.path.insert(0, str(HERE.parent / "clients"))
import stepd  # noqa: E402
from applications import PYTHON  # noqa: E402

PLUGINS = ("wait",)
TALLY = "app.tally"


@contextlib.contextmanager
def working(daemon, new_keys: str = ""):
    """Runs a build of safe_loops_app.py that also reads these keys, and yields a client."""
    code = (HERE / "safe_loops_app.py").read_text(encoding="utf-8")
    (daemon.place / "app.py").write_text(code.replace("KEYS = [", "KEYS = [" + new_keys),
                                         encoding="utf-8")
    environment = os.environ | {"STEPD_SERVER": daemon.server, "PYTHONPATH": str(SOURCE)}
    with subprocess.Popen([PYTHON, "-B", "app.py"], cwd=daemon.place, env=environment) as worker:
        try:
            wait_for("the worker has connected", lambda: any(
                each["state"] == "connected" for each in daemon.get("/v1/workers")["workers"]))
            wait_for("the loop is known",
                     lambda: daemon.ask("GET", f"/v1/workflows/{TALLY}")[0] == 200)
            yield stepd.Client(daemon.server)
        finally:
            worker.terminate()


@contextlib.contextmanager
def held_turn(daemon, name: str, key: str, pipe: str, **options: Any):
    """Sends an event, and keeps the turn that it causes at `hold_turn(pipe)` during the block."""
    path = daemon.place / pipe
    os.mkfifo(path)
    stepd.Client(daemon.server).send(TALLY, name, key, **options)
    with path.open("wb"):
        path.unlink()
        yield


def ask(client: stepd.Client, name: str, key: str, data: Any = None, **options: Any) -> Any:
    return client.reply(client.send(TALLY, name, key, data, **options)["id"], wait=60)


def rests(daemon, job: str) -> None:
    """Waits until the job and its one open operation have left the host's memory."""
    def is_resting() -> bool:
        children = daemon.get(f"/v1/jobs/{job}/children")["children"]
        waiting = daemon.get("/v1/jobs?state=waiting&limit=1000")["jobs"]
        return job in [line["id"] for line in waiting] and any(
            child["word"] == "waiting" for child in children)

    wait_for(f"job {job} rests", is_resting)


@case("I17 I4 I19: a loop with state awaits its resume or a reset, and keeps what is sent", PLUGINS)
def _(daemon):
    daemon.start()
    with working(daemon) as client:
        job = ask(client, "ada", "add")["job"]
        client.send(TALLY, "ada", "fail", id="failing")
        wait_for_state(daemon, job, "failed", "compensated")
        require(client.send(TALLY, "ada", "add", id="kept")["job"] is None, "a job has started")
        require_in(["awaits a resume", job], daemon.ask("GET", "/v1/messages/kept/reply")[1])
        letter = daemon.get("/v1/dead-letters")["letters"][0]
        require(letter["error"]["code"] == "awaits_resume", letter)
        daemon.stepctl("message", "replay", str(letter["number"]), check=False)
        require(client.instance(TALLY, "ada")["job"] == job, "a replay has started a job")
        require_in([f"job rerun {job} --failed", f"instance reset {TALLY} ada"],
                   daemon.stepctl("job", "why", job).stdout)
        require_in([job, "state is in this job"], daemon.ask("GET", "/v1/jobs?attention=true")[1])

        (daemon.place / "repaired").touch()
        daemon.stepctl("job", "rerun", job, "--failed")
        require(client.reply("kept", wait=60)["total"] == 2, "the resume has lost the state")
        require(not shown(daemon, job)["attention"], "the resumed job still asks for attention")
        require("reset" not in daemon.stepctl("job", "why", job).stdout, "why is out of date")

        # The resume repeats the turn of the last reply, which has a random draw.
        job = client.instance(TALLY, "ada")["job"]
        daemon.stepctl("job", "cancel", job)
        wait_for_state(daemon, job, "cancelled")
        job = daemon.stepctl("-q", "job", "rerun", job, "--failed").stdout.strip()
        require(ask(client, "ada", "add")["total"] == 3, "the second resume has lost the state")

        daemon.stepctl("job", "cancel", job)
        require(wait_for_state(daemon, job, "cancelled")["attention"], "a cancel is not flagged")
        status, answer = daemon.ask("POST", f"/v1/sagas/{TALLY}:reset", '{"correlation": "ada"}')
        require(status == 200 and not shown(daemon, job)["attention"], answer)
        require(ask(client, "ada", "add")["total"] == 1, "the reset has kept the state")

        job = client.reply(client.send("app.stateless", "ada", "ask")["id"], wait=60)
        daemon.stepctl("job", "cancel", job)
        require(not wait_for_state(daemon, job, "cancelled")["attention"], "it has no state")
        require(client.send("app.stateless", "ada", "ask")["job"], "it does not start afresh")


@case("I20: a new key reaches a waiting loop, whether it is sent before or after the deploy",
      PLUGINS)
def _(daemon):
    daemon.start()
    with working(daemon) as client:
        jobs = {name: ask(client, name, "add")["job"] for name in ("early", "late", "busy", "idle")}
        for job in jobs.values():
            rests(daemon, job)
        client.send(TALLY, "early", "bonus", id="early")
        client.send(TALLY, "early", "unknown")
        rests(daemon, jobs["early"])
        idle = daemon.get(f"/v1/jobs/{jobs['idle']}/journal")
    with working(daemon, '"bonus", '):
        require(client.reply("early", wait=60)["total"] == 2, "another total")
        require(ask(client, "late", "bonus")["total"] == 2, "another total")

        # The old wait takes an event during the turn that replaces it.
        with held_turn(daemon, "busy", "unknown", "replay-busy"):
            sent = [client.send(TALLY, "busy", "add")["id"] for _ in range(3)]
        totals = [client.reply(each, wait=60)["total"] for each in sent]
        require(totals == [2, 3, 4], f"the events have come in the order {totals}")
        for job in jobs.values():
            rests(daemon, job)
            require("aside" not in daemon.stepctl("job", "why", job).stdout, "it has a notice")
        require(daemon.get(f"/v1/jobs/{jobs['idle']}/journal") == idle, "an idle loop had a turn")


@case("I21 H7 J19: a hand-over keeps events, values and files, and a reply that meets a cancel",
      PLUGINS)
def _(daemon):
    daemon.start()
    with working(daemon) as client:
        first = ask(client, "ada", "add", 1, id="a")["job"]
        ask(client, "ada", "hand_over")
        wait_for_state(daemon, first, "succeeded")
        second = ask(client, "ada", "hand_over")["job"]
        wait_for_state(daemon, second, "succeeded")
        require(client.instance(TALLY, "ada")["saved"] == {"a": 1}, "the values are lost")
        third = ask(client, "ada", "add", 2, id="b")
        require(third["first_job"] == first and third["job"] not in (first, second), third)
        require(ask(client, "ada", "add", "x" * 70_000, id="large")["total"] == 3, "it is blocked")
        require(client.instance(TALLY, "ada")["saved"] == {"b": 2}, "old or large values stay")
        require_in('the value "large" had more', daemon.stepctl("job", "why", third["job"]).stdout)

        with held_turn(daemon, "ada", "hand_over", "last", id="last"):
            client.send(TALLY, "ada", "add", id="c")
            client.send_event("add", id="d", job=first)
            client.send(TALLY, "ada", "add", id="e")
            daemon.stepctl("job", "cancel", third["job"])
        wait_for_state(daemon, third["job"], "cancelled")
        daemon.stepctl("job", "rerun", third["job"], "--failed")
        require(client.reply("last", wait=60)["job"] == third["job"], "another reply")
        require(client.reply("e", wait=60)["first_job"] == first, "the resume has other files")
        require(ask(client, "ada", "add")["total"] == 7, "an event is lost")
        require(not daemon.get("/v1/dead-letters")["letters"], "a letter is dead")


@case("I21 J19: a successor's step reads the file that its predecessor has written", PLUGINS)
def _(daemon):
    require_sqlite("files without a setting")
    daemon.start()
    with working(daemon) as client:
        pages = [client.call("app.diary", "ada", "note", text, wait=60) for text in "abc"]
        require(pages == ["a", "ab", "abc"], f"a successor has another file: {pages}")


@case("I22: an event without an address is refused while several instances wait for it", PLUGINS)
def _(daemon):
    daemon.start()
    with working(daemon) as client:
        ada = ask(client, "ada", "add")["job"]
        rests(daemon, ada)
        rests(daemon, client.submit({"workflow": TALLY}).id)  # This job is no instance.
        require(client.send_event("hand_over", id="alone")["given_to"], "it went to nobody")
        wait_for_state(daemon, ada, "succeeded")

        jobs = [client.send("app.stateless", name, "ask")["job"] for name in ("ada", "bob")]
        for job in jobs:
            wait_for("it awaits its end", lambda job=job: 'event "end"' in
                     daemon.stepctl("job", "why", job).stdout)
            rests(daemon, job)
        status, problem = daemon.ask("POST", "/v1/events", '{"key": "end", "id": "vague"}')
        require(status == 409 and "event_ambiguous" in problem, problem)
        require(not daemon.get("/v1/events?key=end")["events"], "the refused event is stored")
        client.send_event("end", job=jobs[1])
        wait_for_state(daemon, jobs[1], "succeeded")
        client.send_event("end", id="vague")
        wait_for_state(daemon, jobs[0], "succeeded")


if __name__ == "__main__":
    sys.exit(main())
