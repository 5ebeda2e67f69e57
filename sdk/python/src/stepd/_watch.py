"""Follows a job's server-sent events, and reconnects until the job has settled."""

import json
import math
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

from . import errors
from ._transport import Backoff, Transport, job_path
from .results import Job, Update

AFTER_LAST_ROW = "999999999"
SILENCE_MAX = 45.0  # stepd sends a comment every 15 s


def _events(lines: Iterable[bytes]) -> Iterator[dict[str, Any]]:
    """The fields of each complete event (HTML standard, 9.2), and {} for each comment."""
    fields: dict[str, Any] = {}
    for line in lines:
        if not line.endswith(b"\n"):  # the connection was cut
            return
        name, _, value = line.decode().rstrip("\r\n").partition(":")
        if name:
            fields[name] = value.removeprefix(" ")
        elif line.strip():
            yield {}
        else:
            yield fields
            fields = {}


def watch(transport: Transport, job_id: str, after: str, timeout: float | None) -> Iterator[Update]:
    """Yields the journal rows after the row `after`, progress notes, and last the settled job."""
    path = job_path(job_id)
    deadline = math.inf if timeout is None else time.monotonic() + timeout
    backoff = Backoff(transport.timeout)
    while (left := deadline - time.monotonic()) > 0:
        connected = False
        failure = errors.Unreachable(f"stepd at {transport.server} ended the event stream",
                                     "connection_lost")
        try:
            with transport.exchange("GET", f"{path}:watch?after={after}", None,
                                    min(left, SILENCE_MAX)) as (response, connection):
                connected = True
                if response.status == 204:
                    yield Update("settled", Job(transport.call("GET", path)))
                    return
                for event in _events(response):
                    if event.get("event") == "settled":
                        yield Update("settled", Job(json.loads(event["data"])))
                        return
                    if "data" in event:
                        after = event.get("id", after)
                        yield Update(event["event"], json.loads(event["data"]))
                    if (left := deadline - time.monotonic()) <= 0:
                        break
                    if not response.isclosed():
                        connection.settimeout(min(left, SILENCE_MAX))
        except errors.Unreachable as error:
            failure = error
        if connected:
            backoff = Backoff(transport.timeout)
        if time.monotonic() < deadline and not backoff.wait():
            failure.job = job_id
            raise failure
    raise errors.WaitTimeout(f"job {job_id} has not settled in time (see: stepctl job why "
                             f"{job_id})", "wait_timeout", job=job_id)


def wait(transport: Transport, job_id: str, timeout: float | None) -> Job:
    try:
        return [Job(update.data) for update in watch(transport, job_id, AFTER_LAST_ROW, timeout)
                if update.kind == "settled"][0]
    except errors.WaitTimeout:
        # However short the timeout, a job that has already settled is returned.
        with suppress(errors.Unreachable):
            job = Job(transport.call("GET", job_path(job_id), timeout=min(transport.timeout, 2)))
            if job.settled:
                return job
        raise
