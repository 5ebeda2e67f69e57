"""Makes the references in a job, and keeps all other data from being read as one."""

import copy
import enum
import functools
import operator
import re
from collections.abc import Mapping
from typing import Any, NoReturn

from . import errors
from ._transport import Json
from ._values import OwnKey, Reference, Secret, pointer_to, to_json

LITERAL = OwnKey("$literal")
SECRET = OwnKey("$secret")

_Place = enum.Enum("_Place", "STEP TEMPLATE SETTING DATA")
_Path = tuple[object, ...]
_PLACES = (dict.fromkeys(("steps", "race", "else", "catch", "finally", "compensate"), _Place.STEP)
           | dict.fromkeys(("args", "output", "tags", "initial", "fail", "for_each"),
                           _Place.TEMPLATE))
_PLACEHOLDER = re.compile(r"\$\{[${ ]*(\w*)", re.ASCII)
#: stepd passes other placeholders on, such as a shell's ${HOME}.
_VARIABLES = frozenset("args steps job tenant now secret item index previous error output outcome "
                       "execute_key scheduled_at previous_at previous_run_at".split())


def ref(pointer: str, default: Any = ...) -> Reference:
    """The value at a JSON pointer such as "/steps/charge/output", or `default` if there is none."""
    return Reference("$ref", pointer, {} if default is ... else {"$default": default})


def secret(name: str) -> Reference:
    """The secret of this name, which stepd reads at each call of the step and never records."""
    return Reference("$secret", name)


def cel(expression: str) -> Reference:
    """The value of a CEL expression, such as "args.cents * 2"."""
    return Reference("$cel", expression)


def text(template: str) -> Reference:
    """A string with expressions inserted, such as "Bearer ${secret.bank}"."""
    return Reference("$text", template)


def literal(value: Any) -> Reference:
    """The value as it is, even where it looks like a reference. Use it for data from outside."""
    return Reference("$literal", value)


def escaped(job: Mapping[str, Any], *, is_scheduled: bool = False) -> Json:
    """The job as stepd must get it: only the program's references are references.

    The job's `args` are data, unless a schedule submits it. Raises Refused.
    """
    expressions = job.get("expressions")
    if "workflow" in job or is_scheduled and expressions is None:
        expressions = True
    sent = dict(job)
    for name, value in job.items():
        if name == "args" and not is_scheduled:
            continue
        escaper = _Escaper(is_scheduled and name in ("args", "tags") or expressions)
        try:
            sent[name] = escaper.visit(value, (name,), _place_of(name, value))
        except RecursionError:
            raise errors.Refused("the job contains itself, or nests too deep", "not_json") from None
        if escaper.has_expression and expressions is None:
            return escaped({**job, "expressions": True})
    return sent


def _place_of(field: str, value: Any) -> _Place:
    is_expression = field == "for_each" and isinstance(value, str)
    return _Place.SETTING if is_expression else _PLACES.get(field, _Place.SETTING)


def _refuse(path: _Path, fact: str) -> NoReturn:
    pointer = functools.reduce(pointer_to, map(str, path), "")
    raise errors.Refused(f"{pointer} {fact}", "bad_reference")


def _as_json(value: Any) -> Any:
    try:
        return to_json(value)
    except Exception:  # The encoder reports it.
        return value


class _Escaper:
    """Walks through one field of a job, and copies only the parts that change."""

    def __init__(self, expressions: bool | None) -> None:
        self.has_expression = False
        self._expressions = expressions
        self._variables = _VARIABLES

    def visit(self, value: Any, path: _Path, place: _Place) -> Any:
        if isinstance(value, str):
            has_placeholder = (self._expressions and place is _Place.TEMPLATE and "${" in value
                               and not self._variables.isdisjoint(_PLACEHOLDER.findall(value)))
            return {LITERAL: value} if has_placeholder else value
        if value is None or isinstance(value, (int, float)):
            return value
        if isinstance(value, (dict, Mapping)):
            return self._object(value, path, place)
        if isinstance(value, (list, tuple)):
            items = [self.visit(item, (*path, at), place) for at, item in enumerate(value)]
            return value if all(map(operator.is_, items, value)) else items
        if isinstance(value, (Reference, Secret)) and place is _Place.DATA:
            _refuse(path, "is a reference inside literal data, so it would arrive as text: move it "
                    "out of stepd.literal(...), or out of the object that has a field with $")
        if isinstance(value, Reference):
            return self._reference(value, path, place)
        data = _as_json(value)
        return value if data is value or (sent := self.visit(data, path, place)) is data else sent

    def _reference(self, reference: Reference, path: _Path, place: _Place) -> Json:
        if reference._key in ("$cel", "$text"):
            self.has_expression = True
            if self._expressions is False:
                _refuse(path, "is an expression, but the job has expressions: false; remove that")
        return {OwnKey(reference._key): self.visit(reference._value, path, _Place.DATA),
                **{key: self.visit(item, path, place) for key, item in reference._more.items()}}

    def _object(self, fields: Mapping[Any, Any], path: _Path, place: _Place) -> Any:
        if any(type(key) is OwnKey for key in fields) and len(fields.keys() - {"$default"}) == 1:
            return fields
        is_wrapped = place is not _Place.DATA and self._needs_literal(fields, path)
        if place is _Place.STEP and isinstance(name := fields.get("as"), str):
            self._variables |= {name}
        sent: Any = fields
        for key, item in fields.items():
            inner = _place_of(key, item) if place is _Place.STEP else place
            changed = self.visit(item, (*path, key), _Place.DATA if is_wrapped else inner)
            if changed is not item:
                if sent is fields:
                    sent = copy.copy(fields) if isinstance(fields, dict) else dict(fields)
                sent[key] = changed
        return {LITERAL: sent} if is_wrapped else sent

    def _needs_literal(self, fields: Mapping[Any, Any], path: _Path) -> bool:
        """Whether stepd would interpret or refuse a plain object. Raises if it may be meant so."""
        is_special = False
        for key in fields.keys() & {"$ref", "$secret", "$literal", "$cel", "$text"}:
            value, is_source = _as_json(fields[key]), key in ("$cel", "$text")
            takes_text = key == "$secret" or is_source and self._expressions is not False
            if (key == "$ref" and isinstance(value, str) and value[:1] in ("", "/") or len(
                    fields) == 1 and (key == "$literal" or takes_text and isinstance(value, str))):
                _refuse(path, f"is a plain object with {key}: write stepd.{key[1:]}(...), or wrap "
                        "data from outside in stepd.literal(...)")
            is_special |= key in ("$ref", "$literal") or is_source and bool(self._expressions)
        return is_special
