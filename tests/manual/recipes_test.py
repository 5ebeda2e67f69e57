#!/usr/bin/env python3
"""Runs the shell blocks of each recipe's README in a copy of its folder.

A `text` block directly after a `sh` block is the expected output, in which `…` matches anything.
"""

import contextlib
import json
import re
import sqlite3
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True
TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/end_to_end"))
from case import case, main, require, require_in, shown, wait_for, wait_for_state  # noqa: E402
from examples import (  # noqa: E402
    TREE, install_node_package, shell, use_go, wait_for_plugin, worker,
)
from model_pipeline import two_workers  # noqa: E402
from recipe import Recipe  # noqa: E402


def job_with_key(daemon, key):
    return daemon.stepctl("-q", "job", "list", "--key", key).stdout.split()[0]


def published(daemon, kind):
    return daemon.get(f"/v1/messages?type={kind}")["messages"]


@contextlib.contextmanager
def sign_up(daemon, *edits):
    recipe = Recipe(daemon, "sign-up")
    for edit in edits:
        recipe.edit(*edit)
    # The project's build has compiled the plugin, with the same sanitizer as stepd.
    (recipe.place / "build").symlink_to(daemon.build / "tests/manual")
    recipe.run("Build the plugin", 1)
    with recipe.server("stepd.toml"):
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        yield recipe


@case("U14 U23: the model-pipeline recipe scores a review on either worker", ("http",))
def _(daemon):
    def rate():
        recipe.run("Rate a review", 1)
        job = daemon.get("/v1/jobs?name=rate")["jobs"][0]["id"]
        block, = daemon.get(f"/v1/jobs/{job}/children")["children"]
        machine, = {each["worker"] for each in shown(daemon, block["id"])["steps"]
                    if "worker" in each}
        return machine

    recipe = Recipe(daemon, "model-pipeline")
    with recipe.server("README.md"), two_workers(recipe) as workers:
        require([rate(), rate()] == ["box1", "box2"], "the workers do not take turns")
        workers[0].terminate()
        require(workers[0].wait(60) == 0, "the worker has not left in order")
        require(rate() == "box2", "the other worker has not taken over")
    require(recipe.served().count("/reviews/7/score is 2") == 3, recipe.served())


@case("the sign-up recipe sends a mail and verifies its link after a restart", ("mail",))
def _(daemon):
    with sign_up(daemon) as recipe:
        recipe.run("Sign up")
        wait_for("the mail arrives", lambda: "verify?user=ada&token=k7Qx" in recipe.served())
        require_in(["To: ada@example.org", "Hello Ada,"], recipe.served())
        daemon.kill()
        daemon.start()
        recipe.run_until_it_matches("Sign up", 1)
        recipe.run("Open the link")
        recipe.run_until_it_matches("Open the link", 1)
        require(not published(daemon, "sign_up.abandoned"), "the sign-up was abandoned, too")


@case("the sign-up recipe ignores a wrong token", ("mail",))
def _(daemon):
    with sign_up(daemon, ("README.md", '{"token": "k7Qx"}', '{"token": "x"}')) as recipe:
        recipe.run("Sign up")
        recipe.run("Open the link")
        # An instance handles messages in order: had it accepted the token, it would end first.
        daemon.stepctl("message", "publish", "sign_up.link_opened", '{"token": "k7Qx"}',
                       "--correlation", "ada")
        job = json.loads(daemon.stepctl(
            "--output", "json", "saga", "show", "sign_up.saga", "ada").stdout)["job"]
        wait_for_state(daemon, job, "succeeded")
        taken = [entry["message"]["body"] for entry in daemon.journal(job)
                 if entry["type"] == "letter_taken"]
        require(taken[1:] == [{"token": "x"}, {"token": "k7Qx"}], f"the saga handled {taken}")


@case("the sign-up recipe receives a Fault when the mail server answers 550", ("mail",))
def _(daemon):
    with sign_up(daemon) as recipe:
        recipe.run("When the mail fails")
        recipe.run_until_it_matches("When the mail fails", 1)
        require_in("550 No such user", daemon.stepctl("message", "dead").stdout)


@case("the sign-up recipe receives a Fault after five temporary failures", ("mail",))
def _(daemon):
    with sign_up(daemon, ("send_mail.json", '"30s"', '"10ms"'), ("README.md", "nobody@", "busy@"),
                 ("README.md", "smtp_550", "smtp_451")) as recipe:
        recipe.run("When the mail fails")
        recipe.run_until_it_matches("When the mail fails", 1)
        job = daemon.stepctl("-q", "job", "list", "--name", "verification-mail").stdout.strip()
        mail = shown(daemon, job)["steps"][0]
        require(mail["attempts"] == 5, f"the step is {mail}")


@case("the sign-up recipe times out and lets the user sign up again", ("mail",))
def _(daemon):
    with sign_up(daemon, ("stepd.toml", '"24h"', '"1s"')) as recipe:
        recipe.run("When nobody opens the link")
        recipe.run_until_it_matches("When nobody opens the link", 1)
        recipe.run("When nobody opens the link")
        wait_for("a second mail arrives", lambda: recipe.served().count("Hello Eve,") == 2)
        require(not published(daemon, "sign_up.verified"), "the address was verified")


@case("I2: the sign-up in Python verifies, fails and expires", ("mail", "message", "wait"))
def _(daemon):
    def run_worker(seconds):
        commands = recipe.block("In Python", 0)[0].rpartition("\n")[2]
        return worker(daemon, f"env VERIFY_WITHIN={seconds} {commands}")

    recipe = Recipe(daemon, "sign-up")
    with recipe.server("stepd.toml"):
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        with run_worker(86400):
            recipe.run("In Python", 1)
            recipe.run("Sign up")
            recipe.run("Sign up")
            wait_for("the mail arrives", lambda: "verify?user=ada&token=k7Qx" in recipe.served())
            daemon.kill()
            daemon.start()
            recipe.run("Open the link")
            recipe.run_until_it_matches("Open the link", 1)
            recipe.run("When the mail fails")
            recipe.run_until_it_matches("When the mail fails", 1)
        with run_worker(1):
            recipe.run("When nobody opens the link")
            recipe.run_until_it_matches("When nobody opens the link", 1)
    require(recipe.served().count("Hello Ada,") == 1, "a second click has sent a second mail")
    dead = [letter["subscriber"] for letter in daemon.get("/v1/dead-letters")["letters"]]
    require(dead == ["verification-mail"], dead)


def order_transaction(daemon, check_after):
    recipe = Recipe(daemon, "order-transaction")
    recipe.edit("job.json", '"10s"', f'"{check_after}"')
    recipe.start_stepd(0)
    recipe.run("Start", 1)
    return recipe


def require_orders(daemon, carts):
    """Each of these carts has one order and one job that ran, and no other cart has either."""
    for cart in carts:
        wait_for_state(daemon, job_with_key(daemon, cart), "succeeded")
    with contextlib.closing(sqlite3.connect(daemon.place / "shop.db", timeout=30)) as database:
        orders = database.execute("SELECT cart, id, cents FROM orders ORDER BY id").fetchall()
    require([order[0] for order in orders] == carts, f"the orders are {orders}")
    messages = published(daemon, "shop.order_placed")
    bodies = [json.loads(daemon.stepctl("--output", "json", "message", "show", one["id"]).stdout)
              ["body"] for one in messages]
    require(sorted((body["order"], body["cents"]) for body in bodies)
            == [order[1:] for order in orders], f"published {bodies} for {orders}")


@case("the order recipe starts its job after a commit and not after a rollback",
      ("sqlite", "message"))
def _(daemon):
    recipe = order_transaction(daemon, check_after="1h")
    recipe.run("Place an order")
    require_in("already placed", recipe.shell("python3 place_order.py cart-1 2500").stdout)
    recipe.run("Roll back", stop_on_error=False)
    require_orders(daemon, ["cart-1"])
    require(recipe.shell("python3 place_order.py cart-2 100").returncode == 0, "the key is taken")
    require_orders(daemon, ["cart-1", "cart-2"])


@case("the order recipe does not spin after a crash between COMMIT and submit",
      ("sqlite", "message"))
def _(daemon):
    # Within this test only the program's own :check can start the job.
    recipe = order_transaction(daemon, check_after="1h")
    recipe.run("Crash after the commit", stop_on_error=False)
    job = shown(daemon, job_with_key(daemon, "cart-3"))
    require(job["state"] == "prepared", f"the job is {job}")
    recipe.run("Crash after the commit", 1)
    require_orders(daemon, ["cart-3"])


@case("the order recipe starts its job when the crashed program never returns",
      ("sqlite", "message"))
def _(daemon):
    recipe = order_transaction(daemon, check_after="10s")
    recipe.run("Crash after the commit", stop_on_error=False)
    require_orders(daemon, ["cart-3"])


@case("the long-request recipe stores its result across a restart and withdraws it",
      ("long_request",))
def _(daemon):
    recipe = Recipe(daemon, "long-request")
    with recipe.server("job.json", "README.md"):
        recipe.start_stepd(1)
        recipe.run("Submit the request")
        wait_for("the first poll", lambda: "GET /results/P-1" in recipe.served())
        submissions = recipe.served().count("POST /requests")
        daemon.kill()
        daemon.start()
        recipe.run("Read the result")
        recipe.run("Read the result", 1)
        require(recipe.served().count("POST /requests") == submissions, recipe.served())
        job = job_with_key(daemon, "request-1")
        recipe.run("Withdraw a request")
        require_in(f"DELETE /requests/{job}", recipe.served())


@case("the distributed-task recipe collects the results and failures of its subtasks", ("factor",))
def _(daemon):
    recipe = Recipe(daemon, "distributed-task")
    recipe.start_stepd(0)
    recipe.run("Run the task")
    recipe.run("List the subtasks")


def fulfil_orders(recipe):
    """Places an order, rolls one back and rejects one, with the current version of `order`."""
    daemon = recipe.daemon
    earlier = len(recipe.served())

    def effects():
        return re.findall(r"(?m)^(?:do|undo) .*", recipe.served()[earlier:])

    def undeliverable():
        return daemon.get("/v1/jobs?tag=account%3Dmoon&tag=error%3Dundeliverable")["jobs"]

    before = undeliverable()
    recipe.run("Place an order")
    require(sorted(effects()) == ["do payment.invoice ann", "do stock.reserve desk",
                                  "do stock.reserve lamp"], recipe.served())
    recipe.run("Roll back")
    require(effects()[3:] == ["do stock.reserve rope", "do payment.charge visa",
                              "undo payment.charge visa", "undo stock.reserve rope"],
            recipe.served())
    require(len(undeliverable()) == len(before) + 1, f"the search finds {undeliverable()}")
    job, later = (daemon.stepctl("-q", "job", "submit", "--workflow", "order", "--args",
                                 recipe.place / "large.json").stdout.strip() for _ in range(2))
    wait_for("the later order waits for the first",
             lambda: job in daemon.stepctl("job", "why", later).stdout)
    daemon.stepctl("job", "cancel", later)
    daemon.stepctl("event", "send", f"approval/{job}", "--data", '{"ok": false}')
    require_in("rejected", json.dumps(wait_for_state(daemon, job, "failed")))
    require(len(effects()) == 7, recipe.served())


@case("the order-fulfilment recipe runs forward and rolls back in YAML and as functions",
      ("remote", "wait"))
def _(daemon):
    recipe = Recipe(daemon, "order-fulfilment")
    install_node_package(recipe.place)
    (recipe.place / "build").symlink_to(daemon.build / "tests/manual")
    with recipe.server("stepd.toml"):
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        fulfil_orders(recipe)
        recipe.run("Test every path")
        recipe.run("As a function")
        for number in (1, 2):
            with worker(daemon, recipe.block("As a function", number)[0]):
                fulfil_orders(recipe)
        # The project's build has compiled the plugin.
        recipe.run("As a function", 4)
        wait_for_plugin(daemon, "fulfil")
        fulfil_orders(recipe)


@case("the order-fulfilment recipe runs forward and rolls back in Go", ("remote", "wait"))
def _(daemon):
    use_go()
    recipe = Recipe(daemon, "order-fulfilment")
    with recipe.server("stepd.toml"):
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        recipe.run("As a function")
        with worker(daemon, recipe.block("As a function", 5)[0]):
            fulfil_orders(recipe)


@case("the paginated-export recipe stores every page once with exact ids", ("http",))
def _(daemon):
    recipe = Recipe(daemon, "paginated-export")
    with recipe.server("README.md"):
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        recipe.run("Export")
    pages = re.findall(r"(?m)^/archive/page-(\d) (.*)", recipe.served())
    require([number for number, _ in pages] == ["0", "1", "2"], recipe.served())
    stored = [customer for _, page in pages for customer in json.loads(page)]
    require(stored == [2**60 + number for number in range(7)], recipe.served())


@case("the trip-booking recipe books and rolls back and is cancelled", ("http", "wait"))
def _(daemon):
    recipe = Recipe(daemon, "trip-booking")
    with recipe.server("README.md"):
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        for heading in ("Book", "A service refuses", "Cancel"):
            recipe.run(heading)

    def story(traveller):
        return [line.replace(f" for {traveller}", "") for line in re.findall(
            rf"(?m)^(?:booked|cancelled|notice) .*{traveller}.*", recipe.served())]

    booked = ["booked flights", "booked hotels", "booked cars"]
    cancelled = ["cancelled cars", "cancelled hotels", "cancelled flights"]
    require(story("Ann") == [*booked, "notice to Ann: succeeded"], recipe.served())
    require(story("Bob") == [*booked[:2], *cancelled[1:], "notice to Bob: compensated"],
            recipe.served())
    require(story("Cy") == [*booked, *cancelled, "notice to Cy: cancelled"], recipe.served())


@case("the oauth-saga recipe undoes with a new token", ("http", "wait"))
def _(daemon):
    recipe = Recipe(daemon, "oauth-saga")
    with recipe.server("stepd.toml"):
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        recipe.run("Undo after the token has expired")
    require(re.search(r"(?s)accepted PUT.*issued a token.*accepted DELETE", recipe.served()),
            recipe.served())


@case("the approval recipe reminds and escalates only without an answer", ("http", "wait"))
def _(daemon):
    recipe = Recipe(daemon, "approval")
    with recipe.server("README.md"):
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        recipe.run("Approve")
        recipe.run("Nobody answers")
    require(re.findall(r"(?m)^@(\w+ \w+)\W.*?(\d)", recipe.served()) == [
        ("manager Please", "1"), ("manager Please", "2"), ("manager Reminder", "2"),
        ("director Escalation", "2")], recipe.served())


@case("the webhook-fan-out recipe reaches the receivers that answer", ("http",))
def _(daemon):
    recipe = Recipe(daemon, "webhook-fan-out")
    with recipe.server("args.json"):
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        recipe.run("Send")
    counts = [recipe.served().count(f"POST /{path} ") for path in ("ann", "gone", "down", "bob")]
    require(counts == [1, 1, 3, 1], recipe.served())


@case("the github-webhook recipe builds a signed push once", ("program",))
def _(daemon):
    recipe = Recipe(daemon, "github-webhook")
    recipe.edit("stepd.toml", ":8094", ":0")
    recipe.run("Start", 0)
    recipe.start_stepd(1)
    recipe.run("Start", 2)
    recipe.edit("README.md", "http://127.0.0.1:8094/hooks/default/github",
                daemon.get("/v1/webhooks/github")["url"])
    recipe.run("Push")
    recipe.run_until_it_matches("Push", 1)
    require(len(daemon.get("/v1/jobs?tag=workflow%3Dbuild")["jobs"]) == 1, "it has run twice")


@case("the nightly-report recipe runs now and backfills across a change of daylight saving",
      ("program",))
def _(daemon):
    recipe = Recipe(daemon, "nightly-report")
    recipe.start_stepd(0)
    recipe.run("Start", 1)
    recipe.run("Run it now")
    recipe.run("Write past reports")
    daemon.kill()
    daemon.start()
    recipe.run_until_it_matches("Write past reports", 1)


@case("the rate-limited-api recipe spaces its requests and waits out an outage", ("http",))
def _(daemon):
    recipe = Recipe(daemon, "rate-limited-api")

    def times_of(status):
        return [float(at) for at in re.findall(rf"(?m)^([\d.]+) \S+ {status}$", recipe.served())]

    with recipe.server("README.md"):
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        began = time.monotonic()
        recipe.run("Send requests")
        require(len(times_of(204)) == 10 and all(
            at - began >= 0.199 * earlier for earlier, at in enumerate(times_of(204))),
            recipe.served())
        recipe.run("When the API is down")
        recipe.run_until_it_matches("When the API is down", 1)
        recipe.run("When the API is down", 2)
    # Three failures open the breaker, and a fourth call may be under way by then.
    failed = times_of(503)
    require(len(times_of(204)) == 20 and len(failed) <= 4 + (failed[-1] - failed[2]) / 2,
            recipe.served())


@case("the serial-per-account recipe loses no deposit across a restart", ("http",))
def _(daemon):
    recipe = Recipe(daemon, "serial-per-account")
    with recipe.server("README.md"):
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        recipe.run("Deposit")
        daemon.kill()
        daemon.start()
        recipe.run("Deposit", 1)
        balances = [wait_for_state(daemon, job, "succeeded")["output"]["balance"]
                    for job in (recipe.place / "jobs.txt").read_text("utf-8").split()]
    require(balances == [100, 200, 300, 400, 100, 200], balances)


@case("H7 H8: the subscription recipe bills each month once across a kill and a deploy", ("wait",))
def _(daemon):
    def charges():
        return re.findall(r"charged ann (\d+) for month (\d+)\n", recipe.served())

    def wait_for_months(count):
        wanted = len(charges()) + count
        wait_for(f"month {wanted} is charged", lambda: len(charges()) >= wanted, 120)

    def newest():
        return shown(daemon, daemon.get("/v1/jobs?tag=customer%3Dann")["jobs"][0]["id"])

    recipe = Recipe(daemon, "subscription")
    recipe.edit("README.md", '"2s"', '"1s"')
    shell(daemon, f"cp -r '{TREE}/sdk/python' package; python3 -m pip install --no-index "
                  "--no-build-isolation --no-deps --no-cache-dir --target site ./package")
    command = recipe.block("Start", 2)[0].replace("python3 ", 'env PYTHONPATH="$PWD/site" python3 ')
    with recipe.server("README.md"):
        recipe.start_stepd(1)
        with worker(daemon, command):
            wait_for("the function has its name",
                     lambda: daemon.ask("GET", "/v1/workflows/billing.subscription")[0] == 200)
            recipe.run("Subscribe")
            recipe.run("Ask for its state")
            wait_for_months(1)
            daemon.kill()
            daemon.start()
            wait_for_months(2)
        recipe.edit("billing.py", "PRICE = 900", "PRICE = 1200")
        recipe.edit("billing.py", 'set("month", month)', 'set("month", month); flow.set("new", 1)')
        with worker(daemon, command):
            wait_for_months(1)
            recipe.run("Unsubscribe")
            wait_for("it ends", lambda: newest().get("values", {}).get("unsubscribed"), 120, 0.1)

    last = wait_for_state(daemon, newest()["id"], "succeeded")
    cents, months = ([int(number) for number in column] for column in zip(*charges()))
    require(months == list(range(1, len(months) + 1)) and (cents[0], cents[-1]) == (900, 1200)
            and "refunded" not in recipe.served(), recipe.served())
    del last["values"]["id"]
    require(last["values"] == {"month": len(months), "paid": sum(cents), "new": 1,
                               "unsubscribed": True} and "submitted" not in last, last)


@case("H8: the django-tasks recipe sends its mails and closes its file", ("sqlite",))
def _(daemon):
    recipe = Recipe(daemon, "django-tasks")
    shell(daemon, recipe.block("Create the database", 0)[0])
    with recipe.server("manage.py"):
        recipe.start_stepd(1)
        with worker(daemon, recipe.block("Start", 2)[0]):
            shell(daemon, recipe.block("Send mail", 0)[0])
            recipe.run_until_it_matches("Send mail", 1)
    require_in("\nclosed\n", (recipe.place / "sent.log").read_text("utf-8"))


@case("H8: the nestjs-tasks recipe makes its thumbnails and closes its application", ())
def _(daemon):
    recipe = Recipe(daemon, "nestjs-tasks")
    install_node_package(recipe.place)
    with recipe.server("tasks.mts"):
        shell(daemon, recipe.block("Compile", 0)[0])
        recipe.start_stepd(1)
        with worker(daemon, recipe.block("Start", 2)[0]) as log:
            recipe.run("Upload photos")
            recipe.run_until_it_matches("Upload photos", 1)
    require_in("the application is closed", log.read_text("utf-8"))


if __name__ == "__main__":
    sys.exit(main())
