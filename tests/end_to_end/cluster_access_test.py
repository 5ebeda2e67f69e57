#!/usr/bin/env python3
"""Tokens, browser sessions and the audit log on two hosts."""

import contextlib
import http.client
import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from case import (case, deeds, listen_on_port, main, require, require_in, require_in_time, submit,
                  wait_for)
from postgres import Cluster, Proxy

FILE_TOKEN = "0123456789abcdef" * 4
SOON = 4  # seconds: the promised one, and three for a busy machine


@contextlib.contextmanager
def answer_of(port, secret, method="GET", path="/v1/session"):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as client:
        client.request(method, path, headers={"Authorization": f"Bearer {secret}"})
        yield client.getresponse()


def ask(*request):
    with answer_of(*request) as answer:
        return answer.status, answer.read().decode()


def admits(port, secret):
    status, text = ask(port, secret)
    require(status in (200, 401, 429), text)
    return status == 200


def log_in(port, secret):
    status, text = ask(port, secret, "POST")
    require(status == 201, text)
    return json.loads(text)["secret"]


def add_token(host, name, role, **more):
    status, text = host.ask("POST", "/v1/tokens", json.dumps({"name": name, "role": role, **more}))
    require(status == 201, text)
    return json.loads(text)


@case("N14: tokens and sessions work on every host and end everywhere within a second", ())
def _(daemon):
    file = daemon.place / "file.token"
    file.write_text(FILE_TOKEN, encoding="utf-8")
    file.chmod(0o600)
    with Cluster(daemon) as cluster:
        first, second = cluster.add(config=f'token_file = "{file}"'), cluster.add()
        one, two = listen_on_port(first), listen_on_port(second)

        ann = add_token(first, "ann", "read", tenants=["acme", "default"])
        require(admits(two, ann["token"]), "a new token does not work on the other host")
        require(first.get("/v1/tokens")["tokens"][0]["used_on"], "its use is not recorded")
        session, ending = log_in(one, ann["token"]), log_in(one, ann["token"])
        require(ask(two, session) == ask(one, ann["token"]), "the session has other rights")

        code = first.stepctl("dashboard").stdout.split("#code=")[1].split()[0]
        invited = log_in(two, code)
        require(admits(one, invited) and ask(one, code, "POST")[0] == 401, "a code works twice")
        of_file = log_in(one, FILE_TOKEN)
        require(admits(one, of_file) and not admits(two, of_file),
                "a session of the token file works on a host without that file")
        stored = cluster.server.sql("SET bytea_output = escape; TABLE session; TABLE token")
        require_in("token:ann", stored)
        for secret in (ann["token"][-64:], session, invited, FILE_TOKEN):
            require(secret not in stored, "a secret is stored")

        require(admits(two, ending) and ask(one, ending, "DELETE")[0] == 200, "no logout")
        require(not admits(one, ending), "the session outlives its logout")
        wait_for("the session ends on the other host", lambda: not admits(two, ending), SOON)

        with answer_of(two, session, "GET", "/v1/jobs:watch") as stream:
            require(stream.status == 200, stream.status)
            first.stepctl("token", "revoke", ann["id"])
            revoked = time.monotonic()
            require(not admits(one, ann["token"]), "the token outlives its revocation")
            with contextlib.suppress(http.client.IncompleteRead):
                stream.read()
            require_in_time(time.monotonic() - revoked < SOON, "the stream goes on")
        require(not admits(two, ann["token"]) and not admits(two, session), "ann is still admitted")
        require(second.get("/v1/tokens")["tokens"][0]["state"] == "revoked", "it is not listed so")

        cluster.server.sql("UPDATE session SET ends_at = now()")
        require(not admits(two, invited), "a session outlives its twelve hours")


@case("X12 X13: hosts that append to the audit at once keep one chain", ())
def _(daemon):
    with Cluster(daemon, 2) as cluster:
        hosts = cluster.start()
        with ThreadPoolExecutor(6) as pool:
            made = list(pool.map(lambda n: add_token(hosts[n % 2], f"t{n}", "read"), range(40)))

        for host in hosts:
            verdict = host.get("/v1/audit:verify")
            require(verdict["fault"] is None and verdict["rows"] >= 80, verdict)
            told = {(deed["object"], deed["outcome"]) for deed in deeds(host, "add_token")}
            require(told == {(token["id"], "done") for token in made}, told)
        gapless = cluster.server.sql("SELECT count(*) = max(number) FROM audit")
        require(gapless == "t", "the numbers have gaps")

        cluster.server.sql("UPDATE audit SET at = 0 WHERE number <= 20")
        hosts[0].stop()
        hosts[0].start()
        wait_for("old rows are removed",
                 lambda: cluster.server.sql("SELECT min(number) FROM audit") == "21")
        cluster.server.sql("UPDATE audit SET actor = 'nobody' WHERE number = 30")
        require_in("row 30", hosts[1].get("/v1/audit:verify")["fault"])


@case("N14: a host that cannot reach the database admits only a known observer", ())
def _(daemon):
    with Cluster(daemon) as cluster:
        proxy = cluster.enter(Proxy(cluster.server))
        cut_off, other = cluster.add(url=proxy.url), cluster.add()
        port = listen_on_port(cut_off)
        other.start()
        ann, bob, scraper = (add_token(other, name, role) for name, role in (
            ("ann", "read"), ("bob", "read"), ("scraper", "observe")))
        secrets = [ann["token"], bob["token"], log_in(port, bob["token"])]
        require(all(admits(port, each) for each in (*secrets, scraper["token"])), "not admitted")

        proxy.cut(refuse=True)
        other.stepctl("token", "revoke", ann["id"])
        for secret in secrets:
            wait_for("it is no longer admitted", lambda s=secret: ask(port, s)[0] != 200, SOON)
            status, text = ask(port, secret)
            require(status == 503 and json.loads(text)["code"] == "store_away", text)
        require(admits(port, scraper["token"]), "monitoring cannot see the outage")

        proxy.restore()
        wait_for("bob is admitted again", lambda: ask(port, secrets[2])[0] == 200)
        require(not admits(port, ann["token"]), "a revocation during the outage is lost")


@case("N14: a wait whose token cannot be checked gets 503 and not 403", ())
def _(daemon):
    with Cluster(daemon) as cluster, ThreadPoolExecutor() as threads:
        host = cluster.add()
        port = listen_on_port(host)
        token = add_token(host, "ann", "read")["token"]
        job = submit(host, ("shop.order", {}))
        waiting = threads.submit(ask, port, token, "GET", f"/v1/jobs/{job}/value?name=a&wait=3s")
        wait_for("the request is admitted", lambda: cluster.server.sql(
            "SELECT id FROM token WHERE used_on IS NOT NULL").strip())

        cluster.server.sql("ALTER TABLE token RENAME TO unreadable")
        status, text = waiting.result()

        require(status == 503, text)


if __name__ == "__main__":
    sys.exit(main())
