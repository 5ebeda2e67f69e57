#!/usr/bin/env python3
"""What a changed definition does to waiting and running work, and what `apply` warns of."""

import json
import shutil
import sys

from case import case, main, require, require_in, shown, step, submit, wait_for, wait_for_state
from held_calls import apply, wait_for_counts

WAITS = ("demo", "wait")
GATE = [step("it", "wait.event", {"key": "go"})]
NOOP = [step("it", "demo.noop")]


def queue(name="accounts", key="args.account", **more):
    keyed = {"per_key": {"key": key, "concurrency": 1}} if key else {}
    return {"kind": "queue", "name": name, **keyed, **more}


def workflow(name="book", steps=None, **more):
    return {"kind": "workflow", "name": name, "steps": steps or GATE, **more}


def run(daemon, name="book", *flags):
    return submit(daemon, {"workflow": name, "args": {"account": "A", "user": "U"}}, *flags)


def ask_apply(daemon, *documents, **more):
    status, text = daemon.ask("POST", "/v1/definitions:apply",
                              json.dumps({"documents": documents, **more}))
    return status, json.loads(text)


def effects(daemon, *documents, **more):
    """The effects of a dry run as "NAME CODE", with "!" behind those that need force."""
    status, plan = ask_apply(daemon, *documents, dry_run=True, **more)
    require(status == 200, plan)
    found = {f"{change['name']} {each['code']}{'!' * each['needs_force']}"
             for change in plan["changes"] for each in change["effects"]}
    require(plan["lacks_force"] == any("!" in each for each in found), plan)
    if plan["lacks_force"]:
        status, problem = ask_apply(daemon, *documents, **more)
        require((status, problem.get("code")) == (409, "force_needed"), problem)
    return found


def require_effects(daemon, documents, *expected, **more):
    found = effects(daemon, *documents, **more)
    require(found == set(expected), f"{documents}: {found}")


def warnings(daemon, *documents):
    """Stores the documents, and returns the warnings as "CODE POINTER" and as one text."""
    status, plan = ask_apply(daemon, *documents)
    require(status == 200, plan)
    warnings = plan["warnings"]
    return (sorted(f"{each['code']} {each['pointer'].split('/', 3)[3]}" for each in warnings),
            "\n".join(each["message"] for each in warnings))


def needs_force(daemon, *arguments, given=None):
    answer = daemon.stepctl(*arguments, given=given, check=False)
    require(answer.returncode == 1, answer)
    require_in("--force", answer.stderr)
    return answer.stderr


@case("V7: a change that breaks the promise of a busy queue needs force", WAITS)
def _(daemon):
    daemon.start()
    book = workflow(queue="accounts")
    apply(daemon, queue(), queue("ledger"), book)
    renamed = [queue("ledger"), workflow(queue="ledger")]
    require_effects(daemon, renamed, prune=True)
    require_effects(daemon, [queue(key="args.user")])
    jobs = [run(daemon) for _ in range(3)]
    wait_for_counts(daemon, "queues/accounts", running=1, waiting=2)

    kept, left = "book jobs_keep_copy", "book queue_left!"
    require_effects(daemon, [queue(), book])
    require_effects(daemon, [queue(description="serial")])
    require_effects(daemon, [queue(concurrency=5)], "accounts new_numbers")
    require_effects(daemon, [queue(overlap="skip")], "accounts new_overlap")
    require_effects(daemon, [queue(key="args.user")], "accounts key_changed!")
    require_effects(daemon, [queue(key=None)], "accounts key_removed!", "accounts new_numbers")
    require_effects(daemon, [queue(key=None, concurrency=1)],
                    "accounts key_removed", "accounts new_numbers")
    require_effects(daemon, [workflow(steps=NOOP, queue="accounts")], kept)
    require_effects(daemon, [workflow(queue="ledger")], kept, left)
    require_effects(daemon, [workflow()], kept, left)
    require_effects(daemon, renamed, kept, left, "accounts waiters_released!", prune=True)
    require_in(["start at once, beside the running ones (1) (needs --force)", "jobs (3) keep the"],
               apply(daemon, *renamed, flags=["--prune", "--dry-run"]))
    require_in(["stdin:1: error", "nothing was stored"],
               needs_force(daemon, "apply", "-", given=json.dumps(renamed)))

    # Deleting the workflow first is no way round.
    daemon.stepctl("workflow", "delete", "book")
    require_effects(daemon, [workflow(queue="ledger")], left)
    require_in("waiting jobs (2)", needs_force(daemon, "queue", "delete", "accounts"))
    require(daemon.ask("DELETE", "/v1/queues/accounts?force=false")[0] == 409, "it is deleted")
    wait_for_counts(daemon, "queues/accounts", running=1, waiting=2)
    daemon.stepctl("queue", "delete", "accounts", "--force")
    daemon.stepctl("event", "send", "go", "--job", jobs[2])
    wait_for_state(daemon, jobs[2], "succeeded")


@case("V7: delayed jobs and sub-workflows and earlier versions count for force", WAITS)
def _(daemon):
    daemon.start()
    outer = workflow("outer", [*GATE, {"id": "sub", "workflow": "book", "args": {"account": "A"}}])
    pinned = workflow("pinned", [{"id": "sub", "workflow": "book@1"}])
    apply(daemon, workflow())
    apply(daemon, queue(), queue("single", None, concurrency=1), workflow(queue="accounts"),
          outer, pinned)
    parent = run(daemon, "outer")
    require_effects(daemon, [workflow(queue="single")], "outer jobs_keep_copy", "outer queue_left!")
    changes = ask_apply(daemon, workflow(queue="single"), dry_run=True)[1]["changes"]
    require([(each["name"], each["action"], each["follows"]) for each in changes] ==
            [("book", "updated", []), ("outer", "unchanged", ["book"])], changes)
    require_in('"outer"', needs_force(daemon, "workflow", "delete", "book@2"))
    daemon.stepctl("job", "cancel", parent)
    wait_for_state(daemon, parent, "cancelled")
    daemon.stepctl("workflow", "delete", "book@2")

    submit(daemon, {"queue": "accounts", "args": {"account": "A"}, "delay": "1h", "steps": NOOP})
    require_effects(daemon, [queue(key="args.account + ''")])
    require_effects(daemon, [queue(key="args.user")], "accounts key_missing!")
    require_in("delayed", needs_force(daemon, "queue", "delete", "accounts"))

    submit(daemon, {"queue": "single", "steps": GATE})
    wait_for_counts(daemon, "queues/single", running=1, waiting=0)
    require_effects(daemon, [queue("single")], "single key_added!", "single new_numbers")
    require_effects(daemon, [queue("single", concurrency=1)],
                    "single key_added", "single new_numbers")
    apply(daemon, queue("single", concurrency=1))
    require_effects(daemon, [queue("single", concurrency=5)], "single key_changed!",
                    "single new_numbers")
    require_in("running jobs (1)", needs_force(daemon, "queue", "delete", "single"))
    require_in("single updated", apply(daemon, queue("single"), flags=["--force"]))


@case("V7: changes of schedules and subscriptions and limits tell their effects", WAITS)
def _(daemon):
    daemon.start()
    job = {"queue": "single", "steps": GATE}
    yearly = {"kind": "schedule", "name": "yearly", "cron": "@yearly", "overlap": "queue_all",
              "job": job}
    users = {"kind": "subscription", "name": "users", "type": "site.joined", "job": job}
    limit = {"kind": "limit", "name": "greetings", "step": "demo.greet", "if": "true",
             "per_key": {"key": "args.name", "concurrency": 1}}
    single = queue("single", None, concurrency=1)
    apply(daemon, single, yearly, users, limit)
    for _ in range(3):
        daemon.stepctl("schedule", "run", "yearly")
    daemon.ask("POST", "/v1/messages", json.dumps({"id": "m", "type": "site.joined", "body": {}}))
    wait_for_counts(daemon, "queues/single", running=1, waiting=1)

    for each in (yearly, users):
        require_effects(daemon, [{**each, "job": {"steps": GATE}}],
                        f"{each['name']} jobs_keep_copy", f"{each['name']} queue_left!")
    require_effects(daemon, [{**yearly, "overlap": "allow"}],
                    "yearly jobs_keep_copy", "yearly new_overlap")
    require_effects(daemon, [{**users, "type": "site.left"}],
                    "users jobs_keep_copy", "users type_dropped")
    require_effects(daemon, [single, users], "yearly jobs_keep_copy", "yearly waiters_remain",
                    prune=True)
    daemon.stepctl("schedule", "pause", "yearly")
    require_effects(daemon, [single, users], "yearly jobs_keep_copy", "yearly hold_released!",
                    prune=True)
    require_in("its pause holds (2)", needs_force(daemon, "schedule", "delete", "yearly"))
    daemon.stepctl("schedule", "delete", "yearly", "--force")

    daemon.stepctl("limit", "pause", "greetings")
    greeting = submit(daemon, ("demo.greet", {"name": "Ada"}))
    wait_for_counts(daemon, "limits/greetings", running=0, waiting=1)
    require_effects(daemon, [{**limit, "if": "false"}], "greetings new_match")
    require_effects(daemon, [{**limit, "per_key": {"key": "tenant", "concurrency": 1}}],
                    "greetings key_changed!")
    require_in("waiting calls (1) start", daemon.stepctl("limit", "delete", "greetings").stdout)
    wait_for_state(daemon, greeting, "succeeded")


@case("V2 V6: apply notices other digits and changed step types and a reverted version")
def _(daemon):
    def price(amount, **more):
        return workflow("price", [{"id": "a", "output": {"amount": amount}}], **more)

    users = {"kind": "subscription", "name": "users", "type": "site.joined",
             "job": {"steps": [step("it", "demo.greet", {"name": "Ada"})]}}
    broken = {"kind": "subscription", "name": "broken", "type": "site.left",
              "job": {"steps": [{"id": "a", "fail": {"code": "no", "message": "no"}}]}}
    daemon.start()
    apply(daemon, price(1.0), users, broken)
    require_in("price@2 updated", apply(daemon, price(1)))
    require('"amount":1}' in daemon.ask("GET", "/v1/workflows/price")[1], "the digits are lost")
    require(warnings(daemon, price(1.0, version=2))[0] ==
            ["number_spelling steps/0/output/amount"], "other digits are dropped silently")
    found, text = warnings(daemon, price(1.0, version=1))
    require(found == ["later_version version"] and "still run price@2" in text, text)
    require(warnings(daemon, price(1.0, version=1), price(1, version=2))[0] == [], "both are given")

    daemon.ask("POST", "/v1/messages", json.dumps({"id": "m", "type": "site.left", "body": {}}))
    wait_for("the delivery is dead", lambda: daemon.get("/v1/dead-letters")["letters"])
    require("broken dead_letters_orphaned" in effects(daemon, users, prune=True), "it is not told")

    require_in("users unchanged", apply(daemon, users))
    daemon.stop()
    with (daemon.place / "stepd.toml").open("a", encoding="utf-8") as config:
        config.write("\n[retry.plain]\nattempts_max = 2\n")
    daemon.start()
    require_in(["users updated", "step types that are loaded now"], apply(daemon, users))
    require_in("users unchanged", apply(daemon, users))


@case("V1 J13: apply refuses misspelt arguments and placeholders, and warns of a bad default")
def _(daemon):
    daemon.start()
    schema = {"type": "object", "additionalProperties": False,
              "$defs": {"count": {"type": "integer", "minimum": 1}},
              "properties": {"total": {"$ref": "#/$defs/count", "default": 0},
                             "good": {"$ref": "#/$defs/count", "default": 1}}}
    slips = {"cel": {"$cel": "args.totl"}, "ref": {"$ref": "/args/totl"}, "url": "/${args.total}"}
    fine = {"shell": "${HOME}", "kept": {"$literal": "${args.total}"},
            "text": {"$text": "${args.total}"}}
    loop = {"id": "b", "for_each": "[1]", "as": "row", "step": "demo.greet",
            "args": {"name": "${{ row }}"}}
    status, answer = ask_apply(
        daemon, workflow(steps=[{"id": "a", "output": slips | fine}, loop], args_schema=schema),
        {"kind": "schedule", "name": "yearly", "cron": "@yearly",
         "job": {"args": {"day": "${scheduled_at}"}, "steps": NOOP}})
    found = sorted(f"{each['code']} {each['pointer'].split('/', 3)[3]}"
                   for each in answer["errors"])
    require(status == 422 and found == [
        "never_there steps/0/output/cel", "never_there steps/0/output/ref",
        "placeholder_in_string job/args/day", "placeholder_in_string steps/0/output/url",
        "placeholder_in_string steps/1/args/name"], found)
    require_in(['did you mean \\"total', "$text"], json.dumps(answer))

    right = {"steps": [{"id": "a", "output": fine}], "args_schema": schema}
    status, answer = ask_apply(daemon, queue(), workflow(**right, queue="accounts"))
    require(status == 422 and answer["errors"][0]["pointer"].endswith("/queue"), answer)
    found, text = warnings(daemon, workflow(**right))
    require(found == ["bad_default args_schema/properties/total/default"], found)
    require_in("must be at least 1", text)


@case("J8: the plugins of a folder that is no longer configured execute nothing", WAITS)
def _(daemon):
    daemon.start()
    daemon.stop()
    old, new = daemon.place / "plugins", daemon.place / "production"
    new.mkdir()
    shutil.copy(old / "wait.so", new)
    shutil.rmtree(old)
    daemon.start()  # The folder is still configured, so it is only unreachable.
    wait_for_state(daemon, submit(daemon, ("demo.noop",)), "succeeded")
    daemon.stop()

    daemon.command[daemon.command.index(str(old))] = str(new)
    daemon.start()
    job = submit(daemon, ("demo.noop",))
    wait_for("the job waits for its plugin",
             lambda: "demo.noop" in json.dumps(daemon.get(f"/v1/jobs/{job}/why")["reasons"]))
    require(shown(daemon, job)["steps"][0]["attempts"] == 0, shown(daemon, job))
    loaded = [each["id"] for each in daemon.get("/v1/plugins")["plugins"]
              if each["state"] == "loaded"]
    require(loaded == ["wait"], loaded)


@case("V5: aliases repeat values and steps have descriptions", ())
def _(daemon):
    def submitted(output):
        yaml = f"steps:\n  - id: a\n    description: A note.\n    output: {output}\n"
        return daemon.stepctl("-q", "job", "submit", "-", given=yaml, check=False)

    daemon.start()
    answer = submitted("[&m {a: &n 1, b: 2}, *n, {<<: *m}, {<<: *m, a: 3}, {b: ',', <<: *m, c: 4}]")
    output = wait_for_state(daemon, answer.stdout.strip(), "succeeded")["output"]
    require(output == [{"a": 1, "b": 2}, 1, {"a": 1, "b": 2}, {"a": 3, "b": 2},
                       {"a": 1, "b": ",", "c": 4}], output)

    doubling = ", ".join(f"&a{n + 1} [*a{n}, *a{n}]" for n in range(40))
    for wrong, says in (("&x [*x]", "stdin:4:17: the alias"), ("[&x 1, {<<: *x}]", "one alias"),
                        ("[&x {}, {<<: [*x]}]", "one alias"),
                        (f"[&a0 {'x' * 1000}, {doubling}]", "16 MiB")):
        require_in(says, submitted(wrong).stderr)


if __name__ == "__main__":
    sys.exit(main())
