"""What applications from other job queues expect of the process that runs their steps."""

import json
import os
import signal
import sys
import time

sys.dont_write_bytecode = True
from applications import TREE  # noqa: E402
from supervised import Supervised, in_each_language  # noqa: E402
from case import (  # noqa: E402
    case, main, require, require_in, submit, wait_for, wait_for_state,
)
from daemon import Daemon  # noqa: E402

PREFORK = """
import contextvars, decimal, threading, stepd
decimal.getcontext().rounding = decimal.ROUND_HALF_UP
shop = contextvars.ContextVar("shop", default="unset")
shop.set("imported")
worker = stepd.Worker()
@worker.step("app.plain")
def plain() -> list:
    seen = [shop.get(), str(round(decimal.Decimal("2.665"), 2))]
    shop.set("changed")
    decimal.getcontext().rounding = decimal.ROUND_DOWN
    return [*seen, threading.current_thread() is threading.main_thread()]
@worker.step("app.later")
async def later() -> list:
    return plain()
@worker.step("app.hang", timeout=1, retry={"attempts_max": 1})
def hang() -> None:
    try:
        threading.Event().wait()
    finally:
        print("unlocked")
"""
PER_CONTEXT = """
import contextvars, os, sqlite3, stepd
current = contextvars.ContextVar("connection", default=None)
def db():
    if current.get() is None:
        current.set(sqlite3.connect(":memory:", check_same_thread=False))
    return current.get()
imported = db()
worker = stepd.Worker(**{"isolate_context": False} if "SHARES" in os.environ else {})
@worker.step("app.plain")
def plain() -> bool:
    return db() is imported
@worker.step("app.later")
async def later() -> bool:
    return plain()
worker.run()
"""
SENTRY = """
import json, pathlib, sentry_sdk, stepd
class Saved(sentry_sdk.Transport):
    def capture_envelope(self, envelope):
        if "step" in (event := envelope.get_event() or {}).get("tags", {}):
            pathlib.Path("event").write_text(json.dumps([event.get("user"), event["tags"]]))
sentry_sdk.init(transport=Saved())
sentry_sdk.set_tag("region", "eu")
worker = stepd.Worker(retry={"attempts_max": 1})
@worker.step("app.greet")
def greet() -> None:
    sentry_sdk.set_user({"id": "ann"})
    sentry_sdk.get_current_scope().set_tag("plan", "gold")
@worker.step("app.bill")
def bill() -> None:
    raise KeyError("price")
"""
# The step ignores its stop, and only watches the application's flag.
FLAGGED = """
import { appendFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "stepd/worker";
let isLeaving = false;
process.on("SIGTERM", async () => { appendFileSync("notes", "module handled 0\\n"); %s });
export const worker = new Worker({ %s }).step("test.act", async ({ name }) => {
  appendFileSync("notes", `${name} began 1\\n`);
  while (!isLeaving) await sleep(20);
});
if (process.argv[1].endsWith("app.mjs")) await worker.run();
"""
EMBEDDED = {
    "python3": """
from supervised_steps import worker
worker.run()
""",
    "node": 'import("./supervised_steps.mjs").then(({ worker }) => worker.run());',
}
COMMONJS = """
const { Worker } = require("stepd/worker");
exports.worker = async () => new Worker().step("app.echo", (args) => args);
exports.promised = exports.worker();
"""


@case("U7: an application's SIGTERM handler runs after the last call of each process", ())
@in_each_language
def _(test: Supervised) -> None:
    test.write("closes", "")
    test.start("--calls-max 1")
    busy, recycled = test.hold("long"), test.run("short")
    require(test.noted("module", "closed") == recycled, "a replaced process has not closed")
    require(test.notes("module", "numbered")[:2] == [0, 1], "the processes share a number")
    test.run("next")

    for process in test.worker.pid, busy:
        os.kill(process, signal.SIGTERM)
    wait_for("the worker drains", lambda: "draining" in str(test.daemon.get("/v1/workers")))

    require(busy not in test.notes("module", "closing"), "the application closes under its call")
    test.finish("long")
    require(test.worker.wait(60) == 0, "the worker has failed")
    require(test.notes("module", "closed").count(busy) == 1, "the handler has not run once")


@case("U7: run() delays an application's SIGTERM handler until its calls have ended", ())
@in_each_language
def _(test: Supervised) -> None:
    program = test.command.split()[0]
    test.write("closes", "")
    test.write("embedded", EMBEDDED[program])
    test.command = f"{program} embedded"
    test.start()
    process = test.hold("long")

    test.worker.terminate()
    wait_for("the worker drains", lambda: "draining" in str(test.daemon.get("/v1/workers")))

    require(not test.notes("module", "closing"), "the application closes under its call")
    test.finish("long")
    require(test.worker.wait(60) == 0, "the worker has failed")
    require(test.notes("module", "closed") == [process], "the handler has not run once")


@case("U7: a Node step that ends on its application's SIGTERM flag sees that flag", ())
def _(daemon: Daemon) -> None:
    def stop_under_call(name: str, handler: str, options: str) -> None:
        test.write("notes", "")
        test.write("app.mjs", FLAGGED % (handler, options))
        test.start()
        test.hold(name)
        test.stop()
        require(test.notes("module", "handled") == [0], "the handler has not run once")

    daemon.start()
    with Supervised(daemon, "node") as test:
        for program in "node", "node node_modules/stepd/bin/stepd-node.js worker":
            test.command = f"{program} app.mjs"
            for options in "graceMs: 100", "graceMs: 600_000, delaysHandlers: false":
                stop_under_call("flag", "isLeaving = true;", options)
                test.ends("flag", "succeeded", "succeeded")

        stop_under_call("exit", "process.exit(0);", "graceMs: 100")
        ends = wait_for("the call has ended", lambda: [
            each for each in daemon.journal(test.jobs["exit"]) if each["type"] == "call_ended"])
        require(ends[-1]["outcome"] == "interrupted", ends)


@case("U7: errors and timeouts name their call, and a forwarded signal keeps the grace period", ())
@in_each_language
def _(test: Supervised) -> None:
    test.start("--stop-limit 2")
    test.submit("odd", "throw_odd")
    test.hold("late", timeout="1s")
    test.submit("hung", "hang", timeout="1s")
    for name, event in ("odd", "an exception"), ("late", "timed out"), ("hung", "timed out"):
        test.ends(name, "compensated")
        line = f"{event} type=test.act job={test.jobs[name]} step=it attempt=1"
        wait_for(f"the worker prints {line}", lambda: line in test.served())
    wait_for("the log has the place", lambda: "supervised_steps." in test.stepctl("logs", "late"))

    test.hold("long")
    for number in signal.SIGINT, signal.SIGTERM:  # The kernel could merge two equal signals.
        test.worker.send_signal(number)
    wait_for("the worker drains", lambda: "draining" in str(test.daemon.get("/v1/workers")))

    # Without the grace period, the worker's next check would stop the call.
    until = time.monotonic() + 0.3
    while time.monotonic() < until:
        require_in("running", test.stepctl("show", "long"))
    test.finish("long")
    require(test.worker.wait(60) == 0, "the worker has failed")


@case("U10: calls whose process is killed from outside are repeated in separate processes", ())
@in_each_language
def _(test: Supervised) -> None:
    test.start()
    test.hold("a")

    os.kill(test.hold("b"), signal.SIGKILL)

    require(test.noted("a", "began", 2) != test.noted("b", "began", 2), "they share a process")
    for name in "a", "b":
        test.finish(name, "interrupted")


@case("Python steps get a copy of decimal's context, and a single slot is the main thread", ())
def _(daemon: Daemon) -> None:
    daemon.start()
    with Supervised(daemon, "python") as test:
        test.write("app.py", PREFORK)
        test.command = "python3 -m stepd worker app"
        require_in("use --concurrency 1", test.shell(f"{test.command} --raise-at-timeout 2>&1", 1))
        for flags in "", "--concurrency 1 --raise-at-timeout":
            test.start(flags)
            if flags:
                job = wait_for_state(daemon, submit(daemon, ("app.hang", {})), "failed")
                require(job["error"]["code"] == "timed_out", job)
                require_in(["unlocked", "in hang"], test.served())
            for kind in "plain", "later", "plain":
                job = wait_for_state(daemon, submit(daemon, (f"app.{kind}", {})), "succeeded")
                is_main = bool(flags) and kind == "plain"
                require(job["output"] == ["unset", "2.67", is_main], job)
            test.stop()


@case("A15: Python steps share the import's objects only with isolate_context=False", ())
def _(daemon: Daemon) -> None:
    daemon.start()
    with Supervised(daemon, "python") as test:
        test.write("app.py", PER_CONTEXT)
        test.command = "env"
        for arguments, shares in (
                ("python3 app.py", False), ("python3 -m stepd worker app", False),
                ("SHARES=1 python3 app.py", True), ("SHARES=1 python3 -m stepd worker app", True),
                ("SHARES=1 python3 -m stepd worker app --isolate-context", False)):
            test.start(arguments)
            for kind in "plain", "later":
                job = wait_for_state(daemon, submit(daemon, (f"app.{kind}", {})), "succeeded")
                require(job["output"] is shares, job)
            test.stop()


@case("the guide's hook reports to Sentry with the import's tags and no other job's user", ())
def _(daemon: Daemon) -> None:
    hooks = (TREE / "docs/guides/workers.md").read_text("utf-8").split("```python\n")[1]
    with Supervised(daemon, "python") as test:
        daemon.start()
        test.write("app.py", SENTRY + hooks.split("```")[0])
        test.command = "python3 -m stepd worker app"
        test.start()

        wait_for_state(daemon, submit(daemon, ("app.greet", {})), "succeeded")
        job = wait_for_state(daemon, submit(daemon, ("app.bill", {})), "failed")["id"]

        event = json.loads((test.folder / "event").read_text("utf-8"))
        require(event == [None, {"region": "eu", "job": job, "step": "app.bill"}], event)


@case("a CommonJS module exports a promise of its worker, or a function that returns one", ())
def _(daemon: Daemon) -> None:
    daemon.start()
    args = {"large": -2**62 - 1, "list": [2**62 + 1], "text": "a:12345678901234567"}
    with Supervised(daemon, "node") as test:
        test.write("app.cjs", COMMONJS)
        for target in "app.cjs", "app.cjs:promised":
            test.command = f"node node_modules/stepd/bin/stepd-node.js worker {target}"
            test.start()
            job = wait_for_state(daemon, submit(daemon, ("app.echo", args)), "succeeded")
            require(job["output"] == args, job)
            test.stop()


if __name__ == "__main__":
    sys.exit(main())
