"""Pairs the parts of a Python value with those of its JSON."""

import dataclasses
import functools
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

from ._steps_models import fields_of, is_model


class Field(NamedTuple):
    """A field of a dataclass or model."""

    name: str
    written_as: str
    #: None if it is not read from a plain key.
    read_as: str | None
    make_default: Callable[[], Any] | None


def _default_of(field: Any, is_required: bool) -> Callable[[], Any] | None:
    if field.default_factory not in (None, dataclasses.MISSING):
        factory: Callable[[], Any] = field.default_factory
        return factory
    return None if is_required else lambda: field.default


def _model_field(name: str, field: Any) -> Field:
    if not hasattr(field, "validation_alias"):
        return Field(name, field.alias, field.alias, _default_of(field, field.required is True))
    aliases = getattr(field.validation_alias, "choices", [field.validation_alias or name])
    return Field(name, field.serialization_alias or name,
                 next((each for each in aliases if isinstance(each, str)), None),
                 _default_of(field, field.is_required()))


@functools.lru_cache(1000)
def class_fields(kind: Any) -> tuple[Field, ...]:
    if is_model(kind):
        return tuple(_model_field(*each) for each in fields_of(kind).items())
    return tuple(Field(each.name, each.name, each.name if each.init else None,
                       _default_of(each, each.default is dataclasses.MISSING))
                 for each in (dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ()))


def fields_in(value: Any) -> tuple[Field, ...]:
    """Only a dataclass or model has any. A lost one is omitted, because reading it would warn."""
    return tuple(each for each in class_fields(value.__class__) if not is_lost(value, each.name))


def unwrapped(value: Any) -> Any:
    """The JSON of a root model is that of its one field."""
    is_root = getattr(value, "__pydantic_root_model__", getattr(value, "__custom_root_type__", 0))
    return unwrapped(getattr(value, fields_in(value)[0].name)) if is_root else value


def parts(value: Any, data: Any) -> Iterator[tuple[Any, Any, Any]]:
    """Yields each part's key or field name in `value`, the part, and its key in `data`."""
    value = unwrapped(value)
    if isinstance(data, list):
        if isinstance(value, (list, tuple)) and len(value) == len(data):
            yield from ((index, item, index) for index, item in enumerate(value))
    elif isinstance(data, dict) and isinstance(value, Mapping):
        keys = value if all(type(key) is str for key in value) else data
        yield from ((own, value[own], key) for own, key in zip(value, keys) if key in data)
    elif isinstance(data, dict):
        for field in fields_in(value):
            for key in field.written_as, field.read_as, field.name:
                if key in data:
                    yield field.name, getattr(value, field.name, None), key
                    break


def is_lost(value: Any, name: str) -> bool:
    """Whether a model has arrived without this field; see `_value_notes.py`."""
    return name not in getattr(value, "__dict__", ()) and is_model(type(value))
