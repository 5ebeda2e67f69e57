"""The events that a workflow function gets, and the arguments of a wait for several of them."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from ._flow_defaults import Memo
from ._round_trip import RoundTrip
from ._steps_types import Forms
from ._transport import Json
from ._values import literal

_Data = TypeVar("_Data", covariant=True)
_KEYS_MAX = 100
_LIMIT_MAX = 1000
_KEY_BYTES_MAX = 200
_KEY = re.compile(r"[^\x00-\x1f\x7f\ud800-\udfff]+")


@dataclass(frozen=True)
class Event:
    id: str
    data: Any


# Event has no key, because that would change the digest of an operation that takes an event.
@dataclass(frozen=True)
class KeyedEvent(Event):
    """An event from `flow.events`, or from `flow.event` with a list of keys."""

    key: str


@dataclass(frozen=True)
class TypedEvent(KeyedEvent, Generic[_Data]):
    """An event from a wait with a `type`."""

    data: _Data


class TypedLoad:
    """Converts the output of a wait with a `type`. `load` converts that of the same wait without.

    Raises TypeError if a type has no JSON form.
    """

    def __init__(self, load: Callable[[Any], Any], kind: Any, keys: list[str], memo: Memo) -> None:
        def trip_of(kind: Any) -> RoundTrip:
            memo.expect(trip := RoundTrip(kind, Forms().of(kind).load))
            return trip

        self._load, self._first_key, self._memo = load, keys[0], memo
        if isinstance(kind, Mapping):
            self._trips = {literal(key): trip_of(each) for key, each in kind.items()}
        else:
            self._trips = dict.fromkeys(keys, trip_of(kind))

    def __call__(self, output: Json) -> Any:
        found = self._load(output)
        if isinstance(found, list):
            return list(map(self._typed, found))
        return found and self._typed(found)

    def misfits(self, events: list[Json]) -> dict[str, str]:
        """Returns what is wrong with each event that misses its type, by id."""
        found = {}
        for event in events:
            try:
                if trip := self._trips.get(event["key"]):
                    trip.load(event["data"])
            except Exception as error:  # A validator may raise anything.
                found[event["id"]] = str(error)[:1000]
        return found

    def _typed(self, event: Event) -> TypedEvent[Any]:
        key = getattr(event, "key", self._first_key)
        data = self._trips[key].load(event.data) if key in self._trips else event.data
        self._memo.refuse_renamed(data, event.data, None)
        return TypedEvent(event.id, data, key)


def events_in(output: Any, key: Any) -> list[Json]:
    """Returns the events in the output of either type of wait. `key` is that of a single wait."""
    if not isinstance(output, dict) or output.get("timed_out"):
        return []
    return list(output.get("events",
                           [{"id": output.get("id", ""), "key": key, "data": output.get("data")}]))


def event_of(output: Json) -> Event | None:
    return None if output.get("timed_out") else Event(output.get("id", ""), output.get("data"))


def events_of(output: Json) -> list[KeyedEvent]:
    return [KeyedEvent(each["id"], each["data"], each["key"]) for each in output["events"]]


def first_event_of(output: Json) -> KeyedEvent | None:
    return next(iter(events_of(output)), None)


def _is_key(key: object) -> bool:
    return (isinstance(key, str) and bool(_KEY.fullmatch(key))
            and len(key.encode()) <= _KEY_BYTES_MAX)


def multi_wait_arguments(keys: str | Sequence[str], limit: int) -> Json:
    """Raises ValueError for what stepd would refuse."""
    keys = [keys] if isinstance(keys, str) else keys
    if not (isinstance(keys, Sequence) and 0 < len(keys) <= _KEYS_MAX and all(map(_is_key, keys))):
        raise ValueError(f"the keys are unusable: pass a list of 1 to {_KEYS_MAX} strings of 1 to "
                         f"{_KEY_BYTES_MAX} bytes without control characters")
    if type(limit) is not int or not 0 < limit <= _LIMIT_MAX:
        raise ValueError(f"the limit is {limit!r}: pass a whole number from 1 to {_LIMIT_MAX}")
    return {"keys": list(keys), "limit": limit}
