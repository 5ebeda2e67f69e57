"""Runs functions as steps of stepd, in a process that connects to it.

    worker = stepd.Worker()

    @worker.step("shop.total")
    def total(prices: list[int]) -> int:
        return sum(prices)

    worker.run()

It needs no port and no entry in stepd's configuration.
"""

import asyncio
import concurrent.futures
import contextvars
import inspect
import logging
import math
import os
import socket
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from typing import Any, Protocol, Self, TypeVar

from . import errors
from ._defaults import Defaults, require_known_defaults
from ._requests import transport_for
from ._step import Step
from ._steps_hooks import Hooks
from ._steps_registry import Registry, require_retry_fields
from ._transport import Json, Transport
from ._worker_background import install_tracking
from ._worker_context import StepContexts
from ._worker_embedded import EmbeddedConnection
from ._worker_lifespan import Lifespan
from ._worker_link import encode
from ._worker_logging import enable_info_unless_configured, install_forwarding
from ._worker_socket import new_framing
from ._worker_threads import LeaveSignals, handling_signals, run_sigterm_handler

__all__ = ["Worker"]

_L = TypeVar("_L", bound=Lifespan)
_SLOTS_MAX = 10_000
_TURN_SLOTS_MAX = 32
#: This environment variable tells the children of a worker that they have one above them.
_HAS_WORKER = "STEPD_INSIDE_WORKER"
#: The worker command sets it while it imports a module, which may end with `worker.run()`.
_is_importing = contextvars.ContextVar("stepd_is_importing", default=False)
_log = logging.getLogger(__name__)


class _Running(Protocol):
    """A started worker's connection to stepd, or to its supervisor."""

    connected: threading.Event
    ended: concurrent.futures.Future[errors.Error | None]

    @property
    def problem(self) -> str:
        """Why it is not connected."""

    def leave(self, grace: float) -> None:
        """Any thread may call it."""


class Worker(Registry):
    """Offers its steps to stepd, and runs at most `concurrency` calls at a time.

    Plain functions run on threads, and `async` ones share an event loop. `address`, `token`,
    `token_file` and `ca_file` are those of `Client`; their defaults are read at the start.
    `name` is shown to operators (default: HOST:PID). `build` labels the code's version (default:
    $STEPD_BUILD). A job's `runs_on` can name one of its `labels`.

    A worker that leaves gives its calls `grace` seconds, and then stops them. It leaves by itself
    if a call ignores a stop for `stop_limit` seconds. A call that cannot be stopped ends the
    process, because it would overlap with its retry or compensation. With `exits=False` the worker
    goes on beside such a call, whose job asks for attention. The command `python -m stepd worker`
    runs the steps in child processes, and replaces only the child.

    `timeout` and the fields of `retry` are defaults for its steps; see `step`.

    It keeps up to `workflow_cache` blocked workflow functions in memory, and replays the others.

    With `forward_logging`, what a step writes to Python's `logging` also goes to its job's log.

    Each call begins without context variables, apart from copies of `decimal`'s context and
    Sentry's scopes. With `isolate_context=False`, calls inherit all those of the import, and so
    share the objects in them.

    The option `defaults` has no effect.
    """

    _serves_workflows = True
    #: Under a supervisor, each call runs alone in a process. Such a worker has no workflows.
    _isolates_calls = False

    def __init__(self, address: str | None = None, token: str | None = None, concurrency: int = 8,
                 *, name: str | None = None, build: str | None = None, grace: float = 20,
                 stop_limit: float = 60, token_file: str | os.PathLike[str] | None = None,
                 ca_file: str | None = None, exits: bool = True,
                 workflow_cache: int = 1000, forward_logging: bool = True,
                 timeout: float | None = None, retry: Mapping[str, float] | None = None,
                 labels: Sequence[str] = (), isolate_context: bool | None = None,
                 defaults: Defaults | None = None) -> None:
        super().__init__()
        require_known_defaults(defaults)
        require_retry_fields("Worker", retry)
        self._timeout, self._retry = timeout, dict(retry or {})
        self._lifespans: list[Lifespan] = []
        self.address, self.ca_file = address, ca_file
        self.token, self.token_file = token, token_file
        self.concurrency = concurrency
        self.name, self.build, self.labels = name, build, labels
        self.grace, self.stop_limit, self.exits = grace, stop_limit, exits
        self.workflow_cache = workflow_cache
        self.isolate_context = isolate_context is None or isolate_context
        self._forwards_logging = forward_logging
        self._connection: _Running | None = None
        self._check_options()

    @property
    def connected(self) -> bool:
        """Whether the worker has a connection to stepd now; for a health check."""
        return self._connection is not None and self._connection.connected.is_set()

    def lifespan(self, function: _L) -> _L:
        """Decorates a generator function that yields once, while this process runs calls.

        It opens and closes what the steps share. An `async` one runs in the event loop of the
        `async` steps. The first lifespan is the outermost.
        """
        if self._is_running():
            raise RuntimeError("the worker is running: add its lifespan before it starts")
        if not inspect.isgeneratorfunction(function) and not inspect.isasyncgenfunction(function):
            raise TypeError(f"{getattr(function, '__name__', function)} is not a generator "
                            "function: a lifespan has one `yield`, and no other decorator")
        self._lifespans.append(function)
        return function

    def include(self, other: Registry) -> None:
        """Adds the steps, hooks and lifespans that a `Steps` or `Worker` has now."""
        super().include(other)
        if isinstance(other, Worker):
            self._lifespans += other._lifespans

    def run(self) -> None:
        """Works until SIGINT or SIGTERM, and returns once it has left. Main thread only.

        A second signal ends the grace period. If the worker cannot work, as with a wrong token,
        this logs why and raises SystemExit(1). It logs to stderr unless logging is configured.
        """
        is_module_level = sys._getframe(1).f_code.co_name == "<module>"
        if _is_importing.get() or is_module_level and _is_in_process_pool():
            return
        if threading.current_thread() is not threading.main_thread():
            raise RuntimeError("run handles signals, so it needs the main thread: use start")
        self._take_over_process()
        signals = LeaveSignals()

        def leave() -> None:
            grace = 0 if signals.add() else self.grace
            if self._connection:
                self._connection.leave(grace)

        try:
            with handling_signals(leave):
                connection = self._start(None)
                if signals.has_any:
                    connection.leave(self.grace)
                # A signal that another thread receives does not interrupt a wait here.
                while not connection.ended.done():
                    concurrent.futures.wait([connection.ended], 0.2)
        except errors.Error as error:
            _log.error("%s", error)
            raise SystemExit(1) from error
        if failure := connection.ended.result():
            raise SystemExit(1) from failure
        if signals.has_any:
            run_sigterm_handler()

    def start(self) -> Self:
        """Works in background threads until `stop`. It does not wait for stepd."""
        self._start(None)
        return self

    def wait_connected(self, timeout: float = 30) -> None:
        """Raises the error for which stepd refused the worker, or Unreachable after `timeout`."""
        if not (connection := self._connection):
            raise RuntimeError("the worker has not been started: call start first")
        deadline = time.monotonic() + timeout
        while not connection.connected.wait(0.05):
            if connection.ended.done():
                raise connection.ended.result() or errors.Error("the worker has left", "stopped")
            if time.monotonic() >= deadline:
                raise errors.Unreachable(connection.problem or "stepd has not answered the worker",
                                         "unreachable")

    def stop(self, grace: float | None = None) -> None:
        """Leaves as on SIGTERM, and waits for that. The worker can then be started again."""
        if connection := self._connection:
            connection.leave(self.grace if grace is None else grace)
            connection.ended.result()

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(self, *exception: object) -> None:
        self.stop()

    async def __aenter__(self) -> Self:
        """`async` steps run in the caller's event loop, so they can use its connection pools."""
        self._start(asyncio.get_running_loop())
        return self

    async def __aexit__(self, *exception: object) -> None:
        if connection := self._connection:
            connection.leave(self.grace)
            await asyncio.wrap_future(connection.ended)

    def _is_running(self) -> bool:
        return self._connection is not None and not self._connection.ended.done()

    def _add(self, step_type: str, step: Step[Any, Any], hooks: Hooks) -> None:
        if self._is_running():
            raise RuntimeError(f"the worker is running: define {step_type} before it starts")
        if (self._retry or self._timeout is not None) and not step._description.get("workflow"):
            step = step._with_defaults(self._timeout, self._retry)
        super()._add(step_type, step, hooks)

    def _check_options(self) -> None:
        if not isinstance(self.concurrency, int) or not 1 <= self.concurrency <= _SLOTS_MAX:
            raise ValueError(f"concurrency is {self.concurrency!r}: use an integer from 1 to "
                             f"{_SLOTS_MAX}")
        if not isinstance(self.workflow_cache, int) or self.workflow_cache < 0:
            raise ValueError(f"workflow_cache is {self.workflow_cache!r}: use an integer from 0")
        if isinstance(self.labels, str):
            raise ValueError(f"labels is {self.labels!r}: pass a list of strings")
        if not self.grace >= 0:
            raise ValueError(f"grace is {self.grace}: use 0 or more seconds")
        if not 0 < self.stop_limit < math.inf:
            raise ValueError(f"stop_limit is {self.stop_limit}: use a positive number of seconds")

    def _hello(self, process: int) -> Json:
        if not self._steps:
            raise errors.Refused("the worker has no steps: define them with @worker.step, and "
                                 "import their modules before it starts", "no_step_types")
        steps = {name: self._steps[name]._describe(for_worker=True) for name in sorted(self._steps)}
        for name, description in steps.items():
            encode(description, f"the description of {name}")
        has_turns = any(description.get("workflow") for description in steps.values())
        return {"type": "hello", "protocol": 1, "slots": self.concurrency, "steps": steps,
                "turn_slots": min(self.concurrency, _TURN_SLOTS_MAX) if has_turns else 0,
                "name": self.name or f"{socket.gethostname()}:{process}",
                "build": self.build or os.environ.get("STEPD_BUILD", ""),
                "labels": list(self.labels),
                "stop_limit_ms": math.ceil(self.stop_limit * 1000)}

    def _take_over_process(self) -> None:
        os.environ[_HAS_WORKER] = "1"
        _log_to_stderr()
        if self._forwards_logging:
            enable_info_unless_configured(
                {step._phases["execute"].module or "__main__" for step in self._steps.values()})

    def _prepare(self, process: int) -> tuple[Transport, Json]:
        """Returns the settings and the `hello`. `process` is the id in the default name."""
        if self._is_running():
            raise RuntimeError("the worker is already running: stop it first")
        hello = self._hello(process)
        settings = transport_for(self.address, token=self.token, token_file=self.token_file,
                                 ca_file=self.ca_file)
        install_tracking()
        if self._forwards_logging:
            install_forwarding()
        return settings, hello

    def _start(self, callers_loop: asyncio.AbstractEventLoop | None) -> _Running:
        settings, hello = self._prepare(os.getpid())
        settings.require_usable_address()
        new_framing(settings)  # The caller learns here that `websockets` is missing.
        self._connection = EmbeddedConnection(
            self, settings, hello, callers_loop, grace=self.grace, exits=self.exits,
            workflow_cache=self.workflow_cache, lifespans=self._lifespans,
            contexts=StepContexts(is_isolated=self.isolate_context))
        return self._connection


def _is_in_process_pool() -> bool:
    """Such a child of a step imports the module again, and must not become a worker itself."""
    module = sys.modules.get("multiprocessing")
    return bool(module and _HAS_WORKER in os.environ and (
        module.parent_process() or getattr(module.current_process(), "_inheriting", False)))


def _log_to_stderr() -> None:
    logger = logging.getLogger("stepd")
    if not logger.hasHandlers():
        handler = logging.StreamHandler()
        handler.setFormatter(logging.Formatter("%(asctime)s %(levelname)s %(message)s"))
        logger.addHandler(handler)
        logger.setLevel(logger.level or logging.INFO)
