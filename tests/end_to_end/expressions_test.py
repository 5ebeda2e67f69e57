#!/usr/bin/env python3
"""Time, functions and secrets in expressions, through the real programs (G5, G6)."""

import json
import re
import sys
from datetime import datetime, timedelta, timezone
from pathlib import Path

from case import case, main, require, require_in, shown, step, submit, wait_for_state, wait_for_step
from recorder import Recorder
from stores import store_contents

TREE = Path(__file__).resolve().parents[2]
REFERENCE = (TREE / "docs/reference/expressions.md").read_text(encoding="utf-8")
NOW = {"$ref": "/now"}
SECRETS = """
[secret.bank]
file = "bank.key"
steps = ["http.request"]
[secret.my-host]
file = "host.key"
steps = ["http.request"]
"""


def job_of(*steps, **more):
    return {"expressions": True, "steps": list(steps), **more}


def output_of(daemon, job):
    ended = wait_for_state(daemon, submit(daemon, job), "succeeded", "failed", "compensated")
    require(ended["state"] == "succeeded", ended)
    return ended.get("output")


def refusal(daemon, steps):
    """Returns what stepctl says about a YAML file whose third line is these steps."""
    file = daemon.place / "bad.yaml"
    file.write_text(f"expressions: true\nsteps:\n  - {steps}\n", encoding="utf-8")
    ended = daemon.stepctl("job", "submit", file, check=False)
    require(ended.returncode != 0, f"{steps} is accepted")
    require_in("bad.yaml:3", ended.stderr)
    return ended.stderr


def instant(text):
    return datetime.fromisoformat(text.replace("Z", "+00:00"))


@case("G5 G6: the examples of the reference run and can be tested and bad times are refused",
      plugins=("demo", "wait"))
def _(daemon):
    daemon.start()
    outputs = []
    file = daemon.place / "job.yaml"
    for block in re.findall(r"(?ms)^```yaml\n(.*?)^```", REFERENCE):
        file.write_text(block, encoding="utf-8")
        job = daemon.stepctl("-q", "job", "submit", file).stdout.strip()
        outputs.append(wait_for_state(daemon, job, "succeeded")["output"])
        daemon.stepctl("job", "plan", file)
    require_in("traveller of Sunday 08:00", outputs[0]["text"])
    require(len(outputs[1]["batches"]) == 2 and "Ann and Bob" in outputs[1]["batches"][0], outputs)
    require([name in text for name, text in outputs[1]["by_name"].items()] == [True] * 3, outputs)

    # The test must make up outputs that are times and durations, of which one has a schema.
    file.write_text(json.dumps(job_of(
        step("a", "demo.greet", {"name": "Ann"}), step("b", "wait.event", {"key": "b"}),
        step("first", "wait.until", {"time": {"$ref": "/steps/b/output/data/first"}}),
        step("again", "wait.until", {"time": {
            "$cel": "timestamp(steps.a.output.text) - duration(steps.b.output.data.lead)"}},
            **{"if": "now > timestamp(steps.b.output.data.since)"}))), encoding="utf-8")
    daemon.stepctl("job", "test", file)

    for steps, says in (
            ("{id: a, step: wait.until, args: {time: '2026-03-01T12:00:00'}}", "with its zone"),
            ("{id: a, output: {$cel: \"timestamp('2026-03-01T12:00:00')\"}}", "has no time zone"),
            ("{id: a, for_each: lists.range(1000000), output: 1}", "over the cost limit"),
            ("{id: a, if: now.hour > 9, step: demo.noop}", "now.getHours(")):
        require_in(says, refusal(daemon, steps))
    for time, says in (({"$ref": "/args/local"}, "with its zone"),
                       ({"$cel": "timestamp(args.local)"}, "has no time zone"),
                       ({"$cel": "lists.range(args.n)"}, "over the limit"),
                       ("9026-03-01T12:00:00Z", "check the year")):
        job = submit(daemon, job_of(step("a", "wait.until", {"time": time}),
                                    args={"local": "2026-03-01T12:00:00", "n": 10**9}))
        require_in(says, json.dumps(wait_for_state(daemon, job, "failed", "compensated")))

    names = {name for source in (TREE / "base/cel").glob("*functions.cpp")
             for name in re.findall(r'[({]"([\w.]+)"(?:, Style|, "|\),)', source.read_text())}
    require(len(names) > 60, f"the functions are not found: {names}")
    require_in([name + "(" for name in names], REFERENCE)


@case("G5: now is recorded once and wait.until keeps its instant across a kill",
      plugins=("demo", "wait"))
def _(daemon):
    daemon.start()
    zone = timezone(-timedelta(hours=3, minutes=30))
    far = (datetime.now(zone) + timedelta(days=30)).replace(microsecond=0)
    sleeper = submit(daemon, ("wait.until", {"time": far.isoformat()}))
    job = submit(daemon, job_of(
        {"id": "began", "if": "now > timestamp(0)", "output": NOW, "else": {"output": "never"}},
        {"id": "loop", "for_each": "[now, now]", "parallel": 2,
         "steps": [step("gate", "wait.event", {"key": {"$text": "go/${index}"}}),
                   {"id": "inner", "output": NOW}],
         "output": [{"$ref": "/item"}, {"$ref": "/output"}, NOW]},
        {"id": "caught", "fail": {"code": "late", "message": {"$text": "${now}"}},
         "catch": {"codes": ["late"], "step": "wait.until",
                   "args": {"time": {"$cel": "now + duration('200ms')"}},
                   "output": [{"$ref": "/error/message"}, NOW]}},
        step("nap", "wait.sleep", {"time": {"$cel": "now + duration('5ms') - now"}}),
        {"id": "poll", "step": "demo.noop", "output": NOW, "times_max": 1000, "every": "20ms",
         "until": "now - timestamp(steps.caught.output[1]) > duration('100ms')"},
        {"id": "hidden", "for_each": [7], "as": "now", "steps": [{"id": "it", "output": NOW}]},
        output={name: {"$ref": f"/steps/{name}/output"}
                for name in ("began", "loop", "caught", "poll", "hidden")} | {"ended": NOW}))
    daemon.stepctl("event", "send", "go/0")
    wait_for_step(daemon, job, "loop", "suspended")
    wait_for_step(daemon, sleeper, shown(daemon, sleeper)["steps"][0]["id"], "suspended")
    daemon.kill()
    daemon.start()
    restarted = datetime.now(timezone.utc) - timedelta(milliseconds=1)
    daemon.stepctl("event", "send", "go/1")

    ended = wait_for_state(daemon, job, "succeeded", "failed", "compensated")
    require(ended["state"] == "succeeded", ended)
    out = ended["output"]
    (item, _, _), (same_item, inner, settled) = out["loop"]
    failed, handled = map(instant, out["caught"])
    order = [instant(out["began"]), instant(item), restarted, instant(inner), instant(settled),
             failed, handled - timedelta(milliseconds=200), instant(out["poll"]),
             instant(out["ended"])]
    require(item == same_item and order == sorted(order) and out["hidden"] == [7], out)
    require(instant(out["poll"]) - handled > timedelta(milliseconds=100), out)
    require(instant(ended["settled_at"]) - order[-1] < timedelta(milliseconds=1), ended)
    require(shown(daemon, job)["output"] == out, "the output changes when it is read again")

    later = "timestamp(steps.began.output) + duration('50ms')"
    closed = wait_for_state(daemon, submit(daemon, job_of(
        {"id": "began", "output": NOW},
        {"id": "spin", "output": 1, "every": "20ms", "times_max": 9, "until": f"now > {later}"},
        output=NOW, **{"finally": {"steps": [
            step("nap", "wait.sleep", {"time": "20ms"}),
            {"id": "seen", "output": {"$ref": "/outcome/output"}}]}})), "succeeded")
    require(closed["output"] == closed["steps"][-1]["output"], closed)

    require_in(far.astimezone(timezone.utc).strftime("%Y-%m-%dT%H:%M:%S"),
               json.dumps(shown(daemon, sleeper)["steps"]))
    require(daemon.get("/v1/step-types/wait.until")["read_only"] is True, "it is not read-only")
    daemon.stepctl("job", "cancel", sleeper, "--reason", "a test")
    wait_for_state(daemon, sleeper, "cancelled")


@case("G6: a text holds secrets that are never stored and that data cannot name",
      plugins=("demo", "http"), config=SECRETS)
def _(daemon):
    partner = Recorder()
    (daemon.place / "bank.key").write_text('open-"sesame"-${secret.my-host}\n')
    (daemon.place / "host.key").write_text(partner.url + "\n")
    daemon.start()
    bait = "${secret.bank}$"
    post = {"step": "http.request", "args": {
        "method": "POST", "url": {"$text": "${secret['my-host']}?n=${index}"},
        "json": [{"$text": "${item}${secret.bank}/${secret.bank}"}, {"$text": "${item}"}]}}
    hidden = {"id": "hidden", "for_each": [{"bank": "mine"}], "as": "secret",
              "step": "http.request", "args": {"method": "POST", "url": {"$secret": "my-host"},
                                               "json": {"$text": "${secret.bank}"}}}

    output_of(daemon, job_of({"id": "post", "for_each": "[args.bait]", **post}, hidden,
                             args={"bait": bait}))

    secret = 'open-"sesame"-${secret.my-host}'
    bodies = [json.loads(each[2]) for each in partner.taken]
    require(bodies == [[f"{bait}{secret}/{secret}", bait], "mine"], bodies)
    for steps, says in (
            ("{id: a, step: http.request, args: {url: {$text: '${url_encode(secret.bank)}'}}}",
             "whole placeholder"),
            ("{id: a, step: http.request, args: {url: {$cel: secret.bank}}}", "whole placeholder"),
            ("{id: a, step: http.request, args: {url: {$ref: /args/u, $default: "
             "{$text: '${secret.bank}'}}}}", "whole placeholder"),
            ("{id: a, output: {$text: '${secret.bank}'}}", "whole placeholder"),
            ("{id: a, step: demo.greet, args: {name: {$text: 'a ${secret.bank}'}}}",
             "none of this name for the step type demo.greet")):
        require_in(says, refusal(daemon, steps))
    (daemon.place / "bank.key").write_text("%73esame%2F0123456789?k=1\n")
    partner.status = 404
    wait_for_state(daemon, submit(daemon, job_of(step(
        "get", "http.request", {"url": {"$text": partner.url + "/${secret.bank}"}}))), "failed")
    daemon.kill()
    require(b"esame" not in store_contents(daemon) + daemon.log.read_bytes(), "it is recorded")


if __name__ == "__main__":
    sys.exit(main())
