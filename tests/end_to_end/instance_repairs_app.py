"""The classes and the loop of instance_repairs_test.py. Their names sort as class, loop, class."""

from dataclasses import dataclass

from stepd import Flow, Worker, request

worker = Worker()


@worker.instance("app.box")
@dataclass
class Box:
    text: str = ""

    @request
    async def read(self, flow: Flow) -> str:
        return self.text


@worker.workflow("app.tally")
async def tally(flow: Flow, total: int = 0) -> None:
    while True:
        event = await flow.event("add")
        total += event.data
        flow.reply(event, total)


@worker.instance("app.wallet")
@dataclass
class Wallet:
    balance: int = 0

    @request
    async def top_up(self, flow: Flow, cents: int, gate: str = "") -> int:
        if gate:
            await flow.event(gate)
        self.balance += cents
        return self.balance


if __name__ == "__main__":
    worker.run()
