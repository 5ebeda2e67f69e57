"""The worker of instance_storm.py. It runs in the storm's folder, where it writes the ledger.

Each VERSION adds a field to the wallet, and changes how `points` are calculated.
"""

import asyncio
import json
import os
from dataclasses import dataclass, field, make_dataclass

from stepd import Call, Flow, Worker, request
from stepd.steps import Refused

worker = Worker()
VERSION, HOST = int(os.environ["VERSION"]), os.environ["HOST"]


def write(**line: object) -> None:
    with open("ledger", "a", encoding="utf-8") as ledger:
        ledger.write(json.dumps(line) + "\n")


@worker.step("bank.record")
async def record(call: Call, wallet: str, position: int, memo: str, cents: int) -> None:
    """A file `hold-HOST` keeps the calls of that host's worker running."""
    is_held = os.path.exists(f"hold-{HOST}")
    write(key=call.execute_key, wallet=wallet, position=position, memo=memo, cents=cents,
          held=is_held)
    await asyncio.sleep(cents % 20 / 1000)
    while is_held and os.path.exists(f"hold-{HOST}"):
        await asyncio.sleep(0.02)


@record.compensate
def erase(call: Call, wallet: str, position: int, memo: str, cents: int) -> None:
    write(key=call.execute_key, undone=True)


@dataclass
class Account:
    balance: int = 0
    points: int = 0
    entries: list[tuple[str, int, int]] = field(default_factory=list)  # memo, cents and version

    @request
    async def book(self, flow: Flow, memo: str, cents: int) -> int:
        await flow.run(record, flow.instance, len(self.entries), memo, cents)
        self.balance += cents
        self.points += VERSION * abs(cents)
        self.entries.append((memo, cents, VERSION))
        if flow.instance == "closed":
            raise Refused("closed")
        if memo.endswith("debit") and self.balance < 0:
            raise Refused("no_funds")
        return self.balance

    @request
    async def give(self, flow: Flow, memo: str, target: str, cents: int) -> int:
        credit = Wallet.book.options(delay="100ms") if cents % 3 == 0 else Wallet.book
        flow.send(credit, target, f"{memo}/credit", cents)
        return await self.book(flow, f"{memo}/debit", -cents)


Wallet = worker.instance("bank.wallet")(make_dataclass(
    "Wallet", [(f"since_{each}", int, each) for each in range(1, VERSION + 1)], bases=(Account,)))


@worker.workflow("bank.transfer")
async def transfer(flow: Flow, memo: str, source: str, target: str, cents: int) -> int:
    refund = flow.compensation(Wallet.book, source, f"{memo}/refund", cents)
    left = await flow.options(compensate=refund).call(Wallet.book, source, f"{memo}/debit", -cents)
    reclaim = flow.compensation(Wallet.book, target, f"{memo}/reclaim", -cents)
    await flow.options(compensate=reclaim).call(Wallet.book, target, f"{memo}/credit", cents)
    return left
