#!/usr/bin/env python3
"""Inbound webhooks on several hosts of one PostgreSQL."""

import sys
from concurrent.futures import ThreadPoolExecutor

from case import case, main, require, run_stepd, wait_for
from postgres import Cluster
from webhook_sender import (
    CONFIG, apply, require_accepted, require_refused, sender_to, webhook, write_secret,
)


@case("G7 N14: all hosts follow a moved webhook and store each delivery once", (), CONFIG)
def _(daemon):
    write_secret(daemon.place)
    daemon.start()
    apply(daemon, webhook("moved"))
    require_accepted(sender_to(daemon, "moved").github("moved", "0"))
    daemon.stop()
    with Cluster(daemon) as cluster:
        moved = run_stepd(daemon, "--move-jobs", cluster.server.url)
        require(moved.returncode == 0, moved.stderr)
        cluster.add()
        cluster.add_behind_proxy()
        first, second = cluster.start()
        senders = [sender_to(host, "moved") for host in (first, second)]
        require_accepted(senders[1].github("moved", "0"), repeated=True)

        apply(first, webhook("new", key="k"))
        with ThreadPoolExecutor(8) as threads:
            answers = list(threads.map(
                lambda number: senders[number % 2].github("new", str(number // 2)), range(16)))
        require(sorted((status, each.get("repeated")) for status, each in answers) ==
                [(200, False)] * 8 + [(200, True)] * 8, answers)
        require(len(first.get("/v1/events")["events"]) == 8, "an event is lost or doubled")
        first.stepctl("webhook", "delete", "new")
        require_refused(senders[1].github("new", "9"), 404, "no_such_webhook")

        second.proxy.cut(refuse=True)
        require_refused(senders[1].github("moved", "1"), 503, "unavailable", "again later")
        second.proxy.restore()
        wait_for("the host is back", lambda: senders[1].github("moved", "1")[0] == 200)
        require(len(first.get("/v1/messages")["messages"]) == 2, "a message is lost or doubled")


if __name__ == "__main__":
    sys.exit(main())
