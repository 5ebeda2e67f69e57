"""Python steps that fork, use pools and run programs, with and without a supervisor."""

import contextlib
import os
import shutil
import signal
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from applications import HERE  # noqa: E402
from case import (  # noqa: E402
    case, children_of, lives, main, require, shown, submit, wait_for, wait_for_state, wait_for_step,
)
from supervised import Supervised  # noqa: E402


@contextlib.contextmanager
def working(daemon, command):
    daemon.start()
    with Supervised(daemon, "python") as test:
        shutil.copy(HERE / "python_forking_steps.py", test.folder / "forks.py")
        test.command = command
        test.start()
        yield test


def run_children(daemon, *methods):
    for each in [*(("forks.pool", {"method": method}) for method in methods),
                 ("forks.executor", {}), ("forks.locked", {}), ("forks.terminated", {}),
                 ("forks.program", {"command": "exit 9"})]:
        require(wait_for_state(daemon, submit(daemon, each), "succeeded")["output"] == 9, each)


@case("U5: supervised Python steps use child processes, and a stopped one awaits its thread", ())
def _(daemon):
    with working(daemon, "python3 -m stepd worker forks") as test:
        job = submit(daemon, ("forks.thread", {}))
        wait_for("the thread runs", (test.folder / "began").exists)
        daemon.stepctl("job", "cancel", job)
        wait_for("the coroutine has ended", (test.folder / "cancelled").exists)

        run_children(daemon, "fork", "spawn", "forkserver")

        require(shown(daemon, job)["steps"][0]["state"] == "stopping", shown(daemon, job))
        test.write("go", "")
        wait_for_state(daemon, job, "cancelled")

        done = wait_for_state(daemon, submit(daemon, ("forks.failing", {})), "compensated",
                              "failed")
        require(not lives(test.noted("it", "child")), "a program has outlived its failed call")
        require(done["error"]["code"] == "gave_up", done)


@case("U5: a Python worker without a supervisor forks, and kills its programs when it exits", ())
def _(daemon):
    with working(daemon, "env STOP_LIMIT=0.1 python3 forks.py") as test:
        run_children(daemon, "forkserver")
        command = "sleep 600 & echo it child $! >>notes; wait"
        job = submit(daemon, ("forks.program", {"command": command}))
        child = test.noted("it", "child")

        daemon.stepctl("job", "cancel", job)

        require(test.worker.wait(60) == 1, "the status does not ask for a restart")
        wait_for("the program has ended", lambda: not lives(child))


@case("U10: a timeout uses no attempt if another Python call has blocked the event loop", ())
def _(daemon):
    with working(daemon, "python3 -m stepd worker forks") as test:
        healthy = submit(daemon, ("forks.waiting", {}))
        wait_for("the call runs", (test.folder / "began").exists)
        blocking = submit(daemon, ("forks.blocking", {}))
        wait_for_step(daemon, healthy, "it", "stopping")
        wait_for_state(daemon, submit(daemon, ("forks.program", {"command": ":"})), "succeeded")

        test.write("go", "")

        for job in healthy, blocking:
            wait_for_state(daemon, job, "succeeded")


def is_armed(watcher):
    """The watcher sets its timer right after it has opened a pipe for the group."""
    folder = Path(f"/proc/{watcher}")
    return (folder / "fd/4").exists() and (folder / "stat").read_text("utf-8").split()[2] == "S"


@case("U6: programs end when all processes of a Python worker are killed or frozen together", (),
      'worker_lease = "8s"\nworker_outage = "6s"\n')
def _(daemon):
    daemon.start()
    for number in signal.SIGSTOP, signal.SIGKILL:
        with Supervised(daemon, "python") as test:
            test.start()
            test.submit("bad", "hang")
            child, process = test.noted("bad", "child"), test.noted("bad", "began")
            test.stepctl("pause", "bad")
            watcher, = set(children_of(test.worker.pid)) - {process}
            wait_for("the watcher is armed", lambda: is_armed(watcher))

            try:
                for each in process, test.worker.pid, watcher:
                    os.kill(each, signal.SIGSTOP)
                for each in process, test.worker.pid, watcher:
                    os.kill(each, number)

                wait_for("the program has ended", lambda: not lives(child), 8 + 3)
            finally:
                test.worker.kill()
                test.worker.wait(60)


if __name__ == "__main__":
    sys.exit(main())
