"""What the cases of this folder stand on: a daemon in a folder of its own, and what is asked of it.

A file of cases run by hand:

    python3 tests/end_to_end/stepctl_test.py BUILD          all of its cases
    python3 tests/end_to_end/stepctl_test.py BUILD NAME     the one of that name

Use the python3 in ~/.cache/stepd/python/bin, which has the libraries that tools/setup installs.
BUILD is a folder with bin/ and plugins/, as build/dev. Ends with 0 when all passed, and with 77
when one was skipped. With STEPD_TEST_STORE=postgres, each case runs on a private PostgreSQL.
"""

import sys

sys.dont_write_bytecode = True

import contextlib
import json
import shutil
import subprocess
import tempfile
import time
import traceback
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tools"))
from daemon import OUT_OF_TIME, Daemon, OutOfTime, Trouble, Unreachable, wait_for  # noqa: E402
from python_environment import use_environment  # noqa: E402
from stores import chosen_store, on_postgres  # noqa: E402

PYTHON = use_environment()
SKIPPED = 77
# The command behind this prefix is the first process of a pid namespace.
CONTAINER = ("unshare", "--map-current-user", "--pid", "--mount-proc", "--kill-child")
SETTLED = {"succeeded", "compensated", "failed", "cancelled", "discarded"}
CASES = {}


class Skip(Exception):
    """Why a case cannot be tried on this machine."""


def case(name, plugins=("demo",), config=""):
    """Registers a case: a function of a daemon that is not started yet and has these plugins."""
    def register(function):
        CASES[name] = (function, plugins, config)
        return function
    return register


def require(holds, what):
    if not holds:
        raise AssertionError(what)


def require_in_time(holds, what):
    """Checks an upper bound on wall time. A case that fails only this is repeated once, alone."""
    if not holds:
        raise OutOfTime(what)


def require_sqlite(subject):
    """Skips the case on PostgreSQL."""
    if on_postgres():
        raise Skip(f"not on PostgreSQL: it is about {subject}")


def require_in(parts, text):
    """Demands that a text says each of these."""
    for part in [parts] if isinstance(parts, str) else parts:
        require(part in text, f'"{part}" is not in: {text}')


def submit(daemon, job, *flags):
    """Submits and answers the id; the job may be one step, as (type, arguments)."""
    if isinstance(job, tuple):
        job = {"name": "one", "steps": [step("it", *job)]}
    return daemon.stepctl("-q", "job", "submit", "-", *flags, given=json.dumps(job)).stdout.strip()


def step(name, kind, args=None, **more):
    return {"id": name, "step": kind, "args": args or {}, **more}


def shown(daemon, job):
    return daemon.get(f"/v1/jobs/{job}")


def with_job(trouble, job):
    """A job that has settled or parked in another state is a wrong result, and not a late one."""
    kind = Trouble if job["state"] in {*SETTLED, "parked"} else type(trouble)
    return kind(f"{trouble}; it is {json.dumps(job)}")


def wait_for_state(daemon, job, *states):
    """The job once it is in one of these states."""
    def in_state():
        found = shown(daemon, job)
        return found if found["state"] in states else None

    try:
        return wait_for(f"job {job} is {' or '.join(states)}", in_state)
    except Trouble as trouble:
        raise with_job(trouble, shown(daemon, job)) from None


def wait_for_step(daemon, job, name, state):
    def in_state():
        found = next(step for step in shown(daemon, job)["steps"] if step["id"] == name)
        return found if found["state"] == state else None

    try:
        return wait_for(f"step {name} of job {job} is {state}", in_state)
    except OutOfTime as trouble:
        raise with_job(trouble, shown(daemon, job)) from None


@contextlib.contextmanager
def small_disk(daemon, folder, size="64m"):
    """A file system of its own at a new folder; the daemon ends with it."""
    if folder == daemon.state:
        require_sqlite("the disk of the SQLite file")
    folder.mkdir()
    mount = subprocess.run(
        ["mount", "-t", "tmpfs", "-o", f"size={size},mode=700", "tmpfs", str(folder)],
        capture_output=True, text=True, check=False)
    if mount.returncode != 0:
        raise Skip(f"this user may mount nothing here: {mount.stderr.strip()}")
    try:
        yield
    finally:
        daemon.kill()
        # The processes of its plugins outlive it by a moment.
        subprocess.run(["umount", "--lazy", str(folder)], check=True)


def apply_failing_schedule(daemon, name, tenant="default"):
    """A schedule of each second whose job is valid when it is applied, and refused soon after."""
    for margin in (2, 6, 20):
        end = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(time.time() + margin))
        quotient = {"$cel": f"1 / (scheduled_at < '{end}' ? 1 : 0)"}
        document = {"kind": "schedule", "name": name, "every": "1s",
                    "job": {"args": {"n": quotient}, "steps": [step("it", "demo.noop")]}}
        applied = daemon.stepctl("--tenant", tenant, "apply", "-", given=json.dumps(document),
                                 check=False)
        if applied.returncode == 0:
            return
    raise Trouble(applied.stderr)


def deeds(daemon, verb):
    """What the audit has of this verb, the newest first."""
    return daemon.get(f"/v1/audit?verb={verb}")["audit"]


def listen_on_port(daemon, kind="tcp"):
    """Starts it with a port beside its socket, and answers that."""
    daemon.command += ["--listen", daemon.server, "--listen", f"{kind}:127.0.0.1:0"]
    daemon.start()
    return int(daemon.stepctl("dashboard").stdout.split(":")[2].split("/")[0])


def run_stepd(daemon, *flags):
    """What stepd does in place of running; code, stdout and stderr are in the answer."""
    return subprocess.run([*daemon.command, *map(str, flags)], capture_output=True, text=True,
                          check=False, timeout=60)


def children_of(process):
    """The processes that this one has started and that live: their ids."""
    while True:
        tasks = Path(f"/proc/{process}/task").glob("*/children")
        try:
            return [int(child) for task in tasks
                    for child in task.read_text(encoding="utf-8").split()]
        except (FileNotFoundError, ProcessLookupError):
            pass  # a thread has ended meanwhile, and another one has its children


def processes_of(place):
    """The command lines of the processes that name a folder."""
    found = []
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            words = file.read_bytes().decode(errors="replace").replace("\0", " ")
        except OSError:
            continue  # it ended meanwhile
        if place in words:
            found.append(words)
    return found


def lives(process):
    try:
        return ") Z " not in Path(f"/proc/{process}/stat").read_text(encoding="utf-8")
    except OSError:
        return False


def attempt(build, place, function):
    """Runs the case, and returns the Skip that it raises, if any."""
    with chosen_store(build, place / "state"):
        daemon = Daemon(build, place, ["--config", place / "stepd.toml"], place / "plugins")
        try:
            function(daemon)
        except Skip as why:
            return why
        finally:
            daemon.kill()
    return None


def only_ran_out_of_time(error):
    """A timeout during the cleanup after another failure does not hide that failure."""
    is_late = isinstance(error, (OutOfTime, subprocess.TimeoutExpired))
    while is_late and (error := error.__context__):
        is_late = isinstance(error, (OutOfTime, subprocess.TimeoutExpired, Unreachable, OSError))
    return is_late and not Daemon.any_has_crashed


def run(build, name):
    function, plugins, config = CASES[name]
    # A socket's path may have 107 bytes: the folder stays short wherever the tree lies.
    place = Path(tempfile.mkdtemp(prefix="stepd-case-", dir="/tmp"))
    (place / "plugins").mkdir()
    for plugin in plugins:
        shutil.copy(build / "plugins" / f"{plugin}.so", place / "plugins")
    (place / "stepd.toml").write_text(config.replace("PLACE", str(place)), encoding="utf-8")
    try:
        skip = attempt(build, place, function)
    except Exception as error:
        told = isinstance(error, (AssertionError, Trouble))
        print(f"FAILED {name}\n{error if told else traceback.format_exc()}\n"
              f"all is kept in {place}; the daemon's last words:")
        daemon = Daemon(build, place)
        print(daemon.last_words() if daemon.log.exists() else "none")
        if only_ran_out_of_time(error):
            print(OUT_OF_TIME)
        return 1
    shutil.rmtree(place)
    print(f"SKIPPED {name}: {skip}" if skip else f"passed {name}")
    return SKIPPED if skip else 0


def main():
    if not 2 <= len(sys.argv) <= 3 or (len(sys.argv) == 3 and sys.argv[2] not in CASES):
        print(f"{__doc__}\nThe cases here:", *CASES, sep="\n  ", file=sys.stderr)
        return 2
    results = {run(Path(sys.argv[1]).resolve(), name) for name in sys.argv[2:] or CASES}
    return next((result for result in (1, SKIPPED) if result in results), 0)
