"""Instances keep their state in each language, as classes and as loops.

../end_to_end/instance_requests_test.py has the daemon's part.
"""

import contextlib
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

sys.dont_write_bytecode = True
from applications import HERE, PYTHON, TREE, environment_of, require_node_modules  # noqa: E402
from case import Daemon, case, main, require, require_in, shown  # noqa: E402
from case import wait_for, wait_for_state  # noqa: E402
from go_programs import program  # noqa: E402
from held_calls import start_with_service  # noqa: E402
from served_functions import PLUGINS  # noqa: E402
from served_instances import Instances  # noqa: E402


def launch(daemon: Daemon, language: str, version: int, verb: str, **options: Any) -> Any:
    """Starts a version of the language's program. The verb is `worker` or `replay`."""
    if language == "go":
        command = [program("functions"), f"instances-{verb}", "100"]
    elif language == "python":
        command = [PYTHON, "-B", "-m", "stepd", verb, "instance_classes"]
    else:
        require_node_modules()
        command = ["node", TREE / "sdk/node/bin/stepd-node.js", verb, "instance_classes.cjs"]
    environment = environment_of(daemon) | {
        "VERSION": str(version), "STEPD_BUILD": str(version),
        "NODE_PATH": str(HERE / "node_modules"), "PYTHONPATH": str(TREE / "sdk/python/src")}
    return subprocess.Popen(command, env=environment, cwd=HERE, stdin=subprocess.DEVNULL, **options)


def deploy_plugin(daemon: Daemon, version: int, *flags: str, check: bool = True) -> Any:
    binary = (daemon.build / "tests/instances.so").read_bytes()
    staged = daemon.place / "instances.so"
    staged.write_bytes(binary.replace(b"9.67.1", b"9.67.%d" % version))
    return daemon.stepctl("plugin", "deploy", staged, *flags, check=check)


@contextlib.contextmanager
def deployed(daemon: Daemon, language: str, version: int = 1) -> Iterator[None]:
    """The plugin stays after the block."""
    def has_names() -> bool:
        return bool(daemon.ask("GET", "/v1/workflows/shop.loop")[0] == 200)

    if language == "c++":
        deploy_plugin(daemon, version)
        wait_for("the functions have names", has_names)
        yield
        return
    with launch(daemon, language, version, "worker") as worker:
        def is_connected() -> bool:
            require(worker.poll() is None, "the worker has ended")
            builds = [each["build"] for each in daemon.get("/v1/workers")["workers"]]
            return str(version) in builds and has_names()

        try:
            wait_for("the worker has connected", is_connected)
            yield
        finally:
            worker.terminate()


def objection(daemon: Daemon, language: str, version: int) -> str:
    """Returns what the check before a deploy reports. It must fail."""
    if language == "c++":
        answer = deploy_plugin(daemon, version, "--replay", check=False)
        code, text = answer.returncode, answer.stdout + answer.stderr
    else:
        with launch(daemon, language, version, "replay", stdout=subprocess.PIPE,
                    stderr=subprocess.STDOUT, text=True) as check:
            text, code = check.communicate()[0], check.returncode
    require(code != 0, f"the check has passed version {version}: {text}")
    return str(text)


def refuse_one_request(test: Instances) -> None:
    test.replies(test.request("wallet/ada", "top_up", cents=500), 500)
    test.refuse("vase")
    test.service.hold("cup")
    cup, yacht, vase, pen = [
        test.request("wallet/ada", "buy", item=item, cents=cents)
        for item, cents in (("cup", 100), ("yacht", 900), ("vase", 5), ("pen", 20))]
    test.service.wait_for_active("cup")
    test.holds("wallet/ada", {"balance": 500, "items": []})
    test.replies(test.request("wallet/bob", "top_up", cents=7), 7)
    test.service.release()

    test.replies(cup, {"item": "cup", "balance": 400})
    test.refuses(yacht, "no_funds", "ada cannot pay")
    test.refuses(vase, "http_200")
    test.replies(pen, {"item": "pen", "balance": 380})
    test.holds("wallet/ada", {"balance": 380, "items": ["cup", "pen"]})
    test.has_called("cup yacht -yacht vase pen")
    # The sends were stored with their requests, so they are ahead of this one.
    test.replies(test.request("wallet/till", "top_up", cents=0), 120)


def send_wrong_data(test: Instances) -> None:
    for key, data in (("top_up", {"cents": "five"}), ("top_up", {"cents": None, "euros": 5}),
                      ("top_up", {"cents": 1.5}), ("top_up", [5]), ("top_op", {"cents": 5})):
        status, answer = test.offer("wallet/ada", key, data)
        if status == 201:  # The schema of a language may be too wide to show the mistake.
            test.refuses(answer, "bad_arguments", "cents")
        else:
            require(400 <= status < 500, f"{key} with {data} was answered {status}: {answer}")
    test.replies(test.request("wallet/ada", "top_up", cents=20), 400)


def keep_the_order(test: Instances) -> None:
    def send_five(_: int) -> list[int]:
        sent = [test.request("wallet/cy", "top_up", cents=1) for _ in range(5)]
        return [test.value(each) for each in sent]

    with ThreadPoolExecutor(4) as threads:
        balances = list(threads.map(send_five, range(4)))
    require(all(each == sorted(each) for each in balances), balances)
    require(sorted(sum(balances, [])) == list(range(1, 21)), balances)


def set_timers_and_close(test: Instances) -> None:
    test.value(test.request("wallet/bob", "promise", cents=1000, millis=3_600_000))
    began = time.monotonic()
    test.value(test.request("wallet/bob", "promise", cents=3, millis=300))
    test.reaches("wallet/bob", 10)
    require(time.monotonic() - began >= 0.3, "the timer was early")
    test.replies(test.request("wallet/bob", "top_up", cents=0), 10)

    test.replies(test.request("wallet/cy", "close"), 20)
    test.holds("wallet/cy", None)
    test.replies(test.request("wallet/cy", "top_up", cents=2), 2)


def call_from_a_function(test: Instances) -> None:
    job = test.start("shop.order", {"wallet": "ada", "cents": 100})
    require(test.ends(job, "succeeded", "lamp ship")["output"] == 300, "another balance")

    job = test.start("shop.order", {"wallet": "ada", "cents": 900})
    error = test.ends(job, "failed", "lamp -lamp")["error"]
    require(error["code"] == "no_funds", error)

    # The request has succeeded, so its step stands, and only the refund undoes it.
    test.refuse("ship")
    test.ends(test.start("shop.order", {"wallet": "ada", "cents": 50}), "compensated", "lamp ship")
    test.holds("wallet/ada", {"balance": 300, "items": ["cup", "pen", "lamp", "lamp"]})


def serve_a_class(daemon: Daemon, language: str) -> None:
    test = Instances(daemon, start_with_service(daemon))
    with deployed(daemon, language):
        for story in (refuse_one_request, send_wrong_data, keep_the_order, set_timers_and_close,
                      call_from_a_function):
            story(test)
    test.is_quiet()


def change_a_class(daemon: Daemon, language: str) -> None:
    test = Instances(daemon, start_with_service(daemon))
    with deployed(daemon, language):
        for balance in (1000, 2000):
            test.replies(test.request("card/ada", "add", cents=1000), balance)
    with deployed(daemon, language, 2):
        wait_for("the new method is known",
                 lambda: test.offer("card/ada", "visit", {})[0] == 201)
        test.replies(test.request("card/ada", "visit"), 2)
        test.replies(test.request("card/ada", "add", cents=1000), 2970)
        require_in(["ada", "cents"], objection(daemon, language, 3))

    with deployed(daemon, language, 3):
        parked, behind = [test.request("card/ada", "add", cents=100) for _ in range(2)]
        require(wait_for_state(daemon, parked["job"], "parked")["attention"], "nobody is asked")
        require_in(["cents", "migrate", "instance set"], test.why(parked["job"]))
        test.holds("card/ada", {"cents": 2970, "visits": 2})
        test.replies(test.request("card/bob", "add", cents=100), 70)
    with deployed(daemon, language, 4):
        daemon.stepctl("job", "retry", parked["job"], check=False)  # It may have gone on already.
        test.replies(parked, 3040)
        test.replies(behind, 3110)
        test.replies(test.request("card/ada", "add", cents=100), 3180)
        test.holds("card/ada", {"total": 3180, "visits": 2})
        if language != "c++":  # Version 5 renames the class.
            require_in(["shop.card", "ada", "lacks the class"], objection(daemon, language, 5))


def keep_answered_requests(test: Instances) -> None:
    test.refuse("pay3")
    for cents, balance in ((1, -1), (2, -3)):
        test.replies(test.request("loop/failing", "buy", cents=cents), balance)
    job = test.request("loop/failing", "buy", cents=3)["job"]
    wait_for_state(test.daemon, job, "failed")
    test.has_called("pay1 pay2 pay3")


def set_a_mistyped_event_aside(test: Instances, address: str) -> None:
    first, mistyped, third = [test.request(address, "top_up", cents=cents) for cents in (1, "x", 4)]
    test.until(mistyped["job"], "bad_result")
    test.daemon.stepctl("job", "retry", mistyped["job"])
    test.refuses(mistyped, "bad_event")
    test.replies(first, 1)
    test.replies(third, 5)


def keep_answers_over_a_deploy(test: Instances, language: str) -> None:
    """Version 3 takes a fee, and would take it from the answered top-ups too."""
    sent = test.request("loop/ada", "top_up", cents=1000)
    if language == "c++":  # The job goes on with the replaced build, which still fits.
        test.replies(sent, 2001)
        return
    wait_for("the job stops or replies", lambda: test.reply(sent, "10ms")[0] == 200
             or shown(test.daemon, sent["job"])["state"] == "parked")
    require(test.reply(sent, "10ms")[0] == 404, "the deploy has rewritten the balance")
    require_in("workflow_changed", test.why(sent["job"]))
    test.daemon.stepctl("job", "retry", sent["job"], "--accept-arguments")
    test.replies(sent, 2001 - 3 * 30)


def keep_a_loop_safe(daemon: Daemon, language: str) -> None:
    test = Instances(daemon, start_with_service(daemon))
    with deployed(daemon, language):
        keep_answered_requests(test)
        for address in ("loop/mistyped", "batches/mistyped"):
            set_a_mistyped_event_aside(test, address)
        for name in ("ada", "bob", "cy"):
            test.replies(test.request(f"loop/{name}", "top_up", cents=1000), 1000)
        early = test.request("loop/cy", "refund", cents=2)

    with deployed(daemon, language, 2):
        test.replies(early, 1002)
        test.replies(test.request("loop/bob", "refund", cents=5), 1005)
        test.replies(test.request("loop/mistyped", "refund", cents=5), 10)
        job = (sent := test.request("loop/ada", "top_up", cents=1))["job"]
        test.replies(sent, 1001)
        require_in(job, objection(daemon, language, 3))
    with deployed(daemon, language, 3):
        keep_answers_over_a_deploy(test, language)


@case("I10 I11 I12 I13: a Python class serves requests and sends and calls", PLUGINS)
def _(daemon: Daemon) -> None:
    serve_a_class(daemon, "python")


@case("I10 I11 I12 I13: a Node class serves requests and sends and calls", PLUGINS)
def _(daemon: Daemon) -> None:
    serve_a_class(daemon, "node")


@case("I10 I11 I12 I13: a Go class serves requests and sends and calls", PLUGINS)
def _(daemon: Daemon) -> None:
    serve_a_class(daemon, "go")


@case("I10 I11 I12 I13: a C++ class serves requests and sends and calls", PLUGINS)
def _(daemon: Daemon) -> None:
    serve_a_class(daemon, "c++")


@case("I15: a Python class keeps its state over deploys", PLUGINS)
def _(daemon: Daemon) -> None:
    change_a_class(daemon, "python")


@case("I15: a Node class keeps its state over deploys", PLUGINS)
def _(daemon: Daemon) -> None:
    change_a_class(daemon, "node")


@case("I15: a Go class keeps its state over deploys", PLUGINS)
def _(daemon: Daemon) -> None:
    change_a_class(daemon, "go")


@case("I15: a C++ class keeps its state over deploys", PLUGINS)
def _(daemon: Daemon) -> None:
    change_a_class(daemon, "c++")


@case("I18 I19 I20 I23: a Python loop keeps its answers", PLUGINS)
def _(daemon: Daemon) -> None:
    keep_a_loop_safe(daemon, "python")


@case("I18 I19 I20 I23: a Node loop keeps its answers", PLUGINS)
def _(daemon: Daemon) -> None:
    keep_a_loop_safe(daemon, "node")


@case("I18 I19 I20 I23: a Go loop keeps its answers", PLUGINS)
def _(daemon: Daemon) -> None:
    keep_a_loop_safe(daemon, "go")


@case("I18 I19 I20 I23: a C++ loop keeps its answers", PLUGINS)
def _(daemon: Daemon) -> None:
    keep_a_loop_safe(daemon, "c++")


if __name__ == "__main__":
    sys.exit(main())
