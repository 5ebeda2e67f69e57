#!/usr/bin/env python3
"""Reloading the configuration on several hosts of one PostgreSQL."""

import json
import sys

from case import case, main, require, require_in
from postgres import Cluster


def differing_hosts(host):
    return [each["values"]["host"] for each in host.get("/v1/doctor")["findings"]
            if each["code"] == "host_settings_differ"]


def add_secret(host):
    with (host.place / "stepd.toml").open("a", encoding="utf-8") as config:
        config.write('[secret.bank]\nenv = "HOME"\n')
    require_in([f"host {host.name} reloaded", "added secret.bank"],
               host.stepctl("config", "reload").stdout)


@case("X70: each host reloads on its own and the doctor sees when they differ", ())
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        first, second = cluster.start()

        add_secret(first)
        require([differing_hosts(first), differing_hosts(second)] == [["host2"], ["host1"]],
                "the doctors do not see the reload")
        add_secret(second)
        require(differing_hosts(first) == differing_hosts(second) == [], "the hosts still differ")

        file = first.place / "stepd.toml"
        file.write_text(file.read_text("utf-8").replace("@/", "-sesame@/"), "utf-8")
        answer = first.ask("POST", "/v1/config:reload")[1]
        require(json.loads(answer)["needs_restart"] == ["store.url"] and "sesame" not in answer,
                answer)


if __name__ == "__main__":
    sys.exit(main())
