"""stepd for Django: jobs that commit with `transaction.atomic`, and a migration for the tables.

`Client.transaction`, `PreparedJob.write_row` and `Outbox` also take `django.db.connection`.
"""

import uuid
from collections.abc import Mapping
from typing import Any

from django.db import DEFAULT_DB_ALIAS, connections  # type: ignore[import]
from django.db.migrations.operations.base import Operation  # type: ignore[import]

from ._frameworks import Django
from ._start import job_of, typed_start
from ._tables import Driver, table_statements
from .transactions import Outbox

__all__ = ["CreateTables", "enqueue", "publish", "start"]

_DRIVERS: dict[str, Driver] = {"sqlite": "sqlite", "postgresql": "postgres", "mysql": "mariadb"}


class _AnyMode(Django):
    def require_transaction(self) -> None:
        """Outside `atomic`, the row is committed at once, as the application's own rows are."""


def enqueue(job: Mapping[str, Any], *, using: str = DEFAULT_DB_ALIAS,
            tenant: str | None = None, id: uuid.UUID | None = None) -> str:
    """Starts the job if the enclosing `atomic` blocks commit, or at once if there are none.

    It writes one row and sends no request, so stepd may be down; see `Outbox.submit`.
    """
    return Outbox(_AnyMode(connections[using]), tenant=tenant).submit(job, id=id)


@typed_start
def start(target: object, /, *values: Any, **args: Any) -> str:
    """Enqueues a step or a workflow. For `using` and `tenant`, pass its `job(...)` to `enqueue`."""
    return enqueue(job_of(target, values, args))


def publish(type: str, body: Any = None, *, correlation: str | None = None,
            using: str = DEFAULT_DB_ALIAS, tenant: str | None = None) -> str:
    """Publishes the message when `enqueue` would start a job. Returns its id."""
    outbox = Outbox(_AnyMode(connections[using]), tenant=tenant)
    return outbox.publish(type, body, correlation=correlation)


class CreateTables(Operation):  # type: ignore[misc]
    """A migration operation that creates `stepd_once` and `stepd_outbox`.

    `database` is the name in stepd's configuration, and `using` the alias in Django's. Reversing
    the migration keeps the tables, because stepd may still need their rows.
    """

    def __init__(self, database: str, *, using: str = DEFAULT_DB_ALIAS) -> None:
        self.database = database
        self.using = using

    def describe(self) -> str:
        return f"Create stepd's tables for the database {self.database}"

    def state_forwards(self, app_label: str, state: Any) -> None:
        """The tables have no models."""

    def database_forwards(self, app_label: str, schema_editor: Any, from_state: Any,
                          to_state: Any) -> None:
        connection = schema_editor.connection
        if connection.alias == connections[self.using].alias:
            driver = _DRIVERS.get(connection.vendor, connection.vendor)
            for statement in table_statements(driver, self.database):
                schema_editor.execute(statement, params=None)

    def database_backwards(self, app_label: str, schema_editor: Any, from_state: Any,
                           to_state: Any) -> None:
        """The tables stay."""
