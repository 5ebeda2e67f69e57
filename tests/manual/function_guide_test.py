#!/usr/bin/env python3
"""Follows the guide to workflow functions, in each language on one daemon.

A block whose first line names a file is saved, and a `text` block is the expected output of the
shell block before it, in which `…` matches anything.
"""

import contextlib
import re
import shutil
import sys
import textwrap
from pathlib import Path

sys.dont_write_bytecode = True
TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/end_to_end"))
from case import case, main, require, require_in, submit, wait_for, wait_for_state  # noqa: E402
from examples import (  # noqa: E402
    blocks_of, install_node_package, matches, shell, start_shell, wait_for_plugin, worker,
)

GUIDE = [*blocks_of(TREE / "docs/guides/functions.md"),
         *blocks_of(TREE / "docs/guides/changes.md")]


def texts(heading, language):
    return [block.text for block in GUIDE if (block.heading, block.language) == (heading, language)]


def run_section(daemon, heading, job="ID"):
    printed = None
    for block in GUIDE:
        if (block.heading, block.language) == (heading, "sh"):
            printed = shell(daemon, block.text.replace(" ID", f" {job}"))
        elif (block.heading, block.language) == (heading, "text"):
            require(matches(block.text.strip(), printed), f"{block}but the output is:\n{printed}")
    require(printed is not None, f'"{heading}" has no shell block')


@contextlib.contextmanager
def mail_server(daemon):
    """Configures the daemon with the guide's mail server, and yields the path of its output."""
    log = daemon.place / "mail.log"
    command = f"exec python3 {TREE}/docs/recipes/sign-up/mail_server.py 0"
    with log.open("wb") as output, start_shell(daemon, command, output) as server:
        try:
            port = wait_for("the mail server listens",
                            lambda: re.search(r"port (\d+)\n", log.read_text("utf-8")))[1]
            config, = texts("Run it", "toml")
            (daemon.place / "stepd.toml").write_text(config.replace("2525", port), "utf-8")
            yield log
        finally:
            server.kill()


def run_orders(daemon, log):
    def effects():
        return re.findall(r"\b(?:reserved|released|charged|refunded) \d", log.read_text("utf-8"))

    run_section(daemon, "Run it")
    wait_for("the steps have reported", lambda: len(effects()) >= 7)
    require(effects() == ["reserved 1", "charged 1", "reserved 3", "charged 3", "refunded 3",
                          "released 3", "reserved 2"], effects())


def start_in_other_ways(daemon):
    """Returns a job that waits for the approval of order 4."""
    def succeeded():
        return daemon.get("/v1/jobs?state=succeeded&body=false")["jobs"]

    job = shell(daemon, "python3 start.py").strip()
    run_section(daemon, "Other ways to start it")
    for order in range(5, 9):
        daemon.stepctl("event", "send", f"approve/{order}")
    wait_for("three more jobs have succeeded", lambda: len(succeeded()) == 5, interval=0.2)
    outputs = "".join(daemon.ask("GET", f"/v1/jobs/{one['id']}/tree")[1] for one in succeeded())
    require_in([f"parcel-{order}" for order in range(5, 9)], outputs)
    wait_for("order 4 waits", lambda: "approve/4" in daemon.ask("GET", f"/v1/jobs/{job}/why")[1])
    return job


def fan_out_and_clean_up(daemon, command):
    def start(workflow, args):
        return daemon.stepctl("--quiet", "job", "submit", "--workflow", workflow, "--args",
                              args).stdout.strip()

    (daemon.place / "more.py").write_text("import batch, locked\nworker = batch.worker\n", "utf-8")
    with worker(daemon, command.replace("shop:", "more:")) as log:
        wait_for("the functions are offered",
                 lambda: daemon.ask("GET", "/v1/workflows/shop.edit")[0] == 200)
        orders = list(range(4, 12))
        shipped = wait_for_state(daemon, start("shop.ship_all", f'{{"orders": {orders}}}'),
                                 "succeeded")
        require(shipped["output"] == [f"parcel-{order}" for order in orders], shipped)
        job = start("shop.ship_and_report", f'{{"orders": {orders}}}')
        wait_for_state(daemon, job, "succeeded")
        require_in("parcel-", daemon.stepctl("job", "value", job, "last_parcel").stdout)
        job = start("shop.edit", '{"order": 1}')
        wait_for("the lock is taken", lambda: "locked 1" in log.read_text("utf-8"))
        daemon.stepctl("job", "cancel", job)
        wait_for_state(daemon, job, "cancelled")
        require_in("unlocked 1", log.read_text("utf-8"))


def deploy(daemon, command, job):
    """The guide's change parks the waiting job without its patch, and continues it with it."""
    file = daemon.place / "shop.py"
    original = file.read_text("utf-8")
    patched = textwrap.indent(texts("Workflow functions", "python")[0], "    ")
    anchor, condition, addition = patched.splitlines(keepends=True)
    require_in(anchor, original)

    file.write_text(original.replace(anchor, anchor + addition[4:]), "utf-8")
    with worker(daemon, command):
        daemon.stepctl("event", "send", "approve/4")
        parked = wait_for_state(daemon, job, "parked")
        require(parked["steps"][0]["park_reason"] == "workflow_changed", parked)
    file.write_text(original.replace(anchor, anchor + condition + addition), "utf-8")
    with worker(daemon, command):
        require(wait_for_state(daemon, job, "succeeded")["output"] == "parcel-4", job)
        later = submit(daemon, ("shop.order", {"order": 9}))
        daemon.stepctl("event", "send", "approve/9")
        wait_for_state(daemon, later, "succeeded")
    require_in("shop.address_of#1", daemon.stepctl("job", "operations", later).stdout)


@case("the guide to workflow functions has only the blocks that are run here", ())
def _(daemon):
    found = {}
    for block in GUIDE:
        found.setdefault(block.heading, []).append(block.language)
    require(found == {
        "Python": ["python", "sh"], "TypeScript": ["ts", "sh"], "C++": ["cpp"],
        "Run it": ["sh", "text", "sh", "text", "toml", "sh"],
        "Other ways to start it": ["python", "yaml", "sh"],
        "Check before a deploy": ["sh", "sh"], "Workflow functions": ["python"],
        "Fan-outs": ["python"], "Cleanup": ["python"],
        "Testing": ["python"], "Operating": ["sh", "text"]}, found)


@case("the guide to workflow functions runs in Python, TypeScript and C++",
      ("mail", "message", "wait"))
def _(daemon):
    for block in GUIDE:
        if named := re.match(r"(?:#|//) (\w+\.\w+)\n", block.text):
            (daemon.place / named[1]).write_text(block.text, "utf-8")
    install_node_package(daemon.place)
    python, = texts("Python", "sh")
    with mail_server(daemon) as mails:
        daemon.start()
        with worker(daemon, python) as log:
            run_orders(daemon, log)
            job = start_in_other_ways(daemon)
        run_section(daemon, "Operating", job)
        run_section(daemon, "Check before a deploy", job)
        require_in("shop.ship#1 fails, which undoes ['shop.charge#1', 'shop.reserve#1']",
                   shell(daemon, "python3 check.py"))
        deploy(daemon, python, job)
        fan_out_and_clean_up(daemon, python)
        with worker(daemon, *texts("TypeScript", "sh")) as log:
            run_orders(daemon, log)
        # The project's build has compiled the guide's block.
        shutil.copy(daemon.build / "tests/manual/shop.so", daemon.place / "plugins")
        wait_for_plugin(daemon, "shop")
        run_orders(daemon, daemon.log)
    require(mails.read_text("utf-8").count("To: ada@example.org") == 3, mails.read_text("utf-8"))


WEB_APPLICATION = """
import { createServer, get } from "node:http";
import { Client } from "stepd";
import { sendProgress } from "./progress.mjs";

const { id } = await new Client().start("report.build", { pages: 4 });
const server = createServer((_, response) => sendProgress(id, response));
server.listen("web.sock", () => get({ socketPath: "web.sock", agent: false }, (response) => {
  response.on("end", () => server.close()).pipe(process.stdout);
}));
"""


@case("the manual's web application streams the progress of a function", ())
def _(daemon):
    function, token, route, expected = (
        block.text for block in blocks_of(TREE / "docs/reference/set-and-submit.md"))
    route, count = re.subn(r'(?<=server: ")[^"]+', daemon.server, route)
    require(count == 1, "the example's address was not replaced")
    for name, text in {"report": function, "progress": route, "web": WEB_APPLICATION}.items():
        (daemon.place / f"{name}.mjs").write_text(text, "utf-8")
    install_node_package(daemon.place)
    daemon.start()
    shell(daemon, token)

    with worker(daemon, "node_modules/.bin/stepd-node worker ./report.mjs"):
        wait_for("the function is offered",
                 lambda: daemon.ask("GET", "/v1/workflows/report.build")[0] == 200)
        printed = shell(daemon, "node web.mjs")

    require(matches(expected.strip(), printed), printed)


if __name__ == "__main__":
    sys.exit(main())
