#!/usr/bin/env python3
"""Transfers run on Python, Node and C++ workers while workers, hosts and connections fail.

A rolling deploy with a new argument comes first, and must run no step twice. Then each round deals
every kind of failure once. The worker that it hits runs two calls that ignore `stop`. The job of
one is cancelled, so that both a retry and a compensation are waiting to overtake.

The workers are those of tests/workers, whose harness sees each call begin and end. The ledgers must
balance, and only a transfer that was cancelled or refused may roll back, although each step has a
single attempt. --seed or STEPD_SEED selects the order of failures and their targets.
"""

import argparse
import contextlib
import itertools
import json
import os
import random
import shutil
import signal
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "workers"))
from harness import BUNDLED, GO, PLUGIN, Fleet, offers  # noqa: E402
from audit_ledgers import audit_ledgers  # noqa: E402
from case import SETTLED, Daemon, Trouble, require, shown, step, wait_for  # noqa: E402
from cluster_storm import EXPECTED_ENDS, Customers, own_line  # noqa: E402
from daemon import Unreachable  # noqa: E402
from kill_storm import ACCOUNTS, CLOSED  # noqa: E402
from postgres import LEASE, Cluster, new_folder  # noqa: E402
from worker_bank import Banks  # noqa: E402

WORKERS = 4
CONFIG = 'worker_lease = "{lease}s"\nworker_outage = "{lease}s"\nstop_grace = "500ms"\n'


def payment_steps(source, **more):
    return [step(side, "check.order", {"order": {"$ref": f"{source}/{side}"}, **more},
                 timeout="10m", compensate_timeout="10m", retry={"attempts_max": 1})
            for side in ("debit", "credit")]


PAYROLL = {"kind": "workflow", "name": "payroll", "steps": [
    {"id": "pay", "for_each": "args.payments", "parallel": 2, "steps": payment_steps("/item")}]}


class Payers(Customers):
    """Every fourth job is a payroll of three payments."""

    def __init__(self, hosts, seed):
        super().__init__(hosts, seed)
        self.payments = {}  # by the job's key
        self.new_arguments = {}
        self.share_refused = 0

    def payment(self, memo):
        cents = self.chance.randint(1, 500)
        source, target = (f"{bank}-{self.chance.randrange(1, ACCOUNTS)}" for bank in "AB")
        if self.chance.random() < self.share_refused:
            target = CLOSED
        return {"debit": {"account": source, "cents": -cents, "memo": memo},
                "credit": {"account": target, "cents": cents, "memo": memo}}

    def transfer(self):
        self.sent += 1
        key, is_payroll = f"t{self.sent}", self.sent % 4 == 0
        self.payments[key] = [self.payment(f"{key}/{n}") for n in range(3 if is_payroll else 1)]
        body = ({"workflow": "payroll"} if is_payroll
                else {"steps": payment_steps("/args/payments/0", **self.new_arguments)})
        return key, json.dumps({"key": key, "args": {"payments": self.payments[key]}, **body})


class Replica:
    """A worker under a supervisor, behind a load balancer that picks a host for each connection."""

    def __init__(self, fleet, command, hosts, seed, build):
        self._fleet, self.command, self._hosts = fleet, command, hosts
        self._chance = random.Random(seed)
        self.host = None  # of the latest connection
        self.proxy = fleet.proxy(self)
        self.launch(build)

    @property
    def socket(self):
        self.host = self._chance.choice(self._hosts)
        return self.host.socket

    def launch(self, build="2"):
        self.worker = self._fleet.launch(self.command, self.proxy, build=build, grace_ms=500)


class Hold:
    """Keeps two calls of a replica running. Until it has them, other calls keep their slots."""

    def __init__(self, replica):
        self._replica = replica
        self._lock = threading.Lock()
        self.calls, self.host = [], None
        self.complete, self.released = threading.Event(), threading.Event()

    def delay(self, call):
        if call.worker is not self._replica.worker:
            self.complete.wait(10)  # stepd prefers the least busy worker.
            return
        with self._lock:
            if self.complete.is_set() or call["phase"] != "execute":
                return
            self.calls = [each for each in self.calls if each.runs()] + [call]
            if len(self.calls) == 2:
                self.host = self._replica.host
                self.complete.set()
        self.released.wait()


class WorkerStorm:
    def __init__(self, daemon, hosts, seed, lease):
        self.lease = lease
        self.chance = random.Random(seed)
        self.hosts = hosts
        self.banks = Banks(daemon.place / "ledgers")
        self.payers = Payers(hosts, seed)
        self.fleet = Fleet(daemon, self.direct)
        self.replicas, self.cancelled = [], set()
        self.hold = self.sending = self.left_down = None
        self.restarts_workers = False
        self.late_writes = 0

    def direct(self, call):
        """Half of the calls book before the time in which a failure can hit them, half after."""
        with contextlib.closing(call):
            cents = call["args"]["order"]["cents"]
            result = self.banks.book(call) if cents % 2 else None
            if self.hold:
                self.hold.delay(call)
            self.payers.stop.wait(cents % 40 / 1000)
            call.ask("poll")  # A call whose worker has died books nothing more.
            if (result or self.banks.book(call)) == "closed":
                call.end("raise", outcome="refused", code="closed", message="closed", details={})
            else:
                call.end()

    def wait(self, what, fact, patience=90):
        """Meanwhile restarts the hosts and workers that end, as a supervisor would."""
        def look():
            require(not self.fleet.faults, f"while waiting until {what}")
            if self.sending.done():
                self.sending.result()
            for host in self.hosts:
                if host is not self.left_down and host.ended(within=0):
                    require(len(self.hosts) > 1 and host.exit_code() in EXPECTED_ENDS,
                            f"{host.name} ended with {host.exit_code()}")
                    host.launch()
            for replica in self.replicas:
                if not replica.worker.runs():
                    require(self.restarts_workers, f"{replica.worker.name} exited in the deploy")
                    replica.launch()
            with contextlib.suppress(Unreachable):
                return fact()

        return wait_for(what, look, patience, interval=0.05)

    def pass_time(self, low, high):
        end = time.monotonic() + self.chance.uniform(low, high)
        self.wait("time passes", lambda: time.monotonic() > end)

    def wait_for_hosts(self):
        def is_active(host):
            if len(self.hosts) == 1:
                return host.ask("GET", "/v1/status")[0] == 200
            return own_line(host).get("state") == "active"

        self.wait("all hosts are active", lambda: all(map(is_active, self.hosts)))

    def wait_for_takeover(self):
        self.wait(f"others continue {self.hold.calls}",
                  lambda: all(map(self.fleet.has_successor, self.hold.calls)))

    @contextlib.contextmanager
    def holding(self, replica):
        self.hold = Hold(replica)
        self.wait(f"{replica.worker.name} runs two calls", self.hold.complete.is_set)
        yield
        self.hold.released.set()

    def cancel(self, call, host):
        key = call["args"]["order"]["memo"].partition("/")[0]
        job = self.wait(f"{key} is acknowledged", lambda: self.payers.acknowledged.get(key))
        self.cancelled.add(key)
        status, text = host.ask("POST", f"/v1/jobs/{job}:cancel", "{}")
        require(status in (200, 202, 409, 503), f"a cancel was answered {status}: {text}")

    def kill_worker(self, replica):
        replica.worker.kill()
        self.wait_for_takeover()

    def terminate_worker(self, replica):
        replica.worker.process.terminate()
        self.wait_for_takeover()

    def freeze_worker(self, replica):
        """In the worst case, its calls write after the thaw and before it exits."""
        worker = replica.worker
        worker.was_frozen = True
        worker.process.send_signal(signal.SIGSTOP)
        self.wait_for_takeover()
        self.wait("the successors end", lambda: not any(
            call.runs() and call.worker is not worker and call["execute_key"] == held["execute_key"]
            for held in self.hold.calls for call in self.fleet.calls))
        worker.process.send_signal(signal.SIGCONT)
        self.late_writes += sum(self.banks.book(call) == "barred" for call in self.hold.calls)
        require(worker.exit_code() != 0, f"{worker.name} did not ask for a restart")

    def freeze_worker_briefly(self, replica):
        replica.worker.process.send_signal(signal.SIGSTOP)
        self.pass_time(0.2, 1.5)
        replica.worker.process.send_signal(signal.SIGCONT)

    def cut_connections(self, _):
        for _ in range(3):
            for each in self.replicas:
                each.proxy.silence(self.chance.random() < 0.5, self.chance.random() < 0.5)
            self.pass_time(0.05, 0.2)
            for each in self.replicas:
                each.proxy.cut()
                each.proxy.restore()
            self.pass_time(0.1, 0.4)

    def silence_worker(self, replica):
        replica.proxy.silence(*self.chance.choice(((True, True), (True, False), (False, True))))
        self.wait_for_takeover()
        replica.proxy.restore()

    def wait_after_host(self, replica: Replica, is_back: bool = False) -> None:
        """Our workers keep their calls if a host adopts them (U12), and nothing may overtake."""
        if replica.command == PLUGIN or is_back and replica.command in (GO, *BUNDLED):
            self.pass_time(self.lease, 1.5 * self.lease)
        else:
            self.wait_for_takeover()

    def kill_and_restart_host(self, replica):
        host = self.hold.host
        host.kill()
        host.launch()
        self.wait_after_host(replica, is_back=True)

    def replace_host(self, replica):
        host = self.hold.host
        host.stop()
        host.launch()
        self.wait_after_host(replica, is_back=True)

    def freeze_host(self, replica):
        host = self.hold.host
        host.signal(signal.SIGSTOP)
        if len(self.hosts) > 1:
            self.wait_after_host(replica)
        else:
            self.pass_time(0.375 * self.lease, 1.25 * self.lease)
        host.signal(signal.SIGCONT)

    def kill_host(self, replica):
        self.left_down = self.hold.host
        self.left_down.kill()
        self.wait_after_host(replica)
        self.left_down = None

    def silence_database(self, replica):
        """The host still reaches its workers, but must not renew their leases."""
        host = self.hold.host
        host.proxy.silence()
        self.wait_after_host(replica)
        host.proxy.restore()

    def drain_host(self, _):
        host = self.hold.host
        host.stepctl("host", "drain", host.name)
        self.pass_time(0.3, 1)
        self.hold.released.set()
        self.wait(f"{host.name} is drained", lambda: own_line(host).get("state") == "drained")
        host.stepctl("host", "resume", host.name)

    def deal(self, failure):
        replica = self.chance.choice(self.replicas)
        started = time.monotonic()
        with self.holding(replica):
            host = self.hold.host
            print(f"  {failure}: {replica.worker.name} ({replica.command}) on {host.name}",
                  end="", flush=True)
            self.cancel(self.hold.calls[0], host)
            getattr(self, failure)(replica)
        self.wait_for_hosts()
        print(f", {time.monotonic() - started:.1f} s", flush=True)

    def deploy(self):
        for replica in self.chance.sample(self.replicas, WORKERS):
            old = replica.worker
            with self.holding(replica):
                old.process.terminate()
                replica.launch()
                self.pass_time(0.05, 0.3)
            require(old.exit_code() == 0, f"{old.name} did not leave in order")
            self.wait("all hosts know the new argument",
                      lambda: all(offers(host, "coupon") for host in self.hosts))
            self.payers.new_arguments = {"coupon": "SPRING"}
            self.wait("a call has the new argument",
                      lambda: any("coupon" in call["args"] for call in self.fleet.calls))
        for job in list(self.payers.acknowledged.values()):
            self.wait(f"job {job} succeeds",
                      lambda: shown(self.hosts[0], job)["state"] == "succeeded")
        calls = Counter(call["execute_key"] for call in self.fleet.calls)
        require(max(calls.values()) == 1, f"the deploy repeated steps: {calls.most_common(3)}")
        print(f"  deploy: {len(calls)} steps, each called once", flush=True)

    def run(self, commands, failures, rounds, deploys):
        payers, first = self.payers, self.hosts[0]
        with self.fleet, ThreadPoolExecutor(1) as thread:
            self.replicas = [Replica(self.fleet, command, self.hosts, self.chance.random(),
                                     build="1" if deploys else "2")
                             for command in itertools.islice(itertools.cycle(commands), WORKERS)]
            # An old build that first connects after the new one would count as the youngest (U2).
            wait_for("all workers connect", lambda: WORKERS == len(
                {each["name"] for host in self.hosts
                 for each in host.get("/v1/workers")["workers"]}))
            wait_for("all hosts know the step type",
                     lambda: all(offers(host, "order") for host in self.hosts))
            first.stepctl("apply", "-", given=json.dumps(PAYROLL))
            self.sending = thread.submit(payers.keep_sending)
            try:
                if deploys:
                    self.deploy()
                payers.share_refused, self.restarts_workers = 0.1, True
                for _ in range(rounds):
                    for failure in self.chance.sample(failures, len(failures)):
                        self.deal(failure)
            finally:
                payers.stop.set()
            self.sending.result()
            self.wait("all transfers are accepted", lambda: not payers.unsure or payers.send_one())
            self.wait("all jobs settle", lambda: set(first.get("/v1/status")["jobs"]) <= SETTLED)
        return self.verdict({key: shown(first, job) for key, job in payers.acknowledged.items()})

    def verdict(self, jobs):
        faults, states = [], {}
        for key, job in jobs.items():
            credits = [payment["credit"] for payment in self.payers.payments[key]]
            is_refused = any(credit["account"] == CLOSED for credit in credits)
            if job["state"] not in ("compensated" if is_refused else "succeeded",
                                    key in self.cancelled and "cancelled"):
                faults.append(f"job {job['id']} ({key}) is {job['state']}: {job['reason']}")
            states |= {credit["memo"]: job["state"] for credit in credits}
        audit = audit_ledgers(self.banks.folder, states)
        faults += audit.faults
        require(not faults, "\n".join([f"{len(faults)} faults", *faults[:20]]))
        require(audit.reversals, "nothing was compensated: the storm shows nothing")
        ends = dict(Counter(job["state"] for job in jobs.values()))
        return (f"{len(jobs)} jobs settled: {ends}; money conserved over {audit.movements} "
                f"movements; {len(self.fleet.calls)} calls on {len(self.fleet.workers)} workers, "
                f"none overtaken; {self.late_writes} writes of frozen workers barred")


FAILURES = ["kill_worker", "terminate_worker", "freeze_worker", "freeze_worker_briefly",
            "cut_connections", "silence_worker", "kill_and_restart_host", "replace_host",
            "freeze_host"]
CLUSTER_FAILURES = ["kill_host", "silence_database", "drain_host"]


@contextlib.contextmanager
def running_hosts(daemon, count):
    if count > 1:
        with Cluster(daemon) as cluster:
            for _ in range(count):
                cluster.add_behind_proxy(lease=LEASE)
            yield cluster.start()
        return
    daemon.name = "host1"
    try:
        daemon.start()
        yield [daemon]
    finally:
        daemon.kill()


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=Path, help="a folder with bin/")
    parser.add_argument("--hosts", type=int, default=1, help="one uses SQLite, more PostgreSQL")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--lease", type=int, default=4, help="of a worker, in seconds")
    parser.add_argument("--no-deploy", action="store_true", help="begin with the failures")
    parser.add_argument("--failures", nargs="+", choices=FAILURES + CLUSTER_FAILURES)
    parser.add_argument("--workers", nargs="+", default=[*BUNDLED, PLUGIN], metavar="COMMAND")
    parser.add_argument("--seed", type=int, default=os.environ.get("STEPD_SEED", "1"))
    arguments = parser.parse_args()
    possible = FAILURES + (CLUSTER_FAILURES if arguments.hosts > 1 else [])
    if impossible := set(arguments.failures or ()) - set(possible):
        parser.error(f"{min(impossible)} needs several hosts; add --hosts 3")
    print(f"worker storm: {arguments.rounds} rounds, --seed {arguments.seed}", flush=True)
    place = new_folder("stepd-storm-")
    (place / "plugins").mkdir()
    (place / "stepd.toml").write_text(CONFIG.format(lease=arguments.lease), encoding="utf-8")
    daemon = Daemon(arguments.build.resolve(), place, ["--config", place / "stepd.toml"],
                    place / "plugins")
    try:
        with running_hosts(daemon, arguments.hosts) as hosts:
            print(WorkerStorm(daemon, hosts, arguments.seed, arguments.lease).run(
                arguments.workers, arguments.failures or possible, arguments.rounds,
                deploys=not arguments.no_deploy))
    except (AssertionError, Trouble) as error:
        print(f"\nFAILED: {error}\nall is kept in {place}")
        return 1
    shutil.rmtree(place)
    return 0


if __name__ == "__main__":
    sys.exit(main())
