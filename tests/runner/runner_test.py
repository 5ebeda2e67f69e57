#!/usr/bin/env python3
"""Which failures tools/run_tests.py repeats, shown with ctest and the cases of planted_cases.py."""

import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
TOOLS = HERE.parents[1] / "tools"

# Each row has the cases of one ctest run with how often each must run, the exit status, and a text
# of the report.
TABLE = [
    ({"passes": 1, "skips": 1}, 0, "1 passed, 0 failed, 1 skipped"),
    ({"passes": 1, "late once (C++)": 2}, 0, "FLAKY in part: late once (C++)"),
    ({"always late": 2}, 8, "FAILED in part: always late"),
    ({"wrong once": 1, "late once (C++)": 2}, 8, "FAILED in part: wrong once"),
    ({"wrong with a late cleanup": 1}, 8, "0 passed, 1 failed"),
    ({"late with a race in the log": 1}, 8, "ThreadSanitizer"),
    ({"late with a report in the output": 1}, 8, "LeakSanitizer"),
    ({"late after a crash": 1}, 8, "0 passed, 1 failed"),
    ({"settled in another state": 1}, 8, "0 passed, 1 failed"),
]


def check(folder, runs, status, text):
    (folder / "CTestTestfile.cmake").write_text("".join(
        f'add_test("{name}" "{sys.executable}" "{HERE}/planted_cases.py" "{folder}" "{name}")\n'
        f'set_tests_properties("{name}" PROPERTIES SKIP_RETURN_CODE 77)\n' for name in runs))

    ran = subprocess.run([sys.executable, TOOLS / "run_tests.py", "part.xml"], cwd=folder,
                         capture_output=True, text=True, check=False)
    report = subprocess.check_output([sys.executable, TOOLS / "print_results.py", folder],
                                     text=True)

    assert {name: (folder / name).stat().st_size for name in runs} == runs, ran
    assert ran.returncode == status, ran
    assert text in report, report


if __name__ == "__main__":
    for row in TABLE:
        with tempfile.TemporaryDirectory() as temporary:
            check(Path(temporary), *row)
    print(f"{len(TABLE)} runs ended as they should")
