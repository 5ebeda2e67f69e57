"""Turns what a step has returned or raised into the answer that stepd gets."""

import logging
import re
import traceback
from typing import Any

from . import errors
from ._steps_call import Call, has_secrets, logging_channel, names_of
from ._steps_outcomes import Failed, Outcome, Refused, Retry, TookEffect, TookNoEffect
from ._worker_logging import traceback_of

_log = logging.getLogger("stepd.steps")


def answer_for_result(phase: str, result: Any) -> dict[str, Any]:
    if phase == "probe" and isinstance(result, TookNoEffect):
        return {"outcome": "no_effect"}
    if phase == "probe":
        if not isinstance(result, TookEffect):
            raise TypeError("a probe must return TookEffect(output) or TookNoEffect()")
        result = result.output
    return {"outcome": "succeeded", "output": None if phase == "compensate" else result}


def log_error(fact: str, error: BaseException, call: Call | None) -> None:
    """Writes to the process's own log."""
    names = f" {names_of(call)}" if call else ""
    if call and has_secrets(call):
        if channel := logging_channel.get():
            channel.log("error", fact + names, {"traceback": traceback_of(error)})
        # This logger's lines do not reach the job.
        logging.getLogger("stepd.worker").error("%s%s: %s; the job has the text, without secrets",
                                                fact, names, type(error).__name__)
    else:
        _log.error("%s%s", fact, names, exc_info=error)


def _outcome_of(error: errors.Refused, call: Call | None) -> Outcome:
    """The step raised the client's Refused, or made a request that will never be accepted."""
    *_, (origin, _) = traceback.walk_tb(error.__traceback__)
    code = next((word for word in (error.code, str(error))
                 if re.fullmatch(r"[a-z][a-z0-9_]{0,63}", str(word))), "refused")
    if origin.f_globals.get("__package__") != __package__:
        return Refused(code, str(error.code or error) if code == str(error) else str(error))
    log_error("a step made an invalid request", error, call)
    return Failed(code, str(error))  # the step may have had an effect before that request


def answer_for_error(error: BaseException, call: Call | None = None) -> dict[str, Any]:
    if isinstance(error, errors.Refused):
        error = _outcome_of(error, call)
    if isinstance(error, Outcome):
        return error._answer
    log_error("a step raised an exception", error, call)
    return answer_for_exception(error)


def answer_for_exception(error: BaseException) -> dict[str, Any]:
    try:
        text = str(error)
    except Exception:  # The call needs a result even if the exception's class has a bug.
        text = "<exception str() failed>"
    return Retry("exception", f"{type(error).__name__}: {text}")._answer
