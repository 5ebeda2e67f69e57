"""The instances of workflow functions that tests/released/upgrade/make_instances has left."""

import contextlib
import json
import subprocess
import sys
from pathlib import Path

import released_flows as flows
from case import require, require_in, require_sqlite, wait_for_state

TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/clients"))
from applications import PYTHON, environment_of  # noqa: E402


@contextlib.contextmanager
def worker(daemon, tree, program="instances.py"):
    environment = environment_of(daemon) | {"PYTHONPATH": str(tree / "sdk/python/src")}
    with subprocess.Popen([PYTHON, "-B", flows.ARCHIVES / program], env=environment) as process:
        try:
            yield
        finally:
            process.terminate()


def send(daemon, key, item):
    """Sends to the one instance. The item is also the event's id."""
    status, text = daemon.ask("POST", "/v1/sagas/cart.cart:send", json.dumps(
        {"instance": "ann", "key": key, "data": item, "id": item}))
    require(status in (200, 201), text)
    return json.loads(text)


def reply(daemon, item):
    return int(daemon.stepctl("message", "reply", item, "--wait", "1m").stdout)


def require_conversation_goes_on(daemon, commit, server=None):
    """The instance has answered `lamp`, and has not read `table` or its checkout."""
    if not server:
        require_sqlite("a released SQLite file")
    flows.unpack(flows.ARCHIVES / f"{commit}-instances.tar.xz", daemon.place,
                 "postgres" if server else "sqlite")
    flows.start_restored(daemon, server)
    job, = daemon.stepctl("-q", "job", "list", "--tag", "instance=ann").stdout.split()
    require(reply(daemon, "lamp") == 4, "the stored reply has changed")
    require(send(daemon, "add", "lamp")["repeated"], "a known id was sent again")

    with worker(daemon, TREE):
        done = wait_for_state(daemon, job, "succeeded")
        require(done["output"] == ["lamp", "table"] and reply(daemon, "table") == 5, done)
        require(send(daemon, "add", "rug")["job"] != job and reply(daemon, "rug") == 3, "same job")

    chunks = daemon.ask("GET", f"/v1/jobs/{job}:watch?chunks=true")[1]
    require_in(['"data":"lamp"', '"data":"table"'], chunks)
    require(chunks.count("event: chunk") == 2, chunks)
    flows.require_way_back(daemon)
