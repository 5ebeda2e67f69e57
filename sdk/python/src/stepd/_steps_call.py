"""What a step's function knows of its call, and can do with it."""

import asyncio
import logging
import time
import traceback
from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from contextvars import ContextVar
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any, ClassVar

from . import _capture
from ._job_files import TemporaryFiles
from ._step_job import as_sent
from ._steps_outcomes import Failed
from ._value_notes import without_notes
from ._values import literal

_log = logging.getLogger("stepd.steps")


class Cancelled(BaseException):
    """The call must stop. Clean up and let it propagate; `except Exception` does not catch it.

    `reason` is stepd's, such as "timed_out" or "cancel". It is "interrupted" if the worker is
    leaving or has lost its lease.
    """

    def __init__(self, reason: str = "cancel") -> None:
        super().__init__(reason)
        self.reason = reason


class Channel:
    """A call's way back to stepd. A worker overrides it; a step server has no such way."""

    stop_reason: str | None = None

    def heartbeat(self, progress: float | None, note: str | None, checkpoint: Any) -> None:
        """Nobody listens."""

    def log(self, level: str, message: str, values: Mapping[str, Any]) -> None:
        """Only Python's logger gets the line."""

    def stream(self, chunk: Any) -> None:
        """Nobody follows."""

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def save(self, checkpoint: Any, jobs: Mapping[str, Any]) -> Future[None]:
        raise Failed("needs_worker", "call.save works only in a worker: run the step in a "
                     "stepd.Worker, or raise Suspend with the checkpoint")

    def publish(self, message: Mapping[str, Any]) -> None:
        raise Failed("needs_worker", "call.publish works only in a worker: run the step in a "
                     "stepd.Worker, or publish with a Client")

    def submit(self, job: Mapping[str, Any]) -> None:
        raise Failed("needs_worker", "call.submit works only in a worker: run the step in a "
                     "stepd.Worker, or submit with a Client")

    def files(self) -> Path:
        raise Failed("needs_worker", "call.files works only in a worker: run the step in a "
                     "stepd.Worker, or pass it job.files as an argument")


def already_saved() -> Future[None]:
    saved: Future[None] = Future()
    saved.set_result(None)
    return saved


class _TestChannel(Channel):
    """The channel of a `Call()` that a test has made. Only an active TaskKit keeps what it gets."""

    _files = TemporaryFiles()

    def save(self, checkpoint: Any, jobs: Mapping[str, Any]) -> Future[None]:
        capture = self._capture("save")
        capture.checkpoints.append(literal(checkpoint))
        for job in jobs.values():
            capture.add_job(literal(job))
        return already_saved()

    def publish(self, message: Mapping[str, Any]) -> None:
        self._capture("publish").add_message(literal(message))

    def submit(self, job: Mapping[str, Any]) -> None:
        self._capture("submit").add_job(literal(job))

    def stream(self, chunk: Any) -> None:
        if capture := _capture.current():
            capture.chunks.append(literal(chunk))

    def files(self) -> Path:
        self._capture("files")
        return self._files.path

    def _capture(self, verb: str) -> "_capture.Capture":
        if current_call():  # A step has called another one directly, and the work would be lost.
            raise Failed("needs_worker", f"call.{verb} does nothing on a Call(): pass on the "
                         "step's own call, or use stepd.current_call()")
        return _capture.current() or _capture.Capture()


call_in_context: ContextVar["Call | None"] = ContextVar("stepd_call", default=None)


def current_call() -> "Call | None":
    """The call of the step that this code runs in. It is None elsewhere, as in a workflow function.

    It is a context variable, so `asyncio.to_thread` passes it on, but `threading.Thread` does not.
    """
    return call_in_context.get()


#: The call that gets the records of `logging` which are made in this context.
logging_channel: ContextVar[Channel | None] = ContextVar("stepd_logging_channel", default=None)


class CallLog:
    """Writes to the logger `stepd.steps`, and in a worker also to the job's log.

    Positional arguments fill the message as in `logging`. Keyword arguments become fields.
    """

    def __init__(self, call: "Call") -> None:
        self._call = call

    def debug(self, message: object, /, *arguments: object, **values: Any) -> None:
        self._write(logging.DEBUG, message, arguments, values)

    def info(self, message: object, /, *arguments: object, **values: Any) -> None:
        self._write(logging.INFO, message, arguments, values)

    def warning(self, message: object, /, *arguments: object, **values: Any) -> None:
        self._write(logging.WARNING, message, arguments, values)

    def error(self, message: object, /, *arguments: object, **values: Any) -> None:
        self._write(logging.ERROR, message, arguments, values)

    def exception(self, message: object, /, *arguments: object, **values: Any) -> None:
        """An error, with the exception that is being handled."""
        self.error(message, *arguments, **{"traceback": traceback.format_exc(), **values})

    def _write(self, level: int, message: object, arguments: tuple[object, ...],
               values: Mapping[str, Any]) -> None:
        try:
            text = str(message) % arguments if arguments else str(message)
        except (TypeError, ValueError):  # A mistake in a log line must not fail the step.
            text = f"{message} {arguments}"
        if _log.isEnabledFor(level) and not has_secrets(self._call):
            token = logging_channel.set(None)  # The job gets the line below, with its fields.
            try:
                _log.log(level, "%s job=%s step=%s%s", text, self._call.job, self._call.step,
                         "".join(f" {name}={value!r}" for name, value in values.items()))
            finally:
                logging_channel.reset(token)
        self._call._channel.log(logging.getLevelName(level).lower(), text, values)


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
    #: When the call began, stepd was going to wait this long. 0 if there is no timeout.
    time_left_ms: int = 0
    #: In a compensation: the step's output as JSON, or None if stepd has not received it.
    output: Any = None
    #: The last one that an earlier call gave to `heartbeat`, `save` or Suspend.
    checkpoint: Any = None
    #: It never falls within a job. A call with a lower one than the job's last call is outdated.
    fencing_token: int = 0
    #: "execute", "compensate" or "probe".
    phase: str = "execute"
    #: In a worker: the W3C trace context, if stepd's traces are on.
    traceparent: str | None = None
    tracestate: str | None = None
    #: In a worker: the correlation id of the message that the job handles.
    correlation: str | None = None
    #: The job that the client started. `job` differs from it in an operation or a loop's body.
    outermost_job: str = ""
    #: The labels of the worker that runs the call, sorted.
    labels: Sequence[str] = ()
    #: In a worker: stepd will not retry a failure of this call.
    last_attempt: bool = False
    #: Like `outermost_job`, but the same through all resumes.
    first_job: str = ""

    # A worker sets it on the instance. It is not a field, so that `asdict(call)` is plain data.
    _channel: ClassVar[Channel] = _TestChannel()

    @property
    def cancelled(self) -> bool:
        """Whether the call must stop. Raise Cancelled then, because returning means success."""
        return self._channel.stop_reason is not None

    @property
    def log(self) -> CallLog:
        return CallLog(self)

    @property
    def files(self) -> Path:
        """The job's folder `job.files`, which is created if it is missing.

        Raises Retry if no folder is configured, or if this worker cannot use it.
        """
        return self._channel.files()

    def heartbeat(self, progress: float | None = None, note: str | None = None,
                  checkpoint: Any = None) -> None:
        """Reports that the call is alive, without blocking. Raises Cancelled if it must stop.

        `progress` is from 0 to 1. `checkpoint` is saved in the background, and with any outcome.
        In a step server this does nothing.
        """
        self._channel.heartbeat(progress, note, checkpoint)

    def stream(self, chunk: Any) -> None:
        """Sends a text or another JSON value to those who follow the submitted job.

        It never blocks or raises: a chunk that is not JSON of at most 64 KiB becomes a gap. In a
        step server, this does nothing.
        """
        self._channel.stream(chunk)

    def sleep(self, seconds: float) -> None:
        """Like `time.sleep`, but raises Cancelled as soon as the call must stop."""
        self._channel.sleep(seconds)

    def save(self, checkpoint: Any, *, jobs: Mapping[Any, Mapping[str, Any]] | None = None) -> None:
        """Returns once the checkpoint is on disk, or raises Cancelled or stepd.NotStored.

        `jobs` maps names, such as the ids of rows, to up to 10,000 jobs. They are committed with
        the checkpoint, and stay however the call ends. A name submits only once in this step.
        """
        self._channel.save(checkpoint, _named_jobs(jobs)).result()

    async def save_async(self, checkpoint: Any, *,
                         jobs: Mapping[Any, Mapping[str, Any]] | None = None) -> None:
        """`save` for an `async` function."""
        await asyncio.wrap_future(self._channel.save(checkpoint, _named_jobs(jobs)))

    def publish(self, type: str, body: Any = None, *, correlation: str | None = None,
                headers: Mapping[str, str] | None = None, id: str | None = None) -> None:
        """Publishes a message in the commit of this call's next checkpoint, or of its success."""
        optional = {"correlation": correlation, "headers": headers and dict(headers), "id": id}
        self._channel.publish({"type": type, "body": body, **{
            name: value for name, value in optional.items() if value is not None}})

    def submit(self, job: Mapping[str, Any]) -> None:
        """Submits an independent job, such as `step.job(...)`, once.

        The job is stored in the commit of this call's next checkpoint, or of its success.
        """
        if not isinstance(job, Mapping):
            raise TypeError("call.submit takes a job: pass step.job(...), or a dict")
        self._channel.submit(as_sent(job))


def _named_jobs(jobs: Mapping[Any, Mapping[str, Any]] | None) -> dict[str, Any]:
    if not isinstance(jobs, Mapping | None):
        raise TypeError("call.save needs a name for each job: pass jobs={name: step.job(...)}")
    return {str(name): as_sent(job) for name, job in (jobs or {}).items()}


def names_of(call: Call) -> str:
    """The fields by which a line of the process's own log names a call."""
    return f"type={call.step_type} job={call.job} step={call.step} attempt={call.attempt}"


def has_secrets(call: Call | None) -> bool:
    """The process's own log then gets no text of the call. stepd hides them in the job's log."""
    return bool(call and vars(call).get("_has_secrets"))


_DEFAULTS = {field.name: field.default for field in fields(Call)}


def call_of(request: Mapping[str, Any]) -> Call:
    """It bypasses the constructor, which is slow for a frozen dataclass."""
    given: dict[str, Any] = _DEFAULTS.copy()
    for name, value in request.items():
        if name in given and value is not None:
            given[name] = value
    given["outermost_job"] = given["outermost_job"] or given["job"]
    given["first_job"] = given["first_job"] or given["outermost_job"]
    if "has_secrets" in request:
        given["_has_secrets"] = True
    if given["output"]:
        given["output"] = without_notes(given["output"])
    call = object.__new__(Call)
    object.__setattr__(call, "__dict__", given)
    return call
