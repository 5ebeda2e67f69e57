"""A private stepd for an application's tests, and kits that test its code without one."""

import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Self

from . import errors
from ._flow_kit import WorkflowKit, WorkflowRun
from ._task_kit import Enqueued, TaskKit
from .client import Client
from .steps import Steps
from .worker import Worker

__all__ = ["Daemon", "Enqueued", "TaskKit", "WorkflowKit", "WorkflowRun"]

_START_SECONDS_MAX = 60


class Daemon:
    """Starts stepd on a new state folder, and returns once it is ready. A context manager.

    `config` is the text of its configuration. The steps of `worker` run in this process, whatever
    address it has, and `steps` in a step server here. The program is $STEPD_PROGRAM, or else
    `stepd` on the PATH; `plugins` replaces its own plugin folder.

    `client` is connected to it, and `server` is its address for other clients.
    """

    def __init__(self, config: str = "", *, steps: Steps | None = None,
                 worker: Worker | None = None,
                 plugins: str | os.PathLike[str] | None = None) -> None:
        program = shutil.which(os.environ.get("STEPD_PROGRAM") or "stepd")
        if program is None:
            raise errors.Error("the program stepd is not found: install it, or set STEPD_PROGRAM "
                               "to its path", "no_program")
        with ExitStack() as cleanup:
            # The path of a Unix socket has at most 107 bytes, which $TMPDIR may use up.
            folder = Path(cleanup.enter_context(
                tempfile.TemporaryDirectory(prefix="stepd-test-", dir="/tmp")))
            if steps is not None:
                config += "".join(_server_tables(steps, cleanup))
            (folder / "stepd.toml").write_text(config, encoding="utf-8")
            self._log = folder / "stepd.log"
            self.server = f"unix:{folder}/state/stepd.sock"
            self._start([program, "--state-dir", str(folder / "state"), "--config",
                         str(folder / "stepd.toml"), "--listen", self.server,
                         *(["--plugins", os.fspath(plugins)] if plugins else [])], cleanup)
            self.client = cleanup.enter_context(Client(self.server))
            self._wait_until_ready(set(steps._steps) if steps is not None else set())
            if worker is not None:
                self._connect(worker, cleanup)
            self._cleanup = cleanup.pop_all()

    def log(self) -> str:
        """What stepd has logged so far."""
        return self._log.read_text(encoding="utf-8", errors="replace")

    def close(self) -> None:
        """Ends stepd at once, and removes its folder."""
        self._cleanup.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _start(self, command: list[str], cleanup: ExitStack) -> None:
        with self._log.open("wb") as log:
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log,
                                             stderr=log)
        cleanup.callback(self._process.wait)
        cleanup.callback(self._process.kill)

    def _connect(self, worker: Worker, cleanup: ExitStack) -> None:
        """A copy connects, which neither reaches the application's stepd nor ends the tests."""
        copy = Worker(self.server, concurrency=worker.concurrency, name=worker.name,
                      build=worker.build, grace=0, stop_limit=worker.stop_limit, exits=False,
                      workflow_cache=worker.workflow_cache, labels=worker.labels,
                      isolate_context=worker.isolate_context)
        copy.include(worker)
        cleanup.enter_context(copy).wait_connected(_START_SECONDS_MAX)
        self._wait_until_ready(set(worker._steps))

    def _wait_until_ready(self, missing: set[str]) -> None:
        deadline = time.monotonic() + _START_SECONDS_MAX
        with Client(self.server, timeout=1) as probe:
            while self._process.poll() is None and time.monotonic() < deadline:
                with suppress(errors.Unreachable):
                    probe.request("GET", "/v1/health")
                    missing -= {name for name in missing if _is_offered(probe, name)}
                    if not missing:
                        return
                time.sleep(0.02)
        fact = "has ended" if self._process.poll() is not None else "is not ready"
        lacking = f", and lacks the steps {', '.join(sorted(missing))}" if missing else ""
        raise errors.Error(f"stepd {fact}{lacking}; its log:\n{self.log()}", "not_started")


def _is_offered(client: Client, step_type: str) -> bool:
    with suppress(errors.NotFound):
        return bool(client.request("GET", f"/v1/step-types/{step_type}"))
    return False


def _server_tables(steps: Steps, cleanup: ExitStack) -> Iterator[str]:
    """A step server may serve the types that begin with its name, so each prefix gets one."""
    server = steps.start(0)
    cleanup.callback(server.abort)
    for prefix in sorted({name.partition(".")[0] for name in steps._steps}):
        yield f'\n[plugin.remote.servers.{prefix}]\nurl = "{server.url}"\n'
        if steps._authorization is not None:
            yield f"token = {json.dumps(steps._authorization.decode().removeprefix('Bearer '))}\n"
