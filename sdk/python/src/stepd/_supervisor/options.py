"""The flags that only the supervisor has."""

import argparse
import re
from collections.abc import Mapping
from typing import Any, NamedTuple

PROCESSES_MAX = 256


class Options(NamedTuple):
    module: str
    processes: int = 1
    calls_max: int | None = None
    memory_bytes_max: int | None = None
    health: tuple[str, int] | None = None
    reload: bool = False
    raise_at_timeout: bool = False


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--processes", type=int, default=1, metavar="N",
                        help="step processes; one for each core if steps compute (default: 1)")
    parser.add_argument("--calls-max", type=int, metavar="N",
                        help="replace a step process after this many calls")
    parser.add_argument("--memory-max", metavar="SIZE",
                        help="replace a step process that has more after a call, such as 512MB")
    parser.add_argument("--raise-at-timeout", action="store_true",
                        help="raise Cancelled in a plain function at its timeout; needs "
                             "--concurrency 1")
    parser.add_argument("--health", metavar="HOST:PORT",
                        help="answer GET /live and GET /ready there, such as 0.0.0.0:8080")


def parse(module: str, flags: Mapping[str, Any]) -> Options:
    """Raises a ValueError that names the flag."""
    processes, calls_max = flags["processes"], flags["calls_max"]
    if not 1 <= processes <= PROCESSES_MAX:
        raise ValueError(f"--processes is {processes}: use an integer from 1 to {PROCESSES_MAX}")
    if calls_max is not None and calls_max < 1:
        raise ValueError(f"--calls-max is {calls_max}: use an integer from 1")
    return Options(module, processes, calls_max, _size(flags["memory_max"]),
                   _address(flags["health"]), flags["reload"], flags["raise_at_timeout"])


def _size(text: str | None) -> int | None:
    if text is None:
        return None
    parts = re.fullmatch(r"(\d{1,12}(?:\.\d+)?) ?([KMGT])I?B?", text.upper())
    if not parts or not (size := int(float(parts[1]) * 1024 ** ("KMGT".index(parts[2]) + 1))):
        raise ValueError(f"--memory-max is {text}: use a size with a unit, such as 512MB or 2GB")
    return size


def _address(text: str | None) -> tuple[str, int] | None:
    if text is None:
        return None
    parts = re.fullmatch(r"(\[[\da-fA-F:.]+\]|[\w-]+(?:\.[\w-]+)*|):(\d{1,5})", text)
    if not parts or not 0 < int(parts[2]) < 65536:
        raise ValueError(f"--health is {text}: use HOST:PORT, such as 0.0.0.0:8080")
    return parts[1].strip("[]"), int(parts[2])
