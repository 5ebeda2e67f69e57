"""A function uses up only the events that its code reads, in the daemon and in the test kits."""

import json
import os
import subprocess
import sys

sys.dont_write_bytecode = True
from applications import PYTHON, TREE, require_node_modules  # noqa: E402
from case import (  # noqa: E402
    case, main, require, require_in, step, submit, wait_for, wait_for_state,
)
from function_races_test import SDKS, running  # noqa: E402
from raw_worker_support import SOON, join  # noqa: E402

# `use` runs a line of code with the waits `early` and `late`, whose events arrive in this order.
# `probe` then returns whether the late event is available. With an argument, they run in the kit.
WORKERS = {
    "python": [PYTHON, "-B", "-c", """
import asyncio, contextlib, json, sys, stepd, stepd.testing
worker = stepd.Worker()
@worker.workflow("python.fail")
async def fail(flow: stepd.Flow) -> None:
    await flow.sleep("1ms")
    raise stepd.CallRefused("declined")
@worker.workflow("python.use")
async def use(flow: stepd.Flow, key: str, code: str) -> None:
    names = vars(asyncio) | {"__package__": None,
        "flow": flow, "fail": fail, "early": flow.event(key + "early"), "late": flow.event(key),
        "race": lambda *each: asyncio.wait(each, return_when=asyncio.FIRST_COMPLETED)}
    exec(f"async def line():\\n {code}", names)
    await names["line"]()
    await flow.sleep("1ms")
@worker.workflow("python.probe")
async def probe(flow: stepd.Flow, key: str, code: str) -> bool:
    with contextlib.suppress(stepd.StepFailed):
        await flow.run(use, key, code)
    return bool(await flow.event(key, "1ms"))
@worker.workflow("python.review")
async def review(flow: stepd.Flow, again: bool = False) -> int:
    verdict = flow.event("verdict")
    await flow.sleep("1ms")
    await flow.sleep(f"{1 + int(flow.random() * 20)}ms")
    await (flow.event("verdict") if again else flow.run("shop.hold"))
    return (await verdict).data
if not sys.argv[1:]:
    sys.exit(worker.run())
for code in sys.argv[1:]:
    kit = stepd.testing.WorkflowKit(worker)
    kit.event("kearly")
    kit.event("k")
    print(json.dumps(kit.run(probe, "k", code).output))
"""],
    "node": ["node", "-e", f"const lib = {json.dumps(str(TREE / 'sdk/node/lib'))};" + """
const { CallRefused, Worker } = require(`${lib}/worker.js`);
const worker = new Worker();
const [all, allSettled, any, race] = ["all", "allSettled", "any", "race"]
  .map((name) => Promise[name].bind(Promise));
const fail = worker.workflow("node.fail", async (flow) => {
  await flow.sleep("1ms");
  throw new CallRefused("declined");
});
const use = worker.workflow("node.use", async (flow, { key, code }) => {
  const [early, late] = [flow.event(`${key}early`), flow.event(key)];
  await eval(`async () => { ${code} }`)();
  await flow.sleep("1ms");
});
const probe = worker.workflow("node.probe", async (flow, args) => {
  await flow.run(use, args).catch(() => {});
  return Boolean(await flow.event(args.key, "1ms"));
});
worker.workflow("node.review", async (flow, { again }) => {
  const verdict = flow.event("verdict");
  await flow.sleep("1ms");
  await flow.sleep(`${1 + Math.floor(flow.random() * 20)}ms`);
  await (again ? flow.event("verdict") : flow.run("shop.hold"));
  return (await verdict).data;
});
if (!process.argv[1]) worker.run();
(async (before) => {
  for (const code of process.argv.slice(1)) {
    const kit = new (require(`${lib}/testing.js`).WorkflowKit)(worker);
    for (const key of ["kearly", "k"]) kit.event(key);
    console.log(JSON.stringify((await kit.run(probe, { key: "k", code })).output));
  }
  require("node:assert").deepEqual(Object.getOwnPropertyDescriptors(Promise), before);
})(Object.getOwnPropertyDescriptors(Promise));
"""],
}
PAUSE = "await flow.sleep('1ms'); "
READS_LOSER = PAUSE + "await flow.first(early, late); await late"
READS_CANCELLED = PAUSE + "late.cancel(); await gather(late, return_exceptions=True)"
LATE_LOSERS = [f"await Promise.race([early, {each}])"
               for each in ("late.then(() => 1)", "late.finally(() => {})", "(async () => late)()",
                            "(async () => (await late).data)()", "all([late.then(() => 1), early])")
               ] + [f"const it = late.then(() => 1); {PAUSE}await Promise.race([early, it])",
                    PAUSE + "await race([early, late].map(async (each) => each))"]
LATE_WINNERS = [PAUSE + f"await race({each}); await early" for each in (
    "[late, early]", "[late, early].map(async (each) => (await each).data)")] + [
    "const first = flow.sleep('1ms'); await first; const next = flow.sleep('1ms'); await next; "
    "await late; await Promise.any([next, first.then(() => 1)])"]
UNREAD = {
    "both": ["await early", "await flow.run(fail); await late", "await flow.first(early, late)",
             PAUSE + "await flow.first(late, early)", READS_LOSER],
    "python": [
        "await gather(late, flow.run(fail))", PAUSE + "await gather(late, flow.run(fail))",
        "await gather(create_task(late), flow.run(fail))", "create_task(late)",
        PAUSE + "late.cancel()", f"task = create_task(late); {PAUSE}task.cancel()",
        PAUSE + "_ = late.cancel()", PAUSE + "[each.cancel() for each in (early, late)]",
        "await race(early, late)", "await race(create_task(early), create_task(late))",
        "assert not late.done()", "await next(as_completed([early, late]))",
        "await race(early, gather(late))", "await gather(shield(late), flow.run(fail))",
        "async with TaskGroup() as group: [*map(group.create_task, (late, flow.run(fail)))]"],
    "node": [
        "await Promise.all([late, flow.run(fail)])", "Promise.all([late])",
        "await Promise.race([late, early])", PAUSE + "await Promise.race([early, late])",
        "await Promise.any(new Set([early, late]))", "await Promise.race([early, late].values())",
        "await Promise.race([early, Promise.all([late])])", "late.catch(() => {})",
        "await Promise.race([early, late].map((each) => Promise.resolve(each)))",
        "const { resolve } = Promise; Promise.resolve = (each) => resolve.call(Promise, each); "
        "const it = race([early, late]); Promise.resolve = resolve; await it",
        "await race([late, early])", PAUSE + "await any([early, late])", "race([late])",
        "await all([late, flow.run(fail)])", "await race([all([early]), allSettled([late])])",
        "await race(function* () { yield flow.sleep('1h'); yield late; yield early; }())",
        "await new Promise((resolve) => [early, late].forEach((each) => each.then(resolve)))"],
}
READ = {
    "both": ["await late", PAUSE + "await late", "await late; await flow.run(fail)",
             "await flow.first(late, flow.sleep('1h'))", PAUSE + "await flow.first(late)",
             "await late; await flow.first(early, late)",
             f"await late; {PAUSE}await flow.first(early, late)"],
    "python": [
        "await gather(early, late)", PAUSE + "await gather(late, return_exceptions=True)",
        "await race(late)", PAUSE + "await race(early, late)", "await wait([create_task(late)])",
        "await create_task(late)", f"task = create_task(late); {PAUSE}await task",
        PAUSE + "assert late.done()", PAUSE + "late.result()", "late.add_done_callback(id)",
        "await shield(late)", "await next(as_completed([late]))", "await wait_for(late, None)",
        "await gather(gather(shield(late)))", f"both = gather(early, late); {PAUSE}await both",
        "await race(gather(late))", PAUSE + "await shield(late)", READS_CANCELLED,
        PAUSE + "await next(as_completed([late]))",
        "async with TaskGroup() as group: group.create_task(late)"],
    "node": [
        "(await Promise.all([early, late])).pop()", "await Promise.allSettled([late])",
        "await Promise.race([late])", *LATE_WINNERS, PAUSE + "await all([late, early])",
        "await Promise.race([late, early]); await late", "await Promise.all([late].values())",
        "await Promise.any([Promise.race([Promise.all([late, late])])])", "return late",
        "late.then(() => {})", "late.finally(() => {})", "for await (const _ of [late]);",
        "await new Promise((resolve) => resolve(late))", "return Promise.all([late])",
        "await Promise.all(function* () { yield late; }())", "await Promise.resolve(late)",
        "await late.catch(() => {})", "await race([late])", *LATE_LOSERS,
        "await allSettled([late, flow.run(fail)])", "late.then(console.assert.bind(console))",
        "await all(function* () { yield early.then(() => flow.sleep('1ms')); yield late; }())",
        "await new Promise((done) => { flow.sleep('1ms'); Promise.resolve(late).then(done) })",
        "await new Promise((resolve) => { resolve(); late.then(resolve).then(() => {}) })",
        "await (class extends Promise {}).all([late, flow.run(fail).catch(() => {})])",
        "await race([new Promise((_, fail) => Promise.resolve(late).then(fail))]).catch(() => {})",
        "await all([Object.assign(Promise.resolve(), { then: late.then.bind(late) }), "
        "flow.sleep('1ms')])",
        "const { resolve } = Promise; Promise.resolve = resolve; await all([late, flow.sleep(1)])",
        "const it = Proxy.revocable({}, {}), both = all([late, it.proxy, flow.sleep('1ms')]); "
        "it.revoke(); await both",
        "let stop; await Promise.race([late, new Promise((done) => (stop = done))]); stop()",
        f"const it = late.then(() => 1); await Promise.race([early, it]); {PAUSE}await it"],
}


def send(daemon, key, **fields):
    daemon.ask("POST", "/v1/events", json.dumps({"key": key, **fields}))


def available(daemon):
    return [each["data"] for each in daemon.get("/v1/events")["events"] if not each["given_to"]]


@case("E12 H6: only the events that a function's code reads are used up", ("wait",))
def _(daemon):
    require_node_modules()
    daemon.start()
    for language, command in WORKERS.items():
        expected = (dict.fromkeys(UNREAD["both"] + UNREAD[language], True)
                    | dict.fromkeys(READ["both"] + READ[language], False))
        lines = subprocess.check_output([*command, *expected], env=os.environ | SDKS).splitlines()
        jobs = []
        for number, code in enumerate(expected):
            send(daemon, (key := f"{language}{number}") + "early")
            send(daemon, key)
            jobs.append(submit(daemon, (f"{language}.probe", {"key": key, "code": code})))
        with running(daemon, command):
            outputs = [wait_for_state(daemon, job, "succeeded")["output"] for job in jobs]

        wrong = [(code, output, line)
                 for code, output, line in zip(expected, outputs, lines, strict=True)
                 if not expected[code] == output == json.loads(line)]
        require(not wrong, (language, wrong))

    daemon.stop()
    log = daemon.log.read_text("utf-8")
    require(log.count("#2 after it lost flow.first") == len(WORKERS), "only READS_LOSER warns")


@case("E12: a Node.js function runs with a frozen Promise and then uses up a loser's event")
def _(_daemon):
    require_node_modules()
    *node, script = WORKERS["node"]
    lines = subprocess.check_output(
        [*node, "Object.freeze(Promise);" + script, "await race([early, late])", "await early"],
        env=os.environ | SDKS, text=True).split()
    require(lines == ["false", "true"], lines)


@case("E12: two copies of the Node.js package in one process both return a loser's event")
def _(_daemon):
    require_node_modules()
    *node, script = WORKERS["node"]
    copy = "{" + script.replace('require("node:assert")', "//") + """}
        for (const file in require.cache) delete require.cache[file];"""
    lines = subprocess.check_output([*node, 2 * copy, "await race([early, late])"],
                                    env=os.environ | SDKS, text=True).split()
    require(lines == ["true", "true"], lines)


@case("E12 H12: an unread event returns after a restart, and a rerun waits for it again", ("wait",))
def _(daemon):
    def start(**args):
        return submit(daemon, {"steps": [step("it", f"{language}.review", args)]})

    def rerun(job):
        return daemon.stepctl("-q", "job", "rerun", job, "--from", "it[3]").stdout.strip()

    def end(job, outcome):
        steps.answer(steps.take("call"), outcome)
        return wait_for_state(daemon, job, "failed" if outcome == "refused" else outcome)["output"]

    require_node_modules()
    daemon.start()
    for language, command in WORKERS.items():
        send(daemon, "verdict", data=1)
        with running(daemon, command, subprocess.DEVNULL):
            job = start(again=True)
            wait_for("the second wait warns", lambda job=job: "holds one that is unread" in
                     daemon.stepctl("job", "logs", job).stdout)
            wait_for("it is recorded", lambda job=job: "event verdict (it[3])" in
                     daemon.stepctl("job", "show", job).stdout)
        daemon.kill()
        daemon.start()
        daemon.stepctl("job", "cancel", job, "--force")
        wait_for_state(daemon, job, "cancelled")
        require(1 in available(daemon), language)

        steps = join(daemon, {"shop.hold": SOON})
        # No other job can take an event that names its job, so the rerun keeps that.
        send(daemon, "verdict", data=2, job=(named := start()))
        wait_for_state(daemon, submit(daemon, ("wait.event", {"key": "verdict"})), "succeeded")
        with running(daemon, command):
            end(named, "refused")
            require(end(job := rerun(named), "succeeded") == 2, language)
            require("lose a race" not in daemon.stepctl("job", "logs", job).stdout, language)

            send(daemon, "verdict", data=3)
            end(job := start(), "refused")
            end(job := rerun(job), "refused")
            require(3 in available(daemon), language)
            require_in('can lose a race to "wait.sleep#', daemon.stepctl("job", "logs", job).stdout)
            require(end(rerun(job), "succeeded") == 3 and 3 not in available(daemon), language)


@case("E12 H12: a rerun is refused if it cannot tell whether an expired event was read", ("wait",),
      config='[retention]\nevents = "1s"\n')
def _(daemon):
    daemon.start()
    steps = join(daemon, {"shop.hold": SOON})
    with running(daemon, WORKERS["python"]):
        job = submit(daemon, {"delay": "1d", "steps": [step("it", "python.review")]})
        send(daemon, "verdict", data=1, job=job)
        daemon.stepctl("job", "retry", job)
        steps.answer(steps.take("call"), "succeeded")
        wait_for_state(daemon, job, "succeeded")

    # A rerun is accepted until the event has been removed.
    wait_for("the rerun is refused", lambda: "has expired, and may have returned unread" in
             daemon.stepctl("job", "rerun", job, "--from", "it[3]", check=False).stderr,
             interval=0.5)


@case("E12: why names the event of a wait that has succeeded before a rollback", ("wait",))
def _(daemon):
    daemon.start()
    for key, more in ("plain", {}), ("nested", {"for_each": [1]}):
        send(daemon, key)
        job = submit(daemon, {"steps": [
            step("one", "wait.event", {"key": key}, **more),
            step("two", "wait.event", {"key": "never", "timeout": "1ms"}, after=["one"])]})
        wait_for_state(daemon, job, "failed")
        require_in(f'the event "{key}"', daemon.stepctl("job", "why", job).stdout)


if __name__ == "__main__":
    sys.exit(main())
