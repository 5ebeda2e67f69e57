"""Agent frameworks in Python's workflow functions. All models are mocks."""

import sys

sys.dont_write_bytecode = True
from applications import HERE  # noqa: E402
from case import case, main  # noqa: E402
from python_projects import Project  # noqa: E402


@case("H2 H6: anyio and three agent frameworks run in a function and in the kit", ("wait",))
def _(daemon):
    daemon.start()
    with Project(daemon) as project:
        project.use_libraries("agents")
        project.shell(f"python3 {HERE}/python_library_checks.py")


if __name__ == "__main__":
    sys.exit(main())
