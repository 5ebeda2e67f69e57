"""What outlives a broken connection: the leases of calls, and the messages that stepd may lack."""

import re
from collections import deque
from collections.abc import Collection, Container, Iterable
from dataclasses import dataclass, field
from typing import Protocol

from ._transport import Json
from ._worker_call import RESULT
from ._worker_link import EndedCall, now
from ._worker_socket import FRAGMENT

#: Every line about a call begins like this, so the rest need not be parsed.
HEAD = re.compile(rb'\{"type":"(\w+)","call":(\d+)')
_TICKETS_MAX = 50_000
_WHOLE_BYTES_MAX = 1 << 20


class OpenCall(Protocol):
    """A call that has no result yet."""

    number: int
    request: Json
    arrived: float
    is_turn: bool
    #: The lines of its unanswered asks, by number.
    asks: dict[int, bytes] | None


@dataclass
class Session:
    id: str
    lease: float
    #: When the last answered ping or hello was sent.
    renewed: float = 0
    received: int = 0
    acknowledged: int = 0
    unacknowledged: list[bytes] = field(default_factory=list)
    #: So many of the session's messages need not be sent on the present socket any more.
    sent: int = 0
    #: The latest calls, whose results stepd may lack.
    ended: deque[EndedCall] = field(default_factory=lambda: deque(maxlen=_TICKETS_MAX))
    #: The calls of earlier sessions that stepd has not adopted, each with its `kill_time`.
    disowned: dict[int, float] = field(default_factory=dict)
    #: It cannot be resumed, and is kept only until its calls have ended.
    is_over: bool = False
    #: The fragments of stepd's next message so far.
    incomplete: bytearray = field(default_factory=bytearray)

    def acknowledge(self, count: int) -> None:
        if count > self.acknowledged:
            del self.unacknowledged[:count - self.acknowledged]
            self.acknowledged = count
        for _ in range(len(self.ended) - len(self.unacknowledged)):
            self.ended.popleft()

    def take_unsent(self) -> list[bytes]:
        """A large result is only announced, and stepd fetches it in fragments."""
        lines = self.unacknowledged[max(self.sent - self.acknowledged, 0):]
        self.sent = self.acknowledged + len(self.unacknowledged)
        return [line if len(line) <= _WHOLE_BYTES_MAX or not line.startswith(RESULT)
                else b'{"type":"large_result","call":%d,"bytes":%d}'
                % (call_in(line) or 0, len(line)) for line in lines]

    def fragment(self, call: int, begin: int, end: int) -> bytes:
        """Returns the frame with these bytes of a result, and the rest of the last character."""
        head = b'%b,"call":%d,' % (RESULT, call)
        line = next(each for each in self.unacknowledged if each.startswith(head))
        while end < len(line) and line[end] & 0xc0 == 0x80:
            end += 1
        return b'%b"from":%d,"bytes":%d}\n%b' % (FRAGMENT, begin, len(line), line[begin:end])

    def has_results(self) -> bool:
        return any(line.startswith(RESULT) for line in self.unacknowledged)

    def ended_among(self, numbers: Container[int | None]) -> deque[EndedCall]:
        return deque((each for each in self.ended if each[0] in numbers), _TICKETS_MAX)

    def kill_time(self, call: OpenCall | None = None) -> float:
        """When the call must be gone (U15). The default is the earliest time for a new call."""
        if call and call.number in self.disowned:
            return self.disowned[call.number]
        own: float = call.request.get("lease_ms", 0) / 1000 if call else 0
        return self.renewed + max(own, self.lease) - self.lease / 4

    def must_stop(self, call: OpenCall) -> bool:
        return (self.is_over or call.number in self.disowned
                or now() >= self.kill_time(call) - self.lease / 4)

    def fields_to_resume(self, calls: Iterable[OpenCall]) -> Json:
        """These fields of `hello` also let a restarted stepd adopt the calls (U12)."""
        unconfirmed = {call_in(line) for line in self.unacknowledged if line.startswith(RESULT)}
        named = list(self.ended_among(unconfirmed))
        named += [(call.number, call.request.get("ticket"), now() - call.arrived)
                  for call in calls if call.number not in self.disowned]
        return {"session": self.id, "received": self.received,
                "calls": [{"call": number, "ticket": ticket, "elapsed_ms": round(seconds * 1000)}
                          for number, ticket, seconds in named[-_TICKETS_MAX:] if ticket]}

    def take_over(self, old: "Session", adopted: set[int], calls: Collection[OpenCall]) -> None:
        """Repeats the messages about the adopted calls, and disowns the other calls."""
        lines = [line for line in old.unacknowledged if call_in(line) in adopted]
        repeated = set(lines)
        asks = [line for call in calls if call.number in adopted
                for line in (call.asks or {}).values() if line not in repeated]
        self.unacknowledged = asks + lines
        self.ended = old.ended_among(adopted)
        self.disowned = {call.number: old.kill_time(call) for call in calls
                         if call.number not in adopted}


def call_in(line: bytes) -> int | None:
    head = HEAD.match(line)
    return int(head[2]) if head else None
