"""An application's unit tests, which need no daemon. python_changes_test.py runs them in pytest."""

import asyncio
import functools
import sqlite3
from decimal import Decimal

import django
import pytest
import sqlalchemy
from django.conf import settings
from django.db import connection, transaction

import stepd
import stepd.django
from stepd.steps import Failed, Retry
from stepd.testing import TaskKit, WorkflowKit

settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3",
                                          "NAME": ":memory:"}})
django.setup()
TABLES = stepd.table_statements("sqlite", "shop")
for statement in TABLES:
    connection.cursor().execute(statement)
worker = stepd.Worker()
sent = []


@worker.step("shop.mail", queue="mails", tags={"kind": "mail"}, delay=90)
async def mail(to: str, data: dict | None = None) -> None:
    sent.append((to, data, stepd.current_call().step_type))


@worker.step("shop.bill")
def bill(call: stepd.Call, price: Decimal) -> Decimal:
    call.submit(mail.job("ada") | {"queue": None})
    call.publish("shop.billed", {"price": price})
    return 2 * price


@worker.step("shop.digest", retry={"attempts_max": 2})
def digest(call: stepd.Call) -> None:
    call.save(1, jobs={7: mail.job("kept")})
    call.submit(mail.job("last"))
    if not call.last_attempt:
        raise Retry("busy")


@worker.workflow("shop.order", priority=5)
async def order(flow: stepd.Flow) -> str:
    await flow.run(digest)
    await flow.submit(mail.job("flow"))
    return flow.first_job


@pytest.fixture
def kit(task_kit):
    sent.clear()
    return task_kit(worker)


def receivers(kit):
    return [each.args["to"] for each in kit.enqueued]


def test_a_task_returns_its_output_and_enqueues(kit):
    assert kit.run(bill, Decimal("1.5")) == Decimal(3)

    task, = kit.enqueued
    assert (task.step_type, task.args) == ("shop.mail", {"to": "ada"})
    assert (task.job["tags"], task.job["delay"]) == ({"kind": "mail"}, "90000ms")
    assert task.job["queue"] is None
    assert kit.messages == [{"type": "shop.billed", "body": {"price": "1.5"}}]
    assert kit.run_enqueued() == [task] and not kit.enqueued
    assert sent == [("ada", None, "shop.mail")] and stepd.current_call() is None


def test_a_failed_call_keeps_only_its_saved_jobs(kit):
    with pytest.raises(Retry):
        kit.run(digest)
    assert (receivers(kit), kit.checkpoints) == (["kept"], [1])

    kit.run(digest, stepd.Call(last_attempt=True))
    assert receivers(kit) == ["kept", "kept", "last"]


def test_the_kits_keep_what_is_streamed():
    other = stepd.Worker()

    @other.step("chat.answer")
    def answer(call: stepd.Call) -> None:
        call.stream("Hi")

    @other.workflow("chat.run")
    async def chat(flow: stepd.Flow) -> None:
        await flow.run(answer)

    with TaskKit(other) as kit:
        kit.run(answer)
        answer(stepd.Call())
        assert kit.chunks == ["Hi", "Hi"]
        assert kit.workflows.run(chat).chunks == ["Hi"]


def test_a_default_call_works_only_outside_a_step(task_kit):
    assert bill(stepd.Call(), Decimal(1)) == 2
    other = stepd.Worker()
    outer = other.step("shop.outer")(lambda: bill(stepd.Call(), Decimal(1)))
    kit = task_kit(other)

    bill(stepd.Call(), Decimal(1))
    with pytest.raises(Failed, match="own call"):
        kit.run(outer)

    assert receivers(kit) == ["ada"]


def test_clients_enqueue_and_reach_no_daemon(kit):
    client, data = stepd.Client(), {"$ref": "/x"}
    assert [client.start(mail, "once", data, key="k").existing for _ in range(2)] == [False, True]
    client.submit_many([order.job(), {"steps": [{"id": "a", "step": "wait.sleep"}]}])
    asyncio.run(stepd.AsyncClient().start(bill, Decimal(1)))
    for request in lambda: client.cancel("id"), lambda: client.wait("id"):
        with pytest.raises(stepd.Error, match="a TaskKit is active"):
            request()

    assert kit.run_enqueued()[2].output == Decimal(2)

    assert [to for to, *_ in sent] == ["once", "kept", "last", "flow", "ada"]
    assert sent[0][1] == data
    assert [each.step_type for each in kit.enqueued] == ["wait.sleep"]


def test_a_client_runs_a_task_at_once(kit):
    def refuse(price):
        raise Failed("declined")

    assert stepd.Client().run(bill.job(Decimal(2))).output == "4"
    kit.workflows.stub(bill, refuse)
    assert stepd.Client().run(bill.job(Decimal(2))).error.code == "declined"


def test_django_enqueues_what_is_not_rolled_back(kit):
    stepd.django.start(mail, "autocommit")
    with transaction.atomic():
        stepd.django.start(mail, "open")
        with pytest.raises(KeyError), transaction.atomic():
            stepd.django.start(mail, "savepoint")
            stepd.django.publish("shop.never")
            raise KeyError
        assert (receivers(kit), kit.messages) == (["autocommit", "open"], [])
        transaction.set_rollback(True)
    assert receivers(kit) == ["autocommit"]


def test_other_transactions_enqueue_if_they_commit(task_kit, tmp_path):
    db = sqlite3.connect(tmp_path / "shop.db")
    db.executescript(";".join(TABLES))
    engine = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/shop.db", future=True)
    kit = task_kit(worker, outbox=db)

    stepd.Client().transaction(db, "shop", mail.job("committed"), lambda _: None)
    with pytest.raises(ZeroDivisionError):
        stepd.Client().transaction(db, "shop", mail.job("failed"), lambda _: 1 / 0)
    for end in "commit", "rollback":
        with engine.connect() as other:
            other.begin()
            stepd.Outbox(other).start(mail, end)
            getattr(other, end)()
    for end in "rollback", "commit", "commit":
        stepd.Outbox(db).submit(mail.job("once") | {"key": "once"})
        getattr(db, end)()
    assert receivers(kit) == ["committed", "commit", "once"]

    kit = task_kit(worker)
    stepd.Outbox(db).start(mail, "closed")
    db.close()
    with pytest.raises(stepd.Error, match="outbox="):
        kit.run_enqueued()


def test_an_endless_chain_fails_the_test(task_kit):
    other = stepd.Worker()
    again = other.step("shop.again")(lambda: stepd.current_call().submit(again.job()))
    kit = task_kit(other)
    kit.run(again)
    with pytest.raises(AssertionError, match="shop.again is still enqueued"):
        kit.run_enqueued()


def test_a_decorator_supplies_a_parameter(task_kit):
    def add(db, number: int) -> int:
        return db + number

    wrapper = functools.wraps(add)(lambda *values, **args: add(40, *values, **args))
    other = stepd.Worker()

    assert task_kit(other).run(other.step("shop.add", injected=["db"])(wrapper), 2) == 42
    with pytest.raises(stepd.Refused, match="`injected`"):
        other.step("shop.plain")(wrapper).job(number=2)


def test_changed_settings_fit_a_history():
    def build(**options):
        other = stepd.Worker()
        task = other.step("shop.task", **options)(lambda: None)

        @other.workflow("shop.both")
        async def both(flow: stepd.Flow) -> None:
            await flow.run(task)
            await flow.submit(task.job())
            await flow.sleep(1)

        return WorkflowKit(other), both

    old, function = build(priority=1)
    build(priority=2, runs_on="gpu")[0].replay(old.run(function).history)
