"""Applications follow the guide to testing, and start daemons of their own."""

import shutil
import sys

sys.dont_write_bytecode = True
from applications import NODE_MODULES, TREE, require_node_modules  # noqa: E402
from case import case, main, processes_of, require, require_in  # noqa: E402
from python_projects import Project  # noqa: E402

FAILURES = {
    "python3 -c": """'import stepd.testing; stepd.testing.Daemon("wrokers = 1")'""",
    "node -e": """'require("stepd/testing").startDaemon({ config: "wrokers = 1" })'"""}


@case("pytest and node:test and C++ start a private daemon and say why one does not start",
      ("remote", "sqlite"))
def _(daemon):
    # A program that is not installed has no plugin folder of its own.
    program = daemon.place / "stepd"
    program.write_text(f'#!/bin/sh\nexec {daemon.build}/bin/stepd --plugins {daemon.place}/plugins '
                       '"$@"\n', "utf-8")
    program.chmod(0o700)
    with Project(daemon, STEPD_PROGRAM=str(program), CPLUS_INCLUDE_PATH=str(TREE / "sdk/include"),
                 PYTEST_PLUGINS="stepd.pytest_plugin") as project:
        (project.folder / "node_modules").mkdir()
        (project.folder / "node_modules/stepd").symlink_to(TREE / "sdk/node")
        require_node_modules()
        (project.folder / "node_modules/ws").symlink_to(NODE_MODULES / "ws")

        (project.folder / "build").mkdir()
        shutil.copy(daemon.build / "plugins/demo.so", project.folder / "build")

        project.follow("testing-applications.md", {
            "&& ./greet_test": f"&& STEPD_PROGRAM={daemon.build}/bin/stepd ./greet_test"})

        for command, text in FAILURES.items():
            require_in(["stepd has ended", "wrokers"], project.shell(f"{command} {text} 2>&1", 1))
            require_in("set STEPD_PROGRAM",
                       project.shell(f"STEPD_PROGRAM=absent {command} {text} 2>&1", 1))
    require(not processes_of(f"--plugins {daemon.place}/plugins"), "a daemon is left behind")


if __name__ == "__main__":
    sys.exit(main())
