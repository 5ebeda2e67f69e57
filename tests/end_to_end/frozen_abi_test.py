#!/usr/bin/env python3
"""Plugins that were built when a version of the ABI was frozen, in today's daemon.

What their steps do is told in tests/abi/README.md.
"""

import json
import platform
import shutil
import sys
from pathlib import Path
from urllib.parse import quote

from case import Skip, case, main, require, require_in, step, wait_for_state, wait_for_step
from connector import finish
from daemon import UnixConnection
from recorder import collector_of

KEPT = Path(__file__).resolve().parents[1] / "abi"
# id -> file; the last is the newest source, built with today's SDK.
FROZEN = {f"v{file.parent.name.replace('.', '_')}.{file.stem}": file
          for file in sorted(KEPT.glob("*/*.so"))}
PLUGINS = [*FROZEN, "today"]
GREETINGS = "".join(f'[plugin."{name}"]\ngreeting = "hello"\n' for name in PLUGINS)


def start_with_all(daemon):
    if platform.machine() != "x86_64":
        raise Skip("the frozen plugins are built for x86_64")
    for name, file in {**FROZEN, "today": daemon.build / "tests/abi/today.so"}.items():
        shutil.copy(file, daemon.place / f"plugins/{name}.so")
    daemon.start()


def post(daemon, job):
    status, text = daemon.ask("POST", "/v1/jobs", json.dumps(job))
    require(status < 300, text)
    return json.loads(text)["id"]


def post_step(daemon, kind, **args):
    return post(daemon, {"steps": [step("it", kind, args)]})


def everything(plugin):
    """A job that succeeds up to its last step, and is undone."""
    return {"name": plugin, "steps": [
        step("keep", f"{plugin}.keep", {"word": "x", "in_doubt": True}),
        step("again", f"{plugin}.try_again"), step("wait", f"{plugin}.wait"),
        step("split", f"{plugin}.split"), step("refuse", f"{plugin}.refuse")]}


def check_everything(daemon, job):
    done = wait_for_state(daemon, job, "compensated")
    outputs = {one["id"]: one["output"] for one in done["steps"]}
    require(outputs == {"keep": {"word": "x", "greeting": "hello"}, "again": {"number": 1},
                        "wait": {"number": 7}, "split": {"number": 2}, "refuse": None}, outputs)
    error = done["steps"][-1]["error"]
    require(error["code"] == "no_use" and error["details"] == {"word": "x"}, error)
    require_in("there is no use for x", error["message"])


def check_outermost_job(daemon):
    """Plugins know this job from ABI 1.4 on."""
    names = [name for name in PLUGINS if not name.startswith(("v1_0.", "v1_1.", "v1_3."))]
    job = post(daemon, {"steps": [{"id": f"loop{at}", "for_each": [0], "step": f"{name}.outermost"}
                                  for at, name in enumerate(names)]})
    outputs = [one["output"] for one in wait_for_state(daemon, job, "succeeded")["steps"]]
    require(outputs == [[{"word": job}]] * len(names), outputs)


def run_all(daemon):
    start_with_all(daemon)
    lingering = {name: post_step(daemon, f"{name}.linger", number=600_000) for name in PLUGINS}
    jobs = [post(daemon, everything(name)) for name in PLUGINS]
    for job in lingering.values():
        wait_for_step(daemon, job, "it", "running")
        status, text = daemon.ask("POST", f"/v1/jobs/{job}:cancel", "{}")
        require(status < 300, text)
    for job in jobs:
        check_everything(daemon, job)
    for job in lingering.values():
        wait_for_state(daemon, job, "cancelled")
    check_outermost_job(daemon)
    require(daemon.stop() == 0, "it did not end in good order")
    require_in([f"{name} is quiet" for name in PLUGINS], daemon.log.read_text(encoding="utf-8"))


@case("plugins of every frozen ABI version run in processes of their own", plugins=(),
      config=GREETINGS)
def _(daemon):
    run_all(daemon)


@case("plugins of every frozen ABI version run in the daemon's process", plugins=(),
      config='in_process = ["*"]\n' + GREETINGS)
def _(daemon):
    run_all(daemon)


@case("plugins of ABI 1.2 read the tracestate and publish headers", plugins=())
def _(daemon):
    collector_of(daemon)
    start_with_all(daemon)
    for name in (name for name in PLUGINS if not name.startswith(("v1_0.", "v1_1."))):
        connection = UnixConnection(daemon.socket, 30)
        job = {"steps": [step("it", f"{name}.tell", {"word": "x"})]}
        connection.request("POST", "/v1/jobs", json.dumps(job), {
            "traceparent": f"00-{'1' * 32}-{'2' * 16}-01", "tracestate": "shop=1"})
        wait_for_state(daemon, json.load(connection.getresponse())["id"], "succeeded")

        told = daemon.get(f"/v1/messages?type={name}.told")["messages"][0]
        message = daemon.get(f"/v1/messages/{quote(told['id'], safe='')}")
        require(message["headers"] == {"trace": "shop=1"}, message)


@case("plugins of ABI 1.3 declare calls without effect and offer workflow functions", plugins=(),
      config=GREETINGS)
def _(daemon):
    start_with_all(daemon)
    for name in (name for name in PLUGINS if not name.startswith(("v1_0.", "v1_1."))):
        for word, effect in (("read", "none"), ("nothing", "none"), ("write", "possible")):
            job = post_step(daemon, f"{name}.look", word=word)
            looked = finish(daemon, job)
            require(looked["effect"] == effect, f"{name}, {word}: {looked}")
        planned = wait_for_state(daemon, post_step(daemon, f"{name}.plan", word="x"), "succeeded")
        require(planned["steps"][0]["output"] == {"word": "x"}, planned)


@case("plugins of ABI 1.5 learn the timeout that a job sets for their requests", plugins=())
def _(daemon):
    start_with_all(daemon)
    for name in (name for name in PLUGINS if name == "today" or name >= "v1_5."):
        job = post(daemon, {"steps": [step("usual", f"{name}.request"),
                                      step("long", f"{name}.request", timeout="1m")]})
        outputs = [one["output"] for one in wait_for_state(daemon, job, "succeeded")["steps"]]
        require(outputs == [{"number": 7000}, {"number": 61000}], f"{name}: {outputs}")


@case("plugins of ABI 1.6 stream chunks", plugins=())
def _(daemon):
    start_with_all(daemon)
    for name in (name for name in PLUGINS if name == "today" or name >= "v1_6."):
        job = post_step(daemon, f"{name}.say", word="hello")
        require_in(["event: chunk", '"data":{"word":"hello"}'],
                   daemon.ask("GET", f"/v1/jobs/{job}:watch?chunks=true")[1])


@case("plugins of ABI 1.7 state settings and have folders and submit jobs", plugins=(),
      config='files = "PLACE"\n' + GREETINGS)
def _(daemon):
    start_with_all(daemon)
    for name in (name for name in PLUGINS if name == "today" or name >= "v1_7."):
        declared = daemon.get(f"/v1/step-types/{name}.hand_on")
        require(declared["outage"] == "7s", declared)

        job = post_step(daemon, f"{name}.hand_on", word="x")
        done = wait_for_state(daemon, job, "succeeded")
        require(done["priority"] == 3 and done["steps"][0]["output"] == {"word": job}, done)
        require(list(daemon.place.glob(f"**/{job}/{name}")), "the job's folder is empty")
        handed, = daemon.stepctl("-q", "job", "list", "--name", name).stdout.split()
        kept = wait_for_state(daemon, handed, "succeeded")["steps"][0]["output"]
        require(kept == {"word": "x", "greeting": "hello"}, kept)


if __name__ == "__main__":
    sys.exit(main())
