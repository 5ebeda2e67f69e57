#!/usr/bin/env python3
"""Idempotency keys and ids of the work that stepd creates itself, over restores and retention."""

import json
import shutil
import sys
import time

from case import (
    case, main, require, require_sqlite, step, submit, wait_for, wait_for_state, wait_for_step,
)
from notes_plugin import CONFIG, all_notes, dead_letters, instance, noted, publish, start
from stores import back_up, count_in_store, edit_store, on_postgres, remove_store, restore


def go_back(daemon):
    daemon.stop()
    restore(daemon, daemon.place / "backup")
    daemon.start()


def keys(daemon, what, count):
    return [note["key"] for note in noted(daemon, what, count)]


@case("A11: children and consumers have the same keys after a restore", (), CONFIG)
def _(daemon):
    start(daemon)
    parent = submit(daemon, ("notes.act", {"what": "parent"}))
    wait_for_state(daemon, parent, "waiting")
    back_up(daemon)
    daemon.stepctl("event", "send", "go")
    before = set(keys(daemon, "child", 2) + keys(daemon, "consumer", 1))

    go_back(daemon)
    daemon.stepctl("event", "send", "go")

    after = set(keys(daemon, "child", 4)[2:] + keys(daemon, "consumer", 2)[1:])
    require(len(before) == 3 and after == before, (before, after))
    wait_for_state(daemon, parent, "succeeded")
    daemon.stepctl("job", "rerun", "--again", parent)
    daemon.stepctl("event", "send", "go")
    require(not before & set(keys(daemon, "child", 6)[4:]), "a rerun's children have the old keys")


@case("A11: a saga's deliveries and time-outs are keyed by their messages", (), CONFIG)
def _(daemon):
    start(daemon)
    publish(daemon, "notes.start")
    instance(daemon, 1)
    back_up(daemon)
    publish(daemon, "notes.say", "set", id="ada")
    noted(daemon, "due")

    go_back(daemon)
    for count, message in ((2, "bob"), (3, "ada")):
        publish(daemon, "notes.say", "set", id=message)
        noted(daemon, "due", count)

    for what in ("set", "due"):
        ada, bob, ada_again = keys(daemon, what, 3)
        require(ada == ada_again != bob, (what, ada, bob, ada_again))


@case("A11: another tenant and another store make other keys from the same message id", (), CONFIG)
def _(daemon):
    start(daemon)
    for tenant in ("default", "acme"):
        daemon.stepctl("--tenant", tenant, "message", "publish", "notes.work", '{"what": "pay"}',
                       "--id", "order-42")
    noted(daemon, "pay", 2)
    daemon.stop()
    remove_store(daemon)
    daemon.start()

    publish(daemon, "notes.work", "pay", id="order-42")

    require(len(set(keys(daemon, "pay", 3))) == 3, all_notes(daemon))


@case("A11: a replay keeps its key and each failure publishes a fault", (), CONFIG)
def _(daemon):
    start(daemon)
    publish(daemon, "notes.start")
    for kind in ("notes.work", "notes.say"):
        (daemon.place / "notes").write_text("")
        publish(daemon, kind, "refuse")
        for count in (1, 2, 3):
            wait_for(f"{count} faults", lambda kind=kind, count=count: count == len(
                daemon.get(f"/v1/messages?type=fault:{kind}")["messages"]))
            letter, = dead_letters(daemon, 1)
            if count == 2 and kind == "notes.work":
                daemon.stepctl("job", "delete", letter["job"], "--yes")  # as retention would
            daemon.stepctl("message", "replay" if count < 3 else "discard", letter["number"])

        require(len(set(keys(daemon, "refuse", 3))) == 1, all_notes(daemon))


@case("A11: a replay of a workflow that was compensated has new keys", ("demo",), CONFIG)
def _(daemon):
    shutil.copy(daemon.build / "tests/abi/today_c.so", daemon.place / "plugins")
    start(daemon)
    workflow = {"name": "pay", "steps": [step("keep", "today_c.keep", {"word": "x"}),
                                         step("act", "notes.act", {"what": "refuse"})]}
    daemon.stepctl("subscription", "add", "shop.pay", "--workflow", "-", given=json.dumps(workflow))
    publish(daemon, "shop.pay")

    letter, = dead_letters(daemon, 1)
    daemon.stepctl("job", "delete", letter["job"], "--yes")
    daemon.stepctl("message", "replay", letter["number"])
    noted(daemon, "refuse", 2)
    daemon.stepctl("message", "replay", dead_letters(daemon, 1)[0]["number"])

    require(len(set(keys(daemon, "refuse", 3))) == 3, all_notes(daemon))


@case("A11: only the first rerun of a failed consumer keeps its key", (), CONFIG)
def _(daemon):
    start(daemon)
    publish(daemon, "notes.work", "refuse")
    job = dead_letters(daemon, 1)[0]["job"]

    for count, flags in ((2, ()), (3, ("--again",))):
        daemon.stepctl("job", "rerun", job, *flags)
        noted(daemon, "refuse", count)

    first, replay, later = keys(daemon, "refuse", 3)
    require(first == replay != later, all_notes(daemon))


@case("A11: a delivery that was stored before schema 13 keeps its numbered key", (), CONFIG)
def _(daemon):
    require_sqlite("an old SQLite schema")
    start(daemon)
    publish(daemon, "notes.start")
    job = instance(daemon, 1)["job"]
    daemon.stepctl("job", "pause", job)
    publish(daemon, "notes.say", "old", id="old")
    number = daemon.get("/v1/messages/old")["letters"][0]["number"]
    daemon.stop()
    edit_store(daemon, "UPDATE message SET keyed_by_id = 0")  # as the migration leaves it
    daemon.start()

    daemon.stepctl("job", "resume", job)

    key, = keys(daemon, "old", 1)
    require(key.startswith(job + "~") and key.endswith(f"/handle/execute/{number}"), key)


SHORT = CONFIG + '[retention]\nevents = "1s"\nmessages = "1s"\nkeys = "1s"\nsucceeded = "1s"\n'


@case("E11 M2: a step that waits longer than the retention sends and publishes once", ("wait",),
      SHORT)
def _(daemon):
    start(daemon)
    sender = submit(daemon, ("notes.act", {"what": "sender"}))
    noted(daemon, "named")
    sent = time.monotonic()
    wait_for("the retention has passed", lambda: time.monotonic() > sent + 1.5)
    publish(daemon, "shop.later", id="later")
    daemon.stop()
    edit_store(daemon, "UPDATE message SET at = at - 5000000")
    daemon.start()
    wait_for("retention removes a later message",
             lambda: daemon.ask("GET", "/v1/messages/later")[0] == 404, 120)
    waiter = submit(daemon, ("wait.event", {"key": "approved"}))
    wait_for_state(daemon, waiter, "waiting")

    daemon.stepctl("job", "retry", sender)
    noted(daemon, "sender", 2)
    wait_for_state(daemon, sender, "waiting")

    require(daemon.get(f"/v1/jobs/{waiter}")["steps"][0]["state"] == "suspended", "a second event")
    empty = "body = ''" if on_postgres() else "body IS NULL"
    require(count_in_store(daemon, "message") == count_in_store(daemon, f"message WHERE {empty}")
            == 1, "it was published again")


def let_ids_expire(daemon, *ids):
    daemon.stop()
    edit_store(daemon, f"UPDATE message SET at = at - {100 * 86400 * 10**6}")
    daemon.start()
    wait_for("the ids have expired",
             lambda: all(daemon.ask("GET", f"/v1/messages/{each}")[0] == 404 for each in ids))


@case("A11: a message that reuses an expired id has new keys that survive a restore", (), CONFIG)
def _(daemon):
    def deliver(count, handled):
        publish(daemon, "notes.say", "set", id="ada")
        publish(daemon, "notes.work", "refuse", id="bob")
        letter, = dead_letters(daemon, 1)
        daemon.stepctl("job", "delete", letter["job"], "--yes")
        daemon.stepctl("message", "replay", letter["number"])
        noted(daemon, "refuse", 2 * count)
        daemon.stepctl("message", "discard", dead_letters(daemon, 1)[0]["number"])
        instance(daemon, handled)

    start(daemon)
    publish(daemon, "notes.start")
    deliver(1, 3)
    let_ids_expire(daemon, "ada", "bob")
    back_up(daemon)
    deliver(2, 5)
    go_back(daemon)
    deliver(3, 5)
    let_ids_expire(daemon, "ada", "bob")
    deliver(4, 7)

    refused = keys(daemon, "refuse", 8)
    require(refused[::2] == refused[1::2], refused)
    for first, second, again, third in keys(daemon, "set", 4), keys(daemon, "due", 4), refused[::2]:
        require(second == again and len({first, second, third}) == 3, all_notes(daemon))
    require(count_in_store(daemon, "expired_id") == 2, "a generated id is counted")


@case("D5: events and dead letters that expire unused are counted and logged", ("wait",),
      '[retention]\nevents = "1s"\ndead_letters = "1s"\n')
def _(daemon):
    daemon.start()
    job = submit(daemon, ("wait.event", {"key": "used"}))
    wait_for_step(daemon, job, "it", "suspended")
    daemon.stepctl("event", "send", "used", "--job", job)
    wait_for_state(daemon, job, "succeeded")

    for _ in range(2):
        daemon.stepctl("event", "send", "unused")
    publish(daemon, "shop.paid", to="shop.nobody")

    counts = {"stepd_events_expired_total 2", "stepd_dead_letters_expired_total 1"}
    wait_for("they have expired", lambda: count_in_store(daemon, "event") == 0, interval=0.3)
    wait_for("they are counted",
             lambda: counts <= set(daemon.ask("GET", "/metrics")[1].splitlines()), interval=0.3)
    wait_for("it is logged", lambda: "unused records expired" in daemon.log.read_text())


@case("M2: a step's message under a used id is a dead letter that can be replayed", ("message",),
      CONFIG)
def _(daemon):
    start(daemon)
    for what in ("ordered", "ordered", "cancelled"):
        submit(daemon, ("message.publish", {"type": "notes.work", "id": "order-42",
                                            "body": {"what": what}}), "--wait")

    letter, = dead_letters(daemon, 1)

    require(letter["reason"] == "id_taken" and "order-42" in letter["error"]["message"], letter)
    require(daemon.get("/v1/status")["dead_letters"] == 1, "it is not counted")
    daemon.stepctl("message", "replay", letter["number"])
    require(keys(daemon, "ordered", 1) != keys(daemon, "cancelled", 1), all_notes(daemon))
    require(len(all_notes(daemon)) == 2, all_notes(daemon))
    require(daemon.get("/v1/status")["dead_letters"] == 0, "it is still counted")


if __name__ == "__main__":
    sys.exit(main())
