"""Addresses a request to an instance, for a function, a client and the test kit (I10)."""

import asyncio
import functools
import inspect
import types
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, Generic, NamedTuple, ParamSpec, Self, TypeVar, overload

from . import errors
from ._flow_arguments import Duration
from ._flow_fit import JobArguments
from ._flow_loop import FlowLoop
from ._instance_state import state_form_of
from ._step import Step
from ._transport import Json

_P = ParamSpec("_P")
_R = TypeVar("_R")
_PLACES = {"id": "a client's send or call, and flow.send", "wait": "client.call",
           "delay": "flow.send in a method"}


def watched(function: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps an async method of a class, so that a request notices a call without `await`."""
    @functools.wraps(function)
    def call(*values: Any, **args: Any) -> Any:
        coroutine, loop = function(*values, **args), asyncio._get_running_loop()
        if isinstance(loop, FlowLoop) and inspect.iscoroutine(coroutine):
            loop.method_calls.append(coroutine)
        return coroutine

    return inspect.markcoroutinefunction(call)


class Method(Generic[_P, _R]):
    """A `@request` of a class, such as `Wallet.buy`, which `send` and `call` take.

    Called on `self` with the flow, it runs as part of the caller's request.
    """

    _step: Step[Any, Any]
    _options: Json = {}

    def __repr__(self) -> str:
        return f"<Method {self._step._type}>"

    @overload
    def __get__(self, instance: None, owner: Any, /) -> Self: ...

    @overload
    def __get__(self, instance: object, owner: Any,
                /) -> Callable[Concatenate[Any, _P], Coroutine[Any, Any, _R]]: ...

    def __get__(self, instance: object, owner: Any, /) -> Any:
        if instance is None:
            return self
        return types.MethodType(watched(self._step._function), instance)

    def options(self, *, id: str | None = None, delay: Duration | None = None,
                wait: Duration | None = None) -> Self:
        """Sets options for a send: `client.send(Wallet.buy.options(id="7"), "ada", item="cup")`.

        A repeated send with the same `id` does nothing. Only a method can send with a `delay`.
        `wait` bounds `client.call`.
        """
        method = type(self)()
        method._step = self._step
        method._options = self._options | _present({"id": id, "delay": delay, "wait": wait})
        return method


class Send(NamedTuple):
    """The parameters of a `send` or `call`, in either of its forms."""

    #: It has `function`, `instance`, `key`, `data` and the options, unless they are None.
    fields: Json
    #: It has the reply's type, unless the method was given by name.
    step: Step[Any, Any] | None = None


def _present(fields: Json) -> Json:
    return {name: value for name, value in fields.items() if value is not None}


def name_of(function: object) -> str:
    """Returns the name under which a function or class has its instances. Raises Refused."""
    if isinstance(function, str) and function:
        return function
    if isinstance(function, Step) and function._description.get("workflow"):
        return function._type
    if isinstance(function, type):
        return state_form_of(function).name
    raise errors.Refused(f"{getattr(function, '__name__', function)!r} is not a workflow function "
                         "or a request: pass a name, a function with @worker.workflow, or a "
                         "@request of a class with @worker.instance", "not_a_workflow")


def _by_name(function: object, instance: str, key: str, data: Any = None, *, id: str | None = None,
             delay: Duration | None = None, wait: Duration | None = None) -> Send:
    return Send(_present({"function": name_of(function), "instance": instance, "key": key,
                          "data": data, "id": id, "delay": delay, "wait": wait}))


def _typed(method: Method[Any, Any], values: tuple[Any, ...], args: Json) -> Send:
    step = method._step
    if not values or not isinstance(values[0], str):
        raise errors.Refused(f"the request {step._type} names no instance: pass that name as a "
                             "string, before the arguments", "bad_arguments")
    if not step._phases["execute"].rest:
        for name in args.keys() & _PLACES.keys() - step._forms.keys():
            raise errors.Refused(f"{step._type} has no parameter {name}: for the option, write "
                                 f"{step._function.__qualname__}.options({name}=...)",
                                 "bad_arguments")
    data = JobArguments(step._checked_arguments(values[1:], args))
    data.given = step._by_name(values[1:], args)
    function, _, key = step._type.rpartition(".")
    return Send({"function": function, "instance": values[0], "key": key, "data": data,
                 **method._options}, step)


def send_of(values: tuple[Any, ...], args: Json, *options: str) -> Send:
    """Takes the parameters of a `send` or `call` that allows these options. Raises Refused."""
    if values and isinstance(values[0], Method):
        send = _typed(values[0], values[1:], args)
    else:
        if values:
            name_of(values[0])  # This error is clearer than one about the other parameters.
        send = _by_name(*values, **args)
    for name in send.fields.keys() & _PLACES.keys() - set(options):
        raise errors.Refused(f"the option {name} is only for {_PLACES[name]}: remove it",
                             "bad_parameter")
    return send
