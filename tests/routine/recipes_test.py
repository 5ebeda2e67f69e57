#!/usr/bin/env python3
"""Runs each recipe's own files against the ordinary partner, with each routine event.

The partner replaces the recipe's example server. Where a recipe runs a command, that is its
request. Where it calls nothing, the event follows each request of the application to stepd.
"""

import contextlib
import importlib.util
import json
import shutil
import socketserver
import sqlite3
import sys
from pathlib import Path
from urllib.parse import quote

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "manual"))
from case import CASES, SETTLED, case, main, require, wait_for  # noqa: E402
from deployment import Deployment  # noqa: E402
from events import (  # noqa: E402
    Cancel, Hang, LongOutage, Outage, Restart, go_through_routine, outlast_long_outage,
)
from examples import (  # noqa: E402
    TREE, install_node_package, shell, use_go, wait_for_plugin, with_openai,
)
from function_stories import ApprovedAgent, ModelHandler, RejectedAgent, Subscription  # noqa: E402
from model_pipeline import two_workers  # noqa: E402
from oauth_story import OAuthPartner, Stay, UnpaidStay  # noqa: E402
from ordinary_partner import OrdinaryPartner  # noqa: E402
from pipeline_story import PipelineDeployment, Rating  # noqa: E402
from set_ups import Broker, LongCalls, TwoHosts, WebServer  # noqa: E402
from story import Run  # noqa: E402
from task_stories import NewPhoto, NewReader  # noqa: E402


@case("every recipe goes through the routine", ())
def _(_daemon):
    for folder in (TREE / "docs/recipes").iterdir():
        name = f"C3: the {folder.name} recipe goes through the routine"
        require(name in CASES or not folder.is_dir(), f'add the case "{name}" to {__file__}')


def run_rest_recipe(daemon, name, *stories, changes=()):
    recipe = Deployment(daemon, name, changes)
    recipe.start_stepd(1)
    recipe.run("Start", 2)
    with OrdinaryPartner() as partner:
        go_through_routine(recipe, partner, *stories)


def count_rows(file, rows, *values):
    with contextlib.closing(sqlite3.connect(file, timeout=30)) as database:
        return database.execute(f"SELECT count(*) FROM {rows}", values).fetchone()[0]


class Trip(Run):
    starts, sold_out, fails_at = "2099-07-01T09:00:00Z", None, 3

    def start(self):
        return self.submit("trip", api=self.url, traveller="Ann", starts=self.starts)

    def send_events(self, job):
        if self.ends == "succeeded":
            self.post("/v1/events", {"key": f"confirm/{job}"})
        return job

    def act(self, request):
        service = request.path[0]
        if request.method == "DELETE":
            return self.undo(request.path[-1]), {}
        if service == self.sold_out:
            return 409, {}
        self.book(request.key, request.body["state"] if service == "notices" else service)
        return 201, {"booking": request.key}

    def check(self, state):
        notices = [state, *["compensated"] * bool(self.failed_job)]
        self.require_standing(*notices, *["flights", "hotels", "cars"] * (state == "succeeded"))


class TripWithoutCar(Trip):
    sold_out, ends = "cars", "compensated"


class UnconfirmedTrip(Trip):
    starts, ends = "2020-07-01T09:00:00Z", "compensated"


@case("C3: the trip-booking recipe goes through the routine", ("http", "wait"))
def _(daemon):
    run_rest_recipe(daemon, "trip-booking", Trip, TripWithoutCar, UnconfirmedTrip,
                    changes=[("trip.yaml", "48h", "24h")])


@case("C3: the oauth-saga recipe goes through the routine", ("http", "wait"))
def _(daemon):
    recipe = Deployment(daemon, "oauth-saga", [("stay.yaml", "[404]", "[404, 410]")])
    with OAuthPartner(recipe.place / "hotel.secret") as partner:
        recipe.edit("stepd.toml", "8098", str(partner.server_port))
        recipe.start_stepd(1)
        daemon.stepctl("apply", recipe.place / "stay.yaml")
        recipe.rotations.append(partner.rotate)
        go_through_routine(recipe, partner, UnpaidStay, Stay)


class Approval(Run):
    patience, messages, fails_at = "2d", ["Please"], 1

    def start(self):
        if self.ends == "succeeded":
            self.post("/v1/events", {"key": f"expense/{self.name}", "data": {"approved": True}})
        return self.submit("approval", chat=self.url, expense=self.name, patience=self.patience)

    def act(self, request):
        self.book(request.key, request.body["text"].split()[0])
        return 200, {}

    def check(self, _state):
        self.require_standing(*self.messages[:self.cancel_at])


class UnansweredApproval(Approval):
    patience, messages, ends = "10ms", ["Please", "Reminder:", "Escalation:"], "failed"


@case("C3: the approval recipe goes through the routine", ("http", "wait"))
def _(daemon):
    run_rest_recipe(daemon, "approval", Approval, UnansweredApproval,
                    changes=[("approval.yaml", "is waiting", "still waits")])


class Export(Run):
    fails_at = 4

    def start(self):
        return self.submit("export", api=self.url)

    def act(self, request):
        if request.method == "PUT":
            self.book(request.key, f"{request.path[1]} {request.body}")
            return 200, {}
        page = int(request.path[0].partition("=")[2] or 0)
        return 200, {"customers": [page], "next": str(page + 1) if page < 2 else None}

    def check(self, _state):
        pages = range((self.cancel_at or 6) // 2)
        self.require_standing(*(f"page-{page} [{page}]" for page in pages))


@case("C3: the paginated-export recipe goes through the routine", ("http",))
def _(daemon):
    run_rest_recipe(daemon, "paginated-export", Export)


class FanOut(Run):
    skips = (Outage,)  # The recipe gives up within a second, as it does for "down".

    def start(self):
        return self.submit("notify", event={},
                           urls=[f"{self.url}/{name}" for name in ("ann", "gone", "down", "bob")])

    def act(self, request):
        status = {"gone": 410, "down": 503}.get(request.path[-1], 200)
        if status == 200:
            self.book(request.key, request.path[-1])
        return status, {}

    def check(self, state):
        require(set(self.standing().values()) <= {1}, "a request was repeated")
        if state == "succeeded":
            self.require_standing("ann", "bob")


@case("C3: the webhook-fan-out recipe goes through the routine", ("http",))
def _(daemon):
    run_rest_recipe(daemon, "webhook-fan-out", FanOut)


class Sync(FanOut):
    skips, fails_at = (), 2

    def start(self):
        return self.submit("sync", api=self.url, ids=["ann", "bob"])

    def standing(self):
        """A stop hangs up on a GET (A12), so one repeat after a restart does not count."""
        reads = super().standing()
        if isinstance(self.event, Restart):
            reads.subtract([name for name, count in reads.items() if count > 1])
        return reads

    def check(self, state):
        super().check(state)
        # The two cancelled runs would use up the limit if they kept their permits.
        if state == "cancelled":
            require(self.end_of(self.start()) == "succeeded", "the next job has failed")


@case("C3: the rate-limited-api recipe goes through the routine", ("http",))
def _(daemon):
    run_rest_recipe(daemon, "rate-limited-api", Sync)


class Deposits(Run):
    """The first of two deposits to one account meets the event."""

    has_pivot, balance = True, 0

    def start(self):
        first, self.second = (self.submit("deposit", api=self.url, account=self.name, cents=cents)
                              for cents in (100, 7))
        return first

    def answer(self, request):
        first = wait_for("both deposits are submitted", lambda: self.job)
        return super().answer(request) if first in request.key else self.act(request)

    def act(self, request):
        if request.method == "PUT":
            self.balance = request.body["balance"]
            self.history.append(f"wrote {self.balance}")
        return 200, {"balance": self.balance}

    def check(self, state):
        require(self.end_of(self.second) == "succeeded", "the second deposit has failed")
        expected = 107 if state == "succeeded" else 7
        require(self.balance == expected, f"the balance is {self.balance}, and not {expected}")


@case("C3: the serial-per-account recipe goes through the routine", ("http",))
def _(daemon):
    run_rest_recipe(daemon, "serial-per-account", Deposits)


class Authorisation(Run):
    poll_statuses, fails_at = (202, 200), 1

    def start(self):
        self.polls = iter(self.poll_statuses)
        text = (self.recipe.place / "job.json").read_text("utf-8")
        job = json.loads(text.replace("http://127.0.0.1:8090", self.url))
        return self.post("/v1/jobs", job)["id"]

    def act(self, request):
        if request.method == "DELETE":
            return self.undo(request.path[-1]), {}
        if request.method == "GET":
            status = next(self.polls, self.poll_statuses[-1])
            return status, {"action": "A1", "reference": "AUTH-991", "units": 2}
        self.book(request.body["correlation_id"], "request")
        return 202, {"correlation_id": request.body["correlation_id"], "request_id": self.name}

    def check(self, state):
        self.require_standing(*["request"] * (state == "succeeded"))
        stored = count_rows(self.recipe.place / "requests.db", "decisions WHERE request_id = ?",
                            self.name)
        require(stored == (state == "succeeded"), f"{stored} decisions are stored")


class RefusedAuthorisation(Authorisation):
    poll_statuses, ends = (403,), "compensated"


@case("C3: the long-request recipe goes through the routine", ("long_request",))
def _(daemon):
    recipe = Deployment(daemon, "long-request")
    recipe.edit("job.json", '"2s"', '"100ms"')
    recipe.start_stepd(1)
    with OrdinaryPartner() as partner:
        go_through_routine(recipe, partner, Authorisation, RefusedAuthorisation)


class InvoicedOrder(Run):
    refused, fails_at = "payment.charge", 2

    def start(self):
        return self.submit("order", account=self.name, card=self.name, total=25000,
                           lines=[{"sku": f"{sku} for {self.name}"} for sku in ("desk", "lamp")])

    def send_events(self, job):
        self.post("/v1/events", {"key": f"approval/{job}", "data": {"ok": True}})
        return job

    def answer(self, request):
        status, document = super().answer(request)
        return (200, {"outcome": "refused", "code": "locked"}) if status == 403 else (
            status, document)

    def act(self, request):
        call = request.body
        if call["phase"] == "compensate":
            # The remote protocol demands a success even if there is nothing to undo.
            self.undo(call["execute_key"])
        elif call["step_type"] == self.refused:
            return 200, {"outcome": "refused", "code": "declined"}
        elif call["step_type"] != "carrier.status":
            self.book(call["execute_key"], call["step_type"])
        return 200, {"method": call["step_type"], "status": "sent"}

    def check(self, state):
        effects = ["stock.reserve", "stock.reserve", "payment.invoice"]
        self.require_standing(*effects * (state == "succeeded"))


class UndeliverableOrder(InvoicedOrder):
    refused, ends = "carrier.status", "compensated"


@case("C3: the order-fulfilment recipe goes through the routine", ("remote", "wait"))
def _(daemon):
    recipe = Deployment(daemon, "order-fulfilment", [("fulfil.py", '"3d"', '"4d"')])
    (recipe.place / "build").symlink_to(daemon.build / "tests/manual")
    stories = InvoicedOrder, UndeliverableOrder
    with OrdinaryPartner() as partner:
        recipe.edit("stepd.toml", "http://127.0.0.1:8091", partner.url)
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        go_through_routine(recipe, partner, *stories)
        recipe.run("As a function")
        # The function has no clean-up (H17), so one worker stands for both languages.
        with recipe.worker(recipe.block("As a function", 1)[0]):
            go_through_routine(recipe, partner, *stories)
        recipe.run("As a function", 4)
        wait_for_plugin(daemon, "fulfil")
        go_through_routine(recipe, partner, *stories)


NEW_ARGUMENT = ("billing.py", "month: int)", "month: int, retries: int = 0)")


def run_function_recipe(daemon, name, *stories, changes=()):
    recipe = Deployment(daemon, name, changes)
    recipe.start_stepd(1)
    command = recipe.block("Start", 2)[0]
    with OrdinaryPartner() as partner, recipe.worker(command, "billing.", "support."):
        go_through_routine(recipe, partner, *stories)


@case("C3: the subscription recipe goes through the routine", ("wait",))
def _(daemon):
    run_function_recipe(daemon, "subscription", Subscription,
                        changes=[("billing.py", "timeout=30", "timeout=40"), NEW_ARGUMENT])


@case("C3: the agent-loop recipe goes through the routine", ("http", "wait"))
def _(daemon):
    recipe = Deployment(daemon, "agent-loop", [
        ("agent.py", '"3d"', '"4d"'), ("agent.py", "not allowed", "forbidden"),
        ("agent.py", "You help", "You assist"),
        ("agent.py", "line: int)", "line: int, n: int = 1)")])
    recipe.edit("agent.py", "200_000", "10")
    recipe.start_stepd(1)
    with OrdinaryPartner(ModelHandler) as partner:
        command = with_openai(recipe.block("Start", 2)[0], partner.url)
        with recipe.worker(command, "support."):
            go_through_routine(recipe, partner, ApprovedAgent, RejectedAgent)


@case("C3: the django-tasks recipe goes through the routine", ("sqlite",))
def _(daemon):
    recipe = Deployment(daemon, "django-tasks", [("news/tasks.py", "timeout=60", "timeout=90"),
                                                 ("news/tasks.py", "This week", "The news"),
                                                 ("news/tasks.py", "str) -> None:\n    send(",
                                                  "str, site: int = 0) -> None:\n    send(")])
    shell(daemon, recipe.block("Create the database", 0)[0])
    recipe.start_stepd(1)
    with OrdinaryPartner() as partner:
        recipe.edit("manage.py", "http://127.0.0.1:8101", partner.url)
        with recipe.worker(recipe.block("Start", 2)[0], "news."):
            go_through_routine(recipe, partner, NewReader)


def run_photo_recipe(daemon, set_up, command=None):
    recipe = set_up(daemon, "nestjs-tasks", [("tasks.mjs", "Ms: 60000", "Ms: 90000")])
    install_node_package(recipe.place)
    shell(daemon, recipe.block("Compile", 0)[0] + " --noCheck")
    with recipe, OrdinaryPartner() as partner:
        recipe.start_stepd(1)
        recipe.edit("tasks.mjs", "http://127.0.0.1:8102", partner.url)
        with recipe.worker(command or recipe.block("Start", 2)[0], "photos."):
            go_through_routine(recipe, partner, NewPhoto)


@case("C3: the nestjs-tasks recipe goes through the routine", ())
def _(daemon):
    run_photo_recipe(daemon, Deployment)


def with_short_backoff(daemon, name):
    recipe = Deployment(daemon, name)
    with (recipe.place / "stepd.toml").open("a", encoding="utf-8") as config:
        config.write(LongOutage.CONFIG)
    return recipe


@case("A15: the trip-booking recipe outlasts an outage of two minutes", ("http", "wait"))
def _(daemon):
    recipe = with_short_backoff(daemon, "trip-booking")
    recipe.start_stepd(1, "--config stepd.toml")
    recipe.run("Start", 2)
    with OrdinaryPartner() as partner:
        outlast_long_outage(recipe, partner, Trip)


@case("A15: the order-fulfilment recipe outlasts an outage of two minutes", ("remote", "wait"))
def _(daemon):
    recipe = with_short_backoff(daemon, "order-fulfilment")
    (recipe.place / "build").symlink_to(daemon.build / "tests/manual")
    with OrdinaryPartner() as partner:
        recipe.edit("stepd.toml", "http://127.0.0.1:8091", partner.url)
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        outlast_long_outage(recipe, partner, InvoicedOrder)
        recipe.run("As a function")
        with recipe.worker(recipe.block("As a function", 1)[0]):
            outlast_long_outage(recipe, partner, InvoicedOrder)
        recipe.run("As a function", 4)
        wait_for_plugin(daemon, "fulfil")
        outlast_long_outage(recipe, partner, InvoicedOrder)


class MailSession(socketserver.StreamRequestHandler):
    """An SMTP server, whose requests are the recipient and the text."""

    def handle(self):
        with contextlib.suppress(OSError):
            self.wfile.write(b"220 localhost\r\n")
            for line in self.rfile:
                status = None
                if line.startswith(b"RCPT"):
                    run = self.server.customer_in(line.decode())
                    with run.serving():
                        status = run.arrive("RCPT", self.connection)
                elif line.startswith(b"DATA"):
                    self.wfile.write(b"354 Send the mail\r\n")
                    if b".\r\n" not in self.rfile:
                        return
                    with run.serving():
                        status = run.arrive("DATA", self.connection)
                        if not status:
                            run.book("mail", "mail")
                self.wfile.write(b"451 Try later\r\n" if status else
                                 b"221 Bye\r\n" if line.startswith(b"QUIT") else b"250 OK\r\n")


class SignUp(Run):
    """The job that sends the mail meets the event."""

    def publish(self, kind, **body):
        self.post("/v1/messages", {"type": f"sign_up.{kind}", "correlation": self.name,
                                   "body": {"token": "k7Qx", **body}})

    def published(self, kind):
        return self.daemon.get(
            f"/v1/messages?type=sign_up.{kind}&correlation={self.name}")["messages"]

    def start(self):
        self.publish("requested", name="Ada", email=f"{self.name}@example.org")
        message, = wait_for("the saga asks for a mail", lambda: self.published("send_mail"))
        return self.daemon.get(f"/v1/messages/{quote(message['id'], safe='')}")["letters"][0]["job"]

    def check(self, state):
        if state == "succeeded":
            self.require_standing("mail")
            self.publish("link_opened")
        end = "verified" if state == "succeeded" else "abandoned"
        wait_for(f"the sign-up is {end}", lambda: self.published(end))
        require(self.standing()["mail"] <= 1, "the mail was sent twice")


@case("C3: the sign-up recipe goes through the routine", ("mail",))
def _(daemon):
    recipe = Deployment(daemon, "sign-up")
    (recipe.place / "build").symlink_to(daemon.build / "tests/manual")
    recipe.run("Build the plugin", 1)
    with OrdinaryPartner(MailSession) as partner:
        recipe.edit("stepd.toml", "2525", str(partner.server_port))
        recipe.edit("send_mail.json", '"30s"', '"1s", "multiplier": 8')
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        go_through_routine(recipe, partner, SignUp)


@case("C3 I2: the sign-up recipe goes through the routine in Python", ("mail", "message", "wait"))
def _(daemon):
    recipe = Deployment(daemon, "sign-up", [("sign_up.py", '"expired"', '"too late"')])
    with OrdinaryPartner(MailSession) as partner:
        recipe.edit("stepd.toml", "2525", str(partner.server_port))
        recipe.edit("send_mail.json", '"30s"', '"1s", "multiplier": 8')
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        with recipe.worker(recipe.block("In Python", 0)[0], "sign_up."):
            recipe.run("In Python", 1)
            go_through_routine(recipe, partner, SignUp)


class Command(Run):
    """A command calls the partner first. That is the only request, so no two runs overlap."""

    WRAPPER = """run = ["sh", "-c", '''
        curl -sf -X POST --noproxy "*" "$(cat url)" || exit 75; exec "$@"''', "sh", """
    skips = (Hang,)  # The recipes run one command at a time.
    doubts_after = (Cancel,)  # A cancel kills curl while the partner works on its request (C8).

    def start(self):
        (self.recipe.place / "url").write_text(self.url, "utf-8")
        return self.trigger("first")

    def act(self, _request):
        return 200, {}

    def take_lines(self):
        lines = []
        for file in self.recipe.place.glob(self.files):
            lines += file.read_text("utf-8").splitlines()
            file.unlink()
        return lines

    def check(self, state):
        lines = self.take_lines()
        require(len(lines) == 1 or (not lines and state == "cancelled"), f"it wrote {lines}")
        if state == "cancelled":
            require(self.end_of(self.trigger("next")) == "succeeded", "the next job has failed")
            require(len(self.take_lines()) == 1, "the next job did not run once and alone")


class Build(Command):
    files = "builds.log"

    def trigger(self, name):
        url = self.daemon.get("/v1/webhooks/github")["url"]
        self.recipe.shell(f'sh send.sh {url} {self.name}-{name} "$(cat github.secret)"')
        return self.daemon.get("/v1/jobs?tag=workflow%3Dbuild")["jobs"][0]["id"]


@case("C3: the github-webhook recipe goes through the routine", ("program",))
def _(daemon):
    recipe = Deployment(daemon, "github-webhook")
    recipe.edit("stepd.toml", ":8094", ":0")
    recipe.edit("stepd.toml", "run = [", Command.WRAPPER)
    recipe.run("Start", 0)
    recipe.rotations.append(lambda: recipe.run("Start", 0))
    recipe.start_stepd(1)
    recipe.run("Start", 2)
    with OrdinaryPartner() as partner:
        go_through_routine(recipe, partner, Build)


class Report(Command):
    files = "reports/*"

    def trigger(self, _name):
        return self.daemon.stepctl("-q", "schedule", "run", "nightly").stdout.strip()


@case("C3: the nightly-report recipe goes through the routine", ("program",))
def _(daemon):
    recipe = Deployment(daemon, "nightly-report")
    recipe.edit("stepd.toml", "run = [", Command.WRAPPER)
    recipe.start_stepd(0)
    recipe.run("Start", 1)
    daemon.stepctl("schedule", "pause", "nightly")  # It must not fire if the test runs at 02:30.
    with OrdinaryPartner() as partner:
        go_through_routine(recipe, partner, Report)


class Checkout(Run):
    """The event comes after the prepare, after the commit, or after the submit."""

    skips = (Outage,)  # The recipe has no partner.

    def request(self, path, body):
        if path.endswith(":submit"):
            self.arrive("committed")
        answer = json.loads(self.daemon.ask("POST", path, json.dumps(body))[1])
        self.job = self.job or answer["id"]
        self.arrive(path)
        return answer

    def start(self):
        source = importlib.util.spec_from_file_location(
            "place_order", self.recipe.place / "place_order.py")
        program = importlib.util.module_from_spec(source)
        source.loader.exec_module(program)
        program.post = self.request
        with contextlib.closing(sqlite3.connect(self.recipe.place / "shop.db",
                                                timeout=30)) as database:
            self.placed = program.place_order(database, self.name, 2500, False).split()[-1]
        return self.job

    def check(self, state):
        orders = count_rows(self.recipe.place / "shop.db", "orders WHERE cart = ?", self.name)
        require(orders == 1, f"the cart has {orders} orders")
        require((state == "discarded") == (self.placed != self.job), "the order has two jobs")
        require(self.end_of(self.placed) in ("succeeded", "cancelled"), "the order has no job")


@case("C3: the order-transaction recipe goes through the routine", ("sqlite", "message"))
def _(daemon):
    recipe = Deployment(daemon, "order-transaction")
    recipe.edit("job.json", '"10s"', '"1h"')
    recipe.start_stepd(0)
    recipe.run("Start", 1)
    with OrdinaryPartner() as partner:
        go_through_routine(recipe, partner, Checkout)


class Task(Run):
    skips = (Outage, Hang)  # The recipe has no partner.

    def start(self):
        job = json.loads((self.recipe.place / "job.json").read_text("utf-8"))
        self.job = self.post("/v1/jobs", job)["id"]
        self.arrive("submitted")
        return self.job

    def check(self, _state):
        states = {job["state"] for job in self.daemon.get("/v1/jobs")["jobs"]}
        require(states <= SETTLED, f"subtasks outlive their task: {states}")


@case("C3: the distributed-task recipe goes through the routine", ("factor",))
def _(daemon):
    recipe = Deployment(daemon, "distributed-task")
    recipe.start_stepd(0)
    with OrdinaryPartner() as partner:
        go_through_routine(recipe, partner, Task)


@case("C3: the model-pipeline recipe goes through the routine", ("http",))
def _(daemon):
    recipe = PipelineDeployment(daemon, "model-pipeline", [("rate.yaml", "10m", "20m")])
    with two_workers(recipe), OrdinaryPartner() as partner:
        go_through_routine(recipe, partner, Rating)


class BrokerOfTwoHosts(Broker, TwoHosts):
    pass


class LongCallsOnTwoHosts(LongCalls, TwoHosts):
    pass


class LongCallsInWebServer(LongCalls, WebServer):
    pass


@case("C3 N4: trips from a broker go through the routine on two hosts", ("http", "wait", "redis"),
      '[plugin.http]\ntimeout = "2m"\n')
def _(daemon):
    recipe = BrokerOfTwoHosts(daemon, "trip-booking", [("trip.yaml", "48h", "24h")])
    with recipe, OrdinaryPartner() as partner:
        recipe.start_stepd(1)
        recipe.run("Start", 2)
        recipe.subscribe("trip", "api", "traveller", "starts")
        go_through_routine(recipe, partner, Trip)


def run_billing_recipe(daemon, set_up, options="", command=None):
    recipe = set_up(daemon, "subscription", [
        ("billing.py", "timeout=90", "timeout=100"), NEW_ARGUMENT])
    # On a busy machine, a call that outlasts an absence could reach the recipe's timeouts of 30 s.
    recipe.edit("billing.py", "timeout=30", "timeout=90")
    recipe.edit("billing.py", "Worker(", f"Worker(timeout=120, {options}")
    with recipe, OrdinaryPartner() as partner:
        recipe.start_stepd(1)
        with recipe.worker(command or recipe.block("Start", 2)[0], "billing."):
            go_through_routine(recipe, partner, Subscription)


@case("C3 U17: long calls in Python go through the routine on two hosts", ("wait",))
def _(daemon):
    run_billing_recipe(daemon, LongCallsOnTwoHosts)


@case("C3 U17: long calls in Node.js go through the routine on two hosts", ())
def _(daemon):
    run_photo_recipe(daemon, LongCallsOnTwoHosts)


@case("C3 U17: order fulfilment in Go goes through the routine on two hosts", ("wait",))
def _(daemon):
    use_go()
    recipe = LongCallsOnTwoHosts(daemon, "order-fulfilment", [("go/fulfil.go", "72*", "96*")])
    recipe.absence_seconds = 0  # The tests of outages cover that for Go, in less time.
    remote_steps = (TREE / "docs/recipes/order-fulfilment/stepd.toml").read_text("utf-8")
    recipe.edit("stepd.toml", remote_steps, "")
    recipe.edit("README.md", " --config stepd.toml", "")
    shutil.copy(Path(__file__).with_name("order_steps.go"), recipe.place / "go")
    recipe.edit("go/fulfil.go", "stepd.NewWorker(stepd.WorkerConfig{})",
                "withSteps(stepd.NewWorker(stepd.WorkerConfig{Concurrency: 32}))")
    with recipe, OrdinaryPartner() as partner:
        recipe.edit("go/order_steps.go", "PARTNER", partner.url)
        recipe.start_stepd(1)
        with recipe.worker(recipe.block("As a function", 5)[0], "shop.", "stock.", "payment.",
                           "carrier."):
            recipe.run("Start", 2)
            recipe.run("As a function")
            go_through_routine(recipe, partner, InvoicedOrder)


@case("C3 U15: long calls inside a Python web server go through the routine", ("wait",))
def _(daemon):
    run_billing_recipe(daemon, LongCallsInWebServer, "exits=False, ",
                       "python3 -m uvicorn web_server:app --port")


@case("C3 U15: a worker inside a Node.js web server goes through the routine", ())
def _(daemon):
    run_photo_recipe(daemon, WebServer, "node web_server.mjs")


if __name__ == "__main__":
    sys.exit(main())
