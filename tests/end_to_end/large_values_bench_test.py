#!/usr/bin/env python3
"""Measures the memory and the time that large values take. It needs an optimised build."""

import hashlib
import json
import os
import re
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from case import CASES, case, main, require, step, wait_for
from large_values_test import running

CASES.clear()  # The import has added those of large_values_test.
JOBS, SIZE = 100, 20_000_000


def post(daemon, job, query=""):
    status, text = daemon.ask("POST", f"/v1/jobs{query}", job, timeout=600)
    require(status in (200, 201), text[:500])
    return json.loads(text)


def run_hundred(daemon, large_step):
    """Submits the jobs all at once, and runs small ones until they have ended."""
    job = json.dumps({"name": "large", "args": {"text": os.urandom(SIZE // 2).hex()},
                      "steps": [large_step], "output": {}}).encode()
    small, latencies = json.dumps({"steps": [step("it", "demo.noop")]}), []

    def have_ended():
        began = time.monotonic()
        require(post(daemon, small, "?wait=60s")["state"] == "succeeded", "a small job is stuck")
        latencies.append(time.monotonic() - began)
        states = [each["state"] for each in daemon.get("/v1/jobs?name=large&limit=200")["jobs"]]
        require(not {"failed", "parked"} & set(states), states)
        return states.count("succeeded") == JOBS

    began = time.monotonic()
    with ThreadPoolExecutor(JOBS) as clients:
        submits = [clients.submit(post, daemon, job) for _ in range(JOBS)]
        wait_for("all large jobs have succeeded", have_ended, patience=600, interval=0.1)
    status = Path(f"/proc/{daemon.process_id()}/status").read_text("utf-8")
    peak = int(re.search(r"VmHWM:\s*(\d+)", status)[1]) * 1024
    print(f"{time.monotonic() - began:.0f} s; the daemon's peak is {peak / 1e6:.0f} MB; small jobs "
          f"take {statistics.median(latencies):.3f} s, and {max(latencies):.1f} s at most")
    require(peak < 1e9, "the daemon has taken more than 1 GB")
    for each in submits:
        calls = daemon.get(f"/v1/jobs/{each.result()['id']}?summary=true")["steps"][0]["calls"]
        require(calls == 1, f"a step has had {calls} calls")


@case("Z6: a hundred jobs of 20 MB pass through a plugin in 1 GB")
def _(daemon):
    daemon.start()
    run_hundred(daemon, step("it", "demo.greet", {"name": {"$ref": "/args/text"}}))


@case("Z6: a hundred jobs of 20 MB pass through a worker in 1 GB")
def _(daemon):
    with running(daemon):
        run_hundred(daemon, step("it", "app.echo", {"value": [{"$ref": "/args/text"}]}))


@case("Z3: 10 MB pass through three steps of a worker")
def _(daemon):
    text = os.urandom(5_000_000).hex()
    names = ["/args/text", "/steps/s0/output/value", "/steps/s1/output/value"]
    job = json.dumps({"args": {"text": text}, "output": {}, "steps": [
        step(f"s{at}", "app.echo", {"value": {"$ref": name}}) for at, name in enumerate(names)]})

    def hash_and_write():
        data = text.encode()
        hashlib.sha256(data).digest()
        with open(daemon.place / "floor", "wb") as file:
            file.write(data)
            os.fsync(file.fileno())

    def pass_through():
        path = f"/v1/jobs/{post(daemon, job)['id']}?summary=true"
        wait_for("it succeeds", lambda: daemon.get(path)["state"] == "succeeded", interval=0.01)

    with running(daemon):
        for work in hash_and_write, pass_through:
            times = []
            for _ in range(5):
                began = time.monotonic()
                work()
                times.append(time.monotonic() - began)
            print(f"{work.__name__}: {statistics.median(times) * 1000:.0f} ms")


if __name__ == "__main__":
    sys.exit(main())
