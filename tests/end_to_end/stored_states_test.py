#!/usr/bin/env python3
"""The stored states of instances: their erasure, damage and backups, and the way back."""

import json
import shutil
import sys
from typing import Any

from case import CASES, Daemon, case, main, require, require_in, run_stepd, wait_for, wait_for_state
from erase_test import HERS, HIS, erase, is_stored, left
from released_states import top_up, wallet_worker
from stores import back_up, edit_store, on_postgres, restore

CASES.clear()  # These were the cases of erase_test.py.


def states(daemon: Daemon, tenant: str = "default") -> dict[str, Any]:
    page = json.loads(daemon.ask("GET", "/v1/sagas?with_state=true&limit=99", tenant=tenant)[1])
    return {line["correlation"]: line.get("saved") for line in page["sagas"]}


@case("I16 D15 D19: an erasure deletes idle states and a restore repeats it")
def _(daemon: Daemon) -> None:
    daemon.start()
    with wallet_worker(daemon):
        for job in [top_up(daemon, name, 3) for name in ("ada", "bob", "eve")]:
            wait_for_state(daemon, job, "succeeded")
            daemon.stepctl("job", "delete", job)
        for number in range(40):  # These are more than one page.
            top_up(daemon, f"w{number}", 1, "acme")
        wait_for("all have a state", lambda: len(states(daemon, "acme")) == 40)
    for name, marker in (("ada", HERS), ("bob", HIS)):
        daemon.stepctl("instance", "set", "shop.wallet", name, "--version", "1",
                       "--state", f'{{"balance": {marker}}}')
    backup = back_up(daemon).rename(daemon.place / "earlier")
    waiting = top_up(daemon, "ada", 1)

    refused = erase(daemon, "--correlation", "ada", code=1)
    require(refused["states"] == 0 and "shop.wallet/ada" in left(refused, "unsettled"), refused)
    daemon.stepctl("job", "cancel", waiting)
    wait_for_state(daemon, waiting, "cancelled")
    require_in("1 instance state", daemon.stepctl("erase", "--correlation", "ada", "--yes").stdout)
    require(erase(daemon, "--tenant", "acme", "--all")["states"] == 40, "a state of acme stays")

    require(is_stored(daemon, HIS) and not is_stored(daemon, HERS), "her balance is in the store")
    daemon.stop()
    marks = shutil.move(daemon.state / ".stepd-erasures", daemon.place / "marks")
    restore(daemon, backup)
    daemon.state.mkdir(0o700, exist_ok=True)
    shutil.copytree(marks, daemon.state / ".stepd-erasures", dirs_exist_ok=True)
    daemon.start()
    require(states(daemon) == {"bob": {"balance": int(HIS)}, "eve": {"balance": 3}}, states(daemon))
    require(not states(daemon, "acme"), "the restore has brought the states of acme back")


@case("I16 D10 D17: a damaged state is reported and replaced and states bar a downgrade")
def _(daemon: Daemon) -> None:
    daemon.start()
    with wallet_worker(daemon):
        job = top_up(daemon, "ada", 5)
        wait_for_state(daemon, job, "succeeded")
    daemon.stepctl("subscription", "add", "shop.paid", "--start", "shop.wallet.top_up")
    edit_store(daemon, """UPDATE instance_state SET state = '{"balance":6}'""")

    require_in(["instance shop.wallet/ada is damaged", "stepctl instance set"],
               run_stepd(daemon, "--doctor", "--deep").stdout)
    if not on_postgres():
        ended = daemon.stepctl("backup", daemon.place / "backup", check=False)
        require_in("damaged", ended.stdout + ended.stderr)
    daemon.stepctl("instance", "set", "shop.wallet", "ada", "--version", "1", "--state", "{}")
    require("is damaged" not in run_stepd(daemon, "--doctor", "--deep").stdout, "it stays damaged")

    edit_store(daemon, "INSERT INTO instance VALUES ('default', 'shop.loop', 'bob', 1, 1, true)")
    refused = run_stepd(daemon, "--downgrade", "--dry-run")
    require(refused.returncode == 1, refused)
    require_in([job, "a request to an instance of a class", "a method as its subscriber",
                "instances of shop.wallet of tenant default: stored state (1)",
                "instances of shop.loop of tenant default: a wait for a resume (1)",
                "stepctl instance delete"], refused.stdout + refused.stderr)


if __name__ == "__main__":
    sys.exit(main())
