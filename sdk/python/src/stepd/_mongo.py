"""A PyMongo session behind the interface of the other databases."""

import sys
from typing import Any

from ._databases import PENDING, Database, classes_of, now_ms
from .errors import DatabaseFailed, Refused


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

    def insert_barrier(self, name: str, key: str, job: str, state: str,
                       output: bytes | None) -> bool:
        found = self._name_document("stepd_once", name)
        if (found.get("name"), found.get("version")) != (name, 1):
            return False
        self._database.stepd_once.insert_one(
            {"_id": key, "state": state, "output": output and output.decode(), "job": job,
             "call_number": 0, "at_unix_ms": now_ms()}, session=self.connection)
        return True

    def set_output(self, key: str, output: bytes | None) -> bool:
        row = {"_id": key, "state": "done"}
        once = self._database.stepd_once
        if output is None:
            return once.find_one(row, session=self.connection) is not None
        change = {"$set": {"output": output.decode()}}
        return bool(once.update_one(row, change, session=self.connection).matched_count)

    def decide_row(self, key: str, mark: bytes, state: str, output: bytes | None) -> bool:
        change = {"$set": {"state": state, "output": output and output.decode()}}
        return bool(self._database.stepd_once.update_one(
            {"_id": key, "state": PENDING, "output": mark.decode()}, change,
            session=self.connection).matched_count)

    def insert_outbox(self, row_id: str, fields: dict[str, str | None], content: bytes) -> bool:
        self._name_document("stepd_outbox", "NAME", outbox=True)
        self._database.stepd_outbox.update_one(
            {"_id": row_id}, {"$setOnInsert": dict(fields, content=content.decode()),
                              "$currentDate": {"number": {"$type": "timestamp"}}},
            upsert=True, session=self.connection)
        return True

    def has_outbox_row(self, row_id: str) -> bool:
        session = self.connection if self.in_transaction() else None
        return self._database.stepd_outbox.find_one({"_id": row_id}, session=session) is not None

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


def mongo_database(connection: Any) -> Mongo | None:
    """None if the value has nothing of PyMongo's."""
    is_sequence = isinstance(connection, (tuple, list))
    parts = connection if is_sequence else [connection]
    if isinstance(connection, tuple) and [
            classes_of(part) & {"pymongo.ClientSession", "pymongo.Database"}
            for part in parts] == [{"pymongo.ClientSession"}, {"pymongo.Database"}]:
        return Mongo(*connection)
    if not any(name.startswith("pymongo.") for part in parts for name in classes_of(part)):
        return None
    given = type(connection).__name__
    if is_sequence:
        given += " of " + ", ".join(type(part).__name__ for part in parts)
    raise Refused(
        "for PyMongo, pass the tuple (session, database) of a synchronous client, such as "
        f'(mongo.start_session(), mongo["shop"]), not a {given}', "unsupported_connection")
