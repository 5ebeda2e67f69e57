"""Signals and odd exceptions that have troubled the workers of other job queues."""

import os
import signal
import sys

sys.dont_write_bytecode = True
from supervised import Supervised, in_each_language  # noqa: E402
from case import (  # noqa: E402
    case, lives, main, require, require_in, step, submit, wait_for, wait_for_state,
)


def ask_to_leave(test, number):
    wait_for("the worker is ready", lambda: test.health("/ready") == 200)
    test.worker.send_signal(number)
    wait_for("the worker is leaving", lambda: test.health("/ready") == 503)


@case("U6: SIGHUP, or SIGTERM to all processes of a worker, costs its calls no attempt", ())
@in_each_language
def _(test):
    flags = f"--grace 600 --health 127.0.0.1:{test.port}"
    test.start(flags)
    test.submit("a", "run_program")
    program = test.noted("a", "child")
    ask_to_leave(test, signal.SIGTERM)

    for process in test.noted("a", "began"), program:
        os.kill(process, signal.SIGTERM)

    require(test.worker.wait(60) == 0, "the worker has failed")
    test.start(flags)
    program = test.noted("a", "child", 2)

    # The step process gets no signal this time, so the program's failure counts.
    ask_to_leave(test, signal.SIGHUP)
    os.kill(program, signal.SIGTERM)

    require(test.worker.wait(60) == 0, "SIGHUP has killed the worker")
    test.start()
    test.ends("a", "compensated", "interrupted", "retry", "succeeded")


@case("U6: an exception that cannot be converted to text fails only its own call", ())
@in_each_language
def _(test):
    test.start()
    test.hold("neighbour")

    test.submit("odd", "throw_odd")

    test.ends("odd", "compensated", "retry", "succeeded")
    require_in("Declined", str(test.daemon.journal(test.jobs["odd"])))
    test.finish("neighbour")


@case("U5: the program of a failed step without a compensation ends before a finally")
@in_each_language
def _(test: Supervised) -> None:
    test.start("--stop-limit 0.5")
    failing = step("it", "test.plain", {"name": "bad", "then": "throw"}, retry={"attempts_max": 1})

    job = submit(test.daemon, {"steps": [failing], "finally": {"step": "demo.noop"}})

    wait_for_state(test.daemon, job, "failed", "compensated")
    require(not lives(test.noted("bad", "child")), "the program has outlived the cleanup")


if __name__ == "__main__":
    sys.exit(main())
