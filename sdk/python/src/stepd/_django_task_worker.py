"""The worker of `manage.py stepd_worker` without a module. Each Django task is a step type."""

import math
import os
import socket
import sys
import traceback
from dataclasses import asdict
from typing import Any, NoReturn

from django.utils import timezone  # type: ignore[import]

from . import Call, Cancelled, Worker
from ._django_task_api import (
    APIS, api_of, import_tasks, json_data, known_tasks, local_time, new_result, time_text, update,
)
from .django_tasks import StepdBackend, TaskInterrupted
from .steps import Outcome, Refused, Retry

_TRACEBACK_CHARACTERS_MAX = 32_000
_ERRORS_MAX = 4  # So many tracebacks always fit into a checkpoint.
_OUTAGE_SECONDS = 24 * 3600  # A task goes on without stepd for as long as `worker_outage` allows.


def _as_utf8(text: str) -> str:
    """An error may quote a file name that is not UTF-8, which stepd could not record."""
    return text.encode(errors="backslashreplace").decode()


class _OtherQueue(Outcome):
    """Leaves the call to workers with other labels (U4)."""

    _outcome = "not_started"


def _save(call: Call, result: Any, *, is_running: bool) -> None:
    """stepd repeats an interrupted call, and this checkpoint keeps that from repeating the task."""
    call.save({"django_job": call.job, "is_running": is_running, "worker_ids": result.worker_ids,
               "started_at": time_text(result.started_at),
               "last_attempted_at": time_text(result.last_attempted_at),
               "errors": [asdict(each) for each in result.errors[-_ERRORS_MAX:]]})


def _restore(call: Call, result: Any) -> None:
    """Adds the earlier attempts to the result. Raises TaskInterrupted if the last has not ended."""
    saved = call.checkpoint
    # The checkpoint is another job's if an operator has resumed that.
    if not isinstance(saved, dict) or saved.get("django_job") != call.job:
        return
    update(result, worker_ids=saved["worker_ids"], started_at=local_time(saved["started_at"]),
           last_attempted_at=local_time(saved["last_attempted_at"]),
           errors=[api_of(result.task).types.TaskError(**each) for each in saved["errors"]])
    if saved["is_running"]:
        raise TaskInterrupted(f"the process {result.worker_ids[-1]} has ended during the task, "
                              "which may have done a part of its work (see: stepctl job logs "
                              f"{call.job})")


def _finish(result: Any, status: str) -> None:
    """Sends the signal robustly, because an error of a receiver cannot change the outcome."""
    api = api_of(result.task)
    update(result, status=api.types.TaskResultStatus(status), finished_at=timezone.now())
    api.signals.task_finished.send_robust(type(result.task.get_backend()), task_result=result)


def _fail(call: Call, result: Any, code: str, error: BaseException) -> NoReturn:
    """Ends an attempt. Call it while `error` is handled, so that Django's receiver logs that."""
    kind = type(error)
    details = {"exception_class_path": f"{kind.__module__}.{kind.__qualname__}",
               "traceback": _as_utf8(traceback.format_exc()[-_TRACEBACK_CHARACTERS_MAX:])}
    message = _as_utf8(traceback.format_exception_only(error)[0].strip())
    result.errors.append(api_of(result.task).types.TaskError(**details))
    # A failure with a possible effect would ask for attention, which an exception does not.
    if result.attempts < result.task.get_backend().options.get("ATTEMPTS", 1):
        _save(call, result, is_running=False)
        raise Retry(code, message, details=details, no_effect=True) from None
    _finish(result, "FAILED")
    raise Refused(code, message, details=details) from None


def _run(result: Any, call: Call) -> Any:
    try:
        _restore(call, result)
    except TaskInterrupted as error:
        _fail(call, result, "task_interrupted", error)
    task, api, now = result.task, api_of(result.task), timezone.now()
    # The number of workers is Django's count of attempts.
    update(result, status=api.types.TaskResultStatus.RUNNING, started_at=result.started_at or now,
           last_attempted_at=now,
           worker_ids=[*result.worker_ids, f"{socket.gethostname()}:{os.getpid()}"])
    _save(call, result, is_running=True)
    context = [api.types.TaskContext(task_result=result)] if task.takes_context else []
    try:
        api.signals.task_started.send(type(task.get_backend()), task_result=result)
        value = json_data(task.call(*context, *result.args, **result.kwargs))
    except Cancelled:
        raise
    except BaseException as error:
        _fail(call, result, "task_failed", error)
    update(result, _return_value=value)
    _finish(result, "SUCCESSFUL")
    return value


def _offer(worker: Worker, step_type: str, task: Any) -> None:
    all_queues = worker.labels  # The flag --label replaces this list.

    def run_task(call: Call, args: list[Any] | None = None, kwargs: dict[str, Any] | None = None,
                 enqueued: dict[str, Any] | None = None) -> Any:
        queue = (enqueued or {}).get("queue")
        if queue and queue not in call.labels and worker.labels is not all_queues:
            raise _OtherQueue("step_unavailable", f"this worker does not serve the queue {queue}: "
                              f"start one with --label {queue}, or without --label")
        # A job of a schedule or of the dashboard was not enqueued by Django.
        return _run(new_result(task, args or [], kwargs or {}, enqueued or {"id": call.job}), call)

    run_task.__doc__, run_task.__module__ = task.func.__doc__, task.func.__module__
    worker.step(step_type, timeout=0, outage=_OUTAGE_SECONDS)(run_task)


def _new_worker() -> Worker:
    backends = [each for each in APIS[0].backends.all() if isinstance(each, StepdBackend)]
    if not backends:
        sys.exit("stepd: name a module with steps, as in `stepd_worker shop.steps`, or set the "
                 "BACKEND in TASKS to stepd.django_tasks.StepdBackend")
    import_tasks([name for backend in backends for name in backend.options["MODULES"]])
    if not known_tasks:
        sys.exit("stepd: the project has no tasks: define them in an installed app, or name their "
                 "modules in the option MODULES")
    declared = {task.queue_name for task in known_tasks.values()}
    queues = {queue for backend in backends for queue in backend.queues or declared}
    # `django.setup` keeps FORCE_SCRIPT_NAME in a context variable, which `reverse` reads.
    worker = Worker(labels=sorted(queues), grace=math.inf, isolate_context=False)
    worker._isolates_calls = True
    for step_type, task in list(known_tasks.items()):
        _offer(worker, step_type, task)
    return worker


worker = _new_worker()
