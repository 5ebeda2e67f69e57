#!/usr/bin/env python3
"""Kafka as a source and as `kafka.publish`, against the server that `tools/setup kafka` gets."""

import collections
import json
import sys
from datetime import datetime, timezone
from urllib.parse import quote

sys.dont_write_bytecode = True
from broker_servers import (publish, received, require_outcome, start_with,  # noqa: E402
                            wait_for_retry)
from case import case, main, require, step, submit, wait_for  # noqa: E402
from kafka_servers import Kafka, Producer, succeed, wait_for_commits  # noqa: E402
from kafka_test import require_equal, wait_for_dead_letter, wait_for_source_error  # noqa: E402
from shared_topic_test import numbered, numbers_received, rewind, start_source  # noqa: E402


@case("Apache Kafka: TLS and SASL work, and a wrong login or topic is named", ("kafka",))
def _(daemon):
    def check(broker, *outcome):
        require_outcome(daemon, submit(daemon, ("kafka.check", {"broker": broker})), *outcome)

    with Kafka(daemon.place) as kafka:
        kafka.close_topic()
        password = daemon.place / "password"
        password.touch(0o600)
        password.write_text("wrong")
        trust = f"ssl_ca={kafka.folder}/cert"
        sasl = f"kafkas://app@localhost:{kafka.sasl_port}"
        others = {"plain": f"{sasl}?{trust}", "untrusted": sasl,
                  "misnamed": f"kafkas://app@127.0.0.1:{kafka.sasl_port}?{trust}",
                  "mutual": f"kafkas://localhost:{kafka.tls_port}?{trust}"
                            f"&ssl_cert={kafka.folder}/cert&ssl_key={kafka.folder}/key"}
        login = 'password_file = "password"\n'
        config = 'receive.orders = {type = "in.come", wait_for_subscription = false}\n' + "".join(
            f'[broker.{name}]\ndriver = "kafka"\nurl = "{url}"\n{login * ("@" in url)}'
            for name, url in others.items())
        start_with(daemon, "kafka", f"{sasl}?{trust}&sasl=SCRAM-SHA-512", config=login + config)

        wait_for_source_error(daemon, "Authentication failed")
        check("plain", "failed", "Invalid username or password")
        wait_for("the source asks for attention", lambda: daemon.get("/v1/status")["attention"],
                 patience=180)
        password.write_text("secret")
        wait_for_source_error(daemon, "the topic orders does not exist")
        job = publish(daemon, "kafka", topic="orders")
        wait_for_retry(daemon, job, "no_destination")
        kafka.create("orders")
        for broker in ("plain", "mutual"):
            require_outcome(daemon, publish(daemon, "kafka", broker=broker, topic="orders"),
                            "succeeded")
        received(daemon, 3)
        for broker in ("untrusted", "misnamed"):
            check(broker, "failed", "certificate verify failed")
        require_outcome(daemon, publish(daemon, "kafka", topic="closed"), "failed",
                        "message_refused", "authorization failed")
        require("secret" not in daemon.log.read_text().replace("secrets", ""), "it is logged")


@case("M28: Apache Kafka: aborted records are skipped, and lost ones are reported", ("kafka",))
def _(daemon):
    with Kafka(daemon.place) as kafka:
        kafka.create("orders")
        for codec, end in (("gzip", "commit"), ("none", "abort"), ("snappy", "commit"),
                           ("lz4", "commit"), ("zstd", "commit")):
            with Producer(kafka.servers, transactional_id="t", compression_type=codec) as producer:
                succeed("init_transactions", producer.handle, 60_000)
                succeed("begin_transaction", producer.handle)
                producer.send("orders", [(codec.encode(), b"x" * 1000)])
                succeed(f"{end}_transaction", producer.handle, 60_000)
        start_with(daemon, "kafka", f"kafka://{kafka.servers}", "orders")
        require_equal([one["correlation"] for one in received(daemon, 4)],
                      ["gzip", "snappy", "lz4", "zstd"])
        wait_for_commits(kafka.servers, "orders", [10])
        daemon.stop()

        log, start = next((kafka.folder / "data/orders-0").glob("*.log")), 0
        with Producer(kafka.servers, linger_ms=1000, compression_type="gzip") as producer:
            for batch in ([b"lost"] * 2, [b"kept"], [b"damaged" * 99] * 3, [b"x" * 2_000_000],
                          [b"last"]):
                start = log.stat().st_size if batch[0].startswith(b"damaged") else start
                producer.send("orders", [(b"k", value) for value in batch], partition=0)
        kafka.delete_records("orders", before=12)
        with log.open("r+b") as segment:
            segment.seek(start + 61)  # The gzip stream follows the batch's header.
            segment.write(b"!")
        daemon.start()

        require_equal([one["body"]["text"] for one in received(daemon, 6)[4:]], ["kept", "last"])
        wait_for_dead_letter(daemon, "from offset 10 of partition 0 to offset 11 ")
        wait_for_dead_letter(daemon, "offset 13 of partition 0 cannot be decompressed")
        wait_for_dead_letter(daemon, "2000000 bytes", "keeps part 1 of")


@case("M31, M32: Apache Kafka: a source starts at a time, and is rewound to one", ("kafka",))
def _(daemon):
    def now() -> str:
        return datetime.now(timezone.utc).isoformat()

    with Kafka(daemon.place) as kafka:
        kafka.create("orders", 2)
        kafka.send("orders", numbered(0), partition=1)
        times = []
        for number in (1, 2, 3):
            times.append(now())
            kafka.send("orders", numbered(number), partition=0)
        start_source(daemon, kafka.servers, f'start = "{times[1]}"')
        require_equal(numbers_received(daemon, 2), [2, 3])
        wait_for_commits(kafka.servers, "orders", [3, 1])

        require_equal([rewind(daemon, to, "--quiet") for to in (now(), *times, "1h", "earliest")],
                      [f"{count}\n" for count in (0, 3, 2, 1, 4, 4)])
        rewind(daemon, times[2], "--execute")
        require_equal(numbers_received(daemon, 3), [2, 3, 3])

        kafka.grow("orders", 3)
        kafka.send("orders", numbered(4), partition=2)
        require_equal(numbers_received(daemon, 4), [2, 3, 3, 4])


def records(first, last):
    return [(b"key-%d" % (n % 100), b'{"n": %d}' % n) for n in range(first, last)]


def require_each_keys_order(daemon, count):
    """Each job has published its record's number under the record's key."""
    numbers, page = collections.defaultdict(list), ""
    while found := daemon.get(f"/v1/messages?type=in.done&limit=1000{page}")["messages"]:
        for one in found:
            body = daemon.get("/v1/messages/" + quote(one["id"], safe=""))["body"]
            numbers[one["correlation"]].append(body["n"])
        page = f"&before={found[-1]['number']}"
    for key in range(100):
        require_equal(numbers[f"key-{key}"][::-1], list(range(key, count, 100)))


@case("M28: 20000 Kafka records become jobs in each key's order, through every restart",
      ("kafka", "message"))
def _(daemon):
    def stored():
        newest = daemon.get("/v1/messages?type=in.come&limit=1")["messages"]
        return daemon.get(f"/v1/messages/{newest[0]['id']}")["body"]["n"] if newest else -1

    def wait_for_record(number):
        wait_for(f"record {number} or a later one is stored", lambda: stored() >= number, 900)

    def wait_for_jobs(count):
        wait_for(f"{count} jobs have succeeded", lambda: daemon.get(
            "/v1/jobs:count?name=work")["states"]["succeeded"] >= count, 900, interval=3)

    with Kafka(daemon.place) as kafka:
        kafka.create("orders", 2)
        start_with(daemon, "kafka", f"kafka://{kafka.servers}", "orders")
        daemon.stepctl("apply", "-", given=json.dumps([
            {"kind": "workflow", "name": "work", "steps": [step(
                "it", "message.publish", {"type": "in.done", "body": {"$ref": "/args/body"}})]},
            {"kind": "subscription", "name": "work", "type": "in.come",
             "job": {"workflow": "work"}}]))

        kafka.send("orders", records(0, 5000))
        wait_for_record(1)
        require_equal(daemon.stop(), 0)
        # Half of the keys move to the new partitions, while the old ones have a backlog.
        kafka.send("orders", records(5000, 8000))
        kafka.grow("orders", 4)
        kafka.send("orders", records(8000, 14000))
        daemon.start()
        wait_for_record(5000)
        daemon.kill()
        daemon.start()
        wait_for_record(8000)
        kafka.__exit__()
        wait_for_source_error(daemon, "cannot_receive")
        kafka.__enter__()
        kafka.send("orders", records(14000, 18000))
        wait_for_jobs(18000)
        # A fifth partition also moves keys between the old ones, so it is added without a backlog.
        kafka.grow("orders", 5)
        kafka.send("orders", records(18000, 20000))
        wait_for_jobs(20000)

    require_each_keys_order(daemon, 20000)
    require_equal(daemon.get("/v1/jobs:count?name=work")["total"], 20000)
    require_equal(daemon.get("/v1/status")["dead_letters"], 0)


if __name__ == "__main__":
    sys.exit(main())
