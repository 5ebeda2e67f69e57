#!/usr/bin/env python3
"""Long messages of scripted workers: their fragments, their memory, and what may go wrong."""

import json
import sys

from case import case, main, require, require_in, require_in_time, step, submit, wait_for_state
from raw_worker_support import TYPE, called, complete, join, require_error, require_fields

TEXT = "x" * 1_200_000


def announce(worker, call, result):
    worker.send("large_result", call=call["call"], bytes=len(result))


def supply(worker, result):
    """Answers one `fetch`, and returns how many bytes stepd then has."""
    fetch = worker.take("fetch")
    head = f'{{"type":"fragment","from":{fetch["from"]},"bytes":{len(result)}}}'
    worker.send_text(head + "\n" + result[fetch["from"]:fetch["to"]])
    return min(fetch["to"], len(result))


def supply_rest(worker, result):
    while supply(worker, result) < len(result):
        pass


def result_of(call):
    return json.dumps({"type": "result", "call": call["call"], "outcome": "succeeded",
                       "output": TEXT})


@case("U6 U8: a resumed session goes on in the middle of a long call and of its result")
def _(daemon):
    daemon.start()
    worker = join(daemon, fragments=True)
    job = submit(daemon, {"steps": [step("it", TYPE, {"text": TEXT})]})
    line = worker.take("fragment")["text"]
    worker.send("fetch")
    second = worker.take("fragment")

    worker.cut()
    worker.resume()
    fragment = worker.take("fragment")
    require(fragment["from"] == second["from"] == len(line), "the call begins again")
    while len(line := line + fragment["text"]) < fragment["bytes"]:
        worker.send("fetch")
        fragment = worker.take("fragment")
    worker.received += 1
    call = json.loads(line)
    require(call["args"] == {"text": TEXT}, "the call has another text")

    result = result_of(call)
    announce(worker, call, result)
    supplied = supply(worker, result)
    require_fields(worker.take("fetch"), **{"from": supplied})
    worker.cut()
    require_fields(worker.resume(), received=0)
    announce(worker, call, result)
    require(supply(worker, result) > supplied, "the result begins again")
    supply_rest(worker, result)
    wait_for_state(daemon, job, "succeeded")


@case("Z6: a result waits for memory beside small ones and a stalled worker gives its share up",
      config='worker_lease = "6s"\n')
def _(daemon):
    daemon.start()
    stalled = join(daemon, {"shop.stall": {}}, name="stalled", fragments=True)
    worker = join(daemon, fragments=True)
    large, small = called(daemon, worker), called(daemon, worker)
    stalled.send("large_result", call=called(daemon, stalled, "shop.stall")["call"], bytes=64 << 20)
    stalled.take("fetch")

    announce(worker, large, result_of(large))
    complete(daemon, worker, small)
    worker.sync()

    require_in_time(not worker.inbox, f"stepd has had no memory, but has sent {worker.inbox}")
    supply_rest(worker, result_of(large))
    wait_for_state(daemon, large["job"], "succeeded")


@case("U8: a bad long result parks its step and a fragment out of turn ends the session")
def _(daemon):
    daemon.start()
    worker = join(daemon, fragments=True)
    broken, endless = called(daemon, worker), called(daemon, worker)

    announce(worker, broken, TEXT)
    supply_rest(worker, TEXT)
    worker.send("large_result", call=endless["call"], bytes=1 << 40)

    require_in("not one JSON object", json.dumps(wait_for_state(daemon, broken["job"], "parked")))
    require_in("output_too_large", json.dumps(wait_for_state(daemon, endless["job"], "parked")))
    worker.send_text('{"type":"fragment","from":0,"bytes":9}\n{')
    require_error(worker.take("error"), "protocol_error", "has not fetched")


@case("U8 Z7: a worker without fragments gets and returns whole messages of a few MB")
def _(daemon):
    daemon.start()
    worker = join(daemon)
    job = submit(daemon, {"steps": [step("first", TYPE), step(
        "second", TYPE, {"text": {"$ref": "/steps/first/output"}})]})

    worker.answer(worker.take("call"), output=TEXT)
    call = worker.take("call")
    require(call["args"] == {"text": TEXT}, "the call has another text")
    worker.answer(call, "bad_answer", message="the output has 40000000 bytes, but the limit is "
                  f"{worker.welcome['output_bytes_max']}")

    error = wait_for_state(daemon, job, "parked")["steps"][1]["error"]
    require_fields(error, code="output_too_large")
    require_in(("40000000", "do not retry", "upgrade"), error["message"])


if __name__ == "__main__":
    sys.exit(main())
