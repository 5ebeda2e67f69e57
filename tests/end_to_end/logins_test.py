#!/usr/bin/env python3
"""Signed JWTs, token commands, secret settings, failed logins and rate limits of http.request."""

import base64
import json
import subprocess
import sys
import time
from datetime import datetime
from pathlib import Path

sys.dont_write_bytecode = True
from case import (  # noqa: E402
    case, children_of, main, require, require_in, run_stepd, step, submit, wait_for,
    wait_for_state, wait_for_step,
)
from connection_jobs import SECRET, Service, begin, configure, ended  # noqa: E402

TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/clients"))
from applications import PYTHON, environment_of  # noqa: E402

JWT_GRANT = "urn:ietf:params:oauth:grant-type:jwt-bearer"
CATCHING_WORKER = """
import stepd
worker = stepd.Worker()

@worker.workflow("py.book")
async def book(flow: stepd.Flow, undo: str) -> str:
    try:
        await flow.options(compensate=flow.compensation("http.request", url=undo)).run(
            "http.request", connection="key", method="POST", url="")
    except stepd.StepFailed as failure:
        return failure.code
    return "booked"

worker.run()
"""


def openssl(place: Path, *arguments: str, given: bytes = b"") -> str:
    return subprocess.run(["openssl", *arguments], cwd=place, input=given, check=True,
                          capture_output=True).stdout.decode()


def verified(place: Path, key: str, token: str) -> tuple:
    """Returns the header and the claims of a JWT, once OpenSSL has checked its signature."""
    header, claims, signature = (base64.urlsafe_b64decode(part + "==") for part in token.split("."))
    if json.loads(header)["alg"] == "ES256":
        (place / "numbers").write_text(f"asn1=SEQUENCE:n\n[n]\nr=INTEGER:0x{signature[:32].hex()}\n"
                                       f"s=INTEGER:0x{signature[32:].hex()}\n")
        openssl(place, "asn1parse", "-genconf", "numbers", "-out", "signature", "-noout")
    else:
        (place / "signature").write_bytes(signature)
    openssl(place, "dgst", "-sha256", "-prverify", key, "-signature", "signature",
            given=token.rpartition(".")[0].encode())
    return json.loads(header), json.loads(claims)


@case("X90: a signed JWT is a grant or the client's secret, and a damaged key is named", ("http",))
def _(daemon):
    login, api = Service(lambda _: (200, {"access_token": "the-access-token"})), Service()
    rsa = openssl(daemon.place, "genrsa", "2048")
    (daemon.place / "rsa.pem").write_text(rsa)
    openssl(daemon.place, "ecparam", "-name", "prime256v1", "-genkey", "-out", "ec.pem")
    account = json.dumps({"type": "service_account", "private_key_id": "k1", "private_key": rsa,
                          "client_email": "shop@example.org", "token_uri": login.url}, indent=2)
    (daemon.place / "google.json").write_text("\ufeff" + account.replace("\n", "\r\n"), "utf-8")
    configure(daemon, f"""[connection.google]
        url = "{api.url}"
        login = "jwt"
        secret_file = "google.json"
        jwt_claims = {{scope = "sheets", sub = "zoë@example.org"}}
        [connection.client]
        url = "{api.url}"
        login = "oauth2"
        token_url = "{login.url}"
        client_id = "shop"
        secret_file = "ec.pem"
        jwt_header = {{kid = "k2"}}""")
    daemon.start()

    require(ended(daemon, begin(daemon, "google"))["json"]["Authorization"] == "Bearer [secret]", 0)
    form = login.seen[0]["form"]
    header, claims = verified(daemon.place, "rsa.pem", form.pop("assertion"))
    require(form == {"grant_type": JWT_GRANT}, form)
    require(header == {"alg": "RS256", "kid": "k1", "typ": "JWT"}, header)
    require(claims.pop("iat") <= time.time() < claims.pop("exp") and claims.pop("jti"), claims)
    require(claims == {"iss": "shop@example.org", "sub": "zoë@example.org", "aud": login.url,
                       "scope": "sheets"}, claims)

    ended(daemon, begin(daemon, "client"))
    form = login.seen[1]["form"]
    header, claims = verified(daemon.place, "ec.pem", form["client_assertion"])
    require((header["kid"], claims["iss"], claims["sub"]) == ("k2", "shop", "shop"), claims)
    require(form["grant_type"] == "client_credentials" and "PRIVATE" not in str(login.seen), form)

    locked = openssl(daemon.place, "pkey", "-in", "ec.pem", "-aes128", "-passout", "pass:word")
    for content, fact in ((account[:900].encode(), "is not valid JSON"),
                          (account.encode("utf-16"), "UTF-16"), (locked.encode(), "passphrase"),
                          (account.replace(rsa[99:200].split()[1], "").encode(), "no whole"),
                          (b'{"installed": {}}', "lacks private_key")):
        (daemon.place / "google.json").write_bytes(content)
        message = ended(daemon, begin(daemon, "google"), "login_failed")["message"]
        require_in(["connection google", "secret_file", fact], message)
    ended(daemon, begin(daemon, "google"), "login_failed")
    wait_for("it is logged", lambda: "lacks private_key" in daemon.log.read_text())
    require(daemon.log.read_text().count("google: its secret_file") == 5, "not once for each fault")
    require(len(login.seen) == 2, login.seen)


@case("X92: a command's token is kept until the expiry that it prints", ("http",))
def _(daemon):
    api = Service(lambda seen: (401 if seen["path"] == "/" + seen["X-Token"] else 200, seen))
    script = daemon.place / "login"
    configure(daemon, f"""connection.cli = {{url = "{api.url}", login = "command", \
        command = ["./login"], token_header = "X-Token"}}""")
    daemon.start()

    def prints(output, status: int = 0) -> None:
        text = output if isinstance(output, str) else json.dumps(output)
        script.write_text(f"#!/bin/sh\necho '{text}'; echo private-words >&2; exit {status}\n")
        script.chmod(0o700)

    def token_sent(path: str = "/") -> str:
        require(ended(daemon, begin(daemon, "cli", path))["json"]["X-Token"] == "[secret]", "shown")
        return api.seen[-1]["X-Token"]

    expired = ({"access_token": "the-token-1", "expires_in": 0},
               {"accessToken": "the-token-2", "expires_on": int(time.time())},
               {"token": "the-token-3", "expires_at": "2020-01-01T00:00:00.123456789Z"})
    lasting = {"token": "the-token-4", "expires_at": "2099-01-01T00:00:00+02:00"}
    for number, output in enumerate((*expired, lasting), 1):
        prints(output)
        require(token_sent() == f"the-token-{number}", api.seen[-1])
    prints("the-token-5")
    require([token_sent(), token_sent("/the-token-4")] == ["the-token-4", "the-token-5"], api.seen)

    prints("the-token-6", 3)
    job = begin(daemon, "cli", "/the-token-5")
    error = ended(daemon, job, "login_failed")
    require_in("its command exited with 3", error["message"])
    require("private-words" not in str(error) + daemon.stepctl("job", "logs", job).stdout, "shown")
    wait_for("it is logged", lambda: "private-words" in daemon.log.read_text())
    require("the-token" not in daemon.log.read_text(), "its output is logged")


@case("X92: Google's ID token is kept until the expiry in its claims", ("http",))
def _(daemon):
    def id_token(expiry: int) -> str:
        claims = base64.urlsafe_b64encode(json.dumps({"aud": "??>", "exp": expiry}).encode())
        return f"e30.{claims.decode().rstrip('=')}.signature"

    expired, lasting = id_token(1), id_token(int(time.time()) + 3600)
    tokens = [lasting, expired]
    login, api = Service(lambda _: (200, {"id_token": tokens.pop()})), Service()
    (daemon.place / "google.json").write_text(json.dumps({
        "private_key": openssl(daemon.place, "genrsa", "2048"),
        "client_email": "shop@example.org", "token_uri": login.url}))
    configure(daemon, f"""connection.run = {{url = "{api.url}", login = "jwt", \
        secret_file = "google.json", jwt_claims.target_audience = "https://floor.example"}}""")
    daemon.start()

    for _ in range(3):
        ended(daemon, begin(daemon, "run"))

    sent = [seen["Authorization"] for seen in api.seen]
    require(sent == [f"Bearer {each}" for each in (expired, lasting, lasting)], sent)


@case("X92: a command can be kubectl's credential plugin or AWS's credential_process", ("http",))
def _(daemon):
    api = Service(lambda seen: (403, {"__type": "ExpiredToken"})
                  if seen["path"] == f"/{seen.get('X-Amz-Security-Token')}" else (200, {}))
    aws = (f'connection.aws = {{url = "{api.url}", login = "aws", region = "eu-west-1", '
           'service = "events", command = ["./login"]')
    configure(daemon, aws + ', access_key_id = "A"}')
    require_in("aws.access_key_id", run_stepd(daemon, "--check-config").stderr)
    configure(daemon, f"""{aws}}}
        connection.kube = {{url = "{api.url}", login = "command", command = ["./login"]}}""")
    script, given = daemon.place / "login", daemon.place / "given"
    daemon.start()

    def call(connection: str, output: dict, path: str = "/", *error: str) -> dict:
        script.write_text(f'#!/bin/sh\necho "$KUBERNETES_EXEC_INFO" >"{given}"\n'
                          f"echo '{json.dumps(output)}'\n")
        script.chmod(0o700)
        result = ended(daemon, begin(daemon, connection, path), *error)
        return result if error else api.seen[-1]

    def kube(**status: str) -> dict:
        return {"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential",
                "status": status}

    def keys(name: str, **more: object) -> dict:
        return {"Version": 1, "AccessKeyId": name.upper(), "SecretAccessKey": "made/up+key",
                "SessionToken": name, **more}

    past = "2018-03-05T17:30:20-08:00"
    sent = [call("kube", output)["Authorization"] for output in (
        kube(token="a", expirationTimestamp=past), kube(token="b"), kube(token="c"))]
    require(sent == ["Bearer a", "Bearer b", "Bearer b"], sent)
    require(json.loads(given.read_text())["spec"] == {"interactive": False}, given.read_text())

    sent = [call("aws", output, path)["X-Amz-Security-Token"] for output, path in (
        (keys("a", Expiration=past), "/"), (keys("b"), "/"), (keys("c"), "/"), (keys("d"), "/b"))]
    require(sent == ["a", "b", "b", "d"], sent)
    require_in("Credential=D/", api.seen[-1]["Authorization"])
    require_in("Version 1", call("aws", keys("e", Version=2), "/d", "login_failed")["message"])


@case("X92: a token outlasts an idle plugin, but not its own lifetime", ("http", "wait"))
def _(daemon):
    lifetimes = [-1, 0]
    login = Service(lambda _: (200, {"access_token": "a-token", "expires_in": lifetimes.pop()}))
    configure(daemon, f"""process.idle_after = "1s"
        [connection.crm]
        url = "{Service().url}"
        login = "oauth2"
        token_url = "{login.url}"
        client_id = "shop"
        secret_file = "secret"
        """)
    daemon.start()

    for _ in range(2):
        ended(daemon, begin(daemon, "crm"))
    for _ in range(2):  # The other plugin's process shows when the idle time is over.
        wait_for_state(daemon, submit(daemon, ("wait.sleep", {"time": "1ms"})), "succeeded")
        wait_for("an idle process ends", lambda: len(children_of(daemon.process_id())) < 2)
    ended(daemon, begin(daemon, "crm"))

    require(len(login.seen) == 2, login.seen)


@case("X91: a failed login waits without attempts, unless the job limits or catches it", ("http",))
def _(daemon):
    secrets = ["the-next-secret"]
    login = Service(lambda seen: (200, {"access_token": secrets[0]})
                    if seen["form"].get("client_secret") in secrets else (401, {}))
    api = Service(lambda seen: (200 if seen["path"] == "/undo" or
                                seen["Authorization"][7:] in secrets else 401, {}))
    configure(daemon, f"""retry.saga = {{attempts_max = 2, initial = "50ms", max = "200ms"}}
        connection.key = {{url = "{api.url}", login = "bearer", secret_file = "secret"}}
        [connection.crm]
        url = "{api.url}"
        login = "oauth2"
        token_url = "{login.url}"
        client_id = "shop"
        secret_file = "secret"
        """)
    daemon.start()

    def book(connection: str, **more) -> dict:
        undo = {"step": "http.request", "args": {"url": f"{api.url}/undo"}}
        return step("book", "http.request", {"connection": connection, "method": "POST", "url": ""},
                    compensate=undo, **more)

    def start(first: dict) -> str:
        return submit(daemon, {"expressions": True, "steps": [first]})

    def flagged() -> set:
        listing = daemon.stepctl("-q", "job", "list", "--attention", "--no-children")
        return set(listing.stdout.split())

    waiting = {start(book("crm")), start(book("key")),
               start({"id": "all", "steps": [book("key")],
                      "catch": {"codes": ["http_404"], "output": 1}})}
    wait_for_state(daemon, start(book("crm", retry={"attempts_max": 3})), "failed")
    for name, code in (("crm", "login_failed"), ("key", "http_401")):
        inner = {"id": "loop", "for_each": [1], "steps": [book(name)]}
        caught = start({"id": "all", "steps": [inner], "catch": {"codes": [code], "output": "own"}})
        require(wait_for_state(daemon, caught, "succeeded")["output"] == "own", code)
    variables = environment_of(daemon) | {"PYTHONPATH": str(TREE / "sdk/python/src")}
    with subprocess.Popen([PYTHON, "-B", "-c", CATCHING_WORKER], env=variables) as worker:
        try:
            wait_for("it is offered", lambda: "py.book" in daemon.stepctl("worker", "list").stdout)
            function = submit(daemon, ("py.book", {"undo": f"{api.url}/undo"}))
            output = wait_for_state(daemon, function, "succeeded")["steps"][0]["output"]
            require(output == "http_401", output)
        finally:
            worker.kill()
    daemon.stop()
    daemon.start()

    wait_for("they ask for attention", lambda: flagged() == waiting)
    for job in waiting:
        wait_for("why names it", lambda job=job: "waiting for a login, which uses no attempt"
                 in daemon.stepctl("job", "why", job).stdout)
    (daemon.place / "secret").write_text(secrets[0] + "\n")
    for job in waiting:
        wait_for_state(daemon, job, "succeeded")
    require(not flagged() and "/undo" not in str(api.seen), api.seen)


@case("X90 X11: any text of a connection can be a secret, and none is printed", ("http",))
def _(daemon):
    api = Service(lambda seen: (404 if "gone" in seen["path"] else 200, seen))
    values = {"key": "the-first-key", "hook": f"{api.url}/the-hidden-path/?sig=the-signature"}
    for name, value in values.items():
        (daemon.place / name).write_text(f"{value}\r\n\r\n")
    tables = f"""secret = {{key.file = "key", hook.file = "hook", login.file = "secret"}}
        connection.user = {{url = "{api.url}", login = "basic", user."$secret" = "key"}}
        [connection.hook]
        url."$secret" = "hook"
        login = "bearer"
        secret."$secret" = "login"
        headers = {{X-Key."$secret" = "key", X-Other = "a-literal-key"}}
        """
    configure(daemon, tables.replace('"login"\n', '"absent"\n'))
    require_in(["connection.hook.secret", "no secret"], run_stepd(daemon, "--check-config").stderr)
    configure(daemon, tables)
    printed = run_stepd(daemon, "--check-config").stdout
    require_in("X-Other", printed)
    daemon.start()

    echo = ended(daemon, begin(daemon, "hook", "a?b=1"))["json"]
    require_in("/the-hidden-path/", echo.pop("path"))  # It may be a link to the next page.
    printed += str(echo)
    sent = [api.seen[0][name] for name in ("path", "X-Key", "Authorization")]
    require(sent == ["/the-hidden-path/a?b=1&sig=the-signature", values["key"], f"Bearer {SECRET}"],
            sent)
    printed += str(ended(daemon, begin(daemon, "hook", "gone"), "http_404"))
    printed += daemon.stepctl("connection", "list").stdout + daemon.log.read_text()
    require("the-hidden" not in printed and "the-sign" not in printed and "the-first" not in printed
            and printed.count("a-literal-key") == 3, printed)

    (daemon.place / "key").write_text("the-second-key\n")
    expected = "Basic " + base64.b64encode(b"the-second-key:").decode()
    wait_for("the new key is used", lambda: ended(daemon, begin(daemon, "user"))
             and api.seen[-1]["Authorization"] == expected)
    configure(daemon, tables.replace("a-literal-key", "another-key"))
    require_in("X-Other", daemon.stepctl("config", "reload").stdout)


@case("X90: a missing or bad secret stops only the jobs of its connection", ("http",))
def _(daemon):
    api = Service()
    (daemon.place / "url").write_text("not-an-address\n")
    configure(daemon, f"""secret = {{app.file = "app", url.file = "url"}}
        connection.app = {{url = "{api.url}", headers.X-App-Key."$secret" = "app"}}
        connection.hook.url."$secret" = "url"
        """)
    daemon.start()

    ended(daemon, begin(daemon, None, api.url))
    jobs = []
    for name, fact in (("app", "its secret app cannot be read"), ("hook", "secret of its url")):
        call = step("it", "http.request", {"connection": name, "url": ""}, retry={"max": "1s"})
        jobs.append(submit(daemon, {"steps": [call]}))
        wait_for_step(daemon, jobs[-1], "it", "retrying")
        wait_for("why names it",
                 lambda fact=fact: fact in daemon.stepctl("job", "why", jobs[-1]).stdout)
    (daemon.place / "app").write_text("two\nlines\n")
    (daemon.place / "url").write_text(api.url + "\n")
    wait_for_state(daemon, jobs[1], "succeeded")
    require_in("one line", ended(daemon, begin(daemon, "app"), "login_failed")["message"])
    (daemon.place / "app").write_text("the-app-key\n")
    wait_for_state(daemon, jobs[0], "succeeded")
    require(api.seen[-1]["X-App-Key"] == "the-app-key", api.seen)


def google(reason: str) -> dict:
    return {"error": {"errors": [{"domain": "usageLimits", "reason": reason}], "code": 403}}


@case("X93: rate limits are retried as large services spell them", ("http",))
def _(daemon):
    spent = "X-RateLimit-Remaining: 0", f"X-RateLimit-Reset: {int(time.time()) + 1200}"
    graphql = {"errors": [{"message": "x"}, {"extensions": {"code": "THROTTLED"}}]}
    retried = [(400, {"__type": "com.amazonaws.dynamodb.v20120810#ThrottlingException"}),
               (400, {"message": "Rate exceeded"}, "X-Amzn-ErrorType: LimitExceededException"),
               (400, {}, "X-Amzn-ErrorType: RequestTimeout"),
               (403, google("userRateLimitExceeded")), (200, graphql),
               (400, {"code": "17"}), (200, {}, "X-Busy: yes"), (409, "try again later")]
    refused = [(400, {"__type": "LimitExceededException", "message": "Too many tables"}),
               (403, google("dailyLimitExceeded")), (404, {}, *spent), (404, {"code": 17}),
               (400, {"item": {"__type": "ThrottlingException"}}),
               (403, {}, "X-RateLimit-Remaining: 7", spent[1])]
    taken = [(200, google("rateLimitExceeded"), *spent), (403, google("rateLimitExceeded"))]
    waits = {1200: (403, {}, *spent), 600: (429, {}, "Retry-After: 600.0"),
             60: (403, {"message": "You have exceeded a secondary rate limit."})}
    answers = []
    api = Service(lambda _: answers.pop() if answers else (200, "second"))
    configure(daemon, 'connection.a = {url = "http://127.0.0.1", retry_if = "status == 400"}')
    require_in("a.retry_if", run_stepd(daemon, "--check-config").stderr)
    configure(daemon, f"""[connection.shop]
        url = "{api.url}"
        retry_if = [{{json.errors.extensions.code = "THROTTLED"}}, {{headers.x-busy = "yes"}},
                    {{status = 400, json.code = [4, 17]}}, {{body = "again later"}}]""")
    daemon.start()

    def start(answer: tuple, **args) -> str:
        answers.append(answer)
        args = {"connection": "shop", "method": "POST", "url": "/", **args}
        call = step("it", "http.request", args, retry={"initial": "1ms"})
        return submit(daemon, {"steps": [call]})

    for answer in retried:
        require(ended(daemon, start(answer))["json"] == "second", answer)
    for answer in refused:
        ended(daemon, start(answer), f"http_{answer[0]}")
    for answer in taken:
        require(ended(daemon, start(answer, accept_statuses=[403]))["json"] == answer[1], answer)
    for seconds, answer in waits.items():
        job = start(answer)
        found = wait_for_step(daemon, job, "it", "retrying")
        wait = datetime.fromisoformat(found["due"].replace("Z", "+00:00")).timestamp() - time.time()
        require(seconds / 2 < wait <= seconds + 1 and found["effect"] == "none", found)
    answers.append((400, {}, "X-Amzn-ErrorType: RequestTimeout"))
    upload = step("it", "http.request", {"connection": "shop", "method": "POST", "url": "/"},
                  retry={"initial": "1h", "max": "1h"})
    found = wait_for_step(daemon, submit(daemon, {"steps": [upload]}), "it", "retrying")
    require(found["effect"] == "none", found)
    job = start((500, {"__type": "ThrottlingException"}, "Retry-After: 600"))
    require(wait_for_step(daemon, job, "it", "retrying")["effect"] != "none", "a 500 proves it")


@case("X90: a # begins a fragment, except after a space and in a write to S3", ("http",))
def _(daemon):
    api = Service()
    configure(daemon, f"""connection.plain.url = "{api.url}"
        connection.s3 = {{url = "{api.url}", login = "aws", region = "eu-west-1", service = "s3", \
            access_key_id = "A", secret_file = "secret"}}""")
    daemon.start()

    ended(daemon, begin(daemon, "s3", "/Invoice#1", method="PUT"))
    ended(daemon, begin(daemon, "s3", "/Invoice #1"))
    ended(daemon, begin(daemon, "s3", "/manual#page=2"))
    ended(daemon, begin(daemon, "plain", "/Thermal#/Fans/0"))
    ended(daemon, begin(daemon, None, f"{api.url}/hook#note", method="POST"))
    ended(daemon, begin(daemon, "plain", "/card#me", method="PUT"))
    ended(daemon, begin(daemon, None, f"{api.url}/Invoice #2", method="PUT"))

    paths = [seen["path"] for seen in api.seen]
    require(paths == ["/Invoice%231", "/Invoice%20%231", "/manual", "/Thermal", "/hook", "/card",
                      "/Invoice%20%232"], paths)


if __name__ == "__main__":
    sys.exit(main())
