#!/usr/bin/env python3
"""Schedules through stepctl and the daemon. Downtime is made by moving `due` in a stopped store."""

import contextlib
import json
import sys
import time
from datetime import datetime, timezone

from case import (
    SETTLED, case, main, require, require_in, shown, small_disk, step, wait_for, wait_for_state,
)
from notes_plugin import CONFIG, noted, start
from stores import back_up, edit_store, restore

HOUR = 3600
NOOP = {"steps": [step("it", "demo.noop")]}
BLOCKED = {"steps": [step("it", "wait.event", {"key": "go"})]}
REPORT = """\
kind: workflow
name: report
args_schema: {type: object, required: [day], properties: {day: {type: string}}}
steps: [{id: it, step: demo.greet, args: {name: {$text: "WORD ${args.day}"}}}]
"""
NIGHTLY = """\
kind: schedule
name: nightly
cron: " 30  2 * * mon-SUN"
zone: Asia/Kolkata
job:
  workflow: report
  args: {day: {$cel: "format_time(scheduled_at, '%F')"}}
  tags: {since: {$ref: /previous_at}}
"""


def apply(daemon, *flags, **schedules):
    documents = [{"kind": "schedule", "name": name, "job": NOOP, **fields}
                 for name, fields in schedules.items()]
    return daemon.stepctl("apply", "-", *flags, given=json.dumps(documents)).stdout


def refused(daemon, *arguments, given=None):
    answer = daemon.stepctl(*arguments, given=given, check=False)
    require(answer.returncode != 0, f"{arguments} was not refused: {answer}")
    return answer.stderr


def schedule(daemon, name):
    return daemon.get(f"/v1/schedules/{name}")


def seconds(text):
    return int(datetime.fromisoformat(text).timestamp())


def rfc3339(second):
    return datetime.fromtimestamp(int(second), timezone.utc).isoformat()


def jobs(daemon, name, at_least=0):
    """The schedule's jobs, the oldest first."""
    def enough():
        lines = daemon.get(f"/v1/jobs?tag=schedule%3D{name}&limit=200")["jobs"]
        return [lines] if len(lines) >= at_least else None

    lines = wait_for(f"{name} has {at_least} jobs", enough)[0]
    require(all(line["key"] is None for line in lines), f"an internal key is shown: {lines}")
    return [shown(daemon, line["id"]) for line in reversed(lines)]


def instants(daemon, name, at_least=0):
    return [seconds(job["schedule"]["scheduled_at"]) for job in jobs(daemon, name, at_least)]


def move_due(daemon, by, *names):
    edit_store(daemon, f"UPDATE definition SET due = due + {by * 10**6} "
                       f"WHERE name IN ({str(list(names))[1:-1]})")


def backfill(daemon, name, first, last, *flags):
    return json.loads(daemon.stepctl("--output", "json", "schedule", "backfill", name,
                                     "--from", first, "--to", last, *flags).stdout)


@case("S1: each instant fires once across kill -9, and a pause catches nothing up")
def _(daemon):
    daemon.start()
    tick = {"every": "1s", "catch_up": "all", "overlap": "allow"}
    apply(daemon, tick=tick)
    for count in (1, 3):
        jobs(daemon, "tick", count)
        daemon.kill()
        killed_at = int(time.time())
        wait_for("an instant comes while it is down", lambda: time.time() > killed_at + 1)
        daemon.start()
        apply(daemon, tick={**tick, "description": f"changed after {count}"})
    jobs(daemon, "tick", 5)
    daemon.stepctl("schedule", "pause", "tick")
    fired = instants(daemon, "tick")
    require(fired == list(range(fired[0], fired[0] + len(fired))), fired)

    apply(daemon, tick=tick, witness=tick)
    jobs(daemon, "witness", 2)
    daemon.stepctl("schedule", "delete", "witness")
    paused = schedule(daemon, "tick")
    require(paused["paused"] and paused["next_at"] is None and paused["missed"] == 0, paused)
    require(seconds(paused["last_at"]) == fired[-1] and instants(daemon, "tick") == fired, paused)
    require(paused["last_job"] == jobs(daemon, "tick")[-1]["id"], paused)
    resumed_at = time.time()
    daemon.stepctl("schedule", "resume", "tick")
    require(instants(daemon, "tick", len(fired) + 1)[len(fired)] > resumed_at, "it has caught up")
    daemon.stepctl("schedule", "delete", "tick")
    require(daemon.get("/v1/schedules")["schedules"] == [], "it is still listed")
    require_in("tick", refused(daemon, "schedule", "run", "tick"))


@case("S1: overlap skips or cancels, and tenants have their own schedules", ("demo", "wait"))
def _(daemon):
    daemon.start()
    apply(daemon, skips={"every": "1s", "job": BLOCKED},
          cancels={"every": "1s", "overlap": "cancel", "job": BLOCKED})
    apply(daemon, "--tenant", "acme", skips={"every": "1s"})

    first, second = jobs(daemon, "skips", 2)[:2]
    require_in("overlap", json.dumps(wait_for_state(daemon, second["id"], "cancelled")))
    require(shown(daemon, first["id"])["state"] not in SETTLED, "the first job has not stayed")
    wait_for_state(daemon, jobs(daemon, "cancels", 2)[0]["id"], "cancelled")
    daemon.stepctl("schedule", "pause", "cancels")
    daemon.stepctl("event", "send", "go", "--job", jobs(daemon, "cancels")[-1]["id"])
    wait_for_state(daemon, jobs(daemon, "cancels")[-1]["id"], "succeeded")

    wait_for("the other tenant's job succeeds", lambda: json.loads(
        daemon.ask("GET", "/v1/jobs?state=succeeded", tenant="acme")[1])["jobs"])
    require("cancels" not in daemon.stepctl("--tenant", "acme", "schedule", "list").stdout, "leak")
    require_in("cancels", refused(daemon, "--tenant", "acme", "schedule", "pause", "cancels"))


@case("S1: a firing is caught up however late it is unless the schedule states a window")
def _(daemon):
    daemon.start()
    week = 7 * 24 * HOUR
    last = int(time.time()) - 25 * HOUR
    weekly = {"every": "7d", "start": rfc3339(last - 10 * week)}
    apply(daemon, latest=weekly, all={**weekly, "catch_up": "all"},
          fresh={**weekly, "catch_up_window": "1d"})
    daemon.stop()
    move_due(daemon, -2 * week, "latest", "all", "fresh")
    daemon.start()

    require(instants(daemon, "latest", 1) == [last], "latest")
    require(instants(daemon, "all", 2) == [last - week, last], "all")
    wait_for("both count as missed", lambda: schedule(daemon, "fresh")["missed"] == 2)
    require(not jobs(daemon, "fresh"), "an instant outside the window has fired")


@case("S1 K4: downtime is caught up as asked, and a due time in the far future is corrected")
def _(daemon):
    daemon.start()
    last = int(time.time()) - HOUR // 2
    hourly = {"every": "1h", "start": rfc3339(last - 100 * HOUR)}
    picky = {**NOOP, "args": {"n": {"$cel": f"scheduled_at == '{rfc3339(last)}' ? 1 / 0 : 1"}}}
    apply(daemon, latest=hourly, none={**hourly, "catch_up": "none"}, ahead=hourly,
          all={**hourly, "catch_up": "all", "catch_up_window": "3h"},
          picky={**hourly, "job": picky})
    daemon.stop()
    move_due(daemon, -5 * HOUR, "latest", "none", "all", "picky")
    move_due(daemon, 9000 * HOUR, "ahead")
    daemon.start()

    require(instants(daemon, "all", 3) == [last - 2 * HOUR, last - HOUR, last], "all")
    for job in jobs(daemon, "all"):
        wait_for_state(daemon, job["id"], "succeeded")
    require(instants(daemon, "latest", 1) == [last] and not jobs(daemon, "none"), "latest, none")
    wait_for("the refusal is logged", lambda: "firing refused" in daemon.log.read_text())
    listed = {each["name"]: each for each in daemon.get("/v1/schedules")["schedules"]}
    missed = {name: each["missed"] for name, each in listed.items()}
    require(missed == {"latest": 4, "none": 5, "all": 2, "ahead": 0, "picky": 4}, missed)
    require({name: seconds(each["next_at"]) for name, each in listed.items()}
            == dict.fromkeys(listed, last + HOUR) | {"picky": last}, listed)
    require([name for name, each in listed.items() if each["attention"]] == ["picky"], listed)
    require_in("/job/args/n", daemon.stepctl("schedule", "show", "picky").stdout)
    apply(daemon, picky=hourly)
    require(instants(daemon, "picky", 1) == [last], "the refused firing is lost")
    require(not schedule(daemon, "picky")["attention"], "a corrected schedule asks for attention")

    counts = backfill(daemon, "all", rfc3339(last - 4 * HOUR), rfc3339(last))
    require(counts == {"instants": 5, "submitted": 2, "skipped": 3}, counts)


@case("K2 K4: run and backfill submit the latest workflow once", ("demo", "wait"))
def _(daemon):
    daemon.start()
    daemon.stepctl("apply", "-", given=REPORT.replace("WORD", "old") + "---\n" + NIGHTLY)
    daemon.stepctl("schedule", "pause", "nightly")
    require(daemon.stepctl("schedule", "show", "nightly").stdout.count("T02:30:00+05:30") == 5,
            schedule(daemon, "nightly"))
    daemon.stepctl("apply", "-", given=REPORT.replace("WORD", "new"))
    require_in("nightly", refused(daemon, "workflow", "delete", "report"))

    ran = wait_for_state(daemon, daemon.stepctl("schedule", "run", "nightly").stdout.strip(),
                         "succeeded")
    require_in("new 20", ran["output"]["text"])
    twice = [daemon.ask("POST", "/v1/schedules/nightly:run", '{"request_id": "r"}') for _ in "12"]
    require(twice[0] == twice[1] and len(jobs(daemon, "nightly")) == 2, twice)

    days = ("--from", "2020-01-01T02:30:00+05:30", "--to", "2020-01-03T02:30:00+05:30")
    require_in("retention.keys", refused(daemon, "schedule", "backfill", "nightly", *days))
    require(backfill(daemon, "nightly", days[1], days[3], "--force")["submitted"] == 3, "force")
    last = wait_for_state(daemon, jobs(daemon, "nightly")[-1]["id"], "succeeded")
    require_in("new 2020-01-03", last["output"]["text"])
    require(last["tags"]["since"] == "2020-01-02T02:30:00+05:30", last)
    for first, to, fact in (("1980-01-01T00:00:00Z", days[3], "10000"),
                            (days[1], "2999-01-01T00:00:00Z", "future"),
                            (days[3], days[1], "before from"), ("soon", days[3], "RFC 3339")):
        require_in(fact, refused(daemon, "schedule", "backfill", "nightly", "--force",
                                 "--from", first, "--to", to))

    now = int(time.time())
    apply(daemon, blocked={"every": "1h", "start": rfc3339(now - 3 * HOUR), "job": BLOCKED})
    period = (rfc3339(now - 2 * HOUR), rfc3339(now - HOUR))
    backfill(daemon, "blocked", *period)
    first, second = jobs(daemon, "blocked")
    require_in("blocked", daemon.stepctl("job", "why", second["id"]).stdout)
    daemon.stepctl("job", "cancel", first["id"])
    wait_for_state(daemon, first["id"], "cancelled")
    require(backfill(daemon, "blocked", *period)["submitted"] == 1, "only the cancelled one")


@case("A11 S1: a firing that a restore repeats has the same idempotency key", (), CONFIG)
def _(daemon):
    start(daemon)
    job = {"steps": [step("it", "notes.act", {"what": "fired"})]}
    hourly = {"every": "1h", "start": rfc3339(time.time() - 1.5 * HOUR), "catch_up": "all"}
    apply(daemon, notes={**hourly, "job": job})
    backup = back_up(daemon)

    def fire_two(count):
        move_due(daemon, -2 * HOUR, "notes")
        daemon.start()
        return [note["key"] for note in noted(daemon, "fired", count)]

    daemon.stop()
    keys = fire_two(2)
    daemon.stop()
    restore(daemon, backup)
    require(fire_two(4) == keys * 2 and keys[0] != keys[1], keys)

    rerun = wait_for_state(daemon, jobs(daemon, "notes")[0]["id"], "succeeded")
    daemon.stepctl("job", "rerun", "--again", rerun["id"])
    require(noted(daemon, "fired", 5)[4]["key"] not in keys, "a rerun has repeated a key")

    daemon.stop()
    restore(daemon, backup)
    daemon.start()
    backfill(daemon, "notes", hourly["start"], rfc3339(time.time()))
    require([note["key"] for note in noted(daemon, "fired", 7)[5:]] == keys, "a backfill's are new")


def refuses_ballast(daemon, size):
    job = {**NOOP, "delay": "1h", "args": {"a": "A" * size}}
    status, text = daemon.ask("POST", "/v1/jobs", json.dumps(job))
    require(status in (201, 507), text)
    return status == 507


@case("S1 D4: firings that find the disk full are caught up as after downtime")
def _(daemon):
    with small_disk(daemon, daemon.state):
        daemon.start()
        filler = daemon.state / "filler"
        tick = {"every": "1s", "overlap": "allow", "job": {**NOOP, "args": {"a": "A" * 30_000}}}
        apply(daemon, latest=tick, all={**tick, "catch_up": "all"})
        with contextlib.suppress(OSError), filler.open("wb", buffering=0) as file:
            while True:
                file.write(bytes(1 << 20))
        # The store's files still have room, which other jobs use up faster than the firings.
        wait_for("a large job finds no room", lambda: refuses_ballast(daemon, 300_000))
        wait_for("firings find no room", lambda: refuses_ballast(daemon, 30_000)
                 and time.time() - 3 > seconds(schedule(daemon, "latest")["next_at"]), interval=0.2)
        wait_for("the full disk is logged", lambda: "storage held" in daemon.log.read_text())
        filler.unlink()
        freed_at = int(time.time())

        wait_for("both fire again", lambda: all(
            seconds(schedule(daemon, name)["next_at"]) > freed_at for name in ("all", "latest")))
        for name in ("all", "latest"):
            daemon.stepctl("schedule", "pause", name)
        fired = instants(daemon, "all")
        require(fired == list(range(fired[0], fired[0] + len(fired))), fired)
        some, missed = instants(daemon, "latest"), schedule(daemon, "latest")["missed"]
        require(missed > 0 and len(some) + missed == some[-1] - fired[0] + 1, (some, missed))


@case("K2: a bad schedule is refused with its file and line")
def _(daemon):
    daemon.start()
    daemon.stepctl("apply", "-", given=REPORT)
    file = daemon.place / "nightly.yaml"
    cron, zone, day = " 30  2 * * mon-SUN", "Asia/Kolkata", "format_time(scheduled_at, '%F')"
    for old, new, line, fact in (
            (cron, "0 0 30 2 *", 3, "never fires"),
            (cron, "0 30 2 * * *", 3, "has 6 fields"),
            (cron, "CRON_TZ=UTC 0 9 * * *", 3, "field zone"),
            (cron, "0 9 * * 1, 2", 3, "after a comma"),
            (zone, "asia/kolkata", 4, "case matters"),
            (f"zone: {zone}", "catch_up: false", 4, '"latest"'),
            (zone, "Mars/Olympus", 4, "time zone database"),
            (zone, "/usr/share/zoneinfo/UTC", 4, "paths"),
            (f"zone: {zone}", "every: 5m", 4, "cannot be combined"),
            (f"zone: {zone}", "overlap: skipp", 4, '"skip"'),
            (f"zone: {zone}", "end: tomorrow", 4, "RFC 3339"),
            ("zone:", "timezone:", 4, '"zone"'),
            ("workflow: report", "workflow: nothing", 6, '"nothing"'),
            (day, "1", 7, "string"),
            (day, "sheduled_at", 7, "can read scheduled_at"),
            ("tags: {since: {$ref: /previous_at}}", "key: k", 8, "must be left out"),
            ("tags: {since: {$ref: /previous_at}}", "queue: none", 8, '"none"')):
        file.write_text(NIGHTLY.replace(old, new))
        require_in([f"{file}:{line}: error", fact], refused(daemon, "apply", file))
    require(daemon.get("/v1/schedules")["schedules"] == [], "a refused schedule is stored")


@case("K2: a schedule fires from its start to its end and the list has pages")
def _(daemon):
    daemon.start()
    first = int(time.time()) + 6
    apply(daemon, later={"cron": "@yearly"}, brief={
        "every": "1s", "start": rfc3339(first), "end": rfc3339(first + 1), "catch_up": "all",
        "overlap": "allow"})
    wait_for("it has ended", lambda: schedule(daemon, "brief")["next_at"] is None)
    require(instants(daemon, "brief") == [first, first + 1], instants(daemon, "brief"))
    for query, names, following in (("limit=1", ["brief"], "brief"),
                                    ("after=brief", ["later"], None)):
        page = daemon.get(f"/v1/schedules?{query}")
        require([each["name"] for each in page["schedules"]] == names, page)
        require(page["next"] == following, page)


if __name__ == "__main__":
    sys.exit(main())
