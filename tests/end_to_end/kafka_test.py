#!/usr/bin/env python3
"""Kafka as a source and as `kafka.publish`, against librdkafka's mock cluster."""

import json
import sys
import time

sys.dont_write_bytecode = True
from broker_servers import (publish, received, require_outcome, start_with,  # noqa: E402
                            wait_for_retry)
from case import (case, main, require, require_in, require_in_time, shown, submit,  # noqa: E402
                  wait_for)
from kafka_servers import MockCluster, commit, wait_for_commits  # noqa: E402

PRODUCE, OFFSET_COMMIT = 0, 8
UNKNOWN_TOPIC, TOO_LARGE, UNKNOWN_MEMBER = 3, 10, 25


def require_equal(found, expected):
    require(found == expected, f"{found!r:.2000} is not {expected!r:.2000}")


def wait_for_source_error(daemon, *texts):
    def errors():
        jobs = daemon.get("/v1/jobs?name=inbox")["jobs"]
        return json.dumps([shown(daemon, job["id"]) for job in jobs])

    wait_for(f"a source reports {texts}", lambda: all(text in errors() for text in texts))


def wait_for_dead_letter(daemon, *texts):
    wait_for(f"a dead letter says {texts}", lambda: any(
        all(text in json.dumps(letter) for text in texts)
        for letter in daemon.get("/v1/dead-letters")["letters"]))


@case("M28: Kafka records arrive once, with their keys, headers and tombstones", ("kafka",))
def _(daemon):
    with MockCluster(orders=2) as kafka:
        kafka.send("orders", [
            (b"order-7", b'{"n": 1}', (b"tag", b"a"), (b"tag", b"\xff"), (b"none", None)),
            (b"order-7", None), (b"order-7", b""), (b"\0\0\0\7", b"\xff\1"),
            (b"large", b"x" * 1_100_000), (None, b"last")], partition=1)
        # The first address refuses connections.
        kafka.mock("broker_set_down", 1)
        for partition in (0, 1):
            kafka.mock("partition_set_leader", "orders", partition, 2 + partition)
        kafka.mock("coordinator_set", "group", "stepd", 2)
        start_with(daemon, "kafka", f"kafka://{kafka.servers}", "orders")

        found = received(daemon, 5)
        require_equal([one["body"] for one in found],
                      [{"n": 1}, {}, {"text": ""}, {"base64": "/wE="}, {"text": "last"}])
        require_equal([one["correlation"] for one in found[:4]],
                      [*["order-7"] * 3, "base64:AAAABw=="])
        require_equal([one["headers"]["tombstone"] for one in found[:3]], [False, True, False])
        require_equal({**found[0]["headers"], "timestamp": 0}, {
            "topic": "orders", "partition": 1, "offset": 0, "timestamp": 0, "key": "order-7",
            "tombstone": False, "fields": {"tag": ["a", {"base64": "/w=="}], "none": None}})
        wait_for_dead_letter(daemon, "1100000 bytes", "part 3 of 3")
        require_equal(daemon.get("/v1/status")["problems"], [])
        wait_for_commits(kafka.servers, "orders", [0, 6])

        # Another group has no offsets, and so reads everything again.
        daemon.stop()
        kafka.send("orders", [(None, b"new")], partition=1)
        config = daemon.place / "stepd.toml"
        config.write_text(config.read_text().replace('client = "stepd"', 'client = "other"'))
        kafka.mock("coordinator_set", "group", "other", 2)
        daemon.start()
        require_equal(received(daemon, 6)[-1]["body"], {"text": "new"})


@case("M28: a new Kafka partition waits for the old one, and records are routed", ("kafka",))
def _(daemon):
    with MockCluster(orders=2) as kafka:
        for partition, value in enumerate((b"older", b"newer")):
            kafka.mock("partition_set_leader", "orders", partition, 1 + partition)
            kafka.send("orders", [(b"k", value, (b"type", b"Come"))], partition)
        kafka.mock("coordinator_set", "group", "stepd", 3)
        commit(kafka.servers, "orders", 0, 0)
        kafka.mock("broker_set_rtt", 1, 300)

        start_with(daemon, "kafka", f"kafka://{kafka.servers}",
                   config='receive.orders.type = "in.${headers.fields.type}"\n')

        require_equal([one["body"]["text"] for one in received(daemon, 2)], ["older", "newer"])


@case("kafka.publish partitions as Java does, and refuses what is no record", ("kafka",))
def _(daemon):
    with MockCluster(orders=7) as kafka:
        start_with(daemon, "kafka", f"kafka://{kafka.servers}", "orders")
        require_outcome(daemon, submit(daemon, ("kafka.check", {"broker": "b"})), "succeeded")
        for args in ({"key": "21", "body": {"n": 1}, "headers": {"type": "paid"}},
                     {"key": "foobar", "body": "", "headers": {"id": "mine"}}):
            require_outcome(daemon, publish(daemon, "kafka", topic="orders", **args), "succeeded")
        require_outcome(daemon, submit(daemon, ("kafka.publish", {
            "broker": "b", "topic": "orders", "key": "abc", "tombstone": True})), "succeeded")

        found = {one["correlation"]: one for one in received(daemon, 3)}
        # These are the hashes of Kafka's UtilsTest.testMurmur2.
        for key, murmur2 in (("21", -973932308), ("foobar", -790332482), ("abc", 479470107)):
            require_equal(found[key]["headers"]["partition"], (murmur2 & 0x7fffffff) % 7)
            require_equal(found[key]["headers"]["tombstone"], key == "abc")
        require_equal((found["21"]["body"], sorted(found["21"]["headers"]["fields"])),
                      ({"n": 1}, ["id", "type"]))
        require_equal(found["foobar"]["headers"]["fields"], {"id": "mine"})

        for args, text in (({"topic": "a b"}, "no Kafka topic"),
                           ({"topic": "orders", "key": "a", "tombstone": True}, "no body")):
            require_outcome(daemon, publish(daemon, "kafka", **args), "failed", "bad_record", text)
        require_outcome(daemon, submit(daemon, ("kafka.publish", {"broker": "b", "topic": "a"})),
                        "failed", "has no body")
        kafka.mock("push_request_errors", PRODUCE, 1, TOO_LARGE)
        require_outcome(daemon, publish(daemon, "kafka", topic="orders"), "failed",
                        "message_refused", "too large")


@case("a missing Kafka topic and a group that is in use are reported by name", ("kafka",))
def _(daemon):
    with MockCluster(orders=1) as kafka:
        kafka.mock("topic_set_error", "orders", UNKNOWN_TOPIC)
        start_with(daemon, "kafka", f"kafka://{kafka.servers}", "orders")
        job = publish(daemon, "kafka", topic="orders")
        wait_for_retry(daemon, job, "no_destination", "topic orders")
        wait_for_source_error(daemon, "the topic orders does not exist")

        kafka.mock("push_request_errors", OFFSET_COMMIT, 1, UNKNOWN_MEMBER)
        kafka.mock("topic_set_error", "orders", 0)

        wait_for_source_error(daemon, "other consumers use the group stepd")
        require_outcome(daemon, job, "succeeded")
        received(daemon, 1)


@case("retries for a missing Kafka topic do not delay a publish to another topic", ("kafka",))
def _(daemon):
    with MockCluster(orders=1, absent=1) as kafka:
        kafka.mock("topic_set_error", "absent", UNKNOWN_TOPIC)
        start_with(daemon, "kafka", f"kafka://{kafka.servers}")
        jobs = [publish(daemon, "kafka", topic="absent") for _ in range(12)]
        for job in jobs:
            wait_for_retry(daemon, job, "no_destination", "topic absent")

        began = time.monotonic()
        require_outcome(daemon, publish(daemon, "kafka", topic="orders"), "succeeded")
        require_in_time(time.monotonic() - began < 4, "the publish has waited for the retries")

        kafka.mock("topic_set_error", "absent", 0)
        for job in jobs:
            require_outcome(daemon, job, "succeeded")


@case("M25: a stop during a Kafka outage ends the source's call in time", ("kafka",))
def _(daemon):
    def stop_in_time():
        began = time.monotonic()
        require_equal(daemon.stop(), 0)
        require_in_time(time.monotonic() - began < 4.8, daemon.last_words())

    with MockCluster(orders=1) as kafka:
        kafka.mock("partition_set_leader", "orders", 0, 1)
        kafka.mock("coordinator_set", "group", "stepd", 3)
        start_with(daemon, "kafka", f"kafka://{kafka.servers}", "orders")
        wait_for_commits(kafka.servers, "orders", [0])
        kafka.mock("broker_set_down", 3)
        kafka.send("orders", [(None, b"first")])
        received(daemon, 1)
        stop_in_time()  # The commit gets no answer.

        daemon.start()
        wait_for("the source is called",
                 lambda: daemon.get("/v1/jobs?name=inbox")["jobs"][0]["state"] == "running")
        stop_in_time()  # The committed offsets cannot be read.


@case("a Kafka tombstone is routed only if the route tests for its missing field", ("kafka",))
def _(daemon):
    with MockCluster(plain=1, tested=1) as kafka:
        for topic in ("plain", "tested"):
            kafka.send(topic, [(b"k", None)])

        start_with(daemon, "kafka", f"kafka://{kafka.servers}", config="""
            receive.plain = {type = "in.${'come'}", id = "${body.id}"}
            receive.tested = {type = "in.${'come'}", id = "${has(body.id) ? body.id : ''}"}""")

        wait_for_dead_letter(daemon, "not_routed", "plain")
        require_equal(received(daemon, 1)[0]["headers"]["topic"], "tested")


@case("M28, O5: Kafka records that retention has deleted are a problem, and the rest arrives",
      ("kafka",))
def _(daemon):
    with MockCluster(orders=1) as kafka:
        kafka.send("orders", [(None, b"first")])
        start_with(daemon, "kafka", f"kafka://{kafka.servers}", "orders")
        received(daemon, 1)
        daemon.stop()
        # The mock deletes all records of a partition that exceeds 5 MiB.
        kafka.send("orders", [(None, b"x" * 4_000_000), (None, b"x" * 2_000_000), (None, b"last")])

        daemon.start()

        require_equal(received(daemon, 2)[1]["body"], {"text": "last"})
        wait_for_dead_letter(daemon, "from orders of the broker b are lost",
                             "from offset 1 of partition 0 to offset 2 ", "records_lost")
        require(any("warn" in line.lower() and "messages are lost" in line
                    for line in daemon.log.read_text().splitlines()), daemon.last_words())
        require_equal([(one["kind"], one["values"]["source"])
                       for one in daemon.get("/v1/status")["problems"]],
                      [("records_lost", '"orders"')])
        require_in("records_lost", [one["code"] for one in daemon.get("/v1/doctor")["findings"]])

        daemon.stepctl("message", "discard", daemon.stepctl(
            "message", "dead", "--error", "records_lost", "--quiet").stdout.strip())
        require_equal(daemon.get("/v1/status")["problems"], [])


@case("a wrong Kafka address is refused with its reason", ("kafka",))
def _(daemon):
    for url, text in (("localhost:1", "does not begin with kafka://"),
                      ("kafka://localhost:1,localhost:x", "no port"),
                      ("kafka://app:sec,ret@localhost:1", "password_file"),
                      ("kafka://localhost:1?ssl_ca=/a", "needs kafkas://"),
                      ("kafka://app@localhost:1?sasl=GSSAPI", "known are PLAIN")):
        start_with(daemon, "kafka", url)
        require_in(text, daemon.log.read_text())
        daemon.kill()


if __name__ == "__main__":
    sys.exit(main())
