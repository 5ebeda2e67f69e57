"""The workflow functions of resume_test.py."""

import asyncio
import contextlib
from collections.abc import Awaitable
from typing import Any

from stepd import Flow, StepFailed, Worker

worker = Worker()


def post(flow: Flow, url: str, name: str, **options: Any) -> Awaitable[Any]:
    return flow.options(retry={"attempts_max": 1}, **options).run(
        "http.request", method="POST", url=f"{url}/{name}", json={"id": str(flow.uuid())})


@worker.workflow("test.chain")
async def chain(flow: Flow, url: str, names: list[str]) -> list[str]:
    return [(await post(flow, url, name))["json"] for name in names]


@worker.workflow("test.fan")
async def fan(flow: Flow, url: str) -> list[Any]:
    flow.defer("http.request", method="POST", url=f"{url}/release")
    with contextlib.suppress(StepFailed):
        await post(flow, url, "optional")
    return list(await asyncio.gather(
        flow.workflow(chain, url=url, names=["a1", "a2"]),
        flow.workflow(chain, url=url, names=["b1", "b2"])))


@worker.workflow("test.saga")
async def saga(flow: Flow, url: str, reports: bool) -> None:
    await post(flow, url, "note")
    await post(flow, url, "hold",
               compensate=flow.compensation("http.request", method="POST", url=f"{url}/free"))
    try:
        await post(flow, url, "pay")
    except StepFailed:
        if reports:
            await post(flow, url, "report")
        raise


@worker.workflow("test.nested")
async def nested(flow: Flow, url: str, work: str, depth: int) -> None:
    if depth > 1:
        await flow.workflow(nested, url=url, work=work, depth=depth - 1)
    elif work == "caught":
        with contextlib.suppress(StepFailed):
            await flow.workflow(saga, url=url, reports=False)
    elif work == "saga":
        await post(flow, url, "hold",
                   compensate=flow.compensation("http.request", method="POST", url=f"{url}/free"))
    else:
        await post(flow, url, "note")


@worker.workflow("test.pay_later")
async def pay_later(flow: Flow, url: str, work: str, depth: int) -> None:
    await flow.workflow(nested, url=url, work=work, depth=depth)
    await post(flow, url, "pay")


if __name__ == "__main__":
    worker.run()
