"""Notes in a value's JSON, by which a Python sender tells a Python receiver what the JSON lacks.

A note is the field `__stepd__` of the object that it describes, and exists only where the value
might otherwise change. It may have `class`, the alternative of a union; `renamed`, from written
keys to those that a model reads; `lost`, the fields that a model has withheld; and `omitted`, the
fields that are left to their defaults. That also says that the sender's model knew all keys, so an
unknown one is due to a deploy. JSON that is no object is replaced with one, whose note has it as
`value`.

Notes pass between a function and its own operations, and are in no digest. A job's arguments may
have only `class`.
"""

from collections.abc import Callable
from typing import Any

from ._renamed_fields import misfits_in
from ._steps_models import fields_of, is_model
from ._value_parts import parts, unwrapped

NOTE = "__stepd__"


def has_notes(data: Any) -> bool:
    return isinstance(data, (dict, list)) and NOTE in repr(data)


def with_note(data: Any, note: dict[str, Any]) -> Any:
    if not note:
        return data
    return data | {NOTE: note} if isinstance(data, dict) else {NOTE: note | {"value": data}}


def with_exact_notes(value: Any, data: Any) -> Any:
    """A copy of `data`, the JSON of `value`, in which the outermost models have `omitted`."""
    if not isinstance(data, (dict, list)) or value is data:
        return data
    if is_model(type(unwrapped(value))) and isinstance(data, dict):
        found = list(misfits_in(value, data))
        note = {"omitted": sorted({key for each in found for key in each.defaults})}
        return data if any(each.unknown for each in found) else data | {
            NOTE: data.get(NOTE, {}) | note}
    marked = data.copy()
    for _, part, key in parts(value, data):
        marked[key] = with_exact_notes(part, data[key])
    return marked


def allowing_notes(schema: Any, is_in_union: bool = False) -> Any:
    """A copy of a schema, in which the objects inside unions may have a note."""
    if isinstance(schema, list):
        return [allowing_notes(each, is_in_union) for each in schema]
    if not isinstance(schema, dict):
        return schema
    result = {key: allowing_notes(item, is_in_union or key == "anyOf")
              for key, item in schema.items()}
    if is_in_union and schema.get("additionalProperties", {}) != {}:
        result["properties"] = result.get("properties", {}) | {NOTE: {}}
    return result


def _split(data: Any) -> tuple[Any, dict[str, Any]]:
    if not isinstance(data, dict) or not isinstance(note := data.get(NOTE), dict):
        return data, {}
    return note.get("value", {key: item for key, item in data.items() if key != NOTE}), note


def _stripped(data: Any, renames: bool) -> Any:
    data, note = _split(data)
    if isinstance(data, dict):
        names = note.get("renamed", {}) if renames else {}
        return {names.get(key, key): _stripped(item, renames) for key, item in data.items()}
    return [_stripped(item, renames) for item in data] if isinstance(data, list) else data


def without_notes(data: Any) -> Any:
    """The JSON as the value itself has written it."""
    return _stripped(data, renames=False) if has_notes(data) else data


def without_losses(data: Any) -> Any:
    """The withheld fields then arrive as their defaults."""
    if isinstance(data, dict):
        return {key: item | {"lost": []} if key == NOTE and "lost" in _split(data)[1]
                else without_losses(item) for key, item in data.items()}
    return list(map(without_losses, data)) if isinstance(data, list) else data


class _LostField:
    """Python consults this class attribute only for an instance that lacks the field."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, model: object, kind: type) -> Any:
        if model is None:
            raise AttributeError(self._name)
        raise ValueError(f"{kind.__name__}.{self._name} has no value, because the sender's was "
                         "excluded: send the field, or make a cache a private attribute")


def _lose(model: Any, name: str) -> None:
    """A value that the model's own validator has filled in stays."""
    field = fields_of(type(model)).get(name) if is_model(type(model)) else None
    if field and vars(model).get(name) == field.default:
        vars(model).pop(name, None)
        type.__setattr__(type(model), name, _LostField(name))


def _restored(value: Any, data: Any, load_as: Callable[[str, Any], Any]) -> Any:
    bare, note = _split(data)
    if "class" in note and note["class"] != type(value).__name__:
        value = load_as(note["class"], _stripped(data, renames=True))
    for own, part, key in list(parts(value, bare)):
        if (restored := _restored(part, bare[key], load_as)) is part:
            continue
        if isinstance(value, tuple):
            value = tuple.__new__(type(value), (*value[:own], restored, *value[own + 1:]))
        elif isinstance(holder := unwrapped(value), (list, dict)):
            holder[own] = restored
        else:
            object.__setattr__(holder, own, restored)
    for name in note.get("lost", ()):
        _lose(value, name)
    for misfit in misfits_in(value, bare) if "omitted" in note else ():
        misfit.refuse_renaming(misfit.unknown,
                               [key for key in misfit.defaults if key not in note["omitted"]])
    return value


def load_noted(data: Any, load: Callable[[Any], Any], load_as: Callable[[str, Any], Any]) -> Any:
    """`load_as` converts JSON to the class of a name. Raises ValueError."""
    try:
        return _restored(load(_stripped(data, renames=True)), data, load_as)
    except (TypeError, AttributeError) as error:
        raise ValueError(f"the field {NOTE} does not fit the type ({error}): remove it") from None
