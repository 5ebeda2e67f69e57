"""Checks clean-ups, forgotten steps, lost waits, renamed fields and fan-outs with the kit.

python_flow_test.py runs it. The kit replays each turn, so every run also checks its replays.
"""

import asyncio
import contextlib
import dataclasses
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import pydantic
import python_flow_shop as shop
import stepd
from python_flow_kit_checks import kit_for, logged, raises, run, run_checks
from python_flow_shop import charge, effects, note, reserve, ship
from stepd import Flow, StepFailed, WorkflowBug
from stepd.steps import Refused
from stepd.testing import WorkflowKit, WorkflowRun

type Function = Callable[[Flow], Awaitable[Any]]


def cancelled(function: Function, **when: Any) -> WorkflowRun[Any]:
    effects.clear()
    kit, workflow = kit_for(function)
    kit.cancel(**when or {"after": "1h"})
    with logged():
        ran = kit.run(workflow)
    assert ran.cancelled and ran.error.code == "cancelled", ran
    return ran


def race(*racers: Any) -> Awaitable[Any]:
    return asyncio.wait(racers, return_when=asyncio.FIRST_COMPLETED)


@contextlib.asynccontextmanager
async def lock(flow: Flow, name: str) -> AsyncIterator[None]:
    try:
        yield
    finally:
        await flow.run(note, name)


def check_a_cancel_runs_the_cleanup_and_then_compensations_and_deferred_steps() -> None:
    async def function(flow: Flow) -> str:
        flow.defer(note, "deferred")
        await flow.run(reserve, 1)
        try:
            await flow.run(charge, 2)
            await flow.event("go")
        finally:
            flow.set("at", flow.now().hour)
            await flow.run(reserve, 3)
            await flow.run(note, str(flow.uuid())[:0])
        return "returned"

    for when, hour, first in (({"after": "1h"}, 1, ["charge 2", "reserve 3", "note ", "refund 2"]),
                              ({"during": "shop.charge#1"}, 0, ["refund 2", "reserve 3", "note "])):
        ran = cancelled(function, **when)
        assert effects == ["reserve 1", *first, "release 1", "note deferred"], effects
        assert (ran.values, ran.warnings) == ({"at": hour}, []), ran
        kit_for(function)[0].replay(ran.history)


def check_a_cleanup_may_use_helpers_groups_and_races() -> None:
    async def release(flow: Flow) -> None:
        with contextlib.suppress(StepFailed):
            await asyncio.gather(flow.run(charge, 14))
        await flow.first(flow.run(note, "helper"), flow.sleep(5))
        await flow.map(note, [{"id": "map"}])

    async def function(flow: Flow) -> None:
        async def child(name: str) -> None:
            async with lock(flow, name):
                await flow.condition(lambda: False)

        async def later() -> None:
            await flow.run(note, "task")

        background = asyncio.create_task(child("background"))
        async with contextlib.AsyncExitStack() as stack:
            await stack.enter_async_context(lock(flow, "stack"))
            stack.push_async_callback(release, flow)
            try:
                async with asyncio.TaskGroup() as group:
                    group.create_task(child("group"))
                    await flow.sleep("1d")
            finally:
                background.cancel()
                await asyncio.create_task(later())

    assert not cancelled(function).warnings
    assert effects == [f"note {name}" for name in (
        "background", "group", "task", "helper", "map", "stack")], effects


def check_no_handler_carries_on_after_a_cancel() -> None:
    async def function(flow: Flow) -> None:
        for number in range(3):
            with contextlib.suppress(kind):
                await flow.run(note, str(number))

    for kind, warnings in (Exception, 0), (BaseException, 1):
        ran = cancelled(function, during="shop.note#2")
        assert effects == ["note 0"] and len(ran.warnings) == warnings, (effects, ran)
    assert "has not run shop.note" in ran.warnings[0]


def check_other_waits_raise_the_cancel_again_and_cannot_spin() -> None:
    async def function(flow: Flow) -> None:
        earlier, stopped = flow.run(ship, 1), flow.event("go")
        async with lock(flow, "outer"):
            try:
                await stopped
            finally:
                assert await earlier == "parcel-1"
                await wait(flow, stopped)
                await flow.run(note, "unreached")

    async def endless(flow: Flow) -> None:
        stopped = flow.event("go")
        while True:
            with contextlib.suppress(BaseException):
                await stopped
            with contextlib.suppress(BaseException):
                await wait(flow, stopped)

    for wait, skipped in (
            (lambda flow, _: flow.sleep(1), "wait.sleep"),
            (lambda flow, _: asyncio.gather(flow.event("a")), "wait.event"),
            (lambda flow, _: flow.first(flow.event("a"), flow.sleep(1)), "wait.event"),
            (lambda flow, _: flow.condition(bool), "flow.condition"),
            (lambda flow, _: flow.continue_as_new(), "flow.continue_as_new"),
            (lambda _, stopped: stopped, None), (lambda flow, it: flow.first(it), None),
            (lambda flow, it: flow.next([it]), None), (lambda *_: asyncio.Event().wait(), None)):
        found = [each.split()[4] for each in cancelled(function).warnings]
        assert found == [skipped] * bool(skipped) and effects == ["note outer"], (found, effects)
        assert not cancelled(endless).warnings


def check_a_failed_cleanup_is_reported() -> None:
    async def awaited(flow: Flow) -> None:
        try:
            await flow.event("go")
        finally:
            await flow.run(charge, 14)

    async def forgotten(flow: Flow) -> None:
        try:
            await flow.event("go")
        finally:
            flow.run(charge, 14)

    async def in_task(flow: Flow) -> None:
        await asyncio.gather(flow.sleep("1d"), awaited(flow))

    for function in awaited, forgotten, in_task:
        warning, = cancelled(function).warnings
        assert "fails with stolen" in warning, warning


def check_a_sub_workflow_that_loses_cleans_up() -> None:
    async def function(flow: Flow) -> None:
        await flow.first(flow.workflow(inner), flow.sleep(1))
        await flow.run(note, "next")

    kit, workflow = kit_for(function)

    @kit._worker.workflow("test.inner")
    async def inner(flow: Flow) -> None:
        await flow.run(reserve, 1)
        async with lock(flow, "unlock"):
            await flow.event("go")

    assert not kit.run(workflow).warnings
    assert effects == ["reserve 1", "note unlock", "release 1", "note next"], effects


def check_a_cancel_drops_the_unsent_portion_also_in_a_replay() -> None:
    async def function(flow: Flow) -> None:
        async with lock(flow, "unlock"):
            await asyncio.gather(*(flow.run("a.b", text="x" * 900_000) for _ in range(11)))

    def answer(replay: Any, **turn: Any) -> Any:
        return replay.turn(replay.call, {"started_at_ms": 0, "results": []} | turn)

    cached, second, third = (kit_for(function)[1]._new_replay({"phase": "execute", "args": {}})
                             for _ in range(3))
    sent = answer(cached, operations=0)["workflow"]["start"]
    cancel = {"after": 0, "operations": 9, "more": True, "at_ms": 1, "code": "cancelled"}

    fields = answer(cached, operations=9, cancel=cancel)["workflow"]

    assert [each["name"] for each in fields["start"]] == ["shop.note#1"] and cached.sent == 10
    assert fields["cleans_up"] and not fields["discard"] and "more" not in fields
    assert fields == answer(second, operations=9, cancel=cancel,
                            history={"operations": sent, "results": []})["workflow"]
    assert answer(third, operations=10, cancel=cancel,
                  history={"operations": sent + fields["start"], "results": []},
                  results=[{"operation": 9, "state": "succeeded", "at_ms": 2, "output": ""}],
                  )["code"] == "cancelled"
    for replay in cached, second, third:
        replay.close()


def check_a_failure_runs_the_cleanups_of_the_other_tasks() -> None:
    async def function(flow: Flow) -> None:
        async def one(order: int) -> None:
            async with lock(flow, str(order)):
                await flow.run("test.after1" if order == 14 else "test.after3")
                await flow.run(charge, order)

        await flow.run(reserve, 1)
        await asyncio.gather(*map(one, (14, 1, 2)))

    ran = run(function)
    assert (ran.error.code, ran.elapsed.seconds, ran.warnings) == ("stolen", 1, []), ran
    assert effects == ["reserve 1", "note 14", "note 1", "note 2", "release 1"], effects


def check_a_return_or_successor_waits_for_the_cleanup_of_a_background_task() -> None:
    async def function(flow: Flow) -> str:
        async def background() -> None:
            try:
                await flow.run("test.after3")
            finally:
                await flow.first(flow.run("test.after2"), flow.sleep(1))
                await cleanup(flow)

        asyncio.create_task(background())
        await flow.sleep(1)
        flow.run(reserve, 1)
        if continues:
            async with lock(flow, "own"):
                await flow.continue_as_new()
        return "returned"

    def ended() -> WorkflowRun[Any]:
        effects.clear()
        plain, workflow = kit_for(function)
        kit = WorkflowKit(plain._worker, instance="ada")
        for seconds in 2, 3:
            kit.stub(f"test.after{seconds}", lambda: None, takes=seconds, compensate=lambda: None)
        with logged():
            return kit.run(workflow)

    for continues in False, True:
        def cleanup(flow: Flow) -> Any:
            return flow.run(charge, order) if order else flow.sleep(1)

        order = 2
        ran = ended()
        assert (ran.continued == {} if continues else ran.output == "returned"), ran
        assert (effects, ran.elapsed.seconds, ran.warnings) == (["reserve 1", "charge 2"], 3, [])
        order = 14
        assert ended().error.code == "stolen" and effects == ["reserve 1", "release 1"], effects
        order = 0
        assert "has lost wait.sleep" in ended().warnings[0]
        order = 2
        warning, = cancelled(function, after=2).warnings
        assert "has not run test.after2" in warning and ("note own" in effects) == continues


def check_a_cleanup_that_has_not_started_outlasts_a_cancel() -> None:
    async def function(flow: Flow) -> None:
        async def background() -> None:
            async with lock(flow, "unlock"):
                await flow.run("a.b")

        asyncio.create_task(background())
        raise Refused("no")

    workflow = kit_for(function)[1]
    first = answer_to(workflow, {"operations": 0})
    assert ([each["name"] for each in first["start"]], first["discard"]) == (["a.b#1"], [0])
    answer = answer_to(workflow, {
        "operations": 1, "cancel": {"after": 0, "operations": 1, "at_ms": 1},
        "history": {"operations": [first["start"][0] | {"discarded": True}], "results": []}})
    assert [each["name"] for each in answer["start"]] == ["shop.note#1"], answer
    assert "skipped" not in answer


def check_tasks_without_cleanup_steps_leave_the_last_answer_alone() -> None:
    async def function(flow: Flow) -> None:
        async def background() -> None:
            try:
                await flow.run("a.b")
            finally:
                flow.set("late", 1)
                flow.commit()
                await mistake(flow)

        asyncio.create_task(background())
        flow.run("a.b").cancel()
        flow.set("early", 1)

    for mistake in lambda flow: flow.sleep(1), lambda _: asyncio.sleep(1), lambda _: 1 / 0:
        with logged():
            answer = answer_to(kit_for(function)[1], {"operations": 0})
            assert run(function).succeeded
        assert answer == {"discard": [0, 1], "cancelled": [0], "unread": [],
                          "values": {"early": 1}}, answer


def check_cancelling_a_failed_step_handles_it() -> None:
    async def function(flow: Flow) -> None:
        wrap(step := flow.run(charge, 14))
        await flow.sleep(1)
        step.cancel()

    for wrap in id, asyncio.gather:
        assert run(function).succeeded


def check_a_return_awaits_forgotten_steps() -> None:
    async def function(flow: Flow) -> None:
        await flow.run(reserve, 1)
        forget(flow.run(charge, order))
        if pauses:
            await flow.sleep(1)

    for forget in (id, asyncio.gather, asyncio.shield, asyncio.create_task,
                   lambda step: step.add_done_callback(id)):
        for pauses in False, True:
            effects.clear()
            order = 2
            assert run(function).succeeded and effects == ["reserve 1", "charge 2"], effects
            order = 14
            ran = run(function)
            assert (ran.error.code, ran.compensated) == ("stolen", ["shop.reserve#1"]), ran
            assert "has never awaited shop.charge#1" in ran.error.message, ran


def check_a_return_cancels_losers_and_background_tasks() -> None:
    async def function(flow: Flow) -> None:
        async def background() -> None:
            await flow.run("test.after3")

        flow.event("never")
        asyncio.create_task(background())
        flow.run("test.after3").cancel()
        await race(flow.run("test.after3"), asyncio.gather(flow.run("test.after3")),
                   asyncio.create_task(flow.run("test.after3")), flow.run(charge, 14))
        await next(asyncio.as_completed([flow.run("test.after3"), flow.run(ship, 1)]))
        with contextlib.suppress(StepFailed):
            await asyncio.gather(flow.run("test.after3"), flow.run(charge, 14))
        flow.run(charge, 14).add_done_callback(lambda step: step.exception())
        await flow.next([flow.run("test.after1"), flow.run("test.after2")])

    ran = run(function)
    assert (ran.succeeded, ran.elapsed.seconds, ran.warnings) == (True, 2, []), ran


def check_a_successor_and_a_cancel_meet_a_forgotten_step() -> None:
    async def function(flow: Flow) -> None:
        await flow.run(reserve, 1)
        flow.run(step, order=14)
        await flow.continue_as_new()

    plain, workflow = kit_for(function)
    kit = WorkflowKit(plain._worker, instance="ada")
    step = reserve
    assert kit.run(workflow).continued == {} and effects == ["reserve 1", "reserve 14"]
    step = charge
    assert kit.run(workflow).compensated == ["shop.reserve#1"]
    assert cancelled(function, during="shop.charge#1").compensated[-1] == "shop.reserve#1"


def check_a_lost_wait_hands_its_event_on() -> None:
    async def function(flow: Flow) -> Any:
        for _ in range(3):
            await lose(flow, wait := make(flow), flow.sleep(10))
            if wait.done():
                return flow.now().second
            await flow.run("test.after2")

    makers = (lambda flow: flow.event("yes"), lambda flow: flow.event(["no", "yes"]),
              lambda flow: asyncio.create_task(flow.event("yes")),
              lambda flow: asyncio.gather(flow.event("yes")))
    cases = [(make, lambda _, *racers: race(*racers)) for make in makers] + [
        (makers[0], lambda flow, *racers: flow.next(racers)),
        (makers[0], lambda _, *racers: next(asyncio.as_completed(racers)))]
    for make, lose in cases:
        for after, heard in (5, 5), (11, 12), (15, 15), (23, 24):
            kit, workflow = kit_for(function)
            kit.event("yes", after=after)
            ran = kit.run(workflow)
            assert (ran.output, ran.warnings) == (heard, []), (cases.index((make, lose)), ran)


def check_a_lost_wait_that_is_awaited_again_waits_anew() -> None:
    async def function(flow: Flow) -> list[int]:
        old, found = wrap(flow.options(id="old").event("key")), []
        for _ in range(2):
            await race(old, flow.sleep(1))
            await flow.sleep(5)
            found.append((await flow.event("key")).data)
        assert not old.done()
        await race(old, flow.sleep("1d"))
        return [*found, (await old).data]

    for wrap in lambda wait: wait, asyncio.create_task:
        for times in (3, 9, 20), (7, 15, 20):
            kit, workflow = kit_for(function)
            for data, after in enumerate(times):
                kit.event("key", data, after=after)
            ran = kit.run(workflow)
            assert (ran.output, ran.warnings) == ([0, 1, 2], []), ran


def check_reused_and_awaited_waits_stay() -> None:
    async def function(flow: Flow) -> list[int]:
        first = flow.event("key")
        for _ in range(2):
            await race(first, flow.sleep(1))
        return [each.data for each in await asyncio.gather(first, flow.event("key"))]

    kit, workflow = kit_for(function)
    kit.event("key", 1, after=5)
    kit.event("key", 2, after=6)
    ran = kit.run(workflow)
    assert (ran.output, ran.warnings, len(ran.operations)) == ([1, 2], [], 4), ran


def check_a_history_of_1_4_keeps_its_lost_waits_until_its_next_result() -> None:
    async def function(flow: Flow) -> None:
        while True:
            await race(flow.event("yes"), flow.sleep(1))

    workflow = kit_for(function)[1]
    operations = answer_to(workflow, {"operations": 0})["start"]
    operations += [each | {"name": each["name"].replace("#1", "#2")} for each in operations]
    history = {"operations": operations,
               "results": [{"operation": 1, "state": "succeeded", "at_ms": 1}]}

    answer = answer_to(workflow, {"operations": 4, "history": history, "results": [
        {"operation": 0, "state": "succeeded", "at_ms": 2, "output": {"id": "a"}}]})

    assert (answer["discard"], answer["memo"], answer["unread"]) == ([0], {"lost_waits": 2}, [])


def answer_to(workflow: Any, turn: dict[str, Any]) -> Any:
    with contextlib.closing(workflow._new_replay({"phase": "execute", "args": {}})) as replay:
        return replay.turn(replay.call, {"started_at_ms": 0, "results": []} | turn)["workflow"]


def deploy(place: str, line: Any, stored: dict[str, Any]) -> tuple[WorkflowKit, Any]:
    """A build in which a model in a list reads `stored`, at this place only."""
    worker = stepd.Worker()
    order = pydantic.create_model("Order", lines=(list[line], []))
    data = {"lines": [stored]}
    result, argument = (order if place == each else Any for each in ("result", "arguments"))

    @worker.step("test.load")
    def load() -> result:
        return data

    @worker.workflow("test.it")
    async def function(flow: Flow, given: argument) -> None:
        await flow.run(load)
        if place == "event":
            stepd.from_json(order, (await flow.event("order")).data)
        await flow.sleep(1)

    kit = WorkflowKit(worker)
    kit.event("order", data)
    return kit, lambda: kit.run(function, data).history


def model(**fields: Any) -> Any:
    return pydantic.create_model("Line", **{name: (int, value) for name, value in fields.items()})


OLD = model(cents=0, count=1)
RENAMED = (model(amount=0, count=1), model(cents=pydantic.Field(0, alias="amount"), count=1))
HARMLESS = (OLD, model(cents=0, count=1, tax=0), model(count=1), model(
    amount=pydantic.Field(0, validation_alias=pydantic.AliasChoices("amount", "cents")), tax=0))


def check_a_renamed_field_of_a_model_never_gets_its_default() -> None:
    for place in "arguments", "result", "event":
        history = deploy(place, OLD, {"cents": 5, "foreign": 1})[1]()
        for line in HARMLESS:
            deploy(place, line, {})[0].replay(history)
        for line in RENAMED:
            with raises(WorkflowBug, "/lines/0/cents is unknown", "amount would get its default"):
                deploy(place, line, {})[0].replay(history)


def check_a_renamed_field_is_noticed_in_a_history_of_1_4_and_in_a_new_result() -> None:
    line = dataclasses.make_dataclass("Line", [("amount", int, 0)])
    history = deploy("result", OLD, {"cents": 5, "foreign": 1})[1]()
    turn = history["workflow"]
    before_result = turn | {"operations": 1, "results": turn["history"]["results"], "history": {
        "operations": turn["history"]["operations"][:1], "results": []}}
    of_1_4 = turn | {"memo": {name: value for name, value in turn["memo"].items()
                              if not name.startswith("fields/")}}
    for each, lines in (before_result, RENAMED), (of_1_4, (*RENAMED[:1], line)):
        deploy("result", OLD, {})[0].replay(history | {"workflow": each})
        for line in lines:
            with raises(WorkflowBug, "its type: /lines/0/cents is unknown"):
                deploy("result", line, {})[0].replay(history | {"workflow": each})


def check_a_step_notices_a_renamed_field_in_its_stored_arguments() -> None:
    def build(line: Any) -> tuple[stepd.Worker, Any]:
        def pay(lines: list[line]) -> None:
            pass

        step = (worker := stepd.Worker()).step("test.pay")(pay)
        step.compensate(pay)
        return worker, step

    async def function(flow: Flow) -> None:
        await flow.run(step, [{"cents": 5}])
        await flow.run(step, [{"cents": 5, "foreign": 1}])

    worker, step = build(OLD)
    ran = WorkflowKit(worker).run(worker.workflow("test.it")(function))
    own, foreign = (each["args"] for each in ran.history["workflow"]["arguments"])
    for phase in "execute", "compensate":
        for line in HARMLESS:
            for args in own, foreign:
                build(line)[1]._bind({"phase": phase, "args": args})
        for line in RENAMED:
            with raises(Refused, "cents is unknown", "amount would get its default"):
                build(line)[1]._bind({"phase": phase, "args": own})


def check_next_takes_the_first_result_and_uses_up_its_event() -> None:
    async def function(flow: Flow) -> list[int]:
        steps = [flow.run("test.after3"), flow.run(charge, 14), flow.run("test.after1")]
        await flow.sleep(2)
        found = [await flow.next(steps[::-1]), await flow.next([flow.event("key")])]
        with contextlib.suppress(StepFailed):
            await steps[1]
        return [*found, (await flow.event("key")).data, await flow.next(steps[:1])]

    kit, workflow = kit_for(function)
    kit.event("key", 7)
    kit.event("key", 8)
    assert kit.run(workflow).output == [1, 0, 8, 0]


def check_map() -> None:
    async def function(flow: Flow) -> None:
        assert await flow.map(ship, []) == []
        assert await flow.map("test.after2", [{}] * 5, parallel=2) == [2] * 5
        assert await flow.map_workflow("test.after1", [{}]) == [1]
        receipts = await flow.map(charge, ({"order": order} for order in (1, 2)))
        assert [each.order for each in receipts] == [1, 2]
        assert await flow.map(reserve, [{"order": 3}]) == [None]
        await flow.map(shop.order, [{"order": 4}, {"order": 14}, {"order": 5}], parallel=2)

    ran = run(function)
    assert (ran.error.code, ran.elapsed.seconds) == ("stolen", 7), ran
    assert "reserve 5" not in effects and len(ran.compensated) == 12, ran
    assert effects[-3:] == ["release 3", "refund 2", "refund 1"], effects
    assert ran.operations["map shop.charge#1/1"] == {"order": 2}


def check_a_map_of_100000_items_is_one_operation() -> None:
    async def function(flow: Flow) -> None:
        await flow.map(ship, ({"order": order} for order in range(100_000)))

    request, = answer_to(kit_for(function)[1], {"operations": 0})["start"]
    assert (request["name"], request["map"]) == ("map shop.ship#1", {"parallel": 10})
    assert len(request["args"]["items"]) == 100_000


def check_bad_fan_outs_are_bugs() -> None:
    async def function(flow: Flow) -> None:
        await mistake(flow)

    for mistake, message in [
            (lambda flow: flow.next([]), "one or more operations"),
            (lambda flow: flow.map(ship, [1]), "item 0 of map shop.ship#1 is no dict"),
            (lambda flow: flow.map(ship, [{"ordre": 1}]), "item 0 of map shop.ship#1 do not fit"),
            (lambda flow: flow.map(ship, [], parallel=0), "from 1 to 1000"),
            (lambda flow: flow.map("a.b", [{"key": flow.secret("token")}]), "cannot have a secret"),
            (lambda flow: flow.options(timeout=1).map_workflow("a.b", []), "cannot have timeout")]:
        with raises(WorkflowBug, message):
            run(function)


@dataclasses.dataclass(eq=False)
class Cart:
    items: list[str] = dataclasses.field(default_factory=list)


def check_each_run_has_its_own_defaults() -> None:
    async def function(flow: Flow, items: list[str] = [], cart: Cart = Cart()) -> list[str]:
        items.append("lamp")
        cart.items.append("desk")
        await flow.sleep(1)
        return items + cart.items

    kit, workflow = kit_for(function)
    assert [kit.run(workflow).output for _ in range(2)] == [["lamp", "desk"]] * 2


run_checks(globals())
