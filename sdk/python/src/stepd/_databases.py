"""The application's connection behind one interface. No driver is imported here."""

import base64
import sys
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

from .errors import DatabaseFailed, Refused, RowTaken


class Database(ABC):
    """Methods raise the driver's own errors; `translating` converts them."""

    def __init__(self, connection: Any) -> None:
        self.connection = connection

    @abstractmethod
    def in_transaction(self) -> bool: ...

    def commits_each(self) -> bool:
        """Whether a write would be committed at once, on its own."""
        return not self.in_transaction()

    @abstractmethod
    def begin(self) -> None:
        """Begins a transaction whose commit survives a power failure."""

    def flush(self) -> None:
        """Sends the writes that an ORM has held back."""

    def commit(self) -> None:
        self.connection.commit()

    def rollback(self) -> None:
        self.connection.rollback()

    @abstractmethod
    def insert_barrier(self, name: str, key: str, job: str, output: bytes | None) -> bool:
        """Returns False if the database does not have this name."""

    @abstractmethod
    def set_output(self, key: str, output: bytes | None) -> bool:
        """Returns False if the transaction does not hold the row. None only checks that."""

    @abstractmethod
    def insert_outbox(self, row_id: str, fields: dict[str, str | None], content: bytes) -> bool: ...

    @abstractmethod
    def code_of(self, error: Exception) -> str:
        """The database's own error code."""

    @abstractmethod
    def is_conflict(self, error: Exception) -> bool:
        """Whether the error is a duplicate key or a lost race with another transaction."""

    def proves_rollback(self, error: Exception) -> bool:
        """Whether this error from COMMIT means that nothing was committed."""
        return self.is_conflict(error)

    def failure(self, error: Exception, name: str) -> DatabaseFailed:
        message = str(error).strip()
        if self.is_conflict(error):
            return RowTaken(message, self.code_of(error))
        if "stepd_once" in message or "stepd_outbox" in message:
            message += f" (to create stepd's tables, see: stepctl database table {name})"
        return DatabaseFailed(message, self.code_of(error))

    @contextmanager
    def translating(self, name: str = "NAME") -> Iterator[None]:
        try:
            yield
        except (DatabaseFailed, Refused):
            raise
        except Exception as error:
            raise self.failure(error, name) from error

    def require_transaction(self) -> None:
        if self.commits_each():
            raise DatabaseFailed(
                "the connection is in autocommit mode or has no open transaction, so stepd's row "
                "would be committed alone: begin a transaction", "no_transaction")


def _literal(value: str | bytes | None) -> str:
    """SQL that reads the same in every database and setting. JSON, as bytes, becomes Base64."""
    if value is None:
        return "NULL"
    if isinstance(value, bytes):
        return f"'{base64.b64encode(value).decode()}'"
    if any(letter in "'\\\x7f" or letter < " " for letter in value):
        raise Refused(f"{value!r} has a quote, a backslash or a control character: choose a name "
                      "without", "bad_name")
    return f"'{value}'"


def _now_ms() -> int:
    return time.time_ns() // 1_000_000


class Sql(Database):
    """A DB-API connection. The statements are those of <stepd/once.hpp> and <stepd/outbox.hpp>."""

    def run(self, sql: str) -> int:
        """Returns the number of rows found or changed."""
        with closing(self.connection.cursor()) as cursor:
            cursor.execute(sql)
            return len(cursor.fetchall()) if cursor.description else int(cursor.rowcount)

    def insert_own_row(self, sql: str) -> int:
        return self.run(sql)

    def run_on_own_row(self, sql: str) -> int:
        return self.run(sql)

    def require_durability(self) -> None:
        """For a transaction that an ORM has begun."""

    def insert_barrier(self, name: str, key: str, job: str, output: bytes | None) -> bool:
        return 1 == self.insert_own_row(
            f"INSERT INTO stepd_once SELECT {_literal(key)}, '', 'done', {_literal(output)}, "
            f"{_literal(job)}, 0, {_now_ms()} FROM stepd_once WHERE execute_key = 'database' "
            f"AND part = {_literal(name)} AND call_number = 1")

    def set_output(self, key: str, output: bytes | None) -> bool:
        action = ("SELECT 1 FROM stepd_once" if output is None
                  else f"UPDATE stepd_once SET output = {_literal(output)}")
        return 1 == self.run_on_own_row(
            f"{action} WHERE execute_key = {_literal(key)} AND part = '' AND state = 'done'")

    def insert_outbox(self, row_id: str, fields: dict[str, str | None], content: bytes) -> bool:
        row: dict[str, str | bytes | None] = {"id": row_id, **fields, "content": content}
        return 1 == self.run(f"INSERT INTO stepd_outbox ({', '.join(row)}) "
                             f"VALUES ({', '.join(map(_literal, row.values()))})")


class Sqlite(Sql):
    def in_transaction(self) -> bool:
        return bool(self.connection.in_transaction)

    def commits_each(self) -> bool:
        return not self.in_transaction() and (
            self.connection.isolation_level is None
            or getattr(self.connection, "autocommit", None) is True)

    def require_durability(self) -> None:
        if self.run("SELECT 1 FROM pragma_synchronous, pragma_journal_mode "
                    "WHERE synchronous = 0 OR synchronous = 1 AND journal_mode = 'wal'"):
            raise DatabaseFailed("a power failure may undo what this connection commits: run "
                                 "PRAGMA synchronous = FULL", "not_durable")

    def begin(self) -> None:
        self.require_durability()
        self.run("BEGIN IMMEDIATE")

    # The methods commit() and rollback() do nothing with Python 3.12's autocommit=True.
    def commit(self) -> None:
        self.run("COMMIT")

    def rollback(self) -> None:
        if self.in_transaction():
            self.run("ROLLBACK")

    def code_of(self, error: Exception) -> str:
        return str(getattr(error, "sqlite_errorcode", ""))

    def is_conflict(self, error: Exception) -> bool:
        return getattr(error, "sqlite_errorname", "") in (
            "SQLITE_CONSTRAINT_PRIMARYKEY", "SQLITE_CONSTRAINT_UNIQUE", "SQLITE_BUSY_SNAPSHOT")

    def proves_rollback(self, error: Exception) -> bool:
        return getattr(error, "sqlite_errorname", "").startswith(
            ("SQLITE_BUSY", "SQLITE_CONSTRAINT"))


class Postgres(Sql):
    """psycopg 2 and 3."""

    def in_transaction(self) -> bool:
        return self.connection.info.transaction_status in (2, 3)  # PQTRANS_INTRANS, _INERROR

    def commits_each(self) -> bool:
        return self.connection.autocommit and not self.in_transaction()

    def require_durability(self) -> None:
        self.run("SELECT set_config('synchronous_commit', 'on', true) "
                 "WHERE current_setting('synchronous_commit') = 'off'")

    def begin(self) -> None:
        if self.connection.autocommit:
            self.run("BEGIN")
        self.require_durability()

    # psycopg 2 ignores commit() and rollback() in autocommit mode.
    def commit(self) -> None:
        self.run("COMMIT") if self.connection.autocommit else super().commit()

    def rollback(self) -> None:
        if self.in_transaction():
            self.run("ROLLBACK") if self.connection.autocommit else super().rollback()

    def insert_own_row(self, sql: str) -> int:
        return self.run(f"WITH written AS ({sql} RETURNING ctid) "
                        "SELECT set_config('stepd.row', ctid::text, true) FROM written")

    def run_on_own_row(self, sql: str) -> int:
        """By its address: under SERIALIZABLE, a search by key conflicts with other inserts."""
        return (self.run(sql + " AND ctid = nullif(current_setting('stepd.row', true), '')::tid")
                or self.run(sql))

    def code_of(self, error: Exception) -> str:
        return getattr(error, "sqlstate", None) or getattr(error, "pgcode", None) or ""

    def is_conflict(self, error: Exception) -> bool:
        return self.code_of(error) in ("23505", "40001", "40P01")

    def proves_rollback(self, error: Exception) -> bool:
        return self.is_conflict(error) or self.code_of(error).startswith(("23", "P0"))


class Mysql(Sql):
    """PyMySQL, for MySQL and MariaDB."""

    def in_transaction(self) -> bool:
        self.run("DO 0")  # PyMySQL does not update the status after a result set or an error
        return bool(self.connection.server_status & 1)

    def commits_each(self) -> bool:
        return self.connection.get_autocommit() and not self.in_transaction()

    def begin(self) -> None:
        self.connection.begin()

    def code_of(self, error: Exception) -> str:
        return str(error.args[0]) if error.args and isinstance(error.args[0], int) else ""

    def is_conflict(self, error: Exception) -> bool:
        return self.code_of(error) in ("1062", "1213")


class SqlAlchemy(Database):
    """A Session or Connection. It begins and commits; stepd's rows go through its driver."""

    def __init__(self, connection: Any) -> None:
        super().__init__(connection)
        self._is_session = hasattr(connection, "flush")
        self._driver: Sql | None = None

    def _open(self) -> Sql:
        connection = self.connection.connection() if self._is_session else self.connection
        self._driver = _sql_database(connection.connection.dbapi_connection)
        return self._driver

    def in_transaction(self) -> bool:
        # A session's commit does not end a transaction that its connection had before.
        bind: Any = getattr(self.connection, "bind", None)
        return bool(self.connection.in_transaction()
                    or hasattr(bind, "in_transaction") and bind.in_transaction())

    def commits_each(self) -> bool:
        begins_itself = self._is_session and not getattr(self.connection, "autocommit", False)
        return not (begins_itself or self.in_transaction()) or self._open().commits_each()

    def begin(self) -> None:
        self._transaction = self.connection.begin()
        self.require_transaction()
        driver = self._open()
        driver.require_durability() if driver.in_transaction() else driver.begin()

    def flush(self) -> None:
        if self._is_session:
            self.connection.flush()

    def commit(self) -> None:
        self._transaction.commit()

    def rollback(self) -> None:
        # Connection.rollback() does not exist before SQLAlchemy 2.0.
        if transaction := self.connection.get_transaction():
            transaction.rollback()
        # After a failed COMMIT, a Connection leaves SQLite's transaction open.
        if self._driver and not self._is_session:
            self._driver.rollback()

    def insert_barrier(self, name: str, key: str, job: str, output: bytes | None) -> bool:
        return self._open().insert_barrier(name, key, job, output)

    def set_output(self, key: str, output: bytes | None) -> bool:
        return self._open().set_output(key, output)

    def insert_outbox(self, row_id: str, fields: dict[str, str | None], content: bytes) -> bool:
        return self._open().insert_outbox(row_id, fields, content)

    def code_of(self, error: Exception) -> str:
        return self._driver.code_of(getattr(error, "orig", error)) if self._driver else ""

    def is_conflict(self, error: Exception) -> bool:
        return bool(self._driver and self._driver.is_conflict(getattr(error, "orig", error)))

    def proves_rollback(self, error: Exception) -> bool:
        return bool(self._driver and self._driver.proves_rollback(getattr(error, "orig", error)))


class Mongo(Database):
    """A PyMongo session, and the database that has stepd's collections."""

    def __init__(self, session: Any, database: Any) -> None:
        super().__init__(session)
        self._database = database

    def in_transaction(self) -> bool:
        return bool(self.connection.in_transaction)

    def begin(self) -> None:
        pymongo = sys.modules["pymongo"]
        self.connection.start_transaction(
            pymongo.read_concern.ReadConcern("snapshot"),
            pymongo.WriteConcern("majority", wtimeout=30_000), pymongo.ReadPreference.PRIMARY)

    def commit(self) -> None:
        self.connection.commit_transaction()

    def rollback(self) -> None:
        if self.in_transaction():
            self.connection.abort_transaction()

    def require_transaction(self) -> None:
        super().require_transaction()
        # PyMongo has no public way to ask for the options of the open transaction.
        options = getattr(getattr(self.connection, "_transaction", None), "opts", None)
        concern = getattr(options, "write_concern", None) or self.connection.client.write_concern
        if concern.document.get("w", "majority") != "majority":
            raise DatabaseFailed("a failover may undo this transaction: start it with the write "
                                 'concern "majority"', "not_majority")

    def _name_document(self, collection: str, name: str, **fields: Any) -> Any:
        """MongoDB would silently create a collection that is missing."""
        found = self._database.stepd_once.find_one({"_id": "database", **fields},
                                                   session=self.connection)
        if found is None:
            raise DatabaseFailed(f'the database "{self._database.name}" has no collection '
                                 f"{collection} (to create it, see: stepctl database table {name})",
                                 "table_missing")
        return found

    def insert_barrier(self, name: str, key: str, job: str, output: bytes | None) -> bool:
        found = self._name_document("stepd_once", name)
        if (found.get("name"), found.get("version")) != (name, 1):
            return False
        self._database.stepd_once.insert_one(
            {"_id": key, "state": "done", "output": output and output.decode(), "job": job,
             "call_number": 0, "at_unix_ms": _now_ms()}, session=self.connection)
        return True

    def set_output(self, key: str, output: bytes | None) -> bool:
        row = {"_id": key, "state": "done"}
        once = self._database.stepd_once
        if output is None:
            return once.find_one(row, session=self.connection) is not None
        change = {"$set": {"output": output.decode()}}
        return bool(once.update_one(row, change, session=self.connection).matched_count)

    def insert_outbox(self, row_id: str, fields: dict[str, str | None], content: bytes) -> bool:
        self._name_document("stepd_outbox", "NAME", outbox=True)
        self._database.stepd_outbox.update_one(
            {"_id": row_id}, {"$setOnInsert": dict(fields, content=content.decode()),
                              "$currentDate": {"number": {"$type": "timestamp"}}},
            upsert=True, session=self.connection)
        return True

    def code_of(self, error: Exception) -> str:
        return str(getattr(error, "code", None) or "")

    def is_conflict(self, error: Exception) -> bool:
        return self.code_of(error) in ("11000", "112")  # DuplicateKey, WriteConflict

    def proves_rollback(self, error: Exception) -> bool:
        has_label = getattr(error, "has_error_label", lambda _: False)
        return (has_label("TransientTransactionError")
                and not has_label("UnknownTransactionCommitResult"))

    def failure(self, error: Exception, name: str) -> DatabaseFailed:
        signs = ("Transaction numbers are only allowed", "does not support retryable writes")
        if any(sign in str(error) for sign in signs):
            return DatabaseFailed("this MongoDB is a standalone server, which has no transactions: "
                                  "run it as a replica set (one member is enough)",
                                  "no_transactions")
        return super().failure(error, name)


def _classes_of(value: object) -> set[str]:
    """Such as "psycopg.Connection", for the value's class and each of its bases."""
    return {f"{base.__module__.partition('.')[0]}.{base.__name__}" for base in type(value).__mro__}


def _sql_database(connection: Any) -> Sql:
    classes = _classes_of(connection)
    if "sqlite3.Connection" in classes:
        return Sqlite(connection)
    if classes & {"psycopg.Connection", "psycopg2.connection"}:
        return Postgres(connection)
    if "pymysql.Connection" in classes:
        return Mysql(connection)
    kind = type(connection)
    raise Refused(
        f"{kind.__module__}.{kind.__name__} is not supported: pass a synchronous connection of "
        "sqlite3, psycopg or PyMySQL, a SQLAlchemy Session or Connection, or the pair (session, "
        "database) of PyMongo", "unsupported_connection")


def _refuse_misshapen_mongo(connection: Any) -> None:
    is_sequence = isinstance(connection, (tuple, list))
    parts = connection if is_sequence else [connection]
    if not any(name.startswith("pymongo.") for part in parts for name in _classes_of(part)):
        return
    given = type(connection).__name__
    if is_sequence:
        given += " of " + ", ".join(type(part).__name__ for part in parts)
    raise Refused(
        "for PyMongo, pass the tuple (session, database) of a synchronous client, such as "
        f'(mongo.start_session(), mongo["shop"]), not a {given}', "unsupported_connection")


def database_of(connection: Any) -> Database:
    if isinstance(connection, tuple) and [
            _classes_of(part) & {"pymongo.ClientSession", "pymongo.Database"}
            for part in connection] == [{"pymongo.ClientSession"}, {"pymongo.Database"}]:
        return Mongo(*connection)
    _refuse_misshapen_mongo(connection)
    classes = _classes_of(connection)
    if "sqlalchemy.scoped_session" in classes:
        return SqlAlchemy(connection())
    if classes & {"sqlalchemy.Session", "sqlalchemy.Connection"}:
        return SqlAlchemy(connection)
    return _sql_database(connection)
