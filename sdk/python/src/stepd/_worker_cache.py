"""The blocked workflow functions that a worker keeps between their turns (H2)."""

import gc
import itertools
import secrets
import threading
from collections import OrderedDict

from ._flow_replay import Replay
from ._transport import Json

_BYTES_MAX = 128 << 20


class FunctionCache:
    """Thread-safe. It drops the function that has been blocked longest."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._prefix = secrets.token_urlsafe(12)
        self._lock = threading.Lock()  # guards the members below
        self._serials = itertools.count()
        self._blocked: OrderedDict[str, Replay] = OrderedDict()
        self._bytes = self._closed_bytes = 0

    def take(self, request: Json) -> Replay | None:
        """Removes and returns the function that gave the last recorded answer of this step."""
        turn = request["workflow"]
        with self._lock:
            replay = self._blocked.get(turn.get("cache"))
            # A copy of the step, as in a rerun, could have a copy of its checkpoint.
            if (replay is None or replay.sent != turn["operations"]
                    or replay.call.idempotency_key != request.get("idempotency_key", "")):
                return None
            self._bytes -= replay.data_bytes
            return self._blocked.pop(turn["cache"])

    def put(self, replay: Replay) -> str:
        """Returns the answer's `cache`, which no other answer of any worker has."""
        with self._lock:
            name = f"{self._prefix}{next(self._serials)}"
            self._blocked[name] = replay
            self._bytes += replay.data_bytes
            is_full = len(self._blocked) > self._size or self._bytes > _BYTES_MAX
        if is_full:
            self.shrink(self._size)
        return name

    def shrink(self, size: int) -> None:
        dropped = []
        with self._lock:
            while len(self._blocked) > (min(size, 1) if self._bytes > _BYTES_MAX else size):
                dropped.append(replay := self._blocked.popitem(last=False)[1])
                self._bytes -= replay.data_bytes
        for replay in dropped:
            self.close(replay)

    def close(self, replay: Replay) -> None:
        """A run has reference cycles, and Python collects those by their count, not their size."""
        replay.close()
        with self._lock:
            self._closed_bytes += replay.data_bytes
            if self._closed_bytes <= _BYTES_MAX // 2:
                return
            self._closed_bytes = 0
        gc.collect()
