"""Applications that speak to stepd by the client in C++, compiled as their authors would."""

import os
import re
import shutil
import sqlite3
import subprocess
import sys
from pathlib import Path

from case import SETTLED, case, main, require, submit, wait_for_state, wait_for_step

TREE = Path(__file__).resolve().parents[2]
CONFIG = '[database."orders-{tenant}"]\ndriver = "sqlite"\nfile = "orders-{tenant}.db"\n'


def compiled(daemon, source, *libraries):
    program = daemon.place / source.stem
    compiler = os.environ.get("CXX", "c++")
    launcher = ["ccache"] if shutil.which("ccache") else []
    # A hit in ccache needs a command that does not link, with the same paths in every run.
    shutil.copy(source, daemon.place / "main.cpp")
    (daemon.place / "include").symlink_to(TREE / "sdk/include")
    for command in ([*launcher, compiler, "-std=c++17", "-Iinclude", "-c", "main.cpp"],
                    [compiler, "main.o", "-o", program, *libraries, "-lcurl", "-lboost_json"]):
        built = subprocess.run(command, cwd=daemon.place, text=True, capture_output=True,
                               check=False)
        require(built.returncode == 0, built.stderr)
    return program


def run(daemon, *command):
    return subprocess.run(command, env={**os.environ, "STEPD_SERVER": daemon.server}, text=True,
                          timeout=60, capture_output=True, check=False)


@case("the first program of the client's page does what it says")
def first_program(daemon):
    page = (TREE / "docs/reference/sdk.md").read_text(encoding="utf-8")
    text = page.partition("\n## Client\n")[2]
    shown = re.search(r"```cpp\n(.*?)```\n\n    (.*?)\n", text, re.DOTALL)
    source = daemon.place / "first.cpp"
    source.write_text(shown[1], encoding="utf-8")
    program = compiled(daemon, source)
    daemon.start()
    ran = run(daemon, program)
    require((ran.returncode, ran.stdout.strip()) == (0, shown[2]), ran)
    daemon.stop()


@case("P2: an application that dies or fails has its order and its job or neither",
      ("demo", "sqlite", "wait"), CONFIG)
def orders_and_jobs(daemon):
    place_order = compiled(daemon, TREE / "tests/end_to_end/client/place_order.cpp", "-lsqlite3")
    daemon.start()
    file = daemon.place / "orders-default.db"
    orders = sqlite3.connect(file, isolation_level=None)
    orders.executescript("CREATE TABLE orders (who TEXT);" +
                         daemon.stepctl("database", "table", "orders-default").stdout)

    placed = run(daemon, place_order, file, "Ada")
    again = run(daemon, place_order, file, "Ada")
    died = run(daemon, place_order, file, "Grace", "die")
    failed = run(daemon, place_order, file, "Alan", "fail")

    require(placed.returncode == 0 and placed.stdout == again.stdout, (placed, again))
    require((failed.returncode, failed.stderr) == (1, "sold out"), failed)
    require(orders.execute("SELECT who FROM orders ORDER BY who").fetchall() ==
            [("Ada",), ("Grace",)], "other orders are there")
    daemon.stepctl("job", "check", died.stdout.strip(), "--wait", "20s")
    for ran, who in ((placed, "Ada"), (died, "Grace")):
        job = wait_for_state(daemon, ran.stdout.strip(), *SETTLED)
        require(job["output"] == {"text": f"hello {who}"}, job)
    left = daemon.get("/v1/jobs?key=order-of-Alan")["jobs"]
    require([job["state"] for job in left] in (["discarded"], ["prepared"]), left)

    daemon.stepctl("subscription", "add", "shop.ordered", "--step", "demo.greet")
    waits = submit(daemon, ("wait.event", {"key": "packed"}))
    wait_for_step(daemon, waits, "it", "suspended")
    polled = [run(daemon, place_order, file, job, "poll").returncode
              for job in [placed.stdout.strip()] * 5 + [waits]]
    require(polled == [0] * 5 + [3], f"wait_for(id, 0ms) ends with {polled}")
    told = run(daemon, place_order, file, "Ada", "announce").stdout.splitlines()
    require(told[:2] == [f"cart-1 1 0 {waits} 0", f"cart-1 1 1 {waits} 1"], told)
    require(wait_for_state(daemon, waits, *SETTLED)["output"]["data"] == {"by": "Ada"}, waits)
    greets = daemon.get("/v1/messages/m-1")["letters"][0]["job"]
    require(wait_for_state(daemon, greets, *SETTLED)["output"] == {"text": "hello Ada"}, greets)

    daemon.stepctl("apply", "-", given="kind: workflow\nname: greet\nsteps:\n"
                   "- {id: it, step: demo.greet, args: {name: {$ref: /args/who}}}\n")
    named = run(daemon, place_order, file, "Eve", "named").stdout.strip()
    require(wait_for_state(daemon, named, *SETTLED)["output"] == {"text": "hello Eve"}, named)


if __name__ == "__main__":
    sys.exit(main())
