"""The chat's web server. A real application would first check that the user owns the conversation.

usage: python3 web.py PORT
"""

import contextlib
import json
import re
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import stepd

client = stepd.Client()


class Chat(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        sent = json.loads(self.rfile.read(length)) if length <= 4000 else {}
        if not re.fullmatch(r"say|approve-[\w-]+", sent.get("key", "")):
            return self.send_error(400)
        # The page chooses the id, so only the first click on an answer counts.
        with contextlib.suppress(stepd.KeyTaken):
            client.send("support.chat", self.path[1:], sent["key"], sent["data"], id=sent["id"])
        self.begin("text/plain")

    def do_GET(self) -> None:
        if self.path == "/":
            self.begin("text/html; charset=utf-8")
            self.wfile.write(Path(__file__).with_name("chat.html").read_bytes())
            return
        self.begin("text/event-stream")
        self.wfile.write(b"retry: 500\n\n")  # The browser reconnects whenever this response ends.
        with contextlib.suppress(stepd.Error, ConnectionError):
            self.follow(client.instance("support.chat", self.path[1:])["job"])

    def follow(self, job: str) -> None:
        last_job, _, cursor = self.headers.get("Last-Event-ID", "").partition(" ")
        for update in client.follow(job, chunks=True, timeout=60,
                                    after=cursor if last_job == job else None):
            if update.kind in ("values", "chunk"):
                data = json.dumps({**update.data, "job": job})
                self.wfile.write(
                    f"event: {update.kind}\nid: {job} {update.cursor}\ndata: {data}\n\n".encode())

    def begin(self, content_type: str) -> None:
        self.send_response(200)
        self.send_header("Content-Type", content_type)
        self.end_headers()


with ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Chat) as server:
    print(f"listening on port {server.server_port}", flush=True)
    server.serve_forever()
