"""What only the Python worker has. tests/workers checks the protocol, for every language."""

import sys

sys.dont_write_bytecode = True
from applications import HERE  # noqa: E402
from case import (  # noqa: E402
    case, children_of, listen_on_port, lives, main, require, require_in, submit, wait_for,
    wait_for_state,
)
from python_projects import Project  # noqa: E402

WORKER = "python3 -m stepd worker"
SHOP = """
import stepd
from stepd.steps import Steps
from version import VERSION

steps, worker, empty = Steps(), stepd.Worker(), stepd.Worker()
steps.step("shop.version")(lambda: VERSION)
worker.include(steps)
worker.run()
"""


def shop(daemon):
    project = Project(daemon)
    project.write("shop.py", SHOP)
    project.write("version.py", "VERSION = 1")
    return project


def version(daemon):
    return wait_for_state(daemon, submit(daemon, ("shop.version", {})), "succeeded")["output"]


@case("the Python worker command says what is wrong with its input", ())
def _(daemon):
    with shop(daemon) as project:
        for arguments, message in {
            "shop.py": "is not MODULE[:NAME]",
            "shpo": "there is no module shpo",
            "shop:app": "use shop:steps",
            "shop:empty": "the worker has no steps",
            "shop --concurrency 0": "from 1 to 10000",
            "shop --server nowhere": "is not an address of stepd",
        }.items():
            output = project.shell(f"{WORKER} {arguments} 2>&1", 1)
            require(message in output and "Traceback" not in output, output)
        require_in("pip install websockets", project.shell("python3 -S shop.py 2>&1", 1))


@case("U1: the Python worker command connects over TLS with its flags and checks the certificate",
      (), '[tls]\ncertificate = "shop/cert.pem"\nkey = "shop/key.pem"\n')
def _(daemon):
    with shop(daemon) as project:
        new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        project.shell(f"{new} -subj /CN=ca -keyout ca.key -out ca.pem\n"
                      f"{new} -subj /CN=test -addext subjectAltName=IP:127.0.0.1 -CA ca.pem "
                      "-CAkey ca.key -keyout key.pem -out cert.pem")
        port = listen_on_port(daemon, "tls")
        project.shell("stepctl -q token add shop --role work --steps shop. >token; echo no >wrong")
        command = f"{WORKER} shop:steps --server tls:127.0.0.1:{port} --token-file"

        require_in(["refuses the worker", "token"],
                   project.shell(f"{command} wrong --ca-file ca.pem 2>&1", 1))
        distrustful = project.launch(f"{command} token")
        wait_for("the certificate is refused", lambda: "verify failed" in project.served())
        worker = project.launch(f"{command} token --ca-file ca.pem --name ann --build v7 "
                                "--concurrency 3")

        require(version(daemon) == 1, project.served())
        listed, = daemon.get("/v1/workers")["workers"]
        require([listed[key] for key in ("name", "build", "slots")] == ["ann", "v7", 3], listed)
        for process in worker, distrustful:
            process.terminate()
            require(process.wait(60) == 0, project.served())


@case("a Python worker reloads after each change and outlives a syntax error", ())
def _(daemon):
    daemon.start()
    with shop(daemon) as project:
        supervisor = project.launch(f"{WORKER} shop --reload")
        require(version(daemon) == 1, project.served())

        project.write("version.py", "VERSION = (")
        wait_for("the error is shown", lambda: "SyntaxError" in project.served())
        project.write("next", "VERSION = 2")
        (project.folder / "next").replace(project.folder / "version.py")
        require(version(daemon) == 2, project.served())

        children = children_of(supervisor.pid)
        supervisor.kill()
        wait_for("the worker has left", lambda: not any(map(lives, children)))


@case("U4 U5 U7: a Python worker runs inside a program and its event loop", ())
def _(daemon):
    daemon.start()
    with Project(daemon) as project:
        project.shell(f"python3 {HERE}/python_worker_checks.py")


@case("U18: the sessions of a Python worker keep their calls apart and all report its leaving", ())
def _(daemon):
    with Project(daemon) as project:
        project.shell(f"python3 {HERE}/python_session_checks.py")


if __name__ == "__main__":
    sys.exit(main())
