"""Warns when a race of asyncio can let a later wait win over an earlier one (guarantee 3).

It only observes, because recorded histories depend on the order that asyncio has chosen.
"""

import asyncio
import inspect
from collections.abc import Callable, Generator, Iterable
from types import FrameType
from typing import Any, NamedTuple, TypeVar

_T = TypeVar("_T")
_AS_COMPLETED = {"as_completed.<locals>._on_completion", "_AsCompletedIterator._handle_completion"}


class Cause(NamedTuple):
    """The event wait or timer that has ended a future, with its place in the order of results."""

    place: int
    name: str


class Traced(asyncio.Future[_T]):
    """A future that passes its cause to a task that takes its result."""

    _cause: Cause | None = None

    def __await__(self) -> Generator[Any, None, _T]:
        if self._cause:
            _pass_on([self._cause], asyncio.current_task(self._loop))
        return asyncio.Future.__await__(self)

    def result(self) -> _T:
        if self._cause:
            _pass_on([self._cause], asyncio.current_task(self._loop))
        return asyncio.Future.result(self)


def _pass_on(causes: list[Cause], task: object) -> None:
    if causes and isinstance(task, Traced):
        task._cause = max(*causes, task._cause or causes[0])


def _is_done(future: object) -> bool:
    """This does not count as reading an event."""
    return isinstance(future, asyncio.Future) and asyncio.Future.done(future)


def _causes(futures: Iterable[Any]) -> list[Cause]:
    """A `gather` has its last child's cause."""
    def ended(among: Iterable[Any]) -> list[Any]:
        return [each for each in among if _is_done(each) and not each.cancelled()]

    def known(among: list[Any]) -> list[Cause]:
        return [cause for each in among if (cause := getattr(each, "_cause", None))]

    def new_gathers(among: list[Any]) -> list[Any]:
        return [each for each in among
                if not hasattr(each, "_cause") and hasattr(each, "_children")]

    # Gathers can nest deeply and be awaited often, so each keeps its cause.
    gathers = new_gathers(futures := ended(futures))
    while gathers:
        if inner := new_gathers(children := ended(gathers[-1]._children)):
            gathers += inner
        else:
            gathers.pop()._cause = max(known(children), default=None)
    return known(futures)


class Races:
    """The races of one run of a function."""

    def __init__(self, warn: Callable[[str], None]) -> None:
        self._warn = warn
        #: These calls of `asyncio.wait` have returned; each has its futures and the done ones.
        self._returned: list[tuple[Iterable[Any], list[Any]]] = []
        self._reported: set[tuple[Cause, Cause]] = set()

    def note_future(self, waiter: asyncio.Future[Any], maker: FrameType) -> None:
        if (maker.f_code.co_name == "_wait" and maker.f_globals is vars(asyncio.tasks)
                and maker.f_locals.get("return_when") == asyncio.FIRST_COMPLETED):
            futures, task = maker.f_locals.get("fs", ()), asyncio.current_task()

            def note_return(_: object) -> None:
                if not waiter.cancelled():
                    self._returned.append((futures, list(filter(_is_done, futures))))
                    _pass_on(_causes(futures), task)

            waiter.add_done_callback(note_return)

    def note_callback(self, callback: Any, arguments: tuple[Any, ...]) -> None:
        if arguments and isinstance(arguments[0], asyncio.Future) and isinstance(
                task := getattr(callback, "__self__", None), asyncio.Task):
            return _pass_on(_causes(arguments[:1]), task)  # This future wakes the task.
        if getattr(callback, "__qualname__", None) not in _AS_COMPLETED:
            return
        if inspect.ismethod(callback):
            queue = getattr(callback.__self__, "_done", None)
        else:
            cells = dict(zip(callback.__code__.co_freevars, callback.__closure__ or ()))
            queue = getattr(cells.get("done"), "cell_contents", None)
        if type(queue) is asyncio.Queue and "_put" not in vars(queue):
            _watch_order(queue, self._report)

    def check_returned(self) -> None:
        """Call it when all tasks are blocked, so that each has passed its wait's result on."""
        for futures, done in self._returned:
            if causes := _causes(done):
                self._report("asyncio.wait", min(_causes(futures)), max(causes))
        self._returned.clear()

    def _report(self, race: str, earlier: Cause, later: Cause) -> None:
        if earlier < later and (earlier, later) not in self._reported:
            self._reported.add((earlier, later))
            self._warn(
                f"{earlier.name} ended before {later.name}, but {race} does not keep that order, "
                "so the later wait may win: use flow.first, which returns the earliest")


def _watch_order(queue: Any, report: Callable[[str, Cause, Cause], None]) -> None:
    """Reports a future that leaves the queue of `as_completed` before one with an earlier cause."""
    futures = queue._queue
    in_order: list[tuple[Cause, Any]] = []
    too_early: dict[Any, tuple[Cause, Cause]] = {}
    taken: set[Any] = set()

    def check(future: Any) -> None:
        if future in taken and future in too_early:
            report("asyncio.as_completed", *too_early[future])
            del queue._get  # One warning for each call is enough.
            taken.clear()

    def put(future: Any) -> None:
        futures.append(future)
        for cause in _causes([future]):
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
