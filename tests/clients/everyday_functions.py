"""The worker of everyday_functions_test.py. everyday_functions.cjs has the same functions."""

import asyncio
import gc
import os
import weakref

from stepd import Flow, Worker
from stepd.steps import Suspend

VERSION = int(os.environ["VERSION"])
worker = Worker()
ballast = weakref.WeakSet()
gc.disable()  # An ended function must be freed without a collection.


@worker.step("app.say")
def say(what: str) -> str:
    if what == "never":
        raise Suspend(after=3600)
    return str(len(ballast)) if what == "ballast" else what


@worker.workflow("app.invite")
async def invite(flow: Flow, token: str = "") -> str:
    said = await flow.run(say, what=f"text {VERSION}")
    for _ in range(2):
        await flow.event(flow.outermost_job)
    return said


@worker.workflow("app.remind")
async def remind(flow: Flow) -> None:
    for _ in range(2):
        await flow.sleep(VERSION / 1000)
        await flow.event(flow.outermost_job, timeout=f"{VERSION}d")


@worker.workflow("app.outer")
async def outer(flow: Flow) -> None:
    await flow.workflow(remind)


@worker.workflow("app.swap")
async def swap(flow: Flow) -> None:
    timers = map(flow.sleep, ["1d", "2d"] if VERSION == 1 else ["2d", "1d"])
    await flow.first(flow.event(flow.job, timeout="3d" if VERSION == 1 else None), *timers)


if VERSION == 1:
    @worker.workflow("app.retired")
    async def retired(flow: Flow) -> None:
        await flow.event(flow.job)


@worker.workflow("app.count")
async def count(flow: Flow) -> list[bool | int]:
    votes = 0

    async def listen() -> None:
        nonlocal votes
        while await flow.event("vote"):
            flow.unset(f"vote {votes}")
            votes += 1
            flow.set(f"vote {votes}", "x" * 60_000)

    early = await flow.condition(lambda: votes, timeout="1ms")
    asyncio.create_task(listen())
    return [early, await flow.condition(lambda: votes == 6, timeout="1d"), votes]


@worker.workflow("app.hold")
async def hold(flow: Flow) -> None:
    async def linger() -> None:
        await flow.run(say, what="never")

    ballast.add(data := asyncio.Event())
    asyncio.create_task(linger())
    await flow.event(flow.job)
    data.set()


@worker.workflow("app.throw")
async def throw(flow: Flow) -> None:
    raise KeyError("name")
