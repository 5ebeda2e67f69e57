"""Runs the worker of instance_repairs_app.py, and sends to its instances through stepctl."""

import contextlib
import json
import os
import subprocess
from pathlib import Path

from case import PYTHON, wait_for, wait_for_state

HERE = Path(__file__).resolve().parent


@contextlib.contextmanager
def working(daemon):
    environment = os.environ | {"STEPD_SERVER": daemon.server,
                                "PYTHONPATH": str(HERE.parents[1] / "sdk/python/src")}
    with subprocess.Popen([PYTHON, "-B", HERE / "instance_repairs_app.py"], cwd=daemon.place,
                          env=environment) as worker:
        try:
            wait_for("the loop and the classes are known", lambda: (
                daemon.ask("GET", "/v1/workflows/app.tally")[0] == 200
                and all("no_such_class" not in daemon.ask(
                    "DELETE", f"/v1/sagas/{name}?correlation=nobody&version=1")[1]
                    for name in ("app.box", "app.wallet"))))
            yield
        finally:
            worker.kill()


def json_of(daemon, *words):
    return json.loads(daemon.stepctl("--output", "json", *words).stdout)


def send(daemon, name, instance, key, data):
    return json_of(daemon, "instance", "send", name, instance, key, "--data", json.dumps(data))


def reply_to(daemon, sent):
    return json.loads(daemon.stepctl("message", "reply", sent["id"], "--wait", "1m").stdout)


def cancelled_tally(daemon, instance):
    """Returns the job of a loop that has counted to 5, and awaits a resume."""
    sent = send(daemon, "app.tally", instance, "add", 5)
    reply_to(daemon, sent)
    daemon.stepctl("job", "cancel", sent["job"])
    return wait_for_state(daemon, sent["job"], "cancelled")["id"]
