"""One run of a story or of a schedule, with all that is recorded of it outside stepd."""

import json
import math
import threading
import time
from dataclasses import dataclass, field
from datetime import datetime, timezone

from case import SETTLED, require, step, wait_for
from generator import KEYS, schedule_settings
from ordinary_partner import Customer
from workflow import Writer


def rfc3339(seconds):
    return datetime.fromtimestamp(seconds, timezone.utc).isoformat(timespec="milliseconds")


@dataclass
class Sent:
    """stepd has stored this event between the two times."""

    id: str
    key: str
    after: float
    before: float


@dataclass
class Report:
    winner: str
    event: str | None
    at: float = field(compare=False)

    def __str__(self):
        return f"{self.winner} with {self.event}" if self.event else self.winner


def event_in(output):
    """The id of the event in a choice's output, however deeply its races are nested."""
    if not output:
        return None
    return output["id"].partition("/")[2] if output.get("id") else event_in(output.get("output"))


class Run(Customer):
    """Each delay has a tenant of its name."""

    def __init__(self, stage, delay):
        super().__init__(stage.partner)
        self.stage, self.delay = stage, delay

    def ask(self, path, document=None, accepted=()):
        return self.stage.ask(self.delay, path, document, accepted)


class StoryRun(Run):
    def __init__(self, stage, delay, story):
        super().__init__(stage, delay)
        self.story = story
        self.sent, self.reports, self.available = [], {}, []
        self.job = self.state = self.instants = self.period = self.submitted_after = None

    def start(self, instants):
        self.instants, self.period = instants, instants[1] - instants[0]
        self.send_events(0)
        setting = {"url": self.url, "prefix": self.name, "period_ms": round(self.period * 1000),
                   "instants": [rfc3339(instant) for instant in instants]}
        if self.story.language == "yaml":
            job = {"expressions": True, "steps": Writer(setting).steps(self.story.body)}
        else:
            job = {"steps": [step("it", self.stage.function(self.story.language, self.delay),
                                  {"setting": setting, "body": self.story.body, "suffix": ""})]}
        if self.delay == "queue":
            job["queue"] = "held"
        self.submitted_after = time.time()
        self.job = self.ask("/v1/jobs", {**job, "key": self.name})["id"]

    def send_events(self, period):
        if self.delay == "pause" and period == self.story.paused_at:
            self.command("pause")
        for key in self.story.events[period]:
            name, after = f"{key}{len(self.sent)}", time.time()
            self.ask("/v1/events", {"key": f"{self.name}/{key}", "id": f"{self.name}/{name}"})
            self.sent.append(Sent(name, key, after, time.time()))

    def command(self, verb):
        """A job that has settled refuses it."""
        job = wait_for("the submit is answered", lambda: self.job)
        self.ask(f"/v1/jobs/{job}:{verb}", {}, accepted=(409,))

    def answer(self, request):
        verb, name = request.path[0], request.path[-1]
        if request.method == "DELETE":
            return self.undo(name), {}
        if verb == "release":  # The compensation of a function's operation cannot catch a 404.
            self.undo(name)
        elif verb == "refuse":
            self.take_time(request.connection, 0.1)
            return 409, {}
        elif verb == "report":
            report = Report(request.body["winner"], event_in(request.body), time.time())
            if self.reports.setdefault(name, report) != report:
                self.faults.append(f"winners: {name} has a second winner, {report}")
        else:
            if verb == "cancel":
                self.command("cancel")
            self.take_time(request.connection, 0.05 if verb == "book" else 0.4)
            self.book(name, name)
        return 200, {}

    def has_ended(self):
        job = self.ask(f"/v1/jobs/{self.job}")
        self.state = f"in need of attention: {job}" if job["attention"] else job["state"]
        return (job["attention"] or job["state"] in SETTLED) and not self.open_requests

    def collect_events(self):
        """Another job takes the events that are left, and tries for one more of each key."""
        seen = {report.event for report in self.reports.values()}
        keys = sorted([*KEYS, *(event.key for event in self.sent if event.id not in seen)])
        steps = [step(f"take{number}", "wait.event",
                      {"key": f"{self.name}/{key}", "timeout": "1ms", "on_timeout": "go_on"})
                 for number, key in enumerate(keys)]
        job = {"key": f"{self.name}/rest", "steps": steps,
               "output": [{"$ref": f"/steps/{each['id']}/output"} for each in steps]}
        outputs = wait_for("the events are collected",
                           lambda: self.ask("/v1/jobs?wait=20s", job).get("output"))
        self.available = [event for event in map(event_in, outputs) if event]

    def __str__(self):
        start = self.instants[0]
        sent = ", ".join(f"{event.id} at {event.after - start:.2f}-{event.before - start:.2f}"
                         for event in self.sent)
        reports = ", ".join(f"{name}: {report} at {report.at - start:.2f}"
                            for name, report in self.reports.items())
        return (f"story {self.story.seed} in {self.story.language}, delay {self.delay}, job "
                f"{self.job}\n  program: {json.dumps(self.story.body)}\n"
                f"  sent, in periods of {self.period:.1f} s: {sent}\n  reports: {reports}\n"
                f"  available: {self.available}\n  partner: {', '.join(self.history)}")


class ScheduleRun(Run):
    """A schedule of each second, whose job books its instant."""

    INSTANTS = 5

    def __init__(self, stage, delay, seed):
        super().__init__(stage, delay)
        self.seed = seed
        self.fields, self.queue, self.seconds = schedule_settings(seed)
        self.due = self.shown = self.applied_before = None

    def start(self, instants):
        first = math.ceil(max(instants[-1] - 3, time.time() + 0.5))
        self.due = range(first, first + self.INSTANTS)
        request = {"method": "POST", "url": self.url, "json": {"$ref": "/args"}}
        job = {"args": {"at": {"$cel": "scheduled_at"}},
               "steps": [step("it", "http.request", request)]}
        documents = [{"kind": "schedule", "name": self.name, "every": "1s", "job": job,
                      "start": rfc3339(first), "end": rfc3339(self.due[-1]), **self.fields}]
        if self.queue:
            job["queue"] = self.name
            documents.append(
                {"kind": "queue", "name": self.name, "concurrency": 1, "overlap": self.queue})
        self.ask("/v1/definitions:apply", {"documents": documents})
        self.applied_before = time.time()

    def answer(self, request):
        self.take_time(request.connection, self.seconds)
        self.book(request.key, (datetime.fromisoformat(request.body["at"]).timestamp(),
                                request.key))
        return 200, {}

    def has_ended(self):
        if self.ask(f"/v1/schedules/{self.name}")["next_at"]:
            return False
        jobs = self.ask(f"/v1/jobs?tag=schedule%3D{self.name}")["jobs"]
        self.shown = self.ask(f"/v1/schedules/{self.name}")
        return all(job["state"] in SETTLED for job in jobs) and not self.open_requests

    def lost_instants(self):
        ran = [instant for instant, _ in self.standing()]
        if len(ran) != len(set(ran) & set(self.due)):
            yield f"instants: {ran} have run, of {list(self.due)}"
        missed, skipped = self.shown["missed"], self.shown["skipped"]
        # After a stall, the first instants may have passed before the schedule was stored.
        due_min = sum(instant > self.applied_before + 0.1 for instant in self.due)
        if not due_min <= len(ran) + missed + skipped <= len(self.due):
            yield (f"instants: of {len(self.due)}, {len(ran)} have run, {missed} count as missed "
                   f"and {skipped} as skipped")

    def __str__(self):
        return (f"schedule {self.seed}, {self.name}, delay {self.delay}: {self.fields}, "
                f"jobs of {self.seconds} s, queue with overlap {self.queue}")


class Backlog(Run):
    """Urgent jobs that keep all calls of their tenant's quota until `released` is set."""

    CALLS_MAX = 4

    def __init__(self, stage):
        super().__init__(stage, "backlog")
        self.released = threading.Event()

    def begin(self):
        for _ in range(2 * self.CALLS_MAX * len(self.stage.hosts)):
            self.ask("/v1/jobs", {"priority": 100, "steps": [
                step("it", "http.request", {"url": self.url, "timeout": "5m"})]})

    def answer(self, _request):
        require(self.released.wait(300), "the backlog was never released")
        return 200, {}
