"""The cancel of a workflow function, and the operations that it stops (H17)."""

import asyncio
import functools
from collections.abc import Callable, Collection, Generator
from typing import Any

from ._flow_arguments import WAITS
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
        #: The steps that have not run, and the waits that have cut a clean-up short.
        self.skipped: list[str] = []
        self.tasks = tasks
        self._raises = 0

    def may_raise_again(self) -> bool:
        """Counts the raises, because a function may swallow the cancel in an endless loop."""
        self._raises += 1
        return self._raises <= _RAISES_MAX

    def detach(self, operation: Operation[Any]) -> None:
        """Detaches an operation from stepd. It raises the cancel once its future is cancelled."""
        operation.__class__ = _stopped_type(operation.__class__)
        operation._is_discarded = True
        setattr(operation, "_cancel", self)

    def stop(self, operations: Collection[Operation[Any]],
             cancel_tasks: Callable[[], None] = lambda: None) -> None:
        for each in operations:
            self.detach(each)
        cancel_tasks()
        for each in operations:
            each.cancel()

    def skip(self, name: str | None) -> None:
        if name and name not in self.skipped and len(self.skipped) < _SKIPPED_MAX:
            self.skipped.append(name)

    def refuse(self, operation: Operation[Any], name: str, is_in_cleanup: bool) -> None:
        """Stops a new operation. A wait counts only once awaited, as it may just bound a step."""
        if operation._target not in WAITS:
            self.skip(name)
        elif is_in_cleanup:
            setattr(operation, "_skipped_as", name)
        self.detach(operation)
        if self.may_raise_again():
            operation.cancel()

    def error(self) -> BaseException | None:
        """Returns an error that has left a task's clean-up, which `gather` would hide."""
        return next(filter(None, (each.exception() for each in self.tasks
                                  if each.done() and not each.cancelled())), None)


class Stopped(Operation[Any]):
    """An operation that the cancel has stopped or refused. It blocks once the raises are spent."""

    _cancel: Cancel
    _was_awaited = False
    _skipped_as: str | None = None

    def _make_cancelled_error(self) -> asyncio.CancelledError:
        """`gather` raises this, without awaiting the operation."""
        self._cancel.skip(self._skipped_as)
        return asyncio.CancelledError()

    def __await__(self) -> Generator[Any, None, Any]:
        self._cancel.skip(self._skipped_as)
        if self._was_awaited and not self._cancel.may_raise_again():
            return asyncio.Future(loop=self.get_loop()).__await__()
        self._was_awaited = True
        return super().__await__()


@functools.cache
def _stopped_type(base: type) -> type:
    if issubclass(base, Stopped):
        return base
    return Stopped if base is Operation else type(base.__name__, (Stopped, base), {})
