"""Starts every kind of worker at once, and directs one call on each.

While you work on one SDK, set STEPD_TEST_KINDS to a list such as `node,node-supervised`.
"""

import os
import shlex
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "workers"))
from harness import GO, HERE, PLUGIN, PYTHON, TREE, listed_workers, submit  # noqa: E402
from case import require, step, wait_for  # noqa: E402
from go_programs import toolchain  # noqa: E402

EMBEDDED = {"python": "python", "node": "node"} | ({"go": GO} if toolchain() else {})
KINDS = EMBEDDED | {
    "plugin": PLUGIN,
    "python-supervised": shlex.join(["env", "-C", str(HERE), PYTHON, "-Bm", "stepd", "worker",
                                     "worker"]),
    "node-supervised": shlex.join(["node", f"{TREE}/sdk/node/bin/stepd-node.js", "worker",
                                   f"{HERE}/worker.mjs"])}

if chosen := os.environ.get("STEPD_TEST_KINDS"):
    KINDS = {kind: KINDS[kind] for kind in chosen.split(",")}


def start_workers(test, kinds=KINDS, **settings):
    """Each worker has its kind as its label."""
    workers = [test.launch(command, labels=[kind], **settings) for kind, command in kinds.items()]
    wait_for("the workers connect",
             lambda: {each.name for each in workers} <= listed_workers(test.daemon).keys())
    return workers


def submit_each(test, kinds=KINDS, step_type="check.plain", timeout="10m"):
    return [submit(test.daemon, {"steps": [step("it", step_type, runs_on=kind, timeout=timeout,
                                                retry={"attempts_max": 1})]}) for kind in kinds]


def begin_each(test, *arguments, **more):
    return [test.next_call(job) for job in submit_each(test, *arguments, **more)]


def require_undisturbed(calls, seconds):
    until = time.monotonic() + seconds

    def has_passed():
        for call in calls:
            require(not call.is_asked_to_stop(), f"{call} was stopped")
        return time.monotonic() > until
    wait_for("the outage is over", has_passed, interval=0.3)


def finish(test, calls, *earlier_outcomes):
    for call in calls:
        if call.runs():
            call.end()
    for call in calls:
        test.ends(call["job"], "succeeded", *earlier_outcomes, "succeeded")
