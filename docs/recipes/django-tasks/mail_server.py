"""A mail service that prints each mail.

usage: python3 mail_server.py PORT
"""

import sys
from http.server import BaseHTTPRequestHandler, HTTPServer


class Mails(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        print(self.rfile.read(int(self.headers["Content-Length"])).decode(), flush=True)
        self.send_response(204)
        self.end_headers()


with HTTPServer(("127.0.0.1", int(sys.argv[1])), Mails) as server:
    print(f"listening on port {server.server_port}", flush=True)
    server.serve_forever()
