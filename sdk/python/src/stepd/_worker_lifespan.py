"""Runs the generators of `worker.lifespan` around a process's calls."""

import asyncio
import inspect
import logging
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextlib import ExitStack, asynccontextmanager, contextmanager
from typing import Any

from . import errors

Lifespan = Callable[[], Any]
_log = logging.getLogger("stepd.worker")


def enter_lifespans(lifespans: Sequence[Lifespan], loop: asyncio.AbstractEventLoop) -> ExitStack:
    """Runs each one up to its `yield`; closing the result runs the rest. Both block.

    `loop` is that of the `async` steps, and runs on another thread. Raises stepd.Error.
    """
    with ExitStack() as entered:
        for lifespan in lifespans:
            manager = (_in_loop(lifespan, loop) if inspect.isasyncgenfunction(lifespan)
                       else contextmanager(lifespan)())
            try:
                manager.__enter__()
            except Exception as error:
                _log.exception("the worker's lifespan has failed")
                raise errors.Error(f"the worker cannot start, because its lifespan raised "
                                   f"{error!r}", "lifespan_failed") from error
            entered.callback(_leave, manager)
        kept = entered.pop_all()
    return kept


def _leave(manager: Any) -> None:
    try:
        manager.__exit__(None, None, None)
    except Exception:  # The calls are over, and the other lifespans must still end.
        _log.exception("the end of the worker's lifespan has failed")


@contextmanager
def _in_loop(lifespan: Lifespan, loop: asyncio.AbstractEventLoop) -> Iterator[None]:
    """One task runs both halves, as task groups and cancel scopes require."""
    async def hold() -> None:
        async with asynccontextmanager(lifespan)():
            has_entered.set_result(None)
            await asyncio.wrap_future(may_leave)

    has_entered: Future[None] = Future()
    may_leave: Future[None] = Future()
    may_leave.set_running_or_notify_cancel()
    held = asyncio.run_coroutine_threadsafe(hold(), loop)
    wait([has_entered, held], return_when=FIRST_COMPLETED)
    if has_entered.done():
        yield
        may_leave.set_result(None)
    held.result()
