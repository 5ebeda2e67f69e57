#!/usr/bin/env python3
"""Lints new Python, JavaScript, TypeScript and shell files, and checks the types of new source.

usage: tools/check_lint.py [TREE BASE]

A file is new unless it was in the commit BASE (see new_code.py), at whatever path. Tests are linted
but need no types. check_tidy.py does the same for C++.
"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from new_code import BASE, SKIPPED, NewCode
from python_environment import use_environment

TOOLS = Path(__file__).resolve().parent
NODE_TOOLS = TOOLS / "lint"
NODE_MODULES = NODE_TOOLS / "node_modules"
SUFFIXES = {".py": "python", ".sh": "shell", ".bash": "shell", ".js": "node", ".mjs": "node",
            ".cjs": "node", ".ts": "node", ".mts": "node", ".cts": "node"}
INTERPRETERS = {b"python3": "python", b"bash": "shell", b"sh": "shell"}


def language_of(file: Path) -> str | None:
    if file.suffix:
        return SUFFIXES.get(file.suffix)
    with file.open("rb") as opened:
        interpreter = re.match(rb"#!\S*/(?:env )?(\w+)", opened.readline(200))
    return INTERPRETERS.get(interpreter[1]) if interpreter else None


def is_test(name: str) -> bool:
    return bool({"test", "tests"} & set(Path(name).parts[:-1]))


def findings(tree: Path, command: list[str], files: list[str]) -> str:
    """The output of a checker that fails on these files; empty if it passes or there are none."""
    if not files:
        return ""
    environment = os.environ | {"MYPYPATH": f"{TOOLS}:{TOOLS.parent / 'sdk/python/src'}"}
    try:
        ran = subprocess.run([*command, *files], cwd=tree, env=environment, capture_output=True,
                             text=True, check=False)
    except FileNotFoundError:
        raise SystemExit(f"lint: {command[0]} is not installed; run: tools/setup tests") from None
    return "" if ran.returncode == 0 else ran.stdout + ran.stderr or f"{command[0]} failed\n"


def check_python(tree: Path, files: list[str]) -> str:
    found = findings(tree, ["flake8", f"--config={TOOLS.parent / '.flake8'}"], files)
    mypy = ["mypy", "--disallow-untyped-defs", "--disallow-incomplete-defs", "--no-error-summary",
            "--follow-imports=silent", "--scripts-are-modules"]
    sources = [name for name in files if not is_test(name)]
    # Scripts in different folders may have the same module name. The runs share a cache, so that
    # mypy reads the standard library once.
    with tempfile.TemporaryDirectory() as cache:
        for folder in sorted({Path(name).parent for name in sources}):
            found += findings(tree, [*mypy, f"--cache-dir={cache}"],
                              [name for name in sources if Path(name).parent == folder])
    return found


def check_node(tree: Path, files: list[str]) -> str:
    if not files:
        return ""
    # Debian 12's eslint cannot parse current JavaScript, so tools/setup takes these from npm.
    programs = NODE_MODULES / ".bin"
    found = findings(tree, [str(programs / "eslint"), "--max-warnings=0",
                            f"--config={NODE_TOOLS / 'eslint.config.mjs'}"], files)
    tsc = [str(programs / "tsc"), "--noEmit", "--strict", "--allowJs", "--checkJs",
           "--skipLibCheck", "--target", "esnext", "--module", "preserve", "--pretty", "false",
           "--typeRoots", str(NODE_MODULES / "@types"), "--types", "node"]
    # A recipe or a template imports the installed package, so its own test compiles or runs it.
    errors = findings(tree, tsc, [name for name in files if not is_test(name)
                                  and not name.startswith(("docs/recipes/", "sdk/template/"))])
    # tsc also reports on the old files that new ones import.
    for error in re.split(r"(?m)^(?=\S)", errors):
        place = re.match(r"(.+?)\(\d+,\d+\): ", error)
        if not place or place[1] in files:
            found += error
    return found


def main(tree: Path, base: str) -> int:
    if not (tree / ".git").exists():
        print("lint: this tree has no history that tells what is new")
        return SKIPPED
    use_environment()
    files: dict[str | None, list[str]] = {"python": [], "node": [], "shell": []}
    for name in NewCode(tree, base).files():
        files.setdefault(language_of(tree / name), []).append(name)
    files.pop(None, None)
    found = (check_python(tree, files["python"]) + check_node(tree, files["node"])
             + findings(tree, ["shellcheck", "--external-sources", "--format=gcc"], files["shell"]))
    print(found or f"lint: nothing is found in {sum(map(len, files.values()))} new files")
    return 1 if found else 0


if __name__ == "__main__":
    if len(sys.argv) not in (1, 3):
        sys.exit(__doc__)
    sys.exit(main(Path(sys.argv[1]), sys.argv[2]) if sys.argv[1:] else main(TOOLS.parent, BASE))
