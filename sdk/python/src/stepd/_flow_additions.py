"""What a function adds to its answers beside operations, such as values, replies and commits."""

import hashlib
import itertools
import re
import sys
from collections.abc import Callable
from typing import Any

from ._flow_arguments import canonical
from ._flow_fit import sort_sets
from ._transport import Json
from ._values import literal

_NAME_BYTES_MAX = 200
_VALUE_BYTES_MAX = 64 << 10
_VALUES_BYTES_MAX = 256 << 10
_REPLY_BYTES_MAX = 1 << 20
_REPLIES_MAX = _SENDS_MAX = 1000
_DEFERS_MAX = 100
_DEFERS_BYTES_MAX = 1 << 20
_REPLY_FIELDS = "replies", "error_replies"
_CONTROL = re.compile(r"[\x00-\x1f\x7f\ud800-\udfff]")


def _data_and_size(value: Any, bytes_max: int) -> tuple[Any, int]:
    try:
        size = len(canonical(data := literal(value)))
    except ValueError as error:
        raise ValueError(f"the value is not JSON ({str(error).strip()}): pass JSON data, a "
                         "dataclass or a model") from None
    if size > bytes_max:
        raise ValueError(f"the value has {size} bytes, but the limit is {bytes_max}: "
                         "store it elsewhere, and set a reference")
    return data, size


def reply_data(id: object, value: Any) -> Any:
    """Returns the JSON of a reply, which is the same in each process. Raises ValueError."""
    if not isinstance(id, str) or not id or _CONTROL.search(id):
        raise ValueError(f"{ascii(id)[:60]} is not an event: pass what flow.event has returned, or "
                         "its id")
    sort_sets(value, data := _data_and_size(value, _REPLY_BYTES_MAX)[0])
    return data


class Additions:
    """Those of one run. The methods raise ValueError for a bug of the function."""

    #: Only a method has these: its sends, and a function that returns the state to store.
    sends: list[Json]
    new_state: Callable[[], Json] | None = None
    #: This is the state at the last `flow.clear_state`.
    cleared_state: Json | None = None

    def __init__(self) -> None:
        #: The fields for the next answer.
        self.pending: Json = {}
        self._sizes: dict[str, int] = {}
        self._values_bytes = self._defers_bytes = 0
        self.defers: list[Json] = []
        #: It covers the deferred steps and the arguments of the operations that have an id. With
        #: it, stepd tells a reverted patch from a dropped one.
        self.checksum = 0
        #: The arguments of `continue_as_new`, once the function has called it.
        self.successor: Json | None = None
        self._committed_replies = 0

    def add_to_checksum(self, name: str, args: bytes) -> None:
        digest = hashlib.sha256(name.encode() + args).digest()
        self.checksum = (self.checksum + int.from_bytes(digest[:4], "big")) % 2**32

    def set(self, name: str, value: Any, *, in_instance: bool) -> None:
        """In an instance, stepd removes a value that is too large, with a notice."""
        if (not isinstance(name, str) or _CONTROL.search(name)
                or not 0 < len(name.encode()) <= _NAME_BYTES_MAX):
            raise ValueError(f"the name is invalid: pass a string of 1 to {_NAME_BYTES_MAX} bytes "
                             "without control characters")
        data, size = _data_and_size(value, sys.maxsize if in_instance else _VALUE_BYTES_MAX)
        size = size + len(name.encode()) if size <= _VALUE_BYTES_MAX else 0
        self._values_bytes += size - self._sizes.get(name, 0)
        self._sizes[name] = size
        if self._values_bytes > _VALUES_BYTES_MAX:
            raise ValueError(f"the function's values have over {_VALUES_BYTES_MAX} bytes: reuse "
                             "names, or remove old ones with flow.unset")
        self.pending.setdefault("values", {})[name] = data

    def unset(self, name: str) -> None:
        self._values_bytes -= self._sizes.pop(name, 0)
        self.pending.get("values", {}).pop(name, None)
        self.pending.setdefault("unset", []).append(name)

    def commit(self, results: int) -> None:
        self.pending["commit"] = results
        self._committed_replies = len(self.pending.get("replies", ()))

    def take(self, *, has_failed: bool) -> Json:
        """Returns the fields for an answer. A failure drops the replies after the last commit."""
        fields, self.pending = self.pending, {}
        if has_failed and (replies := fields.pop("replies", None)) and self._committed_replies:
            fields["replies"] = dict(itertools.islice(replies.items(), self._committed_replies))
        self._committed_replies = 0
        return fields

    def send(self, fields: Json) -> None:
        if len(self.sends) == _SENDS_MAX:
            raise ValueError(f"one request has over {_SENDS_MAX} sends: send the rest in a further "
                             "request")
        self.sends.append(literal(fields))

    def refuse(self, ids: list[str], code: str, message: str) -> None:
        """Gives these events an error reply, as far as the turn has room."""
        room = _REPLIES_MAX - sum(len(self.pending.get(name, ())) for name in _REPLY_FIELDS)
        for id in ids[:room]:
            self.reply(id, {"code": code, "message": message}, "error_replies")

    def reply(self, id: str, data: Any, field: str) -> None:
        earlier = [self.pending.get(name, ()) for name in _REPLY_FIELDS]
        if any(id in each for each in earlier):
            return
        is_full = sum(map(len, earlier)) == _REPLIES_MAX
        self.pending.setdefault(field, {})[id] = data
        if is_full:
            raise ValueError(f"one turn has over {_REPLIES_MAX} replies: await an operation "
                             "between them")

    def defer(self, request: Json, args: bytes, id: str | None) -> None:
        names, prefix = [each["name"] for each in self.defers], request["step"] + "#"
        if id in names:
            raise ValueError(f"two deferred steps have the id {id}: give each its own, or none")
        request["name"] = id or f"{prefix}{sum(name.startswith(prefix) for name in names) + 1}"
        self._defers_bytes += len(canonical(request)) + 1
        if len(names) == _DEFERS_MAX or self._defers_bytes >= _DEFERS_BYTES_MAX:
            raise ValueError(f"{request['name']} exceeds the limit of {_DEFERS_MAX} deferred steps "
                             "and 1 MiB: defer it in a sub-workflow")
        self.pending["defer"] = self.defers = [*self.defers, request]
        self.add_to_checksum(prefix + request["name"], args)
