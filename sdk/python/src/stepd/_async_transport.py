"""The requests of `Transport` on asyncio's streams.

This module frames HTTP itself, because h11 is too slow for submits (docs/reference/performance.md).
"""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any

from . import _capture, errors
from ._transport import IDLE_SECONDS_MAX, Attempts, Json, Transport, encode, error_in, headers_of
from ._watch import Watch
from .results import StreamUpdate, Update

_Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]
_PIECE_BYTES = 64 * 1024


class Response:
    """An HTTP/1.1 response (RFC 9112). Each read may take `patience` seconds."""

    def __init__(self, reader: asyncio.StreamReader, patience: float) -> None:
        self.patience = patience
        self.status = 0
        self.is_reusable = False
        self._reader = reader
        self._headers: dict[bytes, bytes] = {}

    async def read_head(self) -> None:
        while self.status < 200:
            async with asyncio.timeout(self.patience):
                first, *lines = (await self._reader.readuntil(b"\r\n\r\n")).lower().split(b"\r\n")
            self.status = int(first.partition(b" ")[2][:3])
            fields = (line.partition(b":") for line in lines)
            self._headers = {name: value.strip() for name, _, value in fields}

    def retry_after(self) -> str:
        return self._headers.get(b"retry-after", b"").decode("latin-1")

    async def read(self) -> bytes:
        return b"".join([piece async for piece in self._pieces()])

    async def lines(self) -> AsyncIterator[bytes]:
        begun: list[bytes] = []
        async for piece in self._pieces():
            *ends, rest = piece.split(b"\n")
            for end in ends:
                line, begun = b"".join([*begun, end, b"\n"]), []
                yield line
            begun.append(rest)

    async def _exactly(self, size: int) -> bytes:
        async with asyncio.timeout(self.patience):
            return await self._reader.readexactly(size)

    async def _line(self) -> bytes:
        async with asyncio.timeout(self.patience):
            return (await self._reader.readuntil(b"\r\n")).strip()

    async def _pieces(self) -> AsyncIterator[bytes]:
        if self._headers.get(b"transfer-encoding") == b"chunked":
            while size := int((await self._line()).partition(b";")[0], 16):
                yield (await self._exactly(size + 2))[:-2]
            while await self._line():  # the trailer
                pass
        elif b"content-length" in self._headers or self.status == 204:
            yield await self._exactly(int(self._headers.get(b"content-length", 0)))
        else:
            while piece := await asyncio.wait_for(self._reader.read(_PIECE_BYTES), self.patience):
                yield piece
            return
        self.is_reusable = self._headers.get(b"connection") != b"close"


class AsyncTransport:
    """It takes its address and headers from a `Transport`. Any event loop may use it."""

    def __init__(self, settings: Transport) -> None:
        self.settings = settings
        self._idle: dict[asyncio.AbstractEventLoop, list[tuple[_Streams, float]]] = {}

    def close(self) -> None:
        """Closes the idle connections of the running loop."""
        for (_, writer), _ in self._idle.pop(asyncio.get_running_loop(), ()):
            writer.transport.abort()

    async def call(self, method: str, path: str, body: Any = None, *, key: str | None = None,
                   timeout: float | None = None, hold: float = 0, retry_path: str = "") -> Json:
        """See `Transport.call`."""
        content = body if body is None or isinstance(body, bytes) else encode(body)
        if capture := _capture.current():
            return capture.answer(method, path, content)
        attempts = Attempts(method, key, self.settings.timeout if timeout is None else timeout,
                            hold)
        while True:
            try:
                async with self._exchange(method, path, content, attempts.begin()) as response:
                    return self.settings.parse(await response.read(), content)
            except errors.Error as error:
                if attempts.is_deleted(error):
                    return {}
                pause = attempts.pause_after(error)
            path = retry_path or path
            await asyncio.sleep(pause)

    async def watch(self, job_id: str, after: str,
                    timeout: float | None) -> AsyncIterator[Update | StreamUpdate]:
        """See `_watch.watch`."""
        state = Watch(self.settings, job_id, after, timeout)
        while True:
            failure = None
            try:
                async with self._exchange("GET", state.target(), None,
                                          state.patience()) as response:
                    state.connected()
                    if response.status == 204:
                        yield state.update("settled", await self.call("GET", state.path))
                        return
                    async for line in response.lines():
                        if update := state.read(line):
                            yield update
                            if update.kind == "settled":
                                return
                        response.patience = state.patience()
            except errors.Unreachable as error:
                failure = error
            await asyncio.sleep(state.pause_after(failure))

    @asynccontextmanager
    async def _exchange(self, method: str, path: str, content: bytes | None,
                        timeout: float) -> AsyncIterator[Response]:
        _capture.refuse_request(method, path)
        headers = self.settings.current_headers()
        request = self._head(method, path, content, headers) + (content or b"")
        reader, writer = await self._connection(timeout)
        response = Response(reader, timeout)
        try:
            # It does not wait for the write, because stepd may refuse a request half read.
            writer.write(request)
            await response.read_head()
            if response.status >= 300:
                refusal = error_in(response.status, await response.read(), response.retry_after())
                raise self.settings.unless_rotated(refusal, headers)
            yield response
        except (OSError, EOFError, ValueError, asyncio.LimitOverrunError) as error:
            raise self.settings.lost(error) from error
        finally:
            if response.is_reusable and response.status < 300:
                self._idle.setdefault(asyncio.get_running_loop(), []).append(
                    ((reader, writer), time.monotonic() + IDLE_SECONDS_MAX))
            else:
                writer.transport.abort()

    def _head(self, method: str, path: str, content: bytes | None, own: dict[str, str]) -> bytes:
        if not all("!" <= letter <= "~" for letter in method + path):
            raise errors.Refused(f"{method} {path!r} has a space, a control character or a letter "
                                 "outside ASCII: percent-encode it", "bad_path")
        settings = self.settings
        headers = {"Host": settings.authority, "Content-Length": str(len(content or b"")), **own}
        headers |= headers_of(content)
        lines = [f"{method} {settings.target(method, path)} HTTP/1.1",
                 *map(": ".join, headers.items()), "", ""]
        return "\r\n".join(lines).encode()

    async def _connection(self, timeout: float) -> _Streams:
        for loop in [loop for loop in list(self._idle) if loop.is_closed()]:
            self._idle.pop(loop, None)
        with suppress(KeyError, IndexError):
            while True:
                (reader, writer), expiry = self._idle[asyncio.get_running_loop()].pop()
                if time.monotonic() < expiry and not reader.at_eof() and not writer.is_closing():
                    return reader, writer
                writer.transport.abort()
        settings = self.settings
        settings.require_usable_address()
        try:
            async with asyncio.timeout(timeout):
                if settings.socket_path:
                    return await asyncio.open_unix_connection(settings.socket_path)
                return await asyncio.open_connection(settings.host, settings.port, ssl=settings.tls)
        except OSError as error:
            raise settings.not_connected(error) from error
