#!/usr/bin/env python3
"""Prints the failed tests of a JUnit file from ctest, each with the end of its output.

tools/test runs it last, because a log that is cut short keeps only its end.
"""

import sys
from xml.etree import ElementTree

LINES_SHOWN = 20
COLUMNS_SHOWN = 200


def main(file: str) -> None:
    for test in ElementTree.parse(file).iter("testcase"):
        if test.get("status") != "fail":
            continue
        for line in test.findtext("system-out", "").splitlines()[-LINES_SHOWN:]:
            print(f"    {line[:COLUMNS_SHOWN]}")
        print(f"FAILED: {test.get('name')}")


if __name__ == "__main__":
    main(sys.argv[1])
