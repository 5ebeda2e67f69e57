#!/usr/bin/env python3
"""The requests of a host that loses its database, or is buried."""

import sys
import time

from case import case, main, require, require_in, wait_for, wait_for_state
from connector_jobs import rest_api, run
from failover_support import log_of, outcomes
from held_calls import Service, reason
from postgres import Cluster, bury

PLUGINS = ("http", "program")
SCRIPTS = "[plugin.program]\nany_command = true\n"
LEASE = 8  # The host stops its calls after 3 s, and is killed after 5 s.


def post(url):
    return {"id": "it", "step": "http.request", "args": {"method": "POST", "url": url}}


@case("N4: a request outlasts an outage of the database and a script does not", PLUGINS, SCRIPTS)
def _(daemon):
    with Cluster(daemon) as cluster:
        host = cluster.add_behind_proxy(lease=LEASE)
        host.start()
        service, began = Service(), daemon.place / "began"
        api = rest_api(service)
        service.hold("long", "ending")
        jobs = [run(host, post(f"{api}/{name}")) for name in ("long", "ending")]
        script = run(host, {"id": "it", "step": "program.run", "args": {
            "command": "sh", "arguments": ["-c", f"[ -e {began} ] || (: > {began}; sleep 600)"]}})
        gate = daemon.place / "gate"
        jobs.append(run(host, {"id": "it", "step": "program.run", "outage": "1m", "args": {
            "command": "sh", "arguments": ["-c", f"mkfifo {gate} && read line < {gate}"]}}))
        wait_for("the script with an outage runs", gate.exists)
        service.wait_for_active("long", "ending")
        wait_for("the script runs", began.exists)

        host.proxy.cut(refuse=True)
        wait_for("the lease ends", lambda: "lease not renewed" in log_of(host))
        service.release("ending")
        require(not host.ended(within=LEASE - 3), "the host was killed for its request")
        host.proxy.restore()

        wait_for_state(host, script, "succeeded")
        require(outcomes(host, script) == ["lost", "succeeded"], host.journal(script))
        service.release()
        require(outcomes(host, jobs[-1]) == [], host.journal(jobs[-1]))
        gate.write_text("go on\n")
        for job in jobs:
            wait_for_state(host, job, "succeeded")
        require(sorted(service.names()) == ["ending", "long"], service.names())


@case("N4 N6: the request of a buried host is repeated only after its extension", PLUGINS,
      'worker_outage = "5s"\n')
def _(daemon):
    with Cluster(daemon, 1) as cluster:
        dead = cluster.hosts[0]
        dead.start()
        service = Service()
        service.hold("pay")
        job = run(dead, post(f"{rest_api(service)}/pay"))
        service.wait_for_active("pay")
        survivor = cluster.add()
        survivor.start()

        dead.kill()
        killed_at = time.monotonic()
        bury(survivor, dead.name)

        wait_for("why has a time", lambda: reason(survivor, job, "running")["until"])
        require_in("its host has ended", reason(survivor, job, "running")["message"])
        service.release()
        wait_for_state(survivor, job, "succeeded")
        require(outcomes(survivor, job) == ["lost", "succeeded"], survivor.journal(job))
        require(service.calls[1].at - killed_at > 5, "the request was repeated too early")


@case("N6: a host that restarts after a crash repeats its own request at once", PLUGINS,
      'worker_outage = "1h"\n')
def _(daemon):
    with Cluster(daemon, 1) as cluster:
        host = cluster.start()[0]
        service = Service()
        service.hold("pay")
        job = run(host, post(f"{rest_api(service)}/pay") | {"timeout": "1h"})
        service.wait_for_active("pay")

        host.kill()
        service.release()
        host.start()

        wait_for_state(host, job, "succeeded")
        require(outcomes(host, job) == ["lost", "succeeded"], host.journal(job))


if __name__ == "__main__":
    sys.exit(main())
