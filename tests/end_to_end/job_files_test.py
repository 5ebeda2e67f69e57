#!/usr/bin/env python3
"""The folder `job.files`: who shares it, and when it is deleted."""

import contextlib
import gzip
import shutil
import sqlite3
import sys
from pathlib import Path
from typing import Any

TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/manual"))
from case import (  # noqa: E402
    case, children_of, main, require, require_in, require_sqlite, run_stepd, small_disk, step,
    submit, wait_for, wait_for_state, wait_for_step,
)
from connector import begin, finish, output_of, require_refused, start_with  # noqa: E402
from daemon import Daemon  # noqa: E402
from examples import blocks_of  # noqa: E402
from mail_steps_test import SmtpServer  # noqa: E402
from recorder import Recorder  # noqa: E402

Json = dict[str, Any]
CONFIG = """files = "files"
[plugin.program]
any_command = true
[database.shop]
driver = "sqlite"
file = "shop.db"
sql_steps = true
"""
ROWS = ("WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < ?) "
        "SELECT i, printf('%0500d', i) AS text FROM c")


def start(daemon: Daemon, more: str = "") -> Path:
    """Returns the folder that holds the folders of the default tenant's jobs."""
    files: Path = daemon.place / "files"
    files.mkdir(exist_ok=True)
    with contextlib.closing(sqlite3.connect(daemon.place / "shop.db")) as database:
        database.execute("CREATE TABLE orders (n)")
    start_with(daemon, CONFIG + more)
    return files / "default/stepd-jobs"


def shell(script: str, **more: Any) -> Json:
    """Returns the arguments of a script that runs in the job's folder."""
    return {"command": "sh", "arguments": ["-ec", f'cd "$STEPD_FILES"; {script}'],
            "files": {"$ref": "/job/files"}, "output_format": "text", **more}


def in_files(name: str) -> Json:
    return {"$text": "${job.files}/" + name}


def job_with_file(daemon: Daemon, *later: Json, **more: Any) -> str:
    steps = [step("write", "program.run", shell("echo kept >note")), *later]
    job: str = submit(daemon, {"expressions": True, "steps": steps, **more})
    wait_for_step(daemon, job, "write", "succeeded")
    return job


def derive(daemon: Daemon, *arguments: str) -> str:
    job: str = daemon.stepctl("-q", "job", *arguments).stdout.strip()
    return job


@case("J19: the guide's job mails a packed export", ("mail", "program", "sqlite"))
def _(daemon: Daemon) -> None:
    server = SmtpServer()
    start(daemon, f"""[plugin.mail.servers.out]\n{server.settings}
        [plugin.program.commands.pack]
        run = ["sh", "-c", 'gzip -kf "$STEPD_FILES/orders.csv"']""")
    example = next(blocks_of(TREE / "docs/guides/files.md"))

    daemon.stepctl("job", "submit", "-", "--strict", "--wait", given=example.text)

    attached, = server.mails[0].iter_attachments()
    require(gzip.decompress(attached.get_content()) == b"n\r\n", attached)
    require(server.mails[0]["Subject"] == "0 orders", server.mails[0])


@case("J19: a restart, a resume, a loop and an undo keep job.files",
      ("http", "program", "sqlite", "wait"))
def _(daemon: Daemon) -> None:
    folders, server = start(daemon), Recorder()
    server.script = [(200, {}, b"fetched"), (400, {}, b"")]
    query = {"database": "shop", "sql": "SELECT 7 AS n", "file": in_files("rows.csv")}
    upload = {"method": "PUT", "url": server.url,
              "upload": {"$ref": "/steps/rows/output/file/path"}}
    first = submit(daemon, {"expressions": True, "steps": [
        step("fetch", "http.request", {"url": server.url, "download": in_files("in.txt")}),
        step("rows", "sqlite.query", query), step("go", "wait.event", {"key": "go"}),
        step("send", "http.request", upload),
        step("each", "program.run", shell("cat in.txt"), for_each=[0, 1])]}, "--strict")
    wait_for_step(daemon, first, "go", "suspended")
    daemon.stop()
    daemon.start()
    daemon.stepctl("event", "send", "go")
    wait_for_state(daemon, first, "failed")

    resumed = wait_for_state(daemon, derive(daemon, "rerun", first, "--failed"), "succeeded")
    require(resumed["output"] == ["fetched"] * 2, resumed)
    require(server.requests[-1].body == "n\r\n7\r\n", server.requests)
    require([each.name for each in folders.iterdir()] == [first], "the resume has its own folder")

    undo = {"step": "program.run", "args": shell("mv note undone")}
    job = job_with_file(daemon, step("saga", "program.run", shell("true"), compensate=undo))
    wait_for_state(daemon, job, "succeeded")
    wait_for_state(daemon, derive(daemon, "undo", job), "compensated")
    require((folders / job / "undone").exists(), "the undo has another folder")
    again = wait_for_state(daemon, derive(daemon, "rerun", job, "--again"), "succeeded")["id"]
    require((folders / again / "note").exists(), "a whole rerun has no folder of its own")


@case("J20: job.files goes with the last job that shares it, and nothing else does",
      ("program", "wait"))
def _(daemon: Daemon) -> None:
    folders = start(daemon, '[retention]\nsucceeded = "1s"\n')
    outside = daemon.place / "outside"
    foreign = folders / "0193a5b6-c7d8-7000-8000-000000000000"
    for folder in outside, foreign, folders.parent / "mine":
        folder.mkdir(parents=True)
        (folder / "file").touch()
    first = job_with_file(daemon, step("link", "program.run", shell(f"ln -s {outside} link")),
                          step("check", "program.run", shell("test -e fixed")),
                          step("go", "wait.event", {"key": "go"}))
    wait_for_state(daemon, first, "failed")
    second = derive(daemon, "rerun", first, "--failed")
    wait_for_state(daemon, second, "failed")
    daemon.stepctl("job", "delete", first)

    brief = job_with_file(daemon)
    wait_for("an expired job's folder is deleted", lambda: not (folders / brief).exists())
    (folders / first / "fixed").touch()
    wait_for_step(daemon, derive(daemon, "rerun", second, "--failed"), "go", "suspended")
    daemon.stop()
    daemon.start()
    daemon.stepctl("event", "send", "go")
    wait_for("the resume has expired", lambda: len(daemon.get("/v1/jobs")["jobs"]) == 1)
    require((folders / first / "note").exists(), "the folder went before the last job")
    daemon.stepctl("job", "delete", second)

    wait_for("the folder is deleted", lambda: not (folders / first).exists())
    for folder in outside, foreign, folders.parent / "mine":
        require((folder / "file").exists(), f"{folder} is deleted")


@case("J20: erase deletes the subject's files at once, but follows no link", ("program",))
def _(daemon: Daemon) -> None:
    folders = start(daemon)
    erased, other, moved = (job_with_file(daemon, tags={"customer": name}) for name in "abc")
    for job in erased, other, moved:
        wait_for_state(daemon, job, "succeeded")

    daemon.stepctl("erase", "--tag", "customer=a", "--yes")
    require({each.name for each in folders.iterdir()} == {other, moved}, "the wrong ones are left")

    own = folders.parent
    broken, healthy = (job_with_file(daemon, tags={"customer": name}) for name in "de")
    for job in broken, healthy:
        wait_for_state(daemon, job, "succeeded")
    away = own.rename(daemon.place / "away")
    own.symlink_to(own)  # Unlike a missing permission, a loop also stops root.
    refused = daemon.stepctl("erase", "--tag", "customer=d", "--yes", check=False)
    require_in(["cannot delete", broken], refused.stderr)
    own.unlink()
    away.rename(own)
    (folders / healthy).chmod(0o500)
    daemon.stepctl("erase", "--tag", "customer=e", "--yes")
    require({each.name for each in folders.iterdir()} == {other, moved, broken}, "wrong ones left")
    daemon.stop()
    daemon.start()
    wait_for("the claim is kept", lambda: not (folders / broken).exists())

    archive = folders.rename(daemon.place / "archive")
    folders.symlink_to(archive)
    daemon.stepctl("erase", "--tag", "customer=c", "--yes")
    require((archive / moved / "note").exists(), "a link was followed")


@case("J20: a restored copy leaves the files of the original's later jobs", ("program",))
def _(daemon: Daemon) -> None:
    require_sqlite("a backup")
    folders = start(daemon)
    daemon.stepctl("backup", daemon.place / "backup")
    later = job_with_file(daemon)
    wait_for_state(daemon, later, "succeeded")
    daemon.stop()
    shutil.rmtree(daemon.state)
    run_stepd(daemon, "--restore", daemon.place / "backup")
    daemon.start()
    own = job_with_file(daemon)
    wait_for_state(daemon, own, "succeeded")
    require(own[15:22] != later[15:22], "jobs of the same millisecond would have the same id")

    daemon.stepctl("erase", "--tenant", "default", "--all", "--yes")
    require([each.name for each in folders.iterdir()] == [later], "the wrong one is left")


@case("a script's log_file outlasts its failure, and why explains its retry", ("program",))
def _(daemon: Daemon) -> None:
    folders = start(daemon)
    args = shell("seq 50000; echo bad >&2; exit 1", output_format="none", log_file=in_files("log"))
    job = submit(daemon, {"expressions": True, "steps": [
        step("it", "program.run", args, retry={"max": "1m"})]})

    wait_for_state(daemon, job, "failed")
    log = (folders / job / "log").read_text(encoding="utf-8")
    require(log.count("\n") == 50_001 and "bad" in log, "lines are missing")
    require_in("exit_codes: {other: retry}", daemon.stepctl("job", "why", job).stdout)


@case("J19: a bad path or bad rows are refused and leave no file", ("program", "sqlite"))
def _(daemon: Daemon) -> None:
    own = start(daemon, "[plugin.sqlite]\nfile_bytes_max = 100000\n").parent
    own.mkdir()
    (own / "link").symlink_to(daemon.place)
    query = {"database": "shop", "sql": ROWS, "params": [1000]}
    for path in "../a", str(daemon.place / "a"), "link/a":
        require_refused(daemon, "sqlite.query", query | {"file": path}, "bad_path", path)
        for field in "files", "log_file":
            require_refused(daemon, "program.run", {"command": "true", field: path}, "bad_path")
    require_refused(daemon, "sqlite.query", query | {"format": "csv"}, "bad_field", "add file")
    for name in "a.json", "a.XLSX":
        require_refused(daemon, "sqlite.query", query | {"file": name}, "bad_field", "or .jsonl")
    require_refused(daemon, "sqlite.query", query | {"file": "a"}, "file_too_large", "100000")
    require_refused(daemon, "sqlite.query",
                    {"database": "shop", "sql": "SELECT x'ff' AS raw", "file": "a"},
                    "statement_refused", '"raw" of row 1')
    require([each.name for each in own.iterdir()] == ["link"], "a file is left")


@case("J19: a full disk refuses a query and leaves no file", ("program", "sqlite"))
def _(daemon: Daemon) -> None:
    with small_disk(daemon, daemon.place / "files", "1m"):
        own = start(daemon).parent
        query = {"database": "shop", "sql": ROWS, "params": [5000], "file": "a.csv"}
        require_refused(daemon, "sqlite.query", query, "disk_full", "a.csv")
        job = begin(daemon, "program.run", {"command": "head", "log_file": "log",
                                            "arguments": ["-c", "2000000", "/dev/zero"],
                                            "output_format": "none"})
        require(finish(daemon, job)["state"] == "succeeded", "the program's work counts as failed")
        require_in("log_file is not saved", daemon.stepctl("job", "logs", job).stdout)
        require(not list(own.iterdir()), "a partial file is left")


@case("J19: a query's rows do not stay in memory", ("sqlite",))
def _(daemon: Daemon) -> None:
    def peak_bytes_after(rows: int) -> int:
        args = {"database": "shop", "sql": ROWS, "params": [rows], "file": "a.csv"}
        require(output_of(daemon, "sqlite.query", args)["file"]["rows"] == rows, "rows are missing")
        return max(1024 * int(Path(f"/proc/{process}/status").read_text(encoding="utf-8")
                              .partition("VmHWM:")[2].split()[0])
                   for process in children_of(daemon.process_id()))

    start(daemon)
    before = peak_bytes_after(20_000)
    growth = peak_bytes_after(60_000) - before
    require(growth < 10_000_000, f"20 MB more of rows need {growth} more bytes")


if __name__ == "__main__":
    sys.exit(main())
