"""A worker's side of docs/reference/worker-protocol.md: its sessions, their calls, and leaving."""

import asyncio
import contextlib
import logging
import math
import sys
import threading
from abc import ABC, abstractmethod
from collections.abc import Collection, Container
from typing import Protocol

from . import errors
from ._transport import Json, Transport
from ._worker_host import DRAIN, TICK_SECONDS, HostConnection
from ._worker_link import Link, now, post
from ._worker_session import OpenCall, Session, call_in

_LAST_SECONDS = 4.5  # of the five that U7 allows after the grace period
_log = logging.getLogger("stepd.worker")


class Executor(Protocol):
    """Runs the calls of all sessions, and puts their messages into the connection's link."""

    #: While it is set, no call begins.
    is_draining: bool

    def calls(self) -> Collection[OpenCall]:
        """The calls whose results are not in the link yet."""

    def take(self, message: Json) -> None:
        """Takes a counted message from stepd. A call waits for `dispatch`."""

    def dispatch(self) -> None:
        """Follows each batch of messages."""

    def drain(self) -> None:
        """Sets `is_draining`, and returns the calls that have not begun."""

    def interrupt(self, only: Container[int] | None = None) -> None:
        """Asks the calls with these numbers to stop, or else all."""


class Connection(ABC):
    """Keeps a worker's sessions until it has left. It runs in `loop`; any thread may call `leave`.

    A subclass supplies `executor`, reports the free slots, and ends the calls that do not stop.
    """

    executor: Executor

    def __init__(self, settings: Transport, hello: Json, loop: asyncio.AbstractEventLoop) -> None:
        self.settings = settings
        self.hello: Json = hello | {"keeps_calls": True, "call_leases": True}
        self.link = Link(loop, self.flush)
        self.started = now()
        #: The last one is the current one, which gets new calls. All others are draining (U18).
        self.hosts = [HostConnection(self)]
        #: It is set while any session is connected.
        self.connected = threading.Event()
        self._loop = loop
        self._grace_ends = math.inf
        self._has_interrupted = False
        self._failure: errors.Error | None = None

    @property
    def problem(self) -> str:
        """Why the worker is not connected."""
        return self.hosts[-1].problem

    def leave(self, grace: float) -> None:
        """A later call can shorten the grace period."""
        post(self._loop, self._leave, grace)

    def fail(self, error: errors.Error, grace: float) -> None:
        _log.error("%s", error)
        self._failure = error
        self._leave(grace)

    def is_leaving(self) -> bool:
        return self._grace_ends < math.inf

    async def work(self) -> errors.Error | None:
        """Returns None if the worker has left in good order."""
        self.hosts[0].start()
        while (tasks := self._running_tasks()) and not self._has_left():
            due = now() + TICK_SECONDS
            await asyncio.wait(tasks, timeout=TICK_SECONDS, return_when=asyncio.FIRST_COMPLETED)
            blocked_seconds = max(0, now() - due)
            for host in self.hosts:
                host.check_lease(blocked_seconds)
            self._check_calls()
            self.flush()
        self._end_sessions()
        for task in tasks:
            task.cancel()
        for task in tasks:
            with contextlib.suppress(asyncio.CancelledError):
                await task
        return self._failure

    def flush(self) -> None:
        self.collect()
        for host in self.hosts:
            host.flush()

    def collect(self) -> None:
        """Moves the link's messages to the sessions that they belong to."""
        with self.link.lock:
            lines = self.link.take()
            ended, self.link.ended = self.link.ended, []
        if len(self.hosts) == 1:
            if session := self.hosts[0].session:
                session.unacknowledged += lines
                session.ended += ended
            return
        for line in lines:
            if session := self._host_of(call_in(line)).session:
                session.unacknowledged.append(line)
        for each in ended:
            host = self._host_of(each[0])
            host.kept.discard(each[0])
            if host.session:
                host.session.ended.append(each)

    def calls_of(self, host: HostConnection) -> Collection[OpenCall]:
        calls = self.executor.calls()
        if len(self.hosts) == 1:
            return calls if host is self.hosts[0] else ()
        return [call for call in calls if self._host_of(call.number) is host]

    def kept_calls(self) -> set[int]:
        """The numbers of the calls that draining sessions have in the executor."""
        return {number for host in self.hosts for number in host.kept}

    def replace_current(self) -> None:
        """The current session drains with its calls, and a new one offers the free slots."""
        old = self.hosts[-1]
        self.return_unbegun()
        with self.link.lock:
            self.collect()
            old.is_draining, old.kept = True, {call.number for call in self.calls_of(old)}
        self.hosts.append(HostConnection(self, old.last_call))
        self.hosts[-1].start()

    def return_unbegun(self) -> None:
        """A draining session must have no waiting calls, since those begin on the current lease."""
        was_draining = self.executor.is_draining
        self.executor.drain()
        self.executor.is_draining = was_draining

    def begin_session(self, welcome: Json) -> None:
        """The current session is a new one, for which stepd assumes all slots to be free."""
        self.executor.is_draining = self.is_leaving()

    def lease_renewed(self) -> None:  # noqa: B027
        """Follows each `welcome` and `pong`, before any later call is taken."""

    @abstractmethod
    def lease_ends(self, call: OpenCall, why: str) -> None:
        """The call still runs, and stepd is about to repeat it."""

    def _running_tasks(self) -> list[asyncio.Task[None]]:
        """Forgets the draining sessions that have ended, and raises what a task has raised."""
        for host in [each for each in self.hosts if each.task.done()]:
            host.task.result()
            if host.is_draining:
                self.hosts.remove(host)
        return [each.task for each in self.hosts if not each.task.done()]

    def _host_of(self, call: int | None) -> HostConnection:
        for host in self.hosts:
            if call in host.kept:
                return host
        return self.hosts[-1]

    def _session_of(self, call: OpenCall) -> Session:
        session = self._host_of(call.number).session
        assert session, "a session is kept until its calls have ended"
        return session

    def _slots_taken_by(self, numbers: set[int]) -> int:
        calls = self.executor.calls() if numbers else ()
        return sum(call.number in numbers and not call.is_turn for call in calls)

    def _check_calls(self) -> None:
        if now() >= self._grace_ends and not self._has_interrupted:
            self._has_interrupted = True
            self.executor.interrupt()

    def _end_sessions(self) -> None:
        for host in self.hosts:
            host.end_session()

    def _leave(self, grace: float) -> None:
        if not self.is_leaving():
            if (calls := self.executor.calls()) and grace < math.inf:
                _log.info("leaving; running calls (%d) have %g s to end", len(calls), grace)
            for host in self.hosts:
                if host.session:
                    host.session.unacknowledged.append(DRAIN)
            self.executor.drain()
        self._grace_ends = min(self._grace_ends, now() + min(grace, sys.maxsize))
        self.flush()

    def _has_left(self) -> bool:
        """Whether a worker that cannot say `bye` has nothing more to wait for."""
        return self.is_leaving() and (now() >= self._grace_ends + _LAST_SECONDS
                                      or not any(each.is_awaited() for each in self.hosts))
