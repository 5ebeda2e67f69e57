"""A worker without a supervisor: its connection and its steps share the application's process."""

import asyncio
import logging
import os
import sys
import threading
from concurrent.futures import Future
from contextlib import ExitStack

from . import errors
from ._steps_registry import Registry
from ._transport import Json, Transport
from ._worker_cache import FunctionCache
from ._worker_connection import Connection
from ._worker_context import StepContexts
from ._worker_lifespan import Lifespan, enter_lifespans
from ._worker_link import now
from ._worker_session import OpenCall
from ._worker_slots import Slots
from ._worker_threads import new_background_loop, start_step_loop

_log = logging.getLogger("stepd.worker")


class EmbeddedConnection(Connection):
    """Works on a thread of its own. A call that does not stop ends the process, if `exits`."""

    executor: Slots

    def __init__(self, registry: Registry, settings: Transport, hello: Json,
                 step_loop: asyncio.AbstractEventLoop | None, *, grace: float, exits: bool,
                 workflow_cache: int, lifespans: list[Lifespan], contexts: StepContexts) -> None:
        super().__init__(settings, hello | {"keeps_stuck_calls": not exits}, new_background_loop())
        self._grace = grace
        self._exits = exits
        self._withheld_slots = 0
        self._stop_limit: float = hello["stop_limit_ms"] / 1000
        #: It gets None if the worker has left in good order.
        self.ended: Future[errors.Error | None] = Future()
        self.ended.set_running_or_notify_cancel()
        self._functions = FunctionCache(workflow_cache)
        step_loop = step_loop or start_step_loop(self._loop, self.ended)
        self.executor = Slots(
            registry, hello, self.link, step_loop, self._functions, contexts=contexts,
            may_begin=lambda _: now() < self.link.leased_until)
        threading.Thread(target=self._run, args=(lifespans, step_loop), name="stepd-connection",
                         daemon=True).start()

    def _run(self, lifespans: list[Lifespan], step_loop: asyncio.AbstractEventLoop) -> None:
        entered = ExitStack()
        try:
            entered = enter_lifespans(lifespans, step_loop)
            failure = self._loop.run_until_complete(self.work())
        except errors.Error as error:
            _log.error("%s", error)
            failure = error
        except Exception as error:
            _log.exception("the worker's connection has failed")
            failure = errors.Error(f"the worker's connection has failed: {error!r}")
        self._end_sessions()
        if calls := self.executor.calls():
            failure = errors.Error(f"a call of {calls[0]} does not stop: let it call "
                                   "call.heartbeat() more often", "stop_ignored")
        if failure and failure.code == "stop_ignored":
            if self._exits:
                self._exit_process(str(failure))
            _log.error("%s; the worker has left", failure)
        entered.close()
        self.executor.close()
        self._loop.close()
        self._functions.shrink(0)
        self.ended.set_result(failure)

    def lease_ends(self, call: OpenCall, why: str) -> None:
        if self._exits:
            self._exit_process(f"{why}, and a call of {call} still runs, which stepd will repeat "
                               "(if steps hold the GIL, run them with `python -m stepd worker`)")

    def begin_session(self, welcome: Json) -> None:
        super().begin_session(welcome)
        self._withheld_slots = 0
        self._report_capacity()

    def _report_capacity(self) -> None:
        """stepd does not count the calls of other sessions, which still have their slots."""
        if not (session := self.hosts[-1].session):
            return
        taken = self._slots_taken_by(self.kept_calls().union(session.disowned))
        if taken != self._withheld_slots:
            self._withheld_slots = taken
            session.unacknowledged.append(
                b'{"type":"capacity","slots":%d}' % max(self.hello["slots"] - taken, 0))

    def _check_calls(self) -> None:
        self._report_capacity()
        stuck = self.executor.stopped_before(now() - self._stop_limit) if self._exits else []
        if stuck and not self._failure:
            self.fail(errors.Error(f"a call of {stuck[0]} has ignored its stop for "
                                   f"{self._stop_limit:g} s", "stop_ignored"), self._grace)
        super()._check_calls()

    def _has_left(self) -> bool:
        if (self.is_leaving() and (calls := self.executor.calls())
                and not any(each.has_results() for each in self.hosts)):
            if len(self.executor.stopped_before(now() - self._stop_limit)) == len(calls):
                return True
        return super()._has_left()

    def _exit_process(self, why: str) -> None:
        """Nothing else stops a thread. That thread may hold the lock of a log or stream."""
        def last_words() -> None:
            _log.critical("%s; the process exits", why)
            sys.stdout.flush()

        try:
            writer = threading.Thread(target=last_words, daemon=True)
            writer.start()
            writer.join(0.3)
            for call in self.executor.calls():
                if call.background:
                    call.background.kill_processes()
        finally:
            os._exit(1)
