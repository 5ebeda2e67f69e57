"""The client, prepared jobs and the outbox for asyncio. Their synchronous twins document them."""

import asyncio
import time
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Mapping
from contextlib import suppress
from functools import cached_property
from typing import Any, Literal, ParamSpec, Self, TypeVar, overload

from . import _batch, errors
from ._async_databases import AsyncpgPool, async_database_of
from ._async_transport import AsyncTransport
from ._bridge import bridged, wait_for
from ._flow import Workflow
from ._flow_arguments import Duration
from ._flow_requests import Method, send_of
from ._requests import (
    NO_LIMIT, Requests, Sent, hold_of_run, schedule_path, search_path, sent_for, typed_instance,
    typed_reply,
)
from ._start import job_of, keyed_job_of, typed_start
from ._step_job import encode_job
from ._transport import Json, duration, job_path
from ._value_wait import ValueWait
from ._watch import AFTER_LAST_ROW, start_of
from .results import Job, StreamUpdate, Submitted, Transacted, Update
from .transactions import Decision, Outbox, PreparedJob, transact, warn_of_unknown_types, with_key

_P = ParamSpec("_P")
_R = TypeVar("_R")


class _BridgedTransport:
    def __init__(self, transport: AsyncTransport, *, may_skip: bool = False) -> None:
        self._transport = transport
        self._may_skip = may_skip
        self.timeout = transport.settings.timeout

    def call(self, method: str, path: str, body: Any = None, *, key: str | None = None,
             timeout: float | None = None, hold: float = 0) -> Json:
        return wait_for(
            lambda: self._transport.call(method, path, body, key=key, timeout=timeout, hold=hold),
            may_skip=self._may_skip)


class AsyncPreparedJob:
    """See `PreparedJob`. A connection is as for `AsyncClient.transaction`, or an async function."""

    def __init__(self, prepared: PreparedJob) -> None:
        self._prepared = prepared
        self.id = prepared.id

    @property
    def committed(self) -> bool:
        return self._prepared.committed

    async def write_row(self, connection: Any, output: Any = None) -> None:
        database = async_database_of(connection)
        await bridged(lambda: self._prepared.write_row(database, output))

    async def write_output(self, connection: Any, output: Any) -> None:
        database = async_database_of(connection)
        await bridged(lambda: self._prepared.write_output(database, output))

    async def submit(self) -> bool:
        return await bridged(self._prepared.submit)

    async def check(self, wait: float = 5) -> Decision:
        return await bridged(lambda: self._prepared.check(wait))


class AsyncOutbox:
    """See `Outbox`. `connection` is as for `AsyncPreparedJob.write_row`."""

    def __init__(self, connection: Any, *, tenant: str | None = None) -> None:
        self._outbox = Outbox(async_database_of(connection), tenant=tenant)

    async def submit(self, job: Mapping[str, Any], *, id: uuid.UUID | None = None) -> str:
        return await bridged(lambda: self._outbox.submit(job, id=id))

    @typed_start
    async def start(self, target: object, /, *values: Any, **args: Any) -> str:
        return await self.submit(job_of(target, values, args))

    async def publish(self, type: str, body: Any = None, *, correlation: str | None = None) -> str:
        return await bridged(lambda: self._outbox.publish(type, body, correlation=correlation))


async def _converted(answer: Awaitable[Json], convert: Callable[[Json], _R]) -> _R:
    return convert(await answer)


class AsyncClient(Requests[Coroutine[Any, Any, Json], AsyncIterator[Json]]):
    """`Client` for asyncio: the same arguments and methods, to await or to use with `async for`.

    Waiting for a job takes no thread. A request that is cancelled may still be recorded.
    """

    @cached_property
    def _streams(self) -> AsyncTransport:
        return AsyncTransport(self._transport)

    async def close(self) -> None:
        """Closes the idle connections."""
        self._streams.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    async def run(self, job: Mapping[str, Any], *, timeout: float | None = None) -> Job:
        began = time.monotonic()
        body = with_key(job)
        hold = hold_of_run(body, timeout)
        found = Job(await self._streams.call("POST", f"/v1/jobs?wait={duration(hold)}",
                                             encode_job(body), key=body["key"], hold=hold))
        if found.settled:
            return found
        warn_of_unknown_types(found)
        left = None if timeout is None else began + timeout - time.monotonic()
        return Job(await self.wait(found.id, timeout=left), existing=found["existing"],
                   warnings=found["warnings"])

    async def submit(self, job: Mapping[str, Any]) -> Submitted:
        body = with_key(job)
        answer = await self._streams.call("POST", "/v1/jobs", encode_job(body), key=body["key"])
        return Submitted(answer["id"], body["key"], answer["existing"], answer["warnings"])

    async def submit_many(self, jobs: Iterable[Mapping[str, Any]]) -> list[Submitted]:
        listed = list(jobs)  # A generator must run in the caller's thread.
        transport = _BridgedTransport(self._streams, may_skip=True)
        return await bridged(lambda: _batch.submit_many(transport, listed))

    @typed_start
    async def start(self, target: object, /, *values: Any, **args: Any) -> Submitted:
        return await self.submit(keyed_job_of(target, values, args))

    async def unschedule(self, name: str) -> None:
        with suppress(errors.NotFound):
            await self._call("DELETE", schedule_path(name), None, name)

    async def job(self, job_id: str) -> Job:
        return Job(await self._streams.call("GET", job_path(job_id)))

    async def wait(self, job_id: str, *, timeout: float | None = None) -> Job:
        try:
            updates = [each async for each in self._streams.watch(job_id, AFTER_LAST_ROW, timeout)
                       if each.kind == "settled"]
            return Job(updates[0].data)
        except errors.WaitTimeout:
            # However short the timeout, a job that has already settled is returned.
            with suppress(errors.Unreachable):
                job = Job(await self._streams.call("GET", job_path(job_id),
                                                   timeout=min(self._transport.timeout, 2)))
                if job.settled:
                    return job
            raise

    async def value(self, job_id: str, name: str, *, wait: Duration | None = None) -> Any:
        return await self._awaited(ValueWait.for_value(job_id, name, wait))

    @overload
    def send(self, method: Method[_P, _R], instance: str, /,
             *values: _P.args, **args: _P.kwargs) -> Coroutine[Any, Any, Sent[_R]]: ...

    @overload
    def send(self, /, function: Workflow[Any, Any] | str, instance: str, key: str,
             data: Any = None, *, id: str | None = None) -> Coroutine[Any, Any, Sent[Any]]: ...

    def send(self, /, *values: Any, **args: Any) -> Coroutine[Any, Any, Sent[Any]]:
        send = send_of(values, args, "id")
        return _converted(self._send(send), lambda answer: sent_for(send, answer))

    @overload
    async def call(self, method: Method[_P, _R], instance: str, /,
                   *values: _P.args, **args: _P.kwargs) -> _R: ...

    @overload
    async def call(self, /, function: Workflow[Any, Any] | str, instance: str, key: str,
                   data: Any = None, *, id: str | None = None, wait: Duration | None = None) -> Any:
        ...

    async def call(self, /, *values: Any, **args: Any) -> Any:
        send = send_of(values, args, "id", "wait")
        sent = sent_for(send, await self._send(send))
        return await self.reply(sent, wait=send.fields.get("wait", NO_LIMIT))

    @overload
    def instance(self, function: type[_R], instance: str) -> Coroutine[Any, Any, _R]: ...

    @overload
    def instance(self, function: Workflow[Any, Any] | str,
                 instance: str) -> Coroutine[Any, Any, Json]: ...

    def instance(self, function: object, instance: str) -> Coroutine[Any, Any, Any]:
        return _converted(self._instance(function, instance),
                          lambda answer: typed_instance(function, answer))

    @overload
    async def reply(self, id: Sent[_R], *, wait: Duration | None = None) -> _R: ...

    @overload
    async def reply(self, id: str, *, wait: Duration | None = None) -> Any: ...

    async def reply(self, id: Sent[Any] | str, *, wait: Duration | None = None) -> Any:
        state = ValueWait.for_reply(id, wait)
        return typed_reply(id, await self._awaited(state))

    async def _awaited(self, state: ValueWait) -> Any:
        while True:
            path, hold = state.request()
            try:
                found = await self._streams.call("GET", path, hold=hold, retry_path=state.path)
                return found["value"]
            except errors.NotFound as error:
                await asyncio.sleep(state.pause_after(error))

    @overload
    def follow(self, job_id: str, *, timeout: float | None = None) -> AsyncIterator[Update]:
        ...

    @overload
    def follow(self, job_id: str, *, timeout: float | None = None, chunks: Literal[True],
               after: str | None = None) -> AsyncIterator[StreamUpdate]:
        ...

    def follow(self, job_id: str, *, timeout: float | None = None, chunks: bool = False,
               after: str | None = None) -> AsyncIterator[Update | StreamUpdate]:
        return self._streams.watch(job_id, start_of(after, chunks), timeout)

    async def delete(self, job_id: str) -> None:
        await self._streams.call("DELETE", job_path(job_id), key=job_id)

    async def transaction(self, connection: Any, database: str, job: Mapping[str, Any],
                          function: Callable[[Any], Awaitable[Any]]) -> Transacted:
        """Awaits `function(connection)` in a transaction, and starts the job if that commits.

        `connection` is a connection or pool of asyncpg, an AsyncConnection of psycopg, or
        SQLAlchemy's AsyncSession or AsyncConnection over one of those. A pool lends the function a
        connection. A cancellation before the commit rolls the transaction back.
        """
        opened = async_database_of(connection)

        def call(_: object) -> Any:
            given = opened.connection if isinstance(opened, AsyncpgPool) else connection
            return wait_for(lambda: function(given), may_skip=True)

        return await bridged(
            lambda: transact(_BridgedTransport(self._streams), opened, database, job, call))

    async def prepare(self, database: str, job: Mapping[str, Any]) -> AsyncPreparedJob:
        return AsyncPreparedJob(await bridged(
            lambda: PreparedJob(_BridgedTransport(self._streams), database, job)))

    async def _call(self, method: str, path: str, body: Any, key: str | None) -> Json:
        return await self._streams.call(method, path, body, key=key)

    async def _pages(self, query: Json) -> AsyncIterator[Json]:
        while True:
            page = await self.request("GET", search_path(query))
            for job in page["jobs"]:
                yield job
            if page["next"] is None:
                return
            query["before"] = page["next"]
