#!/usr/bin/env python3
"""The portable archive and the wheels on this machine. bare_system_test.py tries an empty one."""

import platform
import re
import shutil
import sys
from pathlib import Path

from installed import (
    PYTHON, RUNTIME, TREE, Installed, require_offset, require_own_runtime, require_working, run,
)
from case import case, children_of, main, require, require_in

# libsasl2 loads whatever optional modules the machine has, and one of those needs libdb.
OF_THE_SYSTEM = re.compile(r"/(ld-linux|gconv/|sasl2/|libdb-|libnss_"
                           r"|lib(c|m|dl|rt|pthread|resolv)\.so)")


def files_below(folder):
    return {file.relative_to(folder) for file in folder.rglob("*") if file.is_file()}


def require_own_libraries(daemon, prefix):
    """This machine has all the libraries too, so look at which copies the processes have loaded."""
    require_own_runtime(daemon, prefix)
    require_in([f"{name} => {prefix}/bin/../lib/stepd/libraries/{name}" for name in RUNTIME],
               run("ldd", prefix / "bin/stepctl"))
    processes = [daemon.process_id(), *children_of(daemon.process_id())]
    maps = "".join(Path(f"/proc/{process}/maps").read_text("utf-8") for process in processes)
    require_in([f"{prefix}/lib/stepd/libraries/{name}.so"
                for name in ("libpq", "libgrpc", "libicudata")], maps)
    foreign = {file for file in re.findall(r"(?m) (/.*\.so[.\d]*)$", maps)
               if not file.startswith((str(prefix), str(daemon.state)))
               and not OF_THE_SYSTEM.search(file)}
    require(not foreign, f"these are not from {prefix}: {foreign}")


def require_licences(prefix):
    licences = prefix / "share/doc/stepd/licenses"
    notice = (licences / "README").read_text("utf-8")
    listed = dict(re.findall(r"(?m)^([a-z]\S+) (\S+=\S+)", notice))
    require(" openssl=3." in notice and {"tzdata", "libre2-dev"} < set(listed), listed)
    require_in([*RUNTIME, "GCC RUNTIME LIBRARY EXCEPTION"],
               (licences / "gcc/copyright").read_text("utf-8"))
    require_in("Version 3", (licences / "gcc/GPL-3").read_text("utf-8"))
    for package in listed:
        text = (licences / package / "copyright").read_text("utf-8", "replace")
        for name in re.findall(r"common-licenses/((?:L?GPL|Apache|MPL)-\d(?:\.\d)?)\b", text):
            require((licences / "common-licenses" / name).is_file(), f"{package} cites {name}")


def require_bundled_zones(place, prefix):
    """The system has one zone, with another offset than the bundled copy."""
    zones = place / "zones"
    zones.mkdir()
    shutil.copy("/usr/share/zoneinfo/Etc/GMT-1", zones / "Japan")
    with Installed(place / "zoned", ["env", f"TZDIR={zones}", prefix / "bin/stepd"],
                   [prefix / "bin/stepctl"]) as daemon:
        require_offset(daemon, "Japan", "+01:00")
        require_offset(daemon, "US/Eastern", "-04:00")


def try_archive(place, build, archive):
    run("tar", "-xf", archive, "-C", place)
    first = (place / archive.name.removesuffix(".tar.gz")).rename(place / "a folder")
    require_licences(first)
    require_bundled_zones(place, first)
    with Installed(place / "moved", [first / "bin/stepd"], [first / "bin/stepctl"]) as daemon:
        require_own_libraries(daemon, first)

    # The state folder of the first place goes on at the second, which is reached through links.
    second = first.rename(place / "another: folder")
    for name in ("stepd", "stepctl"):
        (place / name).symlink_to(second / "bin" / name)
    with Installed(place / "moved", [place / "stepd"], [place / "stepctl"]) as daemon:
        require_own_libraries(daemon, second)
        require_working(daemon, build)
    require_in("succeeded", run(place / "stepctl", "step", "run",
                                second / "lib/stepd/examples/demo.so", "demo.noop"))
    return second


def try_wheels(place, build, wheels, unpacked):
    venv = place / "a venv"
    run(PYTHON, "-m", "venv", "--without-pip", venv)
    pip = [PYTHON, "-m", "pip", "--isolated", "--python", venv / "bin/python"]
    before = files_below(venv)

    run(*pip, "install", "--no-index", "--no-compile", *wheels)

    require(files_below(unpacked) <= files_below(venv), "the wheel lacks files of the archive")
    with Installed(place / "pip", [venv / "bin/stepd"], [venv / "bin/stepctl"]) as daemon:
        require(daemon.daemon_process() == daemon.process_id(), "a launcher is in between")
        require_own_libraries(daemon, venv)
        require_working(daemon, build)
        run(venv / "bin/python", "-IBc", f"import stepd; stepd.Client({daemon.server!r}).close()")
    require(daemon.exit_code() == 0, "SIGTERM did not end it in order")
    run(*pip, "uninstall", "--yes", "stepd", "stepd-server")
    require(files_below(venv) == before, f"{files_below(venv) - before} remain")


def try_node_package(place, package):
    project = place / "node"
    run("npm", "install", "--offline", "--no-audit", "--no-update-notifier", "--cache",
        place / "npm", "--prefix", project, package)
    run("diff", "-r", TREE / "sdk/node", project / "node_modules/stepd")
    run(project / "node_modules/.bin/stepd-node", "--help")


@case("the archive and the wheel run from any folder on their own libraries", ())
def _(daemon):
    made = daemon.place / "made"
    run(PYTHON, "-B", TREE / "tools/portable/make.py", daemon.build, made, "--compression", "0",
        umask=0)
    archive, = made.glob("stepd-*-linux-*.tar.gz")
    glibc = "2_35" if platform.libc_ver() == ("glibc", "2.36") else "*"
    server, = made.glob(f"stepd_server-*-py3-none-manylinux_{glibc}_*.whl")
    library, = made.glob("stepd-*-py3-none-any.whl")

    unpacked = try_archive(daemon.place, daemon.build, archive)
    try_wheels(daemon.place, daemon.build, [server, library], unpacked)
    try_node_package(daemon.place, *made.glob("stepd-*.tgz"))
    run("diff", "-r", TREE / "sdk/go", made / "go/stepd")


if __name__ == "__main__":
    sys.exit(main())
