"""What the C++ client has beyond the shared scenarios, and its private daemon."""

import os
import re
import shutil
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from applications import Application  # noqa: E402
from case import (  # noqa: E402
    case, lives, main, processes_of, require, require_in, step, submit, wait_for, wait_for_state,
)
from relay import Relay  # noqa: E402

GREETING = """kind: workflow
name: greeting
steps:
- {id: it, step: demo.greet, args: {name: {$ref: /args/name}, times: {$ref: /args/times}}}
"""


def typed_starts(daemon, app):
    task = {"type": "demo.greet", "name": "Zoë", "times": 1}
    job, text = app.ask("start", **task, key="guest-1")
    require(text == "hello Zoë", text)
    require(app.ask("start", **task, key="guest-1")[0] == job, "the key made a second job")
    daemon.stepctl("apply", "-", given=GREETING)
    require(app.ask("start", **task | {"type": "greeting"}, workflow=True)[1] == text, "workflow")

    # Data that looks like a reference reaches the step's schema, and is not resolved.
    refusal = app.fails("Refused", None, "start", **task | {"times": {"$ref": "/args/none"}})
    require_in("must be a whole number", refusal["message"])

    daemon.stepctl("apply", "-", given="kind: workflow\nname: refusing\nsteps:\n"
                   "- {id: it, step: demo.refuse, args: {code: sold_out}}\n---\n"
                   "kind: workflow\nname: silent\nsteps:\n- {id: it, step: demo.noop}\n")
    failed = app.fails("WrongState", "not_succeeded", "start", **task | {"type": "refusing"},
                       workflow=True)
    require_in(["it is failed", "sold_out", failed["job"]], failed["message"])
    unfit = app.fails("Error", "bad_result", "start", **task | {"type": "silent"}, workflow=True)
    require_in("text", unfit["message"])


def schedules_and_tags(daemon, app):
    app.ask("schedule", name="morning", cron="0 9 * * *")
    require_in(["0 9 * * *", "Asia/Tokyo"], daemon.stepctl("schedule", "show", "morning").stdout)
    app.ask("schedule", name="morning")
    require_in("3h", daemon.stepctl("schedule", "show", "morning").stdout)
    app.fails("Refused", None, "schedule", name="never", cron="0 25 * * *")

    daemon.stepctl("schedule", "run", "morning")
    job, = wait_for("the schedule has made a job",
                    lambda: app.ask("search", filter={"tags": {"who": "Eve", "number": "7"}}))
    wait_for_state(daemon, job, "succeeded")
    require(app.ask("tags", id=job)["who"] == "Eve", "the record has no tags")

    for _ in range(2):
        app.ask("unschedule", name="morning")
    require(daemon.get("/v1/schedules")["schedules"] == [], "the schedule is left")


def search_without_bodies(daemon, app):
    loop = submit(daemon, {"name": "loop", "steps": [
        {"id": "each", "for_each": [1, 2], "steps": [step("it", "demo.noop")]}]})
    wait_for_state(daemon, loop, "succeeded")
    require(app.ask("search", filter={})[0] == loop, "the search lists bodies")
    require(len(app.ask("search", filter={"body": True})) == 2, "the search hides bodies")


def defaults_change_nothing(daemon, app):
    for stated in ({"defaults": "1.4"}, {}):
        app.ask("connect", **stated)
        job, _ = app.ask("start", type="demo.greet", name="Ada", times=1)
        key = daemon.get(f"/v1/jobs/{job}")["key"]
        require(re.fullmatch("auto~[0-9a-f]{32}", key), key)


def chunks(daemon, app):
    job = submit(daemon, ("talker.stream", {"words": ["a", "b", "c"], "hangs": False}))
    seen = app.ask("chunks", id=job)
    require([data for data, _ in seen] == ["a", "b", "c"], seen)
    require(app.ask("chunks", id=job, after=seen[0][1]) == seen[1:], "the cursor was ignored")
    app.fails("Refused", None, "chunks", id=job, after="nonsense")


def any_request(daemon, app):
    posted = {"method": "POST", "path": "/v1/jobs",
              "body": {"name": "once", "steps": [step("it", "demo.noop")]}}
    job = app.ask("request", **posted)["id"]
    wait_for_state(daemon, job, "succeeded")
    app.ask("request", method="DELETE", path=f"/v1/jobs/{job}", body=None)
    app.fails("NotFound", "no_such_job", "request", method="GET", path=f"/v1/jobs/{job}", body=None)

    relay = Relay(str(daemon.socket), str(daemon.place / "relay"))
    app.ask("connect", server=relay.address)
    relay.trap(b"POST /v1/jobs", "response").release(forward=False)
    app.fails("Unsure", "unsure", "request", **posted)
    require(len(app.ask("search", filter={"name": "once"})) == 1, "the request was repeated")


@case("the C++ client starts typed jobs and has schedules and chunks and any request", ("demo",))
def _(daemon):
    shutil.copy(daemon.build / "tests/talker.so", daemon.place / "plugins")
    daemon.start()
    with Application(daemon, "c++") as app:
        app.ask("connect")
        for scenario in (typed_starts, schedules_and_tags, search_without_bodies, chunks,
                         defaults_change_nothing, any_request):
            scenario(daemon, app)


@case("a private daemon in C++ says why it does not start and ends with its test", ())
def _(daemon):
    demo, broken = str(daemon.build / "plugins/demo.so"), daemon.place / "broken.so"
    broken.write_text("no library", "utf-8")
    programs = daemon.place / "bin"
    programs.mkdir()
    os.environ["PATH"] = str(programs)
    os.umask(0o002)
    with Application(daemon, "c++") as app:
        app.fails("Error", "no_program", "daemon", plugin=demo)
        (programs / "stepd").symlink_to(daemon.build / "bin/stepd")
        text, server = app.ask("daemon", plugin=demo)
        state = Path(server.removeprefix("unix:")).parent
        require(text == "hello Ada" and not state.parent.exists(), (text, server))
        require(not processes_of(f"--state-dir={state}"), "the daemon is left behind")

        app.fails("Error", "no_plugin", "daemon", plugin="absent.so")
        app.fails("Error", "plugin_refused", "daemon", plugin=str(broken))
        ended = app.fails("Error", "not_started", "daemon", plugin=demo, config="wrokers = 1")
        require_in(["stepd has ended", "wrokers"], ended["message"])

        app.send("daemon", plugin=demo, pause="started")
        app.paused()
        child = int(Path(f"/proc/{app.pid}/task/{app.pid}/children").read_text("utf-8"))
        state = Path(f"/proc/{child}/cmdline").read_text("utf-8").split("\0")[1].partition("=")[2]
    wait_for("the daemon of a killed test ends", lambda: not lives(child))
    shutil.rmtree(Path(state).parent)


if __name__ == "__main__":
    sys.exit(main())
