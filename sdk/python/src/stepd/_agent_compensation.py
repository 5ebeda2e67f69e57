"""Compensates the calls of an agent's tools."""

import asyncio
import inspect
from collections.abc import Callable
from typing import Any

from pydantic_ai import durable_exec as durable  # type: ignore[import]

from . import Call
from ._agent_transports import SPEC

#: A tool returns these as results, but has not done its work.
_WITHOUT_EFFECT = ("approval_required", "call_deferred", "model_retry")


def compensation_of(toolset: Any, params: Any) -> Callable[..., Any] | None:
    """The function that the tool's own metadata names, which every worker can look up."""
    name = getattr(params.tool, "original_name", None) or params.name
    metadata = getattr(toolset.tools.get(name), "metadata", None) or {}
    function = (metadata.get("stepd") or {}).get("compensate")
    return function if callable(function) else None


def with_effect(result: dict[str, Any], call: Call) -> dict[str, Any]:
    """Records whether the call, or an earlier attempt of it, needs its compensation."""
    has_timed_out = str(result.get("message")).startswith("Timed out after ")
    return result | {"may_have_effect": result["kind"] not in _WITHOUT_EFFECT or has_timed_out
                     or call.attempt > 1 or call.outcome_unknown}


async def compensate(toolset: Any, params: Any, call: Call) -> None:
    """Gives the function those of the tool's arguments, `ctx` and `result` that it takes."""
    output = call.output or {"may_have_effect": True}
    if not output["may_have_effect"]:
        return
    if not (function := compensation_of(toolset, params)):
        raise LookupError(f"the tool {params.name} has lost its compensation: deploy it again")
    args = (await durable.revalidate_function_call(toolset, params, engine_spec=SPEC)).tool_args
    parameters = inspect.signature(function).parameters
    takes_all = any(each.kind is each.VAR_KEYWORD for each in parameters.values())
    offered = {"ctx": params.ctx, "result": output.get("result")} | args
    taken = {name: value for name, value in offered.items()
             if name in parameters or takes_all and name in args}
    with durable.durable_unit_scope():
        # A plain function gets a thread, and an `async` one only makes its coroutine there.
        if inspect.isawaitable(returned := await asyncio.to_thread(function, **taken)):
            await returned
