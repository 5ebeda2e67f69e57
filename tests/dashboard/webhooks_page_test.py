#!/usr/bin/env python3
"""Inbound webhooks in the dashboard. Pictures go to BUILD/results/dashboard."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import case, listen_on_port, main, require  # noqa: E402
from webhook_sender import CONFIG, apply, sender_to, webhook, write_secret  # noqa: E402

from browser import Browser, Page, at, confirm, look_at_all, require_calm  # noqa: E402

MARKUP = "<img src=x onerror=alert(1)>"


@case("G7: the page of a webhook shows its address and deliveries and refusals", (), CONFIG)
def _(daemon):
    write_secret(daemon.place)
    listen_on_port(daemon)
    apply(daemon, webhook("github", **{"if": "!has(body.zen)"}))
    sender = sender_to(daemon, "github")
    sender.github("github", MARKUP)
    sender.github("github", "2", secret="guess")
    sender.github("github", "3", b'{"zen": 1}')
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/webhooks"))
        page.wait_for_text("#webhooks", f"http://127.0.0.1:{sender.port}/hooks/default/github")
        page.click("#webhooks a", "github")
        page.wait_for_text("#deliveries", "does not match: check the secret")
        page.wait_for_text("#deliveries", "ignored")
        look_at_all(browser, daemon, {"webhooks": ("/webhooks", "#webhooks .row"),
                                      "webhook": ("/webhooks?name=github", "#deliveries .row")})
        require(page.text("#verbs") == "Delete", page.text("#verbs"))
        page.click("#deliveries a", f"github:{MARKUP}")
        page.wait("location.pathname === '/messages'")
        page.wait_for_text("main", "hook.received")
        page.click("nav a", "Webhooks")
        page.click("#webhooks a", "github")
        page.click("#verbs button", "Delete")
        confirm(page)
        page.wait_for_text("#webhooks", "No webhooks")
        require_calm(page)


if __name__ == "__main__":
    sys.exit(main())
