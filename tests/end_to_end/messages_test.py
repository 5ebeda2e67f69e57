#!/usr/bin/env python3
"""Messages that go to an HTTP address, and those that nobody can take."""

import hashlib
import hmac
import json
import sys

from case import case, main, require, require_in, step, wait_for, wait_for_state
from recorder import Recorder

SECRET = "a long random text"
SIGNS = f'[plugin.http.secrets]\npartner = "{SECRET}"\n'


def subscribed_partner(daemon, status):
    partner = Recorder()
    partner.status = status
    daemon.start()
    daemon.stepctl("subscription", "add", "shop.ordered", "--post", f"{partner.url}/orders",
                   "--sign", "partner", "--name", "partner")
    return partner


def publish_order(daemon):
    """Answers the job that posts it."""
    daemon.stepctl("message", "publish", "shop.ordered", '{"cents":1200}', "--id", "order-1")
    return daemon.get("/v1/messages/order-1")["letters"][0]["job"]


def dead_letter(daemon):
    letter, = wait_for("a dead letter", lambda: daemon.get("/v1/dead-letters")["letters"])
    return str(letter["number"])


@case("M17: an address that is down gets its message signed once it is back and after a kill",
      ("http",), SIGNS)
def _(daemon):
    partner = subscribed_partner(daemon, 503)
    job = publish_order(daemon)
    wait_for("it says why it waits", lambda: "503" in daemon.stepctl("job", "why", job).stdout)
    daemon.kill()
    partner.status = 200

    daemon.start()

    wait_for_state(daemon, job, "succeeded")
    path, fields, body = partner.taken[-1]
    require((path, fields["Idempotency-Key"]) == ("/orders", "order-1"), (path, dict(fields)))
    require(json.loads(body) == {"id": "order-1", "type": "shop.ordered", "correlation": "order-1",
                                 "body": {"cents": 1200}}, body)
    signature = hmac.new(SECRET.encode(), body.encode(), hashlib.sha256).hexdigest()
    require(fields["X-Stepd-Signature"] == f"sha256={signature}", dict(fields))


@case("M16: what an address refuses is dead with the reason until it is replayed", ("http",), SIGNS)
def _(daemon):
    partner = subscribed_partner(daemon, 410)
    publish_order(daemon)
    letter = dead_letter(daemon)
    require_in(["partner", "410"], daemon.stepctl("message", "dead").stdout)
    partner.status = 200

    daemon.stepctl("message", "replay", letter)

    (_, fields, _), = wait_for("it is posted again", lambda: partner.taken)
    require(fields["Idempotency-Key"] == "order-1", dict(fields))
    require(daemon.get("/v1/status")["dead_letters"] == 0, "it is still dead")


@case("M16: what an address refuses twice is no longer dead when its first job is rerun",
      ("http",), SIGNS)
def _(daemon):
    partner = subscribed_partner(daemon, 410)
    publish_order(daemon)
    dead_letter(daemon)
    first = daemon.get("/v1/dead-letters")["letters"][0]["job"]
    daemon.stepctl("job", "rerun", first, "--wait", check=False)
    second = daemon.get("/v1/dead-letters")["letters"][0]["job"]
    require(second != first, "the rerun has not taken the delivery over")
    partner.status = 200

    daemon.stepctl("job", "rerun", first, "--again", "--wait")

    require(daemon.get("/v1/dead-letters")["letters"] == [], "a replay would post it again")
    require(daemon.get("/v1/status")["dead_letters"] == 0, "it still counts as dead")


def check_rerun_after_compensation(daemon, discards):
    def apply(*between):
        steps = [step("post", "http.request", {"method": "POST", "url": partner.url}), *between,
                 step("refuse", "demo.refuse")]
        daemon.stepctl("apply", "-", given=json.dumps(
            {"kind": "workflow", "name": "order", "steps": steps}))

    partner = Recorder()
    partner.status = 200
    daemon.start()
    apply()
    daemon.stepctl("apply", "-", given=json.dumps(
        {"kind": "subscription", "name": "orders", "type": "shop.ordered",
         "job": {"workflow": "order"}}))
    first = publish_order(daemon)
    letter = dead_letter(daemon)
    apply(step("reserve", "demo.undoable", {"note": "stock"}))
    daemon.stepctl("message", "replay", letter, "--latest")
    wait_for("it is compensated", lambda: daemon.get("/v1/jobs?state=compensated")["jobs"])
    if discards:
        daemon.stepctl("message", "discard", dead_letter(daemon))
        require(daemon.get("/v1/status")["dead_letters"] == 0, "it still counts as dead")

    daemon.stepctl("job", "rerun", first, "--wait", check=False)

    original, replayed, rerun = (fields["Idempotency-Key"] for _, fields, _ in partner.taken)
    require(original == replayed != rerun, [original, replayed, rerun])


@case("A11 M16: the first job's rerun gets new keys after a later job has compensated",
      ("http", "demo"))
def _(daemon):
    check_rerun_after_compensation(daemon, discards=False)


@case("A11: keys that a later job has spent stay spent after the letter is discarded",
      ("http", "demo"))
def _(daemon):
    check_rerun_after_compensation(daemon, discards=True)


@case("M16: a letter whose subscriber is gone stays dead and its replay says what to do")
def _(daemon):
    daemon.start()
    daemon.stepctl("message", "publish", "shop.ordered", '{"name":"Ada"}', "--to", "demo.greet")
    letter = dead_letter(daemon)
    require(daemon.stepctl("-q", "message", "dead").stdout.split() == [letter], "it is not listed")

    refused = daemon.stepctl("message", "replay", letter, check=False)

    require(refused.returncode == 1, refused)
    require_in(["demo.greet does not subscribe to shop.ordered", "make the subscription"],
               refused.stderr)
    daemon.stepctl("subscription", "add", "shop.ordered", "--step", "demo.greet")
    job = daemon.stepctl("-q", "message", "replay", dead_letter(daemon)).stdout
    wait_for(f"{job} greets", lambda: daemon.get("/v1/status")["jobs"].get("succeeded") == 1)


@case("a message that does not fit what its subscriber declares is refused and not recorded")
def _(daemon):
    daemon.start()

    refused = daemon.stepctl("message", "publish", "demo.tick", '{"by":"one"}', check=False)

    require(refused.returncode == 1, refused)
    require_in(["/body/by", "whole number", "demo.counter"], refused.stderr)
    require(daemon.get("/v1/messages")["messages"] == [], "it is recorded")


if __name__ == "__main__":
    sys.exit(main())
