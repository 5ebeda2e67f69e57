"""The worker of instance_requests_test.py. It also has ../clients/instance_classes.py."""

import sys
from dataclasses import dataclass

from instance_classes import Wallet, order, worker
from stepd import Flow, Worker, request


@worker.instance("shop.clerk")
@dataclass
class Clerk:
    notes: str = ""

    @request
    async def write(self, flow: Flow, notes: int, reply: int = 0) -> str:
        await flow.run("api.call", name="write")
        flow.send(Wallet.top_up, "till", cents=1)
        self.notes = "n" * notes
        return "r" * reply

    @request
    async def pay(self, flow: Flow, wallet: str, cents: int) -> None:
        self.notes += "paid "
        flow.send(Wallet.top_up, wallet, cents=cents)
        flow.send(Wallet.top_up.options(delay="1ms"), wallet, cents=10 * cents)

    @request
    async def flood(self, flow: Flow) -> None:
        for _ in range(1001):
            flow.send(Wallet.top_up, flow.instance or "", cents=1)

    @request
    async def buy_for(self, flow: Flow, wallet: str) -> None:
        flow.send(Wallet.buy, wallet, "clock", 100)

    @request
    async def order_for(self, flow: Flow, wallet: str) -> int:
        return await flow.workflow(order, wallet=wallet, cents=0)


@worker.workflow("shop.hint")
async def hint(flow: Flow, wallet: str) -> None:
    await flow.send(Wallet.buy, wallet, "book", 100)


@worker.workflow("shop.payday")
async def payday(flow: Flow, wallet: str) -> None:
    await flow.call(Clerk.pay, wallet, wallet, 1)


rival = Worker()


@rival.instance("shop.loop")
@dataclass
class Rival:
    @request
    async def top_up(self, flow: Flow, cents: int) -> int:
        return cents


(rival if sys.argv[1:] == ["rival"] else worker).run()
