#!/usr/bin/env python3
"""Redirects, forms, encodings and files in http.request, and what libcurl must not do."""

import email
import gzip
import json
import re
import socket
import sys
import zlib
from pathlib import Path
from typing import Any

from case import case, children_of, main, require, step, wait_for
from connector import begin, finish, output_of, require_in_doubt, require_refused, start_with
from daemon import Daemon
from recorder import Recorder

Json = dict[str, Any]
HTTP = "http.request"
GZIP = {"Content-Encoding": "gzip"}
MIB = 1 << 20


def moved(status: int, location: str) -> tuple[int, dict[str, str], bytes]:
    return status, {"Location": location}, b"moved"


def failure(daemon: Daemon, args: Json, code: str, attempts: int = 5) -> Json:
    """Returns the step, which must have ended with this code after one attempt."""
    done: Json = finish(daemon, begin(daemon, HTTP, args, retry={"attempts_max": attempts}))
    require(done["state"] != "succeeded", done)
    require((done["error"]["code"], done["attempts"]) == (code, 1), done)
    return done


def start_with_files(daemon: Daemon, more: str = "") -> Path:
    """Returns the folder of the default tenant."""
    files: Path = daemon.place / "files"
    files.mkdir()
    start_with(daemon, f'[plugin.http]\nfiles = "{files}"\n{more}')
    return files / "default"


@case("a request is not resent when its reused connection dies", ("http",))
def _(daemon: Daemon) -> None:
    server = Recorder(keep_alive=True)
    daemon.start()
    post = {"method": "POST", "url": server.url, "body": "pay"}

    def dies_when_reused() -> bool:
        server.requests.clear()
        server.script = [(200, {}, b""), None]
        output_of(daemon, HTTP, post)
        require_in_doubt(daemon, HTTP, post)
        first, second = server.requests
        return bool(first.client_port == second.client_port)

    wait_for("a connection is reused", dies_when_reused)


@case("a write is not repeated because its 2xx response is malformed", ("http", "sms"))
def _(daemon: Daemon) -> None:
    def answer(line: bytes, status: int = 200, length: int = 2) -> None:
        server.requests.clear()
        server.script = [
            b"HTTP/1.0 %d X\r\n%b\r\nContent-Length: %d\r\n\r\nok" % (status, line, length)]

    server = Recorder()
    folder = start_with_files(daemon, f"""[plugin.sms.gateways.main]
        url = "{server.url}"
        query = {{to = "{{{{to}}}}", text = "{{{{text}}}}"}}""")
    post, broken = {"method": "POST", "url": server.url}, b"X-Text: one\ntwo"

    for line in (broken, b"HTTP/1.0 200 OK", b" X-Frame-Options: deny", b"X-Text: one\r\n two",
                 b"Content-Encoding: deflate", b"Transfer-Encoding: gzip", b"Content-Length: x"):
        answer(line)
        output = output_of(daemon, HTTP, post)
        require(len(server.requests) == 1, f"{line!r} has caused a repeat")
        # Versions of libcurl differ in the lines that they accept.
        require((output.get("body") == "ok") != bool(output.get("unreadable")), output)
    answer(broken)
    output_of(daemon, "sms.send", {"to": "+491701234567", "text": "a"})
    require(len(server.requests) == 1, "the text message was repeated")
    answer(broken, 404)
    failure(daemon, post, "http_404")
    answer(broken)
    failure(daemon, post | {"download": "a"}, "broken_answer")
    require(not (folder / "a").exists(), "the missing body was saved")

    # A read is useless without its body, and the key recovers a response that was cut off.
    for args, line, length in ({"url": server.url}, broken, 2), (post, b"X-Text: one", 9):
        answer(line, length=length)
        require(output_of(daemon, HTTP, args)["json"] and len(server.requests) == 2, args)


@case("a remote step waits for a busy Unix socket and is not resent on it", ("remote",))
def _(daemon: Daemon) -> None:
    path = str(daemon.place / "s")
    start_with(daemon, f'''[plugin.remote.steps]
        "a.pay".url = "unix:{path}"
        "a.hurry" = {{url = "unix:{path}", timeout = "200ms"}}''')
    once = {"attempts_max": 1}
    with socket.socket(socket.AF_UNIX) as server, socket.socket(socket.AF_UNIX) as queued:
        server.settimeout(60)
        server.bind(path)
        server.listen(0)
        queued.connect(path)
        done = finish(daemon, begin(daemon, "a.hurry", {}, retry=once))
        require((done["error"]["code"], done["effect"]) == ("timed_out", "none"), done)
        server.accept()[0].close()

        def dies_when_reused() -> bool:
            first = begin(daemon, "a.pay", {})
            with server.accept()[0] as connection:
                connection.recv(MIB)
                connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
                finish(daemon, first)
                second = begin(daemon, "a.pay", {}, retry=once)
                was_reused = bool(connection.recv(MIB))
            with server.accept()[0] as connection:
                require(bool(connection.recv(MIB)) != was_reused, "the request came twice")
            require(finish(daemon, second)["error"]["code"] == "broken_answer", second)
            return was_reused

        wait_for("a connection is reused", dies_when_reused)


@case("http.request sends HEAD and queries and forms and accepts listed statuses", ("http",))
def _(daemon: Daemon) -> None:
    server = Recorder(keep_alive=True)
    daemon.start()
    fields = {"a b": "x&y=ü+%~", "id": [1, 2.5], "none": None, "on": True}
    encoded = "a%20b=x%26y%3D%C3%BC%2B%25~&id=1&id=2.5&on=true"
    server.script = [(404, {}, b"12345")]

    head = output_of(daemon, HTTP, {"method": "HEAD", "url": server.url, "accept_statuses": [404]})
    output_of(daemon, HTTP, {"method": "POST", "url": f"{server.url}/a/../b?c=%2f", "query": fields,
                             "form": fields, "headers": {"Empty": ""}})

    require((head["status"], head["headers"]["content-length"]) == (404, "5"), head)
    sent = server.requests[1]
    require((sent.path, sent.body) == (f"/a/../b?c=%2f&{encoded}", encoded), sent)
    require(sent.fields["Content-Type"] == "application/x-www-form-urlencoded", sent)
    require(sent.fields["Empty"] == "", sent)
    for wrong, code in (({"query": {"a": {}}}, "bad_field"), ({"form": {}}, "bad_method"),
                        ({"form": {}, "body": ""}, "two_bodies"),
                        ({"accept_statuses": [4]}, "bad_field"),
                        ({"retry_statuses": [4]}, "bad_field"),
                        ({"download": "../a"}, "bad_path")):
        require_refused(daemon, HTTP, {"url": server.url, **wrong}, code)


@case("http.request retries listed statuses and keeps only the last download", ("http",))
def _(daemon: Daemon) -> None:
    server = Recorder()
    folder = start_with_files(daemon)
    poll = {"url": server.url, "retry_statuses": [202, 404], "download": "report"}
    server.script = [(202, {}, b"pending")]
    posted = failure(daemon, {**poll, "method": "POST"}, "http_202", attempts=1)
    require(posted["effect"] == "possible" and not (folder / "report").exists(), posted)

    server.script = [(404, {}, b""), (202, {}, b"pending"), (200, {}, b"ready")]
    done = finish(daemon, begin(daemon, HTTP, poll, retry={"initial": "1ms"}))
    require((done["attempts"], (folder / "report").read_text()) == (3, "ready"), done)


@case("http.request follows redirects on request and keeps credentials to their origin", ("http",))
def _(daemon: Daemon) -> None:
    api, store, denied = Recorder(), Recorder(), Recorder()
    start_with(daemon, f'[egress]\ndeny = ["{denied.url.removeprefix("http://")}"]')
    post = {"method": "POST", "url": f"{api.url}/a/b/c", "body": "pay", "follow_redirects": True,
            "headers": {"X-Api-Key": "k"}}
    api.script = [moved(307, "../d%2Fe?f"), moved(303, f"{store.url}/g?signature=a%2Fb")]
    store.script = [moved(302, f"{api.url}/back")]

    output_of(daemon, HTTP, post)

    seen = [(each.method, each.path, each.body, each.fields["X-Api-Key"])
            for each in sorted(api.requests + store.requests)]
    require(seen == [("POST", "/a/b/c", "pay", "k"), ("POST", "/a/d%2Fe?f", "pay", "k"),
                     ("GET", "/g?signature=a%2Fb", "", None), ("GET", "/back", "", None)], seen)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        for api.script, code in (
                ([moved(307, "/loop")] * 11, "too_many_redirects"),
                ([moved(302, store.url.replace("http", "ftp"))], "bad_redirect"),
                ([moved(307, store.url)], "bad_redirect"),
                ([moved(301, "/a/b/c/")], "bad_redirect"),
                ([moved(303, denied.url)], "address_denied"),
                ([moved(303, f"http://127.0.0.1:{closed.getsockname()[1]}")], "unreachable"),
                ([moved(303, "/receipt"), (503, {}, b"")], "http_503")):
            require(failure(daemon, post, code)["effect"] == "possible", code)
    require(not denied.requests and len(store.requests) == 1, denied.requests + store.requests)


@case("http.request decodes responses and gives a handler the headers and JSON of a failure",
      ("http",))
def _(daemon: Daemon) -> None:
    server = Recorder()
    daemon.start()
    get, value = {"url": server.url}, {"name": "Zoë €" * 900}
    text = json.dumps(value, ensure_ascii=False)
    plain, deflate = text.encode(), {"Content-Encoding": "deflate"}

    for fields, body in (
            (GZIP, gzip.compress(plain)), (GZIP, plain), ({"Content-Encoding": "utf-8"}, plain),
            (GZIP, gzip.compress(plain) + b"\r\n"),
            (deflate, zlib.compress(plain)), (deflate, zlib.compress(plain)[2:-4]),
            ({}, text.encode("utf-8-sig")), ({"Content-Type": "application/x-amz-json-1.1"}, plain),
            ({"Content-Type": "application/json;charset=ISO-8859-15"}, text.encode("iso-8859-15")),
            ({"Content-Type": "text/json; charset=utf-16"}, text.encode("utf-16"))):
        server.script = [(200, fields, body), (402, {"Request-Id": "r", **fields}, body)]

        require(output_of(daemon, HTTP, get)["json"] == value, fields)
        details = failure(daemon, get, "http_402")["error"]["details"]
        require((details["json"], details["headers"]["request-id"]) == (value, "r"), fields)
    server.script = [(200, {"Content-Type": "image/jpeg;charset=ISO-8859-1"}, b"\xff\xd8")]
    image = output_of(daemon, HTTP, get)
    require((image["body"], image["body_base64"]) == (None, "/9g="), image)
    server.script = [(200, GZIP, gzip.compress(bytes(MIB)) * 10_000)]
    failure(daemon, get, "body_too_large")


@case("http.request streams files down and up without holding them in memory", ("http",))
def _(daemon: Daemon) -> None:
    server = Recorder()
    folder = start_with_files(daemon)
    large = "0123456789abcde\n" * (4 * MIB)
    server.script = [(200, GZIP, gzip.compress(b"a,b")), (200, {}, large.encode())]
    output_of(daemon, HTTP, {"url": server.url, "download": "in/a.csv"})
    before = peak_memory(daemon)

    saved = output_of(daemon, HTTP, {"url": server.url, "download": "large"})
    output_of(daemon, HTTP, {"method": "PUT", "url": server.url, "upload": "large"})

    require(0 < peak_memory(daemon) < before + len(large) / 2, (before, peak_memory(daemon)))
    require(saved["file"] == {"path": "large", "bytes": len(large)}, saved)
    require((folder / "large").read_text() == server.requests[-1].body == large, "bytes differ")
    server.script = [(503, {}, b"")]
    output_of(daemon, HTTP, {"method": "POST", "url": server.url, "multipart": [
        {"name": "list", "file": "in/a.csv", "type": "text/csv"}, {"name": 'a"b', "text": "c"}]})
    first, retried = server.requests[-2:]
    form = email.message_from_string(str(first.fields) + first.body)
    parts = [(part["Content-Disposition"], part["Content-Type"], part.get_payload())
             for part in form.walk()][1:]
    require(parts == [('form-data; name="list"; filename="a.csv"', "text/csv", "a,b"),
                      ('form-data; name="a%22b"', None, "c")], parts)
    require(first.body == retried.body and not form.defects, retried)


def peak_memory(daemon: Daemon) -> int:
    """Returns the sum of the most bytes that each of the daemon's child processes has held."""
    status = "".join(Path(f"/proc/{child}/status").read_text(encoding="utf-8")
                     for child in children_of(daemon.process_id()))
    return 1024 * sum(map(int, re.findall(r"VmHWM:\s+(\d+)", status)))


@case("http.request keeps to the tenant's folder and leaves no partial file", ("http",))
def _(daemon: Daemon) -> None:
    server = Recorder()
    folder = start_with_files(daemon, f"file_bytes_max = {MIB}")
    get = {"url": server.url, "download": "a"}
    server.script = [(200, {}, b"theirs"), (200, {}, b"ours")]
    job = daemon.place / "job.json"
    job.write_text(json.dumps({"steps": [step("it", HTTP, get)]}))
    daemon.stepctl("--tenant", "other", "job", "submit", str(job), "--wait")
    put = {"method": "PUT", "url": server.url}
    require_refused(daemon, HTTP, put | {"upload": "a"}, "no_such_file", '"a"')
    output_of(daemon, HTTP, get)
    theirs = folder.parent / "other"
    (folder / "link").symlink_to(theirs)

    for name in ("../other/a", str(theirs / "a"), "link/a", "link/new/a", "a/b", "", "a\0b"):
        for key in ("download", "upload"):
            require_refused(daemon, HTTP, put | {key: name}, "bad_path", f"/{key}")
    server.script = [(200, GZIP, gzip.compress(bytes(MIB)) * 10_000), (404, {}, b"no"),
                     (200, GZIP, gzip.compress(b"half")[:-4])]
    failure(daemon, get, "body_too_large")
    failure(daemon, get, "http_404")
    failure(daemon, get, "broken_answer", attempts=1)

    require(sorted(each.name for each in folder.iterdir()) == ["a", "link", "stepd-jobs"],
            "a file was left")
    require([(each / "a").read_text() for each in (folder, theirs)] == ["ours", "theirs"], "lost")


@case("a response is decoded by its mark or its declared charset or as UTF-8", ("http",))
def _(daemon):
    server = Recorder()
    daemon.start()

    for kind, content, text in (
            ("text/plain; charset=windows-1250", "Łódź".encode("cp1250"), "Łódź"),
            ("text/plain; charset=iso-8859-1", "Ã©".encode("latin-1"), "Ã©"),
            ("text/csv; charset=iso-8859-1", "Łódź".encode("utf-16"), "Łódź"),
            ("text/plain; charset=binary", "Łódź".encode(), "Łódź"),
            ("text/plain", "Łódź".encode("cp1250"), None),
            ("application/pdf; charset=iso-8859-1", b"%PDF\xe2\xe3", None)):
        server.script = [(200, {"Content-Type": kind}, content)]
        output = output_of(daemon, HTTP, {"url": server.url})
        require(output["body"] == text and (text or output["body_base64"]), (kind, output))


if __name__ == "__main__":
    sys.exit(main())
