#!/usr/bin/env python3
"""Workers and their tokens in the dashboard. Pictures go to BUILD/results/dashboard."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import case, listen_on_port, main, require_in, submit  # noqa: E402
from daemon import Daemon  # noqa: E402
from raw_worker import RawWorker  # noqa: E402

from browser import Browser, Page, at, look_at_all, require_calm  # noqa: E402


@case("U1 U3 U22: the dashboard creates a worker's token, shows its backlog, and drains it")
def _(daemon: Daemon) -> None:
    port = listen_on_port(daemon)
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/tokens"))
        page.click("#add")
        for field, text in (("name", "shop"), ("role", "work"), ("steps", "shop., post.")):
            page.write(f"#field-{field}", text)
        page.wait_for_text("dialog .typed", "--role work --steps shop. --steps post.")
        page.click("dialog .confirm")
        page.wait_for_text("#secret", "stepd_")
        page.wait_for_text("#tokens", "work (shop., post.)")
        token = page.text("#secret")
        page.open(at(daemon, "/workers"))
        page.wait_for_text("#workers", "No worker is connected")

        worker = RawWorker(port, {"shop.charge": {}, "shop.ship": {}, "other.step": {}}, token,
                           name="web-1:4711", build="3f9a2c1", slots=1).join()
        for kind in ("shop.charge", "shop.charge", "shop.typo"):
            submit(daemon, (kind,))

        page.wait_for_text("#pools", "1 / 1")
        page.wait_for_text("#backlogs", "a free slot")
        page.wait_for_text("#backlogs", "a worker, plugin or step server")
        require_in(["web-1:4711", "3f9a2c1", "other.step", "token:shop"], page.text("#workers"))
        page.wait_for_text("#running", "shop.charge")
        page.click("#workers button", "Drain")
        page.wait_for_text("dialog .typed", "worker drain web-1:4711")
        page.click("dialog .confirm")
        page.wait_for_text("#workers", "draining")
        worker.answer(worker.take("call"), "retry", code="bad_disk", message="full")
        page.wait_for_text("#workers", "drained")
        page.wait_for_text("#failures", "bad_disk")
        page.click("#workers button", "Resume")
        page.click("dialog .confirm")
        page.wait_for_text("#running", "shop.charge")
        worker.cut()
        page.wait_for_text("#awaited", "web-1:4711")
        page.click("#awaited button", "Bury")
        page.wait_for_text("dialog .typed", "worker bury web-1:4711")
        page.click("dialog .confirm")
        page.wait_for_text("#workers", "No worker is connected")
        page.click("#backlogs a", "shop.typo")
        page.wait_for_rows("main", 1)
        require_calm(page)
        look_at_all(browser, daemon, {"workers": ("/workers", "#backlogs .row")})


if __name__ == "__main__":
    sys.exit(main())
