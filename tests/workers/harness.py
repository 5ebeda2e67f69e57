"""Starts workers under test and directs their calls. README.md says what such a worker does."""

import contextlib
import ctypes
import json
import select
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import threading
from collections import defaultdict
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "clients"))
from applications import (NODE_MODULES, PYTHON, TREE, environment_of,  # noqa: E402
                          require_node_modules)
from case import case, require, step, wait_for, wait_for_state  # noqa: E402
from go_programs import program  # noqa: E402
from postgres import Proxy  # noqa: E402
from private_postgres import PR_SET_PDEATHSIG  # noqa: E402

BUNDLED = {"python": [PYTHON, "-B", HERE / "worker.py"],
           "node": ["node", HERE / "worker.mjs"],
           "asyncio": [PYTHON, "-B", HERE / "worker.py", "--async"]}
PLUGIN = "plugin"  # It stands for `stepd worker` with check_plugin.c.
GO = "go"  # It stands for ../go/worker.
SCENARIOS = []


class CallOver(AssertionError):
    """The call ended when the test still had a command for it."""


def plugin_worker_command(build: Path, folder: Path, settings: dict[str, Any]) -> str:
    """Prepares the state folder of a `stepd worker`, and returns its command line."""
    (folder / "plugins").mkdir(parents=True)
    shutil.copy(build / f"tests/check_plugin_{settings['build']}.so", folder / "plugins/check.so")
    (folder / "worker.toml").write_text(
        f'kill_after = "{settings["stop_limit_ms"]}ms"\nenvironment = ["CHECK"]\n')
    return shlex.join(map(str, [
        build / "bin/stepd", "worker", "--state-dir", folder, "--config", folder / "worker.toml",
        "--name", settings["name"], "--concurrency", settings["slots"],
        f"--grace={settings['grace_ms']}ms", *(f"--label={each}" for each in settings["labels"])]))


class Worker:
    """One process. Start it from the main thread, because it ends with the starting thread."""

    def __init__(self, command, name, log, environment):
        self.name = name
        self.was_frozen = False  # U6 allows the calls of such a worker to overlap with others.
        self._log = log
        prctl = ctypes.CDLL(None).prctl
        with log.open("ab") as output:
            self.process = subprocess.Popen(
                BUNDLED.get(command) or shlex.split(command), env=environment,
                stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                preexec_fn=lambda: prctl(PR_SET_PDEATHSIG, signal.SIGKILL))

    def runs(self):
        return self.process.poll() is None

    def exit_code(self):
        wait_for(f"{self.name} exits", lambda: not self.runs())
        return self.process.returncode

    def kill(self):
        self.process.kill()
        self.process.wait()

    def output(self):
        return self._log.read_text(encoding="utf-8", errors="replace")


class Call:
    """A running call. Its connection is open for exactly as long as the step's code runs."""

    def __init__(self, connection, workers):
        self._connection = connection
        self._lines = connection.makefile("rb")
        self._lock = threading.Lock()  # keeps the connection open while `runs` looks at it
        self.fields = self._read()
        self.worker = workers[self["worker"]]

    def __getitem__(self, name):
        return self.fields.get(name)

    def __repr__(self):
        return f"{self['phase']} of {self['job']}/{self['step']} on {self['worker']}"

    def _read(self):
        with contextlib.suppress(ConnectionError):
            if (line := self._lines.readline()).endswith(b"\n"):
                return json.loads(line)
        raise CallOver("a call has ended too early")

    def send(self, do, **fields):
        line = json.dumps({"do": do, **fields}, ensure_ascii=do != "raise")
        try:
            self._connection.sendall(line.encode() + b"\n")
        except ConnectionError:
            raise CallOver(f"{self} has ended too early") from None

    def ask(self, do, **fields):
        self.send(do, **fields)
        return self.answer()

    def answer(self):
        wait_for(f"{self} answers", lambda: self._has(select.POLLIN, 1000))
        return self._read()

    def end(self, do="return", **fields):
        self.send(do, **fields)
        self.wait_for_end()

    def is_asked_to_stop(self):
        return self.ask("poll")["stopped"]

    def wait_for_stop(self):
        wait_for(f"{self} is asked to stop", self.is_asked_to_stop)

    def wait_for_end(self):
        wait_for(f"{self} ends", lambda: self._has(select.POLLRDHUP, 1000))

    def runs(self):
        with self._lock:
            return not self._lines.closed and not self._has(select.POLLRDHUP, 0)

    def close(self):
        with self._lock:
            self._lines.close()
            self._connection.close()

    def _has(self, event, within_ms):
        poll = select.poll()
        poll.register(self._connection, event)
        return bool(poll.poll(within_ms))


class Fleet:
    """Workers and their calls. `direct` is called with each new call, on a thread of its own.

    `faults` lists calls that overlapped, overtook each other or had a falling fencing token.
    """

    def __init__(self, daemon, direct):
        self.daemon = daemon
        self.workers = {}
        self._direct = direct
        self._path = str(daemon.place / "calls.sock")
        self._listener = socket.create_server(self._path, family=socket.AF_UNIX, backlog=512)
        self._proxies = contextlib.ExitStack()
        self._lock = threading.Lock()  # guards the rest
        self.calls, self.faults = [], []
        self._by_step = defaultdict(list)

    def __enter__(self):
        threading.Thread(target=self._accept, daemon=True).start()
        return self

    def __exit__(self, kind, error, trace):
        for worker in self.workers.values():
            worker.kill()
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        self._proxies.close()
        for worker in list(self.workers.values())[-6:] if kind else ():
            print(f"the last words of {worker.name}:", *worker.output().splitlines()[-8:], sep="\n")
        self.faults += [each.output() for each in self.workers.values()
                        if "WARNING: DATA RACE" in each.output()]
        require(not self.faults, "\n".join([f"{len(self.faults)} faults", *self.faults[:20],
                                            str(error or "")]))

    def proxy(self, target=None):
        return self._proxies.enter_context(Proxy(target or self.daemon))

    def launch(self, command, proxy=None, environment=None, **settings):
        name = f"worker{len(self.workers) + 1}"
        settings = {"socket": self._path, "name": name, "slots": 4, "build": "1", "labels": [],
                    "grace_ms": 60000, "stop_limit_ms": 60000} | settings
        variables = environment_of(self.daemon) | {
            "CHECK": json.dumps(settings), "PYTHONPATH": str(TREE / "sdk/python/src"),
            "NODE_PATH": str(NODE_MODULES)}
        if command == "node":
            require_node_modules()
        if command == PLUGIN:
            command = plugin_worker_command(self.daemon.build, self.daemon.place / name, settings)
        if command == GO:
            command = shlex.quote(program("worker"))
        if proxy:
            variables["STEPD_SERVER"] = f"http://127.0.0.1:{proxy.port}"
        self.workers[name] = Worker(command, name, self.daemon.place / f"{name}.log",
                                    variables | (environment or {}))
        return self.workers[name]

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                connection = self._listener.accept()[0]
                threading.Thread(target=self._serve, args=(connection,), daemon=True).start()

    def _serve(self, connection):
        try:
            call = Call(connection, self.workers)
            with self._lock:
                earlier = self._by_step[call["execute_key"]]
                self.faults += filter(None, (fault_between(each, call) for each in earlier))
                earlier.append(call)
                self.calls.append(call)
            self._direct(call)
        except CallOver:
            pass  # Its worker has died.
        except Exception as error:
            self.faults.append(f"a call could not be directed: {error!r}")

    def has_successor(self, call):
        return self._by_step[call["execute_key"]][-1] is not call


def fault_between(earlier, call):
    if call.worker.was_frozen:
        return None
    if earlier.runs() and not earlier.worker.was_frozen:
        return f"{call} began while {earlier} ran"
    if (earlier["phase"], call["phase"]) == ("compensate", "execute"):
        return f"{call} began after {earlier}"
    if call["fencing_token"] < earlier["fencing_token"]:
        return f"{call} has a lower fencing token than {earlier}"
    return None


def submit(daemon, job):
    """Much cheaper than stepctl on a sanitized build, and so it takes less of a short lease."""
    status, text = daemon.ask("POST", "/v1/jobs", json.dumps(job))
    require(status == 201, text)
    return json.loads(text)["id"]


def listed_workers(daemon):
    return {line["name"]: line for line in daemon.get("/v1/workers")["workers"]}


def offers(daemon, word):
    """Whether the daemon's description of check.order has this word."""
    status, text = daemon.ask("GET", "/v1/step-types/check.order")
    return status == 200 and word in text


class Scenario(Fleet):
    """One daemon, and workers whose calls wait in `new_calls` for the test."""

    command = None  # check_worker.py sets it.

    def __init__(self, daemon):
        self.new_calls = []
        # Such a worker runs its calls in other processes (U10).
        self.is_supervised = self.command == PLUGIN
        self.keeps_calls = self.command in (PLUGIN, GO, *BUNDLED)  # They survive a restart (U12).
        super().__init__(daemon, self.new_calls.append)

    def worker(self, **settings):
        """Starts a worker and waits until it is connected."""
        def is_connected():
            require(worker.runs(), f"{worker.name} has exited")
            return worker.name in listed_workers(self.daemon) and offers(self.daemon, "order")

        worker = self.launch(self.command, **settings)
        wait_for(f"{worker.name} connects", is_connected, interval=0.03)
        return worker

    def wait_for_drain(self, worker):
        wait_for(f"{worker.name} drains",
                 lambda: listed_workers(self.daemon)[worker.name]["state"] == "draining")

    def submit(self, kind="plain", args=None, attempts=1, timeout="10m"):
        """With a single attempt, the job fails if a call is charged that should not be."""
        return submit(self.daemon, {"steps": [step(
            "it", f"check.{kind}", args, retry={"attempts_max": attempts, "initial": "10ms"},
            timeout=timeout)]})

    def next_call(self, job=None, **expected):
        call = wait_for(f"a call of {job or 'any job'} begins", lambda: next(
            (call for call in self.new_calls if job in (None, call["job"])), None))
        self.new_calls.remove(call)
        require_fields(call.fields, **expected)
        return call

    def begin(self, *arguments, **more):
        """Submits a job, and returns its id and its first call."""
        job = self.submit(*arguments, **more)
        return job, self.next_call(job)

    def run_a_job(self):
        """Shows that work goes on, and gives a call that should not begin the time to do so."""
        self.ends(self.submit("count"), "succeeded", "succeeded")

    def ended_calls(self, job):
        return [entry for entry in self.daemon.journal(job) if entry["type"] == "call_ended"]

    def outcomes(self, job):
        return [entry["outcome"] for entry in self.ended_calls(job)]

    def ends(self, job, state, *outcomes):
        """Requires this end, after these outcomes of the calls that began. Returns the job."""
        done = wait_for_state(self.daemon, job, "succeeded", "compensated", "failed", "cancelled",
                              "parked")
        found = tuple(each for each in self.outcomes(job) if each != "not_started")
        require((done["state"], found) == (state, outcomes),
                f"expected {state} after {outcomes}, but after {found} the job is {done}")
        return done


def require_fields(found, **expected):
    for name, value in expected.items():
        require(found.get(name) == value, f"{name} is not {value!r:.500} in {found!r:.2000}")


def scenario(name, lease=20, config="", started=True):
    """Registers a function of a Scenario as a case. `lease` is in seconds.

    Calls get leases of their own, which are only a little longer.
    """
    def register(function):
        SCENARIOS.append(name)

        @case(name, (),
              f'worker_lease = "{lease}s"\nworker_outage = "{lease / 2 + 0.2}s"\n{config}')
        def _(daemon):
            if started:
                daemon.start()
            with Scenario(daemon) as test:
                function(test)
                require(not test.new_calls, f"unexpected calls: {test.new_calls}")
    return register
