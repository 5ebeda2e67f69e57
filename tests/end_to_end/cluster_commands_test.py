#!/usr/bin/env python3
"""Commands and routes on several hosts of one PostgreSQL."""

import json
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

from case import (case, deeds, main, require, require_in, require_in_time, require_sqlite, step,
                  submit, wait_for, wait_for_state)
from dtm_client import Participant, ask, branch, saga, wait_for_status
from held_calls import (PLUGINS, Service, apply, call, reason, submit_all, wait_for_all,
                        wait_for_counts)
from postgres import Cluster, heard_states, host_states


def service_for(daemon):
    """Answers the calls of api.call on the hosts that are added afterwards."""
    service = Service()
    with (daemon.place / "stepd.toml").open("a", encoding="utf-8") as config:
        config.write(f'\n[plugin.remote.steps."api.call"]\nurl = "{service.url}"\n'
                     'timeout = "1h"\nretry = {initial = "1ms", max = "1ms"}\n')
    return service


def said(host, *words, code=0):
    """Both streams of a command, with one blank between words."""
    answer = host.stepctl(*words, check=False)
    require(answer.returncode == code, answer)
    return " ".join((answer.stdout + answer.stderr).split())


def as_documented(host, schema, *words):
    """The JSON of a command, whose fields must be those of this OpenAPI schema."""
    answer = json.loads(host.stepctl("--output", "json", *words).stdout)
    rules = host.get("/v1/openapi.json")["components"]["schemas"][schema]
    require(set(rules["required"]) <= set(answer) <= set(rules["properties"]), answer)
    return answer


def holder_of(host, job):
    return (host.get(f"/v1/jobs/{job}/why")["holder"] or {}).get("name")


@case("the host commands on SQLite say how to get several hosts")
def _(daemon):
    require_sqlite("a store that is not shared")
    daemon.start()

    listed = daemon.get("/v1/hosts")
    require((listed["shared"], listed["hosts"]) == (False, []), "hosts are listed")
    require_in(["only host", "--store postgresql://", f"{listed['only_host']['name']} is active"],
               said(daemon, "host", "list"))
    require_in(["only host", "--store postgresql://"], said(daemon, "host", "bury", "a", code=1))
    for verb in ("show", "drain", "resume"):
        require_in('no host "a"', said(daemon, "host", verb, "a", code=1))
    require("hosts" not in daemon.get("/v1/status"), "the status has hosts")
    require_in(["nothing to drain", f"stepctl host drain {listed['only_host']['name']}"],
               said(daemon, "host", "drain", "--self", "--wait"))
    said(daemon, "health", "ready")
    for words in (("a", "--self"), ()):
        require_in(["HOST", "--self"], said(daemon, "host", "drain", *words, code=2))


@case("N9: a draining host ends its calls and leaves its jobs to the others", plugins=PLUGINS)
def _(daemon):
    service = service_for(daemon)
    service.hold("first", "second")
    with Cluster(daemon, 2) as cluster:
        one, two = cluster.start()
        require_in("host host2 is drained", said(one, "host", "drain", "host2", "--reason", "idle"))
        job = submit(two, {"steps": [call("first", step_id="a"), call("second", step_id="b")]})
        service.wait_for_active("first")
        require_in("held by host host1 (epoch", said(two, "job", "why", job))
        require_in("host host2 is resumed", said(two, "host", "resume", "host2"))

        require_in("not drained after 300ms: 1 job held, 1 call running",
                   said(two, "host", "drain", "host1", "--wait", "--timeout", "300ms", code=1))
        require(heard_states(one) == {"host1": "draining", "host2": "active"}, host_states(one))
        require_in(['stepd_hosts{state="draining"} 1', "stepd_host_jobs_held 1"],
                   metrics := one.ask("GET", "/metrics")[1])
        require("stepd_backup" not in metrics, "the backup alert would fire")
        with ThreadPoolExecutor() as pool:
            drained = pool.submit(as_documented, one, "Host", "host", "drain", "host1", "--wait")
            service.release("first")
            require(drained.result()["state"] == "drained", drained.result())
        service.wait_for_active("second")
        require(holder_of(one, job) == "host2", "the job has not moved")
        service.release()
        wait_for_state(one, job, "succeeded")
        require(service.names() == ["first", "second"], service.names())

        said(one, "host", "drain", "host2")
        waiting = submit(one, {"steps": [call("third")]})
        require_in(["all hosts are draining", "stepctl host list"],
                   said(two, "job", "why", waiting))
        require_in(["host host2 (epoch", "hosts 2 drained"], said(two, "status"))
        require(as_documented(two, "Host", "host", "resume", "host1")["changed"], "not resumed")
        wait_for_state(two, waiting, "succeeded")
        require_in("was not draining", said(two, "host", "resume", "host1"))
        first = deeds(two, "drain_host")[-1]
        require((first["object"], first["reason"], first["outcome"]) == ("host2", "idle", "done"),
                first)


@case("N15: why names a silent holder and an awaited host until that is buried", PLUGINS,
      'worker_outage = "1s"\n')
def _(daemon):
    service = service_for(daemon)
    service.hold("held")
    with Cluster(daemon) as cluster:
        cluster.add(plugins=("demo", "remote"), lease=120, options=("--real-steps",))
        cluster.add(lease=120)
        one, two = cluster.start()
        said(one, "host", "drain", "host2")
        sleeps = submit(two, ("wait.sleep", {"time": "1ms"}))
        for host in (one, two):
            require_in(["host host2, which has step type wait.sleep", "stepctl host resume host2"],
                       said(host, "job", "why", sleeps))
        said(one, "host", "resume", "host2")
        wait_for_state(one, sleeps, "succeeded")
        wait_for("host1 knows the type again",
                 lambda: one.ask("GET", "/v1/step-types/wait.sleep")[0] == 200)
        require_in("(on other hosts)", said(one, "step", "show", "wait.sleep"))
        real = one.stepctl("job", "test", "-", "--real", "--yes", check=False,
                           given=json.dumps({"steps": [step("it", "wait.sleep", {"time": "1ms"})]}))
        require_in("only other hosts have the step type wait.sleep", real.stderr)
        require_in(["host2 (this host)", "lease 2m", "wait.sleep 1"],
                   said(two, "host", "show", "host2"))
        held = submit(two, {"steps": [call("held")]})
        service.wait_for_active("held")
        require_in("cannot bury itself", said(one, "host", "bury", "host1", code=1))
        beat = datetime.fromisoformat(one.get("/v1/hosts/host2")["last_beat_at"]).timestamp()
        burial = one.stepctl("host", "bury", "host2", check=False)
        require_in_time(burial.returncode != 0 or time.time() - beat < 2, "host2 stalled for 2 s")
        require(burial.returncode == 1, burial)
        require_in("heartbeat within the last 2s", " ".join(burial.stderr.split()))
        require_in('did you mean "host', said(one, "host", "bury", "host22", code=1))

        two.kill()
        sleeps = submit(one, ("wait.sleep", {"time": "1ms"}))
        require_in(["wait.sleep", ": host2"], reason(one, sleeps, "waiting_for_host")["message"])
        require_in("host host2 holds the job", reason(one, held, "holder_silent")["message"])
        holder = as_documented(one, "Why", "job", "why", held)["holder"]
        require(holder["name"] == "host2" and holder["silent_for"], holder)
        require(as_documented(one, "Status", "status")["hosts"]["silent"] == 1, "none is silent")

        namesake = cluster.add(plugins=("demo", "remote"), lease=120,
                               options=("--host-name", "host2"))
        namesake.start()
        epochs = [str(host["epoch"]) for host in one.get("/v1/hosts")["hosts"][1:]]
        require_in(f"one of the epochs {', '.join(epochs)}",
                   said(one, "host", "bury", "host2", code=1))
        require_in(f"host2 {epochs[0]} silent for", said(one, "host", "list"))
        offered = subprocess.run(
            [daemon.build / "bin/stepctl", "complete", f"stepctl --server {one.server} host bury "],
            capture_output=True, text=True, check=True).stdout.split()
        require(offered == ["host1", *epochs], offered)
        service.release()
        require(as_documented(one, "Burial", "host", "bury", epochs[0])["jobs_freed"] == 1, "freed")
        wait_for("the job goes on", lambda: len(service.names("held")) == 2)
        reason(namesake, sleeps, "waiting_for_type")


@case("N14: what is stored on one host is used at once on another", plugins=PLUGINS)
def _(daemon):
    service = service_for(daemon)
    with Cluster(daemon, 2) as cluster:
        hosts = cluster.start()

        def post(host, path, body):
            status, text = host.ask("POST", path, json.dumps(body))
            require(status < 300, text)
            return json.loads(text)

        for turn in range(4):
            here, there = hosts[turn % 2], hosts[1 - turn % 2]
            name = f"n{turn}"
            post(here, "/v1/subscriptions", {"type": f"t.{name}", "step": "demo.noop"})
            require(post(there, "/v1/messages", {"type": f"t.{name}"})["letters"] == 1, name)
            there.stepctl("subscription", "delete", f"t.{name}", "demo.noop")
            require(post(here, "/v1/messages", {"type": f"t.{name}"})["letters"] == 0, name)
            post(here, "/v1/definitions:apply", {"documents": [
                {"kind": "queue", "name": name, "concurrency": 1},
                {"kind": "workflow", "name": name, "queue": name, "steps": [call(name)]}]})
            wait_for_state(here, post(there, "/v1/jobs", {"workflow": name})["id"], "succeeded")

        service.hold("limited")
        post(hosts[0], "/v1/definitions:apply", {"documents": [
            {"kind": "limit", "name": "one", "step": "api.call", "concurrency": 1}]})
        jobs = [post(hosts[1], "/v1/jobs", {"steps": [call("limited")]})["id"] for _ in range(2)]
        wait_for_counts(hosts[0], "limits/one", running=1, waiting=1)
        service.release()
        wait_for_all(hosts[0], jobs)

        def add_version(number):
            document = {"kind": "workflow", "name": "raced", "steps": [call(str(number))]}
            answer = post(hosts[number % 2], "/v1/definitions:apply", {"documents": [document]})
            return answer["changes"][0]["version"]

        with ThreadPoolExecutor(6) as pool:
            versions = sorted(pool.map(add_version, range(6)))
        require(versions == [1, 2, 3, 4, 5, 6], versions)


@case("L1 S1: a limit and a schedule are exact across three hosts", plugins=PLUGINS)
def _(daemon):
    service = service_for(daemon)
    names = [f"call{number}" for number in range(18)]
    service.hold(*names)
    with Cluster(daemon, 3) as cluster:
        hosts = cluster.start()
        tick = step("it", "api.call", {"name": {"$ref": "/args/at"}})
        apply(hosts[0], {"kind": "limit", "name": "two", "step": "api.call", "concurrency": 2,
                         "if": "args.name.startsWith('call')"},
              {"kind": "schedule", "name": "tick", "every": "1s", "overlap": "allow",
               "catch_up": "all",
               "job": {"args": {"at": {"$cel": "'at ' + scheduled_at"}}, "steps": [tick]}})
        jobs = {}
        for number, host in enumerate(hosts):
            jobs |= submit_all(host, {name: {"steps": [call(name)]} for name in names[number::3]})
        for host in hosts:
            wait_for_counts(host, "limits/two", running=2, waiting=16)
        wait_for("two calls have begun", lambda: len(service.names("call")) == 2)
        service.release()
        wait_for_all(hosts[1], jobs.values())
        wait_for("the schedule has fired four times", lambda: len(service.names("at ")) >= 4)
        hosts[2].stepctl("schedule", "pause", "tick")

        require(service.peak("call") == 2 and sorted(service.names("call")) == sorted(names),
                service.calls)
        fired = hosts[1].get("/v1/jobs?tag=schedule%3Dtick")["jobs"]
        wait_for_all(hosts[1], [job["id"] for job in fired])
        seconds = [int(name.split(":")[2][:2]) for name in sorted(service.names("at "))]
        require(seconds == [(seconds[0] + n) % 60 for n in range(len(fired))], seconds)


@case("N7: waiting and DTM and every read work on a host that runs nothing",
      plugins=("demo", "dtm", "wait"))
def _(daemon):
    bank = Participant()
    with Cluster(daemon, 2) as cluster:
        one, two = cluster.start()
        said(one, "host", "drain", "host1")
        done = submit(one, ("demo.greet", {"name": "Ada"}), "--wait", "--timeout", "50s")
        waits = submit(one, ("wait.event", {"key": "go"}))
        reason(one, waits, "waiting_for_event")
        sleeps = submit(one, ("demo.sleep", {"milliseconds": 600_000}))
        reason(one, sleeps, "running")
        with ThreadPoolExecutor() as pool:
            watched = pool.submit(said, one, "job", "watch", sleeps, code=1)
            one.stepctl("job", "cancel", sleeps)
            require_in("cancelled", watched.result())

        success = (200, {"dtm_result": "SUCCESS"})
        tcc = {"gid": "t", "trans_type": "tcc", "wait_result": True}
        message = {"gid": "m", "trans_type": "msg", "wait_result": True, "payloads": ["{}"],
                   "steps": [{"action": bank.at("/mail")}], "query_prepared": bank.at("/asked")}
        for host, name, body in (
                (one, "submit", saga(bank, "s", "/out", wait_result=True)),
                (one, "prepare", tcc), (two, "registerBranch", branch(bank, "t", "01")),
                (one, "registerBranch", branch(bank, "t", "02")), (one, "submit", tcc),
                (two, "prepare", message), (one, "submit", message)):
            answer = ask(host, "POST", name, body)
            require(answer == success, f"{name}: {answer}")
        wait_for_status(two, "m", "succeed")
        require([op for _, op in bank.heard()] == ["action", "confirm", "confirm", "action"],
                bank.heard())

        apply(two, {"kind": "queue", "name": "q", "concurrency": 1},
              {"kind": "workflow", "name": "w", "steps": [step("it", "demo.noop")]})
        one.stepctl("message", "publish", "demo.tick", '{"by": 1}', "--correlation", "7")
        paths = ["jobs", "jobs?all_tenants=true", f"jobs/{done}", f"jobs/{done}/journal",
                 f"jobs/{waits}/why", "events", "messages", "dead-letters", "sagas", "queues",
                 "sagas/demo.counter?correlation=7", "subscriptions", "workflows", "workflows/w",
                 "limits", "schedules", "tenants", "step-types", "tokens", "audit"]
        for path in [f"/v1/{each}" for each in paths] + ["/api/dtmsvr/query?gid=t"]:
            wait_for(f"both hosts answer {path} alike",
                     lambda path=path: one.get(path) == two.get(path))


@case("while PostgreSQL is away every route says so and afterwards works again",
      plugins=("demo", "dtm"))
def _(daemon):
    with ThreadPoolExecutor() as pool, Cluster(daemon, 1) as cluster:
        (host,) = cluster.start()
        job = submit(host, ("demo.noop",), "--delay", "1h")
        watched = pool.submit(said, host, "job", "watch", job)
        wait_for("it is watched", lambda: 'route="watch_job"' in host.ask("GET", "/metrics")[1])

        cluster.server.stop()
        wait_for("it notices", lambda: '"store_away"' in host.ask("GET", "/v1/health")[1])

        noop = json.dumps({"steps": [step("it", "demo.noop")]})
        for method, path, body in (
                ("GET", f"/v1/jobs/{job}", None), ("GET", "/v1/hosts", None),
                ("GET", "/v1/status", None), ("GET", "/v1/audit", None), ("POST", "/v1/jobs", noop),
                ("POST", "/v1/events", '{"key": "k"}'), ("POST", "/v1/hosts/host1:drain", "{}"),
                ("POST", "/v1/messages", '{"type": "a.b"}'), ("DELETE", "/v1/tokens/0123", None),
                ("POST", "/api/dtmsvr/prepare", '{"gid": "t", "trans_type": "tcc"}'),
                ("GET", "/api/dtmsvr/query?gid=t", None)):
            status, text = host.ask(method, path, body)
            require((status, json.loads(text).get("code")) == (503, "store_away"), path + text)
        require_in("the database is not available", said(host, "status", code=1))
        require_in("\nstepd_store_away 1\n", host.ask("GET", "/metrics")[1])

        cluster.server.start()
        wait_for("it is healthy", lambda: host.ask("GET", "/v1/health")[0] == 200)
        host.stepctl("job", "retry", job)
        require_in("succeeded", watched.result())
        require_in(["\nstepd_store_away 0\n", 'stepd_jobs{state="succeeded"} 1'],
                   host.ask("GET", "/metrics")[1])


if __name__ == "__main__":
    sys.exit(main())
