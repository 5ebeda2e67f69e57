"""The events that a workflow function gets, and the arguments of a wait for several of them."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from ._transport import Json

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
