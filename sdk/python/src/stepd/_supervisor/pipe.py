"""What connects the supervisor and a step process: a socket, and a little shared memory."""

import asyncio
import contextlib
import marshal
import mmap
import socket
import struct
from collections.abc import Callable
from typing import Any

from .._worker_link import now, post

#: This environment variable gives a step process the descriptors of its socket and scoreboard.
DESCRIPTORS = "STEPD_STEP_PROCESS"
_LENGTH = struct.Struct("Q")
_READ_BYTES = 256 << 10
_CELLS = 1 << 14
SCOREBOARD_BYTES = 8 * (_CELLS + 1)


class Pipe:
    """Carries plain values in `marshal`'s format, so that a call's JSON is parsed only once.

    It is used in `loop`, and never blocks. Unlike a transport of asyncio, it can be read on demand.
    With a `lock`, any thread may send.
    """

    def __init__(self, end: socket.socket, loop: asyncio.AbstractEventLoop,
                 on_value: Callable[[Any], None], on_end: Callable[[], None],
                 lock: contextlib.AbstractContextManager[Any] = contextlib.nullcontext()) -> None:
        self._socket = end
        self._lock = lock
        self._loop = loop
        self._on_value = on_value
        self._on_end = on_end
        self._buffer = memoryview(bytearray(_READ_BYTES))
        self._received, self._unsent = bytearray(), bytearray()
        self._is_open = True
        end.setblocking(False)
        loop.add_reader(end.fileno(), self.read)

    def send(self, value: Any) -> None:
        data = marshal.dumps(value)
        with self._lock:
            if not self._is_open:
                return
            is_waiting = bool(self._unsent)
            self._unsent += _LENGTH.pack(len(data))
            self._unsent += data
            if not is_waiting and not self._write():
                post(self._loop, self._await_room)

    def read(self) -> bool:
        """Returns whether anything had arrived."""
        try:
            count = self._socket.recv_into(self._buffer)
        except BlockingIOError:
            return False
        except OSError:
            count = 0
        self._received += self._buffer[:count]
        while len(self._received) >= _LENGTH.size:
            end = _LENGTH.size + _LENGTH.unpack_from(self._received)[0]
            if len(self._received) < end:
                break
            value = marshal.loads(self._received[_LENGTH.size:end])
            del self._received[:end]
            self._on_value(value)
        if not count and self._is_open:
            self._on_end()
            self.close()
        return count > 0

    def close(self) -> None:
        with self._lock:
            if self._is_open:
                self._is_open = False
                self._loop.remove_reader(self._socket.fileno())
                self._loop.remove_writer(self._socket.fileno())
                self._socket.close()

    def _write(self) -> bool:
        """Returns whether nothing is left."""
        try:
            del self._unsent[:self._socket.send(self._unsent)]
        except BlockingIOError:
            pass
        except OSError:
            self._unsent.clear()  # `read` reports the end, after what the other side has sent.
        return not self._unsent

    def _await_room(self) -> None:
        if self._is_open:
            self._loop.add_writer(self._socket.fileno(), self._write_rest)

    def _write_rest(self) -> None:
        with self._lock:
            if self._write():
                self._loop.remove_writer(self._socket.fileno())


class Scoreboard:
    """What a step process records for its supervisor, which can read it after a freeze or crash.

    The process marks a call, and then begins it only if its `begin_by` has not passed. So a call
    that is unmarked after that time will never begin.
    """

    def __init__(self, descriptor: int) -> None:
        self._memory = mmap.mmap(descriptor, SCOREBOARD_BYTES)
        self._cells = memoryview(self._memory).cast("Q")

    def pulse(self) -> None:
        self._cells[_CELLS] = int(now() * 1000)

    def seconds_since_pulse(self) -> float:
        return now() - self._cells[_CELLS] / 1000

    def mark(self, call: int) -> None:
        if self._cells[call % _CELLS] < call:
            self._cells[call % _CELLS] = call

    def may_have_begun(self, call: int) -> bool:
        """Calls share cells, so only the answer False is certain."""
        return self._cells[call % _CELLS] >= call
