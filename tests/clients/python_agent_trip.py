"""An agent whose mock model follows the script in its prompt. Each effect is a line in `effects`.

python_agents_test.py serves it with a worker. As a program, it checks the agent in the kit.
"""

import asyncio
import json
from dataclasses import dataclass
from pathlib import Path

import stepd
from pydantic_ai import (
    Agent, ApprovalRequired, BinaryContent, ModelHTTPError, ModelResponse, ModelRetry, RunContext,
    UsageLimits,
)
from pydantic_ai.capabilities import Instrumentation
from pydantic_ai.models.function import DeltaToolCall, FunctionModel
from stepd.pydantic_ai import StepdDurability, WaitForApproval
from stepd.steps import Refused
from stepd.testing import WorkflowKit

worker = stepd.Worker()
PHOTO = b"\x89PNG\xff\x00"


def note(*words):
    with open("effects", "a", encoding="utf-8") as file:
        print(*words, file=file)


async def respond(messages, _):
    prompt, photo = messages[0].parts[-1].content
    assert photo.data == PHOTO
    done = sum(isinstance(each, ModelResponse) for each in messages)
    note("request", done)
    tool, *args = [*json.loads(prompt), ["answer"]][done]
    if tool == "status" and stepd.current_call().attempt == 1:
        raise ModelHTTPError(args[0], "mock")
    if tool in ("answer", "status"):
        yield "All "
        yield f"done: {messages[-1].parts[-1].content if done else ''}"
    else:
        yield {0: DeltaToolCall(tool, json.dumps(args[0]))}


@dataclass
class Guest:
    name: str


@worker.step("trip.notify")
def notify(key: str, tool: str, args: dict) -> None:
    note("notify", tool, *args.values())


agent = Agent(FunctionModel(stream_function=respond), name="trip", deps_type=Guest, capabilities=[
    Instrumentation(), StepdDurability(worker), WaitForApproval(timeout="1h", notify=notify)])


@agent.instructions
def instructions(ctx: RunContext[Guest]) -> str:
    return f"You serve {ctx.deps.name}."


def cancel(ctx: RunContext[Guest], city: str, result: str | None) -> None:
    note("cancel", city, ctx.deps.name, result)


@agent.tool(metadata={"stepd": {"compensate": cancel}}, timeout=0.5)
async def book(ctx: RunContext[Guest], city: str, nights: int = 1) -> str:
    if city == "Atlantis":
        raise ModelRetry("there is no such city")
    if nights > 7 and not ctx.tool_call_approved:
        raise ApprovalRequired
    note("book", city, ctx.deps.name)
    if city == "Slow":
        await asyncio.Event().wait()
    return "room-7"


@agent.tool_plain
async def hold() -> None:
    note("hold")
    while not Path("released").exists():
        await asyncio.sleep(0.05)


@agent.tool_plain
def pay() -> None:
    raise Refused("card_declined")


@agent.tool_plain(metadata={"stepd": False})
async def wait(days: int) -> str:
    await stepd.current_flow().sleep(f"{days}d")
    return "rested"


@worker.workflow("trip.plan")
async def plan(flow: stepd.Flow, script: list, requests: int = 9, seconds: int | None = None,
               catches: bool = False) -> str:
    prompt = [json.dumps(script), BinaryContent(PHOTO, media_type="image/png")]
    try:
        return (await agent.run(prompt, deps=Guest("Ada"), timeout=seconds,
                                usage_limits=UsageLimits(request_limit=requests))).output
    except ModelHTTPError as error:
        if not catches:
            raise
        return f"caught {error.status_code}"


def check_in_kit():
    def run(*script, answers=(), warnings=0, **options):
        Path("effects").write_text("", "utf-8")
        kit = WorkflowKit(worker)
        for data in answers:
            kit.event("approve/test/1", data, after="10m")
        ended = kit.run(plan, list(script), **options)
        assert len(ended.warnings) == warnings, ended.warnings
        return ended

    def cancelled():
        lines = Path("effects").read_text("utf-8").splitlines()
        return [line.removeprefix("cancel ") for line in lines if line.startswith("cancel")]

    oslo, long_stay = ["book", {"city": "Oslo"}], ["book", {"city": "Rome", "nights": 9}]
    ended = run(oslo, ["wait", {"days": 2}])
    assert (ended.chunks, ended.elapsed.days) == (["All ", "done: rested"], 2), ended
    assert list(ended.operations)[:3] == ["trip.model:1", "trip.book:1", "trip.model:2"], ended

    ended = run(["book", {"city": "Atlantis"}], oslo, long_stay, ["pay", {}], answers=[False])
    assert (ended.error.code, cancelled()) == ("card_declined", ["Oslo Ada room-7"]), ended
    run(["book", {"city": "Slow"}], ["pay", {}])
    assert cancelled() == ["Slow Ada None"]
    unclear = [None, "yes", 1, 0, {"approved": "no"}]
    ended = run(long_stay, answers=[*unclear, {"approved": True}], warnings=5)
    assert ended.output == "All done: room-7", ended
    denial = {"approved": False, "reason": "too long"}
    assert run(long_stay, answers=[denial]).output == "All done: too long"
    ended = run(long_stay, answers=[None], warnings=1)
    assert "in time" in ended.output and not ended.values, ended
    assert ended.elapsed.total_seconds() == 3600, ended
    assert run(["book", {"city": "x" * 70_000, "nights": 9}], answers=[True]).succeeded

    assert run(["status", 429]).succeeded
    assert run(["status", 400], catches=True).output == "caught 400"
    for ended, code in [(run(oslo, ["status", 400]), "model_http_error"),
                        (run(oslo, requests=1), "usage_limit_exceeded"),
                        (run(oslo, ["wait", {"days": 2}], seconds=60), "run_timed_out"),
                        (run(oslo, *[["nothing", {}]] * 3), "tool_retries_exceeded")]:
        assert (ended.error.code, ended.compensated) == (code, ["trip.book:1"]), ended
    assert len(WorkflowKit(worker).fail_each(plan, [oslo])) == 3

    history = run(oslo).history  # A deploy that adds the compensation fits the earlier jobs.
    options = agent.toolsets[0].tools["book"].metadata["stepd"]
    del options["compensate"]
    earlier = run(oslo).history
    options["compensate"] = cancel
    for each in history, earlier:
        WorkflowKit(worker).replay(each)

    plain = Agent("test", name="plain", capabilities=[StepdDurability(worker)])
    assert plain.run_sync("outside a function").output


if __name__ == "__main__":
    check_in_kit()
