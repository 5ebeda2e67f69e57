"""Compares a value with what its JSON is converted back to. Only the sender knows both."""

import contextlib
import dataclasses
import functools
import logging
import types
import typing
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from ._steps_models import fields_given, fields_of, ignores_extra_fields, is_model, may_lose_fields
from ._steps_types import Forms, field_types
from ._value_notes import has_notes, load_noted, with_exact_notes, with_note, without_notes
from ._value_parts import class_fields, fields_in, is_lost, parts
from ._values import literal, to_json

_UNIONS: tuple[Any, ...] = (typing.Union, types.UnionType)
_PLAIN_MODULES = ("builtins", "typing", "collections", "collections.abc")


def _parts_of(annotation: Any) -> list[Any]:
    origin, inner = typing.get_origin(annotation) or annotation, list(typing.get_args(annotation))
    if origin in (typing.ClassVar, typing.Literal):
        return []
    if origin is typing.Annotated:
        return inner[:1]
    with contextlib.suppress(NameError, TypeError):  # An annotation may not resolve.
        inner += [getattr(origin, name, None) for name in ("__value__", "__supertype__")]
        if is_model(origin):
            inner += [field.annotation for field in fields_of(origin).values()]
        elif dataclasses.is_dataclass(origin) or issubclass(origin, (dict, tuple)):
            inner += field_types(annotation).values()
    return inner


def _types_in(*annotations: Any) -> Iterator[Any]:
    pending, seen = list(annotations), set()
    for each in pending:
        key = id(each) if isinstance(each, type) else repr(each)  # Not all have a hash.
        if key not in seen:
            seen.add(key)
            yield each
            pending += _parts_of(each)


def _classes_in(*annotations: Any) -> Iterator[type]:
    origins = (typing.get_origin(each) or each for each in _types_in(*annotations))
    return (kind for kind in origins
            if isinstance(kind, type) and kind not in _UNIONS
            and kind.__module__ not in _PLAIN_MODULES)


def is_data(value: Any) -> bool:
    """An excluded lock or connection belongs to its process, and the receiver makes its own."""
    try:
        literal(value)
    except ValueError:
        return isinstance(value, (set, frozenset, bytes)) or hasattr(value, "get_secret_value")
    return True


def _note_on_fields(sent: Any, arrived: Any, data: dict[str, Any]) -> dict[str, Any]:
    note: dict[str, Any] = {}
    if not ignores_extra_fields(type(arrived)):  # Under version 1.0 it would see the note.
        return note
    for name, written_as, read_as, _ in fields_in(arrived):
        if not is_lost(sent, name):
            if name in fields_given(arrived) or getattr(sent, name) == getattr(arrived, name):
                continue
            if written_as in data and read_as:
                note.setdefault("renamed", {})[written_as] = read_as
                continue
            if fields_of(type(arrived))[name].default_factory:
                continue  # The receiver makes its own, as for a cache or the time of loading.
        if is_lost(sent, name) or is_data(getattr(sent, name)):
            note.setdefault("lost", []).append(name)
    return note


class RoundTrip:
    """Checks values of one type. Most types cannot change a value, and skip the conversion."""

    def __init__(self, annotation: Any, load: Callable[[Any], Any]) -> None:
        self._annotation = annotation
        self._load = load

    @functools.cached_property
    def rivals(self) -> set[type]:
        """The classes in those unions that have classes in several alternatives."""
        return set(_classes_in(*(
            each for each in _types_in(self._annotation) if typing.get_origin(each) in _UNIONS
            and sum(any(_classes_in(part)) for part in typing.get_args(each)) > 1)))

    @functools.cached_property
    def is_needed(self) -> bool:
        try:
            return bool(self.rivals) or any(
                map(may_lose_fields, filter(is_model, _types_in(self._annotation))))
        except Exception:  # A type that cannot be examined must not fail a step.
            return False

    @functools.cached_property
    def has_fields(self) -> bool:
        """Whether the type contains a dataclass or model."""
        try:
            return any(is_model(kind) or dataclasses.is_dataclass(kind)
                       for kind in _classes_in(self._annotation))
        except Exception:
            return True

    @functools.cached_property
    def keys_of_classes(self) -> dict[type, list[str]]:
        """It is empty without a model, because only a model lets a class ignore unknown keys."""
        with contextlib.suppress(Exception):  # A type that cannot be examined must not fail a step.
            if any(map(is_model, kinds := list(_classes_in(self._annotation)))):
                return {kind: sorted({key for each in fields
                                      for key in (each.written_as, each.read_as or each.name)})
                        for kind in kinds if (fields := class_fields(kind))}
        return {}

    def marked_exact(self, data: Any) -> Any:
        """Tells a later version of the type that this one knew all keys of `data`, if it did."""
        with contextlib.suppress(Exception):  # The receiver reports what it cannot load.
            if self.keys_of_classes:
                return with_exact_notes(self.load(literal(data)), data)
        return data

    def load(self, data: Any) -> Any:
        """Converts JSON that may have notes. Raises ValueError."""
        if not has_notes(data):
            return self._load(data)
        if not self.has_fields and not self.is_needed:
            return self._load(without_notes(data))
        return load_noted(data, self._load, self._load_as)

    def noted(self, sent: Any, data: Any, *, wraps: bool = False, on_fields: bool = True) -> Any:
        """`data`, the JSON of `sent`, with the notes that `load` needs to restore that value.

        Only objects get a note unless it `wraps` other JSON, which an argument's schema forbids.
        """
        if self.is_needed:
            with contextlib.suppress(Exception):  # The receiver reports what it cannot load.
                return self._noted(sent, self._load(literal(data)), data, wraps, on_fields)
        return data

    def _noted(self, sent: Any, arrived: Any, data: Any, wraps: bool, on_fields: bool) -> Any:
        note: dict[str, Any] = {}
        if meant := self._other_class(sent, arrived):
            if not wraps and not isinstance(data, dict):
                return data
            note["class"] = meant.__name__
            arrived = self._load_as(meant.__name__, literal(data))
        if (on_fields and is_model(type(arrived)) and isinstance(sent, type(arrived))
                and isinstance(data, dict)):
            note |= _note_on_fields(sent, arrived, data)
            if "renamed" in note:
                arrived = _model_trip(arrived.__class__).load(
                    with_note(data, {"renamed": note["renamed"]}))
        if after := {key: part for _, part, key in parts(arrived, data)}:
            data = data.copy()
            for _, before, key in parts(sent, data):
                data[key] = self._noted(before, after.get(key), data[key], wraps, on_fields)
        return with_note(data, note)

    def _load_as(self, name: str, data: Any) -> Any:
        for each in _types_in(self._annotation):
            kind = typing.get_origin(each) or each
            if isinstance(kind, type) and kind in self.rivals and kind.__name__ == name:
                return Forms(kind.__module__, for_result=True).of(each).load(data)
        raise ValueError(f"it was sent as {name}, which is not in its union")

    def _other_class(self, sent: Any, arrived: Any) -> type | None:
        """The class as which the value should have arrived, if it has not."""
        kind = type(arrived)
        meant = next((base for base in type(sent).__mro__ if base in self.rivals), kind)
        return meant if kind in self.rivals and meant is not kind else None

    def check(self, sent: Any, data: Any, warn: Callable[[str], object]) -> None:
        """Warns of each part of `sent` that `data`, its JSON, does not restore."""
        changes: list[str] = []
        if self.is_needed:
            with contextlib.suppress(Exception):  # The receiver reports what it cannot load.
                changes += self._changes(sent, self.load(literal(data)), "")
        for message in dict.fromkeys(changes):
            warn(message)

    def _changes(self, sent: Any, arrived: Any, place: str) -> Iterator[str]:
        kind = type(arrived)
        if meant := self._other_class(sent, arrived):
            yield (f"{place}{meant.__name__} would arrive as {kind.__name__}, which takes the same "
                   "JSON; put the stricter type first in the union, or give each class a Literal "
                   "field")
        elif isinstance(sent, Mapping) and isinstance(arrived, Mapping):
            for key, item in zip(sent, arrived):
                yield from self._changes(sent[key], arrived.get(key, arrived[item]), place)
        elif isinstance(sent, (list, tuple)) and isinstance(arrived, (list, tuple)):
            for before, after in zip(sent, arrived):
                yield from self._changes(before, after, place)
        elif is_model(kind) or dataclasses.is_dataclass(kind):
            names = fields_of(kind) if is_model(kind) else to_json(arrived)
            for name in names:
                if any(is_lost(each, name) or not hasattr(each, name) for each in (sent, arrived)):
                    continue
                before, after = getattr(sent, name), getattr(arrived, name)
                field = f"{kind.__name__}.{name}"
                if not is_model(kind) or name in fields_given(arrived):
                    yield from self._changes(before, after, f"{field}: ")
                elif before != after:
                    yield (f"{field} would arrive as its default; if the receiver needs it, do not "
                           "exclude it, and give it one alias for reading and writing")


@functools.lru_cache(1000)
def _model_trip(kind: Any) -> RoundTrip:
    return RoundTrip(kind, lambda data: Forms().of(kind).load(data))


def check_untyped(value: Any, data: Any, warn: Callable[[str], object]) -> None:
    """The receiver's type is unknown, so a model is read back as its own class."""
    if is_model(value.__class__):
        _model_trip(value.__class__).check(value, data, warn)


@functools.lru_cache(1000)
def warn_once(message: str) -> None:
    logging.getLogger("stepd").warning("%s", message)


def checked_json(value: Any) -> Any:
    """`to_json` for a client's requests."""
    data = to_json(value)
    check_untyped(value, data, warn_once)
    return data
