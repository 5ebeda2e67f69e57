#!/usr/bin/env python3
"""Readers of downloads and streams that pause."""

import hashlib
import http.client
import json
import select
import socket
import subprocess
import sys

from case import case, listen_on_port, main, require, require_in_time, step, submit
from stores import on_postgres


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
        for _ in range(2):
            submit(daemon, large, "--wait")
        commands = [["job", "export"]] + ([] if on_postgres() else [["backup", "-"]])
        pipes = [subprocess.Popen([daemon.build / "bin/stepctl", "--server", daemon.server, *words],
                                  stdout=subprocess.PIPE) for words in commands]
        over_tcp = http.client.HTTPConnection("127.0.0.1", port)
        over_tcp.request("GET", "/v1/jobs:export", headers={"Authorization": f"Bearer {token}"})
        for begun in (over_tcp.sock, *(pipe.stdout for pipe in pipes)):
            require_in_time(select.select([begun], [], [], 60)[0], "a download does not begin")

        # Other responses are cut off after 10 s, or after 20 s if the socket took a last piece.
        require(not daemon.ended(within=22), "the daemon ended during the pause")

        export, *backups = (pipe.communicate()[0] for pipe in pipes)
        require(all(pipe.returncode == 0 for pipe in pipes), "a download is cut off")
        require(json.loads(export.splitlines()[-1])["end"]["jobs"] == 2, export[-200:])
        require(over_tcp.getresponse().read() == export, "the export over TCP differs")
        for backup in backups:
            require(hashlib.sha256(backup[:-64]).hexdigest().encode() == backup[-64:], "damaged")
        last = submit(daemon, ("demo.noop", {}))
        require(any(last.encode() in line for line in events), "the stream is cut off")


if __name__ == "__main__":
    sys.exit(main())
