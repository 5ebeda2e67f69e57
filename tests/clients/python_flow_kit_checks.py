"""Tests workflow functions with the kit, and asserts. python_flow_test.py runs it."""

import asyncio
import contextlib
import datetime
import enum
import gc
import inspect
import itertools
import json
import logging
import random
import re
import socket
import uuid
from decimal import Decimal
from pathlib import Path
from time import time

import python_flow_shop as shop
import stepd
from python_flow_shop import charge, effects, note, reserve, ship
from stepd import StepFailed, StepInDoubt, WorkflowBug, WorkflowChanged
from stepd.steps import Failed, Retry, Steps
from stepd.testing import WorkflowKit


def kit_for(function):
    worker = stepd.Worker()
    worker.include(shop.worker)
    kit = WorkflowKit(worker, secrets={"token": "s3"})
    for seconds in 1, 2, 3:
        kit.stub(f"test.after{seconds}", lambda seconds=seconds, **_: seconds, takes=seconds,
                 compensate=lambda **_: None)
    return kit, worker.workflow("test.it")(function)


def run(function):
    kit, workflow = kit_for(function)
    return kit.run(workflow)


@contextlib.contextmanager
def raises(kind, *parts):
    try:
        yield
    except kind as error:
        assert all(part in str(error) for part in parts), (parts, error)
    else:
        raise AssertionError(f"no {kind.__name__} with {parts}")


@contextlib.contextmanager
def logged():
    lines, handler, logger = [], logging.Handler(), logging.getLogger("stepd")
    handler.emit = lambda record: lines.append(record.getMessage())
    logger.addHandler(handler)
    yield lines
    logger.removeHandler(handler)


def check_each_run_has_its_own_idempotency_keys():
    worker, keys = stepd.Worker(), set()

    @worker.step("test.pay")
    def pay(call: stepd.Call) -> str:
        keys.add(call.idempotency_key)
        return call.idempotency_key.partition("/")[0]

    @worker.workflow("test.payout")
    async def payout(flow):
        await flow.options(id=await flow.run(pay)).run(pay)
        return str(flow.uuid())

    kit = WorkflowKit(worker)
    runs = [each.run(payout) for each in (kit, kit, WorkflowKit(worker))]
    assert len(keys) == 6, keys
    assert len({each.output for each in runs}) == 1, "the function's draws have changed"
    kit.replay(runs[-1].history)
    assert [each.succeeded for each in kit.fail_each(payout)] == [False, False]
    WorkflowKit(worker, key_prefix="test").run(payout)
    assert "test/test.pay#1" in keys, keys


def check_the_example_and_its_rollbacks():
    kit, mails = WorkflowKit(shop.worker), []
    late = kit.run(shop.order, order=1)
    assert (late.error.code, late.elapsed) == ("not_approved", datetime.timedelta(days=1))
    assert effects == ["reserve 1", "charge 1", "refund 1", "release 1"]

    kit.event("approve/1", after="2h")
    kit.event("approve/13")
    assert kit.run(shop.order, order=1).output == "parcel-1"
    assert {each.injected: each.compensated for each in kit.fail_each(shop.order, order=1)} == {
        "shop.reserve#1": [], "shop.charge#1": ["shop.reserve#1"],
        "wait.event#1": ["shop.charge#1", "shop.reserve#1"],
        "shop.ship#1": ["shop.charge#1", "shop.reserve#1"]}
    with raises(WorkflowBug, 'kit.stub("mail.send"'):
        kit.run(shop.order, order=13)
    kit.stub("mail.send", "sent")
    with raises(TypeError, "the stub of mail.send is not a function"):
        kit.run(shop.order, order=13)
    kit.stub("mail.send", lambda to, **_: mails.append(to))
    assert kit.run(shop.order, order=13).succeeded and mails == ["customer13@example.org"]
    with raises(StepFailed, "stolen"):
        kit.run(shop.order, order=14).output


def check_the_reference_page():
    page = Path(__file__).parents[2] / "docs/reference/python-functions.md"
    names = vars(shop) | {"worker": stepd.Worker(), "WorkflowKit": WorkflowKit}
    for step in reserve, charge, ship:
        names["worker"]._add(step._type, step, shop.worker._hooks)
    for block in re.findall(r"(?ms)^```python\n(.*?)^```", page.read_text("utf-8")):
        exec(block, names)
    assert list(names["kit"].run(names["pay"], order=1).operations) == ["pay"]


def check_at_most_1000_operations_are_open():
    async def function(flow):
        sleeps = [flow.sleep(1) for _ in range(1003)]
        sleeps.pop().cancel()
        await asyncio.gather(*sleeps)

    replay = kit_for(function)[1]._new_replay({"phase": "execute", "args": {}})
    turn = {"started_at_ms": 0, "operations": 0, "results": []}
    assert len(replay.turn(replay.call, turn)["workflow"]["start"]) == 1000
    turn["results"] = [{"operation": number, "state": "succeeded", "at_ms": 1}
                       for number in (7, 3, 5)]
    answer = replay.turn(replay.call, turn)["workflow"]
    assert [each["name"] for each in answer["start"]] == ["wait.sleep#1001", "wait.sleep#1002"]
    assert not answer["discard"]
    replay.close()


def check_asyncio_is_deterministic():
    async def function(flow):
        async def chain(first):
            return [await flow.run(first), await flow.run(ship, order=int(first[-1]))]

        found = [await asyncio.gather(chain("test.after3"), chain("test.after1"))]
        done, _ = await asyncio.wait([flow.run(ship, order=order) for order in range(9)])
        found.append(sorted([await flow.run(note, id=each.result()) for each in done])[0])
        found.append([await each for each in asyncio.as_completed(
            [flow.run("test.after2"), asyncio.create_task(flow.run("test.after1"))])])
        limit = asyncio.Semaphore(1)

        async def limited():
            async with limit:
                await flow.sleep(10)

        async with asyncio.TaskGroup() as group:
            group.create_task(limited())
            group.create_task(limited())
        return found

    ran = run(function)
    assert ran.output == [[[3, "parcel-3"], [1, "parcel-1"]], "parcel-0 0 shop.note", [1, 2]]
    assert ran.operations["shop.ship#1"] == {"order": 1} and ran.elapsed.seconds == 25


def check_a_task_group_cancels_and_fails_permanently():
    async def function(flow):
        async with asyncio.TaskGroup() as group:
            group.create_task(flow.run(reserve, order=2))
            group.create_task(flow.run(charge, order=14))
            group.create_task(flow.sleep("1d"))

    ran = run(function)
    assert (ran.error.code, ran.compensated, ran.elapsed.days) == ("stolen", ["shop.reserve#1"], 0)


def check_first():
    async def function(flow):
        quick = await flow.first(flow.run(charge, order=14), flow.run("test.after3"),
                                 flow.run("test.after2"))
        both = [flow.run(reserve, order=4), flow.run(reserve, order=5)]
        await asyncio.wait(both)
        tie = await flow.first(*reversed(both))
        await flow.run(note, id="over")
        child = await flow.first(flow.workflow(shop.order, order=6), flow.sleep(1))
        try:
            await flow.first(flow.run(charge, order=14), flow.run(charge, order=13))
        except StepFailed as error:
            return [quick, tie.index, child.index, error.operation, error.details]

    ran = run(function)
    assert ran.output == [{"index": 2, "value": 2}, 1, 1, "shop.charge#3", {"bank": "b"}]
    assert effects[:4] == ["reserve 4", "reserve 5", "release 5", "note over"]
    assert ran.compensated[:2] == ["test.after3#1", "shop.reserve#2"]
    assert ran.compensated[2:] == ["shop.order#1/shop.charge#1", "shop.order#1/shop.reserve#1"]


def check_a_replacing_compensation_is_called_like_any_step():
    worker, calls = stepd.Worker(), []
    do = worker.step("test.do")(lambda: "done")

    @worker.step("test.undo")
    def undo(call: stepd.Call):
        calls.append(call)

    @worker.workflow("test.it")
    async def function(flow):
        await flow.options(compensate=flow.compensation(undo)).run(do)
        raise Failed("no")

    assert WorkflowKit(worker).run(function).compensated == ["test.do#1"]
    assert [(call.output, call.execute_key) for call in calls] == [(None, calls[0].idempotency_key)]


def check_an_event_key_may_be_a_uuid_or_an_enum():
    order, paid = uuid.UUID(int=5), enum.Enum("Key", {"PAID": "paid"}).PAID
    worker = stepd.Worker()

    @worker.workflow("test.it")
    async def function(flow):
        return [(await flow.event(key)).data for key in (order, paid, ("other", "last"))]

    kit = WorkflowKit(worker)
    for data, key in enumerate((str(order), "paid", "last")):
        kit.event(key, data)
    ran = kit.run(function)
    assert ran.output == [0, 1, 2]
    assert list(ran.operations) == ["wait.event#1", "wait.event#2", "stepd.events#1"]


def check_options_values_and_doubt():
    def unsure():
        effects.append("try")
        raise Retry("busy")

    async def function(flow):
        receipt = await flow.run(charge, 7)
        assert receipt == shop.Receipt(7, Decimal("9.90"))
        await flow.options(id="mine", compensate=flow.compensation(note, id="undo")).run(
            note, id=flow.secret("token"), timeout=5)
        await flow.publish("shop.paid", receipt)
        await flow.sleep(datetime.timedelta(hours=1))
        assert flow.now() == datetime.datetime(2026, 1, 1, 1, tzinfo=datetime.UTC)
        assert flow.uuid() != flow.uuid() and 0 <= flow.random() < 1
        await flow.run("test.after1", id=flow.uuid(), chance=random.Random(1).random())
        with contextlib.suppress(StepFailed):
            await flow.options(retry={"attempts_max": 2, "initial": 1}).run("test.unsure")

    kit, workflow = kit_for(function)
    kit.stub("test.unsure", unsure)
    ran = kit.run(workflow)
    assert isinstance(ran.error, StepInDoubt) and ran.error.code == "busy"
    assert effects == ["charge 7", "note s3", "try", "try", "note undo", "refund 7"]
    assert ran.messages == [{"type": "shop.paid", "body": {"order": 7, "amount": "9.90"}}]


def check_a_sub_workflow_is_in_doubt_if_one_of_its_operations_was():
    async def function(flow):
        found = []
        for step in "test.after1", "test.lost":
            try:
                await flow.workflow(inner, step=step)
            except (StepFailed, StepInDoubt) as error:
                found.append(f"{type(error).__name__} {error.code}")
        return found

    def lose():
        raise Failed("lost")

    kit, workflow = kit_for(function)
    kit.stub("test.lost", lose)

    @kit._worker.workflow("test.inner")
    async def inner(flow, step):
        with contextlib.suppress(StepInDoubt):
            await flow.run(step)
        raise Failed("gave_up")

    assert kit.run(workflow).output == ["StepFailed gave_up", "StepInDoubt gave_up"]


def check_bugs_cannot_be_caught():
    async def elsewhere(flow):
        await other.create_future()

    other = asyncio.new_event_loop()
    with raises(WorkflowBug, "another event loop"):
        run(elsewhere)
    other.close()
    with socket.socket() as unconnected:
        for mistake, message in [
            (lambda flow: asyncio.sleep(1), "asyncio.sleep"),
            (lambda flow: asyncio.wait_for(flow.sleep(5), 1), "within for a timeout"),
            (lambda flow: asyncio.to_thread(print), "asyncio.to_thread"),
            (lambda flow: asyncio.get_running_loop().sock_recv(unconnected, 1), "loop.sock_recv"),
            (lambda flow: asyncio.Event().wait(), "none of its operations is open"),
            (lambda flow: next(asyncio.as_completed([asyncio.sleep(0)])), "random order"),
            (lambda flow: flow.run("a.b", x=[{1}]), "a.b#1 is not JSON (/x/0: set"),
            (lambda flow: flow.run("a.b", x=float("nan")), "/x is nan"),
            (lambda flow: flow.run("a.b", x="\ud800"), "a.b#1 is not JSON"),
            (lambda flow: flow.run(ship, ordre=1), "shop.ship#1 do not fit"),
            (lambda flow: flow.run(print), "'print' is not a step"),
            (lambda flow: [flow.options(id="x").sleep(1) for _ in "12"], "the id x"),
            (lambda flow: flow.options(id="x#1"), "without #"),
            (lambda flow: flow.options(retry={"tries": 1}), "no field tries"),
            (lambda flow: flow.options(timeout=1).workflow("other"), "cannot have timeout"),
            (lambda flow: flow.sleep("soon"), "wait.sleep#1: expected a duration"),
            (lambda flow: flow.first(), "one or more operations"),
            (lambda flow: flow.run(shop.address_of, order=1), "shop.address_of#1 does not fit"),
            (lambda flow: flow.event("never"), "give it with kit.event"),
        ]:
            async def function(flow):
                with contextlib.suppress(Exception):
                    await mistake(flow)

            kit, workflow = kit_for(function)
            kit.stub(shop.address_of, lambda order: order)
            with raises(WorkflowBug, message):
                kit.run(workflow)


def check_the_kit_finds_clocks_and_chance():
    counter = itertools.count()
    for read, message in [
        (lambda: time() < 0, "reads a clock"),
        (lambda: datetime.date.today().year, "reads a clock"),
        (lambda: datetime.datetime.now().year, "python_flow_kit_checks.py:"),
        (lambda: random.randrange(10**9) == 0, "draws a random number"),
        (lambda: uuid.uuid4() is None, "flow.uuid()"),
        (lambda: next(counter), "not deterministic"),
    ]:
        async def function(flow):
            await flow.sleep(1)
            return read()

        with raises(WorkflowBug, message):
            run(function)


def check_changed_code():
    async def old(flow):
        await flow.run(reserve, order=1)
        await flow.options(id="note").run(note, id="a")
        await flow.first(flow.sleep(1), flow.sleep(2))
        await flow.run(ship, order=1)

    def new(order=1, step=note, patch=False, extra=False, race=True, end=None):
        async def function(flow):
            await flow.run(reserve, order=order)
            if extra or patch and flow.patched("charge"):
                await flow.run(charge, order=1)
            if end:
                return end()
            await flow.options(id="note").run(step, id="b")
            sleeps = flow.sleep(1), flow.sleep(2)
            await (flow.first(*sleeps) if race else sleeps[0])
            await flow.run(ship, order=1)
            await flow.sleep(5)
        return function

    def fail():
        raise Failed("closed")

    history = json.loads(json.dumps(run(old).history))
    for function in new(), new(patch=True):
        kit_for(function)[0].replay(history)
    patched = run(new(patch=True))
    assert "shop.charge#1" in patched.operations
    kit_for(new(extra=True))[0].replay(patched.history)
    for function, *parts in [
        (new(order=2), "shop.reserve#1 with other arguments"),
        (new(step="other.note"), "note with another type"),
        (new(extra=True), "starts shop.charge#1, but its history has note"),
        (new(race=False), "keeps wait.sleep#2"),
        (new(end=list), "returns", "note"),
        (new(end=fail), "fails with closed"),
    ]:
        with raises(WorkflowChanged, *parts):
            kit_for(function)[0].replay(history)


def check_logs_and_dropped_functions():
    async def function(flow):
        try:
            flow.log.warning("once")
            await flow.sleep(1)
            await flow.sleep(1)
        finally:
            flow.log.warning("finally")
            await flow.run(note, id="finally")
        flow.publish("shop.forgotten")

    with logged() as lines:
        ran = run(function)
        gc.collect()
    assert [line.split(" job=")[0] for line in lines] == ["once", "finally"]
    assert effects == ["note finally"] and ran.messages == [{"type": "shop.forgotten"}]


def check_definitions_and_jobs():
    async def keyed(flow, key: str, data: dict):
        pass

    worker = stepd.Worker()
    for define, message in [
        (lambda: worker.workflow("a.b")(lambda flow: 1), "async def"),
        (lambda: worker.workflow("a.b")(shop.address_of._function), "takes a Flow"),
        (lambda: worker.workflow("order"), "@worker.workflow"),
        (lambda: Steps().workflow("a.b")(keyed), "a step server cannot serve"),
        (lambda: Steps().include(shop.worker), "a step server cannot serve"),
        (lambda: shop.order.compensate(print), "has no compensate"),
    ]:
        with raises(Exception, message):
            define()
    workflow = worker.workflow("a.keyed")(keyed)
    assert workflow.job("k", {"$ref": "/x"}) == {"name": "a.keyed", "steps": [
        {"id": "keyed", "step": "a.keyed",
         "args": {"key": "k", "data": {"$literal": {"$ref": "/x"}}}}]}
    with raises(stepd.Refused, "key is a parameter of both"):
        stepd.Client().start(workflow, key="k", data={})
    with raises(stepd.Refused, "do not fit shop.order: order: expected integer"):
        stepd.Client().start(shop.order, order="1")


async def check_inside_an_event_loop():
    assert WorkflowKit(shop.worker).run(shop.order, order=1).error.code == "not_approved"
    await asyncio.sleep(0.001)


def run_checks(names):
    for name, check in list(names.items()):
        if name.startswith("check_"):
            effects.clear()
            asyncio.run(check()) if inspect.iscoroutinefunction(check) else check()


if __name__ == "__main__":
    run_checks(globals())
