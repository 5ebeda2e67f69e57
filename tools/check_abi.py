#!/usr/bin/env python3
"""Whether plugins built with a frozen version of the ABI would be misread by today's stepd.

usage: check_abi.py [ROOT]        the tree at ROOT, by default the one this file is in
       check_abi.py --self-test   plant breaches in copies of the header; demand that they are found

Each frozen header in sdk/abi is compared with sdk/include/stepd/plugin.h, both as the
preprocessor leaves them, in C and in C++. What a frozen one declares stands in today's word for
word; only structs that say their size may have more fields, at their end. The compiler finds no
padding in any struct, so equal fields in equal order have equal offsets.
"""

import sys

sys.dont_write_bytecode = True

import re
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

from source_text import Finding, report

TODAY = "sdk/include/stepd/plugin.h"
FROZEN = "sdk/abi/plugin_*.h"
COMPILER = "gcc"  # clang looks for padding only where a size is asked for

# How a header is compiled, not what two sides agree on.
FREE = {"STEPD_ABI_MINOR", "STEPD_EXPORT", "STEPD_NOEXCEPT"}

_STRUCT = re.compile(r"(?:typedef )?struct (\w+) \{((?:[^{}]|\{[^{}]*\})*)\}([^;]*);")
_MACRO = re.compile(r"^#define (STEPD_\w+)(\(.*?\))? ?(.*)$", re.MULTILINE)


@dataclass
class Header:
    structs: dict  # name -> its fields, and behind them what follows the brace
    others: set    # typedefs and functions, those of the C library among them
    macros: dict   # name -> its parameters, if it has some, and its value

    def minor(self):
        return int(self.macros["STEPD_ABI_MINOR"].rstrip("u"))

    def names(self):
        return {*self.structs, *self.macros, *(other for other in self.others if "stepd" in other)}


def compiled(language, header, *flags):
    return subprocess.run([COMPILER, "-x", language, *flags, str(header)], capture_output=True,
                          text=True, check=False)


def header_at(path, language):
    preprocessed = compiled(language, path, "-E", "-P")
    if preprocessed.returncode != 0:
        raise SystemExit(f"check_abi.py: {path} is no {language}:\n{preprocessed.stderr}")
    text = " ".join(re.sub(r"([^\w\s])", r" \1 ", preprocessed.stdout).split())
    text = text.replace('extern " C " {', "")
    structs = {name: [*(field.strip() for field in fields.split(";")[:-1]), end]
               for name, fields, end in _STRUCT.findall(text)}
    others = {other.strip(" }") for other in _STRUCT.sub(";", text).split(";")}
    macros = {name: parameters + value for name, parameters, value in
              _MACRO.findall(compiled(language, path, "-E", "-dM").stdout)}
    return Header(structs, others, macros)


def may_grow(fields):
    return fields[0] == "uint32_t struct_size"


def breaches_of_structs(frozen, today):
    for name, fields in frozen.structs.items():
        now = today.structs.get(name)
        if now is None:
            yield "gone", f"struct {name} is gone; put it back"
            continue
        kept = now[:len(fields) - 1] + now[-1:]
        for was, is_now in zip(fields, kept):
            if was != is_now:
                yield "field", (f"struct {name} has `{is_now}` where `{was}` was; put that back, "
                                "and what is new at the end")
                break
        if len(now) < len(fields):
            yield "field", f"struct {name} has lost fields; put them back"
        if len(now) > len(fields) and not may_grow(fields):
            yield "field", f"struct {name} does not say its size: it cannot have more fields"


def breaches_of_the_rest(frozen, today):
    for other in frozen.others - today.others:
        yield "gone", f"`{other}` is gone; put it back as it was"
    for name, value in frozen.macros.items():
        if name not in FREE and today.macros.get(name) != value:
            yield "constant", f"{name} is {today.macros.get(name)} and was {value}; put that back"


def faults_of_shape(today, path, language):
    """What would make it impossible to append something later."""
    padded = compiled(language, path, "-fsyntax-only", "-Wpadded", "-Werror")
    for line, gap in re.findall(r":(\d+):\d+: error: (.*)", padded.stderr):
        yield "padding", f"line {line}: {gap}; fill the gap with a reserved field"
    sized = [name for name, fields in today.structs.items() if may_grow(fields)]
    by_value = re.compile(rf"\b({'|'.join(sized)})\b(?! (?:const )?\*)")
    for place in (*today.others, *(field for fields in today.structs.values()
                                   for field in fields[:-1])):
        for name in by_value.findall(place):
            yield "by value", f"`{place}` holds a {name}, which may grow; point at it"


def is_more(frozen, today):
    return bool(today.names() - frozen.names()) or any(
        len(fields) > len(frozen.structs.get(name, ())) for name, fields in today.structs.items())


def check(root):
    """What is wrong, and how many frozen headers were looked at."""
    paths = list(Path(root).glob(FROZEN))
    found, unraised = set(), set()
    for language in ("c", "c++"):
        today = header_at(Path(root) / TODAY, language)
        found.update(faults_of_shape(today, Path(root) / TODAY, language))
        for path in paths:
            frozen = header_at(path, language)
            found.update(breaches_of_structs(frozen, today))
            found.update(breaches_of_the_rest(frozen, today))
            if is_more(frozen, today) and today.minor() <= frozen.minor():
                unraised.add(("minor", f"something is new since {path.name}, and STEPD_ABI_MINOR "
                                       f"is still {today.minor()}; raise it"))
    # What was changed in place looks new, too.
    return [Finding(TODAY, 0, *one) for one in sorted(found or unraised)], len(paths)


RAISED = ("#define STEPD_ABI_MINOR 7u", "#define STEPD_ABI_MINOR 8u")
MORE_CONSTANTS = ("#define STEPD_OK 0", "#define STEPD_OK 0\n#define STEPD_MORE 9")
END = "  /* end of 1.7 */\n} stepd_host_calls;"

# What is done to 1.7, and which rule that breaks.
PLANTS = (
    ("nothing", [], None),
    ("a function is appended", [RAISED, (END, "  void (*more)(void);\n" + END)], None),
    ("a constant is new", [RAISED, MORE_CONSTANTS], None),
    ("a field is inserted",
     [RAISED, ("  stepd_str job_id;", "  int64_t more;\n  stepd_str job_id;")], "field"),
    ("two fields change places",
     [("stepd_str tenant;", "stepd_str other;"), ("stepd_str job_id;", "stepd_str tenant;"),
      ("stepd_str other;", "stepd_str job_id;")], "field"),
    ("a field is of another type", [("uint64_t call;", "int64_t call;")], "field"),
    ("a field is taken away", [("  stepd_str first_job_id;", "  ")], "field"),
    ("a function takes something else",
     [("(*suspend_for)(stepd_context*, int64_t ms)", "(*suspend_for)(stepd_context*, int32_t ms)")],
     "field"),
    ("C++ sees another field",
     [("  stepd_str job_id;", "#ifdef __cplusplus\n  int64_t more;\n#endif\n  stepd_str job_id;")],
     "field"),
    ("a struct without a size grows", [RAISED, ("  size_t len;", "  size_t len;\n  size_t more;")],
     "field"),
    ("a type means another one",
     [("typedef int32_t stepd_status;", "typedef int64_t stepd_status;")], "gone"),
    ("a struct has another name", [("struct stepd_note {", "struct stepd_mark {")], "gone"),
    ("a constant is another", [("#define STEPD_FENCED (-2)", "#define STEPD_FENCED (-3)")],
     "constant"),
    ("a macro means something else",
     [("((object)->struct_size >= offsetof", "((object)->struct_size > offsetof")], "constant"),
    ("a constant is gone", [("#define STEPD_KIND_SAGA 1", "")], "constant"),
    ("a function is appended and the version is not raised",
     [(END, "  void (*more)(void);\n" + END)], "minor"),
    ("a constant is new and the version is not raised",
     [MORE_CONSTANTS], "minor"),
    ("a field leaves a gap behind it", [RAISED, (END, "  uint32_t more;\n" + END)], "padding"),
    ("a struct that may grow is handed on by value",
     [RAISED, (END, "  void (*more)(stepd_call);\n" + END)], "by value"),
)


def self_test():
    frozen = Path(__file__).resolve().parent.parent / "sdk/abi/plugin_1_7.h"
    text = frozen.read_text(encoding="utf-8")
    missed = 0
    for what, edits, rule in PLANTS:
        planted = text
        for old, new in edits:
            if old not in planted:
                raise SystemExit(f"self-test: {what}: there is no `{old}` in {frozen.name}")
            planted = planted.replace(old, new)
        with tempfile.TemporaryDirectory() as tmp:
            for path, content in ((f"sdk/abi/{frozen.name}", text), (TODAY, planted)):
                (Path(tmp) / path).parent.mkdir(parents=True)
                (Path(tmp) / path).write_text(content, encoding="utf-8")
            found = {finding.rule for finding in check(tmp)[0]}
        if found != ({rule} if rule else set()):
            print(f"self-test: {what}: found {found or 'nothing'} and not {rule or 'nothing'}")
            missed += 1
    if not missed:
        print(f"self-test: {sum(1 for plant in PLANTS if plant[2])} planted breaches found, and "
              "nothing else")
    return 1 if missed else 0


def main(arguments):
    if arguments == ["--self-test"]:
        return self_test()
    if len(arguments) > 1 or (arguments and arguments[0].startswith("-")):
        print(__doc__, file=sys.stderr)
        return 2
    findings, count = check(arguments[0] if arguments else Path(__file__).resolve().parent.parent)
    return report(findings, "abi", count)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
