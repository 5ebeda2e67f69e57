"""Warns when a race of asyncio can let a later wait win over an earlier one (guarantee 3).

It only observes, because recorded histories depend on the order that asyncio has chosen.
"""

import asyncio
import functools
import inspect
import sys
from collections.abc import Callable, Generator, Iterable
from types import FrameType, FunctionType
from typing import Any, TypeVar

from ._flow_background import Background, Holder
from ._flow_callbacks import LIBRARIES, module_of, owner_of
from ._flow_order import Cause, Path, Round, Untaken
from ._flow_reading import drops_result, is_library

_T = TypeVar("_T")
_AS_COMPLETED = {"as_completed.<locals>._on_completion", "_AsCompletedIterator._handle_completion"}
_COLLECTORS = {"_done_callback", "_inner_done_callback", "_on_completion", "_handle_completion"}
_TASKS = vars(asyncio.tasks)


class Traced(asyncio.Future[_T]):
    """A future that passes its cause to a task or callback that takes its result."""

    _cause: Cause | None = None
    _holder: Holder | None = None
    #: The caller of `done` and `result` is so many frames up, because `Watched` adds one.
    _depth = 1
    _is_operation = False
    #: A `gather` or `wait` has got its result.
    _is_collected = False
    _exception: Any
    _loop: Any

    def __await__(self) -> Generator[Any, None, _T]:
        if (cause := self._cause) and _is_done(self):
            self._take(cause)
            _pass_on(cause, task := asyncio.current_task(self._loop))
            if races := self._loop.races:
                races.round.path = races.round.of_tasks[task] = Path(races.round.path, cause)
                if _runs_program(task):
                    races.round.note_program()
                    races.background.note_use(self, task)
        return asyncio.Future.__await__(self)

    def add_done_callback(self, fn: Any, /, **options: Any) -> None:
        if self._cause and (races := self._loop.races) and _is_done(self):
            races.taken = self._cause  # This future has ended, so `call_soon` follows at once.
        asyncio.Future.add_done_callback(self, fn, **options)

    def cancelled(self) -> bool:
        """`gather` asks each child this, whereas it calls `result` only after a success."""
        is_cancelled = asyncio.Future.cancelled(self)
        if self._exception is not None or self._loop.races and (is_cancelled or self._depth > 1):
            if gather := _traced_gather(sys._getframe(1)):
                _pass_on(self._cause, gather)
        return is_cancelled

    def done(self) -> bool:
        if (is_done := asyncio.Future.done(self)) and self._cause and self._loop.races:
            if _is_poll(sys._getframe(self._depth)):
                self._loop.races.note_poll(self._cause, self._loop.untaken)
                if self._holder and not self._holder.is_joined:
                    self._holder.is_background = True
                self._loop.races.background.note_use(self, asyncio.current_task(self._loop))
        return is_done

    def result(self) -> _T:
        frame = sys._getframe(self._depth)
        if self._cause and frame is not (loop := self._loop).gathering:
            if task := asyncio.current_task(loop):
                _pass_on(self._cause, task)
                if (loop.races and isinstance(task, Traced)
                        and frame.f_globals.get("__package__") == __package__):
                    loop.races.background.note_winner(self._cause)  # This is `flow.first`.
                elif loop.races:
                    if not is_library(frame) and not loop.untaken.is_taken(self._cause):
                        loop.races.note_poll(self._cause, loop.untaken)
                    loop.races.background.note_use(self, task)
            if frame.f_globals is _TASKS and (gather := _traced_gather(frame)):
                loop.gathering = frame
                causes = [getattr(each, "_cause", None) for each in gather._children]
                gather._cause = max(filter(None, causes))
                loop.untaken.causes.difference_update(causes)
                loop.untaken.add(gather._cause)
            else:
                self._take(self._cause)
        return asyncio.Future.result(self)

    def _take(self, cause: Cause) -> None:
        loop = self._loop
        if loop.races and cause is not loop.cause and not loop.untaken.is_taken(cause):
            loop.races.found_ended = max(cause, loop.races.found_ended or cause)
        loop.untaken.causes.discard(cause)


def _is_poll(frame: FrameType) -> bool:
    """Returns whether the program gets the answer of `done`, also as the result of `cancel`."""
    while is_library(frame) and frame.f_code.co_name == "cancel" and frame.f_back:
        frame = frame.f_back
        if not is_library(frame):
            return not drops_result(frame)
    return not is_library(frame)


@functools.cache
def _traced_type(base: type) -> type:
    return type(base.__name__, (base, Traced), {})


def _traced_gather(frame: FrameType) -> Any:
    """Returns the pending `gather` whose callback runs in this frame, if there is one."""
    if frame.f_code.co_name != "_done_callback" or frame.f_globals is not _TASKS:
        return None
    gather: Any = frame.f_locals.get("outer")
    if not hasattr(gather, "_children") or asyncio.Future.done(gather):
        return None
    if not isinstance(gather, Traced):
        gather.__class__ = _traced_type(gather.__class__)
    return gather


def awaited_together(frame: FrameType) -> Iterable[Any]:
    """Returns the futures of the `asyncio.wait` in this frame, if that waits for all of them."""
    names = frame.f_locals if frame.f_code.co_name == "_wait" and frame.f_globals is _TASKS else {}
    return names.get("fs", ()) if names.get("return_when") == asyncio.ALL_COMPLETED else ()


def _runs_program(task: Any) -> bool:
    """This is false for a task that `create_task` has made of an operation."""
    return not getattr(task, "is_relay", False)


def _pass_on(cause: Cause | None, task: object) -> None:
    if cause and isinstance(task, Traced) and not (task._cause and cause < task._cause):
        task._cause = cause


def _is_done(future: object) -> bool:
    """This does not count as reading an event."""
    return isinstance(future, asyncio.Future) and asyncio.Future.done(future)


def _causes(futures: Iterable[Any]) -> list[Cause]:
    return [cause for each in futures if (cause := getattr(each, "_cause", None))
            and _is_done(each) and not asyncio.Future.cancelled(each)]


class Races:
    """The races of one run of a function."""

    def __init__(self, warn: Callable[[str], None]) -> None:
        self._warn = warn
        #: These calls of `asyncio.wait` have returned; each has its futures and the done ones.
        self._returned: list[tuple[Iterable[Any], list[Any]]] = []
        self._reported: set[tuple[Cause, Cause]] = set()
        self._overtaken: set[Cause] = set()
        #: In this round, each queue of `as_completed` has got these futures.
        self._completed: dict[object, list[Any]] = {}
        self.allow_warnings()
        self.round = Round()
        self.background = Background()
        #: This is the latest operation that had ended before the function asked for it.
        self.found_ended: Cause | None = None
        #: The next callback gets a future that this cause had already ended.
        self.taken: Cause | None = None

    def allow_warnings(self) -> None:
        """Call it after a replay, because another job or an older SDK may have made the history."""
        self._has_reported_poll = self._has_reported_state = self._has_reported_background = False

    def note_future(self, waiter: asyncio.Future[Any], maker: FrameType) -> None:
        if maker.f_code.co_name == "_wait" and maker.f_globals is _TASKS:
            futures, task = maker.f_locals.get("fs", ()), asyncio.current_task()
            if maker.f_locals.get("return_when") != asyncio.FIRST_COMPLETED:
                return setattr(waiter, "_children", futures)

            def note_return(_: object) -> None:
                if not waiter.cancelled():
                    self._returned.append((futures, list(filter(_is_done, futures))))
                    _pass_on(max(_causes(futures), default=None), task)
                    for each in self._returned[-1][1]:
                        if isinstance(each, Traced):
                            self.background.note_use(each, task)

            waiter.add_done_callback(note_return)

    def note_callback(self, handle: asyncio.Handle, callback: Any,
                      arguments: tuple[Any, ...]) -> None:
        if type(callback) is not FunctionType:
            task = owner_of(callback)
        elif (callback.__globals__ is _TASKS and callback.__name__ == "_done_callback"
              and not (self.round.path or self.taken) and isinstance(child := arguments[0], Traced)
              and child._cause is child._loop.cause and not (
                  child._is_operation and self.round.has_begun)):
            child._is_collected = True
            return  # This shortcut is for a `gather` that gets the current result.
        else:
            task = None
        is_task = task is not None and isinstance(task, asyncio.Task)
        path = self.round.resumed(task) if is_task and self.round.of_tasks else self.round.path
        taken, self.taken = self.taken, None
        future = arguments[0] if arguments and isinstance(arguments[0], Traced) else None
        if future and future._is_operation:
            taken = future._cause if self.round.has_begun else taken
        elif future and hasattr(future, "_children"):
            # The child that ends a `gather` or `wait` need not be its latest.
            taken = future._cause = future._cause or max(_causes(future._children), default=None)
            taken = taken if path or taken is not future._loop.cause else None
        module = None if is_task else module_of(callback)
        is_program = _runs_program(task) if is_task else module not in LIBRARIES
        if is_program and is_task and isinstance(task, Traced):
            self.background.note_task(task, future)
        elif future and is_program:
            self.background.note_callback(future)
        elif future and module == "asyncio.tasks":
            future._is_collected |= getattr(callback, "__name__", None) in _COLLECTORS
        if path := Path(path, taken) if taken else path:
            self.round.scheduled[handle] = path, is_program
            self.round.has_scheduled = True
        if is_task:
            if future and future._cause and not asyncio.Future.cancelled(future):
                _pass_on(future._cause, task)  # This future wakes the task.
            return
        if is_program or getattr(callback, "__qualname__", None) not in _AS_COMPLETED:
            return
        if inspect.ismethod(callback):
            queue = getattr(callback.__self__, "_done", None)
        else:
            cells = dict(zip(callback.__code__.co_freevars, callback.__closure__ or ()))
            queue = getattr(cells.get("done"), "cell_contents", None)
        self._completed.setdefault(queue, []).extend(arguments)
        if type(queue) is asyncio.Queue and "_put" not in vars(queue):
            _watch_order(queue, self._report)

    def note_poll(self, cause: Cause, untaken: Untaken) -> None:
        """The program has found a future done, and has not yet looked at those of `untaken`."""
        is_new = not untaken.is_taken(cause)
        untaken.causes.discard(cause)
        rival = None if self._has_reported_poll else untaken.earliest(with_steps=cause.may_wait)
        if rival and (is_new or rival < cause):
            self._has_reported_poll = True
            self._report("polling", min(rival, cause), max(rival, cause))

    def end_function(self, untaken: Untaken) -> None:
        if self.found_ended and (ignored := untaken.earliest(with_steps=False)):
            self._report("code that never awaits it", ignored, self.found_ended)
        self.background.end_function(untaken.causes)
        self._report_background()

    def end_round(self, cause: Cause | None) -> None:
        """Call it when all tasks are blocked, so that each has passed its wait's result on."""
        if self._returned or self._completed:
            self._check_races_of_asyncio()
        if self.round.has_scheduled or self.round.of_tasks:
            if inversion := self.round.inversion:
                self._report("concurrent code", *inversion)
            self.round = Round()
        self.round.has_begun = False
        self.background.end_round(cause)
        if self.background.rivals:
            self._report_background()

    def _check_races_of_asyncio(self) -> None:
        for futures, done in self._returned:
            causes, ended = _causes(done), _causes(futures)
            if causes and any(each.may_wait for each in ended):
                self._report("asyncio.wait", min(ended), max(causes))
            self._check_state("asyncio.wait", futures)
        for futures in self._completed.values():
            self._check_state("asyncio.as_completed", futures)
        self._returned.clear()
        self._completed.clear()

    def _report_background(self) -> None:
        for pair in self.background.rivals:
            earlier, later = sorted(pair)
            if earlier not in self._overtaken and not self._has_reported_background:
                self._has_reported_background = True
                self._report("background code", earlier, later)
            self._overtaken.add(earlier)
        self.background.rivals.clear()

    def _check_state(self, race: str, futures: Iterable[Any]) -> None:
        """A future has no cause if the program's own state has ended it, such as an Event."""
        causes = [getattr(each, "_cause", None) for each in futures
                  if _is_done(each) and not asyncio.Future.cancelled(each)]
        racers = sum(not each or each.may_wait for each in causes)
        if None in causes and racers > 1 and not self._has_reported_state:
            self._has_reported_state = True
            self._warn(f"{race} cannot tell which of its futures ended earlier, so a later one may "
                       "win if they race: use flow.first, which returns the earliest")

    def _report(self, race: str, earlier: Cause, later: Cause) -> None:
        if earlier < later and (earlier, later) not in self._reported:
            self._reported.add((earlier, later))
            self._overtaken.add(earlier)
            self._warn(
                f"{earlier.name} ended before {later.name}, but {race} does not keep that order, "
                "so the later one may win if they race: use flow.first, which returns the earliest")


def _watch_order(queue: Any, report: Callable[[str, Cause, Cause], None]) -> None:
    """Reports a future that leaves the queue of `as_completed` before one with an earlier cause."""
    futures = queue._queue
    has_wait = False
    in_order: list[tuple[Cause, Any]] = []
    too_early: dict[Any, tuple[Cause, Cause]] = {}
    taken: set[Any] = set()

    def check(future: Any) -> None:
        if has_wait and future in taken and future in too_early:
            report("asyncio.as_completed", *too_early[future])
            del queue._get  # One warning for each call is enough.
            taken.clear()

    def put(future: Any) -> None:
        nonlocal has_wait
        futures.append(future)
        for cause in _causes([future]):
            if cause.may_wait and not has_wait:
                has_wait = True
                for each in too_early:
                    check(each)
            while in_order and in_order[-1][0] > cause:
                later, ahead = in_order.pop()
                too_early[ahead] = cause, later
                check(ahead)
            in_order.append((cause, future))

    def get() -> Any:
        taken.add(future := futures.popleft())
        check(future)
        return future

    queue._put, queue._get = put, get
