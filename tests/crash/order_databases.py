"""The databases of an order storm: each in a folder of its own, and on a unix socket in it or
on loopback.

They keep what they were told when they are killed, but not when the machine loses its power: that
would only make them slower here.
"""

import contextlib
import ctypes
import os
import shutil
import signal
import subprocess
from pathlib import Path

import database_servers
from daemon import Trouble, wait_for

PR_SET_PDEATHSIG = 1


def end_with_the_storm():
    """In a new process: it gets SIGKILL when the thread that started it is gone."""
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def state_of(process):
    """One letter, as proc(5) has it; X also where there is none."""
    try:
        stat = Path(f"/proc/{process}/stat").read_text(encoding="utf-8", errors="replace")
    except (FileNotFoundError, ProcessLookupError):
        return "X"
    return stat.rpartition(")")[2].split()[0]


class Sqlite:
    """A file, which no server keeps."""

    driver = "sqlite"
    has_server = False
    number = "INTEGER PRIMARY KEY"

    def __init__(self, place):
        self.address = f"{place}/shop.db"
        self.config = f'file = "{self.address}"'

    def launch(self):
        pass

    def kill(self):
        pass


class Server:
    """A server, run as nobody where the storm is root: they refuse to be started by that."""

    has_server = True
    program = package = ""

    def __init__(self, place):
        self.place = place / self.driver
        self.place.mkdir()
        self.user = {}
        if os.geteuid() == 0:
            shutil.chown(self.place, "nobody", "nogroup")
            self.user = {"user": "nobody", "group": "nogroup", "extra_groups": []}
        self.process = None
        self.make()

    def begin(self, command, given=subprocess.DEVNULL):
        with (self.place / "log").open("ab") as log:
            return subprocess.Popen(list(map(str, command)), stdin=given, stdout=log, stderr=log,
                                    cwd=self.place, preexec_fn=end_with_the_storm, **self.user)

    def run(self, command, given=subprocess.DEVNULL):
        if self.begin(command, given).wait(timeout=120) != 0:
            log = (self.place / "log").read_text(encoding="utf-8", errors="replace")
            raise Trouble(f"{command[0]} failed:\n{log[-2000:]}")

    def launch(self):
        self.process = self.begin(self.command())

    def kill(self):
        """With all that it has started, and at one instant."""
        if self.process is None:
            return
        process = self.process.pid
        self.process.send_signal(signal.SIGSTOP)
        wait_for(f"{self.driver} starts nothing more", lambda: state_of(process) in "TZX")
        children = Path(f"/proc/{process}/task/{process}/children").read_text(encoding="utf-8")
        family = [*map(int, children.split()), process]  # its ids are its own until it is gone
        for one in family:
            os.kill(one, signal.SIGKILL)
        self.process.wait()
        self.process = None
        wait_for(f"{self.driver} is gone", lambda: all(state_of(one) in "ZX" for one in family))


def found(files, package):
    for file in files:
        if file.exists():
            return file
    raise Trouble(f"there is no {files[0] if files else package}: install {package}")


class Postgres(Server):
    driver = "postgres"
    number = "bigserial PRIMARY KEY"

    def make(self):
        programs = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"), reverse=True)
        self.programs = found(programs, "postgresql").parent
        self.run([self.programs / "initdb", "-D", self.place / "data", "-U", "stepd", "-A", "trust",
                  "-E", "UTF8", "--locale=C", "--no-sync"])
        self.address = f"postgresql://stepd@/postgres?host={self.place}"
        self.config = f'url = "{self.address}"'

    def command(self):
        return [self.programs / "postgres", "-D", self.place / "data", "-k", self.place,
                "-c", "listen_addresses=", "-c", "fsync=off", "-c", "shared_buffers=16MB"]


class Mariadb(Server):
    driver = "mariadb"
    number = "BIGINT AUTO_INCREMENT PRIMARY KEY"

    def make(self):
        tables = found([Path(f"/usr/share/{name}/mysql_system_tables.sql")
                        for name in ("mysql", "mariadb")], "mariadb-server-core")
        first = self.place / "first.sql"
        first.write_text("CREATE DATABASE mysql;\nCREATE DATABASE shop;\nUSE mysql;\n" +
                         tables.read_text(encoding="utf-8") +
                         tables.with_name("mysql_system_tables_data.sql").read_text("utf-8"),
                         encoding="utf-8")
        self.address = f"{self.place}/socket"
        self.config = f'url = "mysql://root@localhost/shop?socket={self.address}"'
        data = self.place / "data"
        data.mkdir()
        if self.user:
            shutil.chown(data, "nobody", "nogroup")
        with first.open("rb") as given:
            self.run([*self.command(), "--bootstrap"], given)

    def command(self):
        program = found([Path("/usr/sbin/mariadbd"), Path("/usr/sbin/mysqld")],
                        "mariadb-server-core")
        return [program, "--no-defaults", f"--datadir={self.place}/data", "--skip-networking",
                f"--socket={self.address}", "--innodb-buffer-pool-size=16M",
                "--innodb-log-file-size=8M", "--innodb-flush-log-at-trx-commit=2",
                "--innodb-flush-method=nosync", f"--tmpdir={self.place}"]


class Mysql(database_servers.Mysql):
    has_server = True
    number = Mariadb.number

    def create(self):
        super().create()
        self.address = str(self.socket)
        self.config = f'url = "{self.new_database("shop")}"'


class Mongodb(database_servers.Mongodb):
    has_server = True

    def __init__(self):
        super().__init__(lifetime=3)  # so long a killed application's transaction holds its keys

    def create(self):
        super().create()
        self.address = self.new_database("shop")
        self.config = f'url = "{self.address}"'


DATABASES = {kind.driver: kind for kind in (Sqlite, Postgres, Mariadb)}


@contextlib.contextmanager
def running(name, place, build):
    """Raises Skip if MySQL or MongoDB is not installed."""
    if name in ("mysql", "mongodb"):
        with Mysql(build) if name == "mysql" else Mongodb() as database:
            yield database
        return
    database = DATABASES[name](place)
    try:
        database.launch()
        yield database
    finally:
        database.kill()
