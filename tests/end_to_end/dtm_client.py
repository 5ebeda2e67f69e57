"""The requests of a DTM client, and the services that take part in its transactions."""

import http.server
import json
import threading
import urllib.parse

from case import wait_for

BASE = "/api/dtmsvr"


class Participant:
    """Services that take part in transactions. `answers` has lists of (status, body), by path; what
    is not there, or used up, is answered with success."""

    def __init__(self, answers=None):
        self.calls = []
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
                body = self.rfile.read(length).decode()
                asked = dict(urllib.parse.parse_qsl(url.query))
                with participant.lock:
                    participant.calls.append((url.path, asked, self.command, body))
                    participant.connections.add(self.client_address)
                    left = participant.answers.get(url.path, [])
                    status, text = left.pop(0) if left else (200, '{"dtm_result":"SUCCESS"}')
                self.send_response(status)
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text.encode())

            do_GET = do_POST = serve

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Service)
        self.server.handle_error = lambda *_: None  # a daemon that is killed resets its lines
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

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
