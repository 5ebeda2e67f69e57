"""An application with embedded workers, which asserts. python_worker_test.py runs it."""

import asyncio
import contextvars
import contextlib
import dataclasses
import queue
import sys
import threading
import time
from typing import Annotated

import stepd
from stepd.steps import Call, Steps

PATIENCE = 60
client = stepd.Client()


def job(kind, **args):
    return {"steps": [{"id": "it", "step": kind, "args": args, "retry": {"attempts_max": 1}}]}


def run(kind, **args):
    return client.run(job(kind, **args), timeout=PATIENCE)


def check_restart_continues_from_checkpoint():
    worker, began = stepd.Worker(), threading.Event()

    @worker.step("restart.export")
    def export(call: Call):
        if call.checkpoint:
            return dataclasses.asdict(call)["checkpoint"]
        call.save([1])
        call.heartbeat()
        call.heartbeat(checkpoint=(pages := [1, 2]))
        pages.append("not done")
        began.set()
        call.sleep(PATIENCE)

    worker.start().wait_connected(PATIENCE)
    submitted = client.submit(job("restart.export"))
    assert began.wait(PATIENCE) and worker.connected
    worker.stop(grace=0)
    assert not worker.connected
    with worker:
        assert client.wait(submitted.id, timeout=PATIENCE).output == [1, 2]


def check_hooks_and_context():
    worker, steps = stepd.Worker(concurrency=1), Steps()
    path = contextvars.ContextVar("path", default="")
    for registry, name in (steps, "inner"), (worker, "outer"):
        @registry.around
        def hook(call, name=name):
            path.set(f"{path.get()}/{name}")
            yield

    @steps.step("hooks.waiting")
    async def waiting():
        return path.get()

    worker.step("hooks.plain")(lambda: path.get())
    worker.step("hooks.exit")(lambda: sys.exit("\ud800"))
    worker.include(steps)
    with worker:
        assert "SystemExit" in run("hooks.exit").step("it")["error"]["message"]
        outputs = [run(kind).output for kind in ("hooks.plain", "hooks.waiting") * 2]
        assert outputs == ["/outer", "/outer/inner"] * 2, outputs


def check_decorated_coroutine_is_cancelled():
    worker, seen = stepd.Worker(), queue.Queue()

    async def hidden():
        try:
            seen.put("began")
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            seen.put("cleaned up")

    worker.step("decorated.wait", timeout=600)(lambda: hidden())
    with worker:
        submitted = client.submit(job("decorated.wait"))
        assert seen.get(timeout=PATIENCE) == "began"
        client.cancel(submitted.id)
        assert seen.get(timeout=PATIENCE) == "cleaned up"


def check_rollback_waits_for_an_answer():
    worker, seen = stepd.Worker(), queue.Queue()

    def request(call):
        seen.put("sent")
        with contextlib.suppress(stepd.Cancelled):
            call.sleep(600)
        call.log.info("answering")  # This waits until the worker has scheduled the cancel.

    async def hold(call: Call, then: str):
        if then == "idle":
            seen.put("sent")
            await asyncio.Event().wait()
        await asyncio.to_thread(request, call)
        seen.put("answered")
        while then == "repeat":
            await asyncio.to_thread(time.sleep, 0.01)

    worker.step("seat.hold", timeout=600)(hold).compensate(lambda: seen.put("released"))
    worker.step("seat.take", timeout=600)(hold)
    worker.step("seat.release")(lambda: seen.put("released"))
    with worker:
        for then in "return", "repeat", "idle", "option":
            document = job("seat.hold", then=then)
            if then == "option":
                document["steps"][0] |= {"step": "seat.take",
                                         "compensate": {"step": "seat.release"}}
            submitted = client.submit(document)
            assert seen.get(timeout=PATIENCE) == "sent"
            if then == "return":
                client.abandon(submitted.id, "it", reason="slow")
            else:
                client.cancel(submitted.id)
            assert not client.wait(submitted.id, timeout=25).succeeded
            expected = ["released"] if then == "idle" else ["answered", "released"]
            assert [seen.get() for _ in range(seen.qsize())] == expected


def check_own_defaults_stay_out_of_jobs():
    @dataclasses.dataclass
    class Box:
        size: Annotated[int, {"default": 1}] = 1

    old, new = stepd.Worker(), stepd.Worker()
    old.step("defaults.ship")(lambda box, speed: [box, speed])

    @new.step("defaults.ship")
    def ship(box: Box, speed: Annotated[int, {"default": 2}] = 0,
             express: Annotated[bool, {"default": False}] = False):
        return speed

    with new:
        run("defaults.ship", box={})
    submitted = client.submit(job("defaults.ship", box={}))
    with old:
        assert client.wait(submitted.id, timeout=PATIENCE).output == [{}, 2]


async def check_calls_share_the_callers_loop():
    count = 100
    worker, barrier = stepd.Worker(concurrency=count), asyncio.Barrier(count + 1)

    @worker.step("loop.meet", timeout=600)
    async def meet(call: Call):
        await call.save_async(1)
        await barrier.wait()
        return threading.current_thread().name

    async with worker, asyncio.timeout(PATIENCE):
        jobs = [client.submit(job("loop.meet")) for _ in range(count)]
        await barrier.wait()
    assert {client.wait(each.id, timeout=PATIENCE).output for each in jobs} == {"MainThread"}


def check_no_thread_is_left():
    for thread in set(threading.enumerate()) - {threading.current_thread()}:
        thread.join(PATIENCE)
        assert not thread.is_alive(), thread


check_restart_continues_from_checkpoint()
check_hooks_and_context()
check_decorated_coroutine_is_cancelled()
check_rollback_waits_for_an_answer()
check_own_defaults_stay_out_of_jobs()
asyncio.run(check_calls_share_the_callers_loop())
check_no_thread_is_left()
