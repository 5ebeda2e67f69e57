#!/usr/bin/env python3
"""Measures 1, 2 and 4 hosts on a PostgreSQL that is a round trip away and has a standby."""

import argparse
import contextlib
import functools
import itertools
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

sys.dont_write_bytecode = True
TREE = Path(__file__).resolve().parents[2]
sys.path += [str(TREE / "tools"), str(TREE / "tests/clients")]
from applications import NODE_MODULES, require_node_modules  # type: ignore # noqa: E402
from cluster import Bench, empty_store, folder_with_plugins, psql, require_built, run  # noqa: E402
from daemon import Daemon, Trouble, wait_for  # noqa: E402
from figures import Figure, print_figures  # noqa: E402
from private_postgres import PrivatePostgres  # noqa: E402

# A row repeats its requests. Each of them runs one task, except that a function runs several.
ROWS = {"plain": ["plain"], "logging": ["logging"], "function": ["function"],
        "queue": ["queued", *9 * ["plain"]], "event": ["event"], "instance": ["instance"],
        "mixed": ("plain logging function plain queued logging function plain limited plain logging"
                  " function plain queued logging function plain event logging instance").split()}
SLOTS = 32
TASK_MS = 20
TASKS = 1800
SUBMITTERS = 32
TASKS_PER_FUNCTION = 3
INSTANCES = 64
DEFINITIONS = ({"kind": "queue", "name": "wide", "concurrency": 1000},
               {"kind": "limit", "name": "partner", "step": "bench.limited", "concurrency": 1000})
SLOW_JOURNAL = """
CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  PERFORM pg_sleep({seconds}); RETURN NEW; END $$;
CREATE TRIGGER slow BEFORE INSERT ON journal FOR EACH ROW EXECUTE FUNCTION slow();"""
# With `work`, it is a worker, which adds a byte to the file `tally` for each task. With `submit`,
# it prints a line when it begins, and at its end the median milliseconds of a request.
APPLICATION = f"""
const {{ Client }} = require({json.dumps(str(TREE / "sdk/node/lib/index.js"))});
const {{ Worker }} = require({json.dumps(str(TREE / "sdk/node/lib/worker.js"))});
const {{ randomUUID }} = require("node:crypto");
const {{ appendFileSync }} = require("node:fs");
const {{ setTimeout: sleep }} = require("node:timers/promises");
const {{ role, slots, tally, requests, ms, servers }} = JSON.parse(process.argv[1]);
const worker = new Worker({{ concurrency: slots, server: servers[0] }});
const task = (args) => sleep(args.ms).then(() => appendFileSync(tally, "."));
const plain = worker.define("bench.plain", task);
const limited = worker.define("bench.limited", task);
const logging = worker.define("bench.logging", (args, call) => {{
  call.log.info("charging the card", {{ order: 7 }});
  return task(args);
}});
const three = worker.workflow("bench.function", async (flow, args) => {{
  for (let done = 0; done < {TASKS_PER_FUNCTION}; done += 1) await flow.run(plain, args);
}});
const approval = worker.workflow("bench.approval", async (flow, args) => {{
  await flow.run(plain, (await flow.event(args.key)).data);
}});
worker.workflow("bench.chat", async (flow) => {{
  for (let count = 1; ; count += 1) {{
    const said = await flow.event("say");
    await flow.run(plain, said.data);
    flow.reply(said, count);
  }}
}});
let sends = 0;
const kinds = {{
  plain: (client) => client.start(plain, {{ ms }}),
  logging: (client) => client.start(logging, {{ ms }}),
  function: (client) => client.start(three, {{ ms }}),
  queued: (client) => client.start(plain, {{ ms }}, {{ queue: "wide" }}),
  limited: (client) => client.start(limited, {{ ms }}),
  instance: (client) => client.send("bench.chat", `${{sends++ % {INSTANCES}}}`, "say", {{ ms }}),
  async event(client, key = randomUUID()) {{
    await client.start(approval, {{ key }});
    await client.sendEvent(key, {{ ms }});
  }},
}};
async function submit(client, times, next) {{
  for (let kind; (kind = next());) {{
    const began = performance.now();
    await kinds[kind](client);
    times.push(performance.now() - began);
  }}
}}
if (role === "work") worker.run();
else {{
  const [clients, times] = [servers.map((server) => new Client({{ server }})), []];
  let started = 0;
  console.log();
  Promise.all(Array.from({{ length: {SUBMITTERS} }},
    (_, at) => submit(clients[at % clients.length], times, () => requests[started++])))
  .then(() => {{
    console.log(times.sort((one, other) => one - other)[times.length >> 1]);
    process.exit();
  }});
}}
"""


@dataclass(frozen=True)
class Link:
    """All times are multiplied by `stretch`, so that the hosts wait and do not compete for CPU."""

    round_trip_ms: float
    commit_ms: float
    row_ms: float
    stretch: float

    def microseconds(self, milliseconds: float) -> int:
        return round(1000 * milliseconds * self.stretch)


@contextlib.contextmanager
def distant_server(build: Path, link: Link) -> Iterator[str]:
    """The data is in memory, so only `commit_delay` holds a commit and its locks up."""
    with (tempfile.TemporaryDirectory(prefix="stepd-postgres-", dir="/dev/shm") as folder,
          socket.socket(socket.AF_UNIX) as listener):
        server = PrivatePostgres(Path(folder))
        listener.bind(f"{folder}/.s.PGSQL.5433")
        listener.listen(128)
        with subprocess.Popen([build / "bin/stepd-bench-relay", str(listener.fileno()),
                               server.socket, str(link.microseconds(link.round_trip_ms))],
                              pass_fds=[listener.fileno()]) as relay:
            try:
                server.create()
                server.start(shared_buffers="256MB", commit_siblings=0,
                             commit_delay=link.microseconds(link.commit_ms))
                yield server.url.replace("port=5432", "port=5433")
            finally:
                relay.kill()
                server.stop(crash=True)


def application(**settings: object) -> "subprocess.Popen[str]":
    return subprocess.Popen(["node", "-e", APPLICATION, json.dumps(settings)], text=True,
                            env=os.environ | {"NODE_PATH": str(NODE_MODULES)},
                            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)


@contextlib.contextmanager
def hosts_with_workers(bench: Bench, link: Link, count: int) -> Iterator[list[Daemon]]:
    """Each host has one worker, and together they always have the same number of slots."""
    with empty_store(bench) as url, contextlib.ExitStack() as stack:
        hosts = []
        for _ in range(count):
            place = Path(tempfile.mkdtemp(dir=bench.folder))
            hosts.append(Daemon(bench.build, place, ["--store", url], bench.folder / "plugins"))
            stack.callback(hosts[-1].kill)
            hosts[-1].start()
            worker = stack.enter_context(
                application(role="work", slots=SLOTS // count, servers=[hosts[-1].server],
                            tally=str(bench.folder / "tally")))
            stack.callback(worker.kill)
        wait_for("all workers connect",
                 lambda: len(hosts[0].get("/v1/workers")["workers"]) == count, interval=0.2)
        for definition in DEFINITIONS:
            hosts[0].stepctl("apply", "-", given=json.dumps(definition))
        if link.row_ms:
            run(psql(url), SLOW_JOURNAL.format(seconds=link.microseconds(link.row_ms) / 1e6))
        yield hosts


def is_busy(host: Daemon) -> bool:
    jobs = host.get("/v1/status")["jobs"]
    if jobs.keys() - {"queued", "running", "waiting", "succeeded"}:
        raise Trouble(f"some jobs do not succeed: {jobs}\n{host.last_words()}")
    return bool(jobs.keys() & {"queued", "running"})


def run_row(hosts: Sequence[Daemon], tally: Path, link: Link, row: str,
            tasks: int) -> tuple[float, float]:
    """Returns the tasks a second and the milliseconds of a request, both without the stretch."""
    requests, asked = [], 0
    for kind in itertools.cycle(ROWS[row]):
        requests.append(kind)
        asked += TASKS_PER_FUNCTION if kind == "function" else 1
        if asked >= tasks:
            break
    tally.write_bytes(b"")
    with application(role="submit", slots=1, requests=requests, ms=TASK_MS * link.stretch,
                     servers=[host.server for host in hosts]) as client:
        # The clock starts with the first request, because Node.js takes a while to start.
        assert client.stdout
        client.stdout.readline()
        began = time.monotonic()
        wait_for("all tasks have run", lambda: client.poll() or tally.stat().st_size >= asked,
                 patience=600, interval=0.02)
        wait_for("all jobs rest", lambda: client.poll() or not is_busy(hosts[0]), interval=0.02)
        seconds = time.monotonic() - began
        request_ms = client.stdout.read()
    if client.returncode != 0:
        raise Trouble(f"the requests of the row {row} have failed:\n{hosts[0].last_words()}")
    return asked / seconds * link.stretch, float(request_ms) / link.stretch


def measure(bench: Bench, link: Link, counts: Sequence[int],
            rows: Sequence[str]) -> Iterator[Figure]:
    """The baseline of each figure is that of the first number of hosts."""
    require_node_modules()
    results: dict[tuple[str, int], tuple[float, float]] = {}
    for count in counts:
        with hosts_with_workers(bench, link, count) as hosts:
            run_here = functools.partial(run_row, hosts, bench.folder / "tally", link)
            run_here("mixed", 28 * count)  # This warms the connections up.
            for row in rows:
                tasks = bench.scaled(TASKS // 3 if row in ("event", "instance") else TASKS)
                rates, submits = zip(*(run_here(row, tasks) for _ in range(bench.rounds)))
                results[row, count] = statistics.median(rates), statistics.median(submits)
    for row in rows:
        for place, (name, unit) in enumerate((("rate", "tasks/s"), ("submit", "ms"))):
            for count in counts:
                floor = results[row, counts[0]][place] if count != counts[0] else 0
                yield Figure(f"{row}, {name}, hosts: {count}", results[row, count][place], unit,
                             floor)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a build folder, such as build/release")
    parser.add_argument("--only", nargs="+", choices=ROWS, default=list(ROWS))
    parser.add_argument("--hosts", nargs="+", type=int, choices=(1, 2, 4, 8), default=(1, 2, 4))
    parser.add_argument("--round-trip", type=float, default=1, help="in milliseconds")
    parser.add_argument("--commit", type=float, default=2, help="in milliseconds")
    parser.add_argument("--row", type=float, default=0,
                        help="the milliseconds that the database spends on each journal row")
    parser.add_argument("--stretch", type=float, default=4, help="multiplies all times")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the number of tasks")
    parser.add_argument("--rounds", type=int, default=1, help="runs of each measurement")
    asked = parser.parse_args()
    if min(asked.scale, asked.rounds, asked.stretch) <= 0:
        parser.error("--scale, --rounds and --stretch must be above 0")
    if min(asked.round_trip, asked.row) < 0 or not 0 <= asked.commit * asked.stretch <= 100:
        parser.error("--round-trip and --row must be at least 0, and --commit times --stretch "
                     "0 to 100")
    require_built(asked.build, "bin/stepctl", "bin/stepd-bench-relay")
    link = Link(asked.round_trip, asked.commit, asked.row, asked.stretch)
    build = asked.build.resolve()
    with folder_with_plugins(build, "demo", "wait") as folder, distant_server(build, link) as url:
        bench = Bench(build, folder, url, asked.scale, asked.rounds)
        print_figures(measure(bench, link, asked.hosts, asked.only))


if __name__ == "__main__":
    try:
        main()
    except Trouble as trouble:
        sys.exit(f"distance.py: {trouble}")
