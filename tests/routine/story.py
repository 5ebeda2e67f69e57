"""A story is one use of a recipe. A run plays it, and meets an event at one of its requests."""

import json
import time

from case import SETTLED, require, shown, wait_for
from ordinary_partner import Customer


class Run(Customer):
    """One run of a story. A subclass defines these methods:

    start()       starts the story, and returns the id of the job that meets the event
    act(request)  does what the service does, and returns a status and a JSON value
    check(state)  checks the records, once the job has settled and the requests have ended
    """

    ends = "succeeded"  # This is the state without a cancel.
    has_pivot = False
    fails_at = None  # This request is refused, and the job is then resumed.
    skips = ()  # These are the classes of the events that do not apply.
    doubts_after = ()  # These events rightly give a notice.

    def __init__(self, recipe, partner, event, at=None):
        super().__init__(partner)
        self.recipe, self.daemon, self.partner = recipe, recipe.daemon, partner
        self.event, self.at = event, at
        self.requests = self.writes = 0
        self.cancel_at = self.cancel_status = self.job = self.failed_job = None

    def post(self, path, document):
        status, text = self.daemon.ask("POST", path, json.dumps(document))
        require(status < 300, f"POST {path} answered {status}: {text}")
        return json.loads(text)

    def submit(self, workflow, **args):
        return self.recipe.submit(self, workflow, args)

    def send_events(self, job):
        """Sends the events that the job or its resume will wait for, and returns the job."""
        return job

    def arrive(self, what, connection=None):
        """Counts a request. Returns the HTTP status with which the event fails it, or None."""
        with self._lock:
            self.requests += 1
            self.history.append(str(what))
            number = self.requests
        status, end = None, time.monotonic() + self.recipe.request_seconds
        if self.at is not None and number >= self.at:
            wait_for("the job is known", lambda: self.job)
            status = (self.event.meet(self, connection) if number == self.at
                      else self.event.later_status(self))
        if number == (self.at or 1) and (seconds_left := end - time.monotonic()) > 0:
            self.take_time(connection, seconds_left)
        with self._lock:
            self.writes += not status and not str(what).startswith(("GET", "RCPT"))
        return status

    def answer(self, request):
        status = self.arrive(request, request.connection)
        return (status, {}) if status else self.act(request)

    def end_of(self, job):
        def ended():
            found = shown(self.daemon, job)
            require(not found["attention"], f"the job needs attention: {found}")
            return found["state"] in SETTLED and found["state"]

        return wait_for(f"job {job} of {self.name} settles", ended, interval=0.1)

    def require_standing(self, *bookings):
        standing = sorted(self.standing().elements())
        require(standing == sorted(bookings), f"{standing} stand, and not {sorted(bookings)}")

    def play(self):
        """Returns what went wrong, or an empty text."""
        try:
            self.job = self.send_events(self.start())
            self.event.follow(self)
            state = self.end_of(self.job)
            self.history.append(f"the job is {state}")
            wait_for("the requests have ended", lambda: not self.open_requests)
            if self.cancel_at is None or self.cancel_status == 409:
                require(state == self.ends, f"the job is {state}")
            else:
                require(self.cancel_status in (200, 202), "the cancel was not accepted")
                require(state != "succeeded" or self.has_pivot, "the cancel had no effect")
            self.check(state)
        except AssertionError as error:
            self.faults.append(str(error))
        if not self.faults:
            return ""
        return (f"{type(self).__name__}, {type(self.event).__name__} at request {self.at}, "
                f"job {self.job}: {'; '.join(self.faults)}\n  {', '.join(self.history)}\n")
