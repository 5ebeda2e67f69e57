"""What the doctor finds out about databases, brokers and jobs that cannot go on."""

import contextlib
import json
import socket
import sqlite3
import sys

from broker_servers import Redis
from case import Trouble, case, main, require, require_in, run_stepd, step, wait_for

SERVERS = """
[database.shop]
driver = "sqlite"
file = "shop.db"
outbox = true
tenants = ["acme"]
[broker.events]
driver = "redis"
url = "redis://localhost?socket=PLACE/redis/socket"
receive.orders = "shop.ordered"
"""


def findings(daemon):
    answer = daemon.stepctl("--output", "json", "doctor", check=False)
    found = json.loads(answer.stdout)["findings"]
    require(all(each["remedy"] for each in found if each["state"] != "ok"), found)
    require(answer.returncode == any(each["state"] == "fault" for each in found), answer)
    return found


def wait_for_finding(daemon, check, state, *words):
    seen = []

    def matching():
        seen[:] = [each for each in findings(daemon) if each["check"] == check]
        return [each for each in seen
                if each["state"] == state and all(word in each["fact"] for word in words)]

    try:
        return wait_for(f"{state} of {check}: {words}", matching, interval=0.5)[0]
    except Trouble as trouble:
        raise type(trouble)(f"{trouble}; the doctor says {seen}") from None


def jobs_of(daemon, tenant):
    return json.loads(daemon.ask("GET", "/v1/jobs", tenant=tenant)[1])["jobs"]


@case("X39: the doctor checks databases, brokers and their jobs, and records no job",
      ("sqlite", "redis"), SERVERS)
def _(daemon):
    daemon.start()
    outbox, = jobs_of(daemon, "acme")
    daemon.stepctl("--tenant", "acme", "job", "cancel", outbox["id"])
    wait_for_finding(daemon, "databases", "fault", "shop (tenant acme)", "cannot be reached")
    wait_for_finding(daemon, "brokers", "fault", "events (tenant default)", "cannot_connect")
    wait_for_finding(daemon, "brokers", "fault", 'which reads "orders", fails')
    require(not (daemon.place / "shop.db").exists(), "the doctor has created the file")
    wait_for("the cancelled job is replaced", lambda: len(jobs_of(daemon, "acme")) == 2)
    outbox = jobs_of(daemon, "acme")[0]
    wait_for_finding(daemon, "databases", "fault", outbox["id"], "which reads stepd_outbox, fails")
    require([len(jobs_of(daemon, tenant)) for tenant in ("acme", "default")] == [2, 1],
            "the doctor has left jobs")

    tables = daemon.stepctl("--tenant", "acme", "database", "table", "shop").stdout
    with Redis(daemon.place) as redis, \
            contextlib.closing(sqlite3.connect(daemon.place / "shop.db")) as shop:
        shop.executescript(tables)
        wait_for_finding(daemon, "databases", "ok", "SQLite 3")
        wait_for_finding(daemon, "brokers", "ok", "connected")
        daemon.stepctl("--tenant", "acme", "job", "pause", outbox["id"])
        paused = wait_for_finding(daemon, "databases", "warning", "is paused")
        daemon.stepctl(*paused["remedy"].split()[1:])
        shop.executescript("DROP TABLE stepd_outbox")
        wait_for_finding(daemon, "databases", "fault", "no table stepd_outbox")
        shop.executescript(tables + "DROP TABLE stepd_once")
        wait_for_finding(daemon, "databases", "warning", "no table stepd_once")
        redis.ask("CONFIG", "SET", "requirepass", "open-sesame")
        wait_for_finding(daemon, "brokers", "fault", "NOAUTH")
    require(daemon.stop() == 0, "it did not end in good order")
    require_in("only a running stepd connects", run_stepd(daemon, "--doctor").stdout)


SILENT = """
[database.silent]
driver = "postgres"
url = "postgresql://stepd@/shop?host=PLACE&connect_timeout=600"
[database."orders-{tenant}"]
driver = "mariadb"
url = "mysql://stepd@localhost/orders_{tenant}?socket=PLACE/none"
"""


@case("X39: the doctor answers in time beside a silent database, and names tenants",
      ("demo", "postgres"), SILENT)
def _(daemon):
    daemon.start()
    for tenant, kind in (("acme", "demo.crash"), ("globex", "image.resize")):
        job = {"steps": [step("it", kind, retry={"initial": "1ms"})]}
        daemon.stepctl("--tenant", tenant, "job", "submit", "-", given=json.dumps(job))
    wait_for("it is parked", lambda: jobs_of(daemon, "acme")[0]["state"] == "parked")

    with socket.socket(socket.AF_UNIX) as silent:
        silent.bind(str(daemon.place / ".s.PGSQL.5432"))
        silent.listen()
        remedies = {each["fact"]: each["remedy"] for each in findings(daemon)}

    for fact, remedy in (
            ("silent (tenant default): no answer within 10 s", '[database."silent"]'),
            ("orders-{tenant} (tenant any): the plugin mariadb is not loaded", "plugins folder"),
            ("jobs are parked because the step type demo.crash crashed (tenant acme)",
             "corrected build"),
            ("jobs wait for the step type image.resize (tenant globex)", "--tenant globex")):
        require(remedy in remedies.get(fact, ""), f"{fact}: {remedies}")
    require(not any("wait for the step type demo.crash" in fact for fact in remedies), remedies)
    require(daemon.stop() == 0, "it did not end in good order")


if __name__ == "__main__":
    sys.exit(main())
