"""A running recipe, of which a new version can be deployed."""

import contextlib
import re
import signal
from concurrent.futures import ThreadPoolExecutor

from broker_servers import free_ports
from case import require, wait_for
from credential_files import TokenFile
from examples import worker
from recipe import Recipe


class Deployment(Recipe):
    """`changes` has triples of a file, a text and its new wording. Deploys alternate the two.

    This is the plain set-up: one host on SQLite, with default settings. `set_ups.py` has others.
    """

    absence_seconds = 0  # With the default times, an absence would take too long for CI.
    request_seconds = 0  # The request that meets an event lasts at least so long.
    takes_work_at_any_time = False  # Work can be submitted while stepd is away.

    def __init__(self, daemon, name, changes=()):
        super().__init__(daemon, name)
        self.changes = changes
        self.hosts = [daemon]
        self.rotations = []  # Each of these functions replaces one credential.
        self._worker_command = None
        self._tcp = f"tcp:127.0.0.1:{free_ports(1)[0]}"
        self._worker_variables = f"STEPD_SERVER={self._tcp}"
        self._worker = contextlib.ExitStack()
        self._servers = contextlib.ExitStack()

    def __enter__(self):
        """The servers of a set-up end with this block."""
        return self

    def __exit__(self, *failure):
        self._servers.__exit__(*failure)

    def start_stepd(self, number, flags=""):
        super().start_stepd(number, f"{flags} --listen {self.daemon.server} --listen {self._tcp}")

    def logs(self):
        return "".join(host.log.read_text("utf-8") for host in self.hosts)

    def submit(self, run, workflow, args):
        """Starts the run's job, and returns its id."""
        return run.post("/v1/jobs", {"workflow": workflow, "args": args})["id"]

    def check(self):
        """Requires that an event has not harmed the set-up itself."""

    def restart(self, let_requests_end):
        """Restarts one host after the other."""
        for host in self.hosts:
            host.signal(signal.SIGTERM)
            let_requests_end()
            require(host.exit_code() == 0, "stepd did not stop in good order")
            host.start()
            self.wait_until_ready()

    def wait_until_ready(self):
        wait_for("stepd is ready", lambda: all(
            host.ask("GET", "/v1/health/ready")[0] == 200 for host in self.hosts))

    @contextlib.contextmanager
    def worker(self, command, *prefixes):
        """Runs a worker, which each deploy stops with SIGTERM and starts again.

        With the prefixes of its step types, it has a token, which each rotation replaces.
        """
        def rotate():
            def resumes():
                return self.logs().count("worker resumed")

            before = resumes()
            token.rotate()
            wait_for("the worker resumes with its new token", lambda: resumes() > before)

        if prefixes:
            token = TokenFile(self.daemon, "worker", "--role", "work",
                              *(f"--steps={each}" for each in prefixes))
            self.rotations.append(rotate)
            build, _, start = command.rpartition("\n")
            command = f"{build}\nenv {self._worker_variables} STEPD_TOKEN_FILE={token.path} {start}"
        self._worker_command = command
        with self._worker:
            self._start_worker()
            yield
        self._worker_command = None

    def _start_worker(self):
        self._worker.enter_context(worker(self.daemon, self._worker_command))

    def correct(self):
        """Deploys the changes while no call runs, and leaves the plugins as they are."""
        self._apply_changes()
        if self.changes and self._worker_command:
            self._worker.close()
            self._start_worker()

    def _apply_changes(self):
        for file, old, new in self.changes:
            self.edit(file, old, new)
            if file.endswith(".yaml"):
                self.daemon.stepctl("apply", self.place / file)
        self.changes = [(file, new, old) for file, old, new in self.changes]

    def deploy(self, let_requests_end):
        self._apply_changes()
        for host in self.hosts:
            self._deploy_plugins(host)
        if self._worker_command:
            with ThreadPoolExecutor(1) as thread:
                stopped = thread.submit(self._worker.close)
                wait_for("the worker drains", lambda: all(
                    found["state"] == "draining"
                    for found in self.daemon.get("/v1/workers")["workers"]))
                let_requests_end()
                stopped.result()
            self._start_worker()

    def _deploy_plugins(self, host):
        versions = {found["id"]: found["version"].encode() + b"\0"
                    for found in host.get("/v1/plugins")["plugins"]
                    if found["state"] == "loaded"}
        for file in list((host.state / "plugins").glob("*.so")):
            # The next major version is patched into a copy, which is much faster than a build.
            old, build = versions[file.stem], self.place / "plugins" / file.name
            # A symbol version such as CXXABI_1.3.3 must stay.
            build.write_bytes(re.sub(rb"(?<![_.])" + re.escape(old), bytes([old[0] + 1]) + old[1:],
                                     file.read_bytes()))
            host.stepctl("plugin", "deploy", build)
