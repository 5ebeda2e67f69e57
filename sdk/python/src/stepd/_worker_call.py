"""One call in a worker, from its request to the line of its result."""

import asyncio
import concurrent.futures
import contextlib
import logging
import marshal
import os
import sys
import threading
import traceback
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from concurrent.futures import Future
from pathlib import Path
from typing import Any, NoReturn

from . import errors
from ._flow import Workflow
from ._flow_errors import BlockTimedOut, WorkflowBug, WorkflowChanged
from ._flow_fit import HistoryUnavailable
from ._job_files import create_job_folder, share_contents
from ._step import BadInput
from ._steps_answers import answer_for_error, answer_for_exception, answer_for_result
from ._steps_call import Call, Cancelled, Channel, call_of, logging_channel, names_of
from ._steps_outcomes import Outcome, Retry
from ._steps_registry import Registry
from ._transport import Json
from ._worker_background import BackgroundWork, running_call
from ._worker_cache import FunctionCache
from ._worker_link import Link, encode, now, post
from ._worker_logging import traceback_of
from ._worker_rollback import (
    BODY_SECONDS, POLL_SECONDS, ROLLBACKS, holds_running_task, may_await_answer,
)
from ._worker_timeouts import TimeoutRaiser, stack_of

INTERRUPTED = "interrupted"
NOT_STARTED = b'"outcome":"not_started"'
RESULT = b'{"type":"result"'
_TEXT_CHARACTERS_MAX = 8000
_HELD_LOG_BYTES_MAX = 64 << 10
_CHUNK_BYTES_MAX = 64 << 10
_SAVED_JOBS_BYTES_MAX = 16 << 20
_PENDING_BYTES_MAX = 14 << 20  # It leaves room in a frame for named jobs and a checkpoint.
_CANCELLATIONS = (Cancelled, asyncio.CancelledError, concurrent.futures.CancelledError)
_log = logging.getLogger("stepd.worker")


class _Unavailable(Exception):
    """This worker cannot run the call, but one of another build may (U4)."""

    @property
    def is_bad_input(self) -> bool:
        """The application's validators may raise any exception."""
        return isinstance(self.args[0], BadInput) or not isinstance(self.args[0], (str, Outcome))


def _text(value: object) -> str:
    """Text for people is shortened and repaired, so that it never fails a call."""
    return str(value)[:_TEXT_CHARACTERS_MAX].encode(errors="replace").decode()


def _may_be_hang_up(error: BaseException) -> bool:
    """Whether the step may have stopped waiting for an answer, as at its HTTP client's timeout."""
    if isinstance(error, Outcome):
        return (error._answer["outcome"] in ("retry", "effect_unknown")
                and not error._answer.get("no_effect"))
    return not isinstance(error, (*_CANCELLATIONS, errors.Refused))


def _exit_forked_child(error: BaseException | None) -> NoReturn:
    """A child of `os.fork` has left the step's function. It must not go on as a worker."""
    status = error.code if isinstance(error, SystemExit) else error
    try:
        if status and not isinstance(status, int):
            traceback.print_exception(error)
        sys.stdout.flush()
    finally:
        os._exit(status if isinstance(status, int) else status is not None)


class WorkerCall(Channel):
    """The methods of Channel are for any thread. Those that say so need the link's lock."""

    # Most calls never change these, so they are not set for each one.
    has_slot = has_begun = has_ended = False
    #: A checkpoint closes a batch of the jobs and messages before it. These have no confirmation.
    _batches: list[bytes] | None = None
    _sent = _confirmed = _pending_bytes = 0  # They count sends, batches and bytes.
    _unsaved = b""  # This checkpoint of a heartbeat waits for `_saving`.
    _saving: Future[None] | None = None
    _saving_jobs: Future[None] | None = None
    background: BackgroundWork | None = None
    asks: dict[int, bytes] | None = None  # These are the lines of its unanswered asks.
    _task: asyncio.Task[Any] | None = None
    _stopped: threading.Event | None = None
    _beat: dict[bytes, bytes] | None = None  # the fields of the heartbeat that is not sent yet
    _coroutine: object = None
    _files: Path | None = None
    _jobs: list[bytes] | None = None
    _spared: list[object] | None = None  # It holds what the step awaited when a rollback came.
    _next_beat = _cancel_by = 0.0
    _last_ask = _thread = 0
    _held_log: deque[bytes] | None = None  # the last lines for which the link has had no room
    _held_log_bytes = _dropped_lines = _chunks = 0
    _last_gap = b""  # It stands for the last chunk, if the link has had no room for that.

    def __init__(self, request: Json, registry: Registry, link: Link,
                 loop: asyncio.AbstractEventLoop, functions: FunctionCache) -> None:
        self.number: int = request["call"]
        self.request = request
        self.is_turn = "workflow" in request
        self.arrived = now()
        self._registry = registry
        self._link = link
        self._loop = loop
        self._functions = functions
        self._step = registry._steps.get(request["step_type"])
        signature = self._step._phases.get(request["phase"]) if self._step else None
        # A workflow function has an event loop of its own, which runs on a step's thread.
        self.is_async = (signature is not None and signature.is_async
                         and not isinstance(self._step, Workflow))
        self._messages: list[bytes] = []
        self._asks: dict[int, Future[None]] = {}
        self._history: Json | None = None

    def __str__(self) -> str:
        call = call_of(self.request)
        return f"{call.step_type} (job {call.job}, step {call.step}, attempt {call.attempt})"

    def run(self, raiser: TimeoutRaiser | None = None) -> bytes:
        """Runs a plain function, and returns the fields of the result."""
        function: Callable[[], Any]

        def stoppable() -> Any:
            result = raiser.run(self, function) if raiser else function()
            if result is not None and asyncio.iscoroutine(result):
                return self._await(result)  # A decorator has hidden an `async` function.
            return result

        began, self._thread = now(), threading.get_ident()
        if isinstance(self._step, Workflow):
            return self._run_turn(self._step) + b',"duration_us":%d' % ((now() - began) * 1e6)
        running_call.set(self)
        token = logging_channel.set(self if self._registry._forwards_logging else None)
        try:
            call, function = self._bind()
            hooks = self._registry._hooks_of[call.step_type]
            answer = answer_for_result(call.phase, hooks.run(call, stoppable, lambda: self._loop))
            answer = self._registry._checked_answer(call, answer, "typed" in self.request)
        except BaseException as error:
            answer = self._answer_for(error)
        finally:
            logging_channel.reset(token)
        return self._fields(answer, began)

    async def run_async(self) -> bytes:
        began, self._thread = now(), threading.get_ident()
        self._task = asyncio.current_task()
        running_call.set(self)
        logging_channel.set(self if self._registry._forwards_logging else None)  # for this task
        try:
            call, function = self._bind()
            hooks = self._registry._hooks_of[call.step_type]
            answer = answer_for_result(
                call.phase, await hooks.run_async(call, lambda: self._await(function())))
            answer = self._registry._checked_answer(call, answer, "typed" in self.request)
        except BaseException as error:
            answer = self._answer_for(error)
        return self._fields(answer, began)

    def end(self, fields: bytes) -> None:
        """Queues the result, with a checkpoint that was held back. It needs the lock."""
        if checkpoint := self._unsaved or self._beat and self._beat.get(b"checkpoint"):
            fields += b',"checkpoint":' + checkpoint
        fields += self._pending()
        if self._held_log:
            self._send_held_log()
        if self._last_gap:
            self._link.lines.append(self._last_gap)
        self._link.lines.append(b'%b,"call":%d,%b}' % (RESULT, self.number, fields))
        if not self._link.is_supervised:
            self._link.ended.append((self.number, self.request.get("ticket"), now() - self.arrived))
        self.has_ended = True
        self._beat = None
        if self._asks:
            self._refuse_asks()

    def stop(self, reason: str, answer_wait: float = 0) -> None:
        """It needs the lock. The first reason counts.

        A rollback leaves an `async` step `answer_wait` seconds to finish its requests.
        """
        if self.stop_reason is None:
            self._cancel_by = now() + answer_wait if reason in ROLLBACKS else 0
            self.stop_reason = reason
            post(self._loop, self._cancel)
            if self._held_log:
                self._send_held_log()
            if self._stopped:
                self._stopped.set()
        if reason == INTERRUPTED:
            self._cancel_by = 0
            self._refuse_asks()

    def log_timeout(self) -> None:
        """It runs the application's log handlers, so the caller must not hold the lock."""
        stack = stack_of(self._thread, self._coroutine)
        if self._registry._forwards_logging:
            self.log("warning", "a step has timed out", {"traceback": stack})
        with contextlib.suppress(Exception):  # A faulty filter must not lose the stop.
            _log.warning("a step has timed out %s\n%s", names_of(call_of(self.request)), stack)

    def answer(self, ask: int, answer: Json) -> None:
        """Ends a `save`, or a turn's request for its history. It needs the lock."""
        saved = self._asks.pop(ask, None)
        (self.asks or {}).pop(ask, None)
        self._history = answer.get("history")
        if saved and (answer.get("saved") or isinstance(self._step, Workflow)):
            saved.set_result(None)
        elif saved:
            saved.set_exception(
                Cancelled(self.stop_reason) if self.stop_reason else errors.NotStored(
                    f"stepd has not saved the checkpoint of {self}; see its log", "not_saved"))

    def heartbeat(self, progress: float | None, note: str | None, checkpoint: Any) -> None:
        link, beat = self._link, {}
        if progress is not None:
            beat[b"progress"] = b"%.6g" % min(1, max(0, progress))
        if note is not None:
            beat[b"note"] = encode(_text(note), "the note")
        with link.lock:
            if checkpoint is not None:
                self._unsaved = self._encode_checkpoint(checkpoint)
            if self._batches:
                self._save_in_background()
            elif self._unsaved:
                beat[b"checkpoint"], self._unsaved = self._unsaved, b""
            is_planned = self._beat is not None
            self._beat = (self._beat or {}) | beat
            delay = self._next_beat - now()
        if not is_planned and delay > 0:
            post(link.loop, link.loop.call_later, delay, self._send_beat)
        elif not is_planned:
            self._send_beat()
        self._raise_if_stopped()

    def sleep(self, seconds: float) -> None:
        with self._link.lock:
            stopped = self._stopped = self._stopped or threading.Event()
        if self.stop_reason is None:
            stopped.wait(seconds)
        self._raise_if_stopped()

    def save(self, checkpoint: Any, jobs: Mapping[str, Any]) -> Future[None]:
        if not jobs:
            return self._save(self._encode_checkpoint(checkpoint))
        field = b',"jobs":' + encode(jobs, "the jobs of call.save", _SAVED_JOBS_BYTES_MAX)
        text = self._encode_checkpoint(checkpoint)
        with self._link.lock:
            if self._saving_jobs and not self._saving_jobs.done():
                raise RuntimeError("another call.save with jobs has not returned: wait for it")
            saved = self._saving_jobs = self._save(text + field)
        return saved

    def _save(self, checkpoint: bytes) -> Future[None]:
        def confirm(saved: Future[None]) -> None:
            if saved.exception():
                return
            if self._batches and end > self._confirmed:
                del self._batches[:end - self._confirmed]
                self._confirmed, self._pending_bytes = end, sum(map(len, self._batches))
            self._save_in_background()

        with self._link.lock:
            end = self._confirmed + len(self._batches or ())
            self._saving = saved = self._ask(b'"checkpoint":' + checkpoint + self._pending())
            saved.add_done_callback(confirm)
        return saved

    def _save_in_background(self) -> None:
        """A beat gets no confirmation, so it cannot carry jobs or messages. It needs the lock."""
        if self._unsaved and not self.has_ended and (not self._saving or self._saving.done()):
            self._save(self._unsaved)

    def _pending(self) -> bytes:
        return b',"pending":[%b]' % b",".join(self._batches) if self._batches else b""

    def _ask(self, field: bytes) -> Future[None]:
        if self._link.is_forked:
            raise RuntimeError("a forked child cannot save a checkpoint: return it to the step")
        saved: Future[None] = Future()
        saved.set_running_or_notify_cancel()  # A cancelled waiter then leaves it alone.
        with self._link.lock:
            self._last_ask += 1
            self._asks[self._last_ask] = saved
            self._drop_held_checkpoint()
            if self.has_ended:
                self._refuse_asks()
            else:
                line = b'{"type":"ask","call":%d,"ask":%d,%b}' % (
                    self.number, self._last_ask, field)
                self.asks = (self.asks or {}) | {self._last_ask: line}
                self._link.lines.append(line)
        self._link.wake()
        return saved

    def publish(self, message: Mapping[str, Any]) -> None:
        text = self._for_result("publish", "message", message)
        with self._link.lock:
            self._messages.append(text)

    def submit(self, job: Mapping[str, Any]) -> None:
        text = self._for_result("submit", "job", job)
        with self._link.lock:
            self._jobs = self._jobs or []
            self._jobs.append(text)

    def files(self) -> Path:
        self._files = create_job_folder(self.request)
        return self._files

    def _for_result(self, verb: str, noun: str, value: Mapping[str, Any]) -> bytes:
        if self._link.is_forked:
            raise RuntimeError(f"a forked child cannot {verb} a {noun}: return it to the step")
        if self.has_ended:
            raise RuntimeError(f"the call of {self} has ended: {verb} before the step returns")
        return encode(value, f"the {noun}", self._link.message_bytes_max)

    def log(self, level: str, message: str, values: Mapping[str, Any]) -> None:
        entry = {"type": "log", "call": self.number, "level": level, "message": _text(message)}
        try:
            line = encode(entry | {"fields": values}, "the line", 8 * _TEXT_CHARACTERS_MAX)
        except ValueError:
            line = encode(entry | {"fields": {_text(name): _text(value)
                                              for name, value in values.items()}}, "the line")
        with self._link.lock:
            if self.has_ended:
                return
            held = self._held_log = self._held_log or deque()
            held.append(line)
            self._held_log_bytes += len(line)
            while self._held_log_bytes > _HELD_LOG_BYTES_MAX and len(held) > 1:
                self._held_log_bytes -= len(held.popleft())
                self._dropped_lines += 1
            if self._held_log_bytes <= self._link.log_bytes_left:
                self._send_held_log()

    def stream(self, chunk: Any) -> None:
        try:
            data = b',"data":' + encode(chunk, "the chunk", _CHUNK_BYTES_MAX)
        except ValueError:
            data = b""  # stepd shows a gap, and writes a warning to the job's log.
        link = self._link
        with link.lock:
            if self.has_ended or link.is_forked:
                return
            head = b'{"type":"chunk","call":%d,"index":%d' % (self.number, self._chunks)
            self._chunks += 1
            self._last_gap = head + b"}" if link.chunk_bytes_left <= 0 else b""
            if not self._last_gap:
                link.lines.append(head + data + b"}")
                link.chunk_bytes_left -= len(head) + len(data)
                link.wake_soon()

    def _send_held_log(self) -> None:
        """It needs the lock. A call that ends or is stopped sends its last lines in any case."""
        held, self._held_log = self._held_log or deque(), None
        if self._dropped_lines:
            held[0] = b'%b,"dropped":%d}' % (held[0][:-1], self._dropped_lines)
        self._link.log_bytes_left -= self._held_log_bytes
        self._held_log_bytes = self._dropped_lines = 0
        self._link.lines += held
        self._link.wake_soon()

    def _run_turn(self, workflow: Workflow[Any, Any]) -> bytes:
        replay = None
        try:
            if "workflow" not in self.request:
                raise _Unavailable("stepd did not call it as a workflow function")
            turn = self.request["workflow"]
            if not (replay := self._functions.take(self.request)):
                try:
                    replay = workflow._new_replay(self.request)
                except Exception as error:
                    raise _Unavailable(error) from None
                if turn["operations"] and not turn.get("history"):
                    turn["history"] = self._ask_history(b"")
                replay.ask_arguments = self._ask_arguments
                call, received = replay.call, self.request
            else:
                call, received = call_of(self.request), turn["results"]
            replay.data_bytes += len(marshal.dumps(received, 2))  # This is faster than JSON.
            vars(call)["_channel"] = self
            answer = self._registry._checked_answer(call, replay.turn(call, turn),
                                                    "typed" in self.request)
            if answer["outcome"] == "suspended":
                self.request["workflow"] = self._history = None  # The cached function keeps `self`.
                answer["workflow"]["cache"], replay = self._functions.put(replay), None
            return self._encode_answer(answer)
        except HistoryUnavailable:
            return NOT_STARTED
        except _Unavailable as error:
            return self._encode_answer(self._answer_for(error))
        except BaseException as error:
            return self._encode_answer(self._answer_for_bug(error))
        finally:
            if replay:
                self._functions.close(replay)

    def _ask_history(self, fields: bytes) -> Json:
        self._history = None
        if self.stop_reason is None:
            self._ask(b'"history":true' + fields).result()
        if not self._history:
            raise HistoryUnavailable
        return self._history

    def _ask_arguments(self, numbers: list[int]) -> list[Json]:
        return list(self._ask_history(b',"arguments":' + encode(numbers, "the list"))["arguments"])

    def _answer_for_bug(self, error: BaseException) -> Json:
        if isinstance(error, WorkflowChanged):
            is_late = isinstance(error, BlockTimedOut)
            _log.warning("%s %s: %s", self,
                         "has timed out" if is_late else "does not fit its history", error)
            return Retry("workflow_changed", str(error), details=error._details)._answer
        _log.error("the workflow function %s has a bug", self, exc_info=error)
        if self._registry._forwards_logging:
            self.log("error", "the workflow function has a bug", {"traceback": traceback_of(error)})
        if isinstance(error, WorkflowBug):
            return Retry(error._code, str(error), details=error._details)._answer
        return answer_for_exception(error)

    def _bind(self) -> tuple[Call, Callable[[], Any]]:
        if self._step is None:
            raise _Unavailable(f"this worker has no step {self.request['step_type']}")
        try:
            call, function = self._step._bind(self.request)
        except Exception as error:
            raise _Unavailable(error) from None
        vars(call)["_channel"] = self
        return call, function

    async def _await(self, result: Awaitable[Any]) -> Any:
        """After the function has ended, a stop must not cancel the clean-up of its hooks."""
        if self._task is None and self.stop_reason:
            self._loop.call_soon(self._cancel)
        self._task = asyncio.current_task()
        self._coroutine = result
        try:
            output = await result
            if self._spared and self._task and self.stop_reason == "abandon":
                raise Cancelled("abandon")  # A success would override the abandon.
            return output
        finally:
            self._task = self._coroutine = self._spared = None

    def _spare(self, awaited: object) -> None:
        """Puts off the cancel until shortly after the step has got what it awaits."""
        with self._link.lock:
            if not self._spared and self._link.is_supervised:
                self._link.lines.append(b'{"type":"excuse","call":%d,"seconds":%f}'
                                        % (self.number, self._cancel_by - now()))
                self._link.wake()
            self._spared = self._spared or [awaited]
            if awaited is not self._spared[0]:
                self._cancel_by = min(self._cancel_by, now() + BODY_SECONDS)
        self._loop.call_later(POLL_SECONDS, self._cancel)

    def _cancel(self) -> None:
        if not (task := self._task) or task.done():
            return
        awaited = getattr(self._coroutine, "cr_await", None)
        if self.may_be_undone() and may_await_answer(awaited):
            if now() < self._cancel_by:
                self._spare(awaited)
                return
            self._warn_of_request("was cancelled at an await")
        elif self.may_be_undone() and holds_running_task(self._coroutine):
            self._warn_of_request("was cancelled while it had other tasks")
        self._task = None
        task.cancel(self.stop_reason)

    def may_be_undone(self) -> bool:
        return self.request["phase"] == "execute" and not self.is_turn and bool(
            self.request.get("has_compensation")
            or self._step and "compensate" in self._step._phases)

    def _warn_of_request(self, fact: str) -> None:
        self.log("warning", f"the step {fact}, and a request of it may still take effect: if the "
                 "step is compensated, check the service", {})

    def _raise_if_stopped(self) -> None:
        if self.stop_reason is None:
            return
        with contextlib.suppress(RuntimeError):  # This thread may have no event loop.
            if asyncio.current_task() is self._task:
                self._task = None  # Cancelling it as well would interrupt its clean-up.
        raise Cancelled(self.stop_reason)

    def _answer_for(self, error: BaseException) -> Json:
        if self._link.is_forked:
            _exit_forked_child(error)
        if isinstance(error, _Unavailable):
            _log.warning("a call of %s is left to other workers: %s", self, error)
            return {"outcome": "not_started", "code": "step_unavailable", "message": error,
                    **({"bad_input": True} if error.is_bad_input else {})}
        if self.stop_reason and self.may_be_undone() and _may_be_hang_up(error):
            self._warn_of_request(f"raised {type(error).__name__} after its stop")
        if self.stop_reason is None or isinstance(error, (Outcome, errors.Refused)):
            return answer_for_error(error, call_of(self.request))
        if not isinstance(error, _CANCELLATIONS):
            _log.warning("a call of %s raised an exception as it stopped", self,
                         exc_info=None if "has_secrets" in self.request else error)
        return {"outcome": INTERRUPTED if self.stop_reason == INTERRUPTED else "cancelled"}

    def _fields(self, answer: Json, began: float) -> bytes:
        if self._link.is_forked:
            _exit_forked_child(None)
        if self._files and "files_user" not in self.request:
            share_contents(self._files)
        duration = b',"duration_us":%d' % ((now() - began) * 1e6)
        try:
            return self._encode_answer(answer) + duration
        except ValueError as error:
            _log.error("the result of %s cannot be recorded: %s", self, error)
            return self._encode_answer({"outcome": "bad_answer", "message": error}) + duration

    def _encode_answer(self, answer: Json) -> bytes:
        link = self._link
        bytes_max = link.message_bytes_max - min(link.checkpoint_bytes_max + 200,
                                                 link.message_bytes_max // 2)
        if answer["outcome"] == "succeeded":
            fields = encode(answer["output"], "the step's output", sys.maxsize)
            if len(fields) > link.output_bytes_max:
                return self._refuse_output(len(fields))
            fields = b'"outcome":"succeeded","output":' + fields
            if "workflow" in answer and answer["workflow"] != {"discard": []}:
                fields += b',"workflow":' + encode(answer["workflow"], "the function's answer")
            if self._messages:
                fields += b',"messages":[%b]' % b",".join(self._messages)
            if self._jobs:
                fields += b',"jobs":[%b]' % b",".join(self._jobs)
            if len(fields) + self._pending_bytes > bytes_max:
                raise ValueError(f"the step's output, jobs and messages exceed {bytes_max} bytes")
            return fields
        if self.is_turn and answer["outcome"] == "suspended":
            return b'"outcome":"suspended","workflow":' + encode(
                answer["workflow"], "the function's answer", bytes_max)
        if "checkpoint" in answer:
            self._encode_checkpoint(answer["checkpoint"])
            with link.lock:
                self._drop_held_checkpoint()
        texts = {name: _text(answer[name]) for name in ("code", "message") if name in answer}
        return encode(answer | texts, "the step's result", bytes_max)[1:-1]

    def _refuse_output(self, size: int) -> bytes:
        message = f"the output has {size} bytes, and the limit is {self._link.output_bytes_max}"
        _log.error("the result of %s cannot be recorded: %s", self, message)
        return self._encode_answer(
            {"outcome": "bad_answer", "code": "output_too_large", "message": message})

    def _encode_checkpoint(self, checkpoint: Any) -> bytes:
        """It also closes the batch of jobs and messages that the checkpoint commits."""
        text = encode(checkpoint, "the checkpoint", self._link.checkpoint_bytes_max)
        with self._link.lock:
            if self._jobs or self._messages:
                jobs = self._jobs or []
                batch = b'{"after":%d,"jobs":[%b],"messages":[%b]}' % (
                    self._sent, b",".join(jobs), b",".join(self._messages))
                if len(batch) + self._pending_bytes > _PENDING_BYTES_MAX:
                    raise ValueError("the jobs and messages that are not saved yet exceed 14 MiB: "
                                     "use call.save more often")
                self._sent += len(jobs) + len(self._messages)
                self._pending_bytes += len(batch)
                self._batches = self._batches or []
                self._batches.append(batch)
                self._jobs, self._messages = None, []
        return text

    def _drop_held_checkpoint(self) -> None:
        """It would overwrite a newer one."""
        self._unsaved = b""
        if self._beat:
            self._beat.pop(b"checkpoint", None)

    def _send_beat(self) -> None:
        with self._link.lock:
            if self._beat is None or self.has_ended:
                return
            fields = b"".join(b',"%b":%b' % field for field in self._beat.items())
            self._link.lines.append(b'{"type":"beat","call":%d%b}' % (self.number, fields))
            self._beat = None
            self._next_beat = now() + min(1, (self.request.get("heartbeat_ms") or 4000) / 4000)
        self._link.wake_soon()

    def _refuse_asks(self) -> None:
        for ask in list(self._asks):
            self.answer(ask, {})
