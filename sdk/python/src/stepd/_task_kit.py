"""Tests tasks, and the code that enqueues them, without a daemon. `stepd.testing` exports these."""

import uuid
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Self

from . import _capture, errors
from ._capture import Capture, Sent
from ._flow import Workflow
from ._flow_errors import OperationError
from ._flow_kit import WorkflowKit
from ._frameworks import database_of
from ._step import Step
from ._step_job import unescaped
from ._steps_call import Call
from ._steps_outcomes import Failed, Refused
from ._steps_registry import Registry
from ._transport import Json
from ._value_notes import without_losses, without_notes
from ._values import literal

_GENERATIONS_MAX = 1000


@dataclass(frozen=True)
class Enqueued:
    """A job. `step_type` and `args` are None unless it is one step or workflow with plain data."""

    step_type: str | None
    #: The arguments as JSON.
    args: dict[str, Any] | None
    #: The whole job, with fields such as `queue` and `delay`.
    job: dict[str, Any]
    #: What it has returned, in the result of `run_enqueued`.
    output: Any = None


def _task_of(job: Json) -> tuple[str | None, Any]:
    steps = job.get("steps") or [{"step": job.get("workflow"), "args": job.get("args", {})}]
    if len(steps) == 1 and "finally" not in job and steps[0].keys() <= {
            "id", "step", "args", "retry", "timeout", "heartbeat", "outage", "runs_on"}:
        with suppress(ValueError):
            return steps[0].get("step"), unescaped(steps[0].get("args", {}))
    return None, None


def _enqueued(job: Json) -> Enqueued:
    step_type, args = _task_of(job)
    return Enqueued(step_type, without_notes(args), job)


class TaskKit:
    """Inside `with`, it takes what this process submits or publishes, and no request reaches stepd.

    It learns whether an outbox's row was rolled back from the connection that has written it. If
    that is closed by then, asynchronous or another thread's, pass another one as `outbox`.
    `limits` is as for `WorkflowKit`.
    """

    def __init__(self, worker: Registry, *, outbox: Any = None,
                 limits: Mapping[str, int] | None = None) -> None:
        #: It runs the workflow functions, and has their events. Its stubs also replace tasks.
        self.workflows = WorkflowKit(worker, limits=limits)
        self._worker = worker
        self._outbox = None if outbox is None else database_of(outbox)
        self._capture = Capture(self._settle, self.workflows._limits.check_job)
        self._settled: dict[str, Json] = {}

    def __enter__(self) -> Self:
        _capture.active.append(self._capture)
        return self

    def __exit__(self, *exception: object) -> None:
        _capture.active.remove(self._capture)

    @property
    def enqueued(self) -> list[Enqueued]:
        """The jobs that have not run, in order."""
        return [_enqueued(job) for job in self._standing(self._capture.jobs).values()]

    @property
    def messages(self) -> list[dict[str, Any]]:
        """What has been published, each with `type` and `body`."""
        return list(self._standing(self._capture.messages).values())

    @property
    def checkpoints(self) -> list[Any]:
        """What the tasks have saved, in order."""
        return list(self._capture.checkpoints)

    @property
    def chunks(self) -> list[Any]:
        """What the tasks have given to `call.stream`, in order."""
        return list(self._capture.chunks)

    @property
    def files(self) -> Path:
        """The tasks' `call.files`: a temporary folder that is deleted with the kit."""
        return self.workflows.files

    def run(self, task: Step[Any, Any], /, *values: Any, **args: Any) -> Any:
        """Calls a task once, as a worker would, and returns its output or raises its exception.

        A leading Call gives the call's fields, such as `Call(last_attempt=True)`. A workflow
        function runs to its end.
        """
        given: Json = {}
        if values and isinstance(values[0], Call):
            given = {name: value for name, value in vars(values[0]).items() if value}
            values = values[1:]
        return self._run(task, task._checked_arguments(values, args), given)

    def run_enqueued(self) -> list[Enqueued]:
        """Runs the worker's enqueued tasks and functions, and those that they enqueue.

        It ignores delays and queues, and returns the jobs that it has run. An exception ends it.
        """
        ran: list[Enqueued] = []
        for _ in range(_GENERATIONS_MAX):
            count = len(ran)
            ran += filter(None, map(self._run_job, self._standing(self._capture.jobs)))
            if len(ran) == count:
                return ran
        raise AssertionError(f"{ran[-1].step_type} is still enqueued after {_GENERATIONS_MAX} "
                             "rounds: test a task that never stops enqueuing with kit.run")

    def _run_job(self, job_id: str) -> Enqueued | None:
        if not (sent := self._capture.jobs.get(job_id)):
            return None
        step_type, args = _task_of(sent.content)
        if not (task := self._worker._steps.get(step_type or "")):
            return None
        del self._capture.jobs[job_id]
        return replace(_enqueued(sent.content), output=self._run(task, args, {"job": job_id}))

    def _settle(self, job_id: str) -> Json | None:
        """For `client.run`. An error that stepd would retry is raised."""
        try:
            ran = self._run_job(job_id)
            end = ran and {"state": "succeeded", "output": literal(ran.output)}
        except (Refused, Failed, OperationError) as error:
            end = {"state": "failed", "output": None,
                   "error": {"code": error.code, "message": str(error)}}
        if end:
            self._settled[job_id] = end | {"settled_at": datetime.now(UTC).isoformat()}
        return self._settled.get(job_id)

    def _run(self, task: Step[Any, Any], args: Json, given: Json) -> Any:
        if task._type not in self._worker._steps:
            raise ValueError(f"the kit's worker has no step {task._type}: include its steps")
        simulation = self.workflows._simulation()
        caller, key = simulation.caller, simulation.caller.key_prefix
        try:
            if isinstance(task, Workflow):
                return self.workflows._run(task, args, simulation).output
            retry = self._worker._steps[task._type]._description.get("retry", {})
            output = caller.call({
                "job": str(uuid.uuid4()), "step": "task", "tenant": "default", "execute_key": key,
                "idempotency_key": key, "last_attempt": retry.get("attempts_max") == 1, **given,
                "step_type": task._type, "phase": "execute", "args": args})
            return task._output_trip.load(without_losses(output))
        finally:
            self._capture.checkpoints += caller.checkpoints
            self._capture.chunks += caller.chunks
            for job in caller.submitted:
                self._capture.add_job(job)
            for message in caller.messages:
                self._capture.add_message(message)

    def _standing(self, sent: dict[str, Sent]) -> dict[str, Json]:
        return {name: each.content for name, each in list(sent.items()) if self._stands(name, each)}

    def _stands(self, row_id: str, sent: Sent) -> bool:
        if sent.database is None:
            return True
        database = self._outbox or sent.database
        try:
            was_in_transaction = database.in_transaction()
            has_row = database.has_outbox_row(row_id)
            if not was_in_transaction:
                database.rollback()  # The query may have begun a transaction.
        except Exception as error:
            raise errors.Error(
                "the kit cannot read stepd_outbox to see what was rolled back: pass an open, "
                "synchronous connection as TaskKit(worker, outbox=...)", "no_outbox") from error
        return has_row and self._capture.takes_key(row_id, sent.content)
