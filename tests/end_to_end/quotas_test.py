#!/usr/bin/env python3
"""Quotas of tenants, judged by the calls that servers and workers see.

The tenant `default` floods, and the tenant `calm` must not notice.
"""

import json
import select
import sys

from case import (
    SETTLED, case, main, require, require_in, run_stepd, shown, step, submit, wait_for,
    wait_for_state,
)
from daemon import UnixConnection
from held_calls import PLUGINS, apply, call, reason, start_with_service, wait_for_all
from raw_worker import RawWorker

WAITING = {"steps": [step("it", "wait.event", {"key": "never"})]}
CALM = ("--tenant", "calm")


def request(daemon, method, path, body=None, tenant="default", connection=None, **headers):
    """Returns the response, with its body in `text`."""
    connection = connection or UnixConnection(daemon.socket, 60)
    connection.request(method, path, body and json.dumps(body),
                       {"X-Stepd-Tenant": tenant, "Content-Type": "application/json", **headers})
    response = connection.getresponse()
    response.text = response.read().decode()
    return response


def require_over_quota(response, quota, maximum):
    require(response.status == 429 and int(response.getheader("Retry-After")) >= 1, response.text)
    problem = json.loads(response.text)
    require(problem["code"] == f"{quota}_quota", problem)
    require_in(["tenant default", f"quota of {maximum}", f"{quota}_max"], problem["detail"])


def batch(daemon, jobs):
    lines = "".join(json.dumps(job) + "\n" for job in jobs)
    status, text = daemon.ask("POST", "/v1/jobs:batch", lines, "application/x-ndjson")
    require(status == 200, text)
    return [json.loads(line) for line in text.splitlines()]


def run_as_calm(daemon, *steps):
    answer = request(daemon, "POST", "/v1/jobs?wait=50s", {"steps": steps}, "calm")
    require(json.loads(answer.text).get("state") == "succeeded", answer.text)


def usage(daemon):
    return next(each for each in daemon.get("/v1/quotas")["tenants"] if each["name"] == "default")


def require_metric(daemon, line):
    require_in(f"\nstepd_{line}\n", daemon.ask("GET", "/metrics")[1])


def reload_with(daemon, old, new):
    file = daemon.place / "stepd.toml"
    file.write_text(file.read_text("utf-8").replace(old, new), "utf-8")
    daemon.stepctl("config", "reload")


def wait_until_all_settled(daemon):
    def has_settled():
        return all(job["state"] in SETTLED for job in daemon.get("/v1/jobs?limit=200")["jobs"])

    wait_for("all jobs have settled", has_settled, interval=0.1)


@case("Q12: a flood of urgent jobs and loops and deliveries leaves slots to another tenant",
      PLUGINS, "workers = 4\n[quotas]\ncalls_max = 2\n")
def _(daemon):
    service = start_with_service(daemon)
    service.hold("flood", "undo flood")
    urgent = {"priority": 100, "steps": [call("flood")]}
    apply(daemon, {"kind": "subscription", "name": "hear", "type": "shop.noise", "job": urgent})
    nested = {"priority": 100, "steps": [
        {"id": "rows", "for_each": "[1, 2, 3]", "as": "row", "parallel": 3, "steps": [
            {"id": "cells", "for_each": "[1, 2]", "parallel": 2, "steps": [call("flood")]}]}]}
    loop = submit(daemon, nested)
    service.wait_for_active("flood", "flood")
    jobs = [line["id"] for line in batch(daemon, [urgent] * 10)]
    daemon.stepctl("message", "publish", "shop.noise")

    run_as_calm(daemon, call("calm"))
    for job in (loop, jobs[-1]):
        require_in(["tenant default", "2 for running calls", "calls_max"],
                   reason(daemon, job, "waiting_for_quota")["message"])
    require_in("2/2", daemon.stepctl("quota", "list").stdout)
    require_metric(daemon, 'quota_tenants_at_limit{quota="calls"} 1')
    daemon.stepctl("job", "cancel", jobs[-1])
    wait_for_state(daemon, jobs.pop(), "cancelled")
    service.kill(daemon)
    daemon.start()
    service.wait_for_active("flood", "flood")
    run_as_calm(daemon, call("calm"))
    require(service.peak("flood") == 2, service.calls)

    reload_with(daemon, "calls_max = 2", "calls_max = 3")
    service.wait_for_active("flood", "flood", "flood")
    reload_with(daemon, "calls_max = 3", "calls_max = 1")
    service.release("flood")
    wait_for_all(daemon, [loop, *jobs])
    wait_until_all_settled(daemon)
    require(service.peak("flood") == 3, service.calls)

    # The undo of the first loop would wait out the requests that the kill has cut off (C8).
    loop = submit(daemon, nested, "--wait")
    daemon.stepctl("job", "undo", loop)
    service.wait_for_active("undo flood")
    run_as_calm(daemon, call("calm"))
    service.release()
    wait_until_all_settled(daemon)
    require((len(service.names("undo")), service.peak("undo")) == (6, 1), service.calls)


@case("Q12: calls on workers and in plugins share the quota", PLUGINS,
      "[quotas.tenants.default]\ncalls_max = 2\n")
def _(daemon):
    service = start_with_service(daemon)
    worker = RawWorker(daemon.socket, {"shop.it": {"timeout_ms": 600_000}}, slots=3).join()
    service.hold("plugin")
    submit(daemon, {"steps": [call("plugin")]})
    service.wait_for_active("plugin")
    flood = [{"priority": 100, "steps": [step("it", "shop.it", {"n": n})]} for n in range(12)]
    jobs = [line["id"] for line in batch(daemon, flood)]
    held = worker.take("call")

    for _ in range(2):
        submit(daemon, ("shop.it", {"n": "calm"}), *CALM)
    calm = [worker.take("call") for _ in range(2)]
    require([each["args"]["n"] for each in calm] == ["calm"] * 2, calm)
    reason(daemon, jobs[-1], "waiting_for_quota")
    for each in calm:
        worker.answer(each)
    for number in range(1, len(jobs)):
        worker.sync()
        require(not any(each["type"] == "call" for each in worker.inbox), worker.inbox)
        worker.answer(held)
        held = worker.take("call")
        require(held["args"]["n"] == number, f"call {number} is {held}")


@case("Q13: a priority above the quota is refused or does not count", PLUGINS,
      "workers = 1\n[quotas]\npriority_max = 100\n[quotas.tenants.calm]\npriority_max = 10\n")
def _(daemon):
    def urgent(name):
        return {"priority": 100, "steps": [call(name)]}

    service = start_with_service(daemon)
    service.hold("blocker")
    apply(daemon, {"kind": "workflow", "name": "urgent", **urgent("workflow")},
          {"kind": "subscription", "name": "hear", "type": "shop.noise", "job": urgent("message")},
          {"kind": "schedule", "name": "yearly", "cron": "0 0 1 1 *", "job": urgent("schedule")})
    settled = wait_for_state(daemon, submit(daemon, urgent("rerun")), "succeeded")["id"]
    submit(daemon, {"steps": [call("blocker")]}, *CALM)
    service.wait_for_active("blocker")
    keyed = {**urgent("earlier"), "key": "k"}
    earlier = submit(daemon, keyed)
    reload_with(daemon, "priority_max = 100", "priority_max = 0")

    for path, body in (("/v1/jobs", urgent("refused")), ("/v1/jobs", {"workflow": "urgent"}),
                       (f"/v1/jobs/{earlier}:priority", {"priority": 1}),
                       ("/v1/jobs:act", {"verb": "priority", "priority": 1, "filter": {}})):
        require_over_quota(request(daemon, "POST", path, body), "priority", 0)
    require(submit(daemon, keyed) == earlier, "a repeated key got another job")
    require_metric(daemon, 'quota_refusals_total{quota="priority"} 4')

    daemon.stepctl("message", "publish", "shop.noise")
    daemon.stepctl("schedule", "run", "yearly")
    daemon.stepctl("job", "rerun", "--again", settled)
    submit(daemon, {"priority": 10, "steps": [call("calm")]}, *CALM)
    service.release()
    wait_until_all_settled(daemon)
    order = service.names()[2:]
    require(order[0] == "calm" and len(order) == 5, order)


@case("Q14: the quota of unsettled jobs refuses new work and lets accepted work finish",
      (*PLUGINS, "dtm"), "[quotas.tenants.default]\nunsettled_jobs_max = 5\n")
def _(daemon):
    noop = {"steps": [step("it", "demo.noop")]}
    daemon.start()
    apply(daemon, {"kind": "subscription", "name": "hear", "type": "shop.noise", "job": WAITING},
          {"kind": "schedule", "name": "yearly", "cron": "0 0 1 1 *", "job": noop})
    daemon.stepctl("message", "publish", "shop.noise", "--id", "first")
    daemon.stepctl("message", "publish", "demo.tick", '{"by": 1}', "--correlation", "c")
    parent = submit(daemon, {"steps": [step("go", "wait.event", {"key": "go"}),
                                       step("split", "demo.split", {"subtasks": 20})]})

    lines = batch(daemon, [{**WAITING, "key": f"k{number}"} for number in range(4)])
    require([line["status"] for line in lines] == [201, 201, 429, 429], lines)
    for path, body in (("/v1/jobs", noop), ("/v1/messages", {"type": "shop.noise"}),
                       ("/v1/schedules/yearly:run", {"request_id": "r"}),
                       ("/api/dtmsvr/prepare", {"gid": "g", "trans_type": "tcc"})):
        require_over_quota(request(daemon, "POST", path, body), "unsettled_jobs", 5)
    used = usage(daemon)
    require((used["unsettled_jobs"], used["refused"]["unsettled_jobs"]) == (5, 6), used)
    require_metric(daemon, 'quota_tenants_at_limit{quota="unsettled_jobs"} 1')
    run_as_calm(daemon, *noop["steps"])
    token = daemon.place / "calm.token"
    token.write_text(daemon.stepctl("token", "add", "calm", "--role", "read", *CALM).stdout)
    listed = daemon.stepctl("--token-file", token, "-q", "quota", "list").stdout
    require(listed == "calm\n", f"a token of one tenant sees {listed}")

    require(submit(daemon, {**WAITING, "key": "k0"}) == lines[0]["id"], "a key got another job")
    require(request(daemon, "POST", "/v1/jobs", {**noop, "key": "k0"}).status == 409, "no conflict")
    daemon.stepctl("message", "publish", "shop.noise", "--id", "first")
    daemon.stepctl("message", "publish", "demo.tick", '{"by": 1}', "--correlation", "c")
    apply(daemon, {"kind": "schedule", "name": "often", "every": "1s",
                   "job": {**noop, "name": "fired"}})
    wait_for("a firing has run", lambda: daemon.get("/v1/jobs?name=fired&state=succeeded")["jobs"])
    daemon.stepctl("schedule", "delete", "often")
    daemon.stepctl("event", "send", "go")
    wait_for_state(daemon, parent, "succeeded")

    wait_for("a job is taken", lambda: request(daemon, "POST", "/v1/jobs", WAITING).status == 201)
    daemon.kill()
    daemon.start()
    require_over_quota(request(daemon, "POST", "/v1/jobs", noop), "unsettled_jobs", 5)


@case("Q15: streams and waits use the quota of connections and idle connections are closed",
      PLUGINS, "[quotas]\nconnections_max = 2\n")
def _(daemon):
    def begin(path):
        connection = UnixConnection(daemon.socket, 60)
        connection.request("GET", path, headers=team)
        return connection

    daemon.start()
    job = submit(daemon, WAITING)
    token = daemon.stepctl("token", "add", "team", "--role", "operate").stdout.strip()
    team = {"Authorization": f"Bearer {token}"}
    idle = [UnixConnection(daemon.socket, 60) for _ in range(4)]
    answers = [request(daemon, "GET", f"/v1/jobs/{job}", connection=each, **team) for each in idle]
    require([each.status for each in answers] == [200] * 4, "idle connections were an obstacle")
    require(sum(not each.will_close for each in answers) <= 2, "too many connections stay open")

    stream = begin(f"/v1/jobs/{job}:watch").getresponse()
    waiting = UnixConnection(daemon.socket, 60)
    waiting.request("POST", "/v1/jobs?wait=5m", json.dumps(WAITING), team)
    wait_for("both are counted", lambda: usage(daemon)["connections"] == 2)
    for method, path in (("GET", "/v1/jobs"), ("GET", "/api/dtmsvr/newGid")):
        refused = request(daemon, method, path, **team)
        require_over_quota(refused, "connections", 2)
        require(refused.will_close, "a refused connection stays open")
    require_in(job, daemon.stepctl("-q", "job", "list").stdout)
    require(not select.select([waiting.sock], [], [], 0)[0], "the wait has ended")

    require(request(daemon, "GET", "/v1/jobs", tenant="calm", **team).status == 200, "calm suffers")
    RawWorker(daemon.socket, {"shop.it": {}}).join()
    require_metric(daemon, 'quota_refusals_total{quota="connections"} 2')
    require(request(daemon, "POST", f"/v1/jobs/{job}:cancel", **team).status < 300, "no verb")
    require(b"settled" in stream.read(), "the stream has ended early")
    waiting.close()
    wait_for("both have ended", lambda: usage(daemon)["connections"] == 0)
    require(shown(daemon, job)["state"] == "cancelled", "the job is not cancelled")


@case("Q12: a bad quota is refused at the start by name", (), """\
[quotas]
calls_max = 0
priority_max = -1
jobs_max = 5
[quotas.tenants.acme]
connections_max = "many"
[quotas.tenants."no name"]
""")
def _(daemon):
    refused = run_stepd(daemon)
    require(refused.returncode != 0, "stepd has started")
    require_in([":2: quotas.calls_max: must be a whole number from 1", ":3: quotas.priority_max",
                "quotas.jobs_max: is not a known key", "quotas.tenants.acme.connections_max",
                "quotas.tenants.no name: is not a tenant name"], refused.stderr)


if __name__ == "__main__":
    sys.exit(main())
