"""The requests with which both clients wait for a value that a workflow function sets."""

import time
from urllib.parse import quote

from . import errors
from ._flow_arguments import Duration, seconds_of
from ._transport import duration, job_path

_HOLD_SECONDS_MAX = 30  # Proxies end longer requests.
_PAUSE_SECONDS = 0.05


class ValueWait:
    """It does no input or output."""

    def __init__(self, job_id: str, name: str, wait: Duration | None) -> None:
        self._job_id, self._name = job_id, name
        self.path = f"{job_path(job_id)}/value?name={quote(name, safe='')}"
        try:
            self._seconds = seconds_of(wait or 0)
        except ValueError as error:
            raise errors.Refused(f"wait: {error}", "bad_parameter") from None
        self._deadline = time.monotonic() + self._seconds

    def request(self) -> tuple[str, float]:
        """The path, and the seconds for which stepd may hold the request."""
        hold = min(max(self._deadline - time.monotonic(), 0), _HOLD_SECONDS_MAX)
        return self.path + (f"&wait={duration(hold)}" if hold else ""), hold

    def pause_after(self, error: errors.NotFound) -> float:
        """Returns the seconds until the next request, or raises the final error."""
        if error.code not in ("", "value_not_set", "no_such_value", "no_such_job"):
            raise errors.Error(f"client.value needs a newer stepd ({error}): upgrade stepd",
                               error.code, status=error.status) from None
        if error.code != "value_not_set" or self._seconds <= 0:
            raise error
        if time.monotonic() >= self._deadline:
            raise errors.WaitTimeout(
                f"job {self._job_id} has not set {self._name!r} in time (see: stepctl job why "
                f"{self._job_id})", "wait_timeout", job=self._job_id) from None
        return _PAUSE_SECONDS
