#!/usr/bin/env python3
"""The daemon's part in the requests to instances of classes.

../clients/instance_classes_test.py has what each SDK does.
"""

import contextlib
import itertools
import os
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from case import SETTLED, Daemon, case, main, require, require_in, shown, step
from case import wait_for, wait_for_state
from commit_crashes import crashes_after, hold_commits
from daemon import Unreachable
from held_calls import add_service, apply, start_with_service
from postgres import Cluster
from served_functions import PLUGINS
from served_instances import Instances

HERE = Path(__file__).resolve().parent
MODULES = f"{HERE.parents[1] / 'sdk/python/src'}:{HERE.parent / 'clients'}"


@contextlib.contextmanager
def working(daemon: Daemon, name: str = "shop") -> Iterator[None]:
    environment = os.environ | {"STEPD_SERVER": daemon.server, "STEPD_BUILD": name,
                                "PYTHONPATH": MODULES, "VERSION": "1"}
    command = [sys.executable, "-B", str(HERE / "instance_requests_app.py"), name]
    with subprocess.Popen(command, env=environment) as worker:
        try:
            wait_for("the worker has connected", lambda: name in [
                each["build"] for each in daemon.get("/v1/workers")["workers"]])
            wait_for("the functions have names",
                     lambda: daemon.ask("GET", "/v1/workflows/shop.loop")[0] == 200)
            yield
        finally:
            worker.terminate()


def refusal(daemon: Daemon, *command: str) -> str:
    answer = daemon.stepctl(*command, check=False)
    require(answer.returncode != 0, f"it was not refused: {answer}")
    return str(answer.stderr)


def balance(test: Instances, name: str) -> int:
    """Reads it behind all requests that the wallet has now."""
    return int(test.value(test.request(f"wallet/{name}", "top_up", cents=0)))


def occupy(test: Instances, name: str) -> dict[str, str]:
    """Gives the wallet 500, and returns its purchase of a cup for 100, which is held."""
    test.value(test.request(f"wallet/{name}", "top_up", cents=500))
    test.service.hold("cup")
    sent = test.request(f"wallet/{name}", "buy", item="cup", cents=100)
    test.service.wait_for_active("cup")
    return dict(sent)


def cancel_requests(test: Instances) -> None:
    running = occupy(test, "ada")
    waiting, last = [test.request("wallet/ada", "buy", item=item, cents=20)
                     for item in ("vase", "pen")]
    test.cancel(waiting["job"])
    test.refuses(waiting, "cancelled")
    test.cancel(running["job"])
    test.release_once_stopped(running["job"])

    test.refuses(running, "cancelled")
    test.replies(last, {"item": "pen", "balance": 480})
    test.has_called("cup -cup pen")
    require(balance(test, "till") == 20, "a cancelled request has sent something")


def pass_the_limits(test: Instances) -> None:
    before = balance(test, "till")
    fitting = test.request("clerk/ada", "write", notes=262_000, reply=1_048_000)
    large_state = test.request("clerk/ada", "write", notes=263_000)
    large_reply = test.request("clerk/ada", "write", notes=1, reply=1_049_000)

    require(len(test.value(fitting)) == 1_048_000, "the reply is cut")
    test.refuses(large_state, "state_too_large")
    test.refuses(large_reply, "reply_too_large")
    status, unknown = test.offer("clerk/ada", "flod", {})
    require((status, unknown["code"]) == (422, "unknown_request"), unknown)
    require(len(test.shown("clerk/ada")["saved"]["notes"]) == 262_000, "the state has changed")
    test.has_called("write write -write write -write")
    require(balance(test, "till") == before + 1, "a failed request has sent something")


def set_the_state_meanwhile(test: Instances) -> None:
    running = occupy(test, "bob")
    waiting = test.request("wallet/bob", "top_up", cents=1)
    command = ["instance", "set", "shop.wallet", "bob", "--state", '{"balance": 9000}',
               "--version", str(test.shown("wallet/bob")["version"])]
    test.daemon.stepctl(*command)
    test.service.release()

    test.refuses(running, "state_changed")
    test.replies(waiting, 9001)
    test.has_called("cup -cup")
    require_in("version", refusal(test.daemon, *command))
    test.holds("wallet/bob", {"balance": 9001, "items": []})


def repeat_an_id(test: Instances) -> None:
    yacht = {"item": "yacht", "cents": 100}
    for status in (201, 200):
        answers = [test.offer("wallet/cy", "buy", yacht, id="refused"),
                   test.offer("wallet/cy", "top_up", {"cents": 500}, id="paid")]
        require([each[0] for each in answers] == [status] * 2, answers)
        test.refuses(answers[0][1], "no_funds")
        test.replies(answers[1][1], 500)
    for address, cents in (("wallet/cy", 501), ("wallet/dan", 500)):
        require(test.offer(address, "top_up", {"cents": cents}, id="paid")[0] == 409, address)
    require(balance(test, "cy") == 500, "a repeated request has run again")
    test.has_called("yacht -yacht")


def cancel_a_caller(test: Instances) -> None:
    """The refund runs only if the request, which waits at the time of the cancel, succeeds."""
    for name, cents, calls in (("eve", 300, "cup lamp"), ("fay", 900, "cup lamp -lamp")):
        occupy(test, name)
        job = test.start("shop.order", {"wallet": name, "cents": cents})
        wait_for("its request waits", lambda: test.shown(f"wallet/{name}")["waiting"] == 1)
        test.cancel(job)
        test.replies(test.request("wallet/idle", "top_up", cents=0), 0)
        require(shown(test.daemon, job)["state"] not in SETTLED, "the cancel has not waited")
        test.service.release()
        test.ends(job, "cancelled", calls)
        require(balance(test, name) == 400, test.shown(f"wallet/{name}"))


@case("I10 I11 I13: a request changes the state once or not at all", PLUGINS)
def _(daemon: Daemon) -> None:
    test = Instances(daemon, start_with_service(daemon))
    with working(daemon):
        for story in (cancel_requests, pass_the_limits, set_the_state_meanwhile, repeat_an_id,
                      cancel_a_caller, queue_a_timer):
            story(test)
        test.is_quiet()
        send_too_often(test)


def send_too_often(test: Instances) -> None:
    flood = test.request("clerk/noah", "flood")
    test.daemon.stepctl("job", "cancel", test.until(flood["job"], "1000 sends"))
    test.refuses(flood, "cancelled")
    test.holds("wallet/noah", None)


def queue_a_timer(test: Instances) -> None:
    """A timer that falls due while its instance is busy goes behind the requests that wait."""
    test.value(test.request("wallet/tim", "top_up", cents=100))
    test.service.hold("cup")
    test.request("wallet/tim", "buy", item="cup", cents=100)
    test.service.wait_for_active("cup")
    test.value(test.request("clerk/tim", "pay", wallet="tim", cents=1))
    jobs = test.daemon.get("/v1/jobs?name=shop.wallet.top_up&tag=instance=tim")["jobs"]
    _, sent, timer = sorted(job["id"] for job in jobs)
    test.until(timer, "earlier requests")
    test.service.release()
    outputs = [wait_for_state(test.daemon, job, "succeeded")["steps"][0]["output"]
               for job in (sent, timer)]
    require(outputs == [1, 11], f"the timer has passed a request: {outputs}")
    test.has_called("cup")


def subscribe(test: Instances) -> None:
    apply(test.daemon, {"kind": "subscription", "name": "wishes", "type": "shop.wished",
                        "start": "shop.wallet.buy", "correlate_by": "/item"})
    test.daemon.stepctl("subscription", "add", "shop.paid", "--start", "shop.wallet.top_up")
    for name in ("first", "second", "first"):
        test.post("/v1/messages", {"type": "shop.paid", "id": name, "correlation": "ada",
                                   "body": {"cents": 10, "for_others": True}})
    require((found := balance(test, "ada")) == 20, f"two messages of 10 have given {found}")
    test.post("/v1/messages", {"type": "shop.paid", "body": {"cents": 10}})
    unnamed, = test.daemon.get("/v1/dead-letters?error=no_correlation")["letters"]
    test.daemon.stepctl("message", "discard", str(unnamed["number"]))


def make_dead_letters(test: Instances) -> None:
    """The wallet `kite` cannot pay for five purchases. Only the first two have a listener."""
    test.refuses(test.request("wallet/kite", "buy", item="yacht", cents=100), "no_funds")
    wait_for_state(test.daemon, test.start("shop.order", {"wallet": "kite", "cents": 100}),
                   "failed")
    test.value(test.request("clerk/ada", "buy_for", wallet="kite"))
    wait_for_state(test.daemon, test.start("shop.hint", {"wallet": "kite"}), "succeeded")
    test.post("/v1/messages", {"type": "shop.wished", "body": {"item": "kite", "cents": 100}})
    require(balance(test, "kite") == 0, "a refused request has changed the state")
    test.has_called("yacht -yacht lamp -lamp clock -clock book -book kite -kite")
    require(len(letters := test.dead_letters()) == 3, letters)


def repair(test: Instances) -> None:
    done = test.request("wallet/kite", "top_up", cents=1000)
    failed = test.request("wallet/kite", "buy", item="yacht", cents=9000)
    test.refuses(failed, "no_funds")
    for command in (["undo", done["job"]], ["rerun", done["job"]], ["rerun", failed["job"]],
                    ["rerun", failed["job"], "--failed"]):
        require_in("message replay", refusal(test.daemon, "job", *command))

    for letter in reversed(test.dead_letters()):
        test.daemon.stepctl("message", "replay", str(letter["number"]))
    require(balance(test, "kite") == 700 and not test.dead_letters(), test.dead_letters())
    test.holds("wallet/kite", {"balance": 700, "items": ["clock", "book", "kite"]})
    test.has_called("yacht -yacht clock book kite")


@case("I10 I12: only a request that nobody awaits leaves a dead letter to replay", PLUGINS)
def _(daemon: Daemon) -> None:
    test = Instances(daemon, start_with_service(daemon))
    with working(daemon):
        for story in (subscribe, make_dead_letters, repair):
            story(test)


def call_below_a_method(test: Instances) -> None:
    sent = test.request("clerk/ada", "order_for", wallet="ada")
    behind = test.request("clerk/ada", "buy_for", wallet="ada")
    require_in("send", test.why(test.until(sent["job"], "method")))
    require(not test.shown("wallet/ada"), "the call was sent")
    test.cancel(sent["job"])
    test.refuses(sent, "cancelled")
    test.replies(behind, None)


def start_a_method_by_name(test: Instances) -> None:
    status, answer = test.exchange("POST", "/v1/jobs", {
        "workflow": "shop.wallet.top_up", "args": {"cents": 5}})
    require(400 <= status < 500, f"a start by name was answered {status}: {answer}")
    status, answer = test.exchange("POST", "/v1/jobs", {
        "steps": [step("it", "shop.wallet.top_up", {"cents": 5})]})
    if status < 300:
        error = wait_for_state(test.daemon, answer["id"], *SETTLED)["error"]
        require(error["code"] == "not_an_instance", error)


def keep_tenants_apart(test: Instances) -> None:
    other = Instances(test.daemon, test.service)
    other.tenant = "other"
    running = occupy(test, "bob")
    require(not other.shown("wallet/bob") and other.reply(running, "1ms")[0] == 404, "it is seen")
    other.replies(other.request("wallet/bob", "top_up", cents=7), 7)
    other.value(other.request("clerk/bob", "pay", wallet="bob", cents=1))
    other.reaches("wallet/bob", 18)
    test.service.release()
    require(balance(test, "bob") == 400 and not other.shown("wallet/till"), "a send has crossed")


@case("I10 I13: a request stays within its tenant and its class and makes no call", PLUGINS)
def _(daemon: Daemon) -> None:
    test = Instances(daemon, start_with_service(daemon))
    with working(daemon):
        for story in (call_below_a_method, start_a_method_by_name, keep_tenants_apart):
            story(test)
        test.replies(test.request("loop/ada", "top_up", cents=500), 500)

    # A class has the name of the loop, and would answer from an empty state.
    with working(daemon, "rival"):
        wait_for("the class is known",
                 lambda: test.offer("loop/ada", "top_up", {"cents": 0})[0] != 201)
        status, answer = test.offer("loop/ada", "top_up", {"cents": 10})
        require((status, answer["code"]) == (409, "name_taken"), answer)
    with working(daemon):
        test.replies(test.request("loop/ada", "top_up", cents=10), 510)


@case("I11 I12 I13: state and sends and calls count once with a crash at every commit", PLUGINS)
def _(daemon: Daemon) -> None:
    def story(name: str) -> str | None:
        with contextlib.suppress(Unreachable):
            job = test.start("shop.payday", {"wallet": name}, key=name)
            wait_for_state(daemon, job, "succeeded")
            test.reaches(f"wallet/{name}", 11)
            return job
        return None

    hold_commits(daemon)
    test = Instances(daemon, start_with_service(daemon))
    with working(daemon), ThreadPoolExecutor(1) as thread:
        for commits in itertools.count():
            name = f"after{commits}"
            future, has_crashed = crashes_after(daemon, commits, lambda: thread.submit(story, name))
            future.result()
            if has_crashed:
                daemon.start()
            require(story(name) and balance(test, name) == 11, f"after {commits} commits")
            test.holds(f"clerk/{name}", {"notes": "paid "})
            if not has_crashed:
                break
    require(commits > 5, f"the story has only {commits} commits")
    test.is_quiet()


@case("I10 I13 N2: two hosts run the requests of an instance one at a time and in order", PLUGINS)
def _(daemon: Daemon) -> None:
    service = add_service(daemon)
    with Cluster(daemon, 2) as cluster:
        here, there = hosts = [Instances(host, service) for host in cluster.start()]
        with working(here.daemon), working(there.daemon):
            occupy(here, "ada")
            items = [f"pen{number}" for number in range(20)]
            sent = [hosts[number % 2].request("wallet/ada", "buy", item=item, cents=1)
                    for number, item in enumerate(items)]
            job = there.start("shop.order", {"wallet": "ada", "cents": 80})
            there.replies(there.request("wallet/bob", "top_up", cents=7), 7)
            service.release()

            for number, each in enumerate(sent):
                here.replies(each, {"item": items[number], "balance": 399 - number})
            require(service.peak() == 1, "two requests of the instance have overlapped")
            ended = here.ends(job, "succeeded", f"cup {' '.join(items)} lamp ship")
            require(ended["output"] == 300 and balance(there, "till") == 200, ended)
        here.is_quiet()


if __name__ == "__main__":
    sys.exit(main())
