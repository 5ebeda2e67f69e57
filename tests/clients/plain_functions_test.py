"""A function does what its code says, in each language: clean-ups, awaits, races and fan-outs."""

import contextlib
import subprocess
import sys
from collections.abc import Iterator

sys.dont_write_bytecode = True
from applications import HERE, PYTHON, TREE, environment_of, require_node_modules  # noqa: E402
from case import SETTLED, Daemon, case, main, require, require_in, require_in_time  # noqa: E402
from case import shown, wait_for, wait_for_state  # noqa: E402
from go_programs import program  # noqa: E402
from held_calls import start_with_service  # noqa: E402
from served_functions import PLUGINS, Stories  # noqa: E402

RELEASED = "lock work unlock -work -lock"


def command_of(language: str) -> list[object]:
    if language == "go":
        return [program("functions"), "plain", "100"]
    if language == "python":
        return [PYTHON, "-B", "-m", "stepd", "worker", "plain_functions"]
    require_node_modules()
    return ["node", TREE / "sdk/node/bin/stepd-node.js", "worker", "plain_functions.cjs"]


@contextlib.contextmanager
def deployed(daemon: Daemon, language: str, version: int = 1) -> Iterator[None]:
    """Version 2 has renamed the field `cents` to `total`. The plugin stays after the block."""
    if language == "c++":
        binary = (daemon.build / "tests/plain.so").read_bytes()
        binary = binary.replace(b"\0cents\0", b"\0total\0") if version == 2 else binary
        staged = daemon.place / "plain.so"
        staged.write_bytes(binary.replace(b"9.66.1", b"9.66.%d" % version))
        staged.rename(daemon.place / "plugins/plain.so")
        wait_for("the build is loaded", lambda: f"plain 9.66.{version}" in daemon.ask(
            "GET", "/v1/step-types/plain.locked")[1])
        yield
        return
    environment = environment_of(daemon) | {
        "VERSION": str(version), "STEPD_BUILD": str(version),
        "NODE_PATH": str(HERE / "node_modules"), "PYTHONPATH": str(TREE / "sdk/python/src")}
    with subprocess.Popen(command_of(language), env=environment, cwd=HERE) as worker:
        def is_connected() -> bool:
            require(worker.poll() is None, "the worker has ended")
            return bool(daemon.get("/v1/workers")["workers"])

        try:
            wait_for("the worker has connected", is_connected)
            yield
        finally:
            worker.terminate()


def release_a_lock(test: Stories) -> None:
    job = test.until(test.start("plain.locked"))
    test.send(job, "go")
    test.ends(job, "succeeded", "lock work unlock")

    test.cancel(job := test.until(test.start("plain.locked")))
    test.ends(job, "cancelled", RELEASED)

    # The running step is stopped and undone before the clean-up.
    test.service.hold("work")
    job = test.start("plain.locked")
    test.service.wait_for_active("work")
    test.cancel(job)
    test.release_once_stopped(job)
    test.ends(job, "cancelled", "lock work -work unlock -lock")

    test.cancel(job := test.until(test.start("plain.outer")))
    test.ends(job, "cancelled", f"open {RELEASED} close -open")


def pass_a_deadline(test: Stories) -> None:
    for seconds in (1, 4, 20):
        job = test.start("plain.locked", deadline=f"{seconds}s")
        wait_for_state(test.daemon, job, *SETTLED)
        if test.has_begun(job, "wait.event#1"):
            ended = test.ends(job, "compensated", RELEASED)
            require(ended["error"]["code"] == "deadline", ended["error"])
            return
        test.service.calls.clear()
    require_in_time(False, "the function has not reached its wait before the deadline")


def stop_carrying_on(test: Stories, language: str) -> None:
    test.refuse("mail0")
    test.service.hold("mail2")
    job = test.start("plain.mails")
    test.service.wait_for_active("mail2")
    test.cancel(job)
    test.release_once_stopped(job)
    # Only a `catch` of Node.js takes the cancel, and then reaches the next mail.
    test.ends(job, "cancelled", "mail0 mail1 mail2 -mail2 -mail1", attention=language == "node")

    test.cancel(job := test.until(test.start("plain.stubborn")))
    # Go unwinds despite `recover`, so it never reaches the step.
    test.ends(job, "cancelled", "", attention=language != "go")
    if language != "go":
        require_in(["hidden_effect", "api.call"], test.why(job))


def clean_up(daemon: Daemon, language: str) -> None:
    test = Stories(daemon, start_with_service(daemon))
    with deployed(daemon, language):
        release_a_lock(test)
        pass_a_deadline(test)
        stop_carrying_on(test, language)
        job = test.until(test.start("plain.outer"))
        test.service.hold("unlock")
        test.cancel(job)
        test.service.wait_for_active("unlock")
    # The new worker replays the inner function with its cancel, and the outer one up to it.
    with deployed(daemon, language, 3):
        test.service.release()
        test.ends(job, "cancelled", f"open {RELEASED} close -open")


def start_unlocking(test: Stories, gathers: bool) -> str:
    """The function ends while another task holds the lock. It fails if it gathers that task."""
    test.refuse(*["ship"] * gathers)
    test.service.hold("unlock")
    job = test.until(test.start("plain.siblings", {"gathers": gathers}))
    test.send(job, "ship")
    test.service.wait_for_active("unlock")
    return job


def finish_unlocking(test: Stories, job: str, gathers: bool) -> None:
    test.service.release()
    if gathers:
        ended = test.ends(job, "compensated", "lock work ship unlock -unlock -work -lock")
        require(ended["error"]["code"] == "http_200", ended["error"])
    else:
        require(test.ends(job, "succeeded", "lock work ship unlock")["output"] == "shipped", job)
    require(not (lines := test.daemon.get(f"/v1/jobs/{job}/logs")["lines"]), lines)


def end_beside_a_task(daemon: Daemon, language: str) -> None:
    test = Stories(daemon, start_with_service(daemon))
    for gathers in True, False:
        with deployed(daemon, language):
            finish_unlocking(test, start_unlocking(test, gathers), gathers)
            # A cancel stops and undoes the clean-up's step, so an operator must look.
            test.cancel(job := start_unlocking(test, gathers))
            test.release_once_stopped(job)
            undone = "-work -lock" if gathers else "-ship -work -lock"
            test.ends(job, "cancelled", f"lock work ship unlock -unlock {undone}", attention=True)
            job = start_unlocking(test, gathers)
        with deployed(daemon, language, 3):
            finish_unlocking(test, job, gathers)


def forget_an_await(test: Stories) -> None:
    test.ends(test.start("plain.forgetful"), "succeeded", "charge ship")

    test.refuse("ship")
    ended = test.ends(test.start("plain.forgetful"), "compensated", "charge ship -charge")
    require_in(["never awaited"], ended["error"]["message"])


def race_in_a_loop(test: Stories) -> None:
    for held, calls in (("ask", "ask"), ("remind", "ask remind"), (None, "ask remind remind")):
        test.service.hold(held)
        job = test.start("plain.approval")
        if held:
            test.service.wait_for_active(held)
        else:
            wait_for("the third race has begun", lambda: test.has_begun(job, "wait.sleep#3"))
        test.send(job, "approve", "by Ada")
        test.service.release()
        ended = test.ends(job, "succeeded", calls)
        require(ended["output"] == "by Ada" and not test.daemon.notices(job), ended)
        require(not test.daemon.get(f"/v1/jobs/{job}/logs")["lines"], "it has a warning")


def select(test: Stories) -> None:
    test.service.hold("a", "b", "c")
    job = test.start("plain.selector")
    test.service.wait_for_active("a", "b", "c")
    for name in "cab":
        test.service.release(name)
        wait_for(f"it has got {name}", lambda: test.service.names(f"got-{name}"))
    require(test.service.names()[3:] == ["got-c", "got-a", "got-b"], test.calls())
    test.ends(job, "succeeded", None)


def slide(test: Stories, function: str, *refused: str) -> str:
    """Two of five items run at a time. The second and third pass the first, which is slow."""
    test.refuse(*refused)
    test.service.hold(*(f"item{number}" for number in range(5)))
    job = test.start(function, {"numbers": list(range(5))})
    for number in (1, 2, 3):
        test.service.wait_for_active("item0", f"item{number}")
        require(test.service.peak() == 2, test.service.calls)
        test.service.release(f"item{number}")
    return job


def fan_out(test: Stories) -> None:
    for function in ("plain.window", "plain.items"):
        job = slide(test, function)
        test.service.release()
        require(test.ends(job, "succeeded", None)["output"] == [0, 1, 4, 9, 16], function)

    job = slide(test, "plain.batch", "item3")
    test.release_once_stopped(job)
    wait_for_state(test.daemon, job, *SETTLED)
    *undone, last = test.calls().split()[4:]
    require((sorted(undone), last) == (["-item0", "-item1", "-item2"], "caught"), test.calls())
    test.ends(job, "succeeded", None)

    for numbers in ([], list(range(25))):
        ended = test.ends(test.start("plain.squares", {"numbers": numbers}), "succeeded", "")
        require(ended["output"] == [number * number for number in numbers], ended["output"])
    job = test.start("plain.squares", {"numbers": [-1]})
    require(wait_for_state(test.daemon, job, *SETTLED)["error"]["code"] == "negative", "its code")


def rename_a_field(test: Stories, language: str, job: str) -> None:
    with deployed(test.daemon, language, 2):
        test.send(job, "go")
        wait_for("the job stops", lambda: (found := shown(test.daemon, job))["attention"]
                 or found["state"] in {*SETTLED, "parked"} or "total" in test.why(job))
        # A C++ function may go on with the replaced build.
        if language == "c++" and test.calls():
            test.ends(job, "succeeded", "charge500")
            return
        require(not test.calls(), f"the renamed field has led to {test.calls()}")
        require_in(["cents", "total"], test.why(job))
    with deployed(test.daemon, language, 3):
        test.daemon.stepctl("job", "retry", job, check=False)  # It may have gone on already.
        wait_for_state(test.daemon, job, "succeeded")
        test.ends(job, "succeeded", "charge500")


def lose_nothing(daemon: Daemon, language: str) -> None:
    test = Stories(daemon, start_with_service(daemon))
    with deployed(daemon, language):
        for story in (forget_an_await, race_in_a_loop, select, fan_out):
            story(test)
        # Node.js has types only for arguments. The other functions get the bill from a step.
        job = test.until(test.start("plain.invoice", {"cents": 500} if language == "node" else {}))
    rename_a_field(test, language, job)


@case("H17: a cancel runs the clean-up of a Python function", PLUGINS)
def _(daemon: Daemon) -> None:
    clean_up(daemon, "python")


@case("H17: a cancel runs the clean-up of a Node function", PLUGINS)
def _(daemon: Daemon) -> None:
    clean_up(daemon, "node")


@case("H17: a cancel runs the clean-up of a Go function", PLUGINS)
def _(daemon: Daemon) -> None:
    clean_up(daemon, "go")


@case("H17: a cancel runs the clean-up of a C++ function", PLUGINS)
def _(daemon: Daemon) -> None:
    clean_up(daemon, "c++")


@case("H17: the end of a Python function runs the clean-ups of its other tasks", PLUGINS)
def _(daemon: Daemon) -> None:
    end_beside_a_task(daemon, "python")


@case("H17: the end of a Node function runs the clean-ups of its other tasks", PLUGINS)
def _(daemon: Daemon) -> None:
    end_beside_a_task(daemon, "node")


@case("H18 H19: a Python function fans out and loses no step or event or value", PLUGINS)
def _(daemon: Daemon) -> None:
    lose_nothing(daemon, "python")


@case("H18 H19: a Node function fans out and loses no step or event or value", PLUGINS)
def _(daemon: Daemon) -> None:
    lose_nothing(daemon, "node")


@case("H18 H19: a Go function fans out and loses no step or event or value", PLUGINS)
def _(daemon: Daemon) -> None:
    lose_nothing(daemon, "go")


@case("H18 H19: a C++ function fans out and loses no step or event or value", PLUGINS)
def _(daemon: Daemon) -> None:
    lose_nothing(daemon, "c++")


if __name__ == "__main__":
    sys.exit(main())
