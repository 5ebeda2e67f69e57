#!/usr/bin/env python3
"""The dashboard shows and repairs instances. Pictures: BUILD/results/dashboard."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import case, main, require  # noqa: E402
from instance_repairs import cancelled_tally, json_of, reply_to, send, working  # noqa: E402

from browser import Browser, Page, at, confirm, look_at_all  # noqa: E402


@case("I14: the dashboard sets and deletes a state, and resets a loop", ("wait",))
def _(daemon):
    daemon.command += ["--listen", daemon.server, "--listen", "tcp:127.0.0.1:0"]
    daemon.start()
    with working(daemon), Browser() as browser:
        reply_to(daemon, send(daemon, "app.wallet", "ada", "top_up", {"cents": 2**53 + 1}))
        held = send(daemon, "app.wallet", "ada", "top_up", {"cents": 1, "gate": "open"})
        send(daemon, "app.wallet", "ada", "top_up", {"cents": 1, "gate": "open"})
        cancelled_tally(daemon, "ann")
        page = Page(browser)
        page.open(at(daemon, f"/jobs/{held['job']}"))
        page.click("#origin a", "Open instance")
        page.wait_for_text("#saga", "app.wallet.top_up")
        look_at_all(browser, daemon, {
            "instances": ("/sagas", ".row"),
            "instance": ("/sagas?name=app.wallet&id=ada", "#saved"),
            "instance-awaits-resume": ("/sagas?name=app.tally&id=ann", "#awaits-resume")})

        page.click("#verbs button", "Set state")
        page.wait_for_text("dialog .typed", """instance set app.wallet ada --version 1 --state '{
  "balance": 9007199254740993""")
        page.picture(daemon.build / "results" / "dashboard" / "instance-set.png")
        daemon.stepctl("instance", "set", "app.wallet", "ada", "--version", "1", "--state", "{}")
        page.wait_for_text("#saved pre", "{}")
        page.click("dialog .confirm")
        page.wait_for_text("dialog [role=alert]", "has version 2")
        page.click("dialog button", "Close")
        page.wait("!document.querySelector('dialog')")
        page.click("#verbs button", "Set state")
        confirm(page, state='{"balance": 9007199254740995}')
        shown = json_of(daemon, "instance", "show", "app.wallet", "ada")
        require((shown["saved"], shown["version"]) == ({"balance": 2**53 + 3}, 3), shown)
        page.wait_for_text("#saved", "9007199254740995")
        page.click("#verbs button", "Delete state")
        page.wait_for_text("dialog .typed", "instance delete app.wallet ada --version 3")
        confirm(page, reason="closed")
        page.wait_for_text("#sagas", "No such instances")

        page.visit("/sagas?name=app.tally&id=ann")
        page.click("#verbs button", "Reset")
        page.wait_for_text("dialog .typed", "instance reset app.tally ann")
        confirm(page)
        page.wait("!document.querySelector('#awaits-resume')")
        require(len(page.troubles()) == 1, f"the console shows more than a 409: {page.troubles()}")


if __name__ == "__main__":
    sys.exit(main())
