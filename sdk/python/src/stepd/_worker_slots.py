"""Gives a worker's calls their slots, and runs them on threads or in an event loop (U3)."""

import asyncio
import contextlib
import contextvars
import logging
import queue
import threading
import time
from collections import deque
from collections.abc import Callable, Container, Iterator
from dataclasses import dataclass, field

from ._steps_registry import Registry
from ._transport import Json
from ._worker_cache import FunctionCache
from ._worker_call import INTERRUPTED, NOT_STARTED, WorkerCall
from ._worker_context import StepContexts
from ._worker_link import Link, now, post
from ._worker_rollback import ANSWER_WAIT_SECONDS_MAX
from ._worker_timeouts import TIMEOUTS, TimeoutRaiser

WAIT_SECONDS_MAX = 0.1
_POLL_SECONDS = 0.1
#: A refusal has had no effect, so nothing has to wait for its programs.
_FAILURES = tuple(b'"outcome":"%b"' % each
                  for each in (b"retry", b"failed", b"effect_unknown", b"bad_answer"))
_MANY_CALLS = 64
_log = logging.getLogger("stepd.worker")


@dataclass
class _Lane:
    """Free slots, and the calls that wait for one."""

    free: int
    waiting: deque[WorkerCall] = field(default_factory=deque)
    ahead: deque[WorkerCall] = field(default_factory=deque)


class Slots:
    """The connection's thread calls the public methods. The link's lock guards all state.

    A call that ends passes its slot on by itself, so a batch needs the connection's thread only
    at its start and its end. `async` functions run in `loop`.

    Steps and turns of workflow functions have separate slots, as `hello` says. `may_begin` has the
    last word on each call. Under a supervisor, a stopped call lasts until the programs and
    threads that it has started have ended. A failed call lasts until its programs have, if a
    compensation or cleanup may follow.

    With `uses_main_thread`, plain steps run in `serve_main_thread`.
    """

    def __init__(self, registry: Registry, hello: Json, link: Link,
                 loop: asyncio.AbstractEventLoop, functions: FunctionCache, *,
                 contexts: StepContexts, may_begin: Callable[[WorkerCall], bool],
                 uses_main_thread: bool = False, raiser: TimeoutRaiser | None = None) -> None:
        self._functions = functions
        self._registry = registry
        self._count: int = hello["slots"] + hello["turn_slots"]
        steps = _Lane(hello["slots"])
        #: A call's `is_turn` is the index.
        self._lanes = steps, _Lane(hello["turn_slots"]) if hello["turn_slots"] else steps
        self._lines = [line for lane in self._lanes for line in (lane.waiting, lane.ahead)]
        self._answer_wait: float = min(hello["stop_limit_ms"] / 2000, ANSWER_WAIT_SECONDS_MAX)
        self._may_begin = may_begin
        self._raiser = raiser
        self._new_context = contexts.new
        self._link = link
        self._loop = loop
        #: While it is set, no call begins.
        self.is_draining = False
        self._calls: dict[int, WorkerCall] = {}
        self._running = 0
        self._stopped_at: dict[WorkerCall, float] = {}
        self._expiry: asyncio.TimerHandle | None = None
        self._for_loop: list[WorkerCall] = []
        self._tasks: set[asyncio.Task[None]] = set()  # A loop holds its tasks only weakly.
        self._for_threads: queue.SimpleQueue[WorkerCall | None] = queue.SimpleQueue()
        self._for_steps = queue.SimpleQueue() if uses_main_thread else self._for_threads
        self._threads, self._busy_threads = 1, 0
        self._start_thread()

    def calls(self) -> list[WorkerCall]:
        """The calls whose results are not in the link yet."""
        with self._link.lock:
            return list(self._calls.values())

    def stopped_before(self, moment: float) -> list[WorkerCall]:
        with self._link.lock:
            return [call for call, stopped in self._stopped_at.items() if stopped < moment]

    def take(self, message: Json) -> None:
        """A call waits for `dispatch`."""
        kind = message.get("type")
        if kind == "call":
            self._add(message)
        elif kind == "stop":
            self._stop(message["call"], message.get("reason") or "cancel")
        elif kind == "answer":
            self._answer(message["call"], message["ask"], message)
        elif kind == "forget":  # The function's `finally` blocks must not block this thread.
            post(self._loop, self._functions.forget, message["key"])
        elif kind == "drain":
            self.drain()

    def _add(self, request: Json) -> None:
        call = WorkerCall(request, self._registry, self._link, self._loop, self._functions)
        with self._link.lock:
            self._calls[call.number] = call
            if self.is_draining:
                self._end(call, NOT_STARTED)
            else:
                lane = self._lanes[call.is_turn]
                (lane.ahead if request.get("ahead") else lane.waiting).append(call)

    def dispatch(self) -> None:
        with self._link.lock:
            for lane in self._lanes:
                self._fill(lane)
            if self._expiry is None and any(self._lines):
                oldest = min(line[0].arrived for line in self._lines if line)
                self._expiry = self._link.loop.call_later(oldest + WAIT_SECONDS_MAX - now(),
                                                          self._expire)

    def _stop(self, number: int, reason: str) -> None:
        if reason in TIMEOUTS and (late := self._calls.get(number)) and late.has_begun:
            late.log_timeout()
        with self._link.lock:
            call = self._calls.get(number)
            if call and call.has_begun:
                self._stopped_at.setdefault(call, now())
                call.stop(reason, self._answer_wait)
                if self._raiser and reason in TIMEOUTS:
                    self._raiser.signal()
            elif call:
                self._end(call, NOT_STARTED)

    def _answer(self, number: int, ask: int, answer: Json) -> None:
        with self._link.lock:
            if call := self._calls.get(number):
                call.answer(ask, answer)

    def drain(self) -> None:
        with self._link.lock:
            self.is_draining = True
            self._return_unbegun()

    def interrupt(self, only: Container[int] | None = None) -> None:
        with self._link.lock:
            for call in [each for each in self.calls() if only is None or each.number in only]:
                if call.has_begun:
                    call.stop(INTERRUPTED)
                else:
                    self._end(call, NOT_STARTED)

    def close(self) -> None:
        self._for_threads.put(None)
        self._for_steps.put(None)

    def serve_main_thread(self) -> None:
        """Returns after `close`."""
        while call := self._for_steps.get():
            with self._link.lock:
                if not self._begin(call):
                    continue
            self._finish(call, self._run(call))

    def _return_unbegun(self) -> None:
        for call in [call for call in self._calls.values() if not call.has_begun]:
            self._end(call, NOT_STARTED)

    def _expire(self) -> None:
        self._expiry = None
        with self._link.lock:
            for line in self._lines:
                while line and line[0].arrived + WAIT_SECONDS_MAX <= now():
                    if not (call := line.popleft()).has_ended:
                        self._end(call, NOT_STARTED)
        self.dispatch()
        self._link.wake()

    def _fill(self, lane: _Lane) -> None:
        while lane.free and (line := lane.waiting or lane.ahead):
            call = line.popleft()
            if call.has_ended:
                continue
            lane.free -= 1
            call.has_slot = True
            if call.is_async:
                self._for_loop.append(call)
                if len(self._for_loop) == 1:
                    post(self._loop, self._start_tasks)
            else:
                (self._for_threads if call.is_turn else self._for_steps).put(call)

    def _end(self, call: WorkerCall, fields: bytes) -> None:
        call.end(fields)
        del self._calls[call.number]
        self._stopped_at.pop(call, None)
        self._lanes[call.is_turn].free += call.has_slot
        self._running -= call.has_begun

    def _begin(self, call: WorkerCall) -> bool:
        if call.has_ended:
            return False
        if not self._may_begin(call):
            self._return_unbegun()
            self._link.wake()
            return False
        call.has_begun = True
        self._running += 1
        return True

    def _pauses(self, call: WorkerCall, fields: bytes) -> Iterator[float]:
        """Yields seconds to sleep for as long as the result must wait for background work."""
        if not self._link.is_supervised or not (work := call.background):
            return
        if call.stop_reason and not fields.startswith(b'"outcome":"succeeded"'):
            while work.is_running():
                yield _POLL_SECONDS
        elif (fields.startswith(_FAILURES)
              and (call.may_be_undone() or call.request.get("precedes_cleanup"))
              and work.has_processes()):
            with self._link.lock:  # The supervisor reports this failure if it kills the process.
                self._link.lines.append(b'{"type":"held","call":%d,%b}' % (call.number, fields))
            self._link.wake()
            while work.has_processes():
                yield _POLL_SECONDS

    def _finish(self, call: WorkerCall, fields: bytes, *, frees_thread: bool = False) -> None:
        with self._link.lock:
            self._busy_threads -= frees_thread
            self._end(call, fields)
            self._fill(self._lanes[call.is_turn])
            more_follow = len(self._calls) > self._running or self._running > _MANY_CALLS
            was_last = not self._calls
        if more_follow:
            self._link.wake_soon()
        elif was_last:
            self._link.send_here()  # No other result could share the message.
        else:
            self._link.wake()

    def _run(self, call: WorkerCall) -> bytes:
        # A workflow function must compute the same in every process that replays it.
        context = contextvars.Context() if call.is_turn else self._new_context()
        fields = context.run(call.run, self._raiser)
        for seconds in self._pauses(call, fields) if call.background else ():
            time.sleep(seconds)
        return fields

    def _start_tasks(self) -> None:
        with self._link.lock:
            calls, self._for_loop = self._for_loop, []
        for call in calls:
            # The current context may be that of the call which passed its slot on.
            task = self._loop.create_task(self._run_async(call), context=self._new_context())
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def _run_async(self, call: WorkerCall) -> None:
        with self._link.lock:
            if not self._begin(call):
                return
        fields = await call.run_async()
        for seconds in self._pauses(call, fields) if call.background else ():
            with contextlib.suppress(asyncio.CancelledError):  # The stop may arrive only now.
                await asyncio.sleep(seconds)
        self._finish(call, fields)

    def _start_thread(self) -> None:
        threading.Thread(target=self._serve, name="stepd-step", daemon=True).start()

    def _serve(self) -> None:
        """The last idle thread starts another, so short calls share a few threads."""
        while call := self._for_threads.get():
            with self._link.lock:
                if not self._begin(call):
                    continue
                self._busy_threads += 1
                is_last = self._busy_threads == self._threads < self._count
                self._threads += is_last
            try:
                if is_last:
                    self._start_thread()
            except RuntimeError as error:
                _log.error("calls wait for a thread (%s): lower the worker's concurrency", error)
                with self._link.lock:
                    self._threads -= 1
            self._finish(call, self._run(call), frees_thread=True)
        self.close()
