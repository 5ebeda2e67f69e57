#!/usr/bin/env python3
"""The worker commands of Python and Node.js take labels, and their functions name them."""

import shlex
import sys
from pathlib import Path

from case import Daemon, case, main, require, step, submit, wait_for, wait_for_state

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "workers"))
from harness import PYTHON, TREE, Scenario, require_node_modules  # noqa: E402

IN_PYTHON = """
import stepd
worker = stepd.Worker()

@worker.step("shop.where")
def where(call: stepd.Call) -> list[str]:
    return list(call.labels)

@worker.workflow("shop.python")
async def tour(flow: stepd.Flow) -> list[list[str]]:
    return [await flow.options(runs_on=at).run("shop.where") for at in ("node", "python")]
"""
IN_NODE = f"""
import {{ Worker }} from "{TREE}/sdk/node/lib/worker.js";
const worker = new Worker();
worker.step("shop.where", (_, call) => call.labels);
worker.workflow("shop.node", (flow) =>
  Promise.all(["node", "python"].map((runsOn) => flow.run("shop.where", {{}}, {{ runsOn }}))));
export default worker;
"""


@case("U13: functions in Python and Node send operations to the labels of both commands", ())
def _(daemon: Daemon) -> None:
    require_node_modules()
    (daemon.place / "shop.py").write_text(IN_PYTHON)
    (daemon.place / "shop.mjs").write_text(IN_NODE)
    commands = {"python": [PYTHON, "-B", "-m", "stepd", "worker", "shop"],
                "node": ["node", TREE / "sdk/node/bin/stepd-node.js", "worker", "shop.mjs"]}
    daemon.start()
    with Scenario(daemon) as test:
        for name, words in commands.items():
            test.launch(shlex.join(map(str, ["env", "-C", daemon.place, *words,
                                             "--label", name, "--label", "gpu"])))
        for name in commands:
            wait_for(f"{name} connects",
                     lambda: daemon.ask("GET", f"/v1/step-types/shop.{name}")[0] == 200)
            job = submit(daemon, {"steps": [step("it", f"shop.{name}")]})
            done = wait_for_state(daemon, job, "succeeded")
            require(done["output"] == [["gpu", "node"], ["gpu", "python"]], done)


if __name__ == "__main__":
    sys.exit(main())
