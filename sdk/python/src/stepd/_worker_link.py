"""What the threads of a worker's steps share with the thread of its connection."""

import asyncio
import contextlib
import functools
import os
import threading
import time
import weakref
from collections.abc import Callable
from typing import Any

from ._values import Encoder
from ._worker_socket import FRAME_BYTES_MAX

now: Callable[[], float] = time.monotonic
if hasattr(time, "clock_gettime"):  # The lease must also run while the machine is suspended.
    now = functools.partial(time.clock_gettime,
                            getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))

#: The fields of `welcome` that a Link keeps.
LIMITS = "frame_bytes_max", "message_bytes_max", "output_bytes_max", "checkpoint_bytes_max"
_LOG_BYTES_PER_PING = 512 << 10
_CHUNK_BYTES_PER_PING = 8 << 20
#: The number, ticket and seconds of a call.
EndedCall = tuple[int, str | None, float]
_BATCH_SECONDS = 0.001
_ENCODER = Encoder(ensure_ascii=False, separators=(",", ":"))


def encode(value: Any, what: str, bytes_max: int = FRAME_BYTES_MAX) -> bytes:
    """Raises a ValueError that names `what`."""
    try:
        text = b"null" if value is None else _ENCODER.encode(value).encode()
    except Exception as error:  # A model's own serializer may raise anything.
        raise ValueError(f"{what} is not JSON: {error}") from None
    if len(text) > bytes_max:
        raise ValueError(f"{what} has {len(text)} bytes, but the limit is {bytes_max}: store it "
                         "elsewhere, and pass a reference")
    return text


def post(loop: asyncio.AbstractEventLoop, function: Callable[..., object], *arguments: Any) -> None:
    """Runs the function in the loop, unless that has been closed."""
    with contextlib.suppress(RuntimeError):
        loop.call_soon_threadsafe(function, *arguments)


class Link:
    """The messages that wait to be sent, and the session's limits. Thread-safe.

    `flush` runs in `loop`, once for all messages that were added since it last called `take`.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, flush: Callable[[], None]) -> None:
        self.loop = loop
        self._flush = flush
        self.frame_bytes_max = self.message_bytes_max = FRAME_BYTES_MAX
        self.output_bytes_max = self.checkpoint_bytes_max = FRAME_BYTES_MAX
        #: No call starts after this time, which is half of the current session's lease.
        self.leased_until = 0.0
        #: It guards the members below and the state of all calls. A finalizer may log under it.
        self.lock = threading.RLock()
        self.lines: list[bytes] = []
        #: The calls whose results are in `lines`.
        self.ended: list[EndedCall] = []
        self.log_bytes_left = self.chunk_bytes_left = 0
        self._is_woken = self._is_timed = False
        #: This is the copy in a child that a step has forked. It sends nothing.
        self.is_forked = False
        self.is_supervised = False
        _links.add(self)

    def renew_allowances(self) -> None:
        """They bound what piles up while stepd does not answer. It needs the lock."""
        self.log_bytes_left, self.chunk_bytes_left = _LOG_BYTES_PER_PING, _CHUNK_BYTES_PER_PING

    def wake(self) -> None:
        """Has the messages sent at once."""
        if not self._is_woken:
            self._is_woken = True
            post(self.loop, self._flush)

    def send_here(self) -> None:
        """Does as `wake`, but in a step process the caller's thread runs `flush` itself."""
        if self.is_supervised and not self._is_woken:
            self._flush()
        else:
            self.wake()

    def wake_soon(self) -> None:
        """Has the messages sent in a millisecond, together with those that follow."""
        if not self._is_woken and not self._is_timed:
            self._is_timed = True
            post(self.loop, self.loop.call_later, _BATCH_SECONDS, self._flush)

    def take(self) -> list[bytes]:
        with self.lock:
            self._is_woken = self._is_timed = False
            lines, self.lines = self.lines, []
        return lines


def _detach_links() -> None:
    """A lock that another thread held at the fork would never be released in the child."""
    for link in _links:
        link.lock = threading.RLock()
        link.is_forked = link._is_woken = True


_links: weakref.WeakSet[Link] = weakref.WeakSet()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_detach_links)
