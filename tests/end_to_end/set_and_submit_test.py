#!/usr/bin/env python3
"""The values and detached jobs of workflow functions, with a scripted worker in place of an SDK."""

import json
import os
import resource
import shutil
import socket
import sys
from http.client import HTTPResponse
from urllib.parse import quote

from case import (
    case, main, require, require_in, require_sqlite, shown, step, submit, wait_for, wait_for_state,
)
from postgres import Cluster
from raw_worker_support import SOON, join, require_fields

FUNCTION = "shop.order"
FLOW = {FUNCTION: {"workflow": True, **SOON}}
STEPS = {"shop.hold": {"compensate": True, **SOON}}
HOLD = {"steps": [step("it", "shop.hold")]}
SECRET = '[secret.bank]\nfile = "bank.key"\nsteps = ["shop.order", "shop.hold"]'


def order(args=None, **more):
    """The job that the clients make from a function."""
    return {"name": FUNCTION, "steps": [step("order", FUNCTION, args)], **more}


def operation(name, kind="demo.noop", args=None, **more):
    return {"name": name, "digest": "d", "step": kind, "args": args or {}, **more}


def submission(job, name="next", **more):
    return operation(name, "stepd.submit", job, **more)


def next_turn(flow, call, start, **more):
    """Starts one operation, and returns the turn that brings its result."""
    flow.answer(call, "suspended", workflow={"start": [start], **more})
    while not (call := flow.take("call"))["workflow"]["results"]:
        flow.answer(call, "suspended", workflow={})
    return call


def submitted_id(call):
    return call["workflow"]["results"][0]["output"]["id"]


def require_bug(daemon, flow, call, says, **answer):
    flow.answer(call, "suspended", workflow=answer)
    call = flow.take("call")
    require_in(says, shown(daemon, call["job"])["steps"][0]["error"]["message"])
    return call


def begin_get(daemon, path):
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(str(daemon.socket))
        connection.settimeout(120)
        connection.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        return HTTPResponse(connection)


def ask_value(daemon, job, name, wait="10m"):
    return begin_get(daemon, f"/v1/jobs/{job}/value?name={quote(name)}&wait={wait}")


def answer_of(response):
    with response:
        response.begin()
        return json.load(response)


def next_values(stream):
    stream.begin()
    require(b"event: values\n" in stream, "the stream has ended without values")
    return json.loads(stream.readline().removeprefix(b"data: "))["values"]


def start_with_secret(daemon):
    (daemon.place / "bank.key").write_text("very secret value")
    (daemon.place / "bank.key").chmod(0o600)
    daemon.start()


def apply(daemon, **document):
    daemon.stepctl("apply", "-", given=json.dumps(document))


@case("H7: values are committed with their turn and are read without a worker", config=SECRET)
def _(daemon):
    start_with_secret(daemon)
    job = submit(daemon, order({"key": {"$secret": "bank"}}))
    first, never = ask_value(daemon, job, "a/ü"), ask_value(daemon, job, "never")
    stream = begin_get(daemon, f"/v1/jobs/{job}:watch")
    require_fields(answer_of(ask_value(daemon, job, "a/ü", "10ms")), code="value_not_set")
    flow = join(daemon, FLOW)
    call = flow.take("call")
    require({"set", "submit"} <= set(call["workflow"]["features"]), call)

    values = {"a/ü": 2 ** 63 + 1, "none": None, "key": "is [secret]"}
    call = next_turn(flow, call, operation("a"), values=values | {"key": "is very secret value"})
    require(answer_of(first) == {"name": "a/ü", "value": 2 ** 63 + 1}, "another value came")
    require(next_values(stream) == values, "the stream has other values")
    for bad, says in (({"big": "x" * 65535}, ('flow.set("big")', "64 KiB", "reference")),
                      ({name: "x" * 60000 for name in "abcde"}, ("256 KiB", "flow.unset")),
                      ({"": 1}, "1 to 200 bytes"), ({"a\n": 1}, "control"), ([1], "an object"),
                      ({"lost": 1}, "needs a digest")):
        call = require_bug(daemon, flow, call, says, values=bad, start=[operation("")])
    require_fields(shown(daemon, job), values=values, error=None)
    flow.answer(call, "refused", code="sold_out", message="none left", details={"left": 0},
                workflow={"values": {"none": None, "end": [1]}})
    require(next_values(stream) == {"end": [1]}, "the stream has not sent the change alone")
    require_fields(answer_of(never), code="no_such_value")
    other = submit(daemon, order())
    flow.answer(flow.take("call"), workflow={"values": {"end": 2}})
    require_fields(wait_for_state(daemon, other, "succeeded"), values={"end": 2})
    wait_for_state(daemon, job, "failed")
    flow.leave()
    daemon.kill()
    daemon.start()

    require_fields(shown(daemon, job), state="failed", values=values | {"end": [1]}, error={
        "code": "sold_out", "message": "none left", "details": {"left": 0}, "step": "order"})
    require(daemon.stepctl("job", "value", job, "none").stdout == "null\n", "null is a value")
    require_in(['"ned"', '"end"', "flow.set"],
               daemon.stepctl("job", "value", job, "ned", "--wait", "10m", check=False).stderr)
    for command in ("show", "watch"):
        require_in("end = [1]", daemon.stepctl("job", command, job, check=False).stdout)
    status, text = daemon.ask("GET", f"/v1/jobs/{job}/value?name=end", tenant="other")
    require(status == 404 and "no_such_job" in text, text)
    require_fields(answer_of(ask_value(daemon, job, "end", "1h")), code="bad_parameter")
    plain = submit(daemon, {"delay": "1h", "steps": [step("it", "demo.noop")]})
    require_fields(answer_of(ask_value(daemon, plain, "end")), code="no_such_value")


@case("H7: a thousand clients that wait for a value hold no threads")
def _(daemon):
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, 4096), hard))
    daemon.start()
    flow = join(daemon, FLOW)
    job = submit(daemon, order())

    waiting = []
    for _ in range(50):
        waiting += [ask_value(daemon, job, "it") for _ in range(20)]
        shown(daemon, job)

    threads = len(os.listdir(f"/proc/{daemon.process_id()}/task"))
    require(threads < 500, f"the daemon has {threads} threads")
    flow.answer(flow.take("call"), workflow={"values": {"it": 7}})
    for response in waiting:
        require_fields(answer_of(response), value=7)


@case("H7 H8 N7: another host shows the values and the submitted jobs of a function")
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        first, second = cluster.start()
        flow = join(first, FLOW)
        job = submit(first, order())
        waiting, stream = ask_value(second, job, "it"), begin_get(second, f"/v1/jobs/{job}:watch")

        call = next_turn(flow, flow.take("call"), submission({"steps": [step("it", "demo.noop")]}),
                         values={"it": 7})

        require_fields(answer_of(waiting), value=7)
        require(next_values(stream) == {"it": 7}, "the stream has other values")
        wait_for_state(second, submitted_id(call), "succeeded")
        require_fields(shown(second, job)["submitted"][0], id=submitted_id(call))
        flow.answer(call)
        wait_for_state(second, job, "succeeded")
        flow.leave()


@case("H1 H8: a submitted job inherits nothing and outlasts a rollback", config=SECRET)
def _(daemon):
    start_with_secret(daemon)
    apply(daemon, kind="queue", name="accounts", per_key={"key": "args.account", "concurrency": 1})
    job = submit(daemon, order({"account": "A", "data": {"$literal": {"$ref": 1}}},
                               queue="accounts", deadline="1h", priority=5))
    require_fields(shown(daemon, job), args={"account": "A", "data": {"$ref": 1}},
                   workflow={"name": FUNCTION, "version": 1})
    require_in(job, daemon.stepctl("-q", "job", "list", "--workflow", FUNCTION).stdout)
    flow, steps = join(daemon, FLOW), join(daemon, STEPS)
    call = flow.take("call")
    for bad, says in ((submission({"workflow": "nowhere"}), "nowhere"),
                      (submission(HOLD | {"queue": "accounts"}), "per_key"),
                      (submission(HOLD, timeout="1s"), "takes only id"),
                      (submission([1]), "an object"),
                      (submission(HOLD | {"key": "k", "on_settled": "rerun_unsuccessful"}),
                       "/on_settled")):
        call = require_bug(daemon, flow, call, ('"next"', says), start=[bad])

    wanted = {"key": "k", "queue": "accounts", "args": {"account": "A"}, "steps": [
        step("it", "shop.hold", {"of": {"$ref": "/args/account"}, "key": {"$secret": "bank"}})]}
    call = next_turn(flow, call, submission(wanted))
    detached = submitted_id(call)
    call = next_turn(flow, call, submission(wanted, "again"))
    require(submitted_id(call) == detached, call)
    call = next_turn(flow, call, submission(HOLD | {"key": "k"}, "other"))
    require_fields(call["workflow"]["results"][0], state="failed")
    require_fields(call["workflow"]["results"][0]["error"], code="key_taken")
    flow.answer(call, "suspended", workflow={"start": [operation("own", "shop.hold")]})
    own = steps.take("call")
    require(own["outermost_job"] == job != own["job"], own)
    daemon.stepctl("job", "cancel", job)
    steps.answer(own)
    undo = steps.take("call")
    require_fields(undo, phase="compensate", outermost_job=job)
    steps.answer(undo)

    require_fields(wait_for_state(daemon, job, "cancelled")["error"], step=None)
    require_in(["detached", detached, "stepd.submit"], daemon.stepctl("job", "show", job).stdout)
    daemon.stepctl("job", "delete", job)
    call = steps.take("call")
    require_fields(call, job=detached, outermost_job=None,
                   args={"of": "A", "key": "very secret value"})
    steps.answer(call)
    require_fields(wait_for_state(daemon, detached, "succeeded"), parent=None, deadline=None,
                   priority=0, submitted_by=f"job:{job}")
    listed = daemon.stepctl("-q", "job", "list", "--tag", f"submitted_by=job:{job}").stdout
    require(listed.split() == [detached], listed)
    flow.leave()
    steps.leave()


@case("H8 Q14: a submit parks at ten times the quota", config="[quotas]\nunsettled_jobs_max = 1")
def _(daemon):
    daemon.start()
    flow = join(daemon, FLOW)
    job = submit(daemon, order())
    call = flow.take("call")
    for number in [*range(8), 0]:  # The function and its open operation count too.
        call = next_turn(flow, call, submission(HOLD | {"key": f"k{number}"}))

    flow.answer(call, "suspended", workflow={"start": [submission(HOLD)]})

    trouble = wait_for("the submit parks", lambda: shown(daemon, job).get("trouble"), 120, 0.2)
    require_fields(trouble["error"], code="unsettled_jobs_quota")
    require(len(shown(daemon, job)["submitted"]) == 8, shown(daemon, job))
    daemon.stepctl("job", "cancel", submitted_id(call))
    wait_for_state(daemon, submitted_id(call), "cancelled")
    daemon.stepctl("job", "retry", job, "order[9]")
    wait_for("the job is submitted", lambda: len(shown(daemon, job)["submitted"]) == 9)
    flow.leave()


@case("A11 H8: a submit parks without its workflow and has the same keys after a restore")
def _(daemon):
    require_sqlite("a copy of the state folder")
    daemon.start()
    apply(daemon, kind="workflow", name="hold", **HOLD)
    flow = join(daemon, FLOW)
    job = submit(daemon, order())
    call = flow.take("call")
    daemon.stepctl("job", "pause", job)
    flow.answer(call, "suspended", workflow={"start": [submission({"workflow": "hold"})]})
    wait_for("the operation is recorded", lambda: shown(daemon, job)["children"])
    flow.leave()
    daemon.stepctl("workflow", "delete", "hold")
    daemon.stepctl("job", "resume", job)
    trouble = wait_for("the submit parks", lambda: shown(daemon, job).get("trouble"))
    require_fields(trouble["error"], code="job_refused")
    apply(daemon, kind="workflow", name="hold", **HOLD)
    daemon.stop()
    shutil.copytree(daemon.state, daemon.place / "copy")

    def key_of_submitted_job():
        daemon.start()
        steps = join(daemon, STEPS)
        daemon.stepctl("job", "retry", job, "order[0]")
        call = steps.take("call")
        steps.answer(call)
        require_fields(wait_for_state(daemon, call["job"], "succeeded"), key=None)
        steps.leave()
        daemon.stop()
        return call["idempotency_key"]

    key = key_of_submitted_job()
    shutil.copytree(daemon.place / "copy", daemon.state, dirs_exist_ok=True)
    require(key_of_submitted_job() == key, "the job has other keys")


if __name__ == "__main__":
    sys.exit(main())
