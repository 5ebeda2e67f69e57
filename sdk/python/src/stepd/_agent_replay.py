"""Replays an agent's tool calls as they were recorded, whatever a deploy has done to its tools.

Pydantic AI judges each call of a replayed response again, by the tools that the agent has now.
Here the recorded judgement overrules that one. The memo has it for unusual calls, such as those
that were refused or needed approval. A call whose operation is in the history was accepted.
"""

import copy
import dataclasses
import hashlib
import itertools
import weakref
from collections import Counter
from collections.abc import Container, Sequence
from typing import Any, NamedTuple

from pydantic import ValidationError  # type: ignore[import,attr-defined]
from pydantic_ai import (  # type: ignore[import]
    CombinedToolset, FunctionToolset, ModelRetry, SkipToolValidation, Tool,
)
from pydantic_ai import durable_exec as durable

from . import Flow, StepFailed, StepInDoubt
from ._agent_errors import rebuilt
from ._transport import Json

#: It marks the metadata of a tool that stands in for a removed one.
_REMOVED = "stepd_removed"
_LISTINGS = ("_get_tools", "_get_instructions")
_LISTINGS_AHEAD = 50


class _Started(NamedTuple):
    """A recorded operation of a tool call: the call itself, or its `args_validator`."""

    id: str
    is_validation: bool
    request: Json


_counts: "weakref.WeakKeyDictionary[Flow, Counter[str]]" = weakref.WeakKeyDictionary()
_started: "weakref.WeakKeyDictionary[Flow, dict[str, Any]]" = weakref.WeakKeyDictionary()


def next_number(flow: Flow, name: str) -> int:
    """Counts from 1 in each run of a function, so a replay gets the same numbers."""
    counts = _counts.setdefault(flow, Counter())
    counts[name] += 1
    return counts[name]


async def result_of(operation: Any) -> Any:
    """Raises the error of Pydantic AI with which the operation has failed, if there is one."""
    try:
        return await operation
    except (StepFailed, StepInDoubt) as failure:
        if error := rebuilt(failure.details):
            raise error from failure
        raise


def repeat(flow: Flow, id: str) -> Any:
    """Returns the recorded operation, although its tool may have another step by now."""
    flow.patched(f"compensate {id.rpartition(':')[0]}")  # A history of 1.4 has this patch.
    return flow._replay.repeat(id)


def repeat_removed_listings(flow: Flow, agent: str, labels: Container[str]) -> None:
    """Takes the results of the operations that have listed the tools of a removed toolset."""
    for id in list(itertools.islice(flow._replay.expected, _LISTINGS_AHEAD)):
        label = id.removeprefix(f"{agent}.").rpartition(":")[0]
        if id.startswith(f"{agent}.") and label.endswith(_LISTINGS) and label not in labels:
            if any("tool_args" not in args for _, args in flow._replay.recorded_arguments([id])):
                next_number(flow, f"{agent}.{label}")
                flow._replay.repeat(id)


def is_stand_in(tool: Any) -> bool:
    return _REMOVED in (tool.tool_def.metadata or ())


def _traits(kind: str, sequential: bool, validates: bool, retries: int | None) -> Json:
    """What decides, beside its schema, which operations a tool's call starts. Most have none."""
    traits = {"kind": kind != "function" and kind, "sequential": sequential,
              "validates": validates, "retries": retries}
    return {name: value for name, value in traits.items() if value}


def _fits(tool: Any, args: Any, ctx: Any) -> bool:
    try:
        if isinstance(args, str):
            tool.args_validator.validate_json(args or "{}", context=ctx.validation_context)
        else:
            tool.args_validator.validate_python(copy.deepcopy(args), context=ctx.validation_context)
    except (ValidationError, ModelRetry):
        return False
    return not is_stand_in(tool)


class RecordedCalls:
    """The tool calls of the response that a run of the agent is handling."""

    def __init__(self, flow: Flow, capability: Any, ctx: Any) -> None:
        self._flow, self._replay, self._capability, self._ctx = flow, flow._replay, capability, ctx
        self._agent: str = capability.get_durable_operation_backend().name

    async def restore_tools(self, calls: Sequence[Any]) -> None:
        """Gives the calls the tools that they first met. The next response gets today's again."""
        tools, retries = self._ctx.tool_manager.tools, self._ctx.tool_manager.ctx.retries
        for name in dict.fromkeys(call.tool_name for call in calls):
            if (tool := tools.get(name)) and tool.tool_def.kind == "output":
                continue
            if tool and not self._ctx.is_tool_available(tool.tool_def):
                tool = None
            traits = today = {"unknown": True} if not tool else _traits(
                tool.tool_def.kind, tool.tool_def.sequential, bool(tool.args_validator_func),
                retries.get(name) and tool.max_retries)
            if (noted := self._noted("tool", name)) is not None:
                traits = noted
            elif today and (started := [each for call in calls if call.tool_name == name
                                        for each in self._operations(call.tool_call_id)]):
                traits = self._traits_in(started, is_removed=not tool)
            self._note("tool", name, value=traits or None)
            if traits == today:
                continue
            if "unknown" in traits:
                tools.pop(name, None)
            else:
                tools[name] = self._with_traits(tool or await self._stand_in(name), traits)

    async def judge(self, call: Any, args: Any) -> None:
        """Raises if the tool's schema now accepts a call that it has refused, or the reverse."""
        tool = self._ctx.tool_manager.tools[call.tool_name]
        fits, is_approved = _fits(tool, args, self._ctx), self._ctx.tool_call_approved
        started = [each for each in ([] if fits else self._operations(call.tool_call_id))
                   if each.request["ctx"]["tool_call_approved"] >= is_approved]
        noted = self._noted("call", call.tool_call_id, is_approved)
        has_fitted = fits or bool(started) if noted is None else noted
        # A call that is denied or deferred leaves no operation.
        is_usual = has_fitted and tool.tool_def.kind == "function"
        self._note("call", call.tool_call_id, is_approved, value=None if is_usual else has_fitted)
        if has_fitted and not fits:
            await self._repeat_call(self._ctx, is_validation=True)
            raise SkipToolValidation(started[0].request["tool_args"] if started
                                     else call.args_as_dict())
        if not has_fitted and (fits or is_stand_in(tool)):
            raise ModelRetry(f"The tool {call.tool_name} " + (
                "has refused these arguments." if fits else "no longer exists."))

    def _key(self, *parts: object) -> str:
        text = repr((self._agent, self._ctx.run_id, self._ctx.run_step, *parts))
        return f"agent/{hashlib.sha256(text.encode()).hexdigest()[:16]}"

    def _noted(self, *parts: object) -> Any:
        """A rerun may have left notes on the part that it has dropped."""
        noted = self._replay.memo.fields if self._replay.is_replaying else {}
        return noted.get(self._key(*parts))

    def _note(self, *parts: object, value: Any) -> None:
        self._replay.memo.put_if_room(self._key(*parts), value)

    def _operations(self, call_id: str) -> list[_Started]:
        """It reads the recorded arguments once in a replay, and only if a call is in doubt."""
        agent, by_agent = self._agent, _started.setdefault(self._flow, {})
        if agent not in by_agent and self._replay.expected:
            by_agent[agent] = {}
            ids = [id for id in self._replay.expected
                   if id.startswith(f"{agent}.") and not id.startswith(f"{agent}.model:")]
            for id, request in self._replay.recorded_arguments(ids):
                if "tool_args" in request:
                    ctx = request["ctx"]
                    key = ctx["run_id"], ctx["run_step"], ctx["tool_call_id"]
                    by_agent[agent].setdefault(key, []).append(
                        _Started(id, id.rpartition(":")[0].endswith("validate_args"), request))
        found = by_agent.get(agent, {}).get((self._ctx.run_id, self._ctx.run_step, call_id), ())
        return [each for each in found if each.id in self._replay.expected]

    @staticmethod
    def _traits_in(started: list[_Started], *, is_removed: bool) -> Json:
        first = started[0].request
        tool, ctx = first.get("tool_def") or first["tool"]["definition"], first["ctx"]
        # The toolset that has asked for the approval may be gone with its tool.
        kind = "unapproved" if is_removed and ctx["tool_call_approved"] else tool["kind"]
        return _traits(kind, tool["sequential"], any(each.is_validation for each in started),
                       ctx["retry"] and ctx["max_retries"])

    def _with_traits(self, tool: Any, traits: Json) -> Any:
        async def validate(ctx: Any, /, **_: Any) -> None:
            await self._repeat_call(ctx, is_validation=True)

        return dataclasses.replace(
            tool, max_retries=traits.get("retries", max(tool.max_retries, 1)),
            args_validator_func=traits.get("validates") and (tool.args_validator_func or validate),
            tool_def=dataclasses.replace(tool.tool_def, kind=traits.get("kind", "function"),
                                         sequential="sequential" in traits))

    async def _stand_in(self, name: str) -> Any:
        async def run(ctx: Any, /, **_: Any) -> Any:
            return await self._repeat_call(ctx, is_validation=False)

        tool = Tool.from_schema(run, name, "", {"type": "object"}, takes_ctx=True)
        tool.metadata = {_REMOVED: True}
        return (await CombinedToolset([FunctionToolset([tool])]).get_tools(self._ctx))[name]

    async def _repeat_call(self, ctx: Any, *, is_validation: bool) -> Any:
        for each in self._operations(ctx.tool_call_id):
            if each.is_validation == is_validation:
                next_number(self._flow, each.id.rpartition(":")[0])
                result = await result_of(repeat(self._flow, each.id))
                return await self._capability._recorded_tool_result(
                    durable.JSON_CODEC.load(durable.CallToolResult, result), ctx, run_here=set())
        if not is_validation:
            raise ModelRetry(f"The tool {ctx.tool_name} no longer exists.")
        return None
