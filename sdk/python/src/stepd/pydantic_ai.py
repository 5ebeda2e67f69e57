"""Runs a Pydantic AI agent in a workflow function, with its model requests and tools as steps.

    agent = Agent("openai:gpt-5", name="trip", capabilities=[StepdDurability(worker)])

Outside a workflow function, the agent runs as it does without the capability.
"""

import asyncio
import json
import math
import weakref
from collections import defaultdict
from collections.abc import AsyncIterable, Callable, Mapping
from concurrent.futures import Executor
from datetime import datetime, timedelta
from typing import Any

from pydantic_ai import (  # type: ignore[import]
    Agent, CallToolsNode, ModelEmptyResponseError, ModelResponse, ToolDenied, UserError,
)
from pydantic_ai import durable_exec as durable
from pydantic_ai.capabilities import AbstractCapability  # type: ignore[import]

from . import Flow, Worker, current_call, current_flow, from_json
from ._agent_operations import Backend, checked_options
from ._agent_replay import RecordedCalls, is_stand_in, next_number
from ._agent_streams import (
    UNFINISHED_STREAMS_MAX, UNSTREAMED, ask_again_unstreamed, can_stream, is_cut_short, stream_text,
)
from ._agent_transports import SPEC
from .steps import Step

__all__ = ["StepdDurability", "WaitForApproval"]

if not hasattr(durable.BaseDurabilityCapability, "_records_unit_usage"):
    raise ImportError("stepd.pydantic_ai needs pydantic-ai-slim 2.86 or later: upgrade it")

#: A history of stepd 1.4 has taken these changes of Pydantic AI without recording a patch.
_UNRECORDED_PATCHES = frozenset({
    "pydantic_ai:compacted_size", "pydantic_ai:deferred_wrapper_gate",
    "pydantic_ai:model_fallback_judges_streamed_responses",
    "pydantic_ai:runstream_text_waits_for_queued", "pydantic_ai:skip_already_held_at_end",
    "pydantic_ai:wrapper_instructions_in_lowered_block",
    "pydantic_ai:wrapper_relays_lowered_instructions",
    "pydantic_ai.in_flight.no_drain_after_durable_wait"})
#: A value may have 64 KiB, and the rest is for the keys and names of further calls.
_APPROVALS_BYTES_MAX = 48 << 10
_open_approvals: "weakref.WeakKeyDictionary[Flow, dict[str, Any]]" = weakref.WeakKeyDictionary()


class StepdDurability(durable.BaseDurabilityCapability[Any]):  # type: ignore[misc]
    """Adds the agent's steps to `worker`, so create the agent before the worker starts.

    `name` replaces the agent's name in step types and operations. `models` has further model
    objects by name, which a run may select. `model_options` are those of `flow.options`, for each
    model request. With `stream`, the model's text goes to `call.stream`.

    A tool's options are in its `metadata={"stepd": {...}}`. There, `compensate` is a function,
    which may take any of the tool's parameters, `ctx` and the tool's `result` as JSON.
    """

    engine_spec = SPEC
    # A step has its own copy of the usage, and its failure is recorded like its result.
    _records_unit_usage = _accepts_failed_token_count = _records_wrapper_toolset_leaves = True

    def __init__(self, worker: Worker, *, name: str | None = None,
                 models: Mapping[str, Any] | None = None,
                 model_options: Mapping[str, Any] | None = None, stream: bool = True) -> None:
        super().__init__(name=name, models=models,
                         event_stream_handler=stream_text if stream else None)
        self._worker, self._streams = worker, stream
        self._model_options = checked_options(model_options or {}, "the model")
        self._backend: Backend | None = None
        #: How many more streams without a finish reason each model of an agent may send.
        self._streams_left: dict[object, float] = defaultdict(lambda: UNFINISHED_STREAMS_MAX)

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
                and can_stream(self.agent.model))

    async def wrap_run_event_stream(self, ctx: Any, *, stream: Any) -> AsyncIterable[Any]:
        """The model's step has streamed the text, so no event needs an operation of its own."""
        async for event in AbstractCapability.wrap_run_event_stream(self, ctx, stream=stream):
            yield event

    async def wrap_run(self, ctx: Any, *, handler: Any) -> Any:
        if not (flow := current_flow()):
            return await handler()
        # With any executor, plain callbacks go to the function's loop, which calls them inline.
        with (Agent.using_thread_executor(Executor()),
              durable.replay_scope(is_replaying=lambda: flow._replay.is_replaying)):
            return await super().wrap_run(ctx, handler=handler)

    async def before_node_run(self, ctx: Any, *, node: Any) -> Any:
        if (flow := current_flow()) and isinstance(node, CallToolsNode):
            if ctx.tool_manager and ctx.tool_manager.tools is not None:
                await RecordedCalls(flow, self, ctx).restore_tools(node.model_response.tool_calls)
        return await super().before_node_run(ctx, node=node)

    async def on_activate(self, ctx: Any) -> None:
        """A run that begins with the tool calls of its history has no tools before this hook."""
        if (flow := current_flow()) and ctx.run_step == 0 and ctx.tool_manager:
            responses = [each for each in ctx.messages if isinstance(each, ModelResponse)]
            for response in responses[-1:]:
                await RecordedCalls(flow, self, ctx).restore_tools(response.tool_calls)

    async def before_tool_validate(self, ctx: Any, *, call: Any, tool_def: Any, args: Any) -> Any:
        if flow := current_flow():
            await RecordedCalls(flow, self, ctx).judge(call, args)
        return args

    async def _refuses_calls_to_withdrawn_tools(self, ctx: Any) -> bool:
        return not any(map(is_stand_in, ctx.tool_manager.tools.values()))

    async def _patched(self, patch_id: str) -> bool:
        flow = current_flow()
        return not flow or patch_id in _UNRECORDED_PATCHES or flow.patched(patch_id)

    def _record_wrapper_toolset_leaves_in_run(self) -> bool:
        flow = current_flow()
        return not flow or flow.patched("pydantic_ai:record_wrapper_toolset_leaves")

    async def _model_request_stream_operation(self, params: Any) -> Any:
        if (call := current_call()) and (call.checkpoint == UNSTREAMED
                                         or self._streams_left[self.name, params.model_id] <= 0):
            response = await self._model_request_operation(params)
            if self._streams and response.text:
                call.stream(response.text)
            return response
        try:
            return await super()._model_request_stream_operation(params)
        except ModelEmptyResponseError:
            raise ask_again_unstreamed() from None

    def _completed_stream_result(self, params: Any, model: Any, streamed: Any, response: Any,
                                 start: Any) -> Any:
        if is_cut_short(response, streamed):
            self._streams_left[self.name, params.model_id] -= 1
            raise ask_again_unstreamed()
        self._streams_left[self.name, params.model_id] = math.inf
        return super()._completed_stream_result(params, model, streamed, response, start)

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
