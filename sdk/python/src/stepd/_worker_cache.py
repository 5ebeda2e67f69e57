"""The blocked workflow functions that a worker keeps between their turns (H2)."""

import gc
import itertools
import secrets
import threading
from collections import OrderedDict

from ._flow_replay import Replay
from ._transport import Json

_BYTES_MAX = 128 << 20


def _share_of(replay: Replay) -> int:
    """One function with a very long history leaves room for small ones, so none displaces it."""
    return min(replay.data_bytes, _BYTES_MAX * 3 // 4)


class FunctionCache:
    """Thread-safe. It drops the function that has been blocked longest."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._prefix = secrets.token_urlsafe(12)
        self._lock = threading.Lock()  # guards the members below
        self._serials = itertools.count()
        #: It has the answer's `cache` and the function, by the step's idempotency key.
        self._blocked: OrderedDict[str, tuple[str, Replay]] = OrderedDict()
        self._bytes = self._closed_bytes = 0

    def take(self, request: Json) -> Replay | None:
        """Removes and returns the function that gave the last recorded answer of this step."""
        turn = request["workflow"]
        name, replay = self._remove(request.get("idempotency_key", ""))
        if replay is None or (name == turn.get("cache") and replay.sent == turn["operations"]):
            return replay
        self.close(replay)
        return None

    def forget(self, key: str) -> None:
        """Frees the function with this idempotency key, which has ended."""
        if replay := self._remove(key)[1]:
            self.close(replay)

    def _remove(self, key: str) -> tuple[str, Replay | None]:
        with self._lock:
            if not (entry := self._blocked.pop(key, None)):
                return "", None
            self._bytes -= _share_of(entry[1])
            return entry

    def put(self, replay: Replay) -> str:
        """Returns the answer's `cache`, which no other answer of any worker has."""
        with self._lock:
            name = f"{self._prefix}{next(self._serials)}"
            other = self._blocked.pop(replay.call.idempotency_key, None)
            self._blocked[replay.call.idempotency_key] = name, replay
            self._bytes += _share_of(replay) - (_share_of(other[1]) if other else 0)
            is_full = len(self._blocked) > self._size or self._bytes > _BYTES_MAX
        if other:
            self.close(other[1])
        if is_full:
            self.shrink(self._size)
        return name

    def shrink(self, size: int) -> None:
        dropped = []
        with self._lock:
            while len(self._blocked) > size or self._bytes > _BYTES_MAX:
                dropped.append(replay := self._blocked.popitem(last=False)[1][1])
                self._bytes -= _share_of(replay)
        for replay in dropped:
            self.close(replay)

    def close(self, replay: Replay) -> None:
        """A run may have cycles, and Python collects those by their count, not their size."""
        replay.close()
        with self._lock:
            self._closed_bytes += replay.data_bytes
            if self._closed_bytes <= _BYTES_MAX // 2:
                return
            self._closed_bytes = 0
        gc.collect()
