#!/usr/bin/env python3
"""clang-tidy over the lines of C++ that are new: the whole tree would take it an hour.

usage: tools/check_tidy.py BUILD [COMMIT]

New is what differs from COMMIT. Without one it is the last commit and all that is not pushed yet.
"""

import json
import os
import re
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

TREE = Path(__file__).resolve().parents[1]
TIDY = "clang-tidy-22"  # Debian's usual one cannot read the ranges of libstdc++ 12
SKIPPED = 77


def git(*words):
    """None: it has failed."""
    ran = subprocess.run(["git", "-C", TREE, *words], capture_output=True, text=True, check=False)
    return ran.stdout.strip() if ran.returncode == 0 else None


def new_lines(changes):
    """{file: [[first, last], …]}"""
    lines = {}
    for name, part in re.findall(r"^\+\+\+ (\S+)(.*?)(?=^diff |\Z)", changes, re.M | re.S):
        for first, count in re.findall(r"^@@ \S+ \+(\d+),?(\d*)", part, re.M):
            if count != "0":
                last = int(first) + int(count or 1) - 1
                lines.setdefault(TREE / name, []).append([int(first), last])
    return lines


def flags_in(build):
    """Of each source, also of those that are compiled as one, and of the headers beside it."""
    flags = {}
    for entry in json.loads((build / "compile_commands.json").read_text(encoding="utf-8")):
        words = shlex.split(entry["command"].replace("-isystem ", "-isystem"))
        own = [word for word in words if word.startswith(("-D", "-I", "-isystem", "-std"))]
        sources = [entry["file"]]
        if "/Unity/" in entry["file"]:
            sources = re.findall(r'#include "(.*)"', Path(entry["file"]).read_text("utf-8"))
        for source in (Path(each) for each in sources if each.endswith(".cpp")):
            flags[source] = flags[source.parent] = own
    return flags


def findings(file, lines, flags):
    only = json.dumps([{"name": str(file), "lines": lines}])
    ran = subprocess.run([TIDY, "--quiet", "--warnings-as-errors=*", f"--line-filter={only}", file,
                          "--checks=-clang-analyzer-*",  # takes minutes over one file of tests
                          "--", *flags, "-w"], capture_output=True, text=True, check=False)
    return "" if ran.returncode == 0 else ran.stdout + ran.stderr


def main(build, base=None):
    base = base or git("merge-base", "@{upstream}", "HEAD~") or git("rev-parse", "HEAD~")
    if base is None:
        print("tidy: this tree has no history that tells what is new")
        return SKIPPED
    changes = git("diff", "--unified=0", "--no-prefix", base, "--", "*.cpp", "*.hpp")
    if changes is None:
        return f"tidy: {base} is no commit (see: git log)"
    flags = flags_in(Path(build))
    of_sdk = ["-std=c++20", f"-I{TREE}", f"-I{TREE}/sdk/include"]
    checks = [(file, lines, flags.get(file) or flags.get(file.parent, of_sdk))
              for file, lines in new_lines(changes).items()
              if file in flags or file.suffix == ".hpp"]
    with ThreadPoolExecutor(os.cpu_count()) as threads:
        found = "".join(threads.map(lambda check: findings(*check), checks))
    print(found or f"tidy: nothing is found in the new lines of {len(checks)} files")
    return 1 if found else 0


if __name__ == "__main__":
    if not 2 <= len(sys.argv) <= 3 or not Path(sys.argv[1], "compile_commands.json").is_file():
        sys.exit(__doc__)
    sys.exit(main(*sys.argv[1:]))
