#!/usr/bin/env python3
"""The dashboard shows a Python shop's own work. Pictures go to BUILD/results/dashboard."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import (  # noqa: E402
    Daemon, case, listen_on_port, main, require, require_in, shown, wait_for, wait_for_state,
)
from shop_day import PLUGINS, fill_cart, open_shop, outage, start  # noqa: E402

from browser import Browser, Page, at, confirm, look_at_all, require_calm  # noqa: E402

LONG_LIVES = """
@worker.workflow("shop.stock")
async def stock(flow: stepd.Flow) -> None:
    await asyncio.gather(*(flow.run(resize, image=f"s{n}") for n in range(180)))
    for n in range(25):
        await flow.options(id=f"shelf-{n}").run(resize, image="shelf")
    await flow.run(mail, to="ann" if pathlib.Path("mended").exists() else "")

@worker.workflow("shop.tally")
async def tally(flow: stepd.Flow, count: int = 0) -> None:
    await flow.event("add")
    await flow.continue_as_new(count=count + 1)
"""


def read_long_lives(daemon: Daemon, page: Page) -> None:
    """A long function shows its end, also after a resume, and an instance links its jobs."""
    stock = wait_for_state(daemon, start(daemon, "shop.stock"), "failed")["id"]
    page.visit(f"/jobs/{stock}")
    page.wait_for_text(".pager", "operations 7 to 206 of 206")
    require_in(["180 earlier operations", "shelf-24", "LookupError"], page.text("#steps"))
    (daemon.place / "mended").touch()
    page.click("#verbs button", "Resume from failure")
    confirm(page)
    page.wait_for_text("[data-id='stock[204]']", "kept")

    daemon.stepctl("instance", "send", "shop.tally", "all", "add")
    listed = "/v1/jobs?tag=instance=all&body=false"
    wait_for("it has continued", lambda: len(daemon.get(listed)["jobs"]) == 2)
    second, first = (job["id"] for job in daemon.get(listed)["jobs"])
    page.visit(f"/jobs/{first}")
    page.click(f"#story [data-id=later] a[href*='{second}']")
    page.click(f"#story [data-id=earlier] a[href*='{first}']")
    page.wait_for_text("#happened", "Got the event add")
    require(page.text("#verbs") == "Delete", "an undo would find nothing to compensate")


@case("R14 R15 R17: in an outage the main action helps the waiting orders and no others", PLUGINS)
def _(daemon: Daemon) -> None:
    listen_on_port(daemon)
    with open_shop(daemon), Browser() as browser:
        declined = outage(daemon, declined=2, waiting=4)
        fill_cart(daemon, range(1))
        page = Page(browser)
        page.open(at(daemon, "/"))
        page.click("#retrying a", "KeyError")
        page.wait_for_rows("#jobs", 1)
        require_in(["order=A-2 cents=7", "shop.charge KeyError: 'currency'"], page.text(".row"))

        page.visit(f"/jobs/{declined[0]}")
        page.wait_for_text("#why", "Failed at shop.charge order=A-0 cents=13 — card_declined")
        require("compensated" not in page.text("#steps"), page.text("#steps"))
        require(page.text("#verbs") == "Resume from failureRun againDelete", page.text("#verbs"))
        page.click("#verbs button", "Run again")
        page.wait_for_text("#repeats", "shop.reserve")

        page.visit("/jobs")
        page.wait_for_text("#jobs", "shop.cart customer-7")
        (daemon.place / "outage").unlink()
        page.click(".toolbar .confirm", "Retry the failing steps now")
        page.wait_for_text("#causes", "3waitingConnectionErrorshop.charge1waitingKeyError")
        page.click("#causes a", "KeyError")
        page.wait_for_rows("#jobs", 1)
        require(not page.value("document.querySelector('dialog')?.open ?? false"),
                "the dialog still offers to retry all four")
        page.visit("/jobs")
        page.wait_for_text("#jobs", "shop.cart customer-7")
        page.click(".toolbar .confirm", "Retry the failing steps now")
        page.click("dialog .confirm", "Retry: 4 jobs")
        wait_for("three orders have succeeded",
                 lambda: daemon.get("/v1/jobs:count?body=false")["states"]["succeeded"] == 3)
        require(not any(shown(daemon, job)["derived"] for job in declined), "a card was charged")
        page.visit("/jobs")
        page.wait_for_rows("#jobs", 7)
        require(page.text(".toolbar .confirm") == "", "the declined orders get the main action")
        require_calm(page)


@case("R16: a function reads as it was written and a task has a page that starts it", PLUGINS)
def _(daemon: Daemon) -> None:
    listen_on_port(daemon)
    with open_shop(daemon, LONG_LIVES), Browser() as browser:
        album = start(daemon, "shop.album", images=10)
        cart = fill_cart(daemon, range(2))
        wait_for_state(daemon, start(daemon, "shop.mail", to="<img src=x>"), "failed")
        page = Page(browser)
        page.live_on_day_after(shown(daemon, cart)["created_at"])
        page.open(at(daemon, f"/jobs/{cart}"))
        page.wait_for_text("#why", "Waits for event checkout Send eventWaits for sleep 7d")
        page.wait_for_rows("#steps", 6)
        require_in(["9 operations", "event add sku=S-1", "long wait, shortened"],
                   page.text("#steps"))
        require("Retry" not in page.text("#verbs"), "a healthy cart can be retried")
        last_call = page.value("Math.max(...[...document.querySelectorAll('#steps .bars .call')]"
                               ".map((bar) => parseFloat(bar.getAttribute('x'))))")
        require(last_call > 50, f"a day's wait has pressed all calls into {last_call} %")
        page.click("#steps button", "4 waits that lost a race")
        page.wait_for_rows("#steps", 10)

        page.visit(f"/jobs/{album}")
        page.wait_for_text("#why", "Waits for event approve")
        require_in(["shop.resize × 10", "9 succeeded", "image=5.png", "not_an_image"],
                   page.text("#steps"))
        page.wait_for_rows("#steps", 5)

        page.visit("/jobs")
        page.wait_for_text("#jobs", "waiting for event add; event checkout; sleep 7d")
        read_long_lives(daemon, page)

        page.visit("/step-types")
        page.click("main a", "shop.mail")
        page.wait_for_text("#failures", "ValueError")
        require_in(["Sends the receipt", "slots in use", "writeOnly", "to=<img src=x>", "100 %"],
                   page.text("main"))
        look_at_all(browser, daemon, {"step-type": ("/step-types?name=shop.mail", "#runs .row"),
                                      "cart": (f"/jobs/{cart}", "#steps .inner"),
                                      "album": (f"/jobs/{album}", "#logs")})
        page.write("#start textarea", '{"to": "ann"}')
        page.value("document.querySelector('#start textarea').focus()")
        page.press("Tab")
        page.press("Enter")
        page.wait_for_text("#job h1", "succeeded")
        require_in("queueshop.mail", page.text(".facts"))
        require_calm(page)


if __name__ == "__main__":
    sys.exit(main())
