"""The event loop of a worker's `async` steps, and the signals of its main thread."""

import asyncio
import contextlib
import logging
import math
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from ._worker_link import now, post

#: On Windows, another process cannot send SIGTERM, and sends Ctrl-Break instead.
_LEAVE_SIGNALS = [getattr(signal, name) for name in ("SIGINT", "SIGTERM", "SIGBREAK")
                  if hasattr(signal, name)]
_SAME_SIGNAL_SECONDS = 0.3
_log = logging.getLogger("stepd.worker")


def new_background_loop() -> asyncio.AbstractEventLoop:
    """On Windows, a loop made on the main thread would take Ctrl-C from the application's loop."""
    if sys.platform != "win32":
        return asyncio.new_event_loop()
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(asyncio.new_event_loop).result()


def start_step_loop(own_loop: asyncio.AbstractEventLoop,
                    ended: Future[Any]) -> asyncio.AbstractEventLoop:
    """Returns a loop that runs until `ended`.

    Green threads share one real thread, which can run only one loop: the worker's `own_loop`.
    """
    gevent, eventlet = sys.modules.get("gevent.monkey"), sys.modules.get("eventlet.patcher")
    if (gevent and gevent.is_module_patched("threading")
            or eventlet and eventlet.is_monkey_patched("thread")):
        return own_loop
    loop = new_background_loop()
    threading.Thread(target=_run_loop, args=(loop,), name="stepd-steps-loop", daemon=True).start()
    ended.add_done_callback(lambda _: post(loop, loop.stop))
    return loop


def _run_loop(loop: asyncio.AbstractEventLoop) -> None:
    with asyncio.Runner(loop_factory=lambda: loop):  # It cancels the tasks that steps leave behind.
        while True:
            try:
                return loop.run_forever()
            except (SystemExit, KeyboardInterrupt):
                _log.exception("a task of a step tried to end the event loop of all steps")


class LeaveSignals:
    """A launcher such as `uv run` forwards a signal that the worker has also got directly."""

    _first_at = math.inf

    @property
    def has_any(self) -> bool:
        return self._first_at < math.inf

    def add(self) -> bool:
        """Returns whether this signal is a second request, which ends the grace period."""
        self._first_at = min(self._first_at, now())
        return now() - self._first_at > _SAME_SIGNAL_SECONDS


def run_sigterm_handler() -> None:
    """Runs the application's own handler, which `handling_signals` has restored."""
    handler = signal.getsignal(signal.SIGTERM)
    if callable(handler) and handler is not signal.default_int_handler:
        signal.raise_signal(signal.SIGTERM)


@contextlib.contextmanager
def handling_signals(handle: Callable[[], None]) -> Iterator[None]:
    """Handles SIGINT and SIGTERM, but not in forked children, which `terminate` must end."""
    def handler(number: int, frame: object) -> None:
        if os.getpid() != process:
            reset()
            signal.raise_signal(number)
        handle()

    def reset() -> None:
        for number in before:
            if signal.getsignal(number) is handler:
                signal.signal(number, signal.SIG_DFL)

    def block() -> None:
        """Python discards a signal that a child receives before `fork` has returned."""
        forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, before)

    def unblock() -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, forking.mask)

    process, forking = os.getpid(), threading.local()
    before = {each: signal.signal(each, handler) for each in _LEAVE_SIGNALS}
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(after_in_child=reset)  # A child in C code would run no handler.
        os.register_at_fork(before=block, after_in_parent=unblock, after_in_child=unblock)
    try:
        yield
    finally:
        for number, previous in before.items():
            signal.signal(number, previous)
