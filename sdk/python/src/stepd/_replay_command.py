"""The command behind `python -m stepd replay` and Django's `stepd_replay` (H6)."""

import argparse
import json
import sys
from collections.abc import Iterator, Mapping
from itertools import chain, islice
from typing import Any
from urllib.parse import quote, urlencode

from . import errors
from ._flow import Workflow
from ._flow_errors import WorkflowBug, WorkflowChanged
from ._instance_class import MethodFunction
from ._step import Step
from ._transport import Json
from ._worker_command import _load
from .client import Client

HELP = ("Check unsettled jobs, schedules and stored states against a module's code, and list those "
        "that would stop.")
_STATES_MAX = 1000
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
    steps = _load(module, name or "worker")._steps
    replayed, stopped, stranded, unreadable = 0, [], 0, 0
    try:
        with Client(options["server"], token_file=options["token_file"],
                    ca_file=options["ca_file"], tenant=options["tenant"]) as client:
            pending = list(_pending_problems(client, steps))
            for job, step_type, problem in _verdicts(client, steps,
                                                     {each["step_type"] for each in pending}):
                replayed += 1
                if problem:
                    stopped.append((job, step_type))
                    print(job, step_type, problem, flush=True)
            listed = set(stopped)
            for each in pending:
                if (each["job"], each["step_type"]) not in listed:
                    stranded += 1
                    kind = "schedule" if each["schedule"] else "instance"
                    print(each["job"] or f"{kind}:{each[kind]}", each["step_type"],
                          each["message"], flush=True)
            for unreadable, line in enumerate(_state_problems(client, steps), 1):
                print(line, flush=True)
    except errors.Error as error:
        sys.exit(f"stepd: {error}")
    print(f"{len(stopped)} of {replayed} running functions would stop", file=sys.stderr)
    if stranded:
        print(f"{stranded} pending steps, schedules and classes would be stranded", file=sys.stderr)
    if unreadable:
        print(f"{unreadable} stored states would stop their instances", file=sys.stderr)
    if stopped or stranded or unreadable:
        sys.exit(1)


def _state_problems(client: Client, steps: Mapping[str, object]) -> Iterator[str]:
    """Yields a line for each state that would not be read and saved, among a class's first ones."""
    forms = {each._form.name: each._form for each in steps.values()
             if isinstance(each, MethodFunction)}
    for name, form in sorted(forms.items()):
        for instance in islice(_instances(client, name), _STATES_MAX):
            try:
                form.dump(form.load(instance.get("saved"))[0])
            except WorkflowBug as error:
                yield f"{name} {instance['correlation']} would park: {error}"


def _instances(client: Client, name: str) -> Iterator[Json]:
    query = {"name": name, "with_state": "true", "limit": 100}
    while True:
        page = client.request("GET", "/v1/sagas?" + urlencode(query, quote_via=quote))
        yield from page["sagas"]
        if page["next"] is None:
            return
        query["after"] = page["next"]


def _pending_problems(client: Client, steps: Mapping[str, Step[Any, Any]]) -> Iterator[Json]:
    """Yields the steps still to run and the classes that this code lacks or does not fit."""
    body = {"steps": {name: step._describe(for_worker=True) for name, step in steps.items()}}
    while True:
        page = client.request("POST", "/v1/step-types:check", body)
        yield from page["problems"]
        if page["next"] is None:
            return
        body["after"] = page["next"]


def _verdicts(client: Client, steps: Mapping[str, object],
              reported: set[str]) -> Iterator[tuple[str, str, str | None]]:
    """Yields the job, the type and the problem of each running function."""
    types = client.request("GET", "/v1/step-types")["step_types"]
    own = {name for name, step in steps.items() if isinstance(step, Workflow)}
    for name in sorted(own | {each["type"] for each in types if each.get("workflow_function")}):
        for job, step in _running_steps(client, name):
            if isinstance(function := steps.get(name), Workflow):
                if history := _found(client, f"/v1/jobs/{job}/history?step={step}"):
                    yield job, name, _problem(function, history)
            else:
                if name not in reported:
                    print(f"not checked: {name} has running jobs, and is not in this code",
                          file=sys.stderr)
                break


def _running_steps(client: Client, step_type: str) -> Iterator[tuple[str, str]]:
    for summary in chain.from_iterable(client.search(state=_RUNNING, step=step_type, body=is_body)
                                       for is_body in (False, True)):
        job = _found(client, f"/v1/jobs/{summary['id']}")
        for step in job["steps"] if job and job["pin"] != "exact" else ():
            is_under_way = step["phase"] == "execute" and step["state"] in _UNDER_WAY
            if step["type"] == step_type and is_under_way:
                yield summary["id"], step["id"]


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
