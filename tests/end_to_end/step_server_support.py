"""Step servers for tests, and what stepd says of them."""

import contextlib
import json
import os
import socket
import subprocess
import sys
import threading
import wsgiref.simple_server
from pathlib import Path

from case import PYTHON, require, step, wait_for, wait_for_state
from ports import reserved_port  # noqa: F401

TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "sdk/python/src"))
from stepd.steps import Call, Steps  # noqa: E402, F401

SHOPS = Path(__file__).resolve().parent / "step_servers"
PLUGINS = ("demo", "remote")


def url_of(port):
    return f"http://127.0.0.1:{port}/"


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def tables(token=None, **urls):
    return "".join(f'[plugin.remote.servers.{name}]\nurl = "{url}"\n'
                   + (f'token = "{token}"\n' if token else "") for name, url in urls.items())


def configure(daemon, text):
    (daemon.place / "stepd.toml").write_text(text, "utf-8")


@contextlib.contextmanager
def running(daemon, name, source, port):
    """A Python or Node.js program, as a file of an application that has the package."""
    place = daemon.place / "application"
    if not place.exists():
        (place / "node_modules").mkdir(parents=True)
        (place / "node_modules/stepd").symlink_to(TREE / "sdk/node")
    (place / name).write_text(source, "utf-8")
    program = [PYTHON, "-B"] if name.endswith(".py") else ["node"]
    with (place / "log").open("ab") as log, subprocess.Popen(
            [*program, name, str(port)], cwd=place, stdout=log, stderr=log,
            env=os.environ | {"PYTHONPATH": str(TREE / "sdk/python/src")}) as process:
        try:
            wait_for(f"{name} listens", lambda: listens(port) or process.poll() is not None)
            require(process.poll() is None, (place / "log").read_text("utf-8"))
            yield process
        finally:
            process.kill()


def shop(daemon, name, port):
    return running(daemon, name, (SHOPS / name).read_text("utf-8"), port)


def post(daemon, *steps):
    return daemon.ask("POST", "/v1/jobs", json.dumps({"name": "order", "steps": steps}))


def start(daemon, *steps):
    status, text = post(daemon, *steps)
    require(status == 201, text)
    return json.loads(text)["id"]


def first_step(daemon, job, state="succeeded"):
    return wait_for_state(daemon, job, state)["steps"][0]


def output_of(daemon, kind, args=None):
    return first_step(daemon, start(daemon, step("it", kind, args)))["output"]


def wait_for_types(daemon, *types):
    def served():
        return {each["type"] for each in daemon.get("/v1/step-types")["step_types"]
                if each["plugin"].startswith("remote ")}

    wait_for(f"the remote types are {types}", lambda: served() == set(types), interval=0.1)


def remote_line(daemon):
    return next(line for line in daemon.get("/v1/plugins")["plugins"] if line["id"] == "remote")


def wait_for_warnings(daemon, *parts):
    for part in parts:
        wait_for(f"the warning has: {part}", lambda: part in (remote_line(daemon)["warning"] or ""),
                 interval=0.1)


def wait_for_reason(daemon, job, part):
    wait_for(f"why says: {part}", lambda: part in json.dumps(daemon.get(f"/v1/jobs/{job}/why")),
             interval=0.05)


@contextlib.contextmanager
def web_server(application):
    """The URL of a WSGI application."""
    class Quiet(wsgiref.simple_server.WSGIRequestHandler):
        def log_message(self, *_):
            pass

    with wsgiref.simple_server.make_server("127.0.0.1", 0, application,
                                           handler_class=Quiet) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield url_of(server.server_port)
        finally:
            server.shutdown()
