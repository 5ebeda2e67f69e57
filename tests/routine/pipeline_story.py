"""The story of the model-pipeline recipe, for recipes_test.py."""

from collections.abc import Callable
from pathlib import Path

from case import require, wait_for
from deployment import Deployment
from ordinary_partner import Request
from story import Run


class PipelineDeployment(Deployment):
    """A deploy also replaces the plugin in the folder that both workers watch."""

    def deploy(self, let_requests_end: Callable[[], None]) -> None:
        super().deploy(let_requests_end)
        wait_for("both workers are connected",
                 lambda: len(self.daemon.get("/v1/workers")["workers"]) == 2)
        file = self.place / "models/reviews.so"
        (self.place / "next.so").write_bytes(file.read_bytes().replace(b"1.0.0\0", b"2.0.0\0"))
        (self.place / "next.so").rename(file)
        said = self.daemon.stepctl("worker", "wait", str(file)).stderr
        require("is served by box1, box2" in said, said)


class Rating(Run):
    fails_at = 2

    def start(self) -> str:
        return self.submit("rate", review=f"{self.url}/review")

    def act(self, request: Request) -> tuple[int, object]:
        if request.method == "GET":
            return 200, "a great and good lamp"
        self.book(request.key, request.body)
        return 200, {}

    def check(self, _state: str) -> None:
        self.require_standing(*[3] * (self.cancel_at != 1))
        left = list(Path("/tmp").glob(f"box?-{self.job}"))
        require(not left, f"the job has left {left}")
