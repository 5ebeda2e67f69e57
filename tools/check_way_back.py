#!/usr/bin/env python3
"""Fails when a stored format has changed since the last release, and nobody has said what follows.

    tools/check_way_back.py [TREE]
    tools/check_way_back.py --record [TREE] > tests/released/formats.txt    with each release
    tools/check_way_back.py --self-test

A fact is an enumerator, a variant's alternative, a statement of a codec, a format's number, a
field of a checkpoint or a definition, or the version of a bundled step type. Each fact that was
added or removed needs a line in tests/released/format_changes.txt, which says why the previous
release can still have the store back (rule D17).
"""

import json
import re
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

sys.dont_write_bytecode = True
from source_text import Finding, Source, report, run_recorded_check  # noqa: E402

RECORD = "tests/released/formats.txt"
CHANGES = "tests/released/format_changes.txt"
TYPES = ("model/*.hpp", "host/core/flow/**/*.hpp", "storage/*.hpp")
CODECS = ("model/*.?pp", "host/core/flow/**/*.cpp", "storage/*.cpp")
NUMBERS = ("model/*.?pp", "host/core/flow/**/*.?pp", "storage/**/*.?pp", "plugins/**/*.?pp")
SCHEMAS = ("host/features/jobs/job.schema.json", "host/features/definitions/definition.schema.json")


def sources(tree: Path, *patterns: str) -> list[Source]:
    return [Source(str(file), file.read_text(encoding="utf-8"))
            for pattern in patterns for file in sorted(tree.glob(pattern))]


def matches(pattern: str, files: list[Source]) -> Iterator[str]:
    """Yields each match in the code, without its blanks, so that a new line break changes none."""
    for file in files:
        yield from ("".join(match.group().split()) for match in re.finditer(pattern, file.code))


def type_facts(tree: Path) -> Iterator[str]:
    """The position of an enumerator or an alternative is its stored number."""
    for file in sources(tree, *TYPES):
        for name, body in re.findall(r"enum class (\w+)[^{;]*\{([^}]*)\}", file.code):
            words = re.findall(r"(\w+)[^,]*", body)
            yield from (f"enum {name}/{words[0]} {at} {word}" for at, word in enumerate(words))
        for name, body in re.findall(r"using (\w+)\s*=\s*std::variant<([^;]*)>;", file.code):
            alternatives = "".join(body.split()).split(",")
            yield from (f"variant {name} {at} {each}" for at, each in enumerate(alternatives))


def schema_facts(schema: object, at: str) -> Iterator[str]:
    if isinstance(schema, list):
        for element in schema:
            yield from schema_facts(element, at)
    elif isinstance(schema, dict):
        yield from (f"field {at} = {word}" for word in schema.get("enum", ()))
        for group in ("properties", "$defs"):
            for name, inner in schema.get(group, {}).items():
                yield f"field {at}/{name}"
                yield from schema_facts(inner, f"{at}/{name}")
        for keyword in ("items", "allOf", "anyOf", "oneOf"):
            yield from schema_facts(schema.get(keyword), at)


def plugin_facts(tree: Path) -> Iterator[str]:
    for folder in sorted(tree.glob("plugins/*/")):
        files = sources(folder, "*.?pp")
        facts = list(matches(r"\.version\([^)]+\)", files))
        for use in set(matches(r"\b(checkpoint|remembered)<[\w:]+>", files)):
            name = use[use.index("<") + 1:-1]
            facts += [use, *matches(rf"BOOST_DESCRIBE_STRUCT\({name},[^;]*?\)\)", files)]
        yield from (f"plugin {folder.name} {fact}" for fact in facts)


def facts_of(tree: Path) -> set[str]:
    facts = {*type_facts(tree), *plugin_facts(tree)}
    statement = r"\b(archive|writer)(\.(since|flags|flags_and|optionals|version))?\([^;{]*\);"
    facts.update(f"codec {each}" for each in matches(statement, sources(tree, *CODECS)))
    number = r"\b\w+_(version|format) = [1-9]\d*(?=;)|Migration\{\d+, \w+"
    facts.update(f"number {each}" for each in matches(number, [
        file for file in sources(tree, *NUMBERS) if "previous_release" not in file.path]))
    for file in sources(tree, "host/core/flow/**/*.cpp"):
        names = re.findall(r'[{,]\\?"(\w+)\\?":', file.no_comments)
        facts.update(f"checkpoint {name}" for name in names)
    for path in SCHEMAS:
        schema = json.loads((tree / path).read_text(encoding="utf-8"))
        facts.update(schema_facts(schema, Path(path).name.split(".")[0]))
    return facts


def explained_changes(tree: Path) -> set[str]:
    """A paragraph of the file begins with a comment, which explains the changes below it."""
    paragraphs = (tree / CHANGES).read_text(encoding="utf-8").split("\n\n")
    return {line for paragraph in paragraphs if paragraph.startswith("# ")
            for line in paragraph.splitlines() if not line.startswith("#")}


def check(tree: Path) -> list[Finding]:
    now = facts_of(tree)
    released = set((tree / RECORD).read_text(encoding="utf-8").splitlines())
    changes = {f"+ {fact}" for fact in now - released} | {f"- {fact}" for fact in released - now}
    explained = explained_changes(tree)
    return [*(Finding(CHANGES, 0, "unexplained", f"add the line `{change}` with its reason; see "
                      "tests/released/README.md") for change in sorted(changes - explained)),
            *(Finding(CHANGES, 0, "stale", f"remove the line `{change}`")
              for change in sorted(explained - changes))]


SAMPLE = {
    "model/a.hpp": "enum class Pin : int { exact, latest };\nusing E = std::variant<A, B>;\n"
                   "constexpr int entries_version = 20;\nvoid f() { archive(a, b); }\n",
    "host/core/flow/functions/b.cpp": 'auto json = R"({"seen":)";\n',
    "plugins/wait/c.cpp": "BOOST_DESCRIBE_STRUCT(Seen, (), (rows))\nf(checkpoint<Seen>());\n"
                          "type.version(2, 1);\n",
    SCHEMAS[0]: '{"properties": {"pin": {"enum": ["exact"]}}}',
    SCHEMAS[1]: "{}",
    CHANGES: "",
}
# Each plant replaces a text in all files of SAMPLE, and must cause so many findings.
PLANTS = (
    ("latest }", "latest, newest }", 1), ("exact, latest", "latest, exact", 4),
    ("<A, B>", "<A, B, C>", 1), ("= 20", "= 21", 2), ("(a, b)", "(a, b, c)", 2),
    ('{"seen":', '{"seen":1,"more":', 1), ("(rows)", "(rows, pause)", 2), ("(2, 1)", "(3, 1)", 2),
    ('["exact"]', '["exact", "any"]', 1), ('{"pin"', '{"more": {}, "pin"', 1),
    ("(a, b)", "(a,\n  b)", 0), ("latest }", "latest  // It comes last, too.\n}", 0),
)


def findings_after(old: str, new: str, changes: str = "") -> int:
    with tempfile.TemporaryDirectory() as folder:
        tree = Path(folder)
        for name, text in SAMPLE.items():
            (tree / name).parent.mkdir(parents=True, exist_ok=True)
            (tree / name).write_text(text, encoding="utf-8")
        (tree / RECORD).write_text("\n".join(facts_of(tree)), encoding="utf-8")
        for name, text in (SAMPLE | {CHANGES: changes}).items():
            (tree / name).write_text(text.replace(old, new), encoding="utf-8")
        return len(check(tree))


def self_test() -> int:
    trials = [(old, new, "", count) for old, new, count in PLANTS]
    trials += [("<A, B>", "<A, B, C>", "# It raises the format.\n+ variant E 2 C\n", 0),
               ("<A, B>", "<A, B, C>", "+ variant E 2 C\n", 1),
               ("<A, B>", "<A, B>", "# It raises the format.\n+ variant E 2 C\n", 1)]
    missed = [trial for trial in trials if findings_after(*trial[:3]) != trial[3]]
    for trial in missed:
        print(f"self-test: {trial} was judged wrongly")
    print(f"self-test: {len(trials) - len(missed)} of {len(trials)} changes were judged correctly")
    return 1 if missed else 0


def main(arguments: list[str]) -> int:
    return run_recorded_check(
        arguments, __doc__, self_test,
        record=lambda tree: "".join(f"{fact}\n" for fact in sorted(facts_of(tree))),
        check=lambda tree: report(check(tree), "way back", len(sources(tree, *NUMBERS))))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
