#!/usr/bin/env python3
"""Who includes whom: rooms see only the rooms below them, third-party headers stay in their rooms.

usage: check_layers.py [ROOT]        the tree at ROOT, by default the one this file is in
       check_layers.py --self-test   plant breaches in a temporary tree; demand that they are found
"""

import sys

sys.dont_write_bytecode = True

import re
import tempfile
from collections import Counter
from pathlib import Path

from source_text import CPP, Finding, Source, demand, files_of, read, report

# Room -> the rooms it may include besides itself. A folder belongs to the deepest room above it.
EVERYTHING = None
MODEL = ("host/model", "host/text")
RULES = ("host/rules", "host/definition", "host/expression", *MODEL)
ENGINE = ("host/engine", *RULES)
PLUGIN = ("host/plugin", "host/linkage", "host/call", "host/system", *ENGINE)
RUNTIME = ("host/runtime", "host/flow", "host/schedule", "storage", *PLUGIN)
API = ("host/http", "host/access", "host/operations", "host/rehearsal", "host/workers",
       "host/network", *RUNTIME)
MAY_INCLUDE = {
    "sdk": (),
    "host/text": ("sdk",),
    "host/operations": (),
    "host/version": (),
    "host/system": ("sdk", "host/text"),
    "host/exports": ("host/model", "host/system"),
    "host/linkage": (),
    "host/network": (),
    "host/endpoint": (),
    "host/http": ("host/network", "host/text"),
    "host/dashboard": ("host/http",),
    "host/model": ("host/text",),
    "host/expression": ("host/text",),
    "host/definition": ("host/expression", *MODEL),
    "host/rules": ("host/definition", "host/expression", *MODEL),
    "host/engine": RULES,
    "host/schedule": ENGINE,
    "storage": MODEL,
    "storage/memory": ("storage", *MODEL),
    "storage/postgres": ("storage", *MODEL),
    "storage/sqlite": ("storage", *MODEL),
    "storage/move": ("storage/postgres", "storage/sqlite", "storage", *MODEL),
    "host/call": ("sdk", "host/system", *ENGINE),
    "host/plugin": ("sdk", "host/linkage", "host/call", "host/system", *ENGINE),
    "host/contained": ("sdk", "host/network", *PLUGIN),
    "host/diagnostics": ("host/contained", *PLUGIN),
    "host/flow": ("host/call", "storage", *ENGINE),
    "host/runtime": ("host/flow", "host/schedule", "storage", *PLUGIN),
    "host/cluster": ("host/operations", *RUNTIME),
    "host/workers": ("host/cluster", "host/contained", *RUNTIME),
    "host/plugin_worker": ("host/endpoint", "host/workers", "host/cluster", *RUNTIME),
    "host/rehearsal": ("storage/memory", *RUNTIME),
    "host/workshop": ("host/diagnostics",
                      "sdk", "host/rehearsal", "host/runtime", "host/contained", *PLUGIN),
    "host/access": ("host/operations", *RUNTIME),
    "host/api": ("host/dashboard", *API),
    "host/dtm": ("host/api", *API),
    "host/dtm_grpc": ("host/dtm", "host/api", *API),
    "host/daemon": (
        "host/dtm_grpc", "host/network", "host/version", "host/diagnostics",
        "host/dtm", "host/api", "host/http", "host/access", "host/workshop", "host/rehearsal",
        "host/contained", "storage/memory", "storage/move", "storage/postgres", "storage/sqlite",
        "host/cluster", "host/workers", "host/plugin_worker", "host/endpoint", "host/exports",
        *RUNTIME,
    ),
    "plugins": ("sdk",),
    "plugins/archive": ("sdk", "plugins/files"),
    "plugins/brokers": ("sdk", "host/network"),
    "plugins/databases": ("sdk", "plugins/files", "plugins/rows"),
    "plugins/dtm": ("sdk", "host/network", "plugins/http"),
    "plugins/files": ("sdk", "host/exports"),
    "plugins/grpc": ("sdk", "host/network"),
    "plugins/http": ("sdk", "host/network", "plugins/files", "plugins/program"),
    "plugins/long_request": ("sdk", "host/network", "plugins/http"),
    "plugins/mail": ("sdk", "host/network", "plugins/files"),
    "plugins/mongodb": ("sdk", "host/text", "plugins/databases"),
    "plugins/program": ("sdk", "plugins/files"),
    "plugins/rows": ("sdk", "plugins/files"),
    "plugins/wait": ("sdk", "host/text"),
    "plugins/sms": ("sdk", "plugins/files", "plugins/http", "plugins/mail"),
    "plugins/remote": ("sdk", "host/network", "plugins/http", "plugins/grpc"),
    "tools/stepctl": ("host/network", "host/operations", "host/text", "host/version",
                      "host/linkage", "host/endpoint"),
    "tools/bench": (
        "host/http", "host/contained", "storage/memory", "storage/postgres", "storage/sqlite",
        "host/cluster", "sdk", *RUNTIME,
    ),
    "tests": EVERYTHING,
}

# Header -> where it may be included. What a person configures or reads stays at the edges.
CONFINED = {
    r"sqlite3\.h": (
        "storage/sqlite", "plugins/bank", "plugins/databases", "plugins/long_request",
        "tools/bench", "tests",
        "sdk/include/stepd/sqlite_barrier.hpp", "sdk/include/stepd/sqlite_transaction.hpp",
        "sdk/include/stepd/client/sqlite.hpp",
    ),
    r"Poco/": (
        "host/http", "host/api", "host/dtm", "host/daemon", "tools/stepctl", "tools/bench",
        "host/endpoint", "host/plugin_worker", "tools/cmake",
        "plugins/dtm", "plugins/http", "plugins/long_request", "tests",
    ),
    r"boost/dll": ("host/plugin", "tests"),
    r"boost/asio": ("host/contained", "host/http", "tests"),
    r"re2/": ("host/text", "host/expression"),
    r"absl/time/": ("host/expression", "host/schedule", "host/daemon/bundled_zones.cpp"),
    r"nghttp2/": ("host/dtm_grpc", "plugins/dtm"),
    r"protozero/": ("host/dtm_grpc", "tools/bench"),
    r"elfutils/|dwarf\.h": ("host/diagnostics",),
    r"gelf\.h|libelf\.h": ("host/diagnostics", "host/linkage"),
    r"archive(_entry)?\.h": ("plugins/archive",),
    r"iconv\.h": ("plugins/files",),
    r"seccomp\.h": ("host/contained",),
    r"spdlog/": ("host/daemon", "host/runtime", "host/api", "host/plugin", "tests"),
    r"CLI/": ("host/daemon", "tools/stepctl", "tools/bench", "tests"),
    r"toml\+\+": ("host/daemon", "tests"),
    r"yaml\.h": ("tools/stepctl",),
    r"catch2/": ("tests",),
}

# These are functions of their arguments: nothing in them can wait, look or write.
PURE = tuple(room + "/" for room in (*ENGINE, "host/schedule"))
IMPURE = re.compile(
    r"thread|mutex|shared_mutex|condition_variable|atomic|future|semaphore|latch|barrier|stop_token"
    r"|fstream|iostream|cstdio|stdio\.h|filesystem|random|ctime|time\.h|unistd\.h|fcntl\.h|sys/.*"
    r"|pthread\.h|dlfcn\.h|boost/asio.*|boost/process.*|boost/filesystem.*"
)

# Control flow is pure too, except that it is given a reader and can be asked to stop.
FLOW = "host/flow/"

# A rehearsal shares these parts of the runtime, which start no thread.
REHEARSED = ("host/runtime/batch.hpp", "host/runtime/sent_event.hpp",
             "host/runtime/step_caller.hpp")

# This header includes only the standard library, and any room may use it.
STANDALONE = "sdk/include/stepd/credential_file.hpp"

# A folder with more C and C++ files than this may have more than one job.
SOURCES_ADVISED = 70

# Projects of their own that only lie in this tree: they are built against the installed SDK.
APART = ("tests/sdk/outside/", "sdk/template/")

_INCLUDE = re.compile(r'^[ \t]*#[ \t]*include[ \t]*([<"])([^>"\n]+)[>"]', re.MULTILINE)


def room_of(path):
    """The deepest room above `path`; a bundled plugin is a room of its own name."""
    parts = path.split("/")
    if parts[0] == "plugins" and len(parts) > 2:
        return "/".join(parts[:2])
    for depth in (2, 1):
        room = "/".join(parts[:depth])
        if room in MAY_INCLUDE and len(parts) > depth:
            return room
    return None


def _within(path, places):
    return any(path == place or path.startswith(place + "/") for place in places)


def _between_rooms(path, target, line):
    here, there = room_of(path), room_of(target)
    if here is None or here == there or target == STANDALONE:
        return None
    if (here, there) == ("host/rehearsal", "host/runtime") and target not in REHEARSED:
        return Finding(path, line, "room", f"{here} includes {target}, which is not in REHEARSED")
    rules = MAY_INCLUDE[here if here in MAY_INCLUDE else "plugins"]
    if rules is EVERYTHING or there in rules:
        return None
    allowed = ", ".join(rules) if rules else "no other room"
    return Finding(path, line, "room", f"{here} includes {target}; it may include {allowed}")


def _include(root, path, quote, header, line):
    if quote == '"':
        # What the build makes has its template in the header's place.
        if not any((Path(root) / (header + end)).is_file() for end in ("", ".in")):
            yield Finding(path, line, "quote",
                          f'"{header}" is no path from the root of the repository')
        else:
            yield _between_rooms(path, header, line)
        return
    if header.startswith("stepd/"):
        yield _between_rooms(path, "sdk/include/" + header, line)
    for pattern, places in CONFINED.items():
        if re.match(pattern, header) and not _within(path, places):
            yield Finding(path, line, "confined", f"<{header}> stays in {', '.join(places)}")
    is_pure = path.startswith(PURE) or (path.startswith(FLOW) and header != "stop_token")
    if is_pure and IMPURE.fullmatch(header):
        yield Finding(path, line, "pure", f"<{header}> lets {room_of(path)} wait, look or write")


def _crowded(paths):
    counts = Counter(path.rpartition("/")[0] for path in paths if path.endswith(CPP))
    return [Finding(folder, 0, "crowded", f"{count} sources; split it if it has two jobs",
                    is_advice=True)
            for folder, count in counts.items() if count > SOURCES_ADVISED]


def check(root):
    findings = _crowded(files_of(root))
    for path in files_of(root):
        if not path.endswith(CPP) or path.startswith(APART):
            continue
        source = Source(path, read(root, path))
        for match in _INCLUDE.finditer(source.no_comments):
            line = source.line_of(match.start())
            findings += filter(None, _include(root, path, match[1], match[2].strip(), line))
    return findings


PLANTS = (
    # What the others include.
    ("host/model/id.hpp", "#pragma once\n#include <string>\n", None),
    ("host/plugin/line.hpp", '#include <stepd/plugin.h>\n#include "host/model/id.hpp"\n', None),
    ("host/runtime/host.hpp",
     '#include "host/plugin/line.hpp"\n#include "storage/store.hpp"\n', None),
    ("sdk/include/stepd/plugin.h", "#include <stdint.h>\n", None),
    ("sdk/include/stepd/step.hpp", "#include <stepd/plugin.h>\n", None),
    ("sdk/include/stepd/sqlite_barrier.hpp", "#pragma once\n#include <sqlite3.h>\n", None),
    ("storage/store.hpp", '#include "host/model/id.hpp"\n', None),
    ("storage/sqlite/store.hpp", '#include <sqlite3.h>\n#include "storage/store.hpp"\n', None),
    ("plugins/bank/ledger.hpp", "#include <sqlite3.h>\n", None),
    ("plugins/bank/bank.cpp",
     '#include <stepd/step.hpp>\n#include "plugins/bank/ledger.hpp"\n', None),
    ("tests/storage/a.cpp",
     '#include "storage/sqlite/store.hpp"\n#include <catch2/catch.hpp>\n', None),
    ("host/daemon/main.cpp",
     '#include "storage/sqlite/store.hpp"\n#include <spdlog/spdlog.h>\n', None),
    ("host/engine/engine.hpp", '#include "host/model/id.hpp"\n', None),
    ("host/dtm/dtm.hpp", '#include "host/engine/engine.hpp"\n', None),
    *((f"host/call/{number}.cpp", "", None) for number in range(SOURCES_ADVISED)),
    *((f"host/access/{number}.cpp", "", None) for number in range(SOURCES_ADVISED + 1)),
    # Not an include.
    ("host/engine/text.cpp", '// #include "storage/store.hpp"\n/*\n#include <mutex>\n*/\n', None),
    ("tests/sdk/outside/step.cpp", '#include "step.hpp"\n', None),
    # Breaches.
    ("host/access", None, "crowded (advice)"),
    ("host/model/up.cpp", '#include "host/engine/engine.hpp"\n', "room"),
    ("host/rules/up.cpp", '#include "host/engine/engine.hpp"\n', "room"),
    ("host/rules/locks.cpp", "#include <mutex>\n", "pure"),
    ("host/flow/threads.cpp", "#include <thread>\n", "pure"),
    ("host/flow/up.cpp", '#include "host/runtime/host.hpp"\n', "room"),
    ("host/rehearsal/live.cpp", '#include "host/runtime/host.hpp"\n', "room"),
    ("host/http/job.cpp", '#include "host/model/id.hpp"\n', "room"),
    ("host/api/up.cpp", '#include "host/dtm/dtm.hpp"\n', "room"),
    ("storage/engine.hpp", '#include "host/engine/engine.hpp"\n', "room"),
    ("host/engine/up.cpp", '#include "storage/store.hpp"\n', "room"),
    ("host/engine/out.cpp", "#include <stepd/plugin.h>\n", "room"),
    ("host/engine/locks.cpp", "#include <mutex>\n", "pure"),
    ("host/text/file.cpp", "#include <fstream>\n", "pure"),
    ("storage/up.hpp", '#include "host/runtime/host.hpp"\n', "room"),
    ("storage/memory/beside.cpp", '#include "storage/sqlite/store.hpp"\n', "room"),
    ("host/plugin/up.cpp", '#include "host/runtime/host.hpp"\n', "room"),
    ("host/runtime/backend.cpp", '#include "storage/sqlite/store.hpp"\n', "room"),
    ("sdk/include/stepd/sql.hpp", "#pragma once\n#include <sqlite3.h>\n", "confined"),
    ("sdk/include/stepd/host.hpp", '#  include "host/model/id.hpp"\n', "room"),
    ("plugins/demo/demo.cpp", '#include "host/model/id.hpp"\n', "room"),
    ("plugins/demo/other.cpp", '#include "plugins/bank/ledger.hpp"\n', "room"),
    ("tools/stepctl/main.cpp", '#include "host/model/id.hpp"\n', "room"),
    ("tools/stepctl/sdk.cpp", "#include <stepd/plugin.h>\n", "room"),
    ("host/daemon/tests.cpp", '#include "tests/storage/a.cpp"\n', "room"),
    ("host/http/near.cpp", '#include "near.hpp"\n', "quote"),
    ("host/http/up.cpp", '#include "../model/id.hpp"\n', "quote"),
    ("host/http/sql.cpp", "#include <sqlite3.h>\n", "confined"),
    ("host/runtime/net.cpp", "#include <Poco/Net/HTTPServer.h>\n", "confined"),
    ("plugins/demo/net.cpp", "#include <Poco/Net/HTTPServer.h>\n", "confined"),
    ("host/runtime/dll.cpp", "#include <boost/dll/shared_library.hpp>\n", "confined"),
    ("storage/sqlite/log.cpp", "#include <spdlog/spdlog.h>\n", "confined"),
    ("host/http/test.cpp", "#include <catch2/catch.hpp>\n", "confined"),
)


def main(arguments):
    if arguments == ["--self-test"]:
        with tempfile.TemporaryDirectory() as tmp:
            return demand(check, PLANTS, tmp)
    if len(arguments) > 1 or (arguments and arguments[0].startswith("-")):
        print(__doc__, file=sys.stderr)
        return 2
    root = Path(arguments[0]) if arguments else Path(__file__).resolve().parent.parent
    return report(check(root), "layers", len(files_of(root)))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
