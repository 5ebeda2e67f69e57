"""Django 6's `django.tasks` and its backport `django_tasks`, and the tasks that a process has.

A project may use both at once, and each has its own classes and signals.
"""

import functools
import hashlib
import importlib
import importlib.util
import json
import logging
import pkgutil
import re
import sys
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from django.apps import apps  # type: ignore[import]
from django.conf import settings  # type: ignore[import]
from django.utils import timezone  # type: ignore[import]
from django.utils.module_loading import module_has_submodule  # type: ignore[import]

_SIGNS_OF_TASKS = (re.compile(rb"(?m)^@(\w+\.)*task\b"),
                   re.compile(rb"(?m)^\s*(from|import) django([._]| import )tasks\b"))
_TESTS = re.compile(r"tests?(_.*)?|.*_tests?|conftest")
_log = logging.getLogger("stepd.worker")


class TaskApi:
    """One of the two packages."""

    def __init__(self, package: str) -> None:
        self.backends = importlib.import_module(package).task_backends
        self.types = importlib.import_module(f"{package}.base")
        self.signals = importlib.import_module(f"{package}.signals")
        self.exceptions = importlib.import_module(f"{package}.exceptions")
        self.invalid_task = (getattr(self.exceptions, "InvalidTask", None)
                             or self.exceptions.InvalidTaskError)
        self.base_backend = importlib.import_module(f"{package}.backends.base").BaseTaskBackend


APIS = [TaskApi(name) for name in ("django.tasks", "django_tasks")
        if importlib.util.find_spec(name)]
if not APIS:
    raise ImportError("stepd's task backend needs Django 6, or `pip install django-tasks`")

#: The tasks that this process has defined, by step type. Nothing else is ever run.
known_tasks: dict[str, Any] = {}


def api_of(task: object) -> TaskApi:
    return next(api for api in APIS if isinstance(task, api.types.Task))


def step_type_of(task: Any) -> str:
    """It is "django." and the task's path. A path that is no step type gets a digest."""
    path: str = task.module_path
    words = [re.sub("^[^a-z]+|[^a-z0-9_]", "", word) or "x" for word in path.lower().split(".")]
    if (name := ".".join(words)[:150].rstrip(".")) != path:
        name += "_" + hashlib.sha256(path.encode()).hexdigest()[:8]
    return f"django.{name}"


def remember(task: Any) -> None:
    known_tasks.setdefault(step_type_of(task), task)


def _modules_with_tasks(package: str, folder: Path) -> Iterator[str]:
    """Reads the sources, since importing every module would also run the project's scripts."""
    for _, name, is_package in pkgutil.iter_modules([folder]):
        file = folder / name / "__init__.py" if is_package else folder / f"{name}.py"
        # An app inside another is searched only if it is installed.
        if _TESTS.fullmatch(name) or (folder / name / "apps.py").exists():
            continue
        if file.exists() and all(each.search(file.read_bytes()) for each in _SIGNS_OF_TASKS):
            yield f"{package}.{name}"
        if is_package:
            yield from _modules_with_tasks(f"{package}.{name}", folder / name)


@functools.cache
def _import_scattered_tasks() -> None:
    """Django allows a task in any module, so this searches the apps and the settings' package."""
    folders = {app.name: app.path for app in apps.get_app_configs()
               if not app.name.startswith("django.")}
    project = (settings.SETTINGS_MODULE or "").partition(".")[0]
    for path in getattr(sys.modules.get(project), "__path__", ()):
        folders[project] = path
    for package, folder in folders.items():
        for name in _modules_with_tasks(package, Path(folder)):
            try:
                _import_module(name)
            except Exception as error:  # It may belong to a feature that the project does not use.
                _log.warning("the tasks of %s cannot run, because its import has failed: %r",
                             name, error)


def _import_module(name: str) -> None:
    for value in list(vars(importlib.import_module(name)).values()):
        # `isinstance` would evaluate lazy objects, such as the settings.
        if any(issubclass(type(value), api.types.Task) for api in APIS):
            remember(value)


def import_tasks(modules: list[str]) -> None:
    """Imports these modules and those with the project's tasks, which may name any backend."""
    of_apps = [f"{app.name}.tasks" for app in apps.get_app_configs()
               if module_has_submodule(app.module, "tasks")]
    for name in *of_apps, *modules:
        _import_module(name)
    _import_scattered_tasks()


def time_text(time: datetime) -> str:
    if timezone.is_naive(time):
        time = timezone.make_aware(time, timezone.get_default_timezone())
    return time.astimezone(UTC).isoformat()


def local_time(text: str | None) -> datetime | None:
    """A time with a zone, in the form that the project's `USE_TZ` asks for."""
    if text is None:
        return None
    time = datetime.fromisoformat(text)
    return time if settings.USE_TZ else timezone.make_naive(time, timezone.get_default_timezone())


def new_result(task: Any, args: Any, kwargs: Any, enqueued: Mapping[str, Any]) -> Any:
    """The result of a task that has not started. `enqueued` is that argument of its step."""
    api = api_of(task)
    task = task.using(priority=enqueued.get("priority"), queue_name=enqueued.get("queue"),
                      run_after=local_time(enqueued.get("run_after")),
                      backend=enqueued.get("backend"))
    return api.types.TaskResult(
        task=task, id=enqueued["id"], status=api.types.TaskResultStatus.READY,
        enqueued_at=local_time(enqueued.get("at")), started_at=None, last_attempted_at=None,
        finished_at=None, args=args, kwargs=kwargs, backend=task.backend, errors=[], worker_ids=[])


def update(result: Any, **fields: Any) -> None:
    """Sets fields of a result, which is frozen, as Django's own backends do."""
    for name, value in fields.items():
        object.__setattr__(result, name, value)


def json_data(value: Any) -> Any:
    """Converts as Django's backends do. Raises TypeError or ValueError."""
    return json.loads(json.dumps(APIS[0].types.normalize_json(value), allow_nan=False))
