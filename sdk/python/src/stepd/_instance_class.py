"""A class whose instances have stored state. Each of its requests is a workflow function (I10)."""

import annotationlib
import inspect
import re
import typing
from collections.abc import Callable, Coroutine, Iterator
from typing import Any, Concatenate, NoReturn, ParamSpec, TypeVar

from ._flow import Flow, Workflow
from ._flow_replay import Replay
from ._flow_requests import Method, watched
from ._instance_state import FORM, StateForm
from ._steps_call import call_of
from ._steps_outcomes import Refused
from ._transport import Json

_P = ParamSpec("_P")
_R = TypeVar("_R")
_MARK = "__stepd_request__"


def request(
        method: Callable[Concatenate[Any, Flow, _P], Coroutine[Any, Any, _R]]) -> Method[_P, _R]:
    """Decorates an `async` method of a class with `@worker.instance` as a kind of request.

    It takes a Flow after `self`, and then the request's arguments. Its result is the reply.
    If it fails, its steps are compensated, and its changes and sends are dropped.
    """
    # It stays a function until its class is complete, because a model would take it for a field.
    setattr(method, _MARK, True)
    return typing.cast(Method[_P, _R], method)


class MethodFunction(Workflow[Any, Any]):
    """The workflow function that serves one kind of request."""

    _leading = 2

    def __init__(self, form: StateForm, key: str, function: Any) -> None:
        super().__init__(f"{form.name}.{key}", function, None)
        self._form = form
        self._description["method"] = True

    def _new_replay(self, request: Json) -> Replay:
        """A request that cannot be read is refused, so that it does not block its instance."""
        try:
            return super()._new_replay(request)
        except Exception as error:
            if request.get("workflow", {}).get("operations"):
                raise
            message = str(error)
        return Replay(call_of(request), lambda _: _refuse("bad_arguments", message))

    def _begin(self, flow: Flow, args: Json) -> Coroutine[Any, Any, Any]:
        replay, form = flow._replay, self._form
        if replay.stored_state is ...:
            return _refuse("not_an_instance", f"{self._type} is a method, which runs only for an "
                           f"instance: send a request to {form.name}")
        instance, data = form.load(replay.stored_state)
        instance = replay.memo.keep_defaults("defaults/state", instance, data, form.trip.load, {},
                                             replay.warner(f"the state of {form.name}"))
        replay.additions.sends = []
        replay.additions.new_state = lambda: form.dump(instance)
        coroutine: Coroutine[Any, Any, Any] = self._function(instance, flow, **args)
        return coroutine


async def _refuse(code: str, message: str) -> NoReturn:
    raise Refused(code, message)


def _requests_of(kind: type) -> Iterator[tuple[str, Any]]:
    for name in dir(kind):
        found = inspect.getattr_static(kind, name, None)
        function = found._step._function if isinstance(found, Method) else found
        if inspect.isfunction(function) and hasattr(function, _MARK):
            # An annotation may name the class, which its module does not have yet.
            function.__annotations__ = typing.get_type_hints(
                function, localns={**vars(kind), kind.__name__: kind}, include_extras=True,
                format=annotationlib.Format.FORWARDREF)
            yield name, function


def methods_of(name: str, kind: type) -> list[MethodFunction]:
    """Returns the functions of a class's requests, and puts a Method in the place of each."""
    if FORM in vars(kind) and (other := vars(kind)[FORM].name) != name:
        raise ValueError(f"{kind.__name__} is {other} already: define {name} as a subclass of it")
    form, functions = StateForm(name, kind), []
    for attribute, function in list(_requests_of(kind)):
        key = re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", attribute).lower()
        method: Method[Any, Any] = Method()
        functions.append(step := MethodFunction(form, key, function))
        method._step = step
        setattr(kind, attribute, method)
    if not functions:
        raise TypeError(f"{name} has no requests: decorate its async methods with @stepd.request")
    for attribute in dir(kind):
        found = inspect.getattr_static(kind, attribute, None)
        if inspect.isfunction(found) and inspect.iscoroutinefunction(found):
            setattr(kind, attribute, watched(found))
    setattr(kind, FORM, form)
    return functions
