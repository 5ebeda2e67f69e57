"""`--reload`: a supervisor runs the same command again whenever a Python file changes.

The supervisor does not import the steps, so it outlives a syntax error in them.
"""

import contextlib
import importlib.util
import os
import signal
import subprocess
import sys
import threading
import time

_SUPERVISOR = "STEPD_RELOAD_SUPERVISOR"
_POLL_SECONDS = 0.3


def follow_supervisor() -> bool:
    """Returns whether this process has a supervisor. If that is killed, the worker leaves."""
    supervisor = os.environ.pop(_SUPERVISOR, None)

    def watch() -> None:
        while str(os.getppid()) == supervisor:
            time.sleep(_POLL_SECONDS)
        os.kill(os.getpid(), signal.SIGTERM)

    if supervisor:
        threading.Thread(target=watch, name="stepd-reload", daemon=True).start()
    return bool(supervisor)


def supervise(module: str) -> None:
    """Watches the current folder and the module's package until SIGINT or SIGTERM."""
    roots = [os.getcwd()]
    if spec := importlib.util.find_spec(module.partition(".")[0]):
        roots += spec.submodule_search_locations or [spec.origin or ""]
    # Python would take cached bytecode for current after two edits within a second.
    environment = os.environ | {_SUPERVISOR: str(os.getpid()), "PYTHONDONTWRITEBYTECODE": "1"}
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with contextlib.suppress(KeyboardInterrupt):
        while True:
            files = _files(roots)
            worker = subprocess.Popen([sys.executable, *sys.orig_argv[1:]], env=environment)
            try:
                while not (changed := files ^ _files(roots)):
                    if worker.returncode is None and worker.poll() is not None:
                        print(f"stepd: the worker has ended with status {worker.returncode}; "
                              "waiting for a change", file=sys.stderr)
                    time.sleep(_POLL_SECONDS)
                print(f"stepd: {min(changed)[0]} has changed; reloading", file=sys.stderr)
            finally:
                worker.terminate()
                worker.wait()


def _files(roots: list[str]) -> set[tuple[str, int, int]]:
    """The Python files with their times and sizes, apart from hidden and installed ones."""
    paths = set(roots)
    for root in roots:
        for folder, folders, names in os.walk(root):
            folders[:] = [name for name in folders if not name.startswith(".")
                          and name not in ("__pycache__", "node_modules", "site-packages")]
            paths.update(os.path.join(folder, name) for name in names if name[0] != ".")
    files = set()
    for path in paths:
        if path.endswith(".py"):
            with contextlib.suppress(OSError):  # An editor is replacing it.
                status = os.stat(path)
                files.add((path, status.st_mtime_ns, status.st_size))
    return files
