"""Prepares the site's search: which pages it covers, and how much a hit on each of them counts."""

import html
import json
import re
from pathlib import Path

from .pages import CPP_PAGE, DOCS, LINK, linked_from, place_of, target_of

INDEX_SCRIPT = "search/search_index.js"
# The search leaves out source files, and the pages outside docs/ other than the changelog.
UNSEARCHED = re.compile(r"source/(?!CHANGELOG)|[^#]*\.\w+\.html")
MAIN_PATH_WEIGHT = 1.0
GENERATED_WEIGHT = 0.1
# For any other page, the first prefix that matches gives the weight.
WEIGHTS = {("index", "source/", "zh-CN/", "architecture", "CONTRIBUTING"): 0.3,
           ("guides/", "operating/"): 0.8,
           ("reference/steps/",): 0.6,
           ("",): 0.5}


def location_of(page: Path) -> str:
    return place_of(page).with_suffix(".html").as_posix()


def main_path() -> set[Path]:
    """Returns the pages of the tracks, the guides that they link, and Concepts."""
    index = DOCS / "README.md"
    table = index.read_text("utf-8").split("## Tracks")[1].split("\n## ")[0]
    tracks = {target_of(index, link[2]) for link in LINK.finditer(table) if link[2]}
    return tracks | {target for page in tracks for target in linked_from(page)
                     if target.parent.name in ("guides", "operating")} | {DOCS / "concepts.md"}


def special_weights() -> dict[str, float]:
    generated = [page for page in DOCS.rglob("*.md")
                 if page.read_bytes().startswith(b"<!-- Generated")]
    return ({location_of(page): MAIN_PATH_WEIGHT for page in main_path()}
            | {location_of(page): GENERATED_WEIGHT for page in [*generated, DOCS / CPP_PAGE]})


def plain_text(markup: str) -> str:
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", markup)).split())


def embed_search(site: Path) -> None:
    """Writes the script that theme/main.html loads."""
    index = json.loads((site / "search/search_index.json").read_bytes())
    index["docs"] = [each for each in index["docs"] if not UNSEARCHED.match(each["location"])]
    special = special_weights()
    pages = {each["location"]: each for each in index["docs"]}
    for each in index["docs"]:
        page = each["location"].partition("#")[0]
        each["title"], each["text"] = plain_text(each["title"]), plain_text(each["text"])
        # The theme gives a page only the text before its sections, but search.js ranks all of it.
        if each is not pages[page]:
            pages[page]["text"] += f" {each['title']} {each['text']}"
        each["weight"] = special.get(page) or next(
            weight for prefixes, weight in WEIGHTS.items() if page.startswith(prefixes))
    theme, = site.glob("assets/javascripts/workers/search.*.js")
    ours = Path(__file__).with_suffix(".js")
    worker = f"{{{ours.read_text('utf-8')}}}\n{theme.read_text('utf-8')}"
    (site / "search/search_index.json").write_text(json.dumps(index), "utf-8")
    (site / INDEX_SCRIPT).write_text(
        f"var __index = {json.dumps(index)};\nvar __worker = {json.dumps(worker)};\n", "utf-8")
