"""What the cases with scripted workers ask of a daemon."""

from typing import Any

from case import Daemon, require, require_in, step, submit, wait_for, wait_for_state
from raw_worker import Message, RawWorker

TYPE = "shop.it"
SOON = {"retry": {"initial_ms": 1}, "timeout_ms": 600_000}
LEASE = 4
SHORT_LEASE = f'worker_lease = "{LEASE}s"\n'


def join(daemon: Daemon, steps: Any = None, **more: Any) -> RawWorker:
    return RawWorker(daemon.socket, steps or {TYPE: SOON}, **more).join()


def called(daemon: Daemon, worker: RawWorker, kind: str = TYPE, args: Any = None,
           **more: Any) -> Message:
    """Submits a job of one step, and returns its call."""
    job = submit(daemon, {"steps": [step("it", kind, args, **more)]})
    call = worker.take("call")
    require(call["job"] == job, f"the call is not of job {job}: {call}")
    return call


def endings(daemon: Daemon, call: Message) -> list[Message]:
    """How the calls of this call's job have ended, apart from those that never began."""
    return [entry for entry in daemon.journal(call["job"])
            if entry["type"] == "call_ended" and entry["outcome"] != "not_started"]


def outcomes(daemon: Daemon, call: Message) -> list[str]:
    return [entry["outcome"] for entry in endings(daemon, call)]


def complete(daemon: Daemon, worker: RawWorker, call: Message) -> None:
    worker.answer(call)
    wait_for_state(daemon, call["job"], "succeeded")


def states(daemon: Daemon) -> dict[str, str]:
    return {line["name"]: line["state"] for line in daemon.get("/v1/workers")["workers"]}


def wait_for_log(daemon: Daemon, *parts: str) -> None:
    """Waits for one line that has all of these."""
    wait_for(f"the log has {parts}", lambda: any(
        all(part in line for part in parts) for line in daemon.log.read_text().splitlines()))


def require_fields(message: Message, **fields: Any) -> None:
    require({name: message.get(name) for name in fields} == fields, f"not {fields}: {message}")


def require_error(message: Message, code: str, *parts: str) -> None:
    require_fields(message, type="error", code=code)
    require_in(parts, message["message"])
