"""The functions of plain_functions_test.py, which serves the step api.call and records its calls.

plain_functions.cjs, ../go/functions/plain.go and ../end_to_end/modules/plain.cpp have the same.
"""

import asyncio
import contextlib
import os

import pydantic
from stepd import Flow, StepFailed, Worker
from stepd.steps import Refused

worker = Worker()
FIELD = "total" if os.environ["VERSION"] == "2" else "cents"
Bill = pydantic.create_model("Bill", **{FIELD: (int, 0)})


def call(flow: Flow, name: str) -> asyncio.Future[object]:
    return flow.run("api.call", name=name)


@worker.step("plain.square")
def square(number: int) -> int:
    if number < 0:
        raise Refused("negative")
    return number * number


@worker.step("plain.quote")
def quote() -> Bill:
    return Bill(**{FIELD: 500})


@worker.workflow("plain.locked")
async def locked(flow: Flow) -> None:
    await call(flow, "lock")
    try:
        await call(flow, "work")
        await flow.event("go")
    finally:
        await call(flow, "unlock")


@worker.workflow("plain.outer")
async def outer(flow: Flow) -> None:
    await call(flow, "open")
    try:
        await flow.workflow(locked)
        await call(flow, "report")
    finally:
        await call(flow, "close")


@worker.workflow("plain.siblings")
async def siblings(flow: Flow, gathers: bool) -> str:
    async def ship() -> None:
        await flow.event("ship")
        await call(flow, "ship")

    holder = asyncio.create_task(locked(flow))
    await (asyncio.gather(holder, ship()) if gathers else ship())
    return "shipped"


@worker.workflow("plain.mails")
async def mails(flow: Flow) -> None:
    for number in range(4):
        with contextlib.suppress(Exception):
            await call(flow, f"mail{number}")


@worker.workflow("plain.stubborn")
async def stubborn(flow: Flow) -> None:
    with contextlib.suppress(BaseException):
        await flow.event("go")
    await call(flow, "ship")


@worker.workflow("plain.forgetful")
async def forgetful(flow: Flow) -> None:
    await call(flow, "charge")
    call(flow, "ship")


@worker.workflow("plain.approval")
async def approval(flow: Flow) -> str:
    await call(flow, "ask")
    for pause in ("1ms", "1ms", "1d"):
        approved = flow.event("approve")
        await asyncio.wait([approved, flow.sleep(pause)], return_when=asyncio.FIRST_COMPLETED)
        if approved.done():
            return (await approved).data
        await call(flow, "remind")
    return "expired"


@worker.workflow("plain.invoice")
async def invoice(flow: Flow) -> None:
    bill = await flow.run(quote)
    await flow.event("go")
    await call(flow, f"charge{getattr(bill, FIELD)}")


@worker.workflow("plain.selector")
async def selector(flow: Flow) -> None:
    names = ["a", "b", "c"]
    pending = [call(flow, name) for name in names]
    while pending:
        index = await flow.next(pending)
        await pending.pop(index)
        await call(flow, f"got-{names.pop(index)}")


@worker.workflow("plain.item")
async def item(flow: Flow, number: int) -> int:
    await call(flow, f"item{number}")
    return number * number


@worker.workflow("plain.window")
async def window(flow: Flow, numbers: list[int]) -> list[int]:
    started, running = [], []
    for number in numbers:
        if len(running) == 2:
            await running.pop(await flow.next(running))
        started.append(flow.workflow(item, number=number))
        running.append(started[-1])
    return await asyncio.gather(*started)


@worker.workflow("plain.items")
async def items(flow: Flow, numbers: list[int]) -> list[int]:
    return await flow.map(item, [{"number": number} for number in numbers], parallel=2)


@worker.workflow("plain.squares")
async def squares(flow: Flow, numbers: list[int]) -> list[int]:
    return await flow.map(square, [{"number": number} for number in numbers])


@worker.workflow("plain.batch")
async def batch(flow: Flow, numbers: list[int]) -> None:
    try:
        await flow.map("api.call", [{"name": f"item{number}"} for number in numbers], parallel=2)
    except StepFailed:
        await call(flow, "caught")
