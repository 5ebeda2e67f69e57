#!/usr/bin/env python3
"""Publishing to a broker when the answer is not a plain confirmation."""

import contextlib
import itertools
import json
import socket
import struct
import sys
import threading

from broker_servers import (AmqpPeer, MqttPeer, NatsClient, Redis, amqp_method, ask_jetstream,
                            free_ports, mosquitto, nats_server, publish, require_outcome,
                            start_with, wait_for_retry)
from case import case, main, require, step, submit, wait_for, wait_for_state


@case("another NATS subscriber's answer confirms and refuses nothing", ("nats",))
def _(daemon):
    port, = free_ports(1)
    with nats_server(daemon, port):
        ask_jetstream(port, "STREAM.CREATE.s", '{"name": "s", "subjects": ["orders.*"]}')
        service = NatsClient(port, "orders.heard", 60)
        start_with(daemon, "nats", f"nats://127.0.0.1:{port}")
        wait_for_state(daemon, publish(daemon, "nats", subject="orders.heard"), "succeeded")
        reply_subject = service.read_until("MSG").split()[3]
        service.write(f"PUB {reply_subject} 2\r\nok\r\nPING\r\n")
        service.read_until("PONG")

        for subject, state in (("orders.a", "succeeded"), ("nowhere", "failed"),
                               ("orders.b", "succeeded")):
            job = publish(daemon, "nats", subject=subject)
            ended = wait_for_state(daemon, job, "succeeded", "failed")
            require(ended["state"] == state, ended)
        stream = ask_jetstream(port, "STREAM.INFO.s")
        require(stream["state"]["messages"] == 3, stream)


@case("a publish waits for the election of a NATS stream's leader", ("nats",))
def _(daemon):
    free = free_ports(6)
    ports, routes = free[:3], [f"nats://127.0.0.1:{port}" for port in free[3:]]
    with contextlib.ExitStack() as stack:
        servers = {port: stack.enter_context(nats_server(
            daemon, port, "--cluster_name", "c", "--cluster", route, "--routes", ",".join(routes)))
            for port, route in zip(ports, routes)}
        ask_jetstream(ports[0], "STREAM.CREATE.s",
                      '{"name": "s", "subjects": ["orders"], "num_replicas": 3}')
        leader = int(wait_for("the stream has a leader", lambda: ask_jetstream(
            ports[0], "STREAM.INFO.s")["cluster"].get("leader")))
        survivor = next(port for port in ports if port != leader)
        start_with(daemon, "nats", f"nats://127.0.0.1:{survivor}")
        wait_for_state(daemon, publish(daemon, "nats", subject="orders"), "succeeded")

        servers[leader].kill()
        servers[leader].wait()

        for job in [publish(daemon, "nats", subject="orders") for _ in range(5)]:
            ended = wait_for_state(daemon, job, "succeeded", "failed")
            require(ended["state"] == "succeeded", ended)
        stream = ask_jetstream(survivor, "STREAM.INFO.s")
        require(stream["state"]["messages"] == 6, stream)


@case("NATS: a full stream and a restart are retried, a forbidden subject is refused", ("nats",))
def _(daemon):
    port, = free_ports(1)
    settings = daemon.place / "nats.conf"
    settings.write_text("""no_auth_user: u
        authorization {users: [{user: u, password: p, permissions: {publish: {deny: "s.no"}}}]}""")
    start_with(daemon, "nats", f"nats://127.0.0.1:{port}")
    with nats_server(daemon, port, "-c", settings) as server:
        ask_jetstream(port, "STREAM.CREATE.s", json.dumps({
            "name": "s", "subjects": ["s.*"], "max_msgs": 1, "discard": "new",
            "max_msg_size": 500}))
        require_outcome(daemon, submit(daemon, ("nats.check", {"broker": "b"})), "succeeded")
        require_outcome(daemon, publish(daemon, "nats", subject="s.no"), "failed",
                        "message_refused", "Permissions Violation")
        require_outcome(daemon, publish(daemon, "nats", subject="s.a", body="x" * 600), "failed",
                        "message_refused")
        require_outcome(daemon, publish(daemon, "nats", subject="s.a"), "succeeded")
        job = publish(daemon, "nats", subject="s.a")
        wait_for_retry(daemon, job, "not_taken")
        server.terminate()
        server.wait()
    wait_for_retry(daemon, job, "cannot_connect")
    with nats_server(daemon, port, "-c", settings):
        ask_jetstream(port, "STREAM.PURGE.s")
        require_outcome(daemon, job, "succeeded")


@case("Redis: overload and a failover are retried, a key of another type is refused", ("redis",))
def _(daemon):
    address = daemon.place / "primary"
    with (Redis(daemon.place, "old") as old, Redis(daemon.place, "new") as new,
          socket.create_server(("127.0.0.1", 0)) as silent_primary):
        address.symlink_to(old.socket)
        start_with(daemon, "redis", f"redis://localhost?socket={address}")
        old.ask("SET", "text", "x")
        require_outcome(daemon, publish(daemon, "redis", stream="text"), "failed", "WRONGTYPE")

        old.ask("CONFIG", "SET", "maxmemory", "1")
        job = publish(daemon, "redis", stream="out")
        wait_for_retry(daemon, job, "not_taken", "OOM")
        old.ask("CONFIG", "SET", "maxmemory", "0", "min-replicas-to-write", "1")
        wait_for_retry(daemon, job, "not_taken", "NOREPLICAS")
        old.ask("REPLICAOF", "127.0.0.1", str(silent_primary.getsockname()[1]))
        wait_for_retry(daemon, job, "not_taken", "READONLY")
        new.ask("CONFIG", "SET", "requirepass", "p")
        address.unlink()
        address.symlink_to(new.socket)
        wait_for_retry(daemon, job, "cannot_connect", "NOAUTH")
        new.ask("-a", "p", "CONFIG", "SET", "requirepass", "")

        require_outcome(daemon, job, "succeeded")
        require(json.loads(new.ask("XLEN", "out")) == 1, "the new primary has not one entry")


@case("MQTT: a restart is retried, a forbidden topic and a large packet are refused", ("mqtt",))
def _(daemon):
    port, = free_ports(1)
    (daemon.place / "acl").write_text("topic open\n")
    settings = f"acl_file {daemon.place}/acl\nmax_packet_size 500\n"
    start_with(daemon, "mqtt", f"mqtt://127.0.0.1:{port}")
    with mosquitto(daemon, port, settings):
        require_outcome(daemon, submit(daemon, ("mqtt.check", {"broker": "b"})), "succeeded")
        require_outcome(daemon, publish(daemon, "mqtt", topic="closed"), "failed", "not authorized")
        require_outcome(daemon, publish(daemon, "mqtt", topic="open", body="x" * 600), "failed",
                        "message_refused")
    job = publish(daemon, "mqtt", topic="open")
    wait_for_retry(daemon, job, "cannot_connect")
    with mosquitto(daemon, port, settings):
        require_outcome(daemon, job, "succeeded")


@case("MQTT: a busy, moved or full broker is retried", ("mqtt",))
def _(daemon):
    # A mock, because Mosquitto sends none of these reason codes on demand.
    accepted = b"\x20\3\0\0\0"
    with socket.create_server(("127.0.0.1", 0)) as server, contextlib.ExitStack() as stack:
        server.settimeout(60)
        start_with(daemon, "mqtt", f"mqtt://127.0.0.1:{server.getsockname()[1]}")
        for answers, texts in ((b"\x20\3\0\x89\0", ("cannot_connect", "server busy")),
                               (accepted + b"\xe0\1\x9d", ("not_confirmed", "server moved")),
                               (accepted + b"\x40\3\0\1\x97", ("not_taken", "quota exceeded"))):
            job = publish_once(daemon, "mqtt", topic="t")
            stack.enter_context(server.accept()[0]).sendall(answers)
            wait_for_retry(daemon, job, *texts)


@case("MQTT 3.1.1 is used only for a broker that never accepts MQTT 5", ("mqtt",))
def _(daemon):
    hangs_up, rejects, accepts_3, accepts_5 = b"", b"\x20\2\0\1", b"\x20\2\0\0", b"\x20\3\0\0\0"
    with socket.create_server(("127.0.0.1", 0)) as server:
        start_with(daemon, "mqtt", f"mqtt://127.0.0.1:{server.getsockname()[1]}")
        for connections, outcome in (
                ([(5, rejects), (4, accepts_3)], ["succeeded"]),
                ([(5, b"\x20\3\0\x84\0"), (4, accepts_3)], ["succeeded"]),
                ([(5, hangs_up), (5, hangs_up), (4, accepts_3)], ["succeeded"]),
                ([(5, hangs_up), (5, accepts_5)], ["succeeded"]),
                ([(5, hangs_up)], ["failed", "has ended the connection"]),
                ([(5, rejects)], ["failed", "accepted before"])):
            job = submit(daemon, ("mqtt.check", {"broker": "b"}))
            for version, answer in connections:
                peer = MqttPeer(server)
                require(peer.version == version, f"version {peer.version} in {connections}")
                peer.hang_up(answer)
            require_outcome(daemon, job, *outcome)


def publish_once(daemon, driver, **args):
    """A publish whose retry is too late for the case."""
    return submit(daemon, {"steps": [step(
        "it", f"{driver}.publish", {"broker": "b", "body": {}, **args},
        retry={"initial": "1h", "max": "1h"})]})


@case("a publish is retried when RabbitMQ shuts down or is overloaded", ("rabbitmq",))
def _(daemon):
    # A mock, so that each answer comes at exactly this moment.
    with socket.create_server(("127.0.0.1", 0)) as server:
        start_with(daemon, "rabbitmq", f"amqp://127.0.0.1:{server.getsockname()[1]}")
        for channel, code, text in ((0, 320, "CONNECTION_FORCED"), (0, 541, "INTERNAL_ERROR"),
                                    (1, 311, "CONTENT_TOO_LARGE")):
            job = publish_once(daemon, "rabbitmq", key="orders")
            peer = AmqpPeer(server)
            peer.serve_until(60, 40)
            peer.close(channel, code, text)
            wait_for_retry(daemon, job, "not_confirmed", text)

        job = publish_once(daemon, "rabbitmq", key="orders")
        peer = AmqpPeer(server)
        peer.serve_until(60, 40)
        peer.socket.sendall(amqp_method(1, 60, 120, struct.pack(">QB", 1, 0)))
        wait_for_retry(daemon, job, "not_taken")


@case("rabbitmq.publish sends the content type that it is given or that of its body", ("rabbitmq",))
def _(daemon):
    envelope = "application/vnd.masstransit+json"
    with socket.create_server(("127.0.0.1", 0)) as server:
        start_with(daemon, "rabbitmq", f"amqp://127.0.0.1:{server.getsockname()[1]}")
        peer = None
        for number, (args, sent) in enumerate((
                ({"content_type": envelope}, envelope), ({}, "application/json"),
                ({"body": "a"}, "text/plain")), start=1):
            job = publish(daemon, "rabbitmq", key="orders", **args)
            peer = peer or AmqpPeer(server)
            peer.serve_until(60, 40)
            header = peer.line.read(struct.unpack(">BHI", peer.line.read(7))[2] + 1)
            peer.socket.sendall(amqp_method(1, 60, 80, struct.pack(">QB", number, 0)))

            require_outcome(daemon, job, "succeeded")
            # The content type is the first property, after 14 bytes of class, size and flags.
            require(header[15:15 + header[14]] == sent.encode(), header)


@case("RabbitMQ's refusal of one message fails no other for the same exchange", ("rabbitmq",))
def _(daemon):
    with socket.create_server(("127.0.0.1", 0)) as server:
        start_with(daemon, "rabbitmq", f"amqp://127.0.0.1:{server.getsockname()[1]}")
        keys = ("first", "closed", "a", "b", "c")
        jobs = {key: publish(daemon, "rabbitmq", exchange="shop", key=key) for key in keys[:1]}
        peer = AmqpPeer(server)  # while it does not answer, the others queue up as one group
        jobs |= {key: publish(daemon, "rabbitmq", exchange="shop", key=key) for key in keys[1:]}

        def serve(peer):
            with contextlib.suppress(OSError, struct.error):
                for number in itertools.count(1):
                    if b"closed" in peer.serve_until(60, 40):
                        peer.close(1, 403, "access to topic 'closed' in exchange 'shop' refused")
                        peer.line.read()
                        return
                    peer.socket.sendall(amqp_method(1, 60, 80, struct.pack(">QB", number, 0)))

        def serve_all():
            serve(peer)
            with contextlib.suppress(OSError):
                while True:
                    serve(AmqpPeer(server))

        threading.Thread(target=serve_all, daemon=True).start()
        for key, job in jobs.items():
            require_outcome(daemon, job, "failed" if key == "closed" else "succeeded")


if __name__ == "__main__":
    sys.exit(main())
