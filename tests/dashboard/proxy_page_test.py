#!/usr/bin/env python3
"""The dashboard behind nginx, with TLS and a path prefix."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from case import case, main, require, submit, wait_for_state  # noqa: E402
from nginx import behind_nginx  # noqa: E402

from browser import Browser, Page, at, confirm, require_calm  # noqa: E402


def require_prefixed_links(page):
    links = page.value("[...document.querySelectorAll('a[href]')].map((link) => link.pathname)")
    require(links and all(link.startswith("/stepd/") for link in links), links)


@case("X50: the dashboard works behind nginx with a path prefix", ("wait",))
def _(daemon):
    with behind_nginx(daemon), Browser() as browser:
        job = submit(daemon, ("wait.event", {"key": "never"}))
        wait_for_state(daemon, job, "waiting")
        page = Page(browser)
        page.trust_any_certificate()
        page.open(at(daemon, "/"))
        page.click("#menu a", "Jobs")
        page.wait_for_rows("main", 1)
        page.wait_for_text("#menu [aria-current]", "Jobs")
        require_prefixed_links(page)
        page.click("main .row a")
        page.wait_for_text("h1", "waiting")
        require(page.value("location.pathname") == f"/stepd/jobs/{job}", "the prefix is lost")

        # The page also polls, so the stream is read here through the page's own function.
        event = page.value(f"""import("/stepd/dashboard/access.js").then(({{ follow }}) =>
          new Promise((resolve) => {{
            follow("/v1/jobs/{job}:watch", undefined, resolve);
            setTimeout(resolve, 30000, null);
          }}))""")
        require(event == "journal", f"the stream has delivered {event}")

        page.open(at(daemon, f"/jobs/{job}"))
        page.click("#verbs button", "Cancel")
        confirm(page, reason="no use")
        page.wait_for_text("h1", "cancelled")
        require_prefixed_links(page)
        require_calm(page)

        daemon.kill()
        page.click("#menu a", "Jobs")
        page.wait_for_text(".notice", "not responding")


if __name__ == "__main__":
    sys.exit(main())
