#!/usr/bin/env python3
"""Runs the examples of the README and the introductory pages, and checks the job format's page."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from case import Daemon, case, main, require
from private_daemon import dev

TREE = Path(__file__).resolve().parents[2]
BANK = '[plugin.bank]\nfolder = "PLACE/ledgers"\n'


def page(path: str) -> str:
    return (TREE / path).read_text(encoding="utf-8")


def section(text: str, title: str) -> str:
    return text.split(f"\n## {title}\n")[1].split("\n## ")[0]


def blocks(text: str, language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", text, re.DOTALL)


def commands(text: str) -> list[str]:
    """The indented lines outside fenced blocks, without comments."""
    prose = re.sub(r"```.*?```", "", text, flags=re.DOTALL)
    return re.findall(r"^    (.*?)(?: +#.*)?$", prose, re.MULTILINE)


def run_commands(daemon: Daemon, text: str, lines: list[str]) -> str:
    """Saves the job that `text` shows, runs `lines` in one shell and returns what they print."""
    name = re.findall(r"`(\w+\.json)`", text)[0]
    (daemon.place / name).write_text(blocks(text, "json")[0], encoding="utf-8")
    ran = subprocess.run(
        ["bash", "-ec", "\n".join(lines)], cwd=daemon.place, text=True, timeout=60, check=False,
        env={**os.environ, "STEPD_SERVER": daemon.server,
             "PATH": f"{daemon.build / 'bin'}:{os.environ['PATH']}"},
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    require(ran.returncode == 0, f"{lines} ended with {ran.returncode}: {ran.stdout}")
    return ran.stdout


def job_states(daemon: Daemon) -> dict[str, str]:
    return {job["name"]: job["state"] for job in daemon.get("/v1/jobs")["jobs"]}


def require_output(text: str, printed: str) -> None:
    for line in blocks(text, "text")[0].splitlines():
        pattern = ".*".join(map(re.escape, line.split("…")))
        require(re.search(pattern, printed), f'"{line}" is not in: {printed}')


@case("the saga of the README is dropped in and rolled back", ())
def readme_saga(daemon: Daemon) -> None:
    text = section(page("README.md"), "A saga in C++")
    # The case has its own PATH and folder, and sdk_checks.cmake has compiled the plugin.
    _export, _mkdir, start, compiler, *lines = commands(text)
    for path in re.findall(r'\$SDK/([^"]+)', compiler):
        require((TREE / "sdk" / path).exists(), f"the SDK has no {path}")
    shutil.copy(daemon.build / "tests/readme_trip.so", daemon.place / compiler.split()[-1])
    with dev(daemon, start.removesuffix(" &")) as (_, printed):
        printed("stepd is running")
        require_output(text, run_commands(daemon, text, lines))
        require(daemon.get("/v1/step-types/trip.book")["retry"]["attempts_max"] == 20,
                "a saga step does not get 20 attempts")


@case("the transfer of the bank's page succeeds", ("bank",), BANK)
def bank_job(daemon: Daemon) -> None:
    daemon.start()
    text = section(page("docs/reference/steps/bank.md"), "A transfer")
    run_commands(daemon, text, re.findall(r"`(stepctl .*?)`", text))
    require(job_states(daemon) == {"transfer": "succeeded"}, f"the jobs are {job_states(daemon)}")


@case("the jobs of the start page print what it shows", ("bank", "factor", "wait"), BANK)
def start_jobs(daemon: Daemon) -> None:
    daemon.start()
    for title in ("Run a job", "Roll back a job"):
        text = section(page("docs/start.md"), title)
        require_output(text, run_commands(daemon, text, commands(text)))
    require(job_states(daemon) == {"first": "succeeded", "rollback": "compensated"},
            f"the jobs are {job_states(daemon)}")


@case("the start page and the translations repeat the tested code", plugins=())
def repeated_code(_: Daemon) -> None:
    require(blocks(page("docs/start.md"), "cpp") == blocks(page("README.md"), "cpp")[:1],
            "the plugin of the start page differs from the README's")
    # dev_test.py runs this section of the start page.
    require(blocks(section(page("README.md"), "A workflow in Python"), "python")
            == blocks(section(page("docs/start.md"), "Run a workflow"), "python"),
            "the workflow of the README differs from the start page's")
    for path in ("README.md", "docs/start.md"):
        original, translated = page(path), page(f"docs/zh-CN/{Path(path).name}")
        require(blocks(original, r"\w+") == blocks(translated, r"\w+"),
                f"the translation of {path} has other code")
        require(commands(original) == commands(translated),
                f"the translation of {path} has other commands")


@case("the job format page lists the fields of the schema", ("bank",), BANK)
def job_format(daemon: Daemon) -> None:
    text = page("docs/reference/job-format.md")
    schema = json.loads(page("host/features/jobs/job.schema.json"))
    for title, part in (("Job", schema), ("Step", schema["$defs"]["step"]),
                        ("Retry policy", schema["$defs"]["retry"]),
                        ("Transaction", schema["properties"]["transaction"])):
        table = section(text, title) + (section(text, "Control flow") if title == "Step" else "")
        rows = {row[0]: row[1:] for row in re.findall(
            r"^\| `(\w+)` \| .*? \| (.*?) \| (.*) \|$", table, re.MULTILINE)}
        require(rows.keys() == part["properties"].keys(),
                f"{title}: page and schema differ in {rows.keys() ^ part['properties'].keys()}")
        for name, field in part["properties"].items():
            default, meaning = rows[name]
            require((default == "required") == (name in part.get("required", ())),
                    f"{title}: page and schema disagree on whether {name} is required")
            if "default" in field:
                require(default == f"`{json.dumps(field['default'])}`",
                        f"{title}: the default of {name} is not {default}")
            for value in field.get("enum", ()):
                require(f'`"{value}"`' in meaning, f"{title}: {name} does not explain {value}")
    daemon.start()
    daemon.stepctl("job", "plan", "-", given=blocks(text, "json")[0])


if __name__ == "__main__":
    sys.exit(main())
