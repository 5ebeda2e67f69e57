"""The client."""

import os
import time
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import UTC, date, datetime, timedelta
from typing import Any, Literal, Self, TypeVar, overload
from urllib.parse import quote, urlencode

from . import _watch, errors
from ._transport import Json, Transport, default_server, duration, job_path, read_token
from .results import Job, Submitted, Transacted, Update
from .transactions import PreparedJob, transact, warn_of_unknown_types, with_key

Connection = TypeVar("Connection")

HOLD_SECONDS = 1.0  # short, because the job's warnings arrive only with the response


def _present(fields: Mapping[str, Any]) -> Json:
    return {name: value for name, value in fields.items() if value is not None}


def _time_text(moment: str | date | timedelta | None) -> str | None:
    if isinstance(moment, datetime):
        return moment.astimezone(UTC).isoformat().replace("+00:00", "Z")
    if isinstance(moment, timedelta):
        return duration(moment.total_seconds())
    return None if moment is None else str(moment)


class Client:
    """Talks to one stepd. It is thread-safe, survives a fork and keeps its connections open.

    `server` is unix:PATH, tcp:HOST:PORT, tls:HOST:PORT, or an http:// or https:// address. It
    defaults to $STEPD_SERVER, then to the socket that stepctl uses. A port needs `token` or
    `token_file` (default: $STEPD_TOKEN_FILE). `ca_file` defaults to $STEPD_CA_FILE.

    While stepd is down, a request is repeated with the same key for `timeout` seconds.

    A job is a dict in stepd's job format, or {"workflow": NAME, "args": {...}}.

    The operator's actions, from `cancel` to `undo`, take `reason`, `actor` and `request_id`. An
    action takes effect once for each `request_id`, which is random by default.
    """

    def __init__(self, server: str | None = None, *, tenant: str | None = None,
                 token: str | None = None, token_file: str | os.PathLike[str] | None = None,
                 ca_file: str | None = None, timeout: float = 30) -> None:
        self._transport = Transport(server or default_server(),
                                    ca_file or os.environ.get("STEPD_CA_FILE") or None, timeout)
        token_file = token_file or os.environ.get("STEPD_TOKEN_FILE")
        if not token and token_file and not self._transport.socket_path:
            token = read_token(token_file)
        for name, value in (("tenant", tenant), ("token", token)):
            if value and not (value.isascii() and value.isprintable()):
                raise errors.Refused(f"the {name} may contain only printable ASCII characters",
                                     "bad_" + name)
        if tenant:
            self._transport.headers["X-Stepd-Tenant"] = tenant
        if token:
            self._transport.headers["Authorization"] = "Bearer " + token

    def close(self) -> None:
        """Closes the idle connections."""
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def run(self, job: Mapping[str, Any], *, timeout: float | None = None) -> Job:
        """Submits the job and returns it once it has settled, also if it did not succeed.

        Raises WaitTimeout after `timeout` seconds. A parked job waits for an operator. A step of an
        unknown type waits too, which is logged as a warning.
        """
        began = time.monotonic()
        body = with_key(job)
        hold = HOLD_SECONDS if timeout is None else min(max(timeout, 0), HOLD_SECONDS)
        if body.get("on_settled") == "rerun_unsuccessful":
            hold = 0  # repeating an interrupted wait could start another rerun
        found = Job(self._transport.call("POST", f"/v1/jobs?wait={duration(hold)}", body,
                                         key=body["key"], hold=hold))
        if found.settled:
            return found
        warn_of_unknown_types(found)
        left = None if timeout is None else began + timeout - time.monotonic()
        return Job(self.wait(found.id, timeout=left), existing=found["existing"],
                   warnings=found["warnings"])

    def submit(self, job: Mapping[str, Any]) -> Submitted:
        """Returns once the job is on disk. A job without a key gets a random one."""
        body = with_key(job)
        answer = self._transport.call("POST", "/v1/jobs", body, key=body["key"])
        return Submitted(answer["id"], body["key"], answer["existing"], answer["warnings"])

    def job(self, job_id: str) -> Job:
        """The job as it is now."""
        return Job(self._transport.call("GET", job_path(job_id)))

    def wait(self, job_id: str, *, timeout: float | None = None) -> Job:
        """Returns the job once it has settled. Raises WaitTimeout after `timeout` seconds."""
        return _watch.wait(self._transport, job_id, timeout)

    def follow(self, job_id: str, *, timeout: float | None = None) -> Iterator[Update]:
        """Yields each journal row once and in order, progress notes, and last the settled job."""
        return _watch.watch(self._transport, job_id, "0", timeout)

    def search(self, *, state: str | Sequence[str] | None = None, name: str | None = None,
               key: str | None = None, tags: Mapping[str, object] | None = None,
               since: str | date | timedelta | None = None,
               until: str | date | timedelta | None = None, error: str | None = None,
               workflow: str | None = None, step: str | None = None,
               attention: bool | None = None, child: bool | None = None) -> Iterator[Json]:
        """Yields a summary of each matching job, newest first. Pages are fetched as needed.

        `since` and `until` are a datetime (local time if naive), a date (in UTC), a timedelta back
        from now, or a string such as "2d".
        """
        query = _present({
            "state": state, "name": name, "key": key,
            "since": _time_text(since), "until": _time_text(until),
            "error": error, "workflow": workflow, "step": step, "limit": 200,
            "tag": [f"{tag}={value}" for tag, value in (tags or {}).items()],
            "attention": None if attention is None else str(attention).lower(),
            "child": None if child is None else str(child).lower()})
        while True:
            page = self.request("GET", "/v1/jobs?" + urlencode(query, doseq=True, quote_via=quote))
            yield from page["jobs"]
            if page["next"] is None:
                return
            query["before"] = page["next"]

    def send_event(self, key: str, data: Any = None, *, job: str | None = None,
                   id: str | None = None) -> Json:
        """Sends an event to the step that waits for `key`, now or later.

        With `job`, only that job can take it. Returns `id`, `given_to` and `repeated`.
        """
        return self._post("/v1/events", "id", {"id": id, "key": key, "data": data, "job": job})

    def publish(self, type: str, body: Mapping[str, Any] | None = None, *,
                correlation: str | None = None, to: str | None = None,
                headers: Mapping[str, str] | None = None, id: str | None = None) -> Json:
        """Publishes a message. Returns `id`, `repeated` and `letters`, the number of deliveries."""
        return self._post("/v1/messages", "id", {"id": id, "type": type, "body": body, "to": to,
                                                 "correlation": correlation, "headers": headers})

    def cancel(self, job_id: str, **request: str) -> Json:
        """Stops the job and compensates what it did."""
        return self._act(job_id, "cancel", request)

    def pause(self, job_id: str, **request: str) -> Json:
        """Starts no more steps of the job."""
        return self._act(job_id, "pause", request)

    def resume(self, job_id: str, **request: str) -> Json:
        return self._act(job_id, "resume", request)

    def retry(self, job_id: str, step: str | None = None, **request: str) -> Json:
        """Retries waiting or parked steps now."""
        return self._act(job_id, "retry", {"step": step, **request})

    def abandon(self, job_id: str, step: str, *, reason: str, **request: str) -> Json:
        """Fails the step permanently, so that the job rolls back."""
        return self._act(job_id, "abandon", {"step": step, "reason": reason, **request})

    def skip(self, job_id: str, step: str, *, reason: str, output: Any = None,
             **request: str) -> Json:
        """Skips the step or its compensation. Later steps see `output`."""
        return self._act(job_id, "skip",
                         {"step": step, "reason": reason, "output": output, **request})

    def resolve(self, job_id: str, step: str, truth: Literal["done", "none", "undone"], *,
                reason: str, output: Any = None, **request: str) -> Json:
        """States the effect of a step whose outcome stepd does not know."""
        return self._act(job_id, "resolve", {"step": step, "truth": truth, "reason": reason,
                                             "output": output, **request})

    def set_priority(self, job_id: str, priority: int, **request: str) -> Json:
        """From -100 to 100."""
        return self._act(job_id, "priority", {"priority": priority, **request})

    def rerun(self, job_id: str, *, from_step: str | None = None, latest: bool | None = None,
              **request: str) -> Json:
        """Runs a settled job again. `job` in the result is the new job's id."""
        return self._act(job_id, "rerun", {"from": from_step, "latest": latest, **request})

    def undo(self, job_id: str, **request: str) -> Json:
        """Compensates a job that succeeded. `job` in the result is the new job's id."""
        return self._act(job_id, "undo", request)

    def delete(self, job_id: str) -> None:
        """Deletes a settled job and its journal."""
        self._transport.call("DELETE", job_path(job_id), key=job_id)

    @overload
    def transaction(self, connection: tuple[Connection, Any], database: str,
                    job: Mapping[str, Any], function: Callable[[Connection], Any]) -> Transacted:
        ...

    @overload
    def transaction(self, connection: Connection, database: str, job: Mapping[str, Any],
                    function: Callable[[Connection], Any]) -> Transacted:
        ...

    def transaction(self, connection: Any, database: str, job: Mapping[str, Any],
                    function: Callable[[Any], Any]) -> Transacted:
        """Calls `function(connection)` in a transaction, and starts the job if that commits.

        `connection` is one of sqlite3, psycopg or PyMySQL, a SQLAlchemy Session or Connection, or
        PyMongo's `(session, database)`. `database` is its name in stepd's configuration.

        The function's result is at /steps/transaction/output in the job. The function must not
        commit or roll back. If it raises, the transaction is rolled back. It is not called if an
        earlier run with the same job key has committed.
        """
        return transact(self._transport, connection, database, job, function)

    def prepare(self, database: str, job: Mapping[str, Any]) -> PreparedJob:
        """Stores a job for a transaction that you begin and commit yourself."""
        return PreparedJob(self._transport, database, job)

    def request(self, method: str, path: str, body: Any = None) -> Json:
        """Calls any route of the HTTP API that answers with a JSON object.

        If the response to a change is lost, this raises Unsure and does not repeat the request.
        """
        return self._transport.call(method, path, body)

    def _act(self, job_id: str, verb: str, fields: Mapping[str, Any]) -> Json:
        return self._post(f"{job_path(job_id)}:{verb}", "request_id", fields)

    def _post(self, path: str, id_field: str, fields: Mapping[str, Any]) -> Json:
        body = {id_field: uuid.uuid4().hex} | _present(fields)
        return self._transport.call("POST", path, body, key=body[id_field])
