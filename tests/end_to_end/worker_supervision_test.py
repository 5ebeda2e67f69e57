#!/usr/bin/env python3
"""What the daemon does for supervised workers: blame, capacity, and calls across a restart."""

import contextlib
import itertools
import json
import signal
import socket
import sys
import time

from alert_figures import ages
from case import (case, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
                  wait_for_step)
from raw_worker import RawWorker
from raw_worker_support import (LEASE, SHORT_LEASE, SOON, TYPE, called, complete, endings, join,
                                outcomes, require_error, require_fields, wait_for_log)

SAGA = {TYPE: {**SOON, "compensate": True}}
SECRET = "open-sesame-4711"
WITH_SECRETS = "".join(f'[secret.{name}]\nfile = "{name}.key"\nsteps = ["{TYPE}"]\n'
                       for name in ("bank", "post"))
DEATH = {"message": "ended by SIGSEGV", "signal": "SIGSEGV", "stderr": f"in crash({SECRET})\n"}
FUNCTION = {"shop.order": {"workflow": True}}


def start_with_secrets(daemon):
    (daemon.place / "bank.key").write_text(SECRET)
    (daemon.place / "post.key").write_text("first-value")
    daemon.start()


def printed(daemon, verb, call):
    return daemon.stepctl("job", verb, call["job"]).stdout


def listed(daemon):
    return daemon.get("/v1/workers")["workers"][0]


def is_listening(daemon):
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(str(daemon.socket)) == 0


def come_back(worker, calls, **hello):
    """Returns the worker on a new connection that names these calls, and the answer to that."""
    named = [{name: call.get(name) for name in ("call", "ticket", "elapsed_ms")} for call in calls]
    again = RawWorker(worker.address, {})
    again.hello = {**worker.hello, **hello}
    return again, again.connect(session=worker.welcome["session"], received=worker.received,
                                calls=named, last_call=100)


@case("U10: suspects use no attempt and run side by side until the guilty one parks", (),
      WITH_SECRETS)
def _(daemon):
    start_with_secrets(daemon)
    worker = join(daemon, slots=5, isolated_slots=2)
    require_fields(worker.welcome, supervision=True)
    together = [called(daemon, worker, args={"key": {"$secret": "bank"}}) for _ in range(3)]

    for call in together:
        worker.answer(call, "suspect", **DEATH)
    poison, healthy = worker.take("call"), worker.take("call")
    ordinary = called(daemon, worker)

    require_fields(healthy, isolated=True, attempt=1, outcome_unknown=True)
    require_fields(ordinary, isolated=None)
    require_in("3 (2 suspect)", daemon.stepctl("worker", "list").stdout)
    require_in("stepd_worker_suspect_calls 2\n", daemon.ask("GET", "/metrics")[1])
    require_in(["isolated", "SIGSEGV"], printed(daemon, "why", healthy))
    complete(daemon, worker, healthy)
    complete(daemon, worker, worker.take("call"))
    require_in("SIGSEGV", printed(daemon, "logs", healthy))
    require("in crash" not in printed(daemon, "logs", healthy), "it shows another job's output")
    wait_for_log(daemon, "step process of a worker ended", "in crash([secret])")

    for attempt, outcome in (2, "crashed"), (3, "suspect"):
        worker.answer(poison, outcome, **DEATH)
        poison = worker.take("call")
        require_fields(poison, isolated=True, attempt=attempt)
    worker.answer(poison, "crashed", **DEATH)
    wait_for_state(daemon, poison["job"], "parked")
    require_in(["crashes", "SIGSEGV"], printed(daemon, "why", poison))
    require_in("in crash([secret])", printed(daemon, "logs", poison))
    require_fields(endings(daemon, poison)[-1]["error"], details={"signal": "SIGSEGV"})
    fixed = join(daemon, build="fixed", slots=1)
    complete(daemon, fixed, fixed.take("call"))


@case("U10: each worker runs one of the steps that were lost even in isolation", ())
def _(daemon):
    daemon.start()
    worker = join(daemon, slots=8, isolated_slots=8)
    calls = [called(daemon, worker) for _ in range(3)]

    for returning in 3, 3, 3, 1:
        for call in calls:
            worker.answer(call, "lost")
        calls = [worker.take("call") for _ in range(returning)]
    other = join(daemon, slots=1, isolated_slots=1)
    second = other.take("call")

    require_in("only one such step", printed(daemon, "why", second))
    require_fields(called(daemon, worker), isolated=None)
    complete(daemon, other, second)
    complete(daemon, other, other.take("call"))
    complete(daemon, worker, calls[0])


@case("U10: a step that crashes on every pool moves to the youngest and parks there", ())
def _(daemon):
    daemon.start()
    old = join(daemon, build="1", slots=8, age_ms=60_000)
    call = called(daemon, old, retry={"attempts_max": 20})
    join(daemon, build="2", slots=1, serve=lambda call: {"outcome": "crashed"})

    old.answer(call, "crashed")

    require_fields(wait_for_state(daemon, call["job"], "parked")["steps"][0],
                   park_reason="crashes", attempts=4)


@case("U5: a supervisor with a short stop limit keeps its session while it kills a process", ())
def _(daemon):
    daemon.start()
    worker = join(daemon, {TYPE: {"timeout_ms": 50}}, isolated_slots=1, stop_limit_ms=1)

    calls = []
    for _ in range(3):  # Each timeout shows that the earlier calls are far beyond the limit.
        calls.append(called(daemon, worker, retry={"attempts_max": 1}))
        worker.take("stop")

    for call in calls:
        worker.answer(call, "killed", message="the supervisor has killed it")
    for call in calls:
        wait_for_state(daemon, call["job"], "failed")
        require_in("the supervisor has killed it", printed(daemon, "logs", call))


@case("U5 U10: a shared timeout uses no attempt and a kill keeps its cause", ())
def _(daemon):
    daemon.start()
    worker = join(daemon, {**SAGA, "shop.slow": {"timeout_ms": 50}}, isolated_slots=1)

    def times_out():
        call = called(daemon, worker, "shop.slow", retry={"attempts_max": 1})
        require_fields(worker.take("stop"), call=call["call"], reason="timed_out")
        return call

    worker.answer(times_out(), "suspect")
    alone = worker.take("call")
    require_in("the call has timed out", printed(daemon, "logs", alone))
    # The isolated call has no process yet, so a later call times out first.
    worker.answer(times_out(), "cancelled")
    worker.send("started", call=alone["call"])
    require_fields(worker.take("stop"), call=alone["call"])
    worker.answer(alone, "killed", message="it was killed")
    require_fields(wait_for_state(daemon, alone["job"], "failed")["steps"][0]["error"],
                   code="timed_out")
    require(outcomes(daemon, alone) == ["interrupted", "timed_out"], endings(daemon, alone))
    require_in("(timed_out): it was killed", printed(daemon, "logs", alone))
    worker.answer(late := times_out(), "interrupted", message="another call ignored its stop")
    require_fields(wait_for_state(daemon, late["job"], "failed")["steps"][0]["error"],
                   code="timed_out")

    worker.answer(called(daemon, worker), "lost", signal="SIGKILL")
    call = worker.take("call")
    require_fields(call, attempt=1, isolated=None)
    daemon.stepctl("job", "cancel", call["job"])
    worker.take("stop")
    worker.answer(call, "killed")
    undo = worker.take("call")
    require_fields(undo, phase="compensate", isolated=None)
    worker.answer(undo)
    require_fields(wait_for_state(daemon, call["job"], "cancelled")["steps"][0],
                   compensated_in_doubt=True)


@case("C8: a worker's step or operation is compensated in doubt if its call was cut short", ())
def _(daemon):
    daemon.start()
    worker = join(daemon, {**SAGA, "shop.plain": SOON, **FUNCTION})

    def require_doubt(job, expected=True):
        worker.answer(worker.take("call"))
        wait_for_state(daemon, job, "compensated")
        why = daemon.ask("GET", f"/v1/jobs/{job}/why")[1]
        require(("compensated_in_doubt" in why) == expected, why)
        log = daemon.stepctl("job", "logs", job).stdout
        require(log.count("in doubt: a request") == expected, log)

    def start_operation(**options):
        job = submit(daemon, {"workflow": "shop.order"})
        operation = {"name": "it", "digest": "d", "step": TYPE, "args": {}, **options}
        worker.answer(worker.take("call"), "suspended", workflow={"start": [operation]})
        return job

    once = {"retry": {"attempts_max": 1}}
    for limit, outcome in itertools.product(("timeout", "heartbeat"),
                                            ("cancelled", "killed", "lost", "failed")):
        call = called(daemon, worker, **once, **{limit: "50ms"})
        while worker.take("stop")["call"] != call["call"]:
            pass  # An earlier undo has passed the same limit.
        worker.answer(call, outcome)
        require_doubt(call["job"], outcome != "failed")
    call = called(daemon, worker, "shop.plain", **once, compensate={"step": "shop.plain"})
    require_fields(call, has_compensation=True)
    worker.answer(call, "crashed")
    require_doubt(call["job"])

    # The first request may outlast both a successful attempt and the undo.
    for outcome in "lost", "interrupted", "crashed", "effect_unknown", "retry":
        job = start_operation()
        worker.answer(call := worker.take("call"), outcome)
        require_fields(call, has_compensation=None)
        worker.answer(worker.take("call"))
        worker.answer(worker.take("call"), "failed")
        require_doubt(job, outcome != "retry")
    job = start_operation(**once, timeout="50ms")
    call = worker.take("call")
    while worker.take("stop")["call"] != call["call"]:
        pass
    worker.answer(call, "lost")
    worker.answer(worker.take("call"))
    worker.answer(worker.take("call"), "failed")
    wait_for_state(daemon, job, "compensated")
    require_in("compensated in doubt", daemon.stepctl("job", "why", job).stdout)


@case("C8: a job reports the doubt of a discarded operation and of a probe", ())
def _(daemon):
    daemon.start()
    worker = join(daemon, {**SAGA, "shop.probed": {**SAGA[TYPE], "probe": True}, **FUNCTION})

    job = submit(daemon, {"steps": [step("each", "shop.order", for_each=[1])]})
    operation = {"name": "it", "digest": "d", "step": TYPE, "args": {}}
    worker.answer(worker.take("call"), "suspended", workflow={"start": [operation]})
    worker.answer(worker.take("call"), "lost")
    worker.answer(worker.take("call"))
    worker.answer(worker.take("call"), workflow={"discard": [0]})
    worker.answer(worker.take("call"))
    wait_for_state(daemon, job, "succeeded")
    require_in("in doubt: a request", daemon.stepctl("job", "logs", job).stdout)

    for outcome in "crashed", "retry":
        call = called(daemon, worker, "shop.probed", retry={"attempts_max": 1})
        worker.answer(call, outcome)
        worker.answer(worker.take("call"), "no_effect")
        wait_for_state(daemon, call["job"], "failed")
        for verb, words in ("why", "abandoned in doubt"), ("logs", "in doubt: a request"):
            text = printed(daemon, verb, call)
            require((words in text) == (outcome == "crashed"), text)


@case("C8: why finds the doubt of a failed body behind many undos", ())
def _(daemon):
    def serve(call):
        is_last = (call["phase"], call["args"]["n"]) == ("execute", 110)
        return {"outcome": "effect_unknown" if is_last else "succeeded"}

    daemon.start()
    join(daemon, SAGA, serve=serve)
    loop = step("each", TYPE, {"n": {"$ref": "/item"}}, for_each=[*range(111)],
                retry={"attempts_max": 1})

    job = wait_for_state(daemon, submit(daemon, {"steps": [loop]}), "compensated")

    why = daemon.stepctl("job", "why", job["id"]).stdout
    require(why.count("compensated in doubt") == 1, why)


@case("U10: a refused checkpoint is logged if its process dies", (), WITH_SECRETS)
def _(daemon):
    start_with_secrets(daemon)
    worker = join(daemon)
    call = called(daemon, worker, args={"key": {"$secret": "bank"}}, retry={"attempts_max": 1})

    worker.send("beat", call=call["call"], checkpoint=SECRET)
    worker.answer(call, "crashed")

    wait_for_state(daemon, call["job"], "failed")
    log = printed(daemon, "logs", call)
    require("its checkpoint" in log and SECRET not in log, log)


@case("U11: a blocked worker gets no calls and turns do not wait for steps", ())
def _(daemon):
    daemon.start()
    worker = join(daemon, {TYPE: SOON, **FUNCTION}, slots=2, turn_slots=1)
    called(daemon, worker)
    worker.send("capacity", slots=1)
    worker.sync()
    waiting = [submit(daemon, (TYPE, {})) for _ in range(2)]

    function = submit(daemon, {"workflow": "shop.order"})
    require_fields(worker.take("call"), job=function)
    require_fields(listed(daemon), slots=2, capacity=1, turn_slots=1, calls=2)
    require_in("2 (now 1)", daemon.stepctl("worker", "list").stdout)
    require(shown(daemon, waiting[0])["steps"][0]["calls"] == 0, "a call was tried")

    worker.send("capacity", slots=3)
    require(sorted(worker.take("call")["job"] for _ in waiting) == waiting, "other jobs ran")
    worker.send("capacity", slots=-1)
    require_error(worker.take("error"), "protocol_error", "slots")


@case("U11: a suspect turn does not wait for suspect steps", ())
def _(daemon):
    daemon.start()
    worker = join(daemon, {TYPE: SOON, **FUNCTION}, slots=3, turn_slots=1, isolated_slots=1)
    steps = [called(daemon, worker) for _ in range(2)]
    function = submit(daemon, {"workflow": "shop.order"})
    turn = worker.take("call")
    for call in steps:
        worker.answer(call, "suspect", **DEATH)
    require_fields(worker.take("call"), isolated=True)

    worker.answer(turn, "suspect", **DEATH)

    require_fields(worker.take("call"), job=function, isolated=True)


@case("U12: calls survive a stop and a kill with their timeouts and secrets", (),
      'stop_grace = "4s"\nworker_lease = "10m"\n' + WITH_SECRETS)
def _(daemon):
    start_with_secrets(daemon)
    worker = join(daemon, {**SAGA, **FUNCTION}, slots=8, keeps_calls=True)
    done, late, cancelled, forged = (called(daemon, worker) for _ in range(4))
    secret, rotated = (called(daemon, worker, args={"key": {"$secret": name}})
                       for name in ("bank", "post"))
    submit(daemon, {"workflow": "shop.order"})
    turn = worker.take("call")

    daemon.signal(signal.SIGTERM)
    wait_for("the host is stopping", lambda: not is_listening(daemon))
    with contextlib.suppress(OSError):
        worker.send("drain")
    require(daemon.exit_code() == 0, "the end was not orderly")
    wait_for_log(daemon, "worker keeps its calls")
    require_error(worker.take("error"), "unavailable")
    require(worker.inbox == [], f"the stopping host has sent {worker.inbox}")
    (daemon.place / "post.key").write_text("second-value")
    daemon.start()
    daemon.stepctl("job", "cancel", cancelled["job"])
    job, number, token, digest = forged["ticket"].split(".")
    forged["ticket"] = f"{job}.{number}.{int(token) ^ 1}.{digest}"
    calls = [done, late, cancelled, forged, secret, rotated, turn]

    require_error(come_back(worker, [done, done])[1], "bad_hello", "each call once")
    unknown = [{"call": 50 + at, "ticket": ticket}
               for at, ticket in enumerate(("0.0.0.0", "-1.1.1.0", f"{2 ** 63 - 1}.1.1.0", ""))]
    stranger, answer = come_back(worker, calls + unknown, build="other")
    require_fields(answer, adopted=[])
    stranger.leave()
    # The first welcome gets lost.
    come_back(worker, calls)[0].cut()
    worker, answer = come_back(worker, calls)
    require_fields(answer, resumed=False, received=0, adopted=[1, 2, 3, 5])
    require_fields(worker.take("stop"), call=cancelled["call"], reason="cancel")
    require_fields(worker.take("call"), job=turn["job"], attempt=1)
    complete(daemon, worker, done)
    require(outcomes(daemon, done) == ["succeeded"], endings(daemon, done))

    daemon.kill()
    daemon.start()
    worker, answer = come_back(worker, [done, {**late, "elapsed_ms": 600_000}, secret])
    require_fields(answer, adopted=[2, 5])
    require_fields(worker.take("stop"), call=late["call"], reason="timed_out")
    worker.send("ask", call=secret["call"], ask=1, checkpoint=1)
    require_fields(worker.take("answer"), saved=True)
    worker.answer(secret, output=SECRET)
    require_fields(wait_for_state(daemon, secret["job"], "succeeded")["steps"][0],
                   output="[secret]", calls=1)
    require_fields(called(daemon, worker), call=101)
    wait_for_step(daemon, rotated["job"], "it", "running")


@case("U6: a lowered lease does not shorten the wait for a call and a loss is logged", (),
      f'worker_lease = "{2 * LEASE}s"\n')
def _(daemon):
    daemon.start()
    old = join(daemon, keeps_calls=True)
    call = called(daemon, old)
    daemon.kill()
    killed_at = time.monotonic()
    config = daemon.place / "stepd.toml"
    config.write_text(config.read_text().replace(f'worker_lease = "{2 * LEASE}s"\n', SHORT_LEASE))
    daemon.start()

    adopting, answer = come_back(old, [call])
    require_fields(answer, adopted=[call["call"]])
    adopting.cut()  # A worker that has missed this welcome still goes by its old lease.
    worker = join(daemon)
    dying = join(daemon, {"shop.poison": {}}, name="web-7")
    poison = called(daemon, dying, "shop.poison")
    dying.cut()

    require_fields(worker.take("call"), job=call["job"], outcome_unknown=True)
    require(time.monotonic() - killed_at >= 2 * LEASE, "the first call may still be running")
    wait_for("the loss", lambda: outcomes(daemon, poison) == ["lost"])
    require_in(["web-7", "crashed"], printed(daemon, "logs", poison))


@case("U4: input that every pool refuses parks its step until a new build comes", ())
def _(daemon):
    daemon.start()
    refusal = {"outcome": "not_started", "code": "step_unavailable", "bad_input": True,
               "message": "quantity must be positive"}
    for build in "1", "2":
        join(daemon, build=build, serve=lambda call: refusal)

    job = submit(daemon, {"steps": [step("it", TYPE)]})

    require_fields(wait_for_state(daemon, job, "parked")["steps"][0], park_reason="bad_input",
                   attempts=0, calls=2, effect="none")
    require_in("quantity must be positive", daemon.stepctl("job", "why", job).stdout)
    daemon.stepctl("job", "retry", job)
    wait_for("both pools are asked again", lambda: shown(daemon, job)["steps"][0]["calls"] == 4)
    wait_for_state(daemon, job, "parked")
    join(daemon, build="3", serve=lambda call: {})
    wait_for_state(daemon, job, "succeeded")


@case("Q12: jobs that a quota holds do not count as waiting for a slot", (),
      "[quotas]\ncalls_max = 1")
def _(daemon):
    daemon.start()
    worker = join(daemon, slots=8)
    called(daemon, worker)

    for _ in range(12):
        daemon.ask("POST", "/v1/jobs", json.dumps({"steps": [step("it", TYPE)]}))

    wait_for("they wait for the quota", lambda: set(ages(daemon)) == {"quota"})
    require(daemon.get("/v1/workers")["backlogs"] == [], daemon.get("/v1/workers"))


if __name__ == "__main__":
    sys.exit(main())
