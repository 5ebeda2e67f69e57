"""Keeps track of a function's waits for events, so that a lost one swallows no event."""

import asyncio
import functools
from typing import Any

from ._flow_arguments import event_keys
from ._flow_awaiting import followers_of, is_abandoned, is_awaited, is_raced
from ._flow_loop import Relay
from ._flow_operation import EventWait


class Waits:
    """The waits for events of one run that are open, or whose events may be unread."""

    def __init__(self) -> None:
        self._by_key: dict[str, dict[EventWait, None]] = {}
        self._reported: set[str] = set()
        self.settled: list[EventWait] = []
        #: The retired waits that the code may be awaiting again.
        self._touched: dict[EventWait, None] = {}

    def add(self, wait: EventWait) -> None:
        for key in _keys_of(wait):
            self._by_key.setdefault(key, {})[wait] = None

    def remove(self, wait: EventWait) -> None:
        for key in _keys_of(wait):
            waits = self._by_key.get(key, {})
            waits.pop(wait, None)
            if not waits:
                self._by_key.pop(key, None)

    def keep_unread(self) -> list[int | None]:
        """Returns the numbers of the settled waits with unread events, and forgets the others."""
        if not self.settled:
            return []
        waits, self.settled = self.settled, []
        for wait in waits:
            if wait._is_unread:
                self.settled.append(wait)
            else:
                self.remove(wait)
        return [wait._number for wait in self.settled]

    def lost(self) -> list[EventWait]:
        """Returns the losers of races that keep an event from a wait which the code awaits."""
        found: list[EventWait] = []
        for waits in [list(each) for each in self._by_key.values() if len(each) > 1]:
            losers = []
            for wait in waits:
                if wait._ending and not wait._is_unread:
                    self.remove(wait)
                elif is_raced(wait) and not is_awaited(wait):
                    losers.append(wait)
            if losers and any(not each._ending and is_awaited(each) for each in waits):
                found += losers
        return list(dict.fromkeys(found))

    def retire(self, wait: EventWait) -> EventWait:
        """Makes a lost wait pending and unstarted, and returns what is discarded in its place."""
        followers = followers_of(wait)
        if wait._ending:
            if not all(isinstance(each, Relay) for each in followers):
                return wait  # `gather` and `as_completed` cannot take a result back.
            self.settled.remove(wait)
            for future in [*followers, wait]:
                future.__class__ = _pending_type(future.__class__)
                future._state = "PENDING"
                setattr(future, "_callbacks", [])
            for task in followers:
                wait.add_done_callback(task.copy_outcome)
        self.remove(wait)
        stand_in = EventWait(wait._replay, wait._request, wait._load)
        stand_in._number, stand_in._ending = wait._number, wait._ending
        wait._number, wait._ending, wait._place = None, "", 0
        wait._reading.on_wait = functools.partial(self._touched.setdefault, wait)
        self._touched[wait] = None
        return stand_in

    def awaited_again(self) -> list[EventWait]:
        """Returns the retired waits that must start anew."""
        found = []
        for wait in list(self._touched):
            if wait._number is not None or wait.done():
                del self._touched[wait]
            elif is_awaited(wait):
                found.append(wait)
                del self._touched[wait]
                wait._reading.on_wait = lambda: None
            elif all(isinstance(each, Relay) for each in followers_of(wait)):
                del self._touched[wait]  # Only these report when the code awaits them.
        return found

    def warning_for(self, wait: EventWait) -> str | None:
        """Says, once for each key, that an older wait will keep the event from this one."""
        for key in _keys_of(wait):
            oldest = next(iter(self._by_key.get(key, ())), wait)
            if (oldest._started_after < wait._started_after and key not in self._reported
                    and not wait._is_discarded and is_awaited(wait)
                    and (is_abandoned(oldest) or not is_awaited(oldest))):
                self._reported.add(key)
                fact = ("holds one that is unread" if oldest._ending
                        else "is still open and will take it")
                return (f'{wait.name} waits for the event "{key}", but {oldest.name} {fact}: '
                        "await the older wait, or cancel it or its task")
        return None


def _keys_of(wait: EventWait) -> list[str]:
    return list(map(str, event_keys(wait._request["args"])))


@functools.cache
def _pending_type(kind: type) -> type:
    """A future of C cannot become pending again, so those methods are replaced with Python's."""
    if hasattr(kind, "_Future__schedule_callbacks"):
        return kind
    methods: dict[str, Any] = {
        name: value for name, value in vars(getattr(asyncio.futures, "_PyFuture")).items()
        if name == "__await__" or not name.endswith("__") and name != "_loop"}
    base = asyncio.Task if issubclass(kind, asyncio.Task) else asyncio.Future
    return type(kind.__name__, (kind, type("Pending", (base,), methods | {"_callbacks": None})), {})
