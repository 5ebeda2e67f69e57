#!/usr/bin/env python3
"""Tenants share the workers, and a daemon whose work is all blocked or scheduled sleeps."""

import json
import sys
import time
from pathlib import Path

from case import case, main, require, require_sqlite, step, submit, wait_for, wait_for_state

WINDOW = 1024  # jobs of a backlog in memory
WORKERS = 4

DEFINITIONS = """\
kind: queue
name: serial
concurrency: 1
rate: 5/s
---
{kind: limit, name: demo, step: demo.*, rate: 5/s, breaker: {failures: 3, pause: 1s}}
---
kind: schedule
name: nightly
cron: "30 HOUR * * *"
job: {name: nightly, steps: [{id: it, step: demo.noop}]}
"""


def submit_slow(daemon, tenant, jobs, milliseconds, priority=0):
    job = {"name": "slow", "priority": priority,
           "steps": [step("it", "demo.sleep", {"milliseconds": milliseconds})]}
    status, text = daemon.ask("POST", "/v1/jobs:batch", (json.dumps(job) + "\n") * jobs,
                              "application/x-ndjson", tenant=tenant)
    require(status == 200 and "error" not in text, f"the batch got {status}: {text[:300]}")


def listed(daemon, tenant, state):
    status, text = daemon.ask("GET", f"/v1/jobs?state={state}&limit=200", tenant=tenant)
    require(status == 200, text)
    return json.loads(text)["jobs"]


def settled_at(daemon, tenant, jobs):
    """When the tenant's jobs succeeded, in order, once at least so many have."""
    def enough():
        found = listed(daemon, tenant, "succeeded")
        return sorted(job["settled_at"] for job in found) if len(found) >= jobs else None
    return wait_for(f"{jobs} jobs of {tenant} have succeeded", enough)


def settled_between(daemon, tenant, begin, end):
    return sum(begin < at <= end for at in settled_at(daemon, tenant, 0))


@case("Q8: tenants share the workers with a backlog and priority counts across tenants",
      config=f"workers = {WORKERS}\n")
def _(daemon):
    daemon.start()
    submit_slow(daemon, "big", WINDOW + 300, 250)
    submit_slow(daemon, "patient", 1, 0, priority=-100)

    for round_, tenant in enumerate(("small", "after-kill")):
        if round_:
            daemon.kill()
            daemon.start()
        submit_slow(daemon, tenant, 1, 0)
        submitted = settled_at(daemon, "big", 1)[-1]
        passed = settled_between(daemon, "big", submitted, settled_at(daemon, tenant, 1)[0])
        require(passed <= 3 * WORKERS, f"{passed} jobs of the backlog went before {tenant}")

    submit_slow(daemon, "second", 16, 250)
    times = settled_at(daemon, "second", 16)
    others = settled_between(daemon, "big", times[0], times[-1])
    require(10 <= others <= 24, f"{others} jobs of the first backlog ran beside 16 of the second")

    submit_slow(daemon, "urgent", 16, 250, priority=100)
    times = settled_at(daemon, "urgent", 16)
    others = settled_between(daemon, "big", times[0], times[-1])
    require(others <= WORKERS, f"{others} jobs of a lower priority ran beside the urgent ones")
    require(len(listed(daemon, "patient", "queued")) == 1, "the lowest priority passed the backlog")


def context_switches(daemon):
    """Of each thread, by its id."""
    counts = {}
    for status in Path(f"/proc/{daemon.process_id()}/task").glob("*/status"):
        try:
            lines = status.read_text(encoding="utf-8").splitlines()
        except OSError:
            continue  # the thread has ended
        counts[status.parent.name] = sum(
            int(line.split()[1]) for line in lines if "ctxt_switches" in line)
    return counts


@case("Q3: an idle daemon with a queue and a limit and a blocked job and a schedule does not wake")
def _(daemon):
    require_sqlite("a host without heartbeats")
    daemon.start()
    hour = (time.gmtime().tm_hour + 12) % 24
    daemon.stepctl("apply", "-", given=DEFINITIONS.replace("HOUR", str(hour)))
    for _ in range(2):  # the first holds the queue for a day
        job = submit(daemon, ("demo.suspend", {"milliseconds": 86_400_000}), "--queue", "serial")
        wait_for_state(daemon, job, "waiting")

    began, first_seen = time.monotonic(), {}

    def sleeps():
        now = time.monotonic()
        awake = [thread for thread, count in context_switches(daemon).items()
                 if now - first_seen.setdefault((thread, count), now) < 2]
        # One thread checks the plugin folders every second, whatever is defined.
        return now - began >= 2 and len(awake) <= 1

    # It may first refill the rates and checkpoint the store.
    wait_for("all threads but one sleep for two seconds", sleeps, patience=20)


if __name__ == "__main__":
    sys.exit(main())
