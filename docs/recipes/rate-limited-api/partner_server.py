"""An API that prints the time of each request, and answers 503 while the file `down` exists.

usage: python3 partner_server.py PORT
"""

import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path


class Partner(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(503 if Path("down").exists() else 204)
        self.end_headers()

    def log_request(self, code: object = "-", size: object = "-") -> None:
        print(f"{time.monotonic():.3f} {self.path} {code}", flush=True)


with HTTPServer(("127.0.0.1", int(sys.argv[1])), Partner) as partner:
    print(f"listening on port {partner.server_port}", flush=True)
    partner.serve_forever()
