"""Fills a store with every kind of record, for the tests of moves and downgrades."""

import json

import notes_plugin
import released_instances as instances
from case import require, run_stepd, step, submit, wait_for, wait_for_state
from held_calls import apply

WITH = {"plugins": ("demo", "message", "wait"),
        "config": notes_plugin.CONFIG + '[secret.hook]\nfile = "PLACE/hook"\nwebhooks = true\n'}
NOOP = step("it", "demo.noop")
DEFINITIONS = (
    {"kind": "workflow", "name": "loop", "steps": [
        {"id": "each", "for_each": [1, 2], "step": "wait.event", "args": {"key": "go"}}]},
    {"kind": "subscription", "name": "heard", "type": "site.hello", "job": {"steps": [NOOP]}},
    {"kind": "queue", "name": "single", "concurrency": 1},
    {"kind": "limit", "name": "calm", "step": "demo.greet", "concurrency": 1},
    {"kind": "schedule", "name": "yearly", "every": "365d", "job": {"workflow": "loop"}},
    {"kind": "webhook", "name": "hook", "scheme": "github", "secret": {"$secret": "hook"},
     "type": "site.hook"},
)


def add_settled_jobs(daemon):
    two_steps = {"key": "two", "idempotency": "key", "tags": {"order": "17"},
                 "steps": [step("first", "demo.undoable", {"note": "a"}, for_each=[1]), NOOP]}
    done = submit(daemon, two_steps)
    wait_for_state(daemon, done, "succeeded")
    rerun = daemon.stepctl("-q", "job", "rerun", done, "--from", "it").stdout.strip()
    wait_for_state(daemon, rerun, "succeeded")
    exported = submit(daemon, ("demo.noop",))
    wait_for_state(daemon, exported, "succeeded")
    line = daemon.stepctl("job", "export", "--job", exported).stdout
    daemon.ask("DELETE", f"/v1/jobs/{exported}")
    daemon.stepctl("job", "import", "-", given=line)


def add_messages(daemon):
    for kind, what in (("notes.start", None), ("notes.say", "refuse"), ("site.hello", None)):
        notes_plugin.publish(daemon, kind, what)
    notes_plugin.dead_letters(daemon, 1)
    daemon.stepctl("event", "send", "unused")


def add_instance_of_drained_worker(daemon):
    with instances.worker(daemon, instances.TREE):
        worker, = wait_for("the worker", lambda: daemon.get("/v1/workers")["workers"])
        wait_for("the function", lambda: "cart.cart" in json.dumps(daemon.get("/v1/workflows")))
        instances.send(daemon, "add", "lamp")
        instances.reply(daemon, "lamp")
        daemon.stepctl("worker", "drain", worker["name"], "--wait")


def fill(daemon):
    """Starts the daemon, and returns the jobs that `finish` ends."""
    (daemon.place / "hook").write_text("a long enough secret", "utf-8")
    (daemon.place / "hook").chmod(0o600)
    notes_plugin.start(daemon)
    apply(daemon, *DEFINITIONS)
    daemon.stepctl("token", "add", "ann", "--role", "read")
    add_settled_jobs(daemon)
    add_messages(daemon)
    add_instance_of_drained_worker(daemon)
    submit(daemon, {"steps": [step(name, f"no.{name}", after=[]) for name in ("one", "two")]})
    jobs = [submit(daemon, {"workflow": "loop", "queue": "single"}) for _ in range(2)]
    wait_for_state(daemon, jobs[0], "waiting")
    return jobs


def finish(daemon, jobs):
    for _ in range(2 * len(jobs)):
        daemon.stepctl("event", "send", "go")
    for job in jobs:
        wait_for_state(daemon, job, "succeeded")
    require(instances.reply(daemon, "lamp") == 4, "the stored reply has changed")
    daemon.stop()
    checked = run_stepd(daemon, "--moved")
    require(checked.returncode == 0 and "damage" not in checked.stderr, checked.stderr)
