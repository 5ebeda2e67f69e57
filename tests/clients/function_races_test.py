"""Races in workflow functions whose results arrive in one turn."""

import contextlib
import itertools
import json
import os
import subprocess
import sys
import time

sys.dont_write_bytecode = True
from applications import NODE_MODULES, PYTHON, TREE, require_node_modules  # noqa: E402
from case import (  # noqa: E402
    case, main, require, require_in_time, shown, step, submit, wait_for, wait_for_state,
)
from go_programs import RACE_OPTIONS, program  # noqa: E402
from raw_worker_support import SOON, join  # noqa: E402

WORKERS = {
    "python": [PYTHON, "-B", "-c", """
import asyncio, stepd
worker = stepd.Worker()
@worker.workflow("python.race")
async def race(flow: stepd.Flow) -> None:
    await asyncio.wait([flow.run("shop.hold", n=n) for n in (0, 1)],
                       return_when=asyncio.FIRST_COMPLETED)
worker.run()
"""],
    "node": ["node", "-e", f"""
const {{ Worker }} = require({json.dumps(str(TREE / "sdk/node/lib/worker.js"))});
const worker = new Worker();
worker.workflow("node.race", (flow) =>
  Promise.race([0, 1].map((n) => flow.run("shop.hold", {{ n }}))));
worker.run();
"""],
}

# With an argument, these print what their test kit makes of the events that it lists.
CARTS = {
    "python": [PYTHON, "-B", "-c", """
import contextlib, json, sys, stepd, stepd.testing
worker = stepd.Worker()
@worker.workflow("python.cart")
async def cart(flow: stepd.Flow) -> list[int]:
    seen = []
    while (won := await flow.first(*map(flow.event, ("pay", "add", "remove")))).index:
        seen.append(won.value.data)
    return seen
@worker.workflow("python.decline")
async def decline(flow: stepd.Flow) -> None:
    verdict, _ = map(flow.event, ("verdict", "remark"))
    await verdict
    raise stepd.CallRefused("declined")
@worker.workflow("python.appeal")
async def appeal(flow: stepd.Flow) -> int:
    with contextlib.suppress(stepd.StepFailed):
        await flow.run(decline)
    return (await flow.event("remark")).data
if not sys.argv[1:]:
    sys.exit(worker.run())
kit = stepd.testing.WorkflowKit(worker)
for number, key in enumerate(sys.argv[1:]):
    kit.event(key, number)
print(json.dumps(kit.run(appeal if "verdict" in sys.argv else cart).output))
"""],
    "node": ["node", "-e", f"const lib = {json.dumps(str(TREE / 'sdk/node/lib'))};" + """
const worker = new (require(`${lib}/worker.js`).Worker)();
const cart = worker.workflow("node.cart", async (flow) => {
  for (const seen = []; ;) {
    const won = await flow.first(...["pay", "add", "remove"].map((key) => flow.event(key)));
    if (won.index === 0) return seen;
    seen.push(won.value.data);
  }
});
const decline = worker.workflow("node.decline", async (flow) => {
  await ["verdict", "remark"].map((key) => flow.event(key))[0];
  throw new (require(`${lib}/worker.js`).CallRefused)("declined");
});
const appeal = worker.workflow("node.appeal", async (flow) => {
  await flow.run(decline, {}).catch(() => {});
  return (await flow.event("remark")).data;
});
const chosen = process.argv.includes("verdict") ? appeal : cart;
const kit = new (require(`${lib}/testing.js`).WorkflowKit)(worker);
process.argv.slice(1).forEach((key, number) => kit.event(key, number));
if (process.argv[1]) kit.run(chosen).then(({ output }) => console.log(JSON.stringify(output)));
else worker.run();
"""],
}
SDKS = {"NODE_PATH": str(NODE_MODULES), "PYTHONPATH": str(TREE / "sdk/python/src"),
        "GORACE": RACE_OPTIONS}


@contextlib.contextmanager
def running(daemon, command, stderr=None):
    environment = os.environ | SDKS | {"STEPD_SERVER": daemon.server}
    with subprocess.Popen(command, env=environment, stderr=stderr) as worker:
        try:
            yield
        finally:
            worker.terminate()


def require_output(language, command, keys, output, expected):
    """The language's test kit must agree. Go has none."""
    require(output == expected, (language, output))
    if language != "go":
        in_kit = subprocess.check_output([*command, *keys], env=os.environ | SDKS)
        require(json.loads(in_kit) == expected, (language, in_kit))


def undo_loser(daemon, workers):
    daemon.start()
    steps = join(daemon, {"shop.hold": {"compensate": True, **SOON}})
    for language, command in workers.items():
        with running(daemon, command):
            job = submit(daemon, (f"{language}.race",))
            calls = [steps.take("call"), steps.take("call")]
        for count, call in enumerate(calls, 1):
            steps.answer(call)
            wait_for("it settles", lambda: shown(daemon, job)["children"]["settled"] == count)

        with running(daemon, command):
            undo = steps.take("call")
            steps.answer(undo)
            wait_for_state(daemon, job, "succeeded")

        require((undo["phase"], undo["args"]) == ("compensate", calls[1]["args"]), undo)
        require(not steps.inbox, steps.inbox)


@case("H4 G3: the loser of a race is undone if its result comes with the winner's", ())
def _(daemon):
    require_node_modules()
    undo_loser(daemon, WORKERS)


def fill_cart(daemon, workers):
    def send(numbers):
        for number in numbers:
            daemon.stepctl("event", "send", keys[number], "--data", str(number), "--job", job)

    def is_idle():
        children = daemon.get(f"/v1/jobs/{job}/children")["children"]
        return {"9", "10", "11"} <= {each["key"] for each in children}

    daemon.start()
    keys = ["remove", "add", "remove", "remove", "add", "add", "pay"]
    for language, command in workers.items():
        job = submit(daemon, (f"{language}.cart",))
        send(range(3))
        with running(daemon, command):
            wait_for("the fourth round begins", is_idle)
        send(range(3, 7))
        with running(daemon, command):
            seen = wait_for_state(daemon, job, "succeeded")["output"]

        require_output(language, command, keys, seen, [*range(6)])


@case("E12 E13 H2 H6: a loop over first sees all events in order and replays so", ("wait",))
def _(daemon):
    require_node_modules()
    fill_cart(daemon, CARTS)


def appeal(daemon, workers):
    daemon.start()
    keys = ["verdict", "remark"]
    for language, command in workers.items():
        for number, key in enumerate(keys):
            daemon.stepctl("event", "send", key, "--data", str(number))
        with running(daemon, command):
            job = wait_for_state(daemon, submit(daemon, (f"{language}.appeal",)), "succeeded")

        require_output(language, command, keys, job["output"], 1)


@case("E12 H6: a function gets the event that its failed operation has not taken", ("wait",))
def _(daemon):
    require_node_modules()
    appeal(daemon, CARTS)


# With an argument, these are a bad deploy, whose function throws before its first operation.
APPROVALS = {
    "python": [PYTHON, "-B", "-c", """
import sys, stepd
worker = stepd.Worker()
@worker.workflow("python.approve")
async def approve(flow: stepd.Flow) -> None:
    assert not sys.argv[1:]
    verdict = flow.event("verdict")
    await flow.run("shop.hold")
    await verdict
worker.run()
"""],
    "node": ["node", "-e", f"const lib = {json.dumps(str(TREE / 'sdk/node/lib'))};" + """
const worker = new (require(`${lib}/worker.js`).Worker)();
worker.workflow("node.approve", async (flow) => {
  if (process.argv[1]) throw new TypeError("a bad deploy");
  const verdict = flow.event("verdict");
  await flow.run("shop.hold");
  await verdict;
});
worker.run();
"""],
}


def return_verdict(daemon, workers):
    def wait_for_results(count):
        wait_for("it settles", lambda: shown(daemon, job)["children"]["settled"] == count)

    daemon.start()
    steps = join(daemon, {"shop.hold": SOON})
    for (language, command), fails in itertools.product(workers.items(), (False, True)):
        with running(daemon, command):
            job = submit(daemon, (f"{language}.approve",))
            hold = steps.take("call")
        if fails:
            steps.answer(hold, "refused", code="declined")
            wait_for_results(1)
        daemon.stepctl("event", "send", "verdict")
        wait_for_results(1 + fails)

        with running(daemon, command if fails else [*command, "bad"], subprocess.DEVNULL):
            if not fails:
                wait_for("a retry throws", lambda: shown(daemon, job)["steps"][0]["attempts"] > 1)
                daemon.stepctl("job", "cancel", job)
                steps.take("stop")
                steps.answer(hold, "cancelled")
            wait_for_state(daemon, job, "failed" if fails else "cancelled")

        wait_for_state(daemon, submit(daemon, ("wait.event", {"key": "verdict"})), "succeeded")


@case("E12: an event returns if a bad deploy or a failure keeps it from its function", ("wait",))
def _(daemon):
    require_node_modules()
    return_verdict(daemon, APPROVALS)


def in_go():
    return {"go": [program("functions"), "events", "100"]}


@case("H4 G3 E12 E13: a race in Go undoes its loser and sees all events in order", ("wait",))
def _(daemon):
    for story in undo_loser, fill_cart, appeal:
        story(daemon, in_go())
        daemon.stop()


@case("E12: a Go function's event returns after a bad deploy or a failure", ("wait",))
def _(daemon):
    return_verdict(daemon, in_go())


TIMED = [PYTHON, "-B", "-c", """
import stepd
worker = stepd.Worker()
@worker.workflow("python.timed")
async def timed(flow: stepd.Flow, key: str) -> None:
    if key == "race":
        await flow.first(flow.run("shop.hold", n=0), flow.event(key))
        await flow.event(key)
        return
    if key == "caught":
        work = flow.run("shop.hold", n=0)
        await flow.event(key)
        try:
            await work
        except Exception:
            return
    other = flow.event("second") if key == "both" else None
    await flow.event(key)
    if other:
        await other
    if key == "twice":
        await flow.event(key)
    if key == "work":
        try:
            await flow.run("shop.hold", n=1)
        except Exception:
            pass
worker.run()
"""]
NODE_TIMED = ["node", "-e", f"const lib = {json.dumps(str(TREE / 'sdk/node/lib'))};" + """
const worker = new (require(`${lib}/worker.js`).Worker)();
worker.workflow("node.timed", async (flow, { key }) => {
  const work = flow.run("shop.hold", { n: 0 });
  if (key === "node race") return (await flow.first(work, flow.event(key))).index;
  await flow.event(key);
  await work.catch(() => {});
});
worker.run();
"""]


@case("E14: an event that came in time beats the timeout around a function without a worker",
      ("wait",))
def _(daemon):
    def start(key):
        it = step("it", "node.timed" if "node" in key else "python.timed", {"key": key})
        block = {"id": "block", "steps": [{"id": "in", "steps": [it]} if "nested" in key else it],
                 "timeout": "12s", "output": "in time",
                 "catch": {"codes": ["timed_out"], "in_doubt": True, "output": "too late"}}
        return json.loads(daemon.ask("POST", "/v1/jobs", json.dumps({"steps": [block]}))[1])["id"]

    def send(*keys):
        for key in keys:
            daemon.ask("POST", "/v1/events", json.dumps({"key": key}))

    def outputs(*keys):
        return {wait_for_state(daemon, jobs[key], "succeeded")["output"] for key in keys}

    def waits(key, reason="waiting_for_event"):
        return reason in json.dumps(daemon.get(f"/v1/jobs/{jobs[key]}/why"))

    require_node_modules()
    daemon.start()
    steps = join(daemon, {"shop.hold": SOON})
    timely = ("plain", "nested", "twice", "race", "node race")
    late = ("both", "work", "caught", "node caught")
    working = {"race", "caught", "node race", "node caught"}
    with running(daemon, TIMED), running(daemon, NODE_TIMED):
        wait_for("both are offered", lambda: all(
            daemon.ask("GET", f"/v1/step-types/{each}.timed")[0] < 400 for each in WORKERS))
        limit = time.monotonic() + 11.5
        jobs = {key: start(key) for key in (*timely, *late, "never", "nested never")}
        losers = [steps.take("call") for _ in working]
        wait_for("all wait", lambda: all(map(waits, jobs.keys() - working)), 60, 0.2)
    all_over = time.monotonic() + 12.5
    send(*timely, *late, "twice", "race")
    require_in_time(time.monotonic() < limit, "the early events are late")
    wait_for("the timeouts have passed", lambda: time.monotonic() > all_over)
    wait_for("the functions without an event have timed out, and wait for their clean-up",
             lambda: waits("never", "cleaning_up") and waits("nested never", "cleaning_up"))
    wait_for("why explains the wait beyond the timeout", lambda: "its timeout has passed" in
             daemon.stepctl("job", "why", jobs["plain"]).stdout, 60, 0.2)
    send("second")
    for _ in losers:
        steps.take("stop")
    for loser in losers:
        steps.answer(loser, "retry")

    log = daemon.place / "worker.log"
    with log.open("wb") as stderr, running(daemon, TIMED, stderr), running(daemon, NODE_TIMED):
        require(outputs(*timely) == {"in time"}, [outputs(key) for key in timely])
        require(outputs(*late) == {"too late"}, [outputs(key) for key in late])
        require(outputs("never", "nested never") == {"too late"}, "a function without an event")

    said = log.read_text("utf-8")
    require("has timed out: shop.hold#1 did not succeed" in said and "history" not in said, said)
    require(not steps.inbox, steps.inbox)
    require("second" in [each["key"] for each in daemon.get("/v1/events")["events"]
                         if not each["given_to"]], "the late event is used up")


if __name__ == "__main__":
    sys.exit(main())
