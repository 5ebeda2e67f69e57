"""What the system says about processes. Only Linux lists them; elsewhere the list is empty."""

import contextlib
import os
import signal
import sys
from pathlib import Path
from typing import NamedTuple


class Entry(NamedTuple):
    id: int
    parent: int
    group: int
    #: In seconds since the boot.
    started: float


def living_processes() -> list[Entry]:
    """It leaves out zombies, which a container without an init process never reaps."""
    if not os.path.exists("/proc/self/stat"):
        return []
    entries = []
    ticks = os.sysconf("SC_CLK_TCK")
    for name in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError, IndexError):  # The process has just ended.
            fields = Path(f"/proc/{name}/stat").read_bytes().rpartition(b")")[2].split()
            state, parent, group, threads, started = (fields[each] for each in (0, 1, 2, 17, 19))
            if state != b"Z" or int(threads) > 1:
                entries.append(Entry(int(name), int(parent), int(group), int(started) / ticks))
    return entries


def handles_signal(number: int) -> bool:
    """Whether this process catches or ignores it. Only Linux reveals a handler of C code."""
    with contextlib.suppress(OSError, IndexError):
        caught = Path("/proc/self/status").read_bytes().partition(b"SigCgt:")[2].split()[0]
        if int(caught, 16) >> (number - 1) & 1:
            return True
    return signal.getsignal(number) != signal.SIG_DFL


def resident_bytes() -> int:
    """This process's memory; its peak, where the system does not tell the present size."""
    import resource  # Windows lacks this module, but has no supervisor that would ask.

    try:
        return int(Path("/proc/self/statm").read_bytes().split()[1]) * resource.getpagesize()
    except OSError:
        unit = 1 if sys.platform == "darwin" else 1024
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * unit
