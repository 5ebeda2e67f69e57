#!/usr/bin/env python3
"""Finds Go, and builds the programs of tests/go into build/go, with the race detector.

usage: go_programs.py [--setup]

tools/test runs this file once before the tests. A test builds them again if a source has changed.
--setup installs staticcheck and the modules.
"""

import fcntl
import functools
import os
import shutil
import subprocess
import sys
from pathlib import Path

TREE = Path(__file__).resolve().parents[2]
PROGRAMS = TREE / "build/go"
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "stepd")
STATICCHECK_VERSION = "v0.8.2"
STATICCHECK = CACHE / f"staticcheck-{STATICCHECK_VERSION}/staticcheck"
RACE_OPTIONS = "halt_on_error=1 atexit_sleep_ms=0"
# All commands have the same flags, so that each package is compiled once.
FLAGS = "-race -tags=libsqlite3 -buildvcs=false"
SKIPPED = 77


@functools.cache
def toolchain() -> Path | None:
    """Returns the `go` on the PATH. Go itself reports a version that is too old for go.mod."""
    path = shutil.which("go")
    return Path(path) if path else None


def go_environment() -> dict[str, str]:
    """Skips the test if there is no Go."""
    if not toolchain():
        print("skipped: Go is not on the PATH")
        sys.exit(SKIPPED)
    return os.environ | {"GOFLAGS": FLAGS, "GOTOOLCHAIN": "local", "CGO_ENABLED": "1", "CC": "gcc",
                         "GOWORK": "off"}


@functools.cache
def build() -> None:
    environment = go_environment()
    PROGRAMS.mkdir(parents=True, exist_ok=True)
    with (PROGRAMS / "sources").open("a+", encoding="utf-8") as built:
        fcntl.flock(built, fcntl.LOCK_EX)
        sources = "".join(f"{path} {path.stat().st_mtime_ns}\n" for folder in ("sdk/go", "tests/go")
                          for path in sorted((TREE / folder).rglob("*")) if path.is_file())
        built.seek(0)
        if built.read() != sources:
            subprocess.run(["go", "build", "-o", f"{PROGRAMS}/", "./..."], cwd=TREE / "tests/go",
                           env=environment, check=True)
            built.truncate(0)
            built.write(sources)


def program(name: str) -> str:
    """Returns the path of the program in tests/go/NAME."""
    build()
    return str(PROGRAMS / name)


def set_up() -> None:
    environment = go_environment() | {"GOFLAGS": "", "GOBIN": str(STATICCHECK.parent)}
    subprocess.run(["go", "mod", "download"], cwd=TREE / "tests/go", env=environment, check=True)
    if not STATICCHECK.exists():
        print(f"installing staticcheck into {STATICCHECK.parent}", flush=True)
        package = f"honnef.co/go/tools/cmd/staticcheck@{STATICCHECK_VERSION}"
        subprocess.run(["go", "install", package], env=environment, check=True)


if __name__ == "__main__":
    if sys.argv[1:] == ["--setup"]:
        set_up()
    elif toolchain():
        build()
