"""A table of types, and random nestings of them, in every position. values_test.py runs this."""

import collections
import contextlib
import copy
import dataclasses
import datetime as dt
import enum
import os
import random
import typing
import unittest
import uuid
from collections import abc
from decimal import Decimal
from typing import Any, Generic, Literal, NamedTuple, TypedDict, TypeVar

import pydantic
import stepd
from stepd.steps import Retry, Suspend
from stepd.testing import WorkflowKit

T = TypeVar("T")
Nested = Decimal | list["Nested"]
Colour = enum.Enum("Colour", {"RED": "red", "BLUE": 2})
Approved = dataclasses.make_dataclass("Approved", [("by", str)])
Rejected = dataclasses.make_dataclass("Rejected", [("by", str)])
ONE, DAY = Decimal("1.10"), dt.date(2026, 2, 3)
raises = unittest.TestCase().assertRaisesRegex


class Price(NamedTuple):
    net: Decimal
    tax: Decimal = Decimal(0)


@dataclasses.dataclass
class Page(Generic[T]):
    items: list[T]


@dataclasses.dataclass
class Prices(Page[Decimal], Generic[T]):
    since: T


class Row(TypedDict, Generic[T]):
    cell: T


@dataclasses.dataclass
class Tree:
    price: Decimal
    children: list["Tree"]


class Html(str):
    def __repr__(self):
        return f"Html({self})"


KEYS = [(str, "12"), (int, -2**63), (bool, True), (float, 0.1), (Decimal, ONE), (dt.date, DAY),
        (uuid.UUID, uuid.UUID(int=7)), (Colour, Colour.RED), (Colour, Colour.BLUE),
        (Literal[1, "a"], 1), (typing.NewType("Id", int), 7), (Html, Html("<b>")),
        (dt.datetime, dt.datetime(2026, 2, 3, 4, 5, 6, 7, dt.UTC)), (dt.time, dt.time(9, 30)),
        (dt.timedelta, dt.timedelta.max)]
TABLE = [*KEYS, (tuple[Decimal, Decimal], (Decimal(100), Decimal(19))), (tuple[()], ()),
         (tuple, (1, "a")), (tuple[int, None], (1, None)), (dict[int, int], {42: 30}),
         (Price, Price(ONE)), (Prices[dt.date], Prices([ONE], DAY)), (Page, Page(["a"])),
         (Tree, Tree(ONE, [Tree(ONE, [])])), (Nested, [[[[ONE]]], ONE]), (Any, {"$ref": [1]}),
         (collections.Counter[int], collections.Counter([1, 1])), (Decimal | str, ONE),
         (collections.OrderedDict[str, Decimal], collections.OrderedDict(b=ONE, a=ONE)),
         (collections.defaultdict[int, Decimal], collections.defaultdict(None, {1: ONE})),
         (dt.date | dt.datetime, DAY), (Approved | Price | None, Price(ONE))]
type Chain[Item] = tuple[Item, Chain[Item] | None]
TABLE.append((Chain[Decimal], (ONE, (ONE, None))))


def generated(chance, depth):
    """A random type with a value."""
    if depth == 0:
        return chance.choice(TABLE)
    (kind, value), (other, second) = (generated(chance, chance.randrange(depth)) for _ in "12")
    key_type, key = chance.choice(KEYS)
    return chance.choice([
        (list[kind], [value, value]), (abc.Iterable[kind], [value]), (tuple[kind, ...], (value,)),
        (tuple[kind, other], (value, second)), (dict[key_type, kind], {key: value}),
        (list[typing.Optional[kind]], [None, value]), (Page[kind], Page([value])),
        (Row[kind], {"cell": value}), (typing.Annotated[kind, "note"], value)])


def check_every_position(cases, client):
    kind, sent = tuple[tuple(each for each, _ in cases)], tuple(value for _, value in cases)
    worker, seen = stepd.Worker(exits=False), {}

    @worker.step("values.echo", retry={"initial_ms": 1})
    def echo(call: stepd.Call, value: kind, untyped, **rest: kind) -> kind:
        seen["argument"], seen["further argument"] = value, rest["more"]
        if call.checkpoint is None:
            raise Suspend(0, {"suspend": sent})
        seen.update(stepd.from_json(dict[str, kind], call.checkpoint))
        if "suspend" in call.checkpoint:
            call.save({"save": sent})
            raise Retry("again")
        return sent

    @echo.compensate
    def undo(call: stepd.Call, value: abc.Sized, untyped: kind, more):
        seen.update(undo=value, own=untyped, more=more, done=stepd.from_json(kind, call.output))

    @worker.workflow("values.inner")
    async def inner(flow, value: kind) -> kind:
        seen["function's argument"] = value
        return sent

    @worker.workflow("values.outer")
    async def outer(flow, value: kind, fails: bool) -> kind:
        seen["job's argument"], seen["result"] = value, await flow.run(echo, sent, sent, more=sent)
        if fails:
            raise stepd.CallRefused("no")
        seen["function's result"] = await flow.workflow(inner, sent)
        seen["event"] = stepd.from_json(kind, (await flow.event("values")).data)
        return sent

    if client:
        with worker:
            worker.wait_connected(60)
            client.send_event("values", sent)
            job = client.run(outer.job(sent, False), timeout=60)
            seen["output"] = stepd.from_json(kind, job.output)
            client.run(outer.job(sent, True), timeout=60)
    else:
        kit = WorkflowKit(worker)
        kit.event("values", sent)
        seen["output"] = kit.run(outer, sent, False).output
        kit.run(outer, sent, True)
    assert len(seen) == 14, list(seen)
    for position, values in seen.items():
        for (annotation, value), found in zip(cases, values, strict=True):
            assert repr(found) == repr(value), f"{position}: {annotation}: {found!r}, not {value!r}"


def passed(value, *, argument=Any, result=Any, read=lambda value: value):
    """The text of what a function gets from a step that is given the value, and returns it."""
    worker = stepd.Worker()

    @worker.step("values.step")
    def step(given: argument) -> result:
        if argument is not Any:
            read(given)
        return value

    @worker.workflow("values.function")
    async def function(flow):
        output = await flow.run(step, value)
        return repr(output if result is Any else read(output))

    return WorkflowKit(worker).run(function).output


@contextlib.contextmanager
def warns(text: str) -> abc.Iterator[None]:
    with unittest.TestCase().assertLogs("stepd") as logs:
        yield
    assert text in str(logs.output), logs.output


def check_refusals():
    for kind in set[int], bytes, tuple[T, T], abc.Iterator[int]:
        with raises(TypeError, "step: parameter given: .* has no JSON form"):
            passed([], argument=kind)
    for kind, value, reason in (
            (tuple[int, int], (1, 2, 3), "expected 2 items"),
            (dict[int, int], {"a": 1}, "the key a: expected integer"),
            (dict[int, int], {"1": 1, "1.0": 2}, "two keys"),
            (dict, {1: 1, "1": 2}, "two keys"), (dict, {(1, 2): 1}, "a tuple as a key")):
        for position in "argument", "result":
            with raises(stepd.WorkflowBug, f"values.step#1 .*{reason}"):
                passed(value, **{position: kind})
    with raises(stepd.WorkflowBug, "values.step#1 .*SupportsFloat.* has no JSON form"):
        passed([ONE], result=list[typing.SupportsFloat])


def check_types_of_results_only():
    @dataclasses.dataclass
    class Counted:
        total: Decimal = dataclasses.field(init=False, default=Decimal(0))

    counted = Counted()
    counted.total = ONE
    for kind, value in ((abc.Hashable, "a"), (bytes | None, None), (abc.Awaitable[Decimal], ONE),
                        (Counted, counted), (list[T], [1]), (typing.TypeGuard[int], True),
                        (pydantic.EmailStr, "a@b.c"), (pydantic.PastDate, DAY)):
        assert passed(value, result=kind) == repr(value), kind


def check_models():
    class Login(pydantic.BaseModel):
        keys: list[pydantic.SecretStr]
        pin: pydantic.SecretBytes

    worker, login = stepd.Worker(), Login(keys=["key"], pin=b"1")

    @worker.step("values.login")
    def step(given: Login) -> Login:
        for name, secret in ("keys", given.keys[0]), ("pin", given.pin):
            with raises(ValueError, f"Login.{name} has no value"):
                secret.get_secret_value()
        assert repr(given) == repr(login) and given == copy.deepcopy(given)
        return Login(keys=given.keys, pin=given.pin)

    @worker.workflow("values.function")
    async def function(flow):
        await flow.run(step, await flow.run(step, login))

    assert WorkflowKit(worker).run(function).succeeded
    assert stepd.from_json(Login, {"keys": [], "pin": "1"}).pin.get_secret_value() == b"1"


def check_round_trips(client):
    yes, no = (pydantic.create_model(name, by=(str, ...)) for name in ("Yes", "No"))

    class Vote(pydantic.BaseModel):
        answer: yes | no | None = None
        note: str = pydantic.Field("", exclude=True)
        count: int = pydantic.Field(0, serialization_alias="Count")

    for position in "argument", "result":
        for value in Approved("Ann"), {"by": "Ann"}:
            assert "Ann" in passed(value, **{position: Approved | Rejected})
        with unittest.TestCase().assertNoLogs("stepd"):
            passed(Vote(answer=yes(by="Ann")), **{position: Vote})
    vote = Vote()
    vote.answer = no(by="Ann")
    seen, days = [], list[dt.datetime] | list[dt.date]
    for kind, value in ((Approved | Rejected, Rejected("Ann")),
                        (dict[int, tuple[Vote]], {1: (vote,)})):
        with unittest.TestCase().assertNoLogs("stepd"):
            assert passed(value, result=kind) == repr(value)
            passed(value, argument=kind, read=seen.append)
        assert repr(seen[-1]) == repr(value)
    assert passed([DAY], result=days) == repr([DAY])
    with warns("date would arrive as datetime"):
        passed([DAY], argument=days)
    vote, seen = Vote(note="private", count=5), []
    for position in {"argument": list[Vote]}, {"result": list[Vote]}:
        with unittest.TestCase().assertNoLogs("stepd"):
            passed([vote, Vote()], **position, read=seen.append)
        first, second = seen[-1]
        assert (first.count, second.note) == (5, "") and "private" not in repr(first)
        for sent in vote, copy.deepcopy(first):
            passed([sent], **position, read=seen.append)
            with raises(ValueError, "Vote.note has no value"):
                print(seen[-1][0].note)
    if client:
        with unittest.TestCase().assertLogs("stepd") as logs:
            client.submit({"steps": [{"id": "a", "step": "values.vote", "args": {"vote": vote}}]})
        text = str(logs.output)
        assert "Vote.note would arrive as its default" in text and "private" not in text, text


def check_models_as_in_version_1_0():
    class User(pydantic.BaseModel):
        password: str = pydantic.Field("", exclude=True)
        cache: dict = pydantic.Field(default_factory=dict, exclude=True)

    class Closed(User, extra="forbid"):
        pass

    class Ranked(pydantic.BaseModel, json_encoders={set: lambda tags: sorted(tags, reverse=True)}):
        tags: set

    worker, user = stepd.Worker(), User(password="private", cache={"a": 1})

    @worker.step("values.step")
    def step(closed: Closed, ranked: Ranked) -> None:
        pass

    @worker.workflow("values.function")
    async def function(flow, given: User) -> User:
        await flow.run(step, Closed(password="private"), Ranked(tags={"a", "b"}))
        return user

    assert function.job(user)["steps"][0]["args"] == {"given": {}}
    assert passed(user, result=User, read=lambda user: user.cache) == "{}"
    run = WorkflowKit(worker).run(function, user)
    assert run.output.password == ""
    assert run.history["workflow"]["arguments"][0]["args"] == {
        "closed": {"__stepd__": {"omitted": ["cache", "password"]}},
        "ranked": {"tags": ["b", "a"], "__stepd__": {"omitted": []}}}


def check_a_wrong_annotation_of_a_compensation():
    worker = stepd.Worker()

    @worker.step("values.charge")
    def charge(cents: str) -> None:
        pass

    @charge.compensate
    def refund(cents: int) -> None:
        pass

    @worker.workflow("values.function")
    async def function(flow):
        await flow.run(charge, "100")
        raise stepd.CallRefused("no")

    with raises(stepd.WorkflowBug, "refund: cents does not fit its annotation"):
        WorkflowKit(worker).run(function)


def main(client):
    chance = random.Random(os.environ.get("STEPD_SEED", "1"))
    cases = TABLE + [generated(chance, 3) for _ in range(60)]
    check_refusals()
    check_models()
    check_models_as_in_version_1_0()
    check_a_wrong_annotation_of_a_compensation()
    check_round_trips(client)
    check_types_of_results_only()
    check_every_position(cases, None)
    if client:
        check_every_position(cases, client)
    assert (stepd.RequestRefused, stepd.CallRefused) == (stepd.Refused, stepd.steps.Refused)


if __name__ == "__main__":
    main(stepd.Client() if "STEPD_SERVER" in os.environ else None)
