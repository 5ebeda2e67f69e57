#!/usr/bin/env python3
"""What a job file states is obeyed or refused, and a script's output is not guessed."""

import json
import shutil
import sys

from case import SETTLED, case, main, require, require_in, step, submit, wait_for_state
from connector import output_of, start_with
from recorder import Recorder

ANY_COMMAND = "[plugin.program]\nany_command = true"


def post(daemon, job):
    return daemon.ask("POST", "/v1/jobs", json.dumps(job))


@case("F9 V5: a file's expressions are evaluated, and none is sent as text", ("http",))
def _(daemon):
    server = Recorder()
    daemon.start()

    def job(value, **more):
        return {"args": {"n": 21}, **more, "steps": [
            step("it", "http.request", {"method": "POST", "url": server.url, "json": value})]}

    def sent(id):
        wait_for_state(daemon, id, "succeeded")
        return json.loads(server.requests.pop().body)

    doubled = {"$cel": "args.n * 2"}
    require(sent(submit(daemon, job(doubled))) == 42, "stepctl does not evaluate")
    require(sent(submit(daemon, job(doubled, expressions=False))) == doubled, "false evaluates")
    yaml = json.dumps(job("YAML")).replace('"YAML"', "[False, TRUE, ~, Null, 'True', no, 010]")
    done = daemon.stepctl("-q", "job", "submit", "-", given="--- " + yaml)
    require(sent(done.stdout.strip()) == [False, True, None, None, "True", "no", "010"], "YAML")
    require(not done.stderr, done.stderr)
    answer = json.loads(post(daemon, job("Dear ${args.n}"))[1])
    require(sent(answer["id"]) == "Dear ${args.n}" and not answer.get("warnings"), answer)

    status, text = post(daemon, job(doubled))
    require(status == 422 and "expressions_off" in text, text)
    for given, says in ((json.dumps(job("Dear ${args.n}")), "$text"),
                        (json.dumps(job("${ url_encode(args.n) }")), "$text"),
                        (json.dumps(job(1, key="order-${args.n}")), "--key"),
                        ("--- " + json.dumps(job("X")).replace('"X"', "{a: Hello, you}"), "comma")):
        refused = daemon.stepctl("job", "submit", "-", given=given, check=False)
        require(refused.returncode == 1 and says in refused.stderr, refused)
    require(not server.requests, server.requests)


@case("J13: a wait's timeout and a script's retry are obeyed", ("program", "wait"))
def _(daemon):
    once = 'commands.once = {run = ["sh"], arguments = true, exit_codes = {other = "refused"}}'
    start_with(daemon, f"{ANY_COMMAND}\n{once}")
    retry = {"attempts_max": 3, "initial": "10ms"}

    def runs(more_args, *before, **more):
        notes = daemon.place / "notes"
        notes.write_text("", encoding="utf-8")
        args = {"command": "sh", "arguments": ["-c", f"echo >>{notes}; exit 1"], **more_args}
        job = submit(daemon, {"steps": [*before, step("it", "program.run", args, **more)]})
        wait_for_state(daemon, job, "parked", *SETTLED)
        return len(notes.read_text(encoding="utf-8"))

    wait = submit(daemon, {"steps": [step("it", "wait.event", {"key": "never"}, timeout="50ms")]})
    require(wait_for_state(daemon, wait, *SETTLED)["error"]["code"] == "timed_out", "no timeout")
    counts = [runs({}, retry=retry), runs({"exit_codes": {"2": "refused"}}, retry=retry), runs({}),
              runs({"exit_codes": {"other": "failed"}}, retry=retry),
              runs({"exit_codes": {"24": "retry"}}, retry=retry),
              runs({"command": "once"}, retry=retry),
              runs({}, step("p", "program.run", {"command": "true"}, pivot=True), retry=retry)]
    require(counts == [3, 3, 1, 1, 1, 1, 3], counts)


@case("J13: a misspelt field is refused before the first step, but not in a stored workflow",
      ("http",))
def _(daemon):
    server = Recorder()
    daemon.start()
    pay = step("pay", "http.request", {"method": "POST", "url": server.url})

    def steps(value):
        return [pay, step("ship", "http.request", {**pay["args"], "json": value})]

    for value, code in (({"$ref": "/steps/pay/output/stauts"}, "never_there"),
                        ({"$cel": "steps.pay.output.stauts"}, "never_there"),
                        ({"$text": "${args.nmae}"}, "never_there")):
        status, text = post(daemon, {"expressions": True, "args": {"name": "Ada"},
                                     "steps": steps(value)})
        require(status == 422 and code in text, text)
    workflow = {"kind": "workflow", "name": "w", "steps": steps({"$ref": "/steps/pay/output/x"})}
    refused = daemon.stepctl("apply", "-", given=json.dumps(workflow), check=False)
    require(refused.returncode == 1, refused)
    require_in("no output of http.request", refused.stderr)
    require(not server.requests, "a refused job has run")

    # The type is unknown when this workflow is stored.
    workflow["steps"] = [step("it", "wait.sleep", {"time": "1ms"}, timeout="1h")]
    yearly = {"kind": "schedule", "name": "s", "cron": "@yearly",
              "job": {"steps": workflow["steps"]}}
    daemon.stepctl("apply", "-", given=json.dumps([workflow, yearly]))
    daemon.stop()
    shutil.copy(daemon.build / "plugins/wait.so", daemon.place / "plugins")
    daemon.start()
    wait_for_state(daemon, submit(daemon, {"workflow": "w"}), "succeeded")
    wait_for_state(daemon, daemon.stepctl("schedule", "run", "s").stdout.strip(), "succeeded")
    for verb in "pause", "resume", "delete":
        daemon.stepctl("schedule", verb, "s")


@case("a script's output is text unless it is a JSON object or list", ("program",))
def _(daemon):
    start_with(daemon, ANY_COMMAND)

    for printed, more, output in (
            *((text, {}, text) for text in ("4543852", "4543e52", "true", '"a"', "[1/2] done")),
            (' {"a": 1}', {}, {"a": 1}), ("[1]", {}, [1]), ("42", {"output_format": "json"}, 42),
            ("[1]", {"output_format": "text"}, "[1]")):
        args = {"command": "echo", "arguments": [printed], **more}
        require(output_of(daemon, "program.run", args) == output, printed)


if __name__ == "__main__":
    sys.exit(main())
