"""The classes of python_instances_test.py. A line with `type: ignore` must fail in mypy."""

from dataclasses import dataclass, field
from datetime import timedelta
from decimal import Decimal
from typing import assert_type
from uuid import UUID, uuid4

import python_flow_shop as shop
import stepd
from python_flow_shop import Receipt, charge, reserve
from stepd import Flow, Sent, TypedEvent, request
from stepd.steps import Refused
from stepd.testing import WorkflowKit

worker = stepd.Worker()
worker.include(shop.worker)


@worker.instance("shop.wallet")
@dataclass
class Wallet:
    balance: int = 0
    receipts: list[Receipt] = field(default_factory=list)
    number: UUID = field(default_factory=uuid4)

    @request
    async def top_up(self, flow: Flow, cents: int) -> int:
        self.balance += cents
        if self.balance < 0:
            raise Refused("no_funds", f"{flow.instance} cannot pay")
        return self.balance

    @request
    async def buy(self, flow: Flow, id: int, cents: int = 1) -> Receipt:
        flow.send(Wallet.top_up, "till", cents)
        await flow.send(Wallet.close.options(delay=timedelta(days=1)), flow.instance)
        await flow.options(id=str(self.number)).run(reserve, id)
        self.receipts.append(await flow.run(charge, id))
        await self.top_up(flow, -cents)
        return self.receipts[-1]

    @request
    async def close(self, flow: Flow) -> Wallet:
        flow.clear_state()
        return self


@worker.workflow("shop.transfer")
async def transfer(flow: Flow, cents: int) -> Decimal:
    refund = flow.compensation(Wallet.top_up, "ada", cents)
    await flow.options(compensate=refund).call(Wallet.top_up, "ada", -cents)
    await flow.send(Wallet.top_up, "till", 0)
    return (await flow.call(Wallet.buy, "bob", id=1, cents=-cents)).amount


async def types(flow: Flow, client: stepd.Client, other: stepd.AsyncClient,
                kit: WorkflowKit) -> None:
    assert_type(await flow.call(Wallet.buy, "ada", id=1), Receipt)
    assert_type(client.send(Wallet.top_up.options(id="a"), "ada", 5), Sent[int])
    assert_type(client.reply(client.send(Wallet.buy, "ada", 1), wait=5), Receipt)
    assert_type(client.call(Wallet.buy.options(wait=5), "ada", id=1), Receipt)
    assert_type(client.instance(Wallet, "ada"), Wallet)
    assert_type(await other.reply(await other.send(Wallet.buy, "ada", 1)), Receipt)
    assert_type(await other.call(Wallet.top_up, "ada", cents=1), int)
    assert_type(await other.instance(Wallet, "ada"), Wallet)
    assert_type(await Wallet().top_up(flow, 1), int)
    assert_type(kit.run(Wallet.buy, "ada", 1).output, Receipt)
    assert_type(kit.fail_each(Wallet.buy, "ada", 1)[0].state(Wallet, "ada"), Wallet)
    assert_type((await flow.event(["a", "b"], type=Receipt)).data, Receipt)
    assert_type(await flow.event("a", 5, type=int), TypedEvent[int] | None)
    assert_type(await flow.events("a", limit=5, type=list[int]), list[TypedEvent[list[int]]])
    await flow.event(["a", "b"], type={"a": int, "b": Receipt})
    client.reply(client.send(function="shop.wallet", instance="ada", key="buy", id="a")["id"])

    flow.send(Wallet.top_up, "ada", cents="5")  # type: ignore
    await flow.call(Wallet.top_up, "ada", euros=5)  # type: ignore
    flow.compensation(Wallet.top_up, "ada")  # type: ignore
    client.send(Wallet.top_up, cents=5)  # type: ignore
    client.call(Wallet.top_up.options(id="a"), "ada", "5")  # type: ignore
    await other.send(Wallet.top_up, "ada", 5, id="a")  # type: ignore
    await other.call(Wallet.top_up, "ada")  # type: ignore
    kit.run(Wallet.top_up, "ada", "5")  # type: ignore
