"""A source's route makes a type, an id and a correlation id of each message, or an event."""

import json
import sys

from broker_servers import Redis
from case import (case, main, require, require_in, run_stepd, step, submit, wait_for,
                  wait_for_state, wait_for_step)


def configure(daemon, route):
    (daemon.place / "stepd.toml").write_text(
        f'[broker.b]\nurl = "redis://localhost?socket={daemon.place}/redis/socket"\n'
        f'driver = "redis"\nclient = "stepd"\n[broker.b.receive]\n{route}\n')


def add(redis, stream, *bodies, fields=""):
    redis.ask(given="".join(f"XADD {stream} * {fields} body '{json.dumps(body)}'\n"
                            for body in bodies))


def subscribe(daemon, message_type):
    daemon.stepctl("subscription", "add", message_type, "--workflow", "-", given=json.dumps(
        {"name": "handle", "steps": [step("it", "wait.sleep", {"time": "1ms"})]}))


def messages(daemon, message_type, count):
    """Returns the messages of this type, the oldest first, once there are exactly so many."""
    def listed():
        return daemon.get(f"/v1/messages?type={message_type}")["messages"]

    wait_for(f"{count} of {message_type} have come", lambda: len(listed()) >= count)
    require(len(listed()) == count, listed())
    return listed()[::-1]


def dead_letters(daemon, count):
    wait_for(f"{count} letters are dead",
             lambda: daemon.get("/v1/status")["dead_letters"] == count)
    return daemon.ask("GET", "/v1/dead-letters")[1]


@case("M23: a source routes each message, and a replay routes a dead letter again",
      ("redis", "wait"))
def _(daemon):
    configure(daemon, 'in = {type = "shop.${body.kind}", id = "${body.id}", '
                      'correlation = "${has(body.order) ? body.order : \'\'}"}\n'
                      'other = {type = "shop.${headers.fields.kind}", id = "${body.id}"}')
    paid = {"kind": "Order-Paid", "id": 1, "order": 42}
    with Redis(daemon.place) as redis:
        daemon.start()
        subscribe(daemon, "shop.order_paid")
        add(redis, "in", paid, paid, {"sort": "order_paid", "id": 2, "a": {"$ref": "/b"}},
            "no object", {"kind": "a b", "id": 3}, {"kind": "x" * 1_100_000},
            {"sort": "unheard", "id": 4, "fill": "x" * 1_048_530})
        add(redis, "in", {"kind": "order_paid", "id": 5}, fields="correlation theirs")
        messages(daemon, "shop.order_paid", 2)
        add(redis, "other", {"id": 1}, fields="kind order_paid")

        found = messages(daemon, "shop.order_paid", 3)
        require([(each["id"], each["correlation"]) for each in found] == [
            ("b/in:1", "42"), ("b/in:5", "theirs"), ("b/other:1", "b/other:1")], found)
        require_in(["not_routed", "from in of the broker b", "type cannot be evaluated",
                    "is not lower case words", "keeps part 3 of 3"], dead_letters(daemon, 7))
        require_in("Order-Paid", daemon.stepctl("message", "show", "b/in:1").stdout)

        daemon.stop()
        configure(daemon, 'in = {type = "shop.${body.sort}", id = "${body.id}"}')
        daemon.start()
        daemon.stepctl("message", "replay-all", "--expect", "7")

        replayed = messages(daemon, "shop.order_paid", 4)[-1]
        messages(daemon, "shop.unheard", 1)
        require_in("no_subscriber", dead_letters(daemon, 6))
    whole = json.loads(daemon.stepctl("--output", "json", "message", "show", "b/in:2").stdout)
    require(replayed["correlation"] == "b/in:2" and whole["headers"]["stream"] == "in"
            and whole["body"]["a"] == {"$ref": "/b"}, whole)


@case("M24: a source's replies wake their waits once however often stepd is killed",
      ("redis", "wait"))
def _(daemon):
    configure(daemon, 'in = {key = "reply/${correlation}", id = "${body.n}"}')

    def events():
        return daemon.get("/v1/events?key=reply/many&limit=1000")["events"][::-1]

    with Redis(daemon.place) as redis:
        daemon.start()
        job = submit(daemon, {"steps": [
            step(name, "wait.event", {"key": "reply/7", "timeout": "1h"}) for name in ("a", "b")]})
        wait_for_step(daemon, job, "a", "suspended")
        add(redis, "in", {"n": "x"}, {"n": "x"}, {}, {"n": "big", "fill": "x" * 1_048_000},
            {"n": "deep", "a": json.loads("[" * 99 + "]" * 99)}, {"n": "y"}, fields="correlation 7")
        outputs = [each["output"] for each in wait_for_state(daemon, job, "succeeded")["steps"]]
        require([each["data"] for each in outputs] == [{"n": "x"}, {"n": "y"}], outputs)
        require_in(["id cannot be evaluated", "the limit for an event", "cannot be an event"],
                   dead_letters(daemon, 3))

        add(redis, "in", *({"n": n} for n in range(900)), fields="correlation many")
        wait_for("some have come", events)
        daemon.kill()
        daemon.start()
        wait_for("all have come", lambda: len(events()) >= 900)
    require([each["id"] for each in events()] == [f"b/in:{n}" for n in range(900)], events())
    types = {each["type"] for each in daemon.get("/v1/messages")["messages"]}
    require(types == {"redis.unreadable", "fault:redis.unreadable"}, types)


@case("M23: a bad route is refused with the configuration, and a good one is printed", ("redis",))
def _(daemon):
    configure(daemon, '\n'.join([
        'a = "${body.kind}"', 'b = "shop${body.kind}"', 'c = {type = "shop.${body.}"}',
        'd = {key = "${args.id}"}', 'e = {key = "k", type = "a.b"}', 'f = {id = "${body.id}"}',
        'g = {type = "a.b", id = "body.id"}', 'h = {type = "a.b", corelation = "x"}']))
    refused = run_stepd(daemon, "--check-config")
    require(refused.returncode != 0, refused)
    require_in(["receive.a: must begin with a fixed", "receive.b: must begin with a fixed",
                "c.type: has an error at byte", 'd.key: reads "args"', "e.type: belongs to a",
                "f.type: is missing", "g.id: must differ", "h.corelation: is not a known key"],
               refused.stderr)

    configure(daemon, 'a = "shop.${body.kind}"\nb = "shop.paid"')
    require_in('{"a" = {"type" = "shop.${body.kind}"}, "b" = "shop.paid"}',
               run_stepd(daemon, "--check-config").stdout)


if __name__ == "__main__":
    sys.exit(main())
