"""A service that has reviews, and prints their scores.

usage: python3 review_server.py PORT
"""

import sys
from http.server import BaseHTTPRequestHandler, HTTPServer


class Reviews(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"a great lamp at a good price despite slow delivery")

    def do_POST(self) -> None:
        score = self.rfile.read(int(self.headers["Content-Length"])).decode()
        print(f"{self.path} is {score}", flush=True)
        self.send_response(204)
        self.end_headers()


with HTTPServer(("127.0.0.1", int(sys.argv[1])), Reviews) as server:
    print(f"listening on port {server.server_port}", flush=True)
    server.serve_forever()
