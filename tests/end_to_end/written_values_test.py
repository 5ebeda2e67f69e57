#!/usr/bin/env python3
"""Times, secrets and comments, as other programs and people write them."""

import json
import sys
from datetime import UTC, datetime

from case import (
    case, main, require, require_in, shown, step, submit, wait_for_state, wait_for_step,
)

INSTANT = datetime(2080, 3, 5, 9, tzinfo=UTC)
TIMES = [str(INSTANT), "2080-03-05T09:00:00.000Z", "2080-03-05T14:30:00+0530",
         "2080-03-04 23:00:00-10", "2080-03-05 10:00:00.0000000 +01:00", "2080-03-05t09:00z",
         "2080-03-05 09:00:00 UTC", "2080-03-05 09:19:32+00:19:32", "Tue, 05 Mar 2080 09:00:00 GMT",
         "Tue Mar 05 2080 10:00:00 GMT+0100 (Central European Standard Time)",
         "2080-03-05T10:00:00+01:00[Europe/Berlin]"]
BAD_TIMES = {"2080-03-05 09:00:00": "has no time zone", "2080-03-05": "a date without a time",
             "2080-02-30 09:00:00+00": "a day that does not exist", "tomorrow": "is not a time",
             "2080-03-05T25:00:00Z": "a time of day that does not exist",
             "2080-03-05 09:00:00 CST": "a zone that cannot be read",
             "2080-03-05T09:00:00+053": "a zone that cannot be read"}
NOOP = {"steps": [step("a", "demo.noop")]}
SECRET = "pass-§-订-😀-'\"-\\n-\t-</-phrase"


def requests_with(time, delayed):
    schedule = {"kind": "schedule", "name": "s", "cron": "0 9 * * *", "start": time, "job": NOOP}
    return [("/v1/jobs", NOOP | {"run_at": time}),
            ("/v1/jobs", {"steps": [step("a", "wait.until", {"time": time})]}),
            ("/v1/jobs", NOOP | {"expressions": True, "output": {"$cel": f"timestamp('{time}')"}}),
            (f"/v1/jobs/{delayed}:reschedule", {"run_at": time}),
            ("/v1/definitions:apply", {"documents": [schedule]})]


@case("G5 K1: a time with a zone is read alike everywhere and a bad one is explained",
      ("demo", "wait"))
def _(daemon):
    daemon.start()
    delayed = submit(daemon, NOOP, "--run-at", TIMES[3])
    for time in TIMES:
        answers = [daemon.ask("POST", path, json.dumps(body))
                   for path, body in requests_with(time, delayed)]
        require(all(status < 300 for status, _ in answers), f"{time}: {answers}")
        started, waiting, computed = (json.loads(text)["id"] for _, text in answers[:3])
        wait_for_step(daemon, waiting, "a", "suspended")
        read = [shown(daemon, started)["run_at"], shown(daemon, delayed)["run_at"],
                shown(daemon, waiting)["steps"][0]["due"],
                wait_for_state(daemon, computed, "succeeded")["output"]]
        require({datetime.fromisoformat(each) for each in read} == {INSTANT}, f"{time}: {read}")
    require_in(delayed, daemon.stepctl("-q", "job", "list", "--all", "--until", TIMES[0]).stdout)
    require(not daemon.stepctl("-q", "job", "list", "--since", TIMES[0]).stdout, "jobs of 2080")

    for time, fault in BAD_TIMES.items():
        for path, body in requests_with(time, delayed):
            status, text = daemon.ask("POST", path, json.dumps(body))
            require(status == 422 and fault in text, f"{body}: {text}")


def check_comments(daemon):
    file, job = daemon.place / "jobs.json", json.dumps(NOOP)
    for text, jobs in ((f"# one\n{job}\n", 1), (f"// two\n\n{job}\n/* {job} */\n{job}\n# end", 2)):
        file.write_text(text, "utf-8")
        require(len(daemon.stepctl("job", "submit", file).stdout.split()) == jobs, text)
    file.write_text(f"/*\n{job}\n*/\n", "utf-8")
    ran = daemon.stepctl("job", "submit", file, check=False)
    require(ran.returncode == 1 and not ran.stdout and "start each with //" in ran.stderr, ran)


@case("X35: logs show no escaped secret and no reversed text and submit skips comments", ("demo",),
      '[secret.bank]\nfile = "PLACE/bank.secret"\nsteps = ["demo.undoable"]\n')
def _(daemon):
    (daemon.place / "bank.secret").write_text(SECRET, "utf-8")
    daemon.start()
    once = [json.dumps(SECRET), repr(SECRET), ascii(SECRET), repr(SECRET.encode()),
            json.dumps(SECRET, ensure_ascii=False).replace("</", r"\u003C\/")]
    forms = [*once, *map(json.dumps, once), *map(repr, once)]

    job = submit(daemon, {"steps": [
        step("reads", "demo.undoable", {"note": {"$secret": "bank"}}),
        step("escapes", "demo.undoable", {"note": " ".join(forms) + " C:\\pass-\u202e."})]})
    wait_for_state(daemon, job, "succeeded")

    logs = daemon.stepctl("job", "logs", job).stdout
    require("phrase" not in logs and logs.count("[secret]") == len(forms) + 1, logs)
    require_in(r" C:\pass-\u202e.", logs)
    check_comments(daemon)


if __name__ == "__main__":
    sys.exit(main())
