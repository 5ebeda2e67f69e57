"""A step process and its calls, as the supervisor sees them."""

import asyncio
import contextlib
import logging
import math
import os
import signal
import socket
import subprocess
import tempfile
from collections.abc import Callable
from typing import IO, NamedTuple

from .._process_table import living_processes
from .._transport import Json
from .._worker_link import now
from .children import Children
from .pipe import DESCRIPTORS, SCOREBOARD_BYTES, Pipe, Scoreboard
from .stderr import Stderr

#: A process without a pulse for this long is blocked, and a call must begin within this time.
BLOCKED_SECONDS = 1.0
_EXIT_SECONDS = 5
_STDERR_SECONDS = 0.3
_RECORDS_MAX = 100
_log = logging.getLogger("stepd.worker")


class RelayedCall:
    """A call from its arrival to its result."""

    # Most calls never change these, so they are not set for each one.
    process: "StepProcess | None" = None
    #: stepd's reason, and when it came or the result was held.
    stop_reason: str | None = None
    stopped_at = math.inf
    #: It may wait this long after its stop for the answer to a request.
    excused_seconds = 0.0
    #: The fields of its failure, which waits for the end of the programs that it has started.
    held_result: bytes | None = None
    is_interrupted = False
    #: It has timed out in a process that another call may have blocked.
    is_hindered = False
    #: The lines of its unanswered asks, by number.
    asks: dict[int, bytes] | None = None

    def __init__(self, request: Json) -> None:
        self.number: int = request["call"]
        self.request = request
        self.arrived = now()
        self.is_turn = "workflow" in request
        self.has_slot = not self.is_turn and not request.get("ahead")

    def __str__(self) -> str:
        return f"{self.request['step_type']} (job {self.request.get('job')})"


class Kill(NamedTuple):
    """Why the supervisor has killed a process."""

    why: str
    #: At the stop limit: the calls that have ignored their stop, and whether they could see it.
    stubborn: frozenset[int] = frozenset()
    was_blocked: bool = False
    #: The cause is the worker's exit or its lease, and not one of the calls.
    concerns_worker: bool = False


def _shared_file() -> IO[bytes]:
    """A container may have no writable folder."""
    try:
        return open(os.memfd_create("stepd"), "r+b")
    except (AttributeError, OSError):
        return tempfile.TemporaryFile()


class StepProcess:
    """It leads a process group. The constructor raises OSError if it cannot be started."""

    def __init__(self, children: Children, command: list[str], number: int,
                 on_message: Callable[["StepProcess", Json], None]) -> None:
        self.number = number
        ours, theirs = socket.socketpair()
        with theirs, _shared_file() as file:
            file.truncate(SCOREBOARD_BYTES)
            self.scoreboard = Scoreboard(file.fileno())
            descriptors = theirs.fileno(), file.fileno()
            variables = {DESCRIPTORS: "%d %d" % descriptors, "STEPD_PROCESS_NUMBER": str(number)}
            self._child = children.start(command, pass_fds=descriptors, stderr=subprocess.PIPE,
                                         env=os.environ | variables)
        assert self._child.stderr
        try:
            self.stderr = Stderr(self._child.stderr)
        except RuntimeError as error:
            self._child.kill()
            raise OSError(str(error)) from None
        self.id = self._child.pid
        self._pipe = Pipe(ours, asyncio.get_running_loop(),
                          lambda message: on_message(self, message), self._expect_exit)
        #: The messages that wait for `flush`.
        self.outbox: list[Json] = []
        self.calls: dict[int, RelayedCall] = {}
        #: The calls that were taken back from it, and that it has yet to answer.
        self.withdrawn: set[int] = set()
        #: The supervisor's log records that it has not confirmed.
        self.records: list[logging.LogRecord] = []
        #: The relayed signals that its application handles.
        self.signals: list[int] = []
        self.calls_taken = self.slots_taken = 0
        self.started_at = self.last_result_at = now()
        self.ready_at = math.inf
        #: It gets no more calls.
        self.is_retired = False
        #: It has been told to exit.
        self.is_dismissed = False
        self.is_blocked = False
        self.kill_cause: Kill | None = None
        self._blocked_since = self._last_blocked = -math.inf
        self._exit_by = self._exited_at = math.inf

    @property
    def status(self) -> int | None:
        """The exit status, or the negative number of a signal."""
        return self._child.returncode

    def is_isolating(self) -> bool:
        return len(self.calls) == 1 and bool(self.oldest_call().request.get("isolated"))

    def oldest_call(self) -> RelayedCall:
        return next(iter(self.calls.values()))

    def begun_calls(self) -> list[RelayedCall]:
        return [call for call in self.calls.values() if self.scoreboard.may_have_begun(call.number)]

    def check_pulse(self) -> None:
        self.is_blocked = self.scoreboard.seconds_since_pulse() > BLOCKED_SECONDS
        if self.is_blocked:
            self.release_records()
            if now() - self._last_blocked > 2 * BLOCKED_SECONDS:
                self._blocked_since = now() - BLOCKED_SECONDS
            self._last_blocked = now()

    def seconds_blocked(self) -> float:
        """A single pulse between two long calls of C functions is no recovery."""
        return now() - self._blocked_since if self.is_blocked else 0

    def flush(self) -> None:
        if self.outbox:
            self._pipe.send(self.outbox)
            self.outbox = []

    def log(self, record: logging.LogRecord) -> bool:
        """Gives a record to the application's logging. Returns False if it cannot take one now."""
        if (self.status is not None or self.kill_cause or self._exit_by < math.inf
                or self.is_blocked or len(self.records) >= _RECORDS_MAX):
            return False
        self.records.append(record)
        self._pipe.send([{"type": "record", "level": record.levelno, "text": record.getMessage()}])
        return True

    def release_records(self) -> None:
        """Logs those that it has not confirmed in the supervisor itself."""
        while self.records:
            _log.callHandlers(self.records.pop(0))

    def retire(self, why: str) -> None:
        if not self.is_retired:
            self.is_retired = True
            _log.info("step process %d takes no more calls: %s", self.id, why)

    def dismiss(self) -> None:
        """Lets it run its exit handlers."""
        assert not self.calls, "a process with calls is killed, not dismissed"
        if not self.is_dismissed and self._exit_by == math.inf and self.status is None:
            self.is_dismissed = True
            self._pipe.send([{"type": "exit"}])
            self._expect_exit()

    def kill(self, cause: Kill) -> None:
        if self.kill_cause is None and self.status is None:
            self.kill_cause = cause
            self._kill_group()

    def is_gone(self) -> bool:
        """Whether its whole group has ended, and its last messages are read. Call it regularly."""
        if self.status is None:
            if now() >= self._exit_by:
                self._kill_group()
            return False
        self._exited_at = min(self._exited_at, now())
        if self._kill_group():
            table = living_processes()
            if not table or any(each.group == self.id for each in table):
                return False
        # A child that has left the group can keep stderr open for ever.
        if self.stderr.is_open() and now() < self._exited_at + _STDERR_SECONDS:
            return False
        while self._pipe.read():
            pass
        self._pipe.close()
        self.release_records()
        return True

    def _expect_exit(self) -> None:
        self.is_retired = True
        self._exit_by = min(self._exit_by, now() + _EXIT_SECONDS)

    def _kill_group(self) -> bool:
        """Returns whether it has a member that can be killed."""
        self.is_retired = True
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.id, signal.SIGKILL)
            return True
        return False
