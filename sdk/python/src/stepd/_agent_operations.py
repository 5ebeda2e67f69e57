"""Serves each durable operation of a Pydantic AI agent as a step, and runs it from the function."""

import re
import weakref
from collections import Counter
from collections.abc import Mapping
from typing import Any

from pydantic_ai import durable_exec as durable  # type: ignore[import]
from pydantic_ai.capabilities import ModelFallback, RetryOnModelErrors  # type: ignore[import]

from . import Call, Flow, StepFailed, StepInDoubt, Worker, current_call, current_flow
from ._agent_compensation import compensate, compensation_of, with_effect
from ._agent_errors import outcome_of, rebuilt
from ._agent_transports import Transports
from .steps import Step

_MODEL_TIMEOUT_SECONDS = 600
_OPTIONS = ("compensate", "heartbeat", "retry", "runs_on", "timeout", "within")
_READ_ONLY = (durable.ToolsetGetToolsId, durable.ToolsetGetInstructionsId,
              durable.ToolsetValidateToolArgumentsId)
_counts: "weakref.WeakKeyDictionary[Flow, Counter[str]]" = weakref.WeakKeyDictionary()


def next_number(flow: Flow, name: str) -> int:
    """Counts from 1 in each run of a function, so a replay gets the same numbers."""
    counts = _counts.setdefault(flow, Counter())
    counts[name] += 1
    return counts[name]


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


class _BoundOperation:
    """The function's side of an operation. A function tool's also has a step with compensation."""

    saga_step: Step[Any, Any] | None = None

    def __init__(self, operation: Any, step: Step[Any, Any], agent_name: str, label: str,
                 options: Mapping[str, Any]) -> None:
        self.operation = operation
        self._step, self._agent_name, self._label, self._options = step, agent_name, label, options

    async def __call__(self, params: Any, *, config: Mapping[str, Any] | None = None) -> Any:
        flow, request = current_flow(), self.operation.parameter_transport.dump(params)
        assert flow, "Pydantic AI dispatches operations only inside a workflow function"
        options, step = dict(config or self._options), self._step
        is_tool = isinstance(self.operation.operation_id, durable.ToolsetCallToolId)
        name = f"{self._agent_name}.{params.name.replace('#', '_') if is_tool else self._label}"
        # A job that has called the tool before it got a compensation keeps the plain step.
        if options.pop("compensate", None) and is_tool and flow.patched(f"compensate {name}"):
            step = self._saga_step_for(params)
        # It has an id, because its arguments have times that differ in a replay.
        operations = flow.options(id=f"{name}:{next_number(flow, name)}", **options)
        try:
            result = await operations.run(step, **request)
        except (StepFailed, StepInDoubt) as failure:
            if error := rebuilt(failure.details):
                raise error from failure
            raise
        return self.operation.result_codec.load(result)

    def _saga_step_for(self, params: Any) -> Step[Any, Any]:
        if self.saga_step and compensation_of(self.operation.parameter_transport.toolset, params):
            return self.saga_step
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
        self._worker, self._name = worker, _word(name)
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
            except Exception as error:
                if outcome := outcome_of(error, may_retry=self._retries_models or not is_model):
                    raise outcome from error
                raise

        async def run_saga(call: Call, **request: Any) -> Any:
            return with_effect(await run(**request), call)

        async def undo(call: Call, **request: Any) -> None:
            await compensate(transport.toolset, transport.load(request), call)

        step_type = f"agent.{self._name}.{name}"
        step = self._worker.step(step_type, timeout=_MODEL_TIMEOUT_SECONDS if is_model else None,
                                 read_only=is_model or isinstance(id, _READ_ONLY))(run)
        bound = _BoundOperation(operation, step, self._name,
                                "model" if isinstance(id, durable.ModelRequestId) else name, config)
        if isinstance(id, durable.ToolsetCallToolId) and id.toolset_kind == "function":
            bound.saga_step = self._worker.step(f"{step_type}_with_undo")(run_saga)
            bound.saga_step.compensate(undo)
        return bound, ()
