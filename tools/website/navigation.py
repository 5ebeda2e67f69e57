"""Derives the site's navigation from docs/README.md, which lists the pages by task."""

import re
from pathlib import Path

from .pages import CPP_PAGE, DOCS, LINK, linked_from, place_of, target_of

# In a table with one of these headers, each row is a group. Any other table is one group.
ROW_HEADERS = ("To", "Subject", "Track")
UNGROUPED_HEADER = "Page"

Sections = dict[str, dict[str, list[str]]]


def pages_in(line: str) -> list[Path]:
    """Returns the pages that the line links to as a whole, each with those of its own folder."""
    pages = []
    for link in LINK.finditer(line):
        if link[2] and not link[3]:
            pages.append(page := target_of(DOCS / "README.md", link[2]))
            if page.name == "README.md":
                pages += [each for each in linked_from(page)
                          if each.parent == page.parent and each.suffix == ".md"]
    return pages


def sections_of(text: str) -> Sections:
    sections: Sections = {}
    section, header, listed = "", "", set()
    for line in re.sub(r"(?ms)^## Common tasks.*?(?=^## )", "", text).splitlines():
        section = line[3:] if line.startswith("## ") else section
        label = LINK.sub(lambda link: link[1] or link[0], line.strip("|").partition("|")[0]).strip()
        header = (header or label) if line.startswith("|") else ""
        group = label if header in ROW_HEADERS else "" if header == UNGROUPED_HEADER else header
        for page in pages_in(line):
            if page not in listed:
                listed.add(page)
                title = "简体中文" if "zh-CN" in page.parts else group[:1].upper() + group[1:]
                sections.setdefault(section, {}).setdefault(title, []).append(str(place_of(page)))
    return sections


def navigation() -> list[object]:
    sections = sections_of((DOCS / "README.md").read_text("utf-8"))
    sections["Tracks"][""] = ["README.md"]
    sections["Reference"]["SDKs"].insert(1, CPP_PAGE)
    return [{section: [*groups.pop("", []), *({title: pages} for title, pages in groups.items())]}
            for section, groups in sections.items()]
