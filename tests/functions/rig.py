"""Hosts with the interpreters of all SDKs, and the jobs that they run."""

import argparse
import contextlib
import json
import os
import shlex
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "workers"))
from harness import Worker  # noqa: E402
from applications import (NODE_MODULES, PYTHON, TREE, environment_of,  # noqa: E402
                          require_node_modules)
from case import SETTLED, Daemon, Trouble, require, shown, step, wait_for  # noqa: E402
from daemon import Unreachable  # noqa: E402
from go_programs import PROGRAMS, RACE_OPTIONS, program, toolchain  # noqa: E402
from oracle import faults_of  # noqa: E402
from postgres import Cluster, new_folder  # noqa: E402

IN_PYTHON, IN_NODE = [PYTHON, "-B", HERE / "interpreter.py"], ["node", HERE / "interpreter.mjs"]
IN_GO = [PROGRAMS / "functions"]
# The command and the size of the cache. A plugin has no cache.
WORKERS = {"python": (IN_PYTHON, 10000), "python_uncached": (IN_PYTHON, 0),
           "node": (IN_NODE, 10000), "node_uncached": (IN_NODE, 0),
           "go": (IN_GO, 10000), "go_uncached": (IN_GO, 0)}
LIBRARIES = {"PYTHONPATH": str(TREE / "sdk/python/src"), "NODE_PATH": str(NODE_MODULES),
             "GORACE": RACE_OPTIONS}
VARIANTS = [*WORKERS, "cpp"]
CONFIG = ('worker_lease = "{lease}s"\nworker_outage = "0s"\nlog_level = "warn"\n'
          '[retry.plain]\ninitial = "10ms"\n')


@dataclass(eq=False)
class Run:
    """One job of a program. The name of its ledger is also its key."""

    name: str
    variant: str
    body: list
    ledger: Path
    job: str | None = None
    is_cancelled: bool = False

    def document(self):
        args = {"ledger": str(self.ledger), "body": self.body, "seen": ""}
        return json.dumps({"key": self.ledger.name,
                           "steps": [step("it", f"{self.variant}.interpret", args)]})

    def lines(self):
        text = self.ledger.read_text(encoding="utf-8") if self.ledger.exists() else ""
        return [json.loads(line) for line in text.split("\n")[:-1]]

    def wants_cancel(self):
        return (self.job and not self.is_cancelled and self.body[-1].get("time") == "1h"
                and any(line.get("name") == "waiting" for line in self.lines()))


class Rig:
    """`hosts[0]` gets the requests, and each host has a worker of each variant."""

    def __init__(self, place, hosts, variants, server):
        self.place, self.hosts, self.variants, self.server = place, hosts, variants, server
        self.workers = {}  # by host and variant
        self.open_runs = []
        self.judged = 0
        self._requests = ThreadPoolExecutor(64)
        self._pending = []

    def start(self):
        require_node_modules()
        for host in self.hosts:
            host.start()
            require("plugin refused" not in host.last_words(), host.last_words())
        self.wait_for_workers()

    def wait_for_workers(self):
        self.supervise()

        def are_connected():
            for worker in self.workers.values():
                require(worker.runs(), f"an idle worker has ended:\n{worker.output()[-3000:]}")
            return len(self.hosts[0].get("/v1/workers")["workers"]) >= len(self.workers)

        wait_for("all workers have connected", are_connected, patience=120, interval=0.05)

    def supervise(self):
        """Starts the workers that do not run. A worker exits if it loses its lease in a call."""
        for host in self.hosts:
            for variant in set(self.variants) & set(WORKERS):
                worker = self.workers.get((host, variant))
                if worker is None or not worker.runs():
                    said = worker.output() if worker else ""
                    require("WARNING: DATA RACE" not in said, said)
                    command, cache = WORKERS[variant]
                    self.workers[host, variant] = Worker(
                        shlex.join(map(str, [*command, variant, cache])), variant,
                        host.place / f"{variant}.log",
                        environment_of(host) | LIBRARIES)

    def kill_workers(self):
        for worker in self.workers.values():
            worker.kill()

    def submit(self, programs):
        """Starts a job for each (name, variant, body) without waiting, and returns the runs."""
        count = self.judged + len(self.open_runs)
        runs = [Run(name, variant, body, self.place / "ledgers" / f"{number}-{variant}-{name}")
                for number, (name, variant, body) in enumerate(programs, count)]
        self.open_runs += runs
        self._pending.append(self._requests.submit(self._submit, runs))
        return runs

    def _submit(self, runs):
        with contextlib.suppress(Unreachable):
            status, text = self.hosts[0].ask(
                "POST", "/v1/jobs:batch", "".join(f"{run.document()}\n" for run in runs),
                "application/x-ndjson", timeout=300)
            if status == 503:
                return
            require(status == 200, f"a submit is answered with {status}: {text}")
            for run, line in zip(runs, text.splitlines(), strict=True):
                answer = json.loads(line)
                require(run.job in (None, answer.get("id")) and "id" in answer, line)
                run.job = answer["id"]

    def _cancel(self, run):
        try:
            status, text = self.hosts[0].ask("POST", f"/v1/jobs/{run.job}:cancel", "{}",
                                             timeout=300)
        except Unreachable:
            status, text = 503, ""
        # A cancel whose answer was lost may have settled the job.
        require(status in (200, 202, 409, 503), f"a cancel is answered with {status}: {text}")
        run.is_cancelled = status != 503

    def tend(self):
        """Restarts workers, and cancels and returns the runs that wait for that. Does not block."""
        self.supervise()
        waiting = [run for run in self.open_runs if run.wants_cancel()]
        for run in waiting:
            run.is_cancelled = True
            self._pending.append(self._requests.submit(self._cancel, run))
        return waiting

    def cause_commit(self):
        """Sends an event that no job waits for. Does not block."""
        def send():
            with contextlib.suppress(Unreachable):
                status, text = self.hosts[0].ask("POST", "/v1/events", '{"key":"no"}', timeout=300)
                require(status < 300 or status == 503, f"an event is answered with {text}")

        self._pending.append(self._requests.submit(send))

    def finish(self):
        """Waits until all jobs have settled, and judges them."""
        def progresses():
            while self._pending:
                self._pending.pop().result()
            if unanswered := [run for run in left if not run.job]:
                self._submit(unanswered)
            self.tend()
            count = len(left)
            while left and left[0].job and self._judge(left[0]):
                left.pop(0)
            return len(left) < count

        left = list(self.open_runs)
        while left:
            try:
                wait_for(f"{left[0].ledger} settles", progresses, patience=300, interval=0.05)
            except Trouble as trouble:
                why = self.hosts[0].stepctl("job", "why", left[0].job, check=False).stdout
                raise type(trouble)(f"{trouble}\n{why}{left[0].document()}") from None
        self.judged += len(self.open_runs)
        self.open_runs = []

    def _judge(self, run):
        """Returns whether the job has settled."""
        job = shown(self.hosts[0], run.job)
        if job["state"] not in SETTLED and job["state"] != "parked":
            return False
        faults = faults_of(run.body, job, run.lines())
        require(not faults, "\n".join([f"{run.ledger}, job {run.job}:", *faults, run.document(),
                                       json.dumps(job)]))
        return True


def parser_of(description):
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("build", type=Path)
    parser.add_argument("--store", choices=("sqlite", "postgres"), default="sqlite")
    parser.add_argument("--variants", nargs="+", choices=VARIANTS, default=VARIANTS)
    parser.add_argument("--lease", type=int, default=4, help="worker_lease in seconds")
    parser.add_argument("--seed", type=int, default=os.environ.get("STEPD_SEED", "1"))
    return parser


@contextlib.contextmanager
def rig_of(options, host_count=1, settings=""):
    """A Rig that is not started yet. If the block fails, the script ends and the folder is kept."""
    others = [variant for variant in options.variants if not variant.startswith("go")]
    if others != options.variants and others and not toolchain():
        print("Go is missing or too old, so its variants are left out")
        options.variants = others
    elif others != options.variants:
        program("functions")
    build, place = options.build.resolve(), new_folder("stepd-functions-")
    for folder in ("plugins", "ledgers"):
        (place / folder).mkdir()
    for plugin in ("plugins/wait.so", "tests/interpreter.so"):
        shutil.copy(build / plugin, place / "plugins")
    (place / "stepd.toml").write_text(settings + CONFIG.format(lease=options.lease),
                                      encoding="utf-8")
    daemon = Daemon(build, place, ["--config", place / "stepd.toml"], place / "plugins")
    try:
        with contextlib.ExitStack() as stack:
            stack.callback(daemon.kill)
            hosts, server = [daemon], None
            if options.store == "postgres":
                cluster = stack.enter_context(Cluster(daemon))
                # A single host has nobody to take over, and may be held at the gate for long.
                hosts = [cluster.add(lease=10 if host_count > 1 else 600)
                         for _ in range(host_count)]
                server = cluster.server
            rig = Rig(place, hosts, options.variants, server)
            stack.callback(rig.kill_workers)
            yield rig
    except (AssertionError, Trouble) as error:
        sys.exit(f"FAILED: {error}\nall is kept in {place}")
    shutil.rmtree(place)
