"""What a worker and a step server share: the steps and workflow functions that they serve."""

import functools
import re
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any, Concatenate, ParamSpec, TypeVar

from ._flow import Flow, Workflow
from ._flow_arguments import Duration
from ._instance_class import methods_of
from ._step import Step
from ._steps_call import Call
from ._steps_hooks import Hooks
from ._values import literal

_P = ParamSpec("_P")
_R = TypeVar("_R")
_C = TypeVar("_C", bound=type)
_F = TypeVar("_F", bound=Callable[..., Any])
_RETRY_FIELDS = ("attempts_max", "initial_ms", "max_ms", "multiplier", "jitter")


def require_step_type(name: object, example: str) -> None:
    if not isinstance(name, str) or not re.fullmatch(r"[a-z][a-z0-9_]*(\.[a-z][a-z0-9_]*)+", name):
        raise ValueError(f"{name!r} is not a step type: write lowercase words with dots, as in "
                         + example)


def require_retry_fields(owner: str, retry: Mapping[str, float] | None) -> None:
    if unknown := set(retry or ()) - set(_RETRY_FIELDS):
        raise ValueError(f"{owner}: retry has no field {min(unknown)}; use "
                         + ", ".join(_RETRY_FIELDS))


class Registry:
    """Steps and their hooks: the base of `Worker` and `Steps`."""

    _serves_workflows = False
    _forwards_logging = False

    def __init__(self) -> None:
        self._steps: dict[str, Step[Any, Any]] = {}
        self._hooks = Hooks()
        self._hooks_of: dict[str, Hooks] = {}

    def step(self, step_type: str, *, title: str | None = None, timeout: float | None = None,
             retry: Mapping[str, float] | None = None, not_repeatable: bool = False,
             read_only: bool | Mapping[str, Sequence[str]] = False,
             args_schema: Mapping[str, Any] | None = None,
             output_schema: Mapping[str, Any] | None = None, heartbeat: float | None = None,
             limit: Mapping[str, Any] | None = None, injected: Sequence[str] = (),
             queue: str | Mapping[str, Any] | None = None, priority: int | None = None,
             runs_on: str | None = None, tags: Mapping[str, Any] | None = None,
             expected_errors: Sequence[str] | None = None, delay: Duration | None = None,
             outage: float | None = None,
             ) -> Callable[[Callable[_P, _R]], Step[_P, _R]]:
        """Decorates a function as the step `step_type`, such as "shop.charge".

        Its parameters are the step's arguments, and its result is the output. The schemas follow
        from the annotations unless they are given. `timeout` is in seconds. Without it, a call on
        a worker has no limit, and one in a step server 30 s. `retry` may have attempts_max,
        initial_ms, max_ms, multiplier and jitter. A `not_repeatable` step without a probe is
        parked, not called again, when its effect is unknown. A `read_only` step leaves no effect
        when it fails; {"method": ["GET"]} limits that to values of one argument.

        In a worker, a call is stopped after `heartbeat` seconds without `call.heartbeat()`. A call
        goes on for at most `outage` seconds without stepd, so a shorter time replaces a dead worker
        sooner. A step server ignores both options.

        Each job of the step gets `queue`, `priority`, `runs_on`, `tags`, `expected_errors` and
        `delay`. `limit` has the fields of a limit on its calls, and `queue` may have those of a
        queue; stepd defines both under the step's type. `runs_on` also applies to operations.

        `injected` names the parameters that another decorator supplies. They are not arguments.
        """
        require_step_type(step_type, '@steps.step("shop.charge")')
        require_retry_fields(step_type, retry)
        settings = {"title": title, "retry": retry, "not_repeatable": not_repeatable,
                    "read_only": None if read_only is False else read_only,
                    "timeout_ms": None if timeout is None else round(timeout * 1000),
                    "heartbeat_ms": None if heartbeat is None else round(heartbeat * 1000),
                    "outage_ms": None if outage is None else round(outage * 1000),
                    "args_schema": args_schema, "output_schema": output_schema,
                    "limit": literal(limit),
                    "injected": [injected] if isinstance(injected, str) else injected}

        def register(function: Callable[_P, _R]) -> Step[_P, _R]:
            step = Step(step_type, function, settings)
            step._apply_settings(queue=queue, priority=priority, runs_on=runs_on, tags=tags,
                                 expected_errors=expected_errors, delay=delay)
            self._add(step_type, step, self._hooks)
            return step

        return register

    def workflow(self, name: str, *, title: str | None = None,
                 queue: str | Mapping[str, Any] | None = None, priority: int | None = None,
                 runs_on: str | None = None, tags: Mapping[str, Any] | None = None,
                 expected_errors: Sequence[str] | None = None,
                 delay: Duration | None = None) -> Callable[
            [Callable[Concatenate[Flow, _P], Coroutine[Any, Any, _R]]], Workflow[_P, _R]]:
        """Decorates an `async` function as the workflow `name`, such as "shop.order". Workers only.

        Its first parameter is a Flow, and the others are the workflow's arguments. Hooks surround
        its steps, but not the function. The settings of its jobs are as for `step`.
        """
        require_step_type(name, '@worker.workflow("shop.order")')

        def register(function: Any) -> Any:
            workflow: Workflow[Any, Any] = Workflow(name, function, title)
            workflow._apply_settings(queue=queue, priority=priority, runs_on=runs_on, tags=tags,
                                     expected_errors=expected_errors, delay=delay)
            self._add(name, workflow, self._hooks)
            return workflow

        return register

    def instance(self, name: str) -> Callable[[_C], _C]:
        """Decorates a dataclass or Pydantic model as the class `name`, such as "shop.wallet".

        stepd stores the fields of each instance, and runs its requests one at a time and in order.
        Each field needs a default. A method with `@request` is the function `name.METHOD`.
        A static method `migrate` may convert each stored JSON object before it is loaded.
        Workers only.
        """
        require_step_type(name, '@worker.instance("shop.wallet")')

        def register(kind: _C) -> _C:
            for method in methods_of(name, kind):
                require_step_type(method._type, "shop.wallet.top_up for the method top_up")
                self._add(method._type, method, self._hooks)
            return kind

        return register

    def around(self, hook: _F) -> _F:
        """Decorates a generator function that takes the Call and yields once, while the call runs.

        The hook runs in the function's thread or task, and its exceptions count as the function's.
        An `async` hook surrounds only `async` functions. The first hook is the outermost.
        """
        self._hooks.add(hook)
        return hook

    def include(self, other: "Registry") -> None:
        """Adds the steps that a `Steps` or `Worker` has now. Its hooks run inside this one's."""
        for step_type, step in other._steps.items():
            self._add(step_type, step, Hooks(self._hooks, other._hooks_of[step_type]))

    def _checked_answer(self, call: Call, answer: dict[str, Any],
                        is_typed: bool = False) -> dict[str, Any]:
        """Adds notes to the output of a `typed` operation. Other readers get only the JSON."""
        step = self._steps.get(call.step_type)
        if step is None or answer.get("output") is None or not step._output_trip.is_needed:
            return answer
        if "continue" in answer.get("workflow", ()):  # The output has the successor's arguments.
            return answer
        try:
            data = literal(answer["output"])
        except ValueError:  # The encoder reports it.
            return answer
        if is_typed:
            data = step._output_trip.noted(answer["output"], data, wraps=True)
        step._output_trip.check(
            answer["output"], data,
            functools.partial(call.log.warning, "in the result of %s, %s", call.step_type))
        return answer | {"output": data}

    def _add(self, step_type: str, step: Step[Any, Any], hooks: Hooks) -> None:
        if step._description.get("workflow") and not self._serves_workflows:
            raise TypeError(f"{step_type} is a workflow function, which a step server cannot "
                            "serve: define it on a stepd.Worker")
        if step_type in self._steps:
            raise ValueError(f"the step {step_type} is defined twice")
        self._hooks_of[step_type] = hooks
        self._steps = self._steps | {step_type: step}  # Other threads may be reading it.
