"""The store of the running case: SQLite, or PostgreSQL with STEPD_TEST_STORE=postgres.

Cases that edit, remove or restore their store do so through these functions, which work on both.
"""

import contextlib
import os
import shutil
import sqlite3
import subprocess
import sys
from pathlib import Path

from daemon import Daemon, Trouble
from postgres import Postgres, postgres_program

#: These scripts give a SQLite and a PostgreSQL store the schema of release 1.1.
UNDO_LAST_MIGRATION = (
    "DROP TABLE retention; DROP INDEX event_addressed; ALTER TABLE semaphore DROP vacant; "
    "ALTER TABLE subscription DROP ordered; ALTER TABLE host DROP installation; "
    "DROP TABLE piece; DROP TABLE piece_owner; DROP TABLE piece_link; "
    "DROP TABLE instance_state; DROP INDEX instance_job; ALTER TABLE instance DROP awaits_resume; "
    "ALTER TABLE host DROP client; PRAGMA user_version = 24",
    "DROP TABLE retention, stated_retention; DROP INDEX event_addressed; "
    "ALTER TABLE semaphore DROP vacant; ALTER TABLE subscription DROP ordered; "
    "DROP TABLE piece, piece_owner, piece_link, instance_state; "
    "DROP INDEX instance_job; ALTER TABLE instance DROP awaits_resume; "
    "ALTER TABLE store DROP installation, DROP client; UPDATE store SET schema_version = 10")

_server = None


@contextlib.contextmanager
def chosen_store(build, state):
    """Daemons that are made within this block use the store that STEPD_TEST_STORE names."""
    global _server
    chosen = os.environ.get("STEPD_TEST_STORE", "sqlite")
    if chosen not in ("sqlite", "postgres"):
        raise Trouble(f'STEPD_TEST_STORE is "{chosen}"; it must be "sqlite" or "postgres"')
    # The cases of cluster_*_test.py start their own servers.
    if chosen == "sqlite" or Path(sys.argv[0]).name.startswith("cluster_"):
        yield
        return
    try:
        with Postgres(build) as _server:
            Daemon.store_flags = ("--store", _server.url)
            yield
            if (state / "stepd.db").exists():
                raise Trouble("the case was to run on PostgreSQL, but there is a stepd.db")
    finally:
        _server, Daemon.store_flags = None, ()


def on_postgres():
    return _server is not None


def postgres_server():
    return _server


def stored_bytes(daemon):
    """Returns the size of the store's data, without a write-ahead log and free pages."""
    if on_postgres():
        return int(_server.sql("SELECT pg_database_size(current_database())"))
    address = f"file:{daemon.state}/stepd.db?mode=ro"
    with contextlib.closing(sqlite3.connect(address, uri=True)) as db:
        pages, free, size = (db.execute(f"PRAGMA {name}").fetchone()[0]
                             for name in ("page_count", "freelist_count", "page_size"))
    return (pages - free) * size


def postgres_schema(server, database):
    """The columns and indexes of the store's tables, and its functions, as a set of lines."""
    return set(server.sql("""
        SELECT table_name, column_name, udt_name, is_nullable FROM information_schema.columns
        WHERE table_schema = 'public' ORDER BY table_name, ordinal_position;
        SELECT indexdef FROM pg_indexes WHERE schemaname = 'public' ORDER BY 1;
        SELECT pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = 'public'::regnamespace
        ORDER BY proname""", database=database).splitlines())


def dump(daemon):
    """All tables and rows of the store, as lines of SQL."""
    if on_postgres():
        lines = _run(postgres_program("pg_dump"), _server.url).splitlines()
        return [line for line in lines if "restrict " not in line]  # These lines are random.
    with contextlib.closing(sqlite3.connect(daemon.state / "stepd.db")) as store:
        return [*store.iterdump(), *store.execute("PRAGMA user_version")]


def edit_store(daemon, script, postgres=None):
    """Runs SQL on the store; `postgres` replaces `script` where the two differ."""
    if on_postgres():
        _server.sql(postgres or script)
        return
    with contextlib.closing(sqlite3.connect(daemon.state / "stepd.db")) as store:
        store.executescript(script)


def count_in_store(daemon, rows):
    """The result of `SELECT count(*) FROM rows`."""
    query = f"SELECT count(*) FROM {rows}"
    if on_postgres():
        return int(_server.sql(query))
    with contextlib.closing(sqlite3.connect(f"file:{daemon.state}/stepd.db?mode=ro",
                                            uri=True)) as store:
        return store.execute(query).fetchone()[0]


def store_contents(daemon):
    """Bytes in which everything stored can be found, except what is compressed."""
    if on_postgres():
        _server.sql("CHECKPOINT")
        database = _server.sql("SELECT oid FROM pg_database WHERE datname = 'stepd'")
        files = (_server.data / "base" / database).iterdir()
    else:
        files = daemon.state.glob("*.db*")
    return b"".join(file.read_bytes() for file in files)


def remove_store(daemon):
    """Removes the state folder and the store of a stopped daemon."""
    if daemon.state.exists():
        shutil.rmtree(daemon.state)
    if on_postgres():
        _server.sql("DROP DATABASE stepd WITH (FORCE)", database="postgres")
        _server.new_database("stepd")


def _run(*command):
    ended = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    if ended.returncode != 0:
        raise Trouble(f"{command[0]} ended with {ended.returncode}: {ended.stderr}")
    return ended.stdout + ended.stderr


def back_up(daemon):
    """Returns the backup's file."""
    file = daemon.place / "backup"
    if on_postgres():
        _run(postgres_program("pg_dump"), "--format=custom", "--file", file, _server.url)
    else:
        daemon.stepctl("backup", file)
    return file


def restore_dump(daemon, file, *options):
    remove_store(daemon)
    _run(postgres_program("pg_restore"), "--dbname", _server.url, *options, file)


def restore(daemon, file):
    """Replaces the store of a stopped daemon, and returns what `--moved` says. No other may run."""
    if on_postgres():
        restore_dump(daemon, file)
    else:
        remove_store(daemon)
        _run(*daemon.command, "--restore", file)
    return _run(*daemon.command, "--moved")
