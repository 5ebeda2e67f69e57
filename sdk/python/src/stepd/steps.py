"""Serves functions as steps of stepd, by the `remote` protocol.

    steps = Steps()

    @steps.step("shop.total")
    def total(prices: list[int]) -> int:
        return sum(prices)

    steps.serve(7070)

stepd's configuration needs only `plugin.remote.servers.shop.url = "http://127.0.0.1:7070/"`.
"""

import asyncio
import contextlib
import contextvars
import hmac
import inspect
import ipaddress
import json
import logging
import re
import signal
import sys
import threading
from collections.abc import Awaitable, Callable, Iterable, Mapping, MutableMapping
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from typing import Any, Literal

from ._step import Step
from ._steps_answers import answer_for_error, answer_for_result
from ._steps_call import Call, Cancelled, Channel
from ._steps_outcomes import (
    CallRefused, EffectUnknown, Failed, Outcome, Refused, Retry, Suspend, TookEffect, TookNoEffect,
)
from ._steps_registry import Registry
from ._steps_server import (
    BODY_BYTES_MAX, HEALTHY, Head, Rejection, StepServer, body_length, is_health_check,
)
from ._steps_timing import Timing
from ._values import Encoder

__all__ = ["Call", "CallRefused", "Cancelled", "EffectUnknown", "Failed", "Outcome", "Refused",
           "Retry", "Step", "StepServer", "Steps", "Suspend", "TookEffect", "TookNoEffect"]

_Message = MutableMapping[str, Any]
_Receive = Callable[[], Awaitable[_Message]]
_Send = Callable[[_Message], Awaitable[None]]
_ASGI_THREADS_MAX = 256
_log = logging.getLogger(__name__)


def _encode(answer: dict[str, Any], timing: Timing) -> bytes:
    try:
        return Encoder().encode(answer | timing.fields()).encode()
    except (TypeError, ValueError, RecursionError) as error:
        # The step has run, so it must not be repeated as after other exceptions.
        failure = Failed("bad_output", f"the step's result is not JSON: {error}")
        return _encode(failure._answer, timing)


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


class _AsgiApplication:
    """uvicorn would take a bound method for an ASGI 2 application, and call it as such."""

    def __init__(self, serve: Callable[[_Message, _Receive, _Send], Awaitable[None]]) -> None:
        self._serve = serve

    async def __call__(self, scope: _Message, receive: _Receive, send: _Send) -> None:
        await self._serve(scope, receive, send)


class Steps(Registry):
    """A set of steps, served by `serve` or `start`, or inside an application by `wsgi` or `asgi`.

    With a `token`, only requests with `Authorization: Bearer TOKEN` are answered. Only `serve` and
    `start` on loopback need none. `token=False` says that something else keeps strangers out.
    Functions are called from several threads at once; `async` ones share one event loop.
    """

    def __init__(self, *, token: str | Literal[False] | None = None) -> None:
        super().__init__()
        if token == "":
            raise ValueError("the token is empty; pass a secret, or False for no authentication")
        if token is not None and token is not False and not isinstance(token, str):
            raise TypeError("the token is not a string; pass a secret, or False for no "
                            "authentication")
        if token and re.search(r"[\r\n]|[ \t]$", token):
            raise ValueError("the token has a line break or ends with a space, so no request "
                             "could match it: strip it")
        self._authorization = f"Bearer {token}".encode() if token else None
        # An unset environment variable gives None, which must not turn authentication off.
        self._has_stated_token = token is not None
        self._logged_unauthorized = False
        # The loop's default executor may be full of callers that wait for these very steps.
        self._threads = ThreadPoolExecutor(_ASGI_THREADS_MAX, "stepd-step")
        self._lock = threading.Lock()  # guards _loop
        self._loop: asyncio.AbstractEventLoop | None = None

    def start(self, port: int = 7070, host: str = "127.0.0.1") -> StepServer:
        """Serves in background threads. Port 0 takes a free one; see the server's `url`."""
        if not _is_loopback(host):
            self._require_token(repr(host))
        return StepServer(host, port, self._check, self._answer)

    def serve(self, port: int = 7070, host: str = "127.0.0.1") -> None:
        """Serves until SIGINT or SIGTERM, then finishes the running calls. Main thread only."""
        if threading.current_thread() is not threading.main_thread():
            raise RuntimeError("serve handles signals, so it needs the main thread: use start")
        before = signal.signal(signal.SIGTERM, signal.default_int_handler)
        try:
            with self.start(port, host) as server, contextlib.suppress(KeyboardInterrupt):
                print(f"serving steps at {server.url}", file=sys.stderr, flush=True)
                # A signal that another thread receives does not interrupt a wait here.
                while not threading.Event().wait(0.2):
                    pass
        finally:
            signal.signal(signal.SIGTERM, before)

    @property
    def wsgi(self) -> Callable[[Mapping[str, Any], Callable[..., object]], Iterable[bytes]]:
        """The steps as a WSGI application, for any path. Raises ValueError without a `token`."""
        self._require_token("the web server")
        return self._serve_wsgi

    @property
    def asgi(self) -> _AsgiApplication:
        """The steps as an ASGI 3 application. `async` steps run in the application's loop.

        Raises ValueError without a `token`.
        """
        self._require_token("the web server")
        return _AsgiApplication(self._serve_asgi)

    def _require_token(self, place: str) -> None:
        if not self._has_stated_token:
            raise ValueError(f"anyone who reaches {place} could run these steps: pass a token to "
                             "Steps, or token=False if something else keeps strangers out")

    def _serve_wsgi(self, environ: Mapping[str, Any],
                    start_response: Callable[..., object]) -> Iterable[bytes]:
        head = Head(*(environ.get(name, "") for name in (
            "REQUEST_METHOD", "HTTP_AUTHORIZATION", "CONTENT_TYPE", "CONTENT_LENGTH")))
        if is_health_check(head.method, environ.get("PATH_INFO", "")):
            status, body = HTTPStatus.OK, HEALTHY
        elif rejection := self._check(head):
            status, body = rejection.status, rejection.body()
        else:
            status = HTTPStatus.OK
            body = self._answer(environ["wsgi.input"].read(int(head.content_length)))
        start_response(f"{status.value} {status.phrase}",
                       [("Content-Type", "application/json"), ("Content-Length", str(len(body)))])
        return [body]

    async def _serve_asgi(self, scope: _Message, receive: _Receive, send: _Send) -> None:
        if scope["type"] != "http":
            return
        headers = dict(scope["headers"])
        head = Head(scope["method"], *(headers.get(name, b"").decode("latin-1") for name in (
            b"authorization", b"content-type", b"content-length")))
        if is_health_check(head.method, scope.get("path", "")):
            status, body = HTTPStatus.OK, HEALTHY
        elif rejection := self._check(head):
            status, body = rejection.status, rejection.body()
        else:
            pieces = [await receive()]
            while pieces[-1].get("more_body"):
                pieces.append(await receive())
            status = HTTPStatus.OK
            body = await self._answer_async(b"".join(piece.get("body", b"") for piece in pieces))
        await send({"type": "http.response.start", "status": status.value, "headers": [
            (b"content-type", b"application/json"), (b"content-length", b"%d" % len(body))]})
        await send({"type": "http.response.body", "body": body})

    def _check(self, head: Head) -> Rejection | None:
        if self._authorization is not None and not hmac.compare_digest(
                head.authorization.encode("latin-1", "replace"), self._authorization):
            return self._unauthorized(head)
        # A web page cannot send this content type to another origin without permission.
        is_json = head.content_type.partition(";")[0].strip().lower() == "application/json"
        length = body_length(head)
        if head.method != "POST" or not is_json or length is None or length > BODY_BYTES_MAX:
            return Rejection(HTTPStatus.BAD_REQUEST, "bad_request", "a step server takes a POST of "
                             "application/json with a Content-Length of at most 64 MiB")
        return None

    def _unauthorized(self, head: Head) -> Rejection:
        message = (f"the token is {'wrong' if head.authorization else 'missing'}: set `token` in "
                   "stepd's configuration of this server to the one given to Steps")
        if not self._logged_unauthorized:  # stepd asks again every second
            self._logged_unauthorized = True
            _log.warning("a request was refused, and later ones are not logged; %s", message)
        return Rejection(HTTPStatus.UNAUTHORIZED, "unauthorized", message)

    def _bind(self, body: bytes, timing: Timing) -> tuple[Call, Callable[[], Any]]:
        """The call, and the function that answers it."""
        try:
            question = json.loads(body)
            if question["phase"] == "describe":
                return Call(phase="describe"), lambda: {
                    "steps": {name: step._describe() for name, step in self._steps.items()}}
            step = self._steps.get(question["step_type"])
        except (ValueError, KeyError, TypeError):
            raise Retry("bad_request", "the body is not a call of the remote protocol") from None
        if step is None:
            raise Retry("step_unavailable", f"this server has no step {question['step_type']}")
        timing.start_by_ms = question.get("start_by_ms")
        call, function = step._bind(question)
        vars(call)["_channel"] = Channel()
        return call, function

    def _answer(self, body: bytes) -> bytes:
        timing, call = Timing(), None
        try:
            call, function = self._bind(body, timing)
            if call.phase == "describe":
                result = function()
            elif inspect.iscoroutinefunction(function):
                result = asyncio.run_coroutine_threadsafe(self._run_async(call, function, timing),
                                                          self._event_loop()).result()
            else:
                result = self._run(call, function, timing, self._event_loop)
            answer = answer_for_result(call.phase, result)
            return _encode(self._checked_answer(call, answer), timing)
        except (Exception, Cancelled) as error:
            return _encode(answer_for_error(error, call), timing)

    async def _answer_async(self, body: bytes) -> bytes:
        timing, call = Timing(), None
        try:
            call, function = self._bind(body, timing)
            if call.phase == "describe":
                result = function()
            elif inspect.iscoroutinefunction(function):
                result = await self._run_async(call, function, timing)
            else:
                loop = asyncio.get_running_loop()
                result = await loop.run_in_executor(self._threads, contextvars.copy_context().run,
                                                    self._run, call, function, timing, lambda: loop)
            answer = answer_for_result(call.phase, result)
            return _encode(self._checked_answer(call, answer), timing)
        except (Exception, Cancelled) as error:
            return _encode(answer_for_error(error, call), timing)

    def _run(self, call: Call, function: Callable[[], Any], timing: Timing,
             loop: Callable[[], asyncio.AbstractEventLoop]) -> Any:
        timing.start()
        return self._hooks_of[call.step_type].run(call, function, loop)

    async def _run_async(self, call: Call, function: Callable[[], Any], timing: Timing) -> Any:
        timing.start()
        return await self._hooks_of[call.step_type].run_async(call, function)

    def _event_loop(self) -> asyncio.AbstractEventLoop:
        with self._lock:
            if self._loop is None:
                self._loop = asyncio.new_event_loop()
                threading.Thread(target=self._loop.run_forever, name="stepd-steps-loop",
                                 daemon=True).start()
            return self._loop
