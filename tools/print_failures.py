#!/usr/bin/env python3
"""Prints the failed tests of a JUnit file from ctest, each with its reason and last lines.

tools/test runs it last, because a log that is cut short keeps only its end.
"""

import re
import sys
from itertools import takewhile
from xml.etree import ElementTree

LINES_SHOWN = 20
COLUMNS_SHOWN = 200
REASON_LINES = 14
REASON_COLUMNS = 900
# The Python tests and Catch2 begin the report of a failure like this.
FAILURE = re.compile(r"^FAILED |: FAILED:")
KEPT = "all is kept in "


def excerpt(lines: list[str]) -> list[str]:
    """The first failure comes first: the daemon's log that follows it would push it out."""
    start = next((at for at, line in enumerate(lines) if FAILURE.search(line)), None)
    if start is None:
        return [line[:COLUMNS_SHOWN] for line in lines[-LINES_SHOWN:]]
    start = min(start, max(len(lines) - LINES_SHOWN, 0))
    reason = list(takewhile(lambda line: not line.startswith(KEPT), lines[start:]))[:REASON_LINES]
    rest = lines[start + len(reason):][len(reason) - LINES_SHOWN:]
    return [line[:REASON_COLUMNS] for line in reason] + [line[:COLUMNS_SHOWN] for line in rest]


def main(file: str) -> None:
    for test in ElementTree.parse(file).iter("testcase"):
        if test.get("status") != "fail":
            continue
        for line in excerpt(test.findtext("system-out", "").splitlines()):
            print(f"    {line}")
        print(f"FAILED: {test.get('name')}")


if __name__ == "__main__":
    main(sys.argv[1])
