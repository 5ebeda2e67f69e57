#!/usr/bin/env python3
"""Operators list, show, set, delete and reset instances."""

import json
import sys
from urllib.parse import quote

from case import case, main, require, require_in, wait_for, wait_for_state
from instance_repairs import cancelled_tally, json_of, reply_to, send, working
from stores import edit_store

PLUGINS = ("wait",)
ADA = ("app.wallet", "ada")


def refusal(daemon, *words):
    answer = daemon.stepctl(*words, check=False)
    require(answer.returncode != 0, f"it was not refused: {answer}")
    return answer.stderr


def set_state(daemon, name, instance, state, version=0, tenant=None):
    """Returns the status, and the new version or the code of the refusal."""
    body = json.dumps({"correlation": instance, "version": version, "state": state})
    status, text = daemon.ask("POST", f"/v1/sagas/{name}:set", body, tenant=tenant)
    return status, json.loads(text)["version" if status == 200 else "code"]


def pages(daemon, query):
    found = [daemon.get(f"/v1/sagas?{query}")]
    while found[-1]["next"]:
        found.append(daemon.get(f"/v1/sagas?{query}&after={quote(found[-1]['next'])}"))
    return [page["sagas"] for page in found]


def top_up(daemon, cents, **more):
    return send(daemon, *ADA, "top_up", {"cents": cents, **more})


@case("I14: an operator sees an instance's requests, and repairs its state", PLUGINS)
def _(daemon):
    daemon.start()
    with working(daemon):
        first, second = top_up(daemon, 500, gate="open"), top_up(daemon, 10)
        wait_for_state(daemon, first["job"], "waiting")
        shown = json_of(daemon, "instance", "show", *ADA)
        require([shown[key] for key in ("job", "method", "waiting", "version", "saved")] ==
                [first["job"], "app.wallet.top_up", 1, 0, None], shown)
        wait_for("show says why", lambda: '"open"' in daemon.stepctl(
            "instance", "show", *ADA).stdout)
        require_in("app.wallet.top_up ada", daemon.stepctl("job", "list").stdout)
        require_in("app.wallet ada", daemon.stepctl("job", "show", second["job"]).stdout)
        daemon.stepctl("event", "send", "open", "--job", first["job"])
        require(reply_to(daemon, second) == 510, "the requests have another sum")

        # A state that the class cannot read parks the next request, until it is repaired.
        daemon.stepctl("instance", "set", *ADA, "--version", "2", "--state", '{"secret": 7}')
        parked = top_up(daemon, 1)
        wait_for_state(daemon, parked["job"], "parked")
        require_in(["parked", parked["job"]], daemon.stepctl("instance", "list").stdout)
        require_in(["secret", f"job retry {parked['job']}"],
                   daemon.stepctl("instance", "show", *ADA).stdout)
        require_in("has version 3", refusal(daemon, "instance", "set", *ADA, "--version", "2",
                                            "--state", "{}"))
        (daemon.place / "ada.json").write_text('{"balance": 9007199254740993}')
        daemon.stepctl("instance", "set", *ADA, daemon.place / "ada.json", "--version", "3",
                       "--reason", "a typo")
        require_in(['"balance": 9007199254740993', "SAVED"],
                   daemon.stepctl("instance", "show", *ADA).stdout)
        daemon.stepctl("job", "retry", parked["job"])
        require(reply_to(daemon, parked) == 9007199254740994, "the repair has not reached it")

        overtaken = top_up(daemon, 1, gate="again")
        wait_for_state(daemon, overtaken["job"], "waiting")
        require_in("has version 5", refusal(daemon, "instance", "delete", *ADA, "--version", "4"))
        daemon.stepctl("instance", "delete", *ADA, "--version", "5")
        daemon.stepctl("event", "send", "again", "--job", overtaken["job"])
        require_in("state_changed", daemon.ask(
            "GET", f"/v1/messages/{overtaken['id']}/reply?wait=1m")[1])
        wait_for("it is gone",
                 lambda: daemon.ask("GET", "/v1/sagas/app.wallet?correlation=ada")[0] == 404)
        require(reply_to(daemon, top_up(daemon, 3)) == 3, "the deleted state is back")

    audit = daemon.stepctl("--output", "json", "audit", "list").stdout
    require_in(["set_instance_state", "delete_instance_state", "correlation=ada version=3",
                "a typo", "state_changed"], audit)
    require("secret" not in audit and "9007199254740993" not in audit, audit)


@case("I14 X6: states are listed and changed without a worker, in the caller's tenants", PLUGINS)
def _(daemon):
    daemon.start()
    with working(daemon):
        reply_to(daemon, send(daemon, "app.tally", "b", "add", 1))
    places = [("acme", "app.wallet", "b"), ("default", "app.box", "b"), ("default", "app.box", "é"),
              ("default", "app.tally", "b"), ("default", "app.wallet", "a/1"),
              ("default", "app.wallet", "b")]
    for tenant, name, instance in places:
        answer = set_state(daemon, name, instance, {}, tenant=tenant)
        require(answer == ((404, "no_such_class") if name == "app.tally" else (200, 1)), answer)
    for query, wanted in (("limit=1", places), ("limit=4&live=true", places),
                          ("limit=2&correlation=b", [each for each in places if each[2] == "b"]),
                          ("name=app.box", places[1:3])):
        lines = sum(pages(daemon, f"{query}&all_tenants=true"), [])
        require([(each["tenant"], each["name"], each["correlation"]) for each in lines] == wanted
                and not any("saved" in each for each in lines), f"{query}: {lines}")

    for state, code in (([], "wrong_type"), (None, "missing_member"),
                        ({"text": "x" * 2**18}, "too_large")):
        answer = daemon.ask("POST", "/v1/sagas/app.box:set",
                            json.dumps({"correlation": "b", "version": 1, "state": state}))
        require(answer[0] == 422 and code in answer[1], answer)
    full = {"text": "x" * (2**18 - len('{"text":""}'))}
    for number in range(34):
        require(set_state(daemon, "app.box", str(number), full, tenant="big") == (200, 1), number)
    found = pages(daemon, "name=app.box&with_state=true&limit=1000&all_tenants=true")
    require([len(page) for page in found] == [32, 4] and found[1][0]["saved"] == full, "no cut")

    for role in ("submit", "operate"):
        (daemon.place / role).write_text(daemon.stepctl(
            "token", "add", role, "--role", role, "--tenant", "acme").stdout)
    change = ("instance", "set", "app.wallet", "b", "--version", "1", "--state", '{"balance": 4}')
    require_in("needs the role operate",
               refusal(daemon, "--token-file", daemon.place / "submit", *change))
    operator = ("--token-file", daemon.place / "operate")
    require_in("no tenant default", refusal(daemon, *operator, "--tenant", "default", *change))
    daemon.stepctl(*operator, *change)
    own = json_of(daemon, *operator, "instance", "list", "--all-tenants", "--with-state")["sagas"]
    require([(each["saved"], each["version"]) for each in own] == [({"balance": 4}, 2)], own)
    require(json_of(daemon, "instance", "show", "app.wallet", "b")["saved"] == {}, "another tenant")

    daemon.stop()
    edit_store(daemon, "UPDATE instance_state SET checksum = checksum + 1 WHERE tenant = 'acme'")
    daemon.start()
    require_in("damaged", daemon.stepctl(*operator, "instance", "list").stdout)
    require_in(["damaged", "--version 2"],
               refusal(daemon, *operator, "instance", "show", "app.wallet", "b"))
    require(set_state(daemon, "app.wallet", "b", {}, 2, "acme") == (200, 3), "it stays damaged")


@case("I14 I17: a reset lets the next send start a loop afresh", PLUGINS)
def _(daemon):
    daemon.start()
    reset = ("instance", "reset", "app.tally", "ann")
    with working(daemon):
        require_in("does not exist", refusal(daemon, *reset))
        require_in("delete the state", refusal(daemon, "instance", "reset", *ADA))
        job = cancelled_tally(daemon, "ann")
        require_in("awaits resume", daemon.stepctl("instance", "list").stdout)
        require_in([f"job rerun {job} --failed", "instance reset"],
                   daemon.stepctl("instance", "show", "app.tally", "ann").stdout)

        daemon.stepctl(*reset, "--reason", "obsolete")

        require(not json_of(daemon, "instance", "show", "app.tally", "ann")["awaits_resume"], job)
        require(reply_to(daemon, send(daemon, "app.tally", "ann", "add", 1)) == 1, "it has state")
        require_in("it is live", refusal(daemon, *reset))
    require_in(["obsolete", job], daemon.stepctl("--output", "json", "audit", "list").stdout)


if __name__ == "__main__":
    sys.exit(main())
