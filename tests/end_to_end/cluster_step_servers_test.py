#!/usr/bin/env python3
"""Step servers on several hosts of one PostgreSQL."""

import sys

from case import case, main, require, step
from postgres import Cluster
from step_server_support import (
    PLUGINS, Steps, first_step, reserved_port, start, tables, url_of, wait_for_reason,
    wait_for_types, wait_for_warnings, web_server,
)


@case("J10 N8: jobs go to the host that reaches their step server", plugins=PLUGINS)
def _(daemon):
    deployed, later, undone = [Steps(token=False)], Steps(token=False), []
    for steps in deployed[0], later:
        steps.step("demo.noop")(lambda: None)
    later.step("shop.new")(lambda: "served").compensate(lambda: undone.append(True))
    with (web_server(lambda *request: deployed[-1].wsgi(*request)) as url,
          reserved_port() as closed, Cluster(daemon) as cluster):
        cut_off = cluster.add(config=tables(shop=url_of(closed)))
        near = cluster.add(plugins=["remote"], config=tables(shop=url, demo=url))
        cluster.start()
        wait_for_warnings(near, "demo.noop, which the plugin demo", "on host host1")
        job = start(cut_off, step("it", "shop.new"), step("no", "demo.refuse"))
        wait_for_reason(cut_off, job, "waiting_for_type")

        deployed.append(later)
        require(first_step(cut_off, job, "compensated")["output"] == "served", "another answer")
        require(undone == [True], undone)
        cut_off.stop()
        wait_for_types(near, "shop.new", "demo.noop")


if __name__ == "__main__":
    sys.exit(main())
