"""Turns Pydantic AI's errors into a step's outcomes, and rebuilds them in the workflow function."""

import re
from collections.abc import Iterator
from typing import Any

from pydantic_ai import durable_exec as durable  # type: ignore[import]
from pydantic_ai import exceptions
from pydantic_core import to_jsonable_python  # type: ignore[import]

from ._steps_models import MaskedSecret
from .steps import Failed, Outcome, Retry

#: The function's code may handle these, as a fallback to another model does.
_REBUILT = (exceptions.AgentRunError, exceptions.RetryModelRequest,
            exceptions.UnsupportedSettingWarning)
_RETRY_AFTER_SECONDS_MAX = 3600


def _is_permanent(error: BaseException) -> bool:
    if isinstance(error, exceptions.FallbackExceptionGroup):
        return all(map(_is_permanent, error.exceptions))
    # An operator can replace a key or raise a quota, and the jobs then go on.
    if isinstance(error, (exceptions.ModelAuthenticationError, exceptions.ModelQuotaExceededError)):
        return False
    status = error.status_code if isinstance(error, exceptions.ModelHTTPError) else 0
    return (400 <= status < 500 and status not in (401, 403, 408, 409, 429)
            or isinstance(error, (exceptions.ModelRequestRejectedError, exceptions.RunCancelled,
                                  exceptions.RetryModelRequest))
            or durable.is_non_retryable(error))


def _key_of(kind: type) -> str:
    """Some classes of HTTP errors have the name of one of their bases."""
    return " ".join(each.__name__ for each in kind.__mro__[:-3])


def _subclasses(kind: type[Exception]) -> Iterator[Any]:
    yield kind
    for each in kind.__subclasses__():
        yield from _subclasses(each)


def outcome_of(error: Exception, *, may_retry: bool) -> Outcome | None:
    """Returns None for any other exception, which stepd retries as in every step.

    Without `may_retry`, a capability of the agent handles temporary errors of a model.
    """
    if isinstance(error, MaskedSecret):
        return Failed("masked_secret", f"the secret in {error.place or 'the deps'} cannot reach a "
                      'step, because stepd would have to store it: pass SecretStr(flow.secret('
                      '"NAME")) in the deps, or let the tool read it from its module')
    is_permanent = _is_permanent(error)
    if not is_permanent and not isinstance(error, exceptions.ModelAPIError):
        return None
    code = re.sub("(?<=[a-z])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", "_", type(error).__name__).lower()
    details = None
    if isinstance(error, _REBUILT):
        state = {name: value for name, value in vars(error).items()
                 if not name.startswith("_pydantic_ai_")}
        details = to_jsonable_python({"class": _key_of(type(error)), "args": error.args,
                                      "state": state}, fallback=str, bytes_mode="base64")
    if is_permanent or not may_retry:
        return Failed(code, str(error), details=details)
    return Retry(code, str(error), details=details,
                 after=durable.model_error_retry_after(error, maximum=_RETRY_AFTER_SECONDS_MAX))


def rebuilt(details: dict[str, Any]) -> Exception | None:
    """The error of a failed step. It looks only among loaded classes, and imports nothing."""
    for kind in (each for root in _REBUILT for each in _subclasses(root)):
        if _key_of(kind) == details.get("class") and "state" in details:
            error: Exception = kind.__new__(kind, *details["args"])
            vars(error).update(details["state"])
            return error
    return None
