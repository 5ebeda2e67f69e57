#!/usr/bin/env python3
"""The installation's problems and the progress of calls, on whichever host answers."""

import contextlib
import json
import sys
import time
from collections.abc import Iterator
from typing import Any

from alert_figures import samples
from broker_servers import Redis
from case import case, main, require, require_in, shown, step, submit, wait_for, wait_for_state
from daemon import Daemon, UnixConnection
from postgres import Cluster
from raw_worker import RawWorker
from webhook_sender import CONFIG, apply, sender_to, webhook, write_secret

RESTART_SECONDS = 6  # Workers may be away for three leases.
SHORT_LEASE = 'worker_lease = "2s"\n'
BROKER = """
[broker.events]
driver = "redis"
url = "redis://localhost?socket=PLACE/redis/socket"
receive.orders = "shop.${body.kind}"
"""


def kinds(host: Daemon) -> list[str]:
    return sorted(each["kind"] for each in host.get("/v1/status")["problems"])


def doctor_codes(host: Daemon) -> list[str]:
    return sorted(each["code"] for each in host.get("/v1/doctor")["findings"]
                  if each["state"] != "ok" and each["check"] in {"plugins", "webhooks"})


def wait_for_problems(hosts: list[Daemon], *expected: str) -> None:
    """The status, the doctor and the metric of each host must agree."""
    for host in hosts:
        wait_for(f"the problems are {expected}", lambda host=host: kinds(host) == list(expected))
        require(doctor_codes(host) == list(expected), doctor_codes(host))
        counts = {f'kind="{kind}"': expected.count(kind) for kind in expected}
        require(samples(host, "problems") == counts, samples(host, "problems"))


@contextlib.contextmanager
def following(host: Daemon, job: str) -> Iterator[Iterator[dict[str, Any]]]:
    """Yields the job's progress events, once the host has begun the stream."""
    with contextlib.closing(UnixConnection(host.socket, 60)) as connection:
        connection.request("GET", f"/v1/jobs/{job}:watch")
        lines = iter(connection.getresponse().readline, b"")
        next(lines)
        yield (json.loads(next(lines).removeprefix(b"data: "))
               for line in lines if line == b"event: progress\n")


@case("O5: all hosts report jobs that no worker serves but not a restart of the workers",
      config=SHORT_LEASE)
def _(daemon: Daemon) -> None:
    with Cluster(daemon, 2) as cluster:
        one, two = hosts = cluster.start()
        worker = RawWorker(one.socket, {"shop.a": {}}).join()
        for host in hosts:
            wait_for("the type is known", lambda host=host: host.get("/v1/workers")["pools"])
        labelled = submit(two, {"steps": [step("it", "shop.a", runs_on="gpu")]})
        wait_for_state(two, labelled, "waiting")
        require(kinds(one) == [], "an autoscaler has had no time to start a worker")
        job = submit(two, ("shop.a",))
        wait_for_problems(hosts, "worker_missing")
        require_in(["shop.a, runs_on: gpu", f"job why {labelled}"], two.stepctl("status").stdout)
        two.stepctl("job", "cancel", labelled)
        wait_for_problems(hosts)

        # The job is old by now, so only the recent worker keeps it out of the list.
        left_at = time.monotonic()
        worker.leave()
        wait_for("a host reports it", lambda: kinds(one) + kinds(two) + doctor_codes(two))
        require(time.monotonic() - left_at >= RESTART_SECONDS, "a restart counts as a problem")
        wait_for_problems(hosts, "step_type_missing")

        RawWorker(two.socket, {"shop.a": {}}, serve=lambda call: {}).join()
        wait_for_state(one, job, "succeeded")
        wait_for_problems(hosts)


@case("O5: workers that have left a draining host are no problem", config=SHORT_LEASE)
def _(daemon: Daemon) -> None:
    daemon.start()
    worker = RawWorker(daemon.socket, {"shop.a": {}}).join()
    wait_for("it serves", lambda: daemon.get("/v1/workers")["pools"])
    require(kinds(daemon) == [], kinds(daemon))
    worker.leave()
    wait_for_state(daemon, submit(daemon, ("shop.a",)), "waiting")
    require(kinds(daemon) + doctor_codes(daemon) == [], "a restart counts as a problem")

    daemon.stepctl("host", "drain", daemon.get("/v1/hosts")["only_host"]["name"])
    drained_at = time.monotonic()

    def is_past_restart() -> bool:
        require(kinds(daemon) + doctor_codes(daemon) == [], doctor_codes(daemon))
        return time.monotonic() - drained_at > RESTART_SECONDS

    wait_for("the time for a restart has passed", is_past_restart, interval=0.5)


@case("O5 G10: a webhook is refusing on all hosts until one of them accepts a delivery",
      config=CONFIG)
def _(daemon: Daemon) -> None:
    write_secret(daemon.place)
    with Cluster(daemon, 2) as cluster:
        one, two = cluster.start()
        apply(one, webhook("pushes"))

        sender_to(one, "pushes").github("pushes", "1", secret="rotated")
        wait_for_problems([one, two], "webhook_refusing")
        require(two.get("/v1/webhooks/pushes")["refusing"] == "bad_signature", "not on its page")
        one.stop()
        one.start()
        wait_for_problems([one], "webhook_refusing")

        sender_to(two, "pushes").github("pushes", "1")
        wait_for_problems([one, two])


@case("O5: a broken source is a problem until it works", ("redis",), BROKER)
def _(daemon: Daemon) -> None:
    daemon.start()

    wait_for("it is reported", lambda: kinds(daemon) == ["reading_job_fails"])
    job = daemon.get("/v1/jobs")["jobs"][0]["id"]
    require(shown(daemon, job)["steps"][0]["attempts"] >= 3, "a short outage is a problem")
    require_in(['which reads "orders", fails', f"job why {job}"], daemon.stepctl("status").stdout)

    with Redis(daemon.place):
        wait_for("it works", lambda: kinds(daemon) == [])


@case("N7: the progress of a call reaches the followers and job show on every host")
def _(daemon: Daemon) -> None:
    with Cluster(daemon, 2) as cluster:
        one, two = hosts = cluster.start()
        worker = RawWorker(one.socket, {"shop.a": {}}).join()
        job = submit(one, {"steps": [step("encode", "shop.a", for_each=[1])]})
        call = worker.take("call")

        with following(one, job) as near, following(two, job) as far:
            worker.send("beat", call=call["call"], progress=0.42, note="frame 7")
            expected = {"step": "encode", "path": "encode[0]", "permille": 420, "note": "frame 7"}
            require([next(near), next(far)] == [expected, expected], "other events")
        for host in hosts:
            require_in("42 % frame 7", host.stepctl("job", "show", job).stdout)
        two.stop()
        two.start()
        wait_for("a new host learns it", lambda: shown(two, call["job"])["steps"][0].get(
            "progress") == {"permille": 420, "note": "frame 7"})

        worker.answer(call)
        wait_for_state(two, job, "succeeded")
        require("frame 7" not in two.stepctl("job", "show", job).stdout, "the call has ended")


if __name__ == "__main__":
    sys.exit(main())
