"""Workflow functions in the Python package: their types, the test kit and a real worker."""

import sys

sys.dont_write_bytecode = True
from applications import HERE, TREE  # noqa: E402
from case import case, main  # noqa: E402
from python_projects import Project  # noqa: E402

CONFIG = """
[secret.token]
file = "PLACE/token"
steps = ["test.length"]

[database.shop]
driver = "sqlite"
file = "PLACE/shop.db"
outbox = true
"""


@case("H2 H3 H6: the Python kit runs and replays functions and finds their bugs", ())
def _(daemon):
    with Project(daemon) as project:
        project.shell(f"python3 {HERE}/python_flow_kit_checks.py")
        project.shell(f"python3 {HERE}/python_flow_additions_checks.py")


@case("H17: the Python kit runs clean-ups and fan-outs and loses no step or event or value", ())
def _(daemon):
    with Project(daemon) as project:
        project.shell(f"python3 {HERE}/python_flow_plain_checks.py")


@case("H1: mypy checks the arguments and results of a function's operations", ())
def _(daemon):
    with Project(daemon) as project:
        project.shell(f"PYTHONPATH= MYPYPATH={TREE}/sdk/python/src mypy --strict "
                      f"--follow-imports=silent --cache-dir=/dev/null {HERE}/python_flow_shop.py "
                      f"{HERE}/python_instance_shop.py")


@case("H1 H2 H3 H4: a Python worker runs and replays functions and stepd rolls them back",
      ("wait", "message", "sqlite"), CONFIG)
def _(daemon):
    (daemon.place / "token").write_text("0123456789", "utf-8")
    (daemon.place / "shop.db").touch()
    daemon.start()
    with Project(daemon) as project:
        project.shell(f"python3 {HERE}/python_flow_worker_checks.py {daemon.place}/shop.db")


if __name__ == "__main__":
    sys.exit(main())
