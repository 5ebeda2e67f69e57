#!/usr/bin/env python3
"""An undo comes after what it undoes, at a service that finishes requests after a hang-up."""

import json
import socket
import sys
from typing import Any

from case import (
    case, main, require, require_in, require_in_time, shown, step, wait_for, wait_for_state,
    wait_for_step,
)
from connector import start_with
from connector_jobs import (
    BROKERS, DATABASES, ONCE, PATIENT, UNDONE, Json, booking, connectors_at, doubts, rest_api, run,
)
from daemon import Daemon
from held_calls import Service, apply, call, reason, start_with_service
from notes_plugin import CONFIG as NOTES, install as install_notes
from recorder import Recorder
from step_server_support import Steps, tables, wait_for_types, web_server

PLUGINS = ("demo", "http", "remote", "wait")
NOW = ("--reason", "a test")


def gate(key: str) -> Json:
    return {"id": "gate", "step": "wait.event", "args": {"key": key}}


@case("C8: every kind of rollback lets a request finish before its undo", PLUGINS, PATIENT)
def _(daemon: Daemon) -> None:
    service = start_with_service(daemon)
    api, jobs = rest_api(service), {}
    for kind in ("http", "remote"):
        for cause in ("cancel", "abandon", "sibling", "race", "deadline", "timeout"):
            name = f"{kind}-{cause}"
            service.hold(name)
            it = call(name) if kind == "remote" else booking(f"{api}/{name}", only_if_done=True)
            steps = {"sibling": [it, gate(name) | {"after": []}, step("no", "demo.refuse")],
                     "race": [{"id": "first", "race": [it, gate(name)]}],
                     "timeout": [{"id": "block", "timeout": "5s", "steps": [it]}],
                     }.get(cause, [it, step("next", "demo.noop")])
            jobs[name] = run(daemon, *steps, **({"deadline": "5s"} if cause == "deadline" else {}))
            service.wait_for_active(*jobs)
        daemon.stepctl("job", "cancel", jobs[f"{kind}-cancel"])
        daemon.stepctl("job", "abandon", jobs[f"{kind}-abandon"], "it", *NOW)
        daemon.stepctl("event", "send", f"{kind}-sibling")
        daemon.stepctl("event", "send", f"{kind}-race")

    for job in jobs.values():
        reason(daemon, job, "waiting_for_answer")
    require(not service.names("undo"), service.calls)
    service.release()

    for name, job in jobs.items():
        ends = {"cancel": "cancelled", "race": "succeeded"}
        wait_for_state(daemon, job, ends.get(name.split("-")[1], "compensated"))
        require("in_doubt" not in json.dumps(daemon.get(f"/v1/jobs/{job}/why")), name)
        require(not doubts(daemon, job), name)
    require(sorted(service.names("undo")) == sorted(f"undo {name}" for name in jobs), service.calls)


@case("C8: a request without compensation is awaited only by a finally or a queue", PLUGINS,
      PATIENT)
def _(daemon: Daemon) -> None:
    daemon.start()
    service = Service()
    apply(daemon, {"kind": "queue", "name": "serial", "concurrency": 1})
    service.hold("put")
    put = step("it", "http.request", {"method": "POST", "url": f"{rest_api(service)}/put"})
    alone = run(daemon, put)
    others = [run(daemon, put, queue="serial"),
              run(daemon, put, **{"finally": {"step": "demo.noop"}})]
    apply(daemon, {"kind": "schedule", "name": "yearly", "cron": "0 0 1 1 *",
                   "start": "2100-01-01T00:00:00Z", "job": {"steps": [put]}})
    others.append(daemon.stepctl("-q", "schedule", "run", "yearly").stdout.strip())
    service.wait_for_active("put", "put", "put", "put")

    for job in (*others, alone):
        daemon.stepctl("job", "cancel", job)

    wait_for_state(daemon, alone, "cancelled")
    service.release()
    for job in others:
        require(wait_for_state(daemon, job, "cancelled")["steps"][0]["effect"] == "done", job)
        require(not doubts(daemon, job), job)


@case("C8: a finally waits for nested and for unanswered requests", PLUGINS, PATIENT)
def _(daemon: Daemon) -> None:
    daemon.start()
    service, lossy = Service(), Recorder()
    api = rest_api(service)

    def post(url: str) -> Json:
        return {"step": "http.request", "args": {"method": "POST", "url": url}}

    def nested(it: Json) -> Json:
        return {"id": "each", "for_each": [1], "steps": [{"id": "block", "steps": [it]}]}

    ending = {"finally": post(f"{api}/exit")}
    lossy.script = [None, None, None]
    lost = {"id": "it", "retry": ONCE, **post(lossy.url)}
    jobs = [run(daemon, it, **ending) for it in (lost, nested(lost))]
    for job in jobs:
        reason(daemon, job, "request_in_doubt")
    alone = wait_for_state(daemon, run(daemon, lost), "failed")
    daemon.kill()
    daemon.start()
    service.hold("put")
    held = run(daemon, nested({"id": "it", **post(f"{api}/put")}), **ending)
    service.wait_for_active("put")
    daemon.stepctl("job", "cancel", held)
    reason(daemon, held, "waiting_for_answer")
    require(not service.names("exit"), service.calls)

    service.release()
    wait_for_state(daemon, held, "cancelled")
    for job, name in zip(jobs, ("it", "each"), strict=True):
        daemon.stepctl("job", "retry", job, name)
        wait_for_state(daemon, job, "failed", "compensated")
        require([line["step"] for line in doubts(daemon, job)] == [name], doubts(daemon, job))
    require(len(service.names("exit")) == len(lossy.requests) == 3, service.calls)
    first = shown(daemon, jobs[0])["steps"][0]
    require(first["error"]["code"] == alone["steps"][0]["error"]["code"], first)


@case("C8: a queue and a schedule and a finally wait out a request whose step has ended", PLUGINS,
      PATIENT + NOTES)
def _(daemon: Daemon) -> None:
    def lost(**retry: Any) -> Json:
        lossy = Recorder()
        lossy.script = [None]
        return {"id": "it", "step": "http.request", "args": {"method": "POST", "url": lossy.url},
                "retry": retry or {"initial": "1ms"}}

    install_notes(daemon)
    service = start_with_service(daemon)
    apply(daemon, *({"kind": "queue", "name": name, "concurrency": 1} for name in "ab"),
          {"kind": "queue", "name": "paced", "rate": "100/s"},
          {"kind": "schedule", "name": "yearly", "cron": "0 0 1 1 *",
           "start": "2100-01-01T00:00:00Z", "job": {"steps": [lost()]}})
    ending = {"finally": {"step": "api.call", "args": {"name": "exit"}}}
    race = {"id": "it", "race": [gate("never"), {"id": "each", "for_each": [1], "steps": [lost()]}]}
    child = json.dumps({"steps": [{"id": "block", "steps": [lost()]}]})
    skipped = run(daemon, lost(initial="4m"), **ending)
    jobs = {run(daemon, lost(**ONCE), queue="a"): "failed", skipped: "succeeded",
            run(daemon, race, call("later", step_id="later"), queue="b"): "succeeded",
            run(daemon, lost(), queue="paced", **ending): "succeeded",
            run(daemon, step("it", "notes.parent", {"what": child}), **ending): "succeeded",
            daemon.stepctl("-q", "schedule", "run", "yearly").stdout.strip(): "succeeded"}
    followers = [run(daemon, call("next"), queue=name) for name in "ab"]
    wait_for_step(daemon, skipped, "it", "retrying")
    daemon.stepctl("job", "skip", skipped, "it", *NOW)
    for job in run(daemon, lost()), run(daemon, lost(), queue="paced"):
        wait_for_state(daemon, job, "succeeded")
        require(not doubts(daemon, job), "nothing follows this job")

    for job in jobs:
        reason(daemon, job, "request_in_doubt")
    daemon.kill()
    daemon.start()

    require_in("name the step", daemon.stepctl("job", "retry", skipped, check=False).stderr)
    require(service.names() == ["later"], service.calls)
    for job, state in jobs.items():
        daemon.stepctl("job", "retry", job, "it")
        wait_for_state(daemon, job, state)
        require([line["step"] for line in doubts(daemon, job)] == ["it"], doubts(daemon, job))
    for job in followers:
        wait_for_state(daemon, job, "succeeded")


@case("C8: the log keeps a request whose wait is over before its body or child job ends", PLUGINS,
      '[plugin.http]\ntimeout = "1s"\n' + NOTES)
def _(daemon: Daemon) -> None:
    def block() -> Json:
        lossy = Recorder()
        lossy.script = [None]
        put = step("put", "http.request", {"method": "POST", "url": lossy.url},
                   retry={"initial": "1ms"})
        return {"id": "it", "steps": [put, step("rest", "wait.sleep", {"time": "1100ms"})]}

    install_notes(daemon)
    daemon.start()
    apply(daemon, *({"kind": "queue", "name": name, "concurrency": 1} for name in "ab"))
    ending = {"finally": {"step": "demo.noop"}}
    parent = step("it", "notes.parent", {"what": json.dumps({"steps": [block()]})})

    jobs = {run(daemon, {"id": "it", "steps": [block()]}, queue="a"): 1,
            run(daemon, parent, **ending): 1,
            run(daemon, block(), queue="b", **ending): 1,
            run(daemon, block()): 0}

    for job, warnings in jobs.items():
        wait_for_state(daemon, job, "succeeded")
        require(len(doubts(daemon, job)) == warnings, (job, doubts(daemon, job)))


@case("C8: the wait at the end of a job ends by itself and misses no deadline", PLUGINS,
      '[plugin.http]\ntimeout = "8s"\n')
def _(daemon: Daemon) -> None:
    daemon.start()
    apply(daemon, {"kind": "queue", "name": "serial", "concurrency": 1})
    lossy = Recorder()
    lossy.script = [None]
    put = step("it", "http.request", {"method": "POST", "url": lossy.url}, retry={"initial": "1ms"})

    first = run(daemon, {"id": "block", "steps": [put]}, queue="serial", deadline="7s")
    wait_for_state(daemon, run(daemon, put, queue="serial"), "succeeded")

    require(lossy.requests[-1].time - lossy.requests[0].time > 7.7, lossy.requests)
    require_in_time(doubts(daemon, first), "the log has not kept the doubt")
    require_in_time(shown(daemon, first)["state"] == "succeeded", shown(daemon, first))


@case("C8: skipping the wait before a finally keeps the outcome of the job", PLUGINS, PATIENT)
def _(daemon: Daemon) -> None:
    daemon.start()
    lossy = Recorder()
    lossy.script = [None]
    lost = step("it", "http.request", {"method": "POST", "url": lossy.url}, retry={"initial": "4m"})
    job = run(daemon, lost, **{"finally": {"step": "demo.noop"}})
    wait_for_step(daemon, job, "it", "retrying")
    daemon.stepctl("job", "cancel", job)
    reason(daemon, job, "request_in_doubt")

    refusal = daemon.stepctl("job", "abandon", job, "it", *NOW, check=False).stderr
    daemon.stepctl("job", "skip", job, "it", *NOW)

    require_in("only waits out an unanswered request", refusal)
    ended = wait_for_state(daemon, job, "cancelled", "failed")
    require(ended["state"] == "cancelled", ended)


@case("C8: an undo waits after a timeout or a kill and is shown as made in doubt", PLUGINS,
      'stop_grace = "2s"\n' + PATIENT)
def _(daemon: Daemon) -> None:
    daemon.start()
    service = Service()
    api, jobs = rest_api(service), {}
    for name, end in (("kill", daemon.kill), ("stop", daemon.stop), ("abandon", None)):
        service.hold(name)
        jobs[name] = run(daemon, booking(f"{api}/{name}"))
        service.wait_for_active(*jobs)
        daemon.stepctl("job", "cancel", jobs[name])
        if end:
            end()
            daemon.start()
    daemon.stepctl("job", "abandon", jobs["abandon"], "it", *NOW)
    service.hold("slow", "overdue")
    jobs["overdue"] = run(daemon, booking(f"{api}/overdue") | {"timeout": "5s"})
    wait_for("it is sent", lambda: service.names("overdue"))
    daemon.stepctl("job", "cancel", jobs["overdue"])
    jobs["slow"] = run(daemon, {"id": "each", "for_each": [1], "steps": [
        booking(f"{api}/slow") | {"timeout": "5s", "retry": ONCE}]})

    waits = {job: reason(daemon, job, "request_in_doubt") for job in jobs.values()}
    require_in("name the step", daemon.stepctl("job", "retry", jobs["kill"], check=False).stderr)
    require(not service.names("undo"), service.calls)
    service.release()

    for job, wait in waits.items():
        daemon.stepctl("job", "retry", job, wait.get("path") or "it")
        wait_for_state(daemon, job, "cancelled", "compensated")
        require_in("compensated in doubt", daemon.stepctl("job", "why", job).stdout)
        require_in("compensated (in doubt)", daemon.stepctl("job", "show", job).stdout)
    require(service.names("undo") == [f"undo {name}" for name in jobs], service.calls)


@case("C8 F6: lost answers delay an undo and its repeat and why explains a catch in doubt", PLUGINS,
      '[plugin.http]\ntimeout = "4s"\n')
def _(daemon: Daemon) -> None:
    daemon.start()
    late, lost = Recorder(), Recorder()
    late.script = [(504, {}, b"")]
    lost.script = [(200, {}, b"{}"), None, (404, {}, b"")]

    parks = run(daemon, booking(lost.url, catch={"codes": ["http_404"], "output": 0}),
                step("no", "demo.refuse"))
    done = run(daemon, booking(late.url) | {"retry": {"initial": "1ms"}})
    wait_for_state(daemon, done, "succeeded")
    daemon.stepctl("job", "undo", done, "--wait")

    require(late.requests[2].time - late.requests[0].time > 3.9, late.requests)
    parked = reason(daemon, parks, "parked")
    require(lost.requests[2].time - lost.requests[1].time > 3.9, lost.requests)
    require_in(["as undone", "set in_doubt"], parked["message"])
    daemon.stepctl("job", "resolve", parks, parked["path"], "--undone", *NOW)
    require("compensated_in_doubt" not in wait_for_state(daemon, parks, "compensated")["steps"][0],
            shown(daemon, parks))


@case("C8: the log warns when an undo is repeated after a 502 or no answer", PLUGINS)
def _(daemon: Daemon) -> None:
    server, fast = Recorder(), {"initial": "1ms"}
    start_with(daemon, PATIENT + f'[plugin.remote.steps."shop.pay"]\nurl = "{server.url}"\n'
               'compensate = true\ntimeout = "1h"\n')
    done = (200, {}, b'{"outcome": "succeeded"}')

    for it in booking(server.url, retry=fast), step("it", "shop.pay", compensate_retry=fast):
        for answer, warnings in ((502, {}, b""), 1), (None, 1), ((503, {}, b""), 0):
            server.script = [done, answer, done]
            job = run(daemon, it, step("no", "demo.refuse"))
            if answer is None:
                wait = reason(daemon, job, "request_in_doubt")
                daemon.stepctl("job", "retry", job, wait.get("path") or "it")
            wait_for_state(daemon, job, "compensated")

            lines = doubts(daemon, job)
            require(len(lines) == warnings, (it, answer, lines))


@case("C8: a cancel waits for the answer to each of the other connectors",
      ("demo", "grpc", "long_request", "mail", "remote", "sms", *BROKERS, *DATABASES))
def _(daemon: Daemon) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        for kind, args in connectors_at(daemon, silent.getsockname()[1]).items():
            job = run(daemon, step("it", kind, args) | UNDONE)
            wait_for_step(daemon, job, "it", "running")
            daemon.ask("POST", f"/v1/jobs/{job}:cancel", "{}")
            why = json.dumps(daemon.get(f"/v1/jobs/{job}/why"))
            # Some connectors wait only five seconds for their server's greeting.
            require_in_time("waiting_for_answer" in why, f"{kind}: {why}")


@case("C8: the undo of a stopped program waits",
      ("demo", "program"), '[plugin.program]\nany_command = true\ntimeout = "1h"\n')
def _(daemon: Daemon) -> None:
    daemon.start()
    began = daemon.place / "began"
    script = {"command": "sh", "arguments": ["-c", f": > {began}; exec sleep 3600"]}
    for it in (step("it", "program.run", script) | UNDONE,
               step("it", "program.run_undoable", {"run": script, "undo": {"command": "true"}})):
        job = run(daemon, it)
        wait_for("the program runs", began.exists)
        began.unlink()
        daemon.stepctl("job", "cancel", job)
        require_in("30s", reason(daemon, job, "request_in_doubt")["message"])
        daemon.stepctl("job", "retry", job, "it")
        require(wait_for_state(daemon, job, "cancelled")["steps"][0]["compensated_in_doubt"], it)


@case("C8: a probe that overtakes its request is repeated", ("remote",))
def _(daemon: Daemon) -> None:
    server = Recorder()
    server.script = [None, (200, {}, b'{"outcome": "no_effect"}'),
                     (200, {}, b'{"outcome": "succeeded", "output": 7}')]
    plain = Recorder()
    plain.script = list(server.script)
    start_with(daemon, f'[plugin.remote.steps."shop.pay"]\nurl = "{server.url}"\n'
               'compensate = true\nprobe = true\ntimeout = "1h"\nretry = {initial = "1ms"}\n'
               f'[plugin.remote.steps."shop.note"]\nurl = "{plain.url}"\n'
               'probe = true\ntimeout = "1h"\nretry = {initial = "1ms"}\n')

    job = run(daemon, step("it", "shop.note"))
    reason(daemon, job, "request_in_doubt")
    daemon.stepctl("job", "retry", job, "it")
    wait_for_state(daemon, job, "succeeded")
    phases = [json.loads(each.body)["phase"] for each in plain.requests]
    require(phases == ["execute", "probe", "probe"], phases)

    job = run(daemon, step("it", "shop.pay"))
    reason(daemon, job, "request_in_doubt")
    daemon.stepctl("job", "cancel", job)
    daemon.stepctl("job", "retry", job, "it")

    wait_for_state(daemon, job, "cancelled")
    phases = [json.loads(each.body)["phase"] for each in server.requests]
    require(phases == ["execute", "probe", "probe", "compensate"], phases)


@case("C9: a job gets a compensation that was deployed after it was accepted", PLUGINS)
def _(daemon: Daemon) -> None:
    old, new, undone = Steps(token=False), Steps(token=False), list[str]()
    old.step("shop.book")(lambda name: name)
    new.step("shop.book")(lambda name: name).compensate(lambda name: undone.append(name))
    deployed = [old]
    with web_server(lambda *request: deployed[-1].wsgi(*request)) as url:
        start_with(daemon, tables(shop=url))
        wait_for_types(daemon, "shop.book")
        job = run(daemon, call("before", "shop.book", "early"), gate("go"),
                  call("after", "shop.book"),
                  {"id": "block", "steps": [call("inside", "shop.book")]},
                  step("no", "demo.refuse"))
        loop = run(daemon, {"id": "each", "for_each": ["first", "never"], "parallel": 2, "steps": [
            step("gate", "wait.event", {"key": {"$ref": "/item"}}), call("loop", "shop.book")]})
        for each in (job, loop):
            reason(daemon, each, "waiting_for_event")
        deployed.append(new)
        wait_for("it is a saga step",
                 lambda: daemon.get("/v1/step-types/shop.book")["kind"] == "saga", interval=0.1)

        daemon.stepctl("event", "send", "go")
        wait_for_state(daemon, job, "compensated", "failed")
        daemon.stepctl("event", "send", "first")
        wait_for("one has ended", lambda: shown(daemon, loop)["children"]["settled"])
        daemon.stepctl("job", "cancel", loop)
        wait_for_state(daemon, loop, "cancelled")

    require(undone == ["inside", "after", "loop"], undone)


if __name__ == "__main__":
    sys.exit(main())
