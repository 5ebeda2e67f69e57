"""The applications of tests/released/programs give the same result with 1.0 and today."""

import shutil
import sys

sys.dont_write_bytecode = True
from applications import NODE_MODULES, TREE, require_node_modules  # noqa: E402
from case import case, main, require, submit, wait_for_state  # noqa: E402
from daemon import Daemon  # noqa: E402
from python_projects import Project  # noqa: E402
from released_flows import unpack_sources  # noqa: E402

PROGRAMS = TREE / "tests/released/programs"


def require_output(project: Project, command: str, output: list[object]) -> None:
    worker = project.launch(command)
    job = wait_for_state(project.daemon, submit(project.daemon, ("shop.order", {})), "succeeded")
    require(job["output"] == output, f"{command}: {job}")
    worker.terminate()
    require(worker.wait(60) == 0, project.served())


@case("U5: a Python application of 1.0 keeps its unions and its cache and its shared program", ())
def _(daemon: Daemon) -> None:
    daemon.start()
    with Project(daemon) as project:
        shutil.copy(PROGRAMS / "shop.py", project.folder)
        for tree in unpack_sources("4543852f", daemon.place), TREE:
            command = f"env PYTHONPATH={tree}/sdk/python/src python3 -m stepd worker shop"
            require_output(project, command, ["ada@example.org 7", 119, 1])


@case("U5: a TypeScript application of 1.0 compiles and keeps its rows and its shared program", ())
def _(daemon: Daemon) -> None:
    require_node_modules()
    daemon.start()
    with Project(daemon) as project:
        (daemon.place / "node_modules").symlink_to(NODE_MODULES)
        trees = {"old": unpack_sources("4543852f", daemon.place), "new": TREE}
        for name, tree in trees.items():
            shutil.copytree(tree / "sdk/node", project.folder / name / "node_modules/stepd")
            shutil.copy(PROGRAMS / "shop.mts", project.folder / name)

        project.shell("node ../node_modules/.bin/tsc --strict --skipLibCheck --target es2022 "
                      "--lib es2022 --module node16 --types node old/shop.mts new/shop.mts")

        for name in trees:
            command = f"node {name}/node_modules/stepd/bin/stepd-node.js worker {name}/shop.mjs"
            require_output(project, command, ["ada@example.org", str(2**60 + 1), 1])


if __name__ == "__main__":
    sys.exit(main())
