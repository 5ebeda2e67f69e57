"""A subscription as a chain of jobs, one for each month."""

import json
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import Request, urlopen

from stepd import Flow, Worker
from stepd.steps import Call

PRICE = 900
worker = Worker()


@worker.step("billing.charge")
def charge(call: Call, api: str, customer: str, month: int) -> int:
    body = json.dumps({"customer": customer, "month": month, "cents": PRICE}).encode()
    request = Request(f"{api}/charges", body, {"Idempotency-Key": call.idempotency_key})
    with urlopen(request, timeout=30) as response:
        return int(json.load(response)["cents"])


@charge.compensate
def refund(call: Call, api: str, customer: str, month: int) -> None:
    request = Request(f"{api}/charges/{quote(call.execute_key, safe='')}", method="DELETE")
    try:
        urlopen(request, timeout=30).close()
    except HTTPError as error:
        if error.code != 404:
            raise


@worker.workflow("billing.subscription")
async def subscription(flow: Flow, api: str, customer: str, period: str = "30d",
                       id: str = "", month: int = 1, paid: int = 0) -> None:
    id = id or flow.job
    flow.set("id", id)
    flow.set("month", month)
    paid += await flow.run(charge, api=api, customer=customer, month=month)
    flow.set("paid", paid)
    if await flow.event(f"unsubscribe/{id}", timeout=period) is not None:
        flow.set("unsubscribed", True)
        return
    job = subscription.job(api=api, customer=customer, period=period, id=id, month=month + 1,
                           paid=paid)
    await flow.submit(job | {"tags": {"customer": customer}})
