#!/usr/bin/env python3
"""The manual's worker that answers the check-backs of a database without an address."""

import sqlite3
import sys
from pathlib import Path

sys.dont_write_bytecode = True
TREE = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TREE / it) for it in ("tests/end_to_end", "tests/clients", "sdk/python/src")]
import stepd  # noqa: E402
from applications import environment_of  # noqa: E402
from case import case, main, require, require_in, run_stepd, step  # noqa: E402
from examples import blocks_of, worker  # noqa: E402

EXAMPLE = {block.language: block.text
           for block in blocks_of(TREE / "docs/reference/transactions.md")
           if block.heading == "A database that stepd cannot reach"}
GREETING = {"steps": [step("it", "demo.greet", {"name": stepd.ref("/steps/transaction/output")})]}


@case("P18: a worker answers the check-backs of a database without an address",
      config=EXAMPLE["toml"])
def _(daemon):
    daemon.start()
    client = stepd.Client(environment_of(daemon)["STEPD_SERVER"])
    till = sqlite3.connect(daemon.place / "till.db")
    till.executescript(";".join(stepd.table_statements("sqlite", "till")))
    (daemon.place / "check_back.py").write_text(EXAMPLE["python"], "utf-8")
    placed, late = (client.prepare("till", GREETING) for _ in range(2))
    with till:
        till.execute("BEGIN")
        placed.write_row(till, "Ada")

    with worker(daemon, "python3 -m stepd worker check_back:worker"):
        require([placed.check(wait=30), late.check(wait=30)] == ["committed", "discarded"],
                "the rows did not decide")
        refusal = daemon.stepctl("database", "test", "till", check=False).stderr
        findings = daemon.get("/v1/doctor")["findings"]

    require(client.wait(placed.id).output == {"text": "hello Ada"}, "the output was lost")
    require(till.execute("SELECT state FROM stepd_once WHERE job = ?", [late.id]).fetchall()
            == [("void",)], "the late transaction could still commit")
    require_in("shop.inspect", refusal)
    about_it = [each["state"] for each in findings if "till" in str(each)]
    require(about_it == ["ok"], findings)


@case("P18: a bundled driver and an outbox need an address", ())
def _(daemon):
    for keys in ('driver = "postgres"', 'driver = "shop"\noutbox = true'):
        (daemon.place / "stepd.toml").write_text(f"[database.till]\n{keys}\n", "utf-8")
        require_in("either file or url", run_stepd(daemon, "--check-config").stderr)


if __name__ == "__main__":
    sys.exit(main())
