"""An order as a saga: if a step fails for good, stepd undoes the steps before it."""

import logging

import stepd
from stepd.steps import Refused

worker = stepd.Worker()


@worker.step("my_app.charge")
def charge(call: stepd.Call, item: str) -> str:
    """A step may be called again after a crash, so give its key to the payment service."""
    logging.info("charged for %s with the key %s", item, call.idempotency_key)
    return f"receipt for {item}"


@charge.compensate
def refund(call: stepd.Call, item: str) -> None:
    """It is also called if the charge may have failed, and must then succeed."""
    logging.info("refunded the charge with the key %s for %s", call.execute_key, item)


@worker.step("my_app.ship")
def ship(item: str) -> None:
    """Refused is permanent. After any other exception, stepd retries the step."""
    if item == "unicorn":
        raise Refused("sold_out", f"there is no {item} left")
    logging.info("shipped %s", item)


@worker.workflow("my_app.order")
async def order(flow: stepd.Flow, item: str) -> str:
    receipt = await flow.run(charge, item=item)
    await flow.run(ship, item=item)
    return receipt
