#!/usr/bin/env python3
"""Fails when a bundled plugin has changed since the last release and its version has not risen.

    tools/check_plugin_versions.py [TREE]
    tools/check_plugin_versions.py --record [TREE] > plugins/released.txt    with each release
    tools/check_plugin_versions.py --self-test

plugins/released.txt has each plugin's version and a digest of its inputs at the last release. The
inputs are its folder, the shared folders that it includes from, the SDK and the build settings.
"""

import hashlib
import re
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

sys.dont_write_bytecode = True
from source_text import Finding, report, run_recorded_check  # noqa: E402

RECORD = "plugins/released.txt"
HEADING = "# id, version and digest of inputs at the last release: tools/check_plugin_versions.py"
SOURCES = (".c", ".cpp", ".h", ".hpp", ".proto", ".txt", ".cmake")
# Inputs of every plugin. Plugins do not use the SDK's subfolders, client/ and testing/.
SHARED = ("CMakeLists.txt", "CMakePresets.json", "plugins/CMakeLists.txt", "sdk/CMakeLists.txt",
          "sdk/cmake/json.cpp", "sdk/cmake/plugin.map", "sdk/cmake/stepdPlugin.cmake",
          "sdk/cmake/stepdBoost.cmake", "sdk/cmake/version.cmake", "sdk/include/stepd/*.h*",
          "tools/cmake/rooms.cmake", "tools/cmake/source_groups.py",
          "tools/cmake/*libraries.cmake", "tools/cmake/toolchain.cmake")
DECLARATION = re.compile(r'^STEPD_(?:PLUGIN|NOTE)\(\s*"([^"]+)",\s*"(\d+(?:\.\d+)*)"', re.MULTILINE)
INCLUDED_FOLDER = re.compile(r'^#include "(plugins/[^/"]+|base/[^/"]+)/',
                             re.MULTILINE)


class Plugin(NamedTuple):
    version: str
    digest: str
    file: str  # that declares it


def sources_in(folder: Path) -> list[Path]:
    return [file for file in sorted(folder.rglob("*")) if file.suffix in SOURCES]


def digest_of(tree: Path, folder: Path) -> str:
    folders, files = [folder], {file for pattern in SHARED for file in tree.glob(pattern)}
    for each in folders:  # grows while it is read
        for file in sources_in(each):
            files.add(file)
            included = INCLUDED_FOLDER.findall(file.read_text(encoding="utf-8"))
            folders += {tree / name for name in included} - set(folders)
    digest = hashlib.sha256()
    for file in sorted(files):
        digest.update(f"{file.relative_to(tree)}\0".encode() + file.read_bytes() + b"\0")
    return digest.hexdigest()[:16]


def plugins_of(tree: Path) -> dict[str, Plugin]:
    return {name: Plugin(version, digest_of(tree, folder), str(file.relative_to(tree)))
            for folder in tree.glob("plugins/*/") for file in sources_in(folder)
            for name, version in DECLARATION.findall(file.read_text(encoding="utf-8"))}


def record_of(tree: Path) -> str:
    lines = [f"{name} {it.version} {it.digest}" for name, it in sorted(plugins_of(tree).items())]
    return "\n".join([HEADING, *lines, ""])


def numbers(version: str) -> list[int]:
    return [int(part) for part in version.split(".")]


def check(tree: Path) -> tuple[list[Finding], int]:
    """The findings, and how many plugins there are."""
    plugins, findings = plugins_of(tree), []
    for line in (tree / RECORD).read_text(encoding="utf-8").splitlines()[1:]:
        name, version, digest = line.split()
        now = plugins.get(name)
        if now is None:
            findings.append(Finding(RECORD, 0, name, (
                "no source declares this plugin with a literal id and version; if it was removed, "
                "remove its line")))
        elif ((now.version, now.digest) != (version, digest)
              and numbers(now.version) <= numbers(version)):
            findings.append(Finding(now.file, 0, name, (
                f"its sources, the SDK or the build settings have changed since version {version} "
                "was released; give it a higher version")))
    return findings, len(plugins)


SAMPLE = {
    "CMakeLists.txt": "",
    "sdk/include/stepd/plugin.h": "",
    "sdk/include/stepd/client/client.hpp": "",
    "plugins/http/plugin.cpp": 'STEPD_PLUGIN("http", "0.9.0", plugin)',
    "plugins/http/README.md": "",
    "plugins/sms/gateway.cpp": '#include "base/encoding/base64.hpp"',
    "plugins/sms/plugin.cpp": '#include "plugins/http/a.hpp"\nSTEPD_PLUGIN("sms", "1.0.0", plugin)',
    "plugins/far/plugin.c": '#include "plugins/sms/a.hpp"\nSTEPD_NOTE("far", "1.0.0", 0u);',
}
# After a release of SAMPLE: a file, its new text, and the plugins that must be reported.
CHANGES = (
    ("plugins/http/README.md", "more", ""),
    ("sdk/include/stepd/client/client.hpp", "more", ""),
    ("plugins/new/plugin.cpp", 'STEPD_PLUGIN("new", "1.0.0", plugin)', ""),
    ("plugins/far/CMakeLists.txt", "more", "far"),
    ("plugins/sms/send.cpp", "more", "far sms"),
    ("base/encoding/base64.cpp", "more", "far sms"),
    ("plugins/http/url.cpp", "more", "far http sms"),
    ("sdk/include/stepd/plugin.h", "more", "far http sms"),
    ("CMakeLists.txt", "more", "far http sms"),
    ("plugins/http/plugin.cpp", 'STEPD_PLUGIN("http", "0.10.0", plugin)', "far sms"),
    ("plugins/far/plugin.c", 'STEPD_NOTE("far", "0.9.9", 0u);', "far"),
    ("plugins/far/plugin.c", 'STEPD_NOTE("far", VERSION, 0u);', "far"),
)


def write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text, encoding="utf-8")


def self_test() -> int:
    missed = 0
    for path, text, expected in CHANGES:
        with tempfile.TemporaryDirectory() as folder:
            tree = Path(folder)
            for name, content in SAMPLE.items():
                write(tree / name, content)
            write(tree / RECORD, record_of(tree))
            write(tree / path, text)
            found = " ".join(finding.rule for finding in check(tree)[0])
        if found != expected:
            print(f"self-test: {path} became `{text}`: found [{found}], expected [{expected}]")
            missed += 1
    print(f"self-test: {len(CHANGES) - missed} of {len(CHANGES)} changes were judged correctly")
    return 1 if missed else 0


def report_versions(tree: Path) -> bool:
    findings, count = check(tree)
    return report(findings, "plugin versions", count)


def main(arguments: list[str]) -> int:
    return run_recorded_check(arguments, __doc__, self_test, record_of, report_versions)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
