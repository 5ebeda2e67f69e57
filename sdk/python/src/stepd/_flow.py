"""A workflow function, and what it can do: the `Flow` that it receives."""

import asyncio
import contextlib
import copy
import hashlib
import inspect
import math
import pickle
import sys
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from dataclasses import dataclass, is_dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Concatenate, Generic, NoReturn, ParamSpec, TypeVar, cast, overload
from uuid import UUID

from ._flow_arguments import (
    CALL, EVENT_WAITS, MULTI_WAIT, SEND, SUBMIT, Duration, canonical, digest_of, duration_text,
    event_keys, instant_text, retry_policy, target_of, with_secrets,
)
from ._flow_cancel import Stopped
from ._flow_events import (
    Event, KeyedEvent, TypedEvent, TypedLoad, event_of, events_of, first_event_of,
    multi_wait_arguments,
)
from ._flow_fit import sort_sets
from ._flow_loop import FlowLoop
from ._flow_operation import PERMANENT, EventWait, Operation
from ._flow_replay import Replay
from ._flow_requests import Method, Send, send_of
from ._round_trip import RoundTrip, check_untyped
from ._step import Step
from ._step_job import as_sent, default_fields
from ._steps_call import Call, CallLog
from ._steps_types import Forms
from ._transport import Json
from ._value_notes import without_notes
from ._values import NotPlain, Secret, literal, plain_copy
from .errors import Refused

_P = ParamSpec("_P")
_R = TypeVar("_R")
_A = TypeVar("_A")
_B = TypeVar("_B")
_Value = TypeVar("_Value", covariant=True)
_EPOCH = datetime.fromtimestamp(0, UTC)
_ITEMS_MAX = 100_000
_PARALLEL_MAX = 1000


@dataclass(frozen=True)
class Winner(Generic[_Value]):
    """The result of `flow.first`. `index` is the winner's position among the arguments."""

    index: int
    value: _Value


@dataclass(frozen=True)
class Compensation:
    """A step with its arguments, from `flow.compensation`."""

    _request: Json


class _FlowLog(CallLog):
    def __init__(self, replay: Replay) -> None:
        self._replay = replay

    def _write(self, level: int, message: object, arguments: tuple[object, ...],
               values: Mapping[str, Any]) -> None:
        if not self._replay.is_replaying and not self._replay.is_muted:
            self._replay.call.log._write(level, message, arguments, values)


class Operations:
    """Starts operations. `flow.options` returns one whose operations have those options."""

    def __init__(self, replay: Replay, id: str | None = None, options: Json | None = None) -> None:
        self._replay = replay
        self._id = id
        self._options = options or {}

    @overload
    def run(self, step: str, /, **args: Any) -> Operation[Any]: ...

    @overload
    def run(self, step: Callable[Concatenate[Call, _P], Coroutine[Any, Any, _R]], /,
            *values: _P.args, **args: _P.kwargs) -> Operation[_R]: ...

    @overload
    def run(self, step: Callable[Concatenate[Call, _P], _R], /,
            *values: _P.args, **args: _P.kwargs) -> Operation[_R]: ...

    @overload
    def run(self, step: Step[_P, Coroutine[Any, Any, _R]], /,
            *values: _P.args, **args: _P.kwargs) -> Operation[_R]: ...

    @overload
    def run(self, step: Step[_P, _R], /, *values: _P.args, **args: _P.kwargs) -> Operation[_R]: ...

    def run(self, step: Any, /, *values: Any, **args: Any) -> Operation[Any]:
        """Runs a step, given as the decorated function or as any step type.

        Awaiting it returns the output, or raises StepFailed or StepInDoubt. A type checker needs
        the step's Call parameter, if any, to be its first or to have a default.
        """
        return self._add(step, *self._request(step, values, args))

    @overload
    def workflow(self, function: str, /, **args: Any) -> Operation[Any]: ...

    @overload
    def workflow(self, function: "Workflow[_P, _R]", /,
                 *values: _P.args, **args: _P.kwargs) -> Operation[_R]: ...

    def workflow(self, function: Any, /, *values: Any, **args: Any) -> Operation[Any]:
        """Runs a workflow function, or the function or stored workflow of this name."""
        if not isinstance(function, str):
            return self.run(function, *values, **args)
        request, text, given = self._request(function, values, args)
        return self._add(function, self._of_workflow(request), text, given)

    @overload
    def map(self, step: str, items: Iterable[Mapping[str, Any]], /, *,
            parallel: int = 10) -> Operation[list[Any]]: ...

    @overload
    def map(self, step: Callable[..., Coroutine[Any, Any, _R]], items: Iterable[Mapping[str, Any]],
            /, *, parallel: int = 10) -> Operation[list[_R]]: ...

    @overload
    def map(self, step: Callable[..., _R], items: Iterable[Mapping[str, Any]], /, *,
            parallel: int = 10) -> Operation[list[_R]]: ...

    def map(self, step: Any, items: Iterable[Mapping[str, Any]], /, *,
            parallel: int = 10) -> Operation[Any]:
        """Runs a step or function for each of up to 100,000 items, `parallel` at a time.

        An item is a dict of the step's arguments, and the outputs come in the same order. The first
        failure undoes the other items, and is raised.
        """
        return self._add(step, *self._map_request(step, items, parallel))

    def map_workflow(self, name: str, items: Iterable[Mapping[str, Any]], /, *,
                     parallel: int = 10) -> Operation[list[Any]]:
        """Like `map`, for the stored workflow or the function of this name."""
        request, text, given = self._map_request(name, items, parallel)
        return self._add(name, self._of_workflow(request), text, given)

    def submit(self, job: Mapping[str, Any]) -> Operation[str]:
        """Submits an independent job, such as `function.job(...)`. The result is its id.

        The job is submitted once, and a rollback of this function leaves it alone.
        """
        if self._options:
            self._replay.refuse(f"flow.submit cannot have {min(self._options)}: set that in the "
                                "job, and pass only id to flow.options")
        if not isinstance(job, Mapping):
            self._replay.refuse("flow.submit takes a job: pass function.job(...), or a dict")
        try:
            job = as_sent(job)
        except Refused as error:
            self._replay.refuse(f"in the job of {self._name(SUBMIT)}, {error}")
        request, _, given = self._request(SUBMIT, (), job)
        request["args"] = with_secrets(request["args"], request.pop("secrets", {}))
        # A deploy that changes a step's settings must not change the digest.
        defaults = default_fields(request["args"])
        own = {name: value for name, value in request["args"].items() if name not in defaults}
        return self._replay.add(request, canonical(without_notes(own)), given, self._id,
                                lambda output: str(output["id"]))

    @overload
    def defer(self, step: str, /, **args: Any) -> None: ...

    @overload
    def defer(self, step: Callable[Concatenate[Call, _P], Any], /,
              *values: _P.args, **args: _P.kwargs) -> None: ...

    @overload
    def defer(self, step: Step[_P, Any], /, *values: _P.args, **args: _P.kwargs) -> None: ...

    def defer(self, step: Any, /, *values: Any, **args: Any) -> None:
        """Has stepd run a step once the function has ended in any way, after its compensations.

        The step that was deferred last runs first.
        """
        if extra := self._options.keys() & {"compensate", "within"}:
            self._replay.refuse(f"a deferred step cannot have {min(extra)}: remove that option")
        request, text, _ = self._request(step, values, args)
        request["digest"] = digest_of(request["step"], None if self._id else text,
                                      request.get("secrets"))
        try:
            if self._replay.accepts("flow.defer"):
                self._replay.additions.defer(request, text, self._id)
                self._replay.data_bytes += len(text)
        except ValueError as error:
            self._replay.refuse(f"flow.defer: {error}")

    def sleep(self, duration: Duration) -> Operation[None]:
        """Waits without holding a slot. A number is in seconds."""
        return self._bundled("wait.sleep", lambda _: None,
                             time=self._duration("wait.sleep", duration))

    def sleep_until(self, time: datetime) -> Operation[None]:
        """Waits until a time with a zone, however late the wait starts."""
        try:
            text = instant_text(time)
        except (ValueError, OverflowError) as error:
            self._replay.refuse(f"{self._name('wait.until')}: {error}")
        return self._bundled("wait.until", lambda _: None, time=text)

    @overload
    def event(self, key: str) -> Operation[Event]: ...

    @overload
    def event(self, key: str, timeout: Duration | None) -> Operation[Event | None]: ...

    @overload
    def event(self, key: list[str] | tuple[str, ...]) -> Operation[KeyedEvent]: ...

    @overload
    def event(self, key: list[str] | tuple[str, ...],
              timeout: Duration | None) -> Operation[KeyedEvent | None]: ...

    @overload
    def event(self, key: str | Sequence[str], *, type: type[_R]) -> Operation[TypedEvent[_R]]: ...

    @overload
    def event(self, key: str | Sequence[str], timeout: Duration | None, *,
              type: type[_R]) -> Operation[TypedEvent[_R] | None]: ...

    @overload
    def event(self, key: str | Sequence[str], *, type: object) -> Operation[TypedEvent[Any]]: ...

    @overload
    def event(self, key: str | Sequence[str], timeout: Duration | None, *,
              type: object) -> Operation[TypedEvent[Any] | None]: ...

    def event(self, key: str | Sequence[str], timeout: Duration | None = None, *,
              type: object = None) -> Operation[Any]:
        """Waits for the oldest event with this key, or with any of these keys.

        The result is None after `timeout`. The event's data is converted to `type`, which may be a
        dict of types by key. An event that does not fit is a bug, until `job retry` sets it aside.
        """
        # A single key may be any value whose JSON is a string, such as a UUID or an Enum.
        if isinstance(key, (list, tuple)):
            return self._typed(self._multi_wait(first_event_of, key, 1, timeout=timeout), type)
        return self._typed(self._bundled(
            "wait.event", event_of, key=key, on_timeout="go_on",
            timeout=None if timeout is None else self._duration("wait.event", timeout)), type)

    @overload
    def events(self, keys: str | Sequence[str], *, limit: int, linger: Duration | None = None,
               timeout: Duration | None = None) -> Operation[list[KeyedEvent]]: ...

    @overload
    def events(self, keys: str | Sequence[str], *, limit: int, linger: Duration | None = None,
               timeout: Duration | None = None,
               type: type[_R]) -> Operation[list[TypedEvent[_R]]]: ...

    @overload
    def events(self, keys: str | Sequence[str], *, limit: int, linger: Duration | None = None,
               timeout: Duration | None = None,
               type: object) -> Operation[list[TypedEvent[Any]]]: ...

    def events(self, keys: str | Sequence[str], *, limit: int, linger: Duration | None = None,
               timeout: Duration | None = None, type: object = None) -> Operation[Any]:
        """Waits for 1 to `limit` events with these keys, and returns them oldest first.

        It collects further events until `linger` after the first one has arrived. The list is
        empty if none has arrived within `timeout`. `type` is as for `event`.
        """
        return self._typed(
            self._multi_wait(events_of, keys, limit, linger=linger, timeout=timeout), type)

    @overload
    def send(self, method: Method[_P, Any], instance: str | None, /,
             *values: _P.args, **args: _P.kwargs) -> Operation[str]: ...

    @overload
    def send(self, /, function: "Workflow[Any, Any] | str", instance: str | None, key: str,
             data: Any = None, *, id: str | None = None,
             delay: Duration | None = None) -> Operation[str]: ...

    def send(self, /, *values: Any, **args: Any) -> Operation[str]:
        """Sends like `client.send`: `flow.send(Wallet.top_up, "ada", cents=5)`, or by name.

        In a function, it is an operation that cannot be compensated, whose result is the send's id.
        In a method, it needs no await and may have a `delay`. It is then committed with the state,
        and its result is its stated id, or empty.
        """
        if not self._replay.additions.new_state:
            return self._bundled(SEND, lambda output: str(output["id"]),
                                 **self._send_of("flow.send", values, args, "id").fields)
        if self._id or self._options:
            self._replay.refuse("in a method, flow.send is no operation: remove flow.options")
        fields = self._send_of("flow.send", values, args, "id", "delay").fields
        try:
            if "delay" in fields:
                fields["delay"] = duration_text(fields["delay"])
            if self._replay.accepts("flow.send"):
                self._replay.additions.send(fields)
        except ValueError as error:
            self._replay.refuse(f"flow.send: {error}")
        sent: Operation[str] = Operation(self._replay, {"name": SEND, "step": SEND}, str)
        sent._is_discarded = True  # stepd has nothing to stop if it loses a race.
        sent.set_result(fields.get("id", ""))
        return sent

    @overload
    def call(self, method: Method[_P, _R], instance: str, /,
             *values: _P.args, **args: _P.kwargs) -> Operation[_R]: ...

    @overload
    def call(self, /, function: str, instance: str, key: str,
             data: Any = None) -> Operation[Any]: ...

    def call(self, /, *values: Any, **args: Any) -> Operation[Any]:
        """Sends a request to an instance of a class: `flow.call(Wallet.buy, "ada", item="cup")`.

        Awaiting it returns the reply, or raises StepFailed with the method's code. Its options are
        `id` and `compensate`. A cancel waits for the reply. A method cannot call.
        """
        self._refuse_in_method("flow.call", "use flow.send, or call both instances from a function")
        if extra := self._options.keys() - {"compensate"}:
            self._replay.refuse(f"flow.call cannot have {min(extra)}: pass only id and compensate "
                                "to flow.options")
        send = self._send_of("flow.call", values, args)
        if send.step:
            self._replay.memo.expect(send.step._output_trip)
        return self._replay.add(*self._request(CALL, (), send.fields), self._id,
                                send.step or without_notes)

    def publish(self, type: str, body: Any = None, *, correlation: str | None = None,
                to: str | None = None, id: str | None = None) -> Operation[str]:
        """Publishes a message, which cannot be compensated. The result is the message's id."""
        return self._bundled("message.publish", lambda output: str(output["id"]), type=type,
                             body=body, correlation=correlation, to=to, id=id)

    @overload
    def compensation(self, step: str, /, **args: Any) -> Compensation: ...

    @overload
    def compensation(self, step: Callable[Concatenate[Call, _P], Any], /,
                     *values: _P.args, **args: _P.kwargs) -> Compensation: ...

    @overload
    def compensation(self, step: Step[_P, Any], /,
                     *values: _P.args, **args: _P.kwargs) -> Compensation: ...

    @overload
    def compensation(self, step: Method[_P, Any], instance: str, /,
                     *values: _P.args, **args: _P.kwargs) -> Compensation: ...

    def compensation(self, step: Any, /, *values: Any, **args: Any) -> Compensation:
        """Describes a step, or a request as for `call`, for the option `compensate`."""
        if self._id or self._options.keys() & {"compensate", "within"}:
            self._replay.refuse("a compensation has no id, within or compensation: pass only "
                                "retry, timeout and heartbeat to flow.options")
        if isinstance(step, Method):
            self._refuse_in_method("a request as a compensation", "compensate with a step")
            args = self._send_of("flow.compensation", (step, *values), args).fields
            step, values = CALL, ()
        return Compensation(self._request(step, values, args)[0])

    def _send_of(self, what: str, values: tuple[Any, ...], args: Json, *options: str) -> Send:
        try:
            return send_of(values, args, *options)
        except Refused as error:
            self._replay.refuse(f"{what}: {error}")

    def _refuse_in_method(self, what: str, remedy: str) -> None:
        if self._replay.additions.new_state:
            self._replay.refuse(f"a method cannot use {what}: {remedy}")

    def _typed(self, wait: Operation[Any], kind: object) -> Operation[Any]:
        try:
            if kind is not None:
                wait._load = TypedLoad(wait._load, kind, event_keys(wait._request["args"]),
                                       self._replay.memo)
        except TypeError as error:
            self._replay.refuse(f"the type of {wait.name} is unusable ({error}): pass a dataclass, "
                                "a model or a JSON type")
        return wait

    def _add(self, step: object, request: Json, text: bytes, given: Json) -> Operation[Any]:
        if not isinstance(step, Step):
            return self._replay.add(request, text, given, self._id, without_notes)
        if step._output_trip.is_needed:
            request["typed"] = True
        if step._output_trip.keys_of_classes:
            self._replay.memo.expect(step._output_trip)
        return self._replay.add(request, text, given, self._id, step)

    def _map_request(self, step: object, items: Iterable[Mapping[str, Any]], parallel: int,
                     ) -> tuple[Json, bytes, Json]:
        refuse, target = self._replay.refuse, self._target(step)
        name = self._name(f"map {target}")
        if type(parallel) is not int or not 0 < parallel <= _PARALLEL_MAX:
            refuse(f"{name} has parallel={parallel!r}: pass a number from 1 to {_PARALLEL_MAX}")
        given, data, texts = [], [], []
        for index, item in enumerate(items):
            if index == _ITEMS_MAX:
                refuse(f"{name} has over {_ITEMS_MAX} items: map a function over batches of them")
            if not isinstance(item, Mapping):
                refuse(f"item {index} of {name} is no dict: pass the step's arguments by name")
            one, text, values = Operations(self._replay, f"item {index} of {name}")._request(
                step, (), dict(item))
            if "secrets" in one or "compensate" in self._options:
                refuse(f"{name} cannot have a secret or compensate: map a function that has them")
            given.append(values)
            data.append(one["args"])
            texts.append(text)
        request = self._with_options(step, target, {"items": data})
        return (request | {"map": {"parallel": parallel}}, b'{"items":[%b]}' % b",".join(texts),
                {"items": given})

    def _of_workflow(self, request: Json) -> Json:
        if extra := request.keys() - {"step", "args", "within", "runs_on", "map"}:
            self._replay.refuse(f"{self._name(target_of(request))} is a workflow given by name, "
                                f"which cannot have {min(extra)}: set that on its steps")
        request["workflow"] = request.pop("step")
        return request

    def _target(self, step: object) -> str:
        if isinstance(step, Step) and step._type:
            return step._type
        if isinstance(step, str) and step:
            return step
        if isinstance(step, Method):
            self._replay.refuse(f"{step._step._type} is a method: use flow.call or flow.send")
        self._replay.refuse(f"{getattr(step, '__name__', step)!r} is not a step: decorate it with "
                            "@worker.step, or pass a step type such as \"mail.send\"")

    def _with_options(self, step: object, target: str, args: Json) -> Json:
        request = {"step": target, "args": args, **self._options}
        if isinstance(step, Step) and "runs_on" in step._job_fields:
            request.setdefault("runs_on", step._job_fields["runs_on"])
        return request

    def _name(self, target: str) -> str:
        return self._id or self._replay.next_name(target)

    def _duration(self, step_type: str, duration: Duration) -> str:
        try:
            return duration_text(duration)
        except ValueError as error:
            self._replay.refuse(f"{self._name(step_type)}: {error}")

    def _multi_wait(self, load: Callable[[Any], _R], keys: str | Sequence[str], limit: int,
                    **times: Duration | None) -> Operation[_R]:
        try:
            args = multi_wait_arguments(keys, limit)
        except ValueError as error:
            self._replay.refuse(f"{self._name(MULTI_WAIT)}: {error}")
        return self._bundled(MULTI_WAIT, load, **args, **{
            name: self._duration(MULTI_WAIT, time) for name, time in times.items()
            if time is not None})

    def _bundled(self, step_type: str, load: Callable[[Any], _R], /, **args: Any) -> Operation[_R]:
        present = {name: value for name, value in args.items() if value is not None}
        return self._replay.add(*self._request(step_type, (), present), self._id, load)

    def _request(self, step: object, values: tuple[Any, ...], args: Json,
                 ) -> tuple[Json, bytes, Json]:
        """Returns the request, the canonical JSON of its arguments, and their values by name."""
        refuse, target = self._replay.refuse, self._target(step)
        if values and not isinstance(step, Step):
            refuse(f"{self._name(target)} has positional arguments: pass them by name")
        secrets: dict[str, str] = {}
        try:
            given = step._by_name(values, args) if isinstance(step, Step) else args
            try:
                args = plain_copy(given)
            except NotPlain:
                sort_sets(given, args := literal(given, secrets))
            text = canonical(args)
        except TypeError as error:
            refuse(f"{self._name(target)}: {error}")
        except ValueError as error:
            refuse(f"an argument of {self._name(target)} is not JSON ({error}): pass JSON data, a "
                   "dataclass or a model")
        if isinstance(step, Step):
            args = step._noted(given, args)
        request = self._with_options(step, target, args)
        if secrets:
            request["secrets"] = secrets
        # A recorded operation may be older than the step's current parameters.
        if not self._replay.is_replaying:
            self._check_arguments(step, given, request)
        if isinstance(step, Step) and step._marks_models:
            request["args"] = step._marked_exact(args)
        return request, text, given

    def _check_arguments(self, step: object, given: Json, request: Json) -> None:
        target, args = request["step"], request["args"]
        try:
            if not isinstance(step, Step):
                warn = self._replay.warner(f"the arguments of {target}")
                for value, data in zip(given.values(), args.values()):
                    check_untyped(value, data, warn)
                return
            if "secrets" not in request:
                step._load_arguments(args)
            if step._may_change_arguments:
                step._check_sent(given, args, self._replay.warner(f"the arguments of {target}"))
        except ValueError as error:
            self._replay.refuse(f"the arguments of {self._name(target)} do not fit the step "
                                f"({error}): correct the call")


class Flow(Operations):
    """The first parameter of a workflow function, and its only way to the outside world.

    The function is replayed, so it must not read a clock, draw random numbers or do I/O itself.
    """

    _function: "Workflow[Any, Any]"

    @property
    def job(self) -> str:
        """The id of the job."""
        return self._replay.identity("job")

    @property
    def outermost_job(self) -> str:
        """The id of the job that the client started. In a sub-workflow, `job` differs from it."""
        return self._replay.identity("outermost_job")

    @property
    def first_job(self) -> str:
        """Like `outermost_job`, but the same through all resumes."""
        call = self._replay.call
        return call.first_job if call.first_job != call.outermost_job else self.outermost_job

    @property
    def instance(self) -> str | None:
        """The name of the instance for which a send has started the job, if any."""
        return self._replay.instance

    @property
    def tenant(self) -> str:
        return self._replay.call.tenant

    @property
    def log(self) -> CallLog:
        """Like `call.log`, but silent during a replay."""
        return _FlowLog(self._replay)

    def set(self, name: str, value: Any) -> None:
        """Stores a value with the job, for `client.value`. It is committed with the turn."""
        try:
            if self._replay.accepts("flow.set"):
                self._replay.additions.set(name, value, in_instance=bool(self.instance))
        except ValueError as error:
            self._replay.refuse(f"flow.set({ascii(name)[:60]}): {error}")

    def unset(self, name: str) -> None:
        """Removes a value, if there is one of this name."""
        if not isinstance(name, str):
            self._replay.refuse("flow.unset takes the name of a value: pass a string")
        if self._replay.accepts("flow.unset"):
            self._replay.additions.unset(name)

    def reply(self, event: Event | str, value: Any = None, *,
              error: Exception | None = None) -> None:
        """Answers the sender of an event, or of the event with this id, for `client.reply`.

        With `error`, such as a StepFailed or a Refused, `client.reply` raises its code and message.
        The reply is recorded with the turn. If that fails, only errors and the replies before
        `commit` are. The first reply to an event counts.
        """
        self._refuse_in_method("flow.reply", "return the reply, or raise Refused")
        if error is not None:
            if not isinstance(error, PERMANENT) or value is not None:
                self._replay.refuse("flow.reply takes either a value, or an error with a code: "
                                    "pass a StepFailed, or Refused(code, message)")
            value = {"code": error.code, "message": getattr(error, "message", str(error))}
        try:
            if self._replay.accepts("flow.reply"):
                self._replay.reply(event.id if isinstance(event, Event) else event, value,
                                   is_error=error is not None)
        except ValueError as problem:
            self._replay.refuse(f"flow.reply: {problem}")

    def commit(self) -> None:
        """Lets the operations that have ended so far stand, whatever rolls the job back later.

        It is recorded with the turn. Only the outermost function can commit.
        """
        self._refuse_in_method("flow.commit", "remove it, because the return commits the request")
        if self._replay.accepts("flow.commit"):
            self._replay.commit()

    def clear_state(self) -> None:
        """In a method: deletes the stored state if the request succeeds.

        The next request begins with the defaults. A change of a field after this call is a bug.
        """
        if self._replay.accepts("flow.clear_state"):
            if not self._replay.additions.new_state:
                self._replay.refuse("only a method has a state to clear: remove flow.clear_state")
            self._replay.additions.cleared_state = self._replay.additions.new_state()

    @property
    def should_continue(self) -> bool:
        """True once the history is so long that the function should `continue_as_new`."""
        return self._replay.should_continue()

    def continue_as_new(self, /, **args: Any) -> Awaitable[NoReturn]:
        """Commits, ends the instance's job, and starts its successor with these arguments.

        The successor gets all unread events. Await it: the function then goes no further, and a
        `finally` block can start no operation. Like a return, it first awaits any forgotten steps.
        """
        self._refuse_in_method("flow.continue_as_new", "return, because its state is stored")
        request = self._request(self._function, (), args)[0]
        if "secrets" in request:
            self._replay.refuse("flow.continue_as_new has a flow.secret: pass the secret's name")
        additions = self._replay.additions
        if self._replay.cancel:
            return self._cancel_again("flow.continue_as_new")
        if self._replay.accepts("flow.continue_as_new") and additions.successor is None:
            additions.successor = request["args"]
            self._replay.loop.continuing_task = asyncio.current_task()
        return self._replay.loop.create_future()

    async def condition(self, test: Callable[[], object], timeout: Duration | None = None) -> bool:
        """Waits until `test()` is true, and returns False if the timeout passes first.

        It tests now and after each result. `test` must only read the function's variables.
        """
        if not callable(test) or inspect.iscoroutinefunction(test):
            self._replay.refuse("flow.condition takes a function that is not async: write "
                                "flow.condition(lambda: is_paid)")
        if test():
            return True
        loop = self._replay.loop
        if self._replay.cancel:
            await self._cancel_again("flow.condition")
        timer = loop.create_future() if timeout is None else self.sleep(timeout)
        loop.conditions[ended := loop.create_future()] = lambda: timer.done() or test()
        try:
            await ended
            if timer.done():
                timer.result()  # This raises the error of a sleep that has failed.
            return bool(test())
        finally:
            del loop.conditions[ended]
            timer.cancel()

    def options(self, *, id: str | None = None, retry: Mapping[str, Any] | None = None,
                timeout: Duration | None = None, heartbeat: Duration | None = None,
                compensate: Compensation | None = None,
                within: Duration | None = None, runs_on: str | None = None) -> Operations:
        """Sets options for an operation: `flow.options(timeout=5).run(charge, order=42)`.

        `id` names the operation, so that its arguments and position may change in a deploy.
        `compensate` replaces the step's own compensation. `timeout` bounds one attempt, and
        `within` all of them: it ends in StepFailed or StepInDoubt with the code `timed_out`.
        `runs_on` is the label that the worker needs, for the compensation too.
        """
        options: Json = {}
        if runs_on is not None:
            options["runs_on"] = runs_on
        try:
            if id is not None and (not isinstance(id, str) or not id or "#" in id):
                raise ValueError(f"{id!r} is not an id: pass a string without #")
            if retry is not None:
                options["retry"] = retry_policy(retry)
            for name, duration in dict(timeout=timeout, heartbeat=heartbeat, within=within).items():
                if duration is not None:
                    options[name] = duration_text(duration)
            if compensate is not None:
                if not isinstance(compensate, Compensation):
                    raise ValueError("compensate takes flow.compensation(step, arguments)")
                options["compensate"] = compensate._request
        except ValueError as error:
            self._replay.refuse(f"flow.options: {error}")
        return Operations(self._replay, id, options)

    @overload
    async def first(self, one: Operation[_A], two: Operation[_B], /) -> Winner[_A | _B]: ...

    @overload
    async def first(self, one: Operation[_A], two: Operation[_B], three: Operation[_R],
                    /) -> Winner[_A | _B | _R]: ...

    @overload
    async def first(self, *operations: Operation[_R]) -> Winner[_R]: ...

    async def first(self, *operations: Operation[Any]) -> Winner[Any]:
        """Returns the first success, once the other operations are cancelled or undone.

        If all fail, it raises the last error.
        """
        if not operations or not all(isinstance(each, Operation) for each in operations):
            self._replay.refuse("flow.first takes one or more operations, such as flow.run(...): "
                                "make several steps one operation with flow.workflow")
        for each in operations:
            each._is_raced = True
            if each._target == MULTI_WAIT:
                each._request["in_race"] = True
            if each._is_discarded and not isinstance(each, Stopped):
                self._replay.warn_unless_replaying(
                    f"{each.name} cannot win, because an earlier flow.first or cancel() has "
                    "discarded it: start a new operation, with flow.sleep_until to keep a deadline")
        try:
            winner = await self._first_success(operations)
        except asyncio.CancelledError:
            for each in operations:
                each.cancel()
            raise
        if isinstance(winner, EventWait):
            winner._reading.take()  # It counts even if the job is cancelled below.
        losers = [each for each in operations if each is not winner]
        for each in losers:
            self._replay.discard(each)
            each.cancel()
        for each in losers:
            await self._replay.until_over(each)
        self._replay.report_losers(losers, winner._is_timer)
        return Winner(operations.index(winner), winner.result())

    async def next(self, operations: Sequence[Operation[Any]], /) -> int:
        """Waits until one of the operations is over, and returns its index. It cancels nothing.

        Of several that are over, it takes the first to end. Await that operation for its result.
        """
        if not (isinstance(operations, Sequence) and operations
                and all(isinstance(each, Operation) for each in operations)):
            self._replay.refuse("flow.next takes a list of one or more operations, such as "
                                "flow.run(...): make several steps one with flow.workflow")
        indexes: dict[Operation[Any], int] = {
            each: index for index, each in enumerate(operations) if not isinstance(each, Stopped)}
        if not indexes:
            await operations[0]  # This raises the cancel again.
        if waits := [each for each in indexes if each._target in EVENT_WAITS]:
            self._replay.loop.mark_raced(waits)
        if not any(each.done() for each in indexes):
            ended: asyncio.Queue[Any] = asyncio.Queue()
            for each in indexes:
                each.add_done_callback(ended.put_nowait)
            try:
                await ended.get()
            finally:
                for each in indexes:
                    each.remove_done_callback(ended.put_nowait)
        first = min((each for each in indexes if each.done()),
                    key=lambda each: each._place or math.inf)
        if isinstance(first, EventWait):
            first._reading.is_used = True
        return indexes[first]

    def now(self) -> datetime:
        """The time of the latest result, or at first of the function's start, in UTC."""
        return _EPOCH + timedelta(milliseconds=self._replay.now_ms)

    def random(self) -> float:
        """From 0 to below 1, and the same in a replay. It is not for secrets."""
        return (int.from_bytes(self._replay.draw()[:8]) >> 11) / 2**53

    def patched(self, name: str) -> bool:
        """False in a job that passed this point before the patch was deployed; otherwise true."""
        return self._replay.patched(name)

    def secret(self, name: str) -> str:
        """A placeholder for a whole value in a step's arguments, which stepd fills in."""
        return cast(str, Secret(name))

    def uuid(self) -> UUID:
        """A new UUID that is the same in a replay."""
        return UUID(bytes=self._replay.draw()[:16], version=4)

    def _cancel_again(self, name: str) -> Awaitable[NoReturn]:
        return cast(Awaitable[NoReturn], self.options(id=name).sleep(0))

    async def _first_success(self, operations: tuple[Operation[Any], ...]) -> Operation[Any]:
        if self._replay.cancel and all(isinstance(each, Stopped) for each in operations):
            await operations[0]  # This raises the cancel again.
        settled = sorted((each for each in operations if each.done()), key=lambda each: each._place)
        queue: asyncio.Queue[Any] = asyncio.Queue()
        for each in operations:
            if not each.done():
                each.add_done_callback(queue.put_nowait)
        error: BaseException = asyncio.CancelledError()
        for index in range(len(operations)):
            each = settled[index] if index < len(settled) else await queue.get()
            if not each._is_discarded:
                if not (failure := each.exception()):
                    return each
                error = failure
        self._replay.report_losers((each for each in operations if each._ending == "in_doubt"
                                    and not each.cancelled() and each.exception() is not error),
                                   to_timer=False)
        raise error


def current_flow() -> Flow | None:
    """The flow of the workflow function that this code runs in. It is None elsewhere, as in a step.

    Use it where a library calls your code, as in a graph's node or an agent's tool.
    """
    loop: object = asyncio._get_running_loop()
    return cast(Flow | None, loop.flow) if isinstance(loop, FlowLoop) else None


@overload
def from_json(kind: type[_R], value: Any) -> _R: ...


@overload
def from_json(kind: Any, value: Any) -> Any: ...


def from_json(kind: Any, value: Any) -> Any:
    """Converts JSON, such as a job's output, to any type that a step's parameter may have.

    Raises ValueError if the value does not fit, and TypeError if the type has no JSON form.
    """
    load = Forms(sys._getframe(1).f_globals.get("__name__")).of(kind).load
    loaded = load(value)
    if flow := current_flow():
        flow._replay.memo.expect(RoundTrip(kind, load))
        try:
            flow._replay.memo.refuse_renamed(loaded, value, None)
        except ValueError as error:  # The function must not take it for a malformed event.
            flow._replay.refuse(f"the value for from_json does not fit its type: {error}")
    return loaded


def _is_mutable(default: object) -> bool:
    """Python would share such a default among all runs in a process, whoever their customer is."""
    try:
        hash(default)
    except TypeError:
        return True
    return is_dataclass(default)


def _source_digest(function: Callable[..., Any]) -> str:
    """It includes the function's module, where its helpers usually are."""
    function = inspect.unwrap(function)
    try:
        source = inspect.getsource(function)
    except OSError:
        code = function.__code__
        source = repr([code.co_code, code.co_names, [
            each for each in code.co_consts if isinstance(each, (str, int, float))]])
    with contextlib.suppress(OSError):
        source += "".join(inspect.findsource(function)[0])
    return hashlib.sha256(source.encode(errors="replace")).hexdigest()[:32]


class Workflow(Step[Any, Any], Generic[_P, _R]):
    """A workflow function. Calling it with a flow runs its code as part of the caller."""

    _leading = 1

    def __init__(self, name: str,
                 function: Callable[Concatenate[Flow, _P], Coroutine[Any, Any, _R]],
                 title: str | None) -> None:
        if not inspect.iscoroutinefunction(function):
            raise TypeError(f"{name} is not an async function: write `async def`")
        super().__init__(name, function,
                         {"title": title, "workflow": True, "source": _source_digest(function)})
        signature = self._phases["execute"]
        parameters = list(inspect.signature(function).parameters.values())
        first = next(iter(parameters[self._leading - 1:]), None)
        if (first is None or first.kind > first.POSITIONAL_OR_KEYWORD
                or signature.hints.get(first.name, Flow) is not Flow or signature.call_names):
            raise TypeError(f"{name}: a workflow function takes a Flow as its first parameter"
                            f"{' after self' * (self._leading - 1)}, and no Call")
        self._defaults = {name: value for name, value in signature.defaults.items()
                          if value is not inspect.Parameter.empty}

    def __call__(self, flow: Flow, /, *values: _P.args,
                 **args: _P.kwargs) -> Coroutine[Any, Any, _R]:
        coroutine: Coroutine[Any, Any, _R] = self._function(flow, *values, **args)
        return coroutine

    def job(self, /, *values: _P.args, **args: _P.kwargs) -> dict[str, Any]:
        """The job that runs this function, for `run`, `submit`, `transaction` and the like.

        Raises stepd.Refused if the arguments do not fit; inside a workflow function that is a bug.
        """
        return self._job(self._type.rpartition(".")[2], values, args)

    def _add(self, phase: str, function: Any) -> NoReturn:
        raise TypeError(f"{self._type} is a workflow function, which has no {phase}: stepd "
                        "compensates and probes its steps")

    def _new_replay(self, request: Json) -> Replay:
        """Raises an Outcome if the arguments do not fit."""
        # A run may change its arguments, so a second run needs a copy.
        data = request["args"]
        saved = pickle.dumps(data)
        call, bound = self._bind(request)

        def main(replay: Replay) -> Any:
            given, args = data, bound.keywords
            if replay.has_plain_results:
                args = self._load_arguments(given := pickle.loads(saved))
            if self._takes_fields or not self._defaults.keys() <= given.keys():
                for trip in self._trips.values():
                    replay.memo.expect(trip)
                try:
                    args = replay.memo.keep_defaults(
                        "defaults", args, given, self._load_arguments, self._defaults,
                        replay.warner(f"the arguments of {self._type}"))
                except ValueError as error:
                    replay.refuse(f"the arguments do not fit {self._type}: {error}")
            replay.loop.flow = flow = Flow(replay)
            flow._function = self
            own = {name: copy.deepcopy(value) for name, value in self._defaults.items()
                   if name not in args and _is_mutable(value)}
            return self._begin(flow, args | own)

        return Replay(call, main)

    def _begin(self, flow: Flow, args: Json) -> Coroutine[Any, Any, Any]:
        if flow._replay.replies and (self._forms or self._phases["execute"].rest):
            flow._replay.replies.is_loop = True
        coroutine: Coroutine[Any, Any, Any] = self._function(flow, **args)
        return coroutine
