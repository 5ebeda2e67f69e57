"""Models of Pydantic 1 and 2, which is not imported here."""

import contextlib
import dataclasses
import datetime
import decimal
import functools
import json
import operator
import sys
from collections.abc import Callable, Iterator
from typing import Any

_MASK = "**********"
#: These read a secret only to write the mask.
_MASKING_MODULES = ("pydantic.types", "pydantic.v1.types")


def is_model(kind: Any) -> bool:
    return isinstance(kind, type) and any(
        base.__name__ == "BaseModel" and base.__module__.startswith("pydantic.")
        for base in kind.__mro__)


def fields_of(kind: Any) -> Any:
    return kind.model_fields if hasattr(kind, "model_validate") else kind.__fields__


def fields_given(model: Any) -> Any:
    return model.model_fields_set if hasattr(model, "model_validate") else model.__fields_set__


def may_lose_fields(kind: Any) -> bool:
    """Whether a field is excluded, or is written and read under different names."""
    if not hasattr(kind, "model_validate"):
        return bool(kind.__exclude_fields__ or kind.__include_fields__)
    return any(field.exclude or getattr(field, "exclude_if", None)
               or field.serialization_alias != field.validation_alias
               for field in fields_of(kind).values())


def ignores_extra_fields(kind: Any) -> bool:
    is_new = hasattr(kind, "model_validate")
    return (kind.model_config.get("extra") if is_new else kind.__config__.extra) in (None, "ignore")


@functools.lru_cache(1000)
def may_order_sets(kind: Any) -> bool:
    """Whether the class is a model with a serializer of its own."""
    if not is_model(kind):
        return False
    if not hasattr(kind, "model_validate"):
        return not {set, frozenset}.isdisjoint(kind.__config__.json_encoders)
    decorators = kind.__pydantic_decorators__
    return bool(decorators.field_serializers or decorators.model_serializers
                or kind.model_config.get("json_encoders") or "Serializer(" in repr(fields_of(kind)))


def model_schema(kind: Any, schema_of: Callable[[Any], dict[str, Any]]) -> dict[str, Any]:
    """The types of the fields. The model checks its constraints when it is loaded.

    Pydantic's own schemas differ between its versions, and those of version 1 omit null.
    """
    is_new = hasattr(kind, "model_validate")
    fields = fields_of(kind)
    if "__root__" in fields or getattr(kind, "__pydantic_root_model__", False):
        return {}
    properties: dict[str, Any] = {}
    required = []
    for name, field in fields.items():
        if is_new:
            is_required = field.is_required() and field.validation_alias in (None, name)
            converts = any(hasattr(each, "__get_pydantic_core_schema__") for each in field.metadata)
            schema = {} if converts else schema_of(field.annotation)
        else:
            is_required = field.required is True and field.alias == name
            schema = schema_of(field.annotation | None if field.allow_none and isinstance(
                field.annotation, type) else field.annotation)
        properties[field.alias or name] = schema
        if is_required:
            required.append(name)
    return {"type": "object", "properties": properties, "required": required}


def _parts(value: Any) -> Iterator[tuple[str, Any]]:
    """The value and everything in it, each with the field that holds it, such as "Login.key"."""
    pending, seen = [("", value)], set()
    while pending:
        place, part = pending.pop()
        if type(part) in (str, int, float, bool, type(None)) or id(part) in seen:
            continue
        seen.add(id(part))
        yield place, part
        if isinstance(part, (dict, list, tuple, set, frozenset)):
            items = part.values() if isinstance(part, dict) else part
            pending += [(place, item) for item in items]
        elif is_model(type(part)) or dataclasses.is_dataclass(part):
            fields = getattr(part, "__dict__", {})
            if dataclasses.is_dataclass(part):  # It may have slots.
                fields = {each.name: getattr(part, each.name, None)
                          for each in dataclasses.fields(part)} | fields
            pending += [(f"{type(part).__name__}.{name}", item) for name, item in fields.items()]


class MaskedSecret(ValueError):
    """Code has read a secret of Pydantic that has arrived as asterisks. It stands in `place`."""

    def __init__(self, place: str) -> None:
        super().__init__(f"{place} has no value, because Pydantic sends a secret as asterisks: "
                         "pass a secret of stepd, or give the field a serializer")
        self.place = place


@functools.cache
def _withheld(kind: Any, place: str) -> type:
    """A subclass of the secret type `kind`, whose values can be passed on but cannot be read."""
    def read(secret: Any) -> Any:
        if sys._getframe(1).f_globals.get("__name__") in _MASKING_MODULES:
            return secret._secret_value
        raise MaskedSecret(place)

    return type(kind.__name__, (kind,), {
        "get_secret_value": read, "__hash__": lambda _: hash(_MASK),
        "__eq__": lambda one, other: one._secret_value == getattr(other, "_secret_value", None),
        "__reduce__": lambda one: (_withhold, (kind(one._secret_value), place))})


def _withhold(secret: Any, place: str) -> Any:
    secret.__class__ = _withheld(secret.__class__, place)
    return secret


def load_model(kind: Any, value: Any) -> Any:
    text = json.dumps(value, default=str)
    return withhold_masked(_validate(kind, value, text), text)


def withhold_masked(model: Any, text: str) -> Any:
    """A masked secret is refused only when it is read, because many steps never read it."""
    for place, part in _parts(model) if _MASK in text else ():
        if getattr(part, "_secret_value", None) in (_MASK, _MASK.encode()):
            _withhold(part, place)
    return model


def _validate(kind: Any, value: Any, text: str) -> Any:
    """The ValueError omits the input, which may be a secret."""
    try:
        if hasattr(kind, "model_validate"):
            return kind.model_validate_json(text)
        return kind.parse_obj(value)
    except ValueError as error:
        problems: list[dict[str, Any]] = getattr(error, "errors", list)()
        if parsed := [each["loc"] for each in problems if each["type"] == "json_type"]:
            if (again := _with_json_text(json.loads(text), parsed)) != json.loads(text):
                return _validate(kind, again, json.dumps(again))
        raise ValueError("; ".join(": ".join([*map(str, each["loc"]), each["msg"]])
                                   for each in problems) or str(error)) from None


def _with_json_text(data: Any, places: list[tuple[Any, ...]]) -> Any:
    """Pydantic 2 writes a field of the type Json as data, but reads it only as text."""
    for *path, last in filter(None, places):
        with contextlib.suppress(LookupError, TypeError):  # A place may name a union's member.
            holder = functools.reduce(operator.getitem, path, data)
            if not isinstance(holder[last], str):
                holder[last] = json.dumps(holder[last])
    return data


def dump_model(model: Any) -> Any:
    if hasattr(model, "model_dump"):
        return model.model_dump(mode="json", by_alias=True)

    def encode(value: Any) -> Any:
        """Version 1 would write both as floats."""
        if isinstance(value, decimal.Decimal):
            return format(value, "f")
        if isinstance(value, datetime.timedelta):
            return f"{value.total_seconds():f}"
        return model.__json_encoder__(value)

    return json.loads(model.json(by_alias=True, encoder=encode))
