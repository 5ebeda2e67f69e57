"""Waits until the processes of a test have nothing to do, however loaded the machine is."""

import contextlib
import os
import threading

from rig import Trouble, wait_for


def _read(path):
    with open(path, "rb", buffering=0) as file:
        return file.read(4096)


def _is_busy(process):
    """Whether a thread of the process or its descendants, other than the caller, can run."""
    try:
        tasks = [f"/proc/{process}/task/{thread}" for thread in os.listdir(f"/proc/{process}/task")]
        caller = f"/{threading.get_native_id()}"
        return any((_read(f"{task}/stat").rpartition(b")")[2][1:2] in b"RD"
                    and not task.endswith(caller))
                   or any(_is_busy(int(child)) for child in _read(f"{task}/children").split())
                   for task in tasks)
    except OSError:  # A thread has just ended.
        return True


def wait_until_idle():
    """This is a heuristic: it may return early, and does so after two seconds."""
    looks = []

    def was_idle_twice():
        looks.append(_is_busy(os.getpid()))
        return looks[-2:] == [False, False]

    with contextlib.suppress(Trouble):
        wait_for("all processes are idle", was_idle_twice, patience=2, interval=0.01)
