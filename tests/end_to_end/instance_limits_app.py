"""The worker of instance_limits_test.py. It also has ../clients/instance_classes.py."""

import asyncio
import json
import subprocess
import sys
from dataclasses import dataclass
from typing import Any

from instance_classes import Wallet, order, worker
from stepd import Flow, StepFailed, request
from stepd.steps import Refused


@worker.instance("shop.safe")
@dataclass
class Safe:
    balance: int = 0

    @request
    async def add(self, flow: Flow, cents: int, note: Any = None) -> Any:
        if self.balance + cents < 0:
            raise Refused("no_funds", "the safe is empty")
        self.balance += cents
        return note or self.balance

    @request
    async def stay(self, flow: Flow) -> None:
        await flow.event("go")

    @request
    async def meet_operator(self, flow: Flow, stepctl: list[str]) -> int:
        """An operator sets the state while the only turn runs."""
        if self.balance == 1:
            subprocess.run([*stepctl, "instance", "set", "shop.safe", str(flow.instance),
                            "--state", json.dumps({"balance": 9000}), "--version", "1"],
                           check=True, stdout=sys.stderr)
        self.balance += 10
        return self.balance

    @request
    async def leave_open(self, flow: Flow) -> None:
        """It returns while an operation is open, so the host ends it without a turn."""
        self.balance += 1
        flow.send(Wallet.top_up, str(flow.instance), cents=5)
        asyncio.ensure_future(flow.sleep("1h"))
        await flow.run("api.call", name="open")


@worker.workflow("shop.echo")
async def echo(flow: Flow, note: Any) -> Any:
    return await flow.call(Safe.add, "echo", 1, note)


@worker.workflow("shop.regret")
async def regret(flow: Flow) -> None:
    await flow.options(compensate=flow.compensation(Safe.add, "eve", -10)).call(Safe.add, "eve", 5)
    raise Refused("regretted", "it wants back more than it has given")


@worker.workflow("shop.hurry")
async def hurry(flow: Flow, wallet: str, races: bool) -> str:
    """It stops waiting for a purchase, which is refunded if it succeeds after that."""
    if races:
        refund = flow.compensation(Wallet.top_up, wallet, cents=300)
        buy = flow.options(compensate=refund).call(Wallet.buy, wallet, "lamp", 300)
        await flow.first(buy, flow.event("stop"))
        return "lost"
    try:
        await flow.options(within="3s").workflow(order, wallet=wallet, cents=300)
    except StepFailed as error:
        return error.code
    return "bought"


worker.run()
