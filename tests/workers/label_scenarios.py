"""What a worker does with its labels."""

from harness import Scenario, listed_workers, require_fields, scenario, submit
from case import require, require_in, step


@scenario("U13: a worker has labels and its calls can read them")
def _(test: Scenario) -> None:
    plain = test.worker()
    test.next_call(test.submit(), worker=plain.name, labels=[]).end()
    box = test.worker(labels=["gpu", "box7"])
    require_fields(listed_workers(test.daemon)[box.name], labels=["box7", "gpu"])

    job = submit(test.daemon, {"steps": [
        step("a", "check.saga", runs_on="gpu"),
        step("b", "check.plain", runs_on={"$ref": "/steps/a/output"})]})

    test.next_call(job, worker=box.name, labels=["box7", "gpu"]).end(output="box7")
    test.next_call(job, worker=box.name).end(
        "raise", outcome="refused", code="no", message="no", details={})
    test.next_call(job, worker=box.name, phase="compensate").end()
    test.ends(job, "compensated", "succeeded", "refused", "succeeded")

    refused = test.launch(test.command, labels=["big gpu"])
    require(refused.exit_code() != 0, refused.output())
    require_in(["big gpu", "letters, digits"], refused.output())
