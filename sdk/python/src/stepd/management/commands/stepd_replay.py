"""`manage.py stepd_replay shop.steps` replays the running jobs before a deploy."""

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import BaseCommand  # type: ignore[import]

from ... import _replay_command


class Command(BaseCommand):  # type: ignore[misc]
    help = _replay_command.HELP

    def add_arguments(self, parser: ArgumentParser) -> None:
        _replay_command.add_arguments(parser)

    def handle(self, *arguments: str, **options: Any) -> None:
        _replay_command.run(options)
