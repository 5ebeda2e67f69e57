"""The dispatcher of a worker whose calls must not share a process, as Django's tasks must not."""

from .._transport import Json
from .._worker_link import Link, now
from .dispatcher import Dispatcher
from .options import Options
from .process import StepProcess

#: A shorter wait does not pay for the start of a process.
_PATIENCE_SECONDS = 0.25


class IsolatingDispatcher(Dispatcher):
    """Treats every call as isolated, so each slot may need a process.

    `options.processes` always run. The others start when calls wait, and end when they are idle.
    """

    _spare_seconds = 60

    def __init__(self, link: Link, hello: Json, options: Options) -> None:
        super().__init__(link, hello, options)
        self.processes_max = self._full_capacity[0]

    def take(self, message: Json) -> None:
        super().take(message | {"isolated": True} if message.get("type") == "call" else message)

    def check(self) -> None:
        if self.lacks_spares and not self._usable():  # Another worker may be able to run them.
            self._return_all_waiting()
        super().check()

    def missing_processes(self) -> int:
        overdue = sum(now() - call.arrived >= _PATIENCE_SECONDS for call in self._waiting_isolated)
        return max(overdue - len(self._usable()), self._options.processes - self._living())

    def takes_calls(self) -> bool:
        return self._living() > 0

    def _living(self) -> int:
        return sum(not each.is_retired for each in self.processes)

    def _split(self) -> tuple[list[StepProcess], list[StepProcess]]:
        return [], [each for each in self._usable() if not each.is_blocked and not each.withdrawn]

    def _capacity(self) -> tuple[int, int]:
        slots = self.processes_max
        if self.lacks_spares:
            busy = sum(len(each.calls) for each in self.processes)
            slots = min(slots, busy + len(self._usable()))
        return slots, 0
