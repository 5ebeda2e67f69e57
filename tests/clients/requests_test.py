"""The same requests through the C++, Python, Node.js and Go clients."""

import json
import re
import shutil
import subprocess
import sys
import threading
import time
from datetime import datetime, timedelta, timezone

sys.dont_write_bytecode = True
from applications import EXACT, Application, made  # noqa: E402
from case import (  # noqa: E402
    Daemon, case, listen_on_port, main, require, shown, step, submit, wait_for, wait_for_state,
)
from credential_files import TokenFile  # noqa: E402
from go_programs import toolchain  # noqa: E402
from relay import Relay  # noqa: E402

PLUGINS = ("demo", "wait")
NOOP = {"steps": [step("it", "demo.noop")]}
ECHO = {**NOOP, "args": EXACT, "output": made("ref", "/args")}


def waiting_for(key, **more):
    return {"steps": [step("it", "wait.event", {"key": key})],
            "output": made("ref", "/steps/it/output/data"), **more}


def jobs_named(daemon, name):
    return [job["id"] for job in daemon.get(f"/v1/jobs?name={name}")["jobs"]]


def jobs_and_errors(daemon, app):
    done = app.ask("run", job=ECHO)
    require((done["state"], done["output"]) == ("succeeded", EXACT), done)
    require(shown(daemon, done["id"])["args"] == EXACT, "stepd got other values")
    require(app.ask("wait", id=done["id"], timeout_ms=0)["state"] == "succeeded", "not settled")
    deep = {"list": json.loads("[" * 80 + "]" * 80)}
    require(app.ask("run", job={**ECHO, "args": deep})["output"] == deep, "a deep output differs")
    require(app.ask("run", job={"steps": [step("it", "demo.refuse")]})["state"] == "failed", "ran")
    daemon.stepctl("apply", "-", given=json.dumps({"kind": "workflow", "name": "greet", "steps": [
        step("it", "demo.greet", {"name": {"$ref": "/args/who"}})]}))
    greeted = app.ask("run", job={"workflow": "greet", "args": {"who": "Ada"}})
    require(greeted["output"] == {"text": "hello Ada"}, greeted)

    first, second = (app.ask("submit", job={**NOOP, "key": "k"}) for _ in range(2))
    require((first["existing"], second["existing"], second["id"]) == (False, True, first["id"]),
            second)
    taken = app.fails("KeyTaken", "key_taken", "submit", job={**ECHO, "key": "k"})
    require(taken["job"] == first["id"], taken)
    app.fails("Refused", "key_needed", "submit", job={**NOOP, "idempotency": "key"})
    app.fails("Refused", "duplicate_step", "submit", job={"steps": NOOP["steps"] * 2},
              says="/steps/1/id")
    app.fails("Refused", None, "submit", job={**NOOP, "args": {"large": "x" * (17 << 20)}})
    app.fails("WrongState", "wrong_state", "act", verb="pause", id=done["id"])
    app.ask("delete", id=done["id"])
    app.fails("NotFound", None, "job", id=done["id"])
    app.fails("NotFound", None, "follow", id=done["id"])
    app.fails("Refused", "bad_address", "connect", server="localhost", says="unix:PATH")


def succeeded(app):
    for kind, expected in ("demo.noop", True), ("demo.refuse", False):
        ran = app.ask("run", job={"steps": [step("it", kind)]})
        jobs = [ran, app.ask("job", id=ran["id"]),
                *(app.ask("wait", id=ran["id"], timeout_ms=ms) for ms in (0, 60_000))]
        require(all(job.get("succeeded") is expected for job in jobs), jobs)


def events_and_messages(daemon, app):
    job = app.ask("submit", job=waiting_for("go"))["id"]
    require(app.fails("WaitTimeout", None, "wait", id=job, timeout_ms=50)["job"] == job, "no id")
    app.fails("WaitTimeout", None, "run", job=waiting_for("never"), timeout_ms=50)
    sent = [app.ask("event", key="go", data=EXACT, id="e")["repeated"] for _ in range(2)]
    require(sent == [False, True], sent)
    require(app.ask("wait", id=job, timeout_ms=60_000)["output"] == EXACT, "other data arrived")
    published = [app.ask("publish", type="a.b", body=EXACT, id="m")["repeated"] for _ in range(2)]
    require(published == [False, True] and daemon.get("/v1/messages/m")["body"] == EXACT, published)
    app.fails("KeyTaken", "message_id_taken", "publish", type="a.b", body={}, id="m")


def search(daemon, app):
    later = {**NOOP, "delay": "1d", "tags": {"customer": "a&b c+d"}}
    status, text = daemon.ask("POST", "/v1/jobs:batch", f"{json.dumps(later)}\n" * 203,
                              "application/x-ndjson")
    require(status == 200, text)
    made = sorted((json.loads(line)["id"] for line in text.splitlines()), reverse=True)
    found = app.ask("search", filter={"tags": later["tags"], "attention": False,
                                      "state": ["waiting", "queued"]})
    require(found == made, f"{len(found)} jobs were found")

    job = app.ask("run", job={**NOOP, "name": "timed"})["id"]
    created = datetime.fromisoformat(shown(daemon, job)["created_at"])
    before, after = ((created + timedelta(seconds=seconds)).astimezone(
        timezone(timedelta(hours=9))).isoformat() for seconds in (-1, 1))
    searches = [({"times": {"since": before, "until": after}}, [job]),
                ({"times": {"since": after}}, []), ({"times": {"until": before}}, [])]
    if app.language != "node":
        searches += [({"days_ago": {"since": 1}}, [job]), ({"days_ago": {"until": 1}}, [])]
    for period, expected in searches:
        require(app.ask("search", filter={"name": "timed"}, **period) == expected, period)

    rerun = daemon.stepctl("job", "rerun", "--again", job).stdout.strip()
    has_rerun = "hasRerun" if app.language == "node" else "has_rerun"
    for more, expected in (({has_rerun: True}, [job]), ({has_rerun: False}, [rerun]),
                           ({"body": False}, [rerun, job]), ({"notice": "in_doubt"}, [])):
        require(app.ask("search", filter={"prefix": "time", **more}) == expected, more)


def actions(daemon, app):
    job = submit(daemon, waiting_for("never"))
    wait_for_state(daemon, job, "waiting")
    for verb, state in (("priority", "waiting"), ("pause", "paused"), ("resume", "waiting"),
                        ("cancel", "cancelled")):
        app.ask("act", verb=verb, id=job)
        require(wait_for_state(daemon, job, state)["priority"] == 7, "the priority is not set")
    job = submit(daemon, {"steps": [step("it", "demo.noop")], "delay": "9h"})
    app.ask("act", verb="delay", id=job)
    moved = shown(daemon, job)
    wait = datetime.fromisoformat(moved["run_at"]) - datetime.fromisoformat(moved["created_at"])
    require(timedelta(hours=2) <= wait < timedelta(hours=3), moved)
    app.ask("act", verb="run_at", id=job)
    require(wait_for_state(daemon, job, "succeeded")["run_at"].startswith("2001-09-09T01:46:40"),
            "the start time is not set")
    for verb, state in (("skip", "succeeded"), ("abandon", "failed")):
        job = submit(daemon, {"steps": [step("it", "demo.flaky", {"failures": 1},
                                             retry={"initial": "1h", "max": "1h"})]})
        wait_for_state(daemon, job, "waiting")
        app.ask("act", verb="retry", id=job)
        wait_for("the retry has failed too", lambda: (it := shown(daemon, job)["steps"][0])
                 and (it["calls"], it["state"]) == (2, "retrying"))
        app.ask("act", verb=verb, id=job)
        wait_for_state(daemon, job, state)
    job = submit(daemon, {"steps": [step("it", "demo.flaky", {"failures": 1}, pivot=True,
                                         retry={"attempts_max": 1})]})
    wait_for_state(daemon, job, "parked")
    app.ask("act", verb="resolve", id=job)
    wait_for_state(daemon, job, "succeeded")
    job = app.ask("run", job={"steps": [step("it", "demo.undoable", {"note": "n"})]})["id"]
    app.fails("WrongState", None, "act", "has taken effect", verb="rerun", id=job)
    again = app.ask("act", verb="rerun_again", id=job)
    require(wait_for_state(daemon, again, "succeeded")["origin"]["job"] == job, "it is no rerun")
    wait_for_state(daemon, app.ask("act", verb="undo", id=again), "compensated")
    greet = {"step": "demo.greet", "args": {"name": "you"}}
    job = app.ask("run", job={"finally": greet, "steps": [
        {"id": "kept", **greet}, {"id": "end", "fail": {"code": "no"}}]})["id"]
    resumed = wait_for_state(daemon, app.ask("act", verb="rerun_failed", id=job), "failed")
    require(resumed["steps"][0]["kept_from"] == job, resumed)


def response(status: int, body: str = "<html>", header: str = "Server: proxy") -> bytes:
    return (f"HTTP/1.1 {status} Error\r\nConnection: close\r\n{header}\r\n"
            f"Content-Length: {len(body)}\r\n\r\n{body}").encode()


def problem(status: int, code: str) -> bytes:
    return response(status, json.dumps({"status": status, "code": code, "detail": "of stepd"}),
                    "Content-Type: application/problem+json")


def proxy_errors(daemon: Daemon, app: Application) -> None:
    relay = Relay(str(daemon.socket), str(daemon.place / "proxy"))

    def answer_with(*responses: bytes) -> None:
        app.ask("connect", server=relay.address)
        relay.next_responses = list(responses)

    answer_with(response(500, '{"status":"error"}'), response(429, '{"code":429}'),
                response(429, header="Retry-After: soon"))
    job = app.ask("submit", job=NOOP)["id"]
    answer_with(response(500), response(429, header="Retry-After: 1"))
    began = time.monotonic()
    require(app.ask("wait", id=job, timeout_ms=60_000)["state"] == "succeeded", "the wait failed")
    require(time.monotonic() - began >= 1, "Retry-After was ignored")

    # These delays exceed the client's timeout. Only after a 500 may stepd have the request.
    answer_with(response(429, header="Retry-After: Fri, 01 Jan 2100 00:00:00 GMT"))
    app.fails("Unreachable", "unreachable", "submit", job=NOOP, says="status 429")
    answer_with(response(500, header="Retry-After: 3600"))
    app.fails("Unsure", "unsure", "submit", job=NOOP, says="status 500")

    for status, code in (429, "too_many_refusals"), (500, "record_unreadable"):
        answer_with(problem(status, code))
        app.send("job", id=job)
        require(app.reply().get("code") == code, f"stepd's own {status} was repeated")
    app.ask("connect")


def lost_responses(daemon, app):
    relay = Relay(str(daemon.socket), str(daemon.place / "relay"))
    app.ask("connect", server=relay.address)
    for do in ("submit", "run"):
        trap = relay.trap(b"POST /v1/jobs", "response").release(forward=False)
        job = app.ask(do, job={**NOOP, "name": do})["id"]
        trap.wait()
        require(jobs_named(daemon, do) == [job], "the retry had another key")
    wait_for_state(daemon, job, "succeeded")
    relay.trap(b":rerun", "response").release(forward=False)
    again = app.ask("act", verb="rerun_again", id=job)
    require(jobs_named(daemon, "run") == [again, job], "the retry had another request id")

    # stepd answers at once, with the job unsettled.
    relay.replace = ((b"wait=30000ms", b"wait=00000ms") if app.language == "c++"
                     else (b"wait=1000ms", b"wait=0000ms"))
    trap = relay.trap(b":watch", "request").release(forward=True)
    app.send("run", job=waiting_for("later"))
    trap.wait()
    daemon.stepctl("event", "send", "later", "--data", "5")
    require(app.result()["output"] == 5, "run did not wait for the job")

    app.ask("connect", server=relay.address, timeout_ms=2000)
    trap = relay.trap(b"POST /v1/jobs", "response", every_time=True).release(forward=False)
    key = app.fails("Unsure", "unsure", "submit", job={**NOOP, "name": "unsure"})["key"]
    trap.wait()
    app.ask("connect")
    job = app.ask("submit", job={**NOOP, "name": "unsure", "key": key})["id"]
    require(jobs_named(daemon, "unsure") == [job], "the error names another key")

    # The refusal of a retry says nothing about the first attempt.
    def refuse_the_retry():
        trap.wait()
        relay.own_response = problem(500, "refused")
        trap.release(forward=False)

    app.ask("connect", server=relay.address)
    trap = relay.trap(b"POST /v1/jobs", "response")
    threading.Thread(target=refuse_the_retry).start()
    app.fails("Unsure", "unsure", "submit", job={**NOOP, "name": "proxied"})
    require(len(jobs_named(daemon, "proxied")) == 1, "the first attempt made no job")
    app.ask("connect")


def tokens_and_tenants(daemon, app, port):
    token = daemon.place / "token"
    token.write_text(daemon.stepctl("token", "add", "app", "--role", "operate").stdout, "utf-8")
    tls = app.language != "c++"
    settings = {"server": f"{'tls' if tls else 'tcp'}:127.0.0.1:{port}", "tenant": "acme"}
    if tls:
        app.ask("connect", **settings, token_file=str(token))
        app.fails("NotAllowed", "cannot_connect", "submit", job=NOOP, says="STEPD_CA_FILE")
        settings["ca_file"] = str(daemon.place / "cert.pem")
    app.ask("connect", **settings)
    app.fails("NotAllowed", None, "submit", job=NOOP)
    app.ask("connect", **settings, token_file=str(token))
    job = app.ask("run", job=NOOP)["id"]
    require(app.ask("job", id=job)["tenant"] == "acme", "the tenant was not sent")
    rotation(daemon, app, settings)
    app.ask("connect")
    app.fails("NotFound", None, "job", id=job)


def rotation(daemon, app, settings):
    """A wait outlasts its token, and a half-written file is not used (X11)."""
    token = TokenFile(daemon, "rotated", "--role", "submit")
    app.ask("connect", **settings, token_file=str(token.path))
    app.send("follow", id=app.ask("submit", job=waiting_for("rotated"))["id"], pause="row")
    app.paused()
    token.rotate()
    app.go_on()
    daemon.stepctl("--tenant", "acme", "event", "send", "rotated")
    require(app.result()["state"] == "succeeded", "the wait has ended with its token")
    for content in (token.token, "", token.token[:40]):
        token.path.write_text(content, "utf-8")
        app.ask("submit", job=NOOP)


def restart(daemon, app):
    job = app.ask("submit", job=waiting_for("restarted"))["id"]
    with Application(daemon, app.language) as follower, Application(daemon, app.language) as runner:
        for other in (follower, runner):
            other.ask("connect")
        follower.send("follow", id=job, pause="row")
        follower.paused()
        follower.go_on()
        runner.send("run", job=waiting_for("restarted", name="interrupted"))
        wait_for("the job is stored", lambda: jobs_named(daemon, "interrupted"))
        daemon.kill()
        app.ask("connect", timeout_ms=100)
        app.fails("Unreachable", "unreachable", "submit", job=NOOP, says=daemon.server)
        daemon.start()
        for _ in range(2):
            daemon.stepctl("event", "send", "restarted")
        followed = follower.result()
        rows = [row["row"] for row in daemon.get(f"/v1/jobs/{job}/journal")["rows"]]
        require(followed == {"rows": rows, "state": "succeeded"}, f"{followed} for {rows}")
        ran = runner.result()
        require(ran["state"] == "succeeded", ran)
        require(jobs_named(daemon, "interrupted") == [ran["id"]], "the retry had another key")


def quotas(daemon, app):
    """A tenant's first job fills its quota."""
    def refusals():
        return daemon.get("/v1/quotas?after=s")["tenants"][0]["refused"]["unsettled_jobs"]

    app.ask("connect", tenant="small")
    app.fails("Refused", "priority_quota", "submit", job={**NOOP, "priority": 1})
    app.ask("submit", job=waiting_for("room"))
    app.ask("connect", tenant="small", timeout_ms=5000)
    app.fails("Unreachable", "unsettled_jobs_quota", "submit", job=NOOP, says="tenant small")

    app.ask("connect", tenant="small")
    before = refusals()
    app.send("run", job=NOOP)
    wait_for("the submit is refused", lambda: refusals() > before)
    daemon.stepctl("--tenant", "small", "event", "send", "room")
    require(app.result()["state"] == "succeeded", "the submit was not repeated")
    app.ask("connect")


def scenarios(daemon, language):
    if language != "c++":
        subprocess.run(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test "
            "-addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem".split(),
            cwd=daemon.place, check=True, capture_output=True)
        (daemon.place / "stepd.toml").write_text(
            '[tls]\ncertificate = "cert.pem"\nkey = "key.pem"\n', "utf-8")
    with (daemon.place / "stepd.toml").open("a", encoding="utf-8") as config:
        config.write("[quotas.tenants.small]\npriority_max = 0\nunsettled_jobs_max = 1\n")
        config.write("[limits]\nargs_bytes_max = 1048576\n")
    port = listen_on_port(daemon, "tcp" if language == "c++" else "tls")
    with Application(daemon, language) as app:
        app.ask("connect")
        for scenario in (jobs_and_errors, events_and_messages, actions, lost_responses,
                         proxy_errors, quotas, search):
            scenario(daemon, app)
        if language == "node":
            succeeded(app)
        tokens_and_tenants(daemon, app, port)
        restart(daemon, app)


@case("the C++ client runs jobs and acts on them and repeats lost requests", PLUGINS)
def _(daemon):
    scenarios(daemon, "c++")


@case("the Python client runs jobs and acts on them and repeats lost requests", PLUGINS)
def _(daemon):
    scenarios(daemon, "python")


@case("the Node client runs jobs and acts on them and repeats lost requests", PLUGINS)
def _(daemon):
    scenarios(daemon, "node")


@case("the Go client runs jobs and acts on them and repeats lost requests", PLUGINS)
def _(daemon):
    scenarios(daemon, "go")


def instances(app):
    cart = {"function": "checkout.cart", "instance": f"{app.language} Zoë/7&?"}
    given_id = f"{app.language}/2?"
    app.fails("NotFound", None, "instance", **cart)
    first = app.ask("send", **cart, key="add", data=EXACT)
    answer = app.ask("reply", id=first["id"])
    require(answer == {"instance": cart["instance"], "job": first["job"], "data": EXACT}, answer)

    second, again = (app.ask("send", **cart, key="add", data=2, id=given_id) for _ in range(2))
    require((second["job"], second["repeated"], again["repeated"]) == (first["job"], False, True),
            (second, again))
    app.fails("KeyTaken", "message_id_taken", "send", **cart, key="add", data=3, id=given_id)
    app.fails("WaitTimeout", "wait_timeout", "reply", id=given_id, timeout_ms=50)
    close = app.ask("send", **cart, key="close", data=None)

    answer = app.ask("reply", id=given_id)
    require(answer["data"] == 2 and answer["job"] != first["job"], answer)
    require(app.ask("instance", **cart)["job"] == answer["job"], "the successor is not the newest")
    app.fails("NotFound", "no_such_value", "reply", id=close["id"])
    app.fails("NotFound", "no_such_message", "reply", id="unknown")


@case("each client starts an instance of a C++ function and reads its successor's reply", ("wait",))
def _(daemon):
    shutil.copy(daemon.build / "tests/checkout.so", daemon.place / "plugins")
    daemon.start()
    for language in ("c++", "python", "node", *["go"] * bool(toolchain())):
        with Application(daemon, language) as app:
            app.ask("connect")
            instances(app)


@case("the Python and Node and Go clients warn of a misspelled step type",
      config='[database.shop]\ndriver = "sqlite"\nfile = "PLACE/shop.db"\n')
def _(daemon):
    def warned_job(log, kind):
        return wait_for(f"a warning names {kind}", lambda: re.search(
            f'job (\\S+): .*"{kind}" .*"demo.noop"', log.read_text("utf-8")))[1]

    daemon.start()
    for language in ("python", "node", *["go"] * bool(toolchain())):
        log = daemon.place / f"{language}.log"
        with log.open("wb") as stderr, Application(daemon, language, stderr) as app:
            app.ask("connect")
            app.send("run", job={"steps": [step("it", "demo.nop")]})
            daemon.stepctl("job", "cancel", warned_job(log, "demo.nop"))
            ran = app.result()
            require(ran["state"] == "cancelled" and (language == "go" or ran["succeeded"] is False),
                    ran)

            app.send("manual", name="shop", job={"steps": [step("it", "demo.noopp")]},
                     pause="prepared")
            require(shown(daemon, warned_job(log, "demo.noopp"))["state"] == "prepared", "state")


if __name__ == "__main__":
    sys.exit(main())
