#!/usr/bin/env python3
"""Every code block of the manual is checked here, run by another test, or listed with a reason.

TOML goes to stepd, jobs to its API, and shell blocks to bash with `stepctl` on a private daemon.
Indented blocks and fences without a language are shell blocks. `text` blocks are output.
"""

import contextlib
import json
import os
import re
import shutil
import sqlite3
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True
TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/end_to_end"))
from case import (  # noqa: E402
    case, listen_on_port, main, require, step, submit, wait_for, wait_for_state, wait_for_step,
)
from examples import blocks_of, local, make_certificate, tracks  # noqa: E402
from postgres import Postgres  # noqa: E402
from recorder import Recorder  # noqa: E402
from sign_on import write_secret  # noqa: E402

# These tests run all of a page.
PAGE_RUN_BY = {
    "guides/asyncio.md": "tests/clients/python_async_test.py",
    "guides/testing-applications.md": "tests/clients/testing_test.py",
    "guides/django.md": "tests/clients/python_django_test.py",
    "guides/django-tasks.md": "tests/clients/python_django_tasks_test.py",
    "guides/pydantic-ai.md": "tests/clients/python_agents_test.py",
    "guides/functions.md": "tests/manual/function_guide_test.py",
    "guides/changes.md": "tests/manual/function_guide_test.py",
    **{page: "tests/manual/tracks_test.py" for pages in tracks().values() for page in pages},
    "guides/steps.md": "tests/clients/projects_test.py",
    "guides/transactions.md": "tests/clients/projects_test.py",
    "recipes/knex-and-drizzle.md": "tests/clients/projects_test.py",
    "reference/packages.md": "tests/clients/projects_test.py",
    "guides/step-servers.md": "tests/end_to_end/step_servers_test.py",
    "guides/plugins.md": "tests/sdk/tutorial/follow.py",
    "guides/plugin-libraries.md": "tests/end_to_end/plugin_libraries_test.py",
    "guides/other-languages.md": "tests/manual/steps_test.py",
    "reference/python-functions.md": "tests/clients/python_flow_test.py",
    "reference/node-functions.md": "tests/clients/node_functions_test.py",
    "guides/event-loops.md": "tests/manual/chat_test.py",
    "guides/instances.md": "tests/manual/chat_test.py",
    "operating/instances.md": "tests/manual/chat_test.py",
    "recipes/agent-loop/README.md": "tests/manual/chat_test.py",
    "guides/streams.md": "tests/end_to_end/streams_test.py",
    "reference/set-and-submit.md": "tests/manual/function_guide_test.py",
}
# These tests run the sections whose headings they name.
SECTIONS_RUN_BY = {
    "../README.md": "tests/end_to_end/readme_test.py",
    "start.md": "tests/end_to_end/readme_test.py",
    "recipes/": "tests/manual/recipes_test.py",
}
# Page, and the language or first words of the block: why this file does not run it.
NOT_RUN = {
    ("../README.md", "tools/package"): "installs on the machine",
    ("../README.md", "tools/quickstart"): "builds the project and runs these tests",
    ("../README.md", "cpp"): "compiled and run by tests/sdk/sdk_checks.cmake",
    ("start.md", "tools/"): "installs on the machine",
    ("start.md", "cpp"): "equals the README's, says tests/end_to_end/readme_test.py",
    ("start.md", "cmake"): "run by tests/install/getting_started_test.py",
    ("start.md", "stepctl plugin deploy"): "run by tests/install/getting_started_test.py",
    ("architecture.md", "HTTP threads"): "a diagram",
    ("architecture.md", "host/daemon/"): "a diagram",
    ("guides/cleanup.md", "yaml"): "run by tests/end_to_end/cleanup_test.py",
    ("guides/cluster-demo.md", "tools/"): "builds; tests/end_to_end/cluster_work_test.py runs it",
    ("guides/control-flow.md", "yaml"): "run by tests/end_to_end/control_flow_test.py",
    ("reference/expressions.md", "yaml"): "run by tests/end_to_end/expressions_test.py",
    ("guides/debugging-plugins.md", "text"): "see tests/end_to_end/plugin_debugging_test.py",
    ("guides/definitions.md", "yaml"): "the file that the page's shell block applies",
    ("guides/definitions.md", "text"): "output; see tests/end_to_end/change_effects_test.py",
    ("guides/development.md", "stepctl dev"): "needs a build; see tests/end_to_end/dev_test.py",
    ("guides/files.md", "yaml"): "run by job_files_test.py and file_rows_test.py of end_to_end",
    ("guides/limits.md", "yaml"): "the file that the page's shell block applies",
    ("guides/plugin-workers.md", "stepd worker"): "needs a second machine; see its recipe",
    ("guides/schedules.md", "yaml"): "the file that the page's shell block applies",
    ("guides/webhooks.md", "yaml"): "applied by tests/end_to_end/webhooks_test.py",
    ("guides/workers.md", "python3 -m pip"): "needs a second machine; see production.md",
    ("guides/workers.md", "import "): "hooks that need the packages of OpenTelemetry and Sentry",
    ("guides/transactions.md", "cpp"): "fragments",
    ("operating/containers.md", "sh"): "needs a container engine or a cluster; see tests/install",
    ("operating/containers.md", "dockerfile"): "tests/install builds it in a long run",
    ("operating/installing.md", "sh"): "installs on the machine; see tests/install",
    ("operating/monitoring.md", "yaml"): "configures Prometheus",
    ("operating/proxy.md", "nginx"): "run by tests/end_to_end/nginx.py",
    ("operating/several-hosts.md", "ALTER ROLE"): "run by tests/end_to_end/cluster_switch_test.py",
    ("operating/sso.md", "ini"): "run by tests/end_to_end/oauth2_proxy.py",
    ("operating/sso.md", "yaml"): "run by tests/end_to_end/oauth2_proxy.py",
    ("reference/cpp-functions.md", "cpp"): "fragments; see tests/sdk_workflow",
    ("reference/transactions.md", "cpp"): "a fragment",
    ("reference/transactions.md", "python"): "run by tests/manual/check_back_test.py",
    ("reference/http.md", "sql"): "a template",
    ("reference/performance.md", "sh"): "benchmarks",
    ("reference/sdk.md", "cmake"): "fragments",
    ("reference/sdk.md", "cpp"): "fragments; tests/end_to_end/client_test.py runs the program",
    ("reference/sdk.md", "g++"): "tests/sdk/without_cmake.cmake runs it",
    ("reference/sdk.md", "succeeded"): "output",
    ("reference/steps/databases.md", "cpp"): "fragments",
    ("reference/steps/brokers.md", "yaml"): "applied by tests/end_to_end/broker_publish_test.py",
    ("reference/steps/brokers.md", "sh"): "needs Kafka; see tests/end_to_end/shared_topic_test.py",
    ("reference/webhooks.md", "yaml"): "applied by tests/end_to_end/webhooks_test.py",
}
DATABASES = "reference/steps/databases.md"
SEVERAL_HOSTS = "operating/several-hosts.md"
# All that a shell block finds on its PATH, besides stepctl and python3.
PROGRAMS = ("curl", "date", "gzip", "openssl", "tac", "xargs")
# readme_test.py checks that the translations have the same blocks.
BLOCKS = [block for file in [TREE / "README.md", *sorted(TREE.glob("docs/**/*.md"))]
          if "zh-CN" not in file.parts and not file.read_bytes().startswith(b"<!-- Generated")
          for block in blocks_of(file)]


def of(language, page=""):
    return [block for block in BLOCKS if block.language == language and block.page.startswith(page)]


def is_accounted_for(block):
    if block.page.startswith("recipes/") and block.language == "yaml":
        files = (TREE / "docs" / block.page).parent.glob("*.yaml")
        if any(block.text.strip() == file.read_text("utf-8").strip() for file in files):
            return True  # The recipe's test applies that file.
    return block.page in PAGE_RUN_BY or any(
        block.page.startswith(page) and f'"{block.heading}"' in (TREE / test).read_text("utf-8")
        for page, test in SECTIONS_RUN_BY.items()
    ) or any(block.page == page and (block.language == start or block.text.startswith(start))
             for page, start in NOT_RUN)


def secrets_for(text, steps=()):
    """Tables for the secrets that an example uses and leaves to the reader to declare."""
    return "".join(f'[secret.{name}]\nfile = "secret"\nsteps = {json.dumps(sorted(steps))}\n'
                   for name in set(re.findall(r'(?:"\$secret" *[=:] *"|\{secret\.)([\w-]+)', text))
                   if f"[secret.{name}]" not in text)


@case("stepd accepts every TOML block of the manual", ())
def _(daemon):
    make_certificate(daemon.place)
    (daemon.place / "store.url").write_text(f"postgresql:///stepd?host={daemon.place}", "utf-8")
    write_secret(daemon.place)
    require(of("toml"), "no block was found")
    for block in of("toml"):
        (daemon.place / "stepd.toml").write_text(
            local(block.text, daemon.place) + secrets_for(block.text), "utf-8")
        checked = subprocess.run([*daemon.command, "--check-config"], capture_output=True,
                                 text=True, check=False, timeout=60)
        require(checked.returncode == 0, f"{block}{checked.stderr}")


def parsed(block):
    """The block's documents. A line that begins with a brace starts another."""
    try:
        return [json.loads(text) for text in re.split(r"\n(?=\{)", block.text)]
    except ValueError as error:
        raise AssertionError(f"{block}{error}") from None


@case("the plugins accept the manual's settings and the daemon accepts its jobs", ())
def _(daemon):
    tables = dict(table for block in of("toml") for table in re.findall(
        r"(?ms)^(\[plugin\.[^\n]*?\])(.*?)(?=^\[|\Z)", local(block.text, daemon.place)))
    # stepd would poll a step server. The test of their guide starts one.
    settings = "".join(header + keys for header, keys in tables.items()
                       if not header.startswith("[plugin.remote.servers."))
    jobs = [(block, job) for block in of("json") for job in parsed(block) if "steps" in job]
    steps = {step["step"] for _, job in jobs for step in job["steps"]}
    (daemon.place / "secret").write_text("a long secret", "utf-8")
    secrets = secrets_for(settings + "".join(block.text for block, _ in jobs), steps)
    # The settings name outside hosts. No job runs, and no plugin can open a socket.
    (daemon.place / "stepd.toml").write_text(
        f"[process]\nnetwork = false\n{secrets}{settings}", "utf-8")
    named = {re.split(r"[].]", name.removeprefix("[plugin."))[0] for name in [*tables, *steps]}
    wanted = named & {file.stem for file in daemon.build.glob("plugins/*.so")}
    for plugin in wanted:
        shutil.copy(daemon.build / f"plugins/{plugin}.so", daemon.place / "plugins")
    daemon.command = ["env", f"XDG_DATA_HOME={daemon.place}", *daemon.command]
    daemon.start()
    listed = daemon.get("/v1/plugins")["plugins"]
    require({one["id"] for one in listed if one["state"] == "loaded"} == wanted,
            daemon.stepctl("plugin", "list").stdout)

    for block, job in jobs:
        if "/args/body" in block.text and "args" not in job:  # a workflow for a subscription
            status, answer = daemon.ask("POST", "/v1/subscriptions", json.dumps(
                {"type": "manual.never_published", "workflow": job}))
        else:
            status, answer = daemon.ask("POST", "/v1/jobs:plan", json.dumps(job))
        require(status in (200, 201), f"{block}{answer}")
        # Only the step types of the tutorial and the README may be unknown.
        require("unknown_step_type" not in answer or re.search(r'"(example|trip)\.', block.text),
                f"{block}{answer}")


@case("the manual's request with a bearer token sends the token", ("http",))
def _(daemon):
    page, bank = "operating/secrets.md", Recorder()
    daemon.start()
    (daemon.place / "bank.token").write_text("open-sesame\n", "utf-8")
    with (daemon.place / "stepd.toml").open("a", encoding="utf-8") as config:
        config.write("\n" + of("toml", page)[0].text)
    daemon.stepctl("config", "reload")
    job, = parsed(of("json", page)[0])
    job["steps"][0]["args"]["url"] = bank.url

    wait_for_state(daemon, submit(daemon, job), "succeeded")

    require(bank.requests[0].fields["Authorization"] == "Bearer open-sesame", bank.requests)


def run(daemon, block, placeholders):
    """`placeholders` maps a pattern to a function that returns the value for one occurrence."""
    programs = daemon.place / "bin"
    if not programs.exists():
        programs.mkdir()
        (programs / "stepctl").symlink_to(daemon.build / "bin/stepctl")
        (programs / "python3").symlink_to(sys.executable)
        for name in PROGRAMS:
            require(shutil.which(name), f"{name} is not installed")
            (programs / name).symlink_to(shutil.which(name))
    commands = re.sub(r"(?m) +# .*", "", block.text)
    for pattern, value in placeholders.items():
        commands = re.sub(pattern, lambda _, value=value: value(), commands)
    ours = rf"curl --unix-socket {daemon.socket} '?http://localhost/|--server tls:127\.0\.0\.1:"
    outside = re.search(r"(?:^|[\s<>=:@])/\w|\.\./|://|--server|STEPD_SERVER|\bcurl\b",
                        re.sub(ours, "", commands))
    require(not outside, f"{block}may reach beyond the test: add a placeholder, or list it")
    ran = subprocess.run(
        [shutil.which("bash"), "-euo", "pipefail", "-c", commands], cwd=daemon.place, text=True,
        env={**{name: value for name, value in os.environ.items() if "SAN_" in name},
             "PATH": str(programs), "HOME": str(daemon.place), "STEPD_SERVER": daemon.server},
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=180,
        check=False)
    require(ran.returncode == 0, f"{block}exited with {ran.returncode}:\n{ran.stdout}")


def prepare_files(daemon):
    """The files that the shell blocks take for granted."""
    place = daemon.place
    for folder in ("backups", ".zfunc", ".config/fish/completions"):
        (place / folder).mkdir(parents=True)
    shutil.copy(place / "etc/stepd/fullchain.pem", place / "ours.pem")
    shutil.copy(place / "plugins/bank.so", place)
    shutil.copy(TREE / "plugins/orders/transfer.json", place)
    for name, text in {
        "approved.json": of("json", "reference/steps/wait.md")[0].text,
        "greet.yaml": of("yaml", "guides/definitions.md")[0].text,
        "limits.yaml": of("yaml", "guides/limits.md")[0].text,
        "debounce.yaml": of("yaml", "guides/limits.md")[1].text,
        "schedule.yaml": of("yaml", "guides/schedules.md")[0].text,
        "ann.token": daemon.stepctl("token", "add", "ann", "--role", "read").stdout,
    }.items():
        (place / name).write_text(text, "utf-8")


def check_definition_fields(daemon):
    """The reference names every field of a definition in the section for its kind."""
    page = (TREE / "docs/reference/definitions.md").read_text("utf-8")
    kinds = daemon.get("/v1/definition.schema.json")["$defs"]
    for kind in ("workflow", "subscription", "queue", "limit", "schedule"):
        section = next(part for part in page.split("\n## ") if kind in part.split("\n")[0].lower())
        for field in set(kinds[kind]["properties"]) - {"$schema", "kind", "name", "description"}:
            require(f"`{field}`" in section, f"the reference lacks the {kind}'s field {field}")


def parked_step(daemon):
    job = submit(daemon, {"steps": [step("stuck", "demo.crash", retry={"initial": "1ms"})]})
    wait_for_state(daemon, job, "parked")
    return "stuck"


@case("each command for a parked step does what the manual's table says", ("demo",))
def _(daemon):
    rows = re.findall(r"(?m)^\| (\w+) \| [^|]+ \| `(\w+) ?(\S*)` \| `(\w+)` \| (.*) \|$",
                      (TREE / "docs/operating/jobs.md").read_text("utf-8"))
    require(len(rows) == 6, rows)
    daemon.start()
    steps = {
        "execution": [step("first", "demo.undoable", {"note": "a"}),
                      step("stuck", "demo.crash", {"how": "exit"}, retry={"initial": "1ms"})],
        "compensation": [step("stuck", "demo.noop", compensate={"step": "demo.refuse"}),
                         step("last", "demo.refuse")]}
    for phase, command, flag, state, outcome in rows:
        job = submit(daemon, {"steps": steps[phase]})
        wait_for("the job or its body is parked",
                 lambda: daemon.get("/v1/jobs?state=parked")["jobs"])
        wait_for_step(daemon, job, "stuck", "parked" if phase == "execution" else "suspended")

        daemon.stepctl("job", command, job, "stuck", "--reason", "checked", *flag.split())

        ending = "failed" if "`failed`" in outcome else "compensated"
        settled = wait_for_state(daemon, job, "succeeded" if outcome == "continues" else ending)
        require({one["id"]: one["state"] for one in settled["steps"]}["stuck"] == state, settled)


CONFIG = """
[tls]
certificate = "etc/stepd/fullchain.pem"
key = "etc/stepd/key.pem"
[plugin.bank]
folder = "PLACE/ledgers"
"""


@case("the manual's shell blocks run as written",
      ("bank", "demo", "message", "orders", "wait"), CONFIG)
def _(daemon):
    make_certificate(daemon.place)
    port = listen_on_port(daemon, "tls")
    prepare_files(daemon)
    head = wait_for("the audit's head is logged", lambda: re.search(
        r'audit head .*hash="(\w+)"', daemon.log.read_text("utf-8")))[1]
    placeholders = {
        r"jobs\.example\.org:7711": lambda: f"127.0.0.1:{port}",
        r"~/\.local/state/stepd": lambda: str(daemon.state),
        r"/backups/": lambda: "backups/",
        r"releases/1\.4\.0/": lambda: "",
        r"(?<=plugin restart )router": lambda: "demo",
        r"(?<=--tenant )NAME": lambda: "default",
        r"\bSTEP\b": lambda: parked_step(daemon),
        r"\bHASH\b": lambda: head,
        r"(?<=token revoke )ID": lambda: daemon.get("/v1/tokens")["tokens"][-1]["id"],
        r"ID(?= --failed)": lambda: wait_for_state(
            daemon, submit(daemon, {"steps": [{"id": "it", "fail": {"code": "no"}}]}),
            "failed")["id"],
        r"rerun --failed(?= --)": lambda: "rerun --failed --yes",
        r"\bID\b": lambda: submit(daemon, ("wait.event", {"key": "never"})),
    }
    for block in of("sh"):
        if block.page not in (DATABASES, SEVERAL_HOSTS) and not is_accounted_for(block):
            run(daemon, block, placeholders)
    check_definition_fields(daemon)
    for name in ("approved_transfer", "demo.greet"):
        wait_for_state(daemon, daemon.get(f"/v1/jobs?name={name}")["jobs"][0]["id"], "succeeded")


@case("the outbox's SQL and shell blocks run as written", ("sqlite",),
      '[database.shop]\ndriver = "sqlite"\nfile = "PLACE/shop.db"\noutbox = true\n')
def _(daemon):
    # The commands are alternatives, so each `ID` gets a refused job of its own.
    count = sum(block.text.count(" ID") for block in of("sh", DATABASES))
    (daemon.place / "shop.db").touch()
    daemon.start()
    with contextlib.closing(sqlite3.connect(daemon.place / "shop.db", timeout=30)) as shop:
        shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
        for block in of("sql", DATABASES):
            shop.execute(block.text)
        shop.executemany("INSERT INTO stepd_outbox (id, kind, content) VALUES (?, 'job', ?)",
                         [(f"row-{n}", '{"name": "mail", "stpes": []}') for n in range(count)])
        shop.commit()

    def parked():
        return [job["id"] for job in daemon.get("/v1/jobs?state=parked")["jobs"]]

    wait_for("the refused jobs are parked", lambda: len(parked()) == count)
    refused = parked()
    for block in of("sh", DATABASES):
        run(daemon, block, {r"\bID\b": refused.pop})
    require("stpes" in (daemon.place / "job.json").read_text("utf-8"), "job.json is not the job")


@case("the blocks about several hosts run as written", ())
def _(daemon):
    with Postgres(daemon.build) as server:
        server.give_to_application()
        server.sql(of("sql", SEVERAL_HOSTS)[0].text, role="shop")
        (daemon.place / "store.url").write_text(server.url_of(password="change-me"), "utf-8")
        (daemon.place / "stepd.toml").write_text(of("toml", SEVERAL_HOSTS)[0].text, "utf-8")
        daemon.command += ["--host-name", "worker-1"]
        daemon.start()
        for block in of("sh", SEVERAL_HOSTS):
            run(daemon, block, {})
        require(daemon.get("/v1/hosts/worker-1")["state"] == "drained", "it is not drained")
        require(server.sql("TABLE subscription", role="shop") == "gold", "its table is hidden")


@case("every code block of the manual is run or listed with a reason", ())
def _(daemon):
    checked = [*of("toml"), *of("json"), *of("sh"), *of("text"), *of("sql", DATABASES),
               of("sql", SEVERAL_HOSTS)[0]]
    left = [str(block) for block in BLOCKS if block not in checked and not is_accounted_for(block)]
    require(not left, "run these blocks, or add them to NOT_RUN:\n" + "\n".join(left))
    for test in {**PAGE_RUN_BY, **SECTIONS_RUN_BY}.values():
        require((TREE / test).is_file(), f"{test} does not exist")


if __name__ == "__main__":
    sys.exit(main())
