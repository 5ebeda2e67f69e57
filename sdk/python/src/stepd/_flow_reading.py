"""Finds out whether a function has read an event, so that stepd can return the others (E12).

Each use of a wait counts, except the known ones with which asyncio only keeps track of it. So an
unknown version of asyncio cannot make stepd return an event that the function has seen.
"""

import asyncio
import dis
import functools
import sys
from collections.abc import Callable, Generator
from types import FrameType
from typing import Any

#: These callbacks copy the result into their variable `outer`, which is another future.
_COPIERS = {"gather.<locals>._done_callback", "shield.<locals>._inner_done_callback"}
_FIRST = {"Flow._first_success", "Flow._first_success.<locals>.<genexpr>"}
#: A task calls these methods from `Handle._run`, after `__await__` has decided.
_IGNORED_CALLERS = {
    "__await__": {"_result_of"},
    "add_done_callback": {"gather", "shield", "as_completed", "_wait", "Handle._run",
                          "FlowLoop.create_task", *_FIRST},
    "done": {"gather", "shield", "shield.<locals>._outer_done_callback", "TaskGroup.create_task",
             "TaskGroup._abort", "Operation.cancel", "Task.cancel", *_FIRST},
    "exception": {*_COPIERS, "_wait.<locals>._on_completion", "TaskGroup._on_task_done"},
    "result": {"Handle._run"},
}
#: These functions add a callback of an object, whose state says later if it has passed a result on.
_COLLECTORS: dict[str, Callable[[Any, Any], bool]] = {
    "TaskGroup.create_task": lambda group, _: (
        group._exiting and not group._tasks and not group._aborting),
    "_AsCompletedIterator.__init__": lambda iterator, future: future not in iterator._done._queue,
}


class Reading:
    """A wait shares this with the tasks that `asyncio.create_task` makes of it."""

    def __init__(self, is_used: bool = False) -> None:
        self.is_used = is_used
        #: Each of these tells whether the event was read through another object.
        self.tests: list[Callable[[], bool]] = []
        #: The function has cancelled the wait too late.
        self.is_given_up = False
        #: This is called whenever the function or asyncio takes the result.
        self.on_result: Callable[[], None] | None = None

    def is_read(self) -> bool:
        try:
            return self.is_used or any(test() for test in self.tests)
        except (AttributeError, RecursionError):  # asyncio has changed, or futures nest deeply.
            return True


class Watched(asyncio.Future[Any]):
    """A future whose result is or contains an event."""

    _depth = 2
    _reading: Reading

    def __await__(self) -> Generator[Any, None, Any]:
        self._note_use("__await__")
        return super().__await__()

    __iter__ = __await__

    def add_done_callback(self, fn: Any, /, **options: Any) -> None:
        self._note_use("add_done_callback", getattr(fn, "__self__", None))
        super().add_done_callback(fn, **options)

    def cancel(self, msg: Any = None) -> bool:
        """Its result tells whether the event has come, so a caller that uses that has read it."""
        frame = sys._getframe(1)
        if asyncio.Future.done(self) and not is_library(frame) and not self._reading.is_read():
            self._reading.is_given_up = True
            if not drops_result(frame):
                self._note_use("result")
        return super().cancel(msg)

    def done(self) -> bool:
        if is_done := super().done():
            self._note_use("done")
        return is_done

    def exception(self) -> BaseException | None:
        error = super().exception()
        self._note_use("exception")
        return error

    def result(self) -> Any:
        value = super().result()
        self._note_use("result")
        return value

    def _note_use(self, method: str, listener: object = None) -> None:
        frame = sys._getframe(2)
        caller = frame.f_code.co_qualname if is_library(frame) else ""
        if caller in _IGNORED_CALLERS[method]:
            return
        if self._reading.on_result and method in ("result", "__await__"):
            self._reading.on_result()
        if self._reading.is_used:
            return
        if caller in _COLLECTORS:
            self._reading.tests.append(functools.partial(_COLLECTORS[caller], listener, self))
        elif caller in _COPIERS and asyncio.isfuture(outer := frame.f_locals.get("outer")):
            self._reading.tests.append(_watch(outer).is_read)
        else:
            self._reading.is_used = True


def is_library(frame: FrameType) -> bool:
    return frame.f_globals.get("__package__") in ("asyncio", __package__)


def drops_result(frame: FrameType) -> bool:
    """Returns whether the call that this frame is making is a statement of its own."""
    names = (dis.opname[code] for code in frame.f_code.co_code[frame.f_lasti + 2::2])
    return next((name for name in names if name != "CACHE"), None) == "POP_TOP"


@functools.cache
def _watched_type(base: type) -> type:
    return type(base.__name__, (Watched, base), {})


def _is_bookkeeping(callback: Any) -> bool:
    function = getattr(callback, "func", callback)
    return getattr(function, "__module__", None) == "asyncio.tasks" and getattr(
        function, "__qualname__", "").startswith(("gather.", "shield.", "_discard_awaited_by"))


def _watch(future: Any) -> Reading:
    """Begins to watch a future that asyncio has made, before that gets its result."""
    if not isinstance(future, Watched):
        if not all(_is_bookkeeping(callback) for callback, _ in future._callbacks or ()):
            return Reading(is_used=True)
        future._reading = Reading()
        future.__class__ = _watched_type(future.__class__)
    reading: Reading = future._reading
    return reading
