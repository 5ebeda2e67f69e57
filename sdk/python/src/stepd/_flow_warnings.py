"""Reports a function's stale waits and failed tasks to its job's log."""

from collections.abc import Callable
from typing import Any

from ._flow_arguments import event_keys
from ._flow_loop import Task
from ._flow_operation import PERMANENT, EventWait, Operation
from ._steps_call import Call
from ._worker_logging import traceback_of


class WarningLog:
    """Writes the warnings of one run to the log of the current call."""

    call: Call
    is_replaying: bool
    #: The test kit sets it for a second run of the same turn.
    is_muted = False

    def warn(self, message: str | None) -> None:
        if message and not self.is_muted:
            self.call.log.warning(message)

    def warn_unless_replaying(self, message: str) -> None:
        if not self.is_replaying:
            self.warn(message)

    def warner(self, place: str) -> Callable[[str], None]:
        return lambda message: self.warn(f"in {place}, {message}")

    def report_failures(self, tasks: list[Task], *, permanent: bool) -> None:
        """A bug is reported at once, whereas a permanent error may be awaited until the return."""
        for task in () if self.is_replaying or self.is_muted else tasks:
            if (error := task.unretrieved_error()) and isinstance(error, PERMANENT) == permanent:
                write = self.call.log.warning if permanent else self.call.log.error
                write(failure_text(task, error), traceback=traceback_of(error))


class Waits:
    """The waits for events of one run that are open, or whose events may be unread."""

    def __init__(self) -> None:
        self._by_key: dict[str, dict[Operation[Any], None]] = {}
        self._reported: set[str] = set()
        self.settled: list[EventWait] = []

    def add(self, wait: Operation[Any]) -> None:
        self._by_key.setdefault(_key_of(wait), {})[wait] = None

    def remove(self, wait: Operation[Any]) -> None:
        waits = self._by_key.get(key := _key_of(wait), {})
        waits.pop(wait, None)
        if not waits:
            self._by_key.pop(key, None)

    def keep_unread(self) -> list[int | None]:
        """Returns the numbers of the settled waits with unread events, and forgets the others."""
        if not self.settled:
            return []
        waits, self.settled = self.settled, []
        for wait in waits:
            if wait._is_unread:
                self.settled.append(wait)
            else:
                self.remove(wait)
        return [wait._number for wait in self.settled]

    def warning_for(self, wait: Operation[Any]) -> str | None:
        """Says, once for each key, that an older wait will take the event of this one."""
        oldest = next(iter(self._by_key.get(key := _key_of(wait), ())), wait)
        if (wait._is_discarded or oldest._started_after >= wait._started_after
                or key in self._reported):
            return None
        self._reported.add(key)
        fact = "holds one that is unread" if oldest._ending else "is still open and will take it"
        return (f'{wait.name} waits for the event "{key}", but {oldest.name} {fact}: '
                "use flow.first, which cancels its losers, or await the older wait")


def _key_of(wait: Operation[Any]) -> str:
    return '" or "'.join(map(str, event_keys(wait._request["args"])))


def failure_text(task: Task, error: BaseException) -> str:
    name = getattr(task.get_coro(), "__name__", "").replace("_result_of", "of an operation")
    return (f"the task {name} has ended with {type(error).__name__}, and nothing has awaited it: "
            "await the task, or catch the exception inside it")
