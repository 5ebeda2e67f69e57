"""Lets the test kits refuse the arguments and outputs that are too large for stepd."""

from collections.abc import Mapping
from typing import Any

from . import errors
from ._flow_arguments import canonical
from ._flow_errors import WorkflowBug
from ._steps_outcomes import Failed
from ._transport import Json, encode

_DAEMON_LIMITS = {"args_bytes_max": 64 << 20, "output_bytes_max": 64 << 20}
_HISTORY_BYTES_MAX = 256 << 20
_REQUEST_BYTES_MAX = {"state": 256 << 10, "reply": 1 << 20}


def history_bytes(before: int, results: list[Any], owner: str) -> int:
    """Returns the size of a function's results with these new ones, if stepd allows it."""
    if (size := before + len(encode(results))) > _HISTORY_BYTES_MAX:
        raise WorkflowBug(f"the results of the operations of {owner} have more than 256 MiB: "
                          "divide the work among sub-workflows")
    return size


def judged_request(answer: Json) -> Json:
    """Returns a method's answer, or the failure that stepd makes of one that is too large."""
    fields = answer["workflow"]
    for name, data in ("state", fields.get("state")), ("reply", answer.get("output")):
        if (size := len(canonical(data))) > (limit := _REQUEST_BYTES_MAX[name]):
            error = Failed(f"{name}_too_large", f"the {name} has {size} bytes, but the limit is "
                           f"{limit}: keep large data elsewhere")
            return error._answer | {"workflow": fields}
    return answer


class Limits:
    """These are the daemon's default limits, unless the test has stated others."""

    def __init__(self, stated: Mapping[str, int] | None) -> None:
        for name, value in (stated or {}).items():
            if name not in _DAEMON_LIMITS or not isinstance(value, int) or value < 1:
                raise ValueError(f"limits has {name}={value!r}: give a positive number of bytes "
                                 f"for {' or '.join(_DAEMON_LIMITS)}")
        self._limits = _DAEMON_LIMITS | dict(stated or {})

    def check_arguments(self, args: Any, owner: str) -> None:
        if excess := self._excess(args, "args_bytes_max"):
            raise WorkflowBug(f"the arguments of {owner} have {excess}")

    def check_output(self, output: Any, owner: str) -> None:
        if excess := self._excess(output, "output_bytes_max"):
            raise WorkflowBug(f"the output of {owner} has {excess}")

    def check_job(self, job: Mapping[str, Any]) -> None:
        """Raises the error that a client gets from stepd."""
        for owner in (job, *job.get("steps", ())):
            if excess := self._excess(owner.get("args"), "args_bytes_max"):
                name = owner.get("step") or owner.get("workflow") or "the job"
                raise errors.Refused(f"the arguments of {name} have {excess}", "too_large")

    def _excess(self, value: Any, setting: str) -> str | None:
        limit = self._limits[setting]
        if (size := len(encode(value))) <= limit:
            return None
        return (f"{size} bytes, but stepd's {setting} is {limit}: put large data into job.files "
                "and pass its path, or raise the setting in [limits] and in the kit's limits")
