#!/usr/bin/env python3
"""What the daemon gets from whoever starts it: signals, descriptors, limits, variables, places."""

import contextlib
import json
import os
import resource
import signal
import sqlite3
import subprocess
import sys

from case import (
    case, children_of, main, require, require_in, require_sqlite, step, submit, wait_for,
    wait_for_state,
)
from daemon import Daemon, Unreachable
from stores import on_postgres


def start_prepared(daemon, prepare):
    """Starts it after `prepare` has run in its process."""
    def answers():
        with contextlib.suppress(Unreachable):
            return daemon.ask("GET", "/v1/status")[0] == 200
        return False

    daemon.launch(prepare)
    wait_for("it answers", answers)


def ignore(*signals):
    for number in signals:
        signal.signal(number, signal.SIG_IGN)


@case("signals that were ignored before the start and those that mean nothing do not end stepd")
def _(daemon):
    start_prepared(daemon, lambda: ignore(signal.SIGHUP, signal.SIGINT))

    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGUSR1, signal.SIGUSR2, signal.SIGALRM,
                   signal.SIGRTMIN + 3):
        daemon.signal(number)

    wait_for_state(daemon, submit(daemon, ("demo.noop",)), "succeeded")
    require(daemon.stop() == 0, "it did not end in good order")


@case("a hangup ends stepd in good order where nobody has had it ignored")
def _(daemon):
    daemon.start()
    daemon.signal(signal.SIGHUP)
    require(daemon.exit_code() == 0, "it did not end in good order")


@case("a start without standard streams writes nothing meant for people into its files")
def _(daemon):
    start_prepared(daemon, lambda: [os.close(stream) for stream in (0, 1, 2)])

    lock = (daemon.state / "stepd.lock").read_text(encoding="utf-8")
    require(lock == f"{daemon.process_id()}\n", f"the lock file holds {lock!r}")
    for stream in (0, 1, 2):
        link = os.readlink(f"/proc/{daemon.process_id()}/fd/{stream}")
        require(link == "/dev/null", f"descriptor {stream} is {link}")


def files_limit(process):
    return resource.prlimit(process, resource.RLIMIT_NOFILE)


@case("stepd may open as many files as it ever may and its plugins have the limit it was given")
def _(daemon):
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    start_prepared(daemon, lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (300, hard)))

    require(files_limit(daemon.process_id()) == (hard, hard), "its limit was not raised")
    limits = {files_limit(child) for child in children_of(daemon.process_id())}
    require(limits == {(300, hard)}, f"the limits of plugins are {limits}")
    require("open files may run out" not in daemon.last_words(), "it fears for its files")


@case("a hard limit that is too low for what stepd may open is told of")
def _(daemon):
    start_prepared(daemon, lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (400, 400)))
    require_in(["open files may run out", "may open 400 files", "LimitNOFILE"], daemon.last_words())


@case("plugins find the folder for their data where the unit says", plugins=("bank",))
def _(daemon):
    data = daemon.place / "data"
    start_prepared(daemon, lambda: os.environ.update(XDG_DATA_HOME=str(data), HOME="/proc"))
    job = submit(daemon, ("bank.open", {"account": "A-01", "cents": 1}))
    wait_for_state(daemon, job, "succeeded")
    require((data / "stepd-bank").is_dir(), "the ledger is not there")


def submit_noop(daemon):
    status, text = daemon.ask("POST", "/v1/jobs", json.dumps({"steps": [step("it", "demo.noop")]}))
    require(status == 201, text)
    return json.loads(text)["id"]


@case("D2: a plugin in the daemon's process that reads its files does not cost a job",
      plugins=("demo", "hash"), config='in_process = ["hash"]')
def _(daemon):
    require_sqlite("the SQLite file")
    daemon.start()
    state = daemon.state
    wait_for_state(daemon, submit(daemon, ("hash.tree", {"path": str(state)})), "succeeded")
    jobs = [submit_noop(daemon) for _ in range(20)]

    looked = "import sqlite3, sys; print(sqlite3.connect(sys.argv[1]).execute(" \
             "'SELECT count(*) FROM job').fetchone()[0])"
    subprocess.run([sys.executable, "-c", looked, state / "stepd.db"], check=True,
                   stdout=subprocess.DEVNULL)
    require((state / "stepd.db-wal").exists(), "the log was removed")
    jobs += [submit_noop(daemon) for _ in range(20)]
    daemon.kill()

    daemon.start()
    for job in jobs:
        wait_for_state(daemon, job, "succeeded")


def refused_alike(daemon, *arguments):
    """What the check and the start both say, which must be the same, of a start that fails."""
    said = []
    for check in ((), ("--check-config",)):
        ran = subprocess.run([*daemon.command, *arguments, *check], capture_output=True, text=True,
                             check=False, timeout=60)
        require(ran.returncode == 1, f"{check} ended with {ran.returncode}: {ran.stderr}")
        said.append(ran.stderr)
    require(said[0] == said[1], f"they say different things: {said}")
    return said[0]


@case("what keeps the daemon from starting is found by the check of its configuration")
def _(daemon):
    file = daemon.place / "file"
    file.write_text("no socket", encoding="utf-8")
    require_in("is no socket", refused_alike(daemon, "--listen", f"unix:{file}"))
    require_in("Not a directory", refused_alike(daemon, "--listen", f"unix:{file}/socket"))
    if on_postgres():
        return

    daemon.state.mkdir()
    with sqlite3.connect(daemon.state / "stepd.db") as other:
        other.execute("CREATE TABLE theirs (x)")
    other.close()
    require_in("another program's database", refused_alike(daemon))


@case("the check of a configuration passes while a daemon runs with it")
def _(daemon):
    daemon.start()
    again = Daemon(daemon.build, daemon.place, daemon.command[-2:], daemon.place / "plugins")
    checked = subprocess.run([*again.command, "--check-config"], capture_output=True, text=True,
                             check=False)
    require(checked.returncode == 0, checked.stderr)
    wait_for_state(daemon, submit(daemon, ("demo.noop",)), "succeeded")


if __name__ == "__main__":
    sys.exit(main())
