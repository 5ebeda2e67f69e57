"""An HTTP server of a case's own, which keeps what it is sent."""

import collections
import contextlib
import http.server
import json
import threading
import time

Request = collections.namedtuple("Request", "time client_port path fields body method")


class Recorder:
    """Answers each request with `status`, and with the header fields that it came with.

    The entries of `script` are used first, one for each request: (status, fields, body), the bytes
    of a whole response, or None to close the connection without an answer.
    `tls` is an ssl.SSLContext.
    """

    def __init__(self, keep_alive=False, tls=None):
        self.status = 200
        self.script = []
        self.requests = []
        self.taken = []  # (path, fields, body) of those that were answered with 200
        recorder = self

        class Keeps(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1" if keep_alive else "HTTP/1.0"

            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"] or 0)).decode()
                recorder.requests.append(Request(time.monotonic(), self.client_address[1],
                                                 self.path, self.headers, body, self.command))
                echo = recorder.status, {}, json.dumps(dict(self.headers)).encode()
                answer = recorder.script.pop(0) if recorder.script else echo
                if answer is None or isinstance(answer, bytes):
                    self.wfile.write(answer or b"")
                    self.close_connection = True
                    return
                status, fields, text = answer
                if status == 200:
                    recorder.taken.append((self.path, self.headers, body))
                self.send_response(status)
                for name, value in ({"Content-Type": "application/json"} | fields).items():
                    self.send_header(name, value)
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                with contextlib.suppress(OSError):
                    self.wfile.write(b"" if self.command == "HEAD" else text)

            do_GET = do_HEAD = do_PUT = do_DELETE = do_POST

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Keeps)
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()


def collector_of(daemon, more=""):
    """One that the daemon's configuration sends its traces to."""
    collector = Recorder()
    with (daemon.place / "stepd.toml").open("a", encoding="utf-8") as config:
        config.write(f'\n[traces]\nendpoint = "{collector.url}"\n{more}')
    return collector
