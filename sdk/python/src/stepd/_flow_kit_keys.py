"""Finds the operations whose idempotency keys would change after a restore (H6).

The function runs again with its recorded results, in another order and at other times. No step is
called. An operation counts as the same work if it has the same place in the same task.
"""

import contextlib
import copy
from collections import Counter, deque
from dataclasses import dataclass, field

from ._flow_arguments import WAITS, target_of
from ._flow_replay import Replay
from ._transport import Json

_DELAY_MS = 90_061_001  # Each field of a time changes, from the day down.


@dataclass
class _Work:
    name: str
    digest: str
    place: tuple[int, str, int]
    #: What stepd derives the idempotency key from.
    key: str
    results: list[Json] = field(default_factory=list)
    is_discarded: bool = False


class Keys:
    """Names the keys of one run's operations as stepd does."""

    def __init__(self, replay: Replay) -> None:
        self.works: list[_Work] = []
        self.is_ordered = True
        #: The numbers of the operations that are not over.
        self.open: dict[int, None] = {}
        self._lineages: dict[str, int] = {}
        self._counts: Counter[object] = Counter()
        replay.lineages = self._lineages

    def take_answer(self, answer: Json) -> None:
        for request in answer["start"]:
            name, digest = request["name"], request["digest"]
            task = self._lineages[name], target_of(request)
            key = (f"id:{name}" if "#" not in name else str(len(self.works)) if self.is_ordered
                   else f"digest:{digest}:{self._count(digest)}")
            self.open[len(self.works)] = None
            self.works.append(_Work(name, digest if "#" in name else name,
                                    (*task, self._count(task)), key))
        for number in answer["discard"]:
            self.works[number].is_discarded = True
            self.open[number] = None

    def take_result(self, result: Json) -> None:
        work = self.works[result["operation"]]
        work.results.append(result)
        self.is_ordered &= len(self.open) < 2
        if result["state"] != "succeeded" or not work.is_discarded:
            self.open.pop(result["operation"], None)

    def _count(self, what: object) -> int:
        self._counts[what] += 1
        return self._counts[what]


def _run_reversed(first: Keys, second: Keys, replay: Replay, turn: Json) -> None:
    """Always ends the open operation that ended last in the first run. Losers stay losers."""
    by_place = {work.place: work for work in first.works}
    by_digest: dict[str, deque[_Work]] = {}
    for work in first.works:
        by_digest.setdefault(work.digest, deque()).append(work)
    ready: dict[int, Json] = {}
    at_ms = turn["started_at_ms"]
    while (answer := replay.turn(replay.call, turn))["outcome"] == "suspended":
        known = len(second.works)
        second.take_answer(answer["workflow"])
        for number, work in enumerate(second.works[known:], known):
            alike = by_digest.get(work.digest)
            twin = alike.popleft() if alike else by_place.get(work.place)
            if twin and twin.results and not twin.is_discarded:
                ready[number] = twin.results[0]
        for number in answer["workflow"]["discard"]:
            ready[number] = {"state": "undone" if second.works[number].results else "cancelled",
                             "at_ms": 0}
        if not ready:
            return
        number = max(ready, key=lambda each: (ready[each]["at_ms"], each))
        at_ms = max(at_ms + 1, ready[number]["at_ms"] + _DELAY_MS)
        result = copy.deepcopy(ready.pop(number)) | {"operation": number, "at_ms": at_ms}
        second.take_result(result)
        turn = turn | {"results": [result]}


def unstable_keys(first: Keys, replay: Replay, turn: Json) -> list[str]:
    """Returns the operations' names. `replay` is a new run, and `turn` its first turn."""
    second = Keys(replay)
    # The recorded results may make no sense in this order. What has started until then counts.
    with contextlib.closing(replay), contextlib.suppress(Exception):
        _run_reversed(first, second, replay,
                      turn | {"started_at_ms": turn["started_at_ms"] + _DELAY_MS})
    before, after = ({work.key for work in run.works} for run in (first, second))
    moved = {work.place for work in second.works if work.key not in before}
    return [work.name for work in first.works if work.place in moved and work.key not in after
            and "#" in work.name and work.place[1] not in WAITS]
