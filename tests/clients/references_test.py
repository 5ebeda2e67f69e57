#!/usr/bin/env python3
"""Only a program's own calls make references, in the C++, Python, Node.js and Go SDKs."""

import contextlib
import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

sys.dont_write_bytecode = True
from applications import (  # noqa: E402
    NODE_MODULES, PYTHON, TREE, Application, environment_of, made,
)

sys.path.insert(0, str(TREE / "tests/manual"))
from case import (  # noqa: E402
    Daemon, case, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
)
from examples import blocks_of  # noqa: E402
from go_programs import program, toolchain  # noqa: E402
from postgres import Postgres  # noqa: E402

Json = dict[str, Any]
LANGUAGES = ("c++", "python", "node", *["go"] * bool(toolchain()))
CONFIG = '[secret.bank]\nfile = "PLACE/bank.token"\nsteps = ["demo.greet"]\n'
NOOP = [step("it", "demo.noop")]
SECRET = {"$secret": "bank"}
LOOKALIKES = [SECRET, {"$ref": "/args"}, {"$ref": "", "more": 1}, {"$literal": 1}, {"$cel": "1"},
              {"$text": "a"}]
DATA = [{"items": {"$ref": "#/definitions/item"}}, {"$ref": "users", "$id": SECRET}, {"$ref": 7},
        {"$text": {"$search": "tea"}}, {"$cel": "1", "more": 1}, {"$literal": 1, "more": 2},
        {"$inc": {"n": 2**63 - 1}}, {"$secret": 1}, {"$default": 1}, {"__proto__": {"$ref": None}},
        "Dear ${args.name}", "${ secret.bank}", "${HOME}", "$5"]
WORKERS = {
    "python": [PYTHON, "-B", "-c", """
import typing, stepd
worker = stepd.Worker()
def job(name, profile, wraps):
    return {"name": name, "steps": [{"id": "it", "step": "demo.noop"}],
            "output": [stepd.literal(profile) if wraps else profile, stepd.cel("1 + 1")]}
@worker.step("python.from_call")
def from_call(call: stepd.Call, name: str, profile: typing.Any, wraps: bool) -> None:
    call.submit(job(name, profile, wraps))
@worker.workflow("python.from_flow")
async def from_flow(flow: stepd.Flow, name: str, profile: typing.Any, wraps: bool) -> None:
    await flow.submit(job(name, profile, wraps))
worker.run()
"""],
    "node": ["node", "-e", f"""
const {{ cel, literal, ref }} = require("{TREE}/sdk/node/lib/index.js");
const worker = new (require("{TREE}/sdk/node/lib/worker.js").Worker)();
const job = ({{ name, profile, wraps }}) => ({{ name, steps: [{{ id: "it", step: "demo.noop" }}],
  output: [wraps ? literal(profile) : profile, cel("1 + 1")] }});
worker.define("node.from_call", {{ execute: (args, call) => call.submit(job(args)) }});
worker.workflow("node.from_flow", async (flow, args) => flow.submit(job(args)));
worker.run();
"""]}


def start(daemon: Daemon) -> None:
    (daemon.place / "bank.token").touch(0o600)
    (daemon.place / "bank.token").write_text("made-up-token", "utf-8")
    daemon.start()


def applications(daemon: Daemon) -> Iterator[Application]:
    for language in LANGUAGES:
        with Application(daemon, language) as app:
            app.ask("connect")
            yield app


def output_of(app: Application, **job: Any) -> Any:
    done = app.ask("run", job={"steps": NOOP} | job)
    require(done["state"] == "succeeded", f"{app}: {done}")
    return done["output"]


def output_of_named(daemon: Daemon, name: str) -> Any:
    found = wait_for(f"{name} is submitted", lambda: daemon.get(f"/v1/jobs?name={name}")["jobs"])
    return wait_for_state(daemon, found[0]["id"], "succeeded")["output"]


@case("J7 X33: a client refuses a plain object that looks like a reference", ("demo",), CONFIG)
def _(daemon: Daemon) -> None:
    start(daemon)
    for app in applications(daemon):
        for lookalike in LOOKALIKES:
            block = {"id": "all", "steps": [step("it", "demo.greet", {"a/b": [lookalike]})]}
            app.fails("Refused", "bad_reference", "submit", job={"steps": [block]},
                      says=["/steps/0/steps/0/args/a~1b/0", "write stepd", "iteral(...)"])
        for fields in ({"output": made("literal", [made("ref", "/args")])},
                       {"output": {"$ref": "#/a", "b": made("ref", "/args")}},
                       {"output": made("ref", "/args/a", SECRET)},
                       {"output": made("cel", "1"), "expressions": False},
                       {"args": {"a": made("secret", "bank")}}):
            refusal = app.fails("Refused", None, "submit", job={"steps": NOOP} | fields)
            require(refusal["code"] in ("bad_reference", "not_json"), refusal)
        app.fails("Refused", "bad_reference", "schedule_job", name="never",
                  job={"steps": NOOP, "args": {"a": {"$cel": "scheduled_at"}}})

    require(not daemon.get("/v1/jobs")["jobs"], "a job was sent")


@case("J7 F9: a client's data arrives unchanged and its references work", ("demo",), CONFIG)
def _(daemon: Daemon) -> None:
    start(daemon)
    for app in applications(daemon):
        for stated in ({}, {"expressions": True}, {"expressions": False}):
            sent = [DATA, made("literal", LOOKALIKES)]
            require(output_of(app, output=sent, **stated) == [DATA, LOOKALIKES], app)
        require(output_of(app, output={"$cel": "1"}, expressions=False) == {"$cel": "1"}, app)
        require(output_of(app, args={"a": LOOKALIKES}, output=made("ref", "/args/a")) == LOOKALIKES,
                app)

        loop = {"id": "it", "for_each": "args.name == '${args}' ? [] : [1]", "as": "row",
                "output": [made("text", "row ${row}"), "row ${row}"]}
        computed = output_of(app, args={"name": "Ada"}, steps=[loop], output=[
            made("ref", "/steps/it/output/0"), made("ref", "/args/none", None),
            made("ref", "/args/none", DATA), {"$eq": made("cel", "args.name + '!'")}])
        require(computed == [["row 1", "row ${row}"], None, DATA, {"$eq": "Ada!"}], computed)
        greeted = output_of(app, steps=[step("it", "demo.greet", {"name": made("secret", "bank")})])
        require(greeted == {"text": "hello [secret]"}, greeted)


@case("J3: a client sends the same content as a job file under the same key", ("demo",), CONFIG)
def _(daemon: Daemon) -> None:
    start(daemon)
    job = {"key": "k", "steps": NOOP}
    first = submit(daemon, job | {"expressions": True, "output": [
        {"$ref": "/args/a", "$default": {"$cel": "1"}}, {"$literal": DATA[0]}, "${HOME}"]})

    for app in applications(daemon):
        again = app.ask("submit", job=job | {"output": [
            made("ref", "/args/a", made("cel", "1")), made("literal", DATA[0]), "${HOME}"]})
        require(again["id"] == first, again)


@case("data stays data in a client's schedule", ("demo",), CONFIG)
def _(daemon: Daemon) -> None:
    start(daemon)
    for number, app in enumerate(applications(daemon)):
        name = f"yearly-{number}"
        app.ask("schedule_job", name=name, job={
            "steps": NOOP, "args": {"data": DATA, "sum": made("cel", "1 + 1")},
            "output": [DATA, made("ref", "/args")]})

        daemon.stepctl("schedule", "run", name)

        require(output_of_named(daemon, name) == [DATA, {"data": DATA, "sum": 2}], app)


@case("P15: data stays data in a client's outbox on PostgreSQL", ("demo", "postgres"))
def _(daemon: Daemon) -> None:
    drivers = {"c++": "postgres", "python": "psycopg", "node": "pg", "go": "pgx"}
    with Postgres(daemon.build, fsync="off") as server:
        url = server.new_database("shop")
        (daemon.place / "stepd.toml").write_text(
            f'[database.shop]\ndriver = "postgres"\nurl = "{url}"\noutbox = true\n', "utf-8")
        daemon.start()
        server.sql("SET ROLE stepd; CREATE TABLE orders (cart text);"
                   + daemon.stepctl("database", "table", "shop").stdout, "shop")
        for number, app in enumerate(applications(daemon)):
            app.ask("open", driver=drivers[app.language], url=url)
            order = {"name": "shop", "cart": f"cart-{number}", "output": {}}
            job = {"name": f"outbox-{number}", "steps": NOOP}

            app.ask("outbox", **order, job=job | {"output": [
                DATA, made("literal", SECRET), made("cel", "1 + 1")]})

            require(output_of_named(daemon, job["name"]) == [DATA, SECRET, 2], app)
            app.fails("Refused", "bad_reference", "outbox", **order, job=job | {"output": SECRET})
        daemon.stop()


@case("data stays data in the jobs of steps and functions", ("demo",), CONFIG)
def _(daemon: Daemon) -> None:
    shutil.copy(daemon.build / "tests/forwarding.so", daemon.place / "plugins")
    start(daemon)
    commands = WORKERS | ({"golang": [program("functions"), "references", "0"]} if toolchain()
                          else {})
    environment = environment_of(daemon) | {"PYTHONPATH": str(TREE / "sdk/python/src"),
                                            "NODE_PATH": str(NODE_MODULES)}
    kinds = [f"{each}.from_{way}" for each in ("cpp", *commands) for way in ("call", "flow")]

    def forward(kind: str, name: str, profile: Any, wraps: bool) -> str:
        args = {"name": f"{kind}-{name}", "profile": profile, "wraps": wraps}
        return str(submit(daemon, (kind, {"$literal": args})))

    with contextlib.ExitStack() as workers:
        for command in commands.values():
            workers.callback(workers.enter_context(subprocess.Popen(
                command, env=environment, stderr=subprocess.DEVNULL)).kill)
        for kind in (*kinds, "cpp.from_spawn"):
            for name, profile, wraps in (("data", DATA, False), ("wrapped", SECRET, True)):
                forward(kind, name, profile, wraps)
                require(output_of_named(daemon, f"{kind}-{name}") == [profile, 2], kind)

            job = forward(kind, "plain", SECRET, False)
            error = wait_for(f"{kind} fails", lambda: shown(daemon, job)["steps"][0]["error"])
            require_in(["/output/0", "iteral(...)"], json.dumps(error))
            require(not daemon.get(f"/v1/jobs?name={kind}-plain")["jobs"], "a job was sent")
            state = shown(daemon, job)["state"]
            require("flow" not in kind or state in ("running", "waiting"), f"{kind} is {state}")


@case("the manual's example and a copied job of a Python step keep their data in the kit", ())
def _(daemon: Daemon) -> None:
    example, = (block.text for block in blocks_of(TREE / "docs/reference/packages.md")
                if block.heading == "References and data")
    subprocess.run([PYTHON, "-B", "-c", example + """
import copy, pickle, stepd.testing
worker, profile = stepd.Worker(), {"$secret": "bank"}
@worker.step("shop.save", tags={"who": stepd.ref("/args/who")})
def save(profile: dict) -> None: ...
with stepd.testing.TaskKit(worker) as kit:
    job = save.job(profile)
    for each in notify(profile), {**job}, copy.deepcopy(job), pickle.loads(pickle.dumps(job)):
        stepd.Client().submit(each)
    posted, *saved = kit.enqueued
assert posted.job["steps"][0]["args"]["json"] == {"$literal": profile} and posted.job["expressions"]
assert [each.args for each in saved] == [{"profile": profile}] * 3
assert saved[0].job["tags"] == {"who": {"$ref": "/args/who"}}
"""], env=environment_of(daemon) | {"PYTHONPATH": str(TREE / "sdk/python/src")}, check=True)


if __name__ == "__main__":
    sys.exit(main())
