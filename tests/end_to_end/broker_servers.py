"""Real brokers, minimal clients for them and mocks of RabbitMQ and MQTT brokers."""

import contextlib
import json
import os
import shutil
import socket
import struct
import subprocess
from urllib.parse import quote

from case import Skip, require, shown, step, submit, wait_for, wait_for_state
from ports import reserved_port

RETRY = {"initial": "200ms", "max": "1s"}
# Most cases look at a source's messages, and subscribe nothing to them.
IN_COME = 'type = "in.come", wait_for_subscription = false'
_reservations = contextlib.ExitStack()


def free_ports(count):
    """Ports that no other test gets until this process ends. A server needs SO_REUSEADDR."""
    return [_reservations.enter_context(reserved_port()) for _ in range(count)]


@contextlib.contextmanager
def running(*command, **options):
    with subprocess.Popen(list(map(str, command)), stdout=subprocess.DEVNULL,
                          stderr=subprocess.DEVNULL, **options) as server:
        try:
            yield server
        finally:
            server.kill()


def start_with(daemon, driver, url, source=None, config: str = ""):
    """Starts the daemon with the broker `b`, whose source gives messages of the type `in.come`."""
    receive = f'[broker.b.receive]\n"{source}" = {{{IN_COME}}}\n' if source else ""
    (daemon.place / "stepd.toml").write_text(
        f'[broker.b]\ndriver = "{driver}"\nurl = "{url}"\nclient = "stepd"\n{receive}{config}')
    daemon.start()


def publish(daemon, driver, **args):
    sent = step("it", f"{driver}.publish", {"broker": "b", "body": {}, **args}, retry=RETRY)
    return submit(daemon, {"steps": [sent]})


def require_outcome(daemon, job, state, *texts):
    ended = wait_for_state(daemon, job, "succeeded", "failed")
    require(ended["state"] == state and all(text in json.dumps(ended) for text in texts), ended)


def wait_for_retry(daemon, job, *texts):
    """Waits until the job shows an error with these texts, and requires that it goes on."""
    wait_for(f"the job reports {texts}",
             lambda: all(text in json.dumps(shown(daemon, job)) for text in texts))
    require(shown(daemon, job)["state"] != "failed", shown(daemon, job))


def received(daemon, count):
    """The messages of the type `in.come`, the oldest first, once there are exactly so many."""
    def listed():
        return daemon.get("/v1/messages?type=in.come&limit=1000")["messages"]

    wait_for(f"{count} messages have come", lambda: len(listed()) >= count)
    require(len(listed()) == count, listed())
    return [daemon.get("/v1/messages/" + quote(one["id"], safe="")) for one in reversed(listed())]


def nats_server(daemon, port, *options):
    return running("nats-server", "-a", "127.0.0.1", "-p", port, "-n", port, "-js",
                   "-sd", daemon.place / str(port), *options)


class NatsClient:
    def __init__(self, port, subject, patience):
        self.line = socket.create_connection(("127.0.0.1", port), patience).makefile("rwb")
        self.write(f'CONNECT {{"verbose":false}}\r\nSUB {subject} 1\r\nPING\r\n')
        self.read_until("PONG")

    def write(self, text):
        self.line.write(text.encode())
        self.line.flush()

    def read_until(self, word):
        for line in self.line:
            if line.decode().startswith(word):
                return line.decode()
        raise ConnectionError("NATS has closed the connection")


def ask_jetstream(port, subject, body=""):
    def answer():
        with contextlib.suppress(OSError):
            client = NatsClient(port, "inbox", 3)
            client.write(f"PUB $JS.API.{subject} inbox {len(body)}\r\n{body}\r\n")
            client.read_until("MSG")
            said = json.loads(client.line.readline())
            return None if "error" in said else said

    return wait_for(f"JetStream answers {subject}", answer)


class Redis:
    """A server of its own, as nobody where the test is root. It ends with the `with`."""

    def __init__(self, place, name="redis"):
        if not shutil.which("redis-server"):
            raise Skip("there is no redis-server: install it")
        folder = place / name
        folder.mkdir()
        self.socket = folder / "socket"
        place.chmod(0o755)
        who = {"user": "nobody", "group": "nogroup", "extra_groups": []} if os.getuid() == 0 else {}
        if who:
            shutil.chown(folder, "nobody", "nogroup")
        self.server = subprocess.Popen(
            ["redis-server", "--port", "0", "--unixsocket", self.socket, "--dir", folder],
            stdout=subprocess.DEVNULL, **who)

    def __enter__(self):
        # The socket's file exists before the server listens on it.
        ping = ["redis-cli", "-s", self.socket, "PING"]
        wait_for("Redis answers", lambda: subprocess.run(
            ping, capture_output=True, check=False).stdout.strip() == b"PONG")
        return self

    def __exit__(self, *_):
        self.server.kill()
        self.server.wait()

    def ask(self, *words, given=None):
        return subprocess.run(["redis-cli", "-s", self.socket, "--json", *words], input=given,
                              check=True, capture_output=True, text=True).stdout


def amqp_frame(kind: int, channel: int, payload: bytes) -> bytes:
    return struct.pack(">BHI", kind, channel, len(payload)) + payload + b"\xce"


def amqp_method(channel, class_id, method_id, arguments=b""):
    return amqp_frame(1, channel, struct.pack(">HH", class_id, method_id) + arguments)


class AmqpPeer:
    """The server's end of one connection, as AMQP 0-9-1 describes it."""

    ANSWERS = {(10, 11): amqp_method(0, 10, 30, struct.pack(">HIH", 0, 131072, 0)),
               (10, 40): amqp_method(0, 10, 41, b"\0"),
               (20, 10): amqp_method(1, 20, 11, bytes(4)),
               (85, 10): amqp_method(1, 85, 11),
               (60, 10): amqp_method(1, 60, 11),
               (60, 20): amqp_method(1, 60, 21, b"\1c")}

    def __init__(self, server):
        server.settimeout(60)
        self.socket = server.accept()[0]
        self.socket.settimeout(60)
        self.line = self.socket.makefile("rb")
        self.readers = 1  # The marker queue has so many consumers. With 0 it is refused.
        self.heard = []
        self.line.read(8)
        self.socket.sendall(amqp_method(0, 10, 10, b"\0\x09" + bytes(4) + b"\0\0\0\5PLAIN"
                                        + b"\0\0\0\5en_US"))

    def serve_until(self, *method, channel=1):
        """Answers the handshake, and returns the arguments of the next method of this kind."""
        while True:
            kind, on, size = struct.unpack(">BHI", self.line.read(7))
            payload = self.line.read(size + 1)
            asked = struct.unpack(">HH", payload[:4]) if kind == 1 else None
            if asked == (50, 10) and self.readers:
                counts = b"\1q" + struct.pack(">II", 0, self.readers)
                self.socket.sendall(amqp_method(on, 50, 11, counts))
            elif asked == (50, 10):
                self.close(on, 403, "ACCESS_REFUSED")
            elif answer := self.ANSWERS.get(asked):
                self.socket.sendall(struct.pack(">BH", 1, on) + answer[3:])
            self.heard.append((on, asked))
            if asked == method and on in (0, channel):
                return payload[4:-1]

    def close(self, channel, code, text):
        """Closes the channel, or with channel 0 the connection."""
        arguments = struct.pack(">HB", code, len(text)) + text.encode() + bytes(4)
        self.socket.sendall(amqp_method(channel, *((20, 40) if channel else (10, 50)), arguments))


def sized(data, form=">H"):
    return struct.pack(form, len(data)) + data


def mqtt_packet(first, body):
    head, left = bytes([first]), len(body)
    while left > 127:
        head, left = head + bytes([left & 127 | 128]), left >> 7
    return head + bytes([left]) + body


class MqttPeer:
    """The broker's end of one connection, after the client's CONNECT."""

    def __init__(self, server):
        server.settimeout(60)
        self.socket = server.accept()[0]
        self.socket.settimeout(60)
        self.line = self.socket.makefile("rb")
        self.version = self.read_until(0x10)[6]

    def read_until(self, first):
        """The body of the next packet with this first byte. No packet may exceed 127 bytes."""
        while len(head := self.line.read(2)) == 2:
            body = self.line.read(head[1])
            if head[0] == first:
                return body
        raise ConnectionError("stepd has closed the connection")

    def deliver(self, bodies):
        """Sends messages with MQTT 5, and waits until all are confirmed."""
        numbers = [struct.pack(">H", number) for number in range(1, len(bodies) + 1)]
        self.socket.sendall(b"".join(mqtt_packet(0x32, sized(b"in") + number + b"\0" + body)
                                     for number, body in zip(numbers, bodies)))
        require([self.read_until(0x40) for _ in bodies] == numbers, "others are confirmed")

    def hang_up(self, last_packet=b""):
        with self.socket, self.line:
            self.socket.sendall(last_packet)


@contextlib.contextmanager
def mosquitto(daemon, port, settings=""):
    """Yields its process and a function that returns its log."""
    daemon.place.chmod(0o755)
    (daemon.place / "mosquitto.conf").write_text(
        f"listener {port} 127.0.0.1\nallow_anonymous true\nlog_type all\n{settings}")
    log = daemon.place / "mosquitto.log"
    with log.open("wb") as file, subprocess.Popen(
            ["mosquitto", "-c", daemon.place / "mosquitto.conf"], stderr=file) as server:
        try:
            wait_for("Mosquitto runs", lambda: " running" in log.read_text())
            yield server, log.read_text
        finally:
            server.kill()


def mqtt_send(port, topic, bodies, retain=False, properties=b""):
    """Publishes with MQTT 5 and QoS 1, and returns once all are confirmed."""
    with socket.create_connection(("127.0.0.1", port), 60) as client, client.makefile("rb") as line:
        client.sendall(mqtt_packet(0x10, sized(b"MQTT") + b"\5\2\0\x3c\0" + sized(b"sender")))
        line.read(line.read(2)[1])
        client.sendall(b"".join(
            mqtt_packet(0x32 | retain, sized(topic.encode()) + struct.pack(">H", number)
                        + sized(properties, "B") + body) for number, body in enumerate(bodies, 1)))
        for _ in bodies:
            line.read(line.read(2)[1])
