"""The worker of function_endings_test.py. It runs in the test's folder.

Each call appends to the file `ledger`. It is refused while a file `refuse-WHAT` exists.
"""

import asyncio
import json
import os

from stepd import Call, Flow, Worker
from stepd.steps import Refused

worker = Worker(workflow_cache=0)


def perform(call: Call, what: str, data: str = "") -> str:
    if os.path.exists(f"refuse-{what}"):
        raise Refused("closed")
    with open("ledger", "a", encoding="utf-8") as file:
        file.write(json.dumps({"what": what, "data": data, "key": call.idempotency_key}) + "\n")
    return data


act = worker.step("app.act")(perform)
book = worker.step("app.book")(perform)


@book.compensate
def unbook(call: Call, what: str, data: str = "") -> None:
    perform(call, f"un{what}")


@worker.workflow("app.locked")
async def locked(flow: Flow, end: str) -> str:
    if os.path.exists("deployed"):
        flow.defer(act, what="added")
    flow.defer(act, what="notice")
    if end == "at_once":
        raise Refused("early")
    await flow.run(book, what="book")
    flow.defer(book, what="unlock", data=str(os.path.exists("deployed")))
    if end == "wait":
        await flow.event("go")
    if end == "fail":
        raise Refused("late")
    return end


@worker.workflow("app.changed")
async def changed(flow: Flow, change: str) -> None:
    is_old = not os.path.exists("deployed")
    has_fee = is_old and change != "defer" and flow.patched("fee")
    if is_old and change == "defer":
        flow.defer(act, what="removed")
    data = {"revert": str(has_fee), "random": os.urandom(8).hex()}.get(change, "")
    await flow.options(id="charge").run(act, what="charge", data=data)
    await flow.event(change)
    flow.defer(act, what="later")


@worker.workflow("app.outer")
async def outer(flow: Flow) -> None:
    await flow.workflow(locked, end="return")
    await flow.run(act, what="next")
    raise Refused("outer")


@worker.workflow("app.think")
async def think(flow: Flow) -> None:
    await flow.run(act, what="think")


@worker.workflow("app.agent")
async def agent(flow: Flow) -> list[str]:
    flow.defer(act, what="notice")
    is_new = os.path.exists("deployed") and flow.patched("late")
    await flow.workflow(think)
    await flow.first(flow.sleep(0.001), flow.sleep("1h"))
    return [await flow.run(act, what=what, data=f"{flow.uuid()} {flow.now()} {flow.job} {is_new}")
            for what in "abcd"]


@worker.workflow("app.overlap")
async def overlap(flow: Flow, beside: str) -> None:
    await flow.run(act, what="first")
    approval = flow.event("go")
    await flow.run(act, what="second")
    for result in await asyncio.gather(flow.run(beside, what="beside"), flow.run(act, what="last"),
                                       return_exceptions=True):
        if isinstance(result, BaseException):
            raise result
    await approval


@worker.workflow("app.payroll")
async def payroll(flow: Flow) -> None:
    async def pay(who: str) -> None:
        await flow.event(who)
        await flow.options(id=who).run(act, what=who, data=str(flow.now()))
        for _ in range(2):
            await flow.run(act, what=who)

    await asyncio.gather(pay("ann"), pay("bob"))


worker.run()
