#!/usr/bin/env python3
"""The figures for alerts, and the trial call of a breaker, on several hosts."""

import collections
import sys

from alert_figures import ages, apply, flaky_job, settled_counts, wait_until_blocked
from case import case, main, require, step, wait_for, wait_for_state
from postgres import Cluster


@case("Q11 K7 X60 X61: hosts share one trial call and count each job once")
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        cluster.start()
        first, second = cluster.hosts
        apply(first, {"kind": "limit", "name": "partner", "step": "demo.flaky",
                      "breaker": {"failures": 2, "pause": "1h"}},
              {"kind": "schedule", "name": "export", "every": "1d", "start": "2090-01-01T00:00:00Z",
               "job": {"steps": [step("it", "demo.refuse")]}})
        failed = first.stepctl("schedule", "run", "export").stdout.strip()
        wait_for_state(second, failed, "failed")
        require(second.get("/v1/status")["failed_schedule_jobs"]
                == [{"tenant": "default", "name": "export", "job": failed}], "the schedule")
        jobs = [flaky_job(first, 2)]
        require(wait_until_blocked(second, *jobs)["failed_calls"][0]["job"] == jobs[0], "the error")
        jobs += [flaky_job(host, 0) for host in cluster.hosts]
        wait_until_blocked(first, *jobs)

        for host in cluster.hosts:
            first.stepctl("host", "drain", host.name)
        for host in cluster.hosts:
            host.stepctl("limit", "try", "partner")
        limit = first.get("/v1/limits/partner")
        require((limit["granted"], limit["waiting"]) == (1, 2), limit)
        wait_for("the trial waits for a host", lambda: set(ages(second)) == {"slot", "limit"})

        for host in cluster.hosts:
            first.stepctl("host", "resume", host.name)
        for job in jobs:
            wait_for_state(first, job, "succeeded")
        wanted = {("(none)", "succeeded"): 3, ("(none)", "failed"): 1}
        wait_for(f"the hosts have counted {wanted} together", lambda: wanted == sum(
            (collections.Counter(settled_counts(host)) for host in cluster.hosts),
            collections.Counter()))


if __name__ == "__main__":
    sys.exit(main())
