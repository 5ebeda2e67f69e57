"""Finds out whether a function's code awaits an operation, or has raced it.

asyncio keeps that in a future's callbacks. A *follower* only passes the operation's outcome on: the
future of `gather` or `shield`, a task that was made of the operation itself, or `as_completed`.
"""

import asyncio
import inspect
from collections.abc import Iterator
from typing import Any

from ._flow_loop import Relay

_BOOKKEEPERS = ("shield.", "FlowLoop.")


def _callbacks(holder: Any) -> list[Any]:
    return [callback for callback, _ in getattr(holder, "_callbacks", None) or ()]


def _follower_behind(callback: Any) -> Any:
    owner = getattr(callback, "__self__", None)
    if isinstance(owner, Relay) or type(owner).__name__ == "_AsCompletedIterator":
        return owner
    if (inspect.isfunction(callback) and callback.__module__ == "asyncio.tasks"
            and "outer" in (names := callback.__code__.co_freevars) and callback.__closure__):
        return callback.__closure__[names.index("outer")].cell_contents
    return None


def followers_of(holder: Any) -> list[Any]:
    """Includes their followers. A result removes the callbacks, so an operation then saves them."""
    direct = [*getattr(holder, "_followers", ()),
              *(each for each in map(_follower_behind, _callbacks(holder)) if each is not None)]
    return list(dict.fromkeys(each for one in direct for each in (one, *followers_of(one))))


def _waiters(future: asyncio.Future[Any]) -> Iterator[Any]:
    """Yields what waits for the future or a follower now: a task, a task group or a callback."""
    for holder in future, *followers_of(future):
        if not asyncio.isfuture(holder):
            yield from holder._done._getters
        for callback in _callbacks(holder):
            if (_follower_behind(callback) is None
                    and not getattr(callback, "__qualname__", "").startswith(_BOOKKEEPERS)):
                yield getattr(callback, "__self__", callback)


def is_awaited(future: asyncio.Future[Any]) -> bool:
    return any(True for _ in _waiters(future))


def is_raced(future: asyncio.Future[Any]) -> bool:
    return any(getattr(each, "_is_raced", False) or not asyncio.isfuture(each)
               for each in (future, *followers_of(future)))


def is_abandoned(future: asyncio.Future[Any]) -> bool:
    """Whether only tasks await it that have lost a race, and that nothing awaits in turn."""
    waiters = list(_waiters(future))
    return bool(waiters) and all(
        isinstance(each, asyncio.Task) and is_raced(each) and not is_awaited(each)
        for each in waiters)


def is_forgotten(step: asyncio.Future[Any]) -> bool:
    """Whether the code has never awaited or raced this open step. A callback does neither."""
    return not (any(isinstance(each, (asyncio.Task, asyncio.TaskGroup)) for each in _waiters(step))
                or is_raced(step) or any(each.done() for each in followers_of(step)))


def unseen_error(step: asyncio.Future[Any]) -> BaseException | None:
    """Returns the error of a failed step, unless the code has got it or has raced the step."""
    is_unseen = not is_raced(step) and any(
        getattr(each, "_log_traceback") for each in (step, *followers_of(step)))
    return getattr(step, "_exception") if is_unseen else None
