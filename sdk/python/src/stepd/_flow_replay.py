"""Runs a workflow function turn by turn, by docs/reference/workflow-protocol.md (H2, H3).

The worker and the test kit both use it. It does no I/O and reads no clock.
"""

import asyncio
import hashlib
import inspect
import pickle
import zlib
from collections import OrderedDict
from collections.abc import Callable, Collection, Coroutine, Iterable, Sequence
from typing import Any, NoReturn, TypeVar, cast

from ._flow_additions import Additions, reply_data
from ._flow_arguments import (
    EVENT_WAITS, MULTI_WAIT, SUBMIT, WAITS, canonical, digest_of, seconds_of, target_of,
)
from ._flow_awaiting import followers_of, is_forgotten, unseen_error
from ._flow_cancel import Cancel
from ._flow_changes import require_accepted
from ._flow_defaults import Memo
from ._flow_errors import BlockTimedOut, MistypedEvent, WorkflowBug, WorkflowChanged
from ._flow_events import TypedLoad, events_in
from ._flow_fit import HistoryUnavailable, RecordedArguments
from ._flow_loop import AWAIT_ONLY_OPERATIONS, FlowLoop, Task
from ._flow_operation import (
    FAILURES, EventWait, Operation, answer_for_failure, error_of, never_awaited,
)
from ._flow_replies import Replies
from ._flow_waits import Waits
from ._flow_warnings import WarningLog
from ._renamed_fields import RenamedField
from ._step import Step
from ._steps_call import Call
from ._steps_outcomes import Failed
from ._transport import Json
from ._value_notes import without_notes

_T = TypeVar("_T")
_OPEN_MAX = 1000
_PORTION_BYTES_MAX = 8 << 20
_NAME_BYTES_MAX = 220
_PATCHES_MAX = 100
_PATCH_BYTES_MAX = 200


class Replay(WarningLog):
    """One run of a function, which may last for many turns. Close it when it is not needed."""

    # CPython reads attributes more slowly once an object's dictionary has 30 of them.
    __slots__ = ("loop", "memo", "additions", "_open", "_queued", "_discarded", "_results",
                 "instance", "_is_long", "cancel", "_forgotten", "_unseen_failures", "_end",
                 "replies", "stored_state", "_accepted")
    #: The history fits only if results arrive as in version 1.0.
    has_plain_results = False
    #: A worker sets it, to get the recorded arguments of the operations with these numbers.
    ask_arguments: Callable[[list[int]], list[Json]] | None = None
    #: The test kit sets it, and gets the lineage of the task that has made each operation.
    lineages: dict[str, int] | None = None
    #: The test kit clears it, because it takes an answer of any size.
    sends_portions = True
    #: The test kit sets it for a sub-workflow, to which it gives no job of its own.
    is_inner = False
    #: The size of what the function has sent and, in a worker, received. It stands for its memory.
    data_bytes = 0
    _has_converted = False
    _main: asyncio.Task[Any] | None = None
    _record: RecordedArguments | None = None
    _narrow_waits: Sequence[int] = ()

    def __init__(self, call: Call,
                 function: Callable[["Replay"], Coroutine[Any, Any, Any]]) -> None:
        #: The call of the current turn.
        self.call = call
        self._function = function

    def _reset(self, turn: Json) -> None:
        self._origins: list[Json] = turn.get("origins") or []
        self._results = self._draws = self._results_at_draw = 0
        self.loop = FlowLoop(zlib.crc32(self.identity("idempotency_key").encode()))
        self.memo = Memo(turn.get("memo") or {})
        self.additions = Additions()
        self.instance: str | None = turn.get("instance") or None
        #: It is an Ellipsis unless the function serves a request to an instance of a class.
        self.stored_state = turn.get("state", ...)
        self.replies: Replies | None = None
        if self.instance and self.stored_state is ...:
            self.replies = Replies(self.memo.fields.get("replies") if turn["operations"] else None)
        #: The tasks whose exceptions were not retrieved in the turn that raised them.
        self.failed_tasks: list[Task] = []
        self.now_ms: int = turn["started_at_ms"]
        #: It is also true once the run is closed.
        self.is_replaying = False
        #: How many operations have a number.
        self._started: int = turn["operations"]
        self._has_more = turn.get("more")
        self._waits_for_events = Waits()
        self._is_closed = False
        self._counts: dict[str, int] = {}
        self._ids: set[str] = set()
        self._patches: dict[str, bool] = dict.fromkeys(turn.get("patches") or (), True)
        self._missed_patches = self._patches.copy()
        self._queued: OrderedDict[Operation[Any], None] = OrderedDict()
        self._open: dict[int, Operation[Any]] = {}  # until the first result
        self._discarded: dict[int, Operation[Any]] = {}  # until they are over
        self._new_starts: list[Operation[Any]] = []
        self._new_discards: list[Operation[Any]] = []
        #: In a replay: the recorded operations that are not started yet, with number and digest.
        self._expected: dict[str, tuple[int, str]] = {}
        self.cancel: Cancel | None = None
        #: The function's own last answer, while the SDK cancels the tasks that it has left behind.
        self._end: Json | None = None
        #: The steps that the function's return awaits, because its code has not.
        self._forgotten: list[Operation[Any]] = []
        #: The steps that have failed while nothing awaited them.
        self._unseen_failures: list[Operation[Any]] = []

    @property
    def sent(self) -> int:
        """How many operations the answers so far have started."""
        return self._started - len(self._new_starts)

    def turn(self, call: Call, turn: Json) -> Json:
        """Returns the answer, without `cache`. Raises WorkflowChanged, or the function's bug.

        The first call needs the turn's `history`, unless this is also the first turn.
        """
        self.call = call
        self._is_long = "should_continue" in turn
        self._accepted: Collection[str] = turn.get("accepted", ())
        if self._main is None:
            self._begin_as_recorded(turn)
        assert self._main
        checksum, deferred = 0, 0
        if turn["operations"]:
            checksum, deferred = self.additions.checksum, len(self.additions.defers)
        if "cancel" in turn and (self._end or not self.cancel):
            self._run(self._raise_cancel, turn["cancel"])
        for result in turn["results"]:
            if not self._has_ended():
                self._run(self._hand_over, result)
        if self.replies:  # A rerun gets the last of its kept results as new ones.
            require_accepted([], self._accepted, self.replies.take_change(is_last=True))
        if self.loop.failed_tasks:
            self._report_failed_tasks()
        unread = self._waits_for_events.keep_unread()
        answer = self._last_answer(self._main) if self._has_ended() else self._suspension()
        fields = answer.setdefault("workflow", {})
        fields.setdefault("unread", unread)
        if "continue" in fields:
            self.commit()
        if self.additions.pending:
            fields.update(self.additions.take(has_failed=any(
                each["outcome"] not in ("suspended", "succeeded")
                for each in (answer, self._end) if each)))
            if "defer" in fields:
                fields["deferred_before"] = deferred
        if True in self._patches.values():
            fields["missed_patches"] = list(self._missed_patches)
            if self.additions.checksum:
                fields["checksums"] = {"before": checksum, "after": self.additions.checksum}
        if self._origins:
            fields["origins"] = True
        if self.cancel and self.cancel.skipped and not self._end:
            fields["skipped"] = self.cancel.skipped.copy()
        return answer

    def _run(self, action: Callable[..., object], *arguments: Any) -> None:
        """Calls `action`, and runs the function until it is blocked."""
        self.loop.run(action, *arguments)
        assert self._main
        if self._end:
            self._start_queued()
        elif self.cancel:
            while self._has_ended() and not self._main.done() and self.cancel.may_raise_again():
                self.loop.run(self.loop.raise_cancel)  # Nothing could end this wait.
        else:
            if self.loop.has_races:
                self._pass_events_on()
            if self.replies:
                self._follow_replies(self.replies, self._main)
            if len(self.loop.tasks) > 1 and self._has_ended():
                self._cancel_other_tasks(self._main)

    def _follow_replies(self, replies: Replies, main: asyncio.Task[Any]) -> None:
        """An instance's own loop commits its answered requests when it awaits the next (I18)."""
        replies.compare(self._results)
        if (replies.is_loop and replies.uncommitted and not main.done() and not self.is_inner
                and self.call.job == self.call.outermost_job
                and replies.is_between_requests(self._open.values())):
            self.commit()

    def _pass_events_on(self) -> None:
        """Discards the lost waits whose events another wait needs, and renews the awaited ones."""
        for wait in self._waits_for_events.awaited_again():
            former, wait.name = wait.name, self.next_name(wait._target)
            wait._request = wait._request | {"name": wait.name}
            wait._request.pop("replaces", None)
            self._counts[wait._target] = self._counts.get(wait._target, 0) + 1
            if self.lineages is not None:
                self.lineages[wait.name] = self.lineages[former]
            self._start_or_queue(wait)
        lost = self._waits_for_events.lost()
        for wait in lost if lost and self._holds("lost_waits", from_now=True) else ():
            stand_in = self._waits_for_events.retire(wait)
            if stand_in._number in self._open:
                self._open[stand_in._number] = stand_in
            self._new_starts = [stand_in if each is wait else each for each in self._new_starts]
            self.discard(stand_in)

    def _raise_cancel(self, fields: Json) -> None:
        """Tasks that clean up already go on, and lose only the steps that stepd has stopped."""
        earlier, self._end = self.cancel, None
        self.cancel = Cancel(fields, earlier.tasks if earlier else self.loop.running_tasks())
        self.now_ms, self.additions.successor = fields["at_ms"], None
        self._started = self.sent
        stopped = dict.fromkeys((*self._open.values(), *self._discarded.values()))
        for each in stopped:
            each._number = None
            if earlier and not each._is_discarded:
                self.cancel.skip(each._target)
        for held in self._open, self._discarded, self._new_starts, self._new_discards:
            held.clear()
        if earlier:
            self._start_queued()
            self.cancel.stop(stopped)
        else:
            self._stop_tasks(self.cancel, stopped)

    def _stop_tasks(self, cancel: Cancel, started: Iterable[Operation[Any]]) -> None:
        stopped = [*started, *self._queued]
        self._queued.clear()
        self._unseen_failures.clear()
        spared = self.loop.continuing_task if self._end else None
        cancel.stop(stopped, lambda: self.loop.raise_cancel(spared))

    def _cancel_other_tasks(self, main: asyncio.Task[Any]) -> None:
        """The function has ended by itself. Its answer waits if a clean-up starts a step."""
        self._report_failed_tasks()
        self._end = self._last_answer(main)
        fields = self._end["workflow"]
        fields["unread"] = self._waits_for_events.keep_unread()
        if "continue" in fields and self.replies and not self.is_replaying:
            others = set(self.loop.running_tasks()).difference((main, self.loop.continuing_task))
            self.additions.refuse(
                self.replies.interrupted(others, self._end["output"]), "interrupted",
                f"{self.call.step_type} has continued as new while a task was serving the request, "
                "whose finished steps stand: send it again, or await the tasks before continuing")
        for each in list(self._open.values()):
            self.discard(each)
        first = next((number for number, _ in self._expected.values()), self._started)
        self.cancel = Cancel({"operations": first}, self.loop.running_tasks())
        try:
            self.loop.run(self._stop_tasks, self.cancel, self._discarded.values())
        except (Exception, SystemExit):
            if self._queued:
                raise
        if self._queued:
            del fields["unread"]
            fields.pop("cancelled", None)
            fields["discard"] = []
            self._start_queued()
        else:  # Nothing that the tasks have done meanwhile counts.
            for held in (self._open, self._discarded, self.loop.failed_tasks, self.cancel.tasks,
                         self.cancel.skipped):
                held.clear()

    def _has_ended(self) -> bool:
        assert self._main
        if self.cancel:
            return not self._open and not self._discarded
        if self.additions.successor is None and not self._main.done():
            return False
        return self._error(self._main) is not None or not self._awaits_forgotten_steps()

    def _awaits_forgotten_steps(self) -> bool:
        """It discards all other operations, so that no background task acts after the return."""
        while self._forgotten and self._forgotten[-1].done():
            self._forgotten.pop()
        if self._forgotten or not self._open:
            return bool(self._forgotten)
        unfinished = [each for each in (*self._open.values(), *self._queued)
                      if not each._is_discarded]
        self._forgotten = [each for each in unfinished
                           if each._target not in WAITS and is_forgotten(each)]
        kept = set(self._forgotten)
        for each in unfinished if kept else ():
            if each not in kept:
                self.discard(each)
        return bool(kept)

    def _error(self, main: asyncio.Task[Any]) -> BaseException | None:
        """Returns what fails a function whose code has ended."""
        if self.cancel:
            if error := self.cancel.error():
                return error
        elif main.done() and self.additions.successor is None:
            if not main.cancelled() and (error := main.exception()):
                return error
            if main.cancelled():
                return WorkflowBug("the function awaits an operation or task that it has "
                                   "cancelled, or that has lost in flow.first: do not await that; "
                                   "to keep a deadline, start a new timer with flow.sleep_until")
        self._unseen_failures = list(filter(unseen_error, self._unseen_failures))
        if self._unseen_failures:
            return never_awaited(self._unseen_failures[0])
        return Failed("cancelled", self.cancel.message) if self.cancel and not self._end else None

    def _suspension(self) -> Json:
        if not self._open and not self._discarded:
            raise WorkflowBug("the function is blocked, but none of its operations is open; "
                              + AWAIT_ONLY_OPERATIONS)
        starts: list[Json] = []
        fields: Json = {"start": starts, "discard": [], "cleans_up": True,
                        "patches": [name for name, is_on in self._patches.items() if is_on]}
        size = 0
        for each in self._new_starts:
            size += each._bytes
            if size > _PORTION_BYTES_MAX and starts and self.sends_portions:
                fields["more"] = True
                break
            starts.append(each._request)
            if each._target in EVENT_WAITS:
                self.warn(self._waits_for_events.warning_for(cast(EventWait, each)))
        del self._new_starts[:len(starts)]
        discards, self._new_discards = self._new_discards, []
        for each in discards:
            if (each._number or 0) >= self.sent:
                self._new_discards.append(each)
            elif each._ending not in FAILURES:
                fields["discard"].append(each._number)
        if self._narrow_waits:
            fields["discard"] += self._widen_waits()
        if self.replies:
            self.memo.put("replies", self.replies.record)
        if self._draws or self.memo.fields:
            self.memo.put("draws", {"count": self._draws, "results": self._results_at_draw}
                          if self._draws else None)
        if self.memo.changes:
            fields["memo"], self.memo.changes = self.memo.changes, {}
        return {"outcome": "suspended", "workflow": fields}

    def _widen_waits(self) -> list[int]:
        """Returns the open waits that lack keys. Each restarts once stepd has discarded it (I20).

        A wait that started sooner could overtake an event which the old one has to return.
        """
        numbers = [each for each in self._narrow_waits if each in self._open
                   and each not in self._discarded and not self._is_widened(each)]
        for number in numbers:
            self.memo.put(f"widened/{number}", True)
        self._narrow_waits = ()
        return numbers

    def _is_widened(self, number: int) -> bool:
        return bool(self.memo.fields and self.memo.fields.get(f"widened/{number}"))

    def _report_failed_tasks(self) -> None:
        tasks, self.loop.failed_tasks = self.loop.failed_tasks, []
        self.failed_tasks += filter(Task.unretrieved_error, tasks)
        self.report_failures(tasks, permanent=False)

    def close(self) -> None:
        """The function's `finally` blocks run, but their operations and logs are ignored."""
        self._is_closed = self.is_replaying = True
        if self._main:
            for each in self._open.values():  # An endless loop may await one again and again.
                Cancel({"operations": 0}, []).detach(each)
            self.loop.close()
            # These would form cycles, which keep the function's data until a full collection.
            self._main, self._waits_for_events = None, Waits()
            self._open.clear()
            self._discarded.clear()
            self.cancel = self._end = self.additions.new_state = None
            self._forgotten, self._unseen_failures = [], []

    def refuse(self, message: str) -> NoReturn:
        self.loop.fail(WorkflowBug(message))

    def accepts(self, what: str) -> bool:
        """Returns False once the function has ended, and refuses a use from outside it."""
        if not self._is_closed and asyncio._get_running_loop() is not self.loop:
            self.refuse(f"{what} is started from outside its function: use a flow only in the "
                        "function that received it, and in that function's tasks")
        return not self._is_closed and not self._end

    def identity(self, field: str) -> str:
        """A field of the call. Code that a rerun has kept sees that of the job it first ran in."""
        for origin in self._origins:
            if self._results <= origin["results"]:
                return str(origin.get(field) or origin["job"])
        return str(getattr(self.call, field))

    def add(self, request: Json, text: bytes, given: Any, id: str | None,
            load: Callable[[Any], _T] | Step[Any, Any]) -> Operation[_T]:
        """Names an operation, and starts it if there is room.

        `text` is the canonical JSON of its arguments, and `given` has their Python values.
        """
        target = target_of(request)
        name = id or self.next_name(target)
        if len(name.encode()) > _NAME_BYTES_MAX:
            self.refuse(f"the name {name[:60]}... has over {_NAME_BYTES_MAX} bytes: pass a shorter "
                        "id to flow.options")
        digest = digest_of(target, None if id else text, request.get("secrets"))
        kind = EventWait if target in EVENT_WAITS or "workflow" in request else Operation
        operation: Operation[_T] = kind(self, {"name": name, "digest": digest, **request}, load)
        if not self.accepts(name) and self._is_closed:
            return operation
        if self.cancel and (target in WAITS or not self.loop.cleans_up()):
            self.cancel.refuse(operation, id or target, self.loop.cleans_up())
            return operation
        operation._bytes = len(text)
        if "compensate" in request:
            operation._bytes += len(canonical(request["compensate"]))
        self.data_bytes += operation._bytes
        if self.lineages is not None:
            self.lineages[name] = getattr(asyncio.current_task(), "lineage", 0)
        if self._record:
            target = self._compare(self._record, operation, given, has_count=not id)
        if id in self._ids:
            self.refuse(f"two operations have the id {id}: give each its own, or none")
        if id:
            self._ids.add(id)
            self.additions.add_to_checksum(id, text)
        else:
            self._counts[target] = self._counts.get(target, 0) + 1
        self._start_or_queue(operation)
        return operation

    @property
    def expected(self) -> Collection[str]:
        """In a replay: the names of the recorded operations that are not started yet, in order."""
        return self._expected

    @property
    def takes_new_operations(self) -> bool:
        return not self.is_replaying or bool(self._has_more and not self._expected)

    def repeat(self, id: str) -> Operation[Any]:
        """Starts the `expected` operation of this id, whatever its step type and arguments are."""
        request = {"step": id, "args": {}, "digest": self._expected[id][1]}
        return self.add(request, b"", {}, id, without_notes)

    def recorded_arguments(self, names: Iterable[str]) -> list[tuple[str, Json]]:
        """Returns these `expected` names with their arguments, as far as stepd has them."""
        assert self._record
        by_number = {self._expected[name][0]: name for name in names}
        try:
            return [(by_number[number], without_notes(args))
                    for number, args in self._record.read(list(by_number))]
        except HistoryUnavailable as error:
            self.loop.fail(error)

    def _compare(self, record: RecordedArguments, operation: Operation[Any], given: Any, *,
                 has_count: bool) -> str:
        """Compares an operation with its record, and returns the type under which that counts."""
        name, request = operation.name, operation._request
        try:
            if operation._target == MULTI_WAIT and self._adopt(
                    record, cast(EventWait, operation), self.next_name("wait.event") if has_count
                    else name.replace(f"{MULTI_WAIT}#", "wait.event#")):
                return "wait.event"
            number, digest = self._expected.get(name, (0, request["digest"]))
            if "#" in name and digest != request["digest"]:
                record.compare(number, request, given, self.memo.defaults)
        except HistoryUnavailable as error:
            self.loop.fail(error)
        return operation._target

    def _adopt(self, record: RecordedArguments, wait: EventWait, name: str) -> bool:
        """Lets a multi-wait stand for the recorded wait of this name, if that has one of its keys.

        Operations are recorded in order, so an earlier one is no wait that the code starts later.
        """
        number, digest = self._expected.get(name, (0, wait._request["digest"]))
        if (digest == wait._request["digest"] or self._queued
                or self._expected.get(wait.name, (number,))[0] < number):
            return False
        if (key := record.single_key(number, wait._request["args"])) is not None:
            wait.name, wait._recorded_key = name, key
            wait._request |= {"name": name, "digest": digest}
        return key is not None

    def _start_or_queue(self, operation: Operation[Any]) -> None:
        if len(self._open) < _OPEN_MAX and not self._end:
            assert not self._queued, "a queued operation starts as soon as there is room"
            self._start(operation)
        else:
            self._queued[operation] = None

    def _start_queued(self) -> None:
        """After the function's end, a clean-up waits until the discarded operations are over."""
        while self._queued and len(self._open) < _OPEN_MAX and not (self._end and self._discarded):
            self._start(self._queued.popitem(last=False)[0])

    def next_name(self, target: str) -> str:
        return f"{target}#{self._counts.get(target, 0) + 1}"

    def discard(self, operation: Operation[Any]) -> None:
        if self._is_closed or operation._is_discarded or operation._ending in FAILURES:
            return
        if self._precedes_cancel(operation):
            return
        if isinstance(operation, EventWait) and operation._ending:
            if operation._is_unread:
                operation._reading.on_result = operation._warn_of_late_read
            elif operation._reading.is_read() and not self.is_replaying:
                self.additions.pending.setdefault("read", []).append(operation._number)
        operation._is_discarded = True
        if operation._number is None:
            self._queued.pop(operation, None)
        else:
            self._discarded[operation._number] = operation
            self._new_discards.append(operation)
            if operation._target in EVENT_WAITS:
                self._waits_for_events.remove(cast(EventWait, operation))

    def _precedes_cancel(self, operation: Operation[Any]) -> bool:
        return bool(self.cancel and operation._number is not None
                    and operation._number < self.cancel.first_number)

    def report_losers(self, losers: Iterable[Operation[Any]], to_timer: bool) -> None:
        """stepd finds out whether they may have left an effect."""
        numbers = [each._number for each in losers if each._number is not None
                   and each._target not in WAITS and not self._precedes_cancel(each)]
        if numbers and not self.is_replaying:
            field = "lost_to_timer" if to_timer else "lost"
            self.additions.pending.setdefault(field, []).extend(numbers)

    async def until_over(self, operation: Operation[Any]) -> None:
        """Waits until stepd has cancelled or undone a discarded operation."""
        if operation._number in self._discarded:
            operation._over = operation._over or self.loop.create_future()
            await asyncio.shield(operation._over)

    def patched(self, name: str) -> bool:
        if name not in self._patches:
            if not isinstance(name, str) or not 0 < len(name.encode()) <= _PATCH_BYTES_MAX:
                self.refuse(f"{name!r} is not the name of a patch: pass a string of 1 to "
                            f"{_PATCH_BYTES_MAX} bytes")
            if not self.is_replaying and sum(self._patches.values()) >= _PATCHES_MAX:
                self.refuse(f"{name} would be patch number {_PATCHES_MAX + 1}: remove the patches "
                            "that no running job needs")
            self._patches[name] = not self.is_replaying
        self._missed_patches.pop(name, None)
        return self._patches[name]

    def reply(self, id: Any, value: Any, *, is_error: bool) -> None:
        """Raises ValueError for a bug of the function."""
        if self.is_replaying and not self.replies:
            return
        data = reply_data(id, value)
        if self.replies and not self.cancel:
            self.replies.add(id, data, self._results, is_error=is_error)
        if not self.is_replaying:
            self.additions.reply(id, data, "error_replies" if is_error else "replies")

    def commit(self) -> None:
        self.additions.commit(self._results)
        if self.replies:
            self.replies.uncommitted.clear()

    def should_continue(self) -> bool:
        if self.replies:
            self.replies.is_loop = True
        return self._holds("should_continue", from_now=self._is_long and not self.cancel)

    def _holds(self, name: str, *, from_now: bool) -> bool:
        """The memo has the count of results from which a fact holds, also in a replay."""
        first = self.memo.fields.get(name)
        if first is not None and first <= self._results:
            return True
        if not from_now or self.is_replaying:
            return False
        self.memo.put(name, self._results)
        return True

    def draw(self) -> bytes:
        """The next 32 random bytes."""
        self._draws += 1
        self._results_at_draw = self._results
        return hashlib.sha256(f"{self.identity('idempotency_key')}/{self._draws}".encode()).digest()

    def _begin_as_recorded(self, turn: Json) -> None:
        """A history does not name its version, so one that does not fit is tried as of 1.0."""
        if not turn["operations"]:
            return self._begin(turn)
        saved = pickle.dumps(turn)  # The function may change its results.
        try:
            self._begin(turn)
        except Exception as error:
            if not self._has_converted or self.is_muted or isinstance(error, HistoryUnavailable):
                raise
            self.close()
            self.has_plain_results = True
            try:
                self._begin(pickle.loads(saved))
            except HistoryUnavailable:
                raise
            except Exception:
                raise error from error.__cause__
            self.call.log.warning(
                "%s fits its history only with results as plain JSON, as version 1.0 gave them, so "
                "this job keeps those (%s). New jobs get the annotated types: adapt the function, "
                "or annotate its steps' results as Any", self.call.step_type, error)

    def _begin(self, turn: Json) -> None:
        def start_main() -> None:
            self._main = self.loop.start_main(self._function(self))

        self._reset(turn)
        if not self._started:
            return self._run(start_main)
        self._record = record = RecordedArguments(turn, self.ask_arguments)
        self.is_replaying = self.memo.is_replaying = True
        try:
            self._replay_history(turn, start_main)
        except (WorkflowChanged, HistoryUnavailable):
            raise
        except Exception:  # The result of other arguments may have caused it.
            require_accepted(record.changes, self._accepted)
            raise
        require_accepted(record.changes, self._accepted,
                         self.replies.take_change(is_last=False) if self.replies else None)
        for number, each in self._open.items():
            if each._target == MULTI_WAIT and "#" not in each.name and number < self.sent:
                record.compare_keys(number, each._request["args"])
        self._narrow_waits = list(dict.fromkeys(record.narrow))
        self.is_replaying = self.memo.is_replaying = False
        self._record = None

    def _replay_history(self, turn: Json, start_main: Callable[[], None]) -> None:
        recorded, results = turn["history"]["operations"], turn["history"]["results"]
        begin, first = start_main, 0
        if cancel := turn.get("cancel"):
            first, self._has_more = cancel["operations"], cancel.get("more")
            self._replay_part(begin, recorded[:first], 0, results[:cancel["after"]])
            # The results that stepd has withheld may include a failure.
            self._check_end_of_history(recorded[:first], 0, results + [
                {"operation": number, "state": "failed"} for number in self._discarded])
            begin, results = lambda: self._raise_cancel(cancel), results[cancel["after"]:]
            self._has_more = turn.get("more")
        if len(recorded) > first:
            self._replay_part(begin, recorded, first, results)
            self._check_end_of_history(recorded, first, results + turn["results"])
        self._check_draws()
        self._report_failed_tasks()

    def _replay_part(self, begin: Callable[[], None], recorded: list[Json], first: int,
                     results: list[Json]) -> None:
        """Replays the operations from the number `first` on: those before or after a cancel."""
        self._expected = {each["name"]: (number, each["digest"])
                          for number, each in enumerate(recorded[first:], first)}
        self._run(begin)
        for result in results:
            number = result["operation"]
            name = recorded[number]["name"]
            self._require_unfinished(name)
            if name in self._expected:
                self._changed(f"has {self._waits()}", f"the result of {name} next")
            if number not in self._open and number not in self._discarded:
                self._changed(f"keeps {name}", "discarded it")
            self._check_draws()
            self._run(self._hand_over, result)

    def _check_draws(self) -> None:
        """One draw more or less would shift all later ones."""
        draws = self.memo.fields.get("draws")
        if draws and draws["results"] == self._results and draws["count"] != self._draws:
            self._changed(f"has {self._draws} calls of flow.random and flow.uuid",
                          str(draws["count"]))

    def _check_end_of_history(self, recorded: list[Json], first: int, results: list[Json]) -> None:
        waiting = [each.name for each in (*self._open.values(), *self._discarded.values())]
        self._require_unfinished([*self._expected, *waiting, recorded[-1]["name"]][0])
        if self._expected:
            self._changed(f"has {self._waits()}", f"also {next(iter(self._expected))}")
        discards = {each._number for each in self._new_discards}
        discards.update(number for number, each in enumerate(recorded)
                        if each.get("discarded") and self._is_widened(number))
        self._new_discards = [each for each in self._new_discards
                              if (each._number or 0) >= len(recorded)]
        # An operation may have failed before stepd could discard it.
        failed = {each["operation"] for each in results if each["state"] in FAILURES}
        for number, each in enumerate(recorded[first:], first):
            if number not in failed and bool(each.get("discarded")) != (number in discards):
                self._changed(f"{'discards' if number in discards else 'keeps'} {each['name']}",
                              f"{'kept' if number in discards else 'discarded'} it")

    def _require_unfinished(self, name: str) -> None:
        assert self._main
        if self._has_ended():
            outcome = self._last_answer(self._main)
            self._changed("returns" if outcome["outcome"] == "succeeded"
                          else f"fails with {outcome['code']}", f"gone on with {name}")

    def _waits(self) -> str:
        names = [each.name for each in self._open.values()]
        return f"started {', '.join(names[:3]) or 'nothing'}{' and more' if names[3:] else ''}"

    def _changed(self, code: str, history: str) -> NoReturn:
        self.loop.fail(WorkflowChanged(
            f"{self.call.step_type} {code}, but its history has {history}"))

    def _start(self, operation: Operation[Any]) -> None:
        if not self.takes_new_operations:
            operation._number = self._recorded_number(operation)
        else:
            operation._number = self._started
            self._started += 1
            self._new_starts.append(operation)
        self._open[operation._number] = operation
        if operation._target in EVENT_WAITS:
            wait = cast(EventWait, operation)
            wait._started_after, wait._started_at_ms = self._results, self.now_ms
            self._waits_for_events.add(wait)

    def _recorded_number(self, operation: Operation[Any]) -> int:
        if operation.name not in self._expected:
            self._changed(f"starts {operation.name}",
                          f"{next(iter(self._expected), 'no further operation')} there")
        number, digest = self._expected.pop(operation.name)
        if digest != operation._request["digest"] and "#" not in operation.name:
            self._changed(f"starts {operation.name}", f"{operation.name} with another type")
        return number

    def _hand_over(self, result: Json) -> None:
        number, state = result["operation"], result["state"]
        self.now_ms = result["at_ms"]
        self._results += 1
        if state == "returned":  # A rerun has started this wait again.
            return
        operation = self._open.pop(number, None) or self._discarded.get(number)
        if operation and operation._target in EVENT_WAITS and not operation._is_discarded:
            if not (result := self._screened(cast(EventWait, operation), result)):
                return
        if operation and state == "cancelled" and not (operation._is_discarded
                                                       or self.is_replaying):
            self.loop.fail(BlockTimedOut(
                f"{operation.name} did not succeed before the timeout of an enclosing block",
                "raise that timeout if the function needs more time"))
        if operation is None or state in ("cancelled", "undone") and not operation._is_discarded:
            self._changed(f"keeps {operation.name if operation else f'operation {number}'}",
                          "discarded it")
        operation._ending, operation._place = state, operation._place or self._results
        if (step := operation._target) in WAITS:
            if isinstance(operation, EventWait):
                if self.loop.has_races:
                    operation._followers = followers_of(operation)
                self._waits_for_events.settled.append(operation)
            output = result.get("output")
            operation._is_timer = step not in EVENT_WAITS or (
                isinstance(output, dict) and bool(output.get("timed_out")))
        if self._queued:
            self._start_queued()
        if operation._is_discarded:
            if state != "succeeded":
                del self._discarded[number]
                if operation._over:
                    operation._over.set_result(None)
        elif state == "succeeded":
            operation.set_result(self._output(operation, result.get("output")))
        else:
            if step not in WAITS and is_forgotten(operation):
                operation._followers = followers_of(operation)
                self._unseen_failures.append(operation)
            operation.set_exception(error_of(operation, result))

    def _screened(self, wait: EventWait, result: Json) -> Json:
        """Returns the result as the function gets it. It is empty if the wait goes on."""
        number, has_succeeded = result["operation"], result["state"] == "succeeded"
        if self._is_widened(number) and result["state"] not in FAILURES:
            if has_succeeded:  # stepd returns its events, and gives it a second result.
                self._open[number] = wait
            else:
                self._wait_again(wait, {})
            return {}
        is_typed = isinstance(wait._load, TypedLoad)
        if not has_succeeded or not (self.replies or is_typed or wait._recorded_key
                                     or f"set_aside/{number}" in self.memo.fields):
            return result
        taken = events_in(result.get("output"),
                          wait._recorded_key or wait._request["args"].get("key"))
        events = self._fitting_events(wait, taken)
        if taken and not events:
            self._wait_again(wait, {"replaces": number})
            return {}
        if self.replies:
            self.replies.take(events)
        if wait._target != MULTI_WAIT:
            return result
        return result | {"output": {"timed_out": not events, "events": events}}

    def _fitting_events(self, wait: EventWait, events: list[Json]) -> list[Json]:
        """An event that misses its type is a bug, until a retry sets it aside (H14)."""
        field = f"set_aside/{wait._number}"
        aside = self.memo.fields.get(field) or []
        events = [each for each in events if each["id"] not in aside]
        if not isinstance(wait._load, TypedLoad) or not (misfits := wait._load.misfits(events)):
            return events
        id, problem = next(iter(misfits.items()))
        fact = f"the event {id} does not fit the type of {wait.name} ({problem})"
        if self.is_replaying:
            self.loop.fail(WorkflowChanged(f"{fact}, but has been handled"))
        # A retry names one wait. It has got as far as that one only by accepting the earlier ones.
        if not any(f"event {each.name}" in self._accepted for each in (wait, *self._open.values())):
            error = MistypedEvent(f"{fact}: correct the type, or set the event aside with stepctl "
                                  "job retry")
            error._details = {"event": wait.name}
            self.loop.fail(error)
        self.memo.put(field, [*aside, *misfits])
        for id, problem in misfits.items():
            message = f"the event {id} is set aside, because it does not fit its type: {problem}"
            self.additions.refuse([id], "bad_event", message)
            self.warn(message)
        return [each for each in events if each["id"] not in misfits]

    def _wait_again(self, wait: EventWait, fields: Json) -> None:
        """Starts a wait that is over again, with the rest of its timeout."""
        args = wait._request["args"].copy()
        if "timeout" in args:
            end_ms = wait._started_at_ms + round(seconds_of(args["timeout"]) * 1000)
            args["timeout"] = f"{max(end_ms - self.now_ms, 1)}ms"
        wait.name, wait._recorded_key = f"{wait._target}#after-{wait._number}", None
        wait._request.pop("replaces", None)
        wait._request = wait._request | fields | {
            "name": wait.name, "args": args,
            "digest": digest_of(wait._target, canonical(args), None)}
        if self._record:
            self._compare(self._record, wait, args, has_count=False)
        self._start(wait)

    def _output(self, operation: Operation[Any], output: Any) -> Any:
        step = operation._load
        try:
            if not isinstance(step, Step):
                return step(output)
            is_map = "map" in operation._request
            if step._output.schema == {"type": "null"}:
                # It takes any result, because an operator cannot give it null.
                return [None] * len(operation._request["args"]["items"]) if is_map else None
            if not step._has_basic_output and not is_map:  # Version 1.0 left it as plain JSON.
                self._has_converted = True
                if self.has_plain_results:
                    return without_notes(output)
            trip = step._outputs_trip if is_map else step._output_trip
            if not trip.has_fields:
                return trip.load(output)
            return self.memo.keep_defaults(
                f"defaults/{operation._number}", trip.load(output), output, trip.load, {},
                self.warner(f"the result of {operation.name}"))
        except ValueError as error:
            self.refuse(f"the result of {operation.name} does not fit its type" + (
                f": {error}" if isinstance(error, RenamedField)
                else f" ({error}): correct the step's return annotation"))

    def _last_answer(self, main: asyncio.Task[Any]) -> Json:
        fields: Json = {"discard": sorted({*self._open, *self._discarded})}
        if error := self._error(main):
            answer = answer_for_failure(error)
            if not self._end or self._end["outcome"] == "succeeded":
                return answer | {"workflow": answer.get("workflow", {}) | fields}
            self.warn_unless_replaying(f"the clean-up of a task has failed too: {error}")
        if self._end:
            for name in self.cancel.skipped if self.cancel else ():
                self.warn_unless_replaying(f"a task has lost {name} to the function's end: a "
                                           "clean-up can run steps in finally, but cannot wait")
            return self._end
        for each in () if self.is_replaying else (*self._open.values(), *self._queued):
            if each._target == SUBMIT and not each._is_discarded:
                message = f"{self.call.step_type} has returned before {each.name} ended: await " \
                          "flow.submit, or its job may never exist"
                if each._number is None or each._number >= self.sent:
                    raise WorkflowBug(message)
                self.warn(message)
        dropped = [each.name for each in (*self._new_starts, *self._queued)
                   if not each._is_discarded and each._target not in WAITS]
        if dropped and not self.is_replaying and not self.is_muted:
            self.call.log.warning("%s has returned before %s started, so that is dropped: await it",
                                  self.call.step_type, ", ".join(dropped[:10]))
        if self._discarded:
            fields["cancelled"] = list(self._discarded)
        self.report_failures(self.failed_tasks, permanent=True)
        if (successor := self.additions.successor) is not None:
            return {"outcome": "succeeded", "output": successor,
                    "workflow": fields | {"continue": True}}
        if self.additions.new_state:
            state, cleared = self.additions.new_state(), self.additions.cleared_state
            if cleared not in (None, state):
                raise WorkflowBug("the method changes its state after flow.clear_state: remove the "
                                  "change or the call")
            for call in self.loop.method_calls:
                if inspect.getcoroutinestate(call) == inspect.CORO_CREATED:
                    raise WorkflowBug(f"{call.__qualname__} is called, but never runs: await it")
            fields |= {"state": state if cleared is None else None, "sends": self.additions.sends}
        return {"outcome": "succeeded", "output": main.result(), "workflow": fields}
