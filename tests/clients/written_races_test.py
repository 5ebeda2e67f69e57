"""However a function writes its race, the earlier operation wins, or the job's log warns."""

import itertools
import json
import os
import subprocess
import sys

sys.dont_write_bytecode = True
from applications import PYTHON, TREE, require_node_modules  # noqa: E402
from case import case, main, require, step, submit, wait_for_state  # noqa: E402
from function_races_test import SDKS, running  # noqa: E402

# `use` returns the value of some code. With an argument, a worker runs each program of its input
# in the kit, and prints that value and the warnings.
WORKERS = {
    "python": [PYTHON, "-B", "-c", """
import asyncio, json, logging.handlers, sys, stepd, stepd.testing
from asyncio import *
worker = stepd.Worker()
@worker.step("python.work")
def work() -> None: ...
@worker.workflow("python.child")
async def child(flow: stepd.Flow, time: str) -> None:
    await flow.sleep(time)
def task(*futures, then=lambda: None):
    async def relay():
        for each in futures:
            await each
        then()
    return create_task(relay())
def copy(future):
    made = get_running_loop().create_future()
    future.add_done_callback(made.set_result)
    return made
def bare(future):
    future.add_done_callback((made := Future()).set_result)
    return made
class Flag(Event):
    def __init__(self, future, *more):
        super().__init__()
        async def watch():
            await future
            self.set()
            for each in more:
                await each
        self.task = create_task(watch())
    def racer(self):
        return create_task(self.wait())
async def by_wait(racers):
    done, _ = await wait(racers, return_when=FIRST_COMPLETED)
    return next(each for each in racers if each in done)
async def by_callbacks(racers):
    queue = Queue()
    for each in racers:
        each.add_done_callback(queue.put_nowait)
    return await queue.get()
async def by_tasks(racers):
    winner = Future()
    for each in racers:
        task(each, then=lambda each=each: winner.done() or winner.set_result(each))
    return await winner
async def by_variable(racers):
    seen = []
    await gather(*(task(each, then=lambda each=each: seen.append(each)) for each in racers))
    return seen[0]
@worker.workflow("python.use")
async def use(flow: stepd.Flow, code: str) -> bool:
    exec(f"async def line(flow):\\n {code}", globals(), names := {})
    return await names["line"](flow)
if not sys.argv[1:]:
    sys.exit(worker.run())
logging.root.addHandler(log := logging.handlers.BufferingHandler(1000))
for code in json.load(sys.stdin):
    kit = stepd.testing.WorkflowKit(worker)
    kit.event("key")
    print(json.dumps([kit.run(use, code).output, [each.getMessage() for each in log.buffer]]))
    log.flush()
"""],
    "node": ["node", "-e", f"const lib = {json.dumps(str(TREE / 'sdk/node/lib'))};" + """
const worker = new (require(`${lib}/worker.js`).Worker)();
const work = worker.define("node.work", () => {});
const child = worker.workflow("node.child", (flow, { time }) => flow.sleep(time));
const gather = (...promises) => Promise.all(promises);
const task = async (...promises) => { for (const each of promises) await each; };
const copy = (promise) => new Promise((resolve) => promise.then(resolve));
function Flag(promise, ...more) {
  let isSet = false;
  const watch = async () => {
    await promise;
    isSet = true;
    for (const each of more) await each;
  };
  return { task: watch(), is_set: () => isSet, racer: () => new Promise((end) => isSet && end()) };
}
const by_wait = (racers) => Promise.race(racers.map((each) => each.then(() => [each])));
const by_callbacks = (racers) => new Promise((_, reject) => {
  for (const each of racers) each.finally(() => reject([each]));
}).catch((winner) => winner);
const by_tasks = (racers) => ({ then: (resolve) => racers.forEach(async (each) => {
  await each;
  resolve([each]);
}) });
async function by_variable(racers, seen = []) {
  await Promise.all(racers.map((each) => each.then(() => seen.push(each))));
  return seen;
}
const use = worker.workflow("node.use", (flow, { code }) =>
  eval(`async (early, late, pause, a, b, x, y) => { ${code} }`)());
if (!process.argv[1]) worker.run();
else (async () => {
  for (const code of JSON.parse(require("node:fs").readFileSync(0))) {
    const kit = new (require(`${lib}/testing.js`).WorkflowKit)(worker);
    kit.event("key");
    const { output, warnings } = await kit.run(use, { code });
    console.log(JSON.stringify([output, warnings]));
  }
})();
"""],
}
START = "early = {}; late = {}; pause = flow.sleep('1s'); "
WAITS = START.format("flow.event('key')", "flow.sleep('2ms')")
CHILD = {"python": "flow.run(child, '%dms')", "node": "flow.run(child, { time: '%dms' })"}
RACES = ["by_wait", "by_callbacks", "by_tasks", "by_variable"]
RACERS = ["%s", "task(%s)", "copy(%s)", "gather(%s, early)", "task(task(), task(), gather(%s))",
          "task(%s, early)"]
WITHOUT_RACE = [
    "await late; await early", "await gather(late, early)", "await flow.first(late, early)",
    "await task(late, early); await task(early)", "await gather(task(early), task(late))",
    "await gather(task(late), task(late)); await early", "await gather(task(), task(early))",
    "await gather(gather(late, pause), gather(early, late)); await early",
    "a = flow.run(work); b = flow.run(work); await gather(a, b); await gather(task(b), task(a))",
]
# These start before the waits end.
IN_BACKGROUND = [
    "await gather(task(early, pause), task(late, pause))", "await gather(task(early), task(late))",
    "await task(late); await pause; await early", "x = Flag(early); await late; await pause",
    "await gather(task(late), task(pause)); await early",
    "x = task(late, flow.sleep('1h')); await pause; await flow.first(flow.sleep('1h'), early)",
]


def ending(language, race, order="[b, a]"):
    return f"return (await {race}({order})){'[0]' if language == 'node' else ''} == a"


def races(language):
    """Each program returns whether the earlier racer has won."""
    for race, early, late in itertools.product(RACES, RACERS, RACERS):
        racers = f"a = {early % 'early'}; b = {late % 'late'}; "
        for middle in racers + "await pause; ", "await pause; " + racers:
            for order in "[a, b]", "[b, a]":
                yield WAITS + middle + ending(language, race, order)
    for race in RACES:
        for start in (START.format("flow.run(work)", "flow.sleep('2ms')"),
                      START.format(CHILD[language] % 1, CHILD[language] % 2),
                      WAITS + "await late; await pause; "):
            yield start + "a = early; b = late; await pause; " + ending(language, race)
        yield (WAITS + "await pause; b = task(pause, late); a = task(pause, early); "
               + ending(language, race))
    yield WAITS + "await pause; await late; return 0 == 1"
    if language == "node":
        yield WAITS + "await pause; a = await Promise.race([late, true]); await early; return a"
        for middle in ("b = task(0, late); await late; a = task(early); ",
                       "await pause; a = gather(early, 1); b = late; "):
            yield (WAITS + middle + "return new Promise((end) => "
                   "[b, a].map((each) => each.then(() => end(each == a))))")


def races_of_stored_results(language):
    """Background code stores a result in a form that does not show when it arrived."""
    step_first = START.format("flow.run(work)", "flow.sleep('2ms')")
    for start, race in itertools.product((WAITS, step_first), RACES):
        choice = ending(language, race).replace("return", "a =")
        for watcher in ("Flag(late)", "Flag(late, pause)", "Flag(late, flow.sleep('1h'))",
                        "await flow.sleep('5ms'); y = Flag(late)",
                        "Flag(late); await pause; await y.task"):
            yield (f"{start}y = {watcher}; await pause; a = early; b = y.racer(); {choice}; "
                   "await y.task; return a")
        for later in "b = late", "b = y.racer()":
            yield (f"{start}x = Flag(early); y = Flag({'pause' if 'late' in later else 'late'}); "
                   f"await pause; {later}; a = x.racer(); {choice}; await x.task; return a")
        if language == "python":
            forms = "%s", "bare(%s)", "task(bare(%s))", "Task(wait([%s]))"
            for early, late in itertools.product(forms, forms):
                racers = f"a = {early % 'early'}; b = {late % 'late'}; "
                for middle in racers + "await pause; ", "await pause; " + racers:
                    yield start + middle + ending(language, race)
    for middle in ("x = 0", "x = Flag(early)", "x = Flag(early, flow.sleep('1h'))",
                   "x = Flag(early); a = gather(x.task, y.task)"):
        yield f"{WAITS}y = Flag(late); {middle}; await pause; return y.is_set() == 0"
    for middle in ("await pause; await y.task", "await gather(y.task, pause)",
                   "await pause; await flow.first(early, flow.sleep('1h'))"):
        yield f"{WAITS}y = Flag(late); {middle}; return y.is_set() == 0"
    for start, then in itertools.product(
            (WAITS, START.format(CHILD[language] % 1, CHILD[language] % 2)),
            ("flow.sleep('5ms')", "flow.sleep('1h')")):
        for cleanup in "", "await y.task; ", "await gather(x.task, y.task); ":
            yield (f"{start}x = Flag(early, {then}); y = Flag(late, {then}); await pause; "
                   f"a = y.is_set(); {cleanup}return a == 0")
    if language == "python":
        yield (f"{WAITS}x, y = (Flag(each, flow.sleep('5ms')) for each in (early, late)); "
               "stop = task(pause, then=lambda: [x.task.cancel(), y.task.cancel()]); "
               "await gather(x.task, y.task, stop); return not y.is_set()")
        yield (WAITS + "x = Task(flow.first(early, flow.sleep('1h'))); y = Flag(late); "
               "await pause; return not y.is_set()")
        yield (WAITS + "await pause; a = task(wait([gather(early), task()])); b = late; "
               + ending(language, "by_wait"))
    yield WAITS + "x = task(pause, early); await late; return 0 == 1"
    yield WAITS + "a = task(pause, early); b = late; " + ending(language, "by_wait")
    for racer in RACERS[:3]:
        yield (f"a = {racer % 'flow.run(work)'}; await flow.run(work); await flow.run(work); "
               "y = Flag(flow.sleep('2ms')); await flow.sleep('1s'); return y.is_set() == 0")
    yield f"{WAITS}{9 * 'x = Flag(early); '}y = Flag(late); await pause; return y.is_set() == 0"


def in_kit(language, programs):
    lines = subprocess.check_output([*WORKERS[language], "kit"], input=json.dumps(programs),
                                    env=os.environ | SDKS, text=True).splitlines()
    for code, (output, warnings) in zip(programs, map(json.loads, lines), strict=True):
        yield code, output, any(" ended before " in each or " ended earlier" in each
                                for each in warnings)


@case("H6: in the kit, a later operation wins no race of any form without a warning", ())
def _(_daemon):
    require_node_modules()
    for language in WORKERS:
        programs = [*races(language), *races_of_stored_results(language)]
        lost = {code: warns for code, has_won, warns in in_kit(language, programs) if not has_won}
        silent = [code for code, warns in lost.items() if not warns]
        require(len(lost) > 100 and not silent, (language, len(lost), len(silent), silent[:9]))


@case("H6: the kit does not warn of an order that cannot decide a race among waits", ())
def _(_daemon):
    require_node_modules()
    for language in WORKERS:
        programs = [f"{WAITS}await pause; {each}; await early; await late; return 1 == 1"
                    for each in WITHOUT_RACE]
        programs += [f"{WAITS}{each}; return 1 == 1" for each in IN_BACKGROUND]
        if language == "node":
            programs.append("a = async () => { await flow.sleep('1s'); return flow.run(work); }; "
                            "await a(); await a(); return true")
        programs += [WAITS + "a = early; b = late; " + ending(language, each) for each in RACES]
        wrong = [code for code, output, warns in in_kit(language, programs) if warns or not output]
        require(not wrong, (language, wrong))


@case("H6: the job's log warns once of a race by callbacks between two ended waits", ("wait",))
def _(daemon):
    require_node_modules()
    daemon.start()
    for language, command in WORKERS.items():
        daemon.ask("POST", "/v1/events", json.dumps({"key": "key"}))
        code = "a = flow.event('key'); await a; b = flow.sleep('1ms'); await b; "
        job = submit(daemon, (f"{language}.use", {"code": code + ending(language, "by_callbacks")}))
        with running(daemon, command):
            wait_for_state(daemon, job, "succeeded")

        log = daemon.stepctl("job", "logs", job).stdout
        require(log.count("wait.event#1 ended before wait.sleep#1, but concurrent code") == 1, log)


@case("H6: the job's log warns if a function polls or ignores an ended wait", ("wait",))
def _(daemon):
    require_node_modules()
    daemon.start()
    pause = 2 * "await flow.sleep('1ms'); "
    start = f"a = flow.event('key'); {pause}b = flow.sleep('1ms'); {pause}"
    programs = {"python": {"b.done(); await a": "polling does not keep that order",
                           "await by_wait([task(), b]); await a": "cannot tell which"},
                "node": {"await Promise.race([b, 1]); await a": "cannot tell which"}}
    for language, command in WORKERS.items():
        with running(daemon, command):
            for code, warning in (programs[language] | {"await b": "never awaits it"}).items():
                daemon.ask("POST", "/v1/events", json.dumps({"key": "key"}))
                job = submit(daemon, (f"{language}.use", {"code": f"{start}{code}; return 1 == 1"}))
                wait_for_state(daemon, job, "succeeded")
                log = daemon.stepctl("job", "logs", job).stdout
                require(log.count(warning) == 1, (code, log))


@case("H6: the job's log warns of a race with a result that background code has stored", ("wait",))
def _(daemon):
    require_node_modules()
    daemon.start()
    start = "a = flow.event('key'); " + 2 * "await flow.sleep('1ms'); " + "b = flow.sleep('1ms'); "
    pause = 2 * "await flow.sleep('2ms'); "
    for language, command in WORKERS.items():
        race = ending(language, "by_callbacks")
        programs = [f"y = Flag(b); {pause}b = y.racer(); {race}",
                    f"x = Flag(a); y = Flag(b); {pause}return y.is_set()"]
        if language == "python":
            programs.append(f"b = bare(b); {pause}{race}")
        with running(daemon, command):
            for code in programs:
                daemon.ask("POST", "/v1/events", json.dumps({"key": "key"}))
                job = submit(daemon, (f"{language}.use", {"code": start + code}))
                wait_for_state(daemon, job, "succeeded")
                log = daemon.stepctl("job", "logs", job).stdout
                require(log.count("but background code does not keep that order") == 1, (code, log))


@case("H6 H12: a rerun repeats the warning of a race that it has kept", ("wait",))
def _(daemon):
    require_node_modules()
    daemon.start()
    start = "a = flow.sleep('1ms'); await a; b = flow.sleep('1ms'); await b; "
    code = f"{start}await by_callbacks([b, a]); {2 * 'await flow.run(work); '}return 1 == 1"
    for language, command in WORKERS.items():
        job = submit(daemon, {"steps": [step("it", f"{language}.use", {"code": code})]})
        with running(daemon, command):
            wait_for_state(daemon, job, "succeeded")
            job = daemon.stepctl("-q", "job", "rerun", job, "--from", "it[3]").stdout.strip()
            wait_for_state(daemon, job, "succeeded")

        log = daemon.stepctl("job", "logs", job).stdout
        require(log.count("this rerun has kept, wait.sleep#1 ended before wait.sleep#2") == 1, log)


if __name__ == "__main__":
    sys.exit(main())
