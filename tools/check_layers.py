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

# Each layer may include those before it. docs/architecture.md draws them.
LAYERS = ("sdk", "base", "model", "storage", "host/operations", "host/core", "host/executors",
          "host/testing", "host/config", "host/features", "host/api", "host/daemon")

# Room -> the rooms it may include besides itself, which narrows what its layer may. A folder
# belongs to the deepest room above it.
EVERYTHING = None
TEXT = ("base/encoding", "base/json", "base/schema", "base/text", "base/time")
MODEL = ("model", *TEXT)
RULES = ("host/core/rules", "host/core/definition", "base/cel", *MODEL)
ENGINE = ("host/core/engine", *RULES)
CALL = ("host/core/call", "base/system", *ENGINE)
LOADER = ("host/executors/plugin_loader", "base/linkage", *CALL)
PROCESS = ("host/executors/plugin_process", *LOADER)
RUNTIME = ("host/core/runtime", "host/core/flow", "host/core/values", "host/core/schedule",
           "storage", *CALL)
WORKERS = ("host/executors/workers", "host/core/cluster", *PROCESS, *RUNTIME)
BUNDLED = ("sdk", "base/encoding")
MAY_INCLUDE = {
    **{layer: EVERYTHING for layer in ("host/config", "host/features", "host/api", "host/daemon")},
    "sdk": (),
    "base/encoding": (),
    "base/time": ("sdk",),
    "base/json": ("base/encoding",),
    "base/text": ("base/encoding", "base/json"),
    "base/schema": TEXT,
    "base/cel": TEXT,
    "base/system": ("sdk", *TEXT),
    "base/version": (),
    "base/linkage": (),
    "base/network": (),
    "base/endpoint": (),
    "base/http": ("base/network", *TEXT),
    "model": TEXT,
    "storage": MODEL,
    "storage/exports": ("base/system", *MODEL),
    "storage/memory": ("storage", *MODEL),
    "storage/postgres": ("storage", *MODEL),
    "storage/sqlite": ("storage", *MODEL),
    "storage/move": ("storage/postgres", "storage/sqlite", "storage", *MODEL),
    "host/operations": TEXT,
    "host/core/definition": ("base/cel", *MODEL),
    "host/core/rules": RULES,
    "host/core/engine": RULES,
    "host/core/schedule": ENGINE,
    "host/core/call": ("sdk", *CALL),
    "host/core/values": ("base/system", "storage", *RULES),
    "host/core/flow": ("host/core/values", "storage", *CALL),
    "host/core/runtime": RUNTIME,
    "host/core/cluster": ("host/operations", *RUNTIME),
    "host/executors/plugin_loader": ("sdk", "host/core/runtime", *LOADER),
    "host/executors/plugin_process": ("sdk", "base/network", *LOADER),
    "host/executors/diagnostics": PROCESS,
    "host/executors/workers": WORKERS,
    "host/executors/plugin_worker": ("base/endpoint", *WORKERS),
    "host/testing/job_simulator": ("storage/memory", *RUNTIME),
    "host/testing/plugin_checker": ("sdk", "host/executors/diagnostics", "host/core/runtime",
                                    "host/testing/job_simulator", *PROCESS),
    "host/api/dashboard": ("base/http",),
    "plugins": ("sdk",),
    "plugins/archive": (*BUNDLED, "plugins/files"),
    "plugins/brokers": (*BUNDLED, "base/network"),
    "plugins/databases": (*BUNDLED, "plugins/files", "plugins/rows"),
    "plugins/dtm": (*BUNDLED, "base/network", "plugins/http"),
    "plugins/files": (*BUNDLED, "storage/exports"),
    "plugins/grpc": ("sdk", "base/network"),
    "plugins/http": (*BUNDLED, "base/network", "plugins/files", "plugins/program"),
    "plugins/long_request": (*BUNDLED, "base/network", "plugins/http"),
    "plugins/mail": (*BUNDLED, "base/network", "plugins/files"),
    "plugins/mongodb": ("sdk", "plugins/databases", *TEXT),
    "plugins/program": (*BUNDLED, "plugins/files"),
    "plugins/rows": (*BUNDLED, "plugins/files"),
    "plugins/wait": ("sdk", *TEXT),
    "plugins/sms": (*BUNDLED, "plugins/files", "plugins/http", "plugins/mail"),
    "plugins/remote": ("sdk", "base/network", "plugins/http", "plugins/grpc"),
    "tools/stepctl": ("base/network", "base/version", "base/linkage", "base/endpoint",
                      "host/operations", *TEXT),
    "tools/bench": ("base/http", "storage/memory", "storage/postgres", "storage/sqlite",
                    "host/core/cluster", "sdk", *PROCESS, *RUNTIME),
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
        "base/http", "base/endpoint", "host/executors/plugin_worker", "host/features", "host/api",
        "host/daemon", "tools/stepctl", "tools/bench", "tools/cmake",
        "plugins/dtm", "plugins/http", "plugins/long_request", "tests",
    ),
    r"boost/dll": ("host/executors/plugin_loader", "tests"),
    r"boost/asio": ("host/executors/plugin_process", "base/http", "tests"),
    r"boost/beast": ("base/http/head.cpp", "base/http/body.cpp"),
    r"re2/": ("base/schema", "base/cel"),
    r"absl/time/": ("base/cel", "host/core/schedule", "host/daemon/bundled_zones.cpp"),
    r"nghttp2/": ("host/features/dtm/grpc", "plugins/dtm"),
    r"protozero/": ("host/features/dtm/grpc", "tools/bench"),
    r"elfutils/|dwarf\.h": ("host/executors/diagnostics",),
    r"gelf\.h|libelf\.h": ("host/executors/diagnostics", "base/linkage"),
    r"archive(_entry)?\.h": ("plugins/archive",),
    r"iconv\.h": ("plugins/files",),
    r"seccomp\.h": ("host/executors/plugin_process",),
    r"spdlog/": ("host/config", "host/daemon", "tests"),
    r"CLI/": ("host/daemon", "tools/stepctl", "tools/bench", "tests"),
    r"toml\+\+": ("host/config", "host/features", "host/daemon", "tests"),
    r"yaml\.h": ("tools/stepctl",),
    r"catch2/": ("tests",),
}

# These are functions of their arguments: nothing in them can wait, look or write.
PURE = tuple(room + "/" for room in (*ENGINE, "host/core/schedule"))
IMPURE = re.compile(
    r"thread|mutex|shared_mutex|condition_variable|atomic|future|semaphore|latch|barrier|stop_token"
    r"|fstream|iostream|cstdio|stdio\.h|filesystem|random|ctime|time\.h|unistd\.h|fcntl\.h|sys/.*"
    r"|pthread\.h|dlfcn\.h|boost/asio.*|boost/process.*|boost/filesystem.*"
)

# Control flow is pure too, except that it is given a reader and can be asked to stop.
FLOW = "host/core/flow/"

# These rooms may include only some parts of the runtime, which start no thread.
OF_RUNTIME = {
    "host/testing/job_simulator": (
        "host/core/runtime/batch.hpp", "host/core/runtime/sent_event.hpp",
        "host/core/runtime/step_caller.hpp"),
    "host/executors/plugin_loader": ("host/core/runtime/step_caller.hpp",),
}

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
    for depth in (3, 2, 1):
        room = "/".join(parts[:depth])
        if room in MAY_INCLUDE and len(parts) > depth:
            return room
    return None


def _within(path, places):
    return any(path == place or path.startswith(place + "/") for place in places)


def _between_layers(path, target, line):
    here, there = (next((layer for layer in LAYERS if _within(each, [layer])), None)
                   for each in (path, target))
    if here is None or there in LAYERS[:LAYERS.index(here) + 1]:
        return None
    return Finding(path, line, "layer", f"{here} includes {target}, which is in no layer below it")


def _between_rooms(path, target, line):
    here, there = room_of(path), room_of(target)
    if upward := _between_layers(path, target, line):
        return upward
    if here is None or here == there or target == STANDALONE:
        return None
    if there == "host/core/runtime" and target not in OF_RUNTIME.get(here, [target]):
        return Finding(path, line, "room", f"{here} includes {target}, which is not in OF_RUNTIME")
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
        if _within(path, ("base", "host")) and room_of(path) is None:
            findings.append(Finding(path, 0, "room", "has no room; add one to MAY_INCLUDE"))
        source = Source(path, read(root, path))
        for match in _INCLUDE.finditer(source.no_comments):
            line = source.line_of(match.start())
            findings += filter(None, _include(root, path, match[1], match[2].strip(), line))
    return findings


PLANTS = (
    # What the others include.
    ("model/id.hpp", "#pragma once\n#include <string>\n", None),
    ("host/core/call/line.hpp", '#include <stepd/plugin.h>\n#include "model/id.hpp"\n', None),
    ("host/core/runtime/host.hpp",
     '#include "host/core/call/line.hpp"\n#include "storage/store.hpp"\n', None),
    ("sdk/include/stepd/plugin.h", "#include <stdint.h>\n", None),
    ("sdk/include/stepd/step.hpp", "#include <stepd/plugin.h>\n", None),
    ("sdk/include/stepd/sqlite_barrier.hpp", "#pragma once\n#include <sqlite3.h>\n", None),
    ("storage/store.hpp", '#include "model/id.hpp"\n', None),
    ("storage/sqlite/store.hpp", '#include <sqlite3.h>\n#include "storage/store.hpp"\n', None),
    ("plugins/bank/ledger.hpp", "#include <sqlite3.h>\n", None),
    ("plugins/bank/bank.cpp",
     '#include <stepd/step.hpp>\n#include "plugins/bank/ledger.hpp"\n', None),
    ("tests/storage/a.cpp",
     '#include "storage/sqlite/store.hpp"\n#include <catch2/catch.hpp>\n', None),
    ("host/daemon/main.cpp",
     '#include "storage/sqlite/store.hpp"\n#include <spdlog/spdlog.h>\n', None),
    ("host/core/engine/engine.hpp", '#include "model/id.hpp"\n', None),
    *((f"host/core/cluster/{number}.cpp", "", None) for number in range(SOURCES_ADVISED)),
    *((f"host/features/access/{number}.cpp", "", None) for number in range(SOURCES_ADVISED + 1)),
    # Not an include.
    ("host/core/engine/text.cpp",
     '// #include "storage/store.hpp"\n/*\n#include <mutex>\n*/\n', None),
    ("tests/sdk/outside/step.cpp", '#include "step.hpp"\n', None),
    # Breaches.
    ("host/features/access", None, "crowded (advice)"),
    ("model/up.cpp", '#include "host/core/engine/engine.hpp"\n', "layer"),
    ("host/core/rules/up.cpp", '#include "host/core/engine/engine.hpp"\n', "room"),
    ("host/core/rules/locks.cpp", "#include <mutex>\n", "pure"),
    ("host/core/flow/threads.cpp", "#include <thread>\n", "pure"),
    ("host/core/flow/up.cpp", '#include "host/core/runtime/host.hpp"\n', "room"),
    ("host/testing/job_simulator/live.cpp",
     '#include "host/core/runtime/host.hpp"\n', "room"),
    ("base/http/job.cpp", '#include "model/id.hpp"\n', "layer"),
    ("host/features/jobs/up.cpp", '#include "host/daemon/main.cpp"\n', "layer"),
    ("host/core/runtime/up.cpp", '#include "host/executors/plugin_loader/up.cpp"\n', "layer"),
    ("host/elsewhere/new.cpp", "", "room"),
    ("storage/engine.hpp", '#include "host/core/engine/engine.hpp"\n', "layer"),
    ("host/core/engine/up.cpp", '#include "storage/store.hpp"\n', "room"),
    ("host/core/engine/out.cpp", "#include <stepd/plugin.h>\n", "room"),
    ("host/core/engine/locks.cpp", "#include <mutex>\n", "pure"),
    ("base/text/file.cpp", "#include <fstream>\n", "pure"),
    ("storage/up.hpp", '#include "host/core/runtime/host.hpp"\n', "layer"),
    ("storage/memory/beside.cpp", '#include "storage/sqlite/store.hpp"\n', "room"),
    ("host/executors/plugin_loader/up.cpp", '#include "host/core/runtime/host.hpp"\n', "room"),
    ("host/core/runtime/backend.cpp", '#include "storage/sqlite/store.hpp"\n', "room"),
    ("sdk/include/stepd/sql.hpp", "#pragma once\n#include <sqlite3.h>\n", "confined"),
    ("sdk/include/stepd/host.hpp", '#  include "model/id.hpp"\n', "layer"),
    ("plugins/demo/demo.cpp", '#include "model/id.hpp"\n', "room"),
    ("plugins/demo/other.cpp", '#include "plugins/bank/ledger.hpp"\n', "room"),
    ("tools/stepctl/main.cpp", '#include "model/id.hpp"\n', "room"),
    ("tools/stepctl/sdk.cpp", "#include <stepd/plugin.h>\n", "room"),
    ("host/daemon/tests.cpp", '#include "tests/storage/a.cpp"\n', "layer"),
    ("base/http/near.cpp", '#include "near.hpp"\n', "quote"),
    ("base/http/up.cpp", '#include "../model/id.hpp"\n', "quote"),
    ("base/http/sql.cpp", "#include <sqlite3.h>\n", "confined"),
    ("host/core/runtime/net.cpp", "#include <Poco/Net/HTTPServer.h>\n", "confined"),
    ("plugins/demo/net.cpp", "#include <Poco/Net/HTTPServer.h>\n", "confined"),
    ("host/core/runtime/dll.cpp", "#include <boost/dll/shared_library.hpp>\n", "confined"),
    ("storage/sqlite/log.cpp", "#include <spdlog/spdlog.h>\n", "confined"),
    ("base/http/test.cpp", "#include <catch2/catch.hpp>\n", "confined"),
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
