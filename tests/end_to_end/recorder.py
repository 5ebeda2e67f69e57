"""An HTTP server of a case's own, which keeps what it is sent."""

import http.server
import json
import threading


class Recorder:
    """Answers each POST with `status`, and with the header fields that it came with."""

    def __init__(self):
        self.status = 200
        self.taken = []  # (path, fields, body) of those that were answered with 200
        recorder = self

        class Keeps(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"])).decode()
                status, echo = recorder.status, json.dumps(dict(self.headers)).encode()
                if status == 200:
                    recorder.taken.append((self.path, self.headers, body))
                self.send_response(status)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(echo)))
                self.end_headers()
                self.wfile.write(echo)

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Keeps)
        self.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()


def collector_of(daemon, more=""):
    """One that the daemon's configuration sends its traces to."""
    collector = Recorder()
    with (daemon.place / "stepd.toml").open("a", encoding="utf-8") as config:
        config.write(f'\n[traces]\nendpoint = "{collector.url}"\n{more}')
    return collector
