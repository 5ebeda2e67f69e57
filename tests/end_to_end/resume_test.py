#!/usr/bin/env python3
"""Resumes and replays of failed jobs, judged by the effects at a service and in a database."""

import contextlib
import json
import os
import sqlite3
import subprocess
import sys
from pathlib import Path

from case import case, main, require, require_in, shown, step, submit, wait_for, wait_for_state
from held_calls import apply
from keyed_service import FAILS_AFTER_EFFECT, REFUSES, KeyedService
from ordinary_partner import OrdinaryPartner

HERE = Path(__file__).resolve().parent
DATABASE = '[database.shop]\ndriver = "sqlite"\nfile = "PLACE/shop.db"\nsql_steps = true\n'
CREDIT = {"database": "shop", "statements": [{"sql": "UPDATE account SET cents = cents + 100"}]}


@contextlib.contextmanager
def started(daemon, **statuses):
    daemon.start()
    with OrdinaryPartner() as partner:
        service = KeyedService(partner)
        service.statuses = statuses
        yield service


@contextlib.contextmanager
def functions(daemon):
    environment = {**os.environ, "STEPD_SERVER": daemon.server,
                   "PYTHONPATH": str(HERE.parents[1] / "sdk/python/src")}
    with subprocess.Popen([sys.executable, HERE / "resume_worker.py"], env=environment) as worker:
        try:
            wait_for("the worker is connected", lambda: daemon.get("/v1/workers")["workers"])
            yield
        finally:
            worker.terminate()


def failed(daemon, *steps, **more):
    job = submit(daemon, {"expressions": True, "steps": steps, **more})
    return wait_for_state(daemon, job, "failed", "compensated")["id"]


def resume(daemon, job, *flags, ends="succeeded"):
    made = daemon.stepctl("-q", "job", "rerun", job, "--failed", *flags).stdout.strip()
    return wait_for_state(daemon, made, ends)["id"]


def refusal(daemon, job, *flags):
    answer = daemon.stepctl("job", "rerun", job, "--failed", *flags, check=False)
    require(answer.returncode == 1, f"it was not refused: {answer}")
    return answer.stderr


def require_same_request(service, name, count):
    sent = service.sent(name)
    require(sent == sent[:1] * count, f"{name} was sent as {sent}")


def dead_letter(daemon):
    return wait_for("a letter is dead", lambda: daemon.get("/v1/dead-letters")["letters"])[0]


def subscribe_and_publish(daemon, *steps, **more):
    apply(daemon, {"kind": "workflow", "name": "credit", "steps": steps, **more},
          {"kind": "subscription", "name": "credit", "type": "shop.paid",
           "job": {"workflow": "credit"}})
    daemon.stepctl("message", "publish", "shop.paid", "{}")


def open_account(daemon):
    shop = sqlite3.connect(daemon.place / "shop.db", isolation_level=None)
    shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
    shop.execute("CREATE TABLE account AS SELECT 0 AS cents")
    return shop


@case("J16: a loop is resumed inside an iteration and a step in doubt keeps its key", ("http",))
def _(daemon):
    with started(daemon, ship2=FAILS_AFTER_EFFECT, pay3=REFUSES) as service:
        first = failed(daemon, service.post("open"), {
            "id": "each", "for_each": [0, 1, 2, 3], "output": {"$ref": "/output/json"},
            "steps": [service.post("pay", "pay${item}"), service.post("ship", "ship${item}")]})
        require_in(f"job rerun {first} --failed", daemon.stepctl("job", "why", first).stdout)
        require_in(["open, each[0..1], each[2].pay\n", "old keys  each[2].ship\n",
                    "new keys  each[3]\n"],
                   daemon.stepctl("job", "rerun", first, "--failed", "--dry-run").stdout)

        service.statuses["ship2"] = REFUSES
        second = resume(daemon, first, "--request-id", "r", ends="failed")
        require(resume(daemon, first, "--request-id", "r", ends="failed") == second, "it is new")
        require_in(second, refusal(daemon, first))
        require("resumable" not in daemon.get(f"/v1/jobs/{first}/why"), "why advises a resume")
        daemon.stepctl("job", "delete", first)
        del service.statuses["ship2"]
        third = resume(daemon, second, ends="failed")
        daemon.kill()
        daemon.start()
        service.statuses = {}
        last = resume(daemon, third)

        service.require_effects("open pay0 ship0 pay1 ship1 pay2 ship2 pay3 ship3")
        require_same_request(service, "pay2", 1)
        require_same_request(service, "ship2", 3)
        require(len(dict(service.sent("pay3"))) == 2, "a refused step has kept its key")
        require(shown(daemon, last)["output"] == [f"ship{n}" for n in range(4)], "another output")
        require_in(["3 kept", "each[3]", "where it failed"],
                   daemon.stepctl("job", "show", last).stdout)
        require_in("has not failed", refusal(daemon, last))
        require_in("cannot be combined", refusal(daemon, third, "--from", "open"))


@case("J16: undone work runs again unless standing work comes after it", ("http",))
def _(daemon):
    with started(daemon, pay=REFUSES, stuck=REFUSES) as service:
        hold = service.post("hold", compensate=service.call("free"))
        job = failed(daemon, {"id": "each", "for_each": [0, 1], "parallel": 2, "steps": [
            service.post("note", "note${item}"), hold]}, service.post("pay"))
        mailed = failed(daemon, hold, service.post("mail"), service.post("pay"))
        left = submit(daemon, {"expressions": True, "steps": [
            service.post("hold", compensate=service.call("stuck")), service.post("pay")]})
        wait_for("the undo is parked", lambda: shown(daemon, left)["attention"])
        daemon.stepctl("job", "skip", left, "hold", "--reason", "it stays")
        wait_for_state(daemon, left, "failed")
        service.statuses, service.effects = {}, {}

        resume(daemon, job)

        service.require_effects("hold hold pay")
        require(len(dict(service.sent("hold"))) == 6, "an undone step has kept its key")
        require_in(['"mail" may stand', '"hold", which was undone'], refusal(daemon, mailed))
        require_in('"hold" was skipped', refusal(daemon, left, "--dry-run"))


@case("J16: an approval of undone work is asked for again", ("http", "wait"))
def _(daemon):
    with started(daemon, ship=REFUSES) as service:
        daemon.stepctl("event", "send", "ok")
        hold = service.post("hold", compensate=service.call("free"))
        job = failed(daemon, service.post("order"), hold,
                     step("approval", "wait.event", {"key": "ok"}), service.post("ship"))
        service.statuses, service.effects = {}, {}
        advice = refusal(daemon, job)

        again = daemon.stepctl("-q", "job", "rerun", job, "--from", "hold").stdout.strip()
        wait_for_state(daemon, again, "waiting")
        daemon.stepctl("event", "send", "ok")
        wait_for_state(daemon, again, "succeeded")

        service.require_effects("hold ship")
        require_in(['"hold"', "--from", "new event"], advice)


@case("J16: a resume continues handlers and races and until and asks about finally",
      ("http", "wait"))
def _(daemon):
    with started(daemon, card=REFUSES, bill=REFUSES, bid=REFUSES, page1=REFUSES) as service:
        job = failed(
            daemon,
            service.post("card", catch={"steps": [service.post("warn"), service.post("bill")]}),
            {"id": "offer", "race": [
                {"id": "a", "steps": [service.post("ask"), service.post("bid")]},
                service.post("b", "card")]},
            service.post("pages", "page${index}", until="index == 3", times_max=3),
            **{"finally": service.call("tidy")})
        require_in(["has run finally", "--yes"], refusal(daemon, job))

        for mended in ("bill", "bid", "page1"):
            del service.statuses[mended]
            job = resume(daemon, job, "--yes", ends="failed")
        require_in("times_max", shown(daemon, job)["reason"])
        resume(daemon, job, "--yes")

        service.require_effects("warn bill ask bid page0 page1 page2 page3" + " tidy" * 5)


@case("J16 R2: a bulk resume continues each job once", ("http",))
def _(daemon):
    with started(daemon, b=FAILS_AFTER_EFFECT) as service:
        for _ in range(3):
            failed(daemon, service.post("send", "${item}", for_each=list("abc")), name="orders")
        service.statuses = {}
        command = ("job", "rerun", "--failed", "--name", "orders")

        require_in("3 jobs can be resumed", daemon.stepctl(*command, "--dry-run").stderr)
        for job in daemon.stepctl(*command, "--yes").stdout.split():
            wait_for_state(daemon, job, "succeeded")

        require_in("3 jobs already rerun", daemon.stepctl(*command, "--yes").stderr)
        service.require_effects("a b c " * 3)


@case("J16 H12: functions are resumed at any depth with each effect once", ("http",))
def _(daemon):
    with started(daemon, optional=REFUSES, b2=FAILS_AFTER_EFFECT) as service, functions(daemon):
        job = failed(daemon, step("fan", "test.fan", {"url": service.url}))
        require_in("the deferred steps of fan", refusal(daemon, job))
        job = resume(daemon, job, "--yes", ends="failed")
        service.statuses = {}

        job = resume(daemon, job, "--yes")

        require(shown(daemon, job)["output"] == [["a1", "a2"], ["b1", "b2"]], shown(daemon, job))
        service.require_effects("a1 a2 b1 b2 release release release")
        require_same_request(service, "b2", 3)

        service.statuses, service.effects = {"pay": REFUSES}, {}
        quiet, reported = (
            failed(daemon, step("f", "test.saga", {"url": service.url, "reports": reports}))
            for reports in (False, True))
        service.statuses = {}
        resume(daemon, quiet)
        require_in(["(f[3]) may stand", "(f[1]), which was undone"], refusal(daemon, reported))
        service.require_effects("note hold free " * 2 + "report hold pay")


@case("H4 C6: a function ends compensated only if a function that it called has undone an effect",
      ("http",))
def _(daemon):
    with started(daemon, pay=REFUSES) as service, functions(daemon):
        for depth in (1, 2):
            for work, state in (("plain", "failed"), ("saga", "compensated"),
                                ("caught", "compensated")):
                args = {"url": service.url, "work": work, "depth": depth}
                job = shown(daemon, failed(daemon, step("f", "test.pay_later", args)))
                require(job["state"] == state, f"{args} ends {job['state']}")

        service.require_effects("note hold free " * 4)


@case("A11 C10: SQL without undo stands and a replay keeps all keys but those of finally",
      ("http", "sqlite"), DATABASE)
def _(daemon):
    with started(daemon, tell=REFUSES) as service:
        shop = open_account(daemon)
        subscribe_and_publish(
            daemon, step("credit", "sqlite.sql", CREDIT),
            step("more", "sqlite.sql", CREDIT, for_each=[1, 2]),
            service.post("send", "${item}", for_each=["a", "tell"]),
            **{"finally": service.call("tidy")})
        job = shown(daemon, dead_letter(daemon)["job"])
        require((job["state"], job["steps"][0]["state"]) == ("failed", "succeeded"), job)

        for flags in ((), ("--latest",)):
            replay = daemon.stepctl("message", "replay", dead_letter(daemon)["number"], *flags)
            require("keys" not in replay.stderr, replay.stderr)

        require_in("an earlier run", refusal(daemon, dead_letter(daemon)["job"], "--yes"))
        require(shop.execute("SELECT cents FROM account").fetchone() == (300,), "credited twice")
        service.require_effects("a" + " tidy" * 3)


@case("J16 A11: replays and resumes of one message repeat no effect", ("http",))
def _(daemon):
    with started(daemon, c=REFUSES) as service:
        subscribe_and_publish(daemon, service.post("send", "${item}", for_each=list("abc")),
                              **{"finally": service.call("tidy")})
        replay = ("message", "replay", dead_letter(daemon)["number"])
        service.statuses["a"] = REFUSES
        daemon.stepctl(*replay)
        require_in("an earlier run", refusal(daemon, dead_letter(daemon)["job"], "--yes"))

        del service.statuses["a"]
        daemon.stepctl(*replay)
        job = resume(daemon, dead_letter(daemon)["job"], "--yes", ends="failed")
        require_in("has run finally", daemon.stepctl(*replay, check=False).stderr)
        require_in("would repeat", daemon.stepctl(*replay, "--latest", check=False).stderr)
        preview = daemon.stepctl("job", "rerun", "--failed", "--state", "failed", "--dry-run")
        require_in("1 job can be resumed", preview.stderr)
        service.statuses = {}
        resume(daemon, job, "--yes")

        service.require_effects("a b c" + " tidy" * 5)


@case("J16 J3: a job is not resumed after another has taken over its key or message", ("http",))
def _(daemon):
    with started(daemon, pay=REFUSES) as service:
        subscribe_and_publish(daemon, service.post("pay"))
        letter = dead_letter(daemon)
        first, second = (failed(daemon, service.post("pay"), key="order-1",
                                on_settled="rerun_unsuccessful") for _ in range(2))
        service.statuses = {}

        daemon.stepctl("message", "replay", letter["number"], "--latest")

        require_in("has taken over", refusal(daemon, letter["job"]))
        require_in(f"{second} has taken over", refusal(daemon, first))
        resume(daemon, second)


@case("A11: a replay has new keys if a caught failure has undone something", ("http",))
def _(daemon):
    with started(daemon, pay=REFUSES) as service:
        subscribe_and_publish(daemon, {"id": "try", "catch": {"output": {}}, "steps": [
            service.post("hold", compensate=service.call("free")), service.post("pay")]},
            service.post("end", "pay"))

        daemon.stepctl("message", "replay", dead_letter(daemon)["number"])

        dead_letter(daemon)
        service.require_effects("hold free hold free")


@case("C10: SQL without undo that ends in doubt is neither resumed nor replayed",
      ("sqlite", "demo"), DATABASE)
def _(daemon):
    daemon.start()
    open_account(daemon)
    endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT count(*) FROM n"
    subscribe_and_publish(daemon, step(
        "credit", "sqlite.sql", {"database": "shop", "statements": [{"sql": endless}]},
        timeout="1s", retry={"attempts_max": 1}))
    letter = dead_letter(daemon)

    replay = daemon.stepctl("message", "replay", letter["number"], check=False)

    require_in('"credit" may have been committed', replay.stderr)
    require_in('"credit" may have been committed', refusal(daemon, letter["job"]))


@case("C10: job test says that SQL without undo stays", ("sqlite", "demo"), DATABASE)
def _(daemon):
    daemon.start()
    for more in ({}, {"for_each": [1]}):
        job = {"steps": [step("hold", "demo.undoable", {"note": "n"}),
                         step("credit", "sqlite.sql", CREDIT, **more),
                         step("greet", "demo.greet", {"name": "you"})]}

        report = daemon.stepctl("job", "test", "-", given=json.dumps(job), check=False).stdout

        require("broken" not in report, report)
        require_in('step "credit', report)


if __name__ == "__main__":
    sys.exit(main())
