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
from figures import Figure, print_figures  # noqa: E402
from private_postgres import PrivatePostgres, postgres_program  # noqa: E402

LEASE = 6
BATCH = 256
DRAIN_JOBS = 20_000
CLAIM_ROUNDS = 1000
CLAIM_BACKLOG = 1_000_000
NOOP = {"name": "bench", "args": {"note": "n" * 100},
        "steps": [{"id": name, "step": "demo.noop"} for name in "abc"]}
LOG_ROW = """INSERT INTO commit_log (number, ordinal, epoch, server, job_counts, last_number,
    highest_id, definitions_revision, settings_revision, news)
  SELECT number + 1, ordinal + 1, epoch, server, job_counts, last_number, highest_id,
    definitions_revision, settings_revision, '' FROM commit_log ORDER BY number DESC LIMIT 1"""
# The lock and the planner's settings are those of the daemon's transactions (storage/postgres).
LOCK_KEY = "(1937007984, oid::integer) FROM pg_namespace WHERE nspname = current_schema()"
SETTINGS = """SET jit = off; SET enable_seqscan = off; SET enable_bitmapscan = off;
  SET enable_hashjoin = off; SET enable_mergejoin = off; SET max_parallel_workers_per_gather = 0;
"""
NOW = "SELECT extract(epoch FROM clock_timestamp());\n"


@dataclass(frozen=True)
class Bench:
    build: Path
    folder: Path
    url: str
    scale: float
    rounds: int

    def scaled(self, count: int) -> int:
        return max(1, round(count * self.scale))


def psql(url: str) -> list[str]:
    return [str(postgres_program("psql")), "-XqAt", "-v", "ON_ERROR_STOP=1", url]


def run(command: Sequence[object], given: str = "") -> str:
    answer = subprocess.run([str(part) for part in command], input=given, capture_output=True,
                            text=True, check=False)
    if answer.returncode != 0:
        raise Trouble(f"{command[0]} failed: {answer.stderr}")
    return answer.stdout


@contextlib.contextmanager
def session(url: str, statements: str) -> Iterator[None]:
    """Runs the statements, and keeps their session open within the block."""
    with subprocess.Popen(psql(url), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True) as process:
        assert process.stdin and process.stdout
        print(f"{statements}; SELECT 'done';", file=process.stdin, flush=True)
        if "done\n" not in process.stdout:
            raise Trouble(f"psql could not run: {statements}")
        yield


@contextlib.contextmanager
def empty_store(bench: Bench) -> Iterator[str]:
    """The URL of a new schema, which is dropped afterwards."""
    schema = f"stepd_bench_{secrets.token_hex(4)}"
    run(psql(bench.url), f"CREATE SCHEMA {schema}")
    try:
        yield f"{bench.url}{'&' if '?' in bench.url else '?'}options=-csearch_path%3D{schema}"
    finally:
        run(psql(bench.url), f"DROP SCHEMA {schema} CASCADE")


def heartbeats(url: str) -> list[int]:
    return [int(beat) for beat in run(psql(url), "SELECT beat FROM host ORDER BY epoch").split()]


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
        run(psql(url), "UPDATE host SET draining = true")
        # A host learns of it from its next heartbeat, and has acted on it by the one after.
        before = heartbeats(url)
        wait_for("the hosts drain", interval=0.1,
                 fact=lambda: all(now >= then + 2 for now, then in zip(heartbeats(url), before)))
        yield hosts
    finally:
        for host in hosts:
            host.kill()


def submit(host: Daemon, job: object, count: int) -> None:
    line = json.dumps(job) + "\n"
    for left in range(count, 0, -1000):
        batch = min(left, 1000)
        status, text = host.ask("POST", "/v1/jobs:batch", line * batch, "application/x-ndjson")
        if text.count('"status":201') != batch:
            raise Trouble(f"a submit was answered with {status}: {text[:500]}")


def wait_until_done(host: Daemon, succeeded: int) -> None:
    """Waits until no job is open, since the count of successes may include child jobs."""
    def is_done() -> bool:
        jobs = host.get("/v1/status")["jobs"]
        if jobs.keys() - {"queued", "running", "waiting", "succeeded"}:
            raise Trouble(f"some jobs do not succeed: {jobs}\n{host.last_words()}")
        return bool(sum(jobs.values()) == jobs.get("succeeded", 0) >= succeeded)

    wait_for("all jobs succeed", is_done, patience=300, interval=0.01)


def resume(host: Daemon, number: int) -> None:
    host.stepctl("host", "resume", f"host{number}")


def sleeper(milliseconds: int) -> object:
    return {"steps": [{"id": "a", "step": "demo.sleep", "args": {"milliseconds": milliseconds}}]}


def drain_rate(bench: Bench, count: int, job: object, jobs: int, workers: int = 64) -> float:
    """Jobs a second, from the moment when the hosts may claim until the last job has succeeded."""
    with empty_store(bench) as url, draining_hosts(bench, url, count, workers) as hosts:
        submit(hosts[0], job, jobs)
        # Each host notices within half a second that it may run jobs. The store's lock holds back
        # their claims until then, so that all start together.
        with session(url, f"SELECT pg_advisory_lock{LOCK_KEY}; UPDATE host SET draining = false"):
            time.sleep(0.6)
            began = time.monotonic()
        wait_until_done(hosts[0], jobs)
        return jobs / (time.monotonic() - began)


def bare_batch(ids: Sequence[str]) -> str:
    """A claim and four commits, each under the lock with its log row, and each one message."""
    array = f"'{{{','.join(ids)}}}'::bigint[]"
    rows = [[f"INSERT INTO journal SELECT unnest({array}), {row}, 1, '{'s' * 60}'"]
            for row in range(2, 6)]
    rows[-1].append("UPDATE job SET word = 7, shown = 7, due = NULL, holder = NULL, settled_at = 1"
                    f" WHERE id = ANY({array})")
    claim = [f"UPDATE job SET holder = 1 WHERE id = ANY({array}) RETURNING id, name",
             f"SELECT * FROM journal WHERE job = ANY({array})"]
    lock = f"SELECT pg_advisory_xact_lock{LOCK_KEY}"
    return "".join("\\; ".join(["BEGIN", lock, *statements, LOG_ROW, "COMMIT;\n"])
                   for statements in [claim, *rows])


def bare_rate(bench: Bench, jobs: int) -> float:
    """Jobs a second of one psql, on stepd's tables and on jobs that stepd has accepted."""
    with empty_store(bench) as url:
        with draining_hosts(bench, url, 1) as hosts:
            submit(hosts[0], NOOP, jobs)
        ids = run(psql(url), "SELECT id FROM job ORDER BY id").split()
        script = "".join(bare_batch(ids[at:at + BATCH]) for at in range(0, jobs, BATCH))
        times = run(psql(url), f"{SETTINGS}{NOW}\\o {os.devnull}\n{script}\\o\n{NOW}")
        began, ended = map(float, times.split())
        return jobs / (ended - began)


def drain(bench: Bench) -> Iterator[Figure]:
    jobs = bench.scaled(DRAIN_JOBS)
    for _ in range(bench.rounds):
        floor, one = bare_rate(bench, jobs), drain_rate(bench, 1, NOOP, jobs)
        yield Figure("drain, one host", one, "jobs/s", floor)
        yield Figure("drain, four hosts", drain_rate(bench, 4, NOOP, jobs), "jobs/s", one)


def waits(bench: Bench) -> Iterator[Figure]:
    for workers in (16, 64):
        # Each worker makes the same number of calls, so both runs last equally long at best.
        jobs = workers * bench.scaled(40)
        one, four = (drain_rate(bench, hosts, sleeper(100), hosts * jobs, workers)
                     for hosts in (1, 4))
        yield Figure(f"100 ms steps, {workers} workers, four hosts", four, "jobs/s", one)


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
        wait_for("the second host runs all jobs", lambda: runs_all(survivor), interval=0.01)
        return time.monotonic() - killed


def failover(bench: Bench) -> Iterator[Figure]:
    for _ in range(bench.rounds):
        yield Figure("a killed host's jobs continue", failover_time(bench), "s")


def claim_time(bench: Bench, queued: int, rounds: int) -> float:
    """The median of the last 200 rounds, in milliseconds."""
    with empty_store(bench) as url:
        lines = run([bench.build / "bin/stepd-bench-claims", url, queued, rounds]).split()
        return statistics.median(float(line) for line in lines[-200:])


def claims(bench: Bench) -> Iterator[Figure]:
    rounds, queued = bench.scaled(CLAIM_ROUNDS), bench.scaled(CLAIM_BACKLOG)
    few = claim_time(bench, 0, rounds)
    # The snapshot keeps vacuum from removing any row, as that of pg_dump does.
    with session(bench.url, "BEGIN ISOLATION LEVEL REPEATABLE READ"):
        behind = claim_time(bench, 0, rounds)
    yield Figure(f"claim of 64, {64 * rounds} jobs behind a snapshot", behind, "ms", few)
    yield Figure(f"claim of 64, {queued} queued", claim_time(bench, queued, rounds), "ms", few)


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


@contextlib.contextmanager
def folder_with_plugins(build: Path, *plugins: str) -> Iterator[Path]:
    """A temporary folder with copies of these plugins in its subfolder `plugins`."""
    with tempfile.TemporaryDirectory(prefix="stepd-bench-") as folder:
        (Path(folder) / "plugins").mkdir()
        for plugin in plugins:
            shutil.copy(build / f"plugins/{plugin}.so", Path(folder) / "plugins")
        yield Path(folder)


def require_built(build: Path, *files: str) -> None:
    for file in ("bin/stepd", "plugins/demo.so", *files):
        if not (build / file).exists():
            raise Trouble(f"{build / file} does not exist; build it first")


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
    require_built(asked.build, "bin/stepctl", "bin/stepd-bench-claims")
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(folder_with_plugins(asked.build, "demo"))
        url = asked.store or stack.enter_context(private_server())
        bench = Bench(asked.build.resolve(), folder, url, asked.scale, asked.rounds)
        for name in asked.only:
            print_figures(SCENARIOS[name](bench))


if __name__ == "__main__":
    try:
        main()
    except Trouble as trouble:
        sys.exit(f"cluster.py: {trouble}")
