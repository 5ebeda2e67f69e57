#!/usr/bin/env python3
"""The quotas of tenants in the dashboard. Pictures go to BUILD/results/dashboard."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import case, listen_on_port, main, require_in, submit  # noqa: E402
from daemon import Daemon  # noqa: E402

from browser import Browser, Page, at, look_at_all, require_calm  # noqa: E402

QUOTAS = "[quotas]\ncalls_max = 1\npriority_max = 5\n[quotas.tenants.acme]\nconnections_max = 50\n"


@case("Q12: the dashboard shows usage against quotas and why a job waits", config=QUOTAS)
def _(daemon: Daemon) -> None:
    listen_on_port(daemon)
    jobs = [submit(daemon, ("demo.sleep", {"milliseconds": 600_000})) for _ in range(2)]
    daemon.stepctl("job", "priority", jobs[1], "6", check=False)
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, f"/jobs/{jobs[1]}"))
        page.wait_for_text("#why", "quota of 1 for running calls")
        page.open(at(daemon, "/quotas"))
        page.wait_for_text("#quotas", "1 / 1")
        require_in(["acme", "0 / 50", "≤ 5", "Priority: 1"], page.text("#quotas"))
        require_calm(page)
        look_at_all(browser, daemon, {"quotas": ("/quotas", "#quotas .row")})


if __name__ == "__main__":
    sys.exit(main())
