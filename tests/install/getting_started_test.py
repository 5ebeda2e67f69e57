#!/usr/bin/env python3
"""Follows Getting started in the virtual environment that the quickstart makes of its build."""

import os
import re
import shutil
import subprocess
import sys
import urllib.request

from installed import TREE, run
from case import case, main, processes_of, require, require_in, wait_for
from readme_test import blocks, commands, page, require_output, section

FILES = {"Run a workflow": {"python": "shop.py"}, "Run a job": {"json": "first.json"},
         "Roll back a job": {"json": "rollback.json"},
         "Write a plugin": {"cpp": "trip.cpp", "cmake": "CMakeLists.txt"}}


@case("Getting started needs only the environment of the quickstart", ())
def _(daemon):
    def start(lines, output):
        # The user has only the system's programs, and no variable that leads to this tree.
        return subprocess.Popen(
            ["bash", "-ec", "\n".join([activate, "cd shop", *lines])], cwd=daemon.place, text=True,
            env={"PATH": os.pathsep.join([*toolchain, os.defpath]), "HOME": str(daemon.place),
                 "PYTHONDONTWRITEBYTECODE": "1", "STEPD_SERVER": "unix:.stepd/stepd.sock"},
            stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT)

    def shell(*lines, status=0):
        process = start(lines, subprocess.PIPE)
        printed = process.communicate()[0]
        require(process.returncode == status, f"{lines}: {printed}")
        return printed

    toolchain = [os.path.dirname(shutil.which(name)) for name in ("c++", "cmake")]
    text, folder, log = page("docs/start.md"), daemon.place / "shop", daemon.place / "dev.log"
    quickstart, activate = commands(section(text, "Install"))
    venv = re.search(r"make_venv \S+ (\S+)", page(quickstart))[1]
    run(TREE / "tools/make_venv", daemon.build, daemon.place / venv, umask=0o002)
    folder.mkdir()
    for title, files in FILES.items():
        for language, name in files.items():
            (folder / name).write_text(blocks(section(text, title), language)[0], "utf-8")
    dev, submit = commands(section(text, "Run a workflow"))

    with log.open("w") as output, start([f"exec {dev}"], output) as process:
        try:
            wait_for("the worker is there", lambda: "Run shop.order" in log.read_text("utf-8"))
            require_in("compensated", shell(submit, status=1))
            link = re.search(r"Dashboard: +(\S+)", log.read_text("utf-8"))[1]
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(link) as shown:
                require(b"<html" in shown.read(), "the dashboard is not served")
            for part in (section(text, title) for title in ("Run a job", "Roll back a job")):
                require_output(part, shell(*commands(part)))
            shell(*re.findall(r"`((?:stepctl step|cp) .*?)`", text))
            require_in("booked flight", shell(*commands(section(text, "Write a plugin"))))
        finally:
            process.terminate()
    wait_for("the private daemon has ended", lambda: not processes_of(f"{folder}/.stepd"))


if __name__ == "__main__":
    sys.exit(main())
