#!/usr/bin/env python3
"""Step types that the configuration names, served by the example of plugins/remote."""

import contextlib
import signal
import sqlite3
import subprocess
import sys
from pathlib import Path

from case import (
    case, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
)
from ports import reserved_port
from step_server_support import start, wait_for_reason

EXAMPLE = Path(__file__).resolve().parents[2] / "plugins/remote/example"


class Shop:
    """The example server, on a port of its own that it has again after it was killed."""

    def __init__(self, daemon):
        self.ledger = daemon.place / "shop.sqlite"
        self.log = daemon.place / "shop.log"
        self._reservation = contextlib.ExitStack()
        self.port = self._reservation.enter_context(reserved_port())
        self.start()

    def start(self):
        self.log.unlink(missing_ok=True)
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                [sys.executable, EXAMPLE / "shop.py", str(self.port), self.ledger],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_for("the shop says where it is", lambda: "/\n" in self.log.read_text("utf-8"))

    def kill(self):
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()

    def cents(self, account="ann"):
        ledger = sqlite3.connect(self.ledger)
        try:
            return ledger.execute("SELECT cents FROM balance WHERE account = ?",
                                  [account]).fetchone()[0]
        finally:
            ledger.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()
        self._reservation.close()


def configure(daemon, shop, first="", name="shop.charge"):
    """As the example does, and patient with a server that is away."""
    text = (EXAMPLE / "stepd.toml").read_text("utf-8").replace(":7070", f":{shop.port}")
    text = text.replace("shop.charge", name)
    text += f'\n[plugin.remote.steps."{name}".retry]\nattempts_max = 1000\nmax = "200ms"\n'
    (daemon.place / "stepd.toml").write_text(first + text, "utf-8")


def charge(cents, account="ann"):
    return step("charge", "shop.charge", {"account": account, "cents": cents})


def run_all(daemon, first=""):
    with Shop(daemon) as shop:
        configure(daemon, shop, first)
        daemon.start()
        require_in("shop.charge", daemon.stepctl("step", "list").stdout)
        done = submit(daemon, {"name": "good", "steps": [charge(100)]})
        undone = submit(daemon, {"name": "bad", "steps": [charge(30), step("no", "demo.refuse")]})
        poor = submit(daemon, {"name": "poor", "steps": [charge(501, "bob")]})
        receipt = wait_for_state(daemon, done, "succeeded")["steps"][0]["output"]["receipt"]
        require_in(done, receipt)
        wait_for_state(daemon, undone, "compensated")
        error = wait_for_state(daemon, poor, "failed", "compensated")["steps"][0]["error"]
        require(error["code"] == "too_poor", error)
        require(shop.cents() == 999_900, f"ann has {shop.cents()} cents")
        wrong = daemon.stepctl("job", "submit", "-", check=False,
                               given='{"steps": [{"id": "it", "step": "shop.charge"}]}')
        require_in(["/steps/0/args/account", "is missing"], wrong.stderr)


@case("a remote step is checked and executed and undone like any other",
      plugins=("demo", "remote"))
def _(daemon):
    run_all(daemon)


@case("a remote step can be called from the daemon's own process", plugins=("demo", "remote"))
def _(daemon):
    run_all(daemon, first='in_process = ["remote"]\n')


@case("a remote step takes effect once though stepd and its server are killed",
      plugins=("demo", "remote"))
def _(daemon):
    with Shop(daemon) as shop:
        configure(daemon, shop)
        daemon.start()
        jobs = []
        for _ in range(3):
            jobs += [start(daemon, charge(7)) for _ in range(15)]
            shop.kill()
            jobs += [start(daemon, charge(7)) for _ in range(5)]
            shop.start()
            daemon.kill()
            daemon.start()
        for job in jobs:
            wait_for_state(daemon, job, "succeeded")
        require(shop.cents() == 1_000_000 - 7 * len(jobs), f"ann has {shop.cents()} cents")


@case("a job waits for a remote step that is not configured any more",
      plugins=("demo", "remote"))
def _(daemon):
    with Shop(daemon) as shop:
        configure(daemon, shop)
        daemon.start()
        shop.kill()
        job = submit(daemon, {"name": "one", "steps": [charge(7)]})
        wait_for("it was tried", lambda: shown(daemon, job)["steps"][0]["attempts"] > 0)
        wait_for_reason(daemon, job, "could not connect")
        daemon.stop()
        shop.start()
        configure(daemon, shop, name="shop.other")
        daemon.start()
        wait_for_reason(daemon, job, "shop.charge")
        require(shown(daemon, job)["state"] not in ("succeeded", "failed"), "it has settled")
        daemon.stop()
        configure(daemon, shop)
        daemon.start()
        wait_for_state(daemon, job, "succeeded")
        require(shop.cents() == 999_993, f"ann has {shop.cents()} cents")


if __name__ == "__main__":
    sys.exit(main())
