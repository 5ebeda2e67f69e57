#!/usr/bin/env python3
"""Which source files the compiler can take as one: those in which no name is meant twice.

usage: source_groups.py MOST FILE... [--apart FILE...]

Prints a group a line, its files divided by semicolons; at most MOST of them, in the order given.
What a file says in an unnamed namespace or defines for the preprocessor would be seen by the files
after it. In the folders of `stepd-plugin`, files that need OpenSSL, themselves or by what they
include, are grouped separately: a program that needs one file of a group gets all of it, and each
start of a plugin's process would pay for the library. In plugin_loader, the files that this
program uses are listed instead, which keeps libelf and zlib out of it.
Those that include CLI11 stand together, too, so that it is compiled once.
Those behind --apart are grouped only with each other.
"""

import functools
import re
import sys
from pathlib import Path

_UNNAMED = re.compile(r"^namespace \{$(.*?)^\}  // namespace$", re.MULTILINE | re.DOTALL)
_NAMES = (
    re.compile(r"^(?:template <.*> )?(?:struct|class|enum class|enum|using|concept) (\w+)"),
    re.compile(r"(\w+)\("),
    re.compile(r"(\w+)(?:\[\w*\])*(?: =|\{|;)"),
)
_RAW_TEXT = re.compile(r'R"(\w*)\(.*?\)\1"', re.DOTALL)
_USING = re.compile(r"^using ([\w:]+)::(\w+);")
_MACROS = re.compile(r"^#define (\w+)", re.MULTILINE)
_ALIAS = re.compile(r"^namespace (\w+) = ([\w:]+);")
_NAMELESS = re.compile(r"[A-Z_]+\(|static_assert\(|using namespace ")
_OPENSSL = re.compile(r"^#include <openssl/", re.MULTILINE)
_OWN = re.compile(r'^#include "([^"]+)\.hpp"', re.MULTILINE)
_ROOT = Path(__file__).resolve().parents[2]
_OF_PLUGIN_PROCESS = re.compile(r"/(core/call|plugin_process|base/cel|model|base/system)/[^/]+$")
_LOADS_MODULES = re.compile(r"/plugin_loader/(loader_errors|module_folder|module_library"
                            r"|plugin_description|plugin_init)\.cpp$")


def names_in(text):
    """What the file says for itself: a name, and where it is taken from, or nothing."""
    names = dict.fromkeys(_MACROS.findall(text))
    for line in text.splitlines():
        taken = _USING.match(line)
        if taken:
            names[taken[2]] = taken[1]
        if alias := _ALIAS.match(line):
            names[alias[1]] = alias[2]
    for block in _UNNAMED.findall(_RAW_TEXT.sub('""', text)):
        for line in block.splitlines():
            if not re.match(r"[\w[]", line) or any(
                    other.match(line) for other in (_USING, _ALIAS, _NAMELESS)):
                continue
            # The declared name comes before those of its initialiser.
            if found := [match for name in _NAMES if (match := name.search(line))]:
                names[min(found, key=re.Match.start)[1]] = None
    return names


def get_on(one, other):
    """Whatever both say is taken from the same place."""
    return all(one[name] and one[name] == other[name] for name in one.keys() & other.keys())


@functools.cache
def includes_of(stem: Path) -> tuple[bool, list[Path]]:
    """Whether a header or its source includes OpenSSL, and the stems of ours that they include."""
    parts = filter(Path.is_file, (stem.with_suffix(".hpp"), stem.with_suffix(".cpp")))
    text = "".join(part.read_text(encoding="utf-8") for part in parts)
    return bool(_OPENSSL.search(text)), [_ROOT / own for own in _OWN.findall(text)]


def needs_openssl(file):
    """Whether the file, its header, or one of those that they include and its source does."""
    seen = set()
    ahead = [Path(file).resolve().with_suffix("")]
    while ahead:
        stem = ahead.pop()
        if stem in seen:
            continue
        seen.add(stem)
        has_openssl, included = includes_of(stem)
        if has_openssl:
            return True
        ahead += included
    return False


def groups_of(files, most, apart):
    groups = []
    for file in files:
        text = Path(file).read_text(encoding="utf-8")
        names = names_in(text)
        adds_openssl = bool(_OF_PLUGIN_PROCESS.search(file)) and needs_openssl(file)
        kind = (adds_openssl, bool(_LOADS_MODULES.search(file)), "#include <CLI/" in text,
                file in apart)
        for group in groups:
            if (len(group["files"]) < most and group["kind"] == kind
                    and get_on(names, group["names"])):
                break
        else:
            group = {"files": [], "names": {}, "kind": kind}
            groups.append(group)
        group["files"].append(file)
        group["names"] |= names
    return [group["files"] for group in groups]


def main(arguments):
    if len(arguments) < 2 or not arguments[0].isdigit():
        print(__doc__, file=sys.stderr)
        return 2
    end = arguments.index("--apart") if "--apart" in arguments else len(arguments)
    for group in groups_of(arguments[1:end], int(arguments[0]), arguments[end + 1:]):
        print(";".join(group))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
