"""A private PostgreSQL server in a folder, for the cluster demo and the tests.

It listens only on a Unix socket in that folder. Its database `stepd` belongs to the ordinary role
`stepd`, which logs in with a password. `fsync` is on.
"""

import ctypes
import os
import shutil
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from daemon import Trouble, wait_for

PASSWORD = "only-for-this-socket"
PR_SET_PDEATHSIG = 1

SETTINGS = """
listen_addresses = ''
max_connections = 200
shared_buffers = 32MB
dynamic_shared_memory_type = mmap
min_wal_size = 16MB
wal_keep_size = 64MB
"""
ACCESS = """
local all,replication postgres trust
local all all scram-sha-256
"""
FIRST_STATEMENTS = f"""
CREATE ROLE stepd LOGIN PASSWORD '{PASSWORD}'
CREATE DATABASE stepd OWNER stepd STRATEGY file_copy
"""


def postgres_program(name: str) -> Path:
    """The program of the newest installed server."""
    servers = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"),
                     key=lambda path: float(path.parts[-3]))
    if not servers:
        raise Trouble("PostgreSQL is not installed; run: tools/setup cluster")
    return servers[-1].with_name(name)


def hand_over(folder: Path) -> None:
    """Gives a folder to the user who runs servers: `nobody` if this is root, which they refuse."""
    if os.geteuid() == 0:
        subprocess.run(["chown", "-R", "nobody:nogroup", str(folder)], check=True)


def without_pg_variables() -> dict[str, str]:
    """The environment, less the variables that could lead a client to another server."""
    return {name: value for name, value in os.environ.items() if not name.startswith("PG")}


def launch_in(folder: Path, command: Sequence[object]) -> "subprocess.Popen[bytes]":
    """Starts a server program that logs to `folder`/log and ends with the calling thread."""
    user: dict[str, Any] = {}
    if os.geteuid() == 0:
        user = {"user": "nobody", "group": "nogroup", "extra_groups": []}
    prctl = ctypes.CDLL(None).prctl
    with (folder / "log").open("ab") as log:
        return subprocess.Popen(
            [str(part) for part in command], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
            cwd=folder, env=without_pg_variables(), start_new_session=True,
            preexec_fn=lambda: prctl(PR_SET_PDEATHSIG, signal.SIGQUIT), **user)


class PrivatePostgres:
    """The server in `folder`, which must exist. Its parents must be searchable by all users."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.data = folder / "data"
        self.socket = folder / ".s.PGSQL.5432"
        self.url = self.url_of()
        self._process: subprocess.Popen[bytes] | None = None

    def url_of(self, database: str = "stepd", role: str = "stepd", password: str = PASSWORD) -> str:
        return f"postgresql://{role}:{password}@/{database}?host={self.folder}&port=5432"

    def create(self) -> None:
        """Makes the data folder, the role and its database."""
        hand_over(self.folder)
        self.run(postgres_program("initdb"), "-D", self.data, "-U", "postgres", "-E", "UTF8",
                 "-A", "trust", "--locale=C", "--no-sync", "--wal-segsize=4")
        with (self.data / "postgresql.conf").open("a", encoding="utf-8") as settings:
            settings.write(SETTINGS)
        (self.data / "pg_hba.conf").write_text(ACCESS, encoding="utf-8")
        self.start(fsync="off")
        for statement in FIRST_STATEMENTS.strip().splitlines():
            self.sql(statement, database="postgres")
        self.stop()

    def copy_from(self, data: Path) -> None:
        """In place of `create`: copies the data folder of a stopped server."""
        shutil.copytree(data, self.data)
        hand_over(self.folder)

    def run(self, *command: object) -> None:
        """Runs a program as the server's user."""
        if launch_in(self.folder, command).wait(timeout=120) != 0:
            raise Trouble(f"{command[0]} failed:\n{self.last_words()}")

    def start(self, **settings: object) -> None:
        """Returns once it accepts connections. The settings hold until it stops."""
        flags = [f"--{name}={value}" for name, value in settings.items()]
        process = launch_in(self.folder, [postgres_program("postgres"), "-D", self.data,
                                          "-k", self.folder, "-p", 5432, *flags])
        self._process = process

        def is_ready() -> bool:
            if process.poll() is not None:
                raise Trouble(f"PostgreSQL did not start:\n{self.last_words()}")
            try:
                lines = (self.data / "postmaster.pid").read_text(encoding="utf-8").splitlines()
            except FileNotFoundError:
                return False
            return (len(lines) >= 8 and lines[0] == str(process.pid)
                    and lines[7].strip() in ("ready", "standby"))

        wait_for("PostgreSQL accepts connections", is_ready)

    def stop(self, crash: bool = False) -> None:
        """A fast shutdown, or with `crash` an immediate one, after which a start must recover."""
        if self._process:
            self._process.send_signal(signal.SIGQUIT if crash else signal.SIGINT)
            self._process.wait(timeout=120)
            self._process = None

    def restart(self, crash: bool = False, **settings: object) -> None:
        self.stop(crash)
        self.start(**settings)

    def sql(self, statements: str, database: str = "stepd", role: str = "postgres") -> str:
        """The output of psql: one row a line, columns separated by `|`."""
        answer = subprocess.run(
            [str(postgres_program("psql")), "-XqAt", "-v", "ON_ERROR_STOP=1",
             self.url_of(database, role)], input=statements, capture_output=True, text=True,
            env=without_pg_variables(), check=False, timeout=120)
        if answer.returncode != 0:
            raise Trouble(f"`{statements}` failed: {answer.stderr}")
        return answer.stdout.strip()

    def last_words(self) -> str:
        log = (self.folder / "log").read_text(encoding="utf-8", errors="replace")
        return "\n".join(log.splitlines()[-25:])
