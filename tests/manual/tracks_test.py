#!/usr/bin/env python3
"""Follows each language's track, first under `stepctl dev` and then on a daemon with TLS.

A block whose first line names a file is saved, added to that file or put in place of its end. A
`text` block is the output of the shell block before it, in which `…` matches anything.
"""

import contextlib
import os
import re
import shutil
import sys
from pathlib import Path

sys.dont_write_bytecode = True
TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/end_to_end"))
from case import case, listen_on_port, main, require, require_in, wait_for  # noqa: E402
from examples import (  # noqa: E402
    blocks_of, install_node_package, local, make_certificate, matches, shell, tracks, use_go,
    worker,
)
from private_daemon import dev  # noqa: E402

TRACKS = tracks()
# These pages have the same commands, which tests/install runs.
INSTALLERS = {"tools/quickstart": "start.md", "tools/package": "operating/installing.md"}
# tests/clients/projects_test.py runs this block.
NPM_INSTALL = "npm init"
FILE = re.compile(r"(?:#|//) (?P<name>[\w./]+)"
                  r"(?:(?P<continued>, continued)|, in place of (?P<end>[\w ]+))?\n")
OFFERED = re.compile(r'(?i:step|define|workflow|saga)(?:<\w+>|\[.*\])?\("([\w.]+)"')


def blocks_for(language, pages):
    """Omits the installation, and the sections for other languages."""
    return [block for page in pages for block in blocks_of(TREE / "docs" / page)
            if block.heading not in set(TRACKS) - {language}
            and not block.text.startswith((*INSTALLERS, NPM_INSTALL))]


def save(daemon, block):
    named = FILE.match(block.text)
    require(named, f"{block}is neither a command, nor output, nor a file")
    file, kept = daemon.place / named["name"], ""
    if named["continued"]:
        kept = file.read_text("utf-8")
    elif named["end"]:
        kept = file.read_text("utf-8").rpartition(f"\n{named['end']}")[0]
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(f"{kept}\n{block.text}", "utf-8")


def run(daemon, commands):
    if commands.startswith("go test"):  # A daemon in a build folder has no bundled plugins.
        commands = f"""STEPD_CONFIG_PLUGINS='["{daemon.place}/plugins"]' {commands}"""
    return shell(daemon, commands, timeout=900 if re.search("^cmake|go ", commands) else 60)


def wait_for_types(daemon, names):
    """A reader is slower than a worker's restart or a plugin's load."""
    for name in names:
        wait_for(f"{name} is offered", lambda name=name: daemon.ask(
            "GET", f"/v1/step-types/{name}")[0] == 200, interval=0.1)


def develop(daemon, blocks):
    # In a build folder, `stepctl dev` does not find the bundled plugins.
    shutil.copytree(daemon.place / "plugins", daemon.place / ".stepd/plugins")
    (daemon.place / ".stepd").chmod(0o700)
    printed, offered, command = "", [], ""

    def start_dev():
        running.close()
        _, wait_for_line = running.enter_context(dev(daemon, command))
        wait_for_line("stepd is running")

    with contextlib.ExitStack() as running:
        for block in blocks:
            if block.language == "text":
                require(matches(block.text.strip(), printed), f"{block}but it prints:\n{printed}")
            elif block.language != "sh":
                save(daemon, block)
                offered = OFFERED.findall(block.text) or offered
                if command and block.text.startswith("// shop.go"):
                    start_dev()
            elif block.text.startswith("stepctl dev"):
                command = block.text
                start_dev()
            else:
                if not block.text.startswith(("cmake", "go mod")):
                    wait_for_types(daemon, offered)
                printed = run(daemon, block.text)


def deploy(daemon, blocks):
    config, *commands = blocks
    make_certificate(daemon.place)
    (daemon.place / "backups").mkdir()
    (daemon.place / "stepd.toml").write_text(local(config.text, daemon.place), "utf-8")
    port = listen_on_port(daemon, "tls")
    address = f"127.0.0.1:{port} STEPD_CA_FILE=etc/stepd/fullchain.pem"
    printed = ""
    with contextlib.ExitStack() as running:
        for block in commands:
            text = block.text.replace("jobs.example.org:7711", address)
            text = text.replace("/backups", "backups")
            if re.search("stepd(-node)? worker|bin/worker", text):
                running.enter_context(worker(daemon, f"env {text}"))
            else:
                printed += run(daemon, text)
    require_in("sent receipt 2", printed)
    require(any((daemon.place / "backups").iterdir()), "there is no backup")


def follow(daemon, language):
    *pages, production = TRACKS[language]
    socket, server = daemon.socket, daemon.server
    develop(daemon, blocks_for(language, pages))
    daemon.socket, daemon.server = socket, server
    deploy(daemon, blocks_for(language, [production]))


@case("the Python track can be followed to production", ("wait",))
def _(daemon):
    follow(daemon, "Python")


@case("the Node.js track can be followed to production", ("wait",))
def _(daemon):
    install_node_package(daemon.place)
    follow(daemon, "Node.js")


@case("the Go track can be followed to production", ("wait",))
def _(daemon):
    use_go()
    follow(daemon, "Go")


@case("the C++ track can be followed to production", ("wait",))
def _(daemon):
    shell(daemon, f"cmake -S {TREE}/sdk -B sdk && cmake --install sdk --prefix installed")
    os.environ["CMAKE_PREFIX_PATH"] = str(daemon.place / "installed")
    follow(daemon, "C++")


@case("each track is short and linked in order and installs as the tested pages do", ())
def _(daemon):
    def commands(block):
        return re.sub(r" +#.*", "", block.text)

    require({"C++", "Python", "Node.js", "Go"} <= set(TRACKS), TRACKS)
    for language, pages in TRACKS.items():
        require(1 < len(pages) <= 5, f"the {language} track has {len(pages)} pages")
        for page, following in zip(pages, pages[1:], strict=False):
            last_line = (TREE / "docs" / page).read_text("utf-8").splitlines()[-1]
            require_in(["Next: ", f"{Path(following).name})"], last_line)
        blocks = [block for page in pages for block in blocks_of(TREE / "docs" / page)]
        for start, tested in INSTALLERS.items():
            shown, = (commands(block) for block in blocks if block.text.startswith(start))
            require(shown in map(commands, blocks_of(TREE / "docs" / tested)),
                    f"the {language} track has other commands than {tested}:\n{shown}")


if __name__ == "__main__":
    sys.exit(main())
