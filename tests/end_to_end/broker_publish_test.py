#!/usr/bin/env python3
"""What a publish sends, how often and in which order, judged by a mock of the broker."""

import json
import re
import socket
import sqlite3
import struct
import sys
from pathlib import Path

from broker_servers import (AmqpPeer, MqttPeer, amqp_method, publish, require_outcome, sized,
                            start_with, wait_for_retry)
from case import case, main, require, step, submit

PAGE = Path(__file__).resolve().parents[2] / "docs/reference/steps/brokers.md"


def next_message(peer):
    """Returns the next publish's flag `mandatory`, its flags and properties, and its body."""
    def frame():
        return peer.line.read(struct.unpack(">BHI", peer.line.read(7))[2] + 1)[:-1]

    return bool(peer.serve_until(60, 40)[-1] & 1), frame()[12:], json.loads(frame())


def answer(peer, number, is_taken=True):
    peer.socket.sendall(amqp_method(1, 60, 80 if is_taken else 120, struct.pack(">QB", number, 0)))


def start(daemon, server, driver="rabbitmq", scheme="amqp"):
    start_with(daemon, driver, f"{scheme}://127.0.0.1:{server.getsockname()[1]}")


@case("M34: the manual's relay keeps the order of a correlation id through a retry",
      ("rabbitmq", "sqlite"))
def _(daemon):
    relay = re.search(r"```yaml\n(kind: workflow.*?)```", PAGE.read_text(), re.DOTALL)[1]
    with socket.create_server(("127.0.0.1", 0)) as server:
        start_with(daemon, "rabbitmq", f"amqp://127.0.0.1:{server.getsockname()[1]}",
                   config='[database.shop]\ndriver = "sqlite"\nfile = "shop.db"\noutbox = true\n')
        (daemon.place / "relay.yaml").write_text(relay.replace("broker: events", "broker: b"))
        daemon.stepctl("apply", daemon.place / "relay.yaml")
        shop = sqlite3.connect(daemon.place / "shop.db", timeout=60)
        shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
        with shop:
            shop.executemany(
                "INSERT INTO stepd_outbox (id, kind, type, correlation, content) "
                "VALUES (?, 'message', 'shop.ordered', ?, ?)",
                [(name, name[0], json.dumps({"name": name})) for name in ("a1", "a2", "a3", "b1")])

        peer, sent = AmqpPeer(server), []
        for number in range(1, 6):
            sent.append(next_message(peer)[2]["name"])
            answer(peer, number, is_taken=sent[-1] != "a1" or sent.count("a1") > 1)

        require([name for name in sent if name != "b1"] == ["a1", "a1", "a2", "a3"], sent)


@case("retries for a missing exchange do not take the connection from other messages",
      ("rabbitmq",))
def _(daemon):
    with socket.create_server(("127.0.0.1", 0)) as server:
        start(daemon, server)
        first = publish(daemon, "rabbitmq", exchange="absent", key="k")
        peer = AmqpPeer(server)
        next_message(peer)
        second = publish(daemon, "rabbitmq", exchange="absent", key="k")
        peer.close(1, 404, "NOT_FOUND - no exchange 'absent'")

        # The broker has not seen the second message.
        for job in (first, second):
            wait_for_retry(daemon, job, "no_destination", "no exchange 'absent'")


@case("M27: a publish sets AMQP properties and waits for a missing exchange", ("rabbitmq",))
def _(daemon):
    properties = {"content_encoding": "utf-8", "priority": 5, "reply_to": "replies",
                  "expiration": "60000", "message_id": "m-1", "timestamp": 7, "type": "Paid",
                  "user_id": "guest", "app_id": "shop"}
    with socket.create_server(("127.0.0.1", 0)) as server:
        start(daemon, server)
        job = publish(daemon, "rabbitmq", exchange="shop", key="paid", properties=properties,
                      mandatory=False)
        peer = AmqpPeer(server)
        next_message(peer)
        peer.close(1, 404, "NOT_FOUND - no exchange 'shop'")
        peer = AmqpPeer(server)
        is_mandatory, sent, _ = next_message(peer)
        wait_for_retry(daemon, job, "no_destination", "no exchange 'shop'")
        answer(peer, 1)

        require_outcome(daemon, job, "succeeded")
        require(not is_mandatory, "the message needs a queue")
        require(sent == b"\xdb\xf8\x10application/json\5utf-8\2\5\7replies\x0560000\3m-1"
                + struct.pack(">Q", 7) + b"\4Paid\5guest\4shop", sent)
        for bad, code in (({"expiration": "1m"}, "bad_property"),
                          ({"type": "x" * 256}, "too_long")):
            require_outcome(daemon, publish(daemon, "rabbitmq", key="k", properties=bad), "failed",
                            code, "/properties")
        publish(daemon, "rabbitmq", key="k")
        require(next_message(peer)[0], "by default, a message needs no queue")


@case("M27: a RabbitMQ alarm repeats no message", ("rabbitmq",))
def _(daemon):
    def send(name):
        return submit(daemon, {"steps": [step(
            "it", "rabbitmq.publish", {"broker": "b", "key": "k", "body": {"name": name}},
            timeout="300ms", retry={"initial": "100ms", "max": "100ms"})]})

    def read_heartbeat():
        require(peer.line.read(8) == b"\x08" + bytes(6) + b"\xce", "it has sent something else")

    with socket.create_server(("127.0.0.1", 0)) as server:
        start(daemon, server)
        first = send("first")
        peer = AmqpPeer(server)
        require(b"connection.blocked" in peer.serve_until(10, 11), "it asks for no alarms")
        next_message(peer)
        peer.socket.sendall(amqp_method(0, 10, 60, sized(b"low on memory", "B")))
        second = send("second")
        read_heartbeat()  # Each attempt ends with one.
        read_heartbeat()
        peer.socket.sendall(amqp_method(0, 10, 61))
        answer(peer, 1)

        require(next_message(peer)[2] == {"name": "second"}, "the first message was repeated")
        answer(peer, 2)
        for job in first, second:
            require_outcome(daemon, job, "succeeded")


@case("M27: a publish sets the properties of MQTT 5", ("mqtt",))
def _(daemon):
    args = {"topic": "t", "headers": {"a": "b"}, "properties": {
        "response_topic": "r", "correlation_data": "c", "content_type": "x/y",
        "message_expiry": 70_000}}
    with socket.create_server(("127.0.0.1", 0)) as server:
        start(daemon, server, "mqtt", "mqtt")
        job = publish(daemon, "mqtt", **args)
        MqttPeer(server).hang_up(b"\x20\2\0\1")
        old = MqttPeer(server)
        old.socket.sendall(b"\x20\2\0\0")
        require_outcome(daemon, job, "failed", "need MQTT 5")
        old.hang_up()

        job = publish(daemon, "mqtt", **args)
        peer = MqttPeer(server)
        peer.socket.sendall(b"\x20\3\0\0\0")
        sent = peer.read_until(0x32)
        peer.socket.sendall(b"\x40\2\0\1")

        require_outcome(daemon, job, "succeeded")
        require(sent[5:] == sized(b"\x08\0\1r\x09\0\1c\3\0\3x/y\2\0\1\x11\x70\x26\0\1a\0\1b", "B")
                + b"{}", sent)
        for bad, code in (({"properties": {"response_topic": "a/#"}}, "bad_topic"),
                          ({"headers": {"a": "b\nc"}}, "bad_property")):
            require_outcome(daemon, publish(daemon, "mqtt", topic="t", **bad), "failed", code)


if __name__ == "__main__":
    sys.exit(main())
