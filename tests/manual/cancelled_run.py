"""Runs a story against the ordinary partner: once undisturbed, and once for each of its requests
with a cancel while that request is under way."""

import json
from concurrent.futures import ThreadPoolExecutor

from case import SETTLED, require, shown, wait_for
from ordinary_partner import Customer


class Run(Customer):
    """One run of a story. A subclass defines these methods:

    start()       starts the story, and returns the id of the job to cancel
    act(request)  does what the service does, and returns a status and a JSON value
    check(state)  checks the records, once the job has settled and the requests have ended
    """

    ends = "succeeded"  # This is the state without a cancel.
    has_pivot = False

    def __init__(self, recipe, partner, cancel_at=None):
        super().__init__(partner)
        self.recipe, self.daemon = recipe, recipe.daemon
        self.cancel_at = cancel_at
        self.requests = 0
        self.cancel_status = self.job = None

    def post(self, path, document):
        status, text = self.daemon.ask("POST", path, json.dumps(document))
        require(status < 300, f"POST {path} answered {status}: {text}")
        return json.loads(text)

    def submit(self, workflow, **args):
        return self.post("/v1/jobs", {"workflow": workflow, "args": args})["id"]

    def arrive(self, what, connection=None):
        """Counts a request. The chosen one is held until after the answer to the cancel."""
        with self._lock:
            self.requests += 1
            self.history.append(str(what))
            if self.requests != self.cancel_at:
                return
        job = wait_for("the job is known", lambda: self.job)
        self.cancel_status, _ = self.daemon.ask("POST", f"/v1/jobs/{job}:cancel", "{}")
        self.history.append(f"CANCEL ({self.cancel_status})")
        if connection:
            self.take_time(connection)

    def answer(self, request):
        self.arrive(request, request.connection)
        return self.act(request)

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
            self.job = self.start()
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
        return (f"{type(self).__name__}, cancelled at request {self.cancel_at}, job {self.job}: "
                f"{'; '.join(self.faults)}\n  {', '.join(self.history)}\n")


def cancel_at_each_request(recipe, partner, *stories):
    """Each story is a subclass of Run."""
    def play(runs):
        with ThreadPoolExecutor(len(runs)) as threads:
            faults = "".join(threads.map(Run.play, runs))
        require(not faults, faults)

    plain = [story(recipe, partner) for story in stories]
    play(plain)
    require(all(run.requests for run in plain), "a story has made no request")
    play([type(run)(recipe, partner, number + 1) for run in plain
          for number in range(run.requests)])
    print(f"cancelled at {sum(run.requests for run in plain)} requests")
