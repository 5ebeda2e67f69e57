"""Finds where a call is at its timeout, and raises an exception there for `--raise-at-timeout`."""

import signal
import sys
import threading
import traceback
from collections.abc import Callable
from typing import Any

from ._steps_call import Cancelled, Channel

TIMEOUTS = "timed_out", "silent"
_STACK_CHARACTERS_MAX = 6000


def stack_of(thread: int, coroutine: Any) -> str:
    """The frames of a coroutine that awaits something, or else of the thread, without stepd's."""
    frames = []
    while (frame := getattr(coroutine, "cr_frame", None)) and not coroutine.cr_running:
        frames.append((frame, frame.f_lineno))
        coroutine = coroutine.cr_await
    if not frames and (frame := sys._current_frames().get(thread)):
        frames = list(traceback.walk_stack(frame))[::-1]
    stack = traceback.StackSummary.extract(
        each for each in frames
        if str(each[0].f_globals.get("__package__")).partition(".")[0] != __package__)
    return "".join(stack.format())[-_STACK_CHARACTERS_MAX:].rstrip()


class TimeoutRaiser:
    """Raises Cancelled once in the main thread's function. Only `signal` is for other threads."""

    def __init__(self) -> None:
        self._call: Channel | None = None
        self._thread = threading.get_ident()
        # Applications have their own uses for SIGALRM, SIGUSR1 and SIGUSR2.
        signal.signal(signal.SIGVTALRM, self._raise_if_timed_out)

    def run(self, call: Channel, function: Callable[[], Any]) -> Any:
        try:
            self._call = call
            self._raise_if_timed_out()
            return function()
        finally:
            self._call = None

    def signal(self) -> None:
        signal.pthread_kill(self._thread, signal.SIGVTALRM)

    def _raise_if_timed_out(self, *_: object) -> None:
        # A function that has noticed the stop by itself is cleaning up already.
        if (self._call and (reason := self._call.stop_reason or "") in TIMEOUTS
                and not isinstance(sys.exc_info()[1], Cancelled)):
            self._call = None
            raise Cancelled(reason)
