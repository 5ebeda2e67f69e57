#!/usr/bin/env python3
"""Jobs of a Python or Node.js step, beside jobs that make the same request with http.request."""

import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from daemon import Daemon, Trouble, wait_for  # noqa: E402

TREE = Path(__file__).resolve().parents[2]
ROUNDS = 3
ARGUMENTS = {"text": "x" * 100}
SERVERS = {
    "python": [sys.executable, "-B", "-c", """
import threading
from stepd.steps import Steps
steps = Steps()
@steps.step("bench.call")
def call(text: str) -> int:
    return len(text)
print(steps.start(0).url, flush=True)
threading.Event().wait()
"""],
    "node": ["node", "-e", f"""
const {{ Steps }} = require({json.dumps(str(TREE / "sdk/node/lib/steps.js"))});
new Steps().step("bench.call", ({{ text }}) => text.length).listen(0)
  .then((server) => console.log(server.url));
"""],
}


def same_request(url: str) -> dict[str, Any]:
    """A step that sends what the remote plugin does."""
    job = "019b46b2-5a10-7000-8000-000000000000"
    key = f"{job}~k3x9/call/execute"
    body = {"phase": "execute", "step_type": "bench.call", "tenant": "default", "job": job,
            "step": "call", "attempt": 1, "outcome_unknown": False, "idempotency_key": key,
            "execute_key": key, "time_left_ms": 30000, "args": ARGUMENTS}
    return {"step": "http.request", "args": {"method": "POST", "url": url, "json": body}}


def jobs_per_second(daemon: Daemon, step: dict[str, Any], count: int) -> float:
    """From the first submit until the last job has succeeded."""
    def succeeded() -> int:
        return int(daemon.get("/v1/status")["jobs"].get("succeeded", 0))

    line = json.dumps({"name": "bench", "steps": [{"id": "call", **step}]}) + "\n"
    goal, start = succeeded() + count, time.monotonic()
    for left in range(count, 0, -1000):
        batch = min(left, 1000)
        _, text = daemon.ask("POST", "/v1/jobs:batch", line * batch, "application/x-ndjson")
        if text.count('"status":201') != batch:
            raise Trouble(f"jobs of {step['step']} are refused: {text[:500]}")
    wait_for(f"the jobs of {step['step']} succeed", lambda: succeeded() >= goal, interval=0.02)
    return count / (time.monotonic() - start)


def measure(build: Path, place: Path, url: str, count: int) -> list[float]:
    """The median rates of the step and of http.request, measured in turns."""
    (place / "plugins").mkdir()
    for plugin in ("http.so", "remote.so"):
        (place / "plugins" / plugin).write_bytes((build / "plugins" / plugin).read_bytes())
    config = place / "stepd.toml"
    config.write_text(f'log_level = "warn"\nplugin.remote.servers.bench.url = "{url}"\n', "utf-8")
    steps: list[dict[str, Any]] = [{"step": "bench.call", "args": ARGUMENTS}, same_request(url)]
    daemon = Daemon(build, place, ["--config", config], place / "plugins")
    try:
        daemon.start()
        for step in steps:
            jobs_per_second(daemon, step, min(count, 200))
        rounds = [[jobs_per_second(daemon, step, count) for step in steps] for _ in range(ROUNDS)]
    finally:
        daemon.stop()
    return [statistics.median(rates) for rates in zip(*rounds)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=lambda text: Path(text).resolve(), help="as build/release")
    parser.add_argument("--jobs", type=int, default=5000, help="of each kind in each round")
    options = parser.parse_args()
    print(f"{'':8}{'step/s':>10}{'http.request/s':>16}{'ratio':>8}")
    environment = os.environ | {"PYTHONPATH": str(TREE / "sdk/python/src")}
    for language, command in SERVERS.items():
        with (tempfile.TemporaryDirectory(prefix="stepd-bench-") as place,
              subprocess.Popen(command, env=environment, stdout=subprocess.PIPE,
                               text=True) as server):
            try:
                url = server.stdout.readline().strip() if server.stdout else ""
                if not url:
                    raise Trouble(f"the {language} server has not started")
                step, request = measure(options.build, Path(place), url, options.jobs)
            finally:
                server.kill()
        print(f"{language:8}{step:10.0f}{request:16.0f}{step / request:8.2f}", flush=True)


if __name__ == "__main__":
    try:
        main()
    except Trouble as trouble:
        sys.exit(str(trouble))
