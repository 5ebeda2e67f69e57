"""Plays stepd's part for the test kit: runs operations in simulated time, and compensates."""

import bisect
import copy
import heapq
import itertools
from collections.abc import Callable, Sequence, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, NamedTuple

from ._flow import Workflow
from ._flow_arguments import CALL, EVENT_WAITS, MULTI_WAIT, WAITS, event_keys, target_of
from ._flow_errors import WorkflowBug, WorkflowChanged
from ._flow_kit_calls import Attempts, Caller, checked, milliseconds
from ._flow_kit_keys import Keys, unstable_keys
from ._flow_operation import PERMANENT
from ._flow_replay import Replay
from ._flow_warnings import failure_text
from ._flow_watch import watching
from ._instance_class import MethodFunction
from ._kit_limits import history_bytes, judged_request
from ._steps_call import Channel
from ._steps_outcomes import Outcome, Refused
from ._steps_registry import Registry
from ._transport import Json
from ._value_notes import without_notes
from ._values import literal

START_MS = 1_767_225_600_000  # 2026-01-01T00:00:00Z
_OPERATIONS_MAX = 10_000
CONTINUE_AFTER = 500
_LEVELS_MAX = 8
_SAGA_ATTEMPTS_MAX = 20
#: Replaying after every result takes quadratic time, so later only every power of two is checked.
_REPLAYS_MAX = 128
_CANCELLED = "the test kit has stopped the function"


class WaitsForEver(WorkflowBug):
    """The function needs an event that the test does not send."""


@dataclass(eq=False)
class Body:
    """An operation. `path` is its name, after those of the operations that contain it."""

    path: str
    request: Json
    report: Callable[["Body", Json], None]
    level: int = 0
    state: str = "open"
    output: Any = None
    is_discarded: bool = False
    is_deferred: bool = False
    is_cleanup: bool = False
    #: A call is running, or may have left an effect that was not compensated.
    may_have_effect: bool = False
    #: What runs its inner operations.
    function: "Function | Map | None" = None

    @property
    def target(self) -> str:
        return target_of(self.request)


class _SentEvent(NamedTuple):
    at_ms: int
    number: int
    key: str
    data: Any


class _Log(Channel):
    def __init__(self, warnings: list[str]) -> None:
        self._warnings = warnings

    def log(self, level: str, message: str, values: Mapping[str, Any]) -> None:
        if level in ("warning", "error"):
            self._warnings.append(message)


def take_turn(replay: Replay, turn: Json, registry: Registry | None = None) -> Json:
    """The function gets a copy of the results, and its output is checked as a worker would."""
    turn = copy.deepcopy(turn)
    replay.sends_portions = False
    with watching(replay.call.step_type):
        answer = replay.turn(replay.call, turn)
    if registry:
        answer = checked(registry, replay.call, answer)
    try:
        return dict(literal(answer))
    except ValueError as error:
        raise WorkflowBug(f"the result of {replay.call.step_type} is not JSON: {error}") from None


@dataclass
class Simulation:
    """One job. `events` has the time, key and data of each, and `failing` is a body's path."""

    caller: Caller
    events: list[tuple[int, str, Any]]
    failing: str | None
    #: The paths of the bodies in the run from which `failing` was chosen.
    plain_paths: Sequence[str] = ()
    instance: str | None = None
    continue_after: int = CONTINUE_AFTER
    #: The test stops the run at this time.
    stop_ms: int | None = None
    #: The test cancels the job while the body with this path is open, or after these milliseconds.
    cancel_at: str | int | None = None
    #: The stored states, by class and instance.
    states: dict[tuple[str, str], Json] = field(default_factory=dict)
    now_ms: int = START_MS
    replies: Json = field(default_factory=dict)
    error_replies: Json = field(default_factory=dict)
    continued: Json | None = None
    bodies: list[Body] = field(default_factory=list)
    compensated: list[str] = field(default_factory=list)
    deferred: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    functions: list["Function"] = field(default_factory=list)

    def __post_init__(self) -> None:
        self._agenda: list[tuple[int, int, Body | None, Callable[[], object]]] = []
        self._order = itertools.count()
        self._untaken = sorted(_SentEvent(START_MS + after_ms, number, key, data)
                               for number, (after_ms, key, data) in enumerate(self.events, 1))
        self._taken: dict[Body, list[_SentEvent]] = {}
        self._listeners: list[Body] = []
        #: If the job is a request, this has its class and instance.
        self.place: tuple[str, str] | None = None
        self.caller.serve = self._serve

    def run(self, workflow: Workflow[Any, Any], args: Json, path: str = "") -> Json:
        """Returns the function's result, in the form of an operation's."""
        results: list[Json] = []
        self._root = root = Body(path, {"step": workflow._type, "args": args},
                                 lambda _, result: results.append(result))
        if isinstance(workflow, MethodFunction) and self.instance:
            self.place = workflow._form.name, self.instance
        for event in self._untaken:
            self.plan(None, max(event.at_ms - self.now_ms, 0), self.deliver)
        try:
            self.plan(root, 0, Function(self, root, workflow).turn)
            if isinstance(self.cancel_at, int):
                self.plan(root, self.cancel_at, self._cancel)
            self._run_until_over(root, self.stop_ms)
        finally:
            for function in self.functions:
                function.replay.close()
        return results[0] if results else {"state": "stopped"}

    def _serve(self, question: Json) -> Any:
        """Runs the request of a `flow.call` as a job of its own. All else waits for its reply."""
        args, caller = question["args"], self.caller
        name, data = f"{args['function']}.{args['key']}", args.get("data") or {}
        if self.place:
            raise WorkflowBug(f"{question['step']} calls an instance below a method, which could "
                              "deadlock: use flow.send")
        method = caller.registry._steps.get(name)
        if name in caller.stubs or not isinstance(method, MethodFunction):
            return caller.call(question | {"step_type": name, "args": data})
        job = replace(self, instance=args["instance"], stop_ms=None, cancel_at=None, functions=[])
        job._untaken = self._untaken
        result = job.run(method, data,
                         question["idempotency_key"].removeprefix(f"{caller.key_prefix}/"))
        self.now_ms, self.failing, caller.serve = job.now_ms, job.failing, self._serve
        if error := result.get("error"):
            raise Refused(error["code"], error["message"], details=error["details"])
        return without_notes(result["output"])

    def _cancel(self) -> None:
        self._stop(self._root)
        self.fail(self._root, "cancelled", Refused("cancelled", _CANCELLED)._answer)

    def run_alone(self, body: Body, turn: Callable[[], None] | None = None) -> None:
        """Runs a deferred step, or a clean-up from its first turn, to its end. All else waits."""
        others, self._agenda = self._agenda, []
        if turn:
            turn()
        else:
            self.start(body)
            self.deliver()
        self._run_until_over(body)
        self._agenda += others
        heapq.heapify(self._agenda)

    def _run_until_over(self, awaited: Body, stop_ms: int | None = None) -> None:
        while self._agenda and awaited.state == "open":
            if stop_ms is not None and self._agenda[0][0] > max(stop_ms, self.now_ms):
                break
            due_ms, _, body, action = heapq.heappop(self._agenda)
            if body is None or body.state == "open":
                self.now_ms = max(self.now_ms, due_ms)
                action()
        if awaited.state == "open":
            for function in self.functions:
                function.check_tasks(has_returned=False)
            if stop_ms is not None:
                self.now_ms = max(self.now_ms, stop_ms)
                return
            keys = [key for each in self._listeners if each.state == "open"
                    for key in event_keys(each.request["args"])]
            raise WaitsForEver(f"{awaited.target} waits for ever for the event {', '.join(keys)}: "
                               "give it with kit.event, or end the run with kit.stop")

    def plan(self, body: Body | None, after_ms: int, action: Callable[[], object]) -> None:
        """The action is dropped if the body has ended by then."""
        heapq.heappush(self._agenda, (self.now_ms + after_ms, next(self._order), body, action))

    def start(self, body: Body) -> None:
        if not body.is_deferred:
            # An id that is made from an idempotency key differs in each run, so its place counts.
            place, paths = len(self.bodies), self.plain_paths
            if place < len(paths) and paths[place] == self.failing and body.path not in paths:
                self.failing = body.path
            self.bodies.append(body)
        args, stub = body.request["args"], self.caller.stubs.get(body.target)
        step = self.caller.registry._steps.get(body.target)
        if body.path == self.cancel_at and not body.is_cleanup:
            body.may_have_effect = body.target not in (*WAITS, CALL)
            if body.target == CALL and body.path != self.failing:
                self._execute(body, 0)  # The cancel waits for the reply.
            self.plan(self._root, 0, self._cancel)
        if within := body.request.get("within"):
            self.plan(body, milliseconds(within), lambda: self._exceed(body))
            if not milliseconds(within):
                return
        if body.path == self.failing:
            self.plan(body, 0, lambda: self.fail(body, "failed", Refused(
                "injected", "the test kit has failed this operation")._answer))
        elif "map" in body.request:
            self.plan(body, 0, Map(self, body).go_on)
        elif stub:
            self._execute(body, stub.takes_ms)
        elif isinstance(step, Workflow):
            self.plan(body, 0, Function(self, body, step).turn)
        elif body.target == "wait.sleep":
            self.plan(body, milliseconds(args["time"]), lambda: self.succeed(body, {}))
        elif body.target == "wait.until":
            due_ms = round(datetime.fromisoformat(args["time"]).timestamp() * 1000)
            self.plan(body, max(0, due_ms - self.now_ms), lambda: self.succeed(body, {}))
        elif body.target in EVENT_WAITS:
            self._listeners.append(body)
            if "timeout" in args:
                self.plan(body, milliseconds(args["timeout"]), lambda: self._time_out(body))
        else:
            self._execute(body, 0)

    def deliver(self) -> None:
        """Gives the events to the open waits, in the order in which they have arrived."""
        self._listeners = [body for body in self._listeners if body.state == "open"]
        for event in list(itertools.takewhile(lambda each: each.at_ms <= self.now_ms,
                                              self._untaken)):
            body = next((each for each in self._listeners
                         if event.key in event_keys(each.request["args"])), None)
            if body and event in self._untaken:
                self._listeners.remove(body)
                self._take_events(body, event)

    def _take_events(self, body: Body, first: _SentEvent) -> None:
        """A wait that lingers takes its future events at once, and ends when it would have them."""
        args = body.request["args"]
        limit = args.get("limit", 1)
        end_ms = max(self.now_ms, first.at_ms + milliseconds(args.get("linger", "0s")))
        self._taken[body] = taken = list(itertools.islice(
            (each for each in self._untaken
             if each.at_ms <= end_ms and each.key in event_keys(args)), limit))
        for event in taken:
            self._untaken.remove(event)
        events = [{"id": f"event-{each.number}", "key": each.key, "data": each.data}
                  for each in taken]
        if body.target != MULTI_WAIT:
            return self.succeed(body, {"timed_out": False, "id": events[0]["id"],
                                       "data": first.data})
        if len(taken) == limit:
            end_ms = max(self.now_ms, taken[-1].at_ms)
        output = {"timed_out": False, "events": events}
        if end_ms > self.now_ms and not body.request.get("in_race"):
            return self.plan(body, end_ms - self.now_ms, lambda: self.succeed(body, output))
        self.now_ms = end_ms  # stepd holds back the results that come during a racer's linger.
        self.succeed(body, output)

    def succeed(self, body: Body, output: Any) -> None:
        body.output = output
        self._settle(body, "succeeded", output=output)

    def fail(self, body: Body, state: str, answer: Json) -> None:
        self._settle(body, state, error={name: answer[name]
                                         for name in ("code", "message", "details")})

    def discard(self, body: Body) -> None:
        body.is_discarded = True
        if body.state == "succeeded":
            self.compensate(body)
            self._settle(body, "undone")
            self.return_event(body)
        elif body.state == "open":
            self.stop(body)

    def stop(self, body: Body) -> None:
        self._stop(body)
        self._settle(body, "cancelled")

    def return_event(self, body: Body) -> None:
        if body in self._taken:
            for event in self._taken.pop(body):
                bisect.insort(self._untaken, event)
            self.plan(None, 0, self.deliver)

    def keep_event(self, body: Body) -> None:
        self._taken.pop(body, None)

    def leaves_effect(self, body: Body, *, counts_success: bool) -> bool:
        """Whether a step without compensation in an ended body may have taken effect."""
        if body.function:
            return any(self.leaves_effect(each, counts_success=counts_success)
                       for each in body.function.numbered if not each.is_cleanup
                       and (counts_success or each.state not in ("succeeded", "undone")))
        step = self.caller.registry._steps.get(body.target)
        read_only = step and step._description.get("read_only")
        if isinstance(read_only, Mapping):
            read_only = all(body.request["args"].get(name) in values
                            for name, values in read_only.items())
        return body.may_have_effect and not read_only

    def _stop(self, body: Body) -> None:
        self.return_event(body)
        if body.function or self.leaves_effect(body, counts_success=False):
            self.compensate(body)

    def _is_saga(self, body: Body) -> bool:
        step = self.caller.registry._steps.get(body.target)
        stub = self.caller.stubs.get(body.target)
        return bool("compensate" in body.request or stub and stub.compensate
                    or step and "compensate" in step._phases)

    def compensate(self, body: Body) -> None:
        """It takes no simulated time, so it is over before the next operation is called."""
        if body.function and "compensate" not in body.request:
            return body.function.roll_back()
        if body.is_cleanup or not self._is_saga(body):
            return
        other = body.request.get("compensate")
        attempts = self._attempts(body, other or body.request, "execute" if other else "compensate")
        while isinstance(answer := attempts.call(), int):
            pass
        if answer["outcome"] != "succeeded":
            raise AssertionError(f"the compensation of {body.path} fails with {answer['code']} "
                                 f"({answer['message']}), so stepd could not finish the rollback")
        self.compensated.append(body.path)
        body.may_have_effect = False

    def _settle(self, body: Body, state: str, **fields: Any) -> None:
        body.state = state
        body.report(body, {"state": state, "at_ms": self.now_ms, **fields})

    def _time_out(self, body: Body) -> None:
        if body in self._taken:
            return None
        if body.target == MULTI_WAIT:
            return self.succeed(body, {"timed_out": True, "events": []})
        if body.request["args"].get("on_timeout") == "go_on":
            return self.succeed(body, {"timed_out": True, "id": None, "data": None})
        self.fail(body, "failed", Refused("timed_out")._answer)

    def _exceed(self, body: Body) -> None:
        self.give_up(body, Refused(
            "timed_out", f"it has not succeeded within {body.request['within']}")._answer)

    def give_up(self, body: Body, answer: Json) -> None:
        self._stop(body)
        is_in_doubt = self.leaves_effect(body, counts_success=False)
        self.fail(body, "in_doubt" if is_in_doubt else "failed", answer)

    def _execute(self, body: Body, takes_ms: int) -> None:
        def begin() -> None:
            body.may_have_effect = True

        def plan_call(after_ms: int) -> None:
            if takes_ms:
                self.plan(body, after_ms, begin)
            self.plan(body, after_ms + takes_ms, call)

        def call() -> None:
            answer = attempts.call()
            body.may_have_effect = attempts.may_have_effect
            if isinstance(answer, int):
                plan_call(answer)
            elif answer["outcome"] == "succeeded":
                self.succeed(body, answer["output"])
            else:
                self.give_up(body, answer)

        attempts = self._attempts(body, body.request, "execute")
        plan_call(0)

    def _attempts(self, body: Body, request: Json, phase: str) -> Attempts:
        key = f"{self.caller.key_prefix}/{body.path}"
        is_execute = request is body.request and phase == "execute"
        is_limited = is_execute and self._is_saga(body) and not body.is_deferred
        own_key = key if is_execute else f"{key}/compensate"
        # A step that replaces the compensation gets neither the output nor the key of the other.
        return Attempts(self.caller, request, {
            "phase": phase, "step": body.path, "idempotency_key": own_key,
            "output": None if phase == "execute" else body.output,
            "execute_key": own_key if phase == "execute" else key,
        }, _SAGA_ATTEMPTS_MAX if is_limited else None)


def _require_success(body: Body, result: Json) -> None:
    if error := result.get("error"):
        raise AssertionError(f"{body.path} fails with {error['code']} ({error['message']}), so "
                             "stepd would park the job")


class Map:
    """A running `flow.map`. Each item is a body."""

    def __init__(self, simulation: Simulation, body: Body) -> None:
        self._simulation = simulation
        self._body = body
        self._items: list[Json] = body.request["args"]["items"]
        self._request = {name: value for name, value in body.request.items()
                         if name not in ("map", "within")}
        self.numbered: list[Body] = []
        self._succeeded: list[Body] = []
        self._has_ended = False
        body.function = self

    def go_on(self) -> None:
        parallel = self._body.request["map"]["parallel"]
        for index in range(len(self.numbered),
                           min(len(self._items), len(self._succeeded) + parallel)):
            self.numbered.append(item := Body(
                f"{self._body.path}/{index}", self._request | {"args": self._items[index]},
                self._take_result, self._body.level + 1, is_cleanup=self._body.is_cleanup))
            self._simulation.start(item)
        self._simulation.deliver()
        if len(self._succeeded) == len(self._items):
            self._simulation.succeed(self._body, [item.output for item in self.numbered])

    def roll_back(self) -> None:
        self._has_ended = True
        for item in self.numbered:
            if item.state == "open":
                self._simulation.stop(item)
        while self._succeeded:
            self._simulation.compensate(self._succeeded.pop())

    def _take_result(self, item: Body, result: Json) -> None:
        if item.state == "succeeded":
            self._succeeded.append(item)
            self._simulation.plan(self._body, 0, self.go_on)
        elif not self._has_ended:
            self._simulation.give_up(self._body, result["error"])


class Function:
    """A running function. Each turn gets one result, and is then repeated from the history."""

    def __init__(self, simulation: Simulation, body: Body, workflow: Workflow[Any, Any]) -> None:
        if body.level > _LEVELS_MAX:
            raise WorkflowBug(f"{body.path} nests deeper than {_LEVELS_MAX} levels: use a loop")
        self._simulation = simulation
        self._body = body
        self._workflow = workflow
        self._request = {"step_type": workflow._type, "job": "test", "step": body.path or "test",
                         "tenant": "default", "idempotency_key": f"test/{body.path}",
                         "args": simulation.caller.arguments(body.request)}
        simulation.caller.limits.check_arguments(self._request["args"], body.path or body.target)
        self._place = None if body.level else simulation.place
        #: Each turn has these fields.
        self._fixed: Json = {"started_at_ms": simulation.now_ms, "instance": simulation.instance}
        if self._place:
            self._fixed["state"] = simulation.states.get(self._place)
        self._patches: list[str] = []
        self._bodies: dict[Body, int] = {}
        self.numbered: list[Body] = []
        self._succeeded: list[Body] = []
        self._results: list[Json] = []
        self._seen = self._committed = self._results_bytes = 0
        #: The last turn, as `stepctl job operations` would print it.
        self.history: Json = {}
        self.values: Json = {}
        self._defers: list[Json] = []
        self._memo: Json = {}
        self._unread: list[int] = []
        self._has_ended = False
        #: It is true between a suspended answer and the last one.
        self._is_blocked = False
        self._cancel: Json | None = None
        #: The turns are planned for this body. A clean-up has one of its own.
        self._runner = body
        self.replay = self._new_replay()
        vars(self.replay.call)["_channel"] = _Log(simulation.warnings)
        self._keys = Keys(self.replay)
        body.function = self
        simulation.functions.append(self)

    def turn(self) -> None:
        turn: Json = {**self._fixed, "operations": len(self.numbered), "patches": self._patches,
                      "results": self._results[self._seen:self._seen + 1]}
        if len(self.numbered) >= self._simulation.continue_after:
            turn["should_continue"] = True
        if self._cancel:
            turn["cancel"] = self._cancel
        self._results_bytes = history_bytes(self._results_bytes, turn["results"],
                                            self._workflow._type)
        answer = take_turn(self.replay, turn, self._simulation.caller.registry)
        if (answer["outcome"] != "suspended" or self._seen < _REPLAYS_MAX
                or self._seen.bit_count() == 1):
            self._check_replay(turn, answer)
        self._seen += len(turn["results"])
        for result in () if self._cancel else turn["results"]:
            self._keys.take_result(result)
        self._take_additions(answer["workflow"])
        self._is_blocked = answer["outcome"] == "suspended"
        if self._is_blocked:
            return self._apply(answer["workflow"])
        if self._cancel:
            return self._end_cleanup(answer)
        untaken = [self.numbered[number] for number in answer["workflow"].get("discard", ())
                   if number < len(self.numbered)]
        if self._place and answer["outcome"] == "succeeded":
            answer = self._commit_request(self._place, answer)
        if answer["outcome"] == "succeeded":
            self._simulation.caller.limits.check_output(answer["output"], self._workflow._type)
            if "continue" in answer["workflow"]:
                self._continue(answer["output"])
            self._discard_open()
            for body in untaken:
                if not body.is_discarded:
                    self._simulation.discard(body)
            self._end(has_returned=True)
            return self._simulation.succeed(self._body, answer["output"])
        self.roll_back()
        for body in untaken:
            self._simulation.return_event(body)
        is_in_doubt = any(body.state == "in_doubt" for body in self.numbered)
        self._simulation.fail(self._body, "in_doubt" if is_in_doubt else "failed", answer)

    def roll_back(self) -> None:
        if self._is_blocked and not self._cancel:
            self._clean_up()
        self._discard_open()
        while self._succeeded:
            if (body := self._succeeded.pop()).state == "succeeded":
                self._simulation.compensate(body)
        self._end(has_returned=False)

    def _clean_up(self) -> None:
        """Stops the open operations, whose results the function never gets, and cancels it."""
        for body in self.numbered:
            if body.state == "open":
                self._simulation.stop(body)
        for result in self._results[self._seen:]:
            self._simulation.return_event(self.numbered[result["operation"]])
        del self._results[self._seen:]
        self._cancel = {"after": self._seen, "operations": len(self.numbered),
                        "at_ms": self._simulation.now_ms, "code": "cancelled",
                        "message": _CANCELLED}
        self._runner = replace(self._body)
        self._simulation.run_alone(self._runner, self.turn)

    def _end_cleanup(self, answer: Json) -> None:
        self._runner.state, name = "cancelled", self._workflow._type
        for step in answer["workflow"].get("skipped", ()):
            self.replay.warn(f"{name} has not run {step} after its cancel, so the job would ask "
                             "for attention: run a clean-up's steps in finally, move its waits "
                             "to a sub-workflow, and let the cancel leave the function")
        if answer["code"] != "cancelled":
            self.replay.warn(f"the clean-up of {name} fails with {answer['code']} "
                             f"({answer['message']}), so the job would ask for attention")

    def check_tasks(self, *, has_returned: bool) -> None:
        """A failed operation is no bug in a function that rolls back, or if the kit injected it."""
        for task in self.replay.failed_tasks if self.history else ():
            if (error := task.unretrieved_error()) and (not isinstance(error, PERMANENT) or (
                    has_returned and not self._simulation.failing)):
                raise WorkflowBug(failure_text(task, error)) from error

    def _end(self, *, has_returned: bool) -> None:
        if self._has_ended:
            return
        self._has_ended = True
        self.check_tasks(has_returned=has_returned)
        self._check_keys()
        for number in self._unread:
            self._simulation.return_event(self.numbered[number])
        for request in reversed(self._defers):
            self._simulation.deferred.append(self._path_of(request["name"]))
            self._simulation.run_alone(Body(
                self._path_of(f"deferred {request['name']}"), request, _require_success,
                self._body.level + 1, is_deferred=True))

    def _path_of(self, name: str) -> str:
        return f"{self._body.path}/{name}" if self._body.path else name

    def _values_after(self, answer: Json) -> Json:
        kept = {name: data for name, data in self.values.items()
                if name not in answer.get("unset", ())}
        return kept | dict(answer.get("values", {}))

    def _take_additions(self, answer: Json) -> None:
        self.values = self._values_after(answer)
        simulation = self._simulation
        for name in () if self._cancel else ("replies", "error_replies"):
            for id, value in answer.get(name, {}).items():
                if id not in simulation.replies and id not in simulation.error_replies:
                    getattr(simulation, name)[id] = value
        if "commit" in answer and not self._cancel:
            self._commit(answer)
        self._defers = answer.get("defer", self._defers)
        self._memo |= answer.get("memo", {})
        self._unread = answer["unread"]
        for number in answer.get("read", ()):
            self._simulation.keep_event(self.numbered[number])
        for body in (self.numbered[number] for number in answer.get("lost_to_timer", ())):
            if self._simulation.leaves_effect(body, counts_success=True):
                self.replay.warn(f"{body.path} has lost to a timer, but may have taken effect, so "
                                 "the job would ask for attention: use the option within")

    def _commit(self, answer: Json) -> None:
        if self._body.path:
            raise WorkflowBug(f"{self._body.path} commits, but its caller must be able to undo it: "
                              "commit in the outermost function")
        self._committed = answer["commit"]
        taken = {result["operation"] for result in self._results[:self._committed]}
        taken.difference_update(answer["discard"])
        self._succeeded = [body for body in self._succeeded if self._bodies[body] not in taken]

    def _commit_request(self, place: tuple[str, str], answer: Json) -> Json:
        if (answer := judged_request(answer))["outcome"] == "succeeded":
            fields, simulation = answer["workflow"], self._simulation
            simulation.states.pop(place, None)
            if fields["state"] is not None:
                simulation.states[place] = fields["state"]
            simulation.caller.sent += [{"data": None, **each} for each in fields["sends"]]
        return answer

    def _continue(self, args: Json) -> None:
        if self._simulation.instance is None:
            raise WorkflowBug(f"{self._workflow._type} continues as new, which only an instance "
                              "can: pass instance to WorkflowKit")
        self._simulation.continued = without_notes(args)

    def _check_keys(self) -> None:
        if self._keys.is_ordered:
            return
        replay = self._new_replay()
        replay.is_muted, replay.sends_portions = True, False
        turn = copy.deepcopy(self._fixed) | {"operations": 0, "results": [], "memo": self._memo}
        for name in unstable_keys(self._keys, replay, turn):
            self.replay.warn(
                f"the arguments of {self._path_of(name)} depend on the time or the order of "
                "results, so a restore can change its idempotency key: pass an id to flow.options")

    def _new_replay(self) -> Replay:
        try:
            replay = self._workflow._new_replay(copy.deepcopy(self._request) | {"phase": "execute"})
        except Outcome as error:
            raise WorkflowBug(f"{self._body.path}: {error}") from None
        replay.is_inner = bool(self._body.path)
        return replay

    def _check_replay(self, turn: Json, answer: Json) -> None:
        turn = turn | {"history": {"results": self._results[:self._seen], "operations": [
            {"name": each.request["name"], "digest": each.request["digest"],
             "discarded": each.is_discarded} for each in self.numbered]}}
        # The replay needs the defaults that this turn has made.
        turn["memo"] = self.replay.memo.fields | {"draws": self._memo.get("draws")}
        self.history = self._request | {"workflow": turn | {"arguments": [
            {"operation": number, "args": each.request["args"]}
            for number, each in enumerate(self.numbered)]}}
        replay = self._new_replay()
        replay.is_muted = True
        remedy = (f"{self._workflow._type} is not deterministic: read outside state only in steps, "
                  "and give an id to an operation whose arguments have a library's ids or times")
        try:
            again = take_turn(replay, turn)
        except WorkflowChanged as error:
            raise WorkflowChanged(f"in a replay, {error.difference}", remedy) from None
        finally:
            replay.close()
        answer, again = self._comparable(answer), self._comparable(again)
        if again != answer:
            raise WorkflowChanged(f"a turn answers {answer}, but its replay {again}", remedy)

    def _comparable(self, answer: Json) -> Json:
        """A replay repeats the values and deferred steps of earlier turns.

        The arguments of an operation with an id may differ, as they may for stepd.
        """
        fields = answer["workflow"]
        return answer | {"output": without_notes(answer.get("output")), "workflow": fields | {
            "start": [each if "#" in each["name"] else each | {"args": None, "compensate": None}
                      for each in fields.get("start", ())],
            "values": self._values_after(fields), "unset": None,
            "defer": fields.get("defer", self._defers), "deferred_before": None, "checksums": None,
            "memo": None, "commit": fields.get("commit", self._committed)}}

    def _apply(self, answer: Json) -> None:
        if not self._cancel:
            self._keys.take_answer(answer)
        self._patches = answer["patches"]
        for request in answer["start"]:
            path = self._path_of(request["name"])
            if len(self.numbered) == _OPERATIONS_MAX:
                raise WorkflowBug(f"{path} exceeds the limit of {_OPERATIONS_MAX} operations: "
                                  "divide the work among sub-workflows")
            body = Body(path, request, self._take_result, self._body.level + 1,
                        is_cleanup=bool(self._cancel))
            self._bodies[body] = len(self.numbered)
            self.numbered.append(body)
            self._simulation.start(body)
        for number in answer["discard"]:
            self._simulation.discard(self.numbered[number])
        if not self._cancel:  # A clean-up runs alone, so no other function may get an event.
            self._simulation.deliver()

    def _take_result(self, body: Body, result: Json) -> None:
        self._results.append({"operation": self._bodies[body], **result})
        if body.state == "succeeded" and not body.is_cleanup:
            self._succeeded.append(body)
        self._simulation.plan(self._runner, 0, self.turn)

    def _discard_open(self) -> None:
        for body in self.numbered:
            if body.state == "open":
                self._simulation.discard(body)
