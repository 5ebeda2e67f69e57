"""Finds the JSON form of a type annotation, so that a value arrives as that type or is refused."""

import collections
import contextlib
import dataclasses
import datetime
import enum
import functools
import pathlib
import sys
import types
import typing
from collections import abc
from dataclasses import dataclass, replace
from typing import Any, TypeVar

from ._steps_models import is_model, load_model, model_schema
from ._steps_schema import (
    ANY, SCALARS, Form, choice_form, list_form, mapping_form, mark_own_defaults, object_form,
    only_fit_form, tuple_form, union_form,
)
from ._value_parts import class_fields

_LISTS = (abc.MutableSequence, abc.Collection, abc.Iterable, abc.Reversible, abc.Container)
_QUALIFIERS = ("Final", "ReadOnly")
#: To a type checker, these classes of Pydantic are aliases.
_PYDANTIC_ALIASES = {
    "EmailStr": str, "StrictBool": bool, "PastDate": datetime.date, "FutureDate": datetime.date,
    **{f"{kind}Datetime": datetime.datetime for kind in ("Aware", "Naive", "Past", "Future")}}


def _origin(annotation: Any) -> Any:
    return typing.get_origin(annotation) or annotation


def _is_typed_dict(kind: Any) -> bool:
    """`typing.is_typeddict` does not know those of `typing_extensions`."""
    return isinstance(kind, type) and hasattr(kind, "__required_keys__")


def _is_named_tuple(kind: Any) -> bool:
    return isinstance(kind, type) and issubclass(kind, tuple) and hasattr(kind, "_fields")


def _substituted(hint: Any, generic: Any) -> Any:
    """Replaces the type variables in `hint` with the arguments of `generic`, or else with Any."""
    given = dict(zip(getattr(_origin(generic), "__parameters__", ()), typing.get_args(generic)))
    if isinstance(hint, TypeVar):
        return given.get(hint, Any)
    if typing.get_origin(hint) and (variables := getattr(hint, "__parameters__", ())):
        return hint[tuple(given.get(each, Any) for each in variables)]
    return hint


def _bases(annotation: Any) -> list[Any]:
    kind = _origin(annotation)
    return [_substituted(base, annotation)
            for base in vars(kind).get("__orig_bases__", kind.__bases__)
            if isinstance(_origin(base), type) and _origin(base).__module__ != "typing"]


def _declared_hints(kind: Any) -> dict[str, Any]:
    try:
        return typing.get_type_hints(kind, include_extras=True)
    except NameError:  # A class inside a function may name itself.
        return typing.get_type_hints(kind, localns={kind.__name__: kind}, include_extras=True)


def field_types(annotation: Any) -> dict[str, Any]:
    """An inherited field takes its type arguments from the base class that declares it."""
    declared = _declared_hints(_origin(annotation))
    fields = {name: _substituted(hint, annotation) for name, hint in declared.items()}
    for base in reversed(_bases(annotation)):
        inherited = _declared_hints(_origin(base))
        fields |= {name: hint for name, hint in field_types(base).items()
                   if inherited[name] == declared.get(name)}
    return fields


def _ignoring_unknown_fields(kind: Any, form: Form) -> Form:
    """A field with a default also counts as missing, so that a renamed one is noticed."""
    def load(value: Any) -> Any:
        try:
            return form.load(value)
        except ValueError:
            if not isinstance(value, dict) or not keys < value.keys():
                raise
        return form.load({key: item for key, item in value.items() if key in keys})

    keys = {each.read_as or each.name for each in class_fields(kind)}
    return Form(form.schema, load) if keys or dataclasses.is_dataclass(kind) else form


@dataclass(frozen=True)
class Forms:
    """Makes the forms of annotations that were written in the module `module`."""

    module: str | None = None
    #: A step may return any type. One without a form matters only when its value is loaded.
    for_result: bool = False
    #: Only the types of `_basic` have a form.
    is_basic: bool = False
    #: A dataclass or model ignores unknown fields if none of its own is missing.
    is_lenient: bool = False
    #: The enclosing types, each with a list that receives its form, for one that contains itself.
    outer: tuple[tuple[Any, list[Form]], ...] = ()
    #: It receives the keywords that `Annotated` adds to a schema, which `load` does not check.
    keywords: set[str] = dataclasses.field(default_factory=set)

    def of(self, annotation: Any) -> Form:
        """Raises TypeError if the type has no JSON form, unless this is for a result."""
        for enclosing, made in self.outer:
            if enclosing == annotation:
                if self.is_basic and not is_model(annotation):
                    raise TypeError(f"{annotation!r} contains itself")
                return Form({}, lambda value: made[0].load(value))
        made = []
        inner = replace(self, outer=(*self.outer, (annotation, made)))
        try:
            form = inner._basic(annotation) or (
                None if self.is_basic else inner._alias(annotation) or inner._class(annotation))
            if form is None:
                raise TypeError(f"{annotation!r} has no JSON form")
        except (TypeError, NameError) as error:
            if not self.for_result:
                raise
            form = self._formless(annotation, str(error))
        if self.is_lenient and isinstance(kind := _origin(annotation), type):
            form = _ignoring_unknown_fields(kind, form)
        made.append(form)
        return form

    def open_schema(self, annotation: Any) -> dict[str, Any]:
        """The schema of an output or of a model's field, which is empty beyond the basic types.

        A stricter one would refuse references that work, and input that a model can convert.
        """
        try:
            basic = Forms(is_basic=True, outer=self.outer, keywords=self.keywords)
            return basic.of(annotation).schema
        except (TypeError, NameError):
            return {}

    def _basic(self, annotation: Any) -> Form | None:
        origin, arguments = _origin(annotation), typing.get_args(annotation)
        if origin in (typing.Annotated, typing.Required, typing.NotRequired):
            form = self.of(arguments[0])
            keywords = {keyword: value for extra in arguments[1:] if isinstance(extra, abc.Mapping)
                        for keyword, value in extra.items()}
            self.keywords.update(keywords)
            return Form(form.schema | keywords, form.load)
        if origin in (typing.Union, types.UnionType):
            forms = [self.of(each) for each in arguments]
            if self.is_lenient:
                return only_fit_form(Forms(self.module, self.for_result).of(annotation), forms)
            return union_form(forms)
        if origin is typing.Literal:
            return choice_form(list(arguments))
        if origin in (list, abc.Sequence):
            return list_form(self.of(arguments[0]) if arguments else ANY)
        if origin in (dict, abc.Mapping) and (not arguments or arguments[0] is str):
            return object_form({}, [], self.of(arguments[1]) if arguments else ANY)
        if origin in SCALARS:
            return SCALARS[origin]
        if isinstance(annotation, typing.NewType):
            return self.of(getattr(annotation, "__supertype__"))
        if isinstance(annotation, enum.EnumMeta):
            if enum.Flag in annotation.__mro__:
                return SCALARS[int].then(annotation)
            return choice_form(list(annotation))
        if is_model(annotation):
            return Form(model_schema(annotation, self.open_schema),
                        functools.partial(load_model, annotation))
        if typing.Generic in getattr(origin, "__mro__", ()):
            return None
        if typing.is_typeddict(origin):
            return self._typed_dict(annotation)
        return self._dataclass(annotation) if dataclasses.is_dataclass(origin) else None

    def _alias(self, annotation: Any) -> Form | None:
        """The form of an annotation that stands for another one."""
        origin, arguments = _origin(annotation), typing.get_args(annotation)
        if annotation is None:
            return self.of(type(None))
        if annotation is typing.LiteralString:
            return self.of(str)
        if isinstance(annotation, (typing.ForwardRef, str)) and self.module in sys.modules:
            holder: Any = types.SimpleNamespace(__annotations__={"it": annotation})
            names = vars(sys.modules[str(self.module)])
            return self.of(typing.get_type_hints(holder, names, include_extras=True)["it"])
        if type(origin).__name__ == "TypeAliasType":
            return self._inside(origin).of(_substituted(origin.__value__, annotation))
        if getattr(origin, "_name", "") in _QUALIFIERS:
            return self.of(arguments[-1]) if arguments else ANY
        return self._result_alias(origin, arguments) if self.for_result else None

    def _result_alias(self, origin: Any, arguments: tuple[Any, ...]) -> Form | None:
        name = getattr(origin, "__name__", "")
        if origin in (abc.Awaitable, abc.Coroutine):
            return self.of(arguments[-1]) if arguments else ANY
        if isinstance(origin, TypeVar):
            return self.of(origin.__bound__ or Any)
        if name in ("TypeGuard", "TypeIs"):
            return self.of(bool)
        if name in _PYDANTIC_ALIASES and origin.__module__.startswith("pydantic."):
            return self.of(_PYDANTIC_ALIASES[name])
        return None

    def _class(self, annotation: Any) -> Form | None:
        origin, arguments = _origin(annotation), typing.get_args(annotation)
        first, second, *_ = *arguments, Any, Any
        if _is_typed_dict(origin):
            return self._typed_dict(annotation)
        if dataclasses.is_dataclass(origin):
            return self._dataclass(annotation)
        if pathlib.PurePath in getattr(origin, "__mro__", ()):
            return SCALARS[str].then(origin)
        if origin in _LISTS:
            return list_form(self.of(first))
        if origin in (dict, abc.Mapping, abc.MutableMapping):
            return mapping_form(self.of(first), self.of(second))
        if origin is collections.defaultdict:
            return mapping_form(self.of(first), self.of(second)).then(
                functools.partial(origin, None))
        if origin in (collections.OrderedDict, collections.Counter):
            return mapping_form(self.of(first), self.of(second)).then(origin)
        if origin is tuple and (second is ... or not hasattr(annotation, "__args__")):
            return list_form(self.of(first)).then(tuple)
        if origin is tuple:
            return tuple_form([self.of(each) for each in arguments], len(arguments))
        if _is_named_tuple(origin):
            hints = field_types(annotation)
            items = [self._inside(origin).of(hints.get(name, Any)) for name in origin._fields]
            return tuple_form(items, len(items) - len(origin._field_defaults)).then(
                lambda values: origin(*values))
        return self._subclass(annotation) if isinstance(origin, type) else None

    def _subclass(self, annotation: Any) -> Form | None:
        """The form of a subclass of a JSON type, such as Django's SafeString."""
        kind = _origin(annotation)

        def convert(value: Any) -> Any:
            with contextlib.suppress(TypeError, LookupError):
                if (converted := kind(value)) == value:
                    return converted
            return formless.load(value)

        formless = self._formless(kind, f"{kind.__name__} cannot be made from its JSON")
        for base in _bases(annotation):
            if issubclass(_origin(base), (str, int, float, list, tuple, dict)):
                return self._inside(kind).of(base).then(convert)
        return None

    def _typed_dict(self, annotation: Any) -> Form:
        kind, hints = _origin(annotation), field_types(annotation)
        # With postponed annotations, __required_keys__ misses Required and NotRequired.
        required = [name for name, hint in hints.items() if _origin(hint) is typing.Required or (
            name in kind.__required_keys__ and _origin(hint) is not typing.NotRequired)]
        # A type checker lets a step return a TypedDict that has further keys.
        return object_form({name: self._inside(kind).of(hint) for name, hint in hints.items()},
                           required, ANY if self.for_result else None)

    def _dataclass(self, annotation: Any) -> Form:
        """A field with `init=False` is optional, and replaces what `__post_init__` has computed."""
        kind, hints = _origin(annotation), field_types(annotation)
        fields = [field for field in dataclasses.fields(kind) if field.init]
        late = [field.name for field in dataclasses.fields(kind) if not field.init]
        forms = {field.name: self._inside(kind).of(hints[field.name]) for field in fields}
        for name in late:
            with contextlib.suppress(TypeError, NameError):  # It may be a lock or a connection.
                forms[name] = self._inside(kind).of(hints[name])

        def construct(values: dict[str, Any]) -> Any:
            assigned = {name: values.pop(name) for name in late if name in values}
            instance = kind(**values)
            for name, value in assigned.items():
                object.__setattr__(instance, name, value)
            return instance

        form = object_form(forms, [field.name for field in fields
                                   if field.default is dataclasses.MISSING
                                   and field.default_factory is dataclasses.MISSING])
        defaults = {field.name: field.default for field in fields}
        return Form(mark_own_defaults(form.schema, defaults), form.load).then(construct)

    def _formless(self, annotation: Any, reason: str) -> Form:
        """JSON data may be of the type as it is, as a string is Hashable."""
        def load(value: Any) -> Any:
            with contextlib.suppress(TypeError):  # `isinstance` takes only plain classes.
                if isinstance(value, annotation):
                    return value
            raise ValueError(f"{reason}; use a dataclass, a model, a JSON type or Any")

        return Form({}, load)

    def _inside(self, kind: Any) -> "Forms":
        return replace(self, module=kind.__module__)


def is_basic(annotation: Any) -> bool:
    """Version 1.0 converted only these types, and gave functions other results as plain JSON."""
    try:
        Forms(is_basic=True).of(annotation)
    except (TypeError, NameError):
        return False
    return True
