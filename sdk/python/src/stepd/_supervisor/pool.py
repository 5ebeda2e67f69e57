"""Starts step processes when they are needed, and gives each to the session that fits it."""

import asyncio
import contextlib
import logging
import math
import os
import sys

from .. import errors
from .._transport import Json
from .._worker_link import now
from .blame import ending_of, results_of, spared_at_shutdown
from .children import Children
from .options import Options
from .process import Kill, StepProcess
from .session import ISOLATED_SLOTS_MAX, SupervisedConnection

_TICK_SECONDS, _DYING_TICK_SECONDS = 0.1, 0.02
_FAILED_STARTS_MAX = 5
_PAUSE_SECONDS_MIN, _PAUSE_SECONDS_MAX = 0.2, 300
_PROBATION_SECONDS = 5  # A process that dies sooner without a call has failed to start.
_SLOW_START_SECONDS = 60
_LAST_SECONDS = 6  # Even SIGKILL does not end a process that hangs in a driver.
_RESULTS_SECONDS = 120  # A grace period without end waits so long for stepd to take the results.
_log = logging.getLogger("stepd.worker")


class Pool:
    """One run of the worker. `--reload` makes a new one after each change."""

    def __init__(self, options: Options, command: list[str], children: Children) -> None:
        self._options = options
        self._command = command
        self._children = children
        #: A process has no connection until it is ready.
        self._processes: dict[StepProcess, SupervisedConnection | None] = {}
        #: All but the current one are finishing the calls of an older description.
        self._connections: list[SupervisedConnection] = []
        self._current: SupervisedConnection | None = None
        #: When the current connection first had all its processes.
        self._complete_at = math.inf
        #: Failed starts in a row, while no other process ran and while one did.
        self._failures_alone = self._failures_beside = 0
        self._next_start = 0.0
        #: The calls of the processes that have just died, which stepd will repeat in isolation.
        self._suspects = 0
        self._is_leaving = self._has_failed = False
        #: Set it when a child has ended.
        self.changed = asyncio.Event()

    async def run(self) -> bool:
        """Returns whether the worker has left in good order."""
        give_up_at = math.inf
        while True:
            self.changed.clear()
            self._children.reap()
            for process in list(self._processes):
                if process.is_gone():
                    self._remove(process)
            for connection in [each for each in self._connections if each.task.done()]:
                self._close(connection)
            self._start_missing()
            self._instruct_watcher()
            for connection in self._connections if self._is_leaving else ():
                if connection.grace >= sys.maxsize and not connection.dispatcher.calls():
                    connection.leave(_RESULTS_SECONDS)
            if self._is_leaving and not self._connections:
                give_up_at = min(give_up_at, now() + _LAST_SECONDS)
                if not self._processes or now() >= give_up_at:
                    return not self._has_failed
            is_dying = any(each.status is not None for each in self._processes)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_DYING_TICK_SECONDS if is_dying else _TICK_SECONDS):
                    await self.changed.wait()

    def leave(self, grace: float | None = None) -> None:
        """The default is the Worker's own grace period."""
        self._is_leaving = True
        for connection in self._connections:
            seconds = connection.grace if grace is None else grace
            if seconds >= sys.maxsize and connection.dispatcher.calls():
                _log.info("leaving once the running calls have ended; a second signal kills them")
            connection.leave(seconds)
        for process in self._starting():
            process.kill(Kill("the worker was leaving"))
        self.changed.set()

    def problem(self) -> str | None:
        """Why the worker takes no calls."""
        if self._is_leaving:
            return "the worker is leaving"
        if not self._current or not self._current.dispatcher.takes_calls():
            return "no step process takes calls"
        return None if self._current.connected.is_set() else "not connected to stepd"

    def log_in_application(self, record: logging.LogRecord) -> bool:
        """Returns whether a step process has taken the record."""
        return any(connection and each.log(record) for each, connection in self._processes.items())

    def _relay_signal(self, number: int) -> None:
        for process in self._processes:
            if number in process.signals and process.status is None:
                os.kill(process.id, number)

    def _starting(self) -> list[StepProcess]:
        return [process for process, connection in self._processes.items() if not connection]

    def _instruct_watcher(self) -> None:
        self._children.watch({process.id: connection.deadline_of(process) if connection
                              else math.inf for process, connection in self._processes.items()})

    def _start_missing(self) -> None:
        missing = self._current.dispatcher.missing_processes() if self._current else 1
        # stepd sends no suspect until the replacement is ready, so their processes start beside it.
        missing += min(self._suspects, ISOLATED_SLOTS_MAX)
        self._suspects = 0
        if self._failures_beside or self._failures_alone and not any(self._processes.values()):
            missing = min(missing, 1)
        usual = self._current.dispatcher.processes_max if self._current else self._options.processes
        room = 2 * (usual + ISOLATED_SLOTS_MAX) - len(self._processes)
        if self._current:
            self._current.dispatcher.lacks_spares = self._failures_beside > 0 or room <= 0
        # A dead process may yet turn out to be a failed start, which a pause must follow.
        dead = [each for each in self._processes if each.status is not None]
        if self._is_leaving or now() < self._next_start or any(map(self._is_on_probation, dead)):
            return
        for _ in range(min(missing - len(self._starting()), room)):
            taken = {each.number for each in self._processes}
            number = min(set(range(len(taken) + 1)) - taken)
            try:
                process = StepProcess(self._children, self._command, number, self._receive)
            except OSError as error:
                return self._note_failed_start(str(error))
            self._processes[process] = None
            asyncio.get_running_loop().call_later(_SLOW_START_SECONDS, self._warn_if_starting,
                                                  process.id)

    def _warn_if_starting(self, process_id: int) -> None:
        if any(each.id == process_id for each in self._starting()):
            _log.warning("step process %d is still importing %s after %d s, and takes no calls",
                         process_id, self._options.module, _SLOW_START_SECONDS)

    def _receive(self, process: StepProcess, message: Json) -> None:
        kind = message["type"]
        if kind == "lines" and (connection := self._processes[process]):
            self._failures_alone = 0
            if message["signalled"] and self._is_leaving:
                message["lines"] = list(map(spared_at_shutdown, message["lines"]))
            return connection.relay(process, message)
        if kind == "ready" and not self._is_leaving:
            self._admit(process, message)
        elif kind == "logged":
            del process.records[:1]
        elif kind == "retire":
            process.retire(message["why"])
        elif kind == "leave":
            self.leave(message["grace"])
        self.changed.set()

    def _admit(self, process: StepProcess, ready: Json) -> None:
        process.ready_at = now()
        process.signals = ready["signals"]
        for number in process.signals:
            asyncio.get_running_loop().add_signal_handler(number, self._relay_signal, number)
        if any(connection and not each.is_retired for each, connection in self._processes.items()):
            self._failures_beside = 0
        # A description may differ at each start, as with a timestamp in it. So only a replacement
        # can begin a new session; the first processes would otherwise replace each other for ever.
        if self._current and not self._current.fits(ready) and self._is_replacement(process):
            _log.info("the steps have changed; the old processes finish their calls")
            self._current.leave(math.inf)
            self._current, self._complete_at = None, math.inf
        if not self._current:
            try:
                self._current = SupervisedConnection(ready, self._options, self._instruct_watcher)
            except errors.Error as error:
                return self._fail(str(error))
            self._connections.append(self._current)
        self._processes[process] = self._current
        self._current.add(process)
        if len(self._current.dispatcher.processes) >= self._options.processes:
            self._complete_at = min(self._complete_at, now())

    def _is_replacement(self, process: StepProcess) -> bool:
        assert self._current
        others = [each for each in self._current.dispatcher.processes
                  if not each.is_retired and not each.is_isolating()]
        return not others or (process.started_at > self._complete_at
                              and len(others) < self._options.processes)

    def _is_on_probation(self, process: StepProcess) -> bool:
        return not (process.calls_taken or process.is_dismissed or process.kill_cause
                    or now() > process.ready_at + _PROBATION_SECONDS)

    def _remove(self, process: StepProcess) -> None:
        connection = self._processes.pop(process)
        calls = process.begun_calls()
        if self._is_leaving and process.kill_cause and calls:
            self._has_failed = True
        if connection:
            results = results_of(process).values()
            self._suspects += sum(each["outcome"] == "suspect" for each in results)
            connection.remove(process)
        if self._is_on_probation(process):
            return self._note_failed_start(f"it {ending_of(process)}")
        self._failures_alone, self._next_start = 0, 0  # What it held, such as a port, is free now.
        if connection and not process.is_dismissed:
            names = ", ".join(map(str, calls[:ISOLATED_SLOTS_MAX]))
            _log.error("step process %d %s; running calls: %d%s", process.id, ending_of(process),
                       len(calls), f", of {names}" if calls else "")

    def _note_failed_start(self, why: str) -> None:
        if self._is_leaving:
            return
        if not self._current:
            self._fail(f"the step process could not start: {why}")
        elif any(self._processes.values()):
            if not self._failures_beside:
                _log.warning("another step process could not start: %s; trying again later, and "
                             "when a running one exits. If the module listens on a port, add "
                             "$STEPD_PROCESS_NUMBER to that port", why)
            self._failures_beside += now() >= self._next_start or not self._failures_beside
            self._next_start = now() + min(4 ** self._failures_beside, _PAUSE_SECONDS_MAX)
        else:
            self._next_start = now() + _PAUSE_SECONDS_MIN * 2 ** self._failures_alone
            self._failures_alone += not self._starting()  # Those that start together count once.
            if self._failures_alone >= _FAILED_STARTS_MAX:
                self._fail(f"the step process could not start {_FAILED_STARTS_MAX} times in a "
                           f"row: {why}")

    def _close(self, connection: SupervisedConnection) -> None:
        self._connections.remove(connection)
        connection.dispatcher.kill_busy("the worker had left")
        for process in connection.dispatcher.processes:
            if not process.calls:
                process.dismiss()
        if connection.task.result() and connection is self._current:  # It has logged the error.
            self._has_failed = True
            self.leave()

    def _fail(self, message: str) -> None:
        _log.error("%s", message)
        self._has_failed = True
        self.leave()
