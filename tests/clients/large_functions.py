"""A worker of worker_values_test.py, without a cache. large_functions.cjs does the same."""

from stepd import Flow, Worker

worker = Worker(workflow_cache=0)


@worker.step("large.echo")
def echo(text: str) -> dict[str, str]:
    return {"text": text}


@worker.step("large.count")
def count(text: str) -> int:
    return text.count("é😀x")


@worker.workflow("large.relay")
async def relay(flow: Flow, times: int) -> dict[str, str]:
    echoed = await flow.run(echo, text="é😀x" * times)
    await flow.run(count, text="")  # The next turn has the large result in its history.
    return echoed
