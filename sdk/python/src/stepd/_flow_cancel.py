"""The cancel of a workflow function, and the operations that it stops (H17)."""

import asyncio
import functools
from collections.abc import Generator
from typing import Any

from ._flow_loop import Task
from ._flow_operation import Operation
from ._transport import Json

_RAISES_MAX = 1000
_SKIPPED_MAX = 10


class Cancel:
    """What one run knows from its cancel on. `tasks` are those in which it was first raised."""

    def __init__(self, fields: Json, tasks: list[Task]) -> None:
        #: The clean-up's operations are numbered from here.
        self.first_number: int = fields["operations"]
        self.message: str = fields.get("message", "")
        #: The steps that the code has started outside a clean-up.
        self.skipped: list[str] = []
        self._tasks = tasks
        self._raises = 0

    def may_raise_again(self) -> bool:
        """Counts the raises, because a function may swallow the cancel in an endless loop."""
        self._raises += 1
        return self._raises <= _RAISES_MAX

    def stop(self, operation: Operation[Any]) -> None:
        """Detaches an operation from stepd. It raises the cancel once its future is cancelled."""
        operation.__class__ = _stopped_type(operation.__class__)
        operation._is_discarded, operation._number = True, None
        setattr(operation, "_cancel", self)

    def refuse(self, operation: Operation[Any], step: str | None) -> None:
        """Stops a new operation. `step` is its type or id, unless it is a wait."""
        if step and step not in self.skipped and len(self.skipped) < _SKIPPED_MAX:
            self.skipped.append(step)
        self.stop(operation)
        if self.may_raise_again():
            operation.cancel()

    def error(self) -> BaseException | None:
        """Returns an error that has left a task's clean-up, which `gather` would hide."""
        return next(filter(None, (each.exception() for each in self._tasks
                                  if each.done() and not each.cancelled())), None)


class Stopped(Operation[Any]):
    """An operation that the cancel has stopped or refused. It blocks once the raises are spent."""

    _cancel: Cancel
    _was_awaited = False

    def __await__(self) -> Generator[Any, None, Any]:
        if self._was_awaited and not self._cancel.may_raise_again():
            return asyncio.Future(loop=self.get_loop()).__await__()
        self._was_awaited = True
        return super().__await__()


@functools.cache
def _stopped_type(base: type) -> type:
    return Stopped if base is Operation else type(base.__name__, (Stopped, base), {})
