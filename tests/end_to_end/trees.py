"""Nested jobs for the cases of rule B1, on one host and on several."""

from case import require, require_in, step, submit, wait_for, wait_for_state

WITH = {"plugins": ("demo", "wait"),
        "config": 'workers = 4\n[plugin.demo]\nundoable_file = "PLACE/deeds"\n'}


def undoable(name, note):
    return step(name, "demo.undoable", {"note": note})


def effects(daemon, word=""):
    """The lines that demo.undoable has written, as far as they begin with the word."""
    file = daemon.place / "deeds"
    lines = file.read_text(encoding="utf-8").splitlines() if file.exists() else []
    return [line.split(" job=")[0] for line in lines if line.startswith(word)]


def why_has(daemon, job, words):
    wait_for(f"why says {words}", lambda: words in daemon.stepctl("job", "why", job).stdout)


def run_other_job(daemon):
    submit(daemon, ("demo.sleep", {"milliseconds": 1000}), "--wait")


def require_paused_tree_stands_still(hosts, meanwhile=lambda: None, case=None):
    """Pauses a loop in a loop on the first host, and resumes it on the last."""
    first, last, case = hosts[0], hosts[-1], case or hosts[0]
    work = [each for number in range(6) for each in (
        undoable(f"it{number}", "it"), step(f"nap{number}", "demo.sleep", {"milliseconds": 150}))]
    inner = {"id": "inner", "for_each": "[1, 2, 3, 4]", "parallel": 4, "steps": work}
    job = submit(first, {"expressions": True, "steps": [
        {"id": "outer", "for_each": "[1, 2, 3]", "as": "row", "parallel": 3, "steps": [inner]}]})
    wait_for("a first effect", lambda: effects(case, "did"))

    first.stepctl("job", "pause", job)

    run_other_job(first)  # Another host may take this long to learn of the pause.
    before = len(effects(case, "did"))
    meanwhile()
    body = wait_for("a body is paused",
                    lambda: last.get("/v1/jobs?state=paused&child=true")["jobs"])[0]["id"]
    require_in([job, "resume"], last.stepctl("job", "resume", body, check=False).stderr)
    run_other_job(last)
    require(len(effects(case, "did")) == before < 72, "calls go on during the pause")
    last.stepctl("job", "resume", job)
    wait_for_state(last, job, "succeeded")
    require(len(effects(case)) == 72, effects(case))
