"""The worker of outage_test.py."""

import threading

from stepd import Call, Flow, Worker

worker = Worker()


@worker.step("app.encode")
def encode(call: Call) -> None:
    """Reports until it is cancelled, because a follower hears only what comes after its start."""
    while not threading.Event().wait(0.05):
        call.heartbeat(progress=0.5, note="half")


@worker.step("app.stall")
def stall(call: Call) -> None:
    if call.attempt == 1:
        raise ConnectionError("the partner is down")
    encode(call)


@worker.workflow("app.film")
async def film(flow: Flow) -> None:
    await flow.run(encode)


@worker.workflow("app.order")
async def order(flow: Flow, url: str) -> None:
    await flow.options(retry={"initial": "1h", "max": "1h"}).run("http.request", url=url)


@worker.workflow("app.escalate")
async def escalate(flow: Flow) -> None:
    await flow.submit({"name": "page", "steps": [{"id": "it", "fail": {"code": "no_pager"}}]})


worker.run()
