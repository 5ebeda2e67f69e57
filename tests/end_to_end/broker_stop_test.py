#!/usr/bin/env python3
"""The life of a source's connection: stops, drains, many sources and several addresses."""

import contextlib
import json
import select
import signal
import socket
import struct
import sys
import threading
from collections.abc import Callable, Iterator

from broker_servers import (IN_COME, AmqpPeer, NatsClient, Redis, amqp_method, ask_jetstream,
                            free_ports, mosquitto, mqtt_send, nats_server, publish, received,
                            require_outcome, sized, start_with)
from case import case, main, require, require_in, require_sqlite, submit, wait_for, wait_for_state
from daemon import Daemon
from postgres import Cluster

CONSUME, ACK, CLOSE_CHANNEL, CLOSE_CONNECTION = (60, 20), (60, 80), (20, 40), (10, 50)


def stored(daemon: Daemon) -> int:
    return len(daemon.get("/v1/messages?type=in.come&limit=1000")["messages"])


class Traffic:
    """Sends numbered messages, so many that a source always has unconfirmed ones."""

    def __init__(self, send: Callable[[str], object]) -> None:
        self.send = send
        self.count = 0

    @contextlib.contextmanager
    def flowing(self, daemon: Daemon) -> Iterator[None]:
        done, last = threading.Event(), self.count + 250

        def run() -> None:
            while not done.wait(0.02) and self.count < last:
                self.send(json.dumps({"n": self.count}))
                self.count += 1

        before = self.count
        sender = threading.Thread(target=run)
        sender.start()
        try:
            wait_for("messages flow", lambda: stored(daemon) > before + 5)
            yield
        finally:
            done.set()
            sender.join()

    def require_each_once(self, daemon: Daemon) -> None:
        """A last message comes behind all that the broker sends again."""
        self.send(json.dumps({"n": self.count}))
        self.count += 1
        numbers = [message["body"]["n"] for message in received(daemon, self.count)]
        require(numbers == list(range(self.count)), numbers)


def stop_in_order(daemon: Daemon) -> None:
    require(daemon.stop() == 0, daemon.last_words())
    require("not closed in order" not in daemon.log.read_text(), daemon.last_words())


@case("M25: a stop and a drain double no MQTT message", ("mqtt",))
def _(daemon: Daemon) -> None:
    require_sqlite("the drain of a store's only host")
    port, = free_ports(1)
    with mosquitto(daemon, port) as (_, log):
        start_with(daemon, "mqtt", f"mqtt://127.0.0.1:{port}", "in")
        wait_for("stepd has subscribed", lambda: "SUBACK" in log())
        traffic = Traffic(lambda body: mqtt_send(port, "in", [body.encode()]))
        with traffic.flowing(daemon):
            stop_in_order(daemon)
        daemon.start()
        with traffic.flowing(daemon):
            daemon.stepctl("host", "drain", socket.gethostname(), "--wait")
        daemon.kill()
        daemon.start()

        traffic.require_each_once(daemon)


@case("M25: a drain ends although the source's plugin is withdrawn", ("mqtt",))
def _(daemon: Daemon) -> None:
    require_sqlite("the drain of a store's only host")
    port, = free_ports(1)
    with mosquitto(daemon, port) as (_, log):
        start_with(daemon, "mqtt", f"mqtt://127.0.0.1:{port}", "in")
        wait_for("stepd has subscribed", lambda: "SUBACK" in log())
        (daemon.place / "plugins/mqtt.so").unlink()
        wait_for("it is withdrawn", lambda: "withdrawn" in daemon.stepctl("plugin", "list").stdout)
        mqtt_send(port, "in", [b"{}"])

        daemon.stepctl("host", "drain", socket.gethostname(), "--wait", "--timeout", "30s")


@case("M25: a source moves to another host and back without doubling a message", ("mqtt",))
def _(daemon: Daemon) -> None:
    def connections() -> int:
        return log().count("Received SUBSCRIBE")

    port, = free_ports(1)
    with mosquitto(daemon, port) as (_, log), Cluster(daemon) as cluster:
        for _ in range(2):
            cluster.add(config=f'[broker.b]\ndriver = "mqtt"\nurl = "mqtt://127.0.0.1:{port}"\n'
                               '[broker.b.receive]\nin = "in.come"\n')
        first, second = cluster.hosts
        first.start()
        wait_for("stepd has subscribed", lambda: "SUBACK" in log())
        second.start()
        traffic = Traffic(lambda body: mqtt_send(port, "in", [body.encode()]))

        for move in (lambda: second.stepctl("host", "drain", first.name),
                     lambda: second.stepctl("host", "resume", first.name),
                     lambda: stop_in_order(first)):
            with traffic.flowing(second):
                before = connections()
                move()
                wait_for("the other host receives", lambda before=before: connections() > before)

        traffic.require_each_once(second)


@case("M25: a stop leaves no stored message unconfirmed at NATS or Redis", ("nats", "redis"))
def _(daemon: Daemon) -> None:
    def send(body: str) -> None:
        client.write(f"PUB in mine {len(body)}\r\n{body}\r\n")
        client.read_until("MSG")

    port, = free_ports(1)
    with nats_server(daemon, port):
        ask_jetstream(port, "STREAM.CREATE.s", '{"name": "s", "subjects": ["in"]}')
        client = NatsClient(port, "mine", 60)
        start_with(daemon, "nats", f"nats://127.0.0.1:{port}", "in")
        traffic = Traffic(send)
        with traffic.flowing(daemon):
            stop_in_order(daemon)
        consumer, = ask_jetstream(port, "CONSUMER.LIST.s")["consumers"]
    with Redis(daemon.place) as redis:
        start_with(daemon, "redis", f"redis://localhost?socket={redis.socket}", "in")
        from_nats = stored(daemon)
        require(consumer["ack_floor"]["stream_seq"] == from_nats, consumer)

        traffic = Traffic(lambda body: redis.ask("XADD", "in", "*", "body", body))
        traffic.count = from_nats
        with traffic.flowing(daemon):
            stop_in_order(daemon)
        group = json.loads(redis.ask("XINFO", "GROUPS", "in"))[0]
    daemon.start()
    require(group["entries-read"] - group["pending"] == stored(daemon) - from_nats, group)


def amqp_delivery(tag: int) -> bytes:
    """Returns a message without an id."""
    head = struct.pack(">HHQH", 60, 0, 2, 0)
    return (amqp_method(1, 60, 60, b"\1c" + struct.pack(">QB", tag, 0) + b"\0\2in")
            + b"\2\0\1" + sized(head, ">I") + b"\xce\3\0\1" + sized(b"{}", ">I") + b"\xce")


@case("M25: a stop confirms what is stored to RabbitMQ and awaits its answer", ("rabbitmq",))
def _(daemon: Daemon) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        start_with(daemon, "rabbitmq", f"amqp://127.0.0.1:{server.getsockname()[1]}", "in")
        peer = AmqpPeer(server)
        peer.serve_until(*CONSUME)
        confirmed, asked = 0, ACK
        while asked == ACK:  # The source is never idle: each confirmation brings a new message.
            peer.socket.sendall(amqp_delivery(confirmed + 1))
            if confirmed == 3:
                wait_for("the message is stored", lambda: stored(daemon) == 4)
                daemon.signal(signal.SIGTERM)
            frame = peer.line.read(struct.unpack(">BHI", peer.line.read(7))[2] + 1)
            asked = struct.unpack(">HH", frame[:4])
            confirmed += asked == ACK

        require(asked == CLOSE_CHANNEL, asked)
        require(not select.select([peer.socket], [], [], 0)[0], "it has not waited")
        peer.socket.sendall(amqp_method(1, 20, 41))
        peer.serve_until(*CLOSE_CONNECTION)
        peer.socket.sendall(amqp_method(0, 10, 51))
        require(daemon.exit_code() == 0, daemon.last_words())
    daemon.start()
    require(stored(daemon) == confirmed, f"{stored(daemon)} are stored, {confirmed} confirmed")


@case("M30: a waiting source gives RabbitMQ its messages back, and reads them once it may",
      ("rabbitmq",))
def _(daemon: Daemon) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        start_with(daemon, "rabbitmq", f"amqp://127.0.0.1:{server.getsockname()[1]}", config="""
            receive.in = {type = "in.come", format = "text"}""")
        peer = AmqpPeer(server)
        peer.serve_until(*CONSUME)
        peer.socket.sendall(amqp_delivery(1))
        peer.serve_until(*CLOSE_CHANNEL)
        peer.socket.sendall(amqp_method(1, 20, 41))
        peer.serve_until(*CLOSE_CONNECTION)
        peer.socket.sendall(amqp_method(0, 10, 51))
        require((1, ACK) not in peer.heard and stored(daemon) == 0, peer.heard)

        daemon.stepctl("apply", "-", given=json.dumps([
            {"kind": "workflow", "name": "take", "steps": [{"id": "it", "output": 1}]},
            {"kind": "subscription", "name": "take", "type": "in.come",
             "job": {"workflow": "take"}}]))
        peer = AmqpPeer(server)
        peer.serve_until(*CONSUME)
        peer.socket.sendall(amqp_delivery(1))
        peer.serve_until(*ACK)
        require(received(daemon, 1)[0]["body"] == {"text": "{}"}, received(daemon, 1))


@case("M26: more sources than call slots all listen, and leave the slots free", ("redis", "demo"))
def _(daemon: Daemon) -> None:
    with Redis(daemon.place) as redis:
        (daemon.place / "stepd.toml").write_text(
            f'workers = 2\n[broker.b]\ndriver = "redis"\n'
            f'url = "redis://localhost?socket={redis.socket}"\n[broker.b.receive]\n'
            + "".join(f"in{number} = {{{IN_COME}}}\n" for number in range(12)))
        daemon.start()
        wait_for("all listen", lambda: "blocked_clients:12" in redis.ask("INFO", "clients"))

        wait_for_state(daemon, submit(daemon, ("demo.noop", {})), "succeeded")
        redis.ask("XADD", "in11", "*", "body", "{}")
        received(daemon, 1)


@case("a broker's addresses are tried in turn", ("redis",))
def _(daemon: Daemon) -> None:
    with Redis(daemon.place, "one") as one, Redis(daemon.place, "two") as two:
        urls = [f"redis://localhost?socket={path}"
                for path in (daemon.place / "none", one.socket, two.socket)]
        (daemon.place / "stepd.toml").write_text(
            f'[broker.b]\ndriver = "redis"\nurl = {json.dumps(urls)}\n'
            f"receive.in = {{{IN_COME}}}\n")
        daemon.start()
        require_outcome(daemon, publish(daemon, "redis", stream="in"), "succeeded")
        received(daemon, 1)

        one.ask("REPLICAOF", "127.0.0.1", str(free_ports(1)[0]))
        require_outcome(daemon, publish(daemon, "redis", stream="in"), "succeeded")
        received(daemon, 2)
        require(json.loads(two.ask("XLEN", "in")) == 1, "the new primary has no entry")
    check = wait_for_state(daemon, submit(daemon, ("redis.check", {"broker": "b"})), "failed")
    require_in(urls, json.dumps(check))


if __name__ == "__main__":
    sys.exit(main())
