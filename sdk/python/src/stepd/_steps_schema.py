"""JSON Schemas from type annotations, and conversion between JSON and the annotated types."""

import collections.abc
import contextlib
import dataclasses
import datetime
import decimal
import enum
import inspect
import json
import re
import types
import typing
import uuid
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, TypeVar, overload

from ._steps_models import dump_model, is_model, load_model, model_schema

_T = TypeVar("_T")
_DURATION_PART = r"(\d+(?:\.\d+)?)(us|ms|s|m|h|d) *"
_UNITS = {"us": "microseconds", "ms": "milliseconds", "s": "seconds", "m": "minutes", "h": "hours",
          "d": "days"}


class Form(NamedTuple):
    """The JSON form of a Python type."""

    schema: dict[str, Any]
    #: Converts a JSON value. Raises ValueError if the value does not fit the type.
    load: Callable[[Any], Any]


ANY = Form({}, lambda value: value)


def _expect(value: Any, name: str, *kinds: type) -> Any:
    if type(value) not in kinds:
        raise ValueError(f"expected {name}")
    return value


def _plain(name: str, *kinds: type) -> Form:
    return Form({"type": name}, lambda value: _expect(value, name, *kinds))


def _integer(value: Any) -> int:
    """JSON Schema counts 1.0 as an integer."""
    whole = isinstance(value, float) and value.is_integer()
    return int(value if whole else _expect(value, "integer", int))


def _decimal(text: str) -> decimal.Decimal:
    try:
        return decimal.Decimal(text)
    except decimal.InvalidOperation:
        raise ValueError("expected a decimal number") from None


def _duration(text: str) -> datetime.timedelta:
    if not re.fullmatch(f"-?(?:{_DURATION_PART})+", text):
        raise ValueError('expected a duration, such as "1h 30m"')
    try:
        total = sum((datetime.timedelta(**{_UNITS[unit]: float(number)})
                     for number, unit in re.findall(_DURATION_PART, text)), datetime.timedelta())
    except OverflowError:
        raise ValueError("the duration is too long") from None
    return -total if text.startswith("-") else total


def _string(parse: Callable[[str], Any], **keywords: str) -> Form:
    return Form({"type": "string", **keywords}, lambda value: parse(_expect(value, "string", str)))


_SCALARS: dict[Any, Form] = {
    Any: ANY,
    object: ANY,
    inspect.Parameter.empty: ANY,
    type(None): _plain("null", type(None)),
    bool: _plain("boolean", bool),
    int: Form({"type": "integer"}, _integer),
    float: _plain("number", float, int),
    str: _plain("string", str),
    decimal.Decimal: _string(_decimal, pattern=r"^-?[0-9]+(\.[0-9]+)?([eE][-+]?[0-9]{1,3})?$"),
    uuid.UUID: _string(uuid.UUID, format="uuid"),
    datetime.datetime: _string(datetime.datetime.fromisoformat, format="date-time"),
    datetime.date: _string(datetime.date.fromisoformat, format="date"),
    datetime.time: _string(datetime.time.fromisoformat, format="time"),
    datetime.timedelta: _string(_duration),
}


def load_field(form: Form, name: object, value: Any) -> Any:
    """Converts a value, and names it in the error."""
    try:
        return form.load(value)
    except ValueError as error:
        raise ValueError(f"{name}: {error}") from None


def object_form(fields: Mapping[str, Form], required: list[str], rest: Form | None = None) -> Form:
    """An object with these fields. It may have others only if `rest` gives their form."""
    def load(value: Any) -> dict[str, Any]:
        _expect(value, "object", dict)
        for name in required:
            if name not in value:
                raise ValueError(f"{name}: missing")
        loaded = {}
        for name, item in value.items():
            form = fields.get(name, rest)
            if form is None:
                raise ValueError(f"{name}: unknown")
            loaded[name] = load_field(form, name, item)
        return loaded

    return Form({"type": "object",
                 "properties": {name: form.schema for name, form in fields.items()},
                 "required": required,
                 "additionalProperties": False if rest is None else rest.schema}, load)


class _OwnDefault(dict[str, Any]):
    """A schema whose `default` is also the default in the Python code."""


def mark_own_defaults(schema: Mapping[str, Any], defaults: Mapping[str, Any]) -> dict[str, Any]:
    """Prepares the schema of an object for `without_own_defaults`. Its JSON stays the same."""
    marked = dict(schema)
    for name, default in defaults.items():
        with contextlib.suppress(KeyError, TypeError, ValueError):  # One of them has no default.
            field = schema["properties"][name]
            if field["default"] in (default, json.loads(json.dumps(default, default=to_json))):
                marked["properties"] = {**marked["properties"], name: _OwnDefault(field)}
    return marked


def without_own_defaults(schema: Any) -> Any:
    """stepd writes defaults into a job's arguments, where an older worker could not read them."""
    if isinstance(schema, list):
        return [without_own_defaults(each) for each in schema]
    if not isinstance(schema, dict):
        return schema
    return {keyword: without_own_defaults(value) for keyword, value in schema.items()
            if keyword != "default" or not isinstance(schema, _OwnDefault)}


def _list(item: Form) -> Form:
    return Form({"type": "array", "items": item.schema}, lambda value: [
        load_field(item, index, each) for index, each in enumerate(_expect(value, "array", list))])


def _choice(choices: list[Any]) -> Form:
    values = [each.value if isinstance(each, enum.Enum) else each for each in choices]

    def load(value: Any) -> Any:
        if value not in values:
            raise ValueError(f"expected one of {values}")
        return choices[values.index(value)]

    return Form({"enum": values}, load)


def _union(forms: list[Form]) -> Form:
    def load(value: Any) -> Any:
        errors = []
        for form in forms:
            try:
                return form.load(value)
            except ValueError as error:
                errors.append(str(error))
        raise ValueError(", or ".join(errors))

    return Form({"anyOf": [form.schema for form in forms]}, load)


def _record(kind: Any, outer: tuple[Any, ...]) -> Form:
    """A dataclass or a TypedDict."""
    if kind in outer:
        raise TypeError(f"{kind.__name__} contains itself")
    hints = typing.get_type_hints(kind, include_extras=True)
    defaults = {}
    if typing.is_typeddict(kind):
        names = list(hints)
        # With postponed annotations, __required_keys__ misses Required and NotRequired.
        marks = {name: typing.get_origin(hints[name]) for name in names}
        required = [name for name in names if marks[name] is typing.Required or (
            name in kind.__required_keys__ and marks[name] is not typing.NotRequired)]
    else:
        fields = [field for field in dataclasses.fields(kind) if field.init]
        names = [field.name for field in fields]
        defaults = {field.name: field.default for field in fields}
        required = [field.name for field in fields if field.default is dataclasses.MISSING
                    and field.default_factory is dataclasses.MISSING]
    form = object_form({name: form_of(hints[name], (*outer, kind)) for name in names}, required)
    return Form(mark_own_defaults(form.schema, defaults), lambda value: kind(**form.load(value)))


def _model(kind: Any, outer: tuple[Any, ...]) -> Form:
    def schema_of(annotation: Any) -> dict[str, Any]:
        try:
            return form_of(annotation, (*outer, kind)).schema
        except (TypeError, NameError):  # a type that only Pydantic knows
            return {}

    return Form({} if kind in outer else model_schema(kind, schema_of),
                lambda value: load_model(kind, value))


def form_of(annotation: Any, outer: tuple[Any, ...] = ()) -> Form:
    """Raises TypeError if the type has no JSON form. `outer` has the records that contain it."""
    origin = typing.get_origin(annotation) or annotation
    arguments = typing.get_args(annotation)
    if origin in (typing.Annotated, typing.Required, typing.NotRequired):
        form = form_of(arguments[0], outer)
        keywords = {keyword: value for extra in arguments[1:] if isinstance(extra, Mapping)
                    for keyword, value in extra.items()}
        return Form(form.schema | keywords, form.load)
    if origin in (typing.Union, types.UnionType):
        return _union([form_of(each, outer) for each in arguments])
    if origin is typing.Literal:
        return _choice(list(arguments))
    if origin in (list, collections.abc.Sequence):
        return _list(form_of(arguments[0], outer) if arguments else ANY)
    if origin in (dict, Mapping) and (not arguments or arguments[0] is str):
        return object_form({}, [], form_of(arguments[1], outer) if arguments else ANY)
    if origin in _SCALARS:
        return _SCALARS[origin]
    if isinstance(annotation, typing.NewType):
        return form_of(getattr(annotation, "__supertype__"), outer)
    if isinstance(annotation, enum.EnumMeta):
        return _choice(list(annotation))
    if is_model(annotation):
        return _model(annotation, outer)
    if typing.is_typeddict(annotation) or dataclasses.is_dataclass(annotation):
        return _record(annotation, outer)
    raise TypeError(f"{annotation!r} has no JSON form")


@overload
def from_json(kind: type[_T], value: Any) -> _T:
    ...


@overload
def from_json(kind: Any, value: Any) -> Any:
    ...


def from_json(kind: Any, value: Any) -> Any:
    """Converts JSON, such as a job's output, to any type that a step's parameter may have.

    Raises ValueError if the value does not fit, and TypeError if the type has no JSON form.
    """
    return form_of(kind).load(value)


def to_json(value: Any) -> Any:
    """The `default` of json.dumps for the types that form_of knows."""
    if is_model(type(value)):
        return dump_model(value)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, decimal.Decimal):
        return format(value, "f")
    if isinstance(value, uuid.UUID):
        return str(value)
    if isinstance(value, (datetime.date, datetime.time)):
        return value.isoformat()
    if isinstance(value, datetime.timedelta):
        microseconds = value // datetime.timedelta(microseconds=1)
        return f"{microseconds}us" if microseconds % 1000 else f"{microseconds // 1000}ms"
    raise TypeError(f"{type(value).__name__} has no JSON form")
