#!/usr/bin/env python3
"""Which promises have a test: each rule stands in the name of at least one test case.

usage: check_rules.py [--list | --self-test] [ROOT]

The rules are those of host/core/engine/RULES.md, by their numbers. One that is marked as promised
for later must lose the mark with its first test. --list prints every rule and its tests.
"""

import re
import sys
import tempfile
from pathlib import Path

from source_text import Finding, demand, files_of, read, report

RULES = "host/core/engine/RULES.md"

# "- **S1** *(later)* A schedule …"
_RULE = re.compile(r"^- \*\*([A-Z]\d{1,2})\*\*( \*\(later\)\*)?", re.MULTILINE)
# The name of a Catch2 case, of a case in end_to_end, and of a test that CMake names itself.
_NAMES = re.compile(
    r'(?:\b\w*TEST_CASE\w*\s*\(|^@case\(|\badd_test\(NAME|_add_storm\()\s*"((?:[^"\\]|\\.)*)"',
    re.MULTILINE)
# Rules come first, before a colon: "A2 A3: a step ends …", "crash/D2: …".
_NAMED = re.compile(r"(?:[a-z_]+/)?((?:[A-Z]\d{1,2} )*[A-Z]\d{1,2}):")


def rules_of(root):
    """Rule -> whether it is promised for later; and the findings in the file itself."""
    rules, findings = {}, []
    for rule, later in _RULE.findall(read(root, RULES)):
        if rule in rules:
            findings.append(Finding(RULES, 0, "rule", f"{rule} stands there twice"))
        rules[rule] = bool(later)
    if not rules:
        findings.append(Finding(RULES, 0, "rule", "holds no rule"))
    return rules, findings


def tests_of(rules, root):
    """Rule -> the tests that name it, as "path: name"; and those that name one which is none."""
    tests = {rule: [] for rule in rules}
    strangers = []
    for path in files_of(root):
        if not path.startswith("tests/"):
            continue
        for name in _NAMES.findall(read(root, path)):
            named = _NAMED.match(name)
            for rule in named[1].split() if named else []:
                if rule in tests:
                    tests[rule].append(f"{path}: {name}")
                else:
                    strangers.append(Finding(path, 0, "rule",
                                             f'"{name}" names {rule}, which is none'))
    return tests, strangers


def check(root):
    rules, findings = rules_of(root)
    tests, strangers = tests_of(rules, root)
    findings += strangers
    for rule, later in rules.items():
        found = tests[rule]
        if not found and not later:
            findings.append(Finding(RULES, 0, "rule", f"{rule} has no test that names it"))
        if found and later:
            findings.append(Finding(
                RULES, 0, "rule",
                f"{rule} has a test by now ({found[0]}); take the mark *(later)* off it"))
    return findings


def print_list(root):
    rules = rules_of(root)[0]
    for rule, found in tests_of(rules, root)[0].items():
        print(f"{rule}  {'later' if rules[rule] and not found else len(found)}")
        for test in found:
            print(f"    {test}")


def self_test():
    plants = {
        RULES: "- **A2** ends\n- **D2** kills\n- **D6** bounded\n- **J1** steps\n- **J1** again\n"
               "- **L1** *(later)* limits\n- **S1** *(later)* schedules, see **J9**\n",
        "tests/engine/all_test.cpp": 'TEST_CASE("J1: it holds") {}\n',
        "tests/crash/storm_test.py": '@case("A2 J1: two at once")\n',
        "tests/CMakeLists.txt": 'add_test(NAME "crash/D2: kills")\n',
        # No rule is named by what stands behind the colon, or without one.
        "tests/storage/a_test.cpp": 'STORE_TEST_CASE("a row has J99 in it: so what") {}\n',
        "tests/late_test.cpp": 'TEST_CASE("S1: early") {}\nTEST_CASE("J12: none") {}\n',
    }
    with tempfile.TemporaryDirectory() as tmp:
        for path, text in plants.items():
            place = Path(tmp) / path
            place.parent.mkdir(parents=True, exist_ok=True)
            place.write_text(text, encoding="utf-8")
        found = sorted(finding.message.split()[0] for finding in check(Path(tmp)))
    expected = ['"J12:', "D6", "J1", "S1"]
    print(f"self-test: found {found}")
    return 0 if found == expected else 1


def main(arguments):
    if arguments == ["--self-test"]:
        return self_test()
    listing = "--list" in arguments
    rest = [argument for argument in arguments if argument != "--list"]
    if len(rest) > 1 or (rest and rest[0].startswith("-")):
        print(__doc__, file=sys.stderr)
        return 2
    root = Path(rest[0]) if rest else Path(__file__).resolve().parent.parent
    if listing:
        print_list(root)
        return 0
    return report(check(root), "rules", len(files_of(root)))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
