"""Runs a release on each store and packs what it leaves, for the make scripts of this folder."""

import contextlib
import lzma
import shutil
import sqlite3
import subprocess
import tarfile
from pathlib import Path

from daemon import Daemon
from postgres import Postgres, postgres_program
from released_flows import CONFIG

HERE = Path(__file__).resolve().parent
TREE = HERE.parents[2]
STORES = ("sqlite", "postgres")


def compile_plugin(name, folder):
    subprocess.run(["gcc", "-shared", "-fPIC", "-Os", "-s", "-I", TREE / "sdk/include",
                    HERE / f"{name}.c", "-o", folder / f"{name}.so"], check=True)


@contextlib.contextmanager
def daemon_in(build, place, store, plugins, settings=""):
    """Yields a daemon that is not started, and its PostgreSQL server or None."""
    (place / "plugins").mkdir(parents=True, exist_ok=True)
    for name in plugins:
        subprocess.run(["strip", build / f"plugins/{name}.so", "-o", place / f"plugins/{name}.so"],
                       check=True)
    (place / "stepd.toml").write_text(CONFIG.replace("PLACE", str(place)) + settings, "utf-8")
    daemon = Daemon(build, place, ["--config", place / "stepd.toml"], place / "plugins")
    with Postgres(build) if store == "postgres" else contextlib.nullcontext() as server:
        try:
            yield daemon, server
        finally:
            daemon.kill()


def dump_of(server):
    dump = subprocess.run([postgres_program("pg_dump"), "--no-owner", server.url], check=True,
                          capture_output=True).stdout
    # An older psql does not know these two commands.
    return b"".join(line for line in dump.splitlines(keepends=True)
                    if not line.startswith((b"\\restrict ", b"\\unrestrict ")))


def keep_store(daemon, server, kept):
    """Copies the store and the plugin copies of a killed daemon to the folder `kept`."""
    shutil.copytree(daemon.state / "modules", kept / "state/modules")
    if server:
        (kept / "dump.sql").write_bytes(dump_of(server))
    else:
        with contextlib.closing(sqlite3.connect(daemon.state / "stepd.db")) as database:
            database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        shutil.copy(daemon.state / "stepd.db", kept / "state")


def anonymous(member):
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return member


def pack(name, folders):
    with (lzma.open(HERE / name, "wb", preset=9) as packed,
          tarfile.open(fileobj=packed, mode="w") as archive):
        for folder in folders:
            archive.add(folder, folder.name, filter=anonymous)
