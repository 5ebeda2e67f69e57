"""The classes and loops of instance_classes_test.py, which serves the step api.call.

instance_classes.cjs, ../go/functions/instances.go and ../end_to_end/modules/instances.cpp have the
same. VERSION selects a deploy:

    2  The card gets a fee, a field and a method. The loop gets the key `refund`.
    3  The card's field `cents` is renamed to `total`. The loop gets a fee.
    4  The card migrates its renamed field.
"""

import os
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from stepd import Flow, Worker, request
from stepd.steps import Refused

worker = Worker()
VERSION = int(os.environ["VERSION"])
FEE = 30


@dataclass
class Amount:
    cents: int


@dataclass
class Receipt:
    item: str
    balance: int


@worker.instance("shop.wallet")
@dataclass
class Wallet:
    balance: int = 0
    items: list[str] = field(default_factory=list)

    @request
    async def top_up(self, flow: Flow, cents: int) -> int:
        self.balance += cents
        return self.balance

    @request
    async def buy(self, flow: Flow, item: str, cents: int) -> Receipt:
        """It checks the funds last, so that a refusal has a state, a send and a step to drop."""
        self.balance -= cents
        self.items.append(item)
        flow.send(Wallet.top_up, "till", cents=cents)
        await flow.run("api.call", name=item)
        if self.balance < 0:
            raise Refused("no_funds", f"{flow.instance} cannot pay")
        return Receipt(item, self.balance)

    @request
    async def promise(self, flow: Flow, cents: int, millis: int) -> None:
        later = Wallet.top_up.options(delay=timedelta(milliseconds=millis))
        flow.send(later, flow.instance, cents=cents)

    @request
    async def close(self, flow: Flow) -> int:
        flow.clear_state()
        return self.balance


@worker.workflow("shop.order")
async def order(flow: Flow, wallet: str, cents: int) -> int:
    refund = flow.compensation(Wallet.top_up, wallet, cents=cents)
    receipt = await flow.options(compensate=refund).call(Wallet.buy, wallet, "lamp", cents)
    await flow.run("api.call", name="ship")
    return receipt.balance


@dataclass
class FirstCard:
    cents: int = 0

    @request
    async def add(self, flow: Flow, cents: int) -> int:
        self.cents += cents
        return self.cents


@dataclass
class SecondCard:
    cents: int = 0
    visits: int = 0

    @request
    async def add(self, flow: Flow, cents: int) -> int:
        self.cents += cents - FEE
        return self.cents

    @request
    async def visit(self, flow: Flow) -> int:
        self.visits += 1
        return self.visits


@dataclass
class RenamedCard:
    total: int = 0
    visits: int = 0

    @request
    async def add(self, flow: Flow, cents: int) -> int:
        self.total += cents - FEE
        return self.total


@dataclass
class MigratedCard(RenamedCard):
    @staticmethod
    def migrate(state: dict[str, Any]) -> dict[str, Any]:
        return {"total" if name == "cents" else name: value for name, value in state.items()}


worker.instance("shop.pass" if VERSION == 5 else "shop.card")(
    (FirstCard, SecondCard, RenamedCard, MigratedCard)[min(VERSION, 4) - 1])


@worker.workflow("shop.loop")
async def loop(flow: Flow, balance: int = 0) -> None:
    """It neither commits nor catches a failed step."""
    keys = ["top_up", "buy"] if VERSION == 1 else ["top_up", "buy", "refund"]
    while not flow.should_continue:
        event = await flow.event(keys, type=Amount)
        if event.key == "buy":
            await flow.run("api.call", name=f"pay{event.data.cents}")
            balance -= event.data.cents
        else:
            balance += event.data.cents - (FEE if VERSION >= 3 else 0)
        flow.reply(event, balance)
    await flow.continue_as_new(balance=balance)


@worker.workflow("shop.batches")
async def batches(flow: Flow, balance: int = 0) -> None:
    while not flow.should_continue:
        for event in await flow.events("top_up", limit=3, linger="1h", type=Amount):
            balance += event.data.cents
            flow.reply(event, balance)
    await flow.continue_as_new(balance=balance)
