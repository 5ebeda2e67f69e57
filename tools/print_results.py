#!/usr/bin/env python3
"""Prints the skipped, flaky and failed tests of a folder of results from run_tests.py.

tools/test runs it last, because a log that is cut short keeps only its end.
"""

import re
import sys
from collections import Counter
from itertools import pairwise, takewhile
from pathlib import Path
from xml.etree import ElementTree

from run_tests import verdict_of

LINES_SHOWN = 20
COLUMNS_SHOWN = 200
REASON_LINES = 14
REASON_COLUMNS = 900
# The Python tests and Catch2 begin the report of a failure like this.
FAILURE = re.compile(r"^FAILED |: FAILED:")
SKIP_REASON = re.compile("skipped", re.IGNORECASE)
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


def main(folder: Path) -> None:
    tests = [(verdict_of(test), file.stem, test) for file in sorted(folder.glob("*.xml"))
             for test in ElementTree.parse(file).iter("testcase")]
    for shown in ("skipped", "flaky", "failed"):
        for verdict, part, test in tests:
            if verdict != shown:
                continue
            lines = excerpt(test.findtext("system-out", "").splitlines())
            print(f"{verdict.upper()} in {part}: {test.get('name')}")
            for line in lines if verdict != "skipped" else filter(SKIP_REASON.search, lines):
                print(f"    {line}")
    # A log that is cut short may lose the reports above, so each failure gets one more line.
    for verdict, part, test in tests:
        if verdict == "failed":
            lines = excerpt(test.findtext("system-out", "").splitlines())
            reason = next((after for line, after in pairwise(lines) if FAILURE.search(line)), "")
            print(f"failed: {part}: {test.get('name')}: {reason[:COLUMNS_SHOWN]}")
    counts = Counter(verdict for verdict, _, _ in tests)
    if counts["flaky"]:
        print(f"{counts['flaky']} flaky: ran out of time, and passed when repeated alone")
    print(f"{counts['passed'] + counts['flaky']} passed, {counts['failed']} failed, "
          f"{counts['skipped']} skipped")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
