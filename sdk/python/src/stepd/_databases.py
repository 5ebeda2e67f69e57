"""The application's connection behind one interface. No driver is imported here."""

import base64
import time
import uuid
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from typing import Any

from .errors import DatabaseFailed, Refused, RowTaken

PENDING = "undone"  # the state of a row while the transaction's function runs (rule P17)


class Database(ABC):
    """Methods raise the driver's own errors; `translating` converts them."""

    # Whether a commit that raises nothing has committed what the last statement saw.
    proves_commit = True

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

    def may_update(self) -> bool:
        """Whether the login has the privilege to change a row of stepd_once."""
        return True

    def flush(self) -> None:
        """Sends the writes that an ORM has held back."""

    def commit(self) -> None:
        self.connection.commit()

    def rollback(self) -> None:
        self.connection.rollback()

    @abstractmethod
    def insert_barrier(self, name: str, key: str, job: str, state: str,
                       output: bytes | None) -> bool:
        """Returns False if the database does not have this name."""

    @abstractmethod
    def set_output(self, key: str, output: bytes | None) -> bool:
        """Returns False if the transaction does not hold the row. None only checks that."""

    @abstractmethod
    def decide_row(self, key: str, mark: bytes, state: str, output: bytes | None) -> bool:
        """Makes the pending row whose output is `mark` "done" or "void". False if there is none."""

    @abstractmethod
    def insert_outbox(self, row_id: str, fields: dict[str, str | None], content: bytes) -> bool: ...

    def has_outbox_row(self, row_id: str) -> bool:
        """Only the test kit asks."""
        raise NotImplementedError("it cannot be read from here")

    @abstractmethod
    def code_of(self, error: Exception) -> str:
        """The database's own error code."""

    @abstractmethod
    def is_conflict(self, error: Exception) -> bool:
        """Whether the error is a duplicate key or a lost race with another transaction."""

    def proves_rollback(self, error: Exception) -> bool:
        """Whether this error from COMMIT means that nothing was committed."""
        return self.is_conflict(error)

    def has_committed(self) -> bool:
        """Whether an error from `commit` came from a framework's callback after the commit."""
        return False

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


def literal(value: str | bytes | None) -> str:
    """SQL that reads the same in every database and setting. JSON, as bytes, becomes Base64."""
    if value is None:
        return "NULL"
    if isinstance(value, bytes):
        return f"'{base64.b64encode(value).decode()}'"
    if any(letter in "'\\\x7f" or letter < " " for letter in value):
        raise Refused(f"{value!r} has a quote, a backslash or a control character: choose a name "
                      "without", "bad_name")
    return f"'{value}'"


def _text(value: str | None) -> str:
    """As `literal`, for any text without NUL. MySQL may read a backslash as an escape."""
    if value is None:
        return "NULL"
    mark = f"<{uuid.uuid4().hex}>"
    quoted = "'" + value.replace("'", "''").replace("\\", mark) + "'"
    # Two backslashes are one character or two, and either way the first is a backslash.
    return f"replace({quoted}, '{mark}', substr('\\\\', 1, 1))" if "\\" in value else quoted


def now_ms() -> int:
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

    def insert_barrier(self, name: str, key: str, job: str, state: str,
                       output: bytes | None) -> bool:
        return 1 == self.insert_own_row(
            f"INSERT INTO stepd_once SELECT {literal(key)}, '', '{state}', {literal(output)}, "
            f"{literal(job)}, 0, {now_ms()} FROM stepd_once WHERE execute_key = 'database' "
            f"AND part = {literal(name)} AND call_number = 1")

    def set_output(self, key: str, output: bytes | None) -> bool:
        action = ("SELECT 1 FROM stepd_once" if output is None
                  else f"UPDATE stepd_once SET output = {literal(output)}")
        return 1 == self.run_on_own_row(
            f"{action} WHERE execute_key = {literal(key)} AND part = '' AND state = 'done'")

    def decide_row(self, key: str, mark: bytes, state: str, output: bytes | None) -> bool:
        return 1 == self.run_on_own_row(
            f"UPDATE stepd_once SET state = '{state}', output = {literal(output)} "
            f"WHERE execute_key = {literal(key)} AND part = '' AND state = '{PENDING}' "
            f"AND output = {literal(mark)}")

    def insert_outbox(self, row_id: str, fields: dict[str, str | None], content: bytes) -> bool:
        row = {name: _text(value) if name == "correlation" else literal(value)
               for name, value in fields.items()}
        row |= {"id": literal(row_id), "content": literal(content)}
        return 1 == self.run(f"INSERT INTO stepd_outbox ({', '.join(row)}) "
                             f"VALUES ({', '.join(row.values())})")

    def has_outbox_row(self, row_id: str) -> bool:
        return 1 == self.run(f"SELECT 1 FROM stepd_outbox WHERE id = {literal(row_id)}")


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
        is_exclusive = self.connection.isolation_level == "EXCLUSIVE"
        self.run("BEGIN EXCLUSIVE" if is_exclusive else "BEGIN IMMEDIATE")

    # The methods commit() and rollback() do nothing with autocommit=True.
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
            self.run(self._begin_statement())
        self.require_durability()

    def _begin_statement(self) -> str:
        """With the modes that psycopg 3 would add. psycopg 2 sets them for the session."""
        if not hasattr(self.connection, "read_only"):
            return "BEGIN"
        words = ["BEGIN"]
        if level := self.connection.isolation_level:
            words.append("ISOLATION LEVEL " + level.name.replace("_", " "))
        if self.connection.read_only is not None:
            words.append("READ ONLY" if self.connection.read_only else "READ WRITE")
        return " ".join(words)

    # psycopg 2 ignores commit() and rollback() in autocommit mode.
    def commit(self) -> None:
        self.run("COMMIT") if self.connection.autocommit else super().commit()

    def rollback(self) -> None:
        if self.in_transaction():
            self.run("ROLLBACK") if self.connection.autocommit else super().rollback()

    def may_update(self) -> bool:
        return 1 == self.run("SELECT 1 WHERE has_column_privilege('stepd_once', 'state', 'UPDATE')")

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

    def may_update(self) -> bool:
        try:
            self.run("UPDATE stepd_once SET state = state WHERE 1 = 0")
        except Exception as error:
            if self.code_of(error) in ("1142", "1143"):  # denied for the table, or for a column
                return False
            raise
        return True

    def code_of(self, error: Exception) -> str:
        return str(error.args[0]) if error.args and isinstance(error.args[0], int) else ""

    def is_conflict(self, error: Exception) -> bool:
        return self.code_of(error) in ("1062", "1213")


def _causes(error: BaseException | None) -> Iterator[Exception]:
    """The error, and the errors that it wraps."""
    for _ in range(8):
        if isinstance(error, Exception):
            yield error
            error = getattr(error, "orig", None) or error.__cause__


class SqlFunction(Sql):
    """A function that runs a statement in a transaction that its caller owns."""

    _DIALECTS = (Sqlite(None), Postgres(None), Mysql(None))
    connection: Callable[[str], Any]

    def in_transaction(self) -> bool:
        return True

    def begin(self) -> None:
        raise AssertionError("the function's caller begins the transaction")

    def run(self, sql: str) -> int:
        count = self.connection(sql)
        if type(count) is not int or count < 0:
            raise DatabaseFailed("the function that runs SQL must return the number of changed "
                                 f"rows, such as cursor.rowcount, not {count!r}", "no_row_count")
        return count

    has_outbox_row = Database.has_outbox_row

    def set_output(self, key: str, output: bytes | None) -> bool:
        # Drivers do not agree on the row count of a SELECT. stepd reads the row after the commit.
        return output is None or super().set_output(key, output)

    def code_of(self, error: Exception) -> str:
        return next((code for cause in _causes(error) for dialect in self._DIALECTS
                     if (code := dialect.code_of(cause))), "")

    def is_conflict(self, error: Exception) -> bool:
        return any(dialect.is_conflict(cause) for cause in _causes(error)
                   for dialect in self._DIALECTS)


def classes_of(value: object) -> set[str]:
    """Such as "psycopg.Connection", for the value's class and each of its bases."""
    return {f"{base.__module__.partition('.')[0]}.{base.__name__}" for base in type(value).__mro__}


def sql_database(connection: Any) -> Sql:
    classes = classes_of(connection)
    if "sqlite3.Connection" in classes:
        return Sqlite(connection)
    if classes & {"psycopg.Connection", "psycopg2.connection"}:
        return Postgres(connection)
    if "pymysql.Connection" in classes:
        return Mysql(connection)
    raise unsupported(connection)


def unsupported(connection: Any) -> Refused:
    kind = type(connection)
    return Refused(
        f"{kind.__module__}.{kind.__name__} is not supported: pass a connection of sqlite3, "
        "psycopg, PyMySQL or Django, a SQLAlchemy Session or Connection, or the pair (session, "
        "database) of PyMongo; write_row and Outbox also take a function that runs SQL; for "
        "an asynchronous driver or function, use AsyncClient or AsyncOutbox",
        "unsupported_connection")
