"""Replays the histories of an agent on other versions of its tools. Run it as a program."""

import asyncio
import json
from datetime import date
from pathlib import Path
from typing import Any

import stepd
from pydantic_ai import (
    Agent, DeferredToolRequests, FunctionToolset, ModelResponse, TextPart, Tool, ToolCallPart,
    UserPromptPart,
)
from pydantic_ai.models.function import FunctionModel
from pydantic_ai.toolsets import DynamicToolset
from stepd.pydantic_ai import StepdDurability, WaitForApproval
from stepd.testing import WorkflowKit

#: The model's responses. Each has calls of `book` with these arguments, which some versions refuse.
SCRIPT = [[{"day": "2030-01-02"}, {"day": "2030-01-03", "nights": 2}], [{"day": "2030-01-04"}]]


def respond(messages: list[Any], _: object) -> ModelResponse:
    start, script = [(index, json.loads(part.content)) for index, each in enumerate(messages)
                     for part in each.parts if isinstance(part, UserPromptPart)][-1]
    if (done := sum(isinstance(each, ModelResponse) for each in messages[start:])) < len(script):
        return ModelResponse([ToolCallPart("book", args, f"call-{done}-{index}")
                              for index, args in enumerate(script[done])])
    return ModelResponse([TextPart("done")])


def book(day: date) -> str:
    return "booked"


def book_nights(day: date, nights: int) -> str:
    return "booked"


#: It records that `book` was offered, so Pydantic AI takes that tool for withdrawn once it is gone.
EARLIER = Agent(FunctionModel(respond), tools=[book]).run_sync("[]").all_messages()
UNDONE = {"stepd": {"compensate": lambda: None}}
VERSIONS: dict[str, Any] = {
    "plain": lambda: {"tools": [Tool(book)]},
    "absent": lambda: {},
    "searched": lambda: {"tools": [Tool(book, defer_loading=True)]},
    "parameter": lambda: {"tools": [Tool(book_nights, name="book")]},
    "approval": lambda: {"tools": [Tool(book, requires_approval=True)]},
    "validator": lambda: {"tools": [Tool(book, sequential=True, metadata=UNDONE,
                                         args_validator=lambda ctx, day: None)]},
    "toolset": lambda: {"toolsets": [DynamicToolset(
        lambda _: FunctionToolset([Tool(book)]), id="hotels")]},
}


def deploy(version: str) -> tuple[WorkflowKit, Any]:
    worker = stepd.Worker()
    agent = Agent(FunctionModel(respond), name="trip", retries=3, **VERSIONS[version](),
                  capabilities=[StepdDurability(worker), WaitForApproval(timeout="1h")])
    pausing = Agent(FunctionModel(respond), name="pausing", output_type=[str, DeferredToolRequests],
                    **VERSIONS[version](), capabilities=[StepdDurability(worker)])

    @worker.workflow("trip.plan")
    async def plan(flow: stepd.Flow) -> None:
        await asyncio.gather(agent.run(json.dumps(SCRIPT)), agent.run(json.dumps(SCRIPT[1:])))
        result = await pausing.run(json.dumps(SCRIPT[1:]), message_history=EARLIER)
        if isinstance(requests := result.output, DeferredToolRequests):
            await pausing.run(message_history=result.all_messages(),
                              deferred_tool_results=requests.build_results(approve_all=True))
        await flow.sleep(1)

    kit = WorkflowKit(worker)
    kit.event("approve/test/1", True)  # Nobody answers the later ones.
    return kit, plan


def main() -> None:
    deployed = {version: deploy(version) for version in VERSIONS}
    for before in "plain", "absent", "approval", "validator", "toolset":
        kit, plan = deployed[before]
        ended = kit.run(plan)
        assert ended.succeeded and not ended.warnings, ended
        for after, (other, _) in deployed.items():
            print(before, "to", after)
            other.replay(ended.history)
    # stepd 1.4.0 has recorded it with "validator" and Pydantic AI 2.85.
    for version in "validator", "absent":
        deployed[version][0].replay(Path(__file__).with_name("python_agent_history_1_4.json"))


if __name__ == "__main__":
    main()
