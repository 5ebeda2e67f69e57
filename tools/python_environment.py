"""The virtual environment that tools/setup keeps, with the libraries of the tests and tools."""

import os
import sys
from pathlib import Path

_PYTHON = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache",
               "stepd/python/bin/python3")


def use_environment() -> str:
    """Puts the environment's programs first on the PATH, and returns its interpreter.

    If tools/setup has not created the environment, the running interpreter takes its place.
    """
    python = _PYTHON if _PYTHON.exists() else Path(sys.executable)
    os.environ["PATH"] = f"{python.parent}{os.pathsep}{os.environ.get('PATH', os.defpath)}"
    return str(python)
