"""Runs anyio and three agent frameworks in the kit, and asserts. python_agents_test.py runs it.

The models are mocks, and tracing is off. The last check needs that test's daemon.
"""

import asyncio
import uuid
from typing import Annotated, Any, TypedDict

import agents
import anyio
import pydantic
import pydantic_ai
import stepd
from django.conf import settings
from django.utils import timezone
from langchain_core.messages import AIMessage, AnyMessage
from langchain_core.tools import tool
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import END, START, StateGraph, add_messages
from langgraph.types import Command, RetryPolicy, interrupt
from openai.types.responses import (
    ResponseFunctionToolCall, ResponseOutputMessage, ResponseOutputText,
)
from pydantic_ai.models.function import FunctionModel
from python_flow_kit_checks import raises, run, run_checks
from stepd import Flow, WorkflowBug
from stepd.testing import WorkflowKit

agents.set_tracing_disabled(True)
settings.configure(USE_TZ=True)
worker = stepd.Worker(workflow_cache=0)  # Each turn is a replay.


@worker.step("library.echo")
def echo(text: Any) -> Any:
    assert stepd.current_flow() is None
    return text


def flow_here() -> Flow:
    flow = stepd.current_flow()
    assert flow
    return flow


@worker.workflow("library.anyio")
async def with_anyio(flow: Flow) -> list[str]:
    said = []

    async def say(text):
        said.append(await flow_here().run(echo, text))

    async with anyio.create_task_group() as group:
        for text in "ab":
            group.start_soon(say, text)
    with anyio.fail_after(3600):
        await anyio.sleep(0.01)
    with anyio.move_on_after(0.05) as scope:
        await flow.event("never")
    async with anyio.create_task_group() as group:
        group.start_soon(anyio.sleep_forever)
        await say("c")
        group.cancel_scope.cancel()
    return [*sorted(said), str(scope.cancelled_caught)]


class Chat(TypedDict):
    messages: Annotated[list[AnyMessage], add_messages]
    failures: list[int]


async def answer(chat: Chat):
    if chat["failures"] and chat["failures"].pop():
        raise ConnectionError
    # The graph has given each message a fresh id.
    sent = await flow_here().options(id=f"answer-{len(chat['messages'])}").run(
        echo, [each.model_dump() for each in chat["messages"]])
    return {"messages": [AIMessage(f"answer {len(sent)}")]}


def review(chat: Chat):
    return {"messages": [("user", interrupt("Is that right?"))]}


graph = StateGraph(Chat).add_node(answer, retry_policy=RetryPolicy(initial_interval=0.01))
graph.add_node(review).add_edge(START, "answer").add_edge("review", "answer")
graph.add_conditional_edges("answer", lambda chat: "review" if len(chat["messages"]) < 3 else END)


@worker.workflow("library.langgraph")
async def with_langgraph(flow: Flow) -> list[str]:
    compiled, thread = graph.compile(InMemorySaver()), {"configurable": {"thread_id": flow.job}}
    await compiled.ainvoke({"messages": [("user", "question")], "failures": [1]}, thread)
    async for _, chat in compiled.astream(Command(resume=await flow.run(echo, "no")), thread,
                                          stream_mode=["values", "custom"]):
        pass
    return [each.content for each in chat["messages"]]


class Scripted(agents.Model):
    async def get_response(self, system_instructions, input, *_, **__):
        items = await flow_here().run(echo, input)
        output = ResponseFunctionToolCall(type="function_call", name="look_up", call_id="1",
                                          arguments='{"city": "Oslo"}')
        if len(items) > 1:
            text = ResponseOutputText(type="output_text", text=items[-1]["output"], annotations=[])
            output = ResponseOutputMessage(type="message", id="2", role="assistant",
                                           status="completed", content=[text])
        return agents.ModelResponse([output], agents.Usage(), None)

    def stream_response(self, *_, **__):
        raise NotImplementedError


@agents.function_tool
async def look_up(city: str) -> str:
    return await flow_here().run(echo, f"rain in {city}")


@worker.workflow("library.openai")
async def with_openai(flow: Flow) -> str:
    agent = agents.Agent("weather", model=Scripted(), tools=[look_up])
    return (await agents.Runner.run(agent, "Oslo?")).final_output


async def respond(messages, _):
    text = await flow_here().run(echo, messages[-1].parts[-1].content)
    return pydantic_ai.ModelResponse([pydantic_ai.TextPart(text)])


@worker.workflow("library.pydantic_ai")
async def with_pydantic_ai(flow: Flow) -> str:
    return (await pydantic_ai.Agent(FunctionModel(respond)).run("hello")).output


OUTPUTS = {with_anyio: ["a", "b", "c", "True"], with_openai: "rain in Oslo",
           with_langgraph: ["question", "answer 1", "no", "answer 3"], with_pydantic_ai: "hello"}


def check_libraries_run():
    for function, output in OUTPUTS.items():
        ended = WorkflowKit(worker).run(function)
        assert (ended.output, ended.warnings) == (output, []), ended
    assert stepd.current_flow() is None


def check_the_users_own_clocks_and_threads_are_refused():
    class Stamped(pydantic.BaseModel):
        id: uuid.UUID = pydantic.Field(default_factory=uuid.uuid4)

    @tool
    def charge() -> None:
        """A plain tool would run again in each replay."""
        raise AssertionError

    def in_node(node):
        return StateGraph(Chat).add_node("it", node).add_edge(START, "it").compile().ainvoke(
            {"failures": []})

    async def sleeping(_):
        await asyncio.sleep(1)

    async def threading(_):
        await asyncio.get_running_loop().run_in_executor(None, print)

    for mistake, message in [
        (lambda: in_node(lambda _: timezone.now() and {}), "reads a clock"),
        (lambda: in_node(lambda _: Stamped() and {}), "draws a random number"),
        (lambda: in_node(sleeping), "asyncio.sleep"),
        (lambda: in_node(threading), "loop.run_in_executor"),
        (lambda: charge.ainvoke({}), "loop.run_in_executor"),
    ]:
        async def function(flow):
            await mistake()

        with raises(WorkflowBug, message):
            run(function)


def check_with_daemon():
    with worker, stepd.Client() as client:
        for function, output in OUTPUTS.items():
            job = client.run(function.job(), timeout=60)
            assert job.output == output, job


if __name__ == "__main__":
    run_checks(globals())
