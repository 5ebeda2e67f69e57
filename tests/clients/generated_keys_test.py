#!/usr/bin/env python3
"""The keys that the packages generate for jobs."""

import subprocess
import sys
import time
import uuid

sys.dont_write_bytecode = True
from applications import PYTHON, TREE, environment_of  # noqa: E402
from case import case, main, require  # noqa: E402

JOB = '{"steps": [{"id": "a", "step": "demo.noop"}]}'
SUBMITS = (
    [PYTHON, "-B", "-c", f"import stepd; stepd.Client().submit({JOB})"],
    ["node", "-e", f'new (require("{TREE}/sdk/node").Client)().submit({JOB})'
                   ".then(() => process.exit())"])


@case("the Python and Node.js packages generate keys that begin with the time", ("demo",))
def _(daemon):
    daemon.start()
    environment = environment_of(daemon) | {"PYTHONPATH": str(TREE / "sdk/python/src")}
    for command in SUBMITS:
        began_ms = time.time_ns() // 10**6
        subprocess.run(command, env=environment, check=True, timeout=60)

        key = uuid.UUID(daemon.get("/v1/jobs")["jobs"][0]["key"].removeprefix("auto~"))
        require(key.version == 7 and began_ms <= key.int >> 80 <= time.time_ns() // 10**6, key)


if __name__ == "__main__":
    sys.exit(main())
