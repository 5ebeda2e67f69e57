"""A submit starts a prepared job only if the database has the job's row."""

import json
import sys

from case import case, main, require, require_in, shown, wait_for, wait_for_state
from transactions_test import CONFIG, MAILS, orders_of, place_order, prepare, write_row


def report(daemon, prepared, **body):
    return daemon.ask("POST", f"/v1/jobs/{prepared['id']}:submit", json.dumps(body))


@case("P3: a submit for a row that was rolled back discards the job", ("demo", "sqlite"), CONFIG)
def _(daemon):
    daemon.start()
    orders = orders_of(daemon)
    for confirm in (True, False):
        prepared = prepare(daemon)
        orders.execute("BEGIN IMMEDIATE")
        orders.execute("SAVEPOINT inner")
        write_row(orders, prepared)
        orders.execute("ROLLBACK TO inner")
        orders.execute("COMMIT")

        status, text = report(daemon, prepared, confirm=confirm, output={"who": "Ada"})

        require(status == 202 or confirm and status == 409 and "savepoint" in text, text)
        wait_for_state(daemon, prepared["id"], "discarded")


@case("P3: a submit needs no write lock, and the row's output comes before its own",
      ("demo", "sqlite"), CONFIG)
def _(daemon):
    daemon.start()
    orders = orders_of(daemon)
    first, second = prepare(daemon), prepare(daemon, MAILS | {"key": "cart-2"})
    place_order(orders, first, "Ada")
    write_row(orders, second)
    orders.execute("BEGIN IMMEDIATE")

    for prepared, name in (first, "Ada"), (second, "Bob"):
        report(daemon, prepared, output={"who": "Bob"})
        job = wait_for_state(daemon, prepared["id"], "succeeded")
        require(job["output"] == {"text": f"hello {name}"}, job)


@case("P3: a submit that comes before the commit waits for it", ("demo", "sqlite"), CONFIG)
def _(daemon):
    daemon.start()
    orders = orders_of(daemon)
    prepared = prepare(daemon)
    orders.execute("BEGIN IMMEDIATE")
    write_row(orders, prepared)
    daemon.ask("POST", f"/v1/jobs/{prepared['id']}:check", "{}")

    report(daemon, prepared, confirm=False, output={"who": "Ada"})
    wait_for("the submit is stored",
             lambda: '"submit"' in json.dumps(daemon.journal(prepared["id"])))
    require(shown(daemon, prepared["id"])["state"] == "prepared", "the job has started")
    orders.execute("COMMIT")

    job = wait_for_state(daemon, prepared["id"], "succeeded")
    require(job["output"] == {"text": "hello Ada"}, job)


@case("P7: a submitted job waits with attention while its database is away",
      ("demo", "sqlite"), CONFIG)
def _(daemon):
    daemon.start()
    orders = orders_of(daemon)
    prepared = prepare(daemon)
    job = prepared["id"]
    write_row(orders, prepared)
    file, away = daemon.place / "orders-default.db", daemon.place / "away.db"
    file.rename(away)

    status, text = report(daemon, prepared, output={"who": "Ada"})

    require(status == 202, text)
    wait_for("attention", lambda: shown(daemon, job)["attention"])
    wait_for("the reason", lambda: "has not reported" in daemon.stepctl("job", "why", job).stdout)
    wait_for("the warning", lambda: f"job needs a person job={job}" in daemon.log.read_text())
    daemon.kill()
    away.rename(file)
    daemon.start()
    done = wait_for_state(daemon, job, "succeeded")
    require(done["output"] == {"text": "hello Ada"} and not done["attention"], done)


@case("P3: a submitted job waits for an operator if the configuration has lost the database",
      ("demo", "sqlite"), CONFIG)
def _(daemon):
    daemon.start()
    prepared = prepare(daemon)
    daemon.stop()
    (daemon.place / "stepd.toml").write_text("", "utf-8")
    daemon.start()

    require(report(daemon, prepared, output={"who": "Ada"})[0] == 202, "it was decided")

    job = prepared["id"]
    wait_for("attention", lambda: shown(daemon, job)["attention"])
    require_in(['"prepared"', "no_such_database"], json.dumps(shown(daemon, job)))
    wait_for("it is resolved", lambda: daemon.stepctl(
        "job", "resolve", job, "transaction", "--reason", "seen", check=False).returncode == 0)
    require(wait_for_state(daemon, job, "succeeded")["output"] == {"text": "hello Ada"}, "output")


if __name__ == "__main__":
    sys.exit(main())
