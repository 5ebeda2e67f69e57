#!/usr/bin/env python3
"""The daemon's metrics, and the alerts and the Grafana dashboard for them."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

from case import Skip, case, main, require, require_in, submit

HERE = Path(__file__).resolve().parent
MONITORING = HERE.parents[1] / "host/daemon/monitoring"


def promtool(*words, given=None):
    if not shutil.which("promtool"):
        raise Skip("there is no promtool; tools/setup tests installs it")
    answer = subprocess.run(["promtool", *words], input=given, capture_output=True, text=True,
                            check=False)
    require(answer.returncode == 0, answer.stdout + answer.stderr)


@case("X26 X27 X28: promtool takes the metrics and all that is built on them")
def _(daemon):
    daemon.start()
    submit(daemon, ("demo.noop",), "--wait", "--tenant", "acme")
    page = daemon.ask("GET", "/metrics")[1]

    promtool("check", "metrics", given=page)
    require_in(['stepd_jobs{state="parked"} 0', 'stepd_jobs{state="succeeded"} 1',
                'stepd_http_requests_total{route="submit_job",code="2xx"} 1'], page)
    labels = set(re.findall(r'(\w+)="', page))
    require(labels == {"version", "state", "type", "outcome", "le", "route", "code"}, labels)

    alerts = (MONITORING / "alerts.yml").read_text()
    promtool("test", "rules", HERE / "alerts_test.yml")
    tested = set(re.findall(r"Stepd\w+", (HERE / "alerts_test.yml").read_text()))
    require(tested == set(re.findall(r"alert: (\w+)", alerts)), "an alert has no test")

    panels = json.loads((MONITORING / "grafana.json").read_text())["panels"]
    rules = [{"record": f"panel:{panel['id']}:{target['refId']}",
              "expr": target["expr"].replace("$__rate_interval", "5m")}
             for panel in panels for target in panel["targets"]]
    file = daemon.place / "panels.yml"
    file.write_text(json.dumps({"groups": [{"name": "a", "rules": rules}]}))
    promtool("check", "rules", file)
    named = set(re.findall(r"stepd_\w+", alerts + json.dumps(panels)))
    unknown = named - set(re.findall(r"stepd_\w+", page))
    require(not unknown, f"there are no metrics {unknown}")


if __name__ == "__main__":
    sys.exit(main())
