#!/usr/bin/env python3
"""Measures the CPU time of one long C++ workflow function, in the daemon and in its plugin."""

import argparse
import json
import os
import shutil
import sys
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[1]))
from cluster import folder_with_plugins  # noqa: E402
from daemon import Daemon  # noqa: E402


def cpu_seconds(process: int) -> float:
    """Returns the CPU time of a process and of all its descendants."""
    fields = Path(f"/proc/{process}/stat").read_text(encoding="utf-8").rpartition(")")[2].split()
    children = " ".join(each.read_text(encoding="utf-8")
                        for each in Path(f"/proc/{process}/task").glob("*/children"))
    own = sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")
    return own + sum(cpu_seconds(int(child)) for child in children.split())


def measure(build: Path, rounds: int, together: int) -> float:
    with folder_with_plugins(build, "demo") as place:
        shutil.copy(build / "tools/bench/stepd-bench-function.so", place / "plugins")
        daemon = Daemon(build, place, plugins=place / "plugins")
        try:
            daemon.start()
            before = cpu_seconds(daemon.process_id())
            daemon.stepctl("job", "submit", "--wait", "--workflow", "bench.long", "--args",
                           json.dumps({"rounds": rounds, "together": together}), timeout=7200)
            return cpu_seconds(daemon.process_id()) - before
        finally:
            daemon.kill()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a build folder, such as build/release")
    parser.add_argument("sizes", nargs="+", help="ROUNDSxTOGETHER, such as 100x100")
    asked = parser.parse_args()
    for size in asked.sizes:
        seconds = measure(asked.build.resolve(), *map(int, size.split("x")))
        print(f"{size}: {seconds:.1f} s", flush=True)


if __name__ == "__main__":
    main()
