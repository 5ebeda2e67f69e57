#!/usr/bin/env python3
"""Sagas and subscribers where features meet: versions, pauses, clocks, headers and dead ends."""

import json
import sqlite3
import sys

from case import (
    case, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
)
from notes_plugin import CONFIG, all_notes, dead_letters, instance, noted, publish, replace, start
from stores import edit_store


def begin(daemon):
    start(daemon)
    publish(daemon, "notes.start")
    return instance(daemon, 1)["job"]


def needing_attention(daemon):
    return daemon.stepctl("-q", "job", "list", "--attention").stdout.split()


def subscribe(daemon, kind, args):
    workflow = {"name": "stored", "steps": [step("a", "notes.act", args)]}
    daemon.stepctl("subscription", "add", kind, "--workflow", "-", given=json.dumps(workflow))


@case("M20: an instance has the version that saved its state", (), CONFIG)
def _(daemon):
    begin(daemon)
    replace(daemon, 2)
    for handled in (2, 3):
        publish(daemon, "notes.say", "hello")
        instance(daemon, handled)
    daemon.kill()
    daemon.start()

    replace(daemon, 1)
    publish(daemon, "notes.say", "hello")

    calls = [(note["build"], note["version"]) for note in noted(daemon, "hello", 3)]
    require(calls == [(2, 1), (2, 2), (2, 2)], calls)


@case("M20: the arguments of a stored workflow are migrated", (), CONFIG)
def _(daemon):
    start(daemon)
    subscribe(daemon, "shop.ordered", {"what": "old"})
    replace(daemon, 2)

    publish(daemon, "shop.ordered")

    require(noted(daemon, "migrated")[0]["build"] == 2, all_notes(daemon))


@case("M20: a stored workflow that no build takes over needs attention", (), CONFIG)
def _(daemon):
    start(daemon)
    replace(daemon, 2)
    subscribe(daemon, "shop.ordered", {"what": "old"})
    daemon.stop()
    for copy in daemon.state.rglob("*.so"):
        copy.unlink()
    replace_stopped = daemon.place / "plugins/notes.so"
    replace_stopped.write_bytes(replace_stopped.read_bytes().replace(b"9.55.2", b"9.55.3"))
    daemon.start()

    publish(daemon, "shop.ordered")

    job, = wait_for("attention", lambda: needing_attention(daemon))
    require(shown(daemon, job)["attention"], "the job does not show it")
    require_in("notes.act@2", daemon.stepctl("job", "why", job).stdout)
    replace(daemon, 2)
    wait_for_state(daemon, job, "succeeded")
    require(needing_attention(daemon) == [], "it is still listed")


@case("M17: an instance on an earlier build still gets the message that it waits for", (), CONFIG)
def _(daemon):
    job = begin(daemon)
    replace(daemon, 3)
    daemon.kill()
    daemon.start()

    require(publish(daemon, "notes.approve", correlation="nobody")["letters"] == 0, "a letter")
    publish(daemon, "notes.approve")

    wait_for_state(daemon, job, "succeeded")


@case("M8 M15: a paused instance takes no message", ("wait",), CONFIG)
def _(daemon):
    job = begin(daemon)
    publish(daemon, "notes.start", correlation="b")
    other = instance(daemon, 1, "b")["job"]
    daemon.stepctl("job", "pause", other)
    publish(daemon, "notes.say", "never", correlation="b")
    daemon.ask("POST", f"/v1/jobs/{other}:cancel", "{}")
    require(dead_letters(daemon, 1)[0]["reason"] == "ended", "it was given up")

    publish(daemon, "notes.say", "set")
    instance(daemon, 2)
    daemon.ask("POST", f"/v1/jobs/{job}:pause", "{}")
    submit(daemon, ("wait.sleep", {"time": "1500ms"}), "--wait")
    publish(daemon, "notes.say", "waited")
    daemon.stepctl("job", "resume", job)

    noted(daemon, "waited")
    require([note["what"] for note in all_notes(daemon)][-2:] == ["due", "waited"], "out of order")


@case("T1: work that was due goes on after a restart with the clock behind", (), CONFIG)
def _(daemon):
    job = begin(daemon)
    daemon.stepctl("job", "pause", job)
    for _ in range(3):
        publish(daemon, "notes.say", "waited")
    running = submit(daemon, ("notes.act", {"what": "block"}))
    noted(daemon, "block")
    daemon.stop()
    hour = 3600 * 10**6
    edit_store(daemon, f"UPDATE journal SET at = at + {hour}; UPDATE job SET due = due + {hour}")
    daemon.start()

    daemon.stepctl("job", "resume", job)

    instance(daemon, 4)
    wait_for_state(daemon, running, "succeeded")


@case("M12: a state that could not be read again is not saved", (), CONFIG)
def _(daemon):
    begin(daemon)

    publish(daemon, "notes.say", "cut")
    publish(daemon, "notes.say", "later")

    require(instance(daemon, 2)["saved"]["text"] == "", "the text was saved")
    require_in("not valid UTF-8", dead_letters(daemon, 1)[0]["error"]["message"])


def replace_state(daemon, text):
    edit_store(daemon, f"UPDATE step_blob SET checksum = NULL, bytes = CAST('{text}' AS BLOB)",
               postgres=f"UPDATE step_blob SET checksum = NULL, bytes = '{text}'")


@case("M12: a saga whose state cannot be read parks and loses no message", (), CONFIG)
def _(daemon):
    job = begin(daemon)
    daemon.stop()
    replace_state(daemon, '{"handled": "one"}')
    daemon.start()

    for _ in range(2):
        publish(daemon, "notes.say", "later")

    wait_for_state(daemon, job, "parked")
    require(needing_attention(daemon) == [job], "it needs no attention")
    require_in(["state_unreadable", "/handled"], daemon.stepctl("job", "why", job).stdout)
    daemon.stop()
    replace_state(daemon, '{"handled": 1}')
    daemon.start()
    daemon.stepctl("job", "retry", job)
    instance(daemon, 3)


@case("M18: a chain at its limit parks, and a retry lets it go on", (), CONFIG)
def _(daemon):
    job = begin(daemon)

    publish(daemon, "notes.say", "chain")

    wait_for("attention", lambda: daemon.get("/v1/status")["attention"], 200, interval=0.25)
    require(needing_attention(daemon) == [job], "it is not listed")
    require_in(["chain_limit", "retry"], daemon.stepctl("job", "why", job).stdout)
    wait_for("the warning", lambda: 'tenant="default"' in daemon.log.read_text()
             or "tenant=default" in daemon.log.read_text())
    daemon.stepctl("job", "retry", job)
    instance(daemon, 1010)
    require(daemon.get("/v1/dead-letters")["letters"] == [], "a message was given up")


@case("M19: consumers, workflows and sagas read the headers of a message", (), CONFIG)
def _(daemon):
    begin(daemon)
    headers = {"ce-type": "order.paid", "count": 9007199254740993}
    subscribe(daemon, "notes.work", {"what": {"$ref": "/args/headers/ce-type"}})

    daemon.stepctl("message", "publish", "notes.work", '{"what": "forward"}', "--id", "m",
                   "--to", "notes.worker", "--headers", json.dumps(headers))
    publish(daemon, "notes.work", "x", headers=headers, to="stored")
    publish(daemon, "notes.say", "early", headers=headers, correlation="b")
    daemon.kill()
    daemon.start()
    publish(daemon, "notes.start", correlation="b")

    for what in ("forward", "order.paid", "early"):
        require(noted(daemon, what)[0]["headers"] == headers, all_notes(daemon))
    require(noted(daemon, "forwarded")[0]["headers"] == {"hop": 2}, all_notes(daemon))
    require_in("9007199254740993", daemon.stepctl("message", "show", "m").stdout)
    for bad in ([], {"large": "x" * 70000}):
        status, text = daemon.ask("POST", "/v1/messages",
                                  json.dumps({"type": "notes.work", "headers": bad}))
        require(status in (413, 422) and "headers" in text, text)


@case("A10: the last checkpoint counts and an error keeps its code without its details", (), CONFIG)
def _(daemon):
    start(daemon)

    saved = submit(daemon, ("notes.act", {"what": "checkpoints"}))
    refused = submit(daemon, ("notes.act", {"what": "bad details"}))

    require(wait_for_state(daemon, saved, "succeeded")["output"] == "last", "the first one counts")
    require_in("no: as asked", wait_for_state(daemon, refused, "failed")["reason"])


SHOP = CONFIG + '[database.shop]\ndriver = "sqlite"\nfile = "shop.db"\noutbox = true\n'


@case("P16: a committed job that fails needs attention until it is rerun", ("sqlite",), SHOP)
def _(daemon):
    sqlite3.connect(daemon.place / "shop.db").execute("CREATE TABLE orders (number)")
    start(daemon)
    shop = sqlite3.connect(daemon.place / "shop.db", isolation_level=None, timeout=30)
    shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
    failing = {"steps": [step("a", "notes.act", {"what": "refuse"})]}
    wait_for_state(daemon, submit(daemon, failing), "failed")
    job = submit(daemon, failing | {"transaction": {"database": "shop", "check_after": "1h"}})

    daemon.ask("POST", f"/v1/jobs/{job}:submit", '{"verified": true}')
    shop.execute("INSERT INTO stepd_outbox (id, kind, content) VALUES ('row', 'job', ?)",
                 [json.dumps(failing)])

    wait_for("both need attention", lambda: daemon.get("/v1/status")["attention"] == 2)
    require(job in needing_attention(daemon) and shown(daemon, job)["attention"], "not listed")
    require_in("was committed", daemon.stepctl("job", "why", job).stdout)
    wait_for("the warning", lambda: "reason=failed_after_commit" in daemon.log.read_text())
    for failed in needing_attention(daemon):
        for _ in range(2):  # the repeated request loads the job once more
            again = daemon.stepctl("-q", "job", "rerun", failed, "--request-id", "r").stdout.strip()
            wait_for_state(daemon, again, "failed")
        listed = needing_attention(daemon)
        require(again in listed and failed not in listed, listed)
        require(not shown(daemon, failed)["attention"], "it still shows the flag")


@case("P16: a committed job that ends with an expected error needs no attention", ("sqlite",), SHOP)
def _(daemon):
    def ended(expected, *steps):
        job = submit(daemon, {"steps": steps, "expected_errors": expected,
                              "transaction": {"database": "shop", "check_after": "1h"}})
        daemon.ask("POST", f"/v1/jobs/{job}:submit", '{"verified": true}')
        return wait_for_state(daemon, job, "failed", "compensated")["id"]

    sqlite3.connect(daemon.place / "shop.db").execute("CREATE TABLE orders (number)")
    start(daemon)
    refuses, fails = step("b", "notes.act", {"what": "refuse"}), {"id": "b", "fail": {"code": "no"}}
    acts = {"step": "notes.act", "args": {"what": "succeed"}}
    other = ended(["declined"], refuses)
    ended(["no"], {"id": "a", **acts, "compensate": acts}, refuses)
    ended(["no"], {"id": "all", "for_each": [1], "steps": [refuses]})
    ended(["no"], fails)

    require(list(needing_attention(daemon)) == [other], needing_attention(daemon))


@case("J18: a transaction's job is resumed with its corrected workflow", ("sqlite",), SHOP)
def _(daemon):
    def define(*deeds):
        steps = [step(name, "notes.act", {"what": what}) for name, what in zip("ab", deeds)]
        daemon.stepctl("apply", "-", given=json.dumps(
            {"kind": "workflow", "name": "order", "steps": steps}))

    sqlite3.connect(daemon.place / "shop.db").execute("CREATE TABLE orders (number)")
    start(daemon)
    define("refuse")
    job = submit(daemon, {"workflow": "order",
                          "transaction": {"database": "shop", "check_after": "1h"}})
    daemon.ask("POST", f"/v1/jobs/{job}:submit", '{"verified": true}')
    wait_for_state(daemon, job, "failed")
    resume = ("-q", "job", "rerun", job, "--failed", "--latest")

    define("succeed", "succeed")
    require_in("not their number", daemon.stepctl(*resume, check=False).stderr)
    define("succeed")
    wait_for_state(daemon, daemon.stepctl(*resume).stdout.strip(), "succeeded")


if __name__ == "__main__":
    sys.exit(main())
