"""The results of calls whose process has died: "Step processes" in the worker protocol."""

import json
import re
import signal

from .._transport import Json
from .._worker_link import encode
from .process import RelayedCall, StepProcess

_FROM_OUTSIDE = signal.SIGKILL, signal.SIGTERM, signal.SIGINT, signal.SIGHUP
_EXCEPTION = re.compile(rb'\{"type":"result","call":\d+,"outcome":"retry","code":"exception"')
_SIGNAL_NAMES = {each.value: each.name for each in signal.Signals}


def ending_of(process: StepProcess) -> str:
    """It completes a sentence whose subject is the process."""
    assert process.status is not None, "the process has ended"
    if process.kill_cause:
        return f"was killed because {process.kill_cause.why}"
    if process.status >= 0:
        return f"exited with status {process.status}"
    hint = ", perhaps for lack of memory" if process.status == -signal.SIGKILL else ""
    return f"was killed by {_signal_name(-process.status)}{hint}"


def results_of(process: StepProcess) -> dict[int, Json]:
    """The fields for each call that had begun."""
    assert process.status is not None, "the process has ended"
    if not (calls := process.begun_calls()):
        return {}
    # Earlier lines belong to other jobs.
    since = max(process.last_result_at, calls[0].arrived)
    facts: Json = {"message": f"the step process {ending_of(process)}",
                   "stderr": process.stderr.last_lines(since) or None}
    if process.status >= 0:
        facts["exit_status"] = process.status
    elif not process.kill_cause:
        facts["signal"] = _signal_name(-process.status)
    return {call.number: {"outcome": _outcome(process, call, is_alone=len(calls) == 1)} | facts
            for call in calls}


def excused(result: bytes) -> bytes:
    """The result of a call that has timed out while its process was blocked with several calls."""
    fields = json.loads(result)
    if fields["outcome"] not in ("cancelled", "retry", "effect_unknown"):
        return result
    return _with_outcome(fields, "suspect", "the step process was blocked")


def spared_at_shutdown(line: bytes) -> bytes:
    """A signal to all processes also ends a call's programs, so its exception uses no attempt."""
    if not _EXCEPTION.match(line):
        return line
    return _with_outcome(json.loads(line), "interrupted", "the worker was shut down")


def _with_outcome(result: Json, outcome: str, message: str) -> bytes:
    kept = {name: result[name] for name in ("type", "call", "checkpoint", "pending")
            if name in result}
    return encode(kept | {"outcome": outcome, "message": message}, "the result")


def _outcome(process: StepProcess, call: RelayedCall, is_alone: bool) -> str:
    if kill := process.kill_cause:
        if kill.was_blocked and not is_alone:
            return "suspect"
        if call.number in kill.stubborn or call.held_result:
            return "killed"
        return "interrupted" if kill.concerns_worker or call.stop_reason else "suspect"
    if process.status == -signal.SIGKILL and not is_alone:  # One call may have used up the memory.
        return "suspect"
    if -(process.status or 0) in _FROM_OUTSIDE:
        return "lost"
    return "crashed" if is_alone else "suspect"


def _signal_name(number: int) -> str:
    return _SIGNAL_NAMES.get(number, f"signal {number}")
