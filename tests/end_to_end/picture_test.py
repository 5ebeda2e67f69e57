#!/usr/bin/env python3
"""A job with its bodies is shown as one run (B4)."""

import re
import shlex
import sys

from case import case, main, require, require_in, step, submit, wait_for_state
from trees import PARKING, order_with_parked_body, undoable, why_has


def rows_of(shown):
    """The table of steps of `job show`, by its first column."""
    table = shown.split("ERROR OR OUTPUT\n")[1].split("\n\n")[0]
    return {line.split()[0]: line for line in table.splitlines()}


def tree(daemon, job, query=""):
    return {each["path"]: each for each in daemon.get(f"/v1/jobs/{job}/tree?{query}")["steps"]}


@case("B4: show and why name steps by paths that a verb takes", **PARKING)
def _(daemon):
    daemon.start()
    job = order_with_parked_body(daemon)

    shown = daemon.stepctl("job", "show", job, "--journal").stdout
    rows = rows_of(shown)
    require_in("succeeded", rows["reserve[9].hold"])
    require_in("parked", rows["reserve[12].label[1]"])
    require("reserve[10].hold" not in rows and "stepd.flow" not in shown, shown)
    require_in(["catch: demo.undoable", "2 more", "--from 'reserve[10]'"], shown)
    require(re.search(r"reserve\[3\]\.hold +call 1 succeeded", shown), shown)
    require(not re.search(r" (reserve|pay|\S+label) +(call|starts) ", shown), shown)
    rows = rows_of(daemon.stepctl("job", "show", job, "--from", "reserve[10]").stdout)
    require("reserve[10].hold" in rows and "reserve[9].hold" not in rows, rows)
    for path in ("pay[0]", "reserve", "reserve[99].label[0]"):
        refused = daemon.stepctl("job", "show", job, "--from", path, check=False)
        require(refused.returncode == 1 and "names no iteration" in refused.stderr, refused)

    why = daemon.stepctl("job", "why", job).stdout
    (skip,) = re.findall(r"-> stepctl (job skip .*)", why)
    require(skip == f"job skip {job} 'reserve[12].label[1]' --reason TEXT", why)
    daemon.stepctl(*shlex.split(skip), "--output", '{"text":"by hand"}')
    wait_for_state(daemon, job, "succeeded")


@case("B4: watch prints the calls of bodies and of their undos once", ("demo", "wait"))
def _(daemon):
    daemon.start()
    job = submit(daemon, {"expressions": True, "steps": [
        {"id": "each", "for_each": "[0, 1]", "steps": [
            undoable("hold", "hold"), step("nap", "demo.sleep", {"milliseconds": 300})]},
        step("no", "demo.refuse")]})

    watched = daemon.stepctl("job", "watch", job, check=False).stdout

    calls = re.findall(r"(\S+) +call \d+ started(: compensates)?", watched)
    require([path + (" undo" if undo else "") for path, undo in calls] == [
        "each[0].hold", "each[0].nap", "each[1].hold", "each[1].nap", "no",
        "each[1].hold undo", "each[0].hold undo"], watched)
    require_in("compensated", rows_of(daemon.stepctl("job", "show", job).stdout)["each[1].hold"])

    job = submit(daemon, {"expressions": True, "steps": [
        undoable("each", "note", for_each="[0, 1]")]}, "--wait")
    undo = daemon.stepctl("-q", "job", "undo", job).stdout.strip()
    calls = re.findall(r"(\S+) +call \d+ started", daemon.stepctl("job", "watch", undo).stdout)
    require(calls == ["each[1]", "each[0]"], calls)


@case("B4: the tree is bounded and still has the iteration that failed", ("demo", "wait"))
def _(daemon):
    daemon.start()
    inner = {"id": "inner", "for_each": "[0, 1, 2, 3]", "parallel": 4, "step": "demo.noop"}
    job = submit(daemon, {"expressions": True, "args": {"all": list(range(81))}, "steps": [
        {"id": "outer", "for_each": "args.all", "as": "row", "parallel": 20, "steps": [
            inner, step("no", "demo.refuse", **{"if": "row == 80"})]}]})
    wait_for_state(daemon, job, "failed")

    found = tree(daemon, job)
    require([body["iteration"] for body in found["outer"]["bodies"]] == [*range(10), 80], found)
    require((len(found["outer[0].inner"]["bodies"]), found["outer[0].inner"]["next"]) == (3, 3),
            found["outer[0].inner"])
    wide = daemon.get(f"/v1/jobs/{job}/tree?limit=100&include=outer[79].inner[3]")
    paths = [body["path"] for each in wide["steps"] for body in each["bodies"]]
    require(wide["truncated"] and len(paths) <= 300 and "outer[79].inner[3]" in paths, paths)

    # The step's own id goes before a path, so this path would reach another step.
    job = submit(daemon, {"steps": [{"id": "a", "steps": [step("b", "wait.event", {"key": "k"})]},
                                    step("a.b", "demo.noop")]})
    why_has(daemon, job, "waiting for event")
    reasons = daemon.get(f"/v1/jobs/{job}/why")["reasons"]
    require("child" in reasons[1] and "path" not in reasons[1], reasons)


if __name__ == "__main__":
    sys.exit(main())
