"""Finds results that tasks and callbacks have got while other code was busy (guarantee 3).

They may have stored those results anywhere, such as in a variable, an Event or a bare Future. So
this module tracks who has got a result, and not where the result went.
"""

import asyncio
from typing import Any

from ._flow_callbacks import is_program_callback
from ._flow_order import Cause, has_exited

#: Further holders of one result merge into one that never closes, which keeps searches short.
_SKIPS_MAX = 4
#: A task with more callbacks counts as a background task, so they are not searched again.
_CALLBACKS_MAX = 100
_is_done = asyncio.Future.done


class Holder:
    """A task or callback that has got a result. It is open until another task awaits it."""

    #: This result had arrived last when the holder last ran.
    time: Cause | None = None
    #: This is the latest wait or sub-workflow that it has got.
    wait: Cause | None = None
    is_joined = False
    #: Nothing awaited it when it got a wait or ended, or the program has polled or cancelled it.
    is_background = False
    group: Any = None
    #: A callback has only this result, so it closes when a task awaits the same one.
    only: Cause | None = None


def _holder_of(future: Any) -> Holder:
    holder: Holder | None = future._holder
    if not holder:
        future._holder = holder = Holder()
        holder.group = getattr(future, "group", None)
    return holder


def _is_awaited(task: Any) -> bool:
    """The task is pending. Its first callback is that of the loop."""
    if task.group:
        return getattr(task.group, "_exiting", False)
    return task.is_main or len(callbacks := task._callbacks[1:]) <= _CALLBACKS_MAX and not all(
        is_program_callback(each) for each, _ in callbacks)


#: Each entry has a result, its holder, and the holder's time, which shows if the entry is stale.
_Stack = list[tuple[Cause, Holder, Cause]]


class Background:
    """The holders of one run of a function."""

    def __init__(self) -> None:
        #: The order within each pair may have been lost. The owner empties the list.
        self.rivals: list[tuple[Cause, Cause]] = []
        self._now: Cause | None = None
        #: This is the latest wait or sub-workflow that the program's code has got.
        self._latest_wait: Cause | None = None
        #: This is the latest of those that a callback has got, or a task beside another.
        self._latest_concurrent_wait: Cause | None = None
        #: This is the latest result of a detached holder, even if that has been awaited since.
        self._latest_detached: Cause | None = None
        #: The program's code has got these results.
        self._handled: set[Cause] = set()
        #: A task has awaited these results.
        self._awaited: set[Cause] = set()
        #: These have won in `flow.first`.
        self._winners: set[Cause] = set()
        self._holders: _Stack = []
        self._with_waits: list[Holder] = []
        self._with_events: _Stack = []
        self._ended_with_timers: _Stack = []
        #: These holders have ended while nothing awaited them.
        self._detached: _Stack = []
        self._detached_with_waits: _Stack = []
        #: In this round, these tasks have run, and callbacks have got these futures.
        self._tasks: list[Any] = []
        self._of_callbacks: list[Any] = []
        #: These tasks were blocked before this round, and run in it.
        self._resumed: list[Any] = []
        #: In this round, the program has turned to these results of earlier rounds.
        self._late: list[Cause] = []

    def note_task(self, task: Any, future: Any) -> None:
        """The task is scheduled, because `future` has ended or for another reason."""
        loop = task._loop
        if not future and task.first_run == loop.runs:
            return  # A new task holds nothing until it gets a result.
        if task.last_run != loop.runs:
            task.last_run = loop.runs
            self._tasks.append(task)
            if task.first_run != loop.runs:
                self._resumed.append(task)
                self._awaited.add(loop.cause)
                if loop.cause and loop.cause.may_wait and len(loop._tasks) > 1:
                    self._latest_concurrent_wait = loop.cause
        if future:
            self.note_use(future, task)
        if self._ended_with_timers:
            self._compare(self._ended_with_timers, self._with_events, self._own_holder(task))

    def note_callback(self, future: Any) -> None:
        self._of_callbacks.append(future)
        if future._cause is not future._loop.cause:
            self._awaited.discard(future._cause)  # An earlier await does not close this callback.
            future._is_collected = False
        self._handle(future, None)

    def note_use(self, future: Any, task: Any) -> None:
        """The program awaits or polls a future that has ended."""
        if not hasattr(task, "first_run"):
            return self.note_callback(future)
        if task.last_run != task._loop.runs == task.first_run:
            return self.note_task(task, future)
        if future._is_operation:
            self._awaited.add(future._cause)
        else:
            self._join(future, task)
        self._handle(future, task)

    def note_winner(self, cause: Cause) -> None:
        if (stored := self._latest(self._detached_with_waits, None)) and cause < stored:
            self.rivals.append((cause, stored))
        self._winners.add(cause)
        self._awaited.add(cause)
        self._handled.add(cause)

    def _join(self, future: Any, task: Any) -> None:
        """Closes the holders whose results this future has."""
        pending = [future]
        for each in pending:
            if (cause := getattr(each, "_cause", None)) and _is_done(each) and (
                    not asyncio.Future.cancelled(each)):
                self._awaited.add(cause)
                if cause is not future._cause:
                    self._handled.add(cause)
                if not each._is_operation and not (holder := _holder_of(each)).is_joined:
                    holder.is_joined = True
                    if holder.wait:
                        self._note_wait(_holder_of(task), holder.wait)
                    pending += getattr(each, "_children", ()) or getattr(each, "takes", ())

    def end_round(self, cause: Cause | None) -> None:
        if not self._tasks and not self._of_callbacks:
            return
        if cause and not (self._now and cause < self._now):
            self._now = cause
        for task in self._tasks:
            if task.is_main and (len(task._loop._tasks) == 1 or _is_done(task)):
                if task._holder:  # All later tasks come after what the main task has got so far.
                    task._holder.time = None
            elif not _is_done(task):
                self._add(holder := _holder_of(task), cause, None)
                if holder.wait and not holder.is_background and not _is_awaited(task):
                    holder.is_background = True
            elif not asyncio.Future.cancelled(task):
                self._add(_holder_of(task), task._cause, task)
        for each in self._of_callbacks:
            holder = Holder()
            holder.only = each._cause
            self._add(holder, each._cause, each)
        if self._detached_with_waits:
            self._compare(self._detached_with_waits, self._detached, None)
        while self._late:
            self._compare_with_detached(self._late.pop(), None)
        self._tasks, self._of_callbacks, self._resumed = [], [], []

    def end_function(self, untaken: set[Cause]) -> None:
        stored = {cause for cause, _, _ in self._detached_with_waits}
        later, seen = self._latest_concurrent_wait, self._awaited | stored
        for cause in sorted((untaken | stored) - self._handled):
            self._check_late(cause, None)
            if cause.may_wait and later and cause < later and cause not in seen:
                self.rivals.append((cause, later))
        waits = {each.wait for each in self._with_waits if each.wait and each.time
                 and (each.is_background or self._is_open(each, each.time))}
        if len(waits) > 1:
            self.rivals.append((min(waits), max(waits)))

    def _note_wait(self, holder: Holder, wait: Cause) -> None:
        if not holder.wait:
            self._with_waits.append(holder)
        holder.wait = wait

    def _add(self, holder: Holder, cause: Cause | None, ended: Any) -> None:
        """`ended` is the task that has ended, or the future that a callback has got."""
        if not cause or not (now := self._now):
            return
        holder.time = now
        self._holders.append((now, holder, now))
        entry = cause, holder, now
        if cause.may_wait:
            self._note_wait(holder, cause)
        if cause.wait == "wait.event":
            self._with_events.append(entry)
        elif cause.wait and ended and cause not in self._winners:
            self._ended_with_timers.append(entry)
        if (ended and not ended._is_collected and self._is_open(holder, now)
                and not getattr(holder.group, "_exiting", False)):
            self._latest_detached = max(self._latest_detached or cause, cause)
            holder.is_background = True
            self._detached.append(entry)
            if cause.wait:
                self._detached_with_waits.append(entry)
                self._handled.discard(cause)  # The holder may only have passed it on.

    def _handle(self, future: Any, task: Any) -> None:
        if not (cause := future._cause):
            return
        if cause is not future._loop.cause:
            self._late.append(cause)
            self._check_late(cause, self._own_holder(task))
        self._handled.add(cause)
        if cause.may_wait:
            self._latest_wait = max(self._latest_wait or cause, cause)
            if task:
                self._note_wait(_holder_of(task), cause)
            else:
                self._latest_concurrent_wait = self._latest_wait

    def _own_holder(self, task: Any) -> Any:
        """A new task or callback acts for the task that has started it."""
        if task and task.first_run != task._loop.runs:
            return task._holder
        while self._resumed and _is_done(self._resumed[0]):
            del self._resumed[0]
        return self._resumed[0]._holder if len(self._resumed) == 1 else None

    def _check_late(self, cause: Cause, own: Holder | None) -> None:
        """The program turns to a result that it was not waiting for when that arrived."""
        if cause not in self._handled and (cause.may_wait or cause < (self._latest_wait or cause)):
            for later in self._latest_detached, self._latest(self._holders, own):
                if later and cause < later:
                    self.rivals.append((cause, later))
        self._compare_with_detached(cause, own)

    def _compare_with_detached(self, cause: Cause, own: Holder | None) -> None:
        stack = self._detached if cause.wait else self._detached_with_waits
        if other := self._latest(stack, own, but=cause):
            self.rivals.append((cause, other))

    def _compare(self, stack: _Stack, others: _Stack, own: Holder | None) -> None:
        if (one := self._latest(stack, own)) and (other := self._latest(others, own, but=one)):
            self.rivals.append((one, other))

    def _latest(self, stack: _Stack, own: Holder | None, but: Cause | None = None) -> Cause | None:
        skipped = 0
        for index in reversed(range(len(stack))):
            cause, holder, time = stack[index]
            if not self._is_open(holder, time):
                del stack[index]
            elif holder is not own and cause is not but:
                return cause
            elif holder is not own and (skipped := skipped + 1) > _SKIPS_MAX:
                lasting = Holder()
                lasting.time = time
                end = index + 1 + (stack[index + 1][0] is but)
                stack[index:end] = [(cause, lasting, time)]
        return None

    def _is_open(self, holder: Holder, time: Cause) -> bool:
        return holder.time is time and not (holder.is_joined or has_exited(holder.group)
                                            or holder.only and holder.only in self._awaited)
