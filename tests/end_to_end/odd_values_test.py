"""Remote answers and outbox rows with values that stepd must keep exactly or refuse by name."""

import json
import sqlite3
import sys

from case import case, main, require, require_in, step, wait_for, wait_for_state
from postgres import Postgres
from step_server_support import (
    PLUGINS, configure, output_of, reserved_port, running, start, tables, url_of, wait_for_types,
    web_server,
)

EXACT = b'{"balance":12345678901234567.89,"rate":0.1234567890123456789012,"price":19.90}'
UNSTORABLE = [rb'"Thanks \ud83d"', b"100000000000000000000", b"1e999", b"NaN", b'"caf\xe9"',
              b'{"a":1,"a":2}', b"[" * 200 + b"]" * 200]


def answering(answers, requests):
    """A WSGI application that gives these answers in turn, and notes the requests."""
    def application(environ, start_response):
        requests.append(environ["wsgi.input"].read(int(environ["CONTENT_LENGTH"])))
        start_response("200 OK", [("Content-Type", "application/json")])
        return [answers.pop(0)]
    return application


def success(output):
    return b'{"outcome":"succeeded","output":%b}' % output


def start_with_step(daemon, url):
    configure(daemon, f'[plugin.remote.steps."shop.pay"]\nurl = "{url}"\ncompensate = true\n')
    daemon.start()


@case("a remote step keeps every digit of its output and checkpoint", PLUGINS)
def _(daemon):
    answers = [b'{"outcome":"suspended","after_ms":0,"checkpoint":%b}' % EXACT, success(EXACT),
               success(UNSTORABLE[0])]  # the output of a compensation is not used
    with web_server(answering(answers, requests := [])) as url:
        start_with_step(daemon, url)
        job = start(daemon, step("it", "shop.pay"), step("no", "demo.refuse"))
        wait_for_state(daemon, job, "compensated")

    require_in(EXACT.decode(), daemon.ask("GET", f"/v1/jobs/{job}")[1])
    require(b'"checkpoint":' + EXACT in requests[1] and b'"output":' + EXACT in requests[2],
            requests)


@case("a remote step whose output cannot be stored fails once and is compensated", PLUGINS)
def _(daemon):
    with web_server(answering(answers := [], requests := [])) as url:
        start_with_step(daemon, url)
        for answer in (*map(success, UNSTORABLE), UNSTORABLE[1],
                       b'{"outcome":"suspended","checkpoint":%b}' % UNSTORABLE[0]):
            requests.clear()
            answers += [answer, b"{}"]
            job = wait_for_state(daemon, start(daemon, step("it", "shop.pay")), "compensated")
            require_in(["bad_output", "cannot store"], json.dumps(daemon.journal(job["id"])))
            require([json.loads(each)["phase"] for each in requests] == ["execute", "compensate"],
                    f"{answer}: {requests}")

        answers.append(rb'{"outcome":"refused","code":"no","message":"\ud83d\ude00 \ud83d"}')
        job = wait_for_state(daemon, start(daemon, step("it", "shop.pay")), "failed")
        require(job["steps"][0]["error"]["message"] == "😀 \ufffd", job)


@case("a Node step can return a number beyond 64 bits", PLUGINS)
def _(daemon):
    source = """const { Steps } = require("stepd/steps");
new Steps().step("js.large", () => [1e20, -1.5e19, 1e21]).listen(Number(process.argv[2]));"""
    with reserved_port() as port, running(daemon, "large.js", source, port):
        configure(daemon, tables(js=url_of(port)))
        daemon.start()
        wait_for_types(daemon, "js.large")
        require(output_of(daemon, "js.large") == [1e20, -1.5e19, 1e21], "the numbers changed")


def check_outbox(daemon, run, text_of, bad=b"\xe9", name=b"zo\xc3\xab"):
    """`text_of` turns bytes into an SQL expression for a text with exactly these bytes."""
    daemon.start()
    daemon.stepctl("subscription", "add", "shop.ordered", "--step", "demo.greet")
    good = {"kind": b"message", "type": b"shop.ordered", "correlation": b"c",
            "content": b'{"name":"ann"}'}
    rows = [good | {column: value + bad} for column, value in good.items()]
    rows.append(good | {"content": b'\r\n  {"name":"%b"}\n' % name})

    run(daemon.stepctl("database", "table", "shop").stdout + "".join(
        f"INSERT INTO stepd_outbox (id, {', '.join(row)}) "
        f"VALUES ('row-{number}', {', '.join(map(text_of, row.values()))});"
        for number, row in enumerate(rows)))

    job, = wait_for("the last row is delivered",
                    lambda: daemon.get("/v1/jobs?name=demo.greet")["jobs"])
    require(wait_for_state(daemon, job["id"], "succeeded")["output"]["text"] == "hello zoë", job)
    wait_for("the others are dead", lambda: len(daemon.get("/v1/dead-letters")["letters"]) == 4)
    require_in(rf"shop.ordered\\x{bad.hex()}", daemon.ask("GET", "/v1/dead-letters")[1])


@case("P15: outbox rows that are not UTF-8 hold up no other on SQLite", ("demo", "sqlite"),
      '[database.shop]\ndriver = "sqlite"\nfile = "shop.db"\noutbox = true\n')
def _(daemon):
    shop = sqlite3.connect(daemon.place / "shop.db", timeout=60)
    check_outbox(daemon, shop.executescript, lambda text: f"CAST(x'{text.hex()}' AS TEXT)")


def check_postgres_outbox(daemon, encoding, **texts):
    with Postgres(daemon.build, fsync="off") as server:
        server.sql(f"CREATE DATABASE shop OWNER stepd TEMPLATE template0 ENCODING {encoding} "
                   "LOCALE 'C'", database="postgres")
        configure(daemon, '[database.shop]\ndriver = "postgres"\noutbox = true\n'
                          f'url = "{server.url_of("shop")}"\n')
        check_outbox(daemon, lambda sql: server.sql(sql, "shop", role="stepd"),
                     lambda text: f"convert_from('\\x{text.hex()}', '{encoding}')", **texts)


@case("P15: outbox rows that are not UTF-8 hold up no other on PostgreSQL", ("demo", "postgres"))
def _(daemon):
    check_postgres_outbox(daemon, "SQL_ASCII")


@case("P15: outbox rows that PostgreSQL cannot convert hold up no other", ("demo", "postgres"))
def _(daemon):
    check_postgres_outbox(daemon, "WIN1252", bad=b"\x81", name="zoë".encode("cp1252"))


if __name__ == "__main__":
    sys.exit(main())
