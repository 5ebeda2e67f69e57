#!/usr/bin/env python3
"""An incident is handled on a phone with a keyboard. Pictures go to BUILD/results/dashboard."""

import json
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import (  # noqa: E402
    Daemon, case, listen_on_port, main, require, require_in, step, wait_for,
)
from shop_day import PLUGINS, open_shop, start  # noqa: E402

from browser import Browser, Page, at  # noqa: E402

WIDTH = 390
PURCHASE = """
def note(effect):
    with open("effects", "a") as effects:
        print(effect, file=effects)

@worker.step("shop.pay", retry={"initial_ms": 3600000, "max_ms": 3600000})
def pay(order: str) -> None:
    if pathlib.Path("outage").exists():
        raise ConnectionError("pay.example is not reachable")
    note(f"pay {order}")

@pay.compensate
def refund(order: str) -> None:
    note(f"refund {order}")

@worker.workflow("shop.purchase")
async def purchase(flow: stepd.Flow, order: str) -> None:
    await flow.run(pay, order=order)
    if (await flow.event(["approve", "reject"])).key == "reject":
        raise Refused("rejected")

@worker.workflow("shop.final_sale")
async def final_sale(flow: stepd.Flow, order: str) -> None:
    await flow.run(pay, order=order)
    flow.commit()
    await flow.event("collected")
"""


def use(page: Page, selector: str, text: str = "") -> None:
    page.tab_to(selector, text)
    page.press("Enter")


def close_dialog(page: Page) -> None:
    """A closed dialog takes the keys until it has left the page."""
    use(page, "dialog button", "Close")
    page.wait("!document.querySelector('dialog')")


def find(page: Page, text: str) -> None:
    page.press("/")
    page.type(text)
    page.press("Enter")


def look(daemon: Daemon, page: Page, name: str) -> None:
    page.picture(daemon.build / "results" / "dashboard" / f"phone-{name}.png")
    wide = page.value("document.documentElement.scrollWidth")
    require(wide <= WIDTH, f"{name} is {wide} pixels wide")


def end_outage(daemon: Daemon, page: Page) -> None:
    find(page, "ConnectionError")
    page.wait_for_rows("#retrying", 2)
    page.press("2")
    page.wait("document.querySelector('#job-search')")
    find(page, "ConnectionError")
    page.wait_for_text(".job-search", "exception:ConnectionError")
    (daemon.place / "outage").unlink()
    use(page, ".toolbar .confirm")
    use(page, "dialog .confirm", "Retry: 2 jobs")
    page.wait_for_text("dialog", "2 accepted")
    close_dialog(page)


def answer(daemon: Daemon, page: Page, job_key: str, event: str) -> None:
    page.press("1")
    page.wait("document.querySelector('#counts')")
    find(page, job_key)
    use(page, "#jobs .row .name a")
    page.wait_for_text(".facts", f"key{job_key}tenant")
    use(page, "#why button", "Send event")
    use(page, "dialog .confirm")
    require(page.value("document.activeElement.matches('#field-key:invalid')"), "a key is chosen")
    page.type(event)
    page.wait_for_text("dialog .typed", f"event send {event} --job")
    look(daemon, page, event)
    use(page, "dialog .confirm", f"Send event “{event}”")
    page.wait_for_text("#happened", f"Got the event {event}")


def take_back(daemon: Daemon, page: Page, job: str) -> None:
    """Only the order can be undone, and not its payment alone."""
    page.wait_for_text("#job h1", "succeeded")
    use(page, "#steps .name button", "shop.pay")
    use(page, ".details a", "open its body")
    page.wait("document.querySelector('#part-of')")
    require(page.text("#verbs") == "", page.text("#verbs"))
    status, said = daemon.ask("POST", f"/v1{page.value('location.pathname')}:undo", "{}")
    require(status == 409 and job in said, said)
    use(page, "#part-of a")
    use(page, "#verbs button", "Undo")
    page.tab_to("#field-reason")
    page.type("wrong approval")
    page.press("Enter")
    page.wait_for_text("#job h1", "compensated")
    use(page, "#story a")
    page.wait_for_text("#story [data-id=undo]", "compensated")
    require(page.text("#happened").count("Retry") == 1, page.text("#happened"))
    look(daemon, page, "undone")


def require_only_useful_buttons(daemon: Daemon, page: Page) -> None:
    """A pause needs no retry, and an undo would not refund a committed payment."""
    job = daemon.stepctl("-q", "job", "submit", "--workflow", "shop.final_sale", "--args",
                         '{"order": "final"}').stdout.strip()
    page.visit(f"/jobs/{job}")
    page.wait_for_text("#why", "collected")
    daemon.stepctl("job", "pause", job)
    page.wait_for_text("#verbs", "Resume")
    require("Retry" not in page.text("#verbs"), page.text("#verbs"))
    daemon.stepctl("job", "resume", job)
    daemon.stepctl("event", "send", "collected", "--job", job)
    page.wait_for_text("#job h1", "succeeded")
    require("Undo" not in page.text("#verbs"), page.text("#verbs"))


def discard_letter(daemon: Daemon, page: Page) -> None:
    page.press("1")
    use(page, "#needs a", "1 dead letter")
    use(page, "#dead .row a")
    use(page, "#deliveries button", "Discard")
    page.tab_to("#field-reason")
    page.type("a test order")
    page.lose_next_answer()
    page.press("Enter")
    use(page, "dialog .confirm", "Send again")
    page.wait_for_text("dialog [role=alert]", "It is gone")
    close_dialog(page)
    page.wait_for_text("#discards", "shop.nobodya test order")
    look(daemon, page, "discarded")


def require_nothing_granted(daemon: Daemon, page: Page, job: str) -> None:
    page.visit("/tokens")
    page.click("#add")
    for name, text in (("name", "ann"), ("tenants", ",")):
        page.write(f"#field-{name}", text)
    page.click("dialog .confirm")
    page.wait_for_text("dialog [role=alert]", "/tenants")
    require(daemon.get("/v1/tokens")["tokens"] == [], "a token was made")
    for path, body in (("/v1/jobs:act", {"verb": "delete", "filter": {"name": ""}}),
                       ("/v1/jobs:act", {"verb": "delete", "filter": {"key": ""}}),
                       (f"/v1/jobs/{job}:retry", {"step": ""}),
                       (f"/v1/jobs/{job}:rerun", {"from": ""}),
                       ("/v1/events", {"key": "approve", "job": ""}),
                       ("/v1/messages", {"type": "shop.placed", "to": ""})):
        require_in("is empty: give a value", daemon.ask("POST", path, json.dumps(body))[1])


@case("X16 B1 X12: an outage and a wrong approval and a dead letter are handled on a phone",
      PLUGINS)
def _(daemon: Daemon) -> None:
    listen_on_port(daemon)
    with open_shop(daemon, PURCHASE), Browser() as browser:
        (daemon.place / "outage").touch()
        job, _ = (start(daemon, "shop.purchase", "--key", f"order={order}", order=order)
                  for order in ("1", "12"))
        wait_for("both retry", lambda: len(daemon.get("/v1/jobs?retrying=true&body=false")["jobs"])
                 == 2)
        daemon.stepctl("message", "publish", "shop.placed", "{}", "--to", "shop.nobody")
        daemon.stepctl("--tenant", "new", "apply", "-", given=json.dumps(
            {"kind": "workflow", "name": "idle", "steps": [step("it", "demo.noop")]}))
        page = Page(browser, WIDTH)
        page.open(at(daemon, "/?tenant=default"))
        page.wait_for_text("#tenant", "new")

        end_outage(daemon, page)
        answer(daemon, page, "order=12", "reject")
        page.wait_for_text("#job h1", "compensated")
        answer(daemon, page, "order=1", "approve")
        take_back(daemon, page, job)
        discard_letter(daemon, page)

        effects = sorted((daemon.place / "effects").read_text(encoding="utf-8").splitlines())
        require(effects == ["pay 1", "pay 12", "refund 1", "refund 12"], effects)
        deeds = [(deed["verb"], deed["outcome"]) for deed in daemon.get("/v1/audit")["audit"]]
        require([outcome for verb, outcome in deeds if verb == "act_on_jobs"] == ["done"], deeds)
        require_nothing_granted(daemon, page, job)
        require_only_useful_buttons(daemon, page)


if __name__ == "__main__":
    sys.exit(main())
