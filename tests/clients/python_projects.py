"""A new Python project outside the source tree, which follows a guide or runs a test's program.

In a guide, a Python block is saved under the name in its first line, a shell block is run, and a
text block is the output of the shell block before it.
"""

import contextlib
import os
import re
import subprocess
import textwrap

from applications import TREE, environment_of
from case import require, wait_for
from step_server_support import listens, reserved_port

SERVERS = ("python3 manage.py stepd_worker", "python3 -m uvicorn", "python3 -m stepd worker")
NO_TELEMETRY = {"DO_NOT_TRACK": "1", "LANGSMITH_TRACING": "false", "OTEL_SDK_DISABLED": "true",
                "OPENAI_AGENTS_DISABLE_TRACING": "1", "PYDANTIC_AI_NO_BANNER": "1",
                "PYDANTIC_AI_NO_VERSION_CHECK": "1"}


class Project(contextlib.ExitStack):
    """Its `python3` has the package and the frameworks. `port` is free for its server."""

    def __init__(self, daemon, folder="shop", **variables):
        super().__init__()
        self.daemon = daemon
        self.folder = daemon.place / folder
        self.folder.mkdir(parents=True)
        self.port = self.enter_context(reserved_port())
        self.environment = environment_of(daemon) | NO_TELEMETRY | variables | {
            "PYTHONPATH": str(TREE / "sdk/python/src"), "PYTHONDONTWRITEBYTECODE": "1",
            "PATH": f"{daemon.build}/bin:{os.environ['PATH']}"}

    def write(self, name, text):
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(textwrap.dedent(text), "utf-8")

    def shell(self, commands, status=0):
        done = subprocess.run(["bash", "-euo", "pipefail", "-c", commands], cwd=self.folder,
                              env=self.environment, stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, check=False, timeout=200)
        require(done.returncode == status, f"{commands}\n{done.stdout}{done.stderr}")
        return done.stdout

    def python(self, program):
        """Runs a program, whose assertions must hold."""
        self.write("program.py", program)
        return self.shell("python3 program.py")

    def launch(self, command):
        """Starts a process whose output goes to `served`."""
        with (self.folder / "served").open("ab") as output:
            process = subprocess.Popen(["bash", "-c", "exec " + command], cwd=self.folder,
                                       env=self.environment, stdout=output, stderr=output)
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def served(self):
        return (self.folder / "served").read_text("utf-8")

    def serve(self, command):
        """A worker may start before the daemon, and jobs wait for it."""
        server = self.launch(command)
        wait_for("the server has started", lambda: server.poll() is not None or (
            listens(self.port) if "--port" in command else "to stepd at" in self.served()))
        require(server.poll() is None, self.served())

    def follow(self, page, replacements):
        """The daemon starts at the guide's TOML block."""
        text = (TREE / "docs/guides" / page).read_text("utf-8").replace("7070", str(self.port))
        for old, new in replacements.items():
            text = text.replace(old, new)
        for language, block in re.findall(r"(?ms)^```(\w+)\n(.*?)^```", text):
            if language == "toml":
                (self.daemon.place / "stepd.toml").write_text(block, "utf-8")
                self.daemon.start()
            elif language == "sh" and block.startswith(SERVERS):
                self.serve(block)
            elif language == "sh":
                output = self.shell(block)
            elif language == "text":
                require(output == block, f"the guide has:\n{block}the output is:\n{output}")
            else:
                self.write(block.split()[1], block)
