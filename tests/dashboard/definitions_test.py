#!/usr/bin/env python3
"""Queues, limits and schedules in the dashboard. Pictures go to BUILD/results/dashboard."""

import json
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import (  # noqa: E402
    apply_failing_schedule, case, listen_on_port, main, require, step, submit, wait_for,
    wait_for_state,
)

from browser import Browser, Page, at, confirm, look_at_all, require_calm  # noqa: E402

MARKUP = "<img src=x onerror=alert(1)>"
DEFINITIONS = [
    {"kind": "queue", "name": "accounts", "description": "One job at a time for each account",
     "concurrency": 5, "per_key": {"key": "args.account", "concurrency": 1}},
    {"kind": "limit", "name": "partner", "step": "demo.flaky", "rate": "50/s",
     "per_key": {"key": "tenant", "breaker": {"failures": 2, "pause": "1h"}}},
    {"kind": "schedule", "name": "yearly", "cron": "30 2 1 7 *", "zone": "Europe/Berlin",
     "job": {"steps": [step("it", "demo.noop")]}}]


def set_up(daemon):
    """Answers the job that holds a key of the queue, one that waits for it and one that fails."""
    listen_on_port(daemon)
    daemon.stepctl("apply", "-", given=json.dumps(DEFINITIONS))
    jobs = [submit(daemon, {"args": {"account": account}, "queue": "accounts",
                            "steps": [step("it", "wait.event", {"key": "go"})]})
            for account in ("A-1", "A-1", MARKUP)]
    failing = submit(daemon, {"steps": [
        step("it", "demo.flaky", {"failures": 9}, retry={"initial": "1ms"})]})
    wait_for("the breaker opens", lambda: daemon.get("/v1/status")["breakers_open"] == 1)
    return jobs[0], jobs[1], failing


@case("Q5 S1: queues and limits and schedules are shown in both languages",
      plugins=("demo", "wait"))
def _(daemon):
    holder, waiter, failing = set_up(daemon)
    apply_failing_schedule(daemon, "broken", "acme")
    export = DEFINITIONS[2] | {"name": "export", "job": {"steps": [step("it", "demo.refuse")]}}
    daemon.stepctl("apply", "-", given=json.dumps(export))
    failed = daemon.stepctl("schedule", "run", "export").stdout.strip()
    wait_for_state(daemon, failed, "failed")
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, f"/jobs/{waiter}"))
        page.click("#why a", "accounts")
        page.wait_for_text("#keys", MARKUP)
        page.write("#keys input", "A-1")
        page.click("#keys button")
        page.wait("document.querySelectorAll('#keys .row').length === 1")
        require(page.text("#keys .row") == "A-111", page.text("#keys .row"))
        page.click("#holders a", holder)
        page.click("#journal button")
        page.wait_for_text("#journal", "admittedgate queue  key A-1")
        page.click(".facts a", "accounts")
        page.click("#its-jobs")
        page.wait("document.querySelectorAll('#jobs .row').length === 3")

        page.press("1")
        page.click("#needs a", "1 circuit breaker is open")
        page.click("#limits a", "partner")
        page.wait_for_text("#keys", "open · 2 failures in a row · trial call in ")
        page.wait_for_text("#blocked", failing)
        page.wait_for_text("#failed-calls", "flaky: attempt 2 of 9 that fail")
        page.click("#failed-calls button", "Try now")
        page.wait_for_text("dialog .typed", "stepctl limit try partner")
        confirm(page, reason="it is back")
        page.wait_for_text("#failed-calls", "flaky: attempt 3 of 9 that fail")
        page.click("#failed-calls a", "Show all jobs with a failed call")
        page.wait("document.querySelectorAll('#jobs .row').length === 1")
        page.open(at(daemon, "/?tenant=default"))
        page.click("#needs a", "export")
        page.wait_for_text("h1", "last job failed")
        page.wait_for_text("#failed-job", failed)
        page.press("1")
        page.click("#needs a", "broken (acme)")
        page.wait_for_text("#refusal", "The last firing was refused")
        require_calm(page)

        look_at_all(browser, daemon, {
            "attention": ("/", "#needs li"), "queues": ("/queues", ".row"),
            "queue": ("/queues?name=accounts", "#keys"), "limits": ("/limits", ".row"),
            "limit": ("/limits?name=partner", "#keys"), "schedules": ("/schedules", ".row"),
            "schedule": ("/schedules?name=broken&tenant=acme", "#firings"),
            "waiter": (f"/jobs/{waiter}", "#why a")})
        page.open(at(daemon, f"/jobs/{waiter}"))
        page.click("#language")
        page.wait_for_text("#why", "等待队列的许可")
        page.click("nav a", "任务")
        page.wait_for_text(f"[data-id='{waiter}']", "等待队列的许可")


@case("X6 K4: the verbs of queues and limits and schedules work by role", plugins=("demo", "wait"))
def _(daemon):
    _, _, failing = set_up(daemon)
    with Browser() as browser:
        page = Page(browser)
        for kind, name in (("queue", "accounts"), ("limit", "partner"), ("schedule", "yearly")):
            page.open(at(daemon, f"/{kind}s"))
            for verb, paused in (("Pause", True), ("Resume", False)):
                page.click(f"#{kind}s button", verb)
                scope = "" if kind == "limit" else "--tenant default "
                page.wait_for_text("dialog .typed", f"stepctl {scope}{kind} {verb.lower()} {name}")
                confirm(page, reason="maintenance")
                require(daemon.get(f"/v1/{kind}s/{name}")["paused"] == paused, f"{verb} {kind}")

        page.click("#schedules a", "yearly")
        page.wait_for_text("#firings", "-07-01T02:30:00+02:00")
        page.click("#verbs button", "Backfill")
        page.write("dialog #field-from", "2020-01-01T00:00")
        page.write("dialog #field-to", "2022-01-01T00:00")
        page.click("dialog #field-force")
        page.wait_for_text("dialog .typed", "Z --force")
        page.picture(daemon.build / "results" / "dashboard" / "backfill.png")
        page.click("dialog .confirm")
        page.wait_for_text("dialog", "2 submitted, 0 skipped")
        page.click("dialog button[type=button]")
        page.click("#verbs button", "Run now")
        confirm(page)
        page.click(".facts a", "yearly")
        page.wait("document.querySelectorAll('#newest .row').length === 3")
        page.picture(daemon.build / "results" / "dashboard" / "schedule.png")
        page.click("#its-jobs")
        page.wait("document.querySelectorAll('#jobs .row').length === 3")

        page.open(at(daemon, "/queues?name=accounts"))
        page.click("#verbs button", "Delete")
        page.click("dialog .confirm")
        page.wait_for_text("dialog", "its waiting jobs (1) start at once")
        page.click("dialog #field-even_if_busy")
        page.wait_for_text("dialog .typed", "queue delete accounts --force")
        confirm(page)
        page.wait_for_text("#queues", "No queues")

        page.open(at(daemon, "/limits?name=partner"))
        page.click("#verbs button", "Delete")
        confirm(page)
        page.wait_for_text("#limits", "No limits")
        wait_for_state(daemon, failing, "succeeded")
        delayed = submit(daemon, ("demo.noop",), "--delay", "2h")
        page.open(at(daemon, f"/jobs/{delayed}"))
        page.wait_for_text(".facts", "start time")
        page.click("#verbs button", "Retry")
        confirm(page)
        page.wait_for_text("h1", "succeeded")

        page.log_in_as(daemon.stepctl("token", "add", "ann", "--role", "read").stdout)
        page.click("nav a", "Schedules")
        page.click("#schedules a", "yearly")
        page.wait("document.querySelectorAll('#verbs button:disabled').length === 4")
        require("Limits" not in page.text("nav"), "a reader is offered the limits")
        require(("Hosts" in page.text("nav")) == daemon.get("/v1/hosts")["shared"], "hosts")
        page.press("8")
        page.wait("location.pathname === '/jobs'")
        # The browser logs the refusal that asked for force.
        troubles = [each for each in page.troubles() if "409 (Conflict)" not in str(each)]
        require(troubles == [], f"the console shows {troubles}")


if __name__ == "__main__":
    sys.exit(main())
