#!/usr/bin/env python3
"""The dashboard during an outage. Pictures go to BUILD/results/dashboard."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import (  # noqa: E402
    Daemon, case, listen_on_port, main, require, require_in, shown, step, submit, wait_for,
    wait_for_state,
)
from recorder import Recorder  # noqa: E402
from webhook_sender import CONFIG, apply, sender_to, webhook, write_secret  # noqa: E402

from browser import Browser, Page, at, look_at_all, require_calm  # noqa: E402


def orders_in_outage(daemon: Daemon, partner: Recorder) -> list[str]:
    """One order fails, and the three that are returned keep retrying."""
    apply(daemon, {"kind": "workflow", "name": "order", "tags": {"shop": "berlin"}, "steps": [
        step("reserve", "http.request", {"url": partner.url}, for_each=[1, 2],
             retry={"initial": "1h", "max": "1h"},
             compensate={"step": "http.request", "args": {"url": partner.url}})]})
    partner.status = 404
    wait_for_state(daemon, submit(daemon, {"workflow": "order"}), "failed")
    partner.status = 503
    jobs = [submit(daemon, {"workflow": "order"}) for _ in range(3)]
    wait_for("all are retrying", lambda: daemon.get("/v1/jobs:count?retrying=true")["total"] == 3)
    return jobs


@case("R10 G10: the overview leads to retrying jobs and to a refusing webhook", ("http",), CONFIG)
def _(daemon: Daemon) -> None:
    write_secret(daemon.place)
    listen_on_port(daemon)
    partner = Recorder()
    jobs = orders_in_outage(daemon, partner)
    apply(daemon, webhook("pushes"))
    sender = sender_to(daemon, "pushes")
    sender.github("pushes", "1", secret="rotated")
    require_in("pushes refused its last delivery: bad_signature", daemon.stepctl("status").stdout)

    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/"))
        page.wait_for_text("#needs", "Webhook pushes refused its last delivery: bad signature")
        look_at_all(browser, daemon, {"outage": ("/", "#retrying .row"),
                                      "jobs-retrying": ("/jobs?retrying=true", "#jobs .row"),
                                      "workflow-runs": ("/workflows?name=order", "#runs .row")})
        require_in("order", page.text("#retrying .row"))
        page.click("#retrying a", "3 jobs")
        page.wait_for_rows("#jobs", 3)
        require_in([jobs[-1], "shop=berlin", "reserve[0] http_503"], page.text("#jobs .row"))
        page.visit("/jobs?error=http_503")
        page.click("#jobs .empty a")
        page.wait_for_rows("#jobs", 3)

        page.visit(f"/jobs/{jobs[0]}")
        page.wait_for_text("#why", "it gives up in")
        require_in("job retry --retrying", page.text("#why"))
        page.visit("/jobs?error=http_503&retrying=true")
        page.wait_for_rows("#jobs", 3)

        partner.status = 200
        page.click("#jobs button", "Retry")
        page.wait_for_text("dialog", "--retrying")
        page.click("dialog .confirm", "Retry: 3 jobs")
        page.wait_for_text("dialog", "3 accepted, 0 refused")
        for job in jobs:
            wait_for_state(daemon, job, "succeeded")
        page.visit("/workflows?name=order")
        page.wait_for_text("#runs", "Failure rate 25 % (1 of 4)")
        require_calm(page)

    sender.github("pushes", "1")
    sender.post("pushes", b"", {}, method="GET")
    require(daemon.get("/v1/status")["refusing_webhooks"] == [], "the webhook is still reported")


@case("O5: the overview shows jobs that nobody serves and forgets repaired failures",
      config='worker_lease = "2s"')
def _(daemon: Daemon) -> None:
    listen_on_port(daemon)
    unserved = [submit(daemon, ("shop.mail",)) for _ in range(2)]
    flaky = submit(daemon, {"steps": [step("it", "demo.flaky", {"failures": 1000}, retry={
        "initial": "1ms", "multiplier": 100, "max": "1h"})]})
    wait_for("three calls have failed", lambda: shown(daemon, flaky)["steps"][0]["attempts"] >= 3)

    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/"))
        page.wait_for_text("#needs", "jobs wait for the step type shop.mail")
        require_in(["Calls of demo.flaky fail", "oldest of 2 jobs"], page.text("#needs"))
        look_at_all(browser, daemon, {"problems": ("/", "#needs .remedy")})

        for job in (*unserved, flaky):
            daemon.stepctl("job", "cancel", job)
        page.visit("/")
        page.wait_for_text("#needs", "Nothing needs attention")
        require_calm(page)


if __name__ == "__main__":
    sys.exit(main())
