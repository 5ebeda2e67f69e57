"""DTM's clients at stepd: what they send is what dtmcli sends, and they get what it expects."""

import http.client
import json
import re
import sqlite3
import sys
import urllib.parse

from broker_servers import free_ports
from case import (case, main, require, require_in, shown, step, submit, wait_for,
                  wait_for_state)
from connector import require_refused
from dtm_client import BASE, HOUR, Participant, ask, saga, status_of, wait_for_status


@case("a message of a DTM client leaves when its transaction is committed", plugins=("dtm",))
def message_two_phases(daemon):
    daemon.start()
    shop = Participant({"/committed": [(500, "not now")] * 100})

    def message(gid, seconds=HOUR):
        return {"gid": gid, "trans_type": "msg", "timeout_to_fail": seconds, "retry_interval": 1,
                "steps": [{"action": shop.at("/mail")}], "payloads": ['{"to": "a"}'],
                "query_prepared": shop.at("/committed")}

    require(ask(daemon, "POST", "prepare", message("one"))[0] == 200, "not prepared")
    require(ask(daemon, "POST", "prepare", message("one"))[0] == 200, "a repeat is refused")
    require(status_of(daemon, "one") == "prepared" and not shop.calls, shop.calls)
    require(ask(daemon, "POST", "submit", message("one"))[0] == 200, "not submitted")
    wait_for_status(daemon, "one", "succeed")
    require(shop.heard() == [("/mail", "action")], shop.heard())

    # The application dies before it submits: its database is asked, until it answers.
    require(ask(daemon, "POST", "prepare", message("two", 1))[0] == 200, "not prepared")
    daemon.kill()
    shop.answers["/committed"] = [(500, "not now")]
    daemon.start()
    wait_for_status(daemon, "two", "succeed")
    _, *asked, sent = shop.heard()  # The killed daemon may have asked, too.
    require(len(asked) >= 2 and set(asked) == {("/committed", "msg")}
            and sent == ("/mail", "action"), shop.heard())

    shop.answers["/committed"] = [(409, '{"dtm_result":"FAILURE"}')]
    require(ask(daemon, "POST", "prepare", message("three"))[0] == 200, "not prepared")
    require(ask(daemon, "POST", "abort", message("three"))[0] == 200, "not aborted")
    require(status_of(daemon, "three") == "failed", "its status is another")
    require(ask(daemon, "POST", "submit", message("three"))[0] == 409, "submitted when aborted")


@case("branches of a DTM client share their connections", plugins=("dtm",))
def connections_are_kept(daemon):
    daemon.start()
    bank = Participant()

    answer = ask(daemon, "POST", "submit", saga(bank, "g", *["/in"] * 10, wait_result=True))

    require(answer[0] == 200 and len(bank.connections) < 10, f"{answer} {bank.connections}")


@case("a saga of a DTM client may have no branch or a long interval", plugins=("dtm",))
def unusual_sagas(daemon):
    daemon.start()
    bank = Participant()

    for each in (saga(bank, "empty"), saga(bank, "patient", "/in", retry_interval=600)):
        answer = ask(daemon, "POST", "submit", each | {"wait_result": True})
        require(answer[0] == 200, answer)


@case("participants of a DTM client are asked by JSON-RPC where it says so", plugins=("dtm",))
def json_rpc_branches(daemon):
    daemon.start()
    bank = Participant({"/rpc": [(200, '{"error": {"code": -32902}}'), (200, "no JSON"),
                                 (200, '{"error": {"code": -32901}}')]})
    steps = [{"action": bank.at("/rpc?method=In"), "compensate": bank.at("/rpc?method=Undo")}]

    answer = ask(daemon, "POST", "submit", saga(
        bank, "g", "/rpc", steps=steps, protocol="json-rpc", wait_result=True, retry_interval=1))

    require(answer[0] == 425, answer)
    wait_for_status(daemon, "g", "failed")
    calls = [json.loads(body) for _, _, _, body in bank.calls]
    require([call["method"] for call in calls] == ["In", "In", "In", "Undo"], calls)
    require(calls[0]["params"] == {"amount": 0, "gid": "g", "trans_type": "saga",
                                   "branch_id": "01", "op": "action"}, calls)


@case("XA of a DTM client commits in the order of its branches", plugins=("dtm",))
def xa(daemon):
    daemon.start()
    bank = Participant()
    for gid in ("yes", "no"):
        transaction = {"gid": gid, "trans_type": "xa"}
        require(ask(daemon, "POST", "prepare", transaction)[0] == 200, "not prepared")
        for number in ("01", "02"):
            answer = ask(daemon, "POST", "registerXaBranch", {
                "gid": gid, "trans_type": "xa", "branch_id": number, "url": bank.at("/xa")})
            require(answer[0] == 200, answer)
        ask(daemon, "POST", "submit" if gid == "yes" else "abort", transaction)
        wait_for_status(daemon, gid, "succeed" if gid == "yes" else "failed")

    heard = [(asked["branch_id"], asked["op"], method) for _, asked, method, _ in bank.calls]
    require(heard == [("01", "commit", "POST"), ("02", "commit", "POST"),
                      ("01", "rollback", "POST"), ("02", "rollback", "POST")], heard)


@case("a message of a DTM client goes to all who have subscribed to its topic", plugins=("dtm",))
def topics(daemon):
    daemon.start()
    shop = Participant()
    message = {"gid": "m", "trans_type": "msg", "steps": [{"action": "topic://Orders"}],
               "payloads": ["{}"], "wait_result": True}
    require(ask(daemon, "POST", "submit", message)[0] == 500, "there is no such topic")
    for path in ("/mail", "/stock"):
        url = urllib.parse.quote(shop.at(path), safe="")
        require(ask(daemon, "GET", f"subscribe?topic=Orders&url={url}&remark=")[0] == 200, url)

    call = {"jsonrpc": "2.0", "id": "1", "method": "submit", "params": message}
    status, text = daemon.ask("POST", "/api/json-rpc", json.dumps(call))

    require(status == 200 and json.loads(text)["error"] is None, text)
    require(shop.heard() == [("/mail", "action"), ("/stock", "action")], shop.heard())
    url = urllib.parse.quote(shop.at("/mail"), safe="")
    require(ask(daemon, "GET", f"unsubscribe?topic=Orders&url={url}")[0] == 200, "still there")
    require(ask(daemon, "DELETE", "topic/Orders")[0] == 200, "still there")
    require(ask(daemon, "POST", "submit", message | {"gid": "n"})[0] == 500, "still there")


@case("a DTM server runs and undoes a saga of steps that stepd offers", plugins=("dtm", "bank"))
def handed_over(daemon):
    port, = free_ports(1)
    # It is its own DTM server: what that asks for is all the same to both sides.
    (daemon.place / "stepd.toml").write_text(f"""
[audit]
submits = true
[dtm]
listen_without_token = "tcp:127.0.0.1:{port}"
steps = ["bank.open", "bank.transfer_out", "bank.transfer_in"]
[plugin.dtm]
server = "http://127.0.0.1:{port}{BASE}"
steps_at = "http://127.0.0.1:{port}/api/dtmsteps"
[egress.dtm]
allow_own_ports = true
[plugin.bank]
folder = "{daemon.place}/ledgers"
""", encoding="utf-8")
    daemon.start()
    for account, cents in (("A-01", 100), ("B-01", 0)):
        opened = submit(daemon, ("bank.open", {"account": account, "cents": cents}), "--wait")
        require(shown(daemon, opened)["state"] == "succeeded", account)

    def transfer(account, *more):
        return {"name": "handed over", "steps": [step("dtm", "dtm.saga", {"steps": [
            {"step": "bank.transfer_out", "args": {"account": "A-01", "cents": 30}},
            {"step": "bank.transfer_in", "args": {"account": account, "cents": 30}}]}), *more]}

    def cents(account):
        books = sqlite3.connect(daemon.place / f"ledgers/{account[0]}.sqlite")
        found = books.execute("SELECT balance FROM accounts WHERE account = ?", (account,))
        return found.fetchone()[0]

    wait_for_state(daemon, submit(daemon, transfer("B-01")), "succeeded")
    undone = wait_for_state(daemon, submit(daemon, transfer("B-99")), "compensated")
    require_in("has undone the transaction", json.dumps(undone))
    later = step("late", "bank.transfer_in", {"account": "B-99", "cents": 1})
    wait_for_state(daemon, submit(daemon, transfer("B-01", later)), "compensated")
    require((cents("A-01"), cents("B-01")) == (70, 30), f"{cents('A-01')} {cents('B-01')}")

    closing = "/api/dtmsteps/bank.close?gid=a&branch_id=01&op=action"
    status, answer = daemon.ask("POST", closing, "{}")
    require(status == 500, answer)
    require_in("may not call bank.close", answer)


def hand_over_to(daemon, server):
    """Starts the daemon and a job of two branches; the server also stands for stepd's steps. The
    lists of addresses do not apply to these configured URLs."""
    (daemon.place / "stepd.toml").write_text(
        '[egress]\ndeny = ["*"]\n'
        f'[plugin.dtm]\nserver = "{server.at("")}"\nsteps_at = "{server.at("")}"\n',
        encoding="utf-8")
    daemon.start()
    return submit(daemon, ("dtm.saga", {"steps": [{"step": "a.out", "args": {}},
                                                  {"step": "a.in", "args": {}}]}))


@case("a saga that a DTM server has ended is found when its answer was lost", plugins=("dtm",))
def handed_over_twice(daemon):
    server = Participant({"/submit": [(502, "lost"), *[(409, "FAILURE")] * 100],
                          "/query": [(200, '{"transaction": {"status": "succeed"}}')]})

    wait_for_state(daemon, hand_over_to(daemon, server), "succeeded")


@case("a job that is cancelled takes back what a DTM server is still running", plugins=("dtm",))
def handed_over_and_cancelled(daemon):
    server = Participant({"/query": [(200, '{"transaction": {"status": "submitted"}}')] * 100})
    job = hand_over_to(daemon, server)
    wait_for("the server has the saga", lambda: len(server.calls) > 1)

    daemon.stepctl("job", "cancel", job)
    wait_for_state(daemon, job, "cancelled", "compensated")

    gid = json.loads(server.calls[0][3])["gid"]
    undone = [(path, asked["gid"]) for path, asked, _, _ in server.calls
              if asked.get("op") == "compensate"]
    require(undone == [("/a.in", gid), ("/a.out", gid)], server.calls)

    # A job can neither choose another path there nor borrow the connection.
    sideways = {"steps": [{"step": "a.out?gid=other&op=compensate", "args": {}}]}
    require_refused(daemon, "dtm.saga", sideways, "bad_step", "not the name of a step type")
    answer = ask(daemon, "POST", "submit", {"gid": "m", "trans_type": "msg", "wait_result": True,
                                            "steps": [{"action": server.at("/a.out")}],
                                            "payloads": ["{}"]})
    require_in("egress.deny", answer[1]["message"])


@case("D2: no transaction of a DTM client is lost over kills", plugins=("dtm",))
def kills(daemon):
    daemon.start()
    bank = Participant()
    gids = [f"order-{number}" for number in range(120)]
    for number, gid in enumerate(gids):
        # Each third one cannot be done.
        if number % 3 == 0:
            bank.answers[f"/in-{number}"] = [(409, "FAILURE")] * 10
        if number % 30 == 29:
            daemon.kill()
            daemon.start()
        answer = ask(daemon, "POST", "submit", saga(
            bank, gid, f"/out-{number}", f"/in-{number}", retry_interval=1))
        require(answer[0] == 200, answer)

    for number, gid in enumerate(gids):
        wait_for_status(daemon, gid, "failed" if number % 3 == 0 else "succeed")
    heard = bank.heard()
    for number in range(len(gids)):
        for path in (f"/out-{number}", f"/in-{number}"):
            require((path, "action") in heard, f"{path} was not called")
            is_undone = (f"{path}/undo", "compensate") in heard
            require(is_undone == (number % 3 == 0), f"{path} is undone: {is_undone}")


@case("what is no transaction is refused as DTM does", plugins=("dtm",))
def refusals(daemon):
    daemon.start()
    for body, part in (({}, "gid"), ({"gid": "a", "trans_type": "magic"}, "trans_type"),
                       ({"gid": "a", "trans_type": "saga", "steps": [1]}, "steps")):
        status, answer = ask(daemon, "POST", "submit", body)
        require(status == 500, answer)
        require_in(part, answer["message"])
    status, answer = ask(daemon, "POST", "registerBranch",
                         {"gid": "none", "trans_type": "tcc", "branch_id": "01"})
    require(status == 409, answer)
    require_in(["no trans with gid: none", "FAILURE"], answer["message"])
    require(ask(daemon, "GET", "nothing")[0] == 404, "there is nothing")


@case("DTM clients need no token at a port of theirs", plugins=("dtm",),
      config='[dtm]\nlisten_without_token = "tcp:127.0.0.1:0"\n')
def own_port(daemon):
    daemon.start()
    port = int(wait_for("stepd logs its port", lambda: re.search(
        r"tcp:127\.0\.0\.1:(\d+)", daemon.log.read_text(encoding="utf-8")))[1])
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=20)
    for path, status in ((f"{BASE}/newGid", 200), (f"{BASE}/version", 200), ("/api/ping", 200),
                         ("/api/metrics", 200), ("/v1/jobs", 403), ("/v1/health", 403)):
        connection.request("GET", path)
        answer = connection.getresponse()
        answer.read()
        require(answer.status == status, f"{path}: {answer.status}")


if __name__ == "__main__":
    sys.exit(main())
