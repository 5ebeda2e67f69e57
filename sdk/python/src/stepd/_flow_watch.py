"""Finds the clocks and random numbers that a workflow function reads in the test kit (H6).

A replay alone would miss a coarse clock or an unlikely branch, and `datetime.now` cannot be
patched. So a profile function watches the calls of C functions instead.
"""

import datetime
import random
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

from ._flow_errors import WorkflowBug
from ._flow_libraries import library_of

_CLOCKS = {name + unit for name in ("time", "monotonic", "perf_counter", "clock_gettime")
           for unit in ("", "_ns")}
_CLOCK = "reads a clock", "flow.now()"
_CHANCE = "draws a random number", "flow.random() or flow.uuid()"
#: What these read does not reach the function.
_HARMLESS = ("logging", "importlib", "_frozen_importlib")
#: The default factories that these call are recorded, or only compared.
_RECORDING = ("keep_defaults", "_is_default", "_check_arguments", "_checked_arguments", "_output",
              "marked_exact", "_load_whole", "noted")


def _offence(function: Any) -> tuple[str, str] | None:
    owner, name = getattr(function, "__self__", None), getattr(function, "__name__", "")
    if name in _CLOCKS and owner is sys.modules["time"]:
        return _CLOCK
    if name in ("now", "utcnow", "today") and isinstance(owner, type):
        return _CLOCK if issubclass(owner, datetime.date) else None
    if name in ("urandom", "getrandom") or owner is getattr(random.random, "__self__"):
        return _CHANCE
    return None


def _place(frame: FrameType | None) -> str | None:
    """The innermost caller outside the standard library, unless the call is harmless."""
    if library_of(frame):
        return None
    place = None
    while frame and (package := frame.f_globals.get("__name__", "").partition(".")[0]) != "stepd":
        if package in _HARMLESS:
            return None
        if not place and package not in sys.stdlib_module_names:
            place = f"{frame.f_code.co_filename}:{frame.f_lineno}"
        frame = frame.f_back
    while frame and frame.f_globals.get("__package__") == "stepd":
        if frame.f_code.co_name in _RECORDING:
            return None
        frame = frame.f_back
    return place


@contextmanager
def watching(name: str) -> Iterator[None]:
    """Raises WorkflowBug at the end if this thread has read one. It yields to a profiler."""
    found: list[str] = []

    def watch(frame: FrameType, event: str, function: Any) -> None:
        if event == "c_call" and (offence := _offence(function)) and (place := _place(frame)):
            found.append(f"{name} {offence[0]} at {place}: use {offence[1]}, or do it in a step")

    if sys.getprofile():
        yield
        return
    sys.setprofile(watch)
    try:
        yield
    finally:
        sys.setprofile(None)
    if found:
        raise WorkflowBug(found[0])
