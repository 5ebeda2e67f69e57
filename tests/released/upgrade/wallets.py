"""The worker whose instances make_wallets records. Its operations must never change."""

from stepd import Call, Flow, Worker
from stepd.steps import Refused, Retry

# It states no `defaults`, so that only those of a job can give a step 20 attempts.
worker = Worker(grace=0)


@worker.step("shop.charge")
def charge(call: Call, failures: int) -> None:
    if call.attempt <= failures:
        raise Retry("busy", no_effect=True)


@charge.compensate
def refund(failures: int) -> None:
    pass


@worker.workflow("shop.parcel")
async def parcel(flow: Flow) -> list[str]:
    return [event.data for event in await flow.events("item", limit=5, linger="18000d")]


@worker.workflow("shop.wallet")
async def wallet(flow: Flow, items: str = "") -> None:
    while (event := await flow.event(["buy", "reserve", "renew"])).key != "renew":
        if event.data == "yacht":
            flow.reply(event, error=Refused("sold_out", "there is no yacht left"))
            continue
        await flow.run("ledger.write", note=f"{flow.instance} {event.data}")
        await flow.send(parcel, str(flow.instance), "item", event.data)
        items = f"{items} {event.data}".strip()
        flow.reply(event, items)
        if event.key == "buy":
            flow.commit()
    await flow.continue_as_new(items=items)


worker.run()
