#!/usr/bin/env python3
"""Checks how many commits a job of three steps takes alone, as the store has counted them."""

import contextlib
import json
import sqlite3
import sys

sys.dont_write_bytecode = True
import programs  # noqa: E402
from rig import Rig, parser_of, require, rig_of, step, wait_for  # noqa: E402

# Upkeep commits now and then, and a worker may not have its slots yet. Both only add commits, so
# the lowest count is the job's own.
RUNS_MAX = 20


def commits(rig: Rig) -> int:
    if rig.server:
        return int(rig.server.sql("SELECT max(ordinal) FROM commit_log"))
    address = f"file:{rig.hosts[0].state / 'stepd.db'}?mode=ro"
    with contextlib.closing(sqlite3.connect(address, uri=True, timeout=60)) as store:
        return int(store.execute("SELECT commits FROM word WHERE code = 0").fetchone()[0])


def commits_of_run(rig: Rig, steps: list[object]) -> int:
    host, before = rig.hosts[0], commits(rig)
    status, text = host.ask("POST", "/v1/jobs", json.dumps({"steps": steps}))
    require(status < 300, text)
    path = f"/v1/jobs/{json.loads(text)['id']}"
    wait_for(f"{path} succeeds", lambda: host.get(path)["state"] == "succeeded")
    return commits(rig) - before


def require_commits(rig: Rig, name: str, steps: list[object], *allowed: int) -> None:
    counts = [commits_of_run(rig, steps)]
    while min(counts) > min(allowed) and len(counts) < RUNS_MAX:
        counts.append(commits_of_run(rig, steps))
    print(f"{name}: {counts}", flush=True)
    require(min(counts) in allowed, f"{name} takes {min(counts)} commits instead of {allowed}")


def main() -> None:
    with rig_of(parser_of(__doc__).parse_args()) as rig:
        rig.start()
        shared = {"ledger": str(rig.place / "ledgers/all"), "seen": ""}
        args = shared | {"name": "a", "outcome": "ok", "nonce": ""}
        body = {"body": [programs.step(name) for name in "abc"]}
        for variant in rig.variants:
            plain = [step(name, f"{variant}.saga", args) for name in "abc"]
            function = step("it", f"{variant}.interpret", shared | body)
            require_commits(rig, f"plain steps in {variant}", plain, 4)
            require_commits(rig, f"a loop in {variant}", [plain[0] | {"for_each": [1, 2, 3]}], 8)
            # Each of three turns saves a commit if its worker answers within 2 ms (H16). A worker
            # without a cache asks for the history, which is read only after that commit.
            allowed = (8,) if variant == "cpp" or variant.endswith("uncached") else (5, 6, 7)
            require_commits(rig, f"a function in {variant}", [function], *allowed)


if __name__ == "__main__":
    main()
