"""The stories of the recipes that exist only as functions, for recipes_test.py."""

from case import require, shown, step, wait_for
from story import Run


class FunctionRun(Run):
    def start_function(self, function, **args):
        return self.post("/v1/jobs", {"steps": [step("it", function, args)]})["id"]


class Subscription(FunctionRun):
    """The second month is the last, and its job meets the event."""

    def start(self):
        first = self.start_function("billing.subscription", api=self.url, customer=self.name,
                                    id=self.name, period="1ms")
        return wait_for("the second month is submitted",
                        lambda: shown(self.daemon, first).get("submitted"), interval=0.1)[0]["id"]

    def answer(self, request):
        if request.method == "DELETE":
            return self.undo(request.path[-1]), {}
        if request.body["month"] == 2:
            self.post("/v1/events", {"key": f"unsubscribe/{self.name}"})
            if status := self.arrive(request, request.connection):
                return status, {}
        self.book(request.key, request.body["month"])
        return 201, request.body

    def check(self, state):
        self.require_standing(*([1, 2] if state == "succeeded" else [1]))
        require("submitted" not in shown(self.daemon, self.job), "a third month has begun")


class ApprovedAgent(FunctionRun):
    approved, fails_at = True, 2

    def start(self):
        return self.start_function("support.agent", api=self.url, task="Write to Ann")

    def send_events(self, job):
        self.post("/v1/events", {"key": f"{job}/approval-1", "data": {"approved": self.approved}})
        return job

    def act(self, request):
        self.book(request.key, request.path[0])
        is_first = request.body.get("messages") == ["Write to Ann"]
        return 200, {"tool": "send_mail"} if is_first else {"answer": "done"}

    def check(self, _state):
        self.require_standing(*["model", *["send_mail"] * self.approved, "model"][:self.cancel_at])


class RejectedAgent(ApprovedAgent):
    approved = False
