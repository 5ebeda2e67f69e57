"""Checks Python's task API against the daemon of tasks_test.py."""

import asyncio
import dataclasses
import enum
import sys
import threading
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import TestCase, mock

import stepd
from stepd.steps import Retry, Steps
from stepd.testing import WorkflowKit

raises = TestCase().assertRaisesRegex
client = stepd.Client()
worker = stepd.Worker(retry={"attempts_max": 2, "initial_ms": 1}, timeout=500, exits=False)
may_sync = threading.Event()
DATA = {"schema": {"$ref": "#/address"}, "name": {"$secret": "bank"}, "sum": {"$cel": "1 + 1"}}
May = enum.IntFlag("May", "READ WRITE")


@dataclasses.dataclass
class Upload:
    file: Path
    kind: str = dataclasses.field(init=False, default="")

    def __post_init__(self):
        self.kind = self.file.suffix


@worker.step("docs.echo")
def echo(**args: Any) -> Any:
    return args


@worker.step("docs.store")
def store(key: str, upload: Upload, may: May) -> str:
    return repr([key, upload, may])


@worker.step("docs.sync")
def sync(library: int, data: Any = None) -> Any:
    may_sync.wait()
    return data


@worker.step("docs.trace")
def trace(call: stepd.Call) -> Any:
    return call.traceparent


@worker.step("docs.index")
def index(call: stepd.Call, failures: int) -> int:
    call.submit(trace.job())
    if call.attempt <= failures:
        raise Retry("busy")
    return call.time_left_ms


@worker.workflow("docs.all")
async def index_all(flow: stepd.Flow, failures: int) -> None:
    await flow.run(index, failures=failures)
    await flow.submit(echo.job())


included = Steps()


@included.step("docs.long", heartbeat=600, retry={"attempts_max": 3})
def long(call: stepd.Call) -> int:
    if call.attempt < 3:
        raise Retry("busy")
    return call.time_left_ms


@included.step("docs.short")
def short(call: stepd.Call) -> int:
    return call.time_left_ms


def settled(submitted):
    return client.wait(submitted.id, timeout=60)


def check_start():
    for args in DATA, DATA["schema"]:
        job = settled(client.start(echo, **args))
        assert (job["name"], job.output) == ("docs.echo", args), job
    assert [client.start(echo, key="once").existing for _ in "12"] == [False, True]
    args = {"key": "a", "upload": Upload(Path("a.pdf")), "may": May.READ | May.WRITE}
    for given in args, args | {"upload": {"file": "a.pdf"}}:
        assert settled(client.start(store, **given)).output == repr(list(args.values()))
    with raises(stepd.Refused, "docs.sync: library"):
        client.start(sync, library="seven")


def check_defaults():
    assert settled(client.start(short)).output == 500_000
    assert settled(client.start(long)).output == 0
    failed = settled(client.start(index, 2))
    assert failed.state == "failed" and "submitted" not in failed, failed
    with raises(ValueError, "no field attempts;"):
        stepd.Worker(retry={"attempts": 3})


def check_submit_from_step_continues_trace():
    span = SimpleNamespace(is_valid=True, trace_id=0xab, span_id=7, trace_flags=1, trace_state=None)
    api = SimpleNamespace(get_current_span=lambda: SimpleNamespace(get_span_context=lambda: span))
    with mock.patch.dict(sys.modules, {"opentelemetry.trace": api}):
        started = client.start(index, failures=1)
    second, = client.job(settled(started).id)["submitted"]
    assert client.wait(second["id"]).output.startswith(f"00-{0xab:032x}-")


def check_functions_and_kit():
    assert settled(client.start(index_all, failures=1)).succeeded
    assert WorkflowKit(worker).run(index_all, failures=1).submitted == [trace.job(), echo.job()]


def check_queue_reads_arguments():
    jobs = [sync.job(library, DATA) | {"queue": "syncs"} for library in (7, 7, 8)]
    first, second, other = client.submit_many(jobs)
    assert settled(second).state == "cancelled"
    may_sync.set()
    assert settled(first).output == settled(other).output == client.run(jobs[0]).output == DATA


def check_submit_many():
    later = echo.job() | {"delay": "1h"}
    keys = [f"many-{n}" for n in range(1001)]
    answers = client.submit_many(later | {"key": key} for key in keys)
    assert [each.key for each in answers] == keys and client.job(answers[-1].id)["key"] == keys[-1]
    assert client.submit_many([]) == []
    with raises(stepd.Refused, "queue") as caught:
        client.submit_many([later | {"queue": "none"}, echo.job() | {"key": keys[0]}, later])
    assert [*map(type, caught.exception.results)] == [stepd.Refused, stepd.KeyTaken,
                                                      stepd.Submitted]
    with raises(stepd.Unreachable, "quota") as caught:
        stepd.Client(tenant="small", timeout=2).submit_many([later] * 4)
    assert [*map(type, caught.exception.results)] == [stepd.Submitted] * 2 + [stepd.Unreachable] * 2


def check_schedule():
    client.schedule("nightly", timedelta(days=300), echo.job())
    args = DATA | {"library": 9}
    job = echo.job(**args) | {"queue": "syncs"}
    client.schedule("nightly", "0 3 1 1 *", job, zone="Europe/Berlin", overlap="allow")
    assert "Europe/Berlin" in str(client.request("GET", "/v1/schedules/nightly"))
    client.request("POST", "/v1/schedules/nightly:run", {})
    assert client.wait(next(client.search(tags={"schedule": "nightly"}))["id"]).output == args
    for _ in "12":
        client.unschedule("nightly")
    assert not client.request("GET", "/v1/schedules")["schedules"]


async def check_async_client():
    async with stepd.AsyncClient() as other:
        answers = [await other.start(echo, n=1), *await other.submit_many([echo.job(n=2)])]
        assert [settled(each).output for each in answers] == [{"n": 1}, {"n": 2}]
        await other.schedule("yearly", "@yearly", echo.job())
        await other.unschedule("yearly")
        assert not client.request("GET", "/v1/schedules")["schedules"]


def check_lifespans():
    own, events = stepd.Worker(exits=False), []

    @own.lifespan
    def outer():
        events.append("open")
        yield
        events.append("close")

    @own.lifespan
    async def inner():
        events.append(asyncio.get_running_loop())
        yield
        events.append("inner close")

    @own.step("docs.live")
    async def live() -> None:
        events.append(events.pop() is asyncio.get_running_loop())

    with own:
        settled(client.start(live))
    assert events == ["open", True, "inner close", "close"], events

    @own.lifespan
    async def broken():
        yield 1 / 0

    with raises(stepd.Error, "lifespan raised ZeroDivisionError"), own:
        own.wait_connected()
    assert events[6:] == ["inner close", "close"], events
    with raises(TypeError, "not a generator"):
        own.lifespan(print)


worker.include(included)
with worker:
    worker.wait_connected()
    for name, check in list(globals().items()):
        if name.startswith("check_") and (coroutine := check()):
            asyncio.run(coroutine)
