"""A worker's side of docs/reference/worker-protocol.md: its sessions, their calls, and leaving."""

import asyncio
import contextlib
import json
import logging
import math
import os
import random
import sys
import threading
from abc import ABC, abstractmethod
from collections.abc import Collection, Container
from typing import Protocol

from . import errors
from ._transport import Json, Transport
from ._worker_call import NOT_STARTED, RESULT
from ._worker_link import LIMITS, Link, encode, now, post
from ._worker_session import OpenCall, Session, call_in
from ._worker_socket import Socket

TICK_SECONDS = 0.1
_WELCOME_SECONDS = 10
_PAUSE_SECONDS_MIN, _PAUSE_SECONDS_MAX = 0.1, 2.0
_PING_AFTER_BYTES = 1 << 20  # Both sides keep their messages until a ping acknowledges them.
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
        self.hello: Json = hello | {"keeps_calls": True, "call_leases": True, "fragments": True}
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

    def drain_line(self) -> bytes:
        """A worker whose grace period has no end can report its calls to a restarted stepd."""
        is_endless = self._grace_ends >= sys.maxsize
        return b'{"type":"drain","finishes_calls":true}' if is_endless else b'{"type":"drain"}'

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
        was_leaving = self.is_leaving()
        self._grace_ends = min(self._grace_ends, now() + min(grace, sys.maxsize))
        if not was_leaving:
            if (calls := self.executor.calls()) and grace < sys.maxsize:
                _log.info("leaving; running calls (%d) have %g s to end", len(calls), grace)
            for host in self.hosts:
                if host.session:
                    host.session.unacknowledged.append(self.drain_line())
            self.executor.drain()
        self.flush()

    def _has_left(self) -> bool:
        """Whether a worker that cannot say `bye` has nothing more to wait for."""
        return self.is_leaving() and (now() >= self._grace_ends + _LAST_SECONDS
                                      or not any(each.is_awaited() for each in self.hosts))


def _own_process() -> Json | None:
    """Lets a stepd on this machine see the end of this process. Only Linux has these files."""
    try:
        with open("/proc/sys/kernel/random/boot_id", encoding="ascii") as file:
            return {"pid": os.getpid(), "pid_namespace": os.readlink("/proc/self/ns/pid"),
                    "boot_id": file.read().strip()}
    except OSError:
        return None


class HostConnection:
    """Keeps one session at a time, over any number of sockets. It is used in the worker's loop.

    Once it is draining, it takes no calls, and ends after the last of those that it keeps (U18).
    """

    task: asyncio.Task[None]

    def __init__(self, worker: Connection, last_call: int = 0) -> None:
        self._worker = worker
        self.session: Session | None = None
        #: New calls get higher numbers, because all sessions share one executor.
        self.last_call = last_call
        self.is_draining = self.is_connected = False
        #: While it is draining, these are the numbers of its calls in the executor.
        self.kept: set[int] = set()
        #: Why it is not connected.
        self.problem = ""
        self._socket: Socket | None = None
        self._heard = now()
        self._pause = _PAUSE_SECONDS_MIN
        self._pings: dict[int, float] = {}  # when each unanswered one was sent; 0 is the hello
        self._last_ping = self._bytes_since_ping = 0
        self._next_ping = 0.0
        self._has_said_bye = False

    def start(self) -> None:
        self.task = asyncio.create_task(self._keep_connected())

    def has_results(self) -> bool:
        self._worker.collect()
        return self.session is not None and self.session.has_results()

    def is_awaited(self) -> bool:
        """Whether a worker that is leaving has to wait for it."""
        # It tries once to resume, because calls that are on their way would count as lost.
        return not self.task.done() and (
            self._socket is not None or self._pause == _PAUSE_SECONDS_MIN or self._has_work())

    def flush(self) -> None:
        """Sends the session's new messages, and a ping if one is due."""
        if not (session := self.session) or not self.is_connected:
            return
        lines = session.take_unsent()
        # The last results are acknowledged only once they are on disk, so this must not spin.
        asks_to_leave = self._is_drained() and (lines or now() - session.renewed > TICK_SECONDS / 2)
        self._bytes_since_ping += sum(map(len, lines))
        if (now() >= self._next_ping or self._bytes_since_ping > _PING_AFTER_BYTES
                or asks_to_leave and not self._pings):
            self._last_ping += 1
            self._pings[self._last_ping] = now()
            self._next_ping = now() + session.lease / 20 - TICK_SECONDS / 2
            self._bytes_since_ping = 0
            lines.append(b'{"type":"ping","ping":%d,"received":%d}'
                         % (self._last_ping, session.received))
        self._send(lines)

    def check_lease(self, blocked_seconds: float) -> None:
        """The time in which steps kept this thread from reading says nothing about the socket."""
        self._heard = min(now(), self._heard + blocked_seconds)
        if self._socket and now() - self._heard > self._patience():
            self._socket.drop(f"no answer for {self._patience():g} s")
        if not (session := self.session):
            return
        silence = now() - session.renewed
        if silence < session.lease / 2 and not session.is_over and not session.disowned:
            return
        stopped = {call.number for call in self._calls() if session.must_stop(call)}
        self._worker.executor.interrupt(stopped)
        session.disowned = {each: at for each, at in session.disowned.items() if each in stopped}
        for call in [each for each in self._calls() if now() >= session.kill_time(each)]:
            self._worker.lease_ends(
                call, "a call outlived its lease after its session had ended"
                if call.number in session.disowned else
                f"the lease ended after {silence:.0f} s without an answer from stepd")

    def end_session(self) -> None:
        self._set_connected(False)
        self._worker.executor.interrupt({call.number for call in self._calls()})
        if self.session:
            self.session.is_over = True
        if self._socket:
            self._socket.drop("the session is over")

    async def _keep_connected(self) -> None:
        while True:
            if self.session and self.session.is_over:
                while self._calls():
                    await asyncio.sleep(TICK_SECONDS)
                if self.has_results():
                    _log.warning("the session has ended before stepd confirmed all results; it "
                                 "treats the calls without one as lost")
                self.session = None
            if self._is_last_session() and not self.session:
                return
            self._has_said_bye = False
            self._heard = now()
            self._socket = Socket(self._worker.settings, self._say_hello, self._receive,
                                  self._receive_fragment)
            await self._socket.connect(self._patience())
            error = await self._socket.closed
            self._socket = None
            self._set_connected(False)
            if self._needs_pause_after(error):
                await asyncio.sleep(self._pause * random.uniform(0.75, 1))
                self._pause = min(2 * self._pause, _PAUSE_SECONDS_MAX)

    def _needs_pause_after(self, error: errors.Error) -> bool:
        if self._has_said_bye:
            self.end_session()
            return not self._is_last_session()
        if error.code == "token_replaced":
            return False
        if error.status in (401, 403) or isinstance(error, errors.Refused) and not error.status:
            self.end_session()
            self._worker.fail(error, 0)
            return False
        if error.code == "unknown_session" and (session := self.session):
            if not self._has_work():
                self.end_session()
                return False
            if now() >= session.renewed + session.lease and self._may_be_replaced(session):
                self._worker.replace_current()
        if error.code == "session_ended":
            self.end_session()
        self._report(str(error))
        return True

    def _report(self, problem: str) -> None:
        if self.problem != problem:
            self.problem = problem
            _log.warning("%s; trying again", problem)

    def _patience(self) -> float:
        return self.session.lease / 4 if self.session else _WELCOME_SECONDS

    def _say_hello(self) -> None:
        worker = self._worker
        hello = worker.hello | {"age_ms": round((now() - worker.started) * 1000),
                                "last_call": self.last_call, "draining": self.is_draining,
                                "process": _own_process()}
        if self.session:
            with worker.link.lock:  # No call ends between these readings.
                worker.collect()
                hello |= self.session.fields_to_resume(self._calls())
        self._pings = {0: now()}
        self._send([encode(hello, "the description")])

    def _say_bye(self) -> None:
        self._send([b'{"type":"bye"}'])
        self._has_said_bye = True
        self._set_connected(False)
        if self._socket:
            self._socket.close()

    def _receive(self, messages: list[Json], size: int) -> None:
        self._bytes_since_ping += size
        executor = self._worker.executor
        for message in messages:
            kind = message.get("type")
            if kind == "error":
                return self._take_error(message)
            if kind == "welcome":
                if "1.5" not in (message.get("features") or ()):
                    return self._take_error({"code": "bad_hello", "message": (
                        "the Python package needs stepd 1.5: upgrade stepd first")})
                self._take_welcome(message)
            elif not (session := self.session) or not self.is_connected:
                continue
            elif kind == "pong":
                self._renew(session, message["ping"], message)
                if self._is_drained() and not self.has_results():
                    self._say_bye()
            elif kind == "fetch":
                self._send([session.fragment(message["call"], message["from"], message["to"])])
            elif kind not in ("hello", "ping", "bye"):
                session.received += 1
                if kind == "call":
                    self.last_call = message["call"]
                if self.is_draining:
                    self._take_while_draining(session, message)
                elif kind == "drain" and self._may_be_replaced(session):
                    self._worker.replace_current()
                else:
                    executor.take(message)
        executor.dispatch()
        self._worker.flush()

    def _receive_fragment(self, head: Json, text: bytes) -> None:
        """After a broken connection, stepd may repeat the last fragment."""
        if not (session := self.session) or not self.is_connected:
            return
        session.incomplete[head["from"]:] = text
        if len(session.incomplete) < head["bytes"]:
            return self._send([b'{"type":"fetch"}'])
        message, session.incomplete = json.loads(session.incomplete), bytearray()
        self._receive([message | {"bytes": head["bytes"]}], head["bytes"])

    def _take_while_draining(self, session: Session, message: Json) -> None:
        """A call that was on its way may have the same number as one of the next session."""
        kind, number = message.get("type"), message.get("call", 0)
        if kind == "call":
            session.unacknowledged.append(b'%b,"call":%d,%b}' % (RESULT, number, NOT_STARTED))
            session.ended.append((number, message.get("ticket"), 0))
        elif kind == "forget" or number in self.kept:
            self._worker.executor.take(message)

    def _take_error(self, message: Json) -> None:
        code = message.get("code") or ""
        passes = code in ("unavailable", "unknown_session", "session_ended")
        if self._socket:
            self._socket.abort((errors.Unreachable if passes else errors.Refused)(
                f"stepd at {self._worker.settings.server} answers {code}: {message.get('message')}",
                code))

    def _take_welcome(self, welcome: Json) -> None:
        hello, link, server = self._worker.hello, self._worker.link, self._worker.settings.server
        if self.session and not welcome.get("resumed") and welcome.get("adopted") is None:
            return self.end_session()
        _log.info("%s to stepd at %s as %s, with %d slots for %s",
                  "reconnected" if self.session else "connected", server, hello["name"],
                  hello["slots"], ", ".join(hello["steps"]))
        for warning in welcome.get("warnings") or ():
            _log.warning("%s", warning)
        for limit in LIMITS:
            setattr(link, limit, welcome[limit])
        if not (session := self.session) or not welcome.get("resumed"):
            session = self._begin_session(welcome)
        session.sent = 0
        self._heard = now()
        self._pause, self.problem = _PAUSE_SECONDS_MIN, ""
        self._set_connected(True)
        self._renew(session, 0, welcome)

    def _begin_session(self, welcome: Json) -> Session:
        worker = self._worker
        new = Session(welcome["session"], welcome["lease_ms"] / 1000)
        if elsewhere := set(welcome.get("elsewhere") or ()):
            worker.return_unbegun()
        with worker.link.lock:
            worker.collect()
            if old := self.session:
                new.take_over(old, set(welcome["adopted"]),
                              [call for call in self._calls() if call.number not in elsewhere])
                if elsewhere:
                    self._split_off(old, elsewhere)
        if worker.is_leaving():
            new.unacknowledged.insert(0, worker.drain_line())
        self.session = new
        if not self.is_draining:
            worker.begin_session(welcome)
        worker.executor.interrupt(new.disowned)
        return new

    def _split_off(self, old: Session, elsewhere: set[int]) -> None:
        """The old session goes on looking for the hosts that have the jobs of these calls."""
        other = HostConnection(self._worker, self.last_call)
        other.session, other.is_draining = old, True
        other.kept = {call.number for call in self._calls()} & elsewhere
        self.kept -= elsewhere
        old.ended = old.ended_among(elsewhere)
        self._worker.hosts.insert(0, other)
        other.start()

    def _renew(self, session: Session, ping: int, reply: Json) -> None:
        session.acknowledge(reply.get("received") or 0)
        session.renewed = self._pings.get(ping, session.renewed)
        self._pings = {number: sent for number, sent in self._pings.items() if number > ping}
        self._heard = max(self._heard, session.renewed)
        link = self._worker.link
        with link.lock:
            link.renew_allowances()
            if not self.is_draining:
                link.leased_until = session.renewed + session.lease / 2
        self._worker.lease_renewed()

    def _send(self, lines: list[bytes]) -> None:
        if self._socket:
            self._socket.send(lines, self._worker.link.frame_bytes_max)

    def _set_connected(self, is_connected: bool) -> None:
        self.is_connected = is_connected
        if any(each.is_connected for each in self._worker.hosts):
            self._worker.connected.set()
        else:
            self._worker.connected.clear()

    def _calls(self) -> Collection[OpenCall]:
        return self._worker.calls_of(self)

    def _has_work(self) -> bool:
        return bool(self._calls()) or self.has_results()

    def _is_drained(self) -> bool:
        return (self.is_draining or self._worker.executor.is_draining) and not self._calls()

    def _is_last_session(self) -> bool:
        return self.is_draining or self._worker.is_leaving()

    def _may_be_replaced(self, session: Session) -> bool:
        return not session.is_over and not self._is_last_session()
