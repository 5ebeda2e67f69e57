#!/usr/bin/env python3
"""Step servers in Python and Node.js, whose step types stepd learns while it runs."""

import asyncio
import contextlib
import dataclasses
import datetime
import decimal
import enum
import http.client
import inspect
import json
import os
import re
import shutil
import socket
import sqlite3
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import Annotated, Literal, NotRequired, TypedDict

from case import (
    case, main, require, require_in, shown, step, wait_for, wait_for_state, wait_for_step,
)
from step_server_support import (
    PLUGINS, TREE, Call, Steps, configure, first_step, output_of, post, remote_line,
    reserved_port, running, shop, start, tables, url_of, wait_for_reason, wait_for_types,
    wait_for_warnings, web_server,
)

TOKEN = "a long secret"


def ask(port, body, **headers):
    """(status, code) of a request that does not come from stepd."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as client:
        client.request("POST", "/", body, {"Content-Type": "application/json",
                                           "Authorization": f"Bearer {TOKEN}"} | headers)
        response = client.getresponse()
        answer = json.loads(response.read())
    require(answer["outcome"] == "retry", answer)
    return response.status, answer["code"]


def check_outcomes(daemon):
    jobs = {how: start(daemon, step("it", "shop.book", {"how": how}))
            for how in ("suspend", "retry", "crash", "refuse", "fail", "nan")}
    undone = start(daemon, step("it", "shop.book", {"how": "well"}), step("no", "demo.refuse"))

    resumed = first_step(daemon, jobs["suspend"])["output"]
    require((resumed["attempt"], resumed["checkpoint"]) == (1, {"page": 2}), resumed)
    for how, words in ("retry", "busy"), ("crash", "oops"):
        require(first_step(daemon, jobs[how])["output"]["attempt"] == 2, how)
        require_in(words, json.dumps(daemon.journal(jobs[how])))
    refused = first_step(daemon, jobs["refuse"], "failed")["error"]
    require(refused == {"code": "sold_out", "message": "no seat is left", "details": {"seats": 0}},
            refused)
    for how, code in ("fail", "torn"), ("nan", "bad_output"):
        wait_for_state(daemon, jobs[how], "compensated")
        require_in(code, json.dumps(daemon.journal(jobs[how])))
    key = first_step(daemon, undone, "compensated")["output"]["key"]
    cancelled = (daemon.place / "application/cancelled").read_text("utf-8").splitlines()
    require(undone in key and f"{key} {key}" in cancelled and len(cancelled) == 3, cancelled)
    require(output_of(daemon, "shop.pay", {"arrives": True}) == "found", "the probe was ignored")
    require(output_of(daemon, "shop.pay", {"arrives": False}) == "paid again", "no second call")


def check_shop(daemon, name):
    types = ["shop.book", "shop.hold", "shop.next", "shop.pay"]
    with reserved_port() as port, shop(daemon, name, port) as server:
        configure(daemon, tables(TOKEN, shop=url_of(port)))
        daemon.start()
        wait_for_types(daemon, *types)
        require(remote_line(daemon)["step_types"] == types, remote_line(daemon))
        require_in(["Add one", "number"], daemon.stepctl("step", "show", "shop.next").stdout)
        status, text = post(daemon, step("it", "shop.next", {"number": "one"}))
        require(status == 422 and "/steps/0/args/number" in text, text)
        for number in (41, 2**63 - 2, -2**63):
            require(output_of(daemon, "shop.next", {"number": number}) == number + 1, number)
        check_outcomes(daemon)

        def call(phase, kind):
            return json.dumps({"phase": phase, "step_type": kind, "args": {}})

        require(ask(port, "{}", Authorization="Bearer wrong") == (401, "unauthorized"), "token")
        require(ask(port, "{}", **{"Content-Type": "text/plain"}) == (400, "bad_request"), "type")
        require(ask(port, "[nonsense") == (200, "bad_request"), "body")
        require(ask(port, call("execute", "shop.gone")) == (200, "step_unavailable"), "step")
        require(ask(port, call("compensate", "shop.pay")) == (200, "phase_not_offered"), "phase")

        os.mkfifo(daemon.place / "application/released")
        held = start(daemon, step("it", "shop.hold"))
        wait_for("the call runs", (daemon.place / "application/holding").exists)
        server.terminate()
        wait_for("the server turns calls away",
                 lambda: ask(port, "{}") == (503, "step_unavailable"))
        wait_for_types(daemon)
        (daemon.place / "application/released").write_bytes(b"")
        require(first_step(daemon, held)["output"] == server.pid, "another process answered")
        require(server.wait(60) == 0, "the server has failed")
    require(daemon.stop() == 0, "stepd has not ended in order")


@case("J10: functions of a Python server are steps with every outcome", plugins=PLUGINS)
def _(daemon):
    check_shop(daemon, "shop.py")


@case("J10: functions of a Node server are steps with every outcome", plugins=PLUGINS)
def _(daemon):
    check_shop(daemon, "shop.js")


MISTAKES = """
const { Client } = require("./index.js");
const { Steps, Suspend, Refused } = require("./steps.js");
const say = (mistake) => { try { mistake(); } catch (error) { console.log(error.message); } };
say(() => new Client({ url: "unix:nowhere" }));
say(() => new Steps({ tokn: "secret" }));
say(() => new Steps({ token: "secret\\n" }));
say(() => new Suspend({ after: 3 }));
say(() => new Steps().step("shop.pay", { execute() {}, retry: { attempts_max: 1 } }));
new Steps().step("shop.pay", () => new Refused("no")).listen(0).then(async ({ url }) => {
  const answer = await fetch(url, { method: "POST", headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ phase: "execute", step_type: "shop.pay", args: {} }) });
  console.log(await answer.text());
  process.exit();
});
"""


@case("the Node package refuses misspelled options and a returned error")
def _(daemon):
    ran = subprocess.run(["node", "-e", MISTAKES], cwd=TREE / "sdk/node/lib", capture_output=True,
                         text=True, timeout=120, check=False)
    require_in([f"has no option {name};" for name in ("url", "tokn", "after", "attempts_max")]
               + ["line break", '"outcome":"failed","code":"bad_output"'], ran.stdout + ran.stderr)


@case("a wrong or missing token is reported by stepd and by the step server", plugins=PLUGINS)
def _(daemon):
    with (reserved_port() as python, shop(daemon, "shop.py", python),
          reserved_port() as node, shop(daemon, "shop.js", node)):
        configure(daemon, tables("another", py_wrong=url_of(python), js_wrong=url_of(node))
                  + tables(py_missing=url_of(python), js_missing=url_of(node)))
        daemon.start()
        wait_for_warnings(daemon, *(
            f"{language}_{fault} gives no description (the token is {fault}: set `token` in"
            for language in ("py", "js") for fault in ("wrong", "missing")))
    log = (daemon.place / "application/log").read_text("utf-8")
    require(log.count("a request was refused") == 2, f"not once for each server: {log}")


LISTENING = """
const { Steps } = require("./steps.js");
const { Server } = require("node:net");
// Only 127.0.0.1 is really bound, whatever the package asks for.
const { listen } = Server.prototype;
Server.prototype.listen = function (...address) {
  console.log(JSON.stringify(address));
  return listen.call(this, 0, "127.0.0.1");
};
(async () => {
  for (const address of [[1, "::1"], [2, { host: "::1" }], [{ port: 3, host: "::1" }],
    [{ port: 4 }], [], [0, { host: "127.1" }], [{ host: "127.1" }], [0, { hots: "" }],
    [0, () => {}], [() => {}]]) {
    await new Steps().listen(...address).catch((error) => console.log(error.message));
  }
  process.exit();
})();
"""


@case("the Node step server takes its address as arguments or options")
def _(daemon):
    ran = subprocess.run(["node", "-e", LISTENING], cwd=TREE / "sdk/node/lib", capture_output=True,
                         text=True, timeout=120, check=False)
    expected = ['[1,"::1"]', '[2,"::1"]', '[3,"::1"]', '[4,"127.0.0.1"]', '[7070,"127.0.0.1"]',
                "pass a token", "pass a token", "no option hots", "no callback", "no callback"]
    require(len(ran.stdout.splitlines()) == len(expected), ran.stdout + ran.stderr)
    for words, line in zip(expected, ran.stdout.splitlines()):
        require_in(words, line)


@case("the Python step server names the way to serve from another thread")
def _(daemon):
    with ThreadPoolExecutor() as threads:
        require_in("use start", str(threads.submit(Steps().serve, 0).exception(timeout=60)))


@case("J11: jobs wait for a step server that is down and use no attempt", plugins=PLUGINS)
def _(daemon):
    def once():
        return step("it", "shop.book", {"how": "well"}, retry={"attempts_max": 1})

    with reserved_port() as port:
        configure(daemon, tables(TOKEN, shop=url_of(port)))
        daemon.start()
        wait_for_warnings(daemon, "step server shop gives no description", "could not connect")
        early = start(daemon, once())
        wait_for_reason(daemon, early, "start its step server")
        with shop(daemon, "shop.py", port):
            wait_for_state(daemon, early, "succeeded")
            require(remote_line(daemon)["warning"] is None, remote_line(daemon))
            undone = start(daemon, once(), step("stay", "absent.step"))
            wait_for_step(daemon, undone, "it", "succeeded")
        # Unless the machine stalls, this is called before stepd withdraws the types.
        late = start(daemon, once())
        daemon.stepctl("job", "cancel", undone)
        wait_for_types(daemon)
        daemon.kill()
        daemon.start()
        wait_for_reason(daemon, undone, "waiting_for_type")
        with shop(daemon, "shop.js", port):
            require(first_step(daemon, late)["output"]["attempt"] == 1, "an attempt was used")
            wait_for_state(daemon, undone, "cancelled")
    require_in(undone, (daemon.place / "application/cancelled").read_text("utf-8"))


def answering(answers):
    """An application that answers each path with what `answers` has for it then."""
    def application(environ, respond):
        call = json.loads(environ["wsgi.input"].read(int(environ["CONTENT_LENGTH"])))
        answer = answers[environ["PATH_INFO"][1:] if call["phase"] == "describe" else "call"]
        respond("200 OK", [])
        return [answer if isinstance(answer, bytes) else json.dumps(answer).encode()]
    return application


def check_changes(daemon, first):
    def version(*names, undone=None):
        steps = Steps(token=False)
        for name in names:
            made = steps.step(name)(lambda: len(names))
            if undone is not None:
                made.compensate(lambda: undone.append(True))
        return steps

    undone = []
    deployed = [version("shop.one", undone=undone)]
    with web_server(lambda *request: deployed[-1].wsgi(*request)) as url:
        configure(daemon, first + tables(shop=url, mail=url))
        daemon.start()
        old = start(daemon, step("it", "shop.one"), step("stay", "absent.step"))
        wait_for_step(daemon, old, "it", "succeeded")

        deployed.append(version("shop.two", "mail.send"))
        wait_for_types(daemon, "shop.two", "mail.send")
        require(output_of(daemon, "mail.send") == 2, "the old version answered")
        require(remote_line(daemon)["warning"] is None, remote_line(daemon))
        daemon.stepctl("job", "cancel", old)
        wait_for_reason(daemon, old, "waiting for step type shop.one")

        deployed.append(version("shop.one"))
        wait_for_reason(daemon, old, "shop.one has no compensate function")
        deployed.append(version("shop.one", undone=undone))
        wait_for_state(daemon, old, "cancelled")
        require(undone == [True], undone)
        # The compensation may have been retried before the new description was fetched.
        wait_for("it is a saga step",
                 lambda: daemon.get("/v1/step-types/shop.one")["kind"] == "saga")

        # Like any plugin without its file, it executes nothing and still compensates.
        last = start(daemon, step("it", "shop.one"), step("stay", "absent.step"))
        wait_for_step(daemon, last, "it", "succeeded")
        (daemon.place / "plugins/remote.so").unlink()
        wait_for_types(daemon)
        daemon.stepctl("job", "cancel", last)
        wait_for_state(daemon, last, "cancelled")
        require(undone == [True, True], undone)


@case("J10: step types come and change and go without a restart", plugins=PLUGINS)
def _(daemon):
    check_changes(daemon, "")


@case("J10: step servers work with the plugin in the daemon's process", plugins=PLUGINS)
def _(daemon):
    check_changes(daemon, 'in_process = ["remote"]\n')


@case("J10 J11: a bad description is reported and harms no other step", plugins=PLUGINS)
def _(daemon):
    answers = {
        "call": {"outcome": "retry", "code": "step_unavailable", "message": "not deployed yet"},
        "shop": {"steps": {"shop.good": {"future": 1, "title": None}, "shop.by_hand": {}}},
        "demo": {"steps": {"demo.noop": {}}},
        "thief": {"steps": {"shop.good": {}}},
        "page": b"<html>",
        "silent": b"",
        "list": {"steps": []},
        "name": {"steps": {"name.Bad Name": {}}},
        "field": {"steps": {"field.a": {"timeout_ms": "1s"}, "field.b": 7, "field.fine": {}}},
        "policy": {"steps": {"policy.a": {"retry": {"jitter": 2}}}},
        "keyword": {"steps": {"keyword.a": {"args_schema": {"if": {}}}}},
        "schema": {"steps": {"schema.a": {"output_schema": 5}}},
    }
    with web_server(answering(answers)) as url, socket.create_server(("127.0.0.1", 0)) as deaf:
        configure(daemon, tables(deaf=url_of(deaf.getsockname()[1]),
                                 **{name: url + name for name in answers if name != "call"})
                  + f'[plugin.remote.steps."shop.by_hand"]\nurl = "{url}"\ntitle = "By hand"\n')
        daemon.start()

        wait_for_types(daemon, "shop.good", "shop.by_hand", "field.fine")
        warnings = [
            "step server demo describes the step type demo.noop, which the plugin demo",
            "step server shop describes the step type shop.by_hand, which the plugin remote",
            'step server thief describes the step type "shop.good", but may only serve',
            "step server page gives no description", "step server deaf gives no description",
            "step server silent answers describe without", "step server list answers describe",
            '"name.Bad Name"', "timeout_ms is not an integer", "correct this type and 1 more",
            "jitter is not a number from 0 to 1", "keyword.a's args_schema uses the keyword",
            "schema.a's output_schema is not a JSON object"]
        wait_for_warnings(daemon, *warnings)
        for command in ["status"], ["plugin", "list"], ["plugin", "show", "remote"], ["doctor"]:
            said = daemon.stepctl(*command, check=False)
            require_in(warnings[0], " ".join((said.stdout + said.stderr).split()))
        require_in(warnings[0], daemon.log.read_text("utf-8"))
        require(daemon.get("/v1/step-types/shop.by_hand")["title"] == "By hand", "it was replaced")
        output_of(daemon, "demo.noop")

        job = start(daemon, step("it", "shop.good", retry={"attempts_max": 1, "initial": "1ms"}))
        wait_for_reason(daemon, job, "not deployed yet")
        require(shown(daemon, job)["steps"][0]["attempts"] == 0, shown(daemon, job))
        # For a step that is configured by hand, the code means nothing special.
        by_hand = start(daemon, step("it", "shop.by_hand", retry={"attempts_max": 1}))
        wait_for_state(daemon, by_hand, "failed")
        answers["call"] = {"outcome": "succeeded", "output": "served"}
        require(first_step(daemon, job)["output"] == "served", "another answer")
        require(daemon.stop() == 0, "a silent server keeps stepd from ending")

    configure(daemon, tables(**{'"my.shop"': url}))
    daemon.start()
    require_in(["/servers/my.shop", "first word"], remote_line(daemon)["refused"])


class Size(enum.Enum):
    SMALL = "s"
    LARGE = "l"


class Address(TypedDict):
    city: str
    floor: NotRequired[int]


@dataclasses.dataclass
class Line:
    size: Size
    price: decimal.Decimal
    count: Annotated[int, {"minimum": 1}] = 1


def through_asgi(steps, question):
    body, sent = json.dumps(question).encode(), []
    pieces = [{"body": body[:9], "more_body": True}, {"body": body[9:]}]

    async def receive():
        return pieces.pop(0)

    async def send(message):
        sent.append(message)

    require(inspect.iscoroutinefunction(steps.asgi.__call__), "uvicorn would take it for ASGI 2")
    headers = [(b"content-type", b"application/json"), (b"content-length", b"%d" % len(body))]
    asyncio.run(steps.asgi({"type": "http", "method": "POST", "headers": headers}, receive, send))
    return json.loads(sent[1]["body"])


def require_error(words, action):
    try:
        action()
    except (TypeError, ValueError) as error:
        return require_in(words, str(error))
    raise AssertionError(f"no error says: {words}")


@case("annotations of a Python step give its schemas and convert its values", plugins=PLUGINS)
def _(daemon):
    steps, undone = Steps(token=False), []

    @steps.step("shop.ship")
    def ship(call: Call, lines: list[Line], to: Address | None, day: datetime.date,
             speed: Literal["slow", "fast"] = "slow") -> Line:
        """Ships an order."""
        require(day.year == 2030 and to == {"city": "Oslo"} and call.tenant == "default", "input")
        return Line(lines[0].size, sum(line.price * line.count for line in lines))

    @ship.compensate
    async def recall(speed, day):
        undone.append((speed, day))

    good = {"lines": [{"size": "l", "price": "0.10", "count": 3}], "to": {"city": "Oslo"},
            "day": "2030-01-02"}
    with steps.start(0) as server:
        configure(daemon, tables(shop=server.url))
        daemon.start()
        wait_for_types(daemon, "shop.ship")
        require_in("Ships an order.", daemon.stepctl("step", "show", "shop.ship").stdout)
        shipped = output_of(daemon, "shop.ship", good)
        require(shipped == {"size": "l", "price": "0.30", "count": 1}, shipped)
        for name, value in [("lines", [{"size": "m", "price": "1"}]), ("to", {"floor": 1}),
                            ("lines", [{"size": "s", "price": "1", "count": 0}]), ("extra", 1),
                            ("lines", [{"size": "s", "price": 1.5}]), ("speed", "now")]:
            status, text = post(daemon, step("it", "shop.ship", good | {name: value}))
            require(status == 422 and f"/steps/0/args/{name}" in text, text)
        _, text = daemon.ask("POST", "/v1/jobs:plan", json.dumps({"name": "order", "steps": [
            step("it", "shop.ship", good),
            step("next", "shop.ship", good | {"day": {"$ref": "/steps/it/output/weight"}})]}))
        text = json.dumps(json.loads(text).get("errors"))
        require("weight" in text, f"the output's schema is not used: {text}")
        job = start(daemon, step("it", "shop.ship", good | {"day": "soon"}))
        error = first_step(daemon, job, "failed")["error"]
        require(error["code"] == "bad_arguments" and "day" in error["message"], error)

    question = {"phase": "execute", "step_type": "shop.ship", "tenant": "default", "args": good}
    require(through_asgi(steps, question)["output"] == shipped, "ASGI answers otherwise")
    # A compensation needs only its own arguments, and has the step's defaults.
    through_asgi(steps, question | {"phase": "compensate", "args": {"day": "2030-01-02", "old": 1}})
    require(undone == [("slow", datetime.date(2030, 1, 2))], undone)

    def unfit(file: memoryview):
        pass

    require_error("parameter file", lambda: steps.step("shop.unfit")(unfit))
    require_error("defined twice", lambda: steps.step("shop.ship")(lambda: None))
    require_error("not a step type", lambda: steps.step("ship"))
    require_error("no field attempts", lambda: steps.step("shop.a", retry={"attempts": 3}))
    require_error("no parameter colour", lambda: ship.probe(lambda colour: None))
    require_error("token is empty", lambda: Steps(token=""))
    require_error("line break", lambda: Steps(token="secret\n"))


MOUNTING = """
const http = require("node:http");
const { Steps } = require("./steps.js");
try { http.createServer(new Steps().handler); } catch (error) { console.log(error.message); }
try { new Steps({ token: true }); } catch (error) { console.log(error.message); }
const server = http.createServer(new Steps({ token: false }).step("shop.pay", () => 7).handler);
server.listen(0, "127.0.0.1", async () => {
  const answer = await fetch(`http://127.0.0.1:${server.address().port}/`, {
    method: "POST", headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ phase: "execute", step_type: "shop.pay", args: {} }) });
  console.log(await answer.text());
  process.exit();
});
"""


@case("J10: a step server is mounted only with a token or the word that there is none", ())
def _(daemon):
    for steps in (Steps(), Steps(token=None)):
        require_error("pass a token", lambda: steps.wsgi)
        require_error("pass a token", lambda: steps.asgi)
        require_error("pass a token", lambda: steps.start(0, "127.1"))  # not known as loopback
    for slip in (True, 0):
        require_error("not a string", lambda: Steps(token=slip))
    Steps(token=False).start(0, "127.1").abort()

    ran = subprocess.run(["node", "-e", MOUNTING], cwd=TREE / "sdk/node/lib", capture_output=True,
                         text=True, timeout=120, check=False)
    require_in(["pass a token", "not a string", '"output":7'], ran.stdout + ran.stderr)


@case("the guide to step servers runs as written", plugins=("remote",))
def _(daemon):
    guide = (TREE / "docs/guides/step-servers.md").read_text("utf-8")
    application = daemon.place / "application"
    with reserved_port() as port:
        found = re.findall(r"(?ms)^```(\w+)\n(.*?)^```", guide.replace("7070", str(port)))
        require([language for language, _ in found] == ["toml", "python", "js", "sh"], found)
        blocks = dict(found)
        configure(daemon, blocks["toml"])
        daemon.start()
        for name, language in ("shop.py", "python"), ("shop.mjs", "js"):
            wait_for_types(daemon)
            with running(daemon, name, blocks[language], port):
                wait_for_types(daemon, "shop.reserve", "shop.charge")
                ran = subprocess.run(
                    [shutil.which("sh"), "-ec", blocks["sh"]], capture_output=True, text=True,
                    env=os.environ | {"STEPD_SERVER": daemon.server, "PATH": f"{daemon.build}/bin"},
                    check=False, timeout=120)
                require_in(["compensated", "over_limit"], ran.stdout + ran.stderr)
    with contextlib.closing(sqlite3.connect(application / "shop.db")) as database:
        rows = database.execute("SELECT item, count FROM reservation").fetchall()
    require(rows == [("lamp", 0)], rows)
    files = [file.read_text("utf-8") for file in application.glob("*.reservation")]
    require(files == ["0 lamp"], files)


if __name__ == "__main__":
    sys.exit(main())
