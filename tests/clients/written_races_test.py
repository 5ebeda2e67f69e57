"""A race written in Python or JavaScript follows that language, and causes no warning."""

import itertools
import json
import os
import subprocess
import sys

sys.dont_write_bytecode = True
from applications import PYTHON, TREE, require_node_modules  # noqa: E402
from case import case, main, require, submit, wait_for_state  # noqa: E402
from function_races_test import SDKS, running  # noqa: E402

# `use` returns the value of some code. With an argument, a worker runs each program of its input
# in the kit, and prints that value and the warnings.
WORKERS = {
    "python": [PYTHON, "-B", "-c", """
import asyncio, json, sys, stepd, stepd.testing
from asyncio import *
worker = stepd.Worker()
@worker.step("python.refuse")
def refuse() -> None:
    raise stepd.CallRefused("none_left")
async def listen(flow, key):
    while await flow.event(key):
        flow.set(key, True)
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
for code in json.load(sys.stdin):
    kit = stepd.testing.WorkflowKit(worker)
    kit.event("key")
    ran = kit.run(use, code)
    print(json.dumps([ran.output, ran.warnings]))
"""],
    "node": ["node", "-e", f"const lib = {json.dumps(str(TREE / 'sdk/node/lib'))};" + """
const worker = new (require(`${lib}/worker.js`).Worker)();
const refuse = worker.define("node.refuse", () => {
  throw new (require(`${lib}/worker.js`).CallRefused)("none_left");
});
const listen = async (flow, key) => { while (await flow.event(key)) flow.set(key, true); };
const gather = (...promises) => Promise.all(promises);
const task = async (...promises) => { for (const each of promises) await each; };
const copy = (promise) => new Promise((resolve) => promise.then(resolve));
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
  eval(`async (early, late, pause, a, b) => { ${code} }`)());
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
WAITS = "early = flow.event('key'); late = flow.sleep('2ms'); pause = flow.sleep('1s'); "
PAUSE = 2 * "await flow.sleep('1ms'); "
RACERS = list(itertools.product(["%s", "task(%s)", "copy(%s)", "gather(%s)"], repeat=2))
# Release 1.1 has chosen these winners for the pairs of RACERS, so recorded histories need them.
WINNERS = {
    "python": {
        "by_wait": "bbbbbbbbbbbbbbbb",
        # From Python 3.12 on, a gather of futures that have ended is done at once, in any release.
        "by_callbacks": "baabbaabbaabbaab",
        "by_tasks": "bbbbbbbbbbbbbbbb",
        "by_variable": "bbbbbbbbbbbbbbbb",
    },
    "node": {
        "by_wait": "baaabaaabaaabaaa",
        "by_callbacks": "baaabaaabaaabaaa",
        "by_tasks": "bbbbbbbbbbbbbbbb",
        "by_variable": "baaabaaabaaabaaa",
    },
}


def in_kit(language, programs):
    lines = subprocess.check_output([*WORKERS[language], "kit"], input=json.dumps(programs),
                                    env=os.environ | SDKS, text=True).splitlines()
    return [json.loads(line) for line in lines]


def winners_of(language, race, start):
    ending = f"return (await {race}([b, a])){'[0]' if language == 'node' else ''} == a"
    runs = in_kit(language, [f"{start}a = {a % 'early'}; b = {b % 'late'}; {ending}"
                             for a, b in RACERS])
    require(not any(warnings for _, warnings in runs), (language, race, runs))
    return "".join("a" if output else "b" for output, _ in runs)


@case("H2 H6: a written race has the same winner as in release 1.1", ())
def _(_daemon):
    require_node_modules()
    for language, races in WINNERS.items():
        for race, of_ended in races.items():
            found = [winners_of(language, race, WAITS + each) for each in ("", "await pause; ")]
            require(found == ["a" * len(RACERS), of_ended], (language, race, found))


@case("H6: flow.first warns of a wait that an earlier flow.first has discarded", ())
def _(_daemon):
    code = WAITS + "await flow.first(early, late); await flow.first(late, pause); return True"
    [(_, [warning])] = in_kit("python", [code])
    require("wait.sleep#1 cannot win" in warning and "flow.sleep_until" in warning, warning)


@case("H6: background tasks cause a warning only if their error is never awaited", ("wait",))
def _(daemon):
    def warnings_of(code):
        for key in "add", "coupon", "pay":
            daemon.ask("POST", "/v1/events", json.dumps({"key": key}))
        job = submit(daemon, (f"{language}.use", {"code": f"{code}; return 1 == 1"}))
        wait_for_state(daemon, job, "succeeded")
        return [each for each in daemon.get(f"/v1/jobs/{job}/logs")["lines"]
                if each["level"] in ("warning", "error")]

    require_node_modules()
    daemon.start()
    for language, command in WORKERS.items():
        settle = {"python": "await gather(%s, return_exceptions=True)",
                  "node": "await Promise.allSettled([%s])"}[language]
        listens = ("task(listen(flow, 'add')); task(listen(flow, 'coupon')); "
                   f"task(flow.sleep('1ms')); {PAUSE}await flow.event('pay')")
        fails = f"a = flow.run(refuse); b = task(a); {settle % 'a'}; {PAUSE}"
        with running(daemon, command):
            found = [warnings_of(each) for each in (listens, fails + settle % "b", fails + "0")]

        require([*map(len, found)] == [0, 0, 1] and "none_left" in str(found), (language, found))


if __name__ == "__main__":
    sys.exit(main())
