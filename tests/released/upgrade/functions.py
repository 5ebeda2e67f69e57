"""The worker whose histories make_functions records. Its operations must never change.

A job's call at the point `stop`, in the phase `phase`, is open when the release stops.
functions.mjs, functions.go and functions.cpp have the same functions.
"""

import asyncio
import os

from stepd import Call, Flow, StepFailed, Worker
from stepd.steps import Refused

# A replay compares arguments, so the SDK must encode these values as the release did.
VALUES = {"text": 'Zoë "订单"', "$ref": [1.5, 2.0, 2**53 + 1, None, True]}
FOREVER = "18000d"
worker = Worker(grace=0)


def entry(plan, point, data=None, branch=""):
    return {"note": f"{plan['name']}{branch} {point}", "data": data,
            "hold": plan["phase"] if point == plan["stop"] else ""}


def write(flow, *details, **more):
    return flow.run("ledger.write", **entry(*details, **more))


@worker.step("python.key")
async def key(call: Call, stop: str) -> str:
    if stop == "worker" and "HOLDS" in os.environ:
        print("held", call.idempotency_key, flush=True)
        await asyncio.Event().wait()
    return call.idempotency_key


@worker.step("python.refuse")
def refuse() -> None:
    raise Refused("declined")


@worker.workflow("python.part")
async def part(flow: Flow, **plan: str) -> str:
    await write(flow, plan, "before_inner")
    return (await write(flow, plan, "inner"))["note"]


@worker.workflow("python.whole")
async def whole(flow: Flow, **plan: str) -> str:
    drawn = [str(flow.uuid()), flow.random(), flow.now().isoformat()]
    await write(flow, plan, "first", [drawn, VALUES])
    own_key = await flow.run(key, stop=plan["stop"])
    revert = flow.compensation("ledger.write", **entry(plan, "revert"))
    await write(flow.options(id="named", retry={"attempts_max": 5}, timeout=60, compensate=revert),
                plan, "named", own_key)
    await flow.sleep(0.001)
    await asyncio.gather(write(flow, plan, "left", branch="-left"), write(flow, plan, "right"))
    try:
        await flow.run(refuse)
    except StepFailed as error:
        await write(flow, plan, "caught", [error.code, error.operation])
    inner = await flow.workflow(part, **plan)
    await write(flow, plan, "patched", flow.patched("patch"))
    winner = await flow.first(flow.sleep(FOREVER), flow.event(plan["name"], FOREVER))
    message = await flow.publish("released.done", {"name": plan["name"]})
    await write(flow, plan, "last", [drawn, str(flow.uuid()), winner.value.data, message])
    if plan["end"] == "fail":
        raise Refused("gave_up")
    return inner


worker.run()
