#!/usr/bin/env python3
"""A state folder refuses an empty store and another one."""

import sys

from case import case, main, require, require_in, require_sqlite, run_stepd, shown, step, submit

PAYMENT = {"key": "payment-1", "delay": "1h", "steps": [step("it", "demo.noop")]}


def require_refused(daemon, words, *flags):
    answer = run_stepd(daemon, *flags)
    require(answer.returncode == 1, f"{flags} ended with {answer}")
    require_in(words, answer.stdout + answer.stderr)


@case("D9: a lost or emptied or foreign stepd.db is refused until the folder forgets its store")
def _(daemon):
    require_sqlite("its file")
    file, own = daemon.state / "stepd.db", daemon.place / "own.db"
    daemon.start()
    job = submit(daemon, PAYMENT)
    daemon.stop()
    file.rename(own)
    for log in daemon.state.glob("stepd.db-*"):
        log.unlink()

    require_refused(daemon, ["holds no jobs", "--forget-store"])
    require(not file.exists(), "the refusal has made a store")
    file.touch()
    require_refused(daemon, ["holds no jobs"])
    require_refused(daemon, ["holds no jobs"], "--doctor")

    memory = (daemon.state / "store.json").read_text()
    require_in("has forgotten", run_stepd(daemon, "--forget-store").stdout)
    daemon.start()
    require(daemon.get("/v1/jobs")["jobs"] == [], "the new store is not empty")
    daemon.stop()
    (daemon.state / "store.json").write_text(memory)
    require_refused(daemon, ["holds another store"])

    own.rename(file)
    daemon.start()
    require(shown(daemon, job)["key"] == "payment-1", "the first store is not back")


if __name__ == "__main__":
    sys.exit(main())
