"""The table of features by language is true, and lists every member of the main classes."""

import os
import re
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/end_to_end"))
from case import case, main, require  # noqa: E402
from sdk_names import MEMBERS  # noqa: E402

PAGE = TREE / "docs/reference/languages.md"
# The table omits `abi`, which is public only for the SDK's own use, and `defaults`, which has no
# effect.
UNLISTED = {"abi", "defaults"}


def names_in(cell):
    return re.findall(r"`([^`]+)`", cell)


def plain(name):
    """Returns the form that a member's names in all languages share."""
    return re.split(r"::|\.", name)[-1].replace("_", "").lower()


def groups_of(text):
    """Returns the rows under each bold row, which comes first. A row is a list of cells."""
    groups = []
    for line in text.splitlines():
        if line.startswith("| **"):
            groups.append([])
        if line.startswith("|") and groups:
            groups[-1].append([cell.strip() for cell in line.split("|")[1:-1]])
    return groups


def exists(name, language, members, flags):
    if name.startswith("--"):
        return name in flags
    if name in members or not name[0].isupper():
        return name in members
    owner, *member = re.split(r"::|\.", name)
    found = MEMBERS[language](owner)
    return found is not None and set(member) <= found


def faults_of(text, flags):
    for head, *rows in groups_of(text):
        for column, language in enumerate(MEMBERS, 1):
            members = set().union(*map(MEMBERS[language], names_in(head[column])))
            for row in rows:
                place, cell = f"{row[0]} in {language}", row[column]
                yield from (f"{place}: {name} does not exist" for name in names_in(cell)
                            if not exists(name, language, members, flags.get(language, ())))
                if cell in ("", "No"):
                    yield f"{place}: give the name or the reason"
                others = {plain(name) for other in row[1:] for name in names_in(other)}
                if cell.startswith("No:") and (found := others & set(map(plain, members))):
                    yield f"{place}: the table says no, but the SDK has {sorted(found)}"
            listed = {name for row in rows for name in names_in(row[column])}
            yield from (f"{head[0]} in {language}: {name} needs a row"
                        for name in sorted(members - listed - UNLISTED))


def worker_flags(build):
    commands = {"C++": [build / "bin/stepd"], "Python": [sys.executable, "-B", "-m", "stepd"],
                "Node.js": ["node", TREE / "sdk/node/bin/stepd-node.js"]}
    environment = os.environ | {"PYTHONPATH": str(TREE / "sdk/python/src")}
    return {language: re.findall(r"--[\w-]+", subprocess.check_output(
                [*command, "worker", "--help"], env=environment, text=True))
            for language, command in commands.items()}


@case("the table of features by language agrees with the four SDKs", ())
def _(daemon):
    text, flags = PAGE.read_text("utf-8"), worker_flags(daemon.build)

    faults = list(faults_of(text, flags))

    require(not faults, "\n".join(faults))
    for old, new, fault in (
            ("| `stream` | `Stream`", "| `flow` | `Stream`", "in Node.js: flow does not exist"),
            ("| `files` | `files` |", "| No: never | `files` |", "in C++: the table says no"),
            ("`patched` | `patched` |", "`patched` | |", "in Python: give the name or the reason"),
            ("`Schedule`, `Unschedule` |", "`Schedule` |", "in Go: Unschedule needs a row"),
            ("`Worker.Use`", "`Worker.Around`", "in Go: Worker.Around does not exist"),
            ("`--label` |", "`--colour` |", "--colour does not exist")):
        found = list(faults_of(text.replace(old, new), flags))
        require(any(fault in each for each in found), f"the check misses {new!r}: {found}")


if __name__ == "__main__":
    sys.exit(main())
