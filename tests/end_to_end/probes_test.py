#!/usr/bin/env python3
"""Probes at the connection limit, and readers that pause."""

import contextlib
import hashlib
import http.client
import json
import re
import select
import socket
import ssl
import subprocess
import sys

from case import case, listen_on_port, main, require, require_in, step, submit, wait_for
from stores import on_postgres
from tls_test import TLS, make_pair


@case("X46 X48: probes and metrics are answered at the connection limit", ("wait",),
      config="connections_max = 5\n" + TLS)
def _(daemon):
    make_pair(daemon, "shown")
    daemon.command += ["--listen", "tls:127.0.0.1:0"]
    listen_on_port(daemon)
    logged = wait_for("the ports are logged",
                      lambda: re.search(" listening .*\n", daemon.log.read_text("utf-8")))
    ports = {kind: int(port) for kind, port in re.findall(r"(tcp|tls):[\d.]+:(\d+)", logged[0])}
    trust = ssl.create_default_context(cafile=daemon.place / "shown.crt")
    observer = daemon.stepctl("token", "add", "prometheus", "--role", "observe").stdout.strip()
    client = daemon.stepctl("token", "add", "ann", "--role", "submit").stdout.strip()

    def get(kind, path, token=None, **fields):
        connection = (http.client.HTTPSConnection("127.0.0.1", ports[kind], context=trust)
                      if kind == "tls" else http.client.HTTPConnection("127.0.0.1", ports[kind]))
        connection.request("GET", path, headers=fields | (
            {"Authorization": f"Bearer {token}"} if token else {}))
        return connection.getresponse()

    # Five streams reach the limit. Four waiting requests then fill the ports' reserve.
    streams = [get("tcp", "/v1/jobs:watch", client) for _ in range(5)]
    require(all(stream.status == 200 for stream in streams), "a stream is refused")
    job = json.dumps({"key": "held", "steps": [step("it", "wait.event", {"key": "never"})]})
    waiting = [http.client.HTTPConnection("127.0.0.1", ports["tcp"]) for _ in range(4)]
    for connection in waiting:
        connection.request("POST", "/v1/jobs?wait=10m", job, {"Authorization": f"Bearer {client}"})
    with contextlib.ExitStack() as crowd:
        for kind in ("tcp", "tls"):
            for number in range(100):
                held = crowd.enter_context(socket.create_connection(("127.0.0.1", ports[kind])))
                held.sendall(b"" if number % 2 else b"GET /" if kind == "tcp" else b"\x16\x03")

            answers = [get(kind, "/v1/health/live"), get(kind, "/v1/health"),
                       get(kind, "/v1/health/ready", "a-wrong-token", Host="10.0.0.7"),
                       get(kind, "/metrics", observer), get(kind, "/metrics")]

            statuses = [answer.status for answer in answers]
            require(statuses == [200, 200, 200, 200, 401], f"{kind}: {statuses}")
            require_in("stepd_http_connections_limit 5\n", answers[3].read().decode())
            require_in("too_many_connections", get(kind, "/v1/jobs", client).read().decode())
    daemon.server = f"tls:127.0.0.1:{ports['tls']}"
    for check in ("live", "ready"):
        daemon.stepctl("--ca-file", daemon.place / "shown.crt", "health", check)


@case("X47: an export and a backup and a stream outlast a pause of their readers")
def _(daemon):
    port = listen_on_port(daemon)
    token = daemon.stepctl("token", "add", "ann", "--role", "read").stdout.strip()
    with socket.socket(socket.AF_UNIX) as stream:
        stream.connect(str(daemon.socket))
        stream.sendall(b"GET /v1/jobs:watch HTTP/1.1\r\n\r\n")
        events = stream.makefile("rb")
        next(line for line in events if line.startswith(b": from now on"))
        large = {"steps": [step(f"s{number}", "demo.greet", {"name": "A" * 50_000})
                           for number in range(8)]}
        jobs = [submit(daemon, large, "--wait") for _ in range(2)]
        commands = [["job", "export"]] + ([] if on_postgres() else [["backup", "-"]])
        pipes = [subprocess.Popen([daemon.build / "bin/stepctl", "--server", daemon.server, *words],
                                  stdout=subprocess.PIPE) for words in commands]
        over_tcp = http.client.HTTPConnection("127.0.0.1", port)
        over_tcp.request("GET", "/v1/jobs:export", headers={"Authorization": f"Bearer {token}"})
        for begun in (over_tcp.sock, *(pipe.stdout for pipe in pipes)):
            require(select.select([begun], [], [], 60)[0], "a download does not begin")

        require(not daemon.ended(within=12), "the daemon ended during the pause")

        export, *backups = (pipe.communicate()[0] for pipe in pipes)
        require(all(pipe.returncode == 0 for pipe in pipes), "a download is cut off")
        require(json.loads(export.splitlines()[-1])["end"]["jobs"] == 2, export[-200:])
        require(over_tcp.getresponse().read() == export, "the export over TCP differs")
        for backup in backups:
            require(hashlib.sha256(backup[:-64]).hexdigest().encode() == backup[-64:], "damaged")
        last = submit(daemon, ("demo.noop", {}))
        require(any(last.encode() in line for line in events), f"the stream ends before {jobs}")


if __name__ == "__main__":
    sys.exit(main())
