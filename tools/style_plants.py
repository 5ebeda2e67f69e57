"""What the self-test of check_style.py plants: (path, text, the rule it breaks or None)."""

_PROSE = "# room\n\n" + "What lives here, what never does, where to start reading. " * 2 + "\n"
_HEADER = "#pragma once\n"
_LATER = "TO" + "DO"

# Every room below has its README, but for the two whose lack is planted.
_READMES = tuple(
    (f"{room}/README.md", _PROSE, None)
    for room in ("base", "base/http", "model", "host", "host/core", "host/core/engine",
                 "host/core/runtime",
                 "storage", "storage/sqlite", "plugins", "tests", "tools", "sdk")
)

_LONG_FUNCTION = "int f() {\n" + "  g();\n" * 60 + "}\n"
_LONG_CONSTRUCTOR = "Host::Host(int n) : n_{n}, m_{2} {\n" + "  g();\n" * 60 + "}\n"

_LET_THROUGH = (
    ("host/core/engine/handler.hpp", _HEADER + "class Executor;\nstruct CallData;\n", None),
    ("host/core/engine/job.hpp", _HEADER + "struct Database {};\nstruct Ion;\n", None),
    ("host/core/engine/text.cpp",
     'auto text = "struct Helper; SELECTED catch (...) {}"; // Handler\n', None),
    ("host/core/engine/table.cpp", "const int table[] = {\n" + "  1,\n" * 80 + "};\n", None),
    ("host/core/engine/scope.cpp",
     "namespace a {\nclass B {\n" + "  int f();\n" * 80 + "};\n}\n", None),
    ("host/core/engine/caught.cpp",
     "void f() {\n  try {\n  } catch (...) {\n    stop();\n  }\n}\n", None),
    ("host/core/engine/later.cpp", f"// {_LATER}(#12) when schedules exist\n", None),
    ("host/core/engine/digits.cpp", "int n = 1'000'000; int m = 2'000; class A {};\n", None),
    ("host/core/runtime/system_clock.cpp", "auto t = std::chrono::system_clock::now();\n", None),
    ("sdk/include/stepd/sqlite_barrier.hpp",
     _HEADER + 'inline auto sql = "SELECT output FROM stepd_barrier";\n', None),
    ("storage/sqlite/select.cpp", 'auto sql = "SELECT id FROM jobs";\n', None),
    ("tests/storage/named.cpp", 'TEST_CASE("J3: the same key names one job") {}\n', None),
    ("tests/storage/slow.cpp", 'auto t = "demo.sleep(5)"; context.sleep_ms(5);\n', None),
    ("sdk/include/stepd/testing/clock.hpp",
     _HEADER + "auto t = std::chrono::system_clock::now();\n", None),
)

_BREACHES = (
    ("host/core/engine/a.hpp", _HEADER + "class JobHelper;\n", "name"),
    ("host/core/engine/b.cpp", "enum class MiscKind { none };\n", "name"),
    ("host/core/engine/c.cpp", "struct Foo {\n  struct WorkUtils {};\n};\n", "name"),
    ("host/core/engine/d.cpp", "using CommonCall = int;\n", "name"),
    ("host/core/engine/e.hpp", _HEADER + "class IStore {};\n", "name"),
    ("host/core/engine/f.hpp", _HEADER + "class StoreImpl {};\n", "name"),
    ("host/core/engine/string_utils.cpp", "int n;\n", "file name"),
    ("host/core/engine/common/text.cpp", "int n;\n", "file name"),
    ("host/core/engine/misc.hpp", _HEADER, "file name"),
    ("host/core/engine/g.hpp", "int n;\n", "pragma once"),
    ("host/core/engine/h.cpp", "auto t = std::chrono::system_clock::now();\n", "clock"),
    ("host/core/engine/i.cpp", "auto t = time(nullptr);\n", "clock"),
    ("tests/engine/i.cpp", "auto t = std::chrono::system_clock::now();\n", "clock"),
    ("host/core/engine/j.cpp",
     "void f() {\n  try {\n  } catch (...) {\n    // fine\n  }\n}\n", "swallow"),
    ("host/core/engine/k.cpp",
     "void f() { try { } catch (const std::exception& e) {} }\n", "swallow"),
    ("base/http/l.cpp", 'auto sql = "SELECT id FROM jobs";\n', "sql"),
    ("base/http/m.cpp", 'auto sql = R"(\n  insert into jobs (id)\n)";\n', "sql"),
    ("sdk/include/stepd/asks.hpp", _HEADER + 'inline auto sql = "SELECT id FROM jobs";\n', "sql"),
    ("storage/port.hpp", _HEADER + 'inline auto sql = "DELETE FROM jobs";\n', "sql"),
    ("host/core/engine/n.cpp", _LONG_FUNCTION, "function"),
    ("host/core/engine/o.cpp", "namespace a {\n" + _LONG_CONSTRUCTOR + "}\n", "function"),
    ("host/core/engine/p.cpp", "int n;\n" * 501, "length (advice)"),
    ("host/core/engine/q.cpp", f"// {_LATER}: later\n", "later"),
    ("host/core/engine/r.cpp", "// " + "long " * 20 + "\n", "columns"),
    ("host/core/engine/s.cpp", "int n;", "newline"),
    ("base/http/page/s.js", "// " + "long " * 20 + "\n", "columns"),
    ("tests/storage/t.cpp", "std::this_thread::sleep_for(1ms);\n", "sleep"),
    ("tests/storage/u.cpp", "usleep(5);\n", "sleep"),
    ("tests/storage/v.py", "time.sleep(1)\n", "sleep"),
    ("tests/storage/w.cpp", 'TEST_CASE("one; two") {}\n', "test name"),
    ("tests/storage/x.cpp", 'TEST_CASE("a list [1]", "[tag]") {}\n', "test name"),
    ("storage/memory/store.cpp", "int n;\n", None),
    ("storage/memory/README.md", "# memory\n", "readme"),
    ("plugins/demo/demo.cpp", "int n;\n", None),
    ("plugins/demo/README.md", "", "readme"),
    ("tools/run", f"#!/bin/sh\n# {_LATER}\n", "later"),
)

PLANTS = _READMES + _LET_THROUGH + _BREACHES
