"""The client."""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any, Literal, ParamSpec, Self, TypeVar, overload

from . import _batch, _watch, errors
from ._flow import Workflow
from ._flow_arguments import Duration
from ._flow_requests import Method, send_of
from ._requests import (
    NO_LIMIT, Requests, Sent, hold_of_run, schedule_path, search_path, sent_for, typed_instance,
    typed_reply,
)
from ._start import keyed_job_of, typed_start
from ._step_job import encode_job
from ._transport import Json, duration, job_path
from ._value_wait import ValueWait
from .results import Job, StreamUpdate, Submitted, Transacted, Update
from .transactions import PreparedJob, transact, warn_of_unknown_types, with_key

Connection = TypeVar("Connection")
_P = ParamSpec("_P")
_R = TypeVar("_R")


class Client(Requests[Json, Iterator[Json]]):
    """Talks to one stepd. It is thread-safe, survives a fork and keeps its connections open.

    `server` is unix:PATH, tcp:HOST:PORT, tls:HOST:PORT, or an http:// or https:// address. It
    defaults to $STEPD_SERVER, then to the socket that stepctl uses. A port needs `token` or
    `token_file` (default: $STEPD_TOKEN_FILE). `ca_file` defaults to $STEPD_CA_FILE.

    While stepd is down, a request is repeated with the same key for `timeout` seconds.

    A job is a dict in stepd's job format, or {"workflow": NAME, "args": {...}}. Its references
    come from `stepd.ref`, `secret`, `cel`, `text` and `literal`.

    `search` leaves out bodies and successful undos unless you ask for them. The option `defaults`
    has no effect.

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
        found = Job(self._transport.call("POST", f"/v1/jobs?wait={duration(hold)}",
                                         encode_job(body), key=body["key"], hold=hold))
        if found.settled:
            return found
        warn_of_unknown_types(found)
        left = None if timeout is None else began + timeout - time.monotonic()
        return Job(self.wait(found.id, timeout=left), existing=found["existing"],
                   warnings=found["warnings"])

    def submit(self, job: Mapping[str, Any]) -> Submitted:
        """Returns once the job is on disk. A job without a key gets a random one."""
        body = with_key(job)
        answer = self._transport.call("POST", "/v1/jobs", encode_job(body), key=body["key"])
        return Submitted(answer["id"], body["key"], answer["existing"], answer["warnings"])

    def submit_many(self, jobs: Iterable[Mapping[str, Any]]) -> list[Submitted]:
        """Submits the jobs in portions, and returns an answer for each, in order.

        A job that stepd refuses does not stop the others, and the first refusal is raised at the
        end. Any error has the answers so far in `results`.
        """
        return _batch.submit_many(self._transport, jobs)

    @typed_start
    def start(self, target: object, /, *values: Any, **args: Any) -> Submitted:
        """Submits a step, a workflow function, or the function or stored workflow of this name.

        One that is given as an object needs no connected worker yet. `key` and `idempotency="key"`
        are the job's, unless the step has such a parameter. For other fields of the job, submit
        `target.job(...)`.
        """
        return self.submit(keyed_job_of(target, values, args))

    def unschedule(self, name: str) -> None:
        """Deletes the schedule, if it exists."""
        with suppress(errors.NotFound):
            self._call("DELETE", schedule_path(name), None, name)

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
        return self._awaited(ValueWait.for_value(job_id, name, wait))

    @overload
    def send(self, method: Method[_P, _R], instance: str, /,
             *values: _P.args, **args: _P.kwargs) -> Sent[_R]: ...

    @overload
    def send(self, /, function: Workflow[Any, Any] | str, instance: str, key: str,
             data: Any = None, *, id: str | None = None) -> Sent[Any]: ...

    def send(self, /, *values: Any, **args: Any) -> Sent[Any]:
        """Sends a request to an instance: `client.send(Wallet.buy, "ada", item="cup")`.

        `client.send(function, instance, key, data, id=...)` sends by name, or to a function's
        instance, whose job it starts if there is none. See `Method.options` for a typed send's id.
        """
        send = send_of(values, args, "id")
        return sent_for(send, self._send(send))

    @overload
    def call(self, method: Method[_P, _R], instance: str, /,
             *values: _P.args, **args: _P.kwargs) -> _R: ...

    @overload
    def call(self, /, function: Workflow[Any, Any] | str, instance: str, key: str,
             data: Any = None, *, id: str | None = None, wait: Duration | None = None) -> Any:
        ...

    def call(self, /, *values: Any, **args: Any) -> Any:
        """Like `send` and then `reply`. Only the option `wait` limits its time."""
        send = send_of(values, args, "id", "wait")
        sent = sent_for(send, self._send(send))
        return self.reply(sent, wait=send.fields.get("wait", NO_LIMIT))

    @overload
    def instance(self, function: type[_R], instance: str) -> _R: ...

    @overload
    def instance(self, function: Workflow[Any, Any] | str, instance: str) -> Json: ...

    def instance(self, function: object, instance: str) -> Any:
        """Returns the stored state of an instance of this class. Raises NotFound if it has none.

        For a name, it returns a dict with that state as `saved`, and its `version`. For a function,
        the dict has the newest `job`, that job's `state`, and its values as `saved`.
        """
        return typed_instance(function, self._instance(function, instance))

    @overload
    def reply(self, id: Sent[_R], *, wait: Duration | None = None) -> _R: ...

    @overload
    def reply(self, id: str, *, wait: Duration | None = None) -> Any: ...

    def reply(self, id: Sent[Any] | str, *, wait: Duration | None = None) -> Any:
        """The reply to a send: in the method's type for what `send` returned, or as JSON for an id.

        Raises NotFound if there is none. With `wait`, it waits that long while a reply can still
        come, and then raises WaitTimeout. An error reply raises Refused, with its code and message.
        """
        return typed_reply(id, self._awaited(ValueWait.for_reply(id, wait)))

    def _awaited(self, state: ValueWait) -> Any:
        while True:
            path, hold = state.request()
            try:
                return self._transport.call("GET", path, hold=hold, retry_path=state.path)["value"]
            except errors.NotFound as error:
                time.sleep(state.pause_after(error))

    @overload
    def follow(self, job_id: str, *, timeout: float | None = None) -> Iterator[Update]:
        ...

    @overload
    def follow(self, job_id: str, *, timeout: float | None = None, chunks: Literal[True],
               after: str | None = None) -> Iterator[StreamUpdate]:
        ...

    def follow(self, job_id: str, *, timeout: float | None = None, chunks: bool = False,
               after: str | None = None) -> Iterator[Update | StreamUpdate]:
        """Yields each journal row once and in order, progress, values, and last the settled job.

        With `chunks` it also yields what the job's calls stream, and `after` may be the `cursor`
        of an earlier update.
        """
        return _watch.watch(self._transport, job_id, _watch.start_of(after, chunks), timeout)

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
