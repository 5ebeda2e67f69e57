"""The supervisor's connection to stepd, for the step processes that share one description."""

import asyncio
import math
import os
from collections.abc import Callable

from .._credential_file import open_token_file
from .._transport import Json, Transport
from .._worker_connection import Connection
from .._worker_link import LIMITS, now
from .._worker_session import OpenCall
from .._worker_socket import new_framing
from .dispatcher import Dispatcher
from .isolating import IsolatingDispatcher
from .options import Options
from .process import StepProcess

ISOLATED_SLOTS_MAX = 8
_KILL_AFTER_GRACE_SECONDS = 3  # This leaves time to report the calls within U7's five seconds.


class SupervisedConnection(Connection):
    """`ready` is the first message of a step process. The constructor may raise stepd.Error.

    `on_lease` is called whenever `deadline_of` has changed, before any call relies on that.
    """

    def __init__(self, ready: Json, options: Options, on_lease: Callable[[], None]) -> None:
        settings = Transport(ready["server"], ready["ca_file"], 30)
        settings.headers.update(ready["headers"])
        if token := ready.get("token_file"):
            settings.token_file = open_token_file(token["path"], bytes.fromhex(token["content"]))
        if settings.socket_path and ready["folder"] != os.getcwd():
            settings.socket_path = os.path.join(ready["folder"], settings.socket_path)
        new_framing(settings)  # It fails if `websockets` is missing.
        hello = self._process_hello = ready["hello"]
        slots = hello["slots"] * options.processes
        super().__init__(settings, hello | {
            "slots": slots, "turn_slots": hello["turn_slots"] * options.processes,
            "isolated_slots": min(slots, ISOLATED_SLOTS_MAX),
        }, asyncio.get_running_loop())
        kind = IsolatingDispatcher if ready.get("isolates_calls") else Dispatcher
        self.dispatcher = kind(self.link, hello, options)
        self.executor = self.dispatcher
        self.grace: float = ready["grace"]
        self._exits: bool = ready["exits"]
        self._on_lease = on_lease
        self._announced = False, ""
        self.task = asyncio.create_task(self.work())

    def fits(self, ready: Json) -> bool:
        """A name may contain the id of its process."""
        return bool(ready["hello"] | {"name": ""} == self._process_hello | {"name": ""})

    def add(self, process: StepProcess) -> None:
        self.dispatcher.processes.append(process)
        self._announce()
        self._dispatch()

    def relay(self, process: StepProcess, message: Json) -> None:
        self.dispatcher.relay(process, message["lines"], message["at"])
        self._dispatch()

    def remove(self, process: StepProcess) -> None:
        self.dispatcher.remove(process)
        self._dispatch()

    def deadline_of(self, process: StepProcess) -> float:
        """When the watcher kills it: after the supervisor should have, and before stepd goes on."""
        if not self._exits:
            return math.inf
        current = self.hosts[-1].session
        times = []
        if current and not current.is_over and now() < self.link.leased_until:
            times.append(current.kill_time() + current.lease / 8)  # It may get a call at any time.
        if not times or current and current.disowned or len(self.hosts) > 1:
            for call in process.calls.values():
                session = self._session_of(call)
                times.append(session.kill_time(call) + session.lease / 8)
        return min(times, default=math.inf)

    def begin_session(self, welcome: Json) -> None:
        super().begin_session(welcome)
        self.dispatcher.kept_slots = self._slots_taken_by(self.kept_calls())
        self.dispatcher.begin_session()

    def lease_renewed(self) -> None:
        self._announce()

    def lease_ends(self, call: OpenCall, why: str) -> None:
        if self._exits:
            self.dispatcher.kill_busy(why, call.number)

    def _dispatch(self) -> None:
        self.dispatcher.dispatch()
        self.flush()

    def _announce(self) -> None:
        """Tells the processes about the session, which also renews their allowance of log lines."""
        self._on_lease()
        self._announced = self.connected.is_set(), self.problem
        message = {"type": "session", "connected": self.connected.is_set(), "problem": self.problem,
                   **{limit: getattr(self.link, limit) for limit in LIMITS}}
        for process in self.dispatcher.processes:
            process.outbox.append(message)

    def _check_calls(self) -> None:
        super()._check_calls()
        if now() >= self._grace_ends + _KILL_AFTER_GRACE_SECONDS:
            self.dispatcher.kill_busy("the worker was leaving, and a call did not stop")
        if self._announced != (self.connected.is_set(), self.problem):
            self._announce()
        elif self.hosts[-1].session and now() >= self.link.leased_until:
            self._on_lease()
        self.dispatcher.kept_slots = self._slots_taken_by(self.kept_calls())
        self.dispatcher.check()
