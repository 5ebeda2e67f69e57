"""The command behind `python -m stepd worker` and Django's `stepd_worker`."""

import argparse
import importlib
import os
import re
import sys
from collections.abc import Mapping
from typing import Any

from . import errors
from ._steps_registry import Registry
from ._supervisor import child, options as supervision
from ._worker_threads import run_sigterm_handler
from .worker import Worker, _is_importing

HELP = "Run the steps of a module until SIGINT or SIGTERM."
# Each has its flag, the attribute of Worker that it replaces, a type, a placeholder and a help.
_OPTIONS = (
    ("--server", "address", str, "ADDRESS",
     "unix:PATH, tcp:HOST:PORT, tls:HOST:PORT or a URL (default: $STEPD_SERVER, then "
     "stepctl's socket)"),
    ("--token-file", "token_file", str, "FILE",
     "a token of the role work, for a port (default: $STEPD_TOKEN_FILE)"),
    ("--ca-file", "ca_file", str, "FILE", "the certificates to trust (default: $STEPD_CA_FILE)"),
    ("--concurrency", "concurrency", int, "N", "calls at a time in each process (default: 8)"),
    ("--name", "name", str, "NAME", "shown to operators (default: HOST:PID)"),
    ("--build", "build", str, "LABEL", "the version of the code (default: $STEPD_BUILD)"),
    ("--label", "labels", str, "NAME", "a label that `runs_on` can name; repeatable"),
    ("--grace", "grace", float, "SECONDS",
     "the time for running calls after a signal (default: 20; unlimited for Django's tasks; 1 "
     "with --reload)"),
    ("--stop-limit", "stop_limit", float, "SECONDS",
     "kill the process of a call that ignores a stop for this long (default: 60)"),
)


def add_arguments(parser: argparse.ArgumentParser, *, needs_target: bool = True) -> None:
    optional: dict[str, Any] = {} if needs_target else {"nargs": "?"}
    parser.add_argument("target", metavar="MODULE[:NAME]", **optional,
                        help="a stepd.Worker or Steps, such as shop:worker (default NAME: worker)")
    parser.add_argument("--reload", action="store_true",
                        help="restart when a Python file changes; for development")
    supervision.add_arguments(parser)
    group = parser.add_argument_group("options that replace the Worker's own")
    for flag, attribute, kind, placeholder, text in _OPTIONS:
        group.add_argument(flag, dest=attribute, type=kind, metavar=placeholder, help=text,
                           action="append" if attribute == "labels" else "store")
    group.add_argument("--isolate-context", action="store_true",
                       help="isolate the calls even if the Worker has isolate_context=False")


def run(options: Mapping[str, Any], *, has_application: bool = False,
        is_embedded: bool = False) -> None:
    """Becomes the supervisor, which runs the same command line again for each step process.

    `has_application` says that the user's code is loaded already. `is_embedded` says that a program
    has called the command, which then stays in one process unless an option needs the supervisor.
    It also stays in one process on Windows, which has no process groups to kill.
    """
    target = re.fullmatch(r"(\w+(?:\.\w+)*)(?<!\.py)(?::(\w+))?", options["target"])
    if not target:
        sys.exit(f"stepd: {options['target']} is not MODULE[:NAME]: write shop.steps:worker for "
                 "the variable worker in shop/steps.py")
    module, name = target[1], target[2] or "worker"
    try:
        settings = supervision.parse(module, options)
    except ValueError as error:
        sys.exit(f"stepd: {error}")
    can_supervise = hasattr(os, "killpg")
    if inherited := child.find_supervisor():
        worker = _configured(_load(module, name), options)
        try:
            child.StepRunner(worker, inherited, settings).run()
        except errors.Error as error:
            sys.exit(f"stepd: {error}")
        run_sigterm_handler()
    elif (is_embedded or not can_supervise) and settings == supervision.Options(module):
        _configured(_load(module, name), options).run()
    elif not can_supervise:
        sys.exit("stepd: --processes, --calls-max, --memory-max, --health, --raise-at-timeout and "
                 "--reload need a supervisor, which this system cannot have: omit them, or use WSL "
                 "or a container")
    else:
        from ._supervisor import main  # A step process starts sooner without it.
        (main.exec_supervisor if has_application else main.supervise)(settings, main.command_line())


def _configured(worker: Worker, options: Mapping[str, Any]) -> Worker:
    if options["reload"]:
        worker.grace = min(worker.grace, 1)
    if options["token_file"]:
        worker.token = None
    if options["isolate_context"]:
        worker.isolate_context = True
    for _, attribute, *_ in _OPTIONS:
        if options[attribute] is not None:
            setattr(worker, attribute, options[attribute])
    try:
        worker._check_options()
    except ValueError as error:
        sys.exit(f"stepd: {error}")
    return worker


def _load(module_name: str, name: str) -> Worker:
    before = _is_importing.set(True)
    try:
        module = importlib.import_module(module_name)
    except ModuleNotFoundError as error:
        if not f"{module_name}.".startswith(f"{error.name}."):
            raise
        sys.exit(f"stepd: there is no module {module_name} in {os.getcwd()} or on Python's path: "
                 "run this in your project's folder")
    finally:
        _is_importing.reset(before)
    found = getattr(module, name, None)
    if isinstance(found, Worker):
        return found
    if not isinstance(found, Registry):
        others = [each for each, value in vars(module).items() if isinstance(value, Registry)]
        remedy = f"use {module_name}:{others[0]}" if others else f"add `{name} = stepd.Worker()`"
        sys.exit(f"stepd: the module {module_name} has no Worker named {name}: {remedy}")
    worker = Worker()
    worker.include(found)
    return worker
