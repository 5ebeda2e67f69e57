#!/usr/bin/env python3
"""What arrives from a broker: the body, the headers and the id, each message once."""

import contextlib
import hashlib
import json
import select
import signal
import socket
import struct
import sys
import threading

from broker_servers import (AmqpPeer, MqttPeer, NatsClient, Redis, amqp_method, ask_jetstream,
                            free_ports, mosquitto, mqtt_packet, mqtt_send, nats_server, publish,
                            received, require_outcome, sized, start_with)
from case import case, main, require, require_in, require_in_time, shown, step, submit, wait_for


def require_equal(found, expected):
    require(found == expected, f"{found!r:.2000} is not {expected!r:.2000}")


def released_id(plugin, *parts):
    """The id that release a7f0a74 makes of source, position, correlation id and body."""
    text = b"".join(b"%d:%s" % (len(part), part) for part in (b"b", *parts))
    return f"{plugin}-{hashlib.sha256(text).hexdigest()[:32]}"


def add_entries(redis, entries):
    """Adds entries with the ids 1-0, 2-0 and so on to the stream `in`."""
    with socket.socket(socket.AF_UNIX) as client, client.makefile("rb") as line:
        client.connect(str(redis.socket))
        for number, fields in enumerate(entries, 1):
            words = (b"XADD", b"in", b"%d-0" % number, *fields)
            client.sendall(b"*%d\r\n" % len(words)
                           + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))
            require(line.readline().startswith(b"$") and line.readline(), "Redis refuses an entry")


@case("M3: a broker's message without a subscription goes to the later ones",
      ("redis", "message"))
def _(daemon):
    with Redis(daemon.place) as redis:
        add_entries(redis, [(b"body", b'{"n": %d}' % n) for n in range(3)])
        start_with(daemon, "redis", f"redis://localhost?socket={redis.socket}", "in")
        messages = received(daemon, 3)
    daemon.stepctl("message", "publish", "in.come", "{}")
    newest, _, _ = daemon.stepctl("-q", "message", "dead").stdout.split()
    require_in("nothing subscribed", daemon.stepctl("message", "dead").stdout)
    require_in("nothing subscribes to in.come",
               daemon.stepctl("message", "replay", newest, check=False).stderr)

    daemon.stepctl("apply", "-", given=json.dumps([
        {"kind": "subscription", "name": name, "type": "in.come",
         "job": {"steps": [step("it", "message.publish", {"type": "a.b"})]}}
        for name in ("bill", "ship")]))

    wait_for("all are handled", lambda: len(daemon.get("/v1/messages?type=a.b")["messages"]) == 6)
    for message in messages:
        letters = daemon.get(f"/v1/messages/{message['id']}")["letters"]
        require_equal([each["subscriber"] for each in letters], ["bill", "ship"])
        require_equal(shown(daemon, letters[0]["job"])["args"]["body"], message["body"])
    require_equal(daemon.get("/v1/status")["dead_letters"], 0)


@case("Redis: every field of an entry arrives exactly, and its id is as before", ("redis",))
def _(daemon):
    with Redis(daemon.place) as redis:
        start_with(daemon, "redis", f"redis://localhost?socket={redis.socket}", "in")
        daemon.stepctl("subscription", "add", "in.come", "--workflow", "-", given=json.dumps(
            {"name": "relay", "steps": [step("send", "redis.publish", {
                "broker": "b", "stream": "out", "body": {"$ref": "/args"},
                "headers": {"from": "stepd"}})]}))
        add_entries(redis, [
            (b"stream", b"a\0b", b"n", b"1", b"n", b"\xff", b"\xfe", b"2", b"body", b"Dear Ada"),
            (b"order", b"42", b"raw", b"\xff"),
            (b"large", b"x" * 70_000, b"huge", b"x" * 1_100_000, b"small", b"s", b"body", b"{}"),
            (b"body", b'\xef\xbb\xbf \n{"cents": 0.10, "n": 9007199254740993}'),
            (b"body", b'{"n": 123456789012345678901234567890}')])

        beside, without, large, marked, wide = received(daemon, 5)
        wait_for("a workflow has passed the headers on", lambda: any(
            fields[2:4] == ["from", "stepd"]
            and json.loads(fields[5])["headers"] == beside["headers"]
            for _, fields in json.loads(redis.ask("XRANGE", "out", "-", "+"))))
        require_outcome(daemon, publish(daemon, "redis", stream="out", headers={"body": "x"}),
                        "failed", "bad_header")

    require_equal(beside["headers"], {"stream": "in", "entry_id": "1-0", "fields": {
        "stream": "a\0b", "n": ["1", {"base64": "/w=="}], "base64:/g==": "2"}})
    require_equal(beside["id"], released_id("redis", b"in", b"1-0", b"", b"Dear Ada"))
    require_equal(without["body"], {"order": "42", "raw": {"base64": "/w=="}})
    require_equal(without["id"],
                  released_id("redis", b"in", b"2-0", b"", b'{"order":"42","raw":"\xff"}'))
    require_equal(large["headers"],
                  {"stream": "in", "entry_id": "3-0", "fields": {"small": "s"}, "omitted": 2})
    require_in(["too large or malformed", large["id"]], daemon.log.read_text())
    require_in('{"cents":0.10,"n":9007199254740993}',
               daemon.ask("GET", f"/v1/messages/{marked['id']}")[1])
    require_equal(wide["body"], {"text": '{"n": 123456789012345678901234567890}'})


@case("entries that are too many bytes for one call arrive with the next", ("redis",))
def _(daemon):
    with Redis(daemon.place) as redis:
        # The third read takes all the large ones, and the last is left for the next call.
        add_entries(redis, [(b"body", b"x")] * 9 + [(b"body", b"x" * 800_000)] * 5)
        start_with(daemon, "redis", f"redis://localhost?socket={redis.socket}", "in")
        wait_for("all have come", lambda: len(
            daemon.get("/v1/messages?type=in.come&limit=100")["messages"]) == 14)
        wait_for("all are confirmed",
                 lambda: json.loads(redis.ask("XPENDING", "in", "stepd"))[0] == 0)
    require_equal(daemon.get("/v1/messages?type=redis.unreadable")["messages"], [])


@case("a NATS source without a stream is reported with a remedy", ("nats",))
def _(daemon):
    def errors():
        return json.dumps(shown(daemon, daemon.get("/v1/jobs?name=inbox")["jobs"][0]["id"]))

    port, = free_ports(1)
    with nats_server(daemon, port):
        ask_jetstream(port, "INFO")
        start_with(daemon, "nats", f"nats://127.0.0.1:{port}", "nowhere")
        wait_for("the source fails", lambda: "cannot_receive" in errors())
        require_in("has the subject nowhere (create one, or correct the source)", errors())


@case("NATS: subject and headers arrive, and a header that would change is refused", ("nats",))
def _(daemon):
    port, = free_ports(1)
    with nats_server(daemon, port):
        ask_jetstream(port, "STREAM.CREATE.s", '{"name": "s", "subjects": ["s.*"]}')
        client = NatsClient(port, "unused", 60)
        client.write('CONNECT {"headers":true}\r\n')
        head = "NATS/1.0\r\nsubject: x\r\nNone: \r\nTag: a\r\nTag: b\r\nLast: \r\n\r\n"
        for body in ("{}", ""):
            client.write(f"HPUB s.paid {len(head)} {len(head + body)}\r\n{head}{body}\r\n")
        client.write("PUB s.bare 1\r\nx\r\n")
        start_with(daemon, "nats", f"nats://127.0.0.1:{port}", "s.*")
        fields = {"subject": "x", "None": "", "Tag": ["a", "b"], "Last": ""}
        require_equal([one["headers"] for one in received(daemon, 3)], [
            {"subject": "s.paid", "stream": "s", "sequence": 1, "fields": fields},
            {"subject": "s.paid", "stream": "s", "sequence": 2, "fields": fields},
            {"subject": "s.bare", "stream": "s", "sequence": 3, "fields": {}}])

        publish(daemon, "nats", subject="s.sent", correlation="c", headers={"Name": "Müller: a  b"})
        sent = received(daemon, 4)[3]
        require_equal((sent["correlation"], sent["headers"]["fields"]["Name"]),
                      ("c", "Müller: a  b"))
        for args in ({"correlation": "a\nb"}, {"headers": {"a": "b "}}, {"headers": {"a:": "b"}},
                     {"headers": {"Nats-Msg-Id": "1"}}):
            require_outcome(daemon, publish(daemon, "nats", subject="s.x", **args), "failed",
                            "bad_header")


def nats_backlog(port, ack_wait_s):
    """Stores 60 messages. Returns a function that fetches some from stepd's consumer, for good.

    That function returns the last message's reply subject.
    """
    name = "stepd-" + hashlib.sha256(b"4:s.in").hexdigest()[:8]
    ask_jetstream(port, "STREAM.CREATE.s", '{"name": "s", "subjects": ["s.*"]}')
    ask_jetstream(port, f"CONSUMER.DURABLE.CREATE.s.{name}", json.dumps({
        "stream_name": "s", "config": {
            "durable_name": name, "ack_policy": "explicit", "filter_subject": "s.in",
            "max_ack_pending": 1000, "ack_wait": ack_wait_s * 10**9}}))
    client = NatsClient(port, "mine", 60)
    for _ in range(60):
        client.write("PUB s.other 0\r\n\r\nPUB s.in mine 2\r\n{}\r\n")
        client.read_until("MSG")

    def fetch(count):
        for _ in range(count):
            client.write(f"PUB $JS.API.CONSUMER.MSG.NEXT.s.{name} mine 1\r\n1\r\n")
            reply_to = client.read_until("MSG").split()[3]
        return reply_to

    return fetch


@case("NATS: newer messages wait for those that a crashed receiver had fetched", ("nats",))
def _(daemon):
    port, = free_ports(1)
    with nats_server(daemon, port):
        nats_backlog(port, ack_wait_s=5)(20)
        start_with(daemon, "nats", f"nats://127.0.0.1:{port}", "s.in")
        messages = received(daemon, 60)
    # stepd stops waiting, and warns, if NATS takes over 500 ms to answer the fetch that is due.
    require_in_time("to keep the order" not in daemon.log.read_text(), "stepd doubts the order")
    require_equal([one["headers"]["sequence"] for one in messages], list(range(2, 121, 2)))


def wait_for_doubt(daemon, message: dict) -> None:
    wait_for("the order is reported as in doubt", lambda: any(
        "may be out of order" in line and message["id"] in line
        for line in daemon.log.read_text().splitlines()))


@case("NATS: a message that newer ones have overtaken is reported", ("nats",))
def _(daemon):
    port, = free_ports(1)
    with nats_server(daemon, port):
        reply_to = nats_backlog(port, ack_wait_s=3600)(1)
        start_with(daemon, "nats", f"nats://127.0.0.1:{port}", "s.in")
        # This warning does not depend on which connection gets the older message.
        wait_for_doubt(daemon, received(daemon, 59)[0])

        client = NatsClient(port, "unused", 60)
        client.write(f"PUB {reply_to} 4\r\n-NAK\r\n")

        late = received(daemon, 60)[-1]
        warnings = wait_for("it is reported", lambda: [
            line for line in daemon.log.read_text().splitlines() if "after newer ones" in line])
    require_equal((late["headers"]["sequence"], len(warnings)), (2, 1))
    require_in(["ack_wait", late["id"]], warnings[0])


@case("NATS: another reader of the consumer keeps its messages and holds up none", ("nats",))
def _(daemon):
    port, = free_ports(1)
    with nats_server(daemon, port):
        fetch = nats_backlog(port, ack_wait_s=120)
        fetch(1)
        start_with(daemon, "nats", f"nats://127.0.0.1:{port}", "s.in")
        wait_for("stepd has fetched", lambda: ask_jetstream(
            port, "CONSUMER.LIST.s")["consumers"][0]["num_ack_pending"] > 1)
        fetch(1)
        wait_for_doubt(daemon, received(daemon, 58)[0])


@case("NATS: a held message that is acknowledged elsewhere hides no missing one", ("nats",))
def _(daemon):
    port, = free_ports(1)
    with nats_server(daemon, port):
        prefix = nats_backlog(port, ack_wait_s=100)(1).rsplit(".", 5)[0]
        start_with(daemon, "nats", f"nats://127.0.0.1:{port}", "s.in")
        wait_for("stepd has fetched", lambda: ask_jetstream(
            port, "CONSUMER.LIST.s")["consumers"][0]["num_ack_pending"] > 1)

        client = NatsClient(port, "unused", 60)
        client.write(f"PUB {prefix}.1.4.2.1.0 4\r\n+ACK\r\n")

        wait_for_doubt(daemon, received(daemon, 59)[0])


def amqp_delivery(tag, key, table, again=False):
    """A message with the body {}, the message id m, the type t and this header table."""
    head = struct.pack(">HHQH", 60, 0, 2, 0x20A0) + sized(table, ">I") + b"\1m\1t"
    delivery = b"\1c" + struct.pack(">QB", tag, again) + b"\4shop" + sized(key, "B")
    return (amqp_method(1, 60, 60, delivery)
            + b"\2\0\1" + sized(head, ">I") + b"\xce\3\0\1" + sized(b"{}", ">I") + b"\xce")


@case("RabbitMQ: all headers arrive, and another routing key is another message", ("rabbitmq",))
def _(daemon):
    deep = b"V"
    for _ in range(40):
        deep = b"A" + sized(deep, ">I")
    values = {"routing_key": b"S" + sized(b"forged", ">I"), "on": b"t\1", "none": b"V",
              "long": b"l" + struct.pack(">q", -2**63), "price": b"D\3" + struct.pack(">I", 50),
              "nan": b"d" + struct.pack(">d", float("nan")), "raw": b"x" + sized(b"a", ">I"),
              "list": b"A" + sized(b"b\xffF" + sized(b"\1kd" + struct.pack(">d", 0.1), ">I"), ">I"),
              "deep": deep}
    table = b"".join(sized(name.encode(), "B") + value for name, value in values.items())
    with socket.create_server(("127.0.0.1", 0)) as server:
        start_with(daemon, "rabbitmq", f"amqp://127.0.0.1:{server.getsockname()[1]}", "in")
        peer = AmqpPeer(server)
        peer.serve_until(60, 20)
        keys = (b"paid", b"cancelled", b"paid", b"cancelled", b"last")
        peer.socket.sendall(b"".join(amqp_delivery(tag, key, table)
                                     for tag, key in enumerate(keys, 1)))
        messages = received(daemon, 3)

    require_equal([one["headers"]["routing_key"] for one in messages],
                  ["paid", "cancelled", "last"])
    require_equal(messages[0]["id"], released_id("rabbitmq", b"in", b"m", b"", b"{}"))
    require_equal(messages[0]["headers"], {
        "exchange": "shop", "routing_key": "paid", "properties": {"message_id": "m", "type": "t"},
        "fields": {"routing_key": "forged", "on": True, "none": None, "long": -2**63,
                   "price": "0.050", "nan": "NaN", "raw": {"base64": "YQ=="},
                   "list": [-1, {"k": 0.1}]},
        "omitted": 1})


@case("M2: a RabbitMQ id with another routing key after a reconnect is a dead letter",
      ("rabbitmq", "message"))
def _(daemon):
    with socket.create_server(("127.0.0.1", 0)) as server:
        start_with(daemon, "rabbitmq", f"amqp://127.0.0.1:{server.getsockname()[1]}", "in")
        daemon.stepctl("subscription", "add", "in.come", "--workflow", "-", given=json.dumps(
            {"name": "use", "steps": [step("it", "message.publish", {"type": "a.b"})]}))

        for key, table in ((b"paid", b""), (b"paid", b"\5againt\1"), (b"cancelled", b"")):
            peer = AmqpPeer(server)
            peer.serve_until(60, 20)
            peer.socket.sendall(amqp_delivery(1, key, table))
            peer.serve_until(60, 80)
            peer.socket.shutdown(socket.SHUT_RDWR)

    require_equal([one["headers"]["routing_key"] for one in received(daemon, 2)],
                  ["paid", "cancelled"])
    letter, = daemon.get("/v1/dead-letters")["letters"]
    require_in(["id_taken", "routing key"], json.dumps(letter))
    daemon.stepctl("message", "replay", str(letter["number"]))
    wait_for("both are handled", lambda: len(daemon.get("/v1/messages?type=a.b")["messages"]) == 2)


@case("M2: a RabbitMQ id whose first route has expired is a dead letter, once",
      ("rabbitmq", "message"))
def _(daemon):
    with socket.create_server(("127.0.0.1", 0)) as server:
        start_with(daemon, "rabbitmq", f"amqp://127.0.0.1:{server.getsockname()[1]}", "in",
                   '[retention]\nmessages = "1s"\n')
        daemon.stepctl("subscription", "add", "in.come", "--workflow", "-", given=json.dumps(
            {"name": "use", "steps": [step("it", "message.publish", {"type": "a.b"})]}))
        peer = AmqpPeer(server)
        peer.serve_until(60, 20)
        peer.socket.sendall(amqp_delivery(1, b"paid", b""))
        peer.serve_until(60, 80)
        peer.socket.shutdown(socket.SHUT_RDWR)
        peer = AmqpPeer(server)
        peer.serve_until(60, 20)
        first = "/v1/messages/" + released_id("rabbitmq", b"in", b"m", b"", b"{}")
        wait_for("the first has expired", lambda: not daemon.get(first).get("headers"))

        for tag in (1, 2):
            peer.socket.sendall(amqp_delivery(tag, b"cancelled", b""))
            peer.serve_until(60, 80)

    letter, = daemon.get("/v1/dead-letters")["letters"]
    require_in(["id_taken", "may have had another exchange"], json.dumps(letter))


@case("N8: without its marker queue stepd receives from RabbitMQ and reports overtaken messages",
      ("rabbitmq",))
def _(daemon):
    with socket.create_server(("127.0.0.1", 0)) as server:
        start_with(daemon, "rabbitmq", f"amqp://127.0.0.1:{server.getsockname()[1]}", "in")
        peer = AmqpPeer(server)
        peer.readers = 0
        peer.serve_until(60, 20)

        peer.socket.sendall(amqp_delivery(1, b"first", b"", True) + amqp_delivery(2, b"new", b"")
                            + amqp_delivery(3, b"old", b"", True))

        wait_for_doubt(daemon, received(daemon, 3)[0])
        wait_for("it is reported", lambda: "after newer ones" in daemon.log.read_text())
    require_in("stepd.readers.", daemon.log.read_text())


@contextlib.contextmanager
def without_mqtt_5(port):
    """Yields the port of a proxy that rejects MQTT 5 as a broker of version 3.1.1 does."""
    def relay(client):
        with contextlib.suppress(OSError), client:
            connect = client.recv(4096)
            if b"MQTT\5" in connect:
                client.sendall(b"\x20\2\0\1")
                return
            with socket.create_connection(("127.0.0.1", port)) as broker:
                broker.sendall(connect)
                while data := (end := select.select([client, broker], [], [])[0][0]).recv(4096):
                    (broker if end is client else client).sendall(data)

    def serve():
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=relay, args=server.accept()[:1], daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=serve, daemon=True).start()
        yield server.getsockname()[1]


def receive_retained_across_restarts(daemon, port, through, log):
    def confirmed(count):
        wait_for("stepd has confirmed", lambda: log().count("Received PUBACK from stepd") >= count)

    mqtt_send(port, "doors/old", [b"1"], retain=True)
    start_with(daemon, "mqtt", f"mqtt://127.0.0.1:{through}", "doors/+")
    confirmed(1)
    mqtt_send(port, "doors/live", [b"2"], retain=True,
              properties=b"\3" + sized(b"text/plain") + b"\x26" + sized(b"topic") + sized(b"x"))
    confirmed(2)
    daemon.kill()
    mqtt_send(port, "doors/meanwhile", [b"3"], retain=True)
    daemon.start()
    confirmed(3)
    daemon.kill()
    subscriptions = log().count("Sending SUBACK")
    daemon.start()
    wait_for("stepd has subscribed", lambda: log().count("Sending SUBACK") > subscriptions)
    publish(daemon, "mqtt", topic="doors/last")

    messages = received(daemon, 4)
    require_equal([(one["headers"]["topic"], one["headers"]["retained"]) for one in messages],
                  [("doors/old", True), ("doors/live", False), ("doors/meanwhile", False),
                   ("doors/last", False)])
    require_equal(messages[0]["id"],
                  released_id("mqtt", b"doors/+", b"retained/doors/old", b"old", b"1"))
    return messages


@case("MQTT 5: a retained message arrives once, with its topic and properties", ("mqtt",))
def _(daemon):
    port, = free_ports(1)
    with mosquitto(daemon, port) as (_, log):
        live = receive_retained_across_restarts(daemon, port, port, log)[1]
    require_equal(live["headers"], {"topic": "doors/live", "retained": False, "fields": {
        "topic": "x"}, "properties": {"content_type": "text/plain"}})


@case("MQTT 3.1.1: a retained message arrives once", ("mqtt",))
def _(daemon):
    port, = free_ports(1)
    with mosquitto(daemon, port) as (_, log), without_mqtt_5(port) as proxy:
        receive_retained_across_restarts(daemon, port, proxy, log)


@case("MQTT 3.1.1: a session without its subscription gets the retained messages", ("mqtt",))
def _(daemon):
    port, = free_ports(1)
    with mosquitto(daemon, port), without_mqtt_5(port) as proxy:
        # The session of a connection that ended before it subscribed.
        name = b"stepd-" + hashlib.sha256(b"7:doors/+").hexdigest()[:8].encode()
        with socket.create_connection(("127.0.0.1", port), 60) as client:
            client.sendall(mqtt_packet(0x10, sized(b"MQTT") + b"\4\0\0\x3c" + sized(name)))
            require_equal(client.recv(4), b"\x20\2\0\0")
        mqtt_send(port, "doors/old", [b"1"], retain=True)

        start_with(daemon, "mqtt", f"mqtt://127.0.0.1:{proxy}", "doors/+")

        require_equal(received(daemon, 1)[0]["headers"]["topic"], "doors/old")


def subscribing(server):
    """The next MQTT 5 connection, which finds its session and waits for SUBACK."""
    peer = MqttPeer(server)
    peer.socket.sendall(b"\x20\3\1\0\0")
    peer.read_until(0x82)
    return peer


@case("MQTT: a backlog is stored before SUBACK comes, and a late refusal is reported", ("mqtt",))
def _(daemon):
    with socket.create_server(("127.0.0.1", 0)) as server:
        start_with(daemon, "mqtt", f"mqtt://127.0.0.1:{server.getsockname()[1]}", "in")
        peer = subscribing(server)
        peer.deliver([b"{}"] * 3)
        received(daemon, 3)

        peer.socket.sendall(b"\x90\4\0\1\0\x87")
        job = daemon.get("/v1/jobs?name=inbox")["jobs"][0]["id"]
        wait_for("the job says why", lambda: "not authorized" in json.dumps(shown(daemon, job)))


@case("the next day's job takes over a source with every message confirmed", ("mqtt",))
def _(daemon):
    def waiting_successor(until):
        job = submit(daemon, ("mqtt.receive",
                              {"broker": "b", "source": "in", "until_unix_ms": until}))
        wait_for("it has asked for the source", lambda: "suspended" in str(daemon.journal(job)))
        return job

    def subscribed():
        peer = subscribing(server)
        peer.socket.sendall(b"\x90\4\0\1\0\1")
        return peer

    def has_ended_under_traffic(job):
        peer.deliver([b"{}"])
        sent.append(b"{}")
        return shown(daemon, job)["state"] == "succeeded"

    with socket.create_server(("127.0.0.1", 0)) as server:
        start_with(daemon, "mqtt", f"mqtt://127.0.0.1:{server.getsockname()[1]}", "in")
        peer = subscribed()
        today = daemon.get("/v1/jobs?name=inbox")["jobs"][0]["id"]
        tomorrow = waiting_successor(8_000_000_000_000)

        sent = [b"\1" * 170_000] * 4  # as JSON, too many bytes for one call
        peer.deliver(sent)
        wait_for("the old job has ended", lambda: has_ended_under_traffic(today))
        require_equal(len(daemon.get("/v1/messages?type=in.come&limit=1000")["messages"]),
                      len(sent))

        # The call that confirms this message waits for another, and is cancelled meanwhile.
        peer.deliver([b"{}"])
        waiting_successor(9_000_000_000_000)
        daemon.stepctl("job", "cancel", tomorrow)
        peer.read_until(0xE0)
        peer.hang_up()
        subscribed().deliver([b"{}"])


@case("a burst larger than Mosquitto's queue arrives whole, also after a reconnect", ("mqtt",))
def _(daemon):
    def newest():
        return sum(one["number"] for one in daemon.get("/v1/messages?limit=1")["messages"])

    port, = free_ports(1)
    with mosquitto(daemon, port, "max_queued_messages 50\n") as (_, log):
        for turn in (1, 2):
            start_with(daemon, "mqtt", f"mqtt://127.0.0.1:{port}", "doors")
            wait_for("stepd has subscribed", lambda turn=turn: log().count("SUBACK") == turn)
            daemon.signal(signal.SIGSTOP)
            mqtt_send(port, "doors", [b"{}"] * 300)
            daemon.signal(signal.SIGCONT)
            require("dropped" not in log(), "Mosquitto has dropped messages")
            wait_for("all are confirmed",
                     lambda turn=turn: log().count("Received PUBACK") == 300 * turn)
            require_equal(newest(), 300 * turn)
            daemon.kill()


if __name__ == "__main__":
    sys.exit(main())
