#!/usr/bin/env python3
"""Sources, outboxes and subscriptions are set up in any order, and by more than one stepd."""

import base64
import contextlib
import json
import re
import sqlite3
import sys
import time

from broker_servers import Redis, free_ports, mosquitto, mqtt_send, received
from case import (Daemon, case, main, require, require_in, require_sqlite, run_stepd, step, submit,
                  wait_for, wait_for_state)
from database_servers import Mariadb, Mongodb
from mongodb_wire import Timestamp
from postgres import Postgres
from rabbitmq_server import RabbitMq
from stores import edit_store

REDIS = """
[broker.b]
driver = "redis"
url = "redis://localhost?socket=PLACE/redis/socket"
receive.in = "in.come"
"""
SHOP = '[database.shop]\ndriver = "sqlite"\nfile = "PLACE/shop.db"\n'


def configure(daemon, text):
    (daemon.place / "stepd.toml").write_text(text)


def subscribe(daemon, message_type="in.come"):
    daemon.stepctl("apply", "-", given=json.dumps({
        "kind": "subscription", "name": message_type, "type": message_type,
        "job": {"steps": [{"id": "it", "output": 1}]}}))


def wait_for_jobs(daemon, count, name="in.come"):
    wait_for(f"{count} jobs have succeeded",
             lambda: daemon.get(f"/v1/jobs:count?name={name}")["states"]["succeeded"] == count)


def problems(daemon):
    return [each["kind"] for each in daemon.get("/v1/status")["problems"]]


def wait_for_error(daemon, text):
    wait_for(f"the doctor says {text}",
             lambda: text in daemon.stepctl("doctor", check=False).stdout, interval=0.5)


def add(redis, *numbers, fields=""):
    redis.ask(given="".join(f"XADD in * {fields} body '{{\"n\": {n}}}'\n" for n in numbers))


def numbers_received(daemon, count):
    return [each["body"]["n"] for each in received(daemon, count)]


class OnSqlite(Daemon):
    store_flags = ()


@contextlib.contextmanager
def second_installation(daemon, more=""):
    """Yields a daemon with the same configuration and plugins, and a SQLite store of its own."""
    place = daemon.place / "second"
    place.mkdir(exist_ok=True)
    (place / "stepd.toml").write_text((daemon.place / "stepd.toml").read_text() + more)
    second = OnSqlite(daemon.build, place, ["--config", place / "stepd.toml"],
                      daemon.place / "plugins")
    try:
        second.start()
        yield second
    finally:
        second.kill()


@case("M30 M37: a backlog waits for its subscription and each installation gets all of it",
      ("redis",), REDIS)
def _(daemon):
    def groups():
        return {group["name"] for group in json.loads(redis.ask("XINFO", "GROUPS", "in"))}

    with Redis(daemon.place) as redis:
        add(redis, 1, 2, 3)
        daemon.start()
        own, = wait_for("it has connected", groups)
        require(re.fullmatch("stepd-[0-9a-f]{8}", own), own)
        require(problems(daemon) == ["source_waits"], problems(daemon))
        require_in(f"connected as {own}", daemon.stepctl("doctor", check=False).stdout)
        with second_installation(daemon) as second:
            for each in (daemon, second):
                subscribe(each)
            add(redis, *range(4, 11))
            for each in (daemon, second):
                wait_for_jobs(each, 10)
                require(numbers_received(each, 10) == [*range(1, 11)], "they are out of order")
                require(each.get("/v1/status")["dead_letters"] == 0, "there are dead letters")
        daemon.stop()
        require_in(f'[broker.b] client = "{own}"', run_stepd(daemon, "--downgrade").stderr)

        configure(daemon, REDIS.replace("PLACE", str(daemon.place)) + f'client = "{own}"')
        require(run_stepd(daemon, "--downgrade").returncode == 0, "the downgrade is refused")
        configure(daemon, REDIS.replace("PLACE", str(daemon.place)))
        daemon.start()
        wait_for("an upgraded store has the name of earlier releases", lambda: "stepd" in groups())


@case("M35: unheard messages are delivered with their subscription and older dead letters are not",
      ("redis",), REDIS.replace('"in.come"', '"in.${headers.fields.kind}"'))
def _(daemon):
    def dead_letters(count):
        wait_for(f"{count} are dead", lambda: daemon.get("/v1/status")["dead_letters"] == count)

    with Redis(daemon.place) as redis:
        add(redis, 0, fields="kind come")
        daemon.start()
        dead_letters(1)
        daemon.stop()
        edit_store(daemon, "UPDATE letter SET error_code = '', error_message = ''")
        daemon.start()
        subscribe(daemon, "in.known")
        for kind in ("come", "never", "come", "known"):
            add(redis, 1, fields=f"kind {kind}")
        wait_for_jobs(daemon, 1, "in.known")
        dead_letters(4)
        require_in(["and it is delivered", "then replay it"],
                   daemon.stepctl("message", "dead").stdout)

        subscribe(daemon)
        add(redis, 2, fields="kind come")

        wait_for_jobs(daemon, 3)
        dead_letters(2)


@case("M38: dead letters keep an oversized MQTT message whole", ("mqtt",))
def _(daemon):
    port, = free_ports(1)
    large, text = bytes(range(256)) * 20_000, "€" * 200_000 + '"' * 900_001
    configure(daemon, f'[broker.b]\ndriver = "mqtt"\nurl = "mqtt://127.0.0.1:{port}"\n'
                      'receive.in = "in.come"')
    with mosquitto(daemon, port) as (_, log):
        daemon.start()
        wait_for("stepd has subscribed", lambda: "SUBACK" in log())
        mqtt_send(port, "in", [large, text.encode(), b"{}"])
        received(daemon, 1)
        subscribe(daemon)
        mqtt_send(port, "in", [b"{}"])
        wait_for_jobs(daemon, 2)
    wait_for("the parts are dead", lambda: daemon.get("/v1/status")["dead_letters"] == 11)

    parts = [daemon.get(f"/v1/messages/{each['id']}")["body"]
             for each in daemon.get("/v1/messages?type=mqtt.unreadable")["messages"][::-1]]
    numbers = [(each["part"], each["parts"]) for each in parts]
    require(numbers == [(n + 1, count) for count in (7, 4) for n in range(count)], numbers)
    require(base64.b64decode("".join(each["content"] for each in parts)) == large, "bytes differ")
    require("".join(each["text"] for each in parts[7:]) == text, "the text differs")


@case("M36: a RabbitMQ stream is read whole whatever the policies and rights", ("rabbitmq",))
def _(daemon):
    def require_numbers(*numbers):
        require(numbers_received(daemon, len(numbers)) == [*numbers], "other messages have come")

    with RabbitMq(daemon.place) as rabbit:
        configure(daemon, f'[broker.b]\ndriver = "rabbitmq"\nurl = "{rabbit.url}"\n'
                          'client = "stepd"\nreceive.in = "in.come"')
        daemon.start()
        subscribe(daemon)
        wait_for_error(daemon, "the queue does not exist")
        daemon.kill()
        rabbit.create_stream("in")
        rabbit.send("in", 1, 2)
        daemon.start()
        require_numbers(1, 2)

        daemon.stop()
        require_in("will find the position of in", run_stepd(daemon, "--downgrade").stdout)
        rabbit.send("in", 3)
        daemon.start()
        require_numbers(1, 2, 3)

        # The stream has other messages at the offsets that were read, and stepd may only read it.
        daemon.kill()
        with rabbit.channel() as channel:
            channel.queue_delete("in")
        rabbit.create_stream("in", {"x-stream-max-segment-size-bytes": 2000,
                                    "x-max-length-bytes": 4000})
        rabbit.control("set_permissions", "guest", "^$", "^amq.default$", "^in$")
        rabbit.send("in", 4)
        daemon.start()
        require_numbers(1, 2, 3, 4)
        daemon.stepctl("job", "cancel", daemon.get("/v1/jobs?name=inbox")["jobs"][0]["id"])
        daemon.kill()
        rabbit.send("in", 5, 6)
        daemon.start()
        require_numbers(1, 2, 3, 4, 5, 6)
        require(problems(daemon) == [], problems(daemon))

        daemon.stop()
        rabbit.send("in", *range(7, 500))
        daemon.start()
        wait_for("the loss is a problem", lambda: problems(daemon) == ["records_lost"])
        require_in("RabbitMQ deleted the offsets 3 to", daemon.ask("GET", "/v1/dead-letters")[1])
        daemon.stop()
        require_in("cannot be saved there", run_stepd(daemon, "--downgrade").stderr)


@case("M37: a second installation leaves a RabbitMQ queue alone and gets a copy of a stream",
      ("rabbitmq",))
def _(daemon):
    with RabbitMq(daemon.place) as rabbit:
        configure(daemon, f'[broker.b]\ndriver = "rabbitmq"\nurl = "{rabbit.url}"\n'
                          'receive = {in = "in.come", log = "in.logged"}\n')
        with rabbit.channel() as channel:
            channel.queue_declare("in", durable=True)
        rabbit.send("in", 1)
        daemon.start()
        for message_type in ("in.come", "in.logged"):
            subscribe(daemon, message_type)
        wait_for_error(daemon, "the queue does not exist")
        rabbit.create_stream("log")
        rabbit.send("log", 1)
        for name in ("in.come", "in.logged"):
            wait_for_jobs(daemon, 1, name)
        daemon.stop()
        rabbit.send("in", 2)

        with second_installation(daemon) as second:
            for message_type in ("in.come", "in.logged"):
                subscribe(second, message_type)
            wait_for_error(second, "another stepd has claimed the queue")
            daemon.start()
            wait_for_jobs(daemon, 2)
            wait_for("it reads the stream", lambda: rabbit.send("log", 2) or second.get(
                "/v1/messages?type=in.logged")["messages"], interval=0.5)
            received(second, 0)
        daemon.stop()
        rabbit.send("in", 3)
        with second_installation(daemon, 'client = "helper"') as second:
            require(numbers_received(second, 1) == [3], "it has got another message")


def open_shop(daemon):
    shop = sqlite3.connect(daemon.place / "shop.db", timeout=60, isolation_level=None)
    shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
    return shop


def add_row(shop, number):
    shop.execute("INSERT INTO stepd_outbox (id, kind, type, content) "
                 "VALUES (?, 'message', 'in.come', ?)", (f"row-{number}", f'{{"n": {number}}}'))


@case("P19: an outbox is read once its table exists and only by one installation",
      ("sqlite",), SHOP)
def _(daemon):
    require_sqlite("the application's database")
    daemon.start()
    shop = open_shop(daemon)
    add_row(shop, 1)
    received(daemon, 1)
    wait_for("the row is removed",
             lambda: not shop.execute("SELECT 1 FROM stepd_outbox").fetchall())
    daemon.stop()
    require_in("[database.shop] outbox = true", run_stepd(daemon, "--downgrade").stderr)

    add_row(shop, 2)
    with second_installation(daemon) as second:
        wait_for("it reports the rows", lambda: problems(second) == ["outbox_unread"])
        require(second.get("/v1/jobs")["jobs"] == [], "the second installation has a job")
    daemon.start()
    require(numbers_received(daemon, 2) == [1, 2], "other rows have come")

    daemon.stop()
    with second_installation(daemon, "outbox = true"):
        wait_for("it has claimed the outbox", lambda: shop.execute(
            "SELECT 1 FROM stepd_once WHERE execute_key = 'outbox/2'").fetchall())
    add_row(shop, 3)
    daemon.start()
    wait_for_error(daemon, "outbox_taken")
    received(daemon, 2)


@case("P19: outboxes of each server are claimed, also after a reset of the database",
      ("postgres", "mariadb", "mongodb"))
def _(daemon):
    def create_tables(name):
        return daemon.stepctl("database", "table", name).stdout

    def row(number):
        return ("INSERT INTO stepd_outbox (id, kind, type, content) "
                f"VALUES ('row-{number}', 'message', 'in.come', '{{\"n\": {number}}}');")

    with Postgres(daemon.build) as postgres, Mariadb() as mariadb, Mongodb() as mongodb:
        servers = {"postgres": postgres, "mariadb": mariadb, "mongodb": mongodb}
        configure(daemon, "".join(
            f'[database.{name}]\ndriver = "{name}"\nurl = "{server.new_database("shop")}"\n'
            for name, server in servers.items()))
        daemon.start()
        postgres.sql(create_tables("postgres") + row(1), "shop", role="stepd")
        mariadb.sql(create_tables("mariadb") + row(2), "shop")
        mongodb.run_script("shop", create_tables("mongodb"))
        mongodb.command("shop", {"insert": "stepd_outbox", "documents": [
            {"_id": "row-3", "number": Timestamp(0, 0), "kind": "message", "type": "in.come",
             "content": '{"n": 3}'}]})
        require(sorted(numbers_received(daemon, 3)) == [1, 2, 3], "other rows have come")

        mariadb.sql("DROP TABLE stepd_once, stepd_outbox;" + create_tables("mariadb") + row(4),
                    "shop")
        require(numbers_received(daemon, 4)[-1] == 4, "another row has come")


@case("P20: the pause of an earlier day's job stops an outbox until it ends", ("sqlite", "wait"),
      SHOP + "outbox = false\n")
def _(daemon):
    def job_of(days_ago):
        key = f"outbox/sqlite/shop/{int(time.time() // 86400) - days_ago}"
        return submit(daemon, {"name": "outbox", "key": key,
                               "steps": [step("it", "wait.event", {"key": "end"})]})

    daemon.start()
    shop = open_shop(daemon)
    add_row(shop, 1)
    require_in("no_outbox", json.dumps(wait_for_state(daemon, submit(daemon, (
        "sqlite.claim", {"database": "shop", "installation": "mine"})), "failed")))
    earlier = job_of(3)
    daemon.stepctl("job", "pause", earlier)
    daemon.stop()
    configure(daemon, SHOP.replace("PLACE", str(daemon.place)) + "outbox = true")
    daemon.start()

    require_in(f"job {earlier}, which reads stepd_outbox, is paused",
               daemon.stepctl("status").stdout)
    require(len(daemon.get("/v1/jobs?name=outbox")["jobs"]) == 1, "another job reads the outbox")
    daemon.stepctl("job", "cancel", earlier)
    received(daemon, 1)

    today = daemon.get("/v1/jobs?name=outbox")["jobs"][0]["id"]
    forgotten = job_of(2)
    daemon.stepctl("job", "pause", forgotten)
    require_in("has replaced it", wait_for_state(daemon, forgotten, "cancelled")["reason"])
    overlapping = job_of(1)
    daemon.stepctl("job", "pause", today)
    require_in("is paused", wait_for_state(daemon, overlapping, "cancelled")["reason"])


if __name__ == "__main__":
    sys.exit(main())
