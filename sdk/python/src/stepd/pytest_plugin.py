"""The fixtures `start_stepd` and `task_kit`. pytest loads them from the installed package."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from .testing import Daemon, TaskKit


@pytest.fixture
def start_stepd(monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[..., Daemon]]:
    """Starts a `stepd.testing.Daemon` for this test, and points $STEPD_SERVER at it."""
    with ExitStack() as daemons:
        def start(*arguments: Any, **options: Any) -> Daemon:
            daemon = daemons.enter_context(Daemon(*arguments, **options))
            daemons.callback(lambda: print(daemon.log()))  # pytest shows it if the test fails
            monkeypatch.setenv("STEPD_SERVER", daemon.server)
            return daemon

        yield start


@pytest.fixture
def task_kit() -> Iterator[Callable[..., TaskKit]]:
    """Makes a `stepd.testing.TaskKit`, which is active until the test ends."""
    with ExitStack() as kits:
        yield lambda *arguments, **options: kits.enter_context(TaskKit(*arguments, **options))
