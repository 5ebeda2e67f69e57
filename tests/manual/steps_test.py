#!/usr/bin/env python3
"""The manual names every bundled step type and argument, and its guide to other languages runs."""

import json
import os
import re
import socket
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "end_to_end"))
from broker_servers import free_ports  # noqa: E402
from case import case, main, require, wait_for, wait_for_state  # noqa: E402

DOCS = Path(__file__).resolve().parents[2] / "docs"
DATABASES = ("sqlite", "postgres", "mariadb")
BROKERS = ("rabbitmq", "redis", "nats", "mqtt", "kafka")
CONFIG = """
[plugin.bank]
folder = "PLACE/bank"
[plugin.long_request]
database = "PLACE/requests.sqlite"
"""


def page_of(plugin):
    if plugin == "dtm":
        return DOCS / "reference/dtm.md"
    name = "databases" if plugin in DATABASES else "brokers" if plugin in BROKERS else plugin
    return DOCS / f"reference/steps/{name}.md"


def blocks(text, language):
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.DOTALL | re.MULTILINE)


def code_of(page):
    """The inline code of a page. Examples do not count as documentation."""
    text = page.read_text(encoding="utf-8") if page.is_file() else ""
    prose = re.sub(r"^```.*?^```", "", text, flags=re.DOTALL | re.MULTILINE)
    return " ".join(re.findall(r"`([^`]+)`", prose))


def names(code, word):
    return re.search(rf"(?<![\w.]){re.escape(word)}(?!\w)", code) is not None


def undocumented(daemon, listed):
    """What the plugin's page does not name of this step type."""
    kind, plugin = listed["type"], listed["plugin"].split()[0]
    page = page_of(plugin)
    code = code_of(page)
    if plugin in DATABASES:
        # The three drivers have the same steps, so the page may name each for one driver only.
        found = re.search(rf"\.{re.escape(kind.split('.')[1])}\b", code)
        missing = [] if found else [kind]
    else:
        schema = daemon.get(f"/v1/step-types/{kind}")["args_schema"] or {}
        missing = [word for word in (kind, *schema.get("properties", {})) if not names(code, word)]
    return [f"{page.relative_to(DOCS)} does not name `{word}` ({kind})" for word in missing]


@case("the manual names every bundled step type and its arguments", plugins=(), config=CONFIG)
def _(daemon):
    built = list((daemon.build / "plugins").glob("*.so"))
    for plugin in built:
        (daemon.place / "plugins" / plugin.name).write_bytes(plugin.read_bytes())
    daemon.start()
    listed = daemon.get("/v1/step-types")["step_types"]

    # The step types of `remote` come from the configuration.
    expected = {plugin.stem for plugin in built} - {"remote"}
    loaded = {one["plugin"].split()[0] for one in listed}
    require(loaded and loaded == expected, f"loaded are {loaded}, built are {expected}")
    missing = [line for one in listed for line in undocumented(daemon, one)]
    require(not missing, "\n".join(missing))


@case("the guide to other languages runs as written", plugins=("remote", "program", "wait"))
def _(daemon):
    port, = free_ports(1)
    text = (DOCS / "guides/other-languages.md").read_text(encoding="utf-8")
    text = text.replace("7070", str(port)).replace("~/.local/state/stepd", str(daemon.state))
    (daemon.place / "stepd.toml").write_text("\n".join(blocks(text, "toml")), encoding="utf-8")
    environment = {**os.environ, "STEPD_SERVER": daemon.server, "no_proxy": "*",
                   "PATH": f"{daemon.build}/bin:{os.environ['PATH']}"}

    def run(commands):
        done = subprocess.run(["sh", "-ec", commands], env=environment, capture_output=True,
                              text=True, check=False, timeout=60)
        require(done.returncode == 0, f"{commands}\n{done.stdout}{done.stderr}")
        return done.stdout

    def listens():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    remote, program, curl = blocks(text, "sh")
    daemon.start()
    with subprocess.Popen([sys.executable, "-c", blocks(text, "python")[0]],
                          stderr=subprocess.DEVNULL) as worker:
        try:
            wait_for("the worker listens", listens)
            run(remote)
        finally:
            worker.kill()
    run(program)
    outputs = [daemon.get(f"/v1/jobs/{job['id']}")["steps"][0]["output"]
               for job in daemon.get("/v1/jobs")["jobs"]]
    require(outputs == [1200, {"total": 1200}], f"the outputs are {outputs}")

    job = json.loads(run(curl))["id"]
    require(json.loads(run(curl))["id"] == job, "the same key made a second job")
    wait_for_state(daemon, job, "succeeded")


if __name__ == "__main__":
    sys.exit(main())
