"""A function that returns after the first of two results, which have arrived in one turn."""

import contextlib
import json
import os
import subprocess
import sys

sys.dont_write_bytecode = True
from applications import NODE_MODULES, PYTHON, TREE, require_node_modules  # noqa: E402
from case import case, main, require, shown, submit, wait_for, wait_for_state  # noqa: E402
from raw_worker_support import SOON, join  # noqa: E402

WORKERS = {
    "python": [PYTHON, "-B", "-c", """
import asyncio, stepd
worker = stepd.Worker()
@worker.workflow("python.race")
async def race(flow: stepd.Flow) -> None:
    await asyncio.wait([flow.run("shop.hold", n=n) for n in (0, 1)],
                       return_when=asyncio.FIRST_COMPLETED)
worker.run()
"""],
    "node": ["node", "-e", f"""
const {{ Worker }} = require({json.dumps(str(TREE / "sdk/node/lib/worker.js"))});
const worker = new Worker();
worker.workflow("node.race", (flow) =>
  Promise.race([0, 1].map((n) => flow.run("shop.hold", {{ n }}))));
worker.run();
"""],
}


@contextlib.contextmanager
def running(daemon, command):
    environment = os.environ | {"STEPD_SERVER": daemon.server, "NODE_PATH": str(NODE_MODULES),
                                "PYTHONPATH": str(TREE / "sdk/python/src")}
    with subprocess.Popen(command, env=environment) as worker:
        try:
            yield
        finally:
            worker.terminate()


@case("H4 G3: the loser of a race is undone if its result comes with the winner's", ())
def _(daemon):
    require_node_modules()
    daemon.start()
    steps = join(daemon, {"shop.hold": {"compensate": True, **SOON}})
    for language, command in WORKERS.items():
        with running(daemon, command):
            job = submit(daemon, (f"{language}.race",))
            calls = [steps.take("call"), steps.take("call")]
        for count, call in enumerate(calls, 1):
            steps.answer(call)
            wait_for("it settles", lambda: shown(daemon, job)["children"]["settled"] == count)

        with running(daemon, command):
            undo = steps.take("call")
            steps.answer(undo)
            wait_for_state(daemon, job, "succeeded")

        require((undo["phase"], undo["args"]) == ("compensate", calls[1]["args"]), undo)
        require(not steps.inbox, steps.inbox)


if __name__ == "__main__":
    sys.exit(main())
