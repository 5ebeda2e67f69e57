"""Checks in the kit that an agent's steps get and record what they would without stepd."""

import json
from dataclasses import dataclass
from datetime import date
from typing import Annotated, Any

import httpx2
import stepd
from pydantic import AfterValidator, BaseModel, SecretStr, computed_field
from pydantic_ai import (
    Agent, CombinedToolset, FunctionToolset, ModelAPIError, RequestUsage, RunContext,
    UnsupportedSettingWarning, UsageLimits,
)
from pydantic_ai.capabilities import AbstractCapability, ModelFallback
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.models.test import TestModel
from pydantic_ai.providers.openai import OpenAIProvider
from stepd.pydantic_ai import StepdDurability
from stepd.steps import Refused
from stepd.testing import WorkflowKit

worker = stepd.Worker()
effects: list[Any] = []


def answer(request: httpx2.Request) -> httpx2.Response:
    """The prompt says how many events of a stream arrive. A whole one has three."""
    asked, head = json.loads(request.content), {"id": "1", "created": 1, "model": "mock"}
    effects.append("stream" if asked.get("stream") else "plain")
    if not asked.get("stream"):
        return httpx2.Response(200, json=head | {"object": "chat.completion", "choices": [{
            "index": 0, "finish_reason": "stop",
            "message": {"role": "assistant", "content": "Refund half."}}]})
    choices: list[Any] = [{"delta": {"content": "Refund "}}, {"delta": {"content": "half."}},
                          {"delta": {}, "finish_reason": "stop"}]
    events = [head | {"object": "chat.completion.chunk", "choices": [{"index": 0} | each]}
              for each in choices[:int(asked["messages"][-1]["content"])]]
    return httpx2.Response(200, headers={"content-type": "text/event-stream"},
                           text="".join(f"data: {json.dumps(each)}\n\n" for each in events))


client = httpx2.AsyncClient(transport=httpx2.MockTransport(answer))
model = OpenAIChatModel("mock", provider=OpenAIProvider(api_key="none", http_client=client))
advisers = {name: Agent(model, name=name, capabilities=[StepdDurability(worker)])
            for name in ("usual", "terse")}


@worker.workflow("agent.advise")
async def advise(flow: stepd.Flow, events: int, adviser: str) -> str:
    return (await advisers[adviser].run(str(events))).output


@dataclass(slots=True)
class Deps:
    key: SecretStr
    reads: bool


async def sign(ctx: RunContext[Deps]) -> None:
    effects.append(ctx.deps.reads and ctx.deps.key.get_secret_value())
    await Agent("test").run("Check the signature", usage=ctx.usage)


class Signing(AbstractCapability[Deps]):
    """A tool that a capability adds in this way runs as a step too."""

    def get_wrapper_toolset(self, toolset: Any) -> Any:
        return CombinedToolset([toolset, FunctionToolset([sign], id="signing")])


signer = Agent("test", name="signer", deps_type=Deps,
               capabilities=[Signing(), StepdDurability(worker)])


@worker.workflow("agent.sign")
async def signed(flow: stepd.Flow, by_name: bool, reads: bool = True, requests: int = 9) -> int:
    deps = Deps(SecretStr(flow.secret("signing") if by_name else "hunter2"), reads)
    result = await signer.run("Sign", deps=deps, usage_limits=UsageLimits(request_limit=requests))
    return result.usage.requests


def until_deploy(day: date) -> date:
    """The tool has changed for the phase in `effects`, as on a worker with newer code."""
    if (call := stepd.current_call()) and call.phase == effects[0] and not stepd.current_flow():
        raise ValueError("the day is past")
    return day


def cancel(day: date) -> None:
    effects.append(day)


booker = Agent("test", name="booker", capabilities=[StepdDurability(worker)])


@booker.tool_plain(metadata={"stepd": {"compensate": cancel}})
def book(day: Annotated[date, AfterValidator(until_deploy)]) -> None:
    effects.append(day)


@worker.workflow("agent.book")
async def booked(flow: stepd.Flow, fails: bool) -> str:
    output = (await booker.run("Book")).output
    if fails:
        raise Refused("too_late")
    return output


class Counting(TestModel):
    async def count_tokens(self, *_: Any) -> RequestUsage:
        if self.model_name == "down":
            raise ModelAPIError(self.model_name, "the count has failed")
        return RequestUsage(input_tokens=1)


class Unstoppable(Counting):
    unsupported_settings = frozenset({"stop_sequences"})


class Square(BaseModel, extra="forbid"):
    side: int

    @computed_field  # type: ignore[prop-decorator]
    @property
    def area(self) -> int:
        return self.side ** 2


def draw(square: Square) -> None:
    effects.append(square)


spares = {"unstoppable": Unstoppable(model_name="unstoppable"), "last": Counting(model_name="last")}
drawer = Agent(Counting(model_name="down"), name="drawer", tools=[draw], capabilities=[
    ModelFallback(*spares.values(), fallback_on=(ModelAPIError, UnsupportedSettingWarning)),
    StepdDurability(worker, models=spares)])


@worker.workflow("agent.draw")
async def drawn(flow: stepd.Flow) -> str | None:
    result = await drawer.run("Draw", model_settings={"stop_sequences": ["END"]},
                              usage_limits=UsageLimits(count_tokens_before_request=True))
    return result.response.model_name


def run(function: Any, *given: Any, **args: Any) -> Any:
    effects[:] = given
    return WorkflowKit(worker, secrets={"signing": "hunter2"}).run(function, **args)


def main() -> None:
    both = ["stream", "plain"]
    for adviser, cases in (("usual", [(3, ["stream"]), (1, both), (1, both), (0, both)]),
                           ("terse", [(2, both), (2, both), (2, ["plain"])])):
        for events, requests in cases:
            ended = run(advise, events=events, adviser=adviser)
            assert (ended.output, effects) == ("Refund half.", requests), (ended, effects)

    ended = run(drawn)
    assert (ended.output, effects) == ("last", [Square(side=0)]), (ended, effects)

    ended = run(signed, by_name=True)
    assert (ended.output, effects) == (3, ["hunter2"]), (ended, effects)
    assert "hunter2" not in json.dumps(ended.history)
    assert run(signed, by_name=True, requests=2).error.code == "usage_limit_exceeded"
    ended = run(signed, by_name=False)
    assert ended.error.code == "masked_secret" and "Deps.key" in ended.error.message, ended
    assert run(signed, by_name=False, reads=False).succeeded

    ended = run(booked, "execute", fails=False)
    assert "the tool book takes other arguments" in ended.output and not effects[1:], ended
    run(booked, "compensate", fails=True)
    assert len(effects) == 3 and isinstance(effects[2], date) and effects[1] == effects[2], effects


if __name__ == "__main__":
    main()
