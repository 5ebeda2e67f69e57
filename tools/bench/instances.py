#!/usr/bin/env python3
"""Measures how many requests a second the instances of a Node.js class answer."""

import argparse
import os
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
TREE = Path(__file__).resolve().parents[2]
sys.path += [str(TREE / "tools"), str(TREE / "tests/clients")]
from applications import NODE_MODULES, require_node_modules  # type: ignore # noqa: E402
from cluster import Bench, require_built  # noqa: E402
from daemon import Trouble, wait_for  # noqa: E402
from workloads import new_daemon  # noqa: E402

WORKER = """
const { Worker } = require(process.argv[1] + "/worker.js");
class Counter { count = 0; add(flow, { by }) { return this.count += by; } }
const worker = new Worker({ concurrency: 64 });
worker.instance("bench.counter", Counter, { requests: ["add"] });
worker.run();
"""
CALLERS = """
const { Client } = require(process.argv[1] + "/index.js");
const [instances, callers, requests] = process.argv.slice(2).map(Number);
const client = new Client();
let sent = 0;
async function call(until) {
  while (sent < until) {
    await client.call("bench.counter", `${sent++ % instances}`, "add", { by: 1 });
  }
}
const callUntil = (until) => Promise.all(Array.from({ length: callers }, () => call(until)));
(async () => {
  await callUntil(requests / 5);
  const [began, before] = [performance.now(), sent];
  await callUntil(before + requests);
  const rate = Math.round(requests / (performance.now() - began) * 1000);
  const { saved } = await client.instance("bench.counter", "0");
  if (saved.count !== Math.ceil(sent / instances)) throw new Error(`the count is ${saved.count}`);
  console.log(JSON.stringify({ instances, callers, requests_per_second: rate }));
  client.close();
})();
"""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a build folder, such as build/release")
    parser.add_argument("--requests", type=int, default=5000)
    asked = parser.parse_args()
    require_built(asked.build)
    require_node_modules()
    package = str(TREE / "sdk/node/lib")
    for instances, callers in ((1, 1), (1, 64), (1000, 64)):
        with new_daemon(Bench(asked.build.resolve(), Path(), "", 1, 1), "demo", "") as daemon:
            names = os.environ | {"NODE_PATH": str(NODE_MODULES), "STEPD_SERVER": daemon.server}
            numbers = map(str, (instances, callers, asked.requests))
            with subprocess.Popen(["node", "-e", WORKER, package], env=names,
                                  stderr=subprocess.DEVNULL) as worker:
                try:
                    wait_for("the worker connects", lambda: daemon.ask(
                        "GET", "/v1/step-types/bench.counter.add")[0] == 200)
                    subprocess.run(["node", "-e", CALLERS, package, *numbers], env=names,
                                   check=True)
                finally:
                    worker.kill()


if __name__ == "__main__":
    try:
        main()
    except Trouble as trouble:
        sys.exit(f"instances.py: {trouble}")
