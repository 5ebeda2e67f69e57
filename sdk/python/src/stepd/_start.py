"""What the `start` methods of the clients, the outboxes and Django share."""

from collections.abc import Callable
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar, overload

from . import errors
from ._flow import Workflow
from ._step import Step
from ._steps_call import Call
from ._transport import Json

_P = ParamSpec("_P")
_R = TypeVar("_R", covariant=True)


class Start(Protocol[_R]):
    """The signatures of `start`. Python's types cannot add `key` to a step's own parameters."""

    @overload
    def __call__(self, workflow: Workflow[Any, Any] | str, /, **args: Any) -> _R: ...

    @overload
    def __call__(self, step: Callable[Concatenate[Call, _P], Any], /,
                 *values: _P.args, **args: _P.kwargs) -> _R: ...

    @overload
    def __call__(self, step: Step[_P, Any], /, *values: _P.args, **args: _P.kwargs) -> _R: ...

    @overload
    def __call__(self, step: Step[Any, Any], /, *values: Any,  # type: ignore[misc]
                 key: str | None, **args: Any) -> _R: ...


def typed_start(start: Callable[..., _R]) -> Start[_R]:
    """This decorator matters only to type checkers."""
    return start


def job_of(target: object, values: tuple[Any, ...], args: Json) -> Json:
    if isinstance(target, Step):
        return target.job(*values, **args)
    if not isinstance(target, str):
        raise errors.Refused(
            f"{getattr(target, '__name__', target)!r} is not a workflow or a step: pass a "
            "workflow's name, or a function with @worker.step or @worker.workflow",
            "not_a_workflow")
    if values:
        raise TypeError(f"{target} is started by its name, so pass its arguments by name too")
    return {"workflow": target, "args": args}


def keyed_job_of(target: object, values: tuple[Any, ...], args: Json) -> Json:
    """`key` and `idempotency="key"` are the job's, unless the step has such a parameter."""
    is_parameter = isinstance(target, Step) and "key" in target._forms
    if is_parameter and isinstance(target, Workflow):
        raise errors.Refused(f"key is a parameter of both start and {target._type}: submit the "
                             "function's .job(...) instead", "bad_arguments")
    key = None if is_parameter else args.pop("key", None)
    fields = {"key": key}
    takes_idempotency = isinstance(target, Step) and "idempotency" in target._forms
    if args.get("idempotency") == "key" and not takes_idempotency:
        fields["idempotency"] = args.pop("idempotency")
    return job_of(target, values, args) | fields
