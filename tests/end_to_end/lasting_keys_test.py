#!/usr/bin/env python3
"""Jobs with a key, which an application submits again after a restore."""

import json
import subprocess
import sys
import uuid

import notes_plugin
import set_and_submit_test as functions
import transactions_test as transactions
from case import CASES, case, main, require, require_in, step, submit, wait_for, wait_for_state
from held_calls import apply, submit_all
from released_instances import PYTHON, TREE, environment_of
from stores import back_up, remove_store, restore

CASES.clear()  # These were the cases of the imported files.

ORDER = {"key": "order-17", "idempotency": "key", "steps": [
    step("charge", "notes.act", {"what": "charge"}),
    {"id": "mails", "for_each": [1], "step": "notes.act", "args": {"what": "mail"}}]}


def keys_of_run(daemon, start):
    """Returns the idempotency keys of the calls of the job whose id `start` returns."""
    before = len(notes_plugin.all_notes(daemon))
    wait_for_state(daemon, start(), "succeeded")
    return [note["key"] for note in notes_plugin.all_notes(daemon)[before:]]


def keys_of(daemon, job, *flags):
    return keys_of_run(daemon, lambda: submit(daemon, job, *flags))


def without(job, field):
    return {name: value for name, value in job.items() if name != field}


def lose_newer_jobs(daemon, backup):
    daemon.stop()
    restore(daemon, backup)
    daemon.start()


@case("A14: a job that is submitted again after a restore has the same keys", (),
      notes_plugin.CONFIG)
def _(daemon):
    notes_plugin.start(daemon)
    backup = back_up(daemon)
    first = keys_of(daemon, ORDER)
    plain = without(ORDER, "idempotency")
    first_plain = keys_of(daemon, plain | {"key": "order-18"})
    first_of_other_content = keys_of(daemon, plain | {"key": "order-20"})

    lose_newer_jobs(daemon, backup)

    require(len(set(first)) == 2 and keys_of(daemon, plain, "--idempotency", "key") == first, first)
    require(keys_of(daemon, plain) == [], "the field counts as content")
    require(keys_of(daemon, plain | {"key": "order-18"}) == first_plain, first_plain)
    rerun = ("-q", "job", "rerun", "--again", submit(daemon, ORDER))
    others = [*first_plain, *first_of_other_content,
              *keys_of(daemon, plain | {"key": "order-20", "name": "other"}),
              *keys_of(daemon, ORDER | {"key": "order-19"}),
              *keys_of_run(daemon, lambda: daemon.stepctl(*rerun).stdout.strip())]
    submit(daemon, ORDER, "--tenant", "acme", "--wait")
    others += [note["key"] for note in notes_plugin.all_notes(daemon)[-2:]]
    daemon.stop()
    remove_store(daemon)
    daemon.start()
    others += keys_of(daemon, ORDER)
    require(len({*first, *others}) == 16, f"other work shares a key: {first} {others}")


@case("A14 A11: a key that is used again for the same content gives new idempotency keys", (),
      notes_plugin.CONFIG + '[retention]\nsucceeded = "1s"\nkeys = "2s"\n')
def _(daemon):
    notes_plugin.start(daemon)
    job = {"key": str(uuid.uuid4()), "steps": ORDER["steps"][:1]}

    def next_key():
        before = len(notes_plugin.all_notes(daemon))
        wait_for("the key has expired", lambda: submit(daemon, job) and len(
            notes_plugin.all_notes(daemon)) > before, interval=0.3)
        return notes_plugin.all_notes(daemon)[before]["key"]

    keys = [next_key() for _ in range(3)]
    require(len(set(keys)) == 3, keys)


@case("A14 Q2: jobs of a batch keep their order if one takes its key over", (), notes_plugin.CONFIG)
def _(daemon):
    notes_plugin.start(daemon)
    apply(daemon, {"kind": "queue", "name": "line", "concurrency": 1})
    jobs = {what: {"key": what, "queue": "line", "on_settled": "rerun_unsuccessful",
                   "steps": [step("it", "notes.act", {"what": what})]} for what in ("refuse", "b")}
    wait_for_state(daemon, submit(daemon, jobs["refuse"]), "failed")

    wait_for_state(daemon, submit_all(daemon, jobs)["b"], "succeeded")

    notes = notes_plugin.all_notes(daemon)
    require([note["what"] for note in notes] == ["refuse", "refuse", "b"], notes)
    require(len({note["key"] for note in notes}) == 3, notes)


@case("A14: a transaction can be tried again and its steps keep their keys", ("sqlite",),
      transactions.CONFIG + notes_plugin.CONFIG)
def _(daemon):
    notes_plugin.start(daemon)
    backup = back_up(daemon)
    orders = transactions.orders_of(daemon)
    job = ORDER | {"transaction": {"database": "orders-default", "check_after": "1h"}}
    rolled_back = transactions.prepare(daemon, job)["id"]
    require_in("discarded", daemon.stepctl("job", "check", rolled_back, "--wait", "20s").stdout)

    def commit():
        prepared = transactions.prepare(daemon, job)
        transactions.place_order(orders, prepared, "Ada")
        daemon.stepctl("job", "check", prepared["id"], "--wait", "20s")
        return prepared["id"]

    first = keys_of_run(daemon, commit)
    lose_newer_jobs(daemon, backup)
    require(len(first) == 2 and keys_of(daemon, ORDER) == first, first)


@case("A14 H8: a function that submits the job again gives it the same keys", (),
      notes_plugin.CONFIG)
def _(daemon):
    notes_plugin.start(daemon)
    backup = back_up(daemon)
    first = keys_of(daemon, ORDER)
    lose_newer_jobs(daemon, backup)
    submit(daemon, functions.order())
    flow = functions.join(daemon, functions.FLOW)

    again = keys_of_run(daemon, lambda: functions.submitted_id(
        functions.next_turn(flow, flow.take("call"), functions.submission(ORDER))))

    require(len(first) == 2 and again == first, (first, again))


@case("A14: the packages state the field and never make up the key", (), notes_plugin.CONFIG)
def _(daemon):
    notes_plugin.start(daemon)
    daemon.stepctl("apply", "-", given=json.dumps(
        {"kind": "workflow", "name": "order", "steps": ORDER["steps"]}))
    environment = environment_of(daemon) | {"PYTHONPATH": str(TREE / "sdk/python/src")}
    backup = back_up(daemon)

    def python(arguments):
        return [PYTHON, "-B", "-c", "import stepd\nprint(stepd.Client().start("
                f"'order', idempotency='key', {arguments}).id)"]

    def node(options):
        return ["node", "-e", f'new (require("{TREE}/sdk/node").Client)().start("order", {{}}, '
                f'{{idempotency: "key", {options}}}).then((job) => {{'
                "console.log(job.id); process.exit(); })"]

    def run(command):
        return subprocess.run(command, env=environment, capture_output=True, text=True,
                              check=False, timeout=60)

    first = keys_of_run(daemon, lambda: run(python("key='order-17'")).stdout.strip())
    lose_newer_jobs(daemon, backup)
    again = keys_of_run(daemon, lambda: run(node('key: "order-17"')).stdout.strip())
    require(len(first) == 2 and again == first, (first, again))
    for command in (python(""), node("")):
        require_in("needs a key of your own", run(command).stderr)


@case("A14 J6: the field needs a key and excludes a new run under the same key")
def _(daemon):
    daemon.start()
    for job, says in ((without(ORDER, "key"), ["/idempotency", "needs a key"]),
                      (ORDER | {"idempotency": "order-17"}, ["/idempotency", "the word"]),
                      (ORDER | {"on_settled": "rerun_unsuccessful"}, ["/on_settled", "remove it"])):
        status, text = daemon.ask("POST", "/v1/jobs", json.dumps(job))
        require(status == 422, text)
        require_in(says, text)


if __name__ == "__main__":
    sys.exit(main())
