#!/usr/bin/env python3
"""Secrets that jobs name: who gets them, when, and where they never stand."""

import json
import socket
import sys

from case import (case, deeds, main, require, require_in, run_stepd, shown, step, submit,
                  wait_for, wait_for_state)
from recorder import Recorder, collector_of
from stores import store_contents

SECRET = "open-sesame-4711"
NAMED = {"$secret": "bank"}
WITH = {"plugins": ("demo", "http", "message", "program", "wait"), "config": """
log_level = "debug"
[secret.bank]
file = "bank.key"
steps = ["http.request", "demo.undoable", "demo.undoable_many", "demo.refuse", "demo.greet",
         "message.publish", "wait.event"]
[secret.configured]
file = "configured.key"
[plugin.program.commands.careless]
run = ["sh", "-c", "echo $KEY >&2; exit 1"]
environment = {KEY = {"$secret" = "configured"}}
"""}


def start(daemon):
    (daemon.place / "bank.key").write_text(SECRET + "\n")
    (daemon.place / "configured.key").write_text("another-sesame\n")
    daemon.start()


def posting(partner, **more):
    return step("post", "http.request", {"method": "POST", "url": partner.url, **more},
                retry={"attempts_max": 1})


@case("X35: whatever a step does with its secret it stands in no file or answer or trace", **WITH)
def _(daemon):
    collector, partner = collector_of(daemon), Recorder()
    start(daemon)

    job = submit(daemon, {"args": {"to": "ann"}, "steps": [
        posting(partner, headers={"Key": NAMED}, json={"$ref": "/args"}),
        step("logs", "demo.undoable", {"note": NAMED}),
        step("publishes", "message.publish", {"type": "a.b", "body": {"key": NAMED}}),
        step("refuses", "demo.refuse", {"code": NAMED, "message": NAMED})]})
    for keeps in (("demo.undoable_many", {"notes": [NAMED]}), ("wait.event", {"key": NAMED})):
        parked = wait_for_state(daemon, submit(daemon, keeps), "parked")
        require_in("secret_handed_back", json.dumps(parked))
    careless = submit(daemon, ("program.run", {"command": "careless"}))
    first, *_, last = wait_for_state(daemon, job, "compensated")["steps"]
    require_in("[secret]", json.dumps(wait_for_state(daemon, careless, "failed")))
    wait_for("all spans", lambda: "compensated" in "".join(each[2] for each in collector.taken))

    require(partner.taken[0][1]["Key"] == SECRET, "the partner did not get it")
    require(first["output"]["json"]["Key"] == "[secret]", first)
    require_in("[secret]", json.dumps(last))
    require_in("undid [secret]", daemon.log.read_text())
    told = [daemon.journal(job), daemon.get("/v1/messages"), [each[2] for each in collector.taken]]
    require("sesame" not in json.dumps(told), f"it is told: {told}")
    daemon.kill()
    for file in [daemon.log, *daemon.state.rglob("*")]:
        require(not file.is_file() or b"sesame" not in file.read_bytes(), f"it stands in {file}")
    require(b"sesame" not in store_contents(daemon), "it is in the store")


@case("X35: a secret that comes back percent-encoded is hidden", **WITH)
def _(daemon):
    partner = Recorder()
    start(daemon)
    (daemon.place / "bank.key").write_text("open+sesame/4711==")
    echo = "/?key=open%2Bsesame%2F4711%3D%3D"

    for status, state in ((200, "succeeded"), (400, "failed")):
        partner.script = [(status, {"Link": echo.lower()}, json.dumps({"url": echo}).encode())]
        job = submit(daemon, {"steps": [posting(partner, query={"key": NAMED})]})
        done = json.dumps(wait_for_state(daemon, job, state, "compensated"))

        require(partner.requests[-1].path == echo, partner.requests)
        require("key=[secret]" in done and "sesame" not in done, done)


@case("X33: a secret is for its step types and tenants and never for what data asks", **WITH)
def _(daemon):
    partner = Recorder()
    start(daemon)

    for kind, args, tenant, says in (
            ("demo.greet", {"name": {"$secret": "none"}}, "default", "there is none of this name"),
            ("demo.greet", {"name": {"$secret": "configured"}}, "default", "there is none of this"),
            ("demo.greet", {"name": NAMED}, "acme", "there is none of this name"),
            ("program.run", {"command": NAMED}, "default", "there is none of this name"),
            ("demo.greet", {"name": "ann", "times": NAMED}, "default", "does not accept a string")):
        refused = daemon.stepctl("--tenant", tenant, "job", "submit", "-", check=False,
                                 given=json.dumps({"steps": [step("it", kind, args)]}))
        require_in(says, refused.stderr)
    require([each["outcome"] for each in deeds(daemon, "submit_job")] == ["unknown_secret"] * 4,
            "the audit has not all refusals")

    workflow = {"name": "relay", "steps": [
        posting(partner, json=[{"$ref": "/args/body"}, {"$literal": NAMED}, NAMED])]}
    daemon.stepctl("subscription", "add", "a.b", "--workflow", "-", given=json.dumps(workflow))
    daemon.stepctl("message", "publish", "a.b", json.dumps(NAMED))
    sent = json.loads(wait_for("the request", lambda: partner.taken)[0][2])
    require(sent == [NAMED, NAMED, SECRET], sent)


@case("X33: a reference to a secret is refused also if none is configured", plugins=("http",))
def _(daemon):
    partner = Recorder()
    daemon.start()

    require_in("unknown_secret", daemon.ask("POST", "/v1/jobs", json.dumps(
        {"steps": [posting(partner, json=NAMED)]}))[1])

    submit(daemon, {"steps": [posting(partner, json={"$literal": NAMED})]}, "--wait")
    require([json.loads(each[2]) for each in partner.taken] == [NAMED], partner.taken)


@case("X34: a step waits for its secret without a charge and gets the one of its moment", **WITH)
def _(daemon):
    partner = Recorder()
    start(daemon)
    (daemon.place / "bank.key").unlink()

    job = submit(daemon, {"steps": [posting(partner, body=NAMED)]})
    wait_for("why names it",
             lambda: "needs the secret bank" in daemon.stepctl("job", "why", job).stdout)
    require(shown(daemon, job)["steps"][0]["attempts"] == 0, "it was charged")
    require_in(job, daemon.stepctl("-q", "job", "list", "--attention").stdout)
    require(deeds(daemon, "read_secret")[0]["object"] == job, "no line in the audit")
    require_in("bank.key cannot be read", daemon.stepctl("doctor", check=False).stdout)
    require_in(f"job {job} waits", daemon.stepctl("doctor", check=False).stdout)

    daemon.kill()
    (daemon.place / "bank.key").write_text("the next one")
    daemon.start()
    daemon.stepctl("job", "retry", job, check=False)
    wait_for_state(daemon, job, "succeeded")
    require(daemon.stepctl("-q", "job", "list", "--attention").stdout == "", "attention is left")
    require([each[2] for each in partner.taken] == ["the next one"], partner.taken)


@case("X35: an address that is a secret is not told of when nobody answers there", **WITH)
def _(daemon):
    start(daemon)
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        address = f"http://127.0.0.1:{silent.getsockname()[1]}/sesame?key=4711"
        (daemon.place / "bank.key").write_text(address)

        job = submit(daemon, {"steps": [
            step("get", "http.request", {"url": NAMED}, retry={"attempts_max": 1})]})
        told = json.dumps(wait_for_state(daemon, job, "failed")) + daemon.log.read_text()

    require("sesame" not in told, told)


@case("X39: the doctor says which secrets he has not seen", config='secret.bank.env = "BANK"')
def _(daemon):
    daemon.start()
    daemon.stop()

    require_in("only a running stepd can check: bank", run_stepd(daemon, "--doctor").stdout)


@case("X33: step types get a secret by name", config='secret.a = {env = "A", steps = ["demo.*"]}')
def _(daemon):
    refused = run_stepd(daemon, "--check-config")

    require(refused.returncode != 0 and "steps" in refused.stderr, refused)


@case("X34: a byte order mark in a secret's file is not part of the secret", **WITH)
def _(daemon):
    partner = Recorder()
    start(daemon)
    (daemon.place / "bank.key").write_text(f"\ufeff{SECRET}\r\n", encoding="utf-8")

    job = submit(daemon, {"steps": [posting(partner, json={"key": NAMED})]})

    wait_for_state(daemon, job, "succeeded")
    require(json.loads(partner.taken[-1][2]) == {"key": SECRET}, partner.taken)


if __name__ == "__main__":
    sys.exit(main())
