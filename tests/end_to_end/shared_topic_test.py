#!/usr/bin/env python3
"""The options of a source on a shared topic, rewinds and stalls, against librdkafka's mock."""

import base64
import json
import sys

sys.dont_write_bytecode = True
from broker_servers import (IN_COME, RETRY, publish, received, require_outcome,  # noqa: E402
                            start_with, wait_for_retry)
from case import (case, main, require, require_in, run_stepd, shown, step, submit,  # noqa: E402
                  wait_for)
from kafka_servers import MockCluster, commit, wait_for_commits  # noqa: E402
from kafka_test import (PRODUCE, UNKNOWN_TOPIC, require_equal, wait_for_dead_letter,  # noqa: E402
                        wait_for_source_error)
from postgres import Cluster  # noqa: E402


def start_source(daemon, servers: str, options: str) -> None:
    start_with(daemon, "kafka", f"kafka://{servers}",
               config=f"receive.orders = {{{IN_COME}, {options}}}\n")


def numbered(*numbers: int) -> list:
    return [(b"k", b'{"n": %d}' % number) for number in numbers]


def numbers_received(daemon, count: int) -> list:
    return [one["body"]["n"] for one in received(daemon, count)]


def rewind(daemon, to: str, *flags: str) -> str:
    return daemon.stepctl("broker", "rewind", "b", "--source", "orders", "--to", to, *flags).stdout


def dead_letters(daemon, error: str) -> list:
    return daemon.get(f"/v1/dead-letters?error={error}")["letters"]


@case("M30: a source ignores records by a condition, but not if that fails", ("kafka",))
def _(daemon):
    with MockCluster(orders=1, tagged=1) as kafka:
        kafka.send("orders", [*numbered(1, 2, 3, 4), (b"k", b"{}")])
        kafka.send("tagged", [(b"other", b"\xff"), (b"other", b"x" * 1_100_000), (b"ours", b"?")])
        start_with(daemon, "kafka", f"kafka://{kafka.servers}", config=f"""
            receive.orders = {{{IN_COME}, if = "body.n % 2 == 0"}}
            receive.tagged = {{{IN_COME}, if = "headers.key == 'ours'", format = "json"}}""")

        require_equal(numbers_received(daemon, 2), [2, 4])
        wait_for_commits(kafka.servers, "orders", [5])
        wait_for_commits(kafka.servers, "tagged", [3])
        wait_for_dead_letter(daemon, "not_routed", "its if cannot be evaluated")
        wait_for_dead_letter(daemon, "from tagged of the broker b is not JSON")
        require_equal(len(daemon.get("/v1/messages?type=kafka.unreadable")["messages"]), 2)
        require_in([f'stepd_source_messages_ignored_total{{broker="b",source="{name}"}} 2\n'
                    for name in ("orders", "tagged")], daemon.ask("GET", "/metrics")[1])

        daemon.stop()
        start_source(daemon, kafka.servers, 'if = "has(body.n) && body.n % 2 == 0"')
        daemon.stepctl("message", "replay-all", "--error", "not_routed", "--expect", "1")
        wait_for("the replay has ended", lambda: not daemon.get(
            "/v1/jobs:count?name=kafka.unreadable")["states"].get("running"))
        require_equal((dead_letters(daemon, "not_routed"), numbers_received(daemon, 2)),
                      ([], [2, 4]))


@case("M31: only a source's first read starts at the end", ("kafka",))
def _(daemon):
    with MockCluster(orders=2, grown=2) as kafka:
        kafka.send("orders", numbered(1, 2), partition=0)
        kafka.send("grown", numbered(7), partition=1)
        commit(kafka.servers, "grown", 0, 0)
        start_with(daemon, "kafka", f"kafka://{kafka.servers}", config=f"""
            receive.orders = {{{IN_COME}, start = "latest"}}
            receive.grown = {{{IN_COME}, start = "latest"}}""")
        wait_for_commits(kafka.servers, "orders", [2, 0])
        require_equal(numbers_received(daemon, 1), [7])

        daemon.stop()
        kafka.send("orders", numbered(3), partition=1)
        daemon.start()

        require_equal(numbers_received(daemon, 2), [7, 3])


@case("M31 M36: a source that starts at the end reads a later topic whole", ("kafka",))
def _(daemon):
    with MockCluster(orders=1) as kafka:
        kafka.send("orders", numbered(1, 2))
        kafka.mock("topic_set_error", "orders", UNKNOWN_TOPIC)
        start_source(daemon, kafka.servers, 'start = "latest"')
        wait_for_source_error(daemon, "the topic orders does not exist")
        daemon.kill()
        kafka.mock("topic_set_error", "orders", 0)
        daemon.start()

        require_equal(numbers_received(daemon, 2), [1, 2])


@case("M30, O5: a source waits for its subscription, and the status says so", ("kafka", "wait"))
def _(daemon):
    def problems() -> list:
        return [one["kind"] for one in daemon.get("/v1/status")["problems"]]

    def subscribe() -> None:
        daemon.stepctl("apply", "-", given=json.dumps([
            {"kind": "workflow", "name": "take", "steps": [{"id": "it", "output": 1}]},
            {"kind": "subscription", "name": "take", "type": "in.come",
             "job": {"workflow": "take"}}]))

    def suspensions() -> int:
        job = daemon.get("/v1/jobs?name=inbox")["jobs"][0]["id"]
        return json.dumps(daemon.get(f"/v1/jobs/{job}/journal")).count("call_ended")

    def require_wait(records: list, stored: int) -> None:
        before = suspensions()
        kafka.send("orders", records)
        wait_for("the source's call has ended", lambda: suspensions() > before)
        require_equal((problems(), len(received(daemon, stored))), (["source_waits"], stored))

    with MockCluster(orders=1) as kafka:
        kafka.send("orders", numbered(0))
        start_with(daemon, "kafka", f"kafka://{kafka.servers}",
                   config='receive.orders = {type = "in.come", start = "latest"}\n')
        wait_for_commits(kafka.servers, "orders", [1])
        require_wait(numbered(1), stored=0)
        require_in("until something subscribes to in.come", daemon.stepctl("status").stdout)

        subscribe()
        wait_for_commits(kafka.servers, "orders", [2])
        require_equal(problems(), [])

        daemon.stepctl("subscription", "delete", "in.come", "take")
        require_wait(numbered(2), stored=1)
        subscribe()
        require_equal(numbers_received(daemon, 2), [1, 2])
        require_equal(daemon.get("/v1/status")["dead_letters"], 0)


@case("M32: a rewind counts its records, and runs them again once", ("kafka",))
def _(daemon):
    with MockCluster(orders=1) as kafka:
        kafka.send("orders", numbered(1, 2, 2))
        start_source(daemon, kafka.servers, 'id = "${body.n}"')
        wait_for_commits(kafka.servers, "orders", [3])

        require_in("3 records of orders would run again", rewind(daemon, "earliest"))
        received(daemon, 2)
        for _ in range(2):
            require_in("3 records of orders will run again",
                       rewind(daemon, "earliest", "--execute", "--request-id", "once"))
        kafka.send("orders", numbered(2, 3))
        require_equal(numbers_received(daemon, 5), [1, 2, 1, 2, 3])
        require_equal(["rewind" in one["headers"] for one in received(daemon, 5)],
                      [False, False, True, True, False])

        # A paused source can be rewound too, and the rewind outlasts a crash.
        job = daemon.get("/v1/jobs?name=inbox")["jobs"][0]["id"]
        daemon.stepctl("job", "pause", job)
        require_equal(rewind(daemon, "earliest", "--execute", "--quiet"), "5\n")
        daemon.kill()
        daemon.start()
        daemon.stepctl("job", "resume", job)
        require_equal(numbers_received(daemon, 8)[5:], [1, 2, 3])
        require("set back" not in daemon.log.read_text(), daemon.last_words())

        for flags, text in ((("--source", "other", "--to", "1h"), "has no source"),
                            (("--source", "orders", "--to", "soon"), "not earliest")):
            require_in(text, daemon.stepctl("broker", "rewind", "b", *flags, check=False).stderr)


@case("M32, N8: any host can rewind the source that the oldest one reads", ("kafka",))
def _(daemon):
    with MockCluster(orders=1) as kafka, Cluster(daemon) as cluster:
        kafka.send("orders", numbered(1, 2))
        for _ in range(2):
            cluster.add(config=f"""[broker.b]
                driver = "kafka"
                url = "kafka://{kafka.servers}"
                client = "stepd"
                receive.orders = {{{IN_COME}}}\n""")
        _, second = cluster.start()
        wait_for_commits(kafka.servers, "orders", [2])

        require_equal(rewind(second, "earliest", "--execute", "--quiet"), "2\n")

        require_equal(numbers_received(second, 4), [1, 2, 1, 2])


@case("M32: offsets that another program sets back are reported", ("kafka",))
def _(daemon):
    with MockCluster(orders=1) as kafka:
        kafka.send("orders", numbered(1, 2))
        start_with(daemon, "kafka", f"kafka://{kafka.servers}", "orders")
        wait_for_commits(kafka.servers, "orders", [2])
        daemon.stop()

        commit(kafka.servers, "orders", 0, 0)
        daemon.start()

        wait_for_commits(kafka.servers, "orders", [2])
        wait_for("it is logged", lambda: "use stepctl broker rewind" in daemon.log.read_text())
        received(daemon, 2)


@case("M21: dead letters are discarded in bulk, if their number is as expected", ("kafka",))
def _(daemon):
    def discard(*flags: str):
        return daemon.stepctl("message", "discard-all", "--type", "in.a", *flags, check=False)

    with MockCluster(orders=1) as kafka:
        kafka.send("orders", [(key, b"{}") for key in [b"a"] * 300 + [b"b"]])
        start_with(daemon, "kafka", f"kafka://{kafka.servers}",
                   config='receive.orders.type = "in.${correlation}"\n')
        wait_for_commits(kafka.servers, "orders", [301])

        require_in("found 300 dead letters; to discard, add --expect 300", discard().stdout)
        require_in("nothing was discarded", discard("--expect", "299").stderr)
        require_in("discarded 300 of 300", discard("--expect", "300").stdout)
        require_equal([one["type"] for one in daemon.get("/v1/dead-letters")["letters"]], ["in.b"])


@case("M29: a source's format decides the body, and a publish can send bytes", ("kafka",))
def _(daemon):
    frame = b"\0\0\1\x86\xa1"
    taken = {"json": [(b'{"a": 1}', {"a": 1}), (b" [1]", {"value": [1]}), (None, {})],
             "text": [(b'{"a": 1}', {"text": '{"a": 1}'})],
             "bytes": [(b"abc", {"base64": "YWJj"}), (b"", {"base64": ""})],
             "confluent": [(frame + b'{"a": 1}', {"a": 1}), (frame + b"abc", {"base64": "YWJj"}),
                           (frame + b"[1]", {"value": [1]}), (frame + b"7", {"base64": "Nw=="})],
             "confluent_protobuf": [(frame + b"\0abc", {"base64": "YWJj"}),
                                    (frame + b"\4\2\x80\1abc", {"base64": "YWJj"})]}
    refused = {"json": b'1, "a": 2', "text": b"\xff", "confluent": b'{"a": 1}',
               "confluent_protobuf": frame + b"\4\2"}
    with MockCluster(**dict.fromkeys(taken, 1)) as kafka:
        start_with(daemon, "kafka", f"kafka://{kafka.servers}", config="".join(
            f'receive.{name} = {{{IN_COME}, format = "{name}"}}\n' for name in taken))
        for name, records in taken.items():
            kafka.send(name, [(b"k", refused[name])] if name in refused else [])
            for value, _ in records:
                args = {"tombstone": True} if value is None else {
                    "body": base64.b64encode(value).decode(), "body_encoding": "base64"}
                require_outcome(daemon, submit(daemon, ("kafka.publish", {
                    "broker": "b", "topic": name, "key": 7, **args})), "succeeded")
        kafka.send("confluent", [(b"7", b'{"a": 2}', (b"__value_schema_id", b"\1" * 17))])
        taken["confluent"].append((None, {"a": 2}))

        found = received(daemon, 13)
        for name, records in taken.items():
            require_equal([one["body"] for one in found if one["headers"]["topic"] == name],
                          [body for _, body in records])
        require_equal({one["correlation"] for one in found}, {"7"})
        require_equal({one["headers"].get("schema_id") for one in found}, {None, 100_001})
        require_equal([one["headers"]["message_indexes"] for one in found
                       if one["headers"]["topic"] == "confluent_protobuf"], [[0], [1, 64]])
        for text in ("is not JSON", "is not UTF-8 text", "is not in Confluent's framing"):
            wait_for_dead_letter(daemon, text)
        for body in ("not base64", 1234):
            job = publish(daemon, "kafka", topic="bytes", body=body, body_encoding="base64")
            require_outcome(daemon, job, "failed", "bad_body")


@case("M33: a retry awaits the record that a stalled broker already has", ("kafka",))
def _(daemon):
    def send(number: int, pause: str) -> dict:
        args = {"broker": "b", "topic": "orders", "body": {"n": number}}
        job = submit(daemon, {"steps": [step("it", "kafka.publish", args, timeout="500ms",
                                             retry={**RETRY, "initial": pause, "max": pause})]})
        require_outcome(daemon, job, "succeeded")
        return daemon.get(f"/v1/jobs/{job}")["steps"][0]

    with MockCluster(orders=1) as kafka:
        kafka.mock("partition_set_leader", "orders", 0, 1)
        start_with(daemon, "kafka", f"kafka://{kafka.servers}")
        send(1, "10ms")

        # The first confirmation comes during a retry, and the second one between two attempts.
        for number, pause in ((2, "10ms"), (3, "2s")):
            kafka.mock("broker_push_request_error_rtts", 1, PRODUCE, 1, 0, 2200)
            require(send(number, pause)["attempts"] > 1, "the step was not retried")
        send(4, "10ms")

        daemon.stop()
        start_with(daemon, "kafka", f"kafka://{kafka.servers}", "orders")
        require_equal(numbers_received(daemon, 4), [1, 2, 3, 4])


@case("M33: a record in flight outlasts the loss of all connections", ("kafka",))
def _(daemon):
    def send(number: int) -> str:
        return submit(daemon, {"steps": [step("it", "kafka.publish", {
            "broker": "b", "topic": "orders", "body": {"n": number}}, retry=RETRY, timeout="1s")]})

    with MockCluster(orders=1) as kafka:
        kafka.mock("partition_set_leader", "orders", 0, 1)
        start_with(daemon, "kafka", f"kafka://{kafka.servers}")
        require_outcome(daemon, send(1), "succeeded")
        kafka.mock("broker_set_down", 1)
        jobs = [send(2)]
        wait_for_retry(daemon, jobs[0], "not_confirmed")
        for broker in (2, 3):
            kafka.mock("broker_set_down", broker)
        jobs.append(send(3))
        wait_for("it is retried", lambda: shown(daemon, jobs[1])["steps"][0]["attempts"] > 1)

        for broker in (1, 2, 3):
            kafka.mock("broker_set_up", broker)
        for job in jobs:
            require_outcome(daemon, job, "succeeded")

        daemon.stop()
        start_with(daemon, "kafka", f"kafka://{kafka.servers}", "orders")
        require_equal(numbers_received(daemon, 3), [1, 2, 3])


@case("a source's wrong option is refused with its remedy, and right ones are printed", ())
def _(daemon):
    def run(driver: str, table: str):
        (daemon.place / "stepd.toml").write_text(
            f'[broker.b]\ndriver = "{driver}"\nurl = "x://y"\nreceive.orders = {{{table}}}\n')
        return run_stepd(daemon, "--check-config")

    for driver, table, text in (
            ("kafka", 'type = "a.b", if = "args.n"', "see only body"),
            ("kafka", 'type = "a.b", if = ""', "orders.if"),
            ("kafka", 'type = "a.b", format = "avro"', '"confluent"'),
            ("kafka", 'type = "a.b", start = "2h"', '"latest"'),
            ("nats", 'type = "a.b", start = "latest"', "only for Kafka"),
            ("kafka", 'type = "a.${body.b}", wait_for_subscription = true', "fixed type")):
        require_in(text, run(driver, table).stderr)
    printed = run("kafka", 'type = "a.b", start = 2030-12-31T08:00:00+01:00')
    require_in("2030-12-31T08:00:00+01:00", printed.stdout)


if __name__ == "__main__":
    sys.exit(main())
