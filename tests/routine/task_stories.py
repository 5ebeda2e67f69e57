"""The stories of the recipes of background tasks, for recipes_test.py."""

from case import require, shown, wait_for
from examples import shell
from story import Run


class TaskRun(Run):
    """A task makes one request and submits another task. The first one meets the event."""

    fails_at = 1

    def answer(self, request):
        is_first = self.effects[0] in request.body.values()
        return super().answer(request) if is_first else self.act(request)

    def act(self, request):
        self.book(request.key, request.body[self.field])
        return 200, {}

    def check(self, state):
        followers = [job["id"] for job in shown(self.daemon, self.job).get("submitted", ())]
        require(len(followers) == (state == "succeeded"), f"it has submitted {followers}")
        for job in followers:
            self.daemon.ask("POST", f"/v1/jobs/{job}:retry", "{}")  # This ends a delay.
            require(self.end_of(job) == "succeeded", "the second task has failed")
        self.require_standing(*self.effects[:1 + len(followers)])


class NewReader(TaskRun):
    field, effects = "subject", ("Welcome", "Three tips")

    def start(self):
        def own_job():
            return next((job["id"] for job in self.daemon.get("/v1/jobs?name=news.welcome")["jobs"]
                         if self.name in str(shown(self.daemon, job["id"]))), None)

        shell(self.daemon, "python3 manage.py shell -c 'from news import tasks; "
                           f"tasks.subscribe(\"{self.name}@example.org\")'")
        return wait_for("the job has left the outbox", own_job, interval=0.1)


class NewPhoto(TaskRun):
    field, effects = "action", ("scan", "thumbnail")

    def start(self):
        return shell(self.daemon, f"""node --input-type=module -e '
            import {{ Client }} from "stepd";
            import {{ scan }} from "./tasks.mjs";
            console.log((await new Client().start(scan, {{ photo: "{self.name}" }})).id)'
            """).strip()
