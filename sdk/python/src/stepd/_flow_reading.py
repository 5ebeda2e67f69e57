"""Finds out whether a function has read an event, so that stepd can return the others (E12).

Each use of a wait counts, except the known ones with which asyncio only keeps track of it. So an
unknown version of asyncio cannot make stepd return an event that the function has seen.
"""

import asyncio
import sys
from collections.abc import Generator
from dataclasses import dataclass
from typing import Any

_GATHER = {"gather", "gather.<locals>._done_callback"}
#: A task calls these methods from `Handle._run`, after `__await__` has decided.
_IGNORED_CALLERS = {
    "__await__": {"_result_of"},
    "add_done_callback": {"gather", "_wait", "Handle._run", "FlowLoop.create_task"},
    "done": {*_GATHER, "Operation.cancel", "Task.cancel"},
    "exception": {*_GATHER, "_wait.<locals>._on_completion"},
    "result": {"Handle._run"},
}


@dataclass
class Reading:
    """A wait shares this with the tasks that `asyncio.create_task` makes of it."""

    is_read: bool = False


class Watched(asyncio.Future[Any]):
    """A future whose result is an event."""

    _reading: Reading

    def __await__(self) -> Generator[Any, None, Any]:
        self._note_use("__await__")
        return super().__await__()

    __iter__ = __await__

    def add_done_callback(self, fn: Any, /, **options: Any) -> None:
        self._note_use("add_done_callback")
        super().add_done_callback(fn, **options)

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

    def _note_use(self, method: str) -> None:
        caller = sys._getframe(2)
        if (caller.f_code.co_qualname not in _IGNORED_CALLERS[method]
                or caller.f_globals.get("__package__") not in ("asyncio", __package__)):
            self._reading.is_read = True
