"""Runs the synchronous transaction protocol for an asynchronous caller.

The protocol gets a thread of its own, which does no input or output: it hands each coroutine to the
caller's task and waits for the result. So context variables, task-scoped sessions and cancellation
work as if the task ran the protocol itself, and the rules P1 to P17 are written once.
"""

import asyncio
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextlib import suppress
from typing import Any, NamedTuple, TypeVar

_T = TypeVar("_T")
_current = threading.local()


class _Request(NamedTuple):
    make: Callable[[], Awaitable[Any]]
    may_skip: bool
    result: Future[Any]


def wait_for(make: Callable[[], Awaitable[_T]], *, may_skip: bool = False) -> _T:
    """Awaits `make()` in the caller's task. Only `work` of `bridged` may call it.

    A cancellation that came between two requests takes the place of one that `may_skip`.
    """
    result: Future[_T] = Future()
    _current.send(_Request(make, may_skip, result))
    return result.result()


async def bridged(work: Callable[[], _T]) -> _T:
    loop = asyncio.get_running_loop()
    requests: asyncio.Queue[_Request | None] = asyncio.Queue()
    outcome: Future[_T] = Future()

    def run() -> None:
        _current.send = lambda request: loop.call_soon_threadsafe(requests.put_nowait, request)
        try:
            outcome.set_result(work())
        except BaseException as error:
            outcome.set_exception(error)
        with suppress(RuntimeError):  # the loop has been closed
            _current.send(None)

    threading.Thread(target=run, name="stepd-transaction", daemon=True).start()
    cancelled: asyncio.CancelledError | None = None
    while True:
        try:
            request = await requests.get()
        except asyncio.CancelledError as error:
            cancelled = error  # it must not take the place of a rollback
            continue
        if request is None:
            break
        try:
            if cancelled and request.may_skip:
                raise cancelled
            request.result.set_result(await request.make())
        except (Exception, asyncio.CancelledError) as error:
            request.result.set_exception(error)
    if cancelled:
        raise cancelled
    return outcome.result()
