"""Checks deploys, timeouts, warnings and values with the kit. python_flow_test.py runs it."""

import asyncio
import dataclasses
import datetime

import python_flow_deploys as deploys
import python_flow_shop as shop
from python_flow_kit_checks import kit_for, logged, raises, run, run_checks
from python_flow_shop import charge, effects, note, reserve, ship
from stepd import StepFailed, StepInDoubt, WorkflowBug, WorkflowChanged
from stepd.steps import Refused, Retry
from stepd.testing import WorkflowKit


def answers(function, *turns):
    """What one run of the function answers to these turns."""
    replay = kit_for(function)[1]._new_replay({"phase": "execute", "args": {}})
    try:
        return [replay.turn(replay.call, {"started_at_ms": 0, "operations": 0, "results": []}
                            | turn)["workflow"] for turn in turns]
    finally:
        replay.close()


def check_fields_sets_and_defaults_may_change():
    old, order = deploys.build(1, [])
    kit = WorkflowKit(old)
    kit.event("deployed")
    ran = kit.run(order, **deploys.ARGS)
    assert ran.operations["deploy.pay#1"]["fee"] == 5 and not ran.warnings, ran
    new = WorkflowKit(deploys.build(2, [])[0])

    new.replay(ran.history)

    ran.history["args"]["line"]["coupon"] = "not the default"
    with raises(WorkflowChanged, "deploy.pay#1 with other arguments"):
        new.replay(ran.history)


def check_a_renamed_field_of_a_result_is_noticed():
    def version(name):
        async def function(flow):
            await flow.run(step)

        kind = dataclasses.make_dataclass("Total", [(name, int, 0)])
        kit, workflow = kit_for(function)

        @kit._worker.step("test.total")
        def step() -> kind:
            return kind(5)

        return kit, workflow

    kit, workflow = version("sum")
    with raises(WorkflowBug, "sum: unknown"):
        version("total")[0].replay(kit.run(workflow).history)


def check_a_shifted_draw_and_a_missed_patch_are_noticed():
    def version(draws, is_patched):
        async def function(flow):
            assert not is_patched or flow.patched("new")
            token = [flow.uuid() for _ in range(draws)][-1]
            await flow.options(id="a").run(note, id=str(token))
        return function

    history = run(version(1, True)).history
    with raises(WorkflowChanged, "2 calls of flow.random and flow.uuid"):
        kit_for(version(2, True))[0].replay(history)
    with logged() as lines:
        for is_patched in True, False:
            kit_for(version(1, is_patched))[0].replay(history)
    assert len(lines) == 1 and "the patch new" in lines[0], lines


def check_within_and_attempts():
    def busy(no_effect):
        raise Retry("busy", no_effect=no_effect)

    async def function(flow):
        try:
            await flow.options(within=within).run(step, no_effect=no_effect)
        except (StepFailed, StepInDoubt) as error:
            return f"{type(error).__name__} {error.code}"

    kit, workflow = kit_for(function)
    kit.stub("test.plain", busy)
    kit.stub("test.saga", busy, compensate=lambda no_effect: None)
    for step, within, no_effect, *expected in [
            ("test.plain", 600, False, "StepInDoubt timed_out", 600, 0),
            ("test.plain", 600, True, "StepFailed timed_out", 600, 0),
            ("test.plain", 0, False, "StepFailed timed_out", 0, 0),
            ("test.saga", 2, False, "StepFailed timed_out", 2, 1),
            ("test.saga", None, False, "StepFailed busy", 3511, 1)]:
        ran = kit.run(workflow)
        assert [ran.output, ran.elapsed.seconds, len(ran.compensated)] == expected, ran
    step = "test.plain"
    with raises(AssertionError, "retry it for ever"):
        kit.run(workflow)


def check_warnings():
    async def stale(flow):
        async def approval():
            await flow.event("yes")

        for _ in range(3):
            await asyncio.wait([asyncio.create_task(approval()), flow.sleep(1)],
                               return_when="FIRST_COMPLETED")

    async def doubt(flow):
        await flow.first(flow.run("test.slow"), flow.sleep(1))

    def branches(text, has_id=False):
        async def function(flow):
            async def branch(seconds):
                await flow.run(f"test.after{seconds}")
                await flow.options(id=str(seconds) if has_id else None).run(
                    note, id=f"{seconds} {text(flow)}")

            await asyncio.gather(branch(1), branch(2))
        return function

    for function, *expected in [
            (stale, 'wait.event#2 waits for the event "yes", but wait.event#1'),
            (doubt, "test.slow#1 has lost to a timer"), (branches(lambda flow: ""),),
            (branches(lambda flow: flow.uuid()), "shop.note#1 depend", "pass an id"),
            (branches(lambda flow: flow.now().date()), "shop.note#1", "shop.note#2"),
            (branches(lambda flow: flow.now(), has_id=True),)]:
        kit, workflow = kit_for(function)
        kit.stub("test.slow", takes=5)
        with logged():
            warnings = kit.run(workflow).warnings
        assert all(part in each for part, each in zip(expected, warnings, strict=True)), warnings


def check_a_failed_task_must_be_awaited():
    async def function(flow):
        async def handler():
            raise KeyError("item")

        task = asyncio.create_task(handler())
        await flow.sleep(1)
        task.cancel()
        if awaits:
            await asyncio.gather(task, return_exceptions=True)

    with logged():
        awaits = True
        assert run(function).succeeded
        awaits = False
        with raises(WorkflowBug, "the task handler has ended with KeyError"):
            run(function)


def check_set_submit_defer_and_sleep_until():
    async def function(flow):
        flow.defer(note, id="last")
        flow.defer("test.after2")
        await flow.run(reserve, order=1)
        await flow.first(flow.event("never"), flow.sleep_until(flow.now().replace(minute=1)))
        flow.set("next", await flow.submit(shop.order.job(flow.secret("token")) | {"delay": "1h"}))
        flow.defer(note, id="first")
        raise Refused("over")

    kit, workflow = kit_for(function)
    ran = kit.run(workflow)
    assert effects == ["reserve 1", "release 1", "note first", "note last"], effects
    assert ran.deferred == ["shop.note#2", "test.after2#1", "shop.note#1"]
    assert ran.values == {"next": "job-1"} and ran.elapsed.seconds == 62
    assert ran.submitted[0]["steps"][0]["args"] == {"order": {"$secret": "token"}}
    assert [each.injected for each in kit.fail_each(workflow)] == ["shop.reserve#1", "wait.event#1"]


def check_bad_input():
    async def function(flow):
        use(flow)

    for use, message in [
            (lambda flow: flow.set("a", {1}), "flow.set('a'): the value is not JSON"),
            (lambda flow: flow.set("a", flow.secret("token")), "not JSON"),
            (lambda flow: flow.set("a", "x" * 70_000), "set a reference"),
            (lambda flow: flow.set("", 1), "1 to 200 bytes"),
            (lambda flow: [flow.set(name, "x" * 60_000) for name in "abcde"], "reuse names"),
            (lambda flow: [flow.defer(ship, 1) for _ in range(101)], "shop.ship#101 exceeds"),
            (lambda flow: flow.options(within=1).defer(ship, 1), "cannot have within"),
            (lambda flow: flow.options(timeout=1).submit({}), "cannot have timeout"),
            (lambda flow: flow.submit(shop.order), "takes a job")]:
        with raises(WorkflowBug, message):
            run(function)
    for use, message in [(lambda flow: shop.order.job("1"), "do not fit shop.order"),
                         (lambda flow: flow.sleep_until(datetime.datetime(2027, 1, 1)), "zone")]:
        with raises(WorkflowBug, message):
            run(function)
    with raises(AssertionError, "deferred shop.charge#1 fails with stolen"):
        for use in [lambda flow: flow.defer(charge, 14)]:
            run(function)


def check_the_first_reply_of_an_instance_counts_unless_its_turn_fails():
    async def function(flow):
        key = f"add/{flow.instance}"
        flow.reply(await flow.event(key), None)
        second = await flow.event(key)
        for number, id in enumerate(["event-1", second.id, second.id]):
            flow.reply(id, [second.data, number])
        flow.reply(await flow.event(key), "dropped")
        raise Refused("closed")

    plain, workflow = kit_for(function)
    kit = WorkflowKit(plain._worker, instance="ada")
    for data in "abc":
        kit.event("add/ada", data)

    ran = kit.run(workflow)

    assert ran.replies == {"event-1": None, "event-2": ["b", 1]}, ran
    plain.replay(ran.history)


def check_a_replay_sends_only_its_new_replies():
    async def function(flow):
        flow.reply("old", flow.instance)
        await flow.sleep(1)
        flow.reply("new", 2)

    ran = run(function)
    answer, = answers(function, ran.history["workflow"])
    assert (ran.replies, answer["replies"]) == ({"old": None, "new": 2}, {"new": 2})


def check_a_failure_keeps_what_is_committed_and_its_error_replies():
    async def function(flow):
        await flow.run(reserve, 1)
        later = flow.run(note, "later")
        flow.reply("paid", 1)
        flow.commit()
        await later
        await flow.run(reserve, 2)
        flow.reply("dropped", 2)
        flow.reply("declined", error=Refused("no_funds", "too little"))
        flow.reply("declined", 3)
        raise Refused("closed")

    ran = run(function)

    assert (ran.compensated, ran.replies) == (["shop.reserve#2"], {"paid": 1}), ran
    assert ran.error_replies == {"declined": {"code": "no_funds", "message": "too little"}}, ran
    with raises(WorkflowBug, "error with a code"):
        run(function_that(lambda flow: flow.reply("a", error=ValueError())))


def function_that(body):
    async def function(flow):
        body(flow)

    return function


def check_an_instance_continues_once_it_should():
    async def function(flow, day: datetime.date = datetime.date(2030, 1, 1)) -> datetime.date:
        while not flow.should_continue:
            await flow.sleep("1d")
            day += datetime.timedelta(1)
        await flow.sleep(1)  # A replay has to see the flag turn at the same place.
        await flow.continue_as_new(day=day)
        raise AssertionError("it goes on")

    plain, workflow = kit_for(function)

    ran = WorkflowKit(plain._worker, instance="ada", continue_after=3).run(workflow)

    assert (ran.continued, ran.output, ran.warnings) == ({"day": "2030-01-04"}, None, []), ran
    plain.replay(ran.history)
    with raises(WorkflowBug, "only an instance"):
        WorkflowKit(plain._worker, continue_after=3).run(workflow)


def check_a_bad_reply_is_a_bug():
    async def function(flow):
        for id in ids:
            flow.reply(id, value)

    for ids, value, message in [([None], 1, "not an event"), (["a"], object(), "not JSON"),
                                (["a"], "x" * 2**20, "limit is 1048576"),
                                ([str(id) for id in range(1001)], 1, "1000 replies")]:
        with raises(WorkflowBug, message):
            run(function)


def check_large_answers_come_in_portions_also_in_a_replay():
    async def function(flow):
        operations = [flow.run("a.b", text="x" * 900_000) for _ in range(11)]
        operations.pop().cancel()
        await asyncio.gather(*operations)

    more = {"more": True, "operations": 9}
    first, second = answers(function, {}, more)
    assert (len(first["start"]), first["more"], first["discard"]) == (9, True, [])
    assert (len(second["start"]), second.get("more"), second["discard"]) == (2, None, [10])
    history = {"operations": first["start"], "results": []}
    assert answers(function, more | {"history": history}) == [second]


run_checks(globals())
