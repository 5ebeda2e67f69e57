"""Makes the calls of steps and stubs for the test kit, by stepd's retry policy (A3, A4)."""

import asyncio
import copy
import functools
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NoReturn

from . import errors
from ._flow import Workflow
from ._flow_arguments import CALL, SEND, SUBMIT, seconds_of, with_secrets
from ._flow_errors import WorkflowBug
from ._job_files import TemporaryFiles
from ._kit_limits import Limits
from ._steps_answers import answer_for_error
from ._steps_call import Call, Channel, already_saved, call_of
from ._steps_outcomes import Outcome, Refused
from ._steps_registry import Registry
from ._transport import Json
from ._values import literal

_ATTEMPTS_MAX = 1000
_CALLS_MAX = 10_000


@dataclass(frozen=True)
class Stub:
    function: Callable[..., Any] | None
    compensate: Callable[..., Any] | None
    takes_ms: int


class _Channel(Channel):
    def __init__(self, question: Json, caller: "Caller") -> None:
        self._caller = caller
        self.messages: list[Json] = []
        self.jobs: list[Json] = []
        self._question = question
        self._has_sent = False

    def commit_sends(self) -> None:
        """What precedes a call's first checkpoint is sent once, though each attempt repeats it."""
        caller, is_first = self._caller, not self._has_sent
        for sends in (self.messages, self.jobs):
            for position, each in enumerate(sends):
                self._has_sent = True
                place = (self._question["idempotency_key"], repr((position, each)))
                if is_first and place in caller.saved_jobs:
                    continue
                if is_first and self._question.get("checkpoint") is not None:
                    caller.saved_jobs.add(place)
                if sends is self.jobs:
                    caller.submit_from_step(self._question, each)
                else:
                    caller.messages.append(each)
        self.messages, self.jobs = [], []

    def heartbeat(self, progress: float | None, note: str | None, checkpoint: Any) -> None:
        if checkpoint is not None:
            self.save(checkpoint, {})

    def stream(self, chunk: Any) -> None:
        self._caller.chunks.append(literal(chunk))

    def sleep(self, seconds: float) -> None:
        """Time is skipped."""

    def save(self, checkpoint: Any, jobs: Mapping[str, Any]) -> Future[None]:
        self._question["checkpoint"] = literal(checkpoint)
        self._caller.checkpoints.append(self._question["checkpoint"])
        self.commit_sends()
        for name, job in jobs.items():
            if (place := (self._question["idempotency_key"], name)) not in self._caller.saved_jobs:
                self._caller.saved_jobs.add(place)
                self._caller.submit_from_step(self._question, literal(job))
        return already_saved()

    def publish(self, message: Mapping[str, Any]) -> None:
        self.messages.append(literal(message))

    def submit(self, job: Mapping[str, Any]) -> None:
        self.jobs.append(literal(job))

    def files(self) -> Path:
        return self._caller.files.path


@functools.cache
def _step_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="stepd-kit-loop", daemon=True).start()
    return loop


def checked(registry: Registry, call: Call, answer: Json) -> Json:
    return registry._checked_answer(call, answer, is_typed=True)


def milliseconds(text: str) -> int:
    return round(seconds_of(text) * 1000)


def _refuse(message: str) -> NoReturn:
    raise WorkflowBug(message)


@dataclass
class Caller:
    """The steps of one run, and what they have sent."""

    registry: Registry
    stubs: Mapping[str, Stub]
    secrets: Mapping[str, str]
    #: Each run of a kit is other work, so its steps get other idempotency keys.
    key_prefix: str
    limits: Limits
    files: TemporaryFiles
    messages: list[Json] = field(default_factory=list)
    submitted: list[Json] = field(default_factory=list)
    sent: list[Json] = field(default_factory=list)
    checkpoints: list[Any] = field(default_factory=list)
    chunks: list[Any] = field(default_factory=list)
    #: The idempotency key of the step, and the name, of each job of `call.save`.
    saved_jobs: set[tuple[str, str]] = field(default_factory=set)
    #: The simulation sets it. It runs the request of a `flow.call`, and returns the reply.
    serve: Callable[[Json], Any] = field(init=False)

    def arguments(self, request: Json) -> Any:
        return with_secrets(request["args"], request.get("secrets", {}),
                            lambda name: self.secrets.get(name, f"secret:{name}"))

    def call(self, question: Json) -> Any:
        target, args, phase = question["step_type"], question["args"], question["phase"]
        stub, step = self.stubs.get(target), self.registry._steps.get(target)
        if target != SUBMIT:
            self.limits.check_arguments(args, question["step"])
        if stub:
            given = stub.function if phase == "execute" else stub.compensate
            if given and not callable(given):
                raise TypeError(f"the stub of {target} is not a function: to give it an output, "
                                "write `lambda **args: OUTPUT`")
            if given and step:
                args = step._load_arguments(args)
            result = given(**args) if given else None
            if asyncio.iscoroutine(result):
                result = asyncio.run_coroutine_threadsafe(result, _step_loop()).result()
        elif step and not isinstance(step, Workflow):
            try:
                call, function = step._bind(copy.deepcopy(question), _refuse)
            except Outcome as error:
                raise WorkflowBug(f"{question['step']}: {error}") from None
            vars(call)["_channel"] = channel = _Channel(question, self)
            try:
                result = self.registry._hooks_of[target].run(call, function, _step_loop)
            except Outcome as error:
                if "checkpoint" in error._answer:
                    question["checkpoint"] = literal(error._answer["checkpoint"])
                    channel.commit_sends()
                raise
            channel.commit_sends()
        elif target == CALL:
            result = self.serve(question)
        elif target == SUBMIT:
            result = {"id": f"job-{self._submit(args)}"}
        elif target == SEND:
            self.sent.append({"data": None, **args})
            result = {"id": args.get("id", f"sent-{len(self.sent)}")}
        elif target == "message.publish":
            self.messages.append(args)
            result = {"id": args.get("id", f"message-{len(self.messages)}")}
        else:
            raise WorkflowBug(f"{question['step']} needs {target}, which the worker does not have: "
                              f'add kit.stub("{target}", ...)')
        if phase != "execute":
            return None
        output = literal(checked(self.registry, call_of(question), {"output": result})["output"])
        self.limits.check_output(output, question["step"])
        return output

    def submit_from_step(self, question: Json, job: Json) -> None:
        try:
            self._submit(job)
        except Refused as error:
            raise WorkflowBug(f"{question['step']}: call.submit would park: {error}") from None

    def _submit(self, job: Json) -> int:
        try:
            self.limits.check_job(job)
        except errors.Refused as error:
            raise WorkflowBug(f"in a submitted job, {error}") from None
        for number, other in enumerate(self.submitted if job.get("key") else (), 1):
            if other.get("key") == job["key"]:
                if other != job:
                    raise Refused("key_taken", f"the key {job['key']} names another job")
                return number
        self.submitted.append(job)
        return len(self.submitted)


class Attempts:
    """The calls of one phase of a step. Any exception but an outcome fails the test."""

    def __init__(self, caller: Caller, request: Json, question: Json, limit: int | None) -> None:
        """`limit` applies unless the request or its type has `attempts_max`."""
        target = request.get("step") or request["workflow"]
        self._caller, self._request, self._calls = caller, request, 0
        self._question = question | {"step_type": target, "tenant": "default", "job": "test",
                                     "attempt": 1}
        self._policy: Json = {"attempts_max": limit, "initial_ms": 1000, "max_ms": 300_000,
                              "multiplier": 2}
        if question["phase"] == "execute":
            step = caller.registry._steps.get(target)
            self._policy |= (step and step._description.get("retry") or {})
            self._policy |= request.get("retry", {})
        for name in {"initial", "max"} & self._policy.keys():
            self._policy[f"{name}_ms"] = milliseconds(self._policy[name])
        self._backoff_ms = self._policy["initial_ms"]
        self.may_have_effect = False

    def call(self) -> Json | int:
        """Returns the final answer, or the milliseconds until the next call."""
        question: Json = self._question
        policy = self._policy
        question["args"] = self._caller.arguments(self._request)
        self._calls += 1
        has_limit = isinstance(limit := policy["attempts_max"], (int, float))
        question["last_attempt"] = has_limit and question["attempt"] >= limit
        try:
            output = self._caller.call(question)
        except (Outcome, errors.Refused) as error:
            answer: Json = literal(answer_for_error(error))
        else:
            self.may_have_effect = True
            return {"outcome": "succeeded", "output": output}
        question["checkpoint"] = answer.get("checkpoint", question.get("checkpoint"))
        self.may_have_effect |= answer["outcome"] != "refused" and not answer.get("no_effect")
        if answer["outcome"] == "suspended":
            if self._calls >= _CALLS_MAX:
                raise AssertionError(f"{question['step']} suspends itself without end: stub it")
            return int(answer["after_ms"])
        if answer["outcome"] in ("refused", "failed") or question["last_attempt"]:
            return answer
        if not has_limit and question["attempt"] >= _ATTEMPTS_MAX:
            raise AssertionError(
                f"{question['step']} still fails with {answer['code']} after {_ATTEMPTS_MAX} "
                "attempts, and stepd would retry it for ever: set attempts_max or within")
        question["attempt"] += 1
        delay_ms = min(self._backoff_ms, policy["max_ms"])
        self._backoff_ms = delay_ms * policy["multiplier"]
        return int(max(delay_ms, answer.get("after_ms", 0)))
