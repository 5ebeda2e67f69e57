"""Writes the reference of stepctl's commands as Markdown.

It reads stepctl's help, which has the commands and flags of the table, and also all others.
"""

import re
import subprocess
import textwrap
from collections.abc import Iterator
from pathlib import Path

from .reference_pages import command_of, grid, page, route_link, sentence
from .table import Table

# CLI11 begins the description of an option in this column, or on the next line.
DESCRIPTION_COLUMN = 30
USAGE_WORD = re.compile(r"\.\.\.|Needs:|Excludes:|REQUIRED|--")


def help_of(stepctl: Path, words: list[str]) -> str:
    return subprocess.run([stepctl, *words, "--help"], capture_output=True, text=True,
                          check=True).stdout


def section(text: str, title: str) -> str:
    found = re.search(rf"(?m)^{title}:\n((?:  .*\n)+)", text)
    return found[1] if found else ""


def option_row(usage: str, meaning: str) -> list[str]:
    notes = [sentence(meaning)]
    if choices := re.search(r":?\{(.*?)\}", usage):
        notes.append("One of " + ", ".join(f"`{each}`" for each in choices[1].split(",")) + ".")
    if " REQUIRED" in usage:
        notes.append("Required.")
    for relation, others in re.findall(r"(Needs|Excludes):((?: (?:--[\w-]+|[A-Z]+\b))+)", usage):
        notes.append(f"{relation} " + ", ".join(f"`{it}`" for it in sorted(others.split())) + ".")
    name = re.split(r"(?<!\[):|\{| REQUIRED| Needs| Excludes", usage)[0].strip().replace(",", ", ")
    return [f"`{name}`", " ".join(notes)]


def option_rows(text: str) -> list[list[str]]:
    lines = iter((section(text, "Positionals") + section(text, "Options")).splitlines())
    rows = []
    for line in lines:
        usage, meaning = line[:DESCRIPTION_COLUMN], line[DESCRIPTION_COLUMN:]
        if not meaning or not usage.endswith(" ") or USAGE_WORD.match(meaning):
            usage, meaning = line, next(lines, "")
        rows.append(option_row(usage.strip(), meaning.strip()))
    return [row for row in rows if "--help" not in row[0]]


def helps_below(stepctl: Path, words: list[str]) -> Iterator[tuple[str, str]]:
    text = help_of(stepctl, words)
    if " ".join(["Usage: stepctl", *words]) not in text:
        return  # An alias has the help of the command that it stands for.
    yield " ".join(words), text
    for title in re.findall(r"(?m)^(?!Examples|Positionals|Options)(\S.*):$", text):
        for name in re.findall(r"(?m)^  (\S+)", section(text, re.escape(title))):
            yield from helps_below(stepctl, [*words, name])


def commands_page(table: Table, stepctl: Path) -> str:
    helps = dict(helps_below(stepctl, []))
    entries = {command_of(entry): entry for entry in table.entries.values()}
    names = [f"`{flag}" for name in table.ungrouped(["job_filter"]) for flag in table.flags[name]]
    filters = [row for row in option_rows(helps["job list"])
               if row[0].removesuffix("`").removesuffix(" ...") in names]
    paragraphs = ["The [stepctl reference](stepctl.md) has the exit codes and output formats.",
                  "## Global flags", grid(("flag", "meaning"), option_rows(helps.pop("")))]
    for command, text in helps.items():
        paragraphs.append(f"{'###' if ' ' in command else '##'} `{command}`")
        entry = entries.get(command, {})
        route = f" Route: {route_link(entry['at'], 'routes.md')}." if entry else ""
        paragraphs += [sentence(text.partition("\n")[0]) + route, entry.get("notes", "")]
        rows = option_rows(text)
        if command != "job list" and all(row in rows for row in filters):
            rows = [row for row in rows if row not in filters]
            rows.append(["filters", "Those of [`job list`](#job-list)."])
        paragraphs.append(grid(("argument", "meaning"), rows))
        if examples := textwrap.dedent(section(text, "Examples")):
            paragraphs.append(f"```text\n{examples}```")
    return page("stepctl commands", paragraphs)
