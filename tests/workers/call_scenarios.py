"""What a worker does with calls while its connection is sound."""

import contextlib
import json

from harness import listed_workers, offers, require_fields, scenario, submit
from applications import EXACT
from case import require, require_in, shown, step, wait_for, wait_for_state, wait_for_step
from daemon import UnixConnection
from recorder import collector_of
from traces_test import STATE, TRACE, submit_in_trace

ERROR = {"code": "no_luck", "message": "Zoë said no", "details": {"left": 3}}


@scenario("U2 A2: every outcome of execute is recorded")
def _(test):
    test.worker()

    job, first = test.begin(attempts=4)
    require_fields(first.fields, step_type="check.plain", tenant="default", step="it", attempt=1,
                   phase="execute", outcome_unknown=False, idempotency_key=first["execute_key"])
    first.end("raise", outcome="retry", **ERROR)
    test.next_call(job, attempt=2).end("throw", message="out of paper")
    test.next_call(job, attempt=3).end("suspend", after_ms=20, checkpoint={"page": 2})
    test.next_call(job, attempt=3, checkpoint={"page": 2}).end(
        "raise", outcome="effect_unknown", **ERROR)
    test.next_call(job, attempt=4, outcome_unknown=True,
                   idempotency_key=first["execute_key"]).end(output=7)

    done = test.ends(job, "succeeded", "retry", "retry", "suspended", "effect_unknown", "succeeded")
    require_fields(done, output=7)
    require_fields(test.ended_calls(job)[0]["error"], **ERROR)
    require_in("out of paper", test.ended_calls(job)[1]["error"]["message"])


@scenario("U2 C1 A9: compensations and probes get the key and the output of execute")
def _(test):
    test.worker()

    job = submit(test.daemon, {"steps": [step("a", "check.saga", {"cents": 5}),
                                         step("b", "check.saga")]})
    first = test.next_call(job, step="a")
    first.end(output=EXACT)
    test.next_call(job, step="b").end("raise", outcome="refused", **ERROR)
    undo = test.next_call(job, step="a", phase="compensate", args={"cents": 5}, output=EXACT,
                          execute_key=first["execute_key"])
    require(undo["idempotency_key"] != first["idempotency_key"], "two phases have one key")
    undo.end()
    test.ends(job, "compensated", "succeeded", "refused", "succeeded")

    job, call = test.begin("saga", attempts=5)
    call.end("raise", outcome="failed", **ERROR)
    test.next_call(job, phase="compensate", output=None).end()
    test.ends(job, "compensated", "failed", "succeeded")

    job = test.submit("probed", attempts=5)
    for answer in ("no_effect", "took_effect"):
        call = test.next_call(job, phase="execute")
        call.end("raise", outcome="effect_unknown", **ERROR)
        test.next_call(job, phase="probe", execute_key=call["execute_key"]).end(answer, output=8)
    require_fields(wait_for_state(test.daemon, job, "succeeded"), output=8)


@scenario("U8: values of every size arrive exactly")
def _(test):
    test.worker()

    # The lengths need each of the three forms of a WebSocket frame's length.
    for value in (EXACT, None, False, 0, "", [], {}, "a\nb\r\0\x85", {"outcome": "failed"},
                  {"__proto__": {"a": 1}}, [0.1, 1e300, 5e-324], "é" * 200, "订😀" * 40_000):
        job = test.submit(args={"value": value})
        test.next_call(job, args={"value": value}).end(output=value)
        output = test.ends(job, "succeeded", "succeeded")["output"]
        require(output == value and type(output) is type(value), f"{output!r:.500} came back")


@scenario("U8 A10: a result that cannot be recorded parks only its step",
          config="[limits]\noutput_bytes_max = 1048576")
def _(test):
    test.worker()
    other, bystander = test.begin()

    for do, output in (("return_unencodable", None), ("return", "x" * (1 << 21)),
                       ("return", "half \ud83d"), ("return", 2**70),
                       ("return", json.loads("[" * 300 + "]" * 300))):
        job, call = test.begin("saga", attempts=5)
        call.end(do, output=output)
        (parked,) = test.ends(job, "parked", "bad_answer")["steps"]
        require(parked["effect"] == "possible" and parked["error"]["message"], parked)

    require(not bystander.is_asked_to_stop(), "another call was stopped")
    bystander.end()
    test.ends(other, "succeeded", "succeeded")


@scenario("U2: a call has its trace and token and reports progress and logs and messages",
          config='log_format = "json"', started=False)
def _(test):
    daemon = test.daemon
    collector_of(daemon)
    daemon.start()
    test.worker()
    job = submit_in_trace(daemon, {"steps": [step("it", "check.plain", retry={"initial": "10ms"})]})
    call = test.next_call(job, tracestate=STATE)
    require_in(f"00-{TRACE}-", call["traceparent"])
    require(call["fencing_token"] > 0, call.fields)

    with contextlib.closing(UnixConnection(daemon.socket, 60)) as connection:
        connection.request("GET", f"/v1/jobs/{job}:watch")
        events = connection.getresponse()
        wait_for("the watch has begun", lambda: b"call_started" in events.readline())
        call.ask("beat", progress=0.25, note="page 1", checkpoint=1)
        progress = wait_for("progress", lambda: b"permille" in (line := events.readline()) and line)
    require_in(['"permille":250', "page 1"], progress.decode())
    call.ask("log", message="paper is low")
    logged = wait_for("the log has the line", lambda: [
        line for line in daemon.log.read_text("utf-8").splitlines() if "paper is low" in line])
    require_in([job, "warn"], logged[0])
    kept = wait_for("the job has the line", lambda: daemon.get(f"/v1/jobs/{job}/logs")["lines"])
    require([(line["level"], line["text"]) for line in kept] == [("warning", "paper is low")], kept)

    # The second checkpoint comes too soon for a beat of its own.
    call.ask("beat", progress=0.5, note="page 2", checkpoint=2)
    call.ask("beat", progress=0.75, note="page 3", checkpoint=EXACT)
    call.ask("publish", type="check.done", body={}, id="of-the-failure")
    call.end("raise", outcome="retry", **ERROR)
    call = test.next_call(job, checkpoint=EXACT)
    call.ask("publish", type="check.done", body=EXACT, id="of-the-success")
    require_fields(daemon.get("/v1/messages"), messages=[])
    call.end()

    test.ends(job, "succeeded", "retry", "succeeded")
    (message,) = daemon.get("/v1/messages")["messages"]
    require_fields(daemon.get(f"/v1/messages/{message['id']}"), id="of-the-success",
                   type="check.done", body=EXACT)


@scenario("U3: a call waits for a slot without using an attempt")
def _(test):
    worker = test.worker(slots=2)

    jobs = [test.submit() for _ in range(8)]
    running = [test.next_call(), test.next_call()]
    wait_for("two calls are listed", lambda: listed_workers(test.daemon)[worker.name]["calls"] == 2)
    for _ in range(6):
        require(not test.new_calls, f"{test.new_calls} began beside {running}")
        running.pop(0).end()
        running.append(test.next_call(attempt=1))
    for call in running:
        call.end()

    for job in jobs:
        test.ends(job, "succeeded", "succeeded")


def submit_counts(test, count, **args):
    """One job of parallel steps, so that all are ready at the same time."""
    return submit(test.daemon, {"steps": [
        step(f"s{number}", "check.count", args, after=[], retry={"attempts_max": 1})
        for number in range(count)]})


@scenario("U3: calls that were sent ahead run once and move on when their type turns slow")
def _(test):
    def send_slow_calls_ahead():
        """A busy machine can make the type look slow, so this may take several tries."""
        quick = wait_for_state(test.daemon, submit_counts(test, 150), "succeeded")
        counts.extend(each["output"] for each in quick["steps"])
        job = submit_counts(test, 3, directed=True)
        call = test.next_call(job)
        if sum(each["calls"] for each in shown(test.daemon, job)["steps"]) > 1:
            return job, call
        call.end()
        for _ in range(2):
            test.next_call(job).end()
        return None

    counts = []
    test.worker(slots=1)

    job, slow = wait_for("calls are sent ahead", send_slow_calls_ahead)
    require(sorted(counts) == list(range(1, len(counts) + 1)), f"the calls counted {counts}")
    wait_for("the worker returns a call", lambda: "not_started" in test.outcomes(job))
    second = test.worker()
    for _ in range(2):
        test.next_call(job, worker=second.name, attempt=1).end()
    slow.end()

    test.ends(job, "succeeded", *["succeeded"] * 3)


def require_stopping(test, job, call):
    call.wait_for_stop()
    wait_for_step(test.daemon, job, "it", "stopping")
    test.run_a_job()
    require(not test.new_calls, f"{test.new_calls} overtook {call}")


@scenario("U5: nothing overtakes a call that has timed out or is cancelled")
def _(test):
    test.worker()

    job, call = test.begin("saga", attempts=2, timeout="5s")
    require_stopping(test, job, call)
    call.end("await_stop")
    test.next_call(job, phase="execute", attempt=2).end("await_stop")
    test.next_call(job, phase="compensate").end()
    test.ends(job, "compensated", "timed_out", "timed_out", "succeeded")

    for do, outcome, output in (("await_stop", "cancelled", None), ("return", "succeeded", "late")):
        job, call = test.begin("saga")
        test.daemon.stepctl("job", "cancel", job)
        require_stopping(test, job, call)
        call.end(do, output=output)
        test.next_call(job, phase="compensate", output=output).end()
        test.ends(job, "cancelled", outcome, "succeeded")


@scenario("U5: a silent call is stopped while an older one that beats goes on")
def _(test):
    def beat():
        require(not lively.ask("beat", progress=0.5, note="busy", checkpoint=1)["stopped"],
                "the call that beats was stopped")
        return test.outcomes(job)

    test.worker()
    other, lively = test.begin("beating")
    job, silent = test.begin("beating", attempts=2)

    silent.send("await_stop")
    wait_for("the silent call ends", beat, interval=0.1)
    beat()
    lively.end()
    test.next_call(job, attempt=2).end()

    test.ends(job, "succeeded", "timed_out", "succeeded")
    test.ends(other, "succeeded", "succeeded")


@scenario("U5: a worker whose call ignores stop exits before the compensation", lease=4)
def _(test):
    first = test.worker(stop_limit_ms=500, grace_ms=100)
    job, _ = test.begin("saga")
    second = test.worker()

    test.daemon.stepctl("job", "cancel", job)

    if test.is_supervised:
        test.next_call(job, phase="compensate").end()
        require(first.runs(), "the supervisor has ended with the call's process")
        test.ends(job, "cancelled", "cancelled", "succeeded")
        return
    test.next_call(job, phase="compensate", worker=second.name).end()
    require(first.exit_code() != 0, "the worker's exit status does not ask for a restart")
    require_in("check.saga", first.output())
    test.ends(job, "cancelled", "lost", "succeeded")


@scenario("U2 U4: a rolling deploy with a new argument uses both builds and rolls nothing back")
def _(test):
    old = test.worker()
    saga = submit(test.daemon, {"steps": [step("a", "check.order", {"order": {}}),
                                          step("b", "check.plain")]})
    test.next_call(saga).end()
    last = test.next_call(saga)
    new = test.worker(build="2", slots=1)
    wait_for("the new description is in force", lambda: offers(test.daemon, "coupon"))
    with_coupon = {"order": {}, "coupon": "SPRING"}

    # Only the old worker has a free slot for the second and third job.
    jobs = [test.submit("order", with_coupon)]
    busy = test.next_call(jobs[0], worker=new.name, args=with_coupon)
    jobs += [test.submit("order", with_coupon), test.submit("order", {"order": {}})]
    test.next_call(jobs[2], worker=old.name).end()
    busy.end()
    test.next_call(jobs[1], worker=new.name, args=with_coupon, attempt=1).end()
    for job in jobs:
        test.ends(job, "succeeded", "succeeded")

    old.process.terminate()
    test.wait_for_drain(old)
    last.end("raise", outcome="refused", **ERROR)
    test.next_call(saga, phase="compensate", worker=new.name).end()
    test.ends(saga, "compensated", "succeeded", "refused", "succeeded")
    require(old.exit_code() == 0, old.output())
