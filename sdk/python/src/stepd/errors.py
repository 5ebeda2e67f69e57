"""The client's exceptions. Each type implies what to do next."""

from collections.abc import Mapping, Sequence
from typing import Any

from .results import Submitted


class Error(Exception):
    """Base class. Raised directly when stepd fails internally; its log says why.

    `code` is stable and meant for programs. `status` is the HTTP status, or 0 if the client raised
    the error itself. `job` is the id of the job concerned, if any. `errors` lists the problems in
    the request, each with `code`, `pointer` (RFC 6901) and `message`.
    """

    #: After `submit_many`, it has the answer for each job that was sent, in order.
    results: "Sequence[Submitted | Error]" = ()

    def __init__(self, message: str, code: str = "", *, status: int = 0, job: str | None = None,
                 errors: Sequence[Mapping[str, Any]] = ()) -> None:
        super().__init__(message)
        self.code = code
        self.status = status
        self.job = job
        self.errors = list(errors)


class Refused(Error):
    """The request is invalid and will never be accepted. See `errors`."""


#: This name tells it from a step's `Refused`, which is also `CallRefused`.
RequestRefused = Refused


class NotAllowed(Error):
    """The token is missing or wrong, or lacks the role."""


class NotFound(Error):
    """There is no such job or step, or it belongs to another tenant."""


class KeyTaken(Error):
    """The key or id was already used with different content. See `job`."""


class WrongState(Error):
    """The job's state does not allow the action."""


class NotStored(Error):
    """Nothing was recorded, because stepd's disk is full or its store is damaged."""


class Unreachable(Error):
    """stepd did not answer within the timeout, and nothing was recorded."""

    #: The seconds for which a proxy has asked the client to wait.
    _retry_after = 0.0


class Unsure(Error):
    """The request may have been recorded. Repeat it with `key` as its key or id."""

    key: str = ""


class WaitTimeout(Error, TimeoutError):
    """The job has not settled or set a value in time, and keeps running. `job` is its id."""


class DatabaseFailed(Error):
    """The application's database failed or cannot be used. `__cause__` is the driver's error."""


class RowTaken(DatabaseFailed):
    """Another run with the same key, or a check-back, was faster. Roll back and run it again."""


class CommitUnknown(Error):
    """The reply to COMMIT was lost and the database is unreachable.

    stepd runs `job` if the transaction committed. Run it again with the same key to find out.
    """
