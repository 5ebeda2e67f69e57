"""The steps of step_servers_test.py; shop.js has the same. Usage: shop.py PORT"""

import asyncio
import os
import sys
from pathlib import Path
from typing import Any

from stepd.steps import (
    Call, EffectUnknown, Failed, Refused, Retry, Steps, Suspend, TookEffect, TookNoEffect,
)

steps = Steps(token="a long secret")
QUICKLY = {"attempts_max": 2, "initial_ms": 1, "multiplier": 1.23456}


@steps.step("shop.next", title="Add one")
async def following(number: int) -> int:
    return await asyncio.to_thread(lambda: number + 1)


@steps.step("shop.book", retry=QUICKLY)
def book(call: Call, how: str) -> Any:
    if how == "suspend" and call.checkpoint is None:
        raise Suspend(0.01, {"page": 2})
    if how == "retry" and call.attempt == 1:
        raise Retry("busy", after=0.01)
    if how == "crash" and call.attempt == 1:
        raise KeyError("oops")
    if how == "refuse":
        raise Refused("sold_out", "no seat is left", details={"seats": 0})
    if how == "fail":
        raise Failed("torn")
    if how == "nan":
        return float("nan")
    return {"key": call.idempotency_key, "attempt": call.attempt, "checkpoint": call.checkpoint}


@book.compensate
def cancel(call: Call) -> None:
    with open("cancelled", "a", encoding="utf-8") as file:
        file.write(f"{call.execute_key} {call.output['key'] if call.output else 'none'}\n")


@steps.step("shop.pay", retry=QUICKLY)
def pay(call: Call, arrives: bool) -> str:
    if call.attempt == 1:
        raise EffectUnknown("line_cut")
    return "paid again"


@pay.probe
def paid(arrives: bool) -> TookEffect | TookNoEffect:
    return TookEffect("found") if arrives else TookNoEffect()


@steps.step("shop.hold", retry={"attempts_max": 1})
def hold() -> int:
    Path("holding").touch()
    Path("released").read_bytes()  # a FIFO
    return os.getpid()


steps.serve(int(sys.argv[1]))
