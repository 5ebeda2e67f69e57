"""Jobs that belong to transactions of an application, here on SQLite."""

import base64
import contextlib
import json
import sqlite3
import sys
import uuid
from pathlib import Path

from case import (SETTLED, case, children_of, main, require, require_in, shown, step, submit,
                  wait_for, wait_for_state)

CONFIG = """
[database."orders-{tenant}"]
driver = "sqlite"
file = "orders-{tenant}.db"
[database.books]
driver = "sqlite"
file = "books.db"
tenants = ["other"]
"""
MAILS = {"name": "mails", "key": "cart-1",
         "transaction": {"database": "orders-default", "check_after": "30s"},
         "steps": [step("mail", "demo.greet",
                        {"name": {"$ref": "/steps/transaction/output/who"}})]}


def prepare(daemon, job=MAILS, status=201):
    found, text = daemon.ask("POST", "/v1/jobs", json.dumps(job))
    require(found == status, f"{found}: {text}")
    return json.loads(text)


def orders_of(daemon, ready=True):
    """The application's own connection; with the table that stepd asks for."""
    orders = sqlite3.connect(daemon.place / "orders-default.db", isolation_level=None)
    orders.execute("CREATE TABLE IF NOT EXISTS orders (who TEXT)")
    if ready:
        orders.executescript(daemon.stepctl("database", "table", "orders-default").stdout)
    return orders


def write_row(orders, prepared, output=None, database="orders-default"):
    """In the transaction that is open; how many rows went in."""
    said = output and base64.b64encode(json.dumps(output).encode()).decode()
    return orders.execute(
        "INSERT INTO stepd_once SELECT ?, '', 'done', ?, ?, 0, 0 FROM stepd_once AS b"
        " WHERE b.execute_key = 'database' AND b.part = ?",
        (prepared["execute_key"], said, prepared["id"], database)).rowcount


def place_order(orders, prepared, who):
    orders.execute("BEGIN IMMEDIATE")
    orders.execute("INSERT INTO orders VALUES (?)", (who,))
    require(write_row(orders, prepared, {"who": who}) == 1, "the row did not go in")
    orders.execute("COMMIT")


@case("P2: a job starts with the transaction of its application and not without",
      ("demo", "sqlite"), CONFIG)
def both_or_neither(daemon):
    daemon.start()
    orders = orders_of(daemon)
    prepared = prepare(daemon)
    require(prepared["state"] == "prepared", prepared)
    require(prepare(daemon, status=200)["id"] == prepared["id"], "another job was made")
    place_order(orders, prepared, "Ada")
    daemon.stepctl("job", "committed", prepared["id"], "--output", '{"who":"Ada"}')
    job = wait_for_state(daemon, prepared["id"], *SETTLED)
    require(job["output"] == {"text": "hello Ada"}, job)
    require(prepare(daemon, status=200)["state"] == "succeeded", "an earlier run got through")


@case("P5: the database decides when the application dies before or after its commit",
      ("demo", "sqlite"), CONFIG)
def database_decides(daemon):
    daemon.start()
    orders = orders_of(daemon)
    prepared = prepare(daemon)
    place_order(orders, prepared, "Grace")
    daemon.kill()
    daemon.start()
    require_in("prepared", daemon.stepctl("job", "why", prepared["id"]).stdout)
    checked = daemon.stepctl("job", "check", prepared["id"], "--wait", "20s").stdout
    require("prepared" not in checked, checked)
    job = wait_for_state(daemon, prepared["id"], *SETTLED)
    require(job["output"] == {"text": "hello Grace"}, job)

    late = prepare(daemon, {**MAILS, "key": "cart-2"})
    require_in("discarded", daemon.stepctl("job", "check", late["id"], "--wait", "20s").stdout)
    orders.execute("BEGIN IMMEDIATE")
    try:
        write_row(orders, late)
        raise AssertionError("an order was taken whose job is discarded")
    except sqlite3.IntegrityError:
        orders.execute("ROLLBACK")
    refused = daemon.stepctl("job", "committed", late["id"], check=False)
    require(refused.returncode == 1, refused)
    require_in("prepare a new job", refused.stderr)
    again = prepare(daemon, {**MAILS, "key": "cart-2", "args": {"other": "content"}})
    require(again["id"] != late["id"], "the key of a discarded job is free")


@case("P7: a database without its table is asked again until it has one",
      ("demo", "sqlite"), CONFIG)
def no_answer(daemon):
    daemon.start()
    missing = daemon.stepctl("database", "test", "orders-default", check=False)
    require(missing.returncode == 1, missing)
    require_in("orders-default", missing.stderr)
    require(not (daemon.place / "orders-default.db").exists(), "a test made the file")
    prepared = prepare(daemon)
    require_in("prepared", daemon.stepctl("job", "check", prepared["id"], "--wait", "1s").stdout)
    wait_for("the job says why it is not decided", lambda: "has not reported whether" in
             daemon.stepctl("job", "why", prepared["id"]).stdout)
    orders = orders_of(daemon, ready=False)
    sql = daemon.stepctl("database", "table", "orders-default").stdout
    orders.executescript(sql)
    require_in("is ready", daemon.stepctl("database", "test", "orders-default").stdout)
    require_in("discarded", daemon.stepctl("job", "check", prepared["id"], "--wait", "20s").stdout)


@case("P13: a job names the databases of its tenant alone",
      ("demo", "sqlite"), CONFIG)
def tenants(daemon):
    daemon.start()
    for name in ("books", "orders-other", "nothing"):
        job = {**MAILS, "transaction": {"database": name}}
        status, text = daemon.ask("POST", "/v1/jobs", json.dumps(job))
        require(status == 422, text)
        require_in(["/transaction/database", "unknown_database"], text)
    listed = daemon.stepctl("database", "list").stdout
    require_in(["orders-{tenant}", "books", "other"], listed)


@case("P1: what cannot be told apart from a transaction is refused before it",
      ("demo", "sqlite"), CONFIG)
def refused(daemon):
    daemon.start()
    wrong = [({"on_settled": "rerun_unsuccessful"}, "/on_settled"),
             ({"transaction": {"database": "orders-default", "check_after": "soon"}},
              "/transaction/check_after"),
             ({"transaction": {}}, "/transaction/database"),
             ({"transaction": {"databse": "orders-default"}}, "/transaction/databse")]
    for change, pointer in wrong:
        status, text = daemon.ask("POST", "/v1/jobs", json.dumps({**MAILS, **change}))
        require(status == 422, text)
        require_in(f'"pointer":"{pointer}"', text)
    plain = submit(daemon, ("demo.greet", {"name": "you"}))
    status, text = daemon.ask("POST", f"/v1/jobs/{plain}:submit", "{}")
    require(status == 409 and "has no transaction" in text, text)
    require(shown(daemon, plain)["state"] != "discarded", "it runs by itself")


def open_databases(daemon):
    """How many files of tenants the processes of plugins have open."""
    files = set()
    for process in children_of(daemon.process_id()):
        with contextlib.suppress(OSError):
            for descriptor in Path(f"/proc/{process}/fd").iterdir():
                with contextlib.suppress(OSError):
                    files.add(descriptor.readlink())
    return sum(file.match("orders-*.db") for file in files)


@case("P13: a thousand tenants have a file each and no more than 64 are open", ("demo", "sqlite"),
      CONFIG)
def many_tenants(daemon):
    names = [f"shop{number}" for number in range(1000)]
    daemon.start()
    sql = daemon.stepctl("database", "table", "orders-default").stdout
    before = daemon.get("/v1/status")["jobs"]["succeeded"]
    for name in names:
        job = {**MAILS, "transaction": {"database": f"orders-{name}", "check_after": "1s"}}
        with contextlib.closing(sqlite3.connect(daemon.place / f"orders-{name}.db",
                                                isolation_level=None)) as orders:
            orders.executescript("PRAGMA synchronous = OFF; PRAGMA journal_mode = MEMORY;"
                                 + sql.replace("default", name))
            orders.execute("BEGIN EXCLUSIVE")  # a check-back waits for its end
            status, text = daemon.ask("POST", "/v1/jobs", json.dumps(job), tenant=name)
            require(status == 201, text)
            if name == names[0]:
                wait_for("its file is seen to be open", lambda: open_databases(daemon))
            write_row(orders, json.loads(text), {"who": name}, f"orders-{name}")
            orders.execute("COMMIT")
    most = []

    def all_have_run():
        most.append(open_databases(daemon))
        return daemon.get("/v1/status")["jobs"]["succeeded"] == before + len(names)

    wait_for("each has been asked, and its job has run", all_have_run, patience=180)
    require(max(most) <= 64, f"{max(most)} files were open at once")


OUTBOX = """
[database.shop]
driver = "sqlite"
file = "shop.db"
outbox = true
"""


def write_letter(shop, kind, content, message_type=None):
    shop.execute("INSERT INTO stepd_outbox (id, kind, type, content) VALUES (?, ?, ?, ?)",
                 (str(uuid.uuid4()), kind, message_type, json.dumps(content)))


def outputs(daemon, name):
    """What all jobs of this name have said, in order."""
    jobs = daemon.get(f"/v1/jobs?name={name}&limit=1000")["jobs"]
    return sorted(shown(daemon, job["id"])["output"]["text"] for job in jobs
                  if job["state"] == "succeeded")


@case("P15: what was committed while stepd was down is there once however often that is killed",
      ("demo", "sqlite"), OUTBOX)
def outbox(daemon):
    daemon.start()
    sql = daemon.stepctl("database", "table", "shop").stdout  # there is no file yet
    daemon.stepctl("subscription", "add", "shop.ordered", "--step", "demo.greet")
    daemon.kill()
    shop = sqlite3.connect(daemon.place / "shop.db", isolation_level=None)
    shop.executescript(sql)
    shop.execute("BEGIN IMMEDIATE")
    names = [f"guest {number:03}" for number in range(300)]  # two calls fetch them
    for name in names:
        write_letter(shop, "job", {"name": "mail", "steps": [step("it", "demo.greet",
                                                                {"name": name})]})
        write_letter(shop, "message", {"name": name}, "shop.ordered")
    write_letter(shop, "job", {"name": "keyed", "key": "k", "steps": [step("it", "demo.greet")]})
    shop.execute("COMMIT")

    def left():
        return shop.execute("SELECT count(*) FROM stepd_outbox").fetchone()[0]

    everything = left()
    for most in (everything, everything, everything - 1):
        daemon.start()
        wait_for("some are fetched", lambda: left() <= most and
                 daemon.get("/v1/jobs?name=mail&limit=1")["jobs"])
        daemon.kill()
    daemon.start()
    said = [f"hello {name}" for name in names]
    for kind in ("mail", "demo.greet"):
        path = f"/v1/jobs?name={kind}&state=succeeded&limit=1000"
        wait_for(f"all jobs of {kind} succeed", lambda: len(daemon.get(path)["jobs"]) >= len(said),
                 interval=0.5)
        found = outputs(daemon, kind)
        require(found == said, found)
    wait_for("the outbox is empty", lambda: left() == 0)
    refused_job(daemon, "/steps/0/args/name")


@case("M2 P15: an outbox row under a used id is ignored if it is the same and else a dead letter",
      ("demo", "sqlite"), OUTBOX)
def used_id(daemon):
    daemon.start()
    daemon.stepctl("subscription", "add", "shop.ordered", "--step", "demo.greet")
    shop = sqlite3.connect(daemon.place / "shop.db", isolation_level=None)
    shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
    mail = {"name": "mail", "steps": [step("it", "demo.greet", {"name": "cy"})]}

    for kind, content in (("message", {"name": "ann"}), ("message", {"name": "ann"}),
                          ("message", {"name": "bob"}), ("job", mail)):
        shop.execute("INSERT INTO stepd_outbox (id, kind, type, content) VALUES (?, ?, ?, ?)",
                     ("order-42", kind, "shop.ordered", json.dumps(content)))
        wait_for("the row is fetched",
                 lambda: not shop.execute("SELECT 1 FROM stepd_outbox").fetchall())

    dead = json.loads(daemon.stepctl("--output", "json", "message", "dead").stdout)["letters"]
    require([letter["reason"] for letter in dead] == ["id_taken"] * 2, dead)
    wait_for("only the first is delivered", lambda: outputs(daemon, "demo.greet") == ["hello ann"])
    for letter in dead:
        require_in("order-42", letter["error"]["message"])
        daemon.stepctl("message", "replay", letter["number"])
    wait_for("the others are delivered", lambda: outputs(daemon, "demo.greet") +
             outputs(daemon, "mail") == ["hello ann", "hello bob", "hello cy"])


def refused_job(daemon, reason):
    """The only one in the attention list."""
    job, = wait_for("attention", lambda: daemon.stepctl("-q", "job", "list",
                                                        "--attention").stdout.split())
    require_in([reason, "mended job"], daemon.stepctl("job", "why", job).stdout)
    return job


@case("P15: a refused job from the outbox waits for attention and is mended there",
      ("demo", "sqlite"), OUTBOX)
def mending(daemon):
    def resolve(job, mended):
        file = daemon.place / "job.json"
        file.write_text(json.dumps(mended, indent=2), encoding="utf-8-sig")
        daemon.stepctl("job", "resolve", job, "job", "--reason", "mended", "--output", f"@{file}")

    daemon.start()
    shop = sqlite3.connect(daemon.place / "shop.db", isolation_level=None)
    shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
    mail = {"name": "mail", "args": {"who": "ann", "order": 2**53 + 1, "price": 500.38921469270235},
            "steps": [step("it", "demo.greet", {"name": {"$ref": "/args/who"}})]}
    write_letter(shop, "job", mail | {"deadline": "soon"})
    first = refused_job(daemon, "/deadline")
    require_in("refused from the outbox: mail", daemon.stepctl("job", "show", first).stdout)
    kept = json.loads(daemon.stepctl("--output", "json", "job", "show", first).stdout)
    require(kept["steps"][1]["args"]["refused"] == mail | {"deadline": "soon"}, kept)
    daemon.kill()
    daemon.start()

    daemon.stepctl("job", "retry", first)
    require(refused_job(daemon, "/deadline") == first, "another job waits")
    resolve(first, mail | {"priority": "high"})
    resolve(refused_job(daemon, "/priority"), mail)
    wait_for_state(daemon, first, "succeeded")
    ran, = daemon.get("/v1/jobs?name=mail")["jobs"]
    require(shown(daemon, ran["id"])["args"] == mail["args"], "its arguments have changed")

    write_letter(shop, "job", mail | {"name": "m" * 300})
    dropped = refused_job(daemon, "/name")
    resolve(dropped, {})
    wait_for_state(daemon, dropped, "succeeded")
    require(outputs(daemon, "mail") == ["hello ann"], f"mailed: {outputs(daemon, 'mail')}")
    status = daemon.get("/v1/status")
    require(status["attention"] == status["dead_letters"] == 0, f"something is left: {status}")


if __name__ == "__main__":
    sys.exit(main())
