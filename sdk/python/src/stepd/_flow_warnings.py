"""Reports a function's mistakes and failed tasks to its job's log."""

from collections.abc import Callable

from ._flow_loop import Task
from ._flow_operation import PERMANENT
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


def failure_text(task: Task, error: BaseException) -> str:
    name = getattr(task.get_coro(), "__name__", "").replace("_result_of", "of an operation")
    return (f"the task {name} has ended with {type(error).__name__}, and nothing has awaited it: "
            "await the task, or catch the exception inside it")
