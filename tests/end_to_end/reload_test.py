#!/usr/bin/env python3
"""Reloading the configuration of a running daemon, and configuring one by variables."""

import json
import sqlite3
import sys
from pathlib import Path

from case import (case, children_of, deeds, lives, main, require, require_in, run_stepd, step,
                  submit, wait_for, wait_for_state)
from held_calls import Service, call
from recorder import Recorder
from step_server_support import (Steps, configure, output_of, post, remote_line, tables,
                                 wait_for_reason, wait_for_types, web_server)
from webhook_sender import (apply, require_accepted, require_refused, sender_to, webhook,
                            write_secret)


def reload(daemon, text):
    """Returns the answer, with its changes as one text each."""
    configure(daemon, text)
    answer = json.loads(daemon.stepctl("--output", "json", "config", "reload").stdout)
    return answer | {"changes": [f"{each['change']} {each['key']}" for each in answer["changes"]]}


def refusal(daemon, text):
    configure(daemon, text)
    answer = daemon.stepctl("config", "reload", check=False)
    require(answer.returncode == 1 and "nothing was changed" in answer.stderr, answer)
    return answer.stderr


def metric(daemon, name):
    return next(float(line.split()[1]) for line in daemon.ask("GET", "/metrics")[1].splitlines()
                if line.startswith(f"stepd_config_{name} "))


def secret(name, *steps):
    return f'[secret.{name}]\nfile = "{name}.secret"\nsteps = {json.dumps(steps)}\n'


def database(name, file, more=""):
    return f'[database.{name}]\ndriver = "sqlite"\nfile = "{file}"\nsql_steps = true\n{more}\n'


def databases(daemon):
    return [each["name"] for each in daemon.get("/v1/databases")["databases"]]


def check_invalid_files(daemon):
    valid = 'log_level = "debug"\n' + secret("bank", "demo.greet")
    require_in(["stepd.toml:5: secret.bank.tenant", "tenants"],
               refusal(daemon, valid + 'tenant = "acme"\n'))
    require_in("stepd.toml:5: is not TOML", refusal(daemon, valid + "[secret\n"))
    (daemon.place / "stepd.toml").unlink()
    status, text = daemon.ask("POST", "/v1/config:reload")
    require(status == 422 and "is not a file that can be read" in text, text)
    require(metric(daemon, "last_reload_successful") == 0, "the metric shows no failure")
    require(deeds(daemon, "reload_config")[0]["outcome"] == "invalid_configuration", "not audited")


def check_secrets(daemon):
    greets = step("it", "demo.greet", {"name": {"$secret": "bank"}})
    require(post(daemon, greets)[0] == 422, "an invalid file has added the secret")
    write_secret(daemon.place, "bank", "open-sesame-4711")
    answer = reload(daemon, secret("bank", "demo.greet"))
    require(answer["changes"] == ["added secret.bank"], answer)
    schema = daemon.get("/v1/openapi.json")["components"]["schemas"]["ConfigReload"]
    require(set(answer) == set(schema["required"]) == set(schema["properties"]) - {"warnings"},
            schema)
    require(metric(daemon, "last_reload_successful") == 1, "the metric shows a failure")
    require_in("added secret.bank", deeds(daemon, "reload_config")[0]["details"])
    require(output_of(daemon, "demo.greet", greets["args"]) == {"text": "hello [secret]"}, "unread")
    waiting = submit(daemon, {"steps": [step("gate", "wait.event", {"key": "go"}), greets]})

    require(reload(daemon, "")["changes"] == ["removed secret.bank"], "it is not removed")
    require(post(daemon, greets)[0] == 422, "a removed secret is accepted")
    require(daemon.ask("POST", "/v1/events", json.dumps({"key": "go"}))[0] < 300, "no event")
    wait_for_reason(daemon, waiting, "there is no [secret.bank]")
    refused = submit(daemon, ("demo.refuse", {"code": "no", "message": "open-sesame-4711"}))
    failed = wait_for_state(daemon, refused, "failed")["steps"][0]
    require_in("[secret]", json.dumps(failed["error"]))
    require("sesame" not in daemon.log.read_text(), "a removed secret is in the log")


def check_quotas(daemon):
    """One job is unsettled already."""
    answer = reload(daemon, "[quotas]\nunsettled_jobs_max = 1\n")
    require(answer["changes"] == ["added quotas"], answer)
    wait_for("the quota refuses", lambda: post(daemon, step("it", "demo.noop"))[0] == 429)
    reload(daemon, "")
    output_of(daemon, "demo.noop")


def check_restart_keys(daemon):
    text = 'log_level = "off"\nworkers = 3\n[retry.saga]\nattempts_max = 2\n'
    for changes in (["changed log_level"], []):
        answer = reload(daemon, text)
        require((answer["changes"], answer["needs_restart"]) ==
                (changes, ["retry.saga.attempts_max", "workers"]), answer)
    require(metric(daemon, "keys_needing_restart") == 2, "the metric does not count the keys")
    logged = daemon.log.read_text()
    said = daemon.stepctl("config", "reload")
    require_in(f"host {answer['host']} reloaded {answer['file']}: nothing changed", said.stdout)
    require_in("restarted: retry.saga.attempts_max, workers", said.stderr)
    require(daemon.log.read_text() == logged, "the log is not off")
    require(reload(daemon, "")["needs_restart"] == [], "an undone edit needs a restart")
    require_in("configuration reloaded", daemon.log.read_text()[len(logged):])


@case("X70: a reload applies secrets and quotas and the log level or nothing", ("demo", "wait"))
def _(daemon):
    daemon.start()
    check_invalid_files(daemon)
    check_secrets(daemon)
    check_quotas(daemon)
    check_restart_keys(daemon)


def remote_step(url, more=""):
    return f'[plugin.remote.steps."api.call"]\nurl = "{url}"\ntimeout = "1h"\n{more}\n'


def check_running_call(daemon, old, new):
    old.hold("held")
    held = submit(daemon, {"steps": [call("held"), call("after", step_id="next")]})
    old.wait_for_active("held")
    old_process, = children_of(daemon.process_id())

    require_in("plugin.remote: the plugin",
               refusal(daemon, 'log_level = "warn"\n' + remote_step("nonsense")))
    wait_for_state(daemon, submit(daemon, {"steps": [call("before")]}), "succeeded")
    answer = reload(daemon, remote_step(new.url))
    require((answer["changes"], answer["plugins"]) ==
            (['changed plugin.remote.steps."api.call".url'], ["remote"]), answer)
    wait_for_state(daemon, submit(daemon, {"steps": [call("beside")]}), "succeeded")
    old.release()
    wait_for_state(daemon, held, "succeeded")
    require((old.names(), new.names()) == (["held", "before"], ["beside", "after"]), new.names())
    wait_for("the old process ends", lambda: not lives(old_process))


def check_rotated_token(daemon):
    partner = Recorder()
    text = secret("token") + remote_step(partner.url, 'token = {"$secret" = "token"}')
    for token in ("first-sesame", "second-sesame"):
        write_secret(daemon.place, "token", token)
        require(reload(daemon, text)["plugins"] == ["remote"], "the plugin keeps its token")
        partner.script.append((200, {}, b'{"outcome": "succeeded"}'))
        output_of(daemon, "api.call")
        require(partner.taken[-1][1]["Authorization"] == f"Bearer {token}", partner.taken)
    require(reload(daemon, text)["plugins"] == [], "an unchanged plugin got a new process")


def check_step_servers(daemon):
    def serving(text):
        steps = Steps(token=False)
        steps.step("shop.greet")(lambda: text)
        return web_server(steps.wsgi)

    with serving("first") as first, serving("second") as second:
        answer = reload(daemon, tables(shop=first))
        require_in("added plugin.remote.servers.shop", answer["changes"])
        wait_for_types(daemon, "shop.greet")
        require(output_of(daemon, "shop.greet") == "first", "the new server is not called")
        reload(daemon, "")
        wait_for_types(daemon)
        reload(daemon, tables(shop=second))
        wait_for_types(daemon, "shop.greet")
        require(output_of(daemon, "shop.greet") == "second", "the old address is called")


def check_replaced_build(daemon, old, new):
    reload(daemon, remote_step(old.url, "compensate = true"))
    saga = submit(daemon, {"steps": [call("pinned"), step("gate", "nobody.serves")]})
    wait_for("the first build is called", lambda: old.names("pinned"))
    version, file = remote_line(daemon)["version"].encode(), daemon.place / "plugins/remote.so"
    newer = daemon.place / "newer.so"
    newer.write_bytes(file.read_bytes().replace(version + b"\0", b"9" + version[1:] + b"\0"))
    newer.rename(file)
    wait_for("it is replaced", lambda: remote_line(daemon)["version"][0] == "9", interval=0.1)

    reload(daemon, remote_step(new.url, "compensate = true"))
    daemon.stepctl("job", "cancel", saga)
    wait_for("the replaced build uses the new address", lambda: new.names("undo pinned"))


@case("X70: a call ends in the old process while a reload changes step servers", ("remote",))
def _(daemon):
    old, new = Service(), Service()
    configure(daemon, remote_step("nonsense"))
    daemon.start()
    require(remote_line(daemon)["state"] == "refused", "the plugin has loaded")
    reload(daemon, remote_step(old.url))
    check_running_call(daemon, old, new)
    check_rotated_token(daemon)
    check_step_servers(daemon)
    check_replaced_build(daemon, old, new)
    require(daemon.stop() == 0, daemon.last_words())


LISTENER = '[webhooks]\nlisten = "tcp:127.0.0.1:0"\n'


def check_databases(daemon):
    def name_in(file):
        shop = sqlite3.connect(daemon.place / file, isolation_level=None)
        shop.executescript(f"CREATE TABLE named (name); INSERT INTO named VALUES ('{file}')")
        answer = reload(daemon, LISTENER + database("shop", file))
        require(answer["plugins"] == ["sqlite"] and databases(daemon) == ["shop"], answer)
        shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
        query = {"database": "shop", "statements": [{"sql": "SELECT * FROM named"}]}
        require_in(file, json.dumps(output_of(daemon, "sqlite.sql", query)))
        return shop

    name_in("first.db")
    shop = name_in("second.db")
    reload(daemon, LISTENER + database("shop", "second.db", "outbox = true"))
    shop.executescript(daemon.stepctl("database", "table", "shop").stdout)
    shop.execute("INSERT INTO stepd_outbox (id, kind, content) VALUES ('1', 'job', ?)",
                 [json.dumps({"name": "fetched", "steps": [step("it", "demo.noop")]})])
    wait_for("the new outbox is read", lambda: daemon.get("/v1/jobs?name=fetched")["jobs"])

    def checked():
        findings = daemon.get("/v1/doctor")["findings"]
        return [each for each in findings if each["check"] == "databases"]

    require(checked(), "the doctor does not know the new database")
    require(reload(daemon, LISTENER)["changes"] == ["removed database.shop"], "it is not removed")
    require(databases(daemon) == [] and checked() == [], "the removed database is shown")
    fetcher, *_ = daemon.get("/v1/jobs?name=outbox")["jobs"]
    wait_for_state(daemon, fetcher["id"], "failed", "succeeded")


def check_webhooks(daemon):
    with_secret = LISTENER + secret("hook") + "webhooks = true\n"
    write_secret(daemon.place)
    reload(daemon, with_secret)
    apply(daemon, webhook("push"))
    sender = sender_to(daemon, "push")
    require_accepted(sender.github("push", "1"))
    reload(daemon, LISTENER + secret("hook"))
    require_refused(sender.github("push", "2"), 503, "unavailable")
    reload(daemon, with_secret)
    require_accepted(sender.github("push", "2"))


@case("X70: a reload reaches databases and outboxes and webhooks", ("demo", "sqlite"), LISTENER)
def _(daemon):
    daemon.start()
    check_databases(daemon)
    check_webhooks(daemon)


@case("X70: a plugin in the daemon's process keeps its tables until the restart",
      ("remote", "sqlite"))
def _(daemon):
    def text(url, name):
        return ('in_process = ["*"]\n' + secret("token") + database(name, "shop.db") +
                remote_step(url, 'token = {"$secret" = "token"}'))

    service = Service()
    write_secret(daemon.place, "token", "first-sesame")
    configure(daemon, text(service.url, "old"))
    daemon.start()

    answer = reload(daemon, text(service.url + "other", "new") + secret("more"))
    require((answer["changes"], answer["plugins"], answer["needs_restart"]) == (
        ["added secret.more"], [],
        ["database.new", "database.old", 'plugin.remote.steps."api.call".url']), answer)
    require(databases(daemon) == ["old"], databases(daemon))
    output_of(daemon, "api.call", {"name": "still"})
    write_secret(daemon.place, "token", "second-sesame")
    for _ in range(2):
        answer = reload(daemon, text(service.url, "old"))
        require(answer["needs_restart"] == ["plugin.remote"], answer)


@case("X71: variables configure the daemon and reach no plugin", config='environment = ["*"]\n')
def _(daemon):
    plain = daemon.command
    daemon.command = ["env", "STEPD_CONFIG_WORKER=sesame", *plain]
    refused = run_stepd(daemon)
    require(refused.returncode == 2 and "sesame" not in refused.stderr, refused)
    require_in("STEPD_CONFIG_WORKER: worker: is not a known key", refused.stderr)
    daemon.command = ["env", "BANK=open-sesame", "STEPD_CONFIG_SECRET__BANK__ENV=BANK",
                      "STEPD_CONFIG_SECRET__BANK__STEPS=demo.noop,demo.greet",
                      "STEPD_CONFIG_LOG_LEVEL=warn", *plain]
    daemon.start()

    answer = reload(daemon, 'environment = ["*"]\nlog_level = "debug"\n')
    require(answer["changes"] == answer["needs_restart"] == [], answer)
    greeting = output_of(daemon, "demo.greet", {"name": {"$secret": "bank"}})
    require(greeting == {"text": "hello [secret]"}, greeting)
    plugin, = children_of(daemon.process_id())
    inherited = Path(f"/proc/{plugin}/environ").read_bytes()
    require(b"BANK=open" in inherited and b"STEPD_CONFIG_" not in inherited, "it inherits them")


if __name__ == "__main__":
    sys.exit(main())
