#!/usr/bin/env python3
"""Measures how fast a backlog at Kafka or RabbitMQ becomes jobs, and in how much memory."""

import argparse
import json
import shutil
import socket
import struct
import sys
import tempfile
import time
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "tests/end_to_end"))
from broker_servers import amqp_method, sized  # type: ignore  # noqa: E402
from case import children_of  # type: ignore  # noqa: E402
from daemon import Daemon, wait_for  # noqa: E402
from kafka_servers import Kafka  # type: ignore  # noqa: E402
from servers import Server  # noqa: E402

BODY = json.dumps({"text": "x" * 88}).encode()
ROW = "{:<10}{:>10}{:>10}{:>12}{:>12}"


def fill_queue(port: int, queue: str, count: int) -> None:
    """Declares a durable queue, and publishes persistent messages in one transaction."""
    with socket.create_connection(("127.0.0.1", port), 600) as peer, peer.makefile("rb") as line:
        def ask(request: bytes) -> None:
            peer.sendall(request)
            line.read(struct.unpack(">BHI", line.read(7))[2] + 1)

        name = sized(queue.encode(), "B")
        ask(b"AMQP\0\0\x09\1")
        ask(amqp_method(0, 10, 11, bytes(4) + b"\5PLAIN" + sized(b"\0guest\0guest", ">I") + b"\0"))
        ask(amqp_method(0, 10, 31, struct.pack(">HIH", 1, 131072, 0))
            + amqp_method(0, 10, 40, b"\1/\0\0"))
        ask(amqp_method(1, 20, 10, b"\0"))
        ask(amqp_method(1, 50, 10, bytes(2) + name + b"\2" + bytes(4)))
        ask(amqp_method(1, 90, 10))
        for number in range(count):
            head = struct.pack(">HHQHB", 60, 0, len(BODY), 0x1080, 2) + sized(b"%d" % number, "B")
            peer.sendall(amqp_method(1, 60, 40, bytes(3) + name + b"\0") + b"\2\0\1"
                         + sized(head, ">I") + b"\xce\3\0\1" + sized(BODY, ">I") + b"\xce")
        ask(amqp_method(1, 90, 20))


def peak_mib(process: int) -> int:
    status = Path(f"/proc/{process}/status").read_text(encoding="utf-8")
    return int(status.split("VmHWM:")[1].split()[0]) // 1024


def measure(build: Path, place: Path, url: str, driver: str, count: int) -> None:
    """Prints the row of the source that is named after its `count` of messages."""
    (place / "plugins").mkdir(parents=True)
    for plugin in (driver, "demo"):
        shutil.copy(build / f"plugins/{plugin}.so", place / "plugins")
    config = place / "stepd.toml"
    config.write_text("")
    daemon = Daemon(build, place, ["--config", config], place / "plugins")
    try:
        daemon.start()
        daemon.stepctl("subscription", "add", "in.come", "--workflow", "-", given=json.dumps(
            {"name": "work", "steps": [{"id": "it", "step": "demo.noop"}]}))
        daemon.stop()
        config.write_text(f'[broker.b]\ndriver = "{driver}"\nurl = "{url}"\n'
                          f'receive = {{"{count}" = "in.come"}}\n')
        daemon.start()
        began = time.monotonic()
        wait_for("all jobs have succeeded", lambda: daemon.get(
            "/v1/jobs:count?name=work")["states"]["succeeded"] >= count, 3600, interval=0.25)
        rate = round(count / (time.monotonic() - began))
        process = daemon.process_id()
        print(ROW.format(driver, count, rate, peak_mib(process),
                         max(map(peak_mib, children_of(process)))), flush=True)
    finally:
        daemon.kill()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a folder with bin/ and plugins/")
    parser.add_argument("--messages", type=int, nargs="+", default=[50_000, 500_000])
    options = parser.parse_args()
    build = options.build.resolve()
    print(ROW.format("broker", "messages", "jobs/s", "daemon MiB", "plugin MiB"))
    with tempfile.TemporaryDirectory() as folder:
        place = Path(folder)
        with Kafka(place) as kafka:
            for count in options.messages:
                kafka.create(str(count), 4)
                for first in range(0, count, 50_000):
                    kafka.send(str(count), [(None, BODY)] * min(count - first, 50_000))
                measure(build, place / f"k{count}", f"kafka://{kafka.servers}", "kafka", count)
        with Server(place / "rabbitmq", None) as server:
            server.rabbitmq()
            url = f"amqp://127.0.0.1:{server.port}"
            for count in options.messages:
                fill_queue(server.port, str(count), count)
                measure(build, place / f"r{count}", url, "rabbitmq", count)


if __name__ == "__main__":
    main()
