"""The worker of function_cleanup_test.py. It runs in the test's folder, also on release 1.4.0."""

import asyncio
import os
from pathlib import Path

from stepd import Flow, StepFailed, Worker
from stepd.steps import Refused

worker = Worker(workflow_cache=0)


def call(flow: Flow, name: str) -> asyncio.Future[object]:
    return flow.options(retry={"initial": "1h", "max": "1h"}).run("api.call", name=name)


@worker.step("app.square")
def square(number: int) -> int:
    return number * number


@worker.workflow("app.locked")
async def locked(flow: Flow, has_bug: bool = False, commits: bool = False) -> None:
    await call(flow, "changed" if os.path.exists("deployed") else "lock")
    if commits:
        flow.commit()
    try:
        await flow.event("go")
    finally:
        if has_bug:
            raise KeyError("owner")
        await call(flow, "unlock")


@worker.workflow("app.slow_turn")
async def slow_turn(flow: Flow) -> None:
    """The turn after its event lasts until the pipe `hold` is closed, and another wait is open."""
    await call(flow, "lock")
    try:
        other = flow.event("never")
        await flow.event("go")
        if os.path.exists("hold"):
            Path("hold").read_bytes()
        await call(flow, "ship")
        await other
    finally:
        await call(flow, "unlock")


@worker.workflow("app.outer")
async def outer(flow: Flow, within: str = "1d") -> None:
    try:
        await flow.options(within=within).workflow(locked)
    except StepFailed as error:
        await call(flow, error.code)
    finally:
        await call(flow, "close")


@worker.workflow("app.raced")
async def raced(flow: Flow) -> None:
    await flow.first(flow.workflow(locked), flow.event("stop"))


@worker.workflow("app.roll_out")
async def roll_out(flow: Flow, parallel: int = 0) -> None:
    names = [f"device{number}" for number in range(20)]
    await call(flow, "drain")
    if parallel:
        await flow.map("api.call", [{"name": name} for name in names], parallel=parallel)
    else:
        await asyncio.gather(*(call(flow, name) for name in names))
    await call(flow, "announce")
    raise Refused("unhealthy")


@worker.workflow("app.squares")
async def squares(flow: Flow, count: int) -> list[int]:
    return await flow.map(square, [{"number": number} for number in range(count)], parallel=100)


worker.run()
