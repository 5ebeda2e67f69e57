#!/usr/bin/env python3
"""Each connector beside a bare client of its library, and DTM's interface beside a DTM server."""

import sys

sys.dont_write_bytecode = True

import argparse
import contextlib
import json
import os
import subprocess
import tempfile
import time
from collections import namedtuple
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))
from daemon import Daemon, Trouble  # noqa: E402
from servers import Server, free_port  # noqa: E402

IN_FLIGHT = 100
TEXT = "x" * 100
ROW = "{:<12}{:>10}{:>10}{:>8}{:>12}{:>12}"

Figure = namedtuple("Figure", "calls seconds cpu")
# `kind` names the server and the bare client, which calls `address`.
Connector = namedtuple("Connector", "kind address plugin step args config")


def connectors(port):
    """By name, for a server at that port."""
    host = f"127.0.0.1:{port}"
    url = f"http://{host}/"

    def broker(name, scheme, target, address=port):
        return Connector(name, address, name, f"{name}.publish",
                         {"broker": "b", target: "bench", "body": TEXT},
                         f'broker.b = {{driver = "{name}", url = "{scheme}://{host}"}}')

    def remote(kind, address):
        return Connector(kind, address, "remote", "bench.call", {"text": TEXT},
                         f'plugin.remote.steps."bench.call".url = "{kind}://{host}"')

    return {
        "noop": Connector(None, None, "demo", "demo.noop", {}, ""),
        "mail": Connector(
            "mail", f"smtp://{host}", "mail", "mail.send",
            {"from": "a@bench.test", "to": ["b@bench.test"], "subject": "bench", "text": TEXT},
            f'plugin.mail.servers.s = {{host = "127.0.0.1", port = {port}, security = "none"}}'),
        "http": Connector(
            "http", url, "http", "http.request", {"method": "POST", "url": url, "body": TEXT}, ""),
        "sms": Connector(
            "http", url, "sms", "sms.send", {"to": "+15555550100", "text": TEXT},
            f'[plugin.sms.gateways.g]\nurl = "{url}"\n'
            'json = {to = "{{to}}", text = "{{text}}"}'),
        "program": Connector(
            "program", "/bin/true", "program", "program.run", {"command": "c"},
            'plugin.program.commands.c.run = ["/bin/true"]'),
        "grpc": Connector(
            "grpc", host, "grpc", "grpc.call",
            {"server": "s", "method": "stepd.remote.v1.Steps/Call", "message": {"args_json": TEXT}},
            f'plugin.grpc.servers.s.address = "{url}"'),
        "remote-http": remote("http", url),
        "remote-grpc": remote("grpc", host),
        "rabbitmq": broker("rabbitmq", "amqp", "key"),
        "redis": broker("redis", "redis", "stream"),
        "nats": broker("nats", "nats", "subject", f"nats://{host}"),
        "mqtt": broker("mqtt", "mqtt", "topic"),
    }


def cpu_of(process):
    """In seconds, with that of all its offspring, living or not (proc(5))."""
    folder = Path(f"/proc/{process}")
    ticks = sum(map(int, (folder / "stat").read_bytes().rpartition(b")")[2].split()[11:15]))
    seconds = ticks / os.sysconf("SC_CLK_TCK")
    for thread in (folder / "task").iterdir():
        with contextlib.suppress(OSError):  # it has ended meanwhile
            seconds += sum(cpu_of(int(each)) for each in (thread / "children").read_bytes().split())
    return seconds


@contextlib.contextmanager
def daemon_with(build, place, plugin, config):
    (place / "plugins").mkdir()
    (place / f"plugins/{plugin}.so").write_bytes((build / f"plugins/{plugin}.so").read_bytes())
    file = place / "stepd.toml"
    file.write_text(f'workers = {IN_FLIGHT}\nlog_level = "warn"\n{config}\n', encoding="utf-8")
    daemon = Daemon(build, place, ["--config", file], place / "plugins")
    try:
        daemon.start()
        yield daemon
    finally:
        daemon.stop()


def run_bare(server, kind, address, body, seconds):
    ended = subprocess.run([server.bare, kind, str(address), body, str(round(seconds * 1000))],
                           capture_output=True, text=True, check=False, timeout=seconds + 60)
    if ended.returncode != 0:
        raise Trouble(f"the bare client of {address} has failed: {ended.stderr}")
    return Figure(*map(float, ended.stdout.split()))


def run_jobs(daemon, connector, count):
    """From the first submit until the last job has succeeded."""
    job = json.dumps({"name": "bench", "steps": [
        {"id": "call", "step": connector.step, "args": connector.args}]}) + "\n"

    def succeeded():
        jobs = daemon.get("/v1/status")["jobs"]
        if jobs.get("failed") or jobs.get("parked"):
            raise Trouble(f"jobs of {connector.step} fail: {jobs}\n{daemon.last_words()}")
        return jobs.get("succeeded", 0)

    goal = succeeded() + count
    cpu, start = cpu_of(daemon.process_id()), time.monotonic()
    for left in range(count, 0, -1000):
        batch = min(left, 1000)
        _, text = daemon.ask("POST", "/v1/jobs:batch", job * batch, "application/x-ndjson")
        if text.count('"status":201') != batch:
            raise Trouble(f"jobs of {connector.step} are refused: {text[:500]}")
    while succeeded() < goal:
        if time.monotonic() > start + 60:
            raise Trouble(f"jobs of {connector.step} do not end:\n{daemon.last_words()}")
        time.sleep(0.02)
    return Figure(count, time.monotonic() - start, cpu_of(daemon.process_id()) - cpu)


def measure_connector(options, place, server, connector):
    bare = None
    if connector.kind:
        getattr(server, connector.kind)()
        for seconds in (0.2, options.seconds):  # the first makes the queue and warms the server
            bare = run_bare(server, connector.kind, connector.address, TEXT, seconds)
    with daemon_with(options.build, place, connector.plugin, connector.config) as daemon:
        ours = run_jobs(daemon, connector, 2 * IN_FLIGHT)
        for seconds in (0.5, options.seconds):  # each tells how many jobs the next one needs
            ours = run_jobs(daemon, connector, max(IN_FLIGHT, round(rate_of(ours) * seconds)))
    return ours, bare


def measure_dtm(options, place, server, by_grpc):
    host = f"127.0.0.1:{free_port()}"
    if by_grpc:
        server.grpc()
        kind, key = "dtm-grpc", "grpc_without_token"
        body = f"127.0.0.1:{server.port}/stepd.remote.v1.Steps/Call"
        our_address, their_address = host, options.dtm_grpc
    else:
        server.http()
        kind, key = "http", "listen_without_token"
        branch = f"http://127.0.0.1:{server.port}/"
        body = json.dumps({"gid": "GID", "trans_type": "saga", "wait_result": True,
                           "steps": [{"action": branch, "compensate": branch}] * 3,
                           "payloads": ['{"amount": 30}'] * 3})
        our_address = f"http://{host}/api/dtmsvr/submit"
        their_address = options.dtm and f"{options.dtm}/submit"

    def sagas(address, process):
        run_bare(server, kind, address, body, 0.2)
        cpu = process and cpu_of(process)
        figure = run_bare(server, kind, address, body, options.seconds)
        return figure._replace(cpu=process and cpu_of(process) - cpu)

    theirs = sagas(their_address, options.dtm_process) if their_address else None
    with daemon_with(options.build, place, "dtm", f'dtm.{key} = "tcp:{host}"') as daemon:
        return sagas(our_address, daemon.process_id()), theirs


def rate_of(figure):
    return figure.calls / figure.seconds


def row_of(name, ours, other):
    rates = (f"{rate_of(each):.0f}" if each else "-" for each in (ours, other))
    ratio = f"{rate_of(ours) / rate_of(other):.2f}" if other else "-"
    costs = (f"{each.cpu / each.calls * 1e6:.1f}" if each and each.cpu else "-"
             for each in (ours, other))
    return ROW.format(name, *rates, ratio, *costs)


def measure(options, name):
    with tempfile.TemporaryDirectory(prefix="stepd-bench-") as folder:
        place = Path(folder)
        with Server(place / "server", options.build / "bin/stepd-bench-bare") as server:
            if name in ("dtm", "dtm-grpc"):
                return measure_dtm(options, place, server, name == "dtm-grpc")
            return measure_connector(options, place, server, connectors(server.port)[name])


def main():
    names = [*connectors(0), "dtm", "dtm-grpc"]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=lambda text: Path(text).resolve(), help="as build/release")
    parser.add_argument("--only", nargs="+", choices=names, default=names)
    parser.add_argument("--seconds", type=int, default=2, choices=range(1, 31), metavar="1..30",
                        help="of each figure")
    parser.add_argument("--dtm", metavar="URL", help="of a DTM server, with /api/dtmsvr")
    parser.add_argument("--dtm-grpc", metavar="HOST:PORT", help="of its gRPC service")
    parser.add_argument("--dtm-process", metavar="PID", type=int, help="to measure its CPU time")
    options = parser.parse_args()
    print(ROW.format("", "stepd/s", "beside/s", "ratio", "stepd µs", "beside µs"))
    code = 0
    for name in options.only:
        try:
            print(row_of(name, *measure(options, name)), flush=True)
        except (Trouble, OSError, subprocess.TimeoutExpired) as trouble:
            print(f"{name}: {trouble}", file=sys.stderr)
            code = 1
    return code


if __name__ == "__main__":
    sys.exit(main())
