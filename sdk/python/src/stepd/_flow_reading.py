"""Finds out whether a function has read an event, so that stepd can return the others (E12).

An event is read once the function's code gets or tests its wait's result. asyncio calls the same
methods of a future just to keep track of it, so each method has to ask who its caller is.
"""

import asyncio
import functools
import inspect
import sys
from collections.abc import Callable, Generator
from types import FrameType
from typing import Any


class Reading:
    """A wait shares this with the tasks that `asyncio.create_task` makes of it."""

    def __init__(self, is_used: bool = False) -> None:
        self.is_used = is_used
        #: Each of these tells whether the event was read through another object.
        self.tests: list[Callable[[], bool]] = []
        #: This is called whenever the result is taken or copied.
        self.on_result: Callable[[], None] = lambda: None
        #: This is called whenever something begins to wait for the result.
        self.on_wait: Callable[[], object] = lambda: None

    def take(self) -> None:
        self.is_used = True
        self.on_result()

    def is_read(self) -> bool:
        try:
            return self.is_used or any(test() for test in self.tests)
        except (AttributeError, RecursionError):  # asyncio has changed, or futures nest deeply.
            return True


class Watched(asyncio.Future[Any]):
    """A future whose result is or contains an event."""

    _reading: Reading

    def __await__(self) -> Generator[Any, None, Any]:
        if _acts_for_function(sys._getframe(1)):
            self._reading.take()
        return super().__await__()

    __iter__ = __await__

    def add_done_callback(self, fn: Any, /, **options: Any) -> None:
        if (package := _package_of(sys._getframe(1))) not in ("asyncio", __package__):
            self._reading.is_used = True
        elif package == "asyncio" and inspect.ismethod(fn):
            self._reading.tests.append(functools.partial(_has_delivered, fn.__self__, self))
            setattr(self.get_loop(), "has_races", True)  # It may be `as_completed`.
        self._reading.on_wait()
        super().add_done_callback(fn, **options)

    def done(self) -> bool:
        is_done = super().done()
        self._reading.is_used |= is_done and _acts_for_function(sys._getframe(1))
        return is_done

    def exception(self) -> BaseException | None:
        error = super().exception()
        self._reading.is_used |= _acts_for_function(sys._getframe(1))
        return error

    def result(self) -> Any:
        value, caller = super().result(), sys._getframe(1)
        if _acts_for_function(caller):
            self._reading.take()
        elif caller.f_globals is vars(asyncio.tasks):
            # `gather` or `shield` copies the result, so reading its future reads the event.
            self._reading.tests.append(_watch(caller.f_locals.get("outer")).is_read)
            self._reading.on_result()
        return value


def _package_of(caller: FrameType) -> str | None:
    return caller.f_globals.get("__package__")


def _acts_for_function(caller: FrameType) -> bool:
    """A coroutine of asyncio, such as `wait`, returns what it finds to the function."""
    if (package := _package_of(caller)) == "asyncio":
        return bool(caller.f_code.co_flags & inspect.CO_COROUTINE)
    # A public module, such as the adapter for Pydantic AI, uses a flow as the function does.
    return package != __package__ or "._" not in caller.f_globals["__name__"]


def _has_delivered(collector: Any, future: Watched) -> bool:
    """A TaskGroup does so by ending without an error, and `as_completed` by yielding the future."""
    if isinstance(collector, asyncio.TaskGroup):
        group: Any = collector
        return group._exiting and not group._tasks and not group._aborting
    return future not in collector._done._queue


def _is_awaited(future: Any) -> bool:
    """The callbacks with which `gather`, `shield` and `wait` keep track of it do not count."""
    callbacks = (getattr(each, "func", each) for each, _ in future._callbacks or ())
    return not all(inspect.isfunction(each) and each.__module__ == "asyncio.tasks"
                   for each in callbacks)


@functools.cache
def _watched_type(base: type) -> type:
    return type(base.__name__, (Watched, base), {})


def _watch(future: Any) -> Reading:
    """Begins to watch a future that asyncio has made, before that gets its result."""
    if not isinstance(future, Watched):
        if future is None or _is_awaited(future):
            return Reading(is_used=True)
        future._reading = Reading()
        future.__class__ = _watched_type(future.__class__)
    reading: Reading = future._reading
    return reading
