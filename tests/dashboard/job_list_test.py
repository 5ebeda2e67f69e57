#!/usr/bin/env python3
"""The job list's search field and actions. Pictures go to BUILD/results/dashboard."""

import json
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import (  # noqa: E402
    Daemon, case, listen_on_port, main, require, require_in, shown, step, submit, wait_for,
    wait_for_state,
)
from recorder import Recorder  # noqa: E402

from browser import (  # noqa: E402
    Browser, Page, at, choose_action, confirm, look_at_all, require_calm, search_jobs,
)

ALL_ACTIONS = ["Retry", "Resume from failure", "Resume", "Pause", "Run again", "Cancel", "Undo",
               "Delete"]


def texts(page: Page, selector: str) -> list[str]:
    return page.value(f"[...document.querySelectorAll({json.dumps(selector)})]"
                      ".map((each) => each.firstChild.textContent)")


def require_actions(page: Page, rows: int, main_action: list[str], others: list[str]) -> None:
    page.wait_for_rows("#jobs", rows)
    found = texts(page, ".toolbar > button"), texts(page, ".toolbar .menu button")
    require(found == (main_action, others), f"{page.value('location.search')} offers {found}")


def require_chips(page: Page, rows: int, *chips: str) -> None:
    page.wait_for_rows("#jobs", rows)
    page.wait("document.querySelector('#states')")
    found = texts(page, ".job-search .chip")
    require(found == list(chips), f"the chips are {found}")


def apply_workflow(daemon: Daemon, name: str, path: str) -> None:
    request = {"connection": "pay", "url": path}
    daemon.stepctl("apply", "-", given=json.dumps({"kind": "workflow", "name": name, "steps": [
        step("reserve", "demo.noop"), step("charge", "http.request", request, for_each=[1])]}))


@case("X16: the job list turns terms and old links into chips and offers the actions that fit")
def _(daemon: Daemon) -> None:
    listen_on_port(daemon)
    failed, _ = [wait_for_state(daemon, submit(daemon, {
        "name": "print invoice", "tags": {"account": account},
        "steps": [step("it", "demo.refuse", {"code": "declined"})]}), "failed")["id"]
        for account in ("A 1", "B")]
    wait_for_state(daemon, submit(daemon, ("demo.noop",)), "succeeded")
    asleep, paused = [wait_for_state(daemon, submit(
        daemon, ("demo.suspend", {"milliseconds": 3_600_000})), "waiting")["id"] for _ in range(2)]
    daemon.stepctl("job", "pause", paused)
    submit(daemon, {"steps": [
        step("it", "demo.flaky", {"failures": 1}, retry={"initial": "1h", "max": "1h"})]})
    wait_for("one is retrying", lambda: daemon.get("/v1/jobs?retrying=true")["jobs"])
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/jobs"))
        require_actions(page, 6, [], ALL_ACTIONS)
        search_jobs(page, "print inv error:declined account=A 1")
        require_chips(page, 1, "Name or key starts with print inv", "Error code declined",
                      "account=A 1")
        page.click(".chip[data-id='account=A 1']")
        require_actions(page, 2, ["Resume from failure"], ["Run again", "Delete"])
        page.click(".job-search summary")
        page.click("#terms [data-id=step]")
        require(page.value("document.activeElement.value") == "step:", "no term is started")
        page.click(".job-search summary")
        page.press("Escape")
        require(not page.value("document.querySelector('.menu[open]')"), "the menu stays open")
        page.click(".job-search .reset")
        require_chips(page, 6)
        search_jobs(page, failed)
        page.wait_for_text("#job h1", "print invoice")

        page.visit("/jobs?name=print+invoice&step=demo.refuse&tag=failed_step=demo.refuse&since=2d"
                   "&child=false&body=any&successful_undo=false&has_rerun=false&attention=false")
        require_chips(page, 2, "Name print invoice", "Step type demo.refuse",
                      "Failed step demo.refuse", "Submitted from 2d", "Not rerun or resumed",
                      "No successful undos", "No child jobs", "With bodies of loops and blocks",
                      "attention: false")
        look_at_all(browser, daemon, {"jobs-chips": (page.value("location.href"), ".row")})

        page.visit("/jobs?state=succeeded")
        require_actions(page, 1, [], ["Run again", "Undo", "Delete"])
        page.visit("/jobs?retrying=true")
        require_actions(page, 1, ["Retry"], ["Pause", "Cancel"])
        page.visit("/jobs?state=waiting")  # A plain retry would also wake the job that sleeps.
        require_actions(page, 2, ["Retry the failing steps now"], ["Retry", "Pause", "Cancel"])
        page.visit(f"/jobs?before={asleep}")  # An action also covers the jobs of other pages.
        require_actions(page, 3, [], ALL_ACTIONS)
        page.visit("/jobs")
        page.click(f".row[data-id='{paused}'] .tick input")
        require_actions(page, 6, ["Resume"], ["Cancel"])
        page.click(f".row[data-id='{paused}'] .tick input")
        choose_action(page, "resume")
        page.click("dialog .confirm", "Resume: 1 job")
        wait_for_state(daemon, paused, "waiting")
        require_calm(page)

        page.visit("/jobs")
        search_jobs(page, "since:2030-02-30")
        page.wait_for_text("#jobs .error", "not a duration such as 2d")
        page.click(".chip[data-id=since]")
        require_chips(page, 6)


@case("B3 J16: a cause names its workflow and partner and its jobs resume with the latest workflow",
      ("demo", "http"))
def _(daemon: Daemon) -> None:
    partner = Recorder()
    partner.status = 404
    (daemon.place / "stepd.toml").write_text(f'connection.pay.url = "{partner.url}"\n')
    listen_on_port(daemon)
    for name in ("order", "refund"):
        apply_workflow(daemon, name, "/old")
    *orders, refund = [wait_for_state(daemon, submit(daemon, {"workflow": name}), "failed")["id"]
                       for name in ("order", "order", "order", "refund")]
    wait_for_state(daemon, daemon.stepctl("-q", "job", "rerun", refund).stdout.strip(), "failed")
    require_in("4     http.request  http_404 at pay (4) in order (3), refund (1)",
               daemon.stepctl("job", "failures").stdout)
    require_in("1     http.request", daemon.stepctl("job", "failures", "--only-rerun").stdout)
    apply_workflow(daemon, "order", "/new")

    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/"))
        page.wait_for_text("#failures .row", "order (3), refund (1)http.request → pay4 jobs")
        page.click("#failures a", "order (3)")
        page.wait_for_rows("#jobs", 3)
        cause = page.value("location.href")
        partner.status = 200

        page.visit(f"/jobs/{orders[0]}")
        page.click("#verbs .confirm", "Resume from failure")
        page.click("#field-latest")
        page.wait_for_text("dialog .typed", "--latest --failed")
        confirm(page)
        page.wait_for_text(".facts", "order@2")
        page.visit(cause)
        page.click(".toolbar .confirm", "Resume from failure")
        page.click("#field-latest")
        page.wait_for_text("dialog .typed", "--latest --failed")
        page.click("dialog .confirm", "Resume from failure: 2 jobs")
        page.wait_for_text("dialog", "2 accepted, 0 refused")

        for job in orders:
            wait_for_state(daemon, shown(daemon, job)["derived"][0]["job"], "succeeded")
        paths = [path for path, _, _ in partner.taken]
        require(paths == ["/new"] * 3, f"the resumed jobs have asked for {paths}")
        require_calm(page)


if __name__ == "__main__":
    sys.exit(main())
