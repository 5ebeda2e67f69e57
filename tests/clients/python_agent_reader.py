"""An agent whose mock model reads forty pages of 300 kB and looks at a photo."""

import asyncio
import random
from pathlib import Path

import stepd
from pydantic_ai import Agent, BinaryContent, ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models.function import FunctionModel
from stepd.pydantic_ai import StepdDurability

worker = stepd.Worker()
PAGES = 40
PHOTO = random.Random(0).randbytes(1_500_000)


def page_text(number):
    return random.Random(number).randbytes(150_000).hex()


def respond(messages, _):
    assert messages[0].parts[-1].content[1].data == PHOTO
    pages = [each.parts[-1].content for each in messages[2::2]]
    if len(pages) < PAGES:
        return ModelResponse([ToolCallPart("read", {"number": len(pages)})])
    assert pages == [page_text(number) for number in range(PAGES)]
    return ModelResponse([TextPart(f"read {len(pages)} pages")])


agent = Agent(FunctionModel(respond), name="reader", capabilities=[StepdDurability(worker)])


@agent.tool_plain
async def read(number: int) -> str:
    with open("effects", "a", encoding="utf-8") as file:
        print(number, file=file)
    while number == PAGES // 2 and not Path("released").exists():
        await asyncio.sleep(0.05)
    return page_text(number)


@worker.workflow("reader.run")
async def run(flow: stepd.Flow) -> str:
    return (await agent.run(["Read it all", BinaryContent(PHOTO, media_type="image/png")])).output
