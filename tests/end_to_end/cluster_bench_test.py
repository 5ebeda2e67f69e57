#!/usr/bin/env python3
"""The bench of several hosts, at a tiny size. Nothing is asserted about its timings."""

import subprocess
import sys
from pathlib import Path

from case import case, main, require, require_in
from postgres import Postgres

BENCH = Path(__file__).resolve().parents[2] / "tools/bench/cluster.py"


@case("the cluster bench gives its figures and leaves nothing in the database")
def _(daemon):
    with Postgres(daemon.build) as server:
        ran = subprocess.run(
            [sys.executable, BENCH, daemon.build, "--store", server.url, "--scale", "0.005",
             "--rounds", "1", "--only", "claims"],
            capture_output=True, text=True, check=False, timeout=200)
        require(ran.returncode == 0, f"it ended with {ran.returncode}:\n{ran.stdout}{ran.stderr}")
        require_in(["claim of 64, 320 jobs behind a snapshot", "5000 queued", "ratio"],
                   ran.stdout)
        left = server.sql("SELECT nspname FROM pg_namespace WHERE nspname LIKE 'stepd_bench%'")
        require(not left, f"it has left schemas: {left}")


if __name__ == "__main__":
    sys.exit(main())
