#!/usr/bin/env python3
"""Work on several hosts: a distributed task, PgBouncer, and the demo."""

import json
import re
import signal
import subprocess
import sys
from pathlib import Path

from case import (
    case, main, processes_of, require, require_in, step, submit, wait_for, wait_for_state,
)
from postgres import LEASE, Cluster, PgBouncer, host_states
from witness_plugin import Witness, judge_calls

STORY = Path(__file__).resolve().parents[2] / "tools/cluster_story.py"


def start_with_witness(daemon, cluster):
    witness = Witness(daemon.place / "witness")
    for host in cluster.hosts:
        witness.install(host)
    cluster.start()
    return witness


@case("N1 W3: the subtasks of a distributed task run on all hosts", (), "workers = 2\n")
def _(daemon):
    with Cluster(daemon, 3) as cluster:
        witness = start_with_witness(daemon, cluster)
        for host in cluster.hosts:
            witness.hold(host)

        task = submit(cluster.hosts[0], ("witness.split", {"subtasks": 60}))

        wait_for("all six workers run subtasks", lambda: len(witness.calls()) == 6)
        for host in cluster.hosts:
            witness.release(host)
        ran_on = wait_for_state(cluster.hosts[2], task, "succeeded")["output"]
        require(set(ran_on) == {"host1", "host2", "host3"} and len(ran_on) == 60, ran_on)
        require(sorted(ran_on) == sorted(call["host"] for call in witness.calls()), witness.calls())


@case("N2 N3: hosts work and fail over through PgBouncer in transaction mode")
def _(daemon):
    with Cluster(daemon) as cluster:
        bouncer = cluster.enter(PgBouncer(cluster.server, pool_size=4))
        first, second = cluster.add(bouncer.url, lease=LEASE), cluster.add(bouncer.url)
        witness = start_with_witness(daemon, cluster)

        token = daemon.place / "ann.token"
        token.write_text(first.stepctl("token", "add", "ann", "--role", "read").stdout)
        second.stepctl("--token-file", token, "job", "list")
        first.stepctl("apply", "-", given=json.dumps(
            {"kind": "queue", "name": "narrow", "concurrency": 1}))
        jobs = [submit(host, {"queue": "narrow", "steps": [step("it", *work)]})
                for host in (first, second)
                for work in (("demo.split", {"subtasks": 20}), ("demo.tick_all", {"count": 1}))]
        for job in jobs:
            wait_for_state(second, job, "succeeded")
        wait_for("the saga has counted both messages", lambda: first.get(
            "/v1/sagas/demo.counter?correlation=0")["saved"] == {"total": 2})

        witness.hold(first)
        job = submit(first, ("witness.visit", {"stubborn": True}))
        wait_for("the call runs", witness.calls)
        first.kill()
        require(wait_for_state(second, job, "succeeded")["output"] == "host2", "it ran elsewhere")
        require(judge_calls(witness.calls()) == (1, []), witness.calls())
        require(host_states(second) == {"host2": "active"}, host_states(second))
        second.stepctl("audit", "verify")


def start_demo(daemon):
    demo = subprocess.Popen([sys.executable, STORY, daemon.build], text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    first = demo.stdout.readline().strip()
    require_in("starting PostgreSQL and 3 hosts in /tmp/stepd-cluster-", first)
    return demo, first.split()[-1]


def require_clean_end(demo, place, code):
    said = demo.stdout.read()
    require(demo.wait() == code, f"it ended with {demo.returncode}:\n{said}")
    wait_for("its processes are gone", lambda: not processes_of(place), patience=10)
    require(not Path(place).exists(), f"{place} is left")
    return said


@case("the cluster demo kills a host and ends with the audit and leaves nothing behind", ())
def _(daemon):
    said = require_clean_end(*start_demo(daemon), 0)
    require_in("conserved to the cent, and no transfer was applied twice", said.splitlines()[-1])
    require(re.search(r" [1-9]\d* transfers lost a call with host1", said), said)

    demo, place = start_demo(daemon)
    wait_for("a host starts", lambda: processes_of(f"{place}/host2"))
    demo.send_signal(signal.SIGINT)
    require_clean_end(demo, place, 130)


if __name__ == "__main__":
    sys.exit(main())
