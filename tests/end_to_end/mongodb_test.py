"""The mongodb plugin against a real server: check-backs, commands, the outbox and bad input."""

import contextlib
import json
import sys
import time
from pathlib import Path

from case import (SETTLED, case, children_of, main, require, require_in, run_stepd, shown, step,
                  submit, wait_for, wait_for_state)
from database_servers import PASSWORD, Mongodb
from mongodb_wire import MongoClient, MongoError, Timestamp

PLUGINS = ("demo", "mongodb")
QUICKLY = {"attempts_max": 1000, "initial": "10ms", "max": "200ms"}


def start(daemon, **databases):
    """Each keyword is a database's name, and its value the rest of its table."""
    (daemon.place / "stepd.toml").write_text("".join(
        f'[database."{name}"]\ndriver = "mongodb"\n{rest}\n' for name, rest in databases.items()))
    daemon.start()


def set_up(daemon, server, database, name, *flags):
    script = daemon.stepctl(*flags, "database", "table", name).stdout
    server.run_script(database, script * 2)
    require_in("is ready: MongoDB ", daemon.stepctl(*flags, "database", "test", name).stdout)


def require_not_ready(daemon, name, *words):
    tested = daemon.stepctl("database", "test", name, check=False)
    require(tested.returncode == 1, tested)
    require_in(words, tested.stderr)
    return tested.stderr


def errors(daemon, job):
    return [entry["error"] for entry in daemon.journal(job)
            if entry["type"] == "call_ended" and entry["error"]]


def prepare(daemon, database="orders-default", tenant=None, status=201):
    job = {"name": "mail", "transaction": {"database": database, "check_after": "1m"},
           "steps": [step("mail", "demo.greet", {"name": {"$ref": "/steps/transaction/output"}})]}
    found, text = daemon.ask("POST", "/v1/jobs", json.dumps(job), tenant=tenant)
    require(found == status, text)
    return json.loads(text)


def write_barrier(client, job, database="orders_default"):
    client.command(database, {"insert": "stepd_once", "documents": [
        {"_id": job["execute_key"], "state": "done", "output": '"Ada"', "job": job["id"],
         "call_number": 0, "at_unix_ms": time.time() * 1000}]})


def check(daemon, job):
    status, text = daemon.ask("POST", f"/v1/jobs/{job['id']}:check", '{"wait": "0s"}')
    require(status < 300, text)


def require_no_answer(daemon, job, code):
    def has_failed():
        check(daemon, job)
        return code in [error["code"] for error in errors(daemon, job["id"])]

    wait_for(f"the check-back fails with {code}", has_failed, interval=0.2)
    require(shown(daemon, job["id"])["state"] == "prepared", shown(daemon, job["id"]))


def require_decision(daemon, job, state):
    def ended():
        check(daemon, job)
        return shown(daemon, job["id"])["state"] in SETTLED

    wait_for("the job settles", ended, interval=0.2)
    found = shown(daemon, job["id"])
    require(found["state"] == state, found)
    require(state == "discarded" or found["output"] == {"text": "hello Ada"}, found)


def require_failure(code, action, *arguments):
    try:
        action(*arguments)
    except MongoError as error:
        return require_in(f"'code': {code}", str(error))
    raise AssertionError(f"{arguments} did not fail")


def fail_commands(server, mode, *commands, **how):
    """Makes the server fail these commands of stepd, whose URL has appName=stepd."""
    server.command("admin", {"configureFailPoint": "failCommand", "mode": mode, "data": {
        "failCommands": list(commands), "appName": "stepd", **how}})


NO_MAJORITY = {"writeConcernError": {"code": 64, "errmsg": "waiting for replication timed out"}}


@contextlib.contextmanager
def without_majority(server):
    """Writes succeed on the primary, but no majority has them until the block ends."""
    server.command("admin", {"setDefaultRWConcern": 1, "defaultWriteConcern": {"w": 1}})
    server.command("admin", {"configureFailPoint": "disableSnapshotting", "mode": "alwaysOn"})
    yield
    server.command("admin", {"configureFailPoint": "disableSnapshotting", "mode": "off"})
    server.command("other", {"insert": "wake", "documents": [{}]})


def check_setup(daemon, server):
    """Without the collection, or with another name in it, nothing is decided or created."""
    job = prepare(daemon)
    require_not_ready(daemon, "orders-default", "stepctl database table orders-default")
    require_no_answer(daemon, job, "table_missing")
    require_in("stepd_once", daemon.stepctl("database", "tidy", "orders-default",
                                            check=False).stderr)
    listed = server.command("orders_default", {"listCollections": 1})
    require(not listed["cursor"]["firstBatch"], listed)
    server.create_tables("orders_default", "orders-copy", outbox=False)
    require_not_ready(daemon, "orders-default", "it is orders-copy", "updateOne")
    require_no_answer(daemon, job, "table_other_name")
    server.command("orders_default", {"drop": "stepd_once"})
    set_up(daemon, server, "orders_default", "orders-default")
    require(len(server.find("orders_default", "stepd_once")) == 1, "the test left a document")
    require_decision(daemon, job, "discarded")


def check_decisions(daemon, server, client):
    for end, state in ((client.commit, "succeeded"), (client.abort, "discarded")):
        job = prepare(daemon)
        client.begin()
        write_barrier(client, job)
        require_no_answer(daemon, job, "database_locked")
        end()
        require_decision(daemon, job, state)

    # A late barrier is a write conflict in an older transaction, and a duplicate in a new one.
    job = prepare(daemon)
    client.begin()
    client.find("orders_default", "stepd_once")
    require_decision(daemon, job, "discarded")
    require_failure(112, write_barrier, client, job)
    client.begin()
    require_failure(11000, write_barrier, client, job)

    # A failover could still lose the void or the barrier.
    voided, committed = prepare(daemon), prepare(daemon)
    with without_majority(server):
        with MongoClient(server.port) as careless:
            write_barrier(careless, committed)
        for job in (voided, committed):
            require_no_answer(daemon, job, "database_failed")
    require_decision(daemon, voided, "discarded")
    require_decision(daemon, committed, "succeeded")

    job = prepare(daemon)
    fail_commands(server, "alwaysOn", "insert", errorCode=10107)
    require_no_answer(daemon, job, "read_only")
    fail_commands(server, "off")
    require_decision(daemon, job, "discarded")


def check_tidy(daemon, server):
    """12,000 old documents are more than two batches; one in ten belongs to a step, and stays."""
    before = len(server.find("orders_default", "stepd_once"))
    server.command("orders_default", {"insert": "stepd_once", "documents": [
        {"_id": f"k{n}/{'transaction' if n % 10 else 'it'}/execute", "at_unix_ms": 1000}
        for n in range(12_000)]})
    tidied = daemon.stepctl("--output", "json", "database", "tidy", "orders-default").stdout
    require(json.loads(tidied)["removed"] == 10_800, tidied)
    require(len(server.find("orders_default", "stepd_once")) == before + 1200, "others are gone")


@case("P2 P5 P6 P7 P8 P12 P13: MongoDB decides whether a job runs", PLUGINS)
def _(daemon):
    with Mongodb(lifetime=200) as server:
        (daemon.place / "password").write_text(PASSWORD + "\n")
        url = server.new_database("orders_{tenant}", "stepd") + "&appName=stepd&w=1"
        start(daemon, **{"orders-{tenant}": f'url = "{url}"\npassword_file = "password"'})
        check_setup(daemon, server)
        with MongoClient(server.port) as client:
            check_decisions(daemon, server, client)
        check_tidy(daemon, server)

        set_up(daemon, server, "orders_acme", "orders-acme", "--tenant", "acme")
        prepare(daemon, "orders-acme", status=422)
        jobs = {"orders_acme": prepare(daemon, "orders-acme", "acme"),
                "orders_default": prepare(daemon)}
        for database, job in jobs.items():
            with MongoClient(server.port) as client:
                client.begin()
                write_barrier(client, job, database)
                client.commit()
        server.kill()
        require_no_answer(daemon, jobs["orders_default"], "cannot_connect")
        server.start()
        require_decision(daemon, jobs["orders_default"], "succeeded")
        daemon.stepctl("--tenant", "acme", "job", "check", jobs["orders_acme"]["id"], "--wait",
                       "0s")
        wait_for("the other tenant's job succeeds", lambda: '"succeeded"' in daemon.ask(
            "GET", "/v1/jobs?name=mail", tenant="acme")[1])


def run_step(*commands, **more):
    return step("it", "mongodb.run", {"database": "shop", "commands": commands, **more},
                retry=QUICKLY)


def take(cups):
    return {"update": "shelf", "updates": [{"q": {"_id": 7}, "u": {"$inc": {"cups": -cups}}}]}


def require_cups(server, cups):
    require(server.find("shop", "shelf")[0]["cups"] == cups, server.find("shop", "shelf"))


def results_of(daemon, job):
    ended = wait_for_state(daemon, job, *SETTLED, "parked")
    require(ended["state"] == "succeeded", errors(daemon, job))
    return ended["output"]["results"]


def check_values(daemon):
    document = {"_id": {"$oid": "5f0000000000000000000001"}, "whole": 2**63 - 1, "part": 0.1,
                "price": {"$numberDecimal": "1.234567890123456789"}, "words": 'Bär "\0" \n',
                "at": {"$date": "2026-01-02T03:04:05Z"}, "list": [None, True, {"a": -1}]}
    many = [{"_id": n} for n in range(1001)]
    results = results_of(daemon, submit(daemon, {"steps": [run_step(
        {"insert": "things", "documents": [document]}, {"find": "things"},
        {"findAndModify": "shelf", "query": {}, "update": {"$set": {"cups": 10}}, "new": True},
        {"insert": "many", "documents": many},
        {"aggregate": "many", "pipeline": [{"$skip": 1}], "cursor": {}},
        {"delete": "things", "deletes": [{"q": {}, "limit": 0}]})]}))
    require([one["changed"] for one in results] == [1, 0, 1, 1001, 0, 1], results)
    require([one["rows"] for one in results]
            == [[], [document], [{"_id": 7, "cups": 10}], [], many[1:], []], results)


# libbson turns each of these into another value.
MALFORMED = [
    ("$numberDecimal", "19,99"), ("$numberDecimal", ""), ("$numberDecimal", "1e4294967297"),
    ("$numberDecimal", "1." + "2" * 40), ("$numberDecimal", "1\0002"), ("$numberDouble", "19,99"),
    ("$numberDouble", "1e-999"), ("$numberLong", ""), ("$oid", "65f00000000000000000000g"),
    ("$date", "2026-02-30T00:00:00Z"), ("$uuid", "0000000z-0000-0000-0000-000000000000"),
    ("$timestamp", {"t": 2**32, "i": 1}), ("$binary", {"base64": "AA==", "subType": "100"}),
    ("$regularExpression", {"pattern": "a", "options": "I"})]


def check_well_formed_values(daemon):
    """Each of these passes the checks against malformed values."""
    values = [{"$numberDecimal": text} for text in ("NaN", "-Infinity", "1.5E+3", "+.5")] + [
        {"$numberDouble": text} for text in ("NaN", "-Infinity", "1.5E+3", "+1")] + [
        {"$numberLong": "-9223372036854775808"}, {"$date": "2028-02-29T00:00:00+0200"},
        {"$date": {"$numberLong": "-1"}}, {"$uuid": "0000000A-0000-0000-0000-00000000000f"},
        {"$timestamp": {"t": 2**32 - 1, "i": 0}}, {"$binary": {"base64": "AA==", "subType": "0"}},
        {"$regex": "a", "$options": "gi"}, {"t": -1, "options": "any", "subType": "any"}]
    results_of(daemon, submit(daemon, {"steps": [
        run_step({"insert": "forms", "documents": [{"values": values}]})]}))
    dates = [{"$date": text} for text in ("2026-01-02T03:04:05+00:00", "2026-01-02 04:04:05+01",
                                          "1969-12-31 23:59:59.999500+00:00")]
    _, found = results_of(daemon, submit(daemon, {"steps": [run_step(
        {"insert": "dates", "documents": [{"at": dates}]}, {"find": "dates"})]}))
    require(found["rows"][0]["at"] ==
            [{"$date": "2026-01-02T03:04:05Z"}] * 2 + [{"$date": {"$numberLong": "-1"}}], found)


def check_inserted_operators(daemon):
    """A reference in a filter is a value, unless it is the whole filter (F10)."""
    def find(where, value):
        job = submit(daemon, {"args": {"v": value},
                              "steps": [run_step({"find": "shelf", "filter": where})]})
        return wait_for_state(daemon, job, *SETTLED)["steps"][0]

    reference, every = {"$ref": "/args/v"}, {"$ne": None}
    for where, value, count in (({"_id": reference}, 7, 1), (reference, {"_id": every}, 1),
                                ({"_id": reference}, {"$numberLong": "7"}, 1),
                                ({"_id": {"$eq": reference}}, every, 0)):
        require(len(find(where, value)["output"]["results"][0]["rows"]) == count, (where, value))
    for where in {"_id": reference}, {"$or": [{"_id": {"$cel": "args.v"}}]}:
        require_in("would run as an operator", find(where, every)["error"]["message"])


def check_refusals(daemon, server):
    for words, command in (
            ("first field", {"drop": "shelf"}), ("first field", []),
            ("writeConcern", {**take(1), "writeConcern": {"w": 0}}),
            ("$db", {**take(1), "$db": "other"}),
            ("Extended JSON", {"find": "shelf", "filter": {"_id": {"$oid": 5}}}),
            *((name, {"insert": "shelf", "documents": [{"value": {name: text}}]})
              for name, text in MALFORMED),
            ("$numberDecimal", {"find": "shelf", "filter": {"cups": "PRECISE"}}),
            ("11000", {"insert": "shelf", "documents": [{"_id": 7}]}),
            ("$nonsense", {"aggregate": "shelf", "pipeline": [{"$nonsense": 1}]}),
            ("1000 rows", {"find": "many"})):
        text = json.dumps({"steps": [run_step(take(1), command)]})
        status, answer = daemon.ask("POST", "/v1/jobs",
                                    text.replace('"PRECISE"', "1.234567890123456789"))
        require(status == 201, answer)
        job = wait_for_state(daemon, json.loads(answer)["id"], *SETTLED, "parked")["id"]
        require_in(["statement_refused", "/commands/1", words], json.dumps(errors(daemon, job)))
    closed = submit(daemon, {"steps": [run_step(take(1), database="closed")]})
    wait_for_state(daemon, closed, *SETTLED)
    require(errors(daemon, closed)[0]["code"] == "sql_steps_off", errors(daemon, closed))
    require_cups(server, 10)


def check_once(daemon, server):
    """A commit without a certain result, a write conflict and a compensation each count once."""
    fail_commands(server, {"times": 2}, "commitTransaction", **NO_MAJORITY)
    job = submit(daemon, {"steps": [run_step(take(1))]})
    require(results_of(daemon, job) == [{"changed": 1, "rows": []}], shown(daemon, job))
    require_in("majority", errors(daemon, job)[0]["message"])
    with MongoClient(server.port) as client:
        client.begin()
        client.command("shop", take(2))
        job = submit(daemon, {"steps": [run_step(take(3))]})
        first = wait_for("an attempt fails", lambda: errors(daemon, job))[0]
        require(first["code"] == "database_locked", first)
        client.commit()
    results_of(daemon, job)
    require_cups(server, 4)

    with without_majority(server):
        job = submit(daemon, {"steps": [run_step(take(0))]})
        wait_for("the commit waits", lambda: server.command("admin", {
            "currentOp": 1, "command.commitTransaction": 1, "secs_running": {"$gte": 1}})["inprog"],
            interval=0.2)
    results_of(daemon, job)

    job = submit(daemon, {"steps": [run_step(take(4), undo=[take(-4)]),
                                    step("wait", "demo.sleep", {"milliseconds": 600_000})]})
    wait_for("the cups are taken", lambda: server.find("shop", "shelf")[0]["cups"] == 0)
    fail_commands(server, {"times": 2}, "commitTransaction", **NO_MAJORITY)
    daemon.stepctl("job", "cancel", job)
    wait_for_state(daemon, job, *SETTLED)
    require_cups(server, 4)


@case("MongoDB commands run once, keep their values and are compensated", PLUGINS)
def _(daemon):
    with Mongodb(lifetime=200) as server:
        url = f'url = "{server.new_database("shop")}&appName=stepd"'
        start(daemon, shop=url + "\nsql_steps = true", closed=url)
        set_up(daemon, server, "shop", "shop")
        server.command("shop", {"insert": "shelf", "documents": [{"_id": 7, "cups": 0}]})
        check_values(daemon)
        check_well_formed_values(daemon)
        check_inserted_operators(daemon)
        check_refusals(daemon, server)
        check_once(daemon, server)


def row(name, content=None, **fields):
    return {"_id": name, "number": Timestamp(0, 0), "kind": "message", "type": "shop.ordered",
            "content": content or json.dumps({"is": name}), **fields}


def write_rows(writer, *rows, **options):
    writer.command("shop", {"insert": "stepd_outbox", "documents": list(rows), **options})


def messages(daemon, tenant="default"):
    _, text = daemon.ask("GET", "/v1/messages?type=shop.ordered&limit=1000", tenant=tenant)
    return [message["id"] for message in reversed(json.loads(text)["messages"])]


def outbox_reads(server):
    """How often stepd has looked for the rows of the tenant `default`, since the first call."""
    server.command("shop", {"profile": 2})
    looks = [entry["command"].get("filter", {}) for entry in server.find("shop", "system.profile")]
    return sum(look.get("tenant") == {"$in": ["default", None]} for look in looks)


def wait_until_fetched(server, left=0):
    # Without a query, MongoDB would only estimate the count.
    count = {"count": "stepd_outbox", "query": {"_id": {"$exists": True}}}
    wait_for("the outbox is fetched", lambda: server.command("shop", count)["n"] == left,
             interval=0.1)


@case("P15: what is committed in a MongoDB outbox is published once and in order", PLUGINS)
def _(daemon):
    with Mongodb(lifetime=200) as server, MongoClient(server.port) as slow:
        start(daemon, shop=f'url = "{server.new_database("shop")}"\noutbox = true\n'
              'tenants = ["default", "acme"]')
        doctor = daemon.stepctl("doctor", check=False).stdout
        require("no table stepd_once" in doctor and "does not need it" not in doctor, doctor)
        server.create_tables("shop", "shop", outbox=False)
        require_not_ready(daemon, "shop", "stepd_outbox", "stepctl database table shop")
        set_up(daemon, server, "shop", "shop")
        require_failure(121, write_rows, server, row("no number", number=None))
        daemon.kill()

        slow.begin()
        write_rows(slow, row("slow"))
        names = [f"row-{n}" for n in range(520, 0, -1)]
        large = json.dumps({"padding": "x" * 200_000})
        job = {"name": "mail", "steps": [step("it", "demo.greet", {"name": "Ada"})]}
        write_rows(server, *map(row, names), *(row(f"large-{n}", large) for n in range(6)),
                   row("theirs", tenant="acme"), row("nobodys", tenant="other"),
                   row("job", json.dumps(job), kind="job"), row("typo", '{"stpes": 1}', kind="job"))
        write_rows(server, row("no-json", "{"), row("huge", "x" * 2_000_000),
                   row("no-text", {"a": 1}, number="one"), bypassDocumentValidation=True)
        generated = row("")
        del generated["_id"]
        write_rows(server, {**generated, "type": "shop.other"})
        daemon.start()
        wait_for("a message is published", lambda: messages(daemon))
        daemon.kill()
        daemon.start()
        wait_until_fetched(server, left=1)
        with without_majority(server):
            write_rows(server, row("unsafe"))
            wait_for("the outbox is read twice", lambda: outbox_reads(server) >= 2, interval=0.2)
            require("unsafe" not in messages(daemon), "a row without a majority was published")
        wait_until_fetched(server, left=1)
        slow.commit()
        write_rows(server, row(names[0]))  # as after a restore
        wait_until_fetched(server, left=1)

        expected = [*names, *(f"large-{n}" for n in range(6)), "unsafe", "slow"]
        require(messages(daemon) == expected, messages(daemon))
        require(messages(daemon, "acme") == ["theirs"], messages(daemon, "acme"))
        require(len(daemon.get("/v1/messages?type=shop.other")["messages"]) == 1, "no ObjectId")
        wait_for("the job runs", lambda: daemon.get("/v1/jobs?name=mail&state=succeeded")["jobs"])
        require(len(daemon.get("/v1/jobs?name=mail")["jobs"]) == 1, "the job was started twice")
        wait_for("the refused job is parked", lambda: daemon.get("/v1/jobs?state=parked")["jobs"])
        wait_for("the invalid rows are dead letters",
                 lambda: daemon.stepctl("--output", "json", "message", "dead").stdout.count(
                     "says nothing that could be done") == 3, interval=0.2)


KNOWN_OPTIONS = ("ssl=false&w=majority&retryWrites=true&appName=a&maxPoolSize=5&minPoolSize=1&"
                 "readPreference=primary&wTimeoutMS=5&uuidRepresentation=standard&"
                 "authMechanism=SCRAM-SHA-256&journal=true&waitQueueTimeoutMS=5&"
                 "readConcernLevel=majority&directConnection=true&maxIdleTimeMS=5")


@case("a standalone MongoDB and bad URLs are reported without their passwords", PLUGINS)
def _(daemon):
    with Mongodb(standalone=True) as server:
        host = f"127.0.0.1:{server.port}"
        urls = {"alone": (server.new_database("shop"), "standalone", "replica set"),
                "wrong": (server.new_database("shop", "stepd:hunter2"), "Authentication failed"),
                "unnamed": (f"mongodb://stepd:hunter2@{host}", "names no database"),
                "escape": (f"mongodb://stepd:hunter2%zz@{host}/shop", "percent-encoded"),
                "option": (f"mongodb://stepd:hunter2@{host}/shop?w", "percent-encoded"),
                "typo": (server.new_database("shop") + "&tsl=true", "unknown option tsl"),
                "shared": (server.new_database("shop") + "&" + KNOWN_OPTIONS, "standalone"),
                "sql": (f"mysql://stepd:hunter2@{host}/shop", "mongodb://")}
        start(daemon, **{name: f'url = "{url}"' for name, (url, *_) in urls.items()})
        said = [require_not_ready(daemon, name, *words) for name, (_, *words) in urls.items()]
        server.create_tables("shop", "alone")
        require_no_answer(daemon, prepare(daemon, "alone"), "no_transactions")
        doctor = daemon.stepctl("doctor", check=False).stdout
        require_in("standalone", doctor)
        printed = run_stepd(daemon, "--check-config").stdout
        require_in(f"stepd@{host}", printed)
        text = "".join([*said, doctor, printed, daemon.log.read_text()])
        require("hunter2" not in text and PASSWORD not in text, text)
        for process in children_of(daemon.process_id()):
            require(not Path(f"/dev/shm/mongoc-{process}").exists(), "counters would be left")


if __name__ == "__main__":
    sys.exit(main())
