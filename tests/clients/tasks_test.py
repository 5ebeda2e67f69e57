"""The task API of both packages. tests/routine runs it under the worker commands."""

import json
import sys

sys.dont_write_bytecode = True
from applications import HERE, require_node_modules  # noqa: E402
from case import case, main, require  # noqa: E402
from python_projects import Project  # noqa: E402
from recorder import Recorder  # noqa: E402

QUEUE = {"kind": "queue", "name": "syncs", "overlap": "skip",
         "per_key": {"key": "args.library", "concurrency": 1}}


def run_checks(daemon, command):
    with (daemon.place / "stepd.toml").open("a", encoding="utf-8") as config:
        config.write(f'\n[traces]\nendpoint = "{Recorder().url}"\nratio = 0.0\n'
                     "[quotas.tenants.small]\nunsettled_jobs_max = 2\n")
    daemon.start()
    status, answer = daemon.ask("POST", "/v1/definitions:apply", json.dumps({"documents": [QUEUE]}))
    require(status == 200, answer)
    with Project(daemon) as project:
        project.shell(f"cd {HERE}; {command}")


@case("H8 X30: Python starts and schedules steps as tasks", ())
def _(daemon):
    run_checks(daemon, "python3 python_task_checks.py")


@case("H8 X30: Node starts and schedules steps as tasks", ())
def _(daemon):
    require_node_modules()
    run_checks(daemon, "node node_tasks.mjs")


if __name__ == "__main__":
    sys.exit(main())
