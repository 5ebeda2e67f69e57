"""Cases that fail in different ways, for runner_test.py. Each run adds a byte to BUILD/NAME."""

import atexit
import shutil
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import OutOfTime, Skip, case, main, require, wait_for, with_job  # noqa: E402


def run_in_place_of_stepd(daemon, script):
    daemon.command = ["sh", "-c", script]
    daemon.launch()
    daemon.exit_code()


@case(sys.argv[2], plugins=())
def _(daemon):
    atexit.register(shutil.rmtree, daemon.place, ignore_errors=True)
    with (daemon.build / sys.argv[2]).open("ab") as runs:
        is_repeated = runs.tell() > 0
        runs.write(b".")
    match sys.argv[2]:
        case "passes":
            return
        case "skips":
            raise Skip("it is planted")
        case "always late":
            is_repeated = False
        case "wrong once":
            require(is_repeated, "the result is wrong")
        case "wrong with a late cleanup":
            try:
                require(is_repeated, "the result is wrong")
            finally:
                wait_for("the cleanup", lambda: is_repeated, patience=0)
        case "late with a race in the log":
            run_in_place_of_stepd(daemon, "echo WARNING: ThreadSanitizer: data race")
        case "late with a report in the output":
            print("ERROR: LeakSanitizer: detected memory leaks")
        case "late after a crash":
            run_in_place_of_stepd(daemon, "exit 1")
        case "settled in another state":
            raise with_job(OutOfTime("the job has succeeded"), {"state": "failed"})
    wait_for("the second run", lambda: is_repeated, patience=0)


if __name__ == "__main__":
    sys.exit(main())
