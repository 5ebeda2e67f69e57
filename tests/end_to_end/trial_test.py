#!/usr/bin/env python3
"""Steps that are crashed everywhere, and work on a plugin's file that is ended or debugged."""

import json
import os
import pty
import select
import shutil
import signal
import subprocess
import sys

from case import Skip, case, lives, main, require, require_in, require_in_time, wait_for

MODULES = "tests/workshop/modules"
GREET = ("plugins/demo.so", "demo.greet", "--args", '{"name": "Ada"}')
SLOW = (f"{MODULES}/bad_conduct.so", "bad.cancel")


def environment(place):
    """What is left behind would lie in the place."""
    (place / "tmp").mkdir()
    return os.environ | {"TMPDIR": str(place / "tmp"), "HOME": str(place)}


def left_by(daemon):
    return os.listdir(daemon.place / "tmp")


def checked(daemon, file, check):
    """What one check found."""
    told = subprocess.run([daemon.build / "bin/stepctl", "--output", "json", "plugin", "validate",
                           daemon.build / file, "--reproduce", f"{check}:7"],
                          capture_output=True, text=True, check=False)
    require(told.stdout, told.stderr)
    return json.loads(told.stdout)["checks"][0]


@case("a compensation that lets exceptions out is a fault and not an attempt", plugins=())
def _(daemon):
    for check in ("compensate_twice", "compensate_without_execute"):
        found = checked(daemon, f"{MODULES}/bad_conduct.so", f"bad.throwing/{check}")
        require(found["verdict"] == "failed", found)
        require_in("bad optional access", found["says"])


@case("a call and a compensation are crashed at every host function that they call", plugins=())
def _(daemon):
    for check in ("bad.crash/crash", "bad.compensate_crash/compensate_crash"):
        found = checked(daemon, f"{MODULES}/bad_conduct.so", check)
        require(found["verdict"] == "failed", found)
        require_in("after a crash right", found["says"])
    found = checked(daemon, "plugins/demo.so", "demo.undoable/compensate_crash")
    require_in("before and after each host function of a compensation (5)", found["says"])


@case("a signal that ends the work on a plugin's file leaves no copy of it", plugins=())
def _(daemon):
    variables = environment(daemon.place)
    demo = daemon.build / "plugins/demo.so"
    for words, number in ((("plugin", "validate", demo), signal.SIGINT),
                          (("step", "bench", demo, "demo.noop", "--seconds", "60"),
                           signal.SIGTERM)):
        with subprocess.Popen([daemon.build / "bin/stepctl", *words], env=variables,
                              stdout=subprocess.DEVNULL) as process:
            wait_for("the file is copied", lambda: left_by(daemon))
            process.send_signal(number)
            require(process.wait(timeout=30) == -number, f"it ended with {process.returncode}")
        require(not left_by(daemon), f"{words} left {left_by(daemon)}")


def debugged(daemon, file, *words):
    """stepctl on a terminal of its own, once gdb asks what to do: its process, the terminal, and
    the process with the plugin."""
    if not shutil.which("gdb"):
        raise Skip("there is no gdb")
    command = [str(daemon.build / "bin/stepctl"), "step", "run", str(daemon.build / file), *words,
               "--debug"]
    variables = environment(daemon.place)
    process, terminal = pty.fork()
    if process == 0:
        os.execve(command[0], command, variables)
    told = read_until(terminal, "(gdb) ")
    return process, terminal, int(told.partition("attaches to process ")[2].partition(":")[0])


def read_until(terminal, words):
    """All that is said up to these words, or to the end."""
    text = b""
    while words.encode() not in text:
        require_in_time(select.select([terminal], [], [], 60)[0], f"it says nothing after: {text}")
        try:
            text += os.read(terminal, 4096)
        except OSError:
            break
    return text.decode()


@case("gdb ends with the step that it was started for", plugins=())
def _(daemon):
    process, terminal, _ = debugged(daemon, *GREET)
    os.write(terminal, b"continue\n")
    require_in(["execute succeeded", "hello Ada"], read_until(terminal, "there is no such text"))
    require(os.waitpid(process, 0)[1] == 0, "it did not end well")
    require(not left_by(daemon), left_by(daemon))


@case("a terminal that closes takes the step under its debugger with it", plugins=())
def _(daemon):
    process, terminal, tried = debugged(daemon, *SLOW)
    os.write(terminal, b"continue\n")
    read_until(terminal, "Continuing.")
    os.close(terminal)
    wait_for("stepctl has ended", lambda: os.waitpid(process, os.WNOHANG)[0], patience=30)
    require(not lives(tried), "the process with the plugin is still there")
    require(not left_by(daemon), left_by(daemon))


if __name__ == "__main__":
    sys.exit(main())
