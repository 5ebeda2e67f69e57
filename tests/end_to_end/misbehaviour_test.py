#!/usr/bin/env python3
"""Every misbehaviour that contained/misbehaviour.md lists, most at once, on the real daemon."""

import contextlib
import json
import shutil
import signal
import sys
from pathlib import Path
from typing import NamedTuple

from case import (
    SETTLED, Unreachable, case, main, require, require_in_time, require_sqlite, step, submit,
    wait_for, wait_for_state,
)

TROUBLE = "tests/contained/trouble.so"
TABLE = Path(__file__).resolve().parents[1] / "contained/misbehaviour.md"
GREET = {"name": "well", "steps": [step("it", "demo.greet", {"name": "Ada"})]}
ECHO = {"name": "well", "steps": [step("it", "steady.echo")]}
# What a call says that was asked to stop for its time-out, and no more than that, is recorded so.
STOPPED = {"effect_unknown", "cancelled"}
ENDS = {"succeeded": "succeeded", "bad_answer": "parked"}
# These change how other calls in their process end, which stepd does not prevent. For example,
# Linux refuses to start a thread while `other_program` is in `execve`. In a batch, `close_all` and
# `shut_line` succeed through shared memory, and the call that is left is blamed for the line.
SPOIL_THEIR_PROCESS = {"scribble", "scribble_and_die", "ignore_signals", "block_signals",
                       "priority", "no_more_files", "memory", "other_program", "close_all",
                       "shut_line"}
# `save_after_stop` needs a commit within `kill_after`, which is short where calls never return.
ONE_AT_A_TIME = SPOIL_THEIR_PROCESS | {"save_after_stop"}


class Row(NamedTuple):
    step: str
    does: str
    ends: str  # the outcome, and the error's code where that is another word
    says: str
    in_process: str

    def outcome(self):
        kind = self.ends.split()[0]
        return "timed_out" if kind in STOPPED else kind

    def code(self):
        return self.ends.split()[-1]

    def job(self):
        if self.step == "throw_in_compensate":
            steps = [step("it", f"trouble.{self.step}"), step("no", "demo.refuse")]
        else:
            twice = self.step == "throw_in_probe"  # which comes before the second call
            steps = [step("it", f"trouble.{self.step}",
                          retry={"attempts_max": 2 if twice else 1, "initial": "10ms"})]
        if self.ends.split()[0] in STOPPED:
            steps[0]["timeout"] = "1s"
        return {"name": self.step, "steps": steps}

    def ends_job_as(self):
        in_other_phases = {"throw_in_compensate": "compensating", "throw_in_probe": "parked"}
        return in_other_phases.get(self.step) or ENDS.get(self.outcome(), "failed")


def rows():
    lines = TABLE.read_text(encoding="utf-8").splitlines()
    found = [Row(*(cell.strip(" `") for cell in line.strip("|").split("|")))
             for line in lines if line.startswith("| `")]
    require(len(found) >= 40, f"only {len(found)} misbehaviours have a row")
    return found


def post(daemon, job):
    status, text = daemon.ask("POST", "/v1/jobs", json.dumps(job))
    require(status < 300, text)
    return json.loads(text)["id"]


def said_of(row):
    """Two calls may end their process at the same moment, and it has one exit status."""
    return "exit status" if row.says.startswith("exit status") else row.says


def is_row(row, call):
    if row.outcome() == "timed_out" and call["outcome"] == "interrupted":
        return True  # its time may have been up when another call ended its process
    error = call["error"] or {"code": row.code(), "message": ""}
    # A new descriptor can take the number of a closed one; the process then reads nonsense.
    was_reused = row.step == "close_all" and "cannot go on" in error["message"]
    return (call["outcome"] == row.outcome() and error["code"] == row.code()
            and (said_of(row) in error["message"] or was_reused))


def calls_at_end(daemon, row, job):
    wait_for_state(daemon, job, row.ends_job_as())
    return [entry for entry in daemon.journal(job)
            if entry["type"] == "call_ended" and entry["outcome"] != "not_started"]


def require_row(daemon, row, job):
    """The call ends as its row says; before that others may have taken its process from it."""
    if row.ends_job_as() == "compensating":  # The job has this state before its undo is called.
        wait_for("the undo has ended", lambda: any(
            call["outcome"] not in ("succeeded", "refused", "interrupted")
            for call in calls_at_end(daemon, row, job)))
    calls = calls_at_end(daemon, row, job)
    # Another call's signal may end the process in the middle of this one's exit.
    if said_of(row) == "exit status" and "crashed: signal" in json.dumps(calls[-1:]):
        calls = calls_at_end(daemon, row, post(daemon, row.job()))
    require(any(is_row(row, call) for call in calls), f"{row} ended {json.dumps(calls)}")


def left_of(daemon):
    """Processes that still have a plugin of this daemon's in their memory."""
    modules = str(daemon.state / "modules")
    left = []
    for process in Path("/proc").glob("[0-9]*"):
        try:
            if modules in (process / "maps").read_text():
                left.append(process.name)
        except OSError:
            continue  # it has ended, or belongs to the kernel
    return left


def run_all(daemon, misbehaviours):
    shutil.copy(daemon.build / TROUBLE, daemon.place / "plugins")
    daemon.start()
    process = daemon.process_id()
    jobs = [row.job() for row in misbehaviours]
    for place in range(len(jobs), 0, -4):
        jobs[place:place] = [ECHO, GREET]
    given = "".join(json.dumps(job) + "\n" for job in jobs)
    ids = daemon.stepctl("-q", "job", "submit", "-", given=given).stdout.split()
    require(len(ids) == len(jobs), f"{len(jobs)} jobs got the ids {ids}")

    # Each suspect runs alone, in a process that has to be started for it.
    wait_for("every job has come as far as it can", lambda: all(
        job["state"] in SETTLED | {"parked", "compensating"}
        for job in daemon.get("/v1/jobs?limit=200")["jobs"]), patience=200, interval=0.5)
    told = {row.step: row for row in misbehaviours}
    for job, given in zip(ids, jobs):
        if given["name"] in told:
            require_row(daemon, told[given["name"]], job)
        else:
            wait_for_state(daemon, job, "succeeded")

    require(not daemon.ended(within=0) and daemon.process_id() == process, "stepd has ended")
    require(daemon.ask("GET", "/v1/health")[0] == 200, "stepd is not well")


@case("forty misbehaviours at once each get what they deserve and nobody else suffers",
      config='workers = 4\nkill_after = "200ms"')
def _(daemon):
    together = [row for row in rows() if row.step not in ONE_AT_A_TIME]
    require(len(together) >= 40, f"only {len(together)} misbehaviours run at once")
    run_all(daemon, together)
    require(daemon.stop() == 0, "stepd has not ended in good order")
    wait_for("no process is left", lambda: not left_of(daemon), interval=0.2)


@case("the misbehaviours that one can survive in process leave the daemon at work",
      config='in_process = ["test.trouble"]')
def _(daemon):
    run_all(daemon, [row for row in rows() if row.in_process == "the same"])
    # Its environment is gone, its folder another one, and numbers look different.
    shutil.copy(daemon.build / "plugins/hash.so", daemon.place / "plugins")
    wait_for("another plugin is loaded",
             lambda: "plugin loaded plugin=hash" in daemon.log.read_text())
    require(daemon.stop() == 0, "stepd has not ended in good order")


@case("A7: a plugin can kill stepd and no job is lost by it")
def _(daemon):
    shutil.copy(daemon.build / TROUBLE, daemon.place / "plugins")
    daemon.start()
    waiting = submit(daemon, ("demo.suspend", {"milliseconds": 1000}))
    killing = submit(daemon, {"name": "killing", "delay": "1d", "steps": [
        step("it", "trespass.kill_stepd", retry={"attempts_max": 1})]})

    with contextlib.suppress(Unreachable):  # The kill may come before the response.
        daemon.ask("POST", f"/v1/jobs/{killing}:retry", "{}")

    require(daemon.exit_code() == -signal.SIGKILL, "stepd has not been killed")
    (daemon.place / "plugins" / Path(TROUBLE).name).unlink()  # or it would kill nine more
    daemon.start()

    wait_for_state(daemon, waiting, "succeeded")
    wait_for("the call is lost", lambda: "lost" in json.dumps(daemon.journal(killing)))
    killer, = daemon.get(f"/v1/jobs/{killing}")["steps"]
    require(killer["attempts"] == 0, f"the death of stepd is charged: {killer}")


@case("a plugin can hold the database and stepd goes on once its call is killed",
      config='kill_after = "100ms"')
def _(daemon):
    require_sqlite("the SQLite file")
    shutil.copy(daemon.build / TROUBLE, daemon.place / "plugins")
    daemon.start()
    holding = post(daemon, {"name": "holding", "steps": [
        step("it", "trespass.hold_database", timeout="2s", retry={"attempts_max": 1})]})
    wait_for("the database is held", lambda: "the database is mine" in daemon.log.read_text())
    state = daemon.get(f"/v1/jobs/{holding}")["state"]
    require(state in ("running", "failed"), f"the job is {state}")
    require_in_time(state == "running", "the job was not read before its call timed out")

    job = wait_for("jobs are taken in again", lambda: daemon.stepctl(
        "-q", "job", "submit", "-", given=json.dumps(GREET), check=False).stdout.strip())

    wait_for_state(daemon, job, "succeeded")
    wait_for_state(daemon, holding, "failed")


@case("the misbehaviours that cannot share a process each get what they deserve",
      config='kill_after = "1m"')
def _(daemon):
    shutil.copy(daemon.build / TROUBLE, daemon.place / "plugins")
    by_step = {row.step: row for row in rows()}
    for row in (by_step[name] for name in sorted(ONE_AT_A_TIME)):
        daemon.start()

        require_row(daemon, row, post(daemon, row.job()))

        for job in (ECHO, GREET):
            wait_for_state(daemon, post(daemon, job), "succeeded")
        require(daemon.stop() == 0, f"stepd has not ended in good order after {row.step}")
        wait_for("no process is left", lambda: not left_of(daemon), interval=0.2)


if __name__ == "__main__":
    sys.exit(main())
