#!/usr/bin/env python3
"""What is ignored, dropped or stuck is reported."""

import json
import sys
import time

from case import (CASES, case, main, require, require_in, require_in_time, shown, step, wait_for,
                  wait_for_state)
from definitions_test import post
from function_names_test import NAME, ORDER, USERS, join, status_of
from schedules_test import (BLOCKED, HOUR, NOOP, apply, backfill, instants, jobs, move_due, refused,
                            rfc3339, schedule, seconds)
from step_server_support import configure
from stores import edit_store

CASES.clear()  # Those of the imported files run there.

PLUGINS = ("demo", "wait")
FAST = {"initial": "1ms", "max": "100ms"}
FAILS = step("ship", "demo.flaky", {"failures": 1000}) | {"retry": FAST}

# Exactly the lines that end in a comment are reported.
IGNORED_IN_JOB = """\
on_settled: rerun_unsuccessful  #
steps:
  - id: a
    step: wait.event
    args: {key: k, on_timeout: go_on}  #
    heartbeat: 1s  #
    catch:
      - {codes: [timed_out], output: 1}
      - {codes: [timed_out], output: 2}  #
      - {codes: [timed_out], in_doubt: true, output: 3}
  - {id: b, step: wait.sleep, args: {time: 1h}, timeout: 1s}  #
  - {id: c, step: shop.order, args: {order: 1}, timeout: 1h}  #
  - {id: d, step: shop.order, args: {order: 1}, retry: {attempts_max: 2}}  #
  - {id: e, step: demo.noop, timeout: 1s, heartbeat: 2s}  #
  - {id: f, step: demo.noop, timeout: 2s, heartbeat: 1s, retry: {initial: 1h, max: 2h}}
  - {id: g, step: demo.noop, retry: {initial: 1h}}  #
  - {id: h, step: demo.noop, retry: {initial: 5m, multiplier: 3}}  #
  - {id: i, step: demo.undoable, args: {note: n}, retry: {attempts_max: 1, initial: 1s}}
  - {id: j, step: demo.undoable, args: {note: n}, compensate_timeout: 1s}
  - {id: k, step: demo.noop, compensate_retry: {attempts_max: 2}}  #
  - {id: l, step: demo.noop, timeout: 1s, catch: {codes: [timed_out], output: 1}}  #
  - {id: m, step: wait.event, args: {key: k, timeout: 1s}, timeout: 2s}  #
  - {id: o, step: demo.noop, pivot: true}
  - {id: p, step: demo.noop, retry: {attempts_max: 3}}
  - {id: r, step: demo.noop, retry: {attempts_max: 3}, catch: {in_doubt: true, output: 1}}
finally: {step: demo.noop, retry: {attempts_max: 3}}
"""
IGNORED_IN_DEFINITIONS = """\
kind: workflow
name: urgent
priority: 5
steps: [{id: a, step: demo.noop}]
---
kind: workflow
name: approval
steps: [{id: a, step: wait.sleep, args: {time: 1h}, timeout: 1s}]  #
---
kind: limit
name: orders
step: shop.order  #
concurrency: 1
---
kind: schedule
name: daily
every: 1d
zone: Europe/Berlin  #
jitter: 2d  #
catch_up: none
catch_up_window: 3d  #
job: {workflow: urgent}
---
kind: schedule
name: weekly
cron: "@weekly"
zone: Europe/Berlin
catch_up: all  #
catch_up_window: 1d
job: {workflow: urgent}
"""
NEVER_REACHED = """\
kind: queue
name: accounts
concurrency: 2
rate: 1/s
per_key: {key: args.account, concurrency: 3, rate: 5/s}
"""


def define(daemon, **document):
    daemon.stepctl("apply", "-", given=json.dumps(document))


def start(daemon, *steps, **fields):
    return post(daemon, "/v1/jobs", {"steps": steps, **fields})[1]["id"]


def wait_for_attention(daemon, job):
    wait_for("the job asks for attention", lambda: job in [
        line["id"] for line in daemon.get("/v1/jobs?attention=true")["jobs"]])


def wait_for_why(daemon, job, text):
    wait_for(f"why says {text}", lambda: text in daemon.ask("GET", f"/v1/jobs/{job}/why")[1])


@case("J13: a setting without effect is refused with its line", PLUGINS)
def _(daemon):
    daemon.start()
    join(daemon)
    define(daemon, kind="workflow", name="urgent", priority=5, steps=[step("a", "demo.noop")])

    for command, text in ((["apply"], IGNORED_IN_DEFINITIONS), (["job", "plan"], IGNORED_IN_JOB),
                          (["job", "submit"], IGNORED_IN_JOB)):
        done = daemon.stepctl(*command, "-", given=text, check=False)
        found = [line.split(": ")[0] for line in done.stderr.splitlines() if ": error: " in line]
        marked = [f"stdin:{number}" for number, line in enumerate(text.splitlines(), 1)
                  if line.endswith("#")]
        require(done.returncode == 1 and sorted(found) == sorted(marked), done.stderr)
        require_in("put the step into steps", done.stderr)
    require(not daemon.get("/v1/jobs")["jobs"], "a refused job is stored")

    # A stored workflow's own setting, and a number that another one undercuts, refuse nothing.
    done = daemon.stepctl("job", "submit", "-", given="steps: [{id: n, workflow: urgent}]")
    require_in("priority has no effect in a sub-workflow", done.stderr)
    said = daemon.stepctl("apply", "-", given=NEVER_REACHED).stderr
    require(said.count("is never reached") == 2, said)


@case("C4 K8: endless retries past the pivot or under a permit ask for attention", PLUGINS)
def _(daemon):
    daemon.start()
    pivot = step("capture", "demo.noop") | {"pivot": True}
    for retry in ({"attempts_max": 1, "initial": "5m"}, FAST):
        job = start(daemon, pivot, FAILS | {"retry": retry}, *BLOCKED["steps"])
        wait_for_attention(daemon, job)
        wait_for_why(daemon, job, "After the pivot a step is retried without end")
        wait_for("the step is skipped between two calls", lambda job=job: daemon.stepctl(
            "job", "skip", job, "ship", "--reason", "shipped", check=False).returncode == 0)
        require(not shown(daemon, job)["attention"], "a skipped step still needs attention")

    define(daemon, kind="queue", name="single", concurrency=1)
    holder = start(daemon, FAILS, queue="single")
    wait_for_attention(daemon, holder)
    daemon.stepctl("job", "cancel", holder)

    apply(daemon, tick={"every": "1s", "job": {"steps": [FAILS | {"for_each": [1]}]}})
    first = jobs(daemon, "tick", 2)[0]["id"]
    wait_for_attention(daemon, first)
    wait_for_why(daemon, first, "Schedule tick starts no other job")
    state = schedule(daemon, "tick")
    require(state["attention"] and state["blocked_by"] == first, state)
    require_in("blocked", daemon.stepctl("schedule", "list").stdout)
    apply(daemon, tick={"every": "1s"})
    daemon.stepctl("job", "cancel", first)
    wait_for("the schedule recovers", lambda: not schedule(daemon, "tick")["attention"])


@case("K4 K8: a queue keeps a backfill and what it drops counts as skipped", PLUGINS)
def _(daemon):
    daemon.start()
    now = int(time.time())
    define(daemon, kind="queue", name="single", concurrency=1, overlap="skip")
    apply(daemon, hourly={"every": "1h", "start": rfc3339(now - 9.5 * HOUR), "overlap": "allow",
                          "job": NOOP | {"queue": "single"}})
    start(daemon, *BLOCKED["steps"], queue="single")

    backfill(daemon, "hourly", rfc3339(now - 3 * HOUR), rfc3339(now))
    wait_for_state(daemon, daemon.stepctl("schedule", "run", "hourly").stdout.strip(), "cancelled")
    daemon.stepctl("event", "send", "go")

    for job in jobs(daemon, "hourly", 4)[:3]:
        wait_for_state(daemon, job["id"], "succeeded")
    require(schedule(daemon, "hourly")["skipped"] == 1, schedule(daemon, "hourly"))


@case("K6 K8: a jittered job does not start after its schedule was paused or deleted", PLUGINS)
def _(daemon):
    daemon.start()
    instant = int(time.time()) + 7
    names = [f"s{number}" for number in range(30)]  # Half of them start in the last five seconds.
    apply(daemon, **dict.fromkeys(names, {"every": "1h", "start": rfc3339(instant),
                                          "jitter": "10s", "overlap": "allow"}))
    starts = {name: seconds(schedule(daemon, name)["next_starts"][0]) for name in names}
    require_in_time(time.time() < instant, "the schedules were applied too late")
    resumed, paused, deleted = sorted(names, key=starts.get)[-3:]
    job = {name: jobs(daemon, name, 1)[0]["id"] for name in (resumed, paused, deleted)}

    for verb, name in (("pause", resumed), ("resume", resumed), ("pause", paused),
                       ("delete", deleted)):
        daemon.stepctl("schedule", verb, name)
    require_in_time(time.time() < starts[resumed], "the schedules were stopped too late")
    daemon.stop()
    daemon.start()

    for name, expected in ((resumed, "succeeded"), (paused, "cancelled"), (deleted, "cancelled")):
        ended = wait_for_state(daemon, job[name], "succeeded", "cancelled")
        require(ended["state"] == expected, ended)
    wait_for_why(daemon, job[paused], "its schedule was paused or deleted")
    require(schedule(daemon, paused)["skipped"] == 1, schedule(daemon, paused))


@case("K3 K8: a due time from other rules for the zone fires once", PLUGINS)
def _(daemon):
    daemon.start()
    instant = (int(time.time()) - HOUR // 2) // 60 * 60
    daily = {"cron": time.strftime("%M %H * * *", time.gmtime(instant))}
    shifts = {"earlier": -HOUR, "passed": 600, "coming": HOUR}
    apply(daemon, **dict.fromkeys(shifts, daily))
    daemon.stop()
    for name, shift in shifts.items():
        move_due(daemon, shift - 24 * HOUR, name)
    daemon.start()

    for name in shifts:
        require(instants(daemon, name, 1) == [instant], name)
        state = schedule(daemon, name)
        require(seconds(state["next_at"]) == instant + 24 * HOUR and state["missed"] == 0, state)


@case("K3 K8: a firing that other rules for the zone lose counts as missed", PLUGINS)
def _(daemon):
    daemon.start()
    instant = (int(time.time()) - HOUR // 2) // 60 * 60
    at = time.gmtime(instant)
    # Times are hours from `instant`: this host's instants, the stored last firing and the due time.
    stories = {"first": ((-1, 0), -23, 0, {"fired": 1, "missed": 1}),
               "second": ((-1, 0), 0, 1, {"fired": 0, "missed": 1}),
               "later": ((-1, 0), -25, -2, {"fired": 2, "missed": 0}),
               "far-passed": ((-5,), -24, 0, {"fired": 0, "missed": 1}),
               "far-coming": ((0,), -19, 5, {"fired": 0, "missed": 1}),
               "far-later": ((0,), -29, -5, {"fired": 1, "missed": 0})}
    crons = {name: f"{at.tm_min} {','.join(str((at.tm_hour + n) % 24) for n in hours)} * * *"
             for name, (hours, *_) in stories.items()}
    apply(daemon, **{name: {"cron": cron, "catch_up": "all"} for name, cron in crons.items()})
    daemon.stop()
    for name, (_, *stored, _) in stories.items():
        last, due = ((instant + hours * HOUR) * 10**6 for hours in stored)
        edit_store(daemon, f"UPDATE definition SET due = {due}, last_at = {last}, "
                           f"unbroken_since = {last} WHERE name = '{name}'")

    daemon.start()

    for name, (hours, _, _, expected) in stories.items():
        tomorrow = instant + (24 + hours[0]) * HOUR
        wait_for(f"{name} goes on", lambda: seconds(schedule(daemon, name)["next_at"]) == tomorrow)
        counts = {"fired": len(jobs(daemon, name)), "missed": schedule(daemon, name)["missed"]}
        require(counts == expected, (name, counts))
        wait_for(f"{name} is logged",
                 lambda: f"zone rules differ schedule={name} " in daemon.log.read_text())


@case("H1: the name of a function can be deleted once nobody offers or uses it", PLUGINS)
def _(daemon):
    daemon.start()
    worker = join(daemon)
    daemon.stepctl("--tenant", "acme", "apply", "-", given=USERS)
    require_in("still offers", refused(daemon, "workflow", "delete", NAME))
    worker.leave()
    wait_for("the worker has left", lambda: "still offers" not in refused(
        daemon, "workflow", "delete", NAME))
    require_in(['"outer"', '"orders"', '"nightly"', "tenant acme"],
               refused(daemon, "workflow", "delete", NAME))
    post(daemon, "/v1/definitions:apply", {"documents": [], "prune": True}, tenant="acme")

    daemon.stepctl("workflow", "delete", NAME)

    require(status_of(daemon, ORDER) == 422, "a job waits for a function that is gone")
    require(daemon.get("/v1/workflows")["workflows"] == [], "it is still listed")
    join(daemon)
    require(status_of(daemon, ORDER) == 201, "a worker does not bring the name back")


@case("J8: a job whose pinned build is gone asks for attention until that is back", PLUGINS)
def _(daemon):
    daemon.start()
    old = join(daemon, build="1")
    job = start(daemon, *BLOCKED["steps"], step("work", "shop.plain"), pin="exact")
    old.leave()
    join(daemon, build="2")

    daemon.stepctl("event", "send", "go")

    wait_for_attention(daemon, job)
    join(daemon, build="1")
    require(not wait_for_state(daemon, job, "succeeded")["attention"], "the flag stays")


@case("X70: a reload warns of a secret that cannot be read", PLUGINS)
def _(daemon):
    daemon.start()
    configure(daemon, '[secret.bank]\nfile = "bank.secret"\n')
    require_in(["warning", "bank.secret cannot be read"], daemon.stepctl("config", "reload").stderr)
    (daemon.place / "bank.secret").write_text("long enough", "utf-8")
    require("warning" not in daemon.stepctl("config", "reload").stderr, "the warning stays")


if __name__ == "__main__":
    sys.exit(main())
