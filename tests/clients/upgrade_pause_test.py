"""Clients, stepctl and workers ride out a stop, a migration and a start with their defaults."""

import contextlib
import json
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "workers"))
from applications import Application, environment_of  # noqa: E402
from case import Daemon, case, listen_on_port, main, require, step, wait_for  # noqa: E402
from harness import PLUGIN, Fleet, listed_workers  # noqa: E402
from nginx import token_file  # noqa: E402
from postgres import Cluster, Postgres, postgres_program  # noqa: E402
from stores import UNDO_LAST_MIGRATION, edit_store  # noqa: E402

LANGUAGES = ("c++", "python", "node")
NOOP = {"steps": [step("it", "demo.noop")]}
HELD = {"steps": [step("before", "check.plain"), step("after", "check.plain")]}
# A worker keeps its call for at least half the lease, which covers the pause on a busy machine.
CONFIG = 'worker_lease = "60s"\nstop_grace = "10s"\n'


@contextlib.contextmanager
def stopped_under_load(daemon: Daemon) -> Iterator[None]:
    """Stops the daemon amid calls and waits, and sends it more work. The block must start it."""
    port = listen_on_port(daemon)
    daemon.command[-1] = f"tcp:127.0.0.1:{port}"
    settings = {"server": f"http://127.0.0.1:{port}",
                "token_file": str(token_file(daemon, "app", "--role", "operate"))}
    remote = {f"STEPD_{name.upper()}": value for name, value in settings.items()}
    calls, commands = [], []

    def stepctl(*arguments: str) -> None:
        commands.append(stack.enter_context(subprocess.Popen(
            [daemon.build / "bin/stepctl", *arguments], env=environment_of(daemon) | remote,
            stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)))
        stack.callback(commands[-1].kill)

    def run_from_each_client(clients: list[Application], job: dict[str, object]) -> None:
        for app in clients:
            app.send("run", job=job)
        (daemon.place / "job.json").write_text(json.dumps(job), encoding="utf-8")
        stepctl("job", "submit", str(daemon.place / "job.json"), "--wait")

    with Fleet(daemon, calls.append) as fleet, contextlib.ExitStack() as stack:
        for kind, slots in (("python", 2), ("node", 1), (PLUGIN, 1)):
            fleet.launch(kind, slots=slots)
        wait_for("the workers connect", lambda: len(listed_workers(daemon)) == 3)
        apps = [stack.enter_context(Application(daemon, language)) for language in 2 * LANGUAGES]
        for app in apps:
            app.ask("connect", **settings)
        run_from_each_client(apps[:3], HELD)
        wait_for("all slots are taken", lambda: len(calls) == 4)
        daemon.signal(signal.SIGTERM)
        require(daemon.exit_code() == 0, "the stop has failed")
        run_from_each_client(apps[3:], NOOP)
        stepctl("event", "send", "paid")
        stepctl("message", "publish", "shop.ordered")
        for command in commands[1:]:
            require("waiting" in command.stderr.readline(), f"{command.args} does not wait")

        yield

        for call in calls[:4]:
            call.end()
        wait_for("all workers get the next step", lambda: len(calls) == 8)
        for call in calls[4:]:
            require(call["step"] == "after", f"{call} was repeated")
            call.end()
        for app in apps:
            require(app.result()["state"] == "succeeded", f"{app} has lost its job")
        for command in commands:
            require(command.wait(60) == 0, f"{command.args}: {command.stderr.read()}")
        jobs = daemon.get("/v1/status")["jobs"]
        require(jobs == {"succeeded": 8}, jobs)


@contextlib.contextmanager
def open_transaction(server: Postgres, statement: str) -> Iterator[str]:
    """Yields the process id of a session that holds the statement's locks."""
    with subprocess.Popen([postgres_program("psql"), "-XqAt", server.url], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as session:
        print(f"BEGIN; {statement}; SELECT pg_backend_pid();", file=session.stdin, flush=True)
        yield session.stdout.readline().strip()


@case("N10: clients and workers ride out a migration of SQLite", config=CONFIG)
def _(daemon):
    with stopped_under_load(daemon):
        edit_store(daemon, *UNDO_LAST_MIGRATION)
        daemon.start()


@case("N10: clients and workers ride out a migration that passes a reader and names its blocker",
      config=CONFIG)
def _(daemon):
    with Cluster(daemon, 1) as cluster, stopped_under_load(host := cluster.hosts[0]):
        cluster.server.sql(UNDO_LAST_MIGRATION[1])
        cluster.enter(open_transaction(cluster.server, "LOCK job, job_tag IN ACCESS SHARE MODE"))
        with open_transaction(cluster.server, "LOCK store IN SHARE MODE") as process:
            host.launch()
            blocker = f"session {process} (login stepd, psql), which holds a lock on store"
            wait_for("the log names the session", lambda: blocker in host.log.read_text())
            wait_for("the port answers 503", lambda: "still starting" in host.log.read_text())


if __name__ == "__main__":
    sys.exit(main())
