#!/usr/bin/env python3
"""What stepd has acknowledged outlives a power cut at any instant, also after a failed sync.

Each story runs the real programs while file_journal.c records their file operations. disk_model.py
then computes what a cut may leave at chosen places of that record. stepd must start on each result
and show all that it had acknowledged by then. Last, syncs are taken out of the record, and the same
check must fail. --seed or STEPD_SEED selects other random choices.
"""

import argparse
import contextlib
import json
import lzma
import os
import random
import shutil
import sqlite3
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tools"))
from daemon import Daemon, Trouble, Unreachable, wait_for  # noqa: E402
from disk_model import (  # noqa: E402
    Disk, append_mark, between_operations, contents_of, read_journal,
)

ROOT = Path(__file__).resolve().parents[2]
CONFIG = '[retention]\nsucceeded = "36500d"\nunsuccessful = "36500d"\n'
STEPS = [{"id": name, "step": "demo.noop"} for name in "abc"]
# SQLite maps the first into memory and rebuilds it, and the second is only allocated.
NOT_JOURNALED = ("-shm", "reserve")
ZEROS = bytes(1 << 16)


def require(holds, what):
    if not holds:
        raise AssertionError(what)


def write_sparsely(file, content):
    """Leaves holes for zeros, of which the reserve and the write-ahead log have many megabytes."""
    with file.open("wb") as written:
        for at in range(0, len(content), len(ZEROS)):
            if not content.startswith(ZEROS, at):
                written.seek(at)
                written.write(content[at:at + len(ZEROS)])
        written.truncate(len(content))


class Story:
    """A run of stepd on a journaled state folder, and the promises that it has made on the way."""

    def __init__(self, build, place):
        self.build, self.place = build, place
        self.root = place / "disk"
        self.journal, self.fault = place / "journal", place / "fault"
        self.root.mkdir(parents=True)
        (place / "plugins").mkdir()
        shutil.copy(build / "plugins/demo.so", place / "plugins")
        (place / "stepd.toml").write_text(CONFIG, encoding="utf-8")
        self.daemon = Daemon(build, self.root, ["--config", place / "stepd.toml"],
                             place / "plugins")
        self.daemon.log = place / "stepd.log"
        self.plain_command = self.daemon.command
        self.before = {}
        self.promises = []  # Each is a function that raises an error if it is broken.
        self.recover = lambda: None  # This is what an operator does after a cut, before the start.
        self.restored_again = False
        self.patience = 60  # A job has so many seconds to go on after a cut.
        self.sent = 0

    def record(self):
        """What is on the disk now counts as synced."""
        self.before = contents_of(self.root)
        self.daemon.command = [
            "env", f"LD_PRELOAD={self.build}/tests/file_journal.so", f"FILE_JOURNAL={self.journal}",
            f"FILE_JOURNAL_ROOT={self.root}", f"FILE_JOURNAL_FAULT={self.fault}",
            *self.plain_command]

    def run(self, *flags):
        return subprocess.run([*self.daemon.command, *map(str, flags)], capture_output=True,
                              text=True, check=False, timeout=120)

    def must_run(self, *flags):
        ended = self.run(*flags)
        require(ended.returncode == 0, f"stepd {flags[0]} fails: {ended.stderr}")

    def promise(self, check):
        self.promises.append(check)
        append_mark(self.journal, self.promises.index(check))

    def promise_job(self, job, state=None):
        def check():
            found = self.daemon.get(f"/v1/jobs/{job}")
            require(state in (None, found["state"]), f"job {job} was {state}: {found}")
        self.promise(check)

    def submit(self, key, **fields):
        """Returns the job's id if stepd acknowledges it."""
        job = {"key": key, "args": {"text": key * 500}, "steps": STEPS} | fields
        with contextlib.suppress(Unreachable):
            status, text = self.daemon.ask("POST", "/v1/jobs", json.dumps(job))
            if status in (200, 201):
                self.promise_job(json.loads(text)["id"])
                return json.loads(text)["id"]
        return None

    def load(self, jobs):
        keys = [f"k{number}" for number in range(self.sent, self.sent + jobs)]
        self.sent += jobs
        with ThreadPoolExecutor(3) as clients:
            list(clients.map(lambda key: wait_for(key, lambda: self.submit(key)), keys))

    def await_checkpoint(self):
        def syncs():
            return sum(kind == "s" and path.endswith("/stepd.db")
                       for kind, path, _, _ in read_journal(self.journal))
        before = syncs()
        self.load(1)
        wait_for("a checkpoint", lambda: syncs() > before, interval=0.5)

    def kill(self):
        with between_operations(self.journal):
            self.daemon.kill()

    def end(self):
        """Returns the journal, after checking that it accounts for every byte."""
        self.kill()
        self.daemon.command = self.plain_command
        operations = read_journal(self.journal)
        disk = Disk(self.root, self.before)
        for operation in operations:
            if operation[0] != "m":
                disk.apply(*operation)
        modelled = disk.cached()
        for path, content in contents_of(self.root).items():
            require(path.name.endswith(NOT_JOURNALED) or modelled.get(path, 0) == content,
                    f"{path} was written in a way that file_journal.c does not record")
        os.link(self.daemon.state / "stepd.db", self.place / "inode")
        return operations

    def check(self, contents, promises):
        """stepd.db keeps its inode, or stepd would take the folder for a copy (D7)."""
        shutil.rmtree(self.root)
        self.root.mkdir()
        for path, content in contents.items():
            if content is None:
                (self.root / path).mkdir(mode=0o700)
                continue
            if self.root / path == self.daemon.state / "stepd.db":
                os.link(self.place / "inode", self.root / path)
            write_sparsely(self.root / path, content)
        self.recover()
        try:
            self.daemon.start()
            for promise in promises:
                promise()
            faults = [each["fact"] for each in self.daemon.get("/v1/doctor?deep=true")["findings"]
                      if each["state"] == "fault" and each["check"] in ("store", "audit")]
            require(not faults, f"the doctor finds: {faults}")
        finally:
            self.daemon.kill()


def first_start(story):
    story.record()
    story.fault.write_text("kill 1 ")
    story.run()
    require(not story.fault.exists(), "the first start was not killed")
    story.daemon.start()
    story.load(2)


def under_load(story):
    story.daemon.start()
    story.daemon.stop()
    story.record()
    story.daemon.start()
    for _ in range(2):
        story.load(12)
        job = story.daemon.stepctl("-q", "job", "submit", "-", "--wait",
                                   given=json.dumps({"steps": STEPS})).stdout.strip()
        story.promise_job(job, "succeeded")
        story.await_checkpoint()
    story.load(3)


def failed_syncs(story):
    story.daemon.start()
    story.daemon.stop()
    story.record()
    story.daemon.start()
    for file in ("stepd.db-wal", "/stepd.db", "stepd.db-wal"):
        story.load(3)
        story.fault.write_text(f"fail 0 {file}")
        story.load(1)
        wait_for(f"a sync of {file} fails", lambda: not story.fault.exists())
    story.load(4)


def deployment(story):
    shutil.copy(story.build / "plugins/wait.so", story.place / "plugins")
    plugin = story.place / "plugins/demo.so"
    staged = plugin.rename(story.place / "staged")
    story.record()
    story.daemon.start()
    for version in (1, 2):
        workflow = {"kind": "workflow", "name": "order", "steps": STEPS[:version]}
        story.daemon.stepctl("apply", "-", given=json.dumps(workflow))
        story.promise(lambda version=version: story.daemon.get(
            f"/v1/workflows/order@{version}"))
    story.daemon.stepctl("token", "add", "shop", "--role", "submit")
    story.promise(lambda: require("shop" in story.daemon.stepctl("token", "list").stdout,
                                  "the token is lost"))
    staged.rename(plugin)
    wait_for("the plugin is loaded",
             lambda: story.daemon.ask("GET", "/v1/step-types/demo.undoable")[0] == 200)
    job = story.submit("open", steps=[
        {"id": "book", "step": "demo.undoable", "args": {"note": "book"}},
        {"id": "await", "step": "wait.event", "args": {"key": "never"}}])

    def is_in(state):
        return story.daemon.get(f"/v1/jobs/{job}")["state"] == state

    def can_be_compensated():
        story.daemon.stepctl("job", "cancel", job)
        wait_for("the build in the state folder compensates", lambda: is_in("cancelled"),
                 story.patience)

    wait_for("the job waits", lambda: is_in("waiting"))
    story.promise(can_be_compensated)
    story.kill()
    plugin.unlink()


def migration(story):
    story.daemon.state.mkdir(mode=0o700)
    for name in ("stepd.db", "access.db"):
        packed = (ROOT / "tests/released/15" / f"{name}.xz").read_bytes()
        (story.daemon.state / name).write_bytes(lzma.decompress(packed))

    def job_ids():
        with contextlib.closing(sqlite3.connect(story.daemon.state / "stepd.db")) as store:
            return set(store.execute("SELECT id FROM job"))

    jobs = job_ids()
    story.record()
    story.promise(lambda: require(jobs <= job_ids(), "a job of the old version is lost"))
    story.recover = lambda: story.must_run("--moved")
    story.must_run("--moved")
    story.daemon.start()
    story.load(2)


def restore(story):
    backup = story.place / "backup"
    story.daemon.start()
    jobs = [story.submit(f"old{number}", delay="1d") for number in range(5)]
    story.daemon.stepctl("backup", backup)
    story.daemon.stop()
    shutil.rmtree(story.daemon.state)
    story.record()

    def recover():
        if not (story.daemon.state / "stepd.db").exists():
            story.must_run("--restore", backup)
            story.restored_again = True
        story.must_run("--moved")

    story.recover = recover
    story.must_run("--restore", backup)
    story.promise(lambda: require(not story.restored_again, "the finished restore is lost"))
    story.must_run("--moved")
    story.daemon.start()
    require(all(jobs), "a job was refused")
    story.load(2)


# Each story comes with the endings of paths whose syncs it cannot do without.
STORIES = {first_start: ["/disk"], under_load: ["/stepd.db-wal", "/stepd.db"], failed_syncs: [],
           deployment: ["/access.db-wal", "/modules"], migration: [], restore: ["/state"]}


def cut(story, operations, chance, cuts):
    """Cuts the power just before syncs and just after promises, and returns how often.

    Besides `cuts` random places, it takes the last one and the promise after each failed sync.
    """
    places = [at for at, (kind, *_) in enumerate(operations) if kind in "sfm"]
    chosen = set(chance.sample(places, min(cuts, len(places)))) | {places[-1]}
    marks = [at for at in places if operations[at][0] != "s"]
    chosen |= {at for before, at in zip(marks, marks[1:]) if operations[before][0] == "f"}
    disk, promises = Disk(story.root, story.before), []
    for at, (kind, path, number, data) in enumerate(operations):
        if kind == "m":
            promises.append(story.promises[number])
        if at in chosen:
            story.restored_again = False
            try:
                story.check(disk.after_cut(chance), promises)
            except (AssertionError, Trouble) as error:
                raise AssertionError(f"cut at operation {at} ({kind} {path}): {error}") from None
        if kind != "m":
            disk.apply(kind, path, number, data)
    return len(chosen)


def require_sync_needed(story, operations, chance, ending):
    without = [each for each in operations if each[0] != "s" or not each[1].endswith(ending)]
    require(len(without) < len(operations), f"{ending} is never synced")
    story.patience = 20  # A job that has lost its plugin never goes on.
    try:
        for attempt in range(40):  # The last place alone shows most losses.
            cut(story, without, chance, min(attempt // 3, 3))
    except AssertionError:
        return
    raise AssertionError(f"no cut shows that the syncs of {ending} are taken out")


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=Path, help="a folder with bin/, plugins/ and tests/")
    parser.add_argument("--cuts", type=int, default=15, help="at random places of each story")
    parser.add_argument("--long", action="store_true", help="cut at every sync and promise")
    parser.add_argument("--seed", type=int, default=os.environ.get("STEPD_SEED", "1"))
    arguments = parser.parse_args()
    print(f"power cuts: --seed {arguments.seed}", flush=True)
    chance = random.Random(arguments.seed)
    folder = Path(tempfile.mkdtemp(prefix="stepd-cuts-", dir="/tmp"))
    for tell, needed_syncs in STORIES.items():
        story = Story(arguments.build.resolve(), folder / tell.__name__)
        try:
            tell(story)
            operations = story.end()
            cuts = cut(story, operations, chance,
                       len(operations) if arguments.long else arguments.cuts)
            for ending in needed_syncs:
                require_sync_needed(story, operations, chance, ending)
        except (AssertionError, Trouble) as error:
            print(f"FAILED {tell.__name__}: {error}\nall is kept in {story.place}")
            return 1
        finally:
            story.daemon.kill()
        print(f"{tell.__name__}: {cuts} cuts kept {len(story.promises)} promises", flush=True)
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
