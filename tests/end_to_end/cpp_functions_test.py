#!/usr/bin/env python3
"""Workflow functions of a C++ plugin, which is modules/checkout.cpp."""

import json
import shutil
import sys
import uuid

from case import (
    case, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
)

CONFIG = 'secret.card = {file = "PLACE/card", steps = ["checkout.charge"]}'


def install(daemon, build):
    whole = (daemon.build / "tests/checkout.so").read_bytes()
    (daemon.place / "staged").write_bytes(whole.replace(b"9.77.1", b"9.77.%d" % build))
    (daemon.place / "staged").rename(daemon.place / "plugins/checkout.so")


def reload(daemon, build):
    install(daemon, build)
    wait_for(f"build {build} is loaded", lambda: any(
        (plugin["version"], plugin["state"]) == (f"9.77.{build}", "loaded")
        for plugin in daemon.get("/v1/plugins")["plugins"]))


def start(daemon, function, item):
    arguments = {"ledger": str(daemon.place / item), "item": item}
    return submit(daemon, (f"checkout.{function}", arguments))


def require_ledger(daemon, item, *expected):
    actions = (daemon.place / item).read_text(encoding="utf-8").splitlines()
    require(actions == list(expected), f"the steps for {item} did {actions}")


def error_of(daemon, job):
    error = wait_for(f"job {job} has an error", lambda: shown(daemon, job)["steps"][0]["error"])
    return f"{error['code']}: {error['message']}"


def wait_until_event_is_awaited(daemon, job, item):
    wait_for("the event is awaited",
             lambda: f"approve/{item}" in daemon.stepctl("job", "why", job, check=False).stdout)


def approve(daemon, job, item):
    daemon.stepctl("event", "send", f"approve/{item}", "--data", '"ada"')
    require(wait_for_state(daemon, job, "succeeded")["output"] == "ada", f"the output for {item}")


@case("H1 H4: a C++ function runs forward and rolls back", ("wait", "message"), CONFIG)
def _(daemon):
    install(daemon, 1)
    (daemon.place / "card").write_text("4111-1111", encoding="utf-8")
    (daemon.place / "card").chmod(0o600)
    daemon.start()
    packing = {"kind": "workflow", "name": "packing",
               "steps": [step("pack", "checkout.pack", {"$ref": "/args"})]}
    daemon.stepctl("apply", "-", given=json.dumps(packing))

    jobs = {item: start(daemon, "order", item) for item in ("book", "piano", "letter")}
    extras = start(daemon, "extras", "extras")

    require(wait_for_state(daemon, jobs["book"], "succeeded")["output"] == "r-book", "the output")
    require_ledger(daemon, "book", "reserve book", "reserve box", "charge book", "ship book")
    for item, error in (("piano", "too_heavy: no carrier takes it"), ("letter", "no_answer")):
        require_in(error, wait_for_state(daemon, jobs[item], "compensated")["reason"])
        require_ledger(daemon, item, f"reserve {item}", "reserve box", f"charge {item}",
                       f"refund {item}", "release box", f"release {item}")
    seen = wait_for_state(daemon, extras, "succeeded")["output"]
    require(uuid.UUID(seen.pop("uuid")).version == 4, "the UUID")
    require(seen == {"caught": ["checkout.reserve#1", "sold_out", {"left": 0}], "winner": 2,
                     "timed_out": True, "message": "done-1", "packed": "r-box"}, seen)
    require_ledger(daemon, "extras", "reserve early", "reserve late", "release late",
                   "reserve box", "charge 4111-1111")
    require(daemon.get("/v1/messages/done-1")["body"] == {"$ref": "/data"}, "the message")
    daemon.stop()
    require(daemon.log.read_text(encoding="utf-8").count("order taken") == 3, "a replay has logged")


@case("H5: a C++ function exceeds 1,000 operations and cancels some", ("wait",))
def _(daemon):
    install(daemon, 1)
    daemon.start()
    job = start(daemon, "batch", "batch")
    wait_until_event_is_awaited(daemon, job, "batch")
    daemon.stop()

    daemon.start()
    approve(daemon, job, "batch")
    require_ledger(daemon, "batch", "reserve batch")
    history = json.loads(daemon.stepctl("job", "operations", job).stdout)["workflow"]["history"]
    names = [each["name"] for each in history["operations"]]
    require(len(names) == 1005 and "checkout.identify#1002" not in names, names[-5:])
    require(not daemon.notices(job), daemon.notices(job))
    daemon.stop()


@case("H3 H4: a C++ function survives its bugs and changed code", ("wait",))
def _(daemon):
    install(daemon, 1)
    daemon.start()
    old = {item: start(daemon, "approval", item) for item in ("unguarded", "guarded")}
    retried = {"twice": 'two operations have the id "reserve"', "throws": "no such shelf",
               "unknown": 'operation "nobody.offers#1" needs the step type'}
    parked = {"endless": "more than 10000 operations",
              "clock": "workflow_changed: the function starts checkout.charge#1 with other arg"}
    buggy = {item: start(daemon, "buggy", item) for item in (*retried, *parked)}
    arguments = {"ledger": str(daemon.place / "pinned"), "item": "throws"}
    pinned = submit(daemon, {"pin": "exact", "steps": [step("it", "checkout.buggy", arguments)]})
    for item, message in {**retried, **parked}.items():
        require_in(message, error_of(daemon, buggy[item]))
    wait_for("the log has the bug",
             lambda: "no such shelf" in daemon.stepctl("job", "logs", buggy["throws"]).stdout)
    for item in parked:
        wait_for_state(daemon, buggy[item], "parked")
    for item, job in old.items():
        wait_until_event_is_awaited(daemon, job, item)

    reload(daemon, 2)
    approve(daemon, old["unguarded"], "unguarded")  # Build 2 refuses it, and build 1 finishes it.
    wait_for("the log tells of it", lambda: "continues on a replaced build"
             in daemon.stepctl("job", "logs", old["unguarded"]).stdout)
    wait_for("why asks for no deploy",
             lambda: "no fix reaches this job" in daemon.stepctl("job", "why", pinned).stdout)
    for item in retried:
        wait_for_state(daemon, buggy[item], "succeeded")
        require_ledger(daemon, item, f"reserve {item}")
    reload(daemon, 3)
    approve(daemon, old["guarded"], "guarded")
    approve(daemon, start(daemon, "approval", "new"), "new")

    for item in old:
        require_ledger(daemon, item, f"reserve {item}")
    require_ledger(daemon, "new", "charge new", "reserve new")
    require_in("the function starts checkout.charge#1 where the history has checkout.reserve#1",
               json.dumps(daemon.journal(old["unguarded"])))
    require("workflow_changed" not in json.dumps(daemon.journal(old["guarded"])), "a mismatch")
    daemon.stop()
    log = daemon.log.read_text(encoding="utf-8")
    require_in(["has a bug", "does not fit this job", 'error="workflow_changed"'], log)
    require("no such shelf" not in log and "other arg" not in log, "D15: the log quotes an error")


@case("J15: a deploy replays the running functions and names those that do not fit", ("wait",),
      "[process]\nexclusive = true")
def _(daemon):
    def deploy(build, *flags):
        file = daemon.place / "checkout.so"
        whole = (daemon.build / "tests/checkout.so").read_bytes()
        file.write_bytes(whole.replace(b"9.77.1", b"9.77.%d" % build))
        return daemon.stepctl("plugin", "deploy", file, *flags, check=False)

    install(daemon, 1)
    daemon.start()
    old, reworded = start(daemon, "approval", "old"), start(daemon, "reworded", "book")
    wait_until_event_is_awaited(daemon, old, "old")
    wait_until_event_is_awaited(daemon, reworded, "book")

    refused = deploy(2, "--replay")
    require(refused.returncode != 0 and reworded not in refused.stdout, refused)
    require_in([old, "starts checkout.charge#1 where the history has checkout.reserve#1"],
               refused.stdout)
    require_in("1 of 2 running functions do not fit", refused.stderr)
    require({each["version"] for each in daemon.get("/v1/plugins")["plugins"]
             if each["id"] == "checkout"} == {"9.77.1"}, "the build was deployed")

    accepted = deploy(3, "--replay")
    require_in("9.77.3", accepted.stdout)
    require_in("replayed 2 running functions, and none conflicts", accepted.stderr)
    patched = start(daemon, "approval", "new")
    wait_until_event_is_awaited(daemon, patched, "new")
    going_back = json.loads(deploy(1, "--dry-run", "--output", "json").stdout)
    require([each["job"] for each in going_back["unfit"]] == [patched], going_back)
    approve(daemon, old, "old")
    require_ledger(daemon, "old", "reserve old")
    daemon.stop()


@case("H3 H7: a C++ function goes on with another timeout and with accepted arguments", ("wait",))
def _(daemon):
    install(daemon, 1)
    daemon.start()
    jobs = {item: start(daemon, "reworded", item) for item in ("book", "typo")}
    waiting = submit(daemon, ("checkout.reworded", {"ledger": "/dev/null", "item": "typo"}))
    wait_until_event_is_awaited(daemon, waiting, "typo")
    for item, job in jobs.items():
        wait_until_event_is_awaited(daemon, job, item)
    daemon.stop()
    shutil.rmtree(daemon.place / "state/modules")  # The replaced build would take the turns.
    install(daemon, 2)
    daemon.start()

    approve(daemon, jobs["book"], "book")
    daemon.stepctl("job", "retry", waiting, "--accept-arguments")
    wait_for("the waiting function has a notice",
             lambda: "has accepted" in daemon.stepctl("job", "why", waiting).stdout)
    for job in waiting, jobs["typo"]:
        daemon.stepctl("event", "send", "approve/typo", "--data", '"ada"', "--job", job)
    wait_for_state(daemon, waiting, "succeeded")
    wait_for_state(daemon, jobs["typo"], "parked")
    require_in(f"job retry {jobs['typo']} --accept-arguments",
               daemon.stepctl("job", "why", jobs["typo"]).stdout)
    require_in('(args.item was "typo", now "fixed");', error_of(daemon, jobs["typo"]))
    daemon.stepctl("job", "retry", jobs["typo"], "--accept-arguments")

    require("values" not in wait_for_state(daemon, jobs["typo"], "succeeded"), "a value is left")
    require_ledger(daemon, "typo", "reserve typo")


@case("H3 H14: a C++ function survives a renamed argument and a mistyped event", ("wait",))
def _(daemon):
    install(daemon, 1)
    daemon.start()
    jobs = {item: start(daemon, "provision", item) for item in ("renamed", "mistyped")}
    for item, job in jobs.items():
        wait_until_event_is_awaited(daemon, job, item)

    job = jobs["mistyped"]
    daemon.stepctl("event", "send", "approve/mistyped", "--data", "7")
    require_in("bad_result", error_of(daemon, job))
    require_in(["sets it aside", f"job retry {job}"], daemon.stepctl("job", "why", job).stdout)
    # The command is refused while the function's own retry is running.
    wait_for("it is retried",
             lambda: daemon.stepctl("job", "retry", job, check=False).returncode == 0)
    wait_until_event_is_awaited(daemon, job, "mistyped")
    timeout = shown(daemon, daemon.get(f"/v1/jobs/{job}/children")["children"][-1]["id"])
    require(86_000_000 < int(timeout["steps"][0]["args"]["timeout"][:-2]) < 86_400_000, timeout)
    approve(daemon, job, "mistyped")
    require(daemon.stepctl("-q", "job", "list", "--notice", "event_set_aside").stdout.split()
            == [job], "the job has no notice")

    reload(daemon, 2)
    approve(daemon, jobs["renamed"], "renamed")


@case("J7: a build that renames an argument rolls no waiting job back", ("wait",))
def _(daemon):
    def order(item):
        return submit(daemon, {"steps": [
            step("pay", "checkout.reserve", {"ledger": str(daemon.place / item), "item": item}),
            step("check", "wait.event", {"key": item}),
            step("create", "checkout.create", {"zone": "north"})]})

    install(daemon, 1)
    daemon.start()
    jobs = {item: order(item) for item in ("early", "late")}
    reload(daemon, 3)
    daemon.stepctl("event", "send", "early")
    require(wait_for_state(daemon, jobs["early"], "succeeded")["output"] == "north", "the output")

    daemon.stop()
    shutil.rmtree(daemon.place / "state/modules")
    daemon.start()
    daemon.stepctl("event", "send", "late")
    wait_for_state(daemon, jobs["late"], "parked")
    require_in(["bad_input", "/args/region"], daemon.stepctl("job", "why", jobs["late"]).stdout)
    reload(daemon, 2)
    require(wait_for_state(daemon, jobs["late"], "succeeded")["output"] == "north", "the output")
    require_ledger(daemon, "late", "reserve late")


@case("H3: a C++ function keeps its defaults and draws over a deploy and a rerun", ("wait",))
def _(daemon):
    install(daemon, 1)
    daemon.start()
    waiting = {name: submit(daemon, (f"checkout.{name}",)) for name in ("parcel", "deposit")}
    agent, careless = start(daemon, "agent", "agent"), start(daemon, "careless", "letter")
    for name, job in waiting.items():
        wait_until_event_is_awaited(daemon, job, name)
    failed = wait_for_state(daemon, agent, "failed")
    require(failed["error"]["code"] == "too_heavy", failed)
    require(wait_for_state(daemon, careless, "succeeded")["attention"], "the doubt is hidden")

    reload(daemon, 2)
    for name in waiting:
        daemon.stepctl("event", "send", f"approve/{name}")
    rerun = daemon.stepctl("--output", "json", "job", "rerun", agent,
                           "--from", f"{failed['steps'][0]['id']}[1]")

    outputs = [wait_for_state(daemon, job, "succeeded")["output"] for job in waiting.values()]
    require(outputs == [[waiting["parcel"], 5, 2], 50], outputs)
    require("patch" not in daemon.stepctl("job", "logs", waiting["deposit"]).stdout, "it warns")
    resumed = wait_for_state(daemon, json.loads(rerun.stdout)["job"], "succeeded")
    require(resumed["values"] == failed["values"], resumed)
    wait_for_state(daemon, resumed["output"], "succeeded")
    require_ledger(daemon, "agent", f"charge {failed['values']['thought']}", "ship book",
                   "reserve box")
    daemon.stop()


@case("H6: stepctl does not call a C++ function and points to the test kit", ())
def _(daemon):
    plugin = daemon.build / "tests/checkout.so"

    for verb in ("run", "bench"):
        refused = daemon.stepctl("step", verb, plugin, "checkout.order", check=False)
        require(refused.returncode == 1, refused)
        require_in(["checkout.order is a workflow function", "WorkflowRehearsal"], refused.stderr)
    checked = daemon.stepctl("--output", "json", "plugin", "validate", plugin,
                             "--reproduce", "checkout.order:1")
    (check,) = json.loads(checked.stdout)["checks"]
    require(check["verdict"] == "skipped" and "WorkflowRehearsal" in check["says"], check)


@case("H6: a job test plays a function as a scripted saga step", (), "rehearsal.real_steps = true")
def _(daemon):
    install(daemon, 1)
    daemon.start()
    order = {"ledger": str(daemon.place / "book"), "item": "book"}
    job = {"steps": [step("order", "checkout.order", order), step("ship", "checkout.ship", order)]}

    for flags in ((), ("--real", "--yes")):
        tested = daemon.stepctl("--output", "json", "job", "test", "-", *flags,
                                given=json.dumps(job))
        ends = {path["path"]: path["ended"] for path in json.loads(tested.stdout)["results"]}
        require((ends["all_well"], ends["ship:refused"]) == ("succeeded", "compensated"), ends)
    actions = (daemon.place / "book").read_text(encoding="utf-8").splitlines()
    require(set(actions) == {"ship book"}, actions)
    daemon.stop()


@case("E12 H12: a C++ function returns an unread event, and its rerun takes that", ("wait",))
def _(daemon):
    def is_available():
        return not daemon.get("/v1/events")["events"][0]["given_to"]

    install(daemon, 1)
    daemon.start()
    daemon.stepctl("event", "send", "verdict", "--data", '"ada"')
    for item, state in ("returns", "succeeded"), ("fails", "failed"):
        wait_for_state(daemon, failed := start(daemon, "review", item), state)
        require(is_available(), item)
    wait_for_state(daemon, reader := start(daemon, "review", "reads"), "failed")
    for job in failed, reader:
        why = daemon.stepctl("job", "why", job).stdout
        require(('the event "verdict"' in why) == (job == reader), why)
    require(not is_available(), "an event that was read has returned")

    reload(daemon, 2)
    daemon.stepctl("event", "send", "verdict", "--data", '"bo"')
    rerun = daemon.stepctl("-q", "job", "rerun", failed, "--from",
                           shown(daemon, failed)["steps"][0]["id"] + "[3]").stdout.strip()
    require(wait_for_state(daemon, rerun, "succeeded")["output"] == "bo", shown(daemon, rerun))
    require(not is_available(), "the rerun has not used up its event")

    for key in "verdict", "later":
        daemon.stepctl("event", "send", key, "--data", '"cy"')
    wait_for_state(daemon, start(daemon, "review", "loses"), "succeeded")
    require(not is_available(), "a loser has returned an event that was read")


if __name__ == "__main__":
    sys.exit(main())
