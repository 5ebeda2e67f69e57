"""Converts between an instance of a class and its stored state (I11, I15)."""

import copy
import dataclasses
import functools
import inspect
import traceback
from collections.abc import Iterator, Mapping
from typing import Any

from . import errors
from ._flow_errors import WorkflowBug, WorkflowChanged
from ._renamed_fields import misfits_in
from ._round_trip import RoundTrip, is_data
from ._steps_models import ignores_extra_fields, is_model
from ._steps_types import Forms
from ._transport import Json
from ._value_parts import fields_in
from ._values import literal, pointer_to

#: This attribute of a class with `@worker.instance` has its StateForm.
FORM = "__stepd_state__"
_STORABLE = ("each value must be in a public field whose annotation allows it, such as Decimal(0) "
             "for Decimal, or None for str | None; use a list for a set, a dict for a defaultdict, "
             "and finite numbers")


class StateForm:
    """The state of the class `kind`, whose instances are stored under `name`."""

    def __init__(self, name: str, kind: type) -> None:
        self.name, self._kind = name, kind
        if not dataclasses.is_dataclass(kind) and not is_model(kind):
            raise TypeError(f"{name}: {kind.__name__} is not a dataclass or a Pydantic model: "
                            "write @dataclass below @worker.instance")
        if shared := next(_shared_collections(kind), None):
            raise TypeError(f"{name}: all instances would share {kind.__name__}.{shared}, and none "
                            "would store it: annotate it as a field, or as a ClassVar")
        try:
            self.trip = RoundTrip(kind, Forms(kind.__module__).of(kind).load)
            self._json_of(self.trip.load({}))
        except (TypeError, ValueError) as error:
            raise TypeError(f"{name}: {kind.__name__} cannot be stored ({error}); each field needs "
                            f"a default, and {_STORABLE}") from None
        #: A client may be older than the worker, so it ignores new fields.
        self.client_trip = RoundTrip(kind, Forms(kind.__module__, is_lenient=True).of(kind).load)

    def load(self, stored: Json | None) -> tuple[Any, Json]:
        """Returns a new object, and its JSON after `migrate`. Raises WorkflowChanged."""
        try:
            data = {} if stored is None else self._migrated(stored)
            return self._load_whole(data), data
        except Exception as error:  # A validator may raise anything.
            fact = str(error) if isinstance(error, ValueError) else repr(error)
            verb = "correct" if hasattr(self._kind, "migrate") else "convert it in"
            raise WorkflowChanged(
                f"the stored state does not fit {self.name} ({fact})",
                f"{verb} the static method {self._kind.__name__}.migrate, or replace the state "
                "with stepctl instance set") from error

    def dump(self, instance: object) -> Json:
        """Raises WorkflowBug unless the next request would get the same state back."""
        remedy = _STORABLE
        try:
            data = self._json_of(instance)
            if hasattr(self._kind, "migrate"):
                remedy = f"let {self._kind.__name__}.migrate return a current state unchanged"
                self._require_same(instance, self._migrated(data))
        except ValueError as error:
            raise WorkflowBug(f"the state of {self.name} could not be read back ({error}): "
                              f"{remedy}") from error
        return data

    def _json_of(self, instance: object) -> Json:
        data: Json = self.trip.noted(instance, literal(instance), on_fields=False)
        self._require_same(instance, data)
        return data

    def _require_same(self, instance: object, data: Json) -> None:
        if loss := next(_losses(instance, self._load_whole(data), ""), None):
            raise ValueError(loss)

    def _migrated(self, stored: Json) -> Json:
        """`migrate` gets a copy, which it may edit. Raises ValueError."""
        if not hasattr(self._kind, "migrate"):
            return stored
        try:
            data = literal(self._kind.migrate(copy.deepcopy(stored)))
        except Exception as error:
            line = traceback.extract_tb(error.__traceback__, 2)[-1]
            place = f" in line {line.lineno}" if line.name == "migrate" else ""
            raise ValueError(f"migrate has failed{place}: {error!r}") from error
        if not isinstance(data, dict):
            raise ValueError(f"migrate has returned {type(data).__name__}, and not a dict")
        return data

    def _load_whole(self, data: Json) -> Any:
        """A model would drop an unknown field, and the next request would delete it for good."""
        instance = self.trip.load(data)
        for each in misfits_in(instance, data) if self.trip.keys_of_classes else ():
            if len(each.unknown) > each.converted and (
                    not is_model(each.kind) or ignores_extra_fields(each.kind)):
                raise ValueError(f"{pointer_to(each.pointer, each.unknown[0])}: unknown")
        return instance


def state_form_of(kind: type) -> StateForm:
    """Raises Refused."""
    if not isinstance(form := vars(kind).get(FORM), StateForm):
        raise errors.Refused(f"the class {kind.__name__} has no instances: decorate it with "
                             "@worker.instance", "not_a_workflow")
    return form


def _shared_collections(kind: type) -> Iterator[str]:
    """A dataclass ignores an attribute without an annotation. One in capitals is a constant."""
    for name in () if is_model(kind) else dir(kind):
        if (name.islower() and not name.startswith("__")
                and name not in getattr(kind, "__dataclass_fields__")
                and isinstance(inspect.getattr_static(kind, name), (list, dict, set))):
            yield name


def _losses(before: Any, after: Any, pointer: str) -> Iterator[str]:
    """Yields what differs between a value and the one that was read from its JSON."""
    kind = type(before)
    if before is after:
        return
    if kind is type(after) and (dataclasses.is_dataclass(kind) or is_model(kind)):
        for field in fields_in(before):
            yield from _losses(getattr(before, field.name), getattr(after, field.name),
                               f"{pointer}/{field.name}")
        for name in getattr(before, "__dict__", {}).keys() - getattr(after, "__dict__", {}).keys():
            if is_data(getattr(before, name)) and not isinstance(
                    getattr(kind, name, None), functools.cached_property):
                yield f"{pointer}/{name} is no field"
        for name in getattr(kind, "__private_attributes__", ()):
            if any(_losses(getattr(before, name, None), getattr(after, name, None), "/")):
                yield f"{pointer}/{name} is private"
    elif isinstance(before, Mapping) and isinstance(after, Mapping):
        if before.keys() != after.keys():
            yield f"{pointer} would have other keys"
        elif getattr(before, "default_factory", 0) and not getattr(after, "default_factory", 0):
            yield f"{pointer} would lose the factory of its defaultdict"
        else:
            for key, item in before.items():
                yield from _losses(item, after[key], f"{pointer}/{key}")
    elif (isinstance(before, (list, tuple)) and isinstance(after, (list, tuple))
          and len(before) == len(after)):
        for index, item in enumerate(before):
            yield from _losses(item, after[index], f"{pointer}/{index}")
    elif before != after and is_data(before):
        if kind is not type(after):
            yield f"{pointer} would change from {kind.__name__} to {type(after).__name__}"
        elif not hasattr(before, "isoformat") or before.isoformat() != after.isoformat():
            yield f"{pointer} would have another value"  # A repeated hour equals no other zone's.
