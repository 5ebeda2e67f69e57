"""The set-ups that differ from one host with short calls. A class may inherit from several.

Their times are scaled down, so that an absence of seconds outlasts every lease.
"""

import contextlib
import http.client
import json
import secrets
import shutil
import subprocess
from pathlib import Path

from broker_servers import Redis, free_ports
from case import Daemon, require, wait_for
from credential_files import mount
from deployment import Deployment
from nginx import CERTIFICATE, Front, exchange, from_manual, running_nginx
from postgres import Postgres, host_states


class SetUp(Deployment):
    """Use it in a `with` block. Its recipe must not have a stepd.toml of its own."""

    absence_seconds = 12  # This exceeds the worker's lease, and the host's default lease of 10 s.

    def __init__(self, daemon, name, changes=()):
        super().__init__(daemon, name, changes)
        self._config = self.place / "stepd.toml"
        self.configure('worker_lease = "8s"\nworker_outage = "2m"\n')

    def configure(self, keys="", tables=""):
        self._config.write_text(keys + self._config.read_text("utf-8") + tables, "utf-8")

    def start_stepd(self, number, flags=""):
        super().start_stepd(number, f"{flags} --config {self._config}")

    @contextlib.contextmanager
    def absence(self):
        """stepd is dead during this block. That would repeat a request of the host itself."""
        self.daemon.kill()
        yield
        self.daemon.start()


class TwoHosts(SetUp):
    """Two hosts share PostgreSQL, and workers reach them through the manual's nginx.

    The stories use the socket of the first host. An absence is that of the database.
    """

    def start_stepd(self, number, flags=""):
        self._database = self._servers.enter_context(Postgres(self.daemon.build))
        self._servers.callback(self._kill_hosts)
        port, second_port = free_ports(2)
        self._start_proxy(port, self._tcp.removeprefix("tcp:"), f"127.0.0.1:{second_port}")
        self.configure(tables=f'[store]\nurl = "{self._database.url}"\n')
        super().start_stepd(number, f"{flags} --host-name first")

        place = self.place / "second"
        second = Daemon(self.daemon.build, place, plugins=place / "state/plugins")
        second.command += ["--config", self._config, "--host-name", "second",
                           "--listen", second.server, "--listen", f"tcp:127.0.0.1:{second_port}"]
        shutil.copytree(self.place / "plugins", second.state / "plugins")
        self.hosts.append(second)
        second.start()
        wait_for("the hosts know each other",
                 lambda: all(len(host_states(host)) == 2 for host in self.hosts))

    def _start_proxy(self, port, *addresses):
        subprocess.run(CERTIFICATE.split(), cwd=self.place, check=True, capture_output=True)
        front = Front(self.daemon, port, "/stepd")
        servers = "".join(f"server {address} max_fails=0; " for address in addresses)
        site = from_manual("nginx", {"listen 443": f"listen 127.0.0.1:{port}",
                                     "127.0.0.1:7711": "hosts",
                                     "/etc/ssl/example.org": str(self.place)})
        self._servers.enter_context(
            running_nginx(self.place, f"upstream hosts {{ {servers}}}\n{site}", port))
        self.configure(tables=f'[proxy]\npublic_url = "{front.url}"\ntrusted = ["127.0.0.1"]\n')
        self._worker_variables = f"STEPD_SERVER={front.url} STEPD_CA_FILE={front.ca_file}"

    def _kill_hosts(self):
        with contextlib.ExitStack() as each:
            for host in self.hosts:
                each.callback(host.kill)

    @contextlib.contextmanager
    def absence(self):
        self._database.stop()
        yield
        self._database.start()
        self.wait_until_ready()


class LongCalls(SetUp):
    """A worker's call outlasts stepd's grace and a whole restart, but not the worker's grace."""

    request_seconds = 3

    def __init__(self, daemon, name, changes=()):
        super().__init__(daemon, name, changes)
        self.configure('stop_grace = "2s"\n')

    def restart(self, let_requests_end):
        super().restart(lambda: None)
        let_requests_end()


class WebServer(SetUp):
    """The worker runs inside one of this folder's web servers, which only a deploy restarts."""

    def worker(self, command, *prefixes):
        """The server's port is appended to `command`."""
        for file in Path(__file__).parent.glob("web_server.*"):
            shutil.copy(file, self.place)
        self._port, = free_ports(1)
        return super().worker(f"{command} {self._port}", *prefixes)

    def _start_worker(self):
        super()._start_worker()
        wait_for("the web server answers", self._answers)

    def _answers(self):
        with contextlib.suppress(ConnectionError):
            connection = http.client.HTTPConnection("127.0.0.1", self._port, timeout=60)
            return exchange(connection, "GET", "/", {}).status == 200
        return False

    def check(self):
        super().check()
        output = (self.place / "worker.log").read_text("utf-8")
        require(self._answers(), f"the web server has ended:\n{output}")


class Broker(SetUp):
    """Jobs are started by the entries of a Redis stream, also in the middle of an event."""

    takes_work_at_any_time = True

    def start_stepd(self, number, flags=""):
        self._redis = self._servers.enter_context(Redis(self.place))
        self._rotate_password()
        self.rotations.append(self._rotate_password)
        self.configure(tables=f"""[broker.shop]
driver = "redis"
url = "redis://stepd@localhost?socket={self._redis.socket}"
password_file = "redis.password"
receive = {{orders = "shop.ordered"}}
""")
        super().start_stepd(number, flags)

    def _rotate_password(self):
        password = secrets.token_hex()
        mount(self.place / "redis.password", password)
        self._redis.ask("ACL", "SETUSER", "stepd", "on", "resetpass", f">{password}", "~*", "+@all")
        self._redis.ask("CLIENT", "KILL", "USER", "stepd")

    def subscribe(self, workflow, *arguments):
        """Has each entry start this workflow, with these fields of its body as arguments."""
        args = {name: {"$ref": f"/args/body/{name}"} for name in arguments}
        self.daemon.stepctl("apply", "-", given=json.dumps({
            "kind": "subscription", "name": "orders", "type": "shop.ordered",
            "job": {"workflow": workflow, "args": args}}))

    def submit(self, run, _workflow, args):
        """A run that has no request to meet the event at is sent while the event is under way."""
        def job():
            found = self.daemon.get(f"/v1/messages?type=shop.ordered&correlation={run.name}")
            return next((letter.get("job") for message in found["messages"] for letter
                         in self.daemon.get(f"/v1/messages/{message['id']}")["letters"]), None)

        if run.at is None:
            run.event.begun.wait()
        self._redis.ask("XADD", "orders", "*", "correlation", run.name, "body", json.dumps(args))
        if run.at is None:
            run.event.over.wait()
        return wait_for("the entry has started a job", job, interval=0.1)
