"""Messages from a broker and to it, here Redis."""

import contextlib
import json
import socket
import sys

from broker_servers import Redis
from case import case, main, require, require_in, shown, step, submit, wait_for, wait_for_state

REDIS = """
[broker.events]
driver = "redis"
url = "redis://localhost?socket=PLACE/redis/socket"
client = "stepd"
[broker.events.receive]
orders = "shop.ordered"
"""
RELAY = {"name": "relay",
         "steps": [step("send", "redis.publish",
                        {"broker": "events", "stream": "out", "body": {"$ref": "/args/body"}})]}


@case("M1: what a broker hands over is there once however often stepd is killed",
      ("redis",), REDIS)
def through(daemon):
    daemon.start()
    daemon.stepctl("subscription", "add", "shop.ordered", "--workflow", "-",
                   given=json.dumps(RELAY))
    bodies = {json.dumps({"order": number}, separators=(",", ":")) for number in range(600)}
    with Redis(daemon.place) as redis:
        redis.ask(given="".join(f"XADD orders * body '{body}'\n" for body in bodies))

        def relayed():
            return [entry[1][-1] for entry in json.loads(redis.ask("XRANGE", "out", "-", "+"))]

        for least in (1, 200):
            wait_for("some have come through", lambda: len(relayed()) >= least)
            daemon.kill()
            daemon.start()
        wait_for("all have come through", lambda: set(relayed()) == bodies)
        wait_for("all are confirmed",
                 lambda: json.loads(redis.ask("XPENDING", "orders", "stepd"))[0] == 0)
    jobs = daemon.get("/v1/jobs?name=relay&limit=1000")["jobs"]
    require(len(jobs) == len(bodies), f"{len(jobs)} messages have been published")


@case("a confirmation of a gigabyte is not read to its end", ("redis",),
      '[broker.events]\ndriver = "redis"\nurl = "redis://localhost?socket=PLACE/socket"\n')
def endless_answer(daemon):
    daemon.start()
    with socket.create_server(str(daemon.place / "socket"), family=socket.AF_UNIX) as server:
        server.settimeout(60)
        job = submit(daemon, ("redis.publish", {"broker": "events", "stream": "out", "body": "a"}))
        with server.accept()[0] as line, contextlib.suppress(ConnectionError):
            line.sendall(b"$1000000000\r\n" + bytes(20_000_000))
            require(False, "it goes on reading")
        wait_for("the job says why", lambda: "not_confirmed" in json.dumps(shown(daemon, job)))


@case("a byte order mark in a broker's password file is not part of the password", ("redis",),
      '[broker.events]\ndriver = "redis"\nurl = "redis://localhost?socket=PLACE/redis/socket"\n'
      'password_file = "PLACE/password"\n')
def marked_password(daemon):
    (daemon.place / "password").write_text("\ufeffopen-sesame\r\n", encoding="utf-8")
    daemon.start()
    with Redis(daemon.place) as redis:
        redis.ask("CONFIG", "SET", "requirepass", "open-sesame")
        job = submit(daemon, ("redis.publish", {"broker": "events", "stream": "out", "body": "a"}))
        wait_for("it has succeeded", lambda: shown(daemon, job)["state"] == "succeeded")


@case("a check says whether a broker lets stepd in", ("redis",),
      '[broker.events]\ndriver = "redis"\nurl = "redis://localhost?socket=PLACE/redis/socket"\n')
def checked(daemon):
    def check(broker="events"):
        job = submit(daemon, ("redis.check", {"broker": broker}))
        return wait_for_state(daemon, job, "succeeded", "failed")["steps"][0]

    daemon.start()
    require_in(["cannot_connect", "[broker.events]"], json.dumps(check()))
    require_in("no_such_broker", json.dumps(check("other")))
    with Redis(daemon.place) as redis:
        require(check()["output"] == {}, "the check has an output")
        require(json.loads(redis.ask("DBSIZE")) == 0, "the check has written something")
        redis.ask("CONFIG", "SET", "requirepass", "open-sesame")
        require_in(["cannot_connect", "NOAUTH"], json.dumps(check()))


if __name__ == "__main__":
    sys.exit(main())
