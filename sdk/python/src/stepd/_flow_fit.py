"""Decides whether an operation's arguments fit their record although the digests differ (H3)."""

import contextlib
import datetime
import enum
import os
from collections.abc import Callable, Container, Iterable, Iterator
from typing import Any

from ._flow_arguments import MULTI_WAIT, canonical, digest_of, event_keys, target_of, with_secrets
from ._flow_changes import Change, change_of, covers
from ._steps_models import may_order_sets
from ._transport import Json
from ._value_notes import without_notes
from ._value_parts import Field, fields_in, parts, unwrapped

_ASKED_MAX = 200
_HASHES_VARY = os.environ.get("PYTHONHASHSEED", "") in ("", "random")


class HistoryUnavailable(Exception):
    """stepd cannot read the record now. The turn is repeated."""


class JobArguments(dict[str, Any]):
    """The JSON of a function's arguments in a job, with the values that it was made from."""

    given: Json


def _typed(value: Any) -> Any:
    return value.given if isinstance(value, JobArguments) else unwrapped(value)


def _hash_varies(item: Any) -> bool:
    if isinstance(item, tuple):
        return any(map(_hash_varies, item))
    return (isinstance(item, (str, bytes, enum.Enum, datetime.date))
            and not isinstance(item, (int, float)) and not getattr(item, "tzinfo", None))


def sort_sets(value: Any, data: Any) -> None:
    """Sorts those sets in `data` whose order, and with it the digest, differs between processes."""
    value = _typed(value)
    if _HASHES_VARY and type(value) in (set, frozenset) and isinstance(data, list):
        if any(map(_hash_varies, value)):
            data.sort(key=str)
    elif may_order_sets(value.__class__):
        return
    for _, part, key in parts(value, data):
        if isinstance(data[key], (dict, list)):
            sort_sets(part, data[key])


def _is_default(owner: Any, field: Field, data: Any, filled: Container[Any]) -> bool:
    if (type(owner), field.name, canonical(data)) in filled:
        return True
    try:
        return bool(field.make_default and field.make_default() == getattr(owner, field.name))
    except Exception:  # A factory may need arguments.
        return False


def _unordered(items: Iterable[Any]) -> list[bytes]:
    return sorted(map(canonical, items))


def _reshaped(value: Any, data: Any, record: Any, filled: Container[Any]) -> Any:
    """`data` without the defaults that the record lacks, and with its sets in that order."""
    if not isinstance(data, (dict, list)) or type(data) is not type(record):
        return data
    value = _typed(value)
    if isinstance(data, list) and len(data) != len(record):
        return data
    if isinstance(data, list) and isinstance(value, (set, frozenset)):
        return record if _unordered(data) == _unordered(record) else data
    shaped, fields = data.copy(), {each.name: each for each in fields_in(value)}
    for own, part, key in parts(value, data):
        if isinstance(record, list) or key in record:
            shaped[key] = _reshaped(part, data[key], record[key], filled)
        elif own in fields and _is_default(value, fields[own], data[key], filled):
            del shaped[key]
    return shaped


class RecordedArguments:
    """`ask` gets those of some operations from stepd, or raises HistoryUnavailable."""

    def __init__(self, turn: Json, ask: Callable[[list[int]], list[Json]] | None) -> None:
        self._operations: list[Json] = turn["history"]["operations"]
        self._ask = ask
        #: For each step type: the last portion that stepd has sent.
        self._portions: dict[str, dict[int, Any]] = {}
        self._exported = {each["operation"]: each.get("args") for each in turn.get("arguments", ())}
        self.changes: list[Change] = []
        #: These waits were recorded with fewer keys than the code has now (I20).
        self.narrow: list[int] = []

    def compare(self, number: int, request: Json, given: Any, filled: Container[Any]) -> None:
        """Adds to `changes` unless the arguments fit.

        `given` has the values of the request's `args`, and `filled` is `Memo.defaults`.
        """
        target = target_of(request)
        record = without_notes(self._record(number, target))
        if target == MULTI_WAIT and self._is_narrow(number, request["args"], record):
            return
        args = _reshaped(given, without_notes(request["args"]), record, filled)
        secrets, digest = request.get("secrets", {}), self._operations[number]["digest"]
        if digest_of(target, canonical(args), secrets) == digest:
            return
        with contextlib.suppress(LookupError):  # The secret may be in a field that was dropped.
            args = with_secrets(args, secrets)
            if canonical(args) == canonical(record):
                return
        self.changes.append(change_of(request, args, record, digest))

    def compare_keys(self, number: int, args: Json) -> None:
        """Takes a multi-wait with an id, whose digest says nothing about its keys."""
        self._is_narrow(number, args, self._record(number, MULTI_WAIT))

    def single_key(self, number: int, args: Json) -> str | None:
        """Returns the key of a recorded `wait.event`, if a multi-wait with `args` covers that."""
        record = self._record(number, "wait.event")
        if not covers(args, record) or "key" not in record:
            return None
        self._is_narrow(number, args, record)
        return str(record["key"])

    def read(self, numbers: list[int]) -> Iterator[tuple[int, Any]]:
        """Yields the arguments of these operations, except those that stepd no longer has."""
        while numbers:
            portion: list[Json] = self._ask(numbers[:_ASKED_MAX]) if self._ask else [
                {"operation": each, "args": self._exported.get(each)} for each in numbers]
            yield from ((each["operation"], each["args"]) for each in portion if each.get("args"))
            numbers = numbers[len(portion):]

    def _is_narrow(self, number: int, args: Json, record: Any) -> bool:
        if is_narrow := covers(args, record) and set(event_keys(record)) < set(args["keys"]):
            self.narrow.append(number)
        return is_narrow

    def _record(self, number: int, target: str) -> Any:
        if not self._ask:
            return self._exported.get(number)
        if number not in self._portions.get(target, ()):
            alike = [each for each in range(number, len(self._operations))
                     if each == number or self._operations[each]["name"].startswith(f"{target}#")]
            self._portions[target] = {each["operation"]: each.get("args")
                                      for each in self._ask(alike[:_ASKED_MAX])}
        return self._portions[target].pop(number, None)
