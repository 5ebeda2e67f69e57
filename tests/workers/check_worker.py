#!/usr/bin/env python3
"""Checks a worker in any language against the real daemon; see README.md."""

import argparse
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from harness import BUNDLED, GO, PLUGIN, SCENARIOS, Scenario  # noqa: E402
import call_scenarios  # noqa: E402, F401
import label_scenarios  # noqa: E402, F401
import session_scenarios  # noqa: E402, F401
from case import run  # noqa: E402


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a folder with bin/stepd and bin/stepctl")
    parser.add_argument("worker",
                        help=f"its command line, or: {', '.join([*BUNDLED, GO, PLUGIN])}")
    parser.add_argument("name", nargs="?", default="", help="a part of the scenarios' names")
    arguments = parser.parse_args()
    names = [name for name in SCENARIOS if arguments.name in name]
    if not names:
        parser.error("\n  ".join([f'"{arguments.name}" is in none of these names:', *SCENARIOS]))
    Scenario.command = arguments.worker
    return max(run(arguments.build.resolve(), name) for name in names)


if __name__ == "__main__":
    sys.exit(main())
