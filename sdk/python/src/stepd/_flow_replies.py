"""Follows the events and replies of an instance's function, so that none is undone or lost."""

import asyncio
import hashlib
import inspect
from collections.abc import Collection, Iterable, Iterator
from typing import Any

from ._flow_arguments import EVENT_WAITS, WAITS, canonical, event_keys
from ._flow_awaiting import is_awaited
from ._flow_events import Event
from ._flow_operation import Operation
from ._transport import Json


class Replies:
    """Those of one run. `recorded` is the `record` that the memo has of the earlier runs."""

    #: The function has parameters or reads `should_continue`, so it serves many requests.
    is_loop = False

    def __init__(self, recorded: Json | None) -> None:
        self._recorded = recorded
        #: It has the digest of the replies, and the count of results at the last one.
        self.record: Json | None = None
        self._sum = 0
        self._is_changed = False
        self._answered: set[str] = set()
        #: It has the key of each event without a reply, by id.
        self._unanswered: dict[str, str] = {}
        #: These keys have been answered with a value since the last commit.
        self.uncommitted: set[str] = set()

    def take(self, events: Iterable[Json]) -> None:
        self._unanswered.update((each["id"], each["key"]) for each in events
                                if each["id"] not in self._answered)

    def add(self, id: str, data: Any, results: int, *, is_error: bool) -> None:
        """Only the first reply to an event counts, and of an error only its code (I19)."""
        if id in self._answered:
            return
        self._answered.add(id)
        if (key := self._unanswered.pop(id, None)) is not None and not is_error:
            self.uncommitted.add(key)
        content = canonical([id, is_error, data["code"] if is_error else data])
        self._sum = (self._sum + int.from_bytes(hashlib.sha256(content).digest()[:8])) % 2**64
        self.record = {"results": results, "digest": f"{self._sum:016x}"}

    def compare(self, results: int) -> None:
        """The function is blocked after this many results."""
        if self._recorded and self._recorded["results"] == results:
            self._is_changed = self._recorded["digest"] != f"{self._sum:016x}"

    def take_change(self, *, is_last: bool) -> str | None:
        """Returns a name for the recorded replies, once, if this run has given others.

        The name leaves out the new replies, so an operator can also accept those that vary.
        """
        change = self._recorded["digest"][:8] if self._recorded and self._is_changed else None
        if change or is_last:
            self._recorded = None
        return change

    def is_between_requests(self, operations: Collection[Operation[Any]]) -> bool:
        """Whether the open operations are waits, one of them for a key that was answered (I18)."""
        return all(each._target in WAITS for each in operations) and any(
            _waits_for(each, self.uncommitted) and is_awaited(each) for each in operations)

    def interrupted(self, tasks: Iterable[asyncio.Task[Any]], successor: Json) -> list[str]:
        """Returns the events without a reply that these tasks hold, and the successor lacks."""
        held = {id for task in tasks for id in self._held_by(task)}
        passed_on = canonical(successor)
        return [id for id in self._unanswered if id in held and canonical(id) not in passed_on]

    def _held_by(self, task: asyncio.Task[Any]) -> Iterator[str]:
        """A task that awaits its next event or item has only the last one left in a variable."""
        frames, inner = [], task.get_coro()
        while inspect.iscoroutine(inner) and inner.cr_frame:
            frames.append(inner.cr_frame)
            inner = inner.cr_await
        own = [each for each in frames
               if each.f_globals.get("__package__") not in ("asyncio", __package__)]
        awaited = [getattr(task, "_fut_waiter")]
        for frame in frames[len(own):]:
            if frame is frames[len(own)] and frame.f_code is asyncio.Queue.get.__code__:
                return
            awaited += frame.f_locals.get("operations") or frame.f_locals.get("fs") or ()
        for frame in own:
            for name, value in frame.f_locals.items():
                is_batch = isinstance(value, (list, tuple)) and name not in frame.f_code.co_freevars
                items = value if is_batch else getattr(value, "_queue") if isinstance(
                    value, asyncio.Queue) else [value]
                for id in (each.id if isinstance(each, Event) else each for each in items):
                    if isinstance(id, str) and id in self._unanswered and not any(
                            _waits_for(each, {self._unanswered[id]}) for each in awaited):
                        yield id


def _waits_for(future: object, keys: set[str]) -> bool:
    return (isinstance(future, Operation) and future._target in EVENT_WAITS
            and not future._is_discarded
            and not keys.isdisjoint(map(str, event_keys(future._request["args"]))))
