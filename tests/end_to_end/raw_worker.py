"""A scripted worker that speaks docs/reference/worker-protocol.md without an SDK.

    worker = RawWorker(daemon.socket, {"shop.total": {}})
    worker.join()
    call = worker.take("call")
    worker.answer(call, output=1200)

It pings by itself while `pings` is true. It sends nothing else unless the test says so.
"""

import base64
import contextlib
import json
import os
import socket
import struct
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

from case import OutOfTime, require_in_time

Message = dict[str, Any]
PATIENCE = 60
UNCOUNTED = {"hello", "welcome", "error", "ping", "pong", "bye", "fetch", "fragment"}
TEXT, CLOSE = 1, 8


class Refused(Exception):
    """The daemon has answered the upgrade with an HTTP error."""

    def __init__(self, status: int, body: str) -> None:
        super().__init__(f"{status}: {body}")
        self.status = status
        self.body = body


class WebSocket:
    """A connection to a Unix socket, or to a port of 127.0.0.1."""

    def __init__(self, address: Path | int, token: str | None = None) -> None:
        is_port = isinstance(address, int)
        self.socket = socket.socket(socket.AF_INET if is_port else socket.AF_UNIX)
        self.socket.settimeout(PATIENCE)
        self.socket.connect(("127.0.0.1", address) if is_port else str(address))
        host = f"localhost:{address}" if is_port else "localhost"
        head = ["GET /v1/workers:connect HTTP/1.1", f"Host: {host}", "Connection: Upgrade",
                "Upgrade: websocket", "Sec-WebSocket-Version: 13",
                f"Sec-WebSocket-Key: {base64.b64encode(os.urandom(16)).decode()}"]
        head += [f"Authorization: Bearer {token}"] if token else []
        self.socket.sendall("\r\n".join([*head, "", ""]).encode())
        self._input = self.socket.makefile("rb")
        status, length = int(self._input.readline().split()[1]), 0
        while line := self._input.readline().strip().lower():
            if line.startswith(b"content-length:"):
                length = int(line.split(b":")[1])
        if status != 101:
            raise Refused(status, self._input.read(length).decode())
        self.socket.settimeout(None)

    def send(self, payload: bytes, opcode: int = TEXT) -> None:
        """Sends one frame. Its mask is zero, which leaves the payload as it is."""
        if len(payload) < 126:
            length = struct.pack("!B", 0x80 | len(payload))
        elif len(payload) < 1 << 16:
            length = struct.pack("!BH", 0x80 | 126, len(payload))
        else:
            length = struct.pack("!BQ", 0x80 | 127, len(payload))
        self.socket.sendall(bytes([0x80 | opcode]) + length + bytes(4) + payload)

    def receive(self) -> bytes | None:
        """The next text frame, or None at the end of the connection."""
        with contextlib.suppress(OSError, struct.error):
            while True:
                first, length = struct.unpack("!BB", self._input.read(2))
                if length >= 126:
                    length = int.from_bytes(self._input.read(2 if length == 126 else 8), "big")
                payload = self._input.read(length)
                if first & 15 == CLOSE or len(payload) < length:
                    break
                if first & 15 == TEXT:
                    return payload
        return None

    def cut(self) -> None:
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)


class RawWorker:
    """One session. `hello` adds or replaces fields of that message, such as `slots` or `build`.

    If `serve` is set, it gets each call on the reading thread and returns the fields of the
    result, or None to leave the call to `take`.
    """

    def __init__(self, address: Path | int, steps: Any, token: str | None = None,
                 serve: Callable[[Message], Message | None] | None = None, **hello: Any) -> None:
        self.address = address
        self.token = token
        self.serve = serve
        self.hello = {"type": "hello", "protocol": 1, "name": "raw", "slots": 4, "steps": steps,
                      **hello}
        self.pings = True
        self.welcome: Message = {}
        self.received = 0
        self.inbox: list[Message] = []  # These have not been taken yet.
        self.lines: list[bytes] = []  # These are the counted messages, as they arrived.
        self._pinged = self.ponged = self.acknowledged = 0
        self._changed = threading.Condition()
        self._sending = threading.RLock()
        self._closed = threading.Event()

    def connect(self, **more: Any) -> Message:
        """Opens a connection, sends `hello`, and returns `welcome` or `error`."""
        self.link = WebSocket(self.address, self.token)
        self._closed = threading.Event()
        threading.Thread(target=self._read, args=(self.link, self._closed), daemon=True).start()
        self.send(**{**self.hello, **more})
        reply = self.take("welcome", "error")
        if reply["type"] == "welcome":
            self.welcome = reply
            threading.Thread(target=self._keep_lease, args=(self._closed,), daemon=True).start()
        return reply

    def join(self) -> "RawWorker":
        """Begins a new session, which must be accepted."""
        self.received = 0
        reply = self.connect()
        assert reply["type"] == "welcome", f"the worker is refused: {reply}"
        return self

    def resume(self) -> Message:
        """Asks to resume the session. It resends nothing."""
        return self.connect(session=self.welcome["session"], received=self.received)

    def send(self, type: str, **fields: Any) -> None:
        self.send_text(json.dumps({"type": type, **fields}))

    def send_text(self, text: str) -> None:
        with self._sending:
            self.link.send(text.encode())

    def answer(self, call: Message, outcome: str = "succeeded", **fields: Any) -> None:
        """The default duration is too long for calls of the type to be sent ahead (U3)."""
        self.send("result", call=call["call"], outcome=outcome, **{"duration_us": 50_000, **fields})

    def take(self, *types: str) -> Message:
        """Waits for the first message of one of these types, and removes it from `inbox`."""
        def first() -> Message | None:
            return next((message for message in self.inbox if message["type"] in types), None)

        with self._changed:
            in_time = self._changed.wait_for(lambda: first() or self._closed.is_set(), PATIENCE)
            if not in_time:
                raise OutOfTime(f"no {types} came; the worker has {self.inbox}")
            message = first()
            assert message, f"no {types} came before the connection closed; has {self.inbox}"
            self.inbox.remove(message)
            return message

    def sync(self) -> None:
        """Returns once each side has read all that the other had sent."""
        number = self._ping()
        with self._changed:
            in_time = self._changed.wait_for(lambda: self.ponged >= number or self._closed.is_set(),
                                             PATIENCE)
            require_in_time(in_time, "no pong came")
            assert self.ponged >= number, f"no pong came; the worker has {self.inbox}"

    def cut(self) -> None:
        """Ends the connection as a crash would. The session stays."""
        self.link.cut()
        self.wait_until_closed()

    def leave(self) -> None:
        self.send("bye")
        self.wait_until_closed()

    def wait_until_closed(self) -> None:
        require_in_time(self._closed.wait(PATIENCE), "the connection stays open")

    def _ping(self) -> int:
        with self._sending:
            self._pinged += 1
            self.send("ping", ping=self._pinged, received=self.received)
            return self._pinged

    def _keep_lease(self, closed: threading.Event) -> None:
        with contextlib.suppress(OSError):
            while not closed.wait(self.welcome["lease_ms"] / 20_000):
                if self.pings:
                    self._ping()

    def _read(self, link: WebSocket, closed: threading.Event) -> None:
        with contextlib.suppress(OSError):
            while (frame := link.receive()) is not None:
                if frame.startswith(b'{"type":"fragment",'):
                    head, text = frame.split(b"\n")
                    frame = json.dumps(json.loads(head) | {"text": text.decode()}).encode()
                for line in frame.split(b"\n"):
                    self._handle(line)
        link.cut()
        with self._changed:
            closed.set()
            self._changed.notify_all()

    def _handle(self, line: bytes) -> None:
        message = json.loads(line)
        if message["type"] not in UNCOUNTED:
            self.received += 1
            self.lines.append(line)
        result = self.serve(message) if self.serve and message["type"] == "call" else None
        if result is not None:
            self.answer(message, **result)
            return
        with self._changed:
            if message["type"] == "pong":
                self.ponged, self.acknowledged = message["ping"], message["received"]
            elif message["type"] != "forget":  # This worker caches no functions.
                self.inbox.append(message)
            self._changed.notify_all()
