#!/usr/bin/env python3
"""A broker's source with several hosts: one of them receives at a time."""

import socket
import sys

from broker_servers import IN_COME, AmqpPeer, Redis, amqp_method, received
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
                  f"receive.in = {{{IN_COME}}}\n")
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


@case("N8: a host reads a RabbitMQ queue only after the last host has let go of it", ("rabbitmq",))
def _(daemon):
    consume, cancel, declare = (60, 20), (60, 30), (50, 10)
    with socket.create_server(("127.0.0.1", 0)) as broker, Cluster(daemon) as cluster:
        for _ in range(2):
            cluster.add(config='[broker.b]\ndriver = "rabbitmq"\n'
                               f'url = "amqp://127.0.0.1:{broker.getsockname()[1]}"\n'
                               f"receive.in = {{{IN_COME}}}\n")
        first, second = cluster.hosts
        first.start()
        old = AmqpPeer(broker)
        old.serve_until(*consume)
        second.start()

        # A paused job gets no last call, so its connection outlasts the drain.
        job = first.get("/v1/jobs?name=inbox")["jobs"][0]["id"]
        second.stepctl("job", "pause", job)
        second.stepctl("host", "drain", first.name, "--wait")
        second.stepctl("job", "resume", job)
        new = AmqpPeer(broker)
        old.readers = new.readers = 2
        for _ in range(3):
            new.serve_until(*declare, channel=2)
        old.serve_until(*cancel)
        old.socket.sendall(amqp_method(1, 60, 31, b"\1c"))
        new.serve_until(*declare, channel=2)
        old.serve_until(*declare, channel=2)

        require(old.line.read() == b"", "the last host keeps its connection")
        require((1, consume) not in new.heard, new.heard)
        new.readers = 1
        new.serve_until(*consume)


if __name__ == "__main__":
    sys.exit(main())
