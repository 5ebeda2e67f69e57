#!/usr/bin/env python3
"""Transfers run on four hosts while hosts, connections and the PostgreSQL server fail.

Each round deals every kind of failure once, in random order and to a random host. That host always
runs a call at the time, which lasts until the failure is over unless stepd ends it. After a
half failure, which leaves a part of the host's connections working, work must go on within two
leases. Each host has a login of its own, so none may end another's sessions.

Afterwards `oracle.py` judges the journals and ledgers as after the kill storm, and
`witness_plugin.py` demands that no two calls of a step overlapped and that no fencing token fell.
--seed or STEPD_SEED selects the order of failures and their targets.
"""

import argparse
import contextlib
import json
import os
import random
import re
import shutil
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import Daemon, Trouble, require, require_in_time, wait_for  # noqa: E402
from daemon import Unreachable  # noqa: E402
from kill_storm import ACCOUNTS, OPENED_WITH, Storm  # noqa: E402
from oracle import judge  # noqa: E402
from postgres import LEASE, PASSWORD, Cluster, new_folder, submit_large_jobs  # noqa: E402
from witness_plugin import Witness, judge_calls  # noqa: E402

HOSTS = 4
SLACK = 3  # seconds that a busy machine may add to a promised time
PAUSE = 0.1  # seconds between two submits
CONFIG = """workers = 8
kill_after = "20s"  # longer than the lease, so that it is not what keeps calls apart
[plugin.bank]
folder = "PLACE/ledgers"
"""
# A host may be killed by its own lease timer (N4), or exit because it is fenced (N2).
EXPECTED_ENDS = (-signal.SIGKILL, 1)
DEFECT = re.compile(r".*(Sanitizer|runtime error:).*")


def hosts_of(host):
    """The list of hosts as this one answers it; empty while it does not."""
    with contextlib.suppress(Unreachable):
        status, text = host.ask("GET", "/v1/hosts", timeout=5)
        if status == 200:
            return json.loads(text)["hosts"]
    return []


def own_line(host):
    return next((line for line in hosts_of(host) if line["this_host"]), {})


class Customers(Storm):
    """The transfers and records of the kill storm, sent to any of several hosts."""

    def __init__(self, hosts, seed):
        self.chance = random.Random(seed)
        self.hosts = hosts
        self.daemon = hosts[0]
        self.favourite = None  # a host that gets every transfer
        self.acknowledged, self.unsure, self.seen, self.sent = {}, {}, {}, 0
        self.stop = threading.Event()

    def transfer(self):
        key, body = super().transfer()
        job = json.loads(body)
        for position, name in ((0, "first"), (4, "second")):
            job["steps"].insert(position, {
                "id": name, "step": "witness.visit", "args": {"stubborn": self.sent % 2 == 0},
                "retry": {"initial": "20ms", "max": "100ms"}})
        return key, json.dumps(job)

    def send_one(self):
        key, body = next(iter(self.unsure.items()), None) or self.transfer()
        self.unsure[key] = body
        host = self.favourite or self.chance.choice(self.hosts)
        status, text = host.ask("POST", "/v1/jobs", body, timeout=1)
        require(status in (200, 201, 503), f"{host.name} answered a transfer {status}: {text}")
        if status != 503:
            self.acknowledged[key] = json.loads(text)["id"]
            del self.unsure[key]

    def read_one(self):
        """What any host shows must never be taken back."""
        job = self.chance.choice(list(self.acknowledged.values())[-20:])
        host = self.chance.choice(self.hosts)
        status, text = host.ask("GET", f"/v1/jobs/{job}/journal?limit=200", timeout=1)
        require(status in (200, 503), f"{host.name} answered {status} for job {job}: {text}")
        if status == 200:
            self.seen[job] = [entry for row in json.loads(text)["rows"] for entry in row["entries"]]

    def keep_sending(self):
        while not self.stop.wait(PAUSE):
            with contextlib.suppress(Unreachable):
                self.send_one()
                if self.acknowledged:
                    self.read_one()


class ClusterStorm:
    def __init__(self, cluster, place, seed):
        self.cluster = cluster
        self.chance = random.Random(seed)
        self.ledgers = place / "ledgers"
        self.witness = Witness(place / "witness")
        for number in range(1, HOSTS + 1):
            login = cluster.server.new_login(number)
            self.witness.install(cluster.add_behind_proxy(login, lease=LEASE))
        self.customers = Customers(cluster.hosts, seed)
        self.sending = None
        self.left_down = None
        self.other_jobs = 1  # those that are no transfers; the first opens the accounts

    def wait(self, what, fact, patience=60):
        """Meanwhile restarts the hosts that end, as a supervisor would."""
        def look():
            if self.sending and self.sending.done():
                self.sending.result()
            for host in self.cluster.hosts:
                if host is not self.left_down and host.ended(within=0):
                    require(host.exit_code() in EXPECTED_ENDS,
                            f"{host.name} ended with {host.exit_code()}")
                    host.launch()
            return fact()

        return wait_for(what, look, patience, interval=0.05)

    def pass_time(self, low, high):
        end = time.monotonic() + self.chance.uniform(low, high)
        self.wait("time passes", lambda: time.monotonic() > end)

    def wait_for_health(self):
        def all_active(host):
            return [line["state"] for line in hosts_of(host)] == ["active"] * HOSTS

        self.wait("all hosts are active", lambda: all(map(all_active, self.cluster.hosts)))

    def hold_a_call(self, host):
        """Returns the record of a call that ignores stop requests, and now runs on the host."""
        before = len(self.witness.calls())
        self.witness.hold(host)
        self.customers.favourite = host
        call = self.wait(f"a call is held on {host.name}", lambda: next(
            (call for call in self.witness.calls()[before:]
             if call["held"] and call["stubborn"] and call["host"] == host.name), None))
        self.customers.favourite = None
        return call

    def wait_for_takeover(self, host, held):
        self.left_down = host
        before = self.witness.calls().index(held)
        self.wait(f"job {held['job']} continues on another host", lambda: any(
            call["job"] == held["job"] and call["host"] != host.name
            for call in self.witness.calls()[before:]))
        self.left_down = None

    def kill(self, host, held):
        host.kill()
        self.wait_for_takeover(host, held)

    def kill_and_restart(self, host, _):
        host.kill()
        host.launch()

    def freeze(self, host, held):
        """Its plugins' processes keep running."""
        host.signal(signal.SIGSTOP)
        self.wait_for_takeover(host, held)
        host.signal(signal.SIGCONT)

    def freeze_briefly(self, host, _):
        host.signal(signal.SIGSTOP)
        self.pass_time(0.5, 2.5)
        host.signal(signal.SIGCONT)

    def drain(self, host, _):
        def is_drained():
            line = own_line(host)
            if line.get("state") == "active":  # also after a restart, which ends draining
                host.stepctl("host", "drain", line["epoch"], check=False)
            elif line:
                self.witness.release(host)
            return line.get("state") == "drained" and line["jobs_held"] == 0

        self.wait(f"{host.name} is drained", is_drained)
        if self.chance.random() < 0.5:
            host.stepctl("host", "resume", host.name)
        else:
            require(host.stop() == 0, f"{host.name} did not end in order")
            host.launch()

    def silence(self, host, held):
        host.proxy.silence(*self.chance.choice(((True, True), (True, False), (False, True))))
        self.wait_for_takeover(host, held)
        host.proxy.restore()

    def cut_connections(self, host, _):
        host.proxy.cut(refuse=True)
        self.pass_time(0.1, 1.5)
        host.proxy.restore()

    def lose_commits(self, host, _):
        self.customers.favourite = host
        for deliver in (True, False, True):
            self.wait("a commit is cut off", host.proxy.cut_at(b"COMMIT\0", deliver).is_set)
        self.customers.favourite = None

    def end_sessions(self, *_):
        self.cluster.server.end_connections()

    def restart_server(self, *_):
        self.cluster.server.restart()

    def crash_server(self, *_):
        self.cluster.server.stop(crash=True)
        self.pass_time(0.1, 4)
        self.cluster.server.start()

    def wait_for_prompt_takeover(self, host, held):
        began = time.monotonic()
        self.wait_for_takeover(host, held)
        took = time.monotonic() - began
        require_in_time(took < 2 * LEASE + SLACK,
                        f"the job of {host.name} went on after {took:.1f} s")

    @contextlib.contextmanager
    def altered(self, hosts, change, undo):
        """Alters the logins of these hosts; their sessions stay as they are."""
        def alter(how):
            self.cluster.server.sql("".join(f"ALTER ROLE {each.proxy.login} {how};"
                                            for each in hosts))

        alter(change)
        yield
        alter(undo)

    def silence_writer(self, host, held):
        """The silent connection holds the store's lock."""
        self.customers.favourite = host
        self.wait("the writer is silent", host.proxy.silence_writer().is_set)
        self.customers.favourite = None
        self.wait_for_prompt_takeover(host, held)
        host.proxy.restore()

    def change_password(self, host, held):
        with self.altered([host], "PASSWORD 'changed'", f"PASSWORD '{PASSWORD}'"):
            host.proxy.cut_all_but_heartbeat()
            self.wait_for_prompt_takeover(host, held)

    def exhaust_connections(self, host, held):
        with self.altered([host], "CONNECTION LIMIT 0", "CONNECTION LIMIT -1"):
            host.proxy.cut_all_but_heartbeat()
            self.wait_for_prompt_takeover(host, held)

    def limit_statements(self, host, held):
        """The limit is shorter than a wait for the lock, which a vanished host holds."""
        others = [each for each in self.cluster.hosts if each is not host]
        with self.altered(others, "SET statement_timeout = '500ms'", "RESET statement_timeout"):
            for each in others:
                each.proxy.cut_writer()
            self.customers.favourite = host
            self.wait("the writer is silent", host.proxy.silence_writer().is_set)
            self.customers.favourite = None
            host.proxy.silence()
            self.wait_for_prompt_takeover(host, held)
        host.proxy.restore()

    def slow_links(self, host, _):
        def count(condition):
            return int(self.cluster.server.sql(
                f"SELECT count(*) FROM job WHERE name = '{name}' AND {condition}"))

        self.witness.release(host)
        for each in self.cluster.hosts:
            each.proxy.slow_down(20e6 / 8)
        name = submit_large_jobs(host, 12)
        self.wait("the large jobs are done", lambda: count("settled_at IS NULL") == 0,
                  2 * LEASE + SLACK)
        self.other_jobs += count("true")
        for each in self.cluster.hosts:
            each.proxy.restore()

    def run_round(self):
        failures = [self.kill, self.kill_and_restart, self.freeze, self.freeze_briefly, self.drain,
                    self.silence, self.cut_connections, self.lose_commits, self.end_sessions,
                    self.restart_server, self.crash_server, self.silence_writer,
                    self.change_password, self.exhaust_connections, self.limit_statements,
                    self.slow_links]
        self.chance.shuffle(failures)
        for failure in failures:
            host = self.chance.choice(self.cluster.hosts)
            held = self.hold_a_call(host)
            started = time.monotonic()
            print(f"  {failure.__name__} {host.name}", end="", flush=True)
            failure(host, held)
            self.witness.release(host)
            self.wait_for_health()
            print(f": {time.monotonic() - started:.1f} s, "
                  f"{len(self.customers.acknowledged)} transfers acknowledged", flush=True)

    def run(self, rounds):
        customers = self.customers
        self.cluster.start()
        customers.open_accounts()
        with ThreadPoolExecutor(1) as thread:
            self.sending = thread.submit(customers.keep_sending)
            try:
                for _ in range(rounds):
                    self.run_round()
            finally:
                customers.stop.set()
        self.sending.result()
        self.wait_for_health()
        customers.settle()
        records = list(customers.records())
        jobs = sum(customers.daemon.get("/v1/status")["jobs"].values())
        jobs -= self.other_jobs
        require(jobs == len(records), f"{len(records)} transfers made {jobs} jobs")
        for host in self.cluster.hosts:
            require(host.stop() == 0, f"{host.name} did not end in order")
            defect = DEFECT.search(host.log.read_text(encoding="utf-8", errors="replace"))
            require(not defect, f"{host.name}: {defect and defect[0]}")
        return self.verdict(records)

    def verdict(self, records):
        ends, audit, faults = judge(records, self.ledgers)
        calls = self.witness.calls()
        moves, more_faults = judge_calls(calls)
        faults += more_faults
        require(not faults, "\n".join([f"{len(faults)} faults", *faults[:20]]))
        require(audit.opened_with == (2 * ACCOUNTS + 1) * OPENED_WITH, "not all accounts are there")
        return (f"{len(records)} transfers acknowledged and settled: {dict(ends)}; money conserved "
                f"over {audit.movements} movements; {len(calls)} witnessed calls and {moves} "
                "changes of host: no overlap, no falling token")


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=Path, help="a folder with bin/, plugins/ and tests/")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--seed", type=int, default=os.environ.get("STEPD_SEED", "1"))
    arguments = parser.parse_args()
    print(f"cluster storm: {arguments.rounds} rounds, --seed {arguments.seed}", flush=True)
    build, place = arguments.build.resolve(), new_folder("stepd-storm-")
    (place / "plugins").mkdir()
    for name in ("bank.so", "demo.so"):
        shutil.copy(build / "plugins" / name, place / "plugins")
    (place / "stepd.toml").write_text(CONFIG, encoding="utf-8")
    try:
        with Cluster(Daemon(build, place)) as cluster:
            print(ClusterStorm(cluster, place, arguments.seed).run(arguments.rounds))
    except (AssertionError, Trouble) as error:
        print(f"\nFAILED: {error}\nall is kept in {place}")
        return 1
    shutil.rmtree(place)
    return 0


if __name__ == "__main__":
    sys.exit(main())
