#!/usr/bin/env python3
"""Runs ctest, and repeats once, alone, each case that only ran out of time.

usage: tools/run_tests.py RESULTS.xml [CTEST_ARGUMENT...]

A case says itself that it only ran out of time, after it has checked its daemons' logs. Any other
failure is final, also a test that ctest had to kill. A case that passes when it is repeated keeps
its first output in the JUnit file, with a `flakyFailure` element in place of `failure`.
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path
from xml.etree import ElementTree

from daemon import DEFECT, OUT_OF_TIME, SANITIZER_REPORT

REPEATS_MAX = 5  # More late cases than this have a common cause, so none is repeated.


def verdict_of(test: ElementTree.Element) -> str:
    """One of passed, flaky, skipped and failed. A test that could not start has failed."""
    if test.get("status") == "run":
        return "passed" if test.find("flakyFailure") is None else "flaky"
    is_skipped = any(skip.get("message", "").startswith("SKIP_") for skip in test.iter("skipped"))
    return "skipped" if is_skipped else "failed"


def may_repeat(test: ElementTree.Element) -> bool:
    output = test.findtext("system-out", "")
    return (OUT_OF_TIME in output.splitlines() and not SANITIZER_REPORT.search(output.encode())
            and not DEFECT.search(output.encode()))


def run_ctest(results: Path, arguments: list[str]) -> int:
    results.unlink(missing_ok=True)
    return subprocess.run(["ctest", *arguments, "--output-junit", results], check=False).returncode


def repeat(test: ElementTree.Element, arguments: list[str]) -> None:
    """Runs the test again, and records in its element how that ended."""
    name = test.attrib["name"]
    print(f"repeating alone, because it ran out of time: {name}", flush=True)
    with tempfile.TemporaryDirectory() as folder:
        results = Path(folder, "repeated.xml")
        run_ctest(results, [*arguments, "--tests-regex", f"^{re.escape(name)}$"])
        again, = (each for each in ElementTree.parse(results).iter("testcase")
                  if each.get("name") == name)
    if verdict_of(again) == "passed":
        test.set("status", "run")
        for failure in test.findall("failure"):
            failure.tag = "flakyFailure"
    elif verdict_of(again) == "failed":
        test[:] = again[:]


def main(results: Path, arguments: list[str]) -> int:
    status = run_ctest(results, arguments)
    if status == 0 or not results.exists():
        return status
    suite = ElementTree.parse(results)
    failed = [test for test in suite.iter("testcase") if verdict_of(test) == "failed"]
    late = list(filter(may_repeat, failed))
    if not 1 <= len(late) <= REPEATS_MAX:
        return status
    for test in late:
        repeat(test, arguments)
    suite.getroot().set("failures", str(len(suite.findall("testcase/failure"))))
    suite.write(results, encoding="utf-8", xml_declaration=True)
    return 0 if all(verdict_of(test) == "flaky" for test in failed) else status


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    sys.exit(main(Path(sys.argv[1]).resolve(), sys.argv[2:]))
