#!/usr/bin/env python3
"""The dashboard shows a workflow function's operations. Pictures: BUILD/results/dashboard."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import case, main, require, require_in, wait_for_state  # noqa: E402
from function_pictures import changed_order, roll_back  # noqa: E402
from functions_test import PLUGINS, operation  # noqa: E402

from browser import Browser, Page, at, confirm, look_at_all, require_calm  # noqa: E402


def accept_arguments(shop, page):
    shop.begin(operation("mail", "demo.noop", args={}))
    call = shop.turn((0, "succeeded"))
    shop.flow.answer(call, "retry", code="workflow_changed", details={"change": "mail 1"})
    wait_for_state(shop.daemon, shop.job, "parked")
    page.open(at(shop.daemon, f"/jobs/{shop.job}"))
    page.click("main button", "Retry")
    page.click("dialog [name='accept_arguments']")
    page.wait_for_text("dialog", "--accept-arguments")
    confirm(page)
    call = shop.turn((0, "succeeded"))
    require(call["workflow"]["accepted"] == ["mail 1"], call)
    shop.flow.answer(call)


@case("H1 B4: a job's page shows a function's operations as steps", PLUGINS)
def _(daemon):
    daemon.command += ["--listen", daemon.server, "--listen", "tcp:127.0.0.1:0"]
    shop = changed_order(daemon)

    def count(selector):
        return page.value(f"document.querySelectorAll({selector!r}).length")

    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, f"/jobs/{shop.job}"))
        page.wait_for_text("[data-id='order[3].order[3]']", "box#4")
        page.click("#steps button", "1 wait that lost a race")
        page.wait_for_text("[data-id='order[1]']", "cancelled")
        require(count("#steps .row.inner") == 19, page.text("#steps"))
        require_in("no longer fits its history", page.text("#why"))
        require_in(["sleep#1", "lost the race"], page.text("[data-id='order[1]']"))
        require_in(["workflow function", "15 operations", "2 failed calls", "no such sku"],
                   page.text("[data-id='order/details']"))
        require("iteration" not in page.text("main") and count(".pager, #children") == 0,
                page.text("main"))
        calls = [count(f"[data-id='{row}'] .call") for row in ("order[2]", "order[3].order")]
        require(calls == [2, 4], f"the rows have {calls} calls")
        look_at_all(browser, daemon, {"job-function": (f"/jobs/{shop.job}", "#steps .inner")})

        roll_back(shop)
        page.wait_for_text("[data-id='order[0].mail.refund']", "compensation")
        page.wait_for_text("[data-id='order[0].mail']", "compensated")
        require(count("[data-id='order[0].mail'] .call") == 2, "calls of stepd.flow are drawn")
        require(count("[data-id='order[0].mail'] .call.compensate") == 1, "no compensation")
        page.picture(daemon.build / "results" / "dashboard" / "job-function-undone.png")

        shop.begin(operation("approval", "wait.event", args={"key": "go"}))
        shop.wait_for_why('"go"')
        page.open(at(daemon, f"/jobs/{shop.job}"))
        page.click("#steps .name button", "approval")
        page.click("[data-id='order[0]/details'] button", "Skip")
        page.wait_for_text("dialog", "Skip: approval")

        accept_arguments(shop, page)

        shop.begin(operation("next", "stepd.submit",
                             args={"steps": [{"id": "it", "step": "demo.noop"}]}))
        call = shop.turn((0, "succeeded"))
        detached = call["workflow"]["results"][0]["output"]["id"]
        shop.flow.answer(call, workflow={"values": {"month": 3}})
        page.open(at(daemon, f"/jobs/{shop.job}"))
        page.wait_for_text("section.values", '"month": 3')
        page.click("[data-id='about'] a", detached)
        page.wait_for_text(f"[data-id='about'] a[href*='{shop.job}']", shop.job)
        page.open(at(daemon, "/workers"))
        page.wait_for_text("#pools", "shop.order (workflow function)")
        require_calm(page)


if __name__ == "__main__":
    sys.exit(main())
