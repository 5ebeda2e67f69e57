"""The arguments and options of an operation, as docs/reference/workflow-protocol.md has them."""

import copy
import datetime
import functools
import hashlib
import json
import math
from collections.abc import Callable, Mapping
from typing import Any

from ._steps_schema import SCALARS
from ._transport import Json, duration
from ._values import literal

#: A number is in seconds, and a string is as in the job format: "1h 30m".
Duration = datetime.timedelta | float | str

SUBMIT = "stepd.submit"
SEND = "stepd.send"
CALL = "stepd.call"
MULTI_WAIT = "stepd.events"
EVENT_WAITS = "wait.event", MULTI_WAIT
WAITS = "wait.sleep", "wait.until", *EVENT_WAITS
_DURATION = SCALARS[datetime.timedelta]
_CANONICAL = json.JSONEncoder(sort_keys=True, ensure_ascii=False, separators=(",", ":"),
                              check_circular=False)
_RETRY_FIELDS = ("attempts_max", "initial", "max", "initial_ms", "max_ms", "multiplier", "jitter")


def canonical(data: Any) -> bytes:
    """Raises ValueError for a string that is not Unicode."""
    return _CANONICAL.encode(data).encode()


_canonical_target = functools.lru_cache(maxsize=1024)(canonical)


def digest_of(target: str, args: bytes | None, secrets: Mapping[str, str] | None) -> str:
    """`args` is their canonical JSON, or None for an operation with an id."""
    content = _canonical_target(target) if args is None else b",".join(
        (_canonical_target(target), args, canonical(secrets) if secrets else b"{}"))
    return hashlib.sha256(b"[%b]" % content).hexdigest()[:16]


def with_secrets(args: Any, secrets: Mapping[str, str],
                 value_of: Callable[[str], Any] = lambda name: {"$secret": name}) -> Any:
    """A copy that has a value at the pointer of each secret."""
    args = copy.deepcopy(args)
    for pointer, name in secrets.items():
        holder: Any = {"": args}
        for part in pointer.split("/"):
            parent = holder
            place: Any = (int(part) if isinstance(parent, list)
                          else part.replace("~1", "/").replace("~0", "~"))
            holder = parent[place]
        parent[place] = value_of(name)
    return args


def instant_text(time: datetime.datetime) -> str:
    """It rounds up to a millisecond. Raises ValueError."""
    if not isinstance(time, datetime.datetime) or time.utcoffset() is None:
        raise ValueError(f"{time!r} is not a time with a zone: pass a datetime that has tzinfo")
    rounded = time.astimezone(datetime.UTC) + datetime.timedelta(microseconds=999)
    return rounded.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def seconds_of(length: Duration) -> float:
    """Raises ValueError."""
    found = _DURATION.load(length) if isinstance(length, str) else length
    if isinstance(found, datetime.timedelta):
        return found.total_seconds()
    if not isinstance(found, (int, float)) or not math.isfinite(found):
        raise ValueError(f"{length!r} is not a duration: pass a timedelta, seconds or \"1h 30m\"")
    return found


def duration_text(length: Duration) -> str:
    """A time that has passed already, as in `deadline - flow.now()`, counts as zero."""
    return duration(max(0, seconds_of(length)))


def target_of(request: Json) -> str:
    """What an operation is named after: its step type or workflow, or "map" and that."""
    target: str = request.get("step") or request["workflow"]
    return f"map {target}" if "map" in request else target


def event_keys(args: Json) -> list[Any]:
    """The keys in the arguments of either type of wait for events."""
    return list(args.get("keys") or [args.get("key")])


def retry_policy(retry: Mapping[str, Any]) -> Json:
    """It takes the fields of the job format, and those of the decorator `step`."""
    policy: Json = {}
    for name, value in retry.items():
        if name not in _RETRY_FIELDS:
            raise ValueError(f"retry has no field {name}; use {', '.join(_RETRY_FIELDS)}")
        if name.endswith("_ms"):
            name, value = name.removesuffix("_ms"), f"{value}ms"
        policy[name] = duration_text(value) if name in ("initial", "max") else literal(value)
    return policy
