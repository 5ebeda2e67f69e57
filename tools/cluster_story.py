#!/usr/bin/env python3
"""The cluster demo: three hosts on a private PostgreSQL move money, and one of them is killed.

usage: cluster_story.py BUILD    BUILD: a folder with bin/stepd, bin/stepctl and plugins/

It works in one temporary folder, which is kept only after a failure. Exits with 0 only if every
transfer settled and the ledgers are sound.
"""

import contextlib
import json
import shutil
import signal
import sys
import tempfile
import textwrap
import time
from collections import Counter
from pathlib import Path

import transfers
from daemon import Daemon, Trouble, wait_for
from private_postgres import PrivatePostgres
from quickstart_story import (lived_through_a_kill, say, settled_jobs, tell_of_the_money,
                              transfers_as_settled)

HOSTS = 3
TRANSFERS = 200
PATIENCE = 180  # seconds
# Keeps each transfer in flight for a while, with the money withdrawn and not yet deposited.
SLOW_STEP = {"id": "review", "step": "demo.sleep", "args": {"milliseconds": 500}}


def make_host(build: Path, place: Path, name: str) -> Daemon:
    (place / name).mkdir()
    return Daemon(build, place / name, ["--config", place / "stepd.toml", "--host-name", name],
                  place / "plugins")


def write_input(build: Path, place: Path, url: str) -> None:
    (place / "plugins").mkdir()
    for plugin in ("bank.so", "demo.so"):
        shutil.copy(build / "plugins" / plugin, place / "plugins")
    (place / "store.url").touch(mode=0o600)
    (place / "store.url").write_text(url, encoding="utf-8")
    (place / "stepd.toml").write_text(
        'workers = 8\n[store]\nurl_file = "store.url"\n'
        f'[plugin.bank]\nfolder = "{place}/ledgers"\n', encoding="utf-8")


def submit_transfers(host: Daemon) -> None:
    jobs = transfers.transfer_jobs(TRANSFERS)
    for job in jobs:
        job["steps"].insert(1, SLOW_STEP)
    host.stepctl("job", "submit", "-", "--quiet", given="\n".join(map(json.dumps, jobs)))


def show_hosts(host: Daemon) -> None:
    say(f"\n$ stepctl host list\n{textwrap.indent(host.stepctl('host', 'list').stdout, '  ')}")


def wait_for_transfers(host: Daemon, count: int) -> None:
    # One more job has opened the accounts.
    wait_for(f"{count} transfers settle", lambda: settled_jobs(host) > count, PATIENCE, 0.05)


def move_money(hosts: list[Daemon]) -> list[dict]:
    """Returns the transfers once all have settled."""
    victim, survivor = hosts[:2]
    say("opening 40 accounts in two banks")
    victim.stepctl("job", "submit", "-", "--wait", given=json.dumps(transfers.accounts_job()))
    say(f"submitting {TRANSFERS} transfers to host1")
    submit_transfers(victim)
    wait_for_transfers(survivor, TRANSFERS // 10)
    show_hosts(survivor)
    victim.kill()
    killed = time.monotonic()
    say("killed host1 with kill -9; the others take over its jobs when its lease of 10 s ends")
    wait_for_transfers(survivor, TRANSFERS)
    say(f"all transfers have settled, {time.monotonic() - killed:.1f} s after the kill")
    show_hosts(survivor)

    jobs = transfers_as_settled(survivor)
    say("What happened")
    for state, count in Counter(job["state"] for job in jobs).most_common():
        say(f"  {state:12} {count:4}")
    lost = sum(lived_through_a_kill(survivor.journal(job["id"])) for job in jobs)
    say(f"  {lost} transfers lost a call with host1 and continued on another host")
    return jobs


def run(build: Path, place: Path) -> None:
    say(f"starting PostgreSQL and {HOSTS} hosts in {place}")
    place.chmod(0o711)  # for a server that runs as another user
    (place / "postgres").mkdir(mode=0o700)
    server = PrivatePostgres(place / "postgres")
    write_input(build, place, server.url)
    hosts = [make_host(build, place, f"host{number + 1}") for number in range(HOSTS)]
    with contextlib.ExitStack() as running:
        running.callback(server.stop)
        server.create()
        server.start()
        for host in hosts:
            running.callback(host.stop)
            host.start()
        jobs = move_money(hosts)
    if not tell_of_the_money(place / "ledgers", jobs) or len(jobs) != TRANSFERS:
        raise Trouble("the audit failed")


def main(arguments: list[str]) -> int:
    if len(arguments) != 1 or arguments[0].startswith("-"):
        print(__doc__, file=sys.stderr)
        return 2
    # A socket's path may have 107 bytes: the folder stays short wherever the clone lies.
    place = Path(tempfile.mkdtemp(prefix="stepd-cluster-", dir="/tmp"))
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    code = 0
    try:
        run(Path(arguments[0]).resolve(), place)
    except Trouble as trouble:
        print(f"\ntools/quickstart: {trouble}\nthe logs are in {place}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        code = 130
    shutil.rmtree(place)
    return code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
