"""A step server that reports an unknown effect."""

import json
import sys

from case import case, main, require, step, submit, wait_for_state
from connector import start_with
from daemon import Daemon
from held_calls import reason
from recorder import Recorder


@case("C8: a saga step that reports an unknown effect is probed and retried at once",
      ("demo", "remote"))
def _(daemon: Daemon) -> None:
    server = Recorder()
    unknown, none, done = ((200, {}, json.dumps({"outcome": outcome, "code": "reset"}).encode())
                           for outcome in ("effect_unknown", "no_effect", "succeeded"))
    server.script = [unknown, none, done, done, unknown]
    start_with(daemon, f'[plugin.remote.steps."shop.pay"]\nurl = "{server.url}"\n'
               'compensate = true\nprobe = true\ntimeout = "1h"\nretry = {initial = "1ms"}\n')

    job = submit(daemon, {"steps": [step("it", "shop.pay"), step("no", "demo.refuse")]})

    require(wait_for_state(daemon, job, "compensated")["steps"][0]["compensated_in_doubt"], job)
    phases = [json.loads(each.body)["phase"] for each in server.requests]
    require(phases == ["execute", "probe", "execute", "compensate"], phases)

    # After the last attempt, the rollback gives the server's own request time to end.
    job = submit(daemon, {"steps": [step("it", "shop.pay", retry={"attempts_max": 1})]})
    reason(daemon, job, "request_in_doubt")


if __name__ == "__main__":
    sys.exit(main())
