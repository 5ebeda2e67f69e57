#!/usr/bin/env python3
"""Large values pass through steps, loops and functions, and are stored once."""

import contextlib
import json
import os
import subprocess
import sys
from pathlib import Path

from case import case, main, require, require_in, step, submit, wait_for, wait_for_state
from stores import stored_bytes

HERE = Path(__file__).resolve().parent
ENDS = ("succeeded", "failed", "compensated", "parked")


@contextlib.contextmanager
def running(daemon):
    daemon.start()
    environment = os.environ | {"STEPD_SERVER": daemon.server,
                                "PYTHONPATH": str(HERE.parents[1] / "sdk/python/src")}
    with subprocess.Popen([sys.executable, "-B", HERE / "large_values_app.py"], cwd=daemon.place,
                          env=environment) as worker:
        try:
            wait_for("the worker has connected", lambda: daemon.get("/v1/workers")["workers"])
            yield
        finally:
            worker.kill()


def output_of(daemon, job):
    ended = wait_for_state(daemon, job if isinstance(job, str) else submit(daemon, job), *ENDS)
    require(ended["state"] == "succeeded", str(ended.get("error") or ended)[:2000])
    return ended["output"]


def cel(source):
    return {"$cel": source}


@case("Z2 Z3: a value is stored once through steps and a loop and a kill")
def _(daemon):
    size = 3_000_000
    with running(daemon):
        before = stored_bytes(daemon)
        (daemon.place / "hold").touch()
        job = submit(daemon, {"steps": [
            step("make", "app.make", {"size": size}),
            step("echo", "app.echo", {"value": {"$ref": "/steps/make/output/text"}}),
            step("each", "app.measure", {"value": cel("steps.echo.output.value")},
                 for_each=list(range(10)), **{"if": "steps.make.output.count == 0"})]})
        wait_for("the value is passed on",
                 lambda: daemon.get(f"/v1/jobs/{job}")["steps"][1]["state"] == "running")
        daemon.kill()
        daemon.start()
        (daemon.place / "hold").unlink()
        require(output_of(daemon, job) == [size] * 10, "a value has changed")
        grown = stored_bytes(daemon) - before
        require(grown < 1.3 * size, f"the store has grown by {grown} bytes")


@case("Z3: a function's conversation costs what was appended")
def _(daemon):
    with running(daemon):
        before = stored_bytes(daemon)
        require(output_of(daemon, ("app.talk", {"turns": 50})) == 1000, "a line is missing")
        grown = stored_bytes(daemon) - before
        require(grown < 3_000_000, f"1 MB in 50 turns has grown the store by {grown} bytes")


@case("Z2: a function that returns beside an open operation stores its output once", ("wait",))
def _(daemon):
    with running(daemon):
        before = stored_bytes(daemon)
        text = output_of(daemon, ("app.hasty", {"size": 2_000_000}))
        require(len(text) == 2_000_000, len(text))
        grown = stored_bytes(daemon) - before
        require(grown < 2_600_000, f"the store has grown by {grown} bytes")


@case("Z4: expressions read values up to 1 MiB and loop over longer lists")
def _(daemon):
    ids = list(range(6000))
    with running(daemon):
        daemon.stepctl("apply", "-", given=json.dumps(
            {"kind": "workflow", "name": "last", "args_schema": {"type": "object"},
             "steps": [step("it", "app.echo", {"value": cel("args.ids[5999]")})]}))
        found = output_of(daemon, {"args": {"ids": [f"id-{each}" for each in ids]}, "steps": [
            step("make", "app.make", {"size": 300_000, "rows": 6}),
            step("sizes", "app.echo", {"value": cel("size(item.pad)")},
                 for_each="steps.make.output.rows"),
            {"id": "sub", "workflow": "last", "args": {"$ref": "/args"}}],
            "output": {"text": cel("size(steps.make.output.text)"),
                       "sizes": cel("steps.sizes.output.map(each, each.value)"),
                       "last": {"$ref": "/steps/sub/output/value"}}})
        require(found == {"text": 300_000, "sizes": [30, 60_000] * 3, "last": "id-5999"}, found)

        rows = [{"id": row, "a": "a" * 3000, "b": "b" * 3000, "c": "c" * 3000} for row in ids[:150]]
        looped = output_of(daemon, {"args": {"rows": rows}, "steps": [
            {"id": "ids", "for_each": "args.rows", "output": cel("item.id + size(item.c)")}]})
        require(looped == [row + 3000 for row in ids[:150]], looped)

        job = submit(daemon, {"args": {"rows": rows},
                              "steps": [step("it", "app.echo", {"value": cel("size(args.rows)")})]})
        require_in(["more than 1 MiB", "small field"],
                   wait_for_state(daemon, job, *ENDS)["error"]["message"])


@case("Z4 Z7: a stated limit lets expressions read as much",
      config="[limits]\nargs_bytes_max = 4000000\n")
def _(daemon):
    daemon.start()
    job = {"args": {"text": "t" * 1_500_000}, "steps": [step("it", "demo.noop")],
           "output": cel("size(args.text)")}
    require(output_of(daemon, job) == 1_500_000, "the size is wrong")


@case("Z4: the key of a queue and a tag read large arguments")
def _(daemon):
    daemon.start()
    daemon.stepctl("apply", "-", given=json.dumps(
        {"kind": "queue", "name": "shops",
         "per_key": {"key": "args.lines[0].shop", "concurrency": 1}}))
    job = submit(daemon, {"queue": "shops", "tags": {"last": cel("args.lines[3999].shop")},
                          "args": {"lines": [{"shop": f"s{line}"} for line in range(4000)]},
                          "steps": [step("it", "demo.greet", {"name": "you"})]})
    require(output_of(daemon, job) == {"text": "hello you"}, "the job has not run")
    require(daemon.get(f"/v1/jobs/{job}")["tags"]["last"] == "s3999", "the tag is missing")


@case("Z3: a repeated submit stores nothing")
def _(daemon):
    daemon.start()
    job = {"key": "once", "args": {"text": os.urandom(500_000).hex()},
           "steps": [step("it", "demo.noop")]}
    first = wait_for_state(daemon, submit(daemon, job), "succeeded")["id"]
    before = stored_bytes(daemon)
    require(submit(daemon, job) == first, "the key names another job")
    require(stored_bytes(daemon) - before < 200_000, "the arguments were stored again")


@case("Z5 Z6: a plugin gets whole arguments that fit its schema")
def _(daemon):
    daemon.start()
    name = "n" * 2_000_000
    greet = step("greet", "demo.greet", {"name": {"$ref": "/args/name"}})
    greeting = output_of(daemon, {"args": {"name": name}, "steps": [greet]})
    require(greeting == {"text": f"hello {name}"}, "the name has changed")

    job = submit(daemon, {"args": {"names": list(range(20_000))}, "steps": [
        {"id": "list", "output": {"$ref": "/args/names"}},
        step("greet", "demo.greet", {"name": {"$ref": "/steps/list/output"}})]})
    error = wait_for_state(daemon, job, "failed")["error"]
    require(error["code"] == "bad_arguments" and "/name" in error["message"], error)


if __name__ == "__main__":
    sys.exit(main())
