#!/usr/bin/env python3
"""Values that a job inserts into a URL, HTML, a statement or a command stay data."""

import contextlib
import json
import sqlite3
import sys

from case import SETTLED, case, main, require, require_in, step, submit, wait_for, wait_for_state
from connector import start_with
from mail_steps_test import SmtpServer
from recorder import Recorder


def run(daemon, kind, args, value):
    """Returns the only step of a settled job that has the argument v."""
    job = submit(daemon, {"args": {"v": value}, "steps": [step("it", kind, args)]})
    return wait_for_state(daemon, job, *SETTLED)["steps"][0]


def require_not_called(done, *says):
    require(done["state"] != "succeeded" and done["effect"] == "none", done)
    require(done["error"]["code"] == "bad_arguments", done)
    require_in(says, done["error"]["message"])


@case("F10: a value in a URL is encoded once, or fails before the request", ("http",))
def _(daemon):
    server = Recorder()
    (daemon.place / "key").touch(mode=0o600)
    (daemon.place / "key").write_text("bot:made-up", encoding="utf-8")
    start_with(daemon, f'[connection.api]\nurl = "{server.url}/v1"\nlogin = "bearer"\n'
                       'secret_file = "key"\n[secret.key]\nfile = "key"\nsteps = ["http.request"]')

    def request(url, value, **more):
        return run(daemon, "http.request",
                   {"url": {"$text": url.replace("@", server.url)}, **more}, value)

    for url, value, path in (
            ("@/a/${args.v}", "invoice#2.pdf", "/a/invoice%232.pdf"),
            ("@/a/${args.v}", "?50%25 ü", "/a/%3F50%2525%20%C3%BC"),
            ("@/a/${url_encode(args.v)}", "b/c d", "/a/b%2Fc%20d"),
            ("@/a/${url_path(args.v)}", "b/c?d", "/a/b/c%3Fd"),
            ("@/a?q=${args.v}&n=${1 + 2}", "x/y&admin=1", "/a?q=x%2Fy%26admin%3D1&n=3"),
            ("@/a?${raw(args.v)}", "b=%3D&c=2", "/a?b=%3D&c=2"),
            ("@/a${args.v != '' ? '?q=' + args.v : ''}", "b&c", "/a?q=b%26c"),
            ("@/${format_time(args.v, '%Y/%m')}", "2024-02-01T00:00:00Z", "/2024/02"),
            ("@/${secret.key}/${args.v}", "${secret.key}", "/bot:made-up/%24%7Bsecret.key%7D"),
            ("${args.v}/b", server.url + "/a", "/a/b"),
            ("${args.v}", server.url + "/a?b=c", "/a?b=c"),
            ("http://${args.v}/a", server.url.removeprefix("http://"), "/a")):
        done = request(url, value)
        require(done["state"] == "succeeded" and server.requests.pop().path == path, (url, done))
    run(daemon, "http.request", {"url": {"$cel": f"'{server.url}/a/' + args.v"}}, "b#c")
    require(server.requests.pop().path == "/a/b%23c", "a concatenation is not encoded")
    request("${args.v}", "a#b.pdf", connection="api")
    require(server.requests.pop().path == "/v1/a%23b.pdf", "a connection's path is not encoded")

    for url, value, says in (
            ("@/a/${args.v}", "../b/c", "url_path()"), ("@/a/${args.v}", "b/c", "url_encode()"),
            ("@/a/${args.v}", "..", "folder"), ("@/a/${args.v}", "", "folder"),
            ("@/a/${url_encode(args.v)}/c", "..", "folder"),
            ("@/a/${url_path(args.v)}", "b/../../c", "segment"),
            ("@/a?${args.v}", "b=1", "query"), ("@/a${args.v}", "?b=1", "query"),
            ("http://${args.v}.shop.invalid/a", server.url[7:] + "/", "host name")):
        require_not_called(request(url, value), "args.v", says)
    require_not_called(request("${args.v}/a", "/b?c=", connection="api"), "cut off")
    require(not server.requests, server.requests)


@case("F10: a value stays one value in a request's body and in a quoted header", ("http",))
def _(daemon):
    server = Recorder()
    daemon.start()

    def post(kind, body, value):
        headers = {"content-type": kind, "X-Name": {"$text": 'name="${args.v}"'}}
        return run(daemon, "http.request", {"method": "POST", "url": server.url,
                                            "headers": headers, "body": {"$text": body}}, value)

    for kind, body, sent in (
            ("application/json", '{"a": "${args.v}", "b": ${1 + 1}}', '{"a": "<\\"&", "b": 2}'),
            ("application/json", "[${to_json(args.v)}]", '["<\\"&"]'),
            ("application/x-www-form-urlencoded", "a=${args.v}", "a=%3C%22%26"),
            ("text/xml", "<a>${args.v}</a>", "<a>&lt;&quot;&amp;</a>"),
            ("text/plain", "a ${args.v}", 'a <"&')):
        post(kind, body, '<"&')
        request = server.requests.pop()
        require(request.body == sent and request.fields["X-Name"] == 'name="<\\"&"', request)
    broken = post("text/plain", "a ${args.v}", "b\nc")
    require(broken["state"] != "succeeded" and not server.requests, broken)
    require_not_called(post("application/json", '{"a": ${args.v}}', '1, "b": 2'), "to_json()")


@case("F10: a loop, an undo, a workflow and a subscription encode their values", ("http", "demo"))
def _(daemon):
    server = Recorder()
    daemon.start()

    def get(source):
        return {"step": "http.request", "args": {"url": {"$text": server.url + source}}}

    definitions = [
        {"kind": "workflow", "name": "inner", "steps": [{"id": "a", **get("/inner/${args.v}")}]},
        {"kind": "subscription", "name": "sub", "type": "file.gone",
         "job": {"steps": [{"id": "a", **get("/sub/${args.body.v}")}]}}]
    daemon.stepctl("apply", "-", given=json.dumps(definitions))
    job = submit(daemon, {"args": {"v": "a#b"}, "steps": [
        {"id": "each", "for_each": ["c?d"], **get("/each/${item}")},
        {"id": "call", "workflow": "inner", "args": {"v": "e#f"}},
        step("last", "demo.greet", {"name": "Ada"}, compensate=get("/undo/${args.v}"))]})
    wait_for_state(daemon, job, "succeeded")
    wait_for_state(daemon, daemon.stepctl("-q", "job", "undo", job).stdout.strip(), *SETTLED)
    daemon.ask("POST", "/v1/messages", json.dumps({"type": "file.gone", "body": {"v": "g#h"}}))
    wait_for("the subscriber has called", lambda: len(server.requests) == 4)

    paths = [each.path for each in server.requests]
    require(paths == ["/each/c%3Fd", "/inner/e%23f", "/undo/a%23b", "/sub/g%23h"], paths)


@case("F10: a value in a mail's HTML is escaped", ("mail",))
def _(daemon):
    server = SmtpServer()
    start_with(daemon, f"[plugin.mail.servers.out]\n{server.settings}")

    def send(html, value, subject="s"):
        return run(daemon, "mail.send", {"to": ["a@example.org"], "subject": subject,
                                         "html": {"$text": html}, "values": {"x": "y"}}, value)

    for html, value, sent in (
            ("<p>${args.v}</p>", "<a href='x'>&", "<p>&lt;a href=&#39;x&#39;&gt;&amp;</p>"),
            ("<p>${'<b>' + args.v + '</b>'}</p>", "<", "<p><b>&lt;</b></p>"),
            ("<p>${args.v} {{x}}</p>", "{{x}}", "<p>&#123;&#123;x}} y</p>"),
            ("<p>${raw(args.v)}</p>", "<br>", "<p><br></p>"),
            ("<p>${args.v.map(x, html_escape(x)).join('<br>')}</p>", ["<", "b"],
             "<p>&lt;<br>b</p>")):
        require(send(html, value)["state"] == "succeeded", html)
        require(server.mails.pop().get_body().get_content().strip() == sent, html)
    require_not_called(send("<p>${args.v.join('<br>')}</p>", ["<"]), "html_escape()")
    require_not_called(send("<p>a</p>", "{{x}}", {"$text": "Hi ${args.v}"}), "values")


@case("F10: a value cannot change a statement or a shell's command", ("sqlite", "program"))
def _(daemon):
    with contextlib.closing(sqlite3.connect(daemon.place / "shop.db")) as database:
        database.executescript("CREATE TABLE t_1 (id, name); INSERT INTO t_1 VALUES (1, 'O''Hara')")
    start_with(daemon, '[database.shop]\ndriver = "sqlite"\nfile = "shop.db"\nsql_steps = true\n'
                       "[plugin.program]\nany_command = true")

    def query(sql, value):
        return run(daemon, "sqlite.query", {"database": "shop", "sql": {"$text": sql}}, value)

    def shell(script, value):
        return run(daemon, "program.run",
                   {"command": "/bin/sh", "arguments": ["-ec", {"$text": script}]}, value)

    for sql, value, ids in (
            ("SELECT id FROM ${args.v}", "t_1", [1]), ("SELECT id FROM t_${args.v}", 1, [1]),
            ("SELECT id FROM t_1 WHERE name = '${args.v}'", "O'Hara", [1]),
            ("SELECT id FROM t_1 WHERE name = '${args.v}'", "' OR ''='", []),
            ("SELECT id FROM t_1 WHERE id IN (${args.v.join(', ')})", [-1, 1], [1]),
            ("SELECT id FROM t_1 ORDER BY id ${args.v ? 'ASC' : 'DESC'}", True, [1]),
            ("SELECT id FROM t_1 WHERE id = 0-${args.v}", -1, [1]),
            ("SELECT id FROM t_1 WHERE ${args.v}", True, [1]),
            ("SELECT id FROM t_1 WHERE ${raw(args.v)}", "id > 1", [])):
        require(query(sql, value)["output"] == {"rows": [{"id": id} for id in ids]}, (sql, value))
    for sql, value in (("SELECT id FROM t_1 WHERE id = ${args.v}", "2 OR 1"),
                       ("SELECT id FROM t_1 WHERE id = ${args.v}", "id"),
                       ("SELECT id FROM t_1 -- Ann's\nWHERE id = ${args.v}", "2 OR 1"),
                       ("SELECT id FROM t_1 WHERE id = ${args.v} AND 0", "1--"),
                       ("SELECT id FROM t_1 WHERE name = '${args.v}'", "\\")):
        require_not_called(query(sql, value), "params")
    require(shell("echo ${args.v}", "a-1.txt")["output"] == "a-1.txt", "a word is not inserted")
    for value in "a; echo b", "", "../a":
        require_not_called(shell("echo a/${args.v}", value), "further argument")


if __name__ == "__main__":
    sys.exit(main())
