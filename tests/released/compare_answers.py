#!/usr/bin/env python3
"""Compares the responses and the stepctl output of two builds, on copies of one SQLite store.

usage: tests/released/compare_answers.py OLD_BUILD NEW_BUILD [FOLDER]

A build is a folder with bin/ and libexec/. The old one fills the store. Both daemons load the same
plugin files, which are the old build's if it has them. answers/ has the data and the requests.
FOLDER receives the whole masked transcripts. Exits with 1 if they differ, and with 2 on trouble.
"""

import contextlib
import difflib
import json
import os
import re
import shlex
import shutil
import sqlite3
import subprocess
import sys
import tempfile
from datetime import UTC, datetime, timedelta
from http.client import HTTPException
from pathlib import Path

sys.dont_write_bytecode = True
TREE = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TREE / "tools"), str(TREE / "tests/end_to_end")]
import yaml  # noqa: E402
from answers.masks import Masks  # noqa: E402
from api.table import Table  # noqa: E402
from broker_servers import Redis  # noqa: E402
from case import PYTHON, Skip, run_stepd, submit, wait_for_state  # noqa: E402
from daemon import Daemon, Trouble, UnixConnection, wait_for  # noqa: E402
from raw_worker import RawWorker  # noqa: E402
from released_flows import export  # noqa: E402
from released_programs import COMMIT  # noqa: E402

DATA = Path(__file__).resolve().parent / "answers"
OPERATIONS = Table().entries
COMMANDS = [re.sub(" [A-Z_]+$", "", entry["command"])
            for entry in OPERATIONS.values() if "command" in entry]
PLUGINS = ("demo", "http", "message", "redis", "sqlite", "wait")
HEADERS = ("Content-Type", "Location", "Allow", "Retry-After", "WWW-Authenticate", "Cache-Control")
PREPARED = {"transaction": {"database": "shop", "check_after": "100d"}, "workflow": "greet"}
CONFIGS = ("", "call_slot = 1", 'call_slots = "many"', "call_slots = 0", 'stop_grace = "soon"',
           'log_level = "loud"', "retention = 1", "[database.shop]", "[limits")
BUSY = ("queued", "running", "compensating")
CHANGES = "CHANGES"
REQUEST = re.compile(r"((?:\S+=\S+ )*)([A-Z]+) (\S+) ?(.*)", re.DOTALL)
#: The scripted worker's step types, and its result for each. It never ends a call of shop.hold.
RESULTS = {
    "shop.log": {"output": {"total": 12.5}},
    "shop.doubt": {"outcome": "effect_unknown", "code": "timeout", "message": "no response"},
    "shop.later": {"outcome": "retry", "code": "busy", "after_ms": 86_400_000},
    "shop.hold": None}


def lines_of(file):
    lines = (DATA / file).read_text("utf-8").splitlines()
    return [(number, line) for number, line in enumerate(lines, 1) if line and line[0] != "#"]


def filled_in(line, names):
    return re.sub(r"<(\w+)>", lambda name: names[name[1]], line)


def operation_of(line):
    """The id of the operation that a line of requests.txt calls, or None."""
    _, method, path, _ = REQUEST.fullmatch(line.removeprefix("! ")).groups()
    return next((name for name, entry in OPERATIONS.items() if re.fullmatch(
        re.sub(r"\{\w+\}", "[^/:]+", entry["at"]), f"{method} {path.partition('?')[0]}")), None)


def require_every_operation():
    requested = {operation_of(line) for _, line in lines_of("requests.txt") if line != CHANGES}
    missing = [f"requests.txt lacks {name}" for name in OPERATIONS if name not in requested]
    run = [line.removeprefix("! ") for _, line in lines_of("commands.txt")]
    missing += [f"commands.txt lacks `{words}`" for words in COMMANDS
                if not any(line.startswith(words) for line in run)]
    if missing:
        raise Trouble("\n".join(missing))


def join_worker(daemon, kinds):
    def serve(call):
        if call["step_type"] == "shop.log":
            worker.send("log", call=call["call"], level="info", message="plain")
            worker.send("log", call=call["call"], level="warning", message="low", fields={"n": 1})
        return RESULTS[call["step_type"]]

    steps = {kind: {"not_repeatable": kind == "shop.doubt"} for kind in kinds}
    worker = RawWorker(daemon.socket, steps, serve=serve, build="v1", labels=["gpu"])
    worker.pings = False
    return worker.join()


def come_to_rest(daemon, jobs):
    """Waits until only the held jobs are at work, and the jobs and messages stand still."""
    held = {jobs[name] for name in ("running", "stranded", "compensating")}

    def snapshot():
        return [daemon.get(f"/v1/{kind}?all_tenants=true&limit=200")[kind]
                for kind in ("jobs", "messages")]

    def rests():
        before = snapshot()
        busy = {job["id"] for job in before[0] if job["state"] in BUSY
                and job["name"] != "inbox"}  # That job reads the broker's source.
        return busy <= held and snapshot() == before

    wait_for("the daemon has come to rest", rests)


@contextlib.contextmanager
def running(build, place, damage=False):
    """A daemon on the store in `place`, which is the same path for both builds."""
    options = ["--config", place / "stepd.toml", "--listen", f"unix:{place}/state/stepd.sock",
               "--listen", "tcp:127.0.0.1:0"]
    daemon = Daemon(build, place, options, place / "plugins")
    try:
        if daemon.state.exists() and (moved := run_stepd(daemon, "--moved")).returncode != 0:
            raise Trouble(f"{build} does not take the store: {moved.stderr}")
        if damage:
            with contextlib.closing(sqlite3.connect(daemon.state / "stepd.db")) as store, store:
                store.execute("UPDATE job SET definition = CAST(replace(definition, 'undamaged', "
                              "'Undamaged') AS BLOB) WHERE instr(definition, 'undamaged')")
        daemon.start()
        yield daemon
    finally:
        daemon.kill()


def prepare(place, builds, root):
    (place / "plugins").mkdir(parents=True)
    for name in PLUGINS:
        files = [file for build in builds if (file := build / f"plugins/{name}.so").exists()]
        if not files:
            raise Trouble(f"neither build has plugins/{name}.so; build it")
        shutil.copy(files[0], place / "plugins")
    config = filled_in((DATA / "stepd.toml").read_text("utf-8"), {"place": str(root)})
    (place / "stepd.toml").write_text(config, "utf-8")
    for name in "secret", "token":
        (place / name).write_text("z" * 64, "utf-8")
        (place / name).chmod(0o600)
    (place / "job.json").write_text(
        '{"steps": [{"id": "it", "step": "demo.undoable", "args": {"note": "a"}}]}', "utf-8")
    shutil.copy(DATA / "definitions.yaml", place)
    sqlite3.connect(place / "shop.db").close()


@contextlib.contextmanager
def function_worker(daemon, sources):
    """A worker with the previous release's package, which both old and new daemons accept."""
    export(COMMIT, sources, "sdk/python/src", "tests/end_to_end/instances_app.py")
    environment = os.environ | {"STEPD_SERVER": daemon.server,
                                "PYTHONPATH": str(sources / "sdk/python/src")}
    with subprocess.Popen([PYTHON, "-B", sources / "tests/end_to_end/instances_app.py"],
                          env=environment, stderr=subprocess.DEVNULL) as process:
        try:
            wait_for("the function", lambda: "app.cart" in daemon.ask("GET", "/v1/workflows")[1])
            yield
        finally:
            process.terminate()


def fill(daemon, sources):
    """Fills the store, and returns its jobs and the other values that requests name."""
    with contextlib.closing(sqlite3.connect("shop.db")) as shop:
        shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
    daemon.stepctl("apply", "definitions.yaml")
    worker = join_worker(daemon, RESULTS.keys() - {"shop.hold"})
    jobs = {}
    for entry in yaml.safe_load((DATA / "jobs.yaml").read_bytes()):
        for name in entry["as"]:
            jobs[name] = submit(daemon, entry["job"])
            if entry["state"] != "any":
                wait_for_state(daemon, jobs[name], entry["state"])
    committed = json.loads(daemon.ask("POST", "/v1/jobs", json.dumps(PREPARED))[1])
    jobs["to_commit"] = committed["id"]
    with contextlib.closing(sqlite3.connect("shop.db")) as shop, shop:
        shop.execute("INSERT INTO stepd_once VALUES (?, '', 'done', NULL, ?, 0, 0)",
                     (committed["execute_key"], committed["id"]))
    with function_worker(daemon, sources):
        for _, line in lines_of("fill.txt"):
            daemon.stepctl(*shlex.split(filled_in(line, jobs)))
        for name, who, state in ("instance", "ann", "waiting"), ("function", "bob", "succeeded"):
            jobs[name] = daemon.get(f"/v1/sagas/app.cart?correlation={who}")["job"]
            wait_for_state(daemon, jobs[name], state)
    jobs["saga"] = daemon.get("/v1/sagas/demo.counter?correlation=ann")["job"]
    jobs["subscriber"] = daemon.get("/v1/messages/welcome")["letters"][0]["job"]
    reader = json.loads(daemon.ask("POST", "/v1/tokens", json.dumps(
        {"name": "ann", "role": "read", "tenants": ["acme"]}))[1])
    letters = {f"{kind}_letter": str(wait_for("a dead letter", lambda: daemon.get(
        f"/v1/dead-letters?type=site.{kind}")["letters"])[0]["number"])
        for kind in ("refused", "lost", "stray")}
    today = datetime.now(UTC)
    names = {"reader": reader["token"], "reader_id": reader["id"], "newline": "\n",
             "today": f"{today:%F}T00:00:00Z", "tomorrow": f"{today + timedelta(1):%F}T00:00:00Z",
             "export": daemon.ask("GET", f"/v1/jobs:export?job={jobs['to_delete']}")[1]}
    Path("export.jsonl").write_text(names["export"], "utf-8")
    come_to_rest(daemon, jobs)
    names["all_jobs"] = daemon.ask("GET", "/v1/jobs?all_tenants=true&limit=1000")[1]
    worker.leave()
    daemon.stop()
    return jobs, names | letters | jobs


def request(daemon, line, names):
    """Returns whether the request was accepted, and the response as text."""
    fields, method, path, body = REQUEST.fullmatch(filled_in(line, names)).groups()
    headers = {"Content-Type": "application/json"} if body else {}
    for field in fields.split():
        name, _, value = field.partition("=")
        headers[name] = f"Bearer {value}" if name == "Authorization" else value
    with contextlib.closing(UnixConnection(daemon.socket, 60)) as connection:
        connection.request(method, path, body.encode() or None, headers)
        response = connection.getresponse()
        content = b"" if path == "/v1/jobs:watch" else response.read()  # That stream has no end.
    if path == "/v1/backup" and response.status == 200:
        names["backup"], content = content[-64:].decode(), content[:15]
    if (method, path, response.status) == ("POST", "/v1/session", 201):
        names["session"] = json.loads(content)["secret"]
    if path == "/v1/openapi.json":  # The order of a schema's fields means nothing to a client.
        content = json.dumps(json.loads(content), sort_keys=True, separators=(",", ":")).encode()
    head = [f"{name}: {value}\n" for name in HEADERS if (value := response.getheader(name))]
    text = content.decode(errors="backslashreplace")
    return response.status < 400, f"{response.status}\n{''.join(head)}\n{text}"


def printed(process):
    return f"exit {process.returncode}\n{process.stdout}\nstderr:\n{process.stderr}"


def command(daemon, line, names):
    """Returns whether stepctl has succeeded, and what it has printed."""
    process = daemon.stepctl(*shlex.split(filled_in(line, names)), check=False)
    return process.returncode == 0, printed(process)


@contextlib.contextmanager
def on_copy(build, place, jobs, damage=False):
    """A daemon on a fresh copy of the store, with a connected and a lost worker, each in a call."""
    shutil.rmtree(place)
    shutil.copytree(place.with_name("filled"), place)
    with contextlib.chdir(place), running(build, place, damage) as daemon:
        join_worker(daemon, RESULTS).take("call")
        lost = RawWorker(daemon.socket, {"shop.lost": {}}, name="lost").join()
        lost.take("call")
        lost.cut()
        wait_for("the lost worker", lambda: "disconnected" in daemon.ask("GET", "/v1/workers")[1])
        wait_for("the broker", lambda: daemon.get("/v1/status")["calls_running"] == 3)
        staging = Path(daemon.get("/v1/plugins")["staging_folder"])
        staging.mkdir(exist_ok=True)
        shutil.copy("plugins/demo.so", staging)
        # A reload finds changed keys that it can apply, and one that needs a restart.
        config = Path("stepd.toml").read_text("utf-8")
        Path("stepd.toml").write_text('log_level = "warn"\n' + config.replace(
            "calls_max = 4", "calls_max = 5").replace("call_slots = 8", "call_slots = 9"), "utf-8")
        come_to_rest(daemon, jobs)
        yield daemon


def play(daemon, file, ask, jobs, names, prefix=""):
    """Yields each question of the file with its answer."""
    is_changing = False
    for number, line in lines_of(file):
        if line == CHANGES:
            is_changing = True
            continue
        each = [job for job in jobs if not job.startswith("to_")] if "<each>" in line else [""]
        for job in each:
            asked = prefix + line.removeprefix("! ").replace("<each>", f"<{job}>")
            try:
                accepted, text = ask(daemon, asked, names)
            except (OSError, HTTPException, subprocess.TimeoutExpired) as error:
                raise Trouble(f"{daemon.build} does not answer `{asked}`: {error}\n"
                              f"{daemon.last_words()}") from None
            if accepted == line.startswith("!") and job != "damaged":
                verdict = "accepts" if accepted else "refuses"
                print(f"note: {daemon.build} {verdict} `{asked}`", file=sys.stderr)
            yield f"{file}:{number} {asked}", text
        if is_changing:
            come_to_rest(daemon, jobs)


def transcript(build, place, jobs, names):
    """Yields each question with the answer of one build."""
    with on_copy(build, place, jobs, damage=True) as daemon:
        yield from play(daemon, "requests.txt", request, jobs, names)
    for prefix in "", "--output json ":
        with on_copy(build, place, jobs) as daemon:
            yield from play(daemon, "commands.txt", command, jobs, names, prefix)
    for flag in "--check-config", "--help", "--doctor":
        yield f"stepd {flag}", printed(run_stepd(daemon, flag))
    manual = (TREE / "docs/reference/configuration.md").read_text("utf-8")
    sample = re.search("```toml\n(.*?)```", manual, re.DOTALL)[1]
    for config in sample, *CONFIGS:
        (place / "stepd.toml").write_text(config, "utf-8")
        yield f"stepd --check-config {config[:40]!r}", printed(run_stepd(daemon, "--check-config"))
    for words in ["", *COMMANDS]:
        yield f"stepctl {words} --help", command(daemon, f"{words} --help", names)[1]


def as_lines(text):
    """Breaks JSON before each field, so that a diff points at the field."""
    return re.sub(r'(?<=[,{])(?="[^"]*":)', "\n  ", text).split("\n")


def compare(builds, root):
    """Returns the masked answers of each build."""
    place = root / "place"
    prepare(place, builds, root)
    with Redis(root):
        with contextlib.chdir(place), running(builds[0], place) as daemon:
            jobs, names = fill(daemon, root / "sources")
        shutil.copytree(place, root / "filled")
        store = b"".join(file.read_bytes() for file in place.glob("state/*.db*"))
        literals = {str(root): "<root>"}
        for build in builds:
            version = subprocess.check_output([build / "bin/stepd", "--version"], text=True)
            literals |= {str(build): "<build>", version.split()[1]: "<version>"}
        masks = Masks(store + names["all_jobs"].encode(), jobs, literals)
        return [{question: masks.apply(question, text)
                 for question, text in transcript(build, place, jobs, names)}
                for build in builds]


def main():
    if len(sys.argv) not in (3, 4):
        raise Trouble(__doc__)
    require_every_operation()
    builds = [Path(each).resolve() for each in sys.argv[1:3]]
    for name in [name for name in os.environ if name.startswith("STEPD_")]:
        del os.environ[name]
    # A socket's path may have only 107 bytes.
    with tempfile.TemporaryDirectory(prefix="answers-", dir="/tmp") as root:
        old, new = compare(builds, Path(root))
    for folder in map(Path, sys.argv[3:]):
        folder.mkdir(parents=True, exist_ok=True)
        for name, answers in ("old.txt", old), ("new.txt", new):
            (folder / name).write_text(
                "".join(f"=== {question}\n{text}\n" for question, text in answers.items()), "utf-8")
    different = [question for question in old if old[question] != new[question]]
    for question in different:
        diff = difflib.unified_diff(as_lines(old[question]), as_lines(new[question]),
                                    f"old {question}", f"new {question}", n=2, lineterm="")
        print("\n".join(diff))
    print(f"{len(different)} of {len(old)} answers differ")
    return 1 if different else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (Trouble, Skip, FileNotFoundError) as trouble:
        print(trouble, file=sys.stderr)
        sys.exit(2)
