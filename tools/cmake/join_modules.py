#!/usr/bin/env python3
"""Prints a JavaScript module with all that it imports as one: each request costs a browser time.

usage: join_modules.py FILE

It knows `import NAME from` and `import { NAMES } from` of neighbours, and `export` before a
function, class, constant or default, each at the start of a line. Modules keep their own scopes.
"""

import re
import sys
from pathlib import Path

IMPORT = re.compile(r'^import (\w+|\{[\w\s,]*\}) from "\./(\w+)\.js";$', re.MULTILINE)
EXPORT = re.compile(r"^export (?=(?:async function|function|class|const) (\w+))", re.MULTILINE)


def join(file, joined, importers=()):
    """Adds it to `joined`, after those that it imports."""
    if file in importers:
        sys.exit(f"{file} imports itself by way of {importers[-1]}: move what both need")
    if file in joined:
        return
    text = file.read_text(encoding="utf-8")
    for _, name in IMPORT.findall(text):
        join(file.with_stem(name), joined, (*importers, file))
    exported = ", ".join(EXPORT.findall(text))
    text = EXPORT.sub("", IMPORT.sub(r"const \1 = $\2;", text))
    text = text.replace("\nexport default ", "\nreturn ")
    if unknown := re.search(r"^(import|export) .*", text, re.MULTILINE):
        sys.exit(f"{file}: `{unknown[0]}` is of no form that {__file__} knows")
    end = f"return {{ {exported} }};\n" if exported else ""
    joined[file] = f"const ${file.stem} = (() => {{\n{text}{end}}})();\n"


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    modules = {}
    join(Path(sys.argv[1]), modules)
    sys.stdout.buffer.write("".join(modules.values()).encode())
