"""When a rollback may cancel the task of an `async` step that has a compensation.

A service goes on with a request after a hang-up, so the compensation could overtake it.
"""

import asyncio
from typing import Any

ROLLBACKS = ("abandon", "cancel", "turned_back")
ANSWER_WAIT_SECONDS_MAX = 30
BODY_SECONDS = 1  # After its answer, a step gets this long to read the response and return.
POLL_SECONDS = 0.05


def holds_running_task(coroutine: Any) -> bool:
    """Whether a step's variable has a task, which may send a request while the step sleeps."""
    frame = getattr(coroutine, "cr_frame", None)
    for value in frame.f_locals.values() if frame else ():
        # Unlike `isinstance`, `type` does not evaluate a lazy object.
        for each in tuple(value) if type(value) in (list, set, tuple) else (value,):
            if type(each) is asyncio.TaskGroup or type(each) is asyncio.Task and not each.done():
                return True
    return False


def may_await_answer(awaited: Any) -> bool:
    """`awaited` is what the step's own function awaits."""
    # Deeper in the stack, HTTP clients use events and queues to wait for their sockets.
    frame = getattr(awaited, "cr_frame", None)
    if frame and frame.f_globals.get("__name__") in ("asyncio.locks", "asyncio.queues"):
        return False
    while frame := getattr(awaited, "cr_frame", None):
        if frame.f_globals.get("__name__") == "asyncio.subprocess":
            return False
        if frame.f_code is getattr(asyncio.sleep, "__code__", None):
            return not frame.f_locals.get("delay")  # HTTP clients yield with `sleep(0)`.
        awaited = awaited.cr_await
    return True
