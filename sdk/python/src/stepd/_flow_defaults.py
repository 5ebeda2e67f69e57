"""Records the fields and defaults of a function's arguments and results, for later deploys."""

import contextlib
import copy
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

from ._flow_arguments import canonical
from ._renamed_fields import class_name, misfits_in
from ._round_trip import RoundTrip
from ._steps_models import dump_model, fields_given, is_model
from ._transport import Json
from ._value_parts import fields_in, parts
from ._values import classes_in, literal, pointer_to

#: stepd takes twice as much, and writes the memo with each turn.
_MEMO_BYTES_MAX = 512 << 10


class _Default(NamedTuple):
    #: The keys that lead to it in the JSON, and its own JSON.
    path: tuple[Any, ...]
    data: Any
    #: The dataclass or model, or None for a parameter.
    owner: Any
    name: str
    value: Any


def _defaults_in(value: Any, data: Any, path: tuple[Any, ...],
                 given: Mapping[str, Any]) -> Iterator[_Default]:
    """It leaves out those without JSON, such as a lock or an excluded field."""
    present = list(parts(value, data))
    names = {own for own, _, _ in present}
    absent = [each for each in fields_in(value) if each.name not in names and each.read_as]
    if absent and isinstance(data, dict):
        written = None
        for field in absent:
            with contextlib.suppress(Exception):  # A model's own serializer may raise anything.
                default = shown = getattr(value, field.name)
                if is_model(type(value)):
                    written = written or dump_model(value)
                    shown = written[field.written_as]
                canonical(shown := literal(shown))
                yield _Default((*path, field.read_as), shown, value, field.name, default)
    for name, default in given.items():
        if name not in data:
            with contextlib.suppress(ValueError):
                canonical(shown := literal(default))
                yield _Default((name,), shown, None, name, default)
    for _, part, key in present:
        if isinstance(data[key], (dict, list)) and part is not data[key]:
            yield from _defaults_in(part, data[key], (*path, key), {})


def _pointer(default: _Default) -> str:
    return "".join(pointer_to("", str(key)) for key in default.path)


def _reloaded(data: Any, load: Callable[[Any], Any], changed: list[_Default]) -> Any:
    """Loads the JSON with these defaults in it. Raises ValueError if one cannot be restored."""
    data = copy.deepcopy(data)
    for default in changed:
        holder = data
        for key in default.path[:-1]:
            holder = holder[key]
        holder[default.path[-1]] = copy.deepcopy(default.data)
    loaded = load(data)
    children: dict[int, dict[Any, Any]] = {}
    for default in changed:
        owner, value, holder = None, loaded, data
        for key in default.path:
            if id(holder) not in children:
                children[id(holder)] = {each: part for _, part, each in parts(value, holder)}
            owner, value, holder = value, children[id(holder)].get(key), holder[key]
        if value and classes_in(default.value) and not classes_in(value):
            raise ValueError(f"{default.name} has no annotation")
        if is_model(type(owner)):
            fields_given(owner).discard(default.name)
    return loaded


class Memo:
    """What one run of a function has stepd keep for later runs."""

    #: Unknown fields are suspicious only then; in fresh input they are usual.
    is_replaying = False

    def __init__(self, recorded: Json) -> None:
        self.fields = dict(recorded)
        #: The fields that stepd does not have yet.
        self.changes: Json = {}
        #: The class, field name and JSON of each default that the function was given.
        self.defaults: set[tuple[type, str, bytes]] = set()
        self._bytes = len(canonical(recorded)) if recorded else 0
        self._recorded = recorded
        self._has_models = False

    def put(self, name: str, value: Any) -> None:
        if self.fields.get(name) != value:
            self.fields[name] = self.changes[name] = value

    def put_if_room(self, name: str, value: Any) -> None:
        if self.fields.get(name) != value and (value is None or self._bytes <= _MEMO_BYTES_MAX):
            self._bytes += len(canonical({name: value}))
            self.put(name, value)

    def expect(self, trip: RoundTrip) -> None:
        """Records the keys of a type's classes, once for each version that a class has had."""
        for kind, keys in trip.keys_of_classes.items():
            self._has_models = True
            versions = self.fields.get(name := f"fields/{class_name(kind)}", [])
            if keys not in versions and self._bytes <= _MEMO_BYTES_MAX:
                self._bytes += len(canonical({name: keys}))
                self.put(name, [*versions, keys])

    def refuse_renamed(self, loaded: Any, data: Any, filled: Mapping[str, Any] | None) -> None:
        """Raises ValueError if a class ignores a key that it had, and defaults one that it lacked.

        `filled` has the defaults that this value has got before, unless they were not recorded.
        A replay relies on them for a class without recorded keys, as in a history of version 1.4.
        """
        if not self._has_models or not (self._recorded or self.is_replaying):
            return
        for misfit in misfits_in(loaded, data):
            versions = self.fields.get(name := f"fields/{class_name(misfit.kind)}", [])
            if self.is_replaying and filled is not None and name not in self._recorded:
                versions = [set(misfit.unknown).difference(*versions)]
            for keys in versions:
                misfit.refuse_renaming(
                    [key for key in misfit.unknown if key in keys],
                    [key for key in misfit.defaults if key not in keys
                     and pointer_to(misfit.pointer, key) not in (filled or ())])

    def keep_defaults(self, name: str, loaded: Any, data: Any, load: Callable[[Any], Any],
                      parameters: Mapping[str, Any], warn: Callable[[str], object]) -> Any:
        """Returns `loaded`, which is `load(data)`, with the defaults recorded under `name`.

        Raises ValueError if a default would replace the value of a renamed field.
        """
        if not (defaults := list(_defaults_in(loaded, data, (), parameters))):
            self.refuse_renamed(loaded, data, None)  # A new alias hides that a field is absent.
            return loaded
        recorded = self.fields.get(name) or {}
        changed = [each._replace(data=old) for each in defaults if canonical(each.data)
                   != canonical(old := recorded.get(_pointer(each), each.data))]
        try:
            if changed:
                loaded = _reloaded(data, load, changed)
                defaults = list(_defaults_in(loaded, data, (), parameters))
        except ValueError as error:
            warn(f"the default of {_pointer(changed[0])} has changed, and the recorded one cannot "
                 f"be restored ({error}): use a type that takes both")
        self.defaults.update((type(each.owner), each.name, canonical(each.data))
                             for each in defaults)
        new = [each for each in defaults if _pointer(each) not in recorded]
        if new and self._bytes <= _MEMO_BYTES_MAX:
            added = {_pointer(each): each.data for each in new}
            self._bytes += len(canonical({name: added}))
            if self._bytes <= _MEMO_BYTES_MAX:
                self.put(name, recorded | added)
            else:
                warn("there are too many defaults to record, so a replay makes them again: send "
                     "all fields")
        self.refuse_renamed(loaded, data, recorded if self._bytes <= _MEMO_BYTES_MAX else None)
        return loaded
