#!/usr/bin/env python3
"""Finding tenants, their jobs and their dead letters."""

import json
import re
import sys

from case import case, main, require, require_in, step, submit, wait_for, wait_for_state
from notes_plugin import CONFIG, start

TOO_BIG = ("demo.greet", {"name": "A" * 200})
SMALL_OUTPUT = "[limits]\noutput_bytes_max = 150\n"


def json_of(daemon, *arguments):
    return json.loads(daemon.stepctl("--output", "json", *arguments).stdout)


def token_flags(daemon, *tenants):
    flags = [word for name in tenants for word in ("--tenant", name)]
    file = daemon.place / "ann.token"
    file.write_text(daemon.stepctl("token", "add", "ann", "--role", "read", *flags).stdout)
    return "--token-file", file


@case("X6: an administrator finds every tenant's jobs and a token its own", config=SMALL_OUTPUT)
def _(daemon):
    daemon.start()
    owners = ["acme", "acm", "beta", "acme", "default"]
    jobs = [submit(daemon, TOO_BIG, "--tenant", name) for name in owners]
    wait_for("all are parked", lambda: daemon.get("/v1/status")["attention"] == len(jobs))

    command = re.search(r"attention .*see: stepctl (.*)\)", daemon.stepctl("status").stdout)[1]
    rows = [line.split()[:2] for line in daemon.stepctl(*command.split()).stdout.splitlines()[1:]]
    require(rows[::-1] == [[*pair] for pair in zip(jobs, owners)], f"{command} lists {rows}")
    require_in("--tenant acme", daemon.stepctl("job", "show", jobs[0], check=False).stderr)
    require_in(f"stepctl --tenant acme job resolve {jobs[0]}",
               daemon.stepctl("--tenant", "acme", "job", "show", jobs[0]).stderr)
    first = json_of(daemon, "tenant", "list", "--limit", "3")
    rest = json_of(daemon, "tenant", "list", "--after", first["next"])
    counts = [(each["name"], each["attention"]) for each in first["tenants"] + rest["tenants"]]
    require(counts == [("acm", 1), ("acme", 2), ("beta", 1), ("default", 1)], counts)

    ann = token_flags(daemon, "beta", "acme", "ace")
    counts = [(each["name"], each["attention"])
              for each in json_of(daemon, *ann, "tenant", "list")["tenants"]]
    require(counts == [("ace", 0), ("acme", 2), ("beta", 1)], counts)
    first = json_of(daemon, *ann, "job", "list", "--all-tenants", "--limit", "2")
    rest = json_of(daemon, *ann, "job", "list", "--all-tenants", "--before", first["next"])
    listed = [job["id"] for job in first["jobs"] + rest["jobs"]]
    require(listed == [jobs[3], jobs[2], jobs[0]] and rest["next"] is None, listed)

    def refusal(job):
        return daemon.stepctl(*ann, "--tenant", "beta", "job", "show", job, check=False).stderr

    require_in("--tenant acme", refusal(jobs[0]))
    foreign = refusal(jobs[1])
    daemon.stepctl("--tenant", "acm", "job", "cancel", jobs[1])
    wait_for("it is deleted", lambda: daemon.stepctl(
        "--tenant", "acm", "job", "delete", jobs[1], check=False).returncode == 0)
    require(refusal(jobs[1]) == foreign, f"a foreign job differs from a missing one: {foreign}")


@case("M6: status and metrics count the dead letters that wait for an instance", (), CONFIG)
def _(daemon):
    start(daemon)
    publish = ("--tenant", "acme", "message", "publish")
    daemon.stepctl(*publish, "notes.say", '{"what": "x"}', "--correlation", "a")
    daemon.stepctl(*publish, "notes.start", "--to", "nobody")

    require_in(["1 dead letter, the oldest from ", "1 dead letter waiting for a saga"],
               daemon.stepctl("status").stdout)
    require_in(["stepd_dead_letters 1\n", "stepd_early_letters 1\n"],
               daemon.ask("GET", "/metrics")[1])
    acme = daemon.get("/v1/tenants")["tenants"][0]
    require(acme == {"name": "acme", "attention": 0, "dead_letters": 1, "early_letters": 1}, acme)

    daemon.stepctl(*publish, "notes.start", "--correlation", "a", "--headers", '{"hop": 2}')
    require(daemon.get("/v1/status")["early_letters"] == 0, "it still waits")
    wait_for("the instance has taken a message", lambda: json.loads(
        daemon.ask("GET", "/v1/sagas/notes.saga?correlation=a", tenant="acme")[1])["saved"])
    job = json_of(daemon, "--tenant", "acme", "saga", "show", "notes.saga", "a")["job"]
    require_in('"headers":{"hop":2}',
               daemon.ask("GET", f"/v1/jobs/{job}/journal", tenant="acme")[1])


@case("P16: list and show explain why a settled job needs attention", ("demo", "sqlite"),
      '[database.shop]\ndriver = "sqlite"\nfile = "shop.db"\n')
def _(daemon):
    daemon.start()
    job = submit(daemon, {"steps": [step("a", "demo.refuse")],
                          "transaction": {"database": "shop", "check_after": "1h"}})
    daemon.ask("POST", f"/v1/jobs/{job}:submit", '{"verified": true}')
    wait_for_state(daemon, job, "failed")

    line, = json_of(daemon, "job", "list", "--attention")["jobs"]
    require_in("committed", line["waits_for"])
    require_in(f"-> stepctl job rerun {job} --failed\n",
               daemon.stepctl("job", "show", job).stdout)
    require(json_of(daemon, "job", "retry", "--attention")["matched"] == 0, "retry matches it")
    require(json_of(daemon, "job", "rerun", "--attention", "--yes")["accepted"] == 1, "no rerun")


if __name__ == "__main__":
    sys.exit(main())
