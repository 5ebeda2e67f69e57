#!/usr/bin/env python3
"""Files outside `job.files` that several jobs write under one name."""

import sys

from case import (case, main, require, require_sqlite, step, submit, wait_for, wait_for_state,
                  wait_for_step)
from connector import start_with
from mail_steps_test import SmtpServer
from recorder import Recorder


def start(daemon, config=""):
    (daemon.place / "files").mkdir()
    start_with(daemon, f'files = "files"\n{config}')


def writes(daemon, who, *later):
    """Starts a job that writes its customer's name into out/a.csv, and then waits."""
    job = submit(daemon, {"tags": {"customer": who}, "steps": [
        step("write", "file_rows.write", {"file": "out/a.csv", "rows": [{"who": who}]}),
        step("go", "wait.event", {"key": who}), *later]})
    wait_for_step(daemon, job, "go", "suspended")
    return job


def holders_of(daemon, who):
    folder = daemon.place / "files/default"
    return [str(path.relative_to(folder)) for path in folder.rglob("*.csv")
            if path.is_file() and who in path.read_text(encoding="utf-8")]


@case("J24: each job reads the file that it wrote, and erase deletes it",
      ("file_rows", "http", "mail", "wait"))
def _(daemon):
    partner, post = Recorder(), SmtpServer()
    start(daemon, f"[plugin.mail.servers.out]\n{post.settings}")
    file = {"file": "out/a.csv"}
    readers = (step("put", "http.request", {"method": "PUT", "url": partner.url,
                                            "upload": "out/a.csv"}),
               step("mail", "mail.send", {"to": ["a@example.org"], "subject": "s", "text": "t",
                                          "attachments": [file]}),
               step("read", "file_rows.read", file))
    jobs = {who: writes(daemon, who, *readers) for who in ("ada", "bob", "cyd")}
    daemon.kill()
    daemon.start()

    for who, job in jobs.items():
        daemon.stepctl("event", "send", who)
        rows = wait_for_state(daemon, job, "succeeded")["output"]["rows"]
        attached = next(post.mails[-1].iter_attachments()).get_payload(decode=True).decode()
        require(rows == [{"who": who}], rows)
        require(partner.requests[-1].body == attached == f"who\r\n{who}\r\n", attached)

    daemon.stepctl("erase", "--tag", "customer=ada", "--yes")
    require(not holders_of(daemon, "ada") and holders_of(daemon, "cyd") == ["out/a.csv"], "ada")
    daemon.stepctl("erase", "--tag", "customer=cyd", "--yes")
    require(not holders_of(daemon, "cyd"), "an erased job's export stays")


@case("J24: an export outlasts its job, and a replaced one only its success", ("file_rows", "wait"))
def _(daemon):
    start(daemon, '[retention]\nsucceeded = "4s"\n')
    records = daemon.place / "files/default/stepd-jobs/exports"
    read = step("read", "file_rows.read", {"file": "out/a.csv"})
    waiting, done, last = (writes(daemon, who, read) for who in ("ada", "bob", "cyd"))

    for who in "bob", "cyd":
        daemon.stepctl("event", "send", who)
    wait_for("the replaced file of a job that has succeeded is deleted",
             lambda: not any(path.is_file() for path in (records / done).rglob("*.csv")))
    wait_for("the records of expired jobs are deleted",
             lambda: not (records / done).exists() and not (records / last).exists())

    require(holders_of(daemon, "cyd") == ["out/a.csv"], "retention has deleted an export")
    require(not list((records / "writers").iterdir()), "a record stays")
    daemon.stepctl("event", "send", "ada")
    require(wait_for_state(daemon, waiting, "succeeded")["output"]["rows"] == [{"who": "ada"}],
            "a waiting job has lost its file")


@case("J19 J24: without a setting, a succeeded job's replaced file is deleted and then refused",
      ("file_rows", "wait"))
def _(daemon):
    require_sqlite("the default files folder")
    daemon.start()
    read = step("read", "file_rows.read", {"file": "out/a.csv"})
    job, _ = (writes(daemon, who, read) for who in ("ada", "bob"))
    daemon.stepctl("event", "send", "ada")
    require(wait_for_state(daemon, job, "succeeded")["output"]["rows"] == [{"who": "ada"}], job)
    kept = daemon.state / "files/default/stepd-jobs/exports" / job / "replaced/out/a.csv"
    require(kept.is_file(), "the replaced file is not kept")

    daemon.stop()
    daemon.start()  # A start sweeps the folders.
    wait_for("the replaced file is deleted", kept.is_dir)

    again = daemon.stepctl("-q", "job", "rerun", job, "--from", "read").stdout.strip()
    error = wait_for_state(daemon, again, "failed")["error"]
    require(error["code"] == "file_replaced", error)


@case("J24: a deletion leaves an export, and erase one that something else has replaced",
      ("file_rows", "wait"))
def _(daemon):
    start(daemon)
    file = daemon.place / "files/default/out/a.csv"
    for who in "bob", "ada":
        job = writes(daemon, who)
        daemon.stepctl("event", "send", who)
        wait_for_state(daemon, job, "succeeded")
        if who == "bob":
            daemon.stepctl("job", "delete", job)
            require(file.exists(), "job delete has deleted an export")
    file.unlink()
    file.write_text("other", encoding="utf-8")

    daemon.stepctl("erase", "--tag", "customer=ada", "--yes")

    require(file.exists(), "another program's file is deleted")


if __name__ == "__main__":
    sys.exit(main())
