#!/usr/bin/env python3
"""The logs, streams and large values on a job's page. Pictures: BUILD/results/dashboard."""

import shutil
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import case, listen_on_port, main, require, step, submit, wait_for_state  # noqa: E402

from browser import Browser, Page, at, look_at_all, require_calm  # noqa: E402


@case("R8: a job's page shows its last lines as text and turns to earlier ones")
def _(daemon):
    listen_on_port(daemon)
    steps = [step(f"s{number}", "demo.undoable", {"note": f"n{number}."}) for number in range(100)]
    job = submit(daemon, {"steps": [
        *steps, step("each", "demo.undoable", {"note": "<b>tea</b>\u202e"}, for_each="[1]")]})
    wait_for_state(daemon, job, "succeeded")

    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, f"/jobs/{job}"))
        page.wait_for_text("#logs", r"did <b>tea</b>\u202e")
        require("did n0." not in page.text("#logs"), "the first line is shown")
        page.click("#logs button", "Earlier lines")
        page.wait_for_text("#logs", "did n0.")
        page.click("#logs button", "Later lines")
        page.wait_for_text("#logs a", "each[0]")
        body = page.value("document.querySelector('#logs a').pathname")
        require_calm(page)
        look_at_all(browser, daemon, {"job-logs": (body, "#logs")})


@case("R11: a job's page shows a stream as text while it runs and after a reload", ())
def _(daemon):
    shutil.copy(daemon.build / "tests/talker.so", daemon.place / "plugins")
    listen_on_port(daemon)
    words = ["<img src=x>", "\u2028", "tea", "x" * 70_000]
    job = submit(daemon, ("talker.stream", {"words": words, "hangs": True}))

    with Browser() as browser:
        page = Page(browser)
        for _ in range(2):
            page.open(at(daemon, f"/jobs/{job}"))
            page.wait_for_text("#stream", "tea[chunks are missing]")
            text = page.value("document.querySelector('#stream .words').textContent")
            require(text == "<img src=x>\u2028tea[chunks are missing]", text)
        require_calm(page)


@case("A7: a job's page shows the stack trace of a crash")
def _(daemon):
    listen_on_port(daemon)
    job = submit(daemon, ("demo.crash", {}))
    wait_for_state(daemon, job, "parked", "failed", "compensated")

    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, f"/jobs/{job}?step=it"))
        page.wait_for_text("[data-id=backtrace] pre", "abort at libc")
        page.wait_for_text("#logs", "Stack trace")
        require_calm(page)


@case("Z5: a job's page shows small fields and sizes and downloads a large part")
def _(daemon):
    listen_on_port(daemon)
    job = submit(daemon, {"args": {"count": 7, "pages": ["p" * 1000] * 2000},
                          "steps": [step("it", "demo.greet", {"name": "n" * 100, "times": 1000})]})
    wait_for_state(daemon, job, "succeeded")

    with Browser() as browser:
        page = Page(browser)
        page.open(at(daemon, f"/jobs/{job}?step=it"))
        page.wait_for_text(".values", "<list of 2,000, 1.9 MiB>")
        page.wait_for_text(".values", '"count": 7')
        page.wait_for_text(".details .part", "/steps/it/output/text")
        page.value("""void (HTMLAnchorElement.prototype.click = function () {
          window.savedAs = this.download; })""")
        page.value("""void (URL.createObjectURL = (file) => {
          window.savedBytes = file.size; return "blob:saved"; })""")
        page.click(".values .part button", "Download")
        page.wait(f"window.savedAs === '{job}-args-pages.json' && window.savedBytes === 2006001")
        require_calm(page)


if __name__ == "__main__":
    sys.exit(main())
