"""The client."""

import time
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Self, TypeVar, overload

from . import _watch, errors
from ._flow_arguments import Duration
from ._flow_function import Workflow, job_of
from ._requests import HOLD_SECONDS as HOLD_SECONDS  # noqa: F401  It was released in this module.
from ._requests import Requests, hold_of_run, search_path
from ._transport import Json, duration, job_path
from ._value_wait import ValueWait
from .results import Job, Submitted, Transacted, Update
from .transactions import PreparedJob, transact, warn_of_unknown_types, with_key

Connection = TypeVar("Connection")


class Client(Requests[Json, Iterator[Json]]):
    """Talks to one stepd. It is thread-safe, survives a fork and keeps its connections open.

    `server` is unix:PATH, tcp:HOST:PORT, tls:HOST:PORT, or an http:// or https:// address. It
    defaults to $STEPD_SERVER, then to the socket that stepctl uses. A port needs `token` or
    `token_file` (default: $STEPD_TOKEN_FILE). `ca_file` defaults to $STEPD_CA_FILE.

    While stepd is down, a request is repeated with the same key for `timeout` seconds.

    A job is a dict in stepd's job format, or {"workflow": NAME, "args": {...}}.

    The operator's actions, from `cancel` to `undo`, take `reason`, `actor` and `request_id`. An
    action takes effect once for each `request_id`, which is random by default.
    """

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
        hold = hold_of_run(body, timeout)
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

    def start(self, workflow: Workflow[Any, Any] | str, /, *, key: str | None = None,
              **args: Any) -> Submitted:
        """Submits a workflow function, or the function or stored workflow of this name.

        A function that is given as an object needs no connected worker yet. For other fields of
        the job, and for arguments that a type checker sees, submit the function's `job(...)`.
        """
        return self.submit(job_of(workflow, args, "key") | {"key": key})

    def job(self, job_id: str) -> Job:
        """The job as it is now."""
        return Job(self._transport.call("GET", job_path(job_id)))

    def wait(self, job_id: str, *, timeout: float | None = None) -> Job:
        """Returns the job once it has settled. Raises WaitTimeout after `timeout` seconds."""
        return _watch.wait(self._transport, job_id, timeout)

    def value(self, job_id: str, name: str, *, wait: Duration | None = None) -> Any:
        """The JSON that the job's function has last given to `flow.set` under this name.

        Raises NotFound if there is none. With `wait`, it waits that long for a job that has not
        settled, and then raises WaitTimeout.
        """
        state = ValueWait(job_id, name, wait)
        while True:
            path, hold = state.request()
            try:
                return self._transport.call("GET", path, hold=hold, retry_path=state.path)["value"]
            except errors.NotFound as error:
                time.sleep(state.pause_after(error))

    def follow(self, job_id: str, *, timeout: float | None = None) -> Iterator[Update]:
        """Yields each journal row once and in order, progress, values, and last the settled job."""
        return _watch.watch(self._transport, job_id, "0", timeout)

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

        `connection` is one of sqlite3, psycopg, PyMySQL or Django, a SQLAlchemy Session or
        Connection, or PyMongo's `(session, database)`. `database` is its name in stepd's
        configuration.

        The function's result is at /steps/transaction/output in the job. The function must not
        commit or roll back. If it raises, the transaction is rolled back. It is not called if an
        earlier run with the same job key has committed.
        """
        return transact(self._transport, connection, database, job, function)

    def prepare(self, database: str, job: Mapping[str, Any]) -> PreparedJob:
        """Stores a job for a transaction that you begin and commit yourself."""
        return PreparedJob(self._transport, database, job)

    def _call(self, method: str, path: str, body: Any, key: str | None) -> Json:
        return self._transport.call(method, path, body, key=key)

    def _pages(self, query: Json) -> Iterator[Json]:
        while True:
            page = self.request("GET", search_path(query))
            yield from page["jobs"]
            if page["next"] is None:
                return
            query["before"] = page["next"]
