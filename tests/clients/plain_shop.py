"""A worker that states no option. As a program, it checks the client and the kits."""

import contextvars
import sqlite3
from collections.abc import Callable
from contextlib import closing
from typing import Any

import stepd
from stepd.steps import Retry
from stepd.testing import TaskKit, WorkflowKit

MIB = 1 << 20
imported = contextvars.ContextVar("imported", default=False)
imported.set(True)
worker = stepd.Worker()


@worker.step("shop.pay")
def pay(call: stepd.Call) -> None:
    raise Retry("down", f"attempt {call.attempt}")


@pay.compensate
def refund() -> None:
    pass


@worker.step("shop.repeat", outage=10)
def repeat(text: str, times: int) -> str:
    return text * times


@worker.step("shop.shares_context")
def shares_context() -> bool:
    return imported.get()


@worker.workflow("shop.order")
async def order(flow: stepd.Flow) -> None:
    await flow.run(pay)


@worker.workflow("shop.relay")
async def relay(flow: stepd.Flow) -> None:
    await flow.options(retry={"initial": "1ms"}, compensate=flow.compensation("demo.noop")).run(
        "demo.flaky", failures=99)


@worker.workflow("shop.grow")
async def grow(flow: stepd.Flow, sent: int, times: int, returned: int) -> str:
    await flow.run(repeat, "x" * sent, times)
    return "x" * returned


@worker.step("shop.from_outbox")
def from_outbox(job: dict[str, Any]) -> None:
    with closing(sqlite3.connect("shop.db", timeout=60)) as connection, connection:
        connection.execute("BEGIN IMMEDIATE")
        for statement in stepd.table_statements("sqlite", "shop"):
            connection.execute(statement)
        stepd.Outbox(connection).submit(job)


@worker.workflow("shop.from_flow")
async def from_flow(flow: stepd.Flow, job: dict[str, Any]) -> None:
    await flow.submit(job)


@worker.step("shop.from_call")
def from_call(call: stepd.Call, job: dict[str, Any]) -> None:
    call.submit(job)


def error_of(action: Callable[[], object]) -> str:
    try:
        action()
    except (stepd.WorkflowBug, stepd.Refused, ValueError) as error:
        return str(error)
    return ""


def check_kits() -> None:
    kit = WorkflowKit(worker)
    assert kit.run(order).error.message == "attempt 20"
    for sizes, setting in (((MIB, 0, 0), "args_bytes_max"), ((1, MIB, 0), "output_bytes_max"),
                           ((0, 0, MIB), "output_bytes_max")):
        error = error_of(lambda: WorkflowKit(worker, limits={setting: MIB}).run(grow, *sizes))
        assert setting in error and "job.files" in error, error
        assert kit.run(grow, *sizes).succeeded
    with TaskKit(worker, limits={"args_bytes_max": MIB}) as tasks:
        for action in (lambda: tasks.run(repeat, "x" * MIB, 0),
                       lambda: stepd.Client().start(repeat, "x" * MIB, 0)):
            assert "args_bytes_max" in error_of(action)
    assert "args_bytes_max" in error_of(lambda: WorkflowKit(worker, limits={"args": 1}))
    for kind in (stepd.Worker, stepd.Client, stepd.AsyncClient):
        assert not error_of(lambda: kind(defaults="1.4"))
        for value in (1.4, "1.5"):
            assert "remove defaults" in error_of(lambda: kind(defaults=value))
    with TaskKit(worker) as tasks:
        stepd.Client(defaults="1.4").submit(order.job())
        stepd.Client().submit(order.job() | {"defaults": "1.4"})
        assert [each.job.get("defaults") for each in tasks.enqueued] == [None, "1.4"]


def check_client() -> None:
    client = stepd.Client()
    job = client.run(grow.job(1, 1, 1))
    client.wait(client.undo(job.id)["job"])
    names = [found["name"] for found in client.search(since=job["created_at"])]
    assert names == ["shop.grow"], names
    assert list(client.search(since=job["created_at"], body=True))
    assert list(client.search(since=job["created_at"], successful_undo=True))
    assert client.run(shares_context.job()).output is False
    many, = client.submit_many([shares_context.job()])
    assert many.key.startswith("auto~")
    client.schedule("yearly", "0 0 1 1 *", order.job())


if __name__ == "__main__":
    check_kits()
    check_client()
