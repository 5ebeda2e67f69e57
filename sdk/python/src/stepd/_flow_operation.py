"""An operation of a workflow function, and the answer to an error that leaves the function."""

import asyncio
import re
from collections.abc import Callable, Coroutine, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from . import errors
from ._flow_arguments import target_of
from ._flow_errors import OperationError, StepFailed, StepInDoubt, WorkflowBug
from ._flow_libraries import is_agent_error
from ._flow_loop import AWAIT_ONLY_OPERATIONS, FlowLoop, Future
from ._flow_reading import Reading, Watched
from ._step import Step
from ._steps_answers import answer_for_error
from ._steps_outcomes import Failed, Refused
from ._transport import Json

_T = TypeVar("_T")
FAILURES = {"failed": StepFailed, "in_doubt": StepInDoubt}
PERMANENT = (OperationError, Refused, Failed, errors.Refused)

if TYPE_CHECKING:  # asyncio.create_task takes an operation, although that is not a coroutine.
    class _Awaited(Future[_T], Coroutine[Any, Any, _T]):
        def send(self, value: Any, /) -> Any: ...
        def throw(self, kind: Any, value: Any = None, traceback: Any = None, /) -> Any: ...
        def close(self) -> None: ...
else:
    _Awaited = Future


class _Owner(Protocol):
    """What an operation needs of the replay that has made it."""

    loop: FlowLoop

    def discard(self, operation: Operation[Any]) -> None: ...

    def warn_unless_replaying(self, message: str) -> None: ...


class Operation(_Awaited[_T]):
    """The future result of a step, sleep, event or workflow. It starts without being awaited.

    `cancel` discards it: stepd stops it, and compensates what it has done.
    """

    _number: int | None = None  # None until it starts
    _bytes = 0  # of its arguments
    _started_after = 0  # this many results
    _ending = ""  # the state of its last result
    _place = 0  # in the order of first results
    _is_discarded = _is_timer = _is_raced = False
    _followers: Sequence[Any] = ()  # at the time of its result
    _over: asyncio.Future[None] | None = None

    def __init__(self, replay: _Owner, request: Json,
                 load: Callable[[Any], _T] | Step[Any, Any]) -> None:
        """`load` converts the output, or is the step that has its type."""
        Future.__init__(self, replay.loop)
        #: Such as "shop.charge#1", or the `id` option.
        self.name: str = request["name"]
        self._replay = replay
        self._request = request
        self._target = target_of(request)
        self._load = load

    def __repr__(self) -> str:
        return f"<Operation {self.name}>"

    def cancel(self, msg: Any = None) -> bool:
        if not self.done():
            self._replay.discard(self)
        self._is_raced |= self._ending in FAILURES  # The code has handled the failure.
        return super().cancel(msg)


class EventWait(Watched, Operation[Any]):
    """A wait for events, or a stored workflow, which may contain such waits."""

    _started_at_ms = 0
    #: A multi-wait has it if it stands for a recorded `wait.event` with this key (I20).
    _recorded_key: str | None = None

    def __init__(self, *arguments: Any) -> None:
        self._reading = Reading()
        Operation.__init__(self, *arguments)

    @property
    def _is_unread(self) -> bool:
        return self._ending == "succeeded" and not (
            self._is_timer or self._is_discarded or self._reading.is_read())

    def _warn_of_late_read(self) -> None:
        self._reading.on_result = lambda: None
        self._replay.warn_unless_replaying(
            f"the function reads {self.name} after it lost flow.first or another race, so another "
            "wait can get any event that it took: use only the winner's result")


def error_of(operation: Operation[Any], result: Json) -> OperationError:
    found = result["error"]
    error = FAILURES[result["state"]](found["code"], found.get("message", ""),
                                      found.get("details"), operation.name)
    error._number = operation._number
    return error


def never_awaited(step: Operation[Any]) -> OperationError:
    """Returns the error of a failed step, with the reason why it fails the function.

    A resume finds the failed operation by the end of the message.
    """
    found = getattr(step, "_exception")
    return error_of(step, {"state": step._ending, "error": vars(found) | {
        "message": f"the function has never awaited {step.name} (await or cancel it), which has "
                   f"failed: {found.message}"}})


def _leaves(error: BaseException) -> Iterator[BaseException]:
    if isinstance(error, BaseExceptionGroup):
        for each in error.exceptions:
            yield from _leaves(each)
    elif is_agent_error(error):
        code = re.sub(r"\B(?=[A-Z][a-z])|(?<=[a-z])(?=[A-Z])", "_", type(error).__name__).lower()
        cause = error.__cause__
        yield cause if isinstance(cause, OperationError) else Failed(code, str(error))
    else:
        yield error


def answer_for_failure(error: BaseException) -> Json:
    """The answer for a permanent error. It raises any other."""
    leaves = list(_leaves(error))
    for leaf in leaves:
        if isinstance(leaf, RuntimeError) and "different loop" in str(leaf):
            raise WorkflowBug("the function awaits a future of another event loop, but "
                              + AWAIT_ONLY_OPERATIONS) from leaf
        if not isinstance(leaf, PERMANENT):
            raise leaf
    error = next((leaf for leaf in leaves if isinstance(leaf, StepInDoubt)), leaves[0])
    if not isinstance(error, OperationError):
        return answer_for_error(error)
    answer = Failed(error.code, error.message, details=error.details)._answer
    return answer if error._number is None else answer | {"workflow": {"failed": error._number}}
