"""A worker's WebSocket, on the sans-I/O layer of `websockets`."""

import asyncio
import importlib
import json
import logging
from collections.abc import Callable
from typing import Any, cast

from . import errors
from ._transport import Json, Transport, error_in

FRAME_BYTES_MAX = 32 << 20
FRAGMENT = b'{"type":"fragment",'
_CONTINUATION, _TEXT, _CLOSE = 0, 1, 8  # the opcodes of RFC 6455
_CLOSE_SECONDS = 1


def new_framing(settings: Transport) -> Any:
    """Raises Error if `websockets` is missing. The clients work without it."""
    try:
        client = importlib.import_module("websockets.client")
        uri = importlib.import_module("websockets.uri")
    except ImportError:
        raise errors.Error("a worker needs the package websockets: run `pip install websockets`, "
                           "or install stepd with its extra [worker]", "no_websockets") from None
    scheme = "wss" if settings.tls else "ws"
    url = f"{scheme}://{settings.authority}{settings.prefix}/v1/workers:connect"
    # At the level DEBUG, the library's own logger would show the token and the calls' secrets.
    return client.ClientProtocol(uri.parse_uri(url), max_size=FRAME_BYTES_MAX,
                                 logger=logging.Logger("websockets", logging.CRITICAL))


class Socket(asyncio.Protocol):
    """One connection, used on the connection's thread. `closed` gets the reason for its end."""

    def __init__(self, settings: Transport, on_open: Callable[[], None],
                 on_messages: Callable[[list[Json], int], None],
                 on_fragment: Callable[[Json, bytes], None]) -> None:
        self._settings = settings
        self._headers = settings.current_headers()
        self._on_open = on_open
        self._on_messages = on_messages
        self._on_fragment = on_fragment
        self._framing = new_framing(settings)
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None
        self._fragments: list[bytes] = []
        self.closed: asyncio.Future[errors.Error] = self._loop.create_future()

    async def connect(self, timeout: float) -> None:
        settings = self._settings
        try:
            async with asyncio.timeout(timeout):
                if settings.socket_path:
                    await self._loop.create_unix_connection(lambda: self, settings.socket_path)
                else:
                    await self._loop.create_connection(lambda: self, settings.host, settings.port,
                                                       ssl=settings.tls)
        except OSError as error:
            self.abort(settings.not_connected(error))

    def send(self, lines: list[bytes], frame_bytes_max: int = FRAME_BYTES_MAX) -> None:
        """Sends as few frames as the limit allows."""
        if len(lines) > 1 and sum(map(len, lines)) + len(lines) > frame_bytes_max:
            self.send(lines[:len(lines) // 2], frame_bytes_max)
            self.send(lines[len(lines) // 2:], frame_bytes_max)
        elif lines and self._is_open():
            self._framing.send_text(b"\n".join(lines))
            self._write()

    def close(self) -> None:
        """Lets stepd close first, because a reset could discard the last message."""
        if self._is_open():
            self._framing.send_close(1000)
            self._write()
        self._loop.call_later(_CLOSE_SECONDS, self.drop, "it was closed")

    def drop(self, why: object) -> None:
        self.abort(errors.Unreachable(
            f"the connection to stepd at {self._settings.server} has ended: {why}"))

    def abort(self, error: errors.Error) -> None:
        if not self.closed.done():
            self.closed.set_result(self._settings.unless_rotated(error, self._headers))
        transport, self._transport = self._transport, None
        if transport:
            transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        if self.closed.done():
            return self.drop("it was closed")
        request = self._framing.connect()
        request.headers.update(self._headers)
        self._framing.send_request(request)
        self._write()

    def connection_lost(self, error: Exception | None) -> None:
        self._transport = None
        self.drop(error or "the other side closed it")

    def data_received(self, data: bytes) -> None:
        try:
            self._framing.receive_data(data)
            self._write()
            for event in self._framing.events_received():
                if not self.closed.done():
                    self._handle(event)
            failure = self._framing.parser_exc or self._framing.handshake_exc
        except Exception as error:  # What bad input raises depends on the library's version.
            failure = error
        if failure:
            self.drop(f"what it sent cannot be read ({failure!r})")

    def _handle(self, event: Any) -> None:
        if self._framing.handshake_exc:
            error = error_in(event.status_code, bytes(event.body or b""))
            self.abort(type(error)(f"stepd at {self._settings.server} refuses the worker: {error}",
                                   error.code, status=error.status))
        elif not hasattr(event, "opcode"):
            self._on_open()
        elif event.opcode == _CLOSE:
            self.drop(self._framing.close_rcvd.reason or "the other side closed it")
        elif event.opcode in (_TEXT, _CONTINUATION):
            self._fragments.append(event.data)
            if event.fin:
                text, self._fragments = b"".join(self._fragments), []
                if text.startswith(FRAGMENT):
                    head, _, text = text.partition(b"\n")
                    return self._on_fragment(json.loads(head), text)
                lines = filter(bytes.strip, text.split(b"\n"))
                self._on_messages(json.loads(b"[%b]" % b",".join(lines)), len(text))

    def _is_open(self) -> bool:
        return self._transport is not None and self._framing.state.name == "OPEN"

    def _write(self) -> None:
        data = b"".join(self._framing.data_to_send())
        if data and self._transport and not self._transport.is_closing():
            self._transport.write(data)
