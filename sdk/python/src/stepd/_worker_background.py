"""Tracks the programs, child processes and executor tasks that a call starts.

Cancelling a coroutine ends none of them, so they could act after the step's compensation.
"""

import concurrent.futures
import contextlib
import functools
import os
import signal
import subprocess
from contextvars import ContextVar
from typing import Any, Protocol

from ._process_table import living_processes
from ._worker_link import now

_CLOCK_TICK_SECONDS = 0.01


class BackgroundWork:
    """One call's futures and processes. Thread-safe without a lock, which a fork would copy."""

    def __init__(self) -> None:
        self._began = now()
        self._futures: set[concurrent.futures.Future[Any]] = set()
        self._processes: set[Any] = set()  # of subprocess and of multiprocessing

    def add_future(self, future: concurrent.futures.Future[Any]) -> None:
        self._futures.add(future)
        future.add_done_callback(self._futures.discard)

    def add_process(self, process: Any) -> None:
        self._processes -= {each for each in list(self._processes) if not _runs(each)}
        self._processes.add(process)

    def is_running(self) -> bool:
        return bool(self._futures) or self.has_processes()

    def has_processes(self) -> bool:
        if any(map(_runs, list(self._processes))):
            return True
        if not self._processes:
            return False
        # A shell that was killed, or has run `command &`, leaves orphans in the process group.
        group = {each.id: each for each in living_processes() if each.group == os.getpgrp()}
        return any(each.parent not in group and each.id != os.getpid()
                   and each.started >= self._began - _CLOCK_TICK_SECONDS for each in group.values())

    def kill_processes(self) -> None:
        """Kills their descendants too."""
        table = living_processes()
        doomed = [each.pid for each in list(self._processes) if _runs(each)]
        for process in doomed:
            doomed += [each.id for each in table if each.parent == process]
            with contextlib.suppress(OSError):
                os.kill(process, getattr(signal, "SIGKILL", signal.SIGTERM))


class _Owner(Protocol):
    background: BackgroundWork | None


running_call: ContextVar[_Owner | None] = ContextVar("stepd_running_call", default=None)


def _runs(process: Any) -> bool:
    """It leaves the exit status to the process's owner, where the system allows that."""
    try:
        if not isinstance(process, subprocess.Popen):
            from multiprocessing.connection import wait
            return not wait([process.sentinel], 0)
        if process.returncode is not None or not hasattr(os, "waitid"):
            return process.poll() is None
        return not os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except (OSError, ValueError):  # It has been reaped or closed.
        return False


def _track(kind: type, name: str, *, returns_future: bool) -> None:
    method = getattr(kind, name)

    @functools.wraps(method)
    def tracked(self: object, /, *arguments: Any, **keywords: Any) -> Any:
        if (call := running_call.get()) is None or keywords.get("start_new_session"):
            return method(self, *arguments, **keywords)
        work = call.background = call.background or BackgroundWork()
        token = running_call.set(None)  # An executor's processes belong to no single call.
        try:
            result = method(self, *arguments, **keywords)
        finally:
            running_call.reset(token)
        if returns_future:
            work.add_future(result)
        else:
            work.add_process(self)
        return result

    setattr(kind, name, tracked)


@functools.cache
def install_tracking() -> None:
    """Wraps the standard library's methods, once. Outside a call, the wrappers do nothing."""
    from multiprocessing.process import BaseProcess  # Clients do not need the package.

    _track(subprocess.Popen, "__init__", returns_future=False)
    _track(BaseProcess, "start", returns_future=False)
    _track(concurrent.futures.ThreadPoolExecutor, "submit", returns_future=True)
    _track(concurrent.futures.ProcessPoolExecutor, "submit", returns_future=True)
