#!/usr/bin/env python3
"""The dashboard of the real daemon in a real browser. Pictures go to BUILD/results/dashboard."""

import http.client
import json
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import (  # noqa: E402
    case, listen_on_port, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
    wait_for_step,
)

from browser import (  # noqa: E402
    Browser, Page, at, choose_action, confirm, require_calm, search_jobs,
)

LONG = 600_000  # milliseconds: longer than any test
HOSTILE = "<img src=x onerror=\"window.harmed=1\"><script>window.harmed=1</script>'\"&lt;"
PATIENT = {"initial": "10m", "max": "10m"}
SHOWN = ("document.querySelector('main section, main h1')"
         " && !document.querySelector('.notice:not([hidden])')")


def parked_job(daemon, name="invoice", **more):
    """Its second step took effect and has an output that cannot be recorded."""
    job = submit(daemon, {"name": name, "steps": [
        step("reserve", "demo.undoable", {"note": "reserve"}),
        step("print", "demo.greet", {"name": "A" * 200}), step("mail", "demo.noop")], **more})
    wait_for_state(daemon, job, "parked")
    return job


SMALL_OUTPUT = "[limits]\noutput_bytes_max = 150\n"


@case("X9 X16: the address that stepctl prints opens the dashboard once")
def _(daemon):
    listen_on_port(daemon)
    address = at(daemon, "/")
    port = int(address.split(":")[2].split("/")[0])
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    for path, status in (("/", 200), ("/jobs/any", 200), ("/dashboard/page.js", 200),
                         ("/dashboard/none.js", 401), ("/v1/status", 401)):
        connection.request("GET", path)
        answer = connection.getresponse()
        answer.read()
        require(answer.status == status, f"{path} is answered with {answer.status}")
        policy = answer.getheader("Content-Security-Policy", "")
        require(status != 200 or "default-src 'none'; script-src 'self'" in policy,
                f"{path} has the policy {policy}")
    with Browser() as browser:
        page = Page(browser)
        page.open(address)
        page.wait_for_text("#needs", "Nothing needs attention")
        require(page.value("location.href") == address.split("#")[0] + "?tenant=default",
                "the code is still there")
        require_calm(page)

        other_tab = Page(browser)
        other_tab.open(address.split("#")[0])
        other_tab.wait_for_text("#needs", "Nothing needs attention")
        other_tab.click("#leave")
        other_tab.wait("document.querySelector('#token')")
        other_tab.open(address)
        other_tab.wait_for_text(".notice", "has been used")


@case("X9: a token logs in with its role and tenant until it is revoked", plugins=("demo", "wait"))
def _(daemon):
    listen_on_port(daemon)
    job = submit(daemon, ("wait.event", {"key": "case/4711"}), "--tenant", "acme")
    token = daemon.stepctl("token", "add", "ann", "--role", "read", "--tenant", "acme").stdout
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/").split("#")[0])
        page.write("#token input", token[:-3])
        page.click("#token button")
        page.wait_for_text(".notice", "is wrong, has expired or was revoked")
        page.write("#token input", token)
        page.click("#token button")

        page.click("nav a", "Jobs")
        page.click(f"a[href='/jobs/{job}?tenant=acme']")
        page.wait_for_text("#why", "case/4711")
        titles = page.value("[...document.querySelectorAll('#verbs button')].map("
                            "(each) => each.disabled && each.title)")
        require(set(titles) == {"This needs the role operate."}, f"verbs: {titles}")
        kept = page.value("JSON.stringify([localStorage, sessionStorage, document.cookie])")
        require(token.strip() not in kept, "the token is kept")

        daemon.stepctl("token", "revoke", token.split("_")[1])
        page.wait_for_text(".notice", "The session has ended")


@case("V3: the page Workflows shows versions and starts one with arguments")
def _(daemon):
    listen_on_port(daemon)
    for times in (1, 2):
        daemon.stepctl("apply", "-", given=json.dumps({
            "kind": "workflow", "name": "greet", "description": HOSTILE,
            "args_schema": {"required": ["who"], "properties": {"who": {"type": "string"},
                                                                "age": {"type": "integer"}}},
            "steps": [step("it", "demo.greet", {"name": {"$ref": "/args/who"}, "times": times})]}))
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/workflows"))
        page.wait_for_text("main table", HOSTILE)
        page.click("main table a")
        page.wait_for_text("#definition", '"times": 2')
        page.click("#versions a")
        page.wait_for_text("#definition", '"times": 1')
        require_calm(page)
        require_in('"who": ""', page.text("#start textarea"))
        page.write("#start textarea", '{"who": 7, "age": "old"}')
        page.click("#start button")
        page.wait_for_text("#start .bad", "who: must be a string")
        require_in("age: must be", page.text("#start .bad"))
        page.write("#start textarea", '{"who": "Ada"}')
        page.lose_next_answer()
        page.click("#start button")
        page.wait_for_text("#start .bad", "the job may have started")
        page.write("#start textarea", '{"who": "Bob"}')
        page.click("#start button")
        page.click("#start .bad a")
        page.wait("location.pathname.startsWith('/jobs/')")
        job = wait_for_state(daemon, page.value("location.pathname.slice(6)"), "succeeded")
        require((job["workflow"]["version"], job["output"]) == (1, {"text": "hello Ada"}), job)

        submit(daemon, ("demo.noop",))
        page.click("nav a", "Jobs")
        page.wait_for_rows("#jobs", 2)
        for workflow, rows in (("greet", 1), ("greet@2", 0), ("greet@1", 1)):
            search_jobs(page, f"workflow:{workflow}")
            page.wait_for_text("#states [data-id=all]", str(rows))
            page.wait_for_rows("#jobs", rows)


@case("O2: a job's page draws its control flow and leads to its bodies", plugins=("demo", "wait"))
def _(daemon):
    listen_on_port(daemon)
    job = submit(daemon, {"name": "order", "args": {"total": 120, "lines": ["a", "b"]}, "steps": [
        step("approve", "demo.noop", **{"if": "args.total > 10000"}),
        {"id": "pay", "if": "has(args.card)",
         "steps": [step("hold", "demo.noop"), step("charge", "demo.noop")],
         "catch": {"codes": ["declined"], "fail": {"code": "unpaid"}},
         "else": {"step": "demo.noop"}},
        step("reserve", "wait.event", {"key": {"$ref": "/item"}}, for_each="args.lines"),
        step("track", "demo.noop", until="true", every="10m", times_max=100)]})
    daemon.stepctl("event", "send", "a")
    wait_for("the second iteration waits", lambda: 'event "b"' in daemon.stepctl(
        "job", "why", job).stdout)
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, f"/jobs/{job}"))
        page.wait_for_text("[data-id='approve/flow']", "condition false · args.total = 120")
        page.wait_for_text("[data-id='reserve/flow']", "iterations: 1 of 2 finished")
        require_in(["catch declined → fail unpaid", "charge", "else → demo.noop"],
                   page.text("[data-id='pay/flow']"))
        require_in("if has(args.card)", page.text("[data-id='pay/flow'] .not-taken"))
        require_in("iteration 1, step reserve", page.text("#why"))
        page.picture(daemon.build / "results" / "dashboard" / "flow.png")
        page.click("#steps .name button", "reserve[1]")
        page.click("#steps .details a", "open its body")
        page.wait_for_text(".facts", "(reserve: 1)")
        require_calm(page)


@case("X16: what jobs and messages say stays text on every page", config=SMALL_OUTPUT)
def _(daemon):
    (daemon.place / "plugins" / "<img src=x onerror='harmed=1'>.so").write_bytes(b"no plugin")
    listen_on_port(daemon)
    refused = submit(daemon, {"name": HOSTILE, "key": HOSTILE, "args": {HOSTILE: HOSTILE},
                              "steps": [
        step("told", "demo.undoable", {"note": HOSTILE}),
        step("refuses", "demo.refuse", {"code": HOSTILE, "message": HOSTILE})]})
    wait_for_state(daemon, refused, "compensated")
    greeted = submit(daemon, {"name": HOSTILE, "output": {"$ref": "/steps/it/output"}, "steps": [
        step("it", "demo.greet", {"name": HOSTILE[:60]})]})
    wait_for_state(daemon, greeted, "succeeded")
    parked = parked_job(daemon, HOSTILE)
    daemon.stepctl("message", "publish", "shop.ordered", "{}", "--correlation", HOSTILE, "--to",
                   HOSTILE)

    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/workflows"))
        page.wait(SHOWN)
        for path, part in (("/", HOSTILE), ("/jobs", HOSTILE), (f"/jobs/{refused}", HOSTILE),
                           (f"/jobs/{refused}?step=told", HOSTILE), (f"/jobs/{greeted}", HOSTILE),
                           (f"/jobs/{greeted}?step=it", HOSTILE[:60]), (f"/jobs/{parked}", HOSTILE),
                           ("/messages", HOSTILE), ("/dead-letters", HOSTILE),
                           ("/plugins", "<img src=x onerror='harmed=1'>")):
            page.visit(path)
            page.wait_for_text("main", part)
            page.value("document.querySelector('#journal button')?.click()")
            found = page.value("document.querySelectorAll('main img, main script').length")
            require(found == 0, f"{path} has made elements of text")
        page.visit(f"/jobs/{parked}")
        page.click("#verbs button", "Retry")
        page.write("dialog #field-reason", HOSTILE)
        page.wait_for_text("dialog .typed", "<img")
        require(page.value("window.harmed") is None, "text of a job was run")
        require_calm(page)


@case("every page is whole in both languages and themes on a desk and on a phone",
      plugins=("demo", "wait"), config=SMALL_OUTPUT)
def _(daemon):
    listen_on_port(daemon)
    parked = parked_job(daemon, key="invoice-2207")
    report = submit(daemon, {"name": "nightly_report", "steps": [
        step("open", "demo.noop"),
        step("load_eu", "demo.sleep", {"milliseconds": 90}, after=["open"]),
        step("load_us", "demo.flaky", {"failures": 2}, after=["open"], retry={"initial": "50ms"}),
        step("load_asia", "demo.sleep", {"milliseconds": 60}, after=["open"]),
        step("merge", "demo.noop", after=["load_eu", "load_us", "load_asia"]),
        step("mail", "demo.noop")]})
    wait_for_state(daemon, report, "succeeded")
    submit(daemon, {"name": "approval", "steps": [step("ask", "wait.event", {"key": "case/4711"})]})
    submit(daemon, {"name": "thumbnails", "steps": [step("resize", "image.resize")]})
    daemon.stepctl("message", "publish", "shop.ordered", "{}", "--to", "shop.nobody")
    views = {"status": "/", "jobs": "/jobs", "parked": f"/jobs/{parked}",
             "settled": f"/jobs/{report}?step=load_us", "plugins": "/plugins",
             "messages": "/messages"}
    results = daemon.build / "results" / "dashboard"

    with Browser() as browser:
        for language, dark, width in (("en-US", False, 1280), ("zh-CN", True, 360),
                                      ("zh-CN", False, 1280), ("en-US", True, 360)):
            page = Page(browser, width, dark, language)
            for name, path in views.items():
                # The first tab loads each address, and the others load only the first.
                if path == "/" or (language, dark) == ("en-US", False):
                    page.open("about:blank")
                    page.open(at(daemon, path))
                else:
                    page.visit(path)
                page.wait(SHOWN)
                look = f"{name}-{language[:2]}-{'dark' if dark else 'light'}-{width}"
                page.picture(results / f"{look}.png")
                wide = page.value("document.documentElement.scrollWidth")
                require(wide <= width, f"{look} is {wide} pixels wide")
                require(page.value("document.documentElement.lang")[:2] == language[:2],
                        f"{look} is in another language")
            require_calm(page)
        same = page.value("""Promise.all(["en", "zh"].map((name) =>
            import(`/dashboard/words_${name}.js`))).then((found) => {
              const [english, chinese] = found.map((words) => Object.keys(words.default));
              return [...english.filter((key) => !chinese.includes(key)),
                ...chinese.filter((key) => !english.includes(key))];
            })""")
        require(same == [], f"only one language has words for {same}")


def verbs_in(daemon, job):
    return [entry["verb"] for entry in daemon.journal(job) if entry["type"] == "operator_acted"]


@case("every verb asks first and has its effect once however often it is clicked",
      plugins=("demo", "wait"), config=SMALL_OUTPUT)
def _(daemon):
    listen_on_port(daemon)
    parked = parked_job(daemon)
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, f"/jobs/{parked}"))
        for verb, fields in (("Pause", {}), ("Resume", {}), ("Set priority", {"priority": "7"})):
            page.click("#verbs button", verb)
            confirm(page, **fields)
        page.click("#verbs button", "Retry")
        page.write("dialog #field-reason", "it's back")
        page.wait_for_text("dialog .typed",
                           f"stepctl --tenant default job retry {parked} --reason 'it'\\''s back'")
        confirm(page)
        wait_for_state(daemon, parked, "parked")
        page.click(".details button", "Resolve")
        confirm(page, truth="done", reason="seen on paper", output='{"text": "on paper"}')
        page.wait_for_text("h1", "succeeded")
        wanted = ["pause", "resume", "priority", "retry", "resolve"]
        require(verbs_in(daemon, parked) == wanted, f"the journal has {verbs_in(daemon, parked)}")
        output = shown(daemon, parked)["steps"][1]["output"]
        require(output == {"text": "on paper"}, f"the output is {output}")

        delayed = submit(daemon, ("demo.noop", {}), "--delay", "9h")
        page.open(at(daemon, f"/jobs/{delayed}"))
        page.click("#verbs button", "Reschedule")
        confirm(page, run_at="2090-06-15T12:00")
        require(verbs_in(daemon, delayed) == ["reschedule"] and
                shown(daemon, delayed)["run_at"].startswith("2090-06-1"), shown(daemon, delayed))

        for verb, kind in (("Run again", "rerun"), ("Undo", "undo")):
            page.open(at(daemon, f"/jobs/{parked}"))
            page.click("#verbs button", verb)
            if kind == "rerun":
                page.click("dialog #field-again")
            confirm(page)
            page.wait(f"location.pathname !== '/jobs/{parked}'")
            made = [each for each in shown(daemon, parked)["derived"] if each["kind"] == kind]
            require(len(made) == 1, f"{verb} has made {made}")
            if kind == "rerun":
                wait_for_state(daemon, made[0]["job"], "parked")
                page.click("#verbs button", "Cancel")
                confirm(page, reason="no use")
                page.wait_for_text("h1", "cancelled")
                page.click("#verbs button", "Delete")
                confirm(page)
                page.wait("location.pathname === '/jobs'")
        require_calm(page)


@case("verbs of steps and of many jobs do what they say", plugins=("demo", "wait"),
      config=SMALL_OUTPUT)
def _(daemon):
    listen_on_port(daemon)
    skipped, abandoned = parked_job(daemon), parked_job(daemon)
    waiting = submit(daemon, {"name": "approval", "steps": [
        step("ask", "wait.event", {"key": "case/4711"})]})
    wait_for_step(daemon, waiting, "ask", "suspended")
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/workflows"))
        page.wait(SHOWN)
        for job, verb, fields, state in (
                (skipped, "Skip", {"reason": "printed by hand"}, "succeeded"),
                (abandoned, "Abandon", {"reason": "no paper"}, "compensated"),
                (f"{waiting}?step=ask", "Send event", {"event": '{"by": "ann"}'}, "succeeded")):
            page.visit(f"/jobs/{job}")
            page.click(".details button", verb)
            confirm(page, **fields)
            page.wait_for_text("h1", state)
        require(shown(daemon, waiting)["steps"][0]["output"]["data"] == {"by": "ann"},
                "the event was another one")

        many = [submit(daemon, ("demo.suspend", {"milliseconds": LONG})) for _ in range(3)]
        for job in many:
            wait_for_step(daemon, job, "it", "suspended")
        page.visit("/jobs?name=one&state=waiting")
        choose_action(page, "cancel")
        page.wait_for_text("dialog", "default job cancel --state waiting --name one")
        page.click("dialog .confirm", "Cancel: 3 jobs")
        page.wait_for_text("dialog", "3 accepted, 0 refused")
        for job in many:
            wait_for_state(daemon, job, "cancelled")

        tagged = [submit(daemon, {"tags": {"account": account}, "steps": [
            step("it", "demo.refuse", {"code": code})]})
            for account, code in (("A 1", "declined"), ("A 1", "other"), ("B", "declined"))]
        for job in tagged:
            wait_for_state(daemon, job, "failed")
        page.visit(f"/jobs/{tagged[0]}")
        page.click(".facts a", "account=A 1")
        page.wait("document.querySelectorAll('#jobs .row').length === 2")
        search_jobs(page, "error:declined since:2020-01-01")
        page.wait("document.querySelectorAll('#jobs .row').length === 1")
        choose_action(page, "delete")
        since = page.value("new Date(2020, 0, 1).toISOString().replace('.000', '')")
        page.wait_for_text("dialog", f"delete --tag 'account=A 1' --error declined --since {since}")
        page.click("dialog .confirm")
        page.wait_for_text("dialog", "1 accepted, 0 refused")
        kept = [daemon.ask("GET", f"/v1/jobs/{job}")[0] for job in tagged]
        require(kept == [404, 200, 200], f"after the delete the jobs answer {kept}")

        daemon.stepctl("message", "publish", "shop.ordered", "{}", "--to", "shop.nobody")
        page.visit("/dead-letters")
        page.click("#dead .row a")
        page.click("#deliveries button", "Discard")
        confirm(page)
        page.click("nav a", "Dead letters")
        page.wait_for_text("#dead", "No such dead letters")

        daemon.stepctl("subscription", "add", "shop.paid", "--step", "wait.event")
        for name in ("one", "two"):
            daemon.stepctl("message", "publish", "shop.paid", '{"key": "never"}', "--id", name,
                           "--correlation", "c")
        page.visit("/messages?id=two")
        page.wait_for_text("#deliveries", "waits for an earlier message")

        daemon.stepctl("apply", "-", given=json.dumps({
            "kind": "schedule", "name": "rare", "every": "1000d",
            "job": {"steps": [step("it", "wait.event", {"key": "never"})]}}))
        daemon.stepctl("schedule", "run", "rare")
        page.visit("/schedules?name=rare")
        page.wait("document.querySelector('#verbs [data-id=run]:disabled')")
        page.wait("document.querySelector('#newest time')")

        page.visit("/plugins")
        page.click(".plugin button", "Restart")
        page.click("dialog .confirm")
        page.wait_for_text("dialog [role=alert]", "New processes take the calls")
        require_calm(page)


@case("X6: links and commands keep the tenant of a job", config=SMALL_OUTPUT)
def _(daemon):
    listen_on_port(daemon)
    parked_job(daemon)
    job = submit(daemon, ("demo.greet", {"name": "A" * 200}), "--tenant", "acme")
    wait_for("both are parked", lambda: daemon.get("/v1/status")["attention"] == 2)
    with Browser() as browser:
        page = Page(browser, language="zh-CN")
        page.open(at(daemon, "/"))
        page.click("#needs a", "2 个任务需要人工处理")
        page.wait("document.querySelectorAll('#jobs tr.row').length === 2")
        page.click("#jobs .tenant a", "acme")
        page.click("#jobs button[data-id=pause]")
        page.wait_for_text("dialog .typed", "stepctl --tenant acme job pause --attention")
        page.click("dialog button[type=button]")
        page.click(f"a[href='/jobs/{job}?tenant=acme']")
        page.wait_for_text("#why", "输出过大")

        page.wait("document.querySelector('#tenant').length === 3")
        page.value("""(() => {
          const choice = document.querySelector("#tenant");
          choice.value = "default";
          choice.dispatchEvent(new Event("change"));
        })()""")
        page.wait_for_text("#jobs", "invoice")
        require_calm(page)

        page.open(at(daemon, f"/jobs/{job}"))
        page.wait("location.search === '?tenant=acme' && document.querySelector('#why')")
        require(page.value("document.querySelector('#tenant').value") == "acme", "another tenant")


@case("numbers are shown and sent with every digit", plugins=("demo", "wait"))
def _(daemon):
    listen_on_port(daemon)
    numbers = ["9007199254740993", "2.50", "0.1234567890123456789012", "1e2"]
    listed = f'[{",".join(numbers)},"7.0\\" 1.0"]'
    text = json.dumps({"args": {"n": "HERE"}, "steps": [step("ask", "wait.event", {"key": "k"})]})
    job = daemon.stepctl("job", "submit", "-", given=text.replace('"HERE"', listed)).stdout.strip()
    wait_for_step(daemon, job, "ask", "suspended")
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, f"/jobs/{job}?step=ask"))
        page.click("#why button", "Send event")
        page.wait_for_text("dialog .typed", f"stepctl --tenant default event send k --job {job}")
        require("POST" not in page.text("#why"), page.text("#why"))
        require_in([*(f" {number},\n" for number in numbers), '"7.0\\" 1.0"'],
                   page.text(".values pre"))
        confirm(page, event=listed)
        require_in(listed, daemon.ask("GET", "/v1/events")[1])
        page.click("#journal button")
        page.wait_for_text("#journal", listed)
        require_calm(page)


@case("pages follow what happens and the keyboard reaches every job",
      plugins=("demo", "wait"))
def _(daemon):
    listen_on_port(daemon)
    job = submit(daemon, {"name": "approval", "steps": [
        step("ask", "wait.event", {"key": "case/4711"}), step("book", "demo.noop")]})
    wait_for_step(daemon, job, "ask", "suspended")
    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, "/"))
        page.wait_for_text("#counts", "active1")
        page.press("2")
        page.wait("document.querySelector('tr.row a')")
        page.press("j")
        page.press("Enter")
        page.wait_for_text("#why", "case/4711")
        page.value("document.querySelector('h1').dataset.kept = 'yes'")
        daemon.stepctl("event", "send", "case/4711")
        page.wait_for_text("h1", "succeeded")
        require(page.value("document.querySelector('h1').dataset.kept") is None or
                page.value("performance.getEntriesByType('navigation').length") == 1,
                "the page was loaded anew")

        page.press("/")
        require(page.value("document.activeElement.id") == "find", "the key / finds nothing")
        page.write("#find", job)
        page.press("Enter")
        page.wait(f"location.pathname === '/jobs/{job}'")
        require_calm(page)

        page.open(at(daemon, "/quotas"))
        page.wait("document.querySelector('.live.good')")
        page.value("globalThis.fetch = () => new Promise(() => {}); 0")
        page.wait_for_text(".live", "not live since")
        page.open(at(daemon, "/"))
        page.wait("document.querySelector('.live.good')")
        daemon.kill()
        page.wait_for_text(".live", "not live since")


if __name__ == "__main__":
    sys.exit(main())
