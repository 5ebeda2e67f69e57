"""A Python function warns when a race of asyncio can let a later wait win."""

import json
import os
import subprocess
import sys

sys.dont_write_bytecode = True
from applications import PYTHON, TREE  # noqa: E402
from case import case, main, require, submit, wait_for_state  # noqa: E402

ENVIRONMENT = os.environ | {"PYTHONPATH": str(TREE / "sdk/python/src")}
# `use` runs a line of code with the waits `early` and `late`, which end in this order before
# `pause` returns. With arguments, the script runs each in the kit and prints its warnings.
WORKER = [PYTHON, "-B", "-c", """
import asyncio, json, logging, sys, stepd, stepd.testing
worker = stepd.Worker()
@worker.step("python.work")
def work() -> None: ...
async def relay(*futures):
    for each in futures:
        await each
@worker.workflow("python.use")
async def use(flow: stepd.Flow, code: str) -> None:
    names = vars(asyncio) | {"__package__": None, "flow": flow, "relay": relay,
        "late": flow.sleep("2ms"), "early": flow.event("key"), "work": lambda: flow.run(work),
        "pause": lambda: flow.sleep("5ms"), "task": lambda *each: asyncio.create_task(relay(*each)),
        "race": lambda *each: asyncio.wait(each, return_when=asyncio.FIRST_COMPLETED)}
    exec(f"async def line():\\n {code}", names)
    await names["line"]()
    await flow.sleep("1ms")
if not sys.argv[1:]:
    sys.exit(worker.run())
logging.basicConfig(stream=sys.stdout)
for code in sys.argv[1:]:
    kit = stepd.testing.WorkflowKit(worker)
    kit.event("key")
    kit.run(use, code)
    print("END")
"""]
PAUSE = "await pause(); "
TWICE = "await gather(early, late); await race(early, late); await work(); await race(early, late)"
WARNING = "wait.event#1 ended before wait.sleep#1"
GROUP = "async with TaskGroup() as group: it = group.create_task(relay(early)); await work()"
WARNS = [
    f"{GROUP}; {PAUSE}late.done() or it.done()",
    *(PAUSE + each for each in (
        "late.done() or await early", "early.done() and late.done()", "late.result(); await early",
        "late.cancel() or await early", "assert not early.cancel()",
        "watchdog = task(early); await late; watchdog.cancel()")),
    *(f"a, b = {each}(early), {each}(late); {PAUSE}b.done() or a.done()"
      for each in ("task", "create_task", "shield", "gather")),
    TWICE, PAUSE + "await race(early, late, pause())",
    *(f"both = {each}(early), {each}(late); {PAUSE}await race(*both)"
      for each in ("task", "create_task", "shield", "gather")),
    *(f"{PAUSE}await race({each}(early), {each}(late))"
      for each in ("task", "create_task", "shield", "gather")),
    f"kept = task(early); {PAUSE}await race(task(kept), late)",
    f"kept = task(flow.first(early, pause())); {PAUSE}await race(kept, late)",
    PAUSE + "await race(task(task(early)), task(flow.first(late)))",
    PAUSE + "await race(task(wait_for(early, None)), late)",
    f"async def inner(): await gather(early)\n {PAUSE}await race(task(inner()), late)",
    PAUSE + "await race(task(race(early, pause())), late)",
    PAUSE + "await race(task(task(sleep(0), sleep(0), early)), late)",
    PAUSE + "await next(as_completed([task(late), task(early)]))",
    PAUSE + "[await each for each in as_completed([late, task(sleep(0), sleep(0), early)])]",
    PAUSE + "await gather(task(wait([late, task(sleep(0))])), task(*map(sleep, [0] * 9), early))",
]
SILENT = [
    "await race(early, late); late.done() or early.done()",
    *(f"await {each}; {PAUSE}late.done()" for each in (
        "early", "task(early)", "create_task(early)", "gather(early, work())", "shield(early)",
        "gather(task(early), task(work()))", "flow.first(early, pause())", "race(early)")),
    "await wait([early, work(), task(work())]); " + PAUSE + "late.done()",
    f"{GROUP}\n {PAUSE}late.done()",
    PAUSE + "early.cancel(); late.cancel()",
    "ended = [pause() for _ in range(80)]; await gather(*ended); "
    "await gather(*[(await each, task())[1] for each in ended * 35])",
    "await race(early, late)", "[await each for each in as_completed([late, early])]",
    *(PAUSE + each for each in (
        "await gather(late, early)", "await wait([late, early])", "await flow.first(late, early)",
        "it = late; [it := gather(it, sleep(0)) for _ in range(1100)]; await it; await early",
        "await race(late, pause()); await early", "await race(early, task(early))",
        "await task(late); await task(early)", "await gather(task(early), task(late))",
        "await gather(create_task(late), create_task(early))", "await late; await early",
        "await gather(task(late, early), task(late, early))",
        f"a, b = work(), work(); {PAUSE}await early; await late; await gather(task(b), task(a))",
        f"both = task(early, work()), task(late, work()); {PAUSE}await race(*both)")),
]


def kit_logs(*codes: str) -> list[str]:
    return subprocess.check_output([*WORKER, *codes], env=ENVIRONMENT,
                                   text=True).split("END\n")[:-1]


@case("H6: the kit warns once of a race of asyncio that loses the order of waits", ())
def _(_daemon):
    wrong = [(code, log)
             for code, log in zip(WARNS + SILENT, kit_logs(*WARNS, *SILENT), strict=True)
             if not log.count(WARNING) == log.count("ended before") == (code in WARNS)]
    require(not wrong, wrong)


@case("H6: the kit warns of a race with a Future or an Event that the function has already set", ())
def _(_daemon):
    racers = ["it = Future(); early.add_done_callback(it.set_result); " + PAUSE,
              "flag = Event(); early.add_done_callback(lambda _: flag.set()); "
              f"{PAUSE}it = task(flag.wait()); "]
    endings = ["await race(it, late)", "[await each for each in as_completed([late, it])]",
               "await race(it, pause())"]
    logs = kit_logs(*(racer + ending for racer in racers for ending in endings))
    require([log.count("cannot tell which") for log in logs] == 2 * [1, 1, 0], logs)


@case("H6: flow.first warns of a wait that an earlier flow.first has discarded", ())
def _(_daemon):
    [log] = kit_logs("await flow.first(early, late); await flow.first(late, pause())")
    require("wait.sleep#1 cannot win" in log and "flow.sleep_until" in log, log)
    [log] = kit_logs("it = flow.event('none'); [await flow.first(it, pause()) for _ in 'ab']")
    require(log.count("cannot win") == 1, log)


@case("H6: the job's log warns once of a race of asyncio between two ended waits", ("wait",))
def _(daemon):
    daemon.start()
    daemon.ask("POST", "/v1/events", json.dumps({"key": "key"}))
    job = submit(daemon, ("python.use", {"code": TWICE}))
    with subprocess.Popen(WORKER, env=ENVIRONMENT | {"STEPD_SERVER": daemon.server}) as worker:
        try:
            wait_for_state(daemon, job, "succeeded")
        finally:
            worker.kill()

    log = daemon.stepctl("job", "logs", job).stdout
    require(log.count("ended before") == 1 and "use flow.first" in log, log)


if __name__ == "__main__":
    sys.exit(main())
