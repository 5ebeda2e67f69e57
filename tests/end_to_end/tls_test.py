#!/usr/bin/env python3
"""The daemon behind TLS, with certificates that change while it runs."""

import contextlib
import http.client
import json
import re
import shutil
import socket
import ssl
import subprocess
import sys

from case import case, deeds, listen_on_port, main, require, require_in, run_stepd, step, wait_for
from stores import on_postgres

TLS = '[tls]\ncertificate = "shown.crt"\nkey = "shown.key"\n'


def make_pair(daemon, name, valid_for="IP:127.0.0.1", days=30):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                    "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}", "-days", str(days),
                    "-addext", f"subjectAltName={valid_for}", "-keyout", f"{name}.key", "-out",
                    f"{name}.crt"], cwd=daemon.place, check=True, capture_output=True)


def show(daemon, *files):
    for file in files:
        shutil.copy(daemon.place / file, daemon.place / f"shown{file[-4:]}")


def started(daemon):
    """Its port, and stepctl at that port as a function of whom it trusts."""
    make_pair(daemon, "first")
    show(daemon, "first.crt", "first.key")
    port = listen_on_port(daemon, "tls")
    token = daemon.place / "token"
    token.write_text(daemon.stepctl("token", "add", "ann", "--role", "administer").stdout)

    def stepctl(trusted, *words, given=None):
        return subprocess.run(
            [daemon.build / "bin/stepctl", "--server", f"https://127.0.0.1:{port}", "--token-file",
             token, *(["--ca-file", daemon.place / f"{trusted}.crt"] if trusted else []), *words],
            input=given, capture_output=True, text=True, check=False, timeout=60)
    return port, stepctl


@case("X2: over TLS large jobs and streams and backups go and strangers do not", config=TLS)
def _(daemon):
    port, stepctl = started(daemon)
    job = {"args": {"ballast": "A" * 900_000},
           "steps": [step("it", "demo.suspend", {"milliseconds": 300})]}

    waited = stepctl("first", "job", "submit", "-", "--wait", given=json.dumps(job))
    require(waited.returncode == 0, waited.stderr)
    if not on_postgres():
        backup = stepctl("first", "backup", daemon.place / "backup")
        require(backup.returncode == 0, backup.stderr)
    require_in("--ca-file", stepctl(None, "status").stderr)

    trust = ssl.create_default_context(cafile=daemon.place / "first.crt")
    connection = http.client.HTTPSConnection("127.0.0.1", port, context=trust, timeout=30)
    token = {"Authorization": "Bearer " + (daemon.place / "token").read_text().strip()}
    named = token | {"Host": "jobs.example"}
    for fields, status in (({}, 401), (named | {"Origin": "https://other.example"}, 403),
                           (named | {"Origin": "https://jobs.example"}, 200)):
        connection.request("GET", "/v1/status", headers=fields)
        answer = connection.getresponse()
        require(answer.status == status, f"{fields}: {answer.read()}")
    with socket.create_connection(("127.0.0.1", port), timeout=30) as plain:
        plain.sendall(b"GET /v1/health HTTP/1.1\r\nHost: localhost\r\n\r\n")
        require(b"200" not in plain.recv(100), "plain HTTP is answered")
    with socket.create_connection(("127.0.0.1", port), timeout=30) as halted:
        halted.sendall(b"\x16\x03\x01")
        require(daemon.stop() == 0, "half a handshake keeps it from its end")


@case("X11: a certificate is taken up while stepd runs once it fits its key", config=TLS)
def _(daemon):
    _, stepctl = started(daemon)
    make_pair(daemon, "second", days=5)
    make_pair(daemon, "foreign", valid_for="IP:127.0.0.9")

    show(daemon, "second.crt")
    require(stepctl("first", "status").returncode == 0, "the one before is not shown any more")
    require_in("does not fit the key", deeds(daemon, "certificate")[0]["reason"])
    require_in("does not fit the key", daemon.stepctl("doctor", check=False).stdout)
    require_in("does not fit the key", run_stepd(daemon, "--check-config").stderr)
    require_in("does not fit the key", run_stepd(daemon, "--doctor").stdout)

    show(daemon, "second.key")
    require(stepctl("second", "status").returncode == 0, "the new one is not shown")
    require(stepctl("first", "status").returncode == 3, "stepctl trusts anybody")
    require_in("write a new certificate to", daemon.stepctl("doctor").stdout)

    subprocess.run("openssl x509 -in second.crt -key second.key -days -1 -out shown.crt".split(),
                   cwd=daemon.place, check=True, capture_output=True)
    require(stepctl("second", "status").returncode == 0, "one that has expired is shown")
    require_in("has expired", deeds(daemon, "certificate")[0]["reason"])

    show(daemon, "foreign.crt", "foreign.key")
    require(stepctl("foreign", "status").returncode == 3, "stepctl takes another's name")


@case("X45: the limit is configured and its refusal is readable over TLS",
      config="connections_max = 5\n" + TLS)
def _(daemon):
    port, _ = started(daemon)
    trust = ssl.create_default_context(cafile=daemon.place / "first.crt")
    kept = []

    def refusal():
        kept.append(http.client.HTTPSConnection("127.0.0.1", port, context=trust, timeout=60))
        kept[-1].request("GET", "/")
        answer = kept[-1].getresponse()
        return (answer.getheader("Retry-After"), answer.read()) if answer.status == 503 else None

    retry_after, text = wait_for("a connection is refused", refusal)

    require(retry_after == "1" and len(kept) >= 5, f"{retry_after} at connection {len(kept)}")
    require_in(["too_many_connections", "limit of 5 "], text.decode())
    require_in("stepd_http_connections_limit 5\n", daemon.ask("GET", "/metrics")[1])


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

    # A stream and four waiting requests fill both the limit and the ports' reserve.
    stream = get("tcp", "/v1/jobs:watch", client)
    require(stream.status == 200, "the stream is refused")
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


if __name__ == "__main__":
    sys.exit(main())
