#!/usr/bin/env python3
"""Hosts that die, freeze or lose their database, and databases that restart or fail over."""

import json
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

from case import (case, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
                  wait_for_step)
from postgres import LEASE, Cluster, Proxy, Standby, failover_url, host_states
from witness_plugin import Witness, judge_calls

SLACK = 3  # seconds that a busy machine may add to a promised time


def start(daemon, cluster):
    witness = Witness(daemon.place / "witness")
    for host in cluster.hosts:
        witness.install(host)
    cluster.start()
    return witness


def run_on(host, witness, stubborn=False, **more):
    """A job whose call now runs on this host, until the host is released."""
    witness.hold(host)
    job = submit(host, {"steps": [step("it", "witness.visit", {"stubborn": stubborn})], **more})
    call = wait_for("the call runs", lambda: calls_of(witness, job))[0]
    require(call["host"] == host.name, call)
    return job


def calls_of(witness, job):
    return [call for call in witness.calls() if call["job"] == job]


def outcomes(host, job):
    return [entry["outcome"] for entry in host.journal(job) if entry["type"] == "call_ended"]


def log_of(host):
    return host.log.read_text(encoding="utf-8")


def post(host, path, body):
    return host.ask("POST", path, json.dumps(body))


def accepted(host, key):
    """Repeats a submit until the host accepts it."""
    def attempt():
        status, text = post(host, "/v1/jobs", {"key": key, "steps": [step("it", "witness.visit",
                                                                          {"stubborn": False})]})
        require(status in (200, 201, 503), f"{status} {text}")
        return status != 503 and json.loads(text)["id"]

    return wait_for(f"{host.name} accepts a job", attempt)


def require_sound(witness, moves):
    require(judge_calls(witness.calls()) == (moves, []), witness.calls())


@case("N3 N6: the jobs of a killed host go on after its lease and at once after a restart")
def _(daemon):
    with Cluster(daemon, 3) as cluster:
        witness = start(daemon, cluster)
        dead, restarted, survivor = cluster.hosts
        orphan, resumed = run_on(dead, witness), run_on(restarted, witness)

        killed_at = time.monotonic()
        dead.kill()
        restarted.kill()
        witness.release(restarted)
        restarted.start()

        wait_for_state(survivor, resumed, "succeeded")
        require_in('host buried host="host2"', log_of(restarted))
        wait_for("the orphan is called again", lambda: len(calls_of(witness, orphan)) == 2)
        took = time.monotonic() - killed_at
        require(LEASE - 1 < took < LEASE + 1 + SLACK, f"it went on after {took:.1f} s")
        wait_for_state(survivor, orphan, "succeeded")
        require(outcomes(survivor, orphan) == outcomes(survivor, resumed) == ["lost", "succeeded"],
                survivor.journal(orphan))
        require(host_states(survivor) == {"host2": "active", "host3": "active"}, "wrong hosts")
        require(judge_calls(witness.calls())[1] == [], witness.calls())


@case("N3: a host that starts among dead ones waits for their leases and buries them")
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        witness = Witness(daemon.place / "witness")
        dead, late = cluster.hosts
        witness.install(dead)
        witness.install(late)
        dead.start()
        job = run_on(dead, witness)
        dead.kill()

        began = time.monotonic()
        late.start()

        require(time.monotonic() - began > LEASE, "it did not wait")
        require_in(["waiting for the leases", 'host buried host="host1"'], log_of(late))
        require(wait_for_state(late, job, "succeeded")["output"] == "host2", "wrong host")
        require_sound(witness, 1)


@case("N4 N2: a frozen host is killed before its burial if it runs a call and is fenced if not")
def _(daemon):
    with Cluster(daemon, 3) as cluster:
        witness = start(daemon, cluster)
        busy, idle, survivor = cluster.hosts
        job = run_on(busy, witness, stubborn=True)

        busy.signal(signal.SIGSTOP)
        idle.signal(signal.SIGSTOP)

        require(busy.exit_code(LEASE) == -signal.SIGKILL, "the kernel did not kill it")
        require("host1" in host_states(survivor), "it was buried before it died")
        require(wait_for_state(survivor, job, "succeeded")["output"] == "host3", "wrong host")
        require_sound(witness, 1)
        wait_for("both are buried", lambda: list(host_states(survivor)) == ["host3"])
        idle.signal(signal.SIGCONT)
        require(idle.exit_code() == 1, "a buried host went on")
        require_in("cannot go on", log_of(idle))


@case("N4 N6 N12: a host that is cut off in either direction ends its calls before they move")
def _(daemon):
    with Cluster(daemon) as cluster, ThreadPoolExecutor() as pool:
        proxies = [cluster.enter(Proxy(cluster.server)) for _ in range(2)]
        mute, deaf = (cluster.add(proxy.url) for proxy in proxies)
        survivor = cluster.add()
        witness = start(daemon, cluster)
        jobs = run_on(mute, witness), run_on(deaf, witness, stubborn=True)

        proxies[0].silence(answers=False)
        proxies[1].silence(requests=False)
        began = time.monotonic()
        status, text = pool.submit(post, mute, "/v1/jobs", {
            "key": "in doubt", "steps": [step("it", "demo.noop")]}).result()

        require(status == 503 and time.monotonic() - began < 5 + SLACK, f"{status} {text}")
        require_in("ask again with the same key", text)
        require(deaf.exit_code() == -signal.SIGKILL, "a call outlived the lease")
        for job in jobs:
            require(wait_for_state(survivor, job, "succeeded")["output"] == "host3", "wrong host")
            require(outcomes(survivor, job) == ["lost", "succeeded"], survivor.journal(job))
        require_sound(witness, 2)
        require(not mute.ended(within=0), "it was killed although its call had stopped")
        require_in("lease not renewed", log_of(mute))
        proxies[0].restore()
        require(mute.exit_code() == 1, "a buried host went on")


@case("N3 N6 N13: an outage longer than the lease buries nobody and loses nothing")
def _(daemon):
    with Cluster(daemon, 3) as cluster:
        witness = Witness(daemon.place / "witness")
        one, two, late = cluster.hosts
        for host in cluster.hosts:
            witness.install(host)
        one.start()
        two.start()
        epochs = {line["epoch"] for line in one.get("/v1/hosts")["hosts"]}
        job = run_on(one, witness)
        task = submit(two, ("demo.split", {"subtasks": 300}))

        cluster.server.stop(crash=True)
        late.launch()
        wait_for("the outage is logged", lambda: "database unreachable" in log_of(two))
        status, text = post(two, "/v1/jobs",
                            {"name": "refused", "steps": [step("it", "demo.noop")]})
        require(status == 503, f"{status} {text}")
        require(not one.ended(within=LEASE + 1), "it did not survive the outage")
        require_in("waiting for the database", log_of(late))
        witness.release(one)
        cluster.server.start()

        wait_for_state(two, accepted(two, "after"), "succeeded")
        wait_for_state(two, job, "succeeded")
        require(outcomes(two, job) == ["lost", "succeeded"], two.journal(job))
        require(wait_for_state(two, task, "succeeded")["output"] == {"subtasks": 300}, "wrong sum")
        require(two.get("/v1/jobs?name=refused")["jobs"] == [], "a refused job was stored")
        wait_for("the third host joins", lambda: len(host_states(two)) == 3)
        require(epochs < {line["epoch"] for line in two.get("/v1/hosts")["hosts"]}, "a burial")
        require(judge_calls(witness.calls())[1] == [], witness.calls())


@case("a host ends on SIGTERM while its database is silent", config='stop_grace = "1s"\n')
def _(daemon):
    with Cluster(daemon) as cluster:
        proxy = cluster.enter(Proxy(cluster.server))
        host = cluster.add(proxy.url)
        host.start()

        proxy.silence()
        wait_for("heartbeats fail", lambda: "heartbeats interrupted" in log_of(host))
        host.signal(signal.SIGTERM)

        require(host.exit_code(within=10 + SLACK) == 0, "it did not end in order")


@case("N13: promoting a synchronous standby loses nothing and raises the fencing tokens")
def _(daemon):
    with Cluster(daemon) as cluster:
        standby = cluster.enter(Standby(cluster.server, synchronous=True))
        one, two = (cluster.add(failover_url(cluster.server, standby)) for _ in range(2))
        witness = start(daemon, cluster)
        jobs = [submit(host, ("demo.suspend", {"milliseconds": 1000})) for host in (one, two)]

        cluster.server.stop(crash=True)
        standby.promote()

        after = [accepted(host, host.name) for host in (one, two)]
        for job in jobs + after:
            wait_for_state(one, job, "succeeded")
        two.stepctl("host", "drain", "host2", "--wait")
        claimed = accepted(two, "claimed")
        wait_for_state(one, claimed, "succeeded")
        require(calls_of(witness, claimed)[0]["token"] > 10**9, witness.calls())
        require(not one.ended(within=0), "a host has ended")


@case("N13: a host whose writes an asynchronous standby has lost says so and ends")
def _(daemon):
    with Cluster(daemon) as cluster:
        standby = cluster.enter(Standby(cluster.server))
        host = cluster.add(failover_url(cluster.server, standby))
        witness = start(daemon, cluster)
        kept = accepted(host, "kept")
        wait_for_state(host, kept, "succeeded")
        standby.catch_up()
        standby.fall_behind()
        lost = accepted(host, "lost")
        wait_for_state(host, lost, "succeeded")

        cluster.server.stop(crash=True)
        standby.promote()

        require(host.exit_code() == 1, "it went on")
        require_in(["cannot go on", "lost"], host.last_words())
        host.start()
        require(shown(host, kept)["state"] == "succeeded", "a replicated job is gone")
        require(host.ask("GET", f"/v1/jobs/{lost}")[0] == 404, "the standby was not behind")
        wait_for_state(host, accepted(host, "lost"), "succeeded")
        tokens = [call["token"] for call in witness.calls()]
        require(tokens[2] > tokens[1] + 10**8, tokens)


@case("N7: verbs and events reach a job on another host within a second", ("demo", "wait"))
def _(daemon):
    with Cluster(daemon, 2) as cluster, ThreadPoolExecutor() as pool:
        witness = start(daemon, cluster)
        one, two = cluster.hosts
        jobs = {host: [run_on(host, witness, name="held") for _ in range(4)] for host in (one, two)}

        # Both hosts forward at once, with and without a request id.
        def pause(host, job, body):
            return post(host, f"/v1/jobs/{job}:pause", body)

        asked = [pool.submit(pause, host, job, {"request_id": job} if at % 2 else {})
                 for host, other in ((one, two), (two, one)) for at, job in enumerate(jobs[other])]
        require([each.result()[0] for each in asked] == [200] * 8, [one.result() for one in asked])
        began = time.monotonic()
        require(pause(one, jobs[two][1], {"request_id": jobs[two][1]})[0] == 200, "a repeat")
        require(time.monotonic() - began < 1 + SLACK / 3, "it took more than a second")
        refusals = [post(host, f"/v1/jobs/{jobs[two][0]}:skip", {"step": "it", "reason": "why"})
                    for host in (one, two)]
        require(refusals[0] == refusals[1] and refusals[0][0] == 409, refusals)
        one.stepctl("job", "cancel", "--name", "held", "--reason", "enough", "--yes")
        for job in jobs[one] + jobs[two]:
            wait_for_state(two, job, "cancelled", "failed")
            verbs = [entry["verb"] for entry in two.journal(job) if "verb" in entry]
            require(verbs == ["pause", "cancel"], verbs)

        # The call keeps the job in the holder's memory, so the event travels as mail.
        job = submit(one, {"steps": [step("busy", "witness.visit", {"stubborn": False}, after=[]),
                                     step("wait", "wait.event", {"key": "go"}, after=[])]})
        wait_for_step(two, job, "wait", "suspended")
        two.stepctl("event", "send", "go")
        began = time.monotonic()
        wait_for_step(two, job, "wait", "succeeded")
        require(time.monotonic() - began < 1 + SLACK / 3, "it took more than a second")

        # A verb for a dead holder's job is carried out after the burial.
        one.kill()
        two.stepctl("job", "cancel", job, "--reason", "its host is dead")
        wait_for_state(two, job, "cancelled", "failed")


@case("N7: a submit without confirmation reaches the host that holds the prepared job",
      config='[database.orders]\ndriver = "sqlite"\nfile = "PLACE/orders.db"\n')
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        one, two = cluster.hosts
        one.start()
        job = submit(one, {"key": "cart", "steps": [step("it", "demo.noop")],
                           "transaction": {"database": "orders", "check_after": "1h"}})
        two.start()

        status, text = post(two, f"/v1/jobs/{job}:submit", {"confirm": False})

        require(status == 202, text)
        wait_for_state(two, job, "succeeded")


@case("N9: an orderly end frees the jobs at once and draining ends with the process")
def _(daemon):
    with Cluster(daemon) as cluster:
        one, two = cluster.add(lease=60), cluster.add(lease=60)
        witness = start(daemon, cluster)
        job = run_on(one, witness)
        two.stepctl("host", "drain", "host1")
        wait_for("it knows", lambda: "draining" in log_of(one))

        require(one.stop() == 0, "it did not end in order")

        require(list(host_states(two)) == ["host2"], "it is still on record")
        require(wait_for_state(two, job, "succeeded")["output"] == "host2", "wrong host")
        require_sound(witness, 1)
        one.start()
        require(host_states(two)["host1"] == "active", host_states(two))


@case("N11: recorded time is the time of the database")
def _(daemon):
    with Cluster(daemon, 1) as cluster:
        host = cluster.hosts[0]
        for clock in ("clock_timestamp", "now"):
            cluster.server.sql(f"CREATE FUNCTION public.{clock}() RETURNS timestamptz LANGUAGE sql "
                               f"RETURN pg_catalog.{clock}() - interval '1 hour'")
        cluster.server.sql("ALTER ROLE stepd SET search_path = public, pg_catalog")
        host.start()

        job = submit(host, ("demo.suspend", {"milliseconds": 300}))

        created = datetime.fromisoformat(wait_for_state(host, job, "succeeded")["created_at"])
        require(abs(time.time() - 3600 - created.timestamp()) < 60, created)
        require_in("3600 s ahead of the database", log_of(host))
        require_in("3600 s ahead of the database", host.get("/v1/status")["clock_trouble"])


if __name__ == "__main__":
    sys.exit(main())
