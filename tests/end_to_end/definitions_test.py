#!/usr/bin/env python3
"""Workflows and subscriptions from files, and all ways to run a workflow by name."""

import json
import sqlite3
import sys
from concurrent.futures import ThreadPoolExecutor

from case import (
    Daemon, case, deeds, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
)
from stores import back_up, restore

GREET = """\
kind: workflow
name: greet
args_schema: {type: object, required: [who], properties: {who: {type: string}}}
steps:
  - id: hello
    step: demo.greet
    args: {name: {$text: "WORD ${args.who}"}}
"""
OUTER = """\
kind: workflow
name: outer
steps:
  - {id: inner, workflow: greet, args: {who: Bob}}
"""
USERS = """\
kind: subscription
name: users
type: site.user_added
job: {workflow: greet, args: {who: {$ref: /args/body/name}}}
"""
ADA = {"workflow": "greet", "args": {"who": "Ada"}}


def greet(word):
    return GREET.replace("WORD", word)


def apply(daemon, *documents, flags=()):
    return daemon.stepctl("apply", "-", *flags, given="---\n".join(documents)).stdout


def refused(daemon, *arguments, given=None):
    answer = daemon.stepctl(*arguments, given=given, check=False)
    require(answer.returncode in (1, 2), f"{arguments} was not refused: {answer}")
    return answer.stderr


def post(daemon, path, body, **more):
    status, text = daemon.ask("POST", path, json.dumps(body), **more)
    return status, json.loads(text)


def said(daemon, job):
    return wait_for_state(daemon, job, "succeeded")["output"]["text"]


def versions(daemon):
    return {each["name"]: each["version"] for each in daemon.get("/v1/workflows")["workflows"]}


def publish(daemon, name, body, kind="site.user_added"):
    status, answer = post(daemon, "/v1/messages", {"id": name, "type": kind, "body": body})
    require(status == 201, answer)


def letters(daemon, message):
    return daemon.get(f"/v1/messages/{message}")["letters"]


@case("V1 V5: apply stores a folder whole or not at all and names the lines of errors")
def _(daemon):
    daemon.start()
    flows = daemon.place / "flows"
    (flows / "more").mkdir(parents=True)
    (flows / ".hidden.yaml").write_text("[")
    (flows / "a.yaml").write_text(f"{USERS}---\n{OUTER}")
    file = flows / "more/greet.yml"
    file.write_text(greet("dear") + "    retyr: {}\n")
    (flows / "z.json").write_text('[\n{"name": "q",\n "kind": "topic"}]')
    errors = refused(daemon, "apply", flows)
    require_in([f"{file}:8: error: /steps/0/retyr", "z.json:3: error: /kind", '"topic"'], errors)
    require("a.yaml" not in errors and versions(daemon) == {}, errors)

    (flows / "z.json").unlink()
    file.write_bytes(("\ufeff# saved on Windows\n" + greet("dear")).replace("\n", "\r\n").encode())
    require_in("workflow greet@1 created", daemon.stepctl("apply", flows, "--dry-run").stdout)
    require(versions(daemon) == {}, "a dry run has stored something")
    require(daemon.stepctl("apply", flows).stdout.count("created") == 3, "not all are created")
    require(daemon.stepctl("apply", flows).stdout.count("unchanged") == 3, "a repeat changes some")
    require_in("created workflow greet@1", json.dumps(deeds(daemon, "apply_definitions")))
    require_in("outer", daemon.stepctl("workflow", "list").stdout)

    stricter = greet("dear").replace("[who]", "[who, age]")
    require_in(['"outer"', '"users"'], refused(daemon, "workflow", "delete", "greet"))
    require_in(['stdin:1: error: the workflow "outer"', "/steps/0/args/age", "/job/args/age"],
               refused(daemon, "apply", "-", given=stricter))
    require_in("greet", refused(daemon, "apply", "-", "--prune", given=OUTER))
    require_in("+ /args_schema/required/1", apply(daemon, stricter, flags=["--dry-run", "--prune"]))
    cycle = "kind: workflow\nname: greet\nsteps: [{id: a, workflow: outer}]\n"
    require_in("stdin:3: error", refused(daemon, "apply", "-", given=cycle))

    apply(daemon, greet("other"), flags=["--tenant", "acme"])
    daemon.stepctl("subscription", "add", "site.left", "--step", "demo.noop")
    require_in(["workflow outer deleted", "subscription users deleted"],
               apply(daemon, greet("dear"), flags=["--prune"]))
    own = [each["type"] for each in daemon.get("/v1/subscriptions")["subscriptions"]
           if not each["by_plugin"]]
    require(own == ["site.left"] and versions(daemon) == {"greet": 1}, own)
    require_in("other", daemon.stepctl("--tenant", "acme", "workflow", "show", "greet").stdout)
    require_in("no definition", refused(daemon, "apply", "-", "--prune", given="# nothing\n"))
    token = daemon.place / "token"
    token.write_text(daemon.stepctl("token", "add", "ann", "--role", "submit").stdout)
    require_in("role operate", refused(daemon, "--token-file", token, "apply", flows))


@case("apply accepts an empty description, and leaves one in arguments null")
def _(daemon):
    daemon.start()
    file = daemon.place / "empty.yaml"
    file.write_text("kind: workflow\nname: empty\ndescription:\nsteps:\n  - id: it\n"
                    "    description:\n    output:\n      description:\n", encoding="utf-8")

    daemon.stepctl("apply", str(file))

    job = daemon.stepctl("-q", "job", "submit", "--workflow", "empty").stdout.strip()
    output = wait_for_state(daemon, job, "succeeded")["output"]
    require(output == {"description": None}, output)


@case("V2: a version never changes through concurrent applies or deletion or a restore")
def _(daemon):
    daemon.start()

    def store(word):
        document = {"kind": "workflow", "name": "race",
                    "steps": [step("it", "demo.greet", {"name": word})]}
        status, answer = post(daemon, "/v1/definitions:apply", {"documents": [document]})
        require(status == 200, answer)
        return answer["changes"][0]["version"]

    words = [f"w{number}" for number in range(12)]
    with ThreadPoolExecutor(6) as pool:
        stored = dict(zip(pool.map(store, words), words))
    require(sorted(stored) == list(range(1, 13)), stored)
    daemon.stepctl("workflow", "delete", "race@12")
    require(versions(daemon) == {"race": 11} and store("new") == 13, "a number is reused")

    require_in("greet@5 created", apply(daemon, greet("a") + "version: 5\n"))
    require_in("greet@5 unchanged", apply(daemon, greet("a")))
    require_in(["greet@6 updated", '"a ${args.who}" -> "b ${args.who}"'], apply(daemon, greet("b")))
    daemon.stepctl("workflow", "delete", "greet")
    require_in("stdin:8: error: /version: greet@5 existed",
               refused(daemon, "apply", "-", given=greet("c") + "version: 5\n"))

    backup = back_up(daemon)
    daemon.kill()
    (daemon.place / "copy").mkdir()
    copy = Daemon(daemon.build, daemon.place / "copy", [], daemon.place / "plugins")
    restore(copy, backup)
    try:
        copy.start()
        require_in("greet@7 created", apply(copy, greet("c")))
        for version in (1, 11):
            job = submit(copy, {"workflow": f"race@{version}"})
            require(said(copy, job) == f"hello {stored[version]}", version)
    finally:
        copy.kill()


OUTBOX = '[database.shop]\ndriver = "sqlite"\nfile = "shop.db"\noutbox = true\n'


@case("V3: a workflow runs by name from stepctl and HTTP and a step and the outbox",
      ("demo", "sqlite"), OUTBOX)
def _(daemon):
    daemon.start()
    file = daemon.place / "greet.yaml"
    file.write_text(greet("dear") + "---\n" + USERS)
    args = daemon.place / "args.yaml"
    args.write_text("who: no\n")
    require_in("hello", daemon.stepctl("job", "plan", file).stdout)
    daemon.stepctl("job", "test", file, "--args", args)
    require_in("stepctl apply", refused(daemon, "job", "submit", file))
    apply(daemon, greet("dear"), OUTER)
    apply(daemon, greet("old"))
    daemon.stepctl("job", "test", "--workflow", "greet", "--args", args)

    job = daemon.stepctl("job", "submit", "--workflow", "greet@1", "--args", args).stdout.strip()
    require(said(daemon, job) == "hello dear no", "the pinned version did not run")
    require_in("greet@1", daemon.stepctl("job", "show", job).stdout)
    require(said(daemon, submit(daemon, {"workflow": "outer"})) == "hello old Bob", "not latest")
    many = daemon.stepctl("job", "submit", "-", given="workflow: outer\n---\nworkflow: outer\n")
    require(len(many.stdout.split()) == 2, many)
    require_in("stdin:3: error: /args/who", refused(
        daemon, "job", "submit", "-", given="workflow: greet\nargs:\n  who: 7\n"))
    require(post(daemon, "/v1/jobs", ADA, tenant="acme")[0] == 422, "another tenant runs it")

    shop = sqlite3.connect(daemon.place / "shop.db", isolation_level=None)
    shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
    shop.execute("INSERT INTO stepd_outbox (id, kind, content) VALUES ('1', 'job', ?)",
                 (json.dumps({**ADA, "name": "mail"}),))
    jobs = wait_for("the outbox is read", lambda: daemon.get("/v1/jobs?name=mail")["jobs"])
    require(said(daemon, jobs[0]["id"]) == "hello old Ada", "the outbox's job did not run")
    status, prepared = post(daemon, "/v1/jobs", {**ADA, "transaction": {"database": "shop"}})
    require((status, prepared["state"]) == (201, "prepared"), prepared)

    keyed = {**ADA, "key": "k", "on_settled": "return"}
    first = post(daemon, "/v1/jobs", keyed)[1]["id"]
    for deployment in (lambda: apply(daemon, greet("new")),
                       lambda: apply(daemon, greet("new").replace("[who]", "[who, age]"),
                                     flags=["--prune"]),
                       lambda: daemon.stepctl("workflow", "delete", "greet")):
        deployment()
        for path in ("/v1/jobs", "/v1/jobs:batch"):
            status, again = post(daemon, path, keyed)
            require((status, again["id"], again["existing"]) == (200, first, True), again)
    require(post(daemon, "/v1/jobs", {**keyed, "name": "other"})[0] == 422, "other content passes")


@case("V4: a rerun keeps its copy of the workflow unless it asks for the latest")
def _(daemon):
    daemon.start()
    tagged = "tags: {who: {$ref: /args/who}}\n"
    apply(daemon, greet("old") + tagged)
    job = submit(daemon, {**ADA, "name": "mine"})
    plain = submit(daemon, ("demo.noop",))
    said(daemon, job)
    apply(daemon, greet("new").replace("steps:", "steps:\n  - {id: a, step: demo.noop}") + tagged)

    def rerun(*flags):
        return daemon.stepctl("-q", "job", "rerun", "--again", job, *flags).stdout.strip()

    status, answer = post(daemon, "/v1/jobs:act", {
        "verb": "rerun", "latest": True, "again": True, "filter": {"name": "mine"}, "expect": 1})
    require(status == 200 and said(daemon, answer["jobs"][0]["job"]) == "hello new Ada", answer)
    require(said(daemon, rerun()) == "hello old Ada", "the copy was not kept")
    latest = rerun("--latest")
    require(said(daemon, latest) == "hello new Ada", "the latest version did not run")
    made = shown(daemon, latest)
    require((made["workflow"], made["name"], made["origin"]["job"]) ==
            ({"name": "greet", "version": 2}, "mine", job), made)
    require_in("/from", refused(daemon, "job", "rerun", job, "--latest", "--from", "hello"))
    require_in("not started from a workflow", refused(daemon, "job", "rerun", plain, "--latest"))


@case("V6: a subscription follows its workflow and each message makes one letter")
def _(daemon):
    daemon.start()
    apply(daemon, greet("v1"), USERS)
    posted = {"type": "site.came_back", "name": "back",
              "workflow": {"workflow": "greet", "args": {"who": {"$cel": "args.body.name"}}}}
    require([post(daemon, "/v1/subscriptions", posted)[0] for _ in range(2)] == [201, 409], "POST")
    with ThreadPoolExecutor(1) as pool:
        deployed = pool.submit(lambda: [apply(daemon, greet(f"v{n}")) for n in (2, 3, 4)])
        count = 0
        while count < 200 and not deployed.done():
            publish(daemon, f"m{count}", {"name": "Ada"})
            count += 1
        require_in(["subscription users updated", "follows the workflow"], deployed.result()[0])
    require(all(len(letters(daemon, f"m{n}")) == 1 for n in range(count)), "not one letter each")
    daemon.kill()
    daemon.start()
    for kind in ("site.user_added", "site.came_back"):
        publish(daemon, kind, {"name": "Eve"}, kind)
        require(said(daemon, letters(daemon, kind)[0]["job"]) == "hello v4 Eve", kind)

    require_in("stdin:4: error: /job/args/who", refused(
        daemon, "apply", "-", given=USERS.replace("/args/body/name", "/args/name")))
    inline = ("kind: subscription\nname: users\ntype: site.moved\n"
              "job: {steps: [{id: a, step: demo.greet, args: {name: {$cel: args.type}}}]}\n")
    apply(daemon, inline, flags=["--dry-run"])
    apply(daemon, inline)
    publish(daemon, "old type", {"name": "Ada"})
    publish(daemon, "moved", {}, "site.moved")
    require(letters(daemon, "old%20type") == [], "the old type is still delivered")
    require(said(daemon, letters(daemon, "moved")[0]["job"]) == "hello site.moved", "inline steps")
    require_in('"back"', refused(daemon, "workflow", "delete", "greet"))
    for subscription in (("site.came_back", "back"), ("site.moved", "users")):
        daemon.stepctl("subscription", "delete", *subscription)
    daemon.stepctl("workflow", "delete", "greet")
    require_in("users created", apply(daemon, inline))


@case("V4 V6 M13: bad arguments make one dead letter and faults keep the message's body")
def _(daemon):
    daemon.start()
    failing = greet("v1") + "  - {id: no, step: demo.refuse}\n"
    apply(daemon, failing, USERS, "kind: subscription\nname: other\ntype: site.user_added\n"
                                  "job: {steps: [{id: a, step: demo.noop}]}\n")
    bodies = {"missing": {"nmae": "Ada"}, "mistyped": {"name": 7}, "fails": {"name": "Ada", "n": 1}}
    for name, body in bodies.items():
        publish(daemon, name, body)

    def dead(count):
        def found():
            page = daemon.get("/v1/dead-letters")["letters"]
            return len(page) == count and {each["message"]: each for each in page}
        return wait_for(f"{count} letters are dead", found)

    first = dead(3)
    require({each["subscriber"] for each in first.values()} == {"users"}, first)
    require([first[name]["error"]["code"] == "bad_arguments" for name in bodies] ==
            [True, True, False], first)
    require(daemon.get("/v1/status")["dead_letters"] == 3, "they are not counted")
    faults = [daemon.get(f"/v1/messages/{each['id'].replace('/', '%2F')}")["body"]["message"]
              for each in daemon.get("/v1/messages?type=fault:site.user_added")["messages"]]
    require({each["id"]: each["body"] for each in faults} == bodies and len(faults) == 3, faults)

    apply(daemon, greet("v2"), USERS.replace("{$ref: /args/body/name}", "{$cel: args.id}"))
    replay = f"/v1/dead-letters/{first['fails']['number']}:replay"
    copy = wait_for_state(daemon, post(daemon, replay, {})[1]["job"], "failed", "compensated")
    require(copy["workflow"]["version"] == 1, copy)
    daemon.stepctl("message", "replay", dead(3)["fails"]["number"], "--latest")
    daemon.stepctl("message", "replay", first["missing"]["number"])
    for name in ("fails", "missing"):
        job = next(each["job"] for each in letters(daemon, name) if each["subscriber"] == "users")
        require(said(daemon, job) == f"hello v2 {name}", name)


if __name__ == "__main__":
    sys.exit(main())
