"""The requests of a DTM client, and the services that take part in its transactions."""

import contextlib
import http.server
import json
import threading
import time
import traceback
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from case import OutOfTime, require, require_in_time, wait_for

BASE = "/api/dtmsvr"
HOUR = 3600


class Participant:
    """Services that take part in transactions. `answers` has lists of (status, body) or (status,
    body, location), by path; what is not there, or used up, is answered with success."""

    def __init__(self, answers=None, port=0):
        self.calls = []
        self.headers = []
        self.connections = set()
        self.answers = answers or {}
        self.lock = threading.Lock()
        participant = self

        class Service(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def serve(self):
                url = urllib.parse.urlsplit(self.path)
                length = int(self.headers.get("Content-Length", 0))
                asked = dict(urllib.parse.parse_qsl(url.query))
                status, text, *location = participant.answer(
                    self, url.path, asked, self.rfile.read(length))
                self.send_response(status)
                if location:
                    self.send_header("Location", location[0])
                self.send_header("Content-Length", str(len(text.encode())))
                self.end_headers()
                self.wfile.write(text.encode())

            do_GET = do_POST = serve

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Service)
        self.server.handle_error = lambda *_: None  # a daemon that is killed resets its lines
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def answer(self, request, path, asked, body):
        with self.lock:
            self.calls.append((path, asked, request.command, body.decode()))
            self.headers.append(request.headers)
            self.connections.add(request.client_address)
            left = self.answers.get(path, [])
            return left.pop(0) if left else (200, '{"dtm_result":"SUCCESS"}')

    def at(self, path):
        return f"http://127.0.0.1:{self.server.server_port}{path}"

    def heard(self):
        with self.lock:
            return [(path, asked["op"]) for path, asked, _, _ in self.calls]


def ask(daemon, method, name, body=None):
    status, text = daemon.ask(method, f"{BASE}/{name}", None if body is None else json.dumps(body))
    return status, json.loads(text)


def saga(participant, gid, *paths, **more):
    return {"gid": gid, "trans_type": "saga",
            "steps": [{"action": participant.at(path),
                       "compensate": participant.at(path + "/undo")} for path in paths],
            "payloads": [f'{{"amount": {number}}}' for number in range(len(paths))], **more}


def status_of(daemon, gid):
    return ask(daemon, "GET", f"query?gid={gid}")[1]["transaction"]["status"]


def wait_for_status(daemon, gid, status):
    wait_for(f"{gid} is {status}", lambda: status_of(daemon, gid) == status)


def branch(bank, gid, number):
    return {"gid": gid, "trans_type": "tcc", "branch_id": number, "data": '{"seat": 1}',
            "confirm": bank.at("/confirm"), "cancel": bank.at("/cancel")}


class Answer(NamedTuple):
    """Of the server; `kind` is success, failure, ongoing or error."""
    kind: str
    message: str
    body: dict


class Call(NamedTuple):
    """Of a participant; the names of `headers` are in lower case."""
    name: str
    gid: str
    trans_type: str
    branch_id: str
    op: str
    payload: bytes
    headers: dict


class HttpWire:
    """DTM's protocol over HTTP, for clients and participants. GrpcWire has the same interface."""

    name = "http"
    config = ""
    KINDS = {200: "success", 409: "failure", 425: "ongoing", 500: "error"}

    def connect(self, daemon):
        self.daemon = daemon

    def call(self, method, **fields):
        if method == "deleteTopic":
            topic = urllib.parse.quote(fields["topic"])
            status, body = ask(self.daemon, "DELETE", f"topic/{topic}")
        elif method in ("newGid", "subscribe", "unsubscribe"):
            status, body = ask(self.daemon, "GET", f"{method}?{urllib.parse.urlencode(fields)}")
        else:
            status, body = ask(self.daemon, "POST", method, fields)
        kind = self.KINDS[status]
        if kind in ("failure", "ongoing"):
            require(body["dtm_result"] == kind.upper(), body)
        return Answer(kind, body.get("message", ""), body)

    @contextlib.contextmanager
    def serve(self, participant):
        statuses = {kind: status for status, kind in self.KINDS.items()}

        def answer(request, path, asked, body):
            headers = {name.lower(): value for name, value in request.headers.items()}
            kind = participant.answer(Call(path[1:], asked["gid"], asked["trans_type"],
                                           asked["branch_id"], asked["op"], body, headers))
            return statuses[kind], "{}"

        services = Participant()
        services.answer = answer
        try:
            yield lambda name: services.at(f"/{name}")
        finally:
            services.server.shutdown()


class Scene:
    """One check's client and participants. `answers` has, by participant, a list of kinds that is
    followed by successes, or one kind for all calls, or a function that returns the kind."""

    def __init__(self, daemon, wire, name):
        self.daemon, self.wire, self.name = daemon, wire, name
        self.answers = {}
        self.calls = []
        self.times = []
        self.url = None
        self.lock = threading.Lock()

    def answer(self, call):
        with self.lock:
            self.calls.append(call)
            self.times.append(time.monotonic())
            planned = self.answers.get(call.name, [])
            if isinstance(planned, list):
                return planned.pop(0) if planned else "success"
        return planned() if callable(planned) else planned

    def transaction(self, trans_type, gid, *names, **more):
        """The participants `names` are its steps; a saga's compensations end with Undo."""
        steps = [{"action": name if name.startswith("topic://") else self.url(name),
                  **({"compensate": self.url(name + "Undo")} if trans_type == "saga" else {})}
                 for name in names]
        return {"gid": f"{self.name}-{gid}", "trans_type": trans_type, "steps": steps,
                "request_timeout": 60,  # A busy machine can exceed the default of 3 s.
                "payloads": [f'{{"step": {number}}}' for number in range(len(names))], **more}

    def expect(self, kind, method, fields, **more):
        answer = self.wire.call(method, **(fields | more))
        require(answer.kind == kind, f"{method} of {str(fields | more)[:300]} gives {answer}")
        return answer

    def register(self, transaction, branch_id, kind="success", **more):
        urls = {"tcc": {"confirm": self.url("Confirm"), "cancel": self.url("Cancel")},
                "xa": {"url": self.url("Xa")}}.get(transaction["trans_type"], {})
        names = {name: transaction[name] for name in ("gid", "trans_type")}
        self.expect(kind, "registerBranch", names | urls, branch_id=branch_id, **more)

    def operate(self, method, transaction):
        return ask(self.daemon, "POST", method, {"gid": transaction["gid"]})[0]

    def query(self, transaction):
        return ask(self.daemon, "GET", "query?gid=" + urllib.parse.quote(transaction["gid"]))[1]

    def facts(self, transaction):
        return self.query(transaction)["transaction"]

    def rows(self, transaction):
        return [(row["branch_id"], row["op"], row["status"])
                for row in self.query(transaction)["branches"]]

    def reaches(self, transaction, status):
        wait_for(f"{transaction['gid']} is {status}",
                 lambda: self.facts(transaction)["status"] == status, interval=0.1)

    def job(self, transaction):
        return self.daemon.get(f"/v1/jobs?key=dtm/{transaction['gid']}")["jobs"][0]["id"]

    def calls_of(self, transaction):
        with self.lock:
            return [call for call in self.calls if call.gid == transaction["gid"]]

    def times_of(self, transaction):
        with self.lock:
            return [at for at, call in zip(self.times, self.calls)
                    if call.gid == transaction["gid"]]

    def heard(self, transaction):
        return [f"{call.branch_id} {call.op}" for call in self.calls_of(transaction)]

    def called(self, transaction, count):
        wait_for(f"{count} calls for {transaction['gid']}",
                 lambda: len(self.calls_of(transaction)) >= count)


def same(found, expected):
    require(found == expected, f"expected {str(expected)[:1000]}, found {str(found)[:1000]}")


def run_checks(daemon, wire, checks):
    """Starts the daemon and runs the checks, functions of a Scene, side by side."""
    config = daemon.place / "stepd.toml"
    if wire.config and wire.config not in config.read_text(encoding="utf-8"):
        with config.open("a", encoding="utf-8") as file:
            file.write(f"\n[dtm]\n{wire.config}\n")
    daemon.start()
    require(daemon.get("/v1/step-types")["step_types"], "the plugin is not loaded")
    wire.connect(daemon)
    run_side_by_side(daemon, wire, checks)


def run_side_by_side(daemon, wire, checks):
    def run(check):
        scene = Scene(daemon, wire, check.__name__)
        try:
            with wire.serve(scene) as scene.url:
                check(scene)
        except Exception as error:
            return error, f"{check.__name__}: {traceback.format_exc(limit=3, chain=False)}"
        return None

    with ThreadPoolExecutor(len(checks)) as pool:
        failures = [failure for failure in pool.map(run, checks) if failure]
    report = "\n".join(text for _, text in failures)
    require(all(isinstance(error, OutOfTime) for error, _ in failures), report)
    require_in_time(not failures, report)
