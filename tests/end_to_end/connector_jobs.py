"""Jobs and services for the tests of the connectors' requests."""

import contextlib
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from case import require
from connector import start_with
from daemon import Daemon
from held_calls import Service

PATIENT = '[plugin.http]\ntimeout = "1h"\n'
ONCE = {"attempts_max": 1}
Json = dict[str, Any]
BROKERS = {"rabbitmq": ("amqp", "key"), "redis": ("redis", "stream"), "nats": ("nats", "subject"),
           "mqtt": ("mqtt", "topic")}
DATABASES = {"postgres": "postgresql", "mariadb": "mysql", "mongodb": "mongodb"}
UNDONE = {"compensate": {"step": "demo.noop"}}


def rest_api(service: Service) -> str:
    """Returns a URL at which POST /NAME is the service's call NAME, and DELETE its undo."""
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            service.serve(("undo " if self.command == "DELETE" else "") + self.path[1:])
            with contextlib.suppress(OSError):
                self.send_response(200)
                self.end_headers()

        do_DELETE = do_POST

        def log_message(self, *_: Any) -> None:
            pass

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def booking(url: str, **undo: Any) -> Json:
    return {"id": "it", "step": "http.request", "args": {"method": "POST", "url": url},
            "compensate": {"step": "http.request", "args": {"method": "DELETE", "url": url},
                           **undo}}


def run(daemon: Daemon, *steps: Json, **more: Any) -> str:
    status, text = daemon.ask("POST", "/v1/jobs", json.dumps({"steps": steps, **more}))
    require(status == 201, text)
    return str(json.loads(text)["id"])


def doubts(daemon: Daemon, job: str) -> list[Json]:
    lines = daemon.get(f"/v1/jobs/{job}/logs")["lines"]
    return [line for line in lines if "in doubt: a request" in line["text"]]


def connectors_at(daemon: Daemon, port: int) -> dict[str, Json]:
    """Starts the daemon with all its services at this port, and returns arguments by step type."""
    url, at = f"http://127.0.0.1:{port}/a", f"://127.0.0.1:{port}"
    config = f"""
        [plugin]
        grpc.servers.it.address = "http{at}"
        long_request.database = "{daemon.place}/requests.sqlite"
        mail.servers.it = {{host = "127.0.0.1", port = {port}, from = "a@example.org"}}
        remote.steps."by.grpc".url = "grpc{at}"
        remote.steps."by.http".url = "{url}"
        sms.gateways.it = {{url = "{url}", query = {{to = "{{{{to}}}}", text = "{{{{text}}}}"}}}}
        """
    sql = {"statements": [{"sql": "DELETE FROM a"}]}
    envelope = dict.fromkeys("message_id correlation_id created_at sender payload".split(), "a")
    decision = dict.fromkeys("correlation_id request_id reference".split(), "a")
    calls: dict[str, Json] = {
        "by.grpc": {},
        "by.http": {},
        "grpc.call": {"server": "it", "method": "a.B/C", "message": {}},
        "long_request.submit": {"url": url, "envelope": envelope},
        "long_request.notify": {"url": url,
                                "decision": {**decision, "verdict": "denied", "units": 0}},
        "mail.send": {"to": ["b@example.org"], "subject": "a", "text": "a"},
        "sms.send": {"to": "+491701234567", "text": "a"},
        "postgres.sql": {"database": "postgres", **sql},
        "mariadb.sql": {"database": "mariadb", **sql},
        "mongodb.run": {"database": "mongodb", "commands": [{"insert": "a", "documents": [{}]}]}}
    for name, (scheme, target) in BROKERS.items():
        config += f'[broker.{name}]\ndriver = "{name}"\nurl = "{scheme}{at}"\n'
        calls[f"{name}.publish"] = {"broker": name, target: "a", "body": 1}
    for name, scheme in DATABASES.items():
        config += f'[database.{name}]\ndriver = "{name}"\nurl = "{scheme}{at}/a"\n'
        config += "sql_steps = true\n"
    start_with(daemon, config)
    return calls
