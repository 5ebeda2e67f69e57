"""Runs `stepctl dev` in the folder of a case."""

import contextlib
import re
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "manual"))
from case import processes_of, require, require_sqlite, wait_for  # noqa: E402
from examples import start_shell  # noqa: E402


@contextlib.contextmanager
def dev(daemon, command):
    """Yields the process, and a function that waits for a pattern in its output."""
    require_sqlite("the private daemon")
    daemon.socket = daemon.place / ".stepd/stepd.sock"
    daemon.server = f"unix:{daemon.socket}"
    log = daemon.place / "dev.log"

    def printed(pattern):
        def found():
            text = log.read_text("utf-8")
            match = re.search(pattern, text)
            require(match or process.poll() is None, f"it ended without {pattern}:\n{text}")
            return match
        return wait_for(f"`stepctl dev` prints {pattern}", found)

    with log.open("wb") as output, start_shell(daemon, f"exec {command}", output) as process:
        try:
            yield process, printed
        finally:
            if "--worker" in command:  # A kill would leave the children of its shell behind.
                process.terminate()
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(timeout=60)
            process.kill()
    wait_for("the private daemon has ended", lambda: not processes_of(f"{daemon.place}/.stepd"))
