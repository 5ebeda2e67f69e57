"""The worker of `manage.py stepd_worker` without a module. Each Django task is a step type."""

import os
import socket
import sys
import traceback
from typing import Any

from django.utils import timezone  # type: ignore[import]

from . import Call, Cancelled, Worker
from ._django_task_api import (
    APIS, api_of, import_tasks, json_data, known_tasks, new_result, update,
)
from .django_tasks import StepdBackend
from .steps import Refused, Retry

_TRACEBACK_CHARACTERS_MAX = 32_000


def _as_utf8(text: str) -> str:
    """An error may quote a file name that is not UTF-8, which stepd could not record."""
    return text.encode(errors="backslashreplace").decode()


def _run(result: Any, call: Call) -> Any:
    """Sends the signals robustly, because an error of a receiver must not repeat the task."""
    task, api = result.task, api_of(result.task)
    backend, statuses, now = task.get_backend(), api.types.TaskResultStatus, timezone.now()
    # The number of workers is Django's count of attempts.
    update(result, status=statuses.RUNNING, started_at=now, last_attempted_at=now,
           worker_ids=[f"{socket.gethostname()}:{os.getpid()}"] * call.attempt)
    api.signals.task_started.send_robust(type(backend), task_result=result)
    context = [api.types.TaskContext(task_result=result)] if task.takes_context else []
    try:
        value = json_data(task.call(*context, *result.args, **result.kwargs))
    except (Cancelled, KeyboardInterrupt):
        raise
    except BaseException as error:
        kind = type(error)
        details = {"exception_class_path": f"{kind.__module__}.{kind.__qualname__}",
                   "traceback": _as_utf8(traceback.format_exc()[-_TRACEBACK_CHARACTERS_MAX:])}
        message = _as_utf8(traceback.format_exception_only(kind, error)[0].strip())
        # A failure with a possible effect would ask for attention, which Django's tasks do not.
        if call.attempt < backend.options.get("ATTEMPTS", 1):
            raise Retry("task_failed", message, details=details, no_effect=True) from None
        result.errors.append(api.types.TaskError(**details))
        update(result, status=statuses.FAILED, finished_at=timezone.now())
        api.signals.task_finished.send_robust(type(backend), task_result=result)
        raise Refused("task_failed", message, details=details) from None
    update(result, status=statuses.SUCCESSFUL, finished_at=timezone.now(), _return_value=value)
    api.signals.task_finished.send_robust(type(backend), task_result=result)
    return value


def _offer(worker: Worker, step_type: str, task: Any) -> None:
    def run_task(call: Call, args: list[Any] | None = None, kwargs: dict[str, Any] | None = None,
                 enqueued: dict[str, Any] | None = None) -> Any:
        # A job of a schedule or of the dashboard was not enqueued by Django.
        return _run(new_result(task, args or [], kwargs or {}, enqueued or {"id": call.job}), call)

    run_task.__doc__, run_task.__module__ = task.func.__doc__, task.func.__module__
    worker.step(step_type, timeout=0)(run_task)


def _new_worker() -> Worker:
    backends = [each for each in APIS[0].backends.all() if isinstance(each, StepdBackend)]
    if not backends:
        sys.exit("stepd: name a module with steps, as in `stepd_worker shop.steps`, or set the "
                 "BACKEND in TASKS to stepd.django_tasks.StepdBackend")
    import_tasks([name for backend in backends for name in backend.options["MODULES"]])
    if not known_tasks:
        sys.exit("stepd: the project has no tasks: define them in an installed app's tasks.py, or "
                 "name their modules in the option MODULES")
    declared = {task.queue_name for task in known_tasks.values()}
    queues = {queue for backend in backends for queue in backend.queues or declared}
    worker = Worker(labels=sorted(queues))
    for step_type, task in list(known_tasks.items()):
        _offer(worker, step_type, task)
    return worker


worker = _new_worker()
