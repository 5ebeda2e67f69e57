"""An application with workflow functions, which asserts. python_flow_test.py runs it."""

import asyncio
import gc
import json
import sqlite3
import subprocess
import sys
import unittest
import weakref
from unittest import mock

import python_flow_deploys as deploys
import python_flow_shop as shop
import stepd
import stepd.django
from applications import require_in
from case import wait_for
from django.conf import settings
from django.db import transaction
from python_flow_shop import effects
from stepd.testing import WorkflowKit

PATIENCE = 60
client = stepd.Client()


def worker_with(**functions):
    worker = stepd.Worker()
    worker.include(shop.worker)
    return worker, *(worker.workflow(f"test.{name}")(each) for name, each in functions.items())


def wait_until_shown(job, text):
    """Returns the job once its JSON contains the text."""
    return wait_for(f"job {job} shows {text}",
                    lambda: text in json.dumps(found := client.job(job)) and found)


def exported(job):
    return subprocess.run(["stepctl", "job", "operations", job], capture_output=True).stdout


def output_of(job):
    found = client.wait(job, timeout=PATIENCE)
    assert found.succeeded, found
    return found.output


def check_transactions_start_functions():
    async def echo(flow, data):
        return data

    async def run_sql(statement):
        return connection.execute(statement).rowcount

    worker, function = worker_with(echo=echo)
    data = {"$ref": "/nowhere"}
    with worker, sqlite3.connect(sys.argv[1]) as connection:
        worker.wait_connected(PATIENCE)
        for statement in stepd.table_statements("sqlite", "shop"):
            connection.execute(statement)
        connection.commit()
        started = client.transaction(connection, "shop", function.job(data), lambda _: None)
        assert output_of(started.job) == data
        job = client.job(started.job)
        assert (job["args"], job["tags"]) == ({"data": data}, {"workflow": "test.echo"}), job
        connection.execute("BEGIN")
        stepd.Outbox(connection).start(function, data=2)
        asyncio.run(stepd.AsyncOutbox(run_sql).start(function, data=3))
        connection.commit()
        settings.configure(DATABASES={
            "default": {"ENGINE": "django.db.backends.sqlite3", "NAME": sys.argv[1]}})
        with transaction.atomic():
            stepd.django.start(function, data=4)
        wait_for("the outbox is read", lambda: len(list(client.search(name="test.echo"))) == 4)
        outputs = [output_of(each["id"]) for each in client.search(name="test.echo")]
        assert sorted(outputs[:3]) == [2, 3, 4], outputs


def check_a_cancel_returns_later_events_but_not_the_one_on_which_the_function_threw():
    async def approve(flow):
        await flow.run(shop.reserve, order=1)
        remark = flow.event("remark")
        verdicts.append((await flow.event("verdict")).data)
        return [verdicts[-1]["ok"], (await remark).data]

    verdicts = []
    worker, function = worker_with(approve=approve)
    with worker:
        job = client.start(function).id
        client.send_event("verdict", "malformed")
        wait_for("it throws again", lambda: len(verdicts) > 1 and
                 client.job(job)["steps"][0]["state"] == "retrying")
        client.send_event("remark", "unseen")
        wait_for("the wait takes it", lambda: client.job(job)["children"]["settled"] == 3)
        client.cancel(job)
        client.wait(job, timeout=PATIENCE)
        client.send_event("verdict", {"ok": True})
        assert output_of(client.rerun(job, again=True)["job"]) == [True, "unseen"]


def check_a_job_is_compensated_if_only_an_open_operation_was():
    def pay():
        client.send_event("paying", None)
        raise stepd.steps.Retry("pending", after=3600)

    async def payout(flow):
        flow.run("test.pay")
        await flow.event("paying")
        raise stepd.CallRefused("declined")

    worker, function = worker_with(payout=payout)
    worker.step("test.pay")(pay).compensate(lambda: effects.append("recall"))
    with worker:
        job = client.run(function.job(), timeout=PATIENCE)
    assert (job.state, effects) == ("compensated", ["recall"]), job


def check_the_example_runs_forward_and_rolls_back():
    async def start_async():
        async with stepd.AsyncClient() as other:
            return await other.start(shop.order, order=13)

    early = client.start(shop.order, order=1, key="one")
    assert client.start(shop.order, order=1, key="one").existing
    worker, = worker_with()
    worker.step("mail.send")(lambda to, subject, text: effects.append(to))
    with worker:
        client.send_event("approve/1")
        assert output_of(early.id) == "parcel-1"
        client.send_event("approve/13")
        assert output_of(asyncio.run(start_async()).id) == "parcel-13"
        assert effects[-1] == "customer13@example.org"
        effects.clear()
        stolen = client.run(shop.order.job(order=14), timeout=PATIENCE)
        assert stolen.state == "compensated", stolen
        assert stolen.id in [each["id"] for each in client.search(error="stolen")]
        assert effects == ["reserve 14", "release 14"]


def check_every_operation_with_and_without_the_cache():
    async def doomed(flow):
        await flow.run(shop.reserve, order=5)
        await flow.options(compensate=flow.compensation(shop.note, id="undo")).run(shop.ship, 5)
        raise stepd.Refused("no_way")

    async def everything(flow):
        begun.append(flow.uuid())
        parcels = await asyncio.gather(*(flow.run(shop.ship, order=order) for order in range(3)))
        both = [flow.run(shop.reserve, order=4), flow.run(shop.reserve, order=4)]
        await asyncio.wait(both)
        await flow.first(*both, flow.event("never"))
        secret = await flow.options(id="n", timeout=60, retry={"attempts_max": 2}).run(
            "test.length", text=flow.secret("token"))
        await flow.publish("shop.noted", {"at": flow.now()})
        try:
            await flow.workflow(child)
        except stepd.StepFailed as error:
            return [parcels[2], secret, await flow.event("never", 0.001), error.code]

    for size in 0, 10:
        begun = []
        effects.clear()
        worker, function, child = worker_with(everything=everything, doomed=doomed)
        worker.step("test.length")(lambda text: len(text))
        worker.workflow_cache = size
        with worker:
            assert output_of(client.start(function).id) == ["parcel-2", 10, None, "no_way"]
        assert effects == ["reserve 4", "reserve 4", "release 4", "reserve 5", "note undo",
                           "release 5"], effects
        assert len(set(begun)) == 1 and (len(begun) == 1 if size else len(begun) > 5), begun


def check_cached_functions_are_bounded_in_bytes():
    async def large(flow, name, text):
        begun.append(name)
        runs.append(weakref.ref(asyncio.get_running_loop()))
        flow.defer("test.drop", text=text)
        text += await flow.run("test.text")
        flow.set("blocked", True)
        await flow.event(name)
        return len(text)

    begun, runs, jobs = [], [], {}
    gc.disable()
    worker, function = worker_with(large=large)
    worker.step("test.text")(lambda: "x" * 20_000)
    worker.step("test.drop")(lambda text: None)
    with mock.patch("stepd._worker_cache._BYTES_MAX", 150_000), worker:
        for name in "abc":
            jobs[name] = client.start(function, name=name, text="y" * 20_000).id
            client.value(jobs[name], "blocked", wait=PATIENCE)
        for name in "cba":
            client.send_event(name)
            assert output_of(jobs[name]) == 40_000
    assert begun == ["a", "b", "c", "a"], begun
    assert runs[0]() is None, "the dropped function is still in memory"
    gc.enable()


def check_changed_code_parks_until_it_is_patched():
    def version(is_new):
        async def deployed(flow):
            if is_new(flow):
                await flow.run(shop.reserve, order=8)
            await flow.run(shop.note, id="first")
            return (await flow.event("go")).data

        return deployed

    async def patched(flow):
        return await version(lambda flow: flow.patched("reserve"))(flow)

    async def changed(flow):
        return await version(lambda flow: True)(flow)

    worker, function = worker_with(deployed=version(lambda flow: False))
    with worker:
        job = client.start(function).id
        wait_for("it waits for the event", lambda: b"wait.event#1" in exported(job))
    history = json.loads(exported(job))
    fixed = worker_with(deployed=patched)[0]
    WorkflowKit(fixed).replay(history)
    with worker_with(deployed=changed)[0]:
        client.send_event("go", 7)
        found = wait_until_shown(job, '"parked"')
    error = found.step("deployed")["error"]
    assert error["code"] == "workflow_changed", found
    require_in("starts shop.reserve#1, but its history has shop.note#1", error["message"])
    with fixed:
        assert output_of(job) == 7 and effects == ["note first"]


def check_bugs_are_retried_and_roll_nothing_back():
    mistakes = {"asyncio.sleep": lambda flow: asyncio.sleep(1),
                "shop.ship#1 is not JSON": lambda flow: flow.run(shop.ship, order={1}),
                "shop.absent": lambda flow: flow.run("shop.absent")}

    async def buggy(flow, mistake: str):
        await flow.run(shop.reserve, order=9)
        if mistake in mistakes:
            await mistakes[mistake](flow)

    worker, function = worker_with(buggy=buggy)
    with worker:
        jobs = {text: client.start(function, mistake=text).id for text in mistakes}
        for text, job in jobs.items():
            found = wait_until_shown(job, '"code"')
            assert text in found.step("buggy")["error"]["message"] and not found.settled, found
        mistakes.clear()
        assert [output_of(job) for job in jobs.values()] == [None] * 3
    assert effects == ["reserve 9"] * 3


def check_a_deploy_changes_fields_and_defaults_and_values_need_no_worker():
    async def read_async():
        async with stepd.AsyncClient() as other:
            return await other.value(job, "paid", wait=PATIENCE)

    seen, raises = [], unittest.TestCase().assertRaises
    old, order = deploys.build(1, seen)
    new = deploys.build(2, seen)[0]
    job = client.start(order, **deploys.ARGS).id
    with old:
        assert asyncio.run(read_async()) == 7
    assert client.value(job, "paid") == 7
    raises(stepd.NotFound, client.value, job, "a/b &c")
    raises(stepd.WaitTimeout, client.value, job, "other", wait=0.01)
    WorkflowKit(new).replay(json.loads(exported(job)))
    with new:
        client.send_event("deployed")
        output_of(job)
        output_of(client.job(job)["submitted"][0]["id"])
    assert seen[0] == seen[1] and len(seen) == 2, seen
    raises(stepd.NotFound, client.value, job, "other", wait=PATIENCE)


def check_a_rerun_keeps_draws_and_deferred_steps_run():
    def ask(call: stepd.Call, text: str) -> None:
        asked.append((text, call.outermost_job))
        if len(asked) == 2:
            raise stepd.CallRefused("busy", details={"left": 0})

    async def agent(flow):
        flow.defer(shop.note, id="over")
        for _ in range(2):
            await flow.options(within="1h").run("test.ask", text=f"{flow.uuid()} {flow.job}")
        return flow.job

    asked = []
    worker, function = worker_with(agent=agent)
    worker.step("test.ask")(ask)
    with worker:
        failed = client.run(function.job(), timeout=PATIENCE)
        assert (failed.error.code, failed.error.details) == ("busy", {"left": 0}), failed
        again = client.rerun(failed.id, from_step="agent[1]")["job"]
        assert output_of(again) == failed.id
    assert [job for _, job in asked] == [failed.id, failed.id, again], asked
    assert effects == ["note over"] * 2, effects


for name, check in list(globals().items()):
    if name.startswith("check_"):
        effects.clear()
        check()
