"""Tells the callbacks that a workflow function has added from those of asyncio and stepd."""

import asyncio
import functools
from types import FunctionType
from typing import Any

LIBRARIES = {"asyncio.tasks", "asyncio.taskgroups",
             *(f"{__package__}.{name}" for name in ("_flow", "_flow_loop", "_flow_races"))}


def module_of(callback: Any) -> str | None:
    return getattr(callback.func if type(callback) is functools.partial else callback,
                   "__module__", None)


def owner_of(callback: Any) -> Any:
    """An object of the program may raise anything when it is asked for an attribute."""
    try:
        return getattr(callback, "__self__", None)
    except Exception:
        return None


def is_program_callback(callback: Any) -> bool:
    """This is false for the callbacks of asyncio and stepd, and for one that resumes a task."""
    if type(callback) is FunctionType:
        return callback.__module__ not in LIBRARIES
    owner = owner_of(callback)
    return not (isinstance(owner, asyncio.Task) and hasattr(owner, "first_run")
                or module_of(callback) in LIBRARIES)
