"""DTM's protocol over HTTP, its calls for operators, and stepd's own features on its jobs."""

import base64
import http.client
import json
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from case import (SETTLED, case, deeds, listen_on_port, main, require, require_in, wait_for,
                  wait_for_state)
from dtm_checks import CHECKS, HOUR, hurry
from dtm_client import (BASE, HttpWire, Participant, ask, branch, run_checks, saga, same, status_of,
                        wait_for_status)


@case("Y3: DTM's clients and participants see over HTTP what they see with DTM", plugins=("dtm",))
def _(daemon):
    run_checks(daemon, HttpWire(), CHECKS)


def http_participants(scene):
    daemon = scene.daemon
    bank = Participant()
    # No retry may add a call, or take the answer that is meant for another message.
    once = {"trans_type": "msg", "wait_result": True, "retry_interval": HOUR, "request_timeout": 60}
    bank.answers = {"/307": [(307, "", "/kept?x=1")], "/302": [(302, "", bank.at("/got"))],
                    "/loop": [(308, "", "/loop")] * 20, "/204": [(204, "")],
                    "/busy": [(409, "ONGOING")], "/no": [(200, "余额不足 FAILURE")]}
    moved = saga(bank, "a b&c", "/307", "/302", wait_result=True)
    moved["steps"] += [{"action": bank.at("/basic").replace("//", "//ann:p%40ss@")},
                       {"action": bank.at("/old?own=1"), "data": "old"}]
    moved["payloads"].append("")

    scene.expect("success", "submit", moved)

    same([(path, method, body) for path, _, method, body in bank.calls],
         [("/307", "POST", '{"amount": 0}'), ("/kept", "POST", '{"amount": 0}'),
          ("/302", "POST", '{"amount": 1}'), ("/got", "GET", ""), ("/basic", "GET", ""),
          ("/old", "POST", "old")])
    same(bank.calls[5][1], {"own": "1", "gid": "a b&c", "trans_type": "saga", "branch_id": "04",
                            "op": "action"})
    same(bank.headers[4]["Authorization"], "Basic " + base64.b64encode(b"ann:p@ss").decode())
    same(ask(daemon, "GET", "query?gid=a+b%26c")[1]["transaction"]["payloads"][3], "old")
    for path, kind in (("/loop", "error"), ("/204", "error"), ("/busy", "ongoing")):
        scene.expect(kind, "submit", saga(bank, path, path, **once))
    same(sum(path == "/loop" for path, *_ in bank.calls), 10)
    refused = scene.expect("failure", "submit", saga(bank, "no", "/no", wait_result=True))
    same(refused.message, f"url:{bank.at('/no')} return failed: 余额不足 FAILURE")
    for megabytes, kind in ((2, "ongoing"), (17, "error")):
        bank.answers["/long"] = [(200, "x" * (megabytes << 20) + "FAILURE")]
        scene.expect(kind, "submit", saga(bank, f"long-{kind}", "/long", **once))
    calls = len(bank.calls)
    bare = [{"action": bank.at("/a.B/C").removeprefix("http://")}]
    scene.expect("error", "submit", saga(bank, "bare", "/", **once), steps=bare)
    same(len(bank.calls), calls)


def json_rpc(scene):
    def error_of(text):
        answer = json.loads(scene.daemon.ask("POST", "/api/json-rpc", text)[1])
        return answer["error"] and answer["error"]["code"]

    def call(method, params, **more):
        return error_of(json.dumps({"jsonrpc": "2.0", "id": "1", "method": method, "params": params,
                                    **more}))

    tcc = scene.transaction("tcc", "a", wait_result=True, timeout_to_fail=HOUR)
    same([call("newGid", None), call("prepare", tcc), call("abort", tcc), call("submit", tcc),
          call("submit", tcc | {"trans_type": "magic"}), call("query", tcc),
          call("newGid", None, jsonrpc="1.0"), call("newGid", None, id=""), error_of("{")],
         [None, None, None, -32901, -32603, -32601, -32600, -32600, -32700])
    same(ask(scene.daemon, "GET", "query")[0], 500)


def verbs(scene):
    daemon = scene.daemon

    def refusal(*words):
        done = daemon.stepctl("job", *words, check=False)
        same(done.returncode, 1)
        return done.stderr

    scene.answers = {"Confirm": ["error"]}
    xa, abandoned, submitted = (
        scene.transaction(trans_type, name, timeout_to_fail=HOUR, retry_interval=HOUR)
        for trans_type, name in (("xa", "xa"), ("tcc", "abandoned"), ("tcc", "submitted")))
    for each in (xa, abandoned, submitted):
        scene.expect("success", "prepare", each)
        wait_for_state(daemon, scene.job(each), "waiting")
        scene.register(each, "01")
        daemon.stepctl("job", "pause", scene.job(each))
        scene.register(each, "02")
    require_in("abort", refusal("skip", scene.job(xa), "branches", "--reason", "why"))

    daemon.stepctl("job", "cancel", scene.job(xa), "--reason", "wrong account")
    daemon.stepctl("job", "abandon", scene.job(abandoned), "branches", "--reason", "why")
    for each in (abandoned, submitted):
        daemon.stepctl("job", "resume", scene.job(each))
    scene.expect("error", "submit", submitted, wait_result=True)

    wait_for_state(daemon, scene.job(xa), "cancelled")
    same((scene.heard(xa), scene.facts(xa)["rollback_reason"]),
         (["01 rollback", "02 rollback"], "wrong account"))
    scene.reaches(abandoned, "failed")
    same(scene.heard(abandoned), ["02 cancel", "01 cancel"])
    require_in("must be confirmed", refusal("cancel", scene.job(submitted)))
    hurry(scene, submitted, "succeed")
    require_in("final", refusal("undo", scene.job(submitted)))
    done = scene.transaction("saga", "saga", "Out", wait_result=True)
    scene.expect("success", "submit", done)
    for each in (xa, done):
        require_in("new gid", refusal("rerun", scene.job(each)))
    daemon.stepctl("job", "undo", scene.job(done))
    scene.reaches(done, "failed")
    same(scene.rows(done), [("01", "compensate", "succeed"), ("01", "action", "succeed")])


def paused_tcc(scene, name):
    """Its step does not see a submit."""
    tcc = scene.transaction("tcc", name, timeout_to_fail=HOUR)
    scene.expect("success", "prepare", tcc)
    job = scene.job(tcc)
    wait_for_state(scene.daemon, job, "waiting")
    scene.daemon.stepctl("job", "pause", job)
    scene.register(tcc, "01")
    return tcc, job


def cancel_after_submit(scene):
    daemon = scene.daemon
    (tcc, job), (undecided, _) = paused_tcc(scene, "a-1"), paused_tcc(scene, "a-2")
    scene.expect("success", "submit", tcc)

    for words in (("cancel", job), ("abandon", job, "branches", "--reason", "why"),
                  ("cancel", "--prefix", f"dtm/{tcc['gid'][:-1]}", "--yes")):
        done = daemon.stepctl("job", *words, check=False)
        require_in("must be confirmed", done.stdout + done.stderr)
    daemon.stepctl("job", "resume", job)

    wait_for_state(daemon, job, "succeeded")
    scene.reaches(undecided, "failed")
    same((scene.heard(tcc), scene.heard(undecided)), (["01 confirm"], ["01 cancel"]))


def cancel_races_submit(scene):
    """Exactly one of the two is accepted, and the job and its branches end as that one says."""
    for number in range(12):
        tcc = scene.transaction("tcc", number, timeout_to_fail=HOUR)
        scene.expect("success", "prepare", tcc)
        job = scene.job(tcc)
        wait_for_state(scene.daemon, job, "waiting")
        scene.register(tcc, "01")
        verb, body, end = (("cancel", "{}", "cancelled") if number % 2 else
                           ("abandon", '{"step": "branches", "reason": "why"}', "compensated"))

        with ThreadPoolExecutor(1) as pool:
            asked = pool.submit(scene.daemon.ask, "POST", f"/v1/jobs/{job}:{verb}", body)
            for _ in range(number // 2):  # The submit comes a little later in each round.
                scene.daemon.ask("GET", "/v1/health")
            submitted = scene.wire.call("submit", **tcc).kind == "success"

        same(asked.result()[0], 409 if submitted else 200)
        same(wait_for_state(scene.daemon, job, *SETTLED)["state"],
             "succeeded" if submitted else end)
        same(set(scene.heard(tcc)), {"01 confirm" if submitted else "01 cancel"})


def stray_events(scene):
    daemon = scene.daemon
    tcc = scene.transaction("tcc", "a", timeout_to_fail=HOUR)
    scene.expect("success", "prepare", tcc)
    job = scene.job(tcc)
    wait_for_state(daemon, job, "waiting")
    why = daemon.stepctl("job", "why", job).stdout
    same(("submit or abort" in why, "event send" in why), (True, False))
    for data in ("null", '{"forward": "yes"}', '{"branch": 7}'):
        daemon.stepctl("event", "send", f"dtm/{job}", "--data", data)
    scene.register(tcc, "01")

    scene.expect("failure", "abort", tcc, trans_type="msg")
    scene.expect("success", "abort", tcc)

    scene.reaches(tcc, "failed")
    same(scene.heard(tcc), ["01 cancel"])


def parked(scene):
    daemon = scene.daemon
    scene.answers = {"Cancel": "error"}
    tcc = scene.transaction("tcc", "a", timeout_to_fail=HOUR, retry_interval=HOUR, wait_result=True)
    scene.expect("success", "prepare", tcc)
    scene.register(tcc, "01")
    scene.expect("error", "abort", tcc)
    job = scene.job(tcc)
    daemon.stepctl("job", "abandon", job, "branches", "--reason", "why")
    wait_for_state(daemon, job, "parked")

    done = daemon.stepctl("job", "resolve", job, "branches", "--undone", "--reason", "why",
                          check=False)

    require_in(["would not be called", "forceStop"], done.stderr)
    same((scene.operate("forceStop", tcc), scene.facts(tcc)["status"]), (200, "failed"))


@case("Y2: DTM's HTTP details hold and stepd's verbs are safe on its jobs", plugins=("dtm",))
def _(daemon):
    run_checks(daemon, HttpWire(), [http_participants, json_rpc, verbs, cancel_after_submit,
                                    cancel_races_submit, stray_events, parked])


def pages_of(daemon, call, field, position=""):
    page = ask(daemon, "GET", f"{call}&position={position}")[1]
    later = pages_of(daemon, call, field, page["next_position"]) if page["next_position"] else []
    return [page[field], *later]


def check_lists(daemon, bank):
    def gids(query):
        return [each["gid"] for page in pages_of(daemon, f"all?{query}", "transactions")
                for each in page]

    ask(daemon, "POST", "submit", saga(bank, "done", "/in", wait_result=True))
    between = round(time.time() * 1000) + 5
    wait_for("that time is over", lambda: time.time() * 1000 > between + 5)
    daemon.stepctl("job", "submit", "-", given='{"steps": [{"id": "a", "step": "dtm.void"}]}')
    ask(daemon, "POST", "prepare", {"gid": "open", "trans_type": "tcc", "timeout_to_fail": HOUR})
    for gid in ("slow", "slower"):
        bank.answers[f"/{gid}"] = [(500, "down")]
        ask(daemon, "POST", "submit", saga(bank, gid, f"/{gid}", wait_result=True,
                                           retry_interval=HOUR))
    same([gids(query) for query in (
        "limit=1", "status=submitted", "status=succeed", "transType=tcc", "gid=open",
        f"createTimeEnd={between}", f"createTimeStart={between}&transType=saga")],
        [["slower", "slow", "open", "done"], ["slower", "slow"], ["done"], ["open"], ["open"],
         ["done"], ["slower", "slow"]])
    same(len(ask(daemon, "GET", "all?limit=3")[1]["transactions"]), 3)
    same(ask(daemon, "GET", "all?limit=many")[0], 500)

    same([ask(daemon, "GET", f"resetCronTime?{query}")[1]
          for query in ("timeout=7200", "limit=1", "")],
         [{"succeed_count": count, "has_remaining": more}
          for count, more in ((0, False), (1, True), (1, False))])
    for gid in ("slow", "slower"):
        wait_for_status(daemon, gid, "succeed")
    same(status_of(daemon, "open"), "prepared")

    for query in ("subscribe?topic=b&url=http://a/1&remark=first+one", "subscribe?topic=a&url=u",
                  "subscribe?topic=b&url=http://a/2", "unsubscribe?topic=a&url=u"):
        same(ask(daemon, "GET", query)[0], 200)
    (found,) = ask(daemon, "GET", "queryKV?cat=topics&key=b")[1]["kv"]
    same((found["cat"], found["k"], found["version"], json.loads(found["v"])),
         ("topics", "b", 2, [{"url": "http://a/1", "remark": "first one"},
                             {"url": "http://a/2", "remark": ""}]))
    same(pages_of(daemon, "scanKV?limit=1", "kv"),
         [[{"cat": "topics", "k": "a", "v": "[]", "version": 2}], [found]])
    same(ask(daemon, "GET", "queryKV?cat=other")[1], {"kv": []})


def check_alerts(daemon, bank):
    def alerts():
        return [json.loads(body) for path, _, _, body in bank.calls if path == "/alert"]

    bank.answers |= {"/in": [(425, ""), (500, "first"), (425, ""), (500, "second"), (409, "")],
                     "/in/undo": [(500, "first"), (409, "no")], "/asked": [(500, "down")] * 2}
    message = saga(bank, "asked", "/mail", trans_type="msg", query_prepared=bank.at("/asked"),
                   timeout_to_fail=1)
    ask(daemon, "POST", "prepare", message)
    ask(daemon, "POST", "submit", saga(bank, "alerted", "/in", retry_interval=1))
    wait_for_status(daemon, "asked", "succeed")
    wait_for_status(daemon, "alerted", "failed")

    same([(each["gid"], each["status"], each["branch"], each["retry_count"]) for each in alerts()],
         [("alerted", "submitted", bank.at("/in"), 2),
          ("alerted", "aborting", bank.at("/in/undo"), 2)])
    require_in("second", alerts()[0]["error"])


def check_roles(daemon, port):
    def status(role, method, path):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
        connection.request(method, path, '{"gid": "open"}' if method == "POST" else None,
                           {"Authorization": f"Bearer {tokens[role]}"})
        return connection.getresponse().status

    tokens = {role: daemon.stepctl("token", "add", role, "--role", role).stdout.strip()
              for role in ("observe", "submit", "operate")}
    same([status("observe", "GET", path) for path in ("/api/ping", "/api/metrics", f"{BASE}/all")],
         [200, 200, 403])
    for method, call in (("GET", "subscribe?topic=c&url=u"), ("GET", "unsubscribe?topic=c&url=u"),
                         ("DELETE", "topic/c"), ("GET", "resetCronTime"),
                         ("POST", "resetNextCronTime"), ("POST", "forceStop")):
        same([status(role, method, f"{BASE}/{call}") for role in ("submit", "operate")], [403, 200])
    deed = deeds(daemon, "dtm")[0]
    same((deed["actor"], deed["object"], deed["details"]),
         ("token:operate", "open", f"{BASE}/forceStop"))


@case("DTM's calls for operators and its alert webhook work", plugins=("dtm",))
def _(daemon):
    bank = Participant()
    (daemon.place / "stepd.toml").write_text(
        f'[plugin.dtm]\nalert_webhook = "{bank.at("/alert")}"\nalert_retry_limit = 2\n',
        encoding="utf-8")
    port = listen_on_port(daemon)

    check_lists(daemon, bank)
    check_roles(daemon, port)
    check_alerts(daemon, bank)


@case("Y1: DTM's branch headers and URL credentials are never shown", plugins=("dtm",),
      config="[audit]\nsubmits = true\n")
def _(daemon):
    secret = "s3cr3t-t0k3n"
    early, late = ({"branch_headers": {name: f"Bearer {secret}-{name}"}} for name in ("A", "B"))
    bank = Participant({"/in": [(409, f"bad token {secret}-A")]})
    address = bank.at("").replace("//", f"//ann:{secret}@")
    bank.at = lambda path: address + path
    daemon.start()
    tcc = {"gid": "t", "trans_type": "tcc", "wait_result": True, "timeout_to_fail": HOUR}
    message = saga(bank, "m", "/mail", trans_type="msg", wait_result=True, timeout_to_fail=HOUR,
                   query_prepared=bank.at("/asked"))
    flow = {"gid": "w", "trans_type": "workflow", "retry_interval": HOUR}
    seen = [ask(daemon, "POST", name, body) for name, body in (
        ("submit", saga(bank, "s", "/in", wait_result=True) | early), ("prepare", tcc | early),
        ("registerBranch", branch(bank, "t", "01")), ("submit", tcc | late),
        ("prepare", message | early), ("submit", message | late), ("prepareWorkflow", flow | early),
        ("submit", flow | {"req_extra": {"status": "succeed"}}))]
    same([(each["A"], each["B"]) for each in bank.headers[-2:]],
         [(f"Bearer {secret}-A", f"Bearer {secret}-B")] * 2)

    jobs = [job["id"] for job in daemon.get("/v1/jobs")["jobs"]]
    for job in jobs:
        wait_for_state(daemon, job, "succeeded", "compensated")
        seen += [daemon.get(f"/v1/jobs/{job}{part}") for part in ("", "/journal", "/why")]
        seen.append(daemon.stepctl("job", "watch", job, check=False).stdout)
    seen += [daemon.get(path) for path in (
        "/v1/events", "/v1/audit", f"{BASE}/all", *(f"{BASE}/query?gid={gid}" for gid in "stmw"))]
    export = daemon.stepctl("job", "export").stdout
    records = [base64.b64decode(json.loads(line)["record"]) for line in export.splitlines()[:-1]]
    same(len(records), 4)

    everything = str([seen, export, records, daemon.log.read_text(encoding="utf-8")])
    require(secret not in everything, re.findall(f".{{0,200}}{secret}", everything)[:3])
    require_in(["bad token (hidden)", "'A': '(hidden)'", "http://(hidden)@127.0.0.1"], everything)
    for job in jobs:
        daemon.ask("DELETE", f"/v1/jobs/{job}")
    daemon.stepctl("job", "import", "-", given=export)
    same(len(daemon.get("/v1/jobs")["jobs"]), 4)


@case("Y4: what DTM's clients were told outlasts retention", plugins=("dtm",),
      config='[retention]\nsucceeded = "1s"\nunsuccessful = "1s"\nevents = "1s"\n')
def _(daemon):
    daemon.start()
    bank = Participant({"/no": [(409, "")]})
    flow = {"gid": "w", "trans_type": "workflow", "retry_interval": HOUR}
    tcc = {"gid": "t", "trans_type": "tcc", "timeout_to_fail": HOUR, "wait_result": True}
    ask(daemon, "POST", "prepareWorkflow", flow)
    progress = {"gid": "w", "trans_type": "workflow", "branch_id": "01", "op": "action"}
    ask(daemon, "POST", "registerBranch", progress)
    ask(daemon, "POST", "prepare", tcc)
    job = daemon.get("/v1/jobs?key=dtm/t")["jobs"][0]["id"]
    daemon.stepctl("job", "pause", job)
    for number in ("01", "02", "03"):
        same(ask(daemon, "POST", "registerBranch", branch(bank, "t", number))[0], 200)
    finished = [saga(bank, "yes", "/yes"), saga(bank, "no", "/no"),
                saga(bank, "m", "/mail", trans_type="msg", timeout_to_fail=HOUR)]
    for name, index in (("submit", 0), ("submit", 1), ("prepare", 2), ("abort", 2)):
        same(ask(daemon, "POST", name, finished[index])[0], 200)
    wait_for("the finished jobs are removed", lambda: len(daemon.get("/v1/jobs")["jobs"]) == 2)
    same(len(daemon.get("/v1/events")["events"]), 4)
    daemon.kill()
    daemon.start()

    for each in finished:
        same([ask(daemon, "POST", name, each)[0] for name in ("submit", "prepare", "abort")],
             [409] * 3)
    for again in (progress, branch(bank, "t", "03")):
        same(ask(daemon, "POST", "registerBranch", again)[0], 500)
    same(len(ask(daemon, "POST", "prepareWorkflow", flow)[1]["progresses"]), 1)
    daemon.stepctl("job", "resume", job)
    same(ask(daemon, "POST", "submit", tcc)[0], 200)
    same([asked["branch_id"] for _, asked, _, _ in bank.calls[3:]], ["03", "02", "01"])


def peak_memory(daemon):
    status = Path(f"/proc/{daemon.process_id()}/status").read_text(encoding="utf-8")
    return int(re.search(r"VmHWM:\s*(\d+)", status)[1]) * 1024


@case("a DTM request that describes a huge job is refused in little memory", plugins=("dtm",))
def _(daemon):
    daemon.start()
    bank = Participant()
    for number in range(20):
        ask(daemon, "GET", f"subscribe?topic=t&url={bank.at('/')}{number}")
    before = peak_memory(daemon)

    for huge in (saga(bank, "g", *["/in"] * 1000, branch_headers={"A": "x" * 900_000}),
                 saga(bank, "g", trans_type="msg", steps=[{"action": "topic://t"}],
                      payloads=["x" * 900_000]),
                 *(saga(bank, "g", trans_type="msg", steps=[{"action": "topic://t"}],
                        payloads=[grows]) for grows in ('"' * 450_000, "\0" + "x" * 700_000)),
                 saga(bank, "g", trans_type="msg", steps=[{"action": "topic://t"}] * 1000,
                      payloads=[""] * 1000),
                 saga(bank, "g", steps=[{}] * 300_000)):
        status, answer = ask(daemon, "POST", "submit", huge)
        require(status == 500 and re.search("limit|more than", answer["message"]), answer)

    require(peak_memory(daemon) - before < 100e6, f"{peak_memory(daemon) - before} bytes more")
    # Each of these is built, with 15 MB, and only then refused for its cycle.
    large = saga(bank, "g", *["/in"] * 300, branch_headers={"A": "x" * 50_000},
                 custom_data='{"concurrent": true, "orders": {"0": [1], "1": [0]}}')
    with ThreadPoolExecutor(16) as pool:
        answers = list(pool.map(lambda _: ask(daemon, "POST", "submit", large), range(16)))
    require({500} <= {status for status, _ in answers} <= {500, 503}, answers)
    require(peak_memory(daemon) - before < 700e6, f"{peak_memory(daemon) - before} bytes more")


if __name__ == "__main__":
    sys.exit(main())
