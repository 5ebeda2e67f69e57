#!/usr/bin/env python3
"""A rerun that states nothing repeats no effect, and a resumed job keeps `job.id`."""

import json
import sys

import notes_plugin
from case import case, main, require, require_in, run_stepd, shown, step, submit, wait_for_state
from notes_plugin import all_notes

CHARGE = step("charge", "notes.act", {"what": "charge"})
PLUGINS = ("demo", "wait")


def gate(name="ship"):
    """This step fails its job unless the event of its name has been sent."""
    return step(name, "wait.event", {"key": name, "timeout": "50ms"})


def rerun(daemon, job, *flags):
    return daemon.stepctl("-q", "job", "rerun", job, *flags).stdout.strip()


def refusal(daemon, job):
    ended = daemon.stepctl("job", "rerun", job, check=False)
    require(ended.returncode != 0, f"job {job} was rerun: {ended}")
    return ended.stderr


def charges(daemon):
    return [note["key"] for note in all_notes(daemon) if note["what"] == "charge"]


@case("J23: a plain rerun resumes a failed job and refuses any other whose effects stand", PLUGINS,
      notes_plugin.CONFIG)
def _(daemon):
    notes_plugin.start(daemon)
    failed = submit(daemon, {"steps": [CHARGE, gate()]})
    wait_for_state(daemon, failed, "failed")
    daemon.stepctl("event", "send", "ship")

    resumed = rerun(daemon, failed, "--request-id", "r-1")

    require(rerun(daemon, failed, "--request-id", "r-1") == resumed, "the repeat has another job")
    done = wait_for_state(daemon, resumed, "succeeded")
    require(done["steps"][0]["kept_from"] == failed and len(charges(daemon)) == 1, done)
    require_in(resumed, refusal(daemon, failed))
    require_in(["charge", "has taken effect", f"job rerun {resumed} --again"],
               refusal(daemon, resumed))
    status, text = daemon.ask("POST", f"/v1/jobs/{resumed}:rerun", "{}")
    require(status == 409 and "again" in text, (status, text))
    daemon.stepctl("job", "rerun", "--state", "succeeded", "--yes", check=False)
    require(len(daemon.get("/v1/jobs")["jobs"]) == 2, daemon.get("/v1/jobs"))

    daemon.stepctl("event", "send", "ship")
    wait_for_state(daemon, rerun(daemon, resumed, "--again"), "succeeded")
    require(len(set(charges(daemon))) == 2, charges(daemon))


@case("J23: a job without lasting effects is rerun whole but only once", PLUGINS,
      notes_plugin.CONFIG)
def _(daemon):
    notes_plugin.start(daemon)
    for number, first in enumerate((gate("stock"), step("stock", "demo.undoable", {"note": "n"}))):
        job = submit(daemon, {"steps": [first, gate(), CHARGE]})
        wait_for_state(daemon, job, "failed", "compensated")
        for event in ("stock", "ship"):
            daemon.stepctl("event", "send", event)

        again = wait_for_state(daemon, rerun(daemon, job), "succeeded")

        require(not any(each.get("kept_from") for each in again["steps"]), again)
        require_in(again["id"], refusal(daemon, job))
        require(len(charges(daemon)) == number + 1, charges(daemon))


@case("J17: the expressions of a resumed job read the first job's id", PLUGINS, notes_plugin.CONFIG)
def _(daemon):
    notes_plugin.start(daemon)
    own = {"$text": "approval/${job.id}"}
    first = submit(daemon, {"expressions": True, "steps": [
        step("ask", "notes.act", {"what": own}), gate("one"), gate("two"),
        {"id": "each", "for_each": [1], "steps": [step("it", "notes.act", {"what": own})]},
        step("answer", "wait.event", {"key": own})]})
    job = first
    for event in ("one", "two"):
        wait_for_state(daemon, job, "failed")
        daemon.stepctl("event", "send", event)
        job = rerun(daemon, job)

    noted = notes_plugin.noted(daemon, f"approval/{first}", 2)

    daemon.stop()
    require_in("a resume that keeps job.id", json.dumps(
        vars(run_stepd(daemon, "--downgrade", "--dry-run"))))
    daemon.start()
    daemon.stepctl("event", "send", noted[0]["what"])
    wait_for_state(daemon, job, "succeeded")
    require(len(all_notes(daemon)) == 2 and shown(daemon, job)["id"] != first, all_notes(daemon))


if __name__ == "__main__":
    sys.exit(main())
