"""Finds the objects in stored JSON that look as if a deploy had renamed one of their fields.

A Pydantic model ignores the old key, and fills the new field with its default. Input with keys that
the model never had looks the same, so each caller adds what it knows about the earlier type.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

from ._steps_models import fields_given, is_model
from ._value_parts import fields_in, parts, unwrapped
from ._values import pointer_to


class RenamedField(ValueError):
    """Its message has the remedy."""


class Misfit(NamedTuple):
    """An object with keys that its class does not read, or without some that it reads."""

    pointer: str
    kind: type
    unknown: list[str]
    #: The keys of the fields that have got their defaults.
    defaults: list[str]
    #: An alias or a validator has filled so many fields, presumably from unknown keys.
    converted: int

    def refuse_renaming(self, lost: list[str], gained: list[str]) -> None:
        """Raises RenamedField if the class has lost these keys, and has gained these."""
        if gained and len(lost) > self.converted:
            raise RenamedField(
                f"{pointer_to(self.pointer, lost[0])} is unknown to {self.kind.__name__}, and "
                f"{gained[0]} would get its default; if the field was renamed, accept both names "
                "with AliasChoices, and otherwise keep the old field until its jobs have ended")


def class_name(kind: type) -> str:
    return f"{kind.__module__}.{kind.__qualname__}"


def misfits_in(value: Any, data: Any, pointer: str = "") -> Iterator[Misfit]:
    """`value` was loaded from `data`."""
    present = list(parts(value := unwrapped(value), data))
    if isinstance(data, dict) and (fields := fields_in(value)):
        names = {own for own, _, _ in present}
        given = fields_given(value) if is_model(type(value)) else names
        computed = getattr(type(value), "model_computed_fields", {})
        unknown = data.keys() - {key for own, _, key in present if own in given} - {
            "__stepd__", *(each.alias or name for name, each in computed.items())}
        defaults = [each.read_as or each.name for each in fields if each.name not in given]
        if unknown or defaults:
            yield Misfit(pointer, type(value), sorted(unknown), defaults,
                         sum(each.name in given and each.name not in names for each in fields))
    for _, part, key in present:
        if isinstance(data[key], (dict, list)) and part is not data[key]:
            yield from misfits_in(part, data[key], pointer_to(pointer, str(key)))
