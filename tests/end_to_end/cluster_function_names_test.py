#!/usr/bin/env python3
"""Workflow functions on several hosts of one PostgreSQL."""

import sys
from concurrent.futures import ThreadPoolExecutor

from case import case, main, require, shown, submit, wait_for
from definitions_test import post
from function_names_test import order_of
from postgres import Cluster
from raw_worker import RawWorker
from raw_worker_support import join


@case("V3 N14: every host starts a function by name once its worker is welcomed", plugins=())
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        hosts = cluster.start()

        def join_and_submit(number):
            name = f"shop.order{number}"
            here, there = hosts[number % 2], hosts[1 - number % 2]
            RawWorker(here.socket, {name: {"workflow": True}, "shop.all": {"workflow": True}},
                      serve=lambda call: {"outcome": "succeeded", "output": call["args"]}).join()
            status, job = post(there, "/v1/jobs", {"workflow": name, "args": {"order": number}})
            require(status == 201, job)
            return job["id"]

        with ThreadPoolExecutor(4) as threads:
            jobs = list(threads.map(join_and_submit, range(4)))

        require([order_of(hosts[0], job) for job in jobs] == [0, 1, 2, 3], jobs)
        require(len(hosts[1].get("/v1/workflows")["workflows"]) == 5, "a function is missing")


@case("H3: every host accepts the changed arguments of a function", plugins=())
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        hosts = cluster.start()
        worker = join(hosts[0], {"shop.order": {"workflow": True}, "shop.mail": {}})
        job = submit(hosts[0], {"steps": [{"id": "order", "step": "shop.order"},
                                          {"id": "mail", "step": "shop.mail", "after": []}]})
        # The open call of shop.mail keeps the job on its host, so the other host forwards the verb.
        calls = [worker.take("call") for _ in range(2)]
        turn = next(call for call in calls if "workflow" in call)
        for host, change in zip(hosts, "ab", strict=True):
            worker.answer(turn, "retry", code="workflow_changed", details={"change": change})
            wait_for("it parks", lambda: shown(hosts[0], job)["steps"][0]["state"] == "parked")
            host.stepctl("job", "retry", job, "--accept-arguments")
            turn = worker.take("call")
        require(turn["workflow"]["accepted"] == ["a", "b"], turn)


if __name__ == "__main__":
    sys.exit(main())
