"""A name, a key or a sentence decides nothing, and responses say what is true."""

import gzip
import http.server
import json
import sys
import threading
import zlib

from case import case, main, require, require_in, shown, step, submit, wait_for, wait_for_state
from dtm_client import HOUR, Participant, ask, branch, saga, same, status_of

MANNER = {"manner": {"gid": 7, "headers": {"title": "Dear Ada"}}, "url": "http://a:b@example.com"}


@case("Y1 Y2: a job with DTM's name, key and argument shape is an ordinary job",
      plugins=("dtm", "demo", "wait", "message"))
def _(daemon):
    daemon.start()
    job = submit(daemon, {"name": "dtm.tcc", "key": "dtm/1", "args": MANNER, "steps": [
        step("wait", "wait.event", {"key": "dtm/1"}),
        step("tell", "message.publish", {"type": "shop.letter", "body": MANNER})]})
    wait_for_state(daemon, job, "waiting")

    for call in ("submit", "abort", "forceStop"):
        status, answer = ask(daemon, "POST", call, {"gid": "1", "trans_type": "tcc"})
        same((status, "not a DTM transaction" in answer["message"]), (500, True))
    same(ask(daemon, "GET", "all")[1]["transactions"], [])
    require_in("event send", daemon.stepctl("job", "why", job).stdout)
    daemon.kill()
    daemon.start()
    daemon.stepctl("event", "send", "dtm/1", "--data", json.dumps(MANNER))

    done = wait_for_state(daemon, job, "succeeded")
    same([done["args"], done["steps"][1]["args"]["body"],
          daemon.get("/v1/events")["events"][0]["data"]], [MANNER] * 3)
    require("(hidden)" not in daemon.stepctl("job", "export").stdout, "the export hides a value")
    rerun = daemon.stepctl("-q", "job", "rerun", "--again", job).stdout.strip()
    wait_for_state(daemon, rerun, "waiting")
    daemon.stepctl("job", "cancel", rerun)
    wait_for_state(daemon, rerun, "cancelled")


@case("Y2 Y3: the reasons of DTM's own verbs give an operator's verb no other effect",
      plugins=("dtm",))
def _(daemon):
    daemon.start()
    bank = Participant({"/confirm": [(500, "down")] * 2})
    tcc = {"gid": "t", "trans_type": "tcc", "timeout_to_fail": HOUR, "retry_interval": HOUR}
    for call, body in (("prepare", tcc), ("registerBranch", branch(bank, "t", "01")),
                       ("submit", tcc | {"wait_result": True})):
        ask(daemon, "POST", call, body)
    job = daemon.get("/v1/jobs?key=dtm/t")["jobs"][0]["id"]

    refused = daemon.stepctl("job", "cancel", job, "--reason", "stopped by forceStop", check=False)
    daemon.stepctl("job", "retry", job, "branches", "--reason", "made due by a DTM request")

    require_in("must be confirmed", refused.stderr)
    wait_for("the second call has failed", lambda: len(bank.calls) == 2
             and shown(daemon, job)["steps"][0]["state"] == "retrying")
    same(shown(daemon, job)["steps"][0]["attempts"], 1)


class Compressing(http.server.BaseHTTPRequestHandler):
    """A participant whose path names its response."""

    protocol_version = "HTTP/1.1"
    REFUSAL = b'{"dtm_result": "FAILURE"}' + b" and so on" * 20
    RESPONSES = {"/gzip": ("gzip", gzip.compress(REFUSAL)),
                 "/deflate": ("deflate", zlib.compress(REFUSAL)),
                 "/members": ("gzip", gzip.compress(b"well, ") + gzip.compress(REFUSAL)),
                 "/truncated": ("gzip", gzip.compress(b"x" * 999 + REFUSAL)[:20]),
                 "/huge": ("gzip", gzip.compress(b" " * (17 << 20) + REFUSAL)),
                 "/brotli": ("br", b"unreadable")}
    RAW = {"/hints": b"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\n\r\nFAILURE",
           "/short": b"HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\nFAIL",
           "/chunks": b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nFAIL\r\n"}

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        path = self.path.partition("?")[0]
        self.server.requests[path] = self.headers
        if path in self.RAW:
            self.close_connection = True
            self.wfile.write(self.RAW[path])
            return
        coding, body = self.RESPONSES.get(path, ("gzip", gzip.compress(b"SUCCESS")))
        self.send_response(200)
        self.send_header("Content-Encoding", coding)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@case("a DTM participant's response is read whole and decompressed, or counts as an error",
      plugins=("dtm",))
def _(daemon):
    daemon.start()
    bank = Participant()
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Compressing) as server:
        server.requests = {}
        threading.Thread(target=server.serve_forever, daemon=True).start()
        for path, status in (("/gzip", "failed"), ("/deflate", "failed"), ("/members", "failed"),
                             ("/truncated", "submitted"), ("/huge", "submitted"),
                             ("/hints", "failed"), ("/short", "submitted"),
                             ("/chunks", "submitted"), ("/brotli", "submitted"),
                             ("/转 账%2F", "succeed")):
            gid = path.encode().hex()
            sent = saga(bank, gid, "/in", wait_result=True, retry_interval=HOUR,
                        request_timeout=60,
                        branch_headers={"accept-encoding": "br", "host": "bank.example"})
            sent["steps"][0]["action"] = f"http://127.0.0.1:{server.server_port}{path}"

            ask(daemon, "POST", "submit", sent)

            same((path, status_of(daemon, gid)), (path, status))
        server.shutdown()
    headers = server.requests["/%E8%BD%AC%20%E8%B4%A6%2F"]
    same([headers.get_all(name) for name in ("Accept", "Accept-Encoding", "User-Agent", "Host")],
         [["application/json"], ["gzip"], ["stepd-dtm"], ["bank.example"]])


@case("B4: a reason that names an iteration does not make it the failed one", ("demo", "wait"))
def _(daemon):
    daemon.start()
    job = submit(daemon, {"expressions": True, "args": {"all": list(range(14))}, "steps": [
        step("each", "wait.event", {"key": "never"}, for_each="args.all", parallel=14)]})
    wait_for("all iterations wait", lambda: len(daemon.get("/v1/jobs?state=waiting")["jobs"]) == 15)

    daemon.stepctl("job", "abandon", job, "each", "--reason", "iteration 12 is slow")

    wait_for_state(daemon, job, "failed")
    (loop,) = daemon.get(f"/v1/jobs/{job}/tree")["steps"]
    same([body["iteration"] for body in loop["bodies"]], list(range(10)))


@case("X6: the tenant of a job that is asked for under another one is a field")
def _(daemon):
    daemon.start()
    job = submit(daemon, ("demo.noop", {}), "--tenant", "acme")

    status, text = daemon.ask("GET", f"/v1/jobs/{job}")

    same((status, json.loads(text)["tenant"]), (404, "acme"))
    require_in("(use --tenant acme)", daemon.stepctl("job", "show", job, check=False).stderr)


@case("the test of an unreachable database has no state for its table", plugins=("sqlite",),
      config='[database.till]\ndriver = "sqlite"\nfile = "/nonexistent/till.db"\n')
def _(daemon):
    daemon.start()

    answer = json.loads(daemon.ask("POST", "/v1/databases/till:test")[1])

    same((answer["table"], bool(answer["problem"])), (None, True))


if __name__ == "__main__":
    sys.exit(main())
