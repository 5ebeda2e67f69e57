"""What the tests of alerts share: samples of the metrics, and a limit with a circuit breaker."""

import json

from case import step, submit, wait_for


def apply(daemon, *documents, tenant="default"):
    daemon.stepctl("--tenant", tenant, "apply", "-", given=json.dumps(documents))


def samples(daemon, name):
    """Maps the labels of each sample of a metric, as they are written, to its value."""
    start = f"stepd_{name}{{"
    lines = (line[len(start):].rsplit("} ", 1)
             for line in daemon.ask("GET", "/metrics")[1].split("\n") if line.startswith(start))
    return {labels: float(value) for labels, value in lines}


def settled_counts(daemon):
    """Maps (workflow, state) to the counts that are not zero."""
    return {tuple(labels.split('"')[1::2]): count
            for labels, count in samples(daemon, "jobs_settled_total").items() if count}


def ages(daemon):
    """Maps `waits_for` to the ages that are not zero."""
    found = samples(daemon, "oldest_waiting_job_age_seconds")
    return {labels.split('"')[1]: age for labels, age in found.items() if age}


def flaky_job(daemon, failures, *flags):
    return submit(daemon, {"steps": [
        step("call", "demo.flaky", {"failures": failures}, retry={"initial": "1ms"})]}, *flags)


def wait_until_blocked(daemon, *jobs):
    """Returns the limit `partner` once exactly these jobs wait at its open breakers."""
    def blocked():
        limit = daemon.get("/v1/limits/partner")
        return sorted(call["job"] for call in limit["blocked"]) == sorted(jobs) and limit

    return wait_for(f"the breaker blocks {jobs}", blocked)
