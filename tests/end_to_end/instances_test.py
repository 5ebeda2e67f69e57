#!/usr/bin/env python3
"""Instances of workflow functions: send-or-start, successors, replies and subscriptions."""

import contextlib
import itertools
import json
import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from case import SETTLED, case, main, require, require_in, shown, wait_for, wait_for_state
from commit_crashes import crashes_after, hold_commits
from held_calls import apply
from postgres import Cluster

HERE = Path(__file__).resolve().parent
SOURCE = HERE.parents[1] / "sdk/python/src"
sys.path.insert(0, str(SOURCE))
sys.path.insert(0, str(HERE.parent / "clients"))
import stepd  # noqa: E402
from applications import PYTHON  # noqa: E402

PLUGINS = ("wait",)


@contextlib.contextmanager
def working(daemon, host=None):
    """Runs the worker of instances_app.py, and yields a client."""
    host = host or daemon
    environment = os.environ | {"STEPD_SERVER": host.server, "PYTHONPATH": str(SOURCE)}
    with subprocess.Popen([PYTHON, "-B", HERE / "instances_app.py"],
                          cwd=daemon.place, env=environment) as worker:
        try:
            wait_for("the worker has connected", lambda: host.get("/v1/workers")["workers"])
            wait_for("the functions have names",
                     lambda: host.ask("GET", "/v1/workflows/app.cart")[0] == 200)
            yield stepd.Client(host.server)
        finally:
            worker.kill()


@contextlib.contextmanager
def marked(daemon, file):
    (daemon.place / file).touch()
    yield
    (daemon.place / file).unlink()


def outputs(daemon, function, instance=None):
    """Returns what the function's jobs have used, the oldest first, once all have settled."""
    def settled():
        jobs = daemon.get(f"/v1/jobs?name={function}&child=false&limit=1000")["jobs"]
        return all(job["state"] in SETTLED for job in jobs) and jobs

    jobs = [shown(daemon, job["id"]) for job in reversed(wait_for("the jobs settle", settled))]
    require(not any(daemon.notices(job["id"]) or job["attention"] for job in jobs), jobs)
    return [job["output"] for job in jobs if instance in (None, job["message"]["correlation"])]


def dead(daemon):
    return {letter["message"]: letter for letter in daemon.get("/v1/dead-letters")["letters"]}


def wait_for_work(daemon, job, what):
    def is_called():
        children = daemon.get(f"/v1/jobs/{job}/children")["children"]
        return any(shown(daemon, child["id"])["steps"][0]["args"] == {"what": what}
                   for child in children)

    wait_for(f"the job works on {what}", is_called)


def refusal(daemon, *command):
    answer = daemon.stepctl(*command, check=False)
    require(answer.returncode != 0, f"it was not refused: {answer}")
    return answer.stderr


@case("I1 I5: a send starts an instance or joins it, and gets its reply", PLUGINS)
def _(daemon):
    daemon.start()
    with working(daemon) as client:
        first = client.send("app.cart", "ann", "add", {"item": 3}, id="a")
        require(client.reply("a", wait=60) == ["ann", {"item": 3}, 1], "another reply")
        other = client.send("app.cart", "bob", "add", id="other")
        require(other["job"] != first["job"], "two customers share a job")
        sent = daemon.stepctl("saga", "send", "app.cart", "ann", "add", "--data", "7", "--id", "b")
        require_in(f"event b: sent to job {first['job']}", sent.stdout)
        reply = daemon.stepctl("message", "reply", "b", "--wait", "1m").stdout
        require(json.loads(reply) == ["ann", 7, 2], reply)
        require_in(["app.cart", "ann", "bob"], daemon.stepctl("saga", "list").stdout)
        require(client.instance("app.cart", "ann")["saved"] == {"used": ["a", "b"]}, "no values")

        client.send("app.cart", "ann", "checkout", "quietly", id="c")
        require(wait_for_state(daemon, first["job"], "succeeded")["output"] == list("abc"), "lost")
        require_in("ended without one", refusal(daemon, "message", "reply", "c", "--wait", "1m"))
        require_in("--failed", refusal(daemon, "job", "rerun", first["job"]))
        wait_for("why advises a send", lambda: "instance send app.cart bob add" in
                 daemon.stepctl("job", "why", other["job"]).stdout)
        tagged = daemon.stepctl("-q", "job", "list", "--tag", "instance=bob").stdout.split()
        require(tagged == [other["job"]], f"the jobs with the instance's tag are {tagged}")
        again = client.send("app.cart", "ann", "add", {"item": 3}, id="a")
        require(again["repeated"] and client.instance("app.cart", "ann")["ended_at"], again)
        require(client.reply("a") == ["ann", {"item": 3}, 1], "the reply has gone")
        require(client.send("app.cart", "ann", "add", id="d")["job"] != first["job"], "no new job")
        require({event["id"] for event in daemon.get("/v1/events")["events"]} ==
                {"a", "b", "c", "d", "other"}, "the events have other ids than their sends")


@case("I1: a send that cannot work is refused, and stores nothing", PLUGINS)
def _(daemon):
    daemon.start()
    with working(daemon) as client:
        apply(daemon, {"kind": "workflow", "name": "nap", "steps": [
            {"id": "it", "step": "wait.sleep", "args": {"time": "1s"}}]})
        for function, words in (("app.cat", ["app.cat", "start the worker"]),
                                ("nap", ["not a workflow function"]),
                                ("app.demanding", ["customer", "flow.instance"])):
            require_in(words, refusal(daemon, "saga", "send", function, "ann", "add"))
            require_in(words, refusal(daemon, "subscription", "add", "a.b", "--start", function))
        require_in("INSTANCE is empty", refusal(daemon, "saga", "send", "app.cart", "", "add"))
        require_in("no message", refusal(daemon, "message", "reply", "a"))
        require(not daemon.get("/v1/messages")["messages"], "a refused send is stored")
        client.send("app.cart", "ann", "add", 1, id="a")
        require_in("its own id", refusal(daemon, "saga", "send", "app.cart", "bob", "add",
                                         "--data", "1", "--id", "a"))


@case("I3 I5: events that arrive as a job ends go to its successor, in order", PLUGINS)
def _(daemon):
    daemon.start()
    with working(daemon) as client, ThreadPoolExecutor(1) as thread:
        with marked(daemon, "hold-a"):
            job = client.send("app.cart", "ann", "checkout", id="a")["job"]
            wait_for_work(daemon, job, "a")
            for name, key in zip("bcdef", ("add", "add", "checkout", "unknown", "checkout")):
                require(client.send("app.cart", "ann", key, id=name)["job"] == job, "another job")
            waiting = [each["message"] for each in client.instance("app.cart", "ann")["letters"]]
            require(waiting == list("bcdef"), waiting)
            reply = thread.submit(client.reply, "f", wait=60)
        require(reply.result() == ["ann", None, 1], reply.result())
        require(outputs(daemon, "app.cart") == [["a"], list("bcd"), ["f"]], "other events")
        require({name: each["reason"] for name, each in dead(daemon).items()} == {"e": "ended"},
                dead(daemon))
        require_in("dead letter", refusal(daemon, "message", "reply", "e"))

        # An event that a wait was given, and the function has not read, is not used up.
        client.send("app.hoarder", "ann", "add", id="g")
        client.send("app.hoarder", "ann", "add", id="also-g")
        client.send("app.hoarder", "ann", "checkout", id="h")
        require(outputs(daemon, "app.hoarder") == [["h"]], "a stray event has started a job")
        require(set(dead(daemon)) == {"e", "g", "also-g"}, dead(daemon))


@case("I3 I4: a cancel or failure leaves dead letters, which a replay or resume takes", PLUGINS)
def _(daemon):
    daemon.start()
    with working(daemon) as client:
        with marked(daemon, "hold-a"):
            job = client.send("app.cart", "ann", "add", id="a")["job"]
            wait_for_work(daemon, job, "a")
            client.send("app.cart", "ann", "checkout", id="b")
            daemon.stepctl("job", "cancel", job)
        wait_for_state(daemon, job, "cancelled")
        require(set(dead(daemon)) == {"b"} and client.instance("app.cart", "ann")["ended_at"],
                "the cancel has revived the instance")
        daemon.stepctl("message", "replay", str(dead(daemon)["b"]["number"]))
        require(client.reply("b", wait=60) == ["ann", None, 1], "the replay was not delivered")

        with marked(daemon, "refuse-d"):
            with marked(daemon, "hold-d"):
                client.reply(client.send("app.cart", "bob", "add", id="c")["id"], wait=60)
                job = client.send("app.cart", "bob", "add", id="d")["job"]
                client.send("app.cart", "bob", "add", id="e")
                client.send("app.cart", "bob", "checkout", id="f")
            wait_for_state(daemon, job, "failed")
        require(set(dead(daemon)) == {"e", "f"}, dead(daemon))
        newer = client.send("app.cart", "bob", "add", id="g")["job"]
        require_in([newer, '"bob"'], refusal(daemon, "job", "rerun", job, "--failed"))
        daemon.stepctl("job", "cancel", newer)
        wait_for_state(daemon, newer, "cancelled")
        with marked(daemon, "hold-d"):
            resumed = daemon.stepctl("-q", "job", "rerun", job, "--failed").stdout.strip()
            require_in([resumed, "yet"], refusal(daemon, "message", "reply", "d"))
        require(wait_for_state(daemon, resumed, "succeeded")["output"] == list("cdef"), "lost")
        require(client.instance("app.cart", "bob")["job"] == resumed, "it has no instance")
        require(client.reply("d") == ["bob", None, 2] and not set(dead(daemon)) - {"g"}, "no reply")


@case("I2: a subscription starts or joins an instance, and a late message starts none", PLUGINS)
def _(daemon):
    def publish(kind, name, order):
        client.publish(f"shop.{kind}", {"order": order}, id=name)

    placed = {"kind": "subscription", "name": "placed", "type": "shop.placed",
              "start": "app.order", "correlate_by": "/order"}
    daemon.start()
    with working(daemon) as client:
        apply(daemon, placed)
        require_in("unchanged", daemon.stepctl("apply", "-", given=json.dumps(placed)).stdout)
        twice = daemon.stepctl("apply", "-", given=json.dumps(placed | {"name": "b"}), check=False)
        require_in('through the subscription "placed"', twice.stderr)
        daemon.stepctl("subscription", "add", "shop.paid", "--join", "app.order",
                       "--correlate-by", "/order")
        daemon.stop()
        daemon.start()

        publish("paid", "early", 1)
        require(dead(daemon)["early"]["reason"] == "no_instance", dead(daemon))
        with marked(daemon, "hold-first"):
            publish("placed", "first", 1)
            wait_for_work(daemon, client.instance("app.order", "1")["job"], "first")
            publish("paid", "twice", 1)
        require(outputs(daemon, "app.order") == [["first", "early"]], "another order")
        publish("paid", "late", 1)
        require({name: each["reason"] for name, each in dead(daemon).items()} ==
                {"twice": "ended", "late": "ended"}, dead(daemon))

        daemon.stepctl("erase", "--correlation", "1", "--yes")
        require(not dead(daemon), "the erasure has missed a message that only its body names")

        # One message may go to several functions, and a send reaches the same instance.
        daemon.stepctl("subscription", "add", "shop.placed", "--start", "app.pairs")
        publish("placed", "second", 2)
        client.send("app.order", "2", "shop.paid", id="sent")
        require(outputs(daemon, "app.order", "2") == [["second", "sent"]], "another order")
        require(outputs(daemon, "app.pairs") == [[]], "the other function has not run")
        daemon.stepctl("subscription", "delete", "shop.placed", "app.order")
        require_in("created", daemon.stepctl("apply", "-", given=json.dumps(placed)).stdout)


@case("I6 D15: tenants have their own instances, and an erasure removes what was sent", PLUGINS)
def _(daemon):
    daemon.start()
    with working(daemon) as client:
        job = client.send("app.cart", "ann", "add", "her secret", id="a")["job"]
        client.reply("a", wait=60)
        for path in "/v1/messages/a/reply", "/v1/sagas/app.cart?correlation=ann":
            require(daemon.ask("GET", path, tenant="other")[0] == 404, f"{path} is exposed")
        _, answer = daemon.ask("POST", "/v1/sagas/app.cart:send", tenant="other",
                               body=json.dumps({"instance": "ann", "key": "checkout", "id": "a"}))
        require(json.loads(answer)["job"] not in (job, None), answer)

        client.send("app.cart", "bob", "checkout", "his secret", id="b")
        client.send("app.cart", "ann", "checkout", "her secret", id="c")
        require(outputs(daemon, "app.cart", "ann") == [["a", "c"]], "another tenant has ended it")
        daemon.stepctl("erase", "--correlation", "ann", "--yes")
        paths = ["/v1/events", *(f"/v1/messages/{name}{end}" for name in "abc"
                                 for end in ("", "/reply"))]
        left = "".join(daemon.ask("GET", path)[1] for path in paths)
        require("her secret" not in left and left.count("his secret") == 3, left)
        require(daemon.ask("GET", f"/v1/jobs/{job}")[0] == 404, "her job is left")


@case("I1 I3 N2: racing senders on two hosts have each event used once", PLUGINS)
def _(daemon):
    def send(sender):
        names = [f"{sender}-{number:02}" for number in range(20)]
        for number, name in enumerate(names):
            clients[(sender + number) % 2].send("app.pairs", f"cart-{sender % 2}", "add", id=name)
        return {name: clients[0].reply(name, wait=60) for name in names}

    with Cluster(daemon, 2) as cluster:
        hosts = cluster.start()
        with working(daemon, hosts[0]) as one, working(daemon, hosts[1]) as other:
            clients = one, other
            with ThreadPoolExecutor(4) as threads:
                replies = {name: job for each in threads.map(send, range(4))
                           for name, job in each.items()}
            used = [name for output in outputs(hosts[0], "app.pairs") for name in output]
        require(sorted(used) == sorted(replies) and not dead(hosts[0]), used)
        for name, job in replies.items():
            require(name in shown(hosts[1], job)["output"], f"another job has replied to {name}")
        for output in map(lambda job: shown(hosts[0], job)["output"], set(replies.values())):
            require(len({name[0] for name in output}) == 2 or output == sorted(output), output)


@case("N14 N21: sends on two hosts share the write lock, and obey a new definition", PLUGINS)
def _(daemon):
    def exclusive_writes():
        pages = [host.ask("GET", "/metrics")[1] for host in hosts]
        acquired, shared = (
            sum(int(re.search(rf"^stepd_store_{name}_total (\d+)$", page, re.MULTILINE)[1])
                for page in pages) for name in ("lock_acquisitions", "shared_writes"))
        return acquired - shared

    def send(host, instance):
        body = json.dumps({"instance": instance, "key": "add"})
        return host.ask("POST", "/v1/sagas/app.cart:send", body)

    with Cluster(daemon, 2) as cluster:
        hosts = cluster.start()
        with working(daemon, hosts[0]):
            pass  # The worker only stores the function. Its turns would add writes to the count.
        before = exclusive_writes()
        for number, host in enumerate(hosts * 15):
            require(send(host, f"cart-{number % 3}")[0] == 201, "a send is refused")
        require(exclusive_writes() - before < 30, "each send is an exclusive write")

        apply(hosts[0], {"kind": "workflow", "name": "app.cart",
                         "steps": [{"id": "a", "step": "wait.event", "args": {"key": "k"}}]})
        for host in reversed(hosts):
            require_in("not a workflow function", send(host, "cart-0")[1])


@case("I1 I3: each event is used once or is dead, with a crash at every commit", PLUGINS)
def _(daemon):
    def story(instance):
        for name, key in zip("abcd", ("checkout", "add", "unknown", "checkout")):
            client.send("app.cart", instance, key, id=f"{instance}{name}")
        client.send("app.cart", instance, "checkout", id=f"{instance}e")
        return client.reply(f"{instance}e", wait=120)

    hold_commits(daemon)
    daemon.start()
    with working(daemon) as client, ThreadPoolExecutor(1) as thread:
        for commits in itertools.count():
            name = f"{commits}-"
            future, has_crashed = crashes_after(daemon, commits,
                                                lambda n=name: thread.submit(story, n))
            if has_crashed:
                daemon.start()
            require(future.result() == [name, None, 1], future.result())
            used = [[each.removeprefix(name) for each in output]
                    for output in outputs(daemon, "app.cart", name)]
            require(used == [["a"], ["b", "d"], ["e"]], f"after {commits} commits: {used}")
            if not has_crashed:
                break
    require(commits > 10, f"only {commits} commits were held")
    letters = daemon.get("/v1/dead-letters?limit=1000")["letters"]
    require(sorted(each["message"] for each in letters) ==
            sorted(f"{number}-c" for number in range(commits + 1)), letters)


if __name__ == "__main__":
    sys.exit(main())
