#!/usr/bin/env python3
"""A worker that makes mistakes is told so, and harms no other worker."""

import json
import sys

from case import case, listen_on_port, main, require, require_in, wait_for_state
from raw_worker import RawWorker
from raw_worker_support import (SOON, TYPE, called, complete, join, outcomes, require_error,
                                require_fields, states, wait_for_log)

LONG_LEASE = 'worker_lease = "10m"\n'


@case("U1: a worker serves only valid and free types of its token until that is revoked",
      config=LONG_LEASE)
def _(daemon):
    def token(name, *prefixes):
        flags = [word for prefix in prefixes for word in ("--steps", prefix)]
        return daemon.stepctl("token", "add", name, "--role", "work", *flags).stdout.strip()

    port = listen_on_port(daemon)
    shop = token("shop", "shop.", "demo.")
    shop_id = daemon.stepctl("-q", "token", "list").stdout.strip()
    mail = token("mail", "mail.")
    omitted = {"mail.send": ({}, 'begin with "'), "demo.noop": ({}, "the plugin demo"),
               "stepd.flow": ({}, "reserved"), "shop.Big": ({}, "lower case"),
               "shop.beat": ({"heartbeat_ms": 0}, "heartbeat_ms"), "shop.list": ([], "object"),
               "shop.odd": ({"args_schema": {"typo": 1}}, "typo"),
               "shop.huge": ({"args_schema": {"maximum": 10 ** 999}}, "cannot be kept")}
    steps = {TYPE: SOON, **{name: fields for name, (fields, _) in omitted.items()}}

    worker = RawWorker(port, steps, shop).join()

    for warning, (name, (_, says)) in zip(worker.welcome["warnings"], omitted.items(), strict=True):
        require_in([name, says], warning)
        wait_for_log(daemon, "step type of a worker omitted", name)
    require_fields(*daemon.get("/v1/workers")["workers"], step_types=[TYPE])
    stranger = RawWorker(port, {TYPE: {}}, mail)
    require_error(stranger.connect(), "no_step_types", TYPE, '"mail."')
    require_error(stranger.connect(session=worker.welcome["session"], received=0), "bad_hello")
    other, call = RawWorker(port, {"mail.send": {}}, mail).join(), called(daemon, worker)

    daemon.stepctl("token", "revoke", shop_id)

    require_error(worker.take("error"), "revoked", "token")
    wait_for_log(daemon, "worker token revoked")
    complete(daemon, other, called(daemon, other, "mail.send"))
    require(outcomes(daemon, call) == [], "the call has ended while it may be running")


@case("U8: a bad hello is refused with the field and the limit")
def _(daemon):
    daemon.start()
    good = join(daemon, slots=9000)

    for field, value, code, says in (
            ("type", "ping", "bad_hello", "hello"), ("protocol", 2, "bad_hello", "protocol"),
            ("name", None, "bad_hello", "name"), ("name", "a\nb", "bad_hello", "name"),
            ("build", "b" * 201, "bad_hello", "200 bytes"), ("slots", 0, "bad_hello", "slots"),
            ("slots", 10_001, "bad_hello", "10000"), ("slots", "8", "bad_hello", "integer"),
            ("age_ms", 2 ** 63 - 1, "bad_hello", "age_ms"), ("steps", [], "bad_hello", "object"),
            ("steps", {"a.b": {"title": "\ud800"}}, "bad_hello", "valid JSON"),
            ("steps", {f"a.b{n}": {} for n in range(1001)}, "bad_hello", "1000 step types"),
            ("steps", {"a.b": {"title": "t" * (4 << 20)}}, "bad_hello", "4 MiB"),
            ("steps", {}, "no_step_types", "no step type"),
            ("slots", 1001, "unavailable", "limit of 10000")):
        worker = RawWorker(daemon.socket, {TYPE: {}}, name="bad")
        require_error(worker.connect(**{field: value}), code, says)
        worker.wait_until_closed()
        wait_for_log(daemon, "worker refused", code, says)

    require(states(daemon) == {"raw": "connected"}, states(daemon))
    complete(daemon, good, called(daemon, good))


@case("U8: a broken message ends only its session whose calls wait for the lease",
      config=LONG_LEASE)
def _(daemon):
    daemon.start()
    good = join(daemon, {"shop.good": SOON})
    goes_on = called(daemon, good, "shop.good")
    worker = join(daemon)
    answered, running = called(daemon, worker), called(daemon, worker)

    worker.send_text('{"type":"result","call":1,"outcome":"succeeded"}\r\n\n{"type":"result","ca')
    require_error(worker.take("error"), "protocol_error", "JSON object")
    for frame, says in (
            (b"[]", "JSON object"), (b'{"type":"x","a":{"b":1}', "JSON object"),
            (b'{"type":"x"}{"type":"x"}', "JSON object"), (b'{"type":', "JSON object"),
            (b"{}", "type"), (b'{"type":"result","call":"1"}', "call"), (b"\xff", "UTF-8"),
            (b'{"type":"ping","ping":1,"received":5}', "at most 0"),
            (b'{"type":"hello"}', "one hello")):
        worker = join(daemon)
        worker.link.send(frame)
        require_error(worker.take("error"), "protocol_error", says)
        worker.wait_until_closed()
        wait_for_log(daemon, "worker session ended", says)

    wait_for_state(daemon, answered["job"], "succeeded")
    complete(daemon, good, goes_on)
    require(outcomes(daemon, running) == [], "the call has ended while it may be running")


@case("U8 A10: a worker's result that cannot be recorded parks only its step",
      config="[limits]\noutput_bytes_max = 100000")
def _(daemon):
    daemon.start()
    worker = join(daemon)
    goes_on, large = called(daemon, worker), json.dumps("x" * 100_000)

    for outcome, fields, says in (
            ("succeeded", r'"output":"\ud800"', "bad_output"),
            ("succeeded", '"output":{"a":1,"a":2}', "bad_output"),
            ("succeeded", '"output":NaN', "bad_output"),
            ("succeeded", f'"output":{"[" * 40_000}{"]" * 40_000}', "bad_output"),
            ("succeeded", f'"output":{large}', "output_too_large"),
            ("succeeded", '"messages":[{"type":"a.b","body":7}]', "no object"),
            ("succeeded", '"messages":[7]', "JSON object"),
            ("suspended", f'"checkpoint":{large}', "bad_checkpoint"),
            ("retry", r'"checkpoint":"\udc00"', "bad_checkpoint"),
            ("retry", '"after_ms":-1', "after_ms"), ("done", '"a":1', "an outcome of"),
            ("no_effect", '"a":1', "means nothing"),
            ("bad_answer", r'"message":"it is a set \udc00"', "it is a set")):
        call = called(daemon, worker)
        head = f'"type":"result","call":{call["call"]},"outcome":"{outcome}"'
        worker.send_text(f"{{{head},{fields}}}")
        require_in(says, json.dumps(wait_for_state(daemon, call["job"], "parked")))

    complete(daemon, worker, goes_on)


@case("U8 A1: stray results are ignored and a flood of logs is dropped")
def _(daemon):
    daemon.start()
    worker, other = join(daemon), join(daemon, {"shop.other": {}})
    call = called(daemon, worker)

    other.answer(call, "refused")
    other.send("ask", call=call["call"], ask=1, checkpoint=1)
    require_fields(other.take("answer"), saved=False)
    line = json.dumps({"type": "log", "call": call["call"], "level": "debug", "message": "chatter"})
    worker.send_text("\n".join([line] * 3000))
    worker.answer(call)
    worker.answer(call, "refused")
    worker.sync()

    wait_for_state(daemon, call["job"], "succeeded")
    require(outcomes(daemon, call) == ["succeeded"], outcomes(daemon, call))
    wait_for_log(daemon, "log lines of a worker dropped", "1000 lines")


if __name__ == "__main__":
    sys.exit(main())
