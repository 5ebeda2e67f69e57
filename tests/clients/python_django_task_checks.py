"""Tasks, and checks of Django's interface for them. python_django_tasks_test.py copies it.

The first worker serves only the queue `default`. With Django 6, the checks also use `django.tasks`.
"""

import asyncio
import contextlib
import importlib
import json
import os
import signal
import uuid
from datetime import timedelta
from pathlib import Path

import django
import django_tasks
import library
import stepd
from case import wait_for
from django.db import transaction
from django.utils import timezone
from django_tasks.exceptions import TaskResultDoesNotExist
from stepd.django_tasks import StepdBackend, TaskInterrupted

api = importlib.import_module("django.tasks" if django.VERSION >= (6,) else "django_tasks")
signals = importlib.import_module(f"{api.__name__}.signals")
exceptions = importlib.import_module(f"{api.__name__}.exceptions")


def note(task_result, **_):
    with open(f"signals-{task_result.id}", "a", encoding="utf-8") as file:
        print(task_result.status, file=file)
    if task_result.status == "RUNNING" and task_result.args == ["veto"]:
        raise PermissionError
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
    return context.task_result.id, len(context.task_result.errors)


@api.task
def die_once(name, number):
    if not Path(name).exists():
        Path(name).touch()
        os.kill(os.getpid(), number)


@api.task
def hold(name):
    signal.signal(signal.SIGALRM, signal.SIG_DFL)  # Only the main thread can do that.
    Path(name).touch(exist_ok=False)
    wait_for("the task is released", lambda: not Path(name).exists(), patience=200)
    return name, stepd.current_call().cancelled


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
    assert StepdBackend("typo", {"OPTIONS": {"DATABASE": "shop"}}).check()[0].id == "stepd.E001"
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
    assert until(retried).return_value == [retried.id, 1]
    assert (retried.attempts, len(retried.errors)) == (2, 1)
    assert until(echo.enqueue("veto")).errors[0].exception_class is PermissionError
    assert until(library.listed.enqueue()).status == "SUCCESSFUL"

    assert echo.get_result(mail.id).status == "READY"
    client.cancel(job_of(client, mail).id)
    assert until(mail).errors[0].exception_class is stepd.Cancelled
    client.delete(job_of(client, failed).id)
    with raises(exceptions.TaskResultDoesNotExist):
        failed.refresh()
    check_interruptions(client)


def check_interruptions(client):
    """It leaves two tasks for `check_after_deploy`: one that runs, and one of another queue."""
    held, cancelled = hold.enqueue("held"), hold.enqueue("cancelled")
    wait_for("both have begun", lambda: Path("held").exists() and Path("cancelled").exists())
    until(held, lambda result: result.status == "RUNNING")
    client.cancel(job_of(client, cancelled).id)
    Path("cancelled").unlink()
    assert until(cancelled).return_value[0] == "cancelled"
    undeclared = echo.using(backend="patient", queue_name="gpu").enqueue()
    killed = die_once.enqueue("killed", signal.SIGKILL)
    patient = die_once.using(backend="patient").enqueue("patient", signal.SIGKILL)

    error, = until(killed).errors
    assert (killed.status, killed.attempts, error.exception_class) == ("FAILED", 1, TaskInterrupted)
    assert signalled(killed) == ["READY", "RUNNING", "FAILED"]
    assert job_of(client, killed)["attention"]
    client.rerun(job_of(client, killed).id, failed=True)
    until(killed, lambda result: result.status == "SUCCESSFUL")
    assert (until(patient).status, patient.attempts) == ("SUCCESSFUL", 2)
    assert [each.exception_class for each in patient.errors] == [TaskInterrupted]
    assert signalled(undeclared) == ["READY"]
    Path("left").write_text(json.dumps([held.id, undeclared.id]), "utf-8")


def check_after_deploy():
    held, undeclared = map(echo.get_backend().get_result, json.loads(Path("left").read_bytes()))
    assert until(undeclared).status == "SUCCESSFUL" and undeclared.attempts == 1, undeclared
    Path("held").unlink()
    assert until(held).return_value == ["held", False] and held.attempts == 1, held
    assert held.finished_at >= held.started_at >= held.enqueued_at - timedelta(seconds=1)
