"""A worker's side of docs/reference/worker-protocol.md: sessions, the lease and leaving."""

import asyncio
import contextlib
import logging
import math
import random
import sys
import threading
from abc import ABC, abstractmethod
from collections.abc import Collection, Container
from typing import Protocol

from . import errors
from ._transport import Json, Transport
from ._worker_call import RESULT
from ._worker_link import LIMITS, LOG_BYTES_PER_PING, Link, encode, now, post
from ._worker_session import OpenCall, Session
from ._worker_socket import Socket

DRAIN = b'{"type":"drain"}'
_TICK_SECONDS = 0.1
_WELCOME_SECONDS = 10
_REFUSALS_MAX = 3
_PAUSE_SECONDS_MIN, _PAUSE_SECONDS_MAX = 0.1, 2.0
_LAST_SECONDS = 4.5  # of the five that U7 allows after the grace period
_PING_AFTER_BYTES = 1 << 20  # Both sides keep their messages until a ping acknowledges them.
_log = logging.getLogger("stepd.worker")


class Executor(Protocol):
    """Runs a session's calls, and puts their messages into the connection's link."""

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
    """Keeps a session until the worker has left. It runs in `loop`; any thread may call `leave`.

    A subclass supplies `_slots`, and ends the calls that do not stop.
    """

    _slots: Executor

    def __init__(self, settings: Transport, hello: Json, loop: asyncio.AbstractEventLoop) -> None:
        self._settings = settings
        self._hello: Json = hello | {"keeps_calls": True, "call_leases": True}
        self._loop = loop
        self._link = Link(loop, self._flush)
        self._session: Session | None = None
        self._socket: Socket | None = None
        self._started = self._heard = now()
        self._pause = _PAUSE_SECONDS_MIN
        self._pings: dict[int, float] = {}  # when each unanswered one was sent; 0 is the hello
        self._last_ping = self._bytes_since_ping = 0
        self._next_ping = 0.0
        self._grace_ends = math.inf
        self._has_interrupted = self._has_said_bye = False
        self._failure: errors.Error | None = None
        #: Why the worker is not connected.
        self.problem = ""
        self.connected = threading.Event()

    def leave(self, grace: float) -> None:
        """A later call can shorten the grace period."""
        post(self._loop, self._leave, grace)

    @abstractmethod
    def _lease_ends(self, call: OpenCall, why: str) -> None:
        """The call still runs, and stepd is about to repeat it."""

    async def work(self) -> errors.Error | None:
        """Returns None if the worker has left in good order."""
        connecting = asyncio.create_task(self._keep_connected())
        while not connecting.done() and not self._has_left():
            due = now() + _TICK_SECONDS
            await asyncio.wait([connecting], timeout=_TICK_SECONDS)
            # The time in which steps kept this thread from reading says nothing about the socket.
            self._heard = min(now(), self._heard + max(0, now() - due))
            self._check_lease()
            self._check_calls()
            self._flush()
        self._end_session()
        connecting.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await connecting
        return self._failure

    async def _keep_connected(self) -> None:
        while True:
            if self._session and self._session.is_over:
                while self._slots.calls():
                    await asyncio.sleep(_TICK_SECONDS)
                self._forget_session()
            if self._is_leaving() and not self._session:
                return
            self._has_said_bye = False
            self._heard = now()
            self._socket = Socket(self._settings, self._say_hello, self._receive)
            await self._socket.connect(self._patience())
            error = await self._socket.closed
            self._socket = None
            self.connected.clear()
            if self._needs_pause_after(error):
                await asyncio.sleep(self._pause * random.uniform(0.75, 1))
                self._pause = min(2 * self._pause, _PAUSE_SECONDS_MAX)

    def _needs_pause_after(self, error: errors.Error) -> bool:
        if self._has_said_bye:
            self._end_session()
            return not self._is_leaving()
        if error.code == "token_replaced":
            return False
        if error.status in (401, 403) or isinstance(error, errors.Refused) and not error.status:
            _log.error("%s", error)
            self._failure = error
            self._end_session()
            self._leave(0)
            return False
        if error.code == "unknown_session" and (session := self._session):
            session.refusals += 1
            is_hopeless = (session.refusals >= _REFUSALS_MAX and not self._slots.calls()
                           and now() >= session.kill_time())
            if is_hopeless or not self._has_work():
                self._end_session()
                return False
        if error.code == "session_ended":
            self._end_session()
        if self.problem != str(error):
            self.problem = str(error)
            _log.warning("%s; trying again", error)
        return True

    def _patience(self) -> float:
        return self._session.lease / 4 if self._session else _WELCOME_SECONDS

    def _say_hello(self) -> None:
        hello = self._hello | {"age_ms": round((now() - self._started) * 1000)}
        if session := self._session:
            with self._link.lock:  # No call ends between these readings.
                session.unacknowledged += self._link.take()
                hello |= session.fields_to_resume(self._slots.calls(), self._link.ended)
        self._pings = {0: now()}
        self._send([encode(hello, "the description")])

    def _receive(self, messages: list[Json], size: int) -> None:
        self._bytes_since_ping += size
        for message in messages:
            kind = message.get("type")
            if kind == "error":
                return self._take_error(message)
            if kind == "welcome":
                if self._hello.get("labels") and not message.get("labels"):
                    return self._take_error({"code": "bad_hello", "message": (
                        "it does not confirm the worker's labels: upgrade it to stepd 1.2")})
                self._take_welcome(message)
            elif not self._session or not self.connected.is_set():
                continue
            elif kind == "pong":
                self._take_pong(self._session, message)
            elif kind not in ("hello", "ping", "bye"):
                self._session.received += 1
                if kind == "call":
                    self._session.last_call = message["call"]
                self._slots.take(message)
        self._slots.dispatch()
        self._flush()

    def _take_error(self, message: Json) -> None:
        code = message.get("code") or ""
        passes = code in ("unavailable", "unknown_session", "session_ended")
        if self._socket:
            self._socket.abort((errors.Unreachable if passes else errors.Refused)(
                f"stepd at {self._settings.server} answers {code}: {message.get('message')}", code))

    def _take_welcome(self, welcome: Json) -> None:
        if self._session and not welcome.get("resumed") and welcome.get("adopted") is None:
            return self._end_session()
        _log.info("%s to stepd at %s as %s, with %d slots for %s",
                  "reconnected" if self._session else "connected", self._settings.server,
                  self._hello["name"], self._hello["slots"], ", ".join(self._hello["steps"]))
        for warning in welcome.get("warnings") or ():
            _log.warning("%s", warning)
        for limit in LIMITS:
            setattr(self._link, limit, welcome.get(limit) or getattr(self._link, limit))
        if not (session := self._session) or not welcome.get("resumed"):
            session = self._session = self._new_session(welcome)
        session.refusals = 0
        self._renew(session, 0, welcome)
        self._heard = now()
        self._pause, self.problem = _PAUSE_SECONDS_MIN, ""
        self._send(session.unacknowledged)
        self.connected.set()

    def _new_session(self, welcome: Json) -> Session:
        new = Session(welcome["session"], welcome["lease_ms"] / 1000,
                      bool(welcome.get("call_leases")))
        if old := self._session:
            with self._link.lock:
                old.unacknowledged += self._link.take()
                adopted = set(welcome["adopted"])
                new.take_over(old, adopted, self._slots.calls())
                kept = [each for each in self._link.ended if each[0] in adopted]
                self._link.ended.clear()
                self._link.ended.extend(kept)
            self._slots.is_draining = self._is_leaving()
            self._slots.interrupt(new.disowned)
            if self._is_leaving():
                new.unacknowledged.insert(0, DRAIN)
        return new

    def _take_pong(self, session: Session, pong: Json) -> None:
        self._renew(session, pong["ping"], pong)
        if self._socket and self._slots.is_draining and not self._has_work():
            self._send([b'{"type":"bye"}'])
            self._has_said_bye = True
            self.connected.clear()
            self._socket.close()

    def _renew(self, session: Session, ping: int, reply: Json) -> None:
        session.acknowledge(reply.get("received") or 0)
        session.renewed = self._pings.get(ping, session.renewed)
        self._pings = {number: sent for number, sent in self._pings.items() if number > ping}
        self._heard = max(self._heard, session.renewed)
        with self._link.lock:
            self._link.leased_until = session.renewed + session.lease / 2
            self._link.log_bytes_left = LOG_BYTES_PER_PING
            unconfirmed = len(session.unacknowledged) + len(self._link.lines)
            for _ in range(len(self._link.ended) - unconfirmed):
                self._link.ended.popleft()

    def _flush(self) -> None:
        if not (session := self._session):
            return
        is_drained = self._slots.is_draining and not self._slots.calls()
        lines = self._link.take()
        session.unacknowledged += lines
        # The last results are acknowledged only once they are on disk, so this must not spin.
        asks_to_leave = is_drained and (lines or now() - session.renewed > _TICK_SECONDS / 2)
        if not self.connected.is_set():
            return
        self._bytes_since_ping += sum(map(len, lines))
        if (now() >= self._next_ping or self._bytes_since_ping > _PING_AFTER_BYTES
                or asks_to_leave and not self._pings):
            self._last_ping += 1
            self._pings[self._last_ping] = now()
            self._next_ping = now() + session.lease / 20 - _TICK_SECONDS / 2
            self._bytes_since_ping = 0
            lines.append(b'{"type":"ping","ping":%d,"received":%d}'
                         % (self._last_ping, session.received))
        self._send(lines)

    def _send(self, lines: list[bytes]) -> None:
        if self._socket:
            self._socket.send(lines, self._link.frame_bytes_max)

    def _check_lease(self) -> None:
        if self._socket and now() - self._heard > self._patience():
            self._socket.drop(f"no answer for {self._patience():g} s")
        if not (session := self._session):
            return
        silence = now() - session.renewed
        if silence < session.lease / 2 and not session.is_over and not session.disowned:
            return
        calls = {call.number: call for call in self._slots.calls() if session.must_stop(call)}
        self._slots.interrupt(calls)
        session.disowned = {each: at for each, at in session.disowned.items() if each in calls}
        for call in [each for each in self._slots.calls() if now() >= session.kill_time(each)]:
            self._lease_ends(call, "a call outlived its lease after its session had ended"
                             if call.number in session.disowned else
                             f"the lease ended after {silence:.0f} s without an answer from stepd")
        if now() >= session.kill_time() and not session.has_call_leases:
            self._end_session()

    def _check_calls(self) -> None:
        if now() >= self._grace_ends and not self._has_interrupted:
            self._has_interrupted = True
            self._slots.interrupt()

    def _end_session(self) -> None:
        self.connected.clear()
        self._slots.interrupt()
        if self._session:
            self._session.is_over = True
        if self._socket:
            self._socket.drop("the session is over")

    def _forget_session(self) -> None:
        if self._has_results():
            _log.warning("the session has ended before stepd confirmed all results; it treats the "
                         "calls without one as lost")
        self._link.take()
        self._link.ended.clear()
        self._session = None
        self._slots.is_draining = self._is_leaving()

    def _leave(self, grace: float) -> None:
        if not self._is_leaving():
            if (calls := self._slots.calls()) and grace < math.inf:
                _log.info("leaving; running calls (%d) have %g s to end", len(calls), grace)
            with self._link.lock:
                self._link.lines.append(DRAIN)
            self._slots.drain()
        self._grace_ends = min(self._grace_ends, now() + min(grace, sys.maxsize))
        self._flush()

    def _is_leaving(self) -> bool:
        return self._grace_ends < math.inf

    def _has_left(self) -> bool:
        """Whether a worker that cannot say `bye` has nothing more to wait for."""
        if not self._is_leaving():
            return False
        if now() >= self._grace_ends + _LAST_SECONDS:
            return True
        # It tries once to resume, because calls that are on their way would count as lost.
        return not self._socket and self._pause > _PAUSE_SECONDS_MIN and not self._has_work()

    def _has_work(self) -> bool:
        return bool(self._slots.calls()) or self._has_results()

    def _has_results(self) -> bool:
        sent = self._session.unacknowledged if self._session else []
        with self._link.lock:
            return any(line.startswith(RESULT) for line in sent + self._link.lines)
