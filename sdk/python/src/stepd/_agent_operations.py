"""Serves each durable operation of a Pydantic AI agent as a step, and runs it from the function."""

import re
from collections.abc import Mapping
from typing import Any

from pydantic_ai import durable_exec as durable  # type: ignore[import]
from pydantic_ai.capabilities import ModelFallback, RetryOnModelErrors  # type: ignore[import]

from . import Call, Worker, current_call, current_flow
from ._agent_compensation import compensate, compensation_of, name_of, with_effect
from ._agent_errors import outcome_of
from ._agent_replay import next_number, repeat, repeat_removed_listings, result_of
from ._agent_transports import ToolChanged, Transports
from .steps import Retry, Step

_MODEL_TIMEOUT_SECONDS = 600
_OPTIONS = ("compensate", "heartbeat", "retry", "runs_on", "timeout", "within")
_LISTINGS = (durable.ToolsetGetToolsId, durable.ToolsetGetInstructionsId)
_READ_ONLY = (*_LISTINGS, durable.ToolsetValidateToolArgumentsId)
_CHANGED_TOOL_ATTEMPTS = 5


def checked_options(options: object, owner: str) -> Mapping[str, Any]:
    if not isinstance(options, Mapping) or options.keys() - set(_OPTIONS):
        raise ValueError(f"the stepd options of {owner} are {options!r}: use a dict with any of "
                         + ", ".join(_OPTIONS))
    return options


def _options_of_tool(operation_id: object, tool: Any, name: str) -> Any:
    options = (tool and tool.tool_def.metadata or {}).get("stepd", {})
    return options is not False and checked_options(options, f"the tool {name}")


def _word(text: str) -> str:
    return re.sub("[^a-z0-9]+", "_", text.lower()).strip("_")


def _told_to_model(error: ToolChanged, call: Call | None) -> dict[str, Any]:
    """In a rolling deploy, one of the first attempts may reach a worker that has the tool."""
    if call and call.attempt < _CHANGED_TOOL_ATTEMPTS and not call.last_attempt:
        raise Retry("tool_changed", str(error), no_effect=True)
    return {"kind": "tool_failed", "message": f"This call could not be completed, because {error}. "
                                              "An earlier attempt may have taken effect."}


class _BoundOperation:
    """The function's side of an operation. A function tool's also has a step with compensation."""

    saga_step: Step[Any, Any] | None = None

    def __init__(self, operation: Any, step: Step[Any, Any], backend: "Backend", label: str,
                 options: Mapping[str, Any]) -> None:
        self.operation = operation
        self._step, self._backend, self._label, self._options = step, backend, label, options

    async def __call__(self, params: Any, *, config: Mapping[str, Any] | None = None) -> Any:
        flow, agent, kind = current_flow(), self._backend.name, self.operation.operation_id
        assert flow, "Pydantic AI dispatches operations only inside a workflow function"
        is_tool = isinstance(kind, durable.ToolsetCallToolId)
        name = f"{agent}.{params.name.replace('#', '_') if is_tool else self._label}"
        # It has an id, because its arguments have times that differ in a replay.
        id = f"{name}:{next_number(flow, name)}"
        repeat_removed_listings(flow, agent, self._backend.labels)
        if id in flow._replay.expected:
            return self.operation.result_codec.load(await result_of(repeat(flow, id)))
        if isinstance(kind, _LISTINGS) and not flow._replay.takes_new_operations:
            return self._empty_listing()
        options, step = dict(config or self._options), self._step
        request = self.operation.parameter_transport.dump(params)
        if options.pop("compensate", None) and is_tool:
            step, request["compensation"] = self._saga_step_for(params)
        result = await result_of(flow.options(id=id, **options).run(step, **request))
        return self.operation.result_codec.load(result)

    def _empty_listing(self) -> Any:
        """A toolset that a deploy has added had no tools in the part that is replayed."""
        if isinstance(kind := self.operation.operation_id, durable.ToolsetGetInstructionsId):
            return None
        return {} if kind.toolset_kind == "mcp" else durable.DynamicToolsResult(
            tools={}, instructions=None)

    def _saga_step_for(self, params: Any) -> tuple[Step[Any, Any], str | None]:
        """Returns it with the name of the compensation."""
        if self.saga_step and (function := compensation_of(
                self.operation.parameter_transport.toolset,
                getattr(params.tool, "original_name", None) or params.name)):
            return self.saga_step, name_of(function)
        raise ValueError(f"the compensation of the tool {params.name} cannot be used: name a "
                         "function in the tool's own metadata, and wrap a tool of an MCP server or "
                         "a dynamic toolset in a function tool")


class Backend(durable.RegisteredOperationBackend):  # type: ignore[misc]
    """Adds the steps of one agent to a worker."""

    def __init__(self, worker: Worker, agent: Any, name: str,
                 model_options: Mapping[str, Any]) -> None:
        super().__init__(
            namer=durable.JournalOperationNamer(""), parameter_transports=Transports(agent),
            config=durable.RoleBasedOperationConfig(model=model_options, event={}, capability={},
                                                    tool={}, resolve_tool=_options_of_tool))
        self._worker, self.name = worker, _word(name)
        #: Those of the agent's steps, which are in the ids of their operations.
        self.labels: set[str] = set()
        capabilities: list[object] = []
        agent.root_capability.apply(capabilities.append)
        self._retries_models = not any(isinstance(each, (ModelFallback, RetryOnModelErrors))
                                       for each in capabilities)

    def execution_attempt(self) -> int:
        return call.attempt if (call := current_call()) else 1

    def register(self, operation: Any, *, name: str,
                 config: Mapping[str, Any]) -> tuple[Any, tuple[()]]:
        id, transport = operation.operation_id, operation.parameter_transport
        is_model = operation.config_role == "model"
        # A toolset's id is unique in its agent, so its kind need not be in the step type.
        name = _word(re.sub(r"^__([a-z]+_toolset|mcp_server)__(<agent>)?", "", name))

        async def run(**request: Any) -> Any:
            try:
                with durable.durable_unit_scope():
                    result = await operation.handler(transport.load(request))
                return operation.result_codec.dump(result)
            except ToolChanged as error:
                return _told_to_model(error, current_call())
            except Exception as error:
                if outcome := outcome_of(error, may_retry=self._retries_models or not is_model):
                    raise outcome from error
                raise

        async def run_saga(call: Call, **request: Any) -> Any:
            return with_effect(await run(**request), call)

        async def undo(call: Call, **request: Any) -> None:
            await compensate(transport, request, call)

        self.labels.add(name)
        step_type = f"agent.{self.name}.{name}"
        step = self._worker.step(step_type, timeout=_MODEL_TIMEOUT_SECONDS if is_model else None,
                                 read_only=is_model or isinstance(id, _READ_ONLY))(run)
        bound = _BoundOperation(operation, step, self,
                                "model" if isinstance(id, durable.ModelRequestId) else name, config)
        if isinstance(id, durable.ToolsetCallToolId) and id.toolset_kind == "function":
            bound.saga_step = self._worker.step(f"{step_type}_with_undo")(run_saga)
            bound.saga_step.compensate(undo)
        return bound, ()
