"""The requests with which both clients wait for a workflow function's value or reply."""

import time
from typing import Self
from urllib.parse import quote

from . import errors
from ._flow_arguments import Duration, seconds_of
from ._transport import Json, duration, job_path

_HOLD_SECONDS_MAX = 30  # Proxies end longer requests.
_PAUSE_SECONDS = 0.05


class ValueWait:
    """It does no input or output."""

    @classmethod
    def for_value(cls, job_id: str, name: str, wait: Duration | None) -> Self:
        late = errors.WaitTimeout(f"job {job_id} has not set {name!r} in time (see: stepctl job "
                                  f"why {job_id})", "wait_timeout", job=job_id)
        return cls(f"{job_path(job_id)}/value?name={quote(name, safe='')}", wait, late)

    @classmethod
    def for_reply(cls, sent: Json | str, wait: Duration | None) -> Self:
        id, job = (sent["id"], sent.get("job")) if isinstance(sent, dict) else (sent, None)
        command = f"job why {job}" if job else f"message show {id}"
        late = errors.WaitTimeout(f"the event {id} has had no reply in time (see: stepctl "
                                  f"{command})", "wait_timeout", job=job)
        return cls(f"/v1/messages/{quote(id, safe='')}/reply", wait, late)

    def __init__(self, path: str, wait: Duration | None, late: errors.WaitTimeout) -> None:
        self.path, self._late = path, late
        try:
            self._seconds = seconds_of(wait or 0)
        except ValueError as error:
            raise errors.Refused(f"wait: {error}", "bad_parameter") from None
        self._deadline = time.monotonic() + self._seconds

    def request(self) -> tuple[str, float]:
        """The path, and the seconds for which stepd may hold the request."""
        hold = min(max(self._deadline - time.monotonic(), 0), _HOLD_SECONDS_MAX)
        separator = "&" if "?" in self.path else "?"
        return self.path + (f"{separator}wait={duration(hold)}" if hold else ""), hold

    def pause_after(self, error: errors.NotFound) -> float:
        """Returns the seconds until the next request, or raises the final error."""
        if error.code != "value_not_set" or self._seconds <= 0:
            raise error
        if time.monotonic() >= self._deadline:
            raise self._late from None
        return _PAUSE_SECONDS
