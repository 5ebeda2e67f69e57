"""Converts the parameters of Pydantic AI's durable operations to a step's arguments, and back."""

import dataclasses
import functools
import typing
from collections.abc import Callable
from typing import Any

from pydantic import (  # type: ignore[import,attr-defined]
    PydanticUserError, TypeAdapter, ValidationError,
)
from pydantic_ai import ModelMessage, ToolDefinition, UserError  # type: ignore[import]
from pydantic_ai import durable_exec as durable
from pydantic_ai.models import ModelRequestContext, ModelRequestParameters  # type: ignore[import]

from ._steps_models import withhold_masked
from ._value_parts import parts
from ._values import Secret

SPEC = durable.DurabilityEngineSpec(
    engine_name="stepd", durable_unit_noun="step", durable_container_noun="workflow function",
    codec=durable.JSON_CODEC, tool_config_key="stepd", thread_wakeable_loop=False,
    serialization_failure=lambda error: UserError(f"a step's result is not JSON: {error}"),
    # A step may run on another worker, so it opens its own toolset.
    toolset_lifecycles={"function": "enter-outside-durable", "mcp": "enter-outside-durable",
                        "dynamic": "enter-never"},
    unsupported_runtime_toolset_kinds=frozenset({"function", "mcp", "dynamic"}),
    _records_unit_failures=True)

_CONTEXTS = ("ctx", "run_context")
#: `ModelSettings` would drop the fields that only a provider's subclass has.
_SETTINGS = dict[str, Any] | None
_REQUEST = {"messages": list[ModelMessage], "model_settings": _SETTINGS,
            "model_request_parameters": ModelRequestParameters}
_adapter = functools.cache(TypeAdapter)


class ToolChanged(Exception):
    """This worker's code has no tool that takes the call, as after a deploy."""


def _without_function(value: object) -> None:
    """A tool's metadata may have its compensation, which a step looks up by itself."""
    if not callable(value):
        raise TypeError(f"{type(value).__name__} is not JSON, so it cannot reach a step: keep it "
                        "out of the agent's settings and metadata")


def _without_secret(value: object) -> None:
    if not isinstance(value, Secret):
        raise ValueError(f"{type(value).__name__} is not JSON")


def _with_secrets(value: Any, data: Any) -> Any:
    """Puts each `flow.secret` back, also one from a SecretStr, so that stepd fills it in."""
    if isinstance(secret := getattr(value, "_secret_value", value), Secret):
        return secret
    for _, part, key in parts(value, data) if isinstance(data, (dict, list)) else ():
        data[key] = _with_secrets(part, data[key])
    return data


def _dump(kind: Any, value: Any) -> Any:
    return _adapter(kind).dump_python(value, mode="json", by_alias=True, fallback=_without_function)


def _load(kind: Any, data: Any) -> Any:
    return _adapter(kind).validate_python(data)


class _Transport:
    """Carries each field of the dataclass `kind`, and the run's context and deps."""

    def __init__(self, agent: Any, kind: Any, toolset: Any = None) -> None:
        self._agent, self._kind, self.toolset = agent, kind, toolset
        hints = typing.get_type_hints(kind) | {"model_settings": _SETTINGS}
        self._types = {field.name: hints[field.name] for field in dataclasses.fields(kind)}

    def dump(self, params: Any) -> dict[str, Any]:
        data: dict[str, Any] = {}
        for name, kind in self._types.items():
            if (value := getattr(params, name)) is None:
                data[name] = None
            elif name in _CONTEXTS:
                data[name] = _dump(Any, durable.DurableRunContext.serialize_run_context(value))
                data["deps"] = self._dump_deps(value.deps)
            elif name == "tool":
                data[name] = {"definition": _dump(ToolDefinition, value.tool_def),
                              "original_name": getattr(value, "original_name", None)}
            elif name == "request_context":
                data[name] = {field: _dump(each, getattr(value, field)) for field, each in (
                    _REQUEST | {"model_id": Any, "streaming": bool}).items()}
            else:
                data[name] = _dump(kind, value)
        return data

    def load(self, data: dict[str, Any], *, runtime: object = None) -> Any:
        """A field that an earlier release has not recorded gets its default."""
        fields: dict[str, Any] = {}
        for name in sorted(self._types.keys() & data.keys(), key=lambda name: name == "tool"):
            if (value := data[name]) is None:
                fields[name] = None
            elif name in _CONTEXTS:
                fields[name] = durable.DurableRunContext.restore(
                    value, deps=self._load_deps(data["deps"]), agent=self._agent, engine_spec=SPEC)
            elif name == "tool":
                fields[name] = self._load_tool(value, fields["ctx"])
            elif name == "request_context":
                fields[name] = request = ModelRequestContext(
                    model=None,  # type: ignore[arg-type]
                    **{field: _load(each, value[field]) for field, each in _REQUEST.items()})
                request.model_id, request.streaming = value["model_id"], value["streaming"]
            else:
                fields[name] = _load(self._types[name], value)
        return self._kind(**fields)

    @property
    def _deps_type(self) -> Any:
        return Any if self._agent.deps_type is object else self._agent.deps_type

    def _dump_deps(self, deps: Any) -> Any:
        try:
            return _with_secrets(deps, _adapter(self._deps_type).dump_python(
                deps, mode="json", by_alias=True, warnings=False, fallback=_without_secret))
        except (PydanticUserError, ValueError) as error:
            raise UserError(f"the deps of the agent {self._agent.name} are not JSON, which a step "
                            "needs: keep clients and connections in a module") from error

    def _load_deps(self, data: Any) -> Any:
        """A strict model takes JSON text, but not its Python form."""
        if data is None:
            return None
        text = _adapter(Any).dump_json(data).decode()
        return withhold_masked(_adapter(self._deps_type).validate_json(text), text)

    def _load_tool(self, data: dict[str, Any], ctx: Any) -> Any:
        """Returns None for a tool that a deploy has removed."""
        renamed = {"original_name": data["original_name"]} if data["original_name"] else {}
        definition = _load(ToolDefinition, data["definition"])
        try:
            return self.toolset.tool_for_tool_def(definition, ctx=ctx, **renamed)
        except KeyError:
            return None


async def revalidated(toolset: Any, params: Any) -> Any:
    """Converts a call's JSON arguments to the types of its tool, or raises ToolChanged."""
    if params.tool is None:
        raise ToolChanged(f"the tool {params.name} no longer exists")
    try:
        return await durable.revalidate_function_call(toolset, params, engine_spec=SPEC)
    except ValidationError as error:
        problems = "; ".join(": ".join([*map(str, each["loc"]), each["msg"]])
                             for each in error.errors())
        raise ToolChanged(f"the tool {params.name} takes other arguments ({problems})") from None


def _carrying(kind: Any) -> Callable[..., _Transport]:
    return lambda transports, *_: _Transport(transports.agent, kind)


class Transports(durable.ParameterTransports):  # type: ignore[misc]
    """The transports of one agent."""

    #: A model that forbids extra fields would refuse its own computed ones in the step.
    _function_args_round_trip = True

    def __init__(self, agent: Any) -> None:
        self.agent = agent

    model_request = _carrying(durable.ModelRequestParams)
    compact_messages = _carrying(durable.ModelCompactMessagesParams)
    cancel_suspended_response = _carrying(durable.ModelCancelSuspendedResponseParams)
    capability_operation = _carrying(durable.CapabilityOperationParams)
    workspace_call = _carrying(durable.WorkspaceCallParams)
    get_tools = get_instructions = dynamic_get_tools = _carrying(durable.ToolsetGetToolsParams)
    dynamic_call = _carrying(durable.DynamicToolsetCallToolParams)

    def function_call(self, toolset: Any) -> _Transport:
        return _Transport(self.agent, durable.ToolsetCallToolParams, toolset)

    mcp_call = function_call

    async def prepare_function_call(self, toolset: Any, params: Any) -> Any:
        return await revalidated(toolset, params)
