"""The worker of large_values_test.py."""

import asyncio
import os
import random

from stepd import Flow, Worker

worker = Worker()


def noise(seed, size):
    """Returns a text that no store can compress."""
    return random.Random(seed).randbytes(size * 2).hex()[:size]


@worker.step("app.make")
def make(size: int, rows: int = 0) -> dict:
    listed = [{"id": row, "pad": noise(row, 60_000 if row % 2 else 30)} for row in range(rows)]
    return {"count": rows, "text": noise(size, size), "rows": listed}


@worker.step("app.echo")
async def echo(value: object) -> dict:
    while os.path.exists("hold"):
        await asyncio.sleep(0.05)
    return {"value": value}


@worker.step("app.measure")
def measure(value: object) -> int:
    return len(value)


@worker.workflow("app.talk")
async def talk(flow: Flow, turns: int) -> int:
    said = []
    for turn in range(turns):
        said += [noise(turn * 100 + line, 1000) for line in range(20)]
        await flow.run(measure, value=said)
    return len(said)


@worker.workflow("app.hasty")
async def hasty(flow: Flow, size: int) -> str:
    flow.sleep("1h")
    return (await flow.run(make, size=size))["text"]


if __name__ == "__main__":
    worker.run()
