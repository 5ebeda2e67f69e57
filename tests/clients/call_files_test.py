#!/usr/bin/env python3
"""`call.files` in the workers and test kits of Python and Node.js."""

import contextlib
import os
import stat
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from applications import NODE_MODULES, PYTHON, TREE, require_node_modules
from case import (Daemon, case, main, require, require_in, shown, step, submit, wait_for,
                  wait_for_state)
from stores import on_postgres

# Each step writes into a private folder. With an argument, the program runs it in the kit.
PROGRAMS = {
    "python": [PYTHON, "-B", "-c", """
import os, sys, tempfile, stepd, stepd.testing
worker = stepd.Worker()
@worker.step("files.python")
def write(call: stepd.Call) -> str:
    os.rename(tempfile.mkdtemp(dir=os.environ.get("OUTSIDE")), call.files / "moved")
    return tempfile.mkstemp(dir=tempfile.mkdtemp(dir=call.files))[1]
if sys.argv[1:]:
    kit = stepd.testing.TaskKit(worker)
    print(kit.files, kit.run(write))
else:
    worker.run()
"""],
    "node": ["node", "-e", f"""
const fs = require("node:fs");
const worker = new (require("{TREE}/sdk/node/lib/worker.js").Worker)();
const write = worker.define("files.node", {{ execute(_, call) {{
  const file = `${{fs.mkdtempSync(`${{call.files}}/`)}}/file`;
  fs.writeFileSync(file, "", {{ mode: 0o600 }});
  return file;
}} }});
if (process.argv[1]) {{
  const kit = new (require("{TREE}/sdk/node/lib/testing.js").TaskKit)(worker);
  kit.run(write).then((file) => console.log(kit.files, file));
}} else worker.run();
"""]}
# Each step is killed inside a private folder, under the package's supervisor.
KILLED = {
    "killed.py": ("""
import os, signal, tempfile, stepd
worker = stepd.Worker()
@worker.step("files.py")
def unpack(call: stepd.Call) -> None:
    tempfile.mkdtemp(dir=call.files)
    os.kill(os.getpid(), signal.SIGKILL)
""", [PYTHON, "-B", "-m", "stepd", "worker", "killed"]),
    "killed.cjs": (f"""
const worker = new (require("{TREE}/sdk/node/lib/worker.js").Worker)();
worker.define("files.cjs", {{ execute(_, call) {{
  require("node:fs").mkdtempSync(`${{call.files}}/`);
  process.kill(process.pid, "SIGKILL");
}} }});
module.exports = worker;
""", ["node", TREE / "sdk/node/bin/stepd-node.js", "worker", "./killed.cjs"])}
ENVIRONMENT = os.environ | {"PYTHONPATH": str(TREE / "sdk/python/src"),
                            "NODE_PATH": str(NODE_MODULES)}


@contextlib.contextmanager
def running(daemon: Daemon, language: str) -> Iterator[str]:
    """Yields the id of a job of the language's step."""
    require_node_modules()
    with subprocess.Popen(PROGRAMS[language],
                          env=ENVIRONMENT | {"STEPD_SERVER": daemon.server,
                                             "OUTSIDE": str(daemon.place)}) as worker:
        try:
            yield submit(daemon, {"tags": {"customer": language},
                                  "steps": [step("it", f"files.{language}")]})
        finally:
            worker.kill()


@case("J20 J22: a worker's files are open to the group and are erased with their job", (),
      f'files = "PLACE"\nfiles_groups = {{default = {os.getegid()}}}')
def _(daemon: Daemon) -> None:
    older = daemon.place / "default/older.csv"
    older.parent.mkdir()
    older.touch(0o600)
    daemon.start()
    require(stat.S_IMODE(older.stat().st_mode) == 0o660, "an existing file stays closed")
    for language in PROGRAMS:
        with running(daemon, language) as job:
            file = Path(wait_for_state(daemon, job, "succeeded")["output"])

        require(file.parents[1] == daemon.place / "default/stepd-jobs" / job, file)
        modes = [stat.S_IMODE(each.stat().st_mode) for each in (file, *file.parents[:4])]
        require(modes == [0o640, 0o770, 0o770, 0o770, 0o770], modes)
        require(language == "node" or "system.posix_acl_access" in os.listxattr(
            file.parents[1] / "moved"), "a moved folder is closed to stepd")
        daemon.stepctl("erase", "--tag", f"customer={language}", "--yes")
        require(not file.parents[1].exists(), "the folder has outlasted the erasure")
    daemon.stop()


@case("J22: what a script has moved in and what a killed step has left are open to the group",
      ("program",), f'files = "PLACE"\nfiles_groups = {{default = {os.getegid()}}}\n'
      '[plugin.program.commands]\n'
      'move.run = ["sh", "-c", "mv $(mktemp -p PLACE) $STEPD_FILES/report"]\n')
def _(daemon: Daemon) -> None:
    daemon.start()
    folders = daemon.place / "default/stepd-jobs"
    job = submit(daemon, ("program.run", {"command": "move", "files": {"$ref": "/job/files"}}))
    wait_for_state(daemon, job, "succeeded")
    report = folders / job / "report"
    require(report.stat().st_mode & stat.S_IRGRP, "the script's file is closed")
    require("system.posix_acl_access" in os.listxattr(report), "the script's file has no list")

    require_node_modules()
    for name, (source, command) in KILLED.items():
        (daemon.place / name).write_text(source, "utf-8")
        with subprocess.Popen(command, cwd=daemon.place, stderr=subprocess.DEVNULL,
                              env=ENVIRONMENT | {"STEPD_SERVER": daemon.server}) as worker:
            try:
                job = submit(daemon, {"steps": [
                    step("it", "files" + Path(name).suffix, retry={"attempts_max": 1})]})
                wait_for_state(daemon, job, "parked")
            finally:
                worker.terminate()
        modes = {stat.S_IMODE(each.stat().st_mode) for each in (folders / job).iterdir()}
        require(modes == {0o770}, (name, modes))
    daemon.stop()


@case("J22: a worker's step needs a files folder only on PostgreSQL, and a kit has its own", ())
def _(daemon: Daemon) -> None:
    daemon.start()
    for language, program in PROGRAMS.items():
        with running(daemon, language) as job:
            if on_postgres():
                error = wait_for("it fails", lambda id=job: shown(daemon, id)["steps"][0]["error"])
                require(error["code"] == "no_files_folder", error)
                require_in("set files at the top", error["message"])
            else:
                written = Path(wait_for_state(daemon, job, "succeeded")["output"])
                require(written.is_relative_to(daemon.state / "files"), written)

        folder, file = map(Path, subprocess.run([*program, "kit"], env=ENVIRONMENT, check=True,
                                                capture_output=True, text=True).stdout.split())
        require(file.parents[1] == folder and not folder.exists(), file)
    daemon.stop()


if __name__ == "__main__":
    sys.exit(main())
