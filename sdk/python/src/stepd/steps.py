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
import functools
import hmac
import inspect
import ipaddress
import json
import logging
import re
import signal
import sys
import threading
import traceback
import typing
from collections.abc import Awaitable, Callable, Iterable, Mapping, MutableMapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, fields
from http import HTTPStatus
from typing import Any, Generic, ParamSpec, TypeVar

from . import errors
from ._steps_hooks import Hooks
from ._steps_outcomes import (
    EffectUnknown, Failed, Outcome, Refused, Retry, Suspend, TookEffect, TookNoEffect,
)
from ._steps_schema import ANY, Form, form_of, load_field, object_form, to_json
from ._steps_server import (
    BODY_BYTES_MAX, HEALTHY, Head, Rejection, StepServer, body_length, is_health_check,
)

__all__ = ["Call", "EffectUnknown", "Failed", "Outcome", "Refused", "Retry", "Step", "StepServer",
           "Steps", "Suspend", "TookEffect", "TookNoEffect"]

_P = ParamSpec("_P")
_R = TypeVar("_R")
_F = TypeVar("_F", bound=Callable[..., Any])
_Message = MutableMapping[str, Any]
_Receive = Callable[[], Awaitable[_Message]]
_Send = Callable[[_Message], Awaitable[None]]
_ASGI_THREADS_MAX = 256
_RETRY_FIELDS = ("attempts_max", "initial_ms", "max_ms", "multiplier", "jitter")
_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Call:
    """One call of a step. A function receives it in a parameter annotated with this class."""

    step_type: str = ""
    tenant: str = ""
    job: str = ""
    #: The step's id within the job.
    step: str = ""
    #: Counted from 1.
    attempt: int = 1
    #: The previous call may or may not have taken effect.
    outcome_unknown: bool = False
    #: The same for all calls of one phase (execute, compensate, probe) of this step.
    idempotency_key: str = ""
    #: The idempotency key of execute, in every phase.
    execute_key: str = ""
    #: When the call began, stepd was going to wait this long.
    time_left_ms: int = 0
    #: In a compensation: the step's output as JSON, or None if stepd has not received it.
    output: Any = None
    #: From the last Suspend that had one.
    checkpoint: Any = None
    #: It never falls within a job. A call with a lower one than the job's last call is outdated.
    fencing_token: int = 0
    #: "execute", "compensate" or "probe".
    phase: str = "execute"


_CALL_FIELDS = [field.name for field in fields(Call)]


class _Signature:
    """The parameters of a step's function, its compensation or its probe."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self.function = function
        self.name = getattr(function, "__name__", repr(function))
        self.hints = typing.get_type_hints(function, include_extras=True)
        self.call_names: list[str] = []
        self.defaults: dict[str, Any] = {}  # of all other parameters; Parameter.empty: required
        self.rest: str | None = None  # the name of **kwargs
        for name, parameter in inspect.signature(function).parameters.items():
            if parameter.kind in (parameter.POSITIONAL_ONLY, parameter.VAR_POSITIONAL):
                raise TypeError(f"{self.name}: {name} is positional, but arguments come by name")
            if parameter.kind is parameter.VAR_KEYWORD:
                self.rest = name
            elif self.hints.get(name) is Call:
                self.call_names.append(name)
            else:
                self.defaults[name] = parameter.default

    def form(self, name: str) -> Form:
        try:
            return form_of(self.hints.get(name, Any))
        except TypeError as error:
            raise TypeError(f"{self.name}: parameter {name}: {error}; use a dataclass, a model, a "
                            "TypedDict, a JSON type or Any") from None


class Step(Generic[_P, _R]):
    """A function that is served as a step. Calling it calls the function."""

    def __init__(self, function: Callable[_P, _R], settings: Mapping[str, Any]) -> None:
        functools.update_wrapper(self, function)
        self._function = function
        execute = _Signature(function)
        self._phases = {"execute": execute}
        self._forms = {name: execute.form(name) for name in execute.defaults}
        self._arguments = object_form(
            self._forms,
            [name for name, value in execute.defaults.items() if value is inspect.Parameter.empty],
            execute.form(execute.rest) if execute.rest else None)
        try:
            output = execute.form("return")
        except TypeError:
            output = ANY
        self._description = {
            "description": inspect.getdoc(function), "args_schema": self._arguments.schema,
            "output_schema": output.schema,
            **{name: value for name, value in settings.items() if value is not None}}

    def __call__(self, *args: _P.args, **kwargs: _P.kwargs) -> _R:
        return self._function(*args, **kwargs)

    def compensate(self, function: _F) -> _F:
        """Decorates the function that undoes the step. It takes any of the step's parameters.

        It may be called although the step took no effect, and must then succeed.
        """
        return self._add("compensate", function)

    def probe(self, function: _F) -> _F:
        """Decorates the function that returns TookEffect or TookNoEffect for a call in doubt."""
        return self._add("probe", function)

    def _add(self, phase: str, function: _F) -> _F:
        signature, execute = _Signature(function), self._phases["execute"]
        for name in signature.defaults:
            if name not in self._forms and not execute.rest:
                raise TypeError(f"{signature.name}: {execute.name} has no parameter {name}; to "
                                "receive the call, annotate a parameter with Call")
        self._phases[phase] = signature
        return function

    def _describe(self) -> dict[str, Any]:
        return self._description | {phase: phase in self._phases
                                    for phase in ("compensate", "probe")}

    def _bind(self, question: dict[str, Any]) -> tuple[Call, Callable[[], Any]]:
        phase = question["phase"]
        signature = self._phases.get(phase)
        if signature is None:
            raise Retry("phase_not_offered", f"{question['step_type']} has no {phase} function, "
                        "but the job was accepted with one; deploy it again")
        try:
            arguments = (self._arguments.load(question["args"]) if phase == "execute"
                         else self._arguments_for(signature, question["args"]))
        except ValueError as error:
            raise Refused("bad_arguments",
                          f"the arguments do not fit {signature.name}: {error}") from None
        call = Call(**{name: question[name] for name in _CALL_FIELDS if name in question})
        arguments.update(dict.fromkeys(signature.call_names, call))
        return call, functools.partial(signature.function, **arguments)

    def _arguments_for(self, signature: _Signature, given: dict[str, Any]) -> dict[str, Any]:
        """Only those that it takes: the step's other parameters may have changed since it ran."""
        arguments = {name: load_field(self._forms.get(name, ANY), name, value)
                     for name, value in given.items()
                     if name in signature.defaults or signature.rest}
        for name, own in signature.defaults.items():
            default = self._phases["execute"].defaults.get(name, inspect.Parameter.empty)
            arguments.setdefault(name, own if default is inspect.Parameter.empty else default)
            if arguments[name] is inspect.Parameter.empty:
                raise ValueError(f"{name}: missing")
        return arguments


def _encode(answer: dict[str, Any]) -> bytes:
    try:
        return json.dumps(answer, default=to_json, allow_nan=False).encode()
    except (TypeError, ValueError, RecursionError) as error:
        # The step has run, so it must not be repeated as after other exceptions.
        return _encode(Failed("bad_output", f"the step's result is not JSON: {error}")._answer)


def _returned(phase: str, result: Any) -> bytes:
    if phase == "probe" and isinstance(result, TookNoEffect):
        return _encode({"outcome": "no_effect"})
    if phase == "probe":
        if not isinstance(result, TookEffect):
            raise TypeError("a probe must return TookEffect(output) or TookNoEffect()")
        result = result.output
    return _encode({"outcome": "succeeded", "output": None if phase == "compensate" else result})


def _outcome_of(error: errors.Refused) -> Outcome:
    """The step raised the client's Refused, or made a request that will never be accepted."""
    *_, (origin, _) = traceback.walk_tb(error.__traceback__)
    code = next((word for word in (error.code, str(error))
                 if re.fullmatch(r"[a-z][a-z0-9_]{0,63}", str(word))), "refused")
    if origin.f_globals.get("__package__") != __package__:
        return Refused(code, str(error.code or error) if code == str(error) else str(error))
    _log.error("a step made an invalid request", exc_info=error)
    return Failed(code, str(error))  # the step may have had an effect before that request


def _raised(error: Exception) -> bytes:
    if isinstance(error, errors.Refused):
        error = _outcome_of(error)
    if not isinstance(error, Outcome):
        _log.error("a step raised an exception", exc_info=error)
        return _raised(Retry("exception", f"{type(error).__name__}: {error}"))
    return _encode(error._answer)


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


class Steps:
    """A set of steps, served by `serve` or `start`, or inside an application by `wsgi` or `asgi`.

    With a `token`, only requests with `Authorization: Bearer TOKEN` are answered. Functions are
    called from several threads at once; `async` ones share one event loop.
    """

    def __init__(self, *, token: str | None = None) -> None:
        if token == "":
            raise ValueError("the token is empty; pass a secret, or None for no authentication")
        if token and re.search(r"[\r\n]|[ \t]$", str(token)):
            raise ValueError("the token has a line break or ends with a space, so no request "
                             "could match it: strip it")
        self._authorization = None if token is None else f"Bearer {token}".encode()
        self._logged_unauthorized = False
        self._steps: dict[str, Step[Any, Any]] = {}
        self._hooks = Hooks()
        # The loop's default executor may be full of callers that wait for these very steps.
        self._threads = ThreadPoolExecutor(_ASGI_THREADS_MAX, "stepd-step")
        self._lock = threading.Lock()  # guards _loop
        self._loop: asyncio.AbstractEventLoop | None = None

    def step(self, step_type: str, *, title: str | None = None, timeout: float | None = None,
             retry: Mapping[str, float] | None = None, not_repeatable: bool = False,
             read_only: bool | Mapping[str, Sequence[str]] = False,
             args_schema: Mapping[str, Any] | None = None,
             output_schema: Mapping[str, Any] | None = None,
             ) -> Callable[[Callable[_P, _R]], Step[_P, _R]]:
        """Decorates a function as the step `step_type`, such as "shop.charge".

        Its parameters are the step's arguments, and its result is the output. The schemas follow
        from the annotations unless they are given. `timeout` is in seconds (default 30). `retry`
        may have attempts_max, initial_ms, max_ms, multiplier and jitter. A `not_repeatable` step
        without a probe is parked, not called again, when its effect is unknown. A `read_only` step
        leaves no effect when it fails; {"method": ["GET"]} limits that to values of one argument.
        """
        if not isinstance(step_type, str) or not re.fullmatch(
                r"[a-z][a-z0-9_]*(\.[a-z][a-z0-9_]*)+", step_type):
            raise ValueError(f'{step_type!r} is not a step type: write lowercase words with dots, '
                             'as in @steps.step("shop.charge")')
        if unknown := set(retry or ()) - set(_RETRY_FIELDS):
            raise ValueError(f"{step_type}: retry has no field {min(unknown)}; use "
                             + ", ".join(_RETRY_FIELDS))
        settings = {"title": title, "retry": retry, "not_repeatable": not_repeatable,
                    "read_only": None if read_only is False else read_only,
                    "timeout_ms": None if timeout is None else round(timeout * 1000),
                    "args_schema": args_schema, "output_schema": output_schema}

        def register(function: Callable[_P, _R]) -> Step[_P, _R]:
            if step_type in self._steps:
                raise ValueError(f"the step {step_type} is defined twice")
            step = Step(function, settings)
            self._steps = self._steps | {step_type: step}  # other threads may be reading it
            return step

        return register

    def around(self, hook: _F) -> _F:
        """Decorates a generator function that takes the Call and yields once, while the call runs.

        The hook runs in the function's thread or task, and its exceptions count as the function's.
        An `async` hook surrounds only `async` functions. The first hook is the outermost.
        """
        self._hooks.add(hook)
        return hook

    def start(self, port: int = 7070, host: str = "127.0.0.1") -> StepServer:
        """Serves in background threads. Port 0 takes a free one; see the server's `url`."""
        if self._authorization is None and not _is_loopback(host):
            raise ValueError(f"anyone who reaches {host!r} could run these steps: pass a token to "
                             "Steps, or listen on 127.0.0.1")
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

    def wsgi(self, environ: Mapping[str, Any],
             start_response: Callable[..., object]) -> Iterable[bytes]:
        """The steps as a WSGI application, for any path."""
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

    @property
    def asgi(self) -> _AsgiApplication:
        """The steps as an ASGI 3 application. `async` steps run in the application's loop."""
        return _AsgiApplication(self._serve_asgi)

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

    def _bind(self, body: bytes) -> tuple[Call, Callable[[], Any]]:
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
        return step._bind(question)

    def _answer(self, body: bytes) -> bytes:
        try:
            call, function = self._bind(body)
            if call.phase == "describe":
                result = function()
            elif inspect.iscoroutinefunction(function):
                result = asyncio.run_coroutine_threadsafe(self._hooks.run_async(call, function),
                                                          self._event_loop()).result()
            else:
                result = self._hooks.run(call, function, self._event_loop)
            return _returned(call.phase, result)
        except Exception as error:
            return _raised(error)

    async def _answer_async(self, body: bytes) -> bytes:
        try:
            call, function = self._bind(body)
            if call.phase == "describe":
                result = function()
            elif inspect.iscoroutinefunction(function):
                result = await self._hooks.run_async(call, function)
            else:
                loop = asyncio.get_running_loop()
                result = await loop.run_in_executor(self._threads, contextvars.copy_context().run,
                                                    self._hooks.run, call, function, lambda: loop)
            return _returned(call.phase, result)
        except Exception as error:
            return _raised(error)

    def _event_loop(self) -> asyncio.AbstractEventLoop:
        with self._lock:
            if self._loop is None:
                self._loop = asyncio.new_event_loop()
                threading.Thread(target=self._loop.run_forever, name="stepd-steps-loop",
                                 daemon=True).start()
            return self._loop
