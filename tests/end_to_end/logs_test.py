#!/usr/bin/env python3
"""The logs of jobs: from plugins and workers, through stepctl and the API, and in every store."""

import contextlib
import json
import shutil
import subprocess
import sys
from pathlib import Path

from case import (
    case, main, require, require_in, require_sqlite, run_stepd, step, wait_for, wait_for_state,
)
from daemon import Daemon
from postgres import Cluster

TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/clients"))
from applications import NODE_MODULES, PYTHON, environment_of, require_node_modules  # noqa: E402

SECRET = "open-sesame-42"
ONCE = {"retry": {"attempts_max": 1}}
WITH_SECRET = '[secret.door]\nfile = "PLACE/door.key"\nsteps = ["talker.talk", "py.work"]\n'

PYTHON_WORKER = """
import asyncio, logging, stepd
worker, log = stepd.Worker(), logging.getLogger("shop")

@worker.step("py.work")
def work(call: stepd.Call, word: str) -> None:
    log.debug("below the level")
    log.info("got %s", word)
    call.log.warning("direct", n=1)
    raise KeyError("missing")

@worker.step("py.later")
async def later() -> None:
    await asyncio.to_thread(log.error, "in a thread")

@worker.step("py.flood")
def flood() -> None:
    for number in range(1500):
        log.info("%d %s", number, "x" * 1000)

log.warning("of no job")
worker.run()
"""

NODE_WORKER = """
const { Worker } = require(process.argv[1]);
const worker = new Worker();
worker.step("js.work", (_, call) => {
  call.log.info("direct", { n: 1 });
  throw new TypeError("wrong");
});
worker.run();
"""


def start_with_talker(daemon):
    shutil.copy(daemon.build / "tests/talker.so", daemon.place / "plugins")
    (daemon.place / "door.key").write_text(SECRET, encoding="utf-8")
    daemon.start()


def talk(name, text, lines=1, then="", **more):
    return step(name, "talker.talk", {"text": text, "lines": lines, "then": then}, **more)


def post(daemon, *steps):
    status, text = daemon.ask("POST", "/v1/jobs", json.dumps({"steps": steps}))
    require(status == 201, text)
    return json.loads(text)["id"]


def lines_of(daemon, job, query=""):
    lines, page = [], {"after": 0, "more": True}
    while page["more"]:
        page = daemon.get(f"/v1/jobs/{job}/logs?limit=1000&after={page['after']}&{query}")
        lines += page["lines"]
    return lines


def said(daemon, job, query=""):
    return [(line["path"], line["text"]) for line in lines_of(daemon, job, query)]


def require_last_of(lines, logged, last):
    """Every line of a flood is either kept or counted, and the last one is kept."""
    kept = [line for line in lines if "dropped" not in line]
    dropped = sum(line.get("dropped", 0) for line in lines)
    require(dropped > 0 and len(kept) + dropped == logged, f"{len(kept)} kept, {dropped} dropped")
    require(last(kept[-1]), kept[-1])
    require(sum(len(line["text"]) for line in kept) <= 320 << 10, f"{len(kept)} lines are kept")


@contextlib.contextmanager
def running(daemon, *command):
    variables = {"PYTHONPATH": str(TREE / "sdk/python/src"), "NODE_PATH": str(NODE_MODULES)}
    with (daemon.place / "worker.log").open("ab") as output, subprocess.Popen(
            command, env=environment_of(daemon) | variables, stdout=output,
            stderr=output) as process:
        try:
            yield process
        finally:
            process.kill()


@case("R8: a job shows its own lines and its children's to those who may read it",
      config=WITH_SECRET)
def _(daemon):
    start_with_talker(daemon)
    each = step("each", "demo.undoable", {"note": {"$ref": "/item"}}, for_each="['a', 'b']")
    job = post(daemon, talk("door", {"$secret": "door"}, then="print"), each,
               talk("odd", "one\n\x1b[31mtwo"), step("no", "demo.refuse"))
    wait_for_state(daemon, job, "compensated")

    require(said(daemon, job) == [
        ("door", "[secret]"), ("door", "printed"), ("each[0]", "did a"), ("each[1]", "did b"),
        ("odd", "one\n\x1b[31mtwo"), ("each[undo:1]", "undid b"), ("each[undo:0]", "undid a"),
    ], said(daemon, job))
    wait_for("stepd logs it", lambda: "of another thread" in daemon.log.read_text("utf-8"))
    require(len(said(daemon, job, "children=false")) == 3, "the children's lines are there")
    last = daemon.get(f"/v1/jobs/{job}/logs?last=true&limit=1")
    before = daemon.get(f"/v1/jobs/{job}/logs?last=true&limit=1&before={last['before']}")
    require([page["lines"][0]["text"] for page in (before, last)] == ["undid b", "undid a"], before)
    printed = daemon.stepctl("job", "logs", job).stdout
    require_in(["#1  warning  [secret] number=0\n", "each[undo:0] (compensate)", "one\n    "],
               printed)
    require("\x1b" not in printed, "a step steers the terminal")
    one = json.loads(daemon.stepctl("job", "logs", job, "--step", "each[1]", "--json").stdout)
    require((one["text"], one["level"], one["attempt"]) == ("did b", "info", 1), one)
    require(said(daemon, one["job"]) == [("each", "did b")], "the body lacks its own line")
    require_in(["has logged nothing in a step no", f"stepctl job show {job}"],
               daemon.stepctl("job", "logs", job, "--step", "no").stderr)
    require_in("stepd_job_log_lines_total 7\n", daemon.ask("GET", "/metrics")[1])

    for name, flags, refusal in (("ann", ["--role", "observe"], "role"),
                                 ("bob", ["--role", "read", "--tenant", "acme"], "no job")):
        token = daemon.place / name
        token.write_text(daemon.stepctl("token", "add", name, *flags).stdout, encoding="utf-8")
        answer = daemon.stepctl("--token-file", token, "--tenant", "acme", "job", "logs", job,
                                check=False)
        require(answer.returncode == 1 and not answer.stdout, answer)
        require_in(refusal, answer.stderr)
    daemon.stepctl("job", "delete", job)
    require(daemon.ask("GET", f"/v1/jobs/{job}/logs")[0] == 404, "a deleted job has a log")


@case("R8 R9: calls that run or crash or time out or flood keep their last lines")
def _(daemon):
    start_with_talker(daemon)
    crashed = post(daemon, talk("it", "last words", then="crash", **ONCE))
    wait_for_state(daemon, crashed, "failed", "parked")
    last, cause, trace = said(daemon, crashed)
    require(last == ("it", "last words"), last)
    require_in("crashed: signal 6", cause[1])
    require_in("Stack trace", trace[1])
    late = post(daemon, talk("it", "slow", then="hang", timeout="200ms", retry={"initial": "1ms"}))
    wait_for("a second attempt logs",
             lambda: len({line["attempt"] for line in lines_of(daemon, late)}) > 1)
    daemon.stepctl("job", "cancel", late)

    flood = post(daemon, talk("quiet", "x" * 20000), talk("loud", "y" * 1000, lines=800))
    wait_for_state(daemon, flood, "succeeded")
    quiet, *loud = lines_of(daemon, flood)
    require(quiet["text"].endswith("…") and len(quiet["text"]) < 8200, "a long line is not cut")
    require_last_of(loud, 800, lambda line: line["fields"] == {"number": 799})

    job = post(daemon, talk("it", "under way", then="hang"))
    command = [daemon.build / "bin/stepctl", "--server", daemon.server, "job", "logs", job, "-f"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as follower:
        try:
            require_in("under way", follower.stdout.readline())
            daemon.kill()
            daemon.start()
            require_in("under way", follower.stdout.readline())  # This is the call's second run.
            daemon.stepctl("job", "cancel", job)
            require(follower.wait(60) == 0 and not follower.stdout.read(), "it repeats or fails")
        finally:
            follower.kill()


@case("R8 R9: the logging and exceptions of Python and Node steps reach their jobs",
      config='in_process = ["talker"]\n' + WITH_SECRET)
def _(daemon):
    start_with_talker(daemon)
    require_node_modules()
    with running(daemon, PYTHON, "-B", "-c", PYTHON_WORKER), running(
            daemon, "node", "-e", NODE_WORKER, TREE / "sdk/node/lib/worker.js"):
        wait_for("both connect", lambda: all(daemon.ask("GET", f"/v1/step-types/{kind}")[0] == 200
                                             for kind in ("py.work", "js.work")))
        python = post(daemon, talk("here", "in the daemon"), step("async", "py.later"),
                      step("it", "py.work", {"word": {"$secret": "door"}}, **ONCE))
        node = post(daemon, step("it", "js.work", **ONCE))
        flood = post(daemon, step("it", "py.flood"))
        for job in (python, node, flood):
            wait_for_state(daemon, job, "failed", "succeeded")

    lines = lines_of(daemon, python)
    require([(line["level"], line["text"]) for line in lines] == [
        ("warning", "in the daemon"), ("error", "in a thread"), ("info", "got [secret]"),
        ("warning", "direct"),
        ("error", f"a step raised an exception type=py.work job={python} step=it attempt=1"),
    ], lines)
    require([line["fields"] for line in lines[2:4]] == [{"logger": "shop"}, {"n": 1}], lines)
    require_in(["in work", "KeyError: 'missing'"], lines[-1]["fields"]["traceback"])
    direct, thrown = lines_of(daemon, node)
    require((direct["text"], direct["fields"]) == ("direct", {"n": 1}), direct)
    require_in("TypeError: wrong\n    at ", thrown["fields"]["stack"])
    require_last_of(lines_of(daemon, flood), 1500, lambda line: line["text"].startswith("1499 "))
    printed = (daemon.place / "worker.log").read_text(encoding="utf-8")
    require("of no job" in printed and "got " not in printed, f"the workers printed {printed}")


WORKER_WITH_LIBRARY = """
import logging, stepd, wsgiref
worker, library = stepd.Worker(), logging.getLogger("wsgiref")
logging.getLogger("quiet").setLevel(logging.ERROR)
own, quiet = logging.getLogger("shop"), logging.getLogger("quiet.part")

@worker.step("py.locate")
def locate() -> None:
    for _ in range(2):  # The first `logging.info` gives the root logger a handler.
        logging.getLogger("httpx").info("GET /geocode?key=made-up-key")
        logging.info("by the root")
    logging.getLogger(__name__ + ".maps").info("by the package")
    own.info("by a global")
    library.info("made-up-key")
    quiet.info("below its stated level")
    logging.getLogger("httpx").warning("a warning")

worker.run()
"""


@case("R8: a Python worker logs INFO for the application and not for its libraries", ())
def _(daemon):
    daemon.start()
    with running(daemon, PYTHON, "-B", "-c", WORKER_WITH_LIBRARY):
        job = post(daemon, step("it", "py.locate"))
        wait_for_state(daemon, job, "succeeded")

    texts = [line["text"] for line in lines_of(daemon, job)]
    require(texts == ["by the root", "by the root", "by the package", "by a global", "a warning"],
            texts)
    printed = (daemon.place / "worker.log").read_text(encoding="utf-8")
    require("made-up-key" not in printed + daemon.log.read_text(encoding="utf-8"), printed)


@case("R8: logs survive a backup and a move and are shown by every host")
def _(daemon):
    require_sqlite("SQLite backups")
    daemon.start()
    many = step("it", "demo.undoable_many", {"notes": ["tea"]})
    job = post(daemon, many)
    wait_for_state(daemon, job, "succeeded")
    lines = lines_of(daemon, job)
    require([line["text"] for line in lines] == ["did tea"], lines)
    daemon.stepctl("backup", daemon.place / "backup")
    daemon.kill()

    with Cluster(daemon, 2) as cluster:
        (daemon.place / "copy").mkdir()
        copy = Daemon(daemon.build, daemon.place / "copy", [], daemon.place / "plugins")
        for flags in (["--restore", daemon.place / "backup"], ["--move-jobs", cluster.server.url]):
            ended = run_stepd(copy, *flags)
            require(ended.returncode == 0, ended.stdout + ended.stderr)
        one, other = cluster.start()
        new = post(one, many)
        wait_for_state(other, new, "succeeded")

        require(lines_of(one, job) == lines_of(other, job) == lines, "the lines have changed")
        require([line["text"] for line in lines_of(other, new)] == ["did tea"], "a line is missing")
        for each in other.get("/v1/jobs")["jobs"]:
            other.ask("DELETE", f"/v1/jobs/{each['id']}")
        left = cluster.server.sql(
            "SELECT (SELECT count(*) FROM job_log), count(*) FROM job_log_link")
        require(left == "0|0", f"the rows {left} are left")


if __name__ == "__main__":
    sys.exit(main())
