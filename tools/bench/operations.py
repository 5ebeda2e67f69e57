#!/usr/bin/env python3
"""What it costs to watch and keep a daemon: the dashboard, metrics, traces and a backup.

usage: tools/bench/operations.py BUILD [JOBS]     JOBS are stored beforehand; 1000000 if not given
"""

import contextlib
import json
import shutil
import statistics
import sys
import tempfile
import threading
import time
from pathlib import Path

sys.dont_write_bytecode = True
TESTS = Path(__file__).resolve().parents[2] / "tests"
sys.path[:0] = [str(TESTS / "end_to_end"), str(TESTS / "dashboard")]
from browser import Browser, Page  # noqa: E402
from case import Daemon, listen_on_port, step  # noqa: E402
from recorder import Recorder  # noqa: E402

JOB = json.dumps({"name": "bench", "args": {"note": "n" * 100},
                  "steps": [step(name, "demo.noop") for name in "abc"]}) + "\n"
ROUNDS = 3
PAINTED = """new Promise((done) => {
  const look = () => requestAnimationFrame(document.querySelector("#counts, tr.row")
    ? () => done(performance.now()) : look);
  look();
})"""


def tell(name, values, unit=""):
    print(f"{name:52} {statistics.median(values):8.2f} {unit:3}"
          f" ({min(values):.2f} to {max(values):.2f})", flush=True)


def counts(daemon):
    """(succeeded, others)"""
    jobs = daemon.get("/v1/status")["jobs"]
    return jobs.pop("succeeded", 0), sum(jobs.values())


@contextlib.contextmanager
def fed(daemon):
    """It is never out of work meanwhile."""
    enough = threading.Event()

    def feed():
        while not enough.is_set():
            if counts(daemon)[1] > 20_000:
                time.sleep(0.02)
                continue
            daemon.ask("POST", "/v1/jobs:batch", JOB * 5000, "application/x-ndjson")
    feeder = threading.Thread(target=feed)
    feeder.start()
    try:
        yield
    finally:
        enough.set()
        feeder.join()


def rate_during(daemon, work):
    def calls():
        return sum(each["calls"] for each in daemon.get("/v1/step-types:usage")["step_types"])
    began, before = time.monotonic(), calls()
    work()
    return (calls() - before) / (time.monotonic() - began)


def first_picture(daemon, path):
    """Milliseconds from the navigation, the log-in included, in a browser that has seen nothing."""
    with Browser() as browser:
        page = Page(browser)
        time.sleep(1)  # until the browser has started
        page.open(daemon.stepctl("dashboard").stdout.strip().replace("/#", f"{path}#"))
        return page.value(PAINTED)


def scrape(daemon):
    began = time.monotonic()
    daemon.ask("GET", "/metrics")
    return (time.monotonic() - began) * 1000


def with_backups(daemon, rounds):
    """The rate of jobs during each, beside that before and after it."""
    file = daemon.place / "backup"
    ratios, before = [], rate_during(daemon, lambda: time.sleep(5))
    for _ in range(rounds):
        began = time.monotonic()
        during = rate_during(daemon, lambda: daemon.stepctl("backup", file, timeout=None))
        last = f"{file.stat().st_size // 10**6} MB, {time.monotonic() - began:.0f} s"
        file.unlink()
        after = rate_during(daemon, lambda: time.sleep(5))
        ratios.append(2 * during / (before + after))
        before = after
    tell(f"jobs during a backup ({last}), of those without", ratios)


def rate_with(daemon, config):
    daemon.stop()
    (daemon.state / "stepd.toml").write_text(config, encoding="utf-8")
    daemon.start()
    with fed(daemon):
        time.sleep(0.5)
        return rate_during(daemon, lambda: time.sleep(2))


def small_backups(daemon):
    """Of a store that keeps its size: in short turns the drift of the machine counts less."""
    daemon.state.mkdir(mode=0o700)
    (daemon.state / "stepd.toml").write_text('retention.succeeded = "5s"', encoding="utf-8")
    daemon.start()
    with fed(daemon):
        time.sleep(7)
        with_backups(daemon, 3 * ROUNDS)
    daemon.stop()
    shutil.rmtree(daemon.state)


def measure(daemon, jobs):
    small_backups(daemon)
    listen_on_port(daemon)
    with fed(daemon):
        while counts(daemon)[0] < jobs:
            time.sleep(0.5)
        tell("a scrape of the metrics, under full load", [scrape(daemon) for _ in range(21)], "ms")
        with_backups(daemon, 1)
    while counts(daemon)[1] > 0:
        time.sleep(0.5)
    for path in ("/", "/jobs"):
        tell(f"first picture of {path} with {counts(daemon)[0]} jobs",
             [first_picture(daemon, path) for _ in range(3 * ROUNDS)], "ms")
    traces = f'[traces]\nendpoint = "{Recorder().url}"\nratio = 0.1\n'
    tell("jobs with a tenth traced, of those without",
         [rate_with(daemon, traces) / rate_with(daemon, "") for _ in range(ROUNDS)])


def main():
    if not 2 <= len(sys.argv) <= 3:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory(prefix="stepd-bench-") as place:
        build = Path(sys.argv[1]).resolve()
        shutil.copy(build / "plugins/demo.so", place)
        daemon = Daemon(build, place, plugins=place)
        try:
            measure(daemon, int(sys.argv[2]) if len(sys.argv) == 3 else 1_000_000)
        finally:
            daemon.kill()


if __name__ == "__main__":
    main()
