"""Compensates the calls of an agent's tools."""

import asyncio
import inspect
import typing
from collections.abc import Callable
from typing import Any

from pydantic import TypeAdapter  # type: ignore[import,attr-defined]
from pydantic_ai import durable_exec as durable  # type: ignore[import]

from . import Call
from ._agent_transports import ToolChanged, revalidated

#: A tool returns these as results, but has not done its work.
_WITHOUT_EFFECT = ("approval_required", "call_deferred", "model_retry")


def compensation_of(toolset: Any, name: str) -> Callable[..., Any] | None:
    """The function that the tool's own metadata names, which every worker can look up."""
    metadata = getattr(toolset.tools.get(name), "metadata", None) or {}
    function = (metadata.get("stepd") or {}).get("compensate")
    return function if callable(function) else None


def name_of(function: Callable[..., Any] | None) -> str | None:
    """Returns None for a method, a closure or a lambda, whose name need not be unique."""
    if inspect.isfunction(function) and function.__qualname__.isidentifier():
        return f"{function.__module__}.{function.__qualname__}"
    return None


def _recorded_compensation(toolset: Any, request: dict[str, Any]) -> Callable[..., Any]:
    """A tool that a deploy has renamed is found by the name of its compensation."""
    name = request["tool"]["original_name"] or request["name"]
    if function := compensation_of(toolset, name):
        return function
    for each in (compensation_of(toolset, other) for other in toolset.tools):
        if each and request.get("compensation") and name_of(each) == request["compensation"]:
            return each
    raise LookupError(f"the tool {name} has lost its compensation: deploy both again, and hide the "
                      "tool from the model with prepare=lambda *_: None")


async def _arguments(toolset: Any, params: Any, function: Callable[..., Any]) -> dict[str, Any]:
    """If the tool no longer takes them, the compensation's own annotations give their types."""
    try:
        return dict((await revalidated(toolset, params)).tool_args)
    except ToolChanged:
        hints = typing.get_type_hints(function) if inspect.isroutine(function) else {}
        return {name: TypeAdapter(hints.get(name, Any)).validate_python(value)
                for name, value in params.tool_args.items()}


def with_effect(result: dict[str, Any], call: Call) -> dict[str, Any]:
    """Records whether the call, or an earlier attempt of it, needs its compensation."""
    has_timed_out = str(result.get("message")).startswith("Timed out after ")
    return result | {"may_have_effect": result["kind"] not in _WITHOUT_EFFECT or has_timed_out
                     or call.attempt > 1 or call.outcome_unknown}


async def compensate(transport: Any, request: dict[str, Any], call: Call) -> None:
    """Gives the function those of the tool's arguments, `ctx` and `result` that it takes."""
    output = call.output or {"may_have_effect": True}
    if not output["may_have_effect"]:
        return
    function, params = _recorded_compensation(transport.toolset, request), transport.load(request)
    args = await _arguments(transport.toolset, params, function)
    parameters = inspect.signature(function).parameters
    takes_all = any(each.kind is each.VAR_KEYWORD for each in parameters.values())
    offered = {"ctx": params.ctx, "result": output.get("result")} | args
    taken = {name: value for name, value in offered.items()
             if name in parameters or takes_all and name in args}
    with durable.durable_unit_scope():
        # A plain function gets a thread, and an `async` one only makes its coroutine there.
        if inspect.isawaitable(returned := await asyncio.to_thread(function, **taken)):
            await returned
