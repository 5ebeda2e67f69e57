#!/usr/bin/env python3
"""The dashboard counts jobs, not bodies, and marks reruns. Pictures: BUILD/results/dashboard."""

import json
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
import notes_plugin  # noqa: E402
from case import (  # noqa: E402
    case, listen_on_port, main, require, require_in, shown, step, submit, wait_for_state,
)
from orders_with_bodies import SMALL_OUTPUT, place_orders  # noqa: E402
from trees import PARKING, order_with_parked_body  # noqa: E402
from trips import trip_in_finally  # noqa: E402

from browser import (  # noqa: E402
    Browser, Page, at, choose_action, confirm, look_at_all, require_calm,
)


@case("B3: the dashboard counts jobs and still shows a parked body", config=SMALL_OUTPUT)
def _(daemon):
    listen_on_port(daemon)
    place_orders(daemon)
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/"))
        page.wait_for_rows("#failures", 1)
        require_in("no_stock", page.text("#failures"))
        for link, count in (("#needs li a", 1), ("#needs .count a", 1), ("#counts .chip", 5),
                            (".totals [data-id=submitted]", 4), (".totals [data-id=failed]", 1),
                            ("#failures .count a", 1)):
            page.wait_for_text(link, str(count))
            page.click(link)
            page.wait_for_rows("#jobs", count)
            require_in(f" {count} matching job", page.text(".toolbar"))
            page.press("1")

        page.click("nav a", "Jobs")
        page.wait_for_text("#states [data-id=attention]", "1")
        page.click("#states [data-id=attention]")
        page.wait_for_text("#jobs .row", "invoices")
        page.click("#states [data-id=all]")
        page.wait_for_rows("#jobs", 5)
        page.click("#switches a", "With bodies of loops and blocks")
        page.wait_for_rows("#jobs", 14)
        choose_action(page, "delete")
        page.wait_for_text("dialog", "8 bodies are left out")
        require_calm(page)
        look_at_all(browser, daemon, {"overview-bodies": ("/", "#failures .row"),
                                      "jobs-bodies": ("/jobs?body=any", "#jobs .row")})


@case("B4: a job's page has the real calls of a loop and pages its iterations", **PARKING)
def _(daemon):
    listen_on_port(daemon)
    job = order_with_parked_body(daemon)

    def count(selector):
        return page.value(f"document.querySelectorAll({selector!r}).length")

    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, f"/jobs/{job}"))
        page.wait_for_text("[data-id='reserve[12].label[1]/details']", "output_too_large")
        require_in("reserve[12].label[1]", page.text("#why"))
        require("stepd.flow" not in page.text("#steps") and count("#children") == 0, "bodies show")
        calls = [count(f"[data-id='{row}'] .call") for row in ("pay", "reserve", "reserve[3]/body")]
        require(calls == [2, 33, 3], f"the rows have {calls} calls")
        look_at_all(browser, daemon, {"job-loop": (f"/jobs/{job}", ".pager")})

        page.click("[data-id='reserve/pager'] button", "Next page")
        page.wait_for_text("[data-id='reserve/pager']", "iterations 10 to 12 of 13")
        page.click("#steps .name button", "reserve[11]")
        page.wait_for_text("[data-id='reserve[11].hold']", "demo.undoable")
        page.click("[data-id='reserve[12].label[1]/details'] button", "Abandon")
        confirm(page, reason="a test")
        wait_for_state(daemon, job, "compensated")
        page.wait("document.querySelector(`[data-id='reserve[11].hold'] .call.compensate`)")
        page.picture(daemon.build / "results" / "dashboard" / "job-loop-undone.png")
        require_calm(page)


@case("G1 G2 G3 B4: a job's page shows a winner and a compensation and that finally runs",
      plugins=("demo", "wait"))
def _(daemon):
    listen_on_port(daemon)
    job = trip_in_finally(daemon)
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, f"/jobs/{job}"))
        page.wait_for_text("h1", "in its finally")
        require_in("will then settle as compensated", page.text("#why"))
        require_in(["late", "winner"], page.text("[data-id='decide[0]']"))
        require_in(["approved", "cancelled"], page.text("[data-id='decide[1]']"))
        require_in("compensation", page.text("[data-id='hotel.hotel']"))
        require_in("timed out", page.text("[data-id='pay.paid']"))
        steps = page.text("#steps")
        require_in(["late has won", "compensate → demo.greet", "catch timed_out"], steps)
        require("stepd.flow" not in steps and "[object" not in steps, steps)
        require_calm(page)
        look_at_all(browser, daemon, {"job-finally": (f"/jobs/{job}", "#steps .inner")})


@case("B4: a job's page lists the unsuccessful children of a plugin and no bodies")
def _(daemon):
    notes_plugin.install(daemon)
    listen_on_port(daemon)
    child = json.dumps({"steps": [step("it", "demo.refuse", {"code": "bad_row"})]})
    job = submit(daemon, {"steps": [
        step("pay", "demo.refuse", {"code": "declined"}, catch={"output": 0}),
        step("start", "notes.parent", {"what": child})]}, "--wait")
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, f"/jobs/{job}"))
        page.wait_for_text("#unsuccessful", "bad_row")
        require("declined" not in page.text("#children"), "a body is listed as a child")
        require_calm(page)


@case("R2: the list marks a job with a rerun and a bulk rerun asks before it includes it",
      plugins=("wait",))
def _(daemon):
    listen_on_port(daemon)
    job = submit(daemon, ("wait.event", {"key": "go"}))
    daemon.stepctl("job", "cancel", job)
    wait_for_state(daemon, job, "cancelled")
    wait_for_state(daemon, daemon.stepctl("-q", "job", "rerun", job).stdout.strip(), "waiting")
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/jobs?state=cancelled"))
        page.wait_for_text("#jobs .rerun", "rerun: ")
        choose_action(page, "rerun")
        page.wait_for_text("dialog", "1 job is left out because it was already rerun")
        require_in("0 jobs", page.text("dialog .confirm"))
        page.picture(daemon.build / "results" / "dashboard" / "bulk-rerun.png")
        page.click("#field-even_if_rerun")
        page.wait_for_text("dialog .typed", "--no-bodies --even-if-rerun")
        page.click("dialog .confirm", "Run again: 1 job")
        page.wait_for_text("dialog", "1 accepted, 0 refused")
        require(len(shown(daemon, job)["derived"]) == 2, "it was not rerun")
        require_calm(page)
        look_at_all(browser, daemon, {"jobs-rerun": ("/jobs", "#jobs .rerun")})


if __name__ == "__main__":
    sys.exit(main())
