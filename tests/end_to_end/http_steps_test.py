#!/usr/bin/env python3
"""Steps that speak HTTP: signatures, the servers' errors, and values that must arrive exactly."""

import base64
import hmac
import ssl
import subprocess
import sys
import time
import urllib.parse

from case import case, main, require, step, submit, wait_for, wait_for_state
from connector import output_of, require_in_doubt, require_refused, start_with
from recorder import Recorder

NEW_KEY, OLD_KEY = bytes(range(224, 256)), b"a text that is its own key"
NEW_SECRET = "whsec_" + base64.b64encode(NEW_KEY).decode()
# A restart, a connection to the wrong server, and overload in four ways.
OUTAGE = [None, (421, {}, b""), (503, {}, b""), (429, {}, b""), (502, {}, b""),
          (413, {"Retry-After": "0"}, b"")]


def require_signed(request):
    fields = request.fields
    content = f"{fields['webhook-id']}.{fields['webhook-timestamp']}.{request.body}".encode()
    signatures = ["v1," + base64.b64encode(hmac.digest(key, content, "sha256")).decode()
                  for key in (NEW_KEY, OLD_KEY)]
    require(fields["webhook-signature"].split(" ") == signatures, dict(fields))
    require(abs(int(fields["webhook-timestamp"]) - time.time()) < 300, dict(fields))
    of_body = hmac.digest(NEW_SECRET.encode(), request.body.encode(), "sha256").hex()
    require(fields["X-Stepd-Signature"] == f"sha256={of_body}", dict(fields))


def require_outage_survived(server):
    """Every attempt had the same key, and none reused a connection after 421 or 503."""
    require(len(server.requests) == len(OUTAGE) + 1, server.requests)
    require(len({each.fields["Idempotency-Key"] for each in server.requests}) == 1, "keys differ")
    ports = [each.client_port for each in server.requests]
    require(ports[1] != ports[2] != ports[3], f"a connection was reused: {ports}")


@case("a signed webhook follows Standard Webhooks with every secret of a rotation", ("http",))
def _(daemon):
    partner = Recorder()
    (daemon.place / "old.key").write_bytes(OLD_KEY)
    (daemon.place / "old.key").chmod(0o600)
    start_with(daemon, f"""
        [secret.old]
        file = "{daemon.place}/old.key"
        [plugin.http]
        secrets.partner = "{NEW_SECRET}"
        additional_secrets.partner = [{{"$secret" = "old"}}]""")
    daemon.stepctl("subscription", "add", "shop.paid", "--post", partner.url, "--sign", "partner")
    partner.script = [(503, {}, b"")]

    output_of(daemon, "http.request",
              {"method": "POST", "url": partner.url, "body": "Łódź", "sign": "partner"})
    daemon.stepctl("message", "publish", "shop.paid", '{"cents":12}', "--id", "order.1")

    wait_for("the message is posted", lambda: len(partner.requests) == 3)
    for request in partner.requests:
        require_signed(request)
    first, retried, message = (each.fields["webhook-id"] for each in partner.requests)
    require(first == retried and message == "order%2E1", (first, retried, message))


@case("http.request outlasts restart and failover and overload but not an error that stays",
      ("http",))
def _(daemon):
    server = Recorder(keep_alive=True)
    server.script = list(OUTAGE)
    daemon.start()

    output_of(daemon, "http.request", {"url": server.url})

    require_outage_survived(server)
    for server.status in (404, 413, 501):
        require_refused(daemon, "http.request", {"url": server.url}, f"http_{server.status}")


@case("http.request sends a value exactly or refuses it", ("http",))
def _(daemon):
    server = Recorder()
    daemon.start()
    post = {"method": "POST", "url": server.url}
    latin = {"Content-Type": 'text/plain; Charset="ISO-8859-1"'}

    for wrong in ({"headers": {"A": "1", "a": "2"}}, {"headers": {"A": "1\0"}},
                  {"headers": {"A": "1\n"}}, {"headers": latin, "body": "Müller"}):
        require_refused(daemon, "http.request", post | wrong, "bad_header", "/headers/")
    cut = server.url.replace("127.0.0.1", "localhost\0x")
    require_refused(daemon, "http.request", {"url": cut}, "bad_url")
    text = "\ufeffa\0b\r\nŁ\r"
    output_of(daemon, "http.request", post | {"url": f"{server.url}/{text}", "body": text,
                                              "headers": {"A": " Ann Lee\t "}})

    (request,) = server.requests
    require((urllib.parse.unquote(request.path), request.body) == (f"/{text}", text), request)
    require(request.fields["A"] == "Ann Lee", dict(request.fields))


@case("a JSON response that stepd cannot store as it is reaches the next step", ("http",))
def _(daemon):
    server = Recorder()
    daemon.start()
    answer = '{"id": 98765432109876543210, "a": 1, "list": [1e400, 12.50, {}, "["], "a": 2}'
    server.script = [(200, {}, answer.encode())]
    post = {"method": "POST", "url": server.url}

    wait_for_state(daemon, submit(daemon, {"steps": [
        step("ask", "http.request", {"url": server.url}),
        step("json", "http.request", post | {"json": {"$ref": "/steps/ask/output/json"}}),
        step("text", "http.request", post | {"body": {"$ref": "/steps/ask/output/body"}}),
    ]}), "succeeded")

    bodies = [each.body for each in server.requests[1:]]
    require(bodies == ['{"id":"98765432109876543210","a":2,"list":["1e400",12.50,{},"["]}', answer],
            bodies)


@case("a webhook is retried after every status but 410", ("http",))
def _(daemon):
    partner = Recorder()
    daemon.start()
    webhook = {"method": "POST", "url": partner.url, "webhook": True}
    partner.script = [(status, {}, b"") for status in (302, 400, 401, 403, 404, 422, 501)]
    output_of(daemon, "http.request", webhook)
    partner.script = [(410, {}, b"")]
    require_refused(daemon, "http.request", webhook, "http_410")
    daemon.stepctl("subscription", "add", "shop.paid", "--post", partner.url)
    partner.script = [(404, {}, b"")]

    daemon.stepctl("message", "publish", "shop.paid", "{}")

    wait_for("the message is delivered", lambda: len(partner.taken) == 2)
    require(len(partner.requests) == 11, partner.requests)


def start_with_gateway(daemon, gateway, more=""):
    start_with(daemon, f"""
        [plugin.sms.gateways.main]
        url = "{gateway.url}/cgi-bin/sendsms"
        query = {{to = "{{{{to}}}}", text = "{{{{text}}}}"}}
        {more}""")


def sms(text):
    return {"to": "+491701234567", "text": text}


@case("sms.send outlasts restart and failover and overload but not a number without a route",
      ("sms",))
def _(daemon):
    gateway = Recorder(keep_alive=True)
    answer = "OK: übermittelt".encode("latin-1")
    gateway.script = OUTAGE + [(200, {"Content-Type": "text/plain; charset=iso-8859-1"}, answer)]
    start_with_gateway(daemon, gateway, 'accepted = "OK"')

    receipt = output_of(daemon, "sms.send", sms("a"))

    require(receipt["text"] == "OK: übermittelt", receipt)
    require_outage_survived(gateway)
    gateway.script = [(200, {}, answer)]
    require(output_of(daemon, "sms.send", sms("a"))["text"] is None, "an encoding is guessed")
    gateway.script = [(403, {}, b"Not routable. Do not try again.")]
    require_refused(daemon, "sms.send", sms("a"), "http_403", "Not routable")


@case("sms.send asks Kannel for UCS-2 only when the GSM alphabet lacks a character", ("sms",))
def _(daemon):
    gateway = Recorder()
    start_with_gateway(daemon, gateway)
    unicode = {"coding": "2", "charset": "UTF-8"}

    for text, more in (("Müller: 5 € [ok]\n", {}), ("Łukasz, 验证码", unicode), ("a\0`", unicode)):
        output_of(daemon, "sms.send", sms(text))

        query = dict(urllib.parse.parse_qsl(gateway.requests[-1].path.partition("?")[2]))
        require(query == sms(text) | more, query)


@case("a remote step outlasts an outage and a lost response leaves any POST in doubt",
      ("http", "remote"))
def _(daemon):
    certificate, key = daemon.place / "server.pem", daemon.place / "server.key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                    "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=127.0.0.1", "-addext",
                    "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", key],
                   check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    server = Recorder(keep_alive=True, tls=tls)
    start_with(daemon, f"""
        [plugin.remote]
        ca_file = "{certificate}"
        steps."shop.pay" = {{url = "{server.url}"}}
        [plugin.http]
        ca_file = "{certificate}"
        """)
    server.script = OUTAGE[:-1] + [(504, {}, b"")]

    output_of(daemon, "shop.pay", {})

    require_outage_survived(server)
    for lost in (None, (502, {}, b""), (504, {}, b"")):
        server.script = [lost, lost]
        require_in_doubt(daemon, "shop.pay", {})
        require_in_doubt(daemon, "http.request", {"method": "POST", "url": server.url})


if __name__ == "__main__":
    sys.exit(main())
