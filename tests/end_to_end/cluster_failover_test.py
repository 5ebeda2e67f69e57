#!/usr/bin/env python3
"""Hosts that die, freeze or lose their database, and databases that restart or fail over."""

import os
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

from case import (CASES, CONTAINER, case, children_of, main, require, require_in, require_in_time,
                  shown, step, submit, wait_for, wait_for_state, wait_for_step)
from failover_support import (SLACK, accepted, add_hosts, calls_of, log_of, outcomes, post,
                              require_sound, run_on, start)
from postgres import (LEASE, LONG_LEASE, Cluster, Proxy, Standby, failover_url, heard_states,
                      host_states)
from witness_plugin import Witness, judge_calls

CASES.clear()  # The import of function_endings_test has registered its cases.


@case("N3 N6: the jobs of a killed host go on after its lease and at once after a restart")
def _(daemon):
    with Cluster(daemon) as cluster:
        dead, restarted, survivor = add_hosts(cluster, LEASE, LONG_LEASE, LONG_LEASE)
        witness = start(daemon, cluster)
        orphan, resumed = run_on(dead, witness), run_on(restarted, witness)

        killed_at = time.monotonic()
        dead.kill()
        restarted.kill()
        witness.release(restarted)
        restarted.launch()

        wait_for("the orphan is called again", lambda: len(calls_of(witness, orphan)) == 2)
        took = time.monotonic() - killed_at
        require(took > LEASE - 1, f"it went on after {took:.1f} s")
        wait_for_state(survivor, orphan, "succeeded")
        wait_for_state(survivor, resumed, "succeeded")
        require_in('host buried host="host2"', log_of(restarted))
        wait_for("it is back", lambda: "host2" in host_states(survivor))
        require(outcomes(survivor, orphan) == outcomes(survivor, resumed) == ["lost", "succeeded"],
                survivor.journal(orphan))
        require(host_states(survivor) == {"host2": "active", "host3": "active"}, "wrong hosts")
        require(judge_calls(witness.calls())[1] == [], witness.calls())
        require_in_time(took < LEASE + 1 + SLACK, f"it went on after {took:.1f} s")


@case("N3: a host that starts among dead ones waits for their leases and buries them")
def _(daemon):
    with Cluster(daemon) as cluster:
        witness = Witness(daemon.place / "witness")
        dead, late = add_hosts(cluster, LEASE, LONG_LEASE)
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
    with Cluster(daemon) as cluster:
        busy, idle, survivor = add_hosts(cluster, LEASE, LEASE, LONG_LEASE)
        # Where that is possible, the busy host is the first process of a container.
        # In a user namespace, root could not reach the database's socket.
        container = [word for word in CONTAINER if os.geteuid() != 0 or "user" not in word]
        is_first = subprocess.run([*container, "true"], check=False).returncode == 0
        if is_first:
            busy.command[:0] = container
        witness = start(daemon, cluster)
        job = run_on(busy, witness, stubborn=True)
        process = busy.process_id()
        if is_first:
            process, = children_of(*children_of(process))

        os.kill(process, signal.SIGSTOP)
        idle.signal(signal.SIGSTOP)

        killed = 128 + signal.SIGKILL if is_first else -signal.SIGKILL
        require(busy.exit_code(LEASE) == killed, "the kernel did not kill it")
        require("host1" in host_states(survivor), "it was buried before it died")
        require(wait_for_state(survivor, job, "succeeded")["output"] == "host3", "wrong host")
        require_sound(witness, 1)
        wait_for("both are buried", lambda: list(host_states(survivor)) == ["host3"])
        idle.signal(signal.SIGCONT)
        require(idle.exit_code() == 1, "a buried host went on")
        require_in("cannot go on", log_of(idle))


@case("N4 N6 N12: a host that is cut off in either direction ends its calls before they move")
def _(daemon):
    with Cluster(daemon) as cluster:
        proxies = [cluster.enter(Proxy(cluster.server)) for _ in range(2)]
        mute, deaf = (cluster.add(proxy.url, lease=LEASE) for proxy in proxies)
        survivor = cluster.add()
        witness = start(daemon, cluster)
        jobs = run_on(mute, witness), run_on(deaf, witness, stubborn=True)

        proxies[0].silence(answers=False)
        proxies[1].silence(requests=False)
        began = time.monotonic()
        status, text = post(mute, "/v1/jobs", {"key": "doubt", "steps": [step("it", "demo.noop")]})

        require(status == 503, f"{status} {text}")
        require_in_time(time.monotonic() - began < 5 + SLACK, "the answer took more than 5 s")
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
    with Cluster(daemon) as cluster:
        witness = Witness(daemon.place / "witness")
        one, two, late = add_hosts(cluster, LEASE, LONG_LEASE, LONG_LEASE)
        for host in cluster.hosts:
            witness.install(host)
        one.start()
        two.start()
        epochs = {line["epoch"] for line in one.get("/v1/hosts")["hosts"]}
        job = run_on(one, witness)
        task = submit(two, ("demo.split", {"subtasks": 100}))

        cluster.server.stop(crash=True)
        late.launch()
        # A commit that was under way blocks until its result is known, and logs nothing (N12).
        wait_for("the outage is logged", lambda: "heartbeats interrupted" in log_of(two))
        wait_for("it notices", lambda: '"store_away"' in two.ask("GET", "/v1/health")[1])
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
        require(wait_for_state(two, task, "succeeded")["output"] == {"subtasks": 100}, "wrong sum")
        # A submit that waits behind a commit with an unknown result is answered "unsure" (N12).
        require('"unsure"' in text or two.get("/v1/jobs?name=refused")["jobs"] == [],
                f"a refused job was stored: {text}")
        wait_for("the third host joins", lambda: len(host_states(two)) == 3)
        require(epochs < {line["epoch"] for line in two.get("/v1/hosts")["hosts"]}, "a burial")
        require(judge_calls(witness.calls())[1] == [], witness.calls())


@case("calls that read the store wait while it refuses connections and are not charged")
def _(daemon):
    with Cluster(daemon) as cluster:
        host, server = cluster.add_behind_proxy(), cluster.server
        witness = start(daemon, cluster)
        witness.hold(host)
        jobs = [submit(host, {"steps": [step("first", "witness.visit", {"stubborn": False}), it]})
                for it in (step("it", "demo.split", {"subtasks": 2}),
                           # An output this large does not come with the loop's call (B5).
                           step("it", "demo.greet", {"name": "A" * 5000}, for_each="[1, 2]"))]
        wait_for("both jobs run", lambda: len(witness.calls()) == 2)

        server.sql("ALTER ROLE stepd NOLOGIN")
        host.proxy.cut_readers()
        witness.release(host)
        wait_for("reads are refused again and again",
                 lambda: server.last_words().count("not permitted to log in") > 20)
        wait_for("both calls wait", lambda: server.sql("SELECT calls_running FROM host") == "2",
                 interval=0.5)
        server.sql("ALTER ROLE stepd LOGIN")

        for job in jobs:
            wait_for_state(host, job, "succeeded")
            require(set(outcomes(host, job)) == {"suspended", "succeeded"}, host.journal(job))


@case("a host ends on SIGTERM while its database is silent", config='stop_grace = "1s"\n')
def _(daemon):
    with Cluster(daemon) as cluster:
        proxy = cluster.enter(Proxy(cluster.server))
        host = cluster.add(proxy.url, lease=LEASE)
        host.start()

        proxy.silence()
        wait_for("heartbeats fail", lambda: "heartbeats interrupted" in log_of(host))
        host.signal(signal.SIGTERM)

        require(host.exit_code(within=10 + SLACK) == 0, "it did not end in order")


@case("N13: promoting a synchronous standby loses nothing and raises the fencing tokens")
def _(daemon):
    with Cluster(daemon) as cluster:
        standby = cluster.enter(Standby(cluster.server, synchronous=True))
        one, two = add_hosts(cluster, LONG_LEASE, LONG_LEASE,
                             url=failover_url(cluster.server, standby))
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


@case("N13 H10: the status reports a failover but not a restart", ("wait",))
def _(daemon):
    def warnings_after_commit():
        wait_for("an event is stored", lambda: post(host, "/v1/events", {"key": "a"})[0] < 300)
        wait_for("the status is served", lambda: host.ask("GET", "/v1/status")[0] == 200)
        return host.get("/v1/status")["warnings"]

    with Cluster(daemon) as cluster:
        standby = cluster.enter(Standby(cluster.server, synchronous=True))
        host, = add_hosts(cluster, LONG_LEASE, url=failover_url(cluster.server, standby))
        host.start()
        require(not warnings_after_commit(), "nothing has happened yet")
        cluster.server.stop(crash=True)
        standby.promote()
        failover = warnings_after_commit()
        require_in("failed over", str(failover))

        standby.stop()
        standby.start()
        require(warnings_after_commit() == failover, "a restart counts as a failover")

        # After a physical restore, hosts may have started before the operator declares it.
        subprocess.run([*host.command, "--moved"], check=True, capture_output=True, timeout=60)
        wait_for("the restore is reported", lambda: warnings_after_commit() != failover)
        require_in("the server has been promoted", log_of(host))


@case("N7: verbs and events reach a job on another host within a second", ("demo", "wait"))
def _(daemon):
    with Cluster(daemon) as cluster, ThreadPoolExecutor() as pool:
        one, two = add_hosts(cluster, LEASE + 2 * SLACK, LONG_LEASE)
        witness = start(daemon, cluster)
        jobs = {host: [run_on(host, witness, name="held") for _ in range(4)] for host in (one, two)}

        # Both hosts forward at once, with and without a request id.
        def pause(host, job, body):
            return post(host, f"/v1/jobs/{job}:pause", body)

        asked = [pool.submit(pause, host, job, {"request_id": job} if at % 2 else {})
                 for host, other in ((one, two), (two, one)) for at, job in enumerate(jobs[other])]
        require([each.result()[0] for each in asked] == [200] * 8, [a.result() for a in asked])

        def repeat():
            began = time.monotonic()
            require(pause(one, jobs[two][1], {"request_id": jobs[two][1]})[0] == 200, "refused")
            return time.monotonic() - began

        require_in_time(any(repeat() < 1 for _ in range(5)), "it always takes more than a second")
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
        require_in_time(time.monotonic() - began < 1 + SLACK, "it took more than a second")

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

        post(two, f"/v1/jobs/{job}:submit", {"confirm": False})
        wait_for("it needs the plugin that asks the database", lambda: shown(two, job)["attention"])
        status, text = post(two, f"/v1/jobs/{job}:submit", {"confirm": False, "verified": True})

        require(status == 202, text)
        wait_for_state(two, job, "succeeded")


@case("N9: an orderly end frees the jobs at once and draining ends with the process")
def _(daemon):
    with Cluster(daemon) as cluster:
        one, two = add_hosts(cluster, LONG_LEASE, LONG_LEASE)
        witness = start(daemon, cluster)
        job = run_on(one, witness)
        two.stepctl("host", "drain", "host1")
        wait_for("it knows", lambda: "draining" in log_of(one))

        require(one.stop() == 0, "it did not end in order")

        require(list(host_states(two)) == ["host2"], "it is still on record")
        require(wait_for_state(two, job, "succeeded")["output"] == "host2", "wrong host")
        require_sound(witness, 1)
        one.start()
        require(heard_states(two)["host1"] == "active", host_states(two))


@case("N11: time comes from the database and setting it back prolongs no wait")
def _(daemon):
    with Cluster(daemon, 1) as cluster:
        def set_clock_back(hours):
            cluster.server.sql(f"""
                CREATE OR REPLACE FUNCTION public.clock_timestamp() RETURNS timestamptz LANGUAGE sql
                RETURN pg_catalog.clock_timestamp() - interval '{hours} hours';
                ALTER ROLE stepd SET search_path = public, pg_catalog""")

        host = cluster.hosts[0]
        set_clock_back(1)
        host.start()
        require_in("3600 s ahead of the database", log_of(host))
        require_in("3600 s ahead of the database", host.get("/v1/status")["clock_trouble"])

        job = submit(host, ("demo.suspend", {"milliseconds": 6000}))
        wait_for_step(host, job, "it", "suspended")
        set_clock_back(2)

        created = datetime.fromisoformat(wait_for_state(host, job, "succeeded")["created_at"])
        require(abs(time.time() - 3600 - created.timestamp()) < 120, created)
        require_in("7200 s ahead of the database", host.get("/v1/status")["clock_trouble"])


if __name__ == "__main__":
    sys.exit(main())
