"""Finds concurrent tasks and callbacks that get ended operations out of order (guarantee 3).

Any race that a program writes by hand consists of those, however it picks its winner.
"""

import asyncio
import heapq
from collections.abc import Callable
from typing import Any, NamedTuple

#: Once a round has compared this many entries, it counts as out of order.
_COMPARISONS_MAX = 200_000


class Cause(NamedTuple):
    """The operation that has ended a future, with its place in the order of results."""

    place: int
    name: str
    #: This is true for an event wait, a timer and a sub-workflow.
    may_wait: bool
    #: This is the step type of an event wait or a timer, and otherwise empty.
    wait: str


def has_exited(group: asyncio.TaskGroup | None) -> bool:
    return getattr(group, "_exiting", False) and not getattr(group, "_tasks", True)


class Untaken:
    """The causes that have ended a future whose result nothing has taken."""

    #: From the first poll on, steps and waits each have a heap, which may hold taken causes too.
    _heaps: tuple[list[Cause], ...] = ()

    def __init__(self) -> None:
        self.causes: set[Cause] = set()
        self.add: Callable[[Cause], None] = self.causes.add
        #: These have ended a task of a TaskGroup, whose exit counts as taking them.
        self.groups: dict[Cause, Any] = {}

    def earliest(self, with_steps: bool) -> Cause | None:
        if not self._heaps:
            self._heaps, self.add = ([], []), self._push
            for each in list(self.causes):
                self._push(each)
        for heap in self._heaps:
            while heap and self.is_taken(heap[0]):
                heapq.heappop(heap)
        steps, waits = self._heaps
        return min(waits[:1] + (steps[:1] if with_steps else []), default=None)

    def _push(self, cause: Cause) -> None:
        self.causes.add(cause)
        heapq.heappush(self._heaps[cause.may_wait], cause)

    def is_taken(self, cause: Cause) -> bool:
        return cause not in self.causes or has_exited(self.groups.get(cause))


class Path:
    """The ended operations that code has awaited since the function was blocked."""

    def __init__(self, rest: "Path | None", last: Cause) -> None:
        self.rest, self.last = rest, last
        self.length: int = rest.length + 1 if rest else 1
        self.has_wait: bool = last.may_wait or bool(rest and rest.has_wait)
        #: A skew-binary jump pointer, and the latest of the entries that it skips.
        self.jump: Path | None = rest
        self.latest: Cause = last
        if rest and (far := rest.jump) and rest.length + _length(far.jump) == 2 * far.length:
            self.jump, self.latest = far.jump, max(last, rest.latest, far.latest)


def _length(path: Path | None) -> int:
    return path.length if path else 0


def _fork(left: Path | None, right: Path | None) -> Path | None:
    """Returns the common start of two paths, in logarithmic time."""
    while left and right and left is not right:
        if left.length < right.length:
            left, right = right, left
        if left.length > right.length:
            left = left.jump if _length(left.jump) >= right.length else left.rest
        elif left.jump is right.jump:
            left, right = left.rest, right.rest
        else:
            left, right = left.jump, right.jump
    return left and right


def _branches(left: Path | None, right: Path | None) -> tuple[set[Cause], set[Cause]]:
    """Returns what each path has awaited since the two parted."""
    of_left, of_right = set(), set()
    while left is not right:
        if left and left.length >= _length(right):
            of_left.add(left.last)
            left = left.rest
        elif right:
            of_right.add(right.last)
            right = right.rest
    return of_left, of_right


class Round:
    """The function runs for one round after each result, until it is blocked again."""

    #: This path has led to the code that is running.
    path: Path | None = None
    #: This is false while the result is being handed over.
    has_begun = False
    has_scheduled = False
    _previous: Path | None = None
    _inversion: tuple[Cause, Cause] | None = None
    _has_wait = False
    _comparisons = 0

    def __init__(self) -> None:
        #: Each scheduled callback has its path, and whether the program has written it.
        self.scheduled: dict[asyncio.Handle, tuple[Path, bool]] = {}
        self.of_tasks: dict[object, Path] = {}

    @property
    def inversion(self) -> tuple[Cause, Cause] | None:
        """Two operations that were handled out of order, unless only steps were involved."""
        return self._inversion if self._has_wait else None

    def latest_since(self, start: Path | None) -> Cause | None:
        path, common, causes = self.path, _length(_fork(start, self.path)), []
        while path and path.length > common:
            may_jump = _length(path.jump) >= common
            causes.append(path.latest if may_jump else path.last)
            path = path.jump if may_jump else path.rest
        return max(causes, default=None)

    def resumed(self, task: object) -> Path | None:
        """A task keeps its own path if code from an earlier point of that path wakes it."""
        own = self.of_tasks.get(task)
        return own if own and _fork(own, self.path) is self.path else self.path

    def enter(self, handle: asyncio.Handle) -> None:
        self.path, is_program = self.scheduled.pop(handle, (None, False))
        self.has_begun = True
        if is_program:
            self.note_program()

    def note_program(self) -> None:
        """Call it before code runs that the program has written."""
        if not (path := self.path) or path is self._previous or self.inversion:
            return
        if (fork := _fork(self._previous, path)) is self._previous:
            self._previous = path
            return
        if fork is path:
            return
        if self._comparisons > _COMPARISONS_MAX and self._previous:
            self._has_wait |= path.has_wait or self._previous.has_wait
            return
        before, now = _branches(self._previous, path)
        self._comparisons += len(before) + len(now)
        if self._comparisons > _COMPARISONS_MAX:
            self._inversion = self._inversion or (min(before | now), max(before | now))
        first, second = max(before - now, default=None), max(now - before, default=None)
        if second or not first:
            self._previous = path
        second = second or min(now, default=None)  # The other code may have awaited all of these.
        if first and second:
            self._inversion = (second, first) if second < first else self._inversion
            self._has_wait |= first.may_wait or second.may_wait
