"""Reads the manual's code blocks, and runs them in a daemon's folder with this tree's packages."""

import contextlib
import os
import re
import shutil
import subprocess
import sys
import textwrap
from pathlib import Path
from typing import NamedTuple

TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/clients"))
from applications import NODE_MODULES, PYTHON, environment_of, require_node_modules  # noqa: E402
from case import require, wait_for  # noqa: E402
from go_programs import go_environment  # noqa: E402

BLOCK = re.compile(r"^#+ (?P<heading>[^\n]*)"
                   r"|^ *```(?P<language>\w*)\n(?P<fenced>.*?)^ *```"
                   r"|(?<=\n\n)(?P<indented>(?: {4}[^\n]*\n)+)", re.MULTILINE | re.DOTALL)


class Block(NamedTuple):
    page: str
    heading: str
    language: str
    text: str

    def __str__(self):
        return f'{self.page}, under "{self.heading}":\n{self.text}'


def blocks_of(file):
    heading = ""
    for found in BLOCK.finditer(file.read_text(encoding="utf-8")):
        if found["heading"]:
            heading = found["heading"]
        else:
            yield Block(os.path.relpath(file, TREE / "docs"), heading, found["language"] or "sh",
                        textwrap.dedent(found["fenced"] or found["indented"]))


def tracks():
    """Maps each language to the pages of its track, as the manual's index lists them."""
    table = (TREE / "docs/README.md").read_text("utf-8").split("## Tracks")[1].split("\n## ")[0]
    return {language: re.findall(r"\]\(([^)#]+)", links)
            for language, links in re.findall(r"(?m)^\| (\S+) \| (\[.*)", table)}


def local(toml, place):
    """The configuration with its files below `place`, and listening on free loopback ports."""
    toml = re.sub(r'"(unix:)?/(?=(etc|home|opt|run|srv|usr|var)/)', rf'"\1{place}/', toml)
    return re.sub(r"(?m)^(listen|grpc_without_token).*",
                  lambda line: re.sub(r"(tcp|tls):[^\"]+", r"\1:127.0.0.1:0", line[0]), toml)


def make_certificate(place):
    (place / "etc/stepd").mkdir(parents=True)
    subprocess.run(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=manual "
        "-addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out fullchain.pem".split(),
        cwd=place / "etc/stepd", check=True, capture_output=True)


def matches(expected, printed):
    pattern = ".*".join(map(re.escape, expected.split("…")))
    return re.fullmatch(pattern, printed.strip(), re.DOTALL) is not None


def install_node_package(place):
    """Does what `npm install` of stepd, ws, zod and typescript would do."""
    require_node_modules()
    modules = place / "node_modules"
    shutil.copytree(TREE / "sdk/node", modules / "stepd")
    for name in ("ws", "zod"):
        (modules / name).symlink_to(NODE_MODULES / name)
    (modules / ".bin").mkdir()
    (modules / ".bin/tsc").symlink_to(NODE_MODULES / ".bin/tsc")
    (modules / ".bin/stepd-node").symlink_to(modules / "stepd/bin/stepd-node.js")


def use_go():
    """Gives the shell blocks Go, with the modules that tools/setup has fetched as its proxy."""
    os.environ.update(go_environment())
    cache = subprocess.check_output(["go", "env", "GOMODCACHE"], text=True).strip()
    os.environ.update(GOPROXY=f"file://{cache}/cache/download", GOSUMDB="off",
                      GOFLAGS=f"{os.environ['GOFLAGS']} -modcacherw")


def with_openai(commands, url):
    """Points the chat recipe's worker at this server."""
    exports, _, start = commands.replace("http://127.0.0.1:8099", url).rpartition("\n")
    variables = exports.splitlines()[-1].removeprefix("export ")
    return f"env {variables} {start}"


def start_shell(daemon, commands, output):
    commands = commands.replace("python3 ", f"{PYTHON} -B ")
    return subprocess.Popen(
        ["bash", "-ec", commands.replace("$HOME/stepd/sdk/go", f"{TREE}/sdk/go")],
        cwd=daemon.place, text=True, env=environment_of(daemon) | {
            "PATH": f"{daemon.build / 'bin'}{os.pathsep}{os.environ['PATH']}",
            "PYTHONPATH": str(TREE / "sdk/python/src"), "npm_config_offline": "true",
            "npm_config_update_notifier": "false"},
        stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT)


def shell(daemon, commands, timeout=120):
    """Runs commands that must succeed, and returns their stdout and stderr."""
    with start_shell(daemon, commands, subprocess.PIPE) as process:
        try:
            printed, _ = process.communicate(timeout=timeout)
        finally:
            process.kill()
    require(process.returncode == 0, f"`{commands}` exited with {process.returncode}:\n{printed}")
    return printed


@contextlib.contextmanager
def worker(daemon, commands):
    """Runs a shell block whose last line starts a worker, and yields the path of its output."""
    build, _, command = commands.strip().rpartition("\n")
    shell(daemon, build)
    log = daemon.place / "worker.log"

    def is_connected():
        require(process.poll() is None, f"`{command}` has ended:\n{log.read_text('utf-8')}")
        return daemon.get("/v1/workers")["workers"]

    with log.open("wb") as output, start_shell(daemon, f"exec {command}", output) as process:
        try:
            wait_for("the worker is connected", is_connected)
            yield log
            process.terminate()
            process.wait(timeout=60)
        finally:
            process.kill()
    wait_for("the worker has left", lambda: not daemon.get("/v1/workers")["workers"])


def wait_for_plugin(daemon, name):
    wait_for(f"the plugin {name} is loaded", lambda: any(
        (plugin.get("id"), plugin["state"]) == (name, "loaded")
        for plugin in daemon.get("/v1/plugins")["plugins"]))
