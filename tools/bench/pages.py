#!/usr/bin/env python3
"""How long the requests of each dashboard page take, with few and with many stored jobs.

usage: tools/bench/pages.py BUILD [FEW MANY]     10000 and 1000000 if not given

The jobs are copies, spread over six days; 2% have failed and 1% belong to a second tenant.
With STEPD_TEST_STORE=postgres it measures a private PostgreSQL.
"""

import json
import statistics
import sys
import tempfile
import time
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/end_to_end"))
from case import Daemon, step, wait_for  # type: ignore[import]  # noqa: E402
from past_jobs import copy_job  # type: ignore[import]  # noqa: E402
from stores import chosen_store  # type: ignore[import]  # noqa: E402

ROUNDS = 15
PERIOD_MS = 6 * 24 * 3600 * 1000
FAILURE = "error=declined&tag=failed_step=demo.refuse"


def list_page(filters: str, states: str = "") -> list[str]:
    return [f"jobs?{filters}{states}", f"jobs:count?quick=true&{filters}"]


def overview(filters: str) -> list[str]:
    return ["status", "tenants", f"jobs:history?quick=true&{filters}",
            f"jobs:failures?quick=true&{filters}", "jobs:count?quick=true", "jobs?attention=true"]


def pages_with(job: str) -> dict[str, list[str]]:
    return {
        "overview, 24 hours": overview("since=24h"),
        "overview, 7 days, all tenants": overview("since=7d&all_tenants=true"),
        "jobs": list_page(""),
        "jobs, failed": list_page("", "&state=failed"),
        "jobs, one failure": list_page(FAILURE),
        "jobs, one failure, all tenants": list_page(f"{FAILURE}&all_tenants=true"),
        "jobs, failed yesterday": list_page("since=2d&until=1d", "&state=failed"),
        "jobs, prefix without match": list_page("prefix=none"),
        "a job": [f"jobs/{job}{part}" for part in ("", "/why", "/journal", "/message")],
        "messages": ["messages", "dead-letters", "sagas", "subscriptions"],
    }


def fill(daemon: Daemon, jobs: int) -> str:
    """Returns the id of a failed job."""
    series = [("good", "default", 97, step("it", "demo.noop")),
              ("foreign", "acme", 1, step("it", "demo.noop")),
              ("bad", "default", 2, step("it", "demo.refuse", {"code": "declined"}))]
    daemon.start()
    for name, tenant, _, last in series:
        job = {"name": name, "args": {"note": "n" * 100},
               "steps": [step("a", "demo.noop"), step("b", "demo.noop"), last]}
        answer = daemon.ask("POST", "/v1/jobs", json.dumps(job), tenant=tenant)[1]
    settled = {"succeeded": 2, "failed": 1}
    wait_for("they settle", lambda: daemon.get("/v1/status")["jobs"] == settled)
    daemon.stop()
    first = int(time.time() * 1000) - PERIOD_MS - 60_000
    for ordinal, (name, _, percent, _) in enumerate(series):
        count = jobs * percent // 100 - 1
        copy_job(daemon, name, count, first, PERIOD_MS // count, ordinal=ordinal)
    daemon.start()
    return str(json.loads(answer)["id"])


def milliseconds_for(daemon: Daemon, paths: list[str]) -> float:
    began = time.perf_counter()
    for path in paths:
        daemon.get(f"/v1/{path}")
    return (time.perf_counter() - began) * 1000


def measure(build: Path, jobs: int) -> dict[str, float]:
    with tempfile.TemporaryDirectory(prefix="stepd-pages-", dir="/tmp") as folder:
        with chosen_store(build, Path(folder) / "state"):
            daemon = Daemon(build, folder)
            try:
                pages = pages_with(fill(daemon, jobs))
                began = time.perf_counter()
                wait_for("the figures are complete",
                         lambda: daemon.get("/v1/jobs:count?quick=true")["complete"], 600, 0.1)
                print(f"{jobs} jobs: figures are complete {time.perf_counter() - began:.2f} s "
                      "after the first request", flush=True)
                return {name: statistics.median(milliseconds_for(daemon, paths)
                                                for _ in range(ROUNDS))
                        for name, paths in pages.items()}
            finally:
                daemon.kill()


def main(arguments: list[str]) -> int:
    sizes = arguments[1:] or ["10000", "1000000"]
    if not arguments or len(sizes) != 2 or not all(n.isdigit() and int(n) >= 200 for n in sizes):
        print(f"{__doc__}\nA size is at least 200.", file=sys.stderr)
        return 2
    few, many = (measure(Path(arguments[0]).resolve(), int(size)) for size in sizes)
    print(f"{'page':34}{sizes[0]:>10}   {sizes[1]:>10}    ratio")
    for name, small in few.items():
        print(f"{name:34}{small:10.2f} ms{many[name]:10.2f} ms{many[name] / small:6.2f}")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
