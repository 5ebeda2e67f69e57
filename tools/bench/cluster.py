#!/usr/bin/env python3
"""Measures several hosts on one PostgreSQL, beside bare SQL that makes the same writes."""

import argparse
import contextlib
import json
import os
import secrets
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from daemon import Daemon, Trouble, wait_for  # noqa: E402
from private_postgres import PrivatePostgres, postgres_program  # noqa: E402

LEASE = 6
BATCH = 256
NOOP = {"name": "bench", "args": {"note": "n" * 100},
        "steps": [{"id": name, "step": "demo.noop"} for name in "abc"]}
LOG_ROW = """INSERT INTO commit_log (number, ordinal, epoch, server, job_counts, last_number,
    highest_id, definitions_revision, settings_revision, news)
  SELECT number + 1, ordinal + 1, epoch, server, job_counts, last_number, highest_id,
    definitions_revision, settings_revision, '' FROM commit_log ORDER BY number DESC LIMIT 1"""


@dataclass(frozen=True)
class Bench:
    build: Path
    folder: Path
    url: str
    scale: float
    rounds: int

    def scaled(self, count: int) -> int:
        return max(1, round(count * self.scale))


def tell(name: str, values: Sequence[float], unit: str, baseline: float | None = None) -> float:
    value = statistics.median(values)
    ratio = "" if baseline is None else f"  ratio {value / baseline:.2f}"
    print(f"{name:46} {value:10.2f} {unit:6} ({min(values):.2f} to {max(values):.2f}){ratio}",
          flush=True)
    return value


def psql(url: str) -> list[str]:
    return [str(postgres_program("psql")), "-XqAt", "-v", "ON_ERROR_STOP=1", url]


def run(command: Sequence[object], given: str = "") -> str:
    answer = subprocess.run([str(part) for part in command], input=given, capture_output=True,
                            text=True, check=False)
    if answer.returncode != 0:
        raise Trouble(f"{command[0]} failed: {answer.stderr}")
    return answer.stdout


@contextlib.contextmanager
def empty_store(bench: Bench) -> Iterator[str]:
    """The URL of a new schema, which is dropped afterwards."""
    schema = f"stepd_bench_{secrets.token_hex(4)}"
    run(psql(bench.url), f"CREATE SCHEMA {schema}")
    try:
        yield f"{bench.url}{'&' if '?' in bench.url else '?'}options=-csearch_path%3D{schema}"
    finally:
        run(psql(bench.url), f"DROP SCHEMA {schema} CASCADE")


@contextlib.contextmanager
def draining_hosts(bench: Bench, url: str, count: int, workers: int = 64) -> Iterator[list[Daemon]]:
    """They accept jobs and run none until they are resumed."""
    hosts: list[Daemon] = []
    try:
        for number in range(count):
            place = Path(tempfile.mkdtemp(dir=bench.folder))
            (place / "stepd.toml").write_text(
                f'workers = {workers}\n[store]\nurl = {json.dumps(url)}\n'
                f'host_name = "host{number}"\nlease = "{LEASE}s"\n', encoding="utf-8")
            hosts.append(Daemon(bench.build, place, ["--config", place / "stepd.toml"],
                                bench.folder / "plugins"))
            hosts[-1].start()
            hosts[-1].stepctl("host", "drain", f"host{number}")
        time.sleep(1)  # a host learns of it from its next heartbeat
        yield hosts
    finally:
        for host in hosts:
            host.kill()


def submit(host: Daemon, job: object, count: int) -> None:
    line = json.dumps(job) + "\n"
    for done in range(0, count, 5000):
        status, text = host.ask("POST", "/v1/jobs:batch", line * min(5000, count - done),
                                "application/x-ndjson")
        if status != 200:
            raise Trouble(f"a submit was answered with {status}: {text[:300]}")


def resume(host: Daemon, number: int) -> None:
    host.stepctl("host", "resume", f"host{number}")


def sleeper(milliseconds: int) -> object:
    return {"steps": [{"id": "a", "step": "demo.sleep", "args": {"milliseconds": milliseconds}}]}


def drain_rate(bench: Bench, count: int, job: object, jobs: int, workers: int = 64) -> float:
    """Jobs a second. The clock starts with the first finished job after all hosts have resumed."""
    with empty_store(bench) as url, draining_hosts(bench, url, count, workers) as hosts:
        submit(hosts[0], job, jobs)
        run(psql(url), "UPDATE host SET draining = false")  # all at once
        resumed = time.monotonic()
        start = (resumed, 0)
        while (done := hosts[0].get("/v1/status")["jobs"].get("succeeded", 0)) < jobs:
            # Each host learns of it within half a second.
            if start[1] == 0 or (time.monotonic() < resumed + 0.6 and done < jobs // 2):
                start = (time.monotonic(), done)
            if time.monotonic() > resumed + 300:
                raise Trouble(f"{done} of {jobs} jobs succeeded:\n{hosts[0].last_words()}")
            time.sleep(0.02)
        return float((jobs - start[1]) / (time.monotonic() - start[0]))


def bare_batch(ids: Sequence[str]) -> str:
    """A claim and four commits, each under the lock with its log row, and each one message."""
    array = f"'{{{','.join(ids)}}}'::bigint[]"
    rows = [[f"INSERT INTO journal SELECT unnest({array}), {row}, 1, '{'s' * 60}'"]
            for row in range(2, 6)]
    rows[-1].append("UPDATE job SET word = 7, shown = 7, due = NULL, holder = NULL, settled_at = 1"
                    f" WHERE id = ANY({array})")
    claim = [f"UPDATE job SET holder = 1 WHERE id = ANY({array}) RETURNING id, name",
             f"SELECT * FROM journal WHERE job = ANY({array})"]
    lock = "SELECT pg_advisory_xact_lock('commit_log'::regclass::oid::bigint)"
    return "".join("\\; ".join(["BEGIN", lock, *statements, LOG_ROW, "COMMIT;\n"])
                   for statements in [claim, *rows])


def bare_rate(bench: Bench, jobs: int) -> float:
    """Jobs a second of one psql, on stepd's tables and on jobs that stepd has accepted."""
    with empty_store(bench) as url:
        with draining_hosts(bench, url, 1) as hosts:
            submit(hosts[0], NOOP, jobs)
        ids = run(psql(url), "SELECT id FROM job ORDER BY id").split()
        script = "".join(bare_batch(ids[at:at + BATCH]) for at in range(0, jobs, BATCH))
        began = time.monotonic()
        run([*psql(url), "-o", os.devnull], "SET enable_seqscan = off;\n" + script)
        return jobs / (time.monotonic() - began)


def drain(bench: Bench) -> None:
    jobs = bench.scaled(20_000)
    rounds = [(bare_rate(bench, jobs), drain_rate(bench, 1, NOOP, jobs),
               drain_rate(bench, 4, NOOP, jobs)) for _ in range(bench.rounds)]
    floor = tell("floor: bare SQL", [each[0] for each in rounds], "jobs/s")
    one = tell("drain, one host, of the floor", [each[1] for each in rounds], "jobs/s", floor)
    tell("drain, four hosts, of one", [each[2] for each in rounds], "jobs/s", one)


def waits(bench: Bench) -> None:
    for workers in (16, 64):
        jobs = bench.scaled(40 * workers)
        one = tell(f"100 ms steps, {workers} workers, one host",
                   [drain_rate(bench, 1, sleeper(100), jobs, workers)], "jobs/s")
        tell(f"100 ms steps, {workers} workers, four hosts, of one",
             [drain_rate(bench, 4, sleeper(100), 4 * jobs, workers)], "jobs/s", one)


def failover_time(bench: Bench) -> float:
    def runs_all(host: Daemon) -> bool:
        return bool(host.get("/v1/status")["calls_running"] == 32)

    with empty_store(bench) as url, draining_hosts(bench, url, 2) as (victim, survivor):
        submit(victim, sleeper(3_600_000), 32)
        resume(victim, 0)
        wait_for("the first host runs all jobs", lambda: runs_all(victim))
        resume(survivor, 1)
        time.sleep(0.5 + secrets.randbelow(500) / 1000)  # anywhere between two heartbeats
        victim.kill()
        killed = time.monotonic()
        wait_for("the second host runs all jobs", lambda: runs_all(survivor))
        return time.monotonic() - killed


def failover(bench: Bench) -> None:
    tell(f"a killed host's jobs continue, lease {LEASE} s",
         [failover_time(bench) for _ in range(bench.rounds)], "s")


@contextlib.contextmanager
def long_transaction(url: str) -> Iterator[None]:
    """Its snapshot keeps vacuum from removing any row, as that of pg_dump does."""
    with subprocess.Popen(psql(url), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True) as session:
        assert session.stdin and session.stdout
        print("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1;", file=session.stdin, flush=True)
        if not session.stdout.readline():
            raise Trouble("psql has not begun the long transaction")
        yield


def claim_times(bench: Bench, queued: int, rounds: int) -> list[float]:
    """Of the last 200 rounds."""
    with empty_store(bench) as url:
        lines = run([bench.build / "bin/stepd-bench-claims", url, queued, rounds]).split()
        return [float(line) for line in lines[-200:]]


def claims(bench: Bench) -> None:
    rounds, queued = bench.scaled(1000), bench.scaled(1_000_000)
    few = tell("claim of 64, no others queued", claim_times(bench, 0, rounds), "ms")
    with long_transaction(bench.url):
        tell(f"claim of 64, {64 * rounds} jobs behind a snapshot", claim_times(bench, 0, rounds),
             "ms", few)
    tell(f"claim of 64, {queued} queued", claim_times(bench, queued, rounds), "ms", few)


SCENARIOS = {"drain": drain, "waits": waits, "failover": failover, "claims": claims}


@contextlib.contextmanager
def private_server() -> Iterator[str]:
    with tempfile.TemporaryDirectory(prefix="stepd-postgres-") as folder:
        server = PrivatePostgres(Path(folder))
        try:
            server.create()
            server.start(shared_buffers="512MB", max_wal_size="2GB")
            yield server.url
        finally:
            server.stop(crash=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a build folder, such as build/release")
    parser.add_argument("--store", metavar="URL", help="a database in which the bench creates and "
                        "drops schemas of its own; default: a private server")
    parser.add_argument("--only", nargs="+", choices=SCENARIOS, default=list(SCENARIOS))
    parser.add_argument("--scale", type=float, default=1, help="multiplies the numbers of jobs")
    parser.add_argument("--rounds", type=int, default=3, help="of drain and failover")
    asked = parser.parse_args()
    if asked.scale <= 0 or asked.rounds < 1:
        parser.error("--scale and --rounds must be above 0")
    for file in ("bin/stepd", "bin/stepd-bench-claims", "plugins/demo.so"):
        if not (asked.build / file).exists():
            parser.error(f"{asked.build / file} does not exist; build it first")
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="stepd-bench-")))
        (folder / "plugins").mkdir()
        shutil.copy(asked.build / "plugins/demo.so", folder / "plugins")
        url = asked.store or stack.enter_context(private_server())
        for name in asked.only:
            SCENARIOS[name](Bench(asked.build.resolve(), folder, url, asked.scale, asked.rounds))


if __name__ == "__main__":
    try:
        main()
    except Trouble as trouble:
        sys.exit(f"cluster.py: {trouble}")
