"""Checks the rules that keep an instance's loop safe. python_instances_test.py runs it."""

import asyncio
import copy

from python_flow_kit_checks import kit_for, raises, run_checks
from python_flow_shop import charge, reserve
from stepd import WorkflowBug, WorkflowChanged
from stepd.steps import Refused


class Job:
    """Keeps a history as stepd does. Each turn replays it, with the code of any deploy."""

    def __init__(self, function):
        self.started, self.results, self.memo, self.replies = [], [], {}, {}
        self.turn(function)

    def turn(self, function, *results, accepted=()):
        replay = kit_for(function)[1]._new_replay({"phase": "execute", "args": {}})
        try:
            answer = replay.turn(replay.call, copy.deepcopy({
                "started_at_ms": 0, "instance": "ada", "operations": len(self.started),
                "results": list(results), "memo": self.memo, "accepted": accepted,
                "history": {"operations": self.started, "results": self.results},
                "arguments": [{"operation": number, "args": each["args"]}
                              for number, each in enumerate(self.started)]}))["workflow"]
        finally:
            replay.close()
        self.started += answer["start"]
        self.results += results
        self.memo |= answer.get("memo", {})
        self.replies |= answer.get("replies", {}) | answer.get("error_replies", {})
        for number in answer["discard"]:
            self.started[number]["discarded"] = True
        return answer

    def ended(self, state="succeeded", at_ms=0, back=1, **output):
        return {"operation": len(self.started) - back, "state": state, "at_ms": at_ms,
                "output": output}

    def events(self, at_ms=0, back=1, key="add", **data):
        events = [{"id": id, "key": key, "data": each} for id, each in data.items()]
        is_single = self.started[-back]["step"] == "wait.event"
        return self.ended(at_ms=at_ms, back=back, **events[0] if is_single else {"events": events})

    def accept(self, function, *results):
        try:
            self.turn(function, *results)
        except WorkflowBug as error:
            name = error._details.get("change") or f"event {error._details['event']}"
            return self.turn(function, *results, accepted=[name])
        raise AssertionError("the turn needs no retry")


def counter(keys, fee=0, id=None, **options):
    async def function(flow, total: int = 0):
        while event := await flow.options(id=id and f"{id}{total}").event(keys, 10, **options):
            total += event.data - fee
            flow.reply(event, total)
    return function


def run_with_events(function, *values):
    kit, workflow = kit_for(function)
    kit._instance = "ada"
    for value in values:
        kit.event("buy", value)
    return kit.run(workflow)


def check_only_a_loop_commits_its_answered_requests():
    async def serve(flow, should_go_on):
        while should_go_on():
            event = await flow.event("buy")
            await flow.run(reserve, event.data)
            flow.reply(event, error=Refused("later") if event.data == 0 else None)
            await flow.sleep(1)
            await flow.run(charge, event.data)

    async def with_state(flow, count: int = 0):
        await serve(flow, lambda: True)

    async def endless(flow):
        await serve(flow, lambda: not flow.should_continue)

    async def cart(flow):
        await serve(flow, lambda: True)

    async def outer(flow, count: int = 0):
        await flow.workflow("test.inner")

    last, first = ["shop.reserve#2"], ["shop.charge#1", "shop.reserve#1"]
    for function, order, undone in [(with_state, 1, last), (endless, 1, last),
                                    (cart, 1, last + first), (with_state, 0, last + first)]:
        assert run_with_events(function, order, 13).compensated == undone, function
    kit, workflow = kit_for(outer)
    kit._worker.workflow("test.inner")(with_state)
    kit._instance = "ada"
    kit.event("buy", 1)
    kit.event("buy", 13)
    assert len(kit.run(workflow).compensated) == 3


def check_other_replies_park_until_they_are_accepted():
    job = Job(counter("add"))
    job.turn(counter("add"), job.events(a=100))
    with raises(WorkflowChanged, "gives other replies"):
        job.turn(counter("add", fee=1))
    job.accept(counter("add", fee=1))
    job.turn(counter("add", fee=1), job.events(b=1))
    del job.memo["replies"]  # Version 1.4 has recorded none.
    job.turn(counter("add", fee=2), job.events(c=2))
    assert job.replies == {"a": 100, "b": 99, "c": 97}, job.replies
    with raises(WorkflowChanged, "gives other replies"):
        job.turn(counter("add"))


def check_a_resume_keeps_replies_and_set_aside_events():
    job = Job(typed := counter("add", type=int))
    job.accept(typed, job.events(a="x"))
    job.turn(typed, job.events(b=2))
    results, job.results = job.results, []  # A resume gives the last turn's results as new ones.
    del job.started[1:]
    with raises(WorkflowChanged, "gives other replies"):
        job.turn(counter("add", fee=1, type=int), *results)
    assert job.turn(typed, *results)["replies"] == {"b": 2}


def check_one_retry_accepts_arguments_and_replies():
    def version(order, message):
        async def function(flow):
            flow.run(reserve, order)
            flow.reply("a", order)
            flow.reply("b", error=Refused("no", message))
        return function

    job = Job(version(1, "old"))
    job.turn(version(1, "new"))
    try:
        job.turn(version(2, "new"))
    except WorkflowChanged as error:
        accepted = [error._details["change"]]
    for _ in range(2):
        job.turn(version(2, "new"), accepted=accepted)


def check_more_keys_reach_the_open_wait():
    for old, id in ("add", None), (["add"], None), ("add", "w"), (["add"], "w"):
        new, newer = counter(["add", "b"], id=id), counter(["c", "b", "add"], id=id)
        job = Job(counter(old, id=id))
        job.turn(counter(old, id=id), job.events(a=1, at_ms=1000))

        assert job.turn(new)["discard"] == [1]
        assert not job.turn(new, job.events(late=5))["start"], "stepd returns this event"
        (wait,) = job.turn(new, job.ended("undone", at_ms=4000))["start"]
        assert wait["args"] == {"keys": ["add", "b"], "limit": 1, "timeout": "7000ms"}, wait
        assert job.turn(newer)["discard"] == [2]
        job.turn(newer, job.ended("cancelled"))
        job.turn(newer, job.events(key="c", c=2))
        job.turn(newer, job.events(d=3))

        assert job.replies == {"a": 1, "c": 3, "d": 6} and not job.turn(newer)["discard"]
        with raises(WorkflowChanged):
            job.turn(new)


def check_a_retry_sets_mistyped_events_aside():
    async def batches(flow):
        for batch in await asyncio.gather(*(flow.events(key, limit=9, type={key: int})
                                            for key in ("add", "other"))):
            for event in batch:
                flow.reply(event, event.data)
        await flow.sleep(1)

    job = Job(single := counter("add", type=int))
    (wait,) = job.accept(single, job.events(a="x"))["start"]
    job.turn(single, job.events(b=2))
    job.turn(counter(["add", "b"], type=int), job.events(c=1))
    assert wait["replaces"] == 0 and job.replies.pop("a")["code"] == "bad_event"
    assert job.replies == {"b": 2, "c": 3}

    job = Job(batches)
    both = job.events(back=2, a=1, b="x", c=3), job.events(key="other", d=None, e=5)
    with raises(WorkflowBug, "the event d does not fit the type of stepd.events#2"):
        job.accept(batches, *both)
    job.turn(batches, *both, accepted=["event stepd.events#2"])
    job.turn(batches)
    assert [job.replies[id] for id in "ace"] == [1, 3, 5] and len(job.replies) == 5


def check_a_hand_over_refuses_the_requests_that_tasks_serve():
    async def desk(flow, passed: str = ""):
        async def serve(event):
            await flow.sleep(event.data)
            flow.reply(event)

        async def note_orders():
            while event := await flow.event("buy"):
                await flow.run(reserve, event.data)

        async def take_items(queue):
            while event := await queue.get():
                await flow.sleep(event.data)

        events = await flow.events("buy", limit=6)
        idle, busy = asyncio.Queue(), asyncio.Queue()
        for queue, event in zip((idle, busy, busy), events[3:]):
            queue.put_nowait(event)
        for work in *map(serve, events[:3]), note_orders(), take_items(idle), take_items(busy):
            asyncio.create_task(work)
        await flow.sleep(5)
        await flow.continue_as_new(passed=events[2].id)

    run = run_with_events(desk, 1, 9, 9, 1, 9, 9, 1)
    assert {id: error["code"] for id, error in run.error_replies.items()} == dict.fromkeys(
        ("event-2", "event-5", "event-6"), "interrupted"), run.error_replies


if __name__ == "__main__":
    run_checks(globals())
