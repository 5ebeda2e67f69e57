#!/usr/bin/env python3
"""The daemon's metrics with their alerts and Grafana dashboard, and the figures of queues, limits
and schedules in stepctl."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

from case import (
    Skip, apply_failing_schedule, case, main, require, require_in, shown, step, submit, wait_for,
    wait_for_state, wait_for_step,
)
from stores import on_postgres

HERE = Path(__file__).resolve().parent
MONITORING = HERE.parents[1] / "host/features/monitoring"


def promtool(*words, given=None):
    if not shutil.which("promtool"):
        raise Skip("there is no promtool; tools/setup tests installs it")
    answer = subprocess.run(["promtool", *words], input=given, capture_output=True, text=True,
                            check=False)
    require(answer.returncode == 0, answer.stdout + answer.stderr)


def apply(daemon, *documents, tenant="default"):
    return daemon.stepctl("--tenant", tenant, "apply", "-", given=json.dumps(documents)).stdout


def said(daemon, *words):
    """Both streams of a command, with one blank between columns."""
    answer = daemon.stepctl(*words)
    return re.sub(" +", " ", answer.stdout + answer.stderr)


def metrics(daemon):
    return daemon.ask("GET", "/metrics")[1]


@case("X26 X27 X28: promtool takes the metrics and all that is built on them")
def _(daemon):
    daemon.start()
    submit(daemon, ("demo.noop",), "--wait", "--tenant", "acme")
    page = daemon.ask("GET", "/metrics")[1]

    promtool("check", "metrics", given=page)
    require_in(['stepd_jobs{state="parked"} 0', 'stepd_jobs{state="succeeded"} 1',
                'stepd_http_requests_total{route="submit_job",code="2xx"} 1'], page)
    labels = set(re.findall(r'(\w+)="', page))
    require(labels == {"version", "state", "type", "outcome", "le", "route", "code", "workflow",
                       "waits_for", "quota"}, labels)

    alerts = (MONITORING / "alerts.yml").read_text()
    promtool("test", "rules", HERE / "alerts_test.yml")
    tested = set(re.findall(r"Stepd\w+", (HERE / "alerts_test.yml").read_text()))
    require(tested == set(re.findall(r"alert: (\w+)", alerts)), "an alert has no test")

    panels = json.loads((MONITORING / "grafana.json").read_text())["panels"]
    rules = [{"record": f"panel:{panel['id']}:{target['refId']}",
              "expr": target["expr"].replace("$__rate_interval", "5m")}
             for panel in panels for target in panel["targets"]]
    file = daemon.place / "panels.yml"
    file.write_text(json.dumps({"groups": [{"name": "a", "rules": rules}]}))
    promtool("check", "rules", file)
    named = set(re.findall(r"stepd_\w+", alerts + json.dumps(panels)))
    unknown = named - set(re.findall(r"stepd_\w+", page))
    if on_postgres():
        unknown.remove("stepd_backup_last_success_timestamp_seconds")
        unknown.remove("stepd_store_reserve_bytes")
    require(not unknown, f"there are no metrics {unknown}")


@case("X27: stepctl and the metrics show the use of queues and limits", plugins=("demo", "wait"))
def _(daemon):
    daemon.start()
    require_in("no queues (store one: stepctl apply FILE)", said(daemon, "queue", "list"))
    queue = {"kind": "queue", "name": "accounts", "concurrency": 5,
             "per_key": {"key": "args.account", "concurrency": 1}}
    limit = {"kind": "limit", "name": "partner", "step": "demo.flaky", "rate": "50/s",
             "per_key": {"key": "tenant", "breaker": {"failures": 2, "pause": "1h"}}}
    require_in(["queue accounts created", "limit partner created"], apply(daemon, queue, limit))
    apply(daemon, queue, tenant="acme")
    held = {"args": {"account": "A-1"}, "steps": [step("it", "wait.event", {"key": "go"})]}
    holder, waiter = (submit(daemon, held, "--queue", "accounts") for _ in range(2))
    for _ in range(3):
        submit(daemon, held, "--queue", "accounts", "--tenant", "acme")
    submit(daemon, {"steps": [step("it", "demo.flaky", {"failures": 9}, retry={"initial": "1ms"})]})
    wanted = ['stepd_queue_running{queue="accounts"} 2', 'stepd_queue_waiting{queue="accounts"} 3',
              'stepd_limit_running{limit="partner"} 0', 'stepd_limit_waiting{limit="partner"} 1',
              'stepd_breakers_open{limit="partner"} 1', 'stepd_jobs{state="queued"} 0']
    wait_for(f"the metrics have {wanted}", lambda: set(wanted) <= set(metrics(daemon).split("\n")))
    require(not re.search("acme|A-1|default", metrics(daemon)), "a tenant or a key is named")

    require_in("accounts active 1 1 concurrency 5; per args.account: concurrency 1",
               said(daemon, "queue", "list"))
    require_in(["running 1\nwaiting 1\n", f"HOLDER KEY\n{holder} A-1\n", "WAITING\nA-1 1 1\n",
                "stepctl job list --tag queue=accounts"], said(daemon, "queue", "show", "accounts"))
    require_in("the key B is not in use", said(daemon, "queue", "show", "accounts", "--key", "B"))
    require_in("partner demo.flaky 1 breaker open 0 1 rate 50/s; per tenant: breaker 2 failures",
               said(daemon, "limit", "list"))
    require_in("default 0 1 open after 2 failures, trial call in ",
               said(daemon, "limit", "show", "partner"))
    require_in("1 circuit breaker open (see: stepctl limit list)", said(daemon, "status"))
    require_in(["queue accounts\n", "admitted by its queue, with the key A-1"],
               said(daemon, "job", "show", holder, "--journal"))
    require_in("-> stepctl queue show accounts", said(daemon, "job", "why", waiter))
    for line, names in (("queue pause ", "accounts\n"), ("job submit --queue ", "accounts\n"),
                        ("limit show ", "partner\n"), ("schedule run ", "")):
        offered = subprocess.run(
            [daemon.build / "bin/stepctl", "complete", f"stepctl --server {daemon.server} {line}"],
            capture_output=True, text=True, check=True).stdout
        require(offered == names, f"{line}is completed with {offered}")

    for verb, answer in (("pause", "is paused"), ("pause", "was already paused"),
                         ("resume", "is resumed"), ("resume", "was not paused")):
        require_in(f"queue accounts {answer}\n", said(daemon, "queue", verb, "accounts"))
    daemon.stepctl("queue", "pause", "accounts")
    submit(daemon, held | {"args": {"account": "B"}}, "--queue", "accounts")
    wait_for("the job of a paused queue counts as waiting at its free key",
             lambda: "\nB 0 1\n" in said(daemon, "queue", "show", "accounts"))
    printed = daemon.stepctl("--quiet", "limit", "show", "partner").stdout
    require_in("limit partner unchanged", apply(daemon, json.loads(printed)))
    require_in("limit partner deleted", said(daemon, "limit", "delete", "partner"))
    wait_for("no breaker is open", lambda: "breaker" not in said(daemon, "status"))

    apply(daemon, *({"kind": "queue", "name": f"a{n:03}", "concurrency": 1} for n in range(250)))
    listed = re.findall(r'stepd_queue_waiting{queue="(.*)"}', metrics(daemon))
    require(len(listed) == 201 and {"accounts", "(others)"} <= set(listed), listed)
    require_in("there are more: --limit N, or --after a099", said(daemon, "queue", "list"))
    require(said(daemon, "-q", "queue", "list", "--after", "a248") == "a249\naccounts\n", "page")
    promtool("check", "metrics", given=metrics(daemon))


@case("S1 X27: stepctl and the metrics show delays and the firings of schedules")
def _(daemon):
    daemon.start()
    apply_failing_schedule(daemon, "broken", "acme")
    job = {"steps": [step("it", "demo.noop")]}
    yearly = {"kind": "schedule", "name": "yearly", "cron": "0 9 1 7 *", "zone": "America/Lima",
              "start": "2090-01-01T00:00:00Z", "job": job}
    busy = {"kind": "schedule", "name": "busy", "every": "1s",
            "job": {"steps": [step("it", "demo.suspend", {"milliseconds": 600_000})]}}
    daily = {"kind": "schedule", "name": "daily", "every": "1d", "job": job}
    require_in("schedule yearly created", apply(daemon, yearly, daily, busy))
    firings = re.findall(r"^(\d{4})-07-01T09:00:00-05:00 in \d+d",
                         said(daemon, "schedule", "show", "yearly"), re.MULTILINE)
    require(firings == ["2090", "2091", "2092", "2093", "2094"], firings)
    daemon.stepctl("schedule", "pause", "daily")
    require_in(["daily paused - - 0 every 1d", "0 0 9 1 7 * (America/Lima)"],
               said(daemon, "schedule", "list"))

    run = daemon.stepctl("schedule", "run", "yearly").stdout.strip()
    wait_for_state(daemon, run, "succeeded")
    require_in("schedule yearly, for ", said(daemon, "job", "show", run))
    backfill = ["schedule", "backfill", "daily",
                "--from", "2020-01-01T12:00:00Z", "--to", "2020-01-04T12:00:00Z"]
    require_in(["error: --from is more than", "add --force"],
               daemon.stepctl(*backfill, check=False).stderr)
    require_in("3 instants: 3 submitted, 0 skipped", said(daemon, *backfill, "--force"))

    delayed = submit(daemon, job, "--delay", "2h")
    require(re.search(r"run at .* \(in (2h|1h 59m)\)", said(daemon, "job", "show", delayed)), "2h")
    daemon.stepctl("job", "retry", delayed)
    wait_for_step(daemon, delayed, "it", "succeeded")
    require_in("its delay has ended", said(daemon, "job", "show", delayed, "--journal"))
    timed = submit(daemon, job, "--run-at", "2090-01-01T09:00:00+01:00")
    require_in("2090-01-01T08:00:00", shown(daemon, timed)["run_at"])
    twice = daemon.stepctl("job", "submit", "-", "--run-at", "2090-01-01T00:00:00Z", check=False,
                           given=json.dumps(job | {"run_at": "2091-01-01T00:00:00Z"}))
    require_in("leave out --run-at", twice.stderr)

    # The schedule `busy` misses an instant if the daemon stalls for a second (S1).
    skipping = re.compile(r"\(cancelled\)\nreason .*overlap.*\n(missed .*\n)?"
                          r"skipped \d+ firings?\n\nUNSETTLED JOBS\n\S+ waiting")
    wait_for("a dropped firing and its cause are shown",
             lambda: skipping.search(said(daemon, "schedule", "show", "busy")), interval=0.5)
    wait_for("a firing is refused", lambda: "stepd_schedules_failing 1\n" in metrics(daemon))
    # The refused instant stays due, and is missed once a later one takes its place.
    missed = wait_for("an instant is missed", lambda: "broken" in (names := re.findall(
        r'stepd_schedule_missed_total{schedule="(.*)"} [1-9]', metrics(daemon))) and names)
    has_stalled = daemon.get("/v1/schedules/busy")["missed"] > 0
    require(missed == ["broken"] or (has_stalled and sorted(missed) == ["broken", "busy"]), missed)
    require_in(["the last firing of 1 schedule was refused",
                "see: stepctl --tenant acme schedule show broken"], said(daemon, "status"))
    require_in(["state failing\nerror ", "\nmissed "],
               said(daemon, "--tenant", "acme", "schedule", "show", "broken"))
    require_in("schedule broken deleted",
               said(daemon, "--tenant", "acme", "schedule", "delete", "broken"))
    require("broken" not in metrics(daemon) + said(daemon, "status"), "it is still reported")


if __name__ == "__main__":
    sys.exit(main())
