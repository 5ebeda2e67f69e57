"""The class whose state and requests the kept stores have since the schemas 29 and 16."""

from dataclasses import dataclass

from stepd import Flow, Worker, request

worker = Worker()


@worker.instance("shop.wallet")
@dataclass
class Wallet:
    balance: int = 0

    @request
    async def top_up(self, flow: Flow, cents: int) -> int:
        self.balance += cents
        return self.balance


if __name__ == "__main__":
    worker.run()
