"""A function that is served as a workflow, and the job that starts it."""

import asyncio
import contextlib
import hashlib
import inspect
import pickle
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, Generic, NoReturn, ParamSpec, TypeVar

from . import errors
from ._flow import Flow
from ._flow_arguments import with_secrets
from ._flow_errors import WorkflowBug
from ._flow_fit import JobArguments
from ._flow_loop import FlowLoop
from ._flow_replay import Replay
from ._round_trip import warn_once
from ._steps_registry import Step
from ._transport import Json
from ._values import literal

_P = ParamSpec("_P")
_R = TypeVar("_R")


def _source_digest(function: Callable[..., Any]) -> str:
    """It includes the function's module, where its helpers usually are."""
    function = inspect.unwrap(function)
    try:
        source = inspect.getsource(function)
    except OSError:
        code = function.__code__
        source = repr([code.co_code, code.co_names, [
            each for each in code.co_consts if isinstance(each, (str, int, float))]])
    with contextlib.suppress(OSError):
        source += "".join(inspect.findsource(function)[0])
    return hashlib.sha256(source.encode(errors="replace")).hexdigest()[:32]


def _has_reference(value: Any) -> bool:
    if isinstance(value, dict):
        return any(key.startswith("$") or _has_reference(item) for key, item in value.items())
    return isinstance(value, list) and any(map(_has_reference, value))


def _escaped(args: Json) -> Json:
    return {name: {"$literal": value} if _has_reference(value) else value
            for name, value in args.items()}


class Workflow(Step[Any, Any], Generic[_P, _R]):
    """A workflow function. Calling it with a flow runs its code as part of the caller."""

    _leading = 1

    def __init__(self, name: str,
                 function: Callable[Concatenate[Flow, _P], Coroutine[Any, Any, _R]],
                 title: str | None) -> None:
        if not inspect.iscoroutinefunction(function):
            raise TypeError(f"{name} is not an async function: write `async def`")
        super().__init__(name, function,
                         {"title": title, "workflow": True, "source": _source_digest(function)})
        signature = self._phases["execute"]
        first = next(iter(inspect.signature(function).parameters.values()), None)
        if (first is None or first.kind > first.POSITIONAL_OR_KEYWORD
                or signature.hints.get(first.name, Flow) is not Flow or signature.call_names):
            raise TypeError(f"{name}: a workflow function takes a Flow as its first parameter, "
                            "and no Call")
        self._defaults = {name: value for name, value in signature.defaults.items()
                          if value is not inspect.Parameter.empty}

    def __call__(self, flow: Flow, /, *values: _P.args,
                 **args: _P.kwargs) -> Coroutine[Any, Any, _R]:
        coroutine: Coroutine[Any, Any, _R] = self._function(flow, *values, **args)
        return coroutine

    def job(self, /, *values: _P.args, **args: _P.kwargs) -> dict[str, Any]:
        """The job that runs this function, for `run`, `submit`, `transaction` and the like.

        Raises stepd.Refused if the arguments do not fit; inside a workflow function that is a bug.
        """
        loop: object = asyncio._get_running_loop()
        data = (self._arguments_in_function(loop, values, args) if isinstance(loop, FlowLoop)
                else _escaped(self._checked(values, args)))
        return {"name": self._type,
                "steps": [{"id": self._type.rpartition(".")[2], "step": self._type, "args": data}]}

    def _arguments_in_function(self, loop: FlowLoop, values: tuple[Any, ...], args: Json) -> Json:
        """They may contain secrets, and a mistake in them must not roll the caller back."""
        secrets: dict[str, str] = {}
        try:
            data = JobArguments(with_secrets(_escaped(self._checked(values, args, secrets)),
                                             secrets))
        except errors.Refused as error:
            loop.fail(WorkflowBug(str(error)))
        except LookupError:
            loop.fail(WorkflowBug(f"an argument of {self._type} has a secret and a field that "
                                  "begins with $: pass the secret as an argument of its own"))
        data.given = self._by_name(values, args)
        return data

    def _checked(self, values: tuple[Any, ...], args: Json,
                 secrets: dict[str, str] | None = None) -> Json:
        try:
            given = self._by_name(values, args)
            # Notes on fields would change content that a repeated `key` must match.
            data = self._noted(given, literal(given, secrets), on_fields=False)
            if not secrets:
                self._load_arguments(data)
            self._check_sent(given, data, warn_once)
        except (TypeError, ValueError) as error:
            raise errors.Refused(f"the arguments do not fit {self._type}: {error}",
                                 "bad_arguments") from None
        return data

    def _add(self, phase: str, function: Any) -> NoReturn:
        raise TypeError(f"{self._type} is a workflow function, which has no {phase}: stepd "
                        "compensates and probes its steps")

    def _new_replay(self, request: Json) -> Replay:
        """Raises an Outcome if the arguments do not fit."""
        # A run may change its arguments, so a second run needs a copy.
        data = request["args"]
        saved = pickle.dumps(data)
        call, bound = self._bind(request)

        def main(replay: Replay) -> Any:
            given, args = data, bound.keywords
            if replay.has_plain_results:
                args = self._load_arguments(given := pickle.loads(saved))
            if self._takes_fields or not self._defaults.keys() <= given.keys():
                args = replay.memo.keep_defaults(
                    "defaults", args, given, self._load_arguments, self._defaults,
                    replay.warner(f"the arguments of {self._type}"))
            return self._function(Flow(replay), **args)

        return Replay(call, main)


def job_of(workflow: Workflow[Any, Any] | str, args: Json, *options: str) -> Json:
    """The job of a `start` method whose own keyword parameters are `options`."""
    if isinstance(workflow, str):
        return {"workflow": workflow, "args": args}
    if not isinstance(workflow, Workflow):
        raise errors.Refused(f"{getattr(workflow, '__name__', workflow)!r} is not a workflow: pass "
                             "a name, or a function with @worker.workflow", "not_a_workflow")
    for name in options:
        if name in workflow._forms:
            raise errors.Refused(f"{name} is a parameter of both start and {workflow._type}: "
                                 "submit the function's .job(...) instead", "bad_arguments")
    return workflow.job(**args)
