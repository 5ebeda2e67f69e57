"""The worker commands of Python and Node.js: a supervisor, and its step processes."""

import os
import signal
import socket
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True
from supervised import Supervised, in_each_language  # noqa: E402
from case import (  # noqa: E402
    case, children_of, lives, main, require, require_in, require_in_time, wait_for,
)


@case("U10: a call that crashes its step process parks and its neighbours go on side by side", ())
@in_each_language
def _(test):
    test.start()
    shared = {test.hold("a"), test.hold("b"), test.hold("bad", "crash", attempts=9)}
    require(len(shared) == 1, "the calls do not share a process")

    test.release("bad")

    require(len({test.noted(name, "began", 2) for name in ("a", "b")}) == 2, "suspects share one")
    test.ends("bad", "parked")
    require_in("SIGSEGV", test.stepctl("why", "bad"))
    wait_for("the crash is logged", lambda: "last words" in test.stepctl("logs", "bad"))
    for name in "a", "b":
        test.release(name)
        test.ends(name, "succeeded")
        require(len(test.notes(name, "began")) == 2, "a suspect has died again")

    os.kill(test.hold("killed"), signal.SIGKILL)
    test.noted("killed", "began", 2)
    test.finish("killed", "lost")


@case("U5: a call that ignores its stop is killed with its programs before the compensation", ())
@in_each_language
def _(test):
    test.start("--stop-limit 0.5")
    for name, kind in ("hang", "act"), ("block", "act"), ("orphan", "spawn"):
        test.hold(neighbour := f"beside-{name}")
        test.submit(name, name, kind)
        child = test.noted(name, "child")

        test.stepctl("cancel", name)

        test.noted(name, "undone")
        require(not lives(child), f"the program of {name} has outlived its call")
        test.ends(name, "cancelled")
        alone = test.noted(neighbour, "began", 2)
        require(test.run("other") != alone, "a neighbour could interrupt the call again")
        test.release(neighbour)
        test.ends(neighbour, "succeeded")


def held_request(test: Supervised, name: str) -> socket.socket:
    """Submits a saga step, and returns the connection on which its request has arrived."""
    (path := test.folder / "partner").unlink(missing_ok=True)
    with socket.create_server(str(path), family=socket.AF_UNIX) as partner:
        partner.settimeout(60)
        test.submit(name, name, "request")
        connection = partner.accept()[0]
    connection.recv(65536)
    return connection


@case("U5: a rollback waits for a step's request and the supervisor keeps its process", ())
@in_each_language
def _(test: Supervised) -> None:
    test.start()
    with held_request(test, "slow") as request:
        test.stepctl("cancel", "slow")
        process = test.noted("slow", "stopped")

        # Any other call that goes on for a second after its stop has its process replaced.
        until, is_late = time.monotonic() + 1.5, False
        while not is_late:
            is_late = time.monotonic() > until
            require_in_time(test.run("other") == process, "the waiting process was replaced")
        require(not test.notes("slow", "undone"), "the undo has overtaken the request")
        request.sendall(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")

    test.ends("slow", "cancelled")
    require(test.notes("slow", "answered") == test.notes("slow", "undone") == [process],
            "the step was not answered and undone in its process")


@case("U5 C8: a job reports a request that its stopped step has given up", ())
@in_each_language
def _(test: Supervised) -> None:
    def has_warning(name: str) -> bool:
        return "may still take effect" in test.stepctl("logs", name)

    def is_in_doubt(name: str) -> bool:
        return "compensated in doubt" in test.stepctl("why", name)

    test.start()
    for name, is_reported in ("leave", has_warning), ("broken", has_warning), ("lost", is_in_doubt):
        with held_request(test, name) as request:
            test.stepctl("cancel", name)
            process = test.noted(name, "stopped")
            if name == "broken":
                request.close()
            elif name == "lost":
                os.kill(process, signal.SIGKILL)
            test.ends(name, "cancelled")
        wait_for(f"the job {name} reports its request", lambda: is_reported(name))

    test.stop()
    test.start("--stop-limit 1")
    with held_request(test, "late"):
        test.stepctl("cancel", "late")
        test.ends("late", "cancelled")
    # On a slow machine, the stop limit may end the process before it has sent its warning.
    wait_for("the job reports its request", lambda: has_warning("late") or is_in_doubt("late"))


@case("U3 U7: a blocked step process is replaced, and is killed when the worker leaves", ())
@in_each_language
def _(test):
    test.start("--grace 0")
    test.submit("bad", "block")
    child = test.noted("bad", "child")

    require(test.run("next") != test.noted("bad", "began"), "a blocked process has run a call")

    require(lives(child), "a call was killed that nobody has stopped")
    test.stepctl("pause", "bad")  # It would block the next worker.
    test.stop(status=1)
    require(not lives(child), "a program has outlived the worker")


@case("U6: blocked step processes end when their supervisor is killed or frozen", (),
      'worker_lease = "8s"\nworker_outage = "6s"\n')
@in_each_language
def _(test):
    for number in signal.SIGKILL, signal.SIGSTOP:
        test.start()
        test.submit(number.name, "block")
        doomed = test.noted(number.name, "child"), test.noted(number.name, "began")
        test.stepctl("pause", number.name)

        test.worker.send_signal(number)

        wait_for("the group has ended", lambda: not any(map(lives, doomed)))
        test.worker.send_signal(signal.SIGCONT)
        wait_for("the session has ended", lambda: not any(
            each["calls"] for each in test.daemon.get("/v1/workers")["workers"]))
    test.run("thawed")


@case("U6: programs end when their supervisor and step process are killed together", ())
@in_each_language
def _(test):
    test.start()
    test.submit("bad", "hang")
    child = test.noted("bad", "child")
    test.stepctl("pause", "bad")
    watcher, = set(children_of(test.worker.pid)) - {test.noted("bad", "began")}
    wait_for("killall would spare the watcher",
             lambda: Path(f"/proc/{watcher}/comm").read_bytes() == b"step-watcher\n")

    os.kill(watcher, signal.SIGUSR2)  # nodemon signals all descendants.
    for number in signal.SIGSTOP, signal.SIGKILL:
        for process in test.noted("bad", "began"), test.worker.pid:
            os.kill(process, number)

    test.worker.wait(60)
    wait_for("the program has ended", lambda: not lives(child))


@case("U6: Node.js programs end when the supervisor and its watcher die or freeze together", (),
      'worker_lease = "8s"\nworker_outage = "6s"\n')
def _(daemon):
    daemon.start()
    with Supervised(daemon, "node") as test:
        for name in "killed", "frozen":
            test.start()
            test.submit(name, "block")
            child, process = test.noted(name, "child"), test.noted(name, "began")
            test.stepctl("pause", name)
            watcher, = set(children_of(test.worker.pid)) - {process}
            # Without the step process, only the kernel is left to end the program.
            doomed = [watcher, test.worker.pid] + ([process] if name == "killed" else [])
            for each in doomed:
                os.kill(each, signal.SIGSTOP)
            try:
                if name == "frozen":
                    wait_for("the program has ended", lambda: not lives(child), 8 + 3)
            finally:
                for each in doomed[:2]:
                    os.kill(each, signal.SIGKILL)
            test.worker.wait(60)
            wait_for("the group has ended", lambda: not lives(child) and not lives(process))


@case("U6: under a frozen supervisor, the programs of a killed or frozen step process end", (),
      'worker_lease = "8s"\nworker_outage = "6s"\n')
@in_each_language
def _(test):
    test.start("--processes 2 --concurrency 1")
    numbers = signal.SIGKILL, signal.SIGSTOP
    for number in numbers:
        test.submit(number.name, "hang")
        test.noted(number.name, "child")
        test.stepctl("pause", number.name)

    test.worker.send_signal(signal.SIGSTOP)
    try:
        for number in numbers:
            os.kill(test.noted(number.name, "began"), number)

        wait_for("the programs have ended", lambda: not any(
            lives(test.noted(number.name, "child")) for number in numbers), 8 + 3)
        wait_for("the session has ended", lambda: not any(
            each["calls"] for each in test.daemon.get("/v1/workers")["workers"]))
    finally:
        test.worker.send_signal(signal.SIGCONT)
    test.run("thawed")


@case("a supervised module keeps its signal handlers, its logging and a random build label", ())
@in_each_language
def _(test):
    test.write("custom", "")
    test.start("--processes 2 --concurrency 1")
    processes = {test.hold("a"), test.hold("b")}

    test.worker.send_signal(signal.SIGHUP)

    wait_for("both handle it", lambda: set(test.notes("module", "signalled")) == processes)
    for name in "a", "b":
        test.finish(name)
    require(len(test.notes("module", "imported")) == 2, "the processes replace each other")
    if "python" in test.command:
        # The supervisor logs the line itself if the step process stalls for a second.
        require_in_time("custom: connected to stepd" in test.served(), test.served())


@case("U2 U7: step processes work side by side, and are replaced between calls", ())
@in_each_language
def _(test):
    test.start("--processes 2 --concurrency 1 --calls-max 1")
    processes = [test.hold("long"), test.run("a"), test.run("b")]
    require(len(set(processes)) == 3, processes)

    test.write("extra", "")
    test.run("c")
    wait_for("the new step is offered",
             lambda: test.daemon.ask("GET", "/v1/step-types/test.extra")[0] == 200)
    test.run("d")

    for process in test.worker.pid, processes[0]:  # systemd signals all processes.
        os.kill(process, signal.SIGTERM)
    test.finish("long")
    require(test.worker.wait(60) == 0, "the worker has failed")


@case("U6: a module that binds a port is recycled and isolates calls, one process at a time", ())
@in_each_language
def _(test):
    test.write("port", str(test.port))
    test.start("--memory-max 180MB")
    first = test.hold("long")
    require(test.run("small") == test.run("large", "leak") == first, "it was replaced too early")
    wait_for("the port is taken", lambda: "another step process could not start" in test.served())

    test.finish("long")

    require(test.hold("next") != first, "the leak has stayed")
    test.submit("bad", "crash")
    test.noted("next", "began", 2)
    test.release("next")
    test.ends("next", "succeeded")
    test.ends("bad", "compensated")


@case("U12: supervised calls outlive a restart of stepd, and the health checks follow it", (),
      'worker_lease = "60s"\nstop_grace = "6s"\n')
@in_each_language
def _(test):
    test.start(f"--health 127.0.0.1:{test.port}")
    require(test.health("/") == 404, "an unknown path is served")
    for end in test.daemon.stop, test.daemon.kill:
        running, ended, cancelled = names = [f"{end.__name__}-{each}" for each in range(3)]
        for name in names:
            test.hold(name)

        end()
        test.release(ended)
        wait_for("the worker is not ready", lambda: test.health("/ready") == 503)
        require(test.health("/live") == 200, "a container would be restarted")
        test.daemon.start()

        wait_for("the worker is ready", lambda: test.health("/ready") == 200)
        test.ends(ended, "succeeded", "succeeded")
        test.stepctl("cancel", cancelled)
        test.ends(cancelled, "cancelled", "cancelled", "succeeded")
        test.finish(running)
    test.run("last", "check_connected")


@case("U11: a function's turn does not wait for the slots of supervised steps", ("wait",))
@in_each_language
def _(test):
    test.start("--concurrency 1")
    test.hold("slow", kind="limited")

    test.daemon.stepctl("event", "send", "slow")

    test.ends("slow", "succeeded")


@case("a supervisor names a bad flag, and gives up on a module that does not start", ())
@in_each_language
def _(test):
    for flags in "--processes 0", "--calls-max 0", "--memory-max 512", "--health 8080":
        require_in(flags.split()[0], test.shell(f"{test.command} {flags} 2>&1", 1))
    test.start("--calls-max 1")
    children = children_of(test.worker.pid)

    test.write("broken", "")
    test.run("last")

    require(test.worker.wait(120) == 1, "the status does not ask for a restart")
    require_in(["the module is broken", "could not start 5 times in a row"], test.served())
    wait_for("no process is left", lambda: not any(map(lives, children)))
    imports = len(test.notes("module", "imported"))
    require_in(["the module is broken", "the step process could not start: it exited"],
               test.shell(f"{test.command} 2>&1", 1))
    require(len(test.notes("module", "imported")) == imports + 1 < 10, "it has tried too often")


if __name__ == "__main__":
    sys.exit(main())
