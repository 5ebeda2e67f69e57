"""A function that is served as a workflow."""

import contextlib
import hashlib
import inspect
import pickle
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, Generic, NoReturn, ParamSpec, TypeVar

from ._flow import Flow
from ._flow_replay import Replay
from ._step import Step
from ._transport import Json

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
        return self._job(self._type.rpartition(".")[2], values, args)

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
            replay.loop.flow = flow = Flow(replay)
            flow._function = self
            return self._function(flow, **args)

        return Replay(call, main)
