"""The Python application of the shared scenarios; see applications.py."""

import dataclasses
import json
import os
import signal
import sys
from datetime import datetime, timedelta
from typing import Any

import stepd


class Declined(Exception):
    """The application's own failure."""


def with_references(fields: dict[str, Any]) -> Any:
    """Makes the call that `made` of applications.py stands for."""
    name = next(iter(fields), "")
    return getattr(stepd, name[:-2])(*fields[name]) if name.endswith("()") else fields


def pause_at(point, command):
    if command.get("pause") == point:
        print('{"paused": true}', flush=True)
        sys.stdin.readline()


class DbApi:
    def __init__(self, connection):
        self.connection = connection

    def begin(self):
        self.connection.cursor().execute("BEGIN")

    def insert(self, connection, cart):
        connection.cursor().execute(f"INSERT INTO orders VALUES ('{cart}')")

    def end(self, commit):
        self.connection.cursor().execute("COMMIT" if commit else "ROLLBACK")


class Implicit(DbApi):
    """A connection in the driver's default mode, in which a statement begins a transaction."""

    def begin(self):
        pass

    def end(self, commit):
        self.connection.commit() if commit else self.connection.rollback()


class Core:
    def __init__(self, engine):
        self.connection = engine.connect()

    def begin(self):
        self.connection.begin()

    def insert(self, connection, cart):
        connection.exec_driver_sql(f"INSERT INTO orders VALUES ('{cart}')")

    def end(self, commit):
        transaction = self.connection.get_transaction()
        if transaction:
            transaction.commit() if commit else transaction.rollback()


class Orm(Implicit):
    def __init__(self, engine):
        from sqlalchemy import Column, String, orm

        class Order(orm.declarative_base()):
            __tablename__ = "orders"
            cart = Column(String, primary_key=True)

        self.order = Order
        self.connection = orm.Session(engine)

    def insert(self, session, cart):
        session.add(self.order(cart=cart))


class Mongo:
    def __init__(self, url):
        import pymongo
        client = pymongo.MongoClient(url)
        self.connection = self.session, self.db = client.start_session(), client.get_database()

    def begin(self, w="majority"):
        import pymongo
        self.session.start_transaction(write_concern=pymongo.WriteConcern(w))

    def insert(self, session, cart):
        self.db.orders.insert_one({"cart": cart}, session=self.session)

    def end(self, commit):
        if self.session.in_transaction:
            self.session.commit_transaction() if commit else self.session.abort_transaction()


def connect(driver, url, autocommit):
    if driver == "sqlite3":
        import sqlite3
        return sqlite3.connect(url, timeout=60, isolation_level=None if autocommit else "")
    if driver == "pymysql":
        from urllib.parse import urlsplit
        parts = urlsplit(url)
        # The test's relay looks for COMMIT, which TLS would hide.
        return __import__(driver).connect(
            host=parts.hostname, port=parts.port, user=parts.username, password=parts.password,
            database=parts.path[1:], autocommit=autocommit, ssl_disabled=True)
    connection = __import__(driver).connect(url)
    connection.autocommit = autocommit
    return connection


def open_shop(driver, url, autocommit):
    if driver == "pymongo":
        return Mongo(url)
    if not driver.startswith("sqlalchemy"):
        return (DbApi if autocommit else Implicit)(connect(driver, url, autocommit))
    import sqlalchemy
    options = {"isolation_level": "AUTOCOMMIT"} if autocommit else {}
    if "://" not in url:
        url, options["connect_args"] = "sqlite:///" + url, {"timeout": 60}
    url = url.replace("mysql:", "mysql+pymysql:").replace("postgresql:", "postgresql+psycopg2:")
    return (Orm if driver.endswith("orm") else Core)(sqlalchemy.create_engine(url, **options))


class Application:
    def fork(self, c):
        """A child takes over and replies with its id. After each SIGKILL, a new child does so."""
        __import__(c["module"])
        while child := os.fork():
            status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
            if status != -signal.SIGKILL:
                sys.exit(status)
        return os.getpid()

    def connect(self, c):
        self.client = stepd.Client(c.get("server"), timeout=c.get("timeout_ms", 60_000) / 1000,
                                   tenant=c.get("tenant"), token_file=c.get("token_file"),
                                   ca_file=c.get("ca_file"), defaults=c.get("defaults"))

    def open(self, c):
        self.shop = open_shop(c["driver"], c["url"], c.get("autocommit", False))
        if "sql" in c:
            self.shop.connection.execute(c["sql"])

    def run(self, c):
        job = self.client.run(c["job"], timeout=c.get("timeout_ms", 120_000) / 1000)
        return {"id": job.id, "state": job.state, "succeeded": job.succeeded, "output": job.output}

    def submit(self, c):
        return dataclasses.asdict(self.client.submit(c["job"]))

    def schedule_job(self, c: dict[str, Any]) -> None:
        self.client.schedule(c["name"], "0 0 1 1 *", c["job"])

    def job(self, c):
        return self.client.job(c["id"])

    def wait(self, c):
        return self.client.wait(c["id"], timeout=c["timeout_ms"] / 1000)

    def follow(self, c):
        rows = []
        for update in self.client.follow(c["id"]):
            if update.kind == "journal":
                rows.append(update.data["row"])
                if len(rows) == 1:
                    pause_at("row", c)
        return {"rows": rows, "state": update.data["state"]}

    def search(self, c):
        times = {name: datetime.fromisoformat(text) for name, text in c.get("times", {}).items()}
        times |= {name: timedelta(days=days) for name, days in c.get("days_ago", {}).items()}
        return [job["id"] for job in self.client.search(**c["filter"], **times)]

    def event(self, c):
        return self.client.send_event(c["key"], c["data"], id=c["id"])

    def send(self, c):
        return self.client.send(c["function"], c["instance"], c["key"], c["data"], id=c.get("id"))

    def reply(self, c):
        return self.client.reply(c["id"], wait=c.get("timeout_ms", 60_000) / 1000)

    def instance(self, c):
        return self.client.instance(c["function"], c["instance"])

    def publish(self, c):
        return self.client.publish(c["type"], c["body"], id=c["id"])

    def act(self, c):
        starts = {"delay": timedelta(hours=2), "run_at": datetime.fromtimestamp(1e9)}
        if c["verb"] in starts:
            return self.client.reschedule(c["id"], **{c["verb"]: starts[c["verb"]]})["id"]
        if c["verb"] == "rerun_again":
            return self.client.rerun(c["id"], again=True)["job"]
        if c["verb"] == "rerun_failed":
            return self.client.rerun(c["id"], failed=True, repeat_cleanups=True)["job"]
        more = {"skip": ["it"], "abandon": ["it"], "resolve": ["it", "done"], "priority": [7]}
        verb = getattr(self.client, c["verb"].replace("priority", "set_priority"))
        return verb(c["id"], *more.get(c["verb"], []), reason="test").get("job", c["id"])

    def delete(self, c):
        self.client.delete(c["id"])

    def insert_order(self, connection, c):
        pause_at("row", c)
        self.shop.insert(connection, c["cart"])
        pause_at("order", c)
        if c.get("then") in ("commit", "commit and fail"):
            self.shop.end(commit=True)
            pause_at("own commit", c)
        if c.get("then") in ("fail", "commit and fail"):
            raise Declined
        return c["output"]

    def simple(self, c):
        return dataclasses.asdict(self.client.transaction(
            self.shop.connection, c["name"], c["job"], lambda it: self.insert_order(it, c)))

    def in_transaction(self, c, write):
        if c.get("begin", True):
            self.shop.begin(*c.get("w", []))
        try:
            write(self.shop.connection)
        except Exception:
            if c.get("begin", True):
                self.shop.end(commit=False)
            raise
        pause_at("written", c)
        self.shop.end(commit="lost" not in c)
        pause_at("committed", c)

    def manual(self, c):
        def write(connection):
            if c.get("row_first"):
                start.write_row(connection)
                start.write_output(connection, self.insert_order(connection, c))
            else:
                start.write_row(connection, c["output"])
                self.insert_order(connection, c)

        start = self.client.prepare(c["name"], c["job"])
        if start.committed:
            return {"job": start.id, "repeated": True}
        pause_at("prepared", c)
        self.in_transaction(c, write)
        return {"job": start.id, "repeated": False, "confirmed": start.submit()}

    def outbox(self, c):
        def write(connection):
            outbox = stepd.Outbox(connection)
            outbox.submit(c["job"])
            outbox.publish("shop.ordered", c["output"], correlation=c["cart"])
            self.insert_order(connection, c)

        self.in_transaction(c, write)

    def misshapen(self, c):
        session, db = self.shop.connection
        given = {"alone": session, "swapped": (db, session), "named": (session, db.name),
                 "list": [session, db]}[c["shape"]]
        self.client.transaction(given, "shop", {}, lambda _: None)

    def nested(self, c):
        self.in_transaction(c, lambda it: (stepd.Outbox(it).publish("shop.never"), self.simple(c)))


application = Application()
while line := sys.stdin.readline():
    command = json.loads(line, object_hook=with_references)
    try:
        reply = {"result": getattr(application, command["do"])(command)}
    except (stepd.Error, Declined) as error:
        reply = {"error": type(error).__name__, "message": str(error),
                 **{name: getattr(error, name, "") for name in ("code", "job", "key")}}
    print(json.dumps(reply), flush=True)
