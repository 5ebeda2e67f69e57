"""Finishes the workflow functions that tests/released/upgrade/make_functions has left under way.

make_functions calls `finish` with the release itself, and records the result for the tests.
"""

import contextlib
import hashlib
import json
import shutil
import subprocess
import sys
from pathlib import Path

import released_flows as flows
from case import require, require_sqlite, wait_for

TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/clients"))
from applications import NODE_MODULES, PYTHON, environment_of, require_node_modules  # noqa: E402
from go_programs import go_environment, toolchain  # noqa: E402

LANGUAGES = ("cpp", "python", "node")
PLUGINS = ("message", "wait")
PLUGIN = "released_functions.so"


def with_go(*languages: str) -> tuple[str, ...]:
    """Adds Go if it is installed. The archives have it from release 1.4.0 on."""
    return (*languages, "go") if toolchain() else languages


def worker_command(place, language, tree):
    if language == "go":
        subprocess.run(["go", "build", "-o", place / "functions", flows.ARCHIVES / "functions.go"],
                       cwd=tree / "tests/go", env=go_environment(), check=True)
        return [place / "functions"]
    if language == "python":
        return [PYTHON, "-B", flows.ARCHIVES / "functions.py"]
    require_node_modules()
    shutil.copytree(tree / "sdk/node", place / "node_modules/stepd")
    (place / "node_modules/ws").symlink_to(NODE_MODULES / "ws")
    return ["node", shutil.copy(flows.ARCHIVES / "functions.mjs", place)]


@contextlib.contextmanager
def workers(daemon, languages, tree, **environment):
    """Runs a worker on the packages of `tree` for each of the languages that has workers."""
    environment |= environment_of(daemon) | {"PYTHONPATH": str(tree / "sdk/python/src")}
    processes = {}

    def are_connected():
        for log, process in processes.items():
            require(process.poll() is None, f"a worker has ended:\n{log.read_text('utf-8')}")
        return len(daemon.get("/v1/workers")["workers"]) >= len(processes)

    try:
        for language in set(languages) - {"cpp"}:
            log = daemon.place / f"{language}.log"
            with log.open("wb") as output:
                processes[log] = subprocess.Popen(worker_command(daemon.place, language, tree),
                                                  stdout=output, stderr=output, env=environment)
        wait_for("the workers have connected", are_connected)
        yield processes.values()
    finally:
        for process in processes.values():
            process.kill()
            process.wait()


def finish(daemon, languages, tree, server):
    """Starts the daemon on the unpacked store, and returns what each job does, by language."""
    flows.start_restored(daemon, server)
    jobs = json.loads((daemon.place / "jobs.json").read_text("utf-8"))
    with workers(daemon, languages, tree):
        return {language: finish_jobs(daemon, language, jobs[language]) for language in languages}


def finish_jobs(daemon, language, jobs):
    daemon.stepctl("job", "cancel", jobs["cancelled"])
    jobs["undo"] = daemon.stepctl("-q", "job", "undo", jobs.pop("settled")).stdout.strip()
    for name in ("race", "fails"):
        daemon.stepctl("event", "send", f"{language}-{name}", "--data", '"late"')
    outcomes = {name: flows.outcome_of(daemon, job) for name, job in jobs.items()}
    calls = {name: calls for name, calls in flows.calls_in(daemon).items()
             if name.startswith(language)}
    return {"outcomes": outcomes, "calls": calls}


def require_replay_by_installed_plugin(daemon):
    """The state folder has a copy of the released plugin, which could also finish the jobs."""
    job = json.loads((daemon.place / "jobs.json").read_text("utf-8"))["cpp"]["race"]
    last = [entry for entry in daemon.journal(job) if entry["type"] == "call_started"][-1]
    digest = hashlib.sha256((daemon.place / "plugins" / PLUGIN).read_bytes()).hexdigest()
    plugins = daemon.get("/v1/plugins")["plugins"]
    require((last["module"], digest) in [(it.get("module"), it.get("sha256")) for it in plugins],
            f"{last} did not run on the installed build: {plugins}")


def require_same_end(daemon, commit, languages, server=None, *, released_plugin=False,
                     released_packages=False):
    """The jobs end as with the release, after the same calls with the same idempotency keys."""
    if not server:
        require_sqlite("a released SQLite file")
    flows.unpack(flows.ARCHIVES / f"{commit}-functions.tar.xz", daemon.place,
                 "postgres" if server else "sqlite")
    told = json.loads((daemon.place / "told.json").read_text("utf-8"))
    tree = flows.unpack_sources(commit, daemon.place) if released_packages else TREE
    if "cpp" in languages and not released_plugin:
        shutil.copy(daemon.build / "tests" / PLUGIN, daemon.place / "plugins")

    now = finish(daemon, languages, tree, server)

    for language in languages:
        flows.require_same_jobs(now[language], told[language])
    if "cpp" in languages:
        require_replay_by_installed_plugin(daemon)
    flows.require_way_back(daemon)
