#!/usr/bin/env python3
"""Jobs that an outage has failed are resumed in the browser, as docs/operating/jobs.md says."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import (  # noqa: E402
    case, listen_on_port, main, require, require_in, shown, submit, wait_for_state,
)
from keyed_service import FAILS_AFTER_EFFECT, KeyedService  # noqa: E402
from ordinary_partner import OrdinaryPartner  # noqa: E402

from browser import Browser, Page, at, confirm, require_calm  # noqa: E402


@case("J16: the dashboard resumes one job and then all others with each effect once", ("http",))
def _(daemon):
    listen_on_port(daemon)
    with OrdinaryPartner() as partner, Browser() as browser:
        service = KeyedService(partner)
        service.statuses = {"b": FAILS_AFTER_EFFECT}
        steps = [service.post("send", "${item}", for_each=list("abc")), service.post("end")]
        jobs = [submit(daemon, {"name": "orders", "expressions": True, "steps": steps})
                for _ in range(4)]
        for job in jobs:
            wait_for_state(daemon, job, "failed")
        service.statuses = {}
        page = Page(browser)

        page.open(at(daemon, f"/jobs/{jobs[0]}?step=end"))
        page.wait_for_text(".details", "0 calls")
        require(page.text(".details .verbs") == "", "a rerun from that step would be refused")
        page.click("#verbs .confirm", "Resume from failure")
        require_in(["Kept: send (iteration 0).", "old keys: send (iteration 1).", "--failed"],
                   page.text("dialog"))
        page.picture(daemon.build / "results" / "dashboard" / "resume.png")
        confirm(page)
        page.wait_for_text("#job h1", "succeeded")
        page.wait_for_text("[data-id='send[0]']", "kept")
        page.picture(daemon.build / "results" / "dashboard" / "resumed.png")
        page.click("#story [data-id=resumes] a")
        page.wait_for_text("#story", "has resumed or rerun this one")
        require("Resume from failure" not in page.text("#verbs"), "it is offered again")

        page.open(at(daemon, "/"))
        page.click("#failures .count a", "3 jobs")
        page.wait_for_rows("main", 3)
        page.wait_for_text(".chip[data-id=failed] b", "3")
        page.click(".toolbar button", "Resume from failure")
        page.click("dialog .confirm", "Resume from failure: 3 jobs")
        page.wait_for_text("dialog", "3 accepted, 0 refused")

        for job in jobs:
            wait_for_state(daemon, shown(daemon, job)["derived"][0]["job"], "succeeded")
        service.require_effects("a b c end " * 4)
        left = ("--not-rerun", "--state", "failed", "--no-bodies")
        require(daemon.stepctl("-q", "job", "list", *left).stdout == "", "a resumed job is listed")
        require_in("itself skips", daemon.stepctl("job", "rerun", *left, check=False).stderr)
        require_calm(page)


if __name__ == "__main__":
    sys.exit(main())
