"""The worker of function_warnings_test.py. Its arguments are a price and the size of its cache."""

import sys
from datetime import datetime

from stepd import Call, Flow, Worker

PRICE = int(sys.argv[1])
worker = Worker(workflow_cache=int(sys.argv[2]))


@worker.step("app.echo")
def echo(call: Call, value: int = 0) -> int:
    return value


@worker.workflow("app.inner")
async def inner(flow: Flow) -> None:
    pass


@worker.workflow("app.options")
async def options(flow: Flow, kind: str) -> None:
    slow = flow.options(retry={"initial": "24h"})
    await flow.options(timeout=60, retry={"initial": "1s"}).run(echo)
    for _ in range(2):
        if kind == "defer":
            flow.options(timeout=60, heartbeat=90).defer(echo)
        elif kind == "compensate":
            await flow.options(compensate=slow.compensation(echo)).run(echo)
        elif kind == "retry":
            await slow.run(echo)
        elif kind == "workflow":
            await flow.options(timeout=60).workflow(inner)
    if kind == "event":
        await flow.options(timeout=60).event("go")


@worker.workflow("app.approval")
async def approval(flow: Flow, key: str) -> None:
    await flow.event(key)
    await flow.event(f"{key}-again")  # This never comes, so the timer wins at any speed.


@worker.workflow("app.limited")
async def limited(flow: Flow, key: str, time: str) -> None:
    await flow.first(flow.workflow(approval, key=key),
                     flow.sleep_until(datetime.fromisoformat(time)))


@worker.workflow("app.priced")
async def priced(flow: Flow, change: str) -> int:
    flow.defer(echo, value=PRICE if change == "defer" else 100)
    paid = await flow.options(id="pay").run(echo, value=PRICE if change == "id" else 100)
    await flow.event(change)
    await flow.options(id="later").run(echo, value=PRICE)
    return paid


@worker.workflow("app.posts")
async def posts(flow: Flow, url: str) -> None:
    await flow.options(retry={"initial": "1ms"}).run("http.request", method="POST", url=url)
    flow.defer(echo)


@worker.workflow("app.polls")
async def polls(flow: Flow) -> None:
    await flow.first(flow.sleep("1ms"), *(flow.event("never") for _ in range(105)))


@worker.workflow("app.locks")
async def locks(flow: Flow) -> None:
    await flow.run(echo)
    await flow.run(echo)
    flow.defer(echo)
    await flow.run(echo)


worker.run()
