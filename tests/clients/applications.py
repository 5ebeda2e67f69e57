"""An application in C++, Python, Node.js or Go that does what a test tells it.

A command is a line of JSON with the name of a function in `do`. The reply is {"result": ...}, or
{"error": TYPE, "code", "message", "job", "key"}. A command with `pause` prints {"paused": true} at
that point, and waits for another line.
"""

import contextlib
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
TREE = HERE.parents[1]
sys.path.insert(0, str(TREE / "tests/end_to_end"))
from case import PYTHON, require, require_in  # noqa: E402
from go_programs import RACE_OPTIONS, program  # noqa: E402

NODE_MODULES = HERE / "node_modules"
# A double cannot hold these integers.
EXACT = {"max": 2**63 - 1, "min": -2**63, "odd": 2**53 + 1, "safe": 2**53 - 1, "price": 12.5,
         "text": "9007199254740993 \"Zoë\" \\ 订单 😀 \u2028 % ? '"}


def made(function: str, *arguments: object) -> dict[str, list[object]]:
    """In a command's job, it stands for a call of the client's `ref`, `secret` or their like."""
    return {f"{function}()": list(arguments)}


def require_node_modules():
    require(NODE_MODULES.is_dir(), "npm packages are missing: run tools/setup core-tests")


def environment_of(daemon):
    """Nothing in it leads a client anywhere but to this daemon."""
    # With extra certificates, Node.js takes more than twice as long to start.
    return {name: value for name, value in os.environ.items()
            if not name.startswith("STEPD_") and name != "NODE_EXTRA_CA_CERTS"} | {
        "STEPD_SERVER": daemon.server, "no_proxy": "*", "GORACE": RACE_OPTIONS,
        "MONGOC_DISABLE_SHM": "1"}  # a killed libmongoc would leave a file in /dev/shm


class Application:
    def __init__(self, daemon, language, stderr=None):
        self.language = language
        if language == "node":
            require_node_modules()
        command = [program("driver")] if language == "go" else {
            "c++": [daemon.build / "bin/client_driver"],
            "python": [PYTHON, "-B", HERE / "driver.py"],
            "node": ["node", HERE / "driver.mjs"]}[language]
        # A driver ends when its standard input closes.
        self._process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=stderr, encoding="utf-8",
            env=environment_of(daemon) | {"PYTHONPATH": str(TREE / "sdk/python/src")})
        self.pid = self._process.pid
        self._command = None

    def send(self, do, **fields):
        self._command = {"do": do, **fields}
        print(json.dumps(self._command), file=self._process.stdin, flush=True)

    def reply(self):
        line = self._process.stdout.readline()
        require(line, f"{self}: the program has ended")
        return json.loads(line)

    def result(self):
        reply = self.reply()
        require("result" in reply, f"{self}: {reply}")
        return reply["result"]

    def failure(self, error, code=None, says=()):
        reply = self.reply()
        require(reply.get("error") == error and code in (None, reply["code"]),
                f"{self}: expected {error} {code}, got {reply}")
        require_in(says, reply["message"])
        return reply

    def ask(self, do, **fields):
        self.send(do, **fields)
        return self.result()

    def fails(self, error, code, do, says=(), **fields):
        self.send(do, **fields)
        return self.failure(error, code, says)

    def paused(self):
        reply = self.reply()
        require("paused" in reply, f"{self}: {reply}")

    def go_on(self):
        print(file=self._process.stdin, flush=True)

    def kill(self):
        self._process.kill()
        self._process.communicate()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    def __str__(self):
        return f"{self.language}, {json.dumps(self._command)[:600]}"


class ForkingApplication(Application):
    """A Python application that is restarted without importing `module` and stepd again."""

    def __init__(self, daemon, module):
        super().__init__(daemon, "python")
        self._child = self.ask("fork", module=module)

    def kill_and_replace(self):
        os.kill(self._child, signal.SIGKILL)
        self._child = self.result()

    def kill(self):
        if self._process.poll() is None:
            self._process.kill()
            with contextlib.suppress(ProcessLookupError):
                os.kill(self._child, signal.SIGKILL)
        super().kill()
