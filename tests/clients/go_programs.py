#!/usr/bin/env python3
"""Finds Go, and builds the programs of tests/go into build/go, with the race detector.

usage: go_programs.py [--which | --setup]

tools/test runs this file once before the tests. A test builds them again if a source has changed.
--which prints the path of Go, if there is one. --setup installs staticcheck and the modules.
"""

import fcntl
import functools
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

TREE = Path(__file__).resolve().parents[2]
PROGRAMS = TREE / "build/go"
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "stepd")
STATICCHECK_VERSION = "v0.7.0"
STATICCHECK = CACHE / f"staticcheck-{STATICCHECK_VERSION}/staticcheck"
RACE_OPTIONS = "halt_on_error=1 atexit_sleep_ms=0"
# All commands have the same flags, so that each package is compiled once.
FLAGS = "-race -tags=libsqlite3 -buildvcs=false"
SKIPPED = 77


@functools.cache
def toolchain() -> Path | None:
    """Returns the `go` on the PATH if that is new enough, or else the one from conda-forge."""
    wanted = re.search(r"^go 1\.(\d+)", (TREE / "sdk/go/go.mod").read_text("utf-8"), re.MULTILINE)
    assert wanted
    for path in filter(None, (shutil.which("go"), shutil.which("go", path=CACHE / "go/bin"))):
        version = subprocess.run([path, "version"], capture_output=True, text=True).stdout
        if (found := re.search(r"go1\.(\d+)", version)) and int(found[1]) >= int(wanted[1]):
            return Path(path)
    return None


def go_environment() -> dict[str, str]:
    """Skips the test if there is no Go."""
    go = toolchain()
    if go is None:
        print("skipped: Go is missing or too old; run tools/setup tests")
        sys.exit(SKIPPED)
    return os.environ | {"PATH": f"{go.parent}:{os.environ['PATH']}", "GOFLAGS": FLAGS,
                         "GOTOOLCHAIN": "local", "CGO_ENABLED": "1", "CC": "gcc", "GOWORK": "off"}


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
    if sys.argv[1:] == ["--which"]:
        print(toolchain() or "")
    elif sys.argv[1:] == ["--setup"]:
        set_up()
    elif toolchain():
        build()
