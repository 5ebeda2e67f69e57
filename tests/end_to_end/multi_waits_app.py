"""The functions of multi_waits_test.py. With the argument `kit`, it runs one test in the kit."""

import asyncio
import json
import os
import sys
from pathlib import Path
from typing import Any

from stepd import Flow, Worker
from stepd.steps import Refused
from stepd.testing import WorkflowKit

worker = Worker()


async def perform(flow: Flow, node: dict[str, Any]) -> Any:
    if node["do"] == "send":
        return bool(await flow.send(node["to"], node["instance"], node["keys"][0], node["data"]))
    if node["do"] == "any":
        event = await flow.event(node["keys"], node.get("timeout"))
        return event and [event.key, event.data]
    wait = flow.options(within=node.get("within")).events(
        node["keys"], limit=node["limit"], linger=node.get("linger"), timeout=node.get("timeout"))
    if node["do"] == "ignore":
        return await flow.sleep(node["sleep"])
    if node["do"] == "race" and (await flow.first(wait, flow.sleep(node["sleep"]))).index == 1:
        return "timer"
    return [event.data for event in await wait]


@worker.workflow("python.play")
async def play(flow: Flow, body: list[dict[str, Any]]) -> list[Any]:
    return [await perform(flow, node) for node in body]


@worker.step("app.insert")
async def insert(rows: list[Any]) -> None:
    """A file named after the first row holds or refuses the call."""
    while Path(f"hold-{rows[0]}").exists():
        await asyncio.sleep(0.02)
    if Path(f"refuse-{rows[0]}").exists():
        raise Refused("refused")


@worker.workflow("python.batcher")
async def batcher(flow: Flow, earlier: list[Any] | None = None) -> list[Any]:
    """It opens its next wait before it inserts, so its end finds events that are unread."""
    def next_batch() -> Any:
        return flow.events(["row", "continue", "last"], limit=3,
                           linger=os.environ.get("LINGER", "20ms"))

    used = list(earlier or ())
    wait = next_batch()
    while True:
        events, wait = await wait, next_batch()
        await flow.run(insert, [event.data for event in events])
        for event in events:
            used.append(event.data)
            flow.reply(event, event.data)
        if any(event.key == "last" for event in events):
            return used
        if any(event.key == "continue" for event in events):
            await flow.continue_as_new(earlier=used)


@worker.workflow("python.echo")
async def echo(flow: Flow) -> None:
    while True:
        if event := await flow.event(["ping", "pong"], timeout="1h"):
            flow.reply(event, [event.key, event.data])


def run_in_kit(test: dict[str, Any]) -> dict[str, Any]:
    kit = WorkflowKit(worker)
    for key, data, after in test["events"]:
        kit.event(key, data, after=after)
    kit.stop(after="1d")
    run = kit.run(play, test["body"])
    return {"output": "stopped" if run.stopped else run.output, "sent": run.sent,
            "seconds": round(run.elapsed.total_seconds())}


if sys.argv[1:] == ["kit"]:
    print(json.dumps([run_in_kit(test) for test in json.load(sys.stdin)]))
else:
    worker.run()
