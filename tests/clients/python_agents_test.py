"""Agent frameworks in Python's workflow functions. All models are mocks."""

import socket
import sys

sys.dont_write_bytecode = True
from applications import HERE  # noqa: E402
from case import case, main, require, require_in, submit, wait_for, wait_for_state  # noqa: E402
from python_projects import Project  # noqa: E402
from stores import stored_bytes  # noqa: E402


@case("H2 H6: anyio and three agent frameworks run in a function and in the kit", ("wait",))
def _(daemon):
    daemon.start()
    with Project(daemon) as project:
        project.shell(f"python3 {HERE}/python_library_checks.py")


@case("the Pydantic AI guide runs and the adapter works in the kit", ("wait",))
def _(daemon):
    daemon.start()
    with Project(daemon, PYTHONUNBUFFERED="1") as project:
        project.follow("pydantic-ai.md", {})
        require(project.served().count("cancelled the hotel") == 1, project.served())
        project.shell(f"python3 {HERE}/python_agent_trip.py")


@case("H3: an agent's history fits changed tools, and has whole answers, usage and no secret", ())
def _(daemon):
    with Project(daemon) as project:
        project.shell(f"python3 {HERE}/python_agent_deploys.py")
        project.shell(f"python3 {HERE}/python_agent_records.py")


@case("H3 C1: an agent survives kill -9 and a renamed tool, and undoes its booking", ("wait",))
def _(daemon):
    daemon.start()
    with Project(daemon) as project:
        project.write("trip.py", source := (HERE / "python_agent_trip.py").read_text("utf-8"))
        project.write("effects", "")

        def effects():
            return (project.folder / "effects").read_text("utf-8").splitlines()

        # Without a supervisor, one signal ends the whole worker.
        command = "python3 -c 'import trip; trip.worker.run()'"
        worker = project.launch(command)
        script = [["book", {"city": "Atlantis"}], ["book", {"city": "Oslo"}], ["hold", {}],
                  ["pay", {}]]
        job = submit(daemon, ("trip.plan", {"script": script}))
        wait_for("the tool runs", lambda: "hold" in effects())
        worker.kill()
        worker.wait()
        project.write("released", "")
        project.write("trip.py", source.replace("def book(", "def reserve("))
        project.launch(command)
        # Otherwise stepd would wait 20 s for the dead worker to come back.
        daemon.stepctl("worker", "bury", f"{socket.gethostname()}:{worker.pid}")
        ended = wait_for_state(daemon, job, "compensated", "failed", "parked")
        require(ended["error"]["code"] == "card_declined" and not ended["attention"], ended)
        require(effects() == ["request 0", "request 1", "book Oslo Ada", "request 2", "hold",
                              "hold", "request 3", "cancel Oslo Ada room-7"], effects())

        script = [["reserve", {"city": "Rome", "nights": 9}]]
        job = submit(daemon, ("trip.plan", {"script": script}))
        wait_for("a person is asked", lambda: "notify reserve Rome 9" in effects())
        daemon.stepctl("event", "send", f"approve/{job}/1")  # This is what `why` suggests.
        wait_for("`why` asks again", lambda: "approval:2 (send the data true or false)"
                 in daemon.stepctl("job", "why", job).stdout)
        require_in("--data true", daemon.stepctl("job", "logs", job).stdout)
        daemon.stepctl("event", "send", f"approve/{job}/1", "--data", "true")
        require(wait_for_state(daemon, job, "succeeded")["output"] == "All done: room-7", effects())
        require(not daemon.get("/v1/events?kept=true")["events"], "the approval counts as unread")
        watched = daemon.stepctl("job", "watch", job, "--chunks").stdout
        require("All done: room-7" in watched, watched)
        require("Oslo" not in daemon.log.read_text("utf-8"), daemon.last_words())


@case("Z1 Z3: an agent reads forty pages and a photo through kill -9 of stepd", ("wait",))
def _(daemon):
    daemon.start()
    with Project(daemon) as project:
        project.write("reader.py", (HERE / "python_agent_reader.py").read_text("utf-8"))
        project.write("effects", "")

        def pages():
            return list(map(int, (project.folder / "effects").read_text("utf-8").split()))

        project.launch("python3 -m stepd worker reader")
        before = stored_bytes(daemon)
        job = submit(daemon, ("reader.run", {}))
        wait_for("half of the pages are read", lambda: 20 in pages(), patience=120)
        daemon.kill()
        daemon.start()
        project.write("released", "")
        wait_for("all pages are read", lambda: 39 in pages(), patience=120)
        ended = wait_for_state(daemon, job, "succeeded", "failed", "parked")
        require(ended["output"] == "read 40 pages" and pages() == list(range(40)), pages())
        data, grown = 40 * 300_000 + 1_500_000, stored_bytes(daemon) - before
        print(f"{data} bytes of data have grown the store by {grown}")
        require(grown < 2 * data, grown)


@case("the adapter passes Pydantic AI's conformance suite", ("wait",))
def _(daemon):
    daemon.start()
    with Project(daemon) as project:
        print(project.shell("python3 -m pytest -q -rs --tb=short -p no:cacheprovider --rootdir . "
                            f"{HERE}/python_agent_conformance.py"))


if __name__ == "__main__":
    sys.exit(main())
