"""Pydantic AI's conformance suite on a real daemon. python_agents_test.py runs it with pytest.

The worker replays the function in every turn. A recovery from part of the record is a rerun from an
operation. For one from the whole record, the function ends with one more operation.
"""

import asyncio

import pytest
import stepd
from pydantic_ai.durable_exec.conformance import DurableEngineSuite, EngineRun
from stepd.pydantic_ai import StepdDurability


class Engine:
    name = "stepd"

    def __init__(self, client):
        self._client = client
        self._numbers = {}
        self.worker = None

    def durability(self):
        """Each agent gets a worker of its own, because a running worker takes no more steps."""
        self.stop()
        self.worker = stepd.Worker(workflow_cache=0)
        return StepdDurability(self.worker)

    def stop(self):
        if self.worker:
            self.worker.stop()

    async def run(self, agent, prompt):
        @self.worker.workflow("conformance.run")
        async def function(flow: stepd.Flow) -> str:
            output = (await agent.run(prompt)).output
            await flow.options(id="end").sleep(0)
            return output

        self.worker.start()
        return await asyncio.to_thread(lambda: self._ended(self._client.start(function).id))

    async def recover(self, run, *, after=None):
        number = self._numbers[run.id][[*run.units, "end"][after or -1]]
        rerun = self._client.rerun(run.id, from_step=f"run[{number}]")
        return await asyncio.to_thread(self._ended, rerun["job"])

    def _ended(self, id):
        job = self._client.wait(id, timeout=60)
        history = self._client.request("GET", f"/v1/jobs/{id}/history")["workflow"]["history"]
        failed = {each["operation"] for each in history["results"] if each["state"] == "failed"}
        self._numbers[id] = {each["name"]: n for n, each in enumerate(history["operations"])}
        names = [(number, name) for name, number in self._numbers[id].items() if name != "end"]
        return EngineRun(id, job.output if job.succeeded else RuntimeError(job["reason"]),
                         units=[name for number, name in names if number not in failed],
                         failed=[name for number, name in names if number in failed])


class TestStepd(DurableEngineSuite):
    @pytest.fixture
    def anyio_backend(self):
        return "asyncio"

    @pytest.fixture
    def engine(self):
        with stepd.Client() as client:
            engine = Engine(client)
            yield engine
            engine.stop()
