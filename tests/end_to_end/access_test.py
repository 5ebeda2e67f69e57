#!/usr/bin/env python3
"""Who may ask for what, as the table in docs/reference/routes.md says, and what the audit keeps."""

import http.client
import itertools
import json
import re
import sys
from pathlib import Path

from case import (
    case, deeds, listen_on_port, main, require, require_in, shown, submit, wait_for,
    wait_for_step,
)
from sign_on import PROXY, SSO, member_of, start_for_proxy
from stores import store_contents

GUIDE = Path(__file__).resolve().parents[2] / "docs/reference/routes.md"
ROLES = ["none", "work", "observe", "read", "submit", "operate", "administer"]
DTM_ROUTES = {("POST", "/api/dtmsvr/submit"): ("submit", False),
              ("POST", "/api/dtmsteps/{type}"): ("operate", False)}
OF_NO_TENANT = ["health", "session", "dashboard", "databases", "brokers", "tenants", "step-types",
                "step-types/{type}", "openapi.json", "job.schema.json", "definition.schema.json",
                "health/live", "health/ready", "quotas", "connections"]


def table():
    """(method, path) -> (role, whether a token of some tenants is refused)."""
    rows = re.findall(r"(?m)^\| `(\w+)`(, all tenants)? \| (\[`[A-Z]+ .*) \|$",
                      GUIDE.read_text(encoding="utf-8"))
    return DTM_ROUTES | {route: (role, bool(mark)) for role, mark, cell in rows
                         for route in re.findall(r"`([A-Z]+) (.*?)`", cell)}


def ask(port, route, fields, tenant=None):
    """(status, the code of a refusal). No request is one that would change anything."""
    method, path = route
    needed = {"/v1/sagas/{saga}": "?correlation=1", "/v1/jobs/{id}/value": "?name=1",
              "/v1/jobs/{id}/part": "?pointer=/args",
              "/v1/subscriptions/{message_type}": "?subscriber=1"}.get(path, "")
    needed += "&version=1" * (route == ("DELETE", "/v1/sagas/{saga}"))
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    try:
        connection.request(method, re.sub("{.*}", "1", path) + needed,
                           headers=fields | ({"X-Stepd-Tenant": tenant} if tenant else {}))
        answer = connection.getresponse()
        return answer.status, answer.status >= 400 and json.loads(answer.read()).get("code")
    finally:
        connection.close()


def token_of(daemon, role, *flags):
    return daemon.stepctl("token", "add", "ann", "--role", role, *flags).stdout.strip()


def holder_of(daemon, role, *flags):
    return {"Authorization": f"Bearer {token_of(daemon, role, *flags)}"}


def is_let_in(answer):
    return answer[0] not in (401, 403, 429) and answer[1] not in ("no_such_tenant", "bad_parameter")


def require_role(port, routes, role, callers):
    """The callers have the role in all tenants, in acme and default, and in another tenant."""
    caller, of_some, of_other = callers
    for route, (needed, of_all) in routes.items():
        answer = ask(port, route, caller)
        if ROLES.index(role) < ROLES.index(needed) or (needed == "work" and role != "work"):
            refused = answer == (403, "role_needed") if caller else answer[0] in (401, 429)
            require(refused, f"{role} at {route}: {answer}")
            require(not of_some or ask(port, route, of_some) == answer, f"{role} at {route}")
            continue
        require(is_let_in(answer), f"{role} at {route}: {answer}")
        if not of_some:
            continue
        own = ask(port, route, of_some, "acme")
        require(own == (403, "all_tenants_needed") if of_all else is_let_in(own),
                f"{role} of acme at {route}: {own}")
        if not of_all and route[1].removeprefix("/v1/") not in OF_NO_TENANT:
            foreign = ask(port, route, of_other, "acme")
            require(foreign == (404, "no_such_tenant"), f"a stranger at {route}: {foreign}")


@case("X6: every route answers every role and tenant as the table says")
def _(daemon):
    port = listen_on_port(daemon)
    served = {(method.upper(), path)
              for path, methods in daemon.get("/v1/openapi.json")["paths"].items()
              for method in methods}
    served |= set(DTM_ROUTES)
    require(set(table()) == served, f"run tools/generate for {set(table()) ^ served}")

    for role in ROLES:
        prefixes = ("--steps", "shop.") if role == "work" else ()
        token = {} if role == "none" else holder_of(daemon, role, *prefixes)
        of_some = role in ("read", "submit", "operate") and holder_of(
            daemon, role, "--tenant", "acme", "--tenant", "default")
        of_other = of_some and holder_of(daemon, role, "--tenant", "other")
        require_role(port, table(), role, (token, of_some, of_other))


@case("X6 X53: every route answers a proxy's users as the table says", config=PROXY + SSO)
def _(daemon):
    port = start_for_proxy(daemon)
    routes = {route: rule for route, rule in table().items() if not route[1].startswith("/api/")}
    for route in table().keys() - routes:
        require(ask(port, route, member_of("administer"))[0] == 401, f"{route} needs no token")

    for role in ("read", "submit", "operate"):
        require_role(port, routes, role,
                     [member_of(role + tenants) for tenants in ("", "-some", "-other")])
    require_role(port, routes, "administer", (member_of("read-other", "administer"), None, None))
    for route, (needed, _) in routes.items():
        answer = ask(port, route, member_of("unknown"))
        require(needed == "none" or answer == (403, "user_not_mapped"), f"{route}: {answer}")
        answer = ask(port, route, member_of("administer") | {"Sec-Fetch-Site": "cross-site"})
        require(needed == "none" or answer == (403, "foreign_origin"), f"{route}: {answer}")


@case("X6 X53: several groups allow exactly what one of them allows", config=PROXY + SSO)
def _(daemon):
    port = start_for_proxy(daemon)
    for groups in (("read", "operate-other"), ("operate-some", "read-other"),
                   ("read-some", "submit", "operate-other"), ("operate-some", "submit-some")):
        for route, tenant in itertools.product(table(), ("acme", "other", "third")):
            alone = any(is_let_in(ask(port, route, member_of(one), tenant)) for one in groups)
            answer = ask(port, route, member_of(*groups), tenant)
            require(is_let_in(answer) == alone, f"{groups} in {tenant} at {route}: {answer}")

    foreign = submit(daemon, ("demo.noop", {}))
    for route in (("POST", f"/v1/jobs/{foreign}:rerun"), ("DELETE", f"/v1/jobs/{foreign}"),
                  ("GET", f"/v1/jobs/{foreign}/failed-call")):
        answer = ask(port, route, member_of("read", "operate-other"), "other")
        require(answer == (404, "no_such_job"), f"a reader at {route}: {answer}")


@case("X6 X7 X12: tokens and what they did outlive a kill and the jobs", plugins=("demo", "wait"),
      config='[retention]\nunsuccessful = "1s"\n[database.books]\ndriver = "sqlite"\nfile = "b"\n')
def _(daemon):
    daemon.start()
    file = daemon.place / "ann.token"
    file.write_text(token_of(daemon, "operate", "--tenant", "acme"), encoding="utf-8")
    ann = ("--token-file", file)
    foreign = submit(daemon, ("wait.event", {"key": "never"}))
    daemon.kill()
    daemon.start()
    # A job also reads "waiting" in the backoff after a lost call, and then runs again.
    wait_for_step(daemon, foreign, "it", "suspended")

    own = submit(daemon, ("wait.event", {"key": "never"}), *ann)
    daemon.stepctl(*ann, "job", "pause", own)
    told = daemon.stepctl(*ann, "--output", "json", "job", "show", own, "--journal").stdout
    require_in(['"submitted_by": "token:ann"', '"actor": "token:ann"', '"tenant": "acme"'], told)
    require(daemon.stepctl(*ann, "-q", "job", "list").stdout.split() == [own], "it sees others")
    require(daemon.stepctl(*ann, "-q", "database", "list").stdout == "", "it sees a database")
    for flags in ((), ("--tenant", "default")):
        refused = daemon.stepctl(*ann, *flags, "job", "cancel", foreign, check=False)
        require(refused.returncode == 1, "a job of another tenant is cancelled")
    require(deeds(daemon, "cancel_job")[0]["outcome"] == "no_such_tenant", "no line in the audit")
    require(shown(daemon, foreign)["state"] == "waiting", "the job of another tenant has changed")

    daemon.stepctl("job", "cancel", foreign, "--reason", "ordered twice")
    wait_for("the job is gone", lambda: daemon.ask("GET", f"/v1/jobs/{foreign}")[0] == 404)
    daemon.stepctl("token", "revoke", daemon.stepctl("-q", "token", "list").stdout.strip())
    daemon.kill()
    daemon.start()

    require_in(["cancel_job", "ordered twice", "token:ann"],
               daemon.stepctl("audit", "list", "--job", foreign, "--since", "1h").stdout)
    require("uid:" not in daemon.stepctl("audit", "list", "--actor", "token:ann").stdout, "others")
    require_in("was revoked", daemon.stepctl(*ann, "job", "list", check=False).stderr)
    require((len(deeds(daemon, "start")), len(deeds(daemon, "plugin"))) == (3, 2), "starts")
    head = re.findall(r'audit head row=\d+ hash="(\w+)"', daemon.log.read_text())[-1]
    daemon.stepctl("audit", "verify", "--head", head)
    require_in("no row has",
               daemon.stepctl("audit", "verify", "--head", "0" * 64, check=False).stderr)
    of_acme = daemon.stepctl("audit", "list", "--tenant", "acme", "--since", "2020-01-01").stdout
    require("pause_job" in of_acme and "ordered twice" not in of_acme, of_acme)
    secret = file.read_bytes().split(b"_")[2]
    require(secret not in daemon.log.read_bytes(), "the token is in the log")
    require(secret not in store_contents(daemon), "the token is in the store")


@case("X6: the code of steps is called in a test for operators alone",
      config="[rehearsal]\nreal_steps = true\n")
def _(daemon):
    daemon.start()
    file = daemon.place / "ann.token"
    for role, outcome in (("submit", "role_needed"), ("operate", "done")):
        file.write_text(token_of(daemon, role), encoding="utf-8")
        daemon.stepctl("--token-file", file, "job", "test", "-", "--real", "--yes", check=False,
                       given='{"steps": [{"id": "a", "step": "demo.noop"}]}')
        require(deeds(daemon, "test_job")[0]["outcome"] == outcome, f"{role} is not {outcome}")


if __name__ == "__main__":
    sys.exit(main())
