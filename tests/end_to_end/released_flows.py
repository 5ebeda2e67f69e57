"""Finishes the jobs that tests/released/upgrade/make_flows has left under way.

make_flows runs the same functions with the release itself, and records their results for the tests.
"""

import json
import platform
import subprocess
import tarfile
from pathlib import Path

from case import SETTLED, Skip, require, require_in, run_stepd, wait_for, wait_for_state

TREE = Path(__file__).resolve().parents[2]
ARCHIVES = TREE / "tests/released/upgrade"
PLUGINS = ("wait",)
CONFIG = """workers = 32
[retention]
succeeded = "36500d"
events = "36500d"
keys = "36500d"
messages = "36500d"
[plugin.ledger]
file = "PLACE/ledger"
"""


def unpack(archive, place, folder="."):
    """Writes the files below a folder of the archive to `place`."""
    if platform.machine() != "x86_64":
        raise Skip("the released plugins are built for x86_64")
    with tarfile.open(archive) as opened:
        for member in filter(tarfile.TarInfo.isfile, opened):
            if Path(member.name).is_relative_to(folder):
                file = place / Path(member.name).relative_to(folder)
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_bytes(opened.extractfile(member).read())


def unpack_sources(commit, place):
    """Returns a new folder with the release's packages, manual and tests, from git history."""
    tree = place / commit
    export(commit, tree, "README.md", "docs", "sdk", "tests", "tools", ":!tests/abi",
           ":!tests/released")
    return tree


def export(commit: str, folder: Path, *paths: str) -> None:
    archive = subprocess.run(["git", "-C", TREE, "archive", commit, *paths], capture_output=True,
                             check=False)
    require(archive.returncode == 0, f"this needs git history: {archive.stderr.decode()}")
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-xC", folder], input=archive.stdout, check=True)


def calls_in(daemon):
    """The ledger's calls as [phase, key, arguments], in order, by the first word of their notes."""
    calls = {}
    file = daemon.place / "ledger"
    # Another job may be writing the last line.
    for line in file.read_bytes().split(b"\n")[:-1] if file.exists() else ():
        phase, key, text = line.decode().split(" ", 2)
        args = json.loads(text)
        calls.setdefault(args["note"].split()[0], []).append([phase, key, args])
    return calls


def seen_keys(daemon, count):
    """The idempotency keys of the witness saga's deliveries, once there are `count`."""
    def keys():
        messages = daemon.get("/v1/messages?type=witness.seen")["messages"]
        return len(messages) == count and sorted(each["correlation"] for each in messages)

    return wait_for(f"{count} deliveries to the witness", keys)


def outcome_of(daemon, job):
    done = wait_for_state(daemon, job, "parked", *SETTLED)
    require(done["state"] != "parked", f"a job is parked: {json.dumps(done)}")
    return {"state": done["state"], "output": done["output"],
            "steps": {each["id"]: each["state"] for each in done["steps"]}}


def start_restored(daemon, server):
    """Starts the daemon on the unpacked store. `server` is a PostgreSQL, or None for SQLite."""
    if server:
        server.sql((daemon.place / "dump.sql").read_text("utf-8"), role="stepd")
        daemon.command += ["--store", server.url, "--host-name", "restored"]
    moved = run_stepd(daemon, "--moved")
    require(moved.returncode == 0, moved.stderr)
    daemon.start()


def finish(daemon, server=None):
    """Starts the daemon on the unpacked store, and returns what each job does from then on."""
    start_restored(daemon, server)
    jobs = json.loads((daemon.place / "jobs.json").read_text("utf-8"))
    daemon.stepctl("job", "resume", jobs.pop("witness"))
    daemon.stepctl("job", "resume", jobs["paused"])
    daemon.stepctl("job", "cancel", jobs["cancelled"])
    jobs["undo"] = daemon.stepctl("-q", "job", "undo", jobs.pop("settled")).stdout.strip()
    for key in ("until 1", "until 2", "catch", "fails", "paused 1", "paused 2"):
        daemon.stepctl("event", "send", key, "--data", '"late"')
    outcomes = {name: outcome_of(daemon, job) for name, job in jobs.items()}
    return {"outcomes": outcomes, "calls": calls_in(daemon), "saga": seen_keys(daemon, 3)}


def require_way_back(daemon):
    """A program of a release uses no new feature, so the previous release can read its records."""
    ended = run_stepd(daemon, "--downgrade", "--dry-run")
    require(ended.returncode == 0, ended.stdout + ended.stderr)
    require_in("stepd 1.4 can read all definitions and jobs", ended.stdout)


def require_same_end(daemon, commit, server=None):
    """The jobs end as with the release, after the same calls with the same idempotency keys."""
    unpack(ARCHIVES / f"{commit}-flows.tar.xz", daemon.place, "postgres" if server else "sqlite")
    told = json.loads((daemon.place / "told.json").read_text("utf-8"))

    now = finish(daemon, server)

    require(now["saga"] == told["saga"], f"the saga's keys are {now['saga']}, not {told['saga']}")
    require_same_jobs(now, told)
    require_way_back(daemon)


def require_same_jobs(now, told):
    for part in ("outcomes", "calls"):
        for name in sorted(told[part].keys() | now[part].keys()):
            was, found = told[part].get(name), now[part].get(name)
            require(found == was, f"the {part} of {name} are\n{found}, not\n{was}")
