"""The wallet of lasting_instances_test.py, which wallet_app.mjs and modules/wallet.cpp repeat.

A request has the fields `do` and `ledger`. The steps append their calls to that file.
"""

import os
from pathlib import Path

from stepd import Flow, StepFailed, Worker
from stepd.steps import Call, Refused

worker = Worker(workflow_cache=int(os.environ.get("WALLET_CACHE", 100)))
#: The old version neither commits nor continues.
VERSION = os.environ.get("WALLET_VERSION")


def record(ledger: str, line: str) -> None:
    with open(ledger, "a", encoding="utf-8") as file:
        file.write(line + "\n")


@worker.step("wallet.charge")
def charge(call: Call, ledger: str, item: str) -> None:
    if Path(f"{ledger}.{item}").exists():
        raise Refused("declined", f"{item} is declined")
    record(ledger, f"charge {item} {call.idempotency_key}")


@charge.compensate
def refund(ledger: str, item: str) -> None:
    record(ledger, f"refund {item}")


@worker.workflow("wallet.wallet")
async def wallet(flow: Flow, balance: int = 0) -> int:
    while VERSION == "old" or not flow.should_continue:
        event = await flow.event("request")
        do, ledger = event.data["do"], event.data["ledger"]
        if do == "close":
            return balance
        if do == "hand_over":
            break
        try:
            await flow.run(charge, ledger, event.id)
        except StepFailed as error:
            flow.reply(event, error=error)
            continue
        if do == "twice":
            await flow.run(charge, ledger, f"{event.id}-2")
        if do == "hang":
            await flow.event("go")
        balance += 1
        flow.reply(event, balance)
        if VERSION != "old":
            flow.commit()
        if do == "fail":
            flow.reply("uncommitted", balance)
            raise Refused("closed", "the wallet is closed")
        if do == "bug":
            raise ValueError("a bug")
    await flow.continue_as_new(balance=balance)


@worker.workflow("wallet.nested")
async def nested(flow: Flow) -> int:
    return await flow.workflow(wallet)


@worker.workflow("wallet.lock")
async def lock(flow: Flow, waiting: str = "") -> None:
    """Its successor answers the event that it has read."""
    if waiting:
        await flow.event("release")
        return flow.reply(waiting, "granted")
    await flow.continue_as_new(waiting=(await flow.event("acquire")).id)


@worker.workflow("wallet.racing")
async def racing(flow: Flow, ledger: str) -> None:
    """It commits while one charge is open."""
    await flow.run(charge, ledger, "before")
    later = flow.run(charge, ledger, "open")
    flow.commit()
    await later
    raise Refused("closed")


@worker.workflow("wallet.batches")
async def batches(flow: Flow, balance: int = 0) -> None:
    """It opens its next wait before it charges, so its end finds a wait that is open or unread."""
    wait = flow.events(["request", "go"], limit=2)
    while True:
        batch, wait = await wait, flow.events(["request", "go"], limit=2)
        for event in batch:
            await flow.run(charge, event.data["ledger"], event.id)
            balance += 1
            flow.reply(event, balance)
        flow.commit()
        if batch[-1].data["do"] == "hand_over":
            await flow.continue_as_new(balance=balance)


@worker.workflow("wallet.early")
async def early(flow: Flow, ledger: str) -> list[object]:
    """It reads its first event only after a charge."""
    first = flow.event("early")
    await flow.event("go")
    await flow.run(charge, ledger, "early")
    return [event and event.data for event in (await first, await flow.event("early", "1ms"))]


if __name__ == "__main__":
    worker.run()
