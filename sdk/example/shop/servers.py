"""PostgreSQL and MariaDB, each in a new folder, on a unix socket in it and nowhere else."""

import ctypes
import os
import pwd
import signal
import subprocess
from pathlib import Path

from daemon import Trouble, wait_for

PR_SET_PDEATHSIG = 1
LIBC = ctypes.CDLL(None)


def first_of(*patterns):
    """The newest file that one of them finds; None when there is none."""
    found = [file for pattern in patterns for file in sorted(Path("/").glob(pattern))]
    return found[-1] if found else None


class Server:
    """A database server as this user, or as nobody when that is root. It ends with the story."""

    end = signal.SIGTERM

    def __init__(self, folder):
        self.folder = folder
        self.log = folder / "log"
        self.process = None
        self.user = {}
        folder.mkdir()
        if os.geteuid() == 0:
            nobody = pwd.getpwnam("nobody")
            os.chown(folder, nobody.pw_uid, nobody.pw_gid)
            self.user = {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}

    def launch(self, *command, given=subprocess.DEVNULL):
        with self.log.open("ab") as log:
            return subprocess.Popen(
                [str(word) for word in command], cwd=self.folder, stdin=given, stdout=log,
                stderr=log, start_new_session=True, **self.user,
                preexec_fn=lambda: LIBC.prctl(PR_SET_PDEATHSIG, self.end))

    def run(self, *command, given=subprocess.DEVNULL):
        if self.launch(*command, given=given).wait(timeout=120) != 0:
            raise Trouble(f"{command[0]} failed:\n{self.log.read_text(errors='replace')}")

    def stop(self):
        if self.process:
            self.process.send_signal(self.end)
            self.process.wait()


class Postgres(Server):
    package = "postgresql"
    initdb = first_of("usr/lib/postgresql/*/bin/initdb")
    end = signal.SIGINT

    @classmethod
    def is_installed(cls):
        return cls.initdb is not None

    def start(self, database):
        programs = self.initdb.parent
        self.run(self.initdb, "-D", "data", "-U", "stepd", "-A", "trust", "-E", "UTF8",
                 "--locale=C", "--no-sync")
        self.process = self.launch(programs / "postgres", "-D", "data", "-k", self.folder,
                                   "-c", "listen_addresses=")
        create = [programs / "createdb", "-h", self.folder, "-U", "stepd", database]
        wait_for(f"PostgreSQL answers (see {self.log})", lambda: self.launch(*create).wait() == 0)


class Mariadb(Server):
    package = "mariadb-server-core"
    program = first_of("usr/sbin/mysqld", "usr/sbin/mariadbd")
    tables = first_of("usr/share/m*/mysql_system_tables.sql")

    @classmethod
    def is_installed(cls):
        return cls.program is not None and cls.tables is not None

    def start(self, database):
        first = self.folder / "first.sql"
        first.write_text(
            f"CREATE DATABASE mysql;\nUSE mysql;\n{self.tables.read_text(encoding='utf-8')}\n"
            f"{(self.tables.parent / 'mysql_system_tables_data.sql').read_text(encoding='utf-8')}\n"
            f"CREATE DATABASE {database};\n", encoding="utf-8")
        data = self.folder / "data"
        data.mkdir()
        if self.user:
            os.chown(data, self.user["user"], self.user["group"])
        server = [self.program, "--no-defaults", f"--datadir={data}", f"--tmpdir={self.folder}",
                  "--innodb-buffer-pool-size=16M", "--innodb-log-file-size=8M"]
        with first.open("rb") as given:
            self.run(*server, "--bootstrap", given=given)
        socket = self.folder / "socket"
        self.process = self.launch(*server, "--skip-networking", f"--socket={socket}")
        wait_for(f"MariaDB answers (see {self.log})", socket.exists)
