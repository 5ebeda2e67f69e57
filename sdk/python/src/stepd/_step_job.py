"""Makes the job that runs one step or workflow function, with its arguments as literal data."""

import weakref
from collections.abc import Mapping
from typing import Any, Protocol

from . import errors
from ._references import LITERAL, escaped
from ._transport import CheckedJob, Json, encode
from ._values import literal


class _Maker(Protocol):
    """What a job needs of the step that has made it."""

    _type: str
    _job_fields: Json
    _checks_whole_schema: bool

    def _load_arguments(self, data: Json) -> Any: ...


_REFERENCES = {"$ref", "$secret", "$literal", "$default", "$cel", "$text"}
_NEVER_NULL = {"queue", "priority", "tags", "expected_errors", "delay"}
#: The steps that have made a job, by type. A job stays plain data, so it cannot refer to its step.
_makers: weakref.WeakValueDictionary[str, _Maker] = weakref.WeakValueDictionary()


def job_for(step: _Maker, step_id: str, data: Json) -> Json:
    _makers[step._type] = step
    job = {"name": step._type, "steps": [{"id": step_id, "step": step._type, "args": data}]}
    if step._job_fields:
        job.update(literal(step._job_fields))
    return job


def _maker_of(step: Any) -> _Maker | None:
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


def escaped_arguments(args: Json) -> Json:
    if args.keys() & _REFERENCES:
        return {LITERAL: args}
    return {name: {LITERAL: value} if _has_reference(value) else value
            for name, value in args.items()}
