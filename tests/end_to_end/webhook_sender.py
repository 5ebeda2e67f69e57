"""Sends signed requests to the listener of webhooks."""

import base64
import hmac
import http.client
import json
import re
import time

from case import require

SECRET = "whsec_" + base64.b64encode(bytes(range(200, 232))).decode()
CONFIG = """
[webhooks]
listen = "tcp:127.0.0.1:0"
[secret.hook]
file = "PLACE/hook.secret"
webhooks = true
"""


def write_secret(place, name="hook", value=SECRET):
    (place / f"{name}.secret").write_text(value + "\n", encoding="utf-8")


def webhook(name, scheme="github", **fields):
    target = {} if "key" in fields else {"type": "hook.received"}
    return {"kind": "webhook", "name": name, "scheme": scheme, "secret": {"$secret": "hook"},
            **target, **fields}


def apply(daemon, *documents, flags=(), check=True):
    return daemon.stepctl("apply", "-", *flags, given=json.dumps(documents), check=check)


def github_headers(body, delivery, secret=SECRET):
    signature = hmac.new(secret.encode(), body, "sha256").hexdigest()
    return {"X-Hub-Signature-256": f"sha256={signature}", "X-GitHub-Delivery": delivery}


def stripe_headers(body, age=0):
    now = int(time.time()) - age
    signature = hmac.new(SECRET.encode(), b"%d.%b" % (now, body), "sha256").hexdigest()
    return {"Stripe-Signature": f"t={now},v1={signature}"}


class Sender:
    """It posts to the webhooks of a daemon that has started."""

    def __init__(self, port):
        self.port = port
        self.headers = None

    def post(self, name, body, headers, method="POST", tenant="default"):
        """Returns the status and the document, and keeps the headers in `self.headers`."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        try:
            path = name if name.startswith("/") else f"/hooks/{tenant}/{name}"
            connection.request(method, path, body, headers)
            answer = connection.getresponse()
            self.headers = answer.headers
            return answer.status, json.loads(answer.read() or "null")
        finally:
            connection.close()

    def github(self, name, delivery, body=b"{}", secret=SECRET, **more):
        return self.post(name, body, github_headers(body, delivery, secret), **more)


def sender_to(daemon, name, tenant="default"):
    """Uses the address that the daemon shows for one of its webhooks."""
    url = json.loads(daemon.ask("GET", f"/v1/webhooks/{name}", tenant=tenant)[1])["url"]
    return Sender(int(re.fullmatch(r"http://127\.0\.0\.1:(\d+)/hooks/.*", url)[1]))


def require_accepted(answer, repeated=False):
    require(answer[0] == 200 and answer[1]["repeated"] == repeated, answer)


def require_refused(answer, status, code, part=""):
    require((answer[0], answer[1].get("code")) == (status, code) and part in answer[1]["detail"],
            answer)
