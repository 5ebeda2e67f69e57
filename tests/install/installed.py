"""What must work in every installation of stepd, wherever its programs are."""

import json
import re
import shlex
import socket
import struct
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/end_to_end"))
from case import (  # noqa: E402
    Daemon, children_of, require, require_in, step, submit, wait_for_state,
)

PYTHON = sys.executable
EXAMPLES = {"demo", "hash", "orders"}
RUNTIME = ("libstdc++.so.6", "libgcc_s.so.1")
CONFIG = """
[plugin.bank]
folder = "ledgers"
[plugin.program.commands.env]
run = ["env"]
"""


def attempt(*command, **options):
    return subprocess.run([*map(str, command)], capture_output=True, text=True, check=False,
                          timeout=3600, **options)


def run(*command, **options):
    ran = attempt(*command, **options)
    require(ran.returncode == 0, f"{shlex.join(map(str, command))}:\n{ran.stdout}{ran.stderr}")
    return ran.stdout


class Installed(Daemon):
    """`stepd` and `stepctl` are the words that start those programs. It finds its own plugins."""

    def __init__(self, place, stepd, stepctl, config=""):
        super().__init__(place, place)
        self.state.mkdir(parents=True, exist_ok=True)
        (self.state / "stepd.toml").write_text(
            CONFIG.replace('"ledgers"', f'"{self.state}/ledgers"') + config, "utf-8")
        self.command = [*map(str, stepd), "--state-dir", str(self.state)]
        self.client = [*stepctl, "--server", self.server]

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, *error):
        self.stop()

    def stepctl(self, *arguments, given=""):
        return subprocess.CompletedProcess(
            arguments, 0, run(*self.client, *arguments, input=given))

    def daemon_process(self):
        """The id of the process that listens, whatever has started it."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self.socket))
            credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
        return struct.unpack("3i", credentials)[0]


def require_own_runtime(daemon, prefix):
    """The system may have a C++ runtime that is new enough too, so this looks at what is loaded."""
    for process in (daemon.daemon_process(), *children_of(daemon.daemon_process())):
        maps = Path(f"/proc/{process}/maps").read_text("utf-8")
        loaded = set(re.findall(r"(?m) (/.*/lib(?:stdc\+\+|gcc_s)\.so.*)$", maps))
        # The paths of a container's files begin with its root.
        own = tuple(f"{prefix}/lib/stepd/libraries/{name}" for name in RUNTIME)
        require(len(loaded) == len(own) and all(file.endswith(own) for file in loaded), loaded)


def output_of(daemon, kind, args):
    return wait_for_state(daemon, submit(daemon, (kind, args)), "succeeded")["output"]


def require_offset(daemon, zone, offset):
    daemon.stepctl("apply", "-", given=json.dumps({
        "kind": "schedule", "name": "nine", "cron": "0 9 * * *", "zone": zone,
        "start": "2045-07-15T00:00:00Z",
        "job": {"steps": [step("it", "wait.sleep", {"time": "1s"})]}}))
    require_in(f"2045-07-15T09:00:00{offset}", daemon.get("/v1/schedules/nine")["next"][0])


def require_working(daemon, build, examples=frozenset()):
    """All plugins of the build load, a job rolls back, and time zones are known."""
    bundled = {file.stem for file in build.glob("plugins/*.so")} - EXAMPLES
    listed = daemon.get("/v1/plugins")["plugins"]
    require({(one.get("id"), one["state"]) for one in listed}
            == {(name, "loaded") for name in bundled | examples}, listed)

    transfer = submit(daemon, {"steps": [
        step("open", "bank.open", {"account": "A-01", "cents": 100}),
        step("out", "bank.transfer_out", {"account": "A-01", "cents": 25}),
        step("in", "bank.transfer_in", {"account": "A-99", "cents": 25})]})
    wait_for_state(daemon, transfer, "compensated")

    require_offset(daemon, "Europe/Berlin", "+02:00")
    require_offset(daemon, "US/Eastern", "-04:00")

    environment = output_of(daemon, "program.run", {"command": "env"})
    require_in("STEPD_JOB=", environment)
    for name in ("LD_", "TZDIR", "STEPD_ADMIN_TOKEN", "STEPD_CONFIG_"):
        require(f"\n{name}" not in f"\n{environment}", f"a program got {name}:\n{environment}")
