"""Runs a Pydantic AI agent in a workflow function, with its model requests and tools as steps.

    agent = Agent("openai:gpt-5", name="trip", capabilities=[StepdDurability(worker)])

Outside a workflow function, the agent runs as it does without the capability.
"""

import asyncio
import json
import weakref
from collections.abc import AsyncIterable, Callable, Mapping
from concurrent.futures import Executor
from datetime import datetime, timedelta
from typing import Any

from pydantic_ai import (  # type: ignore[import]
    Agent, PartDeltaEvent, PartStartEvent, TextPart, TextPartDelta, ToolDenied, UserError,
)
from pydantic_ai import durable_exec as durable
from pydantic_ai.capabilities import AbstractCapability  # type: ignore[import]
from pydantic_ai.models import Model  # type: ignore[import]
from pydantic_ai.models.function import FunctionModel  # type: ignore[import]

from . import Flow, Worker, current_call, current_flow, from_json
from ._agent_operations import Backend, checked_options, next_number
from ._agent_transports import SPEC
from .steps import Step

__all__ = ["StepdDurability", "WaitForApproval"]

#: A value may have 64 KiB, and the rest is for the keys and names of further calls.
_APPROVALS_BYTES_MAX = 48 << 10
_open_approvals: "weakref.WeakKeyDictionary[Flow, dict[str, Any]]" = weakref.WeakKeyDictionary()


async def _stream_text(ctx: object, events: AsyncIterable[Any]) -> None:
    call = current_call()
    async for event in events:
        if call and isinstance(event, PartStartEvent) and isinstance(event.part, TextPart):
            if event.part.content:
                call.stream(event.part.content)
        elif call and isinstance(event, PartDeltaEvent) and isinstance(event.delta, TextPartDelta):
            call.stream(event.delta.content_delta)


def _can_stream(model: Any) -> bool:
    if isinstance(model, FunctionModel):
        return model.stream_function is not None
    return not isinstance(model, Model) or type(model).request_stream is not Model.request_stream


class StepdDurability(durable.BaseDurabilityCapability[Any]):  # type: ignore[misc]
    """Adds the agent's steps to `worker`, so create the agent before the worker starts.

    `name` replaces the agent's name in step types and operations. `models` has further model
    objects by name, which a run may select. `model_options` are those of `flow.options`, for each
    model request. With `stream`, the model's text goes to `call.stream`.

    A tool's options are in its `metadata={"stepd": {...}}`. There, `compensate` is a function,
    which may take any of the tool's parameters, `ctx` and the tool's `result` as JSON.
    """

    engine_spec = SPEC

    def __init__(self, worker: Worker, *, name: str | None = None,
                 models: Mapping[str, Any] | None = None,
                 model_options: Mapping[str, Any] | None = None, stream: bool = True) -> None:
        super().__init__(name=name, models=models,
                         event_stream_handler=_stream_text if stream else None)
        self._worker, self._streams = worker, stream
        self._model_options = checked_options(model_options or {}, "the model")
        self._backend: Backend | None = None

    @property
    def in_durable_context(self) -> bool:
        return current_flow() is not None

    def get_durable_operation_backend(self) -> Backend:
        """Pydantic AI first asks the copy that it has made for one agent."""
        if not self._backend:
            if self.in_durable_context:
                raise UserError(f"the agent {self.name} is created inside a workflow function: "
                                "create it in a module, so that the worker gets its steps")
            self._backend = Backend(self._worker, self.agent, self.name, self._model_options)
        return self._backend

    @property
    def has_wrap_run_event_stream(self) -> bool:
        return (self._streams and self.in_durable_context and self.agent is not None
                and _can_stream(self.agent.model))

    async def wrap_run_event_stream(self, ctx: Any, *, stream: Any) -> AsyncIterable[Any]:
        """The model's step has streamed the text, so no event needs an operation of its own."""
        async for event in AbstractCapability.wrap_run_event_stream(self, ctx, stream=stream):
            yield event

    async def wrap_run(self, ctx: Any, *, handler: Any) -> Any:
        if not self.in_durable_context:
            return await handler()
        # With any executor, plain callbacks go to the function's loop, which calls them inline.
        with Agent.using_thread_executor(Executor()):
            return await super().wrap_run(ctx, handler=handler)

    def get_default_run_id(self) -> str | None:
        return f"{flow.job}:{next_number(flow, 'run')}" if (flow := current_flow()) else None

    def get_default_conversation_id(self, run_id: str) -> str | None:
        return durable.conversation_id_from_run_id(run_id) if self.in_durable_context else None

    def get_run_clock(self) -> Callable[[], datetime] | None:
        return flow.now if (flow := current_flow()) else None


def _answer_of(data: object) -> Any:
    """Returns None unless the data clearly approves or denies, as a text such as "yes" does not."""
    answer = data if isinstance(data, dict) else {"approved": data}
    if answer.get("approved") is False:
        return ToolDenied(str(answer["reason"])) if answer.get("reason") else ToolDenied()
    return answer.get("approved") is True or None


class WaitForApproval(AbstractCapability[Any]):  # type: ignore[misc]
    """Makes a workflow function wait for a person's decision on each tool call that needs one.

    The job's value `approvals` has the `tool` and `args` of each waiting call, under the key of its
    event. The data `true` approves the call, and `false` or the `timeout` denies it. The data may
    also be `{"approved": false, "reason": "..."}`, and the model then gets the reason. After any
    other event, the call goes on waiting. `notify` is a step that takes `key`, `tool` and `args`.
    """

    def __init__(self, *, timeout: timedelta | float | str | None = None,
                 notify: Step[Any, Any] | str | None = None) -> None:
        if isinstance(timeout, str):
            timeout = from_json(timedelta, timeout)
        self._timeout = timedelta(seconds=timeout) if isinstance(timeout, int | float) else timeout
        self._notify = notify

    async def handle_deferred_tool_calls(self, ctx: Any, *, requests: Any) -> Any:
        if not (flow := current_flow()) or not requests.approvals:
            return None
        async with asyncio.TaskGroup() as group:
            tasks = {call.tool_call_id: group.create_task(self._decision(flow, call))
                     for call in requests.approvals}
        return requests.build_results(approvals={id: task.result() for id, task in tasks.items()})

    async def _decision(self, flow: Flow, call: Any) -> Any:
        # Each call has a key of its own, so a repeated event cannot approve another call.
        key = f"approve/{flow.job}/{next_number(flow, 'approval')}"
        waiting = _open_approvals.setdefault(flow, {})
        waiting[key] = {"tool": call.tool_name, "args": call.args_as_dict()}
        if len(json.dumps(waiting)) > _APPROVALS_BYTES_MAX:
            waiting[key]["args"] = None
        flow.set("approvals", waiting)
        try:
            if self._notify:
                await flow.run(self._notify, key=key, tool=call.tool_name, args=call.args_as_dict())
            return await self._answer(flow, key)
        finally:
            del waiting[key]
            flow.set("approvals", waiting) if waiting else flow.unset("approvals")

    async def _answer(self, flow: Flow, key: str) -> Any:
        began = flow.now()
        while True:
            # `stepctl job why` and the dashboard show the id. Running jobs depend on its wording.
            id = f"approval:{next_number(flow, 'answer')} (send the data true or false)"
            left = None if self._timeout is None else began + self._timeout - flow.now()
            if not (event := await flow.options(id=id).event(key, left)):
                return ToolDenied("Nobody has approved this call in time.")
            if answer := _answer_of(event.data):
                return answer
            flow.log.warning(f"the event {event.id} neither approves nor denies the call: run "
                             f"`stepctl event send {key} --data true`, or send false")
