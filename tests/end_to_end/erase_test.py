#!/usr/bin/env python3
"""`stepctl erase`: a marker in a customer's data is found nowhere afterwards."""

import json
import os
import re
import shutil
import sqlite3
import subprocess
import sys
from pathlib import Path
from typing import Any

from case import (SETTLED, Daemon, case, deeds, main, require, require_in, require_sqlite, step,
                  submit, wait_for, wait_for_state, wait_for_step)
from postgres import Cluster, postgres_program
from stores import back_up, count_in_store, edit_store, on_postgres, restore, store_contents

HERE = Path(__file__).resolve().parent
PLUGINS = ("demo", "wait", "message")
# The markers are numbers, because the state of the saga demo.counter is one.
HERS, HIS = "917355017", "828466018"
TEXT = {"$ref": "/args/body/text"}


def post(daemon: Daemon, path: str, tenant: str = "default", **body: Any) -> Any:
    status, text = daemon.ask("POST", f"/v1/{path}", json.dumps(body), tenant=tenant)
    require(status < 300, text)
    return json.loads(text)


def erase(daemon: Daemon, *flags: str, code: int = 0) -> Any:
    ended = daemon.stepctl("--output", "json", "erase", "--yes", *flags, check=False)
    require(ended.returncode == code, ended)
    return json.loads(ended.stdout)


def left(result: Any, why: str) -> set[str]:
    return {record["id"] for record in result[why]["records"]}


def jobs(daemon: Daemon, query: str = "") -> list[str]:
    return [job["id"] for job in daemon.get(f"/v1/jobs?limit=1000&{query}")["jobs"]]


def settle(daemon: Daemon) -> None:
    wait_for("all jobs have settled", lambda: all(
        job["state"] in SETTLED for job in daemon.get("/v1/jobs?limit=1000")["jobs"]))


def tagged(customer: str, *steps: Any, **more: Any) -> Any:
    return {"tags": {"customer": customer}, "steps": steps, **more}


def counter(daemon: Daemon, correlation: str, total: str) -> str:
    """Returns the job of the saga instance, once its state has this total."""
    path = f"/v1/sagas/demo.counter?correlation={correlation}"
    wait_for("the saga has counted", lambda: total in json.dumps(
        json.loads(daemon.ask("GET", path)[1]).get("saved")))
    return str(daemon.get(path)["job"])


def subscribe(daemon: Daemon) -> None:
    post(daemon, "subscriptions", type="shop.billed", workflow={
        "name": "bill", "steps": [step("it", "demo.refuse", {"message": TEXT})]})
    post(daemon, "subscriptions", type="shop.joined", workflow={
        "name": "welcome", "expressions": True,
        "tags": {"customer": {"$ref": "/args/correlation"}}, "steps": [
            step("loop", "demo.undoable", {"note": TEXT}, for_each="[1, 2]"),
            step("child", "demo.undoable_many", {"notes": [TEXT]}),
            step("function", "app.spread", {"text": TEXT}),
            step("saga", "message.publish",
                 {"type": "demo.tick", "body": {"by": {"$cel": "int(args.body.text)"}}}),
            step("form", "wait.event", {"key": {"$text": "form/${args.correlation}"}})]})


def join(daemon: Daemon, customer: str, marker: str) -> list[bool]:
    """Sends the customer's message and event, and says whether they were repeats."""
    body = {"text": marker, "long": f"{marker} " * 2000}
    return [post(daemon, "messages", type="shop.joined", id=f"m{marker[0]}", body=body,
                 correlation=customer, headers={"from": marker})["repeated"],
            post(daemon, "events", key=f"form/{customer}", id=f"e{marker[0]}",
                 data=body)["repeated"]]


def serve(daemon: Daemon, customer: str, marker: str) -> None:
    environment = os.environ | {"STEPD_SERVER": daemon.server,
                                "PYTHONPATH": str(HERE.parents[1] / "sdk/python/src")}
    with subprocess.Popen([sys.executable, "-B", HERE / "erase_app.py"], env=environment) as worker:
        try:
            wait_for("the worker has connected", lambda: daemon.get("/v1/workers")["workers"])
            join(daemon, customer, marker)
            daemon.stepctl("job", "cancel", counter(daemon, customer, marker))
            settle(daemon)
            daemon.stepctl("job", "rerun", jobs(daemon, "name=bill")[0])
            daemon.stepctl("job", "undo", jobs(daemon, f"tag=customer={customer}")[0])
            settle(daemon)
        finally:
            worker.terminate()


def routes_with(daemon: Daemon, marker: str, ids: list[str]) -> set[str]:
    """Returns the GET routes that show the marker."""
    subjects = {"{id}": ids, "{message}": ["m8", "m9"],
                "{saga}": [f"demo.counter?correlation={name}" for name in ("C-17", "C-18")]}
    found = set()
    for route, methods in daemon.get("/v1/openapi.json")["paths"].items():
        if "get" not in methods or route.endswith((":watch", ":connect")):
            continue
        name = "".join(re.findall("{.*}", route))
        if any(marker in daemon.ask("GET", route.replace(name, subject))[1]
               for subject in subjects.get(name, [""])):
            found.add(route)
    return found


def is_stored(daemon: Daemon, marker: str) -> bool:
    """Searches a new backup or dump, and on SQLite the store's files too."""
    file = back_up(daemon)
    stored = (subprocess.check_output([postgres_program("pg_restore"), "--file=-", file])
              if on_postgres() else file.read_bytes() + store_contents(daemon))
    file.unlink()
    return marker.encode() in stored or marker.encode().hex().encode() in stored


def erases_one_customer(daemon: Daemon, *flags: str) -> None:
    daemon.start()
    subscribe(daemon)
    serve(daemon, "C-18", HIS)
    his_jobs = jobs(daemon)
    serve(daemon, "C-17", HERS)
    ids = jobs(daemon)
    routes = routes_with(daemon, HERS, ids)
    require({"/v1/jobs/{id}/logs", "/v1/sagas/{saga}", "/v1/dead-letters", "/v1/events"} <= routes,
            routes)
    asked = daemon.stepctl("erase", *flags, check=False)
    require_in([f"erase {len(his_jobs)} jobs", "1 event and 1 dead letter", "--yes"], asked.stderr)
    require(jobs(daemon) == ids, "counting has removed jobs")
    logged = daemon.log.stat().st_size

    said = daemon.stepctl("erase", "--yes", *flags).stdout

    require_in(["message ids", "1 event id", "sagas", "audit log"], said)
    require(("free space" in said) == on_postgres(), said)
    require(not (still := routes_with(daemon, HERS, ids)), still)
    require(not is_stored(daemon, HERS) and is_stored(daemon, HIS), "the wrong marker is stored")
    require(routes_with(daemon, HIS, ids) == routes, "his data is incomplete")
    require(routes_with(daemon, "C-17", ids) - {"/v1/openapi.json"}
            == {"/v1/sagas", "/v1/sagas/{saga}"}, "more than the saga's name has her id")
    require(join(daemon, "C-17", HERS) == [True, True] and jobs(daemon) == his_jobs, jobs(daemon))
    require_in(f"by={flags[0][2:]} jobs={len(his_jobs)}", deeds(daemon, "erase_data")[0]["details"])
    require(erase(daemon, *flags)["matched"] == 0, "something is erased twice")
    daemon.stepctl("doctor", "--deep")
    daemon.stop()
    log = daemon.log.read_bytes()[logged:].decode()
    require("records erased" in log and "C-17" not in log, log)


@case("D15: nothing of a tag is left to find", PLUGINS)
def _(daemon: Daemon) -> None:
    erases_one_customer(daemon, "--tag", "customer=C-17")


@case("D15: nothing of a correlation id is left to find", PLUGINS)
def _(daemon: Daemon) -> None:
    erases_one_customer(daemon, "--correlation", "C-17")


@case("D15: unsettled and shared records stay and are named", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    post(daemon, "subscriptions", type="a.slow", workflow={
        "name": "slow", "steps": [step("it", "wait.event", {"key": "go"})]})
    for customer in ("C-17", "C-18"):
        post(daemon, "subscriptions", type="a.news",
             workflow=tagged(customer, step("it", "demo.noop"), name=customer))
        submit(daemon, tagged(customer, step("it", "message.publish", {
            "type": "demo.tick", "correlation": "all", "body": {"by": 111}})), "--wait")
    saga = counter(daemon, "all", "222")
    daemon.stepctl("job", "cancel", saga)
    post(daemon, "messages", type="a.news", id="news", body={"price": 5})
    settle(daemon)
    submit(daemon, tagged("C-17", step("it", "message.publish", {"type": "a.slow", "id": "slow"}),
                          name="first"), "--wait")
    (first,), (slow,) = jobs(daemon, "name=first"), jobs(daemon, "name=slow")

    result = erase(daemon, "--tag", "customer=C-17", code=1)

    require(result["jobs"] == 2 and left(result, "shared") == {saga, "news"}, result)
    require(left(result, "unsettled") == {first, "slow", slow}, result)
    post(daemon, "events", key="go")
    wait_for_state(daemon, slow, "succeeded")
    require(erase(daemon, "--tag", "customer=C-17")["matched"] == 4, "the rest is not found")
    require(len(jobs(daemon)) == 3, "his two jobs and the saga are not what is left")
    require_in("price", daemon.ask("GET", "/v1/messages/news")[1])


@case("D15: a correlation id finds a job whose message has expired",
      config='[retention]\nmessages = "1s"\n')
def _(daemon: Daemon) -> None:
    daemon.start()
    post(daemon, "subscriptions", type="a.a",
         workflow={"name": "a", "steps": [step("it", "demo.noop")]})
    post(daemon, "messages", type="a.a", correlation="C-1")
    post(daemon, "messages", type="a.a", correlation="C-17", body={"friend": "C-1"})
    post(daemon, "events", key="C-1")
    kept = jobs(daemon)[:1]
    wait_for("the messages have expired", lambda: count_in_store(daemon, "letter") == 0)

    result = erase(daemon, "--correlation", "C-1")

    require((result["messages"], result["events"], jobs(daemon)) == (1, 1, kept), result)


@case("D15: a tenant is erased in pieces and an interrupted erasure is repeated")
def _(daemon: Daemon) -> None:
    daemon.start()
    job = tagged("C-17", step("it", "demo.greet", {"name": HERS}), key="k")
    other = submit(daemon, tagged("C-17", step("it", "demo.noop")))
    acme = ("--tenant", "acme")
    submit(daemon, job, *acme, "--wait")
    submit(daemon, {"args": {"names": [HERS] * 520}, "steps": [
        step("it", "demo.greet", {"name": HERS}, for_each="args.names", parallel=64)]}, *acme)
    daemon.stepctl(*acme, "job", "submit", "-",
                   given=(json.dumps({"steps": job["steps"]}) + "\n") * 500)
    wait_for("all have settled", lambda: not count_in_store(daemon, "job WHERE settled_at IS NULL"))
    for body in ({}, {"tag": ""}, {"tag": "a="}, {"all": False}, {"all": True, "tag": "a=b"}):
        require(daemon.ask("POST", "/v1/erase", json.dumps(body))[0] == 422, body)
    require(daemon.ask("POST", "/v1/erase", '{"all": true, "expect": 2}')[0] == 409, "no count")
    require_in("--tenant NAME --all", daemon.stepctl("erase", "--all", "-y", check=False).stderr)
    daemon.stop()
    last = "SELECT max(id) AS id FROM job WHERE parent IS NULL"
    edit_store(daemon, f"CREATE TRIGGER pin BEFORE DELETE ON job WHEN old.id = ({last}) "
                       "BEGIN SELECT raise(ABORT, 'pinned'); END",
               f"CREATE TABLE pin AS {last}; ALTER TABLE pin ADD FOREIGN KEY (id) REFERENCES job")
    daemon.start()

    stopped = daemon.stepctl(*acme, "erase", "--all", "--yes", check=False)
    daemon.kill()
    edit_store(daemon, "DROP TRIGGER pin", "DROP TABLE pin")
    daemon.start()
    result = erase(daemon, *acme, "--all")

    require_in("can be repeated", stopped.stderr)
    require(0 < result["jobs"] <= 200, result)
    require(post(daemon, "jobs", "acme", **job)["existing"], "the key is free")
    require(count_in_store(daemon, "job") == 1 and jobs(daemon) == [other], jobs(daemon))
    require(not is_stored(daemon, HERS), "the marker is stored")


@case("D15: an untagged job that has worked for another customer stays", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    daemon.stepctl("apply", "-", given=json.dumps(
        tagged("C-18", step("it", "demo.noop"), kind="workflow", name="his")))
    post(daemon, "subscriptions", type="a.night",
         workflow=tagged("C-17", step("it", "demo.noop"), name="hers"))
    post(daemon, "subscriptions", type="a.night", workflow={"name": "batch", "steps": [
        {"id": "each", "workflow": "his", "for_each": "[1, 2]"}]})
    post(daemon, "messages", type="a.night", id="night")
    settle(daemon)
    require(count_in_store(daemon, "job_tag WHERE tag = 'customer=C-18'") == 2, "none is his")

    result = erase(daemon, "--tag", "customer=C-17", code=1)

    require(result["matched"] == 1 and left(result, "shared") == {"night"}, result)
    require_in("stepd_erased_records_total 1\n", daemon.ask("GET", "/metrics")[1])


@case("D15: a job from an outbox is erased with its row", ("demo", "sqlite"),
      '[database.shop]\ndriver = "sqlite"\nfile = "shop.db"\noutbox = true\n')
def _(daemon: Daemon) -> None:
    daemon.start()
    shop = sqlite3.connect(daemon.place / "shop.db", timeout=30)
    shop.executescript(daemon.stepctl("database", "table", "shop").stdout)

    def commit(*rows: tuple[str, str]) -> None:
        with shop:
            shop.executemany("INSERT INTO stepd_outbox (id, kind, content) VALUES (?, 'job', ?)", [
                (name[0], json.dumps(tagged(customer, step("it", "demo.greet", {"name": name}))))
                for customer, name in rows])
        wait_for("only the outbox is at work", lambda: jobs(daemon, f"tag=customer={rows[-1][0]}")
                 and count_in_store(daemon, "job WHERE settled_at IS NULL") == 1
                 and not shop.execute("SELECT id FROM stepd_outbox").fetchall())

    commit(("C-17", HERS), ("C-18", HIS))

    result = erase(daemon, "--tag", "customer=C-17")

    require((result["jobs"], result["messages"]) == (2, 1), result)
    commit(("C-17", HERS), ("C-19", "7"))
    require(not is_stored(daemon, HERS) and is_stored(daemon, HIS), "the wrong marker is stored")


@case("D15: a correlation id finds a message that came before its saga")
def _(daemon: Daemon) -> None:
    shutil.copy(daemon.build / "tests/carts.so", daemon.place / "plugins")
    daemon.start()
    for cart in (HERS, HIS):
        post(daemon, "messages", type="carts.paid", id=cart[0], body={"cart": int(cart)})

    result = erase(daemon, "--correlation", HERS)

    require((result["matched"], result["dead_letters"]) == (1, 1), result)
    post(daemon, "messages", type="carts.paid", id=HERS[0], body={"cart": int(HERS)})
    require(not is_stored(daemon, HERS), "the marker is stored")
    require_in(HIS, daemon.ask("GET", f"/v1/messages/{HIS[0]}")[1])
    require_in("stepd_early_letters 1\n", daemon.ask("GET", "/metrics")[1])


@case("D15: what running work comes to need during an erasure stays", PLUGINS)
def _(daemon: Daemon) -> None:
    daemon.start()
    job = {"name": "a", "steps": [step("it", "demo.noop")]}
    daemon.stepctl("job", "submit", "-", given=(json.dumps(job) + "\n") * 200)
    post(daemon, "subscriptions", type="a.a", workflow=job)
    post(daemon, "messages", type="a.a", id="m", body={"text": HERS})
    post(daemon, "events", key="k", id="e", data=HERS)
    settle(daemon)
    last = jobs(daemon)[0]
    running = submit(daemon, ("wait.event", {"key": "go"}))
    daemon.stop()
    # The first transaction of the erasure links the records of the second to the running job.
    its_id = "(SELECT id FROM job WHERE settled_at IS NULL)"
    link = (f"UPDATE job SET parent = {its_id}, parent_step = 0 WHERE id = (SELECT job FROM letter)"
            f" AND id <> {its_id}; UPDATE letter SET job = {its_id};"
            f" UPDATE event SET given_to = {its_id}")
    edit_store(daemon, f"CREATE TRIGGER link AFTER DELETE ON job BEGIN {link}, given_step = 0,"
                       " given_call = 1; END",
               f"CREATE FUNCTION link() RETURNS trigger AS 'BEGIN {link}; RETURN NULL; END'"
               " LANGUAGE plpgsql;"
               " CREATE TRIGGER link AFTER DELETE ON job EXECUTE FUNCTION link()")
    daemon.start()
    require(left(post(daemon, "erase", all=True), "unsettled") == {running}, "linked too early")

    result = erase(daemon, "--tenant", "default", "--all", code=1)

    require(left(result, "unsettled") == {running, last, "m", "e"}, result)
    require(result["matched"] == 200 and count_in_store(daemon, "job") == 2, result)
    for path in ("/v1/messages/m", "/v1/events"):
        require_in(HERS, daemon.ask("GET", path)[1])


@case("D15: a running job keeps no erased rows alive and survives a kill")
def _(daemon: Daemon) -> None:
    require_sqlite("journal rows that are stored together")
    daemon.start()
    running = submit(daemon, {"steps": [step("first", "demo.noop"),
                                        step("hold", "demo.sleep", {"milliseconds": 3600000})]})
    wait_for_step(daemon, running, "hold", "running")
    submit(daemon, tagged("C-17", step("greet", "demo.greet", {"name": HERS}),
                          step("last", "demo.noop")), "--wait")
    journal = daemon.journal(running)

    erase(daemon, "--tag", "customer=C-17")

    require(not is_stored(daemon, HERS), "the marker is stored")
    later = submit(daemon, ("demo.noop",))
    daemon.kill()
    daemon.start()
    wait_for_state(daemon, later, "succeeded")
    require(daemon.journal(running)[:len(journal)] == journal, daemon.journal(running))


@case("D15: one host erases what another has run", PLUGINS)
def _(daemon: Daemon) -> None:
    require_sqlite("a cluster that it starts itself")
    with Cluster(daemon, 2) as cluster:
        one, other = cluster.start()
        subscribe(one)
        serve(one, "C-17", HERS)
        ids = jobs(one)

        erase(other, "--tag", "customer=C-17")

        require(not routes_with(one, HERS, ids), "the first host shows the marker")
        require(join(one, "C-17", HERS) == [True, True] and not jobs(one), jobs(one))
        submit(one, ("demo.noop",), "--wait")
        one.stop()
        one.start()
        marks = [[mark.name for mark in host.state.glob(".stepd-erasures/*-tag-*")]
                 for host in (one, other)]
        require(len(marks[0]) == 1 and marks[0] == marks[1], f"the hosts have the marks {marks}")


@case("D19: a folder of backups that has missed a mark gets it with its next backup", PLUGINS)
def _(daemon):
    require_sqlite("stepctl backup")
    daemon.start()
    folder = daemon.place / "backups"
    folder.mkdir()
    daemon.stepctl("backup", folder / "one")
    wait_for_state(daemon, submit(daemon, tagged("C-17", step("it", "demo.noop"))), "succeeded")
    away = folder.rename(daemon.place / "unmounted")

    require(erase(daemon, "--tag", "customer=C-17")["unmarked_backups"] == [str(folder)], "no word")

    away.rename(folder)
    daemon.stepctl("backup", folder / "two")
    require(len(list(folder.glob(".stepd-erasures/*-tag-*"))) == 1, list(folder.rglob("*")))


@case("D19: a restore repeats the erasures that its backup lacks", PLUGINS)
def _(daemon):
    def note(customer: str, marker: str, *flags: str) -> str:
        job = tagged(customer, step("it", "demo.greet", {"name": marker}))
        return submit(daemon, job, *flags)

    daemon.start()
    kept = note("C-18", HIS)
    note("C-17", HERS)
    note("C-19", HERS, "--tenant", "acme", "--wait")
    post(daemon, "messages", type="shop.left", body={"text": HERS}, correlation="C-20")
    settle(daemon)
    backup = back_up(daemon)
    erase(daemon, "--tag", "customer=C-17")
    erase(daemon, "--correlation", "C-20")
    erase(daemon, "--tenant", "acme", "--all")
    daemon.stop()
    names = " ".join(map(str, daemon.place.rglob(".stepd-erasures/*")))
    require(names and "C-" not in names and "acme" not in names, names)
    marks = shutil.move(daemon.state / ".stepd-erasures", daemon.place / "marks")

    restore(daemon, backup)
    if on_postgres():  # The host's disk outlives the database. With SQLite it is lost.
        daemon.state.mkdir(0o700, exist_ok=True)
        shutil.move(marks, daemon.state / ".stepd-erasures")
    daemon.start()

    require(jobs(daemon) == [kept], jobs(daemon))
    if not on_postgres():  # The restored store may be a test copy.
        before = set(daemon.place.glob(".stepd-erasures/*"))
        wait_for_state(daemon, note("C-21", "scrubbed"), "succeeded")
        erase(daemon, "--tag", "customer=C-21")
        require(set(daemon.place.glob(".stepd-erasures/*")) == before, "it marks the original")
    backup.unlink()
    require(not is_stored(daemon, HERS), "the store has her data")
    returned = wait_for_state(daemon, note("C-17", "again"), "succeeded")["id"]
    newer = back_up(daemon)
    daemon.stop()
    restore(daemon, newer)
    daemon.start()
    require(jobs(daemon) == [returned, kept], jobs(daemon))


if __name__ == "__main__":
    sys.exit(main())
