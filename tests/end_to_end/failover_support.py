"""Jobs whose calls a test holds on one host of a cluster, and what the hosts say of them."""

import json

from case import require, step, submit, wait_for
from witness_plugin import Witness, judge_calls

SLACK = 3  # seconds that a busy machine may add to a promised time


def start(daemon, cluster):
    witness = Witness(daemon.place / "witness")
    for host in cluster.hosts:
        witness.install(host)
    cluster.start()
    return witness


def add_hosts(cluster, *leases, url=None):
    return [cluster.add(url, lease=lease) for lease in leases]


def run_on(host, witness, stubborn=False, **more):
    """A job whose call now runs on this host, until the host is released."""
    witness.hold(host)
    job = submit(host, {"steps": [step("it", "witness.visit", {"stubborn": stubborn})], **more})
    call = wait_for("the call runs", lambda: calls_of(witness, job))[0]
    require(call["host"] == host.name, call)
    return job


def calls_of(witness, job):
    return [call for call in witness.calls() if call["job"] == job]


def outcomes(host, job):
    return [entry["outcome"] for entry in host.journal(job) if entry["type"] == "call_ended"]


def log_of(host):
    return host.log.read_text(encoding="utf-8")


def post(host, path, body):
    return host.ask("POST", path, json.dumps(body))


def accepted(host, key):
    """Repeats a submit until the host accepts it."""
    def attempt():
        status, text = post(host, "/v1/jobs", {"key": key, "steps": [step("it", "witness.visit",
                                                                          {"stubborn": False})]})
        require(status in (200, 201, 503), f"{status} {text}")
        return status != 503 and json.loads(text)["id"]

    return wait_for(f"{host.name} accepts a job", attempt)


def require_sound(witness, moves):
    require(judge_calls(witness.calls()) == (moves, []), witness.calls())
