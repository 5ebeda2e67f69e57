"""The pytest fixture `start_stepd`. pytest loads it wherever the package is installed."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from .testing import Daemon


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
