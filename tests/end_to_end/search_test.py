#!/usr/bin/env python3
"""Tags, the filters of lists and bulk actions, and export and import."""

import base64
import contextlib
import hashlib
import json
import sqlite3
import sys
import time

from case import (case, deeds, main, require, require_in, require_in_time, shown, step, submit,
                  wait_for_state)
from stores import edit_store, on_postgres, remove_store


def tagged(daemon, tags, kind="demo.noop", args=None, state="succeeded", **more):
    job = submit(daemon, {"tags": tags, "steps": [step("it", kind, args)], **more})
    wait_for_state(daemon, job, state)
    return job


def listed(daemon, *flags):
    return daemon.stepctl("-q", "job", "list", *flags).stdout.split()


def require_listed(daemon, flags, *jobs):
    found = listed(daemon, *flags.split())
    require(found == list(jobs), f"{flags} lists {found}, not {jobs}")


def refused(daemon, words, *parts, code=1):
    ran = daemon.stepctl(*words.split(), check=False)
    require(ran.returncode == code, f"{words} ended with {ran.returncode}: {ran.stderr}")
    require_in(parts, ran.stderr)


@case("R1 R2: jobs are found and acted on by tag and time and error and step type")
def _(daemon):
    daemon.start()
    good = tagged(daemon, {"account": "A-1", "shop": "a=b&c"})
    declined = tagged(daemon, {"account": "A-1"}, "demo.refuse", {"code": "declined"}, "failed")
    other = tagged(daemon, {"account": "A-2"}, "demo.refuse", {"code": "declined"}, "failed")
    parent = tagged(daemon, {"account": "A-3"}, "demo.split", {"subtasks": 2})
    # Its second step fails without a call; the third only ends with the job.
    mixed = submit(daemon, {"steps": [
        step("a", "demo.noop"), step("b", "demo.greet", {"name": {"$cel": "steps.a.output"}}),
        step("c", "demo.suspend", {"milliseconds": 3600000}, after=[])]})
    wait_for_state(daemon, mixed, "failed")
    foreign = submit(daemon, {"tags": {"account": "A-1"}, "steps": [step("it", "demo.noop")]},
                     "--tenant", "acme")
    daemon.kill()
    daemon.start()

    require(shown(daemon, good)["tags"] == {"account": "A-1", "shop": "a=b&c"}, "its tags")
    require_in("account=A-1", daemon.stepctl("job", "show", good).stdout)
    require_listed(daemon, "--tag account=A-1", declined, good)
    require_listed(daemon, "--tag account=A-1 --tag shop=a=b&c", good)
    require_listed(daemon, "--tag account=A-1 --all-tenants", foreign, declined, good)
    require_listed(daemon, "--tag account=A-3", parent)
    require_listed(daemon, "--error declined", other, declined)
    require_listed(daemon, "--error declined --tag account=A-1 --since 2d", declined)
    require_listed(daemon, "--error bad_arguments --tag failed_step=demo.greet", mixed)
    require_listed(daemon, "--tag failed_step=demo.suspend")
    require_listed(daemon, "--step demo.suspend --state failed", mixed)
    require_listed(daemon, "--until 1h")
    since, until = (shown(daemon, job)["created_at"] for job in (declined, parent))
    require_listed(daemon, f"--since {since} --until {until}", other, declined)

    rerun = daemon.stepctl("job", "rerun", "--error", "declined", "--tag", "account=A-2",
                           "--since", "1h", "--yes").stdout.strip()
    wait_for_state(daemon, rerun, "failed")
    require_listed(daemon, "--tag account=A-2 --error declined", rerun, other)
    daemon.stepctl("job", "delete", "--step", "demo.refuse", "--until", until, "--yes")
    require_listed(daemon, "--error declined", rerun)

    refused(daemon, "job list --tag account", "NAME=VALUE")
    refused(daemon, "job list --since yesterday", "since", "such as 2d")
    refused(daemon, "job list --since 1h --until 2h", "before since")
    refused(daemon, "job delete --workflow order@x --yes", "order@3")
    refused(daemon, f"job retry {good} --step it", "not both", code=2)
    status, text = daemon.ask("POST", "/v1/jobs:act", json.dumps(
        {"verb": "delete", "filter": {"error": ""}}))
    require(status == 422 and "/filter/error" in text, text)


FLOWS = """\
kind: workflow
name: order
tags: {account: {$ref: /args/account}}
steps:
  - id: lines
    for_each: "[1, 2]"
    steps:
      - {id: reserve, step: demo.undoable, args: {note: NOTE}}
      - {id: approve, step: wait.event, args: {key: approval}}
---
kind: subscription
name: orders
type: shop.ordered
job: {workflow: order, args: {$ref: /args/body}}
"""


@case("R1 R3 F7: workflow jobs are found and their bodies hear for them and go with them",
      ("demo", "wait"))
def _(daemon):
    daemon.start()
    daemon.stepctl("apply", "-", given=FLOWS)
    first = submit(daemon, {"workflow": "order", "args": {"account": 17}})
    for _ in range(2):
        daemon.stepctl("event", "send", "approval", "--job", first)
    wait_for_state(daemon, first, "succeeded")
    daemon.stepctl("apply", "-", given=FLOWS.replace("NOTE", "changed"))
    daemon.stepctl("message", "publish", "shop.ordered", '{"account": "A-2"}')
    (second,) = listed(daemon, "--tag", "account=A-2")

    require(shown(daemon, first)["tags"] == {"account": "17", "workflow": "order"}, "its tags")
    require_listed(daemon, "--workflow order", second, first)
    require_listed(daemon, "--workflow order@1", first)
    require_listed(daemon, "--step demo.undoable --no-children", second, first)
    body = daemon.get(f"/v1/jobs/{first}/children")["children"][0]["id"]
    refused(daemon, f"job delete {body}", f"delete job {first}")

    undo = daemon.stepctl("job", "undo", first, "--wait").stdout.strip()
    require_listed(daemon, "--tag account=17", undo, first)
    export = daemon.stepctl("job", "export", "--workflow", "order").stdout
    daemon.stepctl("job", "delete", "--tag", "account=17", "--yes")
    require_listed(daemon, "--state succeeded --state compensated")
    require_in("imported 6 jobs", daemon.stepctl("job", "import", "-", given=export).stderr)
    daemon.stepctl("job", "delete", body)


def copy_last_job(daemon):
    """Copies of a job's row are quicker than running 10,000 jobs."""
    if on_postgres():
        edit_store(daemon, """
            INSERT INTO job SELECT copy.* FROM job, generate_series(1, 10000) n,
              jsonb_populate_record(job, jsonb_build_object('id', id + n)) copy
            WHERE job.id = (SELECT max(id) FROM job);
            UPDATE job SET name = 'wanted' WHERE id = (SELECT min(id) FROM job)""")
        return
    with contextlib.closing(sqlite3.connect(daemon.state / "stepd.db")) as store, store:
        columns = ", ".join(row[1] for row in store.execute("PRAGMA table_info(job)")
                            if row[1] != "id")
        store.execute(f"""
            WITH RECURSIVE copy (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM copy WHERE n < 10000)
            INSERT INTO job (id, {columns}) SELECT id + n, {columns} FROM copy, job
            WHERE id = (SELECT max(id) FROM job)""")
        store.execute("UPDATE job SET name = 'wanted' WHERE id = (SELECT min(id) FROM job)")
        store.execute("UPDATE word SET jobs = jobs + 10000 WHERE name = 'succeeded'")


@case("R2: an empty page with a cursor is not the end of a list or of a bulk action")
def _(daemon):
    daemon.start()
    wanted = tagged(daemon, {}, "demo.greet", {"name": "Ann"})
    filler = tagged(daemon, {})
    daemon.stop()
    copy_last_job(daemon)
    daemon.start()

    page = daemon.get("/v1/jobs?since=1d&name=wanted")
    require(page["jobs"] == [] and page["next"] > filler, f"the first page is {page}")
    require_listed(daemon, "--since 1d --name wanted", wanted)
    require_in(wanted, daemon.stepctl("job", "export", "--since", "1d", "--name", "wanted").stdout)
    deleted = daemon.stepctl("-q", "job", "delete", "--since", "1d", "--name", "wanted", "--yes")
    require(deleted.stdout.split() == [wanted], deleted.stdout)


def varint(number):
    return bytes([number]) if number < 128 else bytes([number % 128 + 128]) + varint(number >> 7)


def changed(line, old, new):
    """The line with other bytes in its record, and a checksum that fits them."""
    record = base64.b64decode(line["record"])[:-32]
    require(old in record, f"{old} is not in the record")
    before, _, after = record.rpartition(old)
    record = before + new + after
    return {**line, "record": base64.b64encode(record + hashlib.sha256(record).digest()).decode()}


def with_id(line, milliseconds):
    """The record begins with its format and the id, zig-zag encoded in nine or ten bytes."""
    record = base64.b64decode(line["record"])
    end = next(at for at in range(1, 12) if record[at] < 128) + 1
    return changed(line, record[:end], record[:1] + varint(milliseconds << 22))


def imported(daemon, lines, tenant=None):
    body = "\n".join(line if isinstance(line, str) else json.dumps(line) for line in lines)
    status, text = daemon.ask("POST", "/v1/jobs:import", body, "application/x-ndjson",
                              tenant=tenant)
    require(status == 200, text)
    answer = json.loads(text)
    return answer["imported"], [(each["line"], each["code"]) for each in answer["problems"]]


@case("R3: an export is imported into another store with its journals and children and tags",
      config='[plugin.demo]\nundoable_file = "PLACE/deeds"\n')
def _(daemon):
    daemon.start()
    parent = tagged(daemon, {"account": "A-1"}, "demo.undoable_many", {"notes": ["a", "b"]},
                    key="k-1")
    failed = tagged(daemon, {}, "demo.refuse", {"code": "declined"}, "failed", name="refused")
    waits = submit(daemon, ("demo.suspend", {"milliseconds": 3600000}))
    children = daemon.get(f"/v1/jobs/{parent}/children")
    family = [parent, *(child["id"] for child in children["children"])]
    before = {job: (shown(daemon, job), daemon.journal(job)) for job in [failed, *family]}
    settled = listed(daemon, "--state", "succeeded", "--state", "failed")
    lines_before = daemon.get("/v1/jobs?state=succeeded")["jobs"]

    text = daemon.stepctl("job", "export").stdout
    *lines, end = map(json.loads, text.splitlines())

    require([line["job"]["id"] for line in lines] == [failed, *family], text)
    require(end == {"end": {"jobs": 4, "unreadable": 0}}, end)
    require(lines[0]["job"] == before[failed][0] and lines[0]["journal"][0]["row"] == 1, lines[0])
    for flags, jobs in (("--tag account=A-1", 3), ("--step demo.undoable", 2), ("--until 1h", 0),
                        (f"--job {failed}", 1)):
        require_in(f"exported {jobs} job", daemon.stepctl("job", "export", *flags.split()).stderr)
    refused(daemon, f"job export --job {waits}", "has not settled")
    refused(daemon, "job export --state waiting", "only settled jobs")
    require(deeds(daemon, "export_jobs")[0]["object"] == failed, "exports are audited")
    require_in("0 jobs; 4 already there", daemon.stepctl("job", "import", "-", given=text).stderr)

    daemon.stop()
    remove_store(daemon)
    daemon.start()
    require_in("imported 4 jobs", daemon.stepctl("job", "import", "-", given=text).stderr)
    daemon.kill()
    daemon.start()

    for job, (facts, journal) in before.items():
        now = shown(daemon, job)
        require(now["imported_at"] and daemon.journal(job) == journal, f"the journal of {job}")
        require({**now, "imported_at": None} == {**facts, "key": None}, f"{now} is not {facts}")
    require(daemon.get(f"/v1/jobs/{parent}/children") == children, "the children are listed")
    require(daemon.get("/v1/jobs?state=succeeded")["jobs"]
            == [{**line, "key": None} for line in lines_before], "the list is as before")
    require_listed(daemon, "--since 1d", *settled)
    require_listed(daemon, "--error declined", failed)
    require_listed(daemon, "--tag account=A-1", parent)
    refused(daemon, f"job undo {parent}", "was imported")
    refused(daemon, f"job rerun {failed}", "was imported")
    require(tagged(daemon, {}, key="k-1") != parent, "the key is free")
    require(deeds(daemon, "import_jobs")[0]["outcome"] == "done", "imports are audited")
    require_in("exported 3 jobs", daemon.stepctl("job", "export", "--job", parent).stderr)
    daemon.stepctl("job", "delete", failed)

    # In the last journal row, the entry Settled{failed} becomes PriorityChanged{1}.
    unsettled = changed(lines[0], b"\x0d\x02", b"\x11\x02")
    damaged = {**lines[0], "record": "AAAA" + lines[0]["record"][4:]}
    bad = ["{", before[failed][0], damaged, {**lines[0], "format": 2}, "", unsettled,
           with_id(lines[0], 4 * 10**12), lines[0], changed(lines[0], b"refused", b"renamed")]
    require(imported(daemon, bad) == (1, [
        (1, "broken_line"), (2, "broken_line"), (3, "broken_line"), (4, "unknown_format"),
        (6, "not_settled"), (7, "future_id"), (9, "id_taken")]), imported(daemon, bad))
    daemon.stepctl("job", "delete", family[1])
    moved = changed(lines[2], b"\x07default", b"\x07another")
    require(imported(daemon, [lines[2], moved], "another")
            == (0, [(1, "wrong_tenant"), (2, "foreign_link")]), "no link to another tenant")
    ran = daemon.stepctl("job", "import", "-", given="\n" * 1200 + "[]", check=False)
    require(ran.returncode == 1 and ":1201: " in ran.stderr, ran.stderr)
    operator = daemon.place / "token"
    operator.write_text(daemon.stepctl("token", "add", "ann", "--role", "operate").stdout, "utf-8")
    refused(daemon, f"--token-file {operator} job import {operator}", "administer")


@case("R3: a loop of sub-workflows is exported about as fast as a loop of steps")
def _(daemon):
    daemon.start()
    noop = [step("it", "demo.noop")]
    daemon.stepctl("apply", "-",
                   given=json.dumps({"kind": "workflow", "name": "inner", "steps": noop}))

    def export_seconds(body):
        """The steps and the padding make the parent as large as that of a much longer loop."""
        unused = [step(f"s{number}", "demo.noop") for number in range(990)]
        args = {"all": list(range(250)), "padding": "x" * 200_000}
        job = submit(daemon, {"expressions": True, "args": args, "steps": [
            {"id": "each", "for_each": "args.all", "parallel": 50, **body},
            {"id": "unused", "if": "false", "steps": unused}]})
        wait_for_state(daemon, job, "succeeded")
        seconds = []
        for _ in range(3):
            begun = time.monotonic()
            text = daemon.stepctl("job", "export", "--job", job).stdout
            seconds.append(time.monotonic() - begun)
        child = json.loads(text.splitlines()[2])["job"]
        require(child == shown(daemon, child["id"]), child)
        return min(seconds)

    inline, nested = export_seconds({"steps": noop}), export_seconds({"workflow": "inner"})

    require_in_time(nested < 2 * inline,
                    f"{nested:.2f} s for sub-workflows, {inline:.2f} s for steps")


if __name__ == "__main__":
    sys.exit(main())
