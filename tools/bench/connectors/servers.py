"""The servers that are called: each on loopback, with a port and a folder of its own."""

import contextlib
import os
import pwd
import shutil
import signal
import socket
import subprocess
from pathlib import Path

from daemon import Trouble, wait_for


def free_port():
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        return free.getsockname()[1]


def end(process):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


class Server(contextlib.ExitStack):
    """Becomes the one whose method is called, and ends with its `with`."""

    def __init__(self, folder, bare):
        super().__init__()
        self.folder = folder
        self.bare = bare
        self.port = free_port()
        folder.mkdir()

    def _start(self, *command, port=None, **options):
        log = self.folder / "log"
        with log.open("ab") as output:
            process = subprocess.Popen(
                list(map(str, command)), cwd=self.folder, stdin=subprocess.DEVNULL, stdout=output,
                stderr=output, start_new_session=True, **options)
        self.callback(end, process)

        def listens():
            if process.poll() is not None:
                raise Trouble(f"{command[0]} has ended:\n{log.read_text(encoding='utf-8')}")
            with socket.socket() as line:
                return line.connect_ex(("127.0.0.1", port or self.port)) == 0

        wait_for(f"{command[0]} listens", listens)

    def _settings(self, text):
        file = self.folder / "settings"
        file.write_text(text, encoding="utf-8")
        file.chmod(0o644)
        return file

    def program(self):
        """Needs none."""

    def http(self):
        self._start(self.bare, "serve-http", self.port)

    def grpc(self):
        self._start(self.bare, "serve-grpc", self.port)

    def redis(self):
        self._start("redis-server", "--bind", "127.0.0.1", "--port", self.port,
                    "--appendonly", "yes", "--appendfsync", "always")

    def nats(self):
        self._start("/usr/sbin/nats-server", "-a", "127.0.0.1", "-p", self.port, "-js", "-sd", ".")

    def mqtt(self):
        # With Nagle's algorithm the bare client would wait 40 ms for confirmations.
        self._start("/usr/sbin/mosquitto", "-c", self._settings(
            f"listener {self.port} 127.0.0.1\nallow_anonymous true\nset_tcp_nodelay true\n"))

    def rabbitmq(self):
        # Erlang's directory of names: without this one the server would start one that stays.
        names = free_port()
        self._start("epmd", "-port", names, "-address", "127.0.0.1", port=names)
        settings = {
            "NODENAME": "bench@localhost", "NODE_IP_ADDRESS": "127.0.0.1", "NODE_PORT": self.port,
            "DIST_PORT": free_port(), "MNESIA_BASE": self.folder, "LOG_BASE": self.folder,
            "CONFIG_FILE": self.folder / "none", "CONF_ENV_FILE": os.devnull,
            "ENABLED_PLUGINS_FILE": self.folder / "plugins",
            "SERVER_ADDITIONAL_ERL_ARGS": "-kernel inet_dist_use_interface {127,0,0,1}"}
        self._start("/usr/lib/rabbitmq/bin/rabbitmq-server", env={
            "PATH": os.environ["PATH"], "HOME": str(self.folder), "ERL_EPMD_PORT": str(names),
            "RUNNING_UNDER_SYSTEMD": "true",  # the server is the process itself
            **{f"RABBITMQ_{name}": str(value) for name, value in settings.items()}})

    def mail(self):
        """Exim, which queues on disk and delivers nothing."""
        user = pwd.getpwnam("nobody") if os.getuid() == 0 else pwd.getpwuid(os.getuid())
        self.folder.parent.chmod(0o711)
        os.chown(self.folder, user.pw_uid, user.pw_gid)
        exim = Path(shutil.copyfile("/usr/sbin/exim4", self.folder / "exim"))  # not set-uid
        exim.chmod(0o755)
        self._start(exim, "-bdf", "-C", self._settings(f"""
exim_user = {user.pw_uid}
exim_group = {user.pw_gid}
spool_directory = {self.folder}/spool
log_file_path = {self.folder}/%slog
pid_file_path = {self.folder}/pid
local_interfaces = 127.0.0.1
daemon_smtp_ports = {self.port}
primary_hostname = bench.test
keep_environment =
tls_advertise_hosts =
host_lookup =
rfc1413_hosts =
smtp_accept_max = 0
smtp_accept_max_per_connection = 0
smtp_connect_backlog = 1000
queue_only = true
acl_smtp_rcpt = accept
"""), user=user.pw_uid, group=user.pw_gid)
