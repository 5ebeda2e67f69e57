"""A ledger without locks or transactions: GET reads an account, and PUT replaces it.

usage: python3 ledger_server.py PORT
"""

import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

accounts: dict[str, bytes] = {}


class Ledger(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(accounts.get(self.path, b'{"balance": 0}'))

    def do_PUT(self) -> None:
        accounts[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()


with HTTPServer(("127.0.0.1", int(sys.argv[1])), Ledger) as ledger:
    print(f"listening on port {ledger.server_port}", flush=True)
    ledger.serve_forever()
