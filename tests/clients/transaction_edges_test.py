"""What every client does at the edges of a transaction: an early commit, and the depth limit."""

import json
import sys

sys.dont_write_bytecode = True
from applications import Application  # noqa: E402
from case import case, main, require, shown, step, wait_for, wait_for_state  # noqa: E402
from go_programs import toolchain  # noqa: E402
from postgres import Postgres  # noqa: E402

DRIVERS = {"c++": "postgres", "python": "psycopg", "node": "pg"}
if toolchain():
    DRIVERS["go"] = "pgx"


def nested(levels):
    return json.loads("[" * levels + "]" * levels)


def order(cart, **more):
    job = {"key": cart, "name": cart, "steps": [step("it", "demo.noop")],
           "transaction": {"check_after": "1h"}}
    return {"name": "shop", "cart": cart, "job": job, "output": None, **more}


def start_with_shop(daemon, server):
    url = server.new_database("shop")
    (daemon.place / "stepd.toml").write_text(
        f'[limits]\njson_depth_max = 20\n[database.shop]\ndriver = "postgres"\nurl = "{url}"\n',
        "utf-8")
    daemon.start()
    server.sql("CREATE TABLE orders (cart text);"
               + daemon.stepctl("database", "table", "shop").stdout, "shop", role="stepd")
    return url


def check_depth(daemon, app):
    for form in ("simple", "manual"):
        cart = f"{app.language} {form}"
        app.fails("Refused", "not_json", form, **order(cart, output=nested(20)), says="19 levels")
        job = app.ask(form, **order(cart + " 19", output=nested(19)))["job"]
        steps = wait_for_state(daemon, job, "succeeded")["steps"]
        require(nested(19) in [each["output"] for each in steps], steps)


def check_death_after_own_commit(daemon, app):
    app.send("simple", **order("died", then="commit", pause="own commit"))
    app.paused()
    app.kill()
    job = daemon.get("/v1/jobs?name=died")["jobs"][0]["id"]

    daemon.stepctl("job", "check", job)

    wait_for("attention", lambda: shown(daemon, job)["attention"])
    wait_for("the reason", lambda: "function committed on shop by itself"
             in daemon.stepctl("job", "why", job).stdout)
    wait_for("the decision is taken", lambda: daemon.stepctl(
        "job", "resolve", job, "transaction", "--none", "--reason", "no order",
        check=False).returncode == 0)
    wait_for_state(daemon, job, "discarded")


@case("P17: a death after the function's own commit needs attention, and clients learn the depth",
      ("demo", "postgres"))
def _(daemon):
    with Postgres(daemon.build, fsync="off") as server:
        url = start_with_shop(daemon, server)
        for language, driver in DRIVERS.items():
            with Application(daemon, language) as app:
                app.ask("connect", server=daemon.server)
                app.ask("open", driver=driver, url=url)
                check_depth(daemon, app)
                check_death_after_own_commit(daemon, app)


def check_run_decides_only_its_row(daemon, server, first, second):
    for then in ("commit and fail", "commit"):
        cart = f"{first.language} {then}"
        first.send("simple", **order(cart, then=then, output="first", pause="own commit"))
        first.paused()
        # This leaves the table as if the first run had rolled back.
        server.sql("DELETE FROM stepd_once WHERE state = 'undone'", "shop")
        second.send("simple", **order(cart, then="commit", output="second", pause="own commit"))
        second.paused()

        first.go_on()
        require("error" in first.reply(), "the first run has succeeded without its row")
        second.go_on()

        job = second.failure("DatabaseFailed", "transaction_ended")["job"]
        steps = wait_for_state(daemon, job, "succeeded")["steps"]
        require("second" in [each["output"] for each in steps], steps)


def check_without_update(daemon, app):
    cart = f"{app.language} without update"
    app.fails("Declined", None, "simple", **order(cart, then="fail"))
    wait_for_state(daemon, app.ask("simple", **order(cart))["job"], "succeeded")


@case("P17: a run decides only its own row, and needs no UPDATE privilege without an output",
      ("demo", "postgres"))
def _(daemon):
    with Postgres(daemon.build, fsync="off") as server:
        url = start_with_shop(daemon, server)
        for language, driver in DRIVERS.items():
            with Application(daemon, language) as first, Application(daemon, language) as second:
                for app in first, second:
                    app.ask("connect", server=daemon.server)
                    app.ask("open", driver=driver, url=url)
                server.sql("GRANT UPDATE ON stepd_once TO stepd", "shop")
                check_run_decides_only_its_row(daemon, server, first, second)
                server.sql("REVOKE UPDATE ON stepd_once FROM stepd", "shop")
                check_without_update(daemon, first)


if __name__ == "__main__":
    sys.exit(main())
