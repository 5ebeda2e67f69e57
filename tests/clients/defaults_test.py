#!/usr/bin/env python3
"""Programs that state `defaults` beside those that do not, and the projects of `stepctl init`."""

import json
import re
import shutil
import sys
import time
from datetime import datetime
from typing import Any

sys.dont_write_bytecode = True
from applications import HERE, TREE, Application  # noqa: E402

sys.path.insert(0, str(TREE / "tests/manual"))
from case import (  # noqa: E402
    Daemon, case, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
    wait_for_step,
)
from examples import blocks_of, install_node_package, shell, use_go, worker  # noqa: E402
from private_daemon import dev  # noqa: E402

Json = dict[str, Any]
SHORT_WAITS = '[retry.saga]\ninitial = "1ms"\nmax = "2ms"\n'
STATED = {"defaults": "1.4"}


def failing(failures: int = 99, **retry: Any) -> Json:
    """Returns a saga step that fails so often."""
    return step("pay", "demo.flaky", {"failures": failures}, compensate={"step": "demo.noop"},
                retry={"initial": "1ms"} | retry)


def last_attempt(daemon: Daemon, job: str) -> int:
    message = wait_for_state(daemon, job, "compensated", "failed")["error"]["message"]
    return int(re.search(r"attempt (\d+)", message)[1])


def blames_defaults(daemon: Daemon, job: str) -> bool:
    return 'with defaults "1.4"' in daemon.stepctl("job", "why", job).stdout


def asks_for_attention(daemon: Daemon, job: str) -> bool:
    return "job needs a person" in "".join(
        line for line in daemon.log.read_text("utf-8").splitlines() if job in line)


@case("A15 O2: a saga step has 20 attempts where a job or workflow states defaults", ("demo",),
      SHORT_WAITS)
def _(daemon: Daemon) -> None:
    daemon.start()
    for name, fields in (("old", {}), ("new", STATED)):
        daemon.stepctl("apply", "-", given=json.dumps(
            {"kind": "workflow", "name": name, "steps": [failing()]} | fields))
    loop = {"steps": [{"id": "each", "for_each": "[1]", "steps": [failing()]}]}
    for job, attempts, is_blamed in (
            ({"steps": [failing()]}, 5, True), (loop, 5, True), ({"workflow": "old"}, 5, True),
            ({"steps": [failing(attempts_max=5)]}, 5, False),
            ({"steps": [failing()]} | STATED, 20, False), (loop | STATED, 20, False),
            ({"workflow": "old"} | STATED, 20, False), ({"workflow": "new"}, 20, False),
            ({"steps": [{"id": "inner", "workflow": "old"}]} | STATED, 20, False),
            ({"steps": [{"id": "inner", "workflow": "new"}]}, 20, False),
            ({"steps": [failing(attempts_max=3)]} | STATED, 3, False)):
        job_id = submit(daemon, job)
        found = last_attempt(daemon, job_id), blames_defaults(daemon, job_id)
        require(found == (attempts, is_blamed), f"{job}: {found}")

    for job, is_flagged in (({"steps": [failing(9)]} | STATED, False),
                            ({"steps": [failing(10)]} | STATED, True),
                            ({"steps": [failing(12, attempts_max=20)]}, False)):
        job_id = submit(daemon, job)
        require(not wait_for_state(daemon, job_id, "succeeded")["attention"], "it is still flagged")
        require(asks_for_attention(daemon, job_id) == is_flagged, job)

    keyed = {"key": "order-1", "steps": [failing(0)]}
    require(submit(daemon, keyed) == submit(daemon, keyed | STATED), "J3: the key has two jobs")
    for value in ("1.5", 1.4):
        refused = daemon.stepctl("job", "submit", "-", check=False,
                                 given=json.dumps({"steps": [failing()], "defaults": value}))
        require_in(["defaults", '"1.4"'], refused.stderr)


@case("A15: the operator's attempts win over defaults", ("demo",),
      SHORT_WAITS + "attempts_max = 5\n")
def _(daemon: Daemon) -> None:
    daemon.start()
    for fields in ({}, STATED):
        job = submit(daemon, {"steps": [failing()]} | fields)
        require(last_attempt(daemon, job) == 5 and not blames_defaults(daemon, job), fields)


@case("A15 O2: why says when a step gives up and a retry or a deadline ends its wait")
def _(daemon: Daemon) -> None:
    daemon.start()
    slow = failing(1, initial="10m", max="10m", jitter=0)
    job = submit(daemon, {"steps": [slow]} | STATED)
    wait_for_step(daemon, job, "pay", "retrying")

    reason, = daemon.get(f"/v1/jobs/{job}/why")["reasons"]
    left = datetime.fromisoformat(reason["gives_up_at"]).timestamp() - time.time()
    require(18 * 600 < left <= 19 * 600, reason)
    require_in(["attempt 1 of 20", "it gives up in 3h", "job retry --retrying"],
               daemon.stepctl("job", "why", job).stdout)

    # A retry counts the attempts from zero, so this step fails once more.
    daemon.stepctl("job", "retry", "--retrying", "--yes")
    wait_for("the step is called again", lambda: shown(daemon, job)["steps"][0]["calls"] == 2)
    checkout = submit(daemon, {"steps": [slow], "deadline": "500ms"} | STATED)
    require_in("deadline", wait_for_state(daemon, checkout, "compensated", "failed")["reason"])

    loop = {"id": "each", "for_each": "[1]", "steps": [slow]}
    nested = submit(daemon, {"steps": [loop], "deadline": "15m"} | STATED)
    end, = wait_for("the body is retrying", lambda: [
        each["gives_up_at"] for each in daemon.get(f"/v1/jobs/{nested}/why")["reasons"]
        if each.get("gives_up_at")])
    require(800 < datetime.fromisoformat(end).timestamp() - time.time() <= 900, end)


@case("A15: the client of each language states its defaults and marks its keys")
def _(daemon: Daemon) -> None:
    daemon.start()
    for language in ("c++", "python", "node"):
        with Application(daemon, language) as application:
            for fields, pattern in (({}, "[-0-9a-f]+"), (STATED, "auto~[0-9a-f]{32}")):
                application.ask("connect", **fields)
                job = shown(daemon, application.ask("submit", job={"steps": [failing(0)]})["id"])
                require(job.get("defaults") == fields.get("defaults")
                        and re.fullmatch(pattern, job["key"]), f"{language}: {job}")


@case("A14: the job builder of C++ states idempotency")
def _(daemon: Daemon) -> None:
    daemon.start()
    job = {"steps": [failing(0)]}
    with Application(daemon, "c++") as application:
        application.ask("connect")
        application.fails("Refused", "key_needed", "submit", job=job, idempotency="key")
        made = application.ask("submit", job=job | {"key": "order-1"}, idempotency="key")
        wait_for_state(daemon, made["id"], "succeeded")


def check_package(daemon: Daemon, file: str, serve: str, check: str) -> None:
    shutil.copy(HERE / file, daemon.place)
    daemon.start()
    early = submit(daemon, {"steps": [step("pay", "shop.pay")]} | STATED)
    daemon.kill()
    daemon.start()
    for defaults, attempts in (("", 5), ("1.4", 20)):
        with worker(daemon, f"env DEFAULTS={defaults} {serve}"):
            require(last_attempt(daemon, early) == 20, "a late step type has lost the defaults")
            repeat = daemon.get("/v1/step-types/shop.repeat")
            require(repeat.get("outage") == "10s", f"the type's outage is lost: {repeat}")
            for name in ("shop.order", "shop.relay"):
                for fields, expected in (({}, attempts), (STATED, 20)):
                    job = submit(daemon, {"steps": [step("it", name)]} | fields)
                    found = last_attempt(daemon, job), blames_defaults(daemon, job)
                    require(found == (expected, expected == 5), f"{name} {fields}: {found}")
            alone = submit(daemon, ("shop.pay", {}))
            require(last_attempt(daemon, alone) == attempts, "the type's defaults do not count")
            shell(daemon, f"env DEFAULTS={defaults} {check}")
            fired = daemon.stepctl("-q", "schedule", "run", "yearly").stdout.strip()
            require(wait_for_state(daemon, fired, "compensated").get("defaults", "") == defaults,
                    "the schedule's job lacks the client's defaults")


@case("A15: Python's worker and client and kits follow their defaults", ("demo",), SHORT_WAITS)
def _(daemon: Daemon) -> None:
    check_package(daemon, "defaults_shop.py", "python3 -m stepd worker defaults_shop:worker",
                  "python3 defaults_shop.py")


@case("A15: the worker and client and kits of Node.js follow their defaults", ("demo",),
      SHORT_WAITS)
def _(daemon: Daemon) -> None:
    install_node_package(daemon.place)
    check_package(daemon, "defaults_shop.mjs",
                  "node_modules/.bin/stepd-node worker ./defaults_shop.mjs",
                  "node defaults_shop.mjs check")


def follow_new_project(daemon: Daemon, flags: str) -> None:
    """Runs the commands of the project's README, apart from those of pip and npm."""
    printed = shell(daemon, f"stepctl init shop {flags} && mv shop/* . && rmdir shop")
    *install, test, start, orders = (each.text.strip()
                                     for each in blocks_of(daemon.place / "README.md"))
    succeeds, is_refunded = orders.splitlines()
    require_in([test, start, succeeds], printed)
    if test.startswith("go "):
        shell(daemon, *install)
    require(re.search(r"(?s)Ran 2 tests|pass 2|(--- PASS.*){2}", shell(daemon, test, timeout=600)),
            "the unit tests have not run")
    with dev(daemon, start) as (_, wait_for_output):
        wait_for_output("connected to stepd|stepd: connected")
        wait_for("the function is known", lambda: daemon.get("/v1/workflows")["workflows"])
        require_in("receipt for cup", shell(daemon, succeeds))
        require_in("receipt for", shell(daemon, wait_for_output(r"Run shop\.\w+: +(.*)\n")[1]))
        require_in(["compensated", "sold_out"], shell(daemon, f"! {is_refunded}"))
        require(daemon.get("/v1/step-types/shop.charge")["retry"]["attempts_max"] == 20,
                "the project does not state defaults")


@case("init writes a Python project whose README works", ())
def _(daemon: Daemon) -> None:
    for words, refusal in (("stepd", "reserved by stepd"), ("My-Shop", "lowercase letters"),
                           ("shop --language cobol", "python")):
        require_in(refusal, shell(daemon, f"! stepctl init {words}"))
    follow_new_project(daemon, "")


@case("init writes a Node.js project whose README works", ())
def _(daemon: Daemon) -> None:
    install_node_package(daemon.place)
    follow_new_project(daemon, "--language node")


@case("init writes a Go project whose README works", ())
def _(daemon: Daemon) -> None:
    use_go()
    follow_new_project(daemon, "--language go")


if __name__ == "__main__":
    sys.exit(main())
