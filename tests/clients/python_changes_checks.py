"""Checks a Python task's settings and its deploys against the daemon of python_changes_test.py."""

import asyncio
import contextlib
from datetime import UTC, datetime
from decimal import Decimal
from typing import Annotated
from unittest import TestCase

import stepd
from stepd.steps import Refused, Retry, Suspend

test = TestCase()
client = stepd.Client()
worker = stepd.Worker(retry={"attempts_max": 2, "initial_ms": 1}, labels=["gpu"], exits=False)
newer = stepd.Worker(exits=False)
is_mended = False


@worker.step("shop.sync", queue={"concurrency": 1}, limit={"concurrency": 2}, priority=7,
             runs_on="gpu", tags={"kind": "sync"}, expected_errors=["declined"], delay="1h")
def sync() -> None:
    """Its jobs have every setting."""


@worker.step("shop.remote", runs_on="absent")
def remote() -> None:
    """No worker has its label."""


@worker.step("shop.attempts")
async def attempts(call: stepd.Call) -> list[object]:
    assert await asyncio.to_thread(stepd.current_call) is call
    if not call.last_attempt:
        raise Retry("busy")
    if not is_mended:
        raise Refused("broken")
    return [call.attempt, call.first_job]


@worker.workflow("shop.order", priority=3)
async def order(flow: stepd.Flow) -> list[object]:
    first = flow.first_job
    await flow.options(runs_on="gpu").run(remote)
    with contextlib.suppress(stepd.StepFailed):
        await flow.options(within=0.05).run(remote)
        return ["it ran without its label"]
    return [*await flow.run(attempts), first, flow.first_job]


@worker.step("shop.pages")
def pages(call: stepd.Call, way: str) -> None:
    call.submit(welcome.job(f"first of {way}"))
    if call.checkpoint is None:
        call.save(1)
        call.submit(welcome.job(f"second of {way}"))
        if way == "suspend":
            raise Suspend(0, 2)
        getattr(call, way)(checkpoint=2)
        raise Retry("busy")


@worker.step("shop.count")
def count(number: Annotated[int, {"minimum": 1}]) -> None:
    """Only stepd checks its minimum."""


@worker.step("shop.pay")
def pay(price: Decimal) -> None:
    """Only stepd checks that it is finite."""


@worker.step("shop.welcome")
def welcome(user: str) -> str:
    return user


@newer.step("shop.welcome")
def new_welcome(user: str, site: str = "main") -> str:
    return site


def check_settings() -> None:
    job = client.job(client.start(sync).id)
    shown = job["queue"], job["priority"], job["tags"]["kind"], job.state
    assert shown == ("shop.sync", 7, "sync", "waiting"), job
    assert "shop.sync" in str(client.request("GET", "/v1/limits"))

    assert client.run(sync.job() | {"run_at": datetime.now(UTC)}, timeout=60).succeeded
    plain = client.run(sync.job() | dict.fromkeys(["queue", "delay", "tags", "priority"]))
    assert (plain.get("queue"), plain["priority"], plain.succeeded) == (None, 0, True), plain
    client.schedule("sync", "0 3 * * *", sync.job())


def check_resume() -> None:
    global is_mended
    failed = client.run(order.job(), timeout=60)
    assert (failed.error.code, failed["priority"]) == ("broken", 3), failed
    again = client.wait(client.rerun(failed.id, failed=True)["job"], timeout=60)
    is_mended = True

    resumed = client.wait(client.rerun(again.id, failed=True)["job"], timeout=60)

    assert resumed.output == [2, *[failed.id] * 3] and resumed.first_id == failed.id, resumed


def check_resume_of_latest() -> None:
    def apply(version: int, user: str) -> None:
        client.request("POST", "/v1/definitions:apply", {"documents": [
            {"kind": "workflow", "name": "greet", "version": version, "steps": [
                {"id": "a", "step": "shop.welcome", "args": {"user": {"$ref": "/job/id"}}},
                {"id": "b", "step": "shop.welcome", "args": {"user": {"$cel": user}}}]}]})

    apply(1, "job.id + args.missing")
    failed = client.run({"workflow": "greet"}, timeout=60)
    apply(2, "job.id")
    resumed = client.wait(client.rerun(failed.id, latest=True)["job"], timeout=60)
    assert resumed.output == failed.id, resumed


def check_jobs_before_a_checkpoint() -> None:
    for way in ("save", "heartbeat", "suspend"):
        job = client.run(pages.job(way), timeout=60)

        users = [client.wait(each["id"], timeout=60).output
                 for each in client.search(name="shop.welcome")]

        assert job.succeeded and sorted(user for user in users if user.endswith(way)) == [
            f"first of {way}", f"second of {way}"], users


def check_new_argument() -> None:
    job = new_welcome.job("ada", site="eu")
    unchecked = {"steps": [{"id": "a", "step": "shop.sync", "args": {"number": stepd.ref("/x")}}]}
    changed = new_welcome.job("ada")
    changed["steps"][0]["args"]["typo"] = 1
    for refused in changed, count.job(0), pay.job(Decimal("NaN")):
        test.assertRaises(stepd.Refused, client.submit, refused)
    with test.assertRaises(stepd.Refused) as mixed:
        client.submit_many([job, unchecked])

    started = [mixed.exception.results[0], client.submit({**job, "priority": 1}),
               *client.submit_many([job, job]),
               asyncio.run(stepd.AsyncClient().start(new_welcome, "ada", "eu"))]

    with newer:
        assert [client.wait(each.id, timeout=60).output for each in started] == ["eu"] * 5


with worker:
    worker.wait_connected()
    check_settings()
    check_resume()
    check_resume_of_latest()
    check_jobs_before_a_checkpoint()
    check_new_argument()
