"""The calls of every kind of worker, while their hosts stop, die and drain."""

import contextlib
import itertools
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor

sys.dont_write_bytecode = True
from every_worker import (KINDS, begin_each, finish, require_undisturbed,  # noqa: E402
                          start_workers, submit_each)
from case import case, main, require, require_in, step, wait_for  # noqa: E402
from harness import Scenario, listed_workers, submit  # noqa: E402
from held_calls import reason  # noqa: E402
from postgres import Cluster, Proxy, bury  # noqa: E402
from raw_worker import RawWorker  # noqa: E402

LEASE = 8
CONFIG = f'worker_lease = "{LEASE}s"\nstop_grace = "4s"\n'


class Balancer(Proxy):
    """Sends each new connection to the next of `hosts`."""

    def __init__(self, *hosts):
        self._turns = itertools.count()
        super().__init__(hosts)

    @property
    def server(self):
        return self.hosts[next(self._turns) % len(self.hosts)]

    @server.setter
    def server(self, hosts):
        self.hosts = hosts


@contextlib.contextmanager
def workers_on_first_host(cluster, **settings):
    """Yields a scenario that asks the last host, and the workers' balancer."""
    hosts = cluster.start()
    with Scenario(hosts[-1]) as test:
        balancer = cluster.enter(Balancer(hosts[0]))
        start_workers(test, proxy=balancer, **settings)
        yield test, balancer


def sessions_on(test, host):
    return [line for line in test.daemon.get("/v1/workers")["workers"]
            if line["host"] == host.name]


def wait_for_holder(test, calls, host):
    for call in calls:
        wait_for(f"{host.name} holds the job of {call}", lambda: host.name == (
            test.daemon.get(f"/v1/jobs/{call['job']}/why")["holder"] or {}).get("name"))


def wait_for_adoption(test, calls, host):
    """A checkpoint is saved only through the host that has the call."""
    wait_for_holder(test, calls, host)
    for call in calls:
        require(not call.ask("save", checkpoint=1)["stopped"], f"{call} was stopped")


def begin_together(test, labels, step_type="check.plain"):
    """Returns the calls of one job, which has a parallel step for each label."""
    job = submit(test.daemon, {"steps": [
        step(f"s{at}", step_type, runs_on=label, after=[], timeout="10m", retry={"attempts_max": 1})
        for at, label in enumerate(labels)]})
    return [test.next_call(job) for _ in labels]


def finish_together(test, calls):
    for call in calls:
        call.end()
    test.ends(calls[0]["job"], "succeeded", *["succeeded"] * len(calls))


@case("U12 U17: calls are adopted after a stop and again after a kill before a commit", (), CONFIG)
def _(daemon):
    with Cluster(daemon) as cluster:
        first, second, last = cluster.add(), cluster.add_behind_proxy(), cluster.add()
        with workers_on_first_host(cluster) as (test, balancer):
            long, ending = begin_each(test), begin_each(test)

            balancer.hosts = [second]
            first.stop()
            wait_for_adoption(test, long + ending, second)

            first.start()
            balancer.hosts = [first, last]
            second.proxy.silence()
            for call in ending:
                call.end()
            require_undisturbed(long, 1)
            second.kill()
            bury(last, second.name)

            finish(test, ending)
            require_undisturbed(long, LEASE + 1)
            finish(test, long + begin_each(test))
            require(not test.new_calls, test.new_calls)


@case("U17: a worker with one address gets its jobs back from the host that took them", (), CONFIG)
def _(daemon):
    with Cluster(daemon, 2) as cluster, workers_on_first_host(cluster) as (test, _):
        own, other = cluster.hosts
        long, ending = begin_each(test), begin_each(test)

        own.stop()
        for call in ending:
            call.end()
        wait_for_holder(test, long + ending, other)
        require_in("out of reach", reason(other, long[0]["job"], "running")["message"])
        own.start()

        wait_for_adoption(test, long, own)
        finish(test, ending + long)
        require(not test.new_calls, test.new_calls)


@case("U17 A8: parallel steps meet on one host and are undone after a cancel in the gap", (),
      CONFIG)
def _(daemon):
    with Cluster(daemon, 3) as cluster, workers_on_first_host(cluster) as (test, balancer):
        kept, cancelled = begin_together(test, KINDS), begin_together(test, KINDS, "check.saga")
        job = cancelled[0]["job"]

        cluster.hosts[0].stop()
        test.daemon.stepctl("job", "cancel", job)
        require_undisturbed(kept + cancelled, 0.5)
        balancer.hosts = cluster.hosts[1:]

        for call in cancelled:
            call.wait_for_stop()
        require(not test.new_calls, f"an undo has overtaken its call: {test.new_calls}")
        for call in cancelled:
            call.end("await_stop")
        finish_together(test, kept)
        for _ in cancelled:
            test.next_call(job, phase="compensate").end()
        test.ends(job, "cancelled", *["cancelled"] * len(KINDS), *["succeeded"] * len(KINDS))


@case("U17 U18: a worker whose jobs are bound to two hosts keeps all its calls", (), CONFIG)
def _(daemon):
    with Cluster(daemon, 3) as cluster, workers_on_first_host(cluster) as (test, balancer):
        first, *others = cluster.hosts
        fixed = {host.name: cluster.enter(Balancer(first)) for host in others}
        for name, proxy in fixed.items():
            start_workers(test, {name: "python"}, proxy=proxy)
        jobs = [begin_together(test, [name, *KINDS]) for name in fixed]

        first.stop()
        for host, calls in zip(others, jobs):
            fixed[host.name].hosts = [host]
            wait_for_adoption(test, [each for each in calls if host.name in each["labels"]], host)
        balancer.hosts = others

        for host, calls in zip(others, jobs):
            wait_for_adoption(test, calls, host)
        finish(test, begin_each(test))
        for calls in jobs:
            finish_together(test, calls)
        wait_for("each worker has one session again", lambda: len(test.workers) == len(
            test.daemon.get("/v1/workers")["workers"]))
        require(not test.new_calls, test.new_calls)


@case("N9 U18: a drain idles no slot and a stop keeps the calls of drained sessions", (), CONFIG)
def _(daemon):
    with Cluster(daemon, 2) as cluster, workers_on_first_host(cluster, slots=3) as (test, balancer):
        drained, other = cluster.hosts

        def wait_for_free_slots(count):
            wait_for(f"each worker offers {count} slots", lambda: [count] * len(KINDS) == [
                line["capacity"] for line in sessions_on(test, other)
                if line["state"] == "connected"])

        long, ending = begin_each(test), begin_each(test)
        balancer.hosts = [other]

        other.stepctl("host", "drain", drained.name)

        wait_for_free_slots(1)
        beside = begin_each(test)
        finish(test, ending)
        wait_for_free_slots(2)
        finish(test, beside)
        wait_for_holder(test, long, drained)

        drained.stop()

        wait_for_adoption(test, long, other)
        finish(test, long)
        wait_for_free_slots(3)
        wait_for("the old sessions end", lambda: len(sessions_on(test, other)) == len(KINDS))
        require(not test.new_calls, test.new_calls)


@case("U12 U18: a host that waits for young calls at its stop idles no slot", (),
      f'worker_lease = "{LEASE}s"\nstop_grace = "10m"\n')
def _(daemon):
    with Cluster(daemon, 2) as cluster, workers_on_first_host(cluster) as (test, balancer):
        stopping, other = cluster.hosts
        young = begin_each(test)
        balancer.hosts = [other]

        stopping.signal(signal.SIGTERM)

        wait_for("the workers connect", lambda: len(KINDS) == len(sessions_on(test, other)))
        finish(test, begin_each(test))
        require(not stopping.ended(within=0), "the host has not waited for its calls")
        finish(test, young)
        require(stopping.exit_code() == 0, "the host has not ended in order")


@case("U17: calls leave a healthy host that their worker can no longer reach", (), CONFIG)
def _(daemon):
    with Cluster(daemon, 2) as cluster, workers_on_first_host(cluster) as (test, balancer):
        first, second = cluster.hosts
        long, ending = begin_each(test), begin_each(test)

        balancer.hosts = [second]
        balancer.cut()
        for call in ending:
            call.end()

        finish(test, ending)
        wait_for_adoption(test, long, second)

        second.stepctl("host", "drain", second.name)
        balancer.hosts = [first]
        balancer.cut()

        second.stepctl("host", "drain", second.name, "--wait")
        wait_for_adoption(test, long, first)
        finish(test, long)
        require(not test.new_calls, test.new_calls)


@case("U18: a worker offers its free slots while its host is dead and not buried yet", (), CONFIG)
def _(daemon):
    with Cluster(daemon, 2) as cluster, workers_on_first_host(cluster) as (test, balancer):
        dead, other = cluster.hosts
        long, ending = begin_each(test), begin_each(test)

        balancer.hosts = [other]
        dead.kill()
        for call in ending:
            call.end()

        finish(test, begin_each(test))
        bury(other, dead.name)
        finish(test, ending + long)
        require(not test.new_calls, test.new_calls)


@case("U15 U17 A8: a worker that is cut off from healthy hosts ends its calls in time", (),
      f'{CONFIG}worker_outage = "{LEASE}s"\n')
def _(daemon):
    with Cluster(daemon, 2) as cluster, workers_on_first_host(cluster) as (test, balancer):
        # These calls ignore their stop. The scenario fails if one overlaps with its successor.
        cancelled, repeated = begin_each(test, step_type="check.saga"), begin_each(test)

        balancer.silence()
        silent_since = time.monotonic()
        cluster.hosts[0].stop()
        test.launch("node", labels=list(KINDS), slots=12)
        for call in cancelled:
            test.daemon.stepctl("job", "cancel", call["job"])

        successors = [test.next_call(call["job"]) for call in repeated]
        require(time.monotonic() - silent_since > 1.5 * LEASE, "a call was given up too early")
        finish(test, successors, "lost")
        for call in cancelled:
            test.next_call(call["job"], phase="compensate").end()


@case("U7 U12: a host that stops beside another stops the calls of a worker without call_leases",
      (), CONFIG)
def _(daemon):
    def join(host):
        return RawWorker(host.socket, {"check.plain": {}}, labels=["raw"], keeps_calls=True).join()

    kinds = {"python": "python"}
    with (Cluster(daemon, 2) as cluster, Scenario(cluster.start()[1]) as test,
          ThreadPoolExecutor() as threads):
        balancer = cluster.enter(Balancer(cluster.hosts[0]))
        start_workers(test, kinds, slots=1, proxy=balancer)
        worker = join(cluster.hosts[0])
        leased, = begin_each(test, kinds)
        job, = submit_each(test, ["raw"])
        worker.take("call")

        balancer.hosts = [test.daemon]
        stopped = threads.submit(cluster.hosts[0].stop)
        worker.answer(worker.take("stop"), "cancelled")
        stopped.result()

        worker = join(test.daemon)
        worker.answer(worker.take("call"))
        test.ends(job, "succeeded", "cancelled", "succeeded")
        require_undisturbed([leased], 0.5)
        finish(test, [leased])


@case("N9 U18: the host of an SQLite store drains and resumes", (), CONFIG)
def _(daemon):
    daemon.start()
    with Scenario(daemon) as test:
        start_workers(test)
        running = begin_each(test)
        name = daemon.get("/v1/hosts")["only_host"]["name"]

        daemon.stepctl("host", "drain", name)
        waiting = submit_each(test)

        require(daemon.get("/v1/status")["host"]["state"] == "draining", "it is drained too early")
        require(daemon.ask("GET", "/v1/health/ready")[0] == 503, "a draining host is ready")
        require_in("resume", reason(daemon, waiting[0], "all_hosts_draining")["message"])
        finish(test, running)
        daemon.stepctl("host", "drain", name, "--wait")
        require_in('stepd_hosts{state="drained"} 1', daemon.ask("GET", "/metrics")[1])
        wait_for("the workers leave", lambda: not listed_workers(daemon))
        require(not test.new_calls, test.new_calls)

        daemon.stepctl("host", "resume", name)

        finish(test, [test.next_call(job) for job in waiting])
        require("hosts" not in daemon.get("/v1/status"), "the status has hosts")


if __name__ == "__main__":
    sys.exit(main())
