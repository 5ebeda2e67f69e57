"""PostgreSQL for a case: a private server, a standby, a proxy, PgBouncer, and several daemons.

    @case("N3: ...", ("demo",))
    def failover(daemon):
        with Cluster(daemon, 2) as cluster:
            first, second = cluster.start()
            job = submit(first, ("demo.noop", {}))
            first.kill()
            wait_for_state(second, job, "succeeded")

The case's own daemon only lends its build, folder, plugins and configuration. Start servers from
the main thread: they end with the thread that started them.
"""

import base64
import contextlib
import hashlib
import hmac
import json
import os
import shutil
import socket
import sys
import tempfile
import threading
import zlib
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tools"))
import private_postgres  # noqa: E402
from daemon import Daemon, Trouble, wait_for  # noqa: E402
from private_postgres import (PASSWORD, PrivatePostgres, hand_over, launch_in,  # noqa: E402
                              postgres_program)

LEASE = 6  # seconds; the shortest that stepd accepts
# With this default, a slow heartbeat stops no call (N4). It exceeds the patience of `wait_for`, so
# a case that waits for it by mistake fails.
LONG_LEASE = 120
MEMORY_FOLDER = "/dev/shm"
MEMORY_FREE_MIN = 2 << 30  # bytes


def new_folder(prefix, parent="/tmp"):
    """Not inside the case's folder, which a server that runs as `nobody` cannot enter."""
    return Path(tempfile.mkdtemp(prefix=prefix, dir=parent))


def parent_of_servers():
    """Memory if it has room, because a sync to a busy disk costs time and delays heartbeats."""
    has_room = (os.access(MEMORY_FOLDER, os.W_OK)
                and shutil.disk_usage(MEMORY_FOLDER).free > MEMORY_FREE_MIN)
    return MEMORY_FOLDER if has_room else "/tmp"


def quick_verifier():
    """The password as SCRAM stores it, with 2 rounds. The usual 4,096 cost each login 30 ms."""
    salt, rounds = b"sixteen bytes...", 2
    salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), salt, rounds)
    stored_key = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
    server_key = hmac.digest(salted, b"Server Key", "sha256")
    parts = (base64.b64encode(part).decode() for part in (salt, stored_key, server_key))
    return "SCRAM-SHA-256${}:{}${}:{}".format(rounds, *parts)


def template(build):
    """The data folder of a new server. It is made once for each build folder."""
    recipe = Path(private_postgres.__file__).read_bytes() + bytes(postgres_program("postgres"))
    quicken = f"ALTER ROLE stepd PASSWORD '{quick_verifier()}'"
    kept = Path(build) / f"postgres-template-{zlib.crc32(recipe + quicken.encode()):08x}"
    if not kept.exists():
        server = PrivatePostgres(new_folder("stepd-postgres-"))
        server.create()
        server.start(fsync="off")
        server.sql(quicken)
        server.stop()
        copy = shutil.copytree(server.data, f"{kept}.{os.getpid()}")
        shutil.rmtree(server.folder)
        try:
            os.rename(copy, kept)
        except OSError:  # another case was faster
            shutil.rmtree(copy)
    return kept


class Postgres(PrivatePostgres):
    """`with Postgres(build) as server:` runs one; see PrivatePostgres for url, sql and restart.

    Keyword arguments are settings of its first run, such as fsync="off". If the block fails, the
    server's folder is kept.
    """

    def __init__(self, build, **settings):
        super().__init__(new_folder("stepd-postgres-", parent_of_servers()))
        self._build = build
        self._settings = settings

    def __enter__(self):
        self._fill()
        self.start(**self._settings)
        return self

    def __exit__(self, kind, error, trace):
        self.stop(crash=True)
        if kind is None:
            shutil.rmtree(self.folder)
        else:
            self.socket.unlink(missing_ok=True)  # A socket cannot be copied out of memory.
            last_words = self.last_words()
            kept = Path("/tmp") / self.folder.name
            shutil.move(self.folder, kept)
            print(f"PostgreSQL is kept in {kept}; its last words:\n{last_words}")

    def _fill(self):
        self.copy_from(template(self._build))

    def new_database(self, name):
        """Creates an empty database of the role `stepd`, and returns its URL."""
        self.sql(f'CREATE DATABASE "{name}" OWNER stepd', database="postgres")
        return self.url_of(name)

    def give_to_application(self):
        """Replaces the role `stepd` with `shop`, which has a table, and the rights of a managed
        service's administrator."""
        self.sql("ALTER ROLE stepd RENAME TO shop; ALTER ROLE shop CREATEROLE; SET ROLE shop;"
                 "CREATE TABLE subscription AS SELECT 'gold' AS plan")

    def end_connections(self):
        """Terminates every session of the role `stepd`, and of the logins from `new_login`."""
        self.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename ~ '^stepd'")

    def new_login(self, name):
        """Creates the login stepd_NAME, which acts as the role `stepd`, and returns its name."""
        self.sql(f"CREATE ROLE stepd_{name} LOGIN PASSWORD '{quick_verifier()}' IN ROLE stepd;"
                 f"ALTER ROLE stepd_{name} SET role = stepd")
        return f"stepd_{name}"


class Standby(Postgres):
    """`with Standby(primary) as standby:` runs a streaming copy; see also failover_url."""

    def __init__(self, primary, synchronous=False):
        super().__init__(None)
        self._primary = primary
        self._synchronous = synchronous

    def __enter__(self):
        super().__enter__()
        wanted = "streaming|async"
        if self._synchronous:
            wanted = "streaming|sync"
            self._primary.sql("ALTER SYSTEM SET synchronous_standby_names = '*';"
                              "SELECT pg_reload_conf()")
        wait_for(f"the standby is {wanted}", lambda: wanted in self._primary.sql(
            "SELECT state, sync_state FROM pg_stat_replication").splitlines())
        return self

    def _fill(self):
        hand_over(self.folder)
        self.run(postgres_program("pg_basebackup"), "-D", self.data, "-h", self._primary.folder,
                 "-U", "postgres", "--checkpoint=fast", "--write-recovery-conf", "--no-sync",
                 "--no-manifest")

    def catch_up(self):
        """Waits until it has all that the primary has committed so far."""
        position = self._primary.sql("SELECT pg_current_wal_flush_lsn()")
        wait_for("the standby has caught up",
                 lambda: self.sql(f"SELECT pg_last_wal_replay_lsn() >= '{position}'") == "t")

    def fall_behind(self):
        """Stops receiving: a promotion loses what the primary commits from now on."""
        self.sql("ALTER SYSTEM SET primary_conninfo = ''; SELECT pg_reload_conf()")
        wait_for("the standby receives nothing",
                 lambda: self.sql("SELECT count(*) FROM pg_stat_wal_receiver") == "0")

    def promote(self):
        if self.sql("SELECT pg_promote()") != "t":
            raise Trouble(f"the standby was not promoted:\n{self.last_words()}")


def failover_url(*servers):
    """A URL that leads to the first of these servers that accepts writes."""
    folders = ",".join(str(server.folder) for server in servers)
    return f"postgresql://stepd:{PASSWORD}@/stepd?host={folders}&target_session_attrs=read-write"


class Proxy:
    """`with Proxy(server) as proxy:` forwards a loopback port to it; connect to `proxy.url`.

    New connections go to `proxy.server`, which may be replaced.
    """

    def __init__(self, server, login="stepd"):
        self.server = server
        self.login = login
        self._listener = socket.create_server(("127.0.0.1", 0), backlog=128)
        self.port = self._listener.getsockname()[1]
        self.url = f"postgresql://{login}:{PASSWORD}@127.0.0.1:{self.port}/stepd"
        self._flows = {name: threading.Event()
                       for name in ("requests", "answers", "writer", "full speed")}
        self._rate = float("inf")
        self._latency = 0
        self._writer = self._heartbeat = ()
        self._deaf = None
        self._lock = threading.Lock()
        self._sockets = set()
        self._trap = None
        self.restore()

    def __enter__(self):
        threading.Thread(target=self._accept, daemon=True).start()
        return self

    def __exit__(self, *_):
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        self.cut()
        self.restore()

    def cut(self, refuse=False):
        """Closes all connections; with `refuse` also new ones, until `restore`."""
        with self._lock:
            self._refuses = refuse
            self._shut(*self._sockets)

    def silence(self, requests=True, answers=True):
        """Holds back what flows in these directions until `restore`. Nothing is closed."""
        for direction, silent in (("requests", requests), ("answers", answers)):
            if silent:
                self._flows[direction].clear()

    def slow_down(self, rate=float("inf"), latency=0):
        """Limits each direction of each connection to `rate` bytes a second, and delays it by
        `latency` seconds, until `restore`."""
        self._rate, self._latency = rate, latency
        self._flows["full speed"].clear()

    def cut_writer(self):
        """Closes only the connection on which the host writes."""
        self._shut(self._writer[0])

    def cut_all_but_heartbeat(self):
        """Leaves the host its lease, and no idle connection that could replace the writing one."""
        wait_for("a heartbeat has passed", lambda: self._heartbeat)
        with self._lock:
            self._shut(*self._sockets.difference(self._heartbeat))

    def cut_readers(self):
        """Leaves the host only the connections of its writes and its heartbeats."""
        wait_for("a heartbeat and a write have passed", lambda: self._heartbeat and self._writer)
        with self._lock:
            self._shut(*self._sockets.difference(self._heartbeat, self._writer))

    def silence_writer(self, answers=True):
        """Silences only that connection, from the next time that it holds the store's lock until
        `restore`. Returns an Event that says when that has begun. Without `answers`, the host
        learns when the server ends the session, and its next one is silenced in turn."""
        self._writer_silenced = threading.Event()
        self._silences_answers = answers
        self._flows["writer"].clear()
        return self._writer_silenced

    def restore(self):
        self._refuses = False
        for flow in self._flows.values():
            flow.set()

    def cut_at(self, pattern, deliver=True):
        """Cuts the next connection that sends these bytes, and returns an Event that says so.

        With `deliver` the server still receives everything up to the next COMMIT, and only the
        answer to that is lost. Without it, the server receives nothing from the pattern on.
        """
        sprung = threading.Event()
        self._trap = (pattern, deliver, sprung)
        return sprung

    @staticmethod
    def _shut(*sockets):
        for one in sockets:
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)

    def _accept(self):
        while True:
            try:
                client = self._listener.accept()[0]
            except OSError:
                return
            threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client):
        with client, socket.socket(socket.AF_UNIX) as server, contextlib.suppress(OSError):
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            server.connect(str(self.server.socket))
            with self._lock:
                if self._refuses:
                    return
                self._sockets |= {client, server}
            answers = threading.Thread(target=self._pass_answers, args=(server, client),
                                       daemon=True)
            answers.start()
            with contextlib.suppress(OSError):
                self._pass_requests(client, server)
            self._flows["requests"].wait()
            with contextlib.suppress(OSError):
                server.shutdown(socket.SHUT_WR)
            answers.join()
            with self._lock:
                self._sockets -= {client, server}

    def _take_trap(self, data):
        with self._lock:
            trap = self._trap
            if trap and trap[0] in data:
                self._trap = None
                return trap
        return None

    def _pace(self, data):
        """Holds the data back for as long as the slow link needs, or until `restore`."""
        self._flows["full speed"].wait(self._latency + len(data) / self._rate)

    def _pass_requests(self, client, server):
        trap, tail, holds_lock = None, b"", False
        while data := client.recv(1 << 16):
            self._flows["requests"].wait()
            self._pace(data)
            if b"UPDATE host SET calls_running" in data:
                self._heartbeat = (client, server)
            # A new connection for writing may take the lock before it has read the log.
            succeeds_silenced = b"FROM begin_write" in data and not self._flows["writer"].is_set()
            if b"FROM read_log_of_host(" in data or succeeds_silenced:
                self._writer = (client, server)
            if holds_lock and client in self._writer and not self._flows["writer"].is_set():
                self._deaf = client if self._silences_answers else None
                self._writer_silenced.set()
                self._flows["writer"].wait()
            holds_lock = b"READ COMMITTED" in data and b"COMMIT\0" not in data
            seen = tail + data
            tail = seen[-256:]
            if not trap and (trap := self._take_trap(seen)):
                seen = tail = seen[seen.index(trap[0]):]
            if trap and (not trap[1] or b"COMMIT\0" in seen):
                self._shut(client)
                if trap[1]:
                    server.sendall(data)
                trap[2].set()
                return
            server.sendall(data)

    def _pass_answers(self, server, client):
        with contextlib.suppress(OSError):
            # Reads on after the client is gone, so that the server completes what it has received.
            while data := server.recv(1 << 16):
                self._flows["answers"].wait()
                if client is self._deaf:
                    self._flows["writer"].wait()
                self._pace(data)
                with contextlib.suppress(OSError):
                    client.sendall(data)
        self._flows["answers"].wait()
        self._shut(client)


class PgBouncer:
    """`with PgBouncer(server) as bouncer:` pools in transaction mode; connect to `bouncer.url`."""

    def __init__(self, server, pool_size=8):
        self.folder = new_folder("stepd-pgbouncer-")
        self.socket = self.folder / ".s.PGSQL.5432"
        self.url = f"postgresql://stepd:{PASSWORD}@/stepd?host={self.folder}"
        (self.folder / "users").write_text(f'"stepd" "{PASSWORD}"\n', encoding="utf-8")
        (self.folder / "pgbouncer.ini").write_text(f"""[databases]
stepd = host={server.folder} port=5432
[pgbouncer]
listen_port = 5432
unix_socket_dir = {self.folder}
auth_type = scram-sha-256
auth_file = {self.folder}/users
pool_mode = transaction
default_pool_size = {pool_size}
server_round_robin = 1
server_login_retry = 1
""", encoding="utf-8")
        self._process = None

    def __enter__(self):
        program = Path("/usr/sbin/pgbouncer")
        if not program.exists():
            raise Trouble("PgBouncer is not installed; run: tools/setup tests")
        hand_over(self.folder)
        self._process = launch_in(self.folder, [program, self.folder / "pgbouncer.ini"])
        wait_for("PgBouncer listens", lambda: "process up" in self.log())
        return self

    def __exit__(self, kind, error, trace):
        self._process.kill()
        self._process.wait()
        if kind is not None:
            print("PgBouncer's last words:", *self.log().splitlines()[-15:], sep="\n")
        shutil.rmtree(self.folder)

    def log(self):
        return (self.folder / "log").read_text(encoding="utf-8", errors="replace")


class Cluster:
    """`with Cluster(daemon, 3) as cluster:` runs `cluster.server` and prepares `cluster.hosts`.

    The hosts are Daemons named host1, host2, ..., not yet started. Each has its own `place` with
    its state, `plugins` folder and stepd.toml.
    """

    def __init__(self, daemon, count=0):
        self._daemon = daemon
        self._count = count
        self._stack = contextlib.ExitStack()
        self.hosts = []
        self.server = None

    def __enter__(self):
        self.server = self.enter(Postgres(self._daemon.build))
        for _ in range(self._count):
            self.add()
        return self

    def __exit__(self, kind, error, trace):
        for host in self.hosts:
            host.kill()
            if kind is not None and host.log.exists():
                print(f"the last words of {host.name}:\n{host.last_words()}")
        self._stack.__exit__(kind, error, trace)

    def enter(self, part):
        """Starts a Proxy, Standby or PgBouncer that ends with the cluster, and returns it."""
        return self._stack.enter_context(part)

    def add(self, url=None, plugins=None, config=None, lease=LONG_LEASE, options=()):
        """One more host, not yet started. Plugins and configuration default to the case's.

        Pass `lease=LEASE` only if the lease is meant to expire, and see expiry_cases.cmake.
        """
        name = f"host{len(self.hosts) + 1}"
        case, build = self._daemon.place, self._daemon.build
        place = case / name
        (place / "plugins").mkdir(parents=True)
        for file in ((case / "plugins").glob("*") if plugins is None
                     else (build / "plugins" / f"{plugin}.so" for plugin in plugins)):
            shutil.copy(file, place / "plugins")
        if config is None:
            config = (case / "stepd.toml").read_text(encoding="utf-8")
        (place / "stepd.toml").write_text(
            f'{config.replace("PLACE", str(case))}\n[store]\nurl = "{url or self.server.url}"\n'
            f'host_name = "{name}"\nlease = "{lease}s"\n', encoding="utf-8")
        host = Daemon(build, place, ["--config", place / "stepd.toml", *options], place / "plugins")
        host.name = name
        self.hosts.append(host)
        return host

    def add_behind_proxy(self, login="stepd", **more):
        """Like `add`; the host reaches the server through `host.proxy`."""
        proxy = self.enter(Proxy(self.server, login))
        host = self.add(proxy.url, **more)
        host.proxy = proxy
        return host

    def start(self):
        """Starts all hosts, waits until each lists all the others, and returns them."""
        for host in self.hosts:
            host.start()
        for host in self.hosts:
            wait_for(f"{host.name} knows all hosts",
                     lambda host=host: len(host_states(host)) == len(self.hosts))
        return self.hosts


def host_states(host):
    """What this host says of each: {name: state}."""
    return {line["name"]: line["state"] for line in host.get("/v1/hosts")["hosts"]}


def heard_states(host):
    """Like `host_states`, once none is silent. A host that stalls for 2 s is shown as silent."""
    return wait_for("no host is silent",
                    lambda: "silent" not in (states := host_states(host)).values() and states)


def bury(host, name):
    """Has this host bury a dead one, as soon as that has been silent for long enough."""
    wait_for(f"{name} is buried",
             lambda: host.ask("POST", f"/v1/hosts/{name}:bury", "{}")[0] == 200, interval=0.5)


def submit_large_jobs(host, count):
    """Submits jobs with records of 500 kB in one batch, and returns their common name."""
    name = f"large-{os.urandom(4).hex()}"
    lines = "".join(json.dumps({"name": name, "key": f"{name}-{number}",
                                "args": {"text": os.urandom(250_000).hex()},
                                "expressions": True, "output": {"$cel": "size(args.text)"},
                                "steps": [{"id": "it", "step": "demo.noop"}]}) + "\n"
                    for number in range(count))
    status, text = host.ask("POST", "/v1/jobs:batch", lines, "application/x-ndjson", timeout=60)
    if status != 200 or text.count('"id":') < count:
        raise Trouble(f"{host.name} answered large jobs with {status}: {text}")
    return name
