#!/usr/bin/env python3
"""The sagas of plugins/orders in the daemon: consumers and a workflow do their work, and answer."""

import json
import sys
from pathlib import Path

from case import case, main, require, require_in, step, submit, wait_for

TRANSFER = Path(__file__).resolve().parents[2] / "plugins/orders/transfer.json"
BANK = '[plugin.bank]\nfolder = "PLACE/ledgers"\n'


def told(daemon, *words):
    return json.loads(daemon.stepctl(*words, "--output", "json").stdout)


def start(daemon):
    """Until the plugin's sagas hear their messages."""
    daemon.start()
    wait_for("somebody hears orders.place", lambda: "orders.place" in {
        one["type"] for one in daemon.get("/v1/subscriptions")["subscriptions"]})


def publish(daemon, kind, correlation, body):
    daemon.stepctl("message", "publish", kind, json.dumps(body), "--correlation", correlation)


def body_of(daemon, kind, correlation):
    """What the message of this type says, once there is one."""
    def published():
        return daemon.get(f"/v1/messages?type={kind}&correlation={correlation}")["messages"]

    message = wait_for(f"{kind} is published for {correlation}", published)[0]
    return told(daemon, "message", "show", message["id"])["body"]


@case("M6: an order is paid and packed by the consumers that its saga calls on",
      plugins=("orders",))
def _(daemon):
    start(daemon)
    publish(daemon, "orders.place", "order-1", {"article": "cup", "cents": 1200})
    completed = body_of(daemon, "orders.completed", "order-1")
    require(completed == {"parcel": "a parcel with a cup"}, completed)
    listed = told(daemon, "message", "list", "--type", "orders.place", "--correlation", "order-1")
    require(len(listed["messages"]) == 1, listed)
    require_in("stepctl instance list", daemon.stepctl("step", "show", "orders.order").stdout)


@case("M13: an order whose payment is given up is cancelled with the reason", plugins=("orders",))
def _(daemon):
    start(daemon)
    publish(daemon, "orders.place", "order-2", {"article": "cup", "cents": 0})
    cancelled = body_of(daemon, "orders.cancelled", "order-2")
    require(cancelled == {"reason": "there is nothing to pay"}, cancelled)
    # Money that was taken for what cannot be packed is given back.
    publish(daemon, "orders.place", "order-3", {"article": "", "cents": 5})
    body_of(daemon, "orders.give_back", "order-3")
    cancelled = body_of(daemon, "orders.cancelled", "order-3")
    require(cancelled == {"reason": "there is nothing to pack"}, cancelled)


@case("M13: a saga waits for a workflow and hears of its answer or of its fault",
      plugins=("orders", "message", "bank"), config=BANK)
def _(daemon):
    start(daemon)
    submit(daemon, {"name": "accounts", "steps": [
        step("a", "bank.open", {"account": "A-1", "cents": 1000}),
        step("b", "bank.open", {"account": "B-1", "cents": 0})]}, "--wait")
    daemon.stepctl("subscription", "add", "orders.transfer", "--workflow", TRANSFER)

    publish(daemon, "orders.pay_supplier", "invoice-1", {"from": "A-1", "to": "B-1", "cents": 500})
    paid = body_of(daemon, "orders.supplier_paid", "invoice-1")
    require(paid["to"] == "B-1" and paid["receipt"], paid)

    publish(daemon, "orders.pay_supplier", "invoice-2", {"from": "A-1", "to": "B-9", "cents": 500})
    unpaid = body_of(daemon, "orders.supplier_not_paid", "invoice-2")
    require(unpaid["to"] == "B-9", unpaid)
    require_in("B-9", unpaid["reason"])


if __name__ == "__main__":
    sys.exit(main())
