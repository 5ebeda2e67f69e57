"""`manage.py stepd_worker shop.steps`. Django finds it if "stepd" is in INSTALLED_APPS."""

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import BaseCommand  # type: ignore[import]
from django.db import connections  # type: ignore[import]

from ... import _worker_command


class Command(BaseCommand):  # type: ignore[misc]
    help = _worker_command.HELP + " Without a module, run the tasks of Django's TASKS."

    def add_arguments(self, parser: ArgumentParser) -> None:
        _worker_command.add_arguments(parser, needs_target=False)

    def handle(self, *arguments: str, **options: Any) -> None:
        connections.close_all()  # Django's checks may have opened some, and no step runs here.
        options["target"] = options["target"] or "stepd._django_task_worker"
        _worker_command.run(options, has_application=True,
                            is_embedded=not self._called_from_command_line)
