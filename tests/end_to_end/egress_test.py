#!/usr/bin/env python3
"""Allowed and denied addresses. Every target is on loopback and belongs to the case itself."""

import json
import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from case import (case, main, require, require_in, run_stepd, shown, step, submit, wait_for,
                  wait_for_state)
from connector import begin, finish, output_of, require_refused, start_with
from dtm_client import BASE, Participant, ask, saga, status_of, wait_for_status
from dtm_grpc import OPTIONS, grpc

DENIED = "address_denied"
RECORDS = '[plugin.long_request]\ndatabase = "{}/requests.sqlite"\n'


def port_in_log(daemon, field):
    pattern = rf'listening.* {field}="?[^=]*?tcp:127\.0\.0\.1:(\d+)'
    return wait_for("stepd logs its ports",
                    lambda: re.findall(pattern, daemon.log.read_text(encoding="utf-8")))[-1]


def place_of(server):
    return f"127.0.0.1:{server.server.server_port}"


def denied_step(daemon, job):
    return wait_for(f"a step of {job} is denied", lambda: next(
        (each for each in shown(daemon, job)["steps"]
         if each["state"] != "running" and (each.get("error") or {}).get("code") == DENIED), None))


def denied_branch(daemon, transaction, verb="submit"):
    require(ask(daemon, "POST", verb, transaction)[0] == 200, transaction)
    job = daemon.get(f"/v1/jobs?key=dtm/{transaction['gid']}")["jobs"][0]["id"]
    return denied_step(daemon, job)


def grpc_call(server):
    return {"server": server, "method": "dtmgimp.Dtm/NewGid"}


@case("X55: by default no step reaches a listener that needs no token",
      ("http", "dtm", "grpc", "long_request", "remote"))
def _(daemon):
    start_with(daemon, f"""
[dtm]
listen_without_token = "tcp:127.0.0.1:0"
grpc_without_token = "tcp:127.0.0.1:0"
[webhooks]
listen = "tcp:127.0.0.1:0"
[plugin.grpc]
any_address = true
[plugin.remote.steps."own.status"]
url = "unix:{daemon.place}/link:/v1/status"
{RECORDS.format(daemon.place)}""")
    (daemon.place / "link").symlink_to(daemon.socket)
    dtm, rpc, hooks = (port_in_log(daemon, field) for field in ("on", "dtm_grpc", "webhooks"))
    victim = {"gid": "victim", "trans_type": "tcc", "timeout_to_fail": 3600}
    require(ask(daemon, "POST", "prepare", victim)[0] == 200, "not prepared")
    stop = f"http://127.0.0.1:{dtm}{BASE}/forceStop"
    post = {"method": "POST", "url": stop, "json": {"gid": "victim"}}

    require_refused(daemon, "http.request", post, DENIED, f"127.0.0.1:{dtm} is stepd's own",
                    "egress.http.allow_own_ports = true")
    for url in (f"http://localhost:{dtm}{BASE}/all", f"http://127.0.0.1:{hooks}/"):
        require_refused(daemon, "http.request", {"url": url}, DENIED, "own listener")
    for server in (f"http://localhost:{rpc}", daemon.server):
        require_refused(daemon, "grpc.call", grpc_call(server), DENIED, "egress.grpc.")
    # The gRPC library would read each of these as one of the two above.
    for server in (f"http://127.0.0.1:+{rpc}", daemon.server.replace(".sock", "%2Esock")):
        require_refused(daemon, "grpc.call", grpc_call(server), DENIED, "cannot be checked")
    require_refused(daemon, "own.status", {}, DENIED, "egress.remote.")
    envelope = {"message_id": "m", "correlation_id": "c", "created_at": "now", "sender": "s",
                "payload": {}}
    require_refused(daemon, "long_request.submit", {"url": stop, "envelope": envelope}, DENIED,
                    "egress.long_request.")

    shop = Participant({"/moved": [(307, "", stop)] * 100})
    moved = denied_branch(daemon, saga(shop, "moved", "/moved", payloads=['{"gid": "victim"}']))
    require_in(["redirect", "own listener"], moved["error"]["message"])
    require(moved["effect"] == "possible", moved)
    by_grpc = {"gid": "rpc", "trans_type": "saga", "protocol": "grpc", "payloads": [""],
               "steps": [{"action": f"127.0.0.1:{rpc}/dtmgimp.Dtm/NewGid", "compensate": ""}]}
    require(denied_branch(daemon, by_grpc)["effect"] == "none", "nothing was sent")
    require(status_of(daemon, "victim") == "prepared", "the transaction was changed")
    require(output_of(daemon, "http.request", {"url": shop.at("/")})["status"] == 200, "not asked")

    daemon.stop()
    start_with(daemon, '[dtm]\nlisten_without_token = "tcp:127.0.0.1:0"\n'
                       '[egress.http]\nallow_own_ports = true\n')
    wait_for("it listens again", lambda: daemon.log.read_text("utf-8").count("listening on") == 2)
    url = f"http://127.0.0.1:{port_in_log(daemon, 'on')}{BASE}/all"
    require_in("victim", json.dumps(output_of(daemon, "http.request", {"url": url})))


@case("X55: an undo and a DTM branch outlast the denial of their address", ("http", "dtm", "demo"))
def _(daemon):
    shop, closed = Participant(), Participant()
    start_with(daemon, f'[egress]\ndeny = ["{place_of(closed)}"]\n')
    undo = {"step": "http.request", "args": {"method": "POST", "url": closed.at("/unbook")}}
    job = submit(daemon, {"name": "trip", "steps": [
        step("book", "http.request", {"method": "POST", "url": shop.at("/book")}, compensate=undo),
        step("pay", "demo.refuse")]})
    soon = {"retry_interval": 1}
    message = {"gid": "msg", "trans_type": "msg", "timeout_to_fail": 1, "payloads": ["{}"],
               "steps": [{"action": shop.at("/mail")}], "query_prepared": closed.at("/committed")}

    branch = denied_branch(daemon, saga(closed, "waits", "/out", **soon))
    check_back = denied_branch(daemon, message | soon, "prepare")
    ask(daemon, "POST", "submit", saga(closed, "ends", "/no", retry_limit=1, **soon))
    wait_for_status(daemon, "ends", "failed")
    trouble = wait_for("the undo parks", lambda: shown(daemon, job)["trouble"])
    require(trouble["park_reason"] and trouble["error"]["code"] == DENIED, trouble)

    for denied in (branch, check_back):
        require(denied["effect"] == "none", denied)
        require_in(f'denied by "{place_of(closed)}" in egress.deny', denied["error"]["message"])
    require_in("egress.deny", daemon.stepctl("job", "why", job).stdout)
    require(not closed.connections and status_of(daemon, "msg") == "prepared", closed.calls)

    daemon.stop()
    start_with(daemon, "")
    daemon.stepctl("job", "retry", job)
    wait_for_state(daemon, job, "compensated")
    wait_for_status(daemon, "waits", "succeed")
    wait_for_status(daemon, "msg", "succeed")
    require({call[0] for call in closed.calls} == {"/unbook", "/out", "/committed"}, closed.calls)


def start_tls_server(daemon, calls):
    """A gRPC server for the name localhost that records its calls. Returns it and its port."""
    subprocess.run(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test "
        "-addext subjectAltName=DNS:localhost -keyout key.pem -out cert.pem".split(),
        cwd=daemon.place, check=True, capture_output=True)

    class Steps(grpc.GenericRpcHandler):
        def service(self, details):
            calls.append(details.method)
            return grpc.unary_unary_rpc_method_handler(lambda *_: b"")

    server = grpc.server(ThreadPoolExecutor(2), [Steps()], options=OPTIONS)
    pair = tuple((daemon.place / name).read_bytes() for name in ("key.pem", "cert.pem"))
    port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([pair]))
    server.start()
    return server, port


@case("X55: by default no request goes to a link-local address", ("http",))
def _(daemon):
    # Every request goes to the case's own proxy, so a failure of the rule reaches nothing else.
    proxy = Participant()
    with mock.patch.dict(os.environ, http_proxy=proxy.at(""), no_proxy=""):
        start_with(daemon, 'environment = ["http_proxy", "no_proxy"]\n')

    output_of(daemon, "http.request", {"url": "http://192.0.2.7/"})
    for host in ("169.254.77.7", "[fe80::77]"):
        require_refused(daemon, "http.request", {"url": f"http://{host}/"}, DENIED, "link-local")


@case("X55: each plugin obeys its lists and a proxy is no way around them",
      ("http", "remote", "dtm"))
def _(daemon):
    shop, closed, proxy, calls = Participant(), Participant(), Participant(), []
    server, port = start_tls_server(daemon, calls)
    config = f"""
environment = ["http_proxy", "no_proxy", "grpc_proxy"]
[egress]
allow = ["{place_of(shop)}", "127.0.0.1:{port}"]
[egress.http]
allow = ["*", "{place_of(shop)}"]
deny = ["127.0.0.0/8", "::1"]
[plugin.remote]
ca_file = "{daemon.place}/cert.pem"
steps."by.tls".url = "grpcs://localhost:{port}"
steps."wrong.name".url = "grpcs://127.0.0.1:{port}"
steps."closed.grpc".url = "grpc://{place_of(closed)}"
steps."closed.http".url = "{closed.at("/")}"
"""
    # Requests to 127.0.0.1 go through the proxy, and those to localhost do not.
    with mock.patch.dict(os.environ, http_proxy=proxy.at(""), no_proxy="localhost", grpc_proxy=""):
        start_with(daemon, config)

    output_of(daemon, "http.request", {"url": shop.at("/proxied")})
    output_of(daemon, "http.request", {"url": shop.at("/direct").replace("127.0.0.1", "localhost")})
    for url in (closed.at("/"), closed.at("/").replace("127.0.0.1", "localhost")):
        require_refused(daemon, "http.request", {"url": url}, DENIED, "in egress.http.deny")
    for kind in ("closed.grpc", "closed.http"):
        require_refused(daemon, kind, {}, DENIED, f'add "{place_of(closed)}" to egress.allow')
    manner = {"gid": "g", "headers": {"A": "x\r\nB: y"}}
    split = {"branch_id": "01", "action": shop.at("/split"), "payload": "", "manner": manner}
    done = finish(daemon, begin(daemon, "dtm.message", split, retry={"attempts_max": 1}))
    require_in("a character that HTTP forbids", done["error"]["message"])
    wrong = finish(daemon, begin(daemon, "wrong.name", {}, retry={"attempts_max": 1}))
    require(wrong["error"]["code"] == "grpc_unavailable" and not calls, wrong)
    begin(daemon, "by.tls", {})
    wait_for("the server is called under its name", lambda: calls)
    server.stop(0).wait()

    require([call[0] for call in proxy.calls + shop.calls] == ["/proxied", "/direct"], proxy.calls)
    require(not closed.connections, closed.calls)


@case("X55: a bad entry or table of egress is refused at the start", ())
def _(daemon):
    config = daemon.place / "stepd.toml"
    config.write_text('[egress]\ndeny = ["10.0.0.1/8"]\n[egress.htp]\n'
                      '[egress.dtm]\nallow = ["https://a.example"]\n', encoding="utf-8")
    refused = run_stepd(daemon)
    require(refused.returncode == 2, refused)
    require_in(['egress.deny: "10.0.0.1/8"', "10.0.0.0/8", 'egress.dtm.allow: "https://a.example"',
                "egress.htp"], refused.stderr)

    tables = '[egress]\ndeny = ["*:25"]\n\n[egress.remote]\ndeny = []\nallow_own_ports = true\n'
    config.write_text(tables, encoding="utf-8")
    require_in(tables, run_stepd(daemon, "--check-config").stdout)


if __name__ == "__main__":
    sys.exit(main())
