#!/usr/bin/env python3
"""Prints reference_firings.txt: firings around daylight-saving changes, computed without stepd.

usage: make_reference.py > tests/schedule/reference_firings.txt

Needs systemd, and croniter from PyPI. croniter parses each expression, and
`systemd-analyze calendar` computes its firings in the zone. systemd differs from K3 in two ways,
which the file's header states. Its results are printed unchanged, and the instants that K3 adds
stand beside them. Those come from croniter's local times and Python's zoneinfo. Any other
difference between the two ends this script.
"""

import itertools
import os
import re
import subprocess
from datetime import datetime, timedelta, timezone
from importlib.metadata import version
from zoneinfo import ZoneInfo

from croniter import croniter

# A past year, so that new zone data does not change the results.
YEAR = 2024
ZONES = ["Europe/Berlin", "America/New_York", "Australia/Sydney", "America/Santiago",
         "Europe/London", "America/Havana", "Australia/Lord_Howe"]
TIMES = ["* *", "*/15 *", "7 *", "0 */2", "30 */3", "0 0", "30 0", "0 1", "45 1", "0 2", "15 2",
         "30 2", "0 3", "59 23", "*/20 1-3", "0,30 0-4", "10-50/20 2", "0 0-23", "5,35 23,0,1",
         "0 9-17/4"]
DAYS = ["* * *", "* * SUN", "* * 6-7"]
OTHERS = ["@hourly", "@daily", "@weekly", "@monthly", "@yearly", "0 12 L 2 *", "0 8 * * mon-fri"]
OTHER_TIMES = ["30 2", "0 0", "30 1", "0 */6"]
OTHER_DAYS = ["L * *", "31 * *", "1,15 * *", "*/10 * *", "3-10 3,4,9-11 *", "* MAR,oct *",
              "* */3 *", "13 * 5", "1-7 * 0", "25-31 Mar-Nov/7 *", "* * 1-5/2", "6,7,27 * sat"]
WEEKDAYS = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
HEADER = """\
# Made by make_reference.py with {systemd} and croniter {croniter}. Do not edit.
# zone | cron | start | systemd's firings after the start | instants that K3 adds
# The start is in minutes since 1970. Each firing is in minutes after the one before, and 5*3 is
# 5 5 5. Added instants are written likewise, from the start.
# systemd differs from K3 in two ways: it drops a local time that daylight saving skips, and it
# fires a repeated local time only once even if the hour is *. The last column has those instants.
"""


def expressions() -> list[str]:
    pairs = [*itertools.product(TIMES, DAYS), *itertools.product(OTHER_TIMES, OTHER_DAYS)]
    return [" ".join(pair) for pair in pairs] + OTHERS


def utc(minute: int) -> datetime:
    return datetime.fromtimestamp(minute * 60, timezone.utc)


def minute_of(time: datetime) -> int:
    return int(time.timestamp()) // 60


def local(minute: int, zone: ZoneInfo) -> datetime:
    return utc(minute).astimezone(zone).replace(tzinfo=None, fold=0)


def changes(zone: ZoneInfo) -> list[int]:
    first = minute_of(datetime(YEAR, 1, 1, tzinfo=timezone.utc))
    return [minute for minute in range(first, first + 366 * 1440, 30)
            if local(minute, zone) - local(minute - 1, zone) != timedelta(minutes=1)]


def calendars(cron: str) -> list[str]:
    """As systemd's calendar events: two if either day field may match."""
    minutes, hours, days, months, weekdays = croniter(cron).expanded

    def listed(values: list) -> str:
        return ",".join(map(str, values))

    date = f"*-{listed(months)}" + ("~1" if days == ["l"] else f"-{listed(days)}")
    time = f"{listed(hours)}:{listed(minutes)}:00"
    if weekdays == ["*"]:
        return [f"{date} {time}"]
    on_weekdays = f"{listed([WEEKDAYS[day % 7] for day in weekdays])} *-{listed(months)}-* {time}"
    return [on_weekdays] if days == ["*"] else [on_weekdays, f"{date} {time}"]


def by_systemd(cron: str, zone: ZoneInfo, start: int, count: int) -> list[int]:
    printed = subprocess.run(
        ["systemd-analyze", "calendar", f"--iterations={count}", f"--base-time=@{start * 60}",
         *(f"{calendar} {zone.key}" for calendar in calendars(cron))],
        env={**os.environ, "TZ": "UTC"}, capture_output=True, text=True, check=True).stdout
    times = re.findall(r"(?:Next elapse|Iter\. #\d+): \w+ (\S+ \S+) UTC", printed)
    return sorted({minute_of(datetime.fromisoformat(time + "+00:00")) for time in times})


def by_croniter(cron: str, zone: ZoneInfo, start: int, until: int) -> tuple[set[int], set[int]]:
    """The instants up to the second after `until`: the plain ones, and those that K3 adds."""
    follows_clock = cron == "@hourly" or cron[0] != "@" and cron.split()[1][0] == "*"
    plain: set[int] = set()
    added: set[int] = set()
    matches = croniter(cron, local(start, zone))
    while sum(minute > until for minute in plain) < 2:
        time = matches.get_next(datetime)
        first, second = (minute_of(time.replace(tzinfo=zone, fold=fold)) for fold in (0, 1))
        if first <= second:
            plain.add(first)
        if first < second and follows_clock:
            added.add(second)
        if first > second and not follows_clock:
            added.add(next(at for at in range(second, first + 1) if local(at, zone) > time))
    return plain, added - plain


def packed(start: int, minutes: list[int]) -> str:
    steps = [after - before for before, after in itertools.pairwise([start, *minutes])]
    runs = [(step, len(list(same))) for step, same in itertools.groupby(steps)]
    return " ".join(f"{step}*{count}" if count > 1 else str(step) for step, count in runs)


def line(cron: str, zone: ZoneInfo, change: int) -> str:
    before = croniter(cron, local(change - 120, zone)).get_prev(datetime)
    start = minute_of(before.replace(tzinfo=zone)) - 1
    plain, added = by_croniter(cron, zone, start, change + 120)
    firings = [at for at in by_systemd(cron, zone, start, len(plain)) if at <= max(plain)]
    if set(firings) != plain:
        raise SystemExit(f"systemd and croniter differ: {cron} in {zone} after {utc(start)}: "
                         f"{[str(utc(at)) for at in sorted(plain ^ set(firings))]}")
    return f"{zone}|{cron}|{start}|{packed(start, firings)}|{packed(start, sorted(added))}"


def main() -> None:
    systemd = subprocess.run(["systemd-analyze", "--version"], capture_output=True, text=True,
                             check=True).stdout.splitlines()[0]
    print(HEADER.format(systemd=systemd, croniter=version("croniter")), end="")
    zones = itertools.cycle([(ZoneInfo(name), changes(ZoneInfo(name))) for name in ZONES])
    for cron in expressions():
        for zone, both in itertools.islice(zones, 2):
            for change in both:
                print(line(cron, zone, change))


if __name__ == "__main__":
    main()
