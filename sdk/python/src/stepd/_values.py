"""Converts Python values to JSON. `_steps_types.py` converts them back."""

import dataclasses
import datetime
import decimal
import enum
import json
import math
import pathlib
import uuid
from collections.abc import Mapping
from typing import Any, NoReturn

from ._steps_models import dump_model, is_model

_DEPTH_MAX = 80


def _is_lazy_string(value: Any) -> bool:
    """Django's `gettext_lazy` and `reverse_lazy` return these. Django is not imported here."""
    return hasattr(value, "casefold") and any(
        base.__module__ == "django.utils.functional" for base in type(value).__mro__)


def to_json(value: Any) -> Any:
    """The `default` of json.dumps for the types that have a JSON form."""
    if is_model(type(value)):
        return dump_model(value)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, decimal.Decimal):
        return format(value, "f")
    if isinstance(value, (uuid.UUID, pathlib.PurePath)):
        return str(value)
    if isinstance(value, (datetime.date, datetime.time)):
        return value.isoformat()
    if isinstance(value, datetime.timedelta):
        microseconds = value // datetime.timedelta(microseconds=1)
        return f"{microseconds}us" if microseconds % 1000 else f"{microseconds // 1000}ms"
    if _is_lazy_string(value):
        return str(value)
    if isinstance(value, Reference):
        raise TypeError(f"{value!r} stands where stepd takes only data, so it would arrive as "
                        "text: pass the value itself, or move it into the args of a job's step")
    raise TypeError(f"{type(value).__name__} has no JSON form")


class Reference:
    """What `ref`, `secret`, `cel`, `text` and `literal` return. Only a job can contain one."""

    def __init__(self, key: str, value: Any, more: Mapping[str, Any] | None = None) -> None:
        self._key, self._value, self._more = key, value, more or {}

    def __repr__(self) -> str:
        return f"stepd.{self._key[1:]}({'...' if self._key == '$literal' else repr(self._value)})"

    def __str__(self) -> NoReturn:
        raise TypeError(f"{self!r} cannot be part of a string: write stepd.text(...) for the whole")


class OwnKey(str):
    """Marks an object in the job format that this package has written, also in a copy of it."""


class Secret:
    """Stands for a secret in an operation's arguments."""

    def __init__(self, name: str) -> None:
        self.name = name

    def __repr__(self) -> str:
        return f"flow.secret({self.name!r})"

    def __str__(self) -> NoReturn:
        raise TypeError(f"{self!r} has no value in a workflow function: pass it to a step as a "
                        "whole value, and not as part of a string")


class NotPlain(Exception):
    """The value needs a conversion, or has no JSON form."""


def plain_copy(value: Any, depth: int = 0) -> Any:
    """`literal` for a value that is JSON data already, which is much faster. Raises NotPlain."""
    kind = type(value)
    if kind is dict and depth <= _DEPTH_MAX:
        copy = value.copy()
        for key, item in value.items():
            if type(key) is not str:
                raise NotPlain
            if type(item) is not str:
                copy[key] = plain_copy(item, depth + 1)
        return copy
    if kind is list and depth <= _DEPTH_MAX:
        return [item if type(item) is str else plain_copy(item, depth + 1) for item in value]
    if (kind is int and -2**63 <= value < 2**64 or value is None or kind is bool or kind is str
            or kind is float and math.isfinite(value)):
        return value
    raise NotPlain


def literal(value: Any, secrets: dict[str, str] | None = None, pointer: str = "") -> Any:
    """A copy as plain JSON data. `secrets` receives the secrets by pointer. Raises ValueError."""
    if type(value) is str or type(value) is OwnKey:
        return value
    if isinstance(value, enum.Enum):
        value = value.value
    if value is None or isinstance(value, bool):
        return value
    if isinstance(value, str):
        return "".join((value, ""))  # `str` may return a subclass, as for Django's SafeString.
    if isinstance(value, int) and not -2**63 <= value < 2**64:
        raise ValueError(f"{pointer} exceeds 64 bits")
    if isinstance(value, float) and not math.isfinite(value):
        raise ValueError(f"{pointer} is {value}")
    if isinstance(value, (int, float)):
        return int(value) if isinstance(value, int) else float(value)
    if isinstance(value, Secret) and secrets is not None:
        secrets[pointer] = value.name
        return None
    if pointer.count("/") > _DEPTH_MAX:
        raise ValueError(f"{pointer[:40]}... nests deeper than {_DEPTH_MAX} levels")
    if isinstance(value, (list, tuple)):
        return [literal(item, secrets, f"{pointer}/{index}") for index, item in enumerate(value)]
    if isinstance(value, Mapping):
        fields = {_key_text(key, pointer): item for key, item in value.items()}
        if len(fields) < len(value):
            raise ValueError(f"{pointer} has two keys that are the same in JSON")
        return {key: literal(item, secrets, pointer_to(pointer, key))
                for key, item in fields.items()}
    try:
        converted = to_json(value)
    except Exception as error:  # A model's own serializer may raise anything.
        raise ValueError(f"{pointer}: {error}".removeprefix(": ")) from None
    return literal(converted, secrets, pointer)


def pointer_to(parent: str, key: str) -> str:
    return parent + "/" + key.replace("~", "~0").replace("/", "~1")


def _key_text(key: Any, pointer: str) -> str:
    plain = literal(key, None, pointer)
    if isinstance(plain, (list, dict)):
        raise ValueError(f"{pointer} has a {type(key).__name__} as a key")
    return plain if isinstance(plain, str) else json.dumps(plain)


class Encoder(json.JSONEncoder):
    """Writes what `literal` would return, but faster. `encode` raises ValueError."""

    def __init__(self, **options: Any) -> None:
        options.setdefault("default", to_json)
        super().__init__(allow_nan=False, **options)

    def encode(self, value: Any) -> str:
        try:
            return super().encode(value)
        except TypeError:  # `literal` also converts keys, and names the place of a bad value.
            return super().encode(literal(value))


def classes_in(value: Any) -> list[type]:
    """The classes of those parts of a value that JSON does not have, in order."""
    if dataclasses.is_dataclass(value):
        return [type(value), *classes_in(to_json(value))]
    is_plain = type(value) in (type(None), bool, int, float, str, list, tuple, dict)
    parts = (value.items() if isinstance(value, dict)
             else value if isinstance(value, (list, tuple)) else ())
    inner = [kind for part in parts for kind in classes_in(part)]
    return inner if is_plain else [type(value), *inner]
