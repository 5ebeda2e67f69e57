"""A function that is served as a step: its description, its arguments and the job that runs it."""

import asyncio
import contextlib
import copy
import functools
import inspect
import logging
import types
import typing
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Concatenate, Generic, ParamSpec, Protocol, TypeVar, overload

from . import errors
from ._flow_arguments import duration_text, with_secrets
from ._flow_errors import WorkflowBug
from ._flow_fit import JobArguments
from ._flow_loop import FlowLoop
from ._references import SECRET, escaped
from ._round_trip import RoundTrip, warn_once
from ._step_job import escaped_arguments, job_for
from ._steps_call import Call, call_of
from ._steps_outcomes import Refused, Retry
from ._steps_schema import (
    ANY, Form, WrongShape, list_form, load_field, mark_own_defaults, object_form,
    without_own_defaults,
)
from ._steps_types import Forms, is_basic
from ._transport import Json
from ._value_notes import allowing_notes, has_notes, without_notes
from ._values import classes_in, literal

_P = ParamSpec("_P")
_R = TypeVar("_R")
_F = TypeVar("_F", bound=Callable[..., Any])
_UNCONSTRAINING = {"title", "description", "default", "examples", "deprecated"}
_ON_KEYS = {"additionalProperties", "maxProperties", "propertyNames", "unevaluatedProperties"}
_log = logging.getLogger("stepd.steps")


class BadInput(Refused):
    """The arguments have the right shape, but the step's types reject their values."""


class _Signature:
    """The parameters of a step's function, compensation or probe, that a call supplies."""

    def __init__(self, function: Callable[..., Any], leading: int = 0,
                 injected: Sequence[str] = ()) -> None:
        self.function = function
        self.is_async = inspect.iscoroutinefunction(function)
        self.name = getattr(function, "__name__", repr(function))
        self.hints = typing.get_type_hints(function, include_extras=True)
        self.module: str | None = getattr(function, "__module__", None)
        #: For a compensation or probe: the forms of the annotations that differ from the step's.
        self.own_forms: dict[str, Form] = {}
        self.call_names: list[str] = []
        self.defaults: dict[str, Any] = {}  # of all other parameters; Parameter.empty: required
        self.rest: str | None = None  # the name of **kwargs
        self.keywords: set[str] = set()  # See `Forms.keywords`.
        parameters = [each for each in inspect.signature(function).parameters.items()
                      if each[0] not in injected][leading:]
        self.positional = [name for name, parameter in parameters
                           if parameter.kind is parameter.POSITIONAL_OR_KEYWORD]
        for name, parameter in parameters:
            if parameter.kind in (parameter.POSITIONAL_ONLY, parameter.VAR_POSITIONAL):
                raise TypeError(f"{self.name}: {name} is positional, but arguments come by name")
            if parameter.kind is parameter.VAR_KEYWORD:
                self.rest = name
            elif self.hints.get(name) is Call:
                self.call_names.append(name)
            else:
                self.defaults[name] = parameter.default

    def form(self, name: str) -> Form:
        try:
            return Forms(self.module, keywords=self.keywords).of(self.hints.get(name, Any))
        except TypeError as error:
            raise TypeError(f"{self.name}: parameter {name}: {error}; use a dataclass, a model, a "
                            f"TypedDict, a JSON type or Any{self.hint_at_injection()}") from None

    def hint_at_injection(self, values: Sequence[Any] = (), named: Iterable[str] = ()) -> str:
        """`functools.wraps` also shows the parameters that the decorator supplies."""
        missing = [name for name in self.defaults.keys() - set(named)
                   if self.defaults[name] is inspect.Parameter.empty]
        if len(missing) <= len(values) or not hasattr(self.function, "__wrapped__"):
            return ""
        return "; if a decorator supplies a parameter, name it in the step's option `injected`"

    def arguments(self) -> Form:
        return object_form(
            {name: self.form(name) for name in self.defaults},
            [name for name, value in self.defaults.items() if value is inspect.Parameter.empty],
            self.form(self.rest) if self.rest else None)

    def adapt(self, name: str, given: Any, loaded: Any, warn: Callable[[str], object]) -> Any:
        """Converts the step's argument to this function's annotation, unless it is of that type.

        A wrong annotation must not block a rollback, so it is only reported.
        """
        if name not in self.own_forms:
            return loaded
        with contextlib.suppress(TypeError):  # `isinstance` takes only plain classes.
            if isinstance(loaded, self.hints[name]):
                return loaded
        try:
            own = RoundTrip(self.hints[name], self.own_forms[name].load).load(given)
        except ValueError as error:
            warn(f"{self.name}: {name} does not fit its annotation ({error}), and arrives as in "
                 "the step; annotate both alike")
            return loaded
        # An annotation such as Sequence[Any] leaves the types of the items to the step.
        return loaded if type(own) is type(loaded) and not classes_in(own) else own


class _JobMethod(Protocol):
    """To a type checker, `step.job` takes the step's parameters without a leading Call."""

    @overload
    def __get__(self, step: Callable[Concatenate[Call, _P], Any],
                owner: Any, /) -> Callable[_P, dict[str, Any]]: ...

    @overload
    def __get__(self, step: "Step[_P, Any]", owner: Any, /) -> Callable[_P, dict[str, Any]]: ...


def _typed_job(method: Any) -> _JobMethod:
    return typing.cast(_JobMethod, method)


class Step(Generic[_P, _R]):
    """A function that is served as a step. Calling it calls the function."""

    _leading = 0  # how many of the first parameters are not arguments

    @overload
    def __init__(self, step_type: str, function: Callable[_P, _R],
                 settings: Mapping[str, Any]) -> None: ...

    @overload
    def __init__(self, function: Callable[_P, _R], settings: Mapping[str, Any]) -> None: ...

    def __init__(self, *values: Any, **named: Any) -> None:
        """A step without a type can be called directly, but a flow cannot run it."""
        has_type = "step_type" in named or (values and isinstance(values[0], str))
        if not has_type and len(values) + len(named) < 3:
            values = ("", *values)
        self._define(*values, **named)

    def _define(self, step_type: str, function: Callable[_P, _R],
                settings: Mapping[str, Any]) -> None:
        functools.update_wrapper(self, function)
        self._type = step_type
        self._function = function
        settings = dict(settings)
        self._injected: Sequence[str] = settings.pop("injected", ())
        self._job_fields: dict[str, Any] = {}
        execute = _Signature(function, self._leading, self._injected)
        self._phases = {"execute": execute}
        self._forms = {name: execute.form(name) for name in execute.defaults}
        self._rest = execute.form(execute.rest) if execute.rest else ANY
        self._arguments = execute.arguments()
        self._trips = {name: RoundTrip(execute.hints[name], self._forms.get(name, self._rest).load)
                       for name in (*self._forms, execute.rest or "") if name in execute.hints}
        result = execute.hints.get("return", Any)
        self._output = Forms(execute.module, for_result=True, is_lenient=True).of(result)
        self._has_own_schema = settings.get("args_schema") is not None
        #: Otherwise, only stepd checks some constraints on the arguments.
        self._checks_whole_schema = not self._has_own_schema and execute.keywords <= _UNCONSTRAINING
        self._output_trip = RoundTrip(result, self._output.load)
        self._has_basic_output = is_basic(result)
        self._description: dict[str, Any] = {
            "description": inspect.getdoc(function), "args_schema": self._arguments.schema,
            "output_schema": Forms().open_schema(result),
            **{name: value for name, value in settings.items() if value is not None}}
        self._description["args_schema"] = mark_own_defaults(self._description["args_schema"],
                                                             execute.defaults)

    def __call__(self, *args: _P.args, **kwargs: _P.kwargs) -> _R:
        return self._function(*args, **kwargs)

    @_typed_job
    def job(self, /, *values: Any, **args: Any) -> dict[str, Any]:
        """The job that runs this step. Add fields as in `step.job(...) | {"delay": "1h"}`.

        Such a field replaces the step's setting, and None removes it.
        The arguments are data, never references. Raises stepd.Refused if they do not fit.
        """
        return self._job("task", values, args)

    def compensate(self, function: _F) -> _F:
        """Decorates the function that undoes the step. It takes any of the step's parameters.

        It may be called although the step took no effect, and must then succeed.
        """
        return self._add("compensate", function)

    def probe(self, function: _F) -> _F:
        """Decorates the function that returns TookEffect or TookNoEffect for a call in doubt."""
        return self._add("probe", function)

    def _add(self, phase: str, function: _F) -> _F:
        signature, execute = _Signature(function, 0, self._injected), self._phases["execute"]
        for name in signature.defaults:
            if name not in self._forms and not execute.rest:
                raise TypeError(f"{signature.name}: {execute.name} has no parameter {name}; to "
                                "receive the call, annotate a parameter with Call")
            if signature.hints.get(name, Any) not in (Any, execute.hints.get(name)):
                with contextlib.suppress(TypeError, NameError):  # It may be a base class.
                    signature.own_forms[name] = signature.form(name)
        self._phases[phase] = signature
        return function

    def _apply_settings(self, **settings: Any) -> None:
        """Sets the fields that a step or workflow function gives to each of its jobs."""
        fields = {name: value for name, value in settings.items() if value is not None}
        if isinstance(fields.get("queue"), Mapping):
            self._description["queue"], fields["queue"] = literal(fields["queue"]), self._type
        if "delay" in fields:
            fields["delay"] = duration_text(fields["delay"])
        self._job_fields = literal(escaped(fields))
        if fields:
            self._description["job"] = self._job_fields

    def _with_defaults(self, timeout: float | None, retry: Mapping[str, float]) -> "Step[_P, _R]":
        """The copy shares the phases, so it also gets a compensation that is added later."""
        step = copy.copy(self)
        step._description = own = dict(self._description)
        if timeout is not None and "heartbeat_ms" not in own:
            own.setdefault("timeout_ms", round(timeout * 1000))
        if retry:
            own["retry"] = {**retry, **own.get("retry", {})}
        return step

    def _describe(self, *, for_worker: bool = False) -> dict[str, Any]:
        description = self._description | {phase: phase in self._phases
                                           for phase in ("compensate", "probe")}
        if for_worker:
            description["args_schema"] = without_own_defaults(description["args_schema"])
        else:
            description.pop("heartbeat_ms", None)
            description.pop("outage_ms", None)
        if not self._has_own_schema and any(trip.is_needed and trip.rivals
                                            for trip in self._trips.values()):
            description["args_schema"] = allowing_notes(description["args_schema"])
        return description

    def _job(self, step_id: str, values: tuple[Any, ...], args: Json) -> Json:
        loop: object = asyncio._get_running_loop()
        data = (self._arguments_in_function(loop, values, args) if isinstance(loop, FlowLoop)
                else escaped_arguments(self._checked_arguments(values, args)))
        return job_for(self, step_id, data)

    def _arguments_in_function(self, loop: FlowLoop, values: tuple[Any, ...], args: Json) -> Json:
        """They may contain secrets, and a mistake in them must not roll the caller back."""
        secrets: dict[str, str] = {}
        try:
            plain = escaped_arguments(self._checked_arguments(values, args, secrets))
            data = JobArguments(with_secrets(plain, secrets, lambda name: {SECRET: name}))
        except errors.Refused as error:
            loop.fail(WorkflowBug(str(error)))
        except LookupError:
            loop.fail(WorkflowBug(f"an argument of {self._type} has a secret and a field that "
                                  "begins with $: pass the secret as an argument of its own"))
        data.given = self._by_name(values, args)
        return data

    def _checked_arguments(self, values: tuple[Any, ...], args: Json,
                           secrets: dict[str, str] | None = None) -> Json:
        try:
            given = self._by_name(values, args)
            # Notes on fields would change content that a repeated `key` must match.
            data = self._noted(given, literal(given, secrets), on_fields=False)
            if not secrets:
                self._load_arguments(data)
            self._check_sent(given, data, warn_once)
        except (TypeError, ValueError) as error:
            hint = self._phases["execute"].hint_at_injection(values, args)
            raise errors.Refused(f"the arguments do not fit {self._type}: {error}{hint}",
                                 "bad_arguments") from None
        return data

    def _by_name(self, values: Sequence[Any], named: dict[str, Any]) -> dict[str, Any]:
        """The arguments of a Python call, which omits a leading Call. Raises TypeError."""
        execute = self._phases["execute"]
        if not values and named.keys().isdisjoint(execute.call_names):
            return named
        names = execute.positional
        if names and names[0] in execute.call_names:
            names = names[1:]
        if len(values) > len(names) or not named.keys().isdisjoint(names[:len(values)]):
            raise TypeError("there are too many positional arguments: pass them by name")
        return {name: value for name, value in (*zip(names, values), *named.items())
                if name not in execute.call_names}

    def _trip_of(self, name: str) -> RoundTrip | None:
        return self._trips.get(name if name in self._forms else self._phases["execute"].rest or "")

    @functools.cached_property
    def _outputs_trip(self) -> RoundTrip:
        """The output of a `flow.map` of this step."""
        result = self._phases["execute"].hints.get("return", Any)
        return RoundTrip(types.GenericAlias(list, result), list_form(self._output).load)

    @functools.cached_property
    def _marks_models(self) -> bool:
        """Whether it takes a model, and the user has written no schema that could refuse a note."""
        return (not self._has_own_schema and self._phases["execute"].keywords.isdisjoint(_ON_KEYS)
                and any(trip.keys_of_classes for trip in self._trips.values()))

    @functools.cached_property
    def _takes_fields(self) -> bool:
        return any(trip.has_fields for trip in self._trips.values())

    @functools.cached_property
    def _may_change_arguments(self) -> bool:
        return any(trip.is_needed for trip in self._trips.values())

    def _noted(self, given: dict[str, Any], data: dict[str, Any], *,
               on_fields: bool = True) -> dict[str, Any]:
        """Adds notes to the JSON of the arguments. A user's own schema could refuse them."""
        if self._has_own_schema or not self._may_change_arguments:
            return data
        return data | {name: trip.noted(value, data[name], on_fields=on_fields)
                       for name, value in given.items() if (trip := self._trip_of(name))}

    def _marked_exact(self, data: dict[str, Any]) -> dict[str, Any]:
        """With these notes, a worker of a later build notices a renamed field of a model."""
        return {name: trip.marked_exact(item) if (trip := self._trip_of(name)) else item
                for name, item in data.items()}

    def _check_sent(self, given: dict[str, Any], data: dict[str, Any],
                    warn: Callable[[str], object]) -> None:
        """`data` is the JSON of the arguments. It warns of those that will arrive changed."""
        for name, value in given.items():
            if trip := self._trip_of(name):
                trip.check(value, data[name], warn)

    def _load_argument(self, name: str, data: Any) -> Any:
        trip = self._trip_of(name)
        return load_field(Form({}, trip.load) if trip else ANY, name, data)

    def _load_arguments(self, data: dict[str, Any]) -> Any:
        if not (self._takes_fields or self._may_change_arguments) or not has_notes(data):
            return self._arguments.load(data)
        return self._arguments.load(without_notes(data)) | {
            name: self._load_argument(name, item) for name, item in data.items() if has_notes(item)}

    def _bind(self, question: dict[str, Any], warn: Callable[[str], object] = _log.warning,
              ) -> "tuple[Call, functools.partial[Any]]":
        phase = question["phase"]
        signature = self._phases.get(phase)
        if signature is None:
            raise Retry("phase_not_offered", f"{question['step_type']} has no {phase} function, "
                        "but the job was accepted with one; deploy it again")
        try:
            arguments = (self._load_arguments(question["args"]) if phase == "execute"
                         else self._arguments_for(signature, question["args"], warn))
        except ValueError as error:
            message = f"the arguments do not fit {signature.name}: {error}"
            if phase == "execute" and self._is_from_other_build(question["args"]):
                raise Retry("bad_arguments", message, no_effect=True) from None
            kind = Refused if isinstance(error, WrongShape) else BadInput
            raise kind("bad_arguments", message) from None
        call = call_of(question)
        for name in signature.call_names:
            arguments[name] = call
        return call, functools.partial(signature.function, **arguments)

    def _is_from_other_build(self, given: Any) -> bool:
        """Whether an argument has a name that stepd would have refused under this schema."""
        schema = self._description["args_schema"]
        return (isinstance(given, dict) and schema.get("additionalProperties") is False
                and any(name not in schema.get("properties", ()) for name in given))

    def _arguments_for(self, signature: _Signature, given: dict[str, Any],
                       warn: Callable[[str], object]) -> dict[str, Any]:
        """Only those that it takes: the step's other parameters may have changed since it ran."""
        arguments = {}
        for name, value in given.items():
            if name in signature.defaults or signature.rest:
                loaded = self._load_argument(name, value)
                arguments[name] = signature.adapt(name, value, loaded, warn)
        for name, own in signature.defaults.items():
            default = self._phases["execute"].defaults.get(name, inspect.Parameter.empty)
            arguments.setdefault(name, own if default is inspect.Parameter.empty else default)
            if arguments[name] is inspect.Parameter.empty:
                raise WrongShape(f"{name}: missing")
        return arguments
