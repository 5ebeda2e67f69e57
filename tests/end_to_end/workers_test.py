#!/usr/bin/env python3
"""The daemon's side of the worker protocol, against scripted workers."""

import json
import shutil
import signal
import sys
import time

from case import (case, main, require, require_in, shown, step, submit, wait_for, wait_for_state,
                  wait_for_step)
from daemon import UnixConnection
from raw_worker import RawWorker
from raw_worker_support import (LEASE, SHORT_LEASE, SOON, TYPE, called, complete, endings, join,
                                outcomes, require_error, require_fields, states, wait_for_log)
from stores import edit_store, store_contents

SAGA = {TYPE: {**SOON, "compensate": True}}
SECRET = "open-sesame-\u00e4711"


@case("U2: a worker executes and probes and compensates with every digit")
def _(daemon):
    daemon.start()
    worker = join(daemon, {TYPE: {**SOON, "compensate": True, "probe": True}})
    digits = "0.10000000000000000001"
    job = {"steps": [step("it", TYPE, {"n": "N"}), step("no", "demo.refuse")]}
    daemon.ask("POST", "/v1/jobs", json.dumps(job, indent=1).replace('"N"', digits))

    execute = worker.take("call")
    worker.answer(execute, "effect_unknown", checkpoint="sent")
    probe = worker.take("call")
    worker.send_text(f'{{"type":"result","call":2,"outcome":"succeeded","output":[{digits}]}}')
    undo = worker.take("call")
    worker.answer(undo, messages=[{"type": "shop.undone", "body": {"n": 1}, "correlation": "c7"}])

    wait_for_state(daemon, undo["job"], "compensated")
    require_fields(execute, call=1, phase="execute", step_type=TYPE, step="it", tenant="default",
                   attempt=1, outcome_unknown=False, time_left_ms=600_000, checkpoint=None)
    require(execute["fencing_token"] > 0, execute)
    for call, phase in (probe, "probe"), (undo, "compensate"):
        require_fields(call, phase=phase, checkpoint="sent", execute_key=execute["idempotency_key"])
    require_in([f'"n":{digits}', f'"output":[{digits}]'], worker.lines[-1].decode())
    require_fields(*daemon.get("/v1/messages?type=shop.undone")["messages"], correlation="c7")


@case("U2: the youngest pool describes a type which outlasts its workers", config=SHORT_LEASE)
def _(daemon):
    def described():
        return daemon.get(f"/v1/step-types/{TYPE}")

    daemon.start()
    new = join(daemon, {TYPE: {"title": "New"}}, build="2")
    old = join(daemon, {TYPE: {"title": "Old"}}, build="1", age_ms=3_600_000)
    require_fields(described(), title="New", plugin="workers 2", workers=True)

    new.cut()
    wait_for("the old pool leads", lambda: described()["title"] == "Old")
    left_at = time.monotonic()
    old.leave()

    wait_for("the type is gone", lambda: daemon.ask("GET", f"/v1/step-types/{TYPE}")[0] == 404,
             interval=0.1)
    require(time.monotonic() - left_at >= 3 * LEASE, "the pool has left too early")


@case("U2 U7: workers of a pool share calls and one that leaves hands its calls back")
def _(daemon):
    daemon.start()
    first = join(daemon, {TYPE: SOON, "shop.other": {}}, name="first", slots=2)
    running, unbegun = called(daemon, first), called(daemon, first)
    second = join(daemon, {"shop.other": {}, TYPE: SOON}, name="second", slots=2)
    require(len({line["pool"] for line in daemon.get("/v1/workers")["workers"]}) == 1, "two pools")

    first.send("drain")
    first.sync()
    require(states(daemon) == {"first": "draining", "second": "connected"}, states(daemon))
    for call in called(daemon, second), called(daemon, second):
        complete(daemon, second, call)
    first.answer(running, "interrupted", checkpoint=7)
    require_fields(second.take("call"), job=running["job"], attempt=1, checkpoint=7,
                   outcome_unknown=True)
    first.leave()

    require_fields(second.take("call"), job=unbegun["job"], attempt=1, outcome_unknown=False)
    require(states(daemon) == {"second": "connected"}, states(daemon))
    wait_for_log(daemon, "worker left", "first")


@case("U1: a plugin that arrives later takes a type over from workers", plugins=())
def _(daemon):
    daemon.start()
    worker = join(daemon, {"demo.noop": SOON})
    running = called(daemon, worker, "demo.noop")

    shutil.copy(daemon.build / "plugins/demo.so", daemon.place)
    (daemon.place / "demo.so").rename(daemon.place / "plugins/demo.so")
    wait_for("the plugin", lambda: "demo" in daemon.get("/v1/step-types/demo.noop")["plugin"])

    wait_for_log(daemon, "plugin takes a step type over", "demo.noop")
    wait_for_state(daemon, submit(daemon, ("demo.noop", {})), "succeeded")
    complete(daemon, worker, running)


@case("U5: no compensation overtakes a worker's call and its success counts")
def _(daemon):
    daemon.start()
    worker = join(daemon, SAGA)
    call = called(daemon, worker)

    daemon.stepctl("job", "cancel", call["job"])
    require_fields(worker.take("stop"), call=call["call"], reason="cancel")
    wait_for_step(daemon, call["job"], "it", "stopping")
    complete(daemon, worker, called(daemon, worker))
    worker.answer(call, output="paid")

    require_fields(worker.take("call"), phase="compensate", output="paid")


@case("U5: a timeout and a silent heartbeat and a budget stop a worker's call",
      config='[step."shop.costly"]\ntime_max = "100ms"')
def _(daemon):
    daemon.start()
    worker = join(daemon, {"shop.slow": {"timeout_ms": 100}, "shop.quiet": {"heartbeat_ms": 100},
                           "shop.costly": {}})

    for kind, reason, left in (("shop.slow", "timed_out", 100), ("shop.quiet", "silent", None),
                               ("shop.costly", "timed_out", None)):
        call = called(daemon, worker, kind, retry={"attempts_max": 1})
        require_fields(call, time_left_ms=left)
        require_fields(worker.take("stop"), call=call["call"], reason=reason)
        worker.answer(call, "cancelled")
        wait_for_state(daemon, call["job"], "failed")
        require(outcomes(daemon, call) == ["timed_out"], endings(daemon, call))

    require_in("over_budget", json.dumps(endings(daemon, call)))


@case("U5 U6: calls end with the lease after silence or a crash or an ignored stop",
      config=SHORT_LEASE)
def _(daemon):
    daemon.start()
    steps = {"shop.frozen": SOON, "shop.killed": {**SOON, "heartbeat_ms": 3000},
             "shop.stubborn": {**SOON, "timeout_ms": 50}}
    began = time.monotonic()
    frozen, killed, stubborn = (join(daemon, {kind: steps[kind]}, name=kind, stop_limit_ms=50)
                                for kind in steps)
    calls = [called(daemon, worker, worker.hello["name"]) for worker in (frozen, stubborn, killed)]

    killed.cut()
    frozen.pings = False
    require_error(stubborn.take("error"), "session_ended", "shop.stubborn", "ignored stop")
    require_error(stubborn.resume(), "session_ended")
    join(daemon, steps, serve=lambda call: {"output": time.monotonic() - began})

    for call, outcome in zip(calls, ("lost", "timed_out", "lost")):
        waited = wait_for_state(daemon, call["job"], "succeeded")["steps"][0]["output"]
        require(waited >= LEASE, f"{call['step_type']} was called again after {waited} s")
        require(outcomes(daemon, call) == [outcome, "succeeded"], endings(daemon, call))
    require_error(frozen.take("error"), "session_ended", "lease")
    require_error(killed.resume(), "session_ended")
    wait_for_log(daemon, "worker lost", "shop.killed")


@case("U6: a resumed session gets exactly the messages that it has missed")
def _(daemon):
    daemon.start()
    worker = join(daemon)
    worker.pings = False
    first, second = called(daemon, worker), called(daemon, worker)
    worker.send("of_a_later_version")
    worker.send("beat", call=first["call"])

    worker.cut()
    wait_for("the break is seen", lambda: states(daemon) == {"raw": "disconnected"})
    daemon.stepctl("job", "cancel", first["job"])
    worker.received = 1
    require_fields(worker.resume(), type="welcome", resumed=True, received=2)

    require(worker.take("call") == second, "another call was resent")
    require_fields(worker.take("stop"), call=first["call"])
    # The daemon may not have noticed that the earlier connection is broken.
    successor = RawWorker(daemon.socket, {})
    successor.welcome, successor.received = worker.welcome, worker.received
    require_fields(successor.resume(), resumed=True)
    worker.wait_until_closed()
    complete(daemon, successor, second)
    require(worker.inbox + successor.inbox == [], worker.inbox + successor.inbox)


@case("U6: a daemon that was frozen reads its sockets before it ends a lease", config=SHORT_LEASE)
def _(daemon):
    daemon.start()
    worker = join(daemon)
    call = called(daemon, worker)

    daemon.signal(signal.SIGSTOP)
    worker.answer(call)
    require(not daemon.ended(within=LEASE), "the frozen daemon has ended")
    daemon.signal(signal.SIGCONT)

    wait_for_state(daemon, call["job"], "succeeded")
    require(outcomes(daemon, call) == ["succeeded"], endings(daemon, call))


@case("U6: a worker's latest checkpoint survives each outcome and a kill", config=SHORT_LEASE)
def _(daemon):
    daemon.start()
    worker = join(daemon)
    call = called(daemon, worker)
    for outcome, last in ("retry", 50), ("suspended", 60), ("interrupted", 70):
        beats = [{"type": "beat", "checkpoint": page} for page in range(last + 1)]
        result = {"type": "result", "outcome": outcome, "after_ms": 0}
        worker.send_text("\n".join(json.dumps({**each, "call": call["call"]})
                                   for each in [*beats, result]))
        call = worker.take("call")
        require_fields(call, checkpoint=last, attempt=2)
    for number in 1, 2, 3:
        worker.send("ask", call=call["call"], ask=number, checkpoint={"page": number})
    for number in 1, 2, 3:
        require_fields(worker.take("answer"), call=call["call"], ask=number, saved=True)

    daemon.kill()
    killed_at = time.monotonic()
    daemon.start()

    require_error(worker.resume(), "unknown_session")
    require_fields(join(daemon).take("call"), checkpoint={"page": 3}, outcome_unknown=True)
    require(time.monotonic() - killed_at >= LEASE, "the first call may still be running")


@case("U7 D10: a stopping host takes its workers' checkpoints and a damaged one parks",
      config='stop_grace = "60s"')
def _(daemon):
    daemon.start()
    worker = join(daemon)
    intact, damaged = called(daemon, worker), called(daemon, worker)

    daemon.signal(signal.SIGTERM)
    worker.take("drain")
    for _ in range(2):
        require_fields(worker.take("stop"), reason="shutdown")
    worker.sync()
    worker.answer(intact, "cancelled", checkpoint=2)
    worker.answer(damaged, "cancelled", checkpoint=1)
    require_error(worker.take("error"), "session_ended", "stepd has stopped")
    require(daemon.exit_code() == 0, "the end was not orderly")
    edit_store(daemon, "UPDATE step_blob SET bytes = CAST(replace(bytes, '1', '9') AS BLOB)",
               "UPDATE step_blob SET bytes = replace(encode(bytes, 'escape'), '1', '9')::bytea")
    daemon.start()

    require_fields(join(daemon).take("call"), job=intact["job"], checkpoint=2, attempt=1)
    require_in("record_damaged", json.dumps(wait_for_state(daemon, damaged["job"], "parked")))


@case("X34 X35: a worker gets its secret and nothing that it says reveals it",
      config='[secret.bank]\nfile = "bank.key"\nsteps = ["shop.it"]')
def _(daemon):
    (daemon.place / "bank.key").write_text(SECRET, encoding="utf-8")
    daemon.start()
    worker, args = join(daemon), {"key": {"$secret": "bank"}}
    tells, refuses, keeps = (called(daemon, worker, args=args) for _ in range(3))
    require_fields(tells, args={"key": SECRET})
    watch = UnixConnection(daemon.socket, 60)
    watch.request("GET", f"/v1/jobs/{tells['job']}:watch")
    events = watch.getresponse()
    events.readline()  # Progress is not stored, and the stream has subscribed once its body begins.

    worker.send("beat", call=tells["call"], progress=0.25, note=SECRET)
    progress = next(line for line in events if b"permille" in line).removeprefix(b"data:")
    worker.send("log", call=tells["call"], level="warning", message=SECRET, fields={"k": SECRET})
    worker.answer(tells, output=SECRET, messages=[{"type": "a.b", "body": {"key": SECRET}}])
    worker.answer(refuses, "refused", code=SECRET, message=SECRET, details={"key": SECRET})
    worker.send("ask", call=keeps["call"], ask=1, checkpoint=SECRET)
    require_fields(worker.take("answer"), saved=False)
    worker.answer(keeps)

    require_fields(json.loads(progress), permille=250, note="[secret]")
    wait_for_log(daemon, "step says", tells["job"], 'text="[secret]"', '"k": "[secret]"')
    for call, state, says in ((tells, "succeeded", "[secret]"), (refuses, "failed", "[secret]"),
                              (keeps, "parked", "secret_handed_back")):
        require_in(says, json.dumps(wait_for_state(daemon, call["job"], state)))
    (daemon.place / "bank.key").unlink()
    waiting = submit(daemon, (TYPE, args))
    wait_for("the step waits", lambda: "secret_missing" in json.dumps(shown(daemon, waiting)))
    daemon.kill()
    require(b"sesame" not in store_contents(daemon) + daemon.log.read_bytes(), "it is recorded")


if __name__ == "__main__":
    sys.exit(main())
