"""Makes the job that runs one step or workflow function, with its arguments as literal data."""

import asyncio
from typing import TYPE_CHECKING, Any

from . import errors
from ._flow_arguments import with_secrets
from ._flow_errors import WorkflowBug
from ._flow_fit import JobArguments
from ._flow_loop import FlowLoop
from ._round_trip import warn_once
from ._transport import Json
from ._values import literal

if TYPE_CHECKING:
    from ._steps_registry import Step


def job_for(step: "Step[Any, Any]", step_id: str, values: tuple[Any, ...], args: Json) -> Json:
    loop: object = asyncio._get_running_loop()
    data = (_arguments_in_function(step, loop, values, args) if isinstance(loop, FlowLoop)
            else _escaped(checked_arguments(step, values, args)))
    return {"name": step._type, "steps": [{"id": step_id, "step": step._type, "args": data}]}


def _has_reference(value: Any) -> bool:
    if isinstance(value, dict):
        return any(key.startswith("$") or _has_reference(item) for key, item in value.items())
    return isinstance(value, list) and any(map(_has_reference, value))


def _escaped(args: Json) -> Json:
    if args.keys() & {"$ref", "$secret", "$literal", "$default", "$cel", "$text"}:
        return {"$literal": args}
    return {name: {"$literal": value} if _has_reference(value) else value
            for name, value in args.items()}


def _arguments_in_function(step: "Step[Any, Any]", loop: FlowLoop, values: tuple[Any, ...],
                           args: Json) -> Json:
    """They may contain secrets, and a mistake in them must not roll the caller back."""
    secrets: dict[str, str] = {}
    try:
        escaped = _escaped(checked_arguments(step, values, args, secrets))
        data = JobArguments(with_secrets(escaped, secrets))
    except errors.Refused as error:
        loop.fail(WorkflowBug(str(error)))
    except LookupError:
        loop.fail(WorkflowBug(f"an argument of {step._type} has a secret and a field that "
                              "begins with $: pass the secret as an argument of its own"))
    data.given = step._by_name(values, args)
    return data


def checked_arguments(step: "Step[Any, Any]", values: tuple[Any, ...], args: Json,
                      secrets: dict[str, str] | None = None) -> Json:
    try:
        given = step._by_name(values, args)
        # Notes on fields would change content that a repeated `key` must match.
        data = step._noted(given, literal(given, secrets), on_fields=False)
        if not secrets:
            step._load_arguments(data)
        step._check_sent(given, data, warn_once)
    except (TypeError, ValueError) as error:
        raise errors.Refused(f"the arguments do not fit {step._type}: {error}",
                             "bad_arguments") from None
    return data
