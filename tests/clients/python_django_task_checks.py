"""Tasks, and checks of Django's interface for them. python_django_tasks_test.py copies it.

The worker serves only the queue `default`. With Django 6, the checks also use `django.tasks`.
"""

import asyncio
import contextlib
import importlib
import os
import uuid
from datetime import timedelta
from pathlib import Path

import django
import django_tasks
import stepd
from case import wait_for
from django.db import transaction
from django.utils import timezone
from django_tasks.exceptions import TaskResultDoesNotExist

api = importlib.import_module("django.tasks" if django.VERSION >= (6,) else "django_tasks")
signals = importlib.import_module(f"{api.__name__}.signals")
exceptions = importlib.import_module(f"{api.__name__}.exceptions")


def note(signal, task_result, **_):
    with open(f"signals-{task_result.id}", "a", encoding="utf-8") as file:
        print(task_result.status, file=file)
    if task_result.status == "SUCCESSFUL":
        raise RuntimeError("a receiver's bug must not repeat the task")


for each in signals.task_enqueued, signals.task_started, signals.task_finished:
    each.connect(note)


@api.task
def echo(*args, **kwargs):
    return args, kwargs


@django_tasks.task
async def _Backported():
    return "async"


@api.task(takes_context=True)
def fail(context, word, until=9):
    if context.attempt < until:
        raise KeyError(word)
    return context.task_result.id


@api.task
def crash_once():
    if not Path("crashed").exists():
        Path("crashed").touch()
        os._exit(1)


@api.task
def hold():
    wait_for("the task is released", Path("released").exists)


@api.task
def not_utf8():
    raise ValueError(os.fsdecode(b"caf\xe9.txt"))


@api.task
def not_json():
    return object()


@contextlib.contextmanager
def raises(kind):
    try:
        yield
    except kind:
        return
    raise AssertionError(f"no {kind.__name__}")


def until(result, test=lambda result: result.is_finished):
    wait_for(f"{result} goes on", lambda: result.refresh() or test(result))
    return result


def job_of(client, result):
    until(result, lambda _: list(client.search(tags={"django_task": result.id})))
    return client.job(next(client.search(tags={"django_task": result.id}))["id"])


def signalled(result):
    return Path(f"signals-{result.id}").read_text("utf-8").split()


def check():
    client = stepd.Client()
    with raises(ZeroDivisionError), transaction.atomic():
        lost = echo.enqueue()
        assert echo.get_result(lost.id).status == "READY"
        raise ZeroDivisionError
    for id in lost.id, "no id", str(uuid.uuid4()):
        with raises(exceptions.TaskResultDoesNotExist):
            echo.get_result(id)
    with raises(TaskResultDoesNotExist):
        _Backported.get_result(lost.id)
    for kind, value in (TypeError, {1}), (ValueError, float("nan")), (stepd.Refused, "x" * 530_000):
        with raises(kind):
            echo.enqueue(value)

    soon = timezone.now() + timedelta(seconds=1)
    later = echo.using(run_after=soon, priority=-7).enqueue((1, b"a"), ref={"$ref": "/x"})
    mail = echo.using(queue_name="mail").enqueue()
    failed, unfit = fail.enqueue("private"), not_json.enqueue()
    retried = fail.using(backend="patient").enqueue("private", until=2)
    backported = asyncio.run(_Backported.aenqueue())
    held = until(hold.enqueue(), lambda result: result.status == "RUNNING")
    Path("released").touch()

    assert until(held).finished_at >= held.started_at >= held.enqueued_at - timedelta(seconds=1)
    assert until(later).return_value == [[[1, "a"]], {"ref": {"$ref": "/x"}}]
    assert later.started_at >= soon - timedelta(milliseconds=1) and later.attempts == 1, later
    assert echo.get_result(later.id).task == later.task and job_of(client, later)["priority"] == -7
    assert ":" in later.worker_ids[0], later
    assert signalled(later) == ["READY", "RUNNING", "SUCCESSFUL"]
    assert until(backported).return_value == "async"
    assert isinstance(_Backported.get_result(backported.id), django_tasks.TaskResult)

    error, = until(failed).errors
    assert (failed.status, error.exception_class) == ("FAILED", KeyError)
    assert "raise KeyError(word)" in error.traceback and not job_of(client, failed)["attention"]
    assert signalled(failed) == ["READY", "RUNNING", "FAILED"]
    assert until(unfit).errors[0].exception_class is TypeError
    assert r"caf\udce9.txt" in until(not_utf8.enqueue()).errors[0].traceback
    assert until(retried).return_value == retried.id
    assert (retried.attempts, len(retried.errors)) == (2, 1)
    assert until(crash_once.enqueue()).status == "SUCCESSFUL"

    assert echo.get_result(mail.id).status == "READY"
    client.cancel(job_of(client, mail).id)
    assert until(mail).errors[0].exception_class is stepd.Cancelled
    client.delete(job_of(client, failed).id)
    with raises(exceptions.TaskResultDoesNotExist):
        failed.refresh()
