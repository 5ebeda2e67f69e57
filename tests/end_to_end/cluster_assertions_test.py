#!/usr/bin/env python3
"""A failed assertion on several hosts, all of which have the same planted bug."""

import contextlib
import sys

from assertions_test import POISON, failures, plant
from case import CASES, case, main, require, require_in, submit, wait_for, wait_for_state
from daemon import Unreachable
from postgres import Cluster

CASES.clear()  # The import has registered the cases of the other file.


@case("D8: a quarantine holds on every host")
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        for host in cluster.hosts:
            plant(host, "misnumbers_poison")
        first, second = cluster.start()
        job = submit(first, {**POISON, "delay": "1s"})

        def is_quarantined():
            with contextlib.suppress(Unreachable):
                return all('"quarantine"' in host.ask("GET", f"/v1/jobs/{job}")[1]
                           for host in cluster.hosts)
            return False

        wait_for("both hosts show the quarantine", is_quarantined)
        for host in cluster.hosts:
            require_in("is quarantined", host.stepctl("job", "pause", job, check=False).stderr)
            wait_for_state(host, submit(host, ("demo.noop", {})), "succeeded")
        second.stepctl("job", "cancel", job)
        wait_for_state(first, job, "cancelled")
        counts = [len(failures(host)) for host in cluster.hosts]
        require(max(counts) == 1, counts)


if __name__ == "__main__":
    sys.exit(main())
