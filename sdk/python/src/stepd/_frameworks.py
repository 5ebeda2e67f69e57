"""Connections of frameworks, and the choice of the class for any connection."""

import inspect
import sys
from abc import abstractmethod
from collections.abc import Callable
from typing import Any

from ._databases import (
    Database, Mysql, Postgres, Sql, SqlFunction, Sqlite, classes_of, sql_database, unsupported,
)
from ._mongo import mongo_database
from .errors import DatabaseFailed


class Framework(Database):
    """The framework begins and commits; stepd's rows are written as for the driver below it."""

    proves_commit = False  # event listeners may run statements before the COMMIT
    _driver: Sql | None = None

    @abstractmethod
    def _open(self) -> Sql:
        """Sets and returns `_driver`."""

    def _original(self, error: Exception) -> Any:
        """The driver's error, which the framework has wrapped."""
        return getattr(error, "orig", error)

    def may_update(self) -> bool:
        return self._open().may_update()

    def insert_barrier(self, name: str, key: str, job: str, state: str,
                       output: bytes | None) -> bool:
        return self._open().insert_barrier(name, key, job, state, output)

    def set_output(self, key: str, output: bytes | None) -> bool:
        return self._open().set_output(key, output)

    def decide_row(self, key: str, mark: bytes, state: str, output: bytes | None) -> bool:
        return self._open().decide_row(key, mark, state, output)

    def insert_outbox(self, row_id: str, fields: dict[str, str | None], content: bytes) -> bool:
        return self._open().insert_outbox(row_id, fields, content)

    def has_outbox_row(self, row_id: str) -> bool:
        return self._open().has_outbox_row(row_id)

    def code_of(self, error: Exception) -> str:
        return self._driver.code_of(self._original(error)) if self._driver else ""

    def is_conflict(self, error: Exception) -> bool:
        return bool(self._driver and self._driver.is_conflict(self._original(error)))

    def proves_rollback(self, error: Exception) -> bool:
        return bool(self._driver and self._driver.proves_rollback(self._original(error)))


class SqlAlchemy(Framework):
    """A Session or Connection."""

    def __init__(self, connection: Any) -> None:
        super().__init__(connection)
        self._is_session = hasattr(connection, "flush")

    def _open(self) -> Sql:
        connection = self.connection.connection() if self._is_session else self.connection
        self._driver = self._driver_of(connection.connection.dbapi_connection)
        return self._driver

    def _driver_of(self, connection: Any) -> Sql:
        return sql_database(connection)

    def in_transaction(self) -> bool:
        # A session's commit does not end a transaction that its connection had before.
        bind: Any = getattr(self.connection, "bind", None)
        return bool(self.connection.in_transaction()
                    or hasattr(bind, "in_transaction") and bind.in_transaction())

    def commits_each(self) -> bool:
        begins_itself = self._is_session and not getattr(self.connection, "autocommit", False)
        return not (begins_itself or self.in_transaction()) or self._open().commits_each()

    def begin(self) -> None:
        self.connection.begin()
        self.require_transaction()
        driver = self._open()
        driver.require_durability() if driver.in_transaction() else driver.begin()

    def flush(self) -> None:
        if self._is_session:
            self.connection.flush()

    def commit(self) -> None:
        self.connection.get_transaction().commit()

    def rollback(self) -> None:
        # Connection.rollback() does not exist before SQLAlchemy 2.0.
        if transaction := self.connection.get_transaction():
            transaction.rollback()
        # After a failed COMMIT, a Connection leaves SQLite's transaction open.
        if self._driver and not self._is_session:
            self._driver.rollback()


class Django(Framework):
    """`django.db.connection`, or one of `django.db.connections`."""

    _DIALECTS: dict[str, Callable[[Any], Sql]] = {
        "sqlite": Sqlite, "postgresql": Postgres, "mysql": Mysql}

    def __init__(self, connection: Any) -> None:
        if connection.vendor not in self._DIALECTS:
            raise unsupported(connection)
        super().__init__(connection)
        self._atomic: Any = None
        self._committed = False

    def _open(self) -> Sql:
        self._driver = self._DIALECTS[self.connection.vendor](self.connection)
        return self._driver

    def _original(self, error: Exception) -> Any:
        return error.__cause__ or error

    def in_transaction(self) -> bool:
        return bool(self.connection.in_atomic_block or not self.connection.get_autocommit())

    def require_transaction(self) -> None:
        if self.commits_each():
            raise DatabaseFailed(
                f'the database "{self.connection.alias}" is in autocommit mode, so stepd\'s row '
                "would be committed alone: use transaction.atomic()", "no_transaction")

    def begin(self) -> None:
        # An SQLite transaction that reads first fails at once if it later meets another writer.
        checks_first = self.connection.vendor == "sqlite"
        if checks_first:
            self._open().require_durability()
        atomic = sys.modules["django.db.transaction"].atomic(using=self.connection.alias)
        atomic.__enter__()
        self._atomic, self._committed = atomic, False
        self.connection.on_commit(lambda: setattr(self, "_committed", True))
        if not checks_first:
            self._open().require_durability()

    def commit(self) -> None:
        atomic, self._atomic = self._atomic, None
        atomic.__exit__(None, None, None)

    def has_committed(self) -> bool:
        return self._committed

    def rollback(self) -> None:
        if self._atomic:
            self.connection.set_rollback(True)
            self.commit()


def database_of(connection: Any) -> Database:
    if isinstance(connection, Database):
        return connection
    if mongo := mongo_database(connection):
        return mongo
    classes = classes_of(connection)
    if "sqlalchemy.scoped_session" in classes:
        return SqlAlchemy(connection())
    if classes & {"sqlalchemy.Session", "sqlalchemy.Connection"}:
        return SqlAlchemy(connection)
    if classes & {"django.ConnectionProxy", "django.BaseDatabaseWrapper"}:
        return Django(connection)
    if inspect.iscoroutinefunction(connection):
        raise unsupported(connection)
    # A connection of sqlite3 and a session factory are callable too.
    if callable(connection) and not hasattr(connection, "cursor") and not any(
            name.startswith("sqlalchemy.") for name in classes):
        return SqlFunction(connection)
    return sql_database(connection)
