"""The inside of a step process: it runs the calls that its supervisor sends.

It receives lists of the worker protocol's messages, plus `session`, `record` and `exit`.
It sends single messages of the types `ready`, `lines`, `logged`, `retire` and `leave`.
"""

import asyncio
import contextlib
import faulthandler
import io
import json
import logging
import os
import signal
import socket
import sys
import threading
from concurrent.futures import Future
from typing import NamedTuple

from .. import errors
from .._process_table import handles_signal, resident_bytes
from .._transport import Json
from .._worker_cache import FunctionCache
from .._worker_call import RESULT, WorkerCall
from .._worker_context import StepContexts
from .._worker_lifespan import enter_lifespans
from .._worker_link import LIMITS, Link, encode, now, post
from .._worker_slots import Slots
from .._worker_threads import handling_signals, start_step_loop
from .._worker_timeouts import TimeoutRaiser
from ..worker import _SLOTS_MAX, Worker
from .options import PROCESSES_MAX, Options
from .pipe import DESCRIPTORS, Pipe, Scoreboard

_PULSE_SECONDS = 0.2
_LOOP_START_SECONDS = 30
_log = logging.getLogger("stepd.worker")


class Inherited(NamedTuple):
    socket: int
    scoreboard: int


def find_supervisor() -> Inherited | None:
    """Returns None unless this is a step process. Call it before the steps are imported."""
    if not (numbers := os.environ.pop(DESCRIPTORS, None)):
        return None
    inherited = Inherited(*map(int, numbers.split()))
    for descriptor in inherited:
        os.set_inheritable(descriptor, False)
    if not faulthandler.is_enabled():
        faulthandler.enable(2, all_threads=False)  # The job's log then shows where a call crashed.
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)  # A kill would discard the buffer.
    return inherited


class StepRunner:
    """Takes the place of the Worker's connection. The main thread constructs and runs it."""

    def __init__(self, worker: Worker, inherited: Inherited, options: Options) -> None:
        if worker.concurrency * options.processes > _SLOTS_MAX:
            raise errors.Error(f"--processes {options.processes} with a concurrency of "
                               f"{worker.concurrency} makes over {_SLOTS_MAX} slots: lower one")
        if worker._isolates_calls and worker.concurrency * options.processes > PROCESSES_MAX:
            raise errors.Error(f"each task has a process, and --processes {options.processes} with "
                               f"a concurrency of {worker.concurrency} makes over {PROCESSES_MAX}: "
                               "lower one")
        worker._take_over_process()
        settings, hello = worker._prepare(os.getppid())
        ca_file = worker.ca_file or os.environ.get("STEPD_CA_FILE")
        token = settings.token_file
        # The module may have changed the environment or the folder, so the values are final here.
        self._ready = json.loads(encode({
            "type": "ready", "hello": hello, "headers": settings.headers,
            "token_file": token and {"path": token.path, "content": token.content.hex()},
            "server": settings.server, "ca_file": os.path.abspath(ca_file) if ca_file else None,
            "folder": os.getcwd(), "grace": min(worker.grace, sys.maxsize), "exits": worker.exits,
            "isolates_calls": worker._isolates_calls,
            "signals": [int(each) for each in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2)
                        if handles_signal(each)],
        }, "the description"))
        self._memory_bytes_max = options.memory_bytes_max
        self._was_signalled = False
        self.problem = ""
        self.connected = threading.Event()
        self.ended: Future[errors.Error | None] = Future()
        self._loop = asyncio.new_event_loop()
        self._link = Link(self._loop, self._flush)
        self._link.is_supervised = True
        self._scoreboard = Scoreboard(inherited.scoreboard)
        self._functions = FunctionCache(worker.workflow_cache)
        try:
            self._step_loop = start_step_loop(self._loop, self.ended)
            # Green threads, which share the connection's loop, have no other real thread.
            self._lends_main_thread = ((worker.concurrency == 1 or worker._isolates_calls)
                                       and self._step_loop is not self._loop)
            if options.raise_at_timeout and not self._lends_main_thread:
                raise errors.Error("--raise-at-timeout can interrupt only the main thread: use "
                                   "--concurrency 1, without gevent or eventlet")
            self._slots = Slots(worker, hello, self._link, self._step_loop, self._functions,
                                contexts=StepContexts(is_isolated=worker.isolate_context),
                                may_begin=self._may_begin, uses_main_thread=self._lends_main_thread,
                                raiser=TimeoutRaiser() if options.raise_at_timeout else None)
        except RuntimeError as error:
            raise errors.Error(f"steps cannot run here ({error}): raise the limit on threads or "
                               "memory") from None
        self._exit = asyncio.Event()
        self._pipe = Pipe(socket.socket(fileno=inherited.socket), self._loop, self._receive,
                          lambda: os.killpg(0, signal.SIGKILL), self._link.lock)
        worker._connection = self
        self._lifespans = enter_lifespans(worker._lifespans, self._step_loop)

    def run(self) -> None:
        """Returns when the supervisor says so, which it does only to a process without calls."""
        # systemd signals all processes of a service, and their calls have a grace period.
        with handling_signals(self._note_signal), self._lifespans:
            with contextlib.closing(self._pipe):
                if self._lends_main_thread:
                    self._serve_beside_steps()
                else:
                    self._loop.run_until_complete(self._serve())
        self.connected.clear()
        self._slots.close()
        self._loop.close()
        self._functions.shrink(0)
        self.ended.set_result(None)

    def leave(self, grace: float) -> None:
        post(self._loop, self._pipe.send, {"type": "leave", "grace": float(grace)})

    def _serve_beside_steps(self) -> None:
        def serve() -> None:
            try:
                served.set_result(self._loop.run_until_complete(self._serve()))
            except BaseException as error:
                served.set_exception(error)
            self._slots.close()

        served: Future[None] = Future()
        threading.Thread(target=serve, name="stepd-connection", daemon=True).start()
        self._slots.serve_main_thread()
        served.result()

    async def _serve(self) -> None:
        runs = asyncio.Event()
        post(self._step_loop, self._pulse)
        post(self._step_loop, post, self._loop, runs.set)
        try:
            await asyncio.wait_for(runs.wait(), _LOOP_START_SECONDS)
        except TimeoutError:
            raise errors.Error("steps cannot run here, because their event loop does not start: "
                               "remove what patches threading or asyncio") from None
        self._pipe.send(self._ready)
        await self._exit.wait()

    def _pulse(self) -> None:
        """It stops when a step holds the GIL or blocks the event loop."""
        self._scoreboard.pulse()
        self._step_loop.call_later(_PULSE_SECONDS, self._pulse)

    def _may_begin(self, call: WorkerCall) -> bool:
        self._scoreboard.mark(call.number)
        begin_by: float = call.request["begin_by"]
        return now() < begin_by

    def _receive(self, messages: list[Json]) -> None:
        for message in messages:
            kind = message["type"]
            if kind == "session":
                self._take_session(message)
            elif kind == "record":
                with contextlib.suppress(Exception):  # A faulty filter must not lose the calls.
                    _log.log(message["level"], message["text"])
                    self._pipe.send({"type": "logged"})
            elif kind == "exit":
                self._exit.set()
            else:
                self._slots.take(message)
                if kind == "drain":
                    self._slots.is_draining = False  # The supervisor holds further calls back.
        self._slots.dispatch()
        self._flush()

    def _take_session(self, session: Json) -> None:
        self.problem = session["problem"]
        (self.connected.set if session["connected"] else self.connected.clear)()
        with self._link.lock:
            for limit in LIMITS:
                setattr(self._link, limit, session[limit])
            self._link.renew_allowances()

    def _flush(self) -> None:
        """Any thread may call it. The lock keeps the lines in their order."""
        with self._link.lock:
            if not (lines := self._link.take()):
                return
            if (self._memory_bytes_max and any(line.startswith(RESULT) for line in lines)
                    and (size := resident_bytes()) > self._memory_bytes_max):
                self._retire(f"it has {size >> 20} MB, which is over --memory-max")
            self._pipe.send({"type": "lines", "lines": lines, "at": now(),
                             "signalled": self._was_signalled})

    def _note_signal(self) -> None:
        self._was_signalled = True
        post(self._loop, self._retire, "it has received a signal")

    def _retire(self, why: str) -> None:
        self._pipe.send({"type": "retire", "why": why})
        self._slots.drain()
        self._link.wake()
