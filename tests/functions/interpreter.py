"""The interpreter of README.md as a Python worker. Arguments: its name, and its cache's size.

With the third argument `kit`, it runs the tests on its standard input in the test kit instead.
"""

import asyncio
import json
import os
import sys
from typing import Any

from stepd import Call, Flow, StepFailed, StepInDoubt, Worker
from stepd.steps import EffectUnknown, Failed, Refused, Retry
from stepd.testing import WorkflowKit

NAME = sys.argv[1]
VERSION = os.environ.get("STEPD_BUILD")  # deploys.py sets this.
ERRORS = {"refused": Refused, "failed": Failed, "unknown": EffectUnknown}
# In deploys.py, twelve workers share the 10,000 slots of one host.
worker = Worker(concurrency=800, workflow_cache=int(sys.argv[2]))


def record(ledger, **line):
    with open(ledger, "a", encoding="utf-8") as file:
        file.write(json.dumps(line) + "\n")


def is_deployed(ledger):
    return VERSION == "new" or os.path.exists(f"{ledger}.deployed")


async def perform(call: Call, ledger: str, name: str, outcome: str, seen: str, nonce: str) -> str:
    record(ledger, phase="execute", name=name, key=call.execute_key, seen=seen)
    if os.path.exists(f"{ledger}.{name}.slow"):
        await asyncio.sleep(0.1)
    if outcome == "deploy":
        record(f"{ledger}.deployed")
    if outcome == "stuck" or outcome == "flaky" and call.attempt < 7:
        raise Retry(outcome)
    if outcome in ERRORS:
        raise ERRORS[outcome](outcome)
    return f"{name}."


act = worker.step(f"{NAME}.act")(perform)
saga = worker.step(f"{NAME}.saga")(perform)


@saga.compensate
async def compensate(call: Call, ledger: str, name: str, outcome: str, seen: str,
                     nonce: str) -> None:
    record(ledger, phase="compensate", name=name, key=call.execute_key, seen=seen)


@worker.step(f"{NAME}.revert")
async def revert(call: Call, ledger: str, name: str, outcome: str, seen: str, nonce: str) -> None:
    record(ledger, phase="revert", name=name, key=call.execute_key, seen=seen)


def suffix_of(output):
    if isinstance(output, dict):
        return "~" if output["timed_out"] else output["data"]
    return output or ""


def retry_of(node):
    attempts = node.get("attempts", 1)
    delay = {"stuck": {"initial": "1h", "max": "1h"}, "flaky": {"initial": "1ms"}}
    limit = {} if attempts == "default" else {"attempts_max": attempts}
    return delay.get(node["outcome"], {}) | limit or None


class Interpreter:
    def __init__(self, flow, ledger):
        self.flow, self.ledger = flow, ledger
        self.is_deployed = is_deployed(ledger)

    async def block(self, body, seen):
        result = ""
        for node in body:
            statement = getattr(self, f"do_{node['do']}", self.start)
            result += suffix_of(await statement(node, seen + result))
        return result

    def start(self, node, seen):
        flow = self.flow
        bounded = flow.options(within=node.get("within"))
        if node["do"] == "sleep":
            return bounded.sleep(node["time"])
        if node["do"] == "event":
            return bounded.run("wait.event", key=f"{self.ledger}/{node['name']}", **{
                name: node[name] for name in ("timeout", "on_timeout") if name in node})
        if node.get("inline"):
            return asyncio.ensure_future(self.block(node["body"], seen))
        if node["do"] == "workflow":
            return bounded.workflow(interpret, ledger=self.ledger, body=node["body"], seen=seen)
        args = {"ledger": self.ledger, "name": node["name"], "outcome": node["outcome"],
                "seen": seen, "nonce": node.get("nonce") or f"{flow.uuid()}{flow.now()}"}
        undo = flow.compensation(revert, **args) if node["undo"] == "revert" else None
        chosen = flow.options(id=node.get("id"), retry=retry_of(node), compensate=undo,
                              within=node.get("within"))
        method = chosen.defer if node["do"] == "defer" else chosen.run
        return method(saga if node["undo"] == "compensate" else act, **args)

    async def do_defer(self, node, seen):
        self.start(node, seen)

    async def do_set(self, node, seen):
        self.flow.set(node["name"], seen)

    async def do_submit(self, node, seen):
        await self.flow.submit({"name": os.path.basename(self.ledger),
                                "steps": [{"id": node["name"], "output": {}}]})

    async def do_until(self, node, seen):
        await self.flow.sleep_until(self.flow.now())

    async def do_all(self, node, seen):
        operations = [self.start(each, seen) for each in node["of"]]
        try:
            return f"[{''.join(output or '' for output in await asyncio.gather(*operations))}]"
        except StepFailed:
            if node["drain"]:
                await asyncio.gather(*operations, return_exceptions=True)
            raise

    async def do_first(self, node, seen):
        operations = []
        for each in node["of"]:
            operations.insert(0, self.start(each, seen))
            if node["in_turn"]:
                await asyncio.wait(operations[:1])
        winner = await self.flow.first(*operations)
        return f"<{node['name']}={len(operations) - 1 - winner.index}:{suffix_of(winner.value)}>"

    async def do_try(self, node, seen):
        caught, mark = (StepFailed, "!") if node["catch"] == "failed" else (StepInDoubt, "?")
        try:
            return await self.block(node["body"], seen)
        except caught as error:
            return f"{mark}{error.code}."

    async def do_hold(self, node, seen):
        await self.flow.event("hold")

    async def do_fail(self, node, seen):
        raise Refused("gave_up")

    async def do_patch(self, node, seen):
        if self.is_deployed != is_deployed(self.ledger):
            raise RuntimeError("the deploy ends this cached function")
        is_new = self.is_deployed and self.flow.patched(node["name"])
        return await self.block(node["new" if is_new else "old"], seen)


@worker.workflow(f"{NAME}.interpret")
async def interpret(flow: Flow, ledger: str, body: list[Any], seen: str) -> str:
    record(ledger, phase="begin")
    return await Interpreter(flow, ledger).block(body, seen)


def ends_in_kit(test):
    kit = WorkflowKit(worker)
    for key in test["events"]:
        kit.event(key, "sent.")
    args = test["args"]
    runs = kit.fail_each(interpret, **args) if test["fail_each"] else [kit.run(interpret, **args)]
    return [{"end": run.error.code if run.error else run.output, "values": run.values,
             "submitted": len(run.submitted)} for run in runs]


if sys.argv[3:] == ["kit"]:
    print(json.dumps([ends_in_kit(test) for test in json.load(sys.stdin)]))
else:
    worker.run()
