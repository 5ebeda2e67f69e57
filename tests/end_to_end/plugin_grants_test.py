#!/usr/bin/env python3
"""What the operator configures for a bundled plugin serves only the tenants that it lists."""

import json
import sys

from case import case, main, require, require_in, run_stepd, step, submit, wait_for, wait_for_state

TOKEN = "made-up-deploy-token"
COMMANDS = """
[secret.deploy]
file = "deploy.token"
[plugin.program.commands.deploy]
run = ["sh", "-c", "echo ran >>PLACE/ran; echo pushed with $TOKEN; echo $TOKEN >&2"]
environment = {TOKEN = {"$secret" = "deploy"}}
[plugin.program.commands.shared]
run = ["true"]
tenants = ["default", "acme"]
[plugin.program.commands.public]
run = ["true"]
tenants = ["*"]
"""
SERVERS = """
[secret.deploy]
file = "deploy.token"
[plugin.http.secrets]
hook = {"$secret" = "deploy"}
[plugin.mail.servers.office]
url = "smtp://127.0.0.1:1"
from = "shop@example.com"
password = "made-up-password"
[plugin.sms.gateways.office]
url = "http://127.0.0.1:1/send"
query = {to = "{{to}}", text = "{{text}}"}
[plugin.grpc.servers.office]
address = "http://127.0.0.1:1"
"""


def start(daemon):
    (daemon.place / "deploy.token").touch(0o600)
    (daemon.place / "deploy.token").write_text(TOKEN, "utf-8")
    daemon.start()


def run(command):
    return {"steps": [step("it", "program.run", {"command": command})]}


def post(daemon, job, tenant):
    return daemon.ask("POST", "/v1/jobs?wait=30s", json.dumps(job), tenant=tenant)


@case("X36: a command serves only its tenants and its output hides its secrets", ("program",),
      COMMANDS)
def _(daemon):
    start(daemon)
    for command, tenant in (("shared", "acme"), ("public", "globex")):
        require_in('"succeeded"', post(daemon, run(command), tenant)[1])
    for command, tenant in (("deploy", "acme"), ("shared", "globex")):
        status, text = post(daemon, run(command), tenant)
        require(status == 422, text)
        require_in(["not_granted", tenant, f"program.commands.{command}", "tenants"], text)
    computed = run({"$ref": "/args/name"}) | {"args": {"name": "deploy"}}
    undo = {"step": "program.run", "args": computed["steps"][0]["args"]}
    rolled_back = computed | {"steps": [run("public")["steps"][0] | {"compensate": undo},
                                        {"id": "end", "fail": {"code": "no"}}]}
    for job in (computed, rolled_back):
        job = submit(daemon, job, "--tenant", "acme")
        wait_for("the step parks", lambda job=job: "may not use" in daemon.ask(
            "GET", f"/v1/jobs/{job}/why", tenant="acme")[1], interval=0.2)
    require(not (daemon.place / "ran").exists(), "another tenant has run the command")

    done = wait_for_state(daemon, submit(daemon, computed), "succeeded")

    require_in("pushed with [secret]", json.dumps(done))
    require(TOKEN not in json.dumps([done, daemon.get(f"/v1/jobs/{done['id']}/logs")]), done)


@case("X36: the doctor names a definition whose tenant has lost a command", ("program",), COMMANDS)
def _(daemon):
    start(daemon)
    daemon.stepctl("--tenant", "acme", "apply", "-",
                   given=json.dumps({"kind": "workflow", "name": "release"} | run("shared")))
    require("definition_not_granted" not in daemon.ask("GET", "/v1/doctor")[1], "a false finding")
    daemon.stop()
    config = daemon.place / "stepd.toml"
    config.write_text(config.read_text("utf-8").replace(', "acme"', ""), "utf-8")

    daemon.start()

    require_in(["definition_not_granted", "release", "acme"], daemon.ask("GET", "/v1/doctor")[1])


@case("X36: servers and gateways and signing keys serve only their tenants",
      ("mail", "http", "sms", "grpc"), SERVERS)
def _(daemon):
    start(daemon)
    mail = {"to": ["ada@example.com"], "subject": "Hello", "text": "Hello"}
    for kind, args in (("mail.send", mail), ("mail.send", mail | {"server": "office"}),
                       ("sms.send", {"to": "+491701234567", "text": "Hello"}),
                       ("grpc.call", {"server": "office", "method": "shop.Orders/Place"}),
                       ("http.request", {"url": "http://127.0.0.1:1/", "method": "POST",
                                         "body": "{}", "sign": "hook"})):
        job = {"delay": "1h", "steps": [step("it", kind, args)]}
        submit(daemon, job)
        require_in("not_granted", post(daemon, job, "acme")[1])
    checked = run_stepd(daemon, "--check-config")
    require("office" in checked.stdout and "made-up" not in checked.stdout, checked)


if __name__ == "__main__":
    sys.exit(main())
