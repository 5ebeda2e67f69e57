#!/usr/bin/env python3
"""`stepctl plugin deploy`, automatic rollback and `stepctl plugin reinstate`."""

import json
import shutil
import sys

from case import (case, main, require, require_in, require_sqlite, step, submit, wait_for,
                  wait_for_state)
from deployed_plugin import build, fail_jobs, failing_step, number_from, require_number
from postgres import Cluster


def deploy(daemon, file):
    require_in("is loaded", daemon.stepctl("plugin", "deploy", file).stdout)


def require_refusal(daemon, file, words):
    def folder():
        return {path: path.is_file() and path.read_bytes()
                for path in (daemon.place / "plugins").rglob("*")}
    before = folder()
    answer = daemon.stepctl("plugin", "deploy", file, check=False)
    require(answer.returncode != 0 and ".builds" not in answer.stderr, f"it says {answer}")
    require_in([file.name, *words], answer.stderr)
    require(" copy " not in answer.stderr, f"it advises copying: {answer.stderr}")
    require(folder() == before, "the plugin folder has changed")


def refusals(daemon):
    return [line["refused"] for line in daemon.get("/v1/plugins")["plugins"] if line["refused"]]


def start_on_second_build(daemon, sources=None):
    daemon.start()
    deploy(daemon, build(sources or daemon, 1))
    require_number(daemon, 1)
    deploy(daemon, build(sources or daemon, 2))


def roll_back(daemon):
    fail_jobs(daemon, "throw", "crash", "throw")
    return wait_for("the build is rolled back", lambda: refusals(daemon))[0]


def require_second_build_stays(daemon):
    """A rollback that is due happens when the plugin's file is next looked at."""
    (daemon.place / "plugins/tiny.so").touch()
    daemon.ask("POST", "/v1/plugins:rescan", "{}")
    require(not refusals(daemon), f"it was rolled back: {refusals(daemon)}")


@case("J14: only bugs in three jobs roll a build back and reinstate reverses that", ())
def _(daemon):
    start_on_second_build(daemon)
    fail_jobs(daemon, *["outage", "escape"] * 3)
    # A success of tiny.work would end the trial, so the handler is skipped.
    handler = {"in_doubt": True, "steps": [{"id": "none", "if": "false", "step": "tiny.work"}]}
    loop = {"id": "all", "for_each": [1, 2, 3, 4],
            "steps": [failing_step("throw", 3) | {"catch": handler}]}
    wait_for_state(daemon, submit(daemon, {"steps": [loop]}), "succeeded")
    require_second_build_stays(daemon)

    require_in(["rolled back to 1.0.0", "stepctl plugin reinstate tiny"], roll_back(daemon))
    require_number(daemon, 1)
    rows = [row.split()[:3] for row in daemon.stepctl("plugin", "list").stdout.splitlines()]
    require([row[2] for row in rows if row[:2] == ["tiny", "2.0.0"]] == ["refused"], rows)
    require_refusal(daemon, build(daemon, 2), ["reinstate"])
    daemon.kill()
    # stepd 1.0 wrote the same records without this field.
    for file in (daemon.state / "modules").glob("*.json"):
        record = json.loads(file.read_text("utf-8"))
        record.pop("trial_since", None)
        file.unlink()
        file.write_text(json.dumps(record), "utf-8")
    daemon.start()
    require_number(daemon, 1)

    require_in("no plugin", daemon.stepctl("plugin", "reinstate", "tyni", check=False).stderr)
    require_in("tiny 2.0.0", daemon.stepctl("plugin", "reinstate", "tiny").stdout)
    daemon.kill()
    daemon.start()
    fail_jobs(daemon, "throw", "throw", "throw")
    require_second_build_stays(daemon)
    require_number(daemon, 2)


@case("J8: a job that is pinned to a rolled back build runs its cleanup on that build", ("wait",))
def _(daemon):
    start_on_second_build(daemon)
    steps = [step("wait", "wait.event", {"key": "go"}), step("work", "tiny.work")]
    job = submit(daemon, {"pin": "exact", "steps": steps, "finally": {"step": "tiny.work"}})
    roll_back(daemon)
    require_number(daemon, 1)
    daemon.stepctl("event", "send", "go")
    wait_for("why names the remedies",
             lambda: "reinstate it), or cancel" in daemon.stepctl("job", "why", job).stdout)

    daemon.stepctl("job", "cancel", job)

    wait_for_state(daemon, job, "cancelled")


@case("C8: a plugin's step is compensated in doubt if its process ended during the call", (),
      'kill_after = "200ms"')
def _(daemon):
    daemon.start()
    deploy(daemon, build(daemon, 1))
    for how in ("crash", "outage"):
        job = submit(daemon, {"steps": [failing_step(how)]})
        undone = wait_for_state(daemon, job, "compensated")["steps"][0]
        require(undone.get("compensated_in_doubt", False) == (how == "crash"), undone)

    # The first call that does not stop is killed, and takes the other with it.
    job = submit(daemon, {"steps": [failing_step("block") | {"id": name, "after": []}
                                    for name in "ab"]})
    wait_for("both calls block",
             lambda: daemon.stepctl("job", "logs", job).stdout.count("a call blocks") == 2)
    daemon.stepctl("job", "cancel", job)
    wait_for("both undos wait",
             lambda: daemon.stepctl("job", "why", job).stdout.count("gives the service 30s") == 2)
    for name in "ab":
        daemon.stepctl("job", "retry", job, name)
    for undone in wait_for_state(daemon, job, "cancelled")["steps"]:
        require(undone["compensated_in_doubt"], undone)

    # The pause keeps the next daemon from repeating the call.
    job = submit(daemon, {"steps": [failing_step("block")]})
    wait_for("the call blocks", lambda: "blocks" in daemon.stepctl("job", "logs", job).stdout)
    daemon.stepctl("job", "pause", job)
    daemon.kill()
    daemon.start()
    daemon.stepctl("job", "cancel", job)
    undone = wait_for_state(daemon, job, "cancelled")["steps"][0]
    require(undone["compensated_in_doubt"], undone)


@case("J14: a setting turns automatic rollback off", (), "plugins_auto_rollback = false")
def _(daemon):
    start_on_second_build(daemon)
    fail_jobs(daemon, "throw", "throw", "throw")
    require_second_build_stays(daemon)


@case("J14: reinstate reaches a running host and a stopped one", ())
def _(daemon):
    require_sqlite("a case with a cluster of its own")
    with Cluster(daemon, 3) as cluster:
        stopped, running, asked = cluster.hosts
        for host in (stopped, running):
            start_on_second_build(host, daemon)
            roll_back(host)
            stopped.stop()
        asked.start()
        deploy(asked, build(daemon, 2))

        require_in("host host2 runs", asked.stepctl("plugin", "reinstate", "tiny").stdout)
        wait_for("the running host follows", lambda: not refusals(running))
        stopped.start()
        for host in cluster.hosts:
            require(not refusals(host), f"{host.name} has not reinstated the build")
            require_number(host, 2)


@case("J15: a deploy takes calls when it returns and a refused one changes nothing", ())
def _(daemon):
    start_on_second_build(daemon)
    require_number(daemon, 2)

    half = build(daemon, 3)
    half.write_bytes(half.read_bytes()[:4000])
    require_refusal(daemon, half, ["get the complete file"])
    require_refusal(daemon, build(daemon, 3, "vendor()"), ["symbol", "vendor"])
    require_refusal(daemon, build(daemon, 2, 7), ["another build"])
    require_refusal(daemon, build(daemon, 1, name="other").rename(half), ["not plugin other"])
    require_refusal(daemon, daemon.place / "nowhere.so", ["No such file"])
    require(daemon.ask("POST", "/v1/plugins:check", '{"file": "../tiny.so"}')[0] == 422,
            "a file outside the staging folder is checked")
    require_number(daemon, 2)

    deploy(daemon, build(daemon, 1).rename(daemon.place / "tiny-1.so"))
    require_number(daemon, 1)
    require(not refusals(daemon), f"files are left over: {refusals(daemon)}")


@case("J15: a deploy brings libraries and signatures and leaves those of others alone", (),
      '[signatures]\npolicy = "require"\nkeys = ["key.pub"]\n')
def _(daemon):
    def signed(file):
        daemon.stepctl("plugin", "sign", file, "--key", daemon.place / "key")
        return file
    daemon.stepctl("plugin", "keygen", daemon.place / "key")
    daemon.start()
    deploy(daemon, signed(build(daemon, 1, vendor=10)))
    deploy(daemon, signed(build(daemon, 1, name="other", vendor=20)))
    deploy(daemon, signed(build(daemon, 2, vendor=30)))
    require(len(list((daemon.place / "plugins/.builds").iterdir())) == 2, "copies are left over")

    file = signed(build(daemon, 3, vendor=40))
    (daemon.place / "build/lib/libvendor.so.sig").unlink()
    require_refusal(daemon, file, ["libvendor.so", "not signed"])
    shutil.rmtree(daemon.place / "build/lib")
    require_refusal(daemon, file, ["libvendor.so"])
    daemon.kill()
    daemon.start()
    require_number(daemon, 30)
    require_number(daemon, 20, "other")
    require(not refusals(daemon), f"a deployed file is refused: {refusals(daemon)}")

    # A plain copy writes through the link that the deploy has made.
    file = signed(build(daemon, 4))
    shutil.copy(f"{file}.sig", daemon.place / "plugins")
    daemon.ask("POST", "/v1/plugins:rescan", "{}")
    shutil.copy(file, daemon.place / "plugins")
    wait_for("the copy is loaded", lambda: number_from(daemon) == 4, interval=0.3)


@case("O2: why says how a fixed compensation reaches a job", ())
def _(daemon):
    daemon.start()
    deploy(daemon, build(daemon, 1, -1))
    slow = {"compensate_retry": {"initial": "1h", "max": "1h"}}
    job = submit(daemon, {"steps": [failing_step("outage") | slow]})
    wait_for("why asks for a fix", lambda: "until you deploy a fix and run `stepctl job retry`"
             in daemon.stepctl("job", "why", job).stdout)

    deploy(daemon, build(daemon, 2))
    require_in(["earlier build tiny 1.0.0", "job retry", "deployed build tiny 2.0.0"],
               daemon.stepctl("job", "why", job).stdout)
    daemon.stepctl("job", "retry", job)
    wait_for_state(daemon, job, "compensated")


if __name__ == "__main__":
    sys.exit(main())
