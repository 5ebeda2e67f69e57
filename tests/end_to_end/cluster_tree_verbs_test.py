#!/usr/bin/env python3
"""A job is one with the bodies that other hosts hold (B1, B2, B4, B5)."""

import sys
from concurrent.futures import ThreadPoolExecutor

from case import case, main, require, require_in, shown, step, submit, wait_for, wait_for_state
from postgres import Cluster, bury
from trees import WITH, effects, require_paused_tree_stands_still, undoable


@case("B1 N7: a pause and a resume reach the bodies on every host", **WITH)
def _(daemon):
    with Cluster(daemon, 3) as cluster:
        require_paused_tree_stands_still(daemon, cluster.hosts, cluster.start)


@case("B2 B4 B5 N7: other hosts show and finish the loop of a host that is killed", **WITH)
def _(daemon):
    with Cluster(daemon, 2) as cluster, ThreadPoolExecutor() as pool:
        first, second = cluster.start()
        names = [f"name{number}" for number in range(20)]
        note = {"$cel": "args.names[index] + string(size(args.padding))"}
        job = submit(first, {
            "expressions": True, "args": {"names": names, "padding": "x" * 9000}, "steps": [
                step("pivot", "demo.noop", pivot=True),
                {"id": "each", "for_each": "args.names", "parallel": 4, "steps": [
                    step("no", "demo.refuse", {"code": "sold_out"}, **{"if": "index == 13"}),
                    undoable("note", note)]}]})
        wait_for("the other iterations finish", lambda: shown(second, job)["steps"][1].get(
            "iterations", {}).get("finished") == 19)
        trouble = wait_for("the body parks", lambda: shown(first, job).get("trouble"))

        first.kill()

        require(trouble["path"] == "each[13].no" and shown(second, job)["trouble"] == trouble,
                trouble)
        require_in(["each[0].note", "each[13].no", "sold_out"],
                   second.stepctl("job", "show", job).stdout)
        # If the dead host holds the job, the skip waits for its burial.
        burial = pool.submit(bury, second, "host1")
        wait_for("the skip is accepted", lambda: second.stepctl(
            "job", "skip", job, "each[13].no", "--reason", "a test", check=False).returncode == 0)
        burial.result()
        wait_for_state(second, job, "succeeded")
        require(sorted(effects(daemon)) == sorted(f"did {name}9000" for name in names),
                effects(daemon))


if __name__ == "__main__":
    sys.exit(main())
