"""A backend for Django 6's `django.tasks`, and for its backport `django_tasks`.

    TASKS = {"default": {"BACKEND": "stepd.django_tasks.StepdBackend"}}

`manage.py stepd_worker` runs the tasks.
"""

import base64
import functools
import json
import re
import uuid
from collections.abc import Iterator, Mapping
from typing import Any

from django.core import checks  # type: ignore[import]
from django.core.exceptions import ImproperlyConfigured  # type: ignore[import]
from django.db import DEFAULT_DB_ALIAS, connections  # type: ignore[import]
from django.utils import timezone  # type: ignore[import]

from . import Client, Job, NotFound, literal
from ._django_task_api import (
    APIS, TaskApi, api_of, import_tasks, json_data, known_tasks, local_time, new_result, remember,
    step_type_of, time_text, update,
)
from .django import enqueue

__all__ = ["StepdBackend", "TaskInterrupted"]

_OPTIONS = {"ATTEMPTS": 1, "DATABASE": DEFAULT_DB_ALIAS, "MODULES": [], "TENANT": None}
_TAG = "django_task"
_FAILURES = "task_failed", "task_interrupted"


class TaskInterrupted(Exception):
    """The class of a result's error if the task's process crashed or was killed."""


class StepdBackend(APIS[0].base_backend):  # type: ignore[misc,name-defined]
    """Enqueues a task as a row of the outbox, in the caller's transaction.

    Its `OPTIONS` are `ATTEMPTS` (default: 1), `MODULES` with tasks outside the installed apps,
    the alias of the `DATABASE` that has the outbox, and stepd's `TENANT`.
    """

    supports_async_task = supports_defer = supports_get_result = supports_priority = True

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        self.options: dict[str, Any] = _OPTIONS | self.options
        problem = None
        if unknown := self.options.keys() - _OPTIONS.keys():
            problem = f"there is no option {min(unknown)}: use {', '.join(_OPTIONS)}"
        elif not isinstance(self.options["ATTEMPTS"], int) or self.options["ATTEMPTS"] < 1:
            problem = f"ATTEMPTS is {self.options['ATTEMPTS']!r}: use an integer from 1"
        elif isinstance(self.options["MODULES"], str):
            problem = "MODULES is a string: use a list of module names"
        if problem:
            raise ImproperlyConfigured(f'in TASKS["{alias}"], {problem}')

    @functools.cached_property
    def _api(self) -> TaskApi:
        """Each package makes a backend of its own from the same setting."""
        return next((api for api in APIS if self in api.backends.all(initialized_only=True)),
                    APIS[0])

    @property
    def task_class(self) -> Any:
        """The class that the decorator `task` makes."""
        return self._api.types.Task

    def check(self, **kwargs: Any) -> list[checks.CheckMessage]:
        """Django's system checks call this."""
        if self.options["DATABASE"] in connections:
            return []
        return [checks.Error(f'in TASKS["{self.alias}"], DATABASE is {self.options["DATABASE"]!r}',
                             hint="Use an alias of DATABASES.", id="stepd.E001")]

    def validate_task(self, task: Any) -> None:
        """Also refuses a queue whose name cannot be a worker's label."""
        api = api_of(task)
        api.base_backend.validate_task(self, task)
        if not re.fullmatch(r"[A-Za-z0-9_.-]{1,100}", task.queue_name):
            raise api.invalid_task(f"the queue {task.queue_name!r} cannot be a worker's label: use "
                                   "1 to 100 letters, digits, _, - and .")
        remember(task)  # Django validates each task when it is defined.

    def enqueue(self, task: Any, args: Any, kwargs: Any) -> Any:
        """Sends no request. Arguments that stepd would refuse raise an error before the commit."""
        self.validate_task(task)
        id, run_after = uuid.uuid4(), task.run_after and time_text(task.run_after)
        data = {"args": json_data(args), "kwargs": json_data(kwargs), "enqueued": {
            "id": str(id), "at": time_text(timezone.now()), "backend": self.alias,
            "queue": task.queue_name, "priority": int(task.priority), "run_after": run_after}}
        job = {"name": task.module_path, "priority": int(task.priority), "tags": {_TAG: str(id)},
               "expected_errors": ["task_failed"],
               "steps": [{"id": "task", "step": step_type_of(task), "args": literal(data)}]}
        # A worker cannot have a label for a queue that only `using` names, so it checks by itself.
        if self.queues or task.queue_name == known_tasks[step_type_of(task)].queue_name:
            job["runs_on"] = task.queue_name
        enqueue(job | ({"run_at": run_after} if run_after else {}), id=id,
                using=self.options["DATABASE"], tenant=self.options["TENANT"])
        result = new_result(task, **data)
        api_of(task).signals.task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> Any:
        """Asks stepd once the task has left the outbox; raises stepd.Unreachable if it is down."""
        id = str(result_id)
        if re.fullmatch(r"[0-9a-f-]{36}", id):
            # A task moves from the row to a message and then to a job, so the order matters.
            if row := self._outbox_row(id):
                return self._result_of(row, id)
            with Client(tenant=self.options["TENANT"]) as client:
                job = _tagged_job(client, id)
                if not job and (undelivered := _undelivered_job(client, id)):
                    return self._result_of(undelivered, id)
                if job := job or _tagged_job(client, id):
                    return _with_outcome(self._result_of(job, id), job, client)
        raise self._api.exceptions.TaskResultDoesNotExist(result_id)

    def _outbox_row(self, id: str) -> Any:
        with connections[self.options["DATABASE"]].cursor() as cursor:
            cursor.execute("SELECT content FROM stepd_outbox WHERE id = %s AND kind = 'job'", [id])
            row = cursor.fetchone()
        return row and json.loads(row[0] if row[0].startswith("{") else base64.b64decode(row[0]))

    def _result_of(self, job: Mapping[str, Any], id: str) -> Any:
        if job.get("tags", {}).get(_TAG) != id:  # It is another job of the outbox.
            raise self._api.exceptions.TaskResultDoesNotExist(id)
        step = job["steps"][0]
        if step["step"] not in known_tasks:
            import_tasks(self.options["MODULES"])
        if step["step"] not in known_tasks:
            raise self._api.exceptions.TaskResultDoesNotExist(
                f"{id} is a result of {job['name']}, which is not a task here: if it still exists, "
                "add its module to the option MODULES")
        return new_result(known_tasks[step["step"]], **step["args"].get("$literal", step["args"]))


def _tagged_job(client: Client, id: str) -> Job | None:
    """After a rerun, this is the newest job."""
    try:
        return next((client.job(line["id"]) for line in client.search(tags={_TAG: id})), None)
    except NotFound:
        return None


def _undelivered_job(client: Client, id: str) -> Any:
    """The job that stepd has fetched from the outbox, but not yet started."""
    try:
        message = client.request("GET", f"/v1/messages/{id}")
        if any(not letter["job"] or not client.job(letter["job"]).settled
               for letter in message["letters"]):
            return (message["body"] or {}).get("job")
    except NotFound:
        pass
    return None


def _journal(client: Client, job: Job) -> Iterator[tuple[str, Any]]:
    """Yields each entry with its time."""
    after = 0
    while after is not None:
        page = client.request("GET", f"/v1/jobs/{job.id}/journal?limit=1000&after={after}")
        yield from ((row["at"], entry) for row in page["rows"] for entry in row["entries"])
        after = page["next"]


def _attempts(client: Client, job: Job) -> Iterator[dict[str, Any]]:
    """Yields the calls that have run the task, each with its start `at`, `worker` and `error`.

    An interrupted call has run it only if a later call reports that.
    """
    calls: list[dict[str, Any]] = []
    for at, entry in _journal(client, job):
        if entry["type"] == "call_started":
            calls.append({"at": at, "worker": job.step("task").get("worker", "")})
        elif entry["type"] == "call_ended" and calls:
            calls[-1] = entry | {"at": calls[-1]["at"]}
    unreported = None
    for call in calls:
        code = (call.get("error") or {}).get("code")
        if code in _FAILURES or call.get("outcome") == "succeeded":
            ran = unreported if code == "task_interrupted" and unreported else call
            yield ran | {"error": call.get("error")}
            unreported = None
        elif call.get("outcome") != "not_started" and (call.get("outcome") or not unreported):
            unreported = call
    if unreported:
        yield unreported | {"error": None}


def _with_outcome(result: Any, job: Job, client: Client) -> Any:
    types, attempts = api_of(result.task).types, list(_attempts(client, job))
    for attempt in attempts:
        update(result, started_at=result.started_at or local_time(attempt["at"]),
               last_attempted_at=local_time(attempt["at"]))
        result.worker_ids.append(attempt.get("worker", ""))
        if "exception_class_path" in (details := (attempt["error"] or {}).get("details") or {}):
            result.errors.append(types.TaskError(**details))
    if job.succeeded:
        update(result, status=types.TaskResultStatus.SUCCESSFUL, _return_value=job.output)
    elif job.settled and attempts and attempts[-1].get("outcome") == "succeeded":
        # The task has finished in spite of a cancel.
        update(result, status=types.TaskResultStatus.SUCCESSFUL,
               _return_value=job.step("task").get("output"))
    elif job.settled:
        update(result, status=types.TaskResultStatus.FAILED)
        if not job.error or job.error.code not in _FAILURES:  # An operator has ended it.
            result.errors.append(types.TaskError(exception_class_path="stepd.Cancelled",
                                                 traceback=job["reason"] or ""))
    elif job.step("task")["state"] == "running":
        update(result, status=types.TaskResultStatus.RUNNING)
    update(result, finished_at=local_time(job["settled_at"]))
    return result
