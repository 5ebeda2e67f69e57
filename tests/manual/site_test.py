#!/usr/bin/env python3
"""The website that tools/docs builds, opened from files in a real browser."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
TREE = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TREE / name) for name in ("tests/end_to_end", "tests/dashboard", "tools")]
from browser import Browser, Page, require_calm  # noqa: E402
from case import Skip, case, main, require, require_in  # noqa: E402
from examples import tracks  # noqa: E402
from website.links import broken_links  # noqa: E402

# A search for a name in an API must list this page.
NAMES = {"has_rerun": "routes.html", "submit_many": "python-api.html",
         "submitMany": "node-api.html", "SagaStep": "cpp-api.html"}
FIRST_OF_A_TRACK = "|".join(pages[0].removesuffix(".md") for pages in tracks().values())
# The first page that a question finds must match this pattern.
QUESTIONS = {
    "backup": "operating/backup",
    "retry backoff": f"concepts|{FIRST_OF_A_TRACK}",
    "cron": "guides/schedules",
    "rate limit": "guides/limits",
    "cancel a job": "operating/jobs",
    "dead letter queue": "guides/messages",
    "saga rollback": r"concepts|guides/(functions|\w+-workflows)",
    "wait for approval": r"guides/\w+-workflows",
    "how do I deploy to production": "operating/production",
    "docker": "operating/containers",
    "high availability": "operating/several-hosts",
    "prometheus metrics": "operating/monitoring",
    "unit test": r"guides/(testing-applications|\w+-workflows)",
    "job is stuck": "operating/jobs",
    "exactly once": "concepts|guarantees",
    "idempotency key": "concepts",
    "send email": "reference/steps/mail",
    "authentication token": "operating/access",
    "run a job later": f"guides/schedules|{FIRST_OF_A_TRACK}",
    "transactional outbox": "guides/transactions",
    "versioning workflows": "guides/(changes|definitions)",
}
PAGE_LINKS = ".md-search-result__item > a:first-child"


def search(page, words):
    """Types the words into the site's search field, and waits for its results."""
    page.write(".md-search__input", "")
    page.press("End")
    page.wait_for_text(".md-search-result__meta", "Type to start searching")
    page.write(".md-search__input", words)
    page.press("End")
    page.wait(f"document.querySelector('{PAGE_LINKS}')")


def wrong_answers(page, site):
    for question, expected in QUESTIONS.items():
        search(page, question)
        first = page.value(f"document.querySelector('{PAGE_LINKS}').href")
        if not re.fullmatch(rf"{re.escape(site.as_uri())}/({expected})\.html", first):
            yield f'"{question}" first finds {first}'


@case("the site has every page in its navigation and its search finds the guides offline", ())
def _(daemon):
    if not shutil.which("mkdocs"):
        raise Skip("there is no mkdocs; tools/setup tests installs it")
    site = daemon.place / "site"
    built = subprocess.run([TREE / "tools/docs", site], capture_output=True, text=True, check=False)
    require(built.returncode == 0, built.stdout + built.stderr)
    require_in("runs_on", (site / "cpp/structstepd_1_1OperationOptions.html").read_text("utf-8"))
    require_in('href="web.py.html"', (site / "recipes/agent-loop/index.html").read_text("utf-8"))

    with Browser() as browser:
        page = Page(browser)
        page.open((site / "index.html").as_uri())
        page.wait("document.querySelector('html.js')")
        page.value("document.forms.search.query.focus()")
        listed = page.value("[...document.querySelectorAll('.md-nav a')].map((it) => it.href)")
        for name, expected in NAMES.items():
            search(page, name)
            page.wait(f"document.querySelector(`.md-search-result a[href*='{expected}']`)")
        wrong = list(wrong_answers(page, site))
        require(not wrong, "\n".join(wrong))
        page.picture(daemon.build / "results/site/search.png")
        require_calm(page)
    require_in([file.relative_to(TREE / "docs").as_posix().replace("README", "index")[:-2] + "html"
                for file in TREE.glob("docs/**/*.md")], " ".join(listed))


@case("the site's check finds broken links and files from the network", ())
def _(daemon):
    (daemon.place / "a.html").write_text(
        '<a href="#here" id="here"><a href="https://example.org"><a href="a.html#gone">'
        '<a href="b.html"><script src="https://example.org/b.js">', "utf-8")

    require(sorted(broken_links(daemon.place)) == [
        "a.html: a.html#gone has no such anchor", "a.html: b.html does not exist",
        "a.html: https://example.org/b.js needs the network"], list(broken_links(daemon.place)))


if __name__ == "__main__":
    sys.exit(main())
