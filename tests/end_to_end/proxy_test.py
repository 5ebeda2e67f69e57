#!/usr/bin/env python3
"""The daemon behind a reverse proxy: its public address, and whom it believes.

Addresses in 127.0.0.0/8 play the parts of proxies, clients and a network interface.
"""

import json
import os
import re
import subprocess
import sys
from http.client import HTTPConnection

from case import case, deeds, main, require, require_in, run_stepd, step, submit, wait_for
from daemon import UnixConnection
from nginx import bearer, behind_nginx, exchange, token_file
from webhook_sender import CONFIG, apply, github_headers, sender_to, webhook, write_secret

NOOP = json.dumps({"steps": [step("it", "demo.noop")]})
PROXY, STRANGER, INTERFACE = "127.0.1.1", "127.0.0.7", "127.0.0.2"
PUBLIC = f"""
[proxy]
public_url = "https://Jobs.Example.org:443/ops/stepd/"
trusted = ["127.0.1.0/24", "fd00::/8"]
{CONFIG}"""


def require_public_addresses(daemon, front, token):
    require(daemon.stepctl("dashboard").stdout.startswith(f"{front.url}/#code="), "another link")
    made = front.ask("POST", "/v1/jobs", token | {"Origin": front.origin}, NOOP)
    path = f"/v1/jobs/{json.loads(made.text)['id']}"
    waited = front.ask("POST", "/v1/jobs?wait=1m", token, NOOP)
    require(made.getheader("Location") == front.prefix + path, made.headers)
    require(waited.getheader("Location").startswith(f"{front.prefix}/v1/jobs/"), waited.headers)
    openapi = json.loads(front.ask("GET", "/v1/openapi.json", token).text)
    require(openapi["servers"][0]["url"] == front.url, openapi["servers"])
    for view in ("/", "/jobs", path.removeprefix("/v1")):
        require_in(f'src="{front.prefix}/dashboard/page.js"', front.ask("GET", view, {}).text)
    for route in (path, "/metrics", "/dashboard/page.js", "/api/dtmsvr/newGid"):
        require(front.ask("GET", route, token).status == 200, f"{route} is not served")
    require(front.ask("GET", "/nothing", token).code == "no_such_path", "any path is served")
    require(front.ask("GET", "/v1/jobs", {}).status == 401, "a proxy's client needs no token")
    foreign = front.ask("GET", "/v1/jobs", token | {"Origin": "https://example.com"})
    require(foreign.code == "foreign_origin", foreign.text)


def require_watch_survives_restart(daemon, environment):
    job = submit(daemon, ("wait.event", {"key": "go"}))
    seen = daemon.place / "watched"
    stepctl = daemon.build / "bin/stepctl"
    with seen.open("wb") as output, subprocess.Popen(
            [stepctl, "job", "watch", job], env=environment, stdout=output) as watch:
        try:
            wait_for("the stream passes nginx", lambda: seen.stat().st_size)
            daemon.stop()
            down = subprocess.run([stepctl, "status"], env=environment, capture_output=True,
                                  text=True, check=False, timeout=60)
            daemon.start()
            require_in([environment["STEPD_SERVER"], "a proxy answered with status 502"],
                       down.stderr)
            daemon.stepctl("event", "send", "go")
            require(watch.wait(timeout=60) == 0, seen.read_text(encoding="utf-8"))
        finally:
            watch.kill()


@case("X50 X51: the API and stepctl work behind nginx with a path prefix", ("demo", "wait"))
def _(daemon):
    with behind_nginx(daemon) as front:
        file = token_file(daemon, "ann", "--role", "administer")
        require_public_addresses(daemon, front, bearer(file))
        forged = bearer(file) | {"X-Forwarded-For": "192.0.2.1"}
        front.ask("POST", "/v1/session", forged, source=STRANGER)
        require(deeds(daemon, "log_in")[0]["door"] == STRANGER, deeds(daemon, "log_in"))
        require_watch_survives_restart(daemon, os.environ | front.environment(file))


@case("X50: a proxy may strip the prefix even if the dashboard has a page of that name")
def _(daemon):
    with behind_nginx(daemon, "/jobs", strips=True) as front:
        token = bearer(token_file(daemon, "ann", "--role", "administer"))
        require_public_addresses(daemon, front, token)


def connection_to(daemon, host, source):
    log = daemon.log.read_text(encoding="utf-8")
    port = re.search(rf"listening on=.*? tcp:{host}:(\d+)", log)[1]
    return HTTPConnection(host, int(port), source_address=(source, 0), timeout=60)


def require_client_addresses(daemon, token):
    for source, headers, client in (
            (PROXY, [], PROXY),
            (PROXY, ["192.0.2.1, 203.0.113.9,127.0.1.2 ,\tfd00::1"], "203.0.113.9"),
            (PROXY, ["192.0.2.1", "203.0.113.9:4711", "127.0.1.2"], "203.0.113.9"),
            (PROXY, ["[2001:DB8:0::1]:4711"], "2001:db8::1"),
            (PROXY, ["::ffff:203.0.113.9"], "203.0.113.9"),
            (PROXY, ["127.0.1.3, 127.0.1.2"], "127.0.1.3"),
            (PROXY, ["192.0.2.1, unknown, 127.0.1.2"], "127.0.1.2"),
            (PROXY, ["unix"], PROXY),
            (PROXY, ["192.0.2.1, [,"], PROXY),
            (STRANGER, ["203.0.113.9"], STRANGER)):
        # Names that differ in case are repeated fields.
        names = ("X-Forwarded-For", "x-forwarded-for", "X-FORWARDED-FOR")
        exchange(connection_to(daemon, "127.0.0.1", source), "POST", "/v1/session",
                 token | dict(zip(names, headers)))
        door = deeds(daemon, "log_in")[0]["door"]
        require(door == client, f"{headers} from {source} is audited as {door}")


def require_throttling_by_client(daemon):
    def status_of(client):
        return exchange(connection_to(daemon, INTERFACE, PROXY), "GET", "/v1/jobs",
                        {"X-Forwarded-For": client}).status

    wait_for("one client is throttled", lambda: status_of("198.51.100.1") == 429)
    require(status_of("198.51.100.2") == 401, "another client of the proxy is throttled too")


def require_token_on_socket(daemon, token):
    def log_in(headers):
        return exchange(UnixConnection(daemon.socket, 60), "POST", "/v1/session", headers)

    for header in ({"X-Forwarded-For": "203.0.113.9"}, {"X-Forwarded-Proto": "https"},
                   {"Forwarded": "for=203.0.113.9"}, {"X-Real-IP": "203.0.113.9"},
                   {"Via": "1.1 proxy"}, {"Host": "jobs.example.org"}):
        require(log_in(header).status == 401, f"a request with {header} is an administrator's")
        require(log_in(header | token).status == 201, f"a token with {header} is refused")
        require(deeds(daemon, "log_in")[0]["door"] == "unix-proxy", deeds(daemon, "log_in"))
    require(log_in({}).status == 201, "a local request is refused")


@case("X51 X52: only named proxies may use plain HTTP and name a client", config=PUBLIC)
def _(daemon):
    write_secret(daemon.place)
    for address in (daemon.server, "tcp:127.0.0.1:0", f"tcp:{INTERFACE}:0"):
        daemon.command += ["--listen", address]
    daemon.start()
    wait_for("stepd logs its ports", lambda: "listening on=" in daemon.log.read_text("utf-8"))
    token = bearer(token_file(daemon, "ann", "--role", "administer"))

    for host, source, path, headers, code in (
            (INTERFACE, PROXY, "/ops/stepd/v1/jobs", token | {"Host": "upstream"}, None),
            (INTERFACE, PROXY, "/v1/jobs", {}, "unauthorized"),
            (INTERFACE, STRANGER, "/v1/jobs", token, "untrusted_proxy"),
            (INTERFACE, "127.0.0.1", "/", {"X-Forwarded-For": PROXY}, "untrusted_proxy"),
            (INTERFACE, STRANGER, "/v1/health", {}, None),
            (INTERFACE, STRANGER, "/v1/health", token, "untrusted_proxy"),
            (INTERFACE, PROXY, "/ops/stepd", {"Origin": "https://jobs.example.org"}, None),
            (INTERFACE, PROXY, "/", {"Origin": "http://jobs.example.org"}, "foreign_origin"),
            (INTERFACE, PROXY, "/ops/stepdv1/jobs", token, "no_such_path"),
            ("127.0.0.1", PROXY, "/", {"Host": "JOBS.example.org:443"}, None),
            ("127.0.0.1", PROXY, "/", {"Host": "example.org"}, "foreign_host")):
        response = exchange(connection_to(daemon, host, source), "GET", path, headers)
        require(response.code == code, f"{source} at {host}{path}: {response.text}")
    require_client_addresses(daemon, token)
    require_throttling_by_client(daemon)
    require_token_on_socket(daemon, token)

    apply(daemon, webhook("push"))
    port = sender_to(daemon, "push").port
    for source, client in ((PROXY, "203.0.113.9"), (STRANGER, STRANGER)):
        exchange(HTTPConnection("127.0.0.1", port, source_address=(source, 0), timeout=60), "POST",
                 "/hooks/default/push",
                 github_headers(b"{}", source) | {"X-Forwarded-For": "203.0.113.9"}, b"{}")
        deliveries = daemon.get("/v1/webhooks/push")["deliveries"]
        require(deliveries[0]["from"] == client, deliveries)


@case("X3 X52: without the table proxy the socket ignores forwarded headers", ())
def _(daemon):
    daemon.start()
    response = exchange(UnixConnection(daemon.socket, 60), "GET", "/v1/tokens",
                        {"X-Forwarded-For": "203.0.113.9"})
    require(response.status == 200, response.text)


@case("X50 X51: a bad public URL or range is refused at the start by name", ())
def _(daemon):
    def check(table, *flags):
        (daemon.place / "stepd.toml").write_text(f"[proxy]\n{table}\n", encoding="utf-8")
        return run_stepd(daemon, "--check-config", *flags)

    for url, fact in (("example.org/stepd", "must begin with https://"),
                      ("https://example.org/a?b", "no user name, query"),
                      ("https:///stepd", "no valid host"),
                      ("https://example.org:65536", "bad port"),
                      ("https://example.org/a/../b", "bad path prefix /a/../b"),
                      ("https://example.org//a", "bad path prefix //a"),
                      ("https://example.org/<a>", "bad path prefix /<a>"),
                      ("https://example.org/v1/a", "own routes")):
        refused = check(f'public_url = "{url}"')
        require(refused.returncode != 0, f"{url} is accepted")
        require_in(["stepd.toml:2", "proxy.public_url", fact], refused.stderr)
    require_in(["proxy.trusted", '"nginx" is not an IP address', '"10.0.0.0/33"'],
               check('trusted = ["nginx", "10.0.0.0/33"]').stderr)
    require_in("proxy.trusted", check("trusted = []", "--listen", f"tcp:{INTERFACE}:0").stderr)
    table = 'public_url = "http://[::1]:8080/a"\ntrusted = ["::1"]'
    require_in(table, check(table).stdout)


if __name__ == "__main__":
    sys.exit(main())
