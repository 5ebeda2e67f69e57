#!/usr/bin/env python3
"""Schedules that are paused, edited or late, or whose zone files differ."""

import json
import shutil
import subprocess
import sys
import time
from typing import Any

from case import CASES, case, main, require, require_in, step, wait_for, wait_for_state
from schedules_test import (
    BLOCKED, HOUR, NOOP, apply, backfill, instants, jobs, move_due, refused, rfc3339, schedule,
    seconds,
)

CASES.clear()  # those of schedules_test


def start_with_zones(daemon, folder):
    plain = daemon.command
    daemon.command = ["env", f"TZDIR={folder}", *plain]
    daemon.start()
    daemon.command = plain


def finish(daemon, job):
    daemon.stepctl("event", "send", "go", "--job", job["id"])
    wait_for_state(daemon, job["id"], "succeeded")


def has_started(daemon, job):
    return "waiting_for_schedule" not in daemon.ask("GET", f"/v1/jobs/{job['id']}/why")[1]


@case("K4: a pause holds a backfill across a restart and lets an undo pass", ("demo", "wait"))
def _(daemon):
    daemon.start()
    now = int(time.time())
    job = {"steps": [step("book", "demo.undoable", {"note": "booked"}), *BLOCKED["steps"]]}
    apply(daemon, hourly={"every": "1h", "start": rfc3339(now - 9.5 * HOUR), "job": job})
    backfill(daemon, "hourly", rfc3339(now - 3 * HOUR), rfc3339(now))
    first, second, third = jobs(daemon, "hourly")
    wait_for("the first job starts", lambda: has_started(daemon, first))

    daemon.stepctl("schedule", "pause", "hourly")
    finish(daemon, first)
    daemon.kill()
    daemon.start()
    undo = daemon.stepctl("job", "undo", first["id"]).stdout.strip()
    wait_for_state(daemon, undo, "compensated", "succeeded")

    require(not has_started(daemon, second), "a held job has started")
    require_in(["the schedule is paused", "schedule resume hourly"],
               daemon.stepctl("job", "why", second["id"]).stdout)
    require_in("until schedule hourly is resumed", daemon.stepctl("job", "list").stdout)
    daemon.stepctl("schedule", "resume", "hourly")
    wait_for("the second job starts", lambda: has_started(daemon, second))

    # The hold ends with the backlog, so a paused schedule can be run by hand again.
    daemon.stepctl("schedule", "pause", "hourly")
    daemon.stepctl("job", "cancel", "--tag", "schedule=hourly", "--yes")
    for each in (second, third):
        wait_for_state(daemon, each["id"], "cancelled")
    finish(daemon, {"id": daemon.stepctl("schedule", "run", "hourly").stdout.strip()})


@case("K4: overlap applies again behind a late firing and skips are counted", ("demo", "wait"))
def _(daemon):
    daemon.start()
    hourly = {"every": "1h", "start": rfc3339(time.time() - 9.5 * HOUR), "job": BLOCKED}
    apply(daemon, skips=hourly, cancels={**hourly, "overlap": "cancel"})
    daemon.stop()
    move_due(daemon, -HOUR, "skips", "cancels")
    daemon.start()
    for name in ("skips", "cancels"):
        late = jobs(daemon, name, 1)[0]
        wait_for("the late job starts", lambda late=late: has_started(daemon, late))
        for _ in range(3):
            daemon.stepctl("schedule", "run", name)

    for name, expected in (("skips", ["waiting", "waiting", "cancelled", "cancelled"]),
                           ("cancels", ["cancelled", "cancelled", "cancelled", "waiting"])):
        for job, state in zip(jobs(daemon, name, 4), expected):
            wait_for_state(daemon, job["id"], state)
    wait_for("the newest job starts", lambda: has_started(daemon, jobs(daemon, "cancels")[-1]))
    require(schedule(daemon, "skips")["skipped"] == 2, schedule(daemon, "skips"))
    require_in(["skipped", "2 firings"], daemon.stepctl("schedule", "show", "skips").stdout)
    require_in('stepd_schedule_skipped_total{schedule="skips"} 2',
               daemon.ask("GET", "/metrics")[1])


@case("K2: after an edit of the instants previous_at is the last firing")
def _(daemon):
    daemon.start()
    job = {**NOOP, "tags": {"since": {"$ref": "/previous_at"}}}
    fired_at = int(time.time()) - HOUR // 2
    apply(daemon, report={"every": "1h", "start": rfc3339(fired_at - HOUR), "job": job})
    daemon.stop()
    move_due(daemon, -HOUR, "report")
    daemon.start()
    wait_for_state(daemon, jobs(daemon, "report", 1)[0]["id"], "succeeded")

    apply(daemon, report={"every": "1s", "catch_up": "all", "job": job})

    second, third = jobs(daemon, "report", 3)[1:3]
    require(seconds(second["tags"]["since"]) == fired_at, second)
    require(seconds(third["tags"]["since"]) == seconds(second["schedule"]["scheduled_at"]), third)


@case("K2: previous_run_at covers the periods of skipped firings", ("wait",))
def _(daemon):
    daemon.start()
    job = {**BLOCKED, "tags": {"since": {"$cel": "previous_run_at"}}}
    apply(daemon, copy={"every": "2s", "job": job})
    first, _, third = jobs(daemon, "copy", 3)[:3]
    wait_for_state(daemon, third["id"], "cancelled")

    finish(daemon, first)

    def started():
        return [each for each in jobs(daemon, "copy", 3)[1:] if each["steps"][0]["calls"]]

    wait_for("another job starts", started)
    following = started()[0]
    require(seconds(following["tags"]["since"]) == seconds(first["schedule"]["scheduled_at"]),
            following)


@case("K2: previous_run_at covers the instants missed during downtime")
def _(daemon):
    daemon.start()
    job = {**NOOP, "tags": {"since": {"$cel": "previous_run_at"}}}
    apply(daemon, copy={"every": "1s", "overlap": "allow", "job": job})
    jobs(daemon, "copy", 1)
    daemon.stop()
    back_at = time.time() + 3
    wait_for("instants are missed", lambda: time.time() > back_at)
    daemon.start()
    wait_for("the schedule fires again", lambda: schedule(daemon, "copy")["missed"])

    fired = jobs(daemon, "copy", 2)
    require([seconds(each["tags"]["since"]) for each in fired[1:]]
            == [seconds(each["schedule"]["scheduled_at"]) for each in fired[:-1]], fired)


@case("K2: the refusal of a Quartz line warns of its days of the week")
def _(daemon):
    daemon.start()
    for line in ("0 0 9 ? * 2-6", "0 9 ? * 2-6"):
        given = json.dumps({"kind": "schedule", "name": "s", "cron": line, "job": NOOP})
        require_in(["Quartz", "1 is Sunday"], refused(daemon, "apply", "-", given=given))


@case("K3: zone files in the slim format give the same instants")
def _(daemon):
    zones = daemon.place / "zones"
    subprocess.run([shutil.which("zic") or "/usr/sbin/zic", "-b", "slim", "-d", zones,
                    "/usr/share/zoneinfo/tzdata.zi"], check=True, capture_output=True)
    start_with_zones(daemon, zones)
    for zone, day, offset in (("Europe/Lisbon", "01-15", "+00:00"),
                              ("Europe/Lisbon", "07-15", "+01:00"),
                              ("America/Nuuk", "01-15", "-02:00")):
        apply(daemon, nine={"cron": "0 9 * * *", "zone": zone, "start": f"2045-{day}T00:00:00Z"})
        first = schedule(daemon, "nine")["next"][0]
        require(first == f"2045-{day}T09:00:00{offset}", (zone, first))


@case("K3: other zone rules are logged also after an edit or a pause or a missed instant")
def _(daemon: Any) -> None:
    zones = daemon.place / "zones"
    zones.mkdir()
    shutil.copy("/usr/share/zoneinfo/Etc/GMT", zones / "Changed")
    start_with_zones(daemon, zones)
    # After the update, the stored due time is still an instant, but the second of its day.
    hour = time.gmtime().tm_hour
    twice = {"cron": f"0 {(hour + 6) % 24},{(hour + 7) % 24} * * *", "catch_up": "none"}
    stories = ("new", "edited", "retimed", "resumed", "missed")
    for group, zone in (("same", "UTC"), ("other", "Changed")):
        fields = twice | {"zone": zone}
        apply(daemon, **{f"{group}-{story}": fields for story in stories})
        apply(daemon, **{f"{group}-edited": fields | {"overlap": "allow"},
                         f"{group}-retimed": fields | {"start": "2020-01-01T00:00:00Z"}})
        for verb in ("pause", "resume"):
            daemon.stepctl("schedule", verb, f"{group}-resumed")
    daemon.stop()
    move_due(daemon, -24 * HOUR, "same-missed", "other-missed")
    start_with_zones(daemon, zones)
    wait_for("two instants are missed", lambda: schedule(daemon, "other-missed")["missed"] == 2)
    daemon.stop()
    require("zone rules differ" not in daemon.log.read_text(), "equal rules got a warning")

    shutil.copy("/usr/share/zoneinfo/Etc/GMT-1", zones / "Changed")
    start_with_zones(daemon, zones)

    wait_for("each schedule of the zone is logged", lambda: all(
        f"zone rules differ schedule=other-{story} " in daemon.log.read_text()
        for story in stories))
    require("differ schedule=same" not in daemon.log.read_text(), "equal rules got a warning")


@case("S1: instants are caught up after a start without their zone")
def _(daemon):
    daemon.start()
    apply(daemon, tick={"every": "1s", "zone": "Asia/Tokyo", "catch_up": "all", "overlap": "allow",
                        "job": NOOP | {"args": {"at": {"$cel": "scheduled_at"}}}})
    jobs(daemon, "tick", 1)
    daemon.stop()

    start_with_zones(daemon, daemon.place)
    wait_for("the schedule asks for attention", lambda: schedule(daemon, "tick")["attention"])
    due = seconds(schedule(daemon, "tick")["next_at"])
    wait_for("two instants pass", lambda: time.time() > due + 2)
    daemon.stop()
    daemon.start()

    wait_for("it has caught up", lambda: instants(daemon, "tick")[-1] > due + 2)
    fired = instants(daemon, "tick")
    require(fired == list(range(fired[0], fired[-1] + 1)), fired)
    require(not schedule(daemon, "tick")["attention"], "the repaired schedule asks for attention")


if __name__ == "__main__":
    sys.exit(main())
