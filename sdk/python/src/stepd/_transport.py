"""HTTP requests to stepd, repeated until it answers."""

from __future__ import annotations

import json
import os
import re
import selectors
import socket
import ssl
import sys
import time
import weakref
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, Protocol
from urllib.parse import quote

from . import _capture, errors
from ._credential_file import CredentialFile, open_ca_file
from ._round_trip import checked_json
from ._values import Encoder

if TYPE_CHECKING:  # A step process starts sooner without it, so the first request imports it.
    import http.client

Json = dict[str, Any]

# A NAT or balancer forgets an idle connection without a word, and stepd closes one after 10 s.
IDLE_SECONDS_MAX = 5
SYSTEM_SOCKET = "/var/lib/stepd/stepd.sock"
NETWORK_ADDRESS = re.compile(r"(tcp:|tls:|https?://)(\[[0-9a-fA-F:.]+\]|[\w.-]+)(?::(\d{1,5}))?"
                             r"((?:/[A-Za-z0-9._~-]+)*)/*")
ERROR_TYPES: dict[int, type[errors.Error]] = {
    400: errors.Refused, 401: errors.NotAllowed, 403: errors.NotAllowed, 404: errors.NotFound,
    409: errors.WrongState, 413: errors.Refused, 422: errors.Refused, 503: errors.Unreachable,
    507: errors.NotStored,
}
QUOTA_ERROR_TYPES: dict[str, type[errors.Error]] = {
    "priority_quota": errors.Refused, "unsettled_jobs_quota": errors.Unreachable,
    "connections_quota": errors.Unreachable,
}


class JsonLines(bytes):
    """The response to such a body also has an object on each line, which `call` puts in `lines`."""


class CheckedJob(bytes):
    """The JSON of a job whose arguments fit the sender's own code."""


class CheckedLines(JsonLines):
    """A batch that has only such jobs."""


def headers_of(content: bytes | None) -> dict[str, str]:
    """A request with a body carries the active span, if the application uses OpenTelemetry."""
    if not content:
        return {}
    kind = "x-ndjson" if isinstance(content, JsonLines) else "json"
    headers = {"Content-Type": f"application/{kind}"}
    if isinstance(content, (CheckedJob, CheckedLines)):
        headers["X-Stepd-Checked"] = "true"
    current_span = getattr(sys.modules.get("opentelemetry.trace"), "get_current_span", None)
    if current_span and (span := current_span().get_span_context()).is_valid:
        headers["traceparent"] = (
            f"00-{span.trace_id:032x}-{span.span_id:016x}-{span.trace_flags:02x}")
        if span.trace_state:
            headers["tracestate"] = span.trace_state.to_header()
    return headers


def encode(value: Any) -> bytes:
    try:
        encoder = Encoder(ensure_ascii=False, separators=(",", ":"), default=checked_json)
        return encoder.encode(value).encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise errors.Refused(f"the value cannot be sent as JSON: {error}", "not_json") from error


def job_path(job_id: str) -> str:
    if not isinstance(job_id, str):
        raise TypeError(f"a job's id is a str, not a {type(job_id).__name__}: pass job.id")
    return "/v1/jobs/" + quote(job_id, safe="")


def duration(seconds: float) -> str:
    return f"{round(seconds * 1000)}ms"


def _seconds_in(retry_after: str) -> float:
    """The header has seconds or a date (RFC 9110, 10.2.3). Anything else counts as zero."""
    from email.utils import mktime_tz, parsedate_tz

    if retry_after.strip().isdecimal():
        return float(retry_after)
    with suppress(ValueError, OverflowError):
        if date := parsedate_tz(retry_after):
            return mktime_tz(date) - time.time()
    return 0


def error_in(status: int, body: bytes, retry_after: str = "") -> errors.Error:
    """The exception for a problem document, or for whatever a proxy sent in its place."""
    try:
        problem = dict(json.loads(body))
    except (TypeError, ValueError):
        problem = {}
    code = str(problem.get("code", ""))
    is_health = isinstance(problem.get("status"), str)
    is_own = bool(code) and problem.get("status") == status
    if status in (429, 500, 502, 503, 504) and not is_own and not (status == 503 and is_health):
        # A proxy that answers 429 has not passed the request on.
        error = errors.Unreachable(f"no response from stepd: a proxy answered with status {status}",
                                   "unreachable" if status == 429 else "connection_lost",
                                   status=status)
        if status in (429, 500):
            error._retry_after = _seconds_in(retry_after)
        return error
    details = problem.get("errors") or []
    message = "; ".join(f"{one.get('pointer') or one['code']} {one['message']}" for one in details)
    kind = QUOTA_ERROR_TYPES.get(code, ERROR_TYPES.get(status, errors.Error))
    if status == 409 and code.endswith("_taken"):
        kind = errors.KeyTaken
    message = message or problem.get("detail") or f"stepd or a proxy answered with status {status}"
    return kind(message, code, status=status, job=problem.get("id"), errors=details)


def default_server() -> str:
    """The address that stepctl uses."""
    if os.environ.get("STEPD_SERVER"):
        return os.environ["STEPD_SERVER"]
    folder = os.environ.get("XDG_STATE_HOME", "")
    if not folder.startswith("/"):
        folder = os.path.expanduser("~/.local/state")
    own = folder + "/stepd/stepd.sock"
    is_root = hasattr(os, "geteuid") and os.geteuid() == 0
    if is_root or not os.path.exists(own) and os.path.exists(SYSTEM_SOCKET):
        return "unix:" + SYSTEM_SOCKET
    return "unix:" + own


class Backoff:
    """The pauses between attempts, which double up to a second, and their deadline."""

    def __init__(self, seconds: float) -> None:
        self.deadline = time.monotonic() + seconds
        self._pause = 0.02

    def remaining(self) -> float:
        return max(self.deadline - time.monotonic(), 0.001)

    def next_pause(self, failure: errors.Unreachable | None) -> float | None:
        """Returns None if the pause would pass the deadline."""
        pause = max(self._pause, failure._retry_after if failure else 0)
        if pause >= self.remaining():
            return None
        self._pause = min(2 * self._pause, 1.0)
        return pause


def _close_all(connections: list[tuple[http.client.HTTPConnection, float]]) -> None:
    with suppress(IndexError):
        while True:
            connections.pop()[0].close()


def _is_closed_by_peer(connection: http.client.HTTPConnection) -> bool:
    with selectors.DefaultSelector() as selector:
        selector.register(connection.sock, selectors.EVENT_READ)
        return bool(selector.select(0))


def _unsure(error: errors.Error, key: str | None) -> errors.Unsure:
    advice = f": repeat it with the key {key} to find out" if key else ""
    failure = errors.Unsure(f"{error}; the request may have been recorded{advice}", "unsure",
                            status=error.status)
    failure.key = key or ""
    return failure


class Attempts:
    """Decides whether a request is repeated. See `Transport.call` for the arguments."""

    def __init__(self, method: str, key: str | None, timeout: float, hold: float) -> None:
        self._method, self._key, self._hold = method, key, hold
        self._backoff = Backoff(timeout)
        self._last_deadline = self._backoff.deadline + hold
        self._unsure = False
        self._began = 0.0

    def begin(self) -> float:
        """Returns the seconds that this attempt may take."""
        self._began = time.monotonic()
        return self._backoff.remaining() + self._hold

    def is_deleted(self, error: errors.Error) -> bool:
        """Whether an earlier attempt has deleted what this one did not find."""
        return isinstance(error, errors.NotFound) and self._unsure and self._method == "DELETE"

    def pause_after(self, error: errors.Error) -> float:
        """Raises the request's error if there is no further attempt."""
        if not isinstance(error, errors.Unreachable):
            # These refusals come before stepd looks for the key.
            if self._unsure and (error.status >= 500 or error.status in (401, 403)):
                raise _unsure(error, self._key) from error
            raise error
        self._unsure |= self._method != "GET" and error.code in ("connection_lost", "unsure")
        self._backoff.deadline = min(self._backoff.deadline + time.monotonic() - self._began,
                                     self._last_deadline)
        if (self._key or not self._unsure) and (pause := self._backoff.next_pause(error)):
            return pause
        if self._unsure:
            raise _unsure(error, self._key) from error
        raise error


class Caller(Protocol):
    """What a transaction needs of a transport."""

    timeout: float

    def call(self, method: str, path: str, body: Any = None, *, key: str | None = None,
             timeout: float | None = None, hold: float = 0) -> Json: ...


class Transport:
    """The connections to one stepd. Thread-safe; a forked process opens its own."""

    def __init__(self, server: str, ca_file: str | None, timeout: float) -> None:
        self.server = server
        self.timeout = timeout
        self.socket_path = server.removeprefix("unix:") if re.match("/|unix:.", server) else None
        self.headers: dict[str, str] = {}
        self.token_file: CredentialFile[str] | None = None
        self._tls: CredentialFile[ssl.SSLContext] | ssl.SSLContext | None = None
        self.prefix = ""
        if self.socket_path is None:
            parts = NETWORK_ADDRESS.fullmatch(server)
            if not parts or not (parts[3] or "//" in parts[1]) or int(parts[3] or 0) > 65535:
                raise errors.Refused(f'"{server}" is not an address of stepd: use unix:PATH, '
                                     "tcp:HOST:PORT, tls:HOST:PORT or "
                                     "http(s)://HOST[:PORT][/PREFIX]", "bad_address")
            secure = parts[1] in ("tls:", "https://")
            self.host = parts[2].strip("[]")
            self.port = int(parts[3] or (443 if secure else 80))
            self.prefix = parts[4]
            if secure:
                self._tls = open_ca_file(ca_file) if ca_file else ssl.create_default_context()
        self._idle: list[tuple[http.client.HTTPConnection, float]] = []  # Each has its expiry.
        self._process = os.getpid()
        weakref.finalize(self, _close_all, self._idle)

    @property
    def tls(self) -> ssl.SSLContext | None:
        return self._tls.value() if isinstance(self._tls, CredentialFile) else self._tls

    @property
    def authority(self) -> str:
        """The host and port as a URL or the header Host has them."""
        if self.socket_path:
            return "localhost"
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def target(self, method: str, path: str) -> str:
        """An older stepd refuses the added parameter, and so a POST, before anything happens."""
        check = ("&" if "?" in path else "?") + "needs_stepd_1.5"
        return self.prefix + path + (check if method == "POST" else "")

    def current_headers(self) -> dict[str, str]:
        if not self.token_file:
            return self.headers
        return self.headers | {"Authorization": "Bearer " + self.token_file.value()}

    def unless_rotated(self, error: errors.Error, sent: dict[str, str]) -> errors.Error:
        """The refusal of the headers `sent` is temporary if the file has another token by now."""
        is_refusal = error.status in (401, 403) or error.code == "revoked"
        if not is_refusal or self.current_headers() == sent:
            return error
        return errors.Unreachable("the token was replaced during the request", "token_replaced")

    def close(self) -> None:
        _close_all(self._idle)

    def call(self, method: str, path: str, body: Any = None, *, key: str | None = None,
             timeout: float | None = None, hold: float = 0, retry_path: str = "") -> Json:
        """Returns the response, or raises the error in it.

        `key` is what makes a repeat harmless. Without one, only a GET is sent again after its
        response was lost. `hold` is how long stepd may delay its response on purpose. Repeats go
        to `retry_path`, which asks for no delay: a proxy would end each of them like the first.
        """
        content = body if body is None or isinstance(body, bytes) else encode(body)
        if capture := _capture.current():
            return capture.answer(method, path, content)
        attempts = Attempts(method, key, self.timeout if timeout is None else timeout, hold)
        while True:
            try:
                with self.exchange(method, path, content, attempts.begin()) as (response, _):
                    return self.parse(response.read(), content)
            except errors.Error as error:
                if attempts.is_deleted(error):
                    return {}
                time.sleep(attempts.pause_after(error))
            path = retry_path or path

    @contextmanager
    def exchange(self, method: str, path: str, content: bytes | None,
                 timeout: float) -> Iterator[tuple[http.client.HTTPResponse, socket.socket]]:
        """One attempt. Yields a successful response; raises Unreachable if a retry may help."""
        from http.client import HTTPException

        _capture.refuse_request(method, path)
        connection = self._connection(timeout)
        sock = connection.sock
        headers = self.current_headers()
        reusable = False
        try:
            # stepd may refuse a request, and close the connection, before it has read all of it.
            with suppress(BrokenPipeError, ConnectionAbortedError, ConnectionResetError):
                connection.request(method, self.target(method, path), content,
                                   headers | headers_of(content))
            with connection.getresponse() as response:
                if response.status >= 300:
                    raise self.unless_rotated(error_in(
                        response.status, response.read(), response.getheader("Retry-After", "")),
                        headers)
                yield response, sock
                reusable = response.isclosed() and connection.sock is not None
        except (OSError, HTTPException) as error:
            raise self.lost(error) from error
        finally:
            if reusable:
                self._idle.append((connection, time.monotonic() + IDLE_SECONDS_MAX))
            else:
                connection.close()

    def parse(self, body: bytes, sent: bytes | None = None) -> Json:
        try:
            if isinstance(sent, JsonLines):
                return {"lines": [dict(json.loads(line)) for line in body.strip().split(b"\n")]}
            return dict(json.loads(body))
        except (TypeError, ValueError):
            raise errors.Error(f"the response from {self.server} is not a JSON object: check that "
                               "this is the address of stepd", "bad_response") from None

    def _connection(self, timeout: float) -> http.client.HTTPConnection:
        if self._process != os.getpid():
            self.close()
            self._process = os.getpid()
        with suppress(IndexError):
            while True:
                connection, expiry = self._idle.pop()
                if time.monotonic() < expiry and not _is_closed_by_peer(connection):
                    connection.sock.settimeout(timeout)
                    return connection
                connection.close()
        from http.client import HTTPConnection, HTTPSConnection
        from ._transport_unix import UnixConnection

        self.require_usable_address()
        if self.socket_path:
            connection = UnixConnection(self.socket_path)
        elif tls := self.tls:
            connection = HTTPSConnection(self.host, self.port, context=tls)
        else:
            connection = HTTPConnection(self.host, self.port)
        connection.timeout = timeout
        try:
            connection.connect()
        except OSError as error:
            connection.close()
            raise self.not_connected(error) from error
        return connection

    def require_usable_address(self) -> None:
        """The constructor does not check this, so a module with a client can always be imported."""
        if self.socket_path and not hasattr(socket, "AF_UNIX"):
            raise errors.Refused(f"this system cannot connect to {self.server}: set STEPD_SERVER "
                                 "to tcp:HOST:PORT, tls:HOST:PORT or a URL", "bad_address")

    def lost(self, cause: Exception) -> errors.Unreachable:
        return errors.Unreachable(
            f"no response from stepd at {self.server}: {str(cause) or 'timed out'}",
            "connection_lost")

    def not_connected(self, cause: OSError) -> errors.Error:
        message = f"cannot connect to stepd at {self.server}: {str(cause) or 'timed out'}"
        if isinstance(cause, ssl.SSLCertVerificationError):
            message += " (check the host name, or trust the certificate with STEPD_CA_FILE)"
        if isinstance(cause, (PermissionError, ssl.SSLCertVerificationError)):
            return errors.NotAllowed(message, "cannot_connect")
        return errors.Unreachable(message + " (start stepd, or set STEPD_SERVER)", "unreachable")
