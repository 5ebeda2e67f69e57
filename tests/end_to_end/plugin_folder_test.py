#!/usr/bin/env python3
"""Files that appear in the plugins folder of a running daemon."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from case import (
    case, main, require, require_in, step, submit, wait_for, wait_for_state, wait_for_step,
)
from daemon import Daemon


def plugins_by_file(daemon):
    listed = daemon.get("/v1/plugins")["plugins"]
    return {plugin["file"].rsplit("/", 1)[-1]: plugin for plugin in listed}


@case("J8: a job whose step type is missing goes on when the plugin is copied in", plugins=())
def _(daemon):
    daemon.start()
    job = submit(daemon, ("demo.greet", {"name": "Ada"}))
    waiting = wait_for_state(daemon, job, "waiting")
    require(waiting["steps"][0]["attempts"] == 0, "waiting for a plugin was charged")
    require_in(["demo.greet"], daemon.stepctl("job", "why", job).stdout)
    require_in(["no plugin is loaded", str(daemon.place / "plugins")],
               daemon.log.read_text(encoding="utf-8"))

    shutil.copy(daemon.build / "plugins/demo.so", daemon.place / "plugins/demo.so")

    done = wait_for_state(daemon, job, "succeeded")
    require(done["output"] == {"text": "hello Ada"}, f"its output is {done['output']}")
    require(done["steps"][0]["attempts"] == 1, f"it took {done['steps'][0]['attempts']} attempts")


@case("J8: a job waits for its step type also where its deadline is near")
def _(daemon):
    daemon.start()

    def is_seen_waiting():
        job = submit(daemon, {"name": "near", "deadline": "4s", "steps": [
            step("first", "demo.noop"), step("missing", "no.such")]})
        wait_for_state(daemon, job, "waiting", "failed")
        printed = daemon.stepctl("-q", "job", "show", job, check=False).stdout
        require_in("deadline", wait_for_state(daemon, job, "failed")["reason"])
        return "waiting" in printed

    # A stall may outlast the deadline; then the round shows nothing.
    require(any(is_seen_waiting() for _ in range(3)), "the job is never shown as waiting")


def library_without_steps():
    """The C library's file, as this process has it loaded."""
    lines = Path("/proc/self/maps").read_text(encoding="utf-8").splitlines()
    return next(line.split()[-1] for line in lines if "/libc.so" in line)


@case("a file that is no plugin is refused by name and the rest runs")
def _(daemon):
    whole = (daemon.build / "plugins/demo.so").read_bytes()
    (daemon.place / "plugins/early.so").write_text("not a library\n", encoding="utf-8")
    daemon.start()
    (daemon.place / "plugins/text.so").write_text("echo not a library\n", encoding="utf-8")
    (daemon.place / "plugins/half.so").write_bytes(whole[:len(whole) // 2])
    (daemon.place / "plugins/empty.so").touch()
    shutil.copy(library_without_steps(), daemon.place / "plugins/library.so")
    os.mkfifo(daemon.place / "plugins/pipe.so")
    (daemon.place / "plugins/folder.so").mkdir()
    shutil.copy(daemon.place / "plugins/demo.so", daemon.place / "plugins/twin.so")
    bad = {f"{name}.so" for name in (
        "early", "text", "half", "empty", "pipe", "folder", "twin")}

    wait_for("all files are listed", lambda: bad <= set(plugins_by_file(daemon)))

    printed = json.loads(daemon.stepctl("plugin", "list", "--output", "json").stdout)
    listed = {Path(plugin["file"]).name: plugin for plugin in printed["plugins"]}
    for name in bad:
        require(listed[name]["refused"], f"{name} is listed and not refused: {listed[name]}")
    require(not listed["demo.so"]["refused"], f"demo.so is refused: {listed['demo.so']}")
    require("library.so" not in listed, "a library is listed as a plugin")
    table = daemon.stepctl("plugin", "list").stdout
    for name in bad:
        line = next(line for line in table.splitlines() if name in line)
        require_in("refused", line)
    require_in(f"{len(bad)} plugin files (see: stepctl plugin list)",
               daemon.stepctl("status").stdout)
    wait_for_state(daemon, submit(daemon, ("demo.noop",)), "succeeded")


def copy_small_plugin(daemon, name):
    """The file appears whole, so that it is never refused for being cut short."""
    copy = shutil.copy(daemon.build / f"tests/plugin/modules/{name}.so", daemon.place)
    os.rename(copy, daemon.place / f"plugins/{name}.so")


@case("a step type stays with the plugin that has it over a restart", plugins=())
def _(daemon):
    copy_small_plugin(daemon, "good")
    daemon.start()
    shutil.copy(daemon.build / "tests/plugin/modules/same_type.so", daemon.place / "plugins/a.so")
    wait_for("the other one is refused",
             lambda: plugins_by_file(daemon).get("a.so", {}).get("refused"))

    for end in (daemon.kill, daemon.stop):
        end()
        daemon.start()
        listed = plugins_by_file(daemon)
        require(listed["good.so"]["state"] == "loaded", f"it is {listed['good.so']}")
        require_in(["good.echo", "test.good"], listed["a.so"]["refused"])


@case("a folder that takes the place of the plugins folder is taken up", plugins=())
def _(daemon):
    folder = daemon.place / "plugins"
    folder.rmdir()
    daemon.start()
    require_in(f"{folder} does not exist", daemon.log.read_text(encoding="utf-8"))

    for number, plugin in enumerate(("demo", "factor", "hash")):
        release = daemon.place / f"release{number}"
        release.mkdir()
        shutil.copy(daemon.build / f"plugins/{plugin}.so", release)
        (daemon.place / "link").symlink_to(release.name)
        (daemon.place / "link").rename(folder)
        wait_for(f"{plugin} alone is loaded", lambda expected=plugin: [
            file for file, each in plugins_by_file(daemon).items() if each["state"] == "loaded"
        ] == [f"{expected}.so"])


@case("a plugins folder that is not there is told of and not made")
def _(daemon):
    misspelt = daemon.place / "plguins"
    daemon.command += ["--plugins", str(misspelt)]

    daemon.start()

    require_in(f"{misspelt} does not exist", daemon.log.read_text(encoding="utf-8"))
    require(not misspelt.exists(), "it has been made")
    wait_for_state(daemon, submit(daemon, ("demo.noop",)), "succeeded")


@case("a plugin that ends its process when it is started is refused and the daemon goes on")
def _(daemon):
    daemon.start()
    copy_small_plugin(daemon, "aborting_init")
    refused = wait_for("it is refused", lambda: plugins_by_file(daemon).get(
        "aborting_init.so", {}).get("refused"))
    require_in(["does not start: its process crashed: signal 6"], refused)
    wait_for_state(daemon, submit(daemon, ("demo.greet", {"name": "Ada"})), "succeeded")
    require(daemon.stop() == 0, "the daemon did not end in order")


@case("A7: a plugin that ends the daemon when it is started does it once",
      config='in_process = ["test.aborting_init"]')
def _(daemon):
    daemon.start()
    copy_small_plugin(daemon, "aborting_init")
    require(daemon.ended(within=60), "the daemon outlived an abort in an init")

    for _ in range(2):
        daemon.start()
        refused = plugins_by_file(daemon)["aborting_init.so"]["refused"]
        require_in(["does not start: its process crashed: signal 6"], refused)
        done = wait_for_state(daemon, submit(daemon, ("demo.greet", {"name": "Ada"})), "succeeded")
        require(done["output"] == {"text": "hello Ada"}, f"its output is {done['output']}")
        require(daemon.stop() == 0, "the daemon did not end in order")


def end_once(daemon, plugin, step_type):
    """From then on it has a process of its own; the only call under way was another plugin's."""
    daemon.start()
    busy = submit(daemon, ("demo.sleep", {"milliseconds": 600_000}))
    wait_for_step(daemon, busy, "it", "running")
    copy_small_plugin(daemon, plugin)
    require(daemon.ended(within=60), "the daemon has not ended")

    daemon.start()

    moved_out = ["has ended stepd", "runs in a process of its own", "put a corrected build here"]
    for command in (["plugin", "list"], ["status"]):
        require_in(moved_out, daemon.stepctl(*command).stdout)
    wait_for_state(daemon, submit(daemon, (step_type,)), "succeeded")
    outcomes = [entry["outcome"] for entry in daemon.journal(busy) if entry["type"] == "call_ended"]
    require(outcomes == ["lost"], f"the calls of another plugin ended {outcomes}")


@case("A7: a plugin that ends the daemon only where it is loaded for good does it once",
      config='in_process = ["test.loading"]')
def _(daemon):
    end_once(daemon, "ends_stepd_on_load", "loading.work")


@case("A7: a plugin whose own thread ends the daemon outside of any call does it once",
      config='in_process = ["test.bad_init"]')
def _(daemon):
    end_once(daemon, "ends_stepd_by_thread", "init.nothing")


@case("a plugin whose init hangs is refused and the daemon works and ends")
def _(daemon):
    copy_small_plugin(daemon, "hanging_init")
    daemon.start()

    require_in(["does not start within 10000 ms"],
               plugins_by_file(daemon)["hanging_init.so"]["refused"])
    wait_for_state(daemon, submit(daemon, ("demo.greet", {"name": "Ada"})), "succeeded")
    require(daemon.stop() == 0, "the daemon did not end in order")


@case("the example plugins are in a package of their own", plugins=())
def _(daemon):
    def plugins_of(component):
        prefix = daemon.place / component
        subprocess.run(["cmake", "--install", daemon.build, "--component", component,
                        "--prefix", prefix], check=True, capture_output=True)
        return {file.stem for file in prefix.glob("lib/stepd/plugins/*.so")}

    require(plugins_of("examples") == {"demo", "hash", "orders"}, "the examples differ")
    require(plugins_of("stepd") & {"demo", "hash", "orders", "http"} == {"http"},
            "stepd has an example")


@case("an installed stepd finds the plugins that were installed with it", plugins=())
def _(daemon):
    prefix = daemon.place / "installed"
    subprocess.run(["cmake", "--install", daemon.build, "--prefix", prefix], check=True,
                   capture_output=True)
    pages = prefix / "share/doc/stepd"
    for page in ("README.md", "docs/start.md", "docs/reference/steps/bank.md"):
        require((pages / page).is_file(), f"{page} is not installed")
    for page in (prefix / "share/doc").rglob("*.md"):
        for link in re.findall(r"\]\(([^)#:\s]+)(?:#[^)]*)?\)", page.read_text(encoding="utf-8")):
            require((page.parent / link).exists(), f"{page} links to {link}, which is not there")
    sample = (pages / "examples/stepd.toml").read_text(encoding="utf-8")
    require("#call_slots = 64" in sample and all(line.startswith("#") for line in
                                                 sample.splitlines()), f"the sample is {sample}")
    installed = Daemon(prefix, daemon.place)
    installed.command = [str(prefix / "bin/stepd"), "--state-dir", str(installed.state),
                         *daemon.store_flags]
    installed.start()
    try:
        files = {Path(plugin["file"]) for plugin in installed.get("/v1/plugins")["plugins"]}
        require(files == set((prefix / "lib/stepd/plugins").glob("*.so")) != set(),
                f"it found {files}")
        require(wait_for_state(
            installed, submit(installed, ("demo.greet", {"name": "Ada"})), "succeeded"), "")
    finally:
        installed.stop()


if __name__ == "__main__":
    sys.exit(main())
