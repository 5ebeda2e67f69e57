#!/usr/bin/env python3
"""The queue, limit and priority that a step server's step declares are in force."""

import sys

from case import case, main, require, submit, wait_for, wait_for_state
from step_server_support import PLUGINS, configure, reserved_port, running, tables, url_of

SERVERS = {
    "app.py": """
import sys
from stepd.steps import Steps
steps = Steps()
@steps.step("shop.book", priority=5, limit={"concurrency": 2},
            queue={"per_key": {"key": "args.account", "concurrency": 1}})
def book(account: str) -> None: pass
steps.serve(int(sys.argv[1]))
""",
    "app.cjs": """
new (require("stepd/steps").Steps)().step("shop.book", { execute() {}, priority: 5,
  limit: { concurrency: 2 }, queue: { per_key: { key: "args.account", concurrency: 1 } },
}).listen(Number(process.argv[2]));
"""}


def check_settings(daemon, program):
    with reserved_port() as port, running(daemon, program, SERVERS[program], port):
        configure(daemon, tables(shop=url_of(port)))
        daemon.start()
        for kind in ("queues", "limits"):
            wait_for(f"{kind} have the step's",
                     lambda kind=kind: daemon.ask("GET", f"/v1/{kind}/shop.book")[0] == 200)

        job = wait_for_state(daemon, submit(daemon, ("shop.book", {"account": "a"})), "succeeded")

    require((job["queue"], job["priority"]) == ("shop.book", 5), job)


@case("U19: the settings of a Python step server's step hold", PLUGINS)
def _(daemon):
    check_settings(daemon, "app.py")


@case("U19: the settings of a Node step server's step hold", PLUGINS)
def _(daemon):
    check_settings(daemon, "app.cjs")


if __name__ == "__main__":
    sys.exit(main())
