"""Gives a worker's calls to step processes, relays their messages, and enforces the stop limit."""

import json
from collections import deque
from collections.abc import Collection, Container
from pathlib import Path

from .._job_files import share_contents
from .._transport import Json
from .._worker_call import INTERRUPTED, NOT_STARTED, RESULT
from .._worker_link import Link, encode, now
from .._worker_session import HEAD
from .._worker_slots import WAIT_SECONDS_MAX
from . import blame
from .options import Options
from .process import BLOCKED_SECONDS, Kill, RelayedCall, StepProcess

_STUBBORN_SECONDS = 1.0  # A call that has not obeyed its stop by then is ignoring it.
_REPLACE_BLOCKED_SECONDS = 5
_LEFTOVER_SECONDS = 5  # A failed call's programs have this long, if the kill hurts no other call.
_SLOW_CALL_SECONDS = 0.02
_CLOCK_MARGIN_SECONDS = 0.05
_PIPE_BYTES_PER_SECOND = 4 << 20  # A busy step process reads a call at least this fast.


class Dispatcher:
    """The first `options.processes` usable processes share the ordinary calls.

    Any further one is a spare, which takes an isolated call or is dismissed after a while.
    `hello` is that of a single process.
    """

    _spare_seconds = 10

    def __init__(self, link: Link, hello: Json, options: Options) -> None:
        self._link = link
        self._options = options
        self._slots: int = hello["slots"]
        self._turn_slots: int = hello["turn_slots"]
        self._stop_limit: float = hello["stop_limit_ms"] / 1000
        self._full_capacity = self._slots * options.processes, self._turn_slots * options.processes
        self._reported_capacity = self._full_capacity
        self.processes: list[StepProcess] = []
        #: So many run ordinary calls at most.
        self.processes_max = options.processes
        self.is_draining = False
        #: No further process can start, so isolated calls must take turns with the others.
        self.lacks_spares = False
        #: The calls of draining sessions have these slots, which the current one cannot offer.
        self.kept_slots = 0
        self._calls: dict[int, RelayedCall] = {}
        self._waiting: deque[RelayedCall] = deque()
        self._waiting_isolated: deque[RelayedCall] = deque()
        self._stopped: set[RelayedCall] = set()

    def calls(self) -> Collection[RelayedCall]:
        return self._calls.values()

    def take(self, message: Json) -> None:
        kind = message.get("type")
        if kind == "call":
            new = self._calls[message["call"]] = RelayedCall(message)
            (self._waiting_isolated if message.get("isolated") else self._waiting).append(new)
        elif kind == "forget":
            for process in self.shared_processes():
                process.outbox.append(message)
        elif kind == "drain":
            self.drain()
        elif kind in ("stop", "answer") and (call := self._calls.get(message["call"])):
            if not call.process:
                return self._return_waiting(call)
            call.process.outbox.append(message)
            if kind == "answer":
                (call.asks or {}).pop(message["ask"], None)
            elif not call.stop_reason:
                call.stop_reason = message.get("reason") or "cancel"
                self._start_stop_limit(call)
                if call.process.is_blocked and len(call.process.calls) > 1:
                    self._excuse(call)

    def dispatch(self) -> None:
        if self._waiting or self._waiting_isolated:
            begin_by = min(now() + BLOCKED_SECONDS, self._link.leased_until)
            if self.is_draining or begin_by <= now():
                self._return_all_waiting()
            if self._waiting_isolated:
                self._dispatch_isolated(begin_by)
            shared = self.shared_processes()
            while self._waiting and shared:
                call = self._waiting.popleft()
                process = shared[0] if len(shared) == 1 else self._choose(shared, call)
                self._give(process, call, begin_by)
                if process.is_retired:
                    shared = self.shared_processes()
        for process in self.processes:
            process.flush()
        self._report_capacity()

    def drain(self) -> None:
        self.is_draining = True
        for process in self.processes:
            process.outbox.append({"type": "drain"})
        self.dispatch()

    def interrupt(self, only: Container[int] | None = None) -> None:
        for call in [each for each in self._calls.values() if only is None or each.number in only]:
            if call.process:
                self._interrupt(call)
            else:
                self._return_waiting(call)
        self.dispatch()

    def kill_busy(self, why: str, only: int | None = None) -> None:
        """Kills the process that has the call with this number, or else all that have one."""
        for process in self.processes:
            if process.calls and (only is None or only in process.calls):
                process.kill(Kill(why, concerns_worker=True))

    def relay(self, process: StepProcess, lines: list[bytes], sent_at: float) -> None:
        for line in lines:
            head = HEAD.match(line)
            assert head, "a step process sends only lines about calls"
            kind, number = head[1], int(head[2])
            if not (call := process.calls.get(number)):
                process.withdrawn.discard(number)
            elif kind == b"result":
                process.last_result_at = sent_at
                self._end(call, blame.excused(line) if call.is_hindered else line)
            elif kind == b"excuse":
                call.excused_seconds = json.loads(line)["seconds"]
            elif kind == b"held":
                call.held_result = line[head.end() + 1:-1]
                self._start_stop_limit(call)
            else:
                self._link.lines.append(line)
                if kind == b"ask":
                    call.asks = (call.asks or {}) | {json.loads(line)["ask"]: line}
        if process.is_retired and not process.calls:
            process.dismiss()

    def remove(self, process: StepProcess) -> None:
        """Ends the calls of a process that is gone."""
        self.processes.remove(process)
        results = blame.results_of(process)
        for call in list(process.calls.values()):
            if "files" in call.request and "files_user" not in call.request:
                share_contents(Path(call.request["files"]))  # The process could not do it (J22).
            if call.number not in results:
                self._answer(call, NOT_STARTED)
            elif call.held_result:
                self._answer(call, call.held_result)
            else:
                self._answer(call, encode(results[call.number], "the result")[1:-1])

    def check(self) -> None:
        """Does what depends on time. Call it several times a second."""
        for process in self.processes:
            process.check_pulse()
            if process.is_blocked:
                self._relieve(process)
        # A process that was replaced for being blocked stays behind its replacement.
        self.processes.sort(key=self._is_long_blocked)
        self._enforce_limits()
        while self._waiting and self._waiting[0].arrived + WAIT_SECONDS_MAX <= now():
            self._return_waiting(self._waiting[0])
        kept = self._usable()[:self._options.processes + len(self._waiting_isolated)]
        for process in self.processes:
            idle_seconds = now() - max(process.ready_at, process.last_result_at)
            if not process.calls and process not in kept and (
                    process.is_retired or idle_seconds > self._spare_seconds):
                process.dismiss()
        self.dispatch()

    def missing_processes(self) -> int:
        return self._options.processes + len(self._waiting_isolated) - len(self._usable())

    def takes_calls(self) -> bool:
        return bool(self.shared_processes())

    def shared_processes(self) -> list[StepProcess]:
        """Those that take ordinary calls now."""
        return self._split()[0]

    def begin_session(self) -> None:
        self._reported_capacity = self._full_capacity

    def _start_stop_limit(self, call: RelayedCall) -> None:
        call.stopped_at = min(call.stopped_at, now())
        self._stopped.add(call)

    def _stubborn_calls(self) -> list[RelayedCall]:
        return [call for call in self._stopped if now() - call.stopped_at
                >= min(_STUBBORN_SECONDS + call.excused_seconds, self._stop_limit)]

    def _is_long_blocked(self, process: StepProcess) -> bool:
        """A replacement is of no use for a process that has no free slot anyway."""
        return (process.seconds_blocked() >= _REPLACE_BLOCKED_SECONDS
                and process.slots_taken < self._slots + self._turn_slots)

    def _usable(self) -> list[StepProcess]:
        """The processes that need no replacement."""
        stubborn = {call.process for call in self._stubborn_calls()} if self._stopped else ()
        return [each for each in self.processes if not (
            each.is_retired or each in stubborn or each.is_isolating()
            or each.is_blocked and self._is_long_blocked(each))]

    def _split(self) -> tuple[list[StepProcess], list[StepProcess]]:
        """The responsive processes for ordinary calls, and those for isolated ones."""
        responsive = [each for each in self._usable() if not each.is_blocked and not each.withdrawn]
        count = self._options.processes
        if self.lacks_spares and self._waiting_isolated:
            count = min(count, len(responsive) - 1)
        return responsive[:count], responsive[count:]

    def _dispatch_isolated(self, begin_by: float) -> None:
        for process in self._split()[1]:
            if self._waiting_isolated and not process.calls:
                call = self._waiting_isolated.popleft()
                call.arrived = now()
                self._link.lines.append(b'{"type":"started","call":%d}' % call.number)
                self._give(process, call, begin_by)

    def _choose(self, shared: list[StepProcess], call: RelayedCall) -> StepProcess:
        def load(process: StepProcess) -> tuple[bool, int]:
            is_full = len(process.calls) >= self._slots
            return (is_full and process.oldest_call().arrived < call.arrived - _SLOW_CALL_SECONDS,
                    len(process.calls))

        if call.is_turn:  # The process of the last turn has the function in its cache.
            return shared[hash(call.request.get("idempotency_key")) % len(shared)]
        if call.has_slot:
            return min(shared, key=lambda each: (each.slots_taken, len(each.calls)))
        return min(shared, key=load)

    def _give(self, process: StepProcess, call: RelayedCall, begin_by: float) -> None:
        call.process = process
        if size := call.request.get("bytes"):  # Such a call has come in fragments.
            begin_by = min(begin_by + size / _PIPE_BYTES_PER_SECOND, self._link.leased_until)
        call.request["begin_by"] = begin_by
        process.calls[call.number] = call
        process.outbox.append(call.request)
        process.slots_taken += call.has_slot
        process.calls_taken += 1
        if process.calls_taken == self._options.calls_max:
            process.retire("it has reached --calls-max")

    def _capacity(self) -> tuple[int, int]:
        """Replacements do not raise the concurrency, but a call that ignores its stop is extra."""
        shared = self.shared_processes()
        capacity = self._full_capacity
        if len(shared) < self._options.processes or self._stopped:
            held = [*self._waiting_isolated, *(
                call for each in self.processes if each not in shared
                for call in each.calls.values())]
            turns = sum(call.is_turn for call in held)
            capacity = (min(len(shared) * self._slots + len(held) - turns,
                            capacity[0] + len(self._stubborn_calls())),
                        len(shared) * self._turn_slots + turns)
        return capacity

    def _report_capacity(self) -> None:
        capacity = self._capacity()
        if self.kept_slots:
            capacity = max(capacity[0] - self.kept_slots, 0), capacity[1]
        if capacity != self._reported_capacity:
            self._reported_capacity = capacity
            # It precedes the results, so that stepd does not fill the slots that they free.
            self._link.lines = [b'{"type":"capacity","slots":%d,"turn_slots":%d}' % capacity, *(
                line for line in self._link.lines if not line.startswith(b'{"type":"capacity"'))]

    def _relieve(self, blocked: StepProcess) -> None:
        """Takes back the calls that it has not begun, and excuses those that time out in it."""
        expired = now() - _CLOCK_MARGIN_SECONDS  # The clock is read before the marks.
        begun = set(blocked.begun_calls())
        for call in list(blocked.calls.values()):
            if call not in begun and call.request["begin_by"] < expired:
                blocked.withdrawn.add(call.number)
                self._answer(call, NOT_STARTED)
            elif len(begun) > 1:
                self._excuse(call)

    def _excuse(self, call: RelayedCall) -> None:
        call.is_hindered = call.stop_reason in ("timed_out", "silent")

    def _enforce_limits(self) -> None:
        stubborn = self._stubborn_calls()
        for call in stubborn:
            process = call.process
            assert process, "a call that is stopped while it waits is returned at once"
            is_overdue = now() >= call.stopped_at + self._stop_limit
            if call.held_result and (is_overdue or all(
                    each.held_result and now() >= each.stopped_at + _LEFTOVER_SECONDS
                    for each in process.calls.values())):
                process.kill(Kill(f"a failed call of {call.request['step_type']} left a program "
                                  "running"))
            elif is_overdue:
                # The message reaches the logs of other tenants' jobs, so it names no job.
                why = (f"a call of {call.request['step_type']} ignored its stop for "
                       f"{self._stop_limit:g} s")
                process.kill(Kill(f"it was blocked, and {why}" if process.is_blocked else why,
                                  frozenset(each.number for each in stubborn), process.is_blocked))

    def _interrupt(self, call: RelayedCall) -> None:
        # A call may have asked again since the last time, and only this refuses its asks.
        if call.process and (not call.is_interrupted or call.asks):
            call.is_interrupted, call.asks = True, None
            call.process.outbox.append({"type": "stop", "call": call.number, "reason": INTERRUPTED})

    def _return_all_waiting(self) -> None:
        for call in [*self._waiting, *self._waiting_isolated]:
            self._return_waiting(call)

    def _return_waiting(self, call: RelayedCall) -> None:
        (self._waiting_isolated if call.request.get("isolated") else self._waiting).remove(call)
        self._answer(call, NOT_STARTED)

    def _answer(self, call: RelayedCall, fields: bytes) -> None:
        self._end(call, b'%b,"call":%d,%b}' % (RESULT, call.number, fields))

    def _end(self, call: RelayedCall, result: bytes) -> None:
        del self._calls[call.number]
        if process := call.process:
            del process.calls[call.number]
            process.slots_taken -= call.has_slot
        if self._stopped:
            self._stopped.discard(call)
        self._link.lines.append(result)
        self._link.ended.append((call.number, call.request.get("ticket"), now() - call.arrived))
