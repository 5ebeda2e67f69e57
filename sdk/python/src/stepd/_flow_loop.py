"""The event loop of one workflow function. It has callbacks and tasks, but no clock and no I/O."""

import asyncio
import contextlib
import contextvars
import functools
import itertools
import logging
import math
import sys
from collections import deque
from collections.abc import Callable, Iterable
from types import CoroutineType, FrameType
from typing import TYPE_CHECKING, Any, NoReturn, TypeVar

from ._flow_errors import OperationError, WorkflowBug
from ._flow_libraries import library_of, runs_inline
from ._flow_reading import Watched

_T = TypeVar("_T")
_CALLBACKS_MAX = 1_000_000
_CANCELLATIONS_MAX = 100
AWAIT_ONLY_OPERATIONS = ("a workflow function may await only its flow's operations: use flow.sleep "
                         "to wait, the option within for a timeout, and a step for I/O")
_WAIT_CODE = getattr(asyncio.tasks, "_wait").__code__
_log = logging.getLogger("stepd.worker")


class Future(asyncio.Future[_T]):
    """Its hash is the same in a replay, and so is the order of the sets of `asyncio.wait`."""

    def __init__(self, loop: "FlowLoop") -> None:
        self._hash = next(loop.hashes)
        asyncio.Future.__init__(self, loop=loop)

    def __hash__(self) -> int:
        return self._hash


class Task(asyncio.Task[Any]):
    #: It names the task by its ancestors, whatever the order of results. The main task has 0.
    lineage = 0
    children = 0
    #: The function's cancel was raised in it, or was being handled when the task was created.
    has_cancel = cleans_up = False

    def __init__(self, coroutine: Any, loop: "FlowLoop", **options: Any) -> None:
        self._hash = next(loop.hashes)
        if loop.is_cancelled:
            self.cleans_up = loop.cleans_up()
        super().__init__(coroutine, loop=loop, **options)

    def __hash__(self) -> int:
        return self._hash

    def cancel(self, msg: Any = None) -> bool:
        """asyncio would count this as retrieving the exception of a task that has ended.

        A task that has the function's cancel ignores its parent's, which would stop its clean-up.
        anyio would spin until it succeeds.
        """
        if self.has_cancel and library_of(sys._getframe(1)) != "anyio":
            return False
        return not self.done() and super().cancel(msg)

    def unretrieved_error(self) -> BaseException | None:
        error: BaseException | None = getattr(self, "_exception")
        return error if getattr(self, "_log_traceback") else None


class Relay(Task):
    """A task that was made of an operation or another future, and not of a coroutine."""

    def __init__(self, future: asyncio.Future[Any], loop: "FlowLoop", **options: Any) -> None:
        Task.__init__(self, _result_of(future), loop, **options)

    def cancel(self, msg: Any = None) -> bool:
        self._is_raced = True  # The code wants its outcome no more, even if it has one.
        return super().cancel(msg)

    def copy_outcome(self, future: asyncio.Future[Any]) -> None:
        """Ends the task again, after `Waits.retire` has made it pending."""
        if self.done() or future.cancelled():
            self.cancel()
        elif error := future.exception():
            self.set_exception(error)
        else:
            self.set_result(future.result())


class _EventTask(Watched, Relay):
    """It only passes an event on, so the function reads the event by reading this task."""

    def __init__(self, wait: Watched, loop: "FlowLoop", **options: Any) -> None:
        self._reading = wait._reading
        Relay.__init__(self, wait, loop, **options)


async def _result_of(future: asyncio.Future[_T]) -> _T:
    return await future


class _Timer(asyncio.Handle):
    """A library's timer. It is a sleep of the flow, so it survives a restart."""

    sleep: asyncio.Future[None]

    def cancel(self) -> None:
        super().cancel()
        self.sleep.cancel()


def _asyncio_callers(depth: int = 2) -> list[str]:
    """The functions of asyncio through which the loop's method was called, outermost last."""
    names = []
    frame: FrameType | None = sys._getframe(depth)
    while (frame and frame.f_globals.get("__package__") == "asyncio"
           and frame.f_code.co_qualname != "Handle._run"):
        names.append(frame.f_code.co_qualname)
        frame = frame.f_back
    return names


def _stems_from_cancel(error: BaseException | None) -> bool:
    """An asynchronous generator that a clean-up closes sees only GeneratorExit."""
    return error is not None and (
        isinstance(error, (asyncio.CancelledError, GeneratorExit))
        or _stems_from_cancel(error.__context__)
        or isinstance(error, BaseExceptionGroup) and any(map(_stems_from_cancel, error.exceptions)))


@functools.cache
def _is_as_completed(name: str) -> bool:
    return "ascompleted" in name.replace("_", "").lower()


if TYPE_CHECKING:  # The refused methods are added below, where a type checker does not see them.
    _Loop = Any
else:
    _Loop = asyncio.AbstractEventLoop


class FlowLoop(_Loop):  # type: ignore[misc]
    """One thread at a time may use it, and that may be another one in each turn.

    `first_hash` must be the same in a replay. It should differ between functions, because asyncio
    keeps the tasks of all loops in one set.
    """

    def __init__(self, first_hash: int) -> None:
        self.hashes = itertools.count(first_hash)
        #: The first mistake. It counts even if the function catches the exception.
        self.bug: BaseException | None = None
        #: The background tasks that an exception has ended. The owner empties the list.
        self.failed_tasks: list[Task] = []
        #: Each of these futures is resolved when all tasks are blocked and its test is true.
        self.conditions: dict[asyncio.Future[None], Callable[[], object]] = {}
        self._ready: deque[asyncio.Handle] = deque()
        #: The main task, and the others until they end.
        self.tasks: dict[Task, None] = {}
        #: The task that has called `continue_as_new`.
        self.continuing_task: object = None
        self._is_running = False
        #: The function's Flow, until the loop is closed.
        self.flow: Any = None
        #: A request has made these by calling the async methods of its class.
        self.method_calls: list[CoroutineType[Any, Any, Any]] = []
        self._timers = 0
        self.is_cancelled = self.has_races = False

    def fail(self, error: BaseException) -> NoReturn:
        self.bug = self.bug or error
        raise error

    def _refuse(self, method: str) -> NoReturn:
        what = [f"loop.{method}", *(f"asyncio.{name}" for name in _asyncio_callers(3))][-1]
        self.fail(WorkflowBug(f"the function uses {what}, but {AWAIT_ONLY_OPERATIONS}"))

    def run(self, action: Callable[..., object], *arguments: Any) -> None:
        """Calls `action`, and then runs until all tasks are blocked. Raises the first mistake."""
        outer = asyncio._get_running_loop()
        # A thread has one current task, and an `async` test with the kit already has one.
        outer_task = asyncio.current_task(outer) if outer else None
        if outer and outer_task:
            asyncio.tasks._leave_task(outer, outer_task)
        asyncio._set_running_loop(self)
        self._is_running = True
        try:
            action(*arguments)
            for _ in itertools.repeat(None, _CALLBACKS_MAX):
                if self.bug:
                    raise self.bug
                if not self._ready:
                    if not self.conditions or not self._end_one_condition():
                        return
                elif not (handle := self._ready.popleft())._cancelled:
                    handle._run()
            raise WorkflowBug(f"the function spins without blocking; {AWAIT_ONLY_OPERATIONS}")
        finally:
            self._is_running = False
            asyncio._set_running_loop(outer)
            if outer and outer_task:
                asyncio.tasks._enter_task(outer, outer_task)

    def _end_one_condition(self) -> bool:
        """The task that goes on may make the other tests false again."""
        for future, test in self.conditions.items():
            try:
                if not test():
                    continue
                future.set_result(None)
            except Exception as error:
                future.set_exception(error)
            return True
        return False

    def mark_raced(self, futures: Iterable[asyncio.Future[Any]]) -> None:
        self.has_races = True
        for each in futures:
            setattr(each, "_is_raced", True)

    def running_tasks(self) -> list[Task]:
        return [each for each in self.tasks if not each.done()]

    def raise_cancel(self, spared: object = None) -> None:
        """Raises CancelledError once in each task. One that awaits another gets it after that."""
        self.is_cancelled = True
        for task in (tasks := self.running_tasks()):
            task.has_cancel = True
        for task in tasks:
            if task is not spared:
                asyncio.Task.cancel(task)

    def cleans_up(self) -> bool:
        """Whether the running code handles the cancel, or is in a task that such code has made."""
        return (_stems_from_cancel(sys.exception())
                or getattr(asyncio.current_task(self), "cleans_up", False))

    def close(self) -> None:
        """Cancels the tasks, so that the garbage collector does not run their `finally` blocks."""
        def cancel() -> None:
            for task in list(self.tasks):
                task.has_cancel = False
                task.cancel()

        tasks = list(self.tasks)
        for _ in range(_CANCELLATIONS_MAX):
            if all(map(asyncio.Future.done, self.tasks)):
                break
            self.bug = None
            try:
                self.run(cancel)
            except (Exception, SystemExit) as error:
                _log.debug("a workflow function raised %r as it was dropped", error)
        self.tasks.clear()
        self.flow = self.continuing_task = None
        # A task keeps its CancelledError until that is retrieved, and with it all local variables.
        for each in filter(asyncio.Future.cancelled, tasks):
            with contextlib.suppress(asyncio.CancelledError):
                each.exception()

    def call_soon(self, callback: Callable[..., object], *arguments: Any,
                  context: contextvars.Context | None = None) -> asyncio.Handle:
        if not self._is_running:
            self.bug = self.bug or WorkflowBug("the function was woken from outside, as by a "
                                               f"shared lock or queue; {AWAIT_ONLY_OPERATIONS}")
        if self.is_cancelled and getattr(callback, "__name__", "") == "task_wakeup":
            # A task that throws a future's error into a coroutine hides from `sys.exception` what
            # the callers handle. Woken without an error, the `await` raises it by itself.
            arguments = (asyncio.Future(loop=self),)
            arguments[0].set_result(None)
        handle = asyncio.Handle(callback, arguments, self, context)
        self._ready.append(handle)
        return handle

    def call_soon_threadsafe(self, callback: Callable[..., object], *arguments: Any,
                             context: contextvars.Context | None = None) -> asyncio.Handle:
        if asyncio._get_running_loop() is not self or not library_of(sys._getframe(1)):
            self._refuse("call_soon_threadsafe")
        return self.call_soon(callback, *arguments, context=context)

    def time(self) -> float:
        if not library_of(sys._getframe(1)):
            self._refuse("time")
        return float(self.flow.now().timestamp())

    def call_later(self, delay: float, callback: Callable[..., object], *arguments: Any,
                   context: contextvars.Context | None = None) -> asyncio.Handle:
        if not library_of(sys._getframe(1)):
            self._refuse("call_later")
        return self._start(_Timer(callback, arguments, self, context), delay)

    def call_at(self, when: float, callback: Callable[..., object], *arguments: Any,
                context: contextvars.Context | None = None) -> asyncio.Handle:
        if not library_of(sys._getframe(1)):
            self._refuse("call_at")
        return self._start(_Timer(callback, arguments, self, context),
                           when - self.flow.now().timestamp())

    def _start(self, timer: _Timer, seconds: float) -> _Timer:
        def fire(sleep: asyncio.Future[None]) -> None:
            if not sleep.cancelled():
                self._ready.append(timer)

        if seconds == math.inf:
            timer.sleep = self.create_future()
            return timer
        self._timers += 1
        # It has an id, because a library may add jitter, which differs in a replay.
        timer.sleep = self.flow.options(id=f"timer:{self._timers}").sleep(
            math.ceil(seconds * 1000) / 1000)
        timer.sleep.add_done_callback(fire)
        return timer

    def run_in_executor(self, executor: object, function: Callable[..., _T],
                        *arguments: Any) -> asyncio.Future[_T]:
        if not runs_inline(sys._getframe(1)):
            self._refuse("run_in_executor")
        result: asyncio.Future[_T] = self.create_future()
        try:
            result.set_result(function(*arguments))
        except Exception as error:
            result.set_exception(error)
        return result

    def get_task_factory(self) -> None:
        """anyio's task groups ask for it."""

    def create_future(self) -> asyncio.Future[Any]:
        if (caller := sys._getframe(1)).f_code is _WAIT_CODE:
            self.mark_raced(caller.f_locals["fs"])
        return Future(self)

    def create_task(self, coro: Any, **options: Any) -> asyncio.Task[Any]:
        if any(map(_is_as_completed, _asyncio_callers())):
            coro.close()
            self.fail(WorkflowBug("asyncio.as_completed starts coroutines in a random order: pass "
                                  "it operations, or tasks from asyncio.create_task"))
        is_future = not isinstance(coro, CoroutineType) and asyncio.isfuture(coro)
        if isinstance(coro, Watched):
            task: Task = _EventTask(coro, self, **options)
        else:
            task = (Relay if is_future else Task)(coro, self, **options)
        if is_future:  # The task may be cancelled before it awaits the operation.
            task.add_done_callback(lambda _: coro.done() or coro.cancel())
        if isinstance(parent := asyncio.current_task(self), Task):
            parent.children += 1
            task.lineage = hash((parent.lineage, parent.children))
        self.tasks[task] = None
        task.add_done_callback(self._end_task)
        return task

    def start_main(self, coroutine: Any) -> Task:
        task = Task(coroutine, self, context=contextvars.Context())
        self.tasks[task] = None
        return task

    def _end_task(self, task: Task) -> None:
        self.tasks.pop(task, None)
        if task.unretrieved_error():
            self.failed_tasks.append(task)

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        error = context.get("exception")
        if "handle" in context:
            if not (self.is_cancelled and isinstance(error, asyncio.CancelledError)):
                self.bug = self.bug or error
        elif error and not isinstance(context.get("future"), Task) and not isinstance(
                error, (OperationError, WorkflowBug, asyncio.CancelledError)):
            _log.error("nothing awaited a failed future of a workflow function", exc_info=error)

    #: It returns False faster than a method, and asyncio calls it for each future and callback.
    get_debug = bool

    def is_running(self) -> bool:
        return self._is_running

    def is_closed(self) -> bool:
        return False


def _refusal(method: str) -> Callable[..., NoReturn]:
    def refuse(loop: FlowLoop, *arguments: object, **options: object) -> NoReturn:
        loop._refuse(method)

    return refuse


for _method in vars(asyncio.AbstractEventLoop):
    if not _method.startswith("_") and _method not in vars(FlowLoop):
        setattr(FlowLoop, _method, _refusal(_method))
