#!/usr/bin/env python3
"""A store that breaks under a running daemon."""

import contextlib
import os
import sys

from case import case, main, require, require_in, require_sqlite, submit, wait_for, wait_for_state
from daemon import OutOfTime, Trouble


def break_store(daemon):
    """Takes from the store what it has yet to copy into its file; it notices when it does."""
    began = daemon.get("/v1/status")["started_at"]

    def require_alive():
        require(not daemon.ended(within=0), f"it ended:\n{daemon.last_words()}")

    def begun_anew():
        require_alive()
        try:
            return daemon.get("/v1/status")["started_at"] != began
        except Trouble:  # until then even reading fails
            return False

    def has_noticed():
        return "cannot go on" in daemon.log.read_text(encoding="utf-8")

    for _ in range(20):
        with contextlib.suppress(Trouble):  # The round before may have broken the store after all.
            submit(daemon, ("nobody.knows",))
            if not has_noticed():
                os.truncate(daemon.state / "stepd.db-wal", 0)
        with contextlib.suppress(OutOfTime):
            wait_for("the daemon notices", has_noticed, patience=3)
        if has_noticed():
            return wait_for("the daemon begins anew", begun_anew)
        require_alive()
    raise Trouble("the store never broke: it was always quicker")


@case("D4: a daemon whose store breaks begins anew by itself, and goes on")
def _(daemon):
    require_sqlite("the SQLite file")
    daemon.start()
    daemon.stop()  # The first start has then reached the file, and is not lost with the log.
    daemon.command = ["env", "STEPD_CONFIG_DATABASE__SHOP={driver = 'sqlite', file = 'shop.db'}",
                      *daemon.command]
    daemon.start()

    break_store(daemon)

    require(daemon.get("/v1/databases")["databases"], "the restart has lost the variables")
    require_in(["cannot go on", "beginning anew restarts=1"],
               daemon.log.read_text(encoding="utf-8"))
    require(not daemon.ended(within=0), "the process ended")
    wait_for_state(daemon, submit(daemon, ("demo.noop",)), "succeeded")
    require(daemon.stop() == 0, "it did not end in good order")


if __name__ == "__main__":
    sys.exit(main())
