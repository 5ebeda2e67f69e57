#!/usr/bin/env python3
"""Orders that are sent again: the key of a job, its reruns, and how long it counts."""

import json
import sys

from case import case, main, require, require_in, step, submit, wait_for, wait_for_state


def order(path):
    return {"name": "order", "key": "order-42", "steps": [
        step("read", "hash.file", {"path": str(path)})]}


def post(daemon, job):
    status, text = daemon.ask("POST", "/v1/jobs", json.dumps(job))
    require(status < 300, text)
    return json.loads(text)["id"]


@case("J3: an order that a rerun has done is not done again", plugins=("hash",))
def _(daemon):
    daemon.start()
    paper = daemon.place / "paper"
    sent = json.dumps(order(paper))
    failed = daemon.stepctl("job", "submit", "-", "--wait", check=False, given=sent)
    first = failed.stdout.split()[0]
    again = daemon.stepctl("job", "submit", "-", "--wait", check=False, given=sent)
    require(failed.returncode == 1 and again.returncode == 1, "a job that failed is no trouble")
    require_in([f"its key names job {first}", f"failed: stepctl job rerun {first} --failed",
                '"on_settled": "rerun_unsuccessful"'], again.stderr)

    by_key = ("-q", "job", "rerun", "--key", "order-42", "--yes", "--request-id")
    second = daemon.stepctl(*by_key, "r-1").stdout.split()
    wait_for_state(daemon, second[0], "failed")
    paper.write_text("a hat", encoding="utf-8")
    rerun, = daemon.stepctl(*by_key, "r-2").stdout.split()
    require(daemon.stepctl(*by_key, "r-2").stdout.split() == [rerun], "a repeat is another rerun")

    require(submit(daemon, order(paper), "--wait").split()[0] == rerun, "its outcome is another")
    wanted = order(paper) | {"on_settled": "rerun_unsuccessful"}
    require(submit(daemon, wanted) == rerun, "it was done again")
    listed = daemon.stepctl("-q", "job", "list", "--key", "order-42").stdout.split()
    require(listed == [rerun, *second, first], f"the key lists {listed}")


@case("J3: a key past its retention is free though its job is still there", plugins=("hash",),
      config='[retention]\nkeys = "1s"\nsucceeded = "1s"\nunsuccessful = "1s"\n')
def _(daemon):
    daemon.start()
    sent = order(daemon.place / "stepd.toml")

    def is_free_beside_its_job():
        first = post(daemon, sent)
        second = wait_for("the key is free", lambda: (
            found if (found := post(daemon, sent)) != first else None))
        listed = daemon.get("/v1/jobs?key=order-42")["jobs"]
        return [job["id"] for job in listed[:2]] == [second, first]

    # Retention may remove the first job at the same moment; then the round shows nothing.
    require(any(is_free_beside_its_job() for _ in range(5)), "the key never lists both jobs")


if __name__ == "__main__":
    sys.exit(main())
