#!/usr/bin/env python3
"""Applying queues, limits and schedules; the jobs that name a queue; and why they wait."""

import json
import sqlite3
import sys

from case import (
    case, deeds, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
)

QUEUE = """\
kind: queue
name: accounts
per_key: {key: args.account, concurrency: 1}
"""
LIMIT = """\
kind: limit
name: greetings
step: demo.gr*
rate: 1/h
"""
WORKFLOW = """\
kind: workflow
name: book
queue: accounts
steps: [{id: hold, step: demo.suspend, args: {milliseconds: 600000}}]
"""
SCHEDULE = """\
kind: schedule
name: yearly
cron: "0 0 29 2 *"
job: {workflow: book, args: {account: A-1}}
"""
SUBSCRIPTION = """\
kind: subscription
name: users
type: site.user_added
job: {queue: accounts, steps: [{id: a, step: demo.noop}]}
"""
EVERYTHING = (SCHEDULE, SUBSCRIPTION, WORKFLOW, QUEUE, LIMIT)
NOOP = [step("it", "demo.noop")]
OUTBOX = '[database.shop]\ndriver = "sqlite"\nfile = "shop.db"\noutbox = true\n'


def apply(daemon, *documents, flags=()):
    return daemon.stepctl("apply", "-", *flags, given="---\n".join(documents)).stdout


def refused(daemon, *arguments, given=None):
    answer = daemon.stepctl(*arguments, given=given, check=False)
    require(answer.returncode != 0, f"{arguments} was not refused: {answer}")
    return answer.stderr


def post(daemon, path, body, **more):
    status, text = daemon.ask("POST", path, json.dumps(body), **more)
    return status, json.loads(text)


def names(daemon, kinds):
    return [each["name"] for each in daemon.get(f"/v1/{kinds}")[kinds]]


def token(daemon, name, *flags):
    file = daemon.place / name
    file.write_text(daemon.stepctl("token", "add", name, *flags).stdout)
    return "--token-file", file


def reason(daemon, job, code, *parts):
    """The job's reason with this code, once its message has these parts."""
    def found():
        for each in daemon.get(f"/v1/jobs/{job}/why")["reasons"]:
            if each["code"] == code and all(part in each["message"] for part in parts):
                return each
        return None

    return wait_for(f"job {job} has the reason {code} with {parts}", found, 20)


@case("V1: queues and limits and schedules are applied together and keep their pause")
def _(daemon):
    daemon.start()
    file = daemon.place / "bad.yaml"
    file.write_text("---\n".join([
        QUEUE + "rate: 0/s\n", LIMIT + "overlap: skip\n", WORKFLOW.replace("accounts", "acounts")]))
    require_in([f"{file}:4: error: /rate", "is zero", f"{file}:10: error: /overlap",
                f"{file}:14: error: /queue", '"acounts"'], refused(daemon, "apply", file))
    outer = "kind: workflow\nname: outer\nqueue: other\nsteps:\n  - {id: a, workflow: book}\n"
    nested = "---\n".join([outer, "kind: queue\nname: other\n", WORKFLOW, QUEUE])
    require_in(["stdin:5: error", "queues do not nest"],
               refused(daemon, "apply", "-", given=nested))
    delayed = SUBSCRIPTION.replace("queue: accounts", "delay: 1h")
    require_in("stdin:4: error: /job/delay", refused(daemon, "apply", "-", given=delayed))
    require_in("queue accounts created", apply(daemon, *EVERYTHING, flags=["--dry-run"]))
    require(names(daemon, "queues") + names(daemon, "limits") == [], "something was stored")

    require(apply(daemon, *EVERYTHING).count("created") == 5, "not all are created")
    for kind, name in (("queue", "accounts"), ("limit", "greetings"), ("schedule", "yearly")):
        daemon.stepctl(kind, "pause", name, "--reason", "upgrade")
        require(deeds(daemon, f"pause_{kind}")[0]["object"] == name, "the pause is not audited")
    require(apply(daemon, *EVERYTHING).count("unchanged") == 5, "a repeat changes some")
    require_in(["queue accounts updated", "/per_key/concurrency: 1 -> 2", '"1/h" -> "2/h"'],
               apply(daemon, QUEUE.replace(": 1", ": 2"), LIMIT.replace("1/h", "2/h"),
                     SCHEDULE.replace("0 0", "5 0")))
    daemon.kill()
    daemon.start()
    for path in ("queues/accounts", "limits/greetings", "schedules/yearly"):
        require(daemon.get(f"/v1/{path}")["paused"], f"{path} is no longer paused")
        changed = [post(daemon, f"/v1/{path}:resume", {})[1]["changed"] for _ in range(2)]
        require(changed == [True, False], changed)
    require_in("-02-29T00:05", daemon.get("/v1/schedules/yearly")["next_at"])
    run = post(daemon, "/v1/schedules/yearly:run", {})[1]["job"]
    period = {"from": "2021-01-01T00:00:00Z", "to": "2021-02-01T00:00:00Z", "force": True}
    post(daemon, "/v1/schedules/yearly:backfill", period)
    require_in([f"job={run}", f"to={period['to']} force=true"],
               json.dumps(deeds(daemon, "run_schedule") + deeds(daemon, "backfill_schedule")))

    require_in(['cannot delete the queue "accounts", because the workflow "book" uses it',
                'the subscription "users"', 'the schedule "yearly"'],
               refused(daemon, "queue", "delete", "accounts"))
    require_in('cannot delete the workflow "book", because the schedule "yearly" uses it',
               refused(daemon, "workflow", "delete", "book"))
    require_in('stdin:1: error: the schedule "yearly" uses the queue "accounts" and would break',
               refused(daemon, "apply", "-", given=QUEUE.replace("args.account", "args.user")))
    require_in('"accounts"', refused(daemon, "apply", "-", "--prune", given=WORKFLOW))
    doubtful = [LIMIT.replace("gr*", "gret"), "kind: limit\nname: bare\nstep: demo.noop\n",
                LIMIT.replace("greetings", "typo") + "per_key: {key: args.nmae, rate: 1/s}\n",
                WORKFLOW.replace("demo.suspend", "absent.type"), SCHEDULE]
    warnings = daemon.stepctl("apply", "-", "--dry-run", given="---\n".join(doubtful)).stderr
    require_in(['no loaded step type matches "demo.gret" (did you mean', "has no concurrency",
                'reads the argument "nmae"', '"absent.type"', "is never reached"], warnings)
    require(warnings.count("warning:") == 5, warnings)

    apply(daemon, QUEUE, flags=["--tenant", "acme"])
    pruned = apply(daemon, "kind: queue\nname: other\n", flags=["--prune", "--force"])
    require(pruned.count("deleted") == 4 and names(daemon, "limits") == ["greetings"], pruned)
    require(names(daemon, "queues") == ["other"] and names(daemon, "schedules") == [], pruned)
    require_in("accounts", daemon.stepctl("--tenant", "acme", "queue", "list").stdout)
    posted = {"type": "site.left", "name": "n", "workflow": {"queue": "other", "steps": NOOP}}
    require(post(daemon, "/v1/subscriptions", posted)[0] == 201, "the subscription is refused")
    require_in('the subscription "n"', refused(daemon, "queue", "delete", "other"))
    apply(daemon, QUEUE)
    page = daemon.get("/v1/queues?limit=1")
    require(page["next"] == "accounts" and not page["queues"][0]["paused"], page)
    require(daemon.get("/v1/queues?after=accounts")["queues"][0]["name"] == "other", "no next page")


@case("V1 X6: limits need an administrator and why names no job of another tenant")
def _(daemon):
    daemon.start()
    one = "kind: limit\nname: one\nstep: demo.sleep\nconcurrency: 2\n"
    operator = token(daemon, "operator", "--role", "operate")
    require_in(["stdin:5: error", "role administer"],
               refused(daemon, *operator, "apply", "-", "--dry-run", given=f"{QUEUE}---\n{one}"))
    apply(daemon, QUEUE, flags=operator)
    apply(daemon, one, LIMIT, flags=["--tenant", "acme"])
    for verb in (["list"], ["show", "one"], ["pause", "one"], ["delete", "one"]):
        require_in("role administer", refused(daemon, *operator, "limit", *verb))
    reader = token(daemon, "reader", "--role", "read", "--tenant", "acme")
    require_in('did you mean "accounts"', refused(daemon, "queue", "show", "acounts"))
    require_in("no queue", refused(daemon, *reader, "queue", "show", "accounts"))
    require_in("role operate", refused(daemon, *reader, "queue", "pause", "accounts"))

    sleep = ("demo.sleep", {"milliseconds": 600000})
    foreign, own = submit(daemon, sleep, "--tenant", "acme"), submit(daemon, sleep)
    wait_for("both run", lambda: daemon.get("/v1/limits/one")["running"] == 2)
    waiting = submit(daemon, sleep)
    message = reason(daemon, waiting, "waiting_for_limit", "limit one")["message"]
    require_in(["concurrency 2", f"2 held by job {own} and 1 more", "1 waiting"], message)
    require(foreign not in message, message)
    require_in("the limit one, which a retry does not", refused(daemon, "job", "retry", waiting))
    require("limit show" not in daemon.stepctl(*operator, "job", "why", waiting).stdout, "bad hint")
    require_in("limit one", daemon.get("/v1/jobs?state=waiting")["jobs"][0]["waits_for"])
    holders = {(each["job"], each["step"]) for each in daemon.get("/v1/limits/one")["holders"]}
    require(holders == {(foreign, "it"), (own, "it")}, holders)

    greet = ("demo.greet", {"name": "Ada"})
    wait_for_state(daemon, submit(daemon, greet), "succeeded")
    slowed = reason(daemon, submit(daemon, greet), "waiting_for_limit",
                    "1/h, burst 1", "next permit")
    require(slowed["until"] == daemon.get("/v1/limits/greetings")["next_at"] is not None, slowed)

    apply(daemon, "kind: limit\nname: flaky\nstep: demo.flaky\n"
                  "per_key: {key: tenant, breaker: {failures: 1, pause: 1h}}\n",
          "kind: limit\nname: noop\nstep: demo.noop\n")
    broken = reason(daemon, submit(daemon, ("demo.flaky", {"failures": 9})), "waiting_for_limit",
                    '(key "default")', "circuit breaker is open after 1 failure")
    limit = daemon.get("/v1/limits/flaky?key=default")
    require(limit["keys"][0]["breaker"]["retry_at"] == broken["until"], limit)
    require(limit["attention"] and limit["open_breakers"] == 1, limit)
    daemon.stepctl("limit", "pause", "noop")
    parent = submit(daemon, ("demo.split", {"subtasks": 2}))
    paused = reason(daemon, parent, "waiting_for_limit", "child", "the limit is paused")
    require(paused["next"] == ["POST /v1/limits/noop:resume"], paused)
    daemon.stepctl("limit", "delete", "noop")
    wait_for_state(daemon, parent, "succeeded")


@case("Q1 K1: a job names its queue and start time wherever it comes from",
      ("demo", "sqlite"), OUTBOX)
def _(daemon):
    daemon.start()
    file = daemon.place / "job.json"
    file.write_text(json.dumps(
        {"queue": "accounts", "delay": "2h", "args": {"account": 1}, "steps": NOOP}))
    for verb in ("plan", "test"):
        require_in('names the queue "accounts"', daemon.stepctl("job", verb, file).stderr)
    require_in('/queue: names the queue "accounts"', refused(daemon, "job", "submit", file))
    apply(daemon, QUEUE, WORKFLOW, "kind: queue\nname: other\n")
    require_in("/args: do not yield a key", refused(daemon, "job", "submit", "--workflow", "book"))

    book = {"workflow": "book", "args": {"account": "A-1"}}
    calling = {"steps": [{"id": "inner", **book}]}
    daemon.stepctl("job", "test", "-", given=json.dumps(calling))
    holder = submit(daemon, book)
    reason(daemon, holder, "suspended")
    facts = ('queue accounts (key "A-1")', f"1 held by job {holder}")
    second = submit(daemon, book)
    reason(daemon, second, "waiting_for_queue", *facts, "1 waiting for this key")
    daemon.stepctl("job", "pause", holder)
    stuck = reason(daemon, second, "waiting_for_queue", f"{holder} (paused)")
    require(stuck["next"] == [f"GET /v1/jobs/{holder}/why"], stuck)
    body = reason(daemon, submit(daemon, calling), "waiting_for_queue", *facts)["child"]
    require(shown(daemon, body)["queue"] == "accounts", "the sub-workflow has lost its queue")
    queue = daemon.get("/v1/queues/accounts")
    require((queue["running"], queue["waiting"], queue["holders"], queue["keys"][0]["waiting"]) ==
            (1, 2, [{"job": holder, "key": "A-1"}], 2), queue)

    moved = submit(daemon, {**book, "queue": "other"})
    daemon.stepctl("job", "cancel", moved)
    wait_for_state(daemon, moved, "cancelled")
    again = daemon.stepctl("-q", "job", "rerun", moved, "--latest", "--again").stdout.strip()
    require(shown(daemon, again)["queue"] == "other", "the rerun has lost the queue of its submit")

    shop = sqlite3.connect(daemon.place / "shop.db", isolation_level=None)
    shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
    for name in ("other", "gone"):
        job = {"name": name, "queue": name, "delay": "1h", "steps": NOOP}
        shop.execute("INSERT INTO stepd_outbox (id, kind, content) VALUES (?, 'job', ?)",
                     (name, json.dumps(job)))
    listed = wait_for("the outbox is read", lambda: daemon.get("/v1/jobs?name=other")["jobs"])
    spawned = shown(daemon, listed[0]["id"])
    require(reason(daemon, spawned["id"], "delayed")["until"] == spawned["run_at"], spawned)
    parked = wait_for("one is refused", lambda: daemon.get("/v1/jobs?state=parked")["jobs"])[0]
    require_in('names the queue "gone"', parked["waits_for"])

    keyed = {"name": "keyed", "key": "k", "queue": "other", "run_at": "2020-01-01T01:00:00+01:00",
             "steps": NOOP}
    first = submit(daemon, keyed)
    done = wait_for_state(daemon, first, "succeeded")
    gates = [each["gate"] for each in daemon.journal(first) if each["type"] == "admitted"]
    require(gates == ["start_time", "queue"], gates)
    require(done["run_at"].startswith("2020-01-01T00:00"), done)
    daemon.stepctl("queue", "delete", "other")
    require(submit(daemon, keyed) == first, "a repeat does not find the first job")
    require_in("unknown_queue", post(daemon, "/v1/jobs", {**keyed, "key": "new"})[1]["code"])
    export = daemon.stepctl("job", "export", "--tag", "queue=other", "--name", "keyed").stdout
    daemon.stepctl("job", "delete", first)
    daemon.stepctl("job", "import", "-", given=export)
    imported = shown(daemon, first)
    require(all(imported[name] == done[name] for name in ("queue", "run_at", "tags")), imported)


if __name__ == "__main__":
    sys.exit(main())
