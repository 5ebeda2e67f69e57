#!/usr/bin/env python3
"""Liveness and readiness of hosts on PostgreSQL, and a host that drains itself."""

import json
import re
import subprocess
import sys

from case import case, main, require, require_in, submit, wait_for, wait_for_state
from postgres import Cluster


def readiness(host):
    """Returns "ok" or the code of the refusal. The host must be live in any case."""
    require(host.ask("GET", "/v1/health/live") == (200, '{"status":"ok"}'), "it is not live")
    status, text = host.ask("GET", "/v1/health/ready")
    return json.loads(text)["status" if status == 200 else "code"]


def require_starting(host):
    port = wait_for("it answers probes",
                    lambda: re.search(r'answering probes on="?(tcp:[\d.:]+)', host.last_words()))[1]

    def stepctl(*words):
        return subprocess.run([host.build / "bin/stepctl", "--server", port, *words],
                              capture_output=True, text=True, check=False, timeout=60)

    require(stepctl("health", "live").returncode == 0, "it is not live")
    for words in (("health", "ready"), ("status",)):
        refused = stepctl(*words)
        require(refused.returncode == 1 and "is starting" in refused.stderr, refused)
    require(not host.socket.exists(), "a script that waits for the socket would go on")


@case("X48 N9: a host is live but not ready while it starts or drains or has no database")
def _(daemon):
    with Cluster(daemon) as cluster:
        host = cluster.add_behind_proxy()
        host.command += ["--listen", host.server, "--listen", "tcp:127.0.0.1:0"]
        host.proxy.cut(refuse=True)
        host.launch()
        require_starting(host)
        host.proxy.restore()
        wait_for("it listens", lambda: " listening " in host.last_words())
        host.stepctl("health", "ready")

        host.proxy.cut(refuse=True)
        wait_for("it notices the outage", lambda: readiness(host) == "store_away")
        host.proxy.restore()
        wait_for("it recovers", lambda: readiness(host) == "ok")

        namesake = cluster.add(options=("--host-name", host.name))
        namesake.start()
        drained = namesake.stepctl("host", "drain", "--self", "--wait")
        require_in("host1 is drained", drained.stdout + drained.stderr)
        wait_for("only it drains", lambda: (readiness(host), readiness(namesake)) == (
            "ok", "draining"))
        require(namesake.ask("GET", "/v1/health")[0] == 200, "a drained host still accepts jobs")
        wait_for_state(namesake, submit(namesake, ("demo.noop", {})), "succeeded")

        namesake.kill()
        require(namesake.stepctl("health", "live", check=False).returncode == 3, "it is live")
        namesake.start()
        wait_for("the restart ends the draining", lambda: readiness(namesake) == "ok")


if __name__ == "__main__":
    sys.exit(main())
