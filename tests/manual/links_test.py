#!/usr/bin/env python3
"""The links of every Markdown page, and the commands that the manual names."""

import re
import subprocess
import sys
from pathlib import Path

TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/end_to_end"))
from case import case, main, require  # noqa: E402
from source_text import files_of  # noqa: E402

MANUAL = sorted([*TREE.glob("*.md"), *TREE.glob("docs/**/*.md")])
PAGES = sorted({*MANUAL, *(TREE / name for name in files_of(TREE) if name.endswith(".md"))})
COMMAND = re.compile(r"(?m)(?:^ *(?:\$ )?|`|\$\(|\| )stepctl ((?:(?!  |\$\()[^`|#)\n])*)")


def prose_of(page):
    return re.sub(r"(?ms)^ *```.*?^ *```", "", page.read_text(encoding="utf-8"))


def anchors_of(page):
    """As GitHub makes them of headings."""
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
            for heading in re.findall(r"(?m)^#+ (.*?) *$", prose_of(page))}


def links_of(page):
    """(file, anchor) of each link within the tree."""
    text = re.sub(r"`[^`\n]*`", "code", prose_of(page))
    for link in re.findall(r"\]\(([^):\s]+)\)", text):
        path, _, anchor = link.partition("#")
        yield (page.parent / path).resolve() if path else page, anchor


@case("every link leads to a file and a heading that exist", ())
def _(daemon):
    links = [(page, *link) for page in PAGES for link in links_of(page)]
    broken = [f"{page.relative_to(TREE)}: {target}#{anchor}" for page, target, anchor in links
              if not target.exists() or anchor and anchor not in anchors_of(target)]
    require(links and not broken, "\n".join(broken))


@case("every page can be reached from the README", ())
def _(daemon):
    reached = [TREE / "README.md"]
    for page in reached:
        reached += {target for target, _ in links_of(page) if target in MANUAL} - set(reached)
    require(set(reached) == set(MANUAL), f"no link leads to {set(MANUAL) - set(reached)}")


@case("every stepctl command and option in the manual exists", ())
def _(daemon):
    helps = {}

    def help_of(words):
        if words not in helps:
            helps[words] = daemon.stepctl(*words, "--help").stdout
        return helps[words]

    wrong = []
    for page in set(MANUAL) - {TREE / "docs/reference/commands.md"}:
        text = page.read_text(encoding="utf-8")
        for line in COMMAND.findall(text):
            command = ()
            for word in re.findall(r"(?<!\S)[a-z][a-z-]*(?!\S)", line):
                commands = re.split(r"Everyday:|Subcommands:|\Z", help_of(command), maxsplit=1)[1]
                if re.search(rf"(?m)^  {re.escape(word)}\s", commands):
                    command += (word,)
                elif commands and command and re.fullmatch(r"[a-z]+", word):
                    wrong.append(f"{page.name}: stepctl {line}")
            wrong += [f"{page.name}: stepctl {line}: {option}"
                      for option in re.findall(r"(?<= )--[a-z-]+", " " + line)
                      if not any(re.search(rf"{option}\b", help_of(of)) for of in ((), command))]
    require(len(helps) > 20 and not wrong, "\n".join(wrong))


@case("the page of commands is what stepctl's help says", ())
def _(daemon):
    checked = subprocess.run([TREE / "tools/generate", "--check", daemon.build],
                             capture_output=True, text=True, check=False)
    require(checked.returncode == 0, checked.stdout + checked.stderr)


@case("every metric in the reference exists", ())
def _(daemon):
    text = "".join((TREE / f"docs/reference/{name}.md").read_text(encoding="utf-8")
                   for name in ("metrics", "alerts"))
    metrics = (TREE / "host/features/monitoring/metrics.cpp").read_text(encoding="utf-8")
    known = {f"stepd_{name}" for name in re.findall(r'page\.\w+\(\s*"(\w+)"', metrics)}
    named = set(re.findall(r"`(stepd_\w+)`", text))
    require(named and named <= known, f"these do not exist: {named - known}")


if __name__ == "__main__":
    sys.exit(main())
