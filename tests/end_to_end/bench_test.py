#!/usr/bin/env python3
"""The benchmarks at tiny sizes. Nothing is asserted about their timings."""

import json
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from case import case, main, require, require_in, require_in_time

TREE = Path(__file__).resolve().parents[2]
PAGE = "docs/reference/performance.md"
READMES = ("README.md", "docs/zh-CN/README.md")
MARKED = re.compile(r"(<!-- bench:[\w-]+ -->).*?(<!-- /bench -->)", re.DOTALL)
WITHOUT_BASELINE = ("acknowledgements", "longest of its", "resident memory", "check-backs",
                    "another tenant")
# These are the scenarios that the report does not run, with their figures that have a floor.
OTHER_SCENARIOS = {
    "timers": {"timers set", "timers fired, all at once"},
    "idle": set(),
    "webhooks": {"webhooks, each starting a job", "webhooks without a subscriber"},
    "plugins backlog restart side_by_side check_backs": {
        "start with 3 new plugins", "start with 3 known plugins", "first jobs of a large backlog",
        "ten steps side by side"}}
OTHER_FIGURES = {"floor", "resident with the timers", "idle, resident", "idle, of it not of files",
                 "idle, wake-ups of all threads", "resident with it, at most",
                 "start after a kill, first job done", "jobs left prepared, decided"}


def run(*command, code=0):
    ran = subprocess.run([str(word) for word in command], capture_output=True, text=True,
                         check=False, timeout=1000)
    require(ran.returncode == code, f"it ended with {ran.returncode}:\n{ran.stdout}{ran.stderr}")
    return ran


def report(daemon, *options, code=0):
    return run(sys.executable, TREE / "tools/bench/report.py", daemon.build, "--pages",
               daemon.place, *options, code=code)


def copy_pages(folder):
    """Copies the pages with the word STALE in place of all figures, and returns their texts."""
    texts = {}
    for name in (PAGE, *READMES):
        texts[name] = MARKED.sub(r"\1STALE\2", (TREE / name).read_text(encoding="utf-8"))
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(texts[name], encoding="utf-8")
    return texts


def read_pages(folder):
    return {name: (folder / name).read_text(encoding="utf-8") for name in (PAGE, *READMES)}


def rows_of(page):
    """Returns the cells after the first of each generated row."""
    generated = "".join(found[0] for found in MARKED.finditer(page))
    return [[cell.strip() for cell in line.split("|")[2:-1]]
            for line in generated.splitlines() if re.match(r"\| `\w", line)]


def quantity(cell):
    """Returns the figure of a cell; a duration is in seconds, whichever unit the cell uses."""
    number, unit = re.search(r"([\d,.]+) ?(\S+)$", cell).groups()
    return float(number.replace(",", "")) * {"ms": 1e-3, "µs": 1e-6}.get(unit, 1)


@case("the report replaces every figure of the pages with those of one run", ())
def _(daemon):
    before = copy_pages(daemon.place)

    report(daemon, "--scale", "0.01", "--rounds", "1", "--skip", "waits", "failover")

    after = read_pages(daemon.place)
    for name, text in after.items():
        require("STALE" not in text, f"{name} keeps an old figure:\n{text}")
        require(MARKED.sub(r"\1STALE\2", text) == before[name], f"{name} changed outside markers")
    version = run(daemon.build / "bin/stepd", "--version").stdout.strip()
    require_in([version, "cores of", "--scale 0.01 --rounds 1", "5,000 queued jobs"], after[PAGE])
    require("killed host" not in after[PAGE], "a skipped scenario has a row")
    rows = rows_of(after[PAGE])
    for row in rows:
        measurement, value, baseline, ratio, runs = row
        require(runs == "1" and (quantity(value) > 0 or "check-backs" in measurement), f"{row}")
        has_baseline = not any(words in measurement for words in WITHOUT_BASELINE)
        require(bool(baseline) == bool(ratio) == has_baseline, f"the baseline of {row} is wrong")
        if baseline:
            # The page rounds a ratio to two decimals, and each figure to three digits.
            quotient = quantity(value) / quantity(baseline)
            require(abs(float(ratio) - quotient) < 0.005 + 0.011 * quotient,
                    f"{row} is no quotient")
    by_name = {row[0]: row for row in rows}
    for store, others in (("SQLite", ["three steps in Node.js", "three steps in Python"]),
                          ("PostgreSQL", [])):
        names = ("a `for_each` of three", "one of three steps with `catch`", *others)
        baselines = {by_name[f"{name}, {store}"][2] for name in names}
        require(len(baselines) == 1, f"the rows of {store} have several baselines: {baselines}")
    for place, row in (("drain", rows[0]), ("node", by_name["three steps on a Node.js worker"]),
                       ("python", by_name["three steps on a Python worker"]),
                       ("function", by_name["a workflow function of three steps, Node.js"])):
        for readme in READMES:
            require_in(f"<!-- bench:{place}-rate -->{row[1].split()[0]}<!--", after[readme])


@case("the report refuses a page with a broken marker and changes nothing", ())
def _(daemon):
    pages = copy_pages(daemon.place)
    pages[PAGE] = pages[PAGE].replace("bench:jobs -->STALE<!-- /bench -->", "bench:jobs -->")
    (daemon.place / PAGE).write_text(pages[PAGE], encoding="utf-8")

    refused = report(daemon, code=1)

    require_in([PAGE, "markers: ['jobs']"], refused.stderr)
    require(read_pages(daemon.place) == pages, "a page has changed")


@case("the bench gives the figures that the report leaves out", ("demo", "sqlite"))
def _(daemon):
    def figures_of(scenarios):
        ran = run(daemon.build / "bin/stepd-bench", "--jobs", 12000, "--backlog", 12000,
                  "--unsettled", 12000, "--timers", 7999, "--copies", 3, "--prepared", 80,
                  "--plugins", daemon.place / "plugins", "--folder", daemon.place, "--json",
                  "--only", *scenarios.split())
        return json.loads(ran.stdout)["figures"]

    # The scenarios run at the same time, because `timers` and `idle` mostly sleep.
    with ThreadPoolExecutor() as pool:
        results = dict(zip(OTHER_SCENARIOS, pool.map(figures_of, OTHER_SCENARIOS)))

    others = set()
    for scenarios, figures in results.items():
        compared = {each["name"] for each in figures if each["floor"] > 0 and each["ratio"] > 0}
        require(compared == OTHER_SCENARIOS[scenarios], f"{scenarios} compares {compared}")
        others |= {each["name"] for each in figures} - compared
        for figure in figures:
            require(figure["unit"] and (figure["value"] > 0 or "wake-ups" in figure["name"]),
                    f"a figure is empty: {figure}")
    require(others == OTHER_FIGURES, f"the figures differ: {others ^ OTHER_FIGURES}")


@case("the cost benchmark counts each shape on both stores", ())
def _(daemon):
    ran = run(sys.executable, TREE / "tools/bench/cost.py", daemon.build, "--no-instructions",
              "--scale", 0.25)

    rows = re.findall(r"\| (?:sqlite|postgres) \| [1-9]\d* \| \d+ \| [1-9]", ran.stdout)
    require(len(rows) == 16, ran.stdout)
    # The commits of upkeep are counted too, and on a busy machine they can reach the median.
    for row in "| plain | sqlite | 4 | 0 |", "| plain | postgres | 4 |":
        require_in_time(row in ran.stdout, f'"{row}" is not in: {ran.stdout}')


@case("the memory benchmark prints a row for each size", ())
def _(daemon):
    ran = run(sys.executable, TREE / "tools/bench/memory.py", daemon.build, "--jobs", 2, 4)

    require(re.findall(r"\| (\d) \| \d+ MB \| \d+ MB", ran.stdout) == ["2", "4"], ran.stdout)


@case("the benchmark of streams counts every chunk", ())
def _(daemon):
    ran = run(sys.executable, TREE / "tools/bench/streams.py", daemon.build, "--streams", 3,
              "--seconds", 1)

    require_in(['"chunks": 150,', '"p99_ms"', '"more_memory_mb"'], ran.stdout)


@case("the benchmark of instances has a rate for one and for many", ())
def _(daemon):
    ran = run(sys.executable, TREE / "tools/bench/instances.py", daemon.build, "--requests", 20)

    require(re.findall(r'"instances":(\d+)', ran.stdout) == ["1", "1", "1000"], ran.stdout)


@case("the benchmark of Go has a rate for three steps and for each load of tasks", ())
def _(daemon):
    ran = run(sys.executable, TREE / "tools/bench/go_tasks.py", daemon.build, "--scale", 0.01,
              "--rounds", 1)

    require(len(re.findall(r"[1-9][\d.]* jobs/s", ran.stdout)) == 3, ran.stdout)


@case("the benchmark at a distance has each row for each number of hosts", ())
def _(daemon):
    ran = run(sys.executable, TREE / "tools/bench/distance.py", daemon.build, "--scale", 0.02,
              "--hosts", 1, 2, "--stretch", 1, "--row", 0.1)

    rates = re.findall(r"^(\w+), rate, hosts: (\d) +[1-9]", ran.stdout, re.MULTILINE)
    rows = ("plain", "logging", "function", "queue", "event", "instance", "mixed")
    require(rates == [(row, hosts) for row in rows for hosts in "12"], ran.stdout)


@case("the bench refuses a scenario that it does not know", ())
def _(daemon):
    refused = run(daemon.build / "bin/stepd-bench", "--only", "speed", code=2)

    require_in(["speed", "drain"], refused.stderr)


@case("the bench's floors use the daemon's SQLite and not the shared library", ())
def _(daemon):
    libraries = run("readelf", "--dynamic", daemon.build / "bin/stepd-bench").stdout

    require("libc.so" in libraries and "libsqlite3" not in libraries, f"it needs:\n{libraries}")


if __name__ == "__main__":
    sys.exit(main())
