#!/usr/bin/env python3
"""A plugin finds the same program, files and environment in development and in the daemon."""

import json
import os
import resource
import sys
from pathlib import Path
from unittest import mock

from case import Daemon, Skip, case, main, require, require_in, step, submit, wait_for
from deployed_plugin import SOURCE, TREE, compile_library, require_number
from private_daemon import dev

HEADERS = "".join(f"#include <{name}.h>\n" for name in ("dlfcn", "stdio", "stdlib", "string"))


def build(daemon: Daemon, body: str, *flags: object) -> Path:
    """Builds a plugin whose step returns what the C statements return."""
    return compile_library(
        daemon.place / "out/tiny.so", f"{HEADERS}{SOURCE}int vendor(void) {{ {body} }}",
        f"-I{TREE}", f"-I{TREE}/sdk/include", '-DID="tiny"', '-DVERSION="1.0.0"',
        "-DNUMBER=vendor()", "-Wl,--no-as-needed,-rpath,$ORIGIN/tiny.libs", *flags)


def require_everywhere(daemon: Daemon, file: Path, number: int) -> None:
    tried = daemon.stepctl("-q", "step", "run", file, "tiny.work").stdout
    require(json.loads(tried) == {"number": number}, f"step run returned {tried}")
    daemon.start()
    daemon.stepctl("plugin", "deploy", file)
    require_number(daemon, number)


@case("A7: a plugin has the same program and device variables under step run", plugins=())
def _(daemon: Daemon) -> None:
    file = build(daemon, """char program[999] = "";
        readlink("/proc/self/exe", program, 998);
        return strstr(program, "/stepd-plugin") ? atoi(getenv("CUDA_VISIBLE_DEVICES")) : 0;""")
    with mock.patch.dict(os.environ, CUDA_VISIBLE_DEVICES="3"):
        require_everywhere(daemon, file, 3)


@case("A7: a plugin has a whole stack if the limit is off and room for static TLS", plugins=())
def _(daemon: Daemon) -> None:
    limit = resource.getrlimit(resource.RLIMIT_STACK)
    if limit[1] != resource.RLIM_INFINITY:
        raise Skip("the stack has a hard limit")
    file = build(daemon, """static __thread volatile char cache[3000];
        volatile char work[4 << 20];
        for (int at = sizeof work - 1; at >= 0; at -= 999) work[at] = 1;
        return ++cache[0];""", "-ftls-model=initial-exec")
    resource.setrlimit(resource.RLIMIT_STACK, (limit[1], limit[1]))
    try:
        require_everywhere(daemon, file, 1)
    finally:
        resource.setrlimit(resource.RLIMIT_STACK, limit)


@case("X80: everything in NAME.libs belongs to the build", plugins=())
def _(daemon: Daemon) -> None:
    folder = daemon.place / "out/tiny.libs"
    compile_library(folder / "libcore.so", "int core(void) { return 40; }")
    # Like a Python extension, the back end does not link the library that it uses.
    compile_library(folder / "cpu/libfast.so", "int core(void); int fast(void) { return core(); }")
    (folder / "weights").write_text("2", "utf-8")
    file = build(daemon, """Dl_info self; char path[999];
        dladdr(bug, &self);
        char* name = strrchr(strcpy(path, self.dli_fname), '/');
        strcpy(name, "/tiny.libs/cpu/libfast.so");
        int (*fast)(void) = dlsym(dlopen(path, RTLD_NOW), "fast");
        strcpy(name, "/tiny.libs/weights");
        return fast() + fgetc(fopen(path, "r")) - '0';""", "-D_GNU_SOURCE", f"-L{folder}", "-lcore")
    require_everywhere(daemon, file, 42)

    ((daemon.place / "plugins/tiny.so").resolve().parent / "tiny.libs/cpu/added").touch()
    wait_for("a new file joins the build",
             lambda: "cpu/added" in daemon.stepctl("plugin", "show", "tiny").stdout)
    (folder / "weights").write_text("3", "utf-8")
    require_in("tiny.libs/weights is new or has changed",
               daemon.stepctl("plugin", "deploy", file, check=False).stderr)


@case("A7: an escaped exception has its file and line", plugins=())
def _(daemon: Daemon) -> None:
    source = daemon.place / "rates.cpp"
    source.write_text("""#include <vector>
        extern "C" int rate() {
          try { throw 1; } catch (int) {}
          return std::vector<int>().at(7);
        }""", "utf-8")
    file = build(daemon, "int rate(void); return rate();", "-g", source, "-lstdc++")
    place = f"rate at {source}:4"
    tried = daemon.stepctl("step", "run", file, "tiny.work", check=False)
    require_in(place, tried.stdout + tried.stderr)
    daemon.start()
    daemon.stepctl("plugin", "deploy", file)

    job = submit(daemon, {"steps": [step("it", "tiny.work", retry={"initial": "1m"})]})

    wait_for("the log has the place", lambda: place in daemon.stepctl("job", "logs", job).stdout)
    wait_for("the job has the place", lambda: place in daemon.stepctl("job", "show", job).stdout)


@case("dev shows what a plugin and its programs print", plugins=())
def _(daemon: Daemon) -> None:
    build(daemon, 'puts("from the call"); return system("echo from a program >&2");')
    with dev(daemon, "stepctl dev --plugin out/tiny.so") as (_, printed):
        printed("stepd is running")
        require_number(daemon, 0)
        printed("from the call")
        printed("from a program")


if __name__ == "__main__":
    sys.exit(main())
