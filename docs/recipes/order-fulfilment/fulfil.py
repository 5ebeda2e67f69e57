"""The workflow of order.yaml as a function."""

import asyncio
from typing import Any

from stepd import Flow, StepFailed, Worker
from stepd.steps import Refused

worker = Worker()


async def pay(flow: Flow, account: str, card: str | None) -> Any:
    if card is not None:
        try:
            return await flow.run("payment.charge", card=card)
        except StepFailed as error:
            if error.code != "declined":
                raise
    return await flow.run("payment.invoice", account=account)


@worker.workflow("shop.fulfil")
async def fulfil(flow: Flow, account: str, total: int, lines: list[dict[str, str]],
                 card: str | None = None) -> dict[str, str]:
    if total > 10000:
        approval = await flow.event(f"approval/{flow.first_job}", timeout="3d")
        if approval is None or not approval.data["ok"]:
            raise Refused("rejected" if approval else "timed_out")
    await asyncio.gather(*(flow.run("stock.reserve", sku=line["sku"]) for line in lines))
    payment = await pay(flow, account, card)
    for poll in range(100):
        parcel = await flow.run("carrier.status", account=account, poll=poll)
        if parcel["status"] == "sent":
            return {"paid_by": payment["method"]}
        await flow.sleep("1s")
    raise Refused("not_sent")
