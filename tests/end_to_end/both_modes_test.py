#!/usr/bin/env python3
"""Every feature of the SDK in a plugin's own process and in_process, with the same results.

The plugins are modules/features.cpp and the newest tests/abi/*/everything.cpp.
"""

import difflib
import json
import os
import re
import shutil
import sys
from pathlib import Path

from case import (
    case, main, require, require_in, step, submit, wait_for, wait_for_state, wait_for_step,
)
from daemon import UnixConnection
from recorder import collector_of
from stores import remove_store

TESTS = Path(__file__).resolve().parents[1]
SDK = TESTS.parent / "sdk/include/stepd"
CONFIG = """kill_after = "60s"
plugin.today.greeting = "hello"
plugin.features.extra_step = "features.extra"
"""
TRACE = {"traceparent": "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
         "tracestate": "rojo=1,congo=2"}
LINK = step("link", "features.link", {"url": "http://example.org/"})
# Succeeds up to its last step, and is compensated; see tests/abi/README.md.
EVERYTHING = {"steps": [step("keep", "today.keep", {"word": "x", "in_doubt": True}), *(
    step(name, f"today.{name}") for name in ("try_again", "wait", "split", "refuse"))]}
# Job ids, names of stores and spans, and times in milliseconds.
VARYING = re.compile(r"\b([0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{16}|\d{13})\b")


def fields_of(struct):
    """The names of the fields and functions of a struct of the ABI."""
    header = re.sub(r"/\*.*?\*/", "", (SDK / "plugin.h").read_text(encoding="utf-8"), flags=re.S)
    body = header.split(f"typedef struct {struct} {{")[1].split("}")[0]
    return {re.search(r"(?<=\(\*)\w+|\w+$", field)[0] for field in body.split(";")[:-1]}


def require_all_definitions_used():
    """Each function that describes a plugin, a step type or a saga is called by a test plugin."""
    sources = (TESTS / "end_to_end/modules/features.cpp", max(TESTS.glob("abi/*/everything.cpp")))
    used = set(re.findall(r"\.(\w+)[(<]", "".join(file.read_text() for file in sources)))
    headers = "".join((SDK / f"{name}.hpp").read_text(encoding="utf-8")
                      for name in ("plugin_definition", "step_definition", "message_saga"))
    offered = set(re.findall(
        r"^  (?:(?:StepDefinition|MessageSaga)(?:&|<\w+>) |void (?=on_))(\w+)\(", headers, re.M))
    require({"migrate", "observes", "on_init", "consumer"} <= offered, f"the SDK offers {offered}")
    unused = offered - {"hear", "set"} - used  # These two are private.
    require(not unused, f"features.cpp does not use {unused}")


def install(daemon, build):
    whole = (daemon.build / "tests/features.so").read_bytes()
    (daemon.place / "staged").write_bytes(whole.replace(b"9.66.1", b"9.66.%d" % build))
    (daemon.place / "staged").rename(daemon.place / "plugins/features.so")


def descriptions(daemon):
    names = [each["type"] for each in daemon.get("/v1/step-types")["step_types"]]
    require("features.extra" in names, f"the configured step type is not in {names}")
    return {"types": [daemon.get(f"/v1/step-types/{name}") for name in names],
            "subscriptions": daemon.get("/v1/subscriptions")}


def result(daemon, job, state):
    return [{name: each[name] for name in ("id", "state", "output", "error")}
            for each in wait_for_state(daemon, job, state)["steps"]]


def host_answers(daemon):
    job = {"name": "ask", "deadline": "2h", "steps": [LINK, step("ask", "features.ask_host")]}
    connection = UnixConnection(daemon.socket, 30)
    connection.request("POST", "/v1/jobs", json.dumps(job), TRACE)
    steps = result(daemon, json.loads(connection.getresponse().read())["id"], "succeeded")
    answers = steps[1]["output"]
    for struct, used in (("stepd_host_calls", {*answers, "struct_size", "abi_minor"}),
                         ("stepd_call", set(answers["call"]))):
        require(fields_of(struct) == used,
                f"features.cpp and {struct} differ in {fields_of(struct) ^ used}")
    require(answers["call"]["tracestate"] == TRACE["tracestate"], answers["call"])
    require(steps[0]["output"]["count"] == 3, steps[0])
    message = daemon.get("/v1/messages/told-1")
    require(message["headers"] == {"b": 2}, message)
    return [steps, {name: message[name] for name in ("type", "correlation", "body", "headers")}]


def publish(daemon, kind, body, **more):
    message = {"type": f"features.{kind}", "body": body, **more}
    status, text = daemon.ask("POST", "/v1/messages", json.dumps(message))
    require(status == 201, text)


def cart_has_seen(daemon, *seen):
    def cart():
        status, text = daemon.ask("GET", "/v1/sagas/features.cart?correlation=7")
        saga = json.loads(text)
        return status == 200 and (saga["saved"] or {}).get("seen") == list(seen) and saga

    return wait_for(f"the cart has seen {seen}", cart)


def saga_over_two_builds(daemon):
    """Also a step that was accepted by the first build and runs on the second."""
    publish(daemon, "opened", {"cart": 7, "email": "ada"}, headers={"hop": 1})
    seen = ['{"hop":1}', '{"hop":2}']  # the second through a time-out, a consumer and its fault
    first = cart_has_seen(daemon, *seen)["job"]
    old = submit(daemon, {"steps": [step("go", "wait.event", {"key": "go"}), LINK]})
    install(daemon, 2)
    wait_for("build 2 is loaded",
             lambda: daemon.get("/v1/step-types/features.cart")["version"] == 2)
    daemon.stepctl("event", "send", "go")
    migrated = result(daemon, old, "succeeded")[1]
    require(migrated["output"]["count"] == 101, migrated)

    publish(daemon, "bounced", {"email": "ada"})
    cart_has_seen(daemon, *seen, "bounced")
    publish(daemon, "noted", {"cart": 7, "gate": str(daemon.place / "gate")})
    wait_for_step(daemon, first, "handle", "stopping")  # by call_timeout
    (daemon.place / "gate").write_bytes(b"")
    saved = cart_has_seen(daemon, *seen, "bounced", "retried")["saved"]
    publish(daemon, "paid", {"cart": 7})
    ended = result(daemon, first, "succeeded")
    publish(daemon, "opened", {"cart": 7, "email": "bob"}, headers={"again": 1})
    require(cart_has_seen(daemon, '{"again":1}', '{"hop":2}')["job"] != first, "no new instance")
    return [migrated, saved, ended]


def run_all(daemon, in_process):
    install(daemon, 1)
    daemon.start()
    modes = {line["in_process"] for line in daemon.get("/v1/plugins")["plugins"]}
    require(modes == {in_process}, f"in_process is {modes}")
    found = {"first build": descriptions(daemon), "host": host_answers(daemon)}
    steps, stalled = submit(daemon, EVERYTHING), submit(daemon, ("features.stall",))
    found["saga"] = saga_over_two_builds(daemon)
    found["steps"] = result(daemon, steps, "compensated")
    require_in("there is no use for x", json.dumps(found["steps"][-1]))
    found["stalled"] = result(daemon, stalled, "compensated")
    relayed = submit(daemon, ("features.relay", {**LINK["args"], "count": 5}))
    found["function"] = result(daemon, relayed, "succeeded")
    require(found["function"][0]["output"]["count"] == 5, found["function"])
    found["second build"] = descriptions(daemon)
    require(daemon.stop() == 0, "stepd did not stop gracefully")
    log = daemon.log.read_text(encoding="utf-8")
    require_in(["today is quiet", 'text="asked" fields={"field":1}'], log)
    found["log"] = sorted(set(re.findall(r"step says job=\S+ (.* fields=\S+)", log)))
    return VARYING.sub("*", json.dumps(found, indent=1)).splitlines()


@case("every feature of the SDK gives the same results in both plugin modes", ("wait",), CONFIG)
def _(daemon):
    require_all_definitions_used()
    shutil.copy(daemon.build / "tests/abi/today.so", daemon.place / "plugins")
    os.mkfifo(daemon.place / "gate")
    collector_of(daemon)
    contained = run_all(daemon, in_process=False)
    remove_store(daemon)
    daemon.log.unlink()
    config = daemon.place / "stepd.toml"
    config.write_text('in_process = ["*"]\n' + config.read_text(encoding="utf-8"), encoding="utf-8")

    in_process = run_all(daemon, in_process=True)

    require(contained == in_process, "\n".join(
        difflib.unified_diff(contained, in_process, "own process", "in_process", lineterm="")))


@case("stepd warns that it cannot redact what an in_process plugin prints", ("demo", "wait"),
      'in_process = ["demo"]\nsecret.bank.env = "BANK"')
def _(daemon):
    daemon.start()
    daemon.stop()

    warned = re.findall(r'secrets are not redacted.* plugin="(\w+)', daemon.log.read_text())
    require(warned == ["demo"], warned)


if __name__ == "__main__":
    sys.exit(main())
