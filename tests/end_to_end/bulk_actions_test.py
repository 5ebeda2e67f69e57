#!/usr/bin/env python3
"""What a bulk undo, rerun or delete leaves out: bodies, and jobs that were already rerun."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor

from case import case, main, require, require_in, shown, step, submit, wait_for, wait_for_state
from postgres import Cluster


def act(daemon, *words):
    return json.loads(daemon.stepctl("--output", "json", "job", *words, "--yes").stdout)


def require_counts(answer, matched, bodies=0, already_rerun=0):
    wanted = (matched, matched, {"bodies": bodies, "already_rerun": already_rerun})
    require((answer["matched"], answer["accepted"], answer["left_out"]) == wanted, answer)


def rerun(daemon, job, state):
    made = daemon.stepctl("-q", "job", "rerun", "--again", job).stdout.strip()
    wait_for_state(daemon, made, state)
    return made


def mark_of(daemon, job):
    return next(line for line in daemon.get("/v1/jobs")["jobs"] if line["id"] == job)["rerun"]


def failed_order(daemon):
    """Returns a job that has failed, and the file whose existence lets a rerun succeed."""
    paper = daemon.place / "paper"
    job = submit(daemon, {"name": "order", "steps": [
        step("read", "hash.file", {"path": str(paper)}, retry={"attempts_max": 1})]})
    wait_for_state(daemon, job, "failed")
    return job, paper


@case("R2: bulk undo and rerun and delete leave out bodies and their undos",
      plugins=("demo", "wait"))
def _(daemon):
    daemon.start()
    job = submit(daemon, {"name": "order", "steps": [
        step("reserve", "demo.undoable", {"note": "stock"}, for_each="[1, 2]"),
        step("approve", "wait.event", {"key": "go"})]})
    wait_for("both bodies succeed",
             lambda: len(daemon.get("/v1/jobs?state=succeeded")["jobs"]) == 2)

    said = daemon.stepctl("job", "undo", "--state", "succeeded", "--yes").stderr
    require_in(["left out: 2 bodies", "no such jobs"], said)
    require(len(daemon.get("/v1/jobs")["jobs"]) == 3, "a body of a running job was undone")

    daemon.stepctl("event", "send", "go")
    wait_for_state(daemon, job, "succeeded")
    undone = act(daemon, "undo", "--state", "succeeded")
    require_counts(undone, 1, bodies=2)
    wait_for_state(daemon, undone["jobs"][0]["job"], "compensated")
    require_counts(act(daemon, "rerun", "--prefix", "reserve"), 0, bodies=4)
    require_counts(act(daemon, "delete", "--since", "1h"), 2, bodies=4)
    wait_for("the bodies go with their jobs", lambda: not daemon.get("/v1/jobs")["jobs"])


@case("R2: a bulk rerun leaves out jobs that were already rerun", plugins=("hash",))
def _(daemon):
    daemon.start()
    first, paper = failed_order(daemon)
    second = rerun(daemon, first, "failed")
    require(mark_of(daemon, first) is None, "a failed rerun marks its job")
    paper.write_text("a hat", encoding="utf-8")

    failed = ("rerun", "--state", "failed")
    answer = act(daemon, *failed, "--request-id", "r-1")
    require_counts(answer, 1, already_rerun=1)
    require(answer["jobs"][0]["id"] == second, answer)
    third = answer["jobs"][0]["job"]
    wait_for_state(daemon, third, "succeeded")
    require(act(daemon, *failed, "--request-id", "r-1")["jobs"][0]["job"] == third, "no repeat")

    require_counts(act(daemon, *failed), 0, already_rerun=2)
    require_in(["left out: 2 jobs already rerun", "--even-if-rerun"],
               daemon.stepctl("job", *failed, "--yes").stderr)
    require(mark_of(daemon, first) == {"job": third, "state": "succeeded"}, "it has no mark")
    require_in("RERUN", daemon.stepctl("job", "list").stdout)

    daemon.stepctl("job", "delete", third)
    require(mark_of(daemon, first) == {"job": third, "state": None}, "the removal lost the mark")
    require_counts(act(daemon, *failed), 0, already_rerun=2)
    require_counts(act(daemon, *failed, "--even-if-rerun"), 2)


@case("R2: a failed rerun is left out once its origin was rerun with success", plugins=("hash",))
def _(daemon):
    daemon.start()
    first, paper = failed_order(daemon)
    rerun(daemon, first, "failed")
    paper.write_text("a hat", encoding="utf-8")
    rerun(daemon, first, "succeeded")

    require_counts(act(daemon, "rerun", "--state", "failed"), 0, already_rerun=2)


@case("R2: a bulk rerun that is typed twice leaves out its successful rerun", plugins=("hash",))
def _(daemon):
    daemon.start()
    _, paper = failed_order(daemon)
    paper.write_text("a hat", encoding="utf-8")
    wait_for_state(daemon, act(daemon, "rerun", "--name", "order")["jobs"][0]["job"], "succeeded")

    require_counts(act(daemon, "rerun", "--name", "order"), 0, already_rerun=2)


@case("R2: a rerun by key that is typed twice runs the job once more", plugins=("demo",))
def _(daemon):
    daemon.start()
    submit(daemon, {"key": "order-7", "steps": [step("it", "demo.noop")]}, "--wait")
    by_key = ("rerun", "--again", "--key", "order-7")
    wait_for_state(daemon, act(daemon, *by_key)["jobs"][0]["job"], "succeeded")

    require_counts(act(daemon, *by_key), 0, already_rerun=2)
    require_counts(act(daemon, *by_key, "--even-if-rerun"), 1)


@case("R2: a bulk verb asks either a flagged job or its body", plugins=("demo", "wait"))
def _(daemon):
    daemon.start()
    code = {"$cel": "'line_' + string(index)"}
    job = submit(daemon, {"expressions": True, "steps": [
        step("pivot", "demo.noop", pivot=True),
        step("hold", "demo.refuse", {"code": code}, for_each="[0, 1, 2]")]})

    def wait_until_parked(path):
        wait_for(f"{path} parks", lambda: shown(daemon, job).get("trouble", {}).get("path") == path)

    wait_until_parked("hold[0]")
    require_counts(act(daemon, "retry", "--attention"), 1, bodies=1)
    wait_until_parked("hold[0]")
    require_counts(act(daemon, "skip", "--attention", "hold[0]", "--reason", "a"), 1, bodies=1)
    wait_until_parked("hold[1]")
    require_counts(act(daemon, "skip", "--attention", "hold", "--reason", "a"), 1)
    wait_until_parked("hold[2]")

    late = daemon.stepctl("job", "skip", job, "hold[0]", "--reason", "a", check=False).stderr
    require_in([f"step hold[0] of job {job}: its iteration has ended", f"job why {job}"], late)


@case("R2: an unsettled rerun counts and only a bulk rerun takes even_if_rerun", plugins=("wait",))
def _(daemon):
    daemon.start()
    job = submit(daemon, ("wait.event", {"key": "go"}))
    daemon.stepctl("job", "cancel", job)
    wait_for_state(daemon, job, "cancelled")
    rerun(daemon, job, "waiting")

    require_counts(act(daemon, "rerun", "--state", "cancelled"), 0, already_rerun=1)
    single = daemon.stepctl("job", "rerun", job, "--even-if-rerun", check=False)
    require(single.returncode == 2 and "is for a filter" in single.stderr, single.stderr)
    for verb, value in (("undo", True), ("rerun", "yes")):
        status, text = daemon.ask("POST", "/v1/jobs:act", json.dumps(
            {"verb": verb, "filter": {}, "even_if_rerun": value}))
        require(status == 422 and "even_if_rerun" in text, text)
    require(len(shown(daemon, job)["derived"]) == 1, "it was rerun again")


def require_one_rerun_each(hosts):
    """Sends bulk reruns to the hosts at once. The reruns wait, so each would count as a double."""
    order = json.dumps({"steps": [step("it", "wait.event", {"key": "go"})]}) + "\n"
    hosts[0].stepctl("job", "submit", "-", given=order * 20)
    act(hosts[0], "cancel", "--since", "1h")
    wait_for("all are cancelled",
             lambda: len(hosts[0].get("/v1/jobs?state=cancelled")["jobs"]) == 20)
    request = json.dumps({"verb": "rerun", "filter": {"state": ["cancelled"]}, "expect": 20})

    with ThreadPoolExecutor(len(hosts)) as pool:
        answers = list(pool.map(lambda host: host.ask("POST", "/v1/jobs:act", request), hosts))

    # A request that comes too late finds fewer jobs than it expects.
    require({status for status, _ in answers} <= {200, 409}, answers)
    done = [json.loads(text) for status, text in answers if status == 200]
    require(sum(answer["accepted"] for answer in done) == 20, [each["accepted"] for each in done])
    for answer in done:
        require_counts(answer, answer["accepted"], already_rerun=20 - answer["accepted"])
    require(len(hosts[0].get("/v1/jobs?limit=200")["jobs"]) == 40, "a job was rerun twice")


@case("R2: simultaneous bulk reruns rerun each job once", plugins=("wait",))
def _(daemon):
    daemon.start()
    require_one_rerun_each([daemon] * 6)


@case("R2 N1: simultaneous bulk reruns on two hosts rerun each job once", plugins=("wait",))
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        require_one_rerun_each(cluster.start() * 3)


if __name__ == "__main__":
    sys.exit(main())
