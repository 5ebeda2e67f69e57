"""Tests workflow functions without a daemon (H6). `stepd.testing` exports these."""

import json
import os
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta
from pathlib import Path
from typing import Any, Generic, ParamSpec, TypeVar, cast, overload

from ._flow import Workflow
from ._flow_arguments import SUBMIT, WAITS, Duration, seconds_of
from ._flow_errors import OperationError, StepFailed, StepInDoubt, WorkflowChanged
from ._flow_kit_calls import Caller, Stub
from ._flow_requests import Method, send_of
from ._flow_simulation import CONTINUE_AFTER, START_MS, Simulation, WaitsForEver, take_turn
from ._instance_state import state_form_of
from ._job_files import TemporaryFiles
from ._kit_limits import Limits
from ._step import Step
from ._steps_outcomes import Outcome
from ._steps_registry import Registry
from ._transport import Json
from ._value_notes import without_losses, without_notes
from ._values import literal

_P = ParamSpec("_P")
_R = TypeVar("_R")
_S = TypeVar("_S")


@dataclass(frozen=True)
class WorkflowRun(Generic[_R]):
    """How a function has ended. An operation inside a sub-workflow or map is named OUTER/INNER."""

    #: The permanent error, or None if the function has returned.
    error: OperationError | None
    #: The arguments of each operation by its name, in the order in which they started.
    operations: dict[str, dict[str, Any]]
    #: The operations whose compensations have run, in that order.
    compensated: list[str]
    #: What the function and its steps have published.
    messages: list[dict[str, Any]]
    #: The simulated time.
    elapsed: timedelta
    #: The operation that `fail_each` has failed.
    injected: str | None
    #: For `WorkflowKit.replay`.
    history: dict[str, Any] = field(repr=False)
    _output: Any = field(repr=False)
    #: The last JSON that the function has given to `flow.set`, by name.
    values: dict[str, Any] = field(default_factory=dict)
    #: The jobs of `flow.submit` and `call.submit`, which the kit does not run.
    submitted: list[dict[str, Any]] = field(default_factory=list)
    #: The deferred steps, in the order in which they have run.
    deferred: list[str] = field(default_factory=list)
    #: The warnings and errors that the function and the kit have logged.
    warnings: list[str] = field(default_factory=list)
    #: What the calls of its steps have given to `call.stream`, in order.
    chunks: list[Any] = field(default_factory=list)
    #: The JSON of `flow.reply`, by event. The ids are "event-1" and so on, in `kit.event`'s order.
    replies: dict[str, Any] = field(default_factory=dict)
    #: The `code` and `message` of each error reply, by event.
    error_replies: dict[str, dict[str, str]] = field(default_factory=dict)
    #: The JSON of the arguments of `continue_as_new`, if that has ended the function.
    continued: dict[str, Any] | None = None
    #: The `function`, `instance`, `key` and `data` of each `flow.send`. The kit delivers none.
    sent: list[dict[str, Any]] = field(default_factory=list)
    #: The function was still running at the time of `kit.stop`.
    stopped: bool = False
    #: `kit.cancel` has ended the run. Its `error` then has the code `cancelled`.
    cancelled: bool = False
    _states: dict[tuple[str, str], Json] = field(default_factory=dict, repr=False)

    def state(self, kind: type[_S], instance: str) -> _S:
        """The state that an instance of this class has after the run, or else the defaults."""
        form = state_form_of(kind)
        state: _S = form.load(literal(self._states.get((form.name, instance))))[0]
        return state

    @property
    def succeeded(self) -> bool:
        return self.error is None and not self.stopped

    @property
    def output(self) -> _R:
        """What the function has returned. Raises `error` if it has failed."""
        if self.error:
            raise self.error
        if self.stopped:
            raise AssertionError("the function has no output, because kit.stop has ended the run")
        output: _R = self._output
        return output


class WorkflowKit:
    """Runs the functions and steps of `worker` in simulated time, with the worker's replay code.

    Every method raises WorkflowBug, or the exception itself, for a bug. A clock or a random number
    is a bug. `secrets` has the values of `flow.secret`; the default is "secret:NAME".
    `instance` is the functions' `flow.instance`. The kit starts no successor.
    `flow.should_continue` is true after `continue_after` operations.

    The kit keeps the states of classes from one `run` to the next. `flow.call` runs the real
    method on them, while all else waits.

    Arguments and outputs beyond stepd's limits are bugs too.
    `limits` may have other values for `args_bytes_max` and `output_bytes_max`.
    """

    def __init__(self, worker: Registry, *, secrets: Mapping[str, str] | None = None,
                 key_prefix: str | None = None, instance: str | None = None,
                 limits: Mapping[str, int] | None = None,
                 continue_after: int = CONTINUE_AFTER) -> None:
        self._continue_after = continue_after
        self._worker = worker
        self._limits = Limits(limits)
        self._instance = instance
        self._key_prefix = key_prefix
        self._secrets = dict(secrets or {})
        self._stubs: dict[str, Stub] = {}
        self._events: list[tuple[int, str, Any]] = []
        self._stop_ms: int | None = None
        self._cancel_at: str | int | None = None
        self._files = TemporaryFiles()
        self._states: dict[tuple[str, str], Json] = {}

    @property
    def files(self) -> Path:
        """The steps' `call.files` in all runs: a temporary folder that is deleted with the kit."""
        return self._files.path

    def stub(self, step: Step[Any, Any] | Method[Any, Any] | str,
             function: Callable[..., Any] | None = None, *,
             compensate: Callable[..., Any] | None = None, takes: Duration = 0) -> None:
        """Replaces a step or workflow, which then ends after the simulated time `takes`.

        Both functions get the arguments by name, and may raise what a step raises. Without
        `function` the output is None. The real step's compensation is reported, but not called.
        The stub of a method answers `flow.call` at once.
        """
        step = step._step if isinstance(step, Method) else step
        self._stubs[step if isinstance(step, str) else step._type] = Stub(
            function, compensate, round(seconds_of(takes) * 1000))

    def set_state(self, instance: str, state: object, *, of: type | None = None) -> None:
        """Stores an object as an instance's state, or JSON as that of an instance `of` a class."""
        form = state_form_of(of or type(state))
        self._states[form.name, instance] = literal(state) if of else form.dump(state)

    def event(self, key: str, data: Any = None, *, after: Duration = 0) -> None:
        """Sends an event in each run, this long after the start."""
        self._events.append((round(seconds_of(after) * 1000), key, literal(data)))

    def stop(self, *, after: Duration) -> None:
        """Ends each run this long after its start, without a rollback. It suits endless loops."""
        self._stop_ms = START_MS + round(seconds_of(after) * 1000)

    def cancel(self, *, during: str | None = None, after: Duration | None = None) -> None:
        """Cancels each run while an operation such as "shop.charge#1" is open, or after a time.

        The function's clean-up runs, then the compensations, and then the deferred steps.
        """
        if (during is None) == (after is None):
            raise TypeError("kit.cancel takes either during or after: pass one of them")
        self._cancel_at = during if after is None else round(seconds_of(after) * 1000)

    @overload
    def run(self, function: Workflow[_P, _R], /, *values: _P.args,
            **args: _P.kwargs) -> WorkflowRun[_R]: ...

    @overload
    def run(self, function: Method[_P, _R], instance: str, /, *values: _P.args,
            **args: _P.kwargs) -> WorkflowRun[_R]: ...

    def run(self, function: Any, /, *values: Any, **args: Any) -> WorkflowRun[Any]:
        """Runs the function to its end, and rolls it back if it fails.

        For a request, it takes the method and the instance: `kit.run(Wallet.buy, "ada", "cup")`.
        """
        function, data, instance = _job_of(function, values, args)
        return self._run(function, data, self._simulation(instance))

    @overload
    def fail_each(self, function: Workflow[_P, _R], /, *values: _P.args,
                  **args: _P.kwargs) -> list[WorkflowRun[_R]]: ...

    @overload
    def fail_each(self, function: Method[_P, _R], instance: str, /, *values: _P.args,
                  **args: _P.kwargs) -> list[WorkflowRun[_R]]: ...

    def fail_each(self, function: Any, /, *values: Any, **args: Any) -> list[WorkflowRun[Any]]:
        """Runs the function, and then once for each operation, which fails with `injected`.

        It leaves out submits, and waits without which the function would never end.
        Each run begins with the kit's states, and leaves them as they were.
        """
        def simulation(failing: str | None, paths: Sequence[str]) -> Simulation:
            return replace(self._simulation(instance), failing=failing, plain_paths=paths,
                           states=self._states.copy())

        function, data, instance = _job_of(function, values, args)
        runs = []
        self._run(function, data, plain := simulation(None, ()))
        paths = [body.path for body in plain.bodies]
        for body in plain.bodies:
            if body.target == SUBMIT or re.search("(^|/)deferred |/compensate/", body.path):
                continue
            try:
                runs.append(self._run(function, data, simulation(body.path, paths)))
            except WaitsForEver:
                if body.target not in WAITS:
                    raise
        return runs

    def replay(self, history: Mapping[str, Any] | str | os.PathLike[str]) -> None:
        """Raises WorkflowChanged if the code does not fit the output of `stepctl job operations`.

        `history` is that JSON object, or the path of a file with it. No step runs.
        """
        if not isinstance(history, Mapping):
            history = dict(json.loads(Path(history).read_text(encoding="utf-8")))
        if not {"step_type", "args", "workflow"} <= history.keys():
            raise ValueError("this is not a history: export one with `stepctl job operations`")
        function = self._worker._steps.get(history["step_type"])
        if not isinstance(function, Workflow):
            raise ValueError(f"the worker has no workflow function {history['step_type']}: import "
                             "its module")
        try:
            replay = function._new_replay(literal(history) | {"phase": "execute"})
        except Outcome as error:
            raise WorkflowChanged(str(error)) from None
        try:
            answer = take_turn(replay, history["workflow"])
            for name in answer["workflow"].get("missed_patches", ()):
                replay.warn(f"the history has the patch {name}, which the code does not reach: "
                            "make sure that the code takes the patched branch")
        finally:
            replay.close()

    def _simulation(self, instance: str | None = None) -> Simulation:
        # A counter would repeat in another process, and tests often seed `random`.
        key_prefix = self._key_prefix or f"test-{os.urandom(8).hex()}"
        caller = Caller(self._worker, self._stubs, self._secrets, key_prefix, self._limits,
                        self._files)
        return Simulation(caller, self._events, None, (), instance or self._instance,
                          self._continue_after, self._stop_ms, self._cancel_at, self._states)

    def _run(self, function: Workflow[Any, Any], args: Json,
             simulation: Simulation) -> WorkflowRun[Any]:
        result = simulation.run(function, args)
        error = None
        if "error" in result:
            kind = StepInDoubt if result["state"] == "in_doubt" else StepFailed
            error = kind(**result["error"], operation=function._type)
        has_output = "output" in result and simulation.continued is None
        return WorkflowRun(
            error, {body.path: without_notes(body.request["args"]) for body in simulation.bodies},
            simulation.compensated, simulation.caller.messages,
            timedelta(milliseconds=simulation.now_ms - START_MS), simulation.failing,
            simulation.functions[0].history,
            function._output_trip.load(without_losses(result["output"])) if has_output else None,
            simulation.functions[0].values, simulation.caller.submitted, simulation.deferred,
            simulation.warnings, simulation.caller.chunks, simulation.replies,
            simulation.error_replies, simulation.continued, simulation.caller.sent,
            result["state"] == "stopped", result["state"] == "cancelled", simulation.states.copy())


def _job_of(function: Any, values: tuple[Any, ...],
            args: Json) -> tuple[Workflow[Any, Any], Json, str | None]:
    """Returns the function to run, the JSON of its arguments, and the instance of a request."""
    if not isinstance(function, Method):
        return function, function._checked_arguments(values, args), None
    fields = send_of((function, *values), args, "id").fields
    return cast(Workflow[Any, Any], function._step), dict(fields["data"]), fields["instance"]
