#!/usr/bin/env python3
"""program.run: what a script prints, in the job's log and as the step's output."""

import json
import sys
from typing import Any

from case import case, main, require, require_in, step, submit, wait_for, wait_for_state
from connector import begin, finish, output_of
from daemon import Daemon

CONFIG = """
[plugin.program]
any_command = true
output_bytes_max = 1000
[plugin.program.commands.commit]
run = ["echo", "4543852"]
output_format = "text"
"""


def shell(text: str, **more: Any) -> dict[str, Any]:
    return {"command": "sh", "arguments": ["-c", text], **more}


def log_of(daemon: Daemon, job: str) -> list[str]:
    lines = daemon.stepctl("job", "logs", job, "--json").stdout.splitlines()
    return [json.loads(line)["text"] for line in lines]


@case("R9: a running script has a log", ("program",), CONFIG)
def _(daemon: Daemon) -> None:
    daemon.start()
    job = begin(daemon, "program.run", shell(r"seq 300; printf '1%%\r2%%\r\n' >&2; sleep 3600"))

    printed = sorted([*map(str, range(1, 301)), "1%", "2%"])
    wait_for("all lines are logged", lambda: sorted(log_of(daemon, job)) == printed)
    daemon.stepctl("job", "cancel", job)


@case("R9: a script runs to its end however much it prints", ("program",), CONFIG)
def _(daemon: Daemon) -> None:
    daemon.start()
    for form in "none", None:
        job = begin(daemon, "program.run", shell("seq 100000; printf end", output_format=form))

        ended = wait_for_state(daemon, job, "succeeded")
        lines = log_of(daemon, job)
        require(lines[-2:] == ["100000", "end"], lines[-2:])
        require_in("lines were dropped", "\n".join(lines))
    require(ended["output"]["truncated"] and ended["output"]["tail"].endswith("\nend"), ended)
    require("step says" not in daemon.log.read_text(), "the lines are in stepd's own log")

    for kind, args in (("program.run", shell("seq 999", output_format="text")),
                       ("program.run", shell('echo "[$(seq -s, 999)]"')),
                       ("program.run_undoable", {"run": shell("seq 999"), "undo": shell(":")})):
        error = wait_for_state(daemon, begin(daemon, kind, args), "failed", "compensated")["error"]
        require_in("output_format to none", error["message"])

    undone = submit(daemon, {"steps": [
        step("talks", "program.run_undoable", {"run": shell(":"), "undo": shell("seq 999")}),
        step("refuses", "program.run", shell("exit 1", exit_codes={"1": "refused"}))]})
    wait_for_state(daemon, undone, "compensated")


@case("a script's output has the format that is asked for", ("program",), CONFIG)
def _(daemon: Daemon) -> None:
    daemon.start()
    for form, output in (None, "4543852"), ("json", 4543852), ("none", None):
        job = begin(daemon, "program.run", {"command": "commit", "output_format": form})
        require(finish(daemon, job)["output"] == output, form)
        require(log_of(daemon, job) == (["4543852"] if form == "none" else []), form)
    require(output_of(daemon, "program.run", shell("echo 7")) == "7", "digits become a number")

    for text, form, says in (("echo hello", "json", "not JSON"),
                             (r"printf '\377'", "text", "UTF-8"),
                             ("echo no column; exit 1", "json", "ended with 1: no column")):
        job = begin(daemon, "program.run", shell(text, output_format=form), retry={})
        require_in(says, finish(daemon, job)["error"]["message"])
    require(log_of(daemon, job) == ["no column"], log_of(daemon, job))


if __name__ == "__main__":
    sys.exit(main())
