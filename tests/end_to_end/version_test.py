#!/usr/bin/env python3
"""The one version that the programs and the packages report."""

import json
import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

from case import case, main, require, require_in, run_stepd, wait_for

TREE = Path(__file__).resolve().parents[2]
VERSION = re.search(r"set\(STEPD_VERSION (\S+)\)",
                    (TREE / "sdk/cmake/version.cmake").read_text("utf-8"))[1]
NUMBER = VERSION.removesuffix("-dev")
# The project links base/version in the two ways that a program and a unit test do.
PROJECT = """cmake_minimum_required(VERSION 4.4)
include(sdk/cmake/version.cmake)
project(sample CXX)
add_library(stepd_build_options INTERFACE)
include_directories(.)
add_subdirectory(base/version)
add_library(library library.cpp)
target_link_libraries(library PRIVATE stepd_version)
add_executable(program main.cpp)
target_link_libraries(program PRIVATE stepd_commit_version library)
add_executable(unit_test main.cpp)
target_link_libraries(unit_test PRIVATE library)
"""
LIBRARY = """#include <cstdio>
#include "base/version/version.hpp"
void print() { std::puts(stepd::program_version().c_str()); }
"""


def run(*command, **environment):
    ended = subprocess.run(command, capture_output=True, text=True, check=False,
                           env=os.environ | environment)
    require(ended.returncode == 0, f"{command}: {ended.stdout}{ended.stderr}")
    return ended.stdout.strip()


def require_ascending(*debian_versions):
    for earlier, later in zip(debian_versions, debian_versions[1:]):
        run("dpkg", "--compare-versions", earlier, "lt", later)


def sdk_package(daemon):
    run("cpack", "--config", daemon.build / "CPackConfig.cmake", "-D", "CPACK_COMPONENTS_ALL=sdk",
        "-B", daemon.place / "packages")
    return next((daemon.place / "packages").glob("*.deb"))


@case("the programs and the packages report one version")
def _(daemon):
    version = run_stepd(daemon, "--version").stdout.strip().removeprefix("stepd ")
    daemon.start()

    base, _, commit = version.partition("+")
    require(base == VERSION and len(commit) == 8 * (TREE / ".git").exists(), version)
    reported = [daemon.stepctl("--version").stdout.strip().removeprefix("stepctl "),
                daemon.get("/v1/status")["version"],
                daemon.get("/v1/openapi.json")["info"]["version"],
                *(host["version"] for host in daemon.get("/v1/hosts")["hosts"])]
    require(set(reported) == {version}, f"{reported} are not {version}")
    require_in(f'stepd_build_info{{version="{version}"}} 1', daemon.ask("GET", "/metrics")[1])
    wait_for("the start is logged", lambda: " listening " in daemon.log.read_text("utf-8"))
    require_in(f"version={version}", daemon.log.read_text("utf-8"))

    python = tomllib.loads((TREE / "sdk/python/pyproject.toml").read_text("utf-8"))["project"]
    require(python["version"] == VERSION.replace("-dev", ".dev0"), python)
    node = json.loads((TREE / "sdk/node/package.json").read_text("utf-8"))
    require(node["version"] == VERSION, node)
    port = json.loads((TREE / "sdk/vcpkg/stepd/vcpkg.json").read_text("utf-8"))
    require(port["version-semver"] == VERSION, port)
    debian = run("dpkg-deb", "--field", sdk_package(daemon), "Version")
    require(re.sub(r"\+\d{14}\.", "+", debian) == version.replace("-", "~"), debian)


@case("find_package accepts the SDK for every earlier version and for no later one", ())
def _(daemon):
    run("dpkg-deb", "--extract", sdk_package(daemon), daemon.place / "root")
    requests = {"": 1, "0.1": 1, "0.1.0": 1, "0.1...<0.2": 1, "0.1...<2": 1,
                "1.0": 1, NUMBER: int(NUMBER == VERSION), "99": 0}
    (daemon.place / "CMakeLists.txt").write_text("".join([
        "cmake_minimum_required(VERSION 4.4)\nproject(user NONE)\n",
        *(f'find_package(stepd {request} QUIET)\nmessage(STATUS "[{request}] ${{stepd_FOUND}}")\n'
          for request in requests)]), "utf-8")

    output = run("cmake", "-S", daemon.place, "-B", daemon.place / "build", "-G", "Ninja",
                 f"-DCMAKE_PREFIX_PATH={daemon.place}/root/usr",
                 "-DCMAKE_FIND_USE_CMAKE_SYSTEM_PATH=OFF",
                 "-DCMAKE_FIND_USE_SYSTEM_ENVIRONMENT_PATH=OFF",
                 f"-DCMAKE_MAKE_PROGRAM={shutil.which('ninja')}")

    require_in([f"[{request}] {found}" for request, found in requests.items()], output)


def commit_at(tree, date):
    run("git", "-C", tree, "-c", "user.name=test", "-c", "user.email=test@localhost", "commit",
        "--allow-empty", "--message", "next", GIT_COMMITTER_DATE=date)
    return run("git", "-C", tree, "rev-parse", "HEAD")[:8]


def rebuild(build):
    """Returns the program's version, the packages' version, and the files that were built."""
    built = re.findall(r"(?:Building|Linking) .*[ /](\S+)$", run("ninja", "-C", build), re.M)
    packages = (build / "base/version/package_version.cmake").read_text("utf-8")
    return run(build / "program"), re.search(r'VERSION "(.*)"', packages)[1], built


@case("a new commit changes the version and rebuilds nothing but the programs", ())
def _(daemon):
    clone, build = daemon.place / "clone", daemon.place / "build"
    for folder in ("sdk/cmake", "base/version"):
        shutil.copytree(TREE / folder, clone / folder)
    for name, text in (("CMakeLists.txt", PROJECT), ("library.cpp", LIBRARY),
                       ("main.cpp", "void print();\nint main() { print(); }\n")):
        (clone / name).write_text(text, "utf-8")
    run("git", "init", clone)
    run("git", "-C", clone, "add", ".")
    first = commit_at(clone, "2030-01-01T12:00:00+09:00")
    worktree = clone / "worktree"
    run("git", "-C", clone, "worktree", "add", worktree)
    run("cmake", "-S", worktree, "-B", build, "-G", "Ninja")
    version, first_package, _ = rebuild(build)
    require(version == f"{VERSION}+{first}", version)
    require(not rebuild(build)[2], "it rebuilds without a change")

    second = commit_at(worktree, "2030-01-01T11:00:00+00:00")
    version, second_package, built = rebuild(build)

    require(version == f"{VERSION}+{second}", version)
    require(built == ["commit_version.cpp.o", "program"], built)
    require(run(build / "unit_test") == VERSION, "the unit test has a commit")
    require_ascending("0.1.0", "1.0.0+20261231000000.4543852f", first_package, second_package)
    if NUMBER != VERSION:
        require_ascending(second_package, NUMBER)

    # The tree is now an archive that lies inside another repository.
    (worktree / ".git").unlink()
    require(rebuild(build)[:2] == (VERSION, VERSION.replace("-", "~")), "an archive has a commit")


if __name__ == "__main__":
    sys.exit(main())
