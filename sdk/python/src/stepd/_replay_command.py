"""The command behind `python -m stepd replay` and Django's `stepd_replay` (H6)."""

import argparse
import json
import sys
from collections.abc import Iterator, Mapping
from typing import Any

from . import errors
from ._flow_errors import WorkflowChanged
from ._flow_function import Workflow
from ._transport import Json
from ._worker_command import _load
from .client import Client

HELP = "Replay the running jobs against a module's functions, and list those that would stop."
_RUNNING = "queued", "running", "waiting", "paused", "parked"
_UNDER_WAY = "ready", "running", "retrying", "suspended", "parked"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("target", metavar="MODULE[:NAME]", help="as for the command worker")
    parser.add_argument("--server", metavar="ADDRESS", help="default: $STEPD_SERVER")
    parser.add_argument("--token-file", metavar="FILE", help="a token of the role read")
    parser.add_argument("--ca-file", metavar="FILE", help="the certificates to trust")
    parser.add_argument("--tenant", metavar="NAME", help="whose jobs to replay")


def run(options: Mapping[str, Any]) -> None:
    """Exits with 1 if a job would stop. It runs no step and changes no job."""
    module, _, name = options["target"].partition(":")
    steps = _load(module, name or "worker")._steps.values()
    replayed = stopped = 0
    try:
        with Client(options["server"], token_file=options["token_file"],
                    ca_file=options["ca_file"], tenant=options["tenant"]) as client:
            for function in (each for each in steps if isinstance(each, Workflow)):
                for history in _histories(client, function._type):
                    replayed += 1
                    if problem := _problem(function, history):
                        stopped += 1
                        print(history["job"], function._type, problem, flush=True)
    except errors.Error as error:
        sys.exit(f"stepd: {error}")
    print(f"{stopped} of {replayed} running functions would stop", file=sys.stderr)
    if stopped:
        sys.exit(1)


def _histories(client: Client, step_type: str) -> Iterator[Json]:
    for summary in client.search(state=_RUNNING, step=step_type):
        path = f"/v1/jobs/{summary['id']}"
        job = _found(client, path)
        for step in job["steps"] if job and job["pin"] != "exact" else ():
            if step["type"] == step_type and step["state"] in _UNDER_WAY:
                if history := _found(client, f"{path}/history?step={step['id']}"):
                    yield history


def _found(client: Client, path: str) -> Json | None:
    try:
        return client.request("GET", path)
    except errors.NotFound:  # The job is gone, or its function has started nothing yet.
        return None


def _problem(function: Workflow[Any, Any], history: Json) -> str | None:
    # An export only names the secrets, and the function expects strings.
    args = json.loads(json.dumps(history["args"]), object_hook=lambda fields: (
        f"secret:{fields['$secret']}" if fields.keys() == {"$secret"} else fields))
    try:
        replay = function._new_replay(history | {"phase": "execute", "args": args})
    except Exception as error:
        return f"would park: {error}"
    try:
        replay.turn(replay.call, history["workflow"])
    except WorkflowChanged as error:
        return f"would park: {error}"
    except Exception as error:
        return f"would have a bug: {error!r}"
    finally:
        replay.close()
    return None
