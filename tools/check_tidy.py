#!/usr/bin/env python3
"""clang-tidy over the lines of C++ that are new: the whole tree would take it an hour.

usage: tools/check_tidy.py BUILD [COMMIT]

New is what differs from COMMIT, by default the fixed one in new_code.py. Sources that the build
compiles as one are checked as one, because parsing their headers takes most of the time.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from new_code import BASE, SKIPPED, NewCode

TREE = Path(__file__).resolve().parents[1]
# The newest version is used, because Debian 12's default cannot read the ranges of libstdc++ 12.
TIDY = max(map(str, Path("/usr/bin").glob("clang-tidy-[0-9][0-9]")), default="clang-tidy")
SDK_FLAGS = ["-std=c++20", f"-I{TREE}", f"-I{TREE}/sdk/include", '-DSHOP_STATEMENTS=""',
             "-isystem/usr/include/postgresql", "-isystem/usr/include/mariadb",
             "-isystem/usr/include/libmongoc-1.0", "-isystem/usr/include/libbson-1.0"]
NEEDS_PROTOC = TREE / "tools/bench/connectors/grpc.cpp"
MUST_NOT_COMPILE = TREE / "tests/sdk/refused"
FROZEN = TREE / "tests/abi"  # The build compiles only the newest version, and none may change.
# The analyzer takes minutes over one file of tests.
CHECKS = "-clang-analyzer-*"
# Catch2's macros chain comparisons, and a test may end if one of its constants throws.
TEST_CHECKS = CHECKS + ",-bugprone-chained-comparison,-bugprone-throwing-static-initialization"

Unit = tuple[list[Path], list[str]]  # files that are parsed together, and their compiler flags


def units_in(build: Path) -> list[Unit]:
    units = []
    for entry in json.loads((build / "compile_commands.json").read_text(encoding="utf-8")):
        words = shlex.split(entry["command"].replace("-isystem ", "-isystem"))
        own = [word for word in words if word.startswith(("-D", "-I", "-isystem", "-std"))]
        if "stepd_pch_" in entry["command"] and "/tests/" in entry["file"]:
            own += ["-include", "boost/json.hpp"]  # tests rely on their precompiled header for it
        sources = [entry["file"]]
        if "/Unity/" in entry["file"]:
            sources = re.findall(r'#include "(.*)"', Path(entry["file"]).read_text("utf-8"))
        units.append(([TREE / each for each in sources if each.endswith(".cpp")], own))
    return units


def protoc_headers(build: Path) -> Path:
    """Generates the headers of the remote protocol, which no default target needs."""
    folder = build / "tidy"
    folder.mkdir(exist_ok=True)
    subprocess.run(["protoc", f"--cpp_out={folder}", f"--grpc_out={folder}",
                    f"--plugin=protoc-gen-grpc={shutil.which('grpc_cpp_plugin')}",
                    f"-I{TREE / 'plugins/remote'}", "remote.proto"], check=True)
    return folder


def units_for(files: set[Path], built: list[Unit], build: Path) -> list[Unit]:
    """Units that together contain or include each of the files."""
    left = set(files)
    units = []
    for sources, flags in built:
        wanted = [source for source in sources if source in left]
        for source in wanted:
            included = re.findall(r'^#include "(.*)"', source.read_text("utf-8"), re.MULTILINE)
            left -= {source, *(TREE / header for header in included)}
        if wanted:
            units.append((wanted, flags))
    by_folder = {source.parent: flags for sources, flags in built for source in sources}
    headers: dict[Path, list[Path]] = {}
    for file in sorted(left):
        if file.suffix == ".hpp":
            headers.setdefault(file.parent, []).append(file)
        elif file == NEEDS_PROTOC:
            units.append(([file], [*SDK_FLAGS, f"-isystem{protoc_headers(build)}"]))
        elif file.parent != MUST_NOT_COMPILE and FROZEN not in file.parents:
            units.append(([file], SDK_FLAGS))
    # A folder with only headers has the flags of the one above it.
    return units + [(own, by_folder.get(folder) or by_folder.get(folder.parent, SDK_FLAGS))
                    for folder, own in headers.items()]


def findings(unit: Unit, lines: dict[Path, list[int]]) -> str:
    files, flags = unit
    included = {TREE / header for file in files
                for header in re.findall(r'(?m)^#include "(.*)"', file.read_text("utf-8"))}
    only = [{"name": str(file), "lines": ranges_of(lines[file])}
            for file in lines.keys() & {*files, *included}]
    with tempfile.NamedTemporaryFile("w", suffix=".cpp") as joined:
        joined.write("".join(f'#include "{file}"\n' for file in files))
        joined.flush()
        alone = len(files) == 1 and files[0].suffix == ".cpp"
        ran = subprocess.run(
            [TIDY, "--quiet", "--warnings-as-errors=*", f"--config-file={TREE}/.clang-tidy",
             f"--line-filter={json.dumps(only)}", "--header-filter=.*",
             f"--checks={TEST_CHECKS if TREE / 'tests' in files[0].parents else CHECKS}",
             str(files[0]) if alone else joined.name, "--", *flags, "-w"],
            capture_output=True, text=True, check=False)
    return "" if ran.returncode == 0 else ran.stdout + ran.stderr


def ranges_of(numbers: list[int]) -> list[list[int]]:
    ranges: list[list[int]] = []
    for number in numbers:
        if ranges and ranges[-1][1] == number - 1:
            ranges[-1][1] = number
        else:
            ranges.append([number, number])
    return ranges


def main(build: str, base: str = BASE) -> int:
    if not (TREE / ".git").exists():
        print("tidy: this tree has no history that tells what is new")
        return SKIPPED
    lines = {TREE / name: numbers
             for name, numbers in NewCode(TREE, base).lines((".cpp", ".hpp")).items()}
    units = units_for(set(lines), units_in(Path(build)), Path(build).resolve())
    with ThreadPoolExecutor(os.cpu_count()) as threads:
        found = "".join(threads.map(lambda unit: findings(unit, lines), units))
    print(found or f"tidy: nothing is found in the new lines of {len(lines)} files")
    return 1 if found else 0


if __name__ == "__main__":
    if not 2 <= len(sys.argv) <= 3 or not Path(sys.argv[1], "compile_commands.json").is_file():
        sys.exit(__doc__)
    sys.exit(main(*sys.argv[1:]))
