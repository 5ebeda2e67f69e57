"""The Python package without the names that Windows or macOS lacks; see other_systems/."""

import signal
import sys

sys.dont_write_bytecode = True
from applications import HERE  # noqa: E402
from case import case, listen_on_port, lives, main, require, require_in  # noqa: E402
from daemon import Daemon  # noqa: E402
from python_projects import Project  # noqa: E402
from supervised import Supervised  # noqa: E402

SHOP = """
import asyncio, subprocess, stepd

worker = stepd.Worker()

@worker.step("shop.count")
def count() -> int:
    return subprocess.call("exit 3", shell=True)

@worker.step("shop.double")
async def double(number: int) -> int:
    return await asyncio.to_thread(lambda: 2 * number)

@worker.workflow("shop.order")
async def order(flow: stepd.Flow) -> int:
    return await flow.run(double, await flow.run(count))

if __name__ == "__main__":
    worker.run()
"""

CLIENTS = """
import asyncio, os, sys, unittest.mock
sys.modules["pytest"] = unittest.mock.Mock()  # pytest itself would need the real Windows.
import stepd.pytest_plugin, stepd.steps, stepd.testing, stepd.transactions
from shop import order, worker

assert not hasattr(os, "fork")
assert stepd.testing.WorkflowKit(worker).run(order).output == 6
stepd.steps.Steps().start(0).abort()
uses = [lambda: stepd.Client().run(order.job(), timeout=60),
        lambda: asyncio.run(stepd.AsyncClient().run(order.job(), timeout=60))]
assert [use().output for use in uses] == [6, 6]

os.environ["STEPD_SERVER"] = "unix:absent.sock"
for use in *uses, worker.start:
    with unittest.TestCase().assertRaisesRegex(stepd.Refused, "set STEPD_SERVER to tcp:"):
        use()
del os.environ["STEPD_SERVER"]
stepd.Client()
"""


def imitate(project: Project, system: str) -> None:
    project.environment["PYTHONPATH"] += f":{HERE}/other_systems"
    project.environment["IMITATED_SYSTEM"] = system


@case("Python clients and workers need nothing that Windows lacks", ())
def _(daemon: Daemon) -> None:
    port = listen_on_port(daemon)
    with Project(daemon, STEPD_SERVER=f"tcp:127.0.0.1:{port}",
                 STEPD_TOKEN_FILE="operate") as project:
        imitate(project, "win32")
        for role, *flags in ["operate"], ["work", "--steps", "shop."]:
            token = daemon.stepctl("-q", "token", "add", role, "--role", role, *flags).stdout
            project.write(role, f"\ufeff{token.strip()}\r\n")
        project.write("shop.py", SHOP)

        # SIGQUIT stands for Ctrl-Break.
        for command, number in ("shop.py", signal.SIGINT), ("-m stepd worker shop", signal.SIGQUIT):
            worker = project.launch(f"env STEPD_TOKEN_FILE=work python3 {command}")
            project.python(CLIENTS)
            worker.send_signal(number)
            require(worker.wait(60) == 0, project.served())

        require("Traceback" not in project.served(), project.served())
        require_in("need a supervisor",
                   project.shell("python3 -m stepd worker shop --processes 2 2>&1", 1))


@case("U5: the Python supervisor needs nothing that macOS lacks", ())
def _(daemon: Daemon) -> None:
    daemon.start()
    with Supervised(daemon, "python") as test:
        imitate(test, "darwin")
        test.start("--stop-limit 0.5 --memory-max 1GB")
        test.submit("bad", "hang")
        child = test.noted("bad", "child")

        test.stepctl("cancel", "bad")

        test.ends("bad", "cancelled")
        require(not lives(child), "the program has outlived its call")
        test.run("good")
        require("Traceback" not in test.served(), test.served())


if __name__ == "__main__":
    sys.exit(main())
