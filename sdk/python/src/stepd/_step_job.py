"""Makes the job that runs one step or workflow function, with its arguments as literal data."""

import asyncio
import weakref
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from . import errors
from ._flow_arguments import duration_text, with_secrets
from ._flow_errors import WorkflowBug
from ._flow_fit import JobArguments
from ._flow_loop import FlowLoop
from ._references import LITERAL, SECRET, escaped
from ._round_trip import warn_once
from ._transport import CheckedJob, Json, encode
from ._values import literal

if TYPE_CHECKING:
    from ._steps_registry import Step

_REFERENCES = {"$ref", "$secret", "$literal", "$default", "$cel", "$text"}
_NEVER_NULL = {"queue", "priority", "tags", "expected_errors", "delay"}
#: The steps that have made a job, by type. A job stays plain data, so it cannot refer to its step.
_makers: "weakref.WeakValueDictionary[str, Step[Any, Any]]" = weakref.WeakValueDictionary()


def apply_settings(step: "Step[Any, Any]", **settings: Any) -> None:
    """Sets the fields that a step or workflow function gives to each of its jobs."""
    fields = {name: value for name, value in settings.items() if value is not None}
    if isinstance(fields.get("queue"), Mapping):
        step._description["queue"], fields["queue"] = literal(fields["queue"]), step._type
    if "delay" in fields:
        fields["delay"] = duration_text(fields["delay"])
    step._job_fields = literal(escaped(fields))
    if fields:
        step._description["job"] = step._job_fields


def job_for(step: "Step[Any, Any]", step_id: str, values: tuple[Any, ...], args: Json) -> Json:
    loop: object = asyncio._get_running_loop()
    data = (_arguments_in_function(step, loop, values, args) if isinstance(loop, FlowLoop)
            else _escaped(checked_arguments(step, values, args)))
    _makers[step._type] = step
    job = {"name": step._type, "steps": [{"id": step_id, "step": step._type, "args": data}]}
    if step._job_fields:
        job.update(literal(step._job_fields))
    return job


def _maker_of(step: Any) -> "Step[Any, Any] | None":
    step_type = step.get("step") if isinstance(step, dict) else None
    return _makers.get(step_type) if isinstance(step_type, str) else None


def _declared(job: Mapping[str, Any]) -> Json:
    steps = job.get("steps")
    maker = _maker_of(steps[0]) if isinstance(steps, list) and len(steps) == 1 else None
    return maker._job_fields if maker else {}


def default_fields(job: Mapping[str, Any]) -> set[str]:
    """The names of the fields that are as the job's step declares them, or are turned off."""
    return {name for name, value in _declared(job).items()
            if job.get(name) == value or name in _NEVER_NULL and job.get(name) is None}


def as_sent(job: Mapping[str, Any], *, is_scheduled: bool = False) -> Json:
    """The job in the job format. `encode_job` is faster for one that is encoded at once."""
    return escaped(without_unset(job, has_start_time=is_scheduled), is_scheduled=is_scheduled)


def without_unset(job: Mapping[str, Any], *, has_start_time: bool = False) -> Json:
    """Removes a default delay beside a start time, and None unless it turns a setting off."""
    if not isinstance(job, Mapping):
        raise errors.Refused(f"a job is a dict, not a {type(job).__name__}", "not_a_job")
    sent = {name: value for name, value in job.items()
            if value is not None or name not in _NEVER_NULL or name in _declared(job)}
    if (has_start_time or "run_at" in sent) and "delay" in default_fields(sent):
        sent.pop("delay", None)
    return sent


def encode_job(job: Mapping[str, Any]) -> bytes:
    """Marks a job whose arguments fit this code, so that an older worker's schema lets it pass."""
    try:
        text = encode(job)
    except errors.Refused:  # A reference has no JSON before it is escaped.
        text = b""
    if not text or text.find(b"$") >= 0:
        text = encode(job := escaped(job))
    steps = job.get("steps")
    if b'NaN"' in text or b'Infinity"' in text:  # Only stepd refuses such a Decimal.
        return text
    is_checked = isinstance(steps, list) and "finally" not in job and all(map(_fits, steps))
    return CheckedJob(text) if is_checked else text


def _fits(step: Any) -> bool:
    """The caller may have changed the job since `job_for`, so the arguments are checked again."""
    maker = _maker_of(step)
    if not maker or not maker._checks_whole_schema or step.keys() & {"compensate", "catch", "else"}:
        return False
    try:
        maker._load_arguments(unescaped(step["args"]))
    except Exception:  # The application's validators may raise anything.
        return False
    return True


def unescaped(value: Any) -> Any:
    """The data that a step's arguments stand for. Raises ValueError if they have a reference."""
    if isinstance(value, list):
        return [unescaped(item) for item in value]
    if not isinstance(value, dict):
        return value
    if value.keys() == {"$literal"}:
        return value["$literal"]
    if not _REFERENCES.isdisjoint(value):
        raise ValueError("the arguments have a reference")
    return {name: unescaped(item) for name, item in value.items()}


def _has_reference(value: Any) -> bool:
    if isinstance(value, dict):
        return any(key.startswith("$") or _has_reference(item) for key, item in value.items())
    return isinstance(value, list) and any(map(_has_reference, value))


def _escaped(args: Json) -> Json:
    if args.keys() & _REFERENCES:
        return {LITERAL: args}
    return {name: {LITERAL: value} if _has_reference(value) else value
            for name, value in args.items()}


def _arguments_in_function(step: "Step[Any, Any]", loop: FlowLoop, values: tuple[Any, ...],
                           args: Json) -> Json:
    """They may contain secrets, and a mistake in them must not roll the caller back."""
    secrets: dict[str, str] = {}
    try:
        plain = _escaped(checked_arguments(step, values, args, secrets))
        data = JobArguments(with_secrets(plain, secrets, lambda name: {SECRET: name}))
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
        hint = step._phases["execute"].hint_at_injection(values, args)
        raise errors.Refused(f"the arguments do not fit {step._type}: {error}{hint}",
                             "bad_arguments") from None
    return data
