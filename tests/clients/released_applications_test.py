"""Applications of 1.0, such as those in tests/released/programs, keep their results."""

import json
import shutil
import sys

sys.dont_write_bytecode = True
from applications import NODE_MODULES, TREE, require_node_modules  # noqa: E402
from case import case, main, require, step, submit, wait_for_state  # noqa: E402
from connector import start_with  # noqa: E402
from daemon import Daemon  # noqa: E402
from held_calls import reason  # noqa: E402
from python_projects import Project  # noqa: E402
from recorder import Recorder  # noqa: E402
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


@case("C8: a saga step that reports an unknown effect is probed and retried at once",
      ("demo", "remote"))
def _(daemon: Daemon) -> None:
    server = Recorder()
    unknown, none, done = ((200, {}, json.dumps({"outcome": outcome, "code": "reset"}).encode())
                           for outcome in ("effect_unknown", "no_effect", "succeeded"))
    server.script = [unknown, none, done, done, unknown]
    start_with(daemon, f'[plugin.remote.steps."shop.pay"]\nurl = "{server.url}"\n'
               'compensate = true\nprobe = true\ntimeout = "1h"\nretry = {initial = "1ms"}\n')

    job = submit(daemon, {"steps": [step("it", "shop.pay"), step("no", "demo.refuse")]})

    require(wait_for_state(daemon, job, "compensated")["steps"][0]["compensated_in_doubt"], job)
    phases = [json.loads(each.body)["phase"] for each in server.requests]
    require(phases == ["execute", "probe", "execute", "compensate"], phases)

    # After the last attempt, the rollback gives the server's own request time to end.
    job = submit(daemon, {"steps": [step("it", "shop.pay", retry={"attempts_max": 1})]})
    reason(daemon, job, "request_in_doubt")


if __name__ == "__main__":
    sys.exit(main())
