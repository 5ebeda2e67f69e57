"""The worker of README.md in Python. With --async, its steps are coroutines."""

import asyncio
import contextlib
import functools
import itertools
import json
import os
import socket
import sys
from pathlib import Path
from typing import Any

from stepd import Call, Worker
from stepd.steps import EffectUnknown, Failed, Refused, Retry, Suspend, TookEffect, TookNoEffect

CHECK = json.loads(os.environ["CHECK"])
FIELDS = ("step_type phase tenant job step attempt outcome_unknown idempotency_key execute_key "
          "fencing_token output checkpoint traceparent tracestate labels").split()
OUTCOMES = {"retry": Retry, "refused": Refused, "failed": Failed, "effect_unknown": EffectUnknown}


def encode(value):
    return json.dumps(value).encode() + b"\n"


def greeting(call, args):
    return encode({"worker": CHECK["name"], "args": args,
                   **{name: getattr(call, name) for name in FIELDS}})


def finish(do, output=None, outcome=None, **fields):
    if do == "raise":
        raise OUTCOMES[outcome](**fields)
    if do == "suspend":
        raise Suspend(fields["after_ms"] / 1000, fields["checkpoint"])
    if do == "throw":
        raise RuntimeError(fields["message"])
    return {"return": output, "return_unencodable": float("nan"),
            "took_effect": TookEffect(output), "no_effect": TookNoEffect()}[do]


def actions_of(call):
    return {"poll": lambda: None,
            "beat": call.heartbeat,
            "save": call.save,
            "log": lambda message: call.log.warning(message),
            "publish": lambda type, body, id: call.publish(type, body, id=id),
            "block": lambda pipe: Path(pipe).read_bytes(),
            "await_stop": lambda **_: call.sleep(3600)}


def obey_in_thread(call, args):
    actions = actions_of(call)
    with socket.socket(socket.AF_UNIX) as test, test.makefile("rb") as lines:
        test.connect(CHECK["socket"])
        test.sendall(greeting(call, args))
        while (command := json.loads(lines.readline()))["do"] in actions:
            actions[command.pop("do")](**command)
            test.sendall(encode({"stopped": call.cancelled}))
        return finish(**command)


async def despite_stop(coroutine):
    task = asyncio.ensure_future(coroutine)
    while not task.done():
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.wait([task])
    return task.result()


async def obey_in_task(call, args):
    async def read():
        line = b""
        while not line.endswith(b"\n") and (piece := await loop.sock_recv(test, 1 << 20)):
            line += piece
        return json.loads(line)

    loop = asyncio.get_running_loop()
    actions = actions_of(call) | {
        "save": call.save_async,
        "await_stop": lambda **_: call.heartbeat() if call.cancelled else asyncio.sleep(3600)}
    with socket.socket(socket.AF_UNIX) as test:
        test.connect(CHECK["socket"])
        test.sendall(greeting(call, args))
        test.setblocking(False)
        while (command := await despite_stop(read()))["do"] in actions:
            if asyncio.iscoroutine(action := actions[command.pop("do")](**command)):
                await action
            test.sendall(encode({"stopped": call.cancelled}))
        return finish(**command)


def in_chosen_style(function):
    @functools.wraps(function)
    async def coroutine(**arguments):
        result = function(**arguments)
        return await result if asyncio.iscoroutine(result) else result

    return coroutine if obey is obey_in_task else function


obey = obey_in_task if "--async" in sys.argv else obey_in_thread
counter = itertools.count(1)


@in_chosen_style
def any_phase(call: Call, **args: Any):
    return obey(call, args)


@in_chosen_style
def count(call: Call, directed: bool = False):
    return obey(call, {"directed": True}) if directed else next(counter)


@in_chosen_style
def old_order(call: Call, order: Any):
    return obey(call, {"order": order})


@in_chosen_style
def new_order(call: Call, order: Any, coupon: str = ""):
    return obey(call, {"order": order} | ({"coupon": coupon} if coupon else {}))


worker = Worker(name=CHECK["name"], concurrency=CHECK["slots"], build=CHECK["build"],
                grace=CHECK["grace_ms"] / 1000, stop_limit=CHECK["stop_limit_ms"] / 1000,
                labels=CHECK["labels"], exits=CHECK.get("exits", True))
worker.step("check.plain")(any_phase)
worker.step("check.saga")(any_phase).compensate(any_phase)
worker.step("check.probed")(any_phase).probe(any_phase)
worker.step("check.beating", heartbeat=4)(any_phase)
worker.step("check.count")(count)
worker.step("check.queued_python", priority=5,
            queue={"per_key": {"key": "args.account", "concurrency": 1}})(any_phase)
worker.step("check.order")(old_order if CHECK["build"] == "1" else new_order).compensate(any_phase)
worker.run()
