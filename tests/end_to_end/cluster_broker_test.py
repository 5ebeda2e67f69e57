#!/usr/bin/env python3
"""A broker's source with several hosts: one of them receives at a time."""

import sys

from broker_servers import Redis, received
from case import case, main, require, wait_for
from postgres import Cluster


def receiving_host(host):
    jobs = host.get("/v1/jobs?name=inbox")["jobs"]
    holder = host.get(f"/v1/jobs/{jobs[0]['id']}/why").get("holder") if jobs else None
    return holder and holder["name"]


@case("N8: the oldest host that takes jobs receives from a broker", ("redis",))
def _(daemon):
    with Redis(daemon.place) as redis, Cluster(daemon) as cluster:
        config = (f'[broker.b]\ndriver = "redis"\nurl = "redis://localhost?socket={redis.socket}"\n'
                  '[broker.b.receive]\n"in" = "in.come"\n')
        for _ in range(2):
            cluster.add(config=config)
        first, second = cluster.start()

        for number, (verb, name) in enumerate([(None, "host1"), ("drain", "host2"),
                                               ("resume", "host1")], 1):
            if verb:
                second.stepctl("host", verb, "host1")
            wait_for(f"{name} receives", lambda name=name: receiving_host(first) == name,
                     interval=0.5)
            redis.ask("XADD", "in", "*", "body", f'{{"n": {number}}}')
            bodies = [message["body"]["n"] for message in received(second, number)]
            require(bodies == list(range(1, number + 1)), bodies)


if __name__ == "__main__":
    sys.exit(main())
