"""A Python worker whose function runs a program. Its argument is the function's name."""

import asyncio
import sys
from typing import Any

from stepd import Event, Flow, StepFailed, Worker
from stepd.steps import Refused

worker = Worker(concurrency=100)


class Interpreter:
    def __init__(self, flow, setting):
        self.flow, self.setting, self.url = flow, setting, setting["url"]

    def duration(self, node):
        return f"{round(node['periods'] * self.setting['period_ms'])}ms"

    def start(self, node, suffix, timeout=None):
        flow, name = self.flow, node["name"] + suffix
        if node["do"] == "event":
            return flow.event(f"{self.setting['prefix']}/{node['key']}", timeout=timeout)
        if node["do"] == "instant":
            return flow.run("wait.until", time=self.setting["instants"][node["number"]])
        if node["do"] == "sleep":
            return flow.sleep(self.duration(node))
        undo = flow.compensation("http.request", method="POST", url=f"{self.url}/release/{name}")
        return flow.options(compensate=undo).run(
            "http.request", method="POST", url=f"{self.url}/{node['do']}/{name}")

    async def block(self, body, suffix):
        for node in body:
            await getattr(self, node["do"], self.start)(node, suffix)

    async def choice(self, node, suffix):
        racers = node["racers"]
        if node["form"] == "wait":
            value = await self.start(racers[0], suffix, self.duration(node))
            winner = racers[0]["name"] if value else "timeout"
        else:
            won = await self.flow.first(*(self.start(racer, suffix) for racer in racers))
            value, winner = won.value, racers[won.index]["name"]
        output = {"id": value.id} if isinstance(value, Event) else None
        await self.flow.run("http.request", url=f"{self.url}/report/{node['name']}{suffix}",
                            method="POST", json={"winner": winner, "output": output})

    async def loop(self, node, suffix):
        for index in range(node["times"]):
            await self.block(node["body"], f"{suffix}-{index}")

    async def scope(self, node, suffix):
        try:
            await self.flow.workflow(run, setting=self.setting, body=node["body"], suffix=suffix)
        except StepFailed as error:
            if error.code not in ("gave_up", "http_409"):
                raise

    async def siblings(self, node, suffix):
        await asyncio.gather(self.start(node, suffix),
                             self.flow.run("http.request", url=f"{self.url}/refuse"))

    async def fail(self, _node, _suffix):
        raise Refused("gave_up")


@worker.workflow(sys.argv[1])
async def run(flow: Flow, setting: Any, body: Any, suffix: str) -> None:
    await Interpreter(flow, setting).block(body, suffix)


worker.run()
