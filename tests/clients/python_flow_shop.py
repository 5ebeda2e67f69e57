"""The workflow functions of python_flow_test.py. A line with `type: ignore` must fail in mypy."""

import asyncio
from dataclasses import dataclass
from datetime import timedelta
from decimal import Decimal
from typing import assert_type

import stepd
from stepd import Call, Event, Flow, StepFailed, Winner
from stepd.steps import Refused

worker = stepd.Worker()
#: What the steps and their compensations have done.
effects: list[str] = []


@dataclass
class Receipt:
    order: int
    amount: Decimal


@worker.step("shop.reserve")
def reserve(order: int) -> None:
    effects.append(f"reserve {order}")


@reserve.compensate
def release(order: int) -> None:
    effects.append(f"release {order}")


@worker.step("shop.charge")
async def charge(call: Call, order: int) -> Receipt:
    if order == 13:
        raise Refused("declined", "the card is declined", details={"bank": "b"})
    if order == 14:
        raise Refused("stolen")
    effects.append(f"charge {order}")
    return Receipt(order, Decimal("9.90"))


@charge.compensate
def refund(order: int) -> None:
    effects.append(f"refund {order}")


@worker.step("shop.address_of")
async def address_of(order: int) -> str:
    return f"customer{order}@example.org"


@worker.step("shop.ship")
def ship(call: Call, order: int) -> str:
    return f"parcel-{order}"


@worker.step("shop.note")
def note(id: str, timeout: int = 0, call: Call = Call()) -> str:
    effects.append(f"note {id}")
    return f"{id} {timeout} {call.step_type}"


@worker.workflow("shop.order")
async def order(flow: Flow, order: int) -> str:
    await flow.run(reserve, order=order)          # a step of this worker, typed
    try:
        await flow.run(charge, order=order)
    except StepFailed as error:
        if error.code != "declined":
            raise
        await flow.run("mail.send", to=await flow.run(address_of, order=order), subject="Invoice",
                       text="…")
    if await flow.event(f"approve/{order}", timeout=timedelta(days=1)) is None:
        raise Refused("not_approved")             # charge and reserve are compensated, last first
    return await flow.run(ship, order=order)


async def types(flow: Flow) -> None:
    assert_type(await flow.run(reserve, order=1), None)
    assert_type(await flow.run(charge, order=1), Receipt)
    assert_type(await flow.run(address_of, 1), str)
    assert_type(await flow.run(ship, order=1), str)
    assert_type(await flow.options(id="a", timeout=1).run(note, id="b", timeout=2), str)
    assert_type(await flow.workflow(order, order=1), str)
    assert_type(await order(flow, order=1), str)
    assert_type(await flow.event("key"), Event)
    assert_type(await flow.event("key", 5), Event | None)
    assert_type(await flow.first(flow.run(ship, order=1), flow.sleep(1)), Winner[str | None])
    assert_type(await asyncio.create_task(flow.run(ship, order=1)), str)
    assert_type((await asyncio.gather(flow.run(ship, 1), flow.run(charge, 1)))[1], Receipt)
    assert_type((await asyncio.wait([flow.run(ship, order=1)]))[0].pop().result(), str)
    flow.options(compensate=flow.compensation(charge, order=1))
    assert_type(await flow.submit(order.job(order=1)), str)
    assert_type(await flow.map(charge, [{"order": 1}]), list[Receipt])
    assert_type(await flow.map(ship, [{"order": 1}], parallel=2), list[str])
    assert_type(await flow.map(order, [{"order": 1}]), list[str])
    assert_type(await flow.next([flow.run(ship, order=1), flow.sleep(1)]), int)
    flow.defer(charge, order=1)
    flow.defer(reserve, 1)

    await flow.run(reserve, ordre=1)  # type: ignore
    await flow.run(reserve, order="1")  # type: ignore
    await flow.run(reserve)  # type: ignore
    await flow.run(charge, ordre=1)  # type: ignore
    await flow.run(charge, order="1")  # type: ignore
    await flow.run(address_of, order="1")  # type: ignore
    await flow.run(ship, ordre=1)  # type: ignore
    await flow.run(ship, order="1")  # type: ignore
    await flow.run(ship)  # type: ignore
    await flow.run(note, id=1)  # type: ignore
    await flow.options(id="a").run(reserve, ordre=1)  # type: ignore
    await flow.workflow(order, order="1")  # type: ignore
    flow.compensation(charge, ordre=1)  # type: ignore
    flow.defer(reserve, ordre=1)  # type: ignore
    order.job(ordre=1)  # type: ignore


async def task_types(call: Call, client: stepd.Client, outbox: stepd.AsyncOutbox) -> None:
    assert_type(client.start(reserve, order=1), stepd.Submitted)
    assert_type(await outbox.start(charge, 1), str)
    assert_type(client.submit_many(ship.job(order=n) for n in (1, 2)), list[stepd.Submitted])
    client.start(ship, order=1, key="a")
    client.start(order, order=1, key="a")
    client.start("shop.order", order=1)
    call.submit(reserve.job(1) | {"delay": "1h"})
    note.job(id="a")

    client.start(reserve, ordre=1)  # type: ignore
    client.start(ship, order="1")  # type: ignore
    await outbox.start(charge)  # type: ignore
    reserve.job(order="1")  # type: ignore
    ship.job(ordre=1)  # type: ignore
