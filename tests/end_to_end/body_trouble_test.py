#!/usr/bin/env python3
"""The trouble of a body rises to its job (B2), and a body costs what it uses (B5)."""

import json
import sys

from case import case, main, require, require_in, shown, step, submit, wait_for, wait_for_state
from trees import WITH, effects, undoable

NOW = ("--reason", "a test")


def listed(daemon, query):
    return daemon.get(f"/v1/jobs?body=false&{query}")["jobs"]


def nested(steps):
    return {"id": "rows", "for_each": "[1, 2]", "as": "row", "parallel": 2,
            "steps": [{"id": "reserve", "for_each": "[1]", "steps": steps}]}


@case("B2: a parked body flags its job with path and error until the last one is resolved", **WITH)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"expressions": True, "steps": [
        step("pivot", "demo.noop", pivot=True),
        nested([step("first", "demo.noop"), step("hold", "demo.refuse", {"code": "sold_out"})]),
        step("end", "wait.event", {"key": "end"})]})
    wait_for("both bodies park", lambda: len(daemon.get("/v1/jobs?state=parked")["jobs"]) == 2)
    daemon.kill()
    daemon.start()

    for query in ("attention=true", "error=sold_out", "tag=failed_step%3Ddemo.refuse"):
        require([line["id"] for line in listed(daemon, query)] == [job], query)
    require(listed(daemon, "attention=false") == [], "the job is also listed as unflagged")
    require(daemon.get("/v1/status")["attention"] == 1, "the tree does not count once")
    paths = []
    for _ in range(2):
        trouble, (line,) = shown(daemon, job)["trouble"], listed(daemon, "attention=true")
        require((trouble["error"]["code"], trouble["step_type"]) == ("sold_out", "demo.refuse"),
                trouble)
        require((line["error"]["step"], line["error"]["code"]) == (trouble["path"], "sold_out"),
                line)
        require_in([trouble["path"], "sold_out"], daemon.stepctl("job", "show", job).stdout)
        paths.append(trouble["path"])
        daemon.stepctl("job", "skip", job, trouble["path"], *NOW)

    require(sorted(paths) == ["rows[0].reserve[0].hold", "rows[1].reserve[0].hold"], paths)
    after = shown(daemon, job)
    require(not after["attention"] and "trouble" not in after, after)
    require(listed(daemon, "attention=true") == [], "the job stays flagged")
    require(daemon.get("/v1/status")["attention"] == 0, "the job is still counted")


@case("B2: the trouble of a step with a catch has the path that why gives", **WITH)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"steps": [
        step("pivot", "demo.noop", pivot=True),
        step("pay", "demo.refuse", catch={"codes": ["other"], "output": 0})]})

    trouble = wait_for("the body parks", lambda: shown(daemon, job).get("trouble"))

    paths = [reason.get("path") for reason in daemon.get(f"/v1/jobs/{job}/why")["reasons"]]
    require(trouble["path"] in paths and trouble["path"] != "pay", (trouble, paths))


@case("B2: why finds the one parked iteration of a wide loop", **WITH)
def _(daemon):
    daemon.start()
    job = submit(daemon, {"expressions": True, "args": {"all": list(range(60))}, "steps": [
        step("pivot", "demo.noop", pivot=True),
        {"id": "each", "for_each": "args.all", "parallel": 60, "steps": [
            step("no", "demo.refuse", **{"if": "index == 57"}),
            step("gate", "wait.event", {"key": "go"})]}]})
    wait_for("the body parks", lambda: shown(daemon, job).get("trouble"))

    reasons = daemon.get(f"/v1/jobs/{job}/why")["reasons"]

    require((reasons[-1]["code"], reasons[-1]["path"]) == ("parked", "each[57].no"), reasons)


@case("B2: an uncaught error keeps the type of the innermost step", **WITH)
def _(daemon):
    daemon.start()
    caught = step("try", "demo.flaky", {"failures": 9}, retry={"attempts_max": 1},
                  catch={"output": 0, "in_doubt": True})
    job = submit(daemon, {"expressions": True, "steps": [
        nested([caught, step("hold", "demo.refuse", {"code": "sold_out"})])]})

    wait_for_state(daemon, job, "failed", "compensated")

    (line,) = listed(daemon, "error=sold_out")
    require(line["error"]["step_type"] == "demo.refuse", line)
    groups = daemon.get("/v1/jobs:failures?body=false")["failures"]
    require(groups == [{"error": "sold_out", "step_type": "demo.refuse", "jobs": 1}], groups)


@case("B5: a loop stores a large list once for its bodies and handlers and undos", **WITH)
def _(daemon):
    daemon.start()
    names = [f"name{number}" for number in range(70)]
    note = {"$cel": "args.names[index] + string(size(args.padding))"}
    job = submit(daemon, {"expressions": True, "args": {"names": names, "padding": "x" * 400_000},
                          "steps": [
        {"id": "each", "for_each": "args.names", "parallel": 4, "steps": [
            step("no", "demo.refuse", **{"if": "index == 60"}),
            step("gate", "wait.event", {"key": "go"}, **{"if": "index == 30"}),
            undoable("note", note)], "catch": {"step": "demo.undoable", "args": {"note": note}}},
        step("fail", "demo.refuse")]})
    wait_for("all but one iteration are done", lambda: len(effects(daemon, "did")) == 69)
    daemon.kill()
    daemon.start()

    daemon.stepctl("event", "send", "go")

    wait_for_state(daemon, job, "compensated")
    for word in ("did", "undid"):
        require(set(effects(daemon, word)) == {f"{word} {name}400000" for name in names},
                effects(daemon, word))
    stored = daemon.get("/v1/status")["storage"]["bytes"]
    require(stored < 25_000_000, f"the store has {stored} bytes, as if the list were copied")
    child = daemon.get(f"/v1/jobs/{job}/children?limit=1")["children"][0]
    body = shown(daemon, child["id"])
    require(body["args"]["names"] == names and child["settled_at"] == body["settled_at"], child)
    line = daemon.stepctl("job", "export", "--job", child["id"]).stdout
    require(json.loads(line.splitlines()[0])["job"]["args"]["names"] == names, "the export")
    require("id_taken" not in daemon.stepctl("job", "import", "-", given=line).stdout, "a repeat")
    wide = daemon.get(f"/v1/jobs/{job}/tree?limit=100")
    require(wide["truncated"] and len(json.dumps(wide)) < 12_000_000, "the tree is not bounded")
    daemon.stepctl("job", "delete", job)
    wait_for("the body is gone", lambda: daemon.ask("GET", f"/v1/jobs/{child['id']}")[0] == 404)
    daemon.stepctl("job", "import", "-", given=line)
    require(shown(daemon, child["id"])["args"]["names"] == names, "the import lacks the list")


if __name__ == "__main__":
    sys.exit(main())
