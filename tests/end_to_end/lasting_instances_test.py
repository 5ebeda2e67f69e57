#!/usr/bin/env python3
"""Commits, error replies and continue_as_new, with the same wallet in all languages."""

import contextlib
import itertools
import json
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from case import case, main, require, require_in, run_stepd, shown, wait_for, wait_for_state
from commit_crashes import crashes_after, hold_commits

HERE = Path(__file__).resolve().parent
SOURCE = HERE.parents[1] / "sdk/python/src"
sys.path.insert(0, str(SOURCE))
sys.path.insert(0, str(HERE.parent / "clients"))
import stepd  # noqa: E402
from applications import NODE_MODULES, PYTHON, environment_of  # noqa: E402
from go_programs import RACE_OPTIONS, program  # noqa: E402

PLUGINS = ("wait",)
WALLET = "wallet.wallet"
COMMANDS = {"python": [PYTHON, "-B", HERE / "wallet_app.py"],
            "node": ["node", HERE / "wallet_app.mjs"]}
PADDING = "x" * 1_000_000


@contextlib.contextmanager
def serving(daemon, language="python", **variables):
    """Runs the wallet's worker. In C++ it starts the daemon with the plugin instead."""
    if language == "cpp":
        shutil.copy(daemon.build / "tests/wallet.so", daemon.place / "plugins")
        daemon.start()
        yield
        return
    environment = environment_of(daemon) | variables | {
        "PYTHONPATH": str(SOURCE), "NODE_PATH": str(NODE_MODULES), "GORACE": RACE_OPTIONS}
    command = [program("functions"), "wallet", "100"] if language == "go" else COMMANDS[language]
    with subprocess.Popen(command, cwd=daemon.place, env=environment) as worker:
        try:
            wait_for("the wallet is known",
                     lambda: daemon.ask("GET", f"/v1/workflows/{WALLET}")[0] == 200)
            yield
        finally:
            worker.terminate()


class Wallet:
    """One instance with its ledger. A request's id is the instance's name and a letter."""

    def __init__(self, daemon, name, function=WALLET):
        self.function = function
        self.daemon, self.name, self.ledger = daemon, name, daemon.place / f"{name}.ledger"
        self.client = stepd.Client(daemon.server)

    def send(self, item, do="buy", **more):
        data = {"do": do, "ledger": str(self.ledger), **more}
        sent = self.client.send(self.function, self.name, "request", data, id=self.name + item)
        return sent["job"]

    def go(self):
        self.client.send(WALLET, self.name, "go")

    def reply(self, item):
        return self.client.reply(self.name + item, wait=120)

    def buy(self, items, **more):
        for item in items:
            self.send(item, **more)
        return [self.reply(item) for item in items]

    def error(self, item):
        try:
            reply = self.reply(item)
        except stepd.Error as error:
            return error
        raise AssertionError(f"{item} has the reply {reply}")

    def declining(self, item):
        marker = Path(f"{self.ledger}.{self.name}{item}")
        marker.touch()
        return marker

    def reset(self):
        body = json.dumps({"correlation": self.name})
        status, answer = self.daemon.ask("POST", f"/v1/sagas/{self.function}:reset", body)
        require(status == 200, answer)

    def job(self):
        return self.client.instance(self.function, self.name)["job"]

    def lines(self):
        """A call that is repeated with its idempotency key counts once."""
        text = self.ledger.read_text(encoding="utf-8") if self.ledger.exists() else ""
        return [line.split() for line in dict.fromkeys(text.splitlines())]

    def effects(self):
        return " ".join(("+" if verb == "charge" else "-") + item.removeprefix(self.name)
                        for verb, item, *_ in self.lines())

    def require_effects(self, wanted):
        require(self.effects() == wanted, f"{self.name} has the effects {self.effects()}")
        keys = [line[2] for line in self.lines() if line[0] == "charge"]
        require(len(set(keys)) == len(keys), f"two charges share a key: {self.lines()}")


def fail_and_resume(daemon):
    wallet = Wallet(daemon, "resumed")
    require(wallet.buy("a") == [1], "another reply")
    wallet.declining("c")
    wallet.send("c")
    error = wallet.error("c")
    require((type(error), error.code, str(error)) ==
            (stepd.Refused, "declined", "resumedc is declined"), repr(error))
    marker = wallet.declining("d-2")
    job = wallet.send("b", "hang")  # It holds the job until the next two requests have arrived.
    wallet.send("d", "twice")
    wallet.send("e")
    wallet.go()
    wait_for_state(daemon, job, "compensated")
    wallet.require_effects("+a +b +d -d")
    for item in "de":
        require_in(["compensated", "resumedd-2 is declined"], str(wallet.error(item)))
    require_in("has committed", daemon.stepctl("job", "why", job).stdout)

    marker.unlink()
    daemon.stepctl("job", "rerun", job, "--failed")
    require([wallet.reply(item) for item in "de"] == [3, 4], "the resume has lost the balance")
    wallet.send("f", "hand_over")
    require(wallet.buy("g") == [5], "the resumed job has handed nothing on")
    wallet.require_effects("+a +b +d -d +d +d-2 +e +g")


def cancel_and_fail(daemon):
    wallet = Wallet(daemon, "cancelled")
    wallet.buy("ab")
    job = wallet.send("c", "hang")
    wait_for("c is charged", lambda: "+c" in wallet.effects())
    daemon.stepctl("job", "cancel", job)
    wait_for_state(daemon, job, "cancelled")
    wallet.require_effects("+a +b +c -c")
    wallet.reset()

    # The turn that fails permanently keeps its commit, with the reply before it.
    wallet.client.send(WALLET, wallet.name, "other", id="uncommitted")
    job = wallet.send("d", "fail")
    wait_for_state(daemon, job, "failed")
    require(wallet.reply("d") == 1, "the job after a cancel has old arguments")
    require(daemon.ask("GET", "/v1/messages/uncommitted/reply")[0] == 404, "it has a reply")

    # A turn with a bug keeps neither.
    wallet.reset()
    job = wallet.send("e", "bug")
    wait_for("the bug is seen", lambda: shown(daemon, job)["attention"])
    daemon.stepctl("job", "cancel", job)
    require_in("cancelled", str(wallet.error("e")))
    wallet.reset()
    wallet.require_effects("+a +b +c -c +d +e -e")


def cancel_and_resume(daemon):
    wallet = Wallet(daemon, "revived")
    wallet.buy("a")
    job = wallet.job()
    daemon.stepctl("job", "cancel", job)
    wait_for_state(daemon, job, "cancelled")
    why = daemon.stepctl("job", "why", job).stdout
    require_in(["up to wallet[1]", f"job rerun {job} --failed"], why)
    require("send a new event" not in why, why)
    in_bulk = daemon.stepctl("job", "rerun", "--failed", "--state", "cancelled", "--tag",
                             "instance=revived", "--yes", check=False)
    require_in("resume it by its id", in_bulk.stdout + in_bulk.stderr)
    daemon.stepctl("job", "rerun", job, "--failed")
    require(wallet.buy("b") == [2], "the resume has lost the balance")
    wallet.require_effects("+a +b")


def hand_over(daemon):
    wallet = Wallet(daemon, "long")
    first = wallet.send("a", padding=PADDING)
    require(wallet.buy("bcde", padding=PADDING) == [2, 3, 4, 5], "the balance is lost")
    job = wait_for_state(daemon, first, "succeeded")
    require(job["output"] == {"stepd.continue_as_new": {"balance": 3}}, job["output"])
    require(not daemon.notices(first), daemon.notices(first))
    require_in("continued as new", daemon.stepctl("job", "why", first).stdout)
    undo = daemon.stepctl("-q", "job", "undo", first).stdout.strip()
    wait_for_state(daemon, undo, "compensated")

    # The successor is live without any event, and a plain return hands no arguments on.
    second = wallet.send("f", "hand_over")
    wait_for_state(daemon, second, "succeeded")
    third = wallet.job()
    require(shown(daemon, third)["args"] == {"balance": 5}, shown(daemon, third))
    wallet.send("g", "hang")
    wallet.send("h", "close")
    wallet.send("i")
    wallet.go()
    require([wallet.reply(item) for item in "gi"] == [6, 1], "stale arguments")
    wallet.require_effects("+a +b +c +d +e +g +i")


def live_with_wallet(daemon, language, **variables):
    if language != "cpp":
        daemon.start()
    with serving(daemon, language, **variables):
        for story in fail_and_resume, cancel_and_fail, cancel_and_resume, hand_over:
            story(daemon)


@case("H15 I5 I7: a Python wallet keeps what it has committed, and continues", PLUGINS)
def _(daemon):
    live_with_wallet(daemon, "python")
    daemon.stop()
    require_in("can read all definitions and jobs", run_stepd(daemon, "--downgrade").stdout)


@case("H15 I5 I7: a Node.js wallet does so too, without its cache", PLUGINS)
def _(daemon):
    live_with_wallet(daemon, "node", WALLET_CACHE="0")


@case("H15 I5 I7: a C++ wallet does so too", PLUGINS)
def _(daemon):
    live_with_wallet(daemon, "cpp")


@case("H15 I5 I7: a Go wallet does so too", PLUGINS)
def _(daemon):
    live_with_wallet(daemon, "go")


@case("H15 H5 I7: a deploy adds commits and continue_as_new to a long instance", PLUGINS)
def _(daemon):
    daemon.start()
    long, short = Wallet(daemon, "long"), Wallet(daemon, "short")
    with serving(daemon, WALLET_VERSION="old"):
        short.buy("ab")
        long.buy("abcdefghijklmn", padding=PADDING)
        job = long.job()
        require(not daemon.notices(job), "a notice below 80 %")
    with serving(daemon, WALLET_CACHE="0"):
        require(long.buy("op") == [15, 16] and long.job() != job, "it has not continued")
        short.declining("c-2")
        wait_for_state(daemon, short.send("c", "twice"), "compensated")
        short.require_effects("+a +b +c -c")


@case("H15 I7: a deadline spares a commit, and misplaced calls are bugs", PLUGINS)
def _(daemon):
    def started(function, *requests, **fields):
        job = client.submit({"workflow": function, **fields}).id
        for number, do in enumerate(requests):
            client.send_event("request", {"do": do, "ledger": str(wallet.ledger)}, job=job,
                              id=f"{job}-{number}")
        return job

    def bug_of(job):
        def logged():
            log = daemon.stepctl("job", "why", job).stdout
            return "bad_operation" in log and log

        return wait_for("the turn fails", logged)

    daemon.start()
    wallet = Wallet(daemon, "plain")
    client = wallet.client
    with serving(daemon):
        wait_for_state(daemon, started("wallet.racing", args={"ledger": str(wallet.ledger)}),
                       "compensated")
        wallet.require_effects("+before +open -open")
        wallet.ledger.unlink()

        job = started(WALLET, "buy", "hang", deadline="3s")
        wait_for_state(daemon, job, "compensated")
        wallet.require_effects(f"+{job}-0 +{job}-1 -{job}-1")
        daemon.stepctl("job", "rerun", job, "--failed")
        wait_for("the resume charges again", lambda: len(wallet.lines()) == 4)
        wallet.require_effects(f"+{job}-0 +{job}-1 -{job}-1 +{job}-1")

        require_in("outermost function", bug_of(started("wallet.nested", "buy")))
        require_in("flow.submit", bug_of(started(WALLET, "hand_over")))


@case("I4 J17 E12: a resume uses an event once that has returned from a finished wait", PLUGINS)
def _(daemon):
    def wait_until_given(job):
        wait_for("the waits have ended", lambda: all(
            child["state"] != "waiting"
            for child in daemon.get(f"/v1/jobs/{job}/children")["children"]))

    daemon.start()
    plain = Wallet(daemon, "plain")
    abandoned, cancelled = (Wallet(daemon, name, "wallet.batches") for name in ("left", "ended"))
    wallets, client = (plain, abandoned, cancelled), plain.client
    with serving(daemon):
        for wallet in abandoned, cancelled:
            wallet.buy("a", do="hand_over")
        for wallet in wallets:
            wallet.buy("b")

        marker = Path(f"{plain.ledger}.early")
        marker.touch()
        job = client.submit({"workflow": "wallet.early", "args": {"ledger": str(plain.ledger)}}).id
        client.send_event("early", 1, job=job)
        client.send_event("go", job=job)
        wait_for_state(daemon, job, "failed")
        marker.unlink()
        job = daemon.stepctl("-q", "job", "rerun", job, "--failed").stdout.strip()
        require(wait_for_state(daemon, job, "succeeded")["output"] == [1, None], "it is used twice")
        plain.ledger.write_text("", encoding="utf-8")

    # Without a worker, no turn gets the results of the waits.
    jobs = [[wallet.send(item) for item in "cde"][0] for wallet in wallets]
    for job, step in zip(jobs, ("wallet", "batches", None), strict=True):
        wait_until_given(job)
        verb = ("abandon", job, step, "--reason", "test") if step else ("cancel", job, "--force")
        daemon.stepctl("job", *verb)
        wait_for_state(daemon, job, "failed", "cancelled")
    require_in(f"job {jobs[0]} has ended", str(plain.error("c")))
    with serving(daemon):
        for job in jobs:
            daemon.stepctl("job", "rerun", job, "--failed")
        require([plain.reply(item) for item in "cde"] == [2, 3, 4], plain.effects())
        plain.require_effects("+c +d +e")
        for wallet in abandoned, cancelled:
            require([wallet.reply(item) for item in "cde"] == [3, 4, 5], wallet.effects())
            wallet.require_effects("+a +b +c +d +e")


@case("I2 I5 I7: a successor gets joined messages, and may answer an earlier event", PLUGINS)
def _(daemon):
    daemon.start()
    wallet = Wallet(daemon, "ann")
    client = wallet.client
    with serving(daemon), ThreadPoolExecutor(1) as thread:
        first = client.send("wallet.lock", "door", "acquire", id="asked")["job"]
        reply = thread.submit(client.reply, "asked", wait=60)
        wait_for_state(daemon, first, "succeeded")
        client.send("wallet.lock", "door", "release")
        require(reply.result() == "granted", reply.result())

        daemon.stepctl("subscription", "add", "shop.joined", "--join", WALLET)
        first = wallet.send("a", "hang")
        client.publish("shop.joined", {}, correlation="ann", id="joined")
        wallet.send("b", "hand_over")
        wallet.go()
        wait_for_state(daemon, first, "succeeded")
        letters = client.instance(WALLET, "ann")["letters"]
        require([each["message"] for each in letters] == ["joined"], letters)

        large = json.dumps({"instance": "ann", "key": "request", "data": "x" * (2**20 - 70)})
        status, problem = daemon.ask("POST", f"/v1/sagas/{WALLET}:send", body=large)
        require(status == 422 and "send a reference" in problem, problem)


@case("H15 I7: commits and events survive a crash at every commit of a hand-over", PLUGINS)
def _(daemon):
    def story(wallet):
        wallet.declining("c-2")
        for item, do in zip("abc", ("buy", "hand_over", "twice")):
            wallet.send(item, do)
        return wallet.error("c")

    hold_commits(daemon)
    daemon.start()
    with serving(daemon), ThreadPoolExecutor(1) as thread:
        for commits in itertools.count():
            wallet = Wallet(daemon, f"w{commits}")
            future, has_crashed = crashes_after(daemon, commits,
                                                lambda w=wallet: thread.submit(story, w))
            if has_crashed:
                daemon.start()
            require_in("is declined", str(future.result()))
            require(wallet.reply("a") == 1, f"after {commits} commits, the reply differs")
            require(shown(daemon, wallet.job())["args"] == {"balance": 1}, "the balance is lost")
            wallet.require_effects("+a +c -c")
            if not has_crashed:
                break
    require(commits > 10, f"only {commits} commits were held")
    require(not daemon.get("/v1/dead-letters")["letters"], "an event is dead")


if __name__ == "__main__":
    sys.exit(main())
