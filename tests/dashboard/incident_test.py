#!/usr/bin/env python3
"""From an alert to its cause and remedy in the dashboard: the overview, lists, messages and the
operating pages. Pictures go to BUILD/results/dashboard."""

import json
import re
import shlex
import sqlite3
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import (  # noqa: E402
    case, listen_on_port, main, require, require_in, step, submit, wait_for, wait_for_state,
)

from browser import (  # noqa: E402
    Browser, Page, at, choose_action, confirm, look_at_all, require_calm, search_jobs,
)

MARKUP = "<img src=x onerror=alert(1)>"
LONG_ERROR = "The card issuer answered: " + "do not honour; " * 300 + "END"
ORDER = {"name": "order", "tags": {"customer": {"$ref": "/args/body/customer"}}, "steps": [
    step("reserve", "demo.undoable", {"note": "stock"}),
    step("charge", "demo.refuse", {"code": "declined", "message": {"$ref": "/args/body/answer"}},
         **{"if": "has(args.body.answer)"}),
    step("ship", "demo.noop")]}
SETTLED = ("succeeded", "failed", "compensated")


def jobs_of(daemon, query=""):
    return daemon.get(f"/v1/jobs?all_tenants=true&{query}")["jobs"]


def wait_until_settled(daemon, count):
    wait_for(f"{count} jobs have settled",
             lambda: sum(job["state"] in SETTLED for job in jobs_of(daemon)) == count)


def place_orders(daemon):
    """Five orders in two tenants, of which three are declined."""
    for tenant, orders in (("acme", [("C-17", LONG_ERROR), ("C-17", None), ("C-2", MARKUP)]),
                           ("default", [("C-3", "card expired"), ("C-4", None)])):
        daemon.stepctl("--tenant", tenant, "subscription", "add", "shop.ordered", "--workflow", "-",
                       given=json.dumps(ORDER))
        for number, (customer, answer) in enumerate(orders):
            body = {"customer": customer, "order": 9007199254740993 + number}
            message = {"type": "shop.ordered", "id": f"cart/{number}",
                       "correlation": f"order-{number}",
                       "body": body | ({"answer": answer} if answer else {})}
            daemon.ask("POST", "/v1/messages", json.dumps(message), tenant=tenant)
    wait_until_settled(daemon, 5)


def run_printed(daemon, page, *more):
    """Runs the command that the open dialog prints, and closes the dialog."""
    page.wait_for_text("dialog .typed", "stepctl ")
    daemon.stepctl(*shlex.split(page.text("dialog .typed"))[1:], *more)
    page.click("dialog button[type=button]")


@case("X16: the dashboard shows why a customer's order failed yesterday and runs it again")
def _(daemon):
    listen_on_port(daemon)
    place_orders(daemon)
    failed, = jobs_of(daemon, "tag=customer=C-17&state=compensated")
    with Browser() as browser:
        page = Page(browser)
        page.live_on_day_after(failed["created_at"])
        page.open(at(daemon, "/"))
        page.wait("location.search === '?tenant=*' && document.querySelector('#failures')")
        page.write("#find", "customer=C-17")
        page.value("document.querySelector('#find').focus()")
        page.press("Enter")
        page.click("#range a", "Today")
        page.wait_for_text("#jobs", "No such jobs")
        page.click("#range a", "Yesterday")
        page.wait_for_text("#jobs .toolbar", "All 2 matching jobs")
        page.click("#states [data-id=compensated]")
        page.wait_for_rows("#jobs", 1)
        require_in(["acme", "charge declined The card issuer answered"], page.text("#jobs .row"))

        page.click("#jobs .row a", "order")
        page.wait_for_text("#why", "Failed at charge — declined: The card issuer")
        require(page.value("location.search") == "?tenant=acme", "the address lacks the tenant")
        require("END" not in page.value("document.querySelector('#why').innerText"), "not folded")
        page.click("#why summary")
        require_in("END", page.value("document.querySelector('#why').innerText"))
        page.click("#origin a", "shop.ordered")
        page.wait_for_text("#body", '"order": 9007199254740993')
        require_in(["cart/0", "order-0"], page.text("#message"))
        page.click("#deliveries a", "Open job")

        page.click("#verbs button", "Run again")
        page.wait_for_text("dialog .typed", f"stepctl --tenant acme job rerun {failed['id']}")
        confirm(page, reason="the customer has a new card")
        page.wait_for_text(".facts", f"made fromrerun {failed['id']}")
        require_in("shop.ordered", page.text("#origin"))
        require(len(jobs_of(daemon, "tag=customer=C-17")) == 3, "not one new job")
        page.click("nav a", "Audit log")
        page.wait_for_text("#audit", "the customer has a new card")
        require_calm(page)


@case("X16: a failed order runs again with the corrected workflow")
def _(daemon):
    def apply(step_type):
        daemon.stepctl("--tenant", "acme", "apply", "-", given=json.dumps(
            {"kind": "workflow", "name": "order", "tags": {"customer": "C-17"},
             "steps": [step("charge", step_type)]}))

    listen_on_port(daemon)
    apply("demo.refuse")
    daemon.stepctl("--tenant", "acme", "apply", "-", given=json.dumps(
        {"kind": "subscription", "name": "orders", "type": "shop.ordered",
         "job": {"workflow": "order"}}))
    for _ in range(3):
        daemon.stepctl("--tenant", "acme", "message", "publish", "shop.ordered", "{}")
    wait_until_settled(daemon, 3)
    apply("demo.noop")
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/jobs?tenant=default&tag=customer=C-17"))
        page.click("#widen")
        page.wait_for_rows("#jobs", 3)
        page.click("#jobs .row a", "orders")
        page.click("#verbs button", "Run again")
        page.click("#field-latest")
        page.wait_for_text("dialog .typed", "--latest")
        confirm(page)
        page.wait_for_text(".facts", "order@2")

        page.open(at(daemon, "/dead-letters?tenant=acme"))
        page.wait_for_rows("#dead", 2)
        page.click(".toolbar button", "Replay")
        page.click("#field-latest")
        page.wait_for_text("dialog .typed", "--latest")
        page.click("dialog .confirm")
        wait_for("all three succeed", lambda: len(jobs_of(daemon, "state=succeeded")) == 3)
        require_calm(page)


@case("X6: each figure of the overview leads to as many jobs and ticked rows keep their tenants",
      config="[limits]\noutput_bytes_max = 150\n")
def _(daemon):
    listen_on_port(daemon)
    place_orders(daemon)
    for number, tenant in enumerate(("acme", "acme", "default")):
        submit(daemon, {"name": "print invoice", "key": f"invoice-{number}", "steps": [
            step("print", "demo.greet", {"name": "A" * 200})]}, "--tenant", tenant)
    wait_for("three are parked", lambda: daemon.get("/v1/status")["attention"] == 3)
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/"))
        for link, count in (("#needs li a", 3), ("#needs .count a", 3), ("#counts .chip", 8),
                            ("#counts [data-id=succeeded]", 2), (".totals [data-id=submitted]", 8),
                            (".totals [data-id=failed]", 3), (".totals [data-id=unsettled]", 3),
                            ("#failures [data-id='declined demo.refuse'] .count a", 3)):
            page.wait_for_text(link, str(count))
            page.click(link)
            page.wait_for_rows("#jobs", count)
            require_in(f"All {count} matching jobs", page.text(".toolbar"))
            page.press("1")
        page.click("#latency g:last-of-type a")
        page.wait("document.querySelector('#jobs .row .state')?.textContent === 'succeeded'")
        page.press("1")
        page.click("#backlog g:last-of-type a")
        page.wait_for_rows("#jobs", 3)
        require_in("All 3 matching jobs", page.text(".toolbar"))
        page.press("1")
        page.click("#history button", "Show as a table")
        page.wait("document.querySelector('#history .row')")
        in_bucket = int(page.text("#history .row [data-label=Submitted]"))
        page.click("#bars g:last-of-type [data-id=submitted]")
        page.wait_for_rows("#jobs", in_bucket)
        look_at_all(browser, daemon, {"overview": ("/", "#failures .row"),
                                      "jobs-all": ("/jobs?tenant=*", ".row"),
                                      "choose": ("/queues?tenant=*", "#choose")})

        page.click("nav a", "Jobs")
        search_jobs(page, "invoice-")
        page.wait_for_rows("#jobs", 3)
        require(not page.text(".toolbar button"), "an action is offered for all tenants")
        for key in "jxjx":
            page.press(key)
        page.wait_for_text(".toolbar", "2 selected")
        choose_action(page, "pause")
        page.wait_for_text("dialog .typed", "stepctl --tenant default job pause")
        require_in("stepctl --tenant acme job pause", page.text("dialog .typed"))
        page.click("dialog .confirm", "Pause: 2 jobs")
        page.wait_for_text("dialog", "2 accepted, 0 refused")
        page.click("dialog button[type=button]")
        paused = {job["key"] for job in jobs_of(daemon, "state=paused")}
        require(paused == {"invoice-1", "invoice-2"}, f"paused are {paused}")

        page.click("#jobs .tenant a", "acme")
        page.wait_for_rows("#jobs", 2)
        choose_action(page, "cancel")
        run_printed(daemon, page, "--yes")
        page.wait_for_text("#states [data-id=cancelled]", "2")
        require(len(jobs_of(daemon, "state=paused")) == 1, "another tenant's job was cancelled")
        require_calm(page)


@case("X16 M21: the dashboard filters dead letters and replays cancelled ones only if asked",
      plugins=("wait",))
def _(daemon):
    listen_on_port(daemon)
    daemon.stepctl("subscription", "add", "shop.placed", "--step", "wait.event")
    daemon.stepctl("message", "publish", "shop.placed", '{"key": "packed"}', "--id", "ada")
    daemon.stepctl("job", "cancel", daemon.get("/v1/messages/ada")["letters"][0]["job"])
    daemon.stepctl("message", "publish", "shop.placed", "{}", "--to", "nobody")
    wait_for("both are dead", lambda: daemon.get("/v1/dead-letters")["total"] == 2)
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/dead-letters?since=yesterdy"))
        page.wait_for_text(".notice", "not a duration")
        page.write(".filter input[name=since]", "1h")
        page.click(".filter button")
        page.wait_for_rows("#dead", 2)
        page.write("#dead input[name=error]", "cancelled")
        page.click("#dead .filter button")
        page.wait_for_rows("#dead", 1)
        for is_ticked in True, False:
            if is_ticked:
                page.click(".toolbar input")
            page.click(".toolbar button", "Replay")
            page.wait_for_text("dialog", "1 cancelled delivery is skipped")
            page.click("dialog .confirm")
            page.wait_for_text("dialog", "0 accepted, 0 refused")
            page.click("dialog button[type=button]")
        page.click(".toolbar button", "Replay")
        page.click("#field-even_if_cancelled")
        page.wait_for_text("dialog .typed", "--error cancelled --since 1h --even-if-cancelled")
        page.click("dialog .confirm")
        page.wait_for_text("dialog", "1 accepted, 0 refused")


@case("X16: messages and sagas are found and read and dead letters are replayed",
      plugins=("demo", "orders"))
def _(daemon):
    listen_on_port(daemon)
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/subscriptions?type=orders.take"))
        page.wait_for_rows("#subscriptions", 1)
        page.click("#subscriptions button", "Delete")
        confirm(page)
        page.wait_for_text("#subscriptions", "No such subscriptions")
        daemon.stepctl("message", "publish", "orders.place", "--correlation", "order-42", "--id",
                       "first", json.dumps({"article": MARKUP, "cents": 1200}))
        daemon.stepctl("message", "publish", "orders.cancel", "--correlation", "order-24",
                       '{"reason": "mistyped"}')
        for number, to in enumerate(["demo.greet"] * 3 + ["x" * 200]):
            daemon.stepctl("message", "publish", "shop.greeted", f'{{"name": "n{number}"}}', "--to",
                           to, "--correlation", f"greeting-{number}")
        wait_for("the saga waits", lambda: daemon.get(
            "/v1/sagas/orders.order?correlation=order-42")["timeouts"])

        page.press("/")
        page.write("#find", "order-42")
        page.press("Enter")
        page.wait_for_text("#messages", "orders.take_payment")
        page.click("#sagas a", "order-42")
        page.wait_for_text("#saved", MARKUP)
        page.wait_for_rows("#timeouts", 1)
        page.click("#saga a")
        page.wait_for_text("#origin", "Started by the message orders.place")
        look_at_all(browser, daemon, {
            "search": ("/search?q=order-42", "#sagas"), "sagas": ("/sagas", ".row"),
            "saga": ("/sagas?name=orders.order&id=order-42", "#saved"),
            "message": ("/messages?id=first", "#body"), "dead-letters": ("/dead-letters", ".row"),
            "subscriptions": ("/subscriptions", ".row")})

        page.click("nav a", "Overview")
        page.click("#needs a", "1 message waits for its saga instance to start")
        page.wait_for_text("#dead .row", "order-24")
        page.click(".toolbar input")
        page.click(".toolbar button", "Replay")
        page.click("dialog .confirm")
        page.wait_for_text("dialog", "1 became a dead letter again")
        page.click("dialog button[type=button]")
        page.click("nav a", "Overview")
        page.click("#needs a", "4 dead letters")
        page.wait_for_rows("#dead", 4)
        page.click("#dead .row a")
        page.wait_for_text("#body", '"name": "n3"')

        daemon.stepctl("subscription", "add", "shop.greeted", "--step", "demo.greet")
        page.open(at(daemon, "/dead-letters?correlation=greeting-0"))
        page.click(".toolbar button", "Replay")
        run_printed(daemon, page)
        page.click("#dead .reset")
        page.write("#dead input[name=subscriber]", "demo.greet")
        page.click("#dead .filter button")
        page.wait_for_rows("#dead", 2)
        page.click(".toolbar button", "Replay")
        page.click("dialog .confirm", "Replay: 2 dead letters")
        page.wait_for_text("dialog", "2 accepted, 0 refused")
        page.click("dialog button[type=button]")
        wait_for("all three are greeted", lambda: len(jobs_of(daemon, "state=succeeded")) == 3)
        page.click("#dead .reset")
        page.wait_for_rows("#dead", 1)
        page.click(".toolbar button", "Discard")
        page.click("dialog .confirm", "Discard: 1 dead letter")
        page.wait_for_text("#dead", "No such dead letters")
        require(daemon.get("/v1/status")["early_letters"] == 1, "the early letter is gone")
        require_calm(page)


@case("the timeline is to scale and fans and children are grouped in numeric order")
def _(daemon):
    listen_on_port(daemon)
    loads = [f"load_{number}" for number in range(20)]
    job = submit(daemon, {"name": "nightly_report", "steps": [
        step("wait", "demo.suspend", {"milliseconds": 1500}),
        *(step(name, "demo.noop", after=["wait"]) for name in sorted(loads)),
        step("split", "demo.split", {"subtasks": 102}, after=loads),
        step("check", "demo.refuse", {"code": "bad_row"}, for_each="[0, 1, 2]")]})
    wait_for_state(daemon, job, "failed")
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, f"/jobs/{job}"))
        page.wait_for_text("#steps .group", "load_0 … load_19demo.noop20 succeeded")
        require(page.value("document.querySelectorAll('#steps .rails .stop').length") == 4, "graph")
        marks = page.value("""[...document.querySelectorAll("#steps tbody :is(.call, .pause)")]
          .map((mark) => [mark.getBBox().width / mark.ownerSVGElement.clientWidth,
            ...mark.textContent.match(/, ([\\d.,]+) (µs|ms|s|min)/).slice(1)])""")
        require(len(marks) > len(loads), f"only {len(marks)} calls and waits are drawn")
        shown = daemon.get(f"/v1/jobs/{job}")
        whole = page.value("new Date('{settled_at}') - new Date('{created_at}')".format(**shown))
        for share, amount, unit in marks:
            factor = {"µs": 0.001, "ms": 1, "s": 1000, "min": 60_000}[unit]
            length = float(amount.replace(",", "")) * factor
            rounding = factor / 10 if unit == "s" and length < 10_000 else factor
            require(abs(share * whole - length) <= rounding + whole / 100,
                    f"{amount} {unit} take {share} of {whole} ms")
        require_in(["successful call", "waiting", "Linear scale"], page.text(".legend"))

        def ids(selector):
            return page.value(f"[...document.querySelectorAll('{selector}')].map("
                              "(each) => each.dataset.id)")
        page.click("#steps .group button")
        require(ids("#steps .member") == loads, ids("#steps .member"))
        require(ids(".children li") == [str(number) for number in range(100)], ids(".children li"))
        page.click("#steps .name button", "check[0]")
        page.wait_for_text("[data-id='check[0]/details']", "bad_row")
        page.click("#children button", "Next page")
        page.wait("document.querySelector('.children').textContent.endsWith('101')")
        require(ids(".children li") == ["100", "101"], ids(".children li"))
        require_calm(page)
        look_at_all(browser, daemon, {"fan": (f"/jobs/{job}", "#children")})


def require_translated_findings(daemon, browser):
    """Each text of the doctor has a translation with the same values, unless it is a command."""
    page = Page(browser, 360, True, "zh-CN")
    page.open(at(daemon, "/doctor"))
    page.click("#doctor button")
    page.wait_for_text("#doctor", "events（租户 acme）：插件 redis 未加载")
    page.picture(daemon.build / "results" / "dashboard" / "doctor-zh-360.png")
    chinese = page.value("import('/dashboard/words_zh_doctor.js').then((words) => words.default)")
    page.close()
    source = Path(__file__).resolve().parents[2] / "host/features/doctor/finding_texts.hpp"
    english = {}
    joined = re.sub(r'"\s+"', "", source.read_text())
    for texts in re.findall(r'FindingText \w+\{(.*?")\};', joined, re.DOTALL):
        code, fact, *remedy = re.findall('"(.*?)"', texts)
        english[f"finding.{code}"] = fact
        if remedy and not remedy[0].startswith(("stepctl ", "chmod ")):
            english[f"remedy.{code}"] = remedy[0]
    require(set(english) == set(chinese), set(english) ^ set(chinese))
    for key, text in english.items():
        require(set(re.findall(r"{\w+}", text)) == set(re.findall(r"{\w+}", chinese[key])), key)


@case("X9: the operating pages work for an administrator and are closed to others",
      plugins=("demo", "sqlite"), config="""
[database.till]
driver = "sqlite"
file = "PLACE/till.db"
tenants = ["acme"]
[connection.crm]
url = "https://crm.example/v2"
[broker.events]
driver = "redis"
url = "redis://localhost?socket=PLACE/redis.sock"
tenants = ["acme"]
""")
def _(daemon):
    sqlite3.connect(daemon.place / "till.db").execute("CREATE TABLE sales (id)")
    listen_on_port(daemon)
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/connections"))
        page.wait_for_text("#http", "https://crm.example/v2")
        page.wait_for_text("#brokers", "plugin not loaded")
        page.click("#databases button", "Test")
        page.wait_for_text("#databases", "stepd_once")
        page.click("main a", "Check all connections with the doctor")
        page.click("#doctor button")
        page.wait_for_text("#doctor", "the plugin redis is not loaded")
        require(page.text("#doctor .row .state") == "fault", "faults do not come first")
        page.picture(daemon.build / "results" / "dashboard" / "doctor.png")
        require_translated_findings(daemon, browser)

        page.click("nav a", "Tokens")
        secrets = {}
        for name, role, tenants in (("ann", "operate", "acme"), ("bob", "read", "")):
            page.click("#add")
            for field, text in (("name", name), ("role", role), ("tenants", tenants)):
                page.write(f"dialog #field-{field}", text)
            page.click("dialog .confirm")
            page.wait("document.querySelector('#secret')")
            secrets[name] = page.text("#secret")
            page.click("dialog button")
        page.click(f"[data-id='{secrets['bob'].split('_')[1]}'] button", "Revoke")
        confirm(page)
        made = {each["name"]: (each["role"], each["tenants"], each["state"])
                for each in daemon.get("/v1/tokens")["tokens"]}
        require(made == {"ann": ("operate", ["acme"], "active"), "bob": ("read", None, "revoked")},
                made)
        page.click("nav a", "Audit log")
        page.write("#audit input[name=verb]", "add_token")
        page.click("#audit .filter button")
        page.wait_for_rows("#audit", 2)
        page.click("#verify")
        page.wait_for_text("#audit", "rows are intact")
        look_at_all(browser, daemon, {"connections": ("/connections", ".row"),
                                      "audit": ("/audit", ".row"), "tokens": ("/tokens", ".row")})

        page.log_in_as(secrets["ann"])
        page.wait("location.pathname + location.search === '/jobs?tenant=acme'")
        page.click("nav a", "Overview")
        page.wait_for_text("#needs", "Nothing needs attention")
        menu = page.text("nav")
        require("Connections" in menu and not any(
            word in menu for word in ("Doctor", "Audit", "Tokens", "Plugins")), menu)
        require(page.text("#tenant") == "acme", f"the picker has {page.text('#tenant')}")
        require_calm(page)


if __name__ == "__main__":
    sys.exit(main())
