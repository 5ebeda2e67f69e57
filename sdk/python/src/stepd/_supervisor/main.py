"""The supervisor's process: its start, its signals and `--reload`."""

import asyncio
import functools
import json
import logging
import os
import signal
import sys
from typing import NoReturn

from .._worker_threads import LeaveSignals
from ..worker import _log_to_stderr
from .children import Children
from .health import serve_health
from .options import Options
from .pool import Pool
from .sources import Sources

_BOOTSTRAP = f"""import json, os, sys
sys.path[:], options = json.loads(os.environ.pop("STEPD_SUPERVISOR"))
from {__name__} import Options, supervise
supervise(Options(*options), sys.argv[1:])""".replace("\n", "; ")
_log = logging.getLogger("stepd.worker")


def command_line() -> list[str]:
    """The command of this process, which may have changed its folder since it started."""
    words, main = sys.orig_argv[1:], sys.modules["__main__"]
    if sys.argv[0] in words and not main.__spec__ and (file := getattr(main, "__file__", None)):
        words[words.index(sys.argv[0])] = file
    return [sys.executable, *words]


def exec_supervisor(options: Options, command: list[str]) -> NoReturn:
    """Replaces this program, so that the application's threads, ports and memory are released."""
    sys.stdout.flush()
    sys.stderr.flush()
    os.execve(sys.executable, [sys.executable, "-P", "-c", _BOOTSTRAP, *command],
              os.environ | {"STEPD_SUPERVISOR": json.dumps([list(map(str, sys.path)), options])})


def supervise(options: Options, command: list[str]) -> NoReturn:
    """Runs `command` as each step process."""
    _log_to_stderr()
    if options.reload:
        # Python would take cached bytecode for current after two edits within a second.
        os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
    sys.exit(0 if asyncio.run(_Supervisor(options, command).run()) else 1)


class _Supervisor:
    def __init__(self, options: Options, command: list[str]) -> None:
        self._options = options
        self._new_pool = functools.partial(Pool, options, command, Children())
        self._pool = self._new_pool()
        self._signals = LeaveSignals()
        self._change: asyncio.Task[None] | None = None

    async def run(self) -> bool:
        loop = asyncio.get_running_loop()
        for number in signal.SIGINT, signal.SIGTERM:
            loop.add_signal_handler(number, self._leave)
        # `nohup` ignores SIGHUP. If the module handles it, the pool replaces this handler.
        if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:
            loop.add_signal_handler(signal.SIGHUP, self._hang_up)
        loop.add_signal_handler(signal.SIGCHLD, lambda: self._pool.changed.set())
        _log.addFilter(lambda record: not self._pool.log_in_application(record))
        health = None
        if address := self._options.health:
            try:
                health = await serve_health(*address, lambda: self._pool.problem())
            except (OSError, UnicodeError) as error:
                _log.error("--health cannot listen on %s:%d (%s): choose another address",
                           *address, error)
                return False
        try:
            return await (self._run_reloading() if self._options.reload else self._pool.run())
        finally:
            if health:
                health.close()

    async def _run_reloading(self) -> bool:
        sources = Sources(self._options.module)
        while not self._signals.has_any:
            self._change = asyncio.create_task(self._leave_at_change(sources))
            await self._pool.run()
            if not self._change.done() and not self._signals.has_any:
                _log.warning("the worker has ended; waiting for a change")
            await asyncio.wait([self._change])
            self._pool = self._new_pool()
        return True

    async def _leave_at_change(self, sources: Sources) -> None:
        _log.info("%s has changed; reloading", await sources.next_change())
        self._pool.leave()

    def _hang_up(self) -> None:
        """A closing terminal may signal twice, which must not end the grace period."""
        if not self._signals.has_any:
            self._leave()

    def _leave(self) -> None:
        self._pool.leave(0 if self._signals.add() else None)
        if self._change:
            self._change.cancel()
