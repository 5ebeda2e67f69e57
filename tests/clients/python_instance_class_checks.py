"""Checks classes with the kit, and asserts. python_instances_test.py runs it."""

import asyncio
from collections import defaultdict
from dataclasses import dataclass, field, make_dataclass
from datetime import date
from typing import Any
from unittest.mock import Mock

import pydantic
import stepd
from python_flow_kit_checks import raises, run_checks
from python_instance_shop import Wallet, transfer, worker
from stepd import WorkflowBug, WorkflowChanged, request
from stepd._replay_command import _state_problems
from stepd.testing import WorkflowKit


def kit_with(action, base):
    """Returns a kit and a subclass of `base`, whose request `act` calls `action(self, flow)`."""
    async def act(self, flow):
        return action(self, flow)

    own = stepd.Worker()
    own.include(worker)
    kind = own.instance("test.it")(type(base)("It", (base,), {"act": request(act)}))
    return WorkflowKit(own), kind


def check_a_request_counts_whole_or_not_at_all():
    kit = WorkflowKit(worker)
    kit.set_state("ada", wallet := Wallet(5))

    failed = [*kit.fail_each(Wallet.buy, "ada", 1), kit.run(Wallet.buy, "ada", 1, cents=6)]
    assert [len(run.compensated) for run in failed] == [0, 1, 2], failed
    assert all(run.state(Wallet, "ada") == wallet and not run.sent for run in failed), failed
    assert failed[-1].error.code == "no_funds"

    run = kit.run(Wallet.buy, "ada", id=1)
    assert run.state(Wallet, "ada") == Wallet(4, [run.output], wallet.number), run
    assert [list(each.values()) for each in run.sent] == [
        [{"cents": 1}, "shop.wallet", "till", "top_up"],
        [{}, "shop.wallet", "ada", "close", "86400000ms"]], run.sent
    kit.replay(run.history)
    assert kit.run(Wallet.close, "ada").output.balance == 4
    assert kit.run(Wallet.top_up, "ada", 1).output == 1


def check_a_computed_default_is_the_same_in_each_replay():
    run = WorkflowKit(worker).run(Wallet.buy, "ada", 1, cents=0)
    assert str(run.state(Wallet, "ada").number) in run.operations, run


def check_calls_conserve_the_money():
    kit = WorkflowKit(worker)
    kit.set_state("ada", Wallet(5))

    runs = [*kit.fail_each(transfer, 3), kit.run(transfer, 3), kit.run(transfer, 3)]
    kit.cancel(during="stepd.call#1")
    runs.append(kit.run(transfer, 2))

    assert [[run.state(Wallet, name).balance for name in ("ada", "bob")]
            for run in runs] == [[5, 0]] * 5 + [[2, 3]] * 3
    assert runs[4].compensated[1:] == runs[-1].compensated == ["stepd.call#1"], runs
    assert runs[-2].error.code == "no_funds" and not runs[-2].compensated

    (kit := WorkflowKit(worker)).stub(Wallet.top_up, lambda cents: 0)
    assert kit.run(transfer, 3).state(Wallet, "bob").balance == 3


def check_what_a_method_cannot_do():
    for action, *parts in [
            (lambda _, flow: flow.reply("a", 1), "flow.reply: return the reply"),
            (lambda _, flow: flow.commit(), "cannot use flow.commit"),
            (lambda _, flow: flow.continue_as_new(), "cannot use flow.continue_as_new"),
            (lambda _, flow: flow.call(Wallet.close, "a"), "flow.call: use flow.send"),
            (lambda _, flow: flow.workflow(transfer, 1), "below a method"),
            (lambda _, flow: flow.run(Wallet.close), "is a method"),
            (lambda _, flow: flow.send(Wallet.close, "a", delay=1), "Wallet.close.options(delay="),
            (lambda _, flow: flow.send(Wallet.top_up, "a", "1"), "cents: expected integer"),
            (lambda _, flow: [flow.send("a.b", "c", "d") for _ in range(1001)], "over 1000")]:
        kit, kind = kit_with(lambda *both: action(*both) and None, make_dataclass("Empty", []))
        with raises(WorkflowBug, *parts):
            kit.run(kind.act, "ada")


def check_a_request_that_cannot_be_served_is_refused():
    async def by_name(flow):
        return [error.code for error in await asyncio.gather(
            flow.call("shop.wallet", "ada", "top_up", {"cents": 1.5}),
            flow.workflow("shop.wallet.top_up", cents=1), return_exceptions=True)]

    kit, kind = kit_with(lambda self, _: self.receipts.extend([0] * 200_000),
                         make_dataclass("Large", [("receipts", list, field(default_factory=list))]))
    codes = kit.run(kit._worker.workflow("test.by_name")(by_name)).output
    assert codes == ["bad_arguments", "not_an_instance"], codes
    assert kit.run(kind.act, "ada").error.code == "state_too_large"


def check_no_lossy_state_is_stored():
    @dataclass
    class Loose:
        count: int = 0
        notes: dict[str, Any] = field(default_factory=dict)

    for name, value, problem in [("count", 0.5, "count: expected integer"),
                                 ("cuont", 1, "/cuont is no field"),
                                 ("notes", {"a": date.min}, "/notes/a would change from date"),
                                 ("notes", {1: 2}, "/notes would have other keys"),
                                 ("notes", defaultdict(int), "lose the factory")]:
        kit, kind = kit_with(lambda self, _: setattr(self, name, value), Loose)
        with raises(WorkflowBug, problem):
            kit.run(kind.act, "ada")
    with raises(TypeError, "count: missing", "needs a default"):
        kit_with(None, make_dataclass("Strict", [("count", int)]))
    with raises(TypeError, "all instances would share It.items"):
        kit_with(None, make_dataclass("Cart", [], namespace={"FEES": {}, "items": []}))


def check_no_change_is_dropped():
    class Private(pydantic.BaseModel):
        count: int = 0
        _seen: int = 0

        async def _raise(self):
            self.count += 1

    for action, problem in [
            (lambda self, _: setattr(self, "_seen", 1), "/_seen is private"),
            (lambda self, flow: flow.clear_state() or setattr(self, "count", 7), "clear_state"),
            (lambda self, _: self._raise() and None, "Private._raise is called, but never runs"),
            (lambda self, flow: self.act(flow) and None, "act is called, but never runs")]:
        kit, kind = kit_with(action, Private)
        with raises(WorkflowBug, problem):
            kit.run(kind.act, "ada")


def check_a_faulty_migrate_saves_nothing():
    for migrate, *parts in [
            (lambda state: {"funds": state.pop("balance", 0)}, "/funds would have another value"),
            (lambda state: {"funds": state.pop("balance")}, "migrate has failed", "KeyError"),
            (lambda state: None, "migrate has returned NoneType")]:
        kit, kind = kit_with(lambda *_: None, make_dataclass(
            "Renamed", [("funds", int, 0)], namespace={"migrate": staticmethod(migrate)}))
        kit.set_state("ada", {"balance": 99}, of=kind)
        with raises(WorkflowBug, "It.migrate", *parts):
            kit.run(kind.act, "ada")
        daemon = Mock(**{"request.return_value": {
            "sagas": [{"correlation": "ada", "saved": {"balance": 99}}], "next": None}})
        assert parts[0] in next(_state_problems(daemon, {"act": kind.act._step}))


def check_a_changed_model_parks_until_it_migrates():
    class Limit(pydantic.BaseModel):
        daily: int = 7
        days: set[str] = {"mon", "tue", "wed"}

    class Card(pydantic.BaseModel):
        limit: Limit = Limit()

    class Migrated(Card):
        @staticmethod
        def migrate(state):
            return {"limit": {"daily": state["limit"]["day"]}} if "day" in state["limit"] else state

    for base, stored, outcome in [(Card, {}, 7), (Card, {"day": 1}, "/limit/day: unknown"),
                                  (Card, {"daily": "x"}, "daily"), (Migrated, {"day": 1}, 1)]:
        kit, kind = kit_with(lambda self, _: self.limit.daily, base)
        kit.set_state("ada", {"limit": stored}, of=kind)
        if isinstance(outcome, int):
            assert kit.run(kind.act, "ada").output == outcome
        else:
            with raises(WorkflowChanged, outcome, "It.migrate", "stepctl instance set"):
                kit.run(kind.act, "ada")


if __name__ == "__main__":
    run_checks(globals())
