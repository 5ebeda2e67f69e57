"""The HTTP server of stepd.steps, with a thread for each connection."""

import json
import socket
import socketserver
import sys
import threading
import time
from collections.abc import Callable
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import Any, NamedTuple, Self

BODY_BYTES_MAX = 64 << 20

# Closing the port would reset the connections of calls on their way, whose effect stepd would then
# not know. So a server turns calls away until they stop, which stepd does once descriptions fail.
_QUIET_SECONDS = 1.5
_LINGER_SECONDS_MAX = 10
_LOOK_EVERY_SECONDS = 0.2


class Head(NamedTuple):
    """What decides whether a request's body is read. An absent header is empty."""

    method: str
    authorization: str
    content_type: str
    content_length: str


class Rejection(NamedTuple):
    """The response to a request that reaches no step."""

    status: HTTPStatus
    code: str
    message: str

    def body(self) -> bytes:
        """A retry, because the job is not at fault."""
        return json.dumps({"outcome": "retry", "code": self.code, "message": self.message}).encode()


_CLOSING = Rejection(HTTPStatus.SERVICE_UNAVAILABLE, "step_unavailable",
                     "the step server is shutting down")
HEALTHY = b'{"status":"ok"}'


def is_health_check(method: str, path: str) -> bool:
    """The path may begin with the prefix under which an application has mounted the steps."""
    return method == "GET" and path.partition("?")[0].endswith("/health")


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    timeout = 120  # seconds; stepd and proxies drop an idle connection sooner
    server: "_Listener"

    def do_POST(self) -> None:
        head = Head(self.command, *(self.headers.get(name, "") for name in (
            "Authorization", "Content-Type", "Content-Length")))
        rejection = self.server.check(head)
        if rejection:
            self._reject(rejection, head)
        elif self.server.begin_call(is_description="Idempotency-Key" not in self.headers):
            try:
                body = self.rfile.read(int(head.content_length))
                self._respond(HTTPStatus.OK, self.server.answer(body))
            finally:
                self.server.end_call()
        else:
            self._reject(_CLOSING, head)

    def do_GET(self) -> None:
        if not is_health_check(self.command, self.path):
            return self.do_POST()
        self.close_connection = True  # a body, if there is one, stays unread
        if self.server.closing:
            self._respond(_CLOSING.status, _CLOSING.body())
        else:
            self._respond(HTTPStatus.OK, HEALTHY)

    def _reject(self, rejection: Rejection, head: Head) -> None:
        # Closing with unread input would reset the connection, and the response could be lost.
        left = min(body_length(head) or 0, BODY_BYTES_MAX)
        while left and (piece := self.rfile.read(min(left, 1 << 16))):
            left -= len(piece)
        self.close_connection = True
        self._respond(rejection.status, rejection.body())

    def _respond(self, status: HTTPStatus, body: bytes) -> None:
        self.close_connection = self.close_connection or self.server.closing
        connection = "close" if self.close_connection else "keep-alive"
        self.wfile.write(
            f"HTTP/1.1 {status.value} {status.phrase}\r\nContent-Type: application/json\r\n"
            f"Content-Length: {len(body)}\r\nConnection: {connection}\r\n\r\n".encode() + body)

    def log_message(self, format: str, *args: Any) -> None:
        """stepd's journal has the calls."""


def body_length(head: Head) -> int | None:
    text = head.content_length
    return int(text) if text.isascii() and text.isdigit() and len(text) < 20 else None


class _Listener(socketserver.ThreadingTCPServer):
    allow_reuse_address = sys.platform != "win32"  # Windows would let two servers share a port.
    daemon_threads = True
    request_queue_size = socket.SOMAXCONN

    def __init__(self, address: tuple[str, int], check: Callable[[Head], Rejection | None],
                 answer: Callable[[bytes], bytes]) -> None:
        self.address_family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
        self.check = check
        self.answer = answer
        self.closing = False
        self._calls = 0
        self._quiet_at = 0.0  # by time.monotonic
        self._changed = threading.Condition()
        super().__init__(address, _Handler)

    def begin_call(self, is_description: bool) -> bool:
        with self._changed:
            if not is_description:
                self._quiet_at = time.monotonic() + _QUIET_SECONDS
            if self.closing:
                return False
            self._calls += 1
            return True

    def end_call(self) -> None:
        with self._changed:
            self._calls -= 1
            self._changed.notify_all()

    def drain(self) -> None:
        with self._changed:
            self.closing = True
            self._changed.wait_for(lambda: self._calls == 0)
        for _ in range(round(_LINGER_SECONDS_MAX / _LOOK_EVERY_SECONDS)):
            time.sleep(_LOOK_EVERY_SECONDS)
            if time.monotonic() >= self._quiet_at:
                return

    def handle_error(self, request: Any, client_address: Any) -> None:
        """stepd closes the connection of a call that it stops, which is no error here."""
        if not isinstance(sys.exception(), ConnectionError):
            super().handle_error(request, client_address)


class StepServer:
    """A step server that runs in background threads; see Steps.start. A context manager."""

    def __init__(self, host: str, port: int, check: Callable[[Head], Rejection | None],
                 answer: Callable[[bytes], bytes]) -> None:
        self._listener = _Listener((host, port), check, answer)
        name = f"[{host}]" if ":" in host else host
        #: For stepd's configuration.
        self.url = f"http://{name}:{self._listener.server_address[1]}/"
        threading.Thread(target=self._listener.serve_forever, args=(0.1,), name="stepd-steps",
                         daemon=True).start()

    def close(self) -> None:
        """Finishes the running calls, and turns new ones away until stepd stops sending them."""
        self._listener.drain()
        self.abort()

    def abort(self) -> None:
        """Closes the port without waiting for calls."""
        self._listener.shutdown()
        self._listener.server_close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
