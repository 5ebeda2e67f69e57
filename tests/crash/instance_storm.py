#!/usr/bin/env python3
"""Money moves among instances of a class on two hosts, over deploys, cancels and kills.

A transfer is a function with two calls, or a method that sends the credit. Each round deals every
kind of failure once, while requests are held in their step. Cancels go on all the time.

Each wallet's state lists its entries. They must be exactly the records that stand in the ledger,
which the steps write outside stepd, and must agree with all that the senders were told.
--seed or STEPD_SEED selects the transfers and the order of failures.
"""

import argparse
import contextlib
import itertools
import json
import os
import random
import shutil
import subprocess
import sys
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "end_to_end"))
from case import PYTHON, SETTLED, Daemon, Trouble, require, shown, wait_for  # noqa: E402
from cluster_storm import EXPECTED_ENDS, own_line  # noqa: E402
from daemon import Unreachable  # noqa: E402
from postgres import LEASE, Cluster, new_folder  # noqa: E402

WALLETS = [f"w{number}" for number in range(8)]
OPENED_WITH = 1000
PAUSE = 0.15  # seconds between two transfers
CONFIG = 'worker_lease = "4s"\nworker_outage = "4s"\n'
#: A transfer that has not succeeded may have left these entries, in alphabetical order.
ROLLED_BACK = ([], ["debit", "refund"], ["credit", "debit", "reclaim", "refund"])


@dataclass
class Transfer:
    memo: str
    source: str
    target: str
    cents: int
    is_function: bool
    job: str = ""  # It is empty until stepd has acknowledged the transfer.

    def request(self) -> tuple[str, dict[str, Any]]:
        args = {"memo": self.memo, "target": self.target, "cents": self.cents}
        if self.is_function:
            return "/v1/jobs", {"workflow": "bank.transfer", "key": self.memo,
                                "args": args | {"source": self.source}}
        return "/v1/sagas/bank.wallet:send", {"instance": self.source, "key": "give",
                                              "id": self.memo, "data": args}


def post(host: Daemon, path: str, body: Any, *allowed: int) -> Any:
    """Returns None if the host cannot answer now."""
    with contextlib.suppress(Unreachable):
        status, text = host.ask("POST", path, json.dumps(body), timeout=2)
        require(status < 300 or status in (503, *allowed), f"{path} was answered {status}: {text}")
        return json.loads(text) if status < 300 else None
    return None


class Customers:
    """Sends transfers one after another, each until it is acknowledged, and cancels some."""

    def __init__(self, hosts: list[Daemon], seed: int) -> None:
        self.hosts, self.chance = hosts, random.Random(seed)
        self.transfers: list[Transfer] = []
        self.cancelled: set[str] = set()  # memos
        self.stop = threading.Event()

    def keep_sending(self) -> None:
        chance = self.chance
        while not self.stop.wait(PAUSE):
            source, target = chance.sample(WALLETS, 2)
            is_function = chance.random() < 0.5
            transfer = Transfer(f"t{len(self.transfers)}", source,
                                "closed" if is_function and chance.random() < 0.15 else target,
                                chance.randint(1, 500), is_function)
            answer = wait_for("a transfer is accepted",
                              lambda: post(chance.choice(self.hosts), *transfer.request()))
            transfer.job = answer["id" if is_function else "job"]
            self.transfers.append(transfer)
            if chance.random() < 0.25:
                self.stop.wait(chance.random() / 10)
                recent = chance.choice(self.transfers[-3:])
                self.cancel(recent.job, recent.memo)

    def cancel(self, job: str, memo: str) -> None:
        self.cancelled.add(memo.partition("/")[0])
        post(self.chance.choice(self.hosts), f"/v1/jobs/{job}:cancel", {}, 409)


class InstanceStorm:
    def __init__(self, hosts: list[Daemon], place: Path, seed: int) -> None:
        self.hosts, self.place, self.chance = hosts, place, random.Random(seed)
        self.customers = Customers(hosts, seed)
        self.workers: dict[Daemon, subprocess.Popen[bytes]] = {}
        self.leaving: list[subprocess.Popen[bytes]] = []
        self.version = 1
        self.sending = self.left_down = None

    def launch_worker(self, host: Daemon) -> None:
        environment = os.environ | {
            "STEPD_SERVER": host.server, "HOST": host.name, "VERSION": str(self.version),
            "STEPD_BUILD": str(self.version),
            "PYTHONPATH": f"{HERE.parents[1] / 'sdk/python/src'}:{HERE}"}
        with (self.place / "workers.log").open("ab") as log:
            self.workers[host] = subprocess.Popen(
                [PYTHON, "-B", "-m", "stepd", "worker", "storm_wallets"], cwd=self.place,
                env=environment, stdout=log, stderr=log)

    def wait(self, what: str, fact: Callable[[], Any]) -> Any:
        """Meanwhile restarts the hosts and workers that end, as a supervisor would."""
        def look() -> Any:
            if self.sending and self.sending.done():
                self.sending.result()
            for host in self.hosts:
                if host is not self.left_down and host.ended(within=0):
                    require(host.exit_code() in EXPECTED_ENDS,
                            f"{host.name} ended with {host.exit_code()}")
                    host.launch()
                if host not in self.workers or self.workers[host].poll() is not None:
                    self.launch_worker(host)
            with contextlib.suppress(Unreachable):
                return fact()

        return wait_for(what, look, patience=120, interval=0.1)

    def ledger(self) -> list[dict[str, Any]]:
        lines = (self.place / "ledger").read_text(encoding="utf-8").split("\n")[:-1]
        return [json.loads(line) for line in lines]

    def wallet(self, host: Daemon, name: str) -> Any:
        status, text = host.ask("GET", f"/v1/sagas/bank.wallet?correlation={name}")
        return json.loads(text) if status == 200 else {}

    def book_in_all(self, host: Daemon, memo: str, cents: int = 0) -> None:
        """Returns once every wallet has answered, and so has no older request left."""
        for name in WALLETS:
            self.wait(f"{name} gets {memo}", lambda: post(host, "/v1/sagas/bank.wallet:send", {
                "instance": name, "key": "book", "id": f"{memo}-{name}",
                "data": {"memo": f"{memo}-{name}", "cents": cents}}))
        for name in WALLETS:
            self.wait(f"{name} answers {memo}",
                      lambda: host.ask("GET", f"/v1/messages/{memo}-{name}/reply")[0] == 200)

    def kill_worker(self, host: Daemon, _: Any) -> None:
        self.workers[host].kill()

    def deploy(self, *_: Any) -> None:
        """Old and new workers overlap, and the old ones cannot read the new field."""
        self.version += 1
        for host in self.chance.sample(self.hosts, 2):
            self.leaving.append(self.workers[host])
            self.launch_worker(host)
            self.wait("the new worker connects", lambda: str(self.version) in [
                each["build"] for each in host.get("/v1/workers")["workers"]
                if each["host"] == host.name])
            self.leaving[-1].terminate()

    def cancel_request(self, host: Daemon, held: Any) -> None:
        """It may be a call, or a credit that must be replayed. No compensation is cancelled."""
        if job := self.wallet(host, held["wallet"]).get("job"):
            memo = shown(host, job)["steps"][0]["args"]["memo"]
            if memo.startswith("t") and not memo.endswith(("refund", "reclaim")):
                self.customers.cancel(job, memo)

    def kill_and_restart_host(self, host: Daemon, _: Any) -> None:
        host.kill()

    def kill_host(self, host: Daemon, _: Any) -> None:
        host.kill()
        self.left_down = host

    def deal(self, failure: Callable[[Daemon, Any], None], number: int) -> None:
        host, other = self.chance.sample(self.hosts, 2)
        began, before = time.monotonic(), len(self.ledger())
        (hold := self.place / f"hold-{host.name}").touch()
        held = self.wait(f"a step is held on {host.name}", lambda: next(
            (line for line in self.ledger()[before:] if line.get("held")), None))
        failure(host, held)
        hold.unlink()
        self.book_in_all(other, f"probe{number}")
        self.left_down = None
        self.wait("both hosts are active",
                  lambda: all(own_line(each).get("state") == "active" for each in self.hosts))
        print(f"  {failure.__name__} {host.name}: {time.monotonic() - began:.1f} s, "
              f"{len(self.customers.transfers)} transfers acknowledged", flush=True)

    def settle(self, host: Daemon) -> int:
        """Replays the credits that were cancelled, and returns their number."""
        def is_settled() -> bool:
            return set(host.get("/v1/status")["jobs"]) <= SETTLED

        self.wait("all jobs settle", is_settled)
        letters = host.get("/v1/dead-letters?limit=1000")["letters"]
        for letter in letters:
            host.stepctl("message", "replay", letter["number"])
        self.wait("the replays settle", is_settled)
        require(not (jobs := host.get("/v1/jobs?attention=true")["jobs"]), jobs)
        return len(letters)

    def run(self, rounds: int) -> str:
        first = self.hosts[0]
        failures = [self.kill_worker, self.deploy, self.cancel_request, self.cancel_request,
                    self.kill_and_restart_host, self.kill_host]
        self.wait("the hosts know the class", lambda: all(
            host.ask("GET", "/v1/workflows/bank.transfer")[0] == 200 for host in self.hosts))
        self.book_in_all(first, "opening", OPENED_WITH)
        with ThreadPoolExecutor(1) as thread:
            self.sending = thread.submit(self.customers.keep_sending)
            try:
                for number, failure in enumerate(itertools.chain.from_iterable(
                        self.chance.sample(failures, len(failures)) for _ in range(rounds))):
                    self.deal(failure, number)
            finally:
                self.customers.stop.set()
        self.sending.result()
        replayed = self.settle(first)
        states = {name: self.wallet(first, name)["saved"] for name in WALLETS}
        jobs = {each.memo: shown(first, each.job) for each in self.customers.transfers}
        faults = judge_ledger(states, self.ledger()) + judge_transfers(states, jobs, self.customers)
        require(not faults, "\n".join([f"{len(faults)} faults", *faults[:20]]))
        ends = dict(Counter(job["state"] for job in jobs.values()))
        require(len(ends) >= 3, f"the storm shows too little: {ends}")
        return (f"{len(jobs)} transfers settled: {ends}; money conserved over "
                f"{sum(len(state['entries']) for state in states.values())} entries and "
                f"{self.version - 1} deploys; {replayed} cancelled credits replayed")

    def end_workers(self) -> None:
        for worker in [*self.workers.values(), *self.leaving]:
            worker.kill()
            worker.wait()


def judge_ledger(states: dict[str, Any], ledger: list[dict[str, Any]]) -> list[str]:
    """Each record has the number of entries that its request has found, so none may repeat."""
    faults, standing, undone = [], {}, set()
    for line in ledger:
        if line.get("undone"):
            undone.add(line["key"])
            standing.pop(line["key"], None)
        elif line["key"] in undone:
            faults.append(f"{line} was recorded after its compensation")
        else:
            standing[line["key"]] = (line["wallet"], line["position"], line["memo"], line["cents"])
    recorded = Counter(standing.values())
    stored = Counter((name, position, memo, cents) for name, state in states.items()
                     for position, (memo, cents, _) in enumerate(state["entries"]))
    faults += [f"only the ledger has {each}" for each in recorded - stored]
    faults += [f"only a state has {each}" for each in stored - recorded]
    for name, state in states.items():
        sums = (sum(cents for _, cents, _ in state["entries"]),
                sum(abs(cents) * version for _, cents, version in state["entries"]))
        if sums != (state["balance"], state["points"]):
            faults.append(f"the entries of {name} add up to {sums}, unlike its state")
    if (total := sum(state["balance"] for state in states.values())) != OPENED_WITH * len(WALLETS):
        faults.append(f"the wallets hold {total} together")
    return faults


def judge_transfers(states: dict[str, Any], jobs: dict[str, Any],
                    customers: Customers) -> list[str]:
    faults, kinds, debits = [], defaultdict(list), {}
    for state in states.values():
        balance = 0
        for position, (memo, cents, _) in enumerate(state["entries"]):
            balance += cents
            transfer, _, kind = memo.partition("/")
            kinds[transfer].append(kind)
            if kind == "debit":
                debits[transfer] = (position, balance)
    positions = dict.fromkeys(WALLETS, 0)
    for each in customers.transfers:
        job, found = jobs[each.memo], sorted(kinds[each.memo])
        if job["state"] != "succeeded":
            code = (job.get("error") or {}).get("code")
            has_cause = each.memo in customers.cancelled or code in ("no_funds", "closed")
            if not has_cause or found not in (ROLLED_BACK if each.is_function else ([],)):
                faults.append(f"{each} is {job['state']} by {code}, with the entries {found}")
        elif found != ["credit", "debit"] or job["output"] != debits[each.memo][1]:
            faults.append(f"{each} has replied {job['output']}, with the entries {found}")
        elif not each.is_function:
            if debits[each.memo][0] < positions[each.source]:
                faults.append(f"{each} has overtaken an earlier request")
            positions[each.source] = debits[each.memo][0]
    return faults


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=Path, help="a folder with bin/")
    parser.add_argument("--long", action="store_true", help="six rounds in place of one")
    parser.add_argument("--seed", type=int, default=os.environ.get("STEPD_SEED", "1"))
    arguments = parser.parse_args()
    rounds = 6 if arguments.long else 1
    print(f"instance storm: {rounds} rounds, --seed {arguments.seed}", flush=True)
    place = new_folder("stepd-storm-")
    try:
        with Cluster(Daemon(arguments.build.resolve(), place)) as cluster:
            for _ in range(2):
                cluster.add(plugins=(), config=CONFIG, lease=LEASE)
            storm = InstanceStorm(cluster.start(), place, arguments.seed)
            try:
                print(storm.run(rounds))
            finally:
                storm.end_workers()
    except (AssertionError, Trouble) as error:
        print(f"\nFAILED: {error}\nall is kept in {place}")
        return 1
    shutil.rmtree(place)
    return 0


if __name__ == "__main__":
    sys.exit(main())
