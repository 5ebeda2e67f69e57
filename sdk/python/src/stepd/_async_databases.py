"""Asynchronous connections as a `Database`, for use inside `bridged`. No driver is imported."""

import inspect
from collections.abc import Callable
from typing import Any, TypeVar

from ._bridge import wait_for
from ._databases import Database, Postgres, Sql, SqlFunction, classes_of
from ._frameworks import SqlAlchemy
from .errors import DatabaseFailed, Refused

_T = TypeVar("_T")


class Asyncpg(Postgres):
    """It begins with asyncpg's own object, so that the function can nest `transaction()`."""

    _transaction: Any = None

    def run(self, sql: str) -> int:
        count = wait_for(lambda: self.connection.execute(sql)).rpartition(" ")[2]
        return int(count) if count.isdigit() else 0

    def in_transaction(self) -> bool:
        return bool(self.connection.is_in_transaction())

    def commits_each(self) -> bool:
        return not self.in_transaction()

    def begin(self) -> None:
        self._end("rollback")  # the function may have ended the last one behind asyncpg's back
        transaction = self.connection.transaction()
        wait_for(transaction.start)
        self._transaction = transaction
        self.require_durability()

    def commit(self) -> None:
        self._end("commit")

    def rollback(self) -> None:
        self._end("rollback")
        if self.in_transaction():  # a cancelled BEGIN may have been executed
            self.run("ROLLBACK")

    def _end(self, method: str) -> None:
        transaction, self._transaction = self._transaction, None
        if transaction:
            wait_for(getattr(transaction, method))


class AsyncpgPool(Asyncpg):
    """It holds a connection only during a transaction, and so never while it waits for stepd."""

    def __init__(self, pool: Any) -> None:
        super().__init__(None)
        self._pool = pool

    def in_transaction(self) -> bool:
        return self.connection is not None and super().in_transaction()

    def require_transaction(self) -> None:
        raise DatabaseFailed("a pool has no transaction: pass the connection on which yours is "
                             "open", "no_transaction")

    def begin(self) -> None:
        if self.connection is None:
            self.connection = wait_for(self._pool.acquire)
        super().begin()

    def commit(self) -> None:
        super().commit()
        self._release()

    def rollback(self) -> None:
        try:
            super().rollback()
        finally:
            self._release()

    def _release(self) -> None:
        connection, self.connection = self.connection, None
        if connection is not None:
            wait_for(lambda: self._pool.release(connection))


class AsyncPsycopg(Postgres):
    def run(self, sql: str) -> int:
        async def execute() -> int:
            async with self.connection.cursor() as cursor:
                await cursor.execute(sql)
                return int(cursor.rowcount)

        return wait_for(execute)

    def commit(self) -> None:
        wait_for(self.connection.commit)

    def rollback(self) -> None:
        wait_for(self.connection.rollback)


class _AdaptedAsyncpg(Postgres):
    """SQLAlchemy's DB-API adapter, which begins a transaction with the first statement."""

    def in_transaction(self) -> bool:
        return bool(self.connection.driver_connection.is_in_transaction())

    def commits_each(self) -> bool:
        return self.connection.autocommit and not self.in_transaction()


class _SqlAlchemyInGreenlet(SqlAlchemy):
    def _driver_of(self, connection: Any) -> Sql:
        classes = classes_of(connection.driver_connection)
        if "asyncpg.Connection" in classes:
            return _AdaptedAsyncpg(connection)
        if "psycopg.AsyncConnection" in classes:
            return Postgres(connection)
        raise _unsupported(connection.driver_connection)


class AsyncSqlAlchemy(Database):
    """An AsyncSession or AsyncConnection. Its synchronous twin does the work, in `run_sync`."""

    proves_commit = False

    def __init__(self, connection: Any) -> None:
        super().__init__(connection)
        self._twin = _SqlAlchemyInGreenlet(
            getattr(connection, "sync_session", None) or connection.sync_connection)

    def _run(self, method: Callable[..., _T], *arguments: Any) -> _T:
        return wait_for(lambda: self.connection.run_sync(lambda _: method(*arguments)))

    def in_transaction(self) -> bool:
        return self._twin.in_transaction()

    def commits_each(self) -> bool:
        return self._run(self._twin.commits_each)

    def begin(self) -> None:
        self._run(self._twin.begin)

    def may_update(self) -> bool:
        return self._run(self._twin.may_update)

    def flush(self) -> None:
        self._run(self._twin.flush)

    def commit(self) -> None:
        self._run(self._twin.commit)

    def rollback(self) -> None:
        self._run(self._twin.rollback)

    def insert_barrier(self, name: str, key: str, job: str, state: str,
                       output: bytes | None) -> bool:
        return self._run(self._twin.insert_barrier, name, key, job, state, output)

    def set_output(self, key: str, output: bytes | None) -> bool:
        return self._run(self._twin.set_output, key, output)

    def decide_row(self, key: str, mark: bytes, state: str, output: bytes | None) -> bool:
        return self._run(self._twin.decide_row, key, mark, state, output)

    def insert_outbox(self, row_id: str, fields: dict[str, str | None], content: bytes) -> bool:
        return self._run(self._twin.insert_outbox, row_id, fields, content)

    def code_of(self, error: Exception) -> str:
        return self._twin.code_of(error)

    def is_conflict(self, error: Exception) -> bool:
        return self._twin.is_conflict(error)

    def proves_rollback(self, error: Exception) -> bool:
        return self._twin.proves_rollback(error)


def _unsupported(connection: Any) -> Refused:
    kind = type(connection)
    return Refused(
        f"{kind.__module__}.{kind.__name__} is not supported: pass a connection or pool of "
        "asyncpg, an AsyncConnection of psycopg, or SQLAlchemy's AsyncSession or AsyncConnection "
        "over one of those; write_row and AsyncOutbox also take an async function that runs SQL",
        "unsupported_connection")


def _awaiting(function: Callable[[str], Any]) -> Callable[[str], Any]:
    async def run(sql: str) -> Any:
        count = function(sql)
        return await count if inspect.isawaitable(count) else count

    return lambda sql: wait_for(lambda: run(sql))


def async_database_of(connection: Any) -> Database:
    """Call it in the caller's task, which a scoped session belongs to."""
    classes = classes_of(connection)
    if classes & {"asyncpg.Connection", "asyncpg.PoolConnectionProxy"}:
        return Asyncpg(connection)
    if "asyncpg.Pool" in classes:
        return AsyncpgPool(connection)
    if "psycopg.AsyncConnection" in classes:
        return AsyncPsycopg(connection)
    if "sqlalchemy.async_scoped_session" in classes:
        return AsyncSqlAlchemy(connection())
    if classes & {"sqlalchemy.AsyncSession", "sqlalchemy.AsyncConnection"}:
        return AsyncSqlAlchemy(connection)
    if inspect.isroutine(connection) or "functools.partial" in classes:
        return SqlFunction(_awaiting(connection))
    raise _unsupported(connection)
